//! Every command that the harness prints works when it is typed in another folder.
//!
//! The commands are taken from the real output, so a new message is tested without a change here.

pub mod desk;
pub mod extract;

use std::{
    fs,
    path::{Path, PathBuf},
};

use desk::Desk;

use crate::released::frozen;

const LOST_WRITE: &str =
    "--system sim --workload set --plant lost-write --rate 500 --nodes 2 --seed 1";
/// The folder in which the archives of 0d743728 say that they were recorded.
const RECORDED: &str = "/recorded";

#[test]
fn those_of_a_run_and_of_its_smaller_scenario() {
    let mut desk = Desk::new();
    fs::write(desk.path("project/harness.yaml"), "time-limit: 1").unwrap();
    let results = "--results '../my results'";
    desk.collect(&format!("harness run {LOST_WRITE} {results}"), 1);
    let run = fs::canonicalize(desk.path("my results/runs/latest")).unwrap();
    let shrink = format!("harness shrink {results} --max-tries 1 --confirm 0 --confidence 50");
    desk.collect(&shrink, 0);
    desk.collect(&format!("harness report '{}'", run.display()), 0);
    assert_eq!(desk.collect_files(&run), 2, "summary and page");
    desk.collect_files(&desk.path("my results"));
    let expected = ["run", "replay", "check", "shrink", "export", "scenario run"];
    desk.type_all("elsewhere", &expected);
    desk.type_shared(&run);
}

#[test]
fn those_with_relative_paths_work_beside_a_copy_of_the_results() {
    let mut desk = Desk::new();
    let campaign = "{seeds: 1, options: {system: sim, rate: 500, time-limit: 1}, matrix: {workload: [set], plant: [lost-write]}}";
    fs::write(desk.path("project/c.yaml"), campaign).unwrap();
    desk.collect("harness campaign c.yaml; harness show", 1);
    for folder in ["campaigns", "runs"] {
        let latest = desk.path(&format!("project/results/{folder}/latest"));
        assert_eq!(desk.collect_files(&latest), 2, "summary and page");
    }
    desk.collect("mv results ../elsewhere; rm c.yaml", 0);
    desk.type_all("elsewhere", &["run", "replay", "check", "campaign report"]);
}

#[test]
fn those_of_a_campaign_name_no_file_by_a_relative_path() {
    let mut desk = Desk::new();
    let scenario = "{title: t, options: {system: sim, workload: set, plant: lost-write, rate: 500, time-limit: 1}, reproduced: [checker: set-full]}";
    fs::write(desk.path("project/s.yaml"), scenario).unwrap();
    fs::write(
        desk.path("project/c.yaml"),
        "{seeds: 1, matrix: {scenario: [s.yaml]}}",
    )
    .unwrap();
    desk.collect("harness campaign c.yaml", 1);
    desk.type_all("elsewhere", &["run"]);
}

#[test]
fn those_of_errors() {
    let mut desk = Desk::new();
    let results = "--results '../my results'";
    let run = format!("harness run --system sim --workload set --time-limit 200ms {results}");
    desk.collect(&run, 0);
    desk.type_all("elsewhere", &[]);
    for (script, code) in [
        (format!("harness shrink {results}"), 254),
        (format!("harness issue {results} >/dev/null"), 0),
        (
            format!("rm ../my*/runs/latest/verdict.json; harness export {results}"),
            254,
        ),
        (
            "harness scenario run lxd-join-ghost -- --leave-running".to_owned(),
            254,
        ),
        (
            "harness scenario matrix lxd-join-ghost --repeat 1 --dry-run".to_owned(),
            0,
        ),
        ("harness campaign --jobs 1 report".to_owned(), 254),
        (
            "harness explain 254; harness explain kill; harness explain set".to_owned(),
            0,
        ),
        (
            format!(
                "truncate -s 300 ../my*/runs/latest/history.jsonl; harness check latest {results}"
            ),
            2,
        ),
    ] {
        let text = desk.collect(&script, code);
        assert!(!extract::in_text(&text).is_empty(), "{script}: {text}");
    }
    // The page of the damaged run says how to judge it again.
    assert_eq!(desk.collect_files(&desk.path("my results/runs/latest")), 2);
    // `explain` speaks of the latest run of the current folder.
    desk.collect("ln -s '../my results' ../elsewhere/results", 0);
    desk.type_all("elsewhere", &["list", "check", "run"]);
}

#[test]
fn those_of_the_pages_of_findings() {
    let mut desk = Desk::new();
    let pages = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../results/findings");
    assert!(desk.collect_files(&pages) >= 20);
    desk.type_all("elsewhere", &["run", "scenario run", "sweep"]);
}

/// A desk with an archive of 0d743728, as if it had been recorded there.
fn with_recorded(archive: &str) -> Desk {
    let desk = Desk::new();
    let (archive, top) = (
        frozen::folder().join("0d743728").join(archive),
        desk.path(""),
    );
    let script = format!(
        "tar -xf '{}'; grep -rlZ {RECORDED} . | xargs -0 sed -i 's|{RECORDED}/|{}|g'",
        archive.display(),
        top.display()
    );
    crate::support::expect_code(&desk.shell("", &script), 0);
    desk
}

fn only_run(desk: &Desk, kind: &str) -> PathBuf {
    let mut runs = fs::read_dir(desk.path("results/runs").join(kind)).unwrap();
    runs.next().unwrap().unwrap().path()
}

