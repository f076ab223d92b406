//! Campaigns: many runs from one file, with their failures grouped by signature.

pub mod execute;
pub mod file;
pub mod merge;
pub mod plan;
pub(crate) mod record;
pub mod stored;

use std::path::{Path, PathBuf};

use harness_report::campaign::CampaignPlan;

use crate::failure::Failure;

/// How a campaign's failures are judged. What is left out stays as in its plan.
pub struct Judgement {
    /// A file of known signatures.
    pub known: Option<PathBuf>,
    pub fail_on_known: Option<bool>,
    /// A file with the signatures of earlier campaigns.
    pub history: Option<PathBuf>,
}

impl Judgement {
    /// Also refuses a damaged history, before any work is done.
    pub fn apply(&self, plan: &mut CampaignPlan, results: &Path) -> Result<(), Failure> {
        plan.known = self.known.as_deref().map(absolute).or(plan.known.take());
        // A path from the machine that ran the campaign means nothing on another.
        let stored_history = plan
            .history
            .take()
            .filter(|path| path.with_file_name("").is_dir());
        plan.history = self.history.as_deref().map(absolute).or(stored_history);
        plan.fail_on_known = self.fail_on_known.unwrap_or(plan.fail_on_known);
        stored::read_history(plan, results).map(drop)
    }
}

pub fn absolute(path: &Path) -> PathBuf {
    let resolved = std::fs::canonicalize(path).or_else(|_| std::path::absolute(path));
    resolved.unwrap_or_else(|_| path.to_owned())
}
