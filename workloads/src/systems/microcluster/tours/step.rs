//! A step of a tour as it is written, and the comparison of an answer with the expected one.
//!
//! A text may name these values in braces:
//!
//! | name | is |
//! | --- | --- |
//! | `name`, `address`, `ip` | those of the node that gets the step |
//! | `other-name`, `other-address` | those of another member. For any node but the tour's own, that is the tour's own. |
//! | `state`, `log` | the state folder, and the daemon's log |
//! | `sql`, `tokens` | the paths that differ between the major versions |
//! | `certificate`, `key` | a new pair that no member trusts |

use std::{fmt, time::Duration};

use harness_config::options::positive_time;
use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

use crate::systems::from_file::template::{self, Variables};

const SHOWN_CHARS: usize = 200;

#[derive(Debug, Deserialize)]
pub(super) struct Step {
    #[serde(flatten)]
    pub action: Action,
    pub body: Option<Value>,
    #[serde(default)]
    pub on: Nodes,
    /// Without it, a request goes to the control socket. With it, it comes over HTTPS from another member's node.
    #[serde(rename = "as")]
    pub caller: Option<Caller>,
    /// The port of a further listener.
    pub port: Option<u16>,
    /// The file in the state folder that has the listener's certificate, if that is not the cluster's.
    pub presents: Option<String>,
    pub only: Option<MajorVersion>,
    /// The step is repeated for so long, until it gets its answer.
    #[serde(default, deserialize_with = "time")]
    pub within: Duration,
    #[serde(default)]
    expect: Expected,
    /// What the answer must [contain](contains).
    shows: Option<Value>,
    /// What it must not contain.
    #[serde(default)]
    lacks: Vec<Value>,
    /// Fields that a step does not have. A test sees to it that there are none.
    #[serde(flatten)]
    #[cfg(test)]
    pub unknown: serde_json::Map<String, Value>,
}

fn time<'de, D: Deserializer<'de>>(field: D) -> Result<Duration, D::Error> {
    positive_time("within", &String::deserialize(field)?).map_err(D::Error::custom)
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Action {
    /// A method and a path.
    Ask(String),
    /// A shell command. Its answer is its output, and an exit code other than 0 is a refusal.
    Run(String),
    /// A script of `sed`, which changes the members for a recovery.
    Edit(String),
    /// A function of `aside_checks.sh`, which starts daemons of its own.
    Aside(String),
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Nodes {
    /// The node of the tour.
    #[default]
    Own,
    Other,
    Leader,
    Each,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Caller {
    Member,
    Stranger,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum MajorVersion {
    V2,
    V3,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Expected {
    #[default]
    Success,
    Refusal,
    /// The daemon may accept or refuse the request, but it must answer.
    Any,
    NoListener,
    /// A refusal with this status of HTTP.
    #[serde(untagged)]
    Status(u16),
}

#[derive(Debug)]
pub(super) enum Answer {
    Success(Value),
    /// With the status of HTTP, or the exit code.
    Refusal(u16, Value),
    NoListener,
}

impl Step {
    /// As a person would type it.
    pub(super) fn describe(&self, values: &Variables) -> String {
        let action = match &self.action {
            Action::Ask(text) | Action::Run(text) => template::fill(text, values),
            Action::Edit(script) => format!("the edit {script}"),
            Action::Aside(check) => format!("the check {check}"),
        };
        let caller = match self.caller {
            None => "",
            Some(Caller::Member) => " from a member",
            Some(Caller::Stranger) => " from a stranger",
        };
        let port = self.port.map(|port| format!(" to port {port}"));
        format!("{action}{caller}{}", port.unwrap_or_default())
    }

    /// The error completes "it got …".
    pub(super) fn compare(&self, answer: &Answer, values: &Variables) -> Result<(), String> {
        let content = match (self.expect, answer) {
            (Expected::NoListener, Answer::NoListener) => return Ok(()),
            (Expected::Success | Expected::Any, Answer::Success(content))
            | (Expected::Refusal | Expected::Any, Answer::Refusal(_, content)) => content,
            (Expected::Status(wanted), Answer::Refusal(code, content)) if wanted == *code => {
                content
            }
            (expected, answer) => return Err(format!("{answer} in place of {expected}")),
        };
        if let Some(wanted) = &self.shows {
            let wanted = filled(wanted, values);
            if !contains(content, &wanted) {
                return Err(format!("an answer without {}: {answer}", shown(&wanted)));
            }
        }
        let mut unwanted = self.lacks.iter().map(|part| filled(part, values));
        match unwanted.find(|part| contains(content, part)) {
            Some(part) => Err(format!("an answer with {}: {answer}", shown(&part))),
            None => Ok(()),
        }
    }
}

/// The value with the names in its texts replaced.
pub(super) fn filled(value: &Value, values: &Variables) -> Value {
    match value {
        Value::String(text) => template::fill(text, values).into(),
        Value::Array(items) => items.iter().map(|item| filled(item, values)).collect(),
        Value::Object(fields) => {
            let fields = fields.iter();
            let fields = fields.map(|(key, field)| (key.clone(), filled(field, values)));
            Value::Object(fields.collect())
        }
        other => other.clone(),
    }
}

/// An object may have further fields, and a list further items and another order. A text between two stars may have
/// more before and after it.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => part
            .iter()
            .all(|(key, wanted)| whole.get(key).is_some_and(|got| contains(got, wanted))),
        (Value::Array(whole), Value::Array(part)) => part
            .iter()
            .all(|wanted| whole.iter().any(|got| contains(got, wanted))),
        (Value::String(whole), Value::String(part)) => {
            let inner = part.strip_prefix('*').and_then(|it| it.strip_suffix('*'));
            inner.map_or(whole == part, |inner| whole.contains(inner))
        }
        _ => whole == part,
    }
}

fn shown(value: &Value) -> String {
    format!("{:.SHOWN_CHARS$}", value.to_string())
}

impl fmt::Display for Expected {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success => write!(out, "success"),
            Self::Refusal => write!(out, "a refusal"),
            Self::Any => write!(out, "an answer"),
            Self::NoListener => write!(out, "a closed port"),
            Self::Status(code) => write!(out, "the error {code}"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success(content) => write!(out, "success with {}", shown(content)),
            Self::Refusal(code, content) => write!(out, "the error {code} with {}", shown(content)),
            Self::NoListener => write!(out, "a closed port"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_expected_answer_passes() {
        let values = Variables::from([("name".to_owned(), "n1".to_owned())]);
        let list = || Answer::Success(json!([{"name": "n2"}, {"name": "n1", "role": "voter"}]));
        let forbidden = || Answer::Refusal(403, json!("not authorized"));
        for (fields, answer, passes) in [
            (r#"shows: [{name: "{name}"}]"#, list(), true),
            ("shows: [{name: n2, role: voter}]", list(), false),
            ("shows: [{name: n}]", list(), false),
            (r#"shows: [{role: "*ote*"}]"#, list(), true),
            ("lacks: [[{name: n3}]]", list(), true),
            ("lacks: [[{name: n3}], [{name: n2}]]", list(), false),
            ("expect: refusal", list(), false),
            ("expect: refusal", forbidden(), true),
            ("expect: refusal", Answer::NoListener, false),
            ("expect: 403", forbidden(), true),
            ("expect: 404", forbidden(), false),
            ("expect: success", forbidden(), false),
            ("expect: no-listener", forbidden(), false),
        ] {
            let step: Step = serde_yaml::from_str(&format!("{{ask: GET /, {fields}}}")).unwrap();
            assert_eq!(step.compare(&answer, &values).is_ok(), passes, "{fields}");
        }
    }
}
