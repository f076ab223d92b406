//! State shared by the lanes of a run, and the steps that resolve and record a fault.
//!
//! A fault is listed as open from before its intent is written until its heal is confirmed, so the final
//! heal finds it wherever its lane was interrupted.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use harness_capabilities::Capabilities;
use harness_core::{
    facts::FaultFacts,
    fault::{Evidence, Heal, Intent, LedgerStep, Triggered},
    sync::Lock,
    trigger::FaultMoment,
};
use harness_lab::{Node, probe::Probe};
use tokio::{
    sync::{broadcast, watch},
    time::{Instant, sleep, timeout_at},
};

use super::{
    live::{ActiveFault, ActiveFaults, Stage},
    wait::{PhaseSubscription, Phases, StepEvent},
};
use crate::{
    cluster::{
        FaultCluster,
        action::{HeldState, Members},
        guard::{GuardSetting, Guards},
        journal::{FaultHeader, FaultJournal, JournalClock, Ledger, NemesisLog},
        reach::Connections,
        report::{HealOutcome, reason},
    },
    fault::{AtFunction, Injection, NodeAbsence, Observation},
    plan::Planned,
    points::Functions,
    targeting::{
        NodeAlias, Selector, Target, Targets,
        resolve::{ResolveError, Resolved, TargetFacts},
    },
};

/// How long to wait for the leader or the voters to be known before falling back.
const LEADER_LIMIT: Duration = Duration::from_secs(3);
const LEADER_PAUSE: Duration = Duration::from_millis(250);
/// How many steps of other faults a lane may lag behind.
const STEPS_KEPT: usize = 1024;

/// The dependencies of an executor.
pub struct Setup {
    /// In the order that the schedule was drawn for.
    pub nodes: Vec<Node>,
    pub capabilities: Capabilities,
    /// Given if the workload changes the membership.
    pub members: Option<Arc<dyn Members>>,
    pub ledger: Arc<dyn Ledger>,
    pub log: Arc<dyn NemesisLog>,
    pub clock: Arc<dyn JournalClock>,
    /// Needed by faults that wait for an operation.
    pub phases: Option<Arc<dyn Phases>>,
    /// Arms probes, for faults at crash points.
    pub functions: Arc<dyn Functions>,
    /// How nodes heal themselves if the controller dies; `None` if they do not.
    pub guard: Option<GuardSetting>,
}

/// A fault whose intent is in the ledger.
pub(super) struct OpenFault {
    pub head: FaultHeader,
    pub injection: Injection,
    lane: u32,
    /// For a fault at a crash point: the node with the probe.
    pub probed: Option<usize>,
    /// For the process that the probe watches.
    pub watched: Capabilities,
    /// The probe, once armed; replaced if its agent is lost.
    point: Mutex<Option<Arc<Probe>>>,
    observed: AtomicBool,
    healing: AtomicBool,
}

impl OpenFault {
    /// Whether it was observed, and not found to have lapsed.
    pub fn is_observed(&self) -> bool {
        self.observed.load(Ordering::Relaxed)
    }

    /// Returns true for the first attempt to heal it.
    pub fn begin_heal(&self) -> bool {
        !self.healing.swap(true, Ordering::Relaxed)
    }

    pub fn point(&self) -> Option<Arc<Probe>> {
        self.point.locked().clone()
    }

    pub fn set_point(&self, point: Probe) -> Arc<Probe> {
        Arc::clone(self.point.locked().insert(Arc::new(point)))
    }

    /// The node whose process the probe freezes only for the injection. A heal resumes it too.
    pub fn frozen(&self) -> &[usize] {
        match self.injection.kind.at_function {
            AtFunction::WhileFrozen => self.probed.as_slice(),
            _ => &[],
        }
    }

    fn heal_scripts(&self) -> Vec<Heal> {
        let Injection { kind, cluster, .. } = &self.injection;
        let mut heals = kind.method.0.heal_scripts(&self.injection);
        heals.extend(cluster.processes.heal_scripts(
            self.head.id,
            HeldState::Frozen,
            self.frozen(),
        ));
        heals
    }
}

