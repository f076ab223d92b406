//! What disturbed the cluster, and when: faults, exits, outages of nodes, and `shell` steps.
//!
//! The timeline says only what happened, in nanoseconds since the start of the run. How long an event excuses the product
//! is the policy of each checker:
//!
//! | policy | decides |
//! | --- | --- |
//! | `requests::conditions` | when the cluster could certainly serve a request |
//! | `service::majority` | when a majority of the voters was connected and untouched |
//! | `membership::disturbance` | when the sources of membership must agree |
//! | `holdings::events`, `holdings::receivers` | when an object may be gone, or a member may have seemed offline |

use harness_core::{
    fault::FaultRecord,
    internal::Effects,
    meta::{NodeMeta, Outage, ProcessExit, observed::Observed, record::Measurements},
    verdict::CheckInput,
};

/// The end of an event that the run has not seen end.
pub(crate) const FOREVER: u64 = u64::MAX;
/// TCP doubles its pause after each loss, up to this.
const LONGEST_BACK_OFF_NS: u64 = 120_000_000_000;

pub(crate) struct Timeline<'a> {
    /// In the order of the ledger.
    pub faults: Vec<InjectedFault<'a>>,
    pub exits: Vec<OwnExit<'a>>,
    /// The times in which the harness could not reach a node.
    pub outages: Vec<(&'a NodeMeta, &'a Outage)>,
    pub shell_steps_ns: Vec<(u64, u64)>,
    /// The leaders, voters and processes that the harness saw during the run.
    pub observed: Observed,
}

/// A fault whose injection has begun. It may have acted even if its effect was never observed.
#[derive(Clone, Copy)]
pub(crate) struct InjectedFault<'a> {
    pub record: &'a FaultRecord,
    pub effects: Effects,
    /// When its heal was written to the ledger. It cannot have acted earlier.
    pub intended_ns: u64,
    /// When the injection began, or was due after its trigger.
    pub injected_ns: u64,
    /// [`FOREVER`] if no heal was confirmed.
    pub healed_ns: u64,
}

/// The exit of a process that no fault explains.
pub(crate) struct OwnExit<'a> {
    pub node: &'a NodeMeta,
    pub exit: &'a ProcessExit,
    pub at_ns: u64,
}

impl<'a> Timeline<'a> {
    pub fn of(input: &CheckInput<'a>) -> Self {
        let meta = input.meta;
        let (mut exits, mut outages) = (Vec::new(), Vec::new());
        for node in &meta.nodes {
            for exit in node.exits.iter().filter(|exit| !exit.expected) {
                let at_ns = exit.wall_ns.saturating_sub(meta.started_on(node));
                exits.push(OwnExit { node, exit, at_ns });
            }
            outages.extend(node.outages.iter().map(|outage| (node, outage)));
        }
        Self {
            faults: input.faults.iter().filter_map(InjectedFault::of).collect(),
            exits,
            outages,
            shell_steps_ns: Measurements::of(meta).shell_steps_ns,
            observed: Observed::of_run(meta),
        }
    }

    /// The leader that was last seen at or before this time.
    pub fn leader(&self, at_ns: u64) -> Option<&str> {
        let mut leaders = self.observed.leaders.iter();
        let (_, leader) = leaders.rfind(|(since_ns, _)| *since_ns <= at_ns)?;
        leader.as_deref()
    }
}

impl<'a> InjectedFault<'a> {
    /// `None` if the fault was never injected, as when its trigger did not fire.
    pub fn of(record: &'a FaultRecord) -> Option<Self> {
        let asked_ns = record.asked_ns.or(record.observed_ns)?;
        let due_ns = record.triggered.as_ref().map(|trigger| trigger.due_ns);
        Some(Self {
            record,
            effects: Effects::of(&record.kind),
            intended_ns: record.intended_ns,
            injected_ns: due_ns.map_or(asked_ns, |due_ns| due_ns.min(asked_ns)),
            healed_ns: record.healed_ns.unwrap_or(FOREVER),
        })
    }

    pub fn nodes(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.record.nodes.iter().map(String::as_str)
    }
}

/// How long a link can stay silent after its heal, if it was cut for so long.
pub(crate) fn back_off_ns(cut_ns: u64) -> u64 {
    cut_ns.min(LONGEST_BACK_OFF_NS)
}
