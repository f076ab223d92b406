//! What became of each route: for the map in the report, and for the comparison with a base.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use harness_core::history::History;
use serde::{Deserialize, Serialize};

use super::{
    call::{Action, Answer, Origin, Read},
    calls::{self, Calls, EndedCall},
    fields::{Fields, is_generated, matches_any, stable_name},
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

/// Something that a request does, and that is the same in each run of one build.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trait {
    Succeeds,
    IsRefusedWith(u16),
    /// A write changes this field.
    Changes(String),
    /// The answer to a read has this field.
    Shows(String),
}

/// A trait that a request must have, as the option `api-expect` states it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Expectation {
    request: String,
    expected: Trait,
}

/// Ids of signatures are hashes of these words: never change them.
impl fmt::Display for Expectation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} must ", self.request)?;
        match &self.expected {
            Trait::Succeeds => out.write_str("succeed"),
            Trait::IsRefusedWith(status) => write!(out, "get {status}"),
            Trait::Changes(field) => write!(out, "change {field}"),
            Trait::Shows(field) => write!(out, "show {field}"),
        }
    }
}

impl TryFrom<String> for Expectation {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const REMEDY: &str = "write a request, and then must succeed, must get STATUS, must change FIELD or must show FIELD";
        let (request, rest) = text.split_once(" must ").ok_or(REMEDY)?;
        let expected = match rest.split_once(' ') {
            None if rest == "succeed" => Trait::Succeeds,
            Some(("get", status)) => Trait::IsRefusedWith(status.parse().map_err(|_| REMEDY)?),
            Some(("change", field)) => Trait::Changes(field.to_owned()),
            Some(("show", field)) => Trait::Shows(field.to_owned()),
            _ => return Err(REMEDY),
        };
        Ok(Self {
            request: request.to_owned(),
            expected,
        })
    }
}

/// Each call that has sent a request, with the traits that the request had then, by the request's label.
pub(super) struct Behaviour<'a>(BTreeMap<String, Vec<(&'a EndedCall<'a>, BTreeSet<Trait>)>>);

impl<'a> Behaviour<'a> {
    pub fn of(calls: &'a Calls<'a>) -> Self {
        let mut changes = BTreeMap::new();
        for ended in calls.values() {
            if let Action::Read(read) = &ended.call.action
                && let Some((cause, before)) =
                    read.cause.zip(read.before.and_then(|it| calls.get(&it)))
            {
                changes.insert(cause, changed_fields(read, before, ended));
            }
        }
        let mut behaviour = Self(BTreeMap::new());
        for ended in calls.values() {
            for (request, _, answer) in ended.exchanges() {
                let mut traits = match answer {
                    Answer::Success(_) => BTreeSet::from([Trait::Succeeds]),
                    Answer::Refusal { status, .. } => {
                        BTreeSet::from([Trait::IsRefusedWith(*status)])
                    }
                    _ => continue,
                };
                match &ended.call.action {
                    Action::Write(_) => {
                        traits.extend(changes.remove(&ended.call.number).unwrap_or_default())
                    }
                    // A read that is made for its own sake is repeated. The others depend on the writes around them.
                    Action::Read(read) if read.like.is_some() && read.cause.is_none() => {
                        traits.extend(shown_fields(read, answer))
                    }
                    _ => continue,
                }
                behaviour
                    .0
                    .entry(request.label())
                    .or_default()
                    .push((ended, traits));
            }
        }
        behaviour
    }

    pub fn has_sent(&self, expectation: &Expectation) -> bool {
        self.0.contains_key(&expectation.request)
    }

    /// The first call in which the request lacks the trait.
    pub fn breach(&self, expectation: &Expectation) -> Option<&'a EndedCall<'a>> {
        let mut sent = self.0.get(&expectation.request)?.iter();
        Some(
            sent.find(|(_, traits)| !traits.contains(&expectation.expected))?
                .0,
        )
    }
}

/// What a request has always done on the base, and does not with a change. Each kind of object has only its first, since
/// the later ones usually follow from that.
pub fn differences(change: &History, base: &History) -> Vec<(Expectation, Origin)> {
    let [change, base] = [change, base].map(|history| calls::of(history).unwrap_or_default());
    let [change, base] = [&change, &base].map(Behaviour::of);
    let mut in_order = BTreeMap::new();
    for (request, sent) in &base.0 {
        for expected in sent[0].1.iter().cloned() {
            let expectation = Expectation {
                request: request.clone(),
                expected,
            };
            if let (None, Some(ended)) = (base.breach(&expectation), change.breach(&expectation)) {
                in_order
                    .entry(ended.call.number)
                    .or_insert((expectation, ended.call.origin.clone()));
            }
        }
    }
    let mut kinds = BTreeSet::new();
    in_order
        .into_values()
        .filter(|(_, origin)| kinds.insert(origin.routes.clone()))
        .collect()
}

fn shown_fields(read: &Read, answer: &Answer) -> Vec<Trait> {
    let mut names = answer.content().map(Fields::of).unwrap_or_default().0;
    names.retain(|name, _| {
        !read
            .queries
            .iter()
            .any(|query| matches_any(&query.varies, name))
    });
    names
        .keys()
        .map(|name| Trait::Shows(stable_name(name)))
        .collect()
}

/// Whether a time has changed depends on when it was read, so times are left out.
fn changed_fields(read: &Read, before: &EndedCall<'_>, after: &EndedCall<'_>) -> Vec<Trait> {
    let mut changes = Vec::new();
    for (position, query) in read.queries.iter().enumerate() {
        let [old, new] = [before, after].map(|it| {
            it.reading
                .content(position)
                .map(Fields::of)
                .unwrap_or_default()
        });
        for name in old.differences(&new) {
            if !matches_any(&query.varies, &name)
                && !old.values(&name).iter().any(|it| is_generated(it))
            {
                changes.push(Trait::Changes(stable_name(&name)));
            }
        }
    }
    changes
}
