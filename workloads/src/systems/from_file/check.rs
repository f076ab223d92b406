//! `harness system check`: tries each part of a file in turn, on a cluster of three and one further node, or on the nodes that its processes name.

use std::{sync::Arc, time::Duration};

use harness_capabilities::{
    FixedMembers, Invitation, Kill, Leader, Membership, NamedProcess, Transfer,
};
use harness_checkers::total_queue::EMPTY;
use harness_config::options::Values;
use harness_core::{sync::Lock, view::Member};
use harness_lab::{Node, image::product::files_changed_in_root, patience::scaled, remedy::chain};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    COPY_TIMEOUT, Definition, FileSystem, Loaded, SCRIPT_TIMEOUT,
    catalog::Settings,
    command::excerpt,
    format::{IMAGE, PROCEDURES, ReaderDefinition},
    membership::FORM_TIMEOUT,
};
use crate::{
    client::{Completion, Invocation},
    systems::{Configured, System, SystemError, save_restore::SaveRestore, supervised},
    workload::{Workload, WorkloadDescriptor, lock, stream, unique_ids::GENERATE},
};

mod processes;

const MEMBERS: usize = 3;
pub const NODES: usize = MEMBERS + 1;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A command that ran, or a line that a client got.
#[derive(Clone, Debug, Serialize)]
pub struct Exchange {
    /// Its field in the file.
    pub field: String,
    pub node: String,
    pub command: String,
    pub output: String,
}

/// A part of the file that was tried.
#[derive(Debug, Serialize)]
pub struct Part {
    /// Its field in the file, such as `sources[1]`.
    pub field: String,
    pub exchanges: Vec<Exchange>,
    pub works: bool,
    /// What was read or seen, or why it failed.
    pub detail: String,
}

type Tried = Result<String, String>;

pub struct SystemFileChecker<'a> {
    system: FileSystem,
    members: usize,
    on_part: &'a mut dyn FnMut(Part),
}

/// The released name of [`SystemFileChecker`].
pub use self::SystemFileChecker as Checker;

fn has_fixed_roles(definition: &Definition) -> bool {
    definition.file.join.is_none() && !definition.file.processes.is_empty()
}

/// How many nodes the check uses.
pub fn nodes_needed(definition: &Definition) -> usize {
    match definition.fewest_nodes() {
        fewest if !has_fixed_roles(definition) => fewest.max(NODES),
        _ if definition.check_nodes(MEMBERS).is_ok() => MEMBERS,
        fewest => fewest,
    }
}

impl<'a> SystemFileChecker<'a> {
    /// Needs at least [`nodes_needed`] nodes.
    pub fn new(
        loaded: &Loaded,
        configured: &Configured,
        nodes: &[Node],
        on_part: &'a mut dyn FnMut(Part),
    ) -> Self {
        let settings = Settings::of_config(&configured.stored).unwrap_or_default();
        let count = nodes_needed(loaded.definition);
        Self {
            members: count - usize::from(!has_fixed_roles(loaded.definition)),
            system: FileSystem::new(loaded, settings, &nodes[..count]),
            on_part,
        }
    }

    /// Whether all parts work. Stops at the first that does not.
    pub async fn run(mut self) -> bool {
        self.parts().await.is_some()
    }

    async fn part(&mut self, field: &str, work: impl Future<Output = Tried>) -> Option<()> {
        *self.system.transcript.locked() = Some(Vec::new());
        let tried = work.await;
        let (works, exchanges) = (
            tried.is_ok(),
            self.system.transcript.locked().take().unwrap_or_default(),
        );
        let mut detail = tried.unwrap_or_else(|why| why);
        if !works {
            for ended in self
                .system
                .describe_ended(&self.system.nodes[..self.members])
                .await
            {
                if !detail.contains(&ended) {
                    detail = format!("{detail}; {ended}");
                }
            }
        }
        (self.on_part)(Part {
            field: field.to_owned(),
            exchanges,
            works,
            detail,
        });
        works.then_some(())
    }

