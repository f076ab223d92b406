//! Runs on real Incus in the built-in lab.

use super::{
    defects::assert_only_defects_of_the_product,
    lab::{lab, lines, run},
};
use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

const INPUTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/live/incus");

fn runs_dqlite() -> bool {
    let search = ["lab", "exec", "n1", "--", "pgrep", "-x", "dqlite-demo"];
    let output = harness().args(search).output();
    output.expect("the binary starts").status.success()
}

fn bring_up_trixie() {
    // With sudo, this is the image of the test of locked-down machines too.
    let lab_folder = Folder::new();
    let file = lab_folder.path().join("lab.yaml");
    let text = "provider: lxc\nsuite: trixie\nwith: [dqlite, incus]\npackages: [sudo]\n";
    std::fs::write(&file, text).expect("written");
    let up = harness().args(["lab", "up", "--lab"]).arg(file).output();
    expect_code(&up.expect("the binary starts"), 0);
}

/// dqlite is first left running on the same nodes, with a file system of its own, which trixie's base cannot make.
#[test]
fn joins_and_removes_without_faults_are_judged() {
    bring_up_trixie();
    let earlier = "--workload set --time-limit 1 --data-size 64MiB --leave-running";
    expect_code(&run(&Folder::new(), &Vec::from_iter(earlier.split(' '))), 0);
    assert!(runs_dqlite());

    let folder = Folder::new();
    let arguments = [
        "--system",
        "incus",
        "--changes",
        "rejoin",
        "--time-limit",
        "15",
        "--seed",
        "1",
    ];
    let output = run(&folder, &arguments);
    let printed = stdout(&output) + &stderr(&output);
    assert!(printed.contains("generation 0.1 to 6.x"), "{printed}");
    assert!(!runs_dqlite());
    assert_only_defects_of_the_product(&folder, output.status.code());
    let verdict = folder.json("verdict.json");
    for result in verdict["results"].as_array().expect("results") {
        assert_ne!(result["verdict"], "unknown", "{result}\n{printed}");
    }
    let agreement = checker(&verdict, "three-source-agreement");
    let is_any_invalid = [agreement, checker(&verdict, "requests")]
        .iter()
        .any(|result| result["verdict"] == "invalid");
    assert_eq!(is_any_invalid, !output.status.success(), "{verdict}");
    for name in ["membership-progress", "set-full", "logs"] {
        assert_eq!(checker(&verdict, name)["verdict"], "valid", "{name}");
    }
    let versions = &folder.json("meta.json")["system_versions"];
    assert!(versions["libcowsql0"].is_string(), "{versions}");

    // Only root can read the key of the built-in lab.
    if rustix::process::geteuid().is_root() {
        let doctor = harness().args(["doctor", "--system", "incus"]).output();
        let report = stdout(&doctor.expect("the binary starts"));
        assert!(report.contains("generation 0.1 to 6.x"), "{report}");
    }
}

#[test]
fn of_all_objects_only_those_that_lost_files_are_blamed() {
    bring_up_trixie();
    let folder = Folder::new();
    let output = run(&folder, &[&format!("--scenario={INPUTS}/holdings.yaml")]);
    expect_code(&output, 1);
    let verdict = folder.json("verdict.json");
    let holdings = checker(&verdict, "holdings");
    let notes = holdings["notes"].as_array().expect("notes").iter();
    let errors = notes.filter(|note| note["severity"] == "error");
    let errors = Vec::from_iter(errors.map(|note| &note["text"]));
    assert_eq!(
        errors,
        [
            "The instance kept-n1 lacks its contents.",
            "The image base is listed without its storage.",
            "The instance kept-n3 lacks its contents.",
        ],
        "{holdings}"
    );
    let page = std::fs::read_to_string(folder.latest().join("report.html")).expect("a report");
    assert!(page.contains("kept-n3: n3, stopped; n1, stopped"));
}

#[test]
fn of_all_requests_of_the_api_only_the_one_whose_object_vanished_is_blamed() {
    bring_up_trixie();
    let folder = Folder::new();
    expect_code(
        &run(&folder, &[&format!("--scenario={INPUTS}/api.yaml")]),
        1,
    );
    let verdict = folder.json("verdict.json");
    let api = checker(&verdict, "api");
    let summary = api["summary"].as_str().expect("a summary");
    assert!(
        summary.starts_with("1 failure; of 6 routes, 6 succeeded"),
        "{api}"
    );
    assert_eq!(api["witnesses"][0]["kind"], "object-missing");
    let page = std::fs::read_to_string(folder.latest().join("report.html")).expect("a report");
    for part in [
        "✓ DELETE",
        "Profile not found</td><td>404",
        "harness survey --checks",
    ] {
        assert!(page.contains(part), "{part}");
    }

    let mut survey = harness();
    survey
        .args(["survey", "--system=incus", "--dry-run", "--checks"])
        .arg(folder.latest().join("harness-checks"));
    let listed = survey
        .arg(format!("--api-file={INPUTS}/profiles.openapi.yaml"))
        .output()
        .expect("the binary starts");
    expect_code(&listed, 0);
    let situations =
        regex::Regex::new(r"api-(objects|settings|reads|[0-9a-f]{8})/2/all-up").expect("a pattern");
    assert_eq!(situations.find_iter(&stdout(&listed)).count(), 4);

    let by_links = "--system=incus --nodes=3 --workload=api --holdings=false --time-limit=5";
    expect_code(
        &run(&Folder::new(), &Vec::from_iter(by_links.split(' '))),
        0,
    );
}

fn bring_up_newest_release() {
    let options = ["up", "--suite=forky", "--with=incus", "--nodes=4"];
    expect_code(&lab(&options), 0);
}

#[test]
#[ignore = "needs --full"]
fn a_run_that_makes_a_bridge_or_a_container_can_be_repeated_on_one_lab() {
    bring_up_newest_release();
    let options = format!("--incus-options={INPUTS}/bridge.options.yaml");
    let scenario = format!("--scenario={INPUTS}/running-instance.yaml");
    let with_bridge = [
        "--system=incus",
        "--workload=set",
        "--nodes=3",
        "--rate=2",
        "--time-limit=5",
        &options,
    ];
    for arguments in [&with_bridge[..], &[&scenario]] {
        for _ in 0..2 {
            expect_code(&run(&Folder::new(), arguments), 0);
        }
    }
}

#[test]
#[ignore = "needs --full"]
fn a_member_whose_removal_is_refused_is_not_forced_out() {
    bring_up_newest_release();
    let folder = Folder::new();
    let scenario = format!("--scenario={INPUTS}/refused-removal.yaml");
    expect_code(&run(&folder, &[&scenario]), 0);
    let history = lines(&folder, "history.jsonl");
    let removals = history.iter().filter(|event| event["f"] == "remove");
    let types = Vec::from_iter(removals.map(|event| &event["type"]));
    assert_eq!(types, ["invoke", "fail"]);
    assert!(history.iter().all(|event| event["value"]["force"] != true));
}
