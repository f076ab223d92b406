//! Separates the defects of the products under test from those of the harness.
//!
//! The products are old and have races, so a test of the harness cannot demand a valid run. It accepts a defect that
//! `known.yaml` lists and whose cause the run shows. A process that dies by its own code in another way, or a verdict
//! of unknown, spoils the try: `lab/test` then repeats the test, which fails unless one try is unspoiled. A race seldom
//! comes each time, and a defect of ours usually does. Any other finding, such as a loss or an outage without a cause,
//! fails the test at once.

use std::{io::Write as _, path::Path};

use harness_core::verdict::Verdict;
use harness_engine::results::{
    known::KnownSignatures,
    signatures::{self, Signature},
};
use harness_run::{load::LoadedRun, store::RunFolder};

use crate::support::{Folder, expect_code, golden, harness, stdout};

/// Patterns of the checker `logs` that a program's runtime prints as it dies.
const LAST_WORDS: [&str; 5] = ["assertion", "fatal-signal", "go-runtime", "heap", "panic"];
/// No fault sends these signals.
const OWN_SIGNALS: [&str; 2] = ["SIGSEGV", "SIGABRT"];
/// This fault rewrites code in the process, so a crash beside it may be ours.
const INVASIVE_FAULT: &str = "clock";

/// Makes `lab/test` repeat the test.
const EXIT_TRY_AGAIN: i32 = 75;

/// What a run means for its test.
#[derive(Debug, PartialEq)]
enum Assessment {
    Usable,
    Spoiled(String),
    Unexplained(Vec<Signature>),
}

/// Asserts that the latest run was judged, that its exit code says so, and that all it found is a known defect.
#[track_caller]
pub fn assert_only_defects_of_the_product(folder: &Folder, code: Option<i32>) {
    assert_unexplained_only_by(folder, code, &[]);
}

/// As [`assert_only_defects_of_the_product`], but accepts any result of these checkers.
#[track_caller]
pub fn assert_unexplained_only_by(folder: &Folder, code: Option<i32>, checkers: &[&str]) {
    let shown = harness().arg("show").arg(folder.latest()).output().unwrap();
    expect_code(&shown, 0);
    let text = stdout(&shown);
    let run = load(&folder.latest());
    let found = signatures::of_run(&run);
    let words = Vec::from_iter(found.iter().map(|signature| &signature.words));
    println!("exit {code:?}, found {words:?}");
    let expected = match folder.json("verdict.json")["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 1,
        _ => 2,
    };
    assert_eq!(code, Some(expected), "{text}");
    assert_eq!(expected == 1, !found.is_empty(), "{text}");
    match assess(&run, checkers) {
        Assessment::Usable => {}
        Assessment::Spoiled(why) => try_again(folder, &format!("{why}\n{text}")),
        Assessment::Unexplained(others) => panic!("not explained: {others:#?}\n{text}"),
    }
}

/// Ends a try that could not show what its test is for, and keeps its runs.
pub fn try_again(folder: &Folder, why: &str) -> ! {
    let kept = folder.path().display();
    // The output of `eprintln` is captured, and would be lost.
    let _ = writeln!(
        std::io::stderr(),
        "spoiled: {why}\nthe results are kept in {kept}"
    );
    std::process::exit(EXIT_TRY_AGAIN)
}

fn load(run: &Path) -> LoadedRun {
    LoadedRun::load_with_logs(RunFolder::at(run)).unwrap()
}

fn assess(run: &LoadedRun, accepted_checkers: &[&str]) -> Assessment {
    let is_accepted = |checker: &str| accepted_checkers.contains(&checker);
    let mut new = KnownSignatures::built_in().new_signatures(run);
    new.retain(|signature| !is_accepted(&signature.checker));
    let is_untouched = run.faults.iter().all(|fault| fault.kind != INVASIVE_FAULT);
    if let Some(first) = new.first() {
        return match is_untouched && new.iter().all(is_death_by_own_code) {
            true => Assessment::Spoiled(format!("no known defect explains {}", first.words)),
            false => Assessment::Unexplained(new),
        };
    }
    let verdict = run.verdict.as_ref().unwrap();
    let mut unknown = verdict
        .results
        .iter()
        .filter(|result| result.verdict == Verdict::Unknown);
    // In an invalid run, the known defect may have kept other checkers from deciding.
    match unknown.find(|result| !is_accepted(&result.checker)) {
        Some(result) if verdict.verdict == Verdict::Unknown => {
            Assessment::Spoiled(format!("{} is unknown: {}", result.checker, result.summary))
        }
        _ => Assessment::Usable,
    }
}

fn is_death_by_own_code(signature: &Signature) -> bool {
    match signature.checker.as_str() {
        "logs" => LAST_WORDS.contains(&&*signature.kind),
        "crashes" => OWN_SIGNALS
            .iter()
            .any(|signal| signature.words.contains(signal)),
        _ => false,
    }
}

#[test]
fn a_crash_without_a_known_entry_never_passes() {
    let stored = golden("released/runs");
    let known = load(&stored.join("lxd-membership-kill/20261218T020739Z-0263"));
    assert_eq!(assess(&known, &[]), Assessment::Usable);
    // This crash has left no stack, so no entry knows it.
    let mut crashed = load(&stored.join("dqlite-set-io-error+lose-writes/20261218T045214Z-04c9"));
    assert!(matches!(assess(&crashed, &[]), Assessment::Spoiled(_)));
    crashed.faults[0].kind = INVASIVE_FAULT.to_owned();
    assert!(matches!(assess(&crashed, &[]), Assessment::Unexplained(_)));
}

#[test]
fn neither_a_loss_nor_an_unknown_verdict_passes() {
    let folder = Folder::new();
    let planted = "--system=sim --workload=set --plant=lost-write --time-limit=1 --seed=1";
    expect_code(&folder.run(&Vec::from_iter(planted.split(' '))), 1);
    let lost = assess(&load(&folder.latest()), &[]);
    assert!(matches!(lost, Assessment::Unexplained(_)), "{lost:?}");

    let unwritten = "--system=sim --workload=set --skip-operations=add --time-limit=1 --seed=1";
    expect_code(&folder.run(&Vec::from_iter(unwritten.split(' '))), 2);
    let undecided = assess(&load(&folder.latest()), &[]);
    assert!(matches!(undecided, Assessment::Spoiled(_)), "{undecided:?}");
}
