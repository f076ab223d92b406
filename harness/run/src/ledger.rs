//! Writes `ledger.jsonl`. Each line is synced to the run's folder and to the active ledger, which
//! `harness lab heal` replays if this process is killed.
//!
//! An active ledger with an unhealed fault is never overwritten, unless only damage to the old cluster's data
//! remains.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Mutex,
};

use harness_core::{
    fault::{self, LedgerHeader, LedgerLine},
    sync::Lock,
};
use harness_nemesis::exec::Ledger;
use serde_json::Value;
use thiserror::Error;

use crate::files::{FileOwner, folder_of, make_folder, write_atomic};

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LedgerOpenError {
    #[error("open the ledger {}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The active ledger is malformed; its faults may still be active.
    #[error("the active ledger {} cannot be read", path.display())]
    Broken {
        path: PathBuf,
        source: fault::LedgerError,
    },
    /// An earlier run left faults.
    #[error(
        "an earlier run left {count} unhealed faults ({}); `harness lab heal` heals them",
        path.display()
    )]
    NotHealed { path: PathBuf, count: usize },
}

/// One or two ledger files, written together.
#[derive(Debug)]
pub struct LedgerWriter {
    files: Mutex<Vec<File>>,
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> LedgerOpenError {
    let path = path.to_owned();
    |source| LedgerOpenError::Io { path, source }
}

fn header(config: &Value) -> io::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(&LedgerHeader::new(config.clone()))?;
    bytes.push(b'\n');
    Ok(bytes)
}

fn append_to(path: &Path) -> Result<File, LedgerOpenError> {
    let open = || {
        let file = OpenOptions::new().append(true).open(path)?;
        file.sync_all()?;
        Ok(file)
    };
    open().map_err(io_error(path))
}

impl LedgerWriter {
    /// Creates a run's ledger and mirrors it to `active`, creating that folder if needed.
    /// Fails if the active ledger is malformed or has faults that must be healed first, or on an I/O error.
    pub fn create(
        path: &Path,
        active: Option<&Path>,
        owner: Option<FileOwner>,
        config: &Value,
    ) -> Result<Self, LedgerOpenError> {
        let header = header(config).map_err(io_error(path))?;
        let mut files = Vec::new();
        if let Some(active) = active {
            require_healed(active)?;
            // Files in the state folder are not handed to the user.
            let made = make_folder(folder_of(active), None)
                .and_then(|()| write_atomic(active, &header, None));
            made.map_err(io_error(active))?;
            files.push(append_to(active)?);
        }
        let made = write_atomic(path, &header, owner);
        made.map_err(io_error(path))?;
        files.push(append_to(path)?);
        Ok(Self {
            files: Mutex::new(files),
        })
    }

    /// Reopens a ledger, as `lab heal` does. Truncates a torn last line, whose step was never executed.
    pub fn resume(path: &Path) -> Result<Self, LedgerOpenError> {
        let cut = || {
            let bytes = fs::read(path)?;
            let whole = bytes
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |at| at + 1);
            if whole == 0 {
                return write_atomic(path, &header(&Value::Null)?, None);
            }
            if whole < bytes.len() {
                OpenOptions::new()
                    .write(true)
                    .open(path)?
                    .set_len(whole as u64)?;
            }
            Ok(())
        };
        cut().map_err(io_error(path))?;
        Ok(Self {
            files: Mutex::new(vec![append_to(path)?]),
        })
    }

    /// Appends a line to both files; returns when it is on the disk. Blocks.
    pub fn append(&self, line: &LedgerLine) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        let mut files = self.files.locked();
        for file in files.iter_mut() {
            file.write_all(&bytes)?;
            file.sync_data()?;
        }
        Ok(())
    }
}

impl Ledger for LedgerWriter {
    fn append(&self, line: &LedgerLine) -> io::Result<()> {
        Self::append(self, line)
    }
}

/// Fails if a fault in the ledger blocks a run. A missing ledger has no faults.
fn require_healed(path: &Path) -> Result<(), LedgerOpenError> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read.map_err(io_error(path))?,
    };
    let lines = fault::decode(&bytes).map_err(|source| LedgerOpenError::Broken {
        path: path.to_owned(),
        source,
    })?;
    let count = fault::fold(&lines)
        .iter()
        .filter(|fault| fault.blocks_a_run())
        .count();
    if count > 0 {
        return Err(LedgerOpenError::NotHealed {
            path: path.to_owned(),
            count,
        });
    }
    Ok(())
}
