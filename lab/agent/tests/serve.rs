//! Tests the agent process with valid, missing and malformed input.

#![expect(clippy::unwrap_used, reason = "a test's helpers may fail the test")]

mod leftovers;

use std::{
    fs,
    io::{Read, Write},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use harness_core::frame::{
    CHUNK_BYTES, Decoder, Frame, FrameKind, MAGIC, MagicFinder, OUTPUT_PIPE_VARIABLE,
    PROTOCOL_VERSION,
    message::{AgentRequest, End, Ending, ExecEnd, ExecRequest, Greeting, Hello},
};

use leftovers::Mark;

const AGENT: &str = env!("CARGO_BIN_EXE_harness-agent");
/// Timeout for the agent to exit.
const END_LIMIT: Duration = Duration::from_secs(5);

/// `_mark` is dropped after `Drop::drop` has run, so leftover processes are killed last.
struct Agent {
    child: Child,
    input: Option<ChildStdin>,
    output: ChildStdout,
    decoder: Decoder,
    _mark: Mark,
}

impl Agent {
    fn start() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let mark = Mark::new(&format!("serve-{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        let (name, value) = mark.assignment().split_once('=').unwrap();
        let mut child = Command::new(AGENT)
            .arg("serve")
            .env(name, value)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut output = child.stdout.take().unwrap();
        let mut magic = [0; MAGIC.len()];
        output.read_exact(&mut magic).unwrap();
        assert_eq!(MagicFinder::new(0).push(&magic), Ok(Some(vec![])));
        Self {
            input: child.stdin.take(),
            output,
            child,
            decoder: Decoder::new(),
            _mark: mark,
        }
    }

    fn greeted() -> Self {
        let mut agent = Self::start();
        agent.greet(PROTOCOL_VERSION);
        assert_eq!(agent.frame().kind, FrameKind::Hello);
        agent
    }

    fn greet(&mut self, protocol: u32) {
        let greeting = Greeting {
            protocol,
            version: "test".into(),
        };
        self.send(0, FrameKind::Hello, &serde_json::to_vec(&greeting).unwrap());
    }

    fn send(&mut self, stream: u32, kind: FrameKind, payload: &[u8]) {
        let frame = Frame {
            stream,
            kind,
            payload: payload.to_vec(),
        };
        self.bytes(&frame.encode().unwrap());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.input.as_mut().unwrap().write_all(bytes).unwrap();
    }

    fn open(&mut self, stream: u32, request: &AgentRequest) {
        self.send(
            stream,
            FrameKind::Open,
            &serde_json::to_vec(request).unwrap(),
        );
    }

    fn frame(&mut self) -> Frame {
        let mut buffer = [0; 4096];
        loop {
            if let Some(frame) = self.decoder.next_frame().unwrap() {
                return frame;
            }
            let count = self.output.read(&mut buffer).unwrap();
            assert!(count > 0, "the agent ended");
            self.decoder.push(&buffer[..count]);
        }
    }

    fn ends(&mut self) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            assert!(started.elapsed() < END_LIMIT, "the agent does not end");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // It has ended in every test that passes.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A marker file that a command creates. Removed on drop.
struct Flag(PathBuf);

impl Flag {
    fn new(name: &str) -> Self {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_file(&path);
        Self(path)
    }

    fn wait(&self) {
        let started = Instant::now();
        while !self.0.exists() {
            assert!(
                started.elapsed() < END_LIMIT,
                "{} is missing",
                self.0.display()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Flag {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Like `exec`, with a large output limit.
fn exec_with_output(script: &str, timeout_ms: u64) -> AgentRequest {
    let AgentRequest::Exec(mut request) = exec(script) else {
        unreachable!("exec makes that")
    };
    request.output_limit_bytes = 4_000_000;
    request.timeout_ms = timeout_ms;
    AgentRequest::Exec(request)
}

fn exec(script: &str) -> AgentRequest {
    AgentRequest::Exec(ExecRequest {
        argv: vec!["/bin/sh".into(), "-c".into(), script.into()],
        env: vec![],
        stdin: false,
        timeout_ms: 20_000,
        output_limit_bytes: 1000,
    })
}

#[test]
fn its_version_is_that_of_the_workspace() {
    let output = Command::new(AGENT).arg("--version").output().unwrap();
    assert!(output.status.success());
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        format!("harness-agent {}\n", env!("CARGO_PKG_VERSION"))
    );
    assert_eq!(
        Command::new(AGENT)
            .stderr(Stdio::null())
            .status()
            .unwrap()
            .code(),
        Some(64)
    );
}

/// The scripts of clock faults locate the agent in this way.
#[test]
fn a_command_finds_the_agent_that_started_it() {
    let mut agent = Agent::greeted();
    agent.open(1, &exec("exec \"/proc/$PPID/exe\" --version"));
    let mut stdout = Vec::new();
    loop {
        let frame = agent.frame();
        match frame.kind {
            FrameKind::Data => stdout.extend(frame.payload),
            FrameKind::End => break,
            _ => {}
        }
    }
    let stdout = String::from_utf8_lossy(&stdout);
    assert!(stdout.starts_with("harness-agent "), "{stdout}");
}

#[test]
fn it_says_hello_runs_a_command_and_ends_with_its_input() {
    let mut agent = Agent::start();
    agent.greet(PROTOCOL_VERSION);
    let hello: Hello = serde_json::from_slice(&agent.frame().payload).unwrap();
    assert_eq!(hello.pid, agent.child.id());
    assert_eq!(hello.boot_id.len(), 36);
    agent.open(1, &exec("echo out; exit 4"));
    let data = agent.frame();
    assert_eq!(
        (data.stream, data.kind, data.payload.as_slice()),
        (1, FrameKind::Data, &b"out\n"[..])
    );
    let end = agent.frame();
    assert_eq!((end.stream, end.kind), (1, FrameKind::End));
    match serde_json::from_slice(&end.payload).unwrap() {
        End::Exec(end) => assert_eq!(end.ending, Ending::Code(4)),
        other => panic!("{other:?}"),
    }
    agent.send(0, FrameKind::Ping, b"12");
    assert_eq!(
        (agent.frame().kind, agent.frame_free()),
        (FrameKind::Pong, 0)
    );
    agent.input = None;
    assert_eq!(agent.ends().code(), Some(0));
}

impl Agent {
    /// Received bytes that are not yet decoded.
    fn frame_free(&self) -> usize {
        self.decoder.pending_bytes()
    }
}

#[test]
fn a_command_dies_with_the_input() {
    let mut agent = Agent::greeted();
    agent.open(1, &exec("echo $$; sleep 1000"));
    let pid: u32 = String::from_utf8(agent.frame().payload)
        .unwrap()
        .trim()
        .parse()
        .unwrap();
    agent.input = None;
    agent.ends();
    assert!(!std::path::Path::new(&format!("/proc/{pid}")).exists());
}

#[test]
fn a_cancelled_command_dies_and_says_so() {
    let mut agent = Agent::greeted();
    agent.open(1, &exec("sleep 1000"));
    agent.send(1, FrameKind::Cancel, &[]);
    match serde_json::from_slice(&agent.frame().payload).unwrap() {
        End::Exec(end) => assert_eq!(end.ending, Ending::Cancelled),
        other => panic!("{other:?}"),
    }
}

#[test]
fn malformed_requests_fail_only_their_stream() {
    let mut agent = Agent::greeted();
    for (stream, payload) in [(1, "{"), (2, "{}"), (3, r#"{"later":{}}"#), (4, "\u{0}")] {
        agent.send(stream, FrameKind::Open, payload.as_bytes());
        let end = agent.frame();
        assert_eq!((end.stream, end.kind), (stream, FrameKind::End));
        assert!(matches!(
            serde_json::from_slice(&end.payload).unwrap(),
            End::Failed(_)
        ));
    }
    agent.open(5, &AgentRequest::Clock);
    assert!(matches!(
        serde_json::from_slice(&agent.frame().payload).unwrap(),
        End::Clock(_)
    ));
}

type Act<'a> = &'a dyn Fn(&mut Agent);

#[test]
fn a_broken_protocol_ends_it() {
    let window = harness_core::frame::window::INITIAL_WINDOW_BYTES as usize;
    let table: [(&str, Act); 7] = [
        ("noise", &|agent| agent.bytes(&[0xff; 64])),
        ("no hello", &|agent| agent.send(1, FrameKind::Open, b"{}")),
        ("another protocol", &|agent| {
            agent.greet(PROTOCOL_VERSION + 1)
        }),
        ("a stream that is not open", &|agent| {
            agent.greet(PROTOCOL_VERSION);
            agent.send(9, FrameKind::Data, b"x");
        }),
        ("a stream opened twice", &|agent| {
            agent.greet(PROTOCOL_VERSION);
            agent.open(1, &AgentRequest::Clock);
            agent.open(1, &AgentRequest::Clock);
        }),
        ("a frame for the controller", &|agent| {
            agent.greet(PROTOCOL_VERSION);
            agent.send(1, FrameKind::End, b"{}");
        }),
        ("more than the credit", &|agent| {
            agent.greet(PROTOCOL_VERSION);
            let AgentRequest::Exec(mut request) = exec("sleep 1000") else {
                unreachable!("exec makes that")
            };
            request.stdin = true;
            agent.open(1, &AgentRequest::Exec(request));
            let piece = vec![0; window / 2 + 1];
            agent.send(1, FrameKind::Data, &piece);
            agent.send(1, FrameKind::Data, &piece);
        }),
    ];
    for (what, act) in table {
        let mut agent = Agent::start();
        act(&mut agent);
        assert_eq!(agent.ends().code(), Some(76), "{what}");
    }
}

#[test]
fn a_pong_does_not_wait_behind_data() {
    const STREAMS: u32 = 4;
    const EACH_BYTES: usize = 1_000_000;
    // The pipe buffer (64 KiB), and the batch started before the ping (128 KiB and one frame).
    const IN_FRONT_BYTES: usize = 64 * 1024 + 128 * 1024 + CHUNK_BYTES;
    let mut agent = Agent::greeted();
    let flags: Vec<Flag> = (1..=STREAMS)
        .map(|stream| {
            let flag = Flag::new(&format!("pong-{}-{stream}", std::process::id()));
            let script = format!("head -c {EACH_BYTES} /dev/zero; : >{}", flag.0.display());
            agent.open(stream, &exec_with_output(&script, 20_000));
            flag
        })
        .collect();
    // The test is not reading, so all output is queued, except what is still in the commands' pipes.
    for flag in &flags {
        flag.wait();
    }
    agent.send(0, FrameKind::Ping, b"quick");
    std::thread::sleep(Duration::from_millis(200));
    let (mut in_front_bytes, mut all_bytes, mut ends) = (None, 0, 0);
    while ends < STREAMS {
        let frame = agent.frame();
        match frame.kind {
            FrameKind::Pong => in_front_bytes = Some(all_bytes),
            FrameKind::Data => all_bytes += frame.payload.len(),
            FrameKind::End => ends += 1,
            kind => panic!("{kind:?}"),
        }
    }
    assert_eq!(all_bytes, EACH_BYTES * STREAMS as usize);
    let in_front_bytes = in_front_bytes.unwrap();
    assert!(in_front_bytes <= IN_FRONT_BYTES, "{in_front_bytes} bytes");
}

/// Reads a stream to its end and returns the byte count and result. Grants credit only if `generous`.
fn data_until_end(agent: &mut Agent, stream: u32, generous: bool) -> (u64, ExecEnd) {
    let mut bytes = 0;
    loop {
        let frame = agent.frame();
        match frame.kind {
            FrameKind::Data => {
                bytes += frame.payload.len() as u64;
                let credit = u32::try_from(frame.payload.len()).unwrap();
                if generous {
                    agent.send(stream, FrameKind::Credit, &credit.to_be_bytes());
                }
            }
            FrameKind::End => match serde_json::from_slice(&frame.payload).unwrap() {
                End::Exec(end) => return (bytes, end),
                other => panic!("{other:?}"),
            },
            kind => panic!("{kind:?}"),
        }
    }
}

#[test]
fn output_is_whole_however_late_the_credit_comes() {
    const BYTES: u64 = 1_100_000;
    let flag = Flag::new(&format!("late-{}", std::process::id()));
    let script = format!("head -c {BYTES} /dev/zero; : >{}", flag.0.display());
    let mut agent = Agent::greeted();
    agent.open(1, &exec_with_output(&script, 20_000));
    flag.wait();
    // Longer than the agent's idle timeout for draining pipes.
    std::thread::sleep(Duration::from_millis(800));
    let (bytes, end) = data_until_end(&mut agent, 1, true);
    assert_eq!((bytes, end.stdout_dropped_bytes), (BYTES, 0));
    assert_eq!(end.ending, Ending::Code(0));
}

#[test]
fn output_that_credit_never_comes_for_is_counted() {
    const BYTES: u64 = 1_100_000;
    let window = u64::from(harness_core::frame::window::INITIAL_WINDOW_BYTES);
    let mut agent = Agent::greeted();
    let script = format!("head -c {BYTES} /dev/zero");
    agent.open(1, &exec_with_output(&script, 500));
    let started = Instant::now();
    let (bytes, end) = data_until_end(&mut agent, 1, false);
    assert_eq!((bytes, end.stdout_dropped_bytes), (window, BYTES - window));
    assert!(started.elapsed() < END_LIMIT, "{:?}", started.elapsed());
    // A cancelled stream does not wait for credit.
    agent.open(2, &exec_with_output(&script, 60_000));
    std::thread::sleep(Duration::from_millis(600));
    agent.send(2, FrameKind::Cancel, &[]);
    let started = Instant::now();
    data_until_end(&mut agent, 2, false);
    assert!(started.elapsed() < Duration::from_secs(2));
}

#[test]
fn a_daemon_may_dump_core_although_the_login_may_not() {
    let folder = tempfile::tempdir().unwrap();
    let login = "ulimit -Hc >hard; ulimit -Sc 0; \
        exec \"$0\" supervise-inner --pid-file ./pid --log-file ./log --exit-file ./exit -- sh -c 'ulimit -Sc'";
    let supervisor = Command::new("sh")
        .args(["-c", login, AGENT])
        .current_dir(folder.path())
        .output()
        .unwrap();
    assert!(supervisor.status.success(), "{supervisor:?}");
    let read = |file| fs::read_to_string(folder.path().join(file)).unwrap();
    let (hard, soft) = (read("hard"), read("log"));
    assert!(soft == hard || soft == "unlimited\n", "{soft} of {hard}");
}

#[test]
fn the_supervisor_adopts_an_orphan_and_records_the_exit_before_it_ends() {
    let folder = tempfile::tempdir().unwrap();
    let orphan = "for _ in $(seq 1000); do [ -s exit ] && break; sleep 0.02; done; grep PPid: /proc/$$/status";
    let words = "supervise-inner --pid-file ./pid --log-file ./log --exit-file ./exit -- sh -c";
    let mut supervisor = Command::new(AGENT)
        .args(words.split(' '))
        .arg(format!("setsid -f sh -c '{orphan}'; exit 3"))
        .current_dir(folder.path())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    assert!(supervisor.wait().unwrap().success());
    let read = |file| fs::read_to_string(folder.path().join(file)).unwrap();
    assert_eq!(read("log"), format!("PPid:\t{}\n", supervisor.id()));
    assert!(read("exit").contains(r#""code":3"#), "{}", read("exit"));
}

/// Runs a command to its end under a supervisor that gives it a pipe.
fn supervise_with_pipe(folder: &Path, command: &[&str]) {
    let words = "supervise-inner --pid-file ./pid --log-file ./log --exit-file ./exit --";
    let mut supervisor = Command::new(AGENT);
    supervisor.args(words.split(' ')).args(command);
    supervisor
        .env(OUTPUT_PIPE_VARIABLE, "yes")
        .current_dir(folder);
    let output = supervisor.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_daemon_with_a_pipe_may_reopen_its_output_and_the_log_stays_whole() {
    let folder = tempfile::tempdir().unwrap();
    supervise_with_pipe(folder.path(), &["sh", "-c", "seq 400000; echo panic"]);
    let restart = "echo starting >/dev/stderr; stat -Lc %a /dev/stdout";
    supervise_with_pipe(folder.path(), &["sh", "-c", restart]);
    let log = fs::read_to_string(folder.path().join("log")).unwrap();
    assert_eq!(log.lines().count(), 400_003);
    assert!(log.ends_with("400000\npanic\nstarting\n666\n"));
}

#[test]
fn the_server_is_found_below_an_init_whose_exit_has_the_server_s_signal() {
    let folder = tempfile::tempdir().unwrap();
    // A shell of that name acts as an init does.
    std::os::unix::fs::symlink("/bin/sh", folder.path().join("dumb-init")).unwrap();
    let script =
        r#"sleep 60 & echo $! >server; "$0" find-server $$ '' >found; kill -KILL $!; wait $!"#;
    let read = |file| fs::read_to_string(folder.path().join(file)).unwrap();
    supervise_with_pipe(folder.path(), &["./dumb-init", "-c", script, AGENT]);
    assert_eq!(read("found"), read("server"));
    assert!(read("exit").contains(r#""signal":9"#), "{}", read("exit"));

    supervise_with_pipe(folder.path(), &["sh", "-c", script, AGENT]);
    assert_ne!(read("found"), read("server"));
    assert!(read("exit").contains(r#""code":137"#), "{}", read("exit"));
}
