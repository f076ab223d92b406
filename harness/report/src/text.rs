//! Sanitises and escapes text from the system under test for each output format.
//!
//! Rules:
//! - nothing that comes from a node can move the cursor, colour the terminal, reverse the reading direction
//!   or start a line of its own;
//! - a node's colour codes are dropped, not shown;
//! - truncated text ends in `…`;
//! - an identifier is made of `a-z`, `0-9` and `-` only.

use std::collections::HashSet;

pub use harness_core::text::shell_word;
use harness_core::text::{self as plain, without_colours};
use serde_json::Value;

/// Longest text of one value in a table or a timeline, in characters.
pub const VALUE_CHARS: usize = 160;
/// Longest error message in a sentence at the top of a report.
pub const ERROR_CHARS: usize = 60;

/// Drops colour codes, and replaces line ends and tabs with spaces and other control characters with `�`.
pub fn one_line(text: &str) -> String {
    plain::one_line(&without_colours(text))
}

/// [`one_line`] of at most `limit_chars` characters.
pub fn clip(text: &str, limit_chars: usize) -> String {
    plain::clip(&without_colours(text), limit_chars)
}

/// Shortens a chain of errors (`a: b: c`) to its last links, which name the cause.
pub fn root_cause(message: &str, limit_chars: usize) -> String {
    let message = without_colours(message);
    let mut rest = message.trim().lines().next().unwrap_or_default();
    while rest.chars().count() > limit_chars
        && let Some((_, cause)) = rest.split_once(": ")
    {
        rest = cause;
    }
    match rest.split_once(" (") {
        Some((cause, _remark)) if rest.chars().count() > limit_chars && rest.ends_with(')') => {
            clip(cause, limit_chars)
        }
        _ => clip(rest, limit_chars),
    }
}

/// Shortens the error in `what happened: error` to its [`root_cause`], if the text is too long for a headline.
pub fn brief(text: &str) -> String {
    match text.split_once(": ") {
        Some((what, error)) if text.chars().count() > VALUE_CHARS && error.contains(": ") => {
            format!("{what}: {}", root_cause(error, ERROR_CHARS))
        }
        _ => text.to_owned(),
    }
}

/// The text with a full stop, unless it ends a sentence already.
pub fn full_stop(text: String) -> String {
    if text.ends_with(['.', '!', '?', '…']) {
        text
    } else {
        text + "."
    }
}

/// Capitalises the first letter.
pub fn capital(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => String::new(),
    }
}

/// A JSON value on one line; a plain string without its quotes, several of them with commas between.
pub fn value(value: &Value, limit_chars: usize) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => clip(text, limit_chars),
        Value::Array(words) if !words.is_empty() && words.iter().all(Value::is_string) => {
            let words: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
            clip(&words.join(", "), limit_chars)
        }
        other => clip(&other.to_string(), limit_chars),
    }
}

/// `a-z`, `0-9` and `-`; never empty.
pub fn slug(text: &str) -> String {
    let mut slug = String::new();
    for character in text.chars().take(VALUE_CHARS) {
        if character.is_ascii_alphanumeric() {
            slug.push(character.to_ascii_lowercase());
        } else if !slug.ends_with('-') && !slug.is_empty() {
            slug.push('-');
        }
    }
    let trimmed = slug.trim_end_matches('-');
    if trimmed.is_empty() {
        "x".to_owned()
    } else {
        trimmed.to_owned()
    }
}

/// Allocates unique anchors.
#[derive(Debug, Default)]
pub struct Anchors(HashSet<String>);

impl Anchors {
    /// The anchor as wanted, or with the first number that makes it unique.
    pub fn claim(&mut self, wanted: &str) -> String {
        let mut anchor = wanted.to_owned();
        let mut number = 2;
        while !self.0.insert(anchor.clone()) {
            anchor = format!("{wanted}-{number}");
            number += 1;
        }
        anchor
    }
}

/// Escapes text so that GitHub's Markdown shows it literally.
pub fn markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in one_line(text).chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            // An at sign would mention a user.
            '@' => escaped.push_str("&#64;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '#' | '!' | '~' => {
                escaped.push('\\');
                escaped.push(character);
            }
            other => escaped.push(other),
        }
    }
    escaped
}

/// Percent-encodes a path.
pub fn in_address(path: &str) -> String {
    let encoded = path.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_' | b'/' => {
            char::from(byte).into()
        }
        other => format!("%{other:02X}"),
    });
    encoded.collect()
}

/// A Go function without its module's path and its type arguments, which can be hundreds of characters.
pub fn function(name: &str) -> String {
    let name = harness_core::sweep::short_name(name);
    match (name.split_once('['), name.rsplit_once(']')) {
        (Some((before, _)), Some((_, after))) => format!("{before}[…]{after}"),
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn control_characters_are_replaced() {
        assert_eq!(one_line("a\x1b[2Jb\r\nc"), "a\u{fffd}[2Jb  c");
        assert_eq!(clip("\x1b[1;31mfull\x1b[0m", 4), "full");
        assert_eq!(one_line("a\u{202e}b"), "a\u{fffd}b");
        assert_eq!(clip("abcdef", 4), "abc…");
        assert_eq!(clip("abcd", 4), "abcd");
        assert_eq!(clip(" äöü ", 3), "äöü");
    }

    #[test]
    fn values_are_short() {
        assert_eq!(value(&json!(null), 9), "");
        assert_eq!(value(&json!("x y"), 9), "x y");
        assert_eq!(value(&json!([1, null]), 9), "[1,null]");
    }

    #[test]
    fn slugs_and_anchors() {
        assert_eq!(slug("Stale Read!"), "stale-read");
        assert_eq!(slug("\"><img"), "img");
        assert_eq!(slug("…"), "x");
        let mut anchors = Anchors::default();
        assert_eq!(anchors.claim("w"), "w");
        assert_eq!(anchors.claim("w"), "w-2");
        assert_eq!(anchors.claim("w"), "w-3");
    }

    #[test]
    fn words_for_shell_and_markdown() {
        assert_eq!(shell_word("--seed"), "--seed");
        assert_eq!(shell_word("n1,n2|n3"), "'n1,n2|n3'");
        assert_eq!(shell_word("it's"), "'it'\\''s'");
        assert_eq!(shell_word(""), "''");
        assert_eq!(shell_word("# a\nb \\n"), r#""$(printf %b '# a\nb \\n')""#);
        assert_eq!(markdown("<b>|@all `x`"), "&lt;b&gt;\\|&#64;all \\`x\\`");
    }
}
