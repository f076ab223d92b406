//! Whole runs on real dqlite in the built-in lab.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
};

use serde_json::Value;

use super::{
    defects::{assert_only_defects_of_the_product, assert_unexplained_only_by},
    lab::{LIGHT_BANK, count_steps, lab, ledger, on, run, run_until_observed, status},
    process::{signal, worker},
};
use crate::support::{Folder, checker, expect_code, harness, stderr};

/// Starts a run of the bank workload that would last long, and returns once a fault is observed.
fn begin(folder: &Folder, arguments: &[&str]) -> Child {
    let usual = [LIGHT_BANK, ["--time-limit", "300"]].concat();
    run_until_observed(folder, &[&usual, arguments].concat())
}

/// Tries a connection between each pair of nodes and returns the pairs that fail.
fn unreachable_pairs() -> Vec<String> {
    let status = status();
    let nodes = status["lab"]["nodes"].as_array().unwrap().clone();
    let field = |name: &str| -> Vec<&str> {
        let values = nodes.iter().map(|node| node[name].as_str().unwrap());
        values.collect()
    };
    let script = format!(
        "for to in {}; do {{ timeout 5 bash -c \"</dev/tcp/$to/22\" || echo $to; }} & done; wait",
        field("address").join(" ")
    );
    let mut cut = Vec::new();
    for from in field("name") {
        cut.extend(
            on(from, &script)
                .lines()
                .map(|to| format!("{from} to {to}")),
        );
    }
    cut
}

/// Runs the bank workload, whose membership is fixed. Tests of faults and labs use it.
fn bank(folder: &Folder, arguments: &[&str]) -> std::process::Output {
    run(folder, &[&LIGHT_BANK, arguments].concat())
}

#[test]
fn every_workload_of_data_is_valid_without_faults() {
    for workload in ["register", "set", "bank", "append"] {
        assert_valid_without_faults(workload, &["--time-limit=8", "--rate=40"]);
    }
}

#[test]
#[ignore = "needs --full"]
fn membership_is_valid_without_faults() {
    // Long enough for members to join and to be removed.
    assert_valid_without_faults("membership", &["--time-limit=20"]);
}

fn assert_valid_without_faults(workload: &str, load: &[&str]) {
    let folder = Folder::new();
    let arguments = ["--workload", workload, "--nemesis=none"];
    let output = run(&folder, &[&arguments, load].concat());
    expect_code(&output, 0);
    let meta = folder.json("meta.json");
    assert_eq!(meta["nodes"].as_array().unwrap().len(), 5);
    assert_eq!(meta["simulated"], false);
}

/// The main job: a verdict with a report that justifies it, and the same verdict when it is judged again.
#[test]
fn bank_under_partitions_is_judged_and_reported() {
    let folder = Folder::new();
    let output = run(
        &folder,
        &[
            "--nemesis",
            "partition",
            "--workload",
            "bank",
            "--time-limit",
            "30",
            "--rate=20",
        ],
    );
    assert!(
        [0, 1].contains(&output.status.code().expect("an exit code")),
        "{}",
        stderr(&output)
    );
    assert_only_defects_of_the_product(&folder, output.status.code());
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "faults")["verdict"], "valid", "{verdict}");
    assert_eq!(checker(&verdict, "availability")["verdict"], "valid");
    let report = std::fs::read_to_string(folder.latest().join("report.html")).unwrap();
    for word in ["partition", "packets dropped", "bank", "--seed"] {
        assert!(report.contains(word), "the report lacks {word}");
    }
    assert!(!report.contains("src=\"http") && !report.contains("href=\"http"));
    for node in ["n1", "n2", "n3", "n4", "n5"] {
        let logs = folder.latest().join("logs").join(node);
        assert!(std::fs::read_dir(logs).unwrap().count() > 0, "{node}");
    }
    let again = harness()
        .args(["check", folder.latest().to_str().unwrap()])
        .output()
        .unwrap();
    assert_eq!(again.status.code(), output.status.code());
    let second = folder.json("verdict.json");
    assert_eq!(verdict["verdict"], second["verdict"]);
    for (one, other) in verdict["results"]
        .as_array()
        .unwrap()
        .iter()
        .zip(second["results"].as_array().unwrap())
    {
        assert_eq!(one["verdict"], other["verdict"]);
        assert_eq!(one["summary"], other["summary"]);
    }
}

