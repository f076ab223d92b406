//! The child process of a pool, from both sides. It is the same program, so it knows the same systems.
//!
//! Its standard input is a file with its task, and its standard output one with a JSON message on each line. A pipe
//! would break when the pool is killed, and would stay open in any daemon that the child starts.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::{
        fs::FileExt as _,
        process::{CommandExt as _, parent_id},
    },
    path::PathBuf,
    process::{self, Command, ExitStatus},
    sync::Mutex,
    time::{Duration, Instant},
};

use harness_core::{exit::Exit, signature::Signature, sync::Lock};
use harness_lab::{
    image::BuildPhase,
    patience,
    provider::LabProgress,
    state::{IMAGES_VARIABLE, STATE_VARIABLE},
};
use harness_run::{cancel::CancelLevel, unformed};
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use super::slots::{self, Claim, SLOT_VARIABLE};
use crate::{
    failure::{ClassifiedFailure, Failure, Untestable},
    lab,
    observer::{self, Observer},
    request::RunRequest,
    results::display_path,
    run::PreparedRun,
};

pub(super) const POLL: Duration = Duration::from_millis(10);
/// How long a child may take to heal after the second signal, before it is killed.
pub(super) const HEAL_TIMEOUT: Duration = Duration::from_secs(120);
/// The only argument of a child.
const ARGUMENT: &str = "--child-of-pool";
/// The `HARNESS_*` variables that children inherit.
const INHERITED: [&str; 4] = [
    "HARNESS_MIRROR",
    harness_lab::provider::ACCELERATOR_VARIABLE,
    STATE_VARIABLE,
    IMAGES_VARIABLE,
];
const IMAGE_MESSAGE_INTERVAL: Duration = Duration::from_secs(5);
/// How much of the end of its standard error explains a child that gave no answer.
const STDERR_TAIL_BYTES: u64 = 1024;

#[derive(Serialize, Deserialize)]
pub(super) enum ChildTask {
    Run(RunRequest),
    RemoveLab { forget: bool },
}

#[derive(Serialize, Deserialize)]
struct Task {
    work: ChildTask,
    timeout_scale: u32,
    pool_pid: u32,
}

#[derive(Serialize, Deserialize)]
enum Message {
    /// A step of an image's build, which takes minutes in which the pool would seem to hang.
    Image(String),
    /// The image is ready, and the run goes on.
    ImageReady,
    Answer(ChildAnswer),
}

#[derive(Default, Serialize, Deserialize)]
struct ChildAnswer {
    folder: Option<PathBuf>,
    error: Option<String>,
    /// These two are those of a [`ClassifiedFailure`].
    untestable: Option<Untestable>,
    error_without_path: Option<String>,
}

impl ChildAnswer {
    /// Records the failure, and returns its exit code.
    fn fail(&mut self, classified: ClassifiedFailure) -> Exit {
        self.error = Some(classified.failure.message);
        self.untestable = classified.untestable;
        self.error_without_path = classified.without_path;
        classified.failure.exit
    }
}

/// How a child ended.
#[derive(Clone, Debug)]
pub struct Finished {
    pub exit: Exit,
    /// The run's folder, if it was judged.
    pub folder: Option<PathBuf>,
    /// One line on why the exit code is no verdict.
    pub error: String,
    pub elapsed: Duration,
    /// The pool interrupted it, because of a signal, a failure or the end of the budget.
    pub was_cut: bool,
}

impl Finished {
    /// Whether the exit code is a verdict.
    pub fn is_judged(&self) -> bool {
        matches!(self.exit, Exit::Valid | Exit::Invalid | Exit::Unknown)
    }
}

/// How a child ended, with the class of its failure.
#[derive(Clone, Debug)]
pub(crate) struct ChildEnd {
    pub finished: Finished,
    pub untestable: Option<Untestable>,
    /// The error without the path of the run's folder, if it has one. Runs that fail alike have the same text here.
    pub error_without_path: Option<String>,
}

impl ChildEnd {
    pub fn formed_no_cluster(&self) -> bool {
        self.untestable == Some(Untestable::NoCluster)
    }

