//! Verifies the witnesses of `voter-spread` from one view of raft: the named nodes are its voters, two of them share a
//! failure domain, and another member is in a domain without a voter. Whether the system had to notice is not verified.

use std::collections::BTreeSet;

use harness_core::{
    membership::roster::Roster,
    meta::record::MembershipSettings,
    verdict::{CheckInput, Witness},
    view::{Member, Role, Source},
};
use serde_json::Value;

use super::Verification;

pub(crate) fn witness(_: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let Some(domains) = MembershipSettings::of(input.meta).failure_domains else {
        return Verification::of(false, "the run has no failure domains");
    };
    let roster = Roster::of_run(input.meta, &[], &[], input.views);
    let name = |member: &Member| roster.known(member).map(|id| roster.name(id).to_owned());
    let domain = |name: &String| domains.by_node.get(name);
    let shows_it = |members: &[Member]| {
        let voters = members.iter().filter(|it| it.role == Some(Role::Voter));
        let voters = BTreeSet::from_iter(voters.filter_map(name));
        let taken = BTreeSet::from_iter(voters.iter().map(domain));
        let mut all = members.iter().filter_map(name);
        voters == BTreeSet::from_iter(witness.nodes.iter().cloned())
            && taken.len() < voters.len()
            && all.any(|member| !taken.contains(&domain(&member)))
    };
    let mut during = input.views.iter().filter(|view| {
        view.source == Source::Raft
            && view.end_ns >= witness.start_ns
            && view.start_ns <= witness.end_ns
    });
    Verification::of(
        during.any(|view| view.members().is_some_and(shows_it)),
        "no view of raft in that time has such voters",
    )
}
