//! Freezes the system's process with SIGSTOP.

use harness_lab::probe::ProbeSignal;

use crate::{
    cluster::action::Signal,
    fault::{AtFunction, Capability, Fault, Needs, OnProcess},
};

pub static FAULT: Fault = Fault {
    summary: "the system's process is frozen (SIGSTOP): it is there, holds its connections, and does nothing",
    evidence: "the process is in state T",
    heal: "it goes on (SIGCONT); seen when it is in another state",
    needs: Needs::system(&[Capability::Pause]),
    keeps_node_down: true,
    at_function: AtFunction::Signal(ProbeSignal::Stop),
    hatch: Some(2),
    ..Fault::new("pause", &OnProcess(&Signal(ProbeSignal::Stop)))
};
