//! Records how a task has ended: what a run of the search reached and found, or the outcome of a try.

use harness_core::{campaign::CampaignRun, length, verdict::Verdict};
use harness_run::{
    load::LoadedRun,
    shrink::{candidate::Proposal, search::Recurrence},
    store::RunFolder,
};

use super::{Explorer, ExplorerTask};
use crate::{
    explore::{
        base::{self, Case, EndedTurn},
        episode::Episode,
        feedback::RunFeedback,
        finding::{FindingTry, SearchFinding},
        trial::Trial,
    },
    failure::Failure,
    observer,
    paired::{PairedTries, Side},
    pool::{ChildEnd, Finished},
    recorded::JudgedTry,
    stored_campaign::recorder::completed,
};

impl Explorer<'_> {
    pub(super) fn record_task(
        &mut self,
        task: ExplorerTask,
        child: &ChildEnd,
    ) -> Result<(), Failure> {
        match task {
            ExplorerTask::Search { run, trial } => return self.record_search(*run, trial, child),
            ExplorerTask::Compare { trial, turn, .. } => {
                self.record_comparison(&trial, turn, child);
            }
            ExplorerTask::Shrink {
                finding, proposal, ..
            } => self.record_shrink(finding, &proposal, &child.finished),
        }
        self.state.tries_ms += length::ms(child.finished.elapsed);
        self.recorder.require_healed(&child.finished)
    }

    fn record_search(
        &mut self,
        started: CampaignRun,
        trial: Trial,
        child: &ChildEnd,
    ) -> Result<(), Failure> {
        let end = &child.finished;
        let run = completed(started, end, &self.recorder.campaign.plan);
        let spent = self.state.spent.entry(trial.kind()).or_default();
        spent.add(1, run.duration_ms);
        if let Some(episode) = trial.as_episode() {
            self.record_if_of_survey(episode, &run, end);
        }

        let judged_folder = end.folder.as_deref().filter(|_| run.verdict.is_some());
        let loaded = judged_folder.and_then(|folder| LoadedRun::load(RunFolder::at(folder)).ok());
        let verdict = loaded.as_ref().and_then(|loaded| loaded.verdict.as_ref());
        let has_new_situation = verdict.is_some_and(|verdict| self.state.add_situations(verdict));
        let feedback = match loaded {
            Some(loaded) => self.read_feedback(&trial, &loaded),
            None => RunFeedback::default(),
        };
        let effective = feedback.episode.clone();
        let at_ms = self.recorder.spent_ms();
        let is_failing = run.verdict == Some(Verdict::Invalid);
        let knowledge = &mut self.state.knowledge;
        let has_new_coverage = knowledge.learn(feedback, is_failing, at_ms / 1000);

        let number = run.number;
        let is_routine = !has_new_situation && !has_new_coverage;
        // The findings of the run are kept even if the recorder ends the search.
        let added = self
            .recorder
            .add(run, &format!("[{number}]"), is_routine, end);
        let to_replay = self.trial_to_replay(trial, effective);
        self.add_findings(number, &to_replay, at_ms, child);
        if self.is_blocked() {
            self.recorder.forget_errors();
        }
        added
    }

    /// Marks an episode of the survey as done. If it got no verdict, its setting is taken to form no cluster, and the
    /// search goes on without that setting.
    fn record_if_of_survey(&mut self, episode: &Episode, run: &CampaignRun, end: &Finished) {
        if !self.survey.contains(episode) || self.state.surveyed.contains(episode) {
            return;
        }
        self.state.surveyed.push(episode.clone());
        if run.verdict.is_none() && !episode.has_plain_setting() {
            self.note(&format!("left out {}: {}", episode.setting, end.error));
            let settings = &mut self.vocabulary.settings;
            settings.retain(|setting| setting.label != episode.setting);
            self.state.broken_settings.push(episode.setting.clone());
        }
    }

    fn read_feedback(&mut self, trial: &Trial, run: &LoadedRun) -> RunFeedback {
        let feedback = match trial.as_episode() {
            Some(episode) => {
                let scenario = self.vocabulary.scenario(episode).unwrap_or_default();
                RunFeedback::of_episode(episode, &scenario.steps, run)
            }
            None => RunFeedback::of_play(run),
        };
        for problem in &feedback.problems {
            self.note(problem);
        }
        feedback
    }

    /// The simplest trial that should show a run's failures again. `effective` is the run's episode without the faults
    /// that took no effect. For a play it has no rounds, so the vocabulary does not offer it.
    fn trial_to_replay(&self, trial: Trial, effective: Episode) -> Trial {
        let simplest = match self.survey.first() {
            // If no cluster has formed yet, the shortest episode will show that.
            Some(shortest) if self.has_no_verdict() => shortest.clone(),
            _ => effective,
        };
        if self.vocabulary.offers(&simplest) {
            Trial::Episode(simplest)
        } else {
            trial
        }
    }

    /// Adds a finding for each signature of the run with this number, unless the recorder has deleted the run.
    fn add_findings(&mut self, number: usize, trial: &Trial, found_ms: u64, child: &ChildEnd) {
        let campaign = &self.recorder.campaign;
        let Some(run) = campaign.runs.get(&number) else {
            return;
        };
        let has_base = self.exploration.base.is_some();
        // A cluster that does not form is a finding only if a base can show that the change is the cause.
        let unformed = child.unformed_signature().filter(|_| has_base);
        for signature in run.signatures.iter().chain(&unformed) {
            let case = has_base.then(|| Case {
                trial: trial.clone(),
                signature: signature.clone(),
                tries: PairedTries::default(),
                fault_kinds: base::fault_kinds(&child.finished),
            });
            self.state.add_finding(SearchFinding {
                is_known: campaign.known.find(run, signature).is_some(),
                signature: signature.clone(),
                found_ms,
                versions: run.versions.clone(),
                trial: trial.clone(),
                tries: Vec::new(),
                cases: Vec::from_iter(case),
            });
        }
    }

    /// The try counts for every finding that has a case of this trial.
    fn record_comparison(&mut self, trial: &Trial, turn: usize, child: &ChildEnd) {
        let end = &child.finished;
        let judged = JudgedTry::read(end);
        let side = Side::of_turn(turn).words();
        if let Err(why) = &judged {
            // The try's folder is left out, so that equal errors make only one note.
            let why = child.error_without_path.as_ref().unwrap_or(why);
            self.note(&format!("a try on {side} has no verdict: {why}"));
        }
        let ended = EndedTurn {
            judged: judged.ok(),
            unformed: child.unformed_signature(),
            fault_kinds: base::fault_kinds(end),
        };
        for finding in &mut self.state.findings {
            if let Some(outcome) = finding.record_turn(trial, turn, &ended) {
                let (id, outcome) = (&finding.signature.id, outcome.as_str());
                observer::note(&format!("try      {id} on {side}: {outcome}"));
            }
        }
    }

    /// The try was made for the finding with the index `owner`. It also counts for every other finding of the same
    /// trial that would have made this try next.
    fn record_shrink(&mut self, owner: usize, proposal: &Proposal, end: &Finished) {
        let judged = JudgedTry::read(end);
        let trial = self.state.findings[owner].trial.clone();
        for (index, finding) in self.state.findings.iter_mut().enumerate() {
            if index != owner && !finding.shares_try(&trial, proposal, &self.vocabulary) {
                continue;
            }
            let outcome = match &judged {
                Ok(run) => run.recurrence(&finding.signature),
                Err(_) => Recurrence::Undecided,
            };
            observer::note(&format!(
                "try      {} {}: {}",
                finding.signature.id,
                proposal.dimension.as_str(),
                outcome.as_str()
            ));
            finding.tries.push(FindingTry::new(proposal, outcome));
        }
    }

    /// Prints the note and adds it to the exploration's page, unless it is there already.
    fn note(&mut self, note: &str) {
        if self.state.add_note(note) {
            observer::note(note);
        }
    }
}
