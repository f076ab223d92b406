//! `linearizable-membership`: joins, removes and lists, as operations on a set, pass [`linear`](crate::linear).
//!
//! An indeterminate operation may take effect at any later time or never. Only lists can show a violation.
//!
//! Raft uses a configuration as soon as it is appended, and a new leader may overwrite it (Ongaro 2014, section
//! 4.1). A system that answers lists from that configuration can list a change and undo it. Its lists say
//! nothing about a member while a change of it is **uncommitted**:
//! - an `ok` change, while it runs;
//! - an indeterminate one, until a later change of the member succeeds or the cluster is quiescent, unless the
//!   logs show that every such change of the member was committed.
//!
//! Any other system may revert a join that does not succeed, and that may outlast the answer. Its lists say nothing
//! about the joiner from the start of an indeterminate join until a later change of it succeeds or the cluster is
//! quiescent.
//!
//! Lists also say nothing about a member after a [`shell`](super::shell) step added or removed it.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{History, Operation, Outcome},
    membership::{ChangeKind, LIST},
    order::{InsertAll, OrderBy},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde_json::{Value, json};

use super::{
    analysis::{MatchedView, MembershipAnalysis},
    judgement::{InvariantFinding, InvariantJudgement},
    roster::Id,
    standing::Change,
};
use crate::{
    linear::{Keyed, Linearizable, Options},
    words::{self, end_ns},
};

/// Start and end of a time in which lists say nothing about a member.
type Interval = (u64, u64);

fn is_list(operation: &Operation) -> bool {
    &*operation.f == LIST && operation.outcome == Outcome::Ok
}

pub(super) fn linearizable_membership(
    analysis: &MembershipAnalysis<'_>,
    budget: &dyn Budget,
) -> InvariantJudgement {
    if !analysis.input.history.operations.iter().any(is_list) {
        return InvariantJudgement::not_applicable(
            "no list operation succeeded, so there is nothing to check joins and removes against",
        );
    }
    let mut judgement = InvariantJudgement::default();
    if analysis.changes.initial.is_none() {
        let why = "the initial members are unknown".to_owned();
        judgement.gaps.push(("no-initial-members", why));
        return judgement;
    }
    let (count, whole) = linearize(analysis, |_| true, &[], budget);
    judgement.looked_at = count;
    judgement.figures.clone_from(&whole.figures);
    judgement.valid = format!(
        "{} on the member set can be linearized",
        words::plural(count, "operation", "operations")
    );
    let unsure = match whole.verdict {
        Verdict::Invalid => unsure_intervals(analysis),
        _ => BTreeMap::new(),
    };
    if unsure.is_empty() {
        add_result(analysis, whole, &mut judgement);
        return judgement;
    }
    judgement.valid += ", apart from changes that were not committed, reverted or not recorded";
    let is_sure = |id: Option<Id>| id.is_none_or(|id| !unsure.contains_key(&id));
    let (_, others) = linearize(analysis, is_sure, &[], budget);
    add_result(analysis, others, &mut judgement);
    for (member, intervals) in &unsure {
        let alone = |without| linearize(analysis, |id| id == Some(*member), without, budget).1;
        let result = alone(intervals);
        if result.verdict != Verdict::Invalid
            && analysis.changed_by_shell_ns(*member).is_none()
            && let Some(undone) = alone(&[]).witnesses.first()
        {
            let (name, story) = (analysis.name(*member), &undone.story);
            judgement.notes.push(match list_anomaly(analysis) {
                Some(_) => words::note(
                    "uncommitted-change",
                    Severity::Info,
                    format!("A change of {name} was listed before it was committed, and then undone, as raft allows. {story}"),
                ),
                None => words::note(
                    "reverted-join",
                    Severity::Info,
                    format!("{name} was listed as a member until its join, which did not succeed, was reverted."),
                ),
            });
        }
        add_result(analysis, result, &mut judgement);
    }
    judgement
}

/// Judges the history of the chosen members without the lists in these intervals, and counts its operations. A
/// listed name that is no node's is `None`.
fn linearize(
    analysis: &MembershipAnalysis<'_>,
    is_chosen: impl Fn(Option<Id>) -> bool,
    without: &[Interval],
    budget: &dyn Budget,
) -> (usize, CheckResult) {
    let chosen_name = |listed: &Value| {
        let id = listed
            .as_str()
            .and_then(|name| analysis.roster.listed(name));
        is_chosen(id).then(|| id.map_or_else(|| listed.clone(), |id| json!(analysis.name(id))))
    };
    let all = analysis.input.history.operations.iter();
    let lists = all
        .filter(|list| is_list(list) && !without.iter().any(|interval| overlaps(list, *interval)))
        .map(|list| match list.output.as_array() {
            Some(names) => Operation {
                output: Value::from_iter(names.iter().filter_map(chosen_name)).into(),
                ..list.clone()
            },
            None => list.clone(),
        });
    let changes = analysis.changes.all.iter();
    let changes = changes
        .filter(|change| is_chosen(Some(change.member)))
        .map(|change| {
            let member = json!(analysis.name(change.member));
            let f = match change.kind {
                ChangeKind::Join => "join",
                ChangeKind::Remove => "remove",
            };
            Operation {
                f: f.into(),
                input: member.clone().into(),
                output: member.into(),
                ..change.operation.clone()
            }
        });
    let mut history = History {
        operations: lists.chain(changes).collect(),
        ..History::default()
    };
    history.operations.order_by_key(|operation| operation.index);
    let ids = analysis.roster.ids();
    let initial: Vec<&str> = ids
        .filter(|id| was_first(analysis, *id) && is_chosen(Some(*id)))
        .map(|id| analysis.name(id))
        .collect();
    let checker = Linearizable::new(Options {
        model: "membership".to_owned(),
        initial: json!(initial),
        keyed: Keyed::No,
        ..Options::default()
    });
    let input = CheckInput {
        history: &history,
        ..analysis.input
    };
    let result = match history.operations.iter().any(is_list) {
        true => checker.check(&input, budget),
        false => CheckResult::new(LIST, Verdict::NotApplicable, "no list is left"),
    };
    (history.operations.len(), result)
}

