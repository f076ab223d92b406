//! Runs commands to completion, streams their output, and leaves no process behind.
//!
//! - Each command has its own process group, which is killed when the command exits. A timeout or
//!   cancellation also kills descendants that left the group. Only a process that both started a session and
//!   lost its parent escapes; use `spawn` for daemons.
//! - The group is killed before its leader is reaped, so its id cannot have been reused.
//! - Output beyond the limit is read, counted and dropped, so it never blocks the command.
//! - Output within the limit is sent even to a slow controller: waiting for credit does not count as idle
//!   time. Output that must be abandoned in the end is counted as dropped.
//! - One thread per command polls output, input, exit, timeout and cancellation.

use std::{
    io,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::process::{CommandExt, ExitStatusExt},
    },
    process::{Child, Command, Stdio},
    sync::{Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

use harness_core::{
    frame::{
        CHUNK_BYTES, FrameKind,
        message::{End, Ending, ExecEnd, ExecRequest},
    },
    length,
    sync::Lock,
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::{Errno, ioctl_fionbio, ioctl_fionread},
    process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open},
};

use crate::{
    node,
    process::kill_tree,
    stream::{AgentStream, Inbound},
};

/// Further commands queue, and the wait counts against their timeout.
const MAX_RUNNING: usize = 128;
/// Timeout for killed processes to exit. One blocked in the kernel, as on a frozen file system, does not.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// Idle time after which pipes that a process outside the group holds open are abandoned.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_millis(300);
/// Total time for draining the output after the command has exited.
const DRAIN_LIMIT: Duration = Duration::from_secs(2);

/// A semaphore that limits concurrent commands.
pub struct ExecSlots {
    free: Mutex<usize>,
    freed: Condvar,
}

impl ExecSlots {
    pub fn new() -> Self {
        Self {
            free: Mutex::new(MAX_RUNNING),
            freed: Condvar::new(),
        }
    }

    fn acquire(&self, until: Instant) -> Option<ExecSlot<'_>> {
        let mut free = self.free.locked();
        while *free == 0 {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return None;
            }
            free = self
                .freed
                .wait_timeout(free, left)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        *free -= 1;
        Some(ExecSlot(self))
    }
}

struct ExecSlot<'a>(&'a ExecSlots);

impl Drop for ExecSlot<'_> {
    fn drop(&mut self) {
        *self.0.free.locked() += 1;
        self.0.freed.notify_one();
    }
}

/// Runs a command and ends its stream.
pub fn run(stream: &AgentStream, request: &ExecRequest, slots: &ExecSlots) {
    let begun = Instant::now();
    let deadline = begun + Duration::from_millis(request.timeout_ms);
    let Some(_turn) = slots.acquire(deadline) else {
        return stream.end(&End::Exec(ExecEnd {
            ending: Ending::TimedOut,
            stdout_dropped_bytes: 0,
            stderr_dropped_bytes: 0,
            duration_ns: elapsed_ns(begun),
            left_over: 0,
        }));
    };
    match RunningCommand::start(stream, request) {
        Ok(running) => stream.end(&End::Exec(running.finish(begun, deadline))),
        Err(error) => stream.fail(&error),
    }
}

fn elapsed_ns(begun: Instant) -> u64 {
    length::ns(begun.elapsed())
}

/// Stdout or stderr.
struct OutputPipe {
    pipe: Option<OwnedFd>,
    kind: FrameKind,
    left_bytes: u64,
    dropped_bytes: u64,
}

impl OutputPipe {
    fn new(pipe: OwnedFd, kind: FrameKind, limit_bytes: u64) -> io::Result<Self> {
        ioctl_fionbio(&pipe, true)?;
        Ok(Self {
            pipe: Some(pipe),
            kind,
            left_bytes: limit_bytes,
            dropped_bytes: 0,
        })
    }

