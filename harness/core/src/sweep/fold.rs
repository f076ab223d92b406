//! Groups consecutive crash points with the same result into ranges.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{PointResult, RepairKind};

/// The comparable part of a point's result, without details that vary between runs (ports, pids).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PointSummary {
    /// Whether the function was entered and the fault took effect.
    pub struck: bool,
    /// `ok`, `fail` or `info`.
    pub outcome: String,
    /// Describes the membership state left on the other members.
    pub left: String,
    /// Describes the node's own sources.
    pub own: String,
    /// The repair that worked, if any.
    pub mended_by: Option<RepairKind>,
}

impl PointSummary {
    pub fn of(result: &PointResult) -> Self {
        Self {
            struck: result.struck,
            outcome: result.outcome.end.clone(),
            left: result.left.words(),
            own: result.left.own_words(),
            mended_by: result.repaired_by(),
        }
    }
}

/// Consecutive points with the same result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointRange {
    /// Number of the first.
    pub first: u32,
    /// Number of the last.
    pub last: u32,
    /// How many of them are finished.
    pub count: usize,
    /// The first one's function.
    pub from: String,
    /// The last one's.
    pub to: String,
    /// Their common result.
    pub came: PointSummary,
    /// Invariants that did not hold in one of them.
    pub invalid: Vec<String>,
}

/// Groups results sorted by number. Unfinished points do not split a range.
pub fn fold(results: &[PointResult]) -> Vec<PointRange> {
    let mut ranges: Vec<PointRange> = Vec::new();
    for result in results {
        let came = PointSummary::of(result);
        match ranges.last_mut() {
            Some(range) if range.came == came => {
                range.last = result.point.number;
                range.to.clone_from(&result.point.function);
                range.count += 1;
                let both: BTreeSet<String> = range
                    .invalid
                    .drain(..)
                    .chain(result.invalid.iter().cloned())
                    .collect();
                range.invalid = both.into_iter().collect();
            }
            _ => ranges.push(PointRange {
                first: result.point.number,
                last: result.point.number,
                count: 1,
                from: result.point.function.clone(),
                to: result.point.function.clone(),
                came,
                invalid: result.invalid.clone(),
            }),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        sweep::{CrashPoint, OpEnd, Remains, RepairAttempt},
        verdict::Verdict,
    };

    fn point(number: u32, end: &str, mended: Option<RepairKind>) -> PointResult {
        PointResult {
            point: CrashPoint {
                number,
                function: format!("f{number}"),
                at_ns: None,
                nth: 1,
                traced: None,
                hits: 1,
            },
            struck: true,
            evidence: format!("process {number} gone"),
            outcome: OpEnd {
                end: end.to_owned(),
                kind: None,
                message: Some(format!("port {number}")),
            },
            settled: true,
            settle_ms: u64::from(number),
            agrees: false,
            left: Remains::default(),
            verdict: Verdict::Invalid,
            invalid: vec![format!("i{}", number % 2)],
            mends: mended
                .into_iter()
                .map(|kind| RepairAttempt {
                    kind,
                    outcome: None,
                    agrees: true,
                    left: Remains::default(),
                })
                .collect(),
            run: String::new(),
            took_ms: 0,
            fresh_ms: 0,
        }
    }

    #[test]
    fn adjacent_equal_results_form_one_range() {
        let retry = Some(RepairKind::Retry);
        let results = [
            point(1, "info", retry),
            point(2, "info", retry),
            point(4, "info", retry),
            point(5, "info", None),
            point(6, "info", retry),
        ];
        let ranges = fold(&results);
        let shape: Vec<(u32, u32, usize)> = ranges
            .iter()
            .map(|range| (range.first, range.last, range.count))
            .collect();
        assert_eq!(shape, [(1, 4, 3), (5, 5, 1), (6, 6, 1)]);
        assert_eq!(
            (ranges[0].from.as_str(), ranges[0].to.as_str()),
            ("f1", "f4")
        );
        assert_eq!(ranges[0].invalid, ["i0", "i1"]);
        assert_eq!(ranges[1].came.mended_by, None);
    }

    #[test]
    fn a_torn_journal_is_read_up_to_its_last_whole_line() {
        let lines = [
            serde_json::to_string(&super::super::SweepLine::Point(Box::new(point(
                3, "ok", None,
            ))))
            .unwrap(),
            "{\"point\":{\"num".to_owned(),
        ];
        let head = r#"{"head":{"format_version":1,"system":"lxd","op":"failed-join","victim":"joiner","fault":"pause+partition","members":3}}"#;
        let text = format!("{head}\n{}", lines.join("\n"));
        let read = super::super::JournalContents::decode(text.as_bytes())
            .unwrap()
            .unwrap();
        let (head, trace, points) = (read.head, read.trace, read.results);
        assert_eq!(
            (head.op.as_str(), head.fault.as_str(), trace),
            ("failed-join", "pause+partition", None)
        );
        assert_eq!(points, [point(3, "ok", None)]);
        assert_eq!(
            super::super::JournalContents::decode(b"{\"nonsense\":1}\n")
                .unwrap_err()
                .0,
            1
        );
        assert_eq!(super::super::JournalContents::decode(b"").unwrap(), None);
    }
}
