//! A private copy of sources on the disk, which edits of the checkout do not reach. No file is held in memory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, OpenOptionsExt as _, symlink},
    },
    path::{Component, Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering},
};

use rustix::fs::{FlockOperation, flock};
use sha2::{Digest as _, Sha256};

use crate::state::{self, StateError};

/// Of all files of one side.
pub(super) const LIMIT_BYTES: u64 = 1 << 30;

/// The digests of the files in a workspace, by their names as text.
pub(super) type Index = BTreeMap<String, String>;

/// The folder is removed with this value.
#[derive(Debug)]
pub(super) struct CheckoutCopy {
    pub folder: PathBuf,
    /// In `folder`: where the names of the files begin.
    pub top: PathBuf,
    pub digests: BTreeMap<PathBuf, String>,
    /// Tells other processes that the folder is in use.
    _lock: File,
}

impl CheckoutCopy {
    /// Makes an empty one in `scratch`, and removes those of processes that were killed.
    pub fn new(scratch: &Path) -> Result<Self, StateError> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let all = scratch.join("copies");
        state::make_folder(&all, 0o755)?;
        // Without this lock, a folder could be removed between its creation and its own lock.
        let _all = locked(&all, FlockOperation::LockExclusive)?;
        for other in fs::read_dir(&all).into_iter().flatten().flatten() {
            if locked(&other.path(), FlockOperation::NonBlockingLockExclusive).is_ok() {
                state::remove_folder(&other.path())?;
            }
        }
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}-{}-{number}", state::now_unix_ms(), std::process::id());
        let folder = all.join(name);
        state::make_folder(&folder, 0o700)?;
        Ok(Self {
            _lock: locked(&folder, FlockOperation::LockExclusive)?,
            top: folder.join("files"),
            folder,
            digests: BTreeMap::new(),
        })
    }

    /// Copies a file or a link to this name.
    pub fn add(&mut self, name: &Path, original: &Path) -> Result<(), StateError> {
        copy_below(&self.top, name, original).map_err(StateError::io("cannot copy", original))?;
        self.register(name)
    }

    /// Takes a file that another program has written below `top`.
    pub fn register(&mut self, name: &Path) -> Result<(), StateError> {
        let path = self.top.join(name);
        let digest = digest_of(&path).map_err(StateError::io("cannot read", &path))?;
        self.digests.insert(name.to_owned(), digest);
        Ok(())
    }

    pub fn index(&self) -> Index {
        let all = self.digests.iter();
        all.map(|(name, digest)| (name_as_text(name), digest.clone()))
            .collect()
    }

    /// Whether a file was deleted. What was made from it must go with it.
    pub fn lacks_any_of(&self, before: &Index) -> bool {
        let now = self.index();
        before.keys().any(|name| !now.contains_key(name))
    }

    /// Writes the files that differ from `before` into a workspace, which without `before` starts empty.
    /// They get the current time, whatever time they have in the checkout.
    pub fn update(&self, workspace: &Path, before: Option<&Index>) -> Result<(), StateError> {
        if before.is_none() {
            state::remove_folder(workspace)?;
        }
        for (name, digest) in &self.digests {
            let old = before.and_then(|before| before.get(&name_as_text(name)));
            let path = workspace.join(name);
            if old != Some(digest) || path.symlink_metadata().is_err() {
                copy_below(workspace, name, &self.top.join(name))
                    .map_err(StateError::io("cannot write", &path))?;
            }
        }
        Ok(())
    }
}

impl Drop for CheckoutCopy {
    fn drop(&mut self) {
        // Otherwise the next copy removes it.
        let _ = state::remove_folder(&self.folder);
    }
}

fn locked(folder: &Path, operation: FlockOperation) -> Result<File, StateError> {
    let opened = File::open(folder).and_then(|file| {
        flock(&file, operation)?;
        Ok(file)
    });
    opened.map_err(StateError::io("cannot lock", folder))
}

fn name_as_text(name: &Path) -> String {
    name.as_os_str().as_bytes().escape_ascii().to_string()
}

/// Git knows only these two modes of a file.
fn mode_of(metadata: &fs::Metadata) -> u32 {
    if metadata.mode() & 0o100 == 0 {
        0o644
    } else {
        0o755
    }
}

pub(super) fn sha256_of(path: &Path) -> io::Result<String> {
    let mut hash = Sha256::new();
    io::copy(&mut File::open(path)?, &mut hash)?;
    Ok(format!("{:x}", hash.finalize()))
}

/// Covers the mode and content of a file, or the target of a link. It is empty for anything else.
pub(super) fn digest_of(path: &Path) -> io::Result<String> {
    let metadata = path.symlink_metadata()?;
    Ok(if metadata.is_symlink() {
        format!("link {}", name_as_text(&fs::read_link(path)?))
    } else if metadata.is_file() {
        format!("{:o} {}", mode_of(&metadata), sha256_of(path)?)
    } else {
        String::new()
    })
}

pub(super) fn starts_with(path: &Path, magic: &[u8]) -> io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?
        .take(magic.len() as u64)
        .read_to_end(&mut start)?;
    Ok(start == magic)
}

/// The path of a new file below `top`, with its folders made. Follows no link that a build has left.
pub(super) fn make_room(top: &Path, name: &Path) -> io::Result<PathBuf> {
    let mut path = top.to_owned();
    for part in name.components() {
        let Component::Normal(part) = part else {
            return Err(io::ErrorKind::InvalidFilename.into());
        };
        fs::create_dir_all(&path)?;
        path.push(part);
        if path
            .symlink_metadata()
            .is_ok_and(|metadata| !metadata.is_dir())
        {
            fs::remove_file(&path)?;
        }
    }
    Ok(path)
}

fn copy_below(top: &Path, name: &Path, original: &Path) -> io::Result<()> {
    let (path, metadata) = (make_room(top, name)?, original.symlink_metadata()?);
    if metadata.is_symlink() {
        return symlink(fs::read_link(original)?, path);
    }
    let mut options = File::options();
    options
        .write(true)
        .create_new(true)
        .mode(mode_of(&metadata));
    io::copy(&mut File::open(original)?, &mut options.open(path)?).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_ends_with_its_value_or_after_its_process() {
        let scratch = tempfile::tempdir().unwrap();
        let first = CheckoutCopy::new(scratch.path()).unwrap();
        let abandoned = scratch.path().join("copies/killed");
        fs::create_dir(&abandoned).unwrap();
        let second = CheckoutCopy::new(scratch.path()).unwrap().folder.clone();
        assert!(first.folder.exists());
        assert!(!abandoned.exists() && !second.exists());
    }
}
