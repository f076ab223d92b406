//! A scenario file as it is written. `workloads/scenarios/reference.md` describes every field.

use std::collections::BTreeMap;

use harness_core::{history::Outcome, view::Role};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Declares a YAML mapping whose fields may all be left out, and are not written when empty.
macro_rules! mapping {
    ($(#[$doc:meta])* $name:ident { $($(#[$meta:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
        pub struct $name {
            $($(#[$meta])* #[serde(skip_serializing_if = "is_default")] pub $field: $type,)*
        }
    };
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

mapping! {
    ScenarioFile {
        title: String,
        link: String,
        summary: String,
        symptoms: String,
        root_cause: String,
        fault_type: String,
        /// What the clients do, in words. `options` selects the workload.
        workload: String,
        versions: Versions,
        /// Options of `harness run`, as in `harness.yaml`.
        options: BTreeMap<String, Value>,
        /// Text that steps insert with `$NAME`.
        constants: BTreeMap<String, String>,
        suites: BTreeMap<String, SuiteOverrides>,
        /// As in a file of lanes.
        lanes: Vec<Value>,
        /// Without steps, the load is that of an ordinary run.
        steps: Vec<WrittenStep>,
        skip: Vec<FinalPhase>,
        /// One of these must hold.
        reproduced: Vec<Condition>,
        false_alarm: FalseAlarm,
        variants: Vec<Variant>,
    }
}

mapping! {
    Versions {
        affected: String,
        fixed: String,
        seen_here: Vec<String>,
    }
}

mapping! {
    /// What differs on one Debian suite.
    SuiteOverrides {
        options: BTreeMap<String, Value>,
        constants: BTreeMap<String, String>,
    }
}

mapping! {
    /// Another way to the same failure. Options and constants are merged; other fields replace the file's.
    Variant {
        name: String,
        summary: String,
        options: BTreeMap<String, Value>,
        constants: BTreeMap<String, String>,
        steps: Option<Vec<WrittenStep>>,
        skip: Option<Vec<FinalPhase>>,
        reproduced: Option<Vec<Condition>>,
        false_alarm: Option<FalseAlarm>,
    }
}

mapping! {
    FalseAlarm {
        summary: String,
        /// If one of these holds, the try does not count.
        when: Vec<Condition>,
    }
}

mapping! {
    /// One action, from `phase` to `repeat`, with its details.
    WrittenStep {
        phase: Option<String>,
        wait: Option<String>,
        pick: Option<Pick>,
        join: Option<String>,
        remove: Option<String>,
        upgrade: Option<String>,
        lose: Option<String>,
        rebuild: Option<String>,
        recover: Option<String>,
        readdress: Option<String>,
        rename: Option<String>,
        rotate_certificate: Option<String>,
        /// `NAME:NODE`, for a procedure that has no field of its own.
        procedure: Option<String>,
        assign: Option<String>,
        send: Option<String>,
        load: Option<String>,
        transfer: Option<String>,
        fault: Option<String>,
        heal: Option<String>,
        r#await: Option<String>,
        check: Option<ClusterCheck>,
        view: Option<String>,
        shell: Option<String>,
        repeat: Option<usize>,

        steps: Vec<WrittenStep>,
        r#as: Option<String>,
        via: Option<String>,
        fail_by: Option<String>,
        to: Option<String>,
        valid_for: Option<String>,
        force: bool,
        direct: bool,
        #[schemars(with = "Option<String>", extend("enum" = ["voter", "stand-by", "spare"]))]
        role: Option<Role>,
        duration: Option<String>,
        within: Option<String>,
        background: bool,
        optional: bool,
        expect: Option<Expected>,
        assert: Option<Expected>,
        matches: Option<String>,
    }
}

mapping! {
    /// One test of a stored try, from `invariant` to `not`, with its details.
    Condition {
        invariant: Option<String>,
        checker: Option<String>,
        signature: Option<String>,
        verdict: Option<String>,
        log: Option<String>,
        step: Option<String>,
        all: Vec<Condition>,
        any: Vec<Condition>,
        not: Option<Box<Condition>>,

        /// The kind of one of the checker's witnesses.
        witness: Option<String>,
        outcome: Option<Expected>,
        matches: Option<String>,
    }
}

/// A phase after healing that a scenario can do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FinalPhase {
    /// Finishing the procedures that were begun.
    Finish,
    Recover,
    Settle,
    /// Also skips the settling after the probes.
    Probes,
    FinalReads,
}

/// Which member a `pick` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Pick {
    Leader,
    /// A voter that does not lead.
    Follower,
    NonVoter,
    Member,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterCheck {
    /// The members name a leader, which names itself.
    Leader,
    /// A member accepts a write.
    Write,
    /// A majority of the voters runs.
    Quorum,
}

/// The outcomes of a step that are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Expected {
    Ok,
    Fail,
    Info,
    /// `fail` or `info`.
    Error,
    Any,
}

impl Expected {
    #[must_use]
    pub fn accepts(self, outcome: Outcome) -> bool {
        match self {
            Self::Ok => outcome == Outcome::Ok,
            Self::Fail => outcome == Outcome::Fail,
            Self::Info => outcome == Outcome::Info,
            Self::Error => outcome != Outcome::Ok,
            Self::Any => true,
        }
    }
}

/// The fields of a step or condition that were written.
pub(super) fn written(mapping: &impl Serialize) -> serde_json::Map<String, Value> {
    match serde_json::to_value(mapping) {
        Ok(Value::Object(fields)) => fields,
        _ => serde_json::Map::new(),
    }
}