    /// The pipe, if reading from it makes sense now.
    fn wanted(&self, credit_bytes: usize) -> Option<BorrowedFd<'_>> {
        let room = self.left_bytes == 0 || credit_bytes > 0;
        self.pipe.as_ref().filter(|_| room).map(AsFd::as_fd)
    }

    /// Whether reading is blocked only by lack of credit.
    fn starves(&self, credit_bytes: usize) -> bool {
        self.pipe.is_some() && self.wanted(credit_bytes).is_none()
    }

    /// Counts what it still holds as dropped, and closes it.
    fn abandon(&mut self) {
        if let Some(pipe) = self.pipe.take() {
            // On error there is nothing to count.
            self.dropped_bytes += ioctl_fionread(&pipe).unwrap_or(0);
        }
    }

    /// Reads once. Returns true on data or EOF.
    fn read(&mut self, stream: &AgentStream, buffer: &mut [u8]) -> bool {
        let Some(pipe) = &self.pipe else {
            return false;
        };
        let keep = usize::try_from(self.left_bytes).unwrap_or(usize::MAX);
        let room = match keep {
            0 => buffer.len(),
            _ => buffer.len().min(keep).min(stream.credit_bytes()),
        };
        if room == 0 {
            return false;
        }
        match rustix::io::read(pipe, &mut buffer[..room]) {
            Err(Errno::AGAIN | Errno::INTR) => false,
            Ok(0) | Err(_) => {
                self.pipe = None;
                true
            }
            Ok(count) if keep == 0 => {
                self.dropped_bytes += count as u64;
                true
            }
            Ok(count) => {
                self.left_bytes -= count as u64;
                stream.send(self.kind, &buffer[..count]);
                true
            }
        }
    }
}

/// The descriptors to poll for a running command.
struct ChildDescriptors {
    pidfd: OwnedFd,
    stdout: OutputPipe,
    stderr: OutputPipe,
    stdin: Option<OwnedFd>,
}

impl ChildDescriptors {
    fn new(pid: Pid, child: &mut Child, limit_bytes: u64) -> io::Result<Self> {
        let stdout = child.stdout.take().ok_or(Errno::BADF)?;
        let stderr = child.stderr.take().ok_or(Errno::BADF)?;
        let stdin = child.stdin.take().map(OwnedFd::from);
        if let Some(stdin) = &stdin {
            ioctl_fionbio(stdin, true)?;
        }
        Ok(Self {
            pidfd: pidfd_open(pid, PidfdFlags::empty())?,
            stdout: OutputPipe::new(stdout.into(), FrameKind::Data, limit_bytes)?,
            stderr: OutputPipe::new(stderr.into(), FrameKind::DataError, limit_bytes)?,
            stdin,
        })
    }
}

struct RunningCommand<'a> {
    stream: &'a AgentStream,
    child: Child,
    pid: Pid,
    pidfd: OwnedFd,
    stdout: OutputPipe,
    stderr: OutputPipe,
    stdin: Option<OwnedFd>,
    input: Vec<u8>,
    ending: Option<Ending>,
    left_over: u32,
}

impl<'a> RunningCommand<'a> {
    fn start(stream: &'a AgentStream, request: &ExecRequest) -> io::Result<Self> {
        let [program, arguments @ ..] = request.argv.as_slice() else {
            return Err(io::Error::from(Errno::INVAL));
        };
        let mut command = Command::new(program);
        command.args(arguments);
        if let Some(path) = node::completed_path() {
            command.env("PATH", path);
        }
        command
            .envs(request.env.iter().map(|(name, value)| (name, value)))
            .process_group(0)
            .stdin(if request.stdin {
                Stdio::piped()
            } else {
                Stdio::null()
            })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let pid = i32::try_from(child.id())
            .ok()
            .and_then(Pid::from_raw)
            .ok_or(Errno::SRCH)?;
        match ChildDescriptors::new(pid, &mut child, request.output_limit_bytes) {
            Ok(watched) => Ok(Self {
                stream,
                child,
                pid,
                pidfd: watched.pidfd,
                stdout: watched.stdout,
                stderr: watched.stderr,
                stdin: watched.stdin,
                input: Vec::new(),
                ending: None,
                left_over: 0,
            }),
            Err(error) => {
                // Do not leave a command running that cannot be monitored.
                kill_tree(pid, KILL_TIMEOUT);
                let _ = child.wait();
                Err(error)
            }
        }
    }

