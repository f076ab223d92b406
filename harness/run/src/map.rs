//! Memory-mapped files. The only unsafe code in this crate.

#![expect(
    unsafe_code,
    reason = "mapping a file is unsafe; see the SAFETY comments"
)]

use std::{
    fs::File,
    io,
    ops::{Deref, Range},
    path::Path,
};

use harness_core::lazy::Bytes;
use memmap2::{Mmap, UncheckedAdvice};

/// The largest common page size on Linux.
const PAGE_BYTES: usize = 64 * 1024;

/// A file's bytes at the time it was opened, without later appends.
#[derive(Debug, Default)]
pub struct Mapped {
    /// None for an empty file, which cannot be mapped.
    map: Option<Mmap>,
}

impl Mapped {
    /// Maps a regular file.
    /// Fails if it cannot be opened or mapped, or is not a regular file.
    pub fn open(path: &Path) -> io::Result<Self> {
        crate::files::refuse_endless(path)?;
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "not a regular file",
            ));
        }
        if metadata.len() == 0 {
            return Ok(Self::default());
        }
        // SAFETY: the bytes must not change while borrowed, and the file must not shrink. The harness only
        // appends to histories and logs (beyond the mapped length) or replaces them by rename (a new inode).
        // The mapping is read-only, so this process cannot write through it. Truncating a file by hand while
        // it is mapped ends this process with SIGBUS, which does not corrupt memory.
        let map = unsafe { Mmap::map(&file)? };
        Ok(Self { map: Some(map) })
    }
}

impl AsRef<[u8]> for Mapped {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Bytes for Mapped {
    /// Releases the whole pages that end within the range, on a best-effort basis. A later access reads them
    /// from the file again.
    fn release(&self, range: Range<usize>) {
        let Some(map) = &self.map else { return };
        let start = range.start / PAGE_BYTES * PAGE_BYTES;
        let end = range.end.min(map.len()) / PAGE_BYTES * PAGE_BYTES;
        if start >= end {
            return;
        }
        // SAFETY: the advice is unchecked because it throws away what was written to anonymous or private
        // pages. These are read-only file pages, so the next access finds the same bytes.
        let given =
            unsafe { map.unchecked_advise_range(UncheckedAdvice::DontNeed, start, end - start) };
        drop(given);
    }
}

impl Deref for Mapped {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.map.as_deref().unwrap_or_default()
    }
}
