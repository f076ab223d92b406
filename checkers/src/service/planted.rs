//! Simulated runs with poor service, each beside a twin that has an excuse.

use std::ops::Range;

use harness_core::{
    fault::{FaultRecord, NodeConnection},
    history::Outcome,
    meta::{observed::Observed, record::Measurements},
};
use serde_json::{Value, json};

use super::{CUT_OFF_LEADER, LEADER_CHANGES, MS, NAME, NO_WRITE};
use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

const SECOND: u64 = 1_000 * MS;
/// The seconds of the load. Each has a write through n2 and a read through n1, which leads at first.
const LOAD_S: Range<u64> = 0..40;
/// The seconds in which n1 is cut off.
const CUT_S: Range<u64> = 5..35;
/// The seconds without a request, if the load pauses.
const PAUSE_S: Range<u64> = 10..30;
/// In a storm of elections, the lead changes this often.
const ELECTION_EVERY_S: u64 = 6;

/// What goes wrong during the cut, in the order of the family's bugs.
#[derive(Clone, Copy, PartialEq)]
enum PoorService {
    NoWrite,
    LeaderChanges,
    CutOffLeaderAnswers,
}

/// Why the poor service is no defect. For a cut-off leader, each of them means that its cut is only partial.
#[derive(Clone, Copy, PartialEq)]
enum ServiceExcuse {
    /// The run itself paused the load, or asked for the changes of leader.
    OwnDoing,
    /// The two other nodes do not reach each other.
    SecondCut,
    /// One of the two other nodes has a fault too.
    SecondNode,
}

/// Without a bug, the seed chooses a symptom and its excuse.
fn simulate(seed: u64, bug: Option<usize>) -> SimulatedRun {
    use PoorService::{CutOffLeaderAnswers, LeaderChanges, NoWrite};
    use ServiceExcuse::{OwnDoing, SecondCut, SecondNode};
    let symptom = [NoWrite, LeaderChanges, CutOffLeaderAnswers][bug.unwrap_or((seed % 3) as usize)];
    let excuse = [OwnDoing, SecondCut, SecondNode][(seed / 3 % 3) as usize];
    let excuse = bug.is_none().then_some(excuse);

    let mut run = SimulatedRun::with_phase("load", 0);
    let mut observed = Observed::default();
    let cut = fault("n1", &["n2", "n3"]);
    let is_even = seed.is_multiple_of(2);
    run.faults = match (symptom, excuse) {
        (NoWrite, None | Some(SecondCut)) if is_even => vec![earlier_cut(excuse.is_some()), cut],
        (NoWrite, None | Some(SecondNode)) if !is_even => {
            // A process runs on two nodes only. It loses its majority, and so excuses, if n1 is one of them.
            let nodes = [if excuse.is_some() { "n1" } else { "n3" }, "n2"];
            observed.roles = vec![nodes.map(str::to_owned).into()];
            vec![cut]
        }
        (CutOffLeaderAnswers, Some(_)) => vec![fault("n1", &["n2"])],
        (_, None | Some(OwnDoing)) => vec![cut],
        (_, Some(SecondCut)) => vec![cut, fault("n3", &["n2"])],
        (_, Some(SecondNode)) => vec![cut, fault("n3", &[])],
    };
    add_requests(
        &mut run,
        symptom,
        (symptom, excuse) == (NoWrite, Some(OwnDoing)),
    );

    let elections_s =
        CUT_S.filter(|second| symptom == LeaderChanges && second.is_multiple_of(ELECTION_EVERY_S));
    let elections_ns = Vec::from_iter(elections_s.map(|second| second * SECOND));
    observed.leaders = vec![(0, Some("n1".to_owned()))];
    for (at_ns, leader) in elections_ns.iter().zip(["n3", "n2"].iter().cycle()) {
        observed.leaders.push((*at_ns, Some((*leader).to_owned())));
    }
    observed.store_in(&mut run.meta);
    if excuse == Some(OwnDoing) {
        let transfers = elections_ns.iter().map(|at_ns| (at_ns - SECOND, *at_ns));
        Measurements::update(&mut run.meta, |measured| {
            measured.interventions_ns = transfers.collect();
        });
    }
    run
}

/// Cuts the node off from these peers during [`CUT_S`]. Without peers, it is a fault of the node itself.
fn fault(node: &str, peers: &[&str]) -> FaultRecord {
    let link = |peer: &&str| NodeConnection {
        from: node.to_owned(),
        to: (*peer).to_owned(),
        port: None,
    };
    FaultRecord {
        nodes: vec![node.to_owned()],
        connections: Some(peers.iter().map(link).collect()),
        asked_ns: Some(CUT_S.start * SECOND),
        observed_ns: Some(CUT_S.start * SECOND),
        heal_asked_ns: Some(CUT_S.end * SECOND),
        healed_ns: Some(CUT_S.end * SECOND),
        ..FaultRecord::default()
    }
}

/// A cut between n2 and n3 from the start. Only a long one explains, by TCP's back-off, an outage after its heal.
fn earlier_cut(is_long: bool) -> FaultRecord {
    let healed_ns = Some(if is_long { 14 } else { 7 } * SECOND);
    FaultRecord {
        asked_ns: Some(0),
        observed_ns: Some(0),
        heal_asked_ns: healed_ns,
        healed_ns,
        ..fault("n3", &["n2"])
    }
}

fn add_requests(run: &mut SimulatedRun, symptom: PoorService, pauses: bool) {
    // Each request, with whether it fails during the cut.
    let requests = [
        ("n2", "add", symptom == PoorService::NoWrite),
        ("n1", "read", symptom != PoorService::CutOffLeaderAnswers),
    ];
    for second in LOAD_S.filter(|second| !(pauses && PAUSE_S.contains(second))) {
        for (node, f, fails) in requests {
            let outcome = if fails && CUT_S.contains(&second) {
                Outcome::Fail
            } else {
                Outcome::Ok
            };
            run.push(
                second * SECOND,
                node,
                f,
                outcome,
                [Value::Null, Value::Null],
            );
        }
    }
}

pub(super) fn family() -> Family {
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge {
            options: json!({"strict": true}),
            ..Judge::new(NAME)
        }],
        bugs: vec![
            Bug::new("majority-does-not-serve").found_by(NAME, &[NO_WRITE]),
            Bug::new("election-storm").found_by(NAME, &[LEADER_CHANGES]),
            Bug::new("leader-never-steps-down").found_by(NAME, &[CUT_OFF_LEADER]),
        ],
        make: Box::new(|seed, bug| Some(simulate(seed, bug))),
    }
}
