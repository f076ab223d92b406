//! What a stored folder would make the harness execute and delete.
//!
//! A run, campaign or sweep may be someone else's, and what it names is used as root. So each command that takes
//! its inputs from such a folder collects its [`StoredEffects`], and has them confirmed before it calls sudo or touches
//! a node. What the user gave on the command line is not listed.

use std::path::{Path, PathBuf};

use harness_config::options::{Values, unquoted};
use harness_core::{
    fault::{self, LedgerHeader},
    meta::record::RecordedConfig,
};
use harness_lab::{image::Suite, inventory};
use harness_run::{files, scenario::Scenario};
use harness_workloads::{
    scenario::WrittenStep,
    systems::{self, catalog, from_file},
};
use serde_json::Value;

use crate::{
    failure::{Failure, chain},
    lab,
    options::{self, RunConfig, scenario::BUILT_IN},
    request::RunRequest,
    results::{display_path, origin},
};

const PRIVILEGED: &str = "whose root is the root of this machine";

pub struct StoredEffects {
    pub folder: PathBuf,
    pub is_recorded_here: bool,
    pub effects: Vec<String>,
    /// The nodes, in words.
    pub place: String,
}

impl StoredEffects {
    pub fn of(folder: &Path) -> Self {
        Self {
            folder: display_path(folder),
            is_recorded_here: origin::is_here(folder),
            effects: Vec::new(),
            place: "the nodes of the lab".to_owned(),
        }
    }

    fn add(&mut self, effect: String) {
        if !self.effects.contains(&effect) {
            self.effects.push(effect);
        }
    }

    /// Adds the effects of a run, except those of the options that the user has `given`.
    pub fn add_run(&mut self, request: &RunRequest, given: &[&str]) {
        // What this user cannot read may still be readable for root.
        if let Err(failure) = self.examine_run(request, given) {
            self.add(format!("has inputs that cannot be examined: {failure}"));
        }
    }

    fn examine_run(&mut self, request: &RunRequest, given: &[&str]) -> Result<(), Failure> {
        let mut values = request.values()?;
        let flags = values.clone();
        if let Some(named) = options::scenario::merge(&mut values, &flags)?
            && BUILT_IN.iter().all(|(name, _)| *name != named.source)
        {
            self.add_scenario(&named.scenario);
        }
        let config = RunConfig::new(values.clone())?;
        for option in config.values.documents().keys() {
            values.remove(option);
        }
        let without_files = RunConfig::new(values)?.configured.stored;
        self.add_system(&config.configured.stored, &without_files);
        // With "none" given, a scenario can still name a build.
        if let Some(builds) = config.values.text("with-file")
            && !(given.contains(&"with-file") && flags.get("with-file").is_some())
        {
            self.add(format!("installs and runs the build {builds}"));
        }
        if let Some(folder) = config.values.text("source") {
            let command = config
                .values
                .text("build-command")
                .unwrap_or("its own command");
            self.add(format!(
                "builds and runs the checkout {folder}, with: {command}"
            ));
        }
        if let Some(command) = config.values.text("upgrade-command") {
            self.add(format!("runs on every node: {}", command.trim_end()));
        } else if let Some(builds) = config.values.text("upgrade-from") {
            if builds != crate::builds::BuildPaths::BASE {
                self.add(format!("installs and runs the build {builds}"));
            }
        } else if let Some(parameters) = config.workload.membership() {
            let is_known = |name: &&String| {
                name.parse::<Suite>().is_ok()
                    || config
                        .system
                        .names()
                        .any(|it| it.rsplit('@').next() == name.rsplit('@').next())
            };
            for build in parameters
                .upgrade_to
                .iter()
                .filter(|name| name.contains('/') || !is_known(name))
            {
                self.add(format!("installs and runs the build {build}"));
            }
        }
        let Some(file) = &config.lab else {
            let provider = config
                .values
                .text("provider")
                .map(lab::provider)
                .transpose()?;
            if provider.is_some_and(|kind| !kind.traits().shares_kernel) {
                "the built-in lab's virtual machines".clone_into(&mut self.place);
            } else if !config.system.simulated {
                self.place = format!("the built-in lab's containers, {PRIVILEGED}");
            }
            return Ok(());
        };
        let spec = inventory::read(file, catalog()).map_err(Failure::usage_of)?;
        self.place = spec.summary();
        if spec.traits().shares_kernel {
            self.place += &format!(", {PRIVILEGED}");
        }
        if !given.contains(&"lab") {
            self.add(format!(
                "takes over this lab, and deletes the system's data in it:\n{}",
                inventory::write(&spec).trim_end()
            ));
        }
        Ok(())
    }

    fn add_scenario(&mut self, scenario: &Scenario) {
        let (file, variant) = (scenario.written(), scenario.written_variant());
        let steps = variant.and_then(|variant| variant.steps.as_ref());
        if !self.add_steps(steps.unwrap_or(&file.steps)) {
            return;
        }
        // Which of them applies depends on the lab's suite.
        let of_suites = file.suites.values().map(|suite| &suite.constants);
        let layers = of_suites.chain(variant.map(|variant| &variant.constants));
        for (name, text) in file.constants.iter().chain(layers.flatten()) {
            self.add(format!("may replace ${name} in those commands by: {text}"));
        }
    }

