//! `harness campaign` on the simulated system.

use std::{
    fs,
    process::{Command, Output, Stdio},
    time::Duration,
};

use crate::support::{Folder, expect_code, harness, stderr, stdout};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

const SIM: &str = "options: {system: sim, workload: bank, time-limit: 1, rate: 300}\n";
const LATEST: &str = "results/campaigns/latest";

impl Folder {
    fn with_campaign(text: &str) -> Self {
        let folder = Self::new();
        folder.write("c.yaml", &format!("{SIM}{text}"));
        folder
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path().join(name), text).expect("a file");
    }

    fn stored(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(LATEST).join(name)).unwrap_or_default()
    }

    fn in_folder(&self, line: &str) -> Command {
        let mut command = harness();
        command.args(line.split(' ')).current_dir(self.path());
        command
    }

    #[track_caller]
    fn call(&self, line: &str, code: i32) -> Output {
        let output = self.in_folder(line).output().expect("the binary starts");
        expect_code(&output, code);
        output
    }

    #[track_caller]
    fn campaign(&self, line: &str, code: i32) -> Value {
        let output = self.call(&format!("campaign {line} --json"), code);
        serde_json::from_slice(&output.stdout).expect("JSON")
    }
}

#[test]
fn runs_are_ordered_by_priority_then_seed_and_split_into_shards() {
    let folder = Folder::with_campaign(
        "seeds: 2
matrix:
  - {nodes: [3, 4], settings: [{}, {workload: set, rate: 9}]}
  - {workload: append, priority: 1, seeds: [0x10, 16]}
exclude: [{nodes: 4, workload: set}]",
    );
    let plan = |flags: &str| {
        let text = stdout(&folder.call(&format!("campaign c.yaml --dry-run{flags}"), 0));
        let runs = text.lines().filter_map(|line| line.split_once("sim · "));
        runs.map(|(_, run)| run.replace(" · nemesis none", ""))
            .collect::<Vec<_>>()
    };
    let all = [
        "append · seed 0x10",
        "bank · nodes 3 · seed 0x1",
        "set · nodes 3 · rate 9 · seed 0x1",
        "bank · nodes 4 · seed 0x1",
        "bank · nodes 3 · seed 0x2",
        "set · nodes 3 · rate 9 · seed 0x2",
        "bank · nodes 4 · seed 0x2",
    ];
    assert_eq!(plan(""), all);
    assert_eq!(plan(" --shard 2/3"), [all[1], all[4]]);
    assert_eq!(plan(" --shard 1/2 --max-runs 4"), [all[0], all[2]]);
    assert_eq!(plan(" --first-seed 2 --max-runs 2"), [all[0], all[4]]);
    assert!(!folder.path().join("results").exists());
}

#[test]
fn a_summary_has_no_secret() {
    let folder = Folder::with_campaign("seeds: 1\nmatrix: {}");
    folder.call("campaign c.yaml", 0);
    let mut plan: Value = serde_json::from_str(&folder.stored("plan.json")).unwrap();
    plan["configurations"][0]["options"]["set"] = json!("db-pass=made_up_1");
    plan["name"] = json!("with made_up_1");
    folder.write(&format!("{LATEST}/plan.json"), &plan.to_string());
    folder.call("campaign report latest", 0);
    assert!(folder.stored("summary.md").contains("with REDACTED"));
}

#[test]
fn mistakes_are_refused_with_their_place_before_anything_runs() {
    for (text, place, remedy) in [
        (
            "matrix: {nodse: 3}",
            "2:10: matrix.nodse",
            "did you mean nodes",
        ),
        (
            "matrix:\n- nodes: [3, 99]",
            "3:14: matrix[0].nodes[1]",
            "between 1 and 16",
        ),
        ("matrix: {nodes: many}", "2:10: matrix.nodes", "many"),
        ("matrix: {nodes: []}", "2:10: matrix.nodes", "at least one"),
        ("matrix: {seed: 3}", "2:10: matrix.seed", "write seeds"),
        ("matrix: {seeds: 0}", "2:10: matrix.seeds", "a count from 1"),
        (
            "matrix: {}\nbudget: {time: soon}",
            "3:10: budget.time",
            "not a duration",
        ),
        (
            "matrix: {}\nexclude: [{nodes: 3}]",
            "3:11: exclude[0]",
            "matches no",
        ),
        (
            "matrix: {}\nexclude: [{system: sim}]",
            "3:1: exclude",
            "nothing to run",
        ),
    ] {
        let folder = Folder::with_campaign(text);
        let error = stderr(&folder.call("campaign c.yaml", 254));
        assert!(
            error.contains(&format!("c.yaml:{place}")) && error.contains(remedy),
            "{text}: {error}"
        );
        assert!(!folder.path().join("results").exists());
    }
}

