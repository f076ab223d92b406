//! Formats wall-clock times, in UTC.

use chrono::DateTime;
pub use harness_core::text::stamp_in;

/// `2026-11-22 04:14:11 UTC`.
pub fn utc(wall_ns: u64) -> String {
    let time = DateTime::UNIX_EPOCH + std::time::Duration::from_nanos(wall_ns);
    time.format("%F %T UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number::NS_PER_S;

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
            ("2023-02-29T12:00:00", None),
            ("2024-13-29T12:00:00", None),
            ("goroutine 1 [running]:", None),
            ("", None),
        ] {
            assert_eq!(stamp_in(line.as_bytes()), expected, "{line}");
        }
    }
}