    /// The signature that stands in for a verdict if the cluster did not form.
    pub fn unformed_signature(&self) -> Option<Signature> {
        self.formed_no_cluster().then(unformed::fixed_signature)
    }

    /// The child's failure as one of the whole command.
    pub fn failure(&self) -> ClassifiedFailure {
        ClassifiedFailure {
            failure: Failure {
                exit: self.finished.exit,
                message: self.finished.error.clone(),
            },
            untestable: self.untestable,
            without_path: self.error_without_path.clone(),
        }
    }
}

pub(super) struct Child {
    process: process::Child,
    stdout: File,
    stdout_read_bytes: u64,
    stderr: File,
    answer: Option<ChildAnswer>,
    started: Instant,
    /// The level that signals have raised, and when.
    signalled: (CancelLevel, Instant),
    /// Whether this child is to leave, although the pool goes on.
    is_cut: bool,
    waits_for_image_since: Option<Instant>,
}

impl Child {
    pub(super) fn start(work: ChildTask, claim: Option<&Claim>) -> Result<Self, Failure> {
        let start = || {
            let task = Task {
                work,
                timeout_scale: patience::scale(),
                pool_pid: process::id(),
            };
            let [stdin, stdout, stderr] = [(); 3].map(|()| tempfile::tempfile());
            let (stdin, stdout, stderr) = (stdin?, stdout?, stderr?);
            stdin.write_all_at(&serde_json::to_vec(&task)?, 0)?;
            let mut command = command();
            if let Some(claim) = claim {
                claim.configure(&mut command);
            }
            command
                .stdin(stdin)
                .stdout(stdout.try_clone()?)
                .stderr(stderr.try_clone()?);
            io::Result::Ok(Self {
                process: command.spawn()?,
                stdout,
                stdout_read_bytes: 0,
                stderr,
                answer: None,
                started: Instant::now(),
                signalled: (CancelLevel::Run, Instant::now()),
                is_cut: false,
                waits_for_image_since: None,
            })
        };
        start().map_err(|error| Failure::because("a child process cannot be run", &error))
    }

    /// Makes it heal and exit without a verdict.
    pub(super) fn cut(&mut self) {
        self.is_cut = true;
    }

    /// Whether it builds an image, or waits while another process builds that image.
    pub(super) fn waits_for_image(&self) -> bool {
        self.waits_for_image_since.is_some()
    }

    /// Returns its end, or else sends it one signal for each rise of `level`.
    pub(super) fn poll(&mut self, level: CancelLevel) -> Option<ChildEnd> {
        let status = self.process.try_wait().transpose();
        self.read_messages();
        if let Some(status) = status {
            return Some(self.finished(status));
        }
        let level = if self.is_cut {
            CancelLevel::Leave
        } else {
            level
        };
        let (sent, sent_at) = self.signalled;
        // Signals to a child that was not waited for do not fail.
        if level > sent {
            // Two different signals, because the kernel merges equal ones that are pending.
            let (signal, reached) = match sent {
                CancelLevel::Run => (Signal::INT, CancelLevel::Stop),
                _ => (Signal::TERM, CancelLevel::Leave),
            };
            let _ = kill_process(Pid::from_child(&self.process), signal);
            self.signalled = (reached, Instant::now());
        } else if sent == CancelLevel::Leave && sent_at.elapsed() > patience::scaled(HEAL_TIMEOUT) {
            let _ = self.process.kill();
        }
        None
    }

    fn read_messages(&mut self) {
        let bytes = read_from(&self.stdout, self.stdout_read_bytes);
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        for line in lines.filter(|line| line.ends_with(b"\n")) {
            self.stdout_read_bytes += line.len() as u64;
            match serde_json::from_slice(line) {
                Ok(Message::Image(step)) => {
                    self.waits_for_image_since.get_or_insert_with(Instant::now);
                    observer::note(&step);
                }
                Ok(Message::ImageReady) => {
                    // The image is no part of the run's duration, from which later runs are estimated.
                    if let Some(since) = self.waits_for_image_since.take() {
                        self.started += since.elapsed();
                    }
                }
                Ok(Message::Answer(answer)) => self.answer = Some(answer),
                // The code of an added system may print.
                Err(_) => {}
            }
        }
    }

