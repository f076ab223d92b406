//! The `form` phase.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use harness_core::meta::NodeMeta;
use tokio::task::JoinSet;

use super::{ActiveRun, ConductError, membership::MembershipRun};
use crate::collect;

impl ActiveRun<'_> {
    /// Wipes the nodes, forms the cluster and creates the workload's data.
    pub(super) async fn form(&mut self) -> Result<(), ConductError> {
        let (system, nodes) = (&self.setting.system, &self.setting.nodes);
        let members = self
            .membership
            .as_ref()
            .map_or(nodes.len(), MembershipRun::initial);
        let (members, others) = nodes.split_at(members.min(nodes.len()));
        let mut wiping = JoinSet::new();
        for node in nodes.clone() {
            let system = Arc::clone(system);
            wiping.spawn(async move { system.wipe(&node).await });
        }
        while let Some(wiped) = wiping.join_next().await {
            wiped.map_err(|error| ConductError::Panicked(error.to_string()))??;
        }
        for node in nodes.iter().take(1) {
            // Fails with a clearer error than the later steps would.
            system.versions(node).await?;
        }
        system.form(members).await?;
        if let Some(membership_run) = &self.membership {
            membership_run.stand_by(others).await?;
        }
        let (metas, remarks) = collect::describe(nodes, system).await;
        self.meta.system_versions = versions(&metas);
        self.meta.nodes = metas;
        for remark in remarks {
            tracing::warn!("{remark}");
        }
        system.prepare(members, &self.setting.workload).await?;
        Ok(())
    }
}

/// The distinct versions of each package across the nodes, comma-separated.
pub(super) fn versions(nodes: &[NodeMeta]) -> BTreeMap<String, String> {
    let mut all: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (package, version) in nodes.iter().flat_map(|node| &node.versions) {
        all.entry(package.clone()).or_default().insert(version);
    }
    all.into_iter()
        .map(|(package, versions)| (package, versions.into_iter().collect::<Vec<_>>().join(", ")))
        .collect()
}
