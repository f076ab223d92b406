//! Excerpts of the system's logs: lines around faults and witnesses, and lines that indicate a crash.
//!
//! Rules:
//! - logs are never shown in full, and each omission is marked;
//! - a line without a time stamp belongs to the one before it, as a stack trace does;
//! - a node's clock is corrected by its measured offset before times are compared.

use std::collections::BTreeMap;

pub use harness_core::log::LogClock;
use harness_core::{
    log::{LINE_CHARS, SCAN_BYTES, ScannedLine, scan, tail},
    verdict::LogText,
};

use crate::{number, text};

/// Lines that are taken around one moment.
const LINES_PER_EVENT: usize = 6;
/// How long before a moment lines are taken.
const BEFORE_NS: u64 = 300 * number::NS_PER_MS;
/// How long after a moment lines are taken.
const AFTER_NS: u64 = 1_500 * number::NS_PER_MS;
/// Maximum number of lines that indicate a crash, from anywhere in the file.
const ALARM_LINES: usize = 20;
/// Lines that follow an alarm and are taken with it.
const AFTER_ALARM_LINES: usize = 6;
/// Lines of one file, at most.
const FILE_LINES: usize = 120;

/// An event around which log lines are shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogAnchor {
    /// Nanoseconds since the run started.
    pub at_ns: u64,
    /// Example: `fault 2 observed`.
    pub what: String,
    /// Anchor of the fault or witness.
    pub anchor: String,
}

/// A line of an excerpt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExcerptLine {
    /// That many lines are left out here.
    LeftOut(u64),
    /// The event to which the following lines belong.
    Mark(LogAnchor),
    /// A line of the log.
    Text {
        /// When it was written, since the run started; None if it has no time stamp.
        at: Option<String>,
        text: String,
        /// Whether it indicates a crash.
        alarm: bool,
    },
}

/// Lines of one log file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    /// Its path under the run's folder.
    pub path: String,
    pub size: String,
    /// The lines, in order.
    pub lines: Vec<ExcerptLine>,
    /// Why the excerpt is empty or incomplete.
    pub remark: Option<String>,
}

/// Selects the relevant lines of one log.
pub fn excerpt(log: &LogText<'_>, clock: LogClock, moments: &[LogAnchor]) -> Excerpt {
    let (lines, (_, cut)) = (scan(log.bytes, clock), tail(log.bytes));
    let mut chosen: BTreeMap<usize, bool> = BTreeMap::new();
    choose_alarms(&lines, &mut chosen);
    let marks = choose_around(&lines, moments, &mut chosen);
    let has_stamps = lines.iter().any(|line| line.stamped);
    let mut remarks = Vec::new();
    if cut {
        remarks.push(format!(
            "only its last {} were searched",
            number::bytes(SCAN_BYTES as u64)
        ));
    }
    if !has_stamps && !log.bytes.is_empty() {
        remarks.push("no recognised timestamps, so only crash messages are shown".to_owned());
    }
    if chosen.is_empty() {
        remarks.push("nothing was written around faults or witnesses".to_owned());
    }
    Excerpt {
        path: format!(
            "logs/{}/{}",
            text::clip(log.node, 40),
            text::clip(log.path, 120)
        ),
        size: number::bytes(log.bytes.len() as u64),
        lines: assemble(&lines, &chosen, &marks),
        remark: (!remarks.is_empty()).then(|| remarks.join("; ")),
    }
}

fn choose_alarms(lines: &[ScannedLine<'_>], chosen: &mut BTreeMap<usize, bool>) {
    let indices = (0..lines.len()).filter(|index| lines[*index].is_alarming());
    for index in indices.take(ALARM_LINES) {
        chosen.insert(index, true);
        for next in index + 1..(index + 1 + AFTER_ALARM_LINES).min(lines.len()) {
            chosen.entry(next).or_insert(false);
        }
    }
}

/// Selects the lines around each event. Returns the events, keyed by their first line.
fn choose_around(
    lines: &[ScannedLine<'_>],
    moments: &[LogAnchor],
    chosen: &mut BTreeMap<usize, bool>,
) -> BTreeMap<usize, Vec<LogAnchor>> {
    let mut marks: BTreeMap<usize, Vec<LogAnchor>> = BTreeMap::new();
    for moment in moments {
        if chosen.len() >= FILE_LINES {
            break;
        }
        let Ok(at) = i64::try_from(moment.at_ns) else {
            continue;
        };
        let first = at.saturating_sub(BEFORE_NS as i64);
        let last = at.saturating_add(AFTER_NS as i64);
        let start = lines.partition_point(|line| line.at_ns.is_none_or(|time| time < first));
        let around = (start..lines.len())
            .take_while(|index| lines[*index].at_ns.is_some_and(|time| time <= last))
            .take(LINES_PER_EVENT);
        for index in around {
            if index == start {
                marks.entry(index).or_default().push(moment.clone());
            }
            chosen.entry(index).or_insert(false);
        }
    }
    marks
}

fn assemble(
    lines: &[ScannedLine<'_>],
    chosen: &BTreeMap<usize, bool>,
    marks: &BTreeMap<usize, Vec<LogAnchor>>,
) -> Vec<ExcerptLine> {
    let mut shown = Vec::new();
    let mut next = 0;
    for (index, alarm) in chosen {
        if *index > next {
            shown.push(ExcerptLine::LeftOut((*index - next) as u64));
        }
        next = index + 1;
        for moment in marks.get(index).into_iter().flatten() {
            shown.push(ExcerptLine::Mark(moment.clone()));
        }
        let line = &lines[*index];
        shown.push(ExcerptLine::Text {
            at: line
                .at_ns
                .filter(|_| line.stamped)
                .map(number::instant_signed),
            text: text::clip(&String::from_utf8_lossy(line.bytes), LINE_CHARS),
            alarm: *alarm,
        });
    }
    if !chosen.is_empty() && next < lines.len() {
        shown.push(ExcerptLine::LeftOut((lines.len() - next) as u64));
    }
    shown
}
