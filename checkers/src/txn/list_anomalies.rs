//! Non-cycle anomalies of list-append histories.
//!
//! | anomaly | the read |
//! | --- | --- |
//! | internal | contradicts the transaction's own reads and appends before it (Cerone et al. 2015, INT) |
//! | future-read | shows what the transaction appends only later |
//! | G1a | shows an element of a transaction that failed |
//! | G1b | ends in the middle of another transaction's appends to the key |
//! | dirty-update | shows a committed append after an aborted one |
//! | lost-update | two transactions read the same state of a key and both appended to it |
//! | duplicate-elements, unwritten-read | shows an element twice, or one that was never appended |
//! | incompatible-order | is not a prefix of the longest read of its key; counted once per key |

use std::collections::HashSet;

use harness_core::{history::Outcome, verdict::Witness};

use super::{
    anomaly::Anomaly,
    atoms::ValueAtom,
    findings::{
        Findings, describe_txn, edge, equals, key as key_name, name, shown, story_witness, witness,
    },
    graph::node,
    input::{NONE, TxnWrite},
    lists::Lists,
};

/// Positions in a key's version order whose elements are aborted or were never appended.
#[derive(Default)]
struct BadPositions {
    failed: Vec<u32>,
    unwritten: Vec<u32>,
}

pub(super) fn find(lists: &Lists, findings: &mut Findings) {
    let keys = node(lists.txns.keys.len());
    let bad: Vec<BadPositions> = (0..keys).map(|key| bad_positions(lists, key)).collect();
    for (txn, indices) in lists.txns.each() {
        if lists.txns.outcome(txn) != Outcome::Ok {
            continue;
        }
        internal(lists, txn, findings);
        future_read(lists, txn, findings);
        for step_index in indices {
            if lists.txns.step(step_index).write {
                continue;
            }
            foreign_elements(lists, txn, step_index, &bad, findings);
            intermediate(lists, txn, step_index, findings);
            if lists.irregular[step_index] {
                duplicates(lists, txn, step_index, findings);
            }
        }
    }
    let readers = readers(lists);
    for key in 0..keys {
        incompatible(lists, key, &readers, findings);
        dirty_updates(lists, key, findings);
    }
    lost_updates(lists, findings);
}

/// By step: its transaction.
fn readers(lists: &Lists) -> Vec<u32> {
    let mut readers = vec![NONE; lists.txns.step_count()];
    for (txn, indices) in lists.txns.each() {
        readers[indices].fill(txn);
    }
    readers
}

fn bad_positions(lists: &Lists, key: u32) -> BadPositions {
    let mut bad = BadPositions::default();
    for (step_index, write) in (0_u32..).zip(lists.order_of(key)) {
        match lists.txns.writes.get(*write as usize) {
            None => bad.unwritten.push(step_index),
            Some(write) if lists.txns.outcome(write.txn) == Outcome::Fail => {
                bad.failed.push(step_index)
            }
            Some(_) => {}
        }
    }
    bad
}

/// `x=[1 2]` of a step.
fn read_of(lists: &Lists, step_index: usize) -> String {
    let key = lists.txns.key(lists.txns.step(step_index).key);
    equals(&key, &lists.txns.value(step_index))
}

fn key_of(lists: &Lists, step_index: usize) -> String {
    key_name(&lists.txns.key(lists.txns.step(step_index).key))
}

fn element_of(lists: &Lists, element: ValueAtom) -> String {
    shown(&lists.txns.atoms.value(element))
}

fn internal(lists: &Lists, txn: u32, findings: &mut Findings) {
    let txns = &lists.txns;
    let indices = txns.step_range(txn);
    for step_index in indices.clone() {
        let step = txns.step(step_index);
        if step.write {
            continue;
        }
        // Collect the transaction's own appends since its previous read of the key.
        let mut own: Vec<ValueAtom> = Vec::new();
        let mut base = None;
        for earlier in (indices.start..step_index).rev() {
            let did = txns.step(earlier);
            if did.key == step.key && did.write {
                own.push(did.atom());
            } else if did.key == step.key {
                base = Some(txns.list(earlier));
                break;
            }
        }
        if own.is_empty() && base.is_none() {
            continue;
        }
        own.reverse();
        let read = txns.list(step_index);
        let fits = read.len().checked_sub(own.len()).is_some_and(|split| {
            read[split..] == own && base.is_none_or(|base| base == &read[..split])
        });
        if fits {
            continue;
        }
        findings.add(Anomaly::Internal, || {
            let expected = [base.unwrap_or_default(), &own].concat();
            let ending = if base.is_some() {
                ""
            } else {
                "a list that ends in "
            };
            let story = |culprit: &str, _: &str| {
                format!(
                    "{culprit} read {}. After its own earlier steps it should have read {ending}{}.",
                    read_of(lists, step_index),
                    shown(&txns.values(&expected).into())
                )
            };
            story_witness(Anomaly::Internal, txns, &[txn], story)
        });
        return;
    }
}

