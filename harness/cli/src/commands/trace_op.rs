//! `harness trace --op`: the functions that one join or remove calls on each node, in time order.

use std::{sync::Arc, time::Duration};

use harness_core::{
    event::ANSWERED_ERROR,
    exit::Exit,
    sweep::{self, OpEnd, SweepFault, SweepHead, SweepOp, Victim},
};
use harness_engine::{
    failure::{Failure, chain},
    lab::{self, heal},
    observer,
    options::{ChosenSystem, default_restorable_system, parse_time},
};
use harness_lab::lab::Lab;
use harness_nemesis::points::Programs;
use harness_run::{
    cancel::Cancel,
    clock,
    files::FileOwner,
    store::RunStore,
    sweep::{
        Cell, OperationTrace, PointSelection, SweepContext, SweepError, SweepProgress,
        SweepRequest, nodes_needed, traced as watch,
    },
};
use serde_json::json;

use super::sweep::{
    RECOVERY_TIMEOUT, UNCHANGED_HEARTBEATS, UNCHANGED_MARGIN, fail_by, members, meta, op, points,
    versions,
};
use crate::{args::TraceArgs, terminal};

const DEFAULT_OP_TIMEOUT: &str = "45s";
/// Maximum wait for the membership sources to be stable after the operation.
const SETTLE_LIMIT: Duration = Duration::from_secs(90);
/// Interval between reads of the membership sources.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Validated arguments.
struct ValidatedTraceArgs {
    system: ChosenSystem,
    head: SweepHead,
    points: PointSelection,
    op_timeout: Duration,
    keep_idle: bool,
    json: bool,
}

pub fn trace_operation(args: TraceArgs) -> Result<Exit, Failure> {
    let options = validate(&args)?;
    let choice = &lab::LabChoice::from(args.lab.clone());
    let software = options.system.configured.software;
    let spec = lab::spec_with(choice, software)?;
    let (needed, has) = (nodes_needed(&options.head), spec.node_names().len());
    if has < needed {
        return Err(Failure::usage(format!(
            "nodes: a {} with {} members needs {needed}; the lab has {has}",
            options.head.op, options.head.members
        )));
    }
    lab::elevate_for(&spec)?;
    let request = lab::LabRequest {
        command: "trace",
        spec: &spec,
        inventory: choice.lab.as_deref(),
        afterwards: lab::Afterwards::Reuse,
        on_signal: |_, _| "harness: interrupted; stopping the trace",
    };
    lab::with_lab(&request, async |state, up, cancel| {
        heal::before_sweep(state, up).await?;
        on_lab(options, up, cancel).await
    })
}

fn validate(args: &TraceArgs) -> Result<ValidatedTraceArgs, Failure> {
    let name = args
        .choice
        .system
        .as_deref()
        .unwrap_or(default_restorable_system());
    let system = args
        .choice
        .system_options
        .configure(name)?
        .restorable("--op")?;
    let op = op(args.op.as_deref())?;
    // No fault is injected, but `SweepHead` needs a victim: use the operation's subject.
    let victim = match op {
        SweepOp::Remove => Victim::Removed,
        SweepOp::Join | SweepOp::FailedJoin => Victim::Joiner,
    };
    let members = members(op, args.members)?;
    let pattern = Some(args.choice.pattern.as_str()).filter(|pattern| !pattern.is_empty());
    let points = points(pattern, &[])?;
    let op_timeout = args.op_timeout.as_deref().unwrap_or(DEFAULT_OP_TIMEOUT);
    Ok(ValidatedTraceArgs {
        points,
        head: SweepHead {
            format_version: sweep::FORMAT_VERSION,
            system: system.descriptor.name.to_owned(),
            system_arguments: system.arguments.clone(),
            system_config: system.configured.stored.clone(),
            system_versions: std::collections::BTreeMap::new(),
            suite: String::new(),
            op,
            fail_by: fail_by(&system, op, args.fail_by.as_deref())?,
            victim,
            fault: SweepFault::Kill,
            members,
            pattern: pattern.map(ToOwned::to_owned),
            named: Vec::new(),
            started_wall_ns: clock::wall_ns(),
            unchanged_ms: 0,
        },
        op_timeout: parse_time("op-timeout", op_timeout)?,
        keep_idle: args.keep_idle,
        json: args.json,
        system,
    })
}

async fn on_lab(
    mut options: ValidatedTraceArgs,
    up: &Lab,
    cancel: &Cancel,
) -> Result<Exit, Failure> {
    let needed = nodes_needed(&options.head);
    let nodes = &up.nodes[..needed];
    let system = options.system.configured.on(nodes);
    let heartbeat = system
        .timing()
        .map_or(Duration::from_secs(5), |timing| timing.heartbeat);
    options.head.system_versions = versions(&options.system, up).await?;
    let folder = tempfile::tempdir()
        .map_err(|error| Failure::because("a temporary folder cannot be made", &error))?;
    let works = SweepContext {
        request: SweepRequest {
            points: options.points,
            unchanged: heartbeat * UNCHANGED_HEARTBEATS + UNCHANGED_MARGIN,
            settle_limit: SETTLE_LIMIT,
            op_timeout: options.op_timeout,
            fault_on: Duration::ZERO,
            recovery_timeout: RECOVERY_TIMEOUT,
            sample_interval: SAMPLE_INTERVAL,
            first: None,
            try_repairs: false,
            meta: meta(&options.system, &options.head, up),
            head: options.head.clone(),
        },
        runs: RunStore::new(folder.path(), FileOwner::from_sudo()),
        folder: folder.path().to_owned(),
        programs: Arc::new(Programs::default()),
        on_progress: Arc::new(move |update| {
            if let SweepProgress::Status(text) = update {
                observer::status(&text);
            }
        }),
        cancel: cancel.clone(),
    };
    let cell = Cell {
        system,
        nodes: nodes.to_vec(),
        active_ledger: None,
        described: Vec::new(),
        shown: Vec::new(),
    };
    let traced = watch(works, cell, options.keep_idle).await;
    observer::clear();
    let traced = match traced {
        Ok(traced) => traced,
        Err(SweepError::Interrupted) => return Ok(Exit::Interrupted),
        Err(error) if is_refusal(&error) => return Err(Failure::usage(chain(&error))),
        Err(error) => return Err(Failure::harness(chain(&error))),
    };
    if options.json {
        print_json(&options.head, &traced)
    } else {
        print_table(&traced)
    }
    for line in remarks(&options.head, &traced) {
        terminal::eprint(&line);
    }
    Ok(if has_intended_outcome(options.head.op, &traced.outcome) {
        Exit::Valid
    } else {
        Exit::Unknown
    })
}

