//! Sweep results. A sweep tries each crash point on a fresh cluster and records the membership state left.
//!
//! `sweep.jsonl` is the journal: the head, the trace, then one line per finished point. `sweep.json` also
//! groups consecutive points with the same result into a [`PointRange`]. Times within an operation are nanoseconds
//! since its invocation.
//!
//! ```json
//! {"head":{"format_version":1,"system":"lxd","op":"join","victim":"joiner","fault":"kill","members":3}}
//! {"trace":{"points":[{"number":1,"function":"main.clusterPutJoin","at_ns":81200000,"hits":1}],"entered":312,"idle":201}}
//! {"point":{"number":1,"function":"main.clusterPutJoin","struck":true,"outcome":{"type":"info","kind":"answered-error"},"left":{"database":{"holds":"nobody"}}}}
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

pub use crate::membership::FailBy;
use crate::{history::Outcome, named::words, order::OrderBy, verdict::Verdict};

mod fold;
mod parameters;
mod released;
mod remains;

pub use fold::{PointRange, PointSummary, fold};
#[doc(hidden)]
pub use parameters::SweepParameters;
pub use released::{AT_FILES, RESTART, SweepFault, SweepHead, SweepOp, Victim};
pub use remains::{
    LabelledSource, ListedOn, Remains, SubjectEntry, SubjectStatus, SweepNode, remains,
};

/// The version of `sweep.jsonl` and `sweep.json`.
pub const FORMAT_VERSION: u32 = 1;

/// The last point of a sweep over file operations: just after the operation has completed.
pub const ACKNOWLEDGED: &str = "acknowledged";

words! {
    /// Repairs, in the order in which they are tried. Every point includes the restart.
    RepairKind {
        /// Only restart the victim or heal its partition.
        Restart = "restart",
        /// Retry the operation without any cleanup.
        Retry = "retry",
        /// The member is removed by force.
        ForcedRemoval = "forced removal",
        /// The node is wiped and joins.
        FreshJoin = "fresh join",
    }
}

/// A function that the operation enters, or a file operation that it makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashPoint {
    /// Position in order of first entry, from 1.
    pub number: u32,
    /// The symbol name.
    pub function: String,
    /// When it was first entered in the trace; none if it was named by hand and not traced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_ns: Option<u64>,
    /// How often it was entered in the trace.
    #[serde(default)]
    pub hits: u64,
    /// The daemon's first entry. CLI commands of the same binary may enter the function earlier.
    #[serde(default = "first")]
    pub nth: u64,
    /// `None` for explicitly named points, and in older files with a single trace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traced: Option<TraceCoverage>,
}

/// A function's name without the path of its package: `cluster.Join`.
pub fn short_name(function: &str) -> &str {
    if let Some(operation) = function.strip_prefix(crate::trigger::FILE_POINT) {
        return operation;
    }
    let function = function
        .strip_prefix(crate::trigger::LINE_POINT)
        .unwrap_or(function);
    let end = function.find(['(', '[']).unwrap_or(function.len());
    let start = function[..end].rfind('/').map_or(0, |slash| slash + 1);
    &function[start..]
}

/// How many traces entered a point. A point missing from some traces is nondeterministic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceCoverage {
    pub entered: u32,
    /// Total number of traces.
    pub of: u32,
}

impl TraceCoverage {
    /// Whether each trace has it.
    pub fn always(self) -> bool {
        self.entered == self.of
    }
}

impl fmt::Display for TraceCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.entered, self.of)
    }
}

const fn first() -> u64 {
    1
}

