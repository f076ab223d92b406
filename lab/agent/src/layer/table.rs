//! The layer's tables of inodes and open handles.
//!
//! Each inode is held by an `O_PATH` descriptor, which stays valid across rename and unlink.
//!
//! An inode with unsynced changes is kept until it is unlinked, even if the kernel has forgotten it.

use std::{
    collections::HashMap,
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use harness_core::sync::Lock;
use rustix::{
    fs::{Advice, Mode, OFlags, Stat, fadvise, fstat, open},
    io::Errno,
};

use super::{
    undo::Undo,
    wire::{OPEN_DSYNC, ROOT},
};

/// Name prefix of the harness's own files.
const OURS: &[u8] = b".harness-";

#[derive(Debug)]
pub struct Inode {
    /// The FUSE node id.
    pub node: u64,
    /// Its number in the backing folder, which outlasts the node id.
    pub number: u64,
    /// Whether it is the harness's own.
    pub ours: bool,
    /// An `O_PATH` descriptor, which cannot read or write.
    pub fd: OwnedFd,
    undo: Mutex<Option<Undo>>,
    /// Memory used for rollback data, over all files.
    memory_bytes: Arc<AtomicU64>,
}

impl Drop for Inode {
    fn drop(&mut self) {
        let undo = self.undo.get_mut().unwrap_or_else(PoisonError::into_inner);
        let kept = undo.as_ref().map_or(0, Undo::memory_bytes);
        self.memory_bytes.fetch_sub(kept, Ordering::Relaxed);
    }
}

impl Inode {
    /// Modifies the rollback data and updates the memory total.
    pub fn change(&self, undo: &mut Option<Undo>, change: impl FnOnce(&mut Option<Undo>)) {
        let bytes = |undo: &Option<Undo>| undo.as_ref().map_or(0, Undo::memory_bytes);
        let before = bytes(undo);
        change(undo);
        // Wrapping arithmetic also handles a decrease.
        let more = bytes(undo).wrapping_sub(before);
        self.memory_bytes.fetch_add(more, Ordering::Relaxed);
    }

    /// Locks the rollback data. Hold the lock while changing or syncing the file.
    pub fn undo(&self) -> MutexGuard<'_, Option<Undo>> {
        self.undo.locked()
    }

    /// A path by which it can be opened, whatever it is called now.
    pub fn link(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.fd.as_raw_fd()).into()
    }

    pub fn open(&self, write: bool) -> Result<OwnedFd, Errno> {
        let access = if write { OFlags::RDWR } else { OFlags::RDONLY };
        let fd = open(self.link(), access | OFlags::CLOEXEC, Mode::empty())?;
        // The kernel reads ahead above the layer already. Doing so beneath it too would fill holes with cached pages.
        let _ = fadvise(&fd, 0, None, Advice::Random);
        Ok(fd)
    }

    pub fn stat(&self) -> Result<Stat, Errno> {
        fstat(&self.fd)
    }

    /// The path relative to `folder`, or the node id if it has none.
    pub fn name(&self, folder: &Path) -> String {
        let path = std::fs::read_link(self.link()).unwrap_or_default();
        path.strip_prefix(folder).map_or_else(
            |_| format!("file {}", self.node),
            |name| name.display().to_string(),
        )
    }
}

#[derive(Debug)]
struct InodeEntry {
    inode: Arc<Inode>,
    /// Device and inode number in the backing folder.
    file: (u64, u64),
    /// The FUSE lookup count.
    lookups: u64,
}

/// The inodes that the kernel has looked up.
#[derive(Debug)]
pub struct InodeTable {
    by_node: HashMap<u64, InodeEntry>,
    by_file: HashMap<(u64, u64), u64>,
    last: u64,
    memory_bytes: Arc<AtomicU64>,
}

impl InodeTable {
    pub fn new(root: OwnedFd) -> Result<Self, Errno> {
        let stat = fstat(&root)?;
        let file = (stat.st_dev, stat.st_ino);
        let memory_bytes = Arc::default();
        let known = InodeEntry {
            inode: Arc::new(Inode {
                node: ROOT,
                number: stat.st_ino,
                ours: false,
                fd: root,
                undo: Mutex::default(),
                memory_bytes: Arc::clone(&memory_bytes),
            }),
            file,
            lookups: 1,
        };
        Ok(Self {
            by_node: HashMap::from([(ROOT, known)]),
            by_file: HashMap::from([(file, ROOT)]),
            last: ROOT,
            memory_bytes,
        })
    }

