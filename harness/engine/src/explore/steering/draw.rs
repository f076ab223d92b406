//! Draws a trial that aims at the changed lines.
//!
//! A `try_` function returns `None` if its draws lead to nothing usable, and the caller then draws again.

use std::cmp::Reverse;

use harness_core::campaign::{
    exploration::RunKind,
    lines::{ChangedLines, LineState},
};
use rand::{Rng, seq::IndexedRandom as _};

use super::{
    KeptRun, Steering,
    features::{self, Features},
};
use crate::explore::{
    draw::Drawing,
    draw_play::PlayDrawing,
    edit::Edit,
    episode::{DrawnChange, Episode},
    knowledge::Knowledge,
    trial::Trial,
    vocabulary::Vocabulary,
    weights::{Weights, draw_weighted},
};

/// The share of the runs that try something untried, while no changed line has run, and while some have not.
const CHANCE_OF_UNTRIED_IF_NONE_RAN: f64 = 0.6;
const CHANCE_OF_UNTRIED: f64 = 0.25;
/// The share of the other runs that is made for a line. If every run reaches every line, the ordinary search tests the
/// change well, so it keeps more of the time.
const CHANCE_OF_AIM: f64 = 0.7;
const CHANCE_OF_AIM_IF_COMMON: f64 = 0.3;

/// The best trial is chosen among this many fresh ones.
const CANDIDATES: usize = 24;
/// If no candidate has anything that a line needs, further ones are drawn, up to this many times in all.
const MAX_BATCHES: usize = 10;
/// After this many unusable draws in a row, the run goes to the ordinary search.
const MAX_ATTEMPTS: usize = 50;
/// A play is not edited more often than this, which leaves room for a fault in the recovery from an added fault.
const MAX_EDITS: usize = 2;
/// The turn of a run of lanes decides its workload. This many turns cover all workloads of any system.
const LANE_TURNS: usize = 64;
const PACES_PERCENT: [u32; 3] = [30, 100, 200];
/// A failing run is varied less, because most of its variations fail in the same way.
const WEIGHT_OF_FAILING: f64 = 0.2;

/// What a steered run does for its line.
#[derive(Clone, Copy)]
enum Aim {
    /// A kept run with a further fault at the line or its function.
    Fault,
    /// A fresh run with the kind, the settings and the faults that the runs of the line have in common.
    Alike,
    /// A kept run in another setting, or at another pace.
    Circumstances,
}

const AIM_WEIGHTS: &Weights<Aim> = &[(Aim::Fault, 5), (Aim::Alike, 3), (Aim::Circumstances, 2)];

/// The state of drawing one steered trial.
pub struct SteeredDrawing<'a, R> {
    pub vocabulary: &'a Vocabulary,
    pub knowledge: &'a mut Knowledge,
    /// The drawing counts here how many runs were made for each line.
    pub steering: &'a mut Steering,
    /// The kinds of runs that may be drawn.
    pub kinds: &'a [RunKind],
    pub run_seed: u64,
    pub rng: R,
}

