//! `leader-changes` and `cut-off-leader`: a leader keeps its lead while it has a majority, and gives it up without one.

use harness_core::{
    history::{Operation, Outcome},
    verdict::Witness,
};

use super::{CUT_OFF_LEADER, LEADER_CHANGES, LoadPhase, MS, majority::Majorities, starvation};
use crate::{
    processor::{ProcessorWaits, WaitedTime},
    words::{self, end_ns, seconds},
};

/// A fault can cause an election this long after its heal.
const AFTERMATH_NS: u64 = 5_000 * MS;
const MINUTE_NS: u64 = 60_000 * MS;

/// Another node was seen to lead in place of `leader`.
#[derive(Clone, Copy)]
pub(super) struct LostLead<'a> {
    /// When `leader` was first not named. The run may then have known no leader for a while.
    unnamed_ns: u64,
    at_ns: u64,
    leader: &'a str,
}

/// Every loss of the lead, in the order of time. An unknown leader is none: the question for it may just have failed.
pub(super) fn lost_leads<'a>(majorities: &'a Majorities<'_>) -> Vec<LostLead<'a>> {
    let mut lost = Vec::new();
    let (mut last_leader, mut unknown_since_ns) = (None, None);
    for (at_ns, named) in &majorities.timeline.observed.leaders {
        let Some(named) = named.as_deref() else {
            unknown_since_ns.get_or_insert(*at_ns);
            continue;
        };
        let unnamed_ns = unknown_since_ns.take().unwrap_or(*at_ns);
        if let Some(leader) = last_leader.replace(named).filter(|last| *last != named) {
            lost.push(LostLead {
                unnamed_ns,
                at_ns: *at_ns,
                leader,
            });
        }
    }
    lost
}

/// The losses of the lead without a cause, in the minute that has the most of them.
pub(super) fn worst_minute<'a>(
    majorities: &'a Majorities<'_>,
    waits: &ProcessorWaits,
) -> Vec<LostLead<'a>> {
    let mut needless = lost_leads(majorities);
    needless.retain(|lost| !has_cause(majorities, waits, *lost));
    let minute_from = |first: usize| {
        let (start_ns, later) = (needless[first].at_ns, &needless[first..]);
        let count = later.partition_point(|lost| lost.at_ns.saturating_sub(start_ns) < MINUTE_NS);
        &later[..count]
    };
    let minutes = (0..needless.len()).map(minute_from);
    let worst = minutes.max_by_key(|minute| minute.len());
    worst.unwrap_or_default().to_vec()
}

/// Whether, shortly before, the leader was touched, lacked a healthy majority, or was starved of the processor.
fn has_cause(majorities: &Majorities<'_>, waits: &ProcessorWaits, lost: LostLead<'_>) -> bool {
    let from_ns = lost.unnamed_ns.saturating_sub(AFTERMATH_NS);
    let waited = waits.of_node(lost.leader, from_ns, lost.at_ns);
    !majorities.could_lead(lost.leader, from_ns, lost.at_ns)
        || waited.is_some_and(WaitedTime::is_starved)
}

pub(super) fn witness_of_changes(minute: &[LostLead<'_>]) -> Witness {
    let title = "A healthy majority lost its leader again and again.";
    let describe = |lost: &LostLead<'_>| format!("{} at {}", lost.leader, seconds(lost.at_ns));
    let story = format!(
        "In one minute, a leader with a connected and untouched majority lost its lead {}: {}.",
        words::plural(minute.len(), "time", "times"),
        words::list(minute.iter().map(describe))
    );
    Witness {
        start_ns: minute.first().map_or(0, |lost| lost.at_ns),
        end_ns: minute.last().map_or(0, |lost| lost.at_ns),
        ..words::witness(LEADER_CHANGES, title, story, &[], &[])
    }
}

/// The answer that a leader gave longest after it was cut off, not counting the time in which it waited for a processor.
pub(super) fn latest_cut_off_answer(
    load: &LoadPhase<'_>,
    waits: &ProcessorWaits,
) -> Option<Witness> {
    let mut answers = Vec::new();
    for (cut_ns, healed_ns, leader) in load.majorities.cut_off_leaders() {
        let is_answered_while_cut_off = |request: &&Operation| {
            request.outcome == Outcome::Ok
                && request.node.as_deref() == Some(leader)
                && end_ns(request) < healed_ns
        };
        let mut requests = load.invoked_between(cut_ns, healed_ns).iter().copied();
        if let Some(last) = requests.rfind(is_answered_while_cut_off) {
            answers.push(witness_of_answer(leader, cut_ns, last));
        }
    }
    let counted_ns = |answer: &Witness| starvation::counted_ns(&load.majorities, waits, answer);
    answers.into_iter().max_by_key(counted_ns)
}

fn witness_of_answer(leader: &str, cut_ns: u64, request: &Operation) -> Witness {
    let title = "A cut-off leader went on answering.";
    let story = format!(
        "The leader {leader} was cut off from the majority at {}, and still answered a request ({}) {} later.",
        seconds(cut_ns),
        request.f,
        seconds(request.invoked_ns - cut_ns)
    );
    Witness {
        start_ns: cut_ns,
        end_ns: request.invoked_ns,
        ..words::witness(CUT_OFF_LEADER, title, story, &[request], &[request.index])
    }
}
