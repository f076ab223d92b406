//! Runs the nightly workflow's steps on a simulated campaign. Each job gets an empty folder, and artifacts and
//! the cache are copies. `live::campaign` runs the steps that need root.

use std::{
    fs,
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::Path,
    process::Command,
};

use crate::support::{Folder, expect_code, harness, read, stderr, stdout, top};
use harness_lab::{inventory, provider::ProviderKind};
use serde_json::Value;

const NOBODY: u32 = 65534;
const NEED_ROOT: [&str; 3] = ["/install", "/doctor", "/down"];

fn copy(from: &Path, to: &Path) {
    if from.exists() {
        fs::create_dir_all(to.with_file_name("")).expect("a folder");
        let copied = Command::new("cp").arg("-RT").args([from, to]).output();
        expect_code(&copied.expect("cp"), 0);
    }
}

/// Runs a job for one of two shards. Returns its exit code and its log.
fn job(github: &Path, name: &str, night: u32, shard: u32) -> (i32, String) {
    let workflow = read(&top().join(".github/workflows/nightly.yml"))
        .replace("${{ matrix.shard }}", &shard.to_string())
        .replace("${{ strategy.job-total }}", "2");
    let workflow: Value = serde_yaml::from_str(&workflow).expect("YAML");
    let runner = Folder::new();
    let (mut code, mut log) = (0, String::new());
    for step in workflow["jobs"][name]["steps"].as_array().expect("steps") {
        if code != 0 && step["if"] != "always()" {
            continue;
        }
        let with = |key: &str| step["with"][key].as_str();
        let path = runner.path().join(with("path").unwrap_or_default());
        // Artifacts that differ only after a dash are downloaded together.
        let artifact = with("name")
            .or(with("pattern"))
            .and_then(|it| it.split('-').next());
        let artifact = github.join(format!("{night}/{}", artifact.unwrap_or_default()));
        match step["uses"].as_str().and_then(|it| it.split('@').next()) {
            Some("actions/checkout") => {
                for part in [".github", "lab/nightly.yaml"] {
                    copy(&top().join(part), &runner.path().join(part));
                }
            }
            Some("actions/upload-artifact") => copy(&path, &artifact),
            Some("actions/download-artifact") => copy(&artifact, &path),
            Some("actions/cache/save") => copy(&path, &github.join("cache")),
            Some("actions/cache/restore") => copy(&github.join("cache"), &path),
            Some(other) => panic!("{other} is not emulated"),
            None => {
                let script = step["run"].as_str().expect("a script");
                let needs_root = NEED_ROOT.iter().any(|it| script.ends_with(it));
                let output = Command::new("bash")
                    .args([if needs_root { "-n" } else { "-c" }, script])
                    .current_dir(runner.path())
                    .env("NIGHTLY_HARNESS", env!("CARGO_BIN_EXE_harness"))
                    .env("NIGHTLY_CAMPAIGN", github.join("tiny.yaml"))
                    .env("GITHUB_RUN_NUMBER", night.to_string())
                    .env(
                        "GITHUB_STEP_SUMMARY",
                        github.join(format!("summary-{night}")),
                    )
                    .output()
                    .expect("bash");
                code = code.max(output.status.code().unwrap_or(255));
                log += &(stdout(&output) + &stderr(&output));
            }
        }
    }
    (code, log)
}

