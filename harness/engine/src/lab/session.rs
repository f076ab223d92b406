//! Setup and teardown shared by `run`, `sweep` and `trace --op`: signals, the lock, and the lab itself.

use std::path::Path;

use harness_core::exit::Exit;
use harness_lab::{
    lab::{self, Lab, UpOptions},
    provider::LabSpec,
    state::{RunLock, StateFolder},
};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    signals,
};
use serde::{Deserialize, Serialize};

use super::{block_on, bring_up, failure, lock, open_faults, state, take_down, up_options};
use crate::{failure::Failure, observer, pool::slots};

/// The message for a signal, by its name and the level that it raised.
type OnSignal = fn(&str, CancelLevel) -> &'static str;

pub struct LabRequest<'a> {
    /// Shown to other commands that find the lab locked.
    pub command: &'static str,
    pub spec: &'a LabSpec,
    /// The lab.yaml, if one was named.
    pub inventory: Option<&'a Path>,
    pub afterwards: Afterwards,
    pub on_signal: OnSignal,
}

/// The state in which the command leaves the lab.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Afterwards {
    /// It stays up; if this command made it, the next may replace it.
    #[default]
    Reuse,
    /// It stays up until `lab down`, and a run leaves its system running.
    Keep,
    Down,
}

/// Runs work that signals cancel.
pub fn interruptible(
    on_signal: OnSignal,
    work: impl AsyncFnOnce(&Cancel) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    slots::end_with_pool();
    block_on(async {
        let cancel = Cancel::new();
        let report = move |name, level| observer::note(on_signal(name, level));
        let _signals = signals::listen(cancel.clone(), report)
            .map_err(|error| Failure::because("signals cannot be caught", &error))?;
        work(&cancel).await
    })
}

/// Runs work on a locked, running lab without leftover faults. Call [`super::elevate_for`] first.
pub fn with_lab(
    request: &LabRequest<'_>,
    work: impl AsyncFnOnce(&StateFolder, &Lab, &Cancel) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    interruptible(request.on_signal, async |cancel| {
        let state = state()?;
        let lock = lock(&state, request.command)?;
        let open = open_faults(&state);
        if let Some(fault) = open.iter().find(|fault| fault.blocks_a_run()) {
            return Err(Failure::usage(format!(
                "an earlier run left a fault that is not healed ({}); harness lab heal",
                fault.label
            )));
        }
        let spec = slots::relocated(request.spec)?;
        let options = UpOptions {
            on_demand: true,
            recreate: slots::current().is_some(),
            ..up_options(request.inventory)
        };
        let coming_up = async {
            let _turn = slots::turn_to_come_up(&spec, &state).await;
            bring_up(&state, &lock, &spec, &options).await
        };
        let up = tokio::select! {
            up = coming_up => up?,
            () = cancel.reached(CancelLevel::Stop) => return Ok(Exit::Interrupted),
        };
        if request.afterwards == Afterwards::Keep {
            lab::keep(&state, &lock).map_err(|error| failure(&error))?;
        }
        let exit = work(&state, &up, cancel).await;
        up.close().await;
        if request.afterwards == Afterwards::Down {
            down_after_run(&state, &lock, request.spec).await?;
        }
        exit
    })
}

/// Takes the lab down, unless its machines would stay with an unhealed fault.
async fn down_after_run(
    state: &StateFolder,
    lock: &RunLock,
    spec: &LabSpec,
) -> Result<(), Failure> {
    if !spec.traits().makes_nodes
        && let Some(fault) = super::heal::unhealed_fault(state)?
    {
        observer::note(&format!(
            "harness: the lab stays up, because a fault is left on its machines ({fault}); harness lab heal, then harness lab down"
        ));
        return Ok(());
    }
    take_down(state, lock, false).await.map(drop)
}
