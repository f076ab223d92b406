//! What stays the same of an error from run to run. It becomes part of a signature's id.

use crate::meta::NodeMeta;

/// A chain of errors ends with its cause, so a template has the last words.
const TEMPLATE_WORDS: usize = 16;
/// A date and a time are among this many first words of a line.
const STAMP_WITHIN_WORDS: usize = 6;
const VARIES: &str = "…";

/// The last words of the message, without its time stamp, numbers, paths and names of nodes. `None` if nothing is left.
pub fn error_template(message: &str, nodes: &[NodeMeta]) -> Option<String> {
    let is_separator = |letter: char| letter.is_whitespace() || "\"\\|,{}".contains(letter);
    let words = Vec::from_iter(message.split(is_separator).filter(|word| !word.is_empty()));
    // A date may have the name of a day or a month, which has no digit.
    let mut first_words = words.iter().take(STAMP_WITHIN_WORDS);
    let start = first_words
        .position(|word| is_time(word))
        .map_or(0, |at| at + 1);
    let varies = |word: &str| {
        let name = word.trim_matches(|letter: char| !letter.is_alphanumeric());
        word.contains(|letter: char| letter.is_ascii_digit() || letter == '/')
            || nodes.iter().any(|node| node.name == name)
    };
    let masked = words[start..]
        .iter()
        .map(|word| if varies(word) { VARIES } else { *word });
    let mut template = Vec::from_iter(masked);
    template.dedup_by(|word, previous| *word == VARIES && *previous == VARIES);
    let last_words = &template[template.len().saturating_sub(TEMPLATE_WORDS)..];
    let first_fixed = last_words.iter().position(|word| *word != VARIES)?;
    Some(last_words[first_fixed..].join(" "))
}

/// Whether the word has a time of day, such as `04:14:11`.
fn is_time(word: &str) -> bool {
    word.as_bytes().windows(5).any(|part| {
        matches!(part, [before, b':', b'0'..=b'5', b'0'..=b'9', b':'] if before.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_keeps_the_cause_and_drops_what_varies() {
        let nodes = [NodeMeta {
            name: "alpha".to_owned(),
            ..NodeMeta::default()
        }];
        for (message, expected) in [
            (
                "Error: database is locked",
                Some("Error: database is locked"),
            ),
            (
                "Error: dial tcp 10.0.0.1:9001 10.0.0.2:9001: no route to \"alpha\"",
                Some("Error: dial tcp … no route to …"),
            ),
            (
                "7:M 01 Jan 2027 12:00:00.250 # Fatal error loading /data/dump.rdb",
                Some("# Fatal error loading …"),
            ),
            (
                "2027-01-01T12:00:00Z|00005|raft|ERR|no such cluster",
                Some("raft ERR no such cluster"),
            ),
            (
                "Error: Daemon stopped with error: Daemon failed to start: Failed to initialize the trust store: Failed to load \"/srv/a.yaml\": Found empty certificate",
                Some(
                    "to start: Failed to initialize the trust store: Failed to load … : Found empty certificate",
                ),
            ),
            ("12 /tmp", None),
        ] {
            assert_eq!(error_template(message, &nodes).as_deref(), expected);
        }
    }
}
