//! Greedy search for a serial order of register transactions. Finding one proves serializability.
//!
//! A transaction is ready when its predecessors, and all readers of the versions it overwrites, are
//! scheduled. Read-only transactions go first, since they block nothing; then the earliest completion. There
//! is no backtracking, so an attempt takes O(n log n). Short histories are retried with random points in each
//! transaction's interval as priorities. Failure proves nothing; [`super::versions`] then decides. An order
//! is accepted only after an independent replay.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap},
    ops::Range,
};

use harness_core::history::Outcome;

use super::{
    anomaly::Order,
    graph::{
        EdgeKinds, Graph, PASS, PROCESS, REALTIME, RW, RW_PROCESS, RW_REALTIME, WR, WW_PROCESS,
        WW_REALTIME, node,
    },
    input::NONE,
    registers::{INITIAL, Registers},
};

/// Total transactions scheduled in retries: short histories get many attempts, long ones a single one.
const RETRY_TRANSACTIONS: usize = 200_000;
const TRIES_MAX: u64 = 512;

/// The number of attempts for a history of this size.
pub(super) fn tries(transactions: usize) -> u64 {
    let again = RETRY_TRANSACTIONS / transactions.max(1);
    (1 + again as u64).min(TRIES_MAX)
}

/// Whether an attempt finds a serial order that explains all reads and respects `order`.
pub(super) fn found(registers: &Registers, order: Order, mut attempts: Range<u64>) -> bool {
    let graph = Graph::build(registers.txns.len(), |edges| {
        registers.edges(edges);
        match order {
            Order::Plain => {}
            Order::Process => registers.txns.process_edges(&registers.took_effect, edges),
            Order::Realtime => registers.txns.realtime_edges(&registers.took_effect, edges),
        }
    });
    attempts.any(|attempt| {
        let scheduled = SerialScheduler::new(registers, &graph, kinds(order), attempt).run();
        scheduled.is_some_and(|scheduled| explains(registers, order, &scheduled))
    })
}

fn kinds(order: Order) -> EdgeKinds {
    let more = match order {
        Order::Plain => 0,
        Order::Process => PROCESS | WW_PROCESS | RW_PROCESS,
        Order::Realtime => REALTIME | WW_REALTIME | RW_REALTIME,
    };
    WR | RW | PASS | more
}

/// Whether `a` precedes `b` in `order`.
pub(super) fn ordered(registers: &Registers, order: Order, a: u32, b: u32) -> bool {
    let txns = &registers.txns;
    let (at, after) = (a as usize, b as usize);
    match order {
        Order::Plain => false,
        Order::Process => {
            txns.process[at] == txns.process[after] && a < b && txns.outcome[at] == Outcome::Ok
        }
        Order::Realtime => {
            txns.outcome[at] == Outcome::Ok && txns.completed_index[at] < txns.index[after]
        }
    }
}

/// The scheduling priority: the completion index, or the invocation index unless the outcome is `ok`.
pub(super) fn rank(registers: &Registers, txn: u32) -> u64 {
    let at = txn as usize;
    match registers.txns.outcome[at] {
        Outcome::Ok => registers.txns.completed_index[at],
        _ => registers.txns.index[at],
    }
}

/// The priority in an attempt: `rank` in the first, then a pseudo-random point in the transaction's interval.
/// Indeterminate transactions use their invocation in even attempts and any later point in odd ones.
fn priority(registers: &Registers, txn: u32, attempt: u64) -> u64 {
    let at = txn as usize;
    if attempt == 0 || at >= registers.txns.len() {
        return rank(registers, txn);
    }
    let begin = registers.txns.index[at];
    let end = match registers.txns.outcome[at] {
        Outcome::Ok => registers.txns.completed_index[at],
        _ if attempt.is_multiple_of(2) => begin,
        _ => registers.txns.index.last().copied().unwrap_or(begin),
    };
    // SplitMix64's last step: any function that mixes well will do.
    let mut mixed = (u64::from(txn) << 32 ^ attempt).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    begin + (mixed ^ (mixed >> 31)) % end.saturating_sub(begin).max(1)
}

