//! What became of each route, for the map in the report.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    call::{Action, Answer, Likeness, Read},
    calls::{Calls, EndedCall},
    fields::stable_name,
    moving::moving_fields,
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
    /// Why it was left out in whole or in part, or its first refusal.
    why: Option<String>,
    /// The fields of its answers that were not compared.
    excused: BTreeSet<String>,
}

pub(super) fn results(calls: &Calls<'_>) -> BTreeMap<String, RouteResult> {
    let mut results = BTreeMap::<String, RouteResult>::new();
    let mut remarks = BTreeMap::new();
    for ended in calls.values() {
        match &ended.call.action {
            Action::Describe(routes) => {
                for (route, why) in routes {
                    results.entry(route.clone()).or_default();
                    remarks.extend(why.as_ref().map(|why| (route, why)));
                }
            }
            Action::Read(read) => {
                let moved = &ended.moving | &moved_since_first(read, ended, calls);
                for query in &read.queries {
                    let excused = &mut results
                        .entry(query.request.route.clone())
                        .or_default()
                        .excused;
                    excused.extend(query.local.iter().chain(&query.varies).cloned());
                    excused.extend(moved.iter().map(|name| stable_name(name)));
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
    for (route, remark) in remarks {
        if let Some(result) = results.get_mut(route) {
            result.why.get_or_insert_with(|| remark.clone());
        }
    }
    results
}

/// Of a read that repeats another: the fields that the product has changed between the two.
fn moved_since_first(read: &Read, ended: &EndedCall<'_>, calls: &Calls<'_>) -> BTreeSet<String> {
    let Some((Likeness::Repeated, numbers)) = &read.like else {
        return BTreeSet::new();
    };
    let earlier = numbers.iter().filter_map(|number| calls.get(number));
    earlier
        .flat_map(|first| moving_fields(&first.reading, &ended.reading))
        .collect()
}
