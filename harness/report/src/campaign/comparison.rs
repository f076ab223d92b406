//! Whether a failure belongs to a change or to its base, from fresh tries on both.
//!
//! A failure belongs to one side if the other never showed it, and Fisher's exact test says that chance does not
//! explain that. The run that first showed it is not counted: it was chosen because it failed.

use std::fmt;

use harness_core::rate::Rate;
use serde::{Deserialize, Serialize};

const LEVEL: f64 = 0.01;
/// For a failure that older code is known to have. Most such tests are of innocent changes.
const LEVEL_IF_OLD: f64 = 0.002;

/// What a checkout is compared with.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Base {
    pub commit: String,
    /// The checkout's commit.
    pub change: String,
    /// The own builds of a run on the base.
    pub with_file: String,
    /// Those that repeat the comparison.
    pub flags: String,
}

impl Base {
    pub fn new(commit: String, change: String, with_file: String, flags: String) -> Self {
        Self {
            commit,
            change,
            with_file,
            flags,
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

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    pub answer: Answer,
    pub change: Rate,
    pub base: Rate,
}

impl Comparison {
    /// Of a failure that the change has shown before these tries.
    pub fn of_finding(change: Rate, base: Rate, is_old: bool) -> Self {
        let answer = if base.seen > 0 {
            Answer::AlsoOnBase
        } else if chance(change, base) <= if is_old { LEVEL_IF_OLD } else { LEVEL } {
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

    pub fn of_scenario(change: Rate, base: Rate) -> Self {
        let answer = match change.seen {
            0 if chance(base, change) <= LEVEL => Answer::Fixed,
            0 => Answer::Undecided,
            _ => return Self::of_finding(change, base, false),
        };
        Self {
            answer,
            change,
            base,
        }
    }
}

/// The probability that all failures fall on the tries of `failing`, if the sides are alike.
fn chance(failing: Rate, other: Rate) -> f64 {
    let left = (0..failing.seen).map(|drawn| failing.tries.saturating_sub(drawn) as f64);
    left.map(|left| left / (left + other.tries as f64))
        .product()
}

/// The counts, without the answer.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { change, base, .. } = self;
        write!(
            f,
            "failed in {} of {} tries with the change, and {} of {} on the base",
            change.seen, change.tries, base.seen, base.tries
        )
    }
}
