//! Reads files in chunks, writes them atomically, and lists folders.
//!
//! - A file is written under a temporary name in the target directory and renamed when complete. A cancelled
//!   or failed write leaves no file.
//! - FIFOs, sockets and character devices are refused, so a read never waits for another process.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use harness_core::frame::{
    CHUNK_BYTES,
    folder::{FolderListing, HEAD_BYTES, ListedFile},
    message::{End, Stat},
};
use rustix::{fs::OFlags, io::Errno};

use crate::stream::{AgentStream, Inbound};

/// The mode bits that a request may set, which exclude the file type.
const MODE_MASK: u32 = 0o7777;

/// Sends a file's bytes and ends the stream.
pub fn read(stream: &AgentStream, path: &str, offset_bytes: u64, limit_bytes: u64) {
    let sent = open_regular(Path::new(path)).and_then(|mut file| {
        if offset_bytes > 0 {
            file.seek(SeekFrom::Start(offset_bytes))?;
        }
        send(stream, &mut file, limit_bytes)
    });
    end(stream, sent);
}

/// Sends a folder's listing and ends the stream.
pub fn list(stream: &AgentStream, path: &str, heads: &[String]) {
    let sent = listing(&crate::layer::beneath(Path::new(path)), heads).and_then(|listing| {
        let bytes = serde_json::to_vec(&listing)?;
        send(stream, &mut bytes.as_slice(), bytes.len() as u64)
    });
    end(stream, sent);
}

fn end(stream: &AgentStream, copied: io::Result<u64>) {
    match copied {
        Ok(bytes) => stream.end(&End::File { bytes }),
        Err(error) => stream.fail(&error),
    }
}

/// Whether the folder has a file system of its own in `FOLDER.img`, and that is not mounted.
fn is_bare_mount_point(folder: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|data| data.dev()).ok();
    let mut image = folder.as_os_str().to_owned();
    image.push(".img");
    device(Path::new(&image)).is_some_and(|of_image| device(folder) == Some(of_image))
}

/// Fails with `NotFound` if a file vanishes meanwhile.
fn listing(folder: &Path, heads: &[String]) -> io::Result<FolderListing> {
    // From a boot to the next start of the system, such a folder looks as if it had lost all its files.
    if folder.ancestors().any(is_bare_mount_point) {
        return Err(io::Error::other("its file system is not mounted"));
    }
    let mut listing = FolderListing::default();
    listing.path = folder.display().to_string();
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(listing),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let (name, data) = (entry.file_name().display().to_string(), entry.metadata()?);
        let mut file = ListedFile::default();
        (file.inode, file.size_bytes) = (data.ino(), data.len());
        file.times = format!(
            "{}.{} {}.{}",
            data.mtime(),
            data.mtime_nsec(),
            data.ctime(),
            data.ctime_nsec()
        );
        if data.is_file() && heads.iter().any(|start| name.starts_with(start)) {
            file.head = vec![0; HEAD_BYTES];
            let count = open_regular(&entry.path())?.read(&mut file.head)?;
            file.head.truncate(count);
        }
        listing.files.insert(name, file);
    }
    Ok(listing)
}

fn send(stream: &AgentStream, file: &mut dyn Read, limit_bytes: u64) -> io::Result<u64> {
    let mut buffer = vec![0; limit_bytes.min(CHUNK_BYTES as u64) as usize];
    let mut sent = 0;
    while sent < limit_bytes {
        let credit = wait_for_credit(stream)?;
        let left = usize::try_from(limit_bytes - sent).unwrap_or(usize::MAX);
        let room = credit.min(left).min(buffer.len());
        let count = match file.read(&mut buffer[..room]) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        stream.send_with_next(&buffer[..count]);
        sent += count as u64;
    }
    Ok(sent)
}

/// Opens with `O_NONBLOCK`, since opening a FIFO would wait for a writer.
fn open_regular(path: &Path) -> io::Result<File> {
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or(0);
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(flags)
        .open(path)?;
    let kind = file.metadata()?.file_type();
    if kind.is_fifo() || kind.is_socket() || kind.is_char_device() {
        return Err(Errno::INVAL.into());
    }
    Ok(file)
}

fn wait_for_credit(stream: &AgentStream) -> io::Result<usize> {
    loop {
        if stream.cancelled() {
            return Err(Errno::CANCELED.into());
        }
        let credit = stream.credit_bytes();
        if credit > 0 {
            return Ok(credit);
        }
        stream.wait(None)?;
    }
}

/// Receives a file's bytes and ends the stream.
pub fn write(stream: &AgentStream, path: &str, mode: u32) {
    end(stream, receive(stream, Path::new(path), mode));
}

fn receive(stream: &AgentStream, path: &Path, mode: u32) -> io::Result<u64> {
    let name = path.file_name().ok_or(Errno::ISDIR)?;
    let folder = path.parent().unwrap_or_else(|| Path::new("."));
    if !folder.as_os_str().is_empty() {
        fs::create_dir_all(folder).map_err(|error| match error.kind() {
            // A non-directory has that name.
            io::ErrorKind::AlreadyExists => Errno::NOTDIR.into(),
            _ => error,
        })?;
    }
    if path.is_dir() {
        return Err(Errno::ISDIR.into());
    }
    let temporary = folder.join(format!(
        ".{}.harness-{}-{}",
        name.to_string_lossy(),
        std::process::id(),
        stream.id()
    ));
    let partial = PartialFile(temporary);
    let bytes = fill(stream, &partial.0, mode)?;
    fs::rename(&partial.0, path)?;
    if Path::new(harness_core::frame::POWER_CUT_FLAG).exists() {
        fs::File::open(path)?.sync_all()?;
        fs::File::open(Path::new(".").join(folder))?.sync_all()?;
    }
    Ok(bytes)
}

/// A file that is removed unless it was renamed.
struct PartialFile(PathBuf);

impl Drop for PartialFile {
    fn drop(&mut self) {
        // Fails harmlessly after the rename.
        let _ = fs::remove_file(&self.0);
    }
}

fn fill(stream: &AgentStream, temporary: &Path, mode: u32) -> io::Result<u64> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(temporary)?;
    let mut bytes = 0;
    loop {
        if stream.cancelled() {
            return Err(Errno::CANCELED.into());
        }
        match stream.next_inbound() {
            Inbound::Data(data) => {
                file.write_all(&data)?;
                stream.consumed(data.len());
                bytes += data.len() as u64;
            }
            Inbound::Eof => break,
            Inbound::Nothing => stream.wait(None)?,
        }
    }
    // Set explicitly, because the umask applies to the mode given to open.
    file.set_permissions(fs::Permissions::from_mode(mode & MODE_MASK))?;
    Ok(bytes)
}

/// Ends the stream with the file's metadata.
pub fn stat(stream: &AgentStream, path: &str) {
    match fs::symlink_metadata(path) {
        Ok(data) => stream.end(&End::Stat(Stat {
            size_bytes: data.len(),
            mode: data.mode(),
            uid: data.uid(),
            modified_ns: data
                .mtime()
                .saturating_mul(1_000_000_000)
                .saturating_add(data.mtime_nsec()),
        })),
        Err(error) => stream.fail(&error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_whose_file_system_is_not_mounted_is_not_taken_for_empty() {
        let base = tempfile::tempdir().unwrap();
        fs::create_dir(base.path().join("data")).unwrap();
        let list = |folder: &str| listing(&base.path().join(folder), &[]);
        assert!(list("data/raft").unwrap().files.is_empty());

        fs::write(base.path().join("data.img"), "").unwrap();
        assert!(list("data").is_err() && list("data/raft").is_err());
    }
}
