//! Daemons: processes that outlive the agent, watched by a supervisor of their own.
//!
//! Four processes take part, each a fresh run of this binary, so that no code runs between a
//! fork and an exec:
//!
//! ```text
//! agent ── supervise ── supervise-inner ── supervise-program ⇒ PROGRAM
//!          new session,  orphan: init's     new session; waits for the gate,
//!          ends at once  child; waits and   then becomes the program
//!                        writes exit_file   (same pid, same start time)
//! ```
//!
//! Invariants:
//! - `pid_file` holds `PID STARTTIME` before the program's first instruction;
//! - the program may write core dumps as large as the node permits;
//! - if exec fails, the caller gets the errno;
//! - the supervisor shares no pipe, terminal or session with the agent, so it gets no SIGHUP and survives
//!   the death of the agent or sshd;
//! - `exit_file` is written atomically, and only after the program has exited and its output is in the log;
//! - if the program is an init, `exit_file` has the signal that ended its child;
//! - the supervisor adopts the program's orphans and lives until the last has ended, so its descendants are all
//!   that the program started, however they detached.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::{
            net::UnixStream,
            process::{CommandExt, ExitStatusExt},
        },
    },
    path::Path,
    process::{Child, Command, ExitCode, ExitStatus, Stdio},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use harness_core::frame::{
    DAEMON_VARIABLES_FILE, OUTPUT_PIPE_VARIABLE,
    message::{AgentFailure, End, SpawnRequest},
};
use rustix::{
    io::Errno,
    process::{
        Resource, Rlimit, WaitId, WaitIdOptions, WaitOptions, getpid, getrlimit,
        set_child_subreaper, setrlimit, setsid, wait, waitid,
    },
};
use serde::Serialize;

use crate::{
    node::{self, OWN_BINARY},
    output::OutputPipe,
    process::ProcessStat,
    server,
    stream::{AgentStream, failure},
};

/// The subcommand of the supervisor itself.
pub const INNER: &str = "supervise-inner";
/// The subcommand that becomes the program.
pub const PROGRAM: &str = "supervise-program";

/// Timeout for the supervisor to report success or failure.
const START_LIMIT: Duration = Duration::from_secs(20);
const ANSWER_LIMIT_BYTES: u64 = 64 * 1024;
/// First file descriptor that is not one of the standard three.
const FIRST_FREE_FD: i32 = 3;
/// An init whose child was ended by a signal exits with this plus the signal's number.
const SIGNAL_CODE_BASE: i32 = 128;
const SIGNAL_MAX: i32 = 64;
/// The byte that opens the gate.
const GO: u8 = b'g';

/// Starts a daemon and ends the stream with its process id.
pub fn spawn(stream: &AgentStream, request: &SpawnRequest) {
    match start(request) {
        Ok(end) => stream.end(&end),
        Err(error) => stream.fail(&error),
    }
}

fn start(request: &SpawnRequest) -> io::Result<End> {
    if request.argv.is_empty() {
        return Err(Errno::INVAL.into());
    }
    let mut command = Command::new(OWN_BINARY);
    command
        .args(["supervise", "--pid-file", &request.pid_file])
        .args(["--log-file", &request.log_file])
        .args(["--exit-file", &request.exit_file, "--"])
        .args(&request.argv)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    if let Some(path) = node::completed_path() {
        command.env("PATH", path);
    }
    command.envs(request.env.iter().map(|(name, value)| (name, value)));
    let mut child = command.spawn()?;
    let answer = child.stdout.take().map(read_answer);
    let _ = child.wait();
    match answer {
        Some(Ok(bytes)) => serde_json::from_slice(&bytes).map_err(|error| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("invalid reply from the supervisor: {error}"),
            )
        }),
        Some(Err(error)) => Err(error),
        None => Err(Errno::BADF.into()),
    }
}

