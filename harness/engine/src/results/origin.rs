//! Whether the folder of a run, campaign or sweep was recorded on this machine.
//!
//! A file in the folder holds the folder's inode and time of birth. An archive or a copy can carry the file, but
//! cannot choose either value.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path, time::UNIX_EPOCH};

use harness_run::files::{self, FileOwner};

pub const FILE: &str = ".origin";

/// `None` on a file system without times of birth.
fn identity(folder: &Path) -> Option<String> {
    let metadata = fs::metadata(folder).ok()?;
    let born = metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    (!born.is_zero()).then(|| format!("{} {}\n", metadata.ino(), born.as_nanos()))
}

/// Marks a new folder. If that fails, the only consequence is a question before it is used again.
pub fn mark(folder: &Path) {
    if let Some(identity) = identity(folder) {
        let owner = FileOwner::from_sudo();
        let _ = files::write_atomic(&folder.join(FILE), identity.as_bytes(), owner);
    }
}

pub fn is_here(folder: &Path) -> bool {
    let path = folder.join(FILE);
    identity(folder).is_some_and(|identity| {
        let fits = |file: fs::Metadata| file.is_file() && file.len() == identity.len() as u64;
        fs::symlink_metadata(&path).is_ok_and(fits)
            && fs::read_to_string(&path).is_ok_and(|marked| marked == identity)
    })
}
