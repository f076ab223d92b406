//! Narrows a walk through the API to what repeats a finding or runs a changed line, so that it takes seconds and not minutes.

use std::collections::BTreeSet;

use harness_checkers::api::{
    self as checker,
    call::{Call, Origin},
};
use harness_core::{
    history::History,
    signature::{self, Signature},
};
use harness_run::{
    check::merge,
    coverage::lines::{ReachedLine, ReachedLines},
    load::LoadedRun,
};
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

/// Where the changed lines ran in a walk through the API. Only there can the base answer otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApiReach {
    Nowhere,
    /// Only in the calls of these kinds and sequences, each as the option `api-routes` names it.
    Within(BTreeSet<String>),
}

impl ApiReach {
    /// `None` if they may have run anywhere.
    pub fn of(run: &LoadedRun) -> Option<Self> {
        let lines = ReachedLines::read(&run.folder).ok()??;
        if lines.watched.is_empty() || !lines.problems.is_empty() {
            return None;
        }
        Self::of_lines(&lines.reached, &run.history)
    }

    fn of_lines(reached: &[ReachedLine], history: &History) -> Option<Self> {
        let mut routes = BTreeSet::new();
        for line in reached {
            if line.is_hot {
                return None;
            }
            for at_ns in &line.at_ns {
                let at_ns = u64::try_from(*at_ns).ok()?;
                let latest = history
                    .operations
                    .iter()
                    .rfind(|it| it.invoked_ns <= at_ns)?;
                routes.insert(Call::deserialize(&*latest.input).ok()?.origin.routes);
            }
        }
        match routes.is_empty() {
            true => Some(Self::Nowhere),
            false => (!routes.contains("")).then_some(Self::Within(routes)),
        }
    }

    /// The focus of the walk on the base.
    pub fn focus(&self) -> Option<ApiFocus> {
        let Self::Within(routes) = self else {
            return None;
        };
        let origin = Origin {
            send: String::new(),
            routes: Vec::from_iter(routes.iter().map(String::as_str)).join(","),
        };
        Some(ApiFocus {
            origin: Some(origin),
            expect: None,
        })
    }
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

#[cfg(test)]
mod tests {
    use harness_core::{campaign::lines::SourceLine, history};

    use super::*;

    #[test]
    fn the_base_is_narrowed_only_if_each_run_of_a_changed_line_was_in_a_call() {
        let call = |routes: &str| json!({"number": 1, "origin": {"send": "changes", "routes": routes}, "action": {"describe": {}}});
        let values = [
            call("GET /a"),
            json!("n3"),
            call("GET /b"),
            call("sequence"),
        ];
        let events = values.iter().enumerate().map(|(index, value)| {
            let event = json!({"index": index, "time_ns": 10 * index, "process": index, "type": "invoke", "f": "any", "value": value});
            serde_json::from_value(event).unwrap()
        });
        let history = history::pair(Vec::from_iter(events)).unwrap();
        let place: SourceLine = serde_json::from_value(json!({"file": "a.go", "line": 1})).unwrap();
        let routes = |at_ns: &[i64], is_hot| {
            let mut line = ReachedLine::new(place.clone(), "n1", at_ns.to_vec());
            line.is_hot = is_hot;
            Some(
                ApiReach::of_lines(&[line], &history)?
                    .focus()?
                    .origin?
                    .routes,
            )
        };
        assert_eq!(routes(&[5, 35], false).as_deref(), Some("GET /a,sequence"));
        assert_eq!(routes(&[5], true), None);
        assert_eq!(routes(&[5, 15], false), None, "it ran in a join");
        assert_eq!(
            routes(&[-5, 5], false),
            None,
            "it ran while the cluster formed"
        );
        assert_eq!(ApiReach::of_lines(&[], &history), Some(ApiReach::Nowhere));
    }
}
