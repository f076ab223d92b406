//! With `--base`: the tries of findings on the change and on the base, in place of shrinking.
//!
//! A change can cause, in a new way, a failure that old defects cause too. So known findings are tried as well, and
//! several runs of one finding are compared each on its own. Such a run is a case.
//!
//! | module | job |
//! | --- | --- |
//! | `schedule` | chooses the next try, and `share` limits the time of each class of tries |
//! | `clues` | reads from a failing run what makes its tries shorter |
//! | `line_counts` | says whether the change touches a failure |
//! | `site` | says where in its scenario a run passed a function |
//! | `variants` | varies a case that does not recur |
//! | `unknown` | gives a signature to a run that is unknown |

use std::{cmp::Reverse, collections::BTreeSet};

use harness_core::{
    campaign::comparison::{Answer, Comparison},
    signature::Signature,
};
use harness_run::{load::load_faults, shrink::search::Recurrence, unformed};
use serde::{Deserialize, Serialize};

pub mod clues;
pub mod line_counts;
pub mod schedule;
pub mod share;
#[cfg(test)]
mod simulation_tests;
pub mod site;
#[cfg(test)]
pub(super) mod tests;
pub mod unknown;
pub mod variants;

use self::clues::Clues;
use super::{finding::SearchFinding, trial::Trial};
use crate::{
    paired::{Level, PairedTries, Side},
    pool::Finished,
    recorded::JudgedTry,
};

/// The most runs of one finding that are compared. Each takes several tries, and the search needs the labs too.
const MAX_CASES: usize = 6;
/// A case with this many failures, all with the change, says more than a case that has failed on the base.
const FAILURES_OF_SUSPECT_CASE: usize = 2;

/// One run that showed a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    pub trial: Trial,
    pub signature: Signature,
    pub tries: PairedTries,
    /// The kinds of faults that took effect in that run.
    #[serde(default)]
    pub fault_kinds: BTreeSet<String>,
    #[serde(default)]
    pub clues: Clues,
    /// Set before its first try. Tries without a level are from an older file, whose cases shared no total.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    level: Option<Level>,
    /// How many variants of its trial have been started.
    #[serde(default)]
    variants_tried: usize,
}

impl Case {
    pub fn new(trial: Trial, signature: Signature, fault_kinds: BTreeSet<String>) -> Self {
        Self {
            trial,
            signature,
            tries: PairedTries::default(),
            fault_kinds,
            clues: Clues::default(),
            level: None,
            variants_tried: 0,
        }
    }

    /// Whether a try has been started for it. A try that was started before the case was found does not count for it.
    fn has_begun(&self) -> bool {
        self.level.is_some() || !self.tries.is_empty()
    }

    fn has_failed_on_base(&self) -> bool {
        self.tries.rate(Side::Base).seen > 0
    }

    fn compare(&self, is_old: bool) -> Comparison {
        self.tries
            .compare(self.level.unwrap_or(Level::alone(is_old)))
    }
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
    pub fn signatures(&self) -> impl Iterator<Item = &Signature> {
        let of_run = self.judged.iter().flat_map(|run| &run.signatures);
        of_run.chain(&self.unformed)
    }
}

/// The kinds of faults that took effect in a run. A fault at a function or a line is also a kind of its own, so that
/// another fault of its kind cannot stand in for it on a side that never reaches that point.
pub fn fault_kinds(end: &Finished) -> BTreeSet<String> {
    let ledger = end.folder.as_ref().map(|run| run.join("ledger.jsonl"));
    let faults = ledger.and_then(|path| load_faults(&path, &mut Vec::new()).ok());
    let effective = faults.iter().flatten().filter(|fault| fault.took_effect());
    let mut kinds = BTreeSet::new();
    for fault in effective {
        kinds.insert(fault.kind.clone());
        let crash_point = fault.facts().function;
        kinds.extend(crash_point.map(|point| format!("{}@{point}", fault.kind)));
    }
    kinds
}

impl SearchFinding {
    /// Whether the failure is older than the change: it is a known defect, or the base has shown it.
    pub fn is_old(&self) -> bool {
        self.is_known || self.cases.iter().any(Case::has_failed_on_base)
    }

    /// The case whose comparison says most about the change. `None` without a base.
    fn best_case(&self) -> Option<(&Case, Comparison)> {
        let is_old = self.is_old();
        let compared = self.cases.iter().map(|case| (case, case.compare(is_old)));
        compared.min_by_key(|(_, comparison)| {
            (
                Significance::of(*comparison),
                Reverse(comparison.change.seen),
            )
        })
    }

    /// `None` without a base, and for a known defect that has had no try.
    pub fn comparison(&self) -> Option<Comparison> {
        if self.is_known && self.cases.iter().all(|case| case.tries.is_empty()) {
            return None;
        }
        self.best_case().map(|(_, comparison)| comparison)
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

    /// Adds new cases up to the limit. A case that has tries already is always added, so that no try is lost.
    pub fn add_cases(&mut self, cases: Vec<Case>) {
        for case in cases {
            let is_new = self.cases.iter().all(|own| own.trial != case.trial);
            let has_room = self.cases.len() < MAX_CASES;
            if (is_new && has_room) || !case.tries.is_empty() {
                self.cases.push(case);
            }
        }
        self.show_best_case();
    }

    /// The finding's scenario is the one whose counts are shown.
    fn show_best_case(&mut self) {
        if let Some((case, _)) = self.best_case() {
            (self.trial, self.signature) = (case.trial.clone(), case.signature.clone());
        }
    }

    /// Returns the outcome if the try counts for this finding. It does if the finding has a case of this trial, or if
    /// the try is the first to show the finding on the base.
    pub fn record_turn(
        &mut self,
        trial: &Trial,
        turn: usize,
        ended: &EndedTurn,
    ) -> Option<Recurrence> {
        let has_trial = |case: &Case| case.trial == *trial && case.has_begun();
        let Some(at) = self.cases.iter().position(has_trial) else {
            return self.record_foreign_turn(trial, turn, ended);
        };
        let outcome = self.outcome_of(&self.cases[at], ended);
        self.cases[at].tries.record(turn, outcome);
        self.show_best_case();
        Some(outcome)
    }

    /// A try that was made for another finding can only show that the base has this failure too.
    fn record_foreign_turn(
        &mut self,
        trial: &Trial,
        turn: usize,
        ended: &EndedTurn,
    ) -> Option<Recurrence> {
        if Side::of_turn(turn) != Side::Base || self.cases.iter().any(Case::has_failed_on_base) {
            return None;
        }
        let signature = ended.signatures().find(|other| self.covers(other))?;
        let mut case = Case::new(trial.clone(), signature.clone(), ended.fault_kinds.clone());
        case.tries.record(turn, Recurrence::Reproduced);
        self.add_cases(vec![case]);
        Some(Recurrence::Reproduced)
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
            Answer::Undecided if comparison.change.seen >= FAILURES_OF_SUSPECT_CASE => {
                Self::Suspect
            }
            Answer::Undecided => Self::Undecided,
            _ => Self::AlsoOnBase,
        }
    }
}
