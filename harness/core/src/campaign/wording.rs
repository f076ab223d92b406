//! How comparisons and findings are put into words, and how a curve is drawn.
//!
//! This is work for the report. It is here because these methods are released, and a method must be in the crate of
//! its type. New wording belongs in the report's crate.

use std::fmt;

use super::{
    comparison::{Answer, Comparison},
    exploration::{Curve, ExplorationResult, FindingSummary, RunKind},
};
use crate::{
    rate::Rate,
    text::{count, counted, shell_word},
};

/// The size of a curve's drawing, as in the template of the page.
const CURVE_WIDTH: u64 = 300;
const CURVE_HEIGHT: usize = 100;

impl Answer {
    pub fn words(self) -> &'static str {
        match self {
            Self::Introduced => "introduced",
            Self::Undecided => "undecided",
            Self::AlsoOnBase => "also on the base",
            Self::Fixed => "fixed",
        }
    }
}

impl RunKind {
    /// What one run of this kind is called.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Episodes => "episode",
            Self::Plays => "play",
            Self::Lanes => "lane run",
            Self::Survey => "survey run",
        }
    }
}

impl Comparison {
    /// The counts of a finding. If no try with the change failed, they name the run that did.
    fn counts_of_finding(&self) -> String {
        let (change, base) = (share(self.change), share(self.base));
        let found = "failed with the change in the run that found it";
        match (self.change, self.base.tries) {
            (Rate { tries: 0, .. }, 0) => format!("{found}; no try was judged"),
            (Rate { tries: 0, .. }, _) => format!("{found}, and in {base} on the base"),
            (Rate { seen: 0, .. }, 0) => {
                format!("{found}, then in {change}; no try on the base was judged")
            }
            (Rate { seen: 0, .. }, _) => {
                format!("{found}, then in {change}, and in {base} on the base")
            }
            _ => self.to_string(),
        }
    }
}

fn share(rate: Rate) -> String {
    let noun = if rate.tries == 1 { "try" } else { "tries" };
    format!("{} of {} {noun}", rate.seen, rate.tries)
}

/// The counts, without the answer.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (change, base) = (share(self.change), share(self.base));
        match (self.change.tries, self.base.tries) {
            (0, 0) => f.write_str("no try was judged with the change or on the base"),
            (0, _) => write!(
                f,
                "no try with the change was judged; failed in {base} on the base"
            ),
            (_, 0) => write!(
                f,
                "failed in {change} with the change; no try was judged on the base"
            ),
            (_, tries) => write!(
                f,
                "failed in {change} with the change, and {} of {tries} on the base",
                self.base.seen
            ),
        }
    }
}

impl Curve {
    /// An SVG path of steps, up to the end of the exploration.
    pub fn path(&self, spent_ms: &u64) -> String {
        let x = |at_s: u64| {
            (at_s.saturating_mul(1000 * CURVE_WIDTH) / spent_ms.max(&1)).min(CURVE_WIDTH)
        };
        let y = |count: usize| {
            CURVE_HEIGHT
                - (count.saturating_mul(CURVE_HEIGHT) / self.total().max(1)).min(CURVE_HEIGHT)
        };
        let steps = self
            .points
            .iter()
            .map(|(at_s, count)| format!("H{}V{}", x(*at_s), y(*count)));
        format!(
            "M0 {CURVE_HEIGHT}{}H{CURVE_WIDTH}",
            String::from_iter(steps)
        )
    }
}

impl ExplorationResult {
    /// For example `reached 120 states of membership, 80 functions; 31 runs kept to build on`.
    pub fn reached(&self) -> String {
        let totals: Vec<String> = self
            .curves
            .iter()
            .map(|curve| format!("{} {}", count(curve.total() as u64), curve.name))
            .collect();
        let kept = counted(self.kept as u64, "run");
        format!("reached {}; {kept} kept to build on", totals.join(", "))
    }
}

impl FindingSummary {
    /// The answer of the comparison with the base, or without a base `new` or `known`.
    pub fn status(&self) -> &'static str {
        match self.answer() {
            Some(answer) => answer.words(),
            None if self.is_known => "known",
            None => "new",
        }
    }

    /// When it was found, and what became of it.
    pub fn history(&self) -> String {
        let afterwards = match self.comparison {
            Some(comparison) if self.is_known => {
                format!("like a known defect; {}", comparison.counts_of_finding())
            }
            Some(comparison) => comparison.counts_of_finding(),
            None => self.outcome_of_replays(),
        };
        let by = if self.checker.is_empty() { "" } else { " by " };
        format!(
            "found after {} s{by}{}; {afterwards}",
            self.found_ms / 1000,
            self.checker
        )
    }

    fn outcome_of_replays(&self) -> String {
        if self.rate.tries == 0 {
            "not replayed".to_owned()
        } else if self.rate.seen == 0 {
            let replays = counted(self.rate.tries as u64, "replay");
            format!("did not come again in {replays}")
        } else if self.is_shrunk {
            format!("reproduced in {}, and shrunk", self.rate)
        } else {
            format!("reproduced in {}; it may be smaller", self.rate)
        }
    }

    pub fn command(&self) -> String {
        let file = self.scenario.display().to_string();
        format!("harness scenario run {}", shell_word(&file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_name_no_tries_that_were_not_made() {
        let compared = |change: (usize, usize), base: (usize, usize)| {
            let [change, base] = [change, base].map(|(seen, tries)| Rate { seen, tries });
            Comparison::of_finding(change, base, false)
        };
        assert_eq!(
            compared((0, 0), (1, 1)).counts_of_finding(),
            "failed with the change in the run that found it, and in 1 of 1 try on the base"
        );
        assert_eq!(
            compared((5, 5), (0, 5)).counts_of_finding(),
            "failed in 5 of 5 tries with the change, and 0 of 5 on the base"
        );
        let sides = [(0, 0), (0, 2), (1, 2)];
        for (change, base) in sides
            .iter()
            .flat_map(|one| sides.map(|other| (*one, other)))
        {
            let found = compared(change, base);
            let texts = format!("{found} {}", found.counts_of_finding());
            assert!(!texts.contains("of 0"), "{texts}");
        }
    }
}
