//! With `--base`: the tries of findings on the change and on the base, in place of shrinking.
//!
//! A change can cause, in a new way, a failure that old defects cause too. So known findings are tried as well, and
//! several runs of one finding are compared each on its own.

use std::{cmp::Reverse, collections::BTreeSet};

use harness_core::{
    campaign::comparison::{Answer, Comparison},
    signature::Signature,
};
use harness_run::{load::load_faults, shrink::search::Recurrence, unformed};
use serde::{Deserialize, Serialize};

use super::{finding::SearchFinding, trial::Trial};
use crate::{
    paired::{PairedTries, SIDES, Side},
    pool::Finished,
    recorded::JudgedTry,
};

/// The most runs of one finding that are compared. Each takes several tries, and the search needs the labs too.
const MAX_CASES: usize = 6;
/// The most tries of one case that run at once: one on each side. Any failure on the base ends the case, which would
/// waste all further tries. Only a suspect case may take more labs.
const MAX_RUNNING_PER_CASE: usize = SIDES;
/// A new failure is suspect once this many tries with the change have shown it, and none on the base.
const SUSPECT_FAILURES: usize = 1;
/// An old failure needs more, because it is expected to come now and then on either side.
const SUSPECT_FAILURES_IF_OLD: usize = 2;

/// One run that showed a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    pub trial: Trial,
    pub signature: Signature,
    pub tries: PairedTries,
    /// The kinds of faults that took effect in that run.
    #[serde(default)]
    pub fault_kinds: BTreeSet<String>,
}

/// How a try on either side ended.
pub struct EndedTurn {
    pub judged: Option<JudgedTry>,
    /// Set if its cluster did not form.
    pub unformed: Option<Signature>,
    /// The kinds of faults that took effect in it.
    pub fault_kinds: BTreeSet<String>,
}

impl EndedTurn {
    fn signatures(&self) -> impl Iterator<Item = &Signature> {
        let of_run = self.judged.iter().flat_map(|run| &run.signatures);
        of_run.chain(&self.unformed)
    }
}

/// The kinds of faults that took effect in a run.
pub fn fault_kinds(end: &Finished) -> BTreeSet<String> {
    let ledger = end.folder.as_ref().map(|run| run.join("ledger.jsonl"));
    let faults = ledger.and_then(|path| load_faults(&path, &mut Vec::new()).ok());
    let effective = faults.iter().flatten().filter(|fault| fault.took_effect());
    effective.map(|fault| fault.kind.clone()).collect()
}

impl SearchFinding {
    /// Whether the failure is older than the change: it is a known defect, or the base has shown it.
    fn is_old(&self) -> bool {
        self.is_known
            || self
                .cases
                .iter()
                .any(|case| case.tries.rate(Side::Base).seen > 0)
    }

    fn compare(&self, case: &Case) -> Comparison {
        Comparison::of_finding(
            case.tries.rate(Side::Change),
            case.tries.rate(Side::Base),
            self.is_old(),
        )
    }

    /// The case whose comparison says most about the change. `None` without a base.
    fn best_case(&self) -> Option<&Case> {
        self.cases.iter().min_by_key(|case| {
            let comparison = self.compare(case);
            (
                Significance::of(comparison),
                Reverse(comparison.change.seen),
            )
        })
    }

    pub fn comparison(&self) -> Option<Comparison> {
        self.best_case().map(|case| self.compare(case))
    }

    pub fn is_introduced(&self) -> bool {
        self.comparison()
            .is_some_and(|found| found.answer == Answer::Introduced)
    }

    /// Whether the finding is that no cluster forms: in every try with the change, and in no try on the base.
    pub fn never_forms(&self) -> bool {
        let is_only_with_change = |comparison: Comparison| {
            comparison.base.seen == 0 && comparison.change.seen == comparison.change.tries
        };
        self.signature.id == unformed::ID && self.comparison().is_some_and(is_only_with_change)
    }

    /// Adds new cases up to the limit. A case that another shard has tried is always added, so that no try is lost.
    pub fn add_cases(&mut self, cases: Vec<Case>) {
        for case in cases {
            let is_new = self.cases.iter().all(|own| own.trial != case.trial);
            let has_room = self.cases.len() < MAX_CASES;
            let was_tried = case.tries.next_turn(&[]) > 0;
            if (is_new && has_room) || was_tried {
                self.cases.push(case);
            }
        }
        self.show_best_case();
    }

