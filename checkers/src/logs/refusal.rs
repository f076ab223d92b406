//! Finds the lines in which a node refuses a file that a fault damaged.

use harness_core::{fault::FaultRecord, text::stamp_in};

use super::patterns::{PATTERNS, SUPERVISOR_GAVE_UP, UNCAUGHT_EXCEPTION};
use crate::damage::NodeDamage;

/// Many logs have whole seconds.
const STAMP_PRECISION_NS: u64 = 1_000_000_000;
/// How many lines away the time of a line without one is looked for.
const STAMP_WITHIN_LINES: usize = 200;
/// Panics that the program did not raise in order to stop.
const UNMEANT_PANICS: [&str; 2] = ["runtime error", "panic serving"];

/// The fault that explains the error of this kind in the line at `start`. Damage excuses no assertion, fatal
/// signal or the like.
pub(super) fn cause<'a>(
    damage: &NodeDamage<'a>,
    kind: &str,
    log: &[u8],
    start: usize,
) -> Option<&'a FaultRecord> {
    let is_end = |byte: &u8| *byte == b'\n';
    let (before, onward) = (log[..start].rsplit(is_end), log[start..].split(is_end));
    let line = onward.clone().next()?;
    let can_refuse = match kind {
        "restart-failure" => true,
        // These are also the ways in which a program refuses to start.
        SUPERVISOR_GAVE_UP | UNCAUGHT_EXCEPTION => damage.has_refusal(),
        "panic" => {
            let line = String::from_utf8_lossy(line);
            damage.has_refusal() && !UNMEANT_PANICS.iter().any(|part| line.contains(part))
        }
        // An error that the system's description names.
        _ => PATTERNS.iter().all(|pattern| pattern.kind != kind),
    };
    // The line could be about that other failure.
    if !can_refuse || damage.has_own_failure() {
        return None;
    }
    let from_ns = stamp_in(line).or_else(|| before.take(STAMP_WITHIN_LINES).find_map(stamp_in));
    let to_ns = onward.take(STAMP_WITHIN_LINES).find_map(stamp_in);
    let to_ns = to_ns.map_or(u64::MAX, |ns| ns.saturating_add(STAMP_PRECISION_NS));
    damage.during(from_ns.unwrap_or(0), to_ns)
}
