//! Released types that the harness itself no longer uses, with the conversions that make them.
//!
//! A program may write these structs out in full, so they cannot grow with the format of scenarios.
//! [`harness_workloads::scenario`] has all fields, and their descriptions.

use std::collections::BTreeMap;

use harness_core::view::Role;
use harness_workloads::scenario as current;
pub use harness_workloads::scenario::{
    ClusterCheck, Condition, Expected, FalseAlarm, FinalPhase, Pick, SuiteOverrides, Versions,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Declares the released part of a mapping, and makes it from the whole. A field with `=>` is converted.
macro_rules! released {
    ($name:ident { $($(#[$meta:meta])* $field:ident: $type:ty $(=> $convert:expr)?,)* }) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
        pub struct $name {
            $($(#[$meta])* #[serde(skip_serializing_if = "is_default")] pub $field: $type,)*
        }

        impl $name {
            pub(crate) fn of(whole: current::$name) -> Self {
                Self {
                    $($field: $($convert)?(whole.$field),)*
                }
            }
        }
    };
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn steps(whole: Vec<current::WrittenStep>) -> Vec<WrittenStep> {
    whole.into_iter().map(WrittenStep::of).collect()
}

fn steps_if_any(whole: Option<Vec<current::WrittenStep>>) -> Option<Vec<WrittenStep>> {
    whole.map(steps)
}

fn variants(whole: Vec<current::Variant>) -> Vec<Variant> {
    whole.into_iter().map(Variant::of).collect()
}

released! {
    ScenarioFile {
        title: String,
        link: String,
        summary: String,
        symptoms: String,
        root_cause: String,
        fault_type: String,
        workload: String,
        versions: Versions,
        options: BTreeMap<String, Value>,
        constants: BTreeMap<String, String>,
        suites: BTreeMap<String, SuiteOverrides>,
        lanes: Vec<Value>,
        steps: Vec<WrittenStep> => steps,
        skip: Vec<FinalPhase>,
        reproduced: Vec<Condition>,
        false_alarm: FalseAlarm,
        variants: Vec<Variant> => variants,
    }
}

released! {
    Variant {
        name: String,
        summary: String,
        options: BTreeMap<String, Value>,
        constants: BTreeMap<String, String>,
        steps: Option<Vec<WrittenStep>> => steps_if_any,
        skip: Option<Vec<FinalPhase>>,
        reproduced: Option<Vec<Condition>>,
        false_alarm: Option<FalseAlarm>,
    }
}

released! {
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
        steps: Vec<WrittenStep> => steps,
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
