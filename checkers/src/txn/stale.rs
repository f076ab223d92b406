//! Identifies the stale reader when the inferred order of two register versions is contradictory.
//!
//! ```text
//! T1 w x 1 ├──┤
//!    T2 w x 2    ├──┤
//!       T3 r x 2       ├──┤            fresh
//!          T4 r x 1          ├──┤      old
//! ```
//!
//! 1 precedes 2, because T1 ended before T2 started; and 2 precedes 1, because T3 ended before T4 started.
//! This gives two cycles, each a proof of the anomaly:
//!
//! - T4 missed the 2 that T2 wrote, and T2 had ended before T4 began;
//! - T3 "missed" the 1 that T1 wrote, and T1 had ended before T3 began.
//!
//! The search may find either, but the witness should show the first: when T4 started, 2 was already known to
//! be newer. The earliest such read of either version is reported, since the history before it is consistent.
//! Process order is treated the same way, except that two writes that do not overlap are ordered by real
//! time.

use std::collections::BTreeMap;

use harness_core::history::Outcome;

use super::{
    anomaly::{Anomaly, CycleClass, Order},
    cycles::FoundCycle,
    explain::{DisplayCycle, OrderEvidence, StaleReader, VersionAccess},
    graph::{EdgeKinds, PROCESS, REALTIME, RW_PROCESS, RW_REALTIME, WR, WW_PROCESS, WW_REALTIME},
    input::NONE,
    paths::PathEdge,
    registers::Registers,
};

/// The edge kinds of process order or of real time.
struct OrderEdgeKinds {
    order: EdgeKinds,
    anti: EdgeKinds,
    inferred: EdgeKinds,
}

impl OrderEdgeKinds {
    fn of(order: Order) -> Option<Self> {
        Some(match order {
            Order::Plain => return None,
            Order::Process => Self {
                order: PROCESS,
                anti: RW_PROCESS,
                inferred: RW_PROCESS | WW_PROCESS,
            },
            Order::Realtime => Self {
                order: REALTIME,
                anti: RW_REALTIME,
                inferred: RW_REALTIME | WW_REALTIME,
            },
        })
    }
}

/// A stale read: `reader` read the old version after the transaction `before` had accessed `new`.
struct StaleAccess {
    new: u32,
    reader: u32,
    before: u32,
}

impl Registers {
    /// The cycle to display, rerouted through the stale reader if possible.
    pub fn display_cycle(&self, found: &FoundCycle) -> DisplayCycle {
        let as_found = |old| DisplayCycle {
            steps: found.steps.clone(),
            old,
        };
        let kinds = match found.anomaly {
            Anomaly::Cycle(order, CycleClass::GSingle) => OrderEdgeKinds::of(order),
            _ => None,
        };
        let Some(kinds) = kinds else {
            return as_found(StaleReader::Unknown);
        };
        let mut old = StaleReader::RwSource;
        for step in found
            .steps
            .iter()
            .filter(|step| step.kind & kinds.inferred != 0)
        {
            let Some((first, second)) = self.reason(step.from, step.to, step.kind) else {
                continue;
            };
            let (before, after) = (self.version_at(first), self.version_at(second));
            if !self.is_version(before) || !self.is_version(after) {
                continue;
            }
            if self.came_before(after, before, kinds.inferred) {
                old = StaleReader::Unknown;
                if let Some(late) = self.first_stale_read(before, after, kinds.order) {
                    return DisplayCycle {
                        steps: self.stale_cycle(&late, &kinds),
                        old: StaleReader::RwSource,
                    };
                }
            }
            // A process read the versions against their write order, so that read is the stale one.
            if self.written_before(after, before)
                && let Some(evidence) = self.evidence(first, second, step.kind)
                && !evidence.after.wrote
            {
                return as_found(StaleReader::Outside(*step, evidence.after.txn));
            }
        }
        as_found(old)
    }

    fn first_stale_read(&self, one: u32, other: u32, order: EdgeKinds) -> Option<StaleAccess> {
        let late = |old, new| match order {
            REALTIME => self.late(old, new),
            _ => self.late_in_a_process(old, new),
        };
        let both = [late(one, other), late(other, one)].into_iter().flatten();
        both.min_by_key(|late| late.reader)
    }

    fn stale_cycle(&self, late: &StaleAccess, kinds: &OrderEdgeKinds) -> Vec<PathEdge> {
        let writer = self.writer(late.new);
        let step = |from, to, kind| PathEdge { from, to, kind };
        let mut steps = vec![step(late.reader, writer, kinds.anti)];
        if late.before != writer {
            steps.push(step(writer, late.before, WR));
        }
        steps.push(step(late.before, late.reader, kinds.order));
        steps
    }

