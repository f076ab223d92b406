//! Finds an operation in the history, and writes its label.

use harness_core::{
    history::{History, Operation, Outcome},
    membership::{is_change_or_procedure, member_of},
};
use serde_json::Value;

use crate::text;

/// An operation in a few words: its kind, and its result or else its arguments.
pub fn label(operation: &Operation, limit_chars: usize) -> String {
    let member = member_of(operation).filter(|_| is_change_or_procedure(&operation.f));
    let shown = match operation.outcome {
        Outcome::Ok if !operation.output.is_null() => &operation.output,
        _ => &operation.input,
    };
    let f = text::clip(&operation.f, 24);
    let whole = match member {
        Some(member) => format!("{f} {}", text::clip(member, limit_chars)),
        None => steps(shown)
            .or_else(|| pair(&f, shown))
            .unwrap_or_else(|| format!("{f} {}", text::value(shown, limit_chars))),
    };
    let label = text::clip(&whole, limit_chars);
    match operation.outcome {
        Outcome::Ok => label,
        other => format!("{label} · {other}"),
    }
}

/// A transaction's steps: `append x 1, read y=[1 2]`. None if it is not a list of steps.
fn steps(value: &Value) -> Option<String> {
    let steps = value.as_array().filter(|steps| !steps.is_empty())?;
    let words = steps.iter().map(|step| {
        if step[0] == "poll" {
            return Some(poll(step));
        }
        let [f, key, value] = step.as_array()?.as_slice() else {
            return None;
        };
        let key = plain(key);
        Some(match (f.as_str()?, value) {
            ("r" | "read", Value::Null) => format!("read {key}"),
            ("r" | "read", value) => format!("read {key}={}", plain(value)),
            ("w" | "write", value) => format!("write {key}={}", plain(value)),
            (f, value) => format!("{f} {key} {}", plain(value)),
        })
    });
    let words: Option<Vec<String>> = words.collect();
    Some(words?.join(", "))
}

/// A poll of a stream, by the positions that it has got for each key: `poll 0: 12–40, 1: all up to 40`.
fn poll(step: &Value) -> String {
    let mut parts = Vec::new();
    for (key, entries) in step[1].as_object().into_iter().flatten() {
        match entries.as_array().map(Vec::as_slice) {
            Some([only]) => parts.push(format!(" {key}: {}", only[0])),
            Some([first, .., last]) => parts.push(format!(" {key}: {}–{}", first[0], last[0])),
            _ => {}
        }
    }
    for (key, position) in step[2].as_object().into_iter().flatten() {
        parts.push(format!(" {key}: all up to {position}"));
    }
    format!("poll{}", parts.join(","))
}

/// Formats a keyed read or write as `read 1=36`; `None` for any other operation.
fn pair(f: &str, value: &Value) -> Option<String> {
    let [key, value] = value.as_array()?.as_slice() else {
        return None;
    };
    let (key, is_plain) = (plain(key), !key.is_array() && !value.is_array());
    match (f, value) {
        ("read" | "write", Value::Null) => Some(format!("{f} {key}")),
        ("read" | "write", value) if is_plain => Some(format!("{f} {key}={}", plain(value))),
        _ => None,
    }
}

/// Formats a value as witnesses do, with spaces between list elements.
fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(elements) => {
            let elements: Vec<String> = elements.iter().map(plain).collect();
            format!("[{}]", elements.join(" "))
        }
        other => other.to_string(),
    }
}

/// The position of the operation with that index.
pub fn position_of(history: &History, index: u64) -> Option<usize> {
    history
        .operations
        .binary_search_by_key(&index, |operation| operation.index)
        .ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn operations_have_readable_labels() {
        for (value, words) in [
            (
                json!([["append", "x", 1], ["r", "y", null]]),
                "append x 1, read y",
            ),
            (
                json!([["r", "x", []], ["r", 7, [1, 2]]]),
                "read x=[], read 7=[1 2]",
            ),
            (
                json!([["w", "x", 1], ["r", "y", "a"]]),
                "write x=1, read y=a",
            ),
            (
                json!([["poll", {"0": [[12, "a"], [40, "b"]], "1": []}, {"1": 40}]]),
                "poll 0: 12–40, 1: all up to 40",
            ),
        ] {
            assert_eq!(steps(&value).as_deref(), Some(words));
        }
        for value in [
            json!([]),
            json!(null),
            json!([1, 2, 3]),
            json!([["r", 1]]),
            json!({}),
        ] {
            assert_eq!(steps(&value), None, "{value}");
        }
        assert_eq!(pair("read", &json!([1, 36])).as_deref(), Some("read 1=36"));
        assert_eq!(pair("read", &json!(["x", null])).as_deref(), Some("read x"));
        for value in [json!([1, [2, 3]]), json!([1, 2, 3]), json!(4)] {
            assert_eq!(pair("write", &value), None, "{value}");
        }
        assert_eq!(pair("cas", &json!([1, 2])), None);
    }
}