impl<R: Rng> SteeredDrawing<'_, R> {
    /// `None` if this run belongs to the ordinary search.
    pub fn draw(&mut self, changed: &ChangedLines) -> Option<Trial> {
        let chance_of_untried = match changed.count(LineState::NeverRan) {
            0 => 0.0,
            _ if changed.has_none_run() => CHANCE_OF_UNTRIED_IF_NONE_RAN,
            _ => CHANCE_OF_UNTRIED,
        };
        if self.rng.random_bool(chance_of_untried) {
            return self.least_tried();
        }
        let mut lines = self.steering.lines.keys();
        let chance_of_aim = if lines.all(|line| self.steering.is_common(line)) {
            CHANCE_OF_AIM_IF_COMMON
        } else {
            CHANCE_OF_AIM
        };
        if !self.rng.random_bool(chance_of_aim) {
            return None;
        }
        let line = self.draw_line()?;
        let trial = (0..MAX_ATTEMPTS).find_map(|_| self.try_aim(&line))?;
        let record = self.steering.lines.get_mut(&line)?;
        record.tried = record.tried.saturating_add(1);
        Some(trial)
    }

    /// Lines that few runs have reached come first, and each run that is made for a line makes room for the others.
    fn draw_line(&mut self) -> Option<String> {
        let lines = Vec::from_iter(&self.steering.lines);
        let chosen = lines.choose_weighted(&mut self.rng, |(_, record)| {
            1.0 / (f64::from(record.runs.max(1)) * (1.0 + f64::from(record.tried)).sqrt())
        });
        chosen.ok().map(|(line, _)| (*line).clone())
    }

    fn draw_kept(&mut self, line: &str) -> Option<KeptRun> {
        let kept = Vec::from_iter(self.steering.kept.iter().filter(|kept| kept.reaches(line)));
        let chosen = kept.choose_weighted(&mut self.rng, |kept| {
            if kept.is_failing {
                WEIGHT_OF_FAILING
            } else {
                1.0
            }
        });
        chosen.ok().map(|kept| (*kept).clone())
    }

    fn try_aim(&mut self, line: &str) -> Option<Trial> {
        let trial = match (
            draw_weighted(AIM_WEIGHTS, &mut self.rng),
            self.draw_kept(line),
        ) {
            (Aim::Fault, Some(kept)) => self.try_fault(&kept, line)?,
            (Aim::Circumstances, Some(kept)) => self.try_other_circumstances(&kept.trial)?,
            (_, kept) => return self.most_alike(line, kept.map(|kept| kept.trial.kind())),
        };
        let is_new = self.steering.kept.iter().all(|kept| kept.trial != trial);
        // The nodes of an upgrade begin with the other build, in which no trigger can wait for a changed line.
        let is_upgrade = trial
            .scenario(self.vocabulary)?
            .options
            .contains_key("upgrade-from");
        let can_run = trial.edits() <= MAX_EDITS && !is_upgrade;
        (is_new && can_run).then_some(trial)
    }

    fn try_fault(&mut self, kept: &KeptRun, line: &str) -> Option<Trial> {
        let targets = Vec::from_iter(kept.targets.iter().filter(|target| target.line == line));
        let target = *targets.choose(&mut self.rng)?;
        let point = target.points.choose(&mut self.rng)?;
        let steps = kept.trial.scenario(self.vocabulary)?.steps;
        let phases = steps.iter().filter(|step| step.phase.is_some()).count();
        let any_phase = self.rng.random_range(0..phases.max(1));
        let phase = target.phase.unwrap_or(any_phase);

        let Trial::Episode(episode) = &kept.trial else {
            let plain = Episode::plain(DrawnChange::Idle);
            let fault = self.episodes().try_fault_at(&plain, point)?;
            let play = kept.trial.with_seed(self.run_seed);
            return Some(play.edited(Edit::Fault { phase, fault }));
        };
        let fault = self.episodes().try_fault_at(episode, point)?;
        let mut episode = episode.clone();
        episode.rounds.get_mut(phase)?.faults.push(fault);
        // The change of this round can now fail, and later rounds may rely on its success.
        if !self.vocabulary.offers(&episode) {
            episode.rounds.truncate(phase + 1);
        }
        Some(Trial::Episode(episode))
    }

    fn try_other_circumstances(&mut self, trial: &Trial) -> Option<Trial> {
        if let Trial::Episode(episode) = trial {
            let varied = self.episodes().try_change_setting(episode.clone());
            return varied.map(Trial::Episode);
        }
        let play = trial.with_seed(self.run_seed);
        Some(match *PACES_PERCENT.choose(&mut self.rng)? {
            100 => play,
            percent => play.edited(Edit::Pace { percent }),
        })
    }

    /// `kind` is that of a kept run that reached the line, if there is one.
    fn most_alike(&mut self, line: &str, kind: Option<RunKind>) -> Option<Trial> {
        let needs = self.steering.lines.get(line)?.needs.clone();
        let likeness = |(_, features): &(Trial, Features)| features.intersection(&needs).count();
        let mut candidates = Vec::new();
        for _ in 0..MAX_BATCHES {
            candidates.extend(self.candidates(kind));
            if needs.is_empty() || candidates.iter().any(|one| likeness(one) > 0) {
                break;
            }
        }
        let best = candidates.into_iter().max_by_key(likeness);
        best.map(|(trial, _)| trial)
    }

    /// The trial with the most untried features, or else with the feature that was tried least.
    fn least_tried(&mut self) -> Option<Trial> {
        let candidates = self.candidates(None);
        let tried = &self.steering.features;
        let best = candidates.into_iter().min_by_key(|(_, features)| {
            let runs = features
                .iter()
                .map(|one| tried.get(one).copied().unwrap_or(0));
            let untried = runs.clone().filter(|runs| *runs == 0).count();
            (Reverse(untried), runs.min())
        });
        best.map(|(trial, _)| trial)
    }

    fn candidates(&mut self, kind: Option<RunKind>) -> Vec<(Trial, Features)> {
        let candidates = (0..CANDIDATES).filter_map(|_| {
            let kind = kind.or_else(|| self.kinds.choose(&mut self.rng).copied())?;
            let trial = self.fresh(kind);
            let features = features::of_scenario(&trial.scenario(self.vocabulary)?);
            Some((trial, features))
        });
        candidates.collect()
    }

    fn fresh(&mut self, kind: RunKind) -> Trial {
        if !matches!(kind, RunKind::Plays | RunKind::Lanes) {
            // Most candidates never run, so none may take the one turn of the rolling upgrade.
            let had_upgrade = std::mem::replace(&mut self.knowledge.has_drawn_upgrade, true);
            let episode = self.episodes().random();
            self.knowledge.has_drawn_upgrade = had_upgrade;
            return Trial::Episode(episode);
        }
        let turn = self.rng.random_range(0..LANE_TURNS);
        let classes = &self.knowledge.file_classes;
        let drawing = PlayDrawing::new(self.vocabulary, classes, self.run_seed, &mut self.rng);
        Trial::Play(if kind == RunKind::Lanes {
            drawing.lanes(turn)
        } else {
            drawing.play()
        })
    }

    fn episodes(&mut self) -> Drawing<'_, &mut R> {
        Drawing {
            vocabulary: self.vocabulary,
            knowledge: self.knowledge,
            rng: &mut self.rng,
        }
    }
}
