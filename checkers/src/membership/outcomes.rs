//! Compares the outcome of each join and remove with the sources at quiescence.
//!
//! An operation is judged in the quiet windows in which it is the latest one on its member and overlaps no
//! other:
//!
//! | operation | invariant | every source of every live member |
//! | --- | --- | --- |
//! | join ok | `ok-join-durable` | holds it |
//! | join fail, of a non-member | `fail-join-clean` | does not hold it |
//! | join info | `info-join-atomic` | agrees: all hold it, or none |
//! | remove ok | `ok-remove-complete` | does not hold it |
//! | remove fail, of a member | `fail-remove-intact` | holds it |
//! | remove info | `info-remove-atomic` | agrees |
//!
//! An indeterminate operation is judged in every window until an ok one supersedes it. A failed one does not.

use harness_core::{history::Outcome, membership::ChangeKind};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, nodes_of},
    presence::{describe_copies, describe_interval, readings_that, sources_of},
    since::since,
    standing::{Change, MemberStatus},
};

pub(super) struct OutcomeRule {
    kind: ChangeKind,
    outcome: Outcome,
    /// Whether the sources must list the member, must not, or need only agree.
    status: MemberStatus,
    witness: &'static str,
    valid: &'static str,
}

pub(super) fn judge(analysis: &MembershipAnalysis<'_>, rule: &OutcomeRule) -> InvariantJudgement {
    let candidates = analysis
        .changes
        .all
        .iter()
        .filter(|change| change.is(rule.kind, rule.outcome))
        .count();
    let kind = match rule.kind {
        ChangeKind::Join => "join",
        ChangeKind::Remove => "remove",
    };
    let outcome = rule.outcome.as_str();
    if candidates == 0 {
        return InvariantJudgement::not_applicable(format!("no {kind} ended {outcome}"));
    }
    let mut judged: Vec<u64> = Vec::new();
    let mut judgement = InvariantJudgement::at_quiescence(analysis, rule.valid, |settled| {
        let mut findings = Vec::new();
        for standing in &settled.statuses {
            let Some(cause) = standing.cause else {
                continue;
            };
            if standing.status != rule.status || !cause.is(rule.kind, rule.outcome) {
                continue;
            }
            judged.push(cause.operation.index);
            findings.extend(contradiction(analysis, settled, &cause, rule));
        }
        findings
    });
    judged.sort_unstable();
    judged.dedup();
    judgement.looked_at = judged.len();
    if judged.is_empty() && judgement.gaps.is_empty() {
        return InvariantJudgement::not_applicable(format!(
            "not judged: every {kind} that ended {outcome} was soon followed by another change of that member"
        ));
    }
    judgement
}

fn contradiction(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    change: &Change<'_>,
    rule: &OutcomeRule,
) -> Option<InvariantFinding> {
    let inside = readings_that(analysis, settled, change.member, true);
    let outside = readings_that(analysis, settled, change.member, false);
    let (wrong, is) = match rule.status {
        MemberStatus::In => (outside.clone(), "not in"),
        MemberStatus::Out => (inside, "in"),
        MemberStatus::Indeterminate if inside.is_empty() || outside.is_empty() => return None,
        MemberStatus::Indeterminate => (inside, "in"),
    };
    if wrong.is_empty() {
        return None;
    }
    let name = analysis.name(change.member);
    let since_ns = since(analysis, settled, change.member);
    let lasting = describe_interval(since_ns, settled.until_ns);
    let copies = describe_copies(analysis, &wrong);
    let story = match rule.status {
        MemberStatus::Indeterminate => format!(
            "{name} is in {copies}, but not in {}, {lasting}.",
            describe_copies(analysis, &outside)
        ),
        MemberStatus::In | MemberStatus::Out => {
            format!("{name} is {is} {copies}, {lasting}.")
        }
    };
    let f = &change.operation.f;
    let outcome = rule.outcome.as_str();
    Some(
        InvariantFinding::new(
            rule.witness,
            format!(
                "{name} {is} {} after a {f} that ended {outcome}",
                sources_of(analysis, &wrong)
            ),
            match rule.status {
                MemberStatus::In => format!("{name} should be in every source."),
                MemberStatus::Out => format!("{name} should not be in any source."),
                MemberStatus::Indeterminate => {
                    format!("The {f} of {name} took effect only partly.")
                }
            },
            story,
        )
        .between(since_ns, settled.until_ns)
        .on(nodes_of(analysis, &wrong))
        .listing(analysis, change.member, &wrong)
        .caused_by(analysis, Some(change)),
    )
}

pub(super) const OK_JOIN_DURABLE: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Join,
    outcome: Outcome::Ok,
    status: MemberStatus::In,
    witness: "joined-and-gone",
    valid: "every member that joined is in every source",
};

pub(super) const FAIL_JOIN_CLEAN: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Join,
    outcome: Outcome::Fail,
    status: MemberStatus::Out,
    witness: "remains-of-a-join",
    valid: "refused joins left nothing",
};

pub(super) const INFO_JOIN_ATOMIC: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Join,
    outcome: Outcome::Info,
    status: MemberStatus::Indeterminate,
    witness: "half-a-join",
    valid: "indeterminate joins took effect everywhere or nowhere",
};

pub(super) const OK_REMOVE_COMPLETE: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Remove,
    outcome: Outcome::Ok,
    status: MemberStatus::Out,
    witness: "removed-and-there",
    valid: "no source lists a removed member",
};

pub(super) const FAIL_REMOVE_INTACT: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Remove,
    outcome: Outcome::Fail,
    status: MemberStatus::In,
    witness: "harmed-by-a-refused-remove",
    valid: "refused removes changed nothing",
};

pub(super) const INFO_REMOVE_ATOMIC: OutcomeRule = OutcomeRule {
    kind: ChangeKind::Remove,
    outcome: Outcome::Info,
    status: MemberStatus::Indeterminate,
    witness: "half-a-remove",
    valid: "indeterminate removes took effect everywhere or nowhere",
};
