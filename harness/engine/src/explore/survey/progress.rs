//! How far the survey has come on each side, and which walk is next. It is a part of `search.json`.
//!
//! The base tries only the situations whose outcome there could make a finding: those that a product may refuse, and
//! those that stopped with the change. A situation that has passed could only be worse on the base. One that has stopped
//! is left out if a new signature, which is tried on the base anyway, shows as soon as the stop does.

use std::collections::BTreeMap;

use harness_core::length;
use harness_report::text::one_line;
use serde::{Deserialize, Serialize};

use super::{
    ApiReach, Survey,
    outcome::{Culprits, SituationOutcome, WalkEnd},
    situation::SurveySituation,
    walk::Walk,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SurveyProgress {
    /// Whether a walk was started. Explorations of earlier releases have none.
    pub has_begun: bool,
    /// By the name of the situation.
    pub(super) with_change: BTreeMap<String, TriedSituation>,
    pub(super) on_base: BTreeMap<String, SituationOutcome>,
    /// Without a base: the walk to replay if a finding's short walk does not show it, by the id of its signature.
    pub fallbacks: BTreeMap<String, Walk>,
    /// By the name of a situation that goes through the API.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub api_reach: BTreeMap<String, ApiReach>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TriedSituation {
    pub outcome: SituationOutcome,
    /// The ids of the signatures that belong to it.
    pub signatures: Vec<String>,
    /// Those of its signatures that may as well belong to a neighbouring situation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_signatures: Vec<String>,
    /// Whether one of its signatures is no known defect, and shows without the final phases.
    pub has_new_signature: bool,
    /// Why it was not completed, for a person.
    pub why: Option<String>,
    /// Whether it has stopped at an assertion or a command of its check, which is no refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_at_assertion: bool,
    /// The number of its walk among the exploration's runs.
    pub run: usize,
    pub duration_ms: u64,
}

impl SurveyProgress {
    pub fn is_tried(&self, situation: &SurveySituation) -> bool {
        self.with_change.contains_key(&situation.name())
    }

    /// The number of the run that has made this walk through the API with the change.
    pub fn run_through_api(&self, survey: &Survey, walk: &Walk) -> Option<usize> {
        let name = walk.situations.first()?.name();
        Some(self.with_change.get(survey.of_api.get(&name)?)?.run)
    }

    /// The next walk with the change.
    pub fn next_walk(&self, survey: &Survey, running: &[&Walk]) -> Option<Walk> {
        first_walk(survey.groups.iter(), running, |it| !self.is_tried(it))
    }

    /// The same for the base. A group gets its turn once the change has finished it.
    pub fn next_walk_on_base(&self, survey: &Survey, running: &[&Walk]) -> Option<Walk> {
        let groups = survey.groups.iter();
        let finished = groups.filter(|group| group.iter().all(|it| self.is_tried(it)));
        first_walk(finished, running, |it| self.awaits_base(survey, it))
    }

    /// A walk on the base that waits for no other: its situations have stopped with the change, although a sound product
    /// completes them, or they have run changed lines on their way through the API.
    pub fn urgent_walk_on_base(&self, survey: &Survey, running: &[&Walk]) -> Option<Walk> {
        let is_urgent = |it: &SurveySituation| {
            self.awaits_base(survey, it)
                && !survey.refusable.contains(&it.name())
                && self.api_reach.get(&it.name()) != Some(&ApiReach::Nowhere)
        };
        let mut walk = first_walk(survey.groups.iter(), running, is_urgent)?;
        walk.focus = self
            .api_reach
            .get(&walk.situations[0].name())
            .and_then(ApiReach::focus);
        Some(walk)
    }

    /// Whether the base has yet to try a situation that could differ there.
    pub(super) fn awaits_base(&self, survey: &Survey, situation: &SurveySituation) -> bool {
        let name = situation.name();
        let could_differ = self
            .with_change
            .get(&name)
            .is_some_and(|tried| match tried.outcome {
                _ if survey.of_api.contains(&name) => true,
                _ if tried.has_new_signature => false,
                SituationOutcome::Completed => survey.refusable.contains(&name),
                SituationOutcome::Stopped { .. } => true,
                SituationOutcome::NotReached => false,
            });
        could_differ && !self.on_base.contains_key(&name)
    }

    /// Records the situations that a walk with the change has begun. A situation that was cut short by the end of the
    /// survey's time stays untried.
    pub fn record(&mut self, walk: &Walk, end: &WalkEnd, run: &WalkRun<'_>) {
        for (index, (situation, ended)) in walk.situations.iter().zip(&end.situations).enumerate() {
            if ended.outcome == SituationOutcome::NotReached && run.is_out_of_time {
                continue;
            }
            let own = end
                .signatures
                .iter()
                .filter(|(_, culprits)| culprits.contains(index));
            let shared = own
                .clone()
                .filter(|(_, culprits)| matches!(culprits, Culprits::OneOf(_)));
            let signatures: Vec<String> = own.map(|(signature, _)| signature.id.clone()).collect();
            let span_ns = ended.span_ns.end.saturating_sub(ended.span_ns.start);
            let tried = TriedSituation {
                outcome: ended.outcome,
                has_new_signature: signatures.iter().any(|id| run.new_signatures.contains(id)),
                signatures,
                shared_signatures: shared.map(|(signature, _)| signature.id.clone()).collect(),
                why: ended.last_step.clone(),
                is_at_assertion: ended.is_at_assertion,
                run: run.number,
                duration_ms: length::ms(std::time::Duration::from_nanos(span_ns)),
            };
            self.with_change.insert(situation.name(), tried);
        }
    }

    /// Gives up a walk whose run has no record of any step. Another cluster would hardly fare better.
    pub fn record_failure(&mut self, walk: &Walk, run: usize, why: &str) {
        for situation in &walk.situations {
            let tried = TriedSituation {
                outcome: SituationOutcome::NotReached,
                signatures: Vec::new(),
                shared_signatures: Vec::new(),
                has_new_signature: false,
                why: Some(one_line(why)),
                is_at_assertion: false,
                run,
                duration_ms: 0,
            };
            self.with_change.insert(situation.name(), tried);
        }
    }

    /// Records a walk on the base. Without an `end`, its situations count as not reached. Returns, for each situation
    /// whose outcome is a finding, the walks that repeat that finding.
    pub fn record_base(
        &mut self,
        survey: &Survey,
        walk: &Walk,
        end: Option<&WalkEnd>,
    ) -> Vec<Vec<Walk>> {
        let Some(end) = end else {
            let names = walk.situations.iter().map(SurveySituation::name);
            self.on_base
                .extend(names.map(|name| (name, SituationOutcome::NotReached)));
            return Vec::new();
        };
        let mut differences = Vec::new();
        for (index, (situation, ended)) in walk.situations.iter().zip(&end.situations).enumerate() {
            self.on_base.insert(situation.name(), ended.outcome);
            let mut signatures = end.signatures.iter();
            let has_breached = signatures.any(|(_, culprits)| culprits.contains(index));
            if let Some(tried) = self.with_change.get(&situation.name())
                && is_finding(tried.outcome, ended.outcome, has_breached)
            {
                differences.push(self.repetitions(survey, situation, tried));
            }
        }
        differences
    }

    /// The short walk of a difference, which ends with its steps, and the walk with the change up to its situation.
    fn repetitions(
        &self,
        survey: &Survey,
        situation: &SurveySituation,
        tried: &TriedSituation,
    ) -> Vec<Walk> {
        let is_of_same_run = |other: &&SurveySituation| {
            let other = self.with_change.get(&other.name());
            other.is_some_and(|other| other.run == tried.run)
        };
        let earlier = survey.situations().take_while(|other| *other != situation);
        let situations = earlier.filter(is_of_same_run).chain([situation]);
        let mut walk = Walk::of_survey(situations.cloned().collect());
        walk.difference = Some(tried.outcome);
        let count = walk.situations.len();
        let mut walks = walk.repetitions(Some(count - 1), count);
        walks.iter_mut().for_each(Walk::leave_out_final_phases);
        walks
    }

    /// Adds what another shard has tried.
    pub fn merge(&mut self, other: Self) {
        self.has_begun |= other.has_begun;
        self.with_change.extend(other.with_change);
        self.on_base.extend(other.on_base);
        self.fallbacks.extend(other.fallbacks);
        self.api_reach.extend(other.api_reach);
    }
}

/// The run of a walk with the change.
pub struct WalkRun<'a> {
    pub number: usize,
    /// The ids of its signatures that are no known defects, and that show without the final phases.
    pub new_signatures: &'a [String],
    /// Whether the survey's time has ended meanwhile, or the exploration was interrupted.
    pub is_out_of_time: bool,
}

