//! The specification of a lab of provider `qemu`, and its validation.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::BuiltInSpec;
use crate::error::LabError;

const DEFAULT_MEMORY_MIB: u64 = 1024;
const MEMORY_MIB: RangeInclusive<u64> = 256..=65_536;
const CPUS: RangeInclusive<u32> = 1..=16;

/// A built-in lab of virtual machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QemuSpec {
    #[serde(flatten)]
    pub lab: BuiltInSpec,
    /// Of each machine.
    pub memory_mib: u64,
    /// Of each machine.
    pub cpus: u32,
}

impl QemuSpec {
    pub fn new(lab: BuiltInSpec) -> Self {
        Self {
            lab,
            memory_mib: DEFAULT_MEMORY_MIB,
            cpus: 1,
        }
    }

    pub(crate) fn check_memory(&self) -> Result<(), LabError> {
        if MEMORY_MIB.contains(&self.memory_mib) {
            return Ok(());
        }
        Err(LabError::Spec(format!(
            "machines with {} MiB of memory (each has {}MiB to {}GiB)",
            self.memory_mib,
            MEMORY_MIB.start(),
            MEMORY_MIB.end() >> 10
        )))
    }

    pub(crate) fn check_cpus(&self) -> Result<(), LabError> {
        if CPUS.contains(&self.cpus) {
            return Ok(());
        }
        Err(LabError::Spec(format!(
            "machines with {} processors (each has {} to {})",
            self.cpus,
            CPUS.start(),
            CPUS.end()
        )))
    }

    /// Whether such a lab can be made.
    pub fn check(&self) -> Result<(), LabError> {
        self.lab.check()?;
        self.check_memory()?;
        self.check_cpus()
    }
}
