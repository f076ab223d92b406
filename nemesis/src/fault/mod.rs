//! [`Fault`] describes a kind of fault, and its `Method` injects, observes and heals it.
//! The faults themselves are in [`crate::faults`].

pub mod options;
pub mod script;
pub(crate) mod scripted;

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::fault::{Evidence, Heal};
use harness_lab::{BoxFuture, Node, doctor::KernelFeature, probe::ProbeSignal};
use tokio::time::Instant;

use self::{
    options::{FaultOptionError, FaultOptions, OptionInfo},
    script::{Lack, Scripted},
};
use crate::{
    cluster::{FaultCluster, action::ProcessAction, report::HealOutcome},
    error::PrepareError,
    symbols::GoRuntime,
    targeting::{
        Target, Targets,
        cut::Cut,
        resolve::{ResolveError, Resolved, TargetFacts, resolve},
    },
};

/// How long a lane tries to heal a fault before it leaves that to the final heal.
pub const LANE_HEAL_LIMIT: Duration = Duration::from_secs(30);
/// The heal timeout of a fault whose node is removed from the cluster and rejoins.
pub const WIPE_HEAL_LIMIT: Duration = Duration::from_secs(90);

/// One kind of fault. Two values are equal if their names are.
pub struct Fault {
    /// As on the command line, in plans and in ledgers.
    pub name: &'static str,
    /// For help: what it does.
    pub summary: &'static str,
    /// For help: what proves that it took effect.
    pub evidence: &'static str,
    /// For help: how it is healed, and what proves that.
    pub heal: &'static str,
    pub options: &'static [OptionInfo],
    pub targets: Targets,
    pub needs: FaultNeeds,
    /// The part of a node that its scripts take over. Of the [`Scripted`] faults that name the same
    /// part, only one can be active on a node.
    pub exclusive: Option<&'static str>,
    /// The system's process is gone or frozen until the heal. Recorded in the ledger for checkers.
    pub keeps_node_down: bool,
    pub absence: NodeAbsence,
    /// The node loses its data, so the heal removes it from the cluster and lets it join again.
    pub changes_membership: bool,
    /// Whether it accounts for an exit of the system's process on one of its nodes.
    pub explains_exit: fn(&ExitAfterFault) -> bool,
    pub at_function: AtFunction,
    pub heal_limit: Duration,
    /// Its colour and pattern in plots, 0 to 7. `None` takes one that is free in that report.
    pub hatch: Option<u8>,
    pub method: FaultMethod,
}

/// When the node itself does not answer because of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeAbsence {
    Never,
    WhileInjecting,
    /// The fault halts the node's machine, and the controller runs it again.
    UntilHealed,
}

