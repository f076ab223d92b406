//! Healing outside a run: from its ledger after the controller was killed, or without one.
//!
//! - Machines that a fault halted are run again before anything else.
//! - The guards stand down next, so no script runs twice at once. What they healed is recorded.
//! - Open faults are healed by the scripts in their intents, which are idempotent. Nodes are healed
//!   concurrently, the scripts of one node in the ledger's order.
//! - A partition is healed once our table is gone and the nodes connect as they did before the
//!   load; at the SSH port if an older ledger does not say how.
//! - The heal script of a wipe also wipes, so it runs only if the ledger has the step `asked`.
//! - A node that lost data joins its cluster again if the system's capabilities are known.
//!   Otherwise the fault stays unhealed, and the remaining damage is reported.
//! - A node without our marker is left alone and reported.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_capabilities::Capabilities;
use harness_core::{
    facts::old_sentences,
    fault::{FaultRecord, LedgerLine, LedgerStep, NodeConnection, fold},
    order::OrderBy,
};
use harness_lab::{
    BoxFuture, Exec, ExitStatus, Node, patience::scaled, provider::ssh::AGENT_FOLDERS,
};
use tokio::time::Instant;

use crate::{
    cluster::{
        guard::{disarm_guard, evidence},
        journal::{JournalClock, Ledger},
        network::{has_table, remove_table},
        nft,
        node::{assert_ours, failed, heal_each, index_of, join_until, run, run_machine},
        reach::{PeerRoute, await_connectivity, note_unconnected, pairs_of, report_connectivity},
        rejoin::rejoin_damaged,
        report::{FaultHeal, HealOutcome, HealReport, NodeFailure, only_data_failures, reason},
    },
    fault::script::{DATA_LEFT, heal_leftovers, is_heal},
    faults,
    targeting::Targets,
};

/// How long one script may take: starting a system may take a while.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long healing a node may take in all.
const NODE_LIMIT: Duration = Duration::from_secs(180);
/// How long nodes may take to reach each other again.
const REACH_LIMIT: Duration = Duration::from_secs(15);
/// A shorter timeout for nodes that may never have reached each other.
const OPTIONAL_REACH_LIMIT: Duration = Duration::from_secs(3);
/// How much of a script's output appears in messages.
const OUTPUT_CHARS: usize = 80;

/// A heal script and the faults that it heals.
struct HealJob {
    faults: Vec<u32>,
    script: String,
    is_partition: bool,
    /// Whether the script wipes the node, as the fault did.
    wipes: bool,
}

/// Heals every unhealed fault of a ledger and appends the results, with run time 0 because the run is
/// over. `can` holds the capabilities of the run's system, if known.
pub fn heal_ledger<'a>(
    lines: &'a [LedgerLine],
    nodes: &'a [Node],
    ledger: &'a Arc<dyn Ledger>,
    clock: &'a Arc<dyn JournalClock>,
    capabilities: Option<&'a Capabilities>,
) -> BoxFuture<'a, HealReport> {
    Box::pin(heal_recorded(lines, nodes, ledger, clock, capabilities))
}

async fn heal_recorded(
    lines: &[LedgerLine],
    nodes: &[Node],
    ledger: &Arc<dyn Ledger>,
    clock: &Arc<dyn JournalClock>,
    capabilities: Option<&Capabilities>,
) -> HealReport {
    let open: Vec<FaultRecord> = fold(lines)
        .into_iter()
        .filter(FaultRecord::needs_heal)
        .collect();
    let mut report = HealReport::default();
    let machines = run_machines(lines, &open, nodes).await;
    for (fault, step) in collect_self_heals(lines, &open, nodes).await {
        if let LedgerStep::SelfHealed { evidence } = &step {
            for seen in evidence {
                report
                    .node(&seen.node)
                    .done
                    .push(format!("fault {fault}: {}", seen.text));
            }
        }
        append(ledger, clock, fault, step, &mut report).await;
    }
    for fault in &open {
        append(ledger, clock, fault.id, LedgerStep::HealAsked, &mut report).await;
    }
    let to_undo = open
        .iter()
        .filter(|fault| !wipes(fault) || was_asked(lines, fault.id));
    let mut undone = run_scripts(jobs_by_node(to_undo), nodes).await;
    let partitions = confirm_partitions_healed(&open, nodes, &undone).await;
    for (fault, more) in machines.into_iter().chain(partitions) {
        undone.entry(fault).or_default().extend(more);
    }
    rejoin_damaged(nodes, capabilities, &mut undone).await;
    for fault in &open {
        let undone = undone.remove(&fault.id).unwrap_or_default();
        let healed = undone.failures.is_empty();
        report.add(&undone);
        report.faults.push(FaultHeal {
            fault: fault.id,
            kind: fault.kind.clone(),
            label: fault.label.clone(),
            healed,
        });
        let step = if healed {
            LedgerStep::Healed {
                evidence: undone.evidence,
            }
        } else {
            LedgerStep::HealFailed {
                reason: reason(&undone.failures),
                only_data: only_data_failures(&undone.failures),
            }
        };
        append(ledger, clock, fault.id, step, &mut report).await;
    }
    tidy(&mut report);
    report
}

