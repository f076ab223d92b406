//! Campaigns: many runs from one file, with their failures grouped by signature.

pub mod builds;
pub mod execute;
pub mod file;
pub mod merge;
pub mod plan;
pub mod stored;

use std::path::{Path, PathBuf};

use harness_core::campaign::CampaignPlan;

use crate::failure::Failure;
pub use crate::paths::absolute;

/// How a campaign's failures are judged. What is left out stays as in its plan.
pub struct Judgement {
    /// A file of known signatures.
    pub known: Option<PathBuf>,
    pub fail_on_known: Option<bool>,
    /// A file with the signatures of earlier campaigns.
    pub history: Option<PathBuf>,
}

impl Judgement {
    /// Changes the plan accordingly. Also refuses a damaged history, before any work is done.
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
