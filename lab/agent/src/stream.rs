//! The agent's side of a stream: received data and flow control credit in both directions.
//!
//! Invariants:
//! - the frame reader only calls [`AgentStream::deliver`], which never waits;
//! - a worker waits on [`AgentStream::wake_fd`] together with whatever else it waits for;
//! - each stream ends with exactly one [`FrameKind::End`], sent by its worker.

use std::{
    collections::VecDeque,
    io,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    sync::{Arc, Mutex},
    time::Instant,
};

use harness_core::{
    frame::{
        Frame, FrameKind,
        message::{AgentFailure, End},
        window::{ReceiveWindow, SendWindow, WindowError},
    },
    sync::Lock,
};
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};

use crate::{node, outbox::Outbox};

/// The next input from the controller.
pub enum Inbound {
    Data(Vec<u8>),
    /// No more bytes will come.
    Eof,
    /// Nothing yet.
    Nothing,
}

pub struct AgentStream {
    id: u32,
    outbox: Arc<Outbox>,
    wake: OwnedFd,
    state: Mutex<AgentStreamState>,
}

#[derive(Default)]
struct AgentStreamState {
    inbox: VecDeque<Vec<u8>>,
    eof: bool,
    cancelled: bool,
    /// The channel was lost before the controller cancelled the stream.
    orphaned: bool,
    /// The worker continues without a channel.
    kept: bool,
    send: SendWindow,
    receive: ReceiveWindow,
}

impl AgentStream {
    pub fn new(id: u32, outbox: Arc<Outbox>) -> io::Result<Self> {
        Ok(Self {
            id,
            outbox,
            wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            state: Mutex::default(),
        })
    }

    pub fn id(&self) -> u32 {
        self.id
    }

    /// Accepts a frame from the controller.
    /// Errors: when the controller broke the flow control.
    pub fn deliver(&self, frame: Frame) -> Result<(), WindowError> {
        {
            let mut state = self.state.locked();
            match frame.kind {
                FrameKind::Data if !state.eof => {
                    state.receive.receive(frame.payload.len())?;
                    state.inbox.push_back(frame.payload);
                }
                FrameKind::Eof => state.eof = true,
                FrameKind::Cancel => state.cancelled = true,
                FrameKind::Credit => state.send.grant(frame.credit().unwrap_or(0))?,
                _ => {}
            }
        }
        self.wake();
        Ok(())
    }

    /// Cancels the stream because the channel is lost. A worker with a kept probe may continue.
    pub fn orphan(&self) {
        {
            let mut state = self.state.locked();
            // A stream that the controller already cancelled is not kept.
            state.orphaned |= !state.cancelled;
            state.cancelled = true;
        }
        self.wake();
    }

    /// Whether the channel was lost before the controller cancelled the stream.
    pub fn orphaned(&self) -> bool {
        self.state.locked().orphaned
    }

    /// Sets whether the worker continues without a channel, which delays the agent's exit.
    pub fn keep(&self, kept: bool) {
        self.state.locked().kept = kept;
    }

    pub fn is_kept(&self) -> bool {
        self.state.locked().kept
    }

    /// Readable after a delivery, until [`AgentStream::clear_wake`].
    pub fn wake_fd(&self) -> BorrowedFd<'_> {
        self.wake.as_fd()
    }

    /// Resets [`AgentStream::wake_fd`]. Check the stream's state afterwards, or a wake-up may be missed.
    pub fn clear_wake(&self) {
        // Fails if no wake-up was pending.
        let _ = rustix::io::read(&self.wake, &mut [0_u8; 8]);
    }

    pub fn cancelled(&self) -> bool {
        self.state.locked().cancelled
    }

    /// Returns the next input. Call [`AgentStream::consumed`] once the bytes are used.
    pub fn next_inbound(&self) -> Inbound {
        let mut state = self.state.locked();
        match state.inbox.pop_front() {
            Some(bytes) => Inbound::Data(bytes),
            None if state.eof => Inbound::Eof,
            None => Inbound::Nothing,
        }
    }

    /// Gives credit back for bytes that were used.
    pub fn consumed(&self, bytes: usize) {
        let grant = self.state.locked().receive.consume(bytes);
        if let Some(grant) = grant {
            self.outbox
                .control(self.id, FrameKind::Credit, &grant.to_be_bytes());
        }
    }

    /// Bytes that may be sent now.
    pub fn credit_bytes(&self) -> usize {
        self.state.locked().send.available_bytes()
    }

    /// Sends bytes, which must fit in [`AgentStream::credit_bytes`].
    pub fn send(&self, kind: FrameKind, bytes: &[u8]) {
        self.state.locked().send.take(bytes.len());
        self.outbox.data(self.id, kind, bytes);
    }

    /// As [`AgentStream::send`], for bytes that may wait until the stream ends or waits for credit.
    pub fn send_with_next(&self, bytes: &[u8]) {
        self.state.locked().send.take(bytes.len());
        self.outbox.data_with_next(self.id, FrameKind::Data, bytes);
    }

    /// Reports that the connection or watch is established.
    pub fn opened(&self) {
        self.outbox.control(self.id, FrameKind::Opened, &[]);
    }

    pub fn eof(&self) {
        self.outbox.data(self.id, FrameKind::Eof, &[]);
    }

    /// Sends the stream's last frame.
    pub fn end(&self, end: &End) {
        self.outbox.message(self.id, FrameKind::End, end);
    }

    /// Ends the stream with an error.
    pub fn fail(&self, error: &io::Error) {
        self.end(&End::Failed(failure(error)));
    }

    /// Waits for something to be delivered.
    pub fn wait(&self, until: Option<Instant>) -> io::Result<()> {
        self.outbox.flush();
        let mut fds = [PollFd::new(&self.wake, PollFlags::IN)];
        let timeout = until.map(node::until);
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {
                self.clear_wake();
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn wake(&self) {
        // It can only fail when the counter is full, and then it is readable anyway.
        let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }
}

pub fn failure(error: &io::Error) -> AgentFailure {
    AgentFailure {
        errno: error.raw_os_error(),
        message: error.to_string(),
    }
}
