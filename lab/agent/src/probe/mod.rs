//! Uprobes on a program's functions. They last as long as their stream, unless they are [`kept`].
//!
//! Invariants:
//! - a hit counts only in the agent's own pid namespace, which is the node's: containers of one image share
//!   the program's inode, and a probe on an inode is hit in all of them;
//! - the file is opened once, and its bytes are checked against the resolved sites before it is probed;
//! - probes are detached before the counters are read, so the final counts are exact;
//! - if the agent dies, the kernel detaches the probes;
//! - a permission error names the capabilities to grant.

mod attach;
mod follow;
pub mod kept;
mod kernel;
mod program;

use std::{
    collections::VecDeque,
    fs::{self, File},
    io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{fs::FileExt, net::UnixStream},
    },
    time::{Duration, Instant},
};

use harness_core::{
    frame::{
        CHUNK_BYTES, FrameKind,
        message::{AgentFailure, End},
        probe::{MAX_SITES, ProbeArmed, ProbeEnd, ProbeHit, ProbeReport, ProbeRequest},
    },
    length,
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
};

use crate::{
    node,
    stream::{AgentStream, Inbound},
};

use attach::attach;
use follow::ServerFollower;
use kept::{HandoverOutcome, HandoverSocket, KeptProbe, KeptProbeState};
use kernel::{BpfCounters, Ring};
use program::{BpfEvent, BpfProgramSpec, server_slot};

/// Maximum reports queued for the controller. Further ones stay in the ring.
const MAX_WAITING: usize = 4096;
/// Holds the clock offsets of the node's time namespace.
const TIME_OFFSETS: &str = "/proc/self/timens_offsets";
/// A kernel-internal errno that libc does not define.
const ENOTSUPP: i32 = 524;

/// Arms the probes and streams their hits until the controller closes the stream or disconnects. With `pid_file`,
/// only the server of that supervised process counts.
pub fn run(stream: &AgentStream, request: &ProbeRequest, pid_file: Option<&str>) {
    let kept = request.keep.as_ref().and_then(kept::take_over);
    let armed = match kept {
        Some(given) => Armed::resume(given, request, pid_file),
        None => Armed::new(request, pid_file),
    };
    match armed {
        Ok(armed) => match armed.serve(stream) {
            Ok(end) => stream.end(&End::Probed(end)),
            Err(error) => stream.fail(&error),
        },
        Err(failure) => stream.end(&End::Failed(failure)),
    }
}

/// Describes the error, with a remedy if one is known.
fn failure(what: &str, error: &io::Error) -> AgentFailure {
    let remedy = match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => {
            " (remedy: the agent needs CAP_SYS_ADMIN, or CAP_BPF and CAP_PERFMON, in the machine's first user namespace: a \
             privileged container or a virtual machine, with no seccomp profile that denies bpf and perf_event_open; or \
             use a trigger that needs no probe)"
        }
        Some(libc::EMFILE | libc::ENFILE) => {
            " (remedy: raise the limit of open files, or probe fewer functions)"
        }
        Some(ENOTSUPP | libc::EOPNOTSUPP) => {
            " (the kernel cannot probe the instruction at this entry; choose another function)"
        }
        _ => "",
    };
    AgentFailure {
        errno: error.raw_os_error(),
        message: format!("{what}: {error}{remedy}"),
    }
}

fn refuse(errno: Errno, message: String) -> AgentFailure {
    AgentFailure {
        errno: Some(errno.raw_os_error()),
        message,
    }
}

struct Armed {
    /// Declared first, so that the probes are detached first on drop.
    probes: Vec<OwnedFd>,
    ring: Ring,
    counters: BpfCounters,
    _follower: Option<ServerFollower>,
    sites: u32,
    signalled: bool,
    report: ProbeArmed,
    monotonic_offset_ns: i64,
    waiting: VecDeque<u8>,
    waiting_lines: usize,
    /// The hit that fired, if it has.
    fired: Option<ProbeHit>,
    /// The handover socket, if the probe is to be kept.
    handover: Option<HandoverSocket>,
    /// Dropped last, because the peer waits on this connection until the probe is released.
    peer: Option<UnixStream>,
}

