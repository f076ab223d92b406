//! Decodes user-written files (UTF-8 or UTF-16, with or without a byte order mark), and escapes untrusted
//! text for terminals.
//!
//! Call [`deep_brackets`] before parsing YAML: libyaml takes quadratic time in the number of open brackets.

mod stamp;
mod words;

use std::{borrow::Cow, fmt::Write as _};

use thiserror::Error;

pub use self::words::{count, counted, shell_word};
use crate::format::{detect_non_utf8, strip_bom};
pub use stamp::stamp_in;

/// Line and column, both from 1. Columns count characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// The position of a byte offset. Lines end as in YAML: with LF, CR LF or CR.
    pub fn of(text: &str, byte: usize) -> Self {
        let before = text.get(..byte).unwrap_or(text);
        let bytes = before.as_bytes();
        let ends = |at: &usize| match bytes[*at] {
            b'\n' => true,
            b'\r' => text.as_bytes().get(at + 1) != Some(&b'\n'),
            _ => false,
        };
        let mut lines = (0..bytes.len()).filter(ends);
        let last = lines.next_back();
        let begin = last.map_or(0, |end| end + 1);
        Self {
            line: lines.count() + usize::from(last.is_some()) + 1,
            column: before[begin..].chars().count() + 1,
        }
    }
}

/// The input cannot be decoded as text.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct TextError {
    /// `None` if the error concerns the whole file.
    pub position: Option<Position>,
    /// The problem and its remedy.
    pub reason: String,
}

/// The text in UTF-8, or in UTF-16 with or without a byte order mark.
///
/// # Errors
/// If the bytes are in another encoding, compressed, or have control characters.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(whole_file_error(
                "this is UTF-32; save it as UTF-8, or use iconv -f UTF-32 -t UTF-8",
            ));
        }
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes)?,
        [1..=127, 0, ..] => from_utf16(bytes, u16::from_le_bytes)?,
        [0, 1..=127, ..] => from_utf16(bytes, u16::from_be_bytes)?,
        _ => from_utf8(strip_bom(bytes))?,
    };
    let control = |(_, letter): &(usize, char)| {
        letter.is_control() && !matches!(letter, '\t' | '\n' | '\r' | '\u{85}')
    };
    match text.char_indices().find(control) {
        Some((at, letter)) => Err(TextError {
            position: Some(Position::of(&text, at)),
            reason: format!(
                "a control character (U+{:04X}) is not allowed in a text file; remove it",
                u32::from(letter)
            ),
        }),
        None => Ok(text),
    }
}

fn whole_file_error(reason: &str) -> TextError {
    TextError {
        position: None,
        reason: reason.to_owned(),
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let (pairs, rest) = bytes.as_chunks();
    let units = pairs.iter().copied().map(unit);
    let text: Result<String, _> = char::decode_utf16(units).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err(whole_file_error(
            "this is malformed UTF-16; save it as UTF-8",
        )),
    }
}

fn from_utf8(bytes: &[u8]) -> Result<String, TextError> {
    let error = match std::str::from_utf8(bytes) {
        Ok(text) => return Ok(text.to_owned()),
        Err(error) => error,
    };
    if let Some((what, remedy)) = detect_non_utf8(bytes) {
        return Err(whole_file_error(&format!(
            "this is {what}, not text; {remedy}"
        )));
    }
    let (good, bad) = bytes.split_at(error.valid_up_to());
    let good = String::from_utf8_lossy(good);
    Err(TextError {
        position: Some(Position::of(&good, good.len())),
        reason: format!(
            "the byte 0x{:02x} is not UTF-8; save the file as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8, if it was written on Windows",
            bad.first().copied().unwrap_or_default()
        ),
    })
}

/// Whether a character is a control, line-separator, bidirectional or invisible character.
pub fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Escapes such characters, except tabs, as in `\u001b`. JSON text keeps its meaning.
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let written_out = |character: char| character != '\t' && needs_escape(character);
    if !text.contains(written_out) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        match character {
            '\n' => shown.push_str("\\n"),
            '\r' => shown.push_str("\\r"),
            other if written_out(other) => {
                // Writing to a `String` cannot fail.
                let _ = write!(shown, "\\u{:04x}", u32::from(other));
            }
            other => shown.push(other),
        }
    }
    Cow::Owned(shown)
}

/// Removes colour codes (`ESC [ 1;31 m`), and the `ESC [ K` that grep and gcc write after each.
///
/// This is for a program's output only. A command that a user must approve is shown with [`escape_controls`].
pub fn without_colours(text: &str) -> Cow<'_, str> {
    const START: &str = "\x1b[";
    let Some((first, rest)) = text.split_once(START) else {
        return Cow::Borrowed(text);
    };
    let mut plain = first.to_owned();
    for part in rest.split(START) {
        let end = part.trim_start_matches(|it: char| it.is_ascii_digit() || it == ';' || it == ':');
        match end.strip_prefix('m').or(part.strip_prefix('K')) {
            Some(after) => plain.push_str(after),
            None => plain.extend([START, part]),
        }
    }
    Cow::Owned(plain)
}

