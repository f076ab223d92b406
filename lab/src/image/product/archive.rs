//! Opens an archive from `docker save` or `podman save`, so that skopeo never has to expand or unpack one.
//!
//! Some versions of skopeo follow the links of an OCI archive while they unpack it, and fail on a gzipped archive of
//! Docker's. So skopeo gets either a plain archive of Docker's, which it reads in place, or a folder that was made here.
//!
//! Contract:
//! - an archive with a member or a link that leads out of it is refused;
//! - nothing is written but folders and regular files, in a new temporary folder;
//! - the limit on the size is applied to each member's header, before its content is read.

use std::{
    env,
    fs::{self, File},
    io::{self, Read, Write},
    path::{Component, Path, PathBuf},
    process::Stdio,
};

use tar::EntryType;
use tempfile::TempDir;

use super::{LIMIT_BYTES, ProductImageError, tags::INDEX_BYTES};
use crate::host;

/// How a compressed file begins, and the tool that expands it.
const COMPRESSIONS: [(&[u8], &str); 4] = [
    (b"\x1f\x8b", "gzip"),
    (b"\xfd7zXZ", "xz"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"BZh", "bzip2"),
];
const MAGIC_BYTES: u64 = 8;
/// An image has at most a few members for each layer.
const MEMBERS_MAX: usize = 10_000;
/// For a member that describes the next one, as by a long name. It is read into memory.
const EXTENSION_BYTES: u64 = 1 << 20;
const DOCKER_MANIFEST: &str = "manifest.json";
const OCI_INDEX: &str = "index.json";
/// `/tmp` is often in memory.
const TEMPORARY_FILES: &str = "/var/tmp";
const SAVE_AGAIN: &str = "write the archive anew with `docker save` or `podman save`";

/// Dropping it removes its temporary files.
#[derive(Debug)]
pub(super) struct Archive {
    /// What an error calls the archive.
    name: String,
    temporary: TempDir,
    /// The archive without compression.
    pub plain: PathBuf,
    /// Docker's list of the images, if the archive has one.
    pub docker_manifest: Option<Vec<u8>>,
    /// `docker save` has written both lists since Docker 25.
    pub has_oci_index: bool,
}

enum Problem {
    TooLarge,
    Damaged(String),
    /// Of the temporary files.
    Unwritable(io::Error),
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Unwritable(error),
            _ if error.raw_os_error().is_some() => Self::Damaged(error.to_string()),
            // The library's message would quote the file's bytes.
            _ => Self::Damaged("it is no tar archive, or it is cut short".to_owned()),
        }
    }
}

impl Problem {
    fn of(self, name: &str) -> ProductImageError {
        let name = name.to_owned();
        let (cause, remedy) = match self {
            Self::TooLarge => return ProductImageError::TooLarge(name),
            Self::Damaged(cause) => (cause, SAVE_AGAIN),
            Self::Unwritable(error) => (
                format!("its temporary copy cannot be written: {error}"),
                "set TMPDIR to a folder with enough room",
            ),
        };
        let cause = harness_core::text::clip(&cause, super::CAUSE_CHARS);
        ProductImageError::Unreadable {
            name,
            cause,
            remedy,
        }
    }
}

impl Archive {
    /// Messages call the archive `name`.
    pub fn open(path: &Path, name: &str) -> Result<Self, ProductImageError> {
        let parent = env::var_os("TMPDIR").unwrap_or_else(|| TEMPORARY_FILES.into());
        let temporary = tempfile::Builder::new()
            .prefix("harness-image-")
            .tempdir_in(parent);
        let mut archive = Self {
            name: name.to_owned(),
            temporary: temporary.map_err(|error| Problem::Unwritable(error).of(name))?,
            plain: path.to_owned(),
            docker_manifest: None,
            has_oci_index: false,
        };
        let checked = match expander(path).map_err(|problem| problem.of(name))? {
            Some(tool) => archive.expand(host::command(tool)?),
            None => archive.check_plain(),
        };
        let listed = checked.and_then(|()| archive.list());
        listed.map_err(|problem| problem.of(name))?;
        Ok(archive)
    }

    fn reader(&self) -> io::Result<tar::Archive<File>> {
        File::open(&self.plain).map(tar::Archive::new)
    }

    fn check_plain(&self) -> Result<(), Problem> {
        check_sizes(self.reader()?.entries_with_seek()?)
    }

    /// Replaces `plain` by what the tool makes of it.
    fn expand(&mut self, mut tool: std::process::Command) -> Result<(), Problem> {
        let compressed = File::open(&self.plain)?;
        self.plain = self.temporary.path().join("archive.tar");
        let copy = File::create(&self.plain).map_err(Problem::Unwritable)?;
        tool.arg("-dc").stdin(compressed).stderr(Stdio::null());
        let mut tool = tool.stdout(Stdio::piped()).spawn()?;
        let source = tool
            .stdout
            .take()
            .ok_or(io::Error::from(io::ErrorKind::BrokenPipe))?;
        let mut stream = tar::Archive::new(CopyingReader { source, copy });
        let checked = stream
            .entries()
            .map_err(Problem::from)
            .and_then(check_sizes);
        // What follows the last member is not needed. The image's digests show whether the members are sound.
        let _ = tool.kill();
        tool.wait()?;
        checked
    }

