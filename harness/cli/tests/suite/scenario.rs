//! `harness scenario`, on the simulated system.

use std::{fs, process::Output};

use crate::support::{Folder, checker, expect_code, golden, harness, stderr, stdout};
use harness_config::yaml::Document;
use harness_core::{
    signature::Signature,
    verdict::{CheckResult, Verdict, VerdictFile},
};
use harness_run::{
    load::LoadedRun,
    scenario::{Scenario, file::Condition, outcome},
    store::RunFolder,
};
use serde_json::{Value, json};

const HEAD: &str = "title: t\noptions: {system: sim, nodes: 6}\nskip: [settle, probes]\n";

fn with_file(text: impl AsRef<[u8]>) -> Folder {
    let folder = Folder::new();
    fs::write(folder.path().join("s.yaml"), text).expect("a writable folder");
    folder
}

#[track_caller]
fn scenario(folder: &Folder, arguments: &str, code: i32) -> Output {
    let mut command = harness();
    command
        .current_dir(folder.path())
        .env("HARNESS_RESULTS", ".");
    let output = command
        .arg("scenario")
        .args(arguments.split(' '))
        .output()
        .expect("the binary starts");
    expect_code(&output, code);
    output
}

fn parsed(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[test]
fn built_in_scenarios_are_described_and_valid_on_every_suite() {
    let folder = Folder::new();
    let matrix = parsed(&scenario(&folder, "matrix --json", 0));
    let rows = matrix["rows"].as_array().unwrap();
    let ghost = rows
        .iter()
        .find(|row| row["scenario"] == "lxd-join-ghost")
        .unwrap();
    assert_eq!(ghost["cells"]["trixie"]["decided"], 0);
    assert_eq!(ghost["cells"]["forky"], Value::Null);
    let list = parsed(&scenario(&folder, "list --json", 0));
    for entry in list
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["variant"].is_null())
    {
        let name = entry["name"].as_str().unwrap();
        let shown = parsed(&scenario(&folder, &format!("show {name} --json"), 0));
        for field in
            "link summary symptoms root-cause fault-type workload versions false-alarm".split(' ')
        {
            assert!(!shown["file"][field].is_null(), "{name} lacks {field}");
        }
    }
    for (suite, module) in [("bookworm", "lxc/lxd"), ("trixie", "canonical/lxd")] {
        let dry = scenario(
            &folder,
            &format!("run lxd-join-ghost --dry-run --suite {suite}"),
            0,
        );
        assert!(stdout(&dry).contains(module), "{suite}");
    }
}

