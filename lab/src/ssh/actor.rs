//! The thread that owns a session, its channel and every call of libssh2.
//!
//! Contract:
//! - no handle of ssh2 leaves this thread (dropping a channel elsewhere frees it without a lock);
//! - nothing here waits except the one poll over socket and wake-up, so reading and writing overlap;
//! - the last call before the poll is a read of stdout: any other libssh2 call may move packets from the
//!   socket into libssh2's buffer, where poll does not see them;
//! - every read of stdout or stderr requests exactly [`READ_BYTES`]. libssh2 requires a blocked send to be
//!   retried with the same arguments (libssh2_channel_write(3)), and that includes the window adjustment
//!   inside a read. If the send buffer is full, the next read sends the previous read's adjustment but
//!   accounts for its own. If the two differ, sshd may exceed the window that libssh2 assumes, and libssh2
//!   silently drops the excess (`ssh2_packet_add`, "truncating");
//! - the link is lost when nothing is received for [`LOST_AFTER`], despite pings.

use std::{
    io::{self, Read, Write},
    os::fd::OwnedFd,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use harness_core::frame::Decoder;
use rustix::{
    event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll},
    io::Errno,
};
use ssh2::{BlockDirections, Channel, Session};
use tokio::sync::oneshot;

use super::{
    bootstrap, jump,
    link::{AgentLink, Wake},
    session,
    target::SshTarget,
};
use crate::TransportError;

/// Pings keep the network path open and show the agent that the controller is alive.
pub(super) const PING_EVERY: Duration = Duration::from_secs(5);
/// Silence after which the link is lost.
pub(super) const LOST_AFTER: Duration = Duration::from_secs(30);
/// Timeout for a clean disconnect; then the socket is closed.
const DISCONNECT_TIMEOUT_MS: u32 = 500;
/// Approximate size of one batch of frames.
pub(super) const WRITE_BATCH_BYTES: usize = 64 * 1024;
/// Size of every read, of stdout and stderr alike. The module's contract explains why it must not vary.
pub(super) const READ_BYTES: usize = 128 * 1024;
/// Maximum consecutive reads before checking for pending writes.
const READS_IN_A_ROW: usize = 8;
/// Retry interval for a write that is blocked by something invisible to poll (a key exchange).
const RETRY_WRITE_EVERY: Duration = Duration::from_millis(5);
/// Limit on the captured stderr of the agent.
const STDERR_LIMIT_BYTES: usize = 2048;

/// Opens a session on a thread of its own, starts the agent there, and returns the link to it.
pub(super) async fn open(
    target: Arc<SshTarget>,
    purpose: &str,
    deadline: Instant,
) -> Result<Arc<AgentLink>, TransportError> {
    let node = target.name.clone();
    let lost = |detail: String| TransportError::Lost {
        node: node.clone(),
        detail,
    };
    let (sender, receiver) = oneshot::channel();
    thread::Builder::new()
        .name(format!("ssh-{purpose}-{node}"))
        .spawn(move || main(&target, deadline, sender))
        .map_err(|error| lost(format!("cannot spawn its thread: {error}")))?;
    receiver
        .await
        .unwrap_or_else(|_| Err(lost("its thread ended".into())))
}

type Opening = oneshot::Sender<Result<Arc<AgentLink>, TransportError>>;

fn main(target: &SshTarget, deadline: Instant, opening: Opening) {
    match connect(target, deadline) {
        Err(error) => {
            // The caller may have run out of time.
            let _ = opening.send(Err(error));
        }
        Ok(mut actor) => {
            let link = Arc::clone(&actor.link);
            if opening.send(Ok(Arc::clone(&link))).is_err() {
                link.give_up("the caller stopped waiting");
            }
            let reason = actor.run();
            tracing::debug!(node = %target.name, %reason, "link ended");
            link.lose(&reason);
            actor.disconnect();
            drop(actor);
            link.ended();
        }
    }
}

fn connect(target: &SshTarget, deadline: Instant) -> Result<SessionActor, TransportError> {
    let opened = jump::open(target, deadline)?;
    let started = bootstrap::start(target, opened, deadline)?;
    let login = session::Login::of_node(target);
    let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK);
    let wake = Arc::new(wake.map_err(|error| login.unreachable(error.into()))?);
    let link = AgentLink::new(started.hello, Wake::Thread(Arc::clone(&wake)));
    started.opened.session.set_blocking(false);
    Ok(SessionActor {
        channel: started.channel,
        session: started.opened.session,
        socket: started.opened.socket,
        link: Arc::new(link),
        wake,
        decoder: started.decoder,
        buffer: vec![0; READ_BYTES],
        out: Vec::new(),
        out_at: 0,
        stuck_on_window: false,
        stderr: Vec::new(),
        pinged: Instant::now(),
    })
}

