//! Nodes as virtual machines under QEMU: the lab's image on an overlay disk, Debian's kernel, sshd as process 1.
//!
//! Beside the files of [`built_in`], a node's folder has:
//!
//! ```text
//! disk.qcow2       all that the node writes
//! identity.tar     the delta, as a second disk that the first boot unpacks
//! arguments.json   of QEMU; rewritten by `up`, and used again when a fault's heal turns the machine on
//! qemu.pid, qemu.log
//! ```

mod accelerator;
mod arguments;
mod machine;

use std::{fs, path::Path, sync::Arc};

use async_trait::async_trait;

pub use self::accelerator::ACCELERATOR_VARIABLE;
pub(crate) use self::accelerator::Accelerator;
pub(super) use self::machine::VirtualMachine;
use self::{arguments::MachineConfig, machine::NodeMachine};
use super::{
    DownOutcome, LabError, LabProgress, LabRecord, NodeRecord, NodeStatus, ProgressFn, Provider,
    QemuSpec, Record, blocking, bridge,
    built_in::{self, DELTA, NodeSetup, PREPARED, StepReporter, node_label},
    identity,
};
use crate::{
    host::{self, QUICK_TIMEOUT},
    image::{BootFiles, BuildOptions, ImageStore},
    machine::{Machine, MachineState},
    patience,
    state::{self, StateFolder},
};

const QEMU: &str = "qemu-system-x86_64";
/// The programs that it needs beyond those of every built-in lab, with their purposes.
pub(crate) const TOOLS: [(&str, &str); 4] = [
    (QEMU, "runs virtual machines"),
    ("qemu-img", "makes their disks"),
    ("mkfs.ext4", "turns an image into a disk"),
    ("zstd", "unpacks their kernel"),
];
const DISK: &str = "disk.qcow2";
const IDENTITY: &str = "identity.tar";
/// Assumed for the first connections to emulated machines, before they can be measured.
const EMULATION_SLOWNESS: u32 = 4;

#[derive(Clone, Debug)]
pub(crate) struct QemuProvider {
    pub state: StateFolder,
    pub spec: QemuSpec,
    /// For the image with the kernel.
    pub build: BuildOptions,
}

/// Whether the controller's images can boot on the architecture that QEMU emulates.
pub(crate) fn check_architecture() -> Result<(), LabError> {
    match std::env::consts::ARCH {
        "x86_64" => Ok(()),
        other => Err(LabError::Spec(format!(
            "virtual machines on {other}: provider qemu needs an x86-64 controller"
        ))),
    }
}

impl QemuProvider {
    fn machine_of(&self, node: &NodeRecord) -> VirtualMachine {
        VirtualMachine::named(&self.state, &node_label(&self.spec.lab, &node.name))
    }

    fn boot_files(&self, image: &str, progress: &ProgressFn) -> Result<BootFiles, LabError> {
        let store = ImageStore::new(&self.state);
        let mut report =
            |step: &crate::image::BuildProgress| progress(&LabProgress::Image(step.clone()));
        Ok(store.boot_files(&store.get(image)?, &self.build, &mut report)?)
    }

    /// Starts or thaws a node unless it runs, and waits for its SSH server.
    fn start(
        &self,
        boot: &BootFiles,
        accelerator: &Accelerator,
        setup: &NodeSetup,
        node: &NodeRecord,
        step: StepReporter<'_>,
    ) -> Result<(), LabError> {
        let machine = self.machine_of(node);
        let config = MachineConfig {
            spec: &self.spec,
            accelerator,
            kernel: &boot.kernel,
            folder: &machine.folder,
            tap: &machine.name,
            address: built_in::ipv4(node)?,
        };
        let arguments = config.arguments();
        machine.kill_unless_started_with(&arguments)?;
        if machine.state() == MachineState::Off {
            // An overlay is valid only on the very disk that it was made for.
            let prepared = machine.folder.join(PREPARED);
            if fs::read_to_string(&prepared).ok().as_ref() != Some(&boot.id) {
                setup.write_identity(node)?;
                make_disks(&machine.folder, &boot.disk)?;
                state::write_atomic(&prepared, 0o644, boot.id.as_bytes())?;
                step("prepared");
            }
            machine.configure(arguments)?;
        }
        bridge::attach_tap(&self.spec.lab.bridge, &machine.name)?;
        machine.start()?;
        step("started");
        machine.wait_for_answer(node)
    }
}

fn make_disks(folder: &Path, base: &Path) -> Result<(), LabError> {
    let timeout = patience::scaled(QUICK_TIMEOUT);
    let [base, disk, delta, identity] = [
        base,
        &folder.join(DISK),
        &folder.join(DELTA),
        &folder.join(IDENTITY),
    ]
    .map(|path| path.display().to_string());
    host::run(
        "qemu-img",
        &[
            "create", "-q", "-f", "qcow2", "-F", "raw", "-b", &base, &disk,
        ],
        timeout,
    )?;
    host::run("tar", &["-c", "-f", &identity, "-C", &delta, "."], timeout)?;
    Ok(())
}

#[async_trait]
impl Provider for QemuProvider {
    fn plan_nodes(&self) -> Vec<NodeRecord> {
        identity::plan_nodes(&self.state, self.spec.lab.nodes, self.spec.lab.subnet, None)
    }

    fn machine(&self, node: &NodeRecord) -> Option<Arc<dyn Machine>> {
        Some(Arc::new(NodeMachine {
            machine: self.machine_of(node),
            node: node.clone(),
        }))
    }

    async fn up(
        &self,
        lab: &mut LabRecord,
        record: &Record<'_>,
        progress: &ProgressFn,
    ) -> Result<(), LabError> {
        check_architecture()?;
        for (tool, _) in TOOLS {
            host::command(tool)?;
        }
        let (this, report) = (self.clone(), progress.clone());
        let image = lab.image.clone().unwrap_or_default();
        let (boot, accelerator) = blocking(move || {
            let boot = this.boot_files(&image, &report)?;
            let accelerator =
                Accelerator::chosen()?.unwrap_or_else(|| Accelerator::find(Some(&boot.kernel)));
            Ok((boot, accelerator))
        })
        .await?;
        if accelerator != Accelerator::Kvm {
            patience::note_slowness(EMULATION_SLOWNESS);
        }
        lab.note = Some(format!("machines run under {accelerator}"));
        record(lab)?;
        let this = self.clone();
        let start = move |setup: &NodeSetup, node: &NodeRecord, step: StepReporter<'_>| {
            this.start(&boot, &accelerator, setup, node, step)
        };
        built_in::up(&self.state, &self.spec.lab, lab, progress, start).await
    }

    async fn down(&self, _lab: &LabRecord, _forget: bool) -> Result<DownOutcome, LabError> {
        built_in::down(&self.state, &self.spec.lab).await
    }

    async fn status(&self, lab: &LabRecord) -> Result<Vec<NodeStatus>, LabError> {
        let this = self.clone();
        built_in::status(lab, move |node| {
            Ok(match this.machine_of(node).state() {
                MachineState::Running => None,
                MachineState::Frozen => Some("its machine is frozen"),
                MachineState::Off => Some("its machine is off"),
            })
        })
        .await
    }
}
