//! Searches the system's logs for evidence of bugs.
//!
//! Every line is matched against a static [table](patterns), and the option `errors`. Lines that only a broken program prints give
//! `invalid`; lines that also appear without a bug, or refuse injected damage, give notes. Logs are untrusted, so excerpts are escaped
//! and truncated. The verdict is unknown if there are no logs or a node's logs were not collected.

pub(crate) mod exception;
mod messages;
mod origin;
pub mod patterns;
mod planted;
mod refusal;
mod report;

use std::{collections::BTreeMap, sync::LazyLock};

use harness_core::{
    facts::{UnknownCause, WitnessFacts},
    meta::{NodeData, record::RunSettings},
    text::signal_in,
    verdict::{Budget, CheckInput, CheckResult, Checker, LogText, Severity, Verdict},
};
use regex::bytes::RegexSet;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    damage::{self, NodeDamage},
    descriptor::{CheckerInfo, MakeResult, option_names, parse_options},
    reach,
    verify::{self, Verifier},
    words,
};
use messages::Messages;
use origin::{ends_only_a_connection, origin};
use patterns::PATTERNS;
use report::{SanitizerReport, is_report};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "logs",
    about: "no log holds a failed assertion, a panic or a sanitizer report",
    aliases: Vec::new,
    options: option_names::<Options>,
    models: Vec::new,
    make,
    verifier: Verifier::WithFacts(verify::nodes::log),
    planted: || vec![planted::family()],
};

/// Lines between budget checks.
const SPEND_EVERY_LINES: u64 = 100_000;
/// Only this prefix of a line is matched.
const LINE_LIMIT_BYTES: usize = 16 * 1024;
/// Context lines after a match, for the rest of an assertion or the top of a stack trace.
const FOLLOWING_LINES: usize = 3;
/// Maximum locations in a note.
const LOCATIONS_SHOWN: usize = 5;

static BUILT_IN: LazyLock<Result<LogSearch, String>> =
    LazyLock::new(|| LogSearch::new(Options::default()));

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// The system's own errors: a regular expression for each kind.
    errors: BTreeMap<String, String>,
}

fn make(_name: &'static str, options: &Value) -> MakeResult {
    let options: Options = parse_options(options)?;
    if options.errors.is_empty() {
        return Ok(Box::new(Logs));
    }
    Ok(Box::new(LogSearch::new(options)?))
}

/// The checker with the built-in patterns alone.
#[derive(Clone, Copy, Debug, Default)]
pub struct Logs;

impl Checker for Logs {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        match &*BUILT_IN {
            Ok(search) => search.check(input, budget),
            Err(error) => CheckResult::unknown(self.name(), error.as_str()),
        }
    }
}

struct LogSearch {
    /// In the order of `set`.
    kinds: Vec<LineKind>,
    set: RegexSet,
}

struct LineKind {
    kind: String,
    severity: Severity,
    title: &'static str,
    why: &'static str,
}

impl LogSearch {
    fn new(options: Options) -> Result<Self, String> {
        let own = options.errors.values().map(String::as_str);
        let set = RegexSet::new(own.chain(PATTERNS.iter().map(|pattern| pattern.regex)))
            .map_err(|error| format!("the patterns do not compile: {error}"))?;
        let own = options.errors.into_keys().map(|kind| LineKind {
            kind,
            severity: Severity::Error,
            title: "The program logged an error.",
            why: "the system's description names it as one",
        });
        let built_in = PATTERNS.iter().map(|pattern| LineKind {
            kind: pattern.kind.to_owned(),
            severity: pattern.severity,
            title: pattern.title,
            why: pattern.why,
        });
        Ok(Self {
            kinds: own.chain(built_in).collect(),
            set,
        })
    }
}

/// The matches that share a witness. Each distinct message of a crash, and each distinct report of a sanitizer, is a group, so
/// that an old defect does not hide a new one. Those groups come last, because a result keeps only its first witnesses.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MatchGroup {
    report_detail: Option<String>,
    /// How many other messages of its kind have come before the first of this group.
    earlier_messages: usize,
    /// The number of the pattern.
    at: usize,
}

/// What the scan of the logs has seen so far.
struct Scanned {
    splits_reports: bool,
    lines: u64,
    messages: Messages,
    found: BTreeMap<MatchGroup, PatternMatches>,
}

