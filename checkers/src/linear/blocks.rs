//! Registers whose values are all set once: decided by blocks, in O(n log n), without a search.
//!
//! If a compare-and-set from a to b took effect, b directly follows a in every linearization. Values
//! therefore form *blocks*: a written or initial value, followed by the chain of compare-and-sets that starts
//! from it.
//!
//! ```text
//! write 1 ├──┤                              the block of 1: write 1, reads of 1, cas 1→2,
//! read → 1    ├────┤                        reads of 2, in this order; nothing else
//! cas 1→2       ├──────┤                    comes between
//! read → 2                ├───┤
//! write 3                        ├───┤      another block
//! ```
//!
//! There is a legal order exactly if
//! - each value that the register must have held is in a block;
//! - no value is replaced by two compare-and-sets;
//! - the order within each block respects real time;
//! - the blocks can be ordered. A precedes B if an operation of A returned before one of B was called, so
//!   only a block's earliest return f and latest call s matter.
//!
//! The last condition is that of zones (Gibbons and Korach, Testing Shared Memories, 1997), whose clusters
//! are blocks of one value:
//!
//! ```text
//! write 1 ├──────┤ f                        forward zone [f, s] if f < s: the register must hold 1
//! read → 1               s ├─────┤          all the way from f to s
//!
//! write 2    s ├─────────┤ f                backward zone [s, f] else: all of the cluster fits
//! read → 2  ├──────────────┤                into one point of it
//! ```
//!
//! No two forward zones may overlap, and no backward zone may lie within a forward one. The initial value is
//! a write that ended before everything. All positions in a history differ, so zones never touch.
//!
//! An indeterminate operation counts, and never returns, if an operation that counts observed its value;
//! otherwise it is dropped. The extension from clusters to blocks is not in the paper; it is tested against
//! brute force and the search. Failed compare-and-sets that observed a mismatch need the search.

use super::{
    problem::{KeyProblem, SearchStep, Stuck, shortest_by},
    register::{Register, RegisterOp},
};

const NONE: u32 = u32::MAX;
const NEVER: u32 = u32::MAX;
/// The register's initial value is interned first.
const INITIAL: u32 = 0;

/// Two values whose clusters cannot both be linearized; the same value twice if one cluster is inconsistent.
pub(super) type Conflict = (u32, u32);

/// The write of one value and its reads.
#[derive(Clone, Copy)]
struct ValueCluster {
    made: bool,
    /// The value that a compare-and-set replaced by this one.
    from: u32,
    /// The value that replaced it, if that took effect.
    next: u32,
    made_call: u32,
    made_return: u32,
    first_read_return: u32,
    last_read_call: u32,
    /// The register certainly held this value.
    needed: bool,
}

const NOTHING: ValueCluster = ValueCluster {
    made: false,
    from: NONE,
    next: NONE,
    made_call: 0,
    made_return: NEVER,
    first_read_return: NEVER,
    last_read_call: 0,
    needed: false,
};

/// The value that an operation read or wrote.
fn value(problem: &KeyProblem<Register>, step: SearchStep) -> Option<u32> {
    let (SearchStep::Call(entry) | SearchStep::Return(entry) | SearchStep::Pending(entry)) = step;
    match problem.classes[problem.entries[entry as usize].class as usize] {
        RegisterOp::Read(value) | RegisterOp::Write(value) | RegisterOp::Cas(_, value) => {
            Some(value)
        }
        RegisterOp::Not(_) => None,
    }
}

/// Whether all operations are reads, writes and compare-and-sets, and every value is set once at most, the
/// initial one never.
pub(super) fn applies(problem: &KeyProblem<Register>) -> bool {
    let mut made = vec![false; problem.spec.value_count()];
    made[INITIAL as usize] = true;
    problem
        .entries
        .iter()
        .all(|entry| match problem.classes[entry.class as usize] {
            RegisterOp::Read(_) => true,
            RegisterOp::Write(value) | RegisterOp::Cas(_, value) => {
                !std::mem::replace(&mut made[value as usize], true)
            }
            RegisterOp::Not(_) => false,
        })
}

/// The conflicting values, if the first `until` steps are not linearizable.
pub(super) fn conflict(problem: &KeyProblem<Register>, until: usize) -> Option<Conflict> {
    let mut clusters = match clusters(problem, until) {
        Ok(clusters) => clusters,
        Err(conflict) => return Some(conflict),
    };
    if let Some(conflict) = chain(&mut clusters) {
        return Some(conflict);
    }
    let mut blocks = Vec::new();
    let mut placed = 0;
    let needed = (0_u32..).zip(&clusters).filter(|(_, head)| head.needed);
    for (head, _) in needed.clone().filter(|(_, head)| head.from == NONE) {
        let (mut first_return, mut last_call) = (NEVER, 0);
        let mut at = head;
        while let Some(cluster) = clusters.get(at as usize) {
            for (ret, call) in [
                (cluster.made_return, cluster.made_call),
                (cluster.first_read_return, cluster.last_read_call),
            ] {
                if ret < last_call {
                    return Some((head, head));
                }
                first_return = first_return.min(ret);
                last_call = last_call.max(call);
            }
            placed += 1;
            at = cluster.next;
        }
        blocks.push((first_return, last_call, head));
    }
    if placed < needed.clone().count() {
        // Some compare-and-sets form a cycle that no write leads into.
        let mut in_block = vec![false; clusters.len()];
        for (_, _, head) in &blocks {
            let mut at = *head;
            while let Some(cluster) = clusters.get(at as usize) {
                in_block[at as usize] = true;
                at = cluster.next;
            }
        }
        return needed
            .map(|(value, _)| value)
            .find(|value| !in_block[*value as usize])
            .map(|value| (value, value));
    }
    overlap(&blocks)
}

