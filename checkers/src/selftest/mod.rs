//! Tests that each checker finds the planted bugs that it should, and reports nothing else.
//!
//! Simulated systems generate histories from a seed, with one bug or none. They are no evidence about real
//! systems. Each family of histories is judged by all checkers that can read it.
//! - With a bug, the checkers that must find it return `invalid` with witnesses of the expected kinds, none
//!   of which the [verifier](crate::verify) refutes. Unverified witnesses are counted. If the bug leaves
//!   nothing to judge, they return `unknown` for the expected reason. The other checkers return `valid`.
//! - Without a bug, all return `valid` or not applicable.
//!
//! [`untried`] lists the checkers that no family covers.

pub(crate) mod family;
pub(crate) mod generated;
pub mod membership;
pub(crate) mod object;
pub(crate) mod procedures;
pub(crate) mod runs;
pub(crate) mod txn;

use harness_core::verdict::{CheckInput, CheckResult, Severity, Unlimited, Verdict};
use serde::Serialize;

use crate::{parallel, registry, verify::Verification, words};
use family::{Family, Judge, SimulatedRun};

/// The results of one checker for one bug, over all seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SelftestCell {
    /// The judge's name.
    pub checker: String,
    /// Whether it must find the bug.
    pub must_find: bool,
    /// Histories with the expected result.
    pub right: u64,
    /// Histories judged.
    pub of: u64,
    /// Histories with the expected result and a witness that the verifier did not try.
    pub unverified: u64,
    /// Describes the first unexpected result.
    pub first_wrong: Option<String>,
}

/// The results for one bug of a family, or for its clean histories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SelftestLine {
    pub family: String,
    /// `None` for clean histories.
    pub bug: Option<String>,
    /// A cell for each checker of the family.
    pub cells: Vec<SelftestCell>,
}

impl SelftestLine {
    /// Whether every checker judged at least one history, and all results were as expected.
    pub fn is_right(&self) -> bool {
        self.cells
            .iter()
            .all(|cell| cell.of > 0 && cell.right == cell.of)
    }
}

/// Maximum seeds tried per buggy history. Some seeds offer no chance to plant the bug.
const SEEDS_PER_HISTORY: u64 = 40;
/// Note kinds that explain an unknown verdict. A bug that expects only these must give `unknown`.
const REASONS: [&str; 9] = [
    words::NOTHING_JUDGED,
    "unreadable",
    "never-ok",
    "model",
    "not-covered",
    "no-answer",
    "not-read",
    "restarted",
    "cut-off",
];

/// The families of all checkers.
pub fn families() -> Vec<Family> {
    registry::built_in()
        .flat_map(|info| (info.planted)())
        .collect()
}

/// Checkers that judge no family.
pub fn untried() -> Vec<&'static str> {
    let families = families();
    let judges = || families.iter().flat_map(|family| &family.judges);
    let tried = |name| judges().any(|judge| judge.checker == name);
    let untried = registry::built_in().filter(|info| !info.result_names().any(tried));
    untried.map(|info| info.name).collect()
}

