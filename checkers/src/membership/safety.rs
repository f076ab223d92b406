//! Membership over time: `no-resurrection`, `quorum-safety`.
//!
//! `no-resurrection`: after an ok remove, a source that has dropped the member does not list it again unless
//! a join may have taken effect. Only nodes that were members throughout count, because a joining node
//! replays old configurations. A copy that had not yet learned of the member has not dropped it: it lags, and
//! may list the member late. What a node listed before its own last join does not count, since a wipe came between.
//!
//! `quorum-safety`: after an accepted change, a majority of the voters is running. The voters come from the
//! first round of raft readings that show this change, before the next one. A copy may be old, so all of that round
//! must lack the majority. A voter is down if a fault with `keeps_node_down` was active on it from before the
//! operation until after the reading.

use harness_core::{
    fault::FaultRecord,
    history::Outcome,
    membership::ChangeKind,
    view::{Role, Source},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis},
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    roster::Id,
    standing::Change,
};
use crate::words::{self, TimeFormatter};

pub(super) fn no_resurrection(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let removes: Vec<&Change<'_>> = analysis
        .changes
        .all
        .iter()
        .filter(|change| change.is(ChangeKind::Remove, Outcome::Ok))
        .collect();
    if removes.is_empty() {
        return InvariantJudgement::not_applicable("no member was removed");
    }
    let mut judgement = InvariantJudgement {
        looked_at: removes.len(),
        valid: format!(
            "no member reappeared after {}",
            words::plural(removes.len(), "remove", "removes")
        ),
        ..InvariantJudgement::default()
    };
    if analysis
        .readings
        .iter()
        .all(|reading| reading.members.is_none())
    {
        judgement
            .gaps
            .push(("no-views", "no source was read".to_owned()));
    }
    for remove in removes {
        for numbers in &analysis.by_copy {
            if let Some(finding) = resurrection(analysis, remove, numbers) {
                judgement.add(finding);
                break;
            }
        }
    }
    judgement
}

fn resurrection(
    analysis: &MembershipAnalysis<'_>,
    remove: &Change<'_>,
    copy: &[usize],
) -> Option<InvariantFinding> {
    let member = remove.member;
    let removed_ns = remove.end_ns();
    // The earliest time at which a join may have added it again.
    let joined_ns = analysis
        .changes
        .of(member)
        .filter(|change| {
            change.kind == ChangeKind::Join && change.operation.outcome != Outcome::Fail
        })
        .filter(|join| {
            join.operation.outcome == Outcome::Info || join.end_ns() > remove.operation.invoked_ns
        })
        .map(|join| join.operation.invoked_ns)
        .chain(analysis.changed_by_shell_ns(member))
        .min()
        .unwrap_or(u64::MAX);
    let mut gone: Option<&MatchedView<'_>> = None;
    for number in &copy[first_listing(analysis, remove, copy)?..] {
        let reading = &analysis.readings[*number];
        if reading.view.end_ns >= joined_ns {
            return None;
        }
        if reading.members.is_none() || reading.view.start_ns < remove.operation.invoked_ns {
            continue;
        }
        match gone {
            None if !reading.lists(member) => gone = Some(reading),
            Some(before)
                if reading.lists(member)
                    && reading.view.start_ns > removed_ns.max(before.view.end_ns) =>
            {
                let node = analysis.node_of(reading)?;
                if !analysis.stayed(node, remove.operation.invoked_ns, reading.view.end_ns) {
                    return None;
                }
                return Some(came_back(analysis, remove, before, reading));
            }
            _ => {}
        }
    }
    None
}

