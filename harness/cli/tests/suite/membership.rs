//! End-to-end tests of the membership workload on the simulator. A clean run is valid, and each planted bug
//! violates exactly the expected invariants.

use std::collections::BTreeSet;

use crate::support::{Folder, checker, expect_code, golden, harness, stdout};
use serde_json::Value;

/// Common arguments: a short load and frequent samples.
const QUICK: [&str; 10] = [
    "--system",
    "sim",
    "--time-limit",
    "4",
    "--change-interval",
    "250ms",
    "--sample-interval",
    "100ms",
    "--seed",
    "5",
];

fn run(folder: &Folder, more: &[&str]) -> std::process::Output {
    folder.run(&[&QUICK[..], more].concat())
}

fn lines(folder: &Folder, file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(folder.latest().join(file)).expect("a file of the run");
    text.lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

fn by_verdict(verdict: &Value, wanted: &str) -> BTreeSet<String> {
    verdict["results"]
        .as_array()
        .expect("results")
        .iter()
        .filter(|result| result["verdict"] == wanted)
        .map(|result| result["checker"].as_str().expect("a name").to_owned())
        .collect()
}

#[test]
fn members_change_beside_any_data_workload_whose_checker_still_judges() {
    let check = |arguments: &str, judge: &str| {
        let folder = Folder::new();
        let arguments = format!("--rate 200 --data-workload {arguments}");
        run(&folder, &Vec::from_iter(arguments.split(' ')));
        let verdict = folder.json("verdict.json");
        assert!(by_verdict(&verdict, "invalid").contains(judge), "{verdict}");
        assert!(
            by_verdict(&verdict, "valid").contains("ok-join-durable"),
            "{verdict}"
        );
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("bank --plant broken-total", "bank"));
        check("register --reads log --plant lost-write", "linearizable");
    });
}

/// Membership is the default workload, runs all its phases, and can be checked again.
#[test]
fn a_clean_cluster_is_valid_phase_by_phase() {
    let folder = Folder::new();
    let output = run(&folder, &[]);
    expect_code(&output, 0);
    assert!(stdout(&output).contains("SIMULATION"));
    let verdict = folder.json("verdict.json");
    assert_eq!(by_verdict(&verdict, "unknown"), BTreeSet::new());
    for name in [
        "three-source-agreement",
        "no-ghost",
        "ok-join-durable",
        "ok-remove-complete",
        "token-single-use",
        "linearizable-membership",
        "membership-progress",
        "convergence-time",
        "progress-after-heal",
        "set-full",
        "availability",
    ] {
        assert_eq!(checker(&verdict, name)["verdict"], "valid", "{name}");
    }
    let meta = folder.json("meta.json");
    assert_eq!(meta["workload"], "membership");
    let phases: Vec<&str> = meta["phases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|phase| phase["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        phases,
        [
            "form",
            "load",
            "heal",
            "recover",
            "settle",
            "probes",
            "final-reads",
            "settle",
            "collect"
        ]
    );
    let options = &meta["workload_options"];
    assert_eq!(
        options["initial_members"],
        serde_json::json!(["sim1", "sim2", "sim3"])
    );
    assert_eq!(options["live_nodes"], Value::Null);
    assert_eq!(options["settle_ms"], 1500);
    let views = lines(&folder, "views.jsonl");
    assert_eq!(views[0]["format_version"], 1);
    assert!(views.len() > 500, "{}", views.len());
    // Only digests of tokens are recorded.
    let history = std::fs::read_to_string(folder.latest().join("history.jsonl")).unwrap();
    assert!(!history.contains("token 1"));
    let again = harness()
        .args(["check", folder.latest().to_str().unwrap()])
        .output()
        .unwrap();
    expect_code(&again, 0);
}

/// All joins of a batch start before any ends. Without rejoins, removed nodes remain for `removed-is-out`.
#[test]
fn parallel_joins_begin_at_once() {
    let folder = Folder::new();
    let output = run(
        &folder,
        &[
            "--nodes",
            "12",
            "--parallel-join",
            "8",
            "--concurrency",
            "16",
            "--changes",
            "none",
        ],
    );
    expect_code(&output, 0);
    let history = lines(&folder, "history.jsonl");
    let first: Vec<&Value> = history
        .iter()
        .filter(|event| event["f"] == "join")
        .take(8)
        .collect();
    assert!(first.iter().all(|event| event["type"] == "invoke"));
    let members: BTreeSet<&str> = first
        .iter()
        .map(|event| event["value"]["member"].as_str().unwrap())
        .collect();
    assert_eq!(members.len(), 8);
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "removed-is-out")["verdict"], "valid");
}