fn is_refusal(error: &SweepError) -> bool {
    match error {
        SweepError::Refused(_) => true,
        SweepError::Point(error) => error.is_refusal(),
        _ => false,
    }
}

/// Whether the operation had the intended outcome. For `failed-join`, an error response counts as a failure
/// even though its effect is indeterminate.
fn has_intended_outcome(op: SweepOp, end: &OpEnd) -> bool {
    match op {
        SweepOp::Join | SweepOp::Remove => end.end == "ok",
        SweepOp::FailedJoin => {
            end.end == "fail" || (end.end == "info" && end.kind.as_deref() == Some(ANSWERED_ERROR))
        }
    }
}

fn ms(ns: u64) -> f64 {
    Duration::from_nanos(ns).as_secs_f64() * 1000.0
}

fn print_table(traced: &OperationTrace) {
    let widest = traced.nodes.iter().map(|node| node.node.len()).max();
    let widest = widest.unwrap_or(0);
    for entered in &traced.entered {
        let more = if entered.more { "+" } else { " " };
        terminal::print(&format!(
            "{:>12.3} ms  {:<widest$}  {:>6}{more}×  {}",
            ms(entered.at_ns),
            entered.node,
            entered.hits,
            entered.function
        ));
    }
}

fn print_json(head: &SweepHead, traced: &OperationTrace) {
    let about = json!({
        "format_version": crate::json::FORMAT_VERSION, "system": head.system, "system_versions": head.system_versions,
        "op": head.op, "members": head.members, "pattern": head.pattern, "nodes": traced.nodes,
        "outcome": traced.outcome, "took_ms": traced.took_ns.map(ms),
        "watched": traced.functions, "idle": traced.idle,
    });
    crate::json::print(json!({ "head": about }));
    for entered in &traced.entered {
        let one = json!({
            "at_ms": ms(entered.at_ns), "node": entered.node, "function": entered.function,
            "hits": entered.hits, "more": entered.more, "pid": entered.pid,
        });
        crate::json::print(json!({ "entered": one }));
    }
}

/// Notes to print on stderr after the table.
fn remarks(head: &SweepHead, traced: &OperationTrace) -> Vec<String> {
    let of: Vec<String> = traced
        .nodes
        .iter()
        .map(|node| format!("{} {}", node.node, node.role))
        .collect();
    let took = traced
        .took_ns
        .map_or_else(String::new, |took| format!(" after {:.0} ms", ms(took)));
    let why = traced.outcome.message.as_ref();
    let why = why.map_or_else(String::new, |why| format!(": {why}"));
    let mut lines = vec![
        format!(
            "{} on {}: {}{took}{why}",
            head.op,
            of.join(", "),
            traced.outcome.end
        ),
        format!(
            "{} entries of {} functions that were watched; {} that an idle cluster enters too are left out",
            traced.entered.len(),
            traced.functions,
            traced.idle
        ),
    ];
    let bound = traced.nodes.iter().map(|node| node.clock_bound_ns).max();
    lines.push(format!(
        "times of two nodes are comparable to within {:.3} ms",
        ms(bound.unwrap_or(0).saturating_mul(2))
    ));
    for node in &traced.nodes {
        for (count, what) in [
            (
                u64::try_from(node.unprobed).unwrap_or(u64::MAX),
                "functions could not be watched",
            ),
            (node.lost, "calls were dropped because the buffer was full"),
            (
                u64::try_from(node.unclear).unwrap_or(u64::MAX),
                "functions were entered so often before the operation that it is not known whether it enters them",
            ),
        ] {
            if count > 0 {
                lines.push(format!("{}: {count} {what}", node.node));
            }
        }
    }
    if !has_intended_outcome(head.op, &traced.outcome) {
        lines.push(format!(
            "the {} had an unexpected outcome; the trace shows what happened instead",
            head.op
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_join_is_distinguished_from_a_timeout() {
        let end = |end: &str, kind: Option<&str>| OpEnd {
            end: end.to_owned(),
            kind: kind.map(ToOwned::to_owned),
            message: None,
        };
        for (op, ended, kind, meant) in [
            (SweepOp::Join, "ok", None, true),
            (SweepOp::Join, "fail", Some(ANSWERED_ERROR), false),
            (SweepOp::Remove, "info", Some(ANSWERED_ERROR), false),
            (SweepOp::FailedJoin, "ok", None, false),
            (SweepOp::FailedJoin, "fail", Some("not-sent"), true),
            (SweepOp::FailedJoin, "info", Some(ANSWERED_ERROR), true),
            (SweepOp::FailedJoin, "info", Some("timeout"), false),
        ] {
            assert_eq!(
                has_intended_outcome(op, &end(ended, kind)),
                meant,
                "{op} {ended}"
            );
        }
    }
}