/// The scheduling state of a key.
#[derive(Default)]
struct KeySchedule {
    /// Unscheduled readers of the current version.
    pending: u32,
    /// Writers that wait for those readers.
    waiting: BinaryHeap<Reverse<(u64, u32)>>,
    /// Waiting writers that are also readers of the current version.
    readers_waiting: Vec<u32>,
}

struct SerialScheduler<'r> {
    registers: &'r Registers,
    graph: &'r Graph,
    kinds: EdgeKinds,
    attempt: u64,
    /// By node: incoming edges from unscheduled nodes.
    before: Vec<u32>,
    /// By write: the number of its readers.
    readers: Vec<u32>,
    keys: Vec<KeySchedule>,
    /// By transaction: the indices of its external reads.
    reads: HashMap<u32, Vec<u32>>,
    ready: BinaryHeap<Reverse<(u64, u32)>>,
    scheduled: Vec<bool>,
    order: Vec<u32>,
}

impl<'r> SerialScheduler<'r> {
    fn new(registers: &'r Registers, graph: &'r Graph, kinds: EdgeKinds, attempt: u64) -> Self {
        let mut before = vec![0; graph.len()];
        for from in 0..node(graph.len()) {
            for (to, kind) in graph.edges(from) {
                before[to as usize] += u32::from(kind & kinds != 0);
            }
        }
        let mut play = Self {
            registers,
            graph,
            kinds,
            attempt,
            before,
            readers: vec![0; registers.txns.writes.len()],
            keys: Vec::new(),
            reads: HashMap::new(),
            ready: BinaryHeap::new(),
            scheduled: vec![false; graph.len()],
            order: Vec::new(),
        };
        play.keys
            .resize_with(registers.txns.keys.len(), KeySchedule::default);
        for (position, read) in (0_u32..).zip(&registers.reads) {
            if read.saw == INITIAL {
                play.keys[read.key as usize].pending += 1;
            } else if registers.is_version(read.saw) {
                play.readers[read.saw as usize] += 1;
            } else {
                continue;
            }
            play.reads.entry(read.txn).or_default().push(position);
        }
        play
    }

    fn run(mut self) -> Option<Vec<u32>> {
        for at in 0..node(self.graph.len()) {
            if self.before[at as usize] == 0 {
                self.push(at);
            }
        }
        while let Some(Reverse((_, at))) = self.ready.pop() {
            if self.scheduled[at as usize] {
                continue;
            }
            let writes = self.writes(at);
            let held = writes
                .iter()
                .find(|(key, _)| !self.is_free(at, *key))
                .map(|(key, _)| *key);
            if let Some(key) = held {
                let reads_it = self.reads_current(at, key);
                let register = &mut self.keys[key as usize];
                register
                    .waiting
                    .push(Reverse((priority(self.registers, at, self.attempt), at)));
                if reads_it {
                    register.readers_waiting.push(at);
                }
                // This transaction is blocked, so other writers may have its remaining keys.
                for (other, _) in writes {
                    if other != key {
                        self.wake(other);
                    }
                }
                continue;
            }
            self.schedule(at, &writes);
        }
        let all = self.scheduled.iter().all(|scheduled| *scheduled);
        all.then_some(self.order)
    }

    /// Keys and versions that a node writes.
    fn writes(&self, at: u32) -> Vec<(u32, u32)> {
        let txns = &self.registers.txns;
        if at as usize >= txns.len() || !self.registers.took_effect[at as usize] {
            return Vec::new();
        }
        let mut writes = Vec::new();
        for position in txns.step_range(at) {
            let step = txns.step(position);
            if !step.write {
                continue;
            }
            let version = txns.writer(step.key, step.atom()).unwrap_or(NONE);
            if self.registers.is_version(version) {
                writes.push((step.key, version));
            }
        }
        writes
    }

    fn push(&mut self, at: u32) {
        let first = match self.writes(at).is_empty() {
            true => 0,
            false => 1 + priority(self.registers, at, self.attempt),
        };
        self.ready.push(Reverse((first, at)));
    }

