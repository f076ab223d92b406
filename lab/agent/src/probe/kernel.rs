//! System calls for BPF maps, programs, uprobes and the ring buffer. The agent's only other unsafe code is in
//! [`crate::realtime`] and [`crate::clock`].
//!
//! Source: bpf(2), perf_event_open(2), `include/uapi/linux/{bpf,perf_event}.h`,
//! `Documentation/bpf/ringbuf.rst`.
#![expect(
    unsafe_code,
    reason = "bpf(2), perf_event_open(2) and the ring's shared memory have no safe wrapper"
)]

use std::{
    ffi::{CStr, c_long, c_void},
    io,
    os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd},
    ptr,
    sync::atomic::{AtomicU32, AtomicU64, Ordering},
};

use super::program::EVENT_BYTES;

/// Commands of bpf(2).
const MAP_CREATE: c_long = 0;
const MAP_LOOKUP_ELEM: c_long = 1;
const MAP_UPDATE_ELEM: c_long = 2;
const PROG_LOAD: c_long = 5;
const LINK_CREATE: c_long = 28;

const MAP_TYPE_ARRAY: u32 = 2;
const MAP_TYPE_RINGBUF: u32 = 27;
const PROG_TYPE_KPROBE: u32 = 2;
const ATTACH_PERF_EVENT: u32 = 41;
const ATTACH_UPROBE_MULTI: u32 = 48;

const PERF_FLAG_FD_CLOEXEC: c_long = 8;
const PERF_IOC_ENABLE: libc::Ioctl = 0x2400;
const PERF_IOC_SET_BPF: libc::Ioctl = 0x4004_2408;
/// Flag of `perf_event_attr`: create the event disabled.
const PERF_DISABLED: u64 = 1;
const PERF_ATTR_BYTES: u32 = 112;

/// Size of the ring's data, a power of two. Holds one report per site at the maximum number of sites.
const RING_BYTES: u32 = 2 * 1024 * 1024;
const RING_BUSY: u32 = 1 << 31;
const RING_DISCARDED: u32 = 1 << 30;
/// Bytes before each report in the ring.
const RING_HEAD_BYTES: u64 = 8;
/// Size of the buffer for the verifier's log.
const LOG_BYTES: usize = 64 * 1024;
/// The BPF program calls no GPL-only helper.
const LICENCE: &CStr = c"Apache-2.0";

/// This and the next structs are prefixes of `union bpf_attr`. The kernel treats omitted fields as zero.
#[repr(C)]
#[derive(Default)]
struct MapCreate {
    map_type: u32,
    key_bytes: u32,
    value_bytes: u32,
    max_entries: u32,
    flags: u32,
}

#[repr(C)]
#[derive(Default)]
struct MapElement {
    map: u32,
    padding: u32,
    key: u64,
    value: u64,
    flags: u64,
}

#[repr(C)]
#[derive(Default)]
struct ProgLoad {
    prog_type: u32,
    instructions: u32,
    code: u64,
    licence: u64,
    log_level: u32,
    log_bytes: u32,
    log: u64,
    kernel_version: u32,
    flags: u32,
    name: [u8; 16],
    interface: u32,
    expected_attach_type: u32,
}

#[repr(C)]
#[derive(Default)]
struct LinkPerf {
    program: u32,
    target: u32,
    attach_type: u32,
    flags: u32,
    cookie: u64,
}

#[repr(C)]
#[derive(Default)]
struct LinkMulti {
    program: u32,
    target: u32,
    attach_type: u32,
    flags: u32,
    path: u64,
    offsets: u64,
    reference_counters: u64,
    cookies: u64,
    count: u32,
    multi_flags: u32,
    pid: u32,
    padding: u32,
}

#[repr(C)]
struct PerfAttr {
    pmu: u32,
    bytes: u32,
    config: u64,
    sample_period: u64,
    sample_type: u64,
    read_format: u64,
    flags: u64,
    wakeup: u32,
    breakpoint_type: u32,
    path: u64,
    offset: u64,
    rest: [u64; 5],
}

