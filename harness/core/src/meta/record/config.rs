//! The configuration that a run stores: [`Meta::config`], the origins in [`Meta::settings`], and its checkout.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::entries::{self, Entries as _, stored_struct};
use crate::meta::{Meta, Setting};

const SCENARIO: &str = "scenario";
/// The key among [`Meta::system_versions`] under which a checkout's revision is listed.
const CHECKOUT_REVISION: &str = "source";

stored_struct! {
    /// The part of a run's configuration that is the same for all systems.
    ///
    /// The stored object also has the keys of the run's system, which only that system's descriptor reads.
    /// The header of a ledger has a copy of the object, and a dry run prints it.
    pub struct RecordedConfig {
        pub system: String = "system",
        pub workload: RecordedWorkload = "workload",
        /// The option as it was given, with targets, or `@FILE`.
        pub nemesis: Option<String> = "nemesis",
        /// `None` unless the run was a try of a scenario.
        pub scenario: Option<RecordedScenario> = SCENARIO,
        /// A summary of the lab, for a person.
        pub lab: String = "lab",
        pub time_limit_s: f64 = "time_limit_s",
        /// As `--seed` takes it.
        pub seed: String = "seed",
        /// Operations per second; `None` for as many as possible.
        pub rate: Option<f64> = "rate",
        pub concurrency: usize = "concurrency",
        pub op_timeout_ms: u64 = "op_timeout_ms",
        pub recovery_timeout_ms: u64 = "recovery_timeout_ms",
        pub fault_on_ms: u64 = "fault_on_ms",
        pub fault_off_ms: u64 = "fault_off_ms",
        pub agent_heals_after_ms: u64 = "agent_heals_after_ms",
        pub sample_interval_ms: u64 = "sample_interval_ms",
        pub check_timeout_ms: u64 = "check_timeout_ms",
        pub check_memory_bytes: u64 = "check_memory_bytes",
        pub trace: bool = "trace",
        pub data_layer: bool = "data_layer",
    }
}

impl RecordedConfig {
    pub fn of(meta: &Meta) -> Self {
        Self::from_json(&meta.config)
    }

    /// Reads the stored object, such as the copy in a ledger.
    pub fn from_json(config: &Value) -> Self {
        Self::read_from(config)
    }

    /// The stored object, without the keys of the system. It has every field but an absent scenario.
    pub fn to_json(&self) -> Value {
        let mut config = Value::from_iter(self.entries());
        if self.scenario.is_none() {
            entries::remove(&mut config, SCENARIO);
        }
        config
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecordedWorkload {
    pub name: String,
    /// What `Workload::parameters` returned. They are only shown and compared.
    #[serde(flatten)]
    parameters: Map<String, Value>,
}

impl RecordedWorkload {
    pub fn new(name: &str, parameters: Value) -> Self {
        let mut parameters = match parameters {
            Value::Object(parameters) => parameters,
            _ => Map::new(),
        };
        // The workload's name is stored under this key.
        parameters.remove("name");
        Self {
            name: name.to_owned(),
            parameters,
        }
    }
}

/// The scenario that a run was a try of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RecordedScenario {
    /// As `--scenario` names it, with its variant.
    pub name: String,
    pub title: String,
    /// The column of `harness scenario matrix` in which the try counts: the suite with any own builds.
    pub column: String,
}

impl RecordedScenario {
    pub fn new(name: String, title: String, column: String) -> Self {
        Self {
            name,
            title,
            column,
        }
    }
}

/// Where the value of an option came from: [`Setting::from`], parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingOrigin<'a> {
    Default,
    Flag,
    Variable,
    /// A line of the file with this path.
    File(&'a str),
    /// The harness chose it, as it draws a seed.
    Implied,
}

impl Setting {
    pub fn origin(&self) -> SettingOrigin<'_> {
        let from = self.from.as_str();
        // A file comes first, because its name can begin like a flag or a variable.
        match from.rsplit_once(':') {
            Some((path, line)) if line.parse::<u64>().is_ok() => SettingOrigin::File(path),
            _ if from == "default" => SettingOrigin::Default,
            _ if from.starts_with("--") => SettingOrigin::Flag,
            _ if from.starts_with("HARNESS_") => SettingOrigin::Variable,
            _ => SettingOrigin::Implied,
        }
    }
}

impl Meta {
    /// The revision of the checkout that the system was built from, if it was built from one.
    pub fn checkout_revision(&self) -> Option<&str> {
        let revision = self.system_versions.get(CHECKOUT_REVISION);
        revision.map(String::as_str)
    }

    pub fn set_checkout_revision(&mut self, revision: &str) {
        self.system_versions
            .insert(CHECKOUT_REVISION.to_owned(), revision.to_owned());
    }
}
