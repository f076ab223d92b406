//! Distinguishes a node's refusal of a file that a fault damaged from a failure of its own.
//!
//! A refusal is an exit with an error code, on the damaged node, while the damage lasts. It lasts until the heal. A
//! heal may have to leave the file as it is, so the damage also covers
//! - the next plain restart, if the process ran through the fault and so has not loaded the file;
//! - the rest of the run, if the process refuses at the heal and at every later start.

use harness_core::{
    fault::FaultRecord,
    internal::Effects,
    meta::{NodeMeta, ProcessExit},
    verdict::CheckInput,
};

/// The kind of the warnings about a refusal.
pub(crate) const REFUSED: &str = "refused-damage";
/// A heal is confirmed once the process runs, which can be before it has loaded its files.
const LOAD_NS: u64 = 2_000_000_000;

/// The damage that faults did to one node. Times are on that node's wall clock.
pub(crate) struct NodeDamage<'a> {
    node: &'a NodeMeta,
    spans: Vec<DamageSpan<'a>>,
}

struct DamageSpan<'a> {
    fault: &'a FaultRecord,
    from_ns: u64,
    until_ns: u64,
    is_still_refused: bool,
}

fn is_error(exit: &ProcessExit) -> bool {
    exit.signal.is_none() && exit.code.is_some_and(|code| code != 0)
}

/// `fault 2 (truncate n3) damaged a file`.
pub(crate) fn describe(fault: &FaultRecord) -> String {
    format!("fault {} ({}) damaged a file", fault.id, fault.label)
}

/// The first node's [`NodeDamage::lasting_refusal`].
pub(crate) fn any_lasting_refusal(input: &CheckInput<'_>) -> Option<String> {
    let mut nodes = input.meta.nodes.iter();
    nodes.find_map(|node| NodeDamage::of(input, &node.name)?.lasting_refusal())
}

impl<'a> NodeDamage<'a> {
    /// `None` if no fault damaged the node.
    pub(crate) fn of(input: &CheckInput<'a>, name: &str) -> Option<Self> {
        let node = input.meta.nodes.iter().find(|node| node.name == name)?;
        let zero_ns = input.meta.started_on(node);
        let wall_ns = |ns: Option<u64>| zero_ns.saturating_add(ns.unwrap_or(u64::MAX));
        let start_ns = |fault: &FaultRecord| wall_ns(fault.asked_ns.or(fault.observed_ns));
        let exits_from = |ns: u64| node.exits.iter().filter(move |exit| exit.wall_ns >= ns);
        let own = input
            .faults
            .iter()
            .filter(|fault| fault.nodes.contains(&node.name));
        let span = |fault: &'a FaultRecord| {
            let from_ns = start_ns(fault);
            let first_exit_ns = exits_from(from_ns).map(|exit| exit.wall_ns).min();
            let after_heal_ns = first_exit_ns.filter(|ns| *ns > wall_ns(fault.healed_ns));
            let restart = own.clone().find(|other| {
                let active = start_ns(other)..=wall_ns(other.healed_ns);
                Effects::of(&other.kind).only_ends_process()
                    && after_heal_ns.is_some_and(|ns| active.contains(&ns))
            });
            let last = restart.unwrap_or(fault);
            let until_ns = wall_ns(last.healed_ns).saturating_add(LOAD_NS);
            let mut since_heal = exits_from(wall_ns(last.heal_asked_ns));
            // The heal itself may kill the process. One that runs at the end is killed too.
            let is_still_refused = since_heal
                .any(|exit| exit.wall_ns <= until_ns && exits_from(exit.wall_ns).all(is_error));
            DamageSpan {
                fault,
                from_ns,
                until_ns,
                is_still_refused,
            }
        };
        let spans = Vec::from_iter(own.clone().filter(|fault| fault.damaged_a_file()).map(span));
        (!spans.is_empty()).then_some(Self { node, spans })
    }

    /// The last fault whose damage lasted into this interval.
    pub(crate) fn during(&self, from_ns: u64, to_ns: u64) -> Option<&'a FaultRecord> {
        let span = self.spans.iter().rfind(|span| {
            span.from_ns <= to_ns && (from_ns <= span.until_ns || span.is_still_refused)
        });
        span.map(|span| span.fault)
    }

    /// The fault whose damage this exit refuses.
    pub(crate) fn refused_by(&self, exit: &ProcessExit) -> Option<&'a FaultRecord> {
        self.during(exit.wall_ns, exit.wall_ns)
            .filter(|_| is_error(exit))
    }

    /// Whether a process also ended by itself without damage as a reason.
    pub(crate) fn has_own_failure(&self) -> bool {
        let mut exits = self.node.exits.iter();
        exits.any(|exit| !exit.expected && exit.code != Some(0) && self.refused_by(exit).is_none())
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.node
            .exits
            .iter()
            .any(|exit| self.refused_by(exit).is_some())
    }

    /// Says that the node never ran again, if so.
    pub(crate) fn lasting_refusal(&self) -> Option<String> {
        let span = self.spans.iter().find(|span| span.is_still_refused)?;
        let file = match span.fault.facts_on(Some(&self.node.name)).restored {
            Some(true) => ", which the heal restored",
            Some(false) => ", which the heal had to leave",
            None => "",
        };
        Some(format!(
            "{} has refused to start since {}{file}",
            self.node.name,
            describe(span.fault)
        ))
    }
}
