//! Separates the defects of the products under test from those of the harness.
//!
//! The products are old and have races, so a test of the harness cannot demand a valid run. It accepts two kinds of
//! findings: a defect that `known.yaml` lists and whose cause the run shows, and a process that died by its own code,
//! in whatever way. Any other finding, such as a loss or an outage without a cause, may be ours, and fails the test.

use std::path::Path;

use harness_engine::results::{
    known::KnownSignatures,
    signatures::{self, Signature},
};
use harness_run::{load::LoadedRun, store::RunFolder};

use crate::support::{Folder, expect_code, harness, stdout};

/// Patterns of the checker `logs` that a program's runtime prints as it dies.
const LAST_WORDS: [&str; 5] = ["assertion", "fatal-signal", "go-runtime", "heap", "panic"];
/// No fault sends these signals.
const OWN_SIGNALS: [&str; 2] = ["SIGSEGV", "SIGABRT"];
/// This fault rewrites code in the process, so a crash beside it may be ours.
const INVASIVE_FAULT: &str = "clock";

/// Asserts that the latest run was judged, that its exit code says so, and that all it found is the product's doing.
#[track_caller]
pub fn assert_only_defects_of_the_product(folder: &Folder, code: Option<i32>) {
    assert_unexplained_only_by(folder, code, &[]);
}

/// As [`assert_only_defects_of_the_product`], but accepts whatever these checkers found.
#[track_caller]
pub fn assert_unexplained_only_by(folder: &Folder, code: Option<i32>, checkers: &[&str]) {
    let shown = harness().arg("show").arg(folder.latest()).output().unwrap();
    expect_code(&shown, 0);
    let text = stdout(&shown);
    let run = load(&folder.latest());
    let found = signatures::of_run(&run);
    let words = Vec::from_iter(found.iter().map(|signature| &signature.words));
    println!("exit {code:?}, found {words:?}");
    let mut others = unexplained(&run);
    others.retain(|signature| !checkers.contains(&&*signature.checker));
    assert!(others.is_empty(), "not explained: {others:#?}\n{text}");
    let expected = match folder.json("verdict.json")["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 1,
        _ => 2,
    };
    assert_eq!(code, Some(expected), "{text}");
    assert_eq!(expected == 1, !found.is_empty(), "{text}");
}

fn load(run: &Path) -> LoadedRun {
    LoadedRun::load_with_logs(RunFolder::at(run)).unwrap()
}

fn unexplained(run: &LoadedRun) -> Vec<Signature> {
    let is_untouched = run.faults.iter().all(|fault| fault.kind != INVASIVE_FAULT);
    let mut new = KnownSignatures::built_in().new_signatures(run);
    new.retain(|signature| !(is_untouched && is_death_by_own_code(signature)));
    new
}

fn is_death_by_own_code(signature: &Signature) -> bool {
    match signature.checker.as_str() {
        "logs" => LAST_WORDS.contains(&&*signature.kind),
        "crashes" => OWN_SIGNALS
            .iter()
            .any(|signal| signature.words.ends_with(signal)),
        _ => false,
    }
}

#[test]
fn only_a_death_by_the_products_own_code_needs_no_known_entry() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join(
        "../../results/golden/released/runs/dqlite-set-io-error+lose-writes/20261218T045214Z-04c9",
    );
    let mut crashed = load(&stored);
    // The entry for this crash names a release.
    crashed.meta.system_versions.clear();
    assert_eq!(unexplained(&crashed), []);
    crashed.faults[0].kind = INVASIVE_FAULT.to_owned();
    assert_eq!(unexplained(&crashed).len(), 1);

    let folder = Folder::new();
    let planted = "--system=sim --workload=set --plant=lost-write --time-limit=1 --seed=1";
    expect_code(&folder.run(&Vec::from_iter(planted.split(' '))), 1);
    assert_ne!(unexplained(&load(&folder.latest())), []);
}
