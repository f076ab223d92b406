//! The agent's main loop: reads frames, dispatches them to streams, and shuts down.
//!
//! Invariants:
//! - only this thread reads the input; it opens streams, delivers to them, and never waits for one;
//! - the agent exits on malformed input, EOF or silence; a broken output cancels all streams;
//! - on exit it kills all commands and waits for them, with a timeout. A [`probe`] may be kept for longer.

use std::{
    collections::HashMap,
    fs::File,
    io,
    os::fd::{AsFd as _, OwnedFd},
    process::ExitCode,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use harness_core::{
    frame::{
        Decoder, Frame, FrameKind, MAGIC, PROTOCOL_VERSION,
        message::{AgentFailure, AgentRequest, End, Greeting},
    },
    sync::Lock,
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    net::sockopt::socket_type,
};

use crate::{
    connect, exec, file, guard, node,
    outbox::Outbox,
    probe, reboot, signal,
    stream::AgentStream,
    supervise, usage, watch,
    workers::{self, Workers},
};

/// The controller sends pings. After this much silence it is presumed dead.
pub const SILENCE_LIMIT: Duration = Duration::from_secs(120);
/// Streams open at the same time; more are refused.
const MAX_STREAMS: usize = 1024;
/// Time for workers to kill what they run when the agent ends.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4);
const SHUTDOWN_POLL: Duration = Duration::from_millis(5);
const READ_BYTES: usize = 128 * 1024;

/// Exit code when the controller broke the protocol.
const EXIT_PROTOCOL: u8 = 76;

/// Serves the controller on stdin and stdout until it disconnects.
pub fn main() -> ExitCode {
    let outbox = Arc::new(Outbox::new(output_socket()));
    let server = Arc::new(AgentServer {
        outbox: Arc::clone(&outbox),
        streams: Mutex::default(),
        turns: exec::ExecSlots::new(),
        workers: Arc::default(),
        output_broken: AtomicBool::new(false),
    });
    let writer = {
        let server = Arc::clone(&server);
        thread::spawn(move || {
            if server.write().is_err() {
                server.output_broken.store(true, Ordering::Relaxed);
                server.orphan_all();
            }
        })
    };
    let result = server.read();
    server.orphan_all();
    server.wait_for_workers();
    outbox.close();
    let gone = server.output_broken.load(Ordering::Relaxed);
    match result {
        Ok(()) => ExitCode::SUCCESS,
        // Process exit ends a writer thread that is blocked.
        Err(error) => {
            if !gone && error.kind() == io::ErrorKind::InvalidData {
                eprintln!("harness-agent: {error}");
                let _ = writer.join();
            }
            ExitCode::from(EXIT_PROTOCOL)
        }
    }
}

/// A copy of the standard output, if that is a socket.
fn output_socket() -> Option<OwnedFd> {
    let output = io::stdout().as_fd().try_clone_to_owned().ok()?;
    socket_type(&output).is_ok().then_some(output)
}

struct AgentServer {
    outbox: Arc<Outbox>,
    streams: Mutex<Streams>,
    turns: exec::ExecSlots,
    workers: Arc<Workers>,
    output_broken: AtomicBool,
}

#[derive(Default)]
struct Streams {
    open: HashMap<u32, Arc<AgentStream>>,
    last: u32,
}

impl AgentServer {
    /// Magic, hello, then whatever is queued.
    fn write(&self) -> io::Result<()> {
        // The standard library would split a batch into two writes at its last newline.
        let mut out = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        io::Write::write_all(&mut out, &MAGIC)?;
        self.outbox.message(0, FrameKind::Hello, &node::hello());
        self.outbox.run(&mut out)
    }

    /// Reads frames until the input ends.
    fn read(self: &Arc<Self>) -> io::Result<()> {
        let input = io::stdin();
        let mut decoder = Decoder::new();
        let mut buffer = vec![0; READ_BYTES];
        let mut greeted = false;
        loop {
            let mut fds = [PollFd::new(&input, PollFlags::IN)];
            match poll(&mut fds, Some(&node::timespec(SILENCE_LIMIT))) {
                Ok(0) => return Err(io::ErrorKind::TimedOut.into()),
                Ok(_) => {}
                Err(rustix::io::Errno::INTR) => continue,
                Err(error) => return Err(error.into()),
            }
            let count = match rustix::io::read(&input, &mut buffer) {
                Ok(0) => return Ok(()),
                Ok(count) => count,
                Err(rustix::io::Errno::INTR | rustix::io::Errno::AGAIN) => continue,
                Err(error) => return Err(error.into()),
            };
            decoder.push(&buffer[..count]);
            while let Some(frame) = next_frame(&mut decoder)? {
                if greeted {
                    self.dispatch(frame)?;
                } else {
                    check_greeting(&frame)?;
                    greeted = true;
                }
            }
        }
    }

    fn dispatch(self: &Arc<Self>, frame: Frame) -> io::Result<()> {
        match frame.kind {
            FrameKind::Ping => {
                self.outbox.control(0, FrameKind::Pong, &frame.payload);
                Ok(())
            }
            FrameKind::Open => self.open(&frame),
            FrameKind::Data | FrameKind::Credit | FrameKind::Eof | FrameKind::Cancel => {
                let stream = {
                    let streams = self.streams.locked();
                    if frame.stream > streams.last {
                        return Err(protocol_error(format!(
                            "stream {} was never opened",
                            frame.stream
                        )));
                    }
                    // Frames for an ended stream can still arrive for one round trip.
                    streams.open.get(&frame.stream).cloned()
                };
                stream.map_or(Ok(()), |stream| {
                    stream.deliver(frame).map_err(protocol_error)
                })
            }
            kind => Err(protocol_error(format!(
                "a {kind:?} frame is not for the agent"
            ))),
        }
    }

    fn open(self: &Arc<Self>, frame: &Frame) -> io::Result<()> {
        let id = frame.stream;
        let too_many = {
            let mut streams = self.streams.locked();
            if id <= streams.last {
                return Err(protocol_error(format!("stream {id} was opened twice")));
            }
            streams.last = id;
            streams.open.len() >= MAX_STREAMS
        };
        let request: AgentRequest = match serde_json::from_slice(&frame.payload) {
            Ok(request) => request,
            Err(error) => {
                self.refuse(id, format!("the request cannot be read: {error}"));
                return Ok(());
            }
        };
        if too_many {
            self.refuse(id, format!("more than {MAX_STREAMS} streams are open"));
            return Ok(());
        }
        let stream = match AgentStream::new(id, Arc::clone(&self.outbox)) {
            Ok(stream) => Arc::new(stream),
            Err(error) => {
                self.refuse(id, format!("cannot create a stream: {error}"));
                return Ok(());
            }
        };
        // Reading the clock cannot block, so it needs no thread.
        if matches!(request, AgentRequest::Clock) {
            stream.end(&End::Clock(node::clock()));
            return Ok(());
        }
        self.streams.locked().open.insert(id, Arc::clone(&stream));
        let server = Arc::clone(self);
        let can_share_thread = is_frequent(&request);
        let job = Box::new(move || {
            server.work(&stream, &request);
            server.streams.locked().open.remove(&id);
        });
        let worker = if can_share_thread {
            self.workers.run(job)
        } else {
            workers::run_alone(job)
        };
        if let Err(error) = worker {
            self.streams.locked().open.remove(&id);
            self.refuse(id, format!("cannot start a thread: {error}"));
        }
        Ok(())
    }

    fn work(&self, stream: &AgentStream, request: &AgentRequest) {
        match request {
            AgentRequest::Exec(request) => exec::run(stream, request, &self.turns),
            AgentRequest::Spawn(request) => supervise::spawn(stream, request),
            AgentRequest::ReadFile {
                path,
                offset_bytes,
                limit_bytes,
            } => file::read(stream, path, *offset_bytes, *limit_bytes),
            AgentRequest::WriteFile { path, mode } => file::write(stream, path, *mode),
            AgentRequest::ListFolder { path, heads } => file::list(stream, path, heads),
            AgentRequest::Stat { path } => file::stat(stream, path),
            AgentRequest::Connect { target, timeout_ms } => {
                connect::run(stream, target, Duration::from_millis(*timeout_ms));
            }
            AgentRequest::Probe(request) => probe::run(stream, request, None),
            AgentRequest::ProbeServer { probe, pid_file } => {
                probe::run(stream, probe, Some(pid_file));
            }
            AgentRequest::Guard(request) => guard::run(stream, request),
            AgentRequest::Signal(request) => signal::run(stream, request),
            AgentRequest::Reboot => reboot::run(stream),
            AgentRequest::Watch(request) => watch::run(stream, request),
            AgentRequest::Usage(request) => usage::run(stream, request),
            _ => stream.end(&End::Failed(AgentFailure {
                errno: None,
                message: "this agent does not know that request".into(),
            })),
        }
    }

    fn refuse(&self, id: u32, message: String) {
        let end = End::Failed(AgentFailure {
            errno: None,
            message,
        });
        self.outbox.message(id, FrameKind::End, &end);
    }

    fn orphan_all(&self) {
        for stream in self.streams.locked().open.values() {
            stream.orphan();
        }
    }

    fn wait_for_workers(&self) {
        let give_up = Instant::now() + SHUTDOWN_TIMEOUT;
        loop {
            let (waits, keeps) = {
                let open = &self.streams.locked().open;
                (
                    !open.is_empty(),
                    open.values().any(|stream| stream.is_kept()),
                )
            };
            // A kept probe has its own timeout.
            if !waits || (!keeps && Instant::now() >= give_up) {
                return;
            }
            thread::sleep(SHUTDOWN_POLL);
        }
    }
}

/// Whether a run sends many such requests each second. None of these changes its thread.
fn is_frequent(request: &AgentRequest) -> bool {
    matches!(
        request,
        AgentRequest::ReadFile { .. }
            | AgentRequest::ListFolder { .. }
            | AgentRequest::Connect { .. }
            | AgentRequest::Usage(_)
    )
}

fn next_frame(decoder: &mut Decoder) -> io::Result<Option<Frame>> {
    decoder
        .next_frame()
        .map_err(|error| protocol_error(decoder.explain(&error)))
}

fn check_greeting(frame: &Frame) -> io::Result<()> {
    if frame.kind != FrameKind::Hello {
        return Err(protocol_error("the controller does not say hello"));
    }
    let greeting: Greeting = serde_json::from_slice(&frame.payload).map_err(protocol_error)?;
    if greeting.protocol != PROTOCOL_VERSION {
        return Err(protocol_error(format!(
            "the controller speaks protocol {}, this agent {PROTOCOL_VERSION}",
            greeting.protocol
        )));
    }
    Ok(())
}

fn protocol_error(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
