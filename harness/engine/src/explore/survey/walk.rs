//! A walk: one run that takes one cluster through situations of the survey.
//!
//! A walk may come from the file of another exploration. It becomes a scenario only if this survey has its situations.

use harness_core::{
    history::Outcome,
    signature::{ID_DIGITS, Signature},
};
use harness_workloads::{
    api,
    membership::digest,
    scenario::{Condition, Expected, FinalPhase, ScenarioFile},
    workload::{membership::data, set},
};
use serde::{Deserialize, Serialize};

use super::{
    applicability::Candidate,
    focus::ApiFocus,
    outcome::{SituationOutcome, Stage},
    situation::SurveySituation,
    steps::{self, WalkScript},
};
use crate::{
    explore::{
        random::play::is_option_of_membership, trial::edit::JUDGING_PHASES, vocabulary::Vocabulary,
    },
    recorded::node_names,
    request::OptionMap,
};

/// The kind of the signature of an outcome that differs from the base's. No checker makes that signature.
const DIFFERENCE: &str = "outcome-differs";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Walk {
    /// They all have the same setting.
    pub situations: Vec<SurveySituation>,
    pub purpose: WalkPurpose,
    /// Set if the walk repeats a difference from the base: the outcome of its last situation with the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub difference: Option<SituationOutcome>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub focus: Option<ApiFocus>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WalkPurpose {
    /// It tries its situations for the first time.
    Survey,
    /// It repeats a finding with only the finding's situation. It leaves out the final probes, to end sooner.
    Short,
    /// As [`Self::Short`], for a finding that needs no final phase. Those wait minutes for a member that is damaged.
    Shortest,
    /// It repeats a finding with all final phases. Usually it has all that the finding's cluster went through, in case
    /// the short walk does not show it.
    Fallback,
}

impl Walk {
    pub fn of_survey(situations: Vec<SurveySituation>) -> Self {
        Self {
            situations,
            purpose: WalkPurpose::Survey,
            difference: None,
            focus: None,
        }
    }

    pub fn has_plain_setting(&self) -> bool {
        let mut situations = self.situations.iter();
        situations.all(|situation| situation.at.setting.is_empty())
    }

    /// The short walk of its first situation.
    pub fn only_first(mut self) -> Self {
        self.situations.truncate(1);
        self.purpose = WalkPurpose::Short;
        self
    }

    /// Lets a short walk end with its steps.
    pub fn leave_out_final_phases(&mut self) {
        if self.purpose == WalkPurpose::Short {
            self.purpose = WalkPurpose::Shortest;
        }
    }

    /// Lets a short walk have all final phases.
    pub fn keep_probes(&mut self) {
        self.purpose = WalkPurpose::Fallback;
    }

    /// The walks that repeat a finding, in the order in which to try them. `culprit` is the index of the situation
    /// that the finding is attributed to, and the first `begun` situations were begun.
    pub fn repetitions(&self, culprit: Option<usize>, begun: usize) -> Vec<Self> {
        let walk = |situations: &[SurveySituation], purpose| Self {
            situations: situations.to_vec(),
            purpose,
            difference: self.difference,
            focus: self.focus.clone(),
        };
        let short = culprit.map(|index| walk(&self.situations[index..=index], WalkPurpose::Short));
        let all = &self.situations[..begun.clamp(1, self.situations.len())];
        short
            .into_iter()
            .chain([walk(all, WalkPurpose::Fallback)])
            .collect()
    }

    /// The walks that repeat a finding of a walk through the API: only its stage and kind, and then all.
    pub fn focused(&self, focus: ApiFocus) -> Vec<Self> {
        let whole = ApiFocus {
            origin: None,
            ..focus.clone()
        };
        let walk = |focus, purpose| Self {
            purpose,
            focus: Some(focus),
            ..self.clone()
        };
        vec![
            walk(focus, WalkPurpose::Short),
            walk(whole, WalkPurpose::Fallback),
        ]
    }

    /// Whether only a comparison of one run with one on the base has made it a finding.
    pub fn repeats_difference(&self) -> bool {
        self.difference.is_some()
            || self
                .focus
                .as_ref()
                .is_some_and(|focus| focus.expect.is_some())
    }

    /// A short walk with its situation several times, for a failure that comes by chance. `None` if the situation
    /// cannot follow itself, or if the finding is that the base refuses it.
    pub fn repeated(&self, times: usize, vocabulary: &Vocabulary) -> Option<Self> {
        let [only] = &self.situations[..] else {
            return None;
        };
        let can_follow_itself = only.can_follow_itself(vocabulary.catalog.named(&only.check)?);
        let is_accepted = self.difference == Some(SituationOutcome::Completed);
        (can_follow_itself && !is_accepted).then(|| Self {
            situations: vec![only.clone(); times],
            ..self.clone()
        })
    }

    /// Whether the situation at this index is the last one, or a repetition of it.
    pub(super) fn is_like_last(&self, index: usize) -> bool {
        self.situations.get(index) == self.situations.last()
    }