/// Turns on or thaws the machines that the open faults halted. Returns the results by fault.
async fn run_machines(
    lines: &[LedgerLine],
    open: &[FaultRecord],
    nodes: &[Node],
) -> Vec<(u32, HealOutcome)> {
    let mut results = Vec::new();
    for line in lines {
        if let LedgerStep::Intend(intent) = &line.step
            && open.iter().any(|fault| fault.id == line.fault)
        {
            let halted = intent
                .machines
                .iter()
                .filter_map(|name| index_of(nodes, name));
            let run = |at: usize| {
                let node = nodes[at].clone();
                async move { Ok(vec![run_machine(&node).await?]) }
            };
            let deadline = Instant::now() + scaled(NODE_LIMIT);
            results.push((
                line.fault,
                heal_each(nodes, &Vec::from_iter(halted), deadline, run).await,
            ));
        }
    }
    results
}

/// Makes the guards stand down, and returns what they healed of the open faults. An unreachable
/// node is reported later, by its heal.
async fn collect_self_heals(
    lines: &[LedgerLine],
    open: &[FaultRecord],
    nodes: &[Node],
) -> Vec<(u32, LedgerStep)> {
    let mut steps = Vec::new();
    if open.is_empty() {
        return steps;
    }
    let jobs = nodes.iter().map(|node| {
        let owned_node = node.clone();
        (node, async move {
            match assert_ours(&owned_node).await {
                Ok(()) => disarm_guard(&owned_node, true).await,
                Err(error) => Err(error.to_string()),
            }
        })
    });
    for (node, answer) in join_until(jobs, Instant::now() + scaled(NODE_LIMIT)).await {
        let healed = match answer {
            Some(Ok(healed)) => healed,
            Some(Err(why)) => {
                tracing::warn!(node = %node.name, why, "cannot update the node's guard");
                continue;
            }
            None => continue,
        };
        for healed in healed {
            // Fault numbers repeat between runs: a heal from before this intent belongs to another
            // run.
            let started = lines.iter().any(|line| {
                let begun_ns = i64::try_from(line.wall_ns).unwrap_or(i64::MAX);
                let intends = matches!(line.step, LedgerStep::Intend(_));
                intends && line.fault == healed.fault && begun_ns <= healed.wall_ns
            });
            if started && open.iter().any(|fault| fault.id == healed.fault) {
                let evidence = vec![evidence(node, &healed)];
                steps.push((healed.fault, LedgerStep::SelfHealed { evidence }));
            }
        }
    }
    steps
}

/// Stops the guards of all nodes and removes the agent's files. The agent exits when its channel
/// closes.
pub fn purge(nodes: &[Node]) -> BoxFuture<'_, HealReport> {
    Box::pin(purge_all(nodes))
}

async fn purge_all(nodes: &[Node]) -> HealReport {
    let (report, _) = on_each(nodes, true, |node| async move {
        run(
            &node,
            Exec::shell(AGENT_FOLDERS).timeout(scaled(SCRIPT_TIMEOUT)),
        )
        .await?;
        Ok("the agent's folders are removed".to_owned())
    })
    .await;
    report
}

