//! Folders that were damaged, interrupted or left by a full disk.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use harness_run::{integrity, store::RunFolder};

use super::*;

/// A run of the released version, with views and logs.
const WHOLE: &str = "runs/dqlite-membership-kill+partition/20261218T045003Z-6cee";
const ASSERTION: &str = "dqlite: src/replication.c:1: apply: Assertion `index > 0' failed.\n";

/// A valid copy of [`WHOLE`], as it was stored or with the lengths that a run records today.
fn whole(with_lengths: bool, prepare: impl FnOnce(&Path)) -> (Folder, PathBuf) {
    let folder = Folder::new();
    let run = folder.at(WHOLE);
    copy(&golden("released").join(WHOLE), &run);
    // Its kill was not observed.
    set_meta(&run, "nemesis", json!(["partition"]));
    prepare(&run);
    if with_lengths {
        let lengths = integrity::lengths(&RunFolder::at(&run)).unwrap();
        set_meta(&run, "files", json!(lengths));
    }
    (folder, run)
}

fn set_meta(run: &Path, key: &str, value: Value) {
    edit(&run.join("meta.json"), |meta| meta[key] = value);
}

fn remove(run: &Path, name: &str) {
    fs::remove_file(run.join(name)).unwrap();
}

/// Keeps the first half of the lines.
fn cut(run: &Path, name: &str) {
    let text = read(&run.join(name));
    let kept = text.split_inclusive('\n').take(text.lines().count() / 2);
    write(&run.join(name), String::from_iter(kept));
}

fn compress(run: &Path, name: &str) {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(read(&run.join(name)).as_bytes()).unwrap();
    write(&run.join(format!("{name}.gz")), packed.finish().unwrap());
    remove(run, name);
}

fn append(run: &Path, name: &str, text: &str) {
    write(&run.join(name), read(&run.join(name)) + text);
}

/// Asserts that `check` says unknown, names the damage, and leaves the stored verdict.
#[track_caller]
fn expect_unknown(folder: &Folder, run: &Path, named: &str) {
    let stored = fs::read(run.join("verdict.json")).ok();
    let output = folder.command(&format!("check --verify --json {}", run.display()), 2);
    let judged: Value = serde_json::from_slice(&output.stdout).unwrap();
    let gaps = crate::support::checker(&judged, "completeness")["notes"].to_string();
    assert!(gaps.contains(named), "{named}: {gaps}");
    if let Some(stored) = stored {
        assert!(
            stored == fs::read(run.join("verdict.json")).unwrap(),
            "{named}"
        );
        assert!(stderr(&output).contains("is kept"), "{named}");
    }
}

#[test]
fn damage_is_unknown_and_named_and_keeps_the_stored_verdict() {
    type Harm = fn(&Path);
    let table: [(&str, Harm); 14] = [
        ("history.jsonl", |run| remove(run, "history.jsonl")),
        ("history.jsonl", |run| cut(run, "history.jsonl")),
        ("history.jsonl", |run| {
            cut(run, "history.jsonl");
            remove(run, "verdict.json");
        }),
        ("views.jsonl", |run| remove(run, "views.jsonl")),
        ("views.jsonl", |run| cut(run, "views.jsonl")),
        ("views.jsonl", |run| {
            let views = run.join("views.jsonl");
            write(&views, read(&views).trim_end_matches("}\n"));
        }),
        ("ledger.jsonl", |run| remove(run, "ledger.jsonl")),
        ("ledger.jsonl", |run| write(&run.join("ledger.jsonl"), "")),
        ("logs/n2", |run| remove(run, "logs/n2/dqlite.log")),
        ("logs/n2/dqlite.log", |run| {
            compress(run, "logs/n2/dqlite.log")
        }),
        ("logs", |run| cut(run, "logs/n2/dqlite.log")),
        ("phases", |run| set_meta(run, "phases", json!([]))),
        ("banc", |run| set_meta(run, "workload", json!("banc"))),
        ("lxdd", |run| set_meta(run, "system", json!("lxdd"))),
    ];
    for with_lengths in [false, true] {
        whole(with_lengths, |_| {}).0.command("check 6cee", 0);
        for (named, harm) in table {
            let (folder, run) = whole(with_lengths, |_| {});
            harm(&run);
            expect_unknown(&folder, &run, named);
        }
    }
}