fn was_first(analysis: &MembershipAnalysis<'_>, id: Id) -> bool {
    let initial = analysis.changes.initial.as_ref();
    initial.is_some_and(|initial| initial[id])
}

fn overlaps(list: &Operation, (from_ns, until_ns): Interval) -> bool {
    list.invoked_ns <= until_ns && from_ns <= end_ns(list)
}

fn add_result(
    analysis: &MembershipAnalysis<'_>,
    result: CheckResult,
    judgement: &mut InvariantJudgement,
) {
    if result.verdict == Verdict::Unknown {
        judgement.gaps.push(("not-decided", result.summary));
    }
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
        finding.explanation = witness
            .explanation
            .or_else(|| list_anomaly(analysis).cloned());
        judgement.add(finding);
    }
}

fn list_anomaly<'a>(analysis: &MembershipAnalysis<'a>) -> Option<&'a String> {
    let known = analysis.input.meta.known_behaviour.as_ref();
    known?.list_anomaly.as_ref()
}

/// For each member, the intervals that contain a list which says nothing about it.
fn unsure_intervals(analysis: &MembershipAnalysis<'_>) -> BTreeMap<Id, Vec<Interval>> {
    let changes = analysis.changes.all.iter();
    let undoable = changes.filter_map(|change| {
        let until_ns = match list_anomaly(analysis) {
            Some(_) => uncommitted_until_ns(analysis, change),
            None => revertible_until_ns(analysis, change),
        };
        Some((change.member, (change.operation.invoked_ns, until_ns?)))
    });
    let ids = analysis.roster.ids();
    let by_shell = ids.filter_map(|id| Some((id, (analysis.changed_by_shell_ns(id)?, u64::MAX))));
    let operations = analysis.input.history.operations.iter();
    let lists: Vec<&Operation> = operations.filter(|list| is_list(list)).collect();
    let mut unsure: BTreeMap<Id, Vec<Interval>> = BTreeMap::new();
    for (member, interval) in undoable.chain(by_shell) {
        if lists.iter().any(|list| overlaps(list, interval)) {
            unsure.entry(member).or_default().push(interval);
        }
    }
    unsure
}

fn uncommitted_until_ns(analysis: &MembershipAnalysis<'_>, change: &Change<'_>) -> Option<u64> {
    match change.operation.outcome {
        Outcome::Fail => None,
        Outcome::Info if !all_committed(analysis, change.member, change.kind) => {
            Some(settled_ns(analysis, change))
        }
        Outcome::Ok | Outcome::Info => Some(change.end_ns()),
    }
}

fn revertible_until_ns(analysis: &MembershipAnalysis<'_>, change: &Change<'_>) -> Option<u64> {
    (change.kind == ChangeKind::Join && change.operation.outcome == Outcome::Info)
        .then(|| settled_ns(analysis, change))
}

/// When a later change of the member succeeded or the cluster became quiescent.
fn settled_ns(analysis: &MembershipAnalysis<'_>, change: &Change<'_>) -> u64 {
    let later = analysis.changes.of(change.member).filter(|later| {
        later.operation.outcome == Outcome::Ok && later.operation.invoked_ns >= change.end_ns()
    });
    let quiet = analysis.windows.iter().map(|window| window.start_ns);
    let quiet = quiet.filter(|start_ns| *start_ns >= change.end_ns());
    let ends = later.map(Change::end_ns).chain(quiet);
    ends.min().unwrap_or(u64::MAX)
}

/// Whether the logs have a committed entry for every change of this kind that may have taken effect.
fn all_committed(analysis: &MembershipAnalysis<'_>, member: Id, kind: ChangeKind) -> bool {
    let joins = kind == ChangeKind::Join;
    let committed: BTreeMap<u64, &MatchedView<'_>> = analysis
        .readings
        .iter()
        .filter_map(|reading| {
            let position = reading.view.raft?;
            (position.committed == Some(true)).then_some((position.index?, reading))
        })
        .collect();
    let makes_change = |reading: &MatchedView<'_>| {
        let before = committed.get(&reading.view.raft?.previous_index?)?;
        Some(reading.lists(member) == joins && before.lists(member) != joins)
    };
    let entries: BTreeSet<&u64> = committed
        .iter()
        .filter(|(_, reading)| makes_change(reading) == Some(true))
        .map(|(index, _)| index)
        .insert_all();
    let tried = analysis
        .changes
        .of(member)
        .filter(|change| change.kind == kind && change.operation.outcome != Outcome::Fail);
    // Forming the cluster added the initial members, except the one that was in the first configuration.
    let founded = committed.get(&1).is_some_and(|first| first.lists(member));
    let formed = joins && was_first(analysis, member) && !founded;
    entries.len() >= tried.count() + usize::from(formed)
}
