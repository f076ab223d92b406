//! Formats wall-clock times and parses the timestamps of log lines.
//!
//! Everything is UTC. A time stamp without a zone is taken as UTC, because the nodes of a lab are set so.

use chrono::{DateTime, NaiveDate, NaiveTime};

use crate::number::NS_PER_S;

/// How far into a line a time stamp is looked for, in bytes.
const STAMP_WITHIN_BYTES: usize = 80;

/// `2026-11-22 04:14:11 UTC`.
pub fn utc(wall_ns: u64) -> String {
    let time = DateTime::UNIX_EPOCH + std::time::Duration::from_nanos(wall_ns);
    time.format("%F %T UTC").to_string()
}

/// Finds `2026-11-22T04:14:11.123Z`, with `/` for `-`, a space for `T`, `,` for `.`, or `+01:00` for `Z`,
/// near the beginning of a line; gives nanoseconds since 1970.
pub fn stamp_in(line: &[u8]) -> Option<u64> {
    let head = &line[..line.len().min(STAMP_WITHIN_BYTES)];
    (0..head.len()).find_map(|start| {
        let fresh = start == 0 || !head[start - 1].is_ascii_digit();
        if fresh && head[start].is_ascii_digit() {
            parse_stamp(&line[start..])
        } else {
            None
        }
    })
}

fn parse_stamp(text: &[u8]) -> Option<u64> {
    let year = digits(text, 0, 4)?;
    let separator = *text.get(4)?;
    if !matches!(separator, b'-' | b'/') || text.get(7) != Some(&separator) {
        return None;
    }
    let (month, day) = (digits(text, 5, 2)?, digits(text, 8, 2)?);
    let clock_ok = matches!(text.get(10)?, b'T' | b' ')
        && text.get(13) == Some(&b':')
        && text.get(16) == Some(&b':');
    let (hour, minute, second) = (
        digits(text, 11, 2)?,
        digits(text, 14, 2)?,
        digits(text, 17, 2)?,
    );
    let in_range = (1970..=2500).contains(&year) && hour < 24 && minute < 60 && second <= 60;
    if !clock_ok || !in_range {
        return None;
    }
    let mut at = 19;
    let mut fraction_ns = 0;
    if matches!(text.get(at), Some(b'.' | b',')) {
        at += 1;
        let mut unit = NS_PER_S as i64 / 10;
        while let Some(digit) = text.get(at).filter(|byte| byte.is_ascii_digit()) {
            fraction_ns += i64::from(digit - b'0') * unit;
            unit /= 10;
            at += 1;
        }
    }
    let zone_s = zone(&text[at.min(text.len())..]);
    let date = NaiveDate::from_ymd_opt(year as i32, month as u32, day as u32)?;
    let midnight_s = date.and_time(NaiveTime::MIN).and_utc().timestamp();
    let seconds = midnight_s + hour * 3_600 + minute * 60 + second - zone_s;
    u64::try_from(
        seconds
            .checked_mul(NS_PER_S as i64)?
            .checked_add(fraction_ns)?,
    )
    .ok()
}

/// Seconds east of UTC; 0 for `Z` and for none.
fn zone(text: &[u8]) -> i64 {
    let sign = match text.first() {
        Some(b'+') => 1,
        Some(b'-') => -1,
        _ => return 0,
    };
    let minutes_at = if text.get(3) == Some(&b':') { 4 } else { 3 };
    match (digits(text, 1, 2), digits(text, minutes_at, 2)) {
        (Some(hours), Some(minutes)) => sign * (hours * 3_600 + minutes * 60),
        _ => 0,
    }
}

fn digits(text: &[u8], at: usize, length: usize) -> Option<i64> {
    text.get(at..at + length)?.iter().try_fold(0, |sum, byte| {
        byte.is_ascii_digit()
            .then(|| sum * 10 + i64::from(byte - b'0'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_go_there_and_back() {
        for days in (0..100_000).step_by(37) {
            let wall_ns = days * 86_400 * NS_PER_S;
            assert_eq!(stamp_in(utc(wall_ns).as_bytes()), Some(wall_ns));
        }
        assert_eq!(utc(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(utc(1_709_208_000 * NS_PER_S), "2024-02-29 12:00:00 UTC");
    }

    #[test]
    fn stamps_are_found_in_the_shapes_that_logs_have() {
        let noon = 1_709_208_000 * NS_PER_S;
        for (line, expected) in [
            ("2024-02-29T12:00:00Z ready", Some(noon)),
            ("2024-02-29T12:00:00.5Z", Some(noon + 500_000_000)),
            ("2024/02/29 12:00:00.250000 x", Some(noon + 250_000_000)),
            ("time=\"2024-02-29T13:00:00+01:00\" level=info", Some(noon)),
            ("[2024-02-29 12:00:00,001] x", Some(noon + 1_000_000)),
            ("2024-02-29T07:00:00-0500", Some(noon)),
            ("2024-02-29T12:00", None),
            ("12024-02-29T12:00:00", None),
            ("2024-13-29T12:00:00", None),
            ("goroutine 1 [running]:", None),
            ("", None),
        ] {
            assert_eq!(stamp_in(line.as_bytes()), expected, "{line}");
        }
    }
}
