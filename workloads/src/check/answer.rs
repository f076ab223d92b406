//! What a product has answered, and the comparison with what a step expects.

use std::fmt;

use harness_core::history::Outcome;
use regex::bytes::Regex;
use serde_json::Value;

use crate::scenario::{Expected, substituted};

/// How much of a value a message shows.
const SHOWN_CHARS: usize = 600;

#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    Success(Value),
    Refusal {
        /// The status of HTTP, or the exit code. SQL has none.
        code: Option<u16>,
        content: Value,
    },
    /// The port is closed, the connection broke, or the time ran out.
    Missing(String),
}

impl Answer {
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Success(_) => Outcome::Ok,
            Self::Refusal { .. } => Outcome::Fail,
            Self::Missing(_) => Outcome::Info,
        }
    }

    pub fn content(&self) -> Value {
        match self {
            Self::Success(content) | Self::Refusal { content, .. } => content.clone(),
            Self::Missing(why) => why.as_str().into(),
        }
    }

    /// What `matches` sees: a text as it is, and anything else as JSON.
    pub fn text(&self) -> String {
        match self.content() {
            Value::String(text) => text,
            other => other.to_string(),
        }
    }
}

/// What a step demands of its answer.
#[derive(Clone, Debug)]
pub struct Expectation {
    pub outcome: Expected,
    pub status: Option<u16>,
    pub matches: Option<Regex>,
    pub shows: Option<Value>,
    pub lacks: Option<Value>,
    pub equals: Option<Value>,
}

/// How an answer differs from the expected one. Each side is one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub expected: String,
    pub actual: String,
}

impl Expectation {
    /// `None` if the answer is as expected. `value` gives each `$NAME`.
    pub fn difference(
        &self,
        answer: &Answer,
        value: &dyn Fn(&str) -> Option<String>,
    ) -> Option<Difference> {
        let differs = |expected: String| {
            let actual = answer.to_string();
            Some(Difference { expected, actual })
        };
        if let Some(status) = self.status
            && !matches!(answer, Answer::Refusal { code, .. } if *code == Some(status))
        {
            return differs(format!("the error {status}"));
        }
        if !self.outcome.accepts(answer.outcome()) {
            return differs(outcome_words(self.outcome).to_owned());
        }
        if let Some(pattern) = &self.matches
            && !pattern.is_match(answer.text().as_bytes())
        {
            return differs(format!("an answer that matches {pattern}"));
        }
        let content = answer.content();
        let filled = |pattern: &Option<Value>| Some(substituted(pattern.as_ref()?, value));
        let of_equals = || unequal(&content, &filled(&self.equals)?);
        let of_shows = || not_shown(&content, &filled(&self.shows)?);
        let of_lacks = || not_lacking(&content, &filled(&self.lacks)?);
        of_equals().or_else(of_shows).or_else(of_lacks)
    }
}

pub fn outcome_words(expected: Expected) -> &'static str {
    match expected {
        Expected::Ok => "a success",
        Expected::Fail => "a refusal",
        Expected::Info => "no answer",
        Expected::Error => "a refusal, or no answer",
        Expected::Any => "any answer",
    }
}

/// A text, such as the output of a command, is read as JSON if the step expects anything but a text.
fn read_like(content: &Value, pattern: &Value) -> Value {
    let text = content.as_str().filter(|_| !pattern.is_string());
    let parsed = text.and_then(|text| serde_json::from_str(text).ok());
    parsed.unwrap_or_else(|| content.clone())
}

fn unequal(content: &Value, wanted: &Value) -> Option<Difference> {
    let content = read_like(content, wanted);
    let is_same = match (&content, wanted) {
        (Value::String(text), Value::String(wanted)) => text.trim() == wanted.trim(),
        _ => content == *wanted,
    };
    (!is_same).then(|| narrowed(&content, wanted, |got, wanted| got == wanted))
}

fn not_shown(content: &Value, wanted: &Value) -> Option<Difference> {
    let content = read_like(content, wanted);
    if !wanted.is_string() {
        return (!contains(&content, wanted)).then(|| narrowed(&content, wanted, contains));
    }
    (!mentions(&content, wanted)).then(|| Difference {
        expected: format!("an answer with {}", shown(wanted)),
        actual: shown(&content),
    })
}

fn not_lacking(content: &Value, unwanted: &Value) -> Option<Difference> {
    let parts = match unwanted {
        Value::Array(parts) => &parts[..],
        part => std::slice::from_ref(part),
    };
    parts.iter().find_map(|part| {
        let content = read_like(content, part);
        let is_structure = part.is_object() || part.is_array();
        let culprit = match &content {
            Value::Array(items) if !part.is_string() => {
                items.iter().find(|item| contains(item, part))?
            }
            // A text that is no JSON would lack every structure, whatever it says.
            Value::String(text) if is_structure && !text.trim().is_empty() => &content,
            whole => Some(whole).filter(|whole| mentions(whole, part))?,
        };
        Some(Difference {
            expected: format!("an answer without {}", shown(part)),
            actual: shown(culprit),
        })
    })
}

