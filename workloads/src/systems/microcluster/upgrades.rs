//! Upgrades of a product that embeds the library: a later release has a further schema update or API extension.
//!
//! `microd` becomes such a release when it starts with a file in its folder of upgrades. The library then keeps each
//! upgraded member waiting until all are upgraded.

use std::{path::PathBuf, time::Duration};

use harness_capabilities::ChangeError;
use harness_core::membership::{refusal::NoAnswer, wrong::Answer};
use harness_lab::{Exec, Node};
use tokio::time::{Instant, sleep};

use super::{
    Microcluster, MicroclusterOptions, PROCESS,
    options::{BASE, PROGRAM},
};
use crate::{
    client::op_error,
    procedures::own,
    systems::{
        procedures::{interrupted, not_offered, run},
        rest_daemon::{POLL_INTERVAL, Product},
        wrong::{NotSent, Parties},
    },
};

/// By then an upgraded member has recorded its version, and waits for the others.
const TIME_BETWEEN_MEMBERS: Duration = Duration::from_secs(2);
/// An API extension that no member ever has.
const UNKNOWN_EXTENSION: &str = "harness_unreleased.api";

pub(super) struct Upgrade {
    /// The name of its procedure.
    name: &'static str,
    summary: &'static str,
    file: &'static str,
    /// An SQL condition on a row of `core_cluster_members` that holds once the upgrade is complete for that member.
    is_done: &'static str,
}

static UPGRADES: [Upgrade; 2] = [
    Upgrade {
        name: "upgrade-schema",
        summary: "restarts the members one by one with a further update of the schema",
        file: "harness_upgraded.schema",
        is_done: "schema_external = 1 AND NOT EXISTS (SELECT * FROM harness_upgraded)",
    },
    Upgrade {
        name: "upgrade-api",
        summary: "restarts the members one by one with a further API extension",
        file: "harness_upgraded.api",
        is_done: "CAST(api_extensions AS TEXT) LIKE '%harness_upgraded%'",
    },
];

impl Upgrade {
    pub(super) fn named(name: &str) -> Option<&'static Self> {
        UPGRADES.iter().find(|upgrade| upgrade.name == name)
    }
}

pub(super) fn register_procedures() {
    for upgrade in &UPGRADES {
        own::register(upgrade.name, upgrade.summary);
    }
}

fn path_of(file: &str) -> PathBuf {
    format!("{BASE}/upgrades/{file}").into()
}

/// Fails if the node has a `microd` from before it read such files.
async fn install(node: &Node, file: &str) -> Result<(), ChangeError> {
    let usage = node.transport.exec(Exec::new([PROGRAM, "-help"])).await;
    let usage = usage.map_err(|error| interrupted(error.into()))?;
    if !usage.stderr_text().contains("-upgrades-dir") {
        return not_offered();
    }
    let written = node.transport.write_file(&path_of(file), 0o644, &[]).await;
    written.map_err(|error| interrupted(error.into()))
}

/// `microd` stops, and starts again in the same process. One that is down gets the upgrade with its next start.
async fn restart(node: &Node) -> Result<(), ChangeError> {
    if let Some(pid) = PROCESS.running(node).await.map_err(interrupted)? {
        run("kill", node, Exec::shell(format!("kill -USR1 {pid}"))).await?;
    }
    Ok(())
}

impl Microcluster {
    /// All nodes get the release first, so that none can start with the old one after a fault. `first` restarts first.
    pub(super) async fn upgrade(
        &self,
        upgrade: &Upgrade,
        first: &Node,
        members: &[Node],
        limit: Duration,
    ) -> Result<String, ChangeError> {
        let until = Instant::now() + limit;
        for node in &*self.nodes {
            install(node, upgrade.file).await?;
        }
        let is_member = |node: &&Node| members.iter().any(|member| member.name == node.name);
        for outsider in self.nodes.iter().filter(|node| !is_member(node)) {
            restart(outsider).await?;
        }
        restart(first).await?;
        for member in members.iter().filter(|node| node.name != first.name) {
            sleep(TIME_BETWEEN_MEMBERS).await;
            restart(member).await?;
        }
        for member in members {
            self.wait_for_upgrade(upgrade, member, until).await?;
        }
        Ok(format!("all {} members serve with it", members.len()))
    }

    /// Waits until the member's database has every member as upgraded, and the member is ready.
    async fn wait_for_upgrade(
        &self,
        upgrade: &Upgrade,
        member: &Node,
        until: Instant,
    ) -> Result<(), ChangeError> {
        let behind = format!("WHERE NOT ({})", upgrade.is_done);
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let why = match self.member_rows(member, "name", &behind, left).await {
                Ok(rows) if rows.is_empty() => break,
                Ok(rows) => format!("it has {} members as not upgraded", rows.len()),
                Err(error) => error.describe(),
            };
            if left <= POLL_INTERVAL * 2 {
                let message = format!("{} has not finished the upgrade: {why}", member.name);
                let error = op_error(NoAnswer::Timeout.as_str(), message);
                return Err(ChangeError::Indeterminate(error));
            }
            sleep(POLL_INTERVAL).await;
        }
        let ready = MicroclusterOptions::wait_ready(self, member).await;
        ready.map_err(interrupted)
    }

    /// The outsider joins as a release that has an API extension which the members lack.
    pub(super) async fn join_as_later_release(&self, parties: &Parties) -> Result<Answer, NotSent> {
        let outsider = parties.outsider()?;
        let installed = install(outsider, UNKNOWN_EXTENSION).await;
        installed.map_err(NotSent::preparing)?;
        let started = self.start_empty(outsider).await;
        // The daemon has read the file, and its next start must not.
        let path = path_of(UNKNOWN_EXTENSION).display().to_string();
        let removed = run("rm", outsider, Exec::new(["rm", "-f", &path])).await;
        started.map_err(NotSent::preparing)?;
        removed.map_err(NotSent::preparing)?;
        let token = self.valid_token(parties, outsider.name.as_str()).await?;
        self.initialize_as_itself(outsider, Some(&token), parties.limit)
            .await
    }
}
