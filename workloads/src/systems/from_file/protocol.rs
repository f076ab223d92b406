//! The protocol of a client program: one JSON object a line. `harness/manual/client.md` specifies it.
//!
//! A client that hangs, dies or prints anything but the answer makes the operation `info`, after which it is dropped,
//! which kills it with all that it started.

use std::{
    hash::{BuildHasher, RandomState},
    io,
    process::Stdio,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_core::sync::Lock;
use harness_lab::shell::{PROCESS_MARK, kill_marked};
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    process::{Child, Command},
    time::{sleep, timeout},
};

pub(super) use self::{cleanup::Cleanup, revisions::Revisions};
use super::command::excerpt;
use crate::client::{Client, Completion, FinalRead, Invocation, OpenError};

mod cleanup;
mod revisions;

pub const VERSION: u64 = 1;
const LINE_BYTES: u64 = 64 << 20;
/// How much of the end of its standard error is kept.
const STDERR_BYTES: usize = 4096;
/// Time for the last words of a client that has closed its output.
const LAST_WORDS: Duration = Duration::from_millis(50);
/// The share of an operation's deadline that the client is given, so that it can answer in time.
const CLIENT_SHARE: f64 = 0.9;
const KIND_CHARS: usize = 40;

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ReplyType {
    Ok,
    Fail,
    Info,
}

#[derive(Deserialize)]
struct Reply {
    id: u64,
    r#type: ReplyType,
    #[serde(default)]
    value: Value,
    error: Option<String>,
    message: Option<String>,
    /// `true` if a final read was answered from the copy of the client's own node. A client that was written
    /// before this key existed may use it for a value of any type.
    #[serde(default)]
    local: Value,
    /// These two are read only if the system's file has `revisions`, for the same reason.
    #[serde(default)]
    revision: Value,
    #[serde(default)]
    wrote: Value,
}

/// Kills the process with its group when it is dropped.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(pid) = self
            .0
            .id()
            .and_then(|id| Pid::from_raw(id.try_into().ok()?))
        {
            // It has not been waited for, so the id is still its own.
            let _ = kill_process_group(pid, Signal::KILL);
        }
    }
}

/// A name that no other client has, also of a harness with the same process id in another namespace.
pub(super) fn unique_name() -> String {
    format!(
        "client-{:016x}",
        RandomState::new().hash_one(std::process::id())
    )
}

/// A running client.
pub struct ProgramClient {
    input: Box<dyn AsyncWrite + Send + Unpin>,
    output: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    /// The end of its standard error, or where to find that.
    stderr: Arc<Mutex<Vec<u8>>>,
    _process: Option<(ProcessGroup, Cleanup)>,
    line: Vec<u8>,
    last_id: u64,
    /// Set if its replies may carry revisions.
    pub(super) revisions: Option<Revisions>,
}

impl ProgramClient {
    /// Starts a shell script on the controller. Under sudo it runs as the user.
    pub fn spawn(script: &str) -> io::Result<Self> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).process_group(0);
        let mark = unique_name();
        command.env(PROCESS_MARK, &mark);
        let id = |variable| std::env::var(variable).ok()?.parse().ok();
        if let (true, Some(user), Some(group)) =
            (geteuid().is_root(), id("SUDO_UID"), id("SUDO_GID"))
        {
            command.uid(user).gid(group);
            // The harness keeps these through sudo for its builds. A proxy does not reach the nodes.
            for name in harness_lab::image::source::PROXY_VARIABLES {
                command.env_remove(name);
            }
        }
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (Some(input), Some(output), Some(mut errors)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(io::Error::other("it has no pipes"));
        };
        let pid = child.id().ok_or_else(|| io::Error::other("it has no id"))?;
        let group = ProcessGroup(child);
        let cleanup = Cleanup::new(&format!(
            "{}kill -KILL -{pid}; kill_marked {mark}",
            kill_marked()
        ))?;
        let client = Self {
            _process: Some((group, cleanup)),
            ..Self::over(input, output, "")
        };
        let kept = Arc::clone(&client.stderr);
        tokio::spawn(async move {
            let mut chunk = [0; STDERR_BYTES];
            while let Ok(count @ 1..) = errors.read(&mut chunk).await {
                tracing::debug!(
                    "client: {:?}",
                    String::from_utf8_lossy(&chunk[..count]).trim_end()
                );
                let mut kept = kept.locked();
                kept.extend(&chunk[..count]);
                let surplus = kept.len().saturating_sub(STDERR_BYTES);
                kept.drain(..surplus);
            }
        });
        Ok(client)
    }

    /// A client that runs elsewhere, and ends when its streams are closed.
    pub fn over(
        input: impl AsyncWrite + Send + Unpin + 'static,
        output: impl AsyncRead + Send + Unpin + 'static,
        where_errors_are: &str,
    ) -> Self {
        Self {
            input: Box::new(input),
            output: BufReader::new(Box::new(output)),
            stderr: Arc::new(Mutex::new(where_errors_are.into())),
            _process: None,
            line: Vec::new(),
            last_id: 0,
            revisions: None,
        }
    }

    /// Sends a line, and reads one into `self.line`. The error is a kind and a message.
    async fn exchange(
        &mut self,
        request: &Value,
        limit: Duration,
    ) -> Result<(), (&'static str, String)> {
        self.line.clear();
        let exchange = async {
            self.input
                .write_all(format!("{request}\n").as_bytes())
                .await?;
            self.input.flush().await?;
            (&mut self.output)
                .take(LINE_BYTES)
                .read_until(b'\n', &mut self.line)
                .await
        };
        match timeout(limit, exchange).await {
            Ok(Ok(_)) if self.line.ends_with(b"\n") => Ok(()),
            Ok(Ok(count)) if count as u64 == LINE_BYTES => Err((
                "garbage",
                "the client printed a line of more than 64 MiB".to_owned(),
            )),
            Ok(_) => {
                sleep(LAST_WORDS).await;
                let stderr = excerpt(&String::from_utf8_lossy(&self.stderr.locked()));
                Err(("client-died", format!("the client has ended: {stderr}")))
            }
            Err(_) => Err((
                "timeout",
                format!("the client printed no line within {limit:.1?}; does it flush its output?"),
            )),
        }
    }

    fn garbage(&self, why: impl std::fmt::Display) -> String {
        format!(
            "{why}; the client printed: {}",
            excerpt(&String::from_utf8_lossy(&self.line))
        )
    }

    /// Sends the first line, which is `facts` with the protocol's version.
    pub async fn greet(mut self, mut facts: Value, limit: Duration) -> Result<Self, OpenError> {
        let error = |kind: &str, message| OpenError {
            kind: kind.to_owned(),
            message,
        };
        facts["protocol"] = VERSION.into();
        self.exchange(&facts, limit)
            .await
            .map_err(|(kind, message)| error(kind, message))?;
        match serde_json::from_slice::<Value>(&self.line) {
            Ok(reply) if reply["protocol"] == VERSION => Ok(self),
            _ => Err(error(
                "garbage",
                self.garbage(format!("expected {{\"protocol\":{VERSION}}}")),
            )),
        }
    }
}

