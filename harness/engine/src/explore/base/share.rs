//! The classes of tries, and how much of the labs each class may take.

/// Tries that are neither urgent nor of old failures get at most a third of the labs' time, so that a noisy system
/// cannot bring the search to a halt.
const TRIES_GET_ONE_IN: u64 = 3;
/// Old failures that the change does not touch get at most a tenth of the labs' time so far.
const OLD_GET_ONE_IN: u64 = 10;

/// Why a try deserves a lab, from the best reason to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// One of the first tries of a new failure, or a try of a failure that recurs with the change alone.
    Urgent,
    /// Another try of a new failure.
    Lead,
    /// A try of an old failure whose code the change touches.
    Touched,
    Old,
}

impl Claim {
    /// Whether such a try may run after the budget is spent.
    pub fn gets_overtime(self) -> bool {
        self <= Self::Lead
    }
}

/// The time of a search. `tries_ms` and `old_tries_ms` are sums over the labs.
#[derive(Clone, Copy, Debug, Default)]
pub struct SearchTime {
    pub labs: usize,
    pub budget_ms: u64,
    pub spent_ms: u64,
    pub tries_ms: u64,
    /// The part of `tries_ms` that went to [`Claim::Old`].
    pub old_tries_ms: u64,
    /// The duration of a try whose case has none of its own.
    pub usual_try_ms: u64,
    pub is_overtime: bool,
}

impl SearchTime {
    /// Whether a try may start beside the tries with these claims. Each is assumed to take `try_ms`.
    pub fn admits(&self, claim: Claim, try_ms: u64, running: &[Claim]) -> bool {
        if self.is_overtime {
            return claim.gets_overtime();
        }
        let alike = running.iter().filter(|other| **other == claim).count();
        let fits = |used_ms: u64, of_ms: u64, one_in: u64| {
            let needed_ms = used_ms.saturating_add(try_ms.saturating_mul(alike as u64 + 1));
            needed_ms <= of_ms.saturating_mul(self.labs as u64) / one_in
        };
        let fits_third = fits(self.tries_ms, self.budget_ms, TRIES_GET_ONE_IN);
        match claim {
            Claim::Urgent => true,
            Claim::Lead => fits_third && alike < self.labs.div_ceil(2),
            Claim::Touched => fits_third && alike < self.labs.div_ceil(TRIES_GET_ONE_IN as usize),
            // The share grows with the time, so old failures cannot take the start of a search.
            Claim::Old => fits(self.old_tries_ms, self.spent_ms, OLD_GET_ONE_IN),
        }
    }
}
