//! Decides register histories without a forbidden cycle: valid, invalid or unknown.
//!
//! | model | valid if | invalid if |
//! | --- | --- | --- |
//! | read (un)committed | no cycle | a cycle |
//! | serializable, repeatable read, snapshot isolation | a serial or version order exists | none exists |
//! | read atomic, causal | as above, or a commit order exists ([`super::commits`]) | no commit order |
//! | other | a stronger model holds, or no cycle and [`Registers::is_ordered`] | a weaker model fails |
//!
//! A model that forbids G-single also fails if a transaction read two versions of a key, or if there is no
//! causal commit order: every version order then has such a cycle.
//!
//! Session and strong variants are treated like their base model. An order for a stronger model also counts.
//!
//! The search for a serial order ([`super::serial`]) handles any size. The search for a version order without
//! forbidden cycles ([`super::versions`]) needs quadratic memory and is limited to
//! [`versions::TRANSACTIONS_LIMIT`] transactions. A larger history for which no serial order is found is
//! unknown, unless [`super::weak::adapter`] decides it.

use std::ops::Range;

use harness_core::{
    history::Operation,
    verdict::{Budget, Edge, Exhausted, Witness},
};

use super::{
    anomaly::{Anomaly, CycleClass, Order},
    commits,
    findings::{Findings, describe_txn, edge, equals, key, name, witness},
    graph::node,
    input::NONE,
    model::ConsistencyModel,
    register_anomalies,
    registers::Registers,
    serial,
    versions::{
        OrderEdge, OrderReason, TRANSACTIONS_LIMIT, VersionOutcome, VersionSearch, WorkMeter,
    },
    visibility::ModelDecision,
};
use crate::words;

/// The largest witness, in transactions, that is minimized by removing one at a time.
const REDUCE_LIMIT: usize = 200;
/// Transactions named in a witness's text.
const SHOWN_LIMIT: usize = 20;

/// The proof that a model still needs after the cycle search.
enum ProofNeeded {
    Nothing,
    /// An order is necessary and sufficient. If the flag is set, snapshot and commit are separate points.
    Exactly(Order, bool),
    /// An order is sufficient, but not necessary.
    Enough(Order),
}

fn need(model: ConsistencyModel) -> ProofNeeded {
    let orders = model.orders();
    let order = orders.last().copied().unwrap_or(Order::Plain);
    let forbids = |order, cycle| model.forbids(Anomaly::Cycle(order, cycle));
    if forbids(order, CycleClass::G2Item) {
        ProofNeeded::Exactly(order, false)
    } else if forbids(order, CycleClass::GNonadjacent) {
        ProofNeeded::Exactly(order, true)
    } else if model.is_partial() || forbids(Order::Plain, CycleClass::GSingle) {
        ProofNeeded::Enough(order)
    } else {
        ProofNeeded::Nothing
    }
}

/// Whether the model called for a commit order, and the history was too large for [`commits`].
pub(super) fn skipped_commits(registers: &Registers, model: ConsistencyModel) -> bool {
    let effective = registers.took_effect.iter().filter(|took| **took);
    matches!(need(model), ProofNeeded::Enough(_)) && effective.count() > TRANSACTIONS_LIMIT
}

