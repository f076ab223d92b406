//! Starts, halts and destroys the QEMU process of one node.
//!
//! SIGKILL is a power cut: the guest's page cache is lost, and what it had flushed stays. SIGSTOP freezes the
//! machine, and its clocks jump to the right time when it continues.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::{QEMU, accelerator::is_internal_error};
use crate::{
    host::{self, QUICK_TIMEOUT},
    machine::{Machine, MachineState},
    patience::scaled,
    provider::{LabError, NodeRecord, answer::MACHINE_START_TIMEOUT, blocking, built_in, process},
    remedy,
    state::{self, StateFolder},
};

pub(super) const PID_FILE: &str = "qemu.pid";
pub(super) const LOG_FILE: &str = "qemu.log";
/// Written before the node's interface or process exists.
const ARGUMENTS_FILE: &str = "arguments.json";
/// How long a killed QEMU may take to be gone.
const END_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(5);

#[derive(Serialize, Deserialize)]
struct StoredArguments {
    format_version: u32,
    arguments: Vec<String>,
}

/// One virtual machine, running or not.
#[derive(Clone, Debug)]
pub(in crate::provider) struct VirtualMachine {
    /// Also the name of its interface on the controller.
    pub name: String,
    pub folder: PathBuf,
}

impl VirtualMachine {
    pub fn named(state: &StateFolder, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            folder: state.nodes().join(name),
        }
    }

    /// Whether the folder is that of a virtual machine.
    pub fn exists(&self) -> bool {
        self.folder.join(ARGUMENTS_FILE).exists()
    }

    fn arguments(&self) -> Result<Option<Vec<String>>, LabError> {
        let stored: Option<StoredArguments> = state::read_json(&self.folder.join(ARGUMENTS_FILE))?;
        Ok(stored.map(|stored| stored.arguments))
    }

    /// Turns it off if it was started in another way: with another accelerator, or by a release whose disks lose data.
    pub(super) fn kill_unless_started_with(&self, arguments: &[String]) -> Result<(), LabError> {
        match self.arguments() {
            Ok(Some(stored)) if stored == arguments => Ok(()),
            _ => self.kill(),
        }
    }

    pub(super) fn configure(&self, arguments: Vec<String>) -> Result<(), LabError> {
        let stored = StoredArguments {
            format_version: state::STATE_FORMAT_VERSION,
            arguments,
        };
        Ok(state::write_json(
            &self.folder.join(ARGUMENTS_FILE),
            &stored,
        )?)
    }

    /// The pid may have been reused, so the process must name the pid file.
    fn pid(&self) -> Option<u32> {
        let path = self.folder.join(PID_FILE);
        let pid: u32 = fs::read_to_string(&path).ok()?.trim().parse().ok()?;
        let command = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let mut words = command.split(|byte| *byte == 0);
        words
            .any(|word| word == path.as_os_str().as_encoded_bytes())
            .then_some(pid)
    }

    pub(super) fn state(&self) -> MachineState {
        match self.pid() {
            None => MachineState::Off,
            Some(pid) if process::is_stopped(pid) => MachineState::Frozen,
            Some(_) => MachineState::Running,
        }
    }

    /// Turns it on, or thaws it.
    pub(super) fn start(&self) -> Result<(), LabError> {
        if self
            .pid()
            .and_then(|pid| process::send(pid, Signal::CONT))
            .is_some()
        {
            return Ok(());
        }
        state::remove_file(&self.folder.join(LOG_FILE))?;
        let started = host::run(
            QEMU,
            &self.arguments()?.ok_or(LabError::NoLab)?,
            scaled(QUICK_TIMEOUT),
        );
        started.map(drop).map_err(|error| LabError::Start {
            node: self.name.clone(),
            detail: match error {
                host::HostError::Failed { detail, .. } => detail,
                other => remedy::chain(&other),
            },
        })
    }

    pub(super) fn wait_for_answer(&self, node: &NodeRecord) -> Result<(), LabError> {
        let may_answer = || self.pid().is_some() && self.internal_error().is_none();
        let answered =
            built_in::wait_for_answer(node, &self.folder, MACHINE_START_TIMEOUT, may_answer);
        let Some(detail) = self.internal_error() else {
            return answered;
        };
        self.kill()?;
        Err(LabError::MachineHalted {
            node: node.name.to_string(),
            detail,
            log: self.folder.join(LOG_FILE),
        })
    }

    fn internal_error(&self) -> Option<String> {
        let log = fs::read_to_string(self.folder.join(LOG_FILE)).ok()?;
        log.lines()
            .find(|line| is_internal_error(line))
            .map(str::to_owned)
    }

    /// Returns once all of QEMU's threads have ended, and with them its lock on the disk.
    fn kill(&self) -> Result<(), LabError> {
        let Some((pid, killed)) = self.pid().and_then(|pid| Some((pid, process::kill(pid)?)))
        else {
            return Ok(());
        };
        let deadline = Instant::now() + scaled(END_TIMEOUT);
        while process::still_there(&killed) {
            if Instant::now() >= deadline {
                let machine = self.name.clone();
                return Err(LabError::MachineStuck { machine, pid });
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// Kills it, and removes its interface and its folder.
    pub fn end(&self) -> Result<(), LabError> {
        self.kill()?;
        if Path::new("/sys/class/net").join(&self.name).exists() {
            host::run(
                "ip",
                &["link", "delete", "dev", &self.name],
                scaled(QUICK_TIMEOUT),
            )?;
        }
        Ok(state::remove_folder(&self.folder)?)
    }
}

#[derive(Clone)]
pub(super) struct NodeMachine {
    pub machine: VirtualMachine,
    pub node: NodeRecord,
}

#[async_trait]
impl Machine for NodeMachine {
    fn state(&self) -> MachineState {
        self.machine.state()
    }

    fn freeze(&self) -> Result<(), LabError> {
        let stopped = self
            .machine
            .pid()
            .and_then(|pid| process::send(pid, Signal::STOP));
        stopped.map(drop).ok_or_else(|| LabError::MachineOff {
            node: self.node.name.to_string(),
            log: self.machine.folder.join(LOG_FILE),
        })
    }

    async fn power_off(&self) -> Result<(), LabError> {
        let Self { machine, node } = self.clone();
        blocking(move || {
            machine.kill()?;
            // Otherwise connections would back off in silence, and notice the next boot late.
            let forget = ["neighbor", "flush", "to", &node.address.to_string()];
            Ok(host::run("ip", &forget, scaled(QUICK_TIMEOUT)).map(drop)?)
        })
        .await
    }

    async fn run(&self) -> Result<(), LabError> {
        let Self { machine, node } = self.clone();
        blocking(move || {
            machine.start()?;
            machine.wait_for_answer(&node)
        })
        .await
    }
}
