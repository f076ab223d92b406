//! A cluster that is formed once, saved on its nodes, and restored for each crash point of a sweep or each
//! run with `--saved-cluster`.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_core::meta::NodeMeta;
use harness_lab::{Node, patience::scaled};
use harness_workloads::systems::{System, SystemError, leftovers, save_restore::SaveRestore};
use tokio::{task::JoinSet, time::sleep};

use crate::clock;

/// Timeout for the first node to become leader.
const LEAD_LIMIT: Duration = Duration::from_secs(10);
/// How often the leader is polled.
const LEAD_POLL: Duration = Duration::from_millis(200);

pub struct SavedCluster<'a> {
    pub system: &'a Arc<dyn System>,
    pub copies: Arc<dyn SaveRestore>,
    /// Members first, then the nodes that stand by.
    pub nodes: &'a [Node],
    pub members: usize,
}

impl SavedCluster<'_> {
    /// What a saved cluster must match to be reused. `settings` are those of the system.
    pub fn key(&self, described: &[NodeMeta], settings: &str) -> String {
        let versions: BTreeSet<String> = described
            .iter()
            .flat_map(|node| &node.versions)
            .map(|(package, version)| format!("{package}={version}"))
            .collect();
        // The settings may hold a whole file, and a stamp is short.
        let settings = harness_workloads::membership::digest(settings);
        format!(
            "{} {} of {}; {}; {settings}",
            self.system.name(),
            self.members,
            names(self.nodes),
            Vec::from_iter(versions).join(" "),
        )
    }

    /// Whether all nodes have a copy of the same cluster, with this key.
    pub async fn exists(&self, key: &str) -> Result<bool, SystemError> {
        let mut stamps = BTreeSet::new();
        for node in self.nodes {
            match self.copies.saved_stamp(node).await? {
                Some(stamp) if stamp.starts_with(key) => stamps.insert(stamp),
                _ => return Ok(false),
            };
        }
        Ok(stamps.len() == 1)
    }

    /// Forms the cluster, gives the membership `settle` to reach every node, and saves it. The system does
    /// not run afterwards.
    pub async fn create(&self, key: &str, settle: Duration) -> Result<(), SystemError> {
        wipe(self.system, self.nodes).await?;
        let (members, others) = self.nodes.split_at(self.members.min(self.nodes.len()));
        self.system.form(members).await?;
        if let Some(membership) = self.system.capabilities().membership {
            on_each(others, |node| {
                let membership = Arc::clone(&membership);
                async move { Ok(membership.stand_by(&node).await.map(drop)?) }
            })
            .await?;
        }
        sleep(settle).await;
        let stamp = format!("{key} {}", clock::wall_ns());
        on_each(self.nodes, |node| {
            let (copies, stamp) = (Arc::clone(&self.copies), stamp.clone());
            async move {
                copies.save(&node, &stamp).await?;
                Ok(leftovers::keep(&node).await?)
            }
        })
        .await
    }

    /// Restores the cluster and tries to make the first node its leader, as it is after forming.
    pub async fn restore(&self) -> Result<(), SystemError> {
        on_each(self.nodes, |node| {
            let copies = Arc::clone(&self.copies);
            async move { Ok(copies.restore(&node).await?) }
        })
        .await?;
        let members = &self.nodes[..self.members.min(self.nodes.len())];
        self.copies.ready(members).await?;
        let (Some(leadership), Some(first)) = (self.system.capabilities().leader, members.first())
        else {
            return Ok(());
        };
        let until = Instant::now() + scaled(LEAD_LIMIT);
        let mut asked = false;
        while Instant::now() < until {
            match leadership.leader(members).await {
                Some(leader) if leader.name == first.name => break,
                Some(_) if !asked => {
                    self.copies.prefer_leader(members, first).await;
                    asked = true;
                }
                _ => sleep(LEAD_POLL).await,
            }
        }
        Ok(())
    }
}

/// Removes the system's data, logs and exit records from the nodes, and what an earlier run left elsewhere.
/// Saved copies stay.
pub async fn wipe(system: &Arc<dyn System>, nodes: &[Node]) -> Result<(), SystemError> {
    on_each(nodes, |node| {
        let system = Arc::clone(system);
        async move {
            leftovers::begin_run(&node).await?;
            system.wipe(&node).await
        }
    })
    .await
}

pub fn names(nodes: &[Node]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    names.join(" ")
}

/// Works on all nodes concurrently, until the first error.
async fn on_each<F>(nodes: &[Node], work: impl Fn(Node) -> F) -> Result<(), SystemError>
where
    F: Future<Output = Result<(), SystemError>> + Send + 'static,
{
    let began = Instant::now();
    let mut tasks = JoinSet::new();
    for node in nodes {
        tasks.spawn(work(node.clone()));
    }
    while let Some(ended) = tasks.join_next().await {
        ended.map_err(|error| SystemError::NotFormed {
            waited: began.elapsed(),
            detail: format!("a task of the harness panicked: {error}"),
        })??;
    }
    Ok(())
}
