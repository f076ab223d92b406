//! Drives a run through its phases: form, load with faults, heal, recover, final reads, collect.
//!
//! With a workload that changes membership, non-members are prepared to join, the sampler runs throughout,
//! and recovery is followed by settle, probes, final reads and settle again.
//!
//! 1. No fault is injected before the cluster is formed, and faults are healed before checking.
//! 2. Every phase has a time limit. An interruption ends any phase but healing and collecting (see `interrupt`).
//! 3. State is saved early: `meta.json` after each phase, the ledger before each fault.
//! 4. Failures of the harness go to `meta.harness_failures` and never become a verdict about the system.
//!
//! Checking is separate: [`crate::judge`] works from the run's folder alone, for new and stored runs alike.
//!
//! This file orders the phases; its modules implement them. `point` is the
//! shorter sequence for a single change, as at a crash point of a sweep.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use harness_checkers::completeness::Copies;
use harness_core::{
    event::Event,
    generator::BoxGenerator,
    length,
    meta::{
        Meta, Phase,
        observed::Observed,
        record::{DrainState, Measurements, RunSettings},
    },
    seed::Seed,
};
use harness_lab::{BoxFuture, Node, patience::scaled};
use harness_nemesis::{
    exec::{Executor, HealReport, PrepareError},
    line_points::{ComparedSide, SideOfLines},
    plan::Schedule,
    points::{Functions, Programs},
};
use harness_workloads::{
    api::Task,
    client::Clients,
    judges,
    scenario::FinalPhase,
    systems::{System, SystemError, alterations::Release},
    workload::Workload,
};
use thiserror::Error;
use tokio::sync::Notify;

use self::membership::MembershipRun;
use crate::{
    cancel::{Cancel, CancelLevel},
    clock::{self, RunClock},
    collect::ChangeSpan,
    coverage::{
        CoverageProbes,
        lines::{LineWatch, ReachedLines},
    },
    deadlines::Deadlines,
    heartbeat::{Heartbeat, HeartbeatTiming},
    integrity,
    interpreter::{Interpreter, InterpreterError, RunSpec},
    ledger::LedgerOpenError,
    live::LiveProgress,
    recorder::{RecordError, Recorder},
    sampler::{SampleError, Sampler},
    scenario::script::Script,
    stats::Stats,
    store::{RunFolder, StoreError},
};

mod api;
mod bootstrap;
mod daemons;
mod digests;
mod drain;
mod exit_causes;
mod final_reads;
mod finish;
mod form;
mod holdings;
mod interrupt;
mod leaders;
mod load;
mod membership;
mod own_copies;
mod own_procedures;
mod point;
mod procedures;
mod processor;
mod raft;
mod settle;
mod single_start;
mod skip;
mod source;
mod steps;

pub use point::{PointSetup, SettleOutcome};
pub use single_start::SingleStart;

/// Timeout of the final heal.
pub const FINAL_HEAL_LIMIT: Duration = Duration::from_secs(120);
/// Timeout of the final heal after a second signal or a failure of the harness.
pub const ABANDONED_HEAL_LIMIT: Duration = Duration::from_secs(20);
/// The inputs of a run.
pub struct RunSetup {
    /// The system under test.
    pub system: Arc<dyn System>,
    /// The nodes of the lab, or simulated ones.
    pub nodes: Vec<Node>,
    pub workload: Arc<dyn Workload>,
    pub plan: Schedule,
    /// What `upgrade` may install.
    pub releases: Vec<Release>,
    /// A scenario's steps, and the phases that it skips.
    pub script: Script,
    pub seed: Seed,
    /// Number of client threads.
    pub concurrency: usize,
    /// Operations per second.
    pub rate: Option<f64>,
    /// Kinds of operations that the load leaves out.
    pub skipped_operations: Vec<String>,
    /// Start from the cluster that was saved with these settings of the system, after saving one if needed.
    pub saved_cluster: Option<String>,
    /// Whether to write `coverage.json`.
    pub records_coverage: bool,
    /// How long load lasts.
    pub time_limit: Duration,
    /// Deadline of each operation.
    pub op_timeout: Duration,
    pub recovery_timeout: Duration,
    /// Interval between sampler rounds.
    pub sample_interval: Duration,
    /// How long a node may be without contact before it heals its own faults.
    pub agent_heals_after: Duration,
    pub heartbeat: HeartbeatTiming,
    /// Leave the system running.
    pub leave_running: bool,
    /// The initial content of `meta.json`, completed during the run.
    pub meta: Meta,
    pub folder: RunFolder,
    /// The ledger's mirror in the state folder.
    pub active_ledger: Option<PathBuf>,
    /// Set if the load is a single change.
    pub point: Option<PointSetup>,
    /// Resolves and probes functions using cached symbols. `None` reads the program again.
    pub functions: Option<Arc<dyn Functions>>,
}

