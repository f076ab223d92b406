//! A system that a YAML file describes by shell commands. `harness/manual/own-product.md` is the manual.
//!
//! Contract:
//! - a failed command is `info`, unless the file proves that nothing took effect;
//! - a join or remove is `ok` only after a member shows it both before and after a write;
//! - a node runs nothing until a step has started it, and nothing after its removal.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::{Capabilities, NamedProcess};
use harness_checkers::service::ServiceBounds;
use harness_core::{meta::ProcessExit, order::OrderBy, sync::Lock};
use harness_lab::{Node, doctor::SystemNeeds};
use regex_lite::Regex;

use self::{
    catalog::Settings,
    format::{ListOf, SystemFile},
    template::Variables,
};
use super::{
    CoreDump, System, SystemError, SystemTiming,
    procedures::Procedures,
    save_restore::SaveRestore,
    supervised::{self, Supervised},
};
use crate::{client::Clients, workload::Workload};

mod assignments;
mod by_hand;
mod captured;
mod catalog;
pub mod check;
mod clients;
mod cold_start;
mod command;
mod data;
mod definition;
mod draft;
pub mod format;
mod image;
mod membership;
mod node;
mod own_procedures;
mod procedures;
mod process;
pub mod protocol;
mod reader;
mod roles;
mod settings;
mod sources;
mod steps;
pub(super) mod template;
mod validation;
mod versions;
mod wrong;

pub use assignments::assignments;
pub use by_hand::by_hand;
pub use catalog::{Loaded, STORED, built_in, image_of, is_path, load, of, of_config};
pub(super) use command::answer;
pub use definition::Definition;
pub use draft::{draft, draft_for_image};

/// Limit for a script of the harness that waits for nothing.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer digest is stored as its hash.
const DIGEST_BYTES: usize = 200;
/// Limit for a script that copies large files.
const COPY_TIMEOUT: Duration = Duration::from_secs(60);

/// A system from a file on the nodes of a lab. Cheap to clone.
#[derive(Clone)]
struct FileSystem(Arc<FileSystemInner>);

struct FileSystemInner {
    definition: &'static Definition,
    file: &'static SystemFile,
    /// The first of `supervised`.
    process: Supervised,
    supervised: Vec<Supervised>,
    settings: Settings,
    nodes: Vec<Node>,
    stores: Vec<harness_capabilities::SourceStore>,
    /// The node of each id that a source has shown beside a name or an address.
    ids: Mutex<BTreeMap<String, Node>>,
    patterns: Mutex<BTreeMap<String, Arc<Regex>>>,
    /// Name and value.
    captured: Mutex<BTreeSet<(String, String)>>,
    /// The processes that a step has asked to stop, as node and pid.
    stopped: Mutex<BTreeSet<(String, u32)>>,
    /// The processes that got their image's stop signal, as node, pid and signal.
    signalled: Mutex<BTreeSet<(String, u32, i32)>>,
    cold_start: cold_start::ColdStartState,
    revisions: protocol::Revisions,
    /// The commands that ran, while `system check` wants them.
    transcript: Mutex<Option<Vec<check::Exchange>>>,
}

impl Deref for FileSystem {
    type Target = FileSystemInner;

    fn deref(&self) -> &FileSystemInner {
        &self.0
    }
}

impl FileSystem {
    fn new(loaded: &Loaded, settings: Settings, nodes: &[Node]) -> Self {
        let file = &loaded.definition.file;
        Self(Arc::new(FileSystemInner {
            definition: loaded.definition,
            file,
            process: loaded.process,
            supervised: loaded.processes.clone(),
            settings,
            nodes: nodes.to_vec(),
            stores: file
                .sources
                .iter()
                .map(format::ReaderDefinition::store)
                .collect(),
            ids: Mutex::default(),
            patterns: Mutex::default(),
            captured: Mutex::default(),
            stopped: Mutex::default(),
            signalled: Mutex::default(),
            cold_start: cold_start::ColdStartState::default(),
            revisions: protocol::Revisions::default(),
            transcript: Mutex::default(),
        }))
    }

    /// A file or folder of the harness on a node.
    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.process.base)
    }

    fn values_of_item(&self, node: &Node) -> Variables {
        let mut values = self.settings.options.clone();
        values.insert("node".to_owned(), node.member_name());
        values.insert("address".to_owned(), node.member_address().to_string());
        values.insert("number".to_owned(), (node.ordinal + 1).to_string());
        values
    }

    fn lists(&self, of: ListOf, nodes: &[Node]) -> Variables {
        let lists = self.file.lists.iter().filter(|(_, list)| list.of == of);
        lists
            .map(|(name, list)| {
                let hosts = list
                    .process
                    .as_ref()
                    .map(|name| self.hosts(Some(name), nodes));
                let items = hosts
                    .as_deref()
                    .unwrap_or(nodes)
                    .iter()
                    .map(|node| template::fill(&list.each, &self.values_of_item(node)));
                (
                    name.clone(),
                    Vec::from_iter(items).join(list.separator.as_deref().unwrap_or(",")),
                )
            })
            .collect()
    }

    /// The values that every command about this node has.
    fn values(&self, node: &Node) -> Variables {
        let mut values = self.values_of_item(node);
        values.extend(["data", "files", "run"].map(|name| (name.to_owned(), self.path(name))));
        values.extend(self.lists(ListOf::Nodes, &self.nodes));
        values
    }
}

