//! The SSH transport against a real sshd on this machine: the conformance suite, and what only SSH has
//! (host keys, logins, jump hosts).
//!
//! It needs `/usr/sbin/sshd`, `ssh-keygen`, `ssh-agent` and `ssh-add`, and fails without them: `./lab/test`
//! installs openssh.

use std::{
    fs,
    io::{Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use harness_lab::{
    Address, Daemon, Exec, Transport, TransportError, UpOptions, inventory, lab,
    provider::{LabError, LabProgress, ProgressFn},
    ssh::{Auth, HostKeyPolicy, JumpHost, SshTarget, SshTransport},
    state::StateFolder,
};
use rustix::{
    net::{getpeername, sockopt},
    process::{
        Pid, PidfdFlags, PidfdGetfdFlags, Signal, getpid, kill_process, pidfd_getfd, pidfd_open,
    },
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{conformance, leftovers::Mark};

const SSHD: &str = "/usr/sbin/sshd";
/// Socket send buffer in the throttled test.
const SEND_BUFFER_BYTES: usize = 16 * 1024;
/// Time for a session's agent, and what it runs, to be gone after the session.
const SESSION_END_LIMIT: Duration = Duration::from_secs(6);
const START_LIMIT: Duration = Duration::from_secs(10);

/// A private sshd on loopback. Drop kills it by pid, and its sessions' leftovers by their mark.
struct Sshd {
    mark: Mark,
    folder: TempDir,
    child: Child,
    port: u16,
}

impl Sshd {
    fn start() -> Self {
        Self::start_with(|_| String::new())
    }

    /// With further variables for its sessions, such as `PATH=/bin`.
    fn start_with(variables: impl FnOnce(&Path) -> String) -> Self {
        assert!(
            Path::new(SSHD).exists(),
            "{SSHD} is missing: install openssh-server"
        );
        // sshd's privilege separation folder. Only root can create it, and only root's sshd needs it.
        let _ = fs::create_dir_all("/run/sshd");
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        keygen(&at("host"), "ed25519");
        keygen(&at("user"), "ed25519");
        fs::copy(at("user.pub"), at("authorized_keys")).unwrap();
        let port = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let config = format!(
            "Port {port}\nListenAddress 127.0.0.1\nHostKey {host}\nAuthorizedKeysFile {keys}\n\
             PidFile none\nStrictModes no\nUsePAM no\nPasswordAuthentication no\n\
             KbdInteractiveAuthentication no\nPermitRootLogin prohibit-password\n\
             MaxStartups 100\nLogLevel ERROR\n",
            host = at("host").display(),
            keys = at("authorized_keys").display(),
        );
        let mark = Mark::new(&port.to_string());
        // sshd uses only the first `SetEnv` line.
        let variables = format!(
            "SetEnv {} {}\n",
            mark.assignment(),
            variables(folder.path())
        );
        fs::write(at("config"), config + &variables).unwrap();
        let mut child = Command::new(SSHD)
            .args(["-D", "-e", "-f"])
            .arg(at("config"))
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        let started_at = Instant::now();
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(child.try_wait().unwrap().is_none(), "sshd ended at once");
            assert!(started_at.elapsed() < START_LIMIT, "sshd does not listen");
            thread::sleep(Duration::from_millis(10));
        }
        Self {
            mark,
            folder,
            child,
            port,
        }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn host_key(&self) -> String {
        fs::read_to_string(self.at("host.pub")).unwrap()
    }

    fn target(&self) -> SshTarget {
        SshTarget {
            name: "n1".into(),
            host: "127.0.0.1".into(),
            known_as: None,
            port: self.port,
            user: user(),
            auth: Auth::KeyFile(self.at("user")),
            host_key: HostKeyPolicy::Pinned(vec![self.host_key()]),
            sudo: false,
            jump: None,
        }
    }

    fn transport(&self) -> SshTransport {
        SshTransport::new(self.target())
    }

    /// Waits for the sessions' processes to exit, and returns those that remain.
    async fn sessions_end(&self) -> Vec<String> {
        let started_at = Instant::now();
        loop {
            let left = self.mark.processes();
            if left.is_empty() || started_at.elapsed() > SESSION_END_LIMIT {
                let line = |pid: &Pid| {
                    let path = format!("/proc/{}/cmdline", pid.as_raw_nonzero());
                    let line = fs::read(path).unwrap_or_default();
                    String::from_utf8_lossy(&line).replace('\0', " ")
                };
                return left.iter().map(line).collect();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn authorize(&self, public: &Path) {
        let mut keys = fs::read_to_string(self.at("authorized_keys")).unwrap();
        keys += &fs::read_to_string(public).unwrap();
        fs::write(self.at("authorized_keys"), keys).unwrap();
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

fn keygen(path: &Path, kind: &str) {
    keygen_with(path, kind, "");
}

fn keygen_with(path: &Path, kind: &str, passphrase: &str) {
    let status = Command::new("ssh-keygen")
        .args(["-q", "-N", passphrase, "-t", kind, "-f"])
        .arg(path)
        .status()
        .unwrap();
    assert!(status.success());
}

fn user() -> String {
    let output = Command::new("id").arg("-un").output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

async fn echo_hello(transport: &SshTransport) -> Result<(), TransportError> {
    let output = transport.exec(Exec::new(["echo", "hello"])).await?;
    assert_eq!(output.stdout, b"hello\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conformance_over_a_loopback_sshd() {
    let sshd = Sshd::start();
    let part = std::env::var("HARNESS_CONFORMANCE").unwrap_or_default();
    let transport = Arc::new(sshd.transport());
    let results = conformance::run_matching(transport.clone(), &part).await;
    transport.close().await;
    let left = sshd.sessions_end().await;
    let mut failed = Vec::new();
    for result in &results {
        let mark = if result.outcome.is_ok() {
            "ok"
        } else {
            "FAILED"
        };
        println!(
            "{mark:6} {:5} ms  {}",
            result.duration.as_millis(),
            result.name
        );
        if let Err(reason) = &result.outcome {
            failed.push(format!("{}: {reason}", result.name));
        }
    }
    assert!(!results.is_empty());
    assert!(failed.is_empty(), "\n{}", failed.join("\n"));
    assert!(left.is_empty(), "the suite left {left:?}");
}

#[tokio::test]
async fn a_host_with_another_key_is_refused() {
    let sshd = Sshd::start();
    keygen(&sshd.at("other"), "ed25519");
    let other = fs::read_to_string(sshd.at("other.pub")).unwrap();
    let known = sshd.at("known_hosts");
    fs::write(&known, format!("[127.0.0.1]:{} {other}", sshd.port)).unwrap();
    let empty = sshd.at("empty");
    fs::write(&empty, "").unwrap();
    for policy in [
        HostKeyPolicy::Pinned(vec![other]),
        HostKeyPolicy::Pinned(vec![]),
        HostKeyPolicy::KnownHosts(known.clone()),
        HostKeyPolicy::AcceptNew(known),
        HostKeyPolicy::KnownHosts(empty),
        HostKeyPolicy::KnownHosts(sshd.at("missing")),
    ] {
        let mut target = sshd.target();
        target.host_key = policy.clone();
        let result = echo_hello(&SshTransport::new(target)).await;
        assert!(
            matches!(result, Err(TransportError::HostKey { .. })),
            "{policy:?} gave {result:?}"
        );
    }
}

#[tokio::test]
async fn a_known_host_is_let_through_and_a_new_one_only_if_asked() {
    let sshd = Sshd::start();
    let file = sshd.at("known_hosts");
    let mut target = sshd.target();
    target.host_key = HostKeyPolicy::AcceptNew(file.clone());
    echo_hello(&SshTransport::new(target.clone()))
        .await
        .unwrap();
    let learnt = fs::read_to_string(&file).unwrap();
    assert!(
        learnt.starts_with(&format!("[127.0.0.1]:{} ssh-", sshd.port)),
        "{learnt}"
    );
    target.host_key = HostKeyPolicy::KnownHosts(file.clone());
    echo_hello(&SshTransport::new(target.clone()))
        .await
        .unwrap();
    target.host_key = HostKeyPolicy::AcceptNew(file.clone());
    echo_hello(&SshTransport::new(target.clone()))
        .await
        .unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), learnt);

    // A hashed name is found, and a name with a different key takes precedence over the address.
    target.host_key = HostKeyPolicy::KnownHosts(file.clone());
    target.known_as = Some("node1.example.org".into());
    echo_hello(&SshTransport::new(target.clone()))
        .await
        .unwrap();
    let named = learnt.replace("127.0.0.1", "node1.example.org");
    fs::write(&file, &named).unwrap();
    let hashed = Command::new("ssh-keygen")
        .arg("-Hf")
        .arg(&file)
        .output()
        .unwrap();
    assert!(hashed.status.success() && !fs::read_to_string(&file).unwrap().contains("node1"));
    echo_hello(&SshTransport::new(target.clone()))
        .await
        .unwrap();
    keygen(&sshd.at("other"), "ed25519");
    let other = fs::read_to_string(sshd.at("other.pub")).unwrap();
    let other = format!("[node1.example.org]:{} {other}", sshd.port);
    fs::write(&file, format!("{learnt}{other}")).unwrap();
    let refused = echo_hello(&SshTransport::new(target)).await;
    assert!(
        matches!(refused, Err(TransportError::HostKey { .. })),
        "{refused:?}"
    );
}

#[tokio::test]
async fn keys_of_each_kind_log_in_and_others_do_not() {
    let sshd = Sshd::start();
    for kind in ["ed25519", "rsa", "ecdsa"] {
        let key = sshd.at(kind);
        keygen(&key, kind);
        let mut target = sshd.target();
        target.auth = Auth::KeyFile(key.clone());
        let result = echo_hello(&SshTransport::new(target.clone())).await;
        assert!(
            matches!(result, Err(TransportError::Authentication { .. })),
            "an unknown {kind} key gave {result:?}"
        );
        sshd.authorize(&key.with_extension("pub"));
        echo_hello(&SshTransport::new(target)).await.unwrap();
    }
    let mut target = sshd.target();
    target.auth = Auth::KeyFile(sshd.at("no-such-key"));
    let result = echo_hello(&SshTransport::new(target)).await;
    assert!(
        matches!(result, Err(TransportError::Authentication { .. })),
        "{result:?}"
    );
}

#[tokio::test]
async fn unreachable_node_is_reported_in_time() {
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let sshd = Sshd::start();
    let mut target = sshd.target();
    target.port = port;
    let transport = SshTransport::new(target);
    let started_at = Instant::now();
    let result = transport
        .exec(Exec::new(["true"]).timeout(Duration::from_millis(700)))
        .await;
    assert!(
        matches!(result, Err(TransportError::Unreachable { .. })),
        "{result:?}"
    );
    assert!(
        started_at.elapsed() < Duration::from_secs(2),
        "{:?}",
        started_at.elapsed()
    );
}

#[tokio::test]
async fn a_node_that_answers_nothing_is_given_up_in_time() {
    // Accepts connections but sends nothing.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let sshd = Sshd::start();
    let mut target = sshd.target();
    target.port = silent.local_addr().unwrap().port();
    let transport = SshTransport::new(target);
    let started_at = Instant::now();
    let result = transport
        .exec(Exec::new(["true"]).timeout(Duration::from_millis(700)))
        .await;
    assert!(
        matches!(
            result,
            Err(TransportError::Unreachable { .. } | TransportError::TimedOut { .. })
        ),
        "{result:?}"
    );
    assert!(
        started_at.elapsed() < Duration::from_secs(3),
        "{:?}",
        started_at.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_comes_back_is_found_within_the_call() {
    let sshd = Sshd::start();
    let mut target = sshd.target();
    target.port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let late = target.port;
    let relay = thread::spawn({
        let port = sshd.port;
        move || {
            thread::sleep(Duration::from_millis(250));
            let listener = TcpListener::bind(("127.0.0.1", late)).unwrap();
            forward(&listener.accept().unwrap().0, port);
        }
    });
    let transport = SshTransport::new(target);
    echo_hello(&transport).await.unwrap();
    transport.close().await;
    relay.join().unwrap();
}

/// Copies between a client and a local port until the server closes.
fn forward(mut client: &TcpStream, port: u16) {
    let server = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
    let up = thread::spawn(move || std::io::copy(&mut from, &mut to));
    let _ = std::io::copy(&mut &server, &mut client);
    let _ = client.shutdown(Shutdown::Both);
    let _ = up.join();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_accepts_and_answers_slowly_is_waited_for() {
    // Longer than one attempt to connect to an ordinary machine may take.
    const DELAY: Duration = Duration::from_secs(16);
    let sshd = Sshd::start();
    let slow = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = format!(
        "provider: ssh\nnodes: [{{name: n1, address: 192.0.2.1, host: '{}', key: user, host_key: '{}'}}]",
        slow.local_addr().unwrap(),
        sshd.host_key().trim()
    );
    let port = sshd.port;
    thread::spawn(move || {
        for client in slow.incoming().flatten() {
            thread::spawn(move || {
                thread::sleep(DELAY);
                forward(&client, port);
            });
        }
    });
    let spec = inventory::parse(&sshd.at("lab.yaml"), &text).unwrap();
    let state = StateFolder::at(sshd.folder.path()).unwrap();
    let (lock, options) = (state.lock("test").unwrap(), UpOptions::default());
    let (sender, steps) = std::sync::mpsc::channel();
    let progress: ProgressFn = Arc::new(move |step| sender.send(step.clone()).unwrap());
    let up = lab::up(&state, &lock, &spec, &options, &progress).await;
    // Only a machine that has passed all checks is refused for that.
    assert!(matches!(up, Err(LabError::NotAdopted { .. })), "{up:?}");
    assert!(
        matches!(steps.try_recv(), Ok(LabProgress::Node { step, .. }) if step.contains("slow"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jump_host_works_and_both_keys_are_checked() {
    let (sshd, jump) = (Sshd::start(), Sshd::start());
    let host = JumpHost {
        host: "127.0.0.1".into(),
        port: jump.port,
        user: user(),
        auth: Auth::KeyFile(jump.at("user")),
        host_key: HostKeyPolicy::Pinned(vec![jump.host_key()]),
    };
    let mut target = sshd.target();
    target.jump = Some(host.clone());
    let transport = Arc::new(SshTransport::new(target.clone()));
    for part in [
        "exec_mixed",
        "exec_stdin",
        "file_upload",
        "connect_tcp",
        "connect_slow",
        "survives_a_lost",
    ] {
        for result in conformance::run_matching(transport.clone(), part).await {
            assert!(result.outcome.is_ok(), "{result:?}");
        }
    }
    // Swap the keys of the node and the jump host.
    let mut wrong = target.clone();
    wrong.jump.as_mut().unwrap().host_key = target.host_key.clone();
    let result = echo_hello(&SshTransport::new(wrong)).await;
    assert!(
        matches!(result, Err(TransportError::HostKey { .. })),
        "{result:?}"
    );
    let mut wrong = target;
    wrong.host_key = host.host_key;
    let result = echo_hello(&SshTransport::new(wrong)).await;
    assert!(
        matches!(result, Err(TransportError::HostKey { .. })),
        "{result:?}"
    );
}

#[tokio::test]
async fn an_ordinary_user_may_go_through_sudo() {
    // A fake sudo that records its call, so the test needs no privileges.
    let sshd = Sshd::start_with(|folder| {
        let stand_in = folder.join("bin/sudo");
        fs::create_dir(folder.join("bin")).unwrap();
        let note = folder.join("sudo-was-asked");
        let script = format!(
            "#!/bin/sh\necho \"$1 $2\" >{}\nshift 2\nHARNESS_SUDO=1 exec \"$@\"\n",
            note.display()
        );
        fs::write(&stand_in, script).unwrap();
        fs::set_permissions(&stand_in, fs::Permissions::from_mode(0o755)).unwrap();
        format!("PATH={}:/usr/bin:/bin", folder.join("bin").display())
    });
    let mut target = sshd.target();
    let direct = SshTransport::new(target.clone());
    target.sudo = true;
    let through = SshTransport::new(target);
    for (transport, expected) in [(direct, "no\n"), (through, "1\n")] {
        let asked = Exec::shell("echo ${HARNESS_SUDO:-no}");
        let output = transport.exec(asked).await.unwrap();
        assert_eq!(output.stdout_text(), expected);
    }
    let asked = fs::read_to_string(sshd.at("sudo-was-asked")).unwrap();
    assert_eq!(asked, "-n --\n");
}

#[tokio::test]
async fn a_sudo_that_wants_a_password_is_named_as_the_reason() {
    let sshd = Sshd::start_with(|folder| {
        let stand_in = folder.join("sudo");
        fs::write(
            &stand_in,
            "#!/bin/sh\necho 'sudo: a password is required' >&2\nexit 1\n",
        )
        .unwrap();
        fs::set_permissions(&stand_in, fs::Permissions::from_mode(0o755)).unwrap();
        format!("PATH={}:/usr/bin:/bin", folder.display())
    });
    let mut target = sshd.target();
    target.sudo = true;
    match echo_hello(&SshTransport::new(target)).await {
        Err(TransportError::Authentication { detail, .. }) => {
            assert!(detail.contains("a password is required"), "{detail}");
            assert!(detail.contains("NOPASSWD"), "{detail}");
        }
        other => panic!("{other:?}"),
    }
}

/// `SSH_AUTH_SOCK` is process-wide, so this test runs itself again as a child of `ssh-agent`.
#[test]
fn keys_of_an_ssh_agent_log_in() {
    const INSIDE: &str = "HARNESS_TEST_INSIDE_SSH_AGENT";
    if std::env::var_os(INSIDE).is_none() {
        let inside = Command::new("ssh-agent")
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", "ssh::keys_of_an_ssh_agent_log_in"])
            .env(INSIDE, "1")
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&inside.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let sshd = Sshd::start();
        let mut target = sshd.target();
        target.auth = Auth::Agent;
        let result = echo_hello(&SshTransport::new(target.clone())).await;
        assert!(
            matches!(result, Err(TransportError::Authentication { .. })),
            "{result:?}"
        );
        keygen(&sshd.at("unknown"), "ed25519");
        for key in ["unknown", "user"] {
            let status = Command::new("ssh-add")
                .arg("-q")
                .arg(sshd.at(key))
                .status()
                .unwrap();
            assert!(status.success());
        }
        echo_hello(&SshTransport::new(target.clone()))
            .await
            .unwrap();

        // An encrypted key file works once the agent has that key; other keys of the agent do not count.
        let locked = sshd.at("locked");
        keygen_with(&locked, "ed25519", "secret");
        sshd.authorize(&locked.with_extension("pub"));
        target.auth = Auth::KeyFile(locked.clone());
        let refused = echo_hello(&SshTransport::new(target.clone())).await;
        let message = refused.unwrap_err().to_string();
        assert!(
            message.contains("has a passphrase") && message.contains("ssh-add"),
            "{message}"
        );
        let askpass = sshd.at("tell");
        fs::write(&askpass, "#!/bin/sh\necho secret\n").unwrap();
        fs::set_permissions(&askpass, fs::Permissions::from_mode(0o700)).unwrap();
        let mut add = Command::new("ssh-add");
        add.arg("-q").arg(&locked).env("SSH_ASKPASS", &askpass);
        add.env("SSH_ASKPASS_REQUIRE", "force").stdin(Stdio::null());
        assert!(add.status().unwrap().success());
        echo_hello(&SshTransport::new(target)).await.unwrap();
    });
}

/// A proxy that throttles traffic to sshd and returns its responses in bursts, so that sends often block
/// while much data waits to be read.
struct ThrottlingProxy {
    port: u16,
}

impl ThrottlingProxy {
    /// Bytes that go to the sshd at a time, and the pause after them.
    const UP_BYTES: usize = 32 * 1024;
    const UP_PAUSE: Duration = Duration::from_micros(500);
    /// Time for which responses are collected into a burst.
    const DOWN_PAUSE: Duration = Duration::from_millis(15);
    /// The proxy's receive buffer.
    const KERNEL_BYTES: usize = 8 * 1024;

    /// For one connection; its threads end with it.
    fn to(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        sockopt::set_socket_recv_buffer_size(&listener, Self::KERNEL_BYTES).unwrap();
        let own = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let client = listener.accept().unwrap().0;
            let server = TcpStream::connect(("127.0.0.1", port)).unwrap();
            for socket in [&client, &server] {
                socket.set_nodelay(true).unwrap();
            }
            let (from, to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            let up = thread::spawn(move || Self::carry_up(&from, &to));
            Self::carry_down(&server, &client);
            up.join().unwrap();
        });
        Self { port: own }
    }

    fn carry_up(mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = vec![0; Self::UP_BYTES];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            if to.write_all(&buffer[..count]).is_err() {
                break;
            }
            thread::sleep(Self::UP_PAUSE);
        }
        let _ = to.shutdown(Shutdown::Both);
    }

    fn carry_down(mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = vec![0; 1024 * 1024];
        from.set_read_timeout(Some(Duration::from_millis(1)))
            .unwrap();
        loop {
            let mut burst = Vec::new();
            let started_at = Instant::now();
            let mut open = true;
            while open && started_at.elapsed() < Self::DOWN_PAUSE {
                match from.read(&mut buffer) {
                    Ok(0) => open = false,
                    Ok(count) => burst.extend_from_slice(&buffer[..count]),
                    Err(error) => open = error.kind() == std::io::ErrorKind::WouldBlock,
                }
            }
            if to.write_all(&burst).is_err() || !open {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}

/// Shrinks the send buffers of this process's sockets to that port. The default loopback buffer holds
/// sshd's whole window, so sends would never block.
fn narrow_sockets_to(port: u16) {
    let this = pidfd_open(getpid(), PidfdFlags::empty()).unwrap();
    let mut narrowed = 0;
    for entry in fs::read_dir("/proc/self/fd").unwrap() {
        let number = entry
            .unwrap()
            .file_name()
            .into_string()
            .unwrap()
            .parse()
            .unwrap();
        let Ok(socket) = pidfd_getfd(&this, number, PidfdGetfdFlags::empty()) else {
            continue;
        };
        let peer = getpeername(&socket).ok().flatten();
        let address = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
        if address.is_some_and(|address| address.port() == port) {
            sockopt::set_socket_send_buffer_size(&socket, SEND_BUFFER_BYTES).unwrap();
            narrowed += 1;
        }
    }
    assert!(narrowed > 0, "no socket to port {port}");
}

/// A seeded pseudo-random generator.
struct Draw(u64);

impl Draw {
    fn below(&mut self, limit: usize) -> usize {
        // The linear congruence of Knuth's MMIX; its high bits are good enough for sizes.
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.below(256) as u8).collect()
    }
}

/// Streams and commands of random sizes, all at once; every byte must come back.
async fn everything_at_once(transport: &Arc<SshTransport>, address: &Address, seed: u64) {
    let mut draw = Draw(seed);
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..10 {
        let size = 1 + draw.below(2_500_000);
        let bytes = draw.bytes(size);
        let (transport, address) = (transport.clone(), address.clone());
        tasks.spawn(async move {
            let stream = transport
                .connect(&address, Duration::from_secs(20))
                .await
                .unwrap();
            let (mut from, mut to) = tokio::io::split(stream);
            let mut back = Vec::new();
            let send = async {
                to.write_all(&bytes).await?;
                to.shutdown().await
            };
            let (sent, received) = tokio::join!(send, from.read_to_end(&mut back));
            sent.unwrap();
            received.unwrap();
            assert!(
                back == bytes,
                "{} bytes came back as {}",
                bytes.len(),
                back.len()
            );
        });
    }
    for _ in 0..6 {
        let (out, err) = (draw.below(4_000_000), draw.below(300_000));
        let transport = transport.clone();
        tasks.spawn(async move {
            let text = format!("head -c {out} /dev/zero & head -c {err} /dev/zero >&2; wait");
            let output = transport.exec(Exec::shell(text)).await.unwrap();
            assert_eq!((output.stdout.len(), output.stderr.len()), (out, err));
        });
    }
    while let Some(result) = tasks.join_next().await {
        result.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_that_falls_silent_is_given_up_and_replaced() {
    // The actor's limit is 30 s, checked at each ping, every 5 s.
    const LOST_BY: Duration = Duration::from_secs(40);
    let sshd = Sshd::start();
    let transport = sshd.transport();
    let first = transport.hello().await.unwrap().pid;
    let pid = Pid::from_raw(first as i32).unwrap();
    // An idle agent outlasts the silence limit.
    let idle = Exec::new(["sleep", "32"]).timeout(Duration::from_secs(60));
    assert!(transport.exec(idle).await.unwrap().status.success());
    kill_process(pid, Signal::STOP).unwrap();
    let started_at = Instant::now();
    let result = transport
        .exec(Exec::new(["true"]).timeout(Duration::from_secs(90)))
        .await;
    assert!(
        matches!(&result, Err(TransportError::Lost { detail, .. }) if detail.contains("silent")),
        "{result:?}"
    );
    assert!(started_at.elapsed() < LOST_BY, "{:?}", started_at.elapsed());
    echo_hello(&transport).await.unwrap();
    assert_ne!(transport.hello().await.unwrap().pid, first);
}

/// More rounds: `HARNESS_STRESS_ROUNDS=200`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_byte_is_lost_when_throttled() {
    let rounds = std::env::var("HARNESS_STRESS_ROUNDS").map_or(3, |text| text.parse().unwrap());
    let sshd = Sshd::start();
    let mut target = sshd.target();
    target.port = ThrottlingProxy::to(sshd.port).port;
    let port = target.port;
    let transport = Arc::new(SshTransport::new(target));
    let (address, pid) = echo(&transport, &sshd).await;
    narrow_sockets_to(port);
    for round in 0..rounds {
        let started_at = Instant::now();
        everything_at_once(&transport, &address, round).await;
        println!("round {round}: {:?}", started_at.elapsed());
    }
    transport
        .exec(Exec::shell(format!("kill {pid}")))
        .await
        .unwrap();
}

/// Starts an echo server on the node; returns where it listens, and its process id.
async fn echo(transport: &SshTransport, sshd: &Sshd) -> (Address, u32) {
    let daemon = Daemon {
        argv: ["/proc/self/exe", "selftest-echo", "tcp:127.0.0.1:0"]
            .map(String::from)
            .to_vec(),
        env: vec![],
        pid_file: sshd.at("echo.pid"),
        log_file: sshd.at("echo.log"),
        exit_file: sshd.at("echo.exit"),
    };
    let pid = transport.spawn(daemon).await.unwrap();
    let mut line = String::new();
    while !line.ends_with('\n') {
        line = fs::read_to_string(sshd.at("echo.log")).unwrap_or_default();
    }
    let address = line.trim().strip_prefix("tcp:").unwrap().parse().unwrap();
    (Address::Tcp(address), pid)
}

/// Prints what the transport costs:
/// `cargo test --release -p harness-lab --features live --test live -- --ignored --nocapture measure`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "helper: a measurement to run by hand"]
async fn measure() {
    let sshd = Sshd::start();
    let transport = Arc::new(sshd.transport());
    let started_at = Instant::now();
    echo_hello(&transport).await.unwrap();
    println!(
        "first call, agent uploaded if missing: {:?}",
        started_at.elapsed()
    );
    transport.close().await;
    let started_at = Instant::now();
    echo_hello(&transport).await.unwrap();
    println!(
        "first call after close:                {:?}",
        started_at.elapsed()
    );

    let mut on_node = Vec::new();
    spread("exec of true", 300, async || {
        let output = transport.exec(Exec::new(["true"])).await.unwrap();
        on_node.push(output.duration);
    })
    .await;
    on_node.sort_unstable();
    println!(
        "  of that on the node:                 p50 {:?}",
        on_node[150]
    );
    let mut own = Vec::new();
    spread("  the same without the transport", 300, async || {
        let started_at = Instant::now();
        assert!(Command::new("true").status().unwrap().success());
        own.push(started_at.elapsed());
    })
    .await;
    let started_at = Instant::now();
    let many: Vec<_> = (0..200)
        .map(|_| {
            let transport = transport.clone();
            tokio::spawn(async move { transport.exec(Exec::new(["true"])).await.unwrap() })
        })
        .collect();
    for one in many {
        one.await.unwrap();
    }
    println!(
        "200 execs of true at once:             {:?}",
        started_at.elapsed()
    );

    let (address, pid) = echo(&transport, &sshd).await;
    let connect = async || {
        transport
            .connect(&address, Duration::from_secs(5))
            .await
            .unwrap()
    };
    spread("connect", 200, async || drop(connect().await)).await;
    let mut stream = connect().await;
    spread("ping-pong of 100 bytes, 1 stream", 5000, async || {
        let mut back = [0; 100];
        stream.write_all(&[1; 100]).await.unwrap();
        stream.read_exact(&mut back).await.unwrap();
    })
    .await;
    let started_at = Instant::now();
    let tasks: Vec<_> = (0..10)
        .map(|_| {
            let (transport, address) = (transport.clone(), address.clone());
            tokio::spawn(async move {
                let mut stream = transport
                    .connect(&address, Duration::from_secs(5))
                    .await
                    .unwrap();
                let mut back = [0; 100];
                for _ in 0..2000 {
                    stream.write_all(&[1; 100]).await.unwrap();
                    stream.read_exact(&mut back).await.unwrap();
                }
            })
        })
        .collect();
    for task in tasks {
        task.await.unwrap();
    }
    let rate = 20_000.0 / started_at.elapsed().as_secs_f64();
    println!(
        "ping-pong of 100 bytes, 10 streams:    {rate:.0}/s together, {:.0} us each",
        1e7 / rate
    );

    const LARGE: usize = 200 * 1024 * 1024;
    fs::write(sshd.at("large"), vec![7; LARGE]).unwrap();
    let rate = |started_at: Instant| LARGE as f64 / 1e6 / started_at.elapsed().as_secs_f64();
    transport
        .upload(&sshd.at("user.pub"), &sshd.at("warm"), 0o600)
        .await
        .unwrap();
    let started_at = Instant::now();
    transport
        .upload(&sshd.at("large"), &sshd.at("up"), 0o600)
        .await
        .unwrap();
    println!(
        "upload of 200 MiB:                     {:.0} MB/s",
        rate(started_at)
    );
    let started_at = Instant::now();
    transport
        .download(&sshd.at("up"), &sshd.at("down"), LARGE as u64)
        .await
        .unwrap();
    println!(
        "download of 200 MiB:                   {:.0} MB/s",
        rate(started_at)
    );
    println!(
        "clock offset:                          {:?}",
        transport.clock_offset().await.unwrap()
    );
    println!(
        "agent image:                           {} bytes",
        harness_lab::agent_image().len()
    );
    transport
        .exec(Exec::shell(format!("kill {pid}")))
        .await
        .unwrap();
}

async fn spread(name: &str, rounds: usize, mut once: impl AsyncFnMut()) {
    let mut times = Vec::with_capacity(rounds);
    for _ in 0..rounds {
        let started_at = Instant::now();
        once().await;
        times.push(started_at.elapsed());
    }
    times.sort_unstable();
    let at = |part: f64| times[((rounds - 1) as f64 * part) as usize];
    println!(
        "{:38} p50 {:?}, p99 {:?}, max {:?}",
        format!("{name}:"),
        at(0.5),
        at(0.99),
        at(1.0)
    );
}
