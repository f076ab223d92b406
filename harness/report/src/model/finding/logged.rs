//! What the lines around a logged error add to its step: its time, and the exception of its stack trace.

use harness_core::{
    internal::{Effect, Effects},
    log::{LogClock, message},
    text::stamp_in,
    verdict::LogText,
};

use super::{FindingInput, ShownWitness};
use crate::{number::NS_PER_S, text};

/// How many lines away the time of a line, or the head of a stack trace, is looked for.
const WITHIN_LINES: usize = 200;
/// How a Java class that can be thrown ends.
const THROWABLES: [&str; 3] = ["Exception", "Error", "Throwable"];
const CAUSED_BY: &str = "Caused by: ";

/// The line of a witness of the checker `logs`.
#[derive(Default)]
pub(super) struct LoggedError {
    /// The latest time at which it can have been written, so that each fault that may have caused it comes before it.
    pub at_ns: Option<u64>,
    is_time_exact: bool,
    /// The exception in the next line.
    exception: Option<String>,
}

impl LoggedError {
    /// What its step says after the line itself.
    pub fn further_sentences(&self) -> String {
        let mut sentences = String::new();
        if let Some(exception) = &self.exception {
            sentences += &text::full_stop(format!(" The exception: {exception}"));
        }
        if self.at_ns.is_some() && !self.is_time_exact {
            sentences += " The line may be older, as its log gives no exact time.";
        }
        sentences
    }
}

impl FindingInput<'_> {
    /// `None` if the witness is no line of a log, or if that log is gone.
    pub(super) fn logged_error(&self, proof: ShownWitness<'_>) -> Option<LoggedError> {
        let (node, path) = (self.only_node(proof)?, proof.facts.file.as_deref()?);
        let mut logs = self.input.logs.iter();
        let log = logs.find(|log| log.node == node.name && log.path == path)?;
        let earlier_count = proof.facts.line_number?.checked_sub(1)?;
        let onward: Vec<&[u8]> = lines(log).skip(earlier_count).take(WITHIN_LINES).collect();

        let stamp_ns = onward.iter().find_map(|line| stamp_in(line));
        let has_whole_seconds = stamp_ns.is_some_and(|ns| ns.is_multiple_of(NS_PER_S));
        let margin_ns = if has_whole_seconds { NS_PER_S - 1 } else { 0 };
        let mut faults = self.input.faults.iter();
        let is_clock_wrong = faults.any(|fault| {
            Effects::of(&fault.kind).has(Effect::ShiftsClock) && fault.nodes.contains(&node.name)
        });
        let clock = LogClock::of(self.input.meta, node);
        let at_ns = stamp_ns.map(|ns| clock.of_run(ns.saturating_add(margin_ns)));
        let next_line = onward.get(1).map(|line| message(line));
        Some(LoggedError {
            // A line from the forming of the cluster stands at the start of the run. The time 0 would mean no time.
            at_ns: at_ns
                .filter(|_| !is_clock_wrong)
                .map(|ns| ns.max(1).unsigned_abs()),
            is_time_exact: stamp_in(onward.first()?).is_some() && !has_whole_seconds,
            exception: next_line.filter(|line| is_exception(line)),
        })
    }

    /// The last error of a Java program is the innermost cause of an exception. This puts that exception before it.
    pub(super) fn with_exception(&self, node: &str, error: String) -> String {
        if !error.starts_with(CAUSED_BY) {
            return error;
        }
        let mut logs = self.input.logs.iter().filter(|log| log.node == node);
        let exception = logs.find_map(|log| {
            let from_cause = lines(log)
                .rev()
                .map(message)
                .skip_while(|line| *line != error);
            from_cause
                .take(WITHIN_LINES)
                .find(|line| is_exception(line))
        });
        match exception {
            Some(exception) => format!("{} {error}", text::full_stop(exception)),
            None => error,
        }
    }
}

fn lines<'a>(log: &LogText<'a>) -> impl DoubleEndedIterator<Item = &'a [u8]> + use<'a> {
    log.bytes.split(|byte| *byte == b'\n')
}

/// Whether the line is the head of a Java stack trace, such as `java.io.IOException: No space left on device`.
fn is_exception(line: &str) -> bool {
    let class = line.split(':').next().unwrap_or_default().trim_end();
    class.contains('.')
        && !class.contains(char::is_whitespace)
        && THROWABLES.iter().any(|ending| class.ends_with(ending))
}
