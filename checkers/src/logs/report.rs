//! Reads the report of a sanitizer or of Go's race detector: what kind of error it is, and in which function.
//!
//! The result goes into a signature, so it has no address, line number or thread. The function is the topmost one of
//! the product. Frames of the sanitizer, of the C library and of Go's standard library are skipped, since a `memcpy`
//! or a map is never the culprit. A race has two stacks, and either access may come first, so both count.

use std::{collections::BTreeSet, sync::LazyLock};

use regex::Regex;

use super::patterns::{DATA_RACE, SANITIZER};
use crate::words;

/// A report that has not ended after this many lines is cut off there.
const MAX_LINES: usize = 400;
/// The lines of each stack that a witness shows.
const SHOWN_LINES_PER_STACK: usize = 12;
/// Enough words to distinguish the errors of UndefinedBehaviorSanitizer.
const ERROR_WORDS: usize = 6;
const RACE: &str = "data race";
const RACE_END: &str = "==================";
const SUMMARY: &str = "SUMMARY: ";
const UNDEFINED_BEHAVIOUR: &str = ": runtime error: ";
/// Parts of the frames that belong to a sanitizer or to the C library.
const NOT_OF_PRODUCT: [&str; 10] = [
    "libsanitizer/",
    "compiler-rt/",
    "/sysdeps/",
    "/usr/include/",
    "san.so",
    "libc.so",
    " __interceptor_",
    " __asan_",
    " __sanitizer",
    " __libc_",
];

/// `#1 0x556c in store_copy /src/store.c:6`. ThreadSanitizer leaves out the address.
static C_FRAME: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"#[0-9]+ (?:0x[0-9a-f]+ in )?([A-Za-z_][A-Za-z0-9_:~]*)(.*)").ok()
});
static SOURCE_LINE: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\.[a-z]+:[0-9]+").ok());

pub(super) struct SanitizerReport {
    /// Such as `heap-use-after-free in store_copy`. `None` if the report names no place.
    pub detail: Option<String>,
    /// The first lines of the stacks that the detail comes from.
    pub shown: Vec<String>,
    pub length_bytes: usize,
}

pub(super) fn is_report(kind: &str) -> bool {
    [DATA_RACE, SANITIZER].contains(&kind)
}

impl SanitizerReport {
    /// `log` begins with a line that matches the pattern `kind`.
    pub fn read(kind: &str, log: &[u8]) -> Self {
        let (lines, length_bytes) = lines_of_report(kind, log);
        let headline = lines.first().map_or("", String::as_str);
        let error = error_in(kind, headline);
        let top_function = if kind == DATA_RACE {
            top_go_function
        } else {
            top_c_function
        };
        let sections: Vec<&[String]> = lines.split(String::is_empty).collect();
        // The stack of a leak follows an empty line. Any further stacks show where memory or a thread came from.
        let stack_count = if error == RACE {
            2
        } else {
            let has_function = |section: &&[String]| top_function(section).is_some();
            sections.iter().position(has_function).unwrap_or(0) + 1
        };
        let stacks = &sections[..stack_count.min(sections.len())];
        let mut places: BTreeSet<&str> = stacks
            .iter()
            .filter_map(|stack| top_function(stack))
            .collect();
        if places.is_empty() {
            places.extend(file_of_undefined_behaviour(headline));
        }
        let places = Vec::from_iter(places).join(" and ");
        let shown = stacks
            .iter()
            .flat_map(|stack| stack.iter().take(SHOWN_LINES_PER_STACK));
        Self {
            detail: (!places.is_empty()).then(|| format!("{error} in {places}")),
            shown: shown.cloned().collect(),
            length_bytes,
        }
    }
}

/// The report's lines without their indentation, and its length in the log.
fn lines_of_report(kind: &str, log: &[u8]) -> (Vec<String>, usize) {
    let (mut lines, mut length_bytes) = (Vec::<String>::new(), 0);
    for bytes in log.split_inclusive(|byte| *byte == b'\n').take(MAX_LINES) {
        let line = words::excerpt(bytes);
        let is_last = match kind {
            DATA_RACE => line.contains(RACE_END),
            _ => line.contains(SUMMARY),
        };
        let is_foreign = |headline: &String| !is_last && !continues(headline, &line);
        if lines.first().is_some_and(is_foreign) {
            break;
        }
        lines.push(line);
        length_bytes += bytes.len();
        if is_last {
            break;
        }
    }
    (lines, length_bytes)
}

/// Whether the line can belong to the report with this first line. A report may lack its last line: that of undefined
/// behaviour usually has none, and a process can be killed while it writes.
fn continues(headline: &str, line: &str) -> bool {
    if headline.contains(UNDEFINED_BEHAVIOUR) {
        return line.is_empty() || line.starts_with('#');
    }
    let starts_other = ["Sanitizer: ", "WARNING: DATA RACE", UNDEFINED_BEHAVIOUR];
    !starts_other.iter().any(|part| line.contains(part))
}

/// The words of the first line that name the error, without numbers and types.
fn error_in(kind: &str, headline: &str) -> String {
    if kind == DATA_RACE {
        return RACE.to_owned();
    }
    let mut starts = [UNDEFINED_BEHAVIOUR, "Sanitizer: "].into_iter();
    let message = starts.find_map(|start| Some(headline.split_once(start)?.1));
    let clause = message.and_then(|message| message.split([':', '(', '\'', ',']).next());
    let words = clause.unwrap_or_default().split_whitespace();
    let stable = words
        .take_while(|word| *word != "on")
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()));
    Vec::from_iter(stable.take(ERROR_WORDS)).join(" ")
}

/// A frame with a source line is preferred, because the distribution's libraries have none. The name ends before a
/// suffix of the optimizer, such as `.isra.0`.
fn top_c_function(stack: &[String]) -> Option<&str> {
    let (frame, source_line) = (C_FRAME.as_ref()?, SOURCE_LINE.as_ref()?);
    let of_product = stack
        .iter()
        .filter(|line| !NOT_OF_PRODUCT.iter().any(|part| line.contains(part)));
    let mut frames = of_product.filter_map(|line| frame.captures(line));
    let first = frames.clone().next();
    let with_source = frames.find(|frame| source_line.is_match(&frame[2]));
    Some(with_source.or(first)?.get(1)?.as_str())
}

/// The name is shortened to its package, as in `app.(*App).run`, since the path has the module's major version.
fn top_go_function(stack: &[String]) -> Option<&str> {
    let mut names = stack.iter().filter_map(|line| line.strip_suffix("()"));
    // Only the paths of modules begin with a domain.
    let is_of_module = |name: &&str| match name.split_once('/') {
        Some((first_element, _)) => first_element.contains('.'),
        None => name.starts_with("main."),
    };
    let of_module = names.clone().find(is_of_module);
    let name = of_module.or_else(|| names.find(|name| !name.starts_with("runtime.")))?;
    let without_type_arguments = name.split('[').next()?;
    without_type_arguments.rsplit('/').next()
}

/// `store.c` of `src/store.c:7:40: runtime error: …`, for a report without a stack.
fn file_of_undefined_behaviour(headline: &str) -> Option<&str> {
    let (place, _) = headline.split_once(UNDEFINED_BEHAVIOUR)?;
    place.split(':').next()?.rsplit('/').next()
}