#[derive(Default)]
struct PatternMatches {
    count: u64,
    locations: Vec<String>,
    first: Option<FirstMatch>,
}

struct FirstMatch {
    node: String,
    lines: String,
    facts: WitnessFacts,
}

impl Checker for LogSearch {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        if input.logs.iter().all(|log| log.bytes.is_empty()) {
            let summary = "no log was collected";
            let mut result = CheckResult::unknown(self.name(), summary);
            let note = words::note("not-read", Severity::Error, summary);
            result.notes.push(note);
            return result;
        }
        let mut scanned = Scanned {
            splits_reports: RunSettings::of(input.meta).splits_sanitizer_reports,
            lines: 0,
            messages: Messages::default(),
            found: BTreeMap::new(),
        };
        let mut limit = None;
        let mut refusals = BTreeMap::new();
        for log in input.logs {
            let damage = NodeDamage::of(input, log.node);
            let is_refusal = |at: usize, start: usize, line: &[u8]| {
                let kind = &self.kinds[at].kind;
                let cause = damage
                    .as_ref()
                    .and_then(|damage| refusal::cause(damage, kind, log.bytes, start));
                let Some(fault) = cause else { return false };
                refusals.entry((fault.id, log.node)).or_insert_with(|| {
                    let (cause, line) = (damage::describe(fault), words::excerpt(line));
                    let text = format!("after {cause}, {} logged: {line}", log.node);
                    words::note(damage::REFUSED, Severity::Warning, text)
                });
                true
            };
            if let Err(exhausted) = scan(log, self, budget, &mut scanned, is_refusal) {
                limit = Some(exhausted);
                break;
            }
        }
        let Scanned { lines, found, .. } = scanned;
        let mut count_by_pattern: BTreeMap<usize, u64> = BTreeMap::new();
        for (group, matches) in &found {
            *count_by_pattern.entry(group.at).or_default() += matches.count;
        }
        let errors: u64 = count_by_pattern
            .iter()
            .filter(|(at, _)| self.kinds[**at].severity == Severity::Error)
            .map(|(_, count)| count)
            .sum();
        let size = words::plural(
            usize::try_from(lines).unwrap_or(usize::MAX),
            "line",
            "lines",
        );
        let of = format!(
            "{size} of {}",
            words::plural(input.logs.len(), "log", "logs")
        );
        let unread = reach::unread(input, NodeData::Logs);
        let (verdict, summary) = if errors > 0 {
            let kinds: Vec<&str> = count_by_pattern
                .keys()
                .filter(|at| self.kinds[**at].severity == Severity::Error)
                .map(|at| self.kinds[*at].kind.as_str())
                .collect();
            (
                Verdict::Invalid,
                format!("{} (searched {of})", kinds.join(", ")),
            )
        } else if let Some(limit) = limit {
            (Verdict::Unknown, format!("{limit} after {of}"))
        } else if !unread.is_empty() {
            let names: Vec<&str> = unread.iter().map(|(node, _)| *node).collect();
            (
                Verdict::Unknown,
                format!(
                    "nothing broken in {of}, but logs of {} were not read",
                    names.join(", ")
                ),
            )
        } else {
            (Verdict::Valid, format!("nothing broken in {of}"))
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = lines;
        result.set_cause(limit.map_or(UnknownCause::NodeUnread, |_| UnknownCause::Limit));
        result.notes.extend(refusals.into_values());
        let severity = match errors {
            0 => Severity::Error,
            _ => Severity::Warning,
        };
        for (node, why) in unread {
            let why = words::excerpt(why.as_bytes());
            let text = format!("logs of {node} were not read: {why}");
            result.note("not-read", severity, text);
        }
        let mut counts = serde_json::Map::new();
        for (MatchGroup { at, .. }, found) in found {
            let pattern = &self.kinds[at];
            counts.insert(pattern.kind.clone(), json!(count_by_pattern[&at]));
            // A full disk is no news in a run with the fault of that name.
            let is_injected = input.faults.iter().any(|fault| fault.kind == pattern.kind);
            let severity = match pattern.severity {
                Severity::Warning if is_injected => Severity::Info,
                severity => severity,
            };
            report_matches(&mut result, pattern, severity, found);
        }
        result.set_figure("lines_by_kind", counts);
        result.set_figure("log_count", input.logs.len());
        words::finish(result)
    }
}

