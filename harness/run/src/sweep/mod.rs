//! A sweep: every function that a join or a remove goes through is a crash point; each is tried on a fresh
//! cluster.
//!
//! ```text
//! once:       form and save ──► trace idle ──► trace the operation ──► crash points
//! per point:  restore ──► operation with fault ──► recover ──► settle ──► check ──► repair ──► journal
//! ```
//!
//! 1. Each point is a run of its own ([`crate::conduct`]), with history, views, ledger and verdict in a
//!    folder below the sweep's.
//! 2. A point is finished once its journal line is synced. A resumed sweep runs only the unfinished points.
//! 3. A point that is armed but never entered in [`TRIES`] attempts is recorded as such.
//! 4. Cells (clusters on separate nodes) run concurrently and share only the journal.
//!
//! The submodules restore a cell, trace the points, run one point, try repairs and write the journal.

use std::{
    collections::{BTreeSet, VecDeque},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use harness_core::{
    meta::Meta,
    sweep::{CrashPoint, PointResult, Sweep, SweepHead, Trace},
};
use harness_lab::{BoxFuture, Node, capability::CapabilityError};
use harness_nemesis::points::{PointError, Programs};
use harness_workloads::systems::{System, SystemError};
use regex::Regex;
use thiserror::Error;
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    cancel::{Cancel, CancelLevel},
    conduct::ConductError,
    load::LoadError,
    store::{RunStore, StoreError},
};

mod cell;
mod inspect;
mod journal;
mod point;
mod repair;
mod trace;

pub use cell::Cell;
pub use journal::{Journal, JournalError};
pub use trace::{EnteredFunction, OperationTrace, TracedNode, traced};

/// Attempts per point before it is reported as never entered or as failed.
pub const TRIES: u32 = 2;

/// How the points are chosen.
#[derive(Clone, Debug)]
pub enum PointSelection {
    /// The functions of the system's own packages that the operation enters and an idle cluster does not.
    Own,
    /// Like `Own`, but among all functions of the program that match.
    Matching(Regex),
    /// These, in this order; nothing is traced.
    Named(Vec<String>),
}

/// The parameters of a sweep.
#[derive(Clone, Debug)]
pub struct SweepRequest {
    /// Operation, victim, fault, members.
    pub head: SweepHead,
    pub points: PointSelection,
    /// How long all sources must stay unchanged.
    pub unchanged: Duration,
    /// Timeout for settling.
    pub settle_limit: Duration,
    /// How long the operation may take.
    pub op_timeout: Duration,
    /// How long the fault is active, unless the operation completes first.
    pub fault_on: Duration,
    /// How long the members may take to accept writes again.
    pub recovery_timeout: Duration,
    /// Between two rounds of the sampler.
    pub sample_interval: Duration,
    /// Try only the first n points.
    pub first: Option<usize>,
    /// Whether to try repairs.
    pub try_repairs: bool,
    /// The template for each run's `meta.json`.
    pub meta: Meta,
}

