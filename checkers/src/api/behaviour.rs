//! What each request does, in a form that two runs of one build share. That is what is compared with a base.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use harness_core::history::History;
use serde::Deserialize;
use serde_json::Value;

use super::{
    call::{Action, Answer, Origin, Query, Read},
    calls::{self, Calls, EndedCall},
    fields::{Fields, is_generated, matches_any, stable_name},
};

/// Stands for what differs between two runs, or is not worth a comparison.
const ANY: &str = "*";
const EMPTY: &str = "(none)";
/// A longer list is one to which harmless changes add, such as that of the product's features.
const MAX_VALUES: usize = 12;
/// A longer text is a key or a token.
const MAX_VALUE_CHARS: usize = 100;
/// Follows the label of a read that did not reach each member.
const WITH_MEMBER_DOWN: &str = " with a member down";

/// Something that a request does, and that is the same in each run of one build.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trait {
    Succeeds,
    IsRefusedWith(u16),
    /// A write changes this field.
    Changes(String),
    /// The answer to a read, or to the read after a write, has this `FIELD=VALUES`.
    Shows(String),
}

/// A trait that a request must have, as the option `api-expect` states it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Expectation {
    request: String,
    expected: Trait,
}

impl Expectation {
    /// The label of its request.
    pub fn request(&self) -> &str {
        &self.request
    }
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
        const REMEDY: &str = "write a request, and then must succeed, must get STATUS, must change FIELD or must show FIELD=VALUE";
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
        let mut effects = BTreeMap::new();
        for ended in calls.values() {
            // The audit names the same write again, long after it.
            if let Action::Read(read) = &ended.call.action
                && let Some(cause) = read.cause
            {
                effects
                    .entry(cause)
                    .or_insert_with(|| effects_in(read, ended, calls));
            }
        }
        let mut behaviour = Self(BTreeMap::new());
        for ended in calls.values() {
            let exchanges = ended.exchanges();
            let is_member_down = exchanges
                .iter()
                .any(|(_, _, answer)| matches!(answer, Answer::NotSent(_)));
            for (request, _, answer) in exchanges {
                let mut traits = BTreeSet::from_iter(match answer {
                    Answer::Success(_) => Some(Trait::Succeeds),
                    _ if answer.is_throttled() => continue,
                    Answer::Refusal { status, .. } => Some(Trait::IsRefusedWith(*status)),
                    Answer::Cut(_) | Answer::Hang(_) => None,
                    Answer::NotSent(_) => continue,
                });
                match &ended.call.action {
                    Action::Write(_) => {
                        traits.extend(effects.remove(&ended.call.number).unwrap_or_default())
                    }
                    // A read that is made for its own sake is repeated. The others depend on the writes around them.
                    Action::Read(read) if read.like.is_some() && read.cause.is_none() => {
                        let shown = shown_values(&read.queries[0], answer.content(), ended);
                        traits.extend(shown.into_iter().map(Trait::Shows));
                    }
                    _ => continue,
                }
                let mut label = request.label();
                if is_member_down {
                    label += WITH_MEMBER_DOWN;
                }
                behaviour.0.entry(label).or_default().push((ended, traits));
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
    let [mut change, base] = [&change, &base].map(Behaviour::of);
    let mut in_order = BTreeMap::new();
    for (request, sent) in &base.0 {
        // The base may have been kept to some kinds, or been cut short. In another stage or the test of another kind, the
        // same request can end otherwise.
        let origins = Vec::from_iter(sent.iter().map(|(ended, _)| &ended.call.origin));
        if let Some(with_change) = change.0.get_mut(request) {
            with_change.retain(|(ended, _)| origins.contains(&&ended.call.origin));
        }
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

/// What the read after a write says about that write.
fn effects_in(read: &Read, ended: &EndedCall<'_>, calls: &Calls<'_>) -> Vec<Trait> {
    let mut effects = match read.before.and_then(|number| calls.get(&number)) {
        Some(before) => changed_fields(read, before, ended),
        None => Vec::new(),
    };
    for (position, query) in read.queries.iter().enumerate() {
        for shown in shown_values(query, ended.reading.content(position), ended) {
            effects.push(Trait::Shows(match position {
                0 => shown,
                _ => format!("{shown} in {}", query.request.route),
            }));
        }
    }
    effects
}

/// Each field of an answer as `FIELD=VALUES`.
fn shown_values(query: &Query, content: Option<&Value>, read: &EndedCall<'_>) -> Vec<String> {
    let stable = content.map(|content| stable_content(content, &read.reading.members()));
    let mut shown = Vec::new();
    for (name, values) in Fields::of(&stable.unwrap_or_default()).0 {
        if matches_any(&query.varies, &name) || read.moving.contains(&name) {
            continue;
        }
        let is_compared = values.len() <= MAX_VALUES && !matches_any(&query.local, &name);
        let values = if is_compared {
            values.join(",")
        } else {
            ANY.to_owned()
        };
        shown.push(format!("{}={values}", stable_name(&name)));
    }
    shown
}

/// Empty fields are kept, so that it shows if a change fills one.
fn stable_content(content: &Value, members: &[&str]) -> Value {
    match content {
        Value::Array(items) if !items.is_empty() => items
            .iter()
            .map(|item| stable_content(item, members))
            .collect(),
        Value::Object(fields) if !fields.is_empty() => {
            let stable = |(name, value)| (name, stable_content(value, members));
            fields.iter().map(stable).collect()
        }
        Value::String(text) if !text.is_empty() => stable_text(text, members).into(),
        Value::Bool(_) | Value::Number(_) => stable_text(&content.to_string(), members).into(),
        _ => EMPTY.into(),
    }
}

/// Keeps words, small counts and the names of members, also in a link. Sentences may be reworded, and anything else with a
/// digit is a name, an id, an address, a time or a measure.
fn stable_text(text: &str, members: &[&str]) -> String {
    if text.len() > MAX_VALUE_CHARS || text.contains(char::is_whitespace) {
        return ANY.to_owned();
    }
    let is_separator = |it: char| "/?&=".contains(it);
    let mut stable = String::new();
    for part in text.split_inclusive(is_separator) {
        let word = part.trim_end_matches(is_separator);
        let is_kept = text.len() == 1
            || members.contains(&word)
            || !word.contains(|it: char| it.is_ascii_digit());
        stable += if is_kept { word } else { ANY };
        stable += &part[word.len()..];
    }
    stable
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
