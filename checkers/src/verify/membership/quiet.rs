//! Verifies claims about the sources during quiescence.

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
    world::{ImpliedMembership, RunFacts, SourceListings, SourceOnNode, VerifiedChange, host},
};

const BY_SHELL: &str = "the member changed in all sources after a shell step";

pub(super) fn witness(claim: &WitnessClaim<'_, '_>) -> Verification {
    let (world, at_ns) = (claim.world, claim.witness.end_ns);
    if !world.is_quiescent(at_ns) {
        return Verification::Refuted("the cluster was not quiescent at its end".to_owned());
    }
    let listings = world.listings_at(at_ns);
    match claim.witness.kind.as_str() {
        "voter-count" => return voters(world, &listings, at_ns),
        "mixed-identity" => return mixed(world, &listings, claim.facts.subject.as_deref(), at_ns),
        "shown-offline" => return offline(claim),
        "half-a-member" | "ghost" | "lost" | "pending" | "roles-differ" => {}
        _ => return outcome(claim, &listings),
    }
    let Some(name) = world.subject(claim.facts.member.as_deref()) else {
        return Verification::Refuted("it names no member".to_owned());
    };
    if !claim.witness.nodes.contains(&name) && !name.starts_with("foreign ") {
        return Verification::Refuted(format!("{name} is not among the witness's nodes"));
    }
    if matches!(claim.witness.kind.as_str(), "ghost" | "lost")
        && world.changed_by_shell(&name, at_ns).is_some()
    {
        return Verification::Refuted(BY_SHELL.to_owned());
    }
    let expected = match name.starts_with("foreign ") {
        true => ImpliedMembership::Out,
        false => world.membership(&name, at_ns),
    };
    let core = || listings.iter().filter(|(of, _)| of.0 != Source::Cache);
    let lists = |members: &[Member]| world.lists(members, &name);
    let waits = |member: &Member| {
        member.state == Some(MemberState::Pending) && world.identify(member) == name
    };
    let proved = match claim.witness.kind.as_str() {
        "half-a-member" => {
            core().any(|(_, members)| lists(members)) && core().any(|(_, members)| !lists(members))
        }
        "ghost" => {
            expected == ImpliedMembership::Out && listings.iter().any(|(_, members)| lists(members))
        }
        "lost" => {
            expected == ImpliedMembership::In && listings.iter().any(|(_, members)| !lists(members))
        }
        "pending" => listings
            .iter()
            .any(|(_, members)| members.iter().any(waits)),
        _ => roles(world, &listings, &name, at_ns).len() > 1,
    };
    Verification::of(
        proved,
        "the sources do not show that for the member at its end",
    )
}

/// The last views of a source on a member, at least four in half the settle time, show a running member as offline.
fn offline(claim: &WitnessClaim<'_, '_>) -> Verification {
    let (world, at_ns) = (claim.world, claim.witness.end_ns);
    let Some(name) = world.subject(claim.facts.member.as_deref()) else {
        return Verification::Refuted("it names no member".to_owned());
    };
    let is_offline = |one: &Member| one.online == Some(false) && world.identify(one) == name;
    let shows = |view: &&&View| {
        view.members()
            .is_some_and(|members| members.iter().any(is_offline))
    };
    let is_member = |node: &str| world.membership(node, at_ns) != ImpliedMembership::Out;
    let shown = world.node_sources().into_iter().any(|of| {
        let views = world.readings(of).iter().rev();
        let views = views.filter(|view| view.end_ns <= at_ns).take_while(shows);
        let starts: Vec<u64> = views.map(|view| view.start_ns).collect();
        is_member(of.2)
            && starts.len() >= 4
            && world.is_quiescent(starts[0])
            && starts[0] - starts[starts.len() - 1] >= world.settle_ns() / 2
    });
    Verification::of(
        shown && is_member(&name) && world.runs(&name, at_ns),
        "no source showed that running member as offline for that long",
    )
}

