//! An event's value, kept as text until it is needed.

use std::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;

use crate::{
    format::{
        FormatError,
        cursor::{Cursor, Syntax},
        edn::EdnReader,
        line_and_column,
    },
    huge,
};

/// The value of an event.
#[derive(Clone, Debug, PartialEq)]
pub enum Payload<'a> {
    /// Still as text.
    Text(ValueText<'a>),
    /// Already parsed, with the start of its event if known.
    Value(Value, Option<ValueText<'a>>),
}

/// The input range of one value, not validated yet.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ValueText<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) syntax: Syntax,
}

impl<'a> ValueText<'a> {
    /// The input from `start` to its end.
    pub(super) fn at(bytes: &'a [u8], start: usize, syntax: Syntax) -> Self {
        let end = bytes.len();
        Self {
            bytes,
            start,
            end,
            syntax,
        }
    }

    /// A cursor at the first byte.
    pub fn cursor(&self) -> Cursor<'a> {
        Cursor::new(&self.bytes[..self.end], self.start, self.syntax)
    }

    /// Whether the cursor has consumed the whole range.
    pub fn is_over(&self, cursor: &Cursor<'_>) -> bool {
        cursor.at() == self.end
    }

    /// The start offset in the history.
    pub fn offset(&self) -> usize {
        self.start
    }

    /// Line and column of the first byte, from 1. Scans all preceding input.
    pub fn line_and_column(&self) -> (usize, usize) {
        line_and_column(self.bytes, self.start)
    }

    /// Parses the value with the general reader.
    ///
    /// # Errors
    /// If the value is malformed.
    pub fn value(&self) -> Result<Value, FormatError> {
        let located = |offset: usize, detail: String| FormatError::at(self.bytes, offset, detail);
        match self.syntax {
            Syntax::Json => {
                let text = &self.bytes[self.start..self.end];
                serde_json::from_slice(text)
                    .map(|value| huge::preserve_integers(text, value))
                    .map_err(|error| located(self.start, format!("not a value: {error}")))
            }
            Syntax::Edn => {
                let mut reader = EdnReader::starting_at(&self.bytes[..self.end], self.start);
                let value = reader
                    .next_value()
                    .map_err(|error| error.located(self.bytes))?;
                match reader.peek() {
                    Ok(None) => {
                        value.ok_or_else(|| located(self.start, "a value is missing".to_owned()))
                    }
                    _ => Err(located(
                        reader.offset(),
                        "expected the end of the value".to_owned(),
                    )),
                }
            }
        }
    }

    /// Validates like [`ValueText::value`], but builds no value for JSON.
    ///
    /// # Errors
    /// Those of [`ValueText::value`].
    pub fn check(&self) -> Result<(), FormatError> {
        let text = &self.bytes[self.start..self.end];
        match self.syntax {
            Syntax::Json if serde_json::from_slice::<ValidJson>(text).is_ok() => Ok(()),
            _ => self.value().map(drop),
        }
    }
}

/// Accepts the same JSON as [`Value`]. `IgnoredAny` also accepts out-of-range numbers and invalid UTF-8.
struct ValidJson;

impl<'de> Deserialize<'de> for ValidJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for ValidJson {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self, A::Error> {
        while fields.next_entry::<Self, Self>()?.is_some() {}
        Ok(self)
    }
}

impl Payload<'_> {
    /// Returns the parsed value.
    ///
    /// # Errors
    /// If the value is malformed.
    pub fn value(&self) -> Result<Value, FormatError> {
        match self {
            Self::Text(text) => text.value(),
            Self::Value(value, _) => Ok(value.clone()),
        }
    }
}