/// How a fault acts on nodes. Another crate gets one from [`Fault::of_scripts`].
#[derive(Clone, Copy)]
pub struct FaultMethod(pub(crate) &'static dyn Method);

impl Fault {
    /// The defaults, for use as `Fault { summary, ..Fault::new(name, method) }`.
    pub(crate) const fn new(name: &'static str, method: &'static dyn Method) -> Self {
        Self {
            name,
            summary: "",
            evidence: "",
            heal: "",
            options: &[],
            targets: Targets::ANY_NODES,
            needs: FaultNeeds::NOTHING,
            exclusive: None,
            keeps_node_down: false,
            absence: NodeAbsence::Never,
            changes_membership: false,
            explains_exit: |_| false,
            at_function: AtFunction::Refused(
                "the process stands still there, and this fault needs one that runs",
            ),
            heal_limit: LANE_HEAL_LIMIT,
            hatch: None,
            method: FaultMethod(method),
        }
    }

    /// The defaults of a fault that is shell scripts, for use as `Fault { summary, ..Fault::of_scripts(name, &SCRIPTS) }`.
    pub const fn of_scripts(name: &'static str, scripts: &'static Scripted) -> Self {
        Self::new(name, scripts)
    }

    /// Parses `NAME=VALUE` pieces; the other options get their defaults.
    pub fn parse_options(&self, pieces: &[&str]) -> Result<FaultOptions, FaultOptionError> {
        FaultOptions::parse(self.name, self.options, pieces)
    }

    /// Turns a target into nodes. `order` is the plan's permutation of the nodes.
    pub fn resolve(
        &self,
        target: &Target,
        order: &[u32],
        facts: &TargetFacts<'_>,
    ) -> Result<Resolved, ResolveError> {
        resolve(self.name, self.targets, target, order, facts)
    }

    /// The names of the capabilities that it needs and the system lacks.
    pub fn missing(&self, capabilities: &Capabilities, at_function: bool) -> Vec<&'static str> {
        let lacking = self.needs.system.iter().filter(|need| match need {
            Capability::Membership if self.changes_membership && capabilities.can_rejoin() => false,
            _ => !need.is_in(capabilities),
        });
        let mut missing: Vec<_> = lacking.map(|need| need.name()).collect();
        if at_function && capabilities.program.is_none() {
            missing.push("program with functions to watch");
        }
        if at_function
            && self.at_function == AtFunction::WhileFrozen
            && capabilities.pause.is_none()
        {
            missing.push(Capability::Pause.name());
        }
        missing
    }

    /// Refuses a fault from outside the node in a lab whose nodes have no machines.
    pub fn check_machines(&self, has_machines: bool) -> Result<(), PrepareError> {
        if self.absence == NodeAbsence::UntilHealed && !has_machines {
            return Err(PrepareError::NoMachines { kind: self.name });
        }
        Ok(())
    }

    /// Checks whether each node supports the fault. Empty if the fault has no such check.
    pub fn offers<'a>(
        &'static self,
        nodes: &'a [Node],
        capabilities: &'a Capabilities,
    ) -> BoxFuture<'a, Vec<(String, Offer)>> {
        self.method.0.offers(self, nodes, capabilities)
    }

    /// Whether it acts on the thread that reaches a function or a line, and so needs such a trigger.
    #[doc(hidden)]
    pub fn acts_on_thread(&self) -> bool {
        self.method.0.acts_on_thread()
    }

    /// Its shell scripts, if it is a scripted fault.
    pub fn scripted(&self) -> Option<&'static Scripted> {
        self.method.0.as_scripted()
    }
}

impl PartialEq for Fault {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Fault {}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl fmt::Debug for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

#[derive(Clone, Copy, Debug)]
pub struct FaultNeeds {
    /// Checked before the run.
    pub system: &'static [Capability],
    /// An option of the system without which it cannot work. Checked with the other options.
    pub option: Option<NeededOption>,
    /// For help: what nodes must have. The fault's method checks it.
    pub node: &'static str,
    /// Checked by `harness doctor` and `harness run --dry-run`.
    pub kernel: &'static [KernelFeature],
    /// It is observed in traffic between nodes, so how they connect is measured before the load.
    pub traffic: bool,
}

impl FaultNeeds {
    pub const NOTHING: Self = Self::system(&[]);

    pub const fn system(system: &'static [Capability]) -> Self {
        Self {
            system,
            option: None,
            node: "",
            kernel: &[],
            traffic: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeededOption {
    /// As in `harness.yaml`.
    pub name: &'static str,
    /// For remedies: its flag, with a value if it takes one.
    pub example: &'static str,
}

/// A field of [`Capabilities`] that a fault can need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    Start,
    Stop,
    Kill,
    Pause,
    Wipe,
    Membership,
    Transfer,
    Leader,
    Program,
    DataFolder,
}

impl Capability {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Stop => "stop",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Wipe => "wipe",
            Self::Membership => "membership",
            Self::Transfer => "leader-transfer",
            Self::Leader => "leader",
            Self::Program => "program",
            Self::DataFolder => "data folder",
        }
    }

    fn is_in(self, capabilities: &Capabilities) -> bool {
        match self {
            Self::Start => capabilities.start.is_some(),
            Self::Stop => capabilities.stop.is_some(),
            Self::Kill => capabilities.kill.is_some(),
            Self::Pause => capabilities.pause.is_some(),
            Self::Wipe => capabilities.wipe.is_some(),
            Self::Membership => capabilities.membership.is_some(),
            Self::Transfer => capabilities.transfer.is_some(),
            Self::Leader => capabilities.leader.is_some(),
            Self::Program => capabilities.program.is_some(),
            Self::DataFolder => capabilities.data.is_some(),
        }
    }
}

/// Whether a node supports a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Offer {
    /// With a description if it does so by a fallback.
    Offered(Option<String>),
    Lacking(Lack),
    /// The check itself failed.
    Unknown(String),
}

