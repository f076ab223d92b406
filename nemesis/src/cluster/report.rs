//! The results of healing, by node and by fault.

use std::{fmt, io};

use harness_capabilities::CapabilityError;
use harness_core::fault::Evidence;
use harness_lab::{TransportError, remedy::chain};

/// The component to blame for a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The node is unreachable, not ours, or a command failed on it: the lab is dirty.
    Lab,
    /// The node works, but the system did not come back: a finding about the system.
    System,
    /// The system's data on the node is still damaged. Forming a new cluster discards it.
    Data,
}

/// A failed step on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFailure {
    pub node: String,
    pub cause: Cause,
    /// A sentence fragment for messages.
    pub text: String,
}

impl NodeFailure {
    pub(crate) fn lab(node: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            node: node.into(),
            cause: Cause::Lab,
            text: text.into(),
        }
    }

    pub(crate) fn data(node: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            cause: Cause::Data,
            ..Self::lab(node, text)
        }
    }

    pub(crate) fn transport(node: &str, error: &TransportError) -> Self {
        Self::lab(node, chain(error))
    }

    pub(crate) fn capability(node: &str, error: &CapabilityError) -> Self {
        Self {
            node: node.to_owned(),
            cause: match error {
                CapabilityError::Transport(_) => Cause::Lab,
                _ => Cause::System,
            },
            text: chain(error),
        }
    }
}

impl fmt::Display for NodeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Errors of transports and capabilities usually name the node already.
        if self.cause != Cause::Data && self.text.contains(&self.node) {
            f.write_str(&self.text)
        } else {
            write!(f, "{}: {}", self.node, self.text)
        }
    }
}

/// Whether there are failures, and all of them concern the system's data.
pub(crate) fn only_data_failures(failures: &[NodeFailure]) -> bool {
    !failures.is_empty() && failures.iter().all(|t| t.cause == Cause::Data)
}

/// Joins failures into one message.
pub(crate) fn reason(failures: &[NodeFailure]) -> String {
    let texts: Vec<String> = failures.iter().map(NodeFailure::to_string).collect();
    texts.join("; ")
}

/// The result of healing one fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultHeal {
    /// Its number in its run.
    pub fault: u32,
    /// Its kind, as in the ledger.
    pub kind: String,
    pub label: String,
    /// Whether the heal was confirmed.
    pub healed: bool,
}

/// The result of healing one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHeal {
    pub node: String,
    /// Evidence of the completed steps, in order.
    pub done: Vec<String>,
    pub failures: Vec<NodeFailure>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealReport {
    /// Every node that needed healing.
    pub nodes: Vec<NodeHeal>,
    /// Every fault that needed healing.
    pub faults: Vec<FaultHeal>,
    /// Failures of the harness itself, such as a ledger that cannot be written.
    pub problems: Vec<String>,
}

impl HealReport {
    /// Whether everything was healed.
    pub fn is_clean(&self) -> bool {
        self.failures().next().is_none() && self.faults.iter().all(|fault| fault.healed)
    }

    /// Whether a fault may remain on a node (exit code 3). False if the system merely fails to restart.
    pub fn lab_is_dirty(&self) -> bool {
        self.failures().any(|failure| failure.cause == Cause::Lab)
    }

    /// Whether all that is left is damage to the system's data.
    pub fn only_data_left(&self) -> bool {
        let mut failures = self.failures().peekable();
        failures.peek().is_some() && failures.all(|failure| failure.cause == Cause::Data)
    }

    /// The failures of all nodes.
    pub fn failures(&self) -> impl Iterator<Item = &NodeFailure> {
        self.nodes.iter().flat_map(|node| &node.failures)
    }

    pub(crate) fn node(&mut self, name: &str) -> &mut NodeHeal {
        let at = match self.nodes.iter().position(|node| node.node == name) {
            Some(at) => at,
            None => {
                self.nodes.push(NodeHeal {
                    node: name.to_owned(),
                    done: Vec::new(),
                    failures: Vec::new(),
                });
                self.nodes.len() - 1
            }
        };
        &mut self.nodes[at]
    }

    pub(crate) fn add(&mut self, outcome: &HealOutcome) {
        for seen in outcome.evidence.iter().filter(|seen| seen.is_sentence()) {
            self.node(&seen.node).done.push(seen.text.clone());
        }
        for failure in &outcome.failures {
            self.node(&failure.node).failures.push(failure.clone());
        }
    }

    pub(crate) fn ledger_failed(&mut self, error: &io::Error) {
        self.problems
            .push(format!("the ledger cannot be written: {error}"));
    }
}

/// The evidence and failures of one heal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HealOutcome {
    pub(crate) evidence: Vec<Evidence>,
    pub(crate) failures: Vec<NodeFailure>,
}

impl HealOutcome {
    pub(crate) fn add_evidence(&mut self, node: &str, text: impl Into<String>) {
        self.evidence.push(Evidence {
            node: node.to_owned(),
            text: text.into(),
        });
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.evidence.extend(other.evidence);
        self.failures.extend(other.failures);
    }
}
