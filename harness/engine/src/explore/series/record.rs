//! Records how a task has ended: what a run of the search reached and found, or the outcome of a try.

use harness_core::{campaign::CampaignRun, length, signature::Signature, verdict::Verdict};
use harness_run::{
    load::LoadedRun,
    shrink::{candidate::Proposal, search::Recurrence},
    store::RunFolder,
};

use super::{Explorer, ExplorerTask};
use crate::{
    changed_lines,
    explore::{
        finding::{FindingTry, SearchFinding},
        random::{episode::Episode, feedback::RunFeedback},
        trial::Trial,
    },
    failure::Failure,
    observer,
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
        if let Some(lines) = changed_lines::of_plan(&mut self.recorder.campaign.plan) {
            changed_lines::count_run(lines, child.finished.folder.as_deref(), child.finished.exit);
        }
        match task {
            ExplorerTask::Search { run, trial } => return self.record_search(*run, trial, child),
            ExplorerTask::BaseWalk { trial, .. } => {
                self.record_base_walk(&trial, &child.finished);
                return self.recorder.require_healed(&child.finished);
            }
            ExplorerTask::Compare { trial, turn, .. } => {
                self.record_comparison(&trial, turn, child);
            }
            ExplorerTask::Vary { trial, .. } => self.record_variant(&trial, child),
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
        let run = completed(started, end);
        let spent = self.state.spent.entry(trial.kind()).or_default();
        spent.add(1, run.duration_ms);
        if let Some(episode) = trial.as_episode() {
            self.record_if_first_episode(episode, &run, end);
        }

        let judged_folder = end.folder.as_deref().filter(|_| run.verdict.is_some());
        let loaded = judged_folder.and_then(|folder| LoadedRun::load(RunFolder::at(folder)).ok());
        let verdict = loaded.as_ref().and_then(|loaded| loaded.verdict.as_ref());
        let has_new_situation = verdict.is_some_and(|verdict| self.state.add_situations(verdict));
        let walked = trial.as_walk().zip(loaded.as_ref());
        let walk_end = walked.and_then(|(walk, loaded)| self.learn_from_walk(walk, loaded));
        if let Some(loaded) = &loaded {
            self.state.line_counts.count(loaded);
            self.learn_load_functions(&trial, loaded);
        }
        let feedback = loaded.map(|loaded| self.read_feedback(&trial, &loaded));
        let feedback = feedback.unwrap_or_default();
        let effective = feedback.episode.clone();
        let at_ms = self.recorder.spent_ms();
        let is_failing = run.verdict == Some(Verdict::Invalid);
        self.record_news(&trial, &feedback, &run);
        let knowledge = &mut self.state.knowledge;
        let has_new_coverage = knowledge.learn(feedback, is_failing, at_ms / 1000);

        let number = run.number;
        // An unknown run is a finding only if a base can show that the change is the cause.
        let has_base = self.exploration.base.is_some();
        let unknown = has_base
            .then(|| self.unknown_signature(&trial, end))
            .flatten();
        let is_news = has_new_situation || has_new_coverage || unknown.is_some();
        let is_routine = !is_news && trial.as_walk().is_none();
        // The findings of the run are kept even if the recorder ends the search.
        let added = self
            .recorder
            .add(run, &format!("[{number}]"), is_routine, end);
        if let (Some(walk), Some(walk_end)) = (trial.as_walk(), &walk_end) {
            self.record_walk(walk, walk_end, number, end);
        } else {
            if let Some(walk) = trial.as_walk() {
                self.state.survey.record_failure(walk, number, &end.error);
            }
            let to_replay = self.trial_to_replay(trial, effective);
            self.add_findings(number, &to_replay, unknown, child);
        }
        if self.is_blocked() {
            self.recorder.forget_errors();
        }
        added
    }

    fn learn_load_functions(&mut self, trial: &Trial, run: &LoadedRun) {
        if let Trial::Play(play) = trial
            && self.vocabulary.data.is_wanted
            && play.moves.is_empty()
            && let Some(workload) = &play.workload
        {
            let server = self.vocabulary.offer.capabilities.process(None);
            self.state
                .load_functions
                .learn(workload, run, server.map(|it| it.name()));
        }
    }

    fn record_news(&mut self, trial: &Trial, feedback: &RunFeedback, run: &CampaignRun) {
        let (reached, findings) = (
            &self.state.knowledge.reached.functions,
            &self.state.findings,
        );
        let has_new_function = feedback
            .functions
            .iter()
            .any(|name| !reached.contains_key(name));
        let is_new =
            |signature: &Signature| findings.iter().all(|it| it.signature.id != signature.id);
        // Such a run is not watched, but it prefers functions that have had no fault.
        let tries_functions = matches!(trial, Trial::Play(play) if play.aims_at_functions());
        let is_news = has_new_function || tries_functions || run.signatures.iter().any(is_new);
        self.state.news.add(trial.kind(), is_news);
    }

    /// Marks one of the first episodes as done. If it got no verdict, its setting is taken to form no cluster, and the
    /// search goes on without that setting.
    fn record_if_first_episode(&mut self, episode: &Episode, run: &CampaignRun, end: &Finished) {
        if !self.first_episodes.contains(episode) || self.state.surveyed.contains(episode) {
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
                let scenario = episode.scenario(&self.vocabulary).unwrap_or_default();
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
        let has_own_setting = trial
            .as_walk()
            .is_some_and(|walk| !walk.has_plain_setting());
        let simplest = match self.first_episodes.first() {
            // If no cluster has formed yet, the shortest episode will show that.
            Some(shortest) if self.has_no_verdict() && !has_own_setting => shortest.clone(),
            _ => effective,
        };
        match trial {
            _ if self.vocabulary.offers(&simplest) => Trial::Episode(simplest),
            // This walk has begun no situation, so its first one will do.
            Trial::Walk(walk) => Trial::Walk(walk.only_first()),
            trial => trial,
        }
    }

    /// Adds a finding for each signature of the run with this number, unless the recorder has deleted the run.
    fn add_findings(
        &mut self,
        number: usize,
        trial: &Trial,
        unknown: Option<Signature>,
        child: &ChildEnd,
    ) {
        let campaign = &self.recorder.campaign;
        let Some(run) = campaign.runs.get(&number) else {
            return;
        };
        let has_base = self.exploration.base.is_some();
        // A cluster that does not form is a finding only if a base can show that the change is the cause.
        let unformed = child.unformed_signature().filter(|_| has_base);
        for signature in run.signatures.iter().chain(&unformed).chain(&unknown) {
            let case = has_base.then(|| self.short_case_of(trial, signature, &child.finished));
            self.state.add_finding(SearchFinding {
                is_known: campaign.known.find(run, signature).is_some(),
                signature: signature.clone(),
                found_ms: run.spent_ms,
                versions: run.versions.clone(),
                trial: trial.clone(),
                tries: Vec::new(),
                cases: Vec::from_iter(case),
            });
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
        self.fall_back_to_whole_walks();
    }

    /// Prints the note and adds it to the exploration's page, unless it is there already.
    pub(super) fn note(&mut self, note: &str) {
        if self.state.add_note(note) {
            observer::note(note);
        }
    }
}
