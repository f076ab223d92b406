//! Decides whether tries blame one side for a failure, so that a command blames a harmless change with a chance of at
//! most 1 %.
//!
//! 1. The evidence is a likelihood ratio: of "only this side fails" to "both sides fail alike". If both sides do fail
//!    alike, at whatever rate, no round can be expected to raise it. So it ever reaches `1 / level` with a chance of at
//!    most `level`, however the tries are stopped (Ville's inequality).
//! 2. A search compares many cases. Each gets its level before its first try, and the levels of all cases add up to less
//!    than 1 %. So the bound holds for any number of findings, cases and variants.
//! 3. The run that found a case is not among its tries, because it was chosen for having failed.

use serde::{Deserialize, Serialize};

use super::{PairedTries, Side};

/// The level of a failure that is compared alone.
const TOTAL: f64 = 0.01;
/// What the levels of all cases of new failures add up to.
const TOTAL_FOR_NEW: f64 = 0.008;
/// The same for old failures. They get less, because most changes that meet an old failure did not cause it.
const TOTAL_FOR_OLD: f64 = 0.002;
/// The first this many cases get half of the total, and each later case gets less than the one before it.
const CASES_WITH_HALF: f64 = 4.0;

/// The rates at which a new defect may fail, each with its weight. Most defects fail in every try of the right
/// scenario, and with these weights five such rounds decide the first case.
const WEIGHTS_OF_RATES: [(f64, f64); 4] = [(1.0, 0.6), (0.7, 0.15), (0.4, 0.15), (0.2, 0.1)];

/// The greatest chance with which one case may blame a harmless change.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Level {
    pub chance: f64,
    /// Whether it is a part of the total for old failures.
    pub is_for_old: bool,
}

impl Level {
    /// The level of a failure that shares the total with no other.
    pub fn alone(is_for_old: bool) -> Self {
        Self {
            chance: if is_for_old { TOTAL_FOR_OLD } else { TOTAL },
            is_for_old,
        }
    }

    /// The level of the next case, after `earlier` cases of its class. The shards of a search share the total.
    pub fn after(earlier: usize, is_for_old: bool, shards: usize) -> Self {
        let total = if is_for_old {
            TOTAL_FOR_OLD
        } else {
            TOTAL_FOR_NEW
        };
        let left_after = |cases: usize| CASES_WITH_HALF / (CASES_WITH_HALF + cases as f64);
        Self {
            chance: total * (left_after(earlier) - left_after(earlier + 1)) / shards as f64,
            is_for_old,
        }
    }
}

impl PairedTries {
    /// Whether only this side has failed, and the evidence against it has reached the level after some round.
    pub fn blames(&self, side: Side, level: Level) -> bool {
        let has_level = |evidence: f64| evidence * level.chance >= 1.0;
        self.rate(side.other()).seen == 0 && self.evidence_by_round(side).any(has_level)
    }

    /// The evidence against the change after all rounds so far. It is 1 before the first round.
    pub fn evidence(&self) -> f64 {
        self.evidence_by_round(Side::Change).last().unwrap_or(1.0)
    }

    fn evidence_by_round(&self, side: Side) -> impl Iterator<Item = f64> {
        let mut by_rate = WEIGHTS_OF_RATES;
        self.rounds_against(side).map(move |has_failed| {
            for (rate, weighted) in &mut by_rate {
                *weighted *= ratio_of_round(*rate, has_failed);
            }
            by_rate.iter().map(|(_, weighted)| weighted).sum::<f64>()
        })
    }
}

/// How much likelier a round that the other side has passed is if only this side fails, at this rate, than if both sides
/// fail at half of the rate. Of all rates that both sides could share, that half explains the round best on average.
fn ratio_of_round(rate: f64, has_failed: bool) -> f64 {
    let chance_of_outcome = |rate: f64| if has_failed { rate } else { 1.0 - rate };
    let shared = rate / 2.0;
    chance_of_outcome(rate) / (chance_of_outcome(shared) * (1.0 - shared))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_round_is_expected_to_raise_the_evidence_if_both_sides_fail_alike() {
        for (rate, _) in WEIGHTS_OF_RATES {
            for percent in 0..=100 {
                let shared = f64::from(percent) / 100.0;
                let if_base_passes = shared * ratio_of_round(rate, true)
                    + (1.0 - shared) * ratio_of_round(rate, false);
                assert!((1.0 - shared) * if_base_passes <= 1.0 + 1e-12, "{percent}");
            }
        }
        let weights: f64 = WEIGHTS_OF_RATES.iter().map(|(_, weight)| weight).sum();
        assert!((weights - 1.0).abs() < 1e-12);
    }

    #[test]
    fn the_levels_of_all_cases_of_all_shards_add_up_to_less_than_one_percent() {
        for shards in [1, 3] {
            let of_shard: f64 = (0..10_000)
                .flat_map(|earlier| [false, true].map(|old| Level::after(earlier, old, shards)))
                .map(|level| level.chance)
                .sum();
            let total = of_shard * shards as f64;
            assert!((0.0099..0.01).contains(&total), "{total}");
        }
    }
}
