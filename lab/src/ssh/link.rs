//! A live connection to an agent, as callers and the actor thread share it.
//!
//! Callers put frames in and wait on their stream; the actor ([`super::actor`]) alone touches ssh2. On a local socket, a
//! task ([`super::local`]) takes the actor's place.
//!
//! Contract:
//! - queues are bounded: streams by permits, data by each stream's credit;
//! - frames of one stream keep their order, except that `Cancel` and `Credit` overtake data;
//! - once a link is lost it stays lost: every stream on it and every later call gets the reason.

use std::{
    collections::{HashMap, VecDeque},
    os::fd::OwnedFd,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use harness_core::{
    frame::{
        self, CHUNK_BYTES, Decoder, Frame, FrameKind,
        message::{AgentRequest, End, Hello},
        window::{ReceiveWindow, SendWindow},
    },
    length,
    sync::Lock,
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};

/// Streams open at the same time on one link; further calls wait.
pub(super) const MAX_STREAMS: usize = 512;

#[derive(Clone, Debug)]
pub(super) enum StreamEvent {
    /// The connection is established.
    Opened,
    /// Bytes: stdout, a file's, a socket's.
    Data(Vec<u8>),
    /// Bytes of stderr.
    DataError(Vec<u8>),
    /// No more bytes come.
    Eof,
    /// The stream's end.
    End(End),
    /// The link is lost, for this reason.
    Lost(String),
}

/// How callers wake the actor.
pub(super) enum Wake {
    /// An eventfd, which the thread polls together with its socket.
    Thread(Arc<OwnedFd>),
    Task(Arc<Notify>),
}

/// One connection to one agent.
pub(super) struct AgentLink {
    hello: Hello,
    wake: Wake,
    state: Mutex<LinkState>,
    permits: Arc<Semaphore>,
    /// Milliseconds from `created` to the last data from the agent.
    last_activity_ms: AtomicU64,
    created: Instant,
    ended: watch::Sender<bool>,
}

#[derive(Default)]
struct LinkState {
    control: Vec<u8>,
    data: VecDeque<Vec<u8>>,
    streams: HashMap<u32, Arc<StreamState>>,
    last_stream: u32,
    lost: Option<String>,
    give_up: Option<String>,
}

struct StreamState {
    inner: Mutex<StreamInner>,
}

#[derive(Default)]
struct StreamInner {
    events: VecDeque<StreamEvent>,
    /// The final event, which every further read returns.
    last: Option<StreamEvent>,
    send: SendWindow,
    receive: ReceiveWindow,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl AgentLink {
    pub(super) fn new(hello: Hello, wake: Wake) -> Self {
        Self {
            hello,
            wake,
            state: Mutex::default(),
            permits: Arc::new(Semaphore::new(MAX_STREAMS)),
            last_activity_ms: AtomicU64::new(0),
            created: Instant::now(),
            ended: watch::Sender::new(false),
        }
    }

    pub(super) fn hello(&self) -> &Hello {
        &self.hello
    }

    /// Whether calls may use it.
    pub(super) fn is_alive(&self) -> bool {
        let state = self.lock();
        state.lost.is_none() && state.give_up.is_none()
    }

    /// Opens a stream, waiting for a permit.
    pub(super) async fn open(
        self: &Arc<Self>,
        request: &AgentRequest,
    ) -> Result<StreamHandle, String> {
        let payload = serde_json::to_vec(request).map_err(|error| error.to_string())?;
        let permit = Arc::clone(&self.permits)
            .acquire_owned()
            .await
            .map_err(|_| "it was closed".to_owned())?;
        let stream = Arc::new(StreamState {
            inner: Mutex::default(),
        });
        let id = {
            let mut state = self.lock();
            if let Some(reason) = state.lost.as_ref().or(state.give_up.as_ref()) {
                return Err(reason.clone());
            }
            let id = state
                .last_stream
                .checked_add(1)
                .ok_or("its stream numbers are used up")?;
            frame::encode(id, FrameKind::Open, &payload, &mut state.control)
                .map_err(|error| error.to_string())?;
            state.last_stream = id;
            state.streams.insert(id, Arc::clone(&stream));
            id
        };
        self.wake();
        Ok(StreamHandle {
            id,
            link: Arc::clone(self),
            stream,
            _permit: permit,
        })
    }

    /// Makes the actor end the link; pending calls fail with this reason.
    pub(super) fn give_up(&self, reason: &str) {
        self.lock().give_up.get_or_insert_with(|| reason.to_owned());
        self.wake();
    }

    /// Abandons the link if the agent has been silent for that long.
    pub(super) fn give_up_if_silent(&self, silent_for: Duration) {
        if self.silence() >= silent_for {
            self.give_up("the agent does not answer");
        }
    }

    /// Waits until the actor has closed the session.
    pub(super) async fn wait_ended(&self) {
        // The sender lives as long as self.
        let _ = self.ended.subscribe().wait_for(|ended| *ended).await;
    }

    fn lock(&self) -> MutexGuard<'_, LinkState> {
        self.state.locked()
    }

    fn wake(&self) {
        match &self.wake {
            Wake::Thread(counter) => {
                // It can only fail when the counter is full, and then it is readable anyway.
                let _ = rustix::io::write(counter, &1_u64.to_ne_bytes());
            }
            Wake::Task(task) => task.notify_one(),
        }
    }
}

/// The actor's side.
impl AgentLink {
    /// The reason, if a caller has abandoned the link.
    pub(super) fn wants_to_end(&self) -> Option<String> {
        self.lock().give_up.clone()
    }

    /// Moves queued frames to `batch`: all control frames, then data until it holds `batch_bytes`.
    pub(super) fn take_batch(&self, batch: &mut Vec<u8>, batch_bytes: usize) {
        let mut state = self.lock();
        batch.append(&mut state.control);
        while batch.len() < batch_bytes {
            let Some(frame) = state.data.pop_front() else {
                return;
            };
            batch.extend_from_slice(&frame);
        }
    }

    pub(super) fn ping(&self) {
        // A ping without payload is never too long.
        let _ = frame::encode(0, FrameKind::Ping, &[], &mut self.lock().control);
    }

    /// Takes bytes that arrived from the agent, and delivers the frames that they complete.
    pub(super) fn receive(&self, decoder: &mut Decoder, bytes: &[u8]) -> Result<(), String> {
        let now = length::ms(self.created.elapsed());
        self.last_activity_ms.store(now, Ordering::Relaxed);
        decoder.push(bytes);
        loop {
            match decoder.next_frame() {
                Ok(Some(frame)) => self.deliver(frame)?,
                Ok(None) => return Ok(()),
                Err(error) => return Err(decoder.explain(&error)),
            }
        }
    }

    /// Time since data last arrived.
    pub(super) fn silence(&self) -> Duration {
        let last_activity = Duration::from_millis(self.last_activity_ms.load(Ordering::Relaxed));
        self.created.elapsed().saturating_sub(last_activity)
    }

    /// Hands a frame of the agent to its stream.
    pub(super) fn deliver(&self, frame: Frame) -> Result<(), String> {
        match frame.kind {
            FrameKind::Pong => return Ok(()),
            // The hello was consumed before the link existed. Nine zero bytes also decode as a hello,
            // so accepting another would hide a loss of framing.
            kind if kind.is_connection() => return Err(format!("a second {kind:?} frame")),
            _ => {}
        }
        let is_end = frame.kind == FrameKind::End;
        let id = frame.stream;
        let stream = {
            let mut state = self.lock();
            if id > state.last_stream {
                return Err(format!("stream {id} was never opened"));
            }
            if is_end {
                state.streams.remove(&id)
            } else {
                state.streams.get(&id).cloned()
            }
        };
        // Frames for a cancelled stream keep arriving for one round trip.
        stream.map_or(Ok(()), |stream| stream.deliver(frame))
    }

    /// Fails all streams and later calls with this reason.
    pub(super) fn lose(&self, reason: &str) {
        let streams = {
            let mut state = self.lock();
            state.lost.get_or_insert_with(|| reason.to_owned());
            state.data.clear();
            state.control.clear();
            std::mem::take(&mut state.streams)
        };
        for stream in streams.into_values() {
            stream.finish(StreamEvent::Lost(reason.to_owned()));
        }
    }

    /// Wakes [`AgentLink::wait_ended`].
    pub(super) fn ended(&self) {
        self.ended.send_replace(true);
    }
}

impl StreamState {
    fn lock(&self) -> MutexGuard<'_, StreamInner> {
        self.inner.locked()
    }

    fn deliver(&self, frame: Frame) -> Result<(), String> {
        let mut inner = self.lock();
        match frame.kind {
            FrameKind::Data | FrameKind::DataError => {
                inner
                    .receive
                    .receive(frame.payload.len())
                    .map_err(|error| error.to_string())?;
                inner.events.push_back(if frame.kind == FrameKind::Data {
                    StreamEvent::Data(frame.payload)
                } else {
                    StreamEvent::DataError(frame.payload)
                });
            }
            FrameKind::Opened => inner.events.push_back(StreamEvent::Opened),
            FrameKind::Eof => inner.events.push_back(StreamEvent::Eof),
            FrameKind::Credit => {
                let bytes = frame.credit().map_err(|error| error.to_string())?;
                inner.send.grant(bytes).map_err(|error| error.to_string())?;
                if let Some(writer) = inner.writer.take() {
                    writer.wake();
                }
                return Ok(());
            }
            FrameKind::End => {
                let end = serde_json::from_slice(&frame.payload)
                    .map_err(|error| format!("an end that cannot be read: {error}"))?;
                drop(inner);
                self.finish(StreamEvent::End(end));
                return Ok(());
            }
            kind => return Err(format!("a {kind:?} frame is not for the controller")),
        }
        if let Some(reader) = inner.reader.take() {
            reader.wake();
        }
        Ok(())
    }

    fn finish(&self, last: StreamEvent) {
        let mut inner = self.lock();
        inner.last.get_or_insert(last);
        for waker in [inner.reader.take(), inner.writer.take()]
            .into_iter()
            .flatten()
        {
            waker.wake();
        }
    }
}