fn future_read(lists: &Lists, txn: u32, findings: &mut Findings) {
    let indices = lists.txns.step_range(txn);
    for later in indices.clone() {
        let append = lists.txns.step(later);
        if !append.write {
            continue;
        }
        let position = lists.position[lists.last[later] as usize];
        let early = (indices.start..later).find(|step_index| {
            let read = lists.txns.step(*step_index);
            if read.write || read.key != append.key {
                return false;
            }
            match lists.irregular[*step_index] {
                true => lists.txns.list(*step_index).contains(&append.atom()),
                false => position != NONE && position < lists.version[*step_index],
            }
        });
        if let Some(early) = early {
            let story = |culprit: &str, _: &str| {
                format!(
                    "{culprit} read {}. It appended that {} itself, but only after this read.",
                    read_of(lists, early),
                    element_of(lists, append.atom())
                )
            };
            findings.add_story(Anomaly::FutureRead, &lists.txns, &[txn], story);
            return;
        }
    }
}

/// Finds G1a and unwritten reads.
fn foreign_elements(
    lists: &Lists,
    txn: u32,
    step_index: usize,
    bad: &[BadPositions],
    findings: &mut Findings,
) {
    let step = lists.txns.step(step_index);
    let here = &bad[step.key as usize];
    if !lists.irregular[step_index] && here.failed.is_empty() && here.unwritten.is_empty() {
        return;
    }
    let read = lists.txns.list(step_index);
    let (mut failed, mut unwritten): (Vec<ValueAtom>, Vec<ValueAtom>) = (Vec::new(), Vec::new());
    if lists.irregular[step_index] {
        for element in read {
            match lists.txns.writer(step.key, *element) {
                None => unwritten.push(*element),
                Some(write) => {
                    let writer = lists.txns.writes[write as usize].txn;
                    if lists.txns.outcome(writer) == Outcome::Fail {
                        failed.push(*element);
                    }
                }
            }
        }
    } else {
        let within = |indices: &[u32]| -> Vec<ValueAtom> {
            let number = indices.partition_point(|at| (*at as usize) < read.len());
            indices[..number]
                .iter()
                .map(|at| read[*at as usize])
                .collect()
        };
        failed = within(&here.failed);
        unwritten = within(&here.unwritten);
    }
    findings.add_many(Anomaly::G1a, failed.len() as u64, || {
        aborted(lists, txn, step_index, failed[0])
    });
    findings.add_many(Anomaly::UnwrittenRead, unwritten.len() as u64, || {
        let story = |culprit: &str, _: &str| {
            format!(
                "{culprit} read {}. No transaction ever appended {} to {}.",
                read_of(lists, step_index),
                element_of(lists, unwritten[0]),
                key_of(lists, step_index)
            )
        };
        story_witness(Anomaly::UnwrittenRead, &lists.txns, &[txn], story)
    });
}

/// A read of an element of a failed transaction.
fn aborted(lists: &Lists, txn: u32, step_index: usize, element: ValueAtom) -> Witness {
    let step = lists.txns.step(step_index);
    let write = lists.txns.writer(step.key, element).unwrap_or(0);
    let writer = lists.txns.writes[write as usize].txn;
    let story = |culprit: &str, other: &str| {
        format!(
            "{culprit} read {}. The {} in it was appended by {other}, which had failed: none of its work may ever be seen.",
            read_of(lists, step_index),
            element_of(lists, element)
        )
    };
    let mut shown_one = story_witness(Anomaly::G1a, &lists.txns, &[txn, writer], story);
    let why = format!(
        "{} read {}, to which {} had appended {} before it failed",
        name(&lists.txns.operation(txn)),
        read_of(lists, step_index),
        name(&lists.txns.operation(writer)),
        element_of(lists, element)
    );
    shown_one.edges.push(edge(&lists.txns, writer, txn, why));
    shown_one
}

fn intermediate(lists: &Lists, txn: u32, step_index: usize, findings: &mut Findings) {
    let Some(write) = lists.txns.writes.get(lists.last[step_index] as usize) else {
        return;
    };
    if !write.overwritten || write.txn == txn {
        return;
    }
    let writer = write.txn;
    findings.add(Anomaly::G1b, || {
        let element = write.element;
        let story = |culprit: &str, other: &str| {
            format!(
                "{culprit} read {}. The last element, {}, is not the last that {other} appended there: its work was half done.",
                read_of(lists, step_index),
                element_of(lists, element)
            )
        };
        let mut shown_one = story_witness(Anomaly::G1b, &lists.txns, &[txn, writer], story);
        let why = format!(
            "{} read {}, which {} went on to append to",
            name(&lists.txns.operation(txn)),
            read_of(lists, step_index),
            name(&lists.txns.operation(writer)),
        );
        shown_one.edges.push(edge(&lists.txns, writer, txn, why));
        shown_one
    });
}

