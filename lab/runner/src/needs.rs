//! What a test needs beyond a process. It says so as `#[ignore = "needs A, B"]`, which plain `cargo test` shows too.

use std::{collections::BTreeSet, env, fs, path::Path};

use anyhow::{Result, anyhow};

use crate::Options;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Every test of a `live` program or module has this one.
    Lab,
    Full,
    Corpora,
    Go,
    Lxd,
    CgroupV2,
    /// For a test of the binary. The others that need a lab always run as root.
    Root,
    /// The machine's own network, for a registry.
    Network,
    /// For a measurement: nothing runs beside it.
    IdleMachine,
}

const NAMES: [(&str, Need); 8] = [
    ("--full", Need::Full),
    ("HARNESS_CORPORA", Need::Corpora),
    ("go", Need::Go),
    ("lab/lxd", Need::Lxd),
    ("cgroup v2", Need::CgroupV2),
    ("root", Need::Root),
    ("the network", Need::Network),
    ("an idle machine", Need::IdleMachine),
];

impl Need {
    /// `None` if the reason is not a list of needs.
    pub fn parse(reason: &str) -> Option<Result<BTreeSet<Self>>> {
        let one = |word: &str| {
            let found = NAMES.iter().find(|(name, _)| *name == word);
            found.map(|(_, need)| *need).ok_or_else(|| {
                let known = NAMES.map(|(name, _)| name).join(", ");
                anyhow!("unknown need `{word}`; there are: {known}")
            })
        };
        let words = reason.strip_prefix("needs ")?.split(", ");
        Some(words.map(one).collect())
    }

    /// Why a test with this need cannot run, if it cannot.
    pub fn unmet(self, options: &Options) -> Option<&'static str> {
        let (is_met, reason) = match self {
            Self::Lab => (!options.no_lab, "--no-lab leaves out what needs root"),
            Self::Full => (options.full, "only --full runs them"),
            Self::Corpora => (
                env::var_os("HARNESS_CORPORA").is_some_and(|folder| !folder.is_empty()),
                "no histories of Elle, Knossos and others to compare with: HARNESS_CORPORA is not set",
            ),
            Self::Go => (
                ["go", "gcc", "objcopy", "xz"].into_iter().all(is_on_path),
                "one of go, gcc, objcopy and xz is not on PATH",
            ),
            // Not by PATH: Ubuntu has a snap there, or a stub that would install it.
            Self::Lxd => (
                Path::new("/usr/bin/lxd").is_file(),
                "lab/lxd needs LXD as a package, which only Debian 12 and 13 have",
            ),
            Self::CgroupV2 => (
                has_v2_controller(),
                "cgroup v2 can give a new group neither the controller memory nor hugetlb here",
            ),
            Self::Root | Self::Network | Self::IdleMachine => return None,
        };
        (!is_met).then_some(reason)
    }
}

fn is_on_path(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

/// A container on a host with cgroup v1 has no controller in its v2 hierarchy. And only the machine's root group, which
/// has no `cgroup.type`, can pass a controller on while it has processes.
fn has_v2_controller() -> bool {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let v2 = mounts.lines().find(|line| line.contains(" cgroup2 "));
    let Some(mount) = v2.and_then(|line| line.split(' ').nth(1)) else {
        return false;
    };
    let read = |name: &str| fs::read_to_string(format!("{mount}/{name}")).unwrap_or_default();
    if !read("cgroup.type").is_empty() && !read("cgroup.procs").is_empty() {
        return false;
    }
    let offered = read("cgroup.controllers");
    let mut controllers = offered.split_whitespace();
    controllers.any(|name| ["memory", "hugetlb"].contains(&name))
}
