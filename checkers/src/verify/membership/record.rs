//! Verifies claims about views and faults over time.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::Outcome,
    membership::ChangeKind,
    order::InsertAll,
    view::{Member, MemberState, Role, Source, View},
};

use super::{
    super::Verification,
    NO_OPERATIONS, WitnessClaim,
    quiet::attributes,
    world::{RunFacts, VerifiedChange, active_interval, stops},
};

/// A source dropped a removed member and listed it again, although no join can have taken effect.
pub(super) fn resurrected(claim: &WitnessClaim<'_, '_>) -> Verification {
    let world = claim.world;
    let Some(remove) = claim.change() else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    if !remove.is(ChangeKind::Remove, Outcome::Ok) {
        return Verification::Refuted("that operation is not a successful remove".to_owned());
    }
    let may_join = |change: &VerifiedChange<'_>| {
        change.member == remove.member
            && change.kind == ChangeKind::Join
            && change.operation.outcome != Outcome::Fail
            && change.began() <= claim.witness.end_ns
            && (change.operation.outcome == Outcome::Info || !change.before(&remove))
    };
    if world.changes.iter().any(may_join) {
        return Verification::Refuted("a join of it may have taken effect".to_owned());
    }
    if world
        .changed_by_shell(remove.member, world.horizon_ns)
        .is_some()
    {
        return Verification::Refuted("a shell step may have added it".to_owned());
    }
    let lists = |view: &View| Some(world.lists(view.members()?, remove.member));
    let joins = world.changes.iter().filter(|join| {
        (join.member, join.kind) == (remove.member, ChangeKind::Join)
            && join.operation.outcome != Outcome::Fail
            && join.began() < remove.began()
    });
    let joined_ns = joins.map(VerifiedChange::began).max().unwrap_or(0);
    // A source that never had the member did not drop it.
    let had_it = |views: &[&View], until_ns: u64| {
        views.iter().any(|view| {
            joined_ns <= view.end_ns && view.start_ns < until_ns && lists(view) == Some(true)
        })
    };
    let rose = world.node_sources().into_iter().any(|of| {
        let readings = world.readings(of);
        let mut back = readings.iter().filter(|view| {
            view.end_ns == claim.witness.end_ns
                && lists(view) == Some(true)
                && view.start_ns > remove.ended()
                && world.stayed(&view.node, remove.began(), view.end_ns)
        });
        back.any(|back| {
            readings.iter().any(|gone| {
                lists(gone) == Some(false)
                    && gone.start_ns >= remove.began()
                    && gone.end_ns < back.start_ns
                    && had_it(readings, gone.start_ns)
            })
        })
    });
    Verification::of(
        rose,
        "no source on a stable member dropped it and listed it again",
    )
}

/// After a change was accepted, half or more of the voters did not run.
pub(super) fn quorum(claim: &WitnessClaim<'_, '_>) -> Verification {
    let world = claim.world;
    let Some(change) = claim.change() else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    let other = |one: &VerifiedChange<'_>| {
        one.operation.index != change.operation.index
            && one.began() <= claim.witness.end_ns
            && one.ended() > change.ended()
    };
    if change.operation.outcome != Outcome::Ok || world.changes.iter().any(other) {
        return Verification::Refuted("it was not accepted, or another change followed".to_owned());
    }
    let shows = |view: &&View| {
        view.source == Source::Raft
            && !view.is_history()
            && view.start_ns > change.ended()
            && world.stayed(&view.node, change.began(), view.end_ns)
            && view.members().is_some_and(|members| {
                let is_listed = members.iter().any(|it| world.identify(it) == change.member);
                !members.is_empty() && is_listed == change.is(ChangeKind::Join, Outcome::Ok)
            })
    };
    let lost = |view: &View| {
        let members = view.members().unwrap_or_default();
        let voters = members.iter().filter(|one| one.role == Some(Role::Voter));
        let voters: BTreeSet<String> = voters.map(|one| world.identify(one)).insert_all();
        let down = voters
            .iter()
            .filter(|name| is_down(world, name, change.began(), view.end_ns));
        !voters.is_empty() && 2 * (voters.len() - down.count()) <= voters.len()
    };
    let mut copies = world.input.views.iter().filter(shows);
    let proved = copies.any(|view| view.end_ns == claim.witness.end_ns && lost(view));
    Verification::of(proved, "more than half of raft's voters ran")
}

