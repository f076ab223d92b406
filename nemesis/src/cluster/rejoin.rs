//! Rejoins a node that lost its data: a live member removes it by force, and it joins again. A fixed member is started again.
//!
//! Until then no other fault may touch or start it. Damaged data are healed the same way where
//! possible, because an older copy lacks what the node has acknowledged since.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_capabilities::{Capabilities, ChangeError, Membership};
use harness_lab::remedy::chain;
use harness_lab::{Node, patience::scaled};
use tokio::time::{Instant, sleep, timeout};

use super::{
    action::{ACTION_LIMIT, Applied, Holds, call_with_timeout},
    process::Processes,
    report::{Cause, HealOutcome, NodeFailure},
};
use crate::targeting::resolve::minority;

/// How long a member may take to list the others.
const LIST_LIMIT: Duration = Duration::from_secs(5);
/// How long one removal, invitation or join may take.
const CHANGE_LIMIT: Duration = Duration::from_secs(45);
/// Extra time for such a call to hit its own timeout first.
const CHANGE_MARGIN: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the system may take to list its voters.
const VOTERS_LIMIT: Duration = Duration::from_secs(5);

/// Timeout for rejoining nodes outside a run.
const JOIN_LIMIT: Duration = Duration::from_secs(60);

/// Rejoins the nodes whose data is lost or damaged, one at a time, if the system's capabilities are
/// known. The result replaces each node's data errors.
pub(crate) async fn rejoin_damaged(
    nodes: &[Node],
    capabilities: Option<&Capabilities>,
    undone: &mut BTreeMap<u32, HealOutcome>,
) {
    let damaged = |at: &usize| {
        let name = nodes[*at].name.as_str();
        let mut troubles = undone.values().flat_map(|undone| &undone.failures);
        troubles.any(|trouble| trouble.cause == Cause::Data && trouble.node == name)
    };
    let damaged: Vec<usize> = (0..nodes.len()).filter(damaged).collect();
    let Some(capabilities) = capabilities.filter(|system| system.can_rejoin()) else {
        return;
    };
    if damaged.is_empty() {
        return;
    }
    let processes = Processes::new(nodes.to_vec(), capabilities.clone(), None);
    let deadline = Instant::now() + scaled(JOIN_LIMIT);
    let allowed = processes.may_wipe(&damaged).await;
    for at in damaged {
        let renewed = match &allowed {
            Ok(()) => {
                let renewed = processes.wipe_and_rejoin(at, 0, deadline).await;
                renewed.unwrap_or_else(|trouble| Err(trouble.text))
            }
            Err(why) => Err(why.clone()),
        };
        let name = nodes[at].name.as_str();
        for undone in undone.values_mut() {
            let of_data = |t: &NodeFailure| t.cause == Cause::Data && t.node == name;
            if !undone.failures.iter().any(of_data) {
                continue;
            }
            match &renewed {
                Ok(text) => {
                    undone.failures.retain(|trouble| !of_data(trouble));
                    undone.add_evidence(name, text);
                }
                Err(why) => {
                    for trouble in undone.failures.iter_mut().filter(|t| of_data(t)) {
                        trouble.text = format!("{}; {why}", trouble.text);
                    }
                }
            }
        }
    }
}

/// Kills the system and removes its data.
pub(crate) async fn wipe(capabilities: &Capabilities, node: &Node) -> Applied {
    match call_with_timeout("wipe", capabilities.wipe.as_ref().map(|it| it.wipe(node))).await {
        Ok(seen) if seen.pid.is_some() => {
            Applied::Observed(format!("{}, and its data are removed", seen.detail))
        }
        Ok(seen) => Applied::Already(format!(
            "no process is running ({}), and its data are removed",
            seen.detail
        )),
        Err(why) => Applied::Failed(why),
    }
}

impl Processes {
    /// Refuses to wipe more voters than a quorum can spare: the rest could not let them join again.
    pub(crate) async fn may_wipe(&self, nodes: &[usize]) -> Result<(), String> {
        let known = match &self.capabilities.leader {
            Some(leader) => timeout(scaled(VOTERS_LIMIT), leader.voters(&self.nodes))
                .await
                .ok(),
            None => None,
        };
        let voters: BTreeSet<usize> = match known.flatten() {
            Some(voters) => voters.iter().map(|voter| voter.ordinal).collect(),
            None => (0..self.nodes.len()).collect(),
        };
        let mut gone: BTreeSet<usize> = nodes.iter().copied().collect();
        for (at, holds) in self.holds.iter().enumerate() {
            // A locked node is being acted on, so count it as lost.
            if holds.try_lock().map_or(true, |holds| holds.wiped.is_some()) {
                gone.insert(at);
            }
        }
        let lost = gone.intersection(&voters).count();
        if lost <= minority(voters.len()) {
            return Ok(());
        }
        Err(format!(
            "{lost} of {} voters would be without their data, so the others could not readmit them",
            voters.len()
        ))
    }

