//! The machine under a node, for faults from outside. Only some providers have one.

use async_trait::async_trait;

use crate::error::LabError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineState {
    Running,
    Frozen,
    Off,
}

/// Every call is idempotent, and works whether or not the node answers.
#[async_trait]
pub trait Machine: Send + Sync {
    fn state(&self) -> MachineState;

    /// Halts its processors and devices. Does not wait, so that several machines can be halted at one instant.
    /// Fails if it is off.
    fn freeze(&self) -> Result<(), LabError>;

    /// Cuts its power, and waits until it is off. What the node has not written to its disk is lost.
    async fn power_off(&self) -> Result<(), LabError>;

    /// Turns it on or thaws it, and waits until its SSH server answers.
    async fn run(&self) -> Result<(), LabError>;
}
