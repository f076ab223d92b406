//! Non-cycle anomalies of rw-register histories.
//!
//! | anomaly | the read |
//! | --- | --- |
//! | internal | contradicts the transaction's own last read or write of the key (Cerone et al. 2015, INT) |
//! | future-read | shows what the transaction writes only later |
//! | G1a | shows the value of a transaction that failed |
//! | G1b | shows a value that its writer wrote over in the same transaction |
//! | lost-update | two transactions read the same version and both wrote over it |
//! | cyclic-versions | read and wrote values of a key in a cycle |
//! | unwritten-read | shows a value that was never written and cannot be the initial value |
//!
//! [`super::initial`] determines the initial values.

use harness_core::history::Outcome;

use super::{
    anomaly::{Anomaly, Order},
    findings::{Findings, edge, equals, name, shown, story_witness},
    graph::node,
    input::NONE,
    registers::Registers,
};

pub(super) fn find(registers: &Registers, findings: &mut Findings) {
    for (txn, positions) in registers.txns.each() {
        if registers.txns.outcome(txn) != Outcome::Ok {
            continue;
        }
        internal(registers, txn, findings);
        for position in positions {
            if !registers.txns.step(position).write {
                dirty_reads(registers, txn, position, findings);
            }
        }
    }
    lost_updates(registers, findings);
    cyclic_versions(registers, findings);
    unwritten(registers, findings);
}

/// `x=1` of a step.
fn value_of(registers: &Registers, position: usize) -> String {
    let key = registers.txns.key(registers.txns.step(position).key);
    equals(&key, &registers.txns.value(position))
}

fn internal(registers: &Registers, txn: u32, findings: &mut Findings) {
    let txns = &registers.txns;
    let positions = txns.step_range(txn);
    for position in positions.clone() {
        let step = txns.step(position);
        let mut earlier = (positions.start..position).rev();
        let Some(before) = earlier.find(|at| !step.write && txns.step(*at).key == step.key) else {
            continue;
        };
        if txns.step(before).atom() == step.atom() {
            continue;
        }
        let story = |culprit: &str, _: &str| {
            format!(
                "{culprit} read {}. Just before, it had itself {} {}.",
                value_of(registers, position),
                if txns.step(before).write {
                    "written"
                } else {
                    "read"
                },
                value_of(registers, before)
            )
        };
        findings.add_story(Anomaly::Internal, txns, &[txn], story);
        return;
    }
}

/// Finds transactions that read two versions of a key. Whichever is older, its reader missed the write of the
/// other and yet saw it: a G-single that the graph lacks while the order is unknown. Returns whether there is
/// one.
pub(super) fn two_versions(registers: &Registers, findings: &mut Findings) -> bool {
    let of_others = registers
        .reads
        .iter()
        .filter(|read| registers.is_version(read.saw) && registers.writer(read.saw) != read.txn);
    let mut reads: Vec<_> = of_others.collect();
    reads.sort_unstable_by_key(|read| (read.txn, read.key, read.step));
    let mut found = false;
    for group in reads.chunk_by(|a, b| (a.txn, a.key) == (b.txn, b.key)) {
        let [first, second, ..] = group else {
            continue;
        };
        found = true;
        let anomaly = Anomaly::NoViewOrder(Order::Plain);
        let [a, b] = [first, second].map(|read| registers.writer(read.saw));
        let txns = &registers.txns;
        let story = |culprit: &str, _: &str| {
            format!(
                "{culprit} read {}, which {} wrote, and then {}, which {} wrote. Whichever write came last, it both saw and missed that write.",
                value_of(registers, first.step as usize),
                name(&txns.operation(a)),
                value_of(registers, second.step as usize),
                name(&txns.operation(b))
            )
        };
        findings.add_story(anomaly, txns, &[first.txn, a, b], story);
    }
    found
}