/// Runs a job concurrently on every node that is ours, after disarming its guard (or stopping it,
/// with `purge`). Returns the report and the indices of the nodes where the job succeeded.
async fn on_each<F>(
    nodes: &[Node],
    purge: bool,
    heal: impl Fn(Node) -> F,
) -> (HealReport, Vec<usize>)
where
    F: Future<Output = Result<String, NodeFailure>> + Send + 'static,
{
    let jobs = nodes.iter().enumerate().map(|(at, node)| {
        let (checked, healing) = (node.clone(), heal(node.clone()));
        (at, async move {
            let name = checked.name.as_str();
            assert_ours(&checked)
                .await
                .map_err(|error| NodeFailure::transport(name, &error))?;
            disarm_guard(&checked, purge)
                .await
                .map_err(|why| NodeFailure::lab(name, why))?;
            healing.await
        })
    });
    let mut report = HealReport::default();
    let mut healed = Vec::new();
    for (at, answer) in join_until(jobs, Instant::now() + scaled(NODE_LIMIT)).await {
        let name = nodes[at].name.as_str();
        let entry = report.node(name);
        match answer {
            Some(Ok(text)) => {
                entry.done.push(text);
                healed.push(at);
            }
            Some(Err(trouble)) => entry.failures.push(trouble),
            None => entry
                .failures
                .push(NodeFailure::lab(name, "no answer in time")),
        }
    }
    (report, healed)
}

/// Heals without a ledger: removes our table from every node and heals each fault that left notes
/// there.
///
/// Pairs that connected according to `known` must connect again. Other pairs are only reported,
/// because a firewall may separate them. Processes are not touched: only a ledger or a run knows
/// which should run.
pub fn heal_everything<'a>(
    nodes: &'a [Node],
    known: &'a [NodeConnection],
) -> BoxFuture<'a, HealReport> {
    Box::pin(heal_all(nodes, known))
}

async fn heal_all(nodes: &[Node], known: &[NodeConnection]) -> HealReport {
    let (mut report, healed) = on_each(nodes, false, |node| async move {
        let done = remove_table(&node).await?;
        let output = run_heal_script(&node, &heal_leftovers()).await?;
        Ok(match output.trim() {
            "" => done,
            output => format!("{done}; {}", output.replace('\n', ", ")),
        })
    })
    .await;
    let (routes, apart) = routes_between(known, nodes, &healed);
    let known: BTreeSet<(usize, usize)> = routes
        .iter()
        .map(|route| (route.from.min(route.to), route.from.max(route.to)))
        .chain(apart)
        .collect();
    let unknown: Vec<PeerRoute> = pairs_of(&healed)
        .into_iter()
        .filter(|pair| !known.contains(pair))
        .map(PeerRoute::by_ssh)
        .collect();
    let now = Instant::now();
    let (reached, optional) = tokio::join!(
        await_connectivity(nodes, &routes, now + scaled(REACH_LIMIT)),
        report_connectivity(nodes, &unknown, now + OPTIONAL_REACH_LIMIT)
    );
    report.add(&reached);
    report.add(&optional);
    tidy(&mut report);
    report
}

/// Splits the recorded pairs within `among` into those that connected and those that did not.
fn routes_between(
    recorded: &[NodeConnection],
    nodes: &[Node],
    among: &[usize],
) -> (Vec<PeerRoute>, Vec<(usize, usize)>) {
    let index = |name: &str| {
        let mut among = among.iter().copied();
        among.find(|at| nodes[*at].name.as_str() == name)
    };
    let (mut routes, mut apart) = (BTreeSet::new(), BTreeSet::new());
    for pair in recorded {
        let (Some(from), Some(to)) = (index(&pair.from), index(&pair.to)) else {
            continue;
        };
        match pair.port {
            Some(port) => routes.insert(PeerRoute { from, to, port }),
            None => apart.insert((from.min(to), from.max(to))),
        };
    }
    (routes.into_iter().collect(), apart.into_iter().collect())
}

fn wipes(fault: &FaultRecord) -> bool {
    faults::named(&fault.kind).is_some_and(|kind| kind.changes_membership)
}