pub(super) struct LaneContext {
    pub cluster: Arc<FaultCluster>,
    pub functions: Arc<dyn Functions>,
    pub journal: Arc<FaultJournal>,
    pub live: Arc<ActiveFaults>,
    /// The progress of every fault, for lanes that begin or end with another.
    pub steps: broadcast::Sender<StepEvent>,
    /// Whether the run was interrupted, as opposed to its load ending as planned.
    pub interrupted: watch::Sender<bool>,
    phases: Option<Arc<dyn Phases>>,
    /// Subscriptions made before the load, by number in the plan.
    early: Mutex<BTreeMap<u32, PhaseSubscription>>,
    open: Mutex<BTreeMap<u32, Arc<OpenFault>>>,
    last_id: AtomicU32,
}

impl LaneContext {
    pub fn new(setup: Setup, connections: Connections) -> Self {
        let journal = Arc::new(FaultJournal::new(setup.ledger, setup.log, setup.clock));
        let guards = Guards::new(setup.guard, setup.nodes.clone(), Arc::clone(&journal));
        let cluster = FaultCluster::new(
            setup.nodes,
            setup.capabilities,
            setup.members,
            connections,
            guards,
        );
        Self {
            cluster: Arc::new(cluster),
            functions: setup.functions,
            journal,
            live: Arc::default(),
            steps: broadcast::Sender::new(STEPS_KEPT),
            interrupted: watch::Sender::new(false),
            phases: setup.phases,
            early: Mutex::default(),
            open: Mutex::default(),
            last_id: AtomicU32::new(0),
        }
    }

