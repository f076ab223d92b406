//! `run --dry-run`: the configuration with the origin of each value, the requests of the workload `api`, and the fault plan.

use std::{collections::BTreeMap, time::Duration};

use harness_config::options::unquoted;
use harness_core::{exit::Exit, meta::Setting};
use harness_engine::{
    failure::Failure,
    request::RunRequest,
    run::{
        PreparedRun,
        offered::{self, UnsupportedFaults},
    },
};
use harness_nemesis::{
    plan::Lane,
    targeting::{Target, Targets},
};
use serde_json::{Value, json};

use super::dry_api;
use crate::terminal;

/// Longer settings are ignored when the origin column is aligned.
const WIDTH_MAX: usize = 50;

/// The dry run of a try.
pub fn in_pool(request: RunRequest, as_json: bool) -> Result<Exit, Failure> {
    let run = PreparedRun::new(&RunRequest {
        in_pool: true,
        ..request
    })?;
    super::print_sources(&run);
    super::warn_of_overlaps(&run)?;
    print(&run, as_json)
}

pub fn print(run: &PreparedRun, as_json: bool) -> Result<Exit, Failure> {
    let (seed, plan) = (run.seed, run.plan(run.seed)?.to_plan());
    let settings = run.settings(seed);
    let offers = offered::kernel_support(run.lab.as_ref(), &run.all_faults().lanes);
    let requests = dry_api::preview(run);
    if as_json {
        let not_offered: Vec<Value> = offers
            .not_offered
            .iter()
            .map(UnsupportedFaults::value)
            .collect();
        let mut all = json!({
            "config": run.config_json(seed), "settings": settings, "plan": plan, "not_offered": not_offered, "by_relay": offers.by_relay,
        });
        if run.scenario.is_some() {
            let steps = run.script.steps.iter();
            all["steps"] = steps
                .map(|step| json!({"line": step.line, "step": step.text}))
                .collect();
        }
        if let Some(requests) = &requests {
            all["api"] = json!(requests);
        }
        crate::json::print(all);
        return Ok(Exit::Valid);
    }
    terminal::print("configuration, merged:");
    for line in lines(&settings) {
        terminal::print(&format!("  {line}"));
    }
    terminal::print(&format!("lab: {}", run.lab_summary()));
    if !run.script.steps.is_empty() {
        terminal::print("steps:");
    }
    for step in &run.script.steps {
        terminal::print(&format!("  line {:>3}  {}", step.line, step.text));
    }
    for line in requests.iter().flat_map(dry_api::lines) {
        terminal::print(&line);
    }
    terminal::print("faults, planned:");
    if plan.faults.is_empty() {
        terminal::print(match run.script.faults().next() {
            Some(_) => "  only those of the steps",
            None => "  none",
        });
    }
    for fault in &plan.faults {
        let mut waits = match &fault.trigger {
            None => String::new(),
            Some(trigger) => format!(", waits for {trigger}"),
        };
        if let Some(until) = &fault.until {
            waits = format!("{waits}, or until {until}");
        }
        let name = run.faults.name(fault.lane);
        let name = name.map_or_else(String::new, |name| format!("{name}: "));
        let options: String = fault
            .options
            .iter()
            .map(|(name, value)| format!(", {name} {value}"))
            .collect();
        terminal::print(&format!(
            "  {:>7.1} s to {:>7.1} s  {name}{} {}{options}{waits}",
            Duration::from_millis(fault.inject_ms).as_secs_f64(),
            Duration::from_millis(fault.heal_ms).as_secs_f64(),
            fault.kind,
            fault.target
        ));
    }
    let nodes = run.node_names();
    for lane in &run.faults.lanes {
        terminal::print(&format!(
            "{} {}: {}",
            lane.kind.name,
            lane.target,
            meaning_of_target(lane, &nodes)
        ));
    }
    for lacking in offers.not_offered {
        terminal::print(&lacking.to_string());
    }
    if !offers.by_relay.is_empty() {
        terminal::print(&format!(
            "{}: by a relay of the agent, in user space, because the kernel that the nodes share has no netem",
            offers.by_relay.join(", ")
        ));
    }
    Ok(Exit::Valid)
}

fn meaning_of_target(lane: &Lane, nodes: &[String]) -> String {
    let Some(alias) = lane.target.alias(nodes) else {
        return lane.target.meaning(lane.kind.targets).to_owned();
    };
    let effect = match (&lane.target, lane.kind.targets) {
        (Target::Mute(_), _) => "; packets from it are dropped",
        (Target::Deaf(_), _) => "; packets to it are dropped",
        (_, Targets::Sides) => ", against all others",
        _ => "",
    };
    format!("{}{effect}", alias.meaning())
}

/// Formats settings as `time-limit: 60s  (harness.yaml:2)`, with aligned origins.
fn lines(settings: &BTreeMap<String, Setting>) -> Vec<String> {
    let written: Vec<(String, &str)> = settings
        .iter()
        .map(|(name, setting)| {
            let written = format!("{name}: {}", unquoted(&setting.value));
            (written, setting.from.as_str())
        })
        .collect();
    let width = |(written, _): &(String, &str)| written.chars().count();
    let width = written
        .iter()
        .map(width)
        .filter(|width| *width <= WIDTH_MAX);
    let width = width.max().unwrap_or_default();
    written
        .iter()
        .map(|(written, from)| format!("{written:width$}  ({from})"))
        .collect()
}
