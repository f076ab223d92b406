//! `harness trace --only`: the functions that one change calls on each node, in time order.

use std::time::Duration;

use harness_core::{
    event::ANSWERED_ERROR,
    exit::Exit,
    sweep::{OpEnd, SweepParameters},
};
use harness_engine::{
    failure::Failure,
    options::default_restorable_system,
    sweep::{self, OperationTrace, SweepChoice, SweepRequest},
};
use harness_workloads::{procedures, workload::membership::ChangeName};
use serde_json::json;

use crate::{args::TraceArgs, terminal};

pub fn trace_operation(mut args: TraceArgs) -> Result<Exit, Failure> {
    let name = args.choice.system.as_deref();
    let name = &args
        .lab
        .build_source(name.unwrap_or(default_restorable_system()), false)?;
    args.change
        .choice()
        .add_implied_options(name, &mut args.choice.system_options.0);
    args.change.checks.add_to_values(
        &mut args.choice.system_options.0,
        name,
        args.lab.source.as_deref(),
    );
    let system = harness_engine::image::pinned_system(name, &args.choice.system_options.0)?
        .restorable("--only")?;
    let choice = SweepChoice {
        pattern: Some(args.choice.pattern.as_str()).filter(|pattern| !pattern.is_empty()),
        ..args.change.choice()
    };
    let mut request = SweepRequest::new(system, &choice, args.lab.clone().into())?;
    request.op_timeout = args.change.timeout()?;
    sweep::trace(request, args.keep_idle, &mut |head, traced| {
        let sweep = &head.parameters();
        if args.json {
            print_json(sweep, traced);
        } else {
            print_table(traced);
        }
        for line in remarks(sweep, traced) {
            terminal::eprint(&line);
        }
        if has_intended_outcome(sweep.change_name(), &traced.outcome) {
            Exit::Valid
        } else {
            Exit::Unknown
        }
    })
}

/// Whether the operation had the intended outcome. For `failed-join`, an error response counts as a failure
/// even though its effect is indeterminate.
fn has_intended_outcome(change: &str, end: &OpEnd) -> bool {
    let is_error_answer = end.end == "info" && end.kind.as_deref() == Some(ANSWERED_ERROR);
    let was_refused = end.end == "fail" || is_error_answer;
    if change == ChangeName::FailedJoin.as_str() {
        return was_refused;
    }
    let may_be_refused = procedures::named(change).is_some_and(|it| it.may_be_refused);
    end.end == "ok" || (may_be_refused && was_refused)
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

fn print_json(sweep: &SweepParameters, traced: &OperationTrace) {
    let about = json!({
        "format_version": crate::json::FORMAT_VERSION, "system": sweep.system, "system_versions": sweep.system_versions,
        "op": sweep.change_name(), "members": sweep.members, "pattern": sweep.pattern, "nodes": traced.nodes,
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
fn remarks(sweep: &SweepParameters, traced: &OperationTrace) -> Vec<String> {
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
            sweep.change_name(),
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
            (node.unprobed as u64, "functions could not be watched"),
            (node.lost, "calls were dropped because the buffer was full"),
            (
                node.unclear as u64,
                "functions were entered so often before the operation that it is not known whether it enters them",
            ),
        ] {
            if count > 0 {
                lines.push(format!("{}: {count} {what}", node.node));
            }
        }
    }
    if !has_intended_outcome(sweep.change_name(), &traced.outcome) {
        lines.push(format!(
            "the {} had an unexpected outcome; the trace shows what happened instead",
            sweep.change_name()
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
            ("join", "ok", None, true),
            ("join", "fail", Some(ANSWERED_ERROR), false),
            ("remove", "info", Some(ANSWERED_ERROR), false),
            ("failed-join", "ok", None, false),
            ("failed-join", "fail", Some("not-sent"), true),
            ("failed-join", "info", Some(ANSWERED_ERROR), true),
            ("failed-join", "info", Some("timeout"), false),
        ] {
            assert_eq!(
                has_intended_outcome(op, &end(ended, kind)),
                meant,
                "{op} {ended}"
            );
        }
    }
}
