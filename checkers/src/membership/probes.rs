//! Invariants on the final phase's probes: `removed-is-out`, `membership-progress`.
//!
//! A cluster can look healthy and still refuse every change: its sources agree and it accepts writes, but a
//! leftover of an old join fails its own consistency check. Only an attempted change reveals that.
//!
//! `membership-progress`: an unused node (the canary), and every member in doubt (its last join or remove
//! ended `info`), can be joined and removed. The valid order depends on the member's state, so one refusal
//! proves nothing: a refused change that was not retried after the opposite one succeeded gives unknown.
//! A removal of unknown outcome counts as successful if the member is in no source afterwards.
//! [`leftovers`] judges the refusals that precede a successful join.

use std::collections::BTreeMap;

use harness_core::{
    fault::FaultRecord,
    history::{Operation, Outcome},
    membership::{ChangeKind, Purpose, REMOVED_PROBE, member_of, refusal::NoAnswer},
    verdict::Severity,
};

use super::{
    analysis::MembershipAnalysis,
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    leftovers,
    order::still_inside,
    roster::Id,
    standing::{Change, MemberStatus},
};
use crate::{
    damage, reach,
    words::{self, TimeFormatter},
};

pub(super) fn removed_is_out(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let end_ns = analysis.horizon_ns;
    let mut probes: BTreeMap<Id, Vec<&Operation>> = BTreeMap::new();
    for operation in &analysis.input.history.operations {
        if &*operation.f == REMOVED_PROBE
            && let Some(member) = member_of(operation).and_then(|name| analysis.roster.named(name))
            && analysis.status_at(member, operation.invoked_ns).status == MemberStatus::Out
        {
            probes.entry(member).or_default().push(operation);
        }
    }
    let removed: Vec<Id> = analysis
        .roster
        .ids()
        .filter(|id| {
            let standing = analysis.status_at(*id, end_ns);
            let by_load = |change: &Change<'_>| {
                change.is(ChangeKind::Remove, Outcome::Ok) && change.purpose == Purpose::Load
            };
            standing.status == MemberStatus::Out && standing.cause.as_ref().is_some_and(by_load)
        })
        .collect();
    if removed.is_empty() && probes.is_empty() {
        return InvariantJudgement::not_applicable("no member stayed removed");
    }
    let mut judgement = InvariantJudgement {
        looked_at: probes.values().map(Vec::len).sum(),
        valid: format!(
            "{} probed; none can read or write any more",
            words::plural(probes.len(), "removed node was", "removed nodes were")
        ),
        ..InvariantJudgement::default()
    };
    for (id, probes) in &probes {
        let name = analysis.name(*id);
        for probe in probes
            .iter()
            .filter(|probe| still_inside(probe) == Some(true))
        {
            let clock = TimeFormatter::spanning([probe.invoked_ns, end_ns]);
            let story = format!(
                "{name} was probed at {}, after it had been removed, and could still read or write.",
                clock.at(probe.invoked_ns)
            );
            let finding = InvariantFinding::new(
                "still-inside",
                format!("{name} can still read or write"),
                format!("{name} was removed but can still read or write."),
                story,
            )
            .about(&[probe])
            .of(name)
            .on([name.to_owned()]);
            let cause = analysis.status_at(*id, probe.invoked_ns).cause;
            judgement.add(finding.caused_by(analysis, cause.as_ref()));
        }
    }
    for id in removed {
        let answered = probes
            .get(&id)
            .is_some_and(|probes| probes.iter().any(|probe| still_inside(probe).is_some()));
        if !answered {
            let why = format!(
                "{} was removed, but no probe shows whether it can still read or write",
                analysis.name(id)
            );
            judgement.gaps.push(("not-probed", why));
        }
    }
    judgement
}

