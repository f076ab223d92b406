//! The sources of membership on each node.
//!
//! | source | read from | on a stopped node |
//! | --- | --- | --- |
//! | `database` | `core_cluster_members`, with pending rows, through the node's daemon | `stopped` |
//! | `truststore` | `truststore/*.yaml` | read |
//! | `raft` (`socket`) | a CLUSTER request to the node's own dqlite | `stopped` |
//! | `raft` (`disk`, `log`) | the files in `database/` | read |
//! | `cache` (`cluster.yaml`) | `database/cluster.yaml` | read |
//! | `cache` (`list`) | the product's list of members | `stopped` |

use std::{collections::BTreeMap, io, path::Path, sync::Mutex, time::Duration};

use async_trait::async_trait;
use futures_util::future::try_join_all;
use harness_capabilities::{ReadCost, SourceStore, Sources, StoreReading};
use harness_core::{
    sync::Lock,
    view::{Member, MemberState, Role, Source, UnreadKind},
};
use harness_lab::{Node, TransportError, remedy::chain};
use hyper::Method;
use openssl::x509::X509;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{Microcluster, NOT_INITIALIZED};
use crate::systems::{
    cluster_yaml, raft_disk,
    rest_daemon::{
        Product,
        reading::{
            SourceReadError, SourceResult, malformed_value, read_within, source_store, unread,
        },
        rest::RestError,
    },
};

const DATABASE: SourceStore = source_store(Source::Database, None, ReadCost::Low);
const TRUSTSTORE: SourceStore = source_store(Source::Truststore, None, ReadCost::Low);
const RAFT: SourceStore = source_store(Source::Raft, Some("socket"), ReadCost::Low);
const DISK: SourceStore = source_store(Source::Raft, Some(raft_disk::LABEL), ReadCost::High);
const CLUSTER_YAML: SourceStore =
    source_store(Source::Cache, Some(cluster_yaml::LABEL), ReadCost::Low);
const LIST: SourceStore = source_store(Source::Cache, Some("list"), ReadCost::High);

/// In the order of the fields of [`MemberRecord`].
const MEMBER_COLUMNS: &str = "name, address, certificate, role";
/// Attempts to read a truststore whose files the daemon is replacing.
const TRUSTSTORE_TRIES: usize = 5;
const TRUSTSTORE_FILE_LIMIT_BYTES: usize = 256 * 1024;
/// A run has a few certificates, but one process may make many runs.
const FINGERPRINTS_MAX: usize = 256;

/// By certificate. OpenSSL needs about a millisecond to parse one, and a run sees each some ten times a second.
static FINGERPRINTS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// A row of the database, an item of the list or a file of the truststore.
#[derive(Deserialize)]
struct MemberRecord {
    name: String,
    address: String,
    certificate: String,
    role: Option<String>,
    /// Only in the list: a row of the database is an array that ends before it.
    #[serde(default)]
    status: Option<String>,
}

fn malformed(error: impl std::fmt::Display) -> SourceReadError {
    unread(UnreadKind::Error, error.to_string())
}

/// `None` if the text is no certificate in PEM.
fn fingerprint(certificate: &str) -> Option<String> {
    let mut known = FINGERPRINTS.locked();
    if let Some(fingerprint) = known.get(certificate) {
        return Some(fingerprint.clone());
    }
    let der = X509::from_pem(certificate.as_bytes()).ok()?.to_der().ok()?;
    let fingerprint = format!("{:x}", Sha256::digest(der));
    if known.len() >= FINGERPRINTS_MAX {
        known.clear();
    }
    known.insert(certificate.to_owned(), fingerprint.clone());
    Some(fingerprint)
}

/// The files `*.yaml` of the folder as one stream of YAML documents. An empty file adds no document.
async fn documents_in(node: &Node, folder: &Path) -> Result<String, TransportError> {
    let listing = node.transport.list_folder(folder, &[]).await?;
    let names = listing.files.keys();
    let paths: Vec<_> = names
        .filter(|name| name.ends_with(".yaml") && !name.starts_with('.'))
        .map(|name| Path::new(&listing.path).join(name))
        .collect();
    let mut reads = Vec::new();
    for path in &paths {
        reads.push(
            node.transport
                .read_file(path, 0, TRUSTSTORE_FILE_LIMIT_BYTES),
        );
    }
    let mut text = String::new();
    for file in try_join_all(reads).await? {
        if !file.is_empty() {
            text += &format!("---\n{}\n", String::from_utf8_lossy(&file));
        }
    }
    Ok(text)
}

fn has_vanished(error: &TransportError) -> bool {
    matches!(error, TransportError::Refused { source, .. } if source.kind() == io::ErrorKind::NotFound)
}

impl MemberRecord {
    fn into_member(self) -> Result<Member, SourceReadError> {
        let active = Some(MemberState::Active);
        let (role, state) = match self.role.as_deref() {
            None => (None, None),
            Some("PENDING") => (None, Some(MemberState::Pending)),
            Some("voter") => (Some(Role::Voter), active),
            Some("stand-by") => (Some(Role::StandBy), active),
            Some("spare") => (Some(Role::Spare), active),
            // A heartbeat writes this for a member that raft does not have.
            Some("") => (None, active),
            Some(other) => return Err(malformed_value("a member's role", &other)),
        };
        let online = match self.status.as_deref() {
            Some("ONLINE") => Some(true),
            Some("UNREACHABLE" | "NOT TRUSTED" | "NOT FOUND") => Some(false),
            // During an upgrade the list does not contact the members.
            _ => None,
        };
        let fingerprint = fingerprint(&self.certificate)
            .ok_or_else(|| malformed_value("the certificate of a member", &self.name))?;
        Ok(Member {
            name: Some(self.name),
            address: Some(self.address),
            fingerprint: Some(fingerprint),
            role,
            state,
            online,
            raft_id: None,
        })
    }
}

