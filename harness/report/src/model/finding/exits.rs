//! What a finding says about a process that ended: its last error, and the fault that had made it start.

use harness_core::{
    fault::FaultRecord,
    internal::Effects,
    log::{LogClock, last_error},
    meta::{NodeMeta, ProcessExit},
};

use super::{FindingCause, FindingInput, ShownWitness, steps::Draft};
use crate::{number, text};

/// A process that ends this soon after its start may not have finished starting.
const STARTING_NS: u64 = 120 * number::NS_PER_S;
/// Nodes whose failed start one finding shows.
const FAILED_START_LIMIT: usize = 3;

/// A process that gave up when the heal of a fault started it, and was the last on its node.
struct FailedStart<'a> {
    node: &'a NodeMeta,
    exit: &'a ProcessExit,
    at_ns: u64,
}

impl<'a> FindingInput<'a> {
    /// The last error in the log of a process that exited with an error code, if the witness is about one.
    pub(super) fn exit_error(&self, proof: ShownWitness<'_>) -> Option<String> {
        let node = self.only_node(proof)?;
        let meta = self.input.meta;
        let is_meant = |exit: &&ProcessExit| {
            let at_ns = exit.wall_ns.saturating_sub(meta.started_wall_ns);
            exit.code.is_some()
                && exit.code == proof.facts.exit_code
                && at_ns == proof.stored.end_ns
        };
        let exit = node.exits.iter().find(is_meant)?;
        self.last_error(node, exit)
    }

    /// The error with which the node of this witness failed to start, if it never ran again.
    pub(super) fn start_error(&self, proof: ShownWitness<'_>) -> Option<String> {
        let start = self.failed_start(self.only_node(proof)?)?;
        self.last_error(start.node, start.exit)
    }

    fn last_error(&self, node: &NodeMeta, exit: &ProcessExit) -> Option<String> {
        let error = last_error(self.input.meta, self.input.logs, node, exit)?;
        Some(self.with_exception(&node.name, error))
    }

    /// Adds the failed starts of the cause's nodes, and the faults whose heals started the processes that ended.
    pub(super) fn add_starts(&self, drafts: &mut Vec<Draft>, cause: &FindingCause<'_>) {
        let mut ends = Vec::new();
        let crash = cause.all.iter().find(|proof| proof.facts.pid.is_some());
        ends.extend(crash.and_then(|proof| Some((self.only_node(*proof)?, proof.stored.end_ns))));

        let is_concerned = |node: &&NodeMeta| {
            let mut proofs = cause.all.iter();
            proofs.any(|proof| proof.stored.nodes == [node.name.as_str()])
        };
        let concerned = self.input.meta.nodes.iter().filter(is_concerned);
        let failed = concerned.filter_map(|node| self.failed_start(node));
        for start in failed.take(FAILED_START_LIMIT) {
            drafts.push(self.failed_start_step(&start));
            ends.push((start.node, start.at_ns));
        }

        for (node, end_ns) in ends {
            if let Some(step) = self.restart_step(node, end_ns)
                && drafts.iter().all(|it| it.step.anchor != step.step.anchor)
            {
                drafts.push(step);
            }
        }
    }

    pub(super) fn only_node(&self, proof: ShownWitness<'_>) -> Option<&'a NodeMeta> {
        let mut nodes = self.input.meta.nodes.iter();
        nodes.find(|node| proof.stored.nodes == [node.name.as_str()])
    }

    /// The last fault whose heal started the node's process shortly before that time.
    fn restart_before(&self, node: &NodeMeta, at_ns: u64) -> Option<&'a FaultRecord> {
        let recent = at_ns.saturating_sub(STARTING_NS)..=at_ns;
        let restarts = self.input.faults.iter().filter(|fault| {
            Effects::of(&fault.kind).starts_new_process()
                && fault.nodes.contains(&node.name)
                && fault.heal_asked_ns.is_some_and(|ns| recent.contains(&ns))
        });
        restarts.max_by_key(|fault| fault.heal_asked_ns)
    }

    fn restart_step(&self, node: &NodeMeta, end_ns: u64) -> Option<Draft> {
        let fault = self.restart_before(node, end_ns)?;
        let row = self.faults.rows.iter().find(|row| row.id == fault.id)?;
        Some(self.fault_step(row, self.effect_ns(row, end_ns)?))
    }

    /// An exit that a fault explains has no witness of the checker `crashes`, so nothing else would show it.
    fn failed_start(&self, node: &'a NodeMeta) -> Option<FailedStart<'a>> {
        let has_failed = |exit: &&ProcessExit| exit.expected && exit.code.is_some_and(|it| it != 0);
        let exit = node.exits.last().filter(has_failed)?;
        let at_ns = LogClock::of(self.input.meta, node).of_run(exit.wall_ns);
        let at_ns = u64::try_from(at_ns).ok()?;
        self.restart_before(node, at_ns)?;
        Some(FailedStart { node, exit, at_ns })
    }

    fn failed_start_step(&self, start: &FailedStart<'_>) -> Draft {
        let name = text::clip(&start.node.name, text::VALUE_CHARS);
        let code = start.exit.code.unwrap_or_default();
        let mut words = format!("{name} exits with code {code}, and does not run again.");
        if let Some(error) = self.last_error(start.node, start.exit) {
            words = text::full_stop(format!("{words} The last error in its log: {error}"));
        }
        Draft::new(Some(start.at_ns), words, "nodes", "nodes".to_owned())
    }
}
