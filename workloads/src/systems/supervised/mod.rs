//! The process of a system on a node, under the agent's supervisor: start, stop, kill, pause and wipe.
//!
//! See [`harness_capabilities`] for the contract. Every result is an effect that a script of
//! [`super::scripts`] observed on the node, never just a request.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use harness_capabilities::{CapabilityError, ProcessEvidence};
use harness_lab::{
    Daemon, Exec, Node, TransportError, patience::scaled, provider::ssh::kill_systems,
};

use self::exits::{ExitFile, exits_in};
use super::{alterations, scripts};

mod exits;
mod log_tail;
mod program;
#[cfg(test)]
mod real_process_tests;

pub use program::SupervisedProgram;
pub(crate) use program::signal_faults;

/// Time for a script that does not wait for anything.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);
/// A new process must survive this long to count as started.
const START_WATCH: Duration = Duration::from_millis(100);
/// Bytes read of a file that holds a line or two.
const SMALL_FILE_BYTES: usize = 4096;

/// The status line of a script.
#[derive(Debug, PartialEq, Eq)]
enum ScriptStatus {
    Running(u32),
    Absent,
    Gone(u32),
    Alive(u32),
    State(u32, String),
}

fn parse(text: &str) -> Option<ScriptStatus> {
    // The last status line counts, since a script may print the initial state first.
    text.lines().rev().find_map(|line| {
        let mut words = line.split_whitespace();
        let word = words.next()?;
        let pid = words.next().and_then(|pid| pid.parse().ok());
        match (word, pid) {
            ("running", Some(pid)) => Some(ScriptStatus::Running(pid)),
            ("absent", None) => Some(ScriptStatus::Absent),
            ("gone", Some(pid)) => Some(ScriptStatus::Gone(pid)),
            ("alive", Some(pid)) => Some(ScriptStatus::Alive(pid)),
            ("state", Some(pid)) => Some(ScriptStatus::State(pid, words.next()?.to_owned())),
            _ => None,
        }
    })
}

/// Runs a script and returns its stdout. A non-zero exit is an error. `timeout` is for an ordinary machine.
pub(super) async fn script(
    node: &Node,
    what: &str,
    text: String,
    timeout: Duration,
) -> Result<String, CapabilityError> {
    let output = node
        .transport
        .exec(Exec::shell(text).timeout(scaled(timeout)))
        .await?;
    if output.status.success() {
        return Ok(output.stdout_text());
    }
    Err(CapabilityError::failed(
        what,
        node,
        format!("{:?}; {}", output.status, output.stderr_text().trim()),
    ))
}

/// Kills what earlier runs left running, which may hold the system's ports and would disturb the test.
/// Undoes their alterations too.
pub(super) async fn kill_other_systems(node: &Node) -> Result<(), CapabilityError> {
    let what = "end the systems that an earlier run left running";
    let timeout = Duration::from_secs(u64::from(scripts::KILL_WAIT_S)) + SCRIPT_TIMEOUT;
    node.identity.reset();
    let text = kill_systems() + &alterations::undo_script();
    script(node, what, text, timeout).await.map(drop)
}

fn unexpected_output(what: &str, node: &Node, text: &str) -> CapabilityError {
    CapabilityError::failed(what, node, format!("its script printed {text:?}"))
}

/// The name and files of a system's supervised process.
#[derive(Clone, Copy, Debug)]
pub struct Supervised {
    /// The program's name, for messages.
    pub program: &'static str,
    /// Holds everything that the harness puts on a node for it: `/srv/harness/NAME`, which `lab down` removes.
    /// Must need no shell quoting.
    pub base: &'static str,
    /// Name of its log in that folder.
    pub log: &'static str,
    /// How long a graceful stop is waited for, in seconds.
    pub stop_wait_s: u32,
}

impl Supervised {
    fn file(&self, name: &str) -> PathBuf {
        Path::new(self.base).join(name)
    }

    /// The variable that keeps a program's temporary files in `base`. go-dqlite writes its YAML files through
    /// temporary ones, and a kill would leave those in `/tmp` after `lab down`.
    pub(crate) fn temporary_files_variable(&self) -> (String, String) {
        ("TMPDIR".to_owned(), self.base.to_owned())
    }

    /// `PID STARTTIME` of the process that runs, or ran last.
    pub fn pid_file(&self) -> PathBuf {
        self.file("pid")
    }

    /// The stdout and stderr of all its processes, appended.
    pub fn log_file(&self) -> PathBuf {
        self.file(self.log)
    }

    /// How the last process ended.
    pub fn exit_file(&self) -> PathBuf {
        self.file("exit.json")
    }

    /// Earlier exit records, one per line.
    pub fn exits_file(&self) -> PathBuf {
        self.file("exits.jsonl")
    }

