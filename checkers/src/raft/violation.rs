//! A broken rule, its witness, and the logs around it for the report.

use std::collections::BTreeSet;

use harness_core::{
    facts::{Clue, WitnessFacts},
    fault::FaultRecord,
    history::Operation,
    internal::{Effect, Effects},
    order::InsertAll,
    verdict::Witness,
};
use serde_json::{Value, json};

use super::{
    FolderState,
    epoch::{Epoch, overlaps},
    logs::WRITE_NS,
};
use crate::words;

/// Entries that are shown on each side of the first difference.
const CONTEXT_ENTRIES: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RaftRule {
    Term,
    Vote,
    Election,
    Commit,
    WellFormed,
    Matching,
    Durable,
    Configuration,
}

impl RaftRule {
    /// The witness's kind and title.
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Term => ("term-forgotten", "A node's term went back."),
            Self::Vote => ("vote-forgotten", "A node's vote changed within a term."),
            Self::Election => (
                "minority-election",
                "A leader was elected without a majority.",
            ),
            Self::Commit => (
                "minority-commit",
                "A write was acknowledged without a majority.",
            ),
            Self::WellFormed => ("malformed-log", "A node's raft log is malformed."),
            Self::Matching => ("logs-differ", "Raft logs that follow one leader differ."),
            Self::Durable => ("committed-entry-lost", "A committed entry is lost."),
            Self::Configuration => (
                "unlogged-configuration",
                "A node uses another configuration than its log has.",
            ),
        }
    }
}

pub(super) struct Violation<'a> {
    pub rule: RaftRule,
    /// Fixed words, for the signature.
    pub details: Vec<&'a str>,
    pub story: String,
    /// The state that is wrong.
    pub state: &'a FolderState,
    /// The state that shows it.
    pub other: &'a FolderState,
    /// Later violations on these nodes may follow from this one.
    pub blamed: Vec<&'a str>,
    pub since_ns: u64,
    pub index: Option<u64>,
    pub operation: Option<&'a Operation>,
}

impl<'a> Violation<'a> {
    pub fn new(
        rule: RaftRule,
        state: &'a FolderState,
        other: &'a FolderState,
        story: String,
    ) -> Self {
        Self {
            rule,
            details: Vec::new(),
            story,
            state,
            other,
            blamed: vec![&state.node],
            since_ns: state.end_ns,
            index: None,
            operation: None,
        }
    }

    pub fn at(mut self, index: u64) -> Self {
        self.index = Some(index);
        self
    }

    pub fn because(mut self, detail: &'a str) -> Self {
        self.details.push(detail);
        self
    }

    /// Says so if the term of this entry reached the node during a snapshot.
    pub fn in_snapshot(mut self, epoch: &Epoch<'_>, index: u64) -> Self {
        let node = &self.state.node;
        if let Some(term) = self
            .state
            .term_at(index)
            .filter(|term| epoch.was_taking_snapshot(node, *term))
        {
            self.story += &format!(" Term {term} reached {node} while it was taking a snapshot.");
            self.details.push("during a snapshot");
        }
        self
    }

    /// A wrong log on a node that could not close a segment is one failure, whatever its shape.
    pub fn with_io_errors(mut self, epoch: &Epoch<'a>) -> Self {
        if !(RaftRule::WellFormed..=RaftRule::Durable).contains(&self.rule) {
            return self;
        }
        let mut suspects = vec![self.state];
        // Where two logs only have different contents, either may be the wrong one.
        if self.rule == RaftRule::Matching && self.details.is_empty() {
            suspects.push(self.other);
        }
        let seen_ns = self.state.end_ns.max(self.other.end_ns);
        let cause = suspects
            .iter()
            .find_map(|suspect| error_that_left_a_segment_open(epoch, &suspect.node, seen_ns));
        if let Some(fault) = cause {
            self.story += &format!(" Fault {} ({}) came before.", fault.id, fault.label);
            self.details = vec!["after an I/O error"];
        }
        self
    }

    /// The last index of a snapshot that the node lacks, if its wrong entry is the one that follows that snapshot.
    fn skipped_snapshot(&self, epoch: &Epoch<'_>) -> Option<u64> {
        let index = self.index.filter(|_| self.rule == RaftRule::Matching)?;
        let entry_of =
            |state: &FolderState, index| state.term_at(index).zip(state.digest_at(index));
        let wrong = entry_of(self.state, index)?;
        let others = epoch
            .in_order
            .iter()
            .filter(|other| other.node != self.state.node);
        let snapshots: BTreeSet<u64> = others.clone().map(|other| other.snapshot.0).insert_all();
        let first_lacking = index.max(self.state.snapshot.0.saturating_add(1));
        snapshots.range(first_lacking..).copied().find(|last| {
            let next = last.saturating_add(1);
            others
                .clone()
                .any(|other| entry_of(other, next) == Some(wrong))
        })
    }

