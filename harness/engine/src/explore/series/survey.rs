//! The survey's part of the explorer's loop: which walk is next, and what an ended walk adds to the search.

use std::collections::BTreeSet;

use harness_core::{campaign::CampaignRun, signature::Signature};
use harness_run::{load::LoadedRun, store::RunFolder};

use super::{Explorer, ExplorerTask};
use crate::{
    explore::{
        base::{Case, EndedTurn, clues::Clues},
        finding::SearchFinding,
        random::episode::Episode,
        survey::{ApiFocus, ApiReach, SituationOutcome, Walk, WalkEnd, WalkRun},
        trial::{Trial, edit::JUDGING_PHASES},
    },
    observer,
    paired::Side,
    pool::Finished,
    request::RunRequest,
};

/// A survey ends its walks this long before its budget, so that their runs can still be judged.
const TIME_TO_END_WALK_MS: u64 = 60_000;
/// No walk of a sound cluster takes this long, even on virtual machines.
const MAX_WALK_S: u64 = 1800;

impl Explorer<'_> {
    /// How long walks may still take steps. The survey finds the most in its time, so it may take nearly all the budget.
    pub(super) fn survey_time_left_ms(&self) -> u64 {
        let budget_ms = self.recorder.campaign.plan.budget_ms.unwrap_or(u64::MAX);
        let allowed_ms = budget_ms - TIME_TO_END_WALK_MS.min(budget_ms / 3);
        allowed_ms.saturating_sub(self.recorder.spent_ms())
    }

    /// The next walk with the change.
    pub(super) fn next_walk(&self, running: &[&ExplorerTask]) -> Option<Walk> {
        if self.survey_time_left_ms() == 0 {
            return None;
        }
        let walks = running.iter().filter_map(|task| match task {
            ExplorerTask::Search { trial, .. } => trial.as_walk(),
            _ => None,
        });
        self.state
            .survey
            .next_walk(&self.survey, &Vec::from_iter(walks))
    }

    /// The next walk on the base. Unless it is urgent, it waits until every walk with the change has a lab.
    pub(super) fn next_base_walk(&mut self, running: &[&ExplorerTask]) -> Option<ExplorerTask> {
        if self.exploration.base.is_none() || self.survey_time_left_ms() == 0 {
            return None;
        }
        let walks = running.iter().filter_map(|task| match task {
            ExplorerTask::BaseWalk { trial, .. } => trial.as_walk(),
            _ => None,
        });
        let (progress, walks) = (&self.state.survey, Vec::from_iter(walks));
        let walk = match progress.urgent_walk_on_base(&self.survey, &walks) {
            Some(urgent) => urgent,
            None if self.next_walk(running).is_some() => return None,
            None => progress.next_walk_on_base(&self.survey, &walks)?,
        };
        self.base_walks_started += 1;
        Some(ExplorerTask::BaseWalk {
            trial: Trial::Walk(walk),
            serial: self.base_walks_started,
        })
    }

    /// Most regressions of an API show only beside the base, and the tries of its known defects would keep that walk
    /// waiting for minutes. So it gets one lab before them.
    pub(super) fn next_base_walk_through_api(
        &mut self,
        running: &[&ExplorerTask],
    ) -> Option<ExplorerTask> {
        if running
            .iter()
            .any(|task| matches!(task, ExplorerTask::BaseWalk { .. }))
        {
            return None;
        }
        let next = self.state.survey.urgent_walk_on_base(&self.survey, &[])?;
        self.survey
            .goes_through_api(&next)
            .then(|| self.next_base_walk(running))?
    }

    /// Adds the end of the survey's time to a walk of the survey, on either side.
    pub(super) fn with_options_of_walk(
        &self,
        task: &ExplorerTask,
        request: RunRequest,
    ) -> RunRequest {
        let is_first_try = matches!(
            task,
            ExplorerTask::BaseWalk { .. } | ExplorerTask::Search { .. }
        );
        if !is_first_try || task.trial().as_walk().is_none() {
            return request;
        }
        let left_s = self.survey_time_left_ms().div_ceil(1000);
        request.with("time-limit", format!("{}s", left_s.clamp(1, MAX_WALK_S)))
    }

    /// Whether a walk will show what the episode would, so that the episode need not run.
    pub(super) fn will_survey(&self, episode: &Episode) -> bool {
        let mut situations = self.survey.situations();
        self.survey_time_left_ms() > 0
            && situations.any(|situation| {
                !self.state.survey.is_tried(situation)
                    && situation.episode(&self.vocabulary).as_ref() == Some(episode)
            })
    }

    /// Learns the points of a walk's situations, and counts their episodes as done.
    pub(super) fn learn_from_walk(&mut self, walk: &Walk, run: &LoadedRun) -> Option<WalkEnd> {
        let end = WalkEnd::read(walk, run, &self.vocabulary)?;
        let at_s = self.recorder.spent_ms() / 1000;
        for lesson in end.lessons(walk, run, &self.vocabulary) {
            if !self.state.surveyed.contains(&lesson.episode) {
                self.state.surveyed.push(lesson.episode.clone());
            }
            self.state.knowledge.learn(lesson, false, at_s);
        }
        if self.survey.goes_through_api(walk)
            && let Some(reach) = ApiReach::of(run)
        {
            self.state
                .survey
                .api_reach
                .insert(walk.situations[0].name(), reach);
        }
        Some(end)
    }

    /// Records the situations of a walk with the change, and adds a finding for each of its signatures.
    pub(super) fn record_walk(
        &mut self,
        walk: &Walk,
        end: &WalkEnd,
        number: usize,
        finished: &Finished,
    ) {
        let campaign = &self.recorder.campaign;
        let run = campaign.runs.get(&number).cloned().unwrap_or_default();
        let is_new = |signature: &&Signature| campaign.known.find(&run, signature).is_none();
        let new = run.signatures.iter().filter(is_new);
        let new_signatures: Vec<String> = new.map(|signature| signature.id.clone()).collect();
        let all = end.signatures.iter().map(|(signature, _)| signature);
        let of_steps = all.filter(|it| self.needless_phases(it, finished) == JUDGING_PHASES);
        let of_steps = Vec::from_iter(of_steps.map(|signature| signature.id.clone()));
        let mut new_of_steps = new_signatures.clone();
        new_of_steps.retain(|id| of_steps.contains(id));
        let walk_run = WalkRun {
            number,
            new_signatures: &new_of_steps,
            is_out_of_time: self.survey_time_left_ms() == 0 || self.pool.is_stopped(),
        };
        self.state.survey.record(walk, end, &walk_run);
        for (signature, culprits) in &end.signatures {
            let mut walks = match end.origins.get(&signature.id).cloned() {
                None => walk.repetitions(culprits.first_certain(), end.situations.len()),
                origin => walk.focused(ApiFocus {
                    origin,
                    expect: None,
                }),
            };
            if end.of_probes.contains(&signature.id) {
                walks.iter_mut().for_each(Walk::keep_probes);
            } else if of_steps.contains(&signature.id) {
                walks.iter_mut().for_each(Walk::leave_out_final_phases);
            }
            let is_known = !new_signatures.contains(&signature.id);
            let clues = self.clues_of(signature, finished);
            self.add_finding_of_walks(signature.clone(), is_known, walks, &clues, &run);
        }
    }

    /// Records a walk on the base, and adds a finding for each situation that ends otherwise with the change.
    pub(super) fn record_base_walk(&mut self, trial: &Trial, finished: &Finished) {
        let Some(walk) = trial.as_walk() else {
            return;
        };
        let end = self.read_walk(walk, Side::Base, finished);
        let begun = end.as_ref().map_or(0, |end| end.situations.len());
        observer::note(&format!(
            "base     {begun} of {} situations tried",
            walk.situations.len()
        ));
        let differences = self
            .state
            .survey
            .record_base(&self.survey, walk, end.as_ref());
        let runs = &self.recorder.campaign.runs;
        let run = runs.values().next_back().cloned().unwrap_or_default();
        for walks in differences {
            let system = &self.state.knowledge.system;
            if let Some(signature) = walks
                .first()
                .and_then(|walk| walk.signature_of_difference(system))
            {
                self.add_finding_of_walks(signature, false, walks, &Clues::default(), &run);
            }
        }
        for (signature, focus) in self.differences_of_api(walk, finished).unwrap_or_default() {
            let mut walks = walk.focused(focus);
            walks.iter_mut().for_each(Walk::leave_out_final_phases);
            self.add_finding_of_walks(signature, false, walks, &Clues::default(), &run);
        }
    }

    fn differences_of_api(
        &self,
        walk: &Walk,
        on_base: &Finished,
    ) -> Option<Vec<(Signature, ApiFocus)>> {
        let campaign = &self.recorder.campaign;
        let with_change = campaign
            .runs
            .get(&self.state.survey.run_through_api(&self.survey, walk)?)?;
        let change = LoadedRun::load(RunFolder::at(
            &campaign.results().join(with_change.folder.as_ref()?),
        ))
        .ok()?;
        let base = LoadedRun::load(RunFolder::at(on_base.folder.as_deref()?)).ok()?;
        Some(ApiFocus::of_differences(&change, &base))
    }

    fn read_walk(&self, walk: &Walk, side: Side, finished: &Finished) -> Option<WalkEnd> {
        let folder = RunFolder::at(finished.folder.as_deref()?);
        let run = LoadedRun::load_without_history(folder).ok()?;
        WalkEnd::read(walk, &run, self.vocabulary_of(side))
            .or_else(|| WalkEnd::read(walk, &run, &self.vocabulary))
    }

    /// `walks` repeat the finding, the shortest first. `run` gives the versions of the software.
    fn add_finding_of_walks(
        &mut self,
        signature: Signature,
        is_known: bool,
        walks: Vec<Walk>,
        clues: &Clues,
        run: &CampaignRun,
    ) {
        let Some(first) = walks.first().cloned() else {
            return;
        };
        let mut cases = Vec::new();
        if self.exploration.base.is_some() {
            // The faults of a walk wait for no trigger, so a try cannot miss them.
            let case = |walk| Case::new(Trial::Walk(walk), signature.clone(), BTreeSet::new());
            cases.extend(walks.into_iter().map(case));
            for case in &mut cases {
                case.clues = clues.clone();
            }
        } else if let Some(fallback) = walks.into_iter().nth(1) {
            let fallbacks = &mut self.state.survey.fallbacks;
            fallbacks.entry(signature.id.clone()).or_insert(fallback);
        }
        self.state.add_finding(SearchFinding {
            signature,
            is_known,
            found_ms: self.recorder.spent_ms(),
            versions: run.versions.clone(),
            trial: Trial::Walk(first),
            tries: Vec::new(),
            cases,
        });
    }

    /// Completes a try of a difference from the base. No checker reports a difference, so the try gets its signature
    /// here if it has ended in the same way. A try that did not reach the situation decides nothing.
    pub(super) fn add_difference(
        &self,
        trial: &Trial,
        side: Side,
        finished: &Finished,
        ended: &mut EndedTurn,
    ) {
        let Some(walk) = trial.as_walk().filter(|walk| walk.difference.is_some()) else {
            return;
        };
        let outcome = self
            .read_walk(walk, side, finished)
            .map(|end| end.last_outcome(walk));
        if outcome.is_none_or(|outcome| outcome == SituationOutcome::NotReached) {
            ended.judged = None;
        }
        if let Some(judged) = &mut ended.judged
            && outcome == walk.difference
        {
            let system = &self.state.knowledge.system;
            judged
                .signatures
                .extend(walk.signature_of_difference(system));
        }
    }

    /// Without a base: lets the findings whose short walk has never shown them again start anew with their whole walk.
    pub(super) fn fall_back_to_whole_walks(&mut self) {
        for finding in &mut self.state.findings {
            let fallbacks = &mut self.state.survey.fallbacks;
            if finding.trial.as_walk().is_none() || !fallbacks.contains_key(&finding.signature.id) {
                continue;
            }
            let progress = finding.progress(&self.vocabulary);
            if progress.next.is_none()
                && progress.rate.seen == 0
                && let Some(walk) = fallbacks.remove(&finding.signature.id)
            {
                finding.trial = Trial::Walk(walk);
                finding.tries.clear();
            }
        }
    }
}
