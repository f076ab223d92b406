//! Finds the server among the processes of a start command.
//!
//! The supervised process is usually the server, or becomes it by an exec. But the entry point of many container images
//! is an *init*, which stays: it runs one child, passes signals on to it, and ends as that child ends.

use std::{
    collections::VecDeque, fs, os::unix::fs::MetadataExt as _, path::Path, process::ExitCode,
};

/// The names of such inits, as `/proc/PID/comm` has them.
const INITS: [&str; 5] = [
    "tini",
    "tini-static",
    "dumb-init",
    "docker-init",
    "catatonit",
];
/// So many descendants are searched for the program.
const SEARCHED_MAX: usize = 1024;

pub fn is_init(pid: u32) -> bool {
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    INITS.contains(&name.trim_end())
}

/// The children of the main thread, the oldest first.
fn children(pid: u32) -> Vec<u32> {
    let list = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    let words = list.split_ascii_whitespace();
    words.filter_map(|child| child.parse().ok()).collect()
}

/// The process itself, or if that is an init, the one that it runs.
pub fn below_inits(mut pid: u32) -> u32 {
    while is_init(pid)
        && let Some(child) = children(pid).first()
    {
        pid = *child;
    }
    pid
}

/// The server of the supervised process that this file names.
pub fn of_pid_file(path: impl AsRef<Path>) -> Option<u32> {
    let record = fs::read_to_string(path).ok()?;
    let pid = record.split_whitespace().next()?.parse().ok()?;
    Some(below_inits(pid))
}

fn identity(file: impl AsRef<Path>) -> Option<(u64, u64)> {
    let file = fs::metadata(file).ok()?;
    Some((file.dev(), file.ino()))
}

/// The device and the inode of the program that a process runs.
pub fn program_of(pid: u32) -> Option<(u64, u64)> {
    identity(format!("/proc/{pid}/exe"))
}

/// The process itself or its nearest descendant that runs the program.
fn nearest_running(pid: u32, program: &str) -> Option<u32> {
    let wanted = identity(program)?;
    let mut waiting = VecDeque::from([pid]);
    for _ in 0..SEARCHED_MAX {
        let next = waiting.pop_front()?;
        if program_of(next) == Some(wanted) {
            return Some(next);
        }
        waiting.extend(children(next));
    }
    None
}

/// `find-server PID PROGRAM`: prints the id of the server. It also looks below a script that waits for the program.
pub fn main(arguments: &[String]) -> ExitCode {
    let [pid, program] = arguments else {
        return ExitCode::FAILURE;
    };
    let Ok(started) = pid.parse().map(below_inits) else {
        return ExitCode::FAILURE;
    };
    println!("{}", nearest_running(started, program).unwrap_or(started));
    ExitCode::SUCCESS
}
