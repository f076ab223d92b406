//! The nodes: versions, clocks, how processes ended, core dumps, and log excerpts.

use harness_core::meta::{Meta, NodeData, NodeMeta, ProcessExit, observed::with_process};

use super::{
    ReportInput,
    check::CheckView,
    fault::FaultTable,
    log::{self, Excerpt, LogAnchor, LogClock},
};
use crate::{
    number,
    text::{self, Anchors},
};

/// Exits that are shown of one node.
const EXIT_LIMIT: usize = 40;
/// Log files that are shown of one node.
const LOG_LIMIT: usize = 6;
/// Maximum number of events around which log lines are selected.
const MOMENT_LIMIT: usize = 60;

/// How a process of the system ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExitRow {
    /// When, since the run started.
    pub at: String,
    /// `process 812 ended by SIGKILL`.
    pub words: String,
    /// Whether the harness caused the exit.
    pub expected: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRow {
    pub anchor: String,
    pub name: String,
    pub address: String,
    pub kernel: String,
    /// Versions by program, joined.
    pub versions: String,
    /// Offset and bound of its clock.
    pub clock: String,
    /// How processes ended.
    pub exits: Vec<ExitRow>,
    /// Text to show if `exits` is empty.
    pub no_exits: String,
    /// Number of exits that the harness did not cause.
    pub unexpected: u64,
    /// Core dumps by path.
    pub core_dumps: Vec<String>,
    /// Text to show if `core_dumps` is empty.
    pub cores: String,
    pub excerpts: Vec<Excerpt>,
}

/// The nodes, and remarks about logs that are shown nowhere.
pub(super) fn nodes(
    input: &ReportInput<'_>,
    checks: &[CheckView],
    faults: &FaultTable,
    anchors: &mut Anchors,
) -> (Vec<NodeRow>, Vec<String>) {
    let moments = moments(checks, faults);
    let mut remarks = Vec::new();
    let nodes: Vec<NodeRow> = input
        .meta
        .nodes
        .iter()
        .map(|node| {
            let logs: Vec<_> = input
                .logs
                .iter()
                .filter(|log| log.node == node.name)
                .collect();
            if logs.len() > LOG_LIMIT {
                remarks.push(format!(
                    "{}: {} more log files are not shown",
                    text::clip(&node.name, 40),
                    logs.len() - LOG_LIMIT
                ));
            }
            let clock = LogClock::of(input.meta, node);
            let excerpts = logs
                .into_iter()
                .take(LOG_LIMIT)
                .map(|log| log::excerpt(log, clock, &moments))
                .collect();
            row(input.meta, node, clock, excerpts, anchors)
        })
        .collect();
    let foreign = input
        .logs
        .iter()
        .filter(|log| input.meta.nodes.iter().all(|node| node.name != log.node))
        .count();
    if foreign > 0 {
        remarks.push(format!(
            "not shown: {} from nodes that are not part of this run",
            number::counted(foreign as u64, "log file")
        ));
    }
    (nodes, remarks)
}

/// Witnesses first, because lines are limited.
fn moments(checks: &[CheckView], faults: &FaultTable) -> Vec<LogAnchor> {
    let witnesses = checks.iter().flat_map(|check| &check.witnesses);
    let mut moments: Vec<LogAnchor> = witnesses
        .map(|witness| LogAnchor {
            at_ns: witness.end_ns,
            what: format!("witness {}: {}", witness.number, witness.kind),
            anchor: witness.anchor.clone(),
        })
        .collect();
    for row in &faults.rows {
        let steps = [
            (row.observed_ns.or(row.asked_ns), "started"),
            (row.healed_ns.or(row.heal_asked_ns), "was healed"),
        ];
        for (at, step) in steps {
            moments.extend(at.map(|at_ns| LogAnchor {
                at_ns,
                what: format!("fault {} ({}) {step}", row.id, row.kind),
                anchor: row.anchor.clone(),
            }));
        }
    }
    moments.truncate(MOMENT_LIMIT);
    moments
}

/// The recorded reason why this data could not be read from the node.
fn unread(node: &NodeMeta, what: NodeData) -> Option<String> {
    let unread = node.unread.iter().find(|unread| unread.what == what)?;
    Some(format!("not read: {}", text::clip(&unread.why, 200)))
}

fn row(
    meta: &Meta,
    node: &NodeMeta,
    clock: LogClock,
    excerpts: Vec<Excerpt>,
    anchors: &mut Anchors,
) -> NodeRow {
    let name = text::clip(&node.name, 40);
    NodeRow {
        anchor: anchors.claim(&format!("node-{}", text::slug(&name))),
        name,
        address: text::clip(&node.address, 60),
        kernel: text::clip(&node.kernel, 60),
        versions: node
            .versions
            .iter()
            .take(EXIT_LIMIT)
            .map(|(program, version)| {
                format!("{} {}", text::clip(program, 40), text::clip(version, 60))
            })
            .collect::<Vec<_>>()
            .join(", "),
        clock: match node.clock_offset_ns {
            Some(offset) => number::offset(offset, node.clock_bound_ns),
            None => "not measured".to_owned(),
        },
        exits: node
            .exits
            .iter()
            .take(EXIT_LIMIT)
            .map(|exit| ExitRow {
                at: number::instant_signed(clock.of_run(exit.wall_ns)),
                words: exit_words(exit, meta.process_of(exit)),
                expected: exit.expected,
            })
            .collect(),
        no_exits: unread(node, NodeData::Exits).unwrap_or_else(|| "none".to_owned()),
        unexpected: node.exits.iter().filter(|exit| !exit.expected).count() as u64,
        core_dumps: node
            .core_dumps
            .iter()
            .take(EXIT_LIMIT)
            .map(|path| text::clip(path, 200))
            .collect(),
        cores: unread(node, NodeData::CoreDumps).unwrap_or_else(|| cores(node)),
        excerpts,
    }
}

/// Text for a node on which no core dump was found.
fn cores(node: &NodeMeta) -> String {
    match node.cores_visible {
        Some(true) => "none (core dumps are enabled)".to_owned(),
        Some(false) if node.cores_reason.is_empty() => {
            "unknown: the node does not keep core dumps".to_owned()
        }
        Some(false) => format!("unknown: {}", text::clip(&node.cores_reason, 200)),
        None => "unknown: the node's core dump settings were not checked".to_owned(),
    }
}

/// The name of a signal on Linux, which is the same on all its architectures for these.
fn signal_name(signal: i32) -> String {
    let name = match signal {
        1 => "SIGHUP",
        2 => "SIGINT",
        3 => "SIGQUIT",
        4 => "SIGILL",
        6 => "SIGABRT",
        8 => "SIGFPE",
        9 => "SIGKILL",
        11 => "SIGSEGV",
        13 => "SIGPIPE",
        15 => "SIGTERM",
        _ => return format!("signal {signal}"),
    };
    name.to_owned()
}

fn exit_words(exit: &ProcessExit, process: Option<&str>) -> String {
    let how = match (exit.signal, exit.code) {
        (Some(signal), _) => format!("ended by {}", signal_name(signal)),
        (None, Some(code)) => format!("exited with code {code}"),
        (None, None) => "ended with an unknown status".to_owned(),
    };
    let core = if exit.core { ", wrote a core dump" } else { "" };
    let why = if exit.expected {
        "caused by the harness"
    } else {
        "unexpected"
    };
    format!(
        "process {} {how}{core}; {why}",
        with_process(&exit.pid, process)
    )
}
