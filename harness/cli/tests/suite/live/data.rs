//! Streams, revisions, digests, delays and procedures under load, on real etcd and Galera.

use std::fs;

use super::{lab::lines, system_files::LAB};
use crate::support::{Folder, checker, expect_code, harness};

/// A folder with a copy of etcd's file, in which each edit replaces a text in one file.
fn project(edits: &[[&str; 3]]) -> Folder {
    let folder = Folder::new();
    fs::write(
        folder.path().join("lab.yaml"),
        LAB.replace("nodes: 4", "nodes: 3"),
    )
    .unwrap();
    let mut new = harness();
    new.current_dir(folder.path())
        .args(["system", "new", "mine", "--from=etcd"]);
    expect_code(&new.output().unwrap(), 0);
    for [file, old, new] in edits {
        let path = folder.path().join(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(old), "{old}");
        fs::write(path, text.replace(old, new)).unwrap();
    }
    folder
}

fn run(folder: &Folder, flags: &str, code: i32) {
    let mut run = harness();
    run.current_dir(folder.path()).args([
        "run",
        "--system=mine.yaml",
        "--lab=lab.yaml",
        "--results=.",
        "--concurrency=3",
    ]);
    expect_code(&run.args(flags.split(' ')).output().unwrap(), code);
}

#[test]
fn writes_go_on_beside_a_procedure_whose_goroutine_is_delayed() {
    // The collector then stops all goroutines several times a second, and would wait for a thread that stands still.
    let folder = project(&[["mine.yaml", "exec etcd", "exec env GOGC=5 etcd"]]);
    let delay = "delay:n1@fn=go.etcd.io/etcd/server/etcdserver.(*EtcdServer).Compact";
    run(
        &folder,
        &format!("--workload=set --only=compact:n1 --rate=40 --interval=3s --nemesis={delay}"),
        0,
    );
    let ledger = lines(&folder, "ledger.jsonl");
    let healed = ledger.iter().find(|line| line["step"] == "healed").unwrap();
    assert!(
        healed.to_string().contains("the goroutine slept for"),
        "{healed}"
    );
    let history = lines(&folder, "history.jsonl");
    let during = history
        .split(|event| event["f"] == "compact")
        .nth(1)
        .unwrap();
    assert!(
        during
            .iter()
            .any(|event| event["node"] == "n1" && event["type"] == "ok")
    );
    let verdict = folder.json("verdict.json");
    for name in ["digests", "revisions"] {
        assert_eq!(checker(&verdict, name)["verdict"], "valid", "{name}");
    }
}

#[test]
fn a_dropped_event_a_wrong_revision_and_another_checksum_are_each_caught() {
    let folder = project(&[
        [
            "mine/client.py",
            r#"in result["events"]:"#,
            r#"in result["events"][:2]:"#,
        ],
        [
            "mine/client.py",
            r#"["revision"]), "wrote""#,
            r#"["revision"]) // 2, "wrote""#,
        ],
        ["mine.yaml", "| xargs", "| xargs echo $(({number} / 3))"],
    ]);
    run(&folder, "--workload=stream --time-limit=8 --seed=1", 1);
    let verdict = folder.json("verdict.json");
    for name in ["stream", "digests", "revisions"] {
        assert_eq!(checker(&verdict, name)["verdict"], "invalid", "{name}");
    }
    assert!(
        verdict
            .to_string()
            .contains("the replicas on n1, n2, n3 were read")
    );
}

#[test]
#[ignore = "needs --full"]
fn galera_survives_a_delayed_thread_and_a_cold_start() {
    for (nemesis, evidence) in [
        ("delay:n1@fn=ha_commit_trans", "the thread stood still for"),
        ("kill:all", "all members have joined after the cold start"),
    ] {
        let folder = Folder::new();
        let lab = "provider: lxc\nnodes: 3\nsuite: trixie\nwith: [galera]\n";
        fs::write(folder.path().join("lab.yaml"), lab).unwrap();
        let flags = "run --system=galera --lab=lab.yaml --results=. --workload=set --time-limit=25 --nemesis";
        let mut run = harness();
        run.current_dir(folder.path())
            .args(flags.split(' '))
            .arg(nemesis);
        expect_code(&run.output().unwrap(), 0);
        let ledger = lines(&folder, "ledger.jsonl");
        assert!(
            ledger
                .iter()
                .any(|line| line.to_string().contains(evidence)),
            "{nemesis}"
        );
    }
}
