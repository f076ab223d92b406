//! Formats times, values and log text, and builds notes and witnesses.

use harness_core::{
    history::{History, Operation, Outcome},
    order::OrderBy,
    text::{abridge, without_colours},
    verdict::{CheckResult, NOTE_LIMIT, Note, Severity, Verdict, WITNESS_LIMIT, Witness},
};
use serde_json::Value;

/// The longest value that is shown, in characters.
pub(crate) const VALUE_LIMIT_CHARS: usize = 60;
/// The longest excerpt of a log line, in characters.
pub(crate) const EXCERPT_LIMIT_CHARS: usize = 240;
/// A character has at most four bytes.
const EXCERPT_LIMIT_BYTES: usize = EXCERPT_LIMIT_CHARS * 4;

/// Formats times in seconds, with enough decimals to distinguish them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeFormatter {
    decimals: usize,
}

impl TimeFormatter {
    /// Chooses the precision from the span of these times.
    pub(crate) fn spanning(times: impl IntoIterator<Item = u64>) -> Self {
        let (mut low, mut high) = (u64::MAX, 0);
        for time in times {
            low = low.min(time);
            high = high.max(time);
        }
        let decimals = match high.saturating_sub(low.min(high)) {
            500_000_000.. => 2,
            5_000_000.. => 3,
            50_000.. => 5,
            500.. => 7,
            _ => 9,
        };
        Self { decimals }
    }

    /// `12.40 s`.
    pub(crate) fn at(self, time_ns: u64) -> String {
        #[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
        let seconds = time_ns as f64 / 1e9;
        format!("{seconds:.*} s", self.decimals)
    }
}

/// `12.40 s`.
pub(crate) fn seconds(time_ns: u64) -> String {
    TimeFormatter { decimals: 2 }.at(time_ns)
}

/// A value as compact JSON, cut to a limit.
pub(crate) fn show(value: &Value) -> String {
    cut(&value.to_string(), VALUE_LIMIT_CHARS)
}

/// Truncates text to `limit` characters, ending in an ellipsis if it was longer.
pub(crate) fn cut(text: &str, limit: usize) -> String {
    if text.chars().nth(limit).is_none() {
        return text.to_owned();
    }
    let mut short: String = text.chars().take(limit.saturating_sub(1)).collect();
    short.push('…');
    short
}

/// Sanitizes a log line: removes colour codes, and is otherwise [`escaped`]. A long line ends at a word.
pub(crate) fn excerpt(line: &[u8]) -> String {
    /// A longer word is cut, since too little of the line would be left without it.
    const WORD_BYTES: usize = 40;
    let head = &line[..line.len().min(EXCERPT_LIMIT_BYTES)];
    let text = escaped(without_colours(&String::from_utf8_lossy(head)).as_bytes());
    let is_cut = text.chars().count() == EXCERPT_LIMIT_CHARS && text.ends_with('…');
    match text.rsplit_once(' ') {
        Some((words, part)) if is_cut && part.len() <= WORD_BYTES => format!("{words} …"),
        _ => text,
    }
}

/// Sanitizes an error message. A long one loses its middle, because the cause is at its end.
pub(crate) fn error_excerpt(message: &str) -> String {
    match message.chars().nth(EXCERPT_LIMIT_CHARS) {
        Some(_) => abridge(&without_colours(message), EXCERPT_LIMIT_CHARS),
        None => excerpt(message.as_bytes()),
    }
}

/// Escapes control characters, replaces invalid UTF-8, and truncates the line. Ids of signatures depend on the result.
pub(crate) fn escaped(line: &[u8]) -> String {
    let head = &line[..line.len().min(EXCERPT_LIMIT_BYTES)];
    let mut text = String::new();
    for character in String::from_utf8_lossy(head).trim().chars() {
        if character == '\t' {
            text.push(' ');
        } else if character.is_control() {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
    cut(&text, EXCERPT_LIMIT_CHARS)
}

/// `8,412`.
pub(crate) fn count(number: impl TryInto<u64>) -> String {
    let digits = number
        .try_into()
        .map_or_else(|_| "?".to_owned(), |number: u64| number.to_string());
    let mut shown = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position) % 3 == 0 {
            shown.push(',');
        }
        shown.push(digit);
    }
    shown
}

