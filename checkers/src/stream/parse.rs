//! Reads the operations of a history. Keys and values get numbers, in the order of their first mention.

use std::{borrow::Cow, collections::HashMap};

use harness_core::history::{Operation, Outcome};
use serde_json::{Map, Value};

use crate::words;

pub const EXPECTED: &str = r#"steps such as ["send",KEY,[POSITION,VALUE]] and ["poll",{KEY:[[POSITION,VALUE]]}], or positions"#;

/// An index into [`StreamHistory::keys`].
pub type KeyId = usize;
/// An index into [`StreamHistory::values`].
pub type ValueId = usize;

#[derive(Clone, Copy)]
pub struct Entry {
    /// `None` if the client has not learnt it.
    pub position: Option<i64>,
    pub value: ValueId,
}

/// What one poll has returned for one key.
pub struct Delivery {
    pub key: KeyId,
    pub entries: Vec<Entry>,
    pub progress: Option<i64>,
}

pub enum Action {
    Steps {
        sends: Vec<Entry>,
        deliveries: Vec<Delivery>,
        has_poll: bool,
        /// The keys in which the product may have moved the reader before each of these polls.
        rebalanced: Vec<KeyId>,
    },
    /// The reader has these keys from now on, each with the position of its next entry if that is known.
    Seek(Vec<(KeyId, Option<i64>)>),
    /// The reader has these keys from now on, and loses its position in the others.
    Keys(Vec<KeyId>, Assignment),
    Trim(i64),
}

/// What happens to a reader's positions in the keys that it goes on with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Assignment {
    Kept,
    FromBeginning,
    /// The product assigns the keys, so a position may change between any two operations.
    Subscribed,
}

pub struct Call<'a> {
    pub operation: &'a Operation,
    pub action: Action,
}

impl Call<'_> {
    pub fn sends(&self) -> &[Entry] {
        match &self.action {
            Action::Steps { sends, .. } => sends,
            _ => &[],
        }
    }

    pub fn deliveries(&self) -> &[Delivery] {
        match &self.action {
            Action::Steps { deliveries, .. } => deliveries,
            _ => &[],
        }
    }

    pub fn rebalanced(&self) -> &[KeyId] {
        match &self.action {
            Action::Steps { rebalanced, .. } => rebalanced,
            _ => &[],
        }
    }

    pub fn delivered(&self) -> impl Iterator<Item = &Entry> {
        let deliveries = self.deliveries().iter();
        deliveries.flat_map(|delivery| &delivery.entries)
    }
}