/// Reads until the supervisor has closed its end, which it does when the program runs.
fn read_answer(mut pipe: impl Read + AsFd) -> io::Result<Vec<u8>> {
    use rustix::event::{PollFd, PollFlags, poll};
    let give_up = std::time::Instant::now() + START_LIMIT;
    let mut bytes = Vec::new();
    loop {
        let ready = poll(
            &mut [PollFd::new(&pipe, PollFlags::IN)],
            Some(&node::until(give_up)),
        );
        match ready {
            Ok(0) => return Err(Errno::TIMEDOUT.into()),
            Ok(_) => {}
            Err(Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        }
        let mut chunk = [0; 1024];
        match pipe.read(&mut chunk)? {
            0 => return Ok(bytes),
            count if bytes.len() as u64 > ANSWER_LIMIT_BYTES - count as u64 => {
                return Err(Errno::TOOBIG.into());
            }
            count => bytes.extend_from_slice(&chunk[..count]),
        }
    }
}

/// `supervise`: starts the supervisor in a new session and exits, so that init adopts it.
pub fn main_detach(arguments: &[String]) -> ExitCode {
    let detached = setsid()
        .map_err(io::Error::from)
        .and_then(|_| Command::new(OWN_BINARY).arg(INNER).args(arguments).spawn());
    match detached {
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => {
            answer(&End::Failed(failure(&error)));
            ExitCode::FAILURE
        }
    }
}

/// `supervise-inner`: starts the program, waits for it, records its end.
pub fn main_supervisor(arguments: &[String]) -> ExitCode {
    let Some(files) = SuperviseArguments::parse(arguments) else {
        answer(&End::Failed(AgentFailure {
            errno: Some(Errno::INVAL.raw_os_error()),
            message: "invalid arguments for supervise".into(),
        }));
        return ExitCode::FAILURE;
    };
    let (child, output) = match files.start() {
        Ok(started) => started,
        Err(error) => {
            answer(&End::Failed(failure(&error)));
            return ExitCode::FAILURE;
        }
    };
    answer(&End::Spawned { pid: child.id() });
    match detach_stdio().and_then(|()| files.watch(child.id(), output.as_deref())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn answer(end: &End) {
    if let Ok(line) = serde_json::to_vec(end) {
        // The daemon keeps running even if the caller is gone.
        let _ = io::stdout().write_all(&line);
        let _ = io::stdout().flush();
    }
}

/// Redirects stdio to `/dev/null`. The caller sees EOF, which marks the end of the reply.
fn detach_stdio() -> io::Result<()> {
    let nothing = OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/null")?;
    rustix::stdio::dup2_stdin(&nothing)?;
    rustix::stdio::dup2_stdout(&nothing)?;
    rustix::stdio::dup2_stderr(&nothing)?;
    Ok(())
}

/// The arguments of `supervise`.
struct SuperviseArguments<'a> {
    pid_file: &'a Path,
    log_file: &'a Path,
    exit_file: &'a Path,
    argv: &'a [String],
}

/// One line of `exit_file`.
#[derive(Serialize)]
struct ExitRecord {
    pid: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signal: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    core: Option<bool>,
    wall_ns: u128,
}

impl<'a> SuperviseArguments<'a> {
    fn parse(arguments: &'a [String]) -> Option<Self> {
        match arguments {
            [a, pid_file, b, log_file, c, exit_file, d, argv @ ..]
                if a == "--pid-file"
                    && b == "--log-file"
                    && c == "--exit-file"
                    && d == "--"
                    && !argv.is_empty() =>
            {
                Some(Self {
                    pid_file: Path::new(pid_file),
                    log_file: Path::new(log_file),
                    exit_file: Path::new(exit_file),
                    argv,
                })
            }
            _ => None,
        }
    }

    fn start(&self) -> io::Result<(Child, Option<Arc<OutputPipe>>)> {
        for file in [self.pid_file, self.log_file, self.exit_file] {
            if let Some(folder) = file.parent() {
                fs::create_dir_all(folder)?;
            }
        }
        // Remove the previous process's exit record, so that it is not mistaken for this one's.
        match fs::remove_file(self.exit_file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log_file)?;
        let (pipe, output) = match std::env::var_os(OUTPUT_PIPE_VARIABLE) {
            Some(_) => OutputPipe::to(log).map(|(pipe, end)| (Some(pipe), end))?,
            None => (None, OwnedFd::from(log)),
        };
        set_child_subreaper(Some(getpid()))?;
        let (gate, program_side) = UnixStream::pair()?;
        let mut child = Command::new(OWN_BINARY)
            .arg(PROGRAM)
            .args(self.argv)
            .env_remove(OUTPUT_PIPE_VARIABLE)
            .stdin(Stdio::from(OwnedFd::from(program_side)))
            .stdout(Stdio::from(output.try_clone()?))
            .stderr(Stdio::from(output))
            .spawn()?;
        let started = self.write_pid(child.id()).and_then(|()| open_gate(gate));
        if let Err(error) = started {
            let _ = child.kill();
            let _ = child.wait();
            return Err(error);
        }
        Ok((child, pipe))
    }

    fn write_pid(&self, pid: u32) -> io::Result<()> {
        let number = i32::try_from(pid).map_err(|_| Errno::SRCH)?;
        let start_time = ProcessStat::read(number)?.start_time;
        write_atomically(self.pid_file, &format!("{pid} {start_time}\n"))
    }

    /// Reaps the program and its orphans until none is left.
    fn watch(&self, program: u32, output: Option<&OutputPipe>) -> io::Result<()> {
        let flush = || output.map(OutputPipe::flush);
        let mut recorded = None;
        loop {
            // A process has its name only until it is reaped.
            let _ = waitid(WaitId::All, WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
            let is_init = recorded.is_none() && server::is_init(program);
            match wait(WaitOptions::empty()) {
                // An orphan may get the program's id later.
                Ok(Some((pid, status)))
                    if recorded.is_none()
                        && pid.as_raw_nonzero().get().unsigned_abs() == program =>
                {
                    flush();
                    let status = ExitStatus::from_raw(status.as_raw());
                    let status = if is_init {
                        status_of_child(status)
                    } else {
                        status
                    };
                    recorded = Some(self.record_exit(program, status));
                }
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => {
                    flush();
                    return recorded.unwrap_or_else(|| Err(error.into()));
                }
            }
        }
    }

    fn record_exit(&self, pid: u32, status: ExitStatus) -> io::Result<()> {
        let record = ExitRecord::new(pid, status);
        write_atomically(self.exit_file, &(serde_json::to_string(&record)? + "\n"))
    }
}

/// How the child of an init has ended, by the init's own status.
fn status_of_child(of_init: ExitStatus) -> ExitStatus {
    match of_init.code().map(|code| code - SIGNAL_CODE_BASE) {
        Some(signal @ 1..=SIGNAL_MAX) => ExitStatus::from_raw(signal),
        _ => of_init,
    }
}

impl ExitRecord {
    fn new(pid: u32, status: ExitStatus) -> Self {
        let signal = status.signal();
        Self {
            pid,
            code: status.code(),
            signal,
            core: signal.map(|_| status.core_dumped()),
            wall_ns: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |since| since.as_nanos()),
        }
    }
}

fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(format!(".{}", std::process::id()));
    let mut file = File::create(&temporary)?;
    file.write_all(text.as_bytes())?;
    drop(file);
    fs::rename(&temporary, path)
}

/// Lets the child call exec, and waits for success or its errno.
fn open_gate(mut gate: UnixStream) -> io::Result<()> {
    gate.write_all(&[GO])?;
    let mut errno = Vec::new();
    gate.read_to_end(&mut errno)?;
    match errno.first_chunk() {
        // A successful exec closes the socket without writing.
        None => Ok(()),
        Some(bytes) => Err(io::Error::from_raw_os_error(i32::from_be_bytes(*bytes))),
    }
}

/// `supervise-program`: waits for the gate and becomes the program.
pub fn main_program(argv: &[String]) -> ExitCode {
    match become_program(argv) {
        Ok(never) => match never {},
        Err(_) => ExitCode::FAILURE,
    }
}

fn become_program(argv: &[String]) -> io::Result<std::convert::Infallible> {
    let gate = rustix::io::fcntl_dupfd_cloexec(io::stdin(), FIRST_FREE_FD)?;
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    let mut gate = UnixStream::from(gate);
    let mut byte = [0];
    // If the supervisor dies or gives up, the gate closes and the program never starts.
    gate.read_exact(&mut byte)?;
    setsid()?;
    allow_core_dumps();
    let [program, arguments @ ..] = argv else {
        return Err(Errno::INVAL.into());
    };
    let variables = fs::read_to_string(DAEMON_VARIABLES_FILE).unwrap_or_default();
    let variables = variables.lines().filter_map(|line| line.split_once('='));
    // The system's own description may set the same variable, and then it decides.
    let unset = variables.filter(|(name, _)| std::env::var_os(name).is_none());
    let error = Command::new(program).args(arguments).envs(unset).exec();
    let errno = error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error());
    gate.write_all(&errno.to_be_bytes())?;
    Err(error)
}

/// A login's soft limit is usually 0, and sudo's hard limit too. Raising the hard one needs `CAP_SYS_RESOURCE`.
fn allow_core_dumps() {
    let raise_to = |limit| {
        let both = Rlimit {
            current: limit,
            maximum: limit,
        };
        setrlimit(Resource::Core, both)
    };
    // A run reads the resulting limit, and warns if it is 0.
    let _ = raise_to(None).or_else(|_| raise_to(getrlimit(Resource::Core).maximum));
}
