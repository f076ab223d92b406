//! When a request that did not get its expected outcome is only a symptom of another finding, and when it comes first.

use super::{Group, WitnessWithFacts, detail, listing_rank};
use crate::{
    meta::{
        Meta,
        record::{
            Measurements,
            requests::{CHECKER, STALLED, START_EXITED},
        },
    },
    verdict::Witness,
};

/// The step of a check that got a wrong answer says best what went wrong. Other checkers see only what it has left behind.
pub(super) fn put_failed_step_first(meta: &Meta, groups: &mut [Group<'_>]) {
    let is_of_requests = |group: &Group<'_>| group.signature.checker == CHECKER;
    if groups.len() < 2 || !groups.iter().any(is_of_requests) {
        return;
    }
    let Some(failed) = Measurements::of(meta).step_facts.failed_assertion else {
        return;
    };
    let is_of_step = |group: &Group<'_>| {
        let mut spans = group
            .all
            .iter()
            .map(|witness| (witness.start_ns, witness.end_ns));
        is_of_requests(group) && spans.any(|span| span == (failed.start_ns, failed.end_ns))
    };
    if let Some(position) = groups.iter().position(is_of_step) {
        groups[..=position].rotate_right(1);
    }
}

/// Whether `cause` explains `breach`, a witness of the checker of requests.
///
/// A checker that reports the same event wins, because its signatures are older and name more of the cause. A disorder
/// explains only the requests that began after it: a request that fails and leaves a disorder is a finding of its own.
pub(super) fn explains(cause: &WitnessWithFacts<'_>, breach: &Witness) -> bool {
    let Some(first) = cause.witness else {
        return false;
    };
    let mut operations = first.operations.iter();
    let is_same_request = operations.any(|index| breach.operations.contains(index));
    let is_same_node = first.nodes.iter().any(|node| breach.nodes.contains(node));
    let is_earlier = first.has_times() && first.start_ns < breach.start_ns;
    // `logs` names only the first node that shows a pattern, so an exit need not be on the same node.
    let is_about_death = is_same_node || breach.kind == START_EXITED;
    match cause.checker {
        "crashes" => is_about_death,
        "logs" => is_about_death && detail::is_fatal(cause),
        "service" => breach.kind == STALLED,
        "no-hang" => is_same_request,
        // These repeat a request that has failed, and report its last attempt.
        "membership-progress" | "procedures" => is_same_request || is_same_node,
        "availability" | "progress-after-heal" => true,
        // An instance on the wrong member works, so it makes no request fail.
        crate::holdings::CHECKER if cause.kind == "misplaced" => false,
        crate::holdings::CHECKER => is_earlier || is_same_request,
        "leader-is-voter" | "raft-rules" | "no-resurrection" | "identity-agreement" => is_earlier,
        other => listing_rank(other).is_some() && is_earlier,
    }
}
