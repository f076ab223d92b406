//! Shuts the system down gracefully.

use async_trait::async_trait;

use crate::{
    cluster::action::{Applied, HeldState, Holds, LockedProcess, ProcessAction, Simultaneity},
    fault::{
        AtFunction, Capability, ExitAfterFault, Fault, FaultNeeds, OnProcess, options::PROCESS,
    },
};

pub static FAULT: Fault = Fault {
    summary: "stops the system gracefully (SIGTERM)",
    evidence: "the process is gone, with its exit code",
    heal: "starts the system; confirmed when its process runs",
    options: &[PROCESS],
    needs: FaultNeeds::system(&[Capability::Stop, Capability::Start]),
    keeps_node_down: true,
    explains_exit,
    at_function: AtFunction::Refused(
        "a process that is frozen there does not react when asked to stop",
    ),
    hatch: Some(3),
    ..Fault::new("stop", &OnProcess(&StopAction))
};

/// SIGTERM ends a process that has no handler yet, and the heal kills one that does not stop. A
/// process that fails after the heal started it is not explained.
pub(super) fn explains_exit(exit: &ExitAfterFault) -> bool {
    let failed_later = exit.code.is_some_and(|code| code != 0) && !exit.before_healed;
    let stopped = exit.code.is_some() || exit.by_sigkill || exit.by_sigterm;
    // A stop that had to wait for another fault on the node is killed later than a shutdown may take.
    (stopped && !failed_later && exit.during_shutdown) || exit.killed_before_healed()
}

struct StopAction;

#[async_trait]
impl ProcessAction for StopAction {
    fn simultaneity(&self) -> Simultaneity {
        Simultaneity::ByCommand
    }

    fn claim(&self, holds: &mut Holds, fault: u32) -> Option<Applied> {
        let settled = holds
            .already_down(fault)
            .map(Applied::Already)
            .or_else(|| refuse_frozen(holds, fault));
        holds.down.insert(fault);
        settled
    }

    async fn apply(&self, process: &mut LockedProcess<'_>) -> Applied {
        let stopped = process.stop().await;
        process.conclude(self.state(), stopped)
    }
}

/// A frozen process would act on SIGTERM when it resumes, perhaps after our heal found it running.
pub(super) fn refuse_frozen(holds: &Holds, fault: u32) -> Option<Applied> {
    let other = holds.overlapping(HeldState::Frozen, fault)?;
    Some(Applied::Failed(format!(
        "is paused by fault {other}, and a process in state T does not act upon SIGTERM"
    )))
}