/// Fields are dropped in order: the channel before its session.
struct SessionActor {
    channel: Channel,
    session: Session,
    socket: OwnedFd,
    link: Arc<AgentLink>,
    /// Readable when the link has something for this thread.
    wake: Arc<OwnedFd>,
    decoder: Decoder,
    buffer: Vec<u8>,
    out: Vec<u8>,
    out_at: usize,
    stuck_on_window: bool,
    stderr: Vec<u8>,
    pinged: Instant,
}

impl SessionActor {
    /// Runs until the link ends, and returns the reason.
    fn run(&mut self) -> String {
        loop {
            match self.turn() {
                Ok(()) => {}
                Err(reason) if self.stderr.is_empty() => return reason,
                Err(reason) => {
                    let stderr = String::from_utf8_lossy(&self.stderr);
                    return format!("{reason}; the agent's stderr: {}", stderr.trim());
                }
            }
        }
    }

    fn turn(&mut self) -> Result<(), String> {
        // The wake-up is reset before the search for work, or one could be lost. An error means that it was not set.
        let _ = rustix::io::read(&self.wake, &mut [0_u8; 8]);
        if let Some(reason) = self.link.wants_to_end() {
            return Err(reason);
        }
        self.keep_alive();
        self.write()?;
        self.drain_stderr();
        let more_to_read = self.read()?;
        // Check after reading: if this thread was suspended, the answers are waiting in the socket.
        if self.link.silence() > LOST_AFTER {
            return Err(format!("silent for {} s", LOST_AFTER.as_secs()));
        }
        let window_opened = self.stuck_on_window && self.channel.write_window().remaining > 0;
        if more_to_read || window_opened {
            return Ok(());
        }
        self.wait()
    }

    fn keep_alive(&mut self) {
        if self.pinged.elapsed() >= PING_EVERY {
            self.pinged = Instant::now();
            self.link.ping();
        }
    }

    /// Writes queued frames until the channel would block.
    fn write(&mut self) -> Result<(), String> {
        self.stuck_on_window = false;
        loop {
            if self.out_at == self.out.len() {
                self.out.clear();
                self.out_at = 0;
                self.link.take_batch(&mut self.out, WRITE_BATCH_BYTES);
                if self.out.is_empty() {
                    return Ok(());
                }
            }
            match self.channel.write(&self.out[self.out_at..]) {
                Ok(0) => return Err("the channel accepts no more data".into()),
                Ok(count) => self.out_at += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.stuck_on_window = self.channel.write_window().remaining == 0;
                    return Ok(());
                }
                Err(error) => return Err(format!("writing failed: {error}")),
            }
        }
    }

    /// Reads available data; returns whether there may be more.
    fn read(&mut self) -> Result<bool, String> {
        for _ in 0..READS_IN_A_ROW {
            match self.channel.read(&mut self.buffer) {
                Ok(0) => {
                    if self.channel.eof() {
                        self.drain_stderr();
                        return Err("the agent ended".into());
                    }
                    return Ok(false);
                }
                Ok(count) => self
                    .link
                    .receive(&mut self.decoder, &self.buffer[..count])?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(format!("reading failed: {error}")),
            }
        }
        Ok(true)
    }

    /// Drains the agent's stderr, so that its window never fills.
    fn drain_stderr(&mut self) {
        // The read of stdout reports any error.
        while let Ok(count @ 1..) = self.channel.stderr().read(&mut self.buffer) {
            self.stderr.extend_from_slice(&self.buffer[..count]);
            let excess = self.stderr.len().saturating_sub(STDERR_LIMIT_BYTES);
            self.stderr.drain(..excess);
        }
    }

    fn wait(&self) -> Result<(), String> {
        let mut flags = PollFlags::IN;
        let outbound = matches!(
            self.session.block_directions(),
            BlockDirections::Outbound | BlockDirections::Both
        );
        if outbound {
            flags |= PollFlags::OUT;
        }
        let unwritten = self.out_at < self.out.len();
        let timeout = if unwritten && !outbound && !self.stuck_on_window {
            RETRY_WRITE_EVERY
        } else {
            PING_EVERY.saturating_sub(self.pinged.elapsed())
        };
        let timeout = Timespec::try_from(timeout).ok();
        let mut fds = [
            PollFd::new(&self.socket, flags),
            PollFd::new(&self.wake, PollFlags::IN),
        ];
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(format!("waiting failed: {error}")),
        }
    }

    /// Disconnects cleanly, if the peer still responds.
    fn disconnect(&mut self) {
        self.session.set_timeout(DISCONNECT_TIMEOUT_MS);
        self.session.set_blocking(true);
        // Errors are harmless: closing the socket also ends the session.
        let _ = self.channel.close();
        let _ = self.session.disconnect(None, "done", None);
    }
}
