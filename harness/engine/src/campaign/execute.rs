//! Makes the runs of a campaign that have no verdict yet, in a pool of labs and within the time budget.

use std::{
    collections::{BTreeMap, VecDeque},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use harness_core::{exit::Exit, length, seed::Seed, verdict::Verdict};
use harness_report::campaign::{
    CampaignPlan, CampaignRun, CampaignState, PlannedRun, text::duration,
};
use harness_run::{clock, load::LoadedRun, store::RunFolder};

use super::{
    plan,
    stored::{StoredCampaign, copy_verdict},
};
use crate::{
    failure::Failure,
    observer,
    pool::{Finished, Labs, Pool, Series},
    request::RunRequest,
    results::signatures::{command_line, without_defaults},
};

/// The page is written after a run if it is this many times as old as writing it took.
const PAGE_PAUSE_FACTOR: u32 = 10;
/// After this many errors in a row, the machine is taken to be broken.
const MAX_ERRORS_IN_A_ROW: usize = 10;

struct Scheduler<'a> {
    campaign: &'a mut StoredCampaign,
    waiting: VecDeque<(usize, PlannedRun)>,
    /// By configuration, the shortest of its judged runs.
    shortest_ms: BTreeMap<usize, u64>,
    planned: usize,
    ended: usize,
    errors_in_a_row: usize,
    started: Instant,
    spent_before_ms: u64,
    page_due: Instant,
    labs: Labs,
}

/// Also after a failure, the campaign holds every run that ended.
pub fn execute(campaign: &mut StoredCampaign, pool: &Pool, labs: Labs) -> Result<(), Failure> {
    let mut scheduler = Scheduler::new(campaign, labs);
    let budget = scheduler.left_ms().map(Duration::from_millis);
    let outcome = pool.drive(&mut scheduler, budget);
    scheduler.campaign.plan.spent_ms = scheduler.spent_ms();
    scheduler.campaign.plan.state = match pool.is_stopped() {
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
            errors_in_a_row: 0,
            started: Instant::now(),
            spent_before_ms: campaign.spent_ms(),
            page_due: Instant::now(),
            labs,
            campaign,
        }
    }

    fn spent_ms(&self) -> u64 {
        self.spent_before_ms
            .saturating_add(length::ms(self.started.elapsed()))
    }

    fn left_ms(&self) -> Option<u64> {
        Some(
            self.campaign
                .plan
                .budget_ms?
                .saturating_sub(self.spent_ms()),
        )
    }

    fn add(&mut self, mut run: CampaignRun) -> Result<(), Failure> {
        run.spent_ms = self.spent_ms();
        let results = self.campaign.results();
        self.campaign.known.observe(&mut run, results);
        self.ended += 1;
        self.errors_in_a_row = run.verdict.map_or(self.errors_in_a_row + 1, |_| 0);
        note_duration(&mut self.shortest_ms, &run);
        let mut lines = vec![format!(
            "{:7}  [{}/{}]  {} · seed {} · {}",
            run.outcome(),
            self.ended,
            self.planned,
            self.campaign.plan.configurations[run.configuration].label,
            run.seed,
            duration(run.duration_ms)
        )];
        lines.extend(run.reason.clone());
        lines.extend(run.signatures.iter().map(|signature| {
            let status = self
                .campaign
                .known
                .find(&run, signature)
                .map_or("new", |_| "known");
            format!("{status} {} {}", signature.id, signature.words)
        }));
        self.campaign.append(run)?;
        observer::note(&lines.join("\n"));
        if self.errors_in_a_row == MAX_ERRORS_IN_A_ROW {
            return Err(Failure::harness(format!(
                "{MAX_ERRORS_IN_A_ROW} runs in a row ended with an error; fix its cause (harness doctor may find it), then resume"
            )));
        }
        let now = Instant::now();
        if now >= self.page_due {
            self.campaign.write_reports()?;
            self.page_due = now + now.elapsed() * PAGE_PAUSE_FACTOR;
        }
        Ok(())
    }
}

impl Series for Scheduler<'_> {
    type Key = CampaignRun;

    /// Skips runs that are known to take longer than the budget has left.
    fn next(&mut self, _running: &[&CampaignRun]) -> Option<(CampaignRun, RunRequest)> {
        let left_ms = self.left_ms().unwrap_or(u64::MAX);
        let fits = |run: &PlannedRun| {
            self.shortest_ms
                .get(&run.configuration)
                .copied()
                .unwrap_or(0)
                < left_ms
        };
        let (number, planned) =
            std::iter::from_fn(|| self.waiting.pop_front()).find(|(_, run)| fits(run))?;
        let plan = &self.campaign.plan;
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
            request.with("results", self.campaign.results().to_string_lossy()),
        ))
    }

    fn record(&mut self, run: CampaignRun, end: Finished) -> Result<(), Failure> {
        // A run that was cut short says nothing about rates; resuming makes it again.
        if end.was_cut {
            return Ok(());
        }
        self.add(completed(run, &end, &self.campaign.plan))?;
        if end.exit == Exit::LabDirty && !matches!(self.labs, Labs::PerSlot { .. }) {
            return Err(Failure {
                exit: Exit::LabDirty,
                message: "faults are left on the nodes; harness lab heal, then resume".to_owned(),
            });
        }
        Ok(())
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

fn completed(mut run: CampaignRun, end: &Finished, plan: &CampaignPlan) -> CampaignRun {
    run.duration_ms = length::ms(end.elapsed);
    if let Some(folder) = &end.folder
        && let Ok(stored) = LoadedRun::load_without_history(RunFolder::at(folder))
    {
        copy_verdict(&stored, &mut run);
        let files = plan::files(&plan.configurations[run.configuration], plan.lab.as_deref());
        let arguments = with_original_files(stored.meta.repeat.clone(), &files);
        run.command = command_line(&without_defaults(&stored.meta, &arguments));
        run.folder = Some(within_results(folder).display().to_string());
    }
    // A witness stands even if the harness failed afterwards; no other verdict does.
    if !end.is_judged() || run.verdict.is_none() {
        run.verdict = run.verdict.filter(|verdict| *verdict == Verdict::Invalid);
        run.reason = Some(end.error.clone());
    }
    run
}

/// `runs/KIND/ID`.
fn within_results(folder: &Path) -> PathBuf {
    let parts: Vec<_> = folder.iter().collect();
    Path::new("runs").join(
        parts[parts.len().saturating_sub(2)..]
            .iter()
            .collect::<PathBuf>(),
    )
}

/// A run's own command names the copies in its folder. Paths from the current folder are shorter, and work in
/// another checkout after the CI machine is gone.
fn with_original_files(
    mut arguments: Vec<String>,
    files: &BTreeMap<String, String>,
) -> Vec<String> {
    let here = format!("{}/", super::absolute(Path::new(".")).display());
    for (name, value) in files {
        let flag = arguments
            .iter()
            .position(|it| it.strip_prefix("--") == Some(name.as_str()));
        if let Some(argument) = flag.and_then(|at| arguments.get_mut(at + 1)) {
            let (mark, path) = value.split_at(usize::from(value.starts_with('@')));
            *argument = format!("{mark}{}", path.strip_prefix(&here).unwrap_or(path));
        }
    }
    arguments
}
