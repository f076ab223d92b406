//! Joining and removing members, and which errors prove that nothing changed.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, ChangeError, Invitation, Leader, Membership, ProcessEvidence,
};
use harness_core::membership::FailBy;
use harness_core::membership::refusal::{NoAnswer, Refusal};
use harness_lab::{Exec, Node};
use hyper::Method;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Microcluster, PROCESS, options::hook_file};
use crate::{
    client::op_error,
    systems::from_file::{self, template},
    systems::rest_daemon::{
        POLL_INTERVAL, Product,
        obstacle::{self, Obstacle},
        rest::RestError,
    },
};

/// The library reverts a failed join, and resets a removed member, after it has answered. The operation stays
/// open for up to this long, so that traces and function triggers cover that work.
const CLEANUP_TIME: Duration = Duration::from_secs(3);

/// Parts of error messages that prove a rejection before any effect, each with its kind in the history.
type Refusals = [(&'static str, &'static str)];

/// A joiner tries one member after another and reports only the last error, so no error of a member proves
/// anything.
const JOIN_REFUSALS: &Refusals = &[
    ("Unable to initialize cluster: ", "already-clustered"),
    ("Failed to run pre-init hook", "hook-failed"),
];
const REMOVE_REFUSALS: &Refusals = &[
    ("Membership consistency check failed", "inconsistent"),
    ("Failed to gather membership data", "unavailable"),
    (
        "No remote exists with the given name",
        Refusal::NotFound.as_str(),
    ),
    ("not found in truststore", Refusal::NotFound.as_str()),
    (
        "not found in dqlite or database",
        Refusal::NotFound.as_str(),
    ),
    ("Cannot leave a cluster with", "last-member"),
    ("no remaining non-pending members", "last-member"),
];

fn classify(refusals: &Refusals, error: &RestError) -> ChangeError {
    match refusals
        .iter()
        .find(|(text, _)| error.message_contains(text))
    {
        Some((_, kind)) => ChangeError::Refused(op_error(kind, error.describe())),
        None if error.kind() == NoAnswer::NotSent.as_str() => {
            ChangeError::Refused(error.to_op_error())
        }
        None => ChangeError::Indeterminate(error.to_op_error()),
    }
}

pub(super) fn left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

impl Microcluster {
    /// Joins with a token, or bootstraps a cluster without one.
    pub(super) async fn initialize(
        &self,
        node: &Node,
        name: &str,
        address: &str,
        token: Option<&str>,
        timeout: Duration,
    ) -> Result<(), RestError> {
        let mut config = self.options.daemon.init_config.clone();
        if self.options.runs_microd() {
            // Its hooks log this, which shows that they have got the configuration.
            config.insert("node".to_owned(), node.name.to_string());
        }
        let request = json!({
            "name": self.options.member_name(name),
            "address": address,
            "bootstrap": token.is_none(),
            "join_token": token.unwrap_or_default(),
            "config": config,
        });
        let answer = self.rest(
            node,
            &Method::POST,
            "/core/control",
            Some(&request),
            timeout,
        );
        answer.await.map(drop)
    }

    /// The names of the nodes that are members, and not pending.
    pub(super) async fn full_members(
        &self,
        node: &Node,
        timeout: Duration,
    ) -> Result<Vec<String>, RestError> {
        let rows = self.member_rows(node, "name", "WHERE role <> 'PENDING'", timeout);
        let names: Vec<String> = serde_json::from_value(rows.await?.concat().into())
            .map_err(|error| RestError::Malformed(error.to_string()))?;
        let nodes = names.iter().map(|name| self.options.node_name(name));
        Ok(nodes.collect())
    }

