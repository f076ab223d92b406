//! Upgrades of a product that embeds the library: a later release has a further schema update or API extension.
//!
//! `microd` becomes such a release when it starts with a file in its folder of upgrades. The library then keeps each
//! upgraded member waiting until all are upgraded.

use std::{path::PathBuf, time::Duration};

use harness_capabilities::{ChangeError, Kill, Start};
use harness_core::{
    event::ANSWERED_ERROR,
    membership::{refusal::NoAnswer, wrong::Answer},
};
use harness_lab::{Exec, Node, patience::scaled};
use hyper::Method;
use tokio::time::{Instant, sleep};

use super::{
    Microcluster, MicroclusterOptions, PROCESS, interface::OF_WAITING_MEMBER, options::BASE,
    procedures::require_current_microd,
};
use crate::{
    client::op_error,
    procedures::own,
    systems::{
        procedures::{interrupted, run},
        rest_daemon::{POLL_INTERVAL, Product},
        supervised,
        wrong::{NotSent, Parties},
    },
};

/// By then an upgraded member has recorded its version, and waits for the others.
const TIME_BETWEEN_MEMBERS: Duration = Duration::from_secs(2);
/// A member that waits looks at the others again after 30 s.
const LONG_WAIT: Duration = Duration::from_secs(32);
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);
/// An API extension that no member ever has.
const UNKNOWN_EXTENSION: &str = "harness_unreleased.api";

/// What a later release has in addition.
struct Addition {
    file: &'static str,
    /// An SQL condition on a row of `core_cluster_members` that holds once the upgrade is complete for that member.
    is_done: &'static str,
}

const SCHEMA: Addition = Addition {
    file: "harness_upgraded.schema",
    is_done: "schema_external = 1 AND NOT EXISTS (SELECT * FROM harness_upgraded)",
};
const API: Addition = Addition {
    file: "harness_upgraded_2.api",
    is_done: "CAST(api_extensions AS TEXT) LIKE '%harness_upgraded%'",
};

pub(super) struct Upgrade {
    /// The name of its procedure.
    name: &'static str,
    summary: &'static str,
    additions: &'static [Addition],
    /// Whether the first member is left waiting, and is examined meanwhile.
    is_slow: bool,
}

static UPGRADES: [Upgrade; 3] = [
    Upgrade {
        name: "upgrade-schema",
        summary: "restarts the members one by one with a further update of the schema",
        additions: &[SCHEMA],
        is_slow: false,
    },
    Upgrade {
        name: "upgrade-api",
        summary: "restarts the members one by one with a further API extension",
        additions: &[API],
        is_slow: false,
    },
    Upgrade {
        name: "upgrade-slowly",
        summary: "upgrades the schema and the API, and lets the first member wait long for the others",
        additions: &[SCHEMA, API],
        is_slow: true,
    },
];

impl Upgrade {
    pub(super) fn named(name: &str) -> Option<&'static Self> {
        UPGRADES.iter().find(|upgrade| upgrade.name == name)
    }
}

pub(crate) fn own_procedures() -> impl Iterator<Item = own::OwnProcedure> {
    UPGRADES.iter().map(|upgrade| own::OwnProcedure {
        name: upgrade.name,
        summary: upgrade.summary,
        is_for_survey: upgrade.is_slow,
    })
}

fn path_of(file: &str) -> PathBuf {
    format!("{BASE}/upgrades/{file}").into()
}

/// Returns whether the node lacked the file.
async fn install(node: &Node, file: &str) -> Result<bool, ChangeError> {
    let path = path_of(file);
    let present = supervised::read_if_exists(node, &path).await;
    let present = present.map_err(|error| interrupted(error.into()))?;
    let written = node.transport.write_file(&path, 0o644, &[]).await;
    written.map_err(|error| interrupted(error.into()))?;
    Ok(present.is_none())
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
        let mut is_new = true;
        for node in &*self.nodes {
            for addition in upgrade.additions {
                is_new &= install(node, addition.file).await?;
            }
        }
        let is_member = |node: &&Node| members.iter().any(|member| member.name == node.name);
        for outsider in self.nodes.iter().filter(|node| !is_member(node)) {
            restart(outsider).await?;
        }
        restart(first).await?;
        // The upgrade is completed also if the first member misbehaves, so that the cluster can be judged.
        let mut examined = Ok(());
        if upgrade.is_slow && is_new && members.len() > 1 {
            examined = self.examine_waiting(first, members).await;
            // It may have crashed meanwhile.
            self.start(first).await.map_err(interrupted)?;
        }
        for member in members.iter().filter(|node| node.name != first.name) {
            sleep(TIME_BETWEEN_MEMBERS).await;
            restart(member).await?;
        }
        examined?;
        for member in members {
            self.wait_for_upgrade(upgrade, member, until).await?;
        }
        Ok(format!("all {} members serve with it", members.len()))
    }

    /// A member that waits must say so for as long as it takes, and must obey a request to shut down.
    async fn examine_waiting(&self, member: &Node, members: &[Node]) -> Result<(), ChangeError> {
        OF_WAITING_MEMBER.perform(self, member, members).await?;
        let (path, limit) = ("/core/control/shutdown", scaled(SHUTDOWN_LIMIT));
        let answer = self.rest(member, &Method::POST, path, None, limit).await;
        // The library closes the socket before it has answered, and leaves the process running.
        self.kill(member).await.map_err(interrupted)?;
        self.start(member).await.map_err(interrupted)?;
        if let Err(error) = answer
            && error.kind() != NoAnswer::ConnectionLost.as_str()
        {
            let message = format!("{} did not shut down: {}", member.name, error.describe());
            let error = op_error(ANSWERED_ERROR, message);
            return Err(ChangeError::Indeterminate(error));
        }
        sleep(LONG_WAIT).await;
        OF_WAITING_MEMBER
            .perform(self, member, members)
            .await
            .map(drop)
    }

    /// Waits until the member's database has every member as upgraded, and the member is ready.
    async fn wait_for_upgrade(
        &self,
        upgrade: &Upgrade,
        member: &Node,
        until: Instant,
    ) -> Result<(), ChangeError> {
        let conditions = upgrade.additions.iter().map(|addition| addition.is_done);
        let behind = format!("WHERE NOT ({})", Vec::from_iter(conditions).join(" AND "));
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
        let checked = require_current_microd(outsider).await;
        checked.map_err(NotSent::preparing)?;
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