    async fn parts(&mut self) -> Option<()> {
        let system = self.system.clone();
        let (file, all) = (system.file, &system.nodes[..]);
        let members = &all[..self.members];
        self.part("program", system.try_program()).await?;
        let before = system.processes_before(members).await;
        let forming = if file.bootstrap.is_some() {
            "bootstrap"
        } else {
            "form"
        };
        self.part(forming, system.try_form(members)).await?;
        for process in system.all_processes() {
            self.part(&process.field("start"), process.try_identity(members))
                .await?;
        }
        let sources = file
            .sources
            .iter()
            .enumerate()
            .map(|(index, reader)| (format!("sources[{index}]"), reader));
        let readers = Vec::from_iter(
            sources.chain(file.list.iter().map(|reader| ("list".to_owned(), reader))),
        );
        for (field, reader) in &readers {
            self.part(field, system.try_reader(field, reader, members))
                .await?;
        }
        if file.leader.is_some() {
            self.part("leader", system.try_leader(members)).await?;
        }
        for workload in system
            .definition
            .workloads
            .iter()
            .filter(|it| system.definition.has_client_for(it.name))
        {
            self.part("client", system.try_client(workload, members))
                .await?;
        }
        for process in system
            .all_processes()
            .filter(|process| !process.name().is_empty())
        {
            self.part(&process.field("stop"), process.try_restart(members))
                .await?;
        }
        for (field, is_graceful) in [("stop", true), ("start", false)] {
            let field = if file.processes.is_empty() {
                field
            } else {
                "processes"
            };
            self.part(field, system.try_restart(members, is_graceful, &before))
                .await?;
        }
        if file.rejoin.is_some() {
            self.part("rejoin", system.try_rejoin(members)).await?;
        }
        if file.transfer.is_some() {
            self.part("transfer", system.try_transfer(members)).await?;
        }
        for name in system.definition.further.procedures.keys() {
            let field = format!("{PROCEDURES}.{name}");
            self.part(&field, system.try_procedure(name, members))
                .await?;
        }
        if file.join.is_some() {
            let forced = if file.force_remove.is_some() {
                "force-remove"
            } else {
                "remove"
            };
            for (removal, force) in [("remove", false), (forced, true)] {
                self.part("join", system.try_join(&readers)).await?;
                let removed = async {
                    let tried = system.try_remove(&readers, force).await;
                    tried.map_err(|why| match force {
                        true => {
                            format!("{why}; the node was down, and {removal} must work then too")
                        }
                        false => why,
                    })
                };
                self.part(removal, removed).await?;
            }
        }
        self.part("data", system.try_restore(members)).await?;
        for node in all {
            // The next run wipes the node anyway.
            let _ = system.kill(node).await;
        }
        Some(())
    }
}

fn text(error: impl std::error::Error) -> String {
    chain(&error)
}

