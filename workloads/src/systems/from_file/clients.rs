//! Starts the file's client for each worker, on the controller or on the worker's node.

use std::{fs, io, os::unix::fs::PermissionsExt, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_lab::{
    Address, Daemon, Node, TransportError,
    patience::scaled,
    remedy::chain,
    shell::{PROCESS_MARK, kill_marked, quote},
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep},
};

use super::{
    FileSystem,
    format::ClientAt,
    membership::FORM_TIMEOUT,
    protocol::{Cleanup, ProgramClient, unique_name},
    template,
};
use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError, PerNode},
    systems::SystemError,
    workload::{Workload, set},
};

const START_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_INTERVAL: Duration = Duration::from_millis(10);
const SETUP_INTERVAL: Duration = Duration::from_millis(500);
/// Kinds of errors that show a defect of the client, which trying again does not remedy.
const BROKEN: [&str; 2] = ["garbage", "client-died"];

pub(super) struct ProgramClients {
    system: FileSystem,
    /// For each of `all`, itself or a node that runs the server.
    nodes: Vec<Node>,
    all: Vec<Node>,
    workload: Arc<dyn Workload>,
    /// The system's files on the controller.
    files: OnceCell<(TempDir, Cleanup)>,
}

fn not_started(message: impl ToString) -> OpenError {
    OpenError {
        kind: "not-started".to_owned(),
        message: message.to_string(),
    }
}

impl ProgramClients {
    pub fn new(system: &FileSystem, nodes: &[Node], workload: &Arc<dyn Workload>) -> Self {
        Self {
            system: system.clone(),
            nodes: nodes
                .iter()
                .map(|node| system.host_for(None, node))
                .collect(),
            all: nodes.to_vec(),
            workload: workload
                .membership()
                .map_or_else(|| workload.clone(), |_| set::workload()),
            files: OnceCell::new(),
        }
    }

    async fn launch(&self, index: usize) -> Result<ProgramClient, OpenError> {
        let (Some(client), Some(node)) = (&self.system.file.client, self.nodes.get(index)) else {
            return Err(not_started("the system's file has no client"));
        };
        let started = match self.system.settings.client_at {
            ClientAt::Controller => self
                .on_controller(node, &client.run)
                .await
                .map_err(|error| chain(&error)),
            ClientAt::Node => self
                .on_node(node, &client.run)
                .await
                .map_err(|error| chain(&error)),
        };
        let all = self
            .all
            .iter()
            .map(|node| json!({ "node": node.name, "address": node.member_address() }));
        let facts = json!({
            "workload": self.workload.name(),
            "parameters": self.workload.parameters(),
            "node": node.name,
            "address": node.member_address(),
            "nodes": Value::from_iter(all),
            "options": self.system.settings.options,
        });
        let mut client = started.map_err(not_started)?;
        if self.system.definition.further.revisions {
            client.revisions = Some(self.system.revisions.clone());
        }
        client.greet(facts, scaled(START_TIMEOUT)).await
    }

