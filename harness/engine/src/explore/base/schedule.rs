//! Chooses the next try of a finding.
//!
//! 1. The cases of a finding begin in their order, each once the earlier ones have missed or are closed.
//! 2. If all cases of a new finding are rare, variants are tried with the change. Such a try is no evidence. A variant
//!    that fails becomes a further case, with fresh tries.
//! 3. No try is urgent once some finding is blamed on the change, since the exit code is then certain.

use std::cmp::Reverse;

use harness_core::{campaign::comparison::Answer, order::OrderBy};
use harness_run::unformed;

use super::{
    Case, MAX_CASES,
    share::{Claim, SearchTime},
    unknown,
};
use crate::{
    explore::{finding::SearchFinding, trial::Trial},
    paired::{Level, SIDES, Side, turns_after},
};

/// The rounds that a case gets at first. Those of a new failure are urgent.
const FIRST_ROUNDS: usize = 2;
/// A case is closed if a side has this many tries that could not be judged, and none that could.
const MAX_UNJUDGED_TRIES: usize = 3;
/// A case is reliable while at most one in this many of its tries with the change has missed. Another takes three times
/// the rounds or more, so the finding's next case is worth a look.
const RELIABLE_MISSES_ONE_IN: usize = 3;
/// A case is rare if its estimated rate is below this. Two misses without a failure make it so.
const RARE_PERCENT: usize = 30;
/// The most variants that are tried for one finding.
pub const MAX_VARIANTS: usize = 12;
/// Evidence that takes two failures in two rounds. A harmless change gets there in at most one case of this many. It
/// makes even an old failure urgent.
const STRONG_EVIDENCE: f64 = 6.0;

/// A try that is running, or is about to.
#[derive(Clone, Debug)]
pub struct Try {
    pub trial: Trial,
    /// `None` for a variant, which runs only with the change.
    pub turn: Option<usize>,
    pub claim: Claim,
}

pub struct Scheduler<'a> {
    pub running: &'a [Try],
    pub time: SearchTime,
    pub shards: usize,
    /// Whether the change touches the code of this case's failure.
    pub is_touched: &'a dyn Fn(&Case) -> bool,
    /// The next variant of a case, if its trial can be varied.
    pub variant_of: &'a dyn Fn(&Case) -> Option<Trial>,
}

/// The order in which tries are made: the lowest rank first. An earlier field outweighs all later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TryRank {
    claim: Claim,
    /// The most frequent failure is decided soonest.
    failure_percent: Reverse<usize>,
    /// The case with the most tries is nearest to its answer. A variant has no turn.
    turn: Reverse<Option<usize>>,
    case_index: usize,
    finding_index: usize,
}

impl Case {
    /// How often the case fails with the change, by Laplace's rule of succession. It is 50 before the first try.
    fn failure_percent(&self) -> usize {
        let rate = self.tries.rate(Side::Change);
        100 * (rate.seen + 1) / (rate.tries + 2)
    }

    fn is_reliable(&self) -> bool {
        let rate = self.tries.rate(Side::Change);
        (rate.tries - rate.seen) * RELIABLE_MISSES_ONE_IN <= rate.tries
    }

    /// Whether further tries can give it an answer.
    fn is_open(&self, is_old: bool) -> bool {
        let cannot_judge = |side| {
            self.tries.rate(side).tries == 0 && self.tries.undecided(side) >= MAX_UNJUDGED_TRIES
        };
        self.compare(is_old).answer == Answer::Undecided
            && !cannot_judge(Side::Base)
            && !cannot_judge(Side::Change)
    }

    /// Whether the change is likely enough to be the cause that the case should be decided before the search goes on.
    fn is_suspect(&self, is_old: bool) -> bool {
        let has_recurred = if is_old {
            self.tries.evidence() >= STRONG_EVIDENCE
        } else {
            self.tries.rate(Side::Change).seen > 0
        };
        has_recurred && self.is_open(is_old)
    }
}

impl SearchFinding {
    /// The number of turns that the failures so far justify for the case. Each variant that has shown a new failure
    /// counts too, since it says that the failure does come again.
    fn turns_of(&self, case: &Case, is_old: bool) -> usize {
        let failures = case.tries.rate(Side::Change).seen;
        let of_variants = self.variants_tried().min(self.cases.len() - 1);
        let sightings = if is_old { 0 } else { of_variants };
        turns_after(FIRST_ROUNDS, failures + sightings)
    }

