//! When a request that did not get its expected outcome is only a symptom of another finding.

use super::{WitnessWithFacts, detail, listing_rank};
use crate::{
    meta::record::requests::{STALLED, START_EXITED},
    verdict::Witness,
};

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
