//! Starts, inspects and destroys one LXC container.
//!
//! Contract:
//! - a stop is verified: LXC's monitor, any `lxc-start` and the interface are gone;
//! - processes that LXC fails to stop are found by folder and name, and killed by pid.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use super::{
    BuiltInSpec, LabError,
    built_in::{CONSOLE_LOG, node_label},
    process::{children, identity, kill, processes, still_there},
};
use crate::{
    host::{self, QUICK_TIMEOUT},
    node::NodeName,
    patience::scaled,
    state::{self, StateFolder},
};

/// The file in a container's folder that has the [`identity`] of its process 1.
const INIT_NOTE: &str = "init";
/// Interval of polling for a container's exit.
const POLL: Duration = Duration::from_millis(10);
/// How long a killed container may take to be gone.
const END_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the kernel may take to remove its interface.
const INTERFACE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many errors of LXC's log go into the error of a failed start.
const START_ERROR_LINES: usize = 3;

/// One container, running or not.
pub(super) struct Container {
    lxcpath: PathBuf,
    /// Also the name of its interface on the controller.
    pub(super) name: String,
    pub(super) folder: PathBuf,
}

impl Container {
    pub(super) fn new(state: &StateFolder, spec: &BuiltInSpec, node: &NodeName) -> Self {
        Self::named(state, &node_label(spec, node))
    }

    pub(super) fn named(state: &StateFolder, name: &str) -> Self {
        let lxcpath = state.nodes();
        Self {
            folder: lxcpath.join(name),
            lxcpath,
            name: name.to_owned(),
        }
    }

    fn lxc(&self, tool: &str, args: &[&str]) -> Result<host::ToolOutput, host::HostError> {
        let path = self.lxcpath.to_string_lossy();
        let mut all = vec!["-P", path.as_ref(), "-n", &self.name];
        all.extend(args);
        host::run_any(tool, &all, scaled(QUICK_TIMEOUT))
    }

    /// Each run asks this several times for each node, so LXC's answer is noted for as long as that process lives.
    pub(super) fn init_pid(&self) -> Result<Option<u32>, LabError> {
        let path = self.folder.join(INIT_NOTE);
        let note = fs::read_to_string(&path).unwrap_or_default();
        let noted_pid = note.split(' ').next().and_then(|pid| pid.parse().ok());
        if noted_pid.and_then(identity).is_some_and(|now| now == note) {
            return Ok(noted_pid);
        }
        // LXC reports a container that it does not know on its exit code, and prints no process.
        let ran = self.lxc("lxc-info", &["-p", "-H"])?;
        let pid = ran.stdout.trim().parse().ok().filter(|pid| *pid > 0);
        if let Some(note) = pid.and_then(identity) {
            // Without the note, LXC is asked again.
            let _ = fs::write(path, note);
        }
        Ok(pid)
    }

    pub(super) fn start(&self) -> Result<(), LabError> {
        let log = self.folder.join("lxc.log");
        let console = self.folder.join(CONSOLE_LOG);
        state::remove_file(&log)?;
        let (log_path, console_path) = (log.to_string_lossy(), console.to_string_lossy());
        let ran = self.lxc(
            "lxc-start",
            &[
                "-d",
                "-l",
                "WARN",
                "-o",
                log_path.as_ref(),
                "-L",
                console_path.as_ref(),
            ],
        )?;
        if ran.code == Some(0) {
            return Ok(());
        }
        let log = fs::read_to_string(&log).unwrap_or(ran.stderr);
        Err(LabError::Start {
            node: self.name.clone(),
            detail: start_failure(&log),
        })
    }

    /// Kills the container, waits until nothing of it is left, and removes its folder.
    pub(super) fn end(&self) -> Result<(), LabError> {
        let deadline = Instant::now() + scaled(END_TIMEOUT);
        loop {
            self.end_processes()?;
            self.remove_interface()?;
            match state::remove_folder(&self.folder) {
                // A process wrote to the folder during removal; kill it and retry.
                Err(error) if error.is_not_empty() && Instant::now() < deadline => {
                    std::thread::sleep(POLL);
                }
                removed => return Ok(removed?),
            }
        }
    }

