//! Delta debugging (Zeller and Hildebrandt's ddmin) for tries that are slow and do not always fail. Pure: the
//! state is the list of finished tries, so a search is resumed by recording them again.
//!
//! 1. One reproduction accepts a candidate. The result has therefore always been seen to fail.
//! 2. A miss also counts against every candidate within the one that missed. This assumes that leaving
//!    something out does not make the failure more frequent.
//! 3. Every proposal first gets only as many tries as a reproduction usually takes, so the large gains come
//!    early. The remaining tries go to the single steps from the result, until each is rejected.
//! 4. A step is rejected after so many misses that a candidate which fails at the measured rate would have been
//!    caught with the requested confidence. That rate is itself uncertain: after `s` reproductions in `t` tries
//!    and a uniform prior, `n` misses in a row have the probability of the product of
//!    `(t - s + 1 + i) / (t + 2 + i)` for `i` from 0 to `n - 1`.
//! 5. The rate is measured on the original and on repeats of the result. The tries that accepted a candidate
//!    must not count: they were selected for failing, and make any failure look certain.
//! 6. A try that could not be judged is no evidence.

use harness_core::rate::Rate;
use serde::{Deserialize, Serialize};

use super::candidate::{Candidate, CandidateSpace, Dimension, Proposal};

/// Tries without a judgement after which a candidate is given up.
pub const UNDECIDED_LIMIT: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recurrence {
    Reproduced,
    Missed,
    /// The harness failed, or the checker of the failure said unknown.
    Undecided,
}

impl Recurrence {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Reproduced => "reproduced",
            Self::Missed => "missed",
            Self::Undecided => "undecided",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    /// From 0 to 1, for each rejected step.
    pub confidence: f64,
    /// Misses after which a candidate is rejected even if the confidence is not reached.
    pub max_tries: usize,
    /// The fewest repeats of the result.
    pub confirmations: usize,
}

struct RecordedTry {
    dimension: Dimension,
    candidate: Candidate,
    outcome: Recurrence,
}

/// A single step from the result, and the evidence against it.
#[derive(Clone, Debug, Serialize)]
pub struct RemainingStep {
    pub dimension: Dimension,
    pub candidate: Candidate,
    pub misses: usize,
    pub confidence: f64,
}

pub struct ShrinkSearch<'a> {
    space: CandidateSpace<'a>,
    limits: SearchLimits,
    best: Option<Candidate>,
    tries: Vec<RecordedTry>,
}

impl<'a> ShrinkSearch<'a> {
    pub fn new(space: CandidateSpace<'a>, limits: SearchLimits) -> Self {
        Self {
            space,
            limits,
            best: None,
            tries: Vec::new(),
        }
    }

    /// The smallest candidate that reproduced the failure.
    pub fn best(&self) -> Option<&Candidate> {
        self.best.as_ref()
    }

    pub fn record(&mut self, dimension: Dimension, candidate: &Candidate, outcome: Recurrence) {
        if outcome == Recurrence::Reproduced
            && self.best().is_none_or(|best| candidate.is_within(best))
        {
            self.best = Some(candidate.clone());
        }
        self.tries.push(RecordedTry {
            dimension,
            candidate: candidate.clone(),
            outcome,
        });
    }

    /// The try to start beside the `running` ones. The search is over when there is neither.
    pub fn next(&self, running: &[Proposal]) -> Option<Proposal> {
        let (base, expected_misses) = self.forecast(running);
        let misses = |candidate: &Candidate| {
            let expected = expected_misses
                .iter()
                .filter(|other| candidate.is_within(other));
            (!self.is_given_up(candidate)).then(|| self.misses(candidate) + expected.count())
        };
        let Some(base) = base else {
            let original = &self.space.original;
            return (misses(original)? < self.limits.max_tries)
                .then(|| unchanged(Dimension::Original, original));
        };
        let (rate, needed) = (self.rate(), self.misses_needed());
        let usual = (rate.tries / rate.seen.max(1)).clamp(1, needed);
        let mut steps = Vec::new();
        for proposal in self.space.proposals(base) {
            match misses(&proposal.candidate) {
                Some(count) if count < usual => return Some(proposal),
                Some(count) if count < needed && proposal.is_single_step => {
                    steps.push((count, proposal))
                }
                _ => {}
            }
        }
        let repeat = unchanged(Dimension::Result, base);
        let repeating = running.iter().filter(|other| **other == repeat).count();
        let repeat = Some(repeat).filter(|_| self.best() == Some(base) && !self.is_given_up(base));
        match steps.into_iter().min_by_key(|(count, _)| *count) {
            // A better estimate of the rate saves tries of every step.
            Some((_, step)) => repeat
                .filter(|_| rate.tries + repeating < needed)
                .or(Some(step)),
            None => {
                repeat.filter(|_| self.confirmation().tries + repeating < self.limits.confirmations)
            }
        }
    }

