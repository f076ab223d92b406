//! `harness shrink`: runs the tries that [`ShrinkSearch`] asks for, side by side, until it is finished or the
//! budget ends. One loop owns the search and the journal; the pool's threads only run commands.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Mutex, PoisonError,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use harness_core::{exit::Exit, length};
use harness_run::shrink::{
    candidate::{Candidate, CandidateSpace, Dimension, Proposal},
    search::{Recurrence, SearchLimits, ShrinkSearch, UNDECIDED_LIMIT},
};
use harness_workloads::options::positive_time;

mod failing;
mod journal;
mod result;

use super::replay::recorded::{JudgedTry, scratch_folder, version_differences};
use crate::{
    args::shrink::ShrinkArgs,
    failure::Failure,
    pool::{Finished, Pool},
    progress::ProgressDisplay,
};
use failing::FailingRun;
use journal::{ShrinkJournal, ShrinkTry};

/// Each try decides what to try next, so further labs add more load than progress.
const DEFAULT_JOBS: usize = 2;
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

pub fn shrink(args: ShrinkArgs) -> Result<Exit, Failure> {
    let began = Instant::now();
    let budget = positive_time("budget", &args.budget)?;
    let failing = FailingRun::open(&args)?;
    let labs = failing.recorded.labs()?;
    let effects = failing.recorded.effects(&args.recorded)?;
    effects.confirm(args.recorded.consent)?;
    let jobs = args.jobs.unwrap_or(labs.default_jobs().min(DEFAULT_JOBS));
    let pool = Pool::open(labs, jobs)?;
    let scratch = scratch_folder()?;
    let is_runnable = |candidate: &Candidate| failing.is_runnable(candidate);
    let space = CandidateSpace {
        original: failing.original.clone(),
        faults: failing.ranked_faults.clone(),
        operations: failing.ranked_operations.clone(),
        is_runnable: &is_runnable,
    };
    let limits = SearchLimits {
        confidence: args.confidence / 100.0,
        max_tries: args.max_tries.into(),
        confirmations: args.confirm.into(),
    };
    let mut session = ShrinkSession {
        failing: &failing,
        search: ShrinkSearch::new(space, limits),
        journal: ShrinkJournal::open(&args, &failing)?,
        display: ProgressDisplay::new(),
        scratch: scratch.path(),
        restores: !args.fresh && failing.recorded.config.can_restore(),
        jobs,
        began,
        budget,
        has_judged_try: false,
        failures_in_a_row: 0,
    };
    session.resume();
    let searched = session.run(&pool);
    session.display.clear();
    searched?;
    let exit = result::print(&args, &failing, &session.search, &session.journal)?;
    let exit = if pool.is_interrupted() {
        Exit::Interrupted
    } else {
        exit
    };
    pool.close()?;
    Ok(exit)
}

struct ShrinkSession<'a> {
    failing: &'a FailingRun,
    search: ShrinkSearch<'a>,
    journal: ShrinkJournal,
    display: ProgressDisplay,
    scratch: &'a Path,
    /// Whether candidates start from saved clusters.
    restores: bool,
    jobs: usize,
    began: Instant,
    budget: Duration,
    has_judged_try: bool,
    /// The latest tries that ended without a verdict.
    failures_in_a_row: usize,
}