/// The behaviour of a fault at a crash point (`@fn=`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtFunction {
    /// The signal that the probe sends is the whole injection.
    Signal(ProbeSignal),
    /// The probe freezes the process, the fault is injected, and the process resumes.
    WhileFrozen,
    /// It cannot be used there, for this reason.
    Refused(&'static str),
}

/// An exit of the system's process after a fault was injected into its node.
#[derive(Clone, Copy, Debug)]
pub struct ExitAfterFault {
    pub code: Option<i32>,
    pub by_sigkill: bool,
    pub by_sigterm: bool,
    /// It happened before the heal was complete.
    pub before_healed: bool,
    /// It followed the injection within the time that a graceful shutdown may take.
    pub during_shutdown: bool,
}

impl ExitAfterFault {
    pub fn killed_before_healed(&self) -> bool {
        self.by_sigkill && self.before_healed
    }
}

/// One fault of a run, with its target resolved. Nodes are indices into `cluster.nodes`.
#[derive(Clone)]
pub(crate) struct Injection {
    /// Its number in the ledger.
    pub id: u32,
    pub kind: &'static Fault,
    pub options: FaultOptions,
    pub nodes: Vec<usize>,
    pub cut: Cut,
    pub cluster: Arc<FaultCluster>,
    /// Set while a fault that acts on a thread is injected.
    pub thread: Option<StoppedThread>,
}

/// The thread that has reached a crash point.
#[derive(Clone)]
pub(crate) struct StoppedThread {
    pub id: u32,
    pub go: Option<GoRuntime>,
}

/// Proof that a fault took effect, or the reason why it does not count.
pub(crate) type Observation = Result<Vec<Evidence>, String>;

/// How a fault acts on nodes, in the order of the calls. Most faults use [`Scripted`] or
/// [`OnProcess`] instead of implementing it. Every call must end by itself, even if a node hangs.
#[async_trait]
pub(crate) trait Method: Sync {
    fn acts_on_thread(&self) -> bool {
        false
    }

    /// Before the run: refuses a lab in which the fault cannot work.
    async fn check(&self, _nodes: &[Node]) -> Result<(), PrepareError> {
        Ok(())
    }

    /// Before the run: which nodes support it. Only nodes that a target can select have to.
    async fn offers(
        &self,
        _kind: &'static Fault,
        _nodes: &[Node],
        _can: &Capabilities,
    ) -> Vec<(String, Offer)> {
        Vec::new()
    }

    /// Refuses resolved nodes: before the ledger names them, and again just before the injection.
    async fn permit(&self, _cluster: &FaultCluster, _nodes: &[usize]) -> Result<(), String> {
        Ok(())
    }

    /// Idempotent scripts that heal it without the controller, for the ledger and the guards.
    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal>;

    /// Injects it, and returns the evidence gathered while no other fault could interfere.
    /// The future is dropped if the run is interrupted.
    async fn inject(&self, fault: &Injection) -> Observation;

    /// Waits for evidence that exists only once all nodes have the fault.
    async fn observe(&self, _fault: &Injection) -> Observation {
        Ok(Vec::new())
    }

    /// Before the heal: why it is no longer in effect. `None` if it is, or if no node answers.
    async fn lapsed(&self, _fault: &Injection, _deadline: Instant) -> Option<String> {
        None
    }

    /// Heals it and confirms that. Also called if `inject` failed or never ran, and retried after a
    /// failure.
    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome;

    fn as_scripted(&self) -> Option<&Scripted> {
        None
    }
}

/// The method of a fault that ends or freezes the system's process; the heal starts or resumes it.
pub(crate) struct OnProcess(pub &'static dyn ProcessAction);

#[async_trait]
impl Method for OnProcess {
    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        fault
            .cluster
            .processes
            .heal_scripts(fault.id, self.0.state(), &fault.nodes)
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let processes = &fault.cluster.processes;
        processes.inject(fault.id, self.0, &fault.nodes).await
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        let processes = &fault.cluster.processes;
        processes
            .heal(fault.id, self.0.state(), &fault.nodes, deadline)
            .await
    }
}
