//! The tries of one scenario on a change and on its base, in turns, so that both meet the same load.
//!
//! The tries are numbered from 0, and such a number is a turn. Two turns, one on each side, are a round.

use harness_core::rate::Rate;
use harness_run::shrink::search::Recurrence;
use serde::{Deserialize, Serialize};

/// The base and the change. This is also the number of turns in a round.
pub const SIDES: usize = 2;
/// The most tries that a side gets, however often they fail.
const MAX_TRIES: usize = 20;
/// A side gets this many tries at first, and this many more for each failure. A failure that comes less often than
/// once in this many tries would not be decided within [`MAX_TRIES`], so further tries would be wasted.
const TRIES_PER_FAILURE: usize = 4;

pub fn round_of_turn(turn: usize) -> u64 {
    (turn / SIDES) as u64
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Base,
    Change,
}

impl Side {
    /// The base begins, because one failure there clears the change.
    pub fn of_turn(turn: usize) -> Self {
        if turn.is_multiple_of(SIDES) {
            Self::Base
        } else {
            Self::Change
        }
    }

    /// How messages about builds name the files of this side.
    pub fn name_of_files(self) -> &'static str {
        match self {
            Self::Base => "the base",
            Self::Change => "the checkout",
        }
    }

    /// How messages about tries name this side.
    pub fn words(self) -> &'static str {
        match self {
            Self::Base => "the base",
            Self::Change => "the change",
        }
    }
}

/// The outcome of each turn. It is `None` for a turn that has not ended, although a later one has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PairedTries(Vec<Option<Recurrence>>);

impl PairedTries {
    /// A turn that has an outcome already keeps it.
    pub fn record(&mut self, turn: usize, outcome: Recurrence) {
        if self.0.len() <= turn {
            self.0.resize(turn + 1, None);
        }
        self.0[turn].get_or_insert(outcome);
    }

    /// Whether no try has ended.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How many tries of this side could not be judged.
    pub fn undecided(&self, side: Side) -> usize {
        let is_undecided = |(turn, outcome): &(usize, &Option<Recurrence>)| {
            Side::of_turn(*turn) == side && **outcome == Some(Recurrence::Undecided)
        };
        self.0.iter().enumerate().filter(is_undecided).count()
    }

    /// Pairs each judged try with the change with a try that the base has passed, and says whether the first failed.
    /// As in [`Self::rate`], a try counts only when all tries before it have ended.
    pub fn rounds_that_base_passed(&self) -> impl Iterator<Item = bool> {
        let of_side = |side| {
            let in_order = self.0.iter().map_while(|outcome| *outcome).enumerate();
            in_order.filter_map(move |(turn, outcome)| {
                let is_judged = outcome != Recurrence::Undecided;
                (Side::of_turn(turn) == side && is_judged)
                    .then_some(outcome == Recurrence::Reproduced)
            })
        };
        let passes = of_side(Side::Base).take_while(|has_failed| !has_failed);
        passes
            .zip(of_side(Side::Change))
            .map(|(_, has_failed)| has_failed)
    }

    fn has_ended(&self, turn: usize) -> bool {
        self.0.get(turn).is_some_and(Option::is_some)
    }

    /// The first turn that has not ended and is not running.
    pub fn next_turn(&self, running: &[usize]) -> usize {
        let mut turn = 0;
        while self.has_ended(turn) || running.contains(&turn) {
            turn += 1;
        }
        turn
    }

    /// The number of turns that the failures so far justify for a scenario.
    pub fn turns(&self) -> usize {
        let failures = self.rate(Side::Base).seen + self.rate(Side::Change).seen;
        SIDES * MAX_TRIES.min(TRIES_PER_FAILURE * (failures + 1))
    }

    /// How often the decided tries of this side failed.
    ///
    /// A failing run ends sooner or later than a passing one, so counting tries as they end would distort the rate.
    /// A try therefore counts only when all tries before it have ended. The exception is a side's first failure,
    /// which counts at once: it can only keep the other side from being blamed.
    pub fn rate(&self, side: Side) -> Rate {
        let first_unfinished = self.next_turn(&[]);
        let mut rate = Rate::default();
        for (turn, outcome) in self.0.iter().enumerate() {
            if Side::of_turn(turn) != side {
                continue;
            }
            let is_in_order = turn < first_unfinished;
            match outcome {
                Some(Recurrence::Reproduced) if is_in_order || rate.seen == 0 => {
                    rate.tries += 1;
                    rate.seen += 1;
                }
                Some(Recurrence::Missed) if is_in_order => rate.tries += 1,
                _ => {}
            }
        }
        rate
    }
}

#[cfg(test)]
mod tests {
    use harness_core::campaign::comparison::{Answer, Comparison};

    use super::*;

    /// The exact probability of "introduced", for these rates of failure on the base and the change.
    fn blamed(tries: &PairedTries, rates: [f64; 2], is_old: bool) -> f64 {
        let turn = tries.next_turn(&[]);
        let after = |outcome| {
            let mut tries = tries.clone();
            tries.record(turn, outcome);
            blamed(&tries, rates, is_old)
        };
        match Comparison::of_finding(tries.rate(Side::Change), tries.rate(Side::Base), is_old)
            .answer
        {
            Answer::Introduced => 1.0,
            Answer::Undecided if turn < tries.turns() => {
                let rate = rates[turn % 2];
                rate * after(Recurrence::Reproduced) + (1.0 - rate) * after(Recurrence::Missed)
            }
            _ => 0.0,
        }
    }

    #[test]
    fn an_old_race_is_seldom_blamed_and_a_new_defect_mostly() {
        let blamed = |rates, is_old| blamed(&PairedTries::default(), rates, is_old);
        for rate in [0.2, 0.3, 0.4] {
            assert!(blamed([rate, rate], false) < 0.01, "{rate}");
        }
        assert!(blamed([0.3, 0.3], true) < 0.002);
        assert!(blamed([0.0, 0.5], false) > 0.88);
    }

    #[test]
    fn tries_that_are_running_or_unknown_prove_nothing() {
        for (turns, expected) in [
            (".x.x.x.x.x", Answer::Introduced),
            (" x.x.x.x.x.x.x", Answer::Undecided),
            ("?x?x?x?x?x?x", Answer::Undecided),
            (".x.x.x.x.x  x", Answer::AlsoOnBase),
            ("x.x.x.x.x.", Answer::Fixed),
            ("x.x.......", Answer::Undecided),
            ("..........", Answer::Undecided),
        ] {
            let outcomes = [
                Recurrence::Missed,
                Recurrence::Reproduced,
                Recurrence::Undecided,
            ];
            let tries = PairedTries(
                turns
                    .chars()
                    .map(|mark| Some(outcomes[".x?".find(mark)?]))
                    .collect(),
            );
            let found = Comparison::of_scenario(tries.rate(Side::Change), tries.rate(Side::Base));
            assert_eq!(found.answer, expected, "{turns}");
        }
    }
}