#[test]
fn files_past_a_limit_are_refused() {
    let rates: Vec<_> = (1..=2_000).map(|rate| rate.to_string()).collect();
    let matrix = format!("matrix:\n  rate: [{}]\n", rates.join(","));
    for (text, limit) in [
        (
            format!("{matrix}exclude:\n{}", "- rate: 7\n".repeat(50_000)),
            "exclude[10000]: exclude names at most 10000",
        ),
        (
            format!("{matrix}  nemesis: {}", "x".repeat(500_000)),
            "matrix.nemesis: the values of all combinations have more than 16 MiB",
        ),
    ] {
        let error = stderr(&Folder::with_campaign(&text).call("campaign c.yaml", 254));
        assert!(error.contains(limit), "{error}");
    }
    let most = rates[1..].iter().cycle().take(10_000);
    let exclude: String = most.map(|rate| format!("- rate: {rate}\n")).collect();
    let plan = Folder::with_campaign(&format!("{matrix}exclude:\n{exclude}"))
        .campaign("c.yaml --dry-run", 0);
    assert_eq!(plan["runs"].as_array().unwrap().len(), 1);
    assert_eq!(plan["configurations"][0]["options"]["rate"], "1");
}

#[test]
fn failures_are_grouped_marked_as_known_and_compared_with_the_last_campaign() {
    let folder = Folder::with_campaign("seeds: 2\nmatrix: {plant: [null, broken-total]}");
    let first = folder.campaign("c.yaml --jobs 4 --fail-on new", 1);
    assert_eq!(
        first["counts"],
        json!({"planned": 4, "valid": 2, "invalid": 2, "unknown": 0, "errors": 0})
    );
    let group = &first["signatures"][0];
    assert_eq!(group["seeds"], json!(["0x1", "0x2"]));
    let rate = "2 of 2 (34–100 %) in 1 configuration, 2 of all 4 runs of sim";
    assert!(folder.stored("summary.md").contains(rate));
    let command = group["command"]
        .as_str()
        .unwrap()
        .replacen("harness ", "", 1);
    let id = group["id"].as_str().unwrap();
    assert!(stdout(&folder.call(&format!("{command} --json"), 1)).contains(id));

    folder.write(
        "k.yaml",
        &format!("known: [{{id: '{id}', title: '<b>old', link: 'https://example.org/1'}}]"),
    );
    folder.campaign("report --known k.yaml --fail-on new", 0);
    folder.campaign("report --fail-on any", 1);
    let page = folder.stored("report.html");
    assert!(page.contains("Nothing new") && page.contains("href=\"https://example.org/1\""));
    assert!(!page.contains("<b>"));

    let second = folder.campaign("c.yaml --max-runs 1", 0);
    assert_eq!(second["previous"], first["id"]);
    assert_eq!(second["gone"][0]["id"], id);
    let not_tried = format!("not tried: {id}");
    assert!(folder.stored("summary.md").contains(&not_tried));
    let third = folder.campaign("c.yaml --max-runs 2", 1);
    assert_eq!(third["earlier_campaigns"], 2);
    assert_eq!(third["signatures"][0]["previous"], Value::Null);
    assert_eq!(
        third["signatures"][0]["first_seen_wall_ns"],
        group["first_seen_wall_ns"]
    );
}

#[test]
fn shards_merge_with_their_runs_and_only_if_they_belong_together() {
    let folder = Folder::with_campaign("seeds: 2\nmatrix: {time-limit: 500ms}");
    folder.campaign("c.yaml --shard 1/2 --results a", 0);
    folder.campaign("c.yaml --shard 2/2 --results b", 0);
    folder.campaign("c.yaml --shard 2/2 --results other --max-runs 1", 0);
    assert!(stderr(&folder.call("campaign merge a other", 254)).contains("another plan"));
    assert_eq!(
        folder.campaign("merge a", 2)["missing_shards"][0]["number"],
        2
    );
    let merged = folder.campaign("merge b a", 0);
    assert_eq!(merged["counts"]["valid"], 2);
    assert_eq!(merged["earlier_campaigns"], 0);
    folder.call(
        &format!(
            "show results/{}",
            merged["runs"][1]["folder"].as_str().unwrap()
        ),
        0,
    );
}

