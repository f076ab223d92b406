//! Decodes FUSE requests and encodes replies. No I/O.
//!
//! ```text
//! request   len:u32 opcode:u32 unique:u64 nodeid:u64 uid:u32 gid:u32 pid:u32 pad:u32   body, C strings
//! reply     len:u32 error:i32 unique:u64                                  body; error is 0 or -errno
//! ```
//!
//! Integers are in native byte order. The subset needed is small, so no library is used. That avoids unsafe
//! code and lets many threads read from one channel. Source: linux/fuse.h, protocol 7.33.

use rustix::{
    fs::{FileType, Stat, StatVfs},
    io::Errno,
};

/// The protocol version. If the kernel's minor version is lower, that is used.
pub const MAJOR: u32 = 7;
/// See [`MAJOR`].
pub const MINOR: u32 = 33;
/// The oldest supported version, that of Linux 4.20, which added large requests.
pub const MINOR_MIN: u32 = 28;
pub const WRITE_MAX_BYTES: usize = 1 << 20;
/// Buffer size for a request: the largest write plus its headers.
pub const REQUEST_BYTES: usize = WRITE_MAX_BYTES + 4096;
/// The node id of the root.
pub const ROOT: u64 = 1;

const HEAD_BYTES: usize = 40;
/// The unit of `max_pages`.
const PAGE_BYTES: usize = 4096;
/// The `FUSE_*` capabilities to accept: `ASYNC_READ`, `BIG_WRITES`, `ASYNC_DIO`, `PARALLEL_DIROPS`,
/// `MAX_PAGES` and `HANDLE_KILLPRIV_V2`.
const WANTED: u32 = 1 | 1 << 5 | 1 << 15 | 1 << 18 | 1 << 22 | 1 << 28;
/// Maximum pending background requests.
const BACKGROUND_MAX: u16 = 64;

/// How long the kernel may remember a name, and the attributes of a folder. Otherwise it asks twice for each part of
/// each path. Names change beneath the layer only in a power cut, which invalidates them.
const REMEMBERED_S: u64 = 10;

/// Write flag: the kernel writes back a page of a mapping.
pub const WRITE_CACHE: u32 = 1;
/// Write flag: clear setuid and setgid.
pub const WRITE_KILL_SUIDGID: u32 = 1 << 2;
/// Open flag for synchronous writes, also set by `O_SYNC`. Rustix's `DSYNC` has both bits, so it is not used.
pub const OPEN_DSYNC: u32 = libc::O_DSYNC.cast_unsigned();
/// Fsync flag: `fdatasync`.
pub const FSYNC_DATA_ONLY: u32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FuseOpcode {
    Lookup,
    Forget,
    Getattr,
    Setattr,
    Readlink,
    Symlink,
    Mknod,
    Mkdir,
    Unlink,
    Rmdir,
    Rename,
    Link,
    Open,
    Read,
    Write,
    Statfs,
    Release,
    Fsync,
    Setxattr,
    Getxattr,
    Listxattr,
    Removexattr,
    Flush,
    Init,
    Opendir,
    Readdir,
    Releasedir,
    Fsyncdir,
    Create,
    Interrupt,
    Destroy,
    BatchForget,
    Fallocate,
    Rename2,
    Lseek,
    /// An unsupported opcode, answered with `ENOSYS`.
    Other,
}

impl FuseOpcode {
    const fn from_number(number: u32) -> Self {
        match number {
            1 => Self::Lookup,
            2 => Self::Forget,
            3 => Self::Getattr,
            4 => Self::Setattr,
            5 => Self::Readlink,
            6 => Self::Symlink,
            8 => Self::Mknod,
            9 => Self::Mkdir,
            10 => Self::Unlink,
            11 => Self::Rmdir,
            12 => Self::Rename,
            13 => Self::Link,
            14 => Self::Open,
            15 => Self::Read,
            16 => Self::Write,
            17 => Self::Statfs,
            18 => Self::Release,
            20 => Self::Fsync,
            21 => Self::Setxattr,
            22 => Self::Getxattr,
            23 => Self::Listxattr,
            24 => Self::Removexattr,
            25 => Self::Flush,
            26 => Self::Init,
            27 => Self::Opendir,
            28 => Self::Readdir,
            29 => Self::Releasedir,
            30 => Self::Fsyncdir,
            35 => Self::Create,
            36 => Self::Interrupt,
            38 => Self::Destroy,
            42 => Self::BatchForget,
            43 => Self::Fallocate,
            45 => Self::Rename2,
            46 => Self::Lseek,
            _ => Self::Other,
        }
    }
}

