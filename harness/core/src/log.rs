//! Reads the system's logs: the time of each line, and the error with which a process gave up.
//!
//! - A line without a time stamp belongs to the one before it, as a stack trace does.
//! - A node's clock is corrected by its measured offset before times are compared.

mod last_error;
mod template;

pub use self::{last_error::last_error, template::error_template};
use crate::{
    meta::{Meta, NodeMeta},
    text::{abridge, stamp_in, without_colours},
};

/// Characters of one line that are searched and shown.
pub const LINE_CHARS: usize = 320;
/// How far a time stamp may be from the event that it describes. Many logs have whole seconds.
pub const MARGIN_NS: u64 = 1_500_000_000;
/// Bytes of one file that are searched, from its end.
pub const SCAN_BYTES: usize = 64 * 1024 * 1024;
/// Lower-case substrings that indicate a crash.
const ALARMS: [&str; 8] = [
    "panic:",
    "assertion",
    "fatal error",
    "sanitizer:",
    "runtime error:",
    "segmentation fault",
    "sigsegv",
    "sigabrt",
];
/// How logs mark the message with which a program ends.
const FATAL_LEVELS: [&str; 4] = ["level=fatal", r#""level":"fatal""#, "|emer|", "[ftl]"];

/// How a node's time stamps become times of the run.
#[derive(Clone, Copy, Debug)]
pub struct LogClock {
    /// Nanoseconds since 1970 when the run started, on the controller.
    pub started_wall_ns: u64,
    /// The node's clock minus the controller's.
    pub offset_ns: i64,
}

impl LogClock {
    pub fn of(meta: &Meta, node: &NodeMeta) -> Self {
        Self {
            started_wall_ns: meta.started_wall_ns,
            offset_ns: node.clock_offset_ns.unwrap_or_default(),
        }
    }

    /// Nanoseconds since the run started; negative before it.
    #[must_use]
    pub fn of_run(self, node_wall_ns: u64) -> i64 {
        let difference = i128::from(node_wall_ns)
            - i128::from(self.started_wall_ns)
            - i128::from(self.offset_ns);
        i64::try_from(difference).unwrap_or(if difference < 0 { i64::MIN } else { i64::MAX })
    }
}

#[non_exhaustive]
pub struct ScannedLine<'a> {
    pub bytes: &'a [u8],
    pub at_ns: Option<i64>,
    pub stamped: bool,
}

impl ScannedLine<'_> {
    /// Whether its beginning has one of these lower-case parts, in any case.
    pub fn has_any(&self, parts: &[&str]) -> bool {
        let head = &self.bytes[..self.bytes.len().min(LINE_CHARS)];
        parts
            .iter()
            .any(|part| contains_ignoring_case(head, part.as_bytes()))
    }

    pub fn is_alarming(&self) -> bool {
        self.has_any(&ALARMS)
    }

    /// Whether it indicates a crash, or is the message with which a program gives up.
    pub fn is_fatal(&self) -> bool {
        self.is_alarming() || self.has_any(&FATAL_LEVELS)
    }
}

/// The lines of a log's end, with their times.
pub fn scan(bytes: &[u8], clock: LogClock) -> Vec<ScannedLine<'_>> {
    let mut at_ns = None;
    let lines = tail(bytes).0.split(|byte| *byte == b'\n');
    lines
        .map(|line| {
            let stamp = stamp_in(line).map(|stamp| clock.of_run(stamp));
            at_ns = stamp.or(at_ns);
            ScannedLine {
                bytes: line,
                at_ns,
                stamped: stamp.is_some(),
            }
        })
        .collect()
}

/// The end of a log that is searched, and whether the log is longer.
pub fn tail(bytes: &[u8]) -> (&[u8], bool) {
    let trimmed = bytes.trim_ascii_end();
    match trimmed.len().checked_sub(SCAN_BYTES) {
        Some(start) if start > 0 => (&trimmed[start..], true),
        _ => (trimmed, false),
    }
}

fn contains_ignoring_case(text: &[u8], lower: &[u8]) -> bool {
    text.windows(lower.len())
        .any(|window| window.eq_ignore_ascii_case(lower))
}

/// The line without a leading `time=…`, which has no space. Of a line of JSON, its message and error.
pub fn message(bytes: &[u8]) -> String {
    let shown = |text: &str| abridge(&without_colours(text), LINE_CHARS);
    if let Ok(fields) = serde_json::from_slice::<serde_json::Value>(bytes)
        && let (Some(message), Some(error)) = (fields["msg"].as_str(), fields["error"].as_str())
    {
        return shown(&format!("{message}: {error}"));
    }
    let line = String::from_utf8_lossy(bytes);
    let rest = line.strip_prefix("time=").and_then(|it| it.split_once(' '));
    shown(rest.map_or(&*line, |(_, rest)| rest))
}