    /// A fault that refused the node's writes while it could have received the wrong entry.
    fn write_fault<'b>(&self, epoch: &Epoch<'b>) -> Option<&'b FaultRecord> {
        let node = self.state.node.as_str();
        epoch
            .faults_on(node)
            // Nothing counts the writes that a full disk fails.
            .filter(|fault| {
                Effects::of(&fault.kind).has(Effect::FillsDisk)
                    || fault.facts_on(Some(node)).has_failed_writes
            })
            .rfind(|fault| overlaps(fault, self.other.start_ns, self.state.end_ns))
    }

    pub fn witness(&self, epoch: &Epoch<'_>) -> (Witness, WitnessFacts) {
        let ((kind, title), (state, other)) = (self.rule.words(), (self.state, self.other));
        let mut nodes = vec![state.node.clone(), other.node.clone()];
        nodes.dedup();
        let mut facts = WitnessFacts::of_member(&state.node);
        if !self.details.is_empty() {
            facts.detail = Some(format!("{kind}, {}", self.details.join(" ")));
        }
        let mut story = self.story.clone();
        if let Some(fault) = self.write_fault(epoch)
            && let Some(last) = self.skipped_snapshot(epoch)
        {
            facts.clue = Some(Clue::UnstoredSnapshot);
            story += &format!(
                " That of {} belongs after snapshot {last}, which it did not store during fault {} ({}).",
                state.node, fault.id, fault.label
            );
        }
        let witness = Witness {
            nodes,
            start_ns: state.start_ns.min(other.start_ns),
            end_ns: state.end_ns.max(other.end_ns),
            operations: Vec::from_iter(self.operation.map(|operation| operation.index)),
            ..words::witness(kind, title, story, &[], &[])
        };
        (witness, facts)
    }

    /// Each node's log at the time, and the state that it is compared with.
    pub fn excerpt(&self, epoch: &Epoch<'a>) -> Option<Value> {
        let (state, other) = (self.state, self.other);
        let differs = |index: &u64| {
            other
                .term_at(*index)
                .is_some_and(|term| !state.holds(*index, term))
        };
        // Two logs part where a term begins or ends.
        let edges = state
            .log
            .iter()
            .chain(&other.log)
            .flat_map(|(range, _)| [*range.start(), range.end().saturating_add(1)]);
        let index = edges.filter(differs).fold(self.index?, u64::min);
        let first = index.saturating_sub(CONTEXT_ENTRIES).max(1);
        let mut logs = Vec::new();
        for (node, all) in &epoch.states {
            let mut shown =
                Vec::from_iter([other, state].into_iter().filter(|one| one.node == *node));
            shown.dedup_by_key(|one| &one.log);
            if shown.is_empty() {
                shown.extend(
                    all.iter()
                        .min_by_key(|one| one.end_ns.abs_diff(state.end_ns)),
                );
            }
            for one in shown
                .into_iter()
                .filter(|one| one.term > 0 || one.node == state.node)
            {
                let entry = |index: u64| {
                    let terms = one.log.iter().filter(|(range, _)| range.contains(&index));
                    let mut earlier = all
                        .iter()
                        .rev()
                        .filter(|old| old.end_ns <= one.end_ns && one.has_whole_log());
                    let digest = earlier.find_map(|old| old.digest_at(index));
                    json!({
                        "terms": Vec::from_iter(terms.map(|(_, term)| *term)),
                        "digest": digest,
                        "in_snapshot": index <= one.snapshot.0,
                    })
                };
                logs.push(json!({
                    "node": node,
                    "at_ns": one.end_ns,
                    "is_wrong": one.node == state.node && one.log == state.log,
                    "entries": Vec::from_iter((first..=index.saturating_add(CONTEXT_ENTRIES)).map(entry)),
                }));
            }
        }
        Some(json!({ "first": first, "index": index, "logs": logs }))
    }
}

/// The last fault `io-error` during or just after which the node had a segment left open, no later than `until_ns`.
fn error_that_left_a_segment_open<'a>(
    epoch: &Epoch<'a>,
    node: &str,
    until_ns: u64,
) -> Option<&'a FaultRecord> {
    let states = epoch.states.get(node)?;
    let left_one_open = |fault: &FaultRecord| {
        states.iter().any(|state| {
            let is_near = overlaps(fault, state.start_ns.saturating_sub(WRITE_NS), state.end_ns);
            // For a stored run that did not record open segments, the system's failed calls must do.
            let is_left_open = state
                .has_segment_left_open
                .unwrap_or_else(|| fault.facts_on(Some(node)).met);
            state.end_ns <= until_ns && is_near && is_left_open
        })
    };
    epoch
        .faults_on(node)
        .filter(|fault| Effects::of(&fault.kind).has(Effect::FailsDiskCalls))
        .rfind(|fault| left_one_open(fault))
}
