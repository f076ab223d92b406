//! Every checker against every bug: does it find what was planted, is it silent about what was not?
//!
//! Simulated systems (labelled as that; no statement about any real one) make histories from a seed, with one bug switched
//! on or none. Each family of histories is judged by all checkers that can read it. Expected is:
//! - with a bug, the checkers that look for such a thing are `invalid`, all of their witnesses are of the kinds expected,
//!   and the independent [verifier](crate::verify) refutes none; the others are `valid`. Whatever the verifier did not try is
//!   counted and said. Where the bug leaves nothing to judge, they are `unknown`, for the reason expected;
//! - without a bug all are `valid`, or not applicable.
//!
//! Checkers that nobody tries here are named by [`untried`].

pub(crate) mod family;
pub(crate) mod generated;
pub mod membership;
pub(crate) mod object;
pub(crate) mod runs;
pub(crate) mod txn;

use harness_core::verdict::{CheckResult, Severity, Unlimited, Verdict};
use serde::Serialize;

use crate::{CHECKERS, parallel, registry, verify::Finding, words};
use family::{Family, Judge, SimulatedRun};

/// What one checker said of one bug, over all seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cell {
    /// The judge's name.
    pub checker: String,
    /// Whether it must find the bug.
    pub must_find: bool,
    /// Histories of which it said what it must.
    pub right: u64,
    /// Histories with the bug in them.
    pub of: u64,
    /// Of the right ones, those with a witness that the independent verifier did not try.
    pub unverified: u64,
    /// The first that went wrong.
    pub first_wrong: Option<String>,
}

/// One bug of one family; or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    pub family: String,
    /// The bug; none: clean histories.
    pub bug: Option<String>,
    /// A cell for each checker of the family.
    pub cells: Vec<Cell>,
}

impl Line {
    /// Whether everything was as it must be, and there was something to look at.
    #[must_use]
    pub fn is_right(&self) -> bool {
        self.cells
            .iter()
            .all(|cell| cell.of > 0 && cell.right == cell.of)
    }
}

/// How many seeds are tried for each history with a bug in it, at most: in some there is nothing for it to strike.
const SEEDS_A_HISTORY: u64 = 40;
/// Kinds of notes that say why a verdict is unknown. A bug that must be found by these leaves nothing to judge, and is no proof of anything.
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
#[must_use]
pub fn families() -> Vec<Family> {
    CHECKERS.iter().flat_map(|info| (info.planted)()).collect()
}

/// Checkers that judge no family.
#[must_use]
pub fn untried() -> Vec<&'static str> {
    let families = families();
    let judges = || families.iter().flat_map(|family| &family.judges);
    let tried = |name| judges().any(|judge| judge.checker == name);
    let untried = CHECKERS
        .iter()
        .filter(|info| !info.result_names().any(tried));
    untried.map(|info| info.name).collect()
}

/// Makes and judges everything: so many clean histories of each family, so many with each bug. `after` is told each line, in order.
pub fn run(clean: u64, with_bug: u64, after: impl FnMut(&Line)) -> Vec<Line> {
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

fn line(family: &Family, bug: Option<usize>, seeds: u64) -> Line {
    let mut cells: Vec<Cell> = family
        .judges
        .iter()
        .map(|judge| Cell {
            checker: judge.name.clone(),
            must_find: expected(family, bug, &judge.name).is_some(),
            right: 0,
            of: 0,
            unverified: 0,
            first_wrong: None,
        })
        .collect();
    let made = (0..SEEDS_A_HISTORY * seeds)
        .filter_map(|seed| Some((seed, (family.make)(seed, bug)?)))
        .take(usize::try_from(seeds).unwrap_or(usize::MAX));
    for (seed, made) in made {
        let results = results(family, &made);
        for ((cell, judge), result) in cells.iter_mut().zip(&family.judges).zip(results) {
            cell.of += 1;
            let expected = expected(family, bug, &judge.name);
            match result.and_then(|result| judged(judge, &made, &result, expected)) {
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
    Line {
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

/// Whether the verifier tried all witnesses, if the judge says what it must.
fn judged(
    judge: &Judge,
    made: &SimulatedRun,
    result: &CheckResult,
    expected: Option<&[&str]>,
) -> Result<bool, String> {
    let Some(kinds) = expected else {
        // An invariant of a place that the system does not have.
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
    let says = match !kinds.is_empty() && kinds.iter().all(is_reason) {
        true => Verdict::Unknown,
        false => Verdict::Invalid,
    };
    if result.verdict != says {
        return Err(format!(
            "not found: {}, {}",
            result.verdict.as_str(),
            result.summary
        ));
    }
    if says == Verdict::Invalid {
        is_this(result, kinds)?;
    } else {
        is_for_this_reason(result, kinds)?;
    }
    let mut tried = true;
    for finding in made.with_input(|input| registry::verify(&judge.options, input, result)) {
        match finding {
            Finding::Confirmed => {}
            Finding::NotTried(_) => tried = false,
            Finding::Refuted(why) => return Err(format!("the verifier says: {why}")),
        }
    }
    Ok(tried)
}

/// Whether a result tells of nothing else.
fn is_this(result: &CheckResult, kinds: &[&str]) -> Result<(), String> {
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

/// Whether what made a result unknown is this, and nothing else.
fn is_for_this_reason(result: &CheckResult, kinds: &[&str]) -> Result<(), String> {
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