    /// Runs `lxc-stop`, and kills by pid if that fails.
    pub(super) fn end_processes(&self) -> Result<(), LabError> {
        if self.has_no_monitor() {
            return Ok(());
        }
        let stopped = self.lxc("lxc-stop", &["-k"])?;
        let deadline = Instant::now() + scaled(END_TIMEOUT);
        let mut by_force = false;
        let mut killed = Vec::new();
        loop {
            let monitors = self.monitor_pids();
            killed.retain(still_there);
            if monitors.is_empty() && killed.is_empty() && self.has_no_monitor() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let detail = format!("lxc-stop said: {}", host::last_lines(&stopped.stderr));
                return Err(LabError::Stuck {
                    container: self.name.clone(),
                    pid: monitors.first().copied().unwrap_or_default(),
                    detail,
                });
            }
            if stopped.code != Some(0) && !by_force && !monitors.is_empty() {
                by_force = true;
                for keeper in &monitors {
                    killed.extend(children(*keeper).filter_map(kill));
                    killed.extend(kill(*keeper));
                }
            }
            std::thread::sleep(POLL);
        }
    }

    /// Scans `/proc` twice: a single scan can miss a process that forks and exits meanwhile.
    fn has_no_monitor(&self) -> bool {
        self.monitor_pids().is_empty() && self.monitor_pids().is_empty()
    }

    /// The processes that hold the container: LXC's monitor, and an `lxc-start` that has not become it yet.
    fn monitor_pids(&self) -> Vec<u32> {
        let lxcpath = self.lxcpath.to_string_lossy();
        let monitor = format!("[lxc monitor] {lxcpath} {}", self.name);
        let is_keeper = |command: &str| {
            let words: Vec<&str> = command.split('\0').collect();
            words.first().is_some_and(|word| word.trim_end() == monitor)
                || (words
                    .first()
                    .is_some_and(|word| word.ends_with("lxc-start"))
                    && words.contains(&lxcpath.as_ref())
                    && words.contains(&self.name.as_str()))
        };
        processes()
            .filter(|pid| {
                let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
                is_keeper(&String::from_utf8_lossy(&command))
            })
            .collect()
    }

    /// The kernel removes the interface with the network namespace, a moment later than the processes.
    fn remove_interface(&self) -> Result<(), LabError> {
        let path = Path::new("/sys/class/net").join(&self.name);
        let deadline = Instant::now() + INTERFACE_TIMEOUT;
        while path.exists() && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
        if path.exists() {
            host::run(
                "ip",
                &["link", "delete", "dev", &self.name],
                scaled(QUICK_TIMEOUT),
            )?;
        }
        Ok(())
    }
}

/// The cause of a failed start. LXC logs it first; the last lines are the same for every cause.
fn start_failure(log: &str) -> String {
    let errors = log.lines().filter(|line| line.contains(" ERROR "));
    let first: Vec<&str> = errors.take(START_ERROR_LINES).collect();
    match first.is_empty() {
        true => host::last_lines(log),
        false => first.join("; "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_that_does_not_exist_holds_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateFolder::at(folder.path()).unwrap();
        assert!(
            Container::named(&state, "nobody-n1")
                .monitor_pids()
                .is_empty()
        );
    }

    #[test]
    fn a_failed_start_is_explained_by_the_first_errors() {
        let cause = "lxc-start n1 1 ERROR    network - bridge interface doesn't exist";
        let log = format!("lxc-start n1 0 WARN     cgfsng\n{cause}\n")
            + &"lxc-start n1 2 ERROR    lxc_start - The container failed to start\n".repeat(9);
        assert!(start_failure(&log).starts_with(cause));
        assert_eq!(start_failure("no such option\n"), "no such option");
    }
}
