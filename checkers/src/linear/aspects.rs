//! Decides queues, stacks and sets with unique values by violation patterns, in O(n log n), without a search.
//!
//! A queue into which no value is put twice is linearizable exactly if none of these holds (Henzinger, Sezgin
//! and Vafeiadis, Aspect-Oriented Linearizability Proofs, CONCUR 2013; for histories as here: Bouajjani,
//! Emmi, Enea and Hamza, ICALP 2015):
//!
//! ```text
//! fresh   take 5 ├──┤  ├──┤ put 5              taken before its put was invoked, or never put
//! repeat  take 5 ├──┤  ├──┤ take 5             taken twice
//! order   put 1 ├──┤  ├──┤ put 2               2 was definitely put after 1,
//!         take 2 ├──┤  ├──┤ take 1 (or never)  and definitely taken before it
//! empty   put 1 ├──┤ ├─ take: empty ─┤ ├──┤ take 1   never empty during an empty take
//! ```
//!
//! Stacks share all patterns except `order`, which [`super::stacks`] replaces.
//!
//! A grow-only set with unique elements is linearizable exactly if its reads form a chain of subsets and the
//! implied order (the adds of the smallest read, that read, the further adds of the next read, …, the unread
//! adds) respects real time.
//!
//! Indeterminate adds are dropped if unobserved, and otherwise never return. Indeterminate takes need the
//! search, because their value is unknown. Tested against the search on random histories.

use std::collections::HashMap;

use serde_json::Value;

use super::{
    objects::{Object, ObjectKind, ObjectOp},
    problem::{KeyProblem, SearchEntry, SearchStep, Stuck, shortest_by},
    stacks::{self, Element, NEVER, OrderViolation},
};
use crate::words;

const NO_ENTRY: u32 = u32::MAX;

pub(super) fn applies(problem: &KeyProblem<Object>) -> bool {
    let kind = problem.spec.kind();
    if !matches!(
        kind,
        ObjectKind::Queue | ObjectKind::Stack | ObjectKind::Set
    ) || problem.spec.starts_with_elements()
    {
        return false;
    }
    let mut pending = vec![false; problem.entries.len()];
    for step in &problem.steps {
        if let SearchStep::Pending(entry) = step {
            pending[*entry as usize] = true;
        }
    }
    // Equal operations have one class: a class of puts with two entries is a value put in twice.
    let mut puts = vec![0_u32; problem.classes.len()];
    let fits =
        |(entry, pending): (&SearchEntry, &bool)| match &problem.classes[entry.class as usize] {
            ObjectOp::Insert(value) => {
                puts[entry.class as usize] += 1;
                puts[entry.class as usize] == 1 && !value.is_null()
            }
            ObjectOp::Take(Some(_)) => kind != ObjectKind::Set && !pending,
            ObjectOp::Read(_) => kind == ObjectKind::Set,
            _ => false,
        };
    problem.entries.iter().zip(&pending).all(fits)
}

/// The shortest prefix without a legal order.
pub(super) fn shortest(problem: &KeyProblem<Object>) -> Option<Stuck> {
    let fault = |until: usize, minimize: bool| match problem.spec.kind() {
        ObjectKind::Set => set(problem, until),
        kind => check_queue_or_stack(problem, until, kind, minimize),
    };
    let (bad, _) = shortest_by(problem.steps.len(), |until| fault(until, false))?;
    let OrderViolation { entries, because } = fault(bad, true)?;
    Some(Stuck {
        step: bad - 1,
        states: Vec::new(),
        order: entries,
        because: Some(because),
    })
}

fn op(problem: &KeyProblem<Object>, entry: u32) -> &ObjectOp {
    &problem.classes[problem.entries[entry as usize].class as usize]
}

const ELEMENT: Element = Element {
    put: NO_ENTRY,
    put_call: NEVER,
    put_return: NEVER,
    take: NO_ENTRY,
    take_call: NEVER,
    take_return: NEVER,
};