/// The run could not be completed. Implies nothing about the system's consistency.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConductError {
    #[error("{}", crate::unformed::NOT_READY)]
    System(#[from] SystemError),
    /// The nemesis cannot execute its plan in this lab.
    #[error("the faults cannot be injected")]
    Nemesis(#[from] PrepareError),
    #[error("the run cannot be stored")]
    Store(#[from] StoreError),
    #[error("the ledger cannot be created")]
    Ledger(#[from] LedgerOpenError),
    /// The history could not be written.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The sampler could not start.
    #[error(transparent)]
    Sample(#[from] SampleError),
    /// The system has no membership that could be changed, or the lab does not fit the workload.
    #[error("the membership workload cannot run: {0}")]
    Membership(String),
    #[error(transparent)]
    Interpreter(#[from] InterpreterError),
    #[error("source: the nodes do not run your build: {0}")]
    OtherBuild(String),
    /// A part of the harness panicked.
    #[error("a task of the harness panicked: {0}")]
    Panicked(String),
    /// A second signal, or one before the cluster was formed.
    #[error("interrupted: healed and left without judging")]
    Abandoned,
}

/// The outcome of a run.
#[derive(Debug)]
pub struct CompletedRun {
    /// As written to `meta.json`.
    pub meta: Meta,
    /// Whether all faults were undone.
    pub heal: HealReport,
    /// Set only for a single change.
    pub settled: Option<SettleOutcome>,
}

/// Executes a run. [`CancelLevel::Stop`] ends the current phase early; [`CancelLevel::Leave`] skips everything but healing.
/// Fails if the cluster cannot be formed or the harness fails. Faults are still healed.
pub fn conduct<'a>(
    setup: RunSetup,
    live: &'a LiveProgress,
    cancel: &'a Cancel,
) -> BoxFuture<'a, Result<CompletedRun, ConductError>> {
    conduct_compared(setup, None, live, cancel)
}

/// As [`conduct`]. `lines` is set if the run is on one side of a comparison.
pub fn conduct_compared<'a>(
    setup: RunSetup,
    lines: Option<SideOfLines>,
    live: &'a LiveProgress,
    cancel: &'a Cancel,
) -> BoxFuture<'a, Result<CompletedRun, ConductError>> {
    Box::pin(conduct_run(setup, lines, live, cancel))
}

async fn conduct_run(
    setup: RunSetup,
    lines: Option<SideOfLines>,
    live: &LiveProgress,
    cancel: &Cancel,
) -> Result<CompletedRun, ConductError> {
    let mut run = ActiveRun::new(setup, live, cancel.clone());
    run.lines = lines;
    let ended = tokio::select! {
        ended = run.run_phases() => ended,
        () = cancel.reached(CancelLevel::Leave) => Err(ConductError::Abandoned),
    };
    run.meta.interrupted = cancel.is_raised();
    run.meta.checkers = judges::recorded(&run.meta);
    run.copies.record_in(&mut run.meta.checkers);
    let failure = match ended {
        Ok(heal) => {
            // After a failure, the files may still be growing.
            run.meta.files = integrity::lengths(&run.setup.folder)?;
            run.save()?;
            return Ok(CompletedRun {
                meta: run.meta,
                heal,
                settled: run.settled,
            });
        }
        Err(error) => error,
    };
    run.daemons = None;
    run.line_watch = None;
    let abandoned = matches!(failure, ConductError::Abandoned);
    if !abandoned {
        run.meta
            .harness_failures
            .push(harness_lab::remedy::chain(&failure));
    }
    if let Some(executor) = &run.executor {
        let report = executor.final_heal(scaled(ABANDONED_HEAL_LIMIT)).await;
        run.meta.lab_dirty = report.lab_is_dirty();
    }
    if !abandoned {
        // The logs are needed to diagnose the failure.
        run.collect(clock::wall_ns()).await;
    }
    run.end_phase();
    // Report the original error instead.
    let _ = run.save();
    Err(failure)
}

/// One call of the interpreter.
struct InterpreterCall {
    generator: BoxGenerator,
    clients: Arc<dyn Clients>,
    concurrency: usize,
    deadlines: Deadlines,
    recorder: Recorder,
    /// Recovery and final reads get a fresh token: checkers need them even after a signal that ended the load.
    cancel: Cancel,
}

type SharedObserved = Arc<std::sync::Mutex<Observed>>;

/// A run in progress.
struct ActiveRun<'a> {
    setup: RunSetup,
    live: &'a LiveProgress,
    cancel: Cancel,
    meta: Meta,
    began: Instant,
    /// Set at time 0 of the history.
    clock: Option<RunClock>,
    /// Starts with the clock.
    heartbeat: Option<Arc<Heartbeat>>,
    executor: Option<Arc<Executor>>,
    /// Set if the workload changes membership.
    membership: Option<MembershipRun>,
    sampler: Option<Sampler>,
    raft: Option<raft::RaftObserver>,
    coverage: Option<CoverageProbes>,
    /// Set if the run is on one side of a comparison.
    lines: Option<SideOfLines>,
    line_watch: Option<LineWatch>,
    daemons: Option<daemons::DaemonWatchers>,
    observed: SharedObserved,
    /// Notified when a step has seen the cluster settle under a fault.
    has_settled: Arc<Notify>,
    /// Joins and removes, once all are recorded.
    changes: Vec<Event>,
    /// The stop within a single restart.
    own_stop: Arc<OnceLock<ChangeSpan>>,
    settled: Option<SettleOutcome>,
    was_load_interrupted: bool,
    /// A signal has cut the current phase short, so it gets no end.
    is_phase_cut: bool,
    copies: Copies,
}

