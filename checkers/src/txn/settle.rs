//! Decides register histories without a forbidden cycle: valid, invalid or unknown.
//!
//! | model | valid if | invalid if |
//! | --- | --- | --- |
//! | read (un)committed | no cycle | a cycle |
//! | serializable, repeatable read, snapshot isolation | a serial or version order exists | none exists |
//! | read atomic, causal | as above, or a commit order exists ([`super::commits`]) | no commit order |
//! | other | a stronger model holds, or no cycle and [`Registers::is_ordered`] | a weaker model fails |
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
    anomaly::{Anomaly, Cycle, Order},
    commits,
    findings::{Findings, edge, equals, key, name, who, witness},
    graph::node,
    input::NONE,
    model::Model,
    registers::Registers,
    serial,
    sight::Sight,
    versions::{Answer, Case, Step, TRANSACTIONS_LIMIT, Why, Work},
};
use crate::words;

/// The largest witness, in transactions, that is minimized by removing one at a time.
const REDUCE_LIMIT: usize = 200;
/// Transactions named in a witness's text.
const SHOWN_LIMIT: usize = 20;

/// The proof that a model still needs after the cycle search.
enum Need {
    Nothing,
    /// An order is necessary and sufficient. If the flag is set, snapshot and commit are separate points.
    Exactly(Order, bool),
    /// An order is sufficient, but not necessary.
    Enough(Order),
}

fn need(model: Model) -> Need {
    let orders = model.orders();
    let order = orders.last().copied().unwrap_or(Order::Plain);
    let forbids = |order, cycle| model.forbids(Anomaly::Cycle(order, cycle));
    if forbids(order, Cycle::G2Item) {
        Need::Exactly(order, false)
    } else if forbids(order, Cycle::GNonadjacent) {
        Need::Exactly(order, true)
    } else if model.is_partial() || forbids(Order::Plain, Cycle::GSingle) {
        Need::Enough(order)
    } else {
        Need::Nothing
    }
}

/// Whether the model called for a commit order, and the history was too large for [`commits`].
pub(super) fn skipped_commits(registers: &Registers, model: Model) -> bool {
    let effective = registers.took_effect.iter().filter(|took| **took);
    matches!(need(model), Need::Enough(_)) && effective.count() > TRANSACTIONS_LIMIT
}