    fn variants_tried(&self) -> usize {
        let counts = self.cases.iter().map(|case| case.variants_tried);
        counts.fold(0, usize::saturating_add)
    }

    /// Whether it is a failure that a checker has shown, and not known to be old. A busy machine is enough to make a
    /// run unknown.
    fn is_new_failure(&self) -> bool {
        !self.cases.is_empty() && !self.is_old() && !unknown::is_unknown(&self.signature)
    }

    /// Whether a try has shown a new failure again.
    fn has_recurred(&self) -> bool {
        self.cases.iter().any(|case| case.is_suspect(false))
    }

    fn may_be_varied(&self) -> bool {
        self.is_new_failure()
            && self.signature.id != unformed::ID
            && self.cases.len() < MAX_CASES
            && self.variants_tried() < MAX_VARIANTS
    }
}

impl Scheduler<'_> {
    /// The try for a free lab, if one is wanted and within its share. The findings record that it has begun.
    pub fn start_next(&self, findings: &mut [SearchFinding]) -> Option<Try> {
        let is_blamed = is_change_blamed(findings);
        if is_blamed && self.time.is_overtime {
            return None;
        }
        let mut ranks = Vec::new();
        for (index, finding) in findings.iter().enumerate() {
            if !finding.is_introduced() {
                ranks.extend(self.wanted_tries(index, finding));
            }
        }
        if is_blamed {
            for rank in &mut ranks {
                rank.claim = rank.claim.max(Claim::Lead);
            }
        }
        ranks.order_by_key(|rank| *rank);
        ranks
            .into_iter()
            .find_map(|rank| self.start(rank, findings))
    }

    fn start(&self, rank: TryRank, findings: &mut [SearchFinding]) -> Option<Try> {
        let case = &mut findings[rank.finding_index].cases[rank.case_index];
        let try_ms = case.clues.run_ms.unwrap_or(self.time.usual_try_ms);
        let claims = Vec::from_iter(self.running.iter().map(|other| other.claim));
        if !self.time.admits(rank.claim, try_ms, &claims) {
            return None;
        }
        let Reverse(turn) = rank.turn;
        let trial = if turn.is_some() {
            let trial = case.trial.clone();
            self.give_level(findings, rank.finding_index, &trial);
            // The other findings of the trial share its tries, if they are there from the first.
            for index in (0..findings.len()).filter(|_| turn == Some(0)) {
                self.give_level(findings, index, &trial);
            }
            trial
        } else {
            let variant = (self.variant_of)(case)?;
            case.variants_tried += 1;
            variant
        };
        Some(Try {
            trial,
            turn,
            claim: rank.claim,
        })
    }

    /// Gives the next level to this finding's case of the trial, unless that case has begun.
    fn give_level(&self, findings: &mut [SearchFinding], index: usize, trial: &Trial) {
        let is_waiting = |case: &Case| case.trial == *trial && !case.has_begun();
        let Some(at) = findings[index].cases.iter().position(is_waiting) else {
            return;
        };
        let is_old = findings[index].is_old();
        let cases = findings.iter().flat_map(|finding| &finding.cases);
        let levels = cases.filter_map(|case| case.level);
        let earlier = levels.filter(|level| level.is_for_old == is_old).count();
        findings[index].cases[at].level = Some(Level::after(earlier, is_old, self.shards));
    }

    fn running_turns(&self, case: &Case) -> Vec<usize> {
        let of_case = self.running.iter().filter(|one| one.trial == case.trial);
        of_case.filter_map(|one| one.turn).collect()
    }

    fn wanted_tries(&self, finding_index: usize, finding: &SearchFinding) -> Vec<TryRank> {
        let is_old = finding.is_old();
        let mut ranks = Vec::new();
        let (mut has_promising_case, mut has_reliable_case) = (false, false);
        for (case_index, case) in finding.cases.iter().enumerate() {
            let running = self.running_turns(case);
            // Tries that another finding has started before this case was found say nothing about this case.
            let must_wait = !case.has_begun() && (has_reliable_case || !running.is_empty());
            if !case.is_open(is_old) {
                continue;
            }
            let turn = case.tries.next_turn(&running);
            let has_turn = turn < finding.turns_of(case, is_old);
            let is_alive = has_turn || !running.is_empty();
            has_promising_case |= is_alive && case.failure_percent() >= RARE_PERCENT;
            has_reliable_case |= is_alive && case.is_reliable();
            let claim = self.claim_of(finding, case, turn);
            // Any failure on the base ends the case, which would waste all further tries.
            let has_room = claim == Claim::Urgent || running.len() < SIDES;
            if has_turn && has_room && !must_wait {
                ranks.push(TryRank {
                    claim,
                    failure_percent: Reverse(case.failure_percent()),
                    turn: Reverse(Some(turn)),
                    case_index,
                    finding_index,
                });
            }
        }
        if !has_promising_case && finding.may_be_varied() {
            ranks.extend(ranks_of_variants(finding_index, finding));
        }
        ranks
    }

    fn claim_of(&self, finding: &SearchFinding, case: &Case, turn: usize) -> Claim {
        let is_old = finding.is_old();
        // A further case of a walk has all situations before the failure's, so it can take a minute.
        let is_short = case.trial.is_drawn() || case.trial == finding.cases[0].trial;
        let is_worth_its_time = is_short || finding.has_recurred();
        let is_first_look =
            finding.is_new_failure() && is_worth_its_time && turn < SIDES * FIRST_ROUNDS;
        if is_first_look || case.is_suspect(is_old) {
            Claim::Urgent
        } else if !is_old {
            Claim::Lead
        } else if (self.is_touched)(case) {
            Claim::Touched
        } else {
            Claim::Old
        }
    }
}

