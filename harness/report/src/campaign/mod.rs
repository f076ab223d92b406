//! The summary of a campaign, from its plan, the records of its runs and the signatures of earlier campaigns.
//!
//! [`CampaignSummary`] is computed once and stored as `campaign.json`; [`page`] and [`text`] only format it.
//! The plan and the records are defined in [`harness_core::campaign`], and keep their released paths here.

mod history;
pub mod lines;
pub mod page;
mod summary;
pub mod text;

pub use harness_core::campaign::{
    CampaignPlan, CampaignRun, CampaignState, Configuration, FORMAT_VERSION, PlannedRun, RunCounts,
    Shard, SignatureRate, comparison, exploration,
};

pub use self::{
    history::{PastCampaign, PastSignature, SignatureHistory},
    summary::{CampaignSummary, ConfigurationSummary, KnownAs, SignatureGroup},
};
