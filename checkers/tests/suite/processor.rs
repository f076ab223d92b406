//! A bound on time counts only while the nodes had the processor. A real outage is still found, on a busy machine too.

use harness_checkers::{
    membership::judge_membership,
    processor::FILE,
    registry,
    selftest::{
        families,
        membership::{TABLE, run},
    },
};
use harness_core::{
    fault::FaultRecord,
    verdict::{CheckInput, CheckResult, LogText, Unlimited, Verdict},
};
use serde_json::{Value, json};

const SECOND_NS: u64 = 1_000_000_000;
/// Longer than any simulated run.
const RUN_S: u64 = 1_000;

/// Nodes n1, n2, … each wait for this share of every second.
fn waits(percents: &[u64]) -> String {
    let mut text = String::new();
    for (number, percent) in (1..).zip(percents) {
        for second in 0..RUN_S {
            let wait = json!({
                "node": format!("n{number}"),
                "start_ns": second * SECOND_NS,
                "end_ns": (second + 1) * SECOND_NS,
                "waited_ns": percent * SECOND_NS / 100,
            });
            text += &format!("{wait}\n");
        }
    }
    text
}

fn as_log(text: &str) -> [LogText<'_>; 1] {
    [LogText {
        node: FILE,
        path: FILE,
        bytes: text.as_bytes(),
    }]
}

/// Judges a planted bug of the checker's own family.
fn judge(
    name: &str,
    options: &Value,
    bug: usize,
    text: &str,
    faults: &[FaultRecord],
) -> CheckResult {
    let family = families().into_iter().find(|one| one.name == name).unwrap();
    let (history, meta) = family.history(1, Some(bug)).unwrap();
    let logs = as_log(text);
    let input = CheckInput {
        logs: &logs,
        faults,
        ..CheckInput::of_history(&history, &meta)
    };
    registry::checker(name, options)
        .unwrap()
        .check(&input, &Unlimited)
}

const OUTAGE: usize = 0;
const ELECTION_STORM: usize = 1;
const LEADER_STAYS: usize = 2;

#[test]
fn service_counts_the_time_in_which_a_majority_had_the_processor() {
    // The outage lasts 30 s, and its bound is 19 s.
    for (bug, percents, verdict) in [
        (OUTAGE, &[][..], Verdict::Invalid),
        (OUTAGE, &[0, 0, 0], Verdict::Invalid),
        (OUTAGE, &[30, 30, 30], Verdict::Invalid),
        (OUTAGE, &[40, 40, 40], Verdict::Unknown),
        // The other two are a majority.
        (OUTAGE, &[0, 0, 90], Verdict::Invalid),
        (OUTAGE, &[0, 90, 90], Verdict::Unknown),
        (ELECTION_STORM, &[40, 40, 40], Verdict::Invalid),
        (ELECTION_STORM, &[60, 60, 60], Verdict::Unknown),
    ] {
        let result = judge(
            "service",
            &json!({"strict": true}),
            bug,
            &waits(percents),
            &[],
        );
        assert_eq!(result.verdict, verdict, "{bug} {percents:?}: {result:?}");
        let told = result
            .witnesses
            .first()
            .map_or(&result.summary, |witness| &witness.story);
        assert_eq!(
            told.contains("for a processor"),
            !percents.is_empty(),
            "{told}"
        );
    }
}

fn fault(kind: &str, nodes: &[&str]) -> FaultRecord {
    FaultRecord {
        kind: kind.to_owned(),
        nodes: nodes.iter().map(|node| (*node).to_owned()).collect(),
        asked_ns: Some(0),
        ..FaultRecord::default()
    }
}

#[test]
fn a_cut_off_leader_is_excused_only_by_its_own_wait() {
    let link = |to| json!({"from": "n1", "to": to});
    let cut = FaultRecord {
        connections: serde_json::from_value(json!([link("n2"), link("n3")])).unwrap(),
        asked_ns: Some(5 * SECOND_NS),
        observed_ns: Some(5 * SECOND_NS),
        heal_asked_ns: Some(35 * SECOND_NS),
        healed_ns: Some(35 * SECOND_NS),
        ..fault("partition", &["n1"])
    };
    for (percents, verdict) in [
        ([0, 90, 90], Verdict::Invalid),
        ([90, 0, 0], Verdict::Unknown),
    ] {
        let (options, faults) = (json!({"strict": true}), std::slice::from_ref(&cut));
        let result = judge("service", &options, LEADER_STAYS, &waits(&percents), faults);
        assert_eq!(result.verdict, verdict, "{percents:?}: {result:?}");
    }
}

#[test]
fn an_excused_outage_is_still_a_warning() {
    let result = judge("service", &json!({}), OUTAGE, &waits(&[50; 3]), &[]);
    let text = &result.notes[0].text;
    assert!(
        text.contains("waited 15.00 s of those 30.00 s") && text.contains("starved"),
        "{text}"
    );
}

#[test]
fn a_node_that_does_not_recover_is_excused_only_by_a_starved_machine() {
    const NEVER: usize = 0;
    const LATE: usize = 1;
    let limit = [fault("cpu", &["n1", "n2", "n3", "n4", "n5"])];
    for (bug, percent, faults, verdict) in [
        (NEVER, 1, &[][..], Verdict::Invalid),
        (NEVER, 45, &[], Verdict::Invalid),
        (NEVER, 55, &[], Verdict::Unknown),
        (NEVER, 95, &limit, Verdict::Invalid),
        (LATE, 0, &[], Verdict::Invalid),
        (LATE, 55, &[], Verdict::Unknown),
    ] {
        let result = judge(
            "availability",
            &json!({}),
            bug,
            &waits(&[percent; 5]),
            faults,
        );
        assert_eq!(result.verdict, verdict, "{bug} {percent}: {result:?}");
    }
}

#[test]
fn a_timeout_of_membership_is_excused_only_by_a_starved_machine() {
    for invariant in [
        "no-hang",
        "progress-after-heal",
        "restart-one-restores",
        "convergence-time",
    ] {
        let mutation = TABLE
            .iter()
            .find(|row| row.fails.contains(&invariant))
            .unwrap();
        let broken = (1..100).find_map(|seed| {
            let mut run = run(seed, mutation.layout, mutation.profile);
            (mutation.breaks)(&mut run).then_some(run)
        });
        let broken = broken.unwrap();
        let history = broken.history();
        for (percent, verdict) in [
            (1, Verdict::Invalid),
            (45, Verdict::Invalid),
            (55, Verdict::Unknown),
        ] {
            let text = waits(&vec![percent; broken.meta.nodes.len()]);
            let input = CheckInput {
                history: &history,
                faults: &broken.faults,
                logs: &as_log(&text),
                views: &broken.views,
                meta: &broken.meta,
            };
            let results = judge_membership(&input, &Unlimited);
            let result = results.iter().find(|one| one.checker == invariant).unwrap();
            assert_eq!(result.verdict, verdict, "{percent}: {result:?}");
            let is_told = result
                .notes
                .iter()
                .any(|note| note.text.contains("for a processor"));
            assert!(is_told, "{result:?}");
        }
    }
}