/// A request header and a cursor over the body.
#[derive(Debug)]
pub struct FuseRequest<'a> {
    pub op: FuseOpcode,
    /// The request id, which the reply repeats.
    pub unique: u64,
    /// The node id of the inode.
    pub node: u64,
    /// The caller's user id.
    pub uid: u32,
    pub gid: u32,
    /// The calling thread.
    pub pid: u32,
    rest: &'a [u8],
}

impl<'a> FuseRequest<'a> {
    /// Parses the header. Returns `None` if it is truncated or its length is wrong.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        let mut head = FuseRequest {
            op: FuseOpcode::Other,
            unique: 0,
            node: 0,
            uid: 0,
            gid: 0,
            pid: 0,
            rest: head,
        };
        let len = head.u32().ok()? as usize;
        head.op = FuseOpcode::from_number(head.u32().ok()?);
        head.unique = head.u64().ok()?;
        head.node = head.u64().ok()?;
        head.uid = head.u32().ok()?;
        head.gid = head.u32().ok()?;
        head.pid = head.u32().ok()?;
        (len == bytes.len()).then_some(FuseRequest { rest, ..head })
    }

    pub fn u32(&mut self) -> Result<u32, Errno> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or(Errno::INVAL)?;
        self.rest = rest;
        Ok(u32::from_ne_bytes(*bytes))
    }

    pub fn u64(&mut self) -> Result<u64, Errno> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or(Errno::INVAL)?;
        self.rest = rest;
        Ok(u64::from_ne_bytes(*bytes))
    }

    /// The next name, without its NUL.
    pub fn name(&mut self) -> Result<&'a [u8], Errno> {
        let end = self.rest.iter().position(|byte| *byte == 0);
        let end = end.ok_or(Errno::INVAL)?;
        let name = &self.rest[..end];
        self.rest = &self.rest[end + 1..];
        Ok(name)
    }

    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8], Errno> {
        let (bytes, rest) = self.rest.split_at_checked(count).ok_or(Errno::INVAL)?;
        self.rest = rest;
        Ok(bytes)
    }
}

/// The body of a reply.
#[derive(Debug, Default)]
pub struct FuseReply(pub Vec<u8>);

impl FuseReply {
    #[must_use]
    pub fn u16(mut self, number: u16) -> Self {
        self.0.extend_from_slice(&number.to_ne_bytes());
        self
    }

    #[must_use]
    pub fn u32(mut self, number: u32) -> Self {
        self.0.extend_from_slice(&number.to_ne_bytes());
        self
    }

    #[must_use]
    pub fn u64(mut self, number: u64) -> Self {
        self.0.extend_from_slice(&number.to_ne_bytes());
        self
    }

    fn zeros(mut self, count: usize) -> Self {
        self.0.resize(self.0.len() + count, 0);
        self
    }

    fn attributes(self, stat: &Stat) -> Self {
        let seconds = |seconds: i64| seconds.cast_unsigned();
        let parts = |nanoseconds| u32::try_from(nanoseconds).unwrap_or(0);
        self.u64(stat.st_ino)
            .u64(stat.st_size.cast_unsigned())
            .u64(stat.st_blocks.cast_unsigned())
            .u64(seconds(stat.st_atime))
            .u64(seconds(stat.st_mtime))
            .u64(seconds(stat.st_ctime))
            .u32(parts(stat.st_atime_nsec))
            .u32(parts(stat.st_mtime_nsec))
            .u32(parts(stat.st_ctime_nsec))
            .u32(stat.st_mode)
            .u32(u32::try_from(stat.st_nlink).unwrap_or(u32::MAX))
            .u32(stat.st_uid)
            .u32(stat.st_gid)
            .u32(encode_device(stat.st_rdev))
            .u32(u32::try_from(stat.st_blksize).unwrap_or(0))
            .u32(0)
    }

    /// `fuse_entry_out`.
    pub fn entry(node: u64, stat: &Stat) -> Self {
        let generation = 0;
        Self::default()
            .u64(node)
            .u64(generation)
            .u64(REMEMBERED_S)
            .u64(attributes_valid_s(stat))
            .zeros(8)
            .attributes(stat)
    }

    /// `fuse_attr_out`.
    pub fn stat(stat: &Stat) -> Self {
        let valid_s = attributes_valid_s(stat);
        Self::default().u64(valid_s).zeros(8).attributes(stat)
    }