#[test]
fn planted_bugs_break_exactly_their_invariants() {
    for (arguments, expected) in [
        (
            &["--plant", "half-join"][..],
            &[
                "three-source-agreement",
                "no-pending",
                "info-join-atomic",
                "membership-progress",
                "convergence-time",
            ][..],
        ),
        (
            // The floor prevents removes, which could hide the lost member.
            &["--plant", "lost-member", "--floor", "4"],
            &[
                "three-source-agreement",
                "no-lost",
                "ok-join-durable",
                "convergence-time",
            ],
        ),
        (
            &["--plant", "resurrection", "--changes", "none"],
            &[
                "no-resurrection",
                "no-ghost",
                "ok-remove-complete",
                "linearizable-membership",
            ],
        ),
        (
            &["--plant", "ghost-after-remove"],
            &[
                "three-source-agreement",
                "no-ghost",
                "ok-remove-complete",
                "convergence-time",
            ],
        ),
    ] {
        let folder = Folder::new();
        expect_code(&run(&folder, arguments), 1);
        let verdict = folder.json("verdict.json");
        let expected: BTreeSet<String> = expected.iter().map(|name| (*name).to_owned()).collect();
        assert_eq!(by_verdict(&verdict, "invalid"), expected, "{arguments:?}");
        for name in &expected {
            let result = checker(&verdict, name);
            let witness = &result["witnesses"][0]["story"];
            let printed = witness.as_str().is_some_and(|story| story.contains("sim"));
            // A linearizability witness is not about one member.
            assert!(
                printed || name == "linearizable-membership",
                "{arguments:?} {name}: {result}"
            );
        }
    }
}

