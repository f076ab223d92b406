//! Becoming root for the built-in lab: containers, bridges and overlays need it.
//!
//! An unprivileged command re-executes itself under sudo, which may ask for a password only on a terminal.
//! Results belong to the invoking user; the state folder belongs to root.

use std::{os::unix::process::CommandExt, process::Command};

use harness_lab::{
    image::source::{GO_VARIABLES, PROXY_VARIABLES},
    sudo::{REMEDY, Sudo},
};

use crate::failure::Failure;

/// Set for the elevated process, so that it never tries again.
const ELEVATED: &str = "HARNESS_ELEVATED";
/// Variables passed through sudo besides `HARNESS_*` and those of builds. A lab.yaml refers to the user's `~` and
/// ssh-agent. `GOFLAGS` and `GOWORK` say which files of a checkout Go builds. gdb reads `DEBUGINFOD_URLS`. The last two
/// name the credentials for a registry.
const PASSED: [&str; 12] = [
    "NO_COLOR",
    "TERM",
    "LANG",
    "PATH",
    "COLUMNS",
    "HOME",
    "SSH_AUTH_SOCK",
    "GOFLAGS",
    "GOWORK",
    "DEBUGINFOD_URLS",
    "REGISTRY_AUTH_FILE",
    "DOCKER_CONFIG",
];

fn is_passed(name: &str) -> bool {
    let mut listed = PASSED.iter().chain(&PROXY_VARIABLES).chain(&GO_VARIABLES);
    name != ELEVATED && (name.starts_with("HARNESS_") || listed.any(|own| *own == name))
}

pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Whether this process was started again by [`require_root`].
pub fn was_elevated() -> bool {
    std::env::var_os(ELEVATED).is_some()
}

/// Returns if the process is root; otherwise replaces it with the same command under sudo.
pub fn require_root(why: &str) -> Result<(), Failure> {
    if is_root() {
        end_with_sudo();
        allow_core_dumps();
        return Ok(());
    }
    let refused =
        |obstacle: &str| Failure::usage(format!("{why} needs root, and {obstacle}; {REMEDY}"));
    let sudo = Sudo::probe();
    if let Some(obstacle) = sudo.obstacle() {
        return Err(refused(obstacle));
    }
    if was_elevated() || (sudo == Sudo::MayAsk && !authenticate(why)) {
        return Err(refused("sudo did not grant it"));
    }
    let program = std::env::current_exe().map_err(|error| {
        Failure::harness(format!("cannot find the harness executable: {error}"))
    })?;
    let mut command = Command::new("sudo");
    // A sudo that remembers no password has to ask again.
    if sudo == Sudo::Granted {
        command.arg("-n");
    }
    command.arg("env").arg(format!("{ELEVATED}=1"));
    for (name, value) in std::env::vars_os() {
        if is_passed(&name.to_string_lossy()) {
            let mut word = name.clone();
            word.push("=");
            word.push(value);
            command.arg(word);
        }
    }
    let error = command
        .arg(program)
        .args(std::env::args_os().skip(1))
        .exec();
    Err(Failure::harness(format!("sudo cannot be started: {error}")))
}

/// Lets sudo ask for the password. This is a call of its own, because sudo exits with 1 after a wrong one,
/// which from the harness means "invalid".
fn authenticate(why: &str) -> bool {
    let prompt = format!("[sudo] {why} needs root; password for %p: ");
    let asked = Command::new("sudo").args(["-p", &prompt, "true"]).status();
    asked.is_ok_and(|status| status.success())
}

/// Lifts the core size limit that sudo sets to 0 and that nodes inherit. This fails without
/// `CAP_SYS_RESOURCE`; the `crashes` checker then warns that dumps would have been lost.
fn allow_core_dumps() {
    use rustix::process::{Resource, Rlimit, setrlimit};
    let unlimited = Rlimit {
        current: None,
        maximum: None,
    };
    // The effective limit is read on the nodes and reported with the verdict.
    let _ = setrlimit(Resource::Core, unlimited);
}

/// Requests SIGTERM when the parent sudo dies, so that the run stops and heals.
fn end_with_sudo() {
    if was_elevated() {
        // If this fails, the run merely continues to its end after sudo is killed.
        let _ =
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sudo_keeps_what_a_build_needs_to_reach_its_network() {
        for name in "http_proxy https_proxy no_proxy HTTPS_PROXY GOPRIVATE GOPROXY".split(' ') {
            assert!(is_passed(name), "{name}");
        }
        assert!(!is_passed("LD_PRELOAD") && !is_passed(ELEVATED));
    }
}
