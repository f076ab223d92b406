//! Distinguishes the panics in the logs of a run by their messages.

/// Further panics share the witness of the last of these.
const MAX_DISTINCT: usize = 6;

/// The messages in the order of their first appearance.
#[derive(Default)]
pub(super) struct Panics(Vec<String>);

impl Panics {
    /// Adds the message in this line, unless it is known.
    pub fn position_of(&mut self, line: &[u8]) -> usize {
        let message = message_in(&String::from_utf8_lossy(line));
        if let Some(position) = self.0.iter().position(|known| *known == message) {
            return position;
        }
        if self.0.len() < MAX_DISTINCT {
            self.0.push(message);
        }
        self.0.len() - 1
    }
}

/// Leaves out the prefix of the logger, a stack in the same line, and the words that vary, such as addresses and paths.
fn message_in(line: &str) -> String {
    let from_panic = &line[line.find("panic").unwrap_or_default()..];
    let without_stack = from_panic.split("\\n").next().unwrap_or_default();
    let varies =
        |word: &str| word.contains(|letter: char| letter.is_ascii_digit() || letter == '/');
    let words = without_stack
        .split_whitespace()
        .filter(|word| !varies(word));
    Vec::from_iter(words).join(" ")
}
