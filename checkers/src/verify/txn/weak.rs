//! Weak isolation by its definition (Biswas and Enea, OOPSLA 2019).

use harness_core::{history::Outcome, verdict::Witness};
use serde_json::Value;

use super::facts::{self, Txn, TxnFacts};

/// Whether the witness shows what it claims; `Ok(false)` if it shows no cycle.
pub(super) fn verify(facts: &TxnFacts, model: &str, witness: &Witness) -> Result<bool, String> {
    let txns = witness
        .operations
        .iter()
        .map(|index| facts.txn(*index))
        .collect::<Result<Vec<_>, _>>()?;
    let Some(first) = txns.first() else {
        return Ok(false);
    };
    let other = txns.get(1).unwrap_or(first);
    let reads = || {
        first
            .steps
            .iter()
            .enumerate()
            .filter(|(_, step)| !step.write)
    };
    let own = |position: usize, key: &Value| {
        let before = first.steps[..position].iter().rev();
        let mut own = before.filter(|step| step.write && step.key == *key);
        own.next().map(|step| step.value.clone())
    };
    let holds = match witness.kind.as_str() {
        "internal" => reads().any(|(position, read)| {
            own(position, &read.key).is_some_and(|written| written != read.value)
        }),
        "unwritten-read" => reads().any(|(_, read)| {
            !facts.is_initial(&read.key, &read.value)
                && facts.writers(&read.key, &read.value).is_empty()
        }),
        "future-read" => reads().any(|(position, read)| {
            own(position, &read.key).is_none()
                && first.writes(&read.key).any(|value| *value == read.value)
        }),
        "aborted-read" => {
            other.outcome == Outcome::Fail
                && reads()
                    .any(|(_, read)| other.writes(&read.key).any(|value| *value == read.value))
        }
        "intermediate-read" => reads().any(|(_, read)| {
            let last = other.writes(&read.key).next_back();
            other.writes(&read.key).any(|value| *value == read.value) && last != Some(&read.value)
        }),
        "initial-value-too-late" => reads().any(|(position, read)| {
            facts.is_initial(&read.key, &read.value)
                && own(position, &read.key).is_none()
                && other.writes(&read.key).next().is_some()
                && is_visible(
                    facts,
                    VisibilityLevel {
                        model,
                        sessions: true,
                    },
                    first,
                    position,
                    other,
                )
        }),
        "causality-cycle" | "commit-order-cycle" => return verify_cycle(facts, model, witness),
        other => return Err(format!("{other} is not an anomaly of weak isolation")),
    };
    match holds {
        true => Ok(true),
        false => Err(format!(
            "operation {} shows no {}",
            first.index, witness.kind
        )),
    }
}

fn verify_cycle(facts: &TxnFacts, model: &str, witness: &Witness) -> Result<bool, String> {
    if !facts::is_closed(witness)? {
        return Ok(false);
    }
    let level = VisibilityLevel {
        model,
        sessions: true,
    };
    for edge in &witness.edges {
        let (from, to) = (facts.txn(edge.from)?, facts.txn(edge.to)?);
        let causes = leads(facts, level, from, to);
        let demanded = witness.kind == "commit-order-cycle" && demanded(facts, level, from, to);
        if !(causes || demanded) {
            return Err(format!(
                "nothing puts operation {} before {}",
                edge.from, edge.to
            ));
        }
    }
    Ok(true)
}

/// An isolation level, with or without session order.
#[derive(Clone, Copy)]
pub(super) struct VisibilityLevel<'m> {
    pub model: &'m str,
    pub sessions: bool,
}

/// Whether some reader demands that `from` comes before `to`.
pub(super) fn demanded(facts: &TxnFacts, level: VisibilityLevel<'_>, from: &Txn, to: &Txn) -> bool {
    let readers = facts.txns.iter().filter(|txn| facts.took_effect(txn));
    readers.into_iter().any(|reader| {
        reader.steps.iter().enumerate().any(|(position, read)| {
            let own = reader.steps[..position]
                .iter()
                .any(|step| step.write && step.key == read.key);
            !read.write
                && !own
                && reader.index != from.index
                && to.writes(&read.key).any(|value| *value == read.value)
                && from.writes(&read.key).next().is_some()
                && is_visible(facts, level, reader, position, from)
        })
    })
}

/// Whether `of` is visible to `reader` at the given step, under this level.
pub(super) fn is_visible(
    facts: &TxnFacts,
    level: VisibilityLevel<'_>,
    reader: &Txn,
    position: usize,
    of: &Txn,
) -> bool {
    let reads_from = |until: usize| {
        reader.steps[..until]
            .iter()
            .any(|step| !step.write && of.writes(&step.key).any(|value| *value == step.value))
    };
    match level.model {
        "read-committed" => reads_from(position),
        "read-atomic" => level.sessions && in_session(of, reader) || reads_from(reader.steps.len()),
        _ => leads(facts, level, of, reader),
    }
}

fn in_session(before: &Txn, after: &Txn) -> bool {
    before.process == after.process && before.index < after.index
}

/// Whether sessions, if they count, and reads lead from one to the other, over one step or more.
pub(super) fn leads(facts: &TxnFacts, level: VisibilityLevel<'_>, from: &Txn, to: &Txn) -> bool {
    let mut known = vec![to.index];
    let mut open = vec![to];
    while let Some(at) = open.pop() {
        for before in facts.txns.iter().filter(|txn| facts.took_effect(txn)) {
            let read = at.steps.iter().any(|step| {
                !step.write
                    && before.index != at.index
                    && before.writes(&step.key).any(|value| *value == step.value)
            });
            if !(read || level.sessions && in_session(before, at)) {
                continue;
            }
            if before.index == from.index {
                return true;
            }
            if !known.contains(&before.index) {
                known.push(before.index);
                open.push(before);
            }
        }
    }
    false
}
