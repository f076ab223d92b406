//! Why a plan is refused before the run.

use std::{net::IpAddr, time::Duration};

use harness_lab::{TransportError, patience::scaled};
use thiserror::Error;

use crate::points::PointError;

/// How long a node may take to answer before the run.
pub(crate) const PREPARE_LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PrepareError {
    /// The plan does not fit this lab or system.
    #[error("fault {id} of the plan is invalid ({detail})")]
    Plan { id: u32, detail: String },
    /// The system lacks a capability.
    #[error("{kind} is not supported here: the system under test offers no {}; leave the fault out, or choose another --system", .missing.join(" and no "))]
    Missing {
        kind: &'static str,
        missing: Vec<&'static str>,
    },
    #[error("{kind}/process={name}: {detail}")]
    Process {
        kind: &'static str,
        name: String,
        detail: String,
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
    /// A node is not ours, or is unreachable.
    #[error(transparent)]
    Node(#[from] TransportError),
    #[error("{node} did not answer within {} s", scaled(PREPARE_LIMIT).as_secs())]
    NoAnswer { node: String },
    /// A node cannot be cut.
    #[error("{node} cannot be partitioned ({detail}); it needs nftables and the right to use it")]
    NoNft { node: String, detail: String },
    /// A function cannot be watched.
    #[error("fault {id} of the plan cannot be injected at {function}")]
    Function {
        id: u32,
        function: String,
        #[source]
        source: Box<PointError>,
    },
    #[error("{node} cannot be rebooted ({detail}); leave reboot out, or use other nodes")]
    NoReboot { node: String, detail: String },
    #[error(
        "{kind} is not supported here: it needs virtual machines that the harness runs; give the run --provider qemu, or write `provider: qemu` in lab.yaml"
    )]
    NoMachines { kind: &'static str },
    /// A node's guard does not answer.
    #[error(
        "the guard of {node} cannot be reset ({detail}); `harness lab heal --purge` removes it"
    )]
    NoGuard { node: String, detail: String },
    /// The workload tracks the members itself and would miss the rejoin.
    #[error(
        "{kind} rejoins the wiped node, which conflicts with a workload that changes the membership; choose another --workload, such as bank"
    )]
    WipeAmongChanges { kind: &'static str },
    /// The fault's trigger cannot be watched.
    #[error("fault {id} of the plan cannot wait for {what}")]
    Watch {
        id: u32,
        what: String,
        #[source]
        source: TransportError,
    },
    /// The node or its kernel does not support the fault.
    #[error("{kind} is not supported on {node}: {reason}{}", .remedy.as_ref().map(|remedy| format!("; {remedy}")).unwrap_or_default())]
    NotOffered {
        kind: &'static str,
        node: String,
        reason: String,
        remedy: Option<String>,
    },
    /// A fault of an earlier run is still there.
    #[error(
        "{node} has faults left from an earlier run (number {faults}); `harness lab heal` undoes them"
    )]
    FaultsLeft { node: String, faults: String },
    /// The check for support failed.
    #[error("cannot check whether {node} supports {kind} ({detail})")]
    SupportUnknown {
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
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Plan { .. }
            | Self::Missing { .. }
            | Self::NotOffered { .. }
            | Self::NoReboot { .. }
            | Self::NoMachines { .. }
            | Self::WipeAmongChanges { .. } => true,
            Self::Function { source, .. } => source.is_refusal(),
            Self::Watch { source, .. } => matches!(source, TransportError::Refused { .. }),
            _ => false,
        }
    }
}
