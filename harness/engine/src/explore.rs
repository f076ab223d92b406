//! An exploration: a campaign whose runs are chosen while it goes on. `harness/manual/search.md` is the manual.
//!
//! | module | job |
//! | --- | --- |
//! | `planning` | chooses the options that all runs share |
//! | `vocabulary` | says what a run may consist of, on this system and lab and under the user's options |
//! | `survey` | tries the situations of all checks, which comes first |
//! | `random` | draws further runs, and learns from each where to put the next faults |
//! | `trial` | is what one run does, whichever of those two has made it |
//! | `finding` | replays and shrinks a failure |
//! | `base` | decides whether a change has introduced a failure |
//! | `series` | is the loop that hands all these runs to the labs |
//! | `state` | stores what the exploration has learnt and found |
//!
//! An exploration has the folder, the shards and the page of a campaign. The rest of its state is in [`STATE`].

use harness_core::{
    campaign::{
        CampaignPlan,
        exploration::{Exploration, OmittedEpisodes},
    },
    order::OrderBy,
};

mod base;
mod finding;
mod planning;
mod random;
mod series;
mod state;
mod survey;
mod trial;
mod vocabulary;

pub use planning::{default_jobs, default_overtime, plan};
pub use random::feedback::states;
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