/// With the default in place of the malformed value, each of these runs would be valid.
#[test]
fn a_malformed_key_of_the_record_is_named_and_nothing_is_judged_by_its_default() {
    for (key, value, checker) in [
        ("settle_ms", json!("14s"), "no-ghost"),
        ("recovery_timeout_ms", json!(-1), "availability"),
        ("initial_members", json!(["n1", 2]), "no-ghost"),
    ] {
        let (folder, run) = whole(true, |run| {
            edit(&run.join("meta.json"), |meta| {
                meta["workload_options"][key] = value
            });
        });
        expect_unknown(
            &folder,
            &run,
            &format!("meta.json has a bad workload_options.{key}"),
        );
        let output = folder.command("check --json 6cee", 2);
        let judged: Value = serde_json::from_slice(&output.stdout).unwrap();
        let verdict_of = |name| &crate::support::checker(&judged, name)["verdict"];
        assert_eq!(verdict_of(checker), "unknown", "{key}");
        assert_eq!(verdict_of("logs"), "valid", "{key}");
    }
}

#[test]
fn a_key_of_the_record_that_this_harness_does_not_know_is_no_damage() {
    let (folder, _) = whole(true, |run| {
        edit(&run.join("meta.json"), |meta| {
            meta["workload_options"]["tickets"] = json!({"sold": 3})
        });
    });
    folder.command("check 6cee", 0);
}

#[test]
fn a_witness_in_a_log_outlasts_that_log_and_the_loss_of_others() {
    for with_lengths in [false, true] {
        let (folder, run) = whole(with_lengths, |run| {
            append(run, "logs/n2/dqlite.log", ASSERTION)
        });
        folder.command("check 6cee", 1);
        remove(&run, "logs/n3/dqlite.log");
        cut(&run, "views.jsonl");
        folder.command("check 6cee", 1);
        compress(&run, "logs/n2/dqlite.log");
        expect_unknown(&folder, &run, "logs/n2/dqlite.log");
        assert_eq!(folder.listed("--failed"), "6cee");
    }
}

#[test]
fn unknown_replaces_a_verdict_only_if_that_is_removed() {
    // This run was stored without its logs.
    let folder = Folder::with_runs();
    assert!(stderr(&folder.command("check 5a3b", 2)).contains("remove verdict.json"));
    assert_eq!(folder.listed("--verdict valid"), "5a3b");
    remove(&folder.at(VALID), "verdict.json");
    folder.command("check 5a3b", 2);
    assert_eq!(folder.listed("--verdict unknown"), "5a3b");
}

#[test]
fn a_run_records_its_files_and_checkers() {
    let folder = Folder::new();
    folder.command("run --system sim --workload bank --time-limit 1", 0);
    let (run, meta) = (folder.latest(), folder.json("meta.json"));
    let history = read(&run.join("history.jsonl"));
    assert_eq!(meta["files"]["history.jsonl"], history.len());
    let judged = column(&folder.json("verdict.json")["results"], "checker");
    assert_eq!(column(&meta["checkers"], "name"), judged);

    // Healing appends to the ledger.
    append(&run, "ledger.jsonl", "\n");
    folder.command("check latest", 0);
    write(&run.join("history.jsonl"), "");
    expect_unknown(&folder, &run, "history.jsonl has 0 bytes");
    write(&run.join("history.jsonl"), history);

    let bank = judged.iter().position(|name| name == "bank").unwrap();
    let with = |key: &str, value: Value| {
        let mut checkers = meta["checkers"].clone();
        checkers[bank][key] = value;
        set_meta(&run, "checkers", checkers);
    };
    with("name", json!("of-the-future"));
    expect_unknown(&folder, &run, "of-the-future");
    with("options", json!({"total": 1}));
    folder.command("check latest", 1);
}

#[test]
fn an_export_is_judged_as_its_run() {
    let key = "-----BEGIN EC PRIVATE KEY-----\nAAAAAAAAAAAAAAAAAAAAAAAAAAA\nAAA=\n-----END EC PRIVATE KEY-----\n";
    for with_lengths in [false, true] {
        let (folder, run) = whole(with_lengths, |run| {
            append(run, "logs/n2/dqlite.log", key);
            write(&run.join("logs/n2/rotated.log"), "older\n");
            compress(run, "logs/n2/rotated.log");
        });
        folder.command("check 6cee", 0);
        for code in [0, 2] {
            let exported = folder.answer(&format!("export 6cee -o {code}.tar.gz"));
            assert!(exported["left_out"]["logs/n2/rotated.log.gz"].is_string());
            let archive = fs::File::open(folder.at(&format!("{code}.tar.gz"))).unwrap();
            let elsewhere = Folder::new();
            let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
            archive.unpack(elsewhere.path()).unwrap();
            elsewhere.command(
                &format!("check {}", exported["run"].as_str().unwrap()),
                code,
            );
            cut(&run, "history.jsonl");
        }
    }
}

