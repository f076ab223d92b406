//! Finds secrets whose values are known, in each way that a value may be spelled.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use harness_core::text::one_line;
use regex::bytes::Regex;

use super::{
    PLACEHOLDER,
    spelling::{self, ELLIPSIS, ESCAPE_STARTS, Letter, START_BYTES},
};

/// A value as it is, on one line, quoted for JSON or a shell, and encoded in an address. It serves a pattern, which
/// cannot have every spelling as a [`ValueSet`] does.
pub fn spellings(value: &str) -> BTreeSet<String> {
    let quoted = serde_json::Value::from(value).to_string();
    let quoted = &quoted[1..quoted.len() - 1];
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    BTreeSet::from([
        value.to_owned(),
        one_line(value),
        quoted.to_owned(),
        // Go's JSON encoder.
        quoted
            .replace('&', "\\u0026")
            .replace('<', "\\u003c")
            .replace('>', "\\u003e"),
        value.replace('\'', r"'\''"),
        value.replace(',', ",,"),
        value.bytes().map(encode).collect(),
    ])
}

/// What `base64` prints for a value, with and without the line end that `echo` adds. It is too short to be taken for
/// a block of base64.
pub fn in_base64(value: &str) -> [String; 2] {
    [value.to_owned(), format!("{value}\n")].map(|text| STANDARD.encode(text))
}

/// Texts to search for. A campaign has thousands, which are too many for one regular expression.
#[derive(Default)]
pub struct ValueSet {
    starts: Option<Regex>,
    /// Each value is under every byte with which a spelling of it can begin.
    by_first_byte: BTreeMap<u8, BTreeSet<String>>,
    letters: BTreeMap<char, Letter>,
}

/// The bytes with which a spelling of the text can begin.
fn first_bytes(text: &str) -> Vec<u8> {
    match text.bytes().next() {
        Some(first) if first.is_ascii_alphanumeric() => vec![first],
        Some(first) => [&[first], ESCAPE_STARTS].concat(),
        None => Vec::new(),
    }
}

/// A pattern that matches where any spelling of the value begins.
fn start_pattern(value: &str) -> String {
    let plain = value.bytes().take_while(u8::is_ascii_alphanumeric);
    let (start, rest) = value.split_at(plain.take(START_BYTES).count());
    if start.len() == START_BYTES || rest.is_empty() {
        return start.to_owned();
    }
    let next = first_bytes(rest)
        .into_iter()
        .map(|byte| format!(r"\x{byte:02x}"));
    format!("{start}[{}]", String::from_iter(next))
}

impl ValueSet {
    pub fn new<'a>(values: impl IntoIterator<Item = &'a String>) -> Result<Self, regex::Error> {
        let (mut set, mut starts) = (Self::default(), BTreeSet::new());
        let values = values
            .into_iter()
            .flat_map(|value| [value.clone(), one_line(value)]);
        for value in values.filter(|value| !value.is_empty()) {
            starts.insert(start_pattern(&value));
            for letter in value.chars() {
                set.letters
                    .entry(letter)
                    .or_insert_with(|| Letter::new(letter));
            }
            for first in first_bytes(&value) {
                set.by_first_byte
                    .entry(first)
                    .or_default()
                    .insert(value.clone());
            }
        }
        if !starts.is_empty() {
            let pattern = format!("(?-u){}", Vec::from_iter(starts).join("|"));
            set.starts = Some(Regex::new(&pattern)?);
        }
        Ok(set)
    }

    /// The length of the longest value, or excerpt of one, that `text` begins with.
    fn length_at_start(&self, text: &[u8]) -> Option<usize> {
        let length = |value: &String| {
            let letters = value.chars().filter_map(|letter| self.letters.get(&letter));
            spelling::length_at_start(letters, text)
        };
        // No program escapes a letter or a digit, so most values are ruled out at once.
        let may_match = |value: &&String| {
            let plain = value.bytes().take_while(u8::is_ascii_alphanumeric);
            let difference = plain.zip(text).position(|(own, found)| own != *found);
            difference.is_none_or(|at| text[at..].starts_with(ELLIPSIS))
        };
        let candidates = self.by_first_byte.get(text.first()?)?;
        candidates.iter().filter(may_match).filter_map(length).max()
    }

    /// The first occurrence from the byte `from` on that `counts`.
    pub fn find(
        &self,
        text: &[u8],
        mut from: usize,
        counts: &dyn Fn(&Range<usize>) -> bool,
    ) -> Option<Range<usize>> {
        while let Some(start) = self.starts.as_ref()?.find_at(text, from) {
            let at = start.start();
            let found = self.length_at_start(&text[at..]);
            if let Some(place) = found.map(|length| at..at + length).filter(counts) {
                return Some(place);
            }
            from = at + 1;
        }
        None
    }

    pub fn is_match(&self, text: &[u8]) -> bool {
        self.find(text, 0, &|_| true).is_some()
    }

    /// Replaces each occurrence for which `counts` holds. It gets the text and the place in it.
    pub fn replace<'a>(
        &self,
        text: Cow<'a, [u8]>,
        counts: impl Fn(&[u8], &Range<usize>) -> bool,
    ) -> Cow<'a, [u8]> {
        let (mut clean, mut copied) = (Vec::new(), 0);
        while let Some(place) = self.find(&text, copied, &|place| counts(&text, place)) {
            clean.extend_from_slice(&text[copied..place.start]);
            clean.extend_from_slice(PLACEHOLDER.as_bytes());
            copied = place.end;
        }
        if clean.is_empty() {
            return text;
        }
        clean.extend_from_slice(&text[copied..]);
        clean.into()
    }

    pub fn replace_all<'a>(&self, text: Cow<'a, [u8]>) -> Cow<'a, [u8]> {
        self.replace(text, |_, _| true)
    }
}
