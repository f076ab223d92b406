//! What a stored folder would execute is shown, asked about on a terminal, and refused by `--untrusted`.

use std::{
    io::Write as _,
    net::TcpListener,
    process::{Command, Stdio},
};

use super::*;

/// A lab of machines refuses two jobs after the question and before any connection, so no test needs a node.
const REPLAY: &str = "replay copy --repeat 2 --jobs 2";
const PAST_THE_QUESTION: &str = "takes one run at a time";
const QUESTION: &str = "Go on? [y/N]";
const SCENARIO: &str = r#"title: t
constants: {what: rm -r /srv/precious}
steps: [{repeat: 1, steps: [{shell: "$what \e[2K", via: n1}]}]
reproduced: [{checker: crashes}]
"#;

/// Gives the run in `copy/` a scenario, an options file and a lab, whose SSH ports are the returned ones.
fn add_inputs(folder: &Folder) -> [TcpListener; 5] {
    let listeners = [(); 5].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let nodes = (1..).zip(&listeners).map(|(n, listener)| {
        let port = listener.local_addr().unwrap().port();
        format!("- {{name: n{n}, address: 192.0.2.{n}, host: 127.0.0.1, port: {port}}}\n")
    });
    let lab = format!(
        "provider: ssh\ndefaults: {{key: ../key, known_hosts: ../hosts}}\nnodes:\n{}",
        String::from_iter(nodes)
    );
    let options = "lxd: /opt/theirs\nstate_folder: /srv/my/own/files\nenvironment: {A: hunter2}\n";
    for (name, text) in [
        ("copy/scenario.yaml", SCENARIO),
        ("copy/lxd-options.yaml", options),
        ("copy/lab.yaml", &lab),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    for (name, input) in [("key", "id_ed25519"), ("hosts", "known_hosts")] {
        fs::copy(
            golden("released/inputs").join(input),
            folder.path().join(name),
        )
        .unwrap();
    }
    set_repeat(
        folder,
        "run --system lxd --scenario x --lxd-options x --lab x",
    );
    listeners
}

fn set_repeat(folder: &Folder, line: &str) {
    edit(folder, "copy/meta.json", |meta| {
        meta["repeat"] = line.split(' ').collect();
        meta["settings"] = json!({});
    });
}

/// A run that was recorded here and then moved to `copy/`.
fn own_run() -> Folder {
    let folder = Folder::new();
    call(&folder, &LOST_WRITE.replace("--nodes 2", "--nodes 5"), 1);
    fs::rename(folder.latest(), folder.path().join("copy")).unwrap();
    folder
}

/// Replaces `copy/` by a copy of all its files.
fn copy_anew(folder: &Folder) {
    let mut shell = Command::new("sh");
    shell.args(["-c", "mv copy old && cp -a old copy"]);
    assert!(shell.current_dir(folder.path()).status().unwrap().success());
}

/// Runs a command on a pseudo-terminal, and returns what that shows.
fn on_terminal(folder: &Folder, line: &str, typed: &str) -> String {
    let mut child = Command::new("script")
        .args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"])
        .env("PROGRAM", env!("CARGO_BIN_EXE_harness"))
        .env("SHELL", "/bin/sh")
        .env("HARNESS_RESULTS", ".")
        .env("HARNESS_STATE", folder.path().join("state"))
        .current_dir(folder.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut keyboard = child.stdin.take().unwrap();
    keyboard.write_all(typed.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    expect_code(&output, 254);
    stdout(&output)
}

#[track_caller]
fn expect_all(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn a_replay_lists_its_effects_and_asks_on_a_terminal_unless_recorded_here() {
    let folder = own_run();
    call(&folder, "replay copy --untrusted --dry-run", 0);
    let _nodes = add_inputs(&folder);
    let own = on_terminal(&folder, REPLAY, "n\n");
    expect_all(
        &own,
        &["was recorded here", "/opt/theirs", PAST_THE_QUESTION],
    );
    assert!(!own.contains(QUESTION) && !own.contains("hunter2"), "{own}");
    refused(&folder, "replay copy --untrusted", "nothing was run");

    copy_anew(&folder);
    let listed = stderr(&call(&folder, REPLAY, 254));
    expect_all(
        &listed,
        &[
            "copy was not recorded here. As root on the machines n1, n2",
            r"runs on n1: $what \u001b[2K",
            "rm -r /srv/precious",
            "runs the system with lxd: /opt/theirs",
            "deletes the folder /srv/my/own/files",
            "hunter2",
            "192.0.2.5",
            PAST_THE_QUESTION,
        ],
    );
    for (flags, typed, is_asked, goes_on) in [
        ("", "\n", true, false),
        ("", "y\n", true, true),
        ("2>&1 | cat; exit 254", "no\n", true, false),
        ("--yes", "n\n", false, true),
        ("--untrusted", "y\n", false, false),
    ] {
        let shown = on_terminal(&folder, &format!("{REPLAY} {flags}"), typed);
        assert_eq!(
            (shown.contains(QUESTION), shown.contains(PAST_THE_QUESTION)),
            (is_asked, goes_on),
            "{shown}"
        );
    }
    let dry = stderr(&call(&folder, "replay copy --dry-run --lab none", 0));
    expect_all(&dry, &["root of this machine", "/opt/theirs"]);
    assert!(!dry.contains("takes over"), "{dry}");
}

#[test]
fn inputs_that_only_a_scenario_or_the_repeat_line_names_are_refused_too() {
    let folder = with_copy(&golden("killed-joiner"));
    call(&folder, "replay copy --untrusted --dry-run", 0);
    fs::write(folder.path().join("o.yaml"), "program: /opt/theirs").unwrap();
    let scenario = "title: t\nreproduced: [{checker: crashes}]\nsuites:\n  trixie:\n    options: {microcluster-options: o.yaml, with-file: theirs.deb}";
    fs::write(folder.path().join("copy/scenario.yaml"), scenario).unwrap();
    set_repeat(
        &folder,
        "run --system microcluster --suite trixie --scenario x",
    );
    let message = stderr(&call(
        &folder,
        "replay copy --untrusted --with-file none",
        254,
    ));
    expect_all(&message, &["/opt/theirs", "theirs.deb", "nothing was run"]);
}

#[test]
fn shrink_resumed_campaigns_and_sweeps_and_foreign_ledgers_are_refused_too() {
    let folder = own_run();
    let _nodes = add_inputs(&folder);
    set_repeat(&folder, "run --system lxd --lxd-options x --lab x");
    let is_refused = |line: &str, effect: &str| {
        let message = stderr(&call(&folder, &format!("{line} --untrusted"), 254));
        expect_all(&message, &[effect, "nothing was run"]);
    };
    is_refused("shrink copy", "/opt/theirs");

    let campaign = "matrix: {system: sim, workload: set, time-limit: 200ms}";
    fs::write(folder.path().join("c.yaml"), campaign).unwrap();
    call(&folder, "campaign c.yaml", 0);
    call(&folder, "campaign --resume latest --untrusted", 0);
    edit(&folder, "campaigns/latest/plan.json", |plan| {
        plan["configurations"][0]["options"] =
            json!({"system": "lxd", "scenario": "copy/scenario.yaml"})
    });
    is_refused("campaign --resume latest", "rm -r /srv/precious");

    let journal = fs::read_to_string(golden("released/sweep/sweep.jsonl")).unwrap();
    let config = r#""system_config":{"lxd":{"lxd":"/opt/theirs"}},"suite""#;
    fs::create_dir(folder.path().join("sweep")).unwrap();
    let journal = journal.replacen(r#""suite""#, config, 1);
    fs::write(folder.path().join("sweep/sweep.jsonl"), journal).unwrap();
    is_refused(
        "sweep --resume sweep",
        "runs the system with lxd: /opt/theirs",
    );

    fs::create_dir(folder.path().join("killed")).unwrap();
    let ledger = golden("released/ledgers/disk/ledger.jsonl");
    fs::copy(ledger, folder.path().join("killed/ledger.jsonl")).unwrap();
    is_refused("lab heal --run killed", "runs on n2: ");
}
