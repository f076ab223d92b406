//! How well a system must serve, and how a user changes that.

use std::{num::NonZeroUsize, time::Duration};

use harness_core::{length, meta::record::RecordedBounds};
use serde::{Deserialize, Serialize};

use super::{CUT_OFF_LEADER, LEADER_CHANGES, NO_WRITE};

/// That of dqlite, which holds for a system that states none.
const USUAL_ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
/// A write may have to wait until the old leader is missed, for a split vote, and for the election that succeeds.
const ELECTIONS_BEFORE_A_WRITE: u64 = 3;
/// Allows for clients that still wait for the old leader, and for a busy machine.
const NO_WRITE_MARGIN_MS: u64 = 10_000;
/// A leader counts its followers once in each election timeout, and may have just done so when it is cut off.
const ELECTIONS_BEFORE_STEPPING_DOWN: u64 = 2;
/// Allows for a busy machine.
const CUT_OFF_MARGIN_MS: u64 = 3_000;
/// A late heartbeat can cost a healthy leader its lead now and then.
const LEADER_CHANGES_PER_MINUTE: usize = 2;
/// The name by which a user sets [`ServiceBounds::replicas`].
const REPLICAS: &str = "replicas";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ServiceBounds {
    /// How long a healthy majority may go without acknowledging a write.
    pub no_write_ms: u64,
    /// How often in one minute a leader may lose its lead without a cause.
    pub leader_changes: usize,
    /// How long a leader without a majority may go on answering.
    pub cut_off_leader_ms: u64,
    /// How many voters hold a copy of the data, if not all do. A write then needs a majority of those copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<NonZeroUsize>,
    /// Whether exceeding a bound is invalid. Otherwise it is a warning.
    pub strict: bool,
}

impl Default for ServiceBounds {
    fn default() -> Self {
        Self::for_election_timeout(USUAL_ELECTION_TIMEOUT)
    }
}

impl From<ServiceBounds> for RecordedBounds {
    fn from(bounds: ServiceBounds) -> Self {
        let ServiceBounds {
            no_write_ms,
            leader_changes,
            cut_off_leader_ms,
            replicas,
            strict,
        } = bounds;
        let mut recorded = Self::default();
        recorded.no_write_ms = Some(no_write_ms);
        recorded.leader_changes = Some(leader_changes);
        recorded.cut_off_leader_ms = Some(cut_off_leader_ms);
        recorded.replicas = replicas;
        recorded.strict = strict;
        recorded
    }
}

impl ServiceBounds {
    /// The bounds that a healthy system with this election timeout keeps, also on a busy machine.
    pub fn for_election_timeout(timeout: Duration) -> Self {
        let timeout_ms = length::ms(timeout);
        Self {
            no_write_ms: NO_WRITE_MARGIN_MS + ELECTIONS_BEFORE_A_WRITE * timeout_ms,
            leader_changes: LEADER_CHANGES_PER_MINUTE,
            cut_off_leader_ms: CUT_OFF_MARGIN_MS + ELECTIONS_BEFORE_STEPPING_DOWN * timeout_ms,
            replicas: None,
            strict: false,
        }
    }

    /// Sets one bound as a user writes it.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let wrong =
            |example| format!("{value:?} is no bound for {name}; write one such as {example}");
        let time_ms = || {
            length::parse(value)
                .map(length::ms)
                .ok_or_else(|| wrong("20s"))
        };
        match name {
            NO_WRITE => self.no_write_ms = time_ms()?,
            LEADER_CHANGES => self.leader_changes = value.parse().map_err(|_| wrong("3"))?,
            CUT_OFF_LEADER => self.cut_off_leader_ms = time_ms()?,
            REPLICAS => self.replicas = Some(value.parse().map_err(|_| wrong("3"))?),
            _ => {
                return Err(format!(
                    "there is no bound {name:?}; there are {NO_WRITE}, {LEADER_CHANGES}, {CUT_OFF_LEADER}, {REPLICAS}"
                ));
            }
        }
        Ok(())
    }
}
