//! What became of each route, for the map in the report.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    call::{Action, Answer},
    calls::Calls,
    fields::stable_name,
};

/// The best that happened to a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reach {
    #[default]
    NeverSent,
    Refused,
    Succeeded,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct RouteResult {
    pub reach: Reach,
    /// Why it was left out, or its first refusal.
    why: Option<String>,
    /// The fields of its answers that were not compared.
    excused: BTreeSet<String>,
}

pub(super) fn results(calls: &Calls<'_>) -> BTreeMap<String, RouteResult> {
    let mut results = BTreeMap::<String, RouteResult>::new();
    for ended in calls.values() {
        match &ended.call.action {
            Action::Describe(routes) => {
                for (route, why) in routes {
                    results
                        .entry(route.clone())
                        .or_default()
                        .why
                        .clone_from(why);
                }
            }
            Action::Read(read) => {
                for query in &read.queries {
                    let excused = &mut results
                        .entry(query.request.route.clone())
                        .or_default()
                        .excused;
                    excused.extend(query.local.iter().chain(&query.varies).cloned());
                    excused.extend(ended.moving.iter().map(|name| stable_name(name)));
                }
            }
            Action::Write(_) | Action::Overlap { .. } => {}
        }
        for (request, _, answer) in ended.exchanges() {
            let result = results.entry(request.route.clone()).or_default();
            let reach = match answer {
                Answer::Success(_) => Reach::Succeeded,
                Answer::NotSent(_) => Reach::NeverSent,
                _ => Reach::Refused,
            };
            if reach > result.reach {
                result.reach = reach;
                result.why = (reach == Reach::Refused).then(|| answer.to_string());
            }
        }
    }
    results
}
