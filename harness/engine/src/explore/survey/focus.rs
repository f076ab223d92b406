//! Narrows a walk through the API to what repeats one finding, so that a try takes seconds and not minutes.

use harness_checkers::api::{self as checker, call::Origin};
use harness_core::signature::{self, Signature};
use harness_run::{check::merge, load::LoadedRun};
use harness_workloads::{
    api::{self, Stage, Task},
    scenario::WrittenStep,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::request::OptionMap;

/// A change that breaks more kinds of objects than this is blamed by the first ones.
const MAX_DIFFERENCES: usize = 3;

/// It is stored in `search.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiFocus {
    /// `None` for all stages and kinds.
    pub origin: Option<Origin>,
    /// The value of the option `api-expect`, if the finding is a difference from the base.
    pub expect: Option<String>,
}

impl ApiFocus {
    /// Whether the step may be needed for the finding. The first stages make what the later ones meet.
    pub(super) fn needs(&self, step: &WrittenStep) -> bool {
        let own = self
            .origin
            .as_ref()
            .and_then(|origin| Task::of_step(&origin.send));
        match (step.send.as_deref().and_then(Task::of_step), own) {
            (Some(Task::Stage(stage)), Some(Task::Stage(own))) => {
                [Stage::Preset, Stage::Objects, own].contains(&stage)
            }
            _ => true,
        }
    }

    pub(super) fn add_options(&self, options: &mut OptionMap) {
        let routes = self
            .origin
            .iter()
            .map(|origin| (api::ROUTES, &origin.routes));
        for (name, value) in routes.chain(self.expect.iter().map(|text| (api::EXPECT, text))) {
            options.insert(name.to_owned(), json!(value));
        }
    }

    /// The requests that do not do with the change what they do on the base. Each has the signature that a run with its
    /// focus gets.
    pub fn of_differences(change: &LoadedRun, base: &LoadedRun) -> Vec<(Signature, Self)> {
        let mut found = Vec::new();
        for (expectation, origin) in checker::differences(&change.history, &base.history)
            .into_iter()
            .take(MAX_DIFFERENCES)
        {
            let focus = Self {
                origin: Some(origin),
                expect: Some(expectation.to_string()),
            };
            let verdict = merge(vec![expectation.result(&change.history)]);
            let signatures = signature::signatures(&change.meta, &verdict, &[]);
            found.extend(signatures.into_iter().next().zip(Some(focus)));
        }
        found
    }
}
