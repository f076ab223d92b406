//! Checks of the kernel features that nodes and faults need.

use std::{
    env::consts::ARCH,
    fs::{self, File},
    io::Write,
    os::fd::{AsRawFd, OwnedFd},
    path::Path,
};

use rustix::fs::{MemfdFlags, memfd_create};

use super::{Check, CheckStatus, Subject};
use crate::{
    agent_image, cores,
    host::{self, QUICK_TIMEOUT},
};

/// An optional kernel feature. Each fault lists those that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KernelFeature {
    Netem,
    Htb,
    Numgen,
    LoopDevices,
    Fuse,
    ProcessClock,
    Uprobes,
    Bpf,
}

impl KernelFeature {
    /// The name of its check.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Netem => NETEM.name,
            Self::Htb => HTB.name,
            Self::Numgen => NUMGEN.name,
            Self::LoopDevices => "loop devices",
            Self::Fuse => "FUSE",
            Self::ProcessClock => "process clocks",
            Self::Uprobes => "uprobes",
            Self::Bpf => "bpf",
        }
    }

    /// Tries it on this machine's kernel, which containers share. Changes nothing.
    #[must_use]
    pub fn check(self) -> Check {
        match self {
            Self::Netem => netem(),
            Self::Htb => in_namespace(&HTB),
            Self::Numgen => in_namespace(&NUMGEN),
            Self::LoopDevices => loop_devices(),
            Self::Fuse => fuse(),
            Self::ProcessClock => process_clock(),
            Self::Uprobes => uprobe(ARCH),
            Self::Bpf => bpf(),
        }
    }

    /// Whether the agent's relay provides it here, because the kernel does not.
    #[must_use]
    pub fn is_relayed(self) -> bool {
        self == Self::Netem && in_namespace(&NETEM).status != CheckStatus::Pass && relay().is_ok()
    }
}

pub(super) fn all(subject: &Subject<'_>) -> Vec<Check> {
    vec![
        overlay(subject.state.root()),
        in_namespace(&NamespaceCheck {
            name: "network namespaces",
            module: None,
            script: "ip link set dev lo up",
            failure_status: CheckStatus::Fail,
            detail: "a process can have a network of its own",
            remedy: "run where network namespaces are allowed, such as a virtual machine",
        }),
        in_namespace(&NamespaceCheck {
            name: "bridge and veth",
            module: Some("veth"),
            script: "ip link add name hd0 type bridge && ip link add name hd1 type veth peer name hd2 && ip link set dev hd1 master hd0",
            failure_status: CheckStatus::Fail,
            detail: "nodes can be joined by a bridge",
            remedy: "use a kernel with bridge and veth",
        }),
        in_namespace(&NFTABLES),
        netem(),
        in_namespace(&HTB),
        in_namespace(&NUMGEN),
        loop_devices(),
        fuse(),
        cgroup(),
        process_clock(),
        uprobe(ARCH),
        bpf(),
        core_dumps(),
    ]
}

/// Packet delay, duplication, reordering and corruption, by the kernel or the agent's relay.
fn netem() -> Check {
    let kernel = in_namespace(&NETEM);
    if kernel.status == CheckStatus::Pass {
        return kernel;
    }
    match relay() {
        Ok(()) => Check::pass(
            &kernel.name,
            format!(
                "{}, by a relay of the agent: the kernel has no sch_netem",
                NETEM.detail
            ),
        ),
        // Both checks need root.
        Err(_) if !rustix::process::geteuid().is_root() => kernel,
        Err(why) => Check::warn(
            &kernel.name,
            format!("{}; nor can the agent relay packets: {why}", kernel.detail),
            "use a kernel with sch_netem, or with nfnetlink_queue, xt_NFQUEUE and nft_compat",
        ),
    }
}

/// Checks that the agent's relay can replace netem.
fn relay() -> Result<(), String> {
    let agent = agent_in_memory()?;
    let script = format!(
        "nft 'add table ip harness_trial; add chain ip harness_trial held' && exec /proc/self/fd/{} netem-check harness_trial",
        agent.as_raw_fd()
    );
    in_own_network(&script)
}

