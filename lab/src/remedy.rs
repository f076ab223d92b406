//! Formats an error with all its causes, followed by its remedy.
//!
//! A message with a remedy ends in ` (remedy: …)`. Appending its `source` would leave the remedy in the
//! middle, so this module splits it off.

use std::error::Error;

const PREFIX: &str = " (remedy: ";

/// Returns the message with all distinct causes, and the first remedy.
pub fn split(error: &dyn Error) -> (String, Option<String>) {
    let (mut text, mut remedy) = split_text(&error.to_string());
    let mut source = error.source();
    while let Some(cause) = source {
        let (cause_text, another) = split_text(&cause.to_string());
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        remedy = remedy.or(another);
        source = cause.source();
    }
    (text, remedy)
}

/// The same as one text, the remedy last.
pub fn chain(error: &dyn Error) -> String {
    match split(error) {
        (text, None) => text,
        (text, Some(remedy)) => format!("{text}{PREFIX}{remedy})"),
    }
}

/// Splits one message into text and remedy. The remedy may contain balanced parentheses.
pub(crate) fn split_text(text: &str) -> (String, Option<String>) {
    let Some((before, rest)) = text.split_once(PREFIX) else {
        return (text.to_owned(), None);
    };
    let mut open = 1_usize;
    let end = rest.char_indices().find(|(_, letter)| {
        match letter {
            '(' => open += 1,
            ')' => open -= 1,
            _ => {}
        }
        open == 0
    });
    let (remedy, after) = end.map_or((rest, ""), |(at, _)| (&rest[..at], &rest[at + 1..]));
    (format!("{before}{after}"), Some(remedy.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::io;

    use thiserror::Error;

    use super::*;

    #[derive(Debug, Error)]
    #[error("n1 is away (remedy: wait (or not)), still")]
    struct Away(#[source] io::Error);

    #[test]
    fn the_remedy_stands_after_every_cause() {
        let error = Away(io::Error::other("no route (remedy: another)"));
        let text = "n1 is away, still: no route".to_owned();
        assert_eq!(split(&error), (text, Some("wait (or not)".to_owned())));
        assert_eq!(
            chain(&error),
            "n1 is away, still: no route (remedy: wait (or not))"
        );
        let plain = io::Error::other("no");
        assert_eq!(chain(&plain), "no");
    }
}
