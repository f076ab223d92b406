//! Many runs side by side, each in a [child] process and a slot with its own state folder and network.
//!
//! ```text
//! let pool = Pool::open(Labs::of(simulated, lab_file)?, jobs)?;      // may start again under sudo
//! pool.run_series(&mut series, budget)?;
//! pool.close()?;
//! ```
//!
//! Contract:
//! - a request never names its slot, so the repeat command of a run works anywhere;
//! - a slot keeps its lab between runs that need the same one, unless one failed or left a fault;
//! - signals reach the children through the pool only: the first ends their load, the second their checks;
//! - children of a killed pool heal and exit; the next pool or `harness lab down` removes their labs.

use std::{
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use harness_core::sync::Lock;
use harness_lab::{inventory, provider::ProviderKind, state::StateFolder};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    signals::{self, Signals},
};
use harness_workloads::systems::catalog;

pub mod child;
mod load;
mod released;
pub(crate) mod series;
pub mod slots;

use crate::{elevate, failure::Failure, observer};
pub(crate) use child::ChildEnd;
pub use child::Finished;
use load::{JobLimit, LoadSample};
pub use released::Series;
use slots::Claim;

pub const MAX_JOBS: usize = 64;
/// A membership run mostly waits for timers, so a processor can serve several.
const LABS_PER_TWO_PROCESSORS: usize = 5;
/// The most that the measured load may allow. Beyond it, the bursts of several runs would often meet.
const LABS_PER_PROCESSOR_MAX: usize = 12;
const MEMORY_PER_LAB_KIB: usize = 1024 * 1024;
/// Emulated machines keep their processors busy.
const PROCESSORS_PER_MACHINE_LAB: usize = 4;
const MEMORY_PER_MACHINE_LAB_KIB: usize = 5 * 1024 * 1024;

/// The labs that the runs of a pool need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Labs {
    /// Simulations need neither a lab nor root.
    None,
    /// Each slot makes its own.
    PerSlot { are_machines: bool },
    /// Existing machines or an existing network: one run at a time, in the state folder itself.
    Single { needs_root: bool },
}

impl Labs {
    /// `lab` is the file that the runs get as `--lab`; without one they use the built-in lab.
    pub fn of(simulated: bool, lab: Option<&Path>) -> Result<Self, Failure> {
        if simulated {
            return Ok(Self::None);
        }
        let spec = lab.map(|file| inventory::read(file, catalog())).transpose();
        let Some(mut spec) = spec.map_err(Failure::usage_of)? else {
            return Ok(Self::PerSlot {
                are_machines: false,
            });
        };
        let traits = spec.traits();
        Ok(match spec.own_network_mut() {
            Some(_) => Self::PerSlot {
                are_machines: traits.has_machines,
            },
            None => Self::Single {
                needs_root: traits.makes_nodes,
            },
        })
    }

    /// The labs if some of the runs have this value of `--provider`.
    pub fn with_provider(self, provider: Option<&str>) -> Self {
        let kind = provider.and_then(ProviderKind::named);
        match self {
            Self::PerSlot { .. } if kind.is_some_and(|kind| kind.traits().has_machines) => {
                Self::PerSlot { are_machines: true }
            }
            other => other,
        }
    }

    /// Starts the command again under sudo if these labs need it. Call it before writing or printing anything.
    pub fn elevate(self) -> Result<(), Failure> {
        match self {
            Self::None | Self::Single { needs_root: false } => Ok(()),
            _ => elevate::require_root("managing the labs' containers"),
        }
    }

    /// How many runs this machine can run at once.
    #[must_use]
    pub fn default_jobs(self) -> usize {
        let processors = processors();
        let available_kib = harness_lab::memory_bytes("MemAvailable")
            .map_or(usize::MAX, |bytes| (bytes >> 10) as usize);
        let jobs = match self {
            Self::None => processors,
            Self::Single { .. } => 1,
            Self::PerSlot { are_machines: true } => (processors / PROCESSORS_PER_MACHINE_LAB)
                .min(available_kib / MEMORY_PER_MACHINE_LAB_KIB),
            Self::PerSlot { .. } => {
                (processors * LABS_PER_TWO_PROCESSORS / 2).min(available_kib / MEMORY_PER_LAB_KIB)
            }
        };
        jobs.clamp(1, MAX_JOBS)
    }
}

fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

pub struct Pool {
    limit: Mutex<JobLimit>,
    /// `None` for a slot without a lab of its own.
    slots: Vec<Option<Claim>>,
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
        let slots = match labs {
            Labs::PerSlot { .. } => {
                let state = StateFolder::from_environment().map_err(Failure::usage_of)?;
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
            observer::note(match level {
                CancelLevel::Leave => "harness: healing, then exiting",
                _ => {
                    "harness: interrupted; the runs stop and heal (Ctrl-C again skips their checks)"
                }
            });
        };
        let signals = runtime
            .block_on(async { signals::listen(cancel.clone(), on_signal) })
            .map_err(|error| Failure::because("signals cannot be caught", &error))?;
        Ok(Self {
            limit: Mutex::new(JobLimit::new(jobs, jobs..=jobs)),
            slots,
            cancel,
            interrupted,
            _signals: signals,
            _runtime: runtime,
        })
    }

    /// Opens a pool of containers on this machine that begins with `jobs` runs at once, and then follows the measured
    /// load. It has at least one run for each processor, or `jobs` if that is fewer. It never has more than `runs`.
    ///
    /// The number stays fixed if this process may use only some of the processors, since the load is that of all.
    pub fn open_following_load(jobs: usize, runs: usize) -> Result<Self, Failure> {
        let labs = Labs::PerSlot {
            are_machines: false,
        };
        let processors = processors();
        if LoadSample::read().is_none_or(|load| load.processors != processors) {
            return Self::open(labs, jobs);
        }
        let room = processors * LABS_PER_PROCESSOR_MAX;
        let most = room.min(runs).min(MAX_JOBS).max(jobs);
        // A slot gets its lab only with its first run.
        let pool = Self::open(labs, most)?;
        *pool.limit.locked() = JobLimit::new(jobs, processors.min(jobs)..=most);
        Ok(pool)
    }

    /// How many runs it makes at once now.
    pub fn jobs(&self) -> usize {
        self.limit.locked().jobs()
    }

    /// The most runs that it has allowed at once.
    pub fn peak_jobs(&self) -> usize {
        self.limit.locked().peak()
    }

    /// Whether a signal arrived.
    pub fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::SeqCst)
    }

    /// Whether a signal arrived or [`Pool::stop`] was called. No run starts afterwards.
    pub fn is_stopped(&self) -> bool {
        self.cancel.is_raised()
    }

    /// Makes all children heal and exit without a verdict.
    pub fn stop(&self) {
        self.cancel.raise(CancelLevel::Leave);
    }

    /// Takes the slots' labs down. Dropping the pool does so too, but can only print a failure.
    pub fn close(mut self) -> Result<(), Failure> {
        self.take_down()
    }

    fn take_down(&mut self) -> Result<(), Failure> {
        let claims: Vec<Claim> = self.slots.drain(..).flatten().collect();
        let started: Vec<_> = claims
            .iter()
            .map(|claim| claim.start_removal(false))
            .collect();
        // Wait for all, also after an error.
        let ends = claims
            .iter()
            .zip(started)
            .map(|(claim, child)| claim.wait_for_removal(child?));
        ends.fold(Ok(()), Result::and)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if let Err(failure) = self.take_down() {
            observer::note(&format!("harness: {failure}"));
        }
    }
}