/// The position of the first reading in which a copy shows the membership that `remove` ended. A cache that
/// listed the member before its last join may still show an earlier membership, until it drops it.
fn first_listing(
    analysis: &MembershipAnalysis<'_>,
    remove: &Change<'_>,
    copy: &[usize],
) -> Option<usize> {
    let last_join = |member: Id| {
        analysis.changes.of(member).rfind(|join| {
            join.kind == ChangeKind::Join
                && join.operation.outcome != Outcome::Fail
                && join.operation.index < remove.operation.index
        })
    };
    let joined_ns = last_join(remove.member).map_or(0, |join| join.operation.invoked_ns);
    let node = analysis.node_of(&analysis.readings[*copy.first()?])?;
    let node_joined_ns = last_join(node).map_or(0, |join| join.end_ns());
    let mut is_earlier = false;
    copy.iter().position(|number| {
        let reading = &analysis.readings[*number];
        let (lists, is_before) = (
            reading.lists(remove.member),
            reading.view.end_ns < joined_ns,
        );
        if reading.members.is_some() && reading.view.source == Source::Cache {
            is_earlier = lists && (is_before || is_earlier);
        }
        lists && !is_before && !is_earlier && reading.view.start_ns >= node_joined_ns
    })
}

fn came_back(
    analysis: &MembershipAnalysis<'_>,
    remove: &Change<'_>,
    gone: &MatchedView<'_>,
    back: &MatchedView<'_>,
) -> InvariantFinding {
    let name = analysis.name(remove.member);
    let clock = TimeFormatter::spanning([gone.view.end_ns, back.view.end_ns]);
    InvariantFinding::new(
        "resurrected",
        format!("{name} back in {} after its removal", back.view.source),
        format!("{name} reappeared after its removal."),
        format!(
            "{name} was gone from {} at {} and was back at {}, without a join.",
            back.view.describe_source(),
            clock.at(gone.view.end_ns),
            clock.at(back.view.end_ns)
        ),
    )
    .of(name)
    .between(gone.view.start_ns, back.view.end_ns)
    .since(back.view.end_ns)
    .on([name.to_owned(), back.view.node.to_string()])
    .caused_by(analysis, Some(remove))
}

pub(super) fn quorum_safety(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let accepted: Vec<&Change<'_>> = analysis
        .changes
        .all
        .iter()
        .filter(|change| change.operation.outcome == Outcome::Ok)
        .collect();
    if accepted.is_empty() {
        return InvariantJudgement::not_applicable("no join or remove was accepted");
    }
    let of_raft = analysis
        .readings
        .iter()
        .filter(|it| it.view.source == Source::Raft);
    let mut entries = of_raft
        .flat_map(|it| it.members.iter().flatten())
        .peekable();
    let is_read = entries.peek().is_some();
    if !analysis.rules.has(Source::Raft)
        || (is_read && entries.all(|(_, member)| member.role.is_none()))
    {
        return InvariantJudgement::not_applicable("no source of raft says which members vote");
    }
    let mut judgement = InvariantJudgement::default();
    for change in &accepted {
        let copies = voters_after(analysis, change);
        let Some((reading, voters)) = copies.first() else {
            continue;
        };
        judgement.looked_at += 1;
        let split = |reading: &MatchedView<'_>, voters: &[Id]| -> (Vec<Id>, Vec<Id>) {
            let down = |voter: &&Id| is_down(analysis, **voter, change, reading.view.end_ns);
            voters.iter().partition(down)
        };
        let lacks_majority = |(reading, voters): &(&MatchedView<'_>, Vec<Id>)| {
            split(reading, voters).1.len() * 2 <= voters.len()
        };
        if copies.iter().all(lacks_majority) {
            let (dead, running) = split(reading, voters);
            let name = |ids: &[Id]| -> Vec<String> {
                ids.iter().map(|id| analysis.name(*id).to_owned()).collect()
            };
            let f = &change.operation.f;
            let member = analysis.name(change.member);
            judgement.add(
                InvariantFinding::new(
                    "quorum-given-away",
                    format!(
                        "{f} of {member} left {} of {} voters running",
                        running.len(),
                        voters.len()
                    ),
                    "An accepted change left no quorum.".to_owned(),
                    format!(
                        "After the change, {} lists the voters {}, of which {} did not run.",
                        reading.view.describe_source(),
                        join_names(&name(voters)),
                        join_names(&name(&dead))
                    ),
                )
                .between(change.operation.invoked_ns, reading.view.end_ns)
                .on(name(voters))
                .caused_by(analysis, Some(change)),
            );
        }
    }
    if judgement.looked_at == 0 {
        judgement.gaps.push((
            "no-raft-view",
            "raft was not read between an accepted change and the next one".to_owned(),
        ));
    }
    judgement.valid = format!(
        "a majority of voters ran after each of {}",
        words::plural(judgement.looked_at, "accepted change", "accepted changes")
    );
    judgement
}

