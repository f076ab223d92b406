//! Learns the secrets that a product has answered with, from the calls of the workload `api` in a history.
//!
//! The product makes such a secret itself, so no configuration has it, and only the name of its field shows what it is:
//! - a field that is named like a secret, such as `password` or `secretAccessKey`, has a secret whatever its value is;
//! - a field whose name only mentions a secret (`SecretID`, `tokens`), and any field inside either kind, has a secret if
//!   its value looks random. Those fields also hold types, descriptions and times.
//!
//! In a copy of the history, each secret gets a placeholder with its own number. Answers that differed in a secret then
//! still differ, so the copy gets the same verdict.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use harness_checkers::api::call::OPERATIONS;
use regex::bytes::Regex;
use serde_json::Value;

use super::{
    NO_VALUE, PLACEHOLDER,
    find::{NAME, TOKEN_BYTES_MIN, could_be_a_word, is_switch, whole_name_pattern},
    marks::{Marks, UNIQUE_DIGITS},
    structured::PAIR_NAMES,
    values::ValueSet,
};

static SECRET_NAME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&whole_name_pattern()).expect("a fixed pattern"));
static MENTION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r#"(?-u){NAME}|"(?:pass|pw)""#)).expect("a fixed pattern")
});

/// Which values of a field are secrets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Secrecy {
    None,
    RandomValues,
    AllValues,
}

impl Secrecy {
    /// The secrecy of a field with this name, inside a field with the secrecy `self`.
    fn of_field(self, name: &str) -> Self {
        if SECRET_NAME.is_match(name.as_bytes()) {
            Self::AllValues
        } else if self != Self::None || MENTION.is_match(name.as_bytes()) {
            Self::RandomValues
        } else {
            Self::None
        }
    }
}

/// The secrets in these lines of a history.
pub(super) fn in_history(lines: &[u8]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in lines.split(|byte| *byte == b'\n') {
        if MENTION.is_match(line)
            && let Ok(event) = serde_json::from_slice::<Value>(line)
            && OPERATIONS.iter().any(|f| event["f"] == *f)
        {
            collect(&event["value"], Secrecy::None, &mut found);
        }
    }
    found
}

fn collect(value: &Value, secrecy: Secrecy, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            let name_of_value = PAIR_NAMES.iter().find_map(|field| value[field].as_str());
            for (name, field) in fields {
                let name = name_of_value.filter(|_| name == "value").unwrap_or(name);
                collect(field, secrecy.of_field(name), found);
            }
        }
        Value::Array(items) => {
            for item in items {
                collect(item, secrecy, found);
            }
        }
        Value::String(text) if is_secret(text, secrecy) => {
            found.insert(text.clone());
        }
        // A shorter number is a count or a length.
        Value::Number(number) if secrecy == Secrecy::AllValues => {
            found.extend(Some(number.to_string()).filter(|digits| digits.len() >= UNIQUE_DIGITS));
        }
        _ => {}
    }
}

fn is_secret(text: &str, secrecy: Secrecy) -> bool {
    match secrecy {
        Secrecy::None => false,
        Secrecy::RandomValues => looks_random(text),
        Secrecy::AllValues => !hides_a_secret(text),
    }
}

/// Whether the text only stands in the place of a secret, as `true` and `***` do.
fn hides_a_secret(text: &str) -> bool {
    text == NO_VALUE
        || text.starts_with(PLACEHOLDER)
        || is_switch(text)
        || !text.contains(char::is_alphanumeric)
}

/// Whether the text is one long word of letters and digits that is no path and no time.
fn looks_random(text: &str) -> bool {
    text.len() >= TOKEN_BYTES_MIN
        && !text.starts_with('/')
        && !text.starts_with(PLACEHOLDER)
        && !text.contains(char::is_whitespace)
        && text.contains(char::is_numeric)
        && text.contains(|letter: char| letter.is_alphabetic() && !"TZ".contains(letter))
}

/// The secrets of a product's answers, ready to be removed.
#[derive(Default)]
pub(super) struct AnsweredSecrets {
    /// The number of each secret's placeholder.
    numbers: BTreeMap<String, usize>,
    /// The secrets that are in no other text by chance.
    distinct: ValueSet,
    /// The secrets that could be ordinary words.
    words: ValueSet,
}

impl AnsweredSecrets {
    pub fn new(secrets: &BTreeSet<String>) -> Result<Self, regex::Error> {
        let (words, distinct): (Vec<_>, Vec<_>) =
            secrets.iter().partition(|secret| could_be_a_word(secret));
        Ok(Self {
            numbers: secrets.iter().cloned().zip(1..).collect(),
            distinct: ValueSet::new(distinct)?,
            words: ValueSet::new(words)?,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    /// The placeholder for a whole value, if that is a secret. An ordinary word is a secret only under a secret's name.
    pub fn placeholder(&self, value: &str, has_secret_name: bool) -> Option<String> {
        let number = self.numbers.get(value)?;
        (has_secret_name || !could_be_a_word(value)).then(|| format!("{PLACEHOLDER}-{number}"))
    }

    /// Removes the secrets from a text. Those that could be ordinary words are removed only from prose.
    pub fn redact(&self, text: &str, is_prose: bool) -> String {
        let mut clean = self.distinct.replace_all(text.as_bytes().into());
        if is_prose {
            let no_marks = Marks::default();
            clean = self
                .words
                .replace(clean, |text, place| no_marks.is_word_at(text, place));
        }
        String::from_utf8_lossy(&clean).into_owned()
    }
}
