//! Checks that acknowledged data can still be read once the faults are healed.
//!
//! The checkers of the data judge only answers. A system that has destroyed its data may give none, and go on accepting
//! the writes of the harness's probe. So this module judges the final reads that failed.
//!
//! | the final reads of one request | witness |
//! | --- | --- |
//! | a member keeps answering that the data does not exist | `data-gone` |
//! | the members accept writes, and each of them keeps failing to return the data | `data-unavailable` |
//!
//! A member keeps failing if no try of [`ANSWER_LIMIT`] succeeds. That proves nothing, and leaves the run unknown, if
//! the client itself broke, the node was out of reach or starved of a processor, or the data has outgrown the deadline.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    facts::WitnessFacts,
    history::{Operation, Outcome},
    length,
    operation::{Effect, OperationKinds, RECEIPTS},
    signature::{DATA_GONE, DATA_UNAVAILABLE},
    verdict::{CheckInput, CheckResult, Severity, Verdict},
};
use serde_json::Value;

use crate::{
    final_reads::{ANSWER_LIMIT, BEHIND, MISSING, PHASE},
    processor::ProcessorWaits,
    reach,
    sql_errors::ImpossibleAnswer,
    total_queue,
    words::{self, end_ns},
};

/// The error kinds that say that a client is broken, and nothing about the system.
const OF_CLIENT: [&str; 3] = ["garbage", "client-died", "no-client"];
const TIMEOUT: &str = "timeout";

/// The tries of one request, by the node that they went through. `None` stands for clients without a node.
type TriesByNode<'a> = BTreeMap<Option<&'a str>, Vec<&'a Operation>>;

/// The failures with which one member's tries of a request ended.
struct FailedTries<'a> {
    first: &'a Operation,
    last: &'a Operation,
    count: usize,
}

/// A request that should have returned an acknowledged write, and did not.
struct UnreadData<'a> {
    kind: &'static str,
    write: &'a Operation,
    /// One for each member that is blamed.
    failures: Vec<FailedTries<'a>>,
}

/// Makes the result invalid if data cannot be read. `serving` are the members that accept writes, unless so many do not
/// that the data need not be available.
pub(super) fn judge(
    input: &CheckInput<'_>,
    serving: Option<&BTreeSet<String>>,
    result: &mut CheckResult,
) {
    let (kinds, waits) = (OperationKinds::of(input.meta), ProcessorWaits::of(input));
    let mut found: BTreeMap<&str, UnreadData<'_>> = BTreeMap::new();
    for tries in final_tries(input, &kinds).values() {
        if let Some(unread) = unread_data(input, &kinds, &waits, tries, serving) {
            found.entry(unread.kind).or_insert(unread);
        }
    }
    for unread in found.values() {
        unread.report(result);
    }
}

/// The final reads and dequeues, by request. There are none if a signal cut them short.
fn final_tries<'a>(
    input: &CheckInput<'a>,
    kinds: &OperationKinds,
) -> BTreeMap<String, TriesByNode<'a>> {
    let mut all: BTreeMap<String, TriesByNode<'a>> = BTreeMap::new();
    let Some(phase) = input.meta.phase(PHASE).filter(|it| it.end_ns.is_some()) else {
        return all;
    };
    let is_final_read = |operation: &&Operation| {
        operation.invoked_ns >= phase.start_ns.unsigned_abs()
            && (kinds.only_reads(operation)
                || kinds.effect(&operation.f) == Some(&Effect::Take)
                || &*operation.f == RECEIPTS)
    };
    for read in input.history.operations.iter().filter(is_final_read) {
        let request = all.entry(format!("{} {}", read.f, read.input.read()));
        let of_node = request.or_default().entry(read.node.as_deref());
        of_node.or_default().push(read);
    }
    all
}

fn unread_data<'a>(
    input: &CheckInput<'a>,
    kinds: &OperationKinds,
    waits: &ProcessorWaits,
    tries: &TriesByNode<'a>,
    serving: Option<&BTreeSet<String>>,
) -> Option<UnreadData<'a>> {
    let lasting = tries.values().filter_map(|own| FailedTries::at_end_of(own));
    let mut failures = Vec::from_iter(lasting.filter(|it| !it.is_excused(input, waits)));
    let write = last_write_for(failures.first()?.last, input, kinds)?;
    let kind = if failures.iter().any(FailedTries::says_missing) {
        failures.retain(FailedTries::says_missing);
        DATA_GONE
    } else {
        let serving = serving?;
        let has_failed = |node| failures.iter().any(|it| it.last.node.as_deref() == node);
        let may_have_data = |(node, own): (&Option<&'a str>, &Vec<&Operation>)| {
            let is_serving = node.is_none_or(|node| serving.contains(node));
            own.last().is_some_and(|last| is_answered(last)) || (is_serving && !has_failed(*node))
        };
        if tries.iter().any(may_have_data) {
            return None;
        }
        failures.retain(|it| {
            it.last
                .node
                .as_deref()
                .is_none_or(|node| serving.contains(node))
        });
        DATA_UNAVAILABLE
    };
    (!failures.is_empty()).then_some(UnreadData {
        kind,
        write,
        failures,
    })
}

fn error_kind(operation: &Operation) -> &str {
    operation.error.as_ref().map_or("", |error| &error.kind)
}

