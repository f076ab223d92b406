//! Joining and removing members, by the commands that its users use.

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::{CapabilityError, ChangeError, Invitation, Membership, ProcessEvidence};
use harness_core::membership::FailBy;
use harness_core::membership::refusal::NoAnswer;
use harness_lab::Node;
use hyper::Method;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Cluster, Flavor, refusals,
    rest::{Database, UNAVAILABLE},
    token,
};
use crate::{
    client::op_error,
    holdings::Access,
    systems::rest_daemon::{
        obstacle::{self, Obstacle},
        rest::RestError,
    },
};

/// The address that LXD stores for an unclustered daemon.
pub(super) const NO_ADDRESS: &str = "0.0.0.0";
/// Part of LXD's error for a cluster request to an unclustered daemon.
const NOT_CLUSTERED: &str = "not clustered";

pub(super) fn not_clustered(error: &RestError) -> bool {
    error.message_contains(NOT_CLUSTERED)
}

impl<F: Flavor> Cluster<F> {
    /// The product's own list of members, as one daemon gives it.
    pub(super) async fn listed(
        &self,
        node: &Node,
        deadline: Duration,
    ) -> Result<Vec<Value>, RestError> {
        let path = "/1.0/cluster/members?recursion=1";
        let listed = self.rest(node, &Method::GET, path, None, deadline).await?;
        match listed {
            Value::Array(members) => Ok(members),
            Value::Null => Ok(Vec::new()),
            _ => Err(RestError::Malformed(
                "the member list is not an array".to_owned(),
            )),
        }
    }

    pub(super) async fn token(
        &self,
        via: &Node,
        name: &str,
        deadline: Duration,
    ) -> Result<String, ChangeError> {
        let output = self
            .client(via, &["cluster", "add", "-q", name], deadline)
            .await
            .map_err(|error| refusals::not_run(&error))?;
        refusals::without_membership_change(&output)?;
        token::parse(&output.stdout_text(), name).map_err(|detail| {
            ChangeError::Indeterminate(op_error(
                NoAnswer::Nonsense.as_str(),
                format!("invalid join token: {detail}"),
            ))
        })
    }

    pub(super) async fn join_as(
        &self,
        member: &Node,
        name: &str,
        address: &str,
        token: &str,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let preseed = self
            .options()
            .join_preseed(name, address, token)
            .map_err(|error| {
                ChangeError::Refused(op_error(NoAnswer::NotSent.as_str(), error.to_string()))
            })?;
        let _turn = self
            .requests
            .turn(Access::Shared, Instant::now() + deadline)
            .await?;
        let _under_way = self.joins.begin(member.name.as_str());
        let output = self
            .init(member, &preseed, deadline)
            .await
            .map_err(|error| refusals::not_run(&error))?;
        refusals::join(&output)?;
        let placed = self.place_member(member, deadline).await;
        placed.map_err(|error| ChangeError::Indeterminate(error.to_op_error()))
    }
}

#[async_trait]
impl<F: Flavor> Membership for Cluster<F> {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.start_empty(node).await
    }

    /// `lxd init --preseed` once more, with a new token.
    fn joins_unwiped(&self) -> bool {
        true
    }

    async fn invite(
        &self,
        via: &Node,
        member: &Node,
        deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        let token = self.token(via, member.name.as_str(), deadline).await?;
        Ok(Invitation { token: Some(token) })
    }

    /// `via` is unused: the token lists all online members, and the joiner uses the first that responds.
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
        let name = member.name.as_str();
        self.join_as(member, name, &self.address(member), token, deadline)
            .await
    }

    /// Only an unwritable certificate fails a join after the leader has added the pending member. LXD issues
    /// tokens even for names in use, and redirects a joiner to the leader even if the joiner is cut off from it.
    async fn join_against(
        &self,
        via: &Node,
        member: &Node,
        fail_by: FailBy,
        other: &Node,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let until = Instant::now() + deadline;
        let own = self.address(member);
        let (name, address, obstacle) = match fail_by {
            FailBy::NameClash => (&other.name, own, None),
            FailBy::RefusedAddress => (&member.name, self.address(other), None),
            FailBy::UnreachableMember => {
                (&member.name, own, Some(Obstacle::Cut(self.socket(other))))
            }
            FailBy::UnwritableCertificate => {
                let certificate = self.options().state_folder.join("cluster.crt");
                (&member.name, own, Some(Obstacle::Folder(certificate)))
            }
            _ => {
                let message = format!("a join of {} cannot fail by {fail_by}", F::NAME);
                return Err(ChangeError::Refused(op_error("not-offered", message)));
            }
        };
        let name = name.as_str();
        let left = || until.saturating_duration_since(Instant::now());
        let token = self.token(via, name, deadline).await?;
        let join = async { self.join_as(member, name, &address, &token, left()).await };
        obstacle::during(member, &F::PROCESS, obstacle, join).await
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let name = member.member_name();
        let mut arguments = vec!["cluster", "remove", &name, "--yes"];
        if force {
            arguments.push("--force");
        }
        let until = Instant::now() + deadline;
        let left = || until.saturating_duration_since(Instant::now());
        // Nothing may come to the member between its evacuation and its removal.
        let mut _turn = None;
        if self.options.holdings && !force {
            _turn = Some(
                self.requests
                    .turn(Access::Alone, until - deadline / 2)
                    .await?,
            );
            self.empty_member(via, member, left()).await?;
        }
        let output = self
            .client(via, &arguments, left())
            .await
            .map_err(|error| refusals::not_run(&error))?;
        refusals::remove(&output)
    }

    /// Through the REST interface that `lxc cluster list` uses.
    async fn list(&self, via: &Node, deadline: Duration) -> Result<Vec<String>, ChangeError> {
        let listed = self
            .listed(via, deadline)
            .await
            .map_err(RestError::into_read_error)?;
        listed
            .iter()
            .map(|member| member["server_name"].as_str().map(str::to_owned))
            .collect::<Option<_>>()
            .ok_or_else(|| {
                ChangeError::Indeterminate(op_error(
                    NoAnswer::Nonsense.as_str(),
                    "a member without a name",
                ))
            })
    }

    /// Whether the daemon can still read, through the leader, a member table that lists other nodes. False if
    /// it is stopped, returns an error, or is not ready while members reject its certificate. The last
    /// case is a removed daemon after a restart: it accepts requests, and waits for the database for ever.
    async fn can_access_data(&self, node: &Node, deadline: Duration) -> Result<bool, ChangeError> {
        let half = deadline / 2;
        let query = "SELECT name, address FROM nodes";
        let error = match self.sql(node, Database::Global, query, half).await {
            Ok(rows) => return Ok(rows.iter().any(|row| names_another(row, node))),
            Err(RestError::Answer { code, .. }) if code != UNAVAILABLE => return Ok(false),
            Err(error) => error,
        };
        self.takes_part_unanswered(node, &error, half).await
    }
}

/// Whether the row describes a cluster member other than this node.
fn names_another(row: &[Value], node: &Node) -> bool {
    let is = |column: usize, text: &str| row.get(column).and_then(Value::as_str) == Some(text);
    !is(0, &node.member_name()) && !is(1, NO_ADDRESS)
}