/// A caller's end of a stream. Dropping it early cancels the request on the node.
pub(super) struct StreamHandle {
    id: u32,
    link: Arc<AgentLink>,
    stream: Arc<StreamState>,
    _permit: OwnedSemaphorePermit,
}

impl StreamHandle {
    pub(super) fn link(&self) -> &Arc<AgentLink> {
        &self.link
    }

    /// The next event. The final event repeats.
    pub(super) fn poll_event(&self, context: &mut Context<'_>) -> Poll<StreamEvent> {
        let mut inner = self.stream.lock();
        if let Some(event) = inner.events.pop_front() {
            return Poll::Ready(event);
        }
        if let Some(last) = &inner.last {
            return Poll::Ready(last.clone());
        }
        inner.reader = Some(context.waker().clone());
        Poll::Pending
    }

    pub(super) async fn event(&self) -> StreamEvent {
        std::future::poll_fn(|context| self.poll_event(context)).await
    }

    /// Returns flow-control credit for consumed bytes.
    pub(super) fn consumed(&self, bytes: usize) {
        let grant = self.stream.lock().receive.consume(bytes);
        if let Some(grant) = grant {
            let mut state = self.link.lock();
            // Four bytes are never too long.
            let _ = frame::encode(
                self.id,
                FrameKind::Credit,
                &grant.to_be_bytes(),
                &mut state.control,
            );
            drop(state);
            self.link.wake();
        }
    }

