//! Actions of a fault on the system's process on one node. [`super::process`] applies them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{Capabilities, CapabilityError, ProcessEvidence};
use harness_lab::remedy::chain;
use harness_lab::{BoxFuture, Node, patience::scaled, probe::ProbeSignal};
use tokio::time::timeout;

use crate::instant::NodeInstant;

/// Releases the node's lock if a capability overruns its own, much shorter timeout.
pub(crate) const ACTION_LIMIT: Duration = Duration::from_secs(120);

/// The membership as the workload tracks it. Never contacts a node.
pub trait Members: Send + Sync {
    /// Names of nodes that are members, or may be.
    fn members(&self) -> Vec<String>;

    /// How often the workload has wiped a node. If that grows while a fault holds the node down,
    /// the heal starts nothing: the system would come back with a new identity, or join by itself.
    fn wipe_count(&self, node: &str) -> u64;
}

/// The state in which a fault holds a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldState {
    Down,
    Frozen,
}

/// The faults that hold the processes of one node, by their numbers.
#[derive(Default)]
pub(crate) struct Holds {
    pub(crate) down: BTreeSet<u32>,
    pub(crate) frozen: BTreeSet<u32>,
    /// The faults that act on one named process. The others act on all.
    pub(super) only: BTreeMap<u32, &'static str>,
    /// The fault that wiped the node and must rejoin it.
    pub(crate) wiped: Option<u32>,
    /// Faults that found no process here, so their heal starts none.
    pub(crate) found_nothing: BTreeSet<u32>,
    /// How often the node had been wiped by the workload when it was taken down.
    pub(crate) wipe_count: u64,
    /// The process did not exit in time after SIGTERM, and may still do so.
    pub(crate) late_stop: bool,
}

pub(crate) fn is_down(fault: u32) -> String {
    format!("is down already, by fault {fault}")
}

impl Holds {
    fn holders(&self, state: HeldState) -> impl Iterator<Item = u32> {
        match state {
            HeldState::Down => self.down.iter().copied(),
            HeldState::Frozen => self.frozen.iter().copied(),
        }
    }

    /// A fault that holds this process; without a name, one that holds all.
    pub fn holder(&self, state: HeldState, process: Option<&str>) -> Option<u32> {
        self.holders(state)
            .find(|other| self.only.get(other).is_none_or(|own| Some(*own) == process))
    }

    /// A fault that holds all that `fault` acts on.
    pub fn covering(&self, state: HeldState, fault: u32) -> Option<u32> {
        self.holder(state, self.only.get(&fault).copied())
    }

    /// A fault that holds any of it.
    pub fn overlapping(&self, state: HeldState, fault: u32) -> Option<u32> {
        match self.only.get(&fault) {
            Some(process) => self.holder(state, Some(process)),
            None => self.holders(state).next(),
        }
    }

    pub fn already_down(&self, fault: u32) -> Option<String> {
        self.covering(HeldState::Down, fault).map(is_down)
    }

    pub fn already_wiped(&self) -> Option<String> {
        let other = self.wiped?;
        Some(format!("was wiped by fault {other}, which brings it back"))
    }

    pub fn in_state(&mut self, state: HeldState) -> &mut BTreeSet<u32> {
        match state {
            HeldState::Down => &mut self.down,
            HeldState::Frozen => &mut self.frozen,
        }
    }
}

/// The result of an action on one node.
pub(crate) enum Applied {
    Observed(String),
    /// There was no process, or another fault holds it already.
    Already(String),
    Failed(String),
}

/// How an action reaches several nodes at one instant.
pub(crate) enum Simultaneity {
    None,
    /// The agents send this signal at the instant, and the capability follows.
    BySignal(ProbeSignal),
    /// The command of [`LockedProcess::stop`] waits on each node for the instant.
    ByCommand,
}

/// An action on the process of one node. Both steps run under the node's lock.
#[async_trait]
pub(crate) trait ProcessAction: Sync {
    fn state(&self) -> HeldState {
        HeldState::Down
    }

    fn simultaneity(&self) -> Simultaneity {
        Simultaneity::None
    }

    /// How long it may take on an ordinary machine.
    fn limit(&self) -> Duration {
        ACTION_LIMIT
    }

    /// Registers the fault as a holder. Returns the result if other holders leave nothing to apply.
    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied>;

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied;
}

