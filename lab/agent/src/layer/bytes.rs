//! FUSE requests on contents (read, write, sync), and the tracking of unsynced changes.
//!
//! - Writes go straight to the backing folder, so a crash of the layer loses nothing. The overwritten bytes
//!   are kept for rollback.
//! - Data is durable if it predates the layer, was covered by `fsync`, `fdatasync` or `msync`, or was written
//!   or allocated with `O_SYNC` or `O_DSYNC`. The kernel does not forward `sync` or `syncfs`, so data that
//!   only they covered counts as unsynced.
//! - A failed sync makes nothing durable.

use std::{
    io::IoSlice,
    sync::{Arc, atomic::Ordering},
};

use harness_core::sync::Lock;
use rustix::{
    fs::{
        Dir, FallocateFlags, FileType, OFlags, SeekFrom, fallocate, fdatasync, fsync, ftruncate,
        seek,
    },
    io::{Errno, ReadWriteFlags, pwritev2},
};

use super::{
    Layer,
    gate::IoKind,
    holes,
    table::{FuseHandle, Inode},
    undo::{OldBytes, Undo},
    wire::{
        FSYNC_DATA_ONLY, FuseReply, FuseRequest, OPEN_DSYNC, WRITE_CACHE, WRITE_KILL_SUIDGID,
        WRITE_MAX_BYTES,
    },
};

/// Memory limit for overwritten bytes, over all files.
const MEMORY_MAX_BYTES: u64 = 256 << 20;
/// `whence` values of `lseek`.
const SEEK_DATA: u32 = 3;
const SEEK_HOLE: u32 = 4;

impl Layer {
    fn file(&self, number: u64) -> Result<Arc<FuseHandle>, Errno> {
        self.capabilities().get(number)
    }

    /// Reports a file operation that has succeeded.
    pub(super) fn observe(&self, request: &FuseRequest<'_>, kind: &'static str, inode: &Inode) {
        self.watchers
            .observe(request.pid, || (kind, inode.name(&self.folder)));
    }

    pub(super) fn open(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        let flags = OFlags::from_bits_retain(request.u32()?);
        // Drop `O_APPEND` and `O_DIRECT`: the kernel supplies offsets. Saving old bytes needs read access.
        let fd = inode.open(flags.intersects(OFlags::WRONLY | OFlags::RDWR))?;
        let mut handles = self.capabilities();
        let has_writer = handles.written().any(|other| Arc::ptr_eq(other, &inode));
        let handle = handles.add(FuseHandle::file(inode, fd, flags));
        // A page that is dropped while its write is on the way here could be read again with its old bytes, and stay so.
        // Other files lose their cache, so that their reads reach the faults and triggers of the layer.
        Ok(match has_writer {
            true => FuseReply::default().open_with_cache(handle),
            false => FuseReply::default().open(handle),
        })
    }

    pub(super) fn opendir(&self, request: &FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let inode = self.table().get(request.node)?;
        let handle = FuseHandle::Folder {
            inode,
            entries: std::sync::Mutex::default(),
        };
        Ok(FuseReply::default().open(self.capabilities().add(handle)))
    }

    pub(super) fn release(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let handle = request.u64()?;
        self.capabilities().remove(handle);
        Ok(FuseReply::default())
    }

