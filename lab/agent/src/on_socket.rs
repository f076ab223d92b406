//! `on-socket PATH SCRIPT`: runs a shell script with one connection to a unix socket as its input and output.
//!
//! It ends, and kills the script's process group, when the script exits or the other side closes.

use std::{
    fs, io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{net::UnixListener, process::CommandExt},
    },
    process::{Command, ExitCode},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, Signal, kill_process_group},
};

pub const COMMAND: &str = "on-socket";
const ACCEPT_LIMIT_S: i64 = 120;
/// How often to check whether the script has exited.
const EXIT_INTERVAL_NS: i64 = 100_000_000;

pub fn main(arguments: &[String]) -> ExitCode {
    let [path, script] = arguments else {
        eprintln!("usage: harness-agent {COMMAND} PATH SCRIPT");
        return ExitCode::FAILURE;
    };
    match serve(path, script) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("harness-agent: cannot run a client on {path}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn happens(file: &impl AsFd, event: PollFlags, tv_sec: i64, tv_nsec: i64) -> bool {
    poll(
        &mut [PollFd::new(file, event)],
        Some(&Timespec { tv_sec, tv_nsec }),
    )
    .is_ok_and(|ready| ready > 0)
}

fn serve(path: &str, script: &str) -> io::Result<()> {
    let listener = UnixListener::bind(path)?;
    let is_called = happens(&listener, PollFlags::IN, ACCEPT_LIMIT_S, 0);
    fs::remove_file(path)?;
    if !is_called {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let socket = OwnedFd::from(listener.accept()?.0);
    let mut child = Command::new("/bin/sh")
        .args(["-c", script])
        .stdin(socket.try_clone()?)
        .stdout(socket.try_clone()?)
        .process_group(0)
        .spawn()?;
    while !happens(&socket, PollFlags::RDHUP, 0, EXIT_INTERVAL_NS) && child.try_wait()?.is_none() {}
    // The group may be gone already.
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    child.wait().map(drop)
}
