//! Connects from the node to TCP, Unix and abstract sockets, and relays bytes in both directions.
//!
//! Invariants:
//! - each direction closes on its own: an `Eof` shuts the socket's writing side, the socket's end is
//!   sent as `Eof`, and the stream ends when both are closed;
//! - a socket error, including one caused by a partition, ends the stream with its errno;
//! - nothing is read from the socket without credit, so a peer that floods is stopped by its own window.

use std::{
    io,
    net::TcpStream,
    os::fd::OwnedFd,
    thread,
    time::{Duration, Instant},
};

use harness_core::frame::{
    CHUNK_BYTES, FrameKind,
    message::{ConnectTarget, End},
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
    net::{AddressFamily, Shutdown, SocketAddrUnix, SocketFlags, SocketType, shutdown},
};

use crate::stream::{AgentStream, Inbound};

/// Time between two tries on a unix socket whose queue is full (connect gives `EAGAIN` then).
const FULL_QUEUE_RETRY: Duration = Duration::from_millis(5);

/// Connects, carries bytes both ways, and ends the stream.
pub fn run(stream: &AgentStream, target: &ConnectTarget, timeout: Duration) {
    let socket = match open(target, timeout) {
        Ok(socket) => socket,
        Err(error) => return stream.fail(&error),
    };
    stream.opened();
    match relay(stream, &socket) {
        Ok(()) => stream.end(&End::Closed),
        Err(error) => stream.fail(&error),
    }
}

fn open(target: &ConnectTarget, timeout: Duration) -> io::Result<OwnedFd> {
    let socket = match target {
        ConnectTarget::Tcp(address) => {
            let socket = TcpStream::connect_timeout(address, timeout).map_err(as_kernel_error)?;
            socket.set_nodelay(true)?;
            socket.set_nonblocking(true)?;
            OwnedFd::from(socket)
        }
        ConnectTarget::Unix(path) => open_unix(&SocketAddrUnix::new(path.as_str())?, timeout)?,
        ConnectTarget::Abstract(name) => open_unix(
            &SocketAddrUnix::new_abstract_name(name.as_bytes())?,
            timeout,
        )?,
    };
    Ok(socket)
}

/// `connect_timeout` returns a timeout error without an errno. This converts it to `ETIMEDOUT`.
fn as_kernel_error(error: io::Error) -> io::Error {
    if error.raw_os_error().is_none() && error.kind() == io::ErrorKind::TimedOut {
        return Errno::TIMEDOUT.into();
    }
    error
}

fn open_unix(address: &SocketAddrUnix, timeout: Duration) -> io::Result<OwnedFd> {
    let give_up = Instant::now() + timeout;
    let socket = rustix::net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        None,
    )?;
    loop {
        match rustix::net::connect(&socket, address) {
            Ok(()) => return Ok(socket),
            Err(Errno::AGAIN) if Instant::now() < give_up => thread::sleep(FULL_QUEUE_RETRY),
            Err(Errno::AGAIN) => return Err(Errno::TIMEDOUT.into()),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn relay(stream: &AgentStream, socket: &OwnedFd) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut outgoing: Vec<u8> = Vec::new();
    let (mut reading, mut writing) = (true, true);
    while reading || writing {
        if stream.cancelled() {
            return Err(Errno::CANCELED.into());
        }
        let wrote = writing && write_once(stream, socket, &mut outgoing, &mut writing)?;
        let read = reading && read_once(stream, socket, &mut buffer, &mut reading)?;
        if wrote || read {
            continue;
        }
        let mut flags = PollFlags::empty();
        if reading && stream.credit_bytes() > 0 {
            flags |= PollFlags::IN;
        }
        if writing && !outgoing.is_empty() {
            flags |= PollFlags::OUT;
        }
        let mut fds = vec![PollFd::from_borrowed_fd(stream.wake_fd(), PollFlags::IN)];
        // Omit the socket if no event is wanted: poll would keep reporting its hang-up.
        if !flags.is_empty() {
            fds.push(PollFd::new(socket, flags));
        }
        match poll(&mut fds, None) {
            Ok(_) | Err(Errno::INTR) => stream.clear_wake(),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Writes as much of the controller's data as the socket accepts. Returns whether it made progress.
fn write_once(
    stream: &AgentStream,
    socket: &OwnedFd,
    outgoing: &mut Vec<u8>,
    writing: &mut bool,
) -> io::Result<bool> {
    if outgoing.is_empty() {
        match stream.next_inbound() {
            Inbound::Data(bytes) => *outgoing = bytes,
            Inbound::Eof => {
                *writing = false;
                // The peer may have closed already, and then there is nothing to shut.
                let _ = shutdown(socket, Shutdown::Write);
                return Ok(true);
            }
            Inbound::Nothing => return Ok(false),
        }
    }
    match rustix::io::write(socket, outgoing) {
        Ok(count) => {
            outgoing.drain(..count);
            stream.consumed(count);
            Ok(true)
        }
        Err(error) => ignore_retryable(error).map(|()| false),
    }
}

/// Reads from the peer, up to the available credit. Returns whether it made progress.
fn read_once(
    stream: &AgentStream,
    socket: &OwnedFd,
    buffer: &mut [u8],
    reading: &mut bool,
) -> io::Result<bool> {
    let room = stream.credit_bytes().min(buffer.len());
    if room == 0 {
        return Ok(false);
    }
    match rustix::io::read(socket, &mut buffer[..room]) {
        Ok(0) => {
            *reading = false;
            stream.eof();
            Ok(true)
        }
        Ok(count) => {
            stream.send(FrameKind::Data, &buffer[..count]);
            Ok(true)
        }
        Err(error) => ignore_retryable(error).map(|()| false),
    }
}

fn ignore_retryable(error: Errno) -> io::Result<()> {
    match error {
        Errno::AGAIN | Errno::INTR => Ok(()),
        error => Err(error.into()),
    }
}