    /// Why a lane was cancelled.
    pub fn cancel_reason(&self) -> &'static str {
        match *self.interrupted.borrow() {
            true => "the run was interrupted",
            false => "the load ended",
        }
    }

    /// Subscribes to operations before the load, whose first ones the lane would otherwise miss.
    pub fn listen_early(&self, planned: &Planned) {
        if let Some(listening) = self.listen(planned) {
            self.early.locked().insert(planned.id, listening);
        }
    }

    /// The early subscription of this fault, or a new one.
    pub fn listen(&self, planned: &Planned) -> Option<PhaseSubscription> {
        let phases = self.phases.as_ref()?;
        let early = self.early.locked().remove(&planned.id);
        Some(early.unwrap_or_else(|| PhaseSubscription::new(phases, planned.during())))
    }

    pub fn open_faults(&self) -> Vec<Arc<OpenFault>> {
        self.open.locked().values().cloned().collect()
    }

    /// Determines the nodes that the target means now.
    pub async fn resolve(
        &self,
        planned: &Planned,
        subject: Option<&str>,
    ) -> Result<Resolved, String> {
        let Planned {
            kind,
            target,
            order,
            ..
        } = planned;
        let cluster = &self.cluster;
        let names: Vec<String> = cluster
            .nodes
            .iter()
            .map(|node| node.name.to_string())
            .collect();
        let (mut leader, mut voters) = self.leader_and_voters(planned).await;
        let mut members = cluster.processes.members();
        if let Some(process) = planned.process(&cluster.capabilities) {
            let hosts = members.get_or_insert_with(|| (0..names.len()).collect());
            hosts.retain(|at| process.runs_on(*at));
            leader = leader.filter(|at| !planned.is_drawn || hosts.contains(at));
            // The voters are servers. Of another process, all count.
            if !self.is_server(process.name())
                || voters.iter().flatten().any(|at| !process.runs_on(*at))
            {
                voters = Some(hosts.clone());
            }
        }
        if target.selector() == Some(&Selector::Other) {
            let open = self.open_faults();
            let spared = members.get_or_insert_with(|| (0..names.len()).collect());
            spared.retain(|at| !open.iter().any(|fault| fault.injection.nodes.contains(at)));
            if spared.is_empty() {
                return Err("every member already has an active fault".to_owned());
            }
        }
        let facts = TargetFacts {
            nodes: &names,
            leader,
            voters: voters.as_deref(),
            subject: subject.and_then(|name| cluster.index_of(name)),
            members: members.as_deref(),
        };
        let resolved = match kind.resolve(target, order, &facts) {
            // The plan cannot know the voters: while there are only two, they have no minority.
            Err(ResolveError::NoNode { .. }) if planned.is_drawn => {
                kind.resolve(&Target::Nodes(Selector::One), order, &facts)
            }
            resolved => resolved,
        };
        let resolved = resolved.map_err(|error| error.to_string())?;
        kind.method.0.permit(cluster, &resolved.nodes).await?;
        Ok(resolved)
    }

    fn is_server(&self, name: &str) -> bool {
        self.cluster
            .capabilities
            .process(None)
            .is_some_and(|first| first.name() == name)
    }

    /// Asks the system only for what the target needs.
    async fn leader_and_voters(&self, planned: &Planned) -> (Option<usize>, Option<Vec<usize>>) {
        let FaultCluster {
            nodes,
            capabilities,
            ..
        } = &*self.cluster;
        let Some(system) = &capabilities.leader else {
            return (None, None);
        };
        let index = |node: &Node| self.cluster.index_of(node.name.as_str());
        let names = Vec::from_iter(nodes.iter().map(|node| node.name.as_str()));
        let needs_both = planned.kind.targets == Targets::Successor
            || planned.target.alias(&names) == Some(NodeAlias::Follower);
        let deadline = Instant::now() + LEADER_LIMIT;
        let (mut leader, mut voters) = (None, None);
        if needs_both || planned.target.needs_leader() {
            let found = poll(deadline, || system.leader(nodes)).await;
            leader = found.as_ref().and_then(index);
        }
        if needs_both || (planned.target.needs_voters() && leader.is_none()) {
            // Waiting for a leader may have used up the time; allow one more request.
            let deadline = deadline.max(Instant::now() + LEADER_PAUSE);
            let found = poll(deadline, || system.voters(nodes)).await;
            voters = found.map(|found| found.iter().filter_map(index).collect());
        }
        (leader, voters)
    }

    /// Numbers the fault and puts its heal scripts on disk; on an error it must not be injected.
    /// A fault that was not resolved is recorded too, without nodes.
    pub async fn record_intent(
        &self,
        planned: &Planned,
        resolved: Option<&Resolved>,
    ) -> io::Result<Arc<OpenFault>> {
        let fault = Arc::new(self.number(planned, resolved));
        let (head, cut) = (&fault.head, &fault.injection.cut);
        if resolved.is_some() {
            self.open.locked().insert(head.id, Arc::clone(&fault));
            self.live.enter(ActiveFault {
                fault: head.id,
                kind: planned.kind,
                label: head.label.clone(),
                nodes: head.nodes.clone(),
                since_ns: self.journal.run_ns(),
                stage: Stage::Injecting,
            });
        }
        let only = self.cluster.processes.name_for(head.id);
        let intent = Intent {
            kind: head.kind.to_owned(),
            label: head.label.clone(),
            nodes: head.nodes.clone(),
            planned: Some(planned.id),
            keeps_node_down: Some(
                planned.kind.keeps_node_down && only.is_none_or(|name| self.is_server(name)),
            ),
            hatch: planned.kind.hatch,
            connections: (!cut.is_empty()).then(|| self.cluster.network.connections(cut)),
            heals: fault.heal_scripts(),
            machines: match planned.kind.absence {
                NodeAbsence::UntilHealed => head.nodes.clone(),
                _ => Vec::new(),
            },
        };
        if let Err(error) = self.journal.write(head, LedgerStep::Intend(intent)).await {
            self.close(head.id);
            return Err(error);
        }
        Ok(fault)
    }

    fn number(&self, planned: &Planned, resolved: Option<&Resolved>) -> OpenFault {
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let Resolved { nodes, cut, .. } = resolved.cloned().unwrap_or_default();
        let process = planned.process(&self.cluster.capabilities);
        if let Some(process) = process.clone().filter(|_| !planned.only_watches_process()) {
            self.cluster.processes.narrow(id, process);
        }
        OpenFault {
            watched: self.cluster.capabilities.narrowed(process.as_ref()),
            head: FaultHeader {
                id,
                kind: planned.kind.name,
                label: label(planned, resolved, process.map(|process| process.name())),
                nodes: nodes
                    .iter()
                    .map(|at| self.cluster.name(*at).to_owned())
                    .collect(),
            },
            lane: planned.lane,
            probed: planned.entry().and(nodes.first().copied()),
            injection: Injection {
                id,
                kind: planned.kind,
                options: planned.options.clone(),
                nodes,
                cut,
                thread: None,
                cluster: Arc::clone(&self.cluster),
            },
            point: Mutex::default(),
            observed: AtomicBool::new(false),
            healing: AtomicBool::new(false),
        }
    }

    /// Hands the heal scripts to the guards of their nodes; on an error it must not be injected.
    pub async fn arm_guards(&self, fault: &OpenFault) -> Result<(), String> {
        let heals = fault.heal_scripts();
        let nodes: Vec<usize> = heals
            .iter()
            .filter_map(|heal| self.cluster.index_of(&heal.node))
            .collect();
        // A node that is booting has no guard to take them.
        let _no_boot = self.cluster.defer_boots(&nodes).await;
        self.cluster.guards.arm(&fault.head, &heals).await
    }

    pub async fn record_injection(&self, fault: &OpenFault, triggered: Option<Triggered>) {
        if let Some(triggered) = triggered {
            self.journal
                .write_or_report(&fault.head, LedgerStep::Triggered(triggered))
                .await;
        }
        self.journal
            .write_or_report(&fault.head, LedgerStep::Asked)
            .await;
        self.announce(fault, FaultMoment::Asked);
    }

    pub async fn record_observation(&self, fault: &OpenFault, observation: Observation) {
        let observed = observation.is_ok();
        fault.observed.store(observed, Ordering::Relaxed);
        let (step, stage) = match observation {
            Ok(mut evidence) => {
                let only = self.cluster.processes.name_for(fault.head.id);
                evidence.extend(
                    only.zip(fault.head.nodes.first())
                        .map(|(name, node)| Evidence {
                            node: node.clone(),
                            text: FaultFacts::text(|facts| facts.process = Some(name.to_owned())),
                        }),
                );
                (LedgerStep::Observed { evidence }, Stage::Observed)
            }
            Err(reason) => (LedgerStep::NotObserved { reason }, Stage::NotObserved),
        };
        self.live.stage(fault.head.id, stage);
        self.journal.write_or_report(&fault.head, step).await;
        if observed {
            self.announce(fault, FaultMoment::Observed);
        }
    }

    /// A fault that was not healed completely stays open, and with the guards.
    pub async fn record_heal(&self, fault: &OpenFault, undone: &HealOutcome) {
        let id = fault.head.id;
        if undone.failures.is_empty() {
            let evidence = undone.evidence.clone();
            self.journal
                .write_or_report(&fault.head, LedgerStep::Healed { evidence })
                .await;
            self.cluster.guards.release(id).await;
            self.close(id);
            self.announce(fault, FaultMoment::Healed);
        } else {
            let reason = reason(&undone.failures);
            tracing::warn!(fault = id, %reason, "healing failed");
            self.live.stage(id, Stage::HealFailed);
            self.journal
                .write_or_report(
                    &fault.head,
                    LedgerStep::HealFailed {
                        reason,
                        only_data: false,
                    },
                )
                .await;
        }
    }

    fn announce(&self, fault: &OpenFault, step: FaultMoment) {
        // Fails only if no lane listens.
        let _ = self.steps.send(StepEvent {
            lane: fault.lane,
            step,
            time_ns: self.journal.run_ns(),
            fault: fault.head.id,
            label: fault.head.label.clone(),
            nodes: fault.head.nodes.clone(),
        });
    }

    fn close(&self, id: u32) {
        self.open.locked().remove(&id);
        self.live.leave(id);
    }
}

fn label(planned: &Planned, resolved: Option<&Resolved>, process: Option<&str>) -> String {
    let Some(Resolved { label, .. }) = resolved else {
        return format!("{} {}: no node", planned.kind, planned.target);
    };
    let options = planned.options.given.iter();
    let options: Vec<_> = options
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    match (planned.entry(), process) {
        (Some(entry), Some(process)) => format!("{label} at {} in {process}", entry.short_name()),
        (Some(entry), None) => format!("{label} at {}", entry.short_name()),
        _ if options.is_empty() => label.clone(),
        _ => format!("{label}, {}", options.join(" ")),
    }
}

/// Polls until there is an answer; `None` at the deadline.
async fn poll<T, F: Future<Output = Option<T>>>(
    deadline: Instant,
    request: impl Fn() -> F,
) -> Option<T> {
    let polling = async {
        loop {
            if let Some(answer) = request().await {
                return answer;
            }
            sleep(LEADER_PAUSE).await;
        }
    };
    timeout_at(deadline, polling).await.ok()
}
