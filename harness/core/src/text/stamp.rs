//! Parses the time stamps of log lines. One without a zone is taken as UTC, because the nodes of a lab are set so.

const NS_PER_S: i64 = 1_000_000_000;
/// How far into a line a time stamp is looked for, in bytes.
const STAMP_WITHIN_BYTES: usize = 80;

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
        let mut unit = NS_PER_S / 10;
        while let Some(digit) = text.get(at).filter(|byte| byte.is_ascii_digit()) {
            fraction_ns += i64::from(digit - b'0') * unit;
            unit /= 10;
            at += 1;
        }
    }
    let zone_s = zone(&text[at.min(text.len())..]);
    let midnight_s = days_since_1970(year, month, day)? * 86_400;
    let seconds = midnight_s + hour * 3_600 + minute * 60 + second - zone_s;
    u64::try_from(seconds.checked_mul(NS_PER_S)?.checked_add(fraction_ns)?).ok()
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

fn days_since_1970(year: i64, month: i64, day: i64) -> Option<i64> {
    let leap_years_to = |year: i64| year / 4 - year / 100 + year / 400;
    let february = 28 + leap_years_to(year) - leap_years_to(year - 1);
    let lengths = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let (length, earlier) = lengths.get(..usize::try_from(month).ok()?)?.split_last()?;
    let new_year = (year - 1970) * 365 + leap_years_to(year - 1) - leap_years_to(1969);
    (1..=*length)
        .contains(&day)
        .then(|| new_year + earlier.iter().sum::<i64>() + day - 1)
}
