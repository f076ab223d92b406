//! Compares the state before a wrong request with the state after it. Each function describes what has changed.
//!
//! A copy may catch up with an earlier join or removal at any time, also during the request. So a copy may gain a
//! member that it lacked, lose a node that is no member, and take over what another copy had before.

use std::collections::BTreeSet;

use harness_core::{
    history::Operation,
    membership::{
        roles,
        roster::Roster,
        wrong::{self, ClusterState, EqualCopies, WrongRecord},
    },
    view::{Member, Role, Source},
};

use super::quoted;
use crate::{
    membership::{analysis::MembershipAnalysis, disturbance::DisturbanceCause},
    words,
};

/// The fields that say who an entry is. Its role and state change in a healthy cluster too.
fn is_same(a: &Member, b: &Member) -> bool {
    (&a.name, &a.address, &a.fingerprint, a.raft_id)
        == (&b.name, &b.address, &b.fingerprint, b.raft_id)
}

fn has(copies: &EqualCopies, entry: &Member) -> bool {
    copies.members.iter().any(|other| is_same(other, entry))
}

fn of_same_store<'a>(state: &'a ClusterState, like: &EqualCopies) -> Vec<&'a EqualCopies> {
    let is_of_store = |it: &&EqualCopies| (it.source, &it.label) == (like.source, &like.label);
    state.copies.iter().filter(is_of_store).collect()
}

/// `n2 at 10.0.0.2:8443`.
fn describe(entry: &Member) -> String {
    let id = entry.raft_id.map(|id| format!("id {id}"));
    let parts = [entry.name.clone().or(id), entry.address.clone()];
    quoted(&Vec::from_iter(parts.into_iter().flatten()).join(" at "))
}

fn sentence(changes: BTreeSet<String>) -> Option<String> {
    (!changes.is_empty()).then(|| format!("Afterwards {}.", words::list(changes.into_iter())))
}

pub(super) fn of_members(roster: &Roster, record: &WrongRecord) -> Option<String> {
    let member_of = |entry: &Member| {
        let is_member = |id: &usize| record.members.iter().any(|name| name == roster.name(*id));
        roster.known(entry).filter(is_member)
    };
    let mut changes = BTreeSet::new();
    for after in &record.after.copies {
        let earlier = of_same_store(&record.before, after);
        let on_same_node = |it: &&&EqualCopies| it.nodes.iter().any(|n| after.nodes.contains(n));
        for before in earlier.iter().filter(on_same_node) {
            for entry in before.members.iter().filter(|entry| !has(after, entry)) {
                if member_of(entry).is_some() && earlier.iter().all(|it| has(it, entry)) {
                    changes.insert(format!("{} lacks {}", after.source, describe(entry)));
                }
            }
            for entry in &after.members {
                let catches_up = member_of(entry).is_some_and(|id| {
                    let mut listed = before.members.iter();
                    listed.all(|other| member_of(other) != Some(id))
                });
                if !catches_up && !earlier.iter().any(|it| has(it, entry)) {
                    let entry = describe(entry);
                    changes.insert(format!("{} has a new entry for {entry}", after.source));
                }
            }
        }
    }
    sentence(changes)
}

pub(super) fn of_files(record: &WrongRecord) -> Option<String> {
    let before = record.before.constant_files.as_ref()?;
    let after = record.after.constant_files.as_ref()?;
    let mut changes = BTreeSet::new();
    for name in before.keys().chain(after.keys()) {
        let change = match (before.get(name), after.get(name)) {
            (Some(_), None) => "is gone",
            (None, Some(_)) => "is new",
            (old, new) if old != new => "has another content",
            _ => continue,
        };
        changes.insert(format!("{} {change}", quoted(name)));
    }
    let lasting = record.before.lasting_files.iter();
    let gone = lasting.filter(|name| !record.after.lasting_files.contains(name));
    changes.extend(gone.map(|name| format!("{} is gone", quoted(name))));
    sentence(changes)
}

fn count(copies: &EqualCopies, role: Role) -> usize {
    let members = copies.members.iter();
    members.filter(|entry| entry.role == Some(role)).count()
}

/// Whether the product had a reason of its own to change roles: a recent event, or roles that were not yet as it
/// wants them.
fn may_adjust_roles(
    analysis: &MembershipAnalysis<'_>,
    operation: &Operation,
    record: &WrongRecord,
) -> bool {
    let rules = &analysis.rules;
    let since_ns = operation.invoked_ns.saturating_sub(rules.settle_ns);
    let is_quiet_request = |index| {
        let mut attempts = analysis.procedures.iter();
        attempts.any(|it| it.operation.index == index && wrong::must_not_disturb(it.operation))
    };
    let is_recently_disturbed = analysis.disturbances.iter().any(|it| match it.cause {
        DisturbanceCause::Forming => false,
        DisturbanceCause::Procedure(index) if is_quiet_request(index) => false,
        _ => it.end_ns >= since_ns && it.start_ns <= operation.invoked_ns,
    });
    let wanted = rules.max_voters.and_then(|max_voters| {
        let max_standby = rules.rest.as_ref().map_or(0, |rest| rest.max_standby);
        roles::wanted(record.members.len(), max_voters, max_standby)
    });
    let mut rafts = record.before.copies.iter();
    let is_as_wanted = rafts.any(|it| {
        let numbers = (count(it, Role::Voter), count(it, Role::StandBy));
        it.source == Source::Raft && Some(numbers) == wanted
    });
    is_recently_disturbed || !is_as_wanted
}

pub(super) fn of_roles(
    analysis: &MembershipAnalysis<'_>,
    operation: &Operation,
    record: &WrongRecord,
) -> Option<String> {
    if may_adjust_roles(analysis, operation, record) {
        return None;
    }
    // A new cluster may still exchange voters to spread them, but it never has fewer for that.
    let is_new_cluster = operation.invoked_ns < analysis.rules.settle_ns;
    let mut changes = BTreeSet::new();
    let rafts = record.after.copies.iter();
    for after in rafts.filter(|copies| copies.source == Source::Raft) {
        let earlier = of_same_store(&record.before, after);
        let voters = count(after, Role::Voter);
        if is_new_cluster && earlier.iter().all(|it| count(it, Role::Voter) <= voters) {
            continue;
        }
        for entry in &after.members {
            let listed = earlier.iter().flat_map(|copies| &copies.members);
            let had = Vec::from_iter(listed.filter(|it| is_same(it, entry)).map(|it| it.role));
            if let (Some(role), Some(Some(old))) = (entry.role, had.first())
                && !had.contains(&entry.role)
            {
                changes.insert(format!("{} is a {role} and no {old}", describe(entry)));
            }
        }
    }
    sentence(changes)
}