    fn finished(&mut self, status: io::Result<ExitStatus>) -> ChildEnd {
        let is_signalled = self.signalled.0 > CancelLevel::Run;
        let exit = match status.as_ref().ok().and_then(exit_of) {
            None | Some(Exit::HarnessFailure) if is_signalled => Exit::Interrupted,
            // Without an answer, a code such as 1 is no verdict.
            Some(exit) if self.answer.is_some() => exit,
            _ => Exit::HarnessFailure,
        };
        let answer = self.answer.take().unwrap_or_default();
        let error = answer.error.unwrap_or_else(|| match (exit, status) {
            (Exit::Interrupted, _) => "the run was interrupted".to_owned(),
            (_, Ok(status)) => format!("the process ended with {status}{}", self.stderr_tail()),
            (_, Err(error)) => format!("the process is lost: {error}"),
        });
        let first_line = |text: String| text.lines().next().unwrap_or_default().to_owned();
        ChildEnd {
            finished: Finished {
                exit,
                folder: answer.folder,
                error: first_line(error),
                elapsed: self.started.elapsed(),
                was_cut: is_signalled && exit == Exit::Interrupted,
            },
            untestable: answer.untestable,
            error_without_path: answer.error_without_path.map(first_line),
        }
    }

    fn stderr_tail(&self) -> String {
        let size = self.stderr.metadata().map_or(0, |file| file.len());
        let tail = read_from(&self.stderr, size.saturating_sub(STDERR_TAIL_BYTES));
        let tail = String::from_utf8_lossy(&tail);
        tail.lines().flat_map(|line| ["; ", line]).collect()
    }
}

/// Leaves the file's offset alone, which the child shares.
fn read_from(file: &File, offset: u64) -> Vec<u8> {
    let (mut bytes, mut buffer) = (Vec::new(), [0; 8192]);
    while let Ok(count @ 1..) = file.read_at(&mut buffer, offset + bytes.len() as u64) {
        bytes.extend_from_slice(&buffer[..count]);
    }
    bytes
}

/// This program, without the options in its environment.
fn command() -> Command {
    // The link still works after a build or an upgrade has replaced the file.
    let program = std::env::current_exe().ok().filter(|path| path.is_file());
    let mut command = Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()));
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("HARNESS_") && !INHERITED.contains(&text.as_ref()) {
            command.env_remove(&name);
        }
    }
    command.arg0(std::env::args_os().next().unwrap_or_default());
    command
        .arg(ARGUMENT)
        .env(SLOT_VARIABLE, "none")
        .process_group(0);
    command
}

fn exit_of(status: &ExitStatus) -> Option<Exit> {
    [
        Exit::Valid,
        Exit::Invalid,
        Exit::Unknown,
        Exit::LabDirty,
        Exit::Usage,
        Exit::HarnessFailure,
        Exit::Interrupted,
    ]
    .into_iter()
    .find(|exit| status.code() == Some(exit.code().into()))
}

/// If a pool started this process, does its task and returns the exit code.
pub fn serve() -> Option<Exit> {
    std::env::var_os(SLOT_VARIABLE)?;
    std::env::args_os()
        .nth(1)
        .filter(|first| first == ARGUMENT)?;
    observer::set(ImageMessages::default());
    let mut answer = ChildAnswer::default();
    let exit = work(&mut answer).unwrap_or_else(|failure| answer.fail(failure));
    send(&Message::Answer(answer));
    Some(exit)
}

fn work(answer: &mut ChildAnswer) -> Result<Exit, ClassifiedFailure> {
    let task: Task = serde_json::from_reader(io::stdin().lock())
        .map_err(|error| Failure::because("the pool's task cannot be read", &error))?;
    patience::set_scale(task.timeout_scale);
    match task.work {
        ChildTask::Run(request) => {
            slots::end_with_pool();
            if slots::current().is_some() {
                harness_lab::provider::lxc::use_local_sockets();
            }
            // A pool that died before that request causes no signal.
            if parent_id() != task.pool_pid {
                return Ok(Exit::Interrupted);
            }
            PreparedRun::new(&request)?.execute_classified(1, &mut |mut end| {
                answer.folder = end.report.map(|_| display_path(end.folder.folder()));
                answer.error = end.problems.pop();
            })
        }
        ChildTask::RemoveLab { forget } => {
            let state = lab::state()?;
            let lock = lab::lock(&state, "lab down")?;
            lab::block_on(lab::take_down(&state, &lock, forget))?;
            Ok(Exit::Valid)
        }
    }
}

