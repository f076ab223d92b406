//! `progress-after-heal`: after healing, every live member accepts a write that reaches the cluster.
//!
//! A member that has lost its data can run as a cluster of its own, and accepts writes there. Its write does
//! not count if none of its sources lists another member in the next sample.

use harness_core::{
    history::{Operation, Outcome},
    membership::WRITE_PROBE,
};

use super::{
    analysis::{MatchedView, MembershipAnalysis, error_suffix},
    judgement::{InvariantFinding, InvariantJudgement},
    roster::Id,
    standing::MemberStatus,
};
use crate::{
    reach,
    words::{self, TimeFormatter, end_ns},
};

pub(super) fn progress_after_heal(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let healed = analysis
        .input
        .faults
        .iter()
        .filter_map(|fault| fault.healed_ns)
        .max();
    let recover = analysis.input.meta.phase("recover");
    let start = recover
        .map(|phase| u64::try_from(phase.start_ns).unwrap_or(0))
        .or(healed);
    let Some(start_ns) = start else {
        return InvariantJudgement::not_applicable("the run never reached the recover phase");
    };
    let last_sample = analysis.by_sample.last();
    let stopped = |id: Id| {
        last_sample.into_iter().flatten().any(|number| {
            let reading = &analysis.readings[*number];
            reading.stopped() && analysis.node_of(reading) == Some(id)
        })
    };
    let meant = |id: &Id| {
        let live = analysis.rules.live_nodes.as_ref();
        live.is_none_or(|live| live.iter().any(|name| name == analysis.name(*id)))
    };
    let live: Vec<Id> = analysis
        .roster
        .ids()
        .filter(|id| analysis.status_at(*id, start_ns).status == MemberStatus::In)
        .filter(|id| analysis.status_at(*id, analysis.horizon_ns).status == MemberStatus::In)
        .filter(|id| meant(id) && !stopped(*id))
        .collect();
    let mut judgement = InvariantJudgement {
        looked_at: live.len(),
        valid: format!(
            "{} accepted a write",
            words::plural(live.len(), "live member", "live members")
        ),
        ..InvariantJudgement::default()
    };
    if live.is_empty() {
        judgement
            .gaps
            .push(("no-live-member", "no member was live at the end".to_owned()));
    }
    for id in live {
        judge_writes(analysis, id, start_ns, &mut judgement);
    }
    judgement
}

fn judge_writes(
    analysis: &MembershipAnalysis<'_>,
    id: Id,
    start_ns: u64,
    judgement: &mut InvariantJudgement,
) {
    let name = analysis.name(id);
    let attempts: Vec<&Operation> = analysis
        .input
        .history
        .operations
        .iter()
        .filter(|operation| &*operation.f == WRITE_PROBE && operation.invoked_ns >= start_ns)
        .filter(|operation| operation.node.as_deref() == Some(name))
        .collect();
    if let Some(write) = attempts.iter().rfind(|one| one.outcome == Outcome::Ok) {
        judgement.findings.extend(wrote_alone(analysis, id, write));
        return;
    }
    let Some(last) = attempts.last() else {
        judgement
            .gaps
            .push(("not-tried", format!("no write was tried on {name}")));
        return;
    };
    let tried_ns = attempts
        .iter()
        .filter_map(|attempt| attempt.completed_ns)
        .max();
    if let Some(why) = reach::out_of_reach(&analysis.input, name, start_ns) {
        let text = format!("{why}, so it is unknown whether it accepts writes");
        judgement.gaps.push(("no-answer", text));
        return;
    }
    let limit_ns = start_ns.saturating_add(analysis.rules.recovery_timeout_ns);
    if tried_ns.is_none_or(|tried| tried < limit_ns) {
        let why = format!(
            "writes on {name} failed, but the attempts stopped before the recovery timeout{}",
            error_suffix(last)
        );
        judgement.gaps.push(("cut-off", why));
        return;
    }
    let clock = TimeFormatter::spanning([start_ns, limit_ns]);
    let story = format!(
        "{} on {name} from {} to {}, and none succeeded{}.",
        words::plural(attempts.len(), "write was tried", "writes were tried"),
        clock.at(start_ns),
        clock.at(end_ns(last)),
        error_suffix(last)
    );
    let finding = InvariantFinding::new(
        "no-progress",
        format!("{name} accepts no write"),
        format!("{name} accepts no write."),
        story,
    );
    let waited = analysis
        .waits
        .of_request(Some(name), start_ns, end_ns(last));
    judgement.add_timeout(
        finding.of(name).about(&[*last]).on([name.to_owned()]),
        waited,
    );
}

/// A finding if the node was a cluster of its own after this write, although there are other members.
fn wrote_alone(
    analysis: &MembershipAnalysis<'_>,
    id: Id,
    write: &Operation,
) -> Option<InvariantFinding> {
    let is_member = |other: Id| analysis.status_at(other, end_ns(write)).status == MemberStatus::In;
    let own = analysis.by_sample.iter().find_map(|sample| {
        let readings = sample.iter().map(|number| &analysis.readings[*number]);
        let own: Vec<&MatchedView<'_>> = readings
            .filter(|reading| analysis.node_of(reading) == Some(id))
            .collect();
        (own.first()?.view.start_ns >= end_ns(write)).then_some(own)
    })?;
    let is_alone = |reading: &&MatchedView<'_>| {
        reading.members.is_some() && reading.ids().iter().all(|listed| *listed == id)
    };
    let until_ns = own.iter().map(|reading| reading.view.end_ns).max()?;
    let mut others = analysis.roster.ids().filter(|other| *other != id);
    let has_others =
        others.any(|other| is_member(other) && analysis.stayed(other, write.invoked_ns, until_ns));
    if !(own.iter().all(is_alone) && has_others && analysis.stayed(id, write.invoked_ns, until_ns))
    {
        return None;
    }
    let name = analysis.name(id);
    let clock = TimeFormatter::spanning([write.invoked_ns, until_ns]);
    let finding = InvariantFinding::new(
        "wrote-alone",
        format!("{name} writes outside the cluster"),
        format!("{name} accepts writes that do not reach the cluster."),
        format!(
            "{name} accepted a write at {}, but at {} none of its sources listed another member.",
            clock.at(end_ns(write)),
            clock.at(until_ns)
        ),
    );
    Some(
        finding
            .of(name)
            .about(&[write])
            .between(write.invoked_ns, until_ns),
    )
}