/// Finds two zones (earliest return, latest call, value) that cannot be ordered.
fn overlap(zones: &[(u32, u32, u32)]) -> Option<Conflict> {
    let is_forward = |(first_return, last_call, _): &(u32, u32, u32)| first_return < last_call;
    let mut forward: Vec<(u32, u32, u32)> = zones.iter().copied().filter(is_forward).collect();
    forward.sort_unstable();
    for two in forward.windows(2) {
        if two[1].0 < two[0].1 {
            return Some((two[0].2, two[1].2));
        }
    }
    zones
        .iter()
        .filter(|zone| !is_forward(zone) && zone.0 != NEVER)
        .find_map(|(first_return, last_call, value)| {
            let behind = forward.partition_point(|zone| zone.0 < *last_call);
            let around = forward.get(behind.checked_sub(1)?)?;
            (*first_return < around.1).then_some((around.2, *value))
        })
}

/// Builds the cluster of each value. Fails if a value was read before its write was invoked.
fn clusters(problem: &KeyProblem<Register>, until: usize) -> Result<Vec<ValueCluster>, Conflict> {
    let mut clusters = vec![NOTHING; problem.spec.value_count()];
    clusters[INITIAL as usize] = ValueCluster {
        made: true,
        made_return: 0,
        needed: true,
        ..NOTHING
    };
    let mut calls = vec![0_u32; problem.entries.len()];
    // Position 0 is reserved for the initial write.
    for (position, step) in (1_u32..).zip(&problem.steps[..until]) {
        let (SearchStep::Call(entry) | SearchStep::Return(entry) | SearchStep::Pending(entry)) =
            *step;
        let op = problem.classes[problem.entries[entry as usize].class as usize];
        let ends = matches!(step, SearchStep::Return(_));
        if !ends {
            calls[entry as usize] = position;
        }
        match op {
            RegisterOp::Write(value) | RegisterOp::Cas(_, value) => {
                let cluster = &mut clusters[value as usize];
                if ends {
                    cluster.made_return = position;
                    cluster.needed = true;
                } else {
                    cluster.made = true;
                    cluster.made_call = position;
                    cluster.from = match op {
                        RegisterOp::Cas(old, _) => old,
                        _ => NONE,
                    };
                }
            }
            RegisterOp::Read(value) if ends => {
                let cluster = &mut clusters[value as usize];
                if !cluster.made {
                    return Err((value, value));
                }
                cluster.needed = true;
                cluster.first_read_return = cluster.first_read_return.min(position);
                cluster.last_read_call = cluster.last_read_call.max(calls[entry as usize]);
            }
            RegisterOp::Read(_) | RegisterOp::Not(_) => {}
        }
    }
    Ok(clusters)
}

/// Links each needed value to the one that its compare-and-set replaced, and marks that one as needed.
fn chain(clusters: &mut [ValueCluster]) -> Option<Conflict> {
    for start in 0..clusters.len() {
        let mut at = start;
        while clusters[at].needed && clusters[at].from != NONE {
            let before = clusters[at].from as usize;
            let known = clusters[before].next;
            if known as usize == at {
                break;
            }
            if known != NONE {
                return Some((known, at as u32));
            }
            if !clusters[before].made {
                return Some((before as u32, at as u32));
            }
            clusters[before].next = at as u32;
            clusters[before].needed = true;
            at = before;
        }
    }
    None
}

/// The length in steps of the shortest non-linearizable prefix, and its conflict.
pub(super) fn shortest(problem: &KeyProblem<Register>) -> Option<(usize, Conflict)> {
    shortest_by(problem.steps.len(), |until| conflict(problem, until))
}

/// A failure at the last step of the prefix, without a partial linearization.
pub(super) fn stuck(until: usize) -> Stuck {
    Stuck {
        step: until - 1,
        states: Vec::new(),
        order: Vec::new(),
        because: Some("no order of the operations that lead to this value allows it".to_owned()),
    }
}

/// Restricts the first `until` steps to the blocks of the conflicting values. This is a sound witness:
/// removing whole blocks keeps a linearizable history linearizable.
pub(super) fn conflict_steps(
    problem: &KeyProblem<Register>,
    until: usize,
    (one, other): Conflict,
) -> Vec<(usize, SearchStep)> {
    // Union-find over the values that compare-and-sets link.
    let mut above: Vec<u32> = (0..problem.spec.value_count() as u32).collect();
    fn root(above: &mut [u32], mut at: u32) -> u32 {
        while above[at as usize] != at {
            above[at as usize] = above[above[at as usize] as usize];
            at = above[at as usize];
        }
        at
    }
    for entry in &problem.entries {
        if let RegisterOp::Cas(old, new) = problem.classes[entry.class as usize] {
            let (old, new) = (root(&mut above, old), root(&mut above, new));
            above[new as usize] = old;
        }
    }
    let wanted = [root(&mut above, one), root(&mut above, other)];
    problem.steps[..until]
        .iter()
        .enumerate()
        .filter(|(_, step)| {
            value(problem, **step).is_some_and(|value| wanted.contains(&root(&mut above, value)))
        })
        .map(|(position, step)| (position, *step))
        .collect()
}
