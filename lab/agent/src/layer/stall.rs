//! Holds back writes to files whose paths end in a pattern, until the pattern is cleared.
//!
//! The kernel lets no process die while the layer owes it an answer, so the write of a killed process is
//! dropped. Each held write occupies a worker; beyond [`HELD_MAX`] writes pass, so that other files stay usable.

use std::{
    sync::{Mutex, MutexGuard},
    thread,
    time::Duration,
};

use harness_core::sync::Lock;
use rustix::io::Errno;

use super::mount::WORKERS;
use crate::watch::glob::matches_component;

/// The harness's test file, which is held under every pattern.
const TRIAL: &str = ".harness-stalled";
const HELD_MAX: usize = WORKERS - 2;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// SIGKILL's bit in the signal masks of `/proc/PID/status`.
const SIGKILL_BIT: u64 = 1 << 8;

#[derive(Debug, Default)]
struct StallState {
    pattern: Option<String>,
    held_now: usize,
    /// Writes held since the pattern was set.
    of_system: u64,
    of_trial: u64,
}

#[derive(Debug, Default)]
pub struct Stall(Mutex<StallState>);

impl Stall {
    fn state(&self) -> MutexGuard<'_, StallState> {
        self.0.locked()
    }

    /// Sets or clears the pattern. Setting one resets the counters.
    pub fn set(&self, pattern: Option<&str>) {
        let mut state = self.state();
        if pattern.is_some() {
            (state.of_system, state.of_trial) = (0, 0);
        }
        state.pattern = pattern.map(str::to_owned);
    }

    /// Returns when the thread `pid` may write to `path`, or with an error when it was killed.
    pub fn wait(&self, pid: u32, path: impl FnOnce() -> String) -> Result<(), Errno> {
        if !self.begin_hold(path) {
            return Ok(());
        }
        let result = loop {
            if self.state().pattern.is_none() {
                break Ok(());
            }
            if is_killed(pid) {
                break Err(Errno::INTR);
            }
            thread::sleep(POLL_INTERVAL);
        };
        self.state().held_now -= 1;
        result
    }

    fn begin_hold(&self, path: impl FnOnce() -> String) -> bool {
        let mut state = self.state();
        let Some(pattern) = state.pattern.as_ref().filter(|_| state.held_now < HELD_MAX) else {
            return false;
        };
        let path = path();
        let mut names = path.rsplit('/');
        let mut parts = pattern.rsplit('/');
        let is_match = parts.all(|part| {
            names
                .next()
                .is_some_and(|name| matches_component(part, name))
        });
        match path.rsplit('/').next().unwrap_or_default() {
            TRIAL => state.of_trial += 1,
            _ if is_match => state.of_system += 1,
            _ => return false,
        }
        state.held_now += 1;
        true
    }

    /// `stalled SYSTEM TRIAL`: the writes that were held.
    pub fn status(&self) -> String {
        let state = self.state();
        format!("stalled {} {}\n", state.of_system, state.of_trial)
    }
}

fn is_killed(pid: u32) -> bool {
    let Ok(status) = std::fs::read_to_string(format!("/proc/{pid}/status")) else {
        // The kernel's own writeback has pid 0.
        return pid != 0;
    };
    status
        .lines()
        .filter_map(|line| {
            line.strip_prefix("SigPnd:")
                .or(line.strip_prefix("ShdPnd:"))
        })
        .filter_map(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .any(|mask| mask & SIGKILL_BIT != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matching_write_waits_until_the_pattern_is_cleared_or_its_process_is_gone() {
        let (stall, own) = (Stall::default(), std::process::id());
        let write = |pid, path: &str| stall.wait(pid, || path.to_owned());
        stall.set(Some("snapshot-*"));
        assert_eq!(write(own, "snapshot-folder/open-1"), Ok(()));
        assert_eq!(write(u32::MAX, TRIAL), Err(Errno::INTR));
        thread::scope(|scope| {
            let held = scope.spawn(|| write(own, "raft/snapshot-1"));
            while stall.state().held_now == 0 && !held.is_finished() {
                thread::yield_now();
            }
            assert!(!held.is_finished());
            stall.set(None);
            assert_eq!(held.join().unwrap(), Ok(()));
        });
        assert_eq!(stall.status(), "stalled 1 1\n");
        stall.set(Some("wal/*.wal"));
        assert_eq!(write(u32::MAX, "member/wal/0.wal"), Err(Errno::INTR));
        assert_eq!(write(u32::MAX, "member/snap/0.wal"), Ok(()));
    }
}