#[test]
fn the_example_of_the_manual_is_valid_in_any_encoding() {
    let manual = include_str!("../../../manual/scenarios.md");
    let example = manual
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("yaml\n");
    let windows = format!("\u{feff}{}", example.trim_end().replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let show = |bytes: &[u8]| parsed(&scenario(&with_file(bytes), "show s.yaml --json", 0));
    assert_eq!(show(windows.as_bytes()), show(example.as_bytes()));
    assert_eq!(show(&utf16), show(example.as_bytes()));
}

#[test]
fn a_removal_must_succeed_only_if_a_step_expects_that() {
    for (expect, verdict) in [("any", "valid"), ("ok", "unknown")] {
        let folder = with_file(format!(
            "{HEAD}steps: [wait: 1s, {{remove: sim6, expect: {expect}}}]\nreproduced: [checker: membership]"
        ));
        let mut run = harness();
        run.current_dir(folder.path()).args([
            "run",
            "--scenario=s.yaml",
            "--initial=3",
            "--results=.",
        ]);
        run.output().unwrap();
        let stored = folder.json("verdict.json");
        let stats = checker(&stored, "stats");
        assert_eq!(stats["figures"]["by_f"]["remove"]["ok"], 0);
        assert_eq!(stats["verdict"], verdict, "{stats}");
    }
}

#[test]
fn errors_name_line_field_and_remedy() {
    for (line, field, remedy) in [
        ("steps: [{jion: n4}]", "steps[0]", "join"),
        (
            "steps: [{join: n4, wait: 1s}]",
            "steps[0].join",
            "of its own",
        ),
        ("steps: [{join: n5}]", "steps[0].join", "skip: [probes]"),
        ("steps: [{remove: $old}]", "steps[0].remove", "n1, n2"),
        ("steps: [{heal: crash}]", "steps[0].heal", "earlier fault"),
        ("steps: [{fault: kil:n1}]", "steps[0].fault", "kill"),
        (
            "steps: [{fault: kill:n1@cas}]",
            "steps[0].fault",
            "join, remove",
        ),
        (
            "steps: [{repeat: 2, steps: [{wait: soon}]}]",
            "steps[0].steps[0].wait",
            "300ms",
        ),
        (
            "steps: [{repeat: 99999, steps: [{wait: 1s}]}]",
            "steps[0].repeat",
            "10000",
        ),
        (
            "false-alarm: {when: [{not: {invariant: no-gost}}]}",
            "when[0].not.invariant",
            "no-ghost",
        ),
        (
            "false-alarm: {when: [{log: '('}]}",
            "when[0].log",
            "literal",
        ),
        (
            "false-alarm: {when: [{checker: set-full, witness: losst}]}",
            "when[0].witness",
            "did you mean \"lost\"",
        ),
        (
            "false-alarm: {when: [{any: [{invariant: no-ghost, witness: pending}]}]}",
            "when[0].any[0].witness",
            "there are ghost",
        ),
        (
            "variants: [{name: a, reproduced: [{signature: SIGSEGV}]}]",
            "reproduced[0].signature",
            "hexadecimal",
        ),
        (
            "variants: [{name: a, reproduced: [{checker: bank}, {checker: faults}]}]",
            "variants[0].reproduced: can never hold",
            "name one of",
        ),
        (
            "variants: [{name: a, reproduced: [{all: [{log: x}, {checker: stats}]}]}]",
            "can never hold",
            "stats is never invalid",
        ),
        ("lanes: [{fault: kill, target: n9}]", "target", "n1"),
        ("suites: {sid: {}}", "suites.sid", "trixie"),
        (
            "variants: [{name: a, options: {op-timeout: x}}]",
            "op-timeout",
            "90s",
        ),
    ] {
        let folder = with_file(format!(
            "title: t\noptions: {{nodes: 5}}\nreproduced: [{{log: x}}]\n{line}\n"
        ));
        let message = stderr(&scenario(&folder, "show s.yaml", 254));
        for part in ["s.yaml:4:", field, remedy] {
            assert!(message.contains(part), "{line}: {message}");
        }
    }
}

#[test]
fn a_planted_bug_is_reproduced_and_its_absence_is_not() {
    let folder = with_file(
        "title: t\noptions: {system: sim, workload: set, time-limit: 1s, rate: 1000, seed: 1}\n\
         reproduced: [{checker: set-full}]\nvariants: [{name: bug, options: {plant: lost-write}}]\n",
    );
    assert!(stdout(&scenario(&folder, "run s.yaml", 0)).contains("not in 1 try"));
    let output = scenario(&folder, "run s.yaml:bug --repeat 2 --jobs 2", 1);
    assert!(stdout(&output).contains("reproduced 2 of 2 (34–100 %)"));
}

#[test]
fn the_start_of_a_signature_matches() {
    let file = |id| {
        with_file(format!(
            "title: t\noptions: {{system: sim, workload: set, plant: lost-write, time-limit: 1s, rate: 1000, seed: 1}}\n\
             reproduced: [{{signature: {id}}}]"
        ))
    };
    assert!(stdout(&scenario(&file("95D4"), "run s.yaml", 1)).contains("signature 95d4"));
    scenario(&file("5d4"), "run s.yaml", 0);
}

#[test]
fn only_a_try_needs_a_scenario_to_name_its_failure() {
    let folder = with_file("title: t\noptions: {system: sim, workload: set}\nsteps: [{wait: 1s}]");
    let file = folder.path().join("s.yaml");
    let output = folder.run(&[
        "--scenario",
        file.to_str().unwrap(),
        "--api-file=unused.yaml",
    ]);
    expect_code(&output, 0);
    let printed = stderr(&output);
    assert!(printed.contains("--api-file has no effect"), "{printed}");
    assert!(!printed.contains("could not tell"), "{printed}");
    assert!(stderr(&scenario(&folder, "run s.yaml", 254)).contains("reproduced: is missing"));
}

#[test]
fn a_try_whose_assertions_were_all_passed_over_could_not_tell() {
    let folder = with_file(
        "title: t\noptions: {system: sim, workload: set}\n\
         steps: [{wait: 1s}, {send: add, via: sim1, assert: ok, needs: [holdings]}]",
    );
    assert!(stdout(&scenario(&folder, "run s.yaml", 2)).contains("passed over"));
}

#[test]
fn the_checker_membership_stands_for_all_invariants() {
    let ghost = golden("released");
    let run = LoadedRun::load_with_logs(RunFolder::at(
        &ghost.join("runs/lxd-membership-kill/20261218T020739Z-0263"),
    ))
    .unwrap();
    let mut verdict = run.verdict.clone().unwrap();
    let outcome = |condition: &str, verdict: &VerdictFile| {
        let text = format!("title: t\nreproduced: [{{checker: membership{condition}}}]");
        let scenario = Scenario::parse(Document::from_text("s.yaml", &text).unwrap()).unwrap();
        let end = outcome::judge_with(&scenario, &run, Some(verdict), &[]);
        end.outcome.to_string()
    };
    verdict.results.retain(|it| it.verdict != Verdict::Unknown);
    let complete = CheckResult::new("completeness", Verdict::Valid, "");
    verdict.results.push(complete);
    assert_eq!(outcome("", &verdict), "reproduced");
    assert_eq!(outcome(", witness: pending", &verdict), "reproduced");
    assert_eq!(outcome(", witness: hung", &verdict), "not reproduced");
    let undecided = CheckResult::new("no-hang", Verdict::Unknown, "");
    verdict.results.push(undecided);
    assert_eq!(outcome(", witness: hung", &verdict), "could not tell");

    // A checker that does not apply to a system has no result at all.
    verdict.results.retain(|it| it.checker == "completeness");
    assert_eq!(outcome("", &verdict), "not reproduced");
}

#[test]
fn an_absent_signature_proves_nothing_if_its_checker_could_not_judge() {
    let folder = with_file(
        "title: t\noptions: {system: sim, workload: set, time-limit: 1s}\nreproduced: [{checker: set-full}]",
    );
    scenario(&folder, "run s.yaml", 0);
    let run = LoadedRun::load(RunFolder::at(&folder.path().join("runs/latest"))).unwrap();
    let outcome = |checker: &str, unknown: &str| {
        let condition = Condition::of_signature(&Signature {
            id: "95d4".to_owned(),
            checker: checker.to_owned(),
            ..Signature::default()
        });
        let text = json!({"title": "t", "reproduced": [condition]}).to_string();
        let scenario = Scenario::parse(Document::from_text("s.yaml", &text).unwrap()).unwrap();
        let mut verdict = run.verdict.clone().unwrap();
        for result in &mut verdict.results {
            if result.checker == unknown {
                result.verdict = Verdict::Unknown;
            }
        }
        let end = outcome::judge_with(&scenario, &run, Some(&verdict), &[]);
        end.outcome.to_string()
    };
    assert_eq!(outcome("", "none"), "not reproduced");
    assert_eq!(outcome("", "set-full"), "could not tell");
    assert_eq!(outcome("set-full", "set-full"), "could not tell");
    assert_eq!(outcome("set-full", "stats"), "not reproduced");
}

#[test]
fn files_past_a_limit_are_refused_and_those_at_it_are_read() {
    let constant = format!("constants: {{c: {}}}\n", "x".repeat(40_000));
    let variants = |count| {
        let each = (0..count).map(|number| format!("- name: v{number}\n"));
        format!("variants:\n{}", each.collect::<String>())
    };
    let steps = |count| format!("steps:\n{}", "- wait: 1s\n".repeat(count));
    let head = format!("{HEAD}reproduced: [{{log: x}}]\n");
    for (body, limit) in [
        (
            format!("{constant}steps: [{{phase: {}}}]", "$c".repeat(40_000)),
            "16 MiB of text",
        ),
        (
            format!("{constant}steps: [{{repeat: 9999, steps: [{{phase: $c}}]}}]"),
            "16 MiB of text",
        ),
        (variants(20_000), "at most 1000 variants"),
        (variants(999) + &steps(300), "more than 200000 steps"),
        (steps(10_001), "at most 10000 steps"),
        (
            "false-alarm: {when: [{log: '(a{999}){99}'}]}".to_owned(),
            "more than 1 MiB",
        ),
    ] {
        let message = stderr(&scenario(
            &with_file(head.clone() + &body),
            "show s.yaml",
            254,
        ));
        assert!(message.contains(limit), "{limit}: {message}");
    }
    let longest = with_file(head.clone() + &steps(10_000));
    let dry = parsed(&scenario(&longest, "run s.yaml --dry-run --json", 0));
    assert_eq!(dry["steps"][9_999]["line"], 10_005);
    let list = scenario(&with_file(head + &variants(1_000)), "list s.yaml", 0);
    assert_eq!(stdout(&list).lines().count(), 1_001);
}

#[test]
fn steps_and_conditions_decide_the_outcome() {
    let joined = "steps: [{join: sim4, as: j}]\nreproduced:";
    let missing = "view: raft:sim4:there, within: 0s";
    for (body, code, outcome) in [
        (format!("{joined} [{{step: j}}]"), 1, "reproduced"),
        (
            format!("{joined} [{{all: [{{step: j}}, {{not: {{step: j}}}}]}}]"),
            0,
            "not-reproduced",
        ),
        (
            format!("{joined} [{{step: j}}]\nfalse-alarm: {{when: [{{step: j}}]}}"),
            2,
            "false-alarm",
        ),
        // A simulation has no logs.
        (format!("{joined} [{{not: {{log: x}}}}]"), 2, "unknown"),
        (
            format!("steps: [{{{missing}, assert: ok}}]"),
            1,
            "reproduced",
        ),
        (
            format!("steps: [{{{missing}, as: v}}]\nreproduced: [{{step: v}}]"),
            2,
            "unknown",
        ),
        // The harness refuses to join a member, which is no finding about the system.
        ("steps: [{join: sim1, assert: ok}]".to_owned(), 2, "unknown"),
    ] {
        let summary = parsed(&scenario(
            &with_file(format!("{HEAD}{body}")),
            "run s.yaml --json",
            code,
        ));
        assert_eq!(summary["tries"][0]["outcome"], outcome, "{body}");
    }
    let endless = with_file(format!(
        "{HEAD}steps: [{{wait: 1h}}, {{join: sim4, assert: ok}}]"
    ));
    assert!(
        stdout(&scenario(&endless, "run s.yaml -- --time-limit 200ms", 2))
            .contains("raise time-limit")
    );
}

#[test]
fn steps_are_the_only_operations_while_the_load_is_off_and_the_copy_repeats_them() {
    let folder = with_file(format!(
        "{HEAD}steps:\n- load: off\n- {{join: sim4+sim5, background: true, as: both}}\n- await: both\n\
         - {{pick: member, via: sim4, as: new}}\n- {{remove: $new, via: sim2, force: true, assert: ok}}\n\
         - {{repeat: 2, steps: [{{send: add, via: sim1}}, {{wait: 200ms}}]}}\n"
    ));
    let assert_history = || {
        let history = fs::read_to_string(folder.latest().join("history.jsonl")).unwrap();
        let events = history
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let invoked: Vec<Value> = events
            .filter(|event| event["type"] == "invoke")
            .take(6)
            .collect();
        let names: Vec<&Value> = invoked.iter().map(|event| &event["f"]).collect();
        assert_eq!(
            names,
            ["join", "join", "remove", "add", "add", "availability"]
        );
        assert_eq!(invoked[0]["value"]["together"], 2);
        assert_eq!(
            invoked[2]["value"],
            json!({"member": "sim4", "force": true, "via": "sim2"})
        );
    };
    // With some seeds the simulation leaves one of the two writes unanswered.
    scenario(&folder, "run s.yaml --seed 1", 0);
    assert_history();
    let of_try = |command| {
        stdout(
            &harness()
                .arg(command)
                .arg(folder.latest())
                .output()
                .unwrap(),
        )
    };
    assert!(of_try("show").contains("The scenario has skip: [settle, probes]"));
    assert!(of_try("issue").contains("\n    - await: both\n"));
    fs::remove_file(folder.path().join("s.yaml")).unwrap();
    let (first, meta) = (folder.latest(), folder.json("meta.json"));
    let repeat: Vec<&str> = meta["repeat"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str)
        .collect();
    folder.run(&repeat[1..]);
    assert_ne!(folder.latest(), first);
    assert_history();
}

#[test]
fn the_matrix_runs_only_what_is_missing() {
    let text =
        format!("{HEAD}steps: [{{join: sim4, as: j}}]\nreproduced: [{{step: j, outcome: ok}}]\n");
    let folder = with_file(&text);
    let cell = |more: &str| {
        let matrix = parsed(&scenario(
            &folder,
            &format!("matrix s.yaml --json{more}"),
            0,
        ));
        let cell = &matrix["rows"][0]["cells"]["simulation"];
        json!([cell["reproduced"], cell["decided"]])
    };
    scenario(&folder, "run s.yaml", 1);
    scenario(&folder, "run s.yaml -- --rate 5", 1);
    assert_eq!(cell(""), json!([1, 1]));
    assert_eq!(cell(" --repeat 2"), json!([2, 2]));
    assert_eq!(cell(" --repeat 2"), json!([2, 2]));

    // A stored try whose fault is not in its ledger does not count.
    let mut steps = folder.json("steps.json");
    steps["faults"] = json!([{"line": 4, "fault": "kill:sim4", "planned": [1]}]);
    fs::write(folder.latest().join("steps.json"), steps.to_string()).unwrap();
    assert_eq!(cell(""), json!([1, 1]));

    let edit = |old, new| fs::write(folder.path().join("s.yaml"), text.replace(old, new)).unwrap();
    edit("outcome: ok", "outcome: fail");
    assert_eq!(cell(""), json!([0, 1]));
    edit("sim4", "sim5");
    assert_eq!(cell(""), json!([0, 0]));
}

#[test]
fn shrink_keeps_the_steps_that_matter_and_a_pick_may_find_no_node() {
    let folder = with_file(
        "title: t
options: {system: sim, workload: set, nodes: 2, plant: lost-write, seed: 1}
steps:
  - load: off
  - phase: names a node
  - {pick: member, via: not sim1+sim2, as: any, within: 1ms, expect: fail}
  - phase: needless
  - wait: 1ms
  - phase: loses a write
  - {repeat: 200, steps: [{send: add, via: $any}]}
reproduced: [{checker: set-full}]
",
    );
    scenario(&folder, "run s.yaml", 1);
    let arguments = "shrink latest --results . --max-tries 1 --confirm 1 --json".split(' ');
    let output = harness()
        .current_dir(folder.path())
        .args(arguments)
        .output()
        .unwrap();
    expect_code(&output, 0);
    let shrunk = parsed(&output);
    assert_eq!(
        shrunk["result"]["operations"],
        json!(["phase-01", "phase-03"])
    );
    scenario(
        &folder,
        &format!("run {}", shrunk["scenario"].as_str().unwrap()),
        1,
    );
}