/// Interval for checking that a kept probe's socket still exists.
const KEEP_POLL: Duration = Duration::from_millis(200);

impl Armed {
    /// Resumes a probe that another agent kept.
    fn resume(
        given: KeptProbe,
        request: &ProbeRequest,
        pid_file: Option<&str>,
    ) -> Result<Self, AgentFailure> {
        let KeptProbe { descriptors, state } = given;
        let [probe, program, ring, counters] = descriptors;
        let ring = Ring::of(ring).map_err(|error| failure("take over the ring", &error))?;
        let counters = BpfCounters::of(counters);
        let mut armed = Self {
            probes: vec![probe, program],
            ring,
            _follower: follow_server(pid_file, &counters, 1)?,
            counters,
            sites: 1,
            signalled: state.signalled,
            report: ProbeArmed {
                kept: true,
                ..state.said
            },
            monotonic_offset_ns: monotonic_offset_ns(),
            waiting: VecDeque::new(),
            waiting_lines: 0,
            fired: state.fired,
            handover: None,
            peer: None,
        };
        armed.handover = open_handover_socket(request)?;
        Ok(armed)
    }

    fn new(request: &ProbeRequest, pid_file: Option<&str>) -> Result<Self, AgentFailure> {
        if !cfg!(target_arch = "x86_64") {
            return Err(refuse(Errno::NOTSUP, "probes are for x86-64 only".into()));
        }
        let sites = u32::try_from(request.sites.len()).unwrap_or(u32::MAX);
        if request.sites.is_empty() || request.sites.len() > MAX_SITES {
            let message = format!("{sites} functions to probe, not 1 to {MAX_SITES}");
            return Err(refuse(Errno::TOOBIG, message));
        }
        if request.fire.is_some_and(|fire| fire.nth == 0) {
            let message = "hits are counted from 1, so there is no hit 0 to fire at".into();
            return Err(refuse(Errno::INVAL, message));
        }
        let file = check_file(request)?;
        let ring = Ring::new().map_err(|error| failure("create the ring buffer", &error))?;
        let counters = BpfCounters::new(server_slot(sites) + 1)
            .map_err(|error| failure("create the counters", &error))?;
        let follower = follow_server(pid_file, &counters, sites)?;
        let namespace =
            pid_namespace().map_err(|error| failure("identify the pid namespace", &error))?;
        let plan = BpfProgramSpec {
            namespace,
            counters: counters.descriptor(),
            ring: ring.descriptor(),
            sites,
            is_for_server: follower.is_some(),
            cookies: sites > 1,
            report_hits: request.report_hits,
            fire: request.fire,
        };
        let handover = open_handover_socket(request)?;
        let started = Instant::now();
        let attached = attach(&plan, &file, request)?;
        let clock = node::clock();
        Ok(Self {
            probes: attached.held,
            ring,
            counters,
            _follower: follower,
            sites,
            signalled: request.fire.is_some_and(|fire| fire.signal.is_some()),
            report: ProbeArmed {
                method: attached.method,
                unprobed: attached.unprobed,
                attach_ns: length::ns(started.elapsed()),
                monotonic_ns: clock.monotonic_ns,
                wall_ns: clock.wall_ns,
                kept: false,
            },
            monotonic_offset_ns: monotonic_offset_ns(),
            waiting: VecDeque::new(),
            waiting_lines: 0,
            fired: None,
            handover,
            peer: None,
        })
    }