/// Kills or freezes the process.
pub(crate) struct Signal(pub ProbeSignal);

impl Signal {
    /// Calls the system's capability for this signal.
    pub(super) async fn call(
        &self,
        capabilities: &Capabilities,
        node: &Node,
    ) -> Result<ProcessEvidence, String> {
        let Capabilities { kill, pause, .. } = capabilities;
        match self.0 {
            ProbeSignal::Kill => {
                call_with_timeout("kill", kill.as_ref().map(|it| it.kill(node))).await
            }
            ProbeSignal::Stop => {
                call_with_timeout("pause", pause.as_ref().map(|it| it.pause(node))).await
            }
        }
    }
}

#[async_trait]
impl ProcessAction for Signal {
    fn state(&self) -> HeldState {
        match self.0 {
            ProbeSignal::Kill => HeldState::Down,
            ProbeSignal::Stop => HeldState::Frozen,
        }
    }

    fn simultaneity(&self) -> Simultaneity {
        Simultaneity::BySignal(self.0)
    }

    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied> {
        let paused = holds
            .covering(HeldState::Frozen, fault)
            .filter(|_| self.state() == HeldState::Frozen);
        let paused = paused.map(|other| format!("is paused already, by fault {other}"));
        let already = holds.already_down(fault).or(paused);
        holds.in_state(self.state()).insert(fault);
        already.map(Applied::Already)
    }

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied {
        let result = self.call(&process.capabilities, process.node).await;
        process.conclude(self.state(), result)
    }
}

/// The process of one node, locked for one fault.
pub(crate) struct LockedProcess<'a> {
    pub node: &'a Node,
    /// For the processes that the fault acts on.
    pub capabilities: Capabilities,
    pub fault: u32,
    pub holds: &'a mut Holds,
    /// How often the workload had wiped the node when it was locked.
    pub wipe_count: u64,
    pub(super) members: Option<&'a dyn Members>,
    pub(super) when: Option<NodeInstant>,
}

impl LockedProcess<'_> {
    /// Stops the system gracefully, at the common instant if there is one.
    pub async fn stop(&mut self) -> Result<ProcessEvidence, String> {
        let at_ns = self.when.map(|when| when.node_ns);
        let stop = self
            .capabilities
            .stop
            .as_ref()
            .map(|it| it.stop(self.node, at_ns));
        let result = call_with_timeout("stop", stop).await;
        self.holds.late_stop |= result.is_err();
        let mut seen = result?;
        if let (Some(when), Some(_)) = (self.when, seen.pid) {
            seen.detail += &format!(" (clocks known to ± {} µs)", when.bound_ns / 1000);
        }
        Ok(seen)
    }

    /// Updates the holds from a capability's result. After an error the action may still take effect.
    pub fn conclude(
        &mut self,
        state: HeldState,
        result: Result<ProcessEvidence, String>,
    ) -> Applied {
        match result {
            Ok(seen) if seen.pid.is_none() => {
                if state == HeldState::Down {
                    self.record_no_process();
                }
                Applied::Already(format!("no process is running ({})", seen.detail))
            }
            result => {
                self.holds.wipe_count = self.wipe_count;
                result.map_or_else(Applied::Failed, |seen| Applied::Observed(seen.detail))
            }
        }
    }

    /// No process ran. The heal starts one only on a member, where it must have ended by itself.
    pub fn record_no_process(&mut self) {
        let name = self.node.name.to_string();
        if self
            .members
            .is_some_and(|all| !all.members().contains(&name))
        {
            self.holds.down.remove(&self.fault);
            self.holds.found_nothing.insert(self.fault);
        }
    }
}

/// Awaits the call of a capability, if the system has it, for at most [`ACTION_LIMIT`].
pub(crate) async fn call_with_timeout(
    name: &str,
    call: Option<BoxFuture<'_, Result<ProcessEvidence, CapabilityError>>>,
) -> Result<ProcessEvidence, String> {
    let call = call.ok_or_else(|| format!("the system offers no {name}"))?;
    match timeout(scaled(ACTION_LIMIT), call).await {
        Ok(result) => result.map_err(|error| chain(&error)),
        Err(_) => Err(format!(
            "{name} did not end within {} s",
            scaled(ACTION_LIMIT).as_secs()
        )),
    }
}
