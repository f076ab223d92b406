//! Limits a search by a deterministic work count and by the caller's budget.

use harness_core::verdict::{Budget, Exhausted};

/// Matrix words that one search may visit.
const WORK_LIMIT: usize = 1_000_000_000;
/// Words between two budget checks.
const BUDGET_EVERY: usize = 1_000_000;

pub(in crate::txn) struct WorkMeter<'b> {
    done: usize,
    /// The value of `done` at the next budget check.
    next_check: usize,
    memory_bytes: u64,
    budget: &'b dyn Budget,
    exhausted: Option<Exhausted>,
}

impl<'b> WorkMeter<'b> {
    /// `memory_bytes` is the size of the search's matrices.
    pub fn new(budget: &'b dyn Budget, memory_bytes: u64) -> Self {
        Self {
            done: 0,
            next_check: 0,
            memory_bytes,
            budget,
            exhausted: None,
        }
    }

    pub fn spend(&mut self, words: usize) {
        self.done += words;
        if self.done >= self.next_check {
            self.next_check = self.done + BUDGET_EVERY;
            if let Err(exhausted) = self.budget.spend(self.memory_bytes) {
                self.exhausted = Some(exhausted);
            }
        }
    }

    /// Whether the work limit or the budget is exhausted.
    pub fn is_over(&self) -> bool {
        self.exhausted.is_some() || self.done > WORK_LIMIT
    }

    pub fn exhausted(&self) -> Option<&Exhausted> {
        self.exhausted.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use harness_core::verdict::Unlimited;

    use super::*;

    /// A budget that is used up.
    struct Spent;

    impl Budget for Spent {
        fn spend(&self, _memory_bytes: u64) -> Result<(), Exhausted> {
            Err(Exhausted::Time)
        }
    }

    #[test]
    fn a_limit_and_a_budget_end_it() {
        let mut work = WorkMeter::new(&Unlimited, 0);
        work.spend(WORK_LIMIT);
        assert!(!work.is_over());
        work.spend(1);
        assert!(work.is_over() && work.exhausted().is_none());
        let mut work = WorkMeter::new(&Spent, 0);
        assert!(!work.is_over());
        work.spend(1);
        assert!(work.is_over() && work.exhausted().is_some());
    }
}
