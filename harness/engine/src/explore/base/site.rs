//! Where in its scenario a run passed a function or a line, so that another run can wait there with a fault.

use harness_run::{
    coverage::Entered,
    load::LoadedRun,
    scenario::{Scenario, outcome::StepLog},
};
use harness_workloads::scenario::WrittenStep;
use serde::{Deserialize, Serialize};

use crate::explore::random::{episode::Cue, feedback::Point};

/// A point, for a trigger that is set at the start of a phase. The phases are the rounds of an episode, or the moves of
/// a play. A run of lanes has only one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    pub phase: usize,
    pub point: Point,
}

/// When the phases of a scenario ran, and on which nodes.
pub struct Phases {
    pub starts_ns: Vec<i64>,
    /// The end of the load.
    pub end_ns: i64,
    pub nodes: Vec<String>,
}

/// The times at which a node passed a function or a line, in order.
pub struct Passes<'a> {
    /// As a trigger names it.
    pub name: &'a str,
    pub node: &'a str,
    pub process: Option<&'a str>,
    pub at_ns: &'a [i64],
}

/// A time of a run, for comparing with the negative times of its forming.
pub fn signed(at_ns: u64) -> i64 {
    i64::try_from(at_ns).unwrap_or(i64::MAX)
}

impl Phases {
    /// A run whose scenario cannot be read has no phases.
    pub fn of(run: &LoadedRun) -> Self {
        let scenario = Scenario::of_run(&run.folder, &run.meta).ok().flatten();
        let steps = scenario.as_ref().map(|scenario| &scenario.written().steps);
        let log = StepLog::read(&run.folder).ok().flatten();
        let records = log.unwrap_or_default().steps;
        let mut starts_ns = Vec::from_iter(steps.is_some_and(Vec::is_empty).then_some(0));
        let mut position = 0;
        for step in steps.into_iter().flatten() {
            let record = records.get(position).filter(|_| step.phase.is_some());
            starts_ns.extend(record.map(|record| signed(record.start_ns)));
            position += unrolled_steps(step);
        }
        let load = run.meta.phases.iter().find(|phase| phase.name == "load");
        Self {
            starts_ns,
            end_ns: load.and_then(|load| load.end_ns).unwrap_or(i64::MAX),
            nodes: Vec::from_iter(run.meta.nodes.iter().map(|node| node.name.clone())),
        }
    }

    pub fn is_in_load(&self, at_ns: i64) -> bool {
        (0..self.end_ns).contains(&at_ns)
    }

    /// The site of the pass at this time. `None` if that is in no phase.
    pub fn site_of(&self, passes: &Passes<'_>, at_ns: i64) -> Option<Site> {
        if !self.is_in_load(at_ns) {
            return None;
        }
        let phase = self.starts_ns.iter().rposition(|start| *start <= at_ns)?;
        let in_phase = self.starts_ns[phase]..=at_ns;
        let nth = passes
            .at_ns
            .iter()
            .filter(|at| in_phase.contains(at))
            .count();
        let point = self.point_of(passes, nth.max(1) as u64)?;
        Some(Site { phase, point })
    }

    pub fn point_of(&self, passes: &Passes<'_>, nth: u64) -> Option<Point> {
        Some(Point {
            node: self.nodes.iter().position(|name| name == passes.node)?,
            cue: Cue::Entry(passes.name.to_owned(), nth),
            process: passes.process.map(str::to_owned),
        })
    }

    pub fn site_of_entry(&self, entered: &Entered, at_ns: i64) -> Option<Site> {
        let times_ns = Vec::from_iter(entered.at_ns.iter().copied().map(signed));
        let passes = Passes {
            name: &entered.name,
            node: &entered.node,
            process: entered.process.as_deref(),
            at_ns: &times_ns,
        };
        self.site_of(&passes, at_ns)
    }
}

/// The number of records that the step leaves in the log of steps.
fn unrolled_steps(step: &WrittenStep) -> usize {
    match step.repeat {
        Some(times) => times * step.steps.iter().map(unrolled_steps).sum::<usize>(),
        None => 1,
    }
}