    pub(super) fn readdir(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, offset, size) = (request.u64()?, request.u64()?, request.u32()?);
        let handle = self.file(handle)?;
        let FuseHandle::Folder { inode, entries } = &*handle else {
            return Err(Errno::NOTDIR);
        };
        let mut entries = entries.locked();
        if offset == 0 {
            entries.clear();
            for entry in Dir::new(inode.open(false)?)? {
                let entry = entry?;
                let kind = match entry.file_type() {
                    FileType::Unknown => 0,
                    known => known.as_raw_mode() >> 12,
                };
                entries.push((entry.ino(), kind, entry.file_name().to_bytes().to_vec()));
            }
        }
        let mut answer = FuseReply::default();
        let from = usize::try_from(offset).map_err(|_| Errno::INVAL)?;
        for (at, (ino, kind, name)) in entries.iter().enumerate().skip(from) {
            if !answer.add_entry(size as usize, *ino, at as u64 + 1, *kind, name) {
                break;
            }
        }
        Ok(answer)
    }

    pub(super) fn read(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, offset, size) = (request.u64()?, request.u64()?, request.u32()?);
        let handle = self.file(handle)?;
        let FuseHandle::File { inode, fd, .. } = &*handle else {
            return Err(Errno::ISDIR);
        };
        self.gate.pass(IoKind::Read, inode.ours)?;
        let count = (size as usize).min(WRITE_MAX_BYTES);
        holes::read(fd, offset, count).map(FuseReply)
    }

    pub(super) fn write(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, offset, size) = (request.u64()?, request.u64()?, request.u32()?);
        let (how, _lock_owner) = (request.u32()?, request.u64()?);
        let (flags, _padding) = (request.u32()?, request.u32()?);
        let data = request.bytes(size as usize)?;
        let handle = self.file(handle)?;
        let FuseHandle::File { inode, fd, .. } = &*handle else {
            return Err(Errno::ISDIR);
        };
        let synchronous = flags & OPEN_DSYNC != 0;
        let waited = self.stall.wait(request.pid, || inode.name(&self.folder));
        // A mapped page outlives a killed process. If it were dropped, the next sync of any process would fail.
        if how & WRITE_CACHE == 0 {
            waited?;
        }
        self.gate.pass(IoKind::Write, inode.ours)?;
        if how & WRITE_KILL_SUIDGID != 0 {
            self.clear_setid_bits(request.node)?;
        }
        // If the sync part fails, the data is still written, but is not durable.
        let refused = synchronous.then(|| self.gate.pass(IoKind::Sync, inode.ours).err());
        let refused = refused.flatten();
        let synchronous = synchronous && refused.is_none();
        let mut undo = inode.undo();
        let (from, to) = (offset, offset + u64::from(size));
        if !synchronous {
            self.keep(inode, &mut undo, from, to)?;
        }
        let sync = if synchronous {
            ReadWriteFlags::DSYNC
        } else {
            ReadWriteFlags::empty()
        };
        let mut count = 0;
        while count < data.len() {
            match pwritev2(
                fd,
                &[IoSlice::new(&data[count..])],
                from + count as u64,
                sync,
            ) {
                Ok(0) => return Err(Errno::IO),
                Ok(more) => count += more,
                Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
        }
        inode.change(&mut undo, |undo| match undo {
            Some(undo) if synchronous => undo.record_sync_write(from, to),
            Some(undo) => undo.record_write(from, to),
            None => {}
        });
        self.observe(request, "write", inode);
        match refused {
            Some(error) => Err(error),
            None => Ok(FuseReply::default().u32(size).u32(0)),
        }
    }

    pub(super) fn fsync(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, flags) = (request.u64()?, request.u32()?);
        let handle = self.file(handle)?;
        let FuseHandle::File { inode, fd, .. } = &*handle else {
            return Err(Errno::ISDIR);
        };
        self.gate.pass(IoKind::Sync, inode.ours)?;
        let mut undo = inode.undo();
        if flags & FSYNC_DATA_ONLY != 0 {
            fdatasync(fd)?;
        } else {
            fsync(fd)?;
        }
        inode.change(&mut undo, |undo| *undo = None);
        self.observe(request, "sync", inode);
        Ok(FuseReply::default())
    }

    pub(super) fn fsyncdir(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let handle = self.file(request.u64()?)?;
        let FuseHandle::Folder { inode, .. } = &*handle else {
            return Err(Errno::NOTDIR);
        };
        self.gate.pass(IoKind::Sync, inode.ours)?;
        fsync(inode.open(false)?)?;
        self.names.locked().sync(inode);
        self.observe(request, "sync", inode);
        Ok(FuseReply::default())
    }

    pub(super) fn fallocate(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, offset, length) = (request.u64()?, request.u64()?, request.u64()?);
        let mode = FallocateFlags::from_bits(request.u32()?).ok_or(Errno::OPNOTSUPP)?;
        let known =
            FallocateFlags::KEEP_SIZE | FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE;
        if !known.contains(mode) {
            return Err(Errno::OPNOTSUPP);
        }
        let handle = self.file(handle)?;
        let FuseHandle::File {
            inode,
            fd,
            at_once: synchronous,
            ..
        } = &*handle
        else {
            return Err(Errno::ISDIR);
        };
        self.gate.pass(IoKind::Write, inode.ours)?;
        let refused = synchronous.then(|| self.gate.pass(IoKind::Sync, inode.ours).err());
        let refused = refused.flatten();
        // As on ext4 and xfs, allocation with `O_DSYNC` is durable. Raft relies on this for new segments.
        let synchronous = *synchronous && refused.is_none();
        let mut undo = inode.undo();
        let changes = mode.intersects(FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE);
        let end = offset.checked_add(length).ok_or(Errno::FBIG)?;
        let end = if changes { end } else { offset };
        if !synchronous {
            self.keep(inode, &mut undo, offset, end)?;
        }
        fallocate(fd, mode, offset, length)?;
        if synchronous {
            fdatasync(fd)?;
            let length = inode.stat()?.st_size.cast_unsigned();
            inode.change(&mut undo, |undo| {
                if let Some(undo) = undo {
                    undo.record_sync_write(offset, end.min(length));
                    undo.extend_durable(length);
                }
            });
        }
        self.observe(request, "write", inode);
        refused.map_or(Ok(FuseReply::default()), Err)
    }

    pub(super) fn lseek(&self, request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
        let (handle, offset, whence) = (request.u64()?, request.u64()?, request.u32()?);
        let handle = self.file(handle)?;
        let FuseHandle::File { fd, .. } = &*handle else {
            return Err(Errno::ISDIR);
        };
        let to = match whence {
            SEEK_DATA => SeekFrom::Data(offset),
            SEEK_HOLE => SeekFrom::Hole(offset),
            _ => return Err(Errno::INVAL),
        };
        Ok(FuseReply::default().u64(seek(fd, to)?))
    }

    pub(super) fn resize(&self, inode: &Inode, length: u64) -> Result<(), Errno> {
        let fd = inode.open(true)?;
        let mut undo = inode.undo();
        self.keep(inode, &mut undo, length, u64::MAX)?;
        ftruncate(fd, length)
    }

    /// Saves the length and the bytes `from..to` for rollback. Call it before changing either.
    fn keep(
        &self,
        inode: &Inode,
        undo: &mut Option<Undo>,
        from: u64,
        to: u64,
    ) -> Result<(), Errno> {
        if undo.is_none() {
            let length = inode.stat()?.st_size.cast_unsigned();
            *undo = Some(Undo::new(length));
        }
        let missing = undo.as_ref().map(|undo| undo.missing(from, to));
        let missing = missing.unwrap_or_default();
        if missing.is_empty() {
            return Ok(());
        }
        let fd = inode.open(false)?;
        let with_data = |(from, to): &(u64, u64)| holes::data_within(&fd, *from, *to);
        let data: Vec<(u64, u64)> = missing.iter().flat_map(with_data).collect();
        let more: u64 = data.iter().map(|(from, to)| to - from).sum();
        if self.table().memory_bytes().saturating_add(more) > MEMORY_MAX_BYTES {
            self.given_up.fetch_add(1, Ordering::Relaxed);
            inode.change(undo, |undo| *undo = None);
            return Ok(());
        }
        for (from, to) in data {
            let mut old = vec![0; usize::try_from(to - from).map_err(|_| Errno::FBIG)?];
            holes::fill(&fd, &mut old, from)?;
            inode.change(undo, |undo| {
                if let Some(undo) = undo {
                    undo.keep(from, OldBytes::Bytes(old));
                }
            });
        }
        // Whatever is still missing is a hole.
        if let Some(undo) = undo {
            for (from, to) in undo.missing(from, to) {
                undo.keep(from, OldBytes::Zeros(to - from));
            }
        }
        Ok(())
    }
}
