//! The record of one run of a campaign, and counts over many runs.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::{rate::Rate, signature::Signature, verdict::Verdict, warning::Warning};

/// A run that ended by itself; one line of `runs.jsonl`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CampaignRun {
    /// Its place in [`CampaignPlan::runs`](super::CampaignPlan::runs), from 1.
    pub number: usize,
    pub configuration: usize,
    pub seed: String,
    /// `None` if the harness failed, or the cluster could not be formed.
    pub verdict: Option<Verdict>,
    /// The error, or why the verdict is unknown.
    pub reason: Option<String>,
    pub signatures: Vec<Signature>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    pub versions: String,
    /// As `--scenario` names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
    /// The `log` patterns of known signatures that were found in its logs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub logged: BTreeSet<String>,
    /// In an exploration, its changes and faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub episode: Option<String>,
    pub command: String,
    /// Relative to the results folder.
    pub folder: Option<String>,
    pub started_wall_ns: u64,
    pub duration_ms: u64,
    /// Time that the campaign had used when this run ended.
    pub spent_ms: u64,
}

impl CampaignRun {
    pub fn outcome(&self) -> &'static str {
        self.verdict.map_or("error", Verdict::as_str)
    }

    /// The id of the stored run.
    pub fn id(&self) -> Option<&str> {
        self.folder.as_ref()?.rsplit('/').next()
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RunCounts {
    pub planned: usize,
    pub valid: usize,
    pub invalid: usize,
    pub unknown: usize,
    pub errors: usize,
}

impl RunCounts {
    pub fn judged(&self) -> usize {
        self.valid + self.invalid + self.unknown
    }

    pub fn not_run(&self) -> usize {
        self.planned.saturating_sub(self.judged() + self.errors)
    }

    pub fn invalid_rate(&self) -> SignatureRate {
        SignatureRate::new(self.invalid, self.judged())
    }

    pub fn merge(&mut self, other: Self) {
        self.planned += other.planned;
        self.valid += other.valid;
        self.invalid += other.invalid;
        self.unknown += other.unknown;
        self.errors += other.errors;
    }

    pub fn add(&mut self, run: &CampaignRun) {
        match run.verdict {
            Some(Verdict::Valid) => self.valid += 1,
            Some(Verdict::Invalid) => self.invalid += 1,
            Some(_) => self.unknown += 1,
            None => self.errors += 1,
        }
    }
}

/// A [`Rate`] that is stored with its 95 % interval.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SignatureRate {
    pub seen: usize,
    pub tries: usize,
    pub low: f64,
    pub high: f64,
}

impl SignatureRate {
    pub fn new(seen: usize, tries: usize) -> Self {
        let (low, high) = Rate { seen, tries }.interval();
        Self {
            seen,
            tries,
            low,
            high,
        }
    }
}

impl fmt::Display for SignatureRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seen, tries, .. } = *self;
        Rate { seen, tries }.fmt(f)
    }
}