/// Membership is the default workload. The seed draws `minority` at a time when there may be only two voters.
#[test]
fn membership_under_partitions_is_judged() {
    let folder = Folder::new();
    let output = run(
        &folder,
        &["--nemesis=partition", "--time-limit=30", "--seed=0x97107f"],
    );
    let code = output.status.code().expect("an exit code");
    assert!([0, 1].contains(&code), "{code}: {}", stderr(&output));
    assert_only_defects_of_the_product(&folder, Some(code));
    let meta = folder.json("meta.json");
    assert_eq!(meta["workload"], "membership");
    let options = &meta["workload_options"];
    assert_eq!(
        options["initial_members"],
        serde_json::json!(["n1", "n2", "n3"])
    );
    assert_eq!(options["canary"], "n5");
    let verdict = folder.json("verdict.json");
    for name in ["faults", "stats", "membership-progress", "availability"] {
        assert_eq!(
            checker(&verdict, name)["verdict"],
            "valid",
            "{name}: {verdict}"
        );
    }
    // No checker may lack data.
    for result in verdict["results"].as_array().unwrap() {
        assert_ne!(result["verdict"], "unknown", "{result}");
    }
    let views = std::fs::read_to_string(folder.latest().join("views.jsonl")).unwrap();
    for node in ["n1", "n2", "n3", "n4", "n5"] {
        assert!(views.contains(&format!("\"node\":\"{node}\"")), "{node}");
    }
}

/// Two joins overlap, and afterwards every source lists both members.
#[test]
fn members_that_join_at_once_are_judged() {
    let folder = Folder::new();
    // Initial members, two that join, the canary.
    let output = run(
        &folder,
        &["--nodes", "6", "--parallel-join", "2", "--time-limit", "15"],
    );
    let code = output.status.code().expect("an exit code");
    assert!([0, 1].contains(&code), "{}", stderr(&output));
    // Of two changes at once, dqlite can let one time out.
    assert_unexplained_only_by(&folder, Some(code), &["no-hang"]);
    let options = &folder.json("meta.json")["workload_options"];
    assert_eq!(options["canary"], "n6");
    let history = std::fs::read_to_string(folder.latest().join("history.jsonl")).unwrap();
    let joins = history
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    let joins = joins.filter(|event: &Value| event["f"] == "join");
    let (mut open, mut most_open) = (0_i32, 0);
    for event in joins {
        open += if event["type"] == "invoke" { 1 } else { -1 };
        most_open = most_open.max(open);
    }
    assert_eq!(most_open, 2, "{history}");
    let verdict = folder.json("verdict.json");
    let results = verdict["results"].as_array().unwrap();
    let invalid = results
        .iter()
        .filter(|result| result["verdict"] == "invalid");
    for result in invalid.clone() {
        assert_ne!(result["witnesses"], serde_json::json!([]), "{result}");
    }
    assert_eq!(invalid.count() > 0, code == 1, "{verdict}");
    // Even then the sources must agree with the history.
    for name in ["no-ghost", "no-lost", "ok-join-durable"] {
        assert_ne!(
            checker(&verdict, name)["verdict"],
            "invalid",
            "{name}: {verdict}"
        );
    }
}

/// Includes two overlapping lanes.
#[test]
fn process_faults_are_observed_and_healed() {
    let nemesis = "kill:minority@at=2s,pause:leader@at=8s,stop:one@at=14s,partition:one@at=20s,kill:one@at=21s";
    let verdict = bank_under(nemesis, 5, "27");
    // dqlite may crash as it stops. An end that we caused and took for a crash has failed the test above.
    assert_ne!(
        checker(&verdict, "crashes")["verdict"],
        "unknown",
        "{verdict}"
    );
}

