//! Crash-safe file writes and file ownership.
//!
//! After [`write_atomic`] or [`link_atomic`] a reader sees the old file or the new one, whole, also after a
//! power cut (new content is synced before its name, the folder after it).

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileTypeExt as _, MetadataExt, lchown, symlink},
    path::{Path, PathBuf},
};

use harness_core::order::OrderBy;
use serde::Serialize;

/// How deep [`FileOwner::chown_tree`] goes.
const TREE_DEPTH_LIMIT: usize = 32;

/// The user who should own new files when the harness runs under `sudo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileOwner {
    pub uid: u32,
    pub gid: u32,
}

impl FileOwner {
    /// Reads `SUDO_UID` and `SUDO_GID`. `None` unless running as root.
    pub fn from_sudo() -> Option<Self> {
        let number = |name| std::env::var(name).ok()?.parse().ok();
        let owner = Self {
            uid: number("SUDO_UID")?,
            gid: number("SUDO_GID")?,
        };
        let root = fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
        root.then_some(owner)
    }

    /// Changes the owner of `path`, without following a symbolic link.
    pub fn chown(self, path: &Path) -> io::Result<()> {
        lchown(path, Some(self.uid), Some(self.gid))
    }

    /// Changes the owner recursively, without following symbolic links.
    pub fn chown_tree(self, path: &Path) -> io::Result<()> {
        self.chown_below(path, TREE_DEPTH_LIMIT)
    }

    fn chown_below(self, path: &Path, depth: usize) -> io::Result<()> {
        self.chown(path)?;
        if depth == 0 || !fs::symlink_metadata(path)?.is_dir() {
            return Ok(());
        }
        for entry in fs::read_dir(path)? {
            self.chown_below(&entry?.path(), depth - 1)?;
        }
        Ok(())
    }
}

/// Changes the owner of `path` if one is given.
pub(crate) fn own(owner: Option<FileOwner>, path: &Path) -> io::Result<()> {
    owner.map_or(Ok(()), |owner| owner.chown(path))
}

/// Creates a folder and its parents. Only the new ones are given to `owner`.
pub fn make_folder(path: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        make_folder(parent, owner)?;
    }
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
        Ok(()) => own(owner, path),
    }
}

/// Everything below `folder` except folders, sorted by relative path. Links are listed, not followed.
/// Errors: on an I/O error, unless a file only vanished meanwhile.
pub fn tree(folder: &Path) -> io::Result<Vec<(PathBuf, fs::Metadata)>> {
    let mut found = Vec::new();
    let mut open = vec![PathBuf::new()];
    while let Some(inner) = open.pop() {
        for entry in fs::read_dir(folder.join(&inner))? {
            let entry = entry?;
            let name = inner.join(entry.file_name());
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => open.push(name),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                metadata => found.push((name, metadata?)),
            }
        }
    }
    found.order_by(|(a, _), (b, _)| a.cmp(b));
    Ok(found)
}

/// Refuses a pipe or a device, whose opening or reading may never end. Any other problem is left to the reader.
pub fn refuse_endless(path: &Path) -> io::Result<()> {
    let kind = fs::metadata(path).map(|file| file.file_type());
    if kind.is_ok_and(|kind| kind.is_fifo() || kind.is_char_device()) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "it is a pipe or a device; remove it, or put a regular file in its place",
        ));
    }
    Ok(())
}

/// Reads a stored file. Unlike [`fs::read`], it refuses a pipe or a device.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    refuse_endless(path)?;
    fs::read(path)
}

/// As [`read`], for a file of UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    refuse_endless(path)?;
    fs::read_to_string(path)
}

/// The paths in a folder, sorted. Empty if it cannot be read.
pub fn paths_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

/// Syncs a folder, so that names in it are on the disk.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// The folder that a path is in.
pub(crate) fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// A temporary name next to `path`, unique to this process.
fn temporary_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    folder_of(path).join(format!(".{name}.{}.tmp", std::process::id()))
}

/// Replaces a file with these bytes.
/// The file is never left partly written.
pub fn write_atomic(path: &Path, bytes: &[u8], owner: Option<FileOwner>) -> io::Result<()> {
    let temporary = temporary_path(path);
    let write = || {
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        own(owner, &temporary)?;
        fs::rename(&temporary, path)?;
        sync_folder(folder_of(path))
    };
    write().inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}

/// Replaces a file with pretty-printed JSON and a final newline.
pub fn write_json(path: &Path, value: &impl Serialize, owner: Option<FileOwner>) -> io::Result<()> {
    let mut bytes = serde_json::to_vec_pretty(value)?;
    bytes.push(b'\n');
    write_atomic(path, &bytes, owner)
}

/// Makes a symbolic link, or replaces it.
/// An existing link is never left missing.
pub fn link_atomic(target: &Path, link: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    let temporary = temporary_path(link);
    let _ = fs::remove_file(&temporary);
    let make = || {
        symlink(target, &temporary)?;
        own(owner, &temporary)?;
        fs::rename(&temporary, link)?;
        sync_folder(folder_of(link))
    };
    make().inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}