/// Finds the first YAML bracket nested deeper than `limit`.
///
/// Skips quotes, comments and block scalars. A continuation line of a plain scalar is treated as a new value,
/// which matters only if it starts with a quote or a bracket.
pub fn deep_brackets(text: &str, limit: usize) -> Option<Position> {
    let mut brackets = Brackets::default();
    let mut begin = 0;
    for line in text.split_inclusive(['\n', '\r']) {
        if let Some(at) = brackets.line(line.as_bytes(), limit) {
            return Some(Position::of(text, begin + at));
        }
        begin += line.len();
    }
    None
}

/// The state of [`deep_brackets`] between lines.
#[derive(Default)]
struct Brackets {
    depth: usize,
    quote: Option<u8>,
    /// The column of the entry whose value is a block scalar.
    block: Option<usize>,
}

impl Brackets {
    /// Scans a line and returns the offset of a bracket that is nested too deeply.
    fn line(&mut self, line: &[u8], limit: usize) -> Option<usize> {
        let indent = line.iter().take_while(|byte| **byte == b' ').count();
        if let Some(entry) = self.block {
            if indent > entry || line.trim_ascii().is_empty() {
                return None;
            }
            self.block = None;
        }
        let blank = |at: usize| line.get(at).is_none_or(u8::is_ascii_whitespace);
        // Where the entry started that a value belongs to, and whether a value or a key can start here.
        let (mut entry, mut token, mut fresh) = (0, indent, true);
        let mut at = 0;
        while let Some(&byte) = line.get(at) {
            let here = at;
            at += 1;
            if let Some(quote) = self.quote {
                match byte {
                    b'\\' if quote == b'"' => at += 1,
                    b'\'' if quote == b'\'' && line.get(at) == Some(&b'\'') => at += 1,
                    _ if byte == quote => self.quote = None,
                    _ => {}
                }
                continue;
            }
            let in_flow = self.depth > 0;
            match byte {
                b'#' if here == 0 || blank(here - 1) => return None,
                b' ' | b'\t' | b'\r' | b'\n' => {}
                b'[' | b'{' if fresh || in_flow => {
                    self.depth += 1;
                    fresh = true;
                    if self.depth > limit {
                        return Some(here);
                    }
                }
                b']' | b'}' if in_flow => {
                    self.depth -= 1;
                    fresh = false;
                }
                b',' if in_flow => fresh = true,
                b':' if blank(at) || in_flow => {
                    entry = token;
                    fresh = true;
                }
                b'-' | b'?' if fresh && blank(at) => entry = here,
                b'"' | b'\'' if fresh => {
                    self.quote = Some(byte);
                    (token, fresh) = (here, false);
                }
                b'|' | b'>' if fresh && !in_flow => {
                    self.block = Some(entry);
                    return None;
                }
                // An anchor or a tag comes before its value.
                b'&' | b'!' if fresh => {
                    at += line[at..]
                        .iter()
                        .take_while(|byte| !byte.is_ascii_whitespace())
                        .count();
                }
                _ if fresh => (token, fresh) = (here, false),
                _ => {}
            }
        }
        None
    }
}

/// Replaces line ends and tabs with spaces, and other control characters with `�`.
pub fn one_line(text: &str) -> String {
    text.chars()
        .map(|character| match character {
            '\n' | '\r' | '\t' => ' ',
            other if needs_escape(other) => '\u{fffd}',
            other => other,
        })
        .collect()
}

/// One line of at most `limit_chars` characters.
pub fn clip(text: &str, limit_chars: usize) -> String {
    let line = one_line(text.trim());
    match line.char_indices().nth(limit_chars) {
        None => line,
        Some(_) => {
            let kept: String = line.chars().take(limit_chars.saturating_sub(1)).collect();
            format!("{}…", kept.trim_end())
        }
    }
}

/// [`one_line`] of at most `limit_chars` characters, without whole words of its middle. The start of a message says what
/// failed, and its end says why.
pub fn abridge(text: &str, limit_chars: usize) -> String {
    const GAP: &str = " … ";
    let line = one_line(text.trim());
    let length = line.chars().count();
    let room = limit_chars.saturating_sub(GAP.chars().count());
    if length <= limit_chars || room == 0 {
        return clip(&line, limit_chars);
    }
    let (head_chars, tail_chars) = (room / 2, room - room / 2);
    let head = String::from_iter(line.chars().take(head_chars));
    let tail = String::from_iter(line.chars().skip(length - tail_chars));
    let head = head.rsplit_once(' ').map_or(&*head, |(words, _)| words);
    let tail = tail.split_once(' ').map_or(&*tail, |(_, words)| words);
    [head, GAP, tail].concat()
}

