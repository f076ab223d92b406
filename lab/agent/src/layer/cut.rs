//! The simulated power cut: rolls back what is not durable.
//!
//! Nothing is rolled back while a file is open for writing: no process survives a real power cut.

use std::{
    io,
    os::unix::ffi::OsStrExt as _,
    thread,
    time::{Duration, Instant},
};

use harness_core::sync::Lock;
use rustix::{
    fs::{fsync, ftruncate},
    io::{Errno, pwrite},
};

use super::{
    Layer,
    entries::{NameChange, NameUndo},
    table::Inode,
    undo::{OldBytes, Undo},
    wire::{WRITE_MAX_BYTES, invalidate_entry, invalidate_inode},
};

/// Timeout for all writers to close their files.
const WRITERS_LIMIT: Duration = Duration::from_secs(5);
const WRITERS_PAUSE: Duration = Duration::from_millis(10);

/// The effect of rolling back one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolledBackFile {
    /// Its name in the folder.
    pub name: String,
    /// Bytes restored to their old contents.
    pub put_back_bytes: u64,
    /// Bytes truncated. Negative if the rollback made the file longer.
    pub cut_off_bytes: i64,
    /// The offset up to which its changes survived, if its last write was torn.
    pub torn_at: Option<u64>,
    /// The length after the rollback.
    pub length_bytes: u64,
}

impl Layer {
    /// How many files have changes that are not durable.
    pub(super) fn unsynced(&self) -> usize {
        let all = self.table().all();
        all.iter().filter(|inode| inode.undo().is_some()).count()
    }

    /// Waits until no file is open for writing. On timeout, the error names such a file.
    pub(super) fn wait_for_writers(&self) -> Result<(), String> {
        let give_up = Instant::now() + WRITERS_LIMIT;
        loop {
            // A process that has ended closes its files a moment later.
            let Some(inode) = self.capabilities().written().next().cloned() else {
                return Ok(());
            };
            if Instant::now() >= give_up {
                let name = inode.name(&self.folder);
                return Err(format!(
                    "{name} is still open to be written: nothing is lost while its process runs"
                ));
            }
            thread::sleep(WRITERS_PAUSE);
        }
    }

    /// Makes all changes so far durable.
    pub(super) fn keep_all(&self) {
        self.names.locked().take();
        let all = self.table().all();
        for inode in all {
            inode.change(&mut inode.undo(), |undo| *undo = None);
        }
        self.table().tidy();
    }

    /// Undoes the changes of names that are not durable. Returns the kind and path of each, the oldest first.
    pub(super) fn lose_names(&self, tears: bool) -> io::Result<Vec<(&'static str, String)>> {
        let changes = self.names.locked().take();
        let lost = changes
            .iter()
            .map(|change| change.describe(&self.folder))
            .collect();
        for gone in changes.iter().filter_map(NameChange::gone) {
            if gone.stat()?.st_nlink == 0 {
                self.lose_contents(gone, tears)?;
            }
        }
        let mut names = NameUndo::default();
        let mut newest_first = changes.iter().rev();
        let undone = newest_first.try_for_each(|change| names.undo(change));
        self.invalidate_names(&changes);
        undone.map(|()| lost)
    }

    /// Makes the kernel look these names up again. It cannot know that they have changed beneath the layer.
    fn invalidate_names(&self, changes: &[NameChange]) {
        for entry in changes.iter().flat_map(NameChange::entries) {
            let folder = self.table().current_node(&entry.folder);
            if let Some(folder) = folder {
                self.notify(&invalidate_entry(folder, entry.name.as_bytes()));
            }
        }
    }

    fn lose_contents(&self, inode: &Inode, tears: bool) -> Result<Option<RolledBackFile>, Errno> {
        let mut unsynced = None;
        inode.change(&mut inode.undo(), |undo| unsynced = undo.take());
        unsynced.map_or(Ok(None), |undo| self.roll_back(inode, undo, tears))
    }

    /// Rolls back all unsynced contents and returns them, sorted by file name. All writers must have exited.
    /// The names that are left are durable afterwards.
    pub(super) fn lose(&self, tears: bool) -> Result<Vec<RolledBackFile>, Errno> {
        let all = self.table().all();
        let (mut lost, mut changed) = (Vec::new(), Vec::new());
        for inode in &all {
            if inode.stat()?.st_nlink > 0
                && let Some(one) = self.lose_contents(inode, tears)?
            {
                lost.push(one);
                changed.push(inode.node);
            }
        }
        self.keep_all();
        // Hold no lock here: the kernel may write back pages before it invalidates them.
        for node in changed {
            self.notify(&invalidate_inode(node));
        }
        lost.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(lost)
    }

    /// Rolls back one file. Returns `None` if it was unchanged.
    fn roll_back(
        &self,
        inode: &Inode,
        mut undo: Undo,
        tears: bool,
    ) -> Result<Option<RolledBackFile>, Errno> {
        let fd = inode.open(true)?;
        let length = inode.stat()?.st_size;
        let torn_at = tears.then(|| undo.tear(length.cast_unsigned())).flatten();
        for (at, old) in undo.old() {
            match old {
                OldBytes::Bytes(bytes) => write_all(&fd, bytes, at)?,
                OldBytes::Zeros(count) => {
                    let mut at = at;
                    let end = at + count;
                    while at < end {
                        let step = (end - at).min(WRITE_MAX_BYTES as u64);
                        write_all(&fd, &vec![0; usize::try_from(step).unwrap_or(0)], at)?;
                        at += step;
                    }
                }
            }
        }
        ftruncate(&fd, undo.durable_bytes())?;
        fsync(&fd)?;
        let lost = RolledBackFile {
            name: inode.name(&self.folder),
            put_back_bytes: undo.old_bytes(),
            cut_off_bytes: length - undo.durable_bytes().cast_signed(),
            torn_at,
            length_bytes: undo.durable_bytes(),
        };
        Ok((lost.put_back_bytes > 0 || lost.cut_off_bytes != 0).then_some(lost))
    }
}

fn write_all(fd: &impl std::os::fd::AsFd, bytes: &[u8], at: u64) -> Result<(), Errno> {
    let mut count = 0;
    while count < bytes.len() {
        match pwrite(fd, &bytes[count..], at + count as u64) {
            Ok(0) => return Err(Errno::IO),
            Ok(more) => count += more,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
