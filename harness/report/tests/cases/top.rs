//! The top of the report: short errors, causes, signatures, commands and the scenario.

use harness_core::{
    event::OpError,
    history::Outcome,
    verdict::{Note, Severity},
};
use harness_report::{
    Model, html, junit,
    model::scenario::{ScenarioStepRow, ScenarioView},
    summary,
};

use crate::{between, model, plain, synthetic, well_formed};

fn error(kind: &str, message: &str) -> OpError {
    OpError {
        kind: kind.into(),
        message: message.into(),
    }
}

#[test]
fn a_long_error_is_quoted_in_the_witness_only() {
    let message = "Failed to join cluster: Failed request to add member: Failed to begin transaction: no available dqlite leader server found";
    for quoted in [message.to_owned(), format!("{}…", &message[..90])] {
        let mut run = synthetic::invalid();
        let results = run.verdict.results.iter_mut();
        let witness = results
            .flat_map(|result| &mut result.witnesses)
            .next()
            .unwrap();
        witness.story = format!("It failed: {quoted}; no fault was active.");
        let mut operations = run.history.operations.iter_mut();
        let operation = operations
            .find(|one| one.index == witness.operations[0])
            .unwrap();
        operation.error = Some(error("refused", message).into());
        let model = model(&run);
        assert_eq!(
            model.findings[0].steps.last().unwrap().text,
            "It failed: no available dqlite leader server found; no fault was active."
        );
        assert!(model.witnesses().next().unwrap().story.contains(&quoted));
    }
}

#[test]
fn a_stack_trace_stays_out_of_the_headline() {
    let mut run = synthetic::invalid();
    let results = run.verdict.results.iter_mut();
    let witness = results.flat_map(|result| &mut result.witnesses).next();
    witness.unwrap().story = "n2:lxd.log line 39 says: panic: nil map ⏎ goroutine 199 [running]:. It is an error because a panic is an unhandled failure.".to_owned();
    assert_eq!(
        model(&run).findings[0].steps.last().unwrap().text,
        "n2:lxd.log line 39 says: panic: nil map."
    );
}

#[test]
fn transfers_without_cover_fail_by_design() {
    let mut run = synthetic::valid();
    for operation in &mut run.history.operations[..3] {
        operation.outcome = Outcome::Fail;
        operation.error = Some(error("no-cover", "account 1 has 0").into());
    }
    assert!(summary::render(&model(&run)).contains(" 3 failed by design: the account"));
}

#[test]
fn a_fault_observed_just_after_an_operation_ended_can_be_its_cause() {
    let mut fault = model(&synthetic::invalid()).faults.rows.remove(0);
    (fault.waited, fault.asked_ns, fault.observed_ns) = (None, Some(100), Some(200));
    let times = [50, 150, 250].map(|end_ns| fault.effect_before(end_ns));
    assert_eq!(times, [None, Some(100), Some(200)]);
    fault.observed_ns = None;
    assert_eq!(fault.effect_before(250), None);
}

#[test]
fn every_file_has_signature_replay_and_scenario() {
    let mut model = model(&synthetic::invalid());
    let markup = "<img src=x>\u{1b}";
    model.scenario = Some(ScenarioView {
        title: format!("Leader {markup} removed"),
        outcome: "false alarm".to_owned(),
        why: markup.to_owned(),
        facts: vec![("summary", markup.to_owned())],
        steps: vec![ScenarioStepRow {
            line: 7,
            step: "remove leader".to_owned(),
            start_ns: 1,
            end_ns: 2,
            outcome: None,
            answer: markup.to_owned(),
        }],
    });
    let page = html::render(&model).unwrap();
    well_formed(&page);
    assert!(page.contains("remove leader"));
    for text in [
        page,
        summary::render(&model),
        junit::render(&model).unwrap(),
    ] {
        for expected in [
            model.signatures[0].id.as_str(),
            "harness replay ",
            "false alarm",
        ] {
            assert!(text.contains(expected), "{expected}");
        }
        assert!(!text.contains("<img") && !text.contains('\u{1b}'));
    }
}

#[test]
fn obstacles_are_steps_even_if_the_failure_is_on_another_node() {
    let mut run = synthetic::membership::hindered_join();
    run.meta.workload_options["standing_obstacles"] = serde_json::json!(["A hook waits."]);
    let steps = &model(&run).findings[0].steps;
    for words in ["A hook waits.", "lets another process listen", "about n4"] {
        assert!(
            steps.iter().any(|step| step.text.contains(words)),
            "{words}"
        );
    }
}

#[test]
fn changes_of_the_leader_are_steps() {
    let told = |leaders: serde_json::Value| {
        let mut run = synthetic::invalid();
        run.meta.workload_options["observed"] = serde_json::json!({ "leaders": leaders });
        let steps = model(&run).findings.remove(0).steps.into_iter();
        Vec::from_iter(
            steps
                .map(|step| step.text)
                .filter(|text| text.contains("in place of")),
        )
    };
    let from_ns = model(&synthetic::invalid())
        .witnesses()
        .next()
        .unwrap()
        .start_ns;
    let there_and_back = serde_json::json!([
        [0, "n1"],
        [from_ns, null],
        [from_ns + 1, "n2"],
        [from_ns + 2, "n1"],
        [u64::MAX, "n3"]
    ]);
    assert_eq!(
        told(there_and_back),
        [
            "n2 is seen as the leader, in place of n1.",
            "n1 is seen as the leader, in place of n2."
        ]
    );
    let long_before = serde_json::json!([[0, "n1"], [1, "n2"], [2, "n3"]]);
    assert_eq!(
        told(long_before),
        ["n3 is seen as the leader, in place of n2."]
    );
    assert!(told(serde_json::json!([[0, "n1"], [1, null], [2, "n1"]])).is_empty());
}