/// Whether a fault kept a node down for the whole interval.
fn is_down(world: &RunFacts<'_>, node: &str, from_ns: u64, until_ns: u64) -> bool {
    let joined = |since_ns: u64| {
        world.changes.iter().any(|change| {
            change.member == node
                && change.is(ChangeKind::Join, Outcome::Ok)
                && (since_ns..=until_ns).contains(&change.ended())
        })
    };
    let answered = |since_ns: u64| {
        world.input.views.iter().any(|view| {
            *view.node == *node
                && view.source == Source::Raft
                && view.label.as_deref() == Some("socket")
                && view.members().is_some()
                && view.start_ns >= since_ns
                && view.end_ns <= until_ns
        })
    };
    world.input.faults.iter().any(|fault| {
        let healed = fault.heal_asked_ns.or(fault.healed_ns);
        stops(fault)
            && fault.took_effect()
            && fault.nodes.iter().any(|name| name == node)
            && healed.is_none_or(|at| at >= until_ns)
            && fault.observed_ns.is_some_and(|since_ns| {
                since_ns <= from_ns && !joined(since_ns) && !answered(since_ns)
            })
    })
}

/// Voters followed a non-voting leader for half the settle time, during quiescence.
pub(super) fn leader(claim: &WitnessClaim<'_, '_>) -> Verification {
    let (world, until_ns) = (claim.world, claim.witness.end_ns);
    let Some(leader) = world.subject(claim.facts.member.as_deref()) else {
        return Verification::Refuted("it names no member".to_owned());
    };
    if !world.is_quiescent(until_ns) {
        return Verification::Refuted("the cluster was not quiescent at its end".to_owned());
    }
    // The leader in a voter's view, and whether it is a voter.
    let follows = |view: &View| {
        let (raft, members) = (view.raft?, view.members()?);
        let number = raft.leader.or(raft.follows).filter(|number| *number != 0)?;
        let votes = |member: &Member| member.role == Some(Role::Voter);
        let own = members
            .iter()
            .find(|one| world.identify(one) == *view.node)?;
        let entry = members.iter().find(|one| one.raft_id == Some(number));
        votes(own).then(|| {
            (
                entry.map(|one| world.identify(one)),
                entry.is_some_and(votes),
            )
        })
    };
    let from_ns = until_ns.saturating_sub(world.settle_ns() / 2);
    let of_members = |view: &&View| {
        view.source == Source::Raft
            && !view.is_history()
            && view.end_ns <= until_ns
            && world.stayed(&view.node, from_ns, until_ns)
    };
    let views: Vec<&View> = world.input.views.iter().filter(of_members).collect();
    let wrong = |view: &&&View| {
        follows(view).is_some_and(|(name, votes)| !votes && name.is_none_or(|name| name == leader))
    };
    let started = views
        .iter()
        .filter(wrong)
        .any(|view| view.start_ns <= from_ns);
    let ended = views
        .iter()
        .filter(wrong)
        .any(|view| view.end_ns == until_ns);
    let mut meanwhile = views.iter().filter(|view| view.start_ns > from_ns);
    let otherwise = meanwhile.any(|view| follows(view).is_some() && !wrong(&view));
    Verification::of(
        started && ended && !otherwise,
        "voters named a leader that votes, or named this one for a moment only",
    )
}

/// Two Raft views contradict each other.
pub(super) fn contradicting_views(claim: &WitnessClaim<'_, '_>) -> Verification {
    let named = |view: &&View| {
        view.source == Source::Raft
            && view.members().is_some()
            && view.raft.is_some()
            && claim.within(view.start_ns, view.end_ns)
            && claim.witness.nodes.iter().any(|node| **node == *view.node)
    };
    if claim.witness.kind == "many-changes" && claim.world.after_shell(claim.witness.end_ns) {
        return Verification::Refuted(
            "a shell step may have written that configuration".to_owned(),
        );
    }
    let views: Vec<&View> = claim.world.input.views.iter().filter(named).collect();
    let contradicts: fn(&View, &View) -> bool = match claim.witness.kind.as_str() {
        "two-leaders" => |one, other| {
            let (one, other) = (one.raft.unwrap_or_default(), other.raft.unwrap_or_default());
            let leads = |leader: Option<u64>| leader.is_some_and(|leader| leader != 0);
            one.term.is_some()
                && one.term == other.term
                && leads(one.leader)
                && leads(other.leader)
                && one.leader != other.leader
        },
        "many-changes" => |one, other| {
            let at = |view: &View| view.raft.unwrap_or_default();
            one.node == other.node
                && at(one).index.is_some()
                && at(one).index == at(other).previous_index
                && differing(one, other) > 1
        },
        _ => |one, other| {
            let (first, second) = (one.raft.unwrap_or_default(), other.raft.unwrap_or_default());
            let committed = [first.committed, second.committed] == [Some(true); 2];
            let one_term = first.entry_term.is_some() && first.entry_term == second.entry_term;
            first.index.is_some()
                && first.index == second.index
                && (committed || one_term)
                && differing(one, other) > 0
        },
    };
    let proved = views
        .iter()
        .any(|one| views.iter().any(|other| contradicts(one, other)));
    Verification::of(
        proved,
        "no two views of those nodes show that contradiction",
    )
}

