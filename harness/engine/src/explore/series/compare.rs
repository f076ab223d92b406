//! With `--base`: starts the tries of findings, and records how they end.

use harness_core::{
    campaign::{CampaignPlan, lines::ChangedLines},
    length,
    signature::Signature,
};
use harness_run::{load::LoadedRun, store::RunFolder};
use harness_workloads::scenario::FinalPhase;

use super::{Explorer, ExplorerTask, ONLY_SHARD, period::Period};
use crate::{
    explore::{
        base::{
            self, Case, EndedTurn,
            clues::{Clues, FailingRun},
            schedule::{Scheduler, Try},
            share::{Claim, SearchTime},
            unknown, variants,
        },
        finding::SearchFinding,
        trial::{ASSUMED_RUN_MS, Trial, edit::Edit},
    },
    observer,
    paired::Side,
    pool::{ChildEnd, Finished},
    recorded::JudgedTry,
    results::known::versions_of,
};

impl ExplorerTask {
    /// `None` for a task that does not help to compare a finding with the base.
    pub(super) fn as_try(&self) -> Option<Try> {
        let (trial, turn, claim) = match self {
            Self::Compare {
                trial, turn, claim, ..
            } => (trial, Some(*turn), *claim),
            Self::Vary { trial, claim, .. } => (trial, None, *claim),
            _ => return None,
        };
        let trial = trial.clone();
        Some(Try { trial, turn, claim })
    }
}

