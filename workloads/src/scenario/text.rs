//! The small notations within the fields of a step: `$NAME`, the roles of nodes, and regular expressions.

use harness_core::suggest::nearest;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::Value;

/// Limit on the compiled form of a regular expression.
const PATTERN_LIMIT_BYTES: usize = 1 << 20;

/// A word that stands for the nodes which have a role when the step starts. A node's own name takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// A running member that does not lead, and a voter if there is one.
    Follower,
    NonVoter,
    /// A member that a fault has ended or holds.
    Down,
    /// The next node to join.
    Outsider,
    /// All members that are not down.
    Each,
}

impl NodeRole {
    pub const ALL: [Self; 5] = [
        Self::Follower,
        Self::NonVoter,
        Self::Down,
        Self::Outsider,
        Self::Each,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Follower => "follower",
            Self::NonVoter => "non-voter",
            Self::Down => "down",
            Self::Outsider => "outsider",
            Self::Each => "each",
        }
    }

    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == word)
    }
}

pub fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-')
}

/// Replaces each `$NAME` that has a value. Others stay, as they may belong to a shell or a pattern.
pub fn substitute(text: &str, mut value: impl FnMut(&str) -> Option<String>) -> String {
    let mut parts = text.split('$');
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|c| !is_name_character(c)).unwrap_or(part.len());
        let (name, rest) = part.split_at(end);
        result += &value(name).unwrap_or_else(|| format!("${name}"));
        result += rest;
    }
    result
}

/// [`substitute`] in each text and each key.
pub fn substituted(whole: &Value, value: &dyn Fn(&str) -> Option<String>) -> Value {
    match whole {
        Value::String(text) => substitute(text, value).into(),
        Value::Array(items) => items.iter().map(|item| substituted(item, value)).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, field)| (substitute(key, value), substituted(field, value)))
            .collect(),
        other => other.clone(),
    }
}

/// The message for a name that is not among the known ones.
pub fn unknown<'a>(what: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    let remedy = match nearest(name, known.iter().copied()) {
        Some(near) => format!("did you mean {near:?}?"),
        None if known.is_empty() => "there are none".to_owned(),
        None => format!("there are {}", known.join(", ")),
    };
    format!("no {what} is called {name:?}; {remedy}")
}

/// Compiles a regular expression for logs and answers. The error has a remedy.
pub fn pattern(text: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(text)
        .multi_line(true)
        // Logs need not be UTF-8, and the binary has no Unicode tables for `\d` or `(?i)`.
        .unicode(false)
        .size_limit(PATTERN_LIMIT_BYTES)
        .build();
    built.map_err(|error| {
        if let regex::Error::CompiledTooBig(_) = error {
            return format!(
                "this regular expression needs more than {} MiB; shorten it, or write * for a count in braces",
                PATTERN_LIMIT_BYTES >> 20
            );
        }
        let error = error.to_string();
        let reason = error.lines().next_back().unwrap_or_default();
        format!(
            "{text:?} is not a regular expression ({}); put \\ before a literal ( [ * + or ?",
            reason.trim_start_matches("error: ")
        )
    })
}