    /// Appends a `fuse_open_out`.
    #[must_use]
    pub fn open(self, handle: u64) -> Self {
        self.u64(handle).u64(0)
    }

    /// The same with `FOPEN_KEEP_CACHE`, without which the kernel drops the file's cached pages.
    #[must_use]
    pub fn open_with_cache(self, handle: u64) -> Self {
        const KEEP_CACHE: u32 = 1 << 1;
        self.u64(handle).u32(KEEP_CACHE).u32(0)
    }

    /// `fuse_statfs_out`.
    pub fn statfs(of: &StatVfs) -> Self {
        let short = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        Self::default()
            .u64(of.f_blocks)
            .u64(of.f_bfree)
            .u64(of.f_bavail)
            .u64(of.f_files)
            .u64(of.f_ffree)
            .u32(short(of.f_bsize))
            .u32(short(of.f_namemax))
            .u32(short(of.f_frsize))
            .zeros(28)
    }

    /// Appends a directory entry. Returns false if it does not fit in `room`.
    pub fn add_entry(&mut self, room: usize, ino: u64, next: u64, kind: u32, name: &[u8]) -> bool {
        let whole = (24 + name.len()).next_multiple_of(8);
        let length = u32::try_from(name.len()).unwrap_or(u32::MAX);
        if self.0.len() + whole > room {
            return false;
        }
        let end = self.0.len() + whole;
        let mut answer = std::mem::take(self)
            .u64(ino)
            .u64(next)
            .u32(length)
            .u32(kind);
        answer.0.extend_from_slice(name);
        answer.0.resize(end, 0);
        *self = answer;
        true
    }
}

/// The kernel must not remember a file's attributes: a write that fails by a rule may still have made the file longer.
fn attributes_valid_s(stat: &Stat) -> u64 {
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => REMEMBERED_S,
        _ => 0,
    }
}

/// Replies to `FUSE_INIT`. Returns [`Errno::PROTO`] for an unsupported version.
pub fn init(request: &mut FuseRequest<'_>) -> Result<FuseReply, Errno> {
    let (major, minor) = (request.u32()?, request.u32()?);
    let (readahead, flags) = (request.u32()?, request.u32()?);
    if major != MAJOR || minor < MINOR_MIN {
        return Err(Errno::PROTO);
    }
    let write_max = u32::try_from(WRITE_MAX_BYTES).unwrap_or(u32::MAX);
    let pages_max = u16::try_from(WRITE_MAX_BYTES / PAGE_BYTES).unwrap_or(u16::MAX);
    Ok(FuseReply::default()
        .u32(MAJOR)
        .u32(minor.min(MINOR))
        .u32(readahead)
        .u32(flags & WANTED)
        .u16(BACKGROUND_MAX)
        .u16(BACKGROUND_MAX * 3 / 4)
        .u32(write_max)
        .u32(1)
        .u16(pages_max)
        .zeros(34))
}

pub fn answer_head(unique: u64, errno: Option<Errno>, own_bytes: usize) -> [u8; 16] {
    let mut head = [0; 16];
    let len = u32::try_from(16 + own_bytes).unwrap_or(u32::MAX);
    let error = -errno.map_or(0, Errno::raw_os_error);
    head[..4].copy_from_slice(&len.to_ne_bytes());
    head[4..8].copy_from_slice(&error.to_ne_bytes());
    head[8..].copy_from_slice(&unique.to_ne_bytes());
    head
}

/// A notification that invalidates the kernel's cached data and attributes of a file.
pub fn invalidate_inode(node: u64) -> Vec<u8> {
    const INVALIDATE_INODE: i32 = 2;
    let mut message = Vec::with_capacity(40);
    message.extend_from_slice(&40_u32.to_ne_bytes());
    message.extend_from_slice(&INVALIDATE_INODE.to_ne_bytes());
    message.extend_from_slice(&0_u64.to_ne_bytes());
    // Offset 0 and length 0 mean the whole file.
    FuseReply(message).u64(node).u64(0).u64(0).0
}

/// A notification that makes the kernel forget a name in a folder, and the attributes of that folder.
pub fn invalidate_entry(folder: u64, name: &[u8]) -> Vec<u8> {
    const INVALIDATE_ENTRY: u32 = 3;
    /// The head of a reply, `fuse_notify_inval_entry_out`, and the NUL after the name.
    const FIXED_BYTES: u32 = 16 + 16 + 1;
    let name_bytes = u32::try_from(name.len()).unwrap_or_default();
    let head = FuseReply::default()
        .u32(FIXED_BYTES + name_bytes)
        .u32(INVALIDATE_ENTRY)
        .u64(0);
    let mut message = head.u64(folder).u32(name_bytes).u32(0);
    message.0.extend_from_slice(name);
    message.zeros(1).0
}

