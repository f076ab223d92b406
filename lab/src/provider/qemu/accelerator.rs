//! Chooses between KVM and software emulation by a trial start: `/dev/kvm` can exist and not work.

use std::{fmt, fs::OpenOptions, time::Duration};

use super::QEMU;
use crate::{host, remedy};

const KVM_DEVICE: &str = "/dev/kvm";
const TRIAL_TIMEOUT: Duration = Duration::from_secs(10);
const KVM: [&str; 4] = ["-accel", "kvm", "-cpu", "host"];
/// Emulating a newer processor's instructions is slower than doing without them.
const EMULATION: [&str; 4] = ["-accel", "tcg", "-cpu", "qemu64"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Accelerator {
    Kvm,
    /// With the reason why KVM is not used.
    Emulation(String),
}

impl Accelerator {
    pub(crate) fn find() -> Self {
        let device = OpenOptions::new().read(true).write(true).open(KVM_DEVICE);
        let tried = device
            .map_err(|error| format!("{KVM_DEVICE}: {error}"))
            .and_then(|_| trial(KVM).map_err(|error| remedy::chain(&error)));
        tried.map_or_else(Self::Emulation, |()| Self::Kvm)
    }

    /// Whether a machine can run this way.
    pub(crate) fn check(&self) -> Result<(), host::HostError> {
        trial(self.arguments())
    }

    pub(super) fn arguments(&self) -> [&'static str; 4] {
        match self {
            Self::Kvm => KVM,
            Self::Emulation(_) => EMULATION,
        }
    }
}

/// Runs the firmware, which finds nothing to boot and resets the machine. That ends QEMU.
fn trial(accelerator: [&str; 4]) -> Result<(), host::HostError> {
    let rest = [
        "-nodefaults",
        "-display",
        "none",
        "-no-reboot",
        "-boot",
        "reboot-timeout=0",
    ];
    host::run(QEMU, &[&accelerator[..], &rest].concat(), TRIAL_TIMEOUT).map(drop)
}

impl fmt::Display for Accelerator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kvm => f.write_str("KVM"),
            Self::Emulation(why) => write!(
                f,
                "software emulation, because KVM does not work here ({why})"
            ),
        }
    }
}
