//! Exceptions that mean a bug, in a program that has caught and logged them.

use super::patterns::UNCAUGHT_EXCEPTION;
use crate::words;

/// The kind of their warning.
pub const CAUGHT_EXCEPTION: &str = "caught-exception";

/// Whether a line of this kind only continues the report of a dead thread, whose line came just before it.
pub(super) fn continues_uncaught(kind: &str, kind_of_line_before: Option<&str>) -> bool {
    kind == CAUGHT_EXCEPTION && kind_of_line_before == Some(UNCAUGHT_EXCEPTION)
}

/// What distinguishes the exception in `line` from others: its words, and the top frame of a Java stack in `after`.
pub(super) fn identity(line: &[u8], after: &[u8]) -> String {
    let next_line = after.split(|byte| *byte == b'\n').next();
    let frame = next_line.filter(|line| line.trim_ascii_start().starts_with(b"at "));
    let words = words::excerpt(line).replace(|letter: char| letter.is_ascii_digit(), "");
    words + &words::excerpt(frame.unwrap_or_default())
}