#[test]
fn a_new_signature_fails_the_night_and_the_next_night_remembers_it() {
    let folder = Folder::new();
    let github = folder.path();
    let campaign = "known: known.yaml\nmatrix: {system: sim, workload: bank, time-limit: 1, rate: 300, plant: [broken-total, null]}";
    fs::write(github.join("tiny.yaml"), campaign).unwrap();
    fs::write(github.join("known.yaml"), "known: []").unwrap();
    let night = |night, shards| {
        for shard in 1..=shards {
            let (code, log) = job(github, "shard", night, shard);
            assert_eq!(code, 0, "{log}");
        }
        let (code, log) = job(github, "merge", night, 0);
        (code, log + &read(&github.join(format!("summary-{night}"))))
    };

    let (code, log) = night(1, 2);
    assert_eq!(code, 1, "{log}");
    for part in [
        "::error title=new signature",
        "| **new** |",
        "2 of 2 runs judged",
        "--seed 0x3e9",
    ] {
        assert!(log.contains(part), "{part} in {log}");
    }
    let page = read(&github.join("1/page"));
    assert!(page.contains("--plant broken-total") && !page.contains("href=\".."));
    assert!(github.join("1/results").is_file());

    fs::write(github.join("known.yaml"), "known: [{words: bank}]").unwrap();
    let (code, log) = night(2, 1);
    assert_eq!(code, 0, "{log}");
    for part in [
        "::notice title=known signature",
        "::shards are missing (2/2)",
        "--seed 0x7d1",
    ] {
        assert!(log.contains(part), "{part} in {log}");
    }
    assert!(read(&github.join("2/page")).contains("in 1 of 1 earlier campaign"));

    let (code, log) = night(3, 0);
    assert!(
        code == 255 && log.contains("No shard left results"),
        "{log}"
    );

    // Without a final read, a set cannot be judged.
    let scenario = "title: t\nskip: [final-reads]\nreproduced: [{checker: set-full}]";
    fs::write(github.join("unread.yaml"), scenario).unwrap();
    let unread =
        "seeds: 2\nmatrix: {system: sim, workload: set, time-limit: 200ms, scenario: unread.yaml}";
    fs::write(github.join("tiny.yaml"), unread).unwrap();
    let (code, log) = night(4, 2);
    assert!(log.contains("2 unknown"), "{log}");
    assert!(
        code == 2 && log.contains("::error title=no result"),
        "{log}"
    );
}

/// The harness is replaced by a script that refuses its arguments. `stored_runs::published` tests the upload.
#[test]
fn a_change_is_tested_with_its_branch_as_text() {
    const HARNESS: &str = r#"#!/bin/sh
[ "$1" = explore ] || exec cat
printf '%s\n' "$@"
exit 254"#;
    const BRANCH: &str = "--a $(exit) \"*";
    let workflow = read(&top().join(".github/workflows/test-change.yml"));
    assert!(
        !workflow
            .lines()
            .any(|line| line.contains("run:") && line.contains("${{"))
    );
    let folder = Folder::new();
    let steps = r#"printf %s "$1" >harness; chmod +x harness; PATH=$PWD:$PATH
        "$0/explore" out; echo "exit $?"; "$0/pack" out"#;
    let output = Command::new("sh")
        .args(["-c", steps])
        .arg(top().join(".github/change"))
        .arg(HARNESS)
        .current_dir(folder.path())
        .envs([
            ("CHANGE_SYSTEM", "dqlite"),
            ("CHANGE_BASE", BRANCH),
            ("GITHUB_STEP_SUMMARY", "summary"),
        ])
        .output()
        .unwrap();
    expect_code(&output, 0);
    assert!(stdout(&output).ends_with("exit 254\n"));
    let summary = read(&folder.path().join("summary"));
    assert!(
        summary.contains(&format!("\n    --base={BRANCH}\n")),
        "{summary}"
    );
}

/// The harness is replaced by a script whose search ends undecided.
#[test]
fn an_undecided_change_fails_the_job_only_on_request() {
    const HARNESS: &str = r#"#!/bin/sh
[ "$1" = explore ] || exec cat
mkdir -p out/results/campaigns/latest
echo '{"mostly_unknown": false}' >out/results/campaigns/latest/campaign.json
echo "$@"
exit 2"#;
    let steps = r#"printf %s "$1" >harness; chmod +x harness; PATH=$PWD:$PATH; "$0/explore" out"#;
    for (input, code, annotation) in [("false", 0, "::warning"), ("true", 2, "::error")] {
        let folder = Folder::new();
        let output = Command::new("sh")
            .args(["-c", steps])
            .arg(top().join(".github/change"))
            .arg(HARNESS)
            .current_dir(folder.path())
            .envs([
                ("CHANGE_SYSTEM", "dqlite"),
                ("CHANGE_BASE", "main"),
                ("CHANGE_OVERTIME", "2m"),
                ("CHANGE_FAIL_ON_UNDECIDED", input),
            ])
            .output()
            .unwrap();
        expect_code(&output, code);
        let log = stdout(&output);
        assert!(log.contains(" --overtime=2m"), "{log}");
        assert!(
            log.contains(&format!("{annotation} title=undecided")),
            "{log}"
        );
    }
}

