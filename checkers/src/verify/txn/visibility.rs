//! Verifies fractured reads and causality violations (Cerone, Bernardi and Gotsman, CONCUR 2015; for
//! registers, Biswas and Enea, OOPSLA 2019).
//!
//! The cycle may start at any edge. On lists, exactly one edge leads from a reader to an append that it
//! missed, and the others are wr or session edges; no version order is needed. On registers, either one edge
//! leads from a read of the initial value to a visible writer and the others are visibility edges, or all
//! edges belong to the commit order.

use harness_core::verdict::Witness;
use serde_json::Value;

use super::{
    facts::{self, FactShape, FactStep, Txn, TxnFacts, elements},
    weak::{VisibilityLevel, demanded, is_visible, leads},
};

/// Whether the witness claims a visibility anomaly.
pub(super) fn is_visibility(witness: &Witness) -> bool {
    witness.kind.starts_with("fractured-read") || witness.kind.starts_with("causality-violation")
}

/// Whether the edges show it; `Ok(false)` if there are none.
pub(super) fn verify(facts: &TxnFacts, witness: &Witness) -> Result<bool, String> {
    if !facts::is_closed(witness)? {
        return Ok(false);
    }
    let sessions = witness.kind.ends_with("-process");
    if facts.shape == FactShape::Registers {
        return registers(facts, witness, sessions);
    }
    let mut missed = 0;
    for edge in &witness.edges {
        let (from, to) = (facts.txn(edge.from)?, facts.txn(edge.to)?);
        if !(facts.took_effect(from) && facts.took_effect(to)) {
            return Err(format!(
                "operations {} and {} are not both known to have taken effect",
                edge.from, edge.to
            ));
        }
        let earlier =
            sessions && from.process == to.process && from.index < to.index && from.ended.is_some();
        if saw(to, from) || earlier {
            continue;
        }
        if !misses(from, to) {
            return Err(format!(
                "operation {} did not see {}, which missed nothing of it",
                edge.to, edge.from
            ));
        }
        missed += 1;
    }
    let short = witness.edges.len() == 2 || !witness.kind.starts_with("fractured-read");
    match missed == 1 && short {
        true => Ok(true),
        false => Err(format!("the cycle is not of kind {}", witness.kind)),
    }
}

fn registers(facts: &TxnFacts, witness: &Witness, sessions: bool) -> Result<bool, String> {
    let level = VisibilityLevel {
        model: match witness.kind.starts_with("fractured-read") {
            true => "read-atomic",
            false => "causal",
        },
        sessions,
    };
    let (mut commits, mut late) = (0, 0);
    for edge in &witness.edges {
        let (from, to) = (facts.txn(edge.from)?, facts.txn(edge.to)?);
        let initial = from.steps.iter().enumerate().any(|(position, step)| {
            let own = |earlier: &FactStep| earlier.write && earlier.key == step.key;
            !step.write
                && facts.is_initial(&step.key, &step.value)
                && !from.steps[..position].iter().any(own)
                && to.writes(&step.key).next().is_some()
                && is_visible(facts, level, from, position, to)
        });
        if leads(facts, level, from, to) {
            continue;
        }
        if !(facts.took_effect(to) && (initial || demanded(facts, level, from, to))) {
            return Err(format!(
                "nothing puts operation {} before {}",
                edge.from, edge.to
            ));
        }
        commits += usize::from(!initial);
        late += usize::from(initial);
    }
    match commits > 0 && late == 0 || commits == 0 && late == 1 {
        true => Ok(true),
        false => Err(format!("the cycle is not of kind {}", witness.kind)),
    }
}

/// Whether a list that a transaction read holds an element of another.
fn saw(reader: &Txn, writer: &Txn) -> bool {
    reader.index != writer.index
        && reads(reader).any(|(key, list)| writer.writes(key).any(|value| list.contains(value)))
}

/// Whether a list that `reader` read lacks an element that `writer` appended to it.
fn misses(reader: &Txn, writer: &Txn) -> bool {
    reader.index != writer.index
        && reads(reader).any(|(key, list)| writer.writes(key).any(|value| !list.contains(value)))
}

fn reads(txn: &Txn) -> impl Iterator<Item = (&Value, &[Value])> {
    let steps = txn.steps.iter().filter(|step| !step.write);
    steps.map(|step| (&step.key, elements(&step.value)))
}
