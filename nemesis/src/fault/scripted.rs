//! Runs the scripts of a [`Scripted`] fault on nodes.
//!
//! A node stays locked from the injection until the fault is observed, and during the heal. Processes
//! are killed and started through `cluster::process`, so that other faults on them are respected.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::fault::{Evidence, Heal};
use harness_lab::remedy::chain;
use harness_lab::{Address, Exec, Node, patience::scaled, probe::ProbeSignal};
use tokio::{
    io::AsyncWriteExt as _,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{
    Capability, Fault, Injection, Method, Observation, Offer,
    options::{OptionInfo, OptionType, option},
    script::{self, ScriptEnv, ScriptObservation, Scripted},
};
use crate::{
    cluster::{
        ScriptedFaults,
        action::{HeldState, Signal},
        node::{CLOSED, assert_ours, check_each, heal_each, heals, join_until, run},
        report::{HealOutcome, NodeFailure, reason},
    },
    error::{PREPARE_LIMIT, PrepareError},
    faults::shared::met,
};

/// How long a script may take: filling a disk of some gigabytes takes a while.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the injection may take in all, with a process that is killed and started.
const INJECT_LIMIT: Duration = Duration::from_secs(180);
/// How long to poll for the fault's effect.
const OBSERVE_LIMIT: Duration = Duration::from_secs(8);
/// How long to poll when the effect is rechecked before the heal.
const RECHECK_LIMIT: Duration = Duration::from_secs(4);
const OBSERVE_PAUSE: Duration = Duration::from_millis(200);
/// Pause before a failed heal is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long a process that was killed for a fault may take to be started again.
const START_LIMIT: Duration = Duration::from_secs(30);
/// Connect timeout for generated traffic.
const TRAFFIC_LIMIT: Duration = Duration::from_secs(1);
/// The size of generated traffic; more than the burst of a rate-limited class.
const TRAFFIC_BYTES: usize = 16 << 10;

/// For an inject script: the stopped thread, as the arguments of the agent's command `delay`.
pub(crate) const THREAD_VARIABLE: &str = "HARNESS_THREAD";

// Options that this module implements for every fault that lists them.
pub(crate) const KILL: OptionInfo = option(
    "kill",
    OptionType::OneOf(&["yes", "no"]),
    "yes",
    "kill the process before the damage, and start it afterwards",
);
pub(crate) const REJOIN: OptionInfo = option(
    "rejoin",
    OptionType::OneOf(&["yes", "no"]),
    "yes",
    "heal by wiping and rejoining the node; otherwise restore the file",
);

#[async_trait]
impl Method for Scripted {
    async fn check(&self, nodes: &[Node]) -> Result<(), PrepareError> {
        check_each(nodes, refuse_leftovers).await
    }

    async fn offers(
        &self,
        kind: &'static Fault,
        nodes: &[Node],
        capabilities: &Capabilities,
    ) -> Vec<(String, Offer)> {
        let mut jobs = Vec::new();
        for (at, node) in nodes.iter().enumerate() {
            let (scripted, nodes, capabilities) = (*self, nodes.to_vec(), capabilities.clone());
            jobs.push((node.name.to_string(), async move {
                assert_ours(&nodes[at])
                    .await
                    .map_err(|error| chain(&error))?;
                let env = script_env(kind, &capabilities, &nodes, at).await?;
                run_script(&nodes[at], &scripted.check_script(&env)).await
            }));
        }
        let answers = join_until(jobs, Instant::now() + scaled(PREPARE_LIMIT)).await;
        let offer = |answer: Option<Result<String, String>>| match answer {
            Some(Ok(output)) => script::parse_lack(&output).map_or_else(
                || Offer::Offered(script::parse_fallback(&output)),
                Offer::Lacking,
            ),
            Some(Err(why)) => Offer::Unknown(why),
            None => Offer::Unknown("no answer in time".to_owned()),
        };
        answers
            .into_iter()
            .map(|(node, answer)| (node, offer(answer)))
            .collect()
    }

    fn heal_scripts(&self, fault: &Injection) -> Vec<Heal> {
        let undo = self
            .scripts(&fault.options, fault.id, &ScriptEnv::default())
            .heal;
        let capabilities = fault.cluster.processes.capabilities_for(fault.id);
        let start = capabilities
            .start
            .as_ref()
            .filter(|_| may_end_process(fault));
        heals(&fault.cluster.nodes, &fault.nodes, |node| {
            std::iter::once(undo.clone()).chain(start.map(|it| it.start_script(node)))
        })
    }

    async fn inject(&self, fault: &Injection) -> Observation {
        let mut evidence = Vec::new();
        if fault.kind.keeps_node_down {
            evidence = kill_together(fault).await?;
        }
        let jobs: Vec<_> = fault
            .nodes
            .iter()
            .map(|at| (*at, inject_node(*self, fault.clone(), *at)))
            .collect();
        let mut failures = Vec::new();
        for (at, answer) in join_until(jobs, Instant::now() + scaled(INJECT_LIMIT)).await {
            let node = fault.cluster.name(at).to_owned();
            match answer {
                Some(Ok(texts)) => evidence.extend(texts.into_iter().map(|text| Evidence {
                    node: node.clone(),
                    text,
                })),
                Some(Err(why)) => failures.push(format!("{node}: {why}")),
                None => failures.push(format!(
                    "{node}: no answer within {} s",
                    scaled(INJECT_LIMIT).as_secs()
                )),
            }
        }
        if failures.is_empty() {
            return Ok(evidence);
        }
        Err(failures.join("; "))
    }

    async fn lapsed(&self, fault: &Injection, deadline: Instant) -> Option<String> {
        let script = self.recheck_script(&fault.options, fault.id)?;
        let nodes = &fault.cluster.nodes;
        let jobs: Vec<_> = fault
            .nodes
            .iter()
            .map(|at| (*at, recheck(nodes[*at].clone(), script.clone())))
            .collect();
        let answers = join_until(jobs, deadline).await.into_iter();
        let lapsed: Vec<String> = answers
            .filter_map(|(at, why)| Some(format!("{}: {}", nodes[at].name, why??)))
            .collect();
        (!lapsed.is_empty()).then(|| lapsed.join("; "))
    }

    async fn heal(&self, fault: &Injection, deadline: Instant) -> HealOutcome {
        let rejoin = may_rejoin(fault).await;
        heal_each(&fault.cluster.nodes, &fault.nodes, deadline, |at| {
            heal_node(*self, fault.clone(), at, rejoin.clone(), deadline)
        })
        .await
    }

    fn as_scripted(&self) -> Option<&Scripted> {
        Some(self)
    }
}

fn may_end_process(fault: &Injection) -> bool {
    fault.kind.needs.system.contains(&Capability::Start)
}

async fn refuse_leftovers(node: Node) -> Result<(), PrepareError> {
    let left = run_script(&node, &script::leftovers()).await;
    let node = node.name.to_string();
    match left.as_deref().map(str::trim) {
        Ok("") => Ok(()),
        Ok(left) => Err(PrepareError::FaultsLeft {
            node,
            faults: left.replace('\n', ", "),
        }),
        Err(_) => Err(PrepareError::NoAnswer { node }),
    }
}

/// Registers the fault on a node, unless another one owns its exclusive part. Idempotent.
fn claim(fault: &Injection, at: usize, active: &mut ScriptedFaults) -> Result<(), String> {
    let processes = &fault.cluster.processes;
    if processes.is_closed() {
        return Err(CLOSED.to_owned());
    }
    if let Some(part) = fault.kind.exclusive {
        let owner = *active.owners.entry(part).or_insert(fault.id);
        if owner != fault.id {
            return Err(format!(
                "fault {owner} has it already; the two faults cannot overlap on a node"
            ));
        }
    }
    active
        .injected
        .entry(fault.id)
        .or_insert(processes.wipe_count(at));
    Ok(())
}

async fn kill_together(fault: &Injection) -> Observation {
    for at in &fault.nodes {
        let mut active = fault.cluster.scripted[*at].lock().await;
        claim(fault, *at, &mut active)?;
        active.down.insert(fault.id);
    }
    Ok(kill(fault, &fault.nodes).await)
}

/// A failure only becomes evidence: the script is still worth running where no process was found.
async fn kill(fault: &Injection, nodes: &[usize]) -> Vec<Evidence> {
    let processes = &fault.cluster.processes;
    let killed = processes
        .inject(fault.id, &Signal(ProbeSignal::Kill), nodes)
        .await;
    killed.unwrap_or_else(|text| {
        let node = nodes.first().map(|at| fault.cluster.name(*at).to_owned());
        Vec::from_iter(node.map(|node| Evidence { node, text }))
    })
}

async fn inject_node(
    scripted: Scripted,
    fault: Injection,
    at: usize,
) -> Result<Vec<String>, String> {
    let (cluster, id) = (&fault.cluster, fault.id);
    let mut active = cluster.scripted[at].lock().await;
    claim(&fault, at, &mut active)?;
    let capabilities = cluster.processes.capabilities_for(id);
    let env = script_env(fault.kind, &capabilities, &cluster.nodes, at).await?;
    let scripts = scripted.scripts(&fault.options, id, &env);
    let mut texts = Vec::new();
    if fault.options.word(KILL.name) == "yes" {
        active.down.insert(id);
        texts.extend(kill(&fault, &[at]).await.into_iter().map(|seen| seen.text));
    }
    let mut inject = Exec::shell(&scripts.inject).timeout(scaled(SCRIPT_TIMEOUT));
    if let Some(system) = &cluster.capabilities.log_files {
        let logs = system.log_files(&cluster.nodes[at]);
        let logs = Vec::from_iter(logs.iter().map(|log| log.to_string_lossy()));
        inject.env.push((met::LOGS.to_owned(), logs.join("\n")));
    }
    if let Some(thread) = &fault.thread {
        let go = thread
            .go
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        inject
            .env
            .push((THREAD_VARIABLE.to_owned(), format!("{} {go}", thread.id)));
    }
    let output = run(&cluster.nodes[at], inject).await;
    let output = output.map_err(|trouble| trouble.text)?.stdout_text();
    texts.extend(output.lines().map(str::to_owned));
    if !fault.kind.keeps_node_down && active.down.remove(&id) {
        let deadline = Instant::now() + scaled(START_LIMIT);
        let started = cluster
            .processes
            .heal(id, HeldState::Down, &[at], deadline)
            .await;
        texts.extend(started.evidence.into_iter().map(|seen| seen.text));
        // A system that refuses to start on damaged data is a result, not a failed injection.
        texts.extend((!started.failures.is_empty()).then(|| reason(&started.failures)));
    }
    let seen = observe_node(&fault, at, &scripts.observe).await?;
    if !texts.contains(&seen) {
        texts.push(seen);
    }
    Ok(texts)
}

/// Repeats the script until it sees the fault, and generates traffic if the fault needs some.
async fn observe_node(fault: &Injection, at: usize, observe: &str) -> Result<String, String> {
    let cluster = &fault.cluster;
    let began = Instant::now();
    let node = &cluster.nodes[at];
    let mut traffic = JoinSet::new();
    loop {
        let why = match script::parse_observation(&run_script(node, observe).await?) {
            ScriptObservation::Observed(text) => return Ok(text),
            ScriptObservation::NotObserved(why) => why,
        };
        if began.elapsed() >= scaled(OBSERVE_LIMIT) {
            return Err(format!("not observed: {why}"));
        }
        while traffic.try_join_next().is_some() {}
        if fault.kind.needs.traffic && traffic.is_empty() {
            // The direction does not matter: an answer is a packet, too.
            for peer in (0..cluster.nodes.len()).filter(|peer| *peer != at) {
                if let Some(route) = cluster.connections.route(at, peer) {
                    let (from, to) = (
                        cluster.nodes[route.from].clone(),
                        route.address(&cluster.nodes),
                    );
                    let bytes = if route.is_ssh() { TRAFFIC_BYTES } else { 0 };
                    traffic.spawn(generate_traffic(from, to, bytes));
                }
            }
        }
        sleep(OBSERVE_PAUSE).await;
    }
}

async fn recheck(node: Node, script: String) -> Option<String> {
    let began = Instant::now();
    loop {
        let exec = Exec::shell(&script).timeout(scaled(SCRIPT_TIMEOUT));
        // A node that does not answer is reported by the heal.
        let output = node.transport.exec(exec).await.ok()?;
        if !output.status.success() {
            return Some(output.stderr_text().trim().to_owned());
        }
        match script::parse_observation(&output.stdout_text()) {
            ScriptObservation::Observed(_) => return None,
            ScriptObservation::NotObserved(why) if began.elapsed() >= scaled(RECHECK_LIMIT) => {
                return Some(why);
            }
            ScriptObservation::NotObserved(_) => sleep(OBSERVE_PAUSE).await,
        }
    }
}

/// Whether the heal may wipe and rejoin the nodes; `None` if the options do not request that.
async fn may_rejoin(fault: &Injection) -> Option<Result<(), String>> {
    let cluster = &fault.cluster;
    if fault.options.word(REJOIN.name) != "yes" {
        return None;
    }
    if cluster.processes.members.is_some() {
        let why = "the workload manages the membership";
        return Some(Err(why.to_owned()));
    }
    if cluster.capabilities.wipe.is_none() || cluster.capabilities.membership.is_none() {
        return Some(Err("the system cannot wipe and rejoin a node".to_owned()));
    }
    Some(cluster.processes.may_wipe(&fault.nodes).await)
}

async fn heal_node(
    scripted: Scripted,
    fault: Injection,
    at: usize,
    rejoin: Option<Result<(), String>>,
    deadline: Instant,
) -> Result<Vec<String>, NodeFailure> {
    let (processes, id) = (&fault.cluster.processes, fault.id);
    let mut active = fault.cluster.scripted[at].lock().await;
    let Some(wipings) = active.injected.get(&id).copied() else {
        return Ok(vec!["nothing was done here".to_owned()]);
    };
    let node = &fault.cluster.nodes[at];
    let mut texts = Vec::new();
    let wiped = processes.wipe_count(at) > wipings;
    let renewed = match rejoin {
        Some(Ok(())) => Some(processes.wipe_and_rejoin(at, id, deadline).await?),
        Some(Err(why)) => Some(Err(why)),
        None => None,
    };
    let is_new = matches!(renewed, Some(Ok(_)));
    texts.extend(renewed.map(|renewed| match renewed {
        Ok(text) => text,
        Err(why) => format!("is restored from the saved copy instead of rejoining: {why}"),
    }));
    // Restore files only while no process has them open.
    let kills = fault.options.word(KILL.name) == "yes" && !wiped && !is_new;
    if kills {
        active.down.insert(id);
        // Down already, or gone: then no process has them open either.
        if let Ok(seen) = processes.kill_to_heal(at, id).await {
            texts.push(seen);
        }
    }
    let heal = scripted.heal_in_run(&fault.options, id);
    let output = loop {
        let healing = Exec::shell(&heal).timeout(scaled(SCRIPT_TIMEOUT));
        match run(node, healing).await {
            Err(_) if Instant::now() + RETRY_PAUSE < deadline => sleep(RETRY_PAUSE).await,
            answer => break answer?,
        }
    };
    texts.extend(output.stdout_text().lines().map(str::to_owned));
    active.owners.retain(|_, owner| *owner != id);
    if active.down.remove(&id) {
        let back = processes.heal(id, HeldState::Down, &[at], deadline).await;
        texts.extend(back.evidence.into_iter().map(|seen| seen.text));
        if let Some(trouble) = back.failures.into_iter().next() {
            return Err(trouble);
        }
    } else if may_end_process(&fault) && !is_new {
        texts.extend(
            processes
                .ensure_running(at, id, wipings)
                .await?
                .into_texts(),
        );
    }
    active.injected.remove(&id);
    Ok(texts)
}

/// Runs a script that must succeed, and returns its output.
async fn run_script(node: &Node, script: &str) -> Result<String, String> {
    let output = run(node, Exec::shell(script).timeout(scaled(SCRIPT_TIMEOUT))).await;
    Ok(output.map_err(|trouble| trouble.text)?.stdout_text())
}

async fn script_env(
    kind: &Fault,
    capabilities: &Capabilities,
    nodes: &[Node],
    at: usize,
) -> Result<ScriptEnv, String> {
    let node = &nodes[at];
    let process = match &capabilities.program {
        Some(program) if kind.needs.system.contains(&Capability::Program) => program
            .server_process(node)
            .await
            .map_err(|error| chain(&error))?,
        _ => None,
    };
    let others = nodes.iter().enumerate().filter(|(other, _)| *other != at);
    Ok(ScriptEnv {
        peers: others.map(|(_, other)| other.address).collect(),
        process,
        data_folder: capabilities
            .data
            .as_ref()
            .map(|data| data.data_folder(node)),
    })
}

/// Generates traffic from one node to another. Errors and timeouts are expected under a fault.
async fn generate_traffic(node: Node, to: SocketAddr, bytes: usize) {
    let sending = async {
        let stream = node
            .transport
            .connect(&Address::Tcp(to), TRAFFIC_LIMIT)
            .await;
        if let Ok(mut stream) = stream {
            let _ = stream.write_all(&vec![b'\n'; bytes]).await;
            let _ = stream.flush().await;
        }
    };
    let _ = timeout(2 * TRAFFIC_LIMIT, sending).await;
}
