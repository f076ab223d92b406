//! What a run records about itself in `meta.json`, and a dry run shows.

use std::collections::BTreeMap;

use harness_config::options::OptionOrigin;
use harness_core::{
    length,
    meta::{
        self, Meta, Setting,
        record::{RecordedConfig, RecordedWorkload, RunSettings},
    },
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
        let mut all = self.recorded_config(seed).to_json();
        // Released keys that every run has, whatever its system is.
        let of_systems = json!({"lxd": null, "data_size_bytes": null, "plant": null});
        for part in [&of_systems, &config.configured.stored] {
            for (key, value) in part.as_object().into_iter().flatten() {
                all[key] = value.clone();
            }
        }
        all
    }

    fn recorded_config(&self, seed: Seed) -> RecordedConfig {
        let (config, nodes) = (&self.config, self.node_names().len());
        let workload = &config.workload;
        let mut recorded = RecordedConfig::default();
        recorded.system = config.system.name.to_owned();
        recorded.workload = RecordedWorkload::new(workload.name(), workload.parameters());
        recorded.nemesis = Some(config.nemesis.clone());
        recorded.scenario = self.recorded_scenario();
        recorded.lab = self.lab_summary();
        recorded.time_limit_s = config.time_limit.as_secs_f64();
        recorded.seed = seed.to_string();
        recorded.rate = config.rate;
        recorded.concurrency = config.concurrency.clients(nodes);
        recorded.op_timeout_ms = length::ms(config.op_timeout);
        recorded.recovery_timeout_ms = length::ms(config.recovery_timeout);
        recorded.fault_on_ms = length::ms(config.fault_on);
        recorded.fault_off_ms = length::ms(config.fault_off);
        recorded.agent_heals_after_ms = length::ms(config.agent_heals_after);
        recorded.sample_interval_ms = length::ms(config.sample_interval(nodes));
        recorded.check_timeout_ms = length::ms(config.check_timeout);
        recorded.check_memory_bytes = config.check_memory_bytes;
        recorded.trace = config.values.switch("trace");
        recorded.data_layer = config.values.switch("data-layer");
        recorded
    }

    /// The configuration's initial `Meta`, with the settings that only a run on these nodes has.
    fn meta_with_record(&self, nodes: &[Node]) -> Meta {
        let mut meta = self.config.initial_meta();
        RunSettings::update(&mut meta, |settings| {
            settings.recovery_timeout_ms = Some(length::ms(self.config.recovery_timeout));
            // If membership changes, the checkers derive the final members from the history.
            if self.config.workload.membership().is_none() {
                let names = nodes.iter().map(|node| node.name.to_string());
                settings.live_nodes = Some(names.collect());
            }
        });
        if let Ok(Some(start)) = self.config.single_start(&self.node_names()) {
            start.store_in(&mut meta);
        }
        meta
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
        let image = record
            .and_then(|record| record.image.clone())
            .unwrap_or_default();
        Meta {
            format_version: meta::FORMAT_VERSION,
            id: folder.id().to_owned(),
            harness_version: env!("CARGO_PKG_VERSION").to_owned(),
            git_commit: crate::GIT_COMMIT.map(ToOwned::to_owned),
            known_behaviour: Some((self.config.system.known_behaviour)()),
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
            command_line: self.command_line(),
            repeat: self.repeat_arguments(folder, seed),
            environment: environment(record),
            ..self.meta_with_record(nodes)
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