#[test]
fn a_malformed_verdict_is_made_again() {
    let (folder, run) = whole(false, |_| {});
    for (command, content) in [("check", ""), ("report", ""), ("check", "{\"verdict\":")] {
        write(&run.join("verdict.json"), content);
        assert!(stdout(&folder.command("list", 0)).contains("`harness check`"));
        assert_eq!(folder.answer("show 6cee")["verdict"], "valid");
        folder.command(&format!("{command} 6cee"), 0);
        assert_eq!(folder.listed("--verdict valid"), "6cee");
    }
}

#[test]
fn prune_removes_what_a_full_disk_left() {
    let folder = Folder::with_runs();
    let at = |suffix: &str| folder.at(&format!("runs/sim-set-none/20261219T000000Z-{suffix}"));
    fs::create_dir_all(at("aaaa")).unwrap();
    for name in ["running", ".origin", "lab.yaml", ".meta.json.7.tmp"] {
        write(&at("bbbb").join(name), "7");
    }
    write(&at("cccc").join("notes.txt"), "mine");
    fs::create_dir_all(at("dddd")).unwrap();
    let _starting = mark_running(&at("dddd"));
    fs::create_dir_all(at("mine")).unwrap();
    write(&folder.at(VALID).join("meta.json"), "");
    folder.command("prune --keep 4", 0);
    assert_eq!(folder.listed(""), "mine dddd cccc 04c9 5a3b 0263");
    folder.command("prune --keep 1h", 0);
    assert_eq!(folder.listed(""), "mine dddd cccc");
}

#[test]
fn an_interrupted_run_is_marked_wherever_its_verdict_is_shown() {
    let folder = Folder::with_runs();
    let campaign = "options: {system: sim, time-limit: 1}\nseeds: 1\nmatrix: [{workload: set}]\n";
    write(&folder.at("c.yaml"), campaign);
    folder.command("campaign c.yaml", 0);
    let run = folder.latest();
    set_meta(&run, "interrupted", json!(true));
    for (line, code) in [("list -n 1", 0), ("show", 0), ("check latest latest", 130)] {
        assert!(
            stdout(&folder.command(line, code)).contains("INTERRUPTED"),
            "{line}"
        );
    }
    let checked = stdout(&folder.command("check latest --json", 130));
    let compared = folder.answer("compare 04c9 latest -o page.html");
    for answer in [
        &folder.answer("list")[0],
        &folder.index()["runs"][0],
        &folder.answer("show"),
        &serde_json::from_str(&checked).unwrap(),
        &compared["b"],
    ] {
        assert_eq!(answer["interrupted"], true, "{answer}");
    }
    assert_eq!(folder.answer("list")[1]["interrupted"], false);
    assert!(
        stdout(&folder.command("compare 5a3b latest", 0)).contains("valid → valid (interrupted)")
    );
    let stamp = "<span class=\"stamp\">interrupted</span>";
    for (file, mark) in [
        (folder.at("page.html"), stamp),
        (run.join("report.html"), stamp),
        (run.join("summary.md"), "valid: interrupted"),
        (
            run.join("junit.xml"),
            "<property name=\"interrupted\" value=\"true\"",
        ),
    ] {
        assert!(read(&file).contains(mark), "{}", file.display());
    }
    let mut report = harness();
    report
        .current_dir(folder.path())
        .env("HARNESS_RESULTS", ".");
    let output = report
        .args(["campaign", "report", "latest", "--json"])
        .output()
        .unwrap();
    let counted = &serde_json::from_slice::<Value>(&output.stdout).unwrap()["runs"][0];
    assert_eq!(counted["verdict"], Value::Null);
    assert_eq!(counted["reason"], "the run was interrupted");

    set_meta(&folder.at(VALID), "interrupted", json!(true));
    let compared = folder.answer("compare 04c9 5a3b");
    assert_eq!(column(&compared["undecided"], "id"), [CRASH_ID]);
}
