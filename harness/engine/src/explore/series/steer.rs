//! With `--base`: lets the changed lines steer the search.

use harness_core::{
    campaign::{
        exploration::{RunKind, Strategy},
        lines::ChangedLines,
    },
    seed::Seed,
};
use harness_run::load::LoadedRun;

use super::Explorer;
use crate::explore::{
    episode::Episode,
    steering::{draw::SteeredDrawing, features, targets},
    trial::Trial,
};

const DRAWN_KINDS: [RunKind; 3] = [RunKind::Episodes, RunKind::Plays, RunKind::Lanes];

impl Explorer<'_> {
    /// With the runs that have reached each line so far. `None` without a base.
    pub(super) fn changed_lines(&self) -> Option<&ChangedLines> {
        let exploration = self.recorder.campaign.plan.exploration.as_ref()?;
        exploration.base.as_ref()?.lines.as_ref()
    }

    /// A trial that aims at the changed lines, or else the one that `draw_ordinary` gives.
    pub(super) fn draw_steered(
        &mut self,
        run_seed: u64,
        draw_ordinary: impl FnOnce(&mut Self) -> Trial,
    ) -> Trial {
        let is_guided = self.exploration.strategy == Strategy::Guided;
        let Some(changed) = self.changed_lines().filter(|_| is_guided).cloned() else {
            return draw_ordinary(self);
        };
        let wanted = &self.exploration.kinds;
        let mut kinds = DRAWN_KINDS.to_vec();
        kinds.retain(|kind| wanted.is_empty() || wanted.contains(kind));
        let stream = Seed(self.exploration.seed).stream("explore/steering");
        let mut drawing = SteeredDrawing {
            vocabulary: &self.vocabulary,
            knowledge: &mut self.state.knowledge,
            steering: &mut self.state.steering,
            kinds: &kinds,
            run_seed,
            rng: stream.draw(self.next_number as u64),
        };
        let steered = drawing.draw(&changed);
        let is_steered = steered.is_some();
        let trial = steered.unwrap_or_else(|| draw_ordinary(self));
        let scenario = trial.scenario(&self.vocabulary).unwrap_or_default();
        let features = features::of_scenario(&scenario);
        let steering = &mut self.state.steering;
        steering.record_start(self.next_number, features, is_steered);
        trial
    }

    /// `effective` is the run's episode without the faults that took no effect, as its feedback has it.
    pub(super) fn learn_lines(&mut self, trial: &Trial, effective: &Episode, run: &LoadedRun) {
        let happened = match trial {
            Trial::Episode(_) if self.vocabulary.offers(effective) => {
                Trial::Episode(effective.clone())
            }
            _ => trial.clone(),
        };
        let read = self.changed_lines().and_then(|changed| {
            let scenario = happened.scenario(&self.vocabulary)?;
            targets::read(&happened, &scenario, run, changed)
        });
        if let Some(lines) = read {
            self.state.steering.learn(lines);
        }
    }
}