#[test]
fn a_stopped_campaign_resumes_without_repeating_a_run() {
    for (signal, code) in [(Signal::KILL, None), (Signal::INT, Some(130))] {
        let folder = Folder::with_campaign("seeds: 3\nmatrix: {}");
        let mut command = folder.in_folder("campaign c.yaml --jobs 1");
        // The simulation would refuse this, if the variable reached it.
        command.env("HARNESS_NEMESIS", "kill");
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        while folder.stored("runs.jsonl").is_empty() {
            assert!(child.try_wait().unwrap().is_none());
            std::thread::sleep(Duration::from_millis(20));
        }
        kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
        let refused = folder
            .in_folder("campaign --resume latest")
            .output()
            .unwrap();
        kill_process(Pid::from_child(&child), signal).unwrap();
        kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
        assert_eq!(child.wait().unwrap().code(), code);
        assert!(stderr(&refused).contains("still running"));

        let before = folder.stored("runs.jsonl");
        folder.write(
            &format!("{LATEST}/runs.jsonl"),
            &format!("{before}{{\"torn"),
        );
        assert_eq!(
            folder.campaign("--resume latest --jobs 2", 0)["counts"]["valid"],
            3
        );
        assert!(folder.stored("runs.jsonl").starts_with(&before));
    }
}

#[test]
fn a_run_that_is_just_starting_ends_with_its_killed_campaign() {
    let of_process = |pid: &str, file: &str| {
        fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default()
    };
    let is_run = |pid: &str| of_process(pid, "cmdline").contains("--child-of-pool");
    for _ in 0..5 {
        let folder = Folder::with_campaign("matrix: {time-limit: 2m}");
        let mut campaign = folder.in_folder("campaign c.yaml").spawn().unwrap();
        let pid = campaign.id().to_string();
        let run = loop {
            assert!(campaign.try_wait().unwrap().is_none());
            let children = of_process(&pid, &format!("task/{pid}/children"));
            if let Some(run) = children.split_whitespace().find(|pid| is_run(pid)) {
                break run.to_owned();
            }
        };
        campaign.kill().unwrap();
        campaign.wait().unwrap();
        let has_ended = (0..3000).any(|_| {
            std::thread::sleep(Duration::from_millis(20));
            !is_run(&run)
        });
        assert!(has_ended, "process {run} outlives its campaign");
    }
}

#[test]
fn the_time_budget_ends_a_run_which_then_does_not_count() {
    let folder = Folder::with_campaign("budget: {time: 1s}\nseeds: 3\nmatrix: {time-limit: 5m}");
    let summary = folder.campaign("c.yaml --jobs 1", 2);
    assert_eq!(summary["state"], "budget-spent");
    assert_eq!(summary["runs"], json!([]));
}

#[test]
fn a_narrowed_entry_leaves_the_other_runs_of_its_signature_new() {
    let folder = Folder::with_campaign(
        "known: k.yaml\nmatrix: {plant: broken-total, settings: [{scenario: s.yaml}, {nodes: 3}]}",
    );
    folder.write("s.yaml", "title: t\nreproduced: [{checker: bank}]");
    folder.write("k.yaml", "known: [{words: bank, scenario: s}]");
    let summary = folder.campaign("c.yaml --jobs 2 --fail-on new", 1);
    let group = &summary["signatures"][0];
    assert_eq!(group["runs"], json!([1, 2]));
    assert_eq!(group["known_runs"], json!([1]));
    assert_eq!(group["command"], summary["runs"][1]["command"]);
    for name in ["report.html", "summary.md"] {
        assert!(folder.stored(name).contains("known in 1 of its 2 runs"));
    }

    folder.write(
        "k.yaml",
        r"known: [{words: bank, scenario: s}, {words: bank, log: '^torn \d+$'}]",
    );
    folder.campaign("report --fail-on new", 1);
    let logs = format!(
        "results/{}/logs/n1",
        summary["runs"][1]["folder"].as_str().unwrap()
    );
    fs::create_dir_all(folder.path().join(&logs)).unwrap();
    folder.write(&format!("{logs}/daemon.log"), "started\ntorn 17\n");
    folder.campaign("report --fail-on new", 0);
    fs::remove_dir_all(folder.path().join("results/runs")).unwrap();
    fs::remove_file(folder.path().join("k.yaml")).unwrap();
    folder.campaign("report --fail-on new", 0);
}

#[test]
fn names_in_any_script_stay_distinct_and_a_mistyped_system_gets_a_warning() {
    let folder = Folder::new();
    folder.write("k.yaml", "known: [{words: bank, system: lxdd}]");
    let earlier = ["Ночная", "夜间", "Ночная", "../夜间"].map(|name| {
        let text = format!("{SIM}name: {name}\nknown: k.yaml\nmatrix: {{time-limit: 500ms}}");
        folder.write("c.yaml", &text);
        let summary = folder.campaign("c.yaml", 0);
        assert_eq!(summary["name"], name);
        summary["earlier_campaigns"].clone()
    });
    assert_eq!(earlier, [0, 0, 1, 0]);
    for line in ["campaign c.yaml --dry-run", "campaign report"] {
        let warning = stderr(&folder.call(line, 0));
        assert!(warning.contains("k.yaml:1:23: known[0].system: this entry never matches"));
    }
}