#[test]
fn every_partition_target_is_observed() {
    let targets = [
        "one",
        "halves",
        "majority",
        "majorities-ring",
        "bridge",
        "leader",
        "minority-third",
        "mute:leader",
        "deaf:one",
        "n1+n2|n3+n4+n5",
    ];
    let at = |(index, target)| format!("partition:{target}@at={}s", 2 + 5 * index);
    let nemesis: Vec<String> = targets.iter().enumerate().map(at).collect();
    bank_under(&nemesis.join(","), targets.len(), "54");
}

/// Runs scheduled faults of 3 s each and asserts that all are observed and healed.
fn bank_under(nemesis: &str, faults: usize, time_limit: &str) -> Value {
    let folder = Folder::new();
    let arguments = [
        "--nemesis",
        nemesis,
        "--time-limit",
        time_limit,
        "--interval",
        "3s/4s",
        "--op-timeout",
        "2s",
    ];
    let output = bank(&folder, &arguments);
    let code = output.status.code().expect("an exit code");
    assert!([0, 1].contains(&code), "{code}: {}", stderr(&output));
    assert_only_defects_of_the_product(&folder, Some(code));
    let verdict = folder.json("verdict.json");
    let judged = checker(&verdict, "faults");
    assert_eq!(judged["verdict"], "valid", "{verdict}");
    for step in ["observed", "healed"] {
        let count = count_steps(&folder, step);
        assert_eq!(count, faults, "{step}: {}", ledger(&folder));
    }
    verdict
}

/// Ctrl-C in the middle of a partition: healed, judged, reported, exit 130.
#[test]
fn an_interrupt_heals_and_judges() {
    let folder = Folder::new();
    let mut child = begin(&folder, &["--nemesis", "partition"]);
    signal(worker(&child), "INT");
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!(folder.json("meta.json")["interrupted"], true);
    assert!(folder.latest().join("report.html").exists());
    assert_eq!(unreachable_pairs(), Vec::<String>::new());
    expect_code(&lab(&["status"]), 0);
}

/// `kill -9` of the harness in a partition, then `lab heal`: all nodes reach each other again.
#[test]
fn a_killed_harness_leaves_a_ledger_that_heals() {
    let folder = Folder::new();
    let mut child = begin(
        &folder,
        &["--nemesis", "partition:halves", "--interval", "200s/4s"],
    );
    signal(worker(&child), "KILL");
    child.wait().unwrap();
    assert_ne!(
        unreachable_pairs(),
        Vec::<String>::new(),
        "the partition is still there"
    );
    expect_code(&lab(&["status"]), 3);
    // A new run is refused until the fault is healed.
    expect_code(&bank(&folder, &["--time-limit", "5"]), 254);
    let healed = lab(&["heal"]);
    expect_code(&healed, 0);
    assert_eq!(unreachable_pairs(), Vec::<String>::new());
    expect_code(&lab(&["heal"]), 0);
    expect_code(&lab(&["status"]), 0);
    let output = bank(&folder, &["--time-limit", "5"]);
    expect_code(&output, 0);
}

/// The same with killed and paused processes: the ledger's scripts bring them back.
#[test]
fn a_killed_harness_leaves_scripts_that_start_and_resume() {
    // `--run` with another run's ledger must heal the active fault too.
    let mut earlier: Option<Folder> = None;
    for nemesis in ["kill:n2", "pause:n2"] {
        let folder = Folder::new();
        let mut child = begin(&folder, &["--nemesis", nemesis, "--interval", "200s/4s"]);
        signal(worker(&child), "KILL");
        child.wait().unwrap();
        let state = "read -r pid start </srv/harness/dqlite/pid; cut -d' ' -f3 /proc/$pid/stat 2>/dev/null || echo gone";
        assert!(
            ["T", "gone"].contains(&on("n2", state).as_str()),
            "{nemesis}"
        );
        let run = earlier.as_ref().map(|folder| folder.latest());
        let mut heal = vec!["heal"];
        heal.extend(run.iter().flat_map(|run| ["--run", run.to_str().unwrap()]));
        expect_code(&lab(&heal), 0);
        assert!(
            !["T", "gone"].contains(&on("n2", state).as_str()),
            "{nemesis}"
        );
        earlier = Some(folder);
    }
}

