//! Sweeps and traces on real LXD.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use super::{
    lab::{holds_on, wait_for},
    process::{signal, worker},
};
use crate::support::{harness, stderr};

/// Between the leader's acceptance and raft's add: the joiner dies with its row pending.
const JOIN: &str = "github.com/lxc/lxd/lxd/cluster.Join";
/// The leader accepts the joiner.
const POST_ACCEPT: &str = "main.internalClusterPostAccept";
/// The joiner has not contacted the cluster yet.
const PUT_JOIN: &str = "main.clusterPutJoin";
/// The closure that reverts a failed join on the joiner.
const REVERT: &str = "main.clusterPutJoin.func3.1";
/// The joiner asks to be accepted.
const ACCEPT: &str = "main.clusterAcceptMember";
/// Entered by no join.
const NEVER: &str = "main.clusterNodeDelete";
const JOINER: &str = "n4";

fn lines(journal: &Path, kind: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(journal).unwrap_or_default();
    text.lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter_map(|line| line.get(kind).cloned())
        .collect()
}

#[test]
fn an_interrupted_sweep_resumes_and_finds_the_known_states() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let points = folder.path().join("points");
    std::fs::write(
        &points,
        format!("# in this order\n{PUT_JOIN}\n{JOIN}\n{NEVER}\n"),
    )
    .expect("written");
    let mut command = harness();
    command
        .args([
            "sweep",
            "--op",
            "join",
            "--victim",
            "joiner",
            "--parallel",
            "1",
            "--points",
        ])
        .arg(&points)
        .arg("--results")
        .arg(folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut child = command.spawn().expect("the binary starts");
    let latest: PathBuf = folder.path().join("sweeps/latest");
    let journal = latest.join("sweep.jsonl");
    wait_for("the first point", &mut child, || {
        !lines(&journal, "point").is_empty()
    });
    signal(worker(&child), "INT");
    assert_eq!(child.wait().expect("ended").code(), Some(130));
    let before = lines(&journal, "point").len();
    assert!((1..3).contains(&before), "{before} points");

    let output = harness()
        .args([
            "sweep",
            "--json",
            "--parallel",
            "1",
            "--resume",
            "latest",
            "--results",
        ])
        .arg(folder.path())
        .output()
        .expect("the binary starts");
    // A member that is left half done is invalid.
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let sweep: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let results = sweep["results"].as_array().expect("results");
    let names: Vec<&str> = results
        .iter()
        .filter_map(|result| result["function"].as_str())
        .collect();
    assert_eq!(names, [PUT_JOIN, JOIN, NEVER], "each once");
    let injected: Vec<bool> = results
        .iter()
        .map(|result| result["struck"] == true)
        .collect();
    assert_eq!(injected, [true, true, false]);
    let evidence = results[1]["evidence"].as_str().expect("evidence");
    assert!(
        evidence.contains("gone after SIGKILL at entry 1 of") && evidence.contains(JOIN),
        "{evidence}"
    );
    assert_eq!(results[0]["left"]["places"]["database"]["holds"], "nobody");
    let sources = &results[1]["left"]["places"];
    assert_eq!(
        (
            &sources["database"]["holds"],
            &sources["database"]["pending"]
        ),
        (&"all".into(), &true.into())
    );
    assert_eq!(sources["raft/socket"]["holds"], "nobody");
    assert!(
        results[2]["evidence"]
            .as_str()
            .expect("why")
            .contains("never entered")
    );
    for name in ["sweep.json", "report.html"] {
        assert!(latest.join(name).is_file(), "{name}");
    }
    assert_eq!(lines(&journal, "point").len(), 3);

    // The points are ordinary runs.
    let index = std::fs::read_to_string(folder.path().join("index.html")).expect("an index");
    let (id, on_run) = (run_id(&results[1]), |it| answer(folder.path(), it));
    assert!(index.contains(id), "{id}");
    let report = latest.join(results[1]["run"].as_str().expect("a run"));
    assert!(report.join("report.html").is_file());
    assert_eq!(on_run(format!("check {id}"))["verdict"], "invalid");
    assert_eq!(
        on_run(format!("check {}", run_id(&results[2])))["verdict"],
        "unknown"
    );
    let issue = on_run(format!("issue {id}")).to_string();
    assert!(
        issue.contains("--only join") && issue.contains("pending"),
        "{issue}"
    );
    let replay = on_run(format!("replay {id} --dry-run")).to_string();
    assert!(replay.contains(JOIN), "{replay}");
    let plan = on_run("run --system lxd --only join --nemesis kill,partition --dry-run".to_owned());
    assert_eq!(
        plan["plan"]["faults"].as_array().map(Vec::len),
        Some(2),
        "{plan}"
    );
    on_run("prune --keep 0".to_owned());
    assert!(report.is_dir());
}