/// A variant of each case. The case that fails most often is varied first, and any variant comes before a rare case.
fn ranks_of_variants(finding_index: usize, finding: &SearchFinding) -> Vec<TryRank> {
    let claim = if finding.has_recurred() {
        Claim::Urgent
    } else {
        Claim::Lead
    };
    let cases = finding.cases.iter().enumerate();
    let ranks = cases.map(|(case_index, case)| TryRank {
        claim,
        failure_percent: Reverse(RARE_PERCENT + case.failure_percent().min(RARE_PERCENT) / 2),
        turn: Reverse(None),
        case_index,
        finding_index,
    });
    ranks.collect()
}

pub fn is_change_blamed(findings: &[SearchFinding]) -> bool {
    findings.iter().any(SearchFinding::is_introduced)
}

/// Whether some case can still learn from a try of this trial.
pub fn is_still_wanted(findings: &[SearchFinding], trial: &Trial) -> bool {
    findings.iter().any(|finding| {
        let mut cases = finding.cases.iter();
        let is_open = |case: &Case| case.trial == *trial && case.is_open(finding.is_old());
        cases.any(is_open) && !finding.is_introduced()
    })
}

/// How much the findings ask of the labs. When a count rises, runs of the search give way to tries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    pub new_failures: usize,
    /// Open cases with strong evidence, which have failed in every try with the change.
    pub likely_regressions: usize,
}

impl Demand {
    pub fn of(findings: &[SearchFinding]) -> Self {
        let mut demand = Self::default();
        if is_change_blamed(findings) {
            return demand;
        }
        for finding in findings {
            let is_likely = |case: &&Case| {
                let change = case.tries.rate(Side::Change);
                case.is_open(finding.is_old())
                    && change.seen == change.tries
                    && case.tries.evidence() >= STRONG_EVIDENCE
            };
            demand.new_failures += usize::from(finding.is_new_failure());
            demand.likely_regressions += finding.cases.iter().filter(is_likely).count();
        }
        demand
    }

    /// How many further labs the tries should get at once, now that the demand has changed from `before`.
    pub fn labs_to_free(self, before: Self) -> LabsToFree {
        if self.likely_regressions > before.likely_regressions {
            LabsToFree::All
        } else if self.new_failures > before.new_failures {
            LabsToFree::One
        } else {
            LabsToFree::None
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LabsToFree {
    #[default]
    None,
    /// With the lab of the run that has found a failure, that is one lab for each side.
    One,
    All,
}