/// The words of a text, without the punctuation around them.
pub(crate) fn tokens(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split_whitespace();
    words.map(|word| word.trim_matches(|letter: char| !letter.is_alphanumeric()))
}

pub(crate) fn before<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or(text, |(head, _)| head)
}

pub fn mentions(text: &str, name: &str) -> bool {
    tokens(text).any(|word| word == name)
}

/// The first name of a signal, such as `SIGSEGV`.
pub fn signal_in(text: &str) -> Option<String> {
    tokens(text)
        .find(|word| word.starts_with("SIG"))
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn each_way_to_save_a_text_gives_the_same() {
        let text = "rate: 5 # größer 🚀\r\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
    }

    #[test]
    fn invalid_text_is_refused_with_its_position() {
        for (bytes, fragment, expected) in [
            (&b"a: 1\r\nb: gr\xf6\xdfer"[..], "0xf6", Some((2, 6))),
            (b"a: 1\rb: \x1b[31m", "U+001B", Some((2, 4))),
            (b"a\0b\0c", "UTF-16", None),
            (b"\xff\xfea\0\0\xd8", "UTF-16", None),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32", None),
            (b"\x1f\x8b\x08\x00\xff", "gunzip", None),
            (b"\0\0\0", "U+0000", Some((1, 1))),
        ] {
            let error = decode(bytes).expect_err(fragment);
            assert!(error.reason.contains(fragment), "{error}");
            let position = error.position.map(|at| (at.line, at.column));
            assert_eq!(position, expected, "{error}");
        }
    }

    #[test]
    fn escaping_preserves_json() {
        let text = "a\x1b[2K\u{9b}31m\u{202e}b\tc\r\n\u{2028}ä🚀";
        let shown = escape_controls(text);
        assert_eq!(shown, "a\\u001b[2K\\u009b31m\\u202eb\tc\\r\\n\\u2028ä🚀");
        let json = serde_json::to_string(text).unwrap();
        let shown = escape_controls(&json);
        assert!(!shown.contains(needs_escape));
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), text);
        assert!(matches!(escape_controls("plain\tä"), Cow::Borrowed(_)));
    }

    #[test]
    fn a_long_message_loses_whole_words_of_its_middle() {
        let message = "failed to start the daemon: failed to load the store: empty certificate";
        assert_eq!(abridge(message, 100), message);
        assert_eq!(
            abridge(message, 45),
            "failed to start the … empty certificate"
        );
        assert_eq!(abridge(&"ä".repeat(20), 9), "äää … äää");
    }

    #[test]
    fn colour_codes_are_removed_and_other_sequences_stay() {
        let coloured = "\x1b[1;31mError:\x1b[0m \x1b[38:5:214m\x1b[Kfull\x1b[m";
        assert_eq!(without_colours(coloured), "Error: full");
        for other in ["plain", "a\x1b[2Kb", "a\x1b[1A\x1b]0;x", "cut \x1b[3"] {
            assert_eq!(without_colours(other), other);
        }
    }

    #[test]
    fn brackets_are_counted_where_yaml_has_them() {
        let deep = |text: &str| deep_brackets(text, 3).map(|at| (at.line, at.column));
        for text in [
            "a: [[[1]]]\nb: {c: {d: [1]}}\nc: [[[1]]]",
            "a: [1, # [[[[\n  2]",
            "a: \"[[[[\"\nb: '[[''[['\nc: \"\\\"[[[[\"",
            "a: x[[[[\nb: 1 # [[[[\n# [[[[\nc: don't [[[[",
            "- a: |\n    [[[[\n\n    [[[[\n  b: >-\n    {{{{\n",
            "\"a\": !!str |\n [[[[\n",
            "- |\n [[[[\n- [1]",
            "a: \"x\n  [[[[\n  y\"\n",
            "a: ]]]]\nb: }}",
        ] {
            assert_eq!(deep(text), None, "{text}");
        }
        for (text, expected) in [
            ("a: [[[[1]]]]", (1, 7)),
            ("a:\r\n  [[[{", (2, 6)),
            ("- a: |\n    text\n  b: [[[[", (3, 9)),
            ("a: {b: {c: {d: {", (1, 16)),
            ("{\"a\":[{\"b\":[", (1, 12)),
            ("a: &x [ [ [ [", (1, 13)),
            ("a: 'x' \nb: [\n[\n[\n[", (5, 1)),
        ] {
            assert_eq!(deep(text), Some(expected), "{text}");
        }
    }
}