/// The result of all attempts at one kind of change on one member.
enum ChangeAttempts<'b, 'a> {
    Succeeded,
    /// This removal has an unknown outcome, but the member was in no source after it.
    TookEffect(&'b Change<'a>),
    /// This removal has an unknown outcome, and the sources had no time to show its effect.
    Undecided(&'b Change<'a>),
    Never,
    /// Not retried after the opposite change succeeded.
    Superseded,
    /// A fault was active during the last attempt.
    Disturbed(&'a FaultRecord),
    /// Every attempt failed; the last one.
    Refused(&'b Change<'a>),
}

fn attempts_of<'b, 'a>(
    analysis: &MembershipAnalysis<'a>,
    probes: &[&'b Change<'a>],
    kind: ChangeKind,
) -> ChangeAttempts<'b, 'a> {
    // A retry without wiping counts here only if it worked; `leftovers` judges its failure.
    let counts = |change: &Change<'_>| {
        change.operation.outcome == Outcome::Ok || !leftovers::unwiped(change)
    };
    let attempts = || {
        let of_kind = probes.iter().filter(|change| change.kind == kind);
        of_kind.filter(|change| counts(change))
    };
    if attempts().any(|change| change.operation.outcome == Outcome::Ok) {
        return ChangeAttempts::Succeeded;
    }
    let unknown = |change: &&&Change<'_>| change.is(ChangeKind::Remove, Outcome::Info);
    if let Some(removal) = attempts().rfind(unknown) {
        match leftovers::is_gone_after(analysis, removal) {
            Some(true) => return ChangeAttempts::TookEffect(removal),
            None => return ChangeAttempts::Undecided(removal),
            Some(false) => {}
        }
    }
    let Some(last) = attempts().next_back() else {
        return ChangeAttempts::Never;
    };
    let opposite_since = probes.iter().any(|change| {
        change.kind != kind
            && change.operation.outcome == Outcome::Ok
            && change.operation.index > last.operation.index
    });
    if opposite_since {
        return ChangeAttempts::Superseded;
    }
    let end_ns = last.end_ns().min(analysis.horizon_ns);
    match analysis
        .faults_during(last.operation.invoked_ns, end_ns)
        .first()
    {
        Some(fault) => ChangeAttempts::Disturbed(fault),
        None => ChangeAttempts::Refused(last),
    }
}

pub(super) fn membership_progress(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let mut probed: BTreeMap<(bool, Id), Vec<&Change<'_>>> = BTreeMap::new();
    let mut lasts: BTreeMap<Id, &Change<'_>> = BTreeMap::new();
    for change in &analysis.changes.all {
        match change.purpose {
            // A refused operation has no effect, so it does not resolve an earlier indeterminate one.
            Purpose::Load if change.operation.outcome == Outcome::Fail => {}
            Purpose::Load => {
                lasts.insert(change.member, change);
            }
            purpose => probed
                .entry((purpose == Purpose::Canary, change.member))
                .or_default()
                .push(change),
        }
    }
    let mut judgement = InvariantJudgement::default();
    let canaries = probed.keys().filter(|(canary, _)| *canary).count();
    for (member, last) in &lasts {
        if last.operation.outcome == Outcome::Info {
            probed.entry((false, *member)).or_default();
        }
    }
    if probed.is_empty() && analysis.input.meta.phase("recover").is_none() {
        return InvariantJudgement::not_applicable(
            "the run never reached its final phase, and no member is in doubt",
        );
    }
    if canaries == 0 {
        judgement.gaps.push((
            "no-canary",
            "no canary (an unused node) was joined and removed".to_owned(),
        ));
    }
    for ((canary, member), probes) in &probed {
        judgement.looked_at += probes.len();
        let mut own = InvariantJudgement::default();
        for kind in [ChangeKind::Join, ChangeKind::Remove] {
            judge_probe(analysis, (*canary, *member), probes, kind, &mut own);
        }
        if !canary {
            leftovers::judge(analysis, *member, probes, &mut own);
        }
        let from_ns = probes.first().map_or(0, |probe| probe.operation.invoked_ns);
        let why = reach::out_of_reach(&analysis.input, analysis.name(*member), from_ns);
        // A system may refuse changes while a member is down.
        let why = why.or_else(|| damage::any_lasting_refusal(&analysis.input));
        if let Some(why) = why
            && !own.findings.is_empty()
        {
            // Failures on an unreachable node prove nothing.
            let name = analysis.name(*member);
            let text = format!("{why}, so it is unknown whether {name} can be joined and removed");
            judgement.gaps.push(("no-answer", text));
            continue;
        }
        judgement.findings.append(&mut own.findings);
        judgement.gaps.append(&mut own.gaps);
        judgement.notes.append(&mut own.notes);
    }
    let names: Vec<String> = probed
        .keys()
        .map(|(_, member)| analysis.name(*member).to_owned())
        .collect();
    judgement.valid = format!("{} could be joined and removed", join_names(&names));
    judgement
}