#[async_trait]
impl System for FileSystem {
    fn name(&self) -> &'static str {
        &self.file.name
    }

    fn capabilities(&self) -> Capabilities {
        let (file, this) = (self.file, Arc::new(self.clone()));
        let with = |has_it: bool| has_it.then(|| this.clone());
        Capabilities {
            start: Some(this.clone()),
            stop: Some(this.clone()),
            kill: Some(this.clone()),
            pause: Some(this.clone()),
            program: Some(this.clone()),
            data: Some(this.clone()),
            log_files: Some(this.clone()),
            peer_port: file.all_ports().next(),
            wipe: Some(this.clone()),
            membership: with(file.join.is_some()).map(|it| it as _),
            transfer: with(file.transfer.is_some()).map(|it| it as _),
            leader: with(file.leader.is_some()).map(|it| it as _),
            sources: with(!file.sources.is_empty()).map(|it| it as _),
            query: None,
        }
    }

    fn is_crash_point(&self, name: &str, _file: Option<&str>) -> bool {
        self.matches(self.file.crash_points.as_deref(), &Variables::new(), name)
    }

    fn raft_folder(&self, _node: &Node) -> Option<std::path::PathBuf> {
        let folder = self.settings.options.get("raft-folder")?;
        Some(std::path::Path::new(&self.path("data")).join(folder))
    }

    fn procedures(&self) -> Option<Arc<dyn Procedures>> {
        Some(Arc::new(self.clone()))
    }

    fn save_restore(&self) -> Option<Arc<dyn SaveRestore>> {
        Some(Arc::new(self.clone()))
    }

    /// The settle time must cover the product's slowest timer.
    fn longest_timeout(&self) -> Option<std::time::Duration> {
        Some(self.settings.settle)
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(SystemTiming {
            settle: self.settings.settle,
            max_voters: None,
            // The run of a crash point waits for two heartbeats.
            heartbeat: self.settings.settle / 2,
            rest: None,
        })
    }

    fn service_bounds(&self) -> ServiceBounds {
        definition::service_bounds(&self.definition.document, self.file).unwrap_or_default()
    }

    fn needs(&self) -> Option<SystemNeeds> {
        Some(SystemNeeds {
            name: self.file.name.clone(),
            programs: self
                .all_processes()
                .map(|process| process.written.program.clone())
                .collect(),
            install: format!("apt-get install {}", self.file.packages.join(" ")),
            version: None,
            ports: self.file.all_ports().collect(),
            folder: self.process.base.into(),
        })
    }

    fn variables(&self) -> Vec<(String, String)> {
        let folders = [("HARNESS_FILES", "files"), ("HARNESS_RUN", "run")];
        folders
            .map(|(variable, name)| (variable.to_owned(), self.path(name)))
            .into()
    }

    async fn captured_values(&self, node: &Node) -> Vec<(String, String)> {
        self.remember_kept_captures(node).await;
        self.remember_variables(node).await;
        self.captured.locked().iter().cloned().collect()
    }

    async fn versions(&self, node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        self.installed_versions(node).await
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        self.install(node).await?;
        self.require_programs_in_image(node).await
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        self.form_cluster(nodes).await
    }

    async fn prepare(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        self.set_up(nodes, workload).await
    }

    fn insert_options(&self, text: &str) -> String {
        template::fill(text, &self.settings.options)
    }

    fn has_clients(&self) -> bool {
        self.definition
            .has_client_for(crate::workload::set::DESCRIPTOR.name)
    }

    fn promise(&self) -> crate::promise::Promise {
        self.definition.promise_with(&self.settings.options)
    }

    fn search_scope(&self) -> super::offer::SearchScope {
        self.definition.search_scope(&self.settings.options)
    }

    async fn digests(&self, member: &Node) -> BTreeMap<String, Result<String, String>> {
        let (server, mut digests) = (self.host_for(None, member), BTreeMap::new());
        for (name, command) in &self.definition.further.digests {
            let field = format!("{}.{name}", format::DIGESTS);
            let value = match self.ask(&field, &server, command, SCRIPT_TIMEOUT).await {
                Err(error) => Err(error.message),
                Ok(answer) => match answer.stdout.trim() {
                    "" => Err(format!("{field} printed nothing")),
                    long if long.len() > DIGEST_BYTES => Ok(crate::membership::digest(long)),
                    short => Ok(short.to_owned()),
                },
            };
            digests.insert(name.clone(), value);
        }
        digests
    }

    fn take_revisions(
        &self,
        origin: std::time::Instant,
    ) -> Vec<harness_checkers::revisions::AnsweredRevision> {
        self.revisions.take_since(origin)
    }

    fn has_slow_writes(&self) -> bool {
        true
    }

    fn fewest_nodes(&self) -> usize {
        self.definition.fewest_nodes()
    }

    fn check_nodes(&self, count: usize) -> Result<(), harness_config::yaml::YamlError> {
        self.definition.check_nodes(count)
    }

    fn has_fresh_reads(&self) -> bool {
        self.promise().fresh_reads == Some(true)
    }

    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        Arc::new(clients::ProgramClients::new(self, nodes, workload))
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        self.write_probes(nodes)
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        let mut exits = Vec::new();
        for process in self.processes_on(node) {
            exits.extend(process.exits(node).await?);
            if process.index > 0 {
                exits.order_by_key(|exit| exit.wall_ns);
            }
        }
        Ok(exits)
    }

    async fn core_dumps(&self, node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        if self.has_image() {
            supervised::script(node, "keep its cores", self.keep_cores(), COPY_TIMEOUT).await?;
        }
        Ok(self.process.core_dumps(node).await?)
    }
}
