//! Sends SIGKILL to the system's process.

use harness_lab::probe::ProbeSignal;

use crate::{
    cluster::action::Signal,
    fault::{
        AtFunction, Capability, ExitAfterFault, Fault, FaultNeeds, OnProcess, options::PROCESS,
    },
};

pub static FAULT: Fault = Fault {
    summary: "kills the system's process (SIGKILL)",
    evidence: "the process is gone, ended by signal 9",
    heal: "starts the system; confirmed when its process runs",
    options: &[PROCESS],
    needs: FaultNeeds::system(&[Capability::Kill, Capability::Start]),
    keeps_node_down: true,
    explains_exit: ExitAfterFault::killed_before_healed,
    at_function: AtFunction::Signal(ProbeSignal::Kill),
    hatch: Some(1),
    ..Fault::new("kill", &OnProcess(&Signal(ProbeSignal::Kill)))
};
