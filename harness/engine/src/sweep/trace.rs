//! Traces one operation on a fresh cluster: on every node for `harness trace`, on the victim for the crash
//! points of a sweep.
//!
//! - An entry counts if the node's daemon made it between invocation and completion. Commands that run the
//!   same program count only in a `recover` or `readdress`, whose work they do.
//! - Functions that an idle cluster enters, while its sources are read and its members listed, are left out.
//! - Times are those of the nodes' wall clocks, corrected by their offsets. The order of entries on two nodes
//!   is certain only if they are further apart than the error bounds of both offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use harness_capabilities::Program;
use harness_core::{
    membership::refusal::NoAnswer,
    order::OrderBy,
    sweep::{CrashPoint, OpEnd, Trace},
};
use harness_lab::Node;
use harness_nemesis::{
    points::{ArmedTrace as Watch, ProgramFile},
    symbols::Function,
};
use harness_run::store::TRACE_PREFIX;
use serde::Serialize;
use tokio::time::sleep;

use self::entries::{ReportedEntry, SiteEntries, entries};
use super::{
    Cell, PointSelection, SweepContext, SweepError, inspect, needed,
    plan::subject_word,
    point::{self, OperationRun},
};
use crate::observer;

mod entries;

/// Pause between two reads of an idle cluster.
const IDLE_PAUSE: Duration = Duration::from_millis(500);
const LIST_LIMIT: Duration = Duration::from_secs(5);
/// Entries that a node reports per function, including those of commands and those before the invocation.
const REPORTED_HITS: u64 = 64;
/// A sweep traces more than once, to mark the points that depend on chance.
pub(super) const TRACES: u32 = 2;
/// Members that a sweep watches while idle, besides the victim.
const IDLE_MEMBERS: usize = 2;

/// A function that a node entered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EnteredFunction {
    /// Nanoseconds from the invocation to the first entry.
    pub at_ns: u64,
    pub node: String,
    /// The function, with its address if several have that name.
    pub function: String,
    /// Entries until completion.
    pub hits: u64,
    /// Whether `hits` may be too low, since only a function's first entries are reported.
    pub more: bool,
    /// The daemon's pid on the node.
    pub pid: u32,
    /// Which entry was the daemon's first, counting those of all processes of the program.
    #[serde(skip)]
    pub nth: u64,
}

/// A node that was watched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TracedNode {
    pub node: String,
    /// Its part in the change: `joiner`, `removed`, `first`, `subject`, `leader` or `member`.
    pub role: &'static str,
    /// Error bound of the reported times.
    pub clock_bound_ns: u64,
    /// Functions that could not be watched there.
    pub unprobed: usize,
    /// Entries dropped because a buffer was full.
    pub lost: u64,
    /// Functions that used up their reported entries outside the operation, which may or may not enter them.
    pub unclear: usize,
}

/// The trace of one operation.
#[derive(Clone, Debug)]
pub struct OperationTrace {
    /// How the operation ended.
    pub outcome: OpEnd,
    /// From invocation to completion, nanoseconds; none if it never completed.
    pub took_ns: Option<u64>,
    /// Functions that were watched, on each node.
    pub functions: usize,
    /// Functions that the operation enters and an idle cluster too; they are left out of `entered`.
    pub idle: usize,
    /// The nodes, as the cluster was formed.
    pub nodes: Vec<TracedNode>,
    /// In order of first entry.
    pub entered: Vec<EnteredFunction>,
}

/// Traces the operation on every node.
pub(super) async fn on_all_nodes(
    context: &SweepContext,
    cell: &Cell,
    keep_idle: bool,
) -> Result<OperationTrace, SweepError> {
    let mut tracer = Tracer::new(context, cell).await?;
    if !keep_idle {
        tracer.restore("a fresh cluster, left idle").await?;
        tracer.learn_idle(&cell.nodes).await?;
    }
    tracer
        .restore(&format!("the {}", context.plan.swept))
        .await?;
    tracer.operation(&cell.nodes, TRACE_PREFIX).await
}

/// The crash points of a sweep, in the order in which the victim first enters them.
pub(super) async fn points(context: &SweepContext, cell: &Cell) -> Result<Trace, SweepError> {
    let (request, plan) = (&context.request, &context.plan);
    let mut tracer = Tracer::new(context, cell).await?;
    if let PointSelection::Named(names) = &request.points {
        return Ok(named(names));
    }
    tracer.restore("a fresh cluster, left idle").await?;
    let victim = cell.victim(plan).await?;
    let members = cell.members(plan).iter().take(IDLE_MEMBERS);
    let mut watched: Vec<Node> = members
        .filter(|node| node.name != victim.name)
        .cloned()
        .collect();
    watched.push(victim);
    tracer.learn_idle(&watched).await?;
    let mut traces = Vec::new();
    for number in 1..=TRACES {
        tracer
            .restore(&format!("the {}, {number} of {TRACES}", plan.swept))
            .await?;
        let (victim, name) = (cell.victim(plan).await?, format!("{TRACE_PREFIX}-{number}"));
        let traced = tracer.operation(&[victim], &name).await?;
        if traced.outcome.kind.as_deref() == Some(NoAnswer::NotAllowed.as_str()) {
            let (op, why) = (&plan.swept, traced.outcome.message.unwrap_or_default());
            return Err(SweepError::Refused(format!(
                "only: the {op} could not begin, so it has no points: {why}"
            )));
        }
        traces.push(crash_points(traced));
    }
    Ok(Trace::union(traces).unwrap_or_default())
}