impl Explorer<'_> {
    pub(super) fn next_comparison(&mut self, running: &[&ExplorerTask]) -> Option<ExplorerTask> {
        let plan = &self.recorder.campaign.plan;
        let (line_counts, vocabulary) = (&self.state.line_counts, &self.vocabulary);
        let scheduler = Scheduler {
            running: &Vec::from_iter(running.iter().filter_map(|task| task.as_try())),
            time: SearchTime {
                labs: self.pool.jobs(),
                budget_ms: plan.budget_ms.unwrap_or(0),
                spent_ms: self.recorder.spent_ms(),
                tries_ms: self.state.tries_ms,
                old_tries_ms: self.state.old_tries_ms,
                usual_try_ms: self.longest_run_ms.max(ASSUMED_RUN_MS),
                is_overtime: self.period() != Period::Budget,
            },
            shards: plan.shard.unwrap_or(ONLY_SHARD).of,
            is_touched: &|case| line_counts.touches(&case.clues),
            variant_of: &|case| variants::next(case, vocabulary),
        };
        let Try { trial, turn, claim } = scheduler.start_next(&mut self.state.findings)?;
        self.comparisons_started += 1;
        let serial = self.comparisons_started;
        Some(match turn {
            Some(turn) => ExplorerTask::Compare {
                trial,
                turn,
                serial,
                claim,
            },
            None => ExplorerTask::Vary {
                trial,
                serial,
                claim,
            },
        })
    }

    pub(super) fn clues_of(&self, signature: &Signature, end: &Finished) -> Clues {
        let run = load(end).filter(|_| self.exploration.base.is_some());
        let clues = run.map(|run| {
            FailingRun::new(&run, signature).clues(changed_lines_of(&self.recorder.campaign.plan))
        });
        clues.unwrap_or_default()
    }

    /// The case of a signature that a run of this trial has shown.
    pub(super) fn case_of(&self, trial: &Trial, signature: &Signature, end: &Finished) -> Case {
        let mut case = Case::new(trial.clone(), signature.clone(), base::fault_kinds(end));
        case.clues = self.clues_of(signature, end);
        case.clues.run_ms = Some(length::ms(end.elapsed));
        case
    }

    /// As [`Self::case_of`], but its tries leave out the final phases that the failure does not need.
    pub(super) fn short_case_of(
        &self,
        trial: &Trial,
        signature: &Signature,
        end: &Finished,
    ) -> Case {
        let mut case = self.case_of(trial, signature, end);
        let phases = self.needless_phases(signature, end);
        if trial.is_drawn() && !phases.is_empty() {
            case.trial = trial.edited(Edit::Skip(phases));
        }
        case
    }

    /// The final phases that a comparison of this signature can do without. Without a base there are none.
    pub(super) fn needless_phases(&self, signature: &Signature, end: &Finished) -> Vec<FinalPhase> {
        let run = load(end).filter(|_| self.exploration.base.is_some());
        let phases = run.map(|run| FailingRun::new(&run, signature).needless_phases());
        phases.unwrap_or_default()
    }

    /// The signature of a run of the search that is unknown, unless its trial explains that.
    pub(super) fn unknown_signature(&self, trial: &Trial, end: &Finished) -> Option<Signature> {
        let run = JudgedTry::read(end).ok()?;
        unknown::unexplained(&run.meta, &run.verdict, &trial.scenario(&self.vocabulary)?)
    }

    /// The try counts for every finding that has a case of this trial.
    pub(super) fn record_comparison(&mut self, trial: &Trial, turn: usize, child: &ChildEnd) {
        let side = Side::of_turn(turn);
        let ended = self.ended_turn(trial, side, child);
        for finding in &mut self.state.findings {
            if let Some(outcome) = finding.record_turn(trial, turn, &ended) {
                let (id, side, outcome) = (&finding.signature.id, side.words(), outcome.as_str());
                observer::note(&format!("try      {id} on {side}: {outcome}"));
            }
        }
        if side == Side::Change && trial.is_drawn() {
            self.add_failures_of_try(trial, &ended, &child.finished);
        }
    }

    pub(super) fn record_variant(&mut self, trial: &Trial, child: &ChildEnd) {
        let ended = self.ended_turn(trial, Side::Change, child);
        let failures = ended.signatures().filter(|one| !unknown::is_unknown(one));
        let ids = Vec::from_iter(failures.map(|signature| signature.id.as_str()));
        let outcome = if ids.is_empty() {
            "no failure".to_owned()
        } else {
            ids.join(" ")
        };
        let title = trial.scenario(&self.vocabulary).unwrap_or_default().title;
        observer::note(&format!("altered  {title}: {outcome}"));
        self.add_failures_of_try(trial, &ended, &child.finished);
    }

    /// A try that was cut has taken its time too.
    pub(super) fn charge_old_try(&mut self, task: &ExplorerTask, end: &Finished) {
        if task.as_try().is_some_and(|one| one.claim == Claim::Old) {
            let total_ms = &mut self.state.old_tries_ms;
            *total_ms = total_ms.saturating_add(length::ms(end.elapsed));
        }
    }

    fn ended_turn(&mut self, trial: &Trial, side: Side, child: &ChildEnd) -> EndedTurn {
        let end = &child.finished;
        let mut judged = JudgedTry::read(end);
        match &mut judged {
            Ok(run) => {
                let of_unknown = unknown::signatures(&run.meta, &run.verdict);
                run.signatures.extend(of_unknown);
            }
            Err(why) => {
                // The try's folder is left out, so that equal errors make only one note.
                let why = child.error_without_path.as_ref().unwrap_or(why);
                self.note(&format!("a try on {} has no verdict: {why}", side.words()));
            }
        }
        let mut ended = EndedTurn {
            judged: judged.ok(),
            unformed: child.unformed_signature(),
            fault_kinds: base::fault_kinds(end),
        };
        self.add_difference(trial, side, end, &mut ended);
        ended
    }

    /// A try with the change is a run like any other. So it gives a further case to each new finding that it shows,
    /// and a failure that no finding covers becomes a finding.
    fn add_failures_of_try(&mut self, trial: &Trial, ended: &EndedTurn, end: &Finished) {
        let Some(judged) = &ended.judged else {
            return;
        };
        for signature in &judged.signatures {
            if unknown::is_unknown(signature) {
                continue;
            }
            let case = self.case_of(trial, signature, end);
            let findings = self.state.findings.iter_mut();
            let covering = Vec::from_iter(findings.filter(|finding| finding.covers(signature)));
            if covering.is_empty() {
                self.add_finding_of_try(case, end);
                continue;
            }
            for finding in covering.into_iter().filter(|finding| !finding.is_old()) {
                finding.add_cases(vec![case.clone()]);
            }
        }
    }

    /// A try that left out phases is passed over, since it may have judged a cluster that was not at rest.
    fn add_finding_of_try(&mut self, case: Case, end: &Finished) {
        let scenario = case.trial.scenario(&self.vocabulary);
        let has_all_phases = scenario.is_some_and(|scenario| scenario.skip.is_empty());
        let folder = end.folder.as_deref().filter(|_| has_all_phases);
        let Some(run) = folder.and_then(|at| LoadedRun::load_with_logs(RunFolder::at(at)).ok())
        else {
            return;
        };
        let new = self.recorder.campaign.known.new_signatures(&run);
        if new
            .iter()
            .any(|signature| signature.id == case.signature.id)
        {
            self.state.add_finding(SearchFinding {
                signature: case.signature.clone(),
                is_known: false,
                found_ms: self.recorder.spent_ms(),
                versions: versions_of(&run),
                trial: case.trial.clone(),
                tries: Vec::new(),
                cases: vec![case],
            });
        }
    }
}

fn load(end: &Finished) -> Option<LoadedRun> {
    LoadedRun::load_without_history(RunFolder::at(end.folder.as_deref()?)).ok()
}

/// With the runs that have reached each line so far. `None` without a base.
fn changed_lines_of(plan: &CampaignPlan) -> Option<&ChangedLines> {
    plan.exploration.as_ref()?.base.as_ref()?.lines.as_ref()
}
