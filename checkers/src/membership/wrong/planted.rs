//! A simulated cluster of three that gets a few wrong requests, for the selftest.

use harness_core::{
    history::Outcome,
    membership::wrong::{Answer, ClusterState, EqualCopies, WRONG_REQUEST, WrongRecord},
    meta::record::MembershipSettings,
    seed::Seed,
    view::{Member, Role, Source},
};
use rand::Rng;
use serde_json::json;

use super::NAME;
use crate::selftest::family::{Bug, ExpectedKinds, Family, Judge, SimulatedRun};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
pub(super) const SETTLE_MS: u64 = 1_000;
/// The time between two requests, and before the first. It is longer than the settle time.
pub(super) const INTERVAL_NS: u64 = 2_000_000_000;
const REQUESTS: u64 = 4;

type Plant = fn(&mut WrongRecord);

const BUGS: [(&str, ExpectedKinds, Plant); 11] = [
    ("request-accepted", &["accepted"], |record| {
        record.answer = Answer::Accepted("done".to_owned());
    }),
    ("revert-removes-a-member", &["changed-members"], |record| {
        record.after.copies[0].members.pop();
    }),
    ("stranger-stays-listed", &["changed-members"], |record| {
        record.after.copies[0].members.push(entry("stranger", 9));
    }),
    ("member-gets-new-id", &["changed-members"], |record| {
        record.after.copies[0].members[0].raft_id = Some(9);
    }),
    ("revert-deletes-a-key", &["changed-files"], |record| {
        record.after.constant_files = Some([].into());
    }),
    ("recovery-rewrites", &["changed-files"], |record| {
        let files = record.after.constant_files.get_or_insert_default();
        files.insert("recovery.tar.gz".to_owned(), "77".to_owned());
    }),
    ("socket-deleted", &["changed-files"], |record| {
        record.after.lasting_files.clear();
    }),
    ("daemon-ends", &["stopped-serving"], |record| {
        record.not_serving = Some("its process has ended".to_owned());
    }),
    ("next-start-fails", &["no-restart"], |record| {
        record.restart = true;
        record.not_restarted = Some("its process has ended".to_owned());
    }),
    ("voter-demoted", &["changed-roles"], |record| {
        record.after.copies[0].members[1].role = Some(Role::Spare);
    }),
    ("request-hangs", &["unanswered"], |record| {
        record.answer = Answer::Hung("no answer within 20 s".to_owned());
    }),
];

pub(super) fn family() -> Family {
    Family {
        name: NAME,
        judges: vec![Judge::new(NAME)],
        bugs: BUGS
            .map(|(name, kinds, _)| Bug::new(name).found_by(NAME, kinds))
            .into(),
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest wrong requests").draw(0);
            let broken = rng.random_range(0..REQUESTS);
            let records = (0..REQUESTS).map(|number| {
                let mut record = refused(NODES[rng.random_range(0..NODES.len())]);
                if let Some(bug) = bug.filter(|_| number == broken) {
                    (BUGS[bug].2)(&mut record);
                }
                record
            });
            Some(run_of(records))
        }),
        judge_all: None,
    }
}

pub(super) fn entry(name: &str, raft_id: u64) -> Member {
    Member {
        name: Some(name.to_owned()),
        raft_id: Some(raft_id),
        role: Some(Role::Voter),
        ..Member::default()
    }
}

/// A request that was refused and changed nothing.
pub(super) fn refused(member: &str) -> WrongRecord {
    let names = NODES.map(str::to_owned).to_vec();
    let entries = NODES.iter().zip(1..).map(|(name, id)| entry(name, id));
    let state = ClusterState {
        copies: vec![EqualCopies {
            source: Source::Raft,
            label: None,
            nodes: names.clone(),
            members: entries.collect(),
        }],
        constant_files: Some([("server.key".to_owned(), "5e".to_owned())].into()),
        lasting_files: vec!["control.socket".to_owned()],
    };
    WrongRecord {
        member: member.to_owned(),
        request: "join-member".to_owned(),
        description: "a member joins its cluster again".to_owned(),
        answer: Answer::Refused("already a member".to_owned()),
        members: names,
        down: Vec::new(),
        before: state.clone(),
        after: state,
        not_serving: None,
        restart: false,
        not_restarted: None,
    }
}

pub(super) fn run_of(records: impl IntoIterator<Item = WrongRecord>) -> SimulatedRun {
    let mut run = SimulatedRun::with_phase("load", 0);
    MembershipSettings::update(&mut run.meta, |settings| {
        settings.settle_ms = Some(SETTLE_MS);
        settings.max_voters = Some(NODES.len());
    });
    for (number, record) in (1..).zip(records) {
        let values = [json!({ "member": record.member }), json!(record)];
        let at_ns = number * INTERVAL_NS;
        run.push(at_ns, &record.member, WRONG_REQUEST, Outcome::Ok, values);
    }
    run
}
