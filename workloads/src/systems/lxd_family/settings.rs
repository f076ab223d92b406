//! The roles and timers that the cluster is set to. An operator can change them while it runs.

use std::{str::FromStr, time::Duration};

use harness_checkers::membership::{RestRule, procedures::settings::RoleSettings};
use harness_lab::Node;
use serde_json::Value;

use super::{Cluster, Flavor, Options, options::MAX_OFFLINE_THRESHOLD_S, rest::Database};
use crate::systems::{SystemTiming, rest_daemon::rest::RestError};

/// Keys of the table `config`, with the product's defaults, which it does not store.
const MAX_VOTERS: (&str, usize) = ("cluster.max_voters", 3);
const MAX_STANDBY: (&str, usize) = ("cluster.max_standby", 2);
const OFFLINE_THRESHOLD_S: (&str, u64) = ("cluster.offline_threshold", 20);
/// Once so many members of LXD have the role `control-plane`, no other gets the database.
const CONTROL_PLANE_MEMBERS: usize = 3;

pub(super) fn timing<F: Flavor>(options: &Options<F>) -> SystemTiming {
    SystemTiming {
        settle: options.settle(),
        max_voters: Some(options.max_voters),
        heartbeat: options.heartbeat(),
        // A round of heartbeats carries the list from its start, and takes up to one interval.
        rest: Some(RestRule {
            detection_ms: options.offline_threshold_s * 1000,
            hold_ms: options.offline_threshold_s * 1000 / 2,
            max_standby: options.max_standby,
        }),
    }
}

impl<F: Flavor> Cluster<F> {
    pub(super) async fn present_settings(
        &self,
        via: &Node,
        limit: Duration,
    ) -> Result<(RoleSettings, SystemTiming), RestError> {
        let members = self.listed(via, limit).await?;
        // A query of the global database could deadlock a joiner.
        if self.joins.has(via.name.as_str()) {
            return Err(RestError::Malformed("the list of a joiner".to_owned()));
        }
        let query = "SELECT key, value FROM config WHERE key LIKE 'cluster.%'";
        let rows = self.sql(via, Database::Global, query, limit).await?;
        let roles = RoleSettings::new(
            number(&rows, MAX_VOTERS)?,
            number(&rows, MAX_STANDBY)?,
            spares(&members),
        );
        let mut options = self.options().clone();
        options.offline_threshold_s =
            number(&rows, OFFLINE_THRESHOLD_S)?.min(MAX_OFFLINE_THRESHOLD_S);
        Ok((roles, timing(&options)))
    }
}

fn number<T: FromStr>(rows: &[Vec<Value>], (key, default): (&str, T)) -> Result<T, RestError> {
    let Some(row) = rows
        .iter()
        .find(|row| row.first().is_some_and(|name| name == key))
    else {
        return Ok(default);
    };
    let parsed = row.get(1).and_then(|value| value.as_str()?.parse().ok());
    parsed.ok_or_else(|| RestError::Malformed(format!("{key} is not a number")))
}

/// The addresses of the members that the roles of an operator keep away from the database.
fn spares(members: &[Value]) -> Vec<String> {
    let has = |member: &Value, role: &str| {
        let roles = member["roles"].as_array();
        roles.is_some_and(|roles| roles.iter().any(|own| own == role))
    };
    let control_plane = members.iter().filter(|member| has(member, "control-plane"));
    let has_control_plane = control_plane.count() >= CONTROL_PLANE_MEMBERS;
    let spares = members.iter().filter(|member| {
        has(member, "database-client") || (has_control_plane && !has(member, "control-plane"))
    });
    let urls = spares.filter_map(|member| member["url"].as_str());
    urls.map(|url| url.trim_start_matches("https://").to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_operators_roles_make_a_member_a_spare() {
        let plane = "control-plane";
        for (roles, expected) in [
            (["database", "event-hub", "database-client", ""], vec!["3"]),
            ([plane, plane, "database", ""], vec![]),
            ([plane, plane, plane, "database"], vec!["4"]),
        ] {
            let member = |(role, host)| json!({"url": format!("https://{host}"), "roles": [role]});
            let members = Vec::from_iter(roles.into_iter().zip(1..).map(member));
            assert_eq!(spares(&members), expected);
        }
    }
}