#[test]
fn a_second_run_is_refused_while_one_goes_on() {
    let folder = Folder::new();
    let mut child = harness()
        .args(["run", "--workload", "bank", "--time-limit", "100"])
        .arg("--results")
        .arg(folder.path())
        .stderr(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut text = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("load") {
        line.clear();
        assert!(
            text.read_line(&mut line).unwrap() > 0,
            "the first run ended"
        );
    }
    // A full pipe would block the run.
    std::thread::spawn(move || std::io::copy(&mut text, &mut std::io::sink()));
    let second = bank(&folder, &["--time-limit", "5"]);
    expect_code(&second, 254);
    assert!(stderr(&second).contains("run"), "{}", stderr(&second));
    signal(worker(&child), "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(130));
}

/// Returns a `lab.yaml` for the recorded nodes.
fn inventory_of(record: &Value) -> String {
    let mut text = "provider: ssh\nnodes:\n".to_owned();
    for node in record["nodes"].as_array().expect("nodes") {
        let access = &node["access"];
        text.push_str(&format!(
            "  - {{ name: {}, address: {}, user: {}, key: {}, host_key: {} }}\n",
            node["name"],
            node["address"],
            access["user"],
            access["credential"]["key"],
            access["known_by"]["host-key"]
        ));
    }
    text
}

/// Uses the built-in lab's nodes through provider `ssh`, which requires `--adopt`.
#[test]
#[ignore = "needs --full"]
fn machines_of_an_inventory_are_adopted_and_run() {
    let folder = Folder::new();
    expect_code(&lab(&["up"]), 0);
    let status = status();
    let file = folder.path().join("lab.yaml");
    std::fs::write(&file, inventory_of(&status["lab"]["record"])).unwrap();
    // With a separate state folder the harness does not know these nodes.
    let state = folder.path().join("state");
    let run_separately = |arguments: &[&str]| {
        let mut command = if rustix::process::geteuid().is_root() {
            harness()
        } else {
            // The key of the built-in lab is root's.
            let mut command = Command::new("sudo");
            command
                .args(["-n", "env"])
                .arg(format!("HARNESS_STATE={}", state.display()))
                .arg(env!("CARGO_BIN_EXE_harness"));
            command
        };
        command
            .args(arguments)
            .env("HARNESS_STATE", &state)
            .stdin(Stdio::null())
            .output()
            .unwrap()
    };
    let inventory = file.to_str().unwrap();
    let results = folder.path().to_str().unwrap();
    for node in ["n1", "n2", "n3", "n4", "n5"] {
        on(node, "rm -f /etc/harness-node");
    }
    let refused = run_separately(&["lab", "up", "--lab", inventory]);
    assert_ne!(refused.status.code(), Some(0));
    assert!(stderr(&refused).contains("--adopt"), "{}", stderr(&refused));
    expect_code(
        &run_separately(&["lab", "up", "--lab", inventory, "--adopt"]),
        0,
    );
    let ran = run_separately(&[
        "run",
        "--workload",
        "bank",
        "--lab",
        inventory,
        "--nemesis",
        "partition",
        "--time-limit",
        "10",
        "--interval",
        "5s/3s",
        "--seed=1",
        "--rate=20",
        "--results",
        results,
    ]);
    assert!(
        [0, 1].contains(&ran.status.code().expect("an exit code")),
        "{}",
        stderr(&ran)
    );
    assert_only_defects_of_the_product(&folder, ran.status.code());
    assert_eq!(folder.json("meta.json")["provider"], "ssh");
    expect_code(&run_separately(&["lab", "down"]), 0);
    // `lab down` removed the markers, so the built-in lab has to be created again.
    expect_code(&lab(&["down"]), 0);
    expect_code(&lab(&["up"]), 0);
}
