//! Scans values without allocating. Unusual syntax returns `None`; the caller then uses the general reader.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::edn::EdnReader;
use crate::huge;

/// This many digits always fit in an `i64`.
const DIGITS_LIMIT: usize = 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// Clojure's data notation: commas are white space.
    Edn,
    Json,
}

#[derive(Clone, Debug)]
pub struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
    syntax: Syntax,
}

impl<'a> Cursor<'a> {
    pub fn new(bytes: &'a [u8], at: usize, syntax: Syntax) -> Self {
        Self { bytes, at, syntax }
    }

    /// The current byte offset.
    pub fn at(&self) -> usize {
        self.at
    }

    pub fn syntax(&self) -> Syntax {
        self.syntax
    }

    pub fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    pub fn skip_space(&mut self) {
        while let Some(byte) = self.peek() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => self.at += 1,
                b',' if self.syntax == Syntax::Edn => self.at += 1,
                _ => return,
            }
        }
    }

    /// Consumes `byte` if it comes next.
    pub fn eat(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    /// Consumes a colon and the white space around it.
    pub fn colon(&mut self) -> Option<()> {
        self.skip_space();
        self.eat(b':')?;
        self.skip_space();
        Some(())
    }

    /// Advances to the next item, or consumes `close` and returns false. `first`: no item was read yet.
    pub fn next_item(&mut self, first: bool, close: u8) -> Option<bool> {
        self.skip_space();
        if self.peek()? == close {
            self.at += 1;
            return Some(false);
        }
        if self.syntax == Syntax::Json && !first {
            self.eat(b',')?;
            self.skip_space();
            if self.peek()? == close {
                return None;
            }
        }
        Some(true)
    }

    /// A whole number of at most 18 digits, and nothing that makes it another kind of number.
    pub fn integer(&mut self) -> Option<i64> {
        let negative = self.peek()? == b'-';
        let start = self.at + usize::from(negative);
        let mut number = 0_i64;
        let mut digits = 0;
        for byte in &self.bytes[start..] {
            let digit = byte.wrapping_sub(b'0');
            if digit >= 10 {
                break;
            }
            if digits == DIGITS_LIMIT {
                return None;
            }
            number = number * 10 + i64::from(digit);
            digits += 1;
        }
        self.at = start + digits;
        // Leading zeros are octal in EDN and an error in JSON; minus zero is a float in JSON.
        let odd = digits == 0
            || digits > 1 && self.bytes[start] == b'0'
            || negative && number == 0
            || !self.ended();
        (!odd).then_some(if negative { -number } else { number })
    }

    /// Whether a token ends here.
    fn ended(&self) -> bool {
        self.peek().is_none_or(|byte| {
            matches!(
                CLASSES[usize::from(byte)],
                ByteClass::Space | ByteClass::Close
            )
        })
    }

    /// The text of a plain keyword or string: letters, digits, and `-`, `_`, `.`, `/` within.
    pub fn name(&mut self) -> Option<&'a [u8]> {
        let keyword = match (self.peek()?, self.syntax) {
            (b':', Syntax::Edn) => true,
            (b'"', _) => false,
            _ => return None,
        };
        self.at += 1;
        let start = self.at;
        let rest = &self.bytes[start..];
        let plain =
            |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'/');
        self.at += rest.iter().take_while(|byte| plain(byte)).count();
        let text = &self.bytes[start..self.at];
        if !keyword {
            self.eat(b'"')?;
        }
        (!text.is_empty() && self.ended_or_colon()).then_some(text)
    }

    fn ended_or_colon(&self) -> bool {
        self.ended() || self.syntax == Syntax::Json && self.peek() == Some(b':')
    }

    /// `nil` or `null`.
    pub fn null(&mut self) -> Option<()> {
        let word: &[u8] = match self.syntax {
            Syntax::Edn => b"nil",
            Syntax::Json => b"null",
        };
        if !self.bytes[self.at..].starts_with(word) {
            return None;
        }
        self.at += word.len();
        self.ended().then_some(())
    }

    /// Any value, by the general reader.
    pub fn value(&mut self) -> Option<Value> {
        match self.syntax {
            Syntax::Edn => {
                let mut reader = EdnReader::starting_at(self.bytes, self.at);
                let value = reader.next_value().ok()??;
                self.at = reader.offset();
                Some(value)
            }
            Syntax::Json => {
                let start = self.at;
                let value: Value = self.json()?;
                Some(huge::preserve_integers(&self.bytes[start..self.at], value))
            }
        }
    }

    /// Any JSON of that type.
    pub(super) fn json<T: DeserializeOwned>(&mut self) -> Option<T> {
        let rest = &self.bytes[self.at..];
        let mut stream = serde_json::Deserializer::from_slice(rest).into_iter();
        let value = stream.next()?.ok()?;
        self.at += stream.byte_offset();
        self.ended().then_some(value)
    }
}

/// Byte classes for [`value_end`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum ByteClass {
    Plain,
    /// Ends a token.
    Space,
    Open,
    Close,
    Quote,
    /// For the general reader.
    Odd,
}

static CLASSES: [ByteClass; 256] = {
    let mut classes = [ByteClass::Plain; 256];
    let mut at = 0;
    while at < 256 {
        #[expect(clippy::cast_possible_truncation, reason = "below 256")]
        let byte = at as u8;
        classes[at] = match byte {
            b' ' | b',' | b'\n' | b'\r' | b'\t' => ByteClass::Space,
            b'[' | b'{' | b'(' => ByteClass::Open,
            b']' | b'}' | b')' => ByteClass::Close,
            b'"' => ByteClass::Quote,
            b';' | b'\\' | b'#' | b'^' => ByteClass::Odd,
            _ => ByteClass::Plain,
        };
        at += 1;
    }
    classes
};

/// Skips a value by matching brackets only, and returns its end offset.
pub(super) fn value_end(cursor: &mut Cursor<'_>) -> Option<usize> {
    let first = CLASSES[usize::from(cursor.peek()?)];
    match first {
        ByteClass::Open => {}
        ByteClass::Quote => {
            string_end(cursor)?;
            cursor.at += 1;
            return cursor.ended().then_some(cursor.at);
        }
        ByteClass::Plain => {
            while !cursor.ended() {
                cursor.at += 1;
                if cursor.peek().is_some_and(|byte| b"\"[({;".contains(&byte)) {
                    return None;
                }
            }
            return Some(cursor.at);
        }
        ByteClass::Space | ByteClass::Close | ByteClass::Odd => return None,
    }
    let mut depth = 0_usize;
    loop {
        match CLASSES[usize::from(cursor.peek()?)] {
            ByteClass::Plain | ByteClass::Space => {}
            ByteClass::Open => depth += 1,
            ByteClass::Close => {
                depth -= 1;
                if depth == 0 {
                    cursor.at += 1;
                    return Some(cursor.at);
                }
            }
            ByteClass::Quote => string_end(cursor)?,
            ByteClass::Odd => return None,
        }
        cursor.at += 1;
    }
}

/// Advances to the closing quote.
fn string_end(cursor: &mut Cursor<'_>) -> Option<()> {
    loop {
        cursor.at += 1;
        match cursor.peek()? {
            b'"' => return Some(()),
            b'\\' => cursor.at += 1,
            _ => {}
        }
    }
}
