//! The answers of a failed read side by side, with a cell for each member.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    call::Answer,
    fields::Fields,
    items::Item,
    oracle::{Anomaly, Breach, OUTCOME},
};
use crate::words;

const SHOWN_FIELDS: usize = 5;
const CELL_CHARS: usize = 160;

/// A heading, with a cell for each member.
type Row = (String, Vec<String>);

/// Each list of answers is in the order of the members.
pub(super) struct Table<'a> {
    pub found: Vec<Option<&'a Answer>>,
    /// The answers of each earlier read that this read had to be like.
    pub expected: Vec<Vec<Option<&'a Answer>>>,
}

impl<'a> Table<'a> {
    fn contents(&self) -> impl Iterator<Item = &'a Value> {
        let answers = self.found.iter().chain(self.expected.iter().flatten());
        answers.filter_map(|answer| (*answer)?.content())
    }

    /// Whether all answers have the same values in the fields of the breach, so that only their items differ.
    pub fn differs_only_in_items(&self, breach: &Breach) -> bool {
        let all: Vec<Fields> = self.contents().map(Fields::of).collect();
        let is_equal = |field: &String| {
            all.windows(2)
                .all(|pair| pair[0].values(field) == pair[1].values(field))
        };
        breach.anomaly != Anomaly::Old
            && !breach.fields.contains(OUTCOME)
            && breach.fields.iter().all(is_equal)
    }

    pub fn rows_of_fields(&self, fields: &BTreeSet<String>) -> Vec<Row> {
        let rows = fields.iter().take(SHOWN_FIELDS).flat_map(|field| {
            self.rows(field, |content| match field.as_str() {
                OUTCOME => Answer::Success(Value::Null).to_string(),
                _ => Fields::of(content).values(field).join(", "),
            })
        });
        rows.collect()
    }

    /// A cell has the items that not all answers share, reduced to these fields.
    pub fn rows_of_items(&self, fields: &BTreeSet<String>) -> Vec<Row> {
        let texts = |content: &Value| Item::of(content, fields).item_texts();
        let all: Vec<Vec<String>> = self.contents().map(texts).collect();
        let names: Vec<&str> = fields.iter().map(String::as_str).collect();
        self.rows(&names.join(" with "), |content| {
            let mut own = texts(content);
            own.retain(|text| !all.iter().all(|others| others.contains(text)));
            own.join(", ")
        })
    }

    fn rows(&self, heading: &str, show: impl Fn(&Value) -> String) -> Vec<Row> {
        let cells = |answers: &[Option<&Answer>]| -> Vec<String> {
            answers.iter().map(|answer| cell(*answer, &show)).collect()
        };
        let mut rows = vec![(heading.to_owned(), cells(&self.found))];
        for answers in &self.expected {
            rows.push((format!("{heading}, expected"), cells(answers)));
        }
        rows.dedup();
        rows
    }
}

fn cell(answer: Option<&Answer>, show: impl Fn(&Value) -> String) -> String {
    let text = match answer {
        Some(Answer::Success(content)) => show(content),
        Some(other) => other.to_string(),
        None => "not asked".to_owned(),
    };
    if text.is_empty() {
        "(none)".to_owned()
    } else {
        words::cut(&text, CELL_CHARS)
    }
}