/// As [`contains`], but a text may be anywhere in the whole.
fn mentions(whole: &Value, part: &Value) -> bool {
    let Some(text) = part.as_str() else {
        return contains(whole, part);
    };
    match whole {
        Value::String(whole) => whole.contains(between_stars(text).unwrap_or(text)),
        Value::Array(items) => items.iter().any(|item| mentions(item, part)),
        Value::Object(fields) => fields
            .iter()
            .any(|(key, field)| key == text || mentions(field, part)),
        _ => false,
    }
}

/// A mapping may have further keys, and a list further items and another order. A text between two stars may have more
/// before and after it.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => part
            .iter()
            .all(|(key, wanted)| whole.get(key).is_some_and(|got| contains(got, wanted))),
        (Value::Array(whole), Value::Array(part)) => part
            .iter()
            .all(|wanted| whole.iter().any(|got| contains(got, wanted))),
        (Value::String(whole), Value::String(part)) => {
            between_stars(part).map_or(whole == part, |inner| whole.contains(inner))
        }
        _ => whole == part,
    }
}

fn between_stars(text: &str) -> Option<&str> {
    text.strip_prefix('*')?.strip_suffix('*')
}

/// The innermost field that does not agree, since an answer may have thousands of others.
fn narrowed(whole: &Value, wanted: &Value, agrees: fn(&Value, &Value) -> bool) -> Difference {
    let (mut whole, mut wanted, mut path) = (Some(whole), wanted, String::new());
    while let (Some(Value::Object(fields)), Value::Object(parts)) = (whole, wanted) {
        let mut parts = parts.iter();
        let differing =
            parts.find(|(key, part)| !fields.get(*key).is_some_and(|it| agrees(it, part)));
        let Some((key, part)) = differing else {
            break;
        };
        (whole, wanted) = (fields.get(key), part);
        path += &format!("{key}: ");
    }
    Difference {
        expected: format!("{path}{}", shown(wanted)),
        actual: format!("{path}{}", whole.map_or("(no such key)".to_owned(), shown)),
    }
}

/// As JSON, so on one line and without control characters.
pub(super) fn shown(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let content = shown(&self.content());
        match self {
            Self::Success(_) => write!(out, "a success with {content}"),
            Self::Refusal { code: None, .. } => write!(out, "the error {content}"),
            Self::Refusal {
                code: Some(code), ..
            } => write!(out, "the error {code} with {content}"),
            Self::Missing(_) => write!(out, "no answer: {content}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::question::Question, *};

    fn difference(fields: &str, answer: &Answer) -> Option<Difference> {
        let step = serde_yaml::from_str(&format!("{{ask: GET /, {fields}}}")).unwrap();
        let value = |name: &str| (name == "name").then(|| "n1".to_owned());
        let question = Question::parse(&step).unwrap();
        question.expectation.difference(answer, &value)
    }

    #[test]
    fn only_the_expected_answer_passes() {
        let list = Answer::Success(json!([{"name": "n2"}, {"name": "n1", "role": "voter"}]));
        let output = Answer::Success(json!("{\"size\": 3}\n"));
        let prose = Answer::Success(json!("n1 is ready"));
        let closed = Answer::Missing("connection refused".to_owned());
        let forbidden = Answer::Refusal {
            code: Some(403),
            content: json!("not authorized"),
        };
        for (fields, answer, passes) in [
            ("shows: [{name: $name}]", &list, true),
            ("shows: [{name: n2, role: voter}]", &list, false),
            ("shows: [{name: n}]", &list, false),
            ("shows: [{role: '*ote*'}]", &list, true),
            ("shows: voter", &list, true),
            ("lacks: [{name: n3}]", &list, true),
            ("lacks: [{name: n3}, {name: n2}]", &list, false),
            ("lacks: {name: $name}", &list, false),
            ("lacks: n2", &list, false),
            ("equals: [{name: n2}]", &list, false),
            ("shows: {size: 3}", &output, true),
            ("equals: {size: 4}", &output, false),
            ("lacks: {size: 3}", &output, false),
            ("shows: $name is", &prose, true),
            ("lacks: ready", &prose, false),
            ("lacks: {name: n1}", &prose, false),
            ("equals: ready", &prose, false),
            ("assert: fail", &list, false),
            ("assert: fail", &forbidden, true),
            ("assert: fail", &closed, false),
            ("assert: fail, matches: ^not", &forbidden, true),
            ("assert: fail, matches: found", &forbidden, false),
            ("status: 403", &forbidden, true),
            ("status: 404", &forbidden, false),
            ("lacks: guest", &forbidden, false),
            ("assert: info", &forbidden, false),
        ] {
            assert_eq!(difference(fields, answer).is_none(), passes, "{fields}");
        }
    }

    #[test]
    fn a_request_is_shown_with_its_body() {
        let step = serde_yaml::from_str("{ask: PATCH /1.0, body: {expiry: often}}").unwrap();
        let shown = Question::parse(&step).unwrap().describe();
        assert_eq!(shown, r#"PATCH /1.0 with {"expiry":"often"}"#);
    }

    #[test]
    fn a_difference_shows_the_innermost_field() {
        let answer = Answer::Success(json!({"name": "n1", "config": {"a": "1", "b": "2"}}));
        let found = difference("shows: {name: $name, config: {b: '3'}}", &answer).unwrap();
        assert_eq!(found.expected, r#"config: b: "3""#);
        assert_eq!(found.actual, r#"config: b: "2""#);
    }
}
