//! Verifies the witnesses of `stream` from the definitions, with only the operations that each names.

use harness_core::{
    history::{Operation, Outcome},
    verdict::{CheckInput, Witness},
};
use serde_json::Value;

use super::Verification;

/// A value of a key, as one operation shows it.
#[derive(Clone)]
struct Mention<'a> {
    key: String,
    position: Option<i64>,
    value: &'a Value,
}

impl Mention<'_> {
    fn is_same_value(&self, other: &Self) -> bool {
        self.key == other.key && self.value == other.value
    }

    fn is_same_place(&self, other: &Self) -> bool {
        self.key == other.key && self.position.is_some() && self.position == other.position
    }
}

fn steps<'a>(operation: &'a Operation, name: &str) -> Vec<&'a Value> {
    let all = operation.output.as_array().or(operation.input.as_array());
    all.into_iter()
        .flatten()
        .filter(|step| step[0] == name)
        .collect()
}

fn sent(operation: &Operation) -> Vec<Mention<'_>> {
    let mut mentions = Vec::new();
    for step in steps(operation, "send") {
        let is_pair =
            operation.output.is_array() && step[2].as_array().is_some_and(|it| it.len() == 2);
        mentions.push(Mention {
            key: step[1]
                .as_str()
                .map_or_else(|| step[1].to_string(), str::to_owned),
            position: step[2][0].as_i64().filter(|_| is_pair),
            value: if is_pair { &step[2][1] } else { &step[2] },
        });
    }
    mentions
}

fn delivered(operation: &Operation) -> Vec<Mention<'_>> {
    let mut mentions = Vec::new();
    for step in steps(operation, "poll") {
        for (key, pairs) in step[1].as_object().into_iter().flatten() {
            mentions.extend(pairs.as_array().into_iter().flatten().map(|pair| Mention {
                key: key.clone(),
                position: pair[0].as_i64(),
                value: &pair[1],
            }));
        }
    }
    mentions
}

fn has(mentions: &[Mention<'_>], wanted: &Mention<'_>) -> bool {
    mentions.iter().any(|one| one.is_same_value(wanted))
}

fn any_pair<T>(items: &[T], holds: impl Fn(&T, &T) -> bool) -> bool {
    let mut firsts = items.iter().enumerate();
    firsts.any(|(at, one)| items[at + 1..].iter().any(|other| holds(one, other)))
}

/// What moves a reader in one key.
#[derive(Clone, Copy)]
enum Movement<'a> {
    Seek(i64),
    Entry(i64, &'a Value),
    Notice(i64),
}

fn movements<'a>(operation: &'a Operation, key: &str) -> Vec<Movement<'a>> {
    if &*operation.f == "seek" {
        let starts = [&operation.input[key], &operation.output[key]];
        let start = starts.into_iter().filter_map(Value::as_i64).min();
        return Vec::from_iter(start.map(Movement::Seek));
    }
    let mut all = Vec::new();
    for step in steps(operation, "poll") {
        let pairs = step[1][key].as_array().into_iter().flatten();
        all.extend(pairs.filter_map(|pair| Some(Movement::Entry(pair[0].as_i64()?, &pair[1]))));
        all.extend(step[2][key].as_i64().map(Movement::Notice));
    }
    all
}

/// The operations of a witness, within their history.
struct Claim<'a> {
    history: &'a [Operation],
    named: Vec<&'a Operation>,
    culprit: &'a Operation,
    options: &'a Value,
}

