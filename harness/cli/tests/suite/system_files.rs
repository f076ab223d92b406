//! Systems from files, without nodes: what is refused, what is read alike, and what `harness system` writes.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

use serde_json::Value;

use crate::support::{Folder, expect_code, harness, stderr, stdout};

const FILE: &str = "\
name: mine
program: mined
options: {beat: 100}
start: mined --name {node} --beat {beat}
write: mine put
join:
  - {at: via, run: \"mine add {node}\", capture: {token: 'token (\\w+)'}}
  - start: true
remove:
  - run: mine leave {token}
sources:
  - {run: mine list, pattern: '(?<name>n\\d+)'}
";

fn within(folder: &Folder, arguments: &[&str]) -> Output {
    let mut command = harness();
    command
        .current_dir(folder.path())
        .env("HARNESS_STATE", folder.path());
    command
        .env_remove("HARNESS_LAB")
        .env_remove("HARNESS_SUITE");
    command.args(arguments).output().unwrap()
}

fn dry_run(folder: &Folder, options: &[&str]) -> Output {
    within(
        folder,
        &[
            &["run", "--system=mine.yaml", "--dry-run", "--json"],
            options,
        ]
        .concat(),
    )
}

fn with_file(text: &str) -> Folder {
    let folder = Folder::new();
    fs::write(folder.path().join("mine.yaml"), text).unwrap();
    folder
}

#[test]
fn an_error_names_file_line_and_field() {
    for (old, new, expected) in [
        (
            "{beat}",
            "{baet}",
            "mine.yaml:4:1: start: {baet} has no value in form, unless a step sets it; did you mean {beat}?",
        ),
        (
            "{beat}",
            "{token}",
            "mine.yaml:4:1: start: {token} has no value in form",
        ),
        (
            "name: mine",
            "name: ../up",
            "mine.yaml:1:1: name: is not a plain name",
        ),
        (
            "name: mine",
            "name: dqlite",
            "mine.yaml:1:1: name: is taken",
        ),
        (
            "write:",
            "settings: [set: {baet: 5}]\nwrite:",
            "settings[0].set.baet: is no option",
        ),
        (
            "write:",
            "settings: [{set: {beat: 5}, model: strict}]\nwrite:",
            "settings[0].model: no model is called",
        ),
        (
            "write:",
            "digests: {sum: 'mine sum {baet}'}\nwrite:",
            "digests.sum: {baet} has no value",
        ),
        (
            "write:",
            "cold-start: {position: mine last, steps: []}\nwrite:",
            "cold-start.steps: never starts the server",
        ),
        ("write:", "wriet:", "mine.yaml:5:1:"),
        ("(\\w+)'", "\\w+'", "join[0].capture.token: has 0 groups"),
        (
            "(\\w+)'",
            "(\\w+'",
            "join[0].capture.token: is not a regular expression",
        ),
        (
            "  - start: true\n",
            "",
            "mine.yaml:6:1: join: never starts the server",
        ),
        (
            "  - start: true\n",
            "  - {}\n",
            "mine.yaml:8:5: join[1]: a step has one of",
        ),
        (
            "at: via",
            "at: leader",
            "join[0].at: needs the file's leader",
        ),
        ("?<name>", "?<nom>", "sources[0].pattern: needs groups"),
        (
            "write:",
            "files: [../x]\nwrite:",
            "files[0]: leaves the system's folder",
        ),
        (
            "write:",
            "files: [client.py]\nwrite:",
            "mine/client.py: there is no such file",
        ),
        (
            "write:",
            "data: [/var/lib]\nwrite:",
            "data[0]: /var/lib is not an absolute path at least",
        ),
        (
            "write:",
            "packages: [--force]\nwrite:",
            "packages: `--force` is not the name of a Debian package",
        ),
        (
            "write:",
            "client: {run: x, workloads: [sets]}\nwrite:",
            "client.workloads[0]: there is no workload",
        ),
    ] {
        let output = dry_run(&with_file(&FILE.replacen(old, new, 1)), &[]);
        expect_code(&output, 254);
        assert!(
            stderr(&output).contains(expected),
            "{expected}\n{}",
            stderr(&output)
        );
    }
}

#[test]
fn a_file_that_would_take_long_or_much_memory_is_refused() {
    let numbered = |count, line: fn(usize) -> String| String::from_iter((0..count).map(line));
    let long = FILE.replace("100", &"x".repeat(40_000));
    let steps = |steps: &str| format!("{long}force-remove:\n{steps}");
    let doubling = numbered(60, |n| {
        format!("  - set: {{v{}: '{{v{n}}}{{v{n}}}'}}\n", n + 1)
    });
    let too_long = "with their values inserted, the commands have more than 16 MiB";
    for (text, field, expected) in [
        (
            steps(&format!("  - run: x{}", "{beat}".repeat(40_000))),
            "force-remove[0]",
            too_long,
        ),
        (
            steps(&format!("  - set: {{v0: x}}\n{doubling}")),
            "force-remove[",
            too_long,
        ),
        (
            format!(
                "{long}lists: {{all: {{of: nodes, each: '{{beat}}'}}}}\nwipe: x{}",
                "{all}".repeat(50)
            ),
            "wipe",
            too_long,
        ),
        (
            steps(&"  - run: x\n".repeat(30_000)),
            "force-remove",
            "more than 10000 steps",
        ),
        (
            FILE.replace("beat: 100", &numbered(30_000, |n| format!("o{n}: x, "))),
            "options",
            "more than 1000 values",
        ),
        (
            format!(
                "{FILE}crashes:\n{}",
                numbered(20_000, |n| format!("  a{n}: x\n"))
            ),
            "crashes",
            "more than 1000 patterns",
        ),
        (
            format!("{FILE}files: [pipe]"),
            "files[0]",
            "is not a regular file",
        ),
    ] {
        let folder = with_file(&text);
        fs::create_dir(folder.path().join("mine")).unwrap();
        let pipe = folder.path().join("mine/pipe");
        assert!(Command::new("mkfifo").arg(pipe).status().unwrap().success());
        let output = dry_run(&folder, &[]);
        expect_code(&output, 254);
        let error = stderr(&output);
        assert!(error.contains(field) && error.contains(expected), "{error}");
    }
    let folder = with_file(&FILE.replace("{beat}", &"{beat}".repeat(1_000)));
    expect_code(&dry_run(&folder, &[]), 0);
    let output = dry_run(&folder, &[&format!("--set=beat={}", "x".repeat(40_000))]);
    expect_code(&output, 254);
    assert!(stderr(&output).contains(too_long));
}

#[test]
fn the_disk_of_ovsdb_is_read_without_its_truncated_entries() {
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../workloads/systems/ovsdb/servers.awk"
    );
    let head = "prev_index: 4,prev_servers: a,index: 6,servers: a b,index: 9,servers: b";
    for (later, expected) in [
        ("commit_index: 7,index: 10", "servers: b"),
        ("index: 9", "servers: a b"),
        ("index: 8,index: 9,index: 10", "servers: a b"),
        ("index: 9,servers: a b c", "servers: a b c"),
        ("index: 5", "prev_servers: a"),
    ] {
        let folder = Folder::new();
        let log = folder.path().join("log");
        fs::write(&log, format!("{head},{later}").replace(',', "\n ")).unwrap();
        let output = Command::new("awk").args(["-f", script]).arg(log).output();
        assert_eq!(stdout(&output.unwrap()).trim(), expected, "{later}");
    }
}