/// Whether a fault kept a voter down from the start of a change until `until_ns`.
fn is_down(
    analysis: &MembershipAnalysis<'_>,
    voter: Id,
    change: &Change<'_>,
    until_ns: u64,
) -> bool {
    analysis.input.faults.iter().any(|fault| {
        fault.keeps_node_down
            && !fault.self_healed
            && fault.nodes.iter().any(|node| node == analysis.name(voter))
            && fault
                .observed_ns
                .is_some_and(|at| at <= change.operation.invoked_ns)
            && fault
                .heal_asked_ns
                .or(fault.healed_ns)
                .is_none_or(|at| at >= until_ns)
            && !ran_again(analysis, fault, voter, until_ns)
    })
}

/// Whether a faulted node ran again before the heal: the workload may remove, wipe and rejoin it.
fn ran_again(
    analysis: &MembershipAnalysis<'_>,
    fault: &FaultRecord,
    node: Id,
    until_ns: u64,
) -> bool {
    let Some(observed_ns) = fault.observed_ns else {
        return true;
    };
    let joined = analysis.changes.all.iter().any(|change| {
        change.member == node
            && change.kind == ChangeKind::Join
            && change.operation.outcome == Outcome::Ok
            && (observed_ns..=until_ns).contains(&change.end_ns())
    });
    let answered = || {
        analysis.readings.iter().any(|reading| {
            reading.view.source == Source::Raft
                && reading.view.label.as_deref() == Some("socket")
                && reading.members.is_some()
                && analysis.node_of(reading) == Some(node)
                && reading.view.start_ns >= observed_ns
                && reading.view.end_ns <= until_ns
        })
    };
    joined || answered()
}

/// The first round of readings of raft that show a change, before the next one, each with its voters.
fn voters_after<'b, 'a>(
    analysis: &'b MembershipAnalysis<'a>,
    change: &Change<'_>,
) -> Vec<(&'b MatchedView<'a>, Vec<Id>)> {
    let after_ns = change.end_ns();
    let disturbed = analysis.changes.all.iter().any(|other| {
        other.operation.index != change.operation.index
            && other.operation.invoked_ns <= after_ns
            && other.end_ns() > after_ns
    });
    if disturbed {
        return Vec::new();
    }
    let next_ns = analysis
        .changes
        .all
        .iter()
        .map(|other| other.operation.invoked_ns)
        .filter(|at| *at > after_ns)
        .min()
        .unwrap_or(u64::MAX);
    let first = analysis
        .readings
        .partition_point(|reading| reading.view.start_ns <= after_ns);
    let mut copies = analysis.readings[first..]
        .iter()
        .take_while(|reading| reading.view.start_ns < next_ns)
        .filter(|reading| reading.view.source == Source::Raft && !reading.view.is_history())
        .filter(|reading| reading.view.end_ns < next_ns)
        .filter(|reading| reading.lists(change.member) == (change.kind == ChangeKind::Join))
        .filter(|reading| {
            analysis.node_of(reading).is_some_and(|node| {
                analysis.stayed(node, change.operation.invoked_ns, reading.view.end_ns)
            })
        })
        .filter_map(|reading| {
            let voters: Vec<Id> = reading
                .members
                .as_ref()?
                .iter()
                .filter(|(_, member)| member.role == Some(Role::Voter))
                .map(|(id, _)| *id)
                .collect();
            (!voters.is_empty()).then_some((reading, voters))
        })
        .peekable();
    let round = copies.peek().map(|(reading, _)| reading.view.sample);
    copies
        .take_while(|(reading, _)| Some(reading.view.sample) == round)
        .collect()
}