    /// Returns whether a command may use a constant.
    fn add_steps(&mut self, steps: &[WrittenStep]) -> bool {
        let mut uses_constants = false;
        for step in steps {
            if let Some(command) = &step.shell {
                let nodes = step.via.as_deref().unwrap_or_default();
                self.add(format!("runs on {nodes}: {}", command.trim_end()));
                uses_constants |= command.contains('$');
            }
            if let Some(request) = &step.ask {
                let body = step.body.as_ref().map(|body| format!(" with {body}"));
                let text = format!("{}{}", request.trim_end(), body.unwrap_or_default());
                uses_constants |= text.contains('$');
                self.add(format!("asks the product, as its administrator: {text}"));
            }
            uses_constants |= self.add_steps(&step.steps);
        }
        uses_constants
    }

    /// Adds each text in a system's `stored` configuration that differs from `usual`. Numbers execute nothing.
    pub fn add_system(&mut self, stored: &Value, usual: &Value) {
        for (field, value) in stored.as_object().into_iter().flatten() {
            let text = unquoted(value);
            let effect = match (field.as_str(), value) {
                (from_file::STORED, _) => {
                    self.add_system_file(stored);
                    continue;
                }
                _ if *value == usual[field] => continue,
                (_, Value::Null | Value::Bool(_) | Value::Number(_)) => continue,
                ("state_folder", _) => format!("deletes the folder {text}"),
                (_, Value::Object(_)) if !matches!(&**field, "environment" | "init_config") => {
                    self.add_system(value, &usual[field]);
                    continue;
                }
                // Anything but a path can hold the user's own secrets, which do not belong in the log of a CI job.
                _ if self.is_recorded_here && text.contains([':', '[', '{']) => {
                    format!("runs the system with its own {field}")
                }
                _ => format!("runs the system with {field}: {text}"),
            };
            self.add(effect);
        }
    }

    /// Adds the commands of a system that is not built in, and the options that differ from its file's.
    fn add_system_file(&mut self, stored: &Value) {
        let Some(loaded) = from_file::of_config(stored) else {
            return self.add("has a system's file that cannot be examined".to_owned());
        };
        let (definition, file) = (loaded.definition, &loaded.definition.file);
        let options = stored[from_file::STORED]["options"]
            .as_object()
            .into_iter()
            .flatten();
        for (name, value) in options
            .filter(|(name, value)| file.options.get(*name).map(String::as_str) != value.as_str())
        {
            self.add(format!("runs the system with {name}: {}", unquoted(value)));
        }
        if let Some(image) = stored[from_file::STORED][from_file::format::IMAGE].as_str() {
            self.add(format!("fetches and runs the image {image}"));
        }
        if loaded.is_built_in {
            return;
        }
        if self.is_recorded_here {
            return self.add(format!("runs the commands of the system {}", file.name));
        }
        self.add(format!(
            "installs the packages [{}]",
            file.packages.join(", ")
        ));
        for (field, command) in definition.commands() {
            self.add(format!("runs for {field}: {command}"));
        }
        for (name, value) in definition.inserted_texts() {
            self.add(format!(
                "may put into those commands as {name}: {}",
                value.trim_end()
            ));
        }
        for path in file.data.iter().chain(file.all_logs()) {
            self.add(format!("deletes {path}"));
        }
        for name in &file.files {
            self.add(format!("may run its file system/{name}; read that first"));
        }
        if let Some(client) = &file.client {
            self.add(format!(
                "may run ON THIS MACHINE: {}",
                client.run.trim_end()
            ));
        }
    }

    /// Adds what healing the folder's ledger executes. The scripts of a run that was recorded here are the
    /// harness's own.
    pub fn add_ledger(&mut self) {
        if self.is_recorded_here {
            return;
        }
        let read = files::read(&self.folder.join("ledger.jsonl")).map_err(|error| chain(&error));
        let decoded = read.and_then(|bytes| {
            let lines = fault::decode(&bytes).map_err(|error| chain(&error))?;
            Ok((fault::fold(&lines), LedgerHeader::of(&bytes).config))
        });
        let (mut open, config) = match decoded {
            Ok(decoded) => decoded,
            Err(why) => return self.add(format!("has a ledger that cannot be examined: {why}")),
        };
        open.retain(fault::FaultRecord::needs_heal);
        for record in &open {
            self.add(format!("heals {}", record.label));
            for heal in &record.heals {
                self.add(format!("runs on {}: {}", heal.node, heal.script.trim_end()));
            }
        }
        // Healing can wipe a node and start the system on it.
        if !open.is_empty()
            && let Some(system) =
                systems::stored(&RecordedConfig::from_json(&config).system, &config)
            && let Some(restored) = (system.restore)(&config)
        {
            let usual = system.with_options(&mut Values::default());
            self.add_system(
                &restored.stored,
                &usual.map_or(Value::Null, |usual| usual.stored),
            );
        }
    }
}
