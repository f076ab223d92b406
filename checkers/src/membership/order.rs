//! Invariants that need only the history: `linearizable-membership`, `token-single-use`, `no-hang`.
//!
//! `linearizable-membership` passes joins, removes and lists to [`linear`](crate::linear) as operations on a
//! set. An indeterminate operation may take effect at any later time or never. Only lists can show a
//! violation.
//!
//! `no-hang`: no operation times out unless a fault was active during it or in the settle time before it.

use harness_core::{
    history::{History, Operation, Outcome},
    membership::{ChangeKind, JoinValue, LIST, REMOVED_PROBE, change, member_of},
    verdict::{Budget, CheckInput, Checker, Verdict},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

use super::{
    analysis::{MembershipAnalysis, error_suffix},
    judgement::{InvariantFinding, Judgement},
};
use crate::{
    linear::{Keyed, Linearizable, Options},
    words::{self, TimeFormatter, cut},
};

/// Error kind of an operation that reached its deadline.
const TIMEOUT: &str = "timeout";

pub(super) fn linearizable_membership(
    analysis: &MembershipAnalysis<'_>,
    budget: &dyn Budget,
) -> Judgement {
    let operations = &analysis.input.history.operations;
    let listed = |operation: &&Operation| &*operation.f == LIST && operation.outcome == Outcome::Ok;
    if !operations.iter().any(|operation| listed(&operation)) {
        return Judgement::not_applicable(
            "no list operation succeeded, so there is nothing to check joins and removes against",
        );
    }
    let Some(initial) = &analysis.changes.initial else {
        return gap("no-initial-members", "the initial members are unknown");
    };
    let history = History {
        operations: operations.iter().filter_map(as_set_operation).collect(),
        ..History::default()
    };
    let members: Vec<&str> = analysis
        .roster
        .ids()
        .filter(|id| initial[*id])
        .map(|id| analysis.name(id))
        .collect();
    let checker = Linearizable::new(Options {
        model: "membership".to_owned(),
        initial: json!(members),
        keyed: Keyed::No,
        ..Options::default()
    });
    let input = CheckInput {
        history: &history,
        ..analysis.input
    };
    let result = checker.check(&input, budget);
    let mut judgement = Judgement {
        looked_at: history.operations.len(),
        valid: format!(
            "{} on the member set can be linearized",
            words::plural(history.operations.len(), "operation", "operations")
        ),
        figures: result.figures,
        ..Judgement::default()
    };
    match result.verdict {
        Verdict::Valid | Verdict::NotApplicable => {}
        Verdict::Unknown => judgement.gaps.push(("not-decided", result.summary)),
        Verdict::Invalid => {
            for witness in result.witnesses {
                let mut finding = InvariantFinding::new(
                    "no-legal-order",
                    "joins, removes and lists are not linearizable".to_owned(),
                    witness.title,
                    witness.story,
                )
                .between(witness.start_ns, witness.end_ns)
                .on(witness.nodes);
                finding.operations = witness.operations;
                let known = analysis.input.meta.known_behaviour.as_ref();
                let known = known.and_then(|known| known.list_anomaly.clone());
                finding.explanation = witness.explanation.or(known);
                judgement.add(finding);
            }
        }
    }
    judgement
}

fn gap(kind: &'static str, why: &str) -> Judgement {
    Judgement {
        gaps: vec![(kind, why.to_owned())],
        ..Judgement::default()
    }
}

/// Translates an operation for the `membership` model; `None` if it is not a join, remove or list.
fn as_set_operation(operation: &Operation) -> Option<Operation> {
    if &*operation.f == LIST {
        return Some(operation.clone());
    }
    let (kind, _) = change(&operation.f)?;
    let member = json!(member_of(operation)?);
    let f = match kind {
        ChangeKind::Join => "join",
        ChangeKind::Remove => "remove",
    };
    Some(Operation {
        f: f.into(),
        input: member.clone().into(),
        output: member.into(),
        ..operation.clone()
    })
}

pub(super) fn token_single_use(analysis: &MembershipAnalysis<'_>) -> Judgement {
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
        return Judgement::not_applicable("no join recorded its token");
    }
    let mut judgement = Judgement {
        looked_at: by_token.len(),
        valid: format!(
            "{}, none used by more than one member",
            words::plural(by_token.len(), "token", "tokens")
        ),
        ..Judgement::default()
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

pub(super) fn no_hang(analysis: &MembershipAnalysis<'_>) -> Judgement {
    let about_membership = |operation: &&Operation| {
        change(&operation.f).is_some() || matches!(&*operation.f, LIST | REMOVED_PROBE)
    };
    let operations = &analysis.input.history.operations;
    let judged: Vec<&Operation> = operations.iter().filter(about_membership).collect();
    if judged.is_empty() {
        return Judgement::not_applicable("the run had no membership operation");
    }
    let mut judgement = Judgement {
        looked_at: judged.len(),
        valid: format!(
            "none of {} timed out without a fault",
            words::plural(judged.len(), "operation", "operations")
        ),
        ..Judgement::default()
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
            .is_some_and(|error| error.kind == TIMEOUT);
        let from_ns = operation
            .invoked_ns
            .saturating_sub(analysis.rules.settle_ns);
        if !timed_out || !analysis.faults_during(from_ns, end_ns).is_empty() {
            continue;
        }
        let clock = TimeFormatter::spanning([operation.invoked_ns, end_ns]);
        judgement.add(
            InvariantFinding::new(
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
            )
            .about(&[operation])
            .on((!member.is_empty()).then(|| member.to_owned())),
        );
    }
    judgement
}

/// Whether a `removed-probe` found that the node can still read or write; `None` if it has no result.
pub(super) fn still_inside(probe: &Operation) -> Option<bool> {
    (probe.outcome == Outcome::Ok)
        .then(|| probe.output.get("in").and_then(Value::as_bool))
        .flatten()
}
