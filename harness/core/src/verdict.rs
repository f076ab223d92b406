//! Verdicts, and the input and output of checkers.
//!
//! Rules:
//! - a checker that cannot decide returns `unknown`, never `valid`;
//! - verdicts merge to invalid, else unknown, else valid; if nothing was judged, unknown;
//! - reaching a time or memory limit gives `unknown`, with the progress made;
//! - an invalid verdict has at least one witness, and a witness names operations of the history.

use std::{collections::BTreeMap, ops::Range};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{fault::FaultRecord, format::Format, history::History, meta::Meta, view::View};

/// The version of `verdict.json`.
pub const FORMAT_VERSION: u32 = 1;
/// Name of the checker that reports unrecorded parts of a run. Reports list it first.
pub const COMPLETENESS: &str = "completeness";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Checked without finding a violation.
    Valid,
    /// A violation was found.
    Invalid,
    /// The check could not be completed.
    Unknown,
    /// The checker's precondition does not hold. Ignored when merging.
    NotApplicable,
}

impl Verdict {
    /// As written in files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Invalid => "invalid",
            Self::Unknown => "unknown",
            Self::NotApplicable => "not-applicable",
        }
    }

    /// The glyph that goes with the word; never shown without it.
    pub fn glyph(self) -> &'static str {
        match self {
            Self::Valid => "✓",
            Self::Invalid => "✗",
            Self::Unknown => "?",
            Self::NotApplicable => "–",
        }
    }

    /// Invalid, else unknown, else valid; unknown if nothing was judged.
    pub fn merge(verdicts: impl IntoIterator<Item = Self>) -> Self {
        let mut merged = None;
        for verdict in verdicts {
            merged = match (merged, verdict) {
                (merged, Self::NotApplicable) => merged,
                (_, Self::Invalid) | (Some(Self::Invalid), _) => Some(Self::Invalid),
                (_, Self::Unknown) | (Some(Self::Unknown), _) => Some(Self::Unknown),
                _ => Some(Self::Valid),
            };
        }
        merged.unwrap_or(Self::Unknown)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    Info,
    /// Suspicious, but does not affect the verdict.
    Warning,
    /// The reason for a verdict other than valid.
    Error,
}

/// An observation by a checker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Note {
    /// A stable identifier, such as `stale-read`, `lost`, `wrong-total`.
    pub kind: String,
    pub severity: Severity,
    /// One sentence.
    pub text: String,
}

/// An ordering constraint between two operations of a witness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// Index of an operation.
    pub from: u64,
    /// Index of an operation.
    pub to: u64,
    /// The reason in words: `process 7 read x=3, which process 2 had overwritten`.
    pub words: String,
}

/// A small proof of a violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Witness {
    /// A stable identifier, such as `stale-read`; part of the anchor in the report.
    pub kind: String,
    /// A short, complete sentence: `A read went back in time.`
    pub title: String,
    /// One to three sentences that describe the operations, with processes, values and times.
    pub story: String,
    /// Indices of the operations involved, in the order in which to draw them.
    pub operations: Vec<u64>,
    /// The operations that cannot be ordered or returned a wrong value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub culprits: Vec<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<Edge>,
    /// The nodes concerned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Nanoseconds since the start of the run.
    pub start_ns: u64,
    pub end_ns: u64,
    /// Known behaviour that explains it, such as dqlite's reads without a quorum; a sentence with its source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
}