/// The result of tracing the operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// The points, in order.
    pub points: Vec<CrashPoint>,
    /// Functions watched.
    pub watched: usize,
    /// Functions entered during the operation.
    pub entered: usize,
    /// Entered functions that are excluded because an idle cluster enters them too.
    pub idle: usize,
    /// The operation's outcome without a fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<OpEnd>,
    /// How long it took then, milliseconds.
    #[serde(default)]
    pub took_ms: u64,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpEnd {
    /// `ok`, `fail` or `info`.
    #[serde(rename = "type")]
    pub end: String,
    /// The error kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The error message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl Trace {
    /// Merges traces of one operation, each from a fresh cluster. Points are ordered by first appearance, and
    /// the outcome is that of the first trace. `None` if there are no traces.
    pub fn union(traces: Vec<Self>) -> Option<Self> {
        let of = u32::try_from(traces.len()).unwrap_or(u32::MAX);
        let mut traces = traces.into_iter();
        let mut whole = traces.next()?;
        let once = TraceCoverage { entered: 1, of };
        for point in &mut whole.points {
            point.traced = Some(once);
        }
        for other in traces {
            whole.entered = whole.entered.max(other.entered);
            whole.idle = whole.idle.max(other.idle);
            for point in other.points {
                let known = whole
                    .points
                    .iter_mut()
                    .find(|known| known.function == point.function);
                match known {
                    Some(known) => {
                        if let Some(traced) = &mut known.traced {
                            traced.entered += 1;
                        }
                    }
                    None => whole.points.push(CrashPoint {
                        traced: Some(once),
                        ..point
                    }),
                }
            }
        }
        for (point, number) in whole.points.iter_mut().zip(1..) {
            point.number = number;
        }
        Some(whole)
    }
}

impl OpEnd {
    pub fn of(operation: &crate::history::Operation) -> Self {
        let error = operation.error.as_ref();
        Self {
            end: match operation.outcome {
                Outcome::Ok => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            }
            .to_owned(),
            kind: error.map(|error| error.kind.clone()),
            message: error.map(|error| error.message.clone()),
        }
    }
}

/// One repair attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairAttempt {
    pub kind: RepairKind,
    /// `None` for a restart, which is not an operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<OpEnd>,
    /// Whether the sources of all members agree afterwards.
    pub agrees: bool,
    /// The membership state afterwards.
    pub left: Remains,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PointResult {
    #[serde(flatten)]
    pub point: CrashPoint,
    /// Whether the function was entered and the fault took effect.
    pub struck: bool,
    /// Evidence of the fault, or the reason why it was not observed.
    pub evidence: String,
    /// How the operation ended.
    pub outcome: OpEnd,
    /// Whether all sources stayed unchanged for the required time.
    pub settled: bool,
    /// Time from the heal until the sources settled.
    pub settle_ms: u64,
    /// Whether the sources of all members agreed when it was settled.
    pub agrees: bool,
    /// The membership state after settling.
    pub left: Remains,
    /// The membership checker's verdict.
    pub verdict: Verdict,
    /// Invariants that did not hold.
    #[serde(default)]
    pub invalid: Vec<String>,
    /// Repair attempts, in order.
    #[serde(default)]
    pub mends: Vec<RepairAttempt>,
    /// The run's folder, below the sweep's.
    pub run: String,
    /// Total duration.
    pub took_ms: u64,
    /// The part spent restoring the fresh cluster.
    pub fresh_ms: u64,
}

impl PointResult {
    /// The repair that worked, if any; a restart if nothing else was needed. If the sources agree but the
    /// change did not happen, a repair must also succeed: a name that stays unusable is not repaired.
    pub fn repaired_by(&self) -> Option<RepairKind> {
        if !self.agrees {
            let repaired = self.mends.iter().find(|repair| repair.agrees);
            return repaired.map(|repair| repair.kind);
        }
        let went_through = |repair: &&RepairAttempt| {
            let end = repair.outcome.as_ref();
            repair.agrees && end.is_some_and(|end| end.end == Outcome::Ok.as_str())
        };
        match self.mends.iter().find(went_through) {
            _ if self.mends.is_empty() => Some(RepairKind::Restart),
            Some(repair) if repair.kind == RepairKind::Retry => Some(RepairKind::Restart),
            repair => repair.map(|repair| repair.kind),
        }
    }
}

/// A line of `sweep.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SweepLine {
    /// The first.
    Head(Box<SweepHead>),
    /// The second.
    Trace(Box<Trace>),
    /// A point that is finished.
    Point(Box<PointResult>),
}

/// `sweep.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sweep {
    #[serde(flatten)]
    pub head: SweepHead,
    pub trace: Trace,
    /// Sorted by point number.
    pub results: Vec<PointResult>,
    /// The results grouped into ranges.
    pub ranges: Vec<PointRange>,
}

