//! The runs of an exploration: the survey, the drawn episodes, plays and lanes, and between them the tries of findings.

use std::{fs, path::PathBuf, time::Duration};

use harness_core::{exit::Exit, length, order::OrderBy, seed::Seed, verdict::Verdict};
use harness_report::campaign::{
    CampaignRun, CampaignState, Shard,
    exploration::{Exploration, RunKind, Strategy},
};
use harness_run::{
    clock,
    load::LoadedRun,
    scenario::file::{Condition, ScenarioFile},
    shrink::{candidate::Proposal, search::Recurrence},
    store::RunFolder,
    unformed,
};

use rand::Rng;

use super::{
    MAX_EPISODES, TRIES,
    base::{self, Case, EndedTurn},
    draw::Drawing,
    draw_play::PlayDrawing,
    episode::Episode,
    feedback::Observation,
    finding::{Finding, FindingTry},
    state::SearchState,
    trial::{Trial, next_kind},
    vocabulary::Vocabulary,
};
use crate::{
    campaign::{
        record::{Recorder, completed},
        stored::StoredCampaign,
    },
    failure::Failure,
    observer,
    paired::{PairedTries, Side},
    pool::{Finished, Labs, Pool, Series},
    recorded::JudgedTry,
    request::RunRequest,
};

/// Tries get at most one in so many of the labs' seconds.
const TRIES_ONE_IN: u64 = 3;

enum Work {
    Search(Box<CampaignRun>, Trial),
    /// Of the finding with this index.
    Try(usize, Proposal),
    /// A try on the change or the base. `serial` names its file.
    Turn {
        trial: Trial,
        turn: usize,
        serial: usize,
    },
}

struct Explorer<'a> {
    recorder: Recorder<'a>,
    exploration: Exploration,
    vocabulary: Vocabulary,
    survey: Vec<Episode>,
    state: SearchState,
    pool: &'a Pool,
    /// Whether it was to stop at a new finding, and has one.
    has_found: bool,
    /// The number of the next episode, among those of all shards.
    number: usize,
    turns_started: usize,
    /// The longest episode or try so far.
    longest_ms: u64,
    /// Why no more runs can be started.
    failure: Option<Failure>,
}

/// Also after a failure, the campaign holds every episode that ended.
pub fn execute(campaign: &mut StoredCampaign, pool: &Pool, labs: Labs) -> Result<(), Failure> {
    let (exploration, mut vocabulary) = super::open(&campaign.plan)?;
    let mut state = SearchState::of(campaign)?;
    if let (Some(file), true) = (
        &exploration.kept_file,
        state.surveyed.is_empty() && state.spent.is_empty(),
    ) {
        state = SearchState::carried(SearchState::read(file, &state.knowledge.system)?.knowledge);
        state.knowledge.carry_over();
    }
    vocabulary
        .settings
        .retain(|it| !state.broken_settings.contains(&it.label));
    state
        .knowledge
        .kept
        .retain(|it| vocabulary.offers(&it.episode));
    let shard = campaign.plan.shard.unwrap_or(Shard { number: 1, of: 1 });
    let recorded = campaign.runs.keys().copied();
    let last = recorded
        .chain([exploration.omitted.last_number])
        .max()
        .filter(|it| *it > 0);
    let mut explorer = Explorer {
        number: last.map_or(shard.number, |last| last + shard.of),
        longest_ms: campaign
            .runs
            .values()
            .map(|it| it.duration_ms)
            .max()
            .unwrap_or(0),
        recorder: Recorder::new(campaign, labs),
        survey: vocabulary.survey(),
        pool,
        has_found: false,
        turns_started: 0,
        failure: None,
        exploration,
        vocabulary,
        state,
    };
    let budget = explorer.recorder.left_ms().map(Duration::from_millis);
    let outcome = pool.drive(&mut explorer, budget);
    let spent_ms = explorer.recorder.spent_ms();
    let Explorer {
        recorder: Recorder { campaign, .. },
        state,
        failure,
        ..
    } = explorer;
    campaign.plan.spent_ms = spent_ms;
    campaign.plan.state = if (pool.is_stopped() && !explorer.has_found) || failure.is_some() {
        CampaignState::Unfinished
    } else {
        CampaignState::Complete
    };
    let mut stored = state.store(campaign, &explorer.vocabulary);
    if let Some(file) = &explorer.exploration.kept_file {
        stored = stored.and(SearchState::carried(state.knowledge).write(file));
    }
    outcome.and(failure.map_or(stored, Err))
}

