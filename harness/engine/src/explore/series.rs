//! The loop of an exploration. Whenever a lab is free, the explorer gives it one of three kinds of tasks: a try that
//! compares a finding with the base, a try that shrinks a finding, or a new run of the search.
//!
//! `next` chooses the task, `request` turns it into a request for a run, and `record` learns from the run's end.
//! `period` cuts runs short. With a base, `compare` has the tries.

use std::{fs, time::Duration};

use harness_core::{
    campaign::{CampaignRun, CampaignState, Shard, exploration::Exploration},
    exit::Exit,
    length,
};
use harness_run::shrink::candidate::Proposal;

mod compare;
mod next;
mod period;
mod record;
mod request;
mod survey;

use self::period::Pacing;
use super::{
    base::share::Claim,
    finding::SearchFinding,
    planning::default_overtime,
    random::episode::Episode,
    state::SearchState,
    survey::{Survey, SurveySituation, is_alone},
    trial::Trial,
    vocabulary::Vocabulary,
};
use crate::{
    failure::Failure,
    paired::Side,
    pool::{ChildEnd, Labs, Pool, series::Series},
    request::RunRequest,
    stored_campaign::{StoredCampaign, recorder::CampaignRecorder},
};

/// An exploration that is not divided is its own only shard.
const ONLY_SHARD: Shard = Shard { number: 1, of: 1 };

enum ExplorerTask {
    /// A walk of the survey, one of the first episodes, or a drawn run.
    Search { run: Box<CampaignRun>, trial: Trial },
    /// A walk of the survey on the base. `serial` names the file of its scenario.
    BaseWalk { trial: Trial, serial: usize },
    /// A try that replays a finding's trial, or a smaller form of that trial.
    Shrink {
        /// The index of the finding in the state of the search.
        finding: usize,
        proposal: Proposal,
        trial: Trial,
    },
    /// A try of a finding's trial on the change or on the base.
    Compare {
        trial: Trial,
        /// The number of the try among those of its trial. It decides the side.
        turn: usize,
        /// The number of the try among all comparing tries. It names the file of the scenario.
        serial: usize,
        claim: Claim,
    },
    /// A variant of a finding that does not recur, with the change. It shares the serial numbers of `Compare`.
    Vary {
        trial: Trial,
        serial: usize,
        claim: Claim,
    },
}

impl ExplorerTask {
    fn side(&self) -> Side {
        match self {
            Self::BaseWalk { .. } => Side::Base,
            Self::Compare { turn, .. } => Side::of_turn(*turn),
            _ => Side::Change,
        }
    }

    fn trial(&self) -> &Trial {
        match self {
            Self::Search { trial, .. }
            | Self::BaseWalk { trial, .. }
            | Self::Shrink { trial, .. }
            | Self::Compare { trial, .. }
            | Self::Vary { trial, .. } => trial,
        }
    }
}

struct Explorer<'a> {
    recorder: CampaignRecorder<'a>,
    exploration: Exploration,
    vocabulary: Vocabulary,
    /// Set if the base has checks of its own.
    base_vocabulary: Option<Vocabulary>,
    survey: Survey,
    base_walks_started: usize,
    first_episodes: Vec<Episode>,
    /// The situations that the search interrupts with a fault.
    to_interrupt: Vec<SurveySituation>,
    state: SearchState,
    pool: &'a Pool,
    /// Whether `--stop-at-first` has stopped the pool. Any other stop is an interruption.
    has_stopped_at_finding: bool,
    /// The number of the next run of the search. The shards share one sequence of numbers.
    next_number: usize,
    comparisons_started: usize,
    pacing: Pacing,
    /// The duration of the longest run so far. A try is assumed to take as long.
    longest_run_ms: u64,
    /// Why no more runs can be started.
    failure: Option<Failure>,
}

/// Runs or resumes the exploration. Even if this fails, the campaign holds every run that has ended.
pub fn execute(campaign: &mut StoredCampaign, pool: &Pool, labs: Labs) -> Result<(), Failure> {
    let overtime = default_overtime(&campaign.plan);
    execute_with_overtime(campaign, pool, labs, overtime)
}

/// Runs or resumes the exploration. With a base, tries may go on for `overtime` past the budget to decide a finding.
pub fn execute_with_overtime(
    campaign: &mut StoredCampaign,
    pool: &Pool,
    labs: Labs,
    overtime: Duration,
) -> Result<(), Failure> {
    let mut explorer = Explorer::open(campaign, pool, labs)?;
    if explorer.exploration.base.is_some() {
        explorer.pacing = Pacing::new(overtime);
    }
    explorer.update_demand();
    // The explorer keeps the time itself, since images do not count against its budget.
    let outcome = pool.run_series(&mut explorer, None);
    let stored = explorer.finish();
    outcome.and(stored)
}

impl<'a> Explorer<'a> {
    fn open(campaign: &'a mut StoredCampaign, pool: &'a Pool, labs: Labs) -> Result<Self, Failure> {
        let (exploration, mut vocabulary) = super::open(&campaign.plan)?;
        let mut state = SearchState::of(campaign)?;
        if let Some(file) = &exploration.kept_file
            && !state.has_begun()
        {
            let mut earlier = SearchState::read(file, &state.knowledge.system)?.knowledge;
            earlier.carry_over();
            state = SearchState::carried(earlier);
        }
        let settings = &mut vocabulary.settings;
        settings.retain(|setting| !state.broken_settings.contains(&setting.label));
        let kept = &mut state.knowledge.kept;
        kept.retain(|kept| vocabulary.offers(&kept.episode));

        let checks_of_base = exploration
            .base
            .as_ref()
            .and_then(|base| base.checks.as_deref());
        let base_vocabulary = checks_of_base
            .map(|folder| vocabulary.on_base(folder))
            .transpose()?;

        let durations_ms = campaign.runs.values().map(|run| run.duration_ms);
        Ok(Self {
            next_number: first_free_number(campaign, &exploration),
            longest_run_ms: durations_ms.max().unwrap_or(0),
            survey: Survey::of(&campaign.plan, &vocabulary),
            to_interrupt: Survey::whole(&vocabulary, false).to_interrupt(&vocabulary),
            base_walks_started: 0,
            first_episodes: vocabulary.first_episodes(),
            recorder: CampaignRecorder::new(campaign, labs),
            pool,
            has_stopped_at_finding: false,
            comparisons_started: 0,
            pacing: Pacing::default(),
            failure: None,
            exploration,
            vocabulary,
            base_vocabulary,
            state,
        })
    }

