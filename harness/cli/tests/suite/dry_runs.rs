//! A dry run says what a run would do, and refuses what a run could not.

use crate::support::{Folder, expect_code, harness, stderr, stdout};

/// Returns all that the dry run prints.
#[track_caller]
fn dry_run(line: &str, code: i32) -> String {
    let folder = Folder::new();
    let mut command = harness();
    command.args(line.split(' ')).arg("--dry-run");
    command
        .current_dir(folder.path())
        .env("HARNESS_STATE", folder.path());
    let output = command.output().unwrap();
    expect_code(&output, code);
    stdout(&output) + &stderr(&output)
}

#[test]
fn a_word_for_a_node_is_explained_and_a_name_is_not() {
    let text = dry_run("run --nemesis kill:follower,partition:first,pause:n2", 0);
    for line in [
        "kill follower: one voter that is not the leader\n",
        "which forms a new cluster, against all others\n",
        "pause n2: these nodes\n",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
}

#[test]
fn an_archive_that_is_not_there_is_refused_wherever_an_image_is_named() {
    for line in [
        "run --system etcd --image none.tar",
        "run --system etcd --image example.org/etcd:1 --workload membership --upgrade-to none.tar",
        "explore --system etcd --image none.tar",
        "explore --system etcd --image example.org/etcd:1 --base-image none.tar",
    ] {
        let text = dry_run(line, 254);
        assert!(text.contains("none.tar is not there"), "{line}: {text}");
    }
    // The nodes' image may have it still.
    let digest = "0".repeat(64);
    dry_run(
        &format!("run --system etcd --image none.tar@sha256:{digest}"),
        0,
    );
}

#[test]
fn faults_that_exclude_each_other_are_refused_if_they_must_meet_and_warned_of_if_they_may() {
    for (nemesis, code, expected) in [
        ("stall-io:n1,lose-writes:n1+n2", 254, Some("would overlap")),
        (
            "stall-io:leader,lose-writes:all",
            254,
            Some("would overlap"),
        ),
        (
            "stall-io:leader,lose-writes:leader",
            0,
            Some("cannot overlap"),
        ),
        ("stall-io,lose-writes", 0, Some("cannot overlap")),
        ("slow:majority,rate:majority", 254, Some("would overlap")),
        ("stall-io:n1,lose-writes:n2", 0, None),
        ("stall-io:n1@at=1s,lose-writes:n1@at=20s", 0, None),
        ("stall-io:all,slow:all", 0, None),
    ] {
        let text = dry_run(&format!("run --data-layer --nemesis {nemesis}"), code);
        match expected {
            Some(words) => assert!(text.contains(words), "{nemesis}: {text}"),
            None => assert!(!text.contains("overlap"), "{nemesis}: {text}"),
        }
    }
}

#[test]
fn a_flag_for_the_build_of_a_checkout_is_not_ignored_in_silence() {
    let text = dry_run("run --build-command make", 0);
    assert!(text.contains("--build-command has no effect"), "{text}");
    let text = dry_run("run --build-command make --source .", 0);
    assert!(!text.contains("has no effect"), "{text}");
}

/// A description in a new folder, and the flag that names it.
fn description() -> (Folder, String) {
    let folder = Folder::new();
    let file = folder.path().join("api.yaml");
    let paths = "{/ring/leave: {post: {}}, '/disks/{name}': {delete: {}}}";
    std::fs::write(&file, format!("{{openapi: 3.0.3, paths: {paths}}}")).unwrap();
    (folder, format!("--api-file {}", file.display()))
}

#[test]
fn the_routes_that_would_be_sent_are_listed() {
    let (_folder, flag) = description();
    let command = format!("run --system lxd --workload api {flag}");
    let text = dry_run(&command, 0);
    for lines in [
        "a dangerous one:\n  POST /ring/leave\n",
        "api, never sent:\n  DELETE /disks/{name}: the harness cannot create its object\n",
        "cannot create:\n  /disks/{}\n",
    ] {
        assert!(text.contains(lines), "{lines} in {text}");
    }
    let json = dry_run(&format!("{command} --json"), 0);
    assert!(
        json.contains(r#""cluster_writes":["POST /ring/leave"]"#),
        "{json}"
    );
}

#[test]
fn a_description_is_not_ignored_in_silence() {
    let (_folder, flag) = description();
    for (workload, is_ignored) in [
        ("--workload membership", true),
        ("--workload api", false),
        ("--data-workload api", false),
    ] {
        let text = dry_run(&format!("run --system lxd {workload} {flag}"), 0);
        assert_eq!(
            text.contains("--api-file has no effect"),
            is_ignored,
            "{text}"
        );
    }
}
