//! An answer as a flat list of fields, which is how answers are compared.
//!
//! A field is named by its keys, as in `config/colour`. The items of a list share their fields, and their order does not
//! count; the module `items` compares them as wholes. An empty value is the same as none, since products mix those up freely.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The field of an answer that is no mapping.
const CONTENT: &str = "(content)";
/// A time, a UUID and the address of a network card each have at least so many hexadecimal digits.
const GENERATED_DIGITS: usize = 12;

/// The values of each field, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields(pub BTreeMap<String, Vec<String>>);

impl Fields {
    pub fn of(content: &Value) -> Self {
        let mut fields = Self::default();
        fields.add("", content);
        fields
            .0
            .values_mut()
            .for_each(|values| values.sort_unstable());
        fields
    }

    fn add(&mut self, name: &str, value: &Value) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.add(name, item)),
            Value::Object(entries) => {
                for (key, value) in entries {
                    self.add(&inner_name(name, key), value);
                }
            }
            plain => {
                if let Some((field, text)) = Self::entry(name, plain) {
                    self.0.entry(field).or_default().push(text);
                }
            }
        }
    }

    /// The field and the text of a value that is neither a list nor a mapping. `None` if the value is empty.
    pub(super) fn entry(name: &str, value: &Value) -> Option<(String, String)> {
        let text = match value {
            Value::Null => return None,
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let name = if name.is_empty() { CONTENT } else { name };
        (!text.is_empty()).then(|| (name.to_owned(), text))
    }

    pub fn values(&self, name: &str) -> &[String] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    pub fn differences(&self, other: &Self) -> BTreeSet<String> {
        let names = self.0.keys().chain(other.0.keys());
        names
            .filter(|name| self.values(name) != other.values(name))
            .cloned()
            .collect()
    }
}

/// The name of the field that has this key in the mapping `outer`.
pub(super) fn inner_name(outer: &str, key: &str) -> String {
    format!("{outer}/{key}").trim_start_matches('/').to_owned()
}

/// In the pattern, each `*` stands for any text.
pub fn matches(pattern: &str, text: &str) -> bool {
    let Some((head, tail)) = pattern.rsplit_once('*') else {
        return pattern == text;
    };
    let mut parts = head.split('*');
    let rest = text.strip_prefix(parts.next().unwrap_or_default());
    let rest = parts.fold(rest, |rest, part| Some(rest?.split_once(part)?.1));
    rest.is_some_and(|rest| rest.ends_with(tail))
}

pub(super) fn matches_any(patterns: &[String], text: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, text))
}

/// Whether the text looks like a time or an id, which an object gets anew each time that it is made.
pub(super) fn is_generated(text: &str) -> bool {
    text.chars().filter(char::is_ascii_hexdigit).count() >= GENERATED_DIGITS
        && text
            .chars()
            .all(|it| it.is_ascii_hexdigit() || "-:.+TZ".contains(it))
}

/// The name of a field without what differs between runs: ids, and the numbers in the names of objects and nodes.
pub(super) fn stable_name(name: &str) -> String {
    let keys = name.split('/').map(|key| match is_generated(key) {
        true => "*",
        false => key.trim_end_matches(|it: char| it.is_ascii_digit()),
    });
    Vec::from_iter(keys).join("/")
}