#[test]
fn what_the_file_leaves_out_is_not_offered() {
    let folder = with_file(FILE);
    let output = dry_run(&folder, &["--set=beat=5"]);
    expect_code(&output, 0);
    let run: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(run["settings"]["skip-operations"]["value"], "list,add,read");
    assert_eq!(run["config"]["system_file"]["options"]["beat"], "5");
    for (option, expected) in [
        ("--workload=set", "mine does not offer set"),
        ("--nemesis=leader-transfer", "leader-transfer"),
        ("--set=baet=5", "did you mean beat?"),
    ] {
        let output = dry_run(&folder, &[option]);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(expected), "{}", stderr(&output));
    }
}

#[test]
fn processes_and_what_names_them_are_checked_before_the_lab() {
    // The text to replace, its replacement, the command, and a part of the error.
    let cases = "\
        name: proxy | name: server | run | processes[1].name: is the name of another
        nodes: 3- | nodes: 3-2 | run | processes[1].nodes: is no list of positions
        nodes: 3- | nodes: 4 | run --nodes=5 | node 5 of 5 runs none of them
        user: nobody | user: a;b | run | processes[1].user: is no user's name
        files: [tools] | start: x | run | start: stands beside processes
        files: [tools] | form: [{start: true, process: server}] | run | form: never starts proxy
        process: server | process: serve | run | lists.peers.process: is not among the file's processes; there are server, proxy
        {node}\\n | {nod} | run | processes[1].config-once.starts: {nod} has no value
        files: [tools] | files: [tools/empty] | run | files[0]: has no files
        | | run --nodes=2 | they need 3 nodes
        | | run --nemesis=kill/process=prox | write server or proxy
        | | run --nemesis=kill/process=proxy:n1 | n1 does not run it; name n3, n4 or n5
        | | run --nemesis=partition/process=proxy | acts on a whole node
        | | run --only=restart:n9 | there is no node
        | | sweep --only=join | has fixed members; write form or restart
        | | sweep --only=restart --nemesis=kill/process=x | has no process";
    for case in cases.lines() {
        let parts = Vec::from_iter(case.split('|').map(str::trim));
        let folder = with_file(&include_str!("live/proxied.yaml").replacen(parts[0], parts[1], 1));
        fs::create_dir_all(folder.path().join("mine/tools/empty")).unwrap();
        fs::write(folder.path().join("mine/tools/key"), [0xff, 0]).unwrap();
        let words = Vec::from_iter(
            parts[2]
                .split(' ')
                .chain(["--system=mine.yaml", "--dry-run"]),
        );
        let output = within(&folder, &words);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(parts[3]), "{}", stderr(&output));
    }
}