    /// Whether a ready transaction reads the key. Its version is still current, because writers wait for it.
    fn reads_current(&self, at: u32, key: u32) -> bool {
        self.reads.get(&at).is_some_and(|positions| {
            positions
                .iter()
                .any(|position| self.registers.reads[*position as usize].key == key)
        })
    }

    fn is_free(&self, at: u32, key: u32) -> bool {
        match self.keys[key as usize].pending {
            0 => true,
            1 => self.reads_current(at, key),
            _ => false,
        }
    }

    /// Makes one waiting writer ready if the key is free.
    fn wake(&mut self, key: u32) {
        loop {
            let register = &mut self.keys[key as usize];
            let next = match register.pending {
                0 => register.waiting.pop().map(|Reverse((_, at))| at),
                1 => register.readers_waiting.pop(),
                _ => None,
            };
            // Waiting readers are in both lists, so an entry may already be scheduled.
            match next {
                Some(at) if self.scheduled[at as usize] => {}
                Some(at) => return self.push(at),
                None => return,
            }
        }
    }

    fn schedule(&mut self, at: u32, writes: &[(u32, u32)]) {
        self.scheduled[at as usize] = true;
        if (at as usize) < self.registers.txns.len() {
            self.order.push(at);
        }
        let mut touched: Vec<u32> = Vec::new();
        for position in self.reads.remove(&at).unwrap_or_default() {
            let key = self.registers.reads[position as usize].key;
            self.keys[key as usize].pending -= 1;
            touched.push(key);
        }
        for (key, version) in writes {
            let register = &mut self.keys[*key as usize];
            register.pending = self.readers[*version as usize];
            register.readers_waiting.clear();
            touched.push(*key);
        }
        for position in self.graph.row(at) {
            let (to, kind) = self.graph.edge(position);
            if kind & self.kinds == 0 {
                continue;
            }
            self.before[to as usize] -= 1;
            if self.before[to as usize] == 0 {
                self.push(to);
            }
        }
        for key in touched {
            self.wake(key);
        }
    }
}

/// Replays a schedule to check that it explains all reads and respects `order`.
fn explains(registers: &Registers, order: Order, scheduled: &[u32]) -> bool {
    let txns = &registers.txns;
    let mut now = vec![INITIAL; txns.keys.len()];
    let mut reads: Vec<_> = registers.reads.iter().collect();
    reads.sort_unstable_by_key(|read| read.txn);
    for txn in scheduled.iter().copied() {
        let first = reads.partition_point(|read| read.txn < txn);
        let own = reads[first..].iter().take_while(|read| read.txn == txn);
        for read in own {
            let counts = read.saw == INITIAL || registers.is_version(read.saw);
            if counts && now[read.key as usize] != read.saw {
                return false;
            }
        }
        for position in txns.step_range(txn) {
            let step = txns.step(position);
            let version = txns.writer(step.key, step.atom()).unwrap_or(NONE);
            if step.write && registers.is_version(version) {
                now[step.key as usize] = version;
            }
        }
    }
    match order {
        Order::Plain => true,
        Order::Process => {
            let mut last = vec![NONE; txns.processes.len()];
            scheduled.iter().rev().all(|txn| {
                let process = txns.process[*txn as usize] as usize;
                let Some(next) = last.get_mut(process) else {
                    return true;
                };
                let counts = registers.took_effect[*txn as usize];
                let fits = !counts || *next == NONE || !ordered(registers, order, *next, *txn);
                if counts && txns.outcome(*txn) == Outcome::Ok {
                    *next = (*txn).min(*next);
                }
                fits
            })
        }
        Order::Realtime => {
            let mut earliest = u64::MAX;
            scheduled.iter().rev().all(|txn| {
                let at = *txn as usize;
                if !registers.took_effect[at] {
                    return true;
                }
                let fits = txns.index[at] < earliest;
                if txns.outcome[at] == Outcome::Ok {
                    earliest = earliest.min(txns.completed_index[at]);
                }
                fits
            })
        }
    }
}
