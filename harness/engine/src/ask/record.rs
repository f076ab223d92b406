//! `--record`: writes the answers of a cluster into a check, as the expected ones.
//!
//! The tour is made on two clusters, and only what all answers of a step agree on is kept. That drops times and ids.
//! A step is recorded if it expects nothing but a success, or if its `shows` or `equals` no longer holds.

use std::{collections::BTreeSet, sync::Arc};

use harness_config::yaml::{Document, YamlStep};
use harness_core::history::Outcome;
use harness_lab::Node;
use harness_run::files::{self, FileOwner};
use harness_workloads::{
    check::{
        Check, CheckOrigin, CheckStep,
        asker::{Asker, Audience, Reply, Values},
        tour::{Tour, TourStop},
    },
    scenario::Expected,
};
use serde_json::Value;

use super::{AskEnd, AskedCluster, rewrite};
use crate::failure::{Failure, unwritable};

/// The values that differ between clusters or members, and that a recorded text names in their place.
const NAMED_VALUES: [&str; 6] = [
    "unique",
    "address",
    "other_address",
    "ip",
    "name",
    "other_name",
];

pub(super) fn require_writable(check: &Check) -> Result<(), Failure> {
    let is_own = |step: &CheckStep| step.path.first() == Some(&YamlStep::Field("variants"));
    let problem = if check.origin != CheckOrigin::User {
        "is built in; copy its file into your folder of checks"
    } else if check.variant.is_some() && !check.steps.iter().all(is_own) {
        "shares its steps with other variants; give it a file of its own"
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("record: {} {problem}", check.name)))
}

pub(super) async fn record(tour: &Tour, cluster: &AskedCluster<'_>) -> Result<AskEnd, Failure> {
    let check = &tour.check;
    let mut recording = Recording {
        tour: Tour {
            check: Arc::clone(check),
            questions: tour.questions.clone(),
        },
        wanted: (0..check.steps.len())
            .filter(|index| expects_only_success(&check.steps[*index]))
            .collect(),
        answers: Vec::new(),
    };
    for wants_new in [false, true] {
        let audience = cluster.ready(wants_new).await?;
        if let Err(stop) = recording.make(cluster, &audience).await {
            return Ok(AskEnd {
                stop: Some(stop),
                ..AskEnd::default()
            });
        }
    }

    let (mut document, mut end) = (check.document.clone(), AskEnd::default());
    // From the last step to the first, so that the lines of the messages are those of the file before.
    for index in recording.wanted.iter().rev() {
        let step = &check.steps[*index];
        let place = check.place_of(step);
        let Some((key, value)) = recording
            .expectation_of(step)
            .filter(|_| !end.recorded.contains(&place))
        else {
            continue;
        };
        let text = rewrite::with_expectation(&document, &step.path, key, &value).ok_or_else(|| {
            Failure::usage(format!("record: {place} cannot be rewritten, so nothing was; write the step without an alias"))
        })?;
        document = Document::from_bytes(document.file(), text.as_bytes())?;
        end.recorded.insert(0, place);
    }
    if !end.recorded.is_empty() {
        let (file, text) = (document.file(), document.text());
        files::write_atomic(file, text.as_bytes(), FileOwner::from_sudo())
            .map_err(unwritable(file))?;
    }
    Ok(end)
}

fn expects_only_success(step: &CheckStep) -> bool {
    let step = &step.written;
    let patterns = [&step.shows, &step.lacks, &step.equals];
    step.expected() == Expected::Ok
        && step.matches.is_none()
        && patterns.iter().all(|it| it.is_none())
}

struct Recording {
    /// Without the expectations that no longer hold.
    tour: Tour,
    /// The indices of the steps to record.
    wanted: BTreeSet<usize>,
    /// Each answer with the index of its step, after [`portable`].
    answers: Vec<(usize, Option<Value>)>,
}

impl Recording {
    /// Makes the tour, and begins again whenever it has dropped an expectation.
    async fn make(
        &mut self,
        cluster: &AskedCluster<'_>,
        audience: &Audience,
    ) -> Result<(), TourStop> {
        loop {
            let (asker, mut answers) = (Asker::default(), Vec::new());
            let mut note = |index: usize, node: &Node, reply: &Reply| {
                let values = asker
                    .values(&*cluster.system, node, audience)
                    .unwrap_or_default();
                answers.push((index, portable(&structured(reply), &values, cluster.nodes)));
            };
            let made = self
                .tour
                .make(&*cluster.system, (&asker, audience), &mut note)
                .await;
            let last = answers.last().map_or(0, |(index, _)| *index);
            let Err(stop) = made else {
                self.answers.extend(answers);
                return Ok(());
            };
            let expectation = &mut self.tour.questions[last].expectation;
            let is_success = stop
                .reply
                .as_ref()
                .is_ok_and(|it| it.answer.outcome() == Outcome::Ok);
            let dropped = [expectation.shows.take(), expectation.equals.take()];
            if !is_success || dropped == [None, None] {
                return Err(stop);
            }
            self.wanted.insert(last);
        }
    }

