//! The queue of frames to the controller, and the one thread that writes them.
//!
//! Invariants:
//! - control frames overtake data, data frames keep their order, so that an `End` never
//!   overtakes what its stream sent, and a pong never waits behind a download;
//! - pushing never waits: data is bounded by the streams' credit, control by the number of streams.
//!
//! If the output is a socket that has room, the thread that pushes a frame sends it too. Waking the writer for each
//! small answer would cost more than the answer.

use std::{
    collections::VecDeque,
    io::{self, Write},
    os::fd::OwnedFd,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
};

use harness_core::{
    frame::{self, FrameKind},
    sync::Lock,
};
use rustix::net::{SendFlags, send};
use serde::Serialize;

/// Approximate size of one write, which bounds the wait of a control frame.
const WRITE_BATCH_BYTES: usize = 128 * 1024;

/// Frames that wait to be written.
#[derive(Default)]
pub struct Outbox {
    queue: Mutex<OutboxQueue>,
    ready: Condvar,
}

#[derive(Default)]
struct OutboxQueue {
    /// The bytes that go out next: control frames, after the rest of a batch that was partly sent.
    control: Vec<u8>,
    data: VecDeque<Vec<u8>>,
    closed: bool,
    /// The output, if it is a socket.
    socket: Option<OwnedFd>,
    /// Whether the writer has written all that it has taken.
    is_writer_idle: bool,
}

impl OutboxQueue {
    fn is_empty(&self) -> bool {
        self.control.is_empty() && self.data.is_empty()
    }

    /// Moves data behind the control frames, until they make a batch.
    fn fill_batch(&mut self) {
        while self.control.len() < WRITE_BATCH_BYTES
            && let Some(frame) = self.data.pop_front()
        {
            self.control.extend_from_slice(&frame);
        }
    }

    /// Sends as much of one batch as the socket takes at once. The writer gets the rest, and any error.
    fn send_at_once(&mut self) {
        if !self.is_writer_idle || self.socket.is_none() || self.is_empty() {
            return;
        }
        self.fill_batch();
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        if let Some(socket) = &self.socket
            && let Ok(count) = send(socket, &self.control, flags)
        {
            self.control.drain(..count);
        }
    }
}

impl Outbox {
    /// `socket` is a copy of the output that [`Outbox::run`] will get, if that is a socket.
    pub fn new(socket: Option<OwnedFd>) -> Self {
        let outbox = Self::default();
        outbox.queue.locked().socket = socket;
        outbox
    }

    /// Queues a frame that overtakes data.
    pub fn control(&self, stream: u32, kind: FrameKind, payload: &[u8]) {
        let mut queue = self.queue.locked();
        if frame::encode(stream, kind, payload, &mut queue.control).is_err() {
            eprintln!("harness-agent: a {kind:?} frame is too long and was dropped");
        }
        self.pass_on(queue);
    }

    /// Queues a frame behind the data before it.
    pub fn data(&self, stream: u32, kind: FrameKind, payload: &[u8]) {
        self.data_with_next(stream, kind, payload);
        self.flush();
    }

    /// As [`Outbox::data`], but the frame may stay until the next frame or [`Outbox::flush`].
    pub fn data_with_next(&self, stream: u32, kind: FrameKind, payload: &[u8]) {
        let mut bytes = Vec::with_capacity(frame::HEAD_BYTES + payload.len());
        if frame::encode(stream, kind, payload, &mut bytes).is_err() {
            eprintln!("harness-agent: a {kind:?} frame is too long and was dropped");
        }
        self.queue.locked().data.push_back(bytes);
    }

    pub fn flush(&self) {
        self.pass_on(self.queue.locked());
    }

    fn pass_on(&self, mut queue: MutexGuard<'_, OutboxQueue>) {
        queue.send_at_once();
        if !queue.is_empty() {
            self.ready.notify_one();
        }
    }

    /// Queues a frame with a JSON payload behind the data before it.
    pub fn message(&self, stream: u32, kind: FrameKind, message: &impl Serialize) {
        match serde_json::to_vec(message) {
            Ok(payload) => self.data(stream, kind, &payload),
            Err(error) => eprintln!("harness-agent: a {kind:?} message cannot be written: {error}"),
        }
    }