    /// The pid, if the process is running.
    pub(super) async fn running(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        Ok(self.running_by_files(node).await?)
    }

    /// The process that was started last, whether it still runs or not.
    pub(super) async fn newest(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        let pid_record = read_if_exists(node, &self.pid_file()).await?;
        let first = pid_record
            .as_deref()
            .and_then(|pid_record| pid_record.split_whitespace().next());
        Ok(first.and_then(|pid| pid.parse().ok()))
    }

    /// Like [`Self::running`], with the transport's own error. It reads two files and starts no process.
    pub(super) async fn running_by_files(
        &self,
        node: &Node,
    ) -> Result<Option<u32>, TransportError> {
        let Some(pid_record) = read_if_exists(node, &self.pid_file()).await? else {
            return Ok(None);
        };
        let mut words = pid_record.split_whitespace();
        let (Some(pid), Some(start)) = (
            words.next().and_then(|word| word.parse::<u32>().ok()),
            words.next(),
        ) else {
            return Ok(None);
        };
        let stat = read_if_exists(node, Path::new(&format!("/proc/{pid}/stat"))).await?;
        Ok(stat.filter(|stat| is_process(stat, start)).map(|_| pid))
    }

    /// Stops the process with a shell command that can use `$pid`, and waits for the exit. `at_ns` delays the
    /// command until that instant of the node's monotonic clock.
    pub(super) async fn stop(
        &self,
        node: &Node,
        words: &str,
        command: &str,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let command = at_ns.map_or_else(
            || command.to_owned(),
            |at_ns| scripts::at_instant(at_ns, command),
        );
        let text = scripts::stop(self.base, &command, self.stop_wait_s);
        self.end(node, words, text, self.stop_wait_s).await
    }

    /// Sends SIGKILL and waits for the exit.
    pub(super) async fn kill(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let text = scripts::kill(self.base);
        self.end(node, "SIGKILL", text, scripts::KILL_WAIT_S).await
    }

    /// Runs a script that terminates the process, and returns the evidence.
    pub(super) async fn end(
        &self,
        node: &Node,
        signal: &str,
        text: String,
        wait_s: u32,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let what = format!("end {} by {signal}", self.program);
        let timeout = Duration::from_secs(u64::from(wait_s)) + SCRIPT_TIMEOUT;
        let text = script(node, &what, text, timeout).await?;
        match parse(&text) {
            Some(ScriptStatus::Absent) => Ok(ProcessEvidence {
                pid: None,
                detail: "no process was there".to_owned(),
            }),
            Some(ScriptStatus::Gone(pid)) => {
                let end = exits_in(&text)
                    .iter()
                    .find(|exit| exit.pid == pid)
                    .map_or_else(
                        || "its exit status is unknown".to_owned(),
                        ExitFile::describe,
                    );
                let late = scripts::lateness_us(&text).map_or_else(String::new, |late| {
                    format!(", asked {late} µs after the instant that was set for all")
                });
                Ok(ProcessEvidence {
                    pid: Some(pid),
                    detail: format!("process {pid} gone after {signal}, {end}{late}"),
                })
            }
            Some(ScriptStatus::Alive(pid)) => Err(CapabilityError::NotObserved {
                what: format!("the end of process {pid} after {signal}"),
                node: node.name.to_string(),
                waited_ms: u64::from(wait_s) * 1000,
            }),
            _ => Err(unexpected_output(&what, node, &text)),
        }
    }

    /// Sends SIGSTOP and waits for state T.
    pub(super) async fn pause(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.change_state(node, "SIGSTOP", scripts::pause(self.base))
            .await
    }

    /// Sends SIGCONT and waits until the state is not T.
    pub(super) async fn resume(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.change_state(node, "SIGCONT", scripts::resume(self.base))
            .await
    }

    async fn change_state(
        &self,
        node: &Node,
        signal: &str,
        text: String,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let what = format!("send {signal} to {}", self.program);
        let text = script(node, &what, text, SCRIPT_TIMEOUT).await?;
        match parse(&text) {
            Some(ScriptStatus::Absent) => Ok(ProcessEvidence {
                pid: None,
                detail: "no process was there".to_owned(),
            }),
            Some(ScriptStatus::State(pid, state)) => Ok(ProcessEvidence {
                pid: Some(pid),
                detail: format!("process {pid} in state {state} after {signal}"),
            }),
            Some(ScriptStatus::Alive(pid)) => Err(CapabilityError::NotObserved {
                what: format!("the effect of {signal} on process {pid}"),
                node: node.name.to_string(),
                waited_ms: u64::from(scripts::PAUSE_WAIT_S) * 1000,
            }),
            _ => Err(unexpected_output(&what, node, &text)),
        }
    }