fn duplicates(lists: &Lists, txn: u32, step_index: usize, findings: &mut Findings) {
    let mut seen = HashSet::new();
    let mut read = lists.txns.list(step_index).iter().copied();
    let Some(twice) = read.find(|element| !seen.insert(element.word())) else {
        return;
    };
    let story = |culprit: &str, _: &str| {
        format!(
            "{culprit} read {}. The element {} is in it more than once, and was appended once.",
            read_of(lists, step_index),
            element_of(lists, twice)
        )
    };
    findings.add_story(Anomaly::DuplicateElements, &lists.txns, &[txn], story);
}

fn incompatible(lists: &Lists, key: u32, readers: &[u32], findings: &mut Findings) {
    let odd = lists.contradicted[key as usize];
    if odd == NONE {
        return;
    }
    let longest = lists.longest[key as usize] as usize;
    let odd = odd as usize;
    findings.add(Anomaly::IncompatibleOrder, || {
        let (short, long) = (
            lists.txns.list(odd),
            lists.txns.list(longest),
        );
        let at = short.iter().zip(long).take_while(|(a, b)| a == b).count();
        let at_position = |list: &[ValueAtom]| {
            let element = list.get(at).copied();
            element.map_or_else(|| "nothing".to_owned(), |atom| element_of(lists, atom))
        };
        let numbers = [readers[odd], readers[longest]];
        witness(Anomaly::IncompatibleOrder, &lists.txns, &numbers, |operations, clock| {
            format!(
                "{} read {}, and {} read {}. At position {} the first has {}, the second {}; a list that only grows cannot have been both.",
                describe_txn(operations[0], clock),
                read_of(lists, odd),
                operations.get(1).map_or_else(|| "later it".to_owned(), |other| describe_txn(other, clock)),
                read_of(lists, longest),
                at + 1,
                at_position(short),
                at_position(long),
            )
        })
    });
}

/// Finds committed appends that follow an aborted one.
fn dirty_updates(lists: &Lists, key: u32, findings: &mut Findings) {
    let mut below: Option<&TxnWrite> = None;
    for write in lists.order_of(key) {
        let Some(write) = lists.txns.writes.get(*write as usize) else {
            continue;
        };
        match (lists.txns.outcome(write.txn), below) {
            (Outcome::Fail, None) => below = Some(write),
            (Outcome::Fail, Some(_)) | (Outcome::Info, _) => {}
            (Outcome::Ok, None) => {}
            (Outcome::Ok, Some(failed)) => {
                below = None;
                let value = |write: &TxnWrite| element_of(lists, write.element);
                let numbers = [write.txn, failed.txn];
                let story = |culprit: &str, other: &str| {
                    format!(
                        "{culprit} appended {} to {}, on top of the {} of {other}, which had failed.",
                        value(write),
                        key_name(&lists.txns.key(key)),
                        value(failed)
                    )
                };
                findings.add_story(Anomaly::DirtyUpdate, &lists.txns, &numbers, story);
            }
        }
    }
}

/// Groups reads that precede an own append, as `(key, version, last element, step, transaction)`.
fn lost_updates(lists: &Lists, findings: &mut Findings) {
    let mut updates: Vec<(u32, usize, u32, usize, u32)> = Vec::new();
    for (txn, indices) in lists.txns.each() {
        if lists.txns.outcome(txn) != Outcome::Ok {
            continue;
        }
        for step_index in indices.clone() {
            let step = lists.txns.step(step_index);
            if step.write {
                continue;
            }
            let before = |earlier: usize| lists.txns.step(earlier).key == step.key;
            let writes = |later: usize| {
                let later = lists.txns.step(later);
                later.write && later.key == step.key
            };
            if !(indices.start..step_index).any(before) && (step_index + 1..indices.end).any(writes)
            {
                let length = step.length();
                updates.push((step.key, length, lists.last[step_index], step_index, txn));
            }
        }
    }
    updates.sort_unstable();
    for group in updates.chunk_by(|a, b| (a.0, a.1, a.2) == (b.0, b.1, b.2)) {
        let read = |step_index: usize| lists.txns.list(step_index);
        let same: Vec<_> = group
            .iter()
            .filter(|update| read(update.3) == read(group[0].3))
            .collect();
        if let [first, second, ..] = same[..] {
            let numbers = [first.4, second.4];
            let story = |culprit: &str, other: &str| {
                format!(
                    "{culprit} read {} and appended to it; so did {other}, which read the same. Neither saw the other's change, so one of them updated a stale value.",
                    read_of(lists, first.3)
                )
            };
            findings.add_story(Anomaly::LostUpdate, &lists.txns, &numbers, story);
        }
    }
}
