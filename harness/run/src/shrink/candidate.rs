//! The smaller runs that are worth trying, in the order in which to try them. Pure.

use std::{collections::BTreeSet, iter::successors};

use serde::{Deserialize, Serialize};

/// A number is only lowered by at least one in this many, since each step costs whole runs.
const SMALLEST_STEP_ONE_IN: u64 = 3;

/// What is kept of the original run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Candidate {
    /// Numbers in the original `plan.json`.
    pub faults: BTreeSet<u32>,
    /// Kinds of operations, and the names of `--changes`.
    pub operations: BTreeSet<String>,
    pub clients: u64,
    pub nodes: u64,
    pub time_limit_s: u64,
}

impl Candidate {
    /// Whether it has nothing that `other` lacks.
    pub fn is_within(&self, other: &Self) -> bool {
        self.clients <= other.clients
            && self.nodes <= other.nodes
            && self.time_limit_s <= other.time_limit_s
            && self.operations.is_subset(&other.operations)
            && self.faults.is_subset(&other.faults)
    }
}

/// What a candidate has less of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dimension {
    /// Nothing: the run as it was.
    Original,
    Lanes,
    Faults,
    Operations,
    Concurrency,
    Nodes,
    Time,
    /// Nothing: the result again, to measure how often it fails.
    Result,
}

impl Dimension {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Original => "original",
            Self::Lanes => "lanes",
            Self::Faults => "faults",
            Self::Operations => "operations",
            Self::Concurrency => "concurrency",
            Self::Nodes => "nodes",
            Self::Time => "time",
            Self::Result => "result",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub dimension: Dimension,
    pub candidate: Candidate,
    /// It lacks one fault or one kind of operation, or lowers one number by the smallest step.
    pub is_single_step: bool,
    /// It keeps what the evidence points to, so other labs may build on it before its try has ended.
    pub is_promising: bool,
}

/// The original run, with the evidence that orders its parts.
pub struct CandidateSpace<'a> {
    pub original: Candidate,
    /// Each fault's number and lane, the most suspect first.
    pub faults: Vec<(u32, u32)>,
    /// The most suspect first.
    pub operations: Vec<String>,
    /// Whether `harness run` would accept it. Raising a number of an accepted candidate must keep it so.
    pub is_runnable: &'a dyn Fn(&Candidate) -> bool,
}

impl CandidateSpace<'_> {
    /// The runnable reductions of `from`, each in one dimension. Lazy, as a plan may have 10,000 faults.
    pub fn proposals<'a>(&'a self, from: &'a Candidate) -> impl Iterator<Item = Proposal> + 'a {
        let ranked = move || {
            self.faults
                .iter()
                .filter(move |(id, _)| from.faults.contains(id))
        };
        let mut seen = BTreeSet::new();
        let lanes = ranked()
            .map(|(_, lane)| *lane)
            .filter(|lane| seen.insert(*lane))
            .collect();
        let with_faults = move |dimension, faults: BTreeSet<u32>, is_promising| Proposal {
            dimension,
            is_single_step: dimension == Dimension::Faults && faults.len() + 1 == from.faults.len(),
            is_promising,
            candidate: Candidate {
                faults,
                ..from.clone()
            },
        };
        let lanes = subsets(lanes).map(move |(lanes, is_promising)| {
            let kept = ranked().filter(|(_, lane)| lanes.contains(lane));
            with_faults(
                Dimension::Lanes,
                kept.map(|(id, _)| *id).collect(),
                is_promising,
            )
        });
        // A run without any fault rarely fails, so that is left to the end of the next dimension.
        let lanes = lanes.filter(|proposal| !proposal.candidate.faults.is_empty());
        let faults =
            subsets(ranked().map(|(id, _)| *id).collect()).map(move |(faults, is_promising)| {
                with_faults(Dimension::Faults, faults, is_promising)
            });
        let kinds = self
            .operations
            .iter()
            .filter(|kind| from.operations.contains(*kind));
        let operations =
            subsets(kinds.cloned().collect()).map(move |(operations, is_promising)| Proposal {
                dimension: Dimension::Operations,
                is_single_step: operations.len() + 1 == from.operations.len(),
                is_promising,
                candidate: Candidate {
                    operations,
                    ..from.clone()
                },
            });
        let numbers: [(Dimension, NumberField); 3] = [
            (Dimension::Concurrency, |candidate| &mut candidate.clients),
            (Dimension::Nodes, |candidate| &mut candidate.nodes),
            (Dimension::Time, |candidate| &mut candidate.time_limit_s),
        ];
        let numbers = numbers
            .into_iter()
            .flat_map(move |(dimension, field)| self.lowered(from, dimension, field));
        lanes
            .chain(faults)
            .chain(operations)
            .chain(numbers)
            .filter(|proposal| (self.is_runnable)(&proposal.candidate))
    }

    /// The lowest runnable value first, then half as far down each time.
    fn lowered(&self, from: &Candidate, dimension: Dimension, field: NumberField) -> Vec<Proposal> {
        let with = |value| {
            let mut candidate = from.clone();
            *field(&mut candidate) = value;
            candidate
        };
        let current = *field(&mut from.clone());
        let (mut refused, mut lowest) = (0, current);
        while refused + 1 < lowest {
            let middle = u64::midpoint(refused, lowest);
            match (self.is_runnable)(&with(middle)) {
                true => lowest = middle,
                false => refused = middle,
            }
        }
        let smallest = match dimension {
            Dimension::Nodes => 1,
            _ => (current / SMALLEST_STEP_ONE_IN).max(1),
        };
        let largest = Some(current - lowest).filter(|step| *step >= smallest);
        successors(largest, |step| {
            (*step > smallest).then(|| (step / 2).max(smallest))
        })
        .map(|step| Proposal {
            dimension,
            candidate: with(current - step),
            is_single_step: step == smallest,
            // Fewer nodes change quorums and roles.
            is_promising: Some(step) == largest && dimension != Dimension::Nodes,
        })
        .collect()
    }
}

type NumberField = fn(&mut Candidate) -> &mut u64;

/// Proper subsets of `ranked`: its first 1, 2, 4, … items, then, as in ddmin, all but a half, a quarter, …,
/// one item, leaving out the least suspect first. The flag marks the first item alone.
fn subsets<T: Clone + Ord>(ranked: Vec<T>) -> impl Iterator<Item = (BTreeSet<T>, bool)> {
    let count = ranked.len();
    let tails = successors(Some(1), |kept| Some(kept * 2))
        .take_while(move |kept| kept * 2 < count)
        .map(move |kept| kept..count);
    let sizes = successors(Some(count.div_ceil(2).max(1)), |size| {
        (*size > 1).then(|| size.div_ceil(2))
    });
    let chunks = sizes.flat_map(move |size| {
        (0..count)
            .step_by(size)
            .rev()
            .map(move |start| start..count.min(start + size))
            .filter(move |chunk| size == 1 || chunk.len() > 1)
    });
    tails.chain(chunks).map(move |left_out| {
        let kept = ranked[..left_out.start]
            .iter()
            .chain(&ranked[left_out.end..]);
        (kept.cloned().collect(), left_out == (1..count))
    })
}
