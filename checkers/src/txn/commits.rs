//! Decides read atomic and causal consistency on registers by looking for a commit order.
//!
//! Follows Biswas and Enea (OOPSLA 2019). Unlike in [`super::weak`], session order counts only in the
//! `strong-session-` models, as for lists ([`super::visibility`], which also defines the anomalies).
//!
//! Suppose T3 read x from T1, and T2 also wrote x. If T2 is visible to T3 (by one wr edge, or for causal by a
//! path of them), T2 must commit before T1. Initial values commit first. The model holds exactly if these
//! constraints and the wr edges are acyclic.
//!
//! Visibility is a bit matrix, so histories above [`TRANSACTIONS_LIMIT`] transactions go to
//! [`super::weak::adapter`].

use std::collections::{BTreeMap, VecDeque};

use harness_core::{
    history::Outcome,
    verdict::{Budget, Edge, Exhausted, Witness},
};

use super::{
    anomaly::{Anomaly, Order},
    findings::{Findings, edge, equals, explain_commit_edge, name, witness},
    graph::{ALL, Graph, PROCESS, WR, WW, node},
    input::NONE,
    model::ConsistencyModel,
    registers::{ExternalRead, INITIAL, Registers},
    scc::components,
    versions::TRANSACTIONS_LIMIT,
    visibility,
    weak::{WeakReason, short_cycle},
};

/// Adds violations to `findings` and returns the visibility model that was decided. `None` if no such model
/// applies, the history is too large, or visibility is cyclic.
pub(super) fn decide(
    registers: &Registers,
    model: ConsistencyModel,
    findings: &mut Findings,
    budget: &dyn Budget,
) -> Result<Option<ConsistencyModel>, Exhausted> {
    let count = registers.took_effect.iter().filter(|took| **took).count();
    // Consistent view does not imply causal, but forbids its cycles.
    let forbids_cycles = model.forbids(Anomaly::CausalityViolation(Order::Plain));
    let Some(decided) = model
        .visibility_model()
        .or_else(|| ConsistencyModel::named("causal").filter(|_| forbids_cycles))
        .filter(|_| count <= TRANSACTIONS_LIMIT)
    else {
        return Ok(None);
    };
    let mut known: Vec<Anomaly> = Vec::new();
    for anomaly in visibility::kinds(decided) {
        if known.iter().any(|found| found.implies(anomaly)) {
            continue;
        }
        budget.spend((count * count / 8 + 8 * registers.reads.len()) as u64)?;
        let Some(commits) = Commits::new(registers, anomaly) else {
            return Ok(None);
        };
        if let Some(steps) = commits.find_cycle() {
            known.push(anomaly);
            findings.add(anomaly, || cycle_witness(registers, anomaly, &steps));
        }
    }
    Ok(Some(decided))
}

/// Why one transaction must precede another.
#[derive(Clone, Copy)]
enum CommitReason {
    Session,
    /// The second read what the first wrote.
    Read,
    /// This read observed the second's write although the first was visible to it.
    Commit(ExternalRead),
    /// The first read the initial value and so missed the second's write.
    Missed(ExternalRead),
}

#[derive(Clone, Copy)]
struct CommitEdge {
    from: u32,
    to: u32,
    why: CommitReason,
}

/// The visibility relation.
struct Commits<'r> {
    registers: &'r Registers,
    /// By number: transactions that took effect.
    txns: Vec<u32>,
    /// By transaction: its number, or [`NONE`].
    number: Vec<u32>,
    /// By number: the transactions it read from. `previous` is its session predecessor, or [`NONE`].
    saw: Vec<Vec<u32>>,
    previous: Vec<u32>,
    /// By number: a bit row of the transactions visible to it.
    knew: Vec<u64>,
    words: usize,
}

impl<'r> Commits<'r> {
    /// Computes visibility as `anomaly` defines it. `None` if it is cyclic.
    fn new(registers: &'r Registers, anomaly: Anomaly) -> Option<Self> {
        let all = 0..node(registers.txns.len());
        let txns: Vec<u32> = all
            .filter(|txn| registers.took_effect[*txn as usize])
            .collect();
        let mut commits = Self {
            registers,
            number: vec![NONE; registers.txns.len()],
            saw: vec![Vec::new(); txns.len()],
            previous: vec![NONE; txns.len()],
            words: txns.len().div_ceil(u64::BITS as usize),
            knew: Vec::new(),
            txns,
        };
        for (number, txn) in (0_u32..).zip(&commits.txns) {
            commits.number[*txn as usize] = number;
        }
        for read in &registers.reads {
            let reader = commits.number[read.txn as usize];
            if reader != NONE && registers.is_version(read.saw) {
                let writer = commits.number[registers.writer(read.saw) as usize];
                if writer != reader {
                    commits.saw[reader as usize].push(writer);
                }
            }
        }
        if visibility::with_sessions(anomaly) {
            let mut last = vec![NONE; registers.txns.processes.len()];
            for (number, txn) in (0_u32..).zip(&commits.txns) {
                let process = registers.txns.process[*txn as usize] as usize;
                if let Some(last) = last.get_mut(process) {
                    commits.previous[number as usize] = *last;
                    if registers.txns.outcome(*txn) == Outcome::Ok {
                        *last = number;
                    }
                }
            }
        }
        let direct = matches!(anomaly, Anomaly::FracturedRead(_));
        commits.find_known(direct).then_some(commits)
    }

