//! The end of a process's log, for the message of an error.

use harness_core::{facts::quote_log, text::without_colours};
use harness_lab::{Exec, Node};

use super::Supervised;

/// Lines of the log that go into an error message.
const QUOTED_LINES: usize = 5;
/// Lines of the log that are read. The text on usage of a server can have several hundred.
const READ_LINES: usize = 1000;

impl Supervised {
    pub(in crate::systems) async fn log_tail(&self, node: &Node) -> String {
        let log = self.log_file();
        let tail = format!("tail -n {READ_LINES} {} 2>/dev/null", log.display());
        let text = match node.transport.exec(Exec::shell(tail)).await {
            Ok(output) => output.stdout_text(),
            Err(error) => return format!("its log could not be read: {error}"),
        };
        let text = without_colours(&text);
        let quoted: Vec<String> = last_words(&text)
            .iter()
            .map(|line| format!("{line:?}"))
            .collect();
        if quoted.is_empty() {
            quote_log("\"\"")
        } else {
            quote_log(&quoted.join(", "))
        }
    }
}

/// The last lines of the log. A program that refuses its arguments prints its usage, with the reason before or after
/// it, so a text on usage is left out but for the last line.
fn last_words(log: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = log.trim().lines().collect();
    let begins_usage = |line: &&str| {
        let word = line.split([' ', ':']).next().unwrap_or_default();
        word.eq_ignore_ascii_case("usage")
    };
    if let Some(start) = lines.iter().rposition(begins_usage)
        && start + QUOTED_LINES < lines.len()
    {
        lines.splice(start..lines.len() - 1, ["…"]);
    }
    lines.split_off(lines.len().saturating_sub(QUOTED_LINES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_quoted_in_place_of_a_text_on_usage() {
        let flags = "  --one\n  --two\n  --three\n  --four\n  --five\n";
        for (log, expected) in [
            ("1\n2\n3\n4\n5\n6\n".to_owned(), "2|3|4|5|6"),
            (
                format!("flag provided but not defined: -x\nUsage:\n{flags}"),
                "flag provided but not defined: -x|…|  --five",
            ),
            (
                format!("usage: server [-h]\n{flags}error: no such flag\n"),
                "…|error: no such flag",
            ),
            (String::new(), ""),
        ] {
            assert_eq!(last_words(&log).join("|"), expected);
        }
    }
}
