//! The rules of the membership checker, from the run's [`MembershipSettings`] and [`RunSettings`].
//!
//! Each setting is optional:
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
    meta::{
        Meta,
        record::{
            MalformedKey, MembershipSettings, RestRule, RunSettings, requests::FailureDomains,
        },
    },
    view::{Source, View},
};

use crate::availability::RECOVERY_TIMEOUT_MS;

/// Default for how long sources may differ after a disturbance.
pub const SETTLE_MS: u64 = 30_000;
pub(super) const MS_NS: u64 = 1_000_000;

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
    pub failure_domains: Option<FailureDomains>,
    /// The settings that could not be read, and so have their defaults.
    pub malformed: Vec<MalformedKey>,
}

impl MembershipRules {
    pub fn new(meta: &Meta, views: &[View]) -> Self {
        let (run, membership) = (RunSettings::of(meta), MembershipSettings::of(meta));
        let settle_ms = membership.settle_ms.unwrap_or(SETTLE_MS);
        let recovery_timeout_ms = run.recovery_timeout_ms.unwrap_or(RECOVERY_TIMEOUT_MS);
        Self {
            settle_ns: settle_ms.saturating_mul(MS_NS),
            initial_members: membership.initial_members,
            sources: sources(membership.sources, views),
            live_nodes: run.live_nodes,
            max_voters: membership.max_voters,
            recovery_timeout_ns: recovery_timeout_ms.saturating_mul(MS_NS),
            rest: membership.rest,
            failure_domains: membership.failure_domains,
            malformed: [
                RunSettings::malformed(meta),
                MembershipSettings::malformed(meta),
            ]
            .concat(),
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
