//! The procedures of the manual's pages "How to recover a cluster" and "How to manage a cluster".

use std::{collections::BTreeSet, net::SocketAddr, path::Path, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, Kill, Start};
use harness_checkers::membership::procedures::settings::RoleSettings;
use harness_core::membership::procedure::{Procedure, other_address, other_name};
use harness_lab::{Exec, Node, shell::quote};

use super::{Cluster, Flavor, flavor::FlavorProgram};
use crate::systems::{
    SystemTiming, alterations,
    certificate::KeyPair,
    procedures::{Procedures, distribute, interrupted, run, source_last},
    rest_daemon::rest::RestError,
    wrong::WrongRequests,
};

/// What `cluster edit` leaves in the state folder for the other members, in the releases of LXD that edit only one.
const ARCHIVE: &str = "database/lxd_recovery_db.tar.gz";
/// What the archive is renamed to once the others have it. LXD 6.9 does not start on a member that finds its own archive.
const SENT_ARCHIVE: &str = "sent_recovery_db.tar.gz";

#[async_trait]
impl<F: Flavor> Procedures for Cluster<F> {
    fn lacks(&self, _: Procedure) -> Option<String> {
        None
    }

    fn wrong_requests(&self) -> Option<&dyn WrongRequests> {
        Some(self)
    }

    fn upgrade_waits_for_all(&self) -> bool {
        true
    }

    async fn settings(
        &self,
        via: &Node,
        limit: Duration,
    ) -> Result<Option<(RoleSettings, SystemTiming)>, ChangeError> {
        let read = self.present_settings(via, limit).await;
        read.map(Some).map_err(RestError::into_read_error)
    }

    async fn local_elements(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<BTreeSet<i64>, ChangeError> {
        self.own_elements(node, limit).await
    }

    async fn recover(&self, survivor: &Node, _limit: Duration) -> Result<(), ChangeError> {
        self.kill(survivor).await.map_err(interrupted)?;
        self.recover_from_quorum_loss(survivor)
            .await
            .map_err(interrupted)?;
        self.start(survivor).await.map(drop).map_err(interrupted)
    }

    /// Edits `source`. If that leaves an archive, the others get a copy; otherwise each is edited too.
    async fn readdress(
        &self,
        members: &[Node],
        source: &Node,
        member: &Node,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        for node in source_last(members, source) {
            self.kill(node).await.map_err(interrupted)?;
        }
        let new = SocketAddr::new(other_address(member.address), self.options.port);
        let command = format!(
            "{} {}",
            self.options.daemon_in_shell(),
            F::RECOVERY.join(" ")
        );
        let show = |node| {
            let exec = Exec::shell(format!("{command} show"));
            run("cluster show", node, exec.timeout(limit))
        };
        let shown = show(source).await?;
        let edit = async |node: &Node, own: &str| {
            let mut edited = shown.replace(&self.address(member), &new.to_string());
            // An edit may not change a name, and a node learns of a rename only with a heartbeat.
            for other in members {
                if !own.contains(&other.member_name()) {
                    edited = edited.replace(&other.member_name(), other.name.as_str());
                }
            }
            let exec = Exec::shell(format!("{command} edit")).stdin(edited.as_str());
            run("cluster edit", node, exec.timeout(limit)).await
        };
        let [archive, sent] = [ARCHIVE, SENT_ARCHIVE]
            .map(|name| self.options.state_folder.join(name).display().to_string());
        let is_whole = async |path: &str| {
            let test = Exec::shell(format!("! gzip -t {} || echo whole", quote(path)));
            let printed = run("gzip", source, test.timeout(limit)).await;
            printed.map(|printed| !printed.is_empty())
        };
        // An earlier attempt may have got that far, and such a release refuses a second edit.
        let is_edited = shown.contains(&new.to_string());
        if is_edited && !is_whole(&archive).await? && is_whole(&sent).await? {
            return Ok(());
        }
        if !(is_edited && is_whole(&archive).await?) {
            edit(source, &shown).await?;
        }
        if is_whole(&archive).await? {
            distribute(members, source, &archive, limit).await?;
            let rename = format!("mv {} {} && sync {1}", quote(&archive), quote(&sent));
            run("mv", source, Exec::shell(rename).timeout(limit)).await?;
        } else {
            for node in members.iter().filter(|node| node.name != source.name) {
                edit(node, &show(node).await?).await?;
            }
        }
        Ok(())
    }

    async fn rename(&self, via: &Node, member: &Node, limit: Duration) -> Result<(), ChangeError> {
        let (old, new) = (member.name.as_str(), other_name(member.name.as_str()));
        let listed = self
            .listed(via, limit)
            .await
            .map_err(RestError::into_read_error)?;
        if listed
            .iter()
            .all(|entry| entry["server_name"] != new.as_str())
        {
            let arguments = ["cluster", "rename", old, &new];
            self.run(via, FlavorProgram::Client, &arguments, limit)
                .await
                .map_err(interrupted)?;
        }
        Ok(())
    }

    async fn rotate_certificate(
        &self,
        via: &Node,
        new: &KeyPair,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let [certificate, key] =
            ["crt", "key"].map(|kind| format!("{}/new.{kind}", alterations::FOLDER));
        for (path, text) in [(&certificate, &new.certificate), (&key, &new.key)] {
            let written = via
                .transport
                .write_file(Path::new(path), 0o600, text.as_bytes())
                .await;
            written.map_err(|error| interrupted(error.into()))?;
        }
        let arguments = ["cluster", "update-certificate", &certificate, &key];
        self.run(via, FlavorProgram::Client, &arguments, limit)
            .await
            .map(drop)
            .map_err(interrupted)
    }

    async fn certificate(&self, node: &Node, limit: Duration) -> Result<String, ChangeError> {
        self.own_certificate(node, limit).await
    }
}