pub(super) fn named(names: &[String]) -> Trace {
    let point = |(name, number): (&String, u32)| CrashPoint {
        number,
        function: name.clone(),
        at_ns: None,
        hits: 0,
        nth: 1,
        traced: None,
    };
    Trace {
        points: names.iter().zip(1..).map(point).collect(),
        watched: names.len(),
        ..Trace::default()
    }
}

fn crash_points(traced: OperationTrace) -> Trace {
    let points = traced
        .entered
        .iter()
        .zip(1..)
        .map(|(entered, number)| CrashPoint {
            number,
            function: entered.function.clone(),
            at_ns: Some(entered.at_ns),
            hits: entered.hits,
            nth: entered.nth,
            traced: None,
        });
    Trace {
        points: points.collect(),
        watched: traced.functions,
        entered: traced.entered.len() + traced.idle,
        idle: traced.idle,
        outcome: Some(traced.outcome),
        took_ms: traced.took_ns.unwrap_or(0) / 1_000_000,
    }
}

struct Tracer<'a> {
    context: &'a SweepContext,
    cell: &'a Cell,
    daemon: Arc<dyn Program>,
    program: ProgramFile,
    functions: Vec<Function>,
    /// Addresses of the functions that an idle cluster enters.
    idle: BTreeSet<u64>,
}

impl<'a> Tracer<'a> {
    async fn new(context: &'a SweepContext, cell: &'a Cell) -> Result<Self, SweepError> {
        let system = &*cell.system;
        let daemon = needed(
            "program with functions to watch",
            system,
            context.plan.watched(system).program,
        )?;
        observer::status("trace: reading the program");
        // A fresh node has the programs of all processes.
        if context.plan.sweep.process.is_some() {
            system.wipe(&cell.nodes[0]).await?;
        }
        let program = context
            .programs
            .read(&cell.nodes[0], &daemon.program())
            .await?;
        let all = program.symbols.functions().iter();
        let holdings = system.holdings().filter(|_| context.plan.is_on_holdings());
        let of_api = context.plan.crash_points_of_api(&context.request.system);
        let is_own = |function: &&Function| match (&of_api, &holdings) {
            (Some(pattern), _) => pattern.is_match(&function.name),
            (None, Some(holdings)) => holdings.is_crash_point(&function.name),
            (None, None) => system.is_crash_point(&function.name, function.file.as_deref()),
        };
        let functions: Vec<Function> = match &context.request.points {
            PointSelection::Own => all.filter(is_own).cloned().collect(),
            PointSelection::Matching(pattern) => all
                .filter(|one| pattern.is_match(&one.name))
                .cloned()
                .collect(),
            PointSelection::Named(names) => names
                .iter()
                .map(|name| program.symbols.find(name).cloned())
                .collect::<Result<_, _>>()
                .map_err(|error| SweepError::Refused(format!("points: {error}")))?,
        };
        if functions.is_empty() {
            return Err(SweepError::Refused(
                "match: no function of the program matches".to_owned(),
            ));
        }
        Ok(Self {
            context,
            cell,
            daemon,
            program,
            functions,
            idle: BTreeSet::new(),
        })
    }

    async fn restore(&self, step: &str) -> Result<(), SweepError> {
        self.context.check_cancelled()?;
        observer::status(&format!("trace: {step}"));
        self.cell.restore(&self.context.plan).await.map(drop)
    }

    async fn watch(&self, node: &Node, hits: u64) -> Result<Watch, SweepError> {
        // The entries are counted as a crash point will count them.
        let pid_file = self.daemon.pid_file();
        let pid_file = pid_file.filter(|_| !self.context.plan.is_done_by_commands());
        let programs = self.context.programs.for_server(pid_file.as_deref());
        let functions = self.functions.clone();
        Ok(programs.trace(node, &self.program, functions, hits).await?)
    }

    async fn learn_idle(&mut self, nodes: &[Node]) -> Result<(), SweepError> {
        let (plan, system) = (&self.context.plan, &*self.cell.system);
        if plan.forms() {
            return Ok(());
        }
        let capabilities = system.capabilities();
        let mut watches = Vec::new();
        for node in nodes {
            watches.push(self.watch(node, 1).await?);
        }
        let until = Instant::now() + plan.unchanged();
        while Instant::now() < until {
            self.context.check_cancelled()?;
            if let Some(sources) = &capabilities.sources {
                inspect::views(&self.cell.nodes, sources).await?;
            }
            for node in self.cell.members(plan) {
                if let Some(membership) = &capabilities.membership {
                    // Only the functions that it enters matter, not the answer.
                    let _ = membership.list(node, LIST_LIMIT).await;
                }
            }
            sleep(IDLE_PAUSE).await;
        }
        for watch in watches {
            let end = watch.probe.disarm().await?;
            let entered = end
                .hits
                .iter()
                .zip(&watch.functions)
                .filter(|(hits, _)| **hits > 0);
            self.idle
                .extend(entered.map(|(_, function)| function.address));
        }
        Ok(())
    }