    /// The writer and the readers of a version.
    fn touched(&self, version: u32) -> impl Iterator<Item = u32> + '_ {
        let reads = self.reads_of(self.txns.writes[version as usize].key, version);
        std::iter::once(self.writer(version)).chain(reads.iter().map(|read| read.txn))
    }

    /// The readers of `version` that wrote neither version.
    fn readers(&self, version: u32, other: u32) -> impl Iterator<Item = u32> + '_ {
        let writers = [self.writer(version), self.writer(other)];
        self.touched(version)
            .filter(move |txn| !writers.contains(txn))
    }

    /// Whether a version had been written before the write of the other began.
    fn written_before(&self, one: u32, other: u32) -> bool {
        let started = self.txns.index[self.writer(other) as usize];
        self.end_of(self.writer(one)) < started
    }

    /// The event of a transaction's end, if it is known to have ended.
    fn end_of(&self, txn: u32) -> u64 {
        match self.txns.outcome(txn) {
            Outcome::Ok => self.txns.completed_index[txn as usize],
            _ => u64::MAX,
        }
    }

    /// The first read of `old` that was invoked after `new` was known to be newer.
    fn late(&self, old: u32, new: u32) -> Option<StaleAccess> {
        let begins = |txn: u32| self.txns.index[txn as usize];
        let known = self
            .touched(new)
            .filter(|txn| begins(*txn) > self.ended[old as usize])
            .map(|txn| self.end_of(txn))
            .min()?;
        let reader = self
            .readers(old, new)
            .filter(|txn| begins(*txn) > known)
            .min()?;
        Some(StaleAccess {
            new,
            reader,
            before: self.first_ended(new, begins(reader))?,
        })
    }

    /// A transaction that accessed `version` and ended before `event`: the writer, else the first to end.
    fn first_ended(&self, version: u32, event: u64) -> Option<u32> {
        let ends = |txn: &u32| self.end_of(*txn);
        let writer = self.writer(version);
        let first = || self.touched(version).min_by_key(ends);
        let chosen = Some(writer).filter(|txn| ends(txn) < event);
        chosen.or_else(first).filter(|txn| ends(txn) < event)
    }

    /// The first read of `old` by a process that had accessed `new`, which was known to be newer.
    fn late_in_a_process(&self, old: u32, new: u32) -> Option<StaleAccess> {
        let known = match self.written_before(old, new) {
            true => self.writer(new),
            false if self.written_before(new, old) => return None,
            false => self.in_one_process(old, new)?.1,
        };
        let firsts = self.first_by_process(new);
        self.readers(old, new)
            .filter(|reader| *reader > known)
            .filter_map(|reader| {
                let before = *firsts.get(&self.process_of(reader))?;
                (before < reader).then_some(StaleAccess {
                    new,
                    reader,
                    before,
                })
            })
            .min_by_key(|late| late.reader)
            .filter(|_| self.came_before(old, new, RW_PROCESS))
    }

    /// The first transaction of each process that touched a version.
    fn first_by_process(&self, version: u32) -> BTreeMap<u32, u32> {
        let mut firsts: BTreeMap<u32, u32> = BTreeMap::new();
        for txn in self.touched(version) {
            let first = firsts.entry(self.process_of(txn)).or_insert(NONE);
            *first = txn.min(*first);
        }
        firsts
    }

    fn process_of(&self, txn: u32) -> u32 {
        self.txns.process[txn as usize]
    }

    /// Why the version at the second of these steps is newer than that at the first.
    pub fn evidence(&self, first: usize, second: usize, kind: EdgeKinds) -> Option<OrderEvidence> {
        let (old, new) = (self.version_at(first), self.version_at(second));
        if !self.is_version(old) || !self.is_version(new) {
            return None;
        }
        let realtime = kind & (RW_REALTIME | WW_REALTIME) != 0 || self.written_before(old, new);
        let (before, after) = match kind {
            RW_REALTIME | WW_REALTIME | RW_PROCESS | WW_PROCESS if realtime => {
                let begins = |txn: &u32| self.txns.index[*txn as usize];
                let ended = self.ended[old as usize];
                let writer = Some(self.writer(new)).filter(|txn| begins(txn) > ended);
                let others = || self.touched(new).filter(|txn| begins(txn) > ended).min();
                let after = writer.or_else(others)?;
                (self.first_ended(old, begins(&after))?, after)
            }
            RW_PROCESS | WW_PROCESS => self.in_one_process(old, new)?,
            _ => return None,
        };
        let touch = |txn: u32, version: u32| VersionAccess {
            txn,
            wrote: txn == self.writer(version),
        };
        Some(OrderEvidence {
            before: touch(before, old),
            after: touch(after, new),
            realtime,
        })
    }

    /// The earliest pair of transactions in which one process accessed `old` and then `new`.
    pub fn in_one_process(&self, old: u32, new: u32) -> Option<(u32, u32)> {
        let firsts = self.first_by_process(old);
        let pairs = self.touched(new).filter_map(|after| {
            let before = *firsts.get(&self.process_of(after))?;
            (before < after).then_some((before, after))
        });
        pairs.min_by_key(|(_, after)| *after)
    }
}
