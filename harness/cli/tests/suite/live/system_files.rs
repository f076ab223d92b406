//! Systems from files on real nodes.

use std::{fs, process::Output};

use serde_json::Value;

use super::{
    lab::{holds_on, lab, run, run_until_observed},
    process::{signal, worker},
};
use crate::support::{Folder, checker, expect_code, harness, stderr, stdout};

pub const LAB: &str = "provider: lxc\nnodes: 4\nsuite: trixie\nwith: [etcd, nats, ovsdb]\n";
const CALM_NATS: &str = "calm";

/// A folder with a lab that has all three products, and with `mine.yaml`, a copy of ovsdb's file after an edit.
struct Project(Folder);

impl Project {
    fn new(edit: impl Fn(String) -> String) -> Self {
        let project = Self(Folder::new());
        fs::write(project.path("lab.yaml"), LAB).unwrap();
        let mut new = harness();
        new.current_dir(project.0.path())
            .args(["system", "new", "mine", "--from=ovsdb"]);
        expect_code(&new.output().unwrap(), 0);
        let file = project.path("mine.yaml");
        fs::write(&file, edit(fs::read_to_string(&file).unwrap())).unwrap();
        project
    }

    /// Writes a copy of the file of NATS in which the server has one processor, and returns its path.
    ///
    /// On a busy machine, NATS 2.10 sometimes starts with a race that keeps the server out of raft
    /// (results/findings/nats-mute-in-raft.md). The race needs two threads that run at once.
    fn nats_without_its_race(&self) -> String {
        expect_code(
            &self.harness(&["system", "new", CALM_NATS, "--from=nats"]),
            0,
        );
        let file = self.path(&format!("{CALM_NATS}.yaml"));
        let text = fs::read_to_string(&file).unwrap();
        let edited = text.replace("start: nats-server", "start: env GOMAXPROCS=1 nats-server");
        assert_ne!(edited, text);
        fs::write(&file, edited).unwrap();
        file
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn flags(&self) -> [String; 2] {
        [
            format!("--system={}", self.path("mine.yaml")),
            format!("--lab={}", self.path("lab.yaml")),
        ]
    }

    fn harness(&self, arguments: &[&str]) -> Output {
        harness()
            .current_dir(self.0.path())
            .args(arguments)
            .output()
            .unwrap()
    }
}

#[test]
fn all_parts_of_the_built_in_files_work() {
    let project = Project::new(|text| text);
    let nats = project.nats_without_its_race();
    // NATS of trixie keeps a removed peer on disk, which is its scenario's defect.
    for (system, at, last) in [
        ("etcd", "controller", "runs again from copies"),
        ("ovsdb", "node", "runs again from copies"),
        (&nats, "controller", "sources[1]: on n"),
    ] {
        let output = project.harness(&[
            "system",
            "check",
            system,
            "--lab=lab.yaml",
            "--client-at",
            at,
        ]);
        let printed = stdout(&output);
        let end = printed.lines().last().unwrap_or_default();
        assert!(end.contains(last), "{printed}{}", stderr(&output));
        assert!(stdout(&output).contains("n4 has joined, and is in every source"));
    }
}

#[test]
fn the_check_stops_at_the_first_part_that_fails_and_names_its_line() {
    let project = Project::new(|text| {
        text.replace("servers.awk\n", "servers.awk | grep srevers | cat\n")
            .replace("settle: 10s", "settle: 1s")
    });
    let output = project.harness(&["system", "check", "mine.yaml", "--lab=lab.yaml"]);
    expect_code(&output, 2);
    let last = stdout(&output).lines().last().unwrap().to_owned();
    assert!(
        last.starts_with("mine.yaml:")
            && last.contains("sources[1]: on n1: the pattern matches nothing"),
        "{last}"
    );
}

#[test]
fn the_check_names_the_node_that_died_and_not_the_one_that_waits_for_it() {
    let project = Project::new(|_| {
        "name: mine\nprogram: sleep\nwrite: 'false'\nclient: {run: x, workloads: [set]}\n\
         start: test {node} = n2 || exec sleep 600; sleep 5; echo last words\n"
            .to_owned()
    });
    let output = project.harness(&["system", "check", "mine.yaml", "--lab=lab.yaml"]);
    expect_code(&output, 2);
    let last = stdout(&output).lines().last().unwrap().to_owned();
    assert!(last.contains("n2") && last.contains("last words"), "{last}");
}

/// What a built-in client on n1 prints for these requests.
fn answers(system: &str, requests: &str) -> String {
    let script = format!(
        r#"set -- $(hostname -I); {{ echo "{{\"address\":\"$1\"}}"; echo '{requests}'; }} | python3 /srv/harness/{system}/files/client.py"#
    );
    stdout(&lab(&["exec", "n1", "--", "sh", "-c", &script]))
}

#[test]
fn a_repeated_add_of_ovsdb_counts_once_and_nats_reads_nothing_without_a_leader() {
    const ADD: &str = r#"{"id":1,"f":"add","value":-7,"timeout_ms":20000}"#;
    const READ: &str = r#"{"id":2,"f":"read","timeout_ms":20000}"#;
    let project = Project::new(|text| text);
    let start = |system: &str| {
        let options = "run --lab=lab.yaml --workload=set --time-limit=2 --concurrency=2 --rate=10 --leave-running --system";
        let arguments = Vec::from_iter(options.split(' ').chain([system]));
        expect_code(&project.harness(&arguments), 0);
    };
    start("ovsdb");
    let printed = answers("ovsdb", &[ADD, ADD, READ].join("\n"));
    assert_eq!(
        ["\"ok\"", "-7"].map(|text| printed.matches(text).count()),
        [3, 1],
        "{printed}"
    );

    // A run does not adopt a lab that was made for a system of another name.
    expect_code(&lab(&["down"]), 0);
    start(&project.nats_without_its_race());
    assert!(answers(CALM_NATS, READ).contains("\"ok\""));
    // The answer of a replica that has lost its files and finds no leader.
    let plant = r#"sed -i 's/^    return answer$/    return {"state": {"last_seq": 0}, "cluster": {"name": "harness"}}/' /srv/harness/calm/files/client.py"#;
    assert!(holds_on("n1", plant));
    let printed = answers(CALM_NATS, READ);
    assert!(
        printed.contains("\"fail\"") && printed.contains("no leader"),
        "{printed}"
    );
}

#[test]
fn a_file_without_a_client_tests_membership_and_its_run_keeps_the_file() {
    let project = Project::new(|text| text.split("client:").next().unwrap().to_owned());
    let [system, lab] = project.flags();
    let options = [
        "--initial=3",
        "--changes=none",
        "--time-limit=2",
        "--settle=4s",
    ];
    expect_code(
        &run(&project.0, &[&[&*system, &lab], &options[..]].concat()),
        0,
    );
    let verdict = project.0.json("verdict.json");
    assert_eq!(checker(&verdict, "membership-progress")["verdict"], "valid");
    assert!(!verdict.to_string().contains("set-full"));

    fs::remove_file(project.path("mine.yaml")).unwrap();
    expect_code(
        &project.harness(&["export", "--results=.", "latest", "--output=run.tar.gz"]),
        0,
    );
    let mut tar = std::process::Command::new("tar");
    assert!(
        tar.current_dir(project.0.path())
            .args(["-xf", "run.tar.gz"])
            .status()
            .unwrap()
            .success()
    );
    let id = project.0.json("meta.json")["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let output = project.harness(&["replay", &id, "--untrusted"]);
    expect_code(&output, 254);
    for effect in [
        "runs for start: ovsdb-server --unixctl",
        "may run its file system/set.ovsschema",
    ] {
        assert!(stderr(&output).contains(effect), "{}", stderr(&output));
    }
}

#[test]
fn lab_heal_joins_a_wiped_node_again_without_the_file() {
    let project = Project::new(|text| text);
    let [system, on_lab] = project.flags();
    let options = [
        "--workload=set",
        "--rate=5",
        "--concurrency=2",
        "--nemesis=wipe:n4",
        "--interval=300s/1s",
        "--time-limit=400",
    ];
    let mut child = run_until_observed(&project.0, &[&[&*system, &on_lab], &options[..]].concat());
    signal(worker(&child), "KILL");
    child.wait().unwrap();
    fs::remove_file(project.path("mine.yaml")).unwrap();
    assert!(!holds_on("n4", "pgrep ovsdb-server"));
    expect_code(&lab(&["heal"]), 0);
    assert!(holds_on(
        "n4",
        "ovs-appctl -t /srv/harness/mine/run/control cluster/status Set | grep 'cluster member'"
    ));
}

#[test]
fn a_join_is_cut_at_a_file_operation_and_after_its_acknowledgement() {
    let project = Project::new(|text| text.replace("settle: 10s", "settle: 3s"));
    let [system, lab] = project.flags();
    let output = project.harness(&[
        "sweep",
        &system,
        &lab,
        "--op=join",
        "--at=files",
        "--no-mends",
        "--json",
        "--match=^io=sync:.*db$|^acknowledged",
    ]);
    let sweep: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
    let results = sweep["results"].as_array().unwrap();
    assert!(
        results.len() > 1 && results.iter().all(|result| result["struck"] == true),
        "{sweep}"
    );
}

#[test]
fn etcd_of_trixie_keeps_a_promoted_learner_as_a_learner() {
    let project = Project::new(|text| text);
    fs::write(
        project.path("lab.yaml"),
        LAB.replace("nodes: 4", "nodes: 5"),
    )
    .unwrap();
    let output = project.harness(&["scenario", "run", "etcd-19557-learner", "--lab=lab.yaml"]);
    expect_code(&output, 1);
}

#[test]
fn a_lock_of_etcd_passes_on_while_its_holder_is_paused() {
    let project = Project::new(|text| text);
    // Whichever member a holder talks to, it is paused for longer than the lease.
    let pauses = ["n1", "n2", "n3"].map(|node| {
        format!("  - fault: pause:{node}\n  - wait: 7s\n  - heal: all\n  - wait: 2s\n")
    });
    let scenario = format!(
        "title: A paused holder\noptions: {{system: etcd, workload: lock, nodes: 3, hold-time: 60s}}\n\
         reproduced: [{{checker: lock, witness: lease-expired}}]\nsteps:\n  - wait: 5s\n{}",
        pauses.concat()
    );
    fs::write(project.path("lock.yaml"), scenario).unwrap();
    let arguments = [
        "scenario",
        "run",
        "lock.yaml",
        "--lab=lab.yaml",
        "--results=.",
    ];
    expect_code(&project.harness(&arguments), 1);
    let lock = checker(&project.0.json("verdict.json"), "lock").to_string();
    assert!(
        lock.contains("etcd documents this") && !lock.contains("two-owners"),
        "{lock}"
    );
}