impl Explorer<'_> {
    fn ended(&self) -> usize {
        let campaign = &self.recorder.campaign;
        let omitted = campaign.plan.exploration.as_ref().map(|it| &it.omitted);
        campaign.runs.len() + omitted.map_or(0, |it| it.counts.planned)
    }

    fn has_no_verdict(&self) -> bool {
        let runs = &self.recorder.campaign.runs;
        runs.len() == self.ended() && runs.values().all(|run| run.verdict.is_none())
    }

    /// Whether searching is pointless, because the change seems to form no cluster. Only the comparison goes on.
    fn is_blocked(&self) -> bool {
        self.state.findings.iter().any(Finding::never_forms) && self.has_no_verdict()
    }

    /// The input of a run. The run keeps its own copy.
    fn file_of(&self, work: &Work) -> PathBuf {
        let name = match work {
            Work::Search(run, _) => format!("episode-{}.yaml", run.number),
            Work::Try(finding, _) => format!("try-{finding}.yaml"),
            Work::Turn { serial, .. } => format!("turn-{serial}.yaml"),
        };
        self.recorder.campaign.folder.join(name)
    }

    fn request(&self, work: &Work, trial: &Trial) -> Result<RunRequest, Failure> {
        let (campaign, file) = (&self.recorder.campaign, self.file_of(work));
        let mut failure = Condition::default();
        match work {
            // A scenario needs a condition. The search reads the whole verdict.
            Work::Search(..) | Work::Turn { .. } => {
                failure.checker = Some("availability".to_owned())
            }
            Work::Try(at, _) => {
                failure.signature = Some(self.state.findings[*at].signature.id.clone())
            }
        }
        let scenario = trial.scenario(&self.vocabulary).map(|steps| ScenarioFile {
            reproduced: vec![failure],
            ..steps
        });
        let text = serde_yaml::to_string(&scenario);
        let text = text.map_err(|error| Failure::because("encode the episode", &error))?;
        campaign.write(
            &file.file_name().unwrap_or_default().to_string_lossy(),
            &text,
        )?;
        let mut request = RunRequest::default().with("scenario", file.to_string_lossy());
        if let Some(lab) = &campaign.plan.lab {
            request = request.with("lab", lab.to_string_lossy());
        }
        if let (Work::Turn { turn, .. }, Some(base)) = (work, &self.exploration.base)
            && Side::of_turn(*turn) == Side::Base
        {
            request = request.with("with-file", base.with_file.as_str());
        }
        Ok(match work {
            // A lab has one saved cluster, and another setting would replace it.
            Work::Search(run, _) => request
                .with("seed", run.seed.as_str())
                .with("coverage", true)
                .with(
                    "saved-cluster",
                    self.vocabulary.restores
                        && matches!(trial, Trial::Episode(episode) if episode.setting.is_empty()),
                )
                .with("results", campaign.results().to_string_lossy()),
            _ => request.with("results", campaign.folder.join(TRIES).to_string_lossy()),
        })
    }

    /// Whether one more try beside `busy` others stays within their share of the labs and the budget.
    fn has_share_for_try(&self, busy: usize) -> bool {
        let budget_ms = self.recorder.campaign.plan.budget_ms.unwrap_or(0);
        let share_ms = budget_ms.saturating_mul(self.pool.jobs() as u64) / TRIES_ONE_IN;
        let needed_ms = self.state.tries_ms + self.longest_ms * (busy as u64 + 1);
        busy < self.pool.jobs().div_ceil(TRIES_ONE_IN as usize) && needed_ms <= share_ms
    }

    fn next_turn(&mut self, running: &[&Work]) -> Option<(Work, Trial)> {
        let busy = Vec::from_iter(running.iter().filter_map(|work| match work {
            Work::Turn { trial, turn, .. } => Some((trial, *turn)),
            _ => None,
        }));
        let (trial, turn) = base::next_turn(
            &self.state.findings,
            &busy,
            self.has_share_for_try(busy.len()),
        )?;
        self.turns_started += 1;
        Some((
            Work::Turn {
                trial: trial.clone(),
                turn,
                serial: self.turns_started,
            },
            trial.clone(),
        ))
    }

    /// The next try of the new finding that has had the fewest, if their share of the labs and the budget allows one.
    fn next_try(&self, running: &[&Work]) -> Option<(Work, Trial)> {
        let busy = Vec::from_iter(running.iter().filter_map(|work| match work {
            Work::Try(at, _) => Some(*at),
            _ => None,
        }));
        if !self.exploration.shrinks || !self.has_share_for_try(busy.len()) {
            return None;
        }
        let all = &self.state.findings;
        let is_busy = |it: &Finding| busy.iter().any(|at| all[*at].trial == it.trial);
        let findings = all.iter().enumerate();
        let mut open = Vec::from_iter(findings.filter(|(_, it)| !it.is_known && !is_busy(it)));
        open.order_by_key(|(_, finding)| finding.tries.len());
        open.into_iter().find_map(|(at, finding)| {
            let (proposal, trial) = finding.progress(&self.vocabulary).next?;
            Some((Work::Try(at, proposal), trial))
        })
    }

    fn next_episode(&mut self, running: &[&Trial], turn: usize, rng: impl Rng) -> Episode {
        let is_due = |episode: &&Episode| {
            let runs = |trial: &&Trial| matches!(trial, Trial::Episode(own) if own == *episode);
            !self.state.surveyed.contains(episode)
                && !running.iter().any(runs)
                && self.vocabulary.offers(episode)
        };
        // The survey gets three of four episodes until it has tried the plain setting, and then every other one.
        let is_early = self
            .survey
            .iter()
            .filter(is_due)
            .any(|episode| episode.setting.is_empty());
        let is_its_turn = self.state.surveyed.is_empty()
            || !(turn + 1).is_multiple_of(if is_early { 4 } else { 2 });
        let due = self
            .survey
            .iter()
            .find(is_due)
            .filter(|_| is_its_turn)
            .cloned();
        let mut drawing = Drawing {
            vocabulary: &self.vocabulary,
            knowledge: &mut self.state.knowledge,
            rng,
        };
        due.unwrap_or_else(|| match self.exploration.strategy {
            Strategy::Random => drawing.random(),
            Strategy::Guided => drawing.guided(),
        })
    }

    fn next_trial(&mut self, running: &[&Work]) -> Option<(Work, Trial)> {
        if self.number > self.exploration.max_episodes.unwrap_or(MAX_EPISODES) || self.is_blocked()
        {
            return None;
        }
        let running = Vec::from_iter(running.iter().filter_map(|work| match work {
            Work::Search(_, trial) => Some(trial),
            _ => None,
        }));
        let kinds = Vec::from_iter(running.iter().map(|trial| trial.kind()));
        let kind = next_kind(
            &self.vocabulary,
            &self.exploration.kinds,
            &self.state.spent,
            &kinds,
        );
        let ended = self.state.spent.get(&kind).map_or(0, |spent| spent.runs);
        let turn = usize::try_from(ended).unwrap_or(0).min(MAX_EPISODES)
            + kinds.iter().filter(|other| **other == kind).count();
        let mut rng = Seed(self.exploration.seed)
            .stream("explore")
            .draw(self.number as u64);
        let seed = self.exploration.seed.wrapping_add(self.number as u64);
        let trial = if kind == RunKind::Episodes {
            Trial::Episode(self.next_episode(&running, turn, rng))
        } else {
            let drawing = PlayDrawing::new(
                &self.vocabulary,
                &self.state.knowledge.file_classes,
                seed,
                &mut rng,
            );
            Trial::Play(if kind == RunKind::Lanes {
                drawing.lanes(turn)
            } else {
                drawing.play()
            })
        };
        let run = Box::new(CampaignRun {
            number: self.number,
            seed: Seed(seed).to_string(),
            episode: Some(trial.scenario(&self.vocabulary)?.title),
            started_wall_ns: clock::wall_ns(),
            ..CampaignRun::default()
        });
        self.number += self
            .recorder
            .campaign
            .plan
            .shard
            .map_or(1, |shard| shard.of);
        Some((Work::Search(run, trial.clone()), trial))
    }

    fn note(&mut self, note: &str) {
        if self.state.add_note(note) {
            observer::note(note);
        }
    }

    fn record_trial(
        &mut self,
        run: CampaignRun,
        trial: Trial,
        end: &Finished,
    ) -> Result<(), Failure> {
        let run = completed(run, end, &self.recorder.campaign.plan);
        self.state
            .spent
            .entry(trial.kind())
            .or_default()
            .add(1, run.duration_ms);
        let episode = match &trial {
            Trial::Episode(episode) => episode.clone(),
            Trial::Play(_) => Episode::default(),
        };
        if self.survey.contains(&episode) && !self.state.surveyed.contains(&episode) {
            self.state.surveyed.push(episode.clone());
            if run.verdict.is_none() && !episode.setting.is_empty() {
                self.note(&format!("left out {}: {}", episode.setting, end.error));
                self.vocabulary
                    .settings
                    .retain(|it| it.label != episode.setting);
                self.state.broken_settings.push(episode.setting.clone());
            }
        }
        let folder = end.folder.as_deref().filter(|_| run.verdict.is_some());
        let loaded = folder.and_then(|folder| LoadedRun::load(RunFolder::at(folder)).ok());
        let verdict = loaded.as_ref().and_then(|run| run.verdict.as_ref());
        let mut is_new = verdict.is_some_and(|verdict| self.state.add_situations(verdict));
        let steps = self.vocabulary.scenario(&episode).unwrap_or_default().steps;
        let mut seen = loaded
            .map(|run| Observation::of(&episode, &steps, &run))
            .unwrap_or_default();
        for problem in std::mem::take(&mut seen.problems) {
            self.note(&problem);
        }
        let (at_ms, effective) = (self.recorder.spent_ms(), seen.episode.clone());
        let is_failing = run.verdict == Some(Verdict::Invalid);
        is_new |= self.state.knowledge.learn(seen, is_failing, at_ms / 1000);
        let number = run.number;
        let added = self.recorder.add(run, &format!("[{number}]"), !is_new, end);
        let campaign = &self.recorder.campaign;
        let unformed = self
            .exploration
            .base
            .as_ref()
            .and_then(|_| unformed::signature(&end.error));
        // If nothing has formed yet, the shortest episode will show it.
        let shortest = self.survey.first().filter(|_| self.has_no_verdict());
        let found = shortest
            .cloned()
            .or(Some(effective))
            .filter(|it| self.vocabulary.offers(it))
            .map_or(trial, Trial::Episode);
        for run in campaign.runs.get(&number).into_iter() {
            for signature in run.signatures.iter().chain(&unformed) {
                self.state.add_finding(Finding {
                    is_known: campaign.known.find(run, signature).is_some(),
                    signature: signature.clone(),
                    found_ms: at_ms,
                    versions: run.versions.clone(),
                    trial: found.clone(),
                    tries: Vec::new(),
                    cases: Vec::from_iter(self.exploration.base.iter().map(|_| Case {
                        trial: found.clone(),
                        signature: signature.clone(),
                        tries: PairedTries::default(),
                        fault_kinds: base::fault_kinds(end),
                    })),
                });
            }
        }
        if self.is_blocked() {
            self.recorder.forget_errors();
        }
        added
    }

    fn record_turn(&mut self, trial: &Trial, turn: usize, end: &Finished) {
        self.state.tries_ms += length::ms(end.elapsed);
        let (judged, side) = (JudgedTry::read(end), Side::of_turn(turn).words());
        if let Err(why) = &judged {
            // Without the try's folder, equal errors make one note.
            let why = why.split("; logs are in").next().unwrap_or(why);
            self.note(&format!("a try on {side} has no verdict: {why}"));
        }
        let ended = EndedTurn {
            judged: judged.ok(),
            unformed: unformed::signature(&end.error),
            fault_kinds: base::fault_kinds(end),
        };
        for finding in &mut self.state.findings {
            if let Some(outcome) = finding.record_turn(trial, turn, &ended) {
                observer::note(&format!(
                    "try      {} on {side}: {}",
                    finding.signature.id,
                    outcome.as_str()
                ));
            }
        }
    }

    /// A try counts for each finding of that trial that would have made it next.
    fn record_try(&mut self, at: usize, proposal: &Proposal, end: &Finished) {
        self.state.tries_ms += length::ms(end.elapsed);
        let judged = JudgedTry::read(end);
        let trial = self.state.findings[at].trial.clone();
        for (index, finding) in self.state.findings.iter_mut().enumerate() {
            if index != at && !finding.shares_try(&trial, proposal, &self.vocabulary) {
                continue;
            }
            let recurrence = judged.as_ref().map(|it| it.recurrence(&finding.signature));
            let outcome = recurrence.unwrap_or(Recurrence::Undecided);
            observer::note(&format!(
                "try      {} {}: {}",
                finding.signature.id,
                proposal.dimension.as_str(),
                outcome.as_str()
            ));
            finding.tries.push(FindingTry::new(proposal, outcome));
        }
    }
}