    /// Assumes that promising first tries will reproduce and all others miss. Returns the best candidate
    /// then, and those that will have missed.
    fn forecast<'b>(
        &'b self,
        running: &'b [Proposal],
    ) -> (Option<&'b Candidate>, Vec<&'b Candidate>) {
        let mut base = self.best();
        for proposal in running.iter().filter(|proposal| proposal.is_promising) {
            let candidate = &proposal.candidate;
            if self.misses(candidate) == 0 && base.is_none_or(|base| candidate.is_within(base)) {
                base = Some(candidate);
            }
        }
        let candidates = running.iter().map(|proposal| &proposal.candidate);
        (
            base,
            candidates
                .filter(|candidate| base.is_none_or(|base| !base.is_within(candidate)))
                .collect(),
        )
    }

    /// How often the original and the repeats of accepted candidates reproduced the failure.
    pub fn rate(&self) -> Rate {
        self.rate_of(|done| matches!(done.dimension, Dimension::Original | Dimension::Result))
    }

    /// How often the result reproduced the failure after it was accepted.
    pub fn confirmation(&self) -> Rate {
        self.rate_of(|done| {
            done.dimension == Dimension::Result && self.best() == Some(&done.candidate)
        })
    }

    fn rate_of(&self, counts: impl Fn(&RecordedTry) -> bool) -> Rate {
        let count = |outcome| {
            self.tries
                .iter()
                .filter(|done| done.outcome == outcome && counts(done))
                .count()
        };
        let seen = count(Recurrence::Reproduced);
        Rate {
            seen,
            tries: seen + count(Recurrence::Missed),
        }
    }

    /// The single steps from the result, none of which was seen to fail.
    pub fn remaining_steps(&self) -> impl Iterator<Item = RemainingStep> {
        let proposals = self.best.iter().flat_map(|best| self.space.proposals(best));
        proposals.filter(|proposal| proposal.is_single_step).map(
            |Proposal {
                 dimension,
                 candidate,
                 ..
             }| {
                let misses = self.misses(&candidate);
                RemainingStep {
                    dimension,
                    candidate,
                    misses,
                    confidence: confidence(self.rate(), misses),
                }
            },
        )
    }

    fn is_given_up(&self, candidate: &Candidate) -> bool {
        let undecided = self
            .tries
            .iter()
            .filter(|done| done.outcome == Recurrence::Undecided && done.candidate == *candidate);
        undecided.count() >= UNDECIDED_LIMIT
    }

    /// The latest misses in a row among the tries that contain `candidate` but not the result. Such a try can
    /// have reproduced, if another lab changed the result while it ran.
    fn misses(&self, candidate: &Candidate) -> usize {
        self.tries
            .iter()
            .rev()
            .filter(|done| candidate.is_within(&done.candidate))
            .filter(|done| {
                self.best()
                    .is_none_or(|best| !best.is_within(&done.candidate))
            })
            .take_while(|done| done.outcome != Recurrence::Reproduced)
            .filter(|done| done.outcome == Recurrence::Missed)
            .count()
    }

    fn misses_needed(&self) -> usize {
        let (rate, most) = (self.rate(), self.limits.max_tries.max(1));
        (1..most)
            .find(|misses| confidence(rate, *misses) >= self.limits.confidence)
            .unwrap_or(most)
    }
}

fn unchanged(dimension: Dimension, candidate: &Candidate) -> Proposal {
    Proposal {
        dimension,
        candidate: candidate.clone(),
        is_single_step: false,
        is_promising: dimension == Dimension::Original,
    }
}

/// The probability that so many tries reproduce a failure that was seen at this rate.
pub fn confidence(rate: Rate, tries: usize) -> f64 {
    let missed = rate.tries.saturating_sub(rate.seen);
    let all_miss: f64 = (0..tries)
        .map(|done| (missed + 1 + done) as f64 / (rate.tries + 2 + done) as f64)
        .product();
    1.0 - all_miss
}