/// Finds G1a, G1b and future reads.
fn dirty_reads(registers: &Registers, txn: u32, position: usize, findings: &mut Findings) {
    let Some(write) = registers.txns.writes.get(registers.saw(position) as usize) else {
        return;
    };
    let (writer, made) = (write.txn, write.step as usize);
    let (anomaly, detail) = if writer == txn {
        if made < position {
            return;
        }
        (
            Anomaly::FutureRead,
            "it wrote that itself, but only after this read",
        )
    } else if registers.txns.outcome(writer) == Outcome::Fail {
        (
            Anomaly::G1a,
            "which had failed: none of its work may ever be seen",
        )
    } else if write.overwritten {
        (
            Anomaly::G1b,
            "which wrote over it before it ended: its work was half done",
        )
    } else {
        return;
    };
    findings.add(anomaly, || {
        let story = |reader: &str, other: &str| {
            let read = value_of(registers, position);
            match other {
                "" => format!("{reader} read {read}; {detail}."),
                _ => format!("{reader} read {read}. That was written by {other}, {detail}."),
            }
        };
        let mut shown_one = story_witness(anomaly, &registers.txns, &[txn, writer], story);
        if writer != txn {
            let why = format!(
                "{} read {}, which {} had written",
                name(&registers.txns.operation(txn)),
                value_of(registers, position),
                name(&registers.txns.operation(writer)),
            );
            shown_one
                .edges
                .push(edge(&registers.txns, writer, txn, why));
        }
        shown_one
    });
}

fn lost_updates(registers: &Registers, findings: &mut Findings) {
    for group in registers
        .reads
        .chunk_by(|a, b| (a.key, a.saw) == (b.key, b.saw))
    {
        let mut updates = group
            .iter()
            .filter(|read| read.wrote != NONE && read.saw != NONE);
        let (Some(first), Some(second)) = (updates.next(), updates.next()) else {
            continue;
        };
        let numbers = [first.txn, second.txn];
        let story = |culprit: &str, other: &str| {
            format!(
                "{culprit} read {} and wrote over it; so did {other}, which read the same. Neither saw the other's change, so one of them updated a stale value.",
                value_of(registers, first.step as usize)
            )
        };
        findings.add_story(Anomaly::LostUpdate, &registers.txns, &numbers, story);
    }
}

/// Finds cyclic version orders. Each version has at most one predecessor: the version that its writer read.
fn cyclic_versions(registers: &Registers, findings: &mut Findings) {
    let mut read_before = vec![NONE; registers.txns.writes.len()];
    for read in &registers.reads {
        if registers.is_version(read.wrote) && registers.is_version(read.saw) {
            read_before[read.wrote as usize] = read.saw;
        }
    }
    // The walk on which a version was seen first.
    let mut walked = vec![NONE; read_before.len()];
    for start in 0..node(read_before.len()) {
        let mut at = start;
        while at != NONE && walked[at as usize] == NONE {
            walked[at as usize] = start;
            at = read_before[at as usize];
        }
        if at == NONE || walked[at as usize] != start || read_before[at as usize] == at {
            continue;
        }
        let mut cycle = vec![at];
        let mut next = read_before[at as usize];
        while next != at {
            cycle.push(next);
            next = read_before[next as usize];
        }
        cycle.reverse();
        findings.add(Anomaly::CyclicVersions, || {
            let write = |version: u32| &registers.txns.writes[version as usize];
            let numbers: Vec<u32> = cycle.iter().map(|version| write(*version).txn).collect();
            let values: Vec<String> = cycle
                .iter()
                .map(|version| value_of(registers, write(*version).step as usize))
                .collect();
            let story = |culprit: &str, other: &str| {
                format!(
                    "{culprit} and {other} read each other's values before writing their own: {} each replaced the one before, and the first replaced the last.",
                    values.join(", ")
                )
            };
            story_witness(Anomaly::CyclicVersions, &registers.txns, &numbers, story)
        });
    }
}

/// Finds reads of values that are neither written nor initial.
fn unwritten(registers: &Registers, findings: &mut Findings) {
    for read in registers.reads.iter().filter(|read| read.saw == NONE) {
        let first = registers.initial.of(read.key);
        let story = |culprit: &str, _: &str| {
            format!(
                "{culprit} read {}. No transaction ever wrote that, and it is not the initial value, which was {}.",
                value_of(registers, read.step as usize),
                shown(&registers.txns.atoms.value(first))
            )
        };
        findings.add_story(Anomaly::UnwrittenRead, &registers.txns, &[read.txn], story);
    }
}