impl<'a> ActiveRun<'a> {
    fn new(setup: RunSetup, live: &'a LiveProgress, cancel: Cancel) -> Self {
        Self {
            meta: setup.meta.clone(),
            setup,
            live,
            cancel,
            began: Instant::now(),
            clock: None,
            heartbeat: None,
            executor: None,
            membership: None,
            sampler: None,
            raft: None,
            coverage: None,
            lines: None,
            line_watch: None,
            daemons: None,
            observed: Arc::default(),
            has_settled: Arc::default(),
            changes: Vec::new(),
            own_stop: Arc::default(),
            settled: None,
            was_load_interrupted: false,
            is_phase_cut: false,
            copies: Copies::default(),
        }
    }

    /// Nanoseconds since time 0 of the history or, before that is set, since forming started.
    fn now_ns(&self) -> i64 {
        let since = match self.clock {
            Some(clock) => clock.now_ns(),
            None => length::ns(self.began.elapsed()),
        };
        i64::try_from(since).unwrap_or(i64::MAX)
    }

    /// Sets time 0 of the history to now. Earlier phases get negative times.
    fn set_origin(&mut self) -> RunClock {
        let before_ns = self.now_ns();
        for phase in &mut self.meta.phases {
            phase.start_ns -= before_ns;
            phase.end_ns = phase.end_ns.map(|end_ns| end_ns - before_ns);
        }
        self.meta.started_wall_ns = clock::wall_ns();
        let clock = RunClock::start();
        self.clock = Some(clock);
        clock
    }