impl ProgramClient {
    /// Sends an operation, and reads its reply. The error is the completion of an operation without a proper one.
    async fn request(
        &mut self,
        invocation: Invocation<'_>,
        is_final: bool,
    ) -> Result<Reply, Completion> {
        self.last_id += 1;
        let timeout_ms = harness_core::length::ms(invocation.deadline.mul_f64(CLIENT_SHARE));
        let mut request = json!({ "id": self.last_id, "f": invocation.f, "value": invocation.value, "timeout_ms": timeout_ms });
        if is_final {
            request["final"] = true.into();
        }
        if let Err((kind, message)) = self.exchange(&request, invocation.deadline).await {
            return Err(Completion::info(kind, message));
        }
        match serde_json::from_slice::<Reply>(&self.line) {
            Ok(reply) if reply.id == self.last_id => Ok(reply),
            Ok(_) => Err(Completion::info(
                "garbage",
                self.garbage(format!("expected the id {}", self.last_id)),
            )),
            Err(error) => Err(Completion::info("garbage", self.garbage(error))),
        }
    }

    fn completion(&self, invocation: Invocation<'_>, reply: Reply) -> Completion {
        let kind = String::from_iter(
            reply
                .error
                .as_deref()
                .unwrap_or("error")
                .chars()
                .take(KIND_CHARS),
        );
        let message = reply
            .message
            .as_deref()
            .map_or_else(|| kind.clone(), excerpt);
        match reply.r#type {
            ReplyType::Fail => Completion::fail(&kind, message),
            ReplyType::Info => Completion::info(&kind, message),
            ReplyType::Ok if !reply.value.is_null() => Completion::Ok(reply.value),
            // Taking the request's value would record a read of nothing.
            ReplyType::Ok if matches!(invocation.f, "read" | "txn" | "dequeue") => {
                Completion::info(
                    "garbage",
                    self.garbage(r#"expected a value: put what was read into "value""#),
                )
            }
            ReplyType::Ok => Completion::Ok(invocation.value.clone()),
        }
    }
}

#[async_trait]
impl Client for ProgramClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let reply = match self.request(invocation, false).await {
            Ok(reply) => reply,
            Err(completion) => return completion,
        };
        if let Some(revisions) = &self.revisions
            && let Err(expected) = revisions.add(invocation.process, &reply)
        {
            return Completion::info("garbage", self.garbage(expected));
        }
        self.completion(invocation, reply)
    }

    async fn read_final(&mut self, invocation: Invocation<'_>) -> FinalRead {
        let reply = match self.request(invocation, true).await {
            Ok(reply) => reply,
            Err(completion) => return FinalRead::Ordinary(completion),
        };
        let is_local = reply.local == true;
        match self.completion(invocation, reply) {
            Completion::Ok(value) if is_local => FinalRead::Local(value),
            completion => FinalRead::Ordinary(completion),
        }
    }
}

#[cfg(test)]
mod tests;
