//! The layer: a passthrough file system over a folder. It can inject I/O errors and discard unsynced writes,
//! as a power cut does.
//!
//! ```text
//! FOLDER                 the mount point; it hides the backing folder from all but the layer
//! FOLDER.layer/beneath   a link to the backing folder, by a descriptor of the layer
//! FOLDER.layer/control   a socket: one command line in; the reply starts with `ok` or `error TEXT`
//! FOLDER.layer/lock      held while mounting
//! FOLDER.layer/said      stderr of the last layer process
//! ```
//!
//! It uses FUSE because nothing else works with unmodified programs, on kernels without fault injection, and
//! for every I/O path. `LD_PRELOAD` misses `io_submit`, `O_DIRECT`, mapped files and Go's direct system
//! calls. A BPF program on an LSM hook can refuse a read but cannot restore old data.
//!
//! - The layer is transparent until it gets a command ([`gate`], [`stall`], [`points`], [`cut`]). Writes reach the backing folder
//!   immediately, so the folder stays usable without the layer.
//! - The process creates its own mount and exits when unmounted. The next mount removes a stale one.
//! - Each request is answered once, and waits only for requests on the same file.
//!
//! The kernel's page cache is used except with `O_DIRECT`, and is write-through. `RWF_NOWAIT` is not
//! supported, so raft falls back to writing from its thread pool. The kernel also remembers names for some seconds,
//! so other programs may read the backing folder of a live layer, but must not change it.

mod bytes;
mod control;
mod cut;
mod entries;
mod gate;
mod holes;
mod mount;
mod names;
mod points;
mod stall;
mod table;
mod undo;
mod wire;

use std::{
    io::IoSlice,
    os::fd::OwnedFd,
    path::PathBuf,
    sync::{Mutex, MutexGuard, atomic::AtomicU64},
};

pub use control::main_control;
use harness_core::sync::Lock;
pub use mount::{beneath, main_mount, main_serve};
use rustix::{
    fs::AtFlags,
    io::{Errno, read, write, writev},
};

use self::{
    entries::NameLog,
    gate::Gate,
    points::Watchers,
    stall::Stall,
    table::{Handles, InodeTable},
    wire::{FuseOpcode, FuseReply, FuseRequest, REQUEST_BYTES, answer_head},
};

/// The subcommand that mounts a layer over a folder, unless one is running.
pub const MOUNT: &str = "layer-mount";
/// The subcommand that runs the FUSE server.
pub const SERVE: &str = "layer-serve";
/// The subcommand that sends a control command.
pub const TELL: &str = "layer-tell";

struct Layer {
    folder: PathBuf,
    /// The open `/dev/fuse`.
    channel: OwnedFd,
    gate: Gate,
    stall: Stall,
    watchers: Watchers,
    /// Locked during each change of a name, and before the table.
    names: Mutex<NameLog>,
    table: Mutex<InodeTable>,
    handles: Mutex<Handles>,
    /// How often a file's rollback data exceeded the memory limit, so that its changes count as durable.
    given_up: AtomicU64,
}

impl Layer {
    fn new(folder: PathBuf, channel: OwnedFd, root: OwnedFd) -> Result<Self, Errno> {
        Ok(Self {
            folder,
            channel,
            gate: Gate::default(),
            stall: Stall::default(),
            watchers: Watchers::default(),
            names: Mutex::default(),
            table: Mutex::new(InodeTable::new(root)?),
            handles: Mutex::default(),
            given_up: AtomicU64::new(0),
        })
    }