#[test]
fn doctor_runs_as_root_for_an_ordinary_user() {
    let folder = Folder::new();
    copy(&top().join(".github/nightly"), folder.path());
    let sudo = folder.path().join("sudo");
    fs::write(&sudo, "#!/bin/sh\necho sudo \"$@\"\n").unwrap();
    for path in [&sudo, folder.path()] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut doctor = Command::new(folder.path().join("doctor"));
    if rustix::process::geteuid().is_root() {
        doctor.uid(NOBODY).gid(NOBODY);
    }
    let output = doctor
        .current_dir(folder.path())
        .env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()))
        .env("HOME", "/nonexistent")
        .env("HARNESS_STATE", "/srv/state")
        .output()
        .unwrap();
    expect_code(&output, 0);
    let line = stdout(&output);
    assert!(line.starts_with("sudo env ") && line.contains(" HARNESS_STATE=/srv/state "));
    assert!(
        line.ends_with("/harness doctor --lab lab/nightly.yaml\n"),
        "{line}"
    );
}

/// Each `--system` and suite in the manual's table of tested releases.
fn tested_releases() -> Vec<(String, &'static str)> {
    let page =
        std::fs::read_to_string(top().join("harness/manual/first-run.md")).expect("the page");
    let (_, section) = page
        .split_once("| `--system` | bookworm | trixie | forky |\n")
        .expect("the table");
    let mut releases = Vec::new();
    for row in section.lines().take_while(|line| line.starts_with('|')) {
        let cells = Vec::from_iter(row.split('|').skip(1).map(str::trim));
        let Some(system) = cells[0].split('`').nth(1) else {
            continue;
        };
        let suites = ["bookworm", "trixie", "forky"].into_iter().zip(&cells[1..]);
        for (suite, _) in suites.filter(|(_, release)| !release.is_empty()) {
            releases.push((system.to_owned(), suite));
        }
    }
    assert!(releases.len() > 10, "{releases:?}");
    releases
}

#[test]
fn the_shipped_campaigns_are_valid_on_the_nightly_lab() {
    let lab = top().join("lab/nightly.yaml");
    let spec = inventory::read(&lab, harness_workloads::systems::catalog()).unwrap();
    assert_eq!(spec.kind(), ProviderKind::Lxd);
    let results = Folder::new();
    let plans = ["smoke", "nightly", "jepsen-dqlite"].map(|name| {
        let output = harness()
            .args(["campaign", "--dry-run", "--lab"])
            .args([
                &lab,
                &top().join(format!("workloads/campaigns/{name}.yaml")),
            ])
            .current_dir(results.path())
            .output()
            .unwrap();
        expect_code(&output, 0);
        stdout(&output)
    });
    // The nightly must include the two main use cases.
    for wanted in [
        "dqlite · forky · membership · partition",
        "lxd · trixie · membership · kill:subject@join+0ms..1200ms",
    ] {
        assert!(plans[1].contains(wanted), "{wanted} in {}", plans[1]);
    }
    for (system, suite) in tested_releases() {
        let is_of_release = |run: &str| {
            let words = Vec::from_iter(run.split_whitespace());
            words.get(1) == Some(&system.as_str()) && words.contains(&suite)
        };
        assert!(plans[1].lines().any(is_of_release), "{system} on {suite}");
    }
    // A shard that its budget cuts short still reaches every system.
    for shard in 0..4 {
        let first: Vec<_> = plans[1].lines().skip(shard).step_by(4).take(10).collect();
        for system in ["  dqlite ·", "  lxd ·", "  incus ·", "  microcluster@"] {
            assert!(first.iter().any(|run| run.contains(system)), "{first:#?}");
        }
    }
}