/// The first signal ends the load early; the cluster is still settled, probed and checked.
#[test]
fn an_interrupt_shortens_the_load_only() {
    let folder = Folder::new();
    let mut child = harness()
        .args(["run", "--system", "sim", "--time-limit", "60"])
        .args(["--sample-interval", "100ms", "--results"])
        .arg(folder.path())
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    std::thread::sleep(std::time::Duration::from_secs(4));
    let killed = std::process::Command::new("kill")
        .args(["-INT", &child.id().to_string()])
        .status()
        .unwrap();
    assert!(killed.success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let meta = folder.json("meta.json");
    assert_eq!(meta["interrupted"], true);
    let phases = meta["phases"].as_array().unwrap();
    assert_eq!(phases.last().unwrap()["name"], "collect");
    let verdict = folder.json("verdict.json");
    assert_eq!(checker(&verdict, "membership-progress")["verdict"], "valid");
    assert_eq!(
        checker(&verdict, "three-source-agreement")["verdict"],
        "valid"
    );
}

/// A signal after the load ends its phase and skips the later ones. What they would have shown is not held against the system.
#[test]
fn an_interrupt_ends_a_later_phase_too() {
    let folder = Folder::new();
    let mut child = harness()
        .args(["run", "--system", "sim", "--time-limit", "1"])
        // The phase lasts for two such intervals, unless it is ended.
        .args(["--sample-interval", "30s", "--results"])
        .arg(folder.path())
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let meta = folder.path().join("runs/latest/meta.json");
    while !std::fs::read_to_string(&meta).is_ok_and(|text| text.contains("\"settle\"")) {
        assert!(child.try_wait().unwrap().is_none(), "the run ended first");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let meta = folder.json("meta.json");
    let [.., cut, last] = &meta["phases"].as_array().unwrap()[..] else {
        panic!("{meta}");
    };
    assert_eq!([&cut["name"], &last["name"]], ["settle", "collect"]);
    let verdict = folder.json("verdict.json");
    assert_eq!(verdict["verdict"], "unknown");
    assert_eq!(
        checker(&verdict, "completeness")["summary"],
        "stopped after the load, in the phase settle"
    );
}

/// Checks a golden run. These have no logs, so tests ignore the log-based checkers.
fn check_golden(name: &str) -> Value {
    let folder = golden(name).display().to_string();
    let output = harness()
        .args(["check", &folder, "--dry-run", "--json"])
        .output()
        .expect("the binary starts");
    expect_code(&output, 1);
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// The independent verifier confirms the witnesses of the golden runs.
#[test]
fn witnesses_of_golden_runs_are_verified() {
    for name in ["killed-joiner", "eight-joins", "leader-is-spare"] {
        let folder = golden(name).display().to_string();
        let output = harness()
            .args(["check", &folder, "--dry-run", "--verify"])
            .output()
            .expect("the binary starts");
        expect_code(&output, 1);
        let printed = stdout(&output);
        let line = printed.lines().find(|line| line.contains("verified: "));
        let line = line.unwrap_or_default();
        assert!(
            line.ends_with(" witnesses prove what they claim"),
            "{printed}"
        );
        assert!(!line.contains(" 0 of "), "{printed}");
    }
}

/// Headline and story of each witness.
fn stories(verdict: &Value, name: &str) -> Vec<String> {
    let witnesses = checker(verdict, name)["witnesses"].as_array();
    let printed = |witness: &Value| {
        let text = |field: &str| witness[field].as_str().unwrap_or_default().to_owned();
        format!("{} {}", text("title"), text("story"))
    };
    witnesses.expect("witnesses").iter().map(printed).collect()
}

/// Asserts that exactly the half-join invariants and `others` are invalid, and that each half-join invariant
/// has one witness per member, with that member in its title.
fn expect_half_members(verdict: &Value, members: &[&str], others: &[&str]) {
    let half = [
        "three-source-agreement",
        "no-pending",
        "info-join-atomic",
        "membership-progress",
    ];
    let expected = half.iter().chain(others);
    assert_eq!(
        by_verdict(verdict, "invalid"),
        expected.map(|name| (*name).to_owned()).collect()
    );
    for name in half {
        let stories = stories(verdict, name);
        assert_eq!(stories.len(), members.len(), "{name}: {stories:#?}");
        for member in members {
            let headline = |story: &String| {
                let (headline, _) = story.split_once('.').unwrap_or_default();
                headline.split(' ').any(|word| word == *member)
            };
            assert!(stories.iter().any(headline), "{name}: {stories:#?}");
        }
    }
    let venn = checker(verdict, "three-source-agreement")["summary"].to_string();
    assert!(venn.contains("database+truststore, not in raft"), "{venn}");
}

/// Recorded on LXD 5.0.2: two joiners killed in `cluster.Join` are half joined. LXD refuses both another join
/// and a forced removal.
#[test]
fn the_golden_killed_joiner_is_judged_as_it_was_recorded() {
    let verdict = check_golden("killed-joiner");
    expect_half_members(&verdict, &["n2", "n4"], &["convergence-time"]);
    // The story has LXD's errors and the repair that worked.
    for story in stories(&verdict, "membership-progress") {
        for words in [
            "(retry-unwiped n",
            "entry already exists",
            "Cluster member not found",
            "Wiping the node and joining it worked.",
        ] {
            assert!(story.contains(words), "{words}: {story}");
        }
    }
}

/// All findings about a half-joined member give one time: the first sample in that state after its join.
#[test]
fn findings_agree_on_when_a_member_became_half_joined() {
    for (name, times) in [
        ("killed-joiner", ["n2 12.05 s", "n4 6.05 s"]),
        ("eight-joins", ["n4 6.01 s", "n11 6.01 s"]),
    ] {
        let verdict = check_golden(name);
        for invariant in ["three-source-agreement", "no-pending", "info-join-atomic"] {
            let stories = stories(&verdict, invariant);
            for (story, time) in stories.iter().zip(times) {
                let (member, since) = time.split_once(' ').unwrap();
                assert!(story.contains(member), "{member}: {story}");
                assert_eq!(story.matches("since ").count(), 1, "{story}");
                assert!(
                    story.contains(&format!("since {since}")),
                    "{since}: {story}"
                );
            }
            let summary = checker(&verdict, invariant)["summary"].to_string();
            let (_, first) = times[0].split_once(' ').unwrap();
            assert!(summary.contains(&format!("since {first}")), "{summary}");
        }
    }
}

/// Raft's configuration lists the leader as a spare on every node, and the other sources agree.
#[test]
fn a_leader_listed_as_spare_is_found() {
    let verdict = check_golden("leader-is-spare");
    assert_eq!(
        by_verdict(&verdict, "invalid"),
        ["leader-is-voter".to_owned()].into()
    );
    let printed = stories(&verdict, "leader-is-voter");
    assert_eq!(printed.len(), 1, "{printed:#?}");
    for words in [
        "sim3 leads without a vote.",
        "sim1 and sim4",
        "since 7.00 s",
    ] {
        assert!(printed[0].contains(words), "{words}: {printed:#?}");
    }
}

/// Recorded on LXD 5.0.2 without faults: two of eight parallel joins hung. Both nodes consider themselves
/// members, but the cluster does not find them.
#[test]
fn the_golden_eight_joins_are_judged_as_they_were_recorded() {
    let verdict = check_golden("eight-joins");
    expect_half_members(&verdict, &["n4", "n11"], &["convergence-time", "no-hang"]);
    for story in stories(&verdict, "membership-progress") {
        for words in ["already clustered", "Cluster member not found"] {
            assert!(story.contains(words), "{words}: {story}");
        }
    }
}
