//! Counts the anomalies of a stream, and keeps one witness for each signature. One cause often shows in thousands of entries.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    facts::WitnessFacts,
    history::Operation,
    verdict::{CheckResult, Edge, Severity},
};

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

pub struct Anomalies {
    result: CheckResult,
    counts: BTreeMap<&'static str, usize>,
    witnessed: BTreeSet<(&'static str, Option<&'static str>)>,
    only_counts: bool,
}

impl Anomalies {
    pub fn new(result: CheckResult) -> Self {
        Self {
            result,
            counts: BTreeMap::new(),
            witnessed: BTreeSet::new(),
            only_counts: false,
        }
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
        let (kind, operations) = (anomaly.kind, anomaly.operations);
        *self.counts.entry(kind).or_default() += 1;
        if self.only_counts || !self.witnessed.insert((kind, anomaly.circumstance)) {
            return;
        }
        let is_last_mention = |at: &usize| {
            let mut later = operations[at + 1..].iter();
            later.all(|other| other.index != operations[*at].index)
        };
        let distinct = (0..operations.len()).filter(is_last_mention);
        let distinct = Vec::from_iter(distinct.map(|at| operations[at]));
        let (story, edges) = describe();
        self.result.note(kind, Severity::Error, &*story);
        let mut witness = words::blame_last(kind, anomaly.title, story, &distinct);
        witness.edges = edges;
        witness.edges.retain(|edge| edge.from != edge.to);
        let mut facts = WitnessFacts::default();
        facts.detail = anomaly.circumstance.map(|it| format!("{kind} {it}"));
        self.result.add_witness(witness, facts);
    }

    /// The result with the witnesses, and how often each kind has occurred.
    pub fn finish(self) -> (CheckResult, BTreeMap<&'static str, usize>) {
        (self.result, self.counts)
    }
}
