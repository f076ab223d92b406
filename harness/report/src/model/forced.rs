//! The statement on the harness's forced removals and wipes. Every output has it, whatever the verdict.
//!
//! Either can destroy what a node holds, and can repair what the product left broken. Those after the load are listed
//! with their times, since no option asks for them. Those of the load are counted for each node.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    membership::{
        ChangeKind, Purpose, RETRY_UNWIPED, changes_in, procedure::ProcedureAttempt,
        refusal::NoAnswer,
    },
    operation::{ClusterChange, OperationKinds},
    verdict::Verdict,
};

use super::{ReportInput, membership::first_members, sentence::Sentence};
use crate::{number, text};

/// The section that lists joins and removes. No other statement links to it.
pub(super) const ANCHOR: &str = "operations";
/// Actions after the load that are listed, at most.
const LISTED_LIMIT: usize = 8;
const NAME_CHARS: usize = 40;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Force {
    Removal,
    Wipe,
}

struct ForcedAction<'a> {
    force: Force,
    node: String,
    operation: &'a Operation,
    is_after_load: bool,
}

pub(super) fn sentence(input: &ReportInput<'_>) -> Option<Sentence> {
    let all = actions(input);
    let counts =
        [(Force::Removal, "forced removal"), (Force::Wipe, "wipe")].map(|(force, noun)| {
            let count = all.iter().filter(|action| action.force == force).count();
            (count > 0).then(|| number::counted(count as u64, noun))
        });
    let counts = Vec::from_iter(counts.into_iter().flatten());
    if counts.is_empty() {
        return None;
    }
    let (after, during): (Vec<_>, Vec<_>) = all.iter().partition(|action| action.is_after_load);
    let mut parts = Vec::new();
    if !after.is_empty() {
        let mut listed =
            Vec::from_iter(after.iter().take(LISTED_LIMIT).map(|action| action.words()));
        if let more @ 1.. = after.len().saturating_sub(LISTED_LIMIT) {
            listed.push(format!("{more} more"));
        }
        parts.push(format!("After the load: {}.", listed.join("; ")));
    }
    if !during.is_empty() {
        parts.push(format!("During the load: {}.", by_node(&during)));
    }
    let lead = format!("{} by the harness", counts.join(" and "));
    let sentence = Sentence::new(Verdict::NotApplicable, lead, parts.join(" "));
    Some(sentence.proof(ANCHOR, "operations"))
}

impl ForcedAction<'_> {
    /// `forced removal of n3 at 41.20 s, refused`.
    fn words(&self) -> String {
        let (what, end) = match (self.force, self.operation.outcome) {
            (Force::Wipe, _) => ("wipe", ""),
            (Force::Removal, Outcome::Ok) => ("forced removal", ""),
            (Force::Removal, Outcome::Fail) => ("forced removal", ", refused"),
            (Force::Removal, Outcome::Info) => ("forced removal", ", of unknown outcome"),
        };
        let at = number::instant(self.operation.invoked_ns);
        format!("{what} of {} at {at}{end}", self.node)
    }
}

/// `forced removal of n4 (3 times), n5; wipe of n4`.
fn by_node(actions: &[&ForcedAction<'_>]) -> String {
    let mut parts = Vec::new();
    for (force, what) in [(Force::Removal, "forced removal"), (Force::Wipe, "wipe")] {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for action in actions.iter().filter(|action| action.force == force) {
            *counts.entry(&action.node).or_default() += 1;
        }
        let nodes = Vec::from_iter(counts.into_iter().map(|(node, count)| match count {
            1 => node.to_owned(),
            _ => format!("{node} ({count} times)"),
        }));
        if !nodes.is_empty() {
            parts.push(format!("{what} of {}", nodes.join(", ")));
        }
    }
    parts.join("; ")
}

/// A join begins with a wipe if its node holds data of a membership, so the history shows the wipes too.
fn actions<'a>(input: &ReportInput<'a>) -> Vec<ForcedAction<'a>> {
    let mut with_data = BTreeSet::from_iter(first_members(input.meta).unwrap_or_default());
    let load_end_ns = input.meta.phase("load").and_then(|load| load.end_ns);
    let (kinds, mut all) = (OperationKinds::of(input.meta), Vec::new());
    for operation in &input.history.operations {
        let mut add = |force, node: &str, purpose| {
            let is_late = load_end_ns.is_some_and(|ns| operation.invoked_ns > ns.unsigned_abs());
            all.push(ForcedAction {
                force,
                node: text::clip(node, NAME_CHARS),
                operation,
                is_after_load: is_late || purpose != Purpose::Load,
            });
        };
        if let Some(attempt) = ProcedureAttempt::of(operation, &kinds) {
            if attempt.may_change(ClusterChange::Wipe) {
                for node in attempt.value.nodes() {
                    add(Force::Wipe, node, Purpose::Load);
                    if !attempt.may_change(ClusterChange::Rejoin) {
                        with_data.remove(node);
                    }
                }
            }
            continue;
        }
        for (kind, purpose, node) in changes_in(operation) {
            if is_declined(operation) {
                continue;
            }
            if kind == ChangeKind::Remove {
                if operation.input["force"] == true {
                    add(Force::Removal, &node, purpose);
                }
                continue;
            }
            if &*operation.f != RETRY_UNWIPED && with_data.remove(&node) {
                add(Force::Wipe, &node, purpose);
            }
            if operation.outcome != Outcome::Fail {
                with_data.insert(node);
            }
        }
    }
    all
}

/// Whether the harness itself declined the request, before it touched a node.
fn is_declined(operation: &Operation) -> bool {
    let kind = operation
        .error
        .as_ref()
        .and_then(|error| NoAnswer::from_word(&error.kind));
    operation.outcome == Outcome::Fail
        && matches!(kind, Some(NoAnswer::NotAllowed | NoAnswer::Nonsense))
}