const _: () = assert!(size_of::<PerfAttr>() == PERF_ATTR_BYTES as usize);

fn bpf<T>(command: c_long, attr: &mut T) -> io::Result<i32> {
    // SAFETY: `attr` is a live struct of the given size, with the kernel's layout for this command. Callers
    // fill its pointers from buffers that outlive the call and have the stated lengths.
    let result = unsafe {
        libc::syscall(
            libc::SYS_bpf,
            command,
            ptr::from_mut(attr).cast::<c_void>(),
            size_of::<T>(),
        )
    };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    i32::try_from(result).map_err(io::Error::other)
}

/// Takes ownership of a descriptor that a system call has just returned.
fn owned(descriptor: i32) -> OwnedFd {
    // SAFETY: the descriptor is newly created and has no other owner.
    unsafe { OwnedFd::from_raw_fd(descriptor) }
}

fn number(descriptor: &impl AsRawFd) -> u32 {
    descriptor.as_raw_fd().unsigned_abs()
}

fn address<T: ?Sized>(of: &T) -> u64 {
    ptr::from_ref(of).cast::<c_void>() as u64
}

/// An array of counters, all zero.
pub struct BpfCounters(OwnedFd);

impl BpfCounters {
    pub fn new(count: u32) -> io::Result<Self> {
        let mut attr = MapCreate {
            map_type: MAP_TYPE_ARRAY,
            key_bytes: 4,
            value_bytes: 8,
            max_entries: count,
            ..MapCreate::default()
        };
        bpf(MAP_CREATE, &mut attr).map(|descriptor| Self(owned(descriptor)))
    }

    /// Wraps a map handed over by another agent.
    pub fn of(descriptor: OwnedFd) -> Self {
        Self(descriptor)
    }

    pub fn descriptor(&self) -> i32 {
        self.0.as_raw_fd()
    }

    pub fn read(&self, index: u32) -> io::Result<u64> {
        let mut value = 0_u64;
        let mut attr = MapElement {
            map: number(&self.0),
            key: address(&index),
            value: ptr::from_mut(&mut value).cast::<c_void>() as u64,
            ..MapElement::default()
        };
        bpf(MAP_LOOKUP_ELEM, &mut attr)?;
        Ok(value)
    }

    pub fn write(&self, index: u32, value: u64) -> io::Result<()> {
        let mut attr = MapElement {
            map: number(&self.0),
            key: address(&index),
            value: address(&value),
            ..MapElement::default()
        };
        bpf(MAP_UPDATE_ELEM, &mut attr).map(drop)
    }

    pub fn try_clone(&self) -> io::Result<Self> {
        self.0.try_clone().map(Self)
    }
}

/// Loads a program, with `multi` for a multi-uprobe link. An error includes the end of the verifier's log.
pub fn load(code: &[[u8; 8]], multi: bool) -> io::Result<OwnedFd> {
    let mut attr = ProgLoad {
        prog_type: PROG_TYPE_KPROBE,
        instructions: u32::try_from(code.len()).map_err(io::Error::other)?,
        code: address(code),
        licence: LICENCE.as_ptr() as u64,
        expected_attach_type: if multi { ATTACH_UPROBE_MULTI } else { 0 },
        ..ProgLoad::default()
    };
    attr.name[..7].copy_from_slice(b"harness");
    let first = match bpf(PROG_LOAD, &mut attr) {
        Ok(descriptor) => return Ok(owned(descriptor)),
        Err(error) => error,
    };
    // Only verifier errors produce a log.
    if !matches!(first.raw_os_error(), Some(libc::EINVAL | libc::EACCES)) {
        return Err(first);
    }
    let mut log = vec![0_u8; LOG_BYTES];
    attr.log_level = 1;
    attr.log_bytes = u32::try_from(log.len()).map_err(io::Error::other)?;
    attr.log = log.as_mut_ptr() as u64;
    match bpf(PROG_LOAD, &mut attr) {
        Ok(descriptor) => Ok(owned(descriptor)),
        Err(error) => {
            let log_text = String::from_utf8_lossy(&log);
            let log_text = log_text.trim_end_matches('\0').trim();
            if log_text.is_empty() {
                return Err(error);
            }
            let last: Vec<&str> = log_text.lines().rev().take(4).collect();
            Err(io::Error::new(
                error.kind(),
                format!("{error}; verifier log: {}", last.join(" | ")),
            ))
        }
    }
}