/// Partitions.
pub(super) const NFTABLES: NamespaceCheck = NamespaceCheck {
    name: "nftables",
    module: Some("nf_tables"),
    script: "printf 'table inet harness {\\n chain in {\\n type filter hook input priority 0;\\n ip saddr { 192.0.2.1, 192.0.2.2 } counter drop\\n }\\n}\\n' | nft -f -",
    failure_status: CheckStatus::Fail,
    detail: "partitions work: sets, counters and drops in the inet family",
    remedy: "use a kernel with nftables; is nft installed?",
};

pub(super) const NETEM: NamespaceCheck = NamespaceCheck {
    name: "netem",
    module: Some("sch_netem"),
    script: "ip link set dev lo up && tc qdisc add dev lo root netem delay 1ms",
    failure_status: CheckStatus::Warn,
    detail: "delaying and altering packets",
    remedy: "sudo harness doctor",
};

/// Bandwidth limits.
pub(super) const HTB: NamespaceCheck = NamespaceCheck {
    name: "htb",
    module: Some("sch_htb"),
    script: "ip link set dev lo up && tc qdisc add dev lo root htb",
    failure_status: CheckStatus::Warn,
    detail: "limiting bandwidth",
    remedy: "use a kernel with sch_htb",
};

/// Random packet loss.
pub(super) const NUMGEN: NamespaceCheck = NamespaceCheck {
    name: "nft numgen",
    module: Some("nft_numgen"),
    script: "printf 'table inet harness {\n chain out {\n type filter hook output priority 0;\n ip daddr 192.0.2.1 numgen random mod 100 < 30 counter drop\n }\n}\n' | nft -f -",
    failure_status: CheckStatus::Warn,
    detail: "dropping packets at random",
    remedy: "use a kernel with nft_numgen",
};

/// Size-limited data folders are loop mounts.
fn loop_devices() -> Check {
    driver(
        KernelFeature::LoopDevices,
        ("/proc/devices", "loop"),
        "run --data-size",
    )
}

/// The data layer is a FUSE file system.
fn fuse() -> Check {
    driver(
        KernelFeature::Fuse,
        ("/proc/filesystems", "fuse"),
        "run --data-layer",
    )
}

/// A module that the kernel has in this list, or can load.
fn driver(feature: KernelFeature, (list, module): (&str, &str), used_by: &str) -> Check {
    let (name, listed) = (feature.name(), fs::read_to_string(list).unwrap_or_default());
    if listed.split_whitespace().any(|word| word == module) || is_loadable(module) {
        return Check::pass(name, used_by);
    }
    let remedy = format!("{used_by} does not work; use a kernel with {name}");
    Check::warn(name, "this kernel has none", remedy)
}

fn in_own_network(script: &str) -> Result<(), String> {
    let arguments = ["--net", "--", "/bin/sh", "-c", script];
    let ran = host::run("unshare", &arguments, QUICK_TIMEOUT);
    ran.map(drop).map_err(|error| error.to_string())
}

pub(super) struct NamespaceCheck {
    pub(super) name: &'static str,
    /// The module that would be loaded for it, if it is one.
    pub(super) module: Option<&'static str>,
    pub(super) script: &'static str,
    /// The status if the script fails.
    pub(super) failure_status: CheckStatus,
    pub(super) detail: &'static str,
    pub(super) remedy: &'static str,
}

fn in_namespace(trial: &NamespaceCheck) -> Check {
    if trial.module.is_some_and(is_loadable) {
        return Check::pass(
            trial.name,
            format!("{} (as a module that is not loaded yet)", trial.detail),
        );
    }
    if !rustix::process::geteuid().is_root() {
        return Check::warn(trial.name, "only root can try", "sudo harness doctor");
    }
    match in_own_network(trial.script) {
        Ok(()) => Check::pass(trial.name, trial.detail),
        Err(why) => Check::problem(trial.name, trial.failure_status, why, trial.remedy),
    }
}

