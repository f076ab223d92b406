//! How many runs have reached each changed line, to tell which lines say something about a failure.
//!
//! A line counts only if it ran during the load. Every run forms a cluster, and most end with a join and a removal, so
//! the other phases do not distinguish runs.

use std::collections::{BTreeMap, BTreeSet};

use harness_run::{coverage::lines::ReachedLines, load::LoadedRun};
use serde::{Deserialize, Serialize};

use super::{clues::Clues, site::Phases};

/// A line that more of the runs reach than this says nothing about one of them. It is less than all runs, since a run
/// that fails early misses even the commonest lines.
const COMMON_PERCENT: u64 = 80;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LineCounts {
    /// The runs in which lines were watched.
    runs: u32,
    /// By the name that the line has in a trigger.
    lines: BTreeMap<String, LineCount>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct LineCount {
    runs: u32,
}

impl LineCounts {
    pub fn is_empty(&self) -> bool {
        self.runs == 0
    }

    pub fn count(&mut self, run: &LoadedRun) {
        let lines = ReachedLines::read(&run.folder).ok().flatten();
        let Some(mut lines) = lines.filter(|lines| !lines.watched.is_empty()) else {
            return;
        };
        let phases = Phases::of(run);
        lines
            .reached
            .retain(|line| line.is_hot || line.at_ns.iter().any(|at_ns| phases.is_in_load(*at_ns)));
        self.add_run(
            lines
                .reached
                .iter()
                .map(|line| line.place.trigger())
                .collect(),
        );
    }

    fn add_run(&mut self, reached: BTreeSet<String>) {
        self.runs = self.runs.saturating_add(1);
        for line in reached {
            let count = self.lines.entry(line).or_default();
            count.runs = count.runs.saturating_add(1);
        }
    }

    /// Whether the change touches a failure's code: a changed function is in its backtrace, or a changed line that not
    /// every run reaches ran near its witness.
    pub fn touches(&self, clues: &Clues) -> bool {
        let is_rare = |line: &String| {
            let runs = self.lines.get(line).map_or(0, |count| count.runs);
            100 * u64::from(runs) <= COMMON_PERCENT * u64::from(self.runs)
        };
        clues.names_changed_function || clues.lines.iter().any(is_rare)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_that_some_runs_miss_ties_a_failure_to_the_change() {
        let mut counts = LineCounts::default();
        counts.add_run(["always", "once"].map(str::to_owned).into());
        counts.add_run(["always"].map(str::to_owned).into());
        let touches = |line: &str| {
            counts.touches(&Clues {
                lines: [line.to_owned()].into(),
                ..Clues::default()
            })
        };
        assert!(touches("once") && !touches("always"));
    }
}
