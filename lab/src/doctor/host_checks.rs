//! Checks of the controller: user, tools, disk space, memory, clock, keys, network.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    time::{Duration, Instant, SystemTime},
};

use rustix::fs::{Access, access};

use super::{Check, Subject};
use crate::{
    firewall, host,
    image::{self, Suite, free_bytes, keyring},
    keys,
    provider::{check_subnet, routes},
    state::STATE_VARIABLE,
    sudo::{self, Sudo},
};

/// Space below which a lab cannot be made, in bytes.
const SPACE_FAIL_BYTES: u64 = 1 << 30;
/// Space below which it may run out, in bytes.
const SPACE_WARN_BYTES: u64 = 5 << 30;
/// Memory below which five nodes may not fit, in KiB.
const MEMORY_WARN_KIB: u64 = 1 << 20;
/// How long the two clocks are compared.
const CLOCK_SAMPLE: Duration = Duration::from_millis(100);
/// How far they may drift apart in that time: a step, not a slew.
const CLOCK_STEP: Duration = Duration::from_millis(20);
/// A wall clock before this is not set: 2025-01-01, in seconds since the Unix epoch.
const CLOCK_EARLIEST_S: u64 = 1_735_689_600;

pub(super) fn all(subject: &Subject<'_>) -> Vec<Check> {
    let mut checks = vec![root()];
    checks.extend(TOOLS.iter().map(|(tool, why, needed)| {
        check_tool(
            tool,
            why,
            *needed && (*tool != "lxc-start" || subject.needs_lxc()),
        )
    }));
    checks.push(scripts());
    checks.push(debian_keyring(keyring::path()));
    checks.push(space("disk of the state", subject.state.root()));
    checks.push(space("disk of the images", subject.state.images()));
    checks.push(space("disk of the results", subject.results));
    checks.push(memory());
    checks.push(clock());
    checks.push(key_pair(subject));
    checks.push(subnet(subject));
    checks.push(bridge_filter(subject.bridge));
    checks
}

/// The controller's checks for provider `ssh`.
pub(super) fn of_controller(subject: &Subject<'_>) -> Vec<Check> {
    vec![
        state_folder(subject.state.root()),
        space("disk of the results", subject.results),
        clock(),
    ]
}

/// Provider `ssh` needs no root, but the default state folder may.
fn state_folder(root: &Path) -> Check {
    const NAME: &str = "state folder";
    let existing = root.ancestors().find(|ancestor| ancestor.exists());
    let writable = existing.is_some_and(|it| access(it, Access::WRITE_OK).is_ok());
    let detail = root.display().to_string();
    if writable {
        return Check::pass(NAME, detail);
    }
    Check::fail(
        NAME,
        format!("{detail} cannot be written by this user"),
        format!("set {STATE_VARIABLE} to a folder of your own, or run harness as root"),
    )
}

/// Tools, why they are needed, and whether the built-in lab is impossible without.
const TOOLS: [(&str, &str, bool); 7] = [
    ("lxc-start", "makes nodes", true),
    ("debootstrap", "makes images", true),
    ("ip", "makes the bridge", true),
    ("ssh-keygen", "makes keys", true),
    ("unshare", "isolates image builds", true),
    (
        "nft",
        "lets doctor try partitions; nodes bring their own",
        false,
    ),
    ("ssh", "is needed for manual logins", false),
];

pub(super) fn check_tool(tool: &str, why: &str, needed: bool) -> Check {
    if let Some(path) = host::find(tool) {
        return Check::pass(tool, path.display().to_string());
    }
    let remedy = host::install_remedy(host::package(tool));
    let detail = format!("not installed; it {why}");
    if needed {
        Check::fail(tool, detail, remedy)
    } else {
        Check::warn(tool, detail, remedy)
    }
}

