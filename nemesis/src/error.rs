//! Why a plan is refused before the run.

use std::{net::IpAddr, time::Duration};

use harness_lab::TransportError;
use thiserror::Error;

use crate::points::PointError;

/// How long a node may take to answer before the run begins.
pub(crate) const PREPARE_LIMIT: Duration = Duration::from_secs(30);

/// Why a plan is refused before the run begins.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PrepareError {
    /// The plan does not fit this lab or system.
    #[error("fault {id} of the plan makes no sense ({detail})")]
    Plan { id: u32, detail: String },
    /// The system lacks a capability.
    #[error("{kind} cannot be had here: the system under test offers no {}", .missing.join(" and no "))]
    Missing {
        kind: &'static str,
        missing: Vec<&'static str>,
    },
    /// Two nodes behind one address cannot be cut from each other.
    #[error(
        "{first} and {second} have the same address {address}, so no partition can tell them apart"
    )]
    SharedAddress {
        first: String,
        second: String,
        address: IpAddr,
    },
    /// A node is not ours, or cannot be asked.
    #[error(transparent)]
    Node(#[from] TransportError),
    /// A node did not answer.
    #[error("{node} did not answer within {} s", PREPARE_LIMIT.as_secs())]
    Silent { node: String },
    /// A node cannot be cut.
    #[error("{node} cannot be partitioned ({detail}); it needs nftables and the right to use it")]
    NoNft { node: String, detail: String },
    /// A function cannot be watched.
    #[error("fault {id} of the plan cannot strike at {function}")]
    Function {
        id: u32,
        function: String,
        #[source]
        source: Box<PointError>,
    },
    #[error("{node} cannot be booted anew ({detail}); leave reboot out, or take other nodes")]
    NoReboot { node: String, detail: String },
    /// A node's guard does not answer.
    #[error("the guard of {node} cannot be told ({detail}); `harness lab heal --purge` removes it")]
    NoGuard { node: String, detail: String },
    /// The workload keeps its own account of the members.
    #[error(
        "{kind} joins what it wiped anew, and this workload changes the membership itself and would not know; choose another --workload, such as bank"
    )]
    WipeAmongChanges { kind: &'static str },
    /// What a fault waits for cannot be watched.
    #[error("fault {id} of the plan cannot wait for {what}")]
    Watch {
        id: u32,
        what: String,
        #[source]
        source: TransportError,
    },
    /// The node or its kernel lacks what the fault takes.
    #[error("{kind} cannot be had on {node}: {reason}{}", .mend.as_ref().map(|mend| format!("; {mend}")).unwrap_or_default())]
    NotOffered {
        kind: &'static str,
        node: String,
        reason: String,
        mend: Option<String>,
    },
    /// A fault of an earlier run is still there.
    #[error(
        "{node} has faults left from an earlier run (number {faults}); `harness lab heal` undoes them"
    )]
    FaultsLeft { node: String, faults: String },
    /// What a node has could not be found out.
    #[error("whether {kind} can be had on {node} could not be found out ({detail})")]
    Unasked {
        kind: &'static str,
        node: String,
        detail: String,
    },
    /// A partition of an earlier run is still there.
    #[error(
        "{node} has a table inet harness left from an earlier run; `harness lab heal` removes it"
    )]
    LeftOver { node: String },
}

impl PrepareError {
    /// Whether the request is unsupported here, as opposed to nodes that are unreachable or dirty.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Plan { .. }
            | Self::Missing { .. }
            | Self::NotOffered { .. }
            | Self::NoReboot { .. }
            | Self::WipeAmongChanges { .. } => true,
            Self::Function { source, .. } => source.is_refusal(),
            Self::Watch { source, .. } => matches!(source, TransportError::Refused { .. }),
            _ => false,
        }
    }
}
