//! Freezes the system's process with SIGSTOP.

use harness_lab::probe::ProbeSignal;

use crate::{
    cluster::action::Signal,
    fault::{AtFunction, Capability, Fault, FaultNeeds, OnProcess, options::PROCESS},
};

pub static FAULT: Fault = Fault {
    summary: "freezes the system's process (SIGSTOP); its connections stay open",
    evidence: "the process is in state T",
    heal: "resumes the process (SIGCONT); confirmed when it has left state T",
    options: &[PROCESS],
    needs: FaultNeeds::system(&[Capability::Pause]),
    keeps_node_down: true,
    at_function: AtFunction::Signal(ProbeSignal::Stop),
    hatch: Some(2),
    ..Fault::new("pause", &OnProcess(&Signal(ProbeSignal::Stop)))
};
