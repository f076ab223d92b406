//! The summary of `--repeat`: counts by verdict, warnings, then the seeds of unknown and invalid runs.
//!
//! ```text
//! 10 runs: 7 valid, 1 unknown (faults 1), 2 invalid (set-full 2, stats 1)
//! unknown: 0x9
//! invalid: 0x5 0x7
//! ```

use std::collections::BTreeMap;

use harness_core::{exit::Exit, order::OrderBy, seed::Seed, verdict::Verdict};
use harness_engine::run::RunEnd;
use harness_report::{
    Model,
    model::warning::{self, Warning},
};

/// Maximum number of checkers listed per verdict.
const CHECKERS_MAX: usize = 5;
const SEEDS_MAX: usize = 50;

/// What is kept of a run for the summary.
pub struct CountedRun {
    seed: Seed,
    exit: Exit,
    /// The merged verdict, and the checkers that returned it. `None` if the run was not judged.
    decided: Option<(Verdict, Vec<String>)>,
    warnings: Vec<Warning>,
}

impl CountedRun {
    pub fn of(end: &RunEnd) -> Self {
        let checkers = end
            .checkers_with(end.verdict())
            .into_iter()
            .map(str::to_owned);
        Self {
            seed: end.seed,
            exit: end.exit,
            warnings: end.report.iter().flat_map(Model::warnings).collect(),
            decided: end
                .report
                .as_ref()
                .map(|report| (report.verdict, checkers.collect())),
        }
    }
}

/// The summary lines; empty for a single run.
pub fn lines(ends: &[CountedRun], requested: u32) -> Vec<String> {
    if requested < 2 || ends.is_empty() {
        return Vec::new();
    }
    let mut parts = Vec::new();
    let mut seeds = Vec::new();
    for verdict in [Verdict::Valid, Verdict::Unknown, Verdict::Invalid] {
        let mut by_checker: BTreeMap<&str, usize> = BTreeMap::new();
        let mut matching_seeds = Vec::new();
        for end in ends {
            if let Some((found, checkers)) = &end.decided
                && *found == verdict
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
        checkers.order_by_key(|(_, count)| std::cmp::Reverse(*count));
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
    let runs = if ends.len() == requested as usize {
        format!("{requested} runs")
    } else {
        format!("{} of {requested} runs", ends.len())
    };
    let mut lines = vec![format!("{runs}: {}", parts.join(", "))];
    let warned = ends
        .iter()
        .map(|end| (format!("seed {}", end.seed), &end.warnings));
    lines.extend(warning::tally(warned));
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
    use super::*;

    fn end(seed: u64, verdict: Verdict, checkers: &[&str]) -> CountedRun {
        CountedRun {
            seed: Seed(seed),
            exit: verdict.into(),
            warnings: Vec::new(),
            decided: Some((verdict, checkers.iter().map(ToString::to_string).collect())),
        }
    }

    #[test]
    fn runs_are_counted_by_verdict_and_checker_and_failing_seeds_come_last() {
        use Verdict::{Invalid, Unknown, Valid};
        let ends = [
            end(1, Valid, &["set-full", "stats"]),
            end(2, Invalid, &["set-full"]),
            end(3, Invalid, &["set-full", "logs"]),
            end(4, Unknown, &["faults"]),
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
        let left = CountedRun {
            seed: Seed(9),
            exit: Exit::Interrupted,
            decided: None,
            warnings: Vec::new(),
        };
        assert_eq!(lines(&[left], 5), ["1 of 5 runs: 1 interrupted"]);
    }
}
