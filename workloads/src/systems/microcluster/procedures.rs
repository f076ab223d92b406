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
use harness_lab::{Exec, Node, patience::scaled};
use hyper::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use super::{Microcluster, MicroclusterOptions, options::PROGRAM, upgrades::Upgrade};
use crate::systems::{
    SystemError,
    certificate::{IssuedKeyPair, KeyPair},
    procedures::{Procedures, distribute, interrupted, not_offered, run, source_last, unreadable},
    rest_daemon::{Product, STEP_TIMEOUT, not_formed},
    wrong::WrongRequests,
};

const CERTIFICATE_PATH: &str = "/core/1.0/cluster/certificates/cluster";

/// An item of `cluster show`.
#[derive(Serialize, Deserialize)]
pub(super) struct ShownMember {
    id: u64,
    address: String,
    role: String,
    name: String,
}

/// Fails if the node has the `microd` of an earlier harness, which lacks what upgrades and wrong requests need.
pub(super) async fn require_current_microd(node: &Node) -> Result<(), ChangeError> {
    let usage = node.transport.exec(Exec::new([PROGRAM, "-help"])).await;
    let usage = usage.map_err(|error| interrupted(error.into()))?;
    match usage.stderr_text().contains("-pre-init-address") {
        true => Ok(()),
        false => not_offered(),
    }
}

impl Microcluster {
    /// The edit of a recovery: the survivor votes alone.
    pub(super) fn only_voter(&self, survivor: &Node) -> impl Fn(&mut ShownMember) + use<> {
        let name = self.options.member_name(survivor.name.as_str());
        move |member| {
            let is_survivor = member.name == name;
            member.role = if is_survivor { "voter" } else { "spare" }.to_owned();
        }
    }

    /// Gives all members a certificate from a new CA, and the CA's own certificate with it.
    pub(super) async fn install_issued_certificate(&self, via: &Node) -> Result<(), SystemError> {
        let failed =
            |cause: String| not_formed(format!("installing a certificate from a CA: {cause}"));
        let issued = IssuedKeyPair::new().map_err(|error| failed(error.to_string()))?;
        let body = json!({ "cert": issued.pair.certificate, "key": issued.pair.key, "ca": issued.authority });
        let answer = self.rest(
            via,
            &Method::PUT,
            CERTIFICATE_PATH,
            Some(&body),
            scaled(STEP_TIMEOUT),
        );
        answer
            .await
            .map(drop)
            .map_err(|error| failed(error.describe()))
    }

    /// With `--fast-keys`, replaces the certificate `server` or `cluster` of a daemon that is in no cluster.
    ///
    /// A daemon that refuses makes its own, which only costs time. So does one whose member's name is not its host's.
    pub(super) async fn offer_fast_key(&self, node: &Node, certificate: &str) {
        if !self.options.has_fast_keys {
            return;
        }
        let offer = async {
            let pair = KeyPair::fast(node.name.as_str()).map_err(|error| error.to_string())?;
            let body = json!({ "cert": pair.certificate, "key": pair.key });
            let path = format!("/core/1.0/cluster/certificates/{certificate}");
            let answer = self.rest(node, &Method::PUT, &path, Some(&body), scaled(STEP_TIMEOUT));
            answer.await.map_err(|error| error.describe())
        };
        if let Err(cause) = offer.await {
            tracing::warn!(
                "{} keeps its own {certificate} certificate: {cause}",
                node.name
            );
        }
    }

    /// The library takes the socket of a killed daemon for a running one.
    pub(super) async fn remove_stale_socket(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let socket = self.options.control_socket().display().to_string();
        let remove = Exec::new(["rm", "-f", &socket]).timeout(limit);
        run("rm", node, remove).await.map(drop)
    }

    /// The command that makes this change to the members that the node has now.
    pub(super) async fn edit_command(
        &self,
        node: &Node,
        change: impl Fn(&mut ShownMember),
        limit: Duration,
    ) -> Result<Exec, ChangeError> {
        let state = format!("--state-dir={}", self.options.state_folder().display());
        let command = |verb| Exec::new([PROGRAM, &state, "cluster", verb]).timeout(limit);
        let shown = run("cluster show", node, command("show")).await?;
        let mut members: Vec<ShownMember> = serde_yaml::from_str(&shown).map_err(unreadable)?;
        members.iter_mut().for_each(change);
        let edited = serde_yaml::to_string(&members).map_err(unreadable)?;
        Ok(command("edit").stdin(edited))
    }

    /// Edits the members on a stopped node, and returns the path of the archive that the others need.
    async fn edit(
        &self,
        node: &Node,
        change: impl Fn(&mut ShownMember),
        limit: Duration,
    ) -> Result<String, ChangeError> {
        self.remove_stale_socket(node, limit).await?;
        let command = self.edit_command(node, change, limit).await?;
        let printed = run("cluster edit", node, command).await?;
        Ok(printed.lines().last().unwrap_or_default().to_owned())
    }
}

#[async_trait]
impl Procedures for Microcluster {
    fn lacks(&self, procedure: Procedure) -> Option<String> {
        let why = match procedure {
            Procedure::Rename => "the library cannot rename a member",
            Procedure::Recover | Procedure::Readdress if !self.options.runs_microd() => {
                "a product has a command of its own for it, which a scenario's shell step can run"
            }
            _ => return None,
        };
        Some(why.to_owned())
    }

    fn wrong_requests(&self) -> Option<&dyn WrongRequests> {
        Some(self)
    }

    fn has_own(&self, name: &str) -> bool {
        Upgrade::named(name).is_some() && self.options.runs_microd()
    }

    async fn perform_own(
        &self,
        name: &str,
        member: &Node,
        members: &[Node],
        limit: Duration,
    ) -> Result<Option<String>, ChangeError> {
        require_current_microd(member).await?;
        match Upgrade::named(name) {
            Some(upgrade) => self
                .upgrade(upgrade, member, members, limit)
                .await
                .map(Some),
            None => not_offered(),
        }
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
        self.edit(survivor, self.only_voter(survivor), limit)
            .await?;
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
            if entry.name == self.options.member_name(member.name.as_str()) {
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
        let body = json!({ "cert": new.certificate, "key": new.key });
        let answer = self.rest(via, &Method::PUT, CERTIFICATE_PATH, Some(&body), limit);
        answer
            .await
            .map(drop)
            .map_err(|error| ChangeError::Indeterminate(error.to_op_error()))
    }

    async fn certificate(&self, node: &Node, limit: Duration) -> Result<String, ChangeError> {
        self.own_certificate(node, limit).await
    }
}
