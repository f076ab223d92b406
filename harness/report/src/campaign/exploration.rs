//! What an exploration adds to a campaign: how its episodes are drawn, what they reached, and its findings.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use harness_core::rate::Rate;
use serde::{Deserialize, Serialize};

use super::{
    CampaignRun, RunCounts, SignatureGroup,
    comparison::{Answer, Base, Comparison},
    text::duration,
};
use crate::{number, text::shell_word};

/// Points of one curve, at most.
const CURVE_POINTS: usize = 200;
/// The size of a curve's drawing, as in the template.
const WIDTH: u64 = 300;
const HEIGHT: usize = 100;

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
}

/// What the runs of one kind have had of the labs.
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
    /// Empty for the default kinds.
    pub faults: Vec<String>,
    /// Of all shards together.
    pub max_episodes: Option<usize>,
    /// Carries the kept episodes from one exploration to the next.
    pub kept_file: Option<PathBuf>,
    /// Empty for all.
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
    /// The smallest one that failed so.
    pub episode: String,
    /// Of the replays on fresh clusters.
    pub rate: Rate,
    pub is_shrunk: bool,
    pub scenario: PathBuf,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
}

impl Curve {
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

    /// An SVG path of steps, up to the end of the exploration.
    pub fn path(&self, spent_ms: &u64) -> String {
        let x = |at_s: u64| (at_s.saturating_mul(1000 * WIDTH) / spent_ms.max(&1)).min(WIDTH);
        let y = |count: usize| {
            HEIGHT - (count.saturating_mul(HEIGHT) / self.total().max(1)).min(HEIGHT)
        };
        let steps = self
            .points
            .iter()
            .map(|(at_s, count)| format!("H{}V{}", x(*at_s), y(*count)));
        format!("M0 {HEIGHT}{}H{WIDTH}", String::from_iter(steps))
    }
}

impl ExplorationResult {
    /// The known signatures may have changed since a finding was made.
    pub(super) fn update_known(&mut self, groups: &[SignatureGroup]) {
        let mut distinct = BTreeSet::new();
        self.findings.retain_mut(|finding| {
            if let Some(group) = groups.iter().find(|it| it.id == finding.id) {
                let is_still_known = finding.is_known && !group.known_runs.is_empty();
                finding.is_known = group.known.is_some() || is_still_known;
            }
            distinct.insert((finding.id.clone(), finding.is_known))
        });
    }

    /// The runs of each kind, and the situations that none of them reached.
    pub(super) fn facts(&self) -> Vec<String> {
        let spent = self.spent.iter().map(|(kind, spent)| {
            let noun = match kind {
                RunKind::Episodes => "episode",
                RunKind::Plays => "play",
                RunKind::Lanes => "lane run",
            };
            format!(
                "{} in {}",
                number::counted(spent.runs, noun),
                duration(spent.spent_ms)
            )
        });
        let never = self
            .situations
            .iter()
            .filter(|situation| situation.runs == 0)
            .map(|situation| situation.words.clone());
        let lists = [
            ("time of the labs", Vec::from_iter(spent)),
            ("never reached", never.collect()),
        ];
        let lists = lists.iter().filter(|(_, items)| !items.is_empty());
        lists
            .map(|(heading, items)| format!("{heading}: {}", items.join(", ")))
            .collect()
    }

    /// For example `reached 120 states of membership, 80 functions; 31 episodes kept`.
    pub fn reached(&self) -> String {
        let curves = self.curves.iter();
        let each = curves.map(|it| format!("{} {}", number::count(it.total() as u64), it.name));
        let kept = number::counted(self.kept as u64, "episode");
        format!("reached {}; {kept} kept", Vec::from_iter(each).join(", "))
    }
}

impl FindingSummary {
    pub fn status(&self) -> &'static str {
        self.answer().map_or(self.tone(), Answer::words)
    }

    pub fn answer(&self) -> Option<Answer> {
        self.comparison.map(|found| found.answer)
    }

    /// Whether the change may have caused it, and nothing else explains it.
    pub(super) fn is_open(&self) -> bool {
        self.answer() == Some(Answer::Undecided) && !self.is_known
    }

    /// Its class in the page's style.
    pub(super) fn tone(&self) -> &'static str {
        match self.answer() {
            Some(Answer::Introduced) => "new",
            None if !self.is_known => "new",
            _ if self.is_open() => "unknown",
            _ => "known",
        }
    }

    /// When it was found, and what became of it.
    pub fn history(&self) -> String {
        let then = match (self.rate.tries, self.rate.seen, self.is_shrunk) {
            (0, ..) => "not replayed".to_owned(),
            (tries, 0, _) => format!(
                "did not come again in {}",
                number::counted(tries as u64, "replay")
            ),
            (.., true) => format!("reproduced in {}, and shrunk", self.rate),
            _ => format!("reproduced in {}; it may be smaller", self.rate),
        };
        let known = if self.is_known {
            "like a known defect; "
        } else {
            ""
        };
        let then = self.comparison.map_or(then, |found| {
            format!("{known}{}", found.counts_of_finding())
        });
        let by = if self.checker.is_empty() { "" } else { " by " };
        format!(
            "found after {} s{by}{}; {then}",
            self.found_ms / 1000,
            self.checker
        )
    }

    pub fn command(&self) -> String {
        let file = self.scenario.display().to_string();
        format!("harness scenario run {}", shell_word(&file))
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
