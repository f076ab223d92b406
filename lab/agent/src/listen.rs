//! Starts an agent for each connection to a unix socket, so that a controller on the same kernel needs no login.
//!
//! - The listener is started through an SSH session, and the agents inherit that session's user, limits and environment.
//! - The socket is in the agent's own folder, which only that user can enter.
//! - The listener lives as long as the node runs. After a boot its socket refuses connections, and is replaced.

use std::{
    fs, io,
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::{
            net::{UnixListener, UnixStream},
            process::CommandExt as _,
        },
    },
    process::{Command, ExitCode, Stdio},
    thread,
};

use crate::node::OWN_BINARY;

/// `listen PATH` returns as soon as the socket takes connections.
pub const START: &str = "listen";
/// The subcommand of the listener itself, which has the socket as its standard input.
pub const ACCEPT: &str = "listen-inner";

pub fn main_start(arguments: &[String]) -> ExitCode {
    let [path] = arguments else {
        eprintln!("usage: harness-agent {START} PATH");
        return ExitCode::FAILURE;
    };
    match start(path) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("harness-agent: cannot listen on {path}: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The agent's own binary, in a process group that the end of the caller's command leaves alone.
fn detached(subcommand: &str) -> Command {
    let mut command = Command::new(OWN_BINARY);
    command.arg(subcommand).process_group(0);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

fn start(path: &str) -> io::Result<()> {
    if UnixStream::connect(path).is_ok() {
        return Ok(());
    }
    let temporary = format!("{path}.{}", std::process::id());
    let listener = UnixListener::bind(&temporary)?;
    fs::rename(&temporary, path)?;
    let socket = OwnedFd::from(listener);
    detached(ACCEPT).stdin(socket).spawn().map(drop)
}

pub fn main_accept() -> ExitCode {
    let Ok(socket) = io::stdin().as_fd().try_clone_to_owned() else {
        return ExitCode::FAILURE;
    };
    let listener = UnixListener::from(socket);
    while let Ok((connection, _)) = listener.accept() {
        // If this fails, the connection closes, and the controller logs in instead.
        let _ = serve(connection.into());
    }
    ExitCode::FAILURE
}

fn serve(connection: OwnedFd) -> io::Result<()> {
    let mut agent = detached("serve")
        .stdin(connection.try_clone()?)
        .stdout(connection)
        .spawn()?;
    thread::Builder::new().spawn(move || agent.wait()).map(drop)
}