/// Attaches a program to many offsets of a file. Cookies count up from `first_cookie`.
pub fn attach_multi(
    program: &OwnedFd,
    path: &CStr,
    offsets: &[u64],
    first_cookie: u64,
) -> io::Result<OwnedFd> {
    let cookies: Vec<u64> = (first_cookie..).take(offsets.len()).collect();
    let mut attr = LinkMulti {
        program: number(program),
        attach_type: ATTACH_UPROBE_MULTI,
        path: path.as_ptr() as u64,
        offsets: address(offsets),
        cookies: address(cookies.as_slice()),
        count: u32::try_from(offsets.len()).map_err(io::Error::other)?,
        ..LinkMulti::default()
    };
    bpf(LINK_CREATE, &mut attr).map(owned)
}

/// Opens a disabled uprobe without a program.
pub fn open_probe(pmu: u32, path: &CStr, offset: u64) -> io::Result<OwnedFd> {
    let attr = PerfAttr {
        pmu,
        bytes: PERF_ATTR_BYTES,
        config: 0,
        sample_period: 0,
        sample_type: 0,
        read_format: 0,
        flags: PERF_DISABLED,
        wakeup: 0,
        breakpoint_type: 0,
        path: path.as_ptr() as u64,
        offset,
        rest: [0; 5],
    };
    let (every_process, first_cpu, no_group): (c_long, c_long, c_long) = (-1, 0, -1);
    // SAFETY: `attr` outlives the call and states its own size; `path` is a C string that outlives it.
    let result = unsafe {
        libc::syscall(
            libc::SYS_perf_event_open,
            ptr::from_ref(&attr).cast::<c_void>(),
            every_process,
            first_cpu,
            no_group,
            PERF_FLAG_FD_CLOEXEC,
        )
    };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    i32::try_from(result).map(owned).map_err(io::Error::other)
}

/// Attaches the program and enables the probe.
pub fn start_probe(probe: &OwnedFd, program: &OwnedFd) -> io::Result<()> {
    control(probe, PERF_IOC_SET_BPF, program.as_raw_fd())?;
    control(probe, PERF_IOC_ENABLE, 0)
}

/// Like `start_probe`, with a cookie (Linux 5.15). Dropping the returned link detaches the program.
pub fn start_probe_with(probe: &OwnedFd, program: &OwnedFd, cookie: u64) -> io::Result<OwnedFd> {
    let mut attr = LinkPerf {
        program: number(program),
        target: number(probe),
        attach_type: ATTACH_PERF_EVENT,
        flags: 0,
        cookie,
    };
    let link = bpf(LINK_CREATE, &mut attr).map(owned)?;
    control(probe, PERF_IOC_ENABLE, 0)?;
    Ok(link)
}

