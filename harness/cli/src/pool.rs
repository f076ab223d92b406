//! Labs side by side: runs child `harness` commands, each in a slot with its own state folder and network.
//!
//! ```text
//! let pool = Pool::open(Labs::of(simulated, lab_file)?, jobs)?;      // may start again under sudo
//! let ends = pool.run_all(&commands, |index, end| println!(…))?;     // or pool.each_slot(|slot| slot.run(…))
//! pool.close()?;
//! ```
//!
//! Contract:
//! - a child's arguments never name its slot, so the repeat command of a run works anywhere;
//! - a child sees no `HARNESS_*` option; pass `--config none` to keep `harness.yaml` from it too;
//! - a slot keeps its lab between commands that need the same one, unless one failed or left a fault;
//! - signals reach the children through the pool only: the first ends their load, the second their checks;
//! - children of a killed pool heal and exit; the next pool or `harness lab down` removes their labs.

use std::{
    ffi::OsStr,
    fs::File,
    io,
    os::unix::{fs::FileExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use harness_core::exit::Exit;
use harness_lab::{
    inventory, patience,
    provider::LabSpec,
    state::{IMAGES_VARIABLE, STATE_VARIABLE, StateFolder},
};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    signals::{self, Signals},
};
use harness_workloads::systems::catalog;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

pub mod slots;

use crate::{
    args::TIMEOUT_SCALE_VARIABLE,
    elevate,
    failure::{Failure, chain},
    terminal,
};
use slots::{Claim, SLOT_VARIABLE};

pub const MAX_JOBS: usize = 64;
/// A membership run mostly waits for timers; `results/figures.md` has its measured cost.
const LABS_PER_TWO_PROCESSORS: usize = 5;
const MEMORY_PER_LAB_KIB: usize = 1024 * 1024;
const POLL: Duration = Duration::from_millis(25);
/// How long a child may take to heal after the second signal, before it is killed.
const HEAL_TIMEOUT: Duration = Duration::from_secs(120);
/// How much of each output of a child is kept.
const OUTPUT_LIMIT_BYTES: usize = 16 * 1024 * 1024;
/// The `HARNESS_*` variables that children inherit.
const INHERITED: [&str; 4] = [
    "HARNESS_LOG",
    "HARNESS_MIRROR",
    STATE_VARIABLE,
    IMAGES_VARIABLE,
];

/// The labs that the commands of a pool need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Labs {
    /// Simulations need neither a lab nor root.
    None,
    /// Each slot makes its own.
    PerSlot,
    /// Existing machines or an existing network: one command at a time, in the state folder itself.
    Single { needs_root: bool },
}

impl Labs {
    /// `lab` is the file that the commands get as `--lab`; without one they use the built-in lab.
    pub fn of(simulated: bool, lab: Option<&Path>) -> Result<Self, Failure> {
        if simulated {
            return Ok(Self::None);
        }
        let spec = lab.map(|file| inventory::read(file, catalog())).transpose();
        Ok(match spec.map_err(|error| Failure::usage(chain(&error)))? {
            Some(LabSpec::Ssh(_)) => Self::Single { needs_root: false },
            Some(LabSpec::Lxd(spec)) if spec.attach.is_some() => Self::Single { needs_root: true },
            _ => Self::PerSlot,
        })
    }

    /// Starts the command again under sudo if these labs need it. Call it before writing or printing anything.
    pub fn elevate(self) -> Result<(), Failure> {
        match self {
            Self::None | Self::Single { needs_root: false } => Ok(()),
            _ => elevate::require_root("managing the labs' containers"),
        }
    }

    /// How many commands this machine can run at once.
    #[must_use]
    pub fn default_jobs(self) -> usize {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let jobs = match self {
            Self::None => processors,
            Self::Single { .. } => 1,
            Self::PerSlot => (processors * LABS_PER_TWO_PROCESSORS / 2)
                .min(available_memory_kib().unwrap_or(usize::MAX) / MEMORY_PER_LAB_KIB),
        };
        jobs.clamp(1, MAX_JOBS)
    }
}

fn available_memory_kib() -> Option<usize> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let (_, rest) = text.split_once("MemAvailable:")?;
    rest.split_whitespace().next()?.parse().ok()
}

