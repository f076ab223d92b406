//! Runs the command of a build in its container, and follows its output.

use std::{
    io::{self, PipeReader, Read as _},
    os::unix::fs::fchown,
    path::PathBuf,
    process::{Child, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

use harness_core::length;

use super::{BuildEvent, BuildMethod, GO_VARIABLES, PROXY_VARIABLES, SourceError, log::BuildLog};
use crate::{
    host,
    image::{BuildPhase, BuildProgress, Image},
    state::{self, StateError},
};

pub(super) const CONTAINER: &str = include_str!("container.sh");
const NAMESPACES: &str =
    "--pdeathsig KILL unshare --mount --pid --ipc --uts --fork --kill-child bash -ec";
const PATH: &str = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const NOBODY: u32 = 65534;
const TIMEOUT: Duration = Duration::from_secs(60 * 60);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
const PROGRESS_LINE_CHARS: usize = 100;
const CHUNK_BYTES: usize = 64 << 10;
/// A build that prints faster than its log is written waits after so many chunks.
const QUEUED_CHUNKS: usize = 16;

pub(super) struct Compilation<'a> {
    /// Has the sources in `src`, and gets what the build installs in `out`.
    pub folder: PathBuf,
    pub log: PathBuf,
    pub name: &'a str,
    pub method: &'a BuildMethod<'a>,
    pub builder: &'a Image,
}

impl Compilation<'_> {
    pub fn run(&self, on_event: &mut dyn FnMut(BuildEvent<'_>)) -> Result<(), SourceError> {
        for folder in ["out", "program", "tmp"] {
            state::remove_folder(&self.folder.join(folder))?;
        }
        let unwritable = || StateError::io("cannot write", &self.log);
        let mut log = BuildLog::create(&self.log).map_err(unwritable())?;
        on_event(BuildEvent::Began(&self.log));
        let (command, modules) = match self.method {
            BuildMethod::Command(command) => ((*command).to_owned(), String::new()),
            BuildMethod::Module(module, program) => {
                let detail = format!("{}: downloading its Go modules", self.name);
                let step = BuildProgress::at(BuildPhase::Download, &detail);
                on_event(BuildEvent::Step(&step));
                let suite = self.builder.meta.recipe.suite();
                program.prepare_for_checkout(&self.folder.join("program"), suite, module)?
            }
        };
        let (mut child, output) = self.start(&command, &modules)?;
        let has_ended = self.follow(&chunks_of(output), &mut log, on_event);
        if !matches!(has_ended, Ok(true)) {
            // It may have ended meanwhile.
            let _ = child.kill();
        }
        let ended = child.wait_with_output();
        let ended = ended.map_err(StateError::io("cannot wait for the build in", &self.folder))?;
        log.finish().map_err(unwritable())?;
        let (lines, path) = (log.last_lines(), self.log.display());
        if !has_ended.map_err(unwritable())? {
            return Err(host::HostError::TimedOut {
                command: format!("the build, whose output is in {path},"),
                timeout: TIMEOUT,
            }
            .into());
        }
        match String::from_utf8_lossy(&ended.stdout).trim() {
            "0" => Ok(()),
            "" => {
                Err(host::failed("the build's container", ended.status.code(), "", &lines).into())
            }
            status => Err(SourceError::Failed(format!(
                "{lines}\nIt ended with status {status}; its output is in {path}"
            ))),
        }
    }

    /// Returns the container's process, and the pipe of all that the build prints.
    fn start(&self, command: &str, modules: &str) -> Result<(Child, PipeReader), SourceError> {
        let names = PROXY_VARIABLES.iter().chain(&GO_VARIABLES);
        let passed = names.filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut container = host::command("setpriv")?;
        container
            .env_clear()
            .env("PATH", PATH)
            .envs(passed)
            .args(NAMESPACES.split(' '))
            .args([CONTAINER, "bash"])
            .args([&self.folder, &self.builder.rootfs])
            .args([modules, &NOBODY.to_string(), command])
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let started = io::pipe().and_then(|(reader, writer)| {
            // Only its owner can open a pipe again, as `>/dev/stderr` does.
            fchown(&writer, Some(NOBODY), Some(NOBODY))?;
            Ok((container.stderr(writer).spawn()?, reader))
        });
        Ok(started.map_err(StateError::io("cannot start the build in", &self.folder))?)
    }

    /// Logs the output and reports progress. Returns false if the time was up before the output ended.
    fn follow(
        &self,
        chunks: &Receiver<Vec<u8>>,
        log: &mut BuildLog,
        on_event: &mut dyn FnMut(BuildEvent<'_>),
    ) -> io::Result<bool> {
        let started_at = Instant::now();
        let mut reported_at = started_at;
        while started_at.elapsed() < TIMEOUT {
            match chunks.recv_timeout(PROGRESS_INTERVAL) {
                Ok(chunk) => log.add(&chunk)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(true),
            }
            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                reported_at = Instant::now();
                let elapsed = length::write(Duration::from_secs(started_at.elapsed().as_secs()));
                let line = log.last_line();
                let detail = format!("{} {elapsed}  {line:.PROGRESS_LINE_CHARS$}", self.name);
                let step = BuildProgress::at(BuildPhase::Compile, detail.trim_end());
                on_event(BuildEvent::Step(&step));
            }
        }
        Ok(false)
    }
}

/// Reads a pipe on a new thread, until it ends or the receiver is dropped.
fn chunks_of(mut pipe: PipeReader) -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::sync_channel(QUEUED_CHUNKS);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = pipe.read(&mut buffer) {
            if sender.send(buffer[..length].to_vec()).is_err() {
                break;
            }
        }
    });
    receiver
}
