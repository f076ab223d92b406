//! Causal consistency by vector clocks, in O(transactions × sessions) time and memory.
//!
//! `clock[t][s]` is the length of the prefix of session s that causally precedes t. Of the writes of x
//! visible to a reader, only each session's last one matters. The commit order predecessors of a transaction
//! are therefore also a prefix of each session:
//!
//! ```text
//!             s0  s1  s2
//! clock[t3] =  4   0   7      t3 read x from t1. The last write of x among the first 4 of s0 is its third:
//! need[t1]  =  3   …   …      then t1 comes after the first 3 of s0, and so on.
//! ```
//!
//! A commit order exists exactly if all sessions can be replayed, each transaction after those it needs. A
//! deadlock in the replay is a cycle.

use harness_core::{
    fast::merge_clock,
    verdict::{Budget, Exhausted},
};

use super::{
    super::{
        graph::{Graph, PROCESS, WR, node},
        input::NONE,
        scc::components,
    },
    WeakEdge, WeakReason, WeakViolation, order,
    reads::{INITIAL, TxnSessions},
};

/// Transactions between two budget checks.
const BUDGET_EVERY: usize = 65_536;

/// Finds a violation, or `None` if a commit order exists.
pub(super) fn search(
    sessions: &TxnSessions,
    budget: &dyn Budget,
) -> Result<Option<WeakViolation>, Exhausted> {
    let width = sessions.count();
    let rows = (sessions.txns.len() * width * size_of::<u32>()) as u64;
    let table = (sessions.txns.keys.len() * width * size_of::<u32>()) as u64;
    budget.spend(2 * rows + table)?;
    let graph = Graph::build(sessions.txns.len(), |edges| {
        order::base(sessions, |from, to, reason| {
            edges.add(
                from,
                to,
                if reason == WeakReason::Read {
                    WR
                } else {
                    PROCESS
                },
            );
        });
    });
    let parts = components(&graph, super::super::graph::ALL);
    if parts.size.iter().any(|size| *size > 1) {
        return Ok(order::short_cycle(&graph).map(WeakViolation::Cycle));
    }
    // Components are numbered against the direction of edges.
    let mut ordered = vec![0; sessions.txns.len()];
    for (txn, part) in (0_u32..).zip(&parts.of) {
        ordered[parts.of.len() - 1 - *part as usize] = txn;
    }
    drop((graph, parts));
    let clocks = VectorClocks::new(sessions, &ordered, budget)?;
    let need = match clocks.needs(budget)? {
        Ok(need) => need,
        Err(initial) => return Ok(Some(initial)),
    };
    Ok(clocks.replay(&need).map(WeakViolation::Cycle))
}

/// A matrix with one column per session.
struct SessionMatrix {
    width: usize,
    words: Vec<u32>,
}

impl SessionMatrix {
    fn new(rows: usize, width: usize) -> Self {
        Self {
            width,
            words: vec![0; rows * width],
        }
    }

    #[inline(always)]
    fn row(&self, at: u32) -> &[u32] {
        &self.words[at as usize * self.width..][..self.width]
    }

    #[inline(always)]
    fn row_mut(&mut self, at: u32) -> &mut [u32] {
        &mut self.words[at as usize * self.width..][..self.width]
    }
}

struct VectorClocks<'s> {
    sessions: &'s TxnSessions,
    rows: SessionMatrix,
}

impl<'s> VectorClocks<'s> {
    fn new(
        sessions: &'s TxnSessions,
        ordered: &[u32],
        budget: &dyn Budget,
    ) -> Result<Self, Exhausted> {
        let width = sessions.count();
        let mut rows = SessionMatrix::new(sessions.txns.len(), width);
        let mut row = vec![0; width];
        for (done, txn) in ordered.iter().copied().enumerate() {
            if done % BUDGET_EVERY == 0 {
                budget.spend(2 * (rows.words.len() * size_of::<u32>()) as u64)?;
            }
            if !sessions.counts(txn) {
                continue;
            }
            row.fill(0);
            let mut after = |before: u32| {
                merge_clock(&mut row, rows.row(before));
                let own = &mut row[sessions.session[before as usize] as usize];
                *own = (*own).max(sessions.position[before as usize]);
            };
            let members = &sessions.members[sessions.session[txn as usize] as usize];
            if let Some(previous) = (sessions.position[txn as usize] as usize).checked_sub(2) {
                after(members[previous]);
            }
            let reads = sessions.external(txn).iter();
            for read in reads.filter(|read| read.from != INITIAL) {
                after(read.from);
            }
            rows.row_mut(txn).copy_from_slice(&row);
        }
        Ok(Self { sessions, rows })
    }

