//! How often something was seen, with a confidence interval.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The 97.5th percentile of the standard normal distribution.
const Z_95: f64 = 1.959_964;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    pub seen: usize,
    pub tries: usize,
}

impl Rate {
    /// Wilson's 95 % score interval, as shares from 0 to 1. It stays meaningful at 0 of N and N of N.
    pub fn interval(self) -> (f64, f64) {
        if self.tries == 0 {
            return (0.0, 1.0);
        }
        let (seen, tries) = (self.seen.min(self.tries) as f64, self.tries as f64);
        let square = Z_95 * Z_95;
        let centre = seen + square / 2.0;
        let margin = Z_95 * (seen * (tries - seen) / tries + square / 4.0).sqrt();
        let share = |bound: f64| (bound / (tries + square)).clamp(0.0, 1.0);
        (share(centre - margin), share(centre + margin))
    }
}

/// For example `3 of 10 (11–60 %)`.
impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (low, high) = self.interval();
        write!(
            f,
            "{} of {} ({:.0}–{:.0} %)",
            self.seen,
            self.tries,
            low * 100.0,
            high * 100.0
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_wilsons() {
        for (seen, tries, text) in [
            (3, 10, "3 of 10 (11–60 %)"),
            (0, 10, "0 of 10 (0–28 %)"),
            (5, 5, "5 of 5 (57–100 %)"),
            (0, 0, "0 of 0 (0–100 %)"),
        ] {
            assert_eq!(Rate { seen, tries }.to_string(), text);
        }
    }
}
