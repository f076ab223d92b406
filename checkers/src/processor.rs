//! `processor.jsonl`: how long the system's processes waited for a processor.
//!
//! A bound on time counts only while the nodes had the processor. A process that sleeps does not wait, so a busy
//! machine does not excuse a system that makes no attempt. A wait under the fault `cpu` was intended, and excuses
//! nothing. A run without the file is judged by the clock alone.
//!
//! A cluster needs only a majority. So the wait that counts is the longest within the majority that waited least, or
//! that of the node which a request went to, if it is longer.
//!
//! | a missed limit | is unknown instead of invalid if |
//! | --- | --- |
//! | a measured time | it is within the limit once the wait is subtracted |
//! | a timeout | the nodes waited for more than half of it. The measured time is always just the limit there, so subtracting would let the shortest wait excuse every failure |

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    fault::FaultRecord,
    internal::{Effect, Effects},
    membership::invariants::Invariant,
    verdict::CheckInput,
};
use serde::{Deserialize, Serialize};

use crate::{availability, membership, service, words::seconds};

/// The file of a run. It reaches a checker as the log of a node with this name.
pub const FILE: &str = "processor.jsonl";

/// Whether the checker of this name judges by a bound on time, and so needs [`FILE`].
pub fn is_read_by(checker: &str) -> bool {
    [service::NAME, availability::CHECKER.name, membership::NAME].contains(&checker)
        || checker == membership::wrong::NAME
        || checker == crate::requests::NAME
        || Invariant::named(checker).is_some()
}

/// One line of [`FILE`]: one process with its descendants, between two measurements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessorWait {
    pub node: String,
    /// Set if the system names its processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    pub start_ns: u64,
    pub end_ns: u64,
    /// The longest that one of its threads was ready to run and did not run.
    pub waited_ns: u64,
}

impl ProcessorWait {
    fn is_during(&self, fault: &FaultRecord) -> bool {
        fault.nodes.contains(&self.node)
            && fault.asked_ns.is_some_and(|ns| ns < self.end_ns)
            && fault.healed_ns.is_none_or(|ns| ns > self.start_ns)
    }

    /// The part of the wait that falls into this time, if the wait was spread evenly.
    fn part_ns(&self, from_ns: u64, until_ns: u64) -> u64 {
        let length_ns = self.end_ns.saturating_sub(self.start_ns);
        let common_ns = (self.end_ns.min(until_ns)).saturating_sub(self.start_ns.max(from_ns));
        let product = u128::from(self.waited_ns.min(length_ns)) * u128::from(common_ns);
        let part_ns = product.checked_div(u128::from(length_ns)).unwrap_or(0);
        u64::try_from(part_ns).unwrap_or(common_ns)
    }
}

/// A time of the run, and how much of it nodes waited for a processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitedTime {
    length_ns: u64,
    waited_ns: u64,
}

impl WaitedTime {
    /// The time that counts against a bound.
    pub fn counted_ns(self) -> u64 {
        self.length_ns.saturating_sub(self.waited_ns)
    }

    /// Whether a timeout of this length proves nothing. The harness stops trying at a timeout, so a rule without
    /// a margin would let the shortest wait excuse every failure. Timeouts are many times what a system needs.
    pub fn is_starved(self) -> bool {
        self.waited_ns > self.length_ns / 2
    }

    /// `the nodes waited 1.20 s of those 30.00 s for a processor`.
    pub fn describe(self) -> String {
        let (waited, length) = (seconds(self.waited_ns), seconds(self.length_ns));
        format!("the nodes waited {waited} of those {length} for a processor")
    }

    /// The same as a further sentence of a witness.
    pub fn sentence(self) -> String {
        format!(" Meanwhile, {}.", self.describe())
    }
}

/// The waits of a run, by node and process, each list in the order of time.
#[derive(Debug, Default)]
pub(crate) struct ProcessorWaits(BTreeMap<(String, Option<String>), Vec<ProcessorWait>>);

impl ProcessorWaits {
    /// A malformed line is left out, and so excuses nothing.
    pub fn of(input: &CheckInput<'_>) -> Self {
        let faults = input.faults.iter();
        let limits: Vec<_> = faults
            .filter(|fault| Effects::of(&fault.kind).has(Effect::LimitsProcessor))
            .collect();
        let files = input.logs.iter().filter(|log| log.node == FILE);
        let lines = files.flat_map(|file| file.bytes.split(|byte| *byte == b'\n'));
        let mut waits = Self::default();
        for wait in lines.filter_map(|line| serde_json::from_slice::<ProcessorWait>(line).ok()) {
            if !limits.iter().any(|fault| wait.is_during(fault)) {
                let key = (wait.node.clone(), wait.process.clone());
                waits.0.entry(key).or_default().push(wait);
            }
        }
        waits
    }

    /// The wait of the node's process that waited most; `None` if none of them was measured in this time.
    pub fn of_node(&self, node: &str, from_ns: u64, until_ns: u64) -> Option<WaitedTime> {
        let processes = self.0.iter().filter(|((name, _), _)| name == node);
        let totals = processes.filter_map(|(_, waits)| {
            let later = &waits[waits.partition_point(|wait| wait.end_ns <= from_ns)..];
            let during = later.iter().take_while(|wait| wait.start_ns < until_ns);
            let parts = during.map(|wait| wait.part_ns(from_ns, until_ns));
            parts.reduce(u64::saturating_add)
        });
        Some(WaitedTime {
            length_ns: until_ns.saturating_sub(from_ns),
            waited_ns: totals.max()?,
        })
    }

    fn nodes(&self) -> BTreeSet<&str> {
        self.0.keys().map(|(node, _)| node.as_str()).collect()
    }

    /// The wait of the slowest node in the fastest majority that can be chosen among `nodes`. A starved node
    /// excuses nothing while the others could do without it.
    pub fn of_majority(&self, nodes: &[&str], from_ns: u64, until_ns: u64) -> Option<WaitedTime> {
        let measured = nodes
            .iter()
            .filter_map(|node| self.of_node(node, from_ns, until_ns));
        let mut times = Vec::from_iter(measured);
        times.sort_unstable_by_key(|time| time.waited_ns);
        let majority = self.nodes().len() / 2 + 1;
        times.into_iter().take(majority).next_back()
    }

    /// The wait that delays a request through `node`, which needs that node and a majority. `None` if the node had
    /// no process, since no processor would have helped it then.
    pub fn of_request(
        &self,
        node: Option<&str>,
        from_ns: u64,
        until_ns: u64,
    ) -> Option<WaitedTime> {
        let majority = self.of_majority(&Vec::from_iter(self.nodes()), from_ns, until_ns)?;
        let Some(node) = node else {
            return Some(majority);
        };
        let own = self.of_node(node, from_ns, until_ns)?;
        Some(std::cmp::max_by_key(own, majority, |time| time.waited_ns))
    }
}
