//! When an exploration ends, and which of its runs are cut short before that.
//!
//! The search ends with the budget. The tries of a finding that may be the change's go on for the overtime.

use std::time::Duration;

use harness_core::length;

use super::{Explorer, ExplorerTask};
use crate::{
    explore::base::schedule::{self, Demand, LabsToFree},
    observer,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Period {
    Budget,
    Overtime,
    Over,
}

/// What the explorer needs in order to cut runs.
#[derive(Default)]
pub(super) struct Pacing {
    overtime_ms: u64,
    has_announced_overtime: bool,
    /// The demand of the findings when it was last looked at.
    demand: Demand,
    /// How many runs of the search are to give way to tries.
    labs_to_free: LabsToFree,
}

impl Pacing {
    pub fn new(overtime: Duration) -> Self {
        Self {
            overtime_ms: length::ms(overtime),
            ..Self::default()
        }
    }
}

impl Explorer<'_> {
    pub(super) fn period(&self) -> Period {
        let budget_ms = self.recorder.campaign.plan.budget_ms.unwrap_or(u64::MAX);
        match self.recorder.spent_ms().checked_sub(budget_ms) {
            None => Period::Budget,
            Some(beyond_ms) if beyond_ms < self.pacing.overtime_ms => Period::Overtime,
            Some(_) => Period::Over,
        }
    }

    /// Looks whether the task that has just been recorded calls for more labs.
    pub(super) fn update_demand(&mut self) {
        let demand = Demand::of(&self.state.findings);
        let pacing = &mut self.pacing;
        pacing.labs_to_free = pacing.labs_to_free.max(demand.labs_to_free(pacing.demand));
        pacing.demand = demand;
    }

    /// The positions of the running tasks that are no longer worth their labs.
    pub(super) fn tasks_to_cut(&mut self, running: &[&ExplorerTask]) -> Vec<usize> {
        let period = self.period();
        let (mut cut, mut searching) = (Vec::new(), Vec::new());
        for (position, task) in running.iter().enumerate() {
            match self.is_try_wanted(task, period) {
                None => searching.push(position),
                Some(false) => cut.push(position),
                Some(true) if period == Period::Overtime => self.announce_overtime(),
                Some(true) => {}
            }
        }
        // A budget that is too short for this system still gives one run's verdict.
        let is_search_over = period != Period::Budget && self.ended_runs() > 0;
        match std::mem::take(&mut self.pacing.labs_to_free) {
            _ if is_search_over => cut.extend(searching),
            LabsToFree::All => cut.extend(searching),
            LabsToFree::One => cut.extend(youngest_drawn_run(running)),
            LabsToFree::None => {}
        }
        cut
    }

    /// `None` if the task is no try that compares a finding with the base.
    fn is_try_wanted(&self, task: &ExplorerTask, period: Period) -> Option<bool> {
        let findings = &self.state.findings;
        let (claim, can_add_evidence) = match task {
            ExplorerTask::Compare { trial, claim, .. } => {
                (claim, schedule::is_still_wanted(findings, trial))
            }
            ExplorerTask::Vary { claim, .. } => (claim, true),
            _ => return None,
        };
        let has_time = match period {
            Period::Budget => true,
            Period::Overtime => claim.gets_overtime() && !schedule::is_change_blamed(findings),
            Period::Over => false,
        };
        Some(can_add_evidence && has_time)
    }

    fn announce_overtime(&mut self) {
        if !std::mem::replace(&mut self.pacing.has_announced_overtime, true) {
            let overtime = length::write(Duration::from_millis(self.pacing.overtime_ms));
            observer::note(&format!(
                "the budget is spent; only the tries of undecided failures go on, for at most {overtime} past it"
            ));
        }
    }
}

/// The position of the run that loses the least if it is cut. A walk of the survey would have to start again.
fn youngest_drawn_run(running: &[&ExplorerTask]) -> Option<usize> {
    let tasks = running.iter().enumerate();
    let numbered = tasks.filter_map(|(position, task)| match task {
        ExplorerTask::Search { run, trial } if trial.as_walk().is_none() => {
            Some((run.number, position))
        }
        _ => None,
    });
    numbered.max().map(|(_, position)| position)
}
