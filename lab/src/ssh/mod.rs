//! The one transport of product runs: SSH to `harness-agent` on the node.
//!
//! ```text
//!  callers ──frames──► Link ──wake──► actor thread (session, channel) ══SSH══ sshd ── harness-agent
//!        ◄──events───      ◄─deliver─
//! ```
//!
//! Each node has two sessions, each with an agent of its own, opened when first used: *control*
//! for everything that is quick, and *bulk* for uploads and downloads, so that no fault queues behind a
//! download. Each session multiplexes frames ([`harness_core::frame`]) over one channel, because sshd allows
//! 10 channels per session and an SSH exec costs 10 to 250 ms.
//!
//! The runs of a pool reach the agents of its containers through a unix socket instead, once SSH has started a
//! listener there. The frames are the same; see `local.rs`.
//!
//! Contract: those of [`crate::transport`].

mod actor;
mod bootstrap;
mod bulk;
mod call;
mod direct;
mod hostkey;
mod image;
mod jump;
pub(crate) mod keyfile;
mod lazy_session;
mod link;
mod local;
pub(crate) mod plain;
mod probing;
mod session;
mod target;
mod tunnel;
mod watching;

use std::{
    io,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use async_trait::async_trait;
use harness_core::{
    frame::folder::FolderListing,
    frame::message::{
        AgentRequest, ClockReading, ConnectTarget, End, Ending, ExecEnd, ExecRequest, Hello,
        SpawnRequest, Stat,
    },
    length,
};
use rustix::time::{ClockId, clock_gettime};

pub(crate) use bootstrap::ROOT_FOLDER;
pub use image::{agent_image, agent_image_sha256};
pub use target::{Auth, DEFAULT_SSH_PORT, HostKeyPolicy, JumpHost, SshTarget};

use crate::probe::Probes;
use crate::watch::Watches;
use crate::{
    TransportError,
    transport::{Address, ClockOffset, Daemon, Exec, ExitStatus, NodeStream, Output, Transport},
};
use crate::{agent::Agent, patience::scaled};
use call::TransportCall;
use lazy_session::LazySession;
use link::{StreamEvent, StreamHandle};
use local::FindRoot;
use tunnel::Tunnel;

/// Time for a call that has no timeout of its own.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Round trips of a measurement of clocks.
const CLOCK_ROUNDS: usize = 12;

/// SSH to `harness-agent` on one node.
pub struct SshTransport {
    target: Arc<SshTarget>,
    control: LazySession,
    bulk: LazySession,
}

impl SshTransport {
    /// A transport that connects when it is first used.
    pub fn new(target: SshTarget) -> Self {
        Self::with_local_socket(target, None)
    }

    /// With `find_root`, the transport prefers the socket of an agent in that container.
    pub(crate) fn with_local_socket(target: SshTarget, find_root: Option<FindRoot>) -> Self {
        let target = Arc::new(target);
        Self {
            control: LazySession::new(Arc::clone(&target), "control", find_root.clone()),
            bulk: LazySession::new(Arc::clone(&target), "bulk", find_root),
            target,
        }
    }

    pub fn target(&self) -> &SshTarget {
        &self.target
    }

    /// The control agent's description of itself and its node.
    pub async fn hello(&self) -> Result<Hello, TransportError> {
        let call = TransportCall::new(&self.target, "say hello".into(), scaled(CALL_TIMEOUT));
        let handle = call.open(&self.control, |_| AgentRequest::Clock).await?;
        Ok(handle.link().hello().clone())
    }

    /// Runs `lstat` on the node.
    /// Errors: [`TransportError::Refused`] with `ENOENT` if the file is missing; or a connection error.
    pub async fn stat(&self, path: &Path) -> Result<Stat, TransportError> {
        let call = self.call(format!("stat {}", path.display()), scaled(CALL_TIMEOUT));
        let path = utf8(&call, path)?;
        let request = AgentRequest::Stat { path };
        match call.round_trip(&self.control, request).await? {
            StreamEvent::End(End::Stat(stat)) => Ok(stat),
            other => Err(call.unexpected(other)),
        }
    }

    /// The data that the agent sends for this request.
    async fn receive(
        &self,
        call: &TransportCall,
        request: AgentRequest,
        limit_bytes: usize,
    ) -> Result<Vec<u8>, TransportError> {
        let handle = call.open(&self.control, |_| request.clone()).await?;
        let work = async {
            let mut content = Vec::new();
            loop {
                match handle.event().await {
                    StreamEvent::Data(bytes) if content.len() + bytes.len() <= limit_bytes => {
                        content.extend_from_slice(&bytes);
                        handle.consumed(bytes.len());
                    }
                    StreamEvent::End(End::File { .. }) => return Ok(content),
                    other => return Err(call.unexpected(other)),
                }
            }
        };
        call.finish(&handle, work).await
    }

    fn call(&self, what: String, timeout: Duration) -> TransportCall {
        TransportCall::new(&self.target, what, timeout)
    }

    async fn clock_round(&self, call: &TransportCall) -> Result<ClockOffset, TransportError> {
        let before = own_clock();
        let event = call.round_trip(&self.control, AgentRequest::Clock).await?;
        let after = own_clock();
        let StreamEvent::End(End::Clock(node)) = event else {
            return Err(call.unexpected(event));
        };
        Ok(offset(before, node, after))
    }
}

/// The command that enables passwordless sudo for `user`, given sudo's error output. The file name is
/// sanitized because sudo ignores names with a dot.
pub(crate) fn sudo_remedy(user: &str, stderr: &str) -> String {
    let install = match stderr.contains("not found") {
        true => "apt-get install sudo; ",
        false => "",
    };
    let file = user.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    format!("there, as root: {install}echo '{user} ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/{file}")
}

fn utf8(call: &TransportCall, path: &Path) -> Result<String, TransportError> {
    path.to_str().map(str::to_owned).ok_or_else(|| {
        call.refused_with(io::Error::new(
            io::ErrorKind::InvalidInput,
            "the path is not UTF-8",
        ))
    })
}

fn own_clock() -> ClockReading {
    let monotonic = clock_gettime(ClockId::Monotonic);
    let wall = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    ClockReading {
        wall_ns: i64::try_from(wall.as_nanos()).unwrap_or(i64::MAX),
        monotonic_ns: monotonic
            .tv_sec
            .saturating_mul(1_000_000_000)
            .saturating_add(monotonic.tv_nsec),
    }
}

/// The node read its clocks between `before` and `after`, so the midpoint errs by at most half the round
/// trip.
fn offset(before: ClockReading, node: ClockReading, after: ClockReading) -> ClockOffset {
    let middle = |before: i64, after: i64| before + (after - before) / 2;
    let round_trip_ns = (after.monotonic_ns - before.monotonic_ns).max(0);
    ClockOffset {
        wall_offset_ns: node.wall_ns - middle(before.wall_ns, after.wall_ns),
        monotonic_offset_ns: node.monotonic_ns - middle(before.monotonic_ns, after.monotonic_ns),
        bound_ns: round_trip_ns.unsigned_abs() / 2 + 1,
    }
}

/// Collects a command's output until it exits.
async fn collect(
    call: &TransportCall,
    handle: &StreamHandle,
    limit_bytes: usize,
) -> Result<(ExecEnd, Vec<u8>, Vec<u8>), TransportError> {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    loop {
        let (output, bytes) = match handle.event().await {
            StreamEvent::Data(bytes) => (&mut stdout, bytes),
            StreamEvent::DataError(bytes) => (&mut stderr, bytes),
            StreamEvent::End(End::Exec(end)) => return Ok((end, stdout, stderr)),
            other => return Err(call.unexpected(other)),
        };
        if output.len() + bytes.len() > limit_bytes {
            return Err(call.protocol("its output exceeds the limit"));
        }
        output.extend_from_slice(&bytes);
        handle.consumed(bytes.len());
    }
}

#[async_trait]
impl Transport for SshTransport {
    fn node(&self) -> &str {
        &self.target.name
    }

    async fn exec(&self, exec: Exec) -> Result<Output, TransportError> {
        let program = exec.argv.first().cloned().unwrap_or_default();
        let call = self.call(format!("run {program}"), exec.timeout);
        let request = |left| {
            AgentRequest::Exec(ExecRequest {
                argv: exec.argv.clone(),
                env: exec.env.clone(),
                stdin: !exec.stdin.is_empty(),
                timeout_ms: length::ms(left),
                output_limit_bytes: exec.output_limit_bytes as u64,
            })
        };
        let handle = call.open(&self.control, request).await?;
        let feed = async {
            // A command may exit without reading all of stdin.
            if !exec.stdin.is_empty() && handle.send_all(&exec.stdin).await {
                handle.eof();
            }
        };
        let work = async {
            let collected = collect(&call, &handle, exec.output_limit_bytes);
            tokio::join!(feed, collected).1
        };
        let (end, stdout, stderr) = call.finish(&handle, work).await?;
        if end.left_over > 0 {
            tracing::warn!(
                node = self.node(),
                program,
                left_over = end.left_over,
                "processes of a command could not be killed"
            );
        }
        let status = match end.ending {
            Ending::Code(code) => ExitStatus::Code(code),
            Ending::Signal(signal) => ExitStatus::Signal(signal),
            Ending::TimedOut => ExitStatus::TimedOut,
            Ending::Cancelled => return Err(call.lost("the agent was ended")),
        };
        Ok(Output {
            status,
            stdout,
            stderr,
            stdout_dropped_bytes: end.stdout_dropped_bytes,
            stderr_dropped_bytes: end.stderr_dropped_bytes,
            duration: Duration::from_nanos(end.duration_ns),
        })
    }

    async fn spawn(&self, daemon: Daemon) -> Result<u32, TransportError> {
        let program = daemon.argv.first().cloned().unwrap_or_default();
        let call = self.call(format!("start {program}"), scaled(CALL_TIMEOUT));
        let request = SpawnRequest {
            pid_file: utf8(&call, &daemon.pid_file)?,
            log_file: utf8(&call, &daemon.log_file)?,
            exit_file: utf8(&call, &daemon.exit_file)?,
            argv: daemon.argv,
            env: daemon.env,
        };
        let request = AgentRequest::Spawn(request);
        match call.round_trip(&self.control, request).await? {
            StreamEvent::End(End::Spawned { pid }) => Ok(pid),
            other => Err(call.unexpected(other)),
        }
    }

    async fn read_file(
        &self,
        path: &Path,
        offset_bytes: u64,
        limit_bytes: usize,
    ) -> Result<Vec<u8>, TransportError> {
        let call = self.call(format!("read {}", path.display()), scaled(CALL_TIMEOUT));
        let path = utf8(&call, path)?;
        let request = AgentRequest::ReadFile {
            path,
            offset_bytes,
            limit_bytes: limit_bytes as u64,
        };
        self.receive(&call, request, limit_bytes).await
    }

    async fn list_folder(
        &self,
        path: &Path,
        heads: &[&str],
    ) -> Result<FolderListing, TransportError> {
        let what = format!("list {}", path.display());
        let call = self.call(what.clone(), scaled(CALL_TIMEOUT));
        let request = AgentRequest::ListFolder {
            path: utf8(&call, path)?,
            heads: heads.iter().map(ToString::to_string).collect(),
        };
        let bytes = self
            .receive(&call, request, crate::transport::DEFAULT_OUTPUT_LIMIT_BYTES)
            .await?;
        FolderListing::decode(&bytes).map_err(|error| TransportError::Refused {
            node: self.node().to_owned(),
            what,
            source: error.into(),
        })
    }

    async fn write_file(&self, path: &Path, mode: u32, bytes: &[u8]) -> Result<(), TransportError> {
        let call = self.call(format!("write {}", path.display()), scaled(CALL_TIMEOUT));
        let path = utf8(&call, path)?;
        let request = |_| AgentRequest::WriteFile {
            path: path.clone(),
            mode,
        };
        let handle = call.open(&self.control, request).await?;
        let work = async {
            if handle.send_all(bytes).await {
                handle.eof();
            }
            match handle.event().await {
                StreamEvent::End(End::File { .. }) => Ok(()),
                other => Err(call.unexpected(other)),
            }
        };
        call.finish(&handle, work).await
    }

    async fn upload(&self, local: &Path, remote: &Path, mode: u32) -> Result<u64, TransportError> {
        bulk::upload(&self.target, &self.bulk, local, remote, mode).await
    }

    async fn download(
        &self,
        remote: &Path,
        local: &Path,
        limit_bytes: u64,
    ) -> Result<u64, TransportError> {
        bulk::download(&self.target, &self.bulk, remote, local, limit_bytes).await
    }

    async fn connect(
        &self,
        address: &Address,
        timeout: Duration,
    ) -> Result<Box<dyn NodeStream>, TransportError> {
        let call = self.call(format!("connect to {address:?}"), timeout);
        let target = match address {
            Address::Tcp(address) => ConnectTarget::Tcp(*address),
            Address::Unix(path) => ConnectTarget::Unix(utf8(&call, path)?),
            Address::Abstract(name) => ConnectTarget::Abstract(name.clone()),
        };
        let request = |left| AgentRequest::Connect {
            target: target.clone(),
            timeout_ms: length::ms(left),
        };
        let handle = call.open(&self.control, request).await?;
        let opened = call
            .finish(&handle, async { Ok(handle.event().await) })
            .await?;
        match opened {
            StreamEvent::Opened => Ok(Box::new(Tunnel::new(handle))),
            other => Err(call.unexpected(other)),
        }
    }

    async fn clock_offset(&self) -> Result<ClockOffset, TransportError> {
        let call = self.call("read the clocks".into(), scaled(CALL_TIMEOUT));
        // The first round trip may have to connect, so it is not timed.
        call.round_trip(&self.control, AgentRequest::Clock).await?;
        let mut best = self.clock_round(&call).await?;
        for _ in 1..CLOCK_ROUNDS {
            let round = self.clock_round(&call).await?;
            if round.bound_ns < best.bound_ns {
                best = round;
            }
        }
        Ok(best)
    }

    fn is_pooled_container(&self) -> bool {
        self.control.is_local()
    }

    fn probes(&self) -> Option<&dyn Probes> {
        Some(self)
    }

    fn agent(&self) -> Option<&dyn Agent> {
        Some(self)
    }

    fn watches(&self) -> Option<&dyn Watches> {
        Some(self)
    }

    async fn close(&self) {
        self.control.close().await;
        self.bulk.close().await;
    }
}
