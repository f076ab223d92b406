//! `sweep --dry-run`, and the flags that `sweep`, `trace` and `explore` share with `run`. Needs no lab.

use serde_json::{Value, json};

use crate::{
    released::frozen::CommandLine,
    support::{stderr, stdout},
};

fn command(line: &str) -> CommandLine {
    CommandLine::of(&Vec::from_iter(line.split(' ')))
}

fn plan(line: &str) -> Value {
    command(&format!("{line} --dry-run --json")).json()
}

#[test]
fn a_sweep_takes_the_flags_of_a_run() {
    let flags = "--system lxd --only join --initial 4 --nemesis kill:leader --interval 7s --change-timeout 50s --sample-interval 2s --max-voters 5";
    let (run, sweep) = (
        plan(&format!("run {flags}")),
        plan(&format!("sweep {flags}")),
    );
    for flag in flags.split("--").skip(1) {
        let (name, value) = flag.trim().split_once(' ').unwrap();
        for taken in [&run["settings"][name]["value"], &sweep["options"][name]] {
            assert_eq!(taken.to_string().trim_matches('"'), value, "{name}");
        }
    }
    let explored = plan("explore --change-timeout 50s --nemesis pause");
    assert!(
        explored["options"]
            .as_array()
            .unwrap()
            .contains(&json!("change-timeout 50s"))
    );
    assert_eq!(explored["faults"], json!(["pause"]));
}

#[test]
fn older_flags_keep_their_meaning() {
    for (old, new) in [
        ("sweep --op join --victim joiner", "sweep --only join"),
        (
            "sweep --op remove --victim leader --fault pause+partition --members 3 --op-timeout 9s --fault-on 3s --no-mends",
            "sweep --only remove --nemesis pause+partition:leader --initial 3 --change-timeout 9s --interval 3s --no-repairs",
        ),
        (
            "sweep --op failed-join --fail-by refused-address --victim joiner",
            "sweep --only join --fail-by refused-address --nemesis kill:subject",
        ),
        (
            "sweep --op form --at files --fault lose-writes+names",
            "sweep --only form --at files --nemesis lose-writes/names=lost",
        ),
        (
            "sweep --op form --at files --parallel 2 --nodes 2",
            "sweep --only form --at files --nemesis lose-writes --jobs 2",
        ),
        (
            "explore --faults stop,kill --jobs 1 --seed 1",
            "explore --nemesis stop,kill --jobs 1 --seed 1",
        ),
    ] {
        assert_eq!(plan(old), plan(new), "{old}");
    }
}

#[test]
fn only_the_long_help_has_older_flags() {
    for (name, older) in [
        (
            "sweep",
            "op members op-timeout fault victim fault-on parallel",
        ),
        ("trace", "op members op-timeout"),
        ("explore", "faults"),
    ] {
        let [short, long] =
            ["-h", "--help"].map(|help| stdout(&command(&format!("{name} {help}")).run()));
        for flag in older.split(' ').map(|flag| format!("--{flag} ")) {
            assert!(
                long.contains(&flag) && !short.contains(&flag),
                "{name} {flag}"
            );
        }
    }
}

#[test]
fn variables_of_runs_do_not_change_a_sweep() {
    let mut sweep = command("sweep --only join --dry-run --json");
    let plain = sweep.json();
    for (name, value) in [("HARNESS_NEMESIS", "partition"), ("HARNESS_INITIAL", "2")] {
        sweep.environment.insert(name.to_owned(), value.to_owned());
    }
    assert_eq!(sweep.json(), plain);
}

#[test]
fn a_dry_run_lists_named_points_and_writes_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let sweep = command("sweep --only join --points points --first 2 --dry-run");
    let (work, state) = sweep.prepare(scratch.path());
    std::fs::write(work.join("points"), "main.a\nmain.b\nmain.c\n").unwrap();
    let printed = stdout(&sweep.run_in(&work, &state));
    assert!(printed.ends_with("points: main.a, main.b\n"), "{printed}");
    assert!(!state.exists() && !work.join("results").exists());
}

#[test]
fn a_dry_run_refuses_what_the_sweep_would() {
    for (flags, message) in [
        ("--json", "--only"),
        ("--only join --op join", "cannot be used with"),
        (
            "--only join --nemesis kill --fault kill",
            "cannot be used with",
        ),
        (
            "--only join --change-timeout 1s --op-timeout 2s",
            "cannot be used with",
        ),
        ("--only join --change-timeout soon", "change-timeout: "),
        ("--only join --nemesis stop", "at a function entry"),
        ("--only join --nemesis power-cut", "--provider qemu"),
        (
            "--only remove --nemesis kill:issuer",
            "a remove has no issuer",
        ),
        ("--only join --jobs 2 --nodes 7", "needs 8 nodes"),
        (
            "--only rename --system dqlite",
            "only: dqlite offers no rename",
        ),
    ] {
        let output = command(&format!("sweep --dry-run {flags}")).run();
        assert_eq!(output.status.code(), Some(254), "{flags}");
        assert!(
            stderr(&output).contains(message),
            "{flags}: {}",
            stderr(&output)
        );
    }
}