/// How a child ended.
#[derive(Clone, Debug)]
pub struct Finished {
    /// [`Exit::Interrupted`] also if the pool was stopped before the child could start.
    pub exit: Exit,
    /// The run's folder, if the command had `--json` and reached a verdict.
    pub folder: Option<PathBuf>,
    /// The last line of its standard output; null unless that is JSON.
    pub json: Value,
    pub stderr: String,
    pub elapsed: Duration,
}

impl Finished {
    /// Whether the exit code is a verdict.
    #[must_use]
    pub fn is_judged(&self) -> bool {
        matches!(self.exit, Exit::Valid | Exit::Invalid | Exit::Unknown)
    }

    /// The child's error message, or else the last line that it wrote.
    #[must_use]
    pub fn error(&self) -> String {
        let mut lines = self.stderr.lines().rev().filter(|line| !line.is_empty());
        let message = lines.clone().find_map(|line| {
            line.strip_prefix("harness: ")
                .or_else(|| line.strip_prefix("error: "))
        });
        let message = message.or_else(|| lines.next());
        message.unwrap_or("it ended without a message").to_owned()
    }
}

pub struct Pool {
    slots: Vec<Slot>,
    cancel: Cancel,
    interrupted: Arc<AtomicBool>,
    _signals: Signals,
    _runtime: tokio::runtime::Runtime,
}

impl Pool {
    /// Becomes root if needed, removes the labs of killed pools, and claims `jobs` slots. Catches signals from
    /// here on. Must not be called inside an async runtime.
    pub fn open(labs: Labs, jobs: usize) -> Result<Self, Failure> {
        if !(1..=MAX_JOBS).contains(&jobs) {
            return Err(Failure::usage(format!(
                "jobs: {jobs} is not between 1 and {MAX_JOBS}"
            )));
        }
        if matches!(labs, Labs::Single { .. }) && jobs > 1 {
            return Err(Failure::usage(
                "jobs: a lab of existing machines or on an attached network takes one run at a time; use --jobs 1",
            ));
        }
        labs.elevate()?;
        let claims: Vec<Option<Claim>> = match labs {
            Labs::PerSlot => {
                let state = StateFolder::from_environment()
                    .map_err(|error| Failure::usage(chain(&error)))?;
                slots::remove_abandoned(&state, false)?;
                slots::claim(&state, jobs)?.into_iter().map(Some).collect()
            }
            _ => (0..jobs).map(|_| None).collect(),
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .map_err(|error| Failure::because("the runtime cannot be started", &error))?;
        let (cancel, interrupted) = (Cancel::new(), Arc::new(AtomicBool::new(false)));
        let flag = Arc::clone(&interrupted);
        let on_signal = move |_, level| {
            flag.store(true, Ordering::SeqCst);
            terminal::eprint(match level {
                CancelLevel::Leave => "harness: healing, then exiting",
                _ => {
                    "harness: interrupted; the runs stop and heal (Ctrl-C again skips their checks)"
                }
            });
        };
        let signals = runtime
            .block_on(async { signals::listen(cancel.clone(), on_signal) })
            .map_err(|error| Failure::because("signals cannot be caught", &error))?;
        let slot = |(index, claim)| Slot {
            index,
            claim,
            cancel: cancel.clone(),
        };
        Ok(Self {
            slots: claims.into_iter().enumerate().map(slot).collect(),
            cancel,
            interrupted,
            _signals: signals,
            _runtime: runtime,
        })
    }

    /// Whether a signal arrived.
    #[must_use]
    pub fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::SeqCst)
    }

    /// Whether a signal arrived or [`Pool::stop`] was called. No command starts afterwards.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.cancel.is_raised()
    }

    /// Makes all children heal and exit without a verdict.
    pub fn stop(&self) {
        self.cancel.raise(CancelLevel::Leave);
    }

    /// Calls `work` once for each slot, each call on its own thread. An error stops the pool.
    pub fn each_slot(
        &self,
        work: impl Fn(&Slot) -> Result<(), Failure> + Sync,
    ) -> Result<(), Failure> {
        let work = |slot| work(slot).inspect_err(|_| self.stop());
        let ends: Vec<_> = thread::scope(|scope| {
            let start = |slot| scope.spawn(move || work(slot));
            let threads: Vec<_> = self.slots.iter().map(start).collect();
            threads.into_iter().map(|thread| thread.join()).collect()
        });
        ends.into_iter().try_for_each(|end| {
            end.unwrap_or_else(|_| Err(Failure::harness("a thread of the pool panicked")))
        })
    }

    /// Runs each command in the next free slot, and calls `on_end` with its index when it ends. The results are
    /// in the commands' order; those that a stopped pool did not start are missing at the end.
    pub fn run_all(
        &self,
        commands: &[Vec<String>],
        on_end: impl FnMut(usize, &Finished) + Send,
    ) -> Result<Vec<Finished>, Failure> {
        let next = AtomicUsize::new(0);
        let shared = Mutex::new((Vec::new(), on_end));
        self.each_slot(|slot| {
            while !self.is_stopped() {
                let index = next.fetch_add(1, Ordering::SeqCst);
                let Some(command) = commands.get(index) else {
                    break;
                };
                let end = slot.run(command)?;
                let (ends, on_end) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);
                on_end(index, &end);
                ends.push((index, end));
            }
            Ok(())
        })?;
        let (mut ends, _) = shared.into_inner().unwrap_or_else(PoisonError::into_inner);
        ends.sort_by_key(|(index, _)| *index);
        Ok(ends.into_iter().map(|(_, end)| end).collect())
    }

    /// Takes the slots' labs down. Dropping the pool does so too, but can only print a failure.
    pub fn close(mut self) -> Result<(), Failure> {
        self.take_down()
    }

    fn take_down(&mut self) -> Result<(), Failure> {
        let result = self.each_slot(Slot::take_down);
        self.slots.clear();
        result
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if let Err(failure) = self.take_down() {
            terminal::eprint(&format!("harness: {failure}"));
        }
    }
}