    /// `None` if the walk is empty, mixes settings, or has a situation that does not apply here.
    fn candidates<'a>(&'a self, vocabulary: &'a Vocabulary) -> Option<Vec<Candidate<'a>>> {
        let setting = &self.situations.first()?.at.setting;
        let candidate = |situation: &'a SurveySituation| {
            let candidate = Candidate::applying(situation, vocabulary).ok();
            candidate.filter(|_| situation.at.setting == *setting)
        };
        self.situations.iter().map(candidate).collect()
    }

    /// The names of the walk's nodes. The last is the canary, unless the members are fixed.
    fn nodes(&self, vocabulary: &Vocabulary) -> Vec<String> {
        let candidates = self.candidates(vocabulary).unwrap_or_default();
        match candidates.iter().map(Candidate::needed_nodes).max() {
            Some(count) if count > vocabulary.all_nodes.len() => node_names(count),
            _ => vocabulary.all_nodes.clone(),
        }
    }

    pub(super) fn script(&self, vocabulary: &Vocabulary) -> Option<WalkScript> {
        Some(WalkScript {
            steps: steps::write(self, &self.candidates(vocabulary)?, vocabulary),
            nodes: self.nodes(vocabulary),
        })
    }

    /// The options of its run. `first` is its first situation.
    pub(super) fn options(&self, first: &Candidate<'_>, vocabulary: &Vocabulary) -> OptionMap {
        let plain = vocabulary.settings.first();
        let mut options = plain.map(|plain| plain.options.clone()).unwrap_or_default();
        options.extend(first.setting.options.clone());
        for candidate in self.candidates(vocabulary).unwrap_or_default() {
            options.extend(candidate.check.options.clone());
        }
        if first.has_changes() {
            options.insert("initial".to_owned(), first.situation.at.members.into());
        } else if vocabulary.has_changes {
            options.retain(|name, _| !is_option_of_membership(name));
            options.insert("workload".to_owned(), set::DESCRIPTOR.name.into());
        }
        if first.check.sends_to_api() {
            let option = if first.has_changes() {
                data::OPTION
            } else {
                "workload"
            };
            options.insert(option.to_owned(), api::DESCRIPTOR.name.into());
            self.focus
                .iter()
                .for_each(|focus| focus.add_options(&mut options));
        }
        let nodes = self.nodes(vocabulary).len();
        if nodes > vocabulary.all_nodes.len() {
            options.insert("nodes".to_owned(), nodes.into());
        }
        options
    }

    /// The walk as a scenario. It has a condition only if it repeats a difference. `None` if it cannot run here.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        let (script, candidates) = (self.script(vocabulary)?, self.candidates(vocabulary)?);
        let first = candidates.first()?;
        let (options, has_changes) = (self.options(first, vocabulary), first.has_changes());
        let mut skip = match self.purpose {
            WalkPurpose::Shortest => JUDGING_PHASES.to_vec(),
            WalkPurpose::Short if has_changes => vec![FinalPhase::Probes],
            _ => Vec::new(),
        };
        // That phase repeats a failed procedure for minutes, and a difference shows in the steps.
        let is_of_steps = self.purpose == WalkPurpose::Shortest && self.difference.is_some();
        let of_checks = candidates
            .iter()
            .flat_map(|candidate| candidate.check.skip.clone());
        for phase in of_checks.chain(is_of_steps.then_some(FinalPhase::Finish)) {
            if !skip.contains(&phase) {
                skip.push(phase);
            }
        }
        Some(ScenarioFile {
            title: self.title(),
            options,
            steps: script.steps.into_iter().map(|step| step.written).collect(),
            skip,
            reproduced: Vec::from_iter(self.difference.map(condition)),
            ..ScenarioFile::default()
        })
    }

    fn title(&self) -> String {
        match &self.situations[..] {
            [first, .., last] if first == last => {
                format!("survey: {}, {} times", first.name(), self.situations.len())
            }
            [first, .., last] => format!(
                "survey: {} situations, from {} to {}",
                self.situations.len(),
                first.name(),
                last.name()
            ),
            [only] => format!("survey: {}", only.name()),
            [] => "survey".to_owned(),
        }
    }

    /// The signature of the difference that the walk repeats. Like that of a cluster that does not form, it has no
    /// checker.
    pub fn signature_of_difference(&self, system: &str) -> Option<Signature> {
        let (name, outcome) = (self.situations.last()?.name(), self.difference?);
        let detail = format!("{name} {}", outcome.key());
        let mut id = digest(&[system, DIFFERENCE, &detail].join("\n"));
        id.truncate(ID_DIGITS);
        Some(Signature {
            id,
            words: format!("{name} differs from the base: {}", outcome.words()),
            system: system.to_owned(),
            kind: DIFFERENCE.to_owned(),
            detail: Some(detail),
            ..Signature::default()
        })
    }
}

/// Holds if the last situation has this outcome. Its steps are named after their stage.
fn condition(outcome: SituationOutcome) -> Condition {
    let (stage, answer) = match outcome {
        SituationOutcome::Stopped { stage, answer } => (stage, answer),
        SituationOutcome::Completed | SituationOutcome::NotReached => (Stage::Request, Outcome::Ok),
    };
    Condition {
        step: Some(stage.as_str().to_owned()),
        outcome: Some(match answer {
            Outcome::Ok => Expected::Ok,
            Outcome::Fail => Expected::Fail,
            Outcome::Info => Expected::Info,
        }),
        ..Condition::default()
    }
}
