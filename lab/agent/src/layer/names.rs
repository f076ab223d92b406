//! FUSE requests on names and attributes, passed through to the backing folder.
//!
//! Each creation, rename and removal goes into the log of [`super::entries`].

use std::{
    ffi::OsStr,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::ffi::OsStrExt,
    },
    sync::Arc,
};

use harness_core::sync::Lock;
use rustix::{
    fs::{
        AtFlags, CWD, FileType, Mode, OFlags, RenameFlags, Stat, Timespec, Timestamps, UTIME_NOW,
        UTIME_OMIT, XattrFlags, chmod, chownat, fstatvfs, getxattr, linkat, listxattr, mkdirat,
        mknodat, openat, readlinkat, removexattr, renameat_with, setxattr, symlinkat, unlinkat,
        utimensat,
    },
    io::Errno,
    process::{Gid, Uid},
};

use super::{
    Layer,
    entries::{FolderEntry, NameChange},
    table::{FuseHandle, Inode},
    wire::{FuseReply, FuseRequest, ROOT, decode_device},
};

/// The `FATTR_*` bits of linux/fuse.h.
const SET_MODE: u32 = 1;
const SET_UID: u32 = 1 << 1;
const SET_GID: u32 = 1 << 2;
const SET_SIZE: u32 = 1 << 3;
const SET_ATIME: u32 = 1 << 4;
const SET_MTIME: u32 = 1 << 5;
const SET_ATIME_NOW: u32 = 1 << 7;
const SET_MTIME_NOW: u32 = 1 << 8;
/// Setuid and setgid.
const SET_ID_BITS: u32 = 0o6000;
/// The largest answer about extended attributes, in bytes.
const XATTR_MAX_BYTES: usize = 64 << 10;

fn os(name: &[u8]) -> &OsStr {
    OsStr::from_bytes(name)
}

impl Layer {
    /// Looks up a name and increments the inode's lookup count.
    fn find(&self, parent: u64, name: &[u8]) -> Result<(u64, Stat), Errno> {
        let parent = self.table().get(parent)?;
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = openat(&parent.fd, os(name), flags, Mode::empty())?;
        self.enter(name, fd)
    }

    fn enter(&self, name: &[u8], fd: OwnedFd) -> Result<(u64, Stat), Errno> {
        let stat = rustix::fs::fstat(&fd)?;
        let inode = self.table().enter(name, fd, &stat);
        Ok((inode.node, stat))
    }

    fn entry(&self, folder: u64, name: &[u8]) -> Result<FolderEntry, Errno> {
        Ok(FolderEntry {
            folder: self.table().get(folder)?,
            name: os(name).to_owned(),
        })
    }

    /// The inode that has this name now, without a lookup of the kernel.
    fn named(&self, folder: u64, name: &[u8]) -> Result<Arc<Inode>, Errno> {
        let (node, _) = self.find(folder, name)?;
        let mut table = self.table();
        let inode = table.get(node);
        table.forget(node, 1);
        inode
    }

    /// Makes a change of names for the thread `pid`, and logs it in the order in which it took effect.
    fn change_names(
        &self,
        pid: u32,
        change: impl FnOnce() -> Result<NameChange, Errno>,
    ) -> Result<(), Errno> {
        let mut log = self.names.locked();
        let made = change()?;
        self.watchers.observe(pid, || made.describe(&self.folder));
        log.push(made);
        Ok(())
    }

    /// Runs `make` in the request's folder, which gives it the entry `name`.
    fn create_name(
        &self,
        request: &FuseRequest<'_>,
        name: &[u8],
        make: impl FnOnce(&OwnedFd) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let entry = self.entry(request.node, name)?;
        self.change_names(request.pid, || {
            make(&entry.folder.fd)?;
            Ok(NameChange::Create(entry))
        })
    }

    pub(super) fn lookup(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (node, stat) = self.find(request.node, request.name()?)?;
        Ok(FuseReply::entry(node, &stat))
    }

    pub(super) fn getattr(&self, request: &FuseRequest<'_>) -> Result<FuseReply, Errno> {
        Ok(FuseReply::stat(&self.table().get(request.node)?.stat()?))
    }

