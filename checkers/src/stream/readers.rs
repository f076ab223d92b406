//! Follows each reader through the streams. It must get each entry once and in order, and in the end all entries.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use harness_core::{event::Process, history::Outcome, length, verdict::Edge};

use super::{
    Options,
    anomalies::{Anomalies, Anomaly},
    log::{CallId, Log, Placed},
    parse::{Action, Assignment, Delivery, Entry, KeyId},
    unread,
};
use crate::words::{self, end_ns, process};

/// An entry is lost if a final reader has waited this long for it.
pub const PATIENCE: Duration = Duration::from_secs(10);

const SKIPPED: &str = "skipped";

/// Where one reader is in one stream.
#[derive(Clone, Copy)]
struct Cursor {
    /// The lowest position that its next entry may have.
    next: i64,
    /// The last call that has moved it.
    moved_by: CallId,
    /// Whether it has got an entry since its seek.
    has_entry: bool,
}

#[derive(Default)]
struct Reader {
    cursors: BTreeMap<KeyId, Cursor>,
    last_seek: Option<CallId>,
    last_poll: Option<CallId>,
    is_subscriber: bool,
}

/// A key, the position of the entry that follows the missing ones, and the [`circumstance`].
type Gap = (KeyId, i64, Option<&'static str>);

/// The check of one call's deliveries.
struct Polling<'a, 'b> {
    log: &'a Log<'a>,
    call: CallId,
    /// The reader need not get the entries before this position.
    excused_below: i64,
    /// A gap stays, and readers may meet it long after its cause. So only the first of them is a witness.
    known_gaps: &'b mut HashSet<Gap>,
    anomalies: &'b mut Anomalies,
}

/// Returns the number of entries that the end of the history neither shows nor proves to be lost.
pub fn check(log: &Log<'_>, options: Options, anomalies: &mut Anomalies) -> usize {
    let mut readers: HashMap<Process, Reader> = HashMap::new();
    let mut known_gaps = HashSet::new();
    for (id, call) in log.history.calls.iter().enumerate() {
        let reader = readers.entry(call.operation.process).or_default();
        let outcome = call.operation.outcome;
        match &call.action {
            Action::Seek(starts) if outcome == Outcome::Ok => reader.seek(starts, id),
            Action::Seek(_) => *reader = Reader::default(),
            Action::Keys(keys, assignment) if outcome != Outcome::Fail => {
                reader.assign(keys, *assignment);
            }
            Action::Steps { has_poll: true, .. } => {
                let ended = call.operation.completed_index.unwrap_or(u64::MAX);
                let excused_below = match options.skips_trimmed {
                    true => log.trimmed_below(ended),
                    false => i64::MIN,
                };
                reader.poll(&mut Polling {
                    log,
                    call: id,
                    excused_below,
                    known_gaps: &mut known_gaps,
                    anomalies,
                });
            }
            _ => {}
        }
    }
    if log.history.has_seeks() {
        check_final_readers(log, readers.into_values(), anomalies)
    } else {
        unread::check(log, anomalies)
    }
}

impl Reader {
    fn seek(&mut self, starts: &[(KeyId, Option<i64>)], call: CallId) {
        let cursor = |next| Cursor {
            next,
            moved_by: call,
            has_entry: false,
        };
        let known = starts
            .iter()
            .filter_map(|(key, start)| Some((*key, cursor((*start)?))));
        *self = Self {
            cursors: known.collect(),
            last_seek: Some(call),
            ..Self::default()
        };
    }

    fn assign(&mut self, keys: &[KeyId], assignment: Assignment) {
        let keeps_positions = assignment == Assignment::Kept && !self.is_subscriber;
        self.cursors
            .retain(|key, _| keeps_positions && keys.contains(key));
        self.is_subscriber = assignment == Assignment::Subscribed;
    }

    /// A call that is not ok must have got the right entries too, but it leaves the reader where it was.
    fn poll(&mut self, polling: &mut Polling<'_, '_>) {
        let call = &polling.log.history.calls[polling.call];
        if self.is_subscriber {
            self.cursors.clear();
        }
        let mut moved = BTreeMap::new();
        for delivery in call.deliveries() {
            let before = self.cursors.get(&delivery.key).copied();
            let cursor = moved.entry(delivery.key).or_insert(before);
            let is_rebalanced = call.rebalanced().contains(&delivery.key);
            *cursor = polling.deliver(delivery, cursor.filter(|_| !is_rebalanced));
        }
        // The rebalance may have come after the last poll, too.
        for key in call.rebalanced() {
            self.cursors.remove(key);
            moved.remove(key);
        }
        if polling.log.operation(polling.call).outcome == Outcome::Ok {
            for (key, cursor) in moved {
                match cursor {
                    Some(cursor) => self.cursors.insert(key, cursor),
                    None => self.cursors.remove(&key),
                };
            }
            self.last_poll = Some(polling.call);
        }
    }
}

impl Polling<'_, '_> {
    fn deliver(&mut self, delivery: &Delivery, mut cursor: Option<Cursor>) -> Option<Cursor> {
        let is_same_batch =
            |one: &Entry, other: &Entry| one.position == other.position && one.value != other.value;
        for batch in delivery.entries.chunk_by(is_same_batch) {
            let Some(position) = batch[0].position else {
                continue;
            };
            if let Some(cursor) = cursor {
                self.check_entry(delivery.key, cursor, batch[0], position);
            }
            self.check_batch(delivery.key, batch, position);
            cursor = Some(Cursor {
                next: position.saturating_add(1),
                moved_by: self.call,
                has_entry: true,
            });
        }
        match (delivery.progress, cursor) {
            (Some(position), Some(cursor)) => self.check_progress(delivery.key, cursor, position),
            _ => cursor,
        }
    }

    /// The first entry from the cursor on that the reader must get.
    fn due(&self, key: KeyId, cursor: Cursor) -> Option<Placed> {
        let from = cursor.next.max(self.excused_below);
        self.log.entries_from(key, from).first().copied()
    }

    /// `event` says what happened to the reader at the cursor.
    fn report(
        &mut self,
        (kind, title): (&'static str, &str),
        cursor: Cursor,
        missed: Option<Placed>,
        event: impl FnOnce() -> String,
    ) {
        let log = self.log;
        let calls = missed.map(|placed| placed.shown_by).into_iter();
        let calls = calls.chain([cursor.moved_by, self.call]);
        let operations = Vec::from_iter(calls.map(|call| log.operation(call)));
        let poll = log.operation(self.call);
        let anomaly = Anomaly {
            kind,
            circumstance: circumstance(log, kind, cursor, missed),
            title,
            operations: &operations,
        };
        let edge = |from: CallId, words: String| Edge {
            from: log.operation(from).index,
            to: poll.index,
            words,
        };
        self.anomalies.add_with_edges(&anomaly, || {
            let waiting = format!("was waiting for position {} or a later one", cursor.next);
            let mut story = format!("Process {} {waiting}, and {}.", process(poll), event());
            let mut edges = vec![edge(cursor.moved_by, format!("the reader {waiting}"))];
            if let Some(missed) = missed {
                let entry = log.describe(missed);
                story += &format!(" It did not get {entry}.");
                edges.push(edge(missed.shown_by, format!("{entry} had to come first")));
            }
            (story, edges)
        });
    }

    fn check_entry(&mut self, key: KeyId, cursor: Cursor, entry: Entry, position: i64) {
        let history = self.log.history;
        let event = || format!("got {}", history.describe(entry.value, entry.position));
        if position < cursor.next {
            let anomaly = ("read-went-back", "A reader went back in the stream.");
            self.report(anomaly, cursor, None, event);
        } else if let Some(due) = self.due(key, cursor).filter(|due| due.position < position) {
            let anomaly = (SKIPPED, "A reader skipped an entry.");
            let circumstance = circumstance(self.log, SKIPPED, cursor, Some(due));
            if self.known_gaps.insert((key, position, circumstance)) {
                self.report(anomaly, cursor, Some(due), event);
            } else {
                self.anomalies.count(SKIPPED);
            }
        }
    }

    /// After a false notice, the reader's place is unknown: the entries that it lacks may still come.
    fn check_progress(&mut self, key: KeyId, mut cursor: Cursor, position: i64) -> Option<Cursor> {
        let history = self.log.history;
        let event = || {
            format!(
                "was told that it had all of {} up to {position}",
                history.describe_key(key)
            )
        };
        if position.saturating_add(1) < cursor.next {
            let anomaly = (
                "progress-went-back",
                "A notice of progress went back in the stream.",
            );
            self.report(anomaly, cursor, None, event);
        } else if let Some(due) = self.due(key, cursor).filter(|due| due.position <= position) {
            let anomaly = (
                "false-progress",
                "A notice of progress came before an entry that it covers.",
            );
            self.report(anomaly, cursor, Some(due), event);
            return None;
        } else if position >= cursor.next {
            (cursor.next, cursor.moved_by) = (position.saturating_add(1), self.call);
        }
        Some(cursor)
    }

    fn check_batch(&mut self, key: KeyId, batch: &[Entry], position: i64) {
        let log = self.log;
        let Some(sender) = log.values[batch[0].value].sender else {
            return;
        };
        if log.history.calls[sender].sends().len() <= 1 {
            return;
        }
        let shared = log.entries_from(key, position).iter();
        let mut shared = shared.take_while(|placed| placed.position == position);
        let is_missing = |placed: &&Placed| {
            log.values[placed.value].sender == Some(sender)
                && batch.iter().all(|entry| entry.value != placed.value)
        };
        if let Some(missing) = shared.find(is_missing) {
            let [send, poll] = [sender, self.call].map(|call| log.operation(call));
            let title = "A poll got only a part of a batch.";
            self.anomalies.add("split-batch", title, &[send, poll], || {
                let got = log.history.describe(batch[0].value, Some(position));
                format!(
                    "Process {} got {got} without {}.",
                    process(poll),
                    log.describe(*missing)
                )
            });
        }
    }
}

/// Separates anomalies of one kind that are likely to have different causes, so that one does not hide the other.
fn circumstance(
    log: &Log<'_>,
    kind: &str,
    cursor: Cursor,
    missed: Option<Placed>,
) -> Option<&'static str> {
    match missed {
        None => (!cursor.has_entry).then_some("after a seek"),
        Some(_) if kind != SKIPPED => None,
        Some(missed) if log.is_at_trim(missed.position) => Some("at a trim"),
        // The cluster has not lost it. One member lacks it, or has dropped it on its way to the reader.
        Some(missed) if log.values[missed.value].is_read_at_end => {
            Some("an entry that still exists")
        }
        Some(_) => None,
    }
}

/// A final reader has made its seek after the last send began. Each must get all entries that were not trimmed.
fn check_final_readers(
    log: &Log<'_>,
    readers: impl Iterator<Item = Reader>,
    anomalies: &mut Anomalies,
) -> usize {
    let finals = readers.filter(|reader| reader.last_seek > log.last_send);
    let finals = BTreeMap::from_iter(finals.map(|reader| (reader.last_seek, reader)));
    let kept_from = log.trimmed_below(u64::MAX);
    let mut reached = vec![kept_from; log.streams.len()];
    for reader in finals.values() {
        for (key, cursor) in &reader.cursors {
            reached[*key] = reached[*key].max(cursor.next);
            let due = log.entries_from(*key, cursor.next.max(kept_from)).first();
            let (Some(due), Some(poll)) = (due, reader.last_poll) else {
                continue;
            };
            let operations = [due.shown_by, cursor.moved_by, poll].map(|call| log.operation(call));
            let [shown, moved, poll] = operations;
            let waited_ns = poll
                .invoked_ns
                .saturating_sub(end_ns(moved).max(end_ns(shown)));
            if waited_ns >= length::ns(PATIENCE) {
                anomalies.add("lost", "An entry never arrived.", &operations, || {
                    let (entry, waited) = (log.describe(*due), words::seconds(waited_ns));
                    format!(
                        "At the end, process {} polled for {waited}, and did not get {entry}.",
                        process(poll)
                    )
                });
            }
        }
    }
    let is_acknowledged = |placed: &&Placed| {
        let sender = log.values[placed.value].sender;
        sender.is_some_and(|call| log.operation(call).outcome == Outcome::Ok)
    };
    let unread = reached
        .iter()
        .enumerate()
        .flat_map(|(key, next)| log.entries_from(key, *next));
    unread.filter(is_acknowledged).count()
}