#[test]
fn files_from_windows_give_the_same_system() {
    let stored = |saved: fn(&str) -> String| {
        let folder = with_file(&saved(&format!("{FILE}files: [a.sh]\n")));
        fs::create_dir(folder.path().join("mine")).unwrap();
        fs::write(folder.path().join("mine/a.sh"), saved("#!/bin/sh\necho\n")).unwrap();
        let run: Value = serde_json::from_slice(&dry_run(&folder, &[]).stdout).unwrap();
        run["config"]["system_file"]["files"].clone()
    };
    assert_eq!(
        stored(|text| format!("\u{feff}{}", text.replace('\n', "\r\n"))),
        stored(str::to_owned)
    );
}

#[test]
fn new_writes_a_well_formed_system_and_replaces_nothing() {
    for from in [
        &[][..],
        &["--from=etcd"],
        &["--from=ovsdb"],
        &["--from=nats"],
        &["--from=valkey"],
    ] {
        let folder = Folder::new();
        let new = || within(&folder, &[&["system", "new", "mine"], from].concat());
        expect_code(&new(), 0);
        expect_code(&dry_run(&folder, &["--workload=set"]), 0);
        let client = folder.path().join("mine/client.py");
        fs::write(&client, "edited").unwrap();
        fs::remove_file(folder.path().join("mine.yaml")).unwrap();
        expect_code(&new(), 254);
        assert_eq!(fs::read_to_string(client).unwrap(), "edited");
    }
}

#[test]
fn the_published_schemas_are_those_of_the_binary() {
    for kind in ["system", "scenario", "campaign", "lab", "known"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../schemas/{kind}.json"));
        let printed = stdout(&within(&Folder::new(), &["system", "schema", kind]));
        assert!(
            printed == fs::read_to_string(&path).unwrap(),
            "run: harness system schema {kind} > {}",
            path.display()
        );
    }
}

const COMPACT: &str = "\
procedures:
  compact:
    steps: [{run: mine compact, capture: {size: '(\\d+)'}}]
    evidence: {run: 'mine size {size}', shows: smaller}
";

#[test]
fn a_wrong_image_or_procedure_is_refused_with_its_place() {
    let procedure = |old, new| COMPACT.replace(old, new);
    for (added, expected) in [
        (
            "image: https://example.org/db\n".to_owned(),
            "mine.yaml:13:1: image: is not the name of an image",
        ),
        (
            "image: me:hunter2@example.org/db\n".to_owned(),
            "image: is not the name of an image",
        ),
        (
            "image: db\ndata: [/srv]\n".to_owned(),
            "data[0]: is no folder of the product",
        ),
        (
            procedure("compact:", "join:"),
            "mine.yaml:14:3: procedures.join: is the name of an operation",
        ),
        (
            procedure("compact:", "Compact:"),
            "procedures.Compact: is not a plain name",
        ),
        (
            procedure("{size}", "{sise}"),
            "procedures.compact.evidence.run: {sise} has no value",
        ),
        (
            procedure("smaller", "'.*'"),
            "procedures.compact.evidence.shows: matches even no output",
        ),
        (
            procedure("[{run", "[stop: true, {run"),
            "procedures.compact.steps",
        ),
    ] {
        let output = dry_run(&with_file(&format!("{FILE}{added}")), &[]);
        expect_code(&output, 254);
        let error = stderr(&output);
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn a_dry_run_asks_no_registry() {
    let registry = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    registry.set_nonblocking(true).unwrap();
    let image = format!("{}/mine:1", registry.local_addr().unwrap());
    let folder = with_file(&format!("{FILE}image: {image}\n"));
    expect_code(&dry_run(&folder, &[&format!("--upgrade-to={image}.1")]), 0);
    assert!(registry.accept().is_err());
}

#[test]
fn a_data_workload_takes_only_the_procedures_of_the_file() {
    let folder = with_file(&format!(
        "{FILE}{COMPACT}client: {{run: x, workloads: [lock]}}\n"
    ));
    for workload in ["--workload=lock", "--workload=membership"] {
        expect_code(&dry_run(&folder, &[workload, "--changes=compact"]), 0);
    }
    let output = dry_run(&folder, &["--workload=lock", "--changes=lose"]);
    expect_code(&output, 254);
    assert!(
        stderr(&output).contains("membership"),
        "{}",
        stderr(&output)
    );
}
