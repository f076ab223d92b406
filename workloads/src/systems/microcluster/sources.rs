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

use std::time::Duration;

use async_trait::async_trait;
use harness_core::view::{Member, MemberState, Role, Source, UnreadKind};
use harness_lab::{
    Exec, Node,
    capability::{Cost, Place, PlaceReading, Sources},
};
use hyper::Method;
use openssl::x509::X509;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{Microcluster, NOT_INITIALIZED, options::Options};
use crate::systems::{
    cluster_yaml, raft_disk,
    rest_daemon::{
        Product,
        reading::{SourceResult, Unread, nonsense, place, read_within, unread},
        rest::RestError,
    },
};

const DATABASE: Place = place(Source::Database, None, Cost::Low);
const TRUSTSTORE: Place = place(Source::Truststore, None, Cost::Low);
const RAFT: Place = place(Source::Raft, Some("socket"), Cost::Low);
const DISK: Place = place(Source::Raft, Some(raft_disk::LABEL), Cost::High);
const CLUSTER_YAML: Place = place(Source::Cache, Some(cluster_yaml::LABEL), Cost::Low);
const LIST: Place = place(Source::Cache, Some("list"), Cost::High);

/// In the order of the fields of [`Entry`].
const MEMBERS_QUERY: &str = "SELECT name, address, certificate, role FROM core_cluster_members";
/// Prints the truststore in the state folder `$1` as one stream of YAML documents.
const TRUSTSTORE_SCRIPT: &str = r#"set -- "$1"/truststore/*.yaml
case "$1" in */'*.yaml') ;; *) exec sed -s '1i---' "$@" ;; esac"#;

/// A row of the database, an item of the list or a file of the truststore.
#[derive(Deserialize)]
struct Entry {
    name: String,
    address: String,
    certificate: String,
    role: Option<String>,
}

fn malformed(error: impl std::fmt::Display) -> Unread {
    unread(UnreadKind::Error, error.to_string())
}

impl Entry {
    fn into_member(self) -> Result<Member, Unread> {
        let active = Some(MemberState::Active);
        let (role, state) = match self.role.as_deref() {
            None => (None, None),
            Some("PENDING") => (None, Some(MemberState::Pending)),
            Some("voter") => (Some(Role::Voter), active),
            Some("stand-by") => (Some(Role::StandBy), active),
            Some("spare") => (Some(Role::Spare), active),
            // A heartbeat writes this for a member that raft does not have.
            Some("") => (None, active),
            Some(other) => return Err(nonsense("a member's role", &other)),
        };
        let der = X509::from_pem(self.certificate.as_bytes()).and_then(|pem| pem.to_der());
        let der = der.map_err(|_| nonsense("the certificate of a member", &self.name))?;
        Ok(Member {
            name: Some(self.name),
            address: Some(self.address),
            fingerprint: Some(
                Sha256::digest(der)
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect(),
            ),
            role,
            state,
            raft_id: None,
        })
    }
}

fn parse_entries(answer: Value) -> Result<Vec<Member>, Unread> {
    let entries: Vec<Entry> = serde_json::from_value(answer).map_err(malformed)?;
    entries.into_iter().map(Entry::into_member).collect()
}

fn parse_truststore(text: &str) -> Result<Vec<Member>, Unread> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    serde_yaml::Deserializer::from_str(text)
        .map(|document| {
            Entry::deserialize(document)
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
    ) -> Result<Vec<Member>, Unread> {
        match answer {
            Ok(entries) => parse_entries(entries),
            Err(error) if error.says(NOT_INITIALIZED) => Ok(Vec::new()),
            Err(error) => Err(self.why_unread(node, error).await),
        }
    }

    async fn truststore(&self, node: &Node, deadline: Duration) -> Result<Vec<Member>, Unread> {
        let state = self.options.state_folder().display().to_string();
        let exec = Exec::new(["/bin/sh", "-c", TRUSTSTORE_SCRIPT, "sh", &state]);
        let output = node
            .transport
            .exec(exec.timeout(deadline))
            .await
            .map_err(malformed)?;
        if !output.status.success() {
            return Err(malformed(output.stderr_text().trim()));
        }
        parse_truststore(&output.stdout_text())
    }

    async fn read_source(&self, node: &Node, place: &Place, deadline: Duration) -> SourceResult {
        let members = match *place {
            RAFT => {
                return self
                    .read_raft(node, deadline, self.is_initialized(node, deadline))
                    .await;
            }
            DATABASE => {
                let rows = Options::query(self, node, MEMBERS_QUERY, deadline).await;
                self.members_in(node, rows.map(Value::from)).await?
            }
            LIST => {
                let list = self.rest(node, &Method::GET, "/core/1.0/cluster", None, deadline);
                self.members_in(node, list.await).await?
            }
            TRUSTSTORE => self.truststore(node, deadline).await?,
            CLUSTER_YAML => cluster_yaml::read(node, &self.options.raft_folder())
                .await
                .map_err(malformed)?,
            _ => return Err(nonsense("a source of microcluster", place)),
        };
        Ok((members, None))
    }
}

#[async_trait]
impl Sources for Microcluster {
    fn places(&self) -> &[Place] {
        &[DATABASE, TRUSTSTORE, RAFT, DISK, CLUSTER_YAML, LIST]
    }

    async fn read(&self, node: &Node, place: &Place, deadline: Duration) -> Vec<PlaceReading> {
        if *place == DISK {
            return self
                .disk
                .read(node, &self.options.raft_folder(), deadline)
                .await;
        }
        read_within(deadline, place, self.read_source(node, place, deadline)).await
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