/// `1 read`, `2 reads`.
pub(crate) fn plural(number: usize, one: &str, many: &str) -> String {
    if number == 1 {
        format!("1 {one}")
    } else {
        format!("{} {many}", count(number))
    }
}

/// `2 lost, 1 stale`, without the kinds that did not occur.
pub(crate) fn tally(kinds: &[(usize, &str)]) -> String {
    let found = kinds.iter().filter(|(number, _)| *number > 0);
    list(found.map(|(number, kind)| format!("{} {kind}", count(*number))))
}

/// The first few items, with commas between them.
pub(crate) fn list(mut items: impl Iterator<Item = String>) -> String {
    const LISTED: usize = 10;
    let mut listed: Vec<String> = items.by_ref().take(LISTED).collect();
    listed.extend(items.next().map(|_| "…".to_owned()));
    listed.join(", ")
}

/// `3 on n1`, or `3` for a process without a node.
pub(crate) fn process(operation: &Operation) -> String {
    format!("{}{}", operation.process, on_node(operation))
}

/// ` on n3` or nothing.
pub(crate) fn on_node(operation: &Operation) -> String {
    operation
        .node
        .as_ref()
        .map_or_else(String::new, |node| format!(" on {node}"))
}

/// The completion time, or the invocation time if no completion was recorded.
pub(crate) fn end_ns(operation: &Operation) -> u64 {
    operation.completed_ns.unwrap_or(operation.invoked_ns)
}

/// The nodes of operations, each once, in order.
pub(crate) fn nodes_of<'a>(operations: impl IntoIterator<Item = &'a Operation>) -> Vec<String> {
    let nodes = operations
        .into_iter()
        .filter_map(|operation| operation.node.as_deref());
    let distinct = std::collections::BTreeSet::from_iter(nodes);
    distinct.into_iter().map(str::to_owned).collect()
}

pub(crate) fn note(kind: &str, severity: Severity, text: impl Into<String>) -> Note {
    Note {
        kind: kind.to_owned(),
        severity,
        text: text.into(),
    }
}

/// Adds a note with the counts of outcomes, for a history in which the checker found nothing to judge.
pub(crate) fn nothing_judged(result: &mut CheckResult, history: &History) {
    let outcomes = history.operations.iter().map(|operation| operation.outcome);
    let text = describe_outcomes(outcomes, history.event_count);
    let text = note(NOTHING_JUDGED, Severity::Error, text);
    result.notes.push(text);
}

/// The kind of the note that says why nothing was judged.
pub(crate) const NOTHING_JUDGED: &str = "nothing-judged";

/// Summarizes the outcomes of client operations. `events` counts all events, including the nemesis's.
pub(crate) fn describe_outcomes(outcomes: impl Iterator<Item = Outcome>, events: u64) -> String {
    let (mut ok, mut fail, mut info) = (0, 0, 0);
    for outcome in outcomes {
        *match outcome {
            Outcome::Ok => &mut ok,
            Outcome::Fail => &mut fail,
            Outcome::Info => &mut info,
        } += 1;
    }
    match (ok + fail + info, events) {
        (0, 0) => "the history is empty".to_owned(),
        (0, events) => format!("none of {} events is a client's", count(events)),
        (all, _) => format!(
            "of {} {} succeeded, {} failed, and {} had an unknown outcome",
            plural(all, "operation", "operations"),
            count(ok),
            count(fail),
            count(info)
        ),
    }
}

/// Reports operations with malformed values. They were not judged, so a valid result becomes unknown.
pub(crate) fn unreadable(
    result: &mut CheckResult,
    number: usize,
    first: &Operation,
    expected: &str,
) {
    let shown = if first.outcome == Outcome::Ok {
        &first.output
    } else {
        &first.input
    };
    let text = format!(
        "{} could not be judged: the {} of operation {} shows {}, which has the wrong type: expected {expected}",
        plural(number, "operation", "operations"),
        first.f,
        first.index,
        show(shown)
    );
    if result.verdict == Verdict::Unknown {
        result.summary.clone_from(&text);
    }
    left_out(result, "unreadable", text);
}