    pub(super) fn setattr(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        let valid = request.u32()?;
        let (_, _handle) = (request.u32()?, request.u64()?);
        let size = request.u64()?;
        let _lock_owner = request.u64()?;
        let (atime, mtime, _ctime) = (request.u64()?, request.u64()?, request.u64()?);
        let (atime_ns, mtime_ns, _) = (request.u32()?, request.u32()?, request.u32()?);
        let mode = request.u32()?;
        let _ = request.u32()?;
        let (uid, gid) = (request.u32()?, request.u32()?);
        let is = |what: u32| valid & what != 0;
        if is(SET_SIZE) {
            self.gate.pass_resize(inode.ours)?;
            self.resize(&inode, size)?;
            self.observe(request, "write", &inode);
        }
        if is(SET_UID) || is(SET_GID) {
            let uid = is(SET_UID).then(|| Uid::from_raw(uid));
            let gid = is(SET_GID).then(|| Gid::from_raw(gid));
            chownat(&inode.fd, "", uid, gid, AtFlags::EMPTY_PATH)?;
        }
        if is(SET_MODE) {
            chmod(inode.link(), Mode::from_raw_mode(mode & 0o7777))?;
        }
        if is(SET_ATIME) || is(SET_MTIME) {
            let time = |set: bool, now: bool, s: u64, ns: u32| Timespec {
                tv_sec: s.cast_signed(),
                tv_nsec: match (set, now) {
                    (false, _) => UTIME_OMIT,
                    (true, true) => UTIME_NOW,
                    (true, false) => i64::from(ns),
                },
            };
            let times = Timestamps {
                last_access: time(is(SET_ATIME), is(SET_ATIME_NOW), atime, atime_ns),
                last_modification: time(is(SET_MTIME), is(SET_MTIME_NOW), mtime, mtime_ns),
            };
            utimensat(CWD, inode.link(), &times, AtFlags::empty())?;
        }
        Ok(FuseReply::stat(&inode.stat()?))
    }

    pub(super) fn readlink(&self, request: &FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        Ok(FuseReply(
            readlinkat(&inode.fd, "", Vec::new())?.into_bytes(),
        ))
    }

    /// Makes the caller the owner of a new file. In a setgid directory, the file keeps the inherited group.
    fn set_owner(&self, request: &FuseRequest<'_>, name: &[u8]) -> Result<(), Errno> {
        if request.uid == 0 && request.gid == 0 {
            return Ok(());
        }
        let parent = self.table().get(request.node)?;
        let is_setgid = parent.stat()?.st_mode & 0o2000 != 0;
        let gid = (!is_setgid).then(|| Gid::from_raw(request.gid));
        let uid = Some(Uid::from_raw(request.uid));
        chownat(&parent.fd, os(name), uid, gid, AtFlags::SYMLINK_NOFOLLOW)
    }

    fn made(&self, request: &FuseRequest<'_>, name: &[u8]) -> Result<FuseReply, Errno> {
        self.set_owner(request, name)?;
        let (node, stat) = self.find(request.node, name)?;
        Ok(FuseReply::entry(node, &stat))
    }

    pub(super) fn symlink(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (name, target) = (request.name()?, request.name()?);
        self.create_name(request, name, |parent| {
            symlinkat(os(target), parent, os(name))
        })?;
        self.made(request, name)
    }

    pub(super) fn mknod(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (mode, device) = (request.u32()?, request.u32()?);
        let _umask_and_padding = request.u64()?;
        let name = request.name()?;
        let kind = FileType::from_raw_mode(mode);
        let rights = Mode::from_raw_mode(mode & 0o7777);
        self.create_name(request, name, |parent| {
            mknodat(parent, os(name), kind, rights, decode_device(device))
        })?;
        self.made(request, name)
    }

    pub(super) fn mkdir(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (mode, _umask) = (request.u32()?, request.u32()?);
        let name = request.name()?;
        let rights = Mode::from_raw_mode(mode & 0o7777);
        self.create_name(request, name, |parent| mkdirat(parent, os(name), rights))?;
        self.made(request, name)
    }

    pub(super) fn unlink(
        &self,
        request: &mut FuseRequest<'_>,
        at: AtFlags,
    ) -> Result<FuseReply, Errno> {
        let name = request.name()?;
        let entry = self.entry(request.node, name)?;
        self.change_names(request.pid, || {
            let gone = self.named(request.node, name)?;
            unlinkat(&entry.folder.fd, os(name), at)?;
            Ok(NameChange::Remove(entry, gone))
        })?;
        Ok(FuseReply::default())
    }