    fn save(&mut self) -> Result<(), StoreError> {
        let outages = self.heartbeat.iter().flat_map(|heart| heart.outages());
        for (name, outages) in outages {
            let mut nodes = self.meta.nodes.iter_mut();
            if let Some(node) = nodes.find(|node| node.name == name) {
                node.outages = outages;
            }
        }
        self.setup.folder.write_meta(&self.meta)
    }

    /// Adds to the measurements in the run's record.
    fn record_measurement(&mut self, change: impl FnOnce(&mut Measurements)) {
        Measurements::update(&mut self.meta, change);
    }

    /// Records the kinds of operations that need not succeed even once.
    fn record_may_fail(&mut self, kinds: &[&str]) {
        RunSettings::update(&mut self.meta, |settings| {
            settings.may_fail = kinds.iter().map(|kind| (*kind).to_owned()).collect();
        });
    }

    fn start_heartbeat(&mut self, clock: RunClock) {
        let heartbeat = Heartbeat::start(&self.setup.nodes, clock, self.setup.heartbeat);
        let heartbeat = Arc::new(heartbeat);
        self.live.show_heartbeat(&heartbeat);
        self.heartbeat = Some(heartbeat);
    }

    /// Ends the current phase and starts the next.
    fn begin_phase(&mut self, name: &str, duration: Option<Duration>) -> Result<(), StoreError> {
        self.end_phase();
        self.meta.phases.push(Phase {
            name: name.to_owned(),
            start_ns: self.now_ns(),
            end_ns: None,
        });
        self.live.enter_phase(name, duration);
        self.save()
    }

    fn end_phase(&mut self) {
        if std::mem::take(&mut self.is_phase_cut) {
            return;
        }
        let now_ns = self.now_ns();
        if let Some(phase) = self.meta.phases.last_mut()
            && phase.end_ns.is_none()
        {
            phase.end_ns = Some(now_ns);
        }
    }

    async fn interpret(&mut self, part: InterpreterCall) -> Result<(), ConductError> {
        let stats = Arc::new(Stats::default());
        self.live.show_stats(&stats);
        let summary = Interpreter::run(RunSpec {
            generator: part.generator,
            clients: part.clients,
            concurrency: part.concurrency,
            deadlines: part.deadlines,
            recorder: part.recorder,
            cancel: part.cancel,
            stats,
        })
        .await?;
        self.meta.harness_failures.extend(summary.harness_failures);
        Ok(())
    }

    async fn run_phases(&mut self) -> Result<HealReport, ConductError> {
        self.begin_phase("form", None)?;
        self.membership = MembershipRun::new(&self.setup)?;
        if let Some(membership_run) = &self.membership {
            membership_run.record_settings(&self.setup, &mut self.meta);
        } else {
            self.record_procedures_of_steps();
        }
        self.record_operation_kinds();
        if self.setup.system.has_fresh_reads() {
            RunSettings::update(&mut self.meta, |settings| {
                settings.has_fresh_reads = Some(true)
            });
        }
        if self.setup.workload.needs_drain() {
            // If the run ends early, the elements that are still in the queue must not count as lost.
            self.record_measurement(|measured| measured.drain = Some(DrainState::Unfinished));
        }
        if let Some(lines) = &self.lines
            && lines.side == ComparedSide::Change
        {
            self.line_watch = Some(LineWatch::arm(&lines.plan, &self.setup.nodes).await);
        }
        match self.setup.point.clone() {
            Some(point) => self.point(point).await,
            None => self.run_full().await,
        }
    }