    /// The finding's scenario is the one whose counts are shown.
    fn show_best_case(&mut self) {
        if let Some(case) = self.best_case().cloned() {
            (self.trial, self.signature) = (case.trial, case.signature);
        }
    }

    /// Returns the outcome if the finding has a case of this trial.
    pub fn record_turn(
        &mut self,
        trial: &Trial,
        turn: usize,
        ended: &EndedTurn,
    ) -> Option<Recurrence> {
        let at = self.cases.iter().position(|case| case.trial == *trial)?;
        let outcome = self.outcome_of(&self.cases[at], ended);
        self.cases[at].tries.record(turn, outcome);
        self.show_best_case();
        Some(outcome)
    }

    /// A try clears its side only if it met the case's faults, and no other failure can hide the finding.
    fn outcome_of(&self, case: &Case, ended: &EndedTurn) -> Recurrence {
        if ended.signatures().any(|signature| self.covers(signature)) {
            return Recurrence::Reproduced;
        }
        let had_faults_of_case = case.fault_kinds.is_subset(&ended.fault_kinds);
        // What the finding's checker reports can be counted as a mere symptom of another failure.
        let may_be_hidden = ended
            .signatures()
            .any(|other| other.symptoms.contains(&self.signature.checker));
        match &ended.judged {
            Some(run) if had_faults_of_case && !may_be_hidden => run.recurrence(&self.signature),
            _ => Recurrence::Undecided,
        }
    }

    /// The rank of the next try of one of this finding's cases. `None` if the case needs no try now.
    fn rank_of_try(
        &self,
        case_index: usize,
        running_turns: &[usize],
        is_change_blamed: bool,
    ) -> Option<TryRank> {
        let case = &self.cases[case_index];
        let (comparison, is_old) = (self.compare(case), self.is_old());
        let turn = case.tries.next_turn(running_turns);
        if comparison.answer != Answer::Undecided || turn >= case.tries.turns() {
            return None;
        }
        let is_suspect = !is_change_blamed && is_suspect(comparison, is_old);
        if !is_suspect && running_turns.len() >= MAX_RUNNING_PER_CASE {
            return None;
        }
        let is_first_case = case_index == 0;
        let is_first_try = is_first_case && turn == 0;
        let may_blame_change = is_first_case && !is_old && !is_change_blamed;
        Some(TryRank {
            can_wait: !(is_suspect || is_first_try || may_blame_change),
            failure_percent: Reverse(estimated_failure_percent(comparison)),
            is_old,
            turn: Reverse(turn),
            case_index,
        })
    }
}

/// How much the comparison of a case says about the change, from most to least.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Significance {
    Introduced,
    /// It failed repeatedly, and only with the change, but chance could still explain that.
    Suspect,
    AlsoOnBase,
    Undecided,
}

impl Significance {
    fn of(comparison: Comparison) -> Self {
        match comparison.answer {
            Answer::Introduced => Self::Introduced,
            Answer::Undecided
                if has_failed_only_with_change(comparison, SUSPECT_FAILURES_IF_OLD) =>
            {
                Self::Suspect
            }
            Answer::Undecided => Self::Undecided,
            _ => Self::AlsoOnBase,
        }
    }
}

/// Whether the change is likely enough to be the cause that the case should be decided before the search goes on.
fn is_suspect(comparison: Comparison, is_old: bool) -> bool {
    let failures = if is_old {
        SUSPECT_FAILURES_IF_OLD
    } else {
        SUSPECT_FAILURES
    };
    has_failed_only_with_change(comparison, failures)
}

fn has_failed_only_with_change(comparison: Comparison, at_least: usize) -> bool {
    comparison.base.seen == 0 && comparison.change.seen >= at_least
}

/// How often the case fails with the change, by Laplace's rule of succession. It is 50 before the first try.
fn estimated_failure_percent(comparison: Comparison) -> usize {
    100 * (comparison.change.seen + 1) / (comparison.change.tries + 2)
}

/// The order in which tries are made: the lowest rank first. An earlier field outweighs all later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TryRank {
    /// Urgent tries come first. [`next_turn`] lists them.
    can_wait: bool,
    /// The most frequent failure is decided soonest.
    failure_percent: Reverse<usize>,
    /// A new failure is more likely to be the change's than an old one.
    is_old: bool,
    /// The case with the most tries is nearest to its answer.
    turn: Reverse<usize>,
    case_index: usize,
}

