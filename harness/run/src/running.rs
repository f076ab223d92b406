//! Marks a run as in progress: its process locks the file `running` in the run's folder.
//!
//! The kernel releases the lock when the process dies, even by SIGKILL, so a leftover file is harmless. On
//! file systems without locks, no run counts as running.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use rustix::fs::{FlockOperation, flock};

use crate::files::{FileOwner, own};

/// The file's name in a run's folder.
pub const FILE: &str = "running";
/// Maximum length of a pid.
const PID_LIMIT_BYTES: u64 = 20;

/// Holds the lock. Dropping it removes the file.
#[derive(Debug)]
pub(crate) struct RunningMarker {
    path: PathBuf,
    /// Locked as long as it is open.
    _file: File,
}

impl RunningMarker {
    /// Marks a run's folder.
    pub(crate) fn begin(folder: &Path, owner: Option<FileOwner>) -> io::Result<Self> {
        let path = folder.join(FILE);
        let mut file = File::create_new(&path)?;
        if let Err(error) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
            tracing::debug!(%error, "the run's folder cannot be locked");
        }
        write!(file, "{}", std::process::id())?;
        own(owner, &path)?;
        Ok(Self { path, _file: file })
    }
}

impl Drop for RunningMarker {
    fn drop(&mut self) {
        // An unlocked leftover file also means "not running".
        let _ = fs::remove_file(&self.path);
    }
}

/// The pid of the process that is executing this run, if any.
pub fn process(folder: &Path) -> Option<String> {
    let path = folder.join(FILE);
    crate::files::refuse_endless(&path).ok()?;
    let file = File::open(path).ok()?;
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Err(rustix::io::Errno::WOULDBLOCK) => {}
        _ => return None,
    }
    let mut pid = String::new();
    file.take(PID_LIMIT_BYTES).read_to_string(&mut pid).ok()?;
    Some(pid)
}
