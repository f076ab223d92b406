//! Delta debugging (Zeller and Hildebrandt's ddmin) for tries that are slow and do not always fail. Pure: the
//! state is the list of finished tries, so a search is resumed by recording them again.
//!
//! 1. One reproduction accepts a candidate. The result has therefore always been seen to fail.
//! 2. A miss also counts against every candidate within the one that missed. This assumes that leaving
//!    something out does not make the failure more frequent.
//! 3. Every proposal first gets only as many tries as a reproduction usually takes, so the large gains come
//!    early. The remaining tries go to the single steps from the result, until each is rejected.
//! 4. A step is rejected after so many misses that a candidate which fails as often as the accepted ones would
//!    have been caught with the requested confidence. Their rate is itself uncertain: after `s` reproductions in
//!    `t` tries and a uniform prior, `n` misses in a row have the probability of the product of
//!    `(t - s + 1 + i) / (t + 2 + i)` for `i` from 0 to `n - 1`.
//! 5. A try that could not be judged is no evidence.

use std::collections::BTreeMap;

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

#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    /// From 0 to 1, for each rejected step.
    pub confidence: f64,
    /// Misses after which a candidate is rejected even if the confidence is not reached.
    pub max_tries: usize,
    /// Tries of the result at the end.
    pub confirmations: usize,
}

#[derive(Clone, Copy, Default)]
struct TryCounts {
    reproduced: usize,
    missed: usize,
    undecided: usize,
}

impl TryCounts {
    fn rate(self) -> Rate {
        Rate {
            seen: self.reproduced,
            tries: self.reproduced + self.missed,
        }
    }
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
    tried: BTreeMap<Candidate, TryCounts>,
    /// Tries of `best` that played no part in choosing it.
    confirmed: TryCounts,
}

impl<'a> ShrinkSearch<'a> {
    #[must_use]
    pub fn new(space: CandidateSpace<'a>, limits: SearchLimits) -> Self {
        Self {
            space,
            limits,
            best: None,
            tried: BTreeMap::new(),
            confirmed: TryCounts::default(),
        }
    }

    /// The smallest candidate that reproduced the failure.
    #[must_use]
    pub fn best(&self) -> Option<&Candidate> {
        self.best.as_ref()
    }

    pub fn record(&mut self, dimension: Dimension, candidate: &Candidate, outcome: Recurrence) {
        let is_best = self.best() == Some(candidate);
        let counts = match dimension {
            Dimension::Result if is_best => &mut self.confirmed,
            _ => self.tried.entry(candidate.clone()).or_default(),
        };
        match outcome {
            Recurrence::Reproduced => counts.reproduced += 1,
            Recurrence::Missed => counts.missed += 1,
            Recurrence::Undecided => counts.undecided += 1,
        }
        if outcome == Recurrence::Reproduced
            && !is_best
            && self.best().is_none_or(|best| candidate.is_within(best))
        {
            self.best = Some(candidate.clone());
            self.confirmed = TryCounts::default();
        }
    }

    /// The try to start beside the `running` ones. The search is over when there is neither.
    #[must_use]
    pub fn next(&self, running: &[Proposal]) -> Option<Proposal> {
        let unchanged = |dimension, candidate: &Candidate| Proposal {
            dimension,
            candidate: candidate.clone(),
            is_single_step: false,
            is_promising: dimension == Dimension::Original,
        };
        let original = &self.space.original;
        let best = self.best().unwrap_or(original);
        // Assume that promising first tries will reproduce, and that all others will miss.
        let mut base = self.best();
        let mut doubtful = Vec::new();
        for Proposal {
            candidate,
            is_promising,
            ..
        } in running
        {
            if *is_promising
                && self.misses(candidate) == 0
                && candidate.is_within(base.unwrap_or(best))
            {
                base = Some(candidate);
            } else {
                doubtful.push(candidate);
            }
        }
        let lacks_tries = |candidate: &Candidate, wanted: usize| {
            let expected = doubtful.iter().filter(|other| {
                candidate.is_within(other) && base.is_none_or(|base| !base.is_within(other))
            });
            self.misses(candidate) + expected.count() < wanted
                && self
                    .tried
                    .get(candidate)
                    .is_none_or(|counts| counts.undecided < UNDECIDED_LIMIT)
        };
        let Some(base) = base else {
            return lacks_tries(original, self.limits.max_tries)
                .then(|| unchanged(Dimension::Original, original));
        };
        let (rate, needed) = (self.rate(), self.misses_needed());
        let usual = rate.tries.div_ceil(rate.seen.max(1)).clamp(1, needed);
        let mut steps = Vec::new();
        for proposal in self.space.proposals(base) {
            if lacks_tries(&proposal.candidate, usual) {
                return Some(proposal);
            }
            if proposal.is_single_step {
                steps.push(proposal);
            }
        }
        let step = (usual..=needed).find_map(|wanted| {
            steps
                .iter()
                .find(|step| lacks_tries(&step.candidate, wanted))
        });
        step.cloned().or_else(|| {
            let confirming =
                unchanged(Dimension::Result, self.best().filter(|best| *best == base)?);
            let started = self.confirmed.rate().tries
                + running.iter().filter(|other| **other == confirming).count();
            (started < self.limits.confirmations && self.confirmed.undecided < UNDECIDED_LIMIT)
                .then_some(confirming)
        })
    }

    /// How often the candidates that contain the result reproduced the failure.
    #[must_use]
    pub fn rate(&self) -> Rate {
        let accepted = self
            .tried
            .iter()
            .filter(|(candidate, counts)| self.is_accepted(candidate, counts));
        accepted.fold(self.confirmed.rate(), |sum, (_, counts)| Rate {
            seen: sum.seen + counts.reproduced,
            tries: sum.tries + counts.rate().tries,
        })
    }

    #[must_use]
    pub fn confirmation(&self) -> Rate {
        self.confirmed.rate()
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

    /// Whether it is known to be able to fail, so that its misses were bad luck.
    fn is_accepted(&self, candidate: &Candidate, counts: &TryCounts) -> bool {
        counts.reproduced > 0 || self.best().is_some_and(|best| best.is_within(candidate))
    }

    fn misses(&self, candidate: &Candidate) -> usize {
        self.tried
            .iter()
            .filter(|(other, counts)| {
                candidate.is_within(other) && !self.is_accepted(other, counts)
            })
            .map(|(_, counts)| counts.missed)
            .sum()
    }

    fn misses_needed(&self) -> usize {
        let (rate, most) = (self.rate(), self.limits.max_tries.max(1));
        (1..most)
            .find(|misses| confidence(rate, *misses) >= self.limits.confidence)
            .unwrap_or(most)
    }
}

/// The probability that so many tries reproduce a failure that was seen at this rate.
#[must_use]
pub fn confidence(rate: Rate, tries: usize) -> f64 {
    let missed = rate.tries.saturating_sub(rate.seen);
    let all_miss: f64 = (0..tries)
        .map(|done| (missed + 1 + done) as f64 / (rate.tries + 2 + done) as f64)
        .product();
    1.0 - all_miss
}
