//! Checks that positions rise with the order of the sends, and that no transactions read from each other in a cycle.

use std::collections::HashMap;

use harness_core::{event::Process, history::Outcome, order::OrderBy};

use super::{
    Anomalies, Options,
    log::{CallId, Log, Placed},
    parse::{Action, KeyId},
};
use crate::words::process;

pub fn check(log: &Log<'_>, options: Options, anomalies: &mut Anomalies) {
    if options.linearizable {
        check_real_time(log, anomalies);
    }
    check_each_process(log, options, anomalies);
    if !options.allow_cycles {
        check_cycles(log, anomalies);
    }
}

/// The sends of a call whose positions are known, in its order.
fn placed_sends<'a>(log: &'a Log<'_>, call: CallId) -> impl Iterator<Item = Placed> + 'a {
    let has_committed = log.has_committed(call);
    let sends = log.history.calls[call].sends().iter();
    sends
        .filter(move |_| has_committed)
        .filter_map(move |entry| {
            let seen = log.values[entry.value].place.map(|placed| placed.position);
            Some(Placed {
                position: entry.position.or(seen)?,
                value: entry.value,
                shown_by: call,
            })
        })
}

/// Reports the later send if its position is before that of the earlier one. Equal positions are a batch, or diverge.
fn check_order(log: &Log<'_>, earlier: Placed, later: Placed, anomalies: &mut Anomalies) {
    if later.position >= earlier.position {
        return;
    }
    let operations = [earlier, later].map(|placed| log.operation(placed.shown_by));
    let title = "A later send got an earlier position.";
    anomalies.add("send-went-back", title, &operations, || {
        let [first, second] = operations.map(process);
        let [earlier, later] = [earlier, later].map(|placed| log.describe(placed));
        format!("Process {first} sent {earlier}. After that, process {second} sent {later}.")
    });
}

fn check_each_process(log: &Log<'_>, options: Options, anomalies: &mut Anomalies) {
    let mut last_sends: HashMap<Process, HashMap<KeyId, Placed>> = HashMap::new();
    for (id, call) in log.history.calls.iter().enumerate() {
        let own = last_sends.entry(call.operation.process).or_default();
        match &call.action {
            Action::Keys(keys, _) if call.operation.outcome != Outcome::Fail => {
                own.retain(|key, _| keys.contains(key));
            }
            // The order of different calls has been checked in real time.
            _ if options.linearizable => own.clear(),
            _ => {}
        }
        for later in placed_sends(log, id) {
            if let Some(earlier) = own.insert(log.key_of(later.value), later) {
                check_order(log, earlier, later, anomalies);
            }
        }
    }
}

fn check_real_time(log: &Log<'_>, anomalies: &mut Anomalies) {
    let calls = 0..log.history.calls.len();
    let acknowledgement = |call| {
        let operation = log.operation(call);
        let end = operation.completed_index;
        Some((end.filter(|_| operation.outcome == Outcome::Ok)?, call))
    };
    let mut acknowledged = Vec::from_iter(calls.clone().filter_map(acknowledgement));
    acknowledged.order_by_key(|(end, _)| *end);
    let mut acknowledged = acknowledged.into_iter().peekable();

    let mut highest: Vec<Option<Placed>> = vec![None; log.streams.len()];
    for call in calls {
        let began = log.operation(call).index;
        while let Some((_, ended)) = acknowledged.next_if(|(end, _)| *end < began) {
            for placed in placed_sends(log, ended) {
                let of_key = &mut highest[log.key_of(placed.value)];
                if of_key.is_none_or(|it| it.position < placed.position) {
                    *of_key = Some(placed);
                }
            }
        }
        for later in placed_sends(log, call) {
            if let Some(earlier) = highest[log.key_of(later.value)] {
                check_order(log, earlier, later, anomalies);
            }
        }
    }
}

/// For each call, those that must have committed before it: the senders of what it read, and its process's last call.
fn predecessors(log: &Log<'_>) -> Vec<Vec<CallId>> {
    let mut last_calls = HashMap::new();
    let mut all = vec![Vec::new(); log.history.calls.len()];
    for (id, call) in log.history.calls.iter().enumerate() {
        let is_ok = call.operation.outcome == Outcome::Ok;
        if is_ok {
            let senders = call
                .delivered()
                .filter_map(|it| log.values[it.value].sender);
            all[id].extend(senders.filter(|sender| *sender != id));
            all[id].dedup();
        }
        all[id].extend(last_calls.get(&call.operation.process));
        if is_ok {
            last_calls.insert(call.operation.process, id);
        }
    }
    all
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visit {
    NotYet,
    OnPath,
    Done,
}

/// The first cycle that a depth-first search meets. Each of its calls is followed by a predecessor.
fn find_cycle(predecessors: &[Vec<CallId>]) -> Option<Vec<CallId>> {
    let mut visits = vec![Visit::NotYet; predecessors.len()];
    for root in 0..predecessors.len() {
        if visits[root] != Visit::NotYet {
            continue;
        }
        let mut path = vec![(root, predecessors[root].iter())];
        while let Some((call, waiting)) = path.last_mut() {
            visits[*call] = Visit::OnPath;
            match waiting.next().map(|next| (*next, visits[*next])) {
                Some((next, Visit::NotYet)) => path.push((next, predecessors[next].iter())),
                Some((next, Visit::OnPath)) => {
                    let calls = path.iter().map(|(call, _)| *call);
                    return Some(calls.skip_while(|call| *call != next).collect());
                }
                Some((_, Visit::Done)) => {}
                None => {
                    visits[*call] = Visit::Done;
                    path.pop();
                }
            }
        }
    }
    None
}

fn check_cycles(log: &Log<'_>, anomalies: &mut Anomalies) {
    // Without transactions, a cycle has a read of an entry that was sent later, which is reported as that.
    let mut calls = log.history.calls.iter();
    if !calls.any(|call| !call.sends().is_empty() && !call.deliveries().is_empty()) {
        return;
    }
    let Some(cycle) = find_cycle(&predecessors(log)) else {
        return;
    };
    let operations = Vec::from_iter(cycle.iter().rev().map(|call| log.operation(*call)));
    let title = "Transactions read from each other in a cycle.";
    anomalies.add("causality-cycle", title, &operations, || {
        format!(
            "Each of {} transactions read an entry of the one before it, or followed it in one process, and so did the first with the last.",
            operations.len()
        )
    });
}