impl Witness {
    /// Whether `start_ns` and `end_ns` mean anything. A witness that has no place in time, such as a damaged file that
    /// was found after the run, leaves both at 0.
    pub fn has_times(&self) -> bool {
        self.end_ns != 0
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckResult {
    pub checker: String,
    pub verdict: Verdict,
    /// One line for tables, with counts of the findings or of the input checked.
    pub summary: String,
    /// Most severe first, at most [`NOTE_LIMIT`]. If truncated, the last note counts the omitted ones.
    #[serde(default)]
    pub notes: Vec<Note>,
    /// Most severe first, at most [`WITNESS_LIMIT`].
    #[serde(default)]
    pub witnesses: Vec<Witness>,
    /// Figures by name; units are in the names (`stable_count`, `recovery_max_ms`).
    #[serde(default)]
    pub figures: BTreeMap<String, Value>,
    /// Number of operations, lines or samples checked.
    pub looked_at: u64,
    /// Filled in by the caller.
    #[serde(default)]
    pub duration_ms: f64,
    /// Peak size of the checker's own structures, if it tracks them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
}

/// Maximum number of notes in a result.
pub const NOTE_LIMIT: usize = 100;
/// Maximum number of witnesses in a result.
pub const WITNESS_LIMIT: usize = 10;

impl CheckResult {
    /// A result without notes, witnesses or figures.
    pub fn new(checker: impl Into<String>, verdict: Verdict, summary: impl Into<String>) -> Self {
        Self {
            checker: checker.into(),
            verdict,
            summary: summary.into(),
            notes: Vec::new(),
            witnesses: Vec::new(),
            figures: BTreeMap::new(),
            looked_at: 0,
            duration_ms: 0.0,
            memory_bytes: None,
        }
    }

    /// The result of a checker that cannot decide.
    pub fn unknown(checker: &str, why: impl Into<String>) -> Self {
        Self::new(checker, Verdict::Unknown, why)
    }

    /// Adds a note. The verdict stays as it is.
    pub fn note(&mut self, kind: &str, severity: Severity, text: impl Into<String>) {
        self.notes.push(Note {
            kind: kind.to_owned(),
            severity,
            text: text.into(),
        });
    }

    pub fn set_figure(&mut self, name: &str, value: impl Serialize) {
        self.figures
            .insert(name.to_owned(), serde_json::json!(value));
    }
}

/// `verdict.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VerdictFile {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// All results merged.
    pub verdict: Verdict,
    /// Each checker's result.
    pub results: Vec<CheckResult>,
}

/// A limit that a checker ran into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exhausted {
    /// Out of time.
    Time,
    /// Out of memory.
    Memory,
}

impl std::fmt::Display for Exhausted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Time => "out of time",
            Self::Memory => "out of memory",
        })
    }
}

/// A limit of time and memory, kept outside so that checkers need no clock.
pub trait Budget: Sync {
    /// Checks the limits, given the current size of the checker's own structures. Cheap enough to call every
    /// thousand steps, but not on every step.
    fn spend(&self, memory_bytes: u64) -> Result<(), Exhausted>;
}

/// No limit.
pub struct Unlimited;

impl Budget for Unlimited {
    fn spend(&self, _memory_bytes: u64) -> Result<(), Exhausted> {
        Ok(())
    }
}

/// A log file of one node, as stored with the run.
#[derive(Clone, Copy, Debug)]
pub struct LogText<'a> {
    pub node: &'a str,
    /// Its path under `logs/<node>/`.
    pub path: &'a str,
    /// Its bytes; need not be UTF-8.
    pub bytes: &'a [u8],
}

/// Everything available to a checker.
#[derive(Clone, Copy)]
pub struct CheckInput<'a> {
    pub history: &'a History,
    /// The faults recorded in the ledger.
    pub faults: &'a [FaultRecord],
    /// Product logs.
    pub logs: &'a [LogText<'a>],
    /// Membership views, in the order of `views.jsonl`.
    pub views: &'a [View],
    /// Versions, nodes, phases, options.
    pub meta: &'a Meta,
}

impl<'a> CheckInput<'a> {
    /// Input with only a history: no faults, logs or views.
    pub const fn of_history(history: &'a History, meta: &'a Meta) -> Self {
        Self {
            history,
            faults: &[],
            logs: &[],
            views: &[],
            meta,
        }
    }
}

/// A stored history that has not been parsed.
#[derive(Clone, Copy)]
pub struct HistoryBytes<'a> {
    /// The whole file.
    pub bytes: &'a [u8],
    /// As given by the user, or detected.
    pub format: Format,
    /// Additional threads that the checker may use.
    pub threads: usize,
    /// Called with ranges whose pages may be returned to the system.
    pub release: &'a (dyn Fn(Range<usize>) + Sync),
    /// The run and its faults; `None` for a history file by itself.
    pub run: Option<(&'a Meta, &'a [FaultRecord])>,
}

/// Judges a run, or a stored history.
pub trait Checker: Send + Sync {
    /// Its name, as in `--checker` and in verdict files.
    fn name(&self) -> &str;

    /// Must not panic on any history that [`crate::history::pair`] accepts; the caller turns a panic into
    /// unknown.
    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult;

    /// A fast path for large histories: returns the result of [`Self::check`] and the remarks of
    /// [`crate::format::read`] without building a [`History`]. `None` declines the input, as it does for
    /// malformed bytes; the caller then uses those two.
    fn check_bytes(
        &self,
        _source: &HistoryBytes<'_>,
        _budget: &dyn Budget,
    ) -> Option<(CheckResult, Vec<String>)> {
        None
    }
}
