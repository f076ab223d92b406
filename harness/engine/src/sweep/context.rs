//! What all cells of a sweep share, and why a sweep cannot continue.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_capabilities::CapabilityError;
use harness_core::exit::Exit;
use harness_lab::{
    TransportError,
    lab::Lab,
    probe::ProbeError,
    provider::{LabRecord, LabSpec},
};
use harness_nemesis::points::{PointError, Programs};
use harness_run::{cancel::Cancel, conduct::ConductError, load::LoadError, store::StoreError};
use harness_workloads::systems::{System, SystemError};
use thiserror::Error;

use super::{JournalError, SweepPlan, SweepRequest};
use crate::failure::{Failure, chain};

pub(super) struct SweepContext {
    pub request: SweepRequest,
    pub plan: SweepPlan,
    /// The lab on which `harness run` repeats a point.
    pub lab_of_point: LabSpec,
    pub record: LabRecord,
    /// Runs of points go to `runs` below it.
    pub folder: PathBuf,
    /// Programs of the nodes, read once.
    pub programs: Arc<Programs>,
    pub cancel: Cancel,
}

impl SweepContext {
    pub fn new(
        request: SweepRequest,
        plan: SweepPlan,
        spec: &LabSpec,
        up: &Lab,
        folder: &Path,
        cancel: &Cancel,
    ) -> Self {
        let mut lab_of_point = spec.clone();
        // A file fixes the size of its lab. The built-in lab needs only the nodes of one cluster.
        let is_resizable = spec.built_in().is_some() && request.lab.lab.is_none();
        if is_resizable && let Some((nodes, _)) = lab_of_point.made_mut() {
            *nodes = plan.nodes_per_cluster();
        }
        Self {
            request,
            plan,
            lab_of_point,
            record: up.record.clone(),
            folder: folder.to_owned(),
            programs: Arc::default(),
            cancel: cancel.clone(),
        }
    }

    pub fn check_cancelled(&self) -> Result<(), SweepError> {
        if self.cancel.is_raised() {
            return Err(SweepError::Interrupted);
        }
        Ok(())
    }
}

/// The sweep cannot continue. Implies nothing about the system's consistency.
#[derive(Debug, Error)]
pub(super) enum SweepError {
    /// The system or the lab does not support this sweep.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Failure(#[from] Failure),
    #[error(transparent)]
    Capability(#[from] CapabilityError),
    #[error("a fresh cluster cannot be prepared")]
    System(#[from] SystemError),
    /// Functions cannot be watched.
    #[error(transparent)]
    Point(#[from] PointError),
    #[error("the trace was lost: {0}")]
    Probe(#[from] ProbeError),
    #[error("the run of a point failed")]
    Conduct(#[from] ConductError),
    #[error("the run of a point cannot be read")]
    Load(#[from] LoadError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The active ledger is malformed or has faults that cannot be healed.
    #[error("{}: {detail}", path.display())]
    Ledger { path: PathBuf, detail: String },
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error("a task of the harness panicked")]
    Panicked(#[from] tokio::task::JoinError),
    #[error("interrupted")]
    Interrupted,
}

impl SweepError {
    pub fn into_exit(self) -> Result<Exit, Failure> {
        match self {
            Self::Interrupted => Ok(Exit::Interrupted),
            Self::Failure(failure) => Err(failure),
            Self::Refused(message) => Err(Failure::usage(message)),
            Self::Point(error) if error.is_refusal() => Err(Failure::usage(chain(&error))),
            error => Err(Failure::harness(chain(&error))),
        }
    }
}

/// Unwraps a capability that a sweep requires, or reports that the system lacks it.
pub(super) fn needed<T>(
    what: &str,
    system: &dyn System,
    handle: Option<T>,
) -> Result<T, SweepError> {
    handle.ok_or_else(|| {
        SweepError::Refused(format!(
            "system: {} offers no {what}, which a sweep needs; choose another --system",
            system.name()
        ))
    })
}