#[derive(Default)]
pub struct StreamHistory<'a> {
    /// In the order of their invocations.
    pub calls: Vec<Call<'a>>,
    pub malformed: Vec<&'a Operation>,
    pub keys: Vec<Cow<'a, str>>,
    pub values: Vec<(KeyId, &'a Value)>,
    /// How often an entry was sent or delivered.
    pub entry_count: u64,
    /// The index at which the last poll ended that is ok and has no result, as the final ones in Maelstrom's `history.edn`.
    /// It may have got any entry.
    pub last_poll_without_result: Option<u64>,
    key_ids: HashMap<Cow<'a, str>, KeyId>,
    value_ids: HashMap<(KeyId, &'a Value), ValueId>,
}

impl<'a> StreamHistory<'a> {
    pub fn add(&mut self, operation: &'a Operation) {
        let action = match &*operation.f {
            "send" | "poll" | "txn" => self.steps(operation),
            "seek" => self.seek(operation),
            "trim" => operation.input.as_i64().map(Action::Trim),
            // The harness's own operation `assign` gives a member a role.
            "assign" | "subscribe" if !operation.input.is_array() => return,
            "assign" => self.assignment(operation, Assignment::Kept),
            "assign-from-beginning" => self.assignment(operation, Assignment::FromBeginning),
            "subscribe" => self.assignment(operation, Assignment::Subscribed),
            _ => return,
        };
        match action {
            Some(action) => self.calls.push(Call { operation, action }),
            None => self.malformed.push(operation),
        }
    }

    pub fn has_seeks(&self) -> bool {
        let mut calls = self.calls.iter();
        calls.any(|call| matches!(call.action, Action::Seek(_)))
    }

    pub fn has_subscribers(&self) -> bool {
        let mut calls = self.calls.iter();
        calls.any(|call| matches!(call.action, Action::Keys(_, Assignment::Subscribed)))
    }

    /// Whether the sends of one operation may share a position. In Kafka, each has an offset of its own.
    pub fn allows_batches(&self) -> bool {
        let is_of_kafka = |call: &Call<'_>| {
            matches!(call.action, Action::Keys(..)) || &*call.operation.f == "txn"
        };
        self.has_seeks() || !self.calls.iter().any(is_of_kafka)
    }

    fn assignment(&mut self, operation: &'a Operation, assignment: Assignment) -> Option<Action> {
        Some(Action::Keys(self.key_list(&operation.input)?, assignment))
    }

    fn key_list(&mut self, keys: &'a Value) -> Option<Vec<KeyId>> {
        Some(keys.as_array()?.iter().map(|key| self.key(key)).collect())
    }

    /// A key is a number in a send, and the text of that number in the mapping of a poll.
    fn key(&mut self, key: &'a Value) -> KeyId {
        let text = key.as_str().map(Cow::from);
        self.key_named(text.unwrap_or_else(|| key.to_string().into()))
    }

    fn key_named(&mut self, name: Cow<'a, str>) -> KeyId {
        *self.key_ids.entry(name).or_insert_with_key(|name| {
            self.keys.push(name.clone());
            self.keys.len() - 1
        })
    }

    fn entry(&mut self, key: KeyId, position: &Value, value: &'a Value) -> Option<Entry> {
        let position = optional_position(position)?;
        self.entry_count += 1;
        let value = *self.value_ids.entry((key, value)).or_insert_with(|| {
            self.values.push((key, value));
            self.values.len() - 1
        });
        Some(Entry { position, value })
    }

    /// An operation that is not ok may have a result too, with what it had done so far.
    fn steps(&mut self, operation: &'a Operation) -> Option<Action> {
        let result = operation.output.as_array();
        let steps = match operation.outcome {
            Outcome::Ok => result?,
            _ => result.or_else(|| operation.input.as_array())?,
        };
        let (mut sends, mut deliveries, mut has_poll) = (Vec::new(), Vec::new(), false);
        let mut rebalanced = Vec::new();
        for step in steps {
            let (name, arguments) = step.as_array()?.split_first()?;
            match (name.as_str()?, arguments) {
                ("send", [key, sent]) => {
                    let key = self.key(key);
                    sends.push(match sent.as_array().map(Vec::as_slice) {
                        Some([position, value]) if result.is_some() => {
                            self.entry(key, position, value)?
                        }
                        _ => self.entry(key, &Value::Null, sent)?,
                    });
                }
                ("poll", parts) => {
                    has_poll = true;
                    if parts.is_empty() && operation.outcome == Outcome::Ok {
                        self.last_poll_without_result =
                            self.last_poll_without_result.max(operation.completed_index);
                    }
                    self.add_poll(parts, &mut deliveries)?;
                }
                ("rebalance", [keys]) => rebalanced.extend(self.key_list(keys)?),
                _ => return None,
            }
        }
        Some(Action::Steps {
            sends,
            deliveries,
            has_poll,
            rebalanced,
        })
    }

    fn add_poll(&mut self, parts: &'a [Value], deliveries: &mut Vec<Delivery>) -> Option<()> {
        for (key, listed) in mapping(parts.first())? {
            let key = self.key_named(key.into());
            let mut entries = Vec::new();
            for pair in listed.as_array()? {
                let [position, value] = pair.as_array()?.as_slice() else {
                    return None;
                };
                entries.push(self.entry(key, position, value)?);
            }
            deliveries.push(Delivery {
                key,
                entries,
                progress: None,
            });
        }
        for (key, position) in mapping(parts.get(1))? {
            deliveries.push(Delivery {
                key: self.key_named(key.into()),
                entries: Vec::new(),
                progress: Some(position.as_i64()?),
            });
        }
        Some(())
    }

    /// A product may begin earlier than it was asked to, if it says so. If it begins later, it skips entries.
    fn seek(&mut self, operation: &'a Operation) -> Option<Action> {
        let mut starts = Vec::new();
        for (key, asked) in operation.input.as_object()? {
            let granted = optional_position(&operation.output[key])?;
            let start = optional_position(asked)?.into_iter().chain(granted).min();
            starts.push((self.key_named(key.into()), start));
        }
        Some(Action::Seek(starts))
    }

    /// `"3-17" at 42 of key 0`.
    pub fn describe(&self, value: ValueId, position: Option<i64>) -> String {
        let (key, value) = self.values[value];
        let at = position.map_or_else(String::new, |position| format!(" at {position}"));
        format!("{}{at} of {}", words::show(value), self.describe_key(key))
    }

    pub fn describe_key(&self, key: KeyId) -> String {
        format!("key {}", words::escaped(self.keys[key].as_bytes()))
    }
}

/// The outer `None` is for a value of another type.
fn optional_position(value: &Value) -> Option<Option<i64>> {
    match value {
        Value::Null => Some(None),
        value => value.as_i64().map(Some),
    }
}

/// The fields of a part that may be left out.
fn mapping(part: Option<&Value>) -> Option<impl Iterator<Item = (&String, &Value)>> {
    let fields: Option<&Map<String, Value>> = match part {
        None | Some(Value::Null) => None,
        Some(part) => Some(part.as_object()?),
    };
    Some(fields.into_iter().flatten())
}
