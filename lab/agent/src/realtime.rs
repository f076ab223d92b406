//! Requests real-time scheduling, so that a thread runs as soon as it wakes. Kept small because it is unsafe.
//!
//! `SCHED_DEADLINE` is tried first. With per-cgroup real-time budgets, a container's budget is zero and
//! `SCHED_FIFO` is refused, whereas deadline admission depends only on the total bandwidth.
//!
//! Source: sched_setattr(2), sched(7), `Documentation/scheduler/sched-deadline.rst`.
#![expect(
    unsafe_code,
    reason = "sched_setattr(2) and sched_setscheduler(2) have no safe wrapper"
)]

use std::io;

/// Time that the thread may run in each period, in nanoseconds: a signal takes a few microseconds.
const RUNTIME_NS: u64 = 500_000;
/// The period and relative deadline. At 5% of a CPU each, many threads can be admitted.
const PERIOD_NS: u64 = 10_000_000;
/// The lowest `SCHED_FIFO` priority, which still preempts all normal threads.
const PRIORITY: i32 = 1;
/// `SCHED_DEADLINE`.
const DEADLINE: u32 = 6;
/// Bytes of the first version of the kernel's `struct sched_attr`.
const ATTR_BYTES: u32 = 48;

/// The kernel's `struct sched_attr`.
#[repr(C)]
struct Attr {
    size_bytes: u32,
    policy: u32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime_ns: u64,
    deadline_ns: u64,
    period_ns: u64,
}

/// Gives the calling thread a real-time policy. It must exit or sleep soon afterwards.
/// Errors: neither policy is permitted or admitted.
pub fn enable() -> io::Result<()> {
    deadline().or_else(|_| fifo())
}

fn deadline() -> io::Result<()> {
    let attr = Attr {
        size_bytes: ATTR_BYTES,
        policy: DEADLINE,
        flags: 0,
        nice: 0,
        priority: 0,
        runtime_ns: RUNTIME_NS,
        deadline_ns: PERIOD_NS,
        period_ns: PERIOD_NS,
    };
    // SAFETY: the one pointer is to a whole sched_attr of the size that it names, and it outlives the call; 0
    // is the calling thread, and there are no flags.
    done(unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attr, 0) })
}

fn fifo() -> io::Result<()> {
    let priority = libc::sched_param {
        sched_priority: PRIORITY,
    };
    // SAFETY: the one pointer is to a whole sched_param that outlives the call; 0 is the calling thread.
    let answer = unsafe { libc::sched_setscheduler(0, libc::SCHED_FIFO, &raw const priority) };
    done(answer.into())
}

fn done(answer: libc::c_long) -> io::Result<()> {
    match answer {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