/// Whether the member showed its data, even if that was old or empty.
fn is_answered(read: &Operation) -> bool {
    read.outcome == Outcome::Ok || error_kind(read) == BEHIND || total_queue::says_empty(read)
}

/// The last acknowledged write to the data that this read asks for.
fn last_write_for<'a>(
    read: &Operation,
    input: &CheckInput<'a>,
    kinds: &OperationKinds,
) -> Option<&'a Operation> {
    let wanted = keys_in(&read.input.read());
    let is_wanted = |write: &Operation| {
        let written = keys_in(&write.input.read());
        wanted.is_empty() || written.iter().any(|key| wanted.contains(key))
    };
    let mut operations = input.history.operations.iter();
    operations
        .rfind(|write| write.outcome == Outcome::Ok && kinds.writes(write) && is_wanted(write))
}

/// The key of `[key, value]`, or those of a transaction's steps. A request for all data has none.
fn keys_in(request: &Value) -> Vec<Value> {
    match request.as_array().map(Vec::as_slice) {
        Some(steps @ [Value::Array(_), ..]) => steps.iter().map(|step| step[1].clone()).collect(),
        Some([key, ..]) => vec![key.clone()],
        _ => Vec::new(),
    }
}

impl<'a> FailedTries<'a> {
    /// `None` unless the system failed these tries for [`ANSWER_LIMIT`].
    fn at_end_of(tries: &[&'a Operation]) -> Option<Self> {
        let is_failure =
            |read: &&&Operation| !is_answered(read) && !OF_CLIENT.contains(&error_kind(read));
        let count = tries.iter().rev().take_while(is_failure).count();
        let (first, last) = (*tries.get(tries.len() - count)?, *tries.last()?);
        let failed_ns = end_ns(last).saturating_sub(first.invoked_ns);
        (failed_ns >= length::ns(ANSWER_LIMIT)).then_some(Self { first, last, count })
    }

    fn says_missing(&self) -> bool {
        [MISSING, ImpossibleAnswer::MissingTable.kind()].contains(&error_kind(self.last))
    }

    fn is_excused(&self, input: &CheckInput<'_>, waits: &ProcessorWaits) -> bool {
        let (node, from_ns) = (self.last.node.as_deref(), self.first.invoked_ns);
        let names = input.meta.nodes.iter().map(|it| it.name.as_str());
        let mut used = names.filter(|name| node.is_none_or(|node| node == *name));
        if used.any(|name| reach::out_of_reach(input, name, from_ns).is_some()) {
            return true;
        }
        let waited = waits.of_request(node, from_ns, end_ns(self.last));
        let is_starved = waited.is_some_and(|time| time.is_starved());
        !self.says_missing() && (is_starved || self.has_outgrown_deadline(input))
    }

    /// Whether the tries timed out, and even the fastest of the last few successes had needed half of that time.
    fn has_outgrown_deadline(&self, input: &CheckInput<'_>) -> bool {
        const LAST_SUCCESSES: usize = 3;
        let duration_ns = |read: &Operation| end_ns(read).saturating_sub(read.invoked_ns);
        let operations = input.history.operations.iter().rev();
        let kinds = OperationKinds::of(input.meta);
        let is_like = |read: &&Operation| read.f == self.last.f && !kinds.writes(read);
        let successes = operations.filter(|it| it.outcome == Outcome::Ok && is_like(it));
        let fastest_ns = successes.take(LAST_SUCCESSES).map(duration_ns).min();
        error_kind(self.last) == TIMEOUT && fastest_ns > Some(duration_ns(self.last) / 2)
    }
}

impl UnreadData<'_> {
    fn report(&self, result: &mut CheckResult) {
        let Some(&FailedTries { first, last, .. }) = self.failures.first() else {
            return;
        };
        let nodes = words::nodes_of(self.failures.iter().map(|it| it.last));
        let through = match nodes.is_empty() {
            true => "the cluster".to_owned(),
            false => nodes.join(", "),
        };
        let (title, summary) = match self.kind {
            DATA_GONE => (
                "Acknowledged data is gone.",
                format!("{through} answered that acknowledged data does not exist"),
            ),
            _ => (
                "No member returns the data.",
                format!("{through} accepted writes, but returned no data"),
            ),
        };
        let answer = last.error.as_ref().map_or("", |error| &error.message);
        let story = format!(
            "From {} to {}, all {} to {} through {through} failed, the last with: {}. The {} {} had been acknowledged at {}.",
            words::seconds(first.invoked_ns),
            words::seconds(end_ns(last)),
            words::plural(
                self.failures.iter().map(|it| it.count).sum(),
                "try",
                "tries"
            ),
            words::cut(&last.f, 40),
            words::error_excerpt(answer),
            words::cut(&self.write.f, 40),
            words::show(&self.write.input.read()),
            words::seconds(end_ns(self.write)),
        );
        result.summary = match result.verdict {
            Verdict::Invalid => format!("{}; {summary}", result.summary),
            _ => summary,
        };
        result.verdict = Verdict::Invalid;
        result.note(self.kind, Severity::Error, story.clone());
        let mut shown = vec![self.write, first, last];
        shown.dedup_by_key(|operation| operation.index);
        let mut witness = words::blame_last(self.kind, title, story, &shown);
        witness.nodes = nodes;
        let mut facts = WitnessFacts::default();
        facts.subject = Some(error_kind(last).to_owned());
        result.add_witness(witness, facts);
    }
}
