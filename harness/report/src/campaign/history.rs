//! The signatures that earlier campaigns saw, with which a summary compares its own.

use harness_core::{
    campaign::{FORMAT_VERSION, SignatureRate},
    order::OrderBy,
};
use serde::{Deserialize, Serialize};

use super::CampaignSummary;

/// How many campaigns a history keeps.
const HISTORY_CAMPAIGNS: usize = 1000;

/// The signatures of campaigns, oldest first. It is small, so that CI can carry it from night to night.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SignatureHistory {
    pub format_version: u32,
    pub campaigns: Vec<PastCampaign>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastCampaign {
    pub id: String,
    pub name: String,
    pub started_wall_ns: u64,
    pub signatures: Vec<PastSignature>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PastSignature {
    pub id: String,
    pub system: String,
    pub words: String,
    pub rate: SignatureRate,
    pub first_seen_wall_ns: u64,
    /// The labels of the configurations that showed it. Older histories lack them.
    #[serde(default)]
    pub configurations: Vec<String>,
}

impl SignatureHistory {
    /// Adds the campaign, or replaces its entry.
    pub fn record(&mut self, summary: &CampaignSummary) {
        let signatures = summary.signatures.iter().map(|group| PastSignature {
            id: group.id.clone(),
            system: group.system.clone(),
            words: group.words.clone(),
            rate: group.rate,
            first_seen_wall_ns: group.first_seen_wall_ns,
            configurations: group.configurations.keys().cloned().collect(),
        });
        self.format_version = FORMAT_VERSION;
        self.campaigns.retain(|past| past.id != summary.id);
        self.campaigns.push(PastCampaign {
            id: summary.id.clone(),
            name: summary.name.clone(),
            started_wall_ns: summary.started_wall_ns,
            signatures: signatures.collect(),
        });
        self.campaigns.order_by_key(|past| past.started_wall_ns);
        let excess = self.campaigns.len().saturating_sub(HISTORY_CAMPAIGNS);
        self.campaigns.drain(..excess);
    }
}
