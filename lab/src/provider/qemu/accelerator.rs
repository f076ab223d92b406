//! Chooses between KVM and software emulation by a trial boot: on a nested host, `/dev/kvm` can run the firmware
//! and not Linux.

use std::{
    fmt,
    fs::OpenOptions,
    io::{self, BufRead as _, BufReader, Read},
    path::Path,
    process::{Command, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use super::QEMU;
use crate::{error::LabError, host, patience::scaled};

/// Chooses the accelerator. That is a property of the controller, so it is not in `lab.yaml`.
pub const ACCELERATOR_VARIABLE: &str = "HARNESS_ACCELERATOR";
const KVM_DEVICE: &str = "/dev/kvm";
const TRIAL_TIMEOUT: Duration = Duration::from_secs(10);
const TRIAL_OUTPUT_BYTES: u64 = 1 << 20;
/// What a kernel without a disk prints once it has set up everything else.
const BOOTED: &str = "Unable to mount root fs";
/// After one of these, QEMU halts the machine for good and does not exit.
const INTERNAL_ERRORS: [&str; 4] = [
    "KVM internal error",
    "KVM: entry failed",
    "KVM: unknown exit",
    "kvm run failed",
];
const KVM: [&str; 4] = ["-accel", "kvm", "-cpu", "host"];
/// Emulating a newer processor's instructions is slower than doing without them.
const EMULATION: [&str; 4] = ["-accel", "tcg", "-cpu", "qemu64"];
const BARE_MACHINE: [&str; 4] = ["-nodefaults", "-display", "none", "-no-reboot"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Accelerator {
    Kvm,
    /// With the reason why KVM is not used.
    Emulation(String),
}

impl Accelerator {
    /// The user's choice, if there is one.
    pub(crate) fn chosen() -> Result<Option<Self>, LabError> {
        let name = std::env::var_os(ACCELERATOR_VARIABLE).unwrap_or_default();
        match &*name.to_string_lossy() {
            "" | "auto" => Ok(None),
            "kvm" => Ok(Some(Self::Kvm)),
            "emulation" => Ok(Some(Self::Emulation(format!(
                "{ACCELERATOR_VARIABLE} asks for it"
            )))),
            other => Err(LabError::Spec(format!(
                "the accelerator {other:?} (remedy: set {ACCELERATOR_VARIABLE} to auto, kvm or emulation)"
            ))),
        }
    }

    /// KVM, if it passes [`Self::check`].
    pub(crate) fn find(kernel: Option<&Path>) -> Self {
        let device = OpenOptions::new().read(true).write(true).open(KVM_DEVICE);
        let tried = device
            .map_err(|error| format!("{KVM_DEVICE}: {error}"))
            .and_then(|_| Self::Kvm.check(kernel).map_err(|error| error.to_string()));
        match tried {
            Ok(()) => Self::Kvm,
            Err(why) => Self::Emulation(format!("KVM does not work here ({why})")),
        }
    }

    /// Whether a machine can run this way. Emulation needs no trial of the kernel.
    pub(crate) fn check(&self, kernel: Option<&Path>) -> io::Result<()> {
        let (machine, timeout) = (
            [self.arguments(), BARE_MACHINE].concat(),
            scaled(TRIAL_TIMEOUT),
        );
        let (Self::Kvm, Some(kernel)) = (self, kernel) else {
            // The firmware finds nothing to boot and resets the machine. That ends QEMU.
            let arguments = [&machine[..], &["-boot", "reboot-timeout=0"]].concat();
            return host::run(QEMU, &arguments, timeout)
                .map(drop)
                .map_err(io::Error::other);
        };
        let mut qemu = host::command("setpriv").map_err(io::Error::other)?;
        qemu.args(["--pdeathsig", "KILL", QEMU]).args(machine);
        qemu.args(["-m", "256", "-serial", "stdio", "-kernel"])
            .arg(kernel);
        qemu.args(["-append", "console=ttyS0 quiet panic=-1"]);
        boot(qemu, timeout)
    }

    pub(super) fn arguments(&self) -> [&'static str; 4] {
        match self {
            Self::Kvm => KVM,
            Self::Emulation(_) => EMULATION,
        }
    }
}

pub(super) fn is_internal_error(line: &str) -> bool {
    INTERNAL_ERRORS.iter().any(|error| line.contains(error))
}

/// Runs QEMU until its output shows whether the kernel boots, and kills it.
fn boot(mut qemu: Command, timeout: Duration) -> io::Result<()> {
    let (output, writer) = io::pipe()?;
    qemu.stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    let mut child = qemu.spawn()?;
    // It holds the pipe open.
    drop(qemu);
    let (sender, outcome) = mpsc::channel();
    thread::spawn(move || sender.send(read_boot(output)));
    let outcome = outcome.recv_timeout(timeout);
    child.kill()?;
    child.wait()?;
    let silent = format!("Linux did not boot within {} s", timeout.as_secs());
    outcome.unwrap_or_else(|_| Err(io::Error::other(silent)))
}

fn read_boot(output: impl Read) -> io::Result<()> {
    let mut text = String::new();
    for line in BufReader::new(output.take(TRIAL_OUTPUT_BYTES)).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if line.contains(BOOTED) {
            return Ok(());
        }
        text.extend([&line, "\n"]);
        if is_internal_error(&line) {
            break;
        }
    }
    let last = host::last_lines(&text);
    Err(io::Error::other(format!("Linux did not boot: {last}")))
}

impl fmt::Display for Accelerator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kvm => f.write_str("KVM"),
            Self::Emulation(why) => write!(f, "software emulation, because {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_kernel_that_looks_for_its_root_has_booted() {
        let problem = |script: &str, seconds| {
            let mut qemu = Command::new("sh");
            qemu.args(["-c", script]);
            let booted = boot(qemu, Duration::from_secs(seconds));
            booted.err().map(|error| error.to_string())
        };
        assert_eq!(problem("echo VFS: Unable to mount root fs", 60), None);
        for (script, seconds, end) in [
            (
                "echo KVM internal error >&2; exec sleep 99",
                60,
                ": KVM internal error",
            ),
            ("echo invalid opcode", 60, ": invalid opcode"),
            ("exec sleep 99", 0, " within 0 s"),
        ] {
            assert_eq!(
                problem(script, seconds),
                Some(format!("Linux did not boot{end}"))
            );
        }
    }
}
