//! What the nodes say about their members and their leader.

use std::{net::IpAddr, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{Leader, ReadCost, SourceStore, Sources, Start, StoreReading};
use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    membership::{procedure::other_address, refusal::NoAnswer, roster::host},
    sync::Lock,
    view::{Member, Reading, Role, Source, UnreadKind},
};
use harness_lab::{Node, patience::scaled};
use tokio::{task::JoinSet, time::Instant};

use super::{
    FileSystem,
    command::excerpt,
    format::{At, ReaderDefinition, SourceKind},
    reader::{ListedMember, without_scheme},
    steps::left,
    template::Variables,
};
use crate::client::op_error;

const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

impl ReaderDefinition {
    pub(super) fn kind(&self) -> Source {
        match self.source.unwrap_or(SourceKind::Raft) {
            SourceKind::Raft => Source::Raft,
            SourceKind::Database => Source::Database,
            SourceKind::Truststore => Source::Truststore,
            SourceKind::Cache => Source::Cache,
        }
    }

    pub(super) fn store(&'static self) -> SourceStore {
        SourceStore {
            source: self.kind(),
            label: self.label.as_deref(),
            cost: if self.costly {
                ReadCost::High
            } else {
                ReadCost::Low
            },
        }
    }
}

impl FileSystem {
    fn node_called(&self, name: Option<&str>, address: Option<&str>) -> Option<&Node> {
        let by_name = self
            .nodes
            .iter()
            .find(|node| Some(node.name.as_str()) == name || Some(&*node.member_name()) == name);
        by_name.or_else(|| {
            let address: IpAddr = host(address?).parse().ok()?;
            let first = self.nodes.iter().find(|node| node.address == address);
            first.or_else(|| {
                self.nodes
                    .iter()
                    .find(|node| other_address(node.address) == address)
            })
        })
    }

    pub(super) fn node_of(&self, member: &Member) -> Option<&Node> {
        self.node_called(member.name.as_deref(), member.address.as_deref())
    }

    /// Learns the nodes of ids, and names the entries that have only an id.
    fn identify(&self, entries: &mut [ListedMember]) {
        let mut ids = self.ids.locked();
        for ListedMember { member, id } in entries {
            let Some(id) = id else { continue };
            if let Some(node) = self.node_of(member) {
                ids.insert(id.clone(), node.clone());
            } else if member.name.is_none() && member.address.is_none() {
                member.name = ids.get(id).map(|node| node.name.to_string());
            }
        }
    }

    pub(super) async fn entries(
        &self,
        field: &str,
        reader: &ReaderDefinition,
        node: &Node,
        timeout: Duration,
    ) -> Result<Vec<ListedMember>, OpError> {
        let until = Instant::now() + timeout;
        let place = match reader.at {
            At::Leader => self.leader_named_by(node).await?,
            At::Node | At::Via => self.host_for(reader.process.as_ref(), node),
        };
        self.entries_on(field, reader, &place, left(until)).await
    }

    async fn entries_on(
        &self,
        field: &str,
        reader: &ReaderDefinition,
        node: &Node,
        timeout: Duration,
    ) -> Result<Vec<ListedMember>, OpError> {
        let (answer, none) = (
            self.ask(field, node, &reader.run, timeout).await?,
            Variables::new(),
        );
        let failure = |kind, why: &str| {
            op_error(
                kind,
                format!("{field} on {}: {why}: {}", node.name, excerpt(&answer.all)),
            )
        };
        if self.matches(reader.no_answer.as_deref(), &none, &answer.all) {
            return Err(failure(ANSWERED_ERROR, "no answer"));
        }
        let pattern = reader
            .pattern
            .as_ref()
            .and_then(|pattern| self.pattern(pattern, &none));
        let entries = reader.entries(pattern.as_deref(), &answer.stdout);
        let mut entries = entries.map_err(|why| failure(NoAnswer::Nonsense.as_str(), &why))?;
        self.identify(&mut entries);
        Ok(entries)
    }

