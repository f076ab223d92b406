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
/// A line that runs so soon after the answer still belongs to the call.
const AFTER_CALL_NS: u64 = 100_000_000;

/// It is stored in `search.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiFocus {
    /// `None` for all stages and kinds.
    pub origin: Option<Origin>,
    /// The value of the option `api-expect`, if the finding is a difference from the base.
    pub expect: Option<String>,
}

/// Where the changed lines ran in a walk through the API. The base is most likely to answer otherwise there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApiReach {
    /// The changed lines ran in no call. They may have run in a join or a start, which the rest of the survey tests better.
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
        let heal = run.meta.phases.iter().find(|phase| phase.name == "heal");
        let end_ns = heal.map_or(i64::MAX, |phase| phase.start_ns);
        Self::of_lines(&lines.reached, &run.history, end_ns)
    }

    /// What runs after the steps have ended at `end_ns` does not count: later calls only repeat or undo earlier ones.
    fn of_lines(reached: &[ReachedLine], history: &History, end_ns: i64) -> Option<Self> {
        let (mut routes, mut ran_elsewhere) = (BTreeSet::new(), false);
        for line in reached {
            if line.is_hot {
                return None;
            }
            for at_ns in line.at_ns.iter().filter(|at_ns| **at_ns < end_ns) {
                match call_at(history, *at_ns) {
                    Some(call) => routes.extend([call.origin.routes]),
                    None => ran_elsewhere = true,
                }
            }
        }
        if routes.is_empty() {
            return Some(Self::Nowhere);
        }
        (!ran_elsewhere && !routes.contains("")).then_some(Self::Within(routes))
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

/// The operation that had begun last at this time, if that is a call which was still running.
fn call_at(history: &History, at_ns: i64) -> Option<Call> {
    let at_ns = u64::try_from(at_ns).ok()?;
    let mut operations = history.operations.iter();
    let latest = operations.rfind(|it| it.invoked_ns <= at_ns)?;
    let idle_ns = at_ns.saturating_sub(latest.completed_ns.unwrap_or(u64::MAX));
    if idle_ns > AFTER_CALL_NS {
        return None;
    }
    Call::deserialize(&*latest.input).ok()
}

/// What repeats the stage and kind that a run was testing at this time, or had last tested. `None` if it had no such call yet.
pub(super) fn origin_at(history: &History, at_ns: u64) -> Option<Origin> {
    let earlier = history
        .operations
        .iter()
        .filter(|it| it.invoked_ns <= at_ns);
    let mut calls = earlier.filter_map(|it| Call::deserialize(&*it.input).ok());
    Some(calls.rfind(|call| !call.origin.send.is_empty())?.origin)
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

    /// An operation begins every 10 ns: a call, a join, two more calls, and one that undoes a change.
    fn history() -> History {
        let call = |send: &str, routes: &str| json!({"number": 1, "origin": {"send": send, "routes": routes}, "action": {"describe": {}}});
        let values = [
            call("objects", "GET /a"),
            json!("n3"),
            call("changes", "GET /b"),
            call("sequences", "sequence"),
            call("", ""),
        ];
        let events = values.iter().enumerate().map(|(index, value)| {
            let event = json!({"index": index, "time_ns": 10 * index, "process": index, "type": "invoke", "f": "any", "value": value});
            serde_json::from_value(event).unwrap()
        });
        history::pair(Vec::from_iter(events)).unwrap()
    }

    #[test]
    fn a_crash_is_tried_again_with_the_kind_that_was_tested_last() {
        let routes_at = |at_ns| origin_at(&history(), at_ns).unwrap().routes;
        assert_eq!(
            [15, 25, 45].map(routes_at),
            ["GET /a", "GET /b", "sequence"]
        );
        assert_eq!(origin_at(&History::default(), 0), None);
    }

    #[test]
    fn the_base_is_narrowed_only_if_each_run_of_a_changed_line_was_in_a_call() {
        let history = history();
        let place: SourceLine = serde_json::from_value(json!({"file": "a.go", "line": 1})).unwrap();
        let routes = |at_ns: &[i64], is_hot| {
            let mut line = ReachedLine::new(place.clone(), "n1", at_ns.to_vec());
            line.is_hot = is_hot;
            Some(
                ApiReach::of_lines(&[line], &history, 40)?
                    .focus()?
                    .origin?
                    .routes,
            )
        };
        assert_eq!(routes(&[5, 35], false).as_deref(), Some("GET /a,sequence"));
        assert_eq!(routes(&[5, 45], false).as_deref(), Some("GET /a"));
        assert_eq!(routes(&[5], true), None);
        assert_eq!(routes(&[5, 15], false), None, "it ran in a join");
        assert_eq!(
            routes(&[-5, 5], false),
            None,
            "it ran while the cluster formed"
        );
        let outside_calls = ReachedLine::new(place.clone(), "n1", vec![-5, 15, 45]);
        for reached in [&[][..], &[outside_calls]] {
            assert_eq!(
                ApiReach::of_lines(reached, &history, 40),
                Some(ApiReach::Nowhere)
            );
        }
    }
}
