//! The survey: a fixed list of an operator's situations, which an exploration tries before it draws anything.
//! `harness/manual/search.md` is the manual.
//!
//! ```text
//! list ──► walk ──► steps ──► run ──► outcome ──► progress ──► report
//!                              └────► lesson ──► knowledge
//! ```
//!
//! 1. A situation is one request to a cluster of one size, in one state. It needs nothing but a settled cluster of that
//!    size, so it can run alone as well as after any other situation.
//! 2. A walk is one run that takes one cluster through several situations. It ends at the first step that does not end
//!    as expected. The remaining situations then go on in a new walk.
//! 3. The survey has no checker of its own. It only attributes the signatures of a walk to its situations.
//! 4. With a base, a situation whose outcome differs between the two sides is a finding, even without a signature.

mod applicability;
mod lesson;
mod list;
mod outcome;
mod progress;
mod report;
mod situation;
mod steps;
#[cfg(test)]
mod tests;
mod walk;

use harness_core::campaign::{
    CampaignPlan,
    exploration::{Exploration, RunKind},
};

pub use self::{
    outcome::{SituationOutcome, WalkEnd},
    progress::{SurveyProgress, WalkRun},
    report::SurveyReport,
    situation::SurveySituation,
    walk::Walk,
};
use super::{episode::Episode, vocabulary::Vocabulary};

/// The situations that one exploration tries.
#[derive(Default)]
pub struct Survey {
    /// Each group is one walk, unless a situation ends that walk early.
    pub groups: Vec<Vec<SurveySituation>>,
    /// The situations that do not apply to this system or lab, each with the reason.
    left_out: Vec<(SurveySituation, &'static str)>,
}

impl Survey {
    /// It is empty if the exploration makes no survey. A shard gets its share of the groups.
    pub fn of(plan: &CampaignPlan, vocabulary: &Vocabulary) -> Self {
        let mut survey = Self::default();
        let Some(exploration) = plan.exploration.as_ref().filter(|it| is_wanted(it)) else {
            return survey;
        };
        let mut groups = list::groups(vocabulary);
        // A survey alone ends with its slowest walk, so that one starts first. In a search, the tries of its failures
        // would keep the other walks waiting.
        if is_alone(exploration) && !vocabulary.has_holdings {
            groups.rotate_right(1);
        }
        for group in groups {
            let mut applying = Vec::new();
            for situation in group {
                match applicability::obstacle(&situation, vocabulary) {
                    Some(reason) => survey.left_out.push((situation, reason)),
                    None => applying.push(situation),
                }
            }
            if !applying.is_empty() {
                survey.groups.push(applying);
            }
        }
        if let Some(shard) = plan.shard {
            let numbered = survey.groups.into_iter().enumerate();
            let own = numbered.filter(|(index, _)| index % shard.of + 1 == shard.number);
            survey.groups = own.map(|(_, group)| group).collect();
        }
        survey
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
