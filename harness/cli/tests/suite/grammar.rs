//! Every fault, target and change against `run`, `sweep`, `explore` and the steps of a scenario, in dry runs.
//!
//! A cell of a table is [`YES`], or a part of the message with which the command refuses.

use std::{collections::BTreeSet, process::Output};

use harness_core::membership::procedure::Procedure;
use harness_nemesis::{catalog, faults};
use serde_json::{Value, json};

use crate::{
    released::frozen::CommandLine,
    support::{stderr, stdout},
};

const YES: &str = "";

fn command(line: &str) -> CommandLine {
    CommandLine::of(&Vec::from_iter(line.split_whitespace()))
}

fn dry_run(line: &str) -> Output {
    command(&format!("{line} --dry-run")).run()
}

fn plan(line: &str) -> Value {
    command(&format!("{line} --dry-run --json")).json()
}

/// The dry run of a scenario with this one step, which is YAML.
fn dry_step(step: &str, flags: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scenario.yaml");
    let text = format!("title: t\nsteps: [{step}]\nreproduced: [{{checker: availability}}]\n");
    std::fs::write(&file, text).unwrap();
    dry_run(&format!("run --scenario {} {flags}", file.display()))
}

/// Collects the cells that differ, so that one run of a test shows them all.
#[derive(Default)]
struct Differences(Vec<String>);

impl Differences {
    fn compare(&mut self, case: &str, output: &Output, expected: &str) {
        let (code, message) = (output.status.code(), stderr(output));
        let is_as_expected = match expected {
            YES => code == Some(0),
            fragment => code == Some(254) && message.contains(fragment),
        };
        if !is_as_expected {
            self.0
                .push(format!("{case}: not {expected:?}, but {code:?} {message}"));
        }
    }

    fn command(&mut self, line: &str, expected: &str) {
        self.compare(line, &dry_run(line), expected);
    }

    fn step(&mut self, step: &str, flags: &str, expected: &str) {
        self.compare(step, &dry_step(step, flags), expected);
    }

    fn assert_none(self) {
        assert!(self.0.is_empty(), "{}", self.0.join("\n"));
    }
}

const NO_CRASH_POINT: &str = "cannot be injected at a function entry";
const LAYER: &str = "--data-layer";
const SIZE: &str = "--data-size 64MiB";
const MACHINES: &str = "--provider qemu";

/// Each fault, the flags that it needs, and the cells of `sweep` and `explore`. A run and a step take every fault.
const FAULTS: [(&str, &str, &str, &str); 28] = [
    ("partition", "", YES, YES),
    ("kill", "", YES, YES),
    ("stop", "", NO_CRASH_POINT, YES),
    ("pause", "", YES, YES),
    ("restart", "", NO_CRASH_POINT, YES),
    ("reboot", "", NO_CRASH_POINT, YES),
    ("power-cut", MACHINES, YES, YES),
    ("freeze", MACHINES, YES, YES),
    ("wipe", "", NO_CRASH_POINT, "changes the membership"),
    ("leader-transfer", "", NO_CRASH_POINT, YES),
    ("loss", "", YES, YES),
    ("rate", "", YES, YES),
    ("slow", "", YES, YES),
    ("duplicate", "", YES, YES),
    ("reorder", "", YES, YES),
    ("corrupt", "", YES, YES),
    ("disk-full", SIZE, YES, YES),
    ("slow-io", SIZE, YES, YES),
    ("io-error", LAYER, YES, YES),
    ("lose-writes", LAYER, YES, YES),
    ("stall-io", LAYER, YES, YES),
    ("fds", "", NO_CRASH_POINT, YES),
    ("memory", "", NO_CRASH_POINT, YES),
    ("cpu", "", NO_CRASH_POINT, YES),
    ("bitflip", "", NO_CRASH_POINT, YES),
    ("truncate", "", NO_CRASH_POINT, YES),
    ("remove", "", NO_CRASH_POINT, YES),
    ("clock", "", NO_CRASH_POINT, YES),
];

#[test]
fn every_fault_is_taken_or_refused_with_a_reason() {
    let names = Vec::from_iter(faults::FAULTS.all().iter().map(|fault| fault.name));
    assert_eq!(FAULTS.map(|(name, ..)| name), names[..FAULTS.len()]);
    let mut found = Differences::default();
    for (fault, flags, sweep, explore) in FAULTS {
        let of_run = format!("--workload set {flags}");
        found.command(&format!("run --nemesis {fault} {of_run}"), YES);
        found.step(&format!("{{fault: {fault}}}"), &of_run, YES);
        // These two commands turn the layer on by themselves.
        let flags = format!("--system dqlite --nemesis {fault} {flags}").replace(LAYER, "");
        found.command(&format!("sweep --only join {flags}"), sweep);
        found.command(&format!("explore {flags}"), explore);
    }
    found.assert_none();
}

const NOT_ONE_NODE: &str = "the crash points of one node";
const NO_TRIGGER: &str = "wait";
const NO_ISSUER: &str = "any member may issue";

