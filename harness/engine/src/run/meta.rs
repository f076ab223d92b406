//! What a run records about itself in `meta.json`, and a dry run shows.

use std::collections::BTreeMap;

use harness_config::options::OptionOrigin;
use harness_core::{
    length,
    meta::{self, Meta, Setting},
    seed::Seed,
};
use harness_lab::{
    Node, patience,
    provider::{LabRecord, LabSpec},
};
use harness_run::{clock, store::RunFolder};
use serde_json::{Value, json};

use super::PreparedRun;
use crate::elevate;

impl PreparedRun {
    /// Every effective option, by its name in flags and `harness.yaml`.
    pub fn settings(&self, seed: Seed) -> BTreeMap<String, Setting> {
        let nodes = self.node_names().len();
        let mut values = self.config.values.clone();
        // With --repeat each run has its own seed.
        let origin = values
            .origin("seed")
            .cloned()
            .unwrap_or(OptionOrigin::Implied("drawn".to_owned()));
        values.remove("seed");
        values.add("seed", seed.to_string(), origin);
        match self.lab.as_ref().map(LabSpec::built_in) {
            None => values.set_default("nodes", nodes),
            Some(Some(built_in)) if self.config.lab.is_none() => {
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

    pub fn lab_summary(&self) -> String {
        let spec = self.lab.as_ref();
        spec.map_or_else(|| "none (SIMULATION)".to_owned(), LabSpec::summary)
    }

    /// The configuration under its released JSON keys.
    pub fn config_json(&self, seed: Seed) -> Value {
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
            "lxd": null, "data_size_bytes": null, "plant": null,
            "data_layer": config.values.switch("data-layer"),
        });
        if let Some(scenario) = self.scenario_json() {
            all["scenario"] = scenario;
        }
        for (key, value) in config.configured.stored.as_object().into_iter().flatten() {
            all[key] = value.clone();
        }
        all
    }

    /// The arguments of a pool's child say nothing about its run.
    fn command_line(&self) -> Vec<String> {
        let mut words: Vec<String> = std::env::args().collect();
        if self.request.in_pool {
            words.truncate(1);
            words.extend(self.request.arguments());
        }
        words
    }

    pub(super) fn meta(
        &self,
        seed: Seed,
        nemesis: Vec<String>,
        folder: &RunFolder,
        record: Option<&LabRecord>,
        nodes: &[Node],
    ) -> Meta {
        let mut options = self.config.checker_options();
        options["recovery_timeout_ms"] = json!(self.config.recovery_timeout.as_millis() as u64);
        let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        // If membership changes, the checkers derive the final members from the history.
        if self.config.workload.membership().is_none() {
            options["live_nodes"] = json!(names);
        }
        if let (Ok(Some(start)), Some(options)) = (
            self.config.single_start(&self.node_names()),
            options.as_object_mut(),
        ) {
            options.insert(
                harness_run::conduct::SingleStart::STORED_AS.to_owned(),
                json!(start),
            );
            // No client writes during the fault.
            options.remove(harness_checkers::service::NAME);
        }
        let image = record
            .and_then(|record| record.image.clone())
            .unwrap_or_default();
        Meta {
            format_version: meta::FORMAT_VERSION,
            id: folder.id().to_owned(),
            harness_version: env!("CARGO_PKG_VERSION").to_owned(),
            git_commit: crate::GIT_COMMIT.map(ToOwned::to_owned),
            system: self.config.system.name.to_owned(),
            known_behaviour: Some((self.config.system.known_behaviour)()),
            simulated: self.config.system.simulated,
            workload: self.config.workload.name().to_owned(),
            nemesis,
            provider: record
                .map_or_else(String::new, |record| record.spec.kind().name().to_owned()),
            suite: record
                .and_then(|record| record.spec.recipe())
                .map_or_else(String::new, |recipe| recipe.suite().to_string()),
            image_hash: image,
            seed: seed.0,
            time_limit_s: self.config.time_limit.as_secs_f64(),
            started_wall_ns: clock::wall_ns(),
            config: self.config_json(seed),
            settings: self.settings(seed),
            workload_options: options,
            command_line: self.command_line(),
            repeat: self.repeat_arguments(folder, seed),
            environment: environment(record),
            ..Meta::default()
        }
    }
}

fn environment(lab: Option<&LabRecord>) -> BTreeMap<String, String> {
    let read = |path: &str| std::fs::read_to_string(path).map(|text| text.trim().to_owned());
    let memory = harness_lab::memory_bytes("MemTotal").map(|bytes| format!("{} kB", bytes >> 10));
    let processors = std::thread::available_parallelism().map(|count| count.to_string());
    [
        ("kernel", read("/proc/sys/kernel/osrelease").ok()),
        ("lab", lab.and_then(|record| record.note.clone())),
        ("memory", memory),
        ("processors", processors.ok()),
        (
            "timeouts scaled by",
            Some(patience::factor())
                .filter(|factor| *factor > 1)
                .map(|factor| factor.to_string()),
        ),
        (
            "elevated by sudo",
            elevate::is_root()
                .then(|| std::env::var("SUDO_USER").ok())
                .flatten(),
        ),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name.to_owned(), value?)))
    .collect()
}
