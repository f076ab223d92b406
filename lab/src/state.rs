//! The state folder: the controller's data that persists between commands.
//!
//! ```text
//! HARNESS_STATE (default /var/lib/harness)
//!   lock                 the current command: an flock, and {"pid":812,"purpose":"run","since_unix_ms":…}
//!   lab.json             the lab that is up, coming up or going down
//!   active-ledger.json   the ledger of the run whose faults may still be active
//!   keys/                our key pair (0700)
//!   images/              cached images, shared by all labs; HARNESS_IMAGES moves them
//!   nodes/               one folder per container: configuration, overlay, logs
//!   lxd/                 the LXD that `lab/lxd` starts
//!   ssh_config           for manual logins: `ssh -F …/ssh_config n1`
//! ```
//!
//! Contract:
//! - a file here is complete or absent: it is written under another name and renamed;
//! - the lock is the kernel's, so it ends with the process that holds it, however that ends;
//! - resources are recorded before they are created, so that `down` always finds them.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use harness_core::length;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thiserror::Error;

use crate::shell::quote;

/// Used unless `HARNESS_STATE` is set.
pub const DEFAULT_STATE: &str = "/var/lib/harness";
/// The environment variable that moves the state folder.
pub const STATE_VARIABLE: &str = "HARNESS_STATE";
/// The environment variable that moves the images out of the state folder.
pub const IMAGES_VARIABLE: &str = "HARNESS_IMAGES";
const LAB_FILE: &str = "lab.json";
const LEDGER_FILE: &str = "active-ledger.json";
/// Version of the files in the state folder.
pub const STATE_FORMAT_VERSION: u32 = 1;
/// Times that the lock is tried.
const LOCK_ATTEMPTS: usize = 5;
/// Pause between attempts.
const LOCK_POLL: Duration = Duration::from_millis(10);
/// Longest file of the state folder that is read, in bytes.
const FILE_LIMIT_BYTES: u64 = 4 * 1024 * 1024;

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StateError {
    #[error("{what} {}{}", .path.display(), remedy_of(.source))]
    Io {
        /// Such as `cannot write`.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A file cannot be parsed.
    #[error("{} is damaged (remedy: {})", .path.display(), remedy_of_damage(.path))]
    Damaged {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    /// A newer harness wrote it.
    #[error("{} has format version {found}, this harness knows {STATE_FORMAT_VERSION}; use the harness that wrote it", .path.display())]
    Version { path: PathBuf, found: u32 },
    /// Another process holds the lock.
    #[error("the lab is in use by {holder}, which holds {}; wait for it or stop it", .path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
        holder: Holder,
    },
    /// The folder cannot be used.
    #[error("state folder {} cannot be used: {reason}; set {STATE_VARIABLE} to another one", .path.display())]
    Unusable { path: PathBuf, reason: &'static str },
}

/// An inaccessible state folder usually belongs to root.
fn remedy_of(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => format!(
            " (remedy: run this command as root, or with {STATE_VARIABLE} set to a folder of your own)"
        ),
        _ => String::new(),
    }
}

/// A lab or ledger may have left resources, so removing its file is not enough. An image is simply rebuilt.
fn remedy_of_damage(path: &Path) -> String {
    if path.ends_with(LAB_FILE) {
        "harness lab down, which puts it aside and removes what it finds without it".to_owned()
    } else if path.ends_with(LEDGER_FILE) {
        "harness lab heal --run RUN, with the folder of the last run".to_owned()
    } else {
        format!("rm {}", quote(&path.to_string_lossy()))
    }
}

impl StateError {
    pub(crate) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { what, path, source }
    }

    /// Whether a folder could not be removed because something is in it.
    pub(crate) fn is_not_empty(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::DirectoryNotEmpty)
    }
}

