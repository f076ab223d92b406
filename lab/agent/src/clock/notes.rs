//! The record of a process's vDSO patches. It is saved before patching, so any later agent can undo them.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

use serde::{Deserialize, Serialize};

use super::code::{Cave, ClockFunction, Shift, jump};

const LIMIT_BYTES: u64 = 1024 * 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Patch {
    /// Offset from the start of the vDSO.
    pub at: usize,
    /// The original bytes.
    pub was: Vec<u8>,
    /// The replacement bytes.
    pub is: Vec<u8>,
}

impl Patch {
    /// Whether the image has the replacement bytes.
    pub fn is_in(&self, image: &[u8]) -> bool {
        has(image, self.at, &self.is)
    }

    /// Whether the image has the original bytes.
    pub fn is_undone(&self, image: &[u8]) -> bool {
        has(image, self.at, &self.was)
    }
}

fn has(image: &[u8], at: usize, bytes: &[u8]) -> bool {
    at.checked_add(bytes.len())
        .and_then(|end| image.get(at..end))
        .is_some_and(|there| there == bytes)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PatchRecord {
    pub pid: i32,
    /// Its start time, in clock ticks since boot.
    pub start_time: u64,
    pub shift: Shift,
    /// The code that is jumped to.
    pub cave: Patch,
    pub jumps: Vec<Patch>,
    /// Offset of the jump of `clock_gettime` in the vDSO.
    pub gettime: usize,
}

impl PatchRecord {
    /// Whether the cave holds the code that this agent generates, and `clock_gettime` jumps to it.
    pub fn matches_generated_code(&self) -> bool {
        let cave = Cave::new(self.shift);
        if self.cave.is != cave.code {
            return false;
        }
        let to = self
            .cave
            .at
            .saturating_add(cave.entry(ClockFunction::Gettime));
        let meant = jump(self.gettime, to);
        let there = self.jumps.iter().find(|patch| patch.at == self.gettime);
        there.is_some_and(|patch| meant.is_some_and(|meant| patch.is == meant))
    }

    /// Saves the record atomically.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let new = path.with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()?;
        fs::rename(&new, path)
    }

    /// Returns `None` if the file does not exist.
    /// Errors: the file is unreadable, too large or malformed.
    pub fn read(path: &Path) -> io::Result<Option<Self>> {
        match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
            Ok(meta) if meta.len() > LIMIT_BYTES => {
                return Err(io::Error::other("the notes file is too large"));
            }
            Ok(_) => {}
        }
        Ok(Some(serde_json::from_slice(&fs::read(path)?)?))
    }
}
