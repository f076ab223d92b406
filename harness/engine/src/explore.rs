//! An exploration: a campaign whose runs are chosen while it goes on. `harness/manual/search.md` is the manual.
//!
//! ```text
//! vocabulary ──► draw ──► episode ──► run ──► feedback ──► knowledge ──► draw …
//!                                      └────► finding ──► replay, shrink ──► scenario
//! ```
//!
//! It begins with the `survey`, the situations of all checks, which also shows the first points.
//!
//! Besides episodes, there are plays and runs of lanes, which `draw_play` draws without feedback. `trial` divides the
//! time among these three kinds of runs, and `series` is the loop that hands them to the labs.
//!
//! 1. The drawn runs know no defect. Functions, log lines, files and states come from the search's own runs, and known
//!    signatures only decide which findings are not shrunk. The survey differs: much of it follows missed regressions.
//! 2. An episode does only what an operator may do, and is an ordinary run with all checkers.
//! 3. An exploration has the folder, the shards and the page of a campaign. The rest of its state is in [`STATE`].
//!
//! The feedback follows Mallory (arXiv 2305.02601), but on a program that is not instrumented.

use harness_core::{
    campaign::{
        CampaignPlan,
        exploration::{Exploration, OmittedEpisodes},
    },
    order::OrderBy,
};

mod base;
mod draw;
mod draw_play;
mod edit;
mod episode;
mod feedback;
mod finding;
mod given;
mod knowledge;
#[cfg(test)]
mod pinned_tests;
mod planning;
mod play;
mod procedure;
mod series;
mod site;
#[cfg(test)]
mod special_tests;
mod state;
mod survey;
#[cfg(test)]
mod tests;
mod trial;
mod vocabulary;
mod weights;

pub use feedback::states;
pub use planning::{default_jobs, default_overtime, plan};
pub(crate) use series::execute;
pub use series::execute_with_overtime;
pub(crate) use survey::validate_steps;
pub use survey::{SurveyReport, is_alone as is_survey};
pub(crate) use vocabulary::survey_settings;

use self::{state::SearchState, survey::Survey, vocabulary::Vocabulary};
pub use crate::stored_campaign::MAX_EPISODES;
use crate::{
    changed_lines, failure::Failure, paths, run::copied_lab, stored_campaign::StoredCampaign,
};

/// The file with the state of the search, in the exploration's folder.
pub const STATE: &str = paths::SEARCH_STATE;
/// The folder with the runs of tries, in the exploration's folder.
pub(crate) const TRIES: &str = paths::EXPLORATION_TRIES;

/// Fails if the plan is that of an ordinary campaign, or if its runs would be refused.
fn open(plan: &CampaignPlan) -> Result<(Exploration, Vocabulary), Failure> {
    let (Some(exploration), [configuration]) = (&plan.exploration, &plan.configurations[..]) else {
        return Err(Failure::usage(format!(
            "{} is no search; resume it with harness campaign --resume",
            plan.id
        )));
    };
    let vocabulary = Vocabulary::new(configuration, plan.lab.as_deref(), exploration)?;
    Ok((exploration.clone(), vocabulary))
}

/// What the runs will consist of, as three headings with their items. A dry run prints this.
pub fn outline(plan: &CampaignPlan) -> Result<[(&'static str, Vec<String>); 3], Failure> {
    let (exploration, vocabulary) = open(plan)?;
    let options = plan
        .configurations
        .iter()
        .flat_map(|configuration| &configuration.options)
        .map(|(name, value)| format!("{name} {value}"));
    let kinds = vocabulary.faults().into_iter();
    let faults = kinds.flat_map(|kind| vocabulary.given_faults.describe(&kind));
    let survey = Survey::of(plan, &vocabulary);
    let mut first_tried: Vec<String> = survey.situations().map(|it| it.name()).collect();
    if !survey::is_alone(&exploration) && vocabulary.only_situations.is_empty() {
        let episodes = survey.episodes_not_shown(&vocabulary).into_iter();
        first_tried.extend(episodes.map(|episode| episode.describe(&vocabulary.nodes)));
    }
    Ok([
        ("options", options.collect()),
        ("faults", faults.collect()),
        ("survey", first_tried),
    ])
}

/// Joins what the shards have learnt and found.
pub(crate) fn merge(merged: &mut StoredCampaign, shards: &[StoredCampaign]) -> Result<(), Failure> {
    // The lab's file may exist only on the shards' machines. Their folders then have a copy.
    if merged.plan.lab.as_ref().is_some_and(|file| !file.is_file()) {
        let mut folders = shards.iter().map(|shard| &shard.folder);
        merged.plan.lab = folders.find_map(|folder| copied_lab(folder));
    }
    changed_lines::merge(&mut merged.plan, shards.iter().map(|shard| &shard.plan));
    let (_, vocabulary) = open(&merged.plan)?;
    let mut state = SearchState::default();
    let mut findings = Vec::new();
    let mut omitted = OmittedEpisodes::default();
    for shard in shards {
        if let Some(exploration) = &shard.plan.exploration {
            omitted.merge(&exploration.omitted);
        }
        let mut of_shard = SearchState::of(shard)?;
        findings.append(&mut of_shard.findings);
        state.merge_except_findings(of_shard);
    }
    if let Some(exploration) = &mut merged.plan.exploration {
        exploration.omitted = omitted;
    }
    // Of findings that cover each other, the first is kept. That should be one that has been tried, or the earliest.
    findings.order_by_key(|finding| (finding.tries.is_empty(), finding.found_ms));
    for finding in findings {
        state.add_finding(finding);
    }
    state.store(merged, &vocabulary)
}
