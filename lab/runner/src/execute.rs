//! Runs one test, with its output in a file.

use std::{
    env,
    ffi::OsString,
    fs::{self, File},
    io::Write as _,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    process::{self, Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, WaitId, WaitIdOptions, getegid, geteuid, getgroups, waitid};

use crate::{
    discover::{Test, Workspace},
    needs::Need,
};

const SANDBOX: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/sandbox");
/// The package of the binary. Its tests run as the caller, because the binary calls sudo itself.
const BINARY: &str = "harness";
const DEFAULT_STATE: &str = "/var/lib/harness";
/// These limits only end a test that hangs.
const QUICK_LIMIT: &str = "20m";
const FULL_LIMIT: &str = "90m";
/// What `timeout` exits with.
const EXIT_TIMED_OUT: i32 = 124;
/// What a live test exits with if a race of the product may have spoiled it: `EX_TEMPFAIL` of sysexits.h.
const EXIT_TRY_AGAIN: i32 = 75;
/// How often such a test runs before it has failed.
const TRIES: usize = 3;
/// As `.cargo/config.toml` sets it for `cargo test`.
const SEED: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

pub struct TestOutcome {
    /// How the test ended, unless it passed.
    pub failure: Option<String>,
    pub took: Duration,
    /// Includes the processes that it started, and its containers.
    pub processor_time: Duration,
    pub log: PathBuf,
    /// The logs of the earlier tries.
    pub spoiled: Vec<PathBuf>,
    asks_for_another_try: bool,
}

pub struct TestExecutor {
    harness: PathBuf,
    logs: PathBuf,
    /// The state folder of the tests that need no lab.
    state_without_lab: PathBuf,
    is_full: bool,
    labs_made: AtomicU32,
}

impl TestExecutor {
    pub fn new(workspace: &Workspace, is_full: bool) -> Result<Self> {
        let logs = workspace.target.join("test-logs");
        let _ = fs::remove_dir_all(&logs);
        fs::create_dir_all(&logs).with_context(|| format!("cannot make {}", logs.display()))?;
        Ok(Self {
            harness: workspace.target.join("debug").join(BINARY),
            state_without_lab: logs.join("state"),
            logs,
            is_full,
            labs_made: AtomicU32::new(0),
        })
    }

    pub fn logs(&self) -> &Path {
        &self.logs
    }

    pub fn build_image(&self, options: &str) -> Result<TestOutcome> {
        let mut command = Command::new(&self.harness);
        command.args(["lab", "image", "build"]);
        command.args(options.split(' ')).stdin(Stdio::null());
        self.run_logged(&format!("image {options}"), command, &[])
    }

    pub fn run(&self, test: &Test) -> Result<TestOutcome> {
        self.with_tries(&test.title(), || self.command_of(test))
    }

    fn with_tries(
        &self,
        title: &str,
        command: impl Fn() -> Result<(Command, Vec<u8>)>,
    ) -> Result<TestOutcome> {
        let try_once = |title: &str| {
            let (command, input) = command()?;
            self.run_logged(title, command, &input)
        };
        let mut outcome = try_once(title)?;
        for number in 2..=TRIES {
            if !outcome.asks_for_another_try {
                break;
            }
            let earlier = outcome;
            outcome = try_once(&format!("{title} try {number}"))?;
            outcome.took += earlier.took;
            outcome.processor_time += earlier.processor_time;
            outcome.spoiled = earlier.spoiled;
            outcome.spoiled.push(earlier.log);
        }
        Ok(outcome)
    }

    /// The command of one try, in a new lab if it needs one, and its standard input.
    fn command_of(&self, test: &Test) -> Result<(Command, Vec<u8>)> {
        let mut variables: Vec<(OsString, OsString)> = vec![(SEED.0.into(), SEED.1.into())];
        variables.extend(env::vars_os());
        variables.push(("CARGO_MANIFEST_DIR".into(), test.folder.clone().into()));
        if self.is_full {
            variables.push(("HARNESS_TEST_FULL".into(), "1".into()));
        }
        let (mut command, input) = if test.has(Need::Lab) {
            self.sandbox(test, variables)?
        } else {
            // A lab that is up on this machine would become the default of the test's commands.
            variables.push((
                "HARNESS_STATE".into(),
                self.state_without_lab.clone().into(),
            ));
            let mut command = Command::new("env");
            command.envs(variables).stdin(Stdio::null());
            (command, Vec::new())
        };
        let limit = if self.is_full {
            FULL_LIMIT
        } else {
            QUICK_LIMIT
        };
        command.args(["timeout", "--foreground", "--kill-after=10s", limit]);
        command.args(&test.command).current_dir(&test.folder);
        Ok((command, input))
    }

    /// Returns the start of the command line, and what `sandbox` reads from its standard input.
    fn sandbox(
        &self,
        test: &Test,
        mut variables: Vec<(OsString, OsString)>,
    ) -> Result<(Command, Vec<u8>)> {
        let shared = env::var_os("HARNESS_STATE").unwrap_or_else(|| DEFAULT_STATE.into());
        let shared = std::path::absolute(shared)?;
        let images = env::var_os("HARNESS_IMAGES").unwrap_or_else(|| shared.join("images").into());
        let number = self.labs_made.fetch_add(1, Ordering::Relaxed);
        let state = shared.join(format!("test-{}-{number}", process::id()));
        variables.push(("HARNESS_IMAGES".into(), std::path::absolute(images)?.into()));
        variables.push(("HARNESS_STATE".into(), state.into()));

        // In a session of its own, sudo leaves the terminal alone.
        let mut command = Command::new("setsid");
        command.arg("--wait").stdin(Stdio::piped());
        if !geteuid().is_root() {
            command.args(["sudo", "-n"]);
        }
        command.args(["unshare", "--mount", "--pid", "--fork", "--mount-proc"]);
        if !test.has(Need::Network) {
            command.arg("--net");
        }
        command.arg(SANDBOX).arg(&self.harness);
        if geteuid().is_root() {
            // Nothing to change.
        } else if test.package == BINARY && !test.has(Need::Root) {
            let groups = getgroups()?.into_iter().chain([getegid()]);
            let groups: Vec<String> = groups.map(|id| id.as_raw().to_string()).collect();
            command.args([
                "setpriv".to_owned(),
                format!("--reuid={}", geteuid().as_raw()),
                format!("--regid={}", getegid().as_raw()),
                format!("--groups={}", groups.join(",")),
            ]);
        } else {
            let mut path = env::var_os("PATH").unwrap_or_default();
            path.push(":/usr/sbin:/sbin");
            variables.push(("PATH".into(), path));
            let of_root = [("HOME", "/root"), ("USER", "root"), ("LOGNAME", "root")];
            variables.extend(of_root.map(|(name, value)| (name.into(), value.into())));
        }
        let mut input = Vec::new();
        for (name, value) in variables {
            input.extend([name.as_bytes(), b"=", value.as_bytes(), b"\0"].concat());
        }
        input.push(0);
        Ok((command, input))
    }

    fn run_logged(&self, title: &str, mut command: Command, input: &[u8]) -> Result<TestOutcome> {
        let name = title.replace("::", ".").replace([' ', '/'], "_");
        let log = self.logs.join(format!("{name}.log"));
        // Not a pipe: a daemon that the test leaves would hold it open.
        let file = File::create(&log).with_context(|| format!("cannot write {}", log.display()))?;
        command.stdout(file.try_clone()?).stderr(file);
        let started = Instant::now();
        let mut child = command
            .spawn()
            .with_context(|| format!("cannot start {:?}", command.get_program()))?;
        // Stays open while the test runs: a sandbox ends its test once this process is gone.
        let mut pipe = child.stdin.take();
        if let Some(pipe) = &mut pipe {
            // A sandbox that did not start says why in the log.
            let _ = pipe.write_all(input);
        }
        let processor_time = processor_time_at_exit(&child).unwrap_or_default();
        let status = child.wait()?;
        let failure = match status.code() {
            Some(0) => None,
            Some(EXIT_TIMED_OUT) => Some("timed out".to_owned()),
            Some(EXIT_TRY_AGAIN) => Some(format!("spoiled in all {TRIES} tries")),
            _ => Some(status.to_string()),
        };
        Ok(TestOutcome {
            failure,
            took: started.elapsed(),
            processor_time,
            log,
            spoiled: Vec::new(),
            asks_for_another_try: status.code() == Some(EXIT_TRY_AGAIN),
        })
    }
}

/// Waits for the child's end without reaping it, so that the kernel still has its figures.
fn processor_time_at_exit(child: &Child) -> Option<Duration> {
    let id = WaitId::Pid(Pid::from_child(child));
    waitid(id, WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).ok()?;
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id())).ok()?;
    // Fields 14 to 17 of proc_pid_stat(5). The third one follows the name.
    let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
    let ticks: u64 = fields.filter_map(|it| it.parse::<u64>().ok()).sum();
    let ticks_per_s = rustix::param::clock_ticks_per_second();
    Some(Duration::from_millis(ticks * 1000 / ticks_per_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_spoiled_test_is_tried_again_and_not_for_ever() {
        let logs = env::temp_dir().join(format!("harness-runner-{}", process::id()));
        fs::create_dir_all(&logs).unwrap();
        let executor = TestExecutor {
            harness: PathBuf::new(),
            logs: logs.clone(),
            state_without_lab: PathBuf::new(),
            is_full: false,
            labs_made: AtomicU32::new(0),
        };
        for (codes, has_passed, spoiled) in [
            (&[0][..], true, 0),
            (&[101], false, 0),
            (&[75, 75, 0], true, 2),
            (&[75, 101], false, 1),
            (&[75, 75, 75], false, 2),
        ] {
            let tries = std::cell::Cell::new(0);
            let exiting = || {
                let code = codes[tries.replace(tries.get() + 1)];
                let mut command = Command::new("sh");
                command.args(["-c", &format!("exit {code}")]);
                Ok((command, Vec::new()))
            };
            let outcome = executor.with_tries("test", exiting).unwrap();
            assert_eq!(outcome.failure.is_none(), has_passed, "{codes:?}");
            assert_eq!(outcome.spoiled.len(), spoiled, "{codes:?}");
        }
        fs::remove_dir_all(logs).unwrap();
    }
}
