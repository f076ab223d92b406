//! What healing came to, node by node.

use std::{fmt, io};

use harness_core::fault::Evidence;
use harness_lab::{TransportError, capability::CapabilityError};

/// Whose trouble it is that something could not be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The node is unreachable, not ours, or a command failed on it: the lab is dirty.
    Lab,
    /// The node works, but the system did not come back: a finding about the system.
    System,
    /// The system's data on the node are not what they were before the fault. They go when a new cluster is formed.
    Data,
}

/// Something that could not be done on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trouble {
    pub node: String,
    /// Whose trouble it is.
    pub cause: Cause,
    /// What happened, as a fragment for people.
    pub text: String,
}

impl Trouble {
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
        Self::lab(node, with_sources(error))
    }

    pub(crate) fn capability(node: &str, error: &CapabilityError) -> Self {
        Self {
            node: node.to_owned(),
            cause: match error {
                CapabilityError::Transport(_) => Cause::Lab,
                _ => Cause::System,
            },
            text: with_sources(error),
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // What transports and capabilities say mostly has the node's name already.
        if self.cause != Cause::Data && self.text.contains(&self.node) {
            f.write_str(&self.text)
        } else {
            write!(f, "{}: {}", self.node, self.text)
        }
    }
}

/// Whether there are some, and all of them are about the system's data.
pub(crate) fn is_data_alone(troubles: &[Trouble]) -> bool {
    !troubles.is_empty() && troubles.iter().all(|t| t.cause == Cause::Data)
}

/// Troubles as one reason.
pub(crate) fn reason(troubles: &[Trouble]) -> String {
    let texts: Vec<String> = troubles.iter().map(Trouble::to_string).collect();
    texts.join("; ")
}

/// An error with what caused it; library messages do not repeat their sources.
pub(crate) fn with_sources(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        // A transparent wrapper says the same again.
        if !text.ends_with(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        source = cause.source();
    }
    text
}

/// What became of one fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultHeal {
    /// Its number in its run.
    pub fault: u32,
    /// Its kind, as in the ledger.
    pub kind: String,
    /// For people.
    pub label: String,
    /// Whether it was seen to be undone.
    pub healed: bool,
}

/// What became of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHeal {
    pub node: String,
    /// What was done on it and seen, in order.
    pub done: Vec<String>,
    /// What could not be done on it.
    pub troubles: Vec<Trouble>,
}

/// What healing came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealReport {
    /// Every node that something was to be done on.
    pub nodes: Vec<NodeHeal>,
    /// Every fault that was open.
    pub faults: Vec<FaultHeal>,
    /// What went wrong with the harness itself, such as a ledger that cannot be written.
    pub problems: Vec<String>,
}

impl HealReport {
    /// Whether everything was undone.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.troubles().next().is_none() && self.faults.iter().all(|fault| fault.healed)
    }

    /// Whether something of ours may be left on a node: exit code 3. False if it is only that the
    /// system does not come back.
    #[must_use]
    pub fn lab_is_dirty(&self) -> bool {
        self.troubles().any(|trouble| trouble.cause == Cause::Lab)
    }

    /// Whether all that is left is damage to the system's data.
    #[must_use]
    pub fn only_data_left(&self) -> bool {
        let mut troubles = self.troubles().peekable();
        troubles.peek().is_some() && troubles.all(|trouble| trouble.cause == Cause::Data)
    }

    /// All that could not be done.
    pub fn troubles(&self) -> impl Iterator<Item = &Trouble> {
        self.nodes.iter().flat_map(|node| &node.troubles)
    }

    pub(crate) fn node(&mut self, name: &str) -> &mut NodeHeal {
        let at = match self.nodes.iter().position(|node| node.node == name) {
            Some(at) => at,
            None => {
                self.nodes.push(NodeHeal {
                    node: name.to_owned(),
                    done: Vec::new(),
                    troubles: Vec::new(),
                });
                self.nodes.len() - 1
            }
        };
        &mut self.nodes[at]
    }

    pub(crate) fn add(&mut self, undone: &Undone) {
        for seen in &undone.evidence {
            self.node(&seen.node).done.push(seen.text.clone());
        }
        for trouble in &undone.troubles {
            self.node(&trouble.node).troubles.push(trouble.clone());
        }
    }

    pub(crate) fn ledger_failed(&mut self, error: &io::Error) {
        self.problems
            .push(format!("the ledger cannot be written: {error}"));
    }
}

/// What was seen when something was undone, and what could not be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Undone {
    pub(crate) evidence: Vec<Evidence>,
    pub(crate) troubles: Vec<Trouble>,
}

impl Undone {
    pub(crate) fn saw(&mut self, node: &str, text: impl Into<String>) {
        self.evidence.push(Evidence {
            node: node.to_owned(),
            text: text.into(),
        });
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.evidence.extend(other.evidence);
        self.troubles.extend(other.troubles);
    }
}