/// A message that cannot be written leaves the pool without an answer, which it reports.
fn send(message: &Message) {
    let line = serde_json::to_string(message).unwrap_or_default();
    let _ = writeln!(io::stdout().lock(), "\n{line}");
}

/// Holds the time of the last message, while an image is being built.
#[derive(Default)]
struct ImageMessages(Mutex<Option<Instant>>);

impl Observer for ImageMessages {
    fn lab_step(&self, step: &LabProgress) {
        let LabProgress::Image(step) = step else {
            return self.clear();
        };
        let mut last = self.0.locked();
        // The child that builds the image reports the progress, so the others say only once that they wait.
        let is_due =
            |at: Instant| step.phase != BuildPhase::Wait && at.elapsed() >= IMAGE_MESSAGE_INTERVAL;
        if last.is_none_or(is_due) {
            *last = Some(Instant::now());
            let phase = format!("{:?}", step.phase).to_lowercase();
            send(&Message::Image(format!("image: {phase}  {}", step.detail)));
        }
    }

    fn clear(&self) {
        if self.0.locked().take().is_some() {
            send(&Message::ImageReady);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn child_of(command: &mut Command, stdout: File) -> Child {
        Child {
            process: command.stdout(stdout.try_clone().unwrap()).spawn().unwrap(),
            stdout,
            stdout_read_bytes: 0,
            stderr: tempfile::tempfile().unwrap(),
            answer: None,
            started: Instant::now(),
            signalled: (CancelLevel::Run, Instant::now()),
            is_cut: false,
            waits_for_image_since: None,
        }
    }

    /// The end of a process that gave this failure as its answer.
    fn end_after(failure: ClassifiedFailure) -> ChildEnd {
        let mut answer = ChildAnswer::default();
        let exit = answer.fail(failure);
        let line = serde_json::to_string(&Message::Answer(answer)).unwrap();
        let script = format!("printf '%s\\n' \"$0\"; exit {}", exit.code());
        let stdout = tempfile::tempfile().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, &line]);
        let mut child = child_of(&mut shell, stdout);
        child.process.wait().unwrap();
        child.poll(CancelLevel::Run).unwrap()
    }

    #[test]
    fn a_child_waits_for_its_image_until_it_reports_the_image_as_ready_and_can_be_cut() {
        let mut stdout = tempfile::tempfile().unwrap();
        let mut child = child_of(Command::new("sleep").arg("60"), stdout.try_clone().unwrap());
        for (message, waits) in [
            (Message::Image("image: wait".to_owned()), true),
            (Message::ImageReady, false),
        ] {
            writeln!(stdout, "{}", serde_json::to_string(&message).unwrap()).unwrap();
            assert!(child.poll(CancelLevel::Run).is_none());
            assert_eq!(child.waits_for_image(), waits);
        }
        child.cut();
        let end = loop {
            match child.poll(CancelLevel::Run) {
                Some(end) => break end,
                None => std::thread::sleep(POLL),
            }
        };
        assert!(end.finished.was_cut);
    }

    #[test]
    fn the_pool_learns_that_no_cluster_formed_from_the_class_and_not_from_the_message() {
        let reworded = Failure::harness("worded in quite another way");
        let end = end_after(ClassifiedFailure::untestable(
            Untestable::NoCluster,
            reworded,
        ));
        assert_eq!(end.unformed_signature().unwrap().id, unformed::ID);
        assert_eq!(end.failure().untestable, Some(Untestable::NoCluster));
        assert_eq!(end.finished.exit, Exit::HarnessFailure);

        let end = end_after(Failure::harness("the system could not be made ready").into());
        assert_eq!(end.finished.error, "the system could not be made ready");
        assert_eq!(end.unformed_signature(), None);
    }
}