impl<'a> Claim<'a> {
    /// The values that the named operations show at a position.
    fn placed(&self) -> Vec<Mention<'a>> {
        let mut all = Vec::new();
        for operation in &self.named {
            all.extend(delivered(operation));
            all.extend(
                sent(operation)
                    .into_iter()
                    .filter(|_| self.has_committed(operation)),
            );
        }
        all.retain(|mention| mention.position.is_some());
        all
    }

    fn is_read(&self, mention: &Mention<'_>) -> bool {
        let mut polls = self.history.iter().filter(|it| it.outcome == Outcome::Ok);
        polls.any(|poll| has(&delivered(poll), mention))
    }

    fn has_committed(&self, operation: &Operation) -> bool {
        match operation.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => sent(operation).iter().any(|one| self.is_read(one)),
        }
    }

    fn senders(&self, mention: &Mention<'_>) -> Vec<&'a Operation> {
        self.history
            .iter()
            .filter(|it| has(&sent(it), mention))
            .collect()
    }

    /// Whether one operation has sent both, in a history that is not of Kafka.
    fn is_batch(&self, one: &Mention<'_>, other: &Mention<'_>) -> bool {
        let is_of_kafka = |operation: &Operation| {
            let names = ["txn", "assign", "assign-from-beginning", "subscribe"];
            names.contains(&&*operation.f) && operation.input.is_array()
        };
        let has_seeks = self.history.iter().any(|operation| &*operation.f == "seek");
        (has_seeks || !self.history.iter().any(is_of_kafka))
            && self.senders(one).iter().any(|send| has(&sent(send), other))
    }

    /// The position of a send, from any poll if its answer has none.
    fn position_of(&self, mention: &Mention<'_>) -> Option<i64> {
        let mut polled = self.history.iter().flat_map(delivered);
        mention
            .position
            .or_else(|| polled.find(|it| it.is_same_value(mention))?.position)
    }

    /// Whether the culprit got a value all of whose senders are as `holds` says.
    fn reads_from(&self, holds: impl Fn(&Operation) -> bool) -> bool {
        let mut values = delivered(self.culprit).into_iter();
        self.culprit.outcome == Outcome::Ok
            && values.any(|value| self.senders(&value).into_iter().all(&holds))
    }

    fn is_trimmed(&self, position: i64) -> bool {
        let ended = self.culprit.completed_index.unwrap_or(u64::MAX);
        self.history.iter().any(|it| {
            let may_have_trimmed =
                &*it.f == "trim" && it.outcome != Outcome::Fail && it.index < ended;
            may_have_trimmed && it.input.as_i64().is_some_and(|below| position < below)
        })
    }

    /// Whether `holds` for a movement of the culprit in some key. It gets the key, the position that the reader was
    /// waiting for, the entry before, and the movement.
    fn has_movement(
        &self,
        holds: impl Fn(&str, i64, Option<Movement<'_>>, Movement<'_>) -> bool,
    ) -> bool {
        let polls = steps(self.culprit, "poll").into_iter();
        let mappings = polls
            .flat_map(|step| [&step[1], &step[2]])
            .filter_map(Value::as_object);
        let earlier = self.history.iter().filter(|it| {
            it.process == self.culprit.process
                && it.index < self.culprit.index
                && it.outcome == Outcome::Ok
        });
        mappings.flat_map(|mapping| mapping.keys()).any(|key| {
            let (mut next, mut last_entry) = (None, None);
            for operation in earlier.clone().chain([self.culprit]) {
                for movement in movements(operation, key) {
                    let is_judged = operation.index == self.culprit.index;
                    if is_judged && next.is_some_and(|next| holds(key, next, last_entry, movement))
                    {
                        return true;
                    }
                    (next, last_entry) = match movement {
                        Movement::Seek(position) => (Some(position), None),
                        Movement::Entry(position, _) => {
                            (Some(position.saturating_add(1)), Some(movement))
                        }
                        Movement::Notice(position) => {
                            (next.max(Some(position.saturating_add(1))), last_entry)
                        }
                    };
                }
            }
            false
        })
    }

    /// Whether a named operation shows an entry of the key from `first` to `last` that a reader must get.
    fn has_entry_within(&self, placed: &[Mention<'_>], key: &str, first: i64, last: i64) -> bool {
        let is_excused =
            |position| self.options["skips_trimmed"] == true && self.is_trimmed(position);
        let mut positions = placed
            .iter()
            .filter(|it| it.key == key)
            .filter_map(|it| it.position);
        positions.any(|position| (first..=last).contains(&position) && !is_excused(position))
    }

    fn went_back(&self) -> bool {
        self.has_movement(
            |_, next, last_entry, movement| match (last_entry, movement) {
                (Some(Movement::Entry(last, other)), Movement::Entry(position, value))
                    if last == position =>
                {
                    let polls = steps(self.culprit, "poll");
                    // A further value at the same position is a part of a batch, if it came in the same poll.
                    other == value
                        || polls.len() > 1
                        || !delivered(self.culprit).iter().any(|it| it.value == other)
                }
                (_, Movement::Entry(position, _)) => position < next,
                _ => false,
            },
        )
    }

    fn send_went_back(&self) -> bool {
        let first = self.named[0];
        let is_ordered = first.process == self.culprit.process
            || (self.options["linearizable"] == true
                && first.completed_index < Some(self.culprit.index));
        let sends = Vec::from_iter(self.named.iter().flat_map(|it| sent(it)));
        is_ordered
            && any_pair(&sends, |earlier, later| {
                let positions = self.position_of(earlier).zip(self.position_of(later));
                earlier.key == later.key
                    && positions.is_some_and(|(earlier, later)| later < earlier)
            })
    }

    fn is_split(&self) -> bool {
        let got = delivered(self.culprit);
        let batch = Vec::from_iter(self.named.iter().flat_map(|it| sent(it)));
        let (present, missing): (Vec<_>, Vec<_>) = batch.iter().partition(|it| has(&got, it));
        missing.iter().any(|missing| {
            let position = self.position_of(missing);
            present.iter().any(|it| {
                it.key == missing.key && position.is_some() && self.position_of(it) == position
            })
        })
    }

    /// Either no poll got a value of a named send, or a reader after the last send did not get a named entry.
    fn is_lost(&self) -> bool {
        let poll = self.culprit;
        let last_seek = self
            .history
            .iter()
            .rfind(|it| &*it.f == "seek" && it.process == poll.process);
        let Some(seek) = last_seek else {
            let mut sends = self.named.iter().filter(|it| self.has_committed(it));
            return sends.any(|send| sent(send).iter().any(|it| !self.is_read(it)));
        };
        let since = || self.history.iter().filter(|it| it.index > seek.index);
        let own = since().filter(|it| it.process == poll.process);
        let got = Vec::from_iter(own.flat_map(delivered));
        let is_due = |entry: &Mention<'_>| {
            let (start, position) = (movements(seek, &entry.key), entry.position.unwrap_or(0));
            matches!(start[..], [Movement::Seek(start)] if start <= position)
                && !self.is_trimmed(position)
        };
        since().all(|it| sent(it).is_empty())
            && self.placed().iter().any(|it| is_due(it) && !has(&got, it))
    }

    fn is_cycle(&self) -> bool {
        let successors = self.named.iter().cycle().skip(1);
        self.named.iter().zip(successors).all(|(one, next)| {
            let follows = one.process == next.process && one.index < next.index;
            follows || sent(one).iter().any(|it| has(&delivered(next), it))
        })
    }
}

