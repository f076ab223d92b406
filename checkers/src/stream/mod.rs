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
//! | `assign`, `subscribe` | the keys that the reader goes on with | |
//!
//! The last part of a poll is optional. It is a notice of progress: the reader has now got all entries up to there.
//! The sends of one operation that share a position are a batch, which must arrive in one poll.
//!
//! Without `seek`, `trim`, notices and batches, this is the history of Jepsen's and Maelstrom's Kafka workloads, and
//! the rules are those of `jepsen.tests.kafka`.
//!
//! | module | checks |
//! | --- | --- |
//! | `entries` | that all agree on the entry at each position, and that it was sent |
//! | `writers` | that positions rise with the order of the sends, and that transactions read in no cycle |
//! | `readers` | that each reader gets each entry once and in order, and at the end all entries |

use harness_core::{
    history::Outcome,
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict},
};
use serde::Deserialize;

mod anomalies;
mod entries;
mod log;
mod parse;
mod planted;
mod readers;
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
const OPERATIONS: [&str; 9] = [
    "send",
    "poll",
    "txn",
    "seek",
    "trim",
    "assign",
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
        let mut anomalies = Anomalies::new(CheckResult::new(self.name(), Verdict::Valid, ""));
        entries::check(&log, &mut anomalies);
        anomalies.only_count_after_conflict();
        writers::check(&log, *self, &mut anomalies);
        let unread = readers::check(&log, *self, &mut anomalies);

        let (mut result, counts) = anomalies.finish();
        let entries = log.entry_count();
        let shown = words::plural(entries, "entry", "entries");
        let mut calls = history.calls.iter();
        let has_success = calls.any(|call| call.operation.outcome == Outcome::Ok);
        if !counts.is_empty() {
            let kinds = Vec::from_iter(counts.iter().map(|(kind, count)| (*count, *kind)));
            result.verdict = Verdict::Invalid;
            result.summary = format!("{shown}: {}", words::tally(&kinds));
        } else if entries == 0 || !has_success {
            result.verdict = Verdict::Unknown;
            "no entry was acknowledged or delivered".clone_into(&mut result.summary);
            words::nothing_judged(&mut result, input.history);
        } else if unread > 0 {
            let unread = words::count(unread);
            result.summary = format!("{unread} of {shown} were not read at the end");
            if log.history.last_poll_without_result.is_some() {
                result.summary += ", unless by a poll that has no result; of a run of Maelstrom, check history.txt";
            }
            let text = format!("{}, so they may be lost", result.summary);
            words::left_out(&mut result, "not-read", text);
        } else {
            result.summary = format!("{shown}, delivered in order and without gaps");
        }
        result.looked_at = history.calls.len() as u64;
        result.set_figure("entry_count", entries);
        result.set_figure("unread_count", unread);
        result.set_figure("anomaly_counts", counts);
        names::qualify(words::finish(result), input, &OPERATIONS)
    }
}
