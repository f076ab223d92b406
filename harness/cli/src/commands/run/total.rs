//! The summary of `--repeat`: counts by verdict, then the seeds of unknown and invalid runs.
//!
//! ```text
//! 10 runs: 7 valid, 1 unknown (faults 1), 2 invalid (set-full 2, stats 1)
//! unknown: 0x9
//! invalid: 0x5 0x7
//! ```

use std::collections::BTreeMap;

use harness_core::{exit::Exit, verdict::Verdict};

use super::end::RunEnd;

/// Maximum number of checkers listed per verdict.
const CHECKERS_MAX: usize = 5;
const SEEDS_MAX: usize = 50;

/// The summary lines; empty for a single run.
pub fn lines(ends: &[RunEnd], requested: u32) -> Vec<String> {
    if requested < 2 || ends.is_empty() {
        return Vec::new();
    }
    let mut parts = Vec::new();
    let mut seeds = Vec::new();
    for verdict in [Verdict::Valid, Verdict::Unknown, Verdict::Invalid] {
        let mut by_checker: BTreeMap<&str, usize> = BTreeMap::new();
        let mut matching_seeds = Vec::new();
        for end in ends {
            if let Some((found, checkers)) = end.deciding_checkers()
                && found == verdict
            {
                matching_seeds.push(end.seed.to_string());
                for checker in checkers {
                    *by_checker.entry(checker).or_default() += 1;
                }
            }
        }
        if matching_seeds.is_empty() {
            continue;
        }
        let part = format!("{} {}", matching_seeds.len(), verdict.as_str());
        if verdict == Verdict::Valid {
            parts.push(part);
            continue;
        }
        let mut checkers: Vec<_> = by_checker.into_iter().collect();
        // The most frequent first.
        checkers.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let checkers = checkers
            .iter()
            .map(|(name, count)| format!("{name} {count}"));
        parts.push(format!(
            "{part} ({})",
            join_first(checkers.collect(), CHECKERS_MAX, ", ")
        ));
        seeds.push(format!(
            "{}: {}",
            verdict.as_str(),
            join_first(matching_seeds, SEEDS_MAX, " ")
        ));
    }
    let count = |exit: Exit| ends.iter().filter(|end| end.exit == exit).count();
    for (exit, words) in [
        (Exit::HarnessFailure, "in which the harness failed"),
        (Exit::Interrupted, "interrupted"),
    ] {
        if count(exit) > 0 {
            parts.push(format!("{} {words}", count(exit)));
        }
    }
    let runs = match ends.len() == requested as usize {
        true => format!("{requested} runs"),
        false => format!("{} of {requested} runs", ends.len()),
    };
    let mut lines = vec![format!("{runs}: {}", parts.join(", "))];
    lines.append(&mut seeds);
    lines
}

/// Joins the first `most` items and counts the rest.
fn join_first(all: Vec<String>, most: usize, between: &str) -> String {
    let more = all.len().saturating_sub(most);
    let mut text = all[..all.len() - more].join(between);
    if more > 0 {
        text.push_str(&format!("{between}and {more} more"));
    }
    text
}

#[cfg(test)]
mod tests {
    use harness_core::{seed::Seed, verdict::CheckResult};
    use harness_run::check::merge;

    use super::*;

    fn end(seed: u64, results: &[(&str, Verdict)]) -> RunEnd {
        let results = results
            .iter()
            .map(|(checker, verdict)| CheckResult::new(*checker, *verdict, ""));
        let verdict = merge(results.collect());
        RunEnd {
            seed: Seed(seed),
            exit: verdict.verdict.into(),
            verdict: Some(verdict),
        }
    }

    #[test]
    fn runs_are_counted_by_verdict_and_checker_and_failing_seeds_come_last() {
        use Verdict::{Invalid, Unknown, Valid};
        let ends = [
            end(1, &[("set-full", Valid), ("stats", Valid)]),
            end(2, &[("set-full", Invalid), ("stats", Unknown)]),
            end(3, &[("set-full", Invalid), ("logs", Invalid)]),
            end(4, &[("set-full", Valid), ("faults", Unknown)]),
        ];
        assert_eq!(
            lines(&ends, 4),
            [
                "4 runs: 1 valid, 1 unknown (faults 1), 2 invalid (set-full 2, logs 1)",
                "unknown: 0x4",
                "invalid: 0x2 0x3",
            ]
        );
        assert_eq!(lines(&ends[..1], 3), ["1 of 3 runs: 1 valid"]);
        assert!(lines(&ends[..1], 1).is_empty());
    }

    #[test]
    fn a_run_that_was_left_without_a_verdict_is_counted() {
        let left = RunEnd {
            seed: Seed(9),
            exit: Exit::Interrupted,
            verdict: None,
        };
        assert_eq!(lines(&[left], 5), ["1 of 5 runs: 1 interrupted"]);
    }
}