/// The sweep cannot continue. Implies nothing about the system's consistency.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SweepError {
    /// The system or the lab does not support this sweep.
    #[error("{0}")]
    Refused(String),
    /// An action on a node failed.
    #[error(transparent)]
    Capability(#[from] CapabilityError),
    #[error("a fresh cluster cannot be prepared")]
    System(#[from] SystemError),
    /// Functions cannot be watched.
    #[error(transparent)]
    Point(#[from] PointError),
    /// A probe was lost.
    #[error("the trace was lost: {0}")]
    Probe(#[from] harness_lab::probe::ProbeError),
    #[error("the run of a point failed")]
    Conduct(#[from] ConductError),
    #[error("the run of a point cannot be read")]
    Load(#[from] LoadError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The active ledger is malformed or has faults that cannot be healed.
    #[error("{}: {detail}", path.display())]
    Ledger { path: PathBuf, detail: String },
    /// A node cannot be reached.
    #[error(transparent)]
    Transport(#[from] harness_lab::TransportError),
    /// A part of the harness panicked.
    #[error("a task of the harness panicked: {0}")]
    Panicked(String),
    #[error("interrupted")]
    Interrupted,
}

/// A progress event.
#[derive(Clone, Debug)]
pub enum SweepProgress {
    /// Describes the current step.
    Status(String),
    /// A point is finished.
    Finished {
        result: Box<PointResult>,
        /// Number of finished points.
        done: usize,
        total: usize,
        /// Estimated time remaining.
        left: Duration,
    },
    /// A point could not be run and stays unfinished.
    Unfinished { point: CrashPoint, why: String },
}

/// The progress callback.
pub type SweepProgressCallback = Arc<dyn Fn(SweepProgress) + Send + Sync>;

/// State shared by all cells of a sweep.
pub struct SweepContext {
    pub request: SweepRequest,
    /// Its folder; runs of points go to `runs` below it.
    pub folder: PathBuf,
    pub runs: RunStore,
    /// Programs of the nodes, read once.
    pub programs: Arc<Programs>,
    pub on_progress: SweepProgressCallback,
    pub cancel: Cancel,
}

impl SweepContext {
    fn report_status(&self, text: impl Into<String>) {
        (self.on_progress)(SweepProgress::Status(text.into()));
    }

    fn check_cancelled(&self) -> Result<(), SweepError> {
        match self.cancel.level() {
            CancelLevel::Run => Ok(()),
            _ => Err(SweepError::Interrupted),
        }
    }
}

/// How a sweep ended.
#[derive(Debug)]
pub struct SweepOutcome {
    /// The results of the finished points.
    pub sweep: Sweep,
    /// Number of points left unfinished by a harness failure or an interruption.
    pub unfinished: usize,
    pub interrupted: bool,
}

/// Runs or resumes a sweep, skipping the points already in the journal.
/// Fails if preparing the cluster, tracing or journalling fails. A failed point is reported and left unfinished.
pub fn sweep(
    context: SweepContext,
    cells: Vec<Cell>,
    journal: Journal,
) -> BoxFuture<'static, Result<SweepOutcome, SweepError>> {
    Box::pin(run_sweep(context, cells, journal))
}

async fn run_sweep(
    context: SweepContext,
    cells: Vec<Cell>,
    mut journal: Journal,
) -> Result<SweepOutcome, SweepError> {
    let context = Arc::new(context);
    let cells = cell::make_ready(&context, cells).await?;
    let first = cells
        .first()
        .ok_or_else(|| SweepError::Refused("nodes: there is no cell".to_owned()))?;
    let trace = match journal.trace() {
        Some(trace) => trace.clone(),
        None => {
            let mut trace = trace::points(&context, first).await?;
            trace
                .points
                .truncate(context.request.first.unwrap_or(usize::MAX));
            journal.write_trace(&trace)?;
            trace
        }
    };
    let done: BTreeSet<u32> = journal
        .results()
        .iter()
        .map(|result| result.point.number)
        .collect();
    let waiting = trace
        .points
        .iter()
        .filter(|point| !done.contains(&point.number));
    let queue: Arc<Mutex<VecDeque<CrashPoint>>> = Arc::new(Mutex::new(waiting.cloned().collect()));
    let (sender, mut finished) = mpsc::channel(cells.len());
    let mut working = JoinSet::new();
    let workers = cells.len();
    for cell in cells {
        working.spawn(work(
            Arc::clone(&context),
            cell,
            Arc::clone(&queue),
            sender.clone(),
        ));
    }
    drop(sender);
    let (began, mut since) = (Instant::now(), 0_u32);
    while let Some(result) = finished.recv().await {
        journal.write_point(&result)?;
        since += 1;
        let left = trace.points.len().saturating_sub(journal.results().len());
        // Cells run in parallel, so estimate from their combined throughput.
        let each = began.elapsed() / since.max(1);
        let rounds = u32::try_from(left).unwrap_or(u32::MAX);
        (context.on_progress)(SweepProgress::Finished {
            result: Box::new(result),
            done: journal.results().len(),
            total: trace.points.len(),
            left: each.saturating_mul(rounds),
        });
    }
    tracing::debug!(workers, "all cells have finished");
    while let Some(ended) = working.join_next().await {
        ended.map_err(|error| SweepError::Panicked(error.to_string()))?;
    }
    let open = trace.points.len().saturating_sub(journal.results().len());
    Ok(SweepOutcome {
        sweep: Sweep::new(journal.head().clone(), trace, journal.results().to_vec()),
        unfinished: open,
        interrupted: context.cancel.is_raised(),
    })
}

/// Runs points on one cell until the queue is empty.
async fn work(
    context: Arc<SweepContext>,
    cell: Cell,
    queue: Arc<Mutex<VecDeque<CrashPoint>>>,
    finished: mpsc::Sender<PointResult>,
) {
    loop {
        let next = queue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .pop_front();
        let Some(next) = next else { return };
        let mut last = None;
        for _ in 0..TRIES {
            if context.cancel.is_raised() {
                return;
            }
            match point::attempt(&context, &cell, &next).await {
                Ok(result) => {
                    let again = !result.struck;
                    last = Some(Ok(result));
                    if !again {
                        break;
                    }
                }
                Err(SweepError::Interrupted) => return,
                Err(error) => {
                    let message = harness_lab::remedy::chain(&error);
                    tracing::warn!("{}: {message}", next.function);
                    // Prefer the result of an earlier attempt to a harness failure.
                    last = Some(last.and_then(Result::ok).ok_or(message));
                }
            }
        }
        match last {
            Some(Ok(result)) => {
                if context.cancel.is_raised() || finished.send(result).await.is_err() {
                    return;
                }
            }
            Some(Err(why)) => (context.on_progress)(SweepProgress::Unfinished { point: next, why }),
            None => return,
        }
    }
}

/// The node of a cell that joins or is removed.
fn subject<'a>(request: &SweepRequest, nodes: &'a [Node]) -> &'a Node {
    use harness_core::sweep::SweepOp;
    let at = match request.head.op {
        SweepOp::Join | SweepOp::FailedJoin => request.head.members,
        SweepOp::Remove => request.head.members - 1,
    };
    &nodes[at]
}

/// Nodes that a cell needs.
pub fn nodes_needed(head: &SweepHead) -> usize {
    use harness_core::sweep::SweepOp;
    match head.op {
        SweepOp::Join | SweepOp::FailedJoin => head.members + 1,
        SweepOp::Remove => head.members,
    }
}

/// Unwraps a capability that a sweep requires, or reports that the system lacks it.
fn needed<T>(what: &str, system: &dyn System, handle: Option<T>) -> Result<T, SweepError> {
    handle.ok_or_else(|| {
        SweepError::Refused(format!(
            "system: {} offers no {what}, which a sweep needs; choose another --system",
            system.name()
        ))
    })
}

/// Builds crash points from explicitly given names.
fn named(names: &[String]) -> Trace {
    let numbered = names.iter().zip(1..);
    Trace {
        points: numbered
            .map(|(name, number)| CrashPoint {
                number,
                function: name.clone(),
                at_ns: None,
                hits: 0,
                nth: 1,
                traced: None,
            })
            .collect(),
        watched: names.len(),
        ..Trace::default()
    }
}
