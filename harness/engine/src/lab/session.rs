//! Setup and teardown shared by `run`, `sweep` and `trace --only`: signals, the lock, and the lab itself.

use std::{path::Path, time::Duration};

use harness_core::exit::Exit;
use harness_lab::{
    lab::{self, Lab, UpAction, UpOptions},
    provider::LabSpec,
    state::{RunLock, StateFolder},
};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    signals,
};
use serde::{Deserialize, Serialize};

use super::{bring_up, failure, lock, open_faults, runtime, slot, state, take_down, up_options};
use crate::{failure::Failure, observer};

/// How long an interrupted command waits for threads whose result it no longer needs, such as a wait for a boot.
const ABANDON_AFTER: Duration = Duration::from_secs(2);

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
    let (runtime, cancel) = (runtime()?, Cancel::new());
    let exit = runtime.block_on(async {
        let report = move |name, level| observer::note(on_signal(name, level));
        let _signals = signals::listen(cancel.clone(), report)
            .map_err(|error| Failure::because("signals cannot be caught", &error))?;
        work(&cancel).await
    });
    if cancel.is_raised() {
        runtime.shutdown_timeout(ABANDON_AFTER);
    }
    exit
}

/// Runs work on a locked, running lab without leftover faults. Call [`super::elevate_for`] first.
pub fn with_lab(
    request: &LabRequest<'_>,
    work: impl AsyncFnOnce(&StateFolder, &Lab, &Cancel) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    // The lock outlives the runtime, whose threads may still be starting nodes after a signal.
    let mut held = None;
    interruptible(request.on_signal, async |cancel| {
        let state = state()?;
        let lock = &*held.insert(lock(&state, request.command)?);
        let open = open_faults(&state);
        if let Some(fault) = open.iter().find(|fault| fault.blocks_a_run()) {
            return Err(Failure::usage(format!(
                "an earlier run left a fault that is not healed ({}); harness lab heal",
                fault.label
            )));
        }
        let spec = slot::relocated(request.spec)?;
        let options = UpOptions {
            on_demand: true,
            recreate: slot::current().is_some(),
            ..up_options(request.inventory)
        };
        let coming_up = async {
            let _turn = slot::turn_to_come_up(&spec, &state).await;
            let Some(larger) = larger_lab(&state, &spec, &options) else {
                return bring_up(&state, lock, &spec, &options).await;
            };
            let whole = bring_up(&state, lock, &larger, &options).await?;
            let part = whole.first_nodes(spec.node_names().len()).await;
            part.map_err(|error| failure(&error))
        };
        let up = tokio::select! {
            up = coming_up => up?,
            () = cancel.reached(CancelLevel::Stop) => return Ok(Exit::Interrupted),
        };
        if request.afterwards == Afterwards::Keep {
            lab::keep(&state, lock).map_err(|error| failure(&error))?;
        }
        let exit = work(&state, &up, cancel).await;
        up.close().await;
        if request.afterwards == Afterwards::Down {
            down_after_run(&state, lock, request.spec).await?;
        }
        exit
    })
}

/// The lab that is up, if it differs from `spec` only by having more nodes, and is to stay. The containers of a pool
/// stay because making them anew costs as much as a short run.
fn larger_lab(state: &StateFolder, spec: &LabSpec, options: &UpOptions) -> Option<LabSpec> {
    let record = state.read_lab().ok()??;
    let mut larger = spec.clone();
    let (count, _) = larger.made_mut()?;
    *count = record.nodes.len().max(*count);
    let is_kept = lab::next(&record, spec, options) == UpAction::Refuse;
    let is_pooled = slot::current().is_some() && matches!(spec, LabSpec::Lxc(_));
    ((is_kept || is_pooled) && record.spec.is_same_lab(&larger)).then_some(larger)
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