fn describe(member: &Member) -> String {
    let id = member.raft_id.map(|id| format!("id {id}"));
    let role = member
        .state
        .map(|_| "pending")
        .or(member.role.map(|role| role.as_str()));
    let parts = [
        member.name.as_deref(),
        member.address.as_deref(),
        id.as_deref(),
        role,
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

/// `ok` with a value, or `fail` with the kind of error that a checker depends on.
type ClientOutcome = Result<Value, Option<&'static str>>;

/// As the value of an example's outcome: any but `null` is right.
const ANY_VALUE: &str = "with any value";

/// Operations of a workload, and how a correct client answers them on a new cluster.
fn examples(workload: &str) -> Vec<(&'static str, Value, ClientOutcome)> {
    let echoed = |f, value: Value| (f, value.clone(), Ok(value));
    let returns = |f, value: Value| (f, Value::Null, Ok(value));
    let empty = || ("dequeue", Value::Null, Err(Some(EMPTY)));
    match workload {
        "set" => vec![echoed("add", json!(7)), returns("read", json!([7]))],
        "register" => vec![
            echoed("read", json!([1, null])),
            echoed("write", json!([1, 5])),
            ("cas", json!([1, [4, 9]]), Err(None)),
            echoed("cas", json!([1, [5, 6]])),
            ("read", json!([1, null]), Ok(json!([1, 6]))),
        ],
        "append" => vec![
            echoed("txn", json!([["append", 1, 5]])),
            (
                "txn",
                json!([["append", 1, 6], ["r", 1, null]]),
                Ok(json!([["append", 1, 6], ["r", 1, [5, 6]]])),
            ),
        ],
        "bank" => vec![
            echoed("transfer", json!({"from": 0, "to": 1, "amount": 1})),
            (
                "transfer",
                json!({"from": 0, "to": 1, "amount": 10}),
                Err(None),
            ),
            returns(
                "read",
                json!({"0": 9, "1": 11, "2": 10, "3": 10, "4": 10, "5": 10, "6": 10, "7": 10}),
            ),
        ],
        "queue" => vec![
            empty(),
            echoed("enqueue", json!(7)),
            returns("dequeue", json!(7)),
            empty(),
        ],
        "counter" => vec![
            returns("read", json!(0)),
            echoed("add", json!(2)),
            echoed("add", json!(3)),
            returns("read", json!(5)),
        ],
        "lock" => vec![
            echoed(lock::ACQUIRE, json!(0)),
            echoed(lock::RELEASE, json!(0)),
            echoed(lock::ACQUIRE, json!(0)),
            echoed(lock::RELEASE, json!(0)),
        ],
        "unique-ids" => vec![returns(GENERATE, json!(ANY_VALUE))],
        "stream" => Vec::from(
            [
                (stream::SEEK, json!({"0": null, "1": null})),
                (stream::SEND, json!([["send", 0, "first"]])),
                (stream::POLL, json!([["poll"]])),
            ]
            .map(|(f, value)| (f, value, Ok(json!(ANY_VALUE)))),
        ),
        _ => Vec::new(),
    }
}

impl FileSystem {
    async fn try_program(&self) -> Tried {
        for node in &self.nodes {
            System::wipe(self, node).await.map_err(text)?;
        }
        let versions = self
            .versions(&self.host_for(None, &self.nodes[0]))
            .await
            .map_err(text)?;
        if let Some(digest) = versions.get(IMAGE).filter(|_| self.has_image()) {
            return Ok(format!("{} is in the image {digest}", self.process.program));
        }
        // The versions may repeat the package's under the system's name.
        let package = versions
            .iter()
            .find(|(name, _)| versions.len() == 1 || *name != self.name())
            .map(|(package, version)| format!(", from {package} {version}"));
        Ok(format!(
            "{} is installed{}",
            self.process.program,
            package.unwrap_or_default()
        ))
    }

    async fn try_form(&self, members: &[Node]) -> Tried {
        self.form(members).await.map_err(|error| match error {
            SystemError::NotFormed { detail, .. } => detail,
            other => text(other),
        })?;
        Ok(format!("each of {} members accepts a write", members.len()))
    }

    /// Waits, for the settle time, until the reader shows exactly these members on each of them.
    async fn try_reader(&self, field: &str, reader: &ReaderDefinition, members: &[Node]) -> Tried {
        let members = &self.hosts(reader.process.as_ref(), members);
        let until = Instant::now() + self.settings.settle;
        let mut wanted = Vec::from_iter(members.iter().map(|node| Some(&node.name)));
        wanted.sort_unstable();
        let read = async |node: &Node| {
            let entries = self
                .entries(field, reader, node, scaled(SCRIPT_TIMEOUT))
                .await
                .map_err(|error| error.message)?;
            let mut found = Vec::from_iter(
                entries
                    .iter()
                    .map(|it| Some(&self.node_of(&it.member)?.name)),
            );
            found.sort_unstable();
            let read = Vec::from_iter(entries.iter().map(|it| describe(&it.member))).join("; ");
            match found == wanted {
                true => Ok(format!("read: {read}")),
                false => Err(format!(
                    "{field} on {} should show the {} members, by name or address; read: {read}",
                    node.name,
                    members.len()
                )),
            }
        };
        let mut last = String::new();
        for node in members {
            last = loop {
                match read(node).await {
                    Err(_) if Instant::now() < until => sleep(POLL_INTERVAL).await,
                    tried => break tried?,
                }
            };
        }
        Ok(last)
    }

    async fn try_leader(&self, members: &[Node]) -> Tried {
        let mut said = Vec::new();
        for node in members {
            match self.leader_named_by(node).await {
                Ok(leader) => said.push(format!("{} names {}", node.name, leader.name)),
                // With roles, some nodes may have nothing to ask.
                Err(_)
                    if self
                        .file
                        .processes
                        .iter()
                        .any(|process| process.nodes.is_some())
                        && self.leader(members).await.is_some() => {}
                Err(error) => return Err(error.message),
            }
        }
        Ok(said.join(", "))
    }

    async fn try_client(&self, descriptor: &WorkloadDescriptor, members: &[Node]) -> Tried {
        let mut values = Values::default();
        values.set_defaults(descriptor.options);
        let workload: Arc<dyn Workload> = (descriptor.configure)(&mut values).map_err(text)?;
        self.set_up(members, &workload).await.map_err(text)?;
        // It owns the folder with the client's files.
        let clients = self.clients(members, &workload);
        let mut client = clients.open(0, 0).await.map_err(text)?;
        for (index, (f, value, expected)) in examples(descriptor.name).into_iter().enumerate() {
            let invocation = Invocation {
                f,
                value: &value,
                process: 0,
                deadline: scaled(SCRIPT_TIMEOUT),
            };
            let (is_expected, answer) = match client.invoke(invocation).await {
                Completion::Ok(got) if expected == Ok(json!(ANY_VALUE)) => {
                    (!got.is_null(), format!("ok {got}"))
                }
                Completion::Ok(got) => (Ok(&got) == expected.as_ref(), format!("ok {got}")),
                Completion::Fail(error) => (
                    expected == Err(None) || expected == Err(Some(&*error.kind)),
                    format!("fail {}: {}", error.kind, error.message),
                ),
                Completion::Info(error) => {
                    (false, format!("info {}: {}", error.kind, error.message))
                }
            };
            let field = format!("client.{index}");
            self.record(&field, &members[0], &format!("{f} {value}"), || {
                answer.clone()
            });
            if !is_expected {
                let expected = match expected {
                    Ok(value) => format!("ok {value}"),
                    Err(Some(kind)) => format!("fail {kind}"),
                    Err(None) => "fail".to_owned(),
                };
                return Err(format!(
                    "{f} {value} should end as {expected}, and ended as {answer}, in the workload {}",
                    descriptor.name
                ));
            }
        }
        Ok(format!("it does the operations of {}", descriptor.name))
    }

    async fn try_rejoin(&self, members: &[Node]) -> Tried {
        let node = self
            .hosts(None, members)
            .pop()
            .ok_or("no member runs the server")?;
        self.rejoin(&node, scaled(FORM_TIMEOUT))
            .await
            .map_err(|error| error.into_cause().message)?;
        self.wait_until_formed(members).await.map_err(text)?;
        Ok(format!(
            "{} was wiped, and accepts a write again",
            node.name
        ))
    }

    async fn try_transfer(&self, members: &[Node]) -> Tried {
        let leader = self.leader(members).await.ok_or("no leader is known")?;
        let next = &members[usize::from(members[0].name == leader.name)];
        Ok(self.transfer(members, next).await.map_err(text)?.detail)
    }

    async fn try_procedure(&self, name: &str, members: &[Node]) -> Tried {
        let member = members.last().ok_or("there is no member")?;
        let performed = self.perform_declared(name, member, members, scaled(FORM_TIMEOUT));
        let evidence = performed
            .await
            .map_err(|error| error.into_cause().message)?;
        let evidence = evidence.ok_or(
            "the steps succeeded, and the output of evidence.run never matched evidence.shows",
        )?;
        self.wait_until_formed(members).await.map_err(text)?;
        Ok(format!("{} shows: {evidence}", member.name))
    }

    async fn try_readers(
        &self,
        readers: &[(String, &ReaderDefinition)],
        members: &[Node],
    ) -> Result<(), String> {
        // They have been shown already.
        let transcript = self.transcript.locked().take();
        let mut result = Ok(());
        for (field, reader) in readers {
            if result.is_ok() {
                result = self.try_reader(field, reader, members).await.map(drop);
            }
        }
        *self.transcript.locked() = transcript;
        result
    }

    async fn try_join(&self, readers: &[(String, &ReaderDefinition)]) -> Tried {
        let (via, node) = (&self.nodes[0], &self.nodes[self.nodes.len() - 1]);
        self.stand_by(node).await.map_err(text)?;
        let joined = self
            .join(via, node, &Invitation { token: None }, scaled(FORM_TIMEOUT))
            .await;
        joined.map_err(|error| error.into_cause().message)?;
        self.try_readers(readers, &self.nodes).await?;
        Ok(format!("{} has joined, and is in every source", node.name))
    }

    async fn try_remove(&self, readers: &[(String, &ReaderDefinition)], force: bool) -> Tried {
        let (via, node) = (&self.nodes[0], &self.nodes[self.nodes.len() - 1]);
        if force {
            self.kill(node).await.map_err(text)?;
        }
        self.remove(via, node, force, scaled(FORM_TIMEOUT))
            .await
            .map_err(|error| error.into_cause().message)?;
        self.try_readers(readers, &self.nodes[..self.nodes.len() - 1])
            .await?;
        let when = if force { " while it was down" } else { "" };
        Ok(format!(
            "{} was removed{when}, and is in no source",
            node.name
        ))
    }

    /// Fails if a write changes a file in the root of an image. No fault of the disk reaches that, and a reboot loses it.
    async fn require_data_in_data_folders(&self, members: &[Node]) -> Result<(), String> {
        if !self.has_image() {
            return Ok(());
        }
        let mark = self.path("before-write");
        for node in members {
            // The times of files advance in steps of some milliseconds.
            let script = format!("touch {mark} && sleep 0.05");
            let marked = supervised::script(node, "note the time", script, SCRIPT_TIMEOUT);
            marked.await.map_err(text)?;
        }
        self.wait_until_formed(members).await.map_err(text)?;
        for node in members {
            let script = files_changed_in_root(&mark);
            let changed = supervised::script(node, "look for its data", script, COPY_TIMEOUT);
            if let Some(file) = changed.await.map_err(text)?.lines().next() {
                return Err(format!(
                    "a write changes {} on {}, which is in no volume, so no fault of the disk would reach it; name its folder under data, or if it is a log, name it under logs",
                    excerpt(file),
                    node.name
                ));
            }
        }
        Ok(())
    }

    async fn try_restore(&self, members: &[Node]) -> Tried {
        self.require_data_in_data_folders(members).await?;
        for node in members {
            self.save(node, "system check").await.map_err(text)?;
        }
        for node in members {
            System::wipe(self, node).await.map_err(text)?;
            self.restore(node).await.map_err(text)?;
        }
        let ready = self.ready(members).await;
        ready.map_err(|error| {
            format!(
                "{}; is all state in {{data}} or in the folders of data?",
                text(error)
            )
        })?;
        Ok("the cluster runs again from copies of its data folders".to_owned())
    }
}
