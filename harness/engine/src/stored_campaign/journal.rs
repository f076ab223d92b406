//! `runs.jsonl`: one line for each run of a campaign that has ended.

use std::{
    collections::BTreeMap,
    path::{Component, Path},
};

use harness_core::{
    campaign::{CampaignPlan, CampaignRun},
    text::decode,
};

use harness_run::files;

use super::MAX_EPISODES;
use crate::failure::Failure;

pub(super) fn journal_line(run: &CampaignRun) -> String {
    format!("{}\n", serde_json::json!(run))
}

/// The runs by number. A last line that a crash has torn is skipped, and any other bad line is an error.
pub(crate) fn read_journal(
    path: &Path,
    plan: &CampaignPlan,
) -> Result<BTreeMap<usize, CampaignRun>, Failure> {
    let bytes = files::read(path)
        .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let text = decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    let fits = |run: &CampaignRun| is_part_of(plan, run) && stays_within_results(run);
    let mut runs = BTreeMap::new();
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        if let Some(run) = serde_json::from_str(line).ok().filter(fits) {
            runs.insert(run.number, run);
        } else if line.ends_with('\n') && !line.trim().is_empty() {
            return Err(Failure::usage(format!(
                "{}:{number}: this is no run of the campaign; remove the line, and --resume makes the run again",
                path.display()
            )));
        }
    }
    Ok(runs)
}

fn is_part_of(plan: &CampaignPlan, run: &CampaignRun) -> bool {
    let is_episode = plan.exploration.is_some()
        && run.number <= MAX_EPISODES
        && run.configuration < plan.configurations.len();
    let planned = run.number.checked_sub(1).and_then(|at| plan.runs.get(at));
    is_episode || planned.is_some_and(|planned| planned.configuration == run.configuration)
}

/// A merge copies the run to the folder that its record names, so that path must not lead anywhere else.
fn stays_within_results(run: &CampaignRun) -> bool {
    let folder = Path::new(run.folder.as_deref().unwrap_or_default());
    folder
        .components()
        .all(|part| matches!(part, Component::Normal(_)))
}
