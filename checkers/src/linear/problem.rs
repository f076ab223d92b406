//! The [`KeyProblem`] of one key: how it is built from a history, and what deciding it returns.

use std::collections::HashMap;

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    verdict::Exhausted,
};
use serde_json::Value;

use super::{
    configs::FastMap,
    rows::WRITES,
    spec::{ModelCall, ModelError, Placement, SequentialSpec},
};

/// An operation of one key, ready for the search.
#[derive(Clone, Debug)]
pub(crate) struct SearchEntry {
    /// Index among the key's operations.
    pub operation: usize,
    /// Its kind: equal operations with equal results have equal classes.
    pub class: u32,
    /// Its bit in the mask while it is in flight. Unused for optional operations.
    pub slot: usize,
}

/// An event of one key, with the index of its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchStep {
    Call(u32),
    Return(u32),
    /// The call of an indeterminate operation, which never returns.
    Pending(u32),
}

/// One key's operations.
#[derive(Debug)]
pub(crate) struct KeyProblem<S: SequentialSpec> {
    pub spec: S,
    /// Operations by class.
    pub classes: Vec<S::Op>,
    pub entries: Vec<SearchEntry>,
    pub steps: Vec<SearchStep>,
    /// The largest number of concurrent operations.
    pub width: usize,
}

/// How a search ended.
#[derive(Debug)]
pub(crate) enum SearchOutcome {
    Linearizable,
    /// A prefix of the steps is not linearizable.
    Stuck(Stuck),
    /// A limit was reached.
    Exhausted {
        limit: Exhausted,
        /// Completions linearized before the limit was reached.
        placed: usize,
    },
}

/// The first return that cannot be linearized.
#[derive(Debug)]
pub(crate) struct Stuck {
    /// Number of the step, a return.
    pub step: usize,
    /// The possible states before that step, formatted for display.
    pub states: Vec<String>,
    /// The longest order found, as numbers of entries; empty if it was not recorded.
    pub order: Vec<u32>,
    /// The reason as a clause, if the key was decided without a search.
    pub because: Option<String>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SearchStats {
    pub steps: u64,
    pub explored: u64,
    pub frontier_max: usize,
    pub bytes_max: u64,
    /// Keys decided without a search.
    pub by_zones: usize,
}

/// An operation without its key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyOp<'a> {
    pub operation: &'a Operation,
    /// For a write or compare-and-set, the value that its `ok` reports, if any.
    pub argument: &'a Value,
    pub result: &'a Value,
}

impl KeyOp<'_> {
    /// For a model that takes `[key, value]` whole.
    pub fn with_key(self) -> Self {
        let operation = self.operation;
        let is_reported =
            keyed_reply(operation).is_some_and(|reply| reports_value(operation, reply));
        let argument = match is_reported {
            true => &*operation.output,
            false => &*operation.input,
        };
        Self { argument, ..self }
    }
}

const NULL: Value = Value::Null;

/// The completion's value without its key, if it has the key of the invocation.
fn keyed_reply(operation: &Operation) -> Option<&Value> {
    match operation.output.as_array()?.as_slice() {
        [key, reply] if *key == operation.input[0] => Some(reply),
        _ => None,
    }
}

/// Whether a completion says what was written, which then replaces the argument, as in Knossos: the system
/// may add to it, a version for example. A bare acknowledgement does not.
fn reports_value(operation: &Operation, reply: &Value) -> bool {
    operation.outcome == Outcome::Ok
        && match reply {
            _ if &*operation.f == "cas" => reply.as_array().is_some_and(|pair| pair.len() == 2),
            _ if !WRITES.contains(&&*operation.f) => false,
            Value::Null | Value::Bool(true) => false,
            Value::String(text) => !text.eq_ignore_ascii_case("ok"),
            _ => true,
        }
}

/// Guesses from their shape whether values carry keys.
pub(crate) fn looks_keyed(operations: &[&Operation]) -> bool {
    operations.iter().all(|operation| {
        let Some([_, value]) = operation.input.as_array().map(Vec::as_slice) else {
            return false;
        };
        match &*operation.f {
            "read" | "r" | "get" => value.is_null(),
            "cas" => value.as_array().is_some_and(|pair| pair.len() == 2),
            _ => true,
        }
    })
}

