//! Invariants that need only the history: `token-single-use`, `no-hang`.
//!
//! `no-hang`: no operation times out unless a fault or a procedure was active during it or in the settle time before it.

use harness_core::{
    history::{Operation, Outcome},
    membership::{
        ChangeKind, JoinValue, LIST, REMOVED_PROBE, change, member_of, refusal::NoAnswer,
    },
};
use serde_json::Value;
use std::collections::BTreeMap;

use super::{
    analysis::{MembershipAnalysis, error_suffix},
    disturbance::DisturbanceCause,
    judgement::{InvariantFinding, InvariantJudgement},
};
use crate::words::{self, TimeFormatter, cut};

pub(super) fn token_single_use(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let mut by_token: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    for change in &analysis.changes.all {
        if change.kind != ChangeKind::Join {
            continue;
        }
        // The token is usually issued during the join, so it is in the result rather than the input.
        let token = [&change.operation.output, &change.operation.input]
            .into_iter()
            .filter_map(|value| serde_json::from_value::<JoinValue>(Value::clone(value)).ok())
            .find_map(|value| value.token);
        if let Some(token) = token {
            by_token.entry(token).or_default().push(change.operation);
        }
    }
    if by_token.is_empty() {
        return InvariantJudgement::not_applicable("no join recorded its token");
    }
    let mut judgement = InvariantJudgement {
        looked_at: by_token.len(),
        valid: format!(
            "{}, none used by more than one member",
            words::plural(by_token.len(), "token", "tokens")
        ),
        ..InvariantJudgement::default()
    };
    for (token, joins) in &by_token {
        let admitted: Vec<&Operation> = joins
            .iter()
            .copied()
            .filter(|join| join.outcome == Outcome::Ok)
            .collect();
        if admitted.len() < 2 {
            continue;
        }
        let names: Vec<String> = admitted
            .iter()
            .map(|join| {
                format!(
                    "{} (operation {})",
                    member_of(join).unwrap_or_default(),
                    join.index
                )
            })
            .collect();
        let token = cut(token, 16);
        judgement.add(
            InvariantFinding::new(
                "token-used-twice",
                format!(
                    "token {token} admitted {}",
                    words::plural(admitted.len(), "member", "members")
                ),
                "A token was used twice.".to_owned(),
                format!(
                    "Token {token} admitted {}.",
                    super::judgement::join_names(&names)
                ),
            )
            .about(&admitted),
        );
    }
    judgement
}

pub(super) fn no_hang(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let about_membership = |operation: &&Operation| {
        change(&operation.f).is_some() || matches!(&*operation.f, LIST | REMOVED_PROBE)
    };
    let operations = &analysis.input.history.operations;
    let judged: Vec<&Operation> = operations.iter().filter(about_membership).collect();
    if judged.is_empty() {
        return InvariantJudgement::not_applicable("the run had no membership operation");
    }
    let mut judgement = InvariantJudgement {
        looked_at: judged.len(),
        valid: format!(
            "none of {} timed out without a fault",
            words::plural(judged.len(), "operation", "operations")
        ),
        ..InvariantJudgement::default()
    };
    for operation in judged {
        let member = member_of(operation).unwrap_or_default();
        let what = format!("{} {member}", operation.f).trim_end().to_owned();
        let Some(end_ns) = operation.completed_ns else {
            judgement.gaps.push((
                "never-ended",
                format!(
                    "the end of operation {} ({what}) was not recorded",
                    operation.index
                ),
            ));
            continue;
        };
        let timed_out = operation
            .error
            .as_ref()
            .is_some_and(|error| error.kind == NoAnswer::Timeout.as_str());
        let from_ns = operation
            .invoked_ns
            .saturating_sub(analysis.rules.settle_ns);
        let is_in_procedure = analysis.disturbances.iter().any(|it| {
            matches!(it.cause, DisturbanceCause::Procedure(_))
                && it.start_ns <= end_ns
                && from_ns <= it.end_ns
        });
        if !timed_out || is_in_procedure || !analysis.faults_during(from_ns, end_ns).is_empty() {
            continue;
        }
        let clock = TimeFormatter::spanning([operation.invoked_ns, end_ns]);
        let mut finding = InvariantFinding::new(
            "hung",
            format!("{what} (operation {}) hung", operation.index),
            format!("Operation {} hung.", operation.index),
            format!(
                "{what}{} started at {} and timed out at {}{}; no fault was active.",
                words::on_node(operation),
                clock.at(operation.invoked_ns),
                clock.at(end_ns),
                error_suffix(operation)
            ),
        );
        let member = member_of(operation).map(str::to_owned);
        finding.facts.member.clone_from(&member);
        let node = operation.node.as_deref();
        let waited = analysis
            .waits
            .of_request(node, operation.invoked_ns, end_ns);
        judgement.add_timeout(finding.about(&[operation]).on(member), waited);
    }
    judgement
}

/// Whether a `removed-probe` found that the node can still read or write; `None` if it has no result.
pub(super) fn still_inside(probe: &Operation) -> Option<bool> {
    (probe.outcome == Outcome::Ok)
        .then(|| probe.output.get("in").and_then(Value::as_bool))
        .flatten()
}
