//! The guards: agents that heal their node when the controller has been silent for a lease.
//!
//! - A fault is injected only after the guards have its heal scripts, and they keep them until it
//!   is confirmed healed.
//! - Each renewal of the lease carries all scripts of the node, which makes up for a lost message
//!   or a boot.
//! - A fault that a guard healed during the run is recorded as such, and earns no coverage.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex as StdMutex},
    time::Duration,
};

use harness_core::{
    fault::{Evidence, Heal, LedgerStep},
    frame::guard::{GuardEnd, GuardHeal, GuardHealed, GuardRequest},
    length,
    sync::Lock,
};
use harness_lab::machine::MachineState;
use harness_lab::{
    Node,
    patience::scaled,
    probe::{Keep, MAX_KEEP_MS},
    remedy::chain,
};
use tokio::{
    sync::Mutex,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

use super::{
    journal::{FaultHeader, FaultJournal},
    node::{index_of, join_until},
};

/// The shortest lease that leaves a busy machine time for several renewals.
pub const MIN_LEASE: Duration = Duration::from_secs(5);
/// Renewals per lease.
const RENEWALS: u32 = 5;
/// Timeout for sending scripts to a guard.
const ARM_LIMIT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuardSetting {
    /// Identifies the run, because fault numbers are unique only within one.
    pub run: String,
    /// How long the controller may be silent before a guard heals its node.
    pub lease: Duration,
}

/// The heal scripts that one node's guard should have.
#[derive(Default)]
struct GuardScripts {
    scripts: BTreeMap<u32, Vec<String>>,
    /// The guard's copy may be out of date.
    stale: bool,
}

/// The guards of all nodes.
pub(crate) struct Guards {
    setting: Option<GuardSetting>,
    nodes: Vec<Node>,
    /// One for each node; locked while its guard is updated.
    node_scripts: Vec<Mutex<GuardScripts>>,
    heads: StdMutex<BTreeMap<u32, FaultHeader>>,
    /// Self-heals that are already in the ledger, by node, fault and time.
    recorded: StdMutex<BTreeSet<(usize, u32, i64)>>,
    journal: Arc<FaultJournal>,
}

impl Guards {
    pub(crate) fn new(
        setting: Option<GuardSetting>,
        nodes: Vec<Node>,
        journal: Arc<FaultJournal>,
    ) -> Arc<Self> {
        Arc::new(Self {
            setting,
            node_scripts: nodes.iter().map(|_| Mutex::default()).collect(),
            nodes,
            heads: StdMutex::default(),
            recorded: StdMutex::default(),
            journal,
        })
    }

    /// Renews the leases until the task is aborted. `None` if there are no guards.
    pub(crate) fn renew(self: &Arc<Self>) -> Option<AbortHandle> {
        let every = self.setting.as_ref()?.lease / RENEWALS;
        let guards = Arc::clone(self);
        let renewing = tokio::spawn(async move {
            let mut nodes = JoinSet::new();
            for at in 0..guards.nodes.len() {
                let guards = Arc::clone(&guards);
                nodes.spawn(async move {
                    loop {
                        sleep(every).await;
                        guards.renew_node(at).await;
                    }
                });
            }
            nodes.join_all().await;
        });
        Some(renewing.abort_handle())
    }

    async fn renew_node(&self, at: usize) {
        if is_halted(&self.nodes[at]) {
            return;
        }
        let mut held = self.node_scripts[at].lock().await;
        if (!held.scripts.is_empty() || held.stale)
            && let Err(why) = self.update(at, &mut held).await
        {
            tracing::warn!(node = %self.nodes[at].name, why, "cannot update the node's guard");
        }
    }

    /// Lets a probe outlive a lost connection, but not until the guard heals. `None` if there are
    /// no guards.
    pub(crate) fn keep(&self, fault: u32) -> Option<Keep> {
        let setting = self.setting.as_ref()?;
        let half = length::ms(setting.lease / 2);
        Some(Keep {
            key: format!("{}-{fault}", setting.run),
            for_ms: half.min(MAX_KEEP_MS),
        })
    }

    /// Hands a fault's heal scripts to the guards of their nodes.
    pub(crate) async fn arm(
        self: &Arc<Self>,
        head: &FaultHeader,
        heals: &[Heal],
    ) -> Result<(), String> {
        if self.setting.is_none() {
            return Ok(());
        }
        self.heads.locked().insert(head.id, head.clone());
        let mut scripts: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for heal in heals {
            if let Some(at) = index_of(&self.nodes, &heal.node) {
                scripts.entry(at).or_default().push(heal.script.clone());
            }
        }
        let fault = head.id;
        let jobs = scripts.into_iter().map(|(at, scripts)| {
            let guards = Arc::clone(self);
            (at, async move {
                let mut held = guards.node_scripts[at].lock().await;
                held.scripts.insert(fault, scripts);
                guards.update(at, &mut held).await
            })
        });
        let mut problems = Vec::new();
        for (at, answer) in join_until(jobs, Instant::now() + scaled(ARM_LIMIT)).await {
            let name = &self.nodes[at].name;
            match answer {
                Some(Ok(())) => {}
                Some(Err(why)) => problems.push(format!("{name}: {why}")),
                None => problems.push(format!("{name}: no answer in time")),
            }
        }
        match problems.is_empty() {
            true => Ok(()),
            false => Err(format!(
                "not injected, because no guard could be set to heal it: {}",
                problems.join("; ")
            )),
        }
    }

    /// Withdraws the scripts of a healed fault.
    pub(crate) async fn release(self: &Arc<Self>, fault: u32) {
        if self.setting.is_none() {
            return;
        }
        let jobs = (0..self.nodes.len()).map(|at| {
            let guards = Arc::clone(self);
            (at, async move {
                let mut held = guards.node_scripts[at].lock().await;
                if held.scripts.remove(&fault).is_none() {
                    return Ok(());
                }
                held.stale = true;
                if is_halted(&guards.nodes[at]) {
                    return Ok(());
                }
                guards.update(at, &mut held).await
            })
        });
        for (at, answer) in join_until(jobs, Instant::now() + scaled(ARM_LIMIT)).await {
            // The next renewal repeats it. Until then the guard could only heal what is healed
            // already.
            if let Some(Err(why)) = answer {
                tracing::warn!(node = %self.nodes[at].name, why, "cannot update the node's guard");
            }
        }
    }

    /// Sets up the guards of these nodes again after a boot.
    pub(crate) async fn rearm(self: &Arc<Self>, nodes: &[usize]) {
        for at in nodes {
            self.renew_node(*at).await;
        }
    }

    async fn update(&self, at: usize, held: &mut GuardScripts) -> Result<(), String> {
        let (Some(setting), Some(agent)) = (&self.setting, self.nodes[at].transport.agent()) else {
            return Ok(());
        };
        held.stale = true;
        let heal = |(fault, scripts): (&u32, &Vec<String>)| {
            let fault = *fault;
            let heal = move |script: &String| GuardHeal {
                fault,
                script: script.clone(),
            };
            scripts.iter().map(heal).collect::<Vec<_>>()
        };
        let request = GuardRequest {
            run: setting.run.clone(),
            lease_ms: length::ms(setting.lease),
            heals: held.scripts.iter().flat_map(heal).collect(),
            purge: false,
        };
        let end = agent.guard(&request).await.map_err(|e| chain(&e))?;
        held.stale = false;
        self.record_self_heals(at, &end).await;
        Ok(())
    }

    /// Records, once each, the faults that the guard healed by itself.
    async fn record_self_heals(&self, at: usize, end: &GuardEnd) {
        for healed in &end.healed {
            let key = (at, healed.fault, healed.monotonic_ns);
            let is_new = self.recorded.locked().insert(key);
            let head = self.heads.locked().get(&healed.fault).cloned();
            if let (true, Some(head)) = (is_new, head) {
                let evidence = vec![evidence(&self.nodes[at], healed)];
                self.journal
                    .write_or_report(&head, LedgerStep::SelfHealed { evidence })
                    .await;
            }
        }
    }
}

/// Describes a guard's heal.
pub(crate) fn evidence(node: &Node, healed: &GuardHealed) -> Evidence {
    let silent_s = Duration::from_millis(healed.silent_ms).as_secs_f64();
    let (did, how) = match &healed.problem {
        None => ("healed itself", "its script succeeded".to_owned()),
        Some(problem) => (
            "tried to heal itself",
            format!("its script did not succeed ({problem})"),
        ),
    };
    Evidence {
        node: node.name.to_string(),
        text: format!("{did} after {silent_s:.1} s without contact with the controller: {how}"),
    }
}

/// Makes a node's guard drop all scripts. Returns what it had healed by itself.
pub(crate) async fn disarm_guard(node: &Node, purge: bool) -> Result<Vec<GuardHealed>, String> {
    let Some(agent) = node.transport.agent() else {
        return Ok(Vec::new());
    };
    // A purge returns the heals of every run.
    let request = GuardRequest {
        purge,
        ..GuardRequest::default()
    };
    let end = agent.guard(&request).await.map_err(|e| chain(&e))?;
    Ok(end.healed)
}

/// Whether the node's machine is off or frozen. Its guard is updated once it runs again.
fn is_halted(node: &Node) -> bool {
    let machine = node.machine.as_ref();
    machine.is_some_and(|machine| machine.state() != MachineState::Running)
}
