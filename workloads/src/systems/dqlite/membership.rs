//! Joining and removing members of a cluster of `dqlite-demo`, as its operators would.
//!
//! - A join starts the program with `--join` and the addresses of all members. The joiner generates an id, is
//!   added by the leader as a spare, takes a role if one is free, and then serves HTTP. The join is complete
//!   when it serves HTTP and the leader lists its id.
//! - A remove sends REMOVE to the leader while the member runs, like `.remove` in go-dqlite's shell. A leader
//!   transfers leadership first, because removing itself can crash it (dqlite #324). The harness then stops
//!   the removed node permanently, as an application would. With `force` the member keeps running, unless it
//!   is still joining: it would add itself again, so it is killed first.
//! - A remove that loses its leader is `ok` if the next leader has committed it. Left indeterminate, it could
//!   never be repeated, and the node would be out of use for the rest of the load.
//! - The leader's go-dqlite replaces a removed voter at its next role adjustment.
//!
//! In 1.11.5 a removed node that keeps running is not notified. It keeps the old configuration, receives no
//! entries and does not add itself again. Its HTTP interface still reads and writes the cluster's data as an
//! ordinary client, since dqlite without TLS has no authentication. A joiner killed between its ADD and the
//! deletion of its `join` file repeats the ADD after a restart, for as long as its id is in the cluster.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use dqlite_wire::{
    client::{ClientError, ConnectionLimits, Deadline, connect},
    outcome::Sent,
};
use harness_capabilities::{
    CapabilityError, ChangeError, Invitation, Kill, Membership, ProcessEvidence, Start,
};
use harness_core::membership::refusal::{NoAnswer, Refusal};
use harness_core::view::Role;
use harness_lab::{Node, remedy};

use super::{
    super::supervised,
    Dqlite, http,
    origin::NodeOrigin,
    outcome, paths,
    roles::{FailedHandOvers, find_member},
    session::{self, NodeConnector},
};
use crate::sql;

/// How long a removal that lost its leader waits for the next one.
const CONFIRM_LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between checks of a joiner's process and log; each check spawns a few processes on the node.
const LOG_INTERVAL: Duration = Duration::from_millis(750);
/// Pause before retrying a change after a transient refusal.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Timeout for one HTTP request during a join.
const SERVES_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for a script that does not wait for anything.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum wait for a stop, so that it can be observed even close to the deadline.
const STOP_WAIT_MIN_S: u64 = 1;
/// How long a removed node may take to stop before it is killed. It has no role to hand over, but looks for a
/// leader for a minute if it knows none.
const RETIRE_WAIT_S: u32 = 15;
/// How much of a joiner's log is read, in bytes.
const LOG_LIMIT_BYTES: usize = 256 * 1024;

/// The state that earlier processes left on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PriorState {
    /// The raft id in `info.yaml`, if that file exists.
    id: Option<u64>,
    /// Whether a join was started and not completed.
    is_joining: bool,
    log_bytes: u64,
}

impl PriorState {
    /// Reads what [`paths::inspect_script`] prints.
    fn read(text: &str) -> Self {
        let mut prior = Self::default();
        for line in text.lines() {
            match line.split_once(' ') {
                Some(("identity", id)) => prior.id = id.trim().parse().ok(),
                Some(("log", bytes)) => prior.log_bytes = bytes.trim().parse().unwrap_or(0),
                None if line == "joining" => prior.is_joining = true,
                _ => {}
            }
        }
        prior
    }
}

fn left(deadline: Deadline) -> Duration {
    deadline
        .instant()
        .saturating_duration_since(tokio::time::Instant::now())
}

