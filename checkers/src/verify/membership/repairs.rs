//! Verifies claims that the healed cluster refused a join or remove.

use harness_core::{
    history::Outcome,
    membership::{
        ChangeKind, Purpose, RETRY_UNWIPED,
        refusal::{Refusal, is_refused},
    },
    view::{Member, MemberState, Source, View},
};

use super::{
    super::Verification,
    NO_OPERATIONS, WitnessClaim, is_ok, refuted,
    world::{ImpliedMembership, RunFacts, VerifiedChange},
};

/// Every attempt at a canary or repair change failed, the last one with no active fault.
pub(super) fn refused(claim: &WitnessClaim<'_, '_>) -> Verification {
    let Some(change) = claim.change() else {
        return refuted(NO_OPERATIONS);
    };
    let world = claim.world;
    let alike =
        |one: &&VerifiedChange<'_>| one.member == change.member && one.purpose == change.purpose;
    let probes: Vec<&VerifiedChange<'_>> = world.changes.iter().filter(alike).collect();
    let same = || probes.iter().filter(|one| one.kind == change.kind);
    let later = |one: &VerifiedChange<'_>| one.operation.index > change.operation.index;
    let superseded = probes
        .iter()
        .any(|one| one.kind != change.kind && is_ok(one.operation) && later(one));
    let tried_later = same().any(|one| later(one) && &*one.operation.f != RETRY_UNWIPED);
    let until_ns = change.ended().min(world.horizon_ns);
    let removal = unknown_removal(world, change.member, change.began());
    if change.kind == ChangeKind::Remove && removal.is_some_and(|one| !outlived(world, one)) {
        return refuted("a removal of unknown outcome may have worked");
    }
    let proved = change.purpose != Purpose::Load
        && !same().any(|one| is_ok(one.operation))
        && !superseded
        && !tried_later
        && !world.fault_active(change.began(), until_ns);
    Verification::of(proved, "such a change succeeded, or a fault was active")
}

/// A partly present member could not be removed, or could not rejoin without a wipe.
pub(super) fn way_out(claim: &WitnessClaim<'_, '_>) -> Verification {
    let world = claim.world;
    let named = claim.operations();
    let tried: Vec<&VerifiedChange<'_>> = world
        .changes
        .iter()
        .filter(|change| {
            // A removal of unknown outcome is named as context.
            change.purpose != Purpose::Load
                && !change.is(ChangeKind::Remove, Outcome::Info)
                && named.iter().any(|one| one.index == change.operation.index)
        })
        .collect();
    let proves = |change: &&VerifiedChange<'_>| {
        let one = change.operation;
        let until_ns = change.ended().min(world.horizon_ns);
        !world.fault_active(change.began(), until_ns)
            && match change.kind {
                ChangeKind::Remove => {
                    let removal = unknown_removal(world, change.member, change.began());
                    Refusal::of(one.error.as_deref()) == Some(Refusal::NotFound)
                        && removal.is_none_or(|removal| {
                            removal.ended().saturating_add(world.settle_ns()) <= change.began()
                        })
                        && partial_presence(world, change).0
                }
                ChangeKind::Join => {
                    &*one.f == RETRY_UNWIPED && is_refused(one) && partial_presence(world, change).1
                }
            }
    };
    let proved = !tried.is_empty() && tried.iter().all(proves);
    Verification::of(
        proved,
        "its operations were not refused that way, an earlier removal may have worked, or the member was fully present or absent",
    )
}

/// From the last views before a change: whether a database or truststore listed the member, and whether some
/// source lacked it or had it pending.
fn partial_presence(world: &RunFacts<'_>, change: &VerifiedChange<'_>) -> (bool, bool) {
    let until_ns = change.began();
    let done = world.changes.iter().filter(|one| {
        one.member == change.member
            && one.operation.outcome != Outcome::Fail
            && one.began() < until_ns
    });
    let from_ns = done.map(VerifiedChange::ended).max().unwrap_or(0);
    let inside = |view: &&View| from_ns <= view.start_ns && view.end_ns <= until_ns;
    let (mut kept, mut lacks) = (false, false);
    for of in world.node_sources() {
        if world.membership(of.2, until_ns) != ImpliedMembership::In {
            continue;
        }
        let Some(members) = world
            .readings(of)
            .iter()
            .copied()
            .rfind(inside)
            .and_then(|view| view.members())
        else {
            continue;
        };
        let entries: Vec<&Member> = members
            .iter()
            .filter(|one| world.identify(one) == change.member)
            .collect();
        kept |= !entries.is_empty() && [Source::Database, Source::Truststore].contains(&of.0);
        lacks |= entries.is_empty()
            || entries
                .iter()
                .any(|one| one.state == Some(MemberState::Pending));
    }
    (kept, lacks)
}

/// The last repair of the member before `until_ns` that was a removal of unknown outcome.
fn unknown_removal<'w, 'a>(
    world: &'w RunFacts<'a>,
    member: &str,
    until_ns: u64,
) -> Option<&'w VerifiedChange<'a>> {
    world.changes.iter().rfind(|one| {
        one.member == member
            && one.purpose != Purpose::Load
            && one.is(ChangeKind::Remove, Outcome::Info)
            && one.began() <= until_ns
    })
}

/// Whether a member's source still listed the removed member after the settle time, before it joined again.
fn outlived(world: &RunFacts<'_>, removal: &VerifiedChange<'_>) -> bool {
    let mut joins = world.changes.iter().filter(|one| {
        (one.member, one.kind) == (removal.member, ChangeKind::Join)
            && one.operation.outcome != Outcome::Fail
            && removal.before(one)
    });
    let until_ns = joins.next().map_or(u64::MAX, VerifiedChange::began);
    let settled_ns = removal.ended().saturating_add(world.settle_ns());
    world.input.views.iter().any(|view| {
        (settled_ns..=until_ns).contains(&view.end_ns)
            && !view.is_history()
            && world.membership(&view.node, view.end_ns) == ImpliedMembership::In
            && world.lists(view.members().unwrap_or_default(), removal.member)
    })
}
