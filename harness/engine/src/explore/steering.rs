//! Aims a search at the lines that a change has touched.
//!
//! This file keeps what the runs have shown: how often each changed line ran, what those runs had in common, and some
//! of the runs themselves. `targets` reads from a run where a fault could meet a line, `features` lists what a
//! scenario consists of, and `draw` makes the next trial from all that.
//!
//! A line counts only if it ran during the load. Every run forms a cluster, and most end with a join and a removal, so
//! the other phases do not distinguish runs.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    campaign::exploration::{RunKind, Spending},
    order::OrderBy,
};
use serde::{Deserialize, Serialize};

pub mod draw;
pub mod features;
pub mod targets;
#[cfg(test)]
mod tests;

use self::{features::Features, targets::Target};
use super::{base::clues::Clues, trial::Trial};

/// A run is kept for a line until this many runs of its kind are.
const KEPT_PER_LINE_AND_KIND: usize = 3;
// These limits keep `search.json` small enough to be written again and again during a search.
const MAX_KEPT: usize = 60;
const MAX_TARGETS_OF_KEPT: usize = 30;
const MAX_FEATURES: usize = 2000;
/// A line that more of the runs reach than this says nothing about one of them. It is less than all runs, since a run
/// that fails early misses even the commonest lines.
const COMMON_PERCENT: u64 = 80;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Steering {
    /// The runs in which lines were watched.
    runs: u32,
    /// The lines that have run during some load, as their triggers name them.
    lines: BTreeMap<String, LineRecord>,
    kept: Vec<KeptRun>,
    /// How many runs were started with each feature.
    features: BTreeMap<String, u32>,
    /// What the steered runs have taken. It comes on top of the shares of their kinds.
    spent: BTreeMap<RunKind, Spending>,
    /// The numbers of the steered runs that have not ended.
    #[serde(skip)]
    running: BTreeSet<usize>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct LineRecord {
    runs: u32,
    /// How many steered runs were made for it.
    tried: u32,
    /// What all runs that reached it have in common.
    needs: Features,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct KeptRun {
    trial: Trial,
    targets: Vec<Target>,
    is_failing: bool,
}

impl KeptRun {
    fn reaches(&self, line: &str) -> bool {
        self.targets.iter().any(|target| target.line == line)
    }
}

/// What one run has shown about the changed lines.
pub struct RunLines {
    /// `None` if the run's trial cannot be varied.
    pub trial: Option<Trial>,
    /// Each line that ran during the load, with the features of the run that may have caused that.
    pub reached: BTreeMap<String, Features>,
    pub targets: Vec<Target>,
    pub is_failing: bool,
}

impl Steering {
    pub fn is_empty(&self) -> bool {
        self.runs == 0 && self.features.is_empty()
    }

    /// Features are counted at the start, so that a setting with which no cluster forms does not stay untried.
    pub fn record_start(&mut self, number: usize, features: Features, is_steered: bool) {
        for feature in features {
            if self.features.len() < MAX_FEATURES || self.features.contains_key(&feature) {
                let runs = self.features.entry(feature).or_default();
                *runs = runs.saturating_add(1);
            }
        }
        if is_steered {
            self.running.insert(number);
        }
    }

    pub fn record_end(&mut self, number: usize, kind: RunKind, duration_ms: u64) {
        if self.running.remove(&number) {
            self.spent.entry(kind).or_default().add(1, duration_ms);
        }
    }

    /// What each kind has spent on runs that were not steered.
    pub fn unsteered(&self, all: &BTreeMap<RunKind, Spending>) -> BTreeMap<RunKind, Spending> {
        let mut rest = all.clone();
        for (kind, steered) in &self.spent {
            if let Some(spent) = rest.get_mut(kind) {
                spent.runs = spent.runs.saturating_sub(steered.runs);
                spent.spent_ms = spent.spent_ms.saturating_sub(steered.spent_ms);
            }
        }
        rest
    }

    pub fn learn(&mut self, run: RunLines) {
        self.runs = self.runs.saturating_add(1);
        for (line, features) in run.reached {
            let record = self.lines.entry(line).or_insert_with(|| LineRecord {
                runs: 0,
                tried: 0,
                needs: features.clone(),
            });
            record.runs = record.runs.saturating_add(1);
            record.needs.retain(|feature| features.contains(feature));
        }
        if let Some(trial) = run.trial {
            let mut targets = run.targets;
            targets.order_by_key(|target| self.runs_of(&target.line));
            targets.truncate(MAX_TARGETS_OF_KEPT);
            self.keep_if_needed(KeptRun {
                trial,
                targets,
                is_failing: run.is_failing,
            });
        }
    }

    fn runs_of(&self, line: &str) -> u32 {
        self.lines.get(line).map_or(0, |record| record.runs)
    }

    /// Most variations of a failing run fail in the same way, so such a run is kept only for a line without another.
    fn keep_if_needed(&mut self, new: KeptRun) {
        let is_needed_for = |target: &Target| {
            let kept = Vec::from_iter(self.kept.iter().filter(|kept| kept.reaches(&target.line)));
            let alike = kept
                .iter()
                .filter(|kept| kept.trial.kind() == new.trial.kind() && !kept.is_failing);
            kept.is_empty() || (!new.is_failing && alike.count() < KEPT_PER_LINE_AND_KIND)
        };
        let is_new = self.kept.iter().all(|kept| kept.trial != new.trial);
        if !is_new || !new.targets.iter().any(is_needed_for) {
            return;
        }
        self.kept.push(new);
        if self.kept.len() > MAX_KEPT {
            let mut kept = std::mem::take(&mut self.kept);
            kept.order_by_key(|kept| {
                let targets = kept.targets.iter();
                targets.map(|target| self.runs_of(&target.line)).min()
            });
            kept.pop();
            self.kept = kept;
        }
    }

    fn is_common(&self, line: &str) -> bool {
        100 * u64::from(self.runs_of(line)) > COMMON_PERCENT * u64::from(self.runs)
    }

    /// Whether the change touches a failure's code: a changed function is in its backtrace, or a changed line that not
    /// every run reaches ran near its witness.
    pub fn touches(&self, clues: &Clues) -> bool {
        clues.names_changed_function || clues.lines.iter().any(|line| !self.is_common(line))
    }
}
