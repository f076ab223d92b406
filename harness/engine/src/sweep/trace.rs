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
    membership::{procedure::Procedure, refusal::NoAnswer},
    order::OrderBy,
    sweep::{CrashPoint, OpEnd, RESTART, SweepOp, Trace},
};
use harness_lab::Node;
use harness_nemesis::{
    points::{ArmedTrace as Watch, ProgramFile},
    symbols::Function,
};
use harness_run::store::TRACE_PREFIX;
use serde::Serialize;
use tokio::time::sleep;

use super::{Cell, PointSelection, SweepContext, SweepError, inspect, needed, point};
use crate::observer;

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
    /// `joiner`, `removed`, `leader` or `member`.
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
        .restore(&format!("a {}", context.request.head.operation()))
        .await?;
    tracer.operation(&cell.nodes, TRACE_PREFIX).await
}

/// The crash points of a sweep, in the order in which the victim first enters them.
pub(super) async fn points(context: &SweepContext, cell: &Cell) -> Result<Trace, SweepError> {
    let request = &context.request;
    let mut tracer = Tracer::new(context, cell).await?;
    if let PointSelection::Named(names) = &request.points {
        return Ok(named(names));
    }
    tracer.restore("a fresh cluster, left idle").await?;
    let victim = cell.victim(request).await?;
    let members = cell.members(request).iter().take(IDLE_MEMBERS);
    let mut watched: Vec<Node> = members
        .filter(|node| node.name != victim.name)
        .cloned()
        .collect();
    watched.push(victim);
    tracer.learn_idle(&watched).await?;
    let mut traces = Vec::new();
    for number in 1..=TRACES {
        tracer
            .restore(&format!(
                "a {}, {number} of {TRACES}",
                request.head.operation()
            ))
            .await?;
        let (victim, name) = (
            cell.victim(request).await?,
            format!("{TRACE_PREFIX}-{number}"),
        );
        let traced = tracer.operation(&[victim], &name).await?;
        if traced.outcome.kind.as_deref() == Some(NoAnswer::NotAllowed.as_str()) {
            let (op, why) = (request.head.op, traced.outcome.message.unwrap_or_default());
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
            context.request.watched(system).program,
        )?;
        observer::status("trace: reading the program");
        // A fresh node has the programs of all processes.
        if context.request.head.process().is_some() {
            system.wipe(&cell.nodes[0]).await?;
        }
        let program = context
            .programs
            .read(&cell.nodes[0], &daemon.program())
            .await?;
        let all = program.symbols.functions().iter();
        let functions: Vec<Function> = match &context.request.points {
            PointSelection::Own => all
                .filter(|one| system.is_crash_point(&one.name, one.file.as_deref()))
                .cloned()
                .collect(),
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
        self.cell.restore(&self.context.request).await.map(drop)
    }

    async fn watch(&self, node: &Node, hits: u64) -> Result<Watch, SweepError> {
        let (programs, functions) = (&self.context.programs, self.functions.clone());
        Ok(programs.trace(node, &self.program, functions, hits).await?)
    }

    async fn learn_idle(&mut self, nodes: &[Node]) -> Result<(), SweepError> {
        let (request, system) = (&self.context.request, &*self.cell.system);
        if request.forms() {
            return Ok(());
        }
        let capabilities = system.capabilities();
        let mut watches = Vec::new();
        for node in nodes {
            watches.push(self.watch(node, 1).await?);
        }
        let until = Instant::now() + request.unchanged();
        while Instant::now() < until {
            self.context.check_cancelled()?;
            if let Some(sources) = &capabilities.sources {
                inspect::views(&self.cell.nodes, sources).await?;
            }
            for node in self.cell.members(request) {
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
        let leader = cell.leader(&context.request).await.ok();
        let mut watches = Vec::new();
        for node in nodes {
            let before = self.daemon.newest_process(node).await?;
            watches.push((node, before, self.watch(node, REPORTED_HITS).await?));
        }
        let done = point::conduct(context, cell, name, None).await?;
        let (invoked_ns, completed_ns) = done.span_ns;
        let took_ns = completed_ns.saturating_sub(invoked_ns);
        let signed = |ns: u64| i64::try_from(ns).unwrap_or(i64::MAX);
        let invoked_wall_ns = signed(done.run.meta.started_wall_ns.saturating_add(invoked_ns));
        let (mut watched, mut entered, mut also_idle) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (node, before, watch) in watches {
            let end = watch.probe.disarm().await?;
            let offset = node.transport.clock_offset().await?;
            // The daemon may have restarted during the operation.
            let mut daemons = vec![before, self.daemon.newest_process(node).await?];
            let progress = watch.probe.progress();
            let procedure = context.request.head.op.procedure();
            if procedure.is_some_and(Procedure::reconfigures) {
                daemons.extend(progress.hits.iter().map(|hit| Some(hit.pid)));
            }
            let zero_ns = invoked_wall_ns.saturating_add(offset.wall_offset_ns);
            let reported = progress.hits.iter().map(|hit| ReportedEntry {
                site: hit.site,
                at_ns: hit.wall_ns.saturating_sub(zero_ns),
                // The probe of a restart is armed only after the data was written.
                nth: if context.request.head.operation() == RESTART {
                    1
                } else {
                    hit.hit
                },
                pid: hit.pid,
            });
            let sites = entries(reported, &daemons, signed(took_ns));
            let mut unclear = 0;
            for (function, number) in watch.functions.iter().zip(0..) {
                let Some(site) = sites.get(&number) else {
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
            watched.push(TracedNode {
                node: node.name.to_string(),
                role: role(context, cell, node, leader.as_ref()),
                clock_bound_ns: offset.bound_ns,
                unprobed: watch.probe.armed().unprobed.len(),
                lost: end.lost.saturating_add(progress.dropped),
                unclear,
            });
        }
        entered.order_by_key(|entered| entered.at_ns);
        Ok(OperationTrace {
            outcome: done.operation,
            took_ns: (completed_ns != u64::MAX).then_some(took_ns),
            functions: self.functions.len(),
            idle: also_idle.len(),
            nodes: watched,
            entered,
        })
    }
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

/// The node's role in the operation.
fn role(context: &SweepContext, cell: &Cell, node: &Node, leader: Option<&Node>) -> &'static str {
    let request = &context.request;
    if node.name == request.subject(&cell.nodes).name {
        return match request.head.op {
            SweepOp::Form if request.forms() => "first",
            SweepOp::Remove => "removed",
            SweepOp::Join | SweepOp::FailedJoin => "joiner",
            _ => "subject",
        };
    }
    if leader.is_some_and(|leader| leader.name == node.name) {
        "leader"
    } else {
        "member"
    }
}

/// An entry, reported by a node: nanoseconds since the invocation, on our clock.
struct ReportedEntry {
    site: u32,
    at_ns: i64,
    nth: u64,
    pid: u32,
}

/// The entries of one function on one node.
#[derive(Debug, Default, PartialEq, Eq)]
struct SiteEntries {
    first_ns: i64,
    nth: u64,
    pid: u32,
    /// Entries of a daemon within the operation.
    hits: u64,
    /// All reported entries, of any process and time.
    reported: u64,
    /// Whether an entry after the completion was reported, which implies that all earlier ones were.
    beyond: bool,
}

impl SiteEntries {
    fn entered(&self, node: &Node, function: String) -> EnteredFunction {
        EnteredFunction {
            at_ns: u64::try_from(self.first_ns).unwrap_or(0),
            node: node.name.to_string(),
            function,
            hits: self.hits,
            more: self.may_have_more(),
            pid: self.pid,
            nth: self.nth,
        }
    }

    /// Whether entries of the operation may not have been reported.
    fn may_have_more(&self) -> bool {
        self.reported >= REPORTED_HITS && !self.beyond
    }

    /// Whether it is unknown if the operation enters the function.
    fn is_unclear(&self) -> bool {
        self.hits == 0 && self.may_have_more()
    }
}

/// Folds the entries of one node, by site.
fn entries(
    reported: impl Iterator<Item = ReportedEntry>,
    daemons: &[Option<u32>],
    took_ns: i64,
) -> BTreeMap<u32, SiteEntries> {
    let mut sites: BTreeMap<u32, SiteEntries> = BTreeMap::new();
    for entry in reported {
        let site = sites.entry(entry.site).or_insert(SiteEntries {
            first_ns: i64::MAX,
            nth: entry.nth,
            pid: entry.pid,
            ..SiteEntries::default()
        });
        site.reported += 1;
        site.beyond |= entry.at_ns > took_ns;
        let within = (0..=took_ns).contains(&entry.at_ns);
        if within && daemons.contains(&Some(entry.pid)) {
            site.hits += 1;
            if entry.at_ns < site.first_ns {
                (site.first_ns, site.nth, site.pid) = (entry.at_ns, entry.nth, entry.pid);
            }
        }
    }
    sites
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAEMON: u32 = 10;
    const AFTER: u32 = 20;
    const COMMAND: u32 = 11;

    fn folded(reported: &[(u32, i64, u32)]) -> BTreeMap<u32, SiteEntries> {
        let reported = reported
            .iter()
            .zip(1..)
            .map(|((site, at_ns, pid), nth)| ReportedEntry {
                nth,
                site: *site,
                at_ns: *at_ns,
                pid: *pid,
            });
        entries(reported, &[Some(DAEMON), Some(AFTER)], 100)
    }

    #[test]
    fn only_what_a_daemon_enters_within_the_operation_counts() {
        let sites = folded(&[
            // Before the invocation, by a command, after the completion: none of them is an entry.
            (1, -5, DAEMON),
            (2, 50, COMMAND),
            (3, 101, DAEMON),
            // The order in which entries are reported is not that of time.
            (4, 60, DAEMON),
            (4, 30, AFTER),
            (4, 40, COMMAND),
            (4, -1, DAEMON),
            (4, 200, DAEMON),
            (5, 0, DAEMON),
            (5, 100, DAEMON),
        ]);
        let entered = sites.iter().filter(|(_, site)| site.hits > 0);
        let entered: Vec<u32> = entered.map(|(number, _)| *number).collect();
        assert_eq!(entered, [4, 5]);
        let expected = SiteEntries {
            first_ns: 30,
            nth: 5,
            pid: AFTER,
            hits: 2,
            reported: 5,
            beyond: true,
        };
        assert_eq!(sites[&4], expected);
        assert_eq!(
            (sites[&5].first_ns, sites[&5].hits, sites[&5].beyond),
            (0, 2, false)
        );
    }

    #[test]
    fn truncated_reports_are_flagged() {
        let all_reported = |at_ns: i64| -> Vec<(u32, i64, u32)> {
            (0..REPORTED_HITS).map(|_| (1, at_ns, DAEMON)).collect()
        };
        let before = &folded(&all_reported(-1))[&1];
        assert!(before.is_unclear() && before.hits == 0);
        let within = &folded(&all_reported(1))[&1];
        assert!(within.may_have_more() && !within.is_unclear());
        // One after the completion was reported, so all before it were.
        let mut over = all_reported(1);
        over[0].1 = 101;
        assert!(!folded(&over)[&1].may_have_more());
    }
}