    /// Lets the writer end once everything is written.
    pub fn close(&self) {
        self.queue.locked().closed = true;
        self.ready.notify_one();
    }

    /// Writes frames until [`Outbox::close`].
    pub fn run(&self, out: &mut impl Write) -> io::Result<()> {
        let mut batch = Vec::new();
        while self.next_batch(&mut batch) {
            out.write_all(&batch)?;
            out.flush()?;
        }
        Ok(())
    }

    fn next_batch(&self, batch: &mut Vec<u8>) -> bool {
        batch.clear();
        let mut queue = self.queue.locked();
        queue.is_writer_idle = true;
        while queue.is_empty() {
            if queue.closed {
                return false;
            }
            queue = self
                .ready
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
        }
        queue.is_writer_idle = false;
        queue.fill_batch();
        std::mem::swap(batch, &mut queue.control);
        true
    }
}

#[cfg(test)]
mod tests {
    use harness_core::frame::{CHUNK_BYTES, Decoder};

    use super::*;

    fn next(outbox: &Outbox) -> Vec<(u32, FrameKind)> {
        let mut batch = Vec::new();
        assert!(outbox.next_batch(&mut batch));
        let mut decoder = Decoder::new();
        decoder.push(&batch);
        std::iter::from_fn(|| decoder.next_frame().unwrap())
            .map(|frame| (frame.stream, frame.kind))
            .collect()
    }

    #[test]
    fn control_frames_overtake_data_and_data_keeps_its_order() {
        let outbox = Outbox::default();
        let chunk = vec![0; CHUNK_BYTES];
        for stream in 1..=6 {
            outbox.data(stream, FrameKind::Data, &chunk);
        }
        outbox.control(0, FrameKind::Pong, &[]);
        outbox.control(3, FrameKind::Credit, &[0; 4]);
        let data = |stream| (stream, FrameKind::Data);
        let expected = [
            (0, FrameKind::Pong),
            (3, FrameKind::Credit),
            data(1),
            data(2),
            data(3),
            data(4),
        ];
        assert_eq!(next(&outbox), expected);
        // A control frame queued during a write overtakes the remaining data.
        outbox.control(5, FrameKind::Opened, &[]);
        outbox.data(6, FrameKind::Eof, &[]);
        let expected = [
            (5, FrameKind::Opened),
            data(5),
            data(6),
            (6, FrameKind::Eof),
        ];
        assert_eq!(next(&outbox), expected);
    }

    #[test]
    fn frames_stay_whole_and_in_order_when_the_socket_takes_only_a_part() {
        const FRAMES: u32 = 200;
        let (mut own, mut peer) = std::os::unix::net::UnixStream::pair().unwrap();
        let outbox = Outbox::new(Some(own.try_clone().unwrap().into()));
        let mut bytes = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                outbox.run(&mut own).unwrap();
                own.shutdown(std::net::Shutdown::Write).unwrap();
            });
            while !outbox.queue.locked().is_writer_idle {
                std::thread::yield_now();
            }
            // Nothing reads yet, so the socket fills up.
            for stream in 1..=FRAMES {
                outbox.data(stream, FrameKind::Data, &[7; CHUNK_BYTES]);
                outbox.control(0, FrameKind::Pong, &[]);
            }
            outbox.close();
            io::Read::read_to_end(&mut peer, &mut bytes).unwrap();
        });
        let mut decoder = Decoder::new();
        decoder.push(&bytes);
        let frames = std::iter::from_fn(|| decoder.next_frame().unwrap());
        let (data, pongs): (Vec<_>, Vec<_>) = frames.partition(|it| it.kind == FrameKind::Data);
        assert!(data.iter().map(|frame| frame.stream).eq(1..=FRAMES));
        assert!(data.iter().all(|frame| frame.payload == [7; CHUNK_BYTES]));
        assert_eq!(pongs.len(), data.len());
    }
}