/// Whether the injection of a fault may have begun.
fn was_asked(lines: &[LedgerLine], fault: u32) -> bool {
    let steps = lines.iter().filter(|line| line.fault == fault);
    steps.fold(false, |asked, line| match &line.step {
        LedgerStep::Asked | LedgerStep::Observed { .. } => true,
        LedgerStep::NotObserved { reason } if old_sentences::is_refused_wipe(reason) => false,
        _ => asked,
    })
}

/// The scripts of these faults, by node, each distinct one once.
fn jobs_by_node<'a>(open: impl Iterator<Item = &'a FaultRecord>) -> BTreeMap<String, Vec<HealJob>> {
    let mut by_node: BTreeMap<String, Vec<HealJob>> = BTreeMap::new();
    for fault in open {
        for heal in &fault.heals {
            let jobs = by_node.entry(heal.node.clone()).or_default();
            match jobs.iter_mut().find(|job| job.script == heal.script) {
                Some(job) => job.faults.push(fault.id),
                None => jobs.push(HealJob {
                    faults: vec![fault.id],
                    script: heal.script.clone(),
                    is_partition: heal.script == nft::HEAL,
                    wipes: wipes(fault),
                }),
            }
        }
    }
    by_node
}

/// Runs the heal scripts. Returns the results by fault.
async fn run_scripts(
    by_node: BTreeMap<String, Vec<HealJob>>,
    nodes: &[Node],
) -> BTreeMap<u32, HealOutcome> {
    let mut all: BTreeMap<u32, HealOutcome> = BTreeMap::new();
    let mut tasks = Vec::new();
    for (name, jobs) in by_node {
        let faults: Vec<u32> = jobs.iter().flat_map(|job| job.faults.clone()).collect();
        match nodes.iter().find(|node| node.name.as_str() == name) {
            Some(node) => tasks.push(((name, faults), heal_node(node.clone(), jobs))),
            None => {
                let trouble = NodeFailure::lab(&name, "no node of that name is in this lab");
                for fault in faults {
                    all.entry(fault).or_default().failures.push(trouble.clone());
                }
            }
        }
    }
    for ((name, faults), answer) in join_until(tasks, Instant::now() + scaled(NODE_LIMIT)).await {
        let Some(done) = answer else {
            for fault in faults {
                let trouble = NodeFailure::lab(&name, "no answer in time");
                all.entry(fault).or_default().failures.push(trouble);
            }
            continue;
        };
        for (faults, result) in done {
            for fault in faults {
                let undone = all.entry(fault).or_default();
                match &result {
                    Ok(text) => undone.add_evidence(&name, text),
                    Err(trouble) => undone.failures.push(trouble.clone()),
                }
            }
        }
    }
    all
}

async fn heal_node(node: Node, jobs: Vec<HealJob>) -> Vec<(Vec<u32>, Result<String, NodeFailure>)> {
    let name = node.name.as_str();
    if let Err(error) = assert_ours(&node).await {
        let trouble = NodeFailure::transport(name, &error);
        let all = jobs
            .into_iter()
            .map(|job| (job.faults, Err(trouble.clone())));
        return all.collect();
    }
    let mut done = Vec::with_capacity(jobs.len());
    for job in jobs {
        let result = heal_one(&node, &job).await;
        done.push((job.faults, result));
    }
    done
}

/// Runs a heal script and returns its output.
async fn run_heal_script(node: &Node, script: &str) -> Result<String, NodeFailure> {
    let name = node.name.as_str();
    let undoing = Exec::shell(script).timeout(scaled(SCRIPT_TIMEOUT));
    let output = node.transport.exec(undoing).await;
    let output = output.map_err(|error| NodeFailure::transport(name, &error))?;
    match output.status {
        ExitStatus::Code(0) => Ok(output.stdout_text()),
        ExitStatus::Code(DATA_LEFT) => {
            let left = output.stderr_text().trim().replace('\n', "; ");
            Err(NodeFailure::data(name, left))
        }
        _ => Err(failed(name, &output)),
    }
}