/// Checks a queue or a stack. The last argument requests a minimized violation, for a witness.
fn check_queue_or_stack(
    problem: &KeyProblem<Object>,
    until: usize,
    kind: ObjectKind,
    minimize: bool,
) -> Option<OrderViolation> {
    let mut ids: HashMap<&Value, usize> = HashMap::new();
    let mut elements: Vec<Element> = Vec::new();
    let mut calls = vec![0_u32; problem.entries.len()];
    // Empty takes that have ended: call, return, entry.
    let mut empties: Vec<(u32, u32, u32)> = Vec::new();
    for (position, step) in (1_u32..).zip(&problem.steps[..until]) {
        let (SearchStep::Call(entry) | SearchStep::Return(entry) | SearchStep::Pending(entry)) =
            *step;
        let value = match op(problem, entry) {
            ObjectOp::Insert(value) | ObjectOp::Take(Some(value)) => value,
            _ => continue,
        };
        let ends = matches!(step, SearchStep::Return(_));
        if !ends {
            calls[entry as usize] = position;
        }
        let call = calls[entry as usize];
        let put = matches!(op(problem, entry), ObjectOp::Insert(_));
        if value.is_null() {
            if ends {
                empties.push((call, position, entry));
            }
            continue;
        }
        let at = *ids.entry(value).or_insert_with(|| {
            elements.push(ELEMENT);
            elements.len() - 1
        });
        let element = &mut elements[at];
        match (put, ends) {
            (true, false) => (element.put, element.put_call) = (entry, position),
            (true, true) => element.put_return = position,
            (false, false) if element.take == NO_ENTRY => {
                (element.take, element.take_call) = (entry, position);
            }
            (false, false) => {}
            (false, true) if element.put == NO_ENTRY => {
                return Some(OrderViolation {
                    entries: vec![entry],
                    because: format!(
                        "no insert of {} had started before it ended",
                        words::show(value)
                    ),
                });
            }
            (false, true) if element.take_return != NEVER => {
                return Some(OrderViolation {
                    entries: vec![element.put, element.take],
                    because: format!("{} had been taken already", words::show(value)),
                });
            }
            (false, true) => {
                (element.take, element.take_call, element.take_return) = (entry, call, position);
            }
        }
    }
    let order = match kind {
        ObjectKind::Stack => stacks::order_violation(&elements, minimize),
        _ => overtaken(problem, &elements),
    };
    order.or_else(|| never_empty(&elements, &empties))
}

/// Two elements in the wrong order.
fn overtaken(problem: &KeyProblem<Object>, elements: &[Element]) -> Option<OrderViolation> {
    let mut taken: Vec<&Element> = elements
        .iter()
        .filter(|element| element.take_return != NEVER)
        .collect();
    taken.sort_unstable_by_key(|element| element.take_return);
    let mut before: Vec<&Element> = elements
        .iter()
        .filter(|element| element.put_return != NEVER)
        .collect();
    before.sort_unstable_by_key(|element| element.take_call);
    let mut taken = taken.into_iter().peekable();
    let mut youngest: Option<&Element> = None;
    for first in before {
        while let Some(next) = taken.next_if(|next| next.take_return < first.take_call) {
            if youngest.is_none_or(|known| known.put_call < next.put_call) {
                youngest = Some(next);
            }
        }
        let Some(second) = youngest.filter(|second| first.put_return < second.put_call) else {
            continue;
        };
        let shown = |element: &Element| match op(problem, element.put) {
            ObjectOp::Insert(value) => words::show(value),
            _ => String::new(),
        };
        return Some(OrderViolation {
            entries: vec![first.put, second.put, second.take],
            because: format!(
                "{one} had been put in before {other}, and was not taken before it",
                one = shown(first),
                other = shown(second)
            ),
        });
    }
    None
}

/// Finds an empty take during which the collection was never empty.
fn never_empty(elements: &[Element], empties: &[(u32, u32, u32)]) -> Option<OrderViolation> {
    let mut there: Vec<(u32, u32, u32)> = elements
        .iter()
        .filter(|element| element.put_return < element.take_call)
        .map(|element| (element.put_return, element.take_call, element.put))
        .collect();
    there.sort_unstable();
    let mut merged: Vec<(u32, u32, u32)> = Vec::new();
    for (from, to, put) in there {
        match merged.last_mut() {
            Some(last) if from < last.1 => last.1 = last.1.max(to),
            _ => merged.push((from, to, put)),
        }
    }
    empties.iter().find_map(|(call, ret, _)| {
        let behind = merged.partition_point(|stretch| stretch.0 < *call);
        let around = merged.get(behind.checked_sub(1)?)?;
        (*ret < around.1).then(|| OrderViolation {
            entries: vec![around.2],
            because: "the collection was never empty during that time".to_owned(),
        })
    })
}

