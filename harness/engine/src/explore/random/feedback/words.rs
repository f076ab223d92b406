//! Picks the words from a run's log lines and file names that the next run will have too.

use std::{collections::BTreeSet, ops::RangeInclusive};

use harness_core::trigger::FILE_POINT;
use harness_run::coverage::Coverage;

/// The length of a phrase that a trigger waits for. A shorter phrase would match unrelated lines.
const PHRASE_CHARS: RangeInclusive<usize> = 12..=80;

/// The classes of the files that several nodes wrote. A name that only one node used may be random.
pub fn file_classes(coverage: &Coverage) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut classes = BTreeSet::new();
    for entered in &coverage.entered {
        let is_repeated = !seen.insert(&entered.name);
        if is_repeated && let Some(class) = class_of_written_file(&entered.name) {
            classes.insert(class.to_owned());
        }
    }
    classes
}

/// The class of a file is the longest word in its name: `snapshot` for `tmp-snapshot-1-2.meta`. `None` if the point
/// is not a write to a file, or if the file is hidden.
fn class_of_written_file(point: &str) -> Option<&str> {
    let path = point.strip_prefix(FILE_POINT)?.strip_prefix("write:")?;
    let name = path.rsplit('/').next()?;
    if name.starts_with('.') {
        return None;
    }
    name.split(|letter: char| !letter.is_ascii_lowercase())
        .filter(|word| word.len() > 1 && *word != "tmp")
        .max_by_key(|word| word.len())
}

/// The first run of several plain words in a log line that is long enough to wait for.
pub fn phrase(line: &str) -> Option<&str> {
    let is_punctuation = |letter: char| !letter.is_ascii_alphanumeric() && letter != ' ';
    line.split(is_punctuation)
        .flat_map(without_names)
        .find(|words| PHRASE_CHARS.contains(&words.len()) && words.contains(' '))
}

/// Splits the text at each word that has a digit, and drops those words. Such a word is a name or an id, so its
/// letters may differ in the next run as well.
fn without_names(text: &str) -> impl Iterator<Item = &str> {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let is_in_word = |letter: char| letter != ' ';
    let digits = text.matches(is_digit).count();
    text.split(is_digit)
        .enumerate()
        .map(move |(index, mut part)| {
            let (follows_digit, precedes_digit) = (index > 0, index < digits);
            if follows_digit {
                part = part.trim_start_matches(is_in_word);
            }
            if precedes_digit {
                part = part.trim_end_matches(is_in_word);
            }
            part.trim()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_of_files_leave_out_random_and_hidden_names() {
        let shared = [
            "write:N/tmp-image-N-N.meta",
            "write:wal/N.log",
            "write:.probe",
            "sync:folder",
        ];
        let entered = [&shared[..], &shared, &["write:tmp-xyzzy"]]
            .concat()
            .into_iter()
            .map(|name| harness_run::coverage::Entered {
                node: String::new(),
                name: format!("io={name}"),
                at_ns: Vec::new(),
                process: None,
            });
        let coverage = Coverage {
            entered: entered.collect(),
            ..Coverage::default()
        };
        assert_eq!(Vec::from_iter(file_classes(&coverage)), ["image", "log"]);
    }

    #[test]
    fn a_phrase_has_no_numbers_and_names() {
        let line = |n| {
            format!(
                "time=\"2026-12-2{n}T10:00:00Z\" level=error msg=\"Failed to reach n{n}\" id=ab{n}f"
            )
        };
        assert_eq!(phrase(&line(1)), Some("Failed to reach"));
        assert_eq!(phrase("3fe was removed by dae41"), Some("was removed by"));
        assert_eq!(phrase("a.*(b|c) $HOME, 12"), None);
    }
}
