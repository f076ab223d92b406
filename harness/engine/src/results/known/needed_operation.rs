//! An item of `operations` under `needs`: an operation that a run must have had.

use std::collections::BTreeMap;

use harness_core::{
    history::{Operation, Outcome},
    length,
    membership::member_of,
};
use harness_run::scenario::pattern;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    alternatives::{Alternatives, accepts},
    symptom::{Span, WitnessedSymptom, end_ns, widened},
};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(title = "Operation")]
pub(super) struct NeededOperation {
    /// The operation's name, such as `join`, or a list of names.
    f: Option<Alternatives>,
    /// Where to look for it. The default is `witness`.
    of: OperationScope,
    /// `ok`, `fail` or `info`.
    #[schemars(with = "Option<String>")]
    outcome: Option<Outcome>,
    /// A pattern for its error message.
    pub error: Option<String>,
    /// A pattern for its result, as JSON without spaces.
    // It is not written if absent, so that earlier releases can read the needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// Keys that its argument has, with their values.
    value: BTreeMap<String, Value>,
    /// If true, the member that it joins or removes was raft's leader at the time.
    leader: bool,
    /// With `of: member` or `of: run`, the operation ended at most this long before the witness. With `of: witness`, the
    /// entry's `log` must match within this time of each such operation. Use that for lost writes, whose witness spans
    /// most of the run, and names the first and the last lost write.
    pub within: Option<String>,
}

/// Where to look for the operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Scope of an operation")]
enum OperationScope {
    /// Among the operations of the witness.
    #[default]
    Witness,
    /// Among the earlier operations that are about the witness's member.
    Member,
    /// Among all earlier operations.
    Run,
}

/// A length of time as the file writes it, such as `15s`.
pub(super) fn length_ns(text: &str) -> Option<u64> {
    length::parse(text).map(length::ns)
}

impl NeededOperation {
    /// The operations of the run that this item describes.
    pub fn find_all<'a>(&self, symptom: WitnessedSymptom<'a>) -> Vec<&'a Operation> {
        let earliest_end_ns = match self.within_ns() {
            Some(within_ns) => *symptom.span(within_ns).start(),
            None => 0,
        };
        let error = self.error.as_deref().and_then(|text| pattern(text).ok());
        let has_error = |operation: &Operation| {
            let message = operation.error.as_ref().map_or("", |error| &error.message);
            let regex = error.as_ref();
            regex.is_none_or(|regex| regex.is_match(message.as_bytes()))
        };
        let result = self.result.as_deref().and_then(|text| pattern(text).ok());
        let has_result = |operation: &Operation| {
            let regex = result.as_ref();
            regex.is_none_or(|regex| regex.is_match(operation.output.read().to_string().as_bytes()))
        };
        let all = symptom.run.history.operations.iter();
        all.filter(|operation| self.has_fields_of(operation))
            .filter(|operation| self.is_in_scope(operation, symptom))
            .filter(|operation| end_ns(operation) >= earliest_end_ns)
            .filter(|operation| has_error(operation) && has_result(operation))
            .filter(|operation| !self.leader || symptom.is_about_leader(operation))
            .collect()
    }

    /// The times near which the entry's `log` must match a line, if this item sets them.
    ///
    /// A witness of a loss lasts until the final read, so a line near it says little. `within` on an operation of the
    /// witness therefore asks for a line near that operation. A culprit only shows the failure, so it counts only if
    /// the item describes no other operation.
    pub fn spans_for_log(&self, symptom: WitnessedSymptom<'_>) -> Vec<Span> {
        let (OperationScope::Witness, Some(margin_ns)) = (self.of, self.within_ns()) else {
            return Vec::new();
        };
        let (culprits, others): (Vec<_>, Vec<_>) = self
            .find_all(symptom)
            .into_iter()
            .partition(|operation| symptom.blames(operation));
        let operations = if others.is_empty() { culprits } else { others };
        operations
            .into_iter()
            .map(|operation| widened(operation.invoked_ns, end_ns(operation), margin_ns))
            .collect()
    }

    fn within_ns(&self) -> Option<u64> {
        self.within.as_deref().and_then(length_ns)
    }

    /// Whether the operation has the name, the outcome and the value that this item asks for.
    fn has_fields_of(&self, operation: &Operation) -> bool {
        let has_outcome = |outcome| outcome == operation.outcome;
        let has_field = |(key, value): (&String, &Value)| operation.input.get(key) == Some(value);
        accepts(&self.f, |f| *f == *operation.f)
            && self.outcome.is_none_or(has_outcome)
            && self.value.iter().all(has_field)
    }

    fn is_in_scope(&self, operation: &Operation, symptom: WitnessedSymptom<'_>) -> bool {
        match self.of {
            OperationScope::Witness => symptom.involves(operation),
            OperationScope::Member => {
                symptom.comes_after(operation) && member_of(operation) == symptom.member()
            }
            OperationScope::Run => symptom.comes_after(operation),
        }
    }
}