    /// Waits for a pending stop, then starts the process unless it is running.
    pub(super) async fn start(
        &self,
        node: &Node,
        argv: Vec<String>,
        env: Vec<(String, String)>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        if let Some(running) = self.prepare_start(node).await? {
            return Ok(running);
        }
        self.launch(node, argv, env).await
    }

    /// Waits for a pending stop, and returns the running process, if any.
    pub(super) async fn prepare_start(
        &self,
        node: &Node,
    ) -> Result<Option<ProcessEvidence>, CapabilityError> {
        let prepare = format!("prepare the start of {}", self.program);
        let timeout = Duration::from_secs(u64::from(self.stop_wait_s)) + SCRIPT_TIMEOUT;
        let before = scripts::before_start(self.base, self.stop_wait_s);
        let text = script(node, &prepare, before, timeout).await?;
        match parse(&text) {
            Some(ScriptStatus::Running(pid)) => Ok(Some(ProcessEvidence {
                pid: Some(pid),
                detail: format!("process {pid} was running"),
            })),
            Some(ScriptStatus::Absent) => Ok(None),
            _ => Err(unexpected_output(&prepare, node, &text)),
        }
    }

    /// Starts the process, which must not be running.
    pub(super) async fn launch(
        &self,
        node: &Node,
        argv: Vec<String>,
        env: Vec<(String, String)>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let pid = node
            .transport
            .spawn(Daemon {
                argv,
                env,
                pid_file: self.pid_file(),
                log_file: self.log_file(),
                exit_file: self.exit_file(),
            })
            .await?;
        tokio::time::sleep(START_WATCH).await;
        if self.running(node).await? == Some(pid) {
            return Ok(ProcessEvidence {
                pid: Some(pid),
                detail: format!("process {pid} runs"),
            });
        }
        Err(CapabilityError::failed(
            format!("start {}", self.program),
            node,
            self.log_tail(node).await,
        ))
    }

    /// Kills the process and those of other systems, runs the shell command `release`, and empties the base folder.
    pub(super) async fn wipe(&self, node: &Node, release: &str) -> Result<(), CapabilityError> {
        self.remove(node, scripts::wipe(self.base, release)).await?;
        kill_other_systems(node).await
    }

    /// Runs the shell command `release`, which removes data, if nothing runs.
    pub(super) async fn release(&self, node: &Node, release: &str) -> Result<(), CapabilityError> {
        self.remove(node, scripts::release(self.base, release))
            .await
    }

    async fn remove(&self, node: &Node, text: String) -> Result<(), CapabilityError> {
        let what = format!("wipe {}", self.program);
        let timeout = Duration::from_secs(u64::from(scripts::KILL_WAIT_S) * 2);
        let text = script(node, &what, text, timeout).await?;
        match parse(&text) {
            Some(ScriptStatus::Absent | ScriptStatus::Gone(_)) => Ok(()),
            Some(ScriptStatus::Alive(pid)) => Err(CapabilityError::NotObserved {
                what: format!("the end of process {pid} before its data is wiped"),
                node: node.name.to_string(),
                waited_ms: u64::from(scripts::KILL_WAIT_S) * 1000,
            }),
            _ => Err(unexpected_output(&what, node, &text)),
        }
    }
}

/// A small file as text; `None` if it is not there.
pub(super) async fn read_if_exists(
    node: &Node,
    path: &Path,
) -> Result<Option<String>, TransportError> {
    match node.transport.read_file(path, 0, SMALL_FILE_BYTES).await {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(TransportError::Refused { source, .. }) if is_gone(&source) => Ok(None),
        Err(error) => Err(error),
    }
}

/// No such file, or (in `/proc`) no such process any more.
fn is_gone(error: &std::io::Error) -> bool {
    const ESRCH: i32 = 3;
    error.kind() == std::io::ErrorKind::NotFound || error.raw_os_error() == Some(ESRCH)
}

/// Whether a `/proc/PID/stat` line describes a live process, not a zombie, with the start time `start`.
fn is_process(stat: &str, start: &str) -> bool {
    // The second field is a name in brackets, which may hold anything.
    let Some((_, rest)) = stat.rsplit_once(") ") else {
        return false;
    };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    !matches!(fields.first(), None | Some(&("Z" | "X"))) && fields.get(19) == Some(&start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_output_is_parsed() {
        for (text, expected) in [
            ("running 12 S\n", Some(ScriptStatus::Running(12))),
            ("absent\n", Some(ScriptStatus::Absent)),
            (
                "gone 7\n{\"pid\":7,\"signal\":9,\"core\":false}\n",
                Some(ScriptStatus::Gone(7)),
            ),
            ("alive 7\n", Some(ScriptStatus::Alive(7))),
            ("state 7 T\n", Some(ScriptStatus::State(7, "T".to_owned()))),
            ("", None),
            ("running\n", None),
        ] {
            assert_eq!(parse(text), expected, "{text:?}");
        }
    }
}
