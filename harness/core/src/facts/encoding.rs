//! The stored form of facts. Only this file writes or reads it.
//!
//! Results, faults and errors are released types that cannot get further fields, so their facts have these places:
//!
//! | facts | place |
//! | --- | --- |
//! | of a result and its witnesses | the figure [`FIGURE`], as `StoredResultFacts` |
//! | of a fault | evidence whose text is `{"facts":{…}}` |
//! | that a trigger never fired | the tag [`NEVER_FIRED`] before the reason in the ledger |
//! | where an error ends and a quoted log begins | the separator [`LOG_FOLLOWS`] |
//!
//! The tag and the separator read like words, but are part of the format of stored runs.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::{FaultFacts, UnknownCause, WitnessFacts, old_sentences};
use crate::{
    fault::{Evidence, FaultRecord, NEVER_FIRED},
    meta::Meta,
    text::before,
    verdict::{CheckResult, Verdict, WITNESS_LIMIT, Witness},
};

/// The name of the figure that holds a result's facts.
pub const FIGURE: &str = "facts";
/// In an operation's error, separates the message from a quoted log.
pub const LOG_FOLLOWS: &str = "its log ends with ";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredResultFacts {
    /// In the order of the result's witnesses. Witnesses beyond its end have no facts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    witnesses: Vec<Sparse<WitnessFacts>>,
    #[serde(
        skip_serializing_if = "Option::is_none",
        deserialize_with = "known_cause"
    )]
    cause: Option<UnknownCause>,
}

/// Facts that are written without the fields that have their default. If they cannot be read, they are empty.
#[derive(Default)]
struct Sparse<T>(T);

impl<T: Default + Serialize> Serialize for Sparse<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let (mut facts, defaults) = (json!(self.0), json!(T::default()));
        if let Some(fields) = facts.as_object_mut() {
            fields.retain(|name, value| *value != defaults[name]);
        }
        facts.serialize(to)
    }
}

impl<'de, T: Default + Deserialize<'de>> Deserialize<'de> for Sparse<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(from)?;
        Ok(Self(T::deserialize(value).unwrap_or_default()))
    }
}

/// A cause that only a later release knows must not cost the witnesses their facts.
fn known_cause<'de, D: Deserializer<'de>>(from: D) -> Result<Option<UnknownCause>, D::Error> {
    let value = Value::deserialize(from)?;
    Ok(UnknownCause::deserialize(value).ok())
}

impl CheckResult {
    /// `None` if the result has sentences only.
    fn stored_facts(&self) -> Option<StoredResultFacts> {
        let figure = self.figures.get(FIGURE)?;
        Some(StoredResultFacts::deserialize(figure).unwrap_or_default())
    }

    fn change_facts(&mut self, change: impl FnOnce(&mut StoredResultFacts)) {
        let mut facts = self.stored_facts().unwrap_or_default();
        change(&mut facts);
        self.set_figure(FIGURE, facts);
    }

    /// Adds a witness with its facts. Assign [`Self::figures`] before this. To reorder witnesses, or to move them to
    /// another result, use [`Self::take_witnesses`] and add them again.
    pub fn add_witness(&mut self, witness: Witness, facts: WitnessFacts) {
        // A result is cut to this many witnesses before it is stored.
        if self.witnesses.len() < WITNESS_LIMIT {
            self.add_kept_witness(witness, facts);
        } else {
            self.witnesses.push(witness);
        }
    }

    /// As [`Self::add_witness`], for a checker that limits its witnesses by itself.
    #[doc(hidden)]
    pub fn add_kept_witness(&mut self, witness: Witness, facts: WitnessFacts) {
        let position = self.witnesses.len();
        self.witnesses.push(witness);
        self.change_facts(|stored| {
            stored.witnesses.resize_with(position, Sparse::default);
            stored.witnesses.push(Sparse(facts));
        });
    }

    /// Removes the witnesses, and returns each with the facts that it was added with.
    pub fn take_witnesses(&mut self) -> Vec<(Witness, WitnessFacts)> {
        let stored = self.stored_facts().unwrap_or_default();
        self.figures.remove(FIGURE);
        if let Some(cause) = stored.cause {
            self.change_facts(|rest| rest.cause = Some(cause));
        }
        paired(std::mem::take(&mut self.witnesses), stored.witnesses)
    }