    /// Returns once a heartbeat has given the new member a role.
    async fn join_as(
        &self,
        node: &Node,
        name: &str,
        address: &str,
        token: &str,
        until: Instant,
    ) -> Result<(), ChangeError> {
        if let Err(error) = self
            .initialize(node, name, address, Some(token), left(until))
            .await
        {
            let error = classify(JOIN_REFUSALS, &error);
            if matches!(error, ChangeError::Indeterminate(_)) {
                sleep_until(until.min(Instant::now() + CLEANUP_TIME)).await;
            }
            return Err(error);
        }
        while Instant::now() < until {
            let members = self.full_members(node, left(until)).await;
            if members.is_ok_and(|members| members.iter().any(|member| member == name)) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        let message =
            format!("the join succeeded, but {name} was not observed to leave the role PENDING");
        Err(ChangeError::Indeterminate(op_error(
            NoAnswer::Timeout.as_str(),
            message,
        )))
    }

    /// With an address, the removal is forced. v3 needs the address for a member outside the truststore, and v2
    /// ignores it.
    pub(super) fn removal_path(&self, name: &str, address: Option<SocketAddr>) -> String {
        let path = format!("/core/1.0/cluster/{}", self.options.member_name(name));
        match address {
            Some(address) => format!("{path}?force=1&address={address}"),
            None => path,
        }
    }

    async fn wait_for_reset(&self, node: &Node, until: Instant) {
        while Instant::now() < until
            && !matches!(self.is_initialized(node, left(until)).await, Ok(false))
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn obstacle(&self, fail_by: FailBy, joiner: &Node, other: &Node) -> Option<Obstacle> {
        let failing = |hook| Obstacle::File(hook_file(hook, "fail"), "");
        Some(match fail_by {
            FailBy::NameClash | FailBy::RefusedAddress | FailBy::UnwritableCertificate => {
                return None;
            }
            FailBy::UnreachableMember => Obstacle::Cut(self.socket(other)),
            FailBy::PortTaken => Obstacle::PortTaken(self.socket(joiner)),
            // The library runs this file whenever it opens the database.
            FailBy::SchemaError => Obstacle::File(
                self.options.state_folder().join("patch.global.sql"),
                "SELECT * FROM no_such_table;",
            ),
            FailBy::PreInitHook => failing("pre-init"),
            FailBy::PreJoinHook => failing("pre-join"),
            FailBy::PostJoinHook => failing("post-join"),
        })
    }
}

#[async_trait]
impl Membership for Microcluster {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let started = self.start_empty(node).await?;
        self.offer_fast_key(node, "server").await;
        Ok(started)
    }

    fn joins_unwiped(&self) -> bool {
        true
    }

    async fn invite(
        &self,
        via: &Node,
        member: &Node,
        deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        let token = self.token(via, member.name.as_str(), Instant::now() + deadline);
        let token = token.await.map_err(RestError::into_read_error)?;
        Ok(Invitation { token: Some(token) })
    }

    /// The token lists all members, and the joiner contacts the first that answers.
    async fn join(
        &self,
        _via: &Node,
        member: &Node,
        invitation: &Invitation,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let missing =
            || ChangeError::Refused(op_error(NoAnswer::NotSent.as_str(), "a join needs a token"));
        let token = invitation.token.as_deref().ok_or_else(missing)?;
        let (name, address) = (member.name.as_str(), self.address(member));
        let until = Instant::now() + deadline;
        let token = self.with_down_members_first(token).await;
        self.join_as(member, name, &address, &token, until).await
    }

    async fn join_against(
        &self,
        via: &Node,
        member: &Node,
        fail_by: FailBy,
        other: &Node,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let until = Instant::now() + deadline;
        let owner = |clash| if fail_by == clash { other } else { member };
        let name = owner(FailBy::NameClash).name.as_str();
        let address = self.address(owner(FailBy::RefusedAddress));
        let token = self.token(via, name, until).await;
        let token = token.map_err(|error| ChangeError::Refused(error.to_op_error()))?;
        let join = self.join_as(member, name, &address, &token, until);
        let obstacle = self.obstacle(fail_by, member, other);
        obstacle::during(member, &PROCESS, obstacle, join).await
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let (until, daemon) = (Instant::now() + deadline, &self.options.daemon);
        if let Some(command) = if force {
            &daemon.force_remove
        } else {
            &daemon.remove
        } {
            let values = [
                ("node", self.options.member_name(member.name.as_str())),
                ("address", member.member_address().to_string()),
            ];
            let script = template::shell(
                command,
                &values.map(|(name, value)| (name.to_owned(), value)).into(),
            );
            let exec = Exec {
                env: self.options.environment(),
                ..Exec::shell(script).timeout(deadline)
            };
            let answer = from_file::answer("remove", via, exec)
                .await
                .map_err(ChangeError::Indeterminate)?;
            if answer.code != 0 {
                return Err(ChangeError::Indeterminate(answer.error("remove", via)));
            }
            self.wait_for_reset(member, until.min(Instant::now() + CLEANUP_TIME))
                .await;
            return Ok(());
        }
        let path = self.removal_path(member.name.as_str(), force.then(|| self.socket(member)));
        let send = async |via: &Node| {
            let answer = self
                .rest(via, &Method::DELETE, &path, None, left(until))
                .await;
            answer.map_err(|error| classify(REMOVE_REFUSALS, &error))
        };
        let mut removed = send(via).await;
        // v2 looks the name up in the local truststore, and only the leader's has pending members.
        if force
            && matches!(&removed, Err(ChangeError::Refused(error)) if error.kind == Refusal::NotFound.as_str())
            && let Some(leader) = self.leader(std::slice::from_ref(via)).await
        {
            removed = send(&leader).await;
        }
        removed?;
        self.wait_for_reset(member, until.min(Instant::now() + CLEANUP_TIME))
            .await;
        Ok(())
    }

    /// Reads the table behind the product's list. The list itself contacts every member, so it hangs in a
    /// partition.
    async fn list(&self, via: &Node, deadline: Duration) -> Result<Vec<String>, ChangeError> {
        self.full_members(via, deadline)
            .await
            .map_err(RestError::into_read_error)
    }

    async fn can_access_data(&self, node: &Node, deadline: Duration) -> Result<bool, ChangeError> {
        match self.full_members(node, deadline / 2).await {
            Ok(members) => Ok(members.iter().any(|name| name != node.name.as_str())),
            Err(RestError::Answer { .. }) => Ok(false),
            Err(error) => self.takes_part_unanswered(node, &error, deadline / 2).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_before_any_effect_is_a_refusal() {
        let check = "Membership consistency check failed after timeout: …";
        let last_attempt = format!("3 join attempts were unsuccessful. Last error: {check}");
        for (refusals, message, expected) in [
            (REMOVE_REFUSALS, check, Some("inconsistent")),
            (
                REMOVE_REFUSALS,
                "No remote exists with the given name \"n4\"",
                Some("not-found"),
            ),
            (
                REMOVE_REFUSALS,
                "No truststore entry found for node with name \"n4\"",
                None,
            ),
            (REMOVE_REFUSALS, "Database is not yet initialized", None),
            (
                JOIN_REFUSALS,
                "Unable to initialize cluster: Database is online",
                Some("already-clustered"),
            ),
            (JOIN_REFUSALS, &last_attempt, None),
        ] {
            let error = RestError::Answer {
                code: 500,
                message: message.to_owned(),
            };
            let kind = match classify(refusals, &error) {
                ChangeError::Refused(error) => Some(error.kind),
                ChangeError::Indeterminate(_) => None,
            };
            assert_eq!(kind.as_deref(), expected, "{message}");
        }
    }
}