fn root() -> Check {
    const NAME: &str = "root";
    if rustix::process::geteuid().is_root() {
        return Check::pass(NAME, "running as root");
    }
    let sudo = Sudo::probe();
    match sudo.obstacle() {
        Some(obstacle) => Check::fail(NAME, format!("not root, and {obstacle}"), sudo::REMEDY),
        None if sudo == Sudo::Granted => Check::pass(NAME, "sudo works without asking"),
        None => Check::warn(
            NAME,
            "sudo will ask for a password, so the lab starts only from a terminal",
            "sudo -v shows whether this user may use it; unattended runs need root, or sudo without a password",
        ),
    }
}

fn scripts() -> Check {
    const NAME: &str = "debootstrap's suites";
    let missing: Vec<&str> = Suite::ALL
        .into_iter()
        .filter(|suite| image::script(*suite).is_none())
        .map(Suite::name)
        .collect();
    if missing.is_empty() {
        let names = Suite::ALL.map(Suite::name).join(", ");
        return Check::pass(NAME, format!("{names} can be built"));
    }
    let detail = format!("no script for {}", missing.join(", "));
    if missing.contains(&Suite::default().name()) {
        return Check::fail(NAME, detail, "lab/install, or apt-get install debootstrap");
    }
    Check::warn(NAME, detail, "install a newer debootstrap")
}

fn debian_keyring(path: Option<&Path>) -> Check {
    const NAME: &str = "debian's keyring";
    let Some((path, keys)) = path.and_then(|path| Some((path.display(), fs::read(path).ok()?)))
    else {
        return Check::fail(
            NAME,
            format!(
                "none of {} is there, so packages cannot be checked",
                keyring::PATHS.join(", ")
            ),
            "lab/install, or apt-get install debian-archive-keyring",
        );
    };
    let missing = keyring::missing_signers(&keys);
    let lacks = format!("{path} has no key of Debian {}", missing.join(" or "));
    if missing.is_empty() {
        Check::pass(NAME, path.to_string())
    } else if missing == keyring::SIGNERS {
        Check::fail(
            NAME,
            format!("{lacks}, so no image can be built"),
            keyring::UPDATE_REMEDY,
        )
    } else {
        Check::warn(
            NAME,
            format!("{lacks}, which a suite may come to need"),
            keyring::UPDATE_REMEDY,
        )
    }
}

fn space(name: &str, path: &Path) -> Check {
    // A missing folder will be on the disk of its nearest existing ancestor.
    let whole = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let existing = whole.ancestors().find(|ancestor| ancestor.exists());
    let Some(free) = existing.and_then(free_bytes) else {
        return Check::warn(
            name,
            format!("{} cannot be inspected", path.display()),
            "name a folder that exists",
        );
    };
    let detail = format!("{} MiB free at {}", free >> 20, path.display());
    let remedy = "free some, or set HARNESS_STATE, HARNESS_IMAGES or --results to another disk";
    if free < SPACE_FAIL_BYTES {
        return Check::fail(name, detail, remedy);
    }
    if free < SPACE_WARN_BYTES {
        return Check::warn(name, detail, remedy);
    }
    Check::pass(name, detail)
}

fn memory() -> Check {
    const NAME: &str = "memory";
    let Some(kib) = crate::memory_bytes("MemAvailable").map(|bytes| bytes >> 10) else {
        return Check::warn(NAME, "/proc/meminfo has no MemAvailable", "mount /proc");
    };
    let detail = format!("{} MiB available", kib >> 10);
    if kib < MEMORY_WARN_KIB {
        return Check::warn(NAME, detail, "free memory, or use fewer nodes");
    }
    Check::pass(NAME, detail)
}

fn clock() -> Check {
    const NAME: &str = "clock";
    let (monotonic, wall) = (Instant::now(), SystemTime::now());
    std::thread::sleep(CLOCK_SAMPLE);
    let by_monotonic = monotonic.elapsed();
    let Ok(by_wall) = wall.elapsed() else {
        return Check::warn(
            NAME,
            "the wall clock went backwards",
            "let the clock settle, then try again",
        );
    };
    let apart = by_monotonic.abs_diff(by_wall);
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    if since_epoch.as_secs() < CLOCK_EARLIEST_S {
        return Check::warn(NAME, "the wall clock is not set", "set it: date -s …");
    }
    if apart > CLOCK_STEP {
        let detail = format!(
            "wall and monotonic clock drifted {} ms apart in {} ms",
            apart.as_millis(),
            CLOCK_SAMPLE.as_millis()
        );
        return Check::warn(NAME, detail, "let the clock settle, then try again");
    }
    Check::pass(
        NAME,
        format!(
            "wall and monotonic clock agree within {} us",
            apart.as_micros()
        ),
    )
}