/// Asserts that each dry run has the network of the lab's file, and an own build.
#[track_caller]
pub fn assert_on_own_lab(dry_runs: &[String]) {
    assert!(!dry_runs.is_empty());
    for text in dry_runs {
        let lab = text.lines().find(|line| line.starts_with("lab: "));
        let is_recorded = |lab: &str| lab.contains('#') && lab.contains("on mine0 10.93.");
        assert!(lab.is_some_and(is_recorded), "{text}");
    }
}

#[test]
fn those_of_stored_runs_with_a_lab_file_and_a_system_file_or_a_checkout() {
    for kind in ["toy-queue-kill", "dqlite-set-none"] {
        let mut desk = with_recorded("runs.tar.gz");
        let run = only_run(&desk, kind);
        let folder = run.display();
        desk.collect(
            &format!("harness report {folder}; harness show {folder} || true"),
            0,
        );
        assert_eq!(desk.collect_files(&run), 2, "summary and page");
        assert_on_own_lab(&desk.type_all("elsewhere", &["run", "check", "export"]));
        assert_on_own_lab(&desk.type_shared(&run));
    }
}

#[test]
fn that_of_a_finding_has_its_lab_after_the_files_of_the_search_are_gone() {
    let mut desk = with_recorded("explorations.tar.gz");
    // Merging writes the findings anew. It finds the lab's file only as the copy that a shard makes today.
    desk.collect("mv lab.yaml ../shard/campaigns/latest/inputs-*", 0);
    desk.collect("harness campaign merge ../shard --results ../merged", 1);
    let merged = desk.path("merged/campaigns/latest");
    desk.collect_files(&merged);
    desk.collect("rm -r toy.yaml toy ../shard", 0);
    let dry_runs = desk.type_all("elsewhere", &["scenario run", "run", "replay"]);
    assert_on_own_lab(&dry_runs);
}

#[test]
fn a_sweep_keeps_its_lab_and_its_build_for_the_commands_of_its_points() {
    let mut desk = Desk::new();
    let sweep = "harness sweep --only join --lab l.yaml --with-file mine --dry-run --json";
    let script = format!("mkdir -p mine/opt; echo 'provider: lxc' >l.yaml; {sweep}");
    let printed: serde_json::Value = desk.collect(&script, 0).parse().unwrap();
    for (option, file) in [("lab", "project/l.yaml"), ("with-file", "project/mine")] {
        let path = fs::canonicalize(desk.path(file)).unwrap();
        assert_eq!(printed["options"][option].as_str(), path.to_str());
    }
}

#[test]
fn those_of_a_comparison_work_in_a_checkout_on_a_machine_without_its_builds() {
    let mut desk = with_recorded("comparisons.tar.gz");
    let commit_anew = r#"
        mv checkout ../elsewhere; rm -r toy.yaml toy; cd ../elsewhere/checkout
        git init -q; git add .; git -c user.name=t -c user.email=t@t commit -qm .
        sed -i "s/--base [0-9a-f]*/--base $(git rev-parse HEAD)/" ../../compared/campaigns/latest/plan.json"#;
    desk.collect(commit_anew, 0);
    desk.collect("harness campaign report --results ../compared", 0);
    let dry_runs = desk.type_all("elsewhere", &["scenario run"]);
    assert_eq!(dry_runs.len(), 5, "one for each finding");

    // The job's summary is read where its artifact was unpacked.
    let pack = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.github/pack");
    let pack = pack.display();
    let upload = format!(r#"'{pack}' "$0" ../compared ../upload false --source=checkout"#);
    desk.collect(&format!("{upload}; cat ../upload/summary.md"), 0);
    let download = "rm -r ../compared; tar -xf ../upload/results.tar.gz -C ../elsewhere";
    desk.collect(download, 0);
    desk.type_all("elsewhere", &["scenario run"]);
    let replay = "cd ../elsewhere; harness replay 9692 --dry-run";
    assert!(desk.collect(replay, 254).contains("add --source"));
    desk.collect(&format!("{replay} --source checkout"), 0);
}

#[test]
fn an_export_has_the_programs_of_a_system_and_names_the_binary_files_to_put_back() {
    let mut desk = with_recorded("runs.tar.gz");
    let run = only_run(&desk, "toy-queue-kill");
    let system = fs::read_to_string(run.join("system.yaml")).unwrap();
    let system = system.replace("[client.py]", "[client.py, tool]");
    let system = system.replace("{bug: none}", "{bug: none, password: Zq7x9Kp2}");
    fs::write(run.join("system.yaml"), system).unwrap();
    let program = fs::read("/bin/true").unwrap();
    fs::write(run.join("system/tool"), &program).unwrap();
    desk.type_shared(&run);
    let copy = desk.path("received").join(run.file_name().unwrap());
    assert!(fs::read(copy.join("system/tool")).unwrap() == program);

    let with_password = [&program[..], b"\0Zq7x9Kp2\0"].concat();
    for unsafe_file in [&with_password[..], b"\xff\0 a key"] {
        fs::write(run.join("system/tool"), unsafe_file).unwrap();
        let text = desk.collect(&format!("harness export {}", run.display()), 0);
        let line = text.lines().find(|it| it.contains("left out system/tool"));
        assert!(line.is_some_and(|it| it.contains("put it back")), "{text}");
    }
}
