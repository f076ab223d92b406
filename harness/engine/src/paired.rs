//! The tries of one scenario on a change and on its base, in turns, so that both meet the same load.

use harness_core::rate::Rate;
use harness_run::shrink::search::Recurrence;
use serde::{Deserialize, Serialize};

/// On each side.
const MAX_TRIES: usize = 20;
/// A failure that comes less often than once in so many tries would not be decided within [`MAX_TRIES`].
const TRIES_PER_FAILURE: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Base,
    Change,
}

impl Side {
    /// The base begins, because one failure there clears the change.
    pub fn of_turn(turn: usize) -> Self {
        if turn.is_multiple_of(2) {
            Self::Base
        } else {
            Self::Change
        }
    }

    pub fn words(self) -> &'static str {
        match self {
            Self::Base => "the base",
            Self::Change => "the change",
        }
    }
}

/// The outcome of each turn that has ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PairedTries(Vec<Option<Recurrence>>);

impl PairedTries {
    pub fn record(&mut self, turn: usize, outcome: Recurrence) {
        self.0.resize(self.0.len().max(turn + 1), None);
        self.0[turn].get_or_insert(outcome);
    }

    /// The first that has not ended and is not running.
    pub fn next_turn(&self, running: &[usize]) -> usize {
        let is_free =
            |turn: &usize| self.0.get(*turn).is_none_or(Option::is_none) && !running.contains(turn);
        (0..usize::MAX).find(is_free).unwrap_or_default()
    }

    /// The number of turns that the failures so far justify.
    pub fn turns(&self) -> usize {
        let seen = self.rate(Side::Base).seen + self.rate(Side::Change).seen;
        2 * MAX_TRIES.min(TRIES_PER_FAILURE * (seen + 1))
    }

    /// Failing runs take another time than passing ones, so a try counts only when all before it have ended.
    /// A side's first failure counts at once: it can only keep the other side from being blamed.
    pub fn rate(&self, side: Side) -> Rate {
        let (ended, mut rate) = (self.next_turn(&[]), Rate::default());
        for (turn, outcome) in self.0.iter().enumerate() {
            let has_failed = *outcome == Some(Recurrence::Reproduced);
            let counts = turn < ended || (has_failed && rate.seen == 0);
            if counts && Side::of_turn(turn) == side && *outcome != Some(Recurrence::Undecided) {
                rate.tries += 1;
                rate.seen += usize::from(has_failed);
            }
        }
        rate
    }
}

#[cfg(test)]
mod tests {
    use harness_report::campaign::comparison::{Answer, Comparison};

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
