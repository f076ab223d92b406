//! What an exploration adds to a campaign: how its episodes are drawn, what they reached, and its findings.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};

use super::{
    CampaignRun, RunCounts,
    comparison::{Answer, Base, Comparison},
};
use crate::rate::Rate;

/// A curve is thinned out to about this many points, which is all that its small drawing can show.
const CURVE_POINTS: usize = 200;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// Varies the episodes that reached something new.
    #[default]
    Guided,
    /// Draws each episode anew, from the same changes, faults and triggers.
    Random,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RunKind {
    Episodes,
    Plays,
    Lanes,
    /// The fixed list of an operator's situations. It has no share of the time: it comes first, and runs to its end.
    Survey,
}

/// How many runs of one kind were made, and how much of the labs' time they took.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Spending {
    pub runs: u64,
    pub spent_ms: u64,
}

impl Spending {
    pub fn add(&mut self, runs: u64, spent_ms: u64) {
        self.runs = self.runs.saturating_add(runs);
        self.spent_ms = self.spent_ms.saturating_add(spent_ms);
    }
}

/// Something rare that raft must handle, with the number of runs that reached it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Situation {
    pub words: String,
    pub runs: u64,
}

impl Situation {
    pub fn new(words: &str, runs: u64) -> Self {
        Self {
            words: words.to_owned(),
            runs,
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Exploration {
    pub strategy: Strategy,
    pub seed: u64,
    /// Whether new findings are replayed and shrunk.
    pub shrinks: bool,
    /// The kinds of faults to inject; empty for the default kinds.
    pub faults: Vec<String>,
    /// The limit on the episodes of all shards together.
    pub max_episodes: Option<usize>,
    /// Carries the kept episodes from one exploration to the next.
    pub kept_file: Option<PathBuf>,
    /// The kinds of runs to make; empty for all kinds.
    #[serde(default)]
    pub kinds: Vec<RunKind>,
    /// Whether the first new finding ends it.
    #[serde(default)]
    pub stops_at_first: bool,
    /// The timers among its options that the user did not give, which settings may vary.
    #[serde(default)]
    pub short_timers: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<Base>,
    #[serde(default)]
    pub omitted: OmittedEpisodes,
    #[serde(flatten)]
    pub result: ExplorationResult,
}

/// Episodes that are only counted, since they showed nothing that recorded ones do not.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OmittedEpisodes {
    pub counts: RunCounts,
    /// How many showed each signature, by its id.
    pub signatures: BTreeMap<String, usize>,
    pub last_number: usize,
}

impl OmittedEpisodes {
    pub fn add(&mut self, run: &CampaignRun) {
        self.counts.planned += 1;
        self.counts.add(run);
        self.last_number = self.last_number.max(run.number);
        for signature in &run.signatures {
            *self.signatures.entry(signature.id.clone()).or_default() += 1;
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.counts.merge(other.counts);
        self.last_number = self.last_number.max(other.last_number);
        for (id, count) in &other.signatures {
            let own = self.signatures.entry(id.clone()).or_default();
            *own = own.saturating_add(*count);
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExplorationResult {
    pub curves: Vec<Curve>,
    /// Episodes that are kept to be varied.
    pub kept: usize,
    /// Functions that were watched.
    pub watched: usize,
    pub never_entered: Vec<String>,
    pub findings: Vec<FindingSummary>,
    /// What could not be watched or tried.
    pub notes: Vec<String>,
    #[serde(default)]
    pub spent: BTreeMap<RunKind, Spending>,
    /// Empty if the system has no files of raft that the harness reads.
    #[serde(default)]
    pub situations: Vec<Situation>,
}

/// How much of one kind of feedback was reached over time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Curve {
    pub name: String,
    /// Each is a second and the count by then. The count at 0 is from earlier explorations.
    pub points: Vec<(u64, usize)>,
}

/// The first of the signatures that differ only in their crash point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindingSummary {
    pub id: String,
    pub words: String,
    pub is_known: bool,
    pub found_ms: u64,
    #[serde(default)]
    pub checker: String,
    /// The smallest episode that failed in this way.
    pub episode: String,
    /// How often replays on fresh clusters reproduced it.
    pub rate: Rate,
    pub is_shrunk: bool,
    pub scenario: PathBuf,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
}

impl Curve {
    /// Takes the second at which each item was first seen, and thins these out to about `CURVE_POINTS` points.
    pub fn new(name: &str, first_seen_s: impl Iterator<Item = u64>) -> Self {
        let mut times_s = Vec::from_iter(first_seen_s);
        times_s.sort_unstable();
        let step_s = times_s.last().map_or(0, |last| last / CURVE_POINTS as u64) + 1;
        let mut points: Vec<(u64, usize)> = vec![(0, 0)];
        for (at_s, count) in times_s.into_iter().zip(1..) {
            points.pop_if(|last| last.0.div_ceil(step_s) == at_s.div_ceil(step_s));
            points.push((at_s, count));
        }
        Self {
            name: name.to_owned(),
            points,
        }
    }

    pub fn total(&self) -> usize {
        self.points.last().map_or(0, |last| last.1)
    }
}

impl FindingSummary {
    /// `None` in an exploration without a base.
    pub fn answer(&self) -> Option<Answer> {
        self.comparison.map(|comparison| comparison.answer)
    }

    /// Whether the change may have caused it, and no known defect explains it.
    pub fn is_unexplained(&self) -> bool {
        self.answer() == Some(Answer::Undecided) && !self.is_known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_curve_counts_what_was_reached_by_each_time() {
        let curve = Curve::new("states", [30, 0, 10, 10, 0].into_iter());
        assert_eq!(curve.points, [(0, 2), (10, 4), (30, 5)]);
        assert_eq!(curve.path(&60_000), "M0 100H0V60H50V20H150V0H300");
        let long = Curve::new("states", 1..=20_000);
        assert!(long.points.len() <= CURVE_POINTS + 2 && long.total() == 20_000);
    }
}