impl Sweep {
    /// Folds what is finished.
    pub fn new(head: SweepHead, trace: Trace, mut results: Vec<PointResult>) -> Self {
        results.order_by_key(|result| result.point.number);
        let ranges = fold(&results);
        Self {
            head,
            trace,
            results,
            ranges,
        }
    }
}

/// The contents of a journal.
#[derive(Clone, Debug, PartialEq)]
pub struct JournalContents {
    pub head: SweepHead,
    /// Its points, if they are known yet.
    pub trace: Option<Trace>,
    pub results: Vec<PointResult>,
}

impl JournalContents {
    /// From the lines of a journal; a torn last line is left out. None if it has no head.
    ///
    /// # Errors
    /// The number (from 1) of a malformed line, and the parser's message.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, (usize, String)> {
        let whole = bytes.iter().rposition(|byte| *byte == b'\n');
        let whole = whole.map_or(0, |at| at + 1);
        let (mut head, mut trace, mut results) = (None, None, Vec::new());
        for (at, line) in bytes[..whole].split(|byte| *byte == b'\n').enumerate() {
            if line.is_empty() {
                continue;
            }
            match serde_json::from_slice(line).map_err(|error| (at + 1, error.to_string()))? {
                SweepLine::Head(found) => head = Some(*found),
                SweepLine::Trace(found) => trace = Some(*found),
                SweepLine::Point(found) => results.push(*found),
            }
        }
        Ok(head.map(|head| Self {
            head,
            trace,
            results,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace(names: &[&str], entered: usize, idle: usize) -> Trace {
        let points = names.iter().zip(1..).map(|(name, number)| CrashPoint {
            number,
            function: (*name).to_owned(),
            at_ns: Some(u64::from(number) * 10),
            hits: u64::from(number),
            nth: 1,
            traced: None,
        });
        Trace {
            points: points.collect(),
            watched: 9,
            entered,
            idle,
            outcome: None,
            took_ms: 5,
        }
    }

    #[test]
    fn a_union_has_the_points_of_all_traces_and_says_how_many_have_each() {
        let first = trace(&["a", "b", "c"], 7, 4);
        let second = trace(&["b", "d", "a"], 8, 3);
        let whole = Trace::union(vec![first, second]).expect("two traces");
        let points: Vec<(u32, &str, String)> = whole
            .points
            .iter()
            .map(|point| {
                let traced = point.traced.expect("counted");
                (point.number, point.function.as_str(), traced.to_string())
            })
            .collect();
        assert_eq!(
            points,
            [
                (1, "a", "2 of 2".to_owned()),
                (2, "b", "2 of 2".to_owned()),
                (3, "c", "1 of 2".to_owned()),
                (4, "d", "1 of 2".to_owned()),
            ]
        );
        let always: Vec<bool> = whole
            .points
            .iter()
            .filter_map(|point| point.traced.map(TraceCoverage::always))
            .collect();
        assert_eq!(always, [true, true, false, false]);
        // A point's details come from the first trace that has it.
        assert_eq!((whole.points[1].at_ns, whole.points[1].hits), (Some(20), 2));
        assert_eq!((whole.points[3].at_ns, whole.points[3].hits), (Some(20), 2));
        assert_eq!((whole.entered, whole.idle, whole.took_ms), (8, 4, 5));
    }

    #[test]
    fn a_short_name_keeps_paths_in_type_arguments() {
        assert_eq!(short_name("a.org/b/cluster.Join"), "cluster.Join");
        assert_eq!(short_name("a.org/db.Map[a.org/b.T]"), "db.Map[a.org/b.T]");
        assert_eq!(short_name("main.f"), "main.f");
        assert_eq!(short_name("line=src/raft.c:12"), "raft.c:12");
    }

    #[test]
    fn a_union_of_one_trace_is_that_trace_and_of_none_there_is_none() {
        let one = Trace::union(vec![trace(&["a"], 1, 0)]).expect("a trace");
        assert!(one.points[0].traced.is_some_and(TraceCoverage::always));
        assert_eq!(Trace::union(Vec::new()), None);
    }
}