/// A set operation with its group in the implied order.
struct GroupedOp {
    group: usize,
    call: u32,
    ret: u32,
    entry: u32,
}

fn set(problem: &KeyProblem<Object>, until: usize) -> Option<OrderViolation> {
    let mut ids: HashMap<&Value, usize> = HashMap::new();
    let mut adds: Vec<GroupedOp> = Vec::new();
    let mut reads: Vec<(&[Value], GroupedOp)> = Vec::new();
    let mut calls = vec![0_u32; problem.entries.len()];
    let mut add_of = vec![0_usize; problem.entries.len()];
    for (position, step) in (1_u32..).zip(&problem.steps[..until]) {
        let (SearchStep::Call(entry) | SearchStep::Return(entry) | SearchStep::Pending(entry)) =
            *step;
        let ends = matches!(step, SearchStep::Return(_));
        match op(problem, entry) {
            ObjectOp::Insert(value) if !ends => {
                ids.insert(value, adds.len());
                add_of[entry as usize] = adds.len();
                adds.push(GroupedOp {
                    group: usize::MAX,
                    call: position,
                    ret: NEVER,
                    entry,
                });
            }
            ObjectOp::Insert(_) => adds[add_of[entry as usize]].ret = position,
            ObjectOp::Read(seen) if ends => {
                let placed = GroupedOp {
                    group: 0,
                    call: calls[entry as usize],
                    ret: position,
                    entry,
                };
                reads.push((seen.as_array().map_or(&[][..], Vec::as_slice), placed));
            }
            _ => calls[entry as usize] = position,
        }
    }
    reads.sort_by_key(|(seen, placed)| (seen.len(), placed.ret));
    // Groups of adds have even numbers, groups of reads odd ones.
    let (mut group, mut length, mut known) = (1, 0, 0_usize);
    let mut smaller = NO_ENTRY;
    for (seen, placed) in &mut reads {
        if seen.len() > length {
            (group, length) = (group + 2, seen.len());
        }
        for value in *seen {
            let Some(add) = ids.get(value).map(|at| &mut adds[*at]) else {
                return Some(OrderViolation {
                    entries: vec![placed.entry],
                    because: format!(
                        "no add of {} had started before it ended",
                        words::show(value)
                    ),
                });
            };
            if add.group == usize::MAX {
                add.group = group - 1;
                known += 1;
            }
        }
        if known != length {
            return Some(OrderViolation {
                entries: vec![smaller, placed.entry],
                because: "each of two reads has an element that the other lacks".to_owned(),
            });
        }
        placed.group = group;
        smaller = placed.entry;
    }
    let unseen = adds
        .iter_mut()
        .filter(|add| add.group == usize::MAX && add.ret != NEVER);
    for add in unseen {
        add.group = group + 1;
    }
    let mut order: Vec<&GroupedOp> = adds
        .iter()
        .chain(reads.iter().map(|(_, placed)| placed))
        .filter(|placed| placed.group != usize::MAX)
        .collect();
    order.sort_by_key(|placed| placed.group);
    realtime_violation(&order)
}

/// Finds an operation that returned before an operation of an earlier group was called.
fn realtime_violation(order: &[&GroupedOp]) -> Option<OrderViolation> {
    let mut latest: Option<&GroupedOp> = None;
    for group in order.chunk_by(|one, other| one.group == other.group) {
        if let Some(before) = latest
            && let Some(early) = group.iter().find(|placed| placed.ret < before.call)
        {
            return Some(OrderViolation {
                entries: vec![early.entry, before.entry],
                because: "reads show these operations in the other order, but one had ended before the other started"
                    .to_owned(),
            });
        }
        latest = latest
            .into_iter()
            .chain(group.iter().copied())
            .max_by_key(|placed| placed.call);
    }
    None
}
