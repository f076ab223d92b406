//! An error of a log in the steps of a finding.

use harness_core::{
    facts::WitnessFacts,
    meta::ProcessExit,
    verdict::{CheckResult, Verdict, Witness},
};
use harness_report::{model::finding::Step, number::NS_PER_S};

use crate::{model, synthetic};

const STACK: &str = "java.io.IOException: Unable to write
\tat org.example.Log.append(Log.java:7)
Caused by: java.nio.channels.ClosedChannelException
\t... 3 more";

/// A run that began in 1970, whose only fault lasts from 5 s to 7 s. In the log of n1, `@` begins a time stamp.
fn run_with(
    log: &str,
    checker: &str,
    mut witness: Witness,
    facts: WitnessFacts,
) -> synthetic::SyntheticRun {
    let mut run = synthetic::invalid();
    run.meta.started_wall_ns = 0;
    run.meta.nodes[0].clock_offset_ns = None;
    run.history.operations.clear();
    run.views.clear();
    run.faults.truncate(1);
    let fault = &mut run.faults[0];
    (fault.asked_ns, fault.observed_ns) = (Some(5 * NS_PER_S), Some(5 * NS_PER_S));
    (fault.heal_asked_ns, fault.healed_ns) = (Some(7 * NS_PER_S), Some(7 * NS_PER_S));
    let log = log.replace('@', "1970-01-01T00:00:");
    run.logs = vec![("n1".into(), "out.log".into(), log.into_bytes())];
    let mut result = CheckResult::new(checker, Verdict::Invalid, "");
    witness.nodes = vec!["n1".to_owned()];
    result.add_witness(witness, facts);
    run.verdict = synthetic::file(vec![result]);
    run
}

/// The steps for an error in the first line of this log.
fn steps_of(log: &str) -> Vec<Step> {
    let mut facts = WitnessFacts::default();
    (facts.file, facts.line_number) = (Some("out.log".into()), Some(1));
    facts.line = Some("ERROR Severe error".into());
    let run = run_with(log, "logs", Witness::default(), facts);
    model(&run).findings.remove(0).steps
}

#[test]
fn a_logged_error_has_its_time_and_follows_only_the_faults_that_may_have_come_before_it() {
    for (log, at, follows_fault) in [
        ("@01.250Z ERROR Severe error", "1.250 s", false),
        ("@05.250Z ERROR Severe error", "5.250 s", true),
        ("@05Z ERROR Severe error", "6.000 s", true),
        ("ERROR Severe error\n@02.500Z INFO next", "2.500 s", false),
        ("ERROR Severe error", "", true),
    ] {
        let steps = steps_of(log);
        let error = steps.last().unwrap();
        assert!(error.text.contains("Severe error"), "{steps:?}");
        assert_eq!(error.at, at, "{steps:?}");
        let has_fault = steps.iter().any(|step| step.link == "fault 1");
        assert_eq!(has_fault, follows_fault, "{steps:?}");
    }
}

#[test]
fn a_logged_error_comes_with_its_exception() {
    let steps = steps_of(&format!("@01.250Z ERROR Severe error\n{STACK}"));
    assert_eq!(
        steps.last().unwrap().text,
        "n1:out.log line 1 says: ERROR Severe error. The exception: java.io.IOException: Unable to write."
    );
}

#[test]
fn the_cause_with_which_a_process_exits_comes_with_its_exception() {
    let mut facts = WitnessFacts::default();
    facts.exit_code = Some(1);
    let witness = Witness {
        start_ns: 2 * NS_PER_S,
        end_ns: 2 * NS_PER_S,
        ..Witness::default()
    };
    let log = format!("@01.900Z ERROR Exiting\n{STACK}");
    let mut run = run_with(&log, "crashes", witness, facts);
    run.meta.nodes[0].exits = vec![ProcessExit {
        pid: 7,
        code: Some(1),
        signal: None,
        core: false,
        wall_ns: 2 * NS_PER_S,
        expected: false,
    }];
    let steps = model(&run).findings.remove(0).steps;
    let expected = "java.io.IOException: Unable to write. Caused by: java.nio.channels.ClosedChannelException.";
    assert!(steps.last().unwrap().text.ends_with(expected), "{steps:?}");
}
