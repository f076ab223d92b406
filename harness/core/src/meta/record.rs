//! The record of a run: how it was set up and what it measured, as checkers and reports need it.
//!
//! `meta.json` keeps the record in one JSON object, the released field [`Meta::workload_options`]. Only this
//! module reads and writes that object. All other code uses its typed parts:
//!
//! | part | holds |
//! | --- | --- |
//! | [`RunSettings`] | what every run is judged by |
//! | [`DataSettings`] | the parameters of the workloads `bank` and `register` |
//! | [`MembershipSettings`] | the parameters and timers of a run with joins and removes |
//! | [`Measurements`] | what happened during the run |
//! | [`Observed`] | leaders, restarts and samples of memory; read apart, because it grows with the run |
//!
//! The other structured data of `meta.json` is read here too: see [`RecordedConfig`] and [`SettingOrigin`].
//!
//! # Laws
//!
//! 1. Each key is read by itself. A key that is absent, null or malformed gives its field the default.
//! 2. [`malformed_keys`] names every key that law 1 had to ignore. The judge of a run must not trust a verdict that
//!    may rest on such a key.
//! 3. An update writes only the fields that it changed. So keys of other versions, keys of a program's own
//!    workload and malformed values all stay as they are.
//! 4. A field that is changed to its default loses its key.
//!
//! Keys and their values are released. A new field gets a new key, in the declaration of its part.

mod config;
mod entries;
pub mod keys;
mod measurements;
pub mod requests;
mod settings;
#[cfg(test)]
mod tests;

use serde_json::Value;

pub use self::{
    config::{RecordedConfig, RecordedScenario, RecordedWorkload, SettingOrigin},
    entries::MalformedKey,
    measurements::{DigestReadings, DrainState, Measurements, RoleReadings, RoleSettings},
    settings::{
        Account, DataSettings, MembershipSettings, ReadMode, RecordedBounds, RecordedPromise,
        RecordedStart, RestRule, RunSettings,
    },
};
use super::{Meta, observed::Observed};

impl Meta {
    /// A `Meta` that holds only a record: the options of a workload, or those given to the checker of a history file.
    pub fn with_options(options: Value) -> Self {
        Self {
            workload_options: options,
            ..Self::default()
        }
    }

    /// The record, in the form that `Workload::options` returns.
    pub fn into_options(self) -> Value {
        self.workload_options
    }

    /// The value of an option that a user names, as in the `needs` of a known defect. Null if the run has none.
    ///
    /// Runs of the first release store no [`Meta::settings`], but their record has some options under the same name.
    pub fn option_value(&self, name: &str) -> &Value {
        match self.settings.get(name) {
            Some(setting) => &setting.value,
            None => &self.workload_options[name],
        }
    }
}

/// Who made the workloads of a run, which decides what the keys of its record mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WorkloadOrigin {
    BuiltIn,
    /// A program added one. It may use keys such as `total` or `reads` for values of its own.
    Added,
}

/// The keys that the harness would read, but whose values it cannot.
pub fn malformed_keys(meta: &Meta, workloads: WorkloadOrigin) -> Vec<MalformedKey> {
    let record = &meta.workload_options;
    if !record.is_object() && !record.is_null() {
        return vec![MalformedKey::of_whole_record()];
    }
    let mut found = RunSettings::malformed(meta);
    if workloads == WorkloadOrigin::BuiltIn {
        found.extend(DataSettings::malformed(meta));
        found.extend(MembershipSettings::malformed(meta));
    }
    found.extend(Measurements::malformed(meta));
    found.extend(entries::malformed::<Observed>(record, keys::OBSERVED));
    found
}

/// The whole record as JSON text; empty if the run has none.
pub fn to_text(meta: &Meta) -> String {
    match &meta.workload_options {
        Value::Null => String::new(),
        record => record.to_string(),
    }
}

/// A `Meta` that holds only the record which [`to_text`] wrote.
pub fn from_text(text: &str) -> Meta {
    Meta::with_options(serde_json::from_str(text).unwrap_or_default())
}

/// The record as it is shown to a person: without the long lists of [`Observed`].
pub fn without_samples(meta: Meta) -> Value {
    let mut record = meta.workload_options;
    entries::remove(&mut record, keys::OBSERVED);
    record
}
