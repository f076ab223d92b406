//! Starts the file's client for each worker, on the controller or on the worker's node.

use std::{
    fs, io,
    os::unix::fs::PermissionsExt,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use harness_core::sync::Lock;
use harness_lab::{Address, Daemon, Node, TransportError, patience::scaled, remedy::chain};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    sync::OnceCell,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    FileSystem, format::ClientAt, membership::FORM_TIMEOUT, protocol::ProgramClient, template,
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

type Starting = JoinHandle<Result<ProgramClient, OpenError>>;

/// A start outlives the operation that waits for it. Otherwise a client that needs longer to start than an operation
/// may take would be killed each time.
pub(super) struct ProgramClients {
    launcher: Arc<Launcher>,
    /// Starts that no operation waits for, each with the index of its node.
    abandoned: Mutex<Vec<(usize, Starting)>>,
}

/// Hands a start back to [`ProgramClients::abandoned`] if it is dropped before that has ended.
struct Waiting<'a> {
    clients: &'a ProgramClients,
    start: Option<(usize, Starting)>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.clients.abandoned.locked().extend(self.start.take());
    }
}

struct Launcher {
    system: FileSystem,
    nodes: Vec<Node>,
    workload: Arc<dyn Workload>,
    /// The system's files on the controller.
    files: OnceCell<TempDir>,
}

impl ProgramClients {
    pub fn new(system: &FileSystem, nodes: &[Node], workload: &Arc<dyn Workload>) -> Self {
        let launcher = Launcher {
            system: system.clone(),
            nodes: nodes.to_vec(),
            workload: workload
                .membership()
                .map_or_else(|| workload.clone(), |_| set::workload()),
            files: OnceCell::new(),
        };
        Self {
            launcher: Arc::new(launcher),
            abandoned: Mutex::default(),
        }
    }
}

fn not_started(message: impl ToString) -> OpenError {
    OpenError {
        kind: "not-started".to_owned(),
        message: message.to_string(),
    }
}

impl Launcher {
    async fn launch(self: Arc<Self>, index: usize) -> Result<ProgramClient, OpenError> {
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
            .nodes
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
        started
            .map_err(not_started)?
            .greet(facts, scaled(START_TIMEOUT))
            .await
    }

    fn write_files(&self) -> io::Result<TempDir> {
        // The client may run as another user than the harness.
        let for_all = || fs::Permissions::from_mode(0o755);
        let folder = tempfile::Builder::new()
            .prefix("harness-client-")
            .tempdir()?;
        for (name, text) in &self.system.definition.files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap_or(folder.path()))?;
            fs::write(&path, text)?;
            for made in path
                .ancestors()
                .take_while(|it| it.starts_with(folder.path()))
            {
                fs::set_permissions(made, for_all())?;
            }
        }
        Ok(folder)
    }

    async fn on_controller(&self, node: &Node, command: &str) -> io::Result<ProgramClient> {
        let folder = self
            .files
            .get_or_try_init(async || self.write_files())
            .await?;
        let mut values = self.system.values(node);
        values.insert("files".to_owned(), folder.path().display().to_string());
        ProgramClient::spawn(&template::shell(command, &values))
    }

    /// The agent, which supervises the shell, gives the client a socket for its input and output.
    async fn on_node(&self, node: &Node, command: &str) -> Result<ProgramClient, TransportError> {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let name = format!(
            "client-{}-{}",
            std::process::id(),
            STARTED.fetch_add(1, Ordering::Relaxed)
        );
        let [socket, pid_file, exit_file] =
            ["socket", "pid", "exit"].map(|end| self.system.path(&format!("run/{name}.{end}")));
        let (script, log) = (
            template::shell(command, &self.system.values(node)),
            self.system.path("client.log"),
        );
        let argv = [
            "/bin/sh",
            "-c",
            r#"exec "/proc/$PPID/exe" on-socket "$@""#,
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
        let nodes = &self.launcher.nodes;
        Some(nodes[thread.checked_rem(nodes.len())?].name.as_str().into())
    }

    async fn open(&self, thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        let index = thread % self.launcher.nodes.len().max(1);
        let start = self
            .abandoned
            .locked()
            .extract_if(.., |(of, _)| *of == index)
            .next();
        let mut waiting = Waiting {
            clients: self,
            start,
        };
        let (_, task) = waiting.start.get_or_insert_with(|| {
            (
                index,
                tokio::spawn(Arc::clone(&self.launcher).launch(index)),
            )
        });
        let started = task.await;
        waiting.start = None;
        Ok(Box::new(started.map_err(not_started)??))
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
        if !self
            .definition
            .has_client_for(clients.launcher.workload.name())
        {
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
