//! Released functions that compare bare counts, by Fisher's exact test. The engine judges the order of the tries too.

use super::{Answer, Comparison};
use crate::rate::Rate;

/// The significance level: at most this share of the failures that both sides have is blamed on one of them.
const SIGNIFICANCE: f64 = 0.01;
/// The stricter level for a failure that older code is known to have. Most changes that are tested for such a
/// failure did not cause it, so the usual level would blame too many.
const SIGNIFICANCE_IF_OLD: f64 = 0.002;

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
        Self::new(answer, change, base)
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
        Self::new(answer, change, base)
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
