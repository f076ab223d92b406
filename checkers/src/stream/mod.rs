//! Checks an ordered stream: a watch, a change feed, or a log with offsets.
//!
//! Writers append distinct values to the stream of a key, and get a position for each. Readers follow the stream from a
//! position. Positions may have gaps, so an entry is known only from a send that took effect, or from a poll.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | `send`, `poll`, `txn` | steps: `["send", key, v]`, `["poll"]` | `["send", key, [position, v]]`, `["poll", {key: [[position, v], …]}, {key: position}]` |
//! | `seek` | `{key: position}`, where null is the end of the stream | the same, with each null filled in |
//! | `trim` | a position, before which all keys may lose their entries | |
//! | `assign`, `assign-from-beginning`, `subscribe` | the keys that the reader goes on with | |
//!
//! The last part of a poll is optional. It is a notice of progress: the reader has now got all entries up to there.
//! The sends of one operation that share a position are a batch, which must arrive in one poll.
//!
//! A history with `txn`, `assign` or `subscribe`, and without `seek`, is one of Jepsen's or Maelstrom's Kafka workload.
//! It has no batches, and the rules are those of `jepsen.tests.kafka`. The product may move a subscriber between two
//! operations. It may also move any reader between two polls, in the keys of the operation's step `["rebalance", keys]`.
//!
//! | module | checks |
//! | --- | --- |
//! | `entries` | that all agree on the entry at each position, and that it was sent |
//! | `writers` | that positions rise with the order of the sends, and that transactions read in no cycle |
//! | `readers` | that each reader gets each entry once and in order, and at the end all entries |
//! | `unread` | that the readers together get each entry, in a history without seeks |

use std::collections::BTreeMap;

use harness_core::{
    history::{History, Outcome},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde::Deserialize;

mod anomalies;
mod entries;
mod examples;
mod log;
mod parse;
mod planted;
mod readers;
mod unread;
mod writers;

use self::{anomalies::Anomalies, log::Log, parse::StreamHistory};
use crate::{
    descriptor::{Alias, CheckerInfo, names, parse_options},
    verify::{self, Verifier},
    words,
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "stream",
    about: "every reader of a log or watch gets the same entries, in order and without gaps",
    aliases: || vec![Alias::Synonym("kafka")],
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<Options>(options)?)),
    verifier: Verifier::Each(verify::stream::witness),
    planted: || vec![planted::family()],
};

/// The last two are Jepsen's and Maelstrom's, and say nothing about the entries.
const OPERATIONS: [&str; 10] = [
    "send",
    "poll",
    "txn",
    "seek",
    "trim",
    "assign",
    "assign-from-beginning",
    "subscribe",
    "crash",
    "debug-topic-partitions",
];
/// Estimated memory for each entry that was sent or delivered, with its parsed value.
const ENTRY_BYTES: u64 = 250;

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// A send gets a later position than all that were acknowledged before it began, also to other processes.
    linearizable: bool,
    /// A reader whose next entries were trimmed goes on after them, and gets no error.
    skips_trimmed: bool,
    /// Transactions may read each other's sends in a cycle, as Jepsen allows with `ww-deps`.
    allow_cycles: bool,
}

impl Checker for Options {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let mut history = StreamHistory::default();
        for operation in &input.history.operations {
            history.add(operation);
            if let Err(limit) = budget.spend(history.entry_count * ENTRY_BYTES) {
                return CheckResult::unknown(self.name(), format!("{limit} while reading entries"));
            }
        }
        // An operation that cannot be read may have sent or delivered anything.
        let malformed = history.malformed.iter().copied();
        if let Some(unknown) = words::undecidable(self.name(), malformed, parse::EXPECTED) {
            return unknown;
        }

        let log = Log::of(&history);
        let mut anomalies = Anomalies::new(input.faults);
        entries::check(&log, &mut anomalies);
        anomalies.only_count_after_conflict();
        writers::check(&log, *self, &mut anomalies);
        let unread = readers::check(&log, *self, &mut anomalies);

        let (examples, counts) = anomalies.finish();
        let mut result = summarize(&log, &counts, unread, input.history);
        result.looked_at = history.calls.len() as u64;
        result.set_figure("entry_count", log.entry_count());
        result.set_figure("unread_count", unread);
        result.set_figure("anomaly_counts", counts);
        for example in examples {
            if !example.is_repetition {
                let witness = &example.witness;
                result.note(&witness.kind, Severity::Error, &*witness.story);
            }
            result.add_kept_witness(example.witness, example.facts);
        }
        names::qualify(result, input, &OPERATIONS)
    }
}

/// The verdict and its summary. `counts` has the anomalies by kind.
fn summarize(
    log: &Log<'_>,
    counts: &BTreeMap<&str, usize>,
    unread: usize,
    whole_history: &History,
) -> CheckResult {
    let mut result = CheckResult::new(CHECKER.name, Verdict::Valid, "");
    let entries = log.entry_count();
    let shown = words::plural(entries, "entry", "entries");
    let mut calls = log.history.calls.iter();
    let has_success = calls.any(|call| call.operation.outcome == Outcome::Ok);
    if !counts.is_empty() {
        let kinds: Vec<_> = counts.iter().map(|(kind, count)| (*count, *kind)).collect();
        result.verdict = Verdict::Invalid;
        result.summary = format!("{shown}: {}", words::tally(&kinds));
    } else if entries == 0 || !has_success {
        result.verdict = Verdict::Unknown;
        "no entry was acknowledged or delivered".clone_into(&mut result.summary);
        words::nothing_judged(&mut result, whole_history);
    } else if unread > 0 {
        let unread = words::count(unread);
        result.summary = format!("{unread} of {shown} were not read at the end");
        if log.history.last_poll_without_result.is_some() {
            result.summary +=
                ", unless by a poll that has no result; of a run of Maelstrom, check history.txt";
        }
        let text = format!("{}, so they may be lost", result.summary);
        words::left_out(&mut result, "not-read", text);
    } else {
        result.summary = format!("{shown}, delivered in order and without gaps");
        if log.history.has_subscribers() {
            result.summary += "; for subscribers, that is checked only within each operation";
        }
    }
    result
}