#[test]
fn a_valid_run_tells_of_the_harness_s_wipe() {
    let mut run = synthetic::membership::repaired();
    run.verdict = synthetic::valid().verdict;
    let model = model(&run);
    for text in [
        plain(&model, 0),
        summary::render(&model),
        html::render(&model).unwrap(),
    ] {
        assert!(
            text.contains("After the load: wipe of n4 at 102.00 s."),
            "{text}"
        );
    }
}

#[test]
fn a_procedure_that_keeps_failing_is_told_by_its_first_and_last_try() {
    let model = model(&synthetic::membership::failed_rotations());
    let steps = model.findings[0].steps.iter();
    let tries = steps.filter(|step| {
        step.text
            .starts_with("A change of the cluster's certificate")
    });
    assert_eq!(
        Vec::from_iter(tries.map(|step| step.at.as_str())),
        ["10.00 s", "30.00 s"]
    );
}

#[test]
fn every_output_has_every_warning_beside_the_verdict() {
    for mut run in [synthetic::valid(), synthetic::unknown(), synthetic::rich()] {
        let texts = Vec::from_iter((0..9).map(|number| format!("doubt {number}")));
        let notes = texts.iter().map(|text| Note {
            kind: text.replace(' ', "-"),
            severity: Severity::Warning,
            text: format!("{text} <img>"),
        });
        run.verdict.results.last_mut().unwrap().notes.extend(notes);
        let model = model(&run);
        let (page, summary) = (html::render(&model).unwrap(), summary::render(&model));
        well_formed(&page);
        assert!(
            summary.lines().count() < 40 && !summary.contains("<img") && !page.contains("<img")
        );
        let top = between(&page, "id=\"warnings\"", "</ol>").to_owned();
        for output in [
            top,
            summary,
            junit::render(&model).unwrap(),
            plain(&model, 80),
        ] {
            assert!(texts.iter().all(|text| output.contains(text)), "{output}");
        }
    }
}

#[test]
fn junit_has_only_characters_of_xml() {
    let illegal = ['\u{fffe}', '\u{ffff}', '\0', '\u{b}'];
    let mut model = model(&synthetic::invalid());
    model.checks[0].summary.extend(illegal);
    model.checks[0].witnesses[0].story.extend(illegal);
    assert!(!junit::render(&model).unwrap().contains(illegal));
}

#[test]
fn the_title_has_the_size_of_the_loss() {
    for (kind, figures, end) in [
        (
            "lost",
            r#"{"lost_count":544,"acknowledged_count":1059}"#,
            ": 544 of 1,059 acknowledged elements lost.",
        ),
        (
            "wrong-total",
            r#"{"expected_total":100,"totals_over_time":[{"total":93},{"total":102}]}"#,
            ": a total of 93 instead of 100.",
        ),
        (
            "G1a",
            r#"{"anomalies":{"G0":1,"G1a":3},"transaction_count":80}"#,
            ": 3 found in 80 transactions.",
        ),
        (
            "lost-write",
            r#"{"invalid_key_count":2,"key_count":12}"#,
            ": 2 of 12 keys invalid.",
        ),
        ("lost", "{}", "back in time."),
    ] {
        let mut run = synthetic::invalid();
        let mut results = run.verdict.results.iter_mut();
        let result = results.find(|result| !result.witnesses.is_empty()).unwrap();
        result.witnesses[0].kind = kind.to_owned();
        result.figures = serde_json::from_str(figures).unwrap();
        let title = &model(&run).findings[0].title;
        assert!(title.ends_with(end), "{title}");
    }
}

#[test]
fn the_story_has_the_shell_steps_and_the_damage_before_the_failure() {
    let shell = |step: &str, start_ns| ScenarioStepRow {
        line: 7,
        step: step.to_owned(),
        start_ns,
        end_ns: start_ns,
        outcome: Some(Outcome::Ok),
        answer: String::new(),
    };
    let mut run = synthetic::invalid();
    let mut steps = vec![shell("shell on n3: dd", 1); 8];
    steps.push(shell("afterwards", u64::MAX));
    let story = run.with(|input| {
        Model::with_steps(input, Some(&steps))
            .sentences
            .remove(0)
            .text
    });
    assert!(
        story.contains("shell on n3: dd") && story.contains("Not shown: 2 more steps"),
        "{story}"
    );
    assert!(!story.contains("afterwards"));

    let cut = run.faults.last_mut().unwrap();
    (cut.kind, cut.label) = ("truncate".to_owned(), "truncate n3".to_owned());
    (cut.observed_ns, cut.healed_ns) = (Some(1), Some(2));
    assert!(model(&run).sentences[0].text.contains("truncate n3"));
    // A log line has no time.
    for witness in run
        .verdict
        .results
        .iter_mut()
        .flat_map(|result| &mut result.witnesses)
    {
        (witness.start_ns, witness.end_ns, witness.operations) = (0, 0, Vec::new());
    }
    assert!(model(&run).sentences[0].text.contains("truncate n3"));
}
