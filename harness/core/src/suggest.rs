//! "Did you mean": the word nearest to one that does not exist.

/// A word is suggested up to this many edits away.
const MAX_EDITS: usize = 2;
/// Maximum UTF-8 length of a character, used to rule out words by byte length.
const MAX_CHAR_BYTES: usize = 4;

/// The nearest of the words, if one is near: within `MAX_EDITS`, and nearer than replacing half of what was
/// typed.
pub fn nearest<'a>(typed: &str, words: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    words
        .into_iter()
        .filter(|word| word.len().abs_diff(typed.len()) <= MAX_EDITS * MAX_CHAR_BYTES)
        .map(|word| (edits(typed, word), word))
        .filter(|(edits, _)| *edits <= MAX_EDITS && edits * 2 < typed.chars().count())
        .min_by_key(|(edits, _)| *edits)
        .map(|(_, word)| word)
}

/// Insertions, removals, replacements and swaps of neighbours that turn one word into the other
/// (optimal string alignment distance).
fn edits(from: &str, to: &str) -> usize {
    strsim::osa_distance(&from.to_lowercase(), &to.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_words_are_found_and_far_ones_are_not() {
        let words = ["partition", "kill", "stop", "pause", "op-timeout"];
        for (typed, expected) in [
            ("partitoin", Some("partition")),
            ("Partition", Some("partition")),
            ("partitions", Some("partition")),
            ("kil", Some("kill")),
            ("puase", Some("pause")),
            ("OP_TIMEOUT", Some("op-timeout")),
            ("opTimeout", Some("op-timeout")),
            ("clock", None),
            ("x", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, words), expected, "{typed}");
        }
    }

    #[test]
    fn edits_are_counted() {
        for (from, to, expected) in [
            ("", "", 0),
            ("ab", "ba", 1),
            ("abc", "", 3),
            ("kitten", "sitting", 3),
        ] {
            assert_eq!(edits(from, to), expected, "{from} {to}");
        }
    }
}
