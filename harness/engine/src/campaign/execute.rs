//! Makes the runs of a campaign that have no verdict yet, in a pool of labs and within the time budget.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use harness_core::{
    campaign::{CampaignRun, CampaignState, PlannedRun},
    seed::Seed,
};
use harness_run::clock;

use super::plan;
use crate::{
    explore,
    failure::Failure,
    pool::{ChildEnd, Labs, Pool, series::Series},
    request::RunRequest,
    results::signatures::command_line,
    stored_campaign::{
        StoredCampaign,
        recorder::{CampaignRecorder, completed},
    },
};

struct Scheduler<'a> {
    recorder: CampaignRecorder<'a>,
    /// The runs that have not started, each with its number.
    waiting: VecDeque<(usize, PlannedRun)>,
    /// By configuration, the shortest of its judged runs.
    shortest_ms: BTreeMap<usize, u64>,
    planned: usize,
    ended: usize,
}

/// Continues a campaign or an exploration. Even after a failure, `campaign` holds every run that ended.
pub fn execute(campaign: &mut StoredCampaign, pool: &Pool, labs: Labs) -> Result<(), Failure> {
    if campaign.plan.exploration.is_some() {
        return explore::execute(campaign, pool, labs);
    }
    let mut scheduler = Scheduler::new(campaign, labs);
    let budget = scheduler.recorder.left_ms().map(Duration::from_millis);
    let outcome = pool.run_series(&mut scheduler, budget);
    scheduler.recorder.campaign.plan.spent_ms = scheduler.recorder.spent_ms();
    scheduler.recorder.campaign.plan.state = if scheduler.ended == scheduler.planned {
        CampaignState::Complete
    } else if pool.is_stopped() {
        CampaignState::Unfinished
    } else {
        CampaignState::BudgetSpent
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
            recorder: CampaignRecorder::new(campaign, labs),
        }
    }

    /// Takes the next waiting run. Runs that are known to take longer than the budget has left are dropped.
    fn take_next_that_fits(&mut self) -> Option<(usize, PlannedRun)> {
        let left_ms = self.recorder.left_ms().unwrap_or(u64::MAX);
        loop {
            let (number, run) = self.waiting.pop_front()?;
            let needed_ms = self.shortest_ms.get(&run.configuration).copied();
            if needed_ms.unwrap_or(0) < left_ms {
                return Some((number, run));
            }
        }
    }
}

impl Series for Scheduler<'_> {
    type Key = CampaignRun;

    fn next(&mut self, _running: &[&CampaignRun]) -> Option<(CampaignRun, RunRequest)> {
        let (number, planned) = self.take_next_that_fits()?;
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
        let results = self.recorder.campaign.results().to_string_lossy();
        Some((run, request.with("results", results)))
    }

    fn record(&mut self, run: CampaignRun, child: ChildEnd) -> Result<(), Failure> {
        let end = child.finished;
        // A run that was cut short says nothing about rates; resuming makes it again.
        if end.was_cut {
            return Ok(());
        }
        let run = completed(run, &end);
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