/// Runs one command at a time.
pub struct Slot {
    /// From 0, within the pool.
    pub index: usize,
    claim: Option<Claim>,
    cancel: Cancel,
}

impl Slot {
    /// Runs `harness ARGUMENTS` to its end. An error means that the slot cannot be used any more.
    pub fn run(&self, arguments: &[impl AsRef<OsStr>]) -> Result<Finished, Failure> {
        self.run_until(arguments, None)
    }

    /// Like [`Slot::run`]. At the deadline the child heals and exits without a verdict, as interrupted.
    pub fn run_until(
        &self,
        arguments: &[impl AsRef<OsStr>],
        deadline: Option<Instant>,
    ) -> Result<Finished, Failure> {
        self.run_while(arguments, || deadline.is_none_or(|at| Instant::now() < at))
    }

    /// Like [`Slot::run_until`], but ends the child once `wanted` returns false.
    pub fn run_while(
        &self,
        arguments: &[impl AsRef<OsStr>],
        wanted: impl Fn() -> bool,
    ) -> Result<Finished, Failure> {
        let level = || match wanted() {
            true => self.cancel.level(),
            false => CancelLevel::Leave,
        };
        let mut command = child_command();
        command.args(arguments);
        if let Some(claim) = &self.claim {
            claim.configure(&mut command);
        }
        let end = execute(command, &level)?;
        // The exit code of an invalid run does not say that a heal failed.
        let is_healed = self.claim.as_ref().is_some_and(Claim::is_healed);
        if !(is_healed && (end.is_judged() || end.exit == Exit::Interrupted)) {
            // The lab may be broken or have faults left.
            self.take_down()?;
        }
        Ok(end)
    }

    fn take_down(&self) -> Result<(), Failure> {
        self.claim.as_ref().map_or(Ok(()), Claim::take_down)
    }
}

/// Validates the arguments of a `run` as a slot would see them. Needs no root and changes nothing.
pub fn dry_run(arguments: &[String]) -> Result<Finished, Failure> {
    let mut command = child_command();
    command.args(arguments).args(["--dry-run", "--json"]);
    command.env(SLOT_VARIABLE, "1");
    execute(command, &|| CancelLevel::Run)
}

