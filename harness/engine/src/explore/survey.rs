//! The survey: the situations of all checks, which an exploration tries before it draws anything.
//! `harness/manual/checks.md` is the manual.
//!
//! ```text
//! checks ──► list ──► walk ──► steps ──► run ──► outcome ──► progress ──► report
//!                                         └────► lesson ──► knowledge
//! ```
//!
//! 1. A situation is one check on a cluster of one size, in one state. It needs nothing but a settled cluster of that
//!    size, so it can run alone as well as after any other situation.
//! 2. A walk is one run that takes one cluster through several situations. It ends at the first step that does not end
//!    as expected. The remaining situations then go on in a new walk.
//! 3. The survey has no checker of its own. It only attributes the signatures of a walk to its situations.
//! 4. With a base, a situation whose outcome differs between the two sides is a finding, even without a signature.

mod applicability;
mod focus;
mod interrupted;
mod lesson;
mod list;
mod outcome;
mod progress;
mod released;
mod report;
mod situation;
mod steps;
#[cfg(test)]
mod tests;
mod validation;
mod walk;

use std::collections::BTreeSet;

use harness_core::campaign::{
    CampaignPlan,
    exploration::{Exploration, RunKind},
};
use harness_workloads::{check::CheckOrigin, scenario::unknown};

use self::applicability::Candidate;
pub use self::{
    focus::{ApiFocus, ApiReach},
    interrupted::InterruptedCheck,
    outcome::{SituationOutcome, WalkEnd},
    progress::{SurveyProgress, WalkRun},
    report::SurveyReport,
    situation::SurveySituation,
    validation::validate_steps,
    walk::Walk,
};
use super::{random::episode::Episode, vocabulary::Vocabulary};
use crate::failure::Failure;

/// The situations that one exploration tries.
#[derive(Default)]
pub struct Survey {
    /// Each group is one walk, unless a situation ends that walk early.
    pub groups: Vec<Vec<SurveySituation>>,
    /// The situations that do not apply to this system or lab, each with the reason.
    left_out: Vec<(SurveySituation, String)>,
    /// The names of the situations that a sound product may refuse.
    refusable: BTreeSet<String>,
    /// The names of those that go through the API. The base always tries them, since each answer is compared.
    of_api: BTreeSet<String>,
}

impl Survey {
    /// It is empty if the exploration makes no survey. A shard gets its share of the groups.
    pub fn of(plan: &CampaignPlan, vocabulary: &Vocabulary) -> Self {
        let Some(exploration) = plan.exploration.as_ref().filter(|it| is_wanted(it)) else {
            return Self::default();
        };
        // A survey alone ends with its slowest walk, so that one starts first. In a search, the tries of its failures
        // would keep the other walks waiting.
        let mut survey = Self::whole(vocabulary, is_alone(exploration));
        if let Some(shard) = plan.shard {
            let numbered = survey.groups.into_iter().enumerate();
            let own = numbered.filter(|(index, _)| index % shard.of + 1 == shard.number);
            survey.groups = own.map(|(_, group)| group).collect();
        }
        survey
    }

    /// All situations, or those that `--only` names.
    pub fn whole(vocabulary: &Vocabulary, has_slow_first: bool) -> Self {
        let (mut survey, mut groups) = (Self::default(), list::groups(vocabulary));
        groups.sort_by_key(|group| group.is_slow != has_slow_first);
        let only = &vocabulary.only_situations;
        let is_chosen = |it: &SurveySituation| {
            only.is_empty() || only.contains(&it.check) || only.contains(&it.name())
        };
        for group in groups {
            let mut applying = Vec::new();
            for situation in group.situations.into_iter().filter(is_chosen) {
                match Candidate::applying(&situation, vocabulary) {
                    Ok(candidate) => {
                        if situation.may_be_refused(candidate.check) {
                            survey.refusable.insert(situation.name());
                        }
                        if candidate.check.sends_to_api() {
                            survey.of_api.insert(situation.name());
                        }
                        applying.push(situation);
                    }
                    Err(reason) => survey.left_out.push((situation, reason)),
                }
            }
            if !applying.is_empty() {
                survey.groups.push(applying);
            }
        }
        survey
    }

    /// Refuses the mistakes in the user's checks, and a name in `--only` that stands for no situation which applies.
    pub fn validate(&self, vocabulary: &Vocabulary) -> Result<(), Failure> {
        validation::validate(self, vocabulary, CheckOrigin::User)?;
        for name in &vocabulary.only_situations {
            let is_meant = |it: &SurveySituation| it.check == *name || it.name() == *name;
            if self.situations().any(is_meant) {
                continue;
            }
            let problem = match self.left_out.iter().find(|(it, _)| is_meant(it)) {
                Some((situation, reason)) => format!(
                    "{} is left out, because {reason}; choose another",
                    situation.name()
                ),
                None if name.contains('/') => {
                    format!("no situation is called {name:?}; --dry-run without --only lists them")
                }
                None => unknown(
                    "check",
                    name,
                    vocabulary.catalog.checks.iter().map(|it| it.name.as_str()),
                ),
            };
            return Err(Failure::usage(format!("only: {problem}")));
        }
        Ok(())
    }

    pub fn goes_through_api(&self, walk: &Walk) -> bool {
        walk.situations
            .iter()
            .any(|it| self.of_api.contains(&it.name()))
    }

    pub fn situations(&self) -> impl Iterator<Item = &SurveySituation> {
        self.groups.iter().flatten()
    }

    /// The first episodes of the search whose points no situation shows.
    pub fn episodes_not_shown(&self, vocabulary: &Vocabulary) -> Vec<Episode> {
        let situations = self.situations();
        let shown = Vec::from_iter(situations.filter_map(|it| it.episode(vocabulary)));
        let mut episodes = vocabulary.first_episodes();
        episodes.retain(|episode| !shown.contains(episode));
        episodes
    }
}

/// A search that is narrowed to some faults, one change or other kinds of runs has no survey.
fn is_wanted(exploration: &Exploration) -> bool {
    let is_narrowed = !exploration.kinds.is_empty() || !exploration.faults.is_empty();
    !is_narrowed || exploration.kinds.contains(&RunKind::Survey)
}

/// Whether the exploration consists of its survey, as that of `harness survey` does.
pub fn is_alone(exploration: &Exploration) -> bool {
    let mut kinds = exploration.kinds.iter();
    !exploration.kinds.is_empty() && kinds.all(|kind| *kind == RunKind::Survey)
}