/// In how many members two configurations differ.
fn differing(one: &View, other: &View) -> usize {
    let of = |view: &View| -> BTreeMap<(Option<u64>, Option<String>), Option<Role>> {
        let members = view.members().unwrap_or_default().iter();
        let entry = |member: &Member| ((member.raft_id, member.address.clone()), member.role);
        members.map(entry).collect()
    };
    let (one, other) = (of(one), of(other));
    let all: BTreeSet<_> = one.keys().chain(other.keys()).insert_all();
    all.into_iter()
        .filter(|key| one.get(key) != other.get(key))
        .count()
}

/// Two members of one view share an identifying attribute.
pub(super) fn not_unique(claim: &WitnessClaim<'_, '_>) -> Verification {
    let doubled = |view: &View| {
        let members = view.members().unwrap_or_default();
        (0..4).any(|which| {
            let mut seen = BTreeSet::new();
            let loose = which < 2 && view.source == Source::Truststore;
            let word = |member: &Member| attributes(member)[which].clone();
            let mut given = members.iter().map(word);
            !loose
                && given.any(|(word, value)| {
                    let is_meant = claim.facts.subject.as_deref() == Some(word);
                    value.is_some_and(|value| !seen.insert(value)) && is_meant
                })
        })
    };
    let mut views = claim.world.input.views.iter().filter(|view| {
        claim.within(view.start_ns, view.end_ns)
            && claim.witness.nodes.iter().any(|node| **node == *view.node)
    });
    Verification::of(
        views.any(doubled),
        "no view of those nodes has such a duplicate",
    )
}

/// The sources did not converge in the undisturbed interval after a change or fault.
pub(super) fn never_converged(claim: &WitnessClaim<'_, '_>) -> Verification {
    let (world, witness) = (claim.world, claim.witness);
    let (from_ns, until_ns) = (witness.start_ns, witness.end_ns);
    let changes = world.changes.iter();
    let named = |change: &&VerifiedChange<'_>| {
        witness.operations.is_empty() || witness.operations.contains(&change.operation.index)
    };
    let mut ends: Vec<u64> = changes
        .clone()
        .filter(named)
        .map(VerifiedChange::ended)
        .collect();
    let faults: Vec<(u64, u64)> = world
        .input
        .faults
        .iter()
        .filter_map(active_interval)
        .chain(world.shell_steps.iter().copied())
        .collect();
    if witness.operations.is_empty() {
        ends = faults.iter().map(|(_, end)| *end).collect();
    }
    if !ends.contains(&from_ns) {
        return Verification::Refuted(
            "it does not start at the end of its change or fault".to_owned(),
        );
    }
    let mut all = changes
        .map(|change| (change.began(), change.ended()))
        .chain(faults);
    if all.any(|(start, end)| start < until_ns && end > from_ns) {
        return Verification::Refuted("another change or fault overlaps it".to_owned());
    }
    if until_ns < from_ns.saturating_add(world.settle_ns()) {
        return Verification::Refuted("the settle time was not over".to_owned());
    }
    // The last view of each source.
    let last = |of| {
        let mut readings = world.readings(of).iter().copied();
        let last = readings.rfind(|view| from_ns <= view.start_ns && view.end_ns <= until_ns);
        last.and_then(View::members)
    };
    let listings = world.counted(until_ns, last);
    let listings = || listings.iter().map(|(_, members)| *members);
    let lists: BTreeSet<BTreeSet<String>> =
        listings().map(|members| world.names(members)).insert_all();
    let waits = |member: &Member| member.state == Some(MemberState::Pending);
    let pending = listings().any(|members| members.iter().any(waits));
    Verification::of(lists.len() > 1 || pending, "all sources agreed at its end")
}
