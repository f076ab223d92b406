//! With `--base`: the tries of findings on the change and on the base, in place of shrinking.
//!
//! A change can cause, in a new way, a failure that old defects cause too. So known findings are tried as well, and
//! several runs of one finding are compared each on its own.

use std::cmp::Reverse;

use harness_report::{
    campaign::comparison::{Answer, Comparison},
    signature::Signature,
};
use harness_run::{shrink::search::Recurrence, unformed};
use serde::{Deserialize, Serialize};

use super::{finding::Finding, trial::Trial};
use crate::{
    paired::{PairedTries, Side},
    recorded::JudgedTry,
};

/// Of one finding.
const MAX_CASES: usize = 6;

/// One run that showed a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Case {
    pub trial: Trial,
    pub signature: Signature,
    pub tries: PairedTries,
}

impl Finding {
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

    /// The case that says most. `None` without a base.
    fn best_case(&self) -> Option<&Case> {
        self.cases.iter().min_by_key(|case| {
            let found = self.compare(case);
            (
                found.answer != Answer::Introduced,
                !is_suspect(found, true),
                found.answer == Answer::Undecided,
                Reverse(found.change.seen),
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

    /// Whether it is a cluster that has not formed in any try with the change, and has not failed to on the base.
    pub fn never_forms(&self) -> bool {
        let is_clear =
            |found: Comparison| found.base.seen == 0 && found.change.seen == found.change.tries;
        self.signature.id == unformed::ID && self.comparison().is_some_and(is_clear)
    }

    /// Cases that another shard has tried are always taken.
    pub fn add_cases(&mut self, cases: Vec<Case>) {
        for case in cases {
            let is_new = self.cases.iter().all(|own| own.trial != case.trial);
            if (is_new && self.cases.len() < MAX_CASES) || case.tries.next_turn(&[]) > 0 {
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
        judged: Option<&JudgedTry>,
        unformed: Option<&Signature>,
    ) -> Option<Recurrence> {
        let outcome = match judged {
            Some(run)
                if run
                    .signatures
                    .iter()
                    .any(|signature| self.covers(signature)) =>
            {
                Recurrence::Reproduced
            }
            Some(run) => run.recurrence(&self.signature),
            None if unformed.is_some_and(|signature| self.covers(signature)) => {
                Recurrence::Reproduced
            }
            None => Recurrence::Undecided,
        };
        self.cases
            .iter_mut()
            .find(|case| case.trial == *trial)?
            .tries
            .record(turn, outcome);
        self.show_best_case();
        Some(outcome)
    }
}

/// Whether it has come again, and only with the change.
fn is_suspect(found: Comparison, is_old: bool) -> bool {
    found.base.seen == 0 && found.change.seen > usize::from(is_old)
}

/// The trial and turn to run next. Without `has_share`, only what is urgent: a finding's first try, and until one is
/// introduced, the first case of a new one and suspects.
pub fn next_turn<'a>(
    findings: &'a [Finding],
    running: &[(&Trial, usize)],
    has_share: bool,
) -> Option<(&'a Trial, usize)> {
    let has_verdict = findings.iter().any(Finding::is_introduced);
    let mut open = Vec::new();
    for finding in findings.iter().filter(|finding| !finding.is_introduced()) {
        for (nth, case) in finding.cases.iter().enumerate() {
            let own = running.iter().filter(|(trial, _)| **trial == case.trial);
            let own = Vec::from_iter(own.map(|(_, turn)| *turn));
            let (found, turn, is_old) = (
                finding.compare(case),
                case.tries.next_turn(&own),
                finding.is_old(),
            );
            let is_suspect = !has_verdict && is_suspect(found, is_old);
            let is_urgent = is_suspect || (nth == 0 && (turn == 0 || !(is_old || has_verdict)));
            if found.answer == Answer::Undecided
                && turn < case.tries.turns()
                && (is_suspect || own.len() < 2)
                && (is_urgent || has_share)
            {
                // Laplace's estimate of its rate: the most frequent failure is decided soonest.
                let percent = 100 * (found.change.seen + 1) / (found.change.tries + 2);
                open.push((
                    (!is_urgent, Reverse(percent), is_old, Reverse(turn), nth),
                    &case.trial,
                    turn,
                ));
            }
        }
    }
    let first = open.into_iter().min_by_key(|(rank, ..)| *rank);
    first.map(|(_, trial, turn)| (trial, turn))
}

#[cfg(test)]
mod tests {
    use super::{super::episode::Episode, *};

    #[test]
    fn an_old_defect_costs_one_try_and_does_not_hide_a_new_cause_of_its_signature() {
        let [old, new] = ["old", "new"].map(|label| Case {
            trial: Trial::Episode(Episode {
                setting: label.to_owned(),
                ..Episode::default()
            }),
            signature: Signature::default(),
            tries: PairedTries::default(),
        });
        let mut findings = [Finding {
            signature: Signature::default(),
            is_known: true,
            found_ms: 0,
            versions: String::new(),
            trial: old.trial.clone(),
            tries: Vec::new(),
            cases: vec![old, new.clone()],
        }];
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