    /// Hold this lock only briefly.
    fn table(&self) -> MutexGuard<'_, InodeTable> {
        self.table.locked()
    }

    /// Hold this lock only briefly.
    fn capabilities(&self) -> MutexGuard<'_, Handles> {
        self.handles.locked()
    }

    /// Answers requests until the mount is gone.
    fn work(&self) -> Result<(), Errno> {
        let mut buffer = vec![0; REQUEST_BYTES];
        loop {
            match read(&self.channel, &mut buffer[..]) {
                Ok(count) => {
                    if let Some(request) = FuseRequest::parse(&buffer[..count]) {
                        self.serve(request);
                    }
                }
                // The request or the read was interrupted.
                Err(Errno::NOENT | Errno::INTR | Errno::AGAIN) => {}
                Err(Errno::NODEV) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    fn serve(&self, mut request: FuseRequest<'_>) {
        let unique = request.unique;
        let answer = match request.op {
            FuseOpcode::Forget => {
                if let Ok(times) = request.u64() {
                    self.table().forget(request.node, times);
                }
                return;
            }
            FuseOpcode::BatchForget => {
                let _ = self.forget_many(&mut request);
                return;
            }
            // The interrupted request completes and is answered as usual.
            FuseOpcode::Interrupt => return,
            _ => self.answer(&mut request),
        };
        let (errno, own) = match answer {
            Ok(FuseReply(own)) => (None, own),
            Err(errno) => (Some(errno), Vec::new()),
        };
        let head = answer_head(unique, errno, own.len());
        // Fails if the request was aborted.
        let _ = writev(&self.channel, &[IoSlice::new(&head), IoSlice::new(&own)]);
    }

    fn answer(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        match request.op {
            FuseOpcode::Init => wire::init(request),
            FuseOpcode::Lookup => self.lookup(request),
            FuseOpcode::Getattr => self.getattr(request),
            FuseOpcode::Setattr => self.setattr(request),
            FuseOpcode::Readlink => self.readlink(request),
            FuseOpcode::Symlink => self.symlink(request),
            FuseOpcode::Mknod => self.mknod(request),
            FuseOpcode::Mkdir => self.mkdir(request),
            FuseOpcode::Unlink => self.unlink(request, AtFlags::empty()),
            FuseOpcode::Rmdir => self.unlink(request, AtFlags::REMOVEDIR),
            FuseOpcode::Rename => self.rename(request, false),
            FuseOpcode::Rename2 => self.rename(request, true),
            FuseOpcode::Link => self.link(request),
            FuseOpcode::Create => self.create(request),
            FuseOpcode::Open => self.open(request),
            FuseOpcode::Opendir => self.opendir(request),
            FuseOpcode::Read => self.read(request),
            FuseOpcode::Write => self.write(request),
            FuseOpcode::Readdir => self.readdir(request),
            FuseOpcode::Release | FuseOpcode::Releasedir => self.release(request),
            FuseOpcode::Fsync => self.fsync(request),
            FuseOpcode::Fsyncdir => self.fsyncdir(request),
            FuseOpcode::Fallocate => self.fallocate(request),
            FuseOpcode::Lseek => self.lseek(request),
            FuseOpcode::Statfs => self.statfs(),
            FuseOpcode::Setxattr => self.setxattr(request),
            FuseOpcode::Getxattr => self.getxattr(request, true),
            FuseOpcode::Listxattr => self.getxattr(request, false),
            FuseOpcode::Removexattr => self.removexattr(request),
            FuseOpcode::Destroy => Ok(FuseReply::default()),
            // After this answer to a flush, the kernel lets each `close` succeed without a request.
            FuseOpcode::Flush
            | FuseOpcode::Forget
            | FuseOpcode::BatchForget
            | FuseOpcode::Interrupt
            | FuseOpcode::Other => Err(Errno::NOSYS),
        }
    }

    fn forget_many(&self, request: &mut FuseRequest<'_>) -> Result<(), Errno> {
        let (count, _padding) = (request.u32()?, request.u32()?);
        for _ in 0..count {
            let (node, times) = (request.u64()?, request.u64()?);
            self.table().forget(node, times);
        }
        Ok(())
    }

    /// Sends a FUSE notification.
    fn notify(&self, message: &[u8]) {
        // Fails if the kernel has already forgotten the inode.
        let _ = write(&self.channel, message);
    }
}