    /// Each witness with its facts. `meta` is needed for results that an earlier release stored.
    pub fn witnesses_with_facts(&self, meta: &Meta) -> Vec<(&Witness, WitnessFacts)> {
        if let Some(stored) = self.stored_facts() {
            return paired(&self.witnesses, stored.witnesses);
        }
        let recovered = |witness| old_sentences::witness_facts(&self.checker, witness, meta);
        let witnesses = self.witnesses.iter();
        witnesses
            .map(|witness| (witness, recovered(witness)))
            .collect()
    }

    /// Records why the verdict is unknown, and does nothing for another verdict. `Other` does not replace a cause.
    pub fn set_cause(&mut self, cause: UnknownCause) {
        if self.verdict != Verdict::Unknown {
            return;
        }
        self.change_facts(|stored| {
            if stored.cause.is_none() || cause != UnknownCause::Other {
                stored.cause = Some(cause);
            }
        });
    }

    /// Why the verdict is unknown.
    pub fn cause(&self) -> UnknownCause {
        match self.stored_facts() {
            Some(stored) => stored.cause.unwrap_or(UnknownCause::Other),
            None => old_sentences::unknown_cause(self),
        }
    }

    /// The figures that the checker measured, without the one that holds facts.
    pub fn measured_figures(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.figures.iter().filter(|(name, _)| *name != FIGURE)
    }
}

fn paired<W>(
    witnesses: impl IntoIterator<Item = W>,
    facts: Vec<Sparse<WitnessFacts>>,
) -> Vec<(W, WitnessFacts)> {
    let mut facts = facts.into_iter();
    let with_facts = |witness| (witness, facts.next().unwrap_or_default().0);
    witnesses.into_iter().map(with_facts).collect()
}

impl FaultFacts {
    /// The text of the evidence that carries the facts which `fill` sets.
    pub fn text(fill: impl FnOnce(&mut Self)) -> String {
        let mut facts = Sparse(Self::default());
        fill(&mut facts.0);
        json!({ FIGURE: facts }).to_string()
    }
}

impl Evidence {
    fn facts(&self) -> Option<FaultFacts> {
        let stored: Value = serde_json::from_str(&self.text).ok()?;
        // A node may print any JSON as its evidence.
        let facts = stored.get(FIGURE).filter(|facts| facts.is_object())?;
        Some(FaultFacts::deserialize(facts).unwrap_or_default())
    }

    /// Whether it is for people, rather than a carrier of facts.
    pub fn is_sentence(&self) -> bool {
        self.facts().is_none()
    }
}

impl FaultRecord {
    /// The evidence that is for people.
    pub fn sentences(&self) -> impl Iterator<Item = &Evidence> {
        self.evidence.iter().filter(|seen| seen.is_sentence())
    }

    /// The facts from all its nodes together.
    pub fn facts(&self) -> FaultFacts {
        self.facts_on(None)
    }

    /// The facts from this node, or from all nodes.
    pub fn facts_on(&self, node: Option<&str>) -> FaultFacts {
        let of_node = self
            .evidence
            .iter()
            .filter(|seen| node.is_none_or(|node| node == seen.node));
        if self.evidence.iter().all(Evidence::is_sentence) {
            return old_sentences::fault_facts(self, &Vec::from_iter(of_node));
        }
        of_node
            .filter_map(Evidence::facts)
            .fold(FaultFacts::default(), FaultFacts::updated_by)
    }

    /// Whether the trigger never fired, so the lane injected nothing.
    pub fn never_fired(&self) -> bool {
        let is_tagged = |problem: &String| problem.starts_with(NEVER_FIRED);
        self.observed_ns.is_none() && self.problems.iter().any(is_tagged)
    }
}

/// The reason for the ledger by which [`FaultRecord::never_fired`] knows such a fault. The explanation is free text.
pub fn never_fired_reason(explanation: &str) -> String {
    format!("{NEVER_FIRED}: {explanation}")
}

/// The end of an error message that quotes these lines of a log.
pub fn quote_log(lines: &str) -> String {
    format!("{LOG_FOLLOWS}{lines}")
}

/// An error message without the part that [`quote_log`] made.
pub fn without_quoted_log(message: &str) -> &str {
    before(message, LOG_FOLLOWS).trim_end_matches([' ', ':', ';'])
}