async fn heal_one(node: &Node, job: &HealJob) -> Result<String, NodeFailure> {
    let output = run_heal_script(node, &job.script).await?;
    if job.wipes {
        let text = "its data were removed by the fault, and it is no longer a member";
        return Err(NodeFailure::data(node.name.as_str(), text));
    }
    if is_heal(&job.script) {
        let output = output.trim().replace('\n', "; ");
        // Scripts in older ledgers report remaining damage on stdout, with exit code 0.
        return match old_sentences::heal_left_damage(&output) {
            true => Err(NodeFailure::data(node.name.as_str(), output)),
            false => Ok(output),
        };
    }
    if !job.is_partition {
        let last = output.lines().rev().find(|line| !line.trim().is_empty());
        let last: String = last
            .unwrap_or("nothing")
            .chars()
            .take(OUTPUT_CHARS)
            .collect();
        return Ok(format!("its script succeeded, and printed: {last}"));
    }
    if has_table(node).await? {
        return Err(NodeFailure::lab(
            node.name.as_str(),
            "table inet harness is still there",
        ));
    }
    Ok("table inet harness is gone".to_owned())
}

/// Waits until the separated pairs connect. If the ledger lists none, all pairs of the partition's
/// nodes have to.
async fn confirm_partitions_healed(
    open: &[FaultRecord],
    nodes: &[Node],
    so_far: &BTreeMap<u32, HealOutcome>,
) -> BTreeMap<u32, HealOutcome> {
    let deadline = Instant::now() + scaled(REACH_LIMIT);
    let mut jobs = Vec::new();
    for fault in open {
        if faults::named(&fault.kind).is_none_or(|kind| kind.targets != Targets::Sides) {
            continue;
        }
        let failed = |name: &str| {
            let undone = so_far.get(&fault.id);
            undone.is_some_and(|undone| undone.failures.iter().any(|t| t.node == name))
        };
        let healed: Vec<usize> = (0..nodes.len())
            .filter(|at| {
                let name = nodes[*at].name.as_str();
                fault.heals.iter().any(|heal| heal.node == name) && !failed(name)
            })
            .collect();
        let (routes, apart) = match &fault.connections {
            Some(recorded) => routes_between(recorded, nodes, &healed),
            None => {
                let all = pairs_of(&healed).into_iter().map(PeerRoute::by_ssh);
                (all.collect(), Vec::new())
            }
        };
        let nodes = nodes.to_vec();
        jobs.push((fault.id, async move {
            let mut undone = await_connectivity(&nodes, &routes, deadline).await;
            note_unconnected(&nodes, &apart, &mut undone);
            undone
        }));
    }
    let mut seen = BTreeMap::new();
    // Each ends by its own deadline.
    for (fault, answer) in join_until(jobs, deadline + scaled(REACH_LIMIT)).await {
        let lost = || HealOutcome {
            failures: vec![NodeFailure::lab(
                "its nodes",
                "were not observed to reconnect",
            )],
            ..HealOutcome::default()
        };
        seen.insert(fault, answer.unwrap_or_else(lost));
    }
    seen
}

async fn append(
    ledger: &Arc<dyn Ledger>,
    clock: &Arc<dyn JournalClock>,
    fault: u32,
    step: LedgerStep,
    report: &mut HealReport,
) {
    let line = LedgerLine {
        fault,
        time_ns: 0,
        wall_ns: clock.wall_ns(),
        step,
    };
    let ledger = Arc::clone(ledger);
    let written = tokio::task::spawn_blocking(move || ledger.append(&line)).await;
    if let Err(error) = written.unwrap_or_else(|error| Err(std::io::Error::other(error))) {
        report.ledger_failed(&error);
    }
}

/// Sorts by node and removes duplicates.
fn tidy(report: &mut HealReport) {
    report.nodes.order_by(|a, b| a.node.cmp(&b.node));
    for node in &mut report.nodes {
        let mut output = BTreeSet::new();
        node.done.retain(|text| output.insert(text.clone()));
        let mut output: Vec<NodeFailure> = Vec::new();
        node.failures.retain(|trouble| {
            let new = !output.contains(trouble);
            if new {
                output.push(trouble.clone());
            }
            new
        });
    }
}
