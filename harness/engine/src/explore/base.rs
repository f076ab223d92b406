//! With `--base`: the tries of findings on the change and on the base, in place of shrinking.
//!
//! A change can cause, in a new way, a failure that old defects cause too. So known findings are tried as well, and
//! several runs of one finding are compared each on its own.

use std::{cmp::Reverse, collections::BTreeSet};

use harness_report::{
    campaign::comparison::{Answer, Comparison},
    signature::Signature,
};
use harness_run::{load::load_faults, shrink::search::Recurrence, unformed};
use serde::{Deserialize, Serialize};

use super::{finding::Finding, trial::Trial};
use crate::{
    paired::{PairedTries, Side},
    pool::Finished,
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

/// The kinds of faults that took effect in a run.
pub fn fault_kinds(end: &Finished) -> BTreeSet<String> {
    let ledger = end.folder.as_ref().map(|run| run.join("ledger.jsonl"));
    let faults = ledger.and_then(|path| load_faults(&path, &mut Vec::new()).ok());
    let effective = faults.iter().flatten().filter(|fault| fault.took_effect());
    effective.map(|fault| fault.kind.clone()).collect()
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
        let judged = ended.judged.iter().flat_map(|run| &run.signatures);
        let mut signatures = judged.chain(&ended.unformed);
        if signatures.clone().any(|signature| self.covers(signature)) {
            return Recurrence::Reproduced;
        }
        let checker = &self.signature.checker;
        let may_be_symptom = signatures.any(|other| other.symptoms.contains(checker));
        match &ended.judged {
            Some(run) if !may_be_symptom && case.fault_kinds.is_subset(&ended.fault_kinds) => {
                run.recurrence(&self.signature)
            }
            _ => Recurrence::Undecided,
        }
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

    fn known_finding(cases: Vec<Case>) -> Finding {
        Finding {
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
