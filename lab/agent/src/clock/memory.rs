//! Accesses another process's memory through `/proc/PID/mem`.
//!
//! Writes bypass page protection and are copy-on-write, so no other process's vDSO changes.
//!
//! Source: proc_pid_mem(5), proc_pid_maps(5).

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
};

use super::vdso::MAX_BYTES;

/// How much of a stack is scanned. A signal frame with all registers is much smaller.
const STACK_BYTES: usize = 64 * 1024;

pub struct Memory {
    pid: i32,
    file: File,
}

impl Memory {
    /// Opens the memory for reading and writing.
    /// Errors: `EACCES` or `EPERM` without permission to trace the process.
    pub fn open(pid: i32) -> io::Result<Self> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(format!("/proc/{pid}/mem"))?;
        Ok(Self { pid, file })
    }

    /// Returns the address and contents of the vDSO.
    /// Errors: reading fails, or the vDSO is missing or too large.
    pub fn vdso(&self) -> io::Result<(u64, Vec<u8>)> {
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.pid))?;
        let line = maps.lines().find(|line| line.ends_with(" [vdso]"));
        let (start, end) = line
            .and_then(range)
            .ok_or_else(|| io::Error::other("the process has no vDSO"))?;
        let bytes = usize::try_from(end.saturating_sub(start)).unwrap_or(usize::MAX);
        if bytes > MAX_BYTES {
            return Err(io::Error::other(format!(
                "its vDSO has {bytes} bytes, more than the limit of {MAX_BYTES}"
            )));
        }
        let mut image = vec![0; bytes];
        self.file.read_exact_at(&mut image, start)?;
        Ok((start, image))
    }

    /// Errors: the range is not readable.
    pub fn read(&self, at: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut read = vec![0; bytes];
        self.file.read_exact_at(&mut read, at)?;
        Ok(read)
    }

    /// Writes the bytes and verifies them by reading back.
    pub fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, at)?;
        if self.read(at, bytes.len())? != bytes {
            return Err(io::Error::other(
                "the bytes read back differ from those written",
            ));
        }
        Ok(())
    }

    /// Reads the stack upwards from `from`, as 64-bit words.
    pub fn stack(&self, from: u64) -> Vec<u64> {
        let mut bytes = vec![0; STACK_BYTES];
        // A short read marks the end of the mapping. Unreadable memory holds no frame.
        let count = self.file.read_at(&mut bytes, from).unwrap_or(0);
        let words = bytes[..count].as_chunks().0;
        words.iter().map(|word| u64::from_le_bytes(*word)).collect()
    }
}

fn range(line: &str) -> Option<(u64, u64)> {
    let (start, rest) = line.split_once('-')?;
    let (end, _) = rest.split_once(' ')?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    Some((number(start)?, number(end)?))
}
