//! Changes one field of a step in the text of its file, and leaves the comments and the layout as they are.
//!
//! The parser does not say where a value ends. So each possible end is tried, and the first that gives the intended
//! document is taken.

use harness_config::yaml::{Document, YamlStep};
use serde_json::Value;

/// The fields of which a recorded step has one.
const RECORDED: [&str; 2] = ["shows", "equals"];
/// How many ends of a value are tried.
const MAX_ENDS: usize = 5_000;
/// A longer value gets lines of its own, where the step's style allows that.
const MAX_INLINE_CHARS: usize = 90;

/// The text in which the step at this path has this field, in place of its `shows` or `equals`.
pub(super) fn with_expectation(
    document: &Document,
    path: &[YamlStep<'_>],
    key: &str,
    value: &Value,
) -> Option<String> {
    let text = document.text();
    let mut intended: Value = serde_yaml::from_str(text).ok()?;
    let step = path
        .iter()
        .try_fold(&mut intended, |inner, step| match step {
            YamlStep::Field(name) => inner.get_mut(name),
            YamlStep::Item(index) => inner.get_mut(index),
        });
    let step = step?.as_object_mut()?;
    let start_of = |key: &str| {
        let at = document.position(&[path, &[key.into()]].concat())?;
        let line_start: usize = text
            .split_inclusive('\n')
            .take(at.line - 1)
            .map(str::len)
            .sum();
        let (column, _) = text[line_start..].char_indices().nth(at.column - 1)?;
        Some((line_start + column, at.column - 1))
    };
    let replaced = RECORDED.into_iter().find(|old| step.contains_key(*old));
    let (start, indent) = match replaced {
        Some(old) => start_of(old)?,
        None => step.keys().filter_map(|key| start_of(key)).max()?,
    };
    replaced.and_then(|old| step.remove(old));
    step.insert(key.to_owned(), value.clone());

    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let new_line = format!("{line_end}{}", " ".repeat(indent));
    let mut fields = vec![format!("{key}: {}", inline(value))];
    if fields[0].len() > MAX_INLINE_CHARS && !value.is_string() {
        let block = serde_yaml::to_string(value).ok()?;
        fields.insert(
            0,
            block.lines().fold(format!("{key}:"), |all, line| {
                format!("{all}{new_line}  {line}")
            }),
        );
    }
    let is_intended = |candidate: &String| {
        serde_yaml::from_str::<Value>(candidate).is_ok_and(|it| it == intended)
    };
    for end in ends(&text[start..]).map(|end| start + end) {
        let (before, after) = (&text[..end], &text[end..]);
        let candidates = fields.iter().flat_map(|field| match replaced {
            Some(_) => vec![format!("{}{field}{after}", &text[..start])],
            None if after.starts_with(" #") => Vec::new(),
            None => vec![
                format!("{before}{new_line}{field}{after}"),
                format!("{before}, {field}{after}"),
            ],
        });
        if let Some(found) = candidates.into_iter().find(is_intended) {
            return Some(found);
        }
    }
    None
}

/// The offsets at which a value may end.
fn ends(text: &str) -> impl Iterator<Item = usize> {
    let is_end = |at: &usize| {
        let rest = &text[*at..];
        let is_within_line_end = rest.starts_with('\n') && text[..*at].ends_with('\r');
        !is_within_line_end && (rest.starts_with([',', '}', '\r', '\n']) || rest.starts_with(" #"))
    };
    text.char_indices()
        .map(|(at, _)| at)
        .filter(is_end)
        .chain([text.len()])
        .take(MAX_ENDS)
}

/// The value in one line, with quotes only where YAML needs them.
fn inline(value: &Value) -> String {
    let of_text = |text: &str| {
        let quoted = Value::from(text);
        let is_simple = text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "$/._- ".contains(it));
        let reads_back = serde_yaml::from_str::<Value>(text).is_ok_and(|it| it == quoted);
        if is_simple && reads_back {
            text.to_owned()
        } else {
            quoted.to_string()
        }
    };
    match value {
        Value::String(text) => of_text(text),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, field)| format!("{}: {}", of_text(key), inline(field)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_expectation_changes_in_each_style_of_step() {
        for (before, after) in [
            (
                "- {ask: GET /, body: {a: 1}} # why\n- ask: b\n",
                "- {ask: GET /, body: {a: 1}, shows: {n: \"1\"}} # why\n- ask: b\n",
            ),
            (
                "- ask: GET / # why\r\n# next\r\n- ask: b\r\n",
                "- ask: GET / # why\r\n  shows: {n: \"1\"}\r\n# next\r\n- ask: b\r\n",
            ),
            (
                "- shell: |\n    a, b\n    c\n- ask: b\n",
                "- shell: |\n    a, b\n    c\n  shows: {n: \"1\"}\n- ask: b\n",
            ),
            (
                "- ask: é\n  equals:\n    - {a: 1, b: 2}\n    - 3 # old\n  via: each",
                "- ask: é\n  shows: {n: \"1\"} # old\n  via: each",
            ),
            (
                "- {ask: é, shows: [1, 2], via: each}",
                "- {ask: é, shows: {n: \"1\"}, via: each}",
            ),
        ] {
            let document = Document::from_text("check.yaml", before).unwrap();
            let text = with_expectation(&document, &[0.into()], "shows", &json!({"n": "1"}));
            assert_eq!(text.as_deref(), Some(after));
        }
    }
}
