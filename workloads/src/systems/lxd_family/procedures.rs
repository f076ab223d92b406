//! The procedures of the manual's pages "How to recover a cluster" and "How to manage a cluster".

use std::{collections::BTreeSet, net::SocketAddr, path::Path, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, Kill, Start};
use harness_core::membership::procedure::{Procedure, other_address, other_name};
use harness_lab::{Exec, Node};

use super::{Cluster, Flavor, flavor::Program};
use crate::systems::{
    alterations,
    certificate::KeyPair,
    procedures::{Procedures, interrupted, run, source_last},
    rest_daemon::rest::RestError,
};

#[async_trait]
impl<F: Flavor> Procedures for Cluster<F> {
    fn lacks(&self, _: Procedure) -> Option<String> {
        None
    }

    fn upgrade_waits_for_all(&self) -> bool {
        true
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

    /// Each member's configuration is edited by itself.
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
        for node in members {
            let mut edited = shown.replace(&self.address(member), &new.to_string());
            // An edit may not change a name, and a node learns of a rename only with a heartbeat.
            let own = show(node).await?;
            for renamed in members.iter().filter(|it| !own.contains(&it.member_name())) {
                edited = edited.replace(&renamed.member_name(), renamed.name.as_str());
            }
            let exec = Exec::shell(format!("{command} edit")).stdin(edited.as_str());
            run("cluster edit", node, exec.timeout(limit)).await?;
        }
        member.identity.set_moved();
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
            self.run(via, Program::Client, &arguments, limit)
                .await
                .map_err(interrupted)?;
        }
        member.identity.set_renamed();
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
        self.run(via, Program::Client, &arguments, limit)
            .await
            .map(drop)
            .map_err(interrupted)
    }

    async fn certificate(&self, node: &Node, limit: Duration) -> Result<String, ChangeError> {
        self.own_certificate(node, limit).await
    }
}