/// The result for a history with these malformed replies, if there are any and the rest depends on them.
pub(crate) fn undecidable<'a>(
    checker: &str,
    mut malformed: impl Iterator<Item = &'a Operation>,
    expected: &str,
) -> Option<CheckResult> {
    let first = malformed.next()?;
    let mut result = CheckResult::unknown(checker, "");
    unreadable(&mut result, 1 + malformed.count(), first, expected);
    Some(result)
}

/// Notes a part of the input that was not judged. A valid result becomes unknown.
pub(crate) fn left_out(result: &mut CheckResult, kind: &str, text: String) {
    if result.verdict == Verdict::Valid {
        result.verdict = Verdict::Unknown;
        result.summary.clone_from(&text);
    }
    result.note(kind, Severity::Error, text);
}

/// The value as an integer. Accepts `2.0`, since some JSON writers emit only floats.
pub(crate) fn whole(value: &Value) -> Option<i64> {
    /// 2^53: integers below this are exact in an `f64`.
    const LIMIT: f64 = 9_007_199_254_740_992.0;
    value.as_i64().or_else(|| {
        let number = value.as_f64()?;
        #[expect(clippy::cast_possible_truncation, reason = "a whole number below 2^53")]
        (number.fract() == 0.0 && number.abs() < LIMIT).then_some(number as i64)
    })
}

/// Puts the worst notes first and keeps notes and witnesses within their limits.
pub(crate) fn finish(mut result: CheckResult) -> CheckResult {
    result
        .notes
        .order_by_key(|note| std::cmp::Reverse(note.severity));
    if result.notes.len() > NOTE_LIMIT {
        let more = result.notes.len() - (NOTE_LIMIT - 1);
        result.notes.truncate(NOTE_LIMIT - 1);
        result.note(
            "more",
            Severity::Info,
            format!("and {} more notes", count(more)),
        );
    }
    result.witnesses.truncate(WITNESS_LIMIT);
    result
}

/// Witnesses that [`add_anomaly`] keeps.
const ANOMALIES_SHOWN: usize = 3;

/// Notes an anomaly, and gives the first few a witness.
pub(crate) fn add_anomaly(
    result: &mut CheckResult,
    kind: &str,
    title: &str,
    story: String,
    operations: &[&Operation],
) {
    result.note(kind, Severity::Error, &*story);
    if result.witnesses.len() < ANOMALIES_SHOWN {
        let shown = blame_last(kind, title, story, operations);
        result.witnesses.push(shown);
    }
}

/// A [`witness`] whose culprit is the last of the operations.
pub(crate) fn blame_last(kind: &str, title: &str, story: String, all: &[&Operation]) -> Witness {
    let culprit = all.last().map(|last| last.index);
    witness(kind, title, story, all, culprit.as_slice())
}

/// Builds a witness whose nodes and time span are those of the operations.
pub(crate) fn witness(
    kind: &str,
    title: &str,
    story: String,
    operations: &[&Operation],
    culprits: &[u64],
) -> Witness {
    Witness {
        kind: kind.to_owned(),
        title: title.to_owned(),
        story,
        operations: operations.iter().map(|operation| operation.index).collect(),
        culprits: culprits.to_vec(),
        edges: Vec::new(),
        nodes: nodes_of(operations.iter().copied()),
        start_ns: operations
            .iter()
            .map(|operation| operation.invoked_ns)
            .min()
            .unwrap_or(0),
        end_ns: operations
            .iter()
            .map(|operation| end_ns(operation))
            .max()
            .unwrap_or(0),
        explanation: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words() {
        assert_eq!(count(0_u64), "0");
        assert_eq!(count(8_412_u64), "8,412");
        assert_eq!(count(1_000_000_u64), "1,000,000");
        assert_eq!(
            TimeFormatter::spanning([12_400_000_000, 11_000_000_000]).at(12_400_000_000),
            "12.40 s"
        );
        assert_eq!(cut("abcdef", 4), "abc…");
        assert!(excerpt("retrying ".repeat(40).as_bytes()).ends_with("retrying …"));
        let line = b"a\x1b[31mred\x1b[2J\xff\r\n";
        assert_eq!(excerpt(line), "ared\\u{1b}[2J\u{fffd}");
        assert_eq!(escaped(line), "a\\u{1b}[31mred\\u{1b}[2J\u{fffd}");
    }
}
