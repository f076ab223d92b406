//! The way to an agent in a container of this machine that passes neither sshd nor libssh2.
//!
//! ```text
//!  callers ──frames──► Link ──wake──► task ══unix socket══ harness-agent
//! ```
//!
//! A pool makes hundreds of short runs on the same containers. There, the logins and the encryption of each small frame
//! would take a quarter of the harness's processor time.
//!
//! Contract:
//! - the first session after a boot logs in over SSH, and starts the listener that starts all later agents. So those
//!   agents have the same user, limits and environment as any other;
//! - the socket is only a shortcut: if it fails, the session uses SSH, which also words the error;
//! - frames, pings and the loss of a silent link are as in [`super::actor`].

use std::{io, panic::RefUnwindSafe, path::PathBuf, sync::Arc, time::Instant};

use harness_core::{
    frame::{
        Decoder,
        message::{AgentRequest, ExecRequest, Hello},
    },
    length,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    sync::Notify,
    time::{MissedTickBehavior, interval, timeout_at},
};

use super::{
    actor::{self, LOST_AFTER, PING_EVERY, READ_BYTES, WRITE_BATCH_BYTES},
    bootstrap::{self, HelloReader},
    link::{AgentLink, Wake},
    session,
    target::SshTarget,
};
use crate::TransportError;

/// Finds the root folder of a running container in this machine's file system. It may block.
pub(crate) type FindRoot = Arc<dyn Fn() -> Option<PathBuf> + Send + Sync + RefUnwindSafe>;

/// The socket's path in a container. Each build of the agent has a listener of its own.
fn socket_path() -> String {
    format!(
        "{}/{}.socket",
        bootstrap::ROOT_FOLDER,
        bootstrap::file_name()
    )
}

/// Opens a link through the socket if that is possible, and otherwise over SSH.
pub(super) async fn open(
    find_root: &FindRoot,
    target: Arc<SshTarget>,
    purpose: &str,
    deadline: Instant,
) -> Result<Arc<AgentLink>, TransportError> {
    if let Ok(link) = connect(find_root, deadline).await {
        return Ok(link);
    }
    let node = target.name.clone();
    let over_ssh = actor::open(target, purpose, deadline).await?;
    let mut login = EndsOnDrop(Some(Arc::clone(&over_ssh)));
    let shortcut = async {
        start_listener(&over_ssh, deadline).await?;
        connect(find_root, deadline).await
    };
    match shortcut.await {
        Ok(link) => Ok(link),
        Err(error) => {
            tracing::debug!(node, %error, "the agent's socket cannot be used");
            login.0 = None;
            Ok(over_ssh)
        }
    }
}

/// Ends a link that is no longer needed, also if the caller stops waiting.
struct EndsOnDrop(Option<Arc<AgentLink>>);

impl Drop for EndsOnDrop {
    fn drop(&mut self) {
        if let Some(link) = &self.0 {
            link.give_up("it has started the listener");
        }
    }
}

/// Whether the command succeeded shows in the next attempt to connect.
async fn start_listener(link: &Arc<AgentLink>, deadline: Instant) -> io::Result<()> {
    let agent = link.hello().executable.clone();
    let request = AgentRequest::Exec(ExecRequest {
        argv: vec![agent, "listen".to_owned(), socket_path()],
        env: Vec::new(),
        stdin: false,
        timeout_ms: length::ms(session::left(deadline)),
        // Without output, the first event is the command's end.
        output_limit_bytes: 0,
    });
    let command = link.open(&request).await.map_err(io::Error::other)?;
    timeout_at(deadline.into(), command.event()).await?;
    Ok(())
}

async fn connect(find_root: &FindRoot, deadline: Instant) -> io::Result<Arc<AgentLink>> {
    let find_root = Arc::clone(find_root);
    let opening = async {
        let root = tokio::task::spawn_blocking(move || find_root()).await?;
        let root = root.ok_or_else(|| io::Error::other("the container does not run"))?;
        let path = root.join(socket_path().trim_start_matches('/'));
        link_over(UnixStream::connect(path).await?).await
    };
    timeout_at(deadline.into(), opening).await?
}

/// Greets the agent at the other end, and starts the task that carries the link's frames.
async fn link_over(mut socket: UnixStream) -> io::Result<Arc<AgentLink>> {
    let mut buffer = vec![0; READ_BYTES];
    let (hello, decoder) = read_hello(&mut socket, &mut buffer).await?;
    let greeting = bootstrap::greeting().map_err(io::Error::other)?;
    socket.write_all(&greeting).await?;
    let wake = Arc::new(Notify::new());
    let link = Arc::new(AgentLink::new(hello, Wake::Task(Arc::clone(&wake))));
    let mut carrier = Carrier {
        link: Arc::clone(&link),
        wake,
        socket,
        decoder,
        buffer,
    };
    tokio::spawn(async move {
        let reason = carrier.run().await;
        carrier.link.lose(&reason);
    });
    Ok(link)
}

