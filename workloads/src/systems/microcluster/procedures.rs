//! The library's recovery, through `microd cluster edit`, and its endpoint for certificates.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, Kill, Start};
use harness_core::{
    event::OpError,
    membership::{
        procedure::{Procedure, other_address},
        refusal::NoAnswer,
    },
};
use harness_lab::{Exec, Node};
use hyper::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use super::{Microcluster, MicroclusterOptions, options::PROGRAM};
use crate::systems::{
    certificate::KeyPair,
    procedures::{Procedures, distribute, interrupted, run, source_last, unreadable},
    rest_daemon::Product,
};

/// An item of `cluster show`.
#[derive(Serialize, Deserialize)]
struct ShownMember {
    id: u64,
    address: String,
    role: String,
    name: String,
}

impl Microcluster {
    /// Edits the members on a stopped node, and returns the path of the archive that the others need.
    async fn edit(
        &self,
        node: &Node,
        change: impl Fn(&mut ShownMember),
        limit: Duration,
    ) -> Result<String, ChangeError> {
        let state = format!("--state-dir={}", self.options.state_folder().display());
        let command = |verb| Exec::new([PROGRAM, &state, "cluster", verb]).timeout(limit);
        // The library takes the socket of a killed daemon for a running one.
        let socket = self.options.control_socket().display().to_string();
        run("rm", node, Exec::new(["rm", "-f", &socket]).timeout(limit)).await?;
        let shown = run("cluster show", node, command("show")).await?;
        let mut members: Vec<ShownMember> = serde_yaml::from_str(&shown).map_err(unreadable)?;
        members.iter_mut().for_each(change);
        let edited = serde_yaml::to_string(&members).map_err(unreadable)?;
        let printed = run("cluster edit", node, command("edit").stdin(edited)).await?;
        Ok(printed.lines().last().unwrap_or_default().to_owned())
    }
}

#[async_trait]
impl Procedures for Microcluster {
    fn lacks(&self, procedure: Procedure) -> Option<String> {
        let why = match procedure {
            Procedure::Rename => "the library cannot rename a member",
            Procedure::Recover | Procedure::Readdress if self.options.daemon.program != PROGRAM => {
                "a product has a command of its own for it, which a scenario's shell step can run"
            }
            _ => return None,
        };
        Some(why.to_owned())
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

    async fn recover(&self, survivor: &Node, limit: Duration) -> Result<(), ChangeError> {
        self.kill(survivor).await.map_err(interrupted)?;
        let only_it_votes = |member: &mut ShownMember| {
            let is_survivor = member.name == survivor.name.as_str();
            member.role = if is_survivor { "voter" } else { "spare" }.to_owned();
        };
        self.edit(survivor, only_it_votes, limit).await?;
        self.start(survivor).await.map(drop).map_err(interrupted)
    }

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
        let new = SocketAddr::new(other_address(member.address), self.options.port());
        let moved = |entry: &mut ShownMember| {
            if entry.name == member.name.as_str() {
                entry.address = new.to_string();
            }
        };
        let archive = self.edit(source, moved, limit).await?;
        distribute(members, source, &archive, limit).await
    }

    async fn rotate_certificate(
        &self,
        via: &Node,
        new: &KeyPair,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        // Until its database is open, a member replaces only its own certificate, and answers with success.
        let ready = timeout(limit / 2, MicroclusterOptions::wait_ready(self, via)).await;
        if !matches!(ready, Ok(Ok(()))) {
            let message = format!("{} is not ready, so the request was not sent", via.name);
            return Err(ChangeError::Refused(OpError::new(
                NoAnswer::NotSent.as_str(),
                message,
            )));
        }
        let (path, body) = (
            "/core/1.0/cluster/certificates/cluster",
            json!({ "cert": new.certificate, "key": new.key }),
        );
        let answer = self.rest(via, &Method::PUT, path, Some(&body), limit).await;
        answer
            .map(drop)
            .map_err(|error| ChangeError::Indeterminate(error.to_op_error()))
    }

    async fn certificate(&self, node: &Node, limit: Duration) -> Result<String, ChangeError> {
        self.own_certificate(node, limit).await
    }
}