pub(crate) fn witness(options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let history = &input.history.operations[..];
    let find = |index: &u64| history.iter().find(|operation| operation.index == *index);
    let named: Option<Vec<_>> = witness.operations.iter().map(find).collect();
    let (Some(named), Some(culprit)) = (named, witness.operations.last().and_then(find)) else {
        return Verification::Refuted("it names no operations of the history".to_owned());
    };
    let claim = Claim {
        history,
        named,
        culprit,
        options,
    };
    let placed = claim.placed();
    let is_proved = match witness.kind.as_str() {
        "diverged" => any_pair(&placed, |one, other| {
            one.is_same_place(other) && one.value != other.value && !claim.is_batch(one, other)
        }),
        "duplicated" => any_pair(&placed, |one, other| one.is_same_value(other) && !one.is_same_place(other)),
        "unexpected" => claim.reads_from(|_| false),
        "aborted-read" => claim.reads_from(|send| send.outcome == Outcome::Fail),
        "precommitted-read" => claim.reads_from(|send| send.index == culprit.index),
        "future-read" => claim.reads_from(|send| culprit.completed_index < Some(send.index)),
        "skipped" => claim.has_movement(|key, next, _, movement| {
            matches!(movement, Movement::Entry(at, _) if claim.has_entry_within(&placed, key, next, at.saturating_sub(1)))
        }),
        "false-progress" => claim.has_movement(|key, next, _, movement| {
            matches!(movement, Movement::Notice(at) if claim.has_entry_within(&placed, key, next, at))
        }),
        "progress-went-back" => claim.has_movement(|_, next, _, movement| {
            matches!(movement, Movement::Notice(at) if at.saturating_add(1) < next)
        }),
        "read-went-back" => claim.went_back(),
        "send-went-back" => claim.send_went_back(),
        "split-batch" => claim.is_split(),
        "lost" => claim.is_lost(),
        "causality-cycle" => claim.is_cycle(),
        other => return Verification::NotTried(format!("{other} is no kind of this checker")),
    };
    Verification::of(is_proved, "its operations do not show that")
}