    /// Wipes a node with damaged data and rejoins it. The inner result is the evidence, or the reason why
    /// the node was left alone.
    pub(crate) async fn wipe_and_rejoin(
        &self,
        at: usize,
        fault: u32,
        deadline: Instant,
    ) -> Result<Result<String, String>, NodeFailure> {
        let mut holds = self.holds[at].lock().await;
        match holds.wiped {
            Some(other) if other != fault => {
                let text = format!("was wiped by fault {other}, which brings it back");
                return Ok(Ok(text));
            }
            _ => {}
        }
        if let Some(other) = holds.down.first().or(holds.frozen.first()) {
            return Ok(Err(format!("fault {other} holds it")));
        }
        holds.wiped = Some(fault);
        let emptied = match wipe(&self.capabilities, &self.nodes[at]).await {
            Applied::Observed(text) | Applied::Already(text) => text,
            Applied::Failed(why) => {
                return Err(NodeFailure::lab(self.nodes[at].name.as_str(), why));
            }
        };
        let joined = self.rejoin(at, fault, &mut holds, deadline).await?;
        Ok(Ok(format!("{emptied}; {joined}")))
    }

    /// Lets a node that this fault wiped join again, retrying until the deadline.
    pub(crate) async fn rejoin(
        &self,
        at: usize,
        fault: u32,
        holds: &mut Holds,
        deadline: Instant,
    ) -> Result<String, NodeFailure> {
        if holds.wiped != Some(fault) {
            return Ok("was not wiped".to_owned());
        }
        let node = &self.nodes[at];
        let name = node.name.as_str();
        let fixed = self
            .capabilities
            .wipe
            .as_ref()
            .and_then(|wipe| wipe.fixed_members());
        loop {
            let left = scaled(CHANGE_LIMIT).min(deadline.saturating_duration_since(Instant::now()));
            let back = match (&self.capabilities.membership, fixed) {
                (Some(membership), _) => self.remove_and_join(node, membership, deadline).await,
                (None, Some(members)) => await_change(left, members.rejoin(node, left))
                    .await
                    .map(|()| "started without its data, and accepts a write".to_owned()),
                (None, None) => {
                    return Err(NodeFailure::lab(
                        name,
                        "the system lacks the capability to recover the node",
                    ));
                }
            };
            match back {
                Ok(text) => {
                    holds.wiped = None;
                    return Ok(text);
                }
                Err(why) if Instant::now() + RETRY_PAUSE >= deadline => {
                    return Err(NodeFailure {
                        node: name.to_owned(),
                        cause: Cause::System,
                        text: format!("was wiped, and could not rejoin: {why}"),
                    });
                }
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn remove_and_join(
        &self,
        node: &Node,
        membership: &Arc<dyn Membership>,
        deadline: Instant,
    ) -> Result<String, String> {
        let left = || scaled(CHANGE_LIMIT).min(deadline.saturating_duration_since(Instant::now()));
        let (via, listed) = self.member_that_answers(node, membership).await?;
        let name = node.name.as_str();
        let mut removed = "was no longer listed";
        if listed.iter().any(|member| member == name) {
            await_change(left(), membership.remove(via, node, true, left())).await?;
            removed = "removed by force";
        }
        timeout(scaled(ACTION_LIMIT), membership.stand_by(node))
            .await
            .map_err(|_| "it was not made ready in time".to_owned())?
            .map_err(|error| chain(&error))?;
        let invitation = await_change(left(), membership.invite(via, node, left())).await?;
        let started = Instant::now();
        await_change(left(), membership.join(via, node, &invitation, left())).await?;
        Ok(format!(
            "{removed} and rejoined through {} in {:.1} s",
            via.name,
            started.elapsed().as_secs_f64()
        ))
    }

    /// Another member that answers, and its list of members.
    async fn member_that_answers(
        &self,
        except: &Node,
        membership: &Arc<dyn Membership>,
    ) -> Result<(&Node, Vec<String>), String> {
        let mut last = "there is no other node".to_owned();
        for via in self.nodes.iter().filter(|via| via.name != except.name) {
            match await_change(scaled(LIST_LIMIT), membership.list(via, scaled(LIST_LIMIT))).await {
                Ok(listed) if listed.iter().any(|member| member == via.name.as_str()) => {
                    return Ok((via, listed));
                }
                Ok(_) => last = format!("{} is not a member", via.name),
                Err(why) => last = format!("{}: {why}", via.name),
            }
        }
        Err(format!("no member answers ({last})"))
    }
}

/// Awaits a call, and abandons it if it overruns its own timeout.
async fn await_change<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, ChangeError>>,
) -> Result<T, String> {
    match timeout(limit + CHANGE_MARGIN, call).await {
        Ok(done) => done.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "no answer within {} s",
            (limit + CHANGE_MARGIN).as_secs()
        )),
    }
}
