//! Results of keys, added up to one.

use std::collections::HashMap;

use harness_core::verdict::{CheckResult, Severity, Verdict, WITNESS_LIMIT, Witness};
use serde_json::Value;

use super::{
    KeyResult,
    problem::{SearchOutcome, SearchStats},
};
use crate::words;

/// Results of all keys.
#[derive(Default)]
pub(super) struct KeyTally {
    looked_at: usize,
    keys: usize,
    /// Operations that certainly took effect or observed something. Keys added in bulk count as one.
    judged: usize,
    invalid: usize,
    exhausted: Vec<String>,
    figures: SearchStats,
    witnesses: Vec<Witness>,
    kinds: HashMap<String, usize>,
}

impl KeyTally {
    pub fn new(looked_at: usize) -> Self {
        Self {
            looked_at,
            ..Self::default()
        }
    }

    pub fn add(&mut self, key: Option<&Value>, result: KeyResult) {
        self.keys += 1;
        self.judged += result.completions;
        self.figures.steps += result.figures.steps;
        self.figures.explored += result.figures.explored;
        self.figures.by_zones += result.figures.by_zones;
        self.figures.frontier_max = self.figures.frontier_max.max(result.figures.frontier_max);
        self.figures.bytes_max = self.figures.bytes_max.max(result.figures.bytes_max);
        if let SearchOutcome::Exhausted { limit, placed } = result.ending {
            let of = key.map_or_else(String::new, |key| format!("key {}: ", words::show(key)));
            self.exhausted.push(format!(
                "{of}{limit} after {} of {} completions",
                words::count(placed as u64),
                words::count(result.completions as u64)
            ));
        }
        if let Some(witness) = result.witness {
            self.invalid += 1;
            *self.kinds.entry(witness.kind.clone()).or_default() += 1;
            if self.witnesses.len() < WITNESS_LIMIT {
                self.witnesses.push(witness);
            }
        }
    }

    /// Adds linearizable keys in bulk. The caller guarantees that at least one operation was checked.
    pub fn add_linearizable(&mut self, keys: usize, figures: SearchStats) {
        self.keys += keys;
        self.judged += 1;
        self.figures.by_zones += figures.by_zones;
        self.figures.bytes_max = self.figures.bytes_max.max(figures.bytes_max);
    }

    pub fn result(self, name: &str, model: &str) -> CheckResult {
        let operations = words::plural(self.looked_at, "operation", "operations");
        let keys = words::plural(self.keys, "key", "keys");
        let (verdict, summary) = if self.invalid > 0 {
            let mut kinds: Vec<_> = self
                .kinds
                .iter()
                .map(|(kind, number)| format!("{number} {kind}"))
                .collect();
            kinds.sort();
            let of = format!(
                "{} of {keys} not linearizable ({})",
                self.invalid,
                kinds.join(", ")
            );
            (Verdict::Invalid, of)
        } else if let Some(first) = self.exhausted.first() {
            (
                Verdict::Unknown,
                format!(
                    "not decided for {} of {keys}; {first}",
                    self.exhausted.len()
                ),
            )
        } else if self.judged == 0 {
            (
                Verdict::Unknown,
                format!("none of {operations} took effect for certain or saw anything"),
            )
        } else {
            (
                Verdict::Valid,
                format!("a legal order exists for {operations} on {keys} ({model})"),
            )
        };
        let mut result = CheckResult::new(name, verdict, summary);
        let shown = self.witnesses.len();
        for text in &self.exhausted {
            result.note("exhausted", Severity::Error, text);
        }
        if shown < self.invalid {
            let text = format!("{shown} of {} keys have a witness here", self.invalid);
            result.note("witnesses", Severity::Info, text);
        }
        for witness in &self.witnesses {
            let text = format!("{} {}", witness.title, witness.story);
            result.note(&witness.kind, Severity::Error, text);
        }
        result.witnesses = self.witnesses;
        result.looked_at = self.looked_at as u64;
        result.memory_bytes = Some(self.figures.bytes_max);
        result.set_figure("model", model);
        result.set_figure("key_count", self.keys);
        result.set_figure("invalid_key_count", self.invalid);
        result.set_figure("undecided_key_count", self.exhausted.len());
        result.set_figure("configurations_explored", self.figures.explored);
        result.set_figure("frontier_max", self.figures.frontier_max);
        result.set_figure("keys_by_zones", self.figures.by_zones);
        words::finish(result)
    }
}