    /// Each side is judged by its own checks.
    fn vocabulary_of(&self, side: Side) -> &Vocabulary {
        let of_base = self.base_vocabulary.as_ref().filter(|_| side == Side::Base);
        of_base.unwrap_or(&self.vocabulary)
    }

    /// Stores the state of the search. Returns the failure that ended the search, or else a failure to store.
    fn finish(self) -> Result<(), Failure> {
        let spent_ms = self.recorder.spent_ms();
        let is_cut_survey = is_alone(&self.exploration)
            && !self.has_stopped_at_finding
            && self.state.survey.next_walk(&self.survey, &[]).is_some();
        let campaign = self.recorder.campaign;
        campaign.plan.spent_ms = spent_ms;
        let was_interrupted = self.pool.is_stopped() && !self.has_stopped_at_finding;
        campaign.plan.state = if was_interrupted || self.failure.is_some() {
            CampaignState::Unfinished
        } else if is_cut_survey {
            CampaignState::BudgetSpent
        } else {
            CampaignState::Complete
        };
        let mut stored = self.state.store(campaign, &self.vocabulary);
        if let Some(file) = &self.exploration.kept_file {
            let written = SearchState::carried(self.state.knowledge).write(file);
            stored = stored.and(written);
        }
        match self.failure {
            Some(failure) => Err(failure),
            None => stored,
        }
    }

    /// The runs of the search that have ended, including those that were deleted because they showed nothing new.
    fn ended_runs(&self) -> usize {
        let campaign = &self.recorder.campaign;
        let exploration = campaign.plan.exploration.as_ref();
        let deleted = exploration.map_or(0, |exploration| exploration.omitted.counts.planned);
        campaign.runs.len() + deleted
    }

    /// Whether no run has reached a verdict yet. A run is deleted only if it has a verdict.
    fn has_no_verdict(&self) -> bool {
        let runs = &self.recorder.campaign.runs;
        runs.len() == self.ended_runs() && runs.values().all(|run| run.verdict.is_none())
    }

    /// Whether searching is pointless, because the change seems to form no cluster. Only the comparison goes on.
    fn is_blocked(&self) -> bool {
        self.state.findings.iter().any(SearchFinding::never_forms) && self.has_no_verdict()
    }
}

/// The number of the shard's next run. Shard 2 of 3 makes the runs 2, 5, 8 and so on.
fn first_free_number(campaign: &StoredCampaign, exploration: &Exploration) -> usize {
    let shard = campaign.plan.shard.unwrap_or(ONLY_SHARD);
    let stored = campaign.runs.keys().copied();
    // Runs count from 1, and the plan stores 0 until a run has been deleted.
    let last_deleted = Some(exploration.omitted.last_number).filter(|number| *number > 0);
    match stored.chain(last_deleted).max() {
        Some(last) => last + shard.of,
        None => shard.number,
    }
}

impl Series for Explorer<'_> {
    type Key = ExplorerTask;

    fn next(&mut self, running: &[&ExplorerTask]) -> Option<(ExplorerTask, RunRequest)> {
        if self.failure.is_some() {
            return None;
        }
        let task = self.next_task(running)?;
        match self.request_for(&task) {
            Ok(request) => Some((task, request)),
            Err(failure) => {
                self.failure = Some(failure);
                None
            }
        }
    }

    fn record(&mut self, task: ExplorerTask, child: ChildEnd) -> Result<(), Failure> {
        let end = &child.finished;
        // The run has its own copy of the scenario, and a file that stays does no harm.
        let _ = fs::remove_file(self.scenario_path(&task));
        self.charge_old_try(&task, end);
        if end.was_cut {
            return Ok(());
        }
        // A walk of the survey takes far longer than any try.
        if end.exit != Exit::HarnessFailure && task.trial().as_walk().is_none() {
            self.longest_run_ms = self.longest_run_ms.max(length::ms(end.elapsed));
        }
        let findings_before = self.state.new_findings();
        self.record_task(task, &child)?;
        self.update_demand();
        if self.exploration.stops_at_first && self.state.new_findings() > findings_before {
            self.has_stopped_at_finding = true;
            self.pool.stop();
        }
        let (state, vocabulary) = (&self.state, &self.vocabulary);
        self.recorder.write_page_if_due(|campaign| {
            state.store(campaign, vocabulary)?;
            campaign.save_plan()
        })
    }

    fn runs_to_cut(&mut self, running: &[&ExplorerTask]) -> Vec<usize> {
        self.tasks_to_cut(running)
    }

    fn record_image_time(&mut self, time: Duration) {
        self.recorder.exclude(time);
    }

    fn status(&self, running: &[&ExplorerTask]) -> String {
        let reached = &self.state.knowledge.reached;
        format!(
            "explore: {} runs, {} running; {} states, {} functions; {} failures",
            self.ended_runs(),
            running.len(),
            reached.states.len(),
            reached.functions.len(),
            self.state.findings.len()
        )
    }
}