    /// The members according to `list`, else to the first source. `None` if the file has neither.
    pub(super) async fn listed(
        &self,
        node: &Node,
        timeout: Duration,
    ) -> Option<Result<Vec<ListedMember>, OpError>> {
        let list = self.file.list.as_ref().map(|reader| ("list", reader));
        let (field, reader) = list.or(self
            .file
            .sources
            .first()
            .map(|reader| ("sources[0]", reader)))?;
        Some(self.entries(field, reader, node, timeout).await)
    }

    pub(super) async fn leader_named_by(&self, node: &Node) -> Result<Node, OpError> {
        let (command, timeout) = (
            self.file.leader.as_deref().unwrap_or_default(),
            scaled(LEADER_TIMEOUT),
        );
        let answer = self.ask("leader", node, command, timeout).await?;
        let word = answer.stdout.trim();
        let known = || {
            let named = self.node_called(Some(word), Some(without_scheme(word)));
            named
                .cloned()
                .or_else(|| self.ids.locked().get(word).cloned())
        };
        if let (None, false, Some(reader)) = (known(), word.is_empty(), self.file.sources.first()) {
            // It may be the id of a new member.
            let _ = self.entries_on("sources[0]", reader, node, timeout).await;
        }
        known().ok_or_else(|| {
            op_error(
                ANSWERED_ERROR,
                format!(
                    "leader on {}: no node is named by: {}",
                    node.name,
                    excerpt(word)
                ),
            )
        })
    }
}

#[async_trait]
impl Sources for FileSystem {
    fn stores(&self) -> &[SourceStore] {
        &self.0.stores
    }

    async fn read(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> Vec<StoreReading> {
        let unread = |kind, message: &str| Reading::Unread {
            kind,
            message: message.to_owned(),
        };
        let is_stopped = async |index: usize| {
            let process = self.process_named(self.file.sources[index].process.as_ref());
            matches!(process.is_running(node).await, Ok(false))
        };
        let reading = match self.0.stores.iter().position(|own| own == store) {
            None => unread(UnreadKind::Error, "the system has no such source"),
            Some(index) if is_stopped(index).await => {
                unread(UnreadKind::Stopped, "its process does not run")
            }
            Some(index) => match self
                .entries(
                    &format!("sources[{index}]"),
                    &self.file.sources[index],
                    node,
                    deadline,
                )
                .await
            {
                Ok(entries) => {
                    Reading::Members(entries.into_iter().map(|entry| entry.member).collect())
                }
                Err(error) if error.kind == NoAnswer::Timeout.as_str() => {
                    unread(UnreadKind::Timeout, &error.message)
                }
                Err(error) if error.kind == ANSWERED_ERROR => {
                    unread(UnreadKind::Refused, &error.message)
                }
                Err(error) => unread(UnreadKind::Error, &error.message),
            },
        };
        vec![StoreReading::new(store.label, reading)]
    }
}

#[async_trait]
impl Leader for FileSystem {
    async fn leader(&self, nodes: &[Node]) -> Option<Node> {
        let mut asking = JoinSet::new();
        for node in nodes {
            let (system, node) = (self.clone(), node.clone());
            asking.spawn(async move { system.leader_named_by(&node).await.ok() });
        }
        let named = Vec::from_iter(asking.join_all().await.into_iter().flatten());
        let votes = |leader: &&Node| {
            named
                .iter()
                .filter(|other| other.name == leader.name)
                .count()
        };
        named.iter().max_by_key(votes).cloned()
    }

    async fn voters(&self, nodes: &[Node]) -> Option<Vec<Node>> {
        let servers = self.hosts(None, nodes);
        if servers.len() < nodes.len() {
            return Some(servers);
        }
        let leader = self.leader(nodes).await?;
        let entries = self.listed(&leader, scaled(LEADER_TIMEOUT)).await?.ok()?;
        let members = entries.iter().map(|entry| &entry.member);
        let voters = members
            .filter(|it| it.state.is_none() && it.role.is_none_or(|role| role == Role::Voter));
        Some(
            voters
                .filter_map(|member| self.node_of(member).cloned())
                .collect(),
        )
    }
}
