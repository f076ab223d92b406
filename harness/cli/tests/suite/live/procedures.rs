//! An operator's procedures on real clusters.

use std::fs;

use serde_json::Value;

use super::lab::{holds_on, run};
use crate::support::{Folder, checker, expect_code};

/// On a busy machine the load may acknowledge no write within a second, and a run without one is unknown.
const WRITE: &str = "{send: add, via: n1, within: 60s}";

/// Runs these steps on three members and one further node, and returns the verdict.
fn verdict_of(folder: &Folder, steps: &[&str], options: &[&str], code: i32) -> Value {
    let file = folder.path().join("steps.yaml");
    let steps = String::from_iter(steps.iter().map(|step| format!("  - {step}\n")));
    let text = format!(
        "title: Procedures\noptions: {{initial: 3, rate: 5}}\nsteps:\n  - {WRITE}\n  - wait: 1s\n{steps}  - wait: 1s\nreproduced: [checker: procedures]\n"
    );
    fs::write(&file, text).unwrap();
    let scenario = format!("--scenario={}", file.display());
    expect_code(&run(folder, &[&[&*scenario], options].concat()), code);
    folder.json("verdict.json")
}

fn summary(verdict: &Value) -> &str {
    checker(verdict, "procedures")["summary"].as_str().unwrap()
}

#[test]
fn an_upgrade_that_was_begun_is_finished_and_undone_after_the_run() {
    let folder = Folder::new();
    let build = folder.path().join("build");
    fs::create_dir_all(build.join("usr/share")).unwrap();
    fs::write(build.join("usr/share/new-release"), "").unwrap();
    let steps = [
        "upgrade: n2",
        "{shell: test -e /usr/share/new-release, via: n2}",
        "{shell: test -e /usr/share/new-release, via: n1, expect: error}",
    ];
    let release = format!("--upgrade-to={}", build.display());
    let verdict = verdict_of(&folder, &steps, &[&release, "--settle=5s"], 0);
    assert_eq!(summary(&verdict), "5 × upgrade");
    assert!(holds_on("all", "test ! -e /usr/share/new-release"));
}

#[test]
fn a_member_moves_and_then_survives_the_others_with_its_data() {
    let steps = ["readdress: n1", "wait: 1s", "lose: n2+n3", "recover: n1"];
    let folder = Folder::new();
    let verdict = verdict_of(&folder, &steps, &[], 0);
    assert_eq!(summary(&verdict), "1 × lose, 1 × recover, 1 × readdress");
    let history = fs::read_to_string(folder.latest().join("history.jsonl")).unwrap();
    assert!(history.contains(r#""held":["#) && !history.contains(r#""held":[]"#));
    let report = fs::read_to_string(folder.latest().join("report.html")).unwrap();
    assert!(report.contains("◆ readdress") && report.contains("◆ recover"));
    assert!(!report.contains(" at once · term"));
}

#[test]
fn a_file_has_the_steps_of_its_procedures() {
    let folder = Folder::new();
    let lab = folder.path().join("lab.yaml");
    fs::write(
        &lab,
        "provider: lxc\nnodes: 4\nsuite: trixie\nwith: [etcd, nats, ovsdb]\n",
    )
    .unwrap();
    let options = [
        "--system=ovsdb",
        "--settle=3s",
        &format!("--lab={}", lab.display()),
    ];
    let verdict = verdict_of(&folder, &["lose: n2+n3", "recover: n1"], &options, 0);
    assert_eq!(summary(&verdict), "1 × lose, 1 × recover");
}

#[test]
#[ignore = "needs --full"]
fn incus_gets_another_name_and_certificate_and_replaces_a_member() {
    let steps = [
        "rename: n2",
        "rotate-certificate: n1",
        "{rebuild: n3, expect: error}",
    ];
    let verdict = verdict_of(
        &Folder::new(),
        &steps,
        &["--system=incus", "--suite=trixie"],
        0,
    );
    assert_eq!(
        summary(&verdict),
        "1 × rebuild, 1 × rename, 1 × rotate-certificate"
    );
}