    fn base(&self) -> impl Iterator<Item = (u32, u32, CommitReason)> + '_ {
        (0..node(self.txns.len())).flat_map(|to| {
            let saw = self.saw[to as usize].iter();
            let saw = saw.map(move |from| (*from, to, CommitReason::Read));
            let previous = self.previous[to as usize];
            let previous = (previous != NONE).then_some((previous, to, CommitReason::Session));
            saw.chain(previous)
        })
    }

    /// Fills the bit matrix. Returns false on a cycle.
    fn find_known(&mut self, direct: bool) -> bool {
        let graph = Graph::build(self.txns.len(), |edges| {
            self.base()
                .for_each(|(from, to, _)| edges.add(from, to, WR));
        });
        let parts = components(&graph, ALL);
        if parts.size.iter().any(|size| *size > 1) {
            return false;
        }
        // Components are numbered against the direction of edges.
        let mut ordered = vec![0; self.txns.len()];
        for (at, part) in (0_u32..).zip(&parts.of) {
            ordered[parts.of.len() - 1 - *part as usize] = at;
        }
        let words = self.words;
        self.knew = vec![0; self.txns.len() * words];
        // By number: all session predecessors.
        let mut earlier = vec![0; if direct { self.knew.len() } else { 0 }];
        let mut row = vec![0; words];
        for at in ordered {
            row.fill(0);
            let of = |at: u32| at as usize * words..(at as usize + 1) * words;
            let set = |row: &mut [u64], bit: u32| row[(bit / 64) as usize] |= 1 << (bit % 64);
            let previous = self.previous[at as usize];
            if previous != NONE {
                let more = if direct { &earlier } else { &self.knew };
                merge(&mut row, &more[of(previous)]);
                set(&mut row, previous);
            }
            if direct {
                earlier[of(at)].copy_from_slice(&row);
            }
            for from in &self.saw[at as usize] {
                if !direct {
                    merge(&mut row, &self.knew[of(*from)]);
                }
                set(&mut row, *from);
            }
            self.knew[of(at)].copy_from_slice(&row);
        }
        true
    }

    fn knew(&self, at: u32, of: u32) -> bool {
        self.knew[at as usize * self.words + (of / 64) as usize] & (1 << (of % 64)) != 0
    }

    /// Finds a cycle in the commit order constraints.
    fn find_cycle(&self) -> Option<Vec<CommitEdge>> {
        let registers = self.registers;
        let mut demanded: BTreeMap<(u32, u32), ExternalRead> = BTreeMap::new();
        for read in &registers.reads {
            let (reader, initial) = (self.number[read.txn as usize], read.saw == INITIAL);
            if reader == NONE || !(initial || registers.is_version(read.saw)) {
                continue;
            }
            for write in registers.txns.writes_of(read.key).map(node) {
                if write == read.saw || !registers.is_version(write) {
                    continue;
                }
                let other = self.number[registers.writer(write) as usize];
                if other == reader || !self.knew(reader, other) {
                    continue;
                }
                if initial {
                    return Some(self.missed(*read, reader, other));
                }
                let writer = self.number[registers.writer(read.saw) as usize];
                demanded.entry((other, writer)).or_insert(*read);
            }
        }
        let graph = Graph::build(self.txns.len(), |edges| {
            for (from, to, why) in self.base() {
                let kind = if matches!(why, CommitReason::Read) {
                    WR
                } else {
                    PROCESS
                };
                edges.add(from, to, kind);
            }
            for (from, to) in demanded.keys() {
                edges.add(*from, *to, WW);
            }
        });
        let steps = short_cycle(&graph)?.into_iter().map(|edge| CommitEdge {
            from: edge.from,
            to: edge.to,
            why: match (edge.reason, demanded.get(&(edge.from, edge.to))) {
                (WeakReason::Read, _) => CommitReason::Read,
                (WeakReason::Commit, Some(read)) => CommitReason::Commit(*read),
                (WeakReason::Session | WeakReason::Commit, _) => CommitReason::Session,
            },
        });
        Some(self.outside(steps))
    }

    fn outside(&self, steps: impl Iterator<Item = CommitEdge>) -> Vec<CommitEdge> {
        let txn = |number: u32| self.txns[number as usize];
        let outside = steps.map(|step| CommitEdge {
            from: txn(step.from),
            to: txn(step.to),
            why: step.why,
        });
        outside.collect()
    }

    /// The shortest cycle from `reader` to the visible transaction that it missed, and back.
    fn missed(&self, read: ExternalRead, reader: u32, known: u32) -> Vec<CommitEdge> {
        let mut onward: Vec<Option<CommitEdge>> = vec![None; self.txns.len()];
        let mut open = VecDeque::from([reader]);
        while let Some(to) = open
            .pop_front()
            .filter(|_| onward[known as usize].is_none())
        {
            let previous = std::iter::successors(Some(self.previous[to as usize]), |at| {
                // Session order is transitive.
                self.previous.get(*at as usize).copied()
            });
            let previous = previous.take_while(|at| *at != NONE);
            let previous = previous.map(|from| (from, CommitReason::Session));
            let saw = self.saw[to as usize]
                .iter()
                .map(|from| (*from, CommitReason::Read));
            for (from, why) in saw.chain(previous) {
                let slot = &mut onward[from as usize];
                if slot.is_none() && from != reader {
                    *slot = Some(CommitEdge { from, to, why });
                    open.push_back(from);
                }
            }
        }
        let mut steps = vec![CommitEdge {
            from: reader,
            to: known,
            why: CommitReason::Missed(read),
        }];
        let mut at = known;
        while let Some(step) = onward[at as usize].filter(|_| at != reader) {
            steps.push(step);
            at = step.to;
        }
        self.outside(steps.into_iter())
    }
}