/// Operations by key, keys in the order of their first operation.
pub(crate) fn split<'a>(
    operations: &[&'a Operation],
    keyed: bool,
) -> Vec<(Option<&'a Value>, Vec<KeyOp<'a>>)> {
    if !keyed {
        let views = operations
            .iter()
            .map(|operation| KeyOp {
                operation,
                argument: match reports_value(operation, &operation.output) {
                    true => &operation.output,
                    false => &operation.input,
                },
                result: &operation.output,
            })
            .collect();
        return vec![(None, views)];
    }
    let mut keys: HashMap<&Value, usize> = HashMap::new();
    let mut split: Vec<(Option<&Value>, Vec<KeyOp<'_>>)> = Vec::new();
    for operation in operations {
        let (key, argument) = match operation.input.as_array().map(Vec::as_slice) {
            Some([key, argument]) => (key, argument),
            _ => (&NULL, &*operation.input),
        };
        let result = match operation.output.as_array().map(Vec::as_slice) {
            Some([other, result]) if other == key => result,
            _ => &*operation.output,
        };
        let reported = keyed_reply(operation).filter(|reply| reports_value(operation, reply));
        let argument = reported.unwrap_or(argument);
        let at = *keys.entry(key).or_insert_with(|| {
            split.push((Some(key), Vec::new()));
            split.len() - 1
        });
        split[at].1.push(KeyOp {
            operation,
            argument,
            result,
        });
    }
    split
}

/// Parses one key's operations with the model and sorts their calls and returns.
pub(crate) fn build<S: SequentialSpec>(
    spec: S,
    views: &[KeyOp<'_>],
) -> Result<KeyProblem<S>, (u64, ModelError)> {
    let mut draft = ProblemBuilder::new(spec, views.len());
    for view in views {
        let operation = view.operation;
        let call = ModelCall {
            f: &operation.f,
            process: match operation.process {
                Process::Client(number) => number,
                Process::Nemesis => u64::MAX,
            },
            outcome: operation.outcome,
            argument: view.argument,
            result: view.result,
            error: operation.error.as_deref(),
        };
        draft
            .add(&call, operation.index, operation.completed_index)
            .map_err(|error| (operation.index, error))?;
    }
    Ok(draft.finish())
}

pub(crate) struct ProblemBuilder<S: SequentialSpec> {
    spec: S,
    /// Invocation index of each operation.
    begun: Vec<u64>,
    placed: Placed<S::Op>,
}

impl<S: SequentialSpec> ProblemBuilder<S> {
    pub fn new(spec: S, size: usize) -> Self {
        Self {
            spec,
            begun: Vec::with_capacity(size),
            placed: Vec::with_capacity(size),
        }
    }

    /// Adds an operation with its event indices. Must be called in invocation order.
    pub fn add(
        &mut self,
        call: &ModelCall<'_>,
        begin: u64,
        end: Option<u64>,
    ) -> Result<(), ModelError> {
        let at = self.begun.len();
        self.begun.push(begin);
        match self.spec.classify(call)? {
            Placement::Required(op) => self.placed.push((at, op, end)),
            Placement::Optional(op) => self.placed.push((at, op, None)),
            Placement::Nothing => {}
        }
        Ok(())
    }

    pub fn finish(self) -> KeyProblem<S> {
        assemble(self.spec, &self.begun, self.placed)
    }
}

fn assemble<S: SequentialSpec>(spec: S, begun: &[u64], placed: Placed<S::Op>) -> KeyProblem<S> {
    let placed = without_useless(&spec, placed);
    let mut ids: FastMap<S::Op, u32> = FastMap::default();
    let mut classes = Vec::new();
    let mut entries: Vec<SearchEntry> = Vec::with_capacity(placed.len());
    let mut order: Vec<(u64, SearchStep)> = Vec::with_capacity(placed.len() * 2);
    for (at, op, end) in placed {
        let number = entries.len() as u32;
        let class = *ids.entry(op).or_insert_with_key(|op| {
            classes.push(op.clone());
            classes.len() as u32 - 1
        });
        let begin = begun[at];
        if let Some(end) = end {
            order.push((begin, SearchStep::Call(number)));
            order.push((end, SearchStep::Return(number)));
        } else {
            order.push((begin, SearchStep::Pending(number)));
        }
        entries.push(SearchEntry {
            operation: at,
            class,
            slot: 0,
        });
    }
    order.sort_unstable_by_key(|(index, _)| *index);
    let steps: Vec<SearchStep> = order.into_iter().map(|(_, step)| step).collect();
    let width = assign_slots(&mut entries, &steps);
    KeyProblem {
        spec,
        classes,
        entries,
        steps,
        width,
    }
}

type Placed<Op> = Vec<(usize, Op, Option<u64>)>;

fn without_useless<S: SequentialSpec>(spec: &S, placed: Placed<S::Op>) -> Placed<S::Op> {
    let of = |required: bool| {
        placed
            .iter()
            .filter(move |(_, _, end)| end.is_some() == required)
            .map(|(_, op, _)| op)
            .collect::<Vec<_>>()
    };
    let optional = of(false);
    if optional.is_empty() {
        return placed;
    }
    let mut useful = spec.useful(&of(true), &optional).into_iter();
    placed
        .into_iter()
        .filter(|(_, _, end)| end.is_some() || useful.next().unwrap_or(true))
        .collect()
}

/// Assigns each operation the lowest free mask bit. Returns the number of bits used.
fn assign_slots(entries: &mut [SearchEntry], steps: &[SearchStep]) -> usize {
    let mut free: std::collections::BTreeSet<usize> = std::collections::BTreeSet::new();
    let mut width = 0;
    for step in steps {
        match *step {
            SearchStep::Call(entry) => {
                let slot = free.pop_first().unwrap_or(width);
                width = width.max(slot + 1);
                entries[entry as usize].slot = slot;
            }
            SearchStep::Return(entry) => {
                free.insert(entries[entry as usize].slot);
            }
            SearchStep::Pending(_) => {}
        }
    }
    width
}

/// Binary search for the shortest prefix with a violation. Returns its length and the violation.
pub(super) fn shortest_by<T>(
    steps: usize,
    fault: impl Fn(usize) -> Option<T>,
) -> Option<(usize, T)> {
    let mut found = fault(steps)?;
    // Linearizability is prefix-closed.
    let (mut good, mut bad) = (0, steps);
    while bad - good > 1 {
        let middle = usize::midpoint(good, bad);
        match fault(middle) {
            Some(earlier) => (bad, found) = (middle, earlier),
            None => good = middle,
        }
    }
    Some((bad, found))
}