/// Each target, and the cells of a plain run or a step, `run --only join:n2`, `sweep --only join`, and `explore`.
const TARGETS: [(&str, [&str; 4]); 28] = [
    ("kill:random", [YES, YES, YES, YES]),
    ("kill:leader", [YES, YES, YES, YES]),
    ("kill:follower", [YES, YES, YES, YES]),
    ("kill:first", [YES, YES, YES, YES]),
    ("kill:n2", [YES, YES, YES, YES]),
    ("kill:subject", [NO_TRIGGER, YES, YES, YES]),
    ("kill:joiner", [NO_TRIGGER, YES, YES, YES]),
    ("kill:removed", [NO_TRIGGER, NO_REMOVED, NO_REMOVED, YES]),
    ("kill:issuer", [NO_ISSUER, YES, YES, NO_ISSUER]),
    ("kill:one", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:other", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:minority", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:majority", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:nodes:minority", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:nodes:majority", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:minority-third", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:all", [YES, YES, NOT_ONE_NODE, YES]),
    ("kill:n1+n2", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:halves", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:majorities-ring", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:bridge", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:n1|n2", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:mute:one", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:deaf:one", [YES, YES, NOT_ONE_NODE, YES]),
    ("partition:mute:leader", [YES, YES, YES, YES]),
    ("partition:deaf:leader", [YES, YES, YES, YES]),
    ("partition:deaf:subject", [NO_TRIGGER, YES, YES, YES]),
    ("kill:n9", [NO_NODE, NO_NODE, NO_NODE, NO_NODE]),
];
const NO_REMOVED: &str = "a join has no removed";
const NO_NODE: &str = "is neither a target";

#[test]
fn every_target_is_taken_or_refused_with_a_reason() {
    let listed = TARGETS.map(|(fault, _)| fault.split_once(':').unwrap().1);
    for fault in faults::FAULTS.all() {
        for target in catalog::targets(fault) {
            let is_pattern = target.word.starts_with("NODE");
            assert!(is_pattern || listed.contains(&&*target.word), "{target:?}");
        }
    }
    let mut found = Differences::default();
    for (fault, [run, single, sweep, explore]) in TARGETS {
        let flags = format!("--system dqlite --nemesis {fault}");
        found.command(&format!("run {flags}"), run);
        found.step(&format!("{{fault: '{fault}'}}"), "", run);
        found.command(&format!("run --only join:n2 {flags}"), single);
        found.command(&format!("sweep --only join {flags}"), sweep);
        found.command(&format!("explore {flags}"), explore);
    }
    found.assert_none();
}

const NOT_OF_MEMBERS: &str = "use harness sweep --only";
const OWN_NODES: &str = "chooses the nodes of a change itself";
const UPGRADE: &str = "--system incus --upgrade-to forky";
const INCUS: &str = "--system incus";

/// Each change, the flags of a system that offers it, the cell of `explore`, and its step if it has one. `run` and
/// `sweep` take every change.
const CHANGES: [(&str, &str, &str, &str); 15] = [
    ("join", INCUS, YES, "{join: n4}"),
    ("join:n2", INCUS, OWN_NODES, "{join: n4, via: n2}"),
    ("failed-join", INCUS, YES, "{join: n4, fail-by: name-clash}"),
    ("failed-join:n3", INCUS, OWN_NODES, ""),
    ("remove", INCUS, YES, "{remove: n3}"),
    ("form", INCUS, NOT_OF_MEMBERS, ""),
    ("restart", INCUS, NOT_OF_MEMBERS, "{fault: 'restart:n3'}"),
    ("restart:n2", INCUS, NOT_OF_MEMBERS, "{fault: 'restart:n2'}"),
    ("upgrade", UPGRADE, YES, "{upgrade: n3}"),
    ("lose", INCUS, YES, "{lose: n3}"),
    ("rebuild", INCUS, YES, "{rebuild: n3}"),
    ("recover", INCUS, YES, "{recover: n3}"),
    ("readdress", INCUS, YES, "{readdress: n3}"),
    ("rename", INCUS, YES, "{rename: n3}"),
    ("rotate-certificate", INCUS, YES, "{rotate-certificate: n3}"),
];

#[test]
fn every_change_is_taken_or_refused_with_a_reason() {
    let listed = BTreeSet::from(CHANGES.map(|(change, ..)| change));
    assert!(Procedure::ALL.iter().all(|it| listed.contains(it.as_str())));
    let mut found = Differences::default();
    for (change, flags, explore, step) in CHANGES {
        for (name, expected) in [("run", YES), ("sweep", YES), ("explore", explore)] {
            found.command(&format!("{name} --only {change} {flags}"), expected);
        }
        if !step.is_empty() {
            found.step(step, flags, YES);
        }
    }
    found.assert_none();
}

#[test]
fn all_commands_refuse_a_mistake_in_the_same_words() {
    let mut found = Differences::default();
    for (flags, message) in [
        ("--only joni", "did you mean join?"),
        ("--only remove-leader", "a word of --changes"),
        (
            "--only remove:n2",
            "only a join, a restart and a procedure of a system's file take a node",
        ),
        ("--only join --nemesis kil", "did you mean \"kill\"?"),
        ("--only join --nemesis slow/dely=1s", "\"delay\"?"),
        ("--only join --nemesis kill:halves", "only other faults"),
        ("--only join --nemesis power-cut", "--provider qemu"),
        ("--only join --system valkey", "valkey has fixed members"),
        (
            "--only failed-join --system dqlite",
            "no way to make a join",
        ),
        ("--only rename --system dqlite", "dqlite offers no rename"),
    ] {
        for name in ["run", "sweep", "explore"] {
            found.command(&format!("{name} {flags}"), message);
        }
    }
    // An exploration gives its runs a small disk by itself.
    for name in ["run", "sweep"] {
        let line = format!("{name} --only join --nemesis disk-full");
        found.command(&line, "it needs --data-size");
    }
    found.assert_none();
}

#[test]
fn what_a_command_chooses_itself_is_refused_with_what_to_write() {
    let mut found = Differences::default();
    for (line, message) in [
        ("sweep --only join --nemesis kill,pause", "for each fault"),
        ("sweep --only join --nemesis none", "harness trace"),
        (
            "sweep --only join --nemesis @lanes.yaml",
            "no file of lanes",
        ),
        ("sweep --only join --nemesis kill:n2@join", "write kill:n2,"),
        ("sweep --only join --changes force", "name that with --only"),
        ("sweep --only form --nemesis kill:leader", "there are first"),
        ("sweep --only recover --nemesis kill:n1", "subject, or n3"),
        ("sweep --only join:n4", "is no initial member"),
        ("explore --nemesis none", "use harness run"),
        ("explore --nemesis @lanes.yaml", "no file of lanes"),
        ("explore --nemesis kill:leader@join", "write kill:leader in"),
        ("explore --nemesis kill:n5", "canary"),
        ("explore --overtime 1m", "add --source DIR --base REF"),
        ("explore --changes force", "to one with --only"),
        ("explore --only join --kinds plays", "only episodes"),
        ("explore --only join --nemesis kill:removed", "no change"),
        (
            "explore --system valkey --nemesis kill:subject",
            "no change",
        ),
        ("run --changes failed-join", "write --only failed-join"),
        ("run --only restart --workload membership", "with data"),
    ] {
        found.command(line, message);
    }
    found.assert_none();
}

#[test]
fn a_target_of_a_single_change_is_the_node_with_that_part() {
    for (flags, node) in [
        ("--only join --nemesis kill:subject", "n5"),
        ("--only join --initial 3 --nemesis kill:joiner", "n4"),
        ("--only join:n2 --nemesis kill:issuer", "n2"),
        ("--only remove --initial 4 --nemesis kill:removed", "n4"),
        ("--only form --nemesis kill:subject", "n1"),
        ("--only restart:n3 --nemesis kill:subject", "n3"),
        ("--only join --nemesis partition:mute:joiner", "mute:n5"),
        // The trigger supplies this one.
        ("--only join --nemesis kill:subject@join", "subject"),
    ] {
        let planned = plan(&format!("run {flags}"));
        assert_eq!(planned["plan"]["faults"][0]["target"], node, "{flags}");
    }
}

#[test]
fn a_failed_join_and_a_restart_have_the_defaults_of_a_sweep() {
    for (change, option) in [("failed-join", "fail-by"), ("restart", "workload")] {
        let [run, sweep] =
            ["run", "sweep"].map(|name| plan(&format!("{name} --system lxd --only {change}")));
        assert!(sweep["options"][option].is_string(), "{sweep}");
        assert_eq!(run["settings"][option]["value"], sweep["options"][option]);
    }
}

#[test]
fn a_dry_run_shows_the_faults_as_they_can_be_typed() {
    for (given, shown) in [
        ("partition", "partition:joiner"),
        ("pause+partition:leader", "partition:leader"),
        ("partition:deaf:subject", "partition:deaf:joiner"),
        ("io-error/ops=sync:n2", "io-error/ops=sync:n2"),
    ] {
        let planned = plan(&format!("sweep --only join --nemesis {given}"));
        assert_eq!(planned["options"]["nemesis"], shown);
        assert_eq!(
            plan(&format!("sweep --only join --nemesis {shown}")),
            planned
        );
    }
    let explored = plan("explore --nemesis kill:leader,pause");
    assert_eq!(explored["faults"], json!(["kill:leader", "pause"]));
}

#[test]
fn the_help_of_another_command_has_no_text_that_is_only_true_of_run() {
    let commands = [
        "sweep",
        "trace",
        "explore",
        "points",
        "faults",
        "doctor",
        "scenario run",
        "system check",
    ];
    for name in commands {
        let help = stdout(&command(&format!("{name} --help")).run());
        let help = Vec::from_iter(help.split_whitespace()).join(" ");
        assert!(help.contains("Usage: "), "{name}");
        for text in ["the load", "the first join", "Time each fault is on"] {
            assert!(!help.contains(text), "{name}: {text}");
        }
        // An exploration never uses a lab that is up, and `points` makes no change.
        assert!(name != "explore" || !help.contains("running"), "{help}");
        assert!(name != "points" || !help.contains("--only"), "{help}");
    }
}