/// Converts a device number to FUSE's 32-bit encoding.
fn encode_device(device: u64) -> u32 {
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    (minor & 0xff) | (major << 8) | ((minor & !0xff) << 12)
}

pub fn decode_device(device: u32) -> u64 {
    let major = (device >> 8) & 0xfff;
    let minor = (device & 0xff) | ((device >> 12) & 0xf_ff00);
    rustix::fs::makedev(major, minor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(opcode: u32, rest: &[u8]) -> Vec<u8> {
        let len = u32::try_from(HEAD_BYTES + rest.len()).unwrap();
        let head = FuseReply::default().u32(len).u32(opcode).u64(7).u64(3);
        let mut bytes = head.u32(1000).u32(1001).u32(42).u32(0).0;
        bytes.extend_from_slice(rest);
        bytes
    }

    #[test]
    fn a_request_is_read_to_its_end_and_not_beyond() {
        let bytes = request(12, b"\x05\0\0\0\0\0\0\0old\0new\0");
        let mut read = FuseRequest::parse(&bytes).unwrap();
        assert_eq!(
            (read.op, read.unique, read.node, read.uid, read.gid),
            (FuseOpcode::Rename, 7, 3, 1000, 1001)
        );
        assert_eq!(read.u64(), Ok(5));
        assert_eq!(read.name(), Ok(&b"old"[..]));
        assert_eq!(read.name(), Ok(&b"new"[..]));
        assert_eq!(read.name(), Err(Errno::INVAL));
        assert_eq!(read.u32(), Err(Errno::INVAL));
        assert_eq!(read.bytes(1), Err(Errno::INVAL));
        for length in 0..bytes.len() {
            assert!(
                FuseRequest::parse(&bytes[..length]).is_none(),
                "{length} of {}",
                bytes.len()
            );
        }
    }

    #[test]
    fn init_negotiates_version_and_capabilities() {
        let hello = |major: u32, minor: u32| {
            let own = FuseReply::default().u32(major).u32(minor).u32(131_072);
            let bytes = request(26, &own.u32(u32::MAX).0);
            init(&mut FuseRequest::parse(&bytes).unwrap()).map(|answer| answer.0)
        };
        let answer = hello(7, 45).unwrap();
        assert_eq!(answer.len(), 64);
        assert_eq!(answer[4..8], MINOR.to_ne_bytes());
        assert_eq!(answer[12..16], WANTED.to_ne_bytes());
        assert_eq!(answer[28..30], 256_u16.to_ne_bytes());
        assert_eq!(hello(7, 31).unwrap()[4..8], 31_u32.to_ne_bytes());
        assert_eq!(hello(7, MINOR_MIN - 1), Err(Errno::PROTO));
        assert_eq!(hello(8, 0), Err(Errno::PROTO));
    }

    #[test]
    fn answers_have_the_sizes_of_the_protocol() {
        let stat = rustix::fs::stat("/").unwrap();
        assert_eq!(FuseReply::entry(1, &stat).0.len(), 128);
        assert_eq!(FuseReply::entry(1, &stat).open(9).0.len(), 144);
        assert_eq!(FuseReply::stat(&stat).0.len(), 104);
        let statfs = rustix::fs::statvfs("/").unwrap();
        assert_eq!(FuseReply::statfs(&statfs).0.len(), 80);
        assert_eq!(
            answer_head(7, Some(Errno::IO), 0)[4..8],
            (-5_i32).to_ne_bytes()
        );
        let mut folder = FuseReply::default();
        assert!(folder.add_entry(64, 1, 1, 4, b"12345678"));
        assert!(folder.add_entry(64, 2, 2, 8, b"a"));
        assert_eq!(folder.0.len(), 64);
        assert!(!folder.add_entry(64, 3, 3, 8, b"b"));
        assert_eq!(invalidate_inode(5).len(), 40);
        let entry = invalidate_entry(5, b"name");
        assert_eq!((entry.len(), &entry[..4]), (37, &37_u32.to_ne_bytes()[..]));
    }

    #[test]
    fn device_numbers_round_trip() {
        for (major, minor) in [(1, 3), (10, 229), (259, 70_000)] {
            let device = rustix::fs::makedev(major, minor);
            assert_eq!(decode_device(encode_device(device)), device);
        }
    }
}
