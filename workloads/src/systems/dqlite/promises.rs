//! What dqlite and go-dqlite promise: for requests, and for the spread of voters over failure domains.

use std::{collections::BTreeMap, time::Duration};

use harness_core::{
    membership::{JOIN, REMOVE, refusal::Refusal},
    meta::record::requests::{
        ASSIGN, DocumentedRefusal, FORCED_REMOVE, FailureDomains, LEADER_TRANSFER, RequestRules,
    },
};

use super::Dqlite;
use crate::sql;

/// A removal waits up to 15 s for its node to stop. Any other request takes a second or two.
const BOUND: Duration = Duration::from_secs(25);
/// go-dqlite's hand-over gives up after a minute without a leader. The rest of a stop takes less than a second.
const STOP_WITHOUT_QUORUM_MS: u64 = 65_000;
/// The first release of go-dqlite whose leader moves votes into the domains that have none.
const FIRST_TO_REBALANCE: (u64, u64) = (1, 21);

impl Dqlite {
    pub(super) fn promised_requests(&self) -> RequestRules {
        let mut rules = RequestRules::new(BOUND, self.options.settle());
        // Raft needs only a majority for each of them.
        let by_majority = [JOIN, REMOVE, FORCED_REMOVE, ASSIGN, LEADER_TRANSFER];
        rules.with_member_down = by_majority.map(str::to_owned).into();
        rules.stop_without_quorum_ms = Some(STOP_WITHOUT_QUORUM_MS);
        // go-dqlite's driver reports its own troubles with connections in the same way as a statement's errors.
        if !self.options.uses_driver() {
            rules = sql::with_data_rules(rules);
        }
        let of_roles = || DocumentedRefusal::of(&[ASSIGN, LEADER_TRANSFER]);
        rules
            .or_refused(DocumentedRefusal::of(&[FORCED_REMOVE]).with_kind(Refusal::Leads.as_str()))
            // The member has that role already.
            .or_refused(of_roles().with_message("server role is not valid"))
            // The leader adjusts roles by itself, and raft takes one change at a time.
            .or_refused(of_roles().with_message("a configuration change is already in progress"))
    }

    pub(super) fn promised_spread(
        &self,
        versions: &BTreeMap<String, String>,
    ) -> Option<FailureDomains> {
        let adjusts_in_time = self.options.app?.roles_interval < self.options.settle();
        let version = versions.get("go-dqlite").map(String::as_str);
        let rebalances = adjusts_in_time && !version.is_some_and(is_before_rebalancing);
        self.failure_domains.recorded(&self.nodes, rebalances)
    }
}

/// The build of a checkout may have no version, and then counts as new.
fn is_before_rebalancing(version: &str) -> bool {
    let mut numbers = version.split('.').map_while(|part| part.parse().ok());
    let release = numbers.next().zip(numbers.next());
    release.is_some_and(|release| release < FIRST_TO_REBALANCE && release != (0, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_releases_of_go_dqlite_do_not_rebalance() {
        for (version, is_old) in [
            ("1.11.5", true),
            ("1.11.5-1+b4", true),
            ("1.21.0", false),
            ("3.0.4", false),
            ("0.0.0-00010101000000-000000000000", false),
            ("(devel)", false),
        ] {
            assert_eq!(is_before_rebalancing(version), is_old, "{version}");
        }
    }
}
