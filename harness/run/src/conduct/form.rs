//! The `form` phase.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::meta::{Meta, NodeMeta, record::MembershipSettings};
use harness_lab::{Exec, shell::quote};
use harness_workloads::{
    sql::{self, variety::Ballast},
    systems::{System, SystemError},
    workload::{self, membership::data},
};

use super::{ActiveRun, ConductError, membership::MembershipRun};
use crate::{
    collect,
    saved::{self, SavedCluster},
};

/// How long the membership gets to reach every node of a cluster that is to be saved.
const HEARTBEATS_BEFORE_SAVING: u32 = 2;

impl ActiveRun<'_> {
    /// Wipes the nodes, forms or restores the cluster and creates the workload's data.
    pub(super) async fn form(&mut self) -> Result<(), ConductError> {
        let (system, nodes) = (&self.setup.system, &self.setup.nodes);
        let members = self
            .membership
            .as_ref()
            .map_or(nodes.len(), MembershipRun::initial);
        let (members, others) = nodes.split_at(members.min(nodes.len()));
        // Also before a restore, which would keep the logs and exits of earlier runs.
        saved::wipe(system, nodes).await?;
        for node in nodes.iter().take(1) {
            // Fails with a clearer error than the later steps would.
            system.versions(node).await?;
        }
        let (metas, remarks) = match (&self.setup.saved_cluster, system.save_restore()) {
            _ if self.load_forms() => collect::describe(nodes, system).await,
            (Some(settings), Some(copies)) => {
                let described = collect::describe(nodes, system).await;
                let saved = SavedCluster {
                    system,
                    copies,
                    nodes,
                    members: members.len(),
                };
                let key = saved.key(&described.0, settings);
                if !saved.exists(&key).await? {
                    let heartbeat = system.timing().map(|timing| timing.heartbeat);
                    saved
                        .create(
                            &key,
                            heartbeat.unwrap_or_default() * HEARTBEATS_BEFORE_SAVING,
                        )
                        .await?;
                }
                saved.restore().await?;
                described
            }
            _ => {
                system.form(members).await?;
                if let Some(membership_run) = &self.membership {
                    membership_run.stand_by(others).await?;
                }
                collect::describe(nodes, system).await
            }
        };
        record_versions(&mut self.meta, &**system, &metas);
        self.meta.nodes = metas;
        if self.membership.is_some() {
            let domains = system.failure_domains(&self.meta.system_versions);
            MembershipSettings::update(&mut self.meta, |it| it.failure_domains = domains);
        }
        for remark in remarks {
            tracing::warn!("{remark}");
        }
        if !self.load_forms() && self.single_start().is_none() {
            let workload = &self.setup.workload;
            let with_data = data::chosen(&**workload).unwrap_or(workload);
            workload::prepare(system, members, with_data).await?;
            if let Some(ballast) = Ballast::of_run(&self.meta) {
                let added = sql::add_ballast(&*self.setup.data_clients(members), ballast).await;
                added.map_err(|detail| SystemError::NotPrepared { detail })?;
            }
        }
        let syncs = self
            .meta
            .settings
            .get("sync-formed")
            .is_some_and(|setting| setting.value == true);
        if let Some(data) = system.capabilities().data.filter(|_| syncs) {
            for node in nodes {
                // File by file, since the data layer does not see `syncfs`. Some vanish meanwhile.
                let folder = quote(&data.data_folder(node).to_string_lossy());
                let script = format!("find {folder}/ -type f,d -exec sync {{}} +");
                if let Err(error) = node.transport.exec(Exec::shell(script)).await {
                    tracing::warn!("sync the data folder: {error}");
                }
            }
        }
        Ok(())
    }
}

pub(super) fn record_versions(meta: &mut Meta, system: &dyn System, nodes: &[NodeMeta]) {
    meta.system_versions = versions(nodes);
    let check = system.needs().and_then(|needs| needs.version);
    let version = meta.system_versions.get(system.name());
    meta.system_generation = check
        .zip(version)
        .map(|(check, version)| check.describe(version).to_owned());
}

/// The distinct versions of each package across the nodes, comma-separated.
fn versions(nodes: &[NodeMeta]) -> BTreeMap<String, String> {
    let mut all: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (package, version) in nodes.iter().flat_map(|node| &node.versions) {
        all.entry(package.clone()).or_default().insert(version);
    }
    all.into_iter()
        .map(|(package, versions)| (package, versions.into_iter().collect::<Vec<_>>().join(", ")))
        .collect()
}