async fn read_hello(socket: &mut UnixStream, buffer: &mut [u8]) -> io::Result<(Hello, Decoder)> {
    let mut reader = HelloReader::new();
    loop {
        let count = socket.read(buffer).await?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(frame) = reader.push(&buffer[..count]).map_err(io::Error::other)? {
            let hello = bootstrap::parse_hello(&frame).map_err(io::Error::other)?;
            return Ok((hello, reader.into_decoder()));
        }
    }
}

/// Moves frames between a link and its socket.
struct Carrier {
    link: Arc<AgentLink>,
    wake: Arc<Notify>,
    socket: UnixStream,
    decoder: Decoder,
    buffer: Vec<u8>,
}

impl Carrier {
    /// Runs until the link ends, and returns the reason.
    async fn run(&mut self) -> String {
        let (mut reader, mut writer) = self.socket.split();
        let mut pings = interval(PING_EVERY);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut unwritten = Vec::new();
        loop {
            if let Some(reason) = self.link.wants_to_end() {
                return reason;
            }
            if unwritten.is_empty() {
                self.link.take_batch(&mut unwritten, WRITE_BATCH_BYTES);
            }
            tokio::select! {
                // Credit bounds both directions, so neither can starve the other. Silence is judged after reading.
                biased;
                written = writer.write(&unwritten), if !unwritten.is_empty() => match written {
                    Ok(count) => drop(unwritten.drain(..count)),
                    Err(error) => return format!("writing failed: {error}"),
                },
                read = reader.read(&mut self.buffer) => match read {
                    Ok(0) => return "the agent ended".to_owned(),
                    Ok(count) => {
                        let bytes = &self.buffer[..count];
                        if let Err(reason) = self.link.receive(&mut self.decoder, bytes) {
                            return reason;
                        }
                    }
                    Err(error) => return format!("reading failed: {error}"),
                },
                _ = pings.tick() => {
                    if self.link.silence() > LOST_AFTER {
                        return format!("silent for {} s", LOST_AFTER.as_secs());
                    }
                    self.link.ping();
                }
                () = self.wake.notified() => {}
            }
        }
    }
}

/// The task is also dropped when its runtime ends, and the link may outlive that runtime.
impl Drop for Carrier {
    fn drop(&mut self) {
        self.link.lose("its task was ended");
        self.link.ended();
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

    use harness_core::frame::message::End;
    use rustix::process::{Pid, Signal, kill_process};

    use super::{
        super::{agent_image, link::StreamEvent},
        *,
    };

    /// A listener of the real agent, in a folder of its own.
    struct Listener {
        folder: tempfile::TempDir,
    }

    impl Listener {
        fn start() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let agent = folder.path().join("agent");
            fs::write(&agent, agent_image()).unwrap();
            fs::set_permissions(&agent, fs::Permissions::from_mode(0o700)).unwrap();
            let mut listen = Command::new(agent);
            listen.arg("listen").arg(folder.path().join("socket"));
            // The file is busy while a child that another test has just forked still holds it open.
            while listen
                .status()
                .is_err_and(|error| error.kind() == io::ErrorKind::ExecutableFileBusy)
            {}
            Self { folder }
        }

        async fn link(&self) -> Arc<AgentLink> {
            let socket = UnixStream::connect(self.folder.path().join("socket"));
            link_over(socket.await.unwrap()).await.unwrap()
        }
    }

    impl Drop for Listener {
        fn drop(&mut self) {
            let agent = self.folder.path().join("agent");
            for process in fs::read_dir("/proc").unwrap().flatten() {
                if fs::read_link(process.path().join("exe")).is_ok_and(|program| program == agent)
                    && let Ok(pid) = process.file_name().to_string_lossy().parse()
                {
                    kill(pid);
                }
            }
        }
    }

    fn kill(pid: u32) {
        // The process may have ended by itself.
        let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), Signal::KILL);
    }

    #[tokio::test]
    async fn each_connection_gets_an_agent_that_takes_more_than_one_window_of_data() {
        let listener = Listener::start();
        let (link, other) = (listener.link().await, listener.link().await);
        assert_ne!(link.hello().pid, other.hello().pid);
        let path = listener.folder.path().join("copy");
        let request = AgentRequest::WriteFile {
            path: path.display().to_string(),
            mode: 0o600,
        };
        let (stream, bytes) = (link.open(&request).await.unwrap(), vec![7; 5 << 20]);
        assert!(stream.send_all(&bytes).await);
        stream.eof();
        let end = stream.event().await;
        assert!(matches!(end, StreamEvent::End(End::File { .. })), "{end:?}");
        assert!(fs::read(path).unwrap() == bytes);
        link.give_up("it was closed");
        link.wait_ended().await;
        assert!(other.is_alive());
    }

    #[tokio::test]
    async fn the_death_of_the_agent_loses_the_link_and_its_streams() {
        let listener = Listener::start();
        let link = listener.link().await;
        let request = AgentRequest::WriteFile {
            path: listener.folder.path().join("copy").display().to_string(),
            mode: 0o600,
        };
        let stream = link.open(&request).await.unwrap();
        kill(link.hello().pid);
        assert!(matches!(stream.event().await, StreamEvent::Lost(_)));
        assert!(!link.is_alive());
        assert!(listener.link().await.is_alive());
    }
}