fn run_id(point: &Value) -> &str {
    let folder = point["run"].as_str().expect("a run");
    folder.rsplit('/').next().unwrap_or(folder)
}

/// What a command prints with `--json`.
fn answer(results: &Path, line: String) -> Value {
    let mut command = harness();
    command.args(line.split(' ')).args(["--json", "--results"]);
    let output = command.arg(results).output().expect("the binary starts");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {}", stderr(&output)))
}

#[test]
#[ignore = "needs --full"]
fn a_point_of_a_second_cluster_is_replayed_and_shrunk() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (points, on_run) = (folder.path().join("points"), |it| answer(folder.path(), it));
    std::fs::write(&points, format!("{JOIN}\n{JOIN}\n")).expect("written");
    let sweep = on_run(format!(
        "sweep --op join --victim joiner --no-mends --jobs 2 --points {}",
        points.display()
    ));
    let results = sweep["results"].as_array().expect("results");
    let is_on_n8 = |point: &&Value| {
        point["evidence"]
            .as_str()
            .is_some_and(|it| it.starts_with("n8:"))
    };
    let id = run_id(results.iter().find(is_on_n8).expect("a point on n5 to n8"));

    let replay = on_run(format!("replay {id}"));
    let signature = &replay["signatures"][0];
    assert_eq!(
        (&signature["recorded"], &signature["rate"]["seen"]),
        (&json!(true), &json!(1)),
        "{replay}"
    );
    let shrunk = on_run(format!("shrink {id}")).to_string();
    assert!(shrunk.contains("shrunk.yaml"), "{shrunk}");
}

/// Returns the command that sweeps one point of a failed join, without repairs.
fn failed_join_sweep(by: &str, point: &str, folder: &Path) -> Command {
    let points = folder.join("points");
    std::fs::write(&points, point).expect("written");
    let mut command = harness();
    command
        .args(["sweep", "--op", "failed-join", "--fail-by", by])
        .args(["--victim", "joiner", "--json", "--no-mends", "--points"])
        .arg(points)
        .args(["--parallel", "1", "--results"])
        .arg(folder);
    command
}

/// Whether the joiner has neither an obstacle nor the state to undo one.
fn is_obstacle_gone() -> bool {
    holds_on(
        JOINER,
        "[ ! -e /var/lib/harness/faults/join ] && \
         [ \"$(cat /proc/sys/net/ipv4/ip_nonlocal_bind)\" = 0 ] && ! nft list table inet harness_join",
    )
}

#[test]
fn a_revert_that_is_killed_after_a_name_clash_leaves_the_certificate_under_a_members_name() {
    assert_killed_in_the_revert("name-clash", true);
}

#[test]
#[ignore = "needs --full"]
fn a_revert_that_is_killed_after_an_unreachable_member_leaves_the_certificate_under_its_own_name() {
    assert_killed_in_the_revert("unreachable-member", false);
}

fn assert_killed_in_the_revert(by: &str, under_anothers: bool) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = failed_join_sweep(by, REVERT, folder.path()).output();
    let output = output.expect("the binary starts");
    // The leftover certificate makes the point invalid.
    assert_eq!(output.status.code(), Some(1), "{by}: {}", stderr(&output));
    let sweep: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(sweep["fail_by"], by);
    let result = &sweep["results"][0];
    let evidence = result["evidence"].as_str().unwrap_or_default();
    assert!(
        result["struck"] == true && evidence.contains(REVERT),
        "{by}: {result}"
    );
    let left = &result["left"];
    let (trusted, twice) = match under_anothers {
        true => (
            "nobody",
            json!([
                "truststore/global: n2 2 times",
                "truststore/local: n2 2 times"
            ]),
        ),
        false => ("all", json!([])),
    };
    assert_eq!(
        left["places"]["truststore/global"]["holds"], trusted,
        "{by}"
    );
    assert_eq!(left["odd"], twice, "{by}");
    assert_eq!(left["places"]["database"]["holds"], "nobody", "{by}");
    assert!(is_obstacle_gone(), "{by}");
}