/// Whether the module is available but not loaded. Testing its feature would load it.
fn is_loadable(module: &str) -> bool {
    let loaded = fs::read_to_string("/proc/modules").unwrap_or_default();
    if loaded
        .lines()
        .any(|line| line.split(' ').next() == Some(module))
    {
        return false;
    }
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let index = Path::new("/lib/modules")
        .join(release.trim())
        .join("modules.dep");
    let index = fs::read_to_string(index).unwrap_or_default();
    index.lines().any(|line| names_module(line, module))
}

/// Whether a line of modules.dep is about this module: `kernel/net/sched/sch_netem.ko.xz: …`.
fn names_module(line: &str, module: &str) -> bool {
    let path = line.split(':').next().unwrap_or_default();
    let file = path.rsplit('/').next().unwrap_or_default();
    file.split('.')
        .next()
        .is_some_and(|name| name.replace('-', "_") == module)
}

fn overlay(state: &Path) -> Check {
    const NAME: &str = "overlayfs";
    let known = fs::read_to_string("/proc/filesystems").unwrap_or_default();
    if !known.lines().any(|line| line.trim().ends_with("overlay")) {
        if is_loadable("overlay") {
            return Check::pass(NAME, "as a module that is not loaded yet");
        }
        return Check::fail(NAME, "the kernel has none", "use a kernel with overlayfs");
    }
    if !rustix::process::geteuid().is_root() {
        return Check::warn(NAME, "only root can try", "sudo harness doctor");
    }
    // The state folder may lie on an overlay itself, which most kernels do not stack.
    let beneath = state
        .ancestors()
        .find(|path| path.is_dir())
        .unwrap_or(Path::new("/"));
    match try_overlay(beneath) {
        Ok(()) => Check::pass(NAME, format!("can be mounted on {}", beneath.display())),
        Err(error) => Check::fail(
            NAME,
            format!("cannot be mounted on {}: {error}", beneath.display()),
            "set HARNESS_STATE to a folder on ext4, xfs or btrfs",
        ),
    }
}

/// Mounts an overlay in a mount namespace of its own, on folders that are removed again.
fn try_overlay(beneath: &Path) -> Result<(), host::HostError> {
    let folder = beneath.join(format!(".harness-doctor-{}", std::process::id()));
    let script = "set -e; trap 'rm -rf \"$1\"' EXIT; mkdir -p \"$1\"/l \"$1\"/u \"$1\"/w \"$1\"/m; \
        mount -t overlay overlay -o lowerdir=\"$1\"/l,upperdir=\"$1\"/u,workdir=\"$1\"/w \"$1\"/m; umount \"$1\"/m";
    let path = folder.to_string_lossy();
    host::run(
        "unshare",
        &["--mount", "--", "/bin/sh", "-c", script, "sh", &path],
        QUICK_TIMEOUT,
    )
    .map(drop)
}

fn cgroup() -> Check {
    const NAME: &str = "cgroups";
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let has = |kind: &str| {
        mounts
            .lines()
            .any(|line| line.split(' ').nth(2) == Some(kind))
    };
    match (has("cgroup"), has("cgroup2")) {
        (false, true) => Check::pass(NAME, "version 2"),
        (true, both) => {
            let mixed = if both {
                " with version 2 beside it"
            } else {
                ""
            };
            Check::pass(
                NAME,
                format!(
                    "version 1{mixed}; systemd 256 and newer does not boot in a node, sshd does"
                ),
            )
        }
        (false, false) => Check::fail(
            NAME,
            "none are mounted",
            "mount -t cgroup2 none /sys/fs/cgroup",
        ),
    }
}

/// Runs the agent's `clock-check`, which shifts the clock of a child process.
fn process_clock() -> Check {
    const NAME: &str = KernelFeature::ProcessClock.name();
    let tried = agent_in_memory().and_then(|agent| {
        let script = format!("exec /proc/self/fd/{} clock-check", agent.as_raw_fd());
        host::run("/bin/sh", &["-c", &script], QUICK_TIMEOUT).map_err(|error| error.to_string())
    });
    match tried {
        Ok(_) => Check::pass(NAME, "shifting the clock of one process in a container"),
        Err(why) => Check::warn(
            NAME,
            why,
            "only a node that owns its clock can have it shifted; use x86-64, and a kernel whose root may write the memory of processes (proc_mem.force_override=ptrace)",
        ),
    }
}

