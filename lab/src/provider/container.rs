//! Starts, inspects and destroys one LXC container.
//!
//! Contract:
//! - a stop is verified: LXC's monitor, any `lxc-start` and the interface are gone;
//! - processes that LXC fails to stop are found by folder and name, and killed by pid.

use std::{
    fs,
    io::Read as _,
    net::{SocketAddr, TcpStream},
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal},
};

use super::{LabError, LxcSpec, NodeRecord, identity::SSH_PORT};
use crate::{
    host::{self, QUICK_TIMEOUT},
    node::NodeName,
    patience::scaled,
    state::{self, StateFolder},
};

/// How long a started node may take until its SSH server answers.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long one attempt to connect may take.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Interval of polling for the SSH server and for a container's exit.
const POLL: Duration = Duration::from_millis(10);
/// How long a killed container may take to be gone.
const END_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the kernel may take to remove its interface.
const INTERFACE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many errors of LXC's log go into the error of a failed start.
const START_ERROR_LINES: usize = 3;

/// Connects and reads the first bytes that an SSH server sends.
pub(super) fn ssh_banner(address: SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&address, scaled(CONNECT_TIMEOUT))?;
    stream.set_read_timeout(Some(scaled(CONNECT_TIMEOUT)))?;
    let mut banner = [0; 4];
    stream.read_exact(&mut banner)?;
    if &banner == b"SSH-" {
        return Ok(());
    }
    Err(std::io::Error::new(
        std::io::ErrorKind::InvalidData,
        "the peer is not an SSH server",
    ))
}

/// One container, running or not.
pub(super) struct Container {
    lxcpath: PathBuf,
    /// Also the name of its interface on the controller.
    pub(super) name: String,
    pub(super) folder: PathBuf,
}

impl Container {
    pub(super) fn new(state: &StateFolder, spec: &LxcSpec, node: &NodeName) -> Self {
        Self::named(state, &format!("{}-{node}", spec.bridge))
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

    pub(super) fn init_pid(&self) -> Result<Option<u32>, LabError> {
        // LXC reports a container that it does not know on its exit code, and prints no process.
        let ran = self.lxc("lxc-info", &["-p", "-H"])?;
        Ok(ran.stdout.trim().parse().ok().filter(|pid| *pid > 0))
    }

    pub(super) fn start(&self) -> Result<(), LabError> {
        let log = self.folder.join("lxc.log");
        let console = self.folder.join("console.log");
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

    pub(super) fn wait_for_answer(&self, node: &NodeRecord) -> Result<(), LabError> {
        let address = SocketAddr::new(node.address, SSH_PORT);
        let deadline = Instant::now() + scaled(ANSWER_TIMEOUT);
        loop {
            match ssh_banner(address) {
                Ok(()) => return Ok(()),
                Err(error) if Instant::now() >= deadline => {
                    let console = fs::read_to_string(self.folder.join("console.log"));
                    let output = host::last_lines(&console.unwrap_or_default());
                    let detail = format!("{address}: {error}; its console says: {output}");
                    return Err(LabError::Unresponsive {
                        node: node.name.to_string(),
                        detail,
                    });
                }
                Err(_) => std::thread::sleep(POLL),
            }
        }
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

fn processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Sends SIGKILL and returns a pidfd to wait on; `None` if the process is already gone.
fn kill(pid: u32) -> Option<OwnedFd> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw)?;
    let process = pidfd_open(pid, PidfdFlags::empty()).ok()?;
    pidfd_send_signal(&process, Signal::KILL).ok()?;
    Some(process)
}

fn still_there(process: &OwnedFd) -> bool {
    let mut ended = [PollFd::new(process, PollFlags::IN)];
    !matches!(poll(&mut ended, Some(&Timespec::default())), Ok(1))
}

fn children(parent: u32) -> impl Iterator<Item = u32> {
    processes().filter(move |pid| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The name is in parentheses and may hold anything; the parent is the second word after it.
        let after = stat.rsplit_once(") ").map(|(_, rest)| rest);
        let its_parent = after
            .and_then(|rest| rest.split(' ').nth(1))
            .and_then(|ppid| ppid.parse().ok());
        its_parent == Some(parent)
    })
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
