//! The size of a finding, from the figures of its checker.

use harness_core::verdict::CheckResult;

use crate::number;

/// Kind of witness, the figure that counts it, the figure of the whole, and what was counted.
const COUNTED: [[&str; 4]; 7] = [
    [
        "lost",
        "lost_count",
        "acknowledged_count",
        "acknowledged elements lost",
    ],
    [
        "stale",
        "stale_count",
        "acknowledged_count",
        "acknowledged elements read late",
    ],
    ["duplicated", "duplicated_count", "", "duplicated"],
    ["unexpected", "unexpected_count", "", "never added"],
    [
        "failed-present",
        "failed_present_count",
        "",
        "present after a failed add",
    ],
    [
        "out-of-bounds",
        "out_of_bounds_count",
        "read_count",
        "reads out of bounds",
    ],
    [
        "two-owners",
        "two_owners_count",
        "acquired_count",
        "acquisitions",
    ],
];

/// `544 of 1,059 acknowledged elements lost`; `None` if the checker does not count this kind.
pub(super) fn describe(result: &CheckResult, kind: &str) -> Option<String> {
    let figure = |name: &str| result.figures.get(name);
    let count = |name: &str| figure(name)?.as_u64().filter(|count| *count > 0);
    if let Some([_, part, whole, what]) = COUNTED.iter().find(|[known, ..]| *known == kind)
        && let Some(part) = count(part)
    {
        let whole = count(whole).filter(|whole| *whole >= part);
        let whole = whole.map_or_else(String::new, |whole| format!(" of {}", number::count(whole)));
        return Some(format!("{}{whole} {what}", number::count(part)));
    }
    if kind == "wrong-total" {
        let expected = figure("expected_total")?.as_i64()?;
        let totals = figure("totals_over_time")?.as_array()?.iter();
        let totals = totals.filter_map(|entry| entry["total"].as_i64());
        let worst = totals.max_by_key(|total| total.abs_diff(expected))?;
        return Some(format!("a total of {worst} instead of {expected}"));
    }
    if let Some(found) = figure("anomalies").and_then(|counts| counts[kind].as_u64()) {
        let all = number::counted(count("transaction_count")?, "transaction");
        return Some(format!("{} found in {all}", number::count(found)));
    }
    let keys = count("key_count").filter(|keys| *keys > 1)?;
    let invalid = number::count(count("invalid_key_count")?);
    Some(format!("{invalid} of {} keys invalid", number::count(keys)))
}