/// The process that holds the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub pid: u32,
    /// Its command, such as `run`.
    pub purpose: String,
    /// Since when, in milliseconds since the Unix epoch.
    pub since_unix_ms: u64,
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.pid == 0 {
            return f.write_str("another process");
        }
        let seconds = now_unix_ms().saturating_sub(self.since_unix_ms) / 1000;
        write!(
            f,
            "`harness {}` (process {}, for {seconds} s)",
            self.purpose, self.pid
        )
    }
}

/// Points to the ledger whose faults may still be active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActiveLedger {
    pub format_version: u32,
    /// The ledger, as an absolute path.
    pub ledger: PathBuf,
}

/// The state folder.
#[derive(Clone, Debug)]
pub struct StateFolder {
    root: PathBuf,
    images: PathBuf,
}

/// Proof that no other run, `up` or `down` is in progress. Ends when dropped.
#[derive(Debug)]
pub struct RunLock {
    file: File,
}

impl Drop for RunLock {
    fn drop(&mut self) {
        // Do not leave a stale holder in the file.
        let _ = self.file.set_len(0);
    }
}

impl StateFolder {
    /// Opens the state folder, honouring `HARNESS_STATE` and `HARNESS_IMAGES`.
    pub fn from_environment() -> Result<Self, StateError> {
        let state = Self::locate_from_environment()?;
        make_folder(&state.root, 0o755)?;
        Ok(state)
    }

    /// This folder; it is made if it does not exist.
    pub fn at(root: impl Into<PathBuf>) -> Result<Self, StateError> {
        let state = Self::locate(root)?;
        make_folder(&state.root, 0o755)?;
        Ok(state)
    }

    /// Like [`StateFolder::from_environment`], but does not create the folder.
    /// Fails if the folder's name cannot be used.
    pub fn locate_from_environment() -> Result<Self, StateError> {
        let named = |variable| std::env::var_os(variable).filter(|value| !value.is_empty());
        let state = Self::locate(named(STATE_VARIABLE).unwrap_or_else(|| DEFAULT_STATE.into()))?;
        Ok(match named(IMAGES_VARIABLE) {
            Some(images) => state.with_images(images),
            None => state,
        })
    }

    /// Refers to a state folder without creating it.
    /// Fails if the folder's name cannot be used.
    pub fn locate(root: impl Into<PathBuf>) -> Result<Self, StateError> {
        let root: PathBuf = root.into();
        let unusable = |reason| StateError::Unusable {
            path: root.clone(),
            reason,
        };
        if !root.is_absolute() {
            return Err(unusable("it is not an absolute path"));
        }
        // LXC separates the parts of an overlay with a colon, and the kernel its options with a comma.
        if root.to_string_lossy().contains([':', ',', '\\', ' ', '\n']) {
            return Err(unusable(
                "its name holds a colon, comma, backslash or space",
            ));
        }
        Ok(Self {
            images: root.join("images"),
            root,
        })
    }

    /// The same folder, with the images elsewhere.
    #[must_use]
    pub fn with_images(mut self, images: impl Into<PathBuf>) -> Self {
        self.images = images.into();
        self
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Where images are cached.
    pub fn images(&self) -> &Path {
        &self.images
    }

    pub fn keys(&self) -> PathBuf {
        self.root.join("keys")
    }

    /// Where containers are: LXC's `lxcpath`.
    pub fn nodes(&self) -> PathBuf {
        self.root.join("nodes")
    }

    /// The configuration with which `ssh -F` reaches the nodes.
    pub fn ssh_config(&self) -> PathBuf {
        self.root.join("ssh_config")
    }

    pub(crate) fn lab_file(&self) -> PathBuf {
        self.root.join(LAB_FILE)
    }

    fn ledger_file(&self) -> PathBuf {
        self.root.join(LEDGER_FILE)
    }

    fn lock_file(&self) -> PathBuf {
        self.root.join("lock")
    }

    /// Takes the lock, without waiting.
    /// Errors: [`StateError::Locked`] names the holder.
    pub fn lock(&self, purpose: &str) -> Result<RunLock, StateError> {
        let path = self.lock_file();
        let mut file = open_lock(&path)?;
        let mut attempts = 0;
        while flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            // `holder` takes the lock briefly, so retry.
            attempts += 1;
            if attempts == LOCK_ATTEMPTS {
                return Err(StateError::Locked {
                    holder: read_holder(&mut file),
                    path,
                });
            }
            std::thread::sleep(LOCK_POLL);
        }
        let holder = Holder {
            pid: std::process::id(),
            purpose: purpose.to_owned(),
            since_unix_ms: now_unix_ms(),
        };
        let text = serde_json::to_vec(&holder).map_err(|source| StateError::Damaged {
            path: path.clone(),
            source,
        })?;
        file.set_len(0)
            .and_then(|()| file.write_all(&text))
            .map_err(StateError::io("cannot write", &path))?;
        Ok(RunLock { file })
    }

