//! The tries of one scenario on a change and on its base, in turns, so that both meet the same load.
//!
//! The tries are numbered from 0, and such a number is a turn. Two turns, one on each side, are a round.
//! [`PairedTries::compare`] is the only comparison with a base: `scenario run`, the survey and the search all use it.

use harness_core::{
    campaign::comparison::{Answer, Comparison},
    rate::Rate,
};
use harness_run::shrink::search::Recurrence;
use serde::{Deserialize, Serialize};

mod evidence;

pub use self::evidence::Level;

/// The base and the change. This is also the number of turns in a round.
pub const SIDES: usize = 2;
/// The rounds that a scenario gets before its first failure.
const FIRST_ROUNDS_OF_SCENARIO: usize = 4;
/// Each failure earns this many more rounds, so the tries go on while about one in this many fails.
const ROUNDS_PER_FAILURE: usize = 6;
/// Enough to decide a failure that comes in a fifth of the tries.
const MAX_ROUNDS: usize = 60;

/// The number of turns that this many failures justify.
pub fn turns_after(first_rounds: usize, failures: usize) -> usize {
    SIDES * MAX_ROUNDS.min(first_rounds + ROUNDS_PER_FAILURE * failures)
}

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

    fn other(self) -> Self {
        match self {
            Self::Base => Self::Change,
            Self::Change => Self::Base,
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

    /// Whether the change has introduced a failure that it has shown.
    pub fn compare(&self, level: Level) -> Comparison {
        let (change, base) = (self.rate(Side::Change), self.rate(Side::Base));
        let answer = if base.seen > 0 {
            Answer::AlsoOnBase
        } else if self.blames(Side::Change, level) {
            Answer::Introduced
        } else {
            Answer::Undecided
        };
        Comparison::new(answer, change, base)
    }

    /// The same for the failure of a scenario, which the change may also have fixed.
    pub fn compare_scenario(&self) -> Comparison {
        let level = Level::alone(false);
        let mut comparison = self.compare(level);
        if self.blames(Side::Base, level) {
            comparison.answer = Answer::Fixed;
        } else if comparison.change.seen == 0 {
            comparison.answer = Answer::Undecided;
        }
        comparison
    }

    /// Pairs each judged try of this side with a try that the other has passed, and says whether the first failed.
    /// As in [`Self::rate`], a try counts only when all tries before it have ended.
    fn rounds_against(&self, suspect: Side) -> impl Iterator<Item = bool> {
        let of_side = |side| {
            let in_order = self.0.iter().map_while(|outcome| *outcome).enumerate();
            in_order.filter_map(move |(turn, outcome)| {
                let is_judged = outcome != Recurrence::Undecided;
                (Side::of_turn(turn) == side && is_judged)
                    .then_some(outcome == Recurrence::Reproduced)
            })
        };
        let passes = of_side(suspect.other()).take_while(|has_failed| !has_failed);
        passes
            .zip(of_side(suspect))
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
        turns_after(FIRST_ROUNDS_OF_SCENARIO, failures)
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
    use super::*;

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
            let found = tries.compare_scenario();
            assert_eq!(found.answer, expected, "{turns}");
        }
    }
}
