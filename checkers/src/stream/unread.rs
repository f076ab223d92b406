//! Decides which unread entries are lost, in a history without seeks. There, the readers together must get each entry.
//!
//! A history may end at any point, so an unread entry is lost only if a reader has passed it, or has waited for it.

use std::collections::HashMap;

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    length,
};

use super::{
    anomalies::Anomalies,
    log::{Log, Placed},
    parse::{Action, Assignment, Call, KeyId},
    readers::PATIENCE,
};
use crate::words::process;

/// A reader that gets nothing in so many polls in a row has waited long enough. Jepsen's text format has no times.
const EMPTY_POLLS: usize = 5;

/// The first and the last of the polls in which a reader has waited for the entries of a key.
#[derive(Clone, Copy)]
struct Wait<'a> {
    first: &'a Operation,
    last: &'a Operation,
}

/// A reader whose keys are assigned. A subscriber may never be given one of its keys, so its polls prove nothing.
struct AssignedReader<'a> {
    keys: &'a [KeyId],
    /// Its latest polls, as far as they came after the last send and got nothing.
    empty_polls: Vec<&'a Operation>,
}

/// Returns the number of acknowledged entries that were neither read nor proved to be lost.
pub fn check(log: &Log<'_>, anomalies: &mut Anomalies) -> usize {
    let waits = waits_by_key(log);
    let is_read = |placed: &&Placed| log.values[placed.value].reader.is_some();
    let streams = log.streams.iter();
    let highest_read: Vec<_> = streams.map(|stream| stream.iter().rfind(is_read)).collect();
    let kept_from = log.trimmed_below(u64::MAX);
    let mut unread = 0;
    for (value, facts) in log.values.iter().enumerate() {
        let position = facts.place.map(|placed| placed.position);
        let is_due = facts.reader.is_none() && position.is_none_or(|own| own >= kept_from);
        let Some(sender) = facts
            .sender
            .filter(|call| is_due && log.has_committed(*call))
        else {
            continue;
        };
        let (send, key) = (log.operation(sender), log.key_of(value));
        if Some(send.index) < log.history.last_poll_without_result {
            unread += usize::from(send.outcome == Outcome::Ok);
            continue;
        }
        let later = highest_read[key]
            .filter(|later| position.is_some_and(|own| own <= later.position))
            .and_then(|later| log.values[later.value].reader);
        let (poll, proof) = match (later, waits[key]) {
            (Some(reader), _) => (log.operation(reader), "got a later entry"),
            _ if send.outcome != Outcome::Ok => continue,
            (None, Some(wait)) if send.completed_index < Some(wait.first.index) => {
                (wait.last, "polled after that")
            }
            _ => {
                unread += 1;
                continue;
            }
        };
        anomalies.add("lost", "An entry never arrived.", &[send, poll], || {
            let (sender, entry) = (process(send), log.history.describe(value, position));
            format!(
                "Process {sender} sent {entry}. No poll got it, although process {} {proof}.",
                process(poll)
            )
        });
    }
    unread
}

fn is_ok_poll(call: &Call<'_>) -> bool {
    matches!(call.action, Action::Steps { has_poll: true, .. })
        && call.operation.outcome == Outcome::Ok
}

/// The last wait for each key. In a history that gives its readers no keys, each poll is for all that is left of them.
fn waits_by_key<'a>(log: &Log<'a>) -> Vec<Option<Wait<'a>>> {
    let (calls, key_count) = (&log.history.calls, log.streams.len());
    let gives_keys = |call: &Call<'_>| matches!(call.action, Action::Keys(..));
    if calls.iter().any(gives_keys) {
        return waits_of_assigned_readers(log);
    }
    let last_poll = calls.iter().rfind(|call| is_ok_poll(call));
    let wait = last_poll.map(|call| Wait {
        first: call.operation,
        last: call.operation,
    });
    vec![wait; key_count]
}

fn waits_of_assigned_readers<'a>(log: &Log<'a>) -> Vec<Option<Wait<'a>>> {
    let mut waits = vec![None; log.streams.len()];
    let mut readers: HashMap<Process, AssignedReader<'a>> = HashMap::new();
    for (id, call) in log.history.calls.iter().enumerate() {
        let (process, outcome) = (call.operation.process, call.operation.outcome);
        if let Action::Keys(keys, assignment) = &call.action {
            if outcome == Outcome::Ok && *assignment != Assignment::Subscribed {
                let empty_polls = Vec::new();
                readers.insert(process, AssignedReader { keys, empty_polls });
            } else if outcome != Outcome::Fail {
                readers.remove(&process);
            }
        } else if is_ok_poll(call)
            && Some(id) > log.last_send
            && let Some(reader) = readers.get_mut(&process)
            && let Some(wait) = reader.add_poll(call)
        {
            for key in reader.keys {
                waits[*key] = Some(wait);
            }
        }
    }
    waits
}

impl<'a> AssignedReader<'a> {
    /// Returns the wait that ends with this poll, if it is long enough to prove a loss.
    fn add_poll(&mut self, call: &Call<'a>) -> Option<Wait<'a>> {
        if call.delivered().next().is_some() {
            self.empty_polls.clear();
            return None;
        }
        self.empty_polls.push(call.operation);
        let (first, last) = (self.empty_polls[0], call.operation);
        let waited_ns = last.invoked_ns.saturating_sub(first.invoked_ns);
        let is_long = self.empty_polls.len() >= EMPTY_POLLS || waited_ns >= length::ns(PATIENCE);
        is_long.then_some(Wait { first, last })
    }
}
