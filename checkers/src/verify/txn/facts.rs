//! The transactions of a history as plain lists of micro-operations.

use std::collections::{HashMap, HashSet};

use harness_core::{
    event::Process,
    history::{History, Outcome},
    verdict::Witness,
};
use serde_json::Value;

use super::answers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FactShape {
    Lists,
    Registers,
}

/// `["append", 1, 2]`, `["r", 1, [2]]`.
#[derive(Clone, Debug)]
pub(super) struct FactStep {
    pub write: bool,
    pub key: Value,
    pub value: Value,
}

impl FactStep {
    fn all(value: &Value) -> Vec<Self> {
        let step = |step: &Value| Self {
            write: step[0] != "r" && step[0] != "read",
            key: step[1].clone(),
            value: step[2].clone(),
        };
        elements(value).iter().map(step).collect()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Txn {
    pub index: u64,
    pub process: Process,
    pub outcome: Outcome,
    /// Index of its end, where it ended `ok`.
    pub ended: Option<u64>,
    /// Its steps: with what they read if it ended `ok`, else only those that write.
    pub steps: Vec<FactStep>,
}

impl Txn {
    /// The values it wrote to a key, in order.
    pub fn writes<'t>(&'t self, key: &'t Value) -> impl DoubleEndedIterator<Item = &'t Value> + 't {
        let of_key = self
            .steps
            .iter()
            .filter(move |step| step.write && step.key == *key);
        of_key.map(|step| &step.value)
    }

    /// The values it read from a key before its first write there.
    pub fn reads_first<'t>(&'t self, key: &'t Value) -> impl Iterator<Item = &'t Value> + 't {
        let mut of_key = self.steps.iter().filter(move |step| step.key == *key);
        std::iter::from_fn(move || of_key.next().filter(|step| !step.write)).map(|step| &step.value)
    }

    /// Keys of its steps, each once.
    pub fn keys(&self) -> Vec<&Value> {
        let mut keys: Vec<&Value> = Vec::new();
        for step in &self.steps {
            if !keys.contains(&&step.key) {
                keys.push(&step.key);
            }
        }
        keys
    }
}

/// All transactions of a history.
pub(super) struct TxnFacts {
    pub shape: FactShape,
    pub txns: Vec<Txn>,
    /// Non-null initial register values, by the key's JSON text.
    initial: HashMap<String, Value>,
}

impl TxnFacts {
    pub fn new(history: &History, shape: FactShape) -> Self {
        let (mut txns, mut disputed) = (Vec::new(), HashSet::new());
        let is_step = |step: &Value| elements(step).len() == 3 && step[0].is_string();
        let is_listed =
            |value: &Value| !elements(value).is_empty() && elements(value).iter().all(is_step);
        for operation in &history.operations {
            let ok = operation.outcome == Outcome::Ok;
            let request = FactStep::all(&operation.input);
            let reply = if ok && is_listed(&operation.output) {
                FactStep::all(&operation.output)
            } else {
                Vec::new()
            };
            if &*operation.f != "txn" && !is_listed(&operation.input) && reply.is_empty() {
                continue;
            }
            let steps = if !ok {
                request.into_iter().filter(|step| step.write).collect()
            } else if is_listed(&operation.input) {
                answers::known(&request, reply, &mut disputed)
            } else {
                reply
            };
            txns.push(Txn {
                index: operation.index,
                process: operation.process,
                outcome: operation.outcome,
                ended: operation
                    .completed_index
                    .filter(|_| operation.outcome == Outcome::Ok),
                steps,
            });
        }
        for txn in &mut txns {
            txn.steps.retain(|step| !disputed.contains(&step.key));
        }
        Self {
            shape,
            txns,
            initial: HashMap::new(),
        }
    }

    /// Determines each initial value: the configured one, else null if null was read, else the first value
    /// that was read but never written.
    pub fn find_initial(&mut self, configured: Option<&Value>) {
        let mut written: HashSet<(String, String)> = HashSet::new();
        for step in self.txns.iter().flat_map(|txn| &txn.steps) {
            if step.write {
                written.insert((step.key.to_string(), step.value.to_string()));
            }
        }
        let mut found: HashMap<String, Value> = HashMap::new();
        for txn in &self.txns {
            for (position, step) in txn.steps.iter().enumerate() {
                let own = |earlier: &FactStep| earlier.write && earlier.key == step.key;
                if step.write || txn.steps[..position].iter().any(own) {
                    continue;
                }
                let key = step.key.to_string();
                let name = step.key.as_str().unwrap_or(&key);
                let configured = match configured {
                    Some(Value::Object(by_key)) => by_key.get(name),
                    configured => configured,
                };
                if let Some(configured) = configured {
                    found.insert(key, configured.clone());
                } else if step.value.is_null() {
                    found.insert(key, Value::Null);
                } else if !written.contains(&(key.clone(), step.value.to_string())) {
                    found.entry(key).or_insert_with(|| step.value.clone());
                }
            }
        }
        found.retain(|_, value| !value.is_null());
        self.initial = found;
    }

    pub fn is_initial(&self, key: &Value, value: &Value) -> bool {
        match self.initial.is_empty() {
            true => value.is_null(),
            false => self.initial.get(&key.to_string()).unwrap_or(&Value::Null) == value,
        }
    }

    /// The transaction of an operation.
    pub fn txn(&self, index: u64) -> Result<&Txn, String> {
        self.txns
            .iter()
            .find(|txn| txn.index == index)
            .ok_or_else(|| format!("operation {index} is not a transaction"))
    }

    /// Transactions that wrote a value to a key.
    pub fn writers(&self, key: &Value, value: &Value) -> Vec<&Txn> {
        let wrote = |txn: &&Txn| txn.writes(key).any(|written| written == value);
        self.txns.iter().filter(wrote).collect()
    }

    /// Whether it is known to have taken effect: it ended `ok`, or one of its writes was read.
    pub fn took_effect(&self, txn: &Txn) -> bool {
        let seen = |step: &FactStep| {
            self.reads().any(|(_, read)| {
                read.key == step.key
                    && match self.shape {
                        FactShape::Lists => elements(&read.value).contains(&step.value),
                        FactShape::Registers => read.value == step.value,
                    }
            })
        };
        match txn.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => txn.steps.iter().any(seen),
        }
    }

    /// All reads, each with its transaction.
    pub fn reads(&self) -> impl Iterator<Item = (&Txn, &FactStep)> {
        let of = |txn| move |step| (txn, step);
        self.txns
            .iter()
            .flat_map(move |txn| txn.steps.iter().map(of(txn)))
            .filter(|(_, step)| !step.write)
    }

    /// A longest list that was read of a key.
    pub fn longest(&self, key: &Value) -> &[Value] {
        let reads = self.reads().filter(|(_, read)| read.key == *key);
        let lists = reads.map(|(_, read)| elements(&read.value));
        lists.fold(&[], |best, next| match next.len() > best.len() {
            true => next,
            false => best,
        })
    }
}

/// The elements of a list that was read.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Whether a witness has edges. Fails if they do not form a cycle.
pub(super) fn is_closed(witness: &Witness) -> Result<bool, String> {
    let next = witness.edges.iter().cycle().skip(1);
    match witness
        .edges
        .iter()
        .zip(next)
        .find(|(edge, next)| edge.to != next.from)
    {
        Some((edge, _)) => Err(format!("no edge leaves operation {}", edge.to)),
        None => Ok(!witness.edges.is_empty()),
    }
}
