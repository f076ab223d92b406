//! Makes the runs of a campaign that have no verdict yet, in a pool of labs and within the time budget.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use harness_core::seed::Seed;
use harness_report::campaign::{CampaignRun, CampaignState, PlannedRun};
use harness_run::clock;

use super::{
    plan,
    record::{Recorder, completed},
    stored::StoredCampaign,
};
use crate::{
    explore,
    failure::Failure,
    pool::{Finished, Labs, Pool, Series},
    request::RunRequest,
    results::signatures::command_line,
};

struct Scheduler<'a> {
    recorder: Recorder<'a>,
    waiting: VecDeque<(usize, PlannedRun)>,
    /// By configuration, the shortest of its judged runs.
    shortest_ms: BTreeMap<usize, u64>,
    planned: usize,
    ended: usize,
}

/// Also after a failure, the campaign holds every run that ended.
pub fn execute(campaign: &mut StoredCampaign, pool: &Pool, labs: Labs) -> Result<(), Failure> {
    if campaign.plan.exploration.is_some() {
        return explore::execute(campaign, pool, labs);
    }
    let mut scheduler = Scheduler::new(campaign, labs);
    let budget = scheduler.recorder.left_ms().map(Duration::from_millis);
    let outcome = pool.drive(&mut scheduler, budget);
    scheduler.recorder.campaign.plan.spent_ms = scheduler.recorder.spent_ms();
    scheduler.recorder.campaign.plan.state = match pool.is_stopped() {
        _ if scheduler.ended == scheduler.planned => CampaignState::Complete,
        true => CampaignState::Unfinished,
        false => CampaignState::BudgetSpent,
    };
    outcome
}

impl<'a> Scheduler<'a> {
    fn new(campaign: &'a mut StoredCampaign, labs: Labs) -> Self {
        let mut waiting: VecDeque<_> = campaign.plan.own_runs().collect();
        let planned = waiting.len();
        waiting.retain(|(number, _)| {
            campaign
                .runs
                .get(number)
                .is_none_or(|run| run.verdict.is_none())
        });
        let mut shortest_ms = BTreeMap::new();
        for run in campaign.runs.values() {
            note_duration(&mut shortest_ms, run);
        }
        Self {
            shortest_ms,
            planned,
            ended: planned - waiting.len(),
            waiting,
            recorder: Recorder::new(campaign, labs),
        }
    }
}

impl Series for Scheduler<'_> {
    type Key = CampaignRun;

    /// Skips runs that are known to take longer than the budget has left.
    fn next(&mut self, _running: &[&CampaignRun]) -> Option<(CampaignRun, RunRequest)> {
        let left_ms = self.recorder.left_ms().unwrap_or(u64::MAX);
        let fits = |run: &PlannedRun| {
            self.shortest_ms
                .get(&run.configuration)
                .copied()
                .unwrap_or(0)
                < left_ms
        };
        let (number, planned) =
            std::iter::from_fn(|| self.waiting.pop_front()).find(|(_, run)| fits(run))?;
        let plan = &self.recorder.campaign.plan;
        let request = plan::request(
            &plan.configurations[planned.configuration],
            planned.seed,
            plan.lab.as_deref(),
        );
        let run = CampaignRun {
            number,
            configuration: planned.configuration,
            seed: Seed(planned.seed).to_string(),
            command: command_line(&request.arguments()),
            started_wall_ns: clock::wall_ns(),
            ..CampaignRun::default()
        };
        Some((
            run,
            request.with(
                "results",
                self.recorder.campaign.results().to_string_lossy(),
            ),
        ))
    }

    fn record(&mut self, run: CampaignRun, end: Finished) -> Result<(), Failure> {
        // A run that was cut short says nothing about rates; resuming makes it again.
        if end.was_cut {
            return Ok(());
        }
        let run = completed(run, &end, &self.recorder.campaign.plan);
        self.ended += 1;
        note_duration(&mut self.shortest_ms, &run);
        let heading = format!("[{}/{}]", self.ended, self.planned);
        self.recorder.add(run, &heading, false, &end)?;
        self.recorder.write_page_if_due(|_| Ok(()))
    }

    fn status(&self, running: &[&CampaignRun]) -> String {
        format!(
            "campaign: {} of {} runs ended, {} running",
            self.ended,
            self.planned,
            running.len()
        )
    }
}

fn note_duration(shortest_ms: &mut BTreeMap<usize, u64>, run: &CampaignRun) {
    if run.verdict.is_some() {
        let shortest = shortest_ms.entry(run.configuration).or_insert(u64::MAX);
        *shortest = run.duration_ms.min(*shortest);
    }
}
