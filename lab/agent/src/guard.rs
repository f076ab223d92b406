//! The guard: a watchdog that heals this node's faults when the controller stops renewing its lease.
//!
//! ```text
//! FOLDER/guard/state        heal scripts and the time of the last renewal; replaced atomically
//! FOLDER/guard/healed       completed heals, as JSON lines
//! FOLDER/guard/lock         locked by the guard for its lifetime
//! FOLDER/guard/turn         locked to access `state` and `healed`, and while the guard runs scripts
//! ```
//!
//! - The guard runs in its own session and is not the agent's child, so it outlives the channel and sshd.
//! - There is at most one guard. It exits when nothing is left to heal or its folder is removed.
//! - The agent acknowledges heal scripts only once a guard is running.
//! - Leases use `CLOCK_BOOTTIME`, so time spent suspended counts.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::{
        fs::{DirBuilderExt, OpenOptionsExt},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    thread,
    time::{Duration, Instant},
};

use harness_core::frame::{
    guard::{GuardEnd, GuardHeal, GuardHealed, GuardRequest, MAX_HEALS},
    message::End,
};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
    process::{Pid, Signal, kill_process_group, setsid},
    time::{ClockId, clock_gettime},
};
use serde::{Deserialize, Serialize};

use crate::{
    node::{self, OWN_BINARY},
    probe::kept,
    stream::AgentStream,
};

/// The subcommand that leaves the caller's session.
pub const DETACH: &str = "guard-detach";
/// The subcommand that runs the guard.
pub const WATCH: &str = "guard-watch";

/// Interval between checks of the lease.
const LEASE_POLL: Duration = Duration::from_millis(200);
/// Timeout for locking `turn`, which is held while all of a node's scripts run.
const TURN_LIMIT: Duration = Duration::from_secs(170);
/// Timeout per script, as in `harness lab heal`. Allows for a start after an unfinished stop.
const SCRIPT_LIMIT: Duration = Duration::from_secs(90);
/// Maximum attempts per script.
const TRIES: u32 = 3;
const TRY_PAUSE: Duration = Duration::from_secs(1);
/// Timeout for the guard to start.
const START_LIMIT: Duration = Duration::from_secs(5);
/// Interval for polling a lock or a process.
const POLL: Duration = Duration::from_millis(5);
/// How much of the end of a failed script's stderr is kept.
const PROBLEM_BYTES: usize = 400;
/// Maximum size of `state` and `healed`.
const FILE_LIMIT_BYTES: u64 = 4 * 1024 * 1024;

/// The contents of the file `state`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct GuardState {
    run: String,
    lease_ms: u64,
    /// `CLOCK_BOOTTIME` in nanoseconds.
    renewed_ns: i64,
    heals: Vec<GuardHeal>,
}

/// Updates the guard and ends the stream with the heals that it has run.
pub fn run(stream: &AgentStream, request: &GuardRequest) {
    match own_folder().and_then(|folder| folder.apply(request)) {
        Ok(end) => stream.end(&End::Guarded(end)),
        Err(error) => stream.fail(&error),
    }
}

