//! The init of an instance that the product under test runs. It does nothing until it is asked to halt.

use std::{mem::MaybeUninit, process::ExitCode};

/// Whether this is the first process of a container.
pub fn is_init() -> bool {
    std::process::id() == 1
}

/// LXC halts a container with SIGPWR, unless its init blocks the signal that systemd takes for that.
#[expect(unsafe_code, reason = "rustix cannot wait for a signal")]
pub fn main() -> ExitCode {
    let (mut signals, mut received) = (MaybeUninit::<libc::sigset_t>::uninit(), 0);
    // SAFETY: `sigemptyset` initialises the set before the other calls read it, and all pointers are to live locals.
    // The kernel queues a blocked signal even for an init that has no handler.
    unsafe {
        libc::sigemptyset(signals.as_mut_ptr());
        libc::sigaddset(signals.as_mut_ptr(), libc::SIGPWR);
        libc::sigprocmask(libc::SIG_BLOCK, signals.as_ptr(), std::ptr::null_mut());
        libc::sigwait(signals.as_ptr(), &raw mut received);
    }
    ExitCode::SUCCESS
}
