//! What the checks of microcluster can use. `systems/microcluster/checks` has those files.

use std::{
    sync::{LazyLock, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use harness_lab::Node;

use super::{Microcluster, PROCESS, SQL_PATHS, TOKEN_PATHS};
use crate::check::{
    interface::{Asked, HttpCall, Interface, SqlRoute},
    tour::Tour,
};

/// For a node that is in no cluster, as a part of a wrong request.
pub(super) static OF_OUTSIDER: LazyLock<Tour> = LazyLock::new(|| {
    let text = include_str!("../../../systems/microcluster/parts/outsider.yaml");
    Tour::built_in("workloads/systems/microcluster/parts/outsider.yaml", text)
});
/// For a member that waits for the upgrade of the others, as a part of an upgrade.
pub(super) static OF_WAITING_MEMBER: LazyLock<Tour> = LazyLock::new(|| {
    let text = include_str!("../../../systems/microcluster/parts/waiting.yaml");
    Tour::built_in("workloads/systems/microcluster/parts/waiting.yaml", text)
});

#[async_trait]
impl Interface for Microcluster {
    fn features(&self) -> Vec<(&'static str, bool)> {
        let is_v3 = self.options.serves_v3.load(Ordering::Relaxed);
        vec![
            ("microd", self.options.runs_microd()),
            ("v2", !is_v3),
            ("v3", is_v3),
        ]
    }

    fn values(&self, node: &Node) -> Vec<(&'static str, String)> {
        use crate::systems::rest_daemon::Product as _;
        let version = usize::from(self.options.serves_v3.load(Ordering::Relaxed));
        vec![
            ("name", self.options.member_name(node.name.as_str())),
            ("address", self.address(node)),
            ("state", self.options.state_folder().display().to_string()),
            ("log", PROCESS.log_file().display().to_string()),
            ("sql", SQL_PATHS[version].to_owned()),
            ("tokens", TOKEN_PATHS[version].to_owned()),
            ("aside", include_str!("aside.sh").to_owned()),
        ]
    }

    async fn http(&self, call: &HttpCall<'_>) -> Option<Asked> {
        self.ask_http(call).await
    }

    fn sql_route(&self) -> SqlRoute {
        SqlRoute::Product
    }

    async fn query(&self, node: &Node, statement: &str, limit: Duration) -> Asked {
        self.ask_sql(node, statement, limit).await
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_parts_are_tours() {
        for tour in [&super::OF_OUTSIDER, &super::OF_WAITING_MEMBER] {
            assert!(!tour.questions.is_empty());
        }
    }
}