    fn serve(mut self, stream: &AgentStream) -> io::Result<ProbeEnd> {
        self.queue(&ProbeReport::Armed(self.report.clone()));
        // The original report may have been lost with the previous channel.
        if let Some(fired) = self.fired {
            self.queue(&ProbeReport::Hit(fired));
        }
        loop {
            if stream.cancelled() {
                if stream.orphaned() {
                    stream.keep(true);
                    let kept = self.keep();
                    stream.keep(false);
                    kept?;
                }
                return Err(Errno::CANCELED.into());
            }
            match stream.next_inbound() {
                Inbound::Eof => break,
                Inbound::Data(bytes) => stream.consumed(bytes.len()),
                Inbound::Nothing => {}
            }
            self.take_reports();
            if self.send(stream) {
                continue;
            }
            let mut fds = vec![PollFd::from_borrowed_fd(stream.wake_fd(), PollFlags::IN)];
            if self.waiting_lines < MAX_WAITING {
                fds.push(PollFd::new(&self.ring, PollFlags::IN));
            }
            if let Some(handover) = &self.handover {
                fds.push(PollFd::new(handover, PollFlags::IN));
            }
            match poll(&mut fds, None) {
                Ok(_) | Err(Errno::INTR) => stream.clear_wake(),
                Err(error) => return Err(error.into()),
            }
            // A new agent may request the probe before this one notices that its channel is lost.
            if self.serve_handover()? {
                return Err(Errno::CANCELED.into());
            }
        }
        self.probes.clear();
        self.flush(stream)?;
        let mut hits = Vec::with_capacity(self.sites as usize);
        for site in 0..self.sites {
            hits.push(self.counters.read(site)?);
        }
        Ok(ProbeEnd {
            hits,
            elsewhere: self.counters.read(self.sites)?,
            lost: self.counters.read(self.sites + 1)?,
        })
    }

    /// Keeps the probe armed without a channel, until it is handed over or expires.
    fn keep(&mut self) -> io::Result<()> {
        let Some(limit) = self.handover.as_ref().map(|handover| handover.limit) else {
            return Ok(());
        };
        let end = Instant::now() + limit;
        loop {
            let Some(handover) = self.handover.as_ref().filter(|handover| handover.exists()) else {
                return Ok(());
            };
            let now = Instant::now();
            if now >= end {
                return Ok(());
            }
            let timeout = node::until((now + KEEP_POLL).min(end));
            match poll(&mut [PollFd::new(handover, PollFlags::IN)], Some(&timeout)) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            if self.serve_handover()? {
                return Ok(());
            }
        }
    }

    /// Serves a pending handover request. Returns whether this agent has given up the probe.
    fn serve_handover(&mut self) -> io::Result<bool> {
        let (Some(mut handover), [probe, program]) = (self.handover.take(), &self.probes[..])
        else {
            return Ok(false);
        };
        let state = KeptProbeState {
            said: self.report.clone(),
            signalled: self.signalled,
            fired: self.fired,
        };
        let descriptors = [
            probe.as_fd(),
            program.as_fd(),
            self.ring.as_fd(),
            self.counters.as_fd(),
        ];
        let answer = handover.answer(&state, descriptors)?;
        self.handover = Some(handover);
        if let HandoverOutcome::Gone(peer) = answer {
            self.peer = Some(peer);
        }
        Ok(self.peer.is_some())
    }

    /// Sends all reports from the ring and the queue.
    fn flush(&mut self, stream: &AgentStream) -> io::Result<()> {
        loop {
            self.take_reports();
            while self.send(stream) {}
            if self.waiting.is_empty() {
                return Ok(());
            }
            if stream.cancelled() {
                return Err(Errno::CANCELED.into());
            }
            stream.wait(None)?;
        }
    }

    fn take_reports(&mut self) {
        while self.waiting_lines < MAX_WAITING {
            let Some(bytes) = self.ring.next_event() else {
                return;
            };
            let hit = self.hit(&BpfEvent::parse(&bytes));
            self.fired = self.fired.or(hit.fired.then_some(hit));
            self.queue(&ProbeReport::Hit(hit));
        }
    }

