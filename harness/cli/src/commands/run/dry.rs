//! `run --dry-run`: the configuration with the origin of each value, and the fault plan.

use std::{collections::BTreeMap, time::Duration};

use harness_core::{
    exit::Exit,
    length,
    meta::{Plan, Setting},
    seed::Seed,
};
use harness_lab::provider::LabSpec;
use harness_workloads::options::{OptionOrigin, unquoted};
use serde_json::{Value, json};

use super::{
    RunCommand,
    offered::{self, UnsupportedFaults},
};
use crate::terminal;

/// Longer settings are ignored when the origin column is aligned.
const WIDTH_MAX: usize = 50;

impl RunCommand {
    pub(super) fn dry_run(&self, seed: Seed, plan: &Plan) -> Exit {
        let settings = self.settings(seed);
        let offers = offered::kernel_support(self.spec.as_ref(), &self.all_faults().lanes);
        if self.args.json {
            let not_offered: Vec<Value> = offers
                .not_offered
                .iter()
                .map(UnsupportedFaults::value)
                .collect();
            let mut all = json!({
                "config": self.config_json(seed), "settings": settings, "plan": plan, "not_offered": not_offered, "by_relay": offers.by_relay,
            });
            if self.scenario.is_some() {
                all["steps"] = self.steps_json();
            }
            crate::json::print(all);
            return Exit::Valid;
        }
        terminal::print("configuration, merged:");
        for line in lines(&settings) {
            terminal::print(&format!("  {line}"));
        }
        terminal::print(&format!("lab: {}", self.lab_summary()));
        self.print_planned_steps();
        terminal::print("faults, planned:");
        if plan.faults.is_empty() {
            terminal::print(match self.script.faults().next() {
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
            let name = self.faults.name(fault.lane);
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
        for lane in &self.faults.lanes {
            terminal::print(&format!(
                "{} {}: {}",
                lane.kind.name,
                lane.target,
                lane.target.meaning(lane.kind.targets)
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
        Exit::Valid
    }

    /// Every effective option, by its name in flags and `harness.yaml`.
    pub(super) fn settings(&self, seed: Seed) -> BTreeMap<String, Setting> {
        let nodes = self.node_names().len();
        let mut values = self.config.values.clone();
        // With --repeat each run has its own seed.
        let origin = values
            .origin("seed")
            .cloned()
            .unwrap_or(OptionOrigin::Implied("drawn".to_owned()));
        values.remove("seed");
        values.add("seed", seed.to_string(), origin);
        match &self.spec {
            None => values.set_default("nodes", nodes),
            Some(LabSpec::Lxc(built_in)) if self.config.lab.is_none() => {
                values.set_default("nodes", nodes);
                values.set_default("suite", built_in.image.suite().name());
            }
            Some(_) => {}
        }
        if self.config.workload.membership().is_some() {
            let interval = self.config.sample_interval(nodes);
            values.set_default("sample-interval", length::write(interval));
        }
        values.settings()
    }

    fn lab_summary(&self) -> String {
        let spec = self.spec.as_ref();
        spec.map_or_else(|| "none (SIMULATION)".to_owned(), LabSpec::summary)
    }

    /// The configuration under its released JSON keys.
    pub(super) fn config_json(&self, seed: Seed) -> Value {
        let config = &self.config;
        let mut workload = config.workload.parameters();
        workload["name"] = json!(config.workload.name());
        let mut all = json!({
            "system": config.system.name,
            "workload": workload,
            "nemesis": config.nemesis,
            "lab": self.lab_summary(),
            "time_limit_s": config.time_limit.as_secs_f64(),
            "seed": seed.to_string(),
            "rate": config.rate,
            "concurrency": config.concurrency.clients(self.node_names().len()),
            "op_timeout_ms": config.op_timeout.as_millis(),
            "recovery_timeout_ms": config.recovery_timeout.as_millis(),
            "fault_on_ms": config.fault_on.as_millis(),
            "fault_off_ms": config.fault_off.as_millis(),
            "agent_heals_after_ms": config.agent_heals_after.as_millis(),
            "sample_interval_ms": config.sample_interval(self.node_names().len()).as_millis(),
            "trace": config.values.switch("trace"),
            "check_timeout_ms": config.check_timeout.as_millis(),
            "check_memory_bytes": config.check_memory_bytes,
            // Released keys that every run has, whatever its system is.
            "lxd": null, "data_size_bytes": null, "data_layer": false, "plant": null,
        });
        if let Some(scenario) = self.scenario_json() {
            all["scenario"] = scenario;
        }
        for (key, value) in config.configured.stored.as_object().into_iter().flatten() {
            all[key] = value.clone();
        }
        all
    }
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