/// The agent's binary as a memfd that child processes inherit.
fn agent_in_memory() -> Result<OwnedFd, String> {
    let agent = memfd_create("harness-agent", MemfdFlags::empty())
        .map_err(|error| format!("cannot create a memfd: {error}"))?;
    let mut file = File::from(agent);
    file.write_all(agent_image())
        .map_err(|error| format!("cannot write the memfd: {error}"))?;
    Ok(file.into())
}

/// The only architecture on which the agent sets probes, as `uname -m` and Rust name it.
pub(super) const PROBE_ARCHITECTURE: &str = "x86_64";

fn uprobe(architecture: &str) -> Check {
    const NAME: &str = KernelFeature::Uprobes.name();
    if architecture != PROBE_ARCHITECTURE {
        return Check::warn(
            NAME,
            format!(
                "the agent sets none on {architecture}, so crash points at a function's entry are not possible"
            ),
            "use machines of x86-64",
        );
    }
    match fs::read_to_string("/sys/bus/event_source/devices/uprobe/type") {
        Ok(kind) => Check::pass(
            NAME,
            format!("performance monitoring unit of type {}", kind.trim()),
        ),
        Err(_) => Check::warn(
            NAME,
            "the kernel offers none, so crash points at a function's entry are not possible",
            "use a kernel with CONFIG_UPROBE_EVENTS, and mount /sys",
        ),
    }
}

fn bpf() -> Check {
    const NAME: &str = KernelFeature::Bpf.name();
    let lockdown = fs::read_to_string("/sys/kernel/security/lockdown").unwrap_or_default();
    if lockdown.contains("[confidentiality]") {
        let remedy = "boot without lockdown=confidentiality";
        return Check::warn(
            NAME,
            "the kernel is locked down, so crash points are not possible",
            remedy,
        );
    }
    if Path::new("/proc/sys/kernel/unprivileged_bpf_disabled").exists() {
        return Check::pass(NAME, "the kernel has it");
    }
    Check::warn(
        NAME,
        "the kernel has none, so crash points are not possible",
        "use a kernel with CONFIG_BPF_SYSCALL",
    )
}

/// Containers share this machine's `core_pattern`, and inherit the limit.
fn core_dumps() -> Check {
    let settings = host::run("sh", &["-c", cores::SETTINGS_SCRIPT], QUICK_TIMEOUT);
    judge_core_settings(&settings.unwrap_or_default())
}

pub(super) const CORE_DUMPS: &str = "core dumps";

/// Judges the output of [`cores::SETTINGS_SCRIPT`].
pub(super) fn judge_core_settings(settings: &str) -> Check {
    match cores::loss(settings) {
        None => Check::pass(CORE_DUMPS, "are written where a run finds them"),
        Some(loss) => Check::warn(
            CORE_DUMPS,
            format!("{}; runs judge crashes by exit status alone", loss.why),
            loss.remedy,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn core_dumps_that_a_run_would_miss_are_a_warning() {
        for (settings, status) in [
            ("unlimited core", CheckStatus::Pass),
            ("0 core", CheckStatus::Warn),
            ("unlimited /var/crash/core.%p", CheckStatus::Warn),
            ("unlimited |/bin/false %P", CheckStatus::Warn),
        ] {
            assert_eq!(judge_core_settings(settings).status, status, "{settings}");
        }
    }

    #[test]
    fn probes_are_not_offered_on_arm64() {
        let check = uprobe("aarch64");
        assert_eq!(check.status, CheckStatus::Warn);
        assert!(check.detail.contains("aarch64"), "{check:?}");
    }

    #[test]
    fn modules_are_found_by_file_name() {
        let line = "kernel/net/sched/sch_netem.ko.xz: kernel/lib/x.ko.xz";
        assert!(names_module(line, "sch_netem"));
        assert!(!names_module(line, "netem"));
        assert!(!names_module(line, "x"));
        assert!(names_module(
            "kernel/net/netfilter/nf-tables.ko:",
            "nf_tables"
        ));
    }
}
