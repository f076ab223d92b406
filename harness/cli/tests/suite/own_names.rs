//! A name that a user chose before the harness had it remains the user's.

use std::fs;

use harness::{
    checkers::{registry, selftest},
    model::verdict::Unlimited,
    prelude::*,
};

use crate::support::{Folder, expect_code, harness, stderr, stdout};

fn system_with(procedure: &str) -> String {
    format!(
        "name: mine
program: mined
start: mined
write: mine put
client: {{run: mine client, workloads: [set]}}
procedures:
  {procedure}:
    description: does it
    steps: [run: mine {procedure}]
    evidence: {{run: mine status, shows: done}}
"
    )
}

#[test]
fn a_files_procedure_may_be_named_like_one_about_instances() {
    let folder = Folder::new();
    let dry_run = |procedure: &str, line: &str| {
        fs::write(folder.path().join("mine.yaml"), system_with(procedure)).unwrap();
        let mut command = harness();
        command
            .args(line.split(' '))
            .args(["--system=mine.yaml", "--dry-run"]);
        command.current_dir(folder.path()).output().unwrap()
    };
    for name in ["snapshot", "restore", "move", "evacuate"] {
        for line in [
            format!("run --only {name}:n2"),
            format!("run --changes {name} --nemesis kill:subject@{name}"),
            format!("explore --only {name}"),
        ] {
            let output = dry_run(name, &line);
            expect_code(&output, 0);
            assert!(!stdout(&output).contains("-resident"), "{output:?}");
        }
    }
    for name in ["join", "restart", "upgrade", "add"] {
        let refused = dry_run(name, "run");
        expect_code(&refused, 254);
        assert!(stderr(&refused).contains("choose another"), "{refused:?}");
    }
}

struct OwnHoldings;

impl Checker for OwnHoldings {
    fn name(&self) -> &str {
        "holdings"
    }

    fn check(&self, _: &CheckInput<'_>, _: &dyn Budget) -> CheckResult {
        CheckResult::new("holdings", Verdict::Invalid, "a share is missing")
    }
}

#[test]
#[ignore = "helper: it replaces a checker for its whole process"]
fn with_own_checker_of_holdings() {
    static OWN: CheckerInfo = CheckerInfo::new("holdings", "counts shares", |_, _| {
        Ok(Box::new(OwnHoldings))
    });
    let results = Folder::new();
    let request = RunRequest::default()
        .with("system", "sim")
        .with("workload", "set")
        .with("time-limit", "200ms")
        .with("results", results.path().to_str());
    static SCRIPTS: Scripted = Scripted::new(|_| String::new(), |_, _, _| unreachable!());
    static DELAY: Fault = Fault::of_scripts("delay", &SCRIPTS);
    static GALERA: SystemDescriptor = SystemDescriptor::new("galera", "mine", |_| unreachable!());
    let own = Registry::default()
        .checker(&OWN)
        .fault(&DELAY)
        .system(&GALERA);
    let end = own.run(&request).unwrap();
    assert!(std::ptr::eq(
        harness_nemesis::faults::named("delay").unwrap(),
        &DELAY
    ));
    assert!(std::ptr::eq(
        harness_workloads::systems::named("galera").unwrap(),
        &GALERA
    ));

    let stored = harness_run::load::LoadedRun::load(end.folder).unwrap();
    let checker = registry::checker("holdings", &serde_json::Value::Null).unwrap();
    let result = checker.check(&stored.input(&[]), &Unlimited);
    assert_eq!(result.summary, "a share is missing");
    let listed = registry::all().filter(|info| info.name == "holdings");
    assert_eq!(
        Vec::from_iter(listed.map(|info| info.about)),
        ["counts shares"]
    );
    // The planted bugs of the built-in checker are no test of this one.
    let families = selftest::families();
    let mut judges = families.iter().flat_map(|family| &family.judges);
    assert!(judges.all(|judge| judge.checker != "holdings"));
}

#[test]
fn a_program_may_use_the_name_of_a_newer_checker_fault_or_system() {
    let mut helper = std::process::Command::new(std::env::current_exe().unwrap());
    helper.args([
        "--ignored",
        "--exact",
        "own_names::with_own_checker_of_holdings",
    ]);
    let output = helper.output().unwrap();
    expect_code(&output, 0);
    assert!(stdout(&output).contains("1 passed"), "{output:?}");
}
