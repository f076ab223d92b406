//! A trial with one edit of its scenario. Edits shorten the tries of a finding, and vary a finding that does not recur.
//!
//! These types are stored in `search.json`, so an edit is checked each time that it is applied.

use std::{ops::RangeInclusive, time::Duration};

use harness_core::length;
use harness_workloads::scenario::{FinalPhase, ScenarioFile, WrittenStep};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Trial;
use crate::{
    explore::{
        random::{
            episode::{Episode, EpisodeFault},
            play::ends_stall,
            request::Request,
        },
        vocabulary::{Vocabulary, WIPE},
    },
    steps::step,
};

/// These limits keep an edited run within a few times the length of its original.
const PACES_PERCENT: RangeInclusive<u32> = 10..=400;
const REPEATS: RangeInclusive<usize> = 2..=4;
/// The shortest duration that a fault may have.
const SHORTEST_FAULT: Duration = Duration::from_secs(1);
/// The time between two faults of an added lane, in which the cluster can recover.
const LANE_INTERVAL: &str = "4s";

/// The final phases that only gather evidence for the checkers.
pub const JUDGING_PHASES: [FinalPhase; 4] = [
    FinalPhase::Recover,
    FinalPhase::Settle,
    FinalPhase::Probes,
    FinalPhase::FinalReads,
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditedTrial {
    pub original: Trial,
    pub edit: Edit,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Edit {
    /// Leaves out these phases after the heal.
    Skip(Vec<FinalPhase>),
    Seed(u64),
    /// Scales the waits, and the durations of faults.
    Pace {
        percent: u32,
    },
    /// Runs the steps this many times, or the lanes this many times as long.
    Repeat {
        times: usize,
    },
    /// Adds a fault to a play at the start of a phase, or to a run of lanes as a further lane. Only the findings of earlier
    /// releases have it.
    Fault {
        phase: usize,
        fault: EpisodeFault,
    },
}

impl Trial {
    /// Whether the search has drawn or edited it. A walk of the survey is fixed, and chooses its own final phases.
    pub fn is_drawn(&self) -> bool {
        self.as_walk().is_none()
    }

    #[must_use]
    pub fn edited(&self, edit: Edit) -> Self {
        let original = self.clone();
        Self::Edited(Box::new(EditedTrial { original, edit }))
    }

    /// The trial as it was before [`Edit::Skip`] shortened it.
    pub fn with_all_phases(&self) -> &Self {
        match self {
            Self::Edited(edited) if matches!(edited.edit, Edit::Skip(_)) => &edited.original,
            _ => self,
        }
    }

    #[must_use]
    pub fn with_seed(&self, seed: u64) -> Self {
        match self {
            Self::Play(play) => {
                let mut play = play.clone();
                play.seed = seed;
                Self::Play(play)
            }
            Self::Edited(edited) if matches!(edited.edit, Edit::Seed(_)) => {
                edited.original.with_seed(seed)
            }
            Self::Edited(edited) => edited.original.with_seed(seed).edited(edited.edit.clone()),
            _ => self.edited(Edit::Seed(seed)),
        }
    }
}

impl EditedTrial {
    /// `None` if the original cannot run here, or the edit does not fit it.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        let mut scenario = self.original.scenario(vocabulary)?;
        let description = match &self.edit {
            Edit::Skip(phases) => {
                scenario.skip.extend(phases);
                return Some(scenario);
            }
            Edit::Seed(seed) => {
                let options = &mut scenario.options;
                options.insert("seed".to_owned(), seed.to_string().into());
                return Some(scenario);
            }
            Edit::Pace { percent } => set_pace(&mut scenario, *percent)?,
            Edit::Repeat { times } => repeat(&mut scenario, *times)?,
            Edit::Fault { phase, fault } => add_fault(&mut scenario, *phase, fault, vocabulary)?,
        };
        scenario.title += &format!("; {description}");
        Some(scenario)
    }
}

fn set_pace(scenario: &mut ScenarioFile, percent: u32) -> Option<String> {
    if !PACES_PERCENT.contains(&percent) {
        return None;
    }
    for step in &mut scenario.steps {
        if let Some(wait) = &mut step.wait {
            *wait = scaled(wait, percent, Duration::from_millis(1));
        }
        if let Some(duration) = &mut step.duration {
            *duration = scaled(duration, percent, SHORTEST_FAULT);
        }
    }
    for lane in &mut scenario.lanes {
        for field in ["duration", "interval"] {
            if let Some(Value::String(time)) = lane.get_mut(field) {
                *time = scaled(time, percent, SHORTEST_FAULT);
            }
        }
    }
    Some(format!("all times at {percent} %"))
}

/// Scales a time or a range of times. Any other text, such as a condition to wait for, stays as it is.
fn scaled(text: &str, percent: u32, shortest: Duration) -> String {
    let bounds = text.split("..").map(|bound| {
        let time = length::parse(bound)?.checked_mul(percent)? / 100;
        Some(format!("{}ms", length::ms(time.max(shortest))))
    });
    let bounds: Option<Vec<String>> = bounds.collect();
    bounds.map_or_else(|| text.to_owned(), |bounds| bounds.join(".."))
}

fn repeat(scenario: &mut ScenarioFile, times: usize) -> Option<String> {
    let is_repeated = matches!(&scenario.steps[..], [only] if only.repeat.is_some());
    if !REPEATS.contains(&times) || is_repeated || !scenario.steps.iter().all(can_repeat) {
        return None;
    }
    if scenario.steps.is_empty() {
        let limit = scenario.options.get_mut("time-limit")?;
        let percent = u32::try_from(100 * times).ok()?;
        *limit = scaled(limit.as_str()?, percent, Duration::ZERO).into();
        return Some(format!("{times} times as long"));
    }
    scenario.steps = vec![WrittenStep {
        repeat: Some(times),
        steps: std::mem::take(&mut scenario.steps),
        ..WrittenStep::default()
    }];
    Some(format!("all that {times} times"))
}

/// Whether the step leaves the members and their data as they were, so that an operator may do it again.
fn can_repeat(step: &WrittenStep) -> bool {
    if let Some(fault) = &step.fault {
        return !fault.starts_with(WIPE);
    }
    if step.repeat.is_some() {
        return step.steps.iter().all(can_repeat);
    }
    let harmless = [
        &step.phase,
        &step.wait,
        &step.load,
        &step.send,
        &step.heal,
        &step.transfer,
        &step.assign,
    ];
    harmless.iter().any(|action| action.is_some()) || step.pick.is_some()
}

fn add_fault(
    scenario: &mut ScenarioFile,
    phase: usize,
    fault: &EpisodeFault,
    vocabulary: &Vocabulary,
) -> Option<String> {
    let mut alone = Episode::plain(Request::Idle);
    alone.rounds[0].faults.push(fault.clone());
    // The fault can come at any time, so it must work beside a stall.
    if !vocabulary.offers(&alone) || ends_stall(&fault.kind) || has_wipe(scenario) {
        return None;
    }
    let text = fault.text(&Request::Idle, &vocabulary.nodes);
    let duration = format!("{}ms", fault.duration_ms);
    if scenario.steps.is_empty() {
        scenario.lanes.push(json!({
            "fault": fault.kind,
            "target": fault.target.text(&vocabulary.nodes)?,
            "trigger": fault.cue.trigger(&Request::Idle, &vocabulary.nodes)?,
            "duration": duration,
            "interval": LANE_INTERVAL,
        }));
    } else {
        let steps = scenario.steps.iter().enumerate();
        let (position, _) = steps.filter(|(_, step)| step.phase.is_some()).nth(phase)?;
        let step = step!(fault: text, duration: duration);
        scenario.steps.insert(position + 1, step);
    }
    Some(format!("and {text}"))
}

/// A wipe is always the only fault of its run.
fn has_wipe(scenario: &ScenarioFile) -> bool {
    let of_steps = scenario
        .steps
        .iter()
        .filter_map(|step| step.fault.as_deref());
    let of_lanes = scenario
        .lanes
        .iter()
        .filter_map(|lane| lane["fault"].as_str());
    of_steps
        .chain(of_lanes)
        .any(|fault| fault.starts_with(WIPE))
}