/// Proves the model, adds a violation to `findings`, or returns why it is undecided.
pub(super) fn decide(
    registers: &Registers,
    model: ConsistencyModel,
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<ModelDecision, Exhausted> {
    let reads_two_versions = |findings: &mut Findings| {
        model.forbids(Anomaly::NoViewOrder(Order::Plain))
            && register_anomalies::two_versions(registers, findings)
    };
    let decided = match need(model) {
        ProofNeeded::Enough(order) if has_serial_order(registers, order, 0..1) => {
            return Ok(ModelDecision::default());
        }
        ProofNeeded::Enough(_) if reads_two_versions(findings) => None,
        ProofNeeded::Enough(_) => commits::decide(registers, model, findings, budget)?,
        ProofNeeded::Nothing | ProofNeeded::Exactly(..) => None,
    };
    let forbidden = |(anomaly, _)| model.forbids(anomaly);
    // The model is proven or refuted.
    if decided.is_some_and(|decided| decided.implies(model)) || findings.counts().any(forbidden) {
        return Ok(ModelDecision {
            decided,
            undecided: None,
        });
    }
    if cycles_decide(registers, model, findings) {
        return Ok(ModelDecision {
            decided,
            undecided: None,
        });
    }
    let open = search_orders(registers, model, findings, budget)?;
    Ok(ModelDecision {
        decided,
        undecided: open.filter(|_| !reads_two_versions(findings)),
    })
}

/// Whether the cycle search alone decides the model. It does not after a non-repeatable read, which orders
/// versions without creating an edge.
fn cycles_decide(registers: &Registers, model: ConsistencyModel, findings: &Findings) -> bool {
    let mut kinds = findings.counts().map(|(kind, _)| kind);
    matches!(need(model), ProofNeeded::Enough(Order::Plain))
        && !kinds.any(|kind| kind == Anomaly::Internal)
        && registers.is_ordered()
}

/// Searches for a serial order. Also tries real time, which most histories respect and which guides the
/// search.
fn has_serial_order(registers: &Registers, order: Order, attempts: Range<u64>) -> bool {
    serial::found(registers, order, attempts.clone())
        || order != Order::Realtime && serial::found(registers, Order::Realtime, attempts)
}

/// Searches for a serial order, then a version order. Returns the reason if the model stays undecided.
fn search_orders(
    registers: &Registers,
    model: ConsistencyModel,
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<Option<String>, Exhausted> {
    let (order, split) = match need(model) {
        ProofNeeded::Nothing => return Ok(None),
        ProofNeeded::Exactly(order, split) => (order, Some(split)),
        ProofNeeded::Enough(order) => (order, None),
    };
    let played = |attempts: Range<u64>| has_serial_order(registers, order, attempts);
    if played(0..1) {
        return Ok(None);
    }
    let again = 1..serial::tries(registers.txns.len());
    let all: Vec<u32> = (0..node(registers.txns.len()))
        .filter(|txn| registers.took_effect[*txn as usize])
        .collect();
    if all.len() > TRANSACTIONS_LIMIT {
        if played(again) {
            return Ok(None);
        }
        return Ok(Some(format!(
            "the order of values is only partly known, and {} exceed the limit of {TRANSACTIONS_LIMIT} for an exhaustive search",
            words::plural(all.len(), "transaction", "transactions")
        )));
    }
    let table_bytes = (2 * 4 * all.len() * all.len() / 8) as u64;
    // Try the requested model first, then stronger ones, whose constraints shrink the search.
    let mut tries = vec![(order, split.unwrap_or(false))];
    for more in [Order::Realtime, order] {
        for snapshots in [false, true] {
            let enough = !snapshots || split != Some(false);
            if enough && !tries.contains(&(more, snapshots)) {
                tries.push((more, snapshots));
            }
        }
    }
    let mut again = Some(again);
    for (try_order, try_split) in tries {
        budget.spend(table_bytes)?;
        let mut work = WorkMeter::new(budget, table_bytes);
        match VersionSearch::new(registers, all.clone(), try_order, try_split).decide(&mut work) {
            VersionOutcome::Fits => return Ok(None),
            VersionOutcome::Violated(members, cycle)
                if Some(try_split) == split && try_order == order =>
            {
                record_violation(
                    registers,
                    model,
                    (members, cycle),
                    (order, try_split),
                    findings,
                    &mut WorkMeter::new(budget, table_bytes),
                );
                return Ok(None);
            }
            other => {
                if let Some(exhausted) = work.exhausted() {
                    return Ok(Some(format!(
                        "{exhausted} while searching for a version order"
                    )));
                }
                // The exhaustive search hit its limit; try random schedules.
                if matches!(other, VersionOutcome::Undecided) && again.take().is_some_and(&played) {
                    return Ok(None);
                }
            }
        }
    }
    let reason = match split {
        Some(_) => "the search for a version order reached its work limit",
        None => "the order of values is only partly known, and no stronger model could be proven",
    };
    Ok(Some(reason.to_owned()))
}

/// Minimizes a violation within the work limit and records it for the weakest model that it refutes.
fn record_violation(
    registers: &Registers,
    model: ConsistencyModel,
    (mut members, mut cycle): (Vec<u32>, Vec<OrderEdge>),
    (order, split): (Order, bool),
    findings: &mut Findings,
    work: &mut WorkMeter<'_>,
) {
    let mut broken = |members: Vec<u32>, order, split| match VersionSearch::new(
        registers, members, order, split,
    )
    .decide(work)
    {
        VersionOutcome::Violated(members, cycle) => Some((members, cycle)),
        VersionOutcome::Fits | VersionOutcome::Undecided => None,
    };
    // First weaken the model, then remove transactions.
    let mut named = (order, split);
    for weaker in Order::ALL {
        let mut of = |split| broken(members.clone(), weaker, split).map(|found| (found, split));
        let found = of(true).or_else(|| (!split).then(|| of(false)).flatten());
        if let Some((found, split)) = found.filter(|_| weaker <= order) {
            (members, cycle) = found;
            named = (weaker, split);
            break;
        }
    }
    let (order, split) = named;
    if members.len() <= REDUCE_LIMIT {
        let mut at = 0;
        while at < members.len() {
            let mut fewer = members.clone();
            fewer.remove(at);
            match broken(fewer, order, split) {
                Some(found) => {
                    (members, cycle) = found;
                    // The smaller set may also lack earlier members.
                    at = at.min(members.len());
                }
                None => at += 1,
            }
        }
    }
    let anomaly = match split {
        true => Anomaly::NoSnapshotOrder(order),
        false => Anomaly::NoSerialOrder(order),
    };
    debug_assert!(model.forbids(anomaly), "{}", anomaly.name());
    findings.add(anomaly, || {
        no_order_witness(registers, anomaly, &members, &cycle)
    });
}

fn no_order_witness(
    registers: &Registers,
    anomaly: Anomaly,
    members: &[u32],
    cycle: &[OrderEdge],
) -> Witness {
    let txns = &registers.txns;
    // The culprit is a reader that missed a write, else the last transaction.
    let missed =
        |step: &&OrderEdge| matches!(step.why, OrderReason::Missed(..) | OrderReason::Initial(_));
    let culprit = cycle.iter().find(missed).map(|step| step.from);
    let culprit = culprit.or_else(|| members.last().copied());
    let mut shown: Vec<u32> = culprit.into_iter().collect();
    shown.extend(members.iter().filter(|member| Some(**member) != culprit));
    let edges: Vec<Edge> = cycle
        .iter()
        .map(|step| edge(txns, step.from, step.to, explain_edge(registers, *step)))
        .collect();
    let mut witness = witness(anomaly, txns, &shown, |operations, clock| {
        let count = words::plural(operations.len(), "transaction", "transactions");
        let names: Vec<String> = operations
            .iter()
            .take(SHOWN_LIMIT)
            .map(|operation| name(operation))
            .collect();
        let reasons: Vec<&str> = edges.iter().map(|edge| &*edge.words).collect();
        let reasons = match reasons.is_empty() {
            true => "Every order of their writes was tried".to_owned(),
            false => reasons.join(". "),
        };
        format!(
            "No order of the {count} {} explains what they read. {reasons}. So {} cannot be ordered.",
            names.join(", "),
            operations
                .first()
                .map_or_else(String::new, |culprit| describe_txn(culprit, clock)),
        )
    });
    witness.edges = edges;
    witness
}

/// Explains an edge.
fn explain_edge(registers: &Registers, step: OrderEdge) -> String {
    let txns = &registers.txns;
    let operation = |txn: u32| -> Operation { txns.operation(txn) };
    let (a, b) = (name(&operation(step.from)), name(&operation(step.to)));
    let shown = |of: u32, position: Option<usize>| {
        position.map_or_else(
            || key(&txns.key(of)),
            |position| equals(&txns.key(of), &txns.value(position)),
        )
    };
    let steps = |txn: u32, of: u32, write: bool| {
        let fits = move |position: &usize| {
            let step = txns.step(*position);
            step.key == of && step.write == write
        };
        txns.step_range(txn).filter(fits)
    };
    let wrote = |txn: u32, of: u32| shown(of, steps(txn, of, true).next_back());
    // Formats the read from `from`, or of the initial value.
    let read = |txn: u32, of: u32, from: Option<u32>| {
        let from_it = |position: &usize| {
            let version = registers.saw(*position);
            let writer = txns.writes.get(version as usize).map(|write| write.txn);
            writer == from && version != NONE
        };
        shown(of, steps(txn, of, false).find(from_it))
    };
    match step.why {
        OrderReason::Order => {
            let (from, to) = (operation(step.from), operation(step.to));
            match from.process == to.process {
                true => format!("Process {} did {a} before {b}", from.process),
                false => format!("{a} had ended before {b} started"),
            }
        }
        OrderReason::Read(of) => format!(
            "{b} read {}, which {a} wrote",
            read(step.to, of, Some(step.from))
        ),
        OrderReason::Initial(of) => format!(
            "{a} read {} and missed {}, which {b} wrote",
            read(step.from, of, None),
            wrote(step.to, of)
        ),
        OrderReason::Wrote(of, reader) => format!(
            "{a} must write {} before {b} writes {}{}",
            wrote(step.from, of),
            wrote(step.to, of),
            reader.map_or_else(String::new, |reader| {
                let reader = name(&operation(reader));
                format!(", because {reader} read the latter and comes after {a}")
            })
        ),
        OrderReason::Missed(of, writer) => format!(
            "{a} must come before {b}: it read {}, and {} wrote that before {b} wrote {}",
            read(step.from, of, Some(writer)),
            name(&operation(writer)),
            wrote(step.to, of),
        ),
    }
}
