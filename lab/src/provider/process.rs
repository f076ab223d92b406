//! Processes of the controller that hold nodes.

use std::{fs, os::fd::OwnedFd};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};

pub(super) fn processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

pub(super) fn kill(pid: u32) -> Option<OwnedFd> {
    send(pid, Signal::KILL)
}

/// Returns a pidfd to wait on; `None` if the process is already gone.
pub(super) fn send(pid: u32, signal: Signal) -> Option<OwnedFd> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw)?;
    let process = pidfd_open(pid, PidfdFlags::empty()).ok()?;
    pidfd_send_signal(&process, signal).ok()?;
    Some(process)
}

pub(super) fn still_there(process: &OwnedFd) -> bool {
    let mut ended = [PollFd::new(process, PollFlags::IN)];
    !matches!(poll(&mut ended, Some(&Timespec::default())), Ok(1))
}

pub(super) fn children(parent: u32) -> impl Iterator<Item = u32> {
    processes().filter(move |pid| stat_field(*pid, 1).is_some_and(|its| its == parent.to_string()))
}

/// Whether a signal has stopped it.
pub(super) fn is_stopped(pid: u32) -> bool {
    stat_field(pid, 0).is_some_and(|state| state == "T")
}

/// `PID STARTTIME BOOT`, which no other process ever has. `None` once the process is exiting.
pub(super) fn identity(pid: u32) -> Option<String> {
    const START_TIME: usize = 19;
    fs::read_link(format!("/proc/{pid}/root")).ok()?;
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(format!("{pid} {} {boot}", stat_field(pid, START_TIME)?))
}

/// Counted from the state. The name before that is in parentheses, and may hold anything.
fn stat_field(pid: u32, index: usize) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some(stat.rsplit_once(") ")?.1.split(' ').nth(index)?.to_owned())
}