/// Proves the model, adds a violation to `findings`, or returns why it is undecided.
pub(super) fn decide(
    registers: &Registers,
    model: Model,
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<Sight, Exhausted> {
    let decided = match need(model) {
        Need::Enough(order) if played(registers, order, 0..1) => return Ok(Sight::default()),
        Need::Enough(_) => commits::decide(registers, model, findings, budget)?,
        Need::Nothing | Need::Exactly(..) => None,
    };
    let forbidden = |(anomaly, _)| model.forbids(anomaly);
    // The model is proven or refuted.
    if decided.is_some_and(|decided| decided.implies(model)) || findings.counts().any(forbidden) {
        return Ok(Sight {
            decided,
            open: None,
        });
    }
    if circles_tell(registers, model, findings) {
        return Ok(Sight {
            decided,
            open: None,
        });
    }
    let open = weigh(registers, model, findings, budget)?;
    Ok(Sight { decided, open })
}

/// Whether the cycle search alone decides the model. It does not after a non-repeatable read, which orders
/// versions without creating an edge.
fn circles_tell(registers: &Registers, model: Model, findings: &Findings) -> bool {
    let mut kinds = findings.counts().map(|(kind, _)| kind);
    matches!(need(model), Need::Enough(Order::Plain))
        && !kinds.any(|kind| kind == Anomaly::Internal)
        && registers.is_ordered()
}

/// Searches for a serial order. Also tries real time, which most histories respect and which guides the
/// search.
fn played(registers: &Registers, order: Order, attempts: Range<u64>) -> bool {
    serial::found(registers, order, attempts.clone())
        || order != Order::Realtime && serial::found(registers, Order::Realtime, attempts)
}

/// Searches for a serial order, then a version order. Returns the reason if the model stays undecided.
fn weigh(
    registers: &Registers,
    model: Model,
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<Option<String>, Exhausted> {
    let (order, split) = match need(model) {
        Need::Nothing => return Ok(None),
        Need::Exactly(order, split) => (order, Some(split)),
        Need::Enough(order) => (order, None),
    };
    let played = |attempts: Range<u64>| played(registers, order, attempts);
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
        let mut work = Work::new(budget, table_bytes);
        match Case::new(registers, all.clone(), try_order, try_split).decide(&mut work) {
            Answer::Fits => return Ok(None),
            Answer::Broken(members, circle) if Some(try_split) == split && try_order == order => {
                tell(
                    registers,
                    model,
                    (members, circle),
                    (order, try_split),
                    findings,
                    &mut Work::new(budget, table_bytes),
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
                if matches!(other, Answer::Open) && again.take().is_some_and(&played) {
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
fn tell(
    registers: &Registers,
    model: Model,
    (mut members, mut circle): (Vec<u32>, Vec<Step>),
    (order, split): (Order, bool),
    findings: &mut Findings,
    work: &mut Work<'_>,
) {
    let mut broken =
        |members: Vec<u32>, order, split| match Case::new(registers, members, order, split)
            .decide(work)
        {
            Answer::Broken(members, circle) => Some((members, circle)),
            Answer::Fits | Answer::Open => None,
        };
    // First weaken the model, then remove transactions.
    let mut named = (order, split);
    for weaker in Order::ALL {
        let mut of = |split| broken(members.clone(), weaker, split).map(|found| (found, split));
        let found = of(true).or_else(|| (!split).then(|| of(false)).flatten());
        if let Some((found, split)) = found.filter(|_| weaker <= order) {
            (members, circle) = found;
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
                    (members, circle) = found;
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
    findings.add(anomaly, || told(registers, anomaly, &members, &circle));
}

fn told(registers: &Registers, anomaly: Anomaly, members: &[u32], circle: &[Step]) -> Witness {
    let txns = &registers.txns;
    // The culprit is a reader that missed a write, else the last transaction.
    let missed = |step: &&Step| matches!(step.why, Why::Missed(..) | Why::Initial(_));
    let culprit = circle.iter().find(missed).map(|step| step.from);
    let culprit = culprit.or_else(|| members.last().copied());
    let mut shown: Vec<u32> = culprit.into_iter().collect();
    shown.extend(members.iter().filter(|member| Some(**member) != culprit));
    let edges: Vec<Edge> = circle
        .iter()
        .map(|step| edge(txns, step.from, step.to, because(registers, *step)))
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
                .map_or_else(String::new, |culprit| who(culprit, clock)),
        )
    });
    witness.edges = edges;
    witness
}

/// Explains an edge.
fn because(registers: &Registers, step: Step) -> String {
    let txns = &registers.txns;
    let operation = |txn: u32| -> Operation { txns.operation(txn) };
    let (a, b) = (name(&operation(step.from)), name(&operation(step.to)));
    let shown = |of: u32, place: Option<usize>| {
        place.map_or_else(
            || key(&txns.key(of)),
            |place| equals(&txns.key(of), &txns.value(place)),
        )
    };
    let steps = |txn: u32, of: u32, write: bool| {
        let fits = move |place: &usize| {
            let step = txns.step(*place);
            step.key == of && step.write == write
        };
        txns.places(txn).filter(fits)
    };
    let wrote = |txn: u32, of: u32| shown(of, steps(txn, of, true).next_back());
    // Formats the read from `from`, or of the initial value.
    let read = |txn: u32, of: u32, from: Option<u32>| {
        let from_it = |place: &usize| {
            let version = registers.saw(*place);
            let writer = txns.writes.get(version as usize).map(|write| write.txn);
            writer == from && version != NONE
        };
        shown(of, steps(txn, of, false).find(from_it))
    };
    match step.why {
        Why::Order => {
            let (from, to) = (operation(step.from), operation(step.to));
            match from.process == to.process {
                true => format!("Process {} did {a} before {b}", from.process),
                false => format!("{a} had ended before {b} started"),
            }
        }
        Why::Read(of) => format!(
            "{b} read {}, which {a} wrote",
            read(step.to, of, Some(step.from))
        ),
        Why::Initial(of) => format!(
            "{a} read {} and missed {}, which {b} wrote",
            read(step.from, of, None),
            wrote(step.to, of)
        ),
        Why::Wrote(of, reader) => format!(
            "{a} must write {} before {b} writes {}{}",
            wrote(step.from, of),
            wrote(step.to, of),
            reader.map_or_else(String::new, |reader| {
                let reader = name(&operation(reader));
                format!(", because {reader} read the latter and comes after {a}")
            })
        ),
        Why::Missed(of, writer) => format!(
            "{a} must come before {b}: it read {}, and {} wrote that before {b} wrote {}",
            read(step.from, of, Some(writer)),
            name(&operation(writer)),
            wrote(step.to, of),
        ),
    }
}
