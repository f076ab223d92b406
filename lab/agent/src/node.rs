//! Facts about the node and the agent: identity, clocks and `PATH`.

use std::{
    ffi::OsString,
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use harness_core::frame::{
    PROTOCOL_VERSION,
    message::{ClockReading, Hello},
};
use rustix::time::{ClockId, Timespec, clock_gettime};

/// System directories that an ordinary user's `PATH` may lack.
const SYSTEM_FOLDERS: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
];

/// The agent's binary. This path works even after the file is deleted, and in a forked child.
pub const OWN_BINARY: &str = "/proc/self/exe";

/// The agent's handshake message.
pub fn hello() -> Hello {
    let name = rustix::system::uname();
    Hello {
        protocol: PROTOCOL_VERSION,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: std::process::id(),
        uid: rustix::process::geteuid().as_raw(),
        boot_id: fs::read_to_string("/proc/sys/kernel/random/boot_id")
            .map(|id| id.trim().to_owned())
            .unwrap_or_default(),
        host: name.nodename().to_string_lossy().into_owned(),
        release: name.release().to_string_lossy().into_owned(),
        machine: name.machine().to_string_lossy().into_owned(),
        executable: fs::read_link(OWN_BINARY)
            .map(|path| path.to_string_lossy().into_owned())
            .unwrap_or_default(),
    }
}

/// Both clocks, read one right after the other.
pub fn clock() -> ClockReading {
    ClockReading {
        wall_ns: nanoseconds(clock_gettime(ClockId::Realtime)),
        monotonic_ns: nanoseconds(clock_gettime(ClockId::Monotonic)),
    }
}

fn nanoseconds(time: Timespec) -> i64 {
    time.tv_sec
        .saturating_mul(1_000_000_000)
        .saturating_add(time.tv_nsec)
}

/// The time until `instant`, as a timeout for poll.
pub fn until(instant: Instant) -> Timespec {
    timespec(instant.saturating_duration_since(Instant::now()))
}

pub fn timespec(duration: Duration) -> Timespec {
    Timespec {
        tv_sec: i64::try_from(duration.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: i64::from(duration.subsec_nanos()),
    }
}

/// `PATH` with the missing system directories appended, or `None` if none is missing.
pub fn completed_path() -> Option<OsString> {
    let own = std::env::var_os("PATH").unwrap_or_default();
    let mut folders: Vec<PathBuf> = std::env::split_paths(&own).collect();
    let before = folders.len();
    for folder in SYSTEM_FOLDERS {
        if !folders.iter().any(|known| known.as_os_str() == folder) {
            folders.push(folder.into());
        }
    }
    if folders.len() == before {
        return None;
    }
    std::env::join_paths(folders).ok()
}
