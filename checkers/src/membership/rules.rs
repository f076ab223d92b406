//! Options of the membership checker, read from `meta.workload_options`.
//!
//! `workload_options`, each optional:
//!
//! | field | meaning | default |
//! | --- | --- | --- |
//! | `settle_ms` | how long after the last disturbance sources may still differ | 30,000 |
//! | `initial_members` | the members at time 0 | read from the views before the first join or remove |
//! | `sources` | which sources the system has | those that occur in the views |
//! | `live_nodes` | members that are meant to run at the end | all |
//! | `max_voters` | voters that the system keeps if it has that many members | not judged |
//! | `recovery_timeout_ms` | how soon a member must take a write after healing | that of `availability` |
//! | `rest` | the system's timers, as a [`RestRule`]; with it a quiet window can start before the settle time | none |

use harness_core::{
    meta::Meta,
    view::{Source, View},
};
use serde::Deserialize;

use super::rest::RestRule;
use crate::availability::RECOVERY_TIMEOUT_MS;

/// Default for how long sources may differ after a disturbance.
pub const SETTLE_MS: u64 = 30_000;
pub(super) const MS_NS: u64 = 1_000_000;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StoredMembershipOptions {
    settle_ms: Option<u64>,
    initial_members: Option<Vec<String>>,
    sources: Option<Vec<Source>>,
    live_nodes: Option<Vec<String>>,
    max_voters: Option<usize>,
    recovery_timeout_ms: Option<u64>,
    rest: Option<RestRule>,
}

/// The options with their defaults.
#[derive(Debug)]
pub(super) struct MembershipRules {
    pub settle_ns: u64,
    pub initial_members: Option<Vec<String>>,
    /// The system's sources, in the order of [`Source::ALL`].
    pub sources: Vec<Source>,
    pub live_nodes: Option<Vec<String>>,
    pub max_voters: Option<usize>,
    pub recovery_timeout_ns: u64,
    pub rest: Option<RestRule>,
    /// The parse error, if the options were invalid.
    pub problem: Option<String>,
}

impl MembershipRules {
    pub fn new(meta: &Meta, views: &[View]) -> Self {
        let (options, problem) = if meta.workload_options.is_null() {
            (StoredMembershipOptions::default(), None)
        } else {
            match serde_json::from_value::<StoredMembershipOptions>(meta.workload_options.clone()) {
                Ok(options) => (options, None),
                Err(error) => (StoredMembershipOptions::default(), Some(error.to_string())),
            }
        };
        Self {
            settle_ns: options.settle_ms.unwrap_or(SETTLE_MS).saturating_mul(MS_NS),
            initial_members: options.initial_members,
            sources: sources(options.sources, views),
            live_nodes: options.live_nodes,
            max_voters: options.max_voters,
            recovery_timeout_ns: options
                .recovery_timeout_ms
                .unwrap_or(RECOVERY_TIMEOUT_MS)
                .saturating_mul(MS_NS),
            rest: options.rest,
            problem,
        }
    }

    pub fn has(&self, source: Source) -> bool {
        self.sources.contains(&source)
    }

    /// The system's sources without the cache.
    pub fn core_sources(&self) -> impl Iterator<Item = Source> + '_ {
        self.sources
            .iter()
            .copied()
            .filter(|source| *source != Source::Cache)
    }
}

fn sources(given: Option<Vec<Source>>, views: &[View]) -> Vec<Source> {
    Source::ALL
        .into_iter()
        .filter(|source| match &given {
            Some(given) => given.contains(source),
            None => views.iter().any(|view| view.source == *source),
        })
        .collect()
}
