//! Parses and formats durations: `60`, `1.5m`, `200 ms`, `10min`, `1h30`, `1m30s`.
//!
//! Ambiguous input is rejected: `1:30` (hours or minutes), `1,5s`, `10M`.

use std::time::Duration;

/// Whole milliseconds, at most `u64::MAX`.
pub fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Nanoseconds, at most `u64::MAX`.
pub fn ns(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Spellings of each unit and its length in seconds, largest first.
const UNITS: [(&[&str], f64); 5] = [
    (&["d", "day", "days"], 86_400.0),
    (&["h", "hr", "hrs", "hour", "hours"], 3600.0),
    (&["m", "min", "mins", "minute", "minutes"], 60.0),
    (&["s", "sec", "secs", "second", "seconds"], 1.0),
    (&["ms", "msec", "millisecond", "milliseconds"], 0.001),
];
/// Index of seconds in `UNITS`.
const SECONDS: usize = 3;

/// Parses a duration; a bare number is seconds. Returns `None` for malformed or ambiguous input.
pub fn parse(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    let mut seconds = 0.0;
    let mut before: Option<usize> = None;
    while !rest.is_empty() {
        let end = rest
            .find(|letter: char| !(letter.is_ascii_digit() || matches!(letter, '.' | '+')))
            .unwrap_or(rest.len());
        let (number, tail) = rest.split_at(end);
        let tail = tail.trim_start();
        let end = tail
            .find(|letter: char| !letter.is_ascii_alphabetic())
            .unwrap_or(tail.len());
        let (word, tail) = tail.split_at(end);
        rest = tail.trim_start();
        let unit = match (word, before) {
            ("", None) if rest.is_empty() => SECONDS,
            // 1h30 is 1h30m, and 1m30 is 1m30s.
            ("", Some(unit @ (1 | 2))) if rest.is_empty() => unit + 1,
            _ => unit(word)?,
        };
        // Units must decrease. Only the first part may have a sign, and only the last a fraction.
        let follows = before.is_none_or(|before| unit > before && !number.contains('+'));
        if !follows || (number.contains('.') && !rest.is_empty()) {
            return None;
        }
        seconds += number.parse::<f64>().ok()? * UNITS[unit].1;
        before = Some(unit);
    }
    before?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// The index of a unit in `UNITS`, ignoring case. `M` is rejected, as it could mean months.
fn unit(word: &str) -> Option<usize> {
    let lowercase = word.to_ascii_lowercase();
    let known = UNITS
        .iter()
        .position(|(words, _)| words.contains(&&*lowercase));
    known.filter(|_| word != "M")
}

/// Formats a duration in a form that [`parse`] accepts: `90s`, `10m`, `1h30m`, `1500ms`.
pub fn write(time: Duration) -> String {
    let ms = time.as_millis();
    if !ms.is_multiple_of(1000) {
        return format!("{ms}ms");
    }
    let seconds = ms / 1000;
    let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
    match (hours, minutes, seconds % 60) {
        (0, 0 | 1, _) => format!("{seconds}s"),
        (0, minutes, 0) => format!("{minutes}m"),
        (0, minutes, seconds) => format!("{minutes}m{seconds}s"),
        (hours, 0, 0) => format!("{hours}h"),
        (hours, minutes, 0) => format!("{hours}h{minutes}m"),
        (hours, minutes, seconds) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

/// Parses a size in bytes: a whole number, bare or with `KiB`, `MiB` or `GiB`.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let power = ["", "KiB", "MiB", "GiB"]
        .iter()
        .position(|known| *known == unit)?;
    let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
    number.checked_mul(1 << (10 * power))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_are_parsed() {
        for (text, ms) in [
            ("60", 60_000),
            ("0", 0),
            ("1.5m", 90_000),
            (".5s", 500),
            ("+5s", 5_000),
            ("200ms", 200),
            ("200 ms", 200),
            ("2h", 7_200_000),
            ("10min", 600_000),
            ("5 minutes", 300_000),
            ("1 Minute", 60_000),
            ("90S", 90_000),
            ("90 sec", 90_000),
            ("1h30", 5_400_000),
            ("1h30m", 5_400_000),
            ("1 h 30 min", 5_400_000),
            ("1m30s", 90_000),
            ("1m30", 90_000),
            ("1m1.5s", 61_500),
            ("1h5s", 3_605_000),
            ("1s500ms", 1_500),
            ("7d", 604_800_000),
        ] {
            let time = parse(text).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(time.as_millis(), ms, "{text}");
            assert_eq!(parse(&write(time)), Some(time));
        }
    }

    #[test]
    fn malformed_or_ambiguous_input_is_rejected() {
        for text in [
            "", " ", "s", "soon", "-3", "-3s", "1:30", "1,5s", "10M", "1s30", "30s1m", "1m1m",
            "1.5h30m", "5 5", "1e3", "inf", "nan", "1..5s", "1d12", "5x", "９s", "1m+5s",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn times_are_written_short() {
        for (ms, text) in [
            (500, "500ms"),
            (1_500, "1500ms"),
            (60_000, "60s"),
            (90_000, "90s"),
            (120_000, "2m"),
            (150_000, "2m30s"),
            (3_600_000, "1h"),
            (5_400_000, "1h30m"),
        ] {
            assert_eq!(write(Duration::from_millis(ms)), text);
        }
    }
}
