//! The part of a trigger that names a phase of an operation and a delay, as in `join.done+0ms..2s`.

use std::fmt;

use harness_core::{
    length,
    meta::{Moment, OperationPhase},
};

/// Longest delay after an operation.
pub const MAX_DELAY_MS: u64 = 600_000;
/// Longest start time, duration or interval of a lane.
const MAX_TIME_HOURS: u64 = 24;

/// A phase of an operation, and the range that its delay is drawn from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PhaseTrigger {
    /// The operation's kind.
    pub f: String,
    pub moment: Moment,
    pub from_ms: u64,
    pub to_ms: u64,
}

impl PhaseTrigger {
    /// The planned form, with the drawn delay.
    pub(super) fn at(&self, delay_ms: u64) -> OperationPhase {
        OperationPhase {
            f: self.f.clone(),
            moment: self.moment,
            delay_ms,
        }
    }
}

pub(super) fn parse_phase(text: &str) -> Result<PhaseTrigger, String> {
    let (operation, delay) = match text.split_once('+') {
        Some((operation, delay)) => (operation, Some(delay)),
        None => (text, None),
    };
    let (f, moment) = match operation.strip_suffix(".done") {
        Some(f) => (f, Moment::Completed),
        None => (operation, Moment::Invoked),
    };
    let plain = |c: char| c.is_ascii_lowercase() || c == '-';
    if f.is_empty() || !f.chars().all(plain) {
        return Err(format!("{f:?} is not a kind of operation"));
    }
    let (from_ms, to_ms) = match delay {
        None => (0, 0),
        Some(range) => range_ms(range)?,
    };
    if to_ms > MAX_DELAY_MS {
        return Err(format!("a delay is {MAX_DELAY_MS} ms at most"));
    }
    Ok(PhaseTrigger {
        f: f.to_owned(),
        moment,
        from_ms,
        to_ms,
    })
}

/// One delay, or two with `..` between.
pub fn range_ms(text: &str) -> Result<(u64, u64), String> {
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let (from_ms, to_ms) = (delay_ms(from)?, delay_ms(to)?);
    if from_ms > to_ms {
        return Err(format!("{from_ms} ms is more than {to_ms} ms"));
    }
    Ok((from_ms, to_ms))
}

fn delay_ms(text: &str) -> Result<u64, String> {
    if !text.contains(|letter: char| letter.is_ascii_alphabetic()) {
        return Err(format!("the delay {text:?} has no unit, ms or s"));
    }
    let delay = length::parse(text)
        .ok_or_else(|| format!("the delay {text:?} is not a duration; write 300ms, 2s or 1m30s"))?;
    match u64::try_from(delay.as_millis()) {
        Ok(ms) if ms <= MAX_TIME_HOURS * 3_600_000 => Ok(ms),
        _ => Err(format!(
            "{text} is too long; write {MAX_TIME_HOURS}h at most"
        )),
    }
}

impl fmt::Display for PhaseTrigger {
    /// As on the command line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.f)?;
        if self.moment == Moment::Completed {
            f.write_str(".done")?;
        }
        match (self.from_ms, self.to_ms) {
            (0, 0) => Ok(()),
            (from, to) if from == to => write!(f, "+{from}ms"),
            (from, to) => write!(f, "+{from}ms..{to}ms"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::range_ms;

    #[test]
    fn the_times_of_a_lane_may_exceed_the_limit_of_a_delay() {
        assert_eq!(range_ms("15m..2h"), Ok((900_000, 7_200_000)));
        assert!(range_ms("25h").is_err_and(|error| error.contains("24h at most")));
    }
}