    /// Sends some of the bytes as soon as there is credit; returns how many, none if the stream has ended.
    pub(super) fn poll_send(&self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Option<usize>> {
        let taken = {
            let mut inner = self.stream.lock();
            if inner.last.is_some() {
                return Poll::Ready(None);
            }
            let taken = inner.send.take(bytes.len().min(CHUNK_BYTES));
            if taken == 0 && !bytes.is_empty() {
                inner.writer = Some(context.waker().clone());
                return Poll::Pending;
            }
            taken
        };
        self.push_data(FrameKind::Data, &bytes[..taken]);
        Poll::Ready(Some(taken))
    }

    /// Sends all bytes; returns whether the stream was still open for them.
    pub(super) async fn send_all(&self, mut bytes: &[u8]) -> bool {
        while !bytes.is_empty() {
            let sent = std::future::poll_fn(|context| self.poll_send(context, bytes)).await;
            match sent {
                Some(count) => bytes = &bytes[count..],
                None => return false,
            }
        }
        true
    }

    pub(super) fn eof(&self) {
        self.push_data(FrameKind::Eof, &[]);
    }

    /// How the stream ended, if it has.
    pub(super) fn last(&self) -> Option<StreamEvent> {
        self.stream.lock().last.clone()
    }

    fn push_data(&self, kind: FrameKind, payload: &[u8]) {
        let mut frame = Vec::with_capacity(frame::HEAD_BYTES + payload.len());
        // A chunk is never too long.
        let _ = frame::encode(self.id, kind, payload, &mut frame);
        let mut state = self.link.lock();
        if state.lost.is_none() {
            state.data.push_back(frame);
        }
        drop(state);
        self.link.wake();
    }
}

impl Drop for StreamHandle {
    fn drop(&mut self) {
        if self.stream.lock().last.is_some() {
            return;
        }
        let mut state = self.link.lock();
        state.streams.remove(&self.id);
        // An empty payload cannot exceed the limit.
        let _ = frame::encode(self.id, FrameKind::Cancel, &[], &mut state.control);
        drop(state);
        self.link.wake();
    }
}

#[cfg(test)]
mod tests;