    /// The current holder of the lock, if any.
    pub fn holder(&self) -> Result<Option<Holder>, StateError> {
        let path = self.lock_file();
        let mut file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(StateError::io("cannot open", &path))?,
        };
        let free = flock(&file, FlockOperation::NonBlockingLockShared).is_ok();
        Ok((!free).then(|| read_holder(&mut file)))
    }

    /// Renames a damaged lab record, and returns the new path.
    pub(crate) fn set_lab_aside(&self, _lock: &RunLock) -> Result<PathBuf, StateError> {
        let (path, aside) = (self.lab_file(), self.root.join("lab.json.damaged"));
        fs::rename(&path, &aside).map_err(StateError::io("cannot rename", &path))?;
        Ok(aside)
    }

    /// Forgets the lab.
    pub fn forget_lab(&self, _lock: &RunLock) -> Result<(), StateError> {
        remove_file(&self.lab_file())?;
        remove_file(&self.ssh_config())
    }

    /// The ledger whose faults may still be active.
    /// Fails if its file is there and cannot be parsed.
    pub fn active_ledger(&self) -> Result<Option<PathBuf>, StateError> {
        let active: Option<ActiveLedger> = read_json(&self.ledger_file())?;
        Ok(active.map(|active| active.ledger))
    }

    /// Records the ledger that may have active faults; `None` once all are healed.
    pub fn set_active_ledger(&self, ledger: Option<&Path>) -> Result<(), StateError> {
        let path = self.ledger_file();
        let Some(ledger) = ledger else {
            return remove_file(&path);
        };
        let ledger =
            std::path::absolute(ledger).map_err(StateError::io("cannot resolve", ledger))?;
        write_json(
            &path,
            &ActiveLedger {
                format_version: STATE_FORMAT_VERSION,
                ledger,
            },
        )
    }
}

fn open_lock(path: &Path) -> Result<File, StateError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o644)
        .open(path)
        .map_err(StateError::io("cannot open", path))
}

/// Returns pid 0 if the holder has not written the file yet.
fn read_holder(file: &mut File) -> Holder {
    let mut text = String::new();
    let read = file
        .rewind()
        .and_then(|()| file.take(FILE_LIMIT_BYTES).read_to_string(&mut text));
    read.ok()
        .and_then(|_| serde_json::from_str(&text).ok())
        .unwrap_or_default()
}

/// Milliseconds since the Unix epoch, now.
pub(crate) fn now_unix_ms() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    length::ms(since)
}

/// Makes a folder and its parents; the mode is for those that did not exist.
pub(crate) fn make_folder(path: &Path, mode: u32) -> Result<(), StateError> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(path)
        .map_err(StateError::io("cannot make", path))
}

/// Writes a file so that a reader sees all of it or none, also after a crash.
pub(crate) fn write_atomic(path: &Path, mode: u32, bytes: &[u8]) -> Result<(), StateError> {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".new-{}", std::process::id()));
    let temporary = PathBuf::from(name);
    let written = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(&temporary)
        .and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
        .and_then(|()| fs::rename(&temporary, path));
    written.map_err(StateError::io("cannot write", path))
}