/// Verifies that the sources contradict the outcome of a member's last change.
fn outcome(claim: &WitnessClaim<'_, '_>, listings: &SourceListings<'_>) -> Verification {
    let (world, at_ns) = (claim.world, claim.witness.end_ns);
    let Some(change) = claim.change() else {
        return Verification::Refuted(NO_OPERATIONS.to_owned());
    };
    let lists = |members: &[Member]| world.lists(members, change.member);
    let (inside, outside) = (
        listings.iter().any(|(_, members)| lists(members)),
        listings.iter().any(|(_, members)| !lists(members)),
    );
    use ChangeKind::{Join, Remove};
    use Outcome::{Fail, Info, Ok};
    let (kind, ended, expected, wrong) = match claim.witness.kind.as_str() {
        "joined-and-gone" => (Join, Ok, ImpliedMembership::In, outside),
        "remains-of-a-join" => (Join, Fail, ImpliedMembership::Out, inside),
        "half-a-join" => (
            Join,
            Info,
            ImpliedMembership::Indeterminate,
            inside && outside,
        ),
        "removed-and-there" => (Remove, Ok, ImpliedMembership::Out, inside),
        "harmed-by-a-refused-remove" => (Remove, Fail, ImpliedMembership::In, outside),
        _ => (
            Remove,
            Info,
            ImpliedMembership::Indeterminate,
            inside && outside,
        ),
    };
    let others = world.changes.iter().filter(|other| {
        other.member == change.member
            && other.began() <= at_ns
            && other.operation.index != change.operation.index
    });
    let last = |mut others: Vec<&VerifiedChange<'_>>| {
        others.retain(|other| !other.before(&change));
        others.is_empty()
    };
    if !change.is(kind, ended) || world.membership(change.member, at_ns) != expected {
        return Verification::Refuted(
            "that operation does not imply the claimed membership".to_owned(),
        );
    }
    if ended != Info && world.changed_by_shell(change.member, at_ns).is_some() {
        return Verification::Refuted(BY_SHELL.to_owned());
    }
    if ended != Info && !last(others.collect()) {
        return Verification::Refuted("it is not the last change of that member".to_owned());
    }
    Verification::of(
        wrong,
        "at its end the sources match that operation's outcome",
    )
}

/// The roles that sources report for a member. A cache counts once the Raft role has been stable for the
/// settle time.
fn roles(
    world: &RunFacts<'_>,
    listings: &SourceListings<'_>,
    name: &str,
    at_ns: u64,
) -> BTreeSet<Role> {
    let given = |members: &[Member]| -> BTreeSet<Role> {
        let entries = members
            .iter()
            .filter(|member| world.identify(member) == name);
        entries.filter_map(|member| member.role).collect()
    };
    let raft = || listings.iter().filter(|(of, _)| of.0 == Source::Raft);
    let now: BTreeSet<Option<Role>> = raft()
        .map(|(_, members)| world.role(members, name))
        .insert_all();
    let one = (now.len() == 1).then(|| now.into_iter().next().flatten());
    // The end time and role of each Raft view.
    let observed: Vec<(u64, Role)> = raft()
        .flat_map(|(of, _)| world.readings(*of))
        .filter(|view| view.end_ns <= at_ns)
        .filter_map(|view| Some((view.end_ns, world.role(view.members()?, name)?)))
        .collect();
    let changed_ns = one.flatten().and_then(|one| {
        let old = observed.iter().filter(|(_, role)| *role != one);
        let old_ns = old.map(|(end, _)| *end).max()?;
        observed
            .iter()
            .map(|(end, _)| *end)
            .filter(|end| *end > old_ns)
            .min()
    });
    let late = |of: SourceOnNode<'_>| {
        let readings = world.readings(of);
        // The view of the last sample, which the witness refers to.
        let read = readings.iter().rfind(|view| view.start_ns <= at_ns);
        let read_ns = read.map_or(0, |view| view.start_ns);
        changed_ns.is_some_and(|changed| read_ns < changed.saturating_add(world.settle_ns()))
    };
    listings
        .iter()
        .filter(|(of, _)| of.0 != Source::Cache || !late(*of))
        .flat_map(|(_, members)| given(members))
        .insert_all()
}

