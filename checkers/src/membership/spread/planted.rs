//! Simulated clusters of five members in three failure domains, which lose a voter and choose its successor.

use harness_core::{
    history::Outcome,
    membership::REMOVE,
    meta::{
        NodeMeta,
        record::{MembershipSettings, requests::FailureDomains},
    },
    view::{Member, Reading, Role, Source, View},
};
use serde_json::json;

use super::{NAME, NOT_SPREAD};
use crate::{
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    service::MS,
};

const SECOND: u64 = 1_000 * MS;
const DOMAINS: [(&str, u64); 5] = [("n1", 1), ("n2", 2), ("n3", 3), ("n4", 1), ("n5", 2)];
/// The member that is removed.
const LOST: &str = "n2";
const REMOVAL_S: u64 = 5;
const END_S: u64 = 12;
const SETTLE_MS: u64 = 2_000;

type Voters = [&'static str; 3];

/// Whether the system rebalances, and its voters before and after the removal.
type Story = (bool, Voters, Voters);

const BUGS: [(&str, Story); 2] = [
    (
        "votes-are-not-moved",
        (true, ["n1", "n3", "n4"], ["n1", "n3", "n4"]),
    ),
    (
        "successor-from-a-taken-domain",
        (false, ["n1", "n2", "n3"], ["n1", "n3", "n4"]),
    ),
];
const CORRECT: [Story; 3] = [
    (true, ["n1", "n2", "n3"], ["n1", "n3", "n5"]),
    (false, ["n1", "n2", "n3"], ["n1", "n3", "n5"]),
    // A system that does not rebalance may keep the spread that it had.
    (false, ["n1", "n3", "n4"], ["n1", "n3", "n4"]),
];

fn simulate((rebalances, before, after): Story) -> SimulatedRun {
    let mut run = SimulatedRun::with_phase("load", 0);
    let names = DOMAINS.map(|(name, _)| name.to_owned());
    let node = |name: &String| NodeMeta {
        name: name.clone(),
        ..NodeMeta::default()
    };
    run.meta.nodes = names.iter().map(node).collect();
    MembershipSettings::update(&mut run.meta, |settings| {
        let by_node = DOMAINS.map(|(name, domain)| (name.to_owned(), domain));
        settings.failure_domains = Some(FailureDomains::new(by_node.into(), rebalances));
        settings.initial_members = Some(names.into());
        settings.settle_ms = Some(SETTLE_MS);
    });
    let value = json!({ "member": LOST });
    let values = [value.clone(), value];
    run.push(REMOVAL_S * SECOND - MS, "n1", REMOVE, Outcome::Ok, values);
    for second in 0..END_S {
        match second < REMOVAL_S {
            true => add_sample(&mut run, second, before, None),
            false => add_sample(&mut run, second, after, Some(LOST)),
        }
    }
    run
}

/// Reads raft on every member.
fn add_sample(run: &mut SimulatedRun, second: u64, voters: Voters, removed: Option<&str>) {
    let names = DOMAINS.iter().map(|(name, _)| *name);
    let names = Vec::from_iter(names.filter(|name| Some(*name) != removed));
    let entry = |name: &&str| Member {
        name: Some((*name).to_owned()),
        role: Some(match voters.contains(name) {
            true => Role::Voter,
            false => Role::StandBy,
        }),
        ..Member::default()
    };
    for name in &names {
        run.views.push(View {
            sample: second,
            source: Source::Raft,
            label: None,
            node: (*name).into(),
            start_ns: second * SECOND,
            end_ns: second * SECOND + MS,
            reading: Reading::Members(names.iter().map(entry).collect()),
            raft: None,
        });
    }
}

pub(super) fn family() -> Family {
    let bug = |(name, _): &(&'static str, Story)| Bug::new(name).found_by(NAME, &[NOT_SPREAD]);
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: BUGS.iter().map(bug).collect(),
        make: Box::new(|seed, bug| {
            let correct = CORRECT[(seed % CORRECT.len() as u64) as usize];
            Some(simulate(bug.map_or(correct, |bug| BUGS[bug].1)))
        }),
    }
}