fn merge(into: &mut [u64], more: &[u64]) {
    for (into, more) in into.iter_mut().zip(more) {
        *into |= more;
    }
}

/// Builds the witness of a cycle. The stale reader is the culprit.
fn cycle_witness(registers: &Registers, anomaly: Anomaly, steps: &[CommitEdge]) -> Witness {
    let txns = &registers.txns;
    let reader = |step: &CommitEdge| match step.why {
        CommitReason::Commit(read) | CommitReason::Missed(read) => Some(read.txn),
        CommitReason::Session | CommitReason::Read => None,
    };
    let readers: Vec<u32> = steps.iter().filter_map(reader).collect();
    let numbers: Vec<u32> = readers
        .iter()
        .copied()
        .chain(steps.iter().map(|step| step.from))
        .collect();
    let edges: Vec<Edge> = steps
        .iter()
        .map(|step| edge(txns, step.from, step.to, explain_edge(registers, *step)))
        .collect();
    let mut witness = witness(anomaly, txns, &numbers, |operations, _| {
        let reasons: Vec<&str> = edges.iter().map(|edge| &*edge.words).collect();
        let culprit = operations
            .first()
            .map_or_else(String::new, |first| name(first));
        match steps.first().map(|step| step.why) {
            None => "A dependency cycle exists, but the search for a short one reached its limit."
                .to_owned(),
            Some(CommitReason::Missed(_)) => format!(
                "{}. But {}. So {culprit} missed a write that it depends on.",
                reasons[0],
                reasons[1..].join("; ")
            ),
            Some(_) => format!(
                "{}. So each must come before the next, which is a cycle; {culprit} read an old value.",
                reasons.join("; ")
            ),
        }
    });
    witness.edges = edges;
    witness
}

fn explain_edge(registers: &Registers, step: CommitEdge) -> String {
    let txns = &registers.txns;
    let operation = |txn: u32| txns.operation(txn);
    let (from, to) = (name(&operation(step.from)), name(&operation(step.to)));
    let shown = |position: usize| equals(&txns.key(txns.step(position).key), &txns.value(position));
    let wrote = |txn: u32, key: u32| {
        let last = txns.step_range(txn).rev().find(|position| {
            let step = txns.step(*position);
            step.write && step.key == key
        });
        last.map_or_else(String::new, shown)
    };
    match step.why {
        CommitReason::Session => format!(
            "Process {} did {from} before {to}",
            operation(step.from).process
        ),
        CommitReason::Read => {
            let saw = registers.reads.iter().find(|read| {
                read.txn == step.to
                    && registers.is_version(read.saw)
                    && registers.writer(read.saw) == step.from
            });
            let read = saw.map_or_else(String::new, |read| shown(read.step as usize));
            format!("{to} read {read}, which {from} wrote")
        }
        CommitReason::Commit(read) => explain_commit_edge(
            &name(&operation(read.txn)),
            (&shown(read.step as usize), &to),
            (&from, &wrote(step.from, read.key)),
        ),
        CommitReason::Missed(read) => format!(
            "{from} read {} and missed {}, which {to} wrote",
            shown(read.step as usize),
            wrote(step.to, read.key)
        ),
    }
}
