//! Whether a failure belongs to a change or to its base, from fresh tries on both.
//!
//! A failure belongs to one side if the other never showed it, and Fisher's exact test says that chance does not
//! explain that. The run that first showed it is not counted: it was chosen because it failed.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::lines::ChangedLines;
use crate::rate::Rate;

/// The significance level: at most this share of the failures that both sides have is blamed on one of them.
const SIGNIFICANCE: f64 = 0.01;
/// The stricter level for a failure that older code is known to have. Most changes that are tested for such a
/// failure did not cause it, so the usual level would blame too many.
const SIGNIFICANCE_IF_OLD: f64 = 0.002;

/// The commit that a checkout is compared with, or the image that another image is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Base {
    pub commit: String,
    /// The checkout's commit.
    pub change: String,
    /// The value of the option `with-file` in a run on the base.
    pub with_file: String,
    /// The flags that repeat the comparison, quoted for a shell.
    pub flags: String,
    /// The lines in which the change differs from this commit, with the runs that have reached them so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<ChangedLines>,
    /// The value of the option `changed-lines` in the runs of both sides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines_file: Option<PathBuf>,
    /// If two images are compared, the value of the option `image` in a run on the base. `commit` and `change` are
    /// then their short names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// A copy of the commit's own folder of checks, if it has one.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checks: Option<PathBuf>,
}

impl Base {
    pub fn new(commit: String, change: String, with_file: String, flags: String) -> Self {
        Self {
            commit,
            change,
            with_file,
            flags,
            lines: None,
            lines_file: None,
            image: None,
            checks: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Answer {
    Introduced,
    Undecided,
    AlsoOnBase,
    Fixed,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    pub answer: Answer,
    pub change: Rate,
    pub base: Rate,
}

impl Comparison {
    /// Compares the tries of a failure that the change has shown before them. `is_old` says that older code is
    /// known to have a failure with the same signature.
    pub fn of_finding(change: Rate, base: Rate, is_old: bool) -> Self {
        let significance = if is_old {
            SIGNIFICANCE_IF_OLD
        } else {
            SIGNIFICANCE
        };
        let answer = if base.seen > 0 {
            Answer::AlsoOnBase
        } else if fisher_p_value(change, base) <= significance {
            Answer::Introduced
        } else {
            Answer::Undecided
        };
        Self {
            answer,
            change,
            base,
        }
    }

    /// Compares the tries of a scenario, whose failure the change may have introduced or fixed.
    pub fn of_scenario(change: Rate, base: Rate) -> Self {
        if change.seen > 0 {
            return Self::of_finding(change, base, false);
        }
        let answer = if fisher_p_value(base, change) <= SIGNIFICANCE {
            Answer::Fixed
        } else {
            Answer::Undecided
        };
        Self {
            answer,
            change,
            base,
        }
    }

    /// The same counts without an answer, when the tries show more than this comparison covers.
    #[must_use]
    pub fn undecided(self) -> Self {
        Self {
            answer: Answer::Undecided,
            ..self
        }
    }
}

/// Fisher's one-sided exact test, for the case that `passing` has no failure: the probability that all failures
/// fall on the tries of `failing`, if both sides fail equally often.
fn fisher_p_value(failing: Rate, passing: Rate) -> f64 {
    let mut probability = 1.0;
    // Each failure falls on one of the tries that no earlier failure has taken.
    for taken in 0..failing.seen {
        let free_tries = failing.tries.saturating_sub(taken) as f64;
        probability *= free_tries / (free_tries + passing.tries as f64);
    }
    probability
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the ways to spread the failures over all tries, and those among them that spare the passing side.
    #[test]
    fn the_p_value_is_the_share_of_arrangements_that_spare_the_passing_side() {
        for (seen, tries, passing_tries) in [(0, 3, 3), (1, 1, 1), (3, 7, 4), (5, 5, 5), (2, 6, 0)]
        {
            let arrangements_among = |tries: usize| {
                let subsets = 0_u32..1 << tries;
                subsets
                    .filter(|set| set.count_ones() as usize == seen)
                    .count() as f64
            };
            let expected = arrangements_among(tries) / arrangements_among(tries + passing_tries);
            let passing = Rate {
                seen: 0,
                tries: passing_tries,
            };
            let found = fisher_p_value(Rate { seen, tries }, passing);
            assert!((found - expected).abs() < 1e-12, "{seen} of {tries}");
        }
    }
}
