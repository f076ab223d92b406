//! Connects to a node, directly or through a jump host.
//!
//! A thread owns the jump host's session and copies between its channel and one end of a socket
//! pair; the node's session runs over the other end and knows nothing of it.
//!
//! Contract: the jump host's key is checked like any other; the node's key is checked end to end, so
//! the jump host cannot impersonate it; the thread ends when either side closes.

use std::{
    io::{self, Read, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    thread,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
};
use ssh2::{BlockDirections, Channel, Session};

use super::{
    session::{self, Login, Opened, left_ms},
    target::{JumpHost, SshTarget},
};
use crate::TransportError;

/// Bytes that are copied at a time; the same number for every read of the channel, for the reason in
/// [`super::actor`].
const COPY_BYTES: usize = 64 * 1024;
/// Keepalive interval for the jump host. The agent's pings monitor the whole path.
const KEEPALIVE_S: u32 = 15;
/// Poll timeout when idle. A pending write uses the shorter one: poll may not see it unblock.
const IDLE_POLL: Duration = Duration::from_secs(1);
const BUSY_POLL: Duration = Duration::from_millis(5);

/// Logs in on a node, over its jump host if it has one.
pub(super) fn open(target: &SshTarget, deadline: Instant) -> Result<Opened, TransportError> {
    let login = Login::of_node(target);
    let unreachable = |error| login.unreachable(error);
    match &target.jump {
        None => {
            let stream = session::connect(&login, deadline)?;
            let socket = stream.try_clone().map_err(unreachable)?.into();
            session::log_in(&login, stream, socket, deadline)
        }
        Some(host) => {
            let stream = through(target, host, deadline)?;
            let socket = stream.try_clone().map_err(unreachable)?.into();
            session::log_in(&login, stream, socket, deadline)
        }
    }
}

/// A socket whose other end is the node's sshd, as the jump host reaches it.
fn through(
    target: &SshTarget,
    jump: &JumpHost,
    deadline: Instant,
) -> Result<UnixStream, TransportError> {
    let login = Login::of_jump(target, jump);
    let stream = session::connect(&login, deadline)?;
    let socket = stream
        .try_clone()
        .map_err(|error| login.unreachable(error))?;
    let opened = session::log_in(&login, stream, socket.into(), deadline)?;
    opened.session.set_timeout(left_ms(deadline));
    let channel = opened
        .session
        .channel_direct_tcpip(&target.host, target.port, None)
        .map_err(|error| login.failed("the jump host cannot connect to the node", &error))?;
    let (ours, theirs) = UnixStream::pair().map_err(|error| login.unreachable(error))?;
    ours.set_nonblocking(true)
        .map_err(|error| login.unreachable(error))?;
    opened.session.set_blocking(false);
    opened.session.set_keepalive(false, KEEPALIVE_S);
    let Opened { session, socket } = opened;
    let bridge = JumpRelay {
        channel,
        session,
        socket,
        local: ours,
        up: Direction::default(),
        down: Direction::default(),
    };
    thread::Builder::new()
        .name(format!("ssh-jump-{}", target.name))
        .spawn(move || bridge.run())
        .map_err(|error| login.unreachable(error))?;
    Ok(theirs)
}

/// The buffer of one direction, and whether its source reached EOF.
#[derive(Default)]
struct Direction {
    bytes: Vec<u8>,
    at: usize,
    ended: bool,
}

impl Direction {
    fn is_empty(&self) -> bool {
        self.at == self.bytes.len()
    }

    /// Reads if the buffer is empty; returns whether it made progress.
    fn fill(&mut self, from: &mut impl Read) -> io::Result<bool> {
        if self.ended || !self.is_empty() {
            return Ok(false);
        }
        self.bytes.resize(COPY_BYTES, 0);
        self.at = 0;
        let count = match from.read(&mut self.bytes) {
            Ok(count) => count,
            Err(error) => {
                self.bytes.clear();
                return ignore_would_block(error);
            }
        };
        self.ended = count == 0;
        self.bytes.truncate(count);
        Ok(true)
    }

    fn drain(&mut self, to: &mut impl Write) -> io::Result<bool> {
        if self.is_empty() {
            return Ok(false);
        }
        match to.write(&self.bytes[self.at..]) {
            Ok(count) => {
                self.at += count;
                Ok(count > 0)
            }
            Err(error) => ignore_would_block(error),
        }
    }
}

fn ignore_would_block(error: io::Error) -> io::Result<bool> {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted => Ok(false),
        _ => Err(error),
    }
}

/// Fields are dropped in order: the channel before its session.
struct JumpRelay {
    channel: Channel,
    session: Session,
    socket: OwnedFd,
    local: UnixStream,
    up: Direction,
    down: Direction,
}

impl JumpRelay {
    /// Copies until either side closes or fails; the other side then sees EOF.
    fn run(mut self) {
        while let Ok(true) = self.turn() {}
    }

    fn turn(&mut self) -> io::Result<bool> {
        let mut moved = self.up.fill(&mut self.local)?;
        moved |= self.up.drain(&mut self.channel)?;
        moved |= self.down.fill(&mut self.channel)?;
        moved |= self.down.drain(&mut self.local)?;
        let over = (self.up.ended && self.up.is_empty())
            || (self.down.ended && self.down.is_empty() && self.channel.eof());
        if over {
            return Ok(false);
        }
        // An empty read from the channel is not necessarily EOF.
        self.down.ended = false;
        if !moved {
            self.wait()?;
        }
        Ok(true)
    }

    fn wait(&self) -> io::Result<()> {
        let mut far = PollFlags::IN;
        if let BlockDirections::Outbound | BlockDirections::Both = self.session.block_directions() {
            far |= PollFlags::OUT;
        }
        let mut near = PollFlags::empty();
        if self.up.is_empty() {
            near |= PollFlags::IN;
        }
        if !self.down.is_empty() {
            near |= PollFlags::OUT;
        }
        let mut fds = vec![PollFd::new(&self.socket, far)];
        if !near.is_empty() {
            fds.push(PollFd::from_borrowed_fd(self.local.as_fd(), near));
        }
        let interval = if self.up.is_empty() {
            IDLE_POLL
        } else {
            BUSY_POLL
        };
        let timeout = Timespec::try_from(interval).ok();
        match poll(&mut fds, timeout.as_ref()) {
            Ok(0) => {
                if self.may_send() {
                    // Does nothing unless a keepalive is due. Reads detect a broken connection.
                    let _ = self.session.keepalive_send();
                }
                Ok(())
            }
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether a keepalive can be sent without blocking. libssh2 never retries a partial one, which then
    /// blocks all other output.
    fn may_send(&self) -> bool {
        let mut fds = [PollFd::new(&self.socket, PollFlags::OUT)];
        let at_once = Timespec::default();
        // A writable socket has room for far more than a keepalive.
        self.up.is_empty() && poll(&mut fds, Some(&at_once)) == Ok(1)
    }
}