/// `guard-detach FOLDER`: starts the guard in a new session and exits, so that init adopts it.
pub fn main_detach(arguments: &[String]) -> ExitCode {
    let started = setsid().map_err(io::Error::from).and_then(|_| {
        Command::new(OWN_BINARY)
            .arg(WATCH)
            .args(arguments)
            .current_dir("/")
            .spawn()
    });
    match started {
        Ok(_) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// `guard-watch FOLDER`: runs the guard until nothing is left to heal.
pub fn main_watch(arguments: &[String]) -> ExitCode {
    let [folder] = arguments else {
        return ExitCode::FAILURE;
    };
    match GuardFolder(PathBuf::from(folder)).watch() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// The guard's folder is next to the agent's binary, so it is private and is removed with the agent.
fn own_folder() -> io::Result<GuardFolder> {
    let binary = fs::read_link(OWN_BINARY)?;
    let folder = binary.parent().ok_or(Errno::NOENT)?;
    Ok(GuardFolder(folder.join("guard")))
}

fn boot_ns() -> i64 {
    const NS_PER_S: i64 = 1_000_000_000;
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec
        .saturating_mul(NS_PER_S)
        .saturating_add(now.tv_nsec)
}

struct GuardFolder(PathBuf);

impl GuardFolder {
    fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn open(&self, name: &str) -> io::Result<File> {
        OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.file(name))
    }

    fn turn(&self) -> io::Result<File> {
        let file = self.open("turn")?;
        lock_within(&file, TURN_LIMIT)?;
        Ok(file)
    }

    /// Applies the controller's request. If it has heal scripts, returns only once a guard is running.
    fn apply(&self, request: &GuardRequest) -> io::Result<GuardEnd> {
        if request.heals.len() > MAX_HEALS {
            return Err(Errno::TOOBIG.into());
        }
        if request.heals.is_empty() {
            kept::end_all();
            if !self.0.is_dir() {
                return Ok(GuardEnd::default());
            }
        }
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.0)?;
        let turn = self.turn()?;
        let healed = self.healed();
        if request.run != self.state().run && !request.heals.is_empty() {
            remove(&self.file("healed"))?;
        }
        let is_requested = |healed: &GuardHealed| request.purge || healed.run == request.run;
        let end = GuardEnd {
            watching: !request.heals.is_empty(),
            healed: healed.into_iter().filter(is_requested).collect(),
        };
        if request.heals.is_empty() {
            self.stand_down(request.purge)?;
            return Ok(end);
        }
        self.write(&GuardState {
            run: request.run.clone(),
            lease_ms: request.lease_ms,
            renewed_ns: boot_ns(),
            heals: request.heals.clone(),
        })?;
        self.start_guard()?;
        drop(turn);
        Ok(end)
    }

    /// Clears the heal scripts, which makes the guard exit.
    fn stand_down(&self, purge: bool) -> io::Result<()> {
        if purge {
            return match fs::remove_dir_all(&self.0) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            };
        }
        let run = self.state().run;
        self.write(&GuardState {
            run,
            ..GuardState::default()
        })
    }

    /// Starts a guard unless there is one, and waits until it watches.
    fn start_guard(&self) -> io::Result<()> {
        if self.is_watched()? {
            return Ok(());
        }
        let status = Command::new(OWN_BINARY)
            .arg(DETACH)
            .arg(&self.0)
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()?;
        if !status.success() {
            return Err(io::Error::other(format!(
                "the guard cannot be started: {status}"
            )));
        }
        let give_up = Instant::now() + START_LIMIT;
        while !self.is_watched()? {
            if Instant::now() >= give_up {
                return Err(Errno::TIMEDOUT.into());
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    fn is_watched(&self) -> io::Result<bool> {
        // Released immediately, because a starting guard waits for this lock.
        match flock(self.open("lock")?, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(false),
            Err(Errno::WOULDBLOCK) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    fn watch(&self) -> io::Result<()> {
        let lock = self.open("lock")?;
        lock_within(&lock, START_LIMIT)?;
        loop {
            {
                // The agent's folder was removed from the node.
                if !self.file("turn").exists() {
                    return Ok(());
                }
                let _turn = self.turn()?;
                let state = self.state();
                if state.heals.is_empty() {
                    // Unlock while holding `turn`, so that no scripts are handed to a guard that is about to
                    // exit.
                    drop(lock);
                    return Ok(());
                }
                let silent_ns = boot_ns().saturating_sub(state.renewed_ns);
                let silent_ms = u64::try_from(silent_ns / 1_000_000).unwrap_or(0);
                if silent_ms >= state.lease_ms {
                    self.heal(&state, silent_ms)?;
                    drop(lock);
                    return Ok(());
                }
            }
            thread::sleep(LEASE_POLL);
        }
    }

    fn heal(&self, state: &GuardState, silent_ms: u64) -> io::Result<()> {
        kept::end_all();
        for heal in &state.heals {
            let problem = self.run_script(&heal.script).err();
            let clock = node::clock();
            let healed = GuardHealed {
                run: state.run.clone(),
                fault: heal.fault,
                silent_ms,
                wall_ns: clock.wall_ns,
                monotonic_ns: clock.monotonic_ns,
                problem,
            };
            let mut line = serde_json::to_vec(&healed)?;
            line.push(b'\n');
            self.open("healed")?.write_all(&line)?;
        }
        self.write(&GuardState {
            run: state.run.clone(),
            ..GuardState::default()
        })
    }

    /// Runs the script until it succeeds, at most `TRIES` times.
    fn run_script(&self, script: &str) -> Result<(), String> {
        let mut problem = String::new();
        for attempt in 0..TRIES {
            if attempt > 0 {
                thread::sleep(TRY_PAUSE);
            }
            match self.run_once(script) {
                Ok(None) => return Ok(()),
                Ok(Some(failed)) => problem = failed,
                Err(error) => problem = error.to_string(),
            }
        }
        Err(problem)
    }

    /// Returns `None` on success. Stderr goes to a file, since a daemon that the script starts may keep it
    /// open.
    fn run_once(&self, script: &str) -> io::Result<Option<String>> {
        let output = self.file("output");
        let stderr = File::create(&output)?;
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", script])
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(stderr)
            .process_group(0);
        if let Some(path) = node::completed_path() {
            command.env("PATH", path);
        }
        let mut child = command.spawn()?;
        let give_up = Instant::now() + SCRIPT_LIMIT;
        let status = loop {
            if let Some(status) = child.try_wait()? {
                break status;
            }
            if Instant::now() >= give_up {
                let group = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
                if let Some(group) = group {
                    // It may have ended in this moment.
                    let _ = kill_process_group(group, Signal::KILL);
                }
                child.wait()?;
                return Ok(Some(format!(
                    "timed out after {} s",
                    SCRIPT_LIMIT.as_secs()
                )));
            }
            thread::sleep(POLL);
        };
        let stderr = fs::read(&output).unwrap_or_default();
        remove(&output)?;
        if status.success() {
            return Ok(None);
        }
        let end = &stderr[stderr.len().saturating_sub(PROBLEM_BYTES)..];
        let end = String::from_utf8_lossy(end).trim().replace('\n', " ");
        Ok(Some(format!("{status}: {end}")))
    }

    fn state(&self) -> GuardState {
        let bytes = read_limited(&self.file("state"));
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    fn healed(&self) -> Vec<GuardHealed> {
        let bytes = read_limited(&self.file("healed"));
        bytes
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect()
    }

    fn write(&self, state: &GuardState) -> io::Result<()> {
        let new = self.file("state.new");
        fs::write(&new, serde_json::to_vec(state)?)?;
        fs::rename(&new, self.file("state"))
    }
}

/// Returns no bytes if the file is missing or too large.
fn read_limited(path: &Path) -> Vec<u8> {
    match fs::metadata(path) {
        Ok(meta) if meta.len() <= FILE_LIMIT_BYTES => fs::read(path).unwrap_or_default(),
        _ => Vec::new(),
    }
}

pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn lock_within(file: &File, limit: Duration) -> io::Result<()> {
    let give_up = Instant::now() + limit;
    loop {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) if Instant::now() < give_up => thread::sleep(POLL),
            Err(Errno::WOULDBLOCK) => return Err(Errno::TIMEDOUT.into()),
            locked => return Ok(locked?),
        }
    }
}