    /// The field that says what all answers of the step agree on. `None` if that is nothing.
    fn expectation_of(&self, step: &CheckStep) -> Option<(&'static str, Value)> {
        let steps = &self.tour.check.steps;
        // A step inside `repeat` has several indices.
        let own = self
            .answers
            .iter()
            .filter(|(index, _)| steps[*index].path == step.path);
        let answers: Vec<&Value> = own
            .map(|(_, answer)| answer.as_ref())
            .collect::<Option<_>>()?;
        let (first, others) = answers.split_first()?;
        let common = others
            .iter()
            .try_fold((*first).clone(), |common, other| agreed(&common, other))?;
        let is_flat = common.is_array() || common.is_string() || common.is_number();
        match &step.written.shows {
            _ if is_empty(&common) && !common.is_array() => None,
            Some(old) => Some(("shows", shaped_like(common, old))),
            None if is_flat && answers.iter().all(|it| **it == common) && !has_gaps(&common) => {
                Some(("equals", common))
            }
            None => Some(("shows", common)),
        }
        .map(|(key, value)| (key, without_gaps(value)))
        .filter(|(key, value)| *key == "equals" || !is_empty(value))
    }
}

/// The output of a command is read as JSON if it is a mapping or a list.
fn structured(reply: &Reply) -> Value {
    let content = reply.answer.content();
    let Some(text) = content.as_str() else {
        return content;
    };
    let parsed = serde_json::from_str::<Value>(text).ok();
    parsed
        .filter(|it| it.is_object() || it.is_array())
        .unwrap_or_else(|| text.trim().into())
}

/// Stands for a part of an answer that is left out, until the expectation is written.
fn gap() -> Value {
    Value::String("$".to_owned())
}

/// The answer as it would be in another lab: with names for the asked node's values, and gaps for those of other nodes.
fn portable(answer: &Value, values: &Values, nodes: &[Node]) -> Option<Value> {
    let of_text = |text: &str| {
        let mut named = NAMED_VALUES
            .iter()
            .filter_map(|name| Some((name, values.get(*name)?)));
        let own = named.try_fold(text.to_owned(), |text, (name, value)| {
            with_name(&text, value, name)
        })?;
        let mentions = |word: String| words_of(&own).any(|it| it == word);
        let is_foreign = nodes
            .iter()
            .any(|it| mentions(it.name.to_string()) || mentions(it.address.to_string()));
        (!is_foreign && !text.contains('$')).then_some(own)
    };
    Some(match answer {
        Value::String(text) => of_text(text)?.into(),
        Value::Array(items) => items
            .iter()
            .map(|it| portable(it, values, nodes).unwrap_or_else(gap))
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .filter_map(|(key, field)| {
                Some((
                    of_text(key)?,
                    portable(field, values, nodes).unwrap_or_else(gap),
                ))
            })
            .collect(),
        other => other.clone(),
    })
}

fn is_of_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '.'
}

fn words_of(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| !is_of_word(letter))
}

/// Puts `$name` for each occurrence of the value that is no part of a longer word. `None` if the name would run into what
/// follows it.
fn with_name(text: &str, value: &str, name: &str) -> Option<String> {
    let mut parts = text.split(value);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for after in parts {
        if result.ends_with(is_of_word) || after.starts_with(is_of_word) {
            result.extend([value, after]);
        } else if after.starts_with(['-', '_']) {
            return None;
        } else {
            result.extend(["$", name, after]);
        }
    }
    Some(result)
}

/// What both have, with gaps for the rest. `None` if they have nothing in common.
fn agreed(one: &Value, other: &Value) -> Option<Value> {
    let or_gap = |one, other| agreed(one, other).unwrap_or_else(gap);
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            let shared = one
                .iter()
                .filter_map(|(key, it)| Some((key.clone(), or_gap(it, other.get(key)?))));
            Some(shared.collect())
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => Some(
            one.iter()
                .zip(other)
                .map(|(one, other)| or_gap(one, other))
                .collect(),
        ),
        (Value::Array(one), Value::Array(other)) => Some(
            one.iter()
                .filter(|it| other.contains(it))
                .cloned()
                .collect(),
        ),
        _ => (one == other).then(|| one.clone()),
    }
}

fn has_gaps(value: &Value) -> bool {
    without_gaps(value.clone()) != *value
}

fn without_gaps(value: Value) -> Value {
    match value {
        Value::Array(items) => items
            .into_iter()
            .filter(|it| *it != gap())
            .map(without_gaps)
            .collect(),
        Value::Object(fields) => {
            let kept = fields.into_iter().filter(|(_, it)| *it != gap());
            kept.map(|(key, it)| (key, without_gaps(it))).collect()
        }
        other => other,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    }
}

/// Only the keys that the author has chosen before.
fn shaped_like(value: Value, old: &Value) -> Value {
    match (value, old) {
        (Value::Object(fields), Value::Object(old)) => fields
            .into_iter()
            .filter_map(|(key, field)| Some((key.clone(), shaped_like(field, old.get(&key)?))))
            .collect(),
        (value, _) => value,
    }
}

#[cfg(test)]
mod tests {
    use harness_workloads::systems::sim;
    use serde_json::json;

    use super::*;

    #[test]
    fn what_differs_between_clusters_or_members_is_named_or_left_out() {
        let nodes = sim::nodes(3);
        let answer = |own: &str, time: u64| {
            let values = Values::from([("name".to_owned(), own.to_owned())]);
            let whole = json!({
                "me": own, "url": format!("/members/{own}"), "like": format!("{own}0"), "leader": "sim3", "price": "$5",
                "started": time, "rows": [{"id": time, "kind": "a"}], "ready": true,
            });
            portable(&whole, &values, &nodes).unwrap()
        };
        let common = agreed(&answer("sim1", 7), &answer("sim2", 8)).unwrap();
        let expected =
            json!({"me": "$name", "url": "/members/$name", "rows": [{"kind": "a"}], "ready": true});
        assert!(has_gaps(&common));
        assert_eq!(without_gaps(common), expected);
    }
}