/// Calls `visit` with one run of each planted bug and its results.
pub fn each_planted(visit: &mut dyn FnMut(&CheckInput<'_>, Vec<CheckResult>)) {
    for family in families() {
        let first = |bug| (0..SEEDS_PER_HISTORY).find_map(|seed| (family.make)(seed, Some(bug)));
        for run in (0..family.bugs.len()).filter_map(first) {
            let results = results(&family, &run).into_iter().flatten();
            run.with_input(|input| visit(input, results.collect()));
        }
    }
}

/// The kinds of witnesses that one history of each planted bug yields.
pub fn witness_kinds() -> std::collections::BTreeSet<String> {
    let mut all = Vec::new();
    each_planted(&mut |_, results| all.extend(results));
    let witnesses = all.into_iter().flat_map(|result| result.witnesses);
    witnesses.map(|witness| witness.kind).collect()
}

/// Judges `clean` histories per family and `with_bug` per bug. Calls `after` with each line, in order.
pub fn run(clean: u64, with_bug: u64, after: impl FnMut(&SelftestLine)) -> Vec<SelftestLine> {
    let families = families();
    let rows: Vec<(&Family, Option<usize>)> = families
        .iter()
        .flat_map(|family| {
            let bugs = std::iter::once(None).chain((0..family.bugs.len()).map(Some));
            bugs.map(move |bug| (family, bug))
        })
        .collect();
    let judge = |number: usize| {
        let (family, bug) = rows[number];
        line(family, bug, if bug.is_some() { with_bug } else { clean })
    };
    parallel::each(rows.len(), judge, after)
}

/// Judges this many histories of a family, with the bug of that index.
pub fn line(family: &Family, bug: Option<usize>, seeds: u64) -> SelftestLine {
    let mut cells: Vec<SelftestCell> = family
        .judges
        .iter()
        .map(|judge| SelftestCell {
            checker: judge.name.clone(),
            must_find: expected(family, bug, &judge.name).is_some(),
            ..SelftestCell::default()
        })
        .collect();
    let made = (0..SEEDS_PER_HISTORY * seeds)
        .filter_map(|seed| Some((seed, (family.make)(seed, bug)?)))
        .take(usize::try_from(seeds).unwrap_or(usize::MAX));
    for (seed, made) in made {
        let results = results(family, &made);
        for ((cell, judge), result) in cells.iter_mut().zip(&family.judges).zip(results) {
            cell.of += 1;
            let expected = expected(family, bug, &judge.name);
            match result.and_then(|result| compare_with_expected(judge, &made, &result, expected)) {
                Ok(tried) => {
                    cell.right += 1;
                    cell.unverified += u64::from(!tried);
                }
                Err(wrong) => {
                    cell.first_wrong
                        .get_or_insert(format!("seed {seed}: {wrong}"));
                }
            }
        }
    }
    SelftestLine {
        family: family.name.to_owned(),
        bug: bug.map(|bug| family.bugs[bug].name.to_owned()),
        cells,
    }
}

/// The result of each judge of the family, in order.
fn results(family: &Family, run: &SimulatedRun) -> Vec<Result<CheckResult, String>> {
    run.with_input(|input| {
        let mut shared = family
            .judge_all
            .map(|all| all(input, &Unlimited))
            .unwrap_or_default();
        let result = |judge: &Judge| {
            if let Some(at) = shared.iter().position(|one| one.checker == judge.checker) {
                return Ok(shared.swap_remove(at));
            }
            let checker = registry::checker(judge.checker, &judge.options)
                .map_err(|error| error.to_string())?;
            Ok(checker.check(input, &Unlimited))
        };
        family.judges.iter().map(result).collect()
    })
}

/// The kinds that this checker must find, if it must find anything.
fn expected(family: &Family, bug: Option<usize>, checker: &str) -> Option<&'static [&'static str]> {
    let found_by = &family.bugs.get(bug?)?.found_by;
    found_by
        .iter()
        .find(|(name, _)| name == checker)
        .map(|(_, kinds)| *kinds)
}

/// Fails if the result is not as expected. Otherwise returns whether the verifier tried all witnesses.
fn compare_with_expected(
    judge: &Judge,
    made: &SimulatedRun,
    result: &CheckResult,
    expected: Option<&[&str]>,
) -> Result<bool, String> {
    if judge.checker == crate::growth::NAME {
        // It only warns.
        let is_right = result.notes.len() == usize::from(expected.is_some());
        return is_right
            .then_some(true)
            .ok_or_else(|| format!("its warnings are {:?}", result.notes));
    }
    let Some(kinds) = expected else {
        // An invariant is not applicable if the system lacks its source.
        return if matches!(result.verdict, Verdict::Valid | Verdict::NotApplicable) {
            Ok(true)
        } else {
            Err(format!(
                "{} without a reason: {}",
                result.verdict.as_str(),
                result.summary
            ))
        };
    };
    let is_reason = |kind: &&str| REASONS.contains(kind);
    let expected_verdict = match !kinds.is_empty() && kinds.iter().all(is_reason) {
        true => Verdict::Unknown,
        false => Verdict::Invalid,
    };
    if result.verdict != expected_verdict {
        return Err(format!(
            "not found: {}, {}",
            result.verdict.as_str(),
            result.summary
        ));
    }
    if expected_verdict == Verdict::Invalid {
        expect_witness_kinds(result, kinds)?;
    } else {
        expect_note_kinds(result, kinds)?;
    }
    let mut tried = true;
    for finding in made.with_input(|input| registry::verify(&judge.options, input, result)) {
        match finding {
            Verification::Confirmed => {}
            Verification::NotTried(_) => tried = false,
            Verification::Refuted(why) => return Err(format!("refuted by the verifier: {why}")),
        }
    }
    Ok(tried)
}

/// Requires at least one witness, and only witnesses of these kinds.
fn expect_witness_kinds(result: &CheckResult, kinds: &[&str]) -> Result<(), String> {
    if result.witnesses.is_empty() {
        return Err("found without a witness".to_owned());
    }
    let other = result
        .witnesses
        .iter()
        .find(|witness| !kinds.is_empty() && !kinds.contains(&witness.kind.as_str()));
    other.map_or(Ok(()), |other| {
        Err(format!(
            "something else was found: {} {}",
            other.kind, other.story
        ))
    })
}

/// Requires at least one error note, and only error notes of these kinds.
fn expect_note_kinds(result: &CheckResult, kinds: &[&str]) -> Result<(), String> {
    let severe = |note: &&harness_core::verdict::Note| note.severity == Severity::Error;
    let mut reasons = result.notes.iter().filter(severe).peekable();
    if reasons.peek().is_none() {
        return Err("without a reason".to_owned());
    }
    let other = reasons.find(|note| !kinds.contains(&note.kind.as_str()));
    other.map_or(Ok(()), |other| {
        Err(format!("for another reason: {} {}", other.kind, other.text))
    })
}