    pub(super) fn rename(
        &self,
        request: &mut FuseRequest<'_>,
        flags: bool,
    ) -> Result<FuseReply, Errno> {
        let to_folder = request.u64()?;
        let flags = if flags {
            let bits = request.u32()?;
            let _padding = request.u32()?;
            RenameFlags::from_bits(bits).ok_or(Errno::INVAL)?
        } else {
            RenameFlags::empty()
        };
        let (old, new) = (request.name()?, request.name()?);
        let (from, to) = (self.entry(request.node, old)?, self.entry(to_folder, new)?);
        self.change_names(request.pid, || {
            let replaced = self.named(to_folder, new).ok();
            renameat_with(&from.folder.fd, os(old), &to.folder.fd, os(new), flags)?;
            if flags.contains(RenameFlags::EXCHANGE) {
                return Ok(NameChange::Exchange(from, to));
            }
            Ok(NameChange::Rename { from, to, replaced })
        })?;
        Ok(FuseReply::default())
    }

    pub(super) fn link(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.u64()?)?;
        let name = request.name()?;
        let follow = AtFlags::SYMLINK_FOLLOW;
        self.create_name(request, name, |parent| {
            linkat(CWD, inode.link(), parent, os(name), follow)
        })?;
        let (node, stat) = self.find(request.node, name)?;
        Ok(FuseReply::entry(node, &stat))
    }

    pub(super) fn create(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (flags, mode) = (request.u32()?, request.u32()?);
        let _umask_and_flags = request.u64()?;
        let name = request.name()?;
        let flags = OFlags::from_bits_retain(flags);
        let how = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let rights = Mode::from_raw_mode(mode & 0o7777);
        let create = |parent: &OwnedFd| mknodat(parent, os(name), FileType::RegularFile, rights, 0);
        match self.create_name(request, name, create) {
            Err(Errno::EXIST) if !flags.contains(OFlags::EXCL) => {}
            created => created?,
        }
        let parent = self.table().get(request.node)?;
        let fd = openat(&parent.fd, os(name), how, Mode::empty())?;
        self.set_owner(request, name)?;
        // Go through the descriptor: the name may already refer to another file.
        let link = format!("/proc/self/fd/{}", fd.as_raw_fd());
        let named = openat(CWD, link, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        let (node, stat) = self.enter(name, named)?;
        let inode = self.table().get(node)?;
        let handle = self.capabilities().add(FuseHandle::file(inode, fd, flags));
        Ok(FuseReply::entry(node, &stat).open(handle))
    }

    pub(super) fn statfs(&self) -> Result<FuseReply, Errno> {
        let root = self.table().get(ROOT)?;
        Ok(FuseReply::statfs(&fstatvfs(&root.fd)?))
    }

    pub(super) fn setxattr(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        let (size, flags) = (request.u32()?, request.u32()?);
        let name = request.name()?;
        let value = request.bytes(size as usize)?;
        let flags = XattrFlags::from_bits(flags).ok_or(Errno::INVAL)?;
        setxattr(inode.link(), os(name), value, flags)?;
        Ok(FuseReply::default())
    }

    /// Serves `getxattr` if `one` is set, otherwise `listxattr`.
    pub(super) fn getxattr(
        &self,
        request: &mut FuseRequest<'_>,
        one: bool,
    ) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        let (size, _) = (request.u32()?, request.u32()?);
        let mut buffer = vec![0; XATTR_MAX_BYTES];
        let count = if one {
            let name = os(request.name()?);
            getxattr(inode.link(), name, &mut buffer[..])?
        } else {
            listxattr(inode.link(), &mut buffer[..])?
        };
        if size == 0 {
            let count = u32::try_from(count).map_err(|_| Errno::TOOBIG)?;
            return Ok(FuseReply::default().u32(count).u32(0));
        }
        if count > size as usize {
            return Err(Errno::RANGE);
        }
        buffer.truncate(count);
        Ok(FuseReply(buffer))
    }

    pub(super) fn removexattr(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        removexattr(inode.link(), os(request.name()?))?;
        Ok(FuseReply::default())
    }

    /// Clears setuid and setgid, as a write by an unprivileged user must.
    pub(super) fn clear_setid_bits(&self, node: u64) -> Result<(), Errno> {
        let inode = self.table().get(node)?;
        let mode = inode.stat()?.st_mode & 0o7777;
        if mode & SET_ID_BITS != 0 {
            chmod(inode.link(), Mode::from_raw_mode(mode & !SET_ID_BITS))?;
        }
        Ok(())
    }
}
