//! The lab of a command: choosing it, bringing it up, healing it and taking it down.

mod choice;
pub mod heal;
mod session;
pub(crate) mod slot;

use std::{path::Path, sync::Arc};

use harness_core::fault;
use harness_lab::{
    TransportError,
    image::{BuildOptions, ImageError},
    lab::{self, Lab, UpAction, UpOptions},
    provider::{DownOutcome, LabError, LabPhase, LabSpec, ProgressFn},
    state::{RunLock, StateFolder},
};
use harness_workloads::systems::catalog;

pub(crate) use self::choice::{pin_image, pinned_lab, spec_for, with_image_of};
use crate::{
    elevate,
    failure::{Failure, chain},
    observer,
};
pub use choice::{
    LabChoice, complete, default_suite, is_built_in_file, own_builds, provider, recipe,
    spec_to_inspect, spec_with, spec_with_only,
};
pub(crate) use choice::{moved, spec_of_options, without_image};
pub use session::{Afterwards, LabRequest, interruptible, with_lab};

/// Options for bringing a lab up, with the mirror from the environment. `inventory` is the lab.yaml, if any.
pub fn up_options(inventory: Option<&Path>) -> UpOptions {
    let mirror = std::env::var("HARNESS_MIRROR").ok();
    UpOptions {
        build: BuildOptions {
            mirror: mirror.filter(|mirror| !mirror.is_empty()),
            catalog: catalog(),
        },
        inventory: inventory.map(Path::to_owned),
        ..UpOptions::default()
    }
}

pub fn elevate_for(spec: &LabSpec) -> Result<(), Failure> {
    if spec.traits().makes_nodes {
        return elevate::require_root("managing the lab's containers");
    }
    Ok(())
}

/// Opens the state folder. An unusable folder is a configuration error.
pub fn state() -> Result<StateFolder, Failure> {
    StateFolder::from_environment().map_err(Failure::usage_of)
}

/// Becomes root if the recorded lab needs it or the record is unreadable.
pub fn elevate_to_read() -> Result<(), Failure> {
    match StateFolder::locate_from_environment().map(|state| state.read_lab()) {
        Ok(Ok(None)) => Ok(()),
        Ok(Ok(Some(record))) => elevate_for(&record.spec),
        Ok(Err(_)) | Err(_) => elevate::require_root("the state folder of the lab"),
    }
}

/// Becomes root unless the recorded lab works without it. Without a record, leftovers may still need root.
pub fn elevate_to_change() -> Result<(), Failure> {
    match StateFolder::locate_from_environment().map(|state| state.read_lab()) {
        Ok(Ok(Some(record))) => elevate_for(&record.spec),
        _ => elevate::require_root("managing the lab's containers"),
    }
}

/// Locks the lab. The error names the current holder.
pub fn lock(state: &StateFolder, purpose: &str) -> Result<RunLock, Failure> {
    state.lock(purpose).map_err(Failure::usage_of)
}

/// Maps configuration errors to exit code 254 and all others to 255.
pub fn failure(error: &LabError) -> Failure {
    match error {
        LabError::Different { .. }
        | LabError::NoLab
        | LabError::Image(
            ImageError::OwnBuild(_) | ImageError::Product(_) | ImageError::Version { .. },
        )
        | LabError::Spec(_)
        | LabError::Subnet(_)
        | LabError::Collision { .. }
        | LabError::Firewall { .. }
        | LabError::NotAdopted { .. }
        | LabError::OtherLab { .. }
        | LabError::Lacks { .. }
        | LabError::SameMachine { .. }
        | LabError::Transport(
            TransportError::Authentication { .. } | TransportError::HostKey { .. },
        ) => Failure::usage(chain(error)),
        _ => Failure::harness(chain(error)),
    }
}

/// Brings the lab up, replacing another lab if necessary.
pub async fn bring_up(
    state: &StateFolder,
    lock: &RunLock,
    spec: &LabSpec,
    options: &UpOptions,
) -> Result<Lab, Failure> {
    let spec = &pinned_lab(spec)?;
    let progress: ProgressFn = Arc::new(|step| observer::get().lab_step(step));
    let made = async {
        remove_replaced_lab(state, lock, spec, options, &progress).await?;
        lab::up(state, lock, spec, options, &progress)
            .await
            .map_err(|error| failure(&error))
    };
    let made = made.await;
    observer::clear();
    if let Some(note) = made.as_ref().ok().and_then(|lab| lab.record.note.as_ref()) {
        observer::note(&format!("lab: {note}"));
    }
    if let Some(times) = made.as_ref().ok().and_then(|lab| lab.record.slowness) {
        observer::note(&format!(
            "the lab is slow: the harness waits {times} times as long for its own steps"
        ));
    }
    made
}

/// Takes down a recorded lab that must be replaced. Refuses if it has an unhealed fault.
async fn remove_replaced_lab(
    state: &StateFolder,
    lock: &RunLock,
    spec: &LabSpec,
    options: &UpOptions,
    progress: &ProgressFn,
) -> Result<(), Failure> {
    let record = state.read_lab().map_err(|error| failure(&error.into()))?;
    let Some(record) = record.filter(|it| lab::next(it, spec, options) == UpAction::Replace) else {
        return Ok(());
    };
    // Removing nodes also removes their faults, but discarding that state requires `--recreate`.
    let discards_faults = options.recreate && record.spec.traits().makes_nodes;
    if !discards_faults && let Some(fault) = heal::unhealed_fault(state)? {
        return Err(Failure::usage(format!(
            "the lab that is up ({}) must be replaced, but a fault is left on it ({fault}) (remedy: harness lab heal, then this command again)",
            record.spec.summary()
        )));
    }
    lab::make_image(state, spec, options, progress)
        .await
        .map_err(|error| failure(&error))?;
    let was = match record.phase {
        LabPhase::Up => "the lab that was up",
        LabPhase::ComingUp => "a lab that never came up",
        LabPhase::GoingDown => "a lab that was going down",
    };
    observer::note(&format!(
        "lab: {} in place of {was}, {}",
        spec.summary(),
        record.spec.summary()
    ));
    take_down(state, lock, false).await.map(drop)
}

/// Takes the lab down, deletes its ledgers, and reports what could not be removed.
pub async fn take_down(
    state: &StateFolder,
    lock: &RunLock,
    forget: bool,
) -> Result<DownOutcome, Failure> {
    let gone = lab::take_down(state, lock, forget)
        .await
        .map_err(|error| failure(&error))?;
    heal::forget_ledgers(state)?;
    for what in &gone.left {
        observer::note(&format!("left as it is: {what}"));
    }
    Ok(gone)
}

/// Unhealed faults in the active ledger.
pub fn open_faults(state: &StateFolder) -> Vec<fault::FaultRecord> {
    let Ok(Some(path)) = state.active_ledger() else {
        return Vec::new();
    };
    let mut records = harness_run::load::load_faults(&path, &mut Vec::new()).unwrap_or_default();
    records.retain(fault::FaultRecord::needs_heal);
    records
}

/// A run of a pool gets one thread. The other runs use the other processors, and waking a second thread for each answer
/// of a node would cost more than handling it.
pub fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let mut builder = if harness_lab::provider::lxc::is_pooled() {
        tokio::runtime::Builder::new_current_thread()
    } else {
        tokio::runtime::Builder::new_multi_thread()
    };
    builder
        .enable_all()
        .build()
        .map_err(|error| Failure::because("the runtime cannot be started", &error))
}

pub fn block_on<T>(future: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    runtime()?.block_on(future)
}
