//! What terminal, summary and page tell of a stored run.

use std::{fs, process::Command};

use serde_json::{Value, json};

use super::{edit, golden, read, write};
use crate::support::{Folder, stdout};

const RUN: &str = "run";

/// A join of n4 is cut off, and three forced removals fail. The harness then removes n4 by force, and wipes it.
fn ghost() -> Folder {
    unpacked("ghost-after-refused-removal.tar.gz")
}

fn unpacked(archive: &str) -> Folder {
    let folder = Folder::new();
    std::fs::create_dir(folder.at(RUN)).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xf"]);
    tar.arg(golden(archive));
    assert!(tar.current_dir(folder.at(RUN)).status().unwrap().success());
    folder
}

/// The terminal's text on one line, the summary, and the page's section "What happened".
fn outputs(folder: &Folder) -> [String; 3] {
    folder.command(&format!("report ./{RUN}"), 0);
    let shown = stdout(&folder.command(&format!("show ./{RUN}"), 0));
    let page = read(&folder.at(RUN).join("report.html"));
    let (_, what) = page.split_once("id=\"what\"").unwrap();
    [
        Vec::from_iter(shown.split_whitespace()).join(" "),
        read(&folder.at(RUN).join("summary.md")),
        what.split_once("</section>").unwrap().0.to_owned(),
    ]
}

#[test]
fn each_request_about_the_member_and_each_use_of_force_is_told() {
    for text in outputs(&ghost()) {
        for words in [
            "A forced removal of n4 ends with an error: the daemon answered 500: a configuration change is already in progress",
            "A join of n4 after a wipe succeeds.",
            "After the load: forced removal of n4 at 90.23 s; wipe of n4 at 93.52 s.",
            "During the load: forced removal of n4 (3 times).",
        ] {
            assert!(text.contains(words), "{words}: {text}");
        }
        let again = text.matches("A forced removal of n4 ends in the same way.");
        assert_eq!(again.count(), 2, "{text}");
    }
}

#[test]
fn an_exit_is_told_with_the_last_error_of_its_log() {
    let folder = ghost();
    let log = "time=2020-01-01T00:00:00Z level=info msg=up\n\x1b[31mError:\x1b[0m no space left\n";
    write(&folder.at(RUN).join("logs/n1/microcluster.log"), log);
    edit(&folder.at(RUN).join("meta.json"), |meta| {
        meta["files"]["logs/n1/microcluster.log"] = json!(log.len());
        let wall_ns = meta["started_wall_ns"].as_u64().unwrap() + 20_000_000_000;
        meta["nodes"][0]["exits"] = json!([
            {"pid": 1028, "code": 1, "signal": null, "core": false, "wall_ns": wall_ns, "expected": false}
        ]);
    });
    folder.command(&format!("check ./{RUN}"), 1);
    for text in outputs(&folder) {
        assert!(text.contains(": Error: no space left."), "{text}");
        assert!(!text.contains("[31m"), "{text}");
    }
}