    /// Checks the name of each member, and finds the lists of images.
    fn list(&mut self) -> Result<(), Problem> {
        let mut size_bytes: u64 = 0;
        for entry in self.reader()?.entries_with_seek()? {
            let mut entry = entry?;
            // Only here does the size include the holes of a sparse member, and what an extension says.
            size_bytes = size_bytes.saturating_add(entry.size());
            if size_bytes > LIMIT_BYTES {
                return Err(Problem::TooLarge);
            }
            let (name, _) = name_and_target(&entry)?;
            self.has_oci_index |= name == Path::new(OCI_INDEX);
            if name == Path::new(DOCKER_MANIFEST) {
                let mut bytes = Vec::new();
                entry.by_ref().take(INDEX_BYTES).read_to_end(&mut bytes)?;
                self.docker_manifest = Some(bytes);
            }
        }
        if self.docker_manifest.is_none() && !self.has_oci_index {
            let cause = format!("it has neither {DOCKER_MANIFEST} nor {OCI_INDEX}");
            return Err(Problem::Damaged(cause));
        }
        Ok(())
    }

    /// Returns a folder with the archive's files.
    pub fn unpack(&self) -> Result<PathBuf, ProductImageError> {
        let folder = self.temporary.path().join("layout");
        let unpacked = self.unpack_to(&folder);
        unpacked.map_err(|problem| problem.of(&self.name))?;
        Ok(folder)
    }

    fn unpack_to(&self, folder: &Path) -> Result<(), Problem> {
        let make_parent = |path: &Path| fs::create_dir_all(path.parent().unwrap_or(folder));
        let mut links = Vec::new();
        for entry in self.reader()?.entries_with_seek()? {
            let mut entry = entry?;
            let (name, target) = name_and_target(&entry)?;
            let (path, kind) = (folder.join(name), entry.header().entry_type());
            if let Some(target) = target {
                links.push((folder.join(target), path));
            } else if kind.is_file() || kind.is_gnu_sparse() {
                make_parent(&path)?;
                io::copy(&mut entry, &mut File::create(path)?)?;
            }
        }
        // A link to a file becomes a further name of that file. An image needs no other link.
        for (target, path) in links {
            if target.is_file() && !path.exists() {
                make_parent(&path)?;
                fs::hard_link(target, path)?;
            }
        }
        Ok(())
    }
}

/// The tool that expands the file, if it is compressed.
fn expander(path: &Path) -> Result<Option<&'static str>, Problem> {
    let mut start = Vec::new();
    File::open(path)?
        .take(MAGIC_BYTES)
        .read_to_end(&mut start)?;
    let mut known = COMPRESSIONS.into_iter();
    Ok(known.find_map(|(magic, tool)| start.starts_with(magic).then_some(tool)))
}

fn check_sizes<R: Read>(entries: tar::Entries<'_, R>) -> Result<(), Problem> {
    let mut size_bytes: u64 = 0;
    for (index, entry) in entries.raw(true).enumerate() {
        let entry = entry?;
        size_bytes = size_bytes.saturating_add(entry.size());
        if size_bytes > LIMIT_BYTES {
            return Err(Problem::TooLarge);
        }
        let is_extension = matches!(
            entry.header().entry_type(),
            EntryType::GNULongName | EntryType::GNULongLink | EntryType::XHeader
        );
        if is_extension && entry.size() > EXTENSION_BYTES {
            return Err(Problem::Damaged("a member's header is too long".to_owned()));
        }
        if index >= MEMBERS_MAX {
            return Err(Problem::Damaged(format!(
                "it has more than {MEMBERS_MAX} members"
            )));
        }
    }
    Ok(())
}

/// The member's name and, if it is a link, that of its target. Both are relative, and have no `..`.
fn name_and_target<R: Read>(
    entry: &tar::Entry<'_, R>,
) -> Result<(PathBuf, Option<PathBuf>), Problem> {
    let written = entry.path()?;
    let leads_out = || Problem::Damaged(format!("its member {written:?} leads out of it"));
    let name = resolved(Path::new(""), &written).ok_or_else(leads_out)?;
    let start = match entry.header().entry_type() {
        EntryType::Symlink => name.parent().unwrap_or(&name),
        EntryType::Link => Path::new(""),
        _ => return Ok((name, None)),
    };
    let target = entry
        .link_name()?
        .and_then(|target| resolved(start, &target));
    Ok((name.clone(), Some(target.ok_or_else(leads_out)?)))
}

/// Where `path` leads from the archive's folder `start`. `None` if that is outside the archive.
fn resolved(start: &Path, path: &Path) -> Option<PathBuf> {
    let mut place = start.to_owned();
    for component in path.components() {
        match component {
            Component::Normal(name) => place.push(name),
            Component::CurDir => {}
            Component::ParentDir if place.pop() => {}
            _ => return None,
        }
    }
    Some(place)
}

/// Writes all that is read from `source` to `copy`.
struct CopyingReader<R> {
    source: R,
    copy: File,
}

impl<R: Read> Read for CopyingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.copy.write_all(&buffer[..count])?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests;
