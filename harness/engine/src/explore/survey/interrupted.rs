//! A check with a fault in the middle of one of its steps. The search draws these for the checks that are no tours.
//!
//! The run ends with that step, whatever its outcome is. The later ones may rely on its success: a join wipes its node,
//! which an operator would not do to one whose removal has failed.

use harness_workloads::{
    check::CheckOrigin,
    scenario::{Expected, ScenarioFile, WrittenStep},
};
use rand::{Rng, seq::IndexedRandom as _};
use serde::{Deserialize, Serialize};

use super::{Survey, outcome::Stage, situation::SurveySituation, steps::WalkStep, walk::Walk};
use crate::{
    explore::{
        random::{
            draw::Drawing,
            episode::{Cue, Episode, EpisodeFault},
            request::Request,
            writer::LINGER_MS,
        },
        vocabulary::{MAX_DELAY_MS, Vocabulary, is_write_error, procedure::NamedProcedure},
    },
    steps::{step, wait},
};

/// The name of the interrupted step, unless it has one.
const REQUEST: &str = "interrupted";
/// After this many unusable draws in a row, the run goes to the ordinary search.
const MAX_ATTEMPTS: usize = 200;

/// It is stored in `search.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InterruptedCheck {
    pub situation: SurveySituation,
    /// The position of the step among the requests of the check.
    pub request: usize,
    /// The time from the start of that step to the fault.
    pub delay_ms: u64,
    pub fault: EpisodeFault,
}

impl Survey {
    /// The situations that the search interrupts: those that `--only` names, or else those of the user's checks. A tour is
    /// among the search's procedures already.
    pub fn to_interrupt(&self, vocabulary: &Vocabulary) -> Vec<SurveySituation> {
        let is_wanted = |situation: &&SurveySituation| {
            let check = vocabulary.catalog.named(&situation.check);
            let is_of_user =
                check.is_some_and(|it| it.origin == CheckOrigin::User && !it.is_tour());
            let is_given = !vocabulary.only_situations.is_empty();
            (is_given || (is_of_user && vocabulary.given_change.is_none()))
                && !requests_of(situation, vocabulary).is_empty()
        };
        self.situations().filter(is_wanted).cloned().collect()
    }
}

impl InterruptedCheck {
    /// `None` if there is no situation, or the search has no fault for it.
    pub fn draw(
        situations: &[SurveySituation],
        drawing: &mut Drawing<'_, impl Rng>,
    ) -> Option<Self> {
        (0..MAX_ATTEMPTS).find_map(|_| {
            let situation = situations.choose(&mut drawing.rng)?.clone();
            let requests = requests_of(&situation, drawing.vocabulary).len();
            let drawn = Self {
                situation,
                request: drawing.rng.random_range(0..requests.max(1)),
                delay_ms: drawing.draw_delay_ms(),
                fault: drawing.try_timed_fault(&Episode::default(), &Request::Idle)?,
            };
            drawn.scenario(drawing.vocabulary).map(|_| drawn)
        })
    }

    /// `None` if it cannot run on this system and lab.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        let mut alone = Episode::plain(Request::Idle);
        alone.rounds[0].faults.push(self.fault.clone());
        // A write error needs a restart afterwards, which only an episode makes.
        let is_plain = self.fault.cue == Cue::Before && !is_write_error(&self.fault.kind);
        if !vocabulary.offers(&alone) || !is_plain || self.delay_ms > MAX_DELAY_MS {
            return None;
        }
        let position = *requests_of(&self.situation, vocabulary).get(self.request)?;
        let mut scenario = Walk::of_survey(vec![self.situation.clone()]).scenario(vocabulary)?;
        scenario.steps.truncate(position + 1);
        let request = WrittenStep {
            expect: Some(Expected::Any),
            ..scenario.steps.pop()?.without_assertion()
        };
        let name = request.r#as.clone().unwrap_or_else(|| REQUEST.to_owned());
        let fault = self.fault.text(&Request::Idle, &vocabulary.nodes);
        scenario.title = format!(
            "{} with {fault}, {} ms into its request {}",
            self.situation.name(),
            self.delay_ms,
            self.request + 1
        );
        scenario.steps.extend([
            WrittenStep {
                background: true,
                r#as: Some(name.clone()),
                ..request
            },
            wait(self.delay_ms),
            WrittenStep {
                // Its node may be down already, or no member.
                optional: true,
                ..step!(fault: fault, duration: format!("{}ms", self.fault.duration_ms))
            },
            wait(self.fault.duration_ms + LINGER_MS),
            step!(heal: "all"),
            step!(r#await: name),
        ]);
        Some(scenario)
    }
}

/// The positions of the steps that ask something of the product, in the scenario of this situation.
fn requests_of(situation: &SurveySituation, vocabulary: &Vocabulary) -> Vec<usize> {
    let is_request = |step: &WalkStep| {
        let it = &step.written;
        let actions = [
            &it.ask,
            &it.shell,
            &it.send,
            &it.join,
            &it.remove,
            &it.transfer,
            &it.assign,
        ];
        let has_action =
            actions.iter().any(|action| action.is_some()) || NamedProcedure::of_step(it).is_some();
        step.stage == Stage::Request && has_action
    };
    let script = Walk::of_survey(vec![situation.clone()]).script(vocabulary);
    let steps = script.iter().flat_map(|script| &script.steps).enumerate();
    steps
        .filter(|(_, step)| is_request(step))
        .map(|(position, _)| position)
        .collect()
}
