//! Makes the tries that [`ShrinkSearch`] asks for, side by side, until it is finished or the budget ends.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use harness_core::{exit::Exit, length, rate::Rate};
use harness_run::shrink::{
    candidate::{Candidate, CandidateSpace, Dimension, Proposal},
    search::{Recurrence, RemainingStep, SearchLimits, ShrinkSearch, UNDECIDED_LIMIT},
};

mod failing;
mod journal;
mod scenario;
mod steps;

use crate::{
    failure::Failure,
    observer,
    pool::{ChildEnd, Pool, series::Series},
    recorded::{JudgedTry, RecordedRunChoice, version_differences},
    request::RunRequest,
};
pub use failing::FailingRun;
pub use journal::{ShrinkJournal, ShrinkTry};

pub use crate::results::repeat::scenario_command;

pub struct ShrinkOptions {
    pub recorded: RecordedRunChoice,
    pub budget: Duration,
    pub limits: SearchLimits,
    /// Form a new cluster for every try.
    pub fresh: bool,
    /// Ignore the tries of an earlier search.
    pub restart: bool,
}

pub struct ShrinkResult {
    pub is_finished: bool,
    /// The smallest candidate that failed, and its scenario's file.
    pub best: Option<(Candidate, PathBuf)>,
    /// See the methods of [`ShrinkSearch`] with these names.
    pub rate: Rate,
    pub confirmation: Rate,
    pub remaining_steps: Vec<RemainingStep>,
    pub journal: ShrinkJournal,
}

/// Starts or resumes the search.
pub fn shrink(
    failing: &FailingRun,
    options: &ShrinkOptions,
    pool: &Pool,
) -> Result<ShrinkResult, Failure> {
    let is_runnable = |candidate: &Candidate| failing.is_runnable(candidate);
    let space = CandidateSpace {
        original: failing.original.clone(),
        faults: failing.ranked_faults.clone(),
        operations: failing.ranked_operations.clone(),
        is_runnable: &is_runnable,
    };
    let mut session = ShrinkSession {
        failing,
        search: ShrinkSearch::new(space, options.limits),
        journal: ShrinkJournal::open(options, failing)?,
        restores: !options.fresh && failing.recorded.config.gains_by_restoring(),
        jobs: pool.jobs(),
        began: Instant::now(),
        budget: options.budget,
        has_judged_try: false,
        failures_in_a_row: 0,
    };
    session.resume();
    pool.run_series(&mut session, Some(options.budget))?;
    let ShrinkSession {
        search, journal, ..
    } = session;
    let with_scenario = |best: &Candidate| {
        scenario::write(failing, best, &journal).map(|file| (best.clone(), file))
    };
    Ok(ShrinkResult {
        is_finished: search.next(&[]).is_none(),
        best: search.best().map(with_scenario).transpose()?,
        rate: search.rate(),
        confirmation: search.confirmation(),
        remaining_steps: search.remaining_steps().collect(),
        journal,
    })
}

struct ShrinkSession<'a> {
    failing: &'a FailingRun,
    search: ShrinkSearch<'a>,
    journal: ShrinkJournal,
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
        observer::note(&format!("failure {} {}", signature.id, signature.words));
        let tries = &self.journal.tries;
        if !tries.is_empty() {
            observer::note(&format!(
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

    fn elapsed(&self) -> String {
        length::write(Duration::from_secs(self.began.elapsed().as_secs()))
    }
}

impl Series for ShrinkSession<'_> {
    type Key = Proposal;

    fn next(&mut self, running: &[&Proposal]) -> Option<(Proposal, RunRequest)> {
        let proposal = self
            .search
            .next(&Vec::from_iter(running.iter().copied().cloned()))?;
        let mut options = self.failing.options(&proposal.candidate);
        if self.restores && proposal.dimension != Dimension::Result {
            options.insert("saved-cluster".to_owned(), true.into());
        }
        if let Some(steps) = &self.failing.steps {
            let text = steps.text(&proposal.candidate.operations);
            let file = self.journal.write(
                &format!(
                    "steps-{}.yaml",
                    harness_workloads::membership::digest(&text)
                ),
                &text,
            );
            let file = file
                .map_err(|failure| observer::note(&failure.message))
                .ok()?;
            options.insert("scenario".to_owned(), file.to_string_lossy().into());
        }
        let faults = self.failing.faults(&proposal.candidate);
        let request = self
            .failing
            .recorded
            .request(options, &faults, &self.journal.folder);
        Some((proposal, request))
    }

    fn record(&mut self, proposal: Proposal, child: ChildEnd) -> Result<(), Failure> {
        let end = child.finished;
        // A try that was cut short says nothing about its candidate.
        if end.exit == Exit::Interrupted {
            return Ok(());
        }
        let Proposal {
            dimension,
            candidate,
            ..
        } = proposal;
        if end.exit == Exit::Usage && self.search.best().is_none() {
            return Err(Failure::usage(end.error.clone()));
        }
        let (outcome, detail) = match JudgedTry::read(&end) {
            Ok(judged) => {
                self.failures_in_a_row = 0;
                if !std::mem::replace(&mut self.has_judged_try, true) {
                    for difference in
                        version_differences(&self.failing.recorded.run.meta, &judged.meta)
                    {
                        observer::note(&format!("differs: {difference}"));
                    }
                }
                (judged.recurrence(&self.failing.signature), judged.summary())
            }
            Err(why) => {
                self.failures_in_a_row += 1;
                (Recurrence::Undecided, why)
            }
        };
        let word = outcome.as_str();
        observer::note(&format!(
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
            scenario::write(self.failing, best, &self.journal)?;
        }
        Ok(())
    }

    fn status(&self, running: &[&Proposal]) -> String {
        let dimensions: Vec<&str> = running
            .iter()
            .map(|proposal| proposal.dimension.as_str())
            .collect();
        let best = self.search.best().map(|best| self.failing.describe(best));
        format!(
            "shrink {} of {}; trying {}; smallest: {}",
            self.elapsed(),
            length::write(self.budget),
            dimensions.join(", "),
            best.as_deref().unwrap_or("not reproduced yet")
        )
    }
}
