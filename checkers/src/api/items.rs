//! Compares the items of lists as wholes.
//!
//! [`Fields`] pools the values of a list's items. Two lists can have the same pooled values and still say different things:
//! in one, `n1` has the role `leader`, and in the other, `n2` has it.

use std::collections::BTreeSet;

use serde_json::Value;

use super::fields::{Fields, inner_name};

/// An answer or an item of a list, reduced to some of its fields. The order of lists does not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    /// Each field with its value.
    values: Vec<(String, String)>,
    /// The mappings and lists in its own lists.
    items: Vec<Item>,
}

impl Item {
    pub fn of(content: &Value, kept: &BTreeSet<String>) -> Self {
        Self::named("", content, kept)
    }

    fn named(name: &str, content: &Value, kept: &BTreeSet<String>) -> Self {
        let mut item = Self::default();
        item.add(name, content, kept);
        item.values.sort_unstable();
        item.items.retain(|inner| *inner != Self::default());
        item.items.sort_unstable();
        item
    }

    fn add(&mut self, name: &str, value: &Value, kept: &BTreeSet<String>) {
        match value {
            Value::Object(entries) => {
                for (key, value) in entries {
                    self.add(&inner_name(name, key), value, kept);
                }
            }
            Value::Array(items) => {
                for item in items {
                    if item.is_object() || item.is_array() {
                        self.items.push(Self::named(name, item, kept));
                    } else {
                        self.add(name, item, kept);
                    }
                }
            }
            plain => self
                .values
                .extend(Fields::entry(name, plain).filter(|(field, _)| kept.contains(field))),
        }
    }

    /// A text for each item of its lists.
    pub fn item_texts(&self) -> Vec<String> {
        self.items.iter().map(Self::text).collect()
    }

    fn text(&self) -> String {
        let values = self.values.iter().map(|(_, value)| value.clone());
        let parts: Vec<String> = values.chain(self.item_texts()).collect();
        format!("({})", parts.join(" "))
    }
}

/// The fields whose values the items of the two answers combine differently. Only the fields in `compared` count, and the
/// result has no field that the difference does not need.
pub(super) fn combined_differently(
    one: &Value,
    other: &Value,
    compared: &BTreeSet<String>,
) -> BTreeSet<String> {
    let differ = |kept: &BTreeSet<String>| Item::of(one, kept) != Item::of(other, kept);
    if !differ(compared) {
        return BTreeSet::new();
    }
    let mut needed = compared.clone();
    for name in compared.iter().rev() {
        needed.remove(name);
        if !differ(&needed) {
            needed.insert(name.clone());
        }
    }
    needed
}