impl ShrinkSession<'_> {
    fn resume(&mut self) {
        let signature = &self.failing.signature;
        self.display
            .line(&format!("failure {} {}", signature.id, signature.words));
        let tries = &self.journal.tries;
        if !tries.is_empty() {
            self.display.line(&format!(
                "resumed after {} tries in {}",
                tries.len(),
                self.journal.folder.display()
            ));
        }
        // What kept a try from being judged may have been fixed since.
        for done in tries
            .iter()
            .filter(|done| done.outcome != Recurrence::Undecided)
        {
            self.search
                .record(done.dimension, &done.candidate, done.outcome);
        }
    }

    fn run(&mut self, pool: &Pool) -> Result<(), Failure> {
        let (start, commands) = mpsc::channel::<(usize, Vec<String>)>();
        let (report, ends) = mpsc::channel();
        let commands = Mutex::new(commands);
        let next_command = || {
            commands
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .recv()
        };
        let deadline = self.began.checked_add(self.budget);
        thread::scope(|scope| {
            let workers = scope.spawn(move || {
                pool.each_slot(|slot| {
                    while let Ok((number, command)) = next_command() {
                        // The loop below may have ended with an error.
                        let _ = report.send((number, slot.run_until(&command, deadline)));
                    }
                    Ok(())
                })
            });
            let searched = self
                .dispatch(pool, start, &ends)
                .inspect_err(|_| pool.stop());
            searched.and(
                workers
                    .join()
                    .unwrap_or_else(|_| Err(Failure::harness("a thread of the pool panicked"))),
            )
        })
    }

    /// Keeps the slots busy. Dropping `start` ends their threads.
    fn dispatch(
        &mut self,
        pool: &Pool,
        start: Sender<(usize, Vec<String>)>,
        ends: &Receiver<(usize, Result<Finished, Failure>)>,
    ) -> Result<(), Failure> {
        let lost = || Failure::harness("the threads of the pool have ended");
        let mut running: BTreeMap<usize, Proposal> = BTreeMap::new();
        let mut started = 0;
        loop {
            while running.len() < self.jobs
                && !pool.is_stopped()
                && self.began.elapsed() < self.budget
                && let Some(proposal) = self
                    .search
                    .next(&running.values().cloned().collect::<Vec<_>>())
            {
                started += 1;
                start
                    .send((started, self.command(started, &proposal)?))
                    .map_err(|_| lost())?;
                running.insert(started, proposal);
            }
            if running.is_empty() {
                return Ok(());
            }
            let (number, end) = loop {
                match ends.recv_timeout(STATUS_INTERVAL) {
                    Ok(ended) => break ended,
                    Err(RecvTimeoutError::Timeout) => self.show_status(&running),
                    Err(RecvTimeoutError::Disconnected) => return Err(lost()),
                }
            };
            let (proposal, end) = (running.remove(&number).ok_or_else(lost)?, end?);
            // A try that was cut short says nothing about its candidate.
            if end.exit != Exit::Interrupted {
                self.record(proposal, end)?;
            }
        }
    }

    fn command(&self, number: usize, proposal: &Proposal) -> Result<Vec<String>, Failure> {
        let mut options = self.failing.options(&proposal.candidate);
        if self.restores && proposal.dimension != Dimension::Result {
            options.insert("saved-cluster".to_owned(), true.into());
        }
        let faults = self.failing.faults(&proposal.candidate);
        let lanes_file = self.scratch.join(format!("lanes-{number}.yaml"));
        self.failing
            .recorded
            .arguments(&options, &faults, &lanes_file, &self.journal.folder)
    }

    fn record(&mut self, proposal: Proposal, end: Finished) -> Result<(), Failure> {
        let Proposal {
            dimension,
            candidate,
            ..
        } = proposal;
        if end.exit == Exit::Usage && self.search.best().is_none() {
            return Err(Failure::usage(end.error()));
        }
        let (outcome, detail) = match JudgedTry::read(&end) {
            Ok(judged) => {
                self.failures_in_a_row = 0;
                if !std::mem::replace(&mut self.has_judged_try, true) {
                    for difference in
                        version_differences(&self.failing.recorded.run.meta, &judged.meta)
                    {
                        self.display.line(&format!("differs: {difference}"));
                    }
                }
                (judged.recurrence(&self.failing.signature), judged.summary())
            }
            Err(why) => {
                self.failures_in_a_row += 1;
                (Recurrence::Undecided, why)
            }
        };
        let word = match outcome {
            Recurrence::Reproduced => "reproduced",
            Recurrence::Missed => "missed",
            Recurrence::Undecided => "undecided",
        };
        self.display.line(&format!(
            "try {:<3}{:>7}  {:<12}{word:<11}{} ({detail})",
            self.journal.tries.len() + 1,
            self.elapsed(),
            dimension.as_str(),
            self.failing.describe(&candidate)
        ));
        // One candidate may be unable to run; if the original or several cannot, the lab is broken.
        let limit = UNDECIDED_LIMIT
            * if self.search.best().is_some() {
                self.jobs + 1
            } else {
                1
            };
        if self.failures_in_a_row >= limit {
            return Err(Failure::harness(format!(
                "{limit} tries in a row had no verdict: {detail}; the same command resumes the search"
            )));
        }
        self.search.record(dimension, &candidate, outcome);
        self.journal.add(ShrinkTry {
            dimension,
            candidate,
            outcome,
            detail,
            folder: end.folder,
            elapsed_s: end.elapsed.as_secs(),
        })?;
        if let (Recurrence::Reproduced, Some(best)) = (outcome, self.search.best()) {
            result::write_scenario(self.failing, best, &self.journal)?;
        }
        Ok(())
    }

    fn elapsed(&self) -> String {
        length::write(Duration::from_secs(self.began.elapsed().as_secs()))
    }

    fn show_status(&self, running: &BTreeMap<usize, Proposal>) {
        let dimensions: Vec<&str> = running
            .values()
            .map(|proposal| proposal.dimension.as_str())
            .collect();
        let best = self.search.best().map(|best| self.failing.describe(best));
        self.display.set_status(&format!(
            "shrink {} of {}; trying {}; smallest: {}",
            self.elapsed(),
            length::write(self.budget),
            dimensions.join(", "),
            best.as_deref().unwrap_or("not reproduced yet")
        ));
    }
}
