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

    /// The same counts without an answer, when the tries show more than this comparison covers.
    #[must_use]
    pub fn undecided(self) -> Self {
        Self {
            answer: Answer::Undecided,
            ..self
        }
    }

    /// The counts of a finding. If no try with the change failed, they name the run that did.
    pub(super) fn counts_of_finding(&self) -> String {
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

/// The probability that all failures fall on the tries of `failing`, if the sides are alike.
fn chance(failing: Rate, other: Rate) -> f64 {
    let left = (0..failing.seen).map(|drawn| failing.tries.saturating_sub(drawn) as f64);
    left.map(|left| left / (left + other.tries as f64))
        .product()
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