    pub fn get(&self, node: u64) -> Result<Arc<Inode>, Errno> {
        let known = self.by_node.get(&node).ok_or(Errno::NOENT)?;
        Ok(Arc::clone(&known.inode))
    }

    /// The node id that the kernel has for this inode now. The id changes if the kernel forgets the inode in between.
    pub fn current_node(&self, inode: &Inode) -> Option<u64> {
        let stat = inode.stat().ok()?;
        self.by_file.get(&(stat.st_dev, stat.st_ino)).copied()
    }

    /// Registers a lookup of the file `fd`.
    pub fn enter(&mut self, name: &[u8], fd: OwnedFd, stat: &Stat) -> Arc<Inode> {
        let file = (stat.st_dev, stat.st_ino);
        if let Some(known) = self
            .by_file
            .get(&file)
            .and_then(|node| self.by_node.get_mut(node))
        {
            known.lookups += 1;
            return Arc::clone(&known.inode);
        }
        self.last += 1;
        let inode = Arc::new(Inode {
            node: self.last,
            number: stat.st_ino,
            ours: name.starts_with(OURS),
            fd,
            undo: Mutex::default(),
            memory_bytes: Arc::clone(&self.memory_bytes),
        });
        let known = InodeEntry {
            inode: Arc::clone(&inode),
            file,
            lookups: 1,
        };
        self.by_file.insert(file, self.last);
        self.by_node.insert(self.last, known);
        inode
    }

    /// Decrements the lookup count by `times`.
    pub fn forget(&mut self, node: u64, times: u64) {
        let Some(known) = self.by_node.get_mut(&node).filter(|_| node != ROOT) else {
            return;
        };
        known.lookups = known.lookups.saturating_sub(times);
        if known.lookups == 0 && !has_unsynced_changes(&known.inode) {
            self.remove(node);
        }
    }

    /// Drops forgotten inodes that have no unsynced changes left.
    pub fn tidy(&mut self) {
        let done = self.by_node.values().filter(|known| known.lookups == 0);
        let done = done.filter(|known| !has_unsynced_changes(&known.inode));
        let done: Vec<u64> = done.map(|known| known.inode.node).collect();
        for node in done {
            self.remove(node);
        }
    }

    /// Memory used for rollback data.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes.load(Ordering::Relaxed)
    }

    pub fn all(&self) -> Vec<Arc<Inode>> {
        let all = self.by_node.values();
        all.map(|known| Arc::clone(&known.inode)).collect()
    }

    fn remove(&mut self, node: u64) {
        if let Some(known) = self.by_node.remove(&node) {
            self.by_file.remove(&known.file);
        }
    }
}

fn has_unsynced_changes(inode: &Inode) -> bool {
    inode.undo().is_some() && inode.stat().is_ok_and(|stat| stat.st_nlink > 0)
}

#[derive(Debug)]
pub enum FuseHandle {
    File {
        inode: Arc<Inode>,
        fd: OwnedFd,
        /// Opened with `O_DSYNC`, so allocations are durable at once.
        at_once: bool,
        /// Opened for writing.
        writes: bool,
    },
    /// A directory, with a snapshot of its entries from the last read at offset 0.
    Folder {
        inode: Arc<Inode>,
        /// Inode number, type and name.
        entries: Mutex<Vec<(u64, u32, Vec<u8>)>>,
    },
}

impl FuseHandle {
    pub fn file(inode: Arc<Inode>, fd: OwnedFd, flags: OFlags) -> Self {
        let at_once = flags.bits() & OPEN_DSYNC != 0;
        Self::File {
            inode,
            fd,
            at_once,
            writes: flags.intersects(OFlags::WRONLY | OFlags::RDWR),
        }
    }
}

#[derive(Debug, Default)]
pub struct Handles {
    open: HashMap<u64, Arc<FuseHandle>>,
    last: u64,
}

impl Handles {
    /// Returns the id of the new handle.
    pub fn add(&mut self, handle: FuseHandle) -> u64 {
        self.last += 1;
        self.open.insert(self.last, Arc::new(handle));
        self.last
    }

    pub fn get(&self, number: u64) -> Result<Arc<FuseHandle>, Errno> {
        self.open.get(&number).cloned().ok_or(Errno::BADF)
    }

    /// The files that are open for writing.
    pub fn written(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.open.values().filter_map(|handle| match &**handle {
            FuseHandle::File {
                inode,
                writes: true,
                ..
            } => Some(inode),
            _ => None,
        })
    }

    pub fn remove(&mut self, number: u64) {
        self.open.remove(&number);
    }
}
