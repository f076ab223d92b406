//! A sweep: every function that an operation enters, or every file operation that it makes, is a crash point; each is tried on a fresh
//! cluster.
//!
//! ```text
//! once:       form and save ──► trace idle ──► trace the operation ──► crash points
//! per point:  restore ──► operation with fault ──► recover ──► settle ──► check ──► repair ──► journal
//! ```
//!
//! 1. Each point is an ordinary run with `--only` and one fault of the nemesis, in a folder below the sweep's.
//! 2. A point is finished once its journal line is synced. A resumed sweep runs only the unfinished points.
//! 3. A point that is armed but never entered in two attempts is recorded as such.
//! 4. Cells (clusters on separate nodes) run concurrently and share only the journal.

use std::{
    collections::{BTreeSet, VecDeque},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use harness_core::{
    exit::Exit,
    sweep::{CrashPoint, PointResult, PointSummary, Sweep, SweepHead},
    sync::Lock,
    verdict::Verdict,
};
use harness_lab::{lab::Lab, state::StateFolder};
use harness_run::{cancel::Cancel, store::RunFolder};
use tokio::{sync::mpsc, task::JoinSet};

mod attempt;
mod cell;
mod choice;
mod context;
mod files;
mod folder;
mod inspect;
mod journal;
mod plan;
mod point;
mod repair;
mod request;
mod support;
mod swept;
mod trace;

use self::{
    cell::Cell,
    context::{SweepContext, SweepError, needed},
    plan::SweepPlan,
};
use crate::{
    failure::{Failure, chain},
    lab::{self, heal},
    observer, results,
};
pub use choice::{SweepChoice, needs_layer};
pub use folder::{StoredSweep, resume_command, warnings};
pub use journal::{Journal, JournalError};
pub use request::{ClusterCount, PointSelection, SweepRequest};
pub use trace::{EnteredFunction, OperationTrace, TracedNode};

/// Attempts per point before it is reported as never entered or as failed.
const TRIES: u32 = 2;

/// How a sweep ended.
#[derive(Debug)]
pub struct SweepEnd {
    /// The results of the finished points.
    pub sweep: Sweep,
    pub folder: PathBuf,
    /// Number of points left unfinished by a harness failure or an interruption.
    pub unfinished: usize,
    pub has_page: bool,
}

/// Runs a sweep, or the points that `resumed` lacks. A point that fails is reported and left unfinished.
/// `on_end` is not called after an interruption that came before the first point.
pub fn sweep(
    mut request: SweepRequest,
    clusters: Option<ClusterCount>,
    results: &Path,
    resumed: Option<StoredSweep>,
    on_end: &mut dyn FnMut(&SweepEnd),
) -> Result<Exit, Failure> {
    let (spec, clusters) = request.lab_for(clusters)?;
    let plan = request.plan()?;
    let inventory = request.lab.lab.clone();
    let session = lab::LabRequest {
        command: "sweep",
        spec: &spec,
        inventory: inventory.as_deref(),
        afterwards: lab::Afterwards::Reuse,
        on_signal: |_, _| "harness: interrupted; healing; continue the sweep with --resume",
    };
    with_lab(&session, async |state, up, cancel| {
        let versions = request.versions(up).await?;
        let StoredSweep { folder, journal } = match resumed {
            Some(stored) => stored.with_versions(&versions)?,
            None => StoredSweep::create(results, request.begin(versions, up))?,
        };
        observer::note(&format!(
            "sweep {}",
            results::display_path(&folder).display()
        ));
        let cells = cell::cells(&request, &plan, up, clusters, Some(state));
        let context = SweepContext::new(request, plan, &spec, up, &folder, cancel);
        let (sweep, unfinished) = Box::pin(run_points(Arc::new(context), cells, journal)).await?;
        observer::clear();
        let written = folder::write_results(&folder, &sweep);
        let verdicts = sweep.results.iter().map(|result| result.verdict);
        let verdict = Exit::from(Verdict::merge(verdicts));
        on_end(&SweepEnd {
            sweep,
            folder,
            unfinished,
            has_page: written.is_ok(),
        });
        written?;
        Ok(verdict.worst(match unfinished {
            _ if cancel.is_raised() => Exit::Interrupted,
            0 => Exit::Valid,
            _ => Exit::HarnessFailure,
        }))
    })
}

/// Traces the operation on every node of one cluster, without a fault. Returns what `on_end` does.
pub fn trace(
    mut request: SweepRequest,
    keep_idle: bool,
    on_end: &mut dyn FnMut(&SweepHead, &OperationTrace) -> Exit,
) -> Result<Exit, Failure> {
    let spec = request.lab_for_trace()?;
    let plan = request.plan()?;
    let inventory = request.lab.lab.clone();
    let session = lab::LabRequest {
        command: "trace",
        spec: &spec,
        inventory: inventory.as_deref(),
        afterwards: lab::Afterwards::Reuse,
        on_signal: |_, _| "harness: interrupted; stopping the trace",
    };
    with_lab(&session, async |_, up, cancel| {
        request.head.system_versions = request.versions(up).await?;
        let folder = tempfile::tempdir()
            .map_err(|error| Failure::because("a temporary folder cannot be made", &error))?;
        let cells = cell::cells(&request, &plan, up, 1, None);
        let context = Arc::new(SweepContext::new(
            request,
            plan,
            &spec,
            up,
            folder.path(),
            cancel,
        ));
        let cells = cell::make_ready(&context, cells).await?;
        let traced = Box::pin(trace::on_all_nodes(&context, &cells[0], keep_idle)).await?;
        observer::clear();
        Ok(on_end(&context.request.head, &traced))
    })
}

fn with_lab(
    session: &lab::LabRequest<'_>,
    work: impl AsyncFnOnce(&StateFolder, &Lab, &Cancel) -> Result<Exit, SweepError>,
) -> Result<Exit, Failure> {
    lab::elevate_for(session.spec)?;
    lab::with_lab(session, async |state, up, cancel| {
        heal::before_sweep(state, up).await?;
        let ended = work(state, up, cancel).await;
        observer::clear();
        ended.or_else(SweepError::into_exit)
    })
}

/// Returns the results, and the number of points that are unfinished.
async fn run_points(
    context: Arc<SweepContext>,
    cells: Vec<Cell>,
    mut journal: Journal,
) -> Result<(Sweep, usize), SweepError> {
    let cells = cell::make_ready(&context, cells).await?;
    let trace = match journal.trace() {
        Some(trace) => trace.clone(),
        None => {
            let mut trace = if context.plan.sweep.is_at_files {
                files::points(&context, &cells[0]).await?
            } else {
                trace::points(&context, &cells[0]).await?
            };
            let first = context.request.first;
            trace.points.truncate(first.unwrap_or(usize::MAX));
            journal.write_trace(&trace)?;
            trace
        }
    };
    let done: BTreeSet<u32> = journal.results().iter().map(|it| it.point.number).collect();
    let waiting = trace.points.iter().filter(|it| !done.contains(&it.number));
    let queue = Arc::new(Mutex::new(VecDeque::from_iter(waiting.cloned())));
    let (sender, mut finished) = mpsc::channel(cells.len());
    let mut working = JoinSet::new();
    for cell in cells {
        let (context, queue) = (Arc::clone(&context), Arc::clone(&queue));
        working.spawn(work_off(context, cell, queue, sender.clone()));
    }
    drop(sender);
    let (began, total, mut finished_here) = (Instant::now(), trace.points.len(), 0);
    while let Some(result) = finished.recv().await {
        journal.write_point(&result)?;
        let run = RunFolder::at(&context.folder.join(&result.run));
        tokio::task::block_in_place(|| results::catalog::refresh_index_of(&run));
        finished_here += 1;
        let done = journal.results().len();
        // Cells run in parallel, so estimate from their combined throughput.
        let each = began.elapsed() / finished_here;
        let left = each.mul_f64(total.saturating_sub(done) as f64);
        show_point(&result, done, total, left);
    }
    while let Some(ended) = working.join_next().await {
        ended?;
    }
    let unfinished = total.saturating_sub(journal.results().len());
    let results = journal.results().to_vec();
    Ok((
        Sweep::new(journal.head().clone(), trace, results),
        unfinished,
    ))
}

fn show_point(result: &PointResult, done: usize, total: usize, left: Duration) {
    let summary = PointSummary::of(result);
    let left_in = if result.struck {
        summary.left
    } else {
        format!("not injected: {}", result.evidence)
    };
    let minutes = left.as_secs().div_ceil(60);
    observer::note(&format!(
        "{done}/{total}  {}  {}  {left_in}  ({:.0} s, {minutes} min left)",
        harness_report::text::function(&result.point.function),
        summary.outcome,
        Duration::from_millis(result.took_ms).as_secs_f64(),
    ));
    observer::status(&format!(
        "sweep {done} of {total} points, about {minutes} min left"
    ));
}

/// Runs points on one cell until the queue is empty or the sweep is interrupted.
async fn work_off(
    context: Arc<SweepContext>,
    cell: Cell,
    queue: Arc<Mutex<VecDeque<CrashPoint>>>,
    finished: mpsc::Sender<PointResult>,
) {
    loop {
        let next = queue.locked().pop_front();
        let Some(point) = next else { return };
        match try_point(&context, &cell, &point).await {
            Ok(result) => {
                if context.cancel.is_raised() || finished.send(result).await.is_err() {
                    return;
                }
            }
            Err(SweepError::Interrupted) => return,
            Err(error) => observer::note(&format!(
                "unfinished: {}: {}",
                point.function,
                chain(&error)
            )),
        }
    }
}

/// Tries a point until its fault was injected, at most [`TRIES`] times.
async fn try_point(
    context: &SweepContext,
    cell: &Cell,
    point: &CrashPoint,
) -> Result<PointResult, SweepError> {
    let mut not_injected = None;
    let mut tries = 0;
    loop {
        tries += 1;
        match attempt::attempt(context, cell, point).await {
            Ok(result) if result.struck || tries == TRIES => return Ok(result),
            Ok(result) => not_injected = Some(result),
            Err(SweepError::Interrupted) => return Err(SweepError::Interrupted),
            Err(error) => {
                tracing::warn!("{}: {}", point.function, chain(&error));
                if tries == TRIES {
                    // The result of an earlier attempt says more than a failure of the harness.
                    return not_injected.ok_or(error);
                }
            }
        }
    }
}
