//! What provider `qemu` needs of the controller.

use std::path::Path;

use super::{Check, CheckStatus, host_checks::check_tool, worst};
use crate::{
    host,
    image::ImageStore,
    provider::{
        QemuSpec,
        qemu::{Accelerator, TOOLS, check_architecture},
    },
    remedy,
    state::StateFolder,
};

const TUN_DEVICE: &str = "/dev/net/tun";

pub(super) fn all(spec: &QemuSpec, state: &StateFolder) -> Vec<Check> {
    if let Err(error) = check_architecture() {
        return vec![Check::fail(
            "architecture",
            error.to_string(),
            "use provider lxc",
        )];
    }
    let mut checks = Vec::from(TOOLS.map(|(tool, why)| check_tool(tool, why, true)));
    if worst(&checks) == CheckStatus::Pass {
        checks.push(accelerator(
            ImageStore::new(state).cached_kernel().as_deref(),
        ));
    }
    checks.extend([tap(), memory(spec)]);
    checks
}

fn accelerator(kernel: Option<&Path>) -> Check {
    const NAME: &str = "virtualization";
    let found = match Accelerator::chosen() {
        Ok(chosen) => chosen.unwrap_or_else(|| Accelerator::find(kernel)),
        Err(error) => {
            let (detail, remedy) = remedy::split(&error);
            return Check::fail(NAME, detail, remedy.unwrap_or_default());
        }
    };
    match (found.check(kernel), &found) {
        (Err(error), Accelerator::Kvm) => Check::fail(
            NAME,
            remedy::chain(&error),
            "set HARNESS_ACCELERATOR=emulation",
        ),
        (Err(error), _) => Check::fail(
            NAME,
            remedy::chain(&error),
            "apt-get install --reinstall qemu-system-x86 seabios",
        ),
        (Ok(()), Accelerator::Kvm) if kernel.is_none() => Check::pass(
            NAME,
            "KVM runs the firmware; the first lab tries whether it boots Linux",
        ),
        (Ok(()), Accelerator::Kvm) => Check::pass(NAME, "KVM works"),
        (Ok(()), Accelerator::Emulation(_)) => Check::warn(
            NAME,
            format!("{found}; nodes are about ten times as slow"),
            "run doctor as root; if that changes nothing, enable virtualization in the firmware or the outer hypervisor",
        ),
    }
}

fn tap() -> Check {
    const NAME: &str = "tap devices";
    if Path::new(TUN_DEVICE).exists() {
        return Check::pass(NAME, TUN_DEVICE);
    }
    Check::fail(NAME, format!("there is no {TUN_DEVICE}"), "modprobe tun")
}

fn memory(spec: &QemuSpec) -> Check {
    const NAME: &str = "memory of the machines";
    let detail = format!("{} with up to {} MiB each", spec.lab.nodes, spec.memory_mib);
    let needed_mib = spec.memory_mib * spec.lab.nodes as u64;
    match host::memory_bytes("MemAvailable").map(|bytes| bytes >> 20) {
        Some(free_mib) if free_mib < needed_mib => Check::warn(
            NAME,
            format!("{detail}, and {free_mib} MiB are available"),
            "use fewer --nodes, or less `memory` in lab.yaml",
        ),
        _ => Check::pass(NAME, detail),
    }
}