/// Whether two outcomes of a situation differ in a way that the change has to answer for. It has not, if it merely
/// completes a situation in which the base goes wrong. A request that the base refuses is another matter.
fn is_finding(
    with_change: SituationOutcome,
    on_base: SituationOutcome,
    has_base_breached: bool,
) -> bool {
    let is_base_sound = on_base.is_refusal() && !has_base_breached;
    match (with_change, on_base) {
        (SituationOutcome::NotReached, _) | (_, SituationOutcome::NotReached) => false,
        (SituationOutcome::Completed, _) => is_base_sound,
        (_, SituationOutcome::Completed) => true,
        _ => with_change != on_base && is_base_sound,
    }
}

/// The wanted situations of the first group that has some, and of which no walk is running.
fn first_walk<'a>(
    groups: impl Iterator<Item = &'a Vec<SurveySituation>>,
    running: &[&Walk],
    is_wanted: impl Fn(&SurveySituation) -> bool,
) -> Option<Walk> {
    let idle = groups.filter(|group| !is_walked(group, running));
    idle.map(|group| selection(group, &is_wanted))
        .find(|walk| !walk.situations.is_empty())
}

fn is_walked(group: &[SurveySituation], running: &[&Walk]) -> bool {
    let mut firsts = running.iter().filter_map(|walk| walk.situations.first());
    firsts.any(|first| group.contains(first))
}

fn selection(group: &[SurveySituation], is_wanted: impl Fn(&SurveySituation) -> bool) -> Walk {
    let wanted = group.iter().filter(|situation| is_wanted(situation));
    Walk::of_survey(wanted.cloned().collect())
}
