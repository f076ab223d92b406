//! Procedures that a system or lab lacks are refused before a node is touched.

use crate::support::{expect_code, harness, stderr};

#[test]
fn a_procedure_that_cannot_be_done_is_refused_with_the_reason() {
    for (arguments, reason) in [
        (
            "--changes=rename",
            "changes: dqlite offers no rename: its members have no names",
        ),
        (
            "--system=nats --changes=recover",
            "its file has no field recover",
        ),
        ("--system=sim --changes=lose", "sim offers no lose"),
        ("--changes=upgrade", "add --upgrade-to"),
        (
            "--suite=trixie --upgrade-to=trixie",
            "upgrade-to: the nodes have trixie already",
        ),
        (
            "--upgrade-to=sid",
            "\"sid\" is no release; there are bookworm, trixie, forky",
        ),
        (
            "--system=lxd --upgrade-to=forky",
            "upgrade-to: forky has no package of lxd",
        ),
        ("--upgrade-to=./missing", "upgrade-to: "),
        ("--upgrade-from=./missing", "upgrade-from: cannot read"),
        ("--upgrade-from=base", "with --source and --base"),
        (
            "--upgrade-from=base --workload=set",
            "needs the workload membership",
        ),
        (
            "--upgrade-from=base --upgrade-to=trixie",
            "leave out --upgrade-to",
        ),
        (
            "--nemesis=kill:subject@recover",
            "the run has no recover; add it to --changes",
        ),
    ] {
        let mut command = harness();
        let output = command
            .args(["run", "--dry-run"])
            .args(arguments.split(' '))
            .output()
            .unwrap();
        expect_code(&output, 254);
        assert!(
            stderr(&output).contains(reason),
            "{arguments}: {}",
            stderr(&output)
        );
    }
}

#[test]
fn options_can_name_the_own_procedures_of_microcluster() {
    for (option, value) in [
        ("--changes", "tour-trust,upgrade-api"),
        ("--only", "upgrade-schema"),
    ] {
        let dry_run = ["run", "--dry-run", "--system", "microcluster"];
        let output = harness().args(dry_run).args([option, value]).output();
        expect_code(&output.expect("the binary starts"), 0);
    }
}