/// The trial and turn to run next. `has_share` says that tries have not used up their share of the labs' time.
///
/// Otherwise only urgent tries are made. A finding's very first try is always urgent. Until some finding is blamed
/// on the change, so are all tries of a suspect case, and those of the first case of a new finding.
pub fn next_turn<'a>(
    findings: &'a [SearchFinding],
    running: &[(&Trial, usize)],
    has_share: bool,
) -> Option<(&'a Trial, usize)> {
    let is_change_blamed = findings.iter().any(SearchFinding::is_introduced);
    let mut candidates = Vec::new();
    for finding in findings.iter().filter(|finding| !finding.is_introduced()) {
        for (case_index, case) in finding.cases.iter().enumerate() {
            let running_turns: Vec<usize> = running
                .iter()
                .filter(|(trial, _)| **trial == case.trial)
                .map(|(_, turn)| *turn)
                .collect();
            if let Some(rank) = finding.rank_of_try(case_index, &running_turns, is_change_blamed)
                && (has_share || !rank.can_wait)
            {
                candidates.push((rank, &case.trial));
            }
        }
    }
    let (rank, trial) = candidates.into_iter().min_by_key(|(rank, _)| *rank)?;
    let Reverse(turn) = rank.turn;
    Some((trial, turn))
}

#[cfg(test)]
mod tests {
    use harness_core::verdict::{CheckResult, Verdict, VerdictFile};

    use super::{super::episode::Episode, *};

    fn case(label: &str) -> Case {
        Case {
            trial: Trial::Episode(Episode {
                setting: label.to_owned(),
                ..Episode::default()
            }),
            signature: Signature::default(),
            tries: PairedTries::default(),
            fault_kinds: BTreeSet::from(["kill".to_owned()]),
        }
    }

    fn known_finding(cases: Vec<Case>) -> SearchFinding {
        SearchFinding {
            signature: Signature::default(),
            is_known: true,
            found_ms: 0,
            versions: String::new(),
            trial: cases[0].trial.clone(),
            tries: Vec::new(),
            cases,
        }
    }

    #[test]
    fn a_try_clears_its_side_only_if_it_could_have_shown_the_finding() {
        let mut finding = known_finding(vec![case("")]);
        finding.signature.id = "1".to_owned();
        finding.signature.checker = "service".to_owned();
        let outcome = |checker, verdict, fault: &str, symptoms: &[&str]| {
            let others = symptoms.iter().map(|symptom| Signature {
                symptoms: vec![(*symptom).to_owned()],
                ..Signature::default()
            });
            let judged = JudgedTry {
                meta: Default::default(),
                verdict: VerdictFile {
                    format_version: 1,
                    verdict,
                    results: vec![CheckResult::new(checker, verdict, "")],
                },
                signatures: others.collect(),
            };
            let ended = EndedTurn {
                judged: Some(judged),
                unformed: None,
                fault_kinds: BTreeSet::from([fault.to_owned()]),
            };
            finding.outcome_of(&finding.cases[0], &ended)
        };
        let (valid, invalid) = (Verdict::Valid, Verdict::Invalid);
        assert_eq!(outcome("service", valid, "kill", &[]), Recurrence::Missed);
        for undecided in [
            outcome("service", Verdict::Unknown, "kill", &[]),
            outcome("logs", valid, "kill", &[]),
            outcome("service", valid, "pause", &[]),
            outcome("service", invalid, "kill", &["service"]),
        ] {
            assert_eq!(undecided, Recurrence::Undecided);
        }
    }

    #[test]
    fn an_old_defect_costs_one_try_and_does_not_hide_a_new_cause_of_its_signature() {
        let new = case("new");
        let mut findings = [known_finding(vec![case("old"), new.clone()])];
        let mut run = |has_share| {
            let mut count = 0;
            while let Some((trial, turn)) = next_turn(&findings, &[], has_share) {
                let is_new = *trial == new.trial;
                let passes = is_new && Side::of_turn(turn) == Side::Base;
                let outcome = if passes {
                    Recurrence::Missed
                } else {
                    Recurrence::Reproduced
                };
                findings[0].cases[usize::from(is_new)]
                    .tries
                    .record(turn, outcome);
                count += 1;
            }
            (count, findings[0].comparison().unwrap().answer)
        };
        assert_eq!(run(false), (1, Answer::AlsoOnBase));
        assert_eq!(run(true), (12, Answer::Introduced));
    }
}