fn parse_entries(answer: Value) -> Result<Vec<Member>, SourceReadError> {
    let entries: Vec<MemberRecord> = serde_json::from_value(answer).map_err(malformed)?;
    entries.into_iter().map(MemberRecord::into_member).collect()
}

fn parse_truststore(text: &str) -> Result<Vec<Member>, SourceReadError> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    serde_yaml::Deserializer::from_str(text)
        .map(|document| {
            MemberRecord::deserialize(document)
                .map_err(malformed)?
                .into_member()
        })
        .collect()
}

impl Microcluster {
    async fn members_in(
        &self,
        node: &Node,
        answer: Result<Value, RestError>,
    ) -> Result<Vec<Member>, SourceReadError> {
        match answer {
            Ok(entries) => parse_entries(entries),
            Err(error) if error.message_contains(NOT_INITIALIZED) => Ok(Vec::new()),
            Err(error) => Err(self.why_unread(node, error).await),
        }
    }

    pub(super) async fn truststore(&self, node: &Node) -> Result<Vec<Member>, SourceReadError> {
        let folder = self.options.state_folder().join("truststore");
        let mut read = documents_in(node, &folder).await;
        for _ in 1..TRUSTSTORE_TRIES {
            if read.as_ref().is_err_and(has_vanished) {
                read = documents_in(node, &folder).await;
            }
        }
        parse_truststore(&read.map_err(|error| malformed(chain(&error)))?)
    }

    async fn read_source(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> SourceResult {
        let mut members = match *store {
            RAFT => {
                return self
                    .read_raft(node, deadline, self.is_initialized(node, deadline))
                    .await;
            }
            DATABASE => {
                let rows = self.member_rows(node, MEMBER_COLUMNS, "", deadline).await;
                self.members_in(node, rows.map(Value::from)).await?
            }
            LIST => {
                let list = self.rest(node, &Method::GET, "/core/1.0/cluster", None, deadline);
                self.members_in(node, list.await).await?
            }
            TRUSTSTORE => self.truststore(node).await?,
            CLUSTER_YAML => cluster_yaml::read(node, &self.options.raft_folder())
                .await
                .map_err(malformed)?,
            _ => return Err(malformed_value("a source of microcluster", store)),
        };
        for name in members.iter_mut().filter_map(|member| member.name.as_mut()) {
            *name = self.options.node_name(name);
        }
        Ok((members, None))
    }
}

#[async_trait]
impl Sources for Microcluster {
    fn stores(&self) -> &[SourceStore] {
        &[DATABASE, TRUSTSTORE, RAFT, DISK, CLUSTER_YAML, LIST]
    }

    async fn read(
        &self,
        node: &Node,
        store: &SourceStore,
        deadline: Duration,
    ) -> Vec<StoreReading> {
        if *store == DISK {
            return self
                .disk
                .read(node, &self.options.raft_folder(), deadline)
                .await;
        }
        read_within(deadline, store, self.read_source(node, store, deadline)).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----
MIHUMIGHAhRTvM5WY2M9ZIoz2h34mA85kB9j3zAFBgMrZXAwDTELMAkGA1UEAwwC
bjQwHhcNMjYxMjI1MDAyMDE4WhcNMjcwMTI0MDAyMDE4WjANMQswCQYDVQQDDAJu
NDAqMAUGAytlcAMhAPd3da98vk2t0w05X/2G2yFjPPITPFF+RxVZ6aVbGIzYMAUG
AytlcANBAAMzdO4el0CzihGSBapIxjQYaofKdbVD+mYKhIrBJt4fYwG1RITO0UAG
xcEaxtCvN9b5wN8WactRNFCHJK9XyAg=
-----END CERTIFICATE-----";
    /// From `openssl x509 -fingerprint -sha256`.
    const FINGERPRINT: &str = "1df67e477b3154d7c4cf42d460f6e1ed6f076bc5de14cffbc6b037f6487273f9";

    #[test]
    fn rows_keep_pending_members_and_refuse_unknown_roles() {
        let parse = |role| parse_entries(json!([["n4", "10.0.0.4:7443", CERTIFICATE, role]]));
        assert_eq!(
            parse("PENDING").unwrap()[0].state,
            Some(MemberState::Pending)
        );
        assert_eq!(parse("stand-by").unwrap()[0].role, Some(Role::StandBy));
        assert_eq!(parse("").unwrap()[0].role, None);
        assert!(parse("learner").is_err());
        for (status, online) in [
            ("ONLINE", Some(true)),
            ("UNREACHABLE", Some(false)),
            ("UPGRADING", None),
        ] {
            let item =
                json!({"name": "n4", "address": "", "certificate": CERTIFICATE, "status": status});
            assert_eq!(parse_entries(json!([item])).unwrap()[0].online, online);
        }
    }

    #[test]
    fn a_damaged_truststore_is_unread_rather_than_shorter() {
        let file = format!("---\nname: n4\naddress: 10.0.0.4:7443\ncertificate: {CERTIFICATE:?}\n");
        let members = parse_truststore(&file.repeat(2)).unwrap();
        assert_eq!(members.len(), 2);
        assert_eq!(members[1].fingerprint.as_deref(), Some(FINGERPRINT));
        assert!(parse_truststore("").unwrap().is_empty());
        assert!(parse_truststore(&format!("{file}---\nname: n5\n")).is_err());
    }
}