    /// Runs the load and heal phases on a formed cluster.
    async fn load_and_heal(&mut self) -> Result<(Recorder, HealReport), ConductError> {
        if !self.load_forms() {
            self.prove_source().await?;
        }
        self.record_first_holdings().await?;
        if let Some(watch) = &self.line_watch {
            watch.restart();
        }
        self.provide_releases().await?;
        if self.setup.records_coverage {
            let (programs, setup) = (Arc::new(Programs::default()), &mut self.setup);
            self.coverage =
                Some(CoverageProbes::arm(&*setup.system, &setup.nodes, &programs).await);
            // The faults then need not read the program again.
            setup.functions.get_or_insert(programs);
        }
        self.end_phase();
        self.setup.folder.write_plan(&self.setup.plan.to_plan())?;
        let clock = self.set_origin();
        let recorder = self.setup.folder.recorder(clock)?;
        recorder.keep_keys_of(Arc::clone(&self.setup.workload));
        self.start_heartbeat(clock);
        if !self.load_forms() {
            self.start_sampler(clock)?;
        }
        self.prepare_nemesis(&recorder, clock).await?;
        self.watch_daemons(&recorder);
        if !self.load_forms() {
            self.start_raft_observer(clock).await;
        }
        self.load(&recorder).await?;
        self.was_load_interrupted = self.cancel.is_raised();
        self.begin_phase("heal", None)?;
        let heal = match &self.executor {
            Some(executor) => executor.final_heal(scaled(FINAL_HEAL_LIMIT)).await,
            None => HealReport::default(),
        };
        self.meta.lab_dirty = heal.lab_is_dirty();
        if self.load_forms() {
            self.prove_source().await?;
        }
        Ok((recorder, heal))
    }

    async fn run_full(&mut self) -> Result<HealReport, ConductError> {
        self.form_unless_interrupted().await?;
        let (recorder, heal) = self.load_and_heal().await?;
        let signal = self.signal_after_load();
        let ended = interrupt::unless(&signal, self.final_phases(&recorder)).await;
        self.is_phase_cut = ended.transpose()?.is_none();
        self.end(&recorder).await?;
        Ok(heal)
    }

    async fn final_phases(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let skipped = self.setup.script.skip.clone();
        let has = |phase| !skipped.contains(&phase);
        if has(FinalPhase::Finish) {
            self.finish_procedures(recorder).await?;
        }
        if has(FinalPhase::Recover) {
            self.recover(recorder).await?;
            self.inspect_members(recorder).await?;
            self.perform_on_api(Task::Undo, recorder).await?;
        }
        if has(FinalPhase::Settle) {
            self.settle(recorder).await?;
        }
        if has(FinalPhase::Probes) {
            self.probe(recorder).await?;
        }
        if has(FinalPhase::FinalReads) {
            self.final_reads(recorder).await?;
        }
        if has(FinalPhase::Probes) && has(FinalPhase::Settle) {
            self.settle(recorder).await?;
        }
        Ok(())
    }

    /// Stops recording, kills the system unless it is to keep running, and collects from the nodes.
    async fn end(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        self.begin_phase("collect", None)?;
        self.end_watching().await;
        self.end_sampler().await;
        if let Some(probes) = self.coverage.take() {
            probes.finish(&self.meta).write(&self.setup.folder)?;
        }
        self.changes = recorder.changes();
        self.store_revisions(recorder.clock())?;
        if let Some(watch) = self.line_watch.take() {
            let hits = watch.finish().await;
            let capabilities = self.setup.system.capabilities();
            let reached = ReachedLines::new(&hits, &capabilities, &self.meta, &self.changes);
            reached.write(&self.setup.folder)?;
        }
        let recorder = recorder.clone();
        let recorded = tokio::task::spawn_blocking(move || recorder.finish())
            .await
            .map_err(|error| ConductError::Panicked(error.to_string()))??;
        tracing::debug!(events = recorded.events, "the history is written");
        self.dump_replicas().await;
        self.end_raft_observer().await;
        let ended_wall_ns = clock::wall_ns();
        if !self.setup.leave_running {
            self.end_system().await;
        }
        self.collect(ended_wall_ns).await;
        self.record_exit_causes().await;
        if !self.setup.leave_running {
            self.undo_alterations().await;
            self.remove_leftovers().await;
        }
        self.end_phase();
        Ok(())
    }
}