#[test]
fn a_stream_that_no_member_returns_is_told_with_the_product_s_answer() {
    let folder = unpacked("nats-stream-gone.tar.gz");
    folder.command(&format!("check --verify ./{RUN}"), 1);
    for text in outputs(&folder) {
        for words in ["No member returns the data.", "stream not found"] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
}

#[test]
fn an_exit_soon_after_a_start_is_told_with_the_kill_before_it_although_another_fault_is_in_force() {
    const SECOND_NS: u64 = 1_000_000_000;
    let folder = ghost();
    let mut ledger = read(&folder.at(RUN).join("ledger.jsonl"));
    // The run's only fault kills n4 until 11 s. Its copy kills n2 from 16 s to 26 s.
    for line in ledger.clone().lines().skip(1) {
        let mut step: Value = serde_json::from_str(&line.replace("n4", "n2")).unwrap();
        step["fault"] = json!(2);
        step["time_ns"] = json!(step["time_ns"].as_u64().unwrap() + 15 * SECOND_NS);
        if step["step"] != "triggered" {
            ledger += &format!("{step}\n");
        }
    }
    write(&folder.at(RUN).join("ledger.jsonl"), &ledger);
    edit(&folder.at(RUN).join("meta.json"), |meta| {
        meta["files"]["ledger.jsonl"] = json!(ledger.len());
        let wall_ns = meta["started_wall_ns"].as_u64().unwrap() + 20 * SECOND_NS;
        meta["nodes"][3]["exits"][1] =
            json!({"pid": 289, "code": 1, "wall_ns": wall_ns, "expected": false});
    });
    folder.command(&format!("check ./{RUN}"), 1);
    let [shown, ..] = outputs(&folder);
    let (_, story) = shown.split_once("A process on n4 died by itself").unwrap();
    let (story, _) = story.split_once("violated").unwrap();
    for words in ["n4 is killed", "n2 is killed"] {
        assert!(story.contains(words), "{words}: {story}");
    }
}

#[test]
fn a_daemon_that_does_not_start_again_is_told_with_its_own_error() {
    for text in outputs(&unpacked("failed-start.tar.gz")) {
        for words in [
            "n2 did not come back: Error: unmarshall info.yaml",
            "n2 exits with code 1, and does not run again.",
        ] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
}

#[test]
fn a_death_at_our_own_breakpoint_is_unknown_and_any_other_during_a_delay_is_invalid() {
    let folder = unpacked("killed-by-delay.tar.gz");
    // A stored failure is kept where a later check decides less.
    fs::remove_file(folder.at(RUN).join("verdict.json")).unwrap();
    folder.command(&format!("check ./{RUN}"), 2);
    for text in outputs(&folder) {
        assert!(
            text.contains("killed process 102 on n1 with a breakpoint"),
            "{text}"
        );
    }

    // The product's own breakpoint, under a name of the same length.
    let folder = unpacked("killed-by-delay.tar.gz");
    let log = folder.at(RUN).join("logs/n1/lxd.log");
    write(&log, read(&log).replace("debugCall32()", "main.halted()"));
    folder.command(&format!("check ./{RUN}"), 1);

    // The product dies once more, after it was started again.
    let folder = unpacked("killed-by-delay.tar.gz");
    edit(&folder.at(RUN).join("meta.json"), |meta| {
        let exits = meta["nodes"][0]["exits"].as_array_mut().unwrap();
        let wall_ns = exits[0]["wall_ns"].as_u64().unwrap() + 1_000_000_000;
        let second = json!({"pid": 289, "code": 2, "wall_ns": wall_ns, "expected": false});
        exits.insert(1, second);
    });
    folder.command(&format!("check ./{RUN}"), 1);
}

#[test]
fn a_node_that_catches_up_after_its_wipe_has_brought_no_member_back() {
    let folder = unpacked("late-joiner.tar.gz");
    folder.command(&format!("check ./{RUN}"), 0);

    // If n3 had listed n2 since its join, its empty list would have dropped n2.
    let folder = unpacked("late-joiner.tar.gz");
    let path = folder.at(RUN).join("views.jsonl");
    let text = read(&path);
    let mut views: Vec<Value> = text.lines().map(|line| line.parse().unwrap()).collect();
    let is_of_n3 = |view: &&mut Value| view["node"] == "n3" && view["label"] == "socket";
    let mut of_n3 = views.iter_mut().filter(is_of_n3);
    let first = of_n3.next().unwrap();
    let first_empty = of_n3.find(|view| view["members"] == json!([])).unwrap();
    // A swap keeps the size of the file, which the run has recorded.
    std::mem::swap(&mut first["members"], &mut first_empty["members"]);
    write(
        &path,
        views
            .iter()
            .map(|view| format!("{view}\n"))
            .collect::<Vec<_>>()
            .concat(),
    );
    let checked = stdout(&folder.command(&format!("check ./{RUN}"), 1));
    assert!(
        checked.contains("no-resurrection: resurrected"),
        "{checked}"
    );
}

#[test]
fn a_mistyped_command_in_a_procedure_is_not_blamed_on_the_product() {
    let folder = unpacked("mistyped-procedure.tar.gz");
    let checked = stdout(&folder.command(&format!("check ./{RUN}"), 2));
    assert!(checked.contains("etcdclt"), "{checked}");

    // The product's own failure, under a kind of the same length.
    let folder = unpacked("mistyped-procedure.tar.gz");
    let history = folder.at(RUN).join("history.jsonl");
    write(&history, read(&history).replace("nonsense", "not-sent"));
    folder.command(&format!("check ./{RUN}"), 1);
}

#[test]
fn a_read_that_differs_is_told_without_what_happened_long_before_it() {
    for text in outputs(&unpacked("read-differs.tar.gz")) {
        for words in ["11 on n1, but (none) on n3", "Not shown: 2 more steps"] {
            assert!(text.contains(words), "{words}: {text}");
        }
        for words in ["A join of n3 begins", "n2 is killed"] {
            assert!(!text.contains(words), "{words}: {text}");
        }
    }
}

#[test]
fn the_version_of_a_package_is_not_shown_for_a_program_that_a_folder_may_have_replaced() {
    for (build, expected) in [("mine.deb", "lxd 5.0.2-5+deb12u6 ·"), ("mine", "lxd ·")] {
        let folder = unpacked("read-differs.tar.gz");
        edit(&folder.at(RUN).join("meta.json"), |meta| {
            meta["system_versions"][format!("own build {build}")] = json!("0123456789ab");
        });
        let [shown, ..] = outputs(&folder);
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
}
