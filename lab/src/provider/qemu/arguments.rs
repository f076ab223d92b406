//! QEMU's command line. Pure.

use std::{net::Ipv4Addr, path::Path};

use super::{
    Accelerator, DISK, IDENTITY,
    machine::{LOG_FILE, PID_FILE},
};
use crate::{
    image::MACHINE_INIT,
    provider::{QemuSpec, built_in::CONSOLE_LOG, identity::hardware_address},
};

const KERNEL_OPTIONS: &[&str] = &[
    // The kernel has the drivers for NVMe and ext4 built in, so it needs no initrd.
    "root=/dev/nvme0n1 rw devtmpfs.mount=1 console=ttyS0 quiet",
    // A machine that was frozen must neither distrust its clock nor report a lockup.
    "tsc=reliable no_timer_check nowatchdog",
    // Under emulation, the self-tests of cryptography take seconds.
    "cryptomgr.notests initcall_blacklist=jent_mod_init",
    // The emulator reuses translated code only at the same address: programs start four times as fast.
    "norandmaps mitigations=off init_on_alloc=0",
];
/// ACPI takes seconds too, but the kernel finds further processors in no other way. Without it, the kernel must be
/// given a timer to calibrate its clock with, or it would count ticks, which get lost.
const ONE_PROCESSOR: &str = " acpi=off pmtmr=0x608";

pub(super) struct MachineConfig<'a> {
    pub spec: &'a QemuSpec,
    pub accelerator: &'a Accelerator,
    pub kernel: &'a Path,
    /// The node's folder.
    pub folder: &'a Path,
    /// Its interface on the controller.
    pub tap: &'a str,
    pub address: Ipv4Addr,
}

impl MachineConfig<'_> {
    pub(super) fn arguments(&self) -> Vec<String> {
        let file = |name: &str| self.folder.join(name).display().to_string();
        // In a list of properties, a comma is written twice.
        let property = |name: &str| file(name).replace(',', ",,");
        // The kernel passes an option that it does not know to init, as a variable.
        let command_line = format!(
            "{}{} init={MACHINE_INIT} harness_address={}/{}",
            KERNEL_OPTIONS.join(" "),
            if self.spec.cpus == 1 {
                ONE_PROCESSOR
            } else {
                ""
            },
            self.address,
            self.spec.lab.subnet.prefix_bits()
        );
        let options = [
            ("-name", self.tap.to_owned()),
            ("-m", self.spec.memory_mib.to_string()),
            ("-smp", self.spec.cpus.to_string()),
            ("-display", "none".to_owned()),
            ("-kernel", self.kernel.display().to_string()),
            ("-append", command_line),
            // A flush reaches the controller's page cache, which survives the end of QEMU.
            (
                "-drive",
                format!(
                    "file={},format=qcow2,if=none,id=root,cache=unsafe",
                    property(DISK)
                ),
            ),
            // QEMU's NVMe ignores "force unit access". With a write cache, the overlay's mapping of such a write
            // would stay in QEMU's memory, and a power cut would lose synced data.
            (
                "-device",
                "nvme,serial=harness,drive=root,write-cache=off".to_owned(),
            ),
            (
                "-drive",
                format!(
                    "file={},format=raw,if=virtio,readonly=on",
                    property(IDENTITY)
                ),
            ),
            (
                "-netdev",
                format!("tap,id=lab,ifname={},script=no,downscript=no", self.tap),
            ),
            (
                "-device",
                format!(
                    "virtio-net-pci,netdev=lab,romfile=,mac={}",
                    hardware_address(self.address)
                ),
            ),
            ("-device", "virtio-rng-pci".to_owned()),
            (
                "-chardev",
                format!("file,id=console,append=on,path={}", property(CONSOLE_LOG)),
            ),
            ("-serial", "chardev:console".to_owned()),
            // QEMU 7 discards a daemon's errors unless some item is logged. This item prints nothing.
            ("-d", "page".to_owned()),
            ("-D", file(LOG_FILE)),
            ("-pidfile", file(PID_FILE)),
        ];
        let switches = self
            .accelerator
            .arguments()
            .into_iter()
            .chain(["-nodefaults", "-daemonize"]);
        let options = options
            .into_iter()
            .flat_map(|(flag, value)| [flag.to_owned(), value]);
        switches.map(str::to_owned).chain(options).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::BuiltInSpec;

    #[test]
    fn a_machine_gets_its_address_its_accelerator_and_paths_with_commas() {
        let spec = QemuSpec::new(BuiltInSpec::default());
        let line = |accelerator| {
            let config = MachineConfig {
                spec: &spec,
                accelerator: &accelerator,
                kernel: Path::new("/i/vmlinux"),
                folder: Path::new("/a,b/harness0-n1"),
                tap: "harness0-n1",
                address: Ipv4Addr::new(10, 83, 0, 11),
            };
            config.arguments().join(" ")
        };
        let with_kvm = line(Accelerator::Kvm);
        for part in [
            "-accel kvm -cpu host",
            "harness_address=10.83.0.11/24",
            "mac=02:68:0a:53:00:0b",
            "file=/a,,b/harness0-n1/disk.qcow2,",
            "drive=root,write-cache=off",
            "-pidfile /a,b/harness0-n1/qemu.pid",
        ] {
            assert!(with_kvm.contains(part), "{part} in {with_kvm}");
        }
        assert!(line(Accelerator::Emulation(String::new())).starts_with("-accel tcg"));
    }
}