impl Series for Explorer<'_> {
    type Key = Work;

    fn next(&mut self, running: &[&Work]) -> Option<(Work, RunRequest)> {
        if self.failure.is_some() {
            return None;
        }
        let (work, trial) = self
            .next_turn(running)
            .or_else(|| self.next_try(running))
            .or_else(|| self.next_trial(running))?;
        let request = self.request(&work, &trial);
        Some((work, request.map_err(|it| self.failure = Some(it)).ok()?))
    }

    fn record(&mut self, work: Work, end: Finished) -> Result<(), Failure> {
        let _ = fs::remove_file(self.file_of(&work));
        if end.was_cut {
            return Ok(());
        }
        if end.exit != Exit::HarnessFailure {
            self.longest_ms = self.longest_ms.max(length::ms(end.elapsed));
        }
        let findings_before = self.state.new_findings();
        match work {
            Work::Search(run, trial) => self.record_trial(*run, trial, &end)?,
            Work::Turn { trial, turn, .. } => {
                self.record_turn(&trial, turn, &end);
                self.recorder.require_healed(&end)?;
            }
            Work::Try(at, proposal) => {
                self.record_try(at, &proposal, &end);
                self.recorder.require_healed(&end)?;
            }
        }
        if self.exploration.stops_at_first && self.state.new_findings() > findings_before {
            self.has_found = true;
            self.pool.stop();
        }
        let (state, vocabulary) = (&self.state, &self.vocabulary);
        self.recorder.write_page_if_due(|campaign| {
            state
                .store(campaign, vocabulary)
                .and_then(|()| campaign.save_plan())
        })
    }

    fn status(&self, running: &[&Work]) -> String {
        let reached = &self.state.knowledge.reached;
        format!(
            "explore: {} runs, {} running; {} states, {} functions; {} findings",
            self.ended(),
            running.len(),
            reached.states.len(),
            reached.functions.len(),
            self.state.findings.len()
        )
    }
}