/// A missing file is not an error.
pub(crate) fn remove_file(path: &Path) -> Result<(), StateError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StateError::io("cannot remove", path)(error))
        }
        _ => Ok(()),
    }
}

/// Removes a folder recursively. A missing folder is not an error.
pub(crate) fn remove_folder(path: &Path) -> Result<(), StateError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StateError::io("cannot remove", path)(error))
        }
        _ => Ok(()),
    }
}

pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), StateError> {
    let mut bytes = serde_json::to_vec_pretty(value).map_err(|source| StateError::Damaged {
        path: path.to_owned(),
        source,
    })?;
    bytes.push(b'\n');
    write_atomic(path, 0o644, &bytes)
}

#[derive(Deserialize)]
struct Versioned {
    format_version: u32,
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, StateError> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(FILE_LIMIT_BYTES).read_to_end(&mut bytes));
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StateError::io("cannot read", path)(error)),
        Ok(_) => {}
    }
    let damaged = |source| StateError::Damaged {
        path: path.to_owned(),
        source,
    };
    let versioned: Versioned = serde_json::from_slice(&bytes).map_err(damaged)?;
    if versioned.format_version != STATE_FORMAT_VERSION {
        return Err(StateError::Version {
            path: path.to_owned(),
            found: versioned.format_version,
        });
    }
    serde_json::from_slice(&bytes).map(Some).map_err(damaged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::LabRecord;

    #[test]
    fn lock_is_exclusive_and_names_its_holder() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        assert_eq!(state.holder().unwrap(), None);
        let lock = state.lock("run").unwrap();
        let error = state.lock("lab down").unwrap_err().to_string();
        let expected = format!(
            "the lab is in use by `harness run` (process {}, for 0 s)",
            std::process::id()
        );
        assert!(error.starts_with(&expected), "{error}");
        assert_eq!(state.holder().unwrap().unwrap().purpose, "run");
        drop(lock);
        assert_eq!(state.holder().unwrap(), None);
        state.lock("lab down").unwrap();
    }

    #[test]
    fn the_active_ledger_is_remembered_and_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        assert_eq!(state.active_ledger().unwrap(), None);
        state
            .set_active_ledger(Some(Path::new("/r/ledger.jsonl")))
            .unwrap();
        assert_eq!(
            state.active_ledger().unwrap(),
            Some("/r/ledger.jsonl".into())
        );
        state.set_active_ledger(None).unwrap();
        state.set_active_ledger(None).unwrap();
        assert_eq!(state.active_ledger().unwrap(), None);
    }

    #[test]
    fn damaged_and_newer_files_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        fs::write(state.lab_file(), "{").unwrap();
        fs::write(state.ledger_file(), "{").unwrap();
        let image = folder.path().join("images/x/meta.json");
        make_folder(image.parent().unwrap(), 0o755).unwrap();
        fs::write(&image, "{").unwrap();
        for (error, remedy) in [
            (state.read_lab().unwrap_err(), "harness lab down"),
            (state.active_ledger().unwrap_err(), "lab heal --run"),
            (read_json::<LabRecord>(&image).unwrap_err(), "(remedy: rm /"),
        ] {
            assert!(matches!(error, StateError::Damaged { .. }));
            assert!(error.to_string().contains(remedy), "{error}");
        }
        fs::write(state.lab_file(), r#"{"format_version":9}"#).unwrap();
        assert!(matches!(
            state.read_lab(),
            Err(StateError::Version { found: 9, .. })
        ));
    }

    #[test]
    fn folders_that_an_overlay_cannot_name_are_refused() {
        for bad in ["relative", "/tmp/a:b", "/tmp/a,b", "/tmp/a b"] {
            assert!(
                matches!(StateFolder::at(bad), Err(StateError::Unusable { .. })),
                "{bad}"
            );
        }
    }
}