    fn write_files(&self) -> io::Result<(TempDir, Cleanup)> {
        // The client may run as another user than the harness.
        let for_all = || fs::Permissions::from_mode(0o755);
        let folder = tempfile::Builder::new()
            .prefix("harness-client-")
            .tempdir()?;
        let cleanup = Cleanup::new(&format!(
            "rm -rf -- {}",
            quote(&folder.path().to_string_lossy())
        ))?;
        for (name, bytes) in self.system.definition.all_files() {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap_or(folder.path()))?;
            fs::write(&path, bytes)?;
            for made in path
                .ancestors()
                .take_while(|it| it.starts_with(folder.path()))
            {
                fs::set_permissions(made, for_all())?;
            }
        }
        Ok((folder, cleanup))
    }

    async fn on_controller(&self, node: &Node, command: &str) -> io::Result<ProgramClient> {
        let (folder, _) = self
            .files
            .get_or_try_init(async || self.write_files())
            .await?;
        let mut values = self.system.values(node);
        values.insert("files".to_owned(), folder.path().display().to_string());
        ProgramClient::spawn(&template::shell(command, &values))
    }

    /// The agent, which supervises the shell, gives the client a socket for its input and output.
    async fn on_node(&self, node: &Node, command: &str) -> Result<ProgramClient, TransportError> {
        let name = unique_name();
        let [socket, pid_file, exit_file] =
            ["socket", "pid", "exit"].map(|end| self.system.path(&format!("run/{name}.{end}")));
        let (script, log) = (
            self.system
                .in_root(template::shell(command, &self.system.values(node))),
            self.system.path("client.log"),
        );
        let argv = [
            "/bin/sh",
            "-c",
            &format!(
                r#"{}{PROCESS_MARK}={name} "/proc/$PPID/exe" on-socket "$@"; kill_marked {name}"#,
                kill_marked()
            ),
            "sh",
            &socket,
            &script,
        ];
        let daemon = Daemon {
            argv: argv.map(str::to_owned).into(),
            env: Vec::new(),
            pid_file: pid_file.into(),
            log_file: log.as_str().into(),
            exit_file: exit_file.into(),
        };
        node.transport.spawn(daemon).await?;
        let (address, until) = (
            Address::Unix(socket.into()),
            Instant::now() + scaled(START_TIMEOUT),
        );
        let stream = loop {
            match node
                .transport
                .connect(&address, scaled(START_TIMEOUT))
                .await
            {
                Err(_) if Instant::now() < until => sleep(CONNECT_INTERVAL).await,
                connected => break connected?,
            }
        };
        let (output, input) = tokio::io::split(stream);
        Ok(ProgramClient::over(
            input,
            output,
            &format!("see {log} on {}", node.name),
        ))
    }
}

#[async_trait]
impl Clients for ProgramClients {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        let nodes = &self.nodes;
        Some(nodes[thread.checked_rem(nodes.len())?].name.as_str().into())
    }

    async fn open(&self, thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(
            self.launch(thread % self.nodes.len().max(1)).await?,
        ))
    }

    fn start_limit(&self, _f: &str) -> Duration {
        scaled(START_TIMEOUT)
    }
}

impl FileSystem {
    /// Sends `setup` to one client, until it is `ok`.
    pub(super) async fn set_up(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        let clients = ProgramClients::new(self, nodes, workload);
        if !self.definition.has_client_for(clients.workload.name()) {
            return Ok(());
        }
        let until = Instant::now() + scaled(FORM_TIMEOUT);
        let failure = |detail| SystemError::NotPrepared {
            detail: format!("client: {detail}"),
        };
        loop {
            let mut client = clients
                .open(0, 0)
                .await
                .map_err(|error| failure(error.message))?;
            let invocation = Invocation {
                f: "setup",
                value: &Value::Null,
                process: 0,
                deadline: scaled(START_TIMEOUT),
            };
            match client.invoke(invocation).await {
                Completion::Ok(_) => return Ok(()),
                Completion::Fail(error) | Completion::Info(error)
                    if Instant::now() >= until || BROKEN.contains(&&*error.kind) =>
                {
                    return Err(failure(error.message));
                }
                _ => sleep(SETUP_INTERVAL).await,
            }
        }
    }

    pub(super) fn write_probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        let system = self.clone();
        Arc::new(PerNode::new(nodes, move |node, _| {
            Box::new(WriteProbe {
                system: system.clone(),
                node,
            })
        }))
    }
}

struct WriteProbe {
    system: FileSystem,
    node: Node,
}

#[async_trait]
impl Client for WriteProbe {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        match self.system.write(&self.node, invocation.deadline).await {
            Ok(()) => Completion::Ok(json!(self.node.name)),
            Err(error) => Completion::Info(error),
        }
    }
}
