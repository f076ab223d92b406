//! Simulated runs with poor service, each beside a twin that has an excuse, and the verifier of their witnesses.

use harness_core::{
    fault::{FaultRecord, NodeConnection},
    history::Outcome,
    meta::observed::{self, Observed},
    verdict::{CheckInput, Witness},
};
use serde_json::{Value, json};

use super::{
    CUT_OFF_LEADER, LEADER_CHANGES, MS, NAME, NO_WRITE, ServiceBounds, length_ns, needs_commit,
};
use crate::{
    descriptor::parse_options,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    verify::Finding,
    words::end_ns,
};

/// Measures the figure again. Which nodes were a majority is not verified.
pub(super) fn verify(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Finding {
    let bounds: ServiceBounds = parse_options(options).unwrap_or_default();
    let (start_ns, until_ns, length_ms) =
        (witness.start_ns, witness.end_ns, length_ns(witness) / MS);
    let mut answered = input
        .history
        .operations
        .iter()
        .filter(|one| one.outcome == Outcome::Ok);
    let is_proved = match &*witness.kind {
        NO_WRITE => {
            length_ms > bounds.no_write_ms
                && !answered
                    .any(|one| (start_ns + 1..until_ns).contains(&end_ns(one)) && needs_commit(one))
        }
        CUT_OFF_LEADER => {
            length_ms > bounds.cut_off_leader_ms
                && answered.any(|one| one.invoked_ns == until_ns)
                && input.faults.iter().any(|cut| {
                    cut.observed_ns == Some(start_ns) && cut.heal_asked_ns > Some(until_ns)
                })
        }
        _ => {
            let leaders = Observed::of(&input.meta.workload_options).leaders;
            leaders
                .iter()
                .filter(|(at_ns, _)| (start_ns..=until_ns).contains(at_ns))
                .count()
                > bounds.leader_changes
        }
    };
    Finding::of(is_proved, "the run does not pass the bound in this time")
}

/// n1 is cut off from 5 s to 35 s.
fn simulate(seed: u64, bug: Option<usize>) -> SimulatedRun {
    const SECOND: u64 = 1_000 * MS;
    let (symptom, excuse) = bug.map_or((seed % 3, Some(seed / 3 % 3)), |bug| (bug as u64, None));
    let mut run = SimulatedRun::with_phase("load", 0);
    let fault = |node: &str, peers: &[&str]| {
        let link = |peer: &&str| NodeConnection {
            from: node.to_owned(),
            to: (*peer).to_owned(),
            port: None,
        };
        FaultRecord {
            nodes: vec![node.to_owned()],
            connections: Some(peers.iter().map(link).collect()),
            asked_ns: Some(5 * SECOND),
            observed_ns: Some(5 * SECOND),
            heal_asked_ns: Some(35 * SECOND),
            healed_ns: Some(35 * SECOND),
            ..FaultRecord::default()
        }
    };
    let cut = fault("n1", &["n2", "n3"]);
    let is_idle = (symptom, excuse) == (0, Some(0));
    run.faults = match (symptom, excuse) {
        (_, None) | (0 | 1, Some(0)) => vec![cut],
        (2, _) => vec![fault("n1", &["n2"])],
        (_, Some(1)) => vec![cut, fault("n3", &["n2"])],
        _ => vec![cut, fault("n3", &[])],
    };
    if symptom == 0 && matches!(excuse, None | Some(1)) && seed.is_multiple_of(2) {
        // Only the longer cut explains, by TCP's back-off, the time without a write after its heal.
        let healed_ns = Some(if excuse.is_some() { 14 } else { 7 } * SECOND);
        run.faults.truncate(1);
        run.faults.insert(
            0,
            FaultRecord {
                asked_ns: Some(0),
                observed_ns: Some(0),
                heal_asked_ns: healed_ns,
                healed_ns,
                ..fault("n3", &["n2"])
            },
        );
    }
    let mut leaders = vec![(0, "n1")];
    for second in (0..40).filter(|second| !(is_idle && (10..30).contains(second))) {
        let is_cut = (5..35).contains(&second);
        for (node, f, fails) in [("n2", "add", symptom == 0), ("n1", "read", symptom != 2)] {
            let outcome = if is_cut && fails {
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
        if symptom == 1 && is_cut && second % 6 == 0 {
            leaders.push((second * SECOND, ["n2", "n3"][leaders.len() % 2]));
        }
    }
    run.meta.workload_options = json!({ observed::OPTION: {"leaders": leaders} });
    // Only the loss of a role's majority excuses.
    if symptom == 0 && matches!(excuse, None | Some(2)) && !seed.is_multiple_of(2) {
        run.faults.truncate(1);
        let role = [if excuse.is_some() { "n1" } else { "n3" }, "n2"];
        run.meta.workload_options[observed::OPTION]["roles"] = json!([role]);
    }
    if (symptom, excuse) == (1, Some(0)) {
        let transfers = leaders[1..]
            .iter()
            .map(|(at_ns, _)| [at_ns - SECOND, *at_ns]);
        run.meta.workload_options[crate::availability::INTERVENTIONS] =
            json!(Vec::from_iter(transfers));
    }
    run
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
