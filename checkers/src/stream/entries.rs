//! Checks that each position has one entry, each value one position, and each delivered value a send that may have
//! taken effect.

use harness_core::{history::Outcome, order::OrderBy};

use super::{
    anomalies::{Anomalies, DIVERGED, DUPLICATED},
    log::{CallId, Log, Placed},
    parse::Entry,
};
use crate::words::process;

pub fn check(log: &Log<'_>, anomalies: &mut Anomalies) {
    let allows_batches = log.history.allows_batches();
    for stream in &log.streams {
        for shared in stream.chunk_by(|one, other| one.position == other.position) {
            check_position(log, shared, allows_batches, anomalies);
        }
        for placed in stream {
            check_value(log, *placed, anomalies);
        }
    }
    for (value, facts) in log.values.iter().enumerate() {
        if let Some(reader) = facts.reader {
            let position = facts.place.map(|placed| placed.position);
            check_origin(log, Entry { position, value }, reader, anomalies);
        }
    }
}

/// `shared` has all values at one position, which must be one batch.
fn check_position(
    log: &Log<'_>,
    shared: &[Placed],
    allows_batches: bool,
    anomalies: &mut Anomalies,
) {
    let sender = |placed: &Placed| log.values[placed.value].sender;
    let first = shared[0];
    let is_foreign = |other: &&Placed| {
        !allows_batches || sender(other).is_none() || sender(other) != sender(&first)
    };
    if let Some(other) = shared[1..].iter().find(is_foreign) {
        let title = "One position has two different entries.";
        add_conflict(log, (DIVERGED, title), [first, *other], anomalies);
    }
}

fn check_value(log: &Log<'_>, placed: Placed, anomalies: &mut Anomalies) {
    let first = log.values[placed.value].place;
    if let Some(first) = first.filter(|first| first.position != placed.position) {
        let title = "One value is at two positions.";
        add_conflict(log, (DUPLICATED, title), [first, placed], anomalies);
    }
}

fn add_conflict(
    log: &Log<'_>,
    (kind, title): (&'static str, &str),
    mut places: [Placed; 2],
    anomalies: &mut Anomalies,
) {
    // The earlier operation has the data that was replaced, and the later one is the culprit.
    places.order_by_key(|placed| placed.shown_by);
    let operations = places.map(|placed| log.operation(placed.shown_by));
    anomalies.add(kind, title, &operations, || {
        let [one, other] = places.map(|placed| log.describe(placed));
        let [first, second] = operations.map(process);
        format!("Process {first} was told of {one}, and process {second} of {other}.")
    });
}

fn check_origin(log: &Log<'_>, entry: Entry, reader: CallId, anomalies: &mut Anomalies) {
    let read = log.operation(reader);
    let story = |end: &str| {
        let entry = log.history.describe(entry.value, entry.position);
        format!("Process {} got {entry}, {end}.", process(read))
    };
    let Some(sender) = log.values[entry.value].sender else {
        let title = "An entry appeared that was never sent.";
        return anomalies.add("unexpected", title, &[read], || {
            story("which no process has sent")
        });
    };
    let send = log.operation(sender);
    let (kind, title, end) = if send.outcome == Outcome::Fail {
        (
            "aborted-read",
            "An entry appeared whose send had failed.",
            "whose send had failed",
        )
    } else if sender == reader {
        (
            "precommitted-read",
            "A transaction read its own send.",
            "which it had not committed yet",
        )
    } else if read.completed_index.is_some_and(|end| end < send.index) {
        (
            "future-read",
            "An entry appeared before it was sent.",
            "which was sent only later",
        )
    } else {
        return;
    };
    anomalies.add(kind, title, &[send, read], || story(end));
}
