//! `no-write`: the longest time in which clients tried to write through a healthy majority, and none succeeded.
//!
//! An outage lies between two acknowledged writes, and within a time in which some majority was healthy. It lasts only
//! as long as clients of those nodes kept trying: a load that pauses shows nothing about the system.

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    verdict::Witness,
};

use super::{LoadPhase, MS, NO_WRITE, starvation};
use crate::{
    processor::ProcessorWaits,
    raft,
    words::{self, end_ns, seconds},
};

/// After this long without a request, the load is taken to have paused.
const IDLE_NS: u64 = 3_000 * MS;
/// A request counts for this long at most, because its client may be waiting for a leader that has been replaced.
const WAIT_NS: u64 = 5_000 * MS;

/// A series of requests without an acknowledged write.
struct ServiceOutage<'a> {
    first: &'a Operation,
    last: &'a Operation,
    start_ns: u64,
    end_ns: u64,
}

/// The longest outage, not counting the time in which its nodes waited for a processor.
pub(super) fn longest(load: &LoadPhase<'_>, waits: &ProcessorWaits) -> Option<Witness> {
    let (mut longest, mut longest_ns) = (None, 0);
    for (after_ns, before_ns) in times_between_commits(load) {
        if before_ns - after_ns <= longest_ns {
            continue;
        }
        for (from_ns, until_ns, nodes) in load.majorities.healthy_spans(after_ns, before_ns) {
            for outage in outages(load, from_ns, until_ns, &nodes) {
                if outage.end_ns.saturating_sub(outage.start_ns) <= longest_ns {
                    continue;
                }
                let witness = outage.witness(&nodes);
                let counted_ns = starvation::counted_ns(&load.majorities, waits, &witness);
                if counted_ns > longest_ns {
                    (longest, longest_ns) = (Some(witness), counted_ns);
                }
            }
        }
    }
    longest
}

/// Start and end of each time without an acknowledged write, including those before the first and after the last.
fn times_between_commits(load: &LoadPhase<'_>) -> Vec<(u64, u64)> {
    let mut commits_ns = vec![0, u64::MAX];
    for request in &load.requests {
        if request.outcome == Outcome::Ok && load.kinds.needs_commit(request) {
            commits_ns.push(end_ns(request));
        }
    }
    commits_ns.sort_unstable();
    Vec::from_iter(commits_ns.windows(2).map(|pair| (pair[0], pair[1])))
}

/// For each write that was tried through `nodes` in a time without a commit, the outage that ends with it.
fn outages<'a>(
    load: &LoadPhase<'a>,
    from_ns: u64,
    until_ns: u64,
    nodes: &[&str],
) -> Vec<ServiceOutage<'a>> {
    let mut outages = Vec::new();
    // The request with which the current series began, and the latest end of any request so far.
    let (mut first, mut busy_until_ns) = (None, 0_u64);
    for &request in load.invoked_between(from_ns.saturating_sub(WAIT_NS), until_ns) {
        let node = request.node.as_deref();
        if node.is_some_and(|node| !nodes.contains(&node)) {
            continue;
        }
        if request.invoked_ns > busy_until_ns.saturating_add(IDLE_NS) {
            first = None;
        }
        busy_until_ns = busy_until_ns.max(end_ns(request));

        let is_write = load.kinds.needs_commit(request);
        // A client that hangs in a read cannot try its next write, so such a read can begin an outage too.
        let is_hanging = request.outcome == Outcome::Info;
        if end_ns(request) <= from_ns || !(is_write || is_hanging) {
            continue;
        }
        let first = *first.get_or_insert(request);
        if is_write {
            let given_up_ns = request.invoked_ns.saturating_add(WAIT_NS);
            outages.push(ServiceOutage {
                first,
                last: request,
                start_ns: first.invoked_ns.max(from_ns),
                end_ns: end_ns(request).min(given_up_ns).min(until_ns),
            });
        }
    }
    outages
}

impl ServiceOutage<'_> {
    fn witness(&self, healthy_nodes: &[&str]) -> Witness {
        let title = "A healthy majority accepted no write.";
        let story = format!(
            "No write was acknowledged for {} from {} on, although a majority of the voters among {} was connected and untouched.",
            seconds(self.end_ns - self.start_ns),
            seconds(self.start_ns),
            healthy_nodes.join(", ")
        );
        let mut shown = vec![self.first, self.last];
        shown.dedup_by_key(|request| request.index);
        Witness {
            start_ns: self.start_ns,
            end_ns: self.end_ns,
            ..words::witness(NO_WRITE, title, story, &shown, &[self.last.index])
        }
    }
}

/// Says what went on during an outage, so that different defects get different signatures: a leader that was killed is
/// another case than a leader whose disk stalls. Unless a vote was missing, the witness is then about the leader.
pub(super) fn attribute(load: &LoadPhase<'_>, witness: &mut Witness) -> WitnessFacts {
    let mut facts = WitnessFacts::default();
    let middle_ns = witness.start_ns.midpoint(witness.end_ns);
    let healthy = load.majorities.healthy(witness.start_ns, witness.end_ns);
    if raft::needs_vote_of_unaware_node(&load.input, &healthy, middle_ns) {
        facts.detail = Some("no write while a voter lacks its promotion".to_owned());
    } else if let Some(leader) = load.majorities.timeline.leader(witness.start_ns) {
        let fault = load.input.faults.iter().find(|fault| {
            let active = fault.asked_ns.unwrap_or(u64::MAX)..fault.healed_ns.unwrap_or(u64::MAX);
            active.contains(&middle_ns) && fault.nodes.iter().any(|node| node == leader)
        });
        facts.detail = fault.map(|fault| format!("no write during {} of the leader", fault.kind));
        witness.nodes = vec![leader.to_owned()];
    }
    facts
}
