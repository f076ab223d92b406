//! Verifies the witnesses of `wrong-requests` from the value of the one operation that each names.

use std::collections::BTreeSet;

use harness_core::{
    membership::wrong::{Answer, ClusterState, WrongRecord},
    verdict::{CheckInput, Witness},
    view::Member,
};
use serde_json::Value;

use super::Verification;

pub(crate) fn witness(_: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let mut operations = input.history.operations.iter();
    let named = operations.find(|operation| witness.operations == [operation.index]);
    let Some(record) = named.and_then(WrongRecord::of) else {
        return Verification::Refuted("it names no wrong request that was sent".to_owned());
    };
    let (before, after) = (&record.before, &record.after);
    let is_proved = match witness.kind.as_str() {
        "accepted" => matches!(record.answer, Answer::Accepted(_)),
        "unanswered" => matches!(record.answer, Answer::Hung(_) | Answer::Crashed(_)),
        "stopped-serving" => record.not_serving.is_some(),
        "no-restart" => record.restart && record.not_restarted.is_some(),
        "changed-files" => {
            let mut lasting = before.lasting_files.iter();
            before.constant_files != after.constant_files
                || lasting.any(|name| !after.lasting_files.contains(name))
        }
        "changed-members" => some_copy_differs(before, after, |entry| Member {
            role: None,
            state: None,
            ..entry.clone()
        }),
        "changed-roles" => some_copy_differs(before, after, |entry| Member {
            state: None,
            ..entry.clone()
        }),
        _ => false,
    };
    Verification::of(is_proved, "the operation that it names does not show that")
}

/// Whether one store on one node was read twice, and differs in the part of its entries that `part` keeps.
fn some_copy_differs(
    before: &ClusterState,
    after: &ClusterState,
    part: fn(&Member) -> Member,
) -> bool {
    let content = |members: &[Member]| BTreeSet::from_iter(members.iter().map(part));
    before.copies.iter().any(|old| {
        after.copies.iter().any(|new| {
            (old.source, &old.label) == (new.source, &new.label)
                && old.nodes.iter().any(|node| new.nodes.contains(node))
                && content(&old.members) != content(&new.members)
        })
    })
}