/// Whether a leader lacks the id, and then commits a write. Its list alone may show an uncommitted change.
async fn is_removal_committed(via: &Node, id: u64, deadline: Deadline) -> bool {
    while left(deadline) > RETRY_PAUSE {
        let answer = async {
            let mut leader = session::leader_via(via, deadline).await.ok()?;
            let members = session::members(&mut leader, deadline).await.ok()?;
            if members.iter().any(|member| member.id == id) {
                return Some(false);
            }
            let connection = &mut leader.connection;
            connection.open(sql::DATABASE, deadline).await.ok()?;
            for statement in [
                "CREATE TABLE IF NOT EXISTS harness_barriers (n INTEGER)",
                "INSERT INTO harness_barriers VALUES (0)",
            ] {
                connection.exec_sql(statement, &[], deadline).await.ok()?;
            }
            Some(true)
        };
        if let Some(is_committed) = answer.await {
            return is_committed;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    false
}

impl Dqlite {
    async fn prior_state(&self, node: &Node) -> Result<PriorState, CapabilityError> {
        let text = supervised::script(
            node,
            "inspect the existing data of dqlite-demo",
            paths::inspect_script(node),
            SCRIPT_TIMEOUT,
        )
        .await?;
        Ok(PriorState::read(&text))
    }

    /// The raft id in the node's data folder, if it has one.
    pub(super) async fn stored_id(&self, node: &Node) -> Result<Option<u64>, CapabilityError> {
        Ok(self.prior_state(node).await?.id)
    }

    /// Checks a joiner's process and log. An error ends the join.
    async fn check_joiner(&self, member: &Node, log_from: u64) -> Result<(), ChangeError> {
        let log = member
            .transport
            .read_file(&paths::PROCESS.log_file(), log_from, LOG_LIMIT_BYTES)
            .await
            .unwrap_or_default();
        if let Some(error) = outcome::permanent_refusal(&String::from_utf8_lossy(&log)) {
            return Err(error);
        }
        match self.is_running(member).await {
            Ok(false) => {
                let words = paths::PROCESS.log_tail(member).await;
                let message = format!("its process ended while it joined; {words}");
                Err(outcome::indeterminate("ended", message))
            }
            // A failed check is no reason to abort the join.
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// Kills a joiner whose address belongs to another id, since it would retry forever. If the other id
    /// still has the address afterwards, the join had no effect and the joiner's data is removed.
    async fn abort_join(
        &self,
        via: &Node,
        member: &Node,
        why: ChangeError,
        deadline: Deadline,
    ) -> ChangeError {
        let own = self
            .prior_state(member)
            .await
            .ok()
            .and_then(|prior| prior.id);
        if let Err(error) = self.kill(member).await {
            return outcome::from_node_error(&error);
        }
        let is_other = async {
            let mut leader = session::leader_via(via, deadline).await.ok()?;
            let members = session::members(&mut leader, deadline).await.ok()?;
            Some(find_member(&members, member).is_ok_and(|found| Some(found.id) != own))
        };
        let cause = why.into_cause();
        if is_other.await != Some(true) {
            return ChangeError::Indeterminate(cause);
        }
        match self.kill_and_clear(member).await {
            Ok(_) => ChangeError::Refused(cause),
            Err(error) => outcome::from_node_error(&error),
        }
    }

    async fn remove_from_raft(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        deadline: Deadline,
    ) -> Result<(), ChangeError> {
        let mut hand_overs = FailedHandOvers::default();
        loop {
            match self
                .remove_once(via, member, force, &mut hand_overs, deadline)
                .await
            {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) if outcome::is_retryable(&error) && left(deadline) > RETRY_PAUSE => {}
                Err(error) => return Err(error),
            }
            tokio::time::sleep(RETRY_PAUSE.min(left(deadline))).await;
        }
    }

    /// Whether it was removed; false if the leader was asked to step down first.
    async fn remove_once(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        hand_overs: &mut FailedHandOvers,
        deadline: Deadline,
    ) -> Result<bool, ChangeError> {
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        let target = find_member(&members, member)?;
        if target.id == leader.node.id {
            if force {
                let message = format!(
                    "{} is the leader, and a forced removal does not contact it; stop it, or remove it without force",
                    member.name
                );
                return Err(outcome::refused(Refusal::Leads.as_str(), message));
            }
            self.make_another_lead(&mut leader, &members, hand_overs, deadline)
                .await?;
            return Ok(false);
        }
        if force {
            self.end_unfinished_join(member, deadline).await;
        }
        let Err(error) = leader.connection.remove(target.id, deadline).await else {
            return Ok(true);
        };
        let error = outcome::from_wire_error(&error, Sent::Membership);
        if matches!(error, ChangeError::Indeterminate(_))
            && is_removal_committed(via, target.id, deadline.within(CONFIRM_LIMIT)).await
        {
            return Ok(true);
        }
        Err(error)
    }

    /// A node that does not answer is left alone: removing such a node is what force is for.
    async fn end_unfinished_join(&self, member: &Node, deadline: Deadline) {
        let limit = SCRIPT_TIMEOUT.min(left(deadline) / 2);
        let script = paths::end_join_script(member);
        if let Err(error) = supervised::script(member, "end its join", script, limit).await {
            tracing::debug!("{}: {}", member.name, remedy::chain(&error));
        }
    }

    /// Whether the node's own dqlite socket answers queries, which only a leader does.
    async fn serves_by_socket(&self, node: &Node, deadline: Deadline) -> Result<bool, ChangeError> {
        let connector = NodeConnector::new(node, left(deadline));
        let query = async {
            let address = paths::db_address(node);
            let mut connection =
                connect(&connector, &address, ConnectionLimits::default(), deadline).await?;
            connection.open(paths::DATABASE, deadline).await?;
            connection
                .query_sql("SELECT count(*) FROM sqlite_master", &[], deadline)
                .await
        };
        match query.await {
            Ok(_) => Ok(true),
            Err(ClientError::Rejected { .. }) => Ok(false),
            Err(error) if outcome::is_no_listener(&error) => Ok(false),
            Err(error) => {
                let message = remedy::chain(&error);
                Err(outcome::indeterminate("not-told", message))
            }
        }
    }
}

#[async_trait]
impl Membership for Dqlite {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.kill_and_clear(node).await
    }

    /// A restarted `dqlite-demo --join` resumes its join.
    fn joins_unwiped(&self) -> bool {
        true
    }

    async fn invite(
        &self,
        via: &Node,
        _member: &Node,
        deadline: Duration,
    ) -> Result<Invitation, ChangeError> {
        // dqlite has no tokens, so this only checks that `via` is a member. It queries the leader, because a
        // node that has just joined does not list itself yet.
        let deadline = Deadline::after(deadline);
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        find_member(&members, via)?;
        Ok(Invitation { token: None })
    }

    async fn join(
        &self,
        via: &Node,
        member: &Node,
        _invitation: &Invitation,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let deadline = Deadline::after(deadline);
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        drop(leader);
        // An error before the process starts proves that the join had no effect.
        let not_begun = |error: CapabilityError| {
            outcome::refused(NoAnswer::NotBegun.as_str(), remedy::chain(&error))
        };
        let prior = self.prior_state(member).await.map_err(not_begun)?;
        let known = find_member(&members, member).ok().map(|found| found.id);
        if prior.id.is_some() && prior.id != known && !prior.is_joining {
            let message = format!(
                "{} has the data of an earlier membership; wipe it first",
                member.name
            );
            return Err(outcome::refused(NoAnswer::NotWiped.as_str(), message));
        }
        let mut addresses = vec![paths::db_address(via)];
        addresses.extend(members.into_iter().map(|found| found.address));
        let own = paths::db_address(member);
        let mut seen = BTreeSet::new();
        addresses.retain(|address| *address != own && seen.insert(address.clone()));
        self.start_as(member, &NodeOrigin::Join(addresses))
            .await
            .map_err(|error| outcome::from_node_error(&error))?;
        match self
            .wait_for_join(via, member, prior.log_bytes, deadline)
            .await
        {
            Err(ChangeError::Refused(cause)) => Err(self
                .abort_join(via, member, ChangeError::Refused(cause), deadline)
                .await),
            waited => waited,
        }
    }

    async fn remove(
        &self,
        via: &Node,
        member: &Node,
        force: bool,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let deadline = Deadline::after(deadline);
        self.remove_from_raft(via, member, force, deadline).await?;
        if force {
            return Ok(());
        }
        let wait_s = left(deadline).as_secs().max(STOP_WAIT_MIN_S);
        let wait_s = u32::try_from(wait_s).map_or(RETIRE_WAIT_S, |s| s.min(RETIRE_WAIT_S));
        let mut retired = self.retire(member, wait_s).await;
        if retired.is_err() && self.kill(member).await.is_ok() {
            retired = self.retire(member, wait_s).await;
        }
        match retired {
            Ok(_) => Ok(()),
            Err(error) => {
                let message = format!(
                    "the member was removed, but its stop was not observed: {}",
                    remedy::chain(&error)
                );
                Err(outcome::indeterminate("not-stopped", message))
            }
        }
    }

    fn exposes_raft(&self) -> bool {
        true
    }

    async fn remove_directly(
        &self,
        via: &Node,
        member: &Node,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let deadline = Deadline::after(deadline);
        let mut leader = session::leader_via(via, deadline).await?;
        let members = session::members(&mut leader, deadline).await?;
        let id = find_member(&members, member)?.id;
        let removed = leader.connection.remove(id, deadline).await;
        removed.map_err(|error| outcome::from_wire_error(&error, Sent::Membership))
    }

    async fn assign(
        &self,
        via: &Node,
        member: &Node,
        role: Role,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        let role = match role {
            Role::Voter => dqlite_wire::Role::Voter,
            Role::StandBy => dqlite_wire::Role::StandBy,
            Role::Spare => dqlite_wire::Role::Spare,
        };
        self.assign_role(via, member, role, deadline).await
    }

    async fn list(&self, via: &Node, deadline: Duration) -> Result<Vec<String>, ChangeError> {
        let deadline = Deadline::after(deadline);
        let attempt = || async move {
            session::members(&mut session::leader_via(via, deadline).await?, deadline).await
        };
        let members = loop {
            match attempt().await {
                // Each request has a short timeout of its own, but only the whole deadline shows a hang.
                Err(ChangeError::Refused(error))
                    if error.kind == NoAnswer::Timeout.as_str() && !deadline.is_over() =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                members => break members?,
            }
        };
        Ok(members
            .into_iter()
            .map(|member| match self.node_at(&member.address) {
                Some(node) => node.name.to_string(),
                None => member.address,
            })
            .collect())
    }

    /// Whether the node's own dqlite answers queries. HTTP proves nothing: without TLS, a removed node can
    /// still write to the cluster as a client.
    async fn can_access_data(&self, node: &Node, deadline: Duration) -> Result<bool, ChangeError> {
        let deadline = Deadline::after(deadline);
        let indeterminate = |message: String| Err(outcome::indeterminate("not-told", message));
        match self.is_running(node).await {
            Ok(true) => {}
            Ok(false) => return Ok(false),
            Err(error) => return indeterminate(remedy::chain(&error)),
        }
        self.serves_by_socket(node, deadline).await
    }
}

impl Dqlite {
    async fn wait_for_join(
        &self,
        via: &Node,
        member: &Node,
        log_from: u64,
        deadline: Deadline,
    ) -> Result<(), ChangeError> {
        let mut last = String::from("no request was sent");
        let mut watched = Instant::now();
        while !deadline.is_over() {
            let wait = SERVES_TIMEOUT.min(left(deadline));
            match http::put(member, "harness-joined", member.name.as_str(), wait).await {
                Ok(()) => match self.is_listed(via, member, deadline).await {
                    Ok(true) => return Ok(()),
                    Ok(false) => {
                        last = "it serves HTTP, but the leader does not list it".to_owned()
                    }
                    Err(error) => last = error.to_string(),
                },
                Err(error) => last = remedy::chain(&error),
            }
            if watched.elapsed() >= LOG_INTERVAL {
                self.check_joiner(member, log_from).await?;
                watched = Instant::now();
            }
            tokio::time::sleep(POLL_INTERVAL.min(left(deadline))).await;
        }
        let message = format!("{} was not observed to join in time: {last}", member.name);
        Err(outcome::indeterminate(NoAnswer::Timeout.as_str(), message))
    }

    /// Whether the leader lists the member under its current id.
    async fn is_listed(
        &self,
        via: &Node,
        member: &Node,
        deadline: Deadline,
    ) -> Result<bool, ChangeError> {
        let id = self
            .prior_state(member)
            .await
            .map_err(|error| outcome::from_node_error(&error))?
            .id;
        // `via` may have left by now; the new member can find the leader too.
        let soon = Deadline::after(SERVES_TIMEOUT.min(left(deadline)));
        let mut leader = match session::leader_via(via, soon).await {
            Ok(leader) => leader,
            Err(_) => session::leader_via(member, deadline).await?,
        };
        let members = session::members(&mut leader, deadline).await?;
        Ok(find_member(&members, member).is_ok_and(|found| Some(found.id) == id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prior_state_is_parsed_from_script_output() {
        let prior = |id, is_joining, log_bytes| PriorState {
            id,
            is_joining,
            log_bytes,
        };
        let table = [
            ("absent\nlog 0\n", prior(None, false, 0)),
            (
                "absent\nidentity 3297041220608546238\nlog 512\n",
                prior(Some(3_297_041_220_608_546_238), false, 512),
            ),
            (
                "running 7 S\nidentity 12\njoining\nlog 9\n",
                prior(Some(12), true, 9),
            ),
            // Half-written: there is a file, and no id in it.
            ("absent\nidentity \njoining\nlog 0\n", prior(None, true, 0)),
        ];
        for (text, expected) in table {
            assert_eq!(PriorState::read(text), expected, "{text:?}");
        }
    }
}
