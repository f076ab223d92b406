//! Read committed and read atomic: derives commit order edges from reads and searches them for a cycle.

use harness_core::verdict::{Budget, Exhausted};

use super::{
    super::{
        graph::{Graph, PROCESS, WR, WW, node},
        input::NONE,
        paths,
        scc::components,
    },
    WeakEdge, WeakLevel, WeakReason, WeakViolation,
    reads::{External, INITIAL, TxnSessions},
};
use crate::parallel;

/// Transactions between two budget checks.
const BUDGET_EVERY: u32 = 262_144;

/// Finds a violation, or `None` if a commit order exists.
pub(super) fn search(
    sessions: &TxnSessions,
    level: WeakLevel,
    budget: &dyn Budget,
) -> Result<Option<WeakViolation>, Exhausted> {
    let mut commit = CommitConstraints::default();
    let size = node(sessions.txns.len());
    for from in (0..size).step_by(BUDGET_EVERY as usize) {
        budget.spend(commit.memory_bytes())?;
        let range = from..size.min(from.saturating_add(BUDGET_EVERY));
        let parts = parallel::pieces(sessions.threads, range, |range| {
            let mut part = CommitConstraints::default();
            for txn in range.filter(|txn| sessions.counts(*txn)) {
                match level {
                    WeakLevel::ReadCommitted => part.read_committed(sessions, txn),
                    WeakLevel::ReadAtomic | WeakLevel::Causal => part.read_atomic(sessions, txn),
                }
            }
            part
        });
        for part in parts {
            commit.append(part);
        }
    }
    if level != WeakLevel::ReadCommitted {
        let (first, second) = sessions.members.split_at(sessions.members.len() / 2);
        let threads = parallel::useful_threads(sessions.threads, sessions.txns.len());
        let mut rest = CommitConstraints::default();
        parallel::both(
            threads,
            || rest.of_sessions(sessions, second),
            || commit.of_sessions(sessions, first),
        );
        commit.append(rest);
    }
    if let Some(initial) = commit.initial {
        return Ok(Some(initial));
    }
    budget.spend(2 * commit.memory_bytes())?;
    let graph = Graph::build(sessions.txns.len(), |edges| {
        base(sessions, |from, to, reason| {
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
        for (from, to) in &commit.edges {
            edges.add(*from, *to, WW);
        }
    });
    Ok(short_cycle(&graph).map(WeakViolation::Cycle))
}

/// Visits the session order and wr edges.
pub(super) fn base(sessions: &TxnSessions, mut each: impl FnMut(u32, u32, WeakReason)) {
    for members in &sessions.members {
        for pair in members.windows(2) {
            each(pair[0], pair[1], WeakReason::Session);
        }
    }
    for txn in 0..node(sessions.txns.len()) {
        let reads = sessions.external(txn).iter();
        for read in reads.filter(|read| read.from != INITIAL) {
            each(read.from, txn, WeakReason::Read);
        }
    }
}

/// A short cycle, if there is one. Searches only the smallest component, for speed.
pub(in super::super) fn short_cycle(graph: &Graph) -> Option<Vec<WeakEdge>> {
    let parts = components(graph, super::super::graph::ALL);
    let smallest = parts.groups().into_iter().min_by_key(Vec::len)?;
    let inside = |from, to| parts.together(from, to);
    let steps = paths::shortest_through(
        graph,
        super::super::graph::ALL,
        smallest.iter().copied(),
        &inside,
    )
    .unwrap_or_default();
    let reason = |kind| match kind {
        WR => WeakReason::Read,
        PROCESS => WeakReason::Session,
        _ => WeakReason::Commit,
    };
    let edges = steps.iter().map(|step| WeakEdge {
        from: step.from,
        to: step.to,
        reason: reason(step.kind),
    });
    Some(edges.collect())
}

/// Collects commit order edges.
#[derive(Default)]
struct CommitConstraints {
    edges: Vec<(u32, u32)>,
    /// The first read of the initial value that came too late.
    initial: Option<WeakViolation>,
    /// The current transaction's reads, sorted by key and step.
    sorted: Vec<External>,
    /// Transactions that the current one has read from so far.
    seen: Vec<u32>,
}

impl CommitConstraints {
    fn append(&mut self, later: Self) {
        self.edges.extend(later.edges);
        self.initial = self.initial.take().or(later.initial);
    }

    fn memory_bytes(&self) -> u64 {
        (self.edges.len() * size_of::<(u32, u32)>()) as u64
    }

    /// Orders `before`, a writer of the key that is visible to `txn`, before the writer that `read` observed.
    #[inline(always)]
    fn add(&mut self, txn: u32, before: u32, read: &External) {
        if read.from == INITIAL {
            self.initial.get_or_insert(WeakViolation::Initial {
                txn,
                step: read.step,
                saw: before,
            });
        } else if before != read.from {
            self.edges.push((before, read.from));
        }
    }

    /// For each observed writer and each of its keys, adds an edge for the next read of that key from another
    /// writer. Later reads follow by transitivity.
    fn read_committed(&mut self, sessions: &TxnSessions, txn: u32) {
        let reads = sessions.external(txn);
        self.sort(reads);
        let sorted = std::mem::take(&mut self.sorted);
        for (at, read) in reads.iter().enumerate() {
            let before = read.from;
            if before == INITIAL || self.seen.contains(&before) {
                continue;
            }
            self.seen.push(before);
            let written = sessions.written(before);
            if written.len() <= reads.len() - at {
                for key in written {
                    let from = sorted
                        .partition_point(|other| (other.key, other.step) <= (*key, read.step));
                    let of_key = sorted[from..].iter().take_while(|other| other.key == *key);
                    if let Some(later) = of_key.clone().find(|later| later.from != before) {
                        self.add(txn, before, later);
                    }
                    // The initial value has no node, so transitivity does not cover it.
                    if let Some(later) = of_key.clone().find(|later| later.from == INITIAL) {
                        self.add(txn, before, later);
                    }
                }
            } else {
                for later in &reads[at + 1..] {
                    if sessions.wrote(before, later.key) {
                        self.add(txn, before, later);
                    }
                }
            }
        }
        self.sorted = sorted;
    }

    /// For each observed writer and each of its keys, adds an edge for every read of that key.
    fn read_atomic(&mut self, sessions: &TxnSessions, txn: u32) {
        let reads = sessions.external(txn);
        self.sort(reads);
        let sorted = std::mem::take(&mut self.sorted);
        for read in reads {
            let before = read.from;
            if before == INITIAL || self.seen.contains(&before) {
                continue;
            }
            self.seen.push(before);
            let written = sessions.written(before);
            if written.len() <= sorted.len() {
                for key in written {
                    let from = sorted.partition_point(|other| other.key < *key);
                    for other in sorted[from..].iter().take_while(|other| other.key == *key) {
                        self.add(txn, before, other);
                    }
                }
            } else {
                for other in &sorted {
                    if sessions.wrote(before, other.key) {
                        self.add(txn, before, other);
                    }
                }
            }
        }
        self.sorted = sorted;
    }

    /// For each read, adds an edge from the session's last writer of the key. Earlier ones follow
    /// transitively.
    fn of_sessions(&mut self, sessions: &TxnSessions, selected: &[Vec<u32>]) {
        // By key: the session and transaction of the last write. Sessions are processed one at a time.
        let mut last = vec![(NONE, NONE); sessions.txns.keys.len()];
        for (session, members) in (0_u32..).zip(selected) {
            for txn in members.iter().copied() {
                for read in sessions.external(txn) {
                    let (of, before) = last[read.key as usize];
                    if of == session {
                        self.add(txn, before, read);
                    }
                }
                for key in sessions.written(txn) {
                    last[*key as usize] = (session, txn);
                }
            }
        }
    }

    fn sort(&mut self, reads: &[External]) {
        self.sorted.clear();
        self.sorted.extend_from_slice(reads);
        self.sorted.sort_unstable();
        self.seen.clear();
    }
}