#[test]
#[ignore = "needs --full"]
fn the_obstacle_of_a_killed_sweep_is_healed() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut command = failed_join_sweep("unreachable-member", ACCEPT, folder.path());
    let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut child = child.expect("the binary starts");
    wait_for("the joiner cut off", &mut child, || {
        holds_on(JOINER, "nft list table inet harness_join")
    });
    signal(worker(&child), "KILL");
    child.wait().expect("waited");
    assert!(!is_obstacle_gone(), "the obstacle outlives the controller");
    let healed = harness().args(["lab", "heal"]).output();
    let healed = healed.expect("the binary starts");
    assert_eq!(healed.status.code(), Some(0), "{}", stderr(&healed));
    assert!(is_obstacle_gone());
}

/// Entries of joiner and leader are merged in order of time.
#[test]
fn a_join_is_traced_on_every_node_in_order_of_time() {
    let output = harness()
        .args(["trace", "--op", "join", "--json"])
        .output()
        .expect("the binary starts");
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let lines: Vec<Value> = String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    let (head, rest) = lines.split_first().expect("a head");
    assert_eq!(head["head"]["outcome"]["type"], "ok", "{head}");
    let nodes = head["head"]["nodes"].as_array().expect("nodes");
    assert_eq!(nodes.len(), 4, "three members and the joiner: {head}");
    let of = |role: &str| -> &str {
        let node = nodes.iter().find(|node| node["role"] == role);
        let node = node.unwrap_or_else(|| panic!("no {role}: {head}"));
        node["node"].as_str().expect("a name")
    };
    let (joiner, leader) = (of("joiner"), of("leader"));
    let entered: Vec<&Value> = rest.iter().map(|line| &line["entered"]).collect();
    let at = |node: &str, function: &str| -> f64 {
        let found = entered
            .iter()
            .find(|one| one["node"] == node && one["function"] == function);
        let found = found.unwrap_or_else(|| panic!("{node} did not enter {function}: {rest:?}"));
        assert!(found["hits"].as_u64() >= Some(1), "{found}");
        found["at_ms"].as_f64().expect("a time")
    };
    let asked = at(joiner, PUT_JOIN);
    let accepted = at(leader, POST_ACCEPT);
    let joined = at(joiner, JOIN);
    assert!(
        0.0 < asked && asked < accepted && accepted < joined,
        "{asked} {accepted} {joined}"
    );
    let took = head["head"]["took_ms"].as_f64().expect("a time");
    let times: Vec<f64> = entered
        .iter()
        .map(|one| one["at_ms"].as_f64().expect("a time"))
        .collect();
    assert!(times.is_sorted() && times.iter().all(|time| *time <= took));
    // Functions that an idle cluster enters are left out.
    assert!(head["head"]["idle"].as_u64() > Some(0), "{head}");
    let heartbeat = entered.iter().find(|one| {
        one["function"]
            .as_str()
            .is_some_and(|name| name.ends_with("HeartbeatNode"))
    });
    assert_eq!(heartbeat, None);
}

#[test]
fn bad_sweeps_are_refused_with_a_remedy() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for (arguments, message) in [
        (
            vec!["--op", "join", "--victim", "removed"],
            "a join has no removed; there are joiner, leader, follower",
        ),
        (
            vec!["--op", "joni", "--victim", "joiner"],
            "there are join, remove, failed-join",
        ),
        (
            vec![
                "--op",
                "join",
                "--victim",
                "joiner",
                "--fail-by",
                "name-clash",
            ],
            "fail-by: a join is expected to succeed",
        ),
        (
            vec![
                "--op",
                "failed-join",
                "--victim",
                "joiner",
                "--fail-by",
                "luck",
            ],
            "there are name-clash, unreachable-member, refused-address, unwritable-certificate",
        ),
        (
            vec!["--system", "sim", "--op", "join", "--victim", "joiner"],
            "--system lxd",
        ),
        (
            vec!["--op=join", "--victim=joiner", "--jobs=2", "--nodes=7"],
            "needs 8 nodes (4 for each cluster), and the lab has 7",
        ),
        (vec!["--resume", "/nowhere/at/all"], "/nowhere/at/all"),
        (vec!["--resume", "nothing"], "sweeps), or latest"),
    ] {
        let output = harness()
            .args(["sweep", "--results"])
            .arg(folder.path())
            .args(&arguments)
            .output()
            .expect("the binary starts");
        assert_eq!(output.status.code(), Some(254), "{arguments:?}");
        assert!(stderr(&output).contains(message), "{}", stderr(&output));
    }
}
