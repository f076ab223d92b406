//! What the members' last answers show of the data.

use std::collections::{HashMap, HashSet};

use harness_core::{
    history::{Operation, Outcome},
    operation::{Effect, OperationKinds},
    verdict::CheckInput,
};
use serde_json::Value;

use super::{RECEIPTS, items};
use crate::final_reads;

/// The answers of all members together: a write is lost only if none of them has it.
#[derive(Default)]
pub(super) struct FinalData<'a> {
    /// A read of the receipts, and each receipt that some member has.
    pub receipts: Option<(&'a Operation, HashSet<&'a str>)>,
    /// By key: a read, and each element of that list, or value of that register, that some member has.
    pub keys: HashMap<i64, (&'a Operation, Vec<&'a Value>)>,
    /// The reads of all of a bank's accounts.
    pub balances: Vec<&'a Operation>,
}

impl<'a> FinalData<'a> {
    pub fn of(input: &CheckInput<'a>, kinds: &OperationKinds) -> Self {
        let mut data = Self::default();
        let tries = final_reads::last_tries(input).into_values().flatten();
        for (_, read) in tries.filter(|(_, read)| read.outcome == Outcome::Ok) {
            let is_plain_read = matches!(
                kinds.effect(&read.f),
                Some(Effect::Read | Effect::LocalRead)
            );
            if &*read.f == RECEIPTS {
                data.add_receipts(read);
            } else if !is_plain_read {
                data.add_lists(read);
            } else if read.input.is_null() {
                data.balances.push(read);
            } else {
                data.add_register(read);
            }
        }
        data
    }

    fn add_receipts(&mut self, read: &'a Operation) {
        let (_, all) = self.receipts.get_or_insert((read, HashSet::new()));
        all.extend(items(&read.output).iter().filter_map(Value::as_str));
    }

    /// The answer is `[key, value]`.
    fn add_register(&mut self, read: &'a Operation) {
        if let [key, value @ ..] = items(&read.output) {
            self.add_key(read, key, value);
        }
    }

    /// The answer has a step `["r", key, list]` for each key.
    fn add_lists(&mut self, read: &'a Operation) {
        for step in items(&read.output) {
            let (key, list) = (&step[1], &step[2]);
            if list.is_array() || list.is_null() {
                self.add_key(read, key, items(list));
            }
        }
    }

    /// Leaves out a malformed answer, which the workload's own checker reports.
    fn add_key(&mut self, read: &'a Operation, key: &Value, values: &'a [Value]) {
        let is_typed = values.iter().all(|value| value.is_i64() || value.is_null());
        if let Some(key) = key.as_i64().filter(|_| is_typed) {
            let (_, known) = self.keys.entry(key).or_insert((read, Vec::new()));
            known.extend(values);
        }
    }
}