fn judge_probe(
    analysis: &MembershipAnalysis<'_>,
    (canary, member): (bool, Id),
    probes: &[&Change<'_>],
    kind: ChangeKind,
    judgement: &mut InvariantJudgement,
) {
    let name = analysis.name(member);
    let (verb, again) = match (kind, canary) {
        (ChangeKind::Join, true) => ("joining", ""),
        (ChangeKind::Join, false) => ("joining", " again"),
        (ChangeKind::Remove, _) => ("removing", ""),
    };
    let what = format!("{verb} {name}{again}");
    match attempts_of(analysis, probes, kind) {
        ChangeAttempts::Succeeded => {}
        ChangeAttempts::TookEffect(removal) => {
            let text = format!(
                "{} Afterwards {name} was in no source.",
                analysis.describe_change(removal)
            );
            let note = words::note("removed-with-error", Severity::Warning, text);
            judgement.notes.push(note);
        }
        ChangeAttempts::Undecided(removal) => {
            judgement.gaps.push(leftovers::too_soon(analysis, removal))
        }
        ChangeAttempts::Never => judgement
            .gaps
            .push(("not-tried", format!("{what} was not tried"))),
        ChangeAttempts::Superseded => judgement.gaps.push((
            "not-tried-again",
            format!("{what} was refused, and not retried after the opposite change succeeded"),
        )),
        ChangeAttempts::Disturbed(fault) => judgement.gaps.push((
            "disturbed",
            format!(
                "{what} did not succeed, but fault {} ({}) was active",
                fault.id, fault.label
            ),
        )),
        ChangeAttempts::Refused(last) => {
            let title = if canary {
                "The cluster refuses changes.".to_owned()
            } else {
                format!("The cluster refuses to change the membership of {name}.")
            };
            // The cause is the operation that left the member in doubt.
            let in_doubt = |change: &&Change<'_>| {
                change.purpose == Purpose::Load && change.operation.outcome == Outcome::Info
            };
            let doubt = analysis.changes.of(member).rfind(in_doubt);
            let word = match last.operation.outcome {
                Outcome::Fail => "refused",
                _ => "unsuccessful (outcome unknown)",
            };
            let mut finding = InvariantFinding::new(
                "change-refused",
                format!("{what} is {word}"),
                title,
                analysis.describe_change(last),
            )
            .about(&[last.operation])
            .on([name.to_owned()])
            .caused_by(analysis, doubt);
            finding.facts.member = (!canary).then(|| name.to_owned());
            // Only a change that got no answer in time can be due to the machine.
            let (operation, timeout) = (last.operation, NoAnswer::Timeout.as_str());
            let error = operation.error.as_ref();
            let waited = match error.is_some_and(|error| error.kind == timeout) {
                true => analysis.waits.of_request(
                    operation.node.as_deref(),
                    operation.invoked_ns,
                    last.end_ns(),
                ),
                false => None,
            };
            judgement.add_timeout(finding, waited);
        }
    }
}