fn control(probe: &OwnedFd, request: libc::Ioctl, argument: i32) -> io::Result<()> {
    // SAFETY: both ioctls take an integer, not a pointer.
    let result = unsafe { libc::ioctl(probe.as_raw_fd(), request, argument) };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

/// A mapping of shared memory, unmapped when dropped.
struct Mapping {
    start: *mut c_void,
    bytes: usize,
}

impl Mapping {
    fn new(of: &OwnedFd, bytes: usize, writable: bool, from: usize) -> io::Result<Self> {
        let protection = libc::PROT_READ | if writable { libc::PROT_WRITE } else { 0 };
        let from = libc::off_t::try_from(from).map_err(io::Error::other)?;
        // SAFETY: the kernel chooses the address, so the new mapping overlaps no existing one.
        let start = unsafe {
            libc::mmap(
                ptr::null_mut(),
                bytes,
                protection,
                libc::MAP_SHARED,
                of.as_raw_fd(),
                from,
            )
        };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { start, bytes })
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: it is the mapping that `new` made, and nothing that points into it outlives `self`.
        let _ = unsafe { libc::munmap(self.start, self.bytes) };
    }
}

/// The ring that programs report through.
pub struct Ring {
    descriptor: OwnedFd,
    /// One writable page with the read position.
    consumer: Mapping,
    /// One page with the write position, then the data mapped twice, so that no report wraps around.
    producer: Mapping,
    page_bytes: usize,
}

impl Ring {
    pub fn new() -> io::Result<Self> {
        let mut attr = MapCreate {
            map_type: MAP_TYPE_RINGBUF,
            max_entries: RING_BYTES,
            ..MapCreate::default()
        };
        Self::of(bpf(MAP_CREATE, &mut attr).map(owned)?)
    }

    /// Maps an existing ring and resumes at its read position. There must be only one reader at a time.
    pub fn of(descriptor: OwnedFd) -> io::Result<Self> {
        let page_bytes = rustix::param::page_size();
        Ok(Self {
            consumer: Mapping::new(&descriptor, page_bytes, true, 0)?,
            producer: Mapping::new(
                &descriptor,
                page_bytes + 2 * RING_BYTES as usize,
                false,
                page_bytes,
            )?,
            descriptor,
            page_bytes,
        })
    }

    /// Returns the next report without blocking.
    pub fn next_event(&mut self) -> Option<[u8; EVENT_BYTES]> {
        // SAFETY: the page's first word is the position that only we write; it is aligned and lives as long
        // as the mapping.
        let consumer = unsafe { AtomicU64::from_ptr(self.consumer.start.cast()) };
        // SAFETY: the kernel's position is also aligned and lives as long as its mapping. It is only read
        // here.
        let producer = unsafe { &*self.producer.start.cast::<AtomicU64>() };
        loop {
            let at = consumer.load(Ordering::Relaxed);
            if at >= producer.load(Ordering::Acquire) {
                return None;
            }
            let skip = self.page_bytes + (at & u64::from(RING_BYTES - 1)) as usize;
            // SAFETY: `skip` is within the first copy of the data, so the header and its report lie within
            // the two copies. Positions are multiples of eight, so the header is aligned.
            let head = unsafe { &*self.producer.start.byte_add(skip).cast::<AtomicU32>() };
            let head = head.load(Ordering::Acquire);
            if head & RING_BUSY != 0 {
                return None;
            }
            let length = u64::from(head & !(RING_BUSY | RING_DISCARDED));
            let mut event = [0; EVENT_BYTES];
            let whole = head & RING_DISCARDED == 0 && length == EVENT_BYTES as u64;
            if whole {
                // SAFETY: the `length` bytes after the header stay valid until the read position advances.
                unsafe {
                    let data = self
                        .producer
                        .start
                        .byte_add(skip + RING_HEAD_BYTES as usize);
                    ptr::copy_nonoverlapping(data.cast::<u8>(), event.as_mut_ptr(), EVENT_BYTES);
                }
            }
            let next = (at + RING_HEAD_BYTES + length).next_multiple_of(8);
            consumer.store(next, Ordering::Release);
            if whole {
                return Some(event);
            }
        }
    }

    pub fn descriptor(&self) -> i32 {
        self.descriptor.as_raw_fd()
    }
}

impl AsFd for BpfCounters {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsFd for Ring {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.descriptor.as_fd()
    }
}