    fn finish(mut self, begun: Instant, deadline: Instant) -> ExecEnd {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut duration_ns = 0;
        let mut drain_until = deadline;
        let mut drain_limit = deadline;
        let mut give_up = deadline;
        loop {
            if self.ending.is_none() {
                self.poll_end(deadline);
                if self.ending.is_some() {
                    duration_ns = elapsed_ns(begun);
                    drain_until = Instant::now() + DRAIN_IDLE_TIMEOUT;
                    drain_limit = Instant::now() + DRAIN_LIMIT;
                    // The controller waits only slightly longer than the command's timeout.
                    give_up = deadline.max(Instant::now()) + DRAIN_LIMIT;
                }
            }
            let open = self.stdout.pipe.is_some() || self.stderr.pipe.is_some();
            let starving = self.starves();
            let wait_until = if starving { give_up } else { drain_until };
            let unwanted = starving && self.stream.cancelled();
            if self.ending.is_some() && (!open || unwanted || Instant::now() >= wait_until) {
                break;
            }
            self.feed_input();
            let out = self.stdout.read(self.stream, &mut buffer);
            let err = self.stderr.read(self.stream, &mut buffer);
            if out || err {
                if self.ending.is_some() {
                    drain_until = drain_limit.min(Instant::now() + DRAIN_IDLE_TIMEOUT);
                }
                continue;
            }
            let waited_from = Instant::now();
            self.wait(wait_until);
            if starving && self.ending.is_some() {
                let waited = waited_from.elapsed();
                drain_until += waited;
                drain_limit += waited;
            }
        }
        self.stdout.abandon();
        self.stderr.abandon();
        ExecEnd {
            ending: self.ending.unwrap_or(Ending::Cancelled),
            stdout_dropped_bytes: self.stdout.dropped_bytes,
            stderr_dropped_bytes: self.stderr.dropped_bytes,
            duration_ns,
            left_over: self.left_over,
        }
    }

    /// Whether reading either pipe is blocked only by lack of credit.
    fn starves(&self) -> bool {
        let credit_bytes = self.stream.credit_bytes();
        self.stdout.starves(credit_bytes) || self.stderr.starves(credit_bytes)
    }

    /// Checks for exit, timeout or cancellation, and then kills the remaining processes.
    fn poll_end(&mut self, deadline: Instant) {
        let mut exited = [PollFd::new(&self.pidfd, PollFlags::IN)];
        if poll(&mut exited, Some(&node::timespec(Duration::ZERO))) == Ok(1) {
            // The leader is not yet reaped, so the group id cannot have been reused.
            let _ = kill_process_group(self.pid, Signal::KILL);
            self.ending = Some(match self.child.wait() {
                Ok(status) => match (status.code(), status.signal()) {
                    (Some(code), _) => Ending::Code(code),
                    (None, Some(signal)) => Ending::Signal(signal),
                    (None, None) => Ending::Cancelled,
                },
                Err(_) => Ending::Cancelled,
            });
            return;
        }
        let ending = if self.stream.cancelled() {
            Ending::Cancelled
        } else if Instant::now() >= deadline {
            Ending::TimedOut
        } else {
            return;
        };
        self.left_over = kill_tree(self.pid, KILL_TIMEOUT);
        if self.left_over == 0 {
            let _ = self.child.wait();
        }
        self.ending = Some(ending);
    }

    /// Writes pending input to the command's stdin without blocking.
    fn feed_input(&mut self) {
        loop {
            if self.input.is_empty() {
                match self.stream.next_inbound() {
                    Inbound::Data(bytes) => self.input = bytes,
                    Inbound::Eof => {
                        self.stdin = None;
                        return;
                    }
                    Inbound::Nothing => return,
                }
            }
            let written = match &self.stdin {
                Some(stdin) => rustix::io::write(stdin, &self.input),
                // Stdin is closed: discard the input.
                None => Ok(self.input.len()),
            };
            match written {
                Ok(count) => {
                    self.input.drain(..count);
                    self.stream.consumed(count);
                }
                Err(Errno::AGAIN | Errno::INTR) => return,
                Err(_) => self.stdin = None,
            }
        }
    }

    /// Waits until there is something to do.
    fn wait(&self, until: Instant) {
        let credit_bytes = self.stream.credit_bytes();
        let mut fds = vec![PollFd::from_borrowed_fd(
            self.stream.wake_fd(),
            PollFlags::IN,
        )];
        if self.ending.is_none() {
            fds.push(PollFd::new(&self.pidfd, PollFlags::IN));
        }
        for pipe in [&self.stdout, &self.stderr] {
            if let Some(pipe) = pipe.wanted(credit_bytes) {
                fds.push(PollFd::from_borrowed_fd(pipe, PollFlags::IN));
            }
        }
        if let Some(stdin) = self.stdin.as_ref().filter(|_| !self.input.is_empty()) {
            fds.push(PollFd::new(stdin, PollFlags::OUT));
        }
        // EINTR is treated as a spurious wake-up.
        let _ = poll(&mut fds, Some(&node::until(until)));
        self.stream.clear_wake();
    }
}