    fn hit(&self, event: &BpfEvent) -> ProbeHit {
        let clock = node::clock();
        let time_ns = i64::try_from(event.time_ns).unwrap_or(i64::MAX);
        let monotonic_ns = time_ns.saturating_add(self.monotonic_offset_ns);
        let age_ns = clock.monotonic_ns.saturating_sub(monotonic_ns);
        let errno = i32::try_from(event.result.unsigned_abs()).unwrap_or(i32::MAX);
        ProbeHit {
            site: event.site,
            hit: event.hit,
            pid: event.pid,
            tid: event.tid,
            ip: event.ip,
            monotonic_ns,
            wall_ns: clock.wall_ns.saturating_sub(age_ns),
            fired: event.fired,
            signal_errno: (event.fired && self.signalled).then_some(errno),
        }
    }

    fn queue(&mut self, report: &ProbeReport) {
        // Serializing a report cannot fail.
        if let Ok(line) = serde_json::to_vec(report) {
            self.waiting.extend(line);
            self.waiting.push_back(b'\n');
            self.waiting_lines += 1;
        }
    }

    /// Sends queued reports, up to the available credit. Returns whether it made progress.
    fn send(&mut self, stream: &AgentStream) -> bool {
        let room = stream
            .credit_bytes()
            .min(CHUNK_BYTES)
            .min(self.waiting.len());
        if room == 0 {
            return false;
        }
        let bytes: Vec<u8> = self.waiting.drain(..room).collect();
        self.waiting_lines -= bytes.iter().filter(|byte| **byte == b'\n').count();
        stream.send(FrameKind::Data, &bytes);
        true
    }
}

fn follow_server(
    pid_file: Option<&str>,
    counters: &BpfCounters,
    sites: u32,
) -> Result<Option<ServerFollower>, AgentFailure> {
    let started = pid_file.map(|file| ServerFollower::start(file, counters, server_slot(sites)));
    started
        .transpose()
        .map_err(|error| failure("follow the server", &error))
}

/// Opens the handover socket if the probe is to be kept.
fn open_handover_socket(request: &ProbeRequest) -> Result<Option<HandoverSocket>, AgentFailure> {
    let Some(keep) = &request.keep else {
        return Ok(None);
    };
    if request.sites.len() != 1 {
        let message = "only a probe of one function can be kept".into();
        return Err(refuse(Errno::INVAL, message));
    }
    let opened = HandoverSocket::open(keep)
        .map_err(|error| failure("open the probe's handover socket", &error))?;
    Ok(Some(opened))
}

/// Opens the file and checks that each site has the bytes that the request expects.
fn check_file(request: &ProbeRequest) -> Result<File, AgentFailure> {
    let file = File::open(&request.path)
        .map_err(|error| failure(&format!("open {}", request.path), &error))?;
    for site in &request.sites {
        let mut entry = [0; 8];
        let read = file.read_exact_at(&mut entry, site.offset);
        if read.is_err() || u64::from_le_bytes(entry) != site.entry {
            let message = format!(
                "{} at byte {} is not what was resolved: it is another file (remedy: resolve the names in this node's copy of the file)",
                request.path, site.offset
            );
            return Err(refuse(Errno::STALE, message));
        }
    }
    Ok(file)
}

/// Device and inode of our pid namespace, the device as the kernel itself numbers it.
fn pid_namespace() -> io::Result<(u64, u64)> {
    let stat = rustix::fs::stat("/proc/self/ns/pid")?;
    let (major, minor) = (
        rustix::fs::major(stat.st_dev),
        rustix::fs::minor(stat.st_dev),
    );
    Ok((u64::from(major) << 20 | u64::from(minor), stat.st_ino))
}

/// Parses the line `monotonic SECONDS NANOSECONDS`. Returns 0 outside a time namespace.
fn monotonic_offset_ns() -> i64 {
    let text = fs::read_to_string(TIME_OFFSETS).unwrap_or_default();
    text.lines()
        .find_map(|line| {
            let mut words = line.split_ascii_whitespace();
            if words.next()? != "monotonic" {
                return None;
            }
            let seconds: i64 = words.next()?.parse().ok()?;
            let nanoseconds: i64 = words.next()?.parse().ok()?;
            Some(
                seconds
                    .saturating_mul(1_000_000_000)
                    .saturating_add(nanoseconds),
            )
        })
        .unwrap_or(0)
}
