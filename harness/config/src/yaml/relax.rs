//! Accepts common YAML mistakes that have only one possible meaning.
//!
//! | written | read as | meant |
//! | --- | --- | --- |
//! | `port: "22"` for a number, `sudo: "true"` | text | 22, true |
//! | `sudo: yes` | text, since YAML 1.2 | true |
//! | `user:` and a no-break space, as copied from a page | one word | `user: ` |
//! | a comment in a code page of Windows | invalid UTF-8 | a comment |

use std::borrow::Cow;

use harness_core::text::Position;

/// Unicode spaces that YAML does not treat as whitespace.
const SPACES: [char; 4] = ['\u{a0}', '\u{202f}', '\u{3000}', '\u{2007}'];

/// Replaces those spaces where YAML needs a plain one: in indentation, and after a colon or dash.
pub fn plain_spaces(text: String) -> String {
    if !text.contains(SPACES) {
        return text;
    }
    let mut plain = String::with_capacity(text.len());
    let mut structural = true;
    for letter in text.chars() {
        let space = SPACES.contains(&letter);
        plain.push(if space && structural { ' ' } else { letter });
        structural = match letter {
            '\n' | '\r' | ':' | '-' => true,
            ' ' => structural,
            _ => space && structural,
        };
    }
    plain
}

/// Replaces non-ASCII bytes with `?` in comments that are not valid UTF-8.
pub fn readable_comments(bytes: &[u8]) -> Cow<'_, [u8]> {
    if bytes.contains(&0) || std::str::from_utf8(bytes).is_ok() {
        return Cow::Borrowed(bytes);
    }
    let mut readable = Vec::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        let begins = |at: &usize| line[*at] == b'#' && (*at == 0 || line[at - 1] == b' ');
        let quoted = |at: usize| line[..at].iter().any(|byte| matches!(byte, b'"' | b'\''));
        let comment = (0..line.len()).find(begins).filter(|at| !quoted(*at));
        let (text, comment) = line.split_at(comment.unwrap_or(line.len()));
        readable.extend(text);
        match std::str::from_utf8(comment) {
            Ok(_) => readable.extend(comment),
            Err(_) => readable.extend(
                comment
                    .iter()
                    .map(|byte| if byte.is_ascii() { *byte } else { b'?' }),
            ),
        }
    }
    Cow::Owned(readable)
}

/// If the error is a string in place of a number or boolean, returns the text with that value coerced.
pub fn relaxed(error: &serde_yaml::Error, text: &str) -> Option<String> {
    let message = error.to_string();
    let (_, expected) = message.split_once("invalid type: string ")?;
    let (_, expected) = expected.rsplit_once(", expected ")?;
    let expected = expected.split(" at line ").next()?;
    let at = error.location()?;
    let begin = byte_of(
        text,
        Position {
            line: at.line(),
            column: at.column(),
        },
    )?;
    let value = &text[begin..];
    let quote = value
        .chars()
        .next()
        .filter(|quote| matches!(quote, '"' | '\''));
    let (word, length) = match quote {
        Some(quote) => {
            let end = value[1..].find(quote)? + 1;
            (&value[1..end], end + 1)
        }
        None => {
            let end = value.find([',', '}', ']', ' ', '\r', '\n']);
            let end = end.unwrap_or(value.len());
            (&value[..end], end)
        }
    };
    let trimmed = word.trim();
    let meant = match expected {
        "a boolean" => match trimmed.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => "true",
            "false" | "no" | "off" | "n" => "false",
            _ => return None,
        },
        "f32" | "f64" => trimmed.parse::<f64>().ok().map(|_| trimmed)?,
        "u8" | "u16" | "u32" | "u64" | "usize" | "i8" | "i16" | "i32" | "i64" | "isize" => {
            trimmed.parse::<i128>().ok().map(|_| trimmed)?
        }
        _ => return None,
    };
    // Pad to the old width, so that later positions stay correct.
    let meant = format!("{meant:<length$}");
    // Unchanged text would fail again, forever.
    let relaxed = format!("{}{meant}{}", &text[..begin], &value[length..]);
    (relaxed != text).then_some(relaxed)
}

/// The byte offset of a position.
fn byte_of(text: &str, at: Position) -> Option<usize> {
    let mut begin = 0;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        if number == at.line {
            let (offset, _) = line.char_indices().nth(at.column - 1)?;
            return Some(begin + offset);
        }
        begin += line.len();
    }
    None
}
