//! UTC times for names of folders: `20261122T041421Z`.

use std::time::Duration;

use chrono::{DateTime, NaiveDateTime};

const COMPACT: &str = "%Y%m%dT%H%M%SZ";

/// Formats nanoseconds since 1970 as `20261122T041421Z`, which sorts chronologically.
pub fn compact(wall_ns: u64) -> String {
    let time = DateTime::UNIX_EPOCH + Duration::from_nanos(wall_ns);
    time.format(COMPACT).to_string()
}

/// The seconds since 1970 of a time that [`compact`] formatted.
pub fn parse_compact_s(text: &str) -> Option<u64> {
    let time = NaiveDateTime::parse_from_str(text, COMPACT).ok()?;
    u64::try_from(time.and_utc().timestamp()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_dates() {
        // From `date -u -d @N`.
        let table = [
            (0, "19700101T000000Z"),
            (951_782_399, "20000228T235959Z"),
            (951_782_400, "20000229T000000Z"),
            (951_868_800, "20000301T000000Z"),
            (1_709_251_199, "20240229T235959Z"),
            (1_735_689_599, "20241231T235959Z"),
            (1_795_320_861, "20261122T041421Z"),
            (4_107_542_400, "21000301T000000Z"),
        ];
        for (seconds, text) in table {
            assert_eq!(compact(seconds * 1_000_000_000 + 7), text);
            assert_eq!(parse_compact_s(text), Some(seconds));
        }
    }

    #[test]
    fn every_day_follows_the_one_before() {
        let days: Vec<String> = (0..200_000)
            .map(|day| compact(day * 86_400_000_000_000))
            .collect();
        assert!(days.is_sorted_by(|before, after| before < after));
        assert_eq!(days.last().unwrap(), "25170731T000000Z");
    }
}