fn voters(world: &RunFacts<'_>, listings: &SourceListings<'_>, at_ns: u64) -> Verification {
    let Some(settings) = crate::membership::procedures::settings::at(world.input.meta, at_ns)
    else {
        return Verification::Refuted("the run has no voter target".to_owned());
    };
    let running: BTreeSet<&str> = listings.iter().map(|((.., on), _)| *on).insert_all();
    let nodes = &world.input.meta.nodes;
    let member = |name: &str| world.membership(name, at_ns) == ImpliedMembership::In;
    if nodes
        .iter()
        .any(|node| member(&node.name) && !running.contains(node.name.as_str()))
    {
        return Verification::Refuted("a member did not run, and cannot be promoted".to_owned());
    }
    let is_evacuated = |member: &Member| {
        let mut entries = listings.iter().flat_map(|(_, members)| members.iter());
        entries.any(|entry| {
            entry.state == Some(MemberState::Evacuated) && entry.address == member.address
        })
    };
    let wrong = |members: &[Member]| {
        let voters = members
            .iter()
            .filter(|member| member.role == Some(Role::Voter));
        let spare_votes = voters.clone().any(|member| settings.is_spare(member));
        let (voters, target) = (voters.count(), settings.max_voters);
        let gives = members.iter().any(|member| member.role.is_some());
        let may_vote = members
            .iter()
            .filter(|member| !settings.is_spare(member) && !is_evacuated(member));
        let few = if members.len() >= target {
            target.min(may_vote.count())
        } else {
            1
        };
        spare_votes || (gives && (voters < few || voters > target))
    };
    let mut raft = listings.iter().filter(|(of, _)| of.0 == Source::Raft);
    let proved = raft.any(|(_, members)| wrong(members));
    Verification::of(proved, "raft had as many voters as it should everywhere")
}

/// The identifying attributes of a member, as name and value.
pub(super) fn attributes(member: &Member) -> [(&'static str, Option<String>); 4] {
    let number = member.raft_id.map(|id| id.to_string());
    [
        ("name", member.name.clone()),
        ("address", member.address.clone()),
        ("certificate", member.fingerprint.clone()),
        ("raft id", number),
    ]
}

fn mixed(
    world: &RunFacts<'_>,
    listings: &SourceListings<'_>,
    subject: Option<&str>,
    at_ns: u64,
) -> Verification {
    // After a shell step, a name and an address on which all sources agree replace the lab's.
    let is_replaced = |node: &str| {
        let entries = listings.iter().flat_map(|(_, members)| members.iter());
        let own: Vec<&Member> = entries
            .filter(|one| one.address.is_some() && world.identify(one) == node)
            .collect();
        let names: BTreeSet<&String> = own.iter().filter_map(|one| one.name.as_ref()).insert_all();
        let addresses = own.iter().filter_map(|one| one.address.as_deref());
        let hosts: BTreeSet<&str> = addresses.map(host).insert_all();
        world.after_shell(at_ns) && names.len() <= 1 && hosts.len() <= 1
    };
    let lab = world.input.meta.nodes.iter();
    let lab = lab
        .filter(|node| !node.address.is_empty() && !is_replaced(&node.name))
        .map(|node| Member {
            name: Some(node.name.clone()),
            address: Some(node.address.clone()),
            ..Member::default()
        });
    let listed = listings
        .iter()
        .flat_map(|(_, members)| members.iter().cloned());
    let mut goes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for mut member in listed.chain(lab) {
        member.address = member.address.map(|address| host(&address).to_owned());
        let has = attributes(&member);
        for (key, value) in &has {
            for (other, goes_with) in &has {
                if let (Some(value), Some(with)) = (value, goes_with)
                    && key != other
                {
                    goes.entry(format!("{other}/{key} {value}"))
                        .or_default()
                        .insert(with.clone());
                }
            }
        }
    }
    let proved = goes
        .iter()
        .any(|(pair, with)| super::is_meant(pair, subject) && with.len() > 1);
    Verification::of(proved, "the identities are consistent at its end")
}
