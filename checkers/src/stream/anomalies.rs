//! Counts the anomalies of a stream, and makes the witnesses of those that [`Examples`] keeps.

use std::collections::BTreeMap;

use harness_core::{
    facts::WitnessFacts,
    fault::FaultRecord,
    history::Operation,
    verdict::{Edge, Witness},
};

use super::examples::{Example, Examples};
use crate::words;

pub const DIVERGED: &str = "diverged";
pub const DUPLICATED: &str = "duplicated";

/// What a witness says, apart from its story.
pub struct Anomaly<'a> {
    pub kind: &'static str,
    /// Follows the kind in the signature, as in `skipped at a trim`.
    pub circumstance: Option<&'static str>,
    pub title: &'a str,
    /// The last is the culprit.
    pub operations: &'a [&'a Operation],
}

impl Anomaly<'_> {
    fn witness(&self, story: String, edges: Vec<Edge>) -> (Witness, WitnessFacts) {
        let (kind, operations) = (self.kind, self.operations);
        let is_last_mention = |at: &usize| {
            let mut later = operations[at + 1..].iter();
            later.all(|other| other.index != operations[*at].index)
        };
        let distinct = (0..operations.len()).filter(is_last_mention);
        let distinct: Vec<_> = distinct.map(|at| operations[at]).collect();
        let mut witness = words::blame_last(kind, self.title, story, &distinct);
        witness.edges = edges;
        witness.edges.retain(|edge| edge.from != edge.to);
        let mut facts = WitnessFacts::default();
        facts.detail = self.circumstance.map(|words| format!("{kind} {words}"));
        (witness, facts)
    }
}

pub struct Anomalies {
    counts: BTreeMap<&'static str, usize>,
    examples: Examples,
    only_counts: bool,
}

impl Anomalies {
    pub fn new(faults: &[FaultRecord]) -> Self {
        Self {
            counts: BTreeMap::new(),
            examples: Examples::new(faults),
            only_counts: false,
        }
    }

    /// Adds an anomaly that needs no witness.
    pub fn count(&mut self, kind: &'static str) {
        *self.counts.entry(kind).or_default() += 1;
    }

    /// If the stream has two versions, each reader seems to skip the entries of one. Those are symptoms.
    pub fn only_count_after_conflict(&mut self) {
        self.only_counts = [DIVERGED, DUPLICATED]
            .iter()
            .any(|kind| self.counts.contains_key(kind));
    }

    /// The last of the operations is the culprit.
    pub fn add(
        &mut self,
        kind: &'static str,
        title: &str,
        operations: &[&Operation],
        story: impl FnOnce() -> String,
    ) {
        let anomaly = Anomaly {
            kind,
            circumstance: None,
            title,
            operations,
        };
        self.add_with_edges(&anomaly, || (story(), Vec::new()));
    }

    /// `describe` returns the story, and the arrows of the picture.
    pub fn add_with_edges(
        &mut self,
        anomaly: &Anomaly<'_>,
        describe: impl FnOnce() -> (String, Vec<Edge>),
    ) {
        self.count(anomaly.kind);
        if self.only_counts {
            return;
        }
        let signature = (anomaly.kind, anomaly.circumstance);
        self.examples.offer(signature, anomaly.operations, || {
            let (story, edges) = describe();
            anomaly.witness(story, edges)
        });
    }

    /// The examples, and how often each kind has occurred.
    pub fn finish(self) -> (Vec<Example>, BTreeMap<&'static str, usize>) {
        (self.examples.finish(), self.counts)
    }
}