/// `is_refusal` gets the number of the pattern, and the offset and bytes of a line that matches.
fn scan(
    log: &LogText<'_>,
    search: &LogSearch,
    budget: &dyn Budget,
    scanned: &mut Scanned,
    mut is_refusal: impl FnMut(usize, usize, &[u8]) -> bool,
) -> Result<(), harness_core::verdict::Exhausted> {
    let (mut offset, mut end_of_report, mut last_kind) = (0, 0, None);
    for (number, line) in log.bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        let start = offset;
        offset += line.len();
        scanned.lines += 1;
        if scanned.lines.is_multiple_of(SPEND_EVERY_LINES) {
            budget.spend(0)?;
        }
        let prefix = &line[..line.len().min(LINE_LIMIT_BYTES)];
        let kind_before = last_kind.take();
        let Some(at) = search.set.matches(prefix).iter().next() else {
            continue;
        };
        let (kind, after) = (search.kinds[at].kind.as_str(), &log.bytes[offset..]);
        last_kind = Some(kind);
        let origin = origin(kind, &log.bytes[..start], prefix, after);
        let is_harmless = origin.iter().any(|name| ends_only_a_connection(kind, name));
        if is_harmless
            || exception::continues_uncaught(kind, kind_before)
            || is_refusal(at, start, prefix)
        {
            continue;
        }
        let mut report = None;
        if scanned.splits_reports && is_report(kind) {
            // The summary at the end of a report matches the pattern too.
            if start < end_of_report {
                continue;
            }
            let read = SanitizerReport::read(kind, &log.bytes[start..]);
            end_of_report = start + read.length_bytes;
            report = Some(read);
        }
        let report_detail = report.as_ref().and_then(|report| report.detail.clone());
        let origin = origin.map(|name| format!("{kind}: {name}"));
        let detail = report_detail.clone().or(origin);
        let group = MatchGroup {
            report_detail,
            earlier_messages: scanned.messages.position_of(kind, prefix, after, log.node),
            at,
        };
        let entry = scanned.found.entry(group).or_default();
        entry.count += 1;
        if entry.locations.len() < LOCATIONS_SHOWN {
            entry.locations.push(format!(
                "{}:{} line {}",
                log.node,
                words::excerpt(log.path.as_bytes()),
                number + 1
            ));
        }
        if entry.first.is_none() {
            let shown = report.map_or_else(|| first_lines(&log.bytes[start..]), |read| read.shown);
            let mut facts = WitnessFacts::default();
            facts.file = Some(log.path.to_owned());
            (facts.line_number, facts.line) = (Some(number + 1), Some(words::escaped(line)));
            facts.signal = shown.iter().find_map(|line| signal_in(line));
            facts.detail = detail;
            entry.first = Some(FirstMatch {
                node: log.node.to_owned(),
                lines: shown.join(" ⏎ "),
                facts,
            });
        }
    }
    Ok(())
}

fn first_lines(log: &[u8]) -> Vec<String> {
    let lines = log.split(|byte| *byte == b'\n').take(1 + FOLLOWING_LINES);
    let excerpts = lines.map(words::excerpt);
    excerpts.filter(|line| !line.is_empty()).collect()
}

fn report_matches(
    result: &mut CheckResult,
    pattern: &LineKind,
    severity: Severity,
    found: PatternMatches,
) {
    let Some(first) = found.first else { return };
    let times = words::plural(
        usize::try_from(found.count).unwrap_or(usize::MAX),
        "line",
        "lines",
    );
    let locations = found.locations.join(", ");
    result.note(
        &pattern.kind,
        severity,
        format!(
            "{} {times} ({locations}): {} ({})",
            pattern.title, first.lines, pattern.why
        ),
    );
    if pattern.severity == Severity::Error {
        let story = format!(
            "{} says: {}. It is an error because {}.",
            found.locations[0], first.lines, pattern.why
        );
        let mut witness = words::witness(&pattern.kind, pattern.title, story, &[], &[]);
        witness.nodes = vec![first.node];
        result.add_witness(witness, first.facts);
    }
}