    /// Runs the operation as a run called `name` and traces these nodes.
    async fn operation(&self, nodes: &[Node], name: &str) -> Result<OperationTrace, SweepError> {
        let (context, cell) = (self.context, self.cell);
        let leader = cell.leader(&context.plan).await.ok();
        let mut watches = Vec::new();
        for node in nodes {
            let daemon_before = self.daemon.server_process(node).await?;
            watches.push((node, daemon_before, self.watch(node, REPORTED_HITS).await?));
        }
        let done = point::conduct(context, cell, name, None).await?;
        let (mut traced, mut entered, mut also_idle) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (node, daemon_before, watch) in watches {
            let found = self.collect(node, daemon_before, &watch, &done).await?;
            let mut unclear = 0;
            for (function, number) in watch.functions.iter().zip(0..) {
                let Some(site) = found.sites.get(&number) else {
                    continue;
                };
                if self.idle.contains(&function.address) {
                    also_idle.extend((site.hits > 0).then_some(function.address));
                } else if site.hits > 0 {
                    entered.push(site.entered(node, full_name(function, &watch.functions)));
                } else if site.is_unclear() {
                    unclear += 1;
                }
            }
            traced.push(TracedNode {
                node: node.name.to_string(),
                role: part_in_change(context, cell, node, leader.as_ref()),
                clock_bound_ns: found.clock_bound_ns,
                unprobed: watch.probe.armed().unprobed.len(),
                lost: found.lost,
                unclear,
            });
        }
        entered.order_by_key(|entered| entered.at_ns);
        Ok(OperationTrace {
            took_ns: done.completed_ns.map(|_| done.took_ns()),
            outcome: done.operation,
            functions: self.functions.len(),
            idle: also_idle.len(),
            nodes: traced,
            entered,
        })
    }

    /// Ends the watch of a node, and returns the entries that its daemon made during the operation.
    async fn collect(
        &self,
        node: &Node,
        daemon_before: Option<u32>,
        watch: &Watch,
        done: &OperationRun,
    ) -> Result<NodeEntries, SweepError> {
        let plan = &self.context.plan;
        let end = watch.probe.disarm().await?;
        let offset = node.transport.clock_offset().await?;
        // The daemon may have restarted during the operation.
        let mut daemons = vec![daemon_before, self.daemon.server_process(node).await?];
        let progress = watch.probe.progress();
        if plan.is_done_by_commands() {
            daemons.extend(progress.hits.iter().map(|hit| Some(hit.pid)));
        }
        let signed = |ns: u64| i64::try_from(ns).unwrap_or(i64::MAX);
        let started_wall_ns = done.run.meta.started_wall_ns;
        let invoked_wall_ns = signed(started_wall_ns.saturating_add(done.invoked_ns));
        let invoked_on_node_ns = invoked_wall_ns.saturating_add(offset.wall_offset_ns);
        let reported = progress.hits.iter().map(|hit| ReportedEntry {
            site: hit.site,
            at_ns: hit.wall_ns.saturating_sub(invoked_on_node_ns),
            // A point of a restart is armed only after the data was written, so entries before that do not count.
            nth: if plan.follows_data() { 1 } else { hit.hit },
            pid: hit.pid,
        });
        Ok(NodeEntries {
            sites: entries(reported, &daemons, signed(done.took_ns())),
            clock_bound_ns: offset.bound_ns,
            lost: end.lost.saturating_add(progress.dropped),
        })
    }
}

/// What one node reported of an operation.
struct NodeEntries {
    /// By the position of the function among those that were watched.
    sites: BTreeMap<u32, SiteEntries>,
    clock_bound_ns: u64,
    /// Entries dropped because a buffer was full.
    lost: u64,
}

/// The function's name, with its address if the name is ambiguous.
fn full_name(function: &Function, all: &[Function]) -> String {
    let same = all
        .iter()
        .filter(|other| other.name == function.name)
        .count();
    match same {
        1 => function.name.clone(),
        _ => format!("{}@{:#x}", function.name, function.address),
    }
}

/// The node's part in the change, for [`TracedNode::role`].
fn part_in_change(
    context: &SweepContext,
    cell: &Cell,
    node: &Node,
    leader: Option<&Node>,
) -> &'static str {
    let plan = &context.plan;
    if node.name == plan.subject(&cell.nodes).name {
        return subject_word(&plan.swept);
    }
    if leader.is_some_and(|leader| leader.name == node.name) {
        "leader"
    } else {
        "member"
    }
}