/// This program, without the options in its environment.
fn child_command() -> Command {
    // The link still works after a build or an upgrade has replaced the file.
    let program = std::env::current_exe().ok().filter(|path| path.is_file());
    let mut command = Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()));
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("HARNESS_") && !INHERITED.contains(&text.as_ref()) {
            command.env_remove(&name);
        }
    }
    command.arg0(std::env::args_os().next().unwrap_or_default());
    command.env(TIMEOUT_SCALE_VARIABLE, patience::scale().to_string());
    command.env(SLOT_VARIABLE, "none").process_group(0);
    command
}

/// Runs a child, and sends it one signal for each rise of `level`.
fn execute(command: Command, level: &dyn Fn() -> CancelLevel) -> Result<Finished, Failure> {
    let started = Instant::now();
    let (exit, stdout, stderr) = match level() {
        CancelLevel::Run => supervise(command, level)
            .map_err(|error| Failure::because("a child process cannot be run", &error))?,
        _ => (Exit::Interrupted, String::new(), String::new()),
    };
    let last_line = stdout.lines().next_back().unwrap_or_default();
    let json: Value = serde_json::from_str(last_line).unwrap_or_default();
    Ok(Finished {
        exit,
        folder: json["folder"].as_str().map(PathBuf::from),
        json,
        stderr,
        elapsed: started.elapsed(),
    })
}

fn supervise(
    mut command: Command,
    level: &dyn Fn() -> CancelLevel,
) -> io::Result<(Exit, String, String)> {
    let (stdout, mut stderr) = (Capture::new()?, Capture::new()?);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(stdout.file.try_clone()?)
        .stderr(stderr.file.try_clone()?)
        .spawn()?;
    let started = Instant::now();
    let (mut sent, mut sent_at) = (CancelLevel::Run, started);
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        // Building an image takes minutes, in which the pool would seem to hang.
        for line in stderr.read_more().lines() {
            if line.starts_with("image") {
                terminal::eprint(line);
            }
        }
        if level() > sent {
            // Two different signals, because the kernel merges equal ones that are pending.
            let (signal, reached) = match sent {
                CancelLevel::Run => (Signal::INT, CancelLevel::Stop),
                _ => (Signal::TERM, CancelLevel::Leave),
            };
            kill_process(Pid::from_child(&child), signal)?;
            (sent, sent_at) = (reached, Instant::now());
        } else if sent == CancelLevel::Leave && sent_at.elapsed() > patience::scaled(HEAL_TIMEOUT) {
            child.kill()?;
        }
        // A dry run ends within milliseconds, and a campaign makes thousands.
        thread::sleep((started.elapsed() / 8).clamp(Duration::from_millis(1), POLL));
    };
    let mut stderr = stderr.into_text();
    let exit = match exit_of(status) {
        None | Some(Exit::HarnessFailure) if sent > CancelLevel::Run => Exit::Interrupted,
        Some(exit) => exit,
        None => {
            stderr.push_str(&format!("\nharness: the process ended with {status}\n"));
            Exit::HarnessFailure
        }
    };
    Ok((exit, stdout.into_text(), stderr))
}

fn exit_of(status: ExitStatus) -> Option<Exit> {
    [
        Exit::Valid,
        Exit::Invalid,
        Exit::Unknown,
        Exit::LabDirty,
        Exit::Usage,
        Exit::HarnessFailure,
        Exit::Interrupted,
    ]
    .into_iter()
    .find(|exit| status.code() == Some(exit.code().into()))
}

/// An output of a child. It is a file, because a pipe would break when the pool is killed, and would stay open
/// in any daemon that the child starts.
struct Capture {
    file: File,
    bytes: Vec<u8>,
}

impl Capture {
    fn new() -> io::Result<Self> {
        Ok(Self {
            file: tempfile::tempfile()?,
            bytes: Vec::new(),
        })
    }

    /// The text written since the last call.
    fn read_more(&mut self) -> String {
        let from = self.bytes.len();
        let mut buffer = [0; 8192];
        while self.bytes.len() < OUTPUT_LIMIT_BYTES
            && let Ok(count @ 1..) = self.file.read_at(&mut buffer, self.bytes.len() as u64)
        {
            self.bytes.extend_from_slice(&buffer[..count]);
        }
        String::from_utf8_lossy(&self.bytes[from..]).into_owned()
    }

    fn into_text(mut self) -> String {
        self.read_more();
        String::from_utf8_lossy(&self.bytes).into_owned()
    }
}