    /// The commit order predecessors of each transaction, or a stale read of an initial value.
    fn needs(
        &self,
        budget: &dyn Budget,
    ) -> Result<Result<SessionMatrix, WeakViolation>, Exhausted> {
        let sessions = self.sessions;
        let width = sessions.count();
        let mut need = SessionMatrix {
            width,
            words: self.rows.words.clone(),
        };
        // By key and session: the last write visible to the current transaction.
        let mut last = SessionMatrix::new(sessions.txns.keys.len(), width);
        // By session: position and key of each write. Every session reads them all, so they lie side by side.
        let mut writes = vec![Vec::new(); width];
        for (writes, members) in writes.iter_mut().zip(&sessions.members) {
            for (position, txn) in (1_u32..).zip(members) {
                writes.extend(sessions.written(*txn).iter().map(|key| (position, *key)));
            }
        }
        for members in &sessions.members {
            budget.spend((3 * need.words.len() * size_of::<u32>()) as u64)?;
            last.words.fill(0);
            let mut unseen: Vec<_> = writes.iter().map(Vec::as_slice).collect();
            for txn in members.iter().copied() {
                let clock = self.rows.row(txn);
                for (session, (unseen, now)) in unseen.iter_mut().zip(clock).enumerate() {
                    while let [(position, key), later @ ..] = *unseen
                        && position <= now
                    {
                        last.row_mut(*key)[session] = *position;
                        *unseen = later;
                    }
                }
                for read in sessions.external(txn) {
                    let row = last.row(read.key);
                    if read.from == INITIAL {
                        if let Some(session) = row.iter().position(|last| *last > 0) {
                            let saw = sessions.members[session][row[session] as usize - 1];
                            return Ok(Err(WeakViolation::Initial {
                                txn,
                                step: read.step,
                                saw,
                            }));
                        }
                        continue;
                    }
                    let own = sessions.session[read.from as usize] as usize;
                    let before = need.row(read.from)[own];
                    let target = need.row_mut(read.from);
                    merge_clock(target, row);
                    // If the last visible write is the one that was read, it must not wait for itself.
                    if row[own] == sessions.position[read.from as usize] {
                        target[own] = before;
                    }
                }
            }
        }
        Ok(Ok(need))
    }

    /// Replays all sessions. Returns the wait-for cycle if they deadlock.
    fn replay(&self, need: &SessionMatrix) -> Option<Vec<WeakEdge>> {
        let sessions = self.sessions;
        let width = sessions.count();
        let mut done = vec![0_u32; width];
        // By session: the session it waits for, and the sessions that wait for it to reach a position.
        let mut stuck_on = vec![NONE; width];
        let mut waiting: Vec<Vec<(u32, u32)>> = vec![Vec::new(); width];
        let mut ready: Vec<u32> = (0..node(width)).collect();
        while let Some(session) = ready.pop() {
            let at = session as usize;
            let from = done[at];
            stuck_on[at] = NONE;
            while let Some(txn) = sessions.members[at].get(done[at] as usize) {
                let row = need.row(*txn);
                // Needing a later position of the own session can never be satisfied.
                let unmet = row.iter().zip(&done).position(|(need, done)| need > done);
                if let Some(other) = unmet {
                    stuck_on[at] = node(other);
                    if other != at {
                        waiting[other].push((row[other], session));
                    }
                    break;
                }
                done[at] += 1;
            }
            if done[at] > from {
                waiting[at].retain(|(until, waits)| {
                    let goes_on = *until <= done[at];
                    if goes_on {
                        ready.push(*waits);
                    }
                    !goes_on
                });
            }
        }
        let start = stuck_on.iter().position(|other| *other != NONE)?;
        // Every awaited session is itself blocked, so the walk ends in a cycle.
        let mut walk = vec![start];
        let first = loop {
            let next = stuck_on[walk[walk.len() - 1]] as usize;
            if let Some(first) = walk.iter().position(|session| *session == next) {
                break first;
            }
            walk.push(next);
        };
        let cycle = &walk[first..];
        let mut edges: Vec<WeakEdge> = Vec::new();
        for (index, session) in cycle.iter().enumerate() {
            // `txn` waits for the transaction at `until` of `on`, which comes after what that session is
            // stuck at.
            let on = cycle[(index + 1) % cycle.len()];
            let txn = sessions.members[*session][done[*session] as usize];
            let until = need.row(txn)[on];
            let awaited = sessions.members[on][until as usize - 1];
            let next = sessions.members[on][done[on] as usize];
            edges.push(WeakEdge {
                from: awaited,
                to: txn,
                reason: WeakReason::Commit,
            });
            if awaited != next {
                edges.push(WeakEdge {
                    from: next,
                    to: awaited,
                    reason: WeakReason::Session,
                });
            }
        }
        edges.reverse();
        Some(edges)
    }
}