fn key_pair(subject: &Subject<'_>) -> Check {
    const NAME: &str = "our key";
    let folder = subject.state.keys();
    let key = folder.join(keys::PRIVATE_KEY);
    let mode = |path: &Path| {
        path.metadata()
            .map(|meta| meta.permissions().mode() & 0o777)
    };
    match (mode(&folder), mode(&key)) {
        (Ok(0o700), Ok(0o600)) => Check::pass(NAME, key.display().to_string()),
        (Ok(folder_mode), Ok(key_mode)) => Check::warn(
            NAME,
            format!(
                "{} has mode {key_mode:o} in a folder of mode {folder_mode:o}",
                key.display()
            ),
            format!(
                "chmod 700 {}; chmod 600 {}",
                folder.display(),
                key.display()
            ),
        ),
        (_, Err(error)) if error.kind() == std::io::ErrorKind::PermissionDenied => {
            Check::pass(NAME, format!("{} is root's", folder.display()))
        }
        _ => Check::pass(NAME, "none yet; the first lab up makes it"),
    }
}

fn subnet(subject: &Subject<'_>) -> Check {
    const NAME: &str = "subnet";
    let found = routes().map_err(crate::provider::LabError::from);
    let checked = found.and_then(|routes| check_subnet(subject.subnet, subject.bridge, &routes));
    match checked {
        Ok(()) => Check::pass(
            NAME,
            format!("{} is free for {}", subject.subnet, subject.bridge),
        ),
        Err(error) => Check::fail(
            NAME,
            error.to_string(),
            "set another `subnet` in a lab.yaml, and pass it with --lab",
        ),
    }
}

fn bridge_filter(bridge: &str) -> Check {
    const NAME: &str = "bridge filter";
    match firewall::suspicion(bridge) {
        None => Check::pass(
            NAME,
            "this machine's firewall lets traffic between nodes through",
        ),
        Some(suspicion) => Check::warn(
            NAME,
            format!(
                "traffic between nodes passes this machine's firewall: {}",
                suspicion.cause
            ),
            format!(
                "if `harness lab up` finds the nodes cut off: {}",
                suspicion.remedy
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_folder_uses_space_of_ancestor() {
        for path in ["results-that-nobody-made", "none/of/these"] {
            let check = space("disk of the results", Path::new(path));
            assert!(check.detail.contains("MiB free"), "{check:?}");
        }
    }

    #[test]
    fn a_keyring_needs_the_keys_that_sign_the_suites() {
        use crate::doctor::CheckStatus::{Fail, Pass, Warn};
        let file = tempfile::NamedTempFile::new().unwrap();
        for (releases, status, detail) in [
            (
                &["10/buster", "11/bullseye"][..],
                Fail,
                "12/bookworm or 13/trixie",
            ),
            (&["11/bullseye", "12/bookworm"], Warn, "Debian 13/trixie"),
            (&["12/bookworm", "13/trixie"], Pass, ""),
        ] {
            let mut keys = Vec::new();
            for release in releases {
                keys.extend([0x99, 0xff, 0xb4, 0x49]);
                keys.extend(format!("Debian Archive Automatic Signing Key ({release})").bytes());
            }
            fs::write(file.path(), keys).unwrap();
            let check = debian_keyring(Some(file.path()));
            assert_eq!(check.status, status, "{check:?}");
            assert!(check.detail.contains(detail), "{check:?}");
        }
        assert_eq!(debian_keyring(None).status, Fail);
    }
}
