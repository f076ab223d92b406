//! go-dqlite's `cluster.yaml`: a node's cached list of members.

use std::path::Path;

use dqlite_wire::Role as WireRole;
use harness_config::yaml::{Document, YamlError};
use harness_core::view::Member;
use harness_lab::{Node, TransportError};
use serde::Deserialize;

use super::raft_disk;

/// The file's name, and its label in views.
pub const LABEL: &str = "cluster.yaml";
const YAML_LIMIT_BYTES: usize = 256 * 1024;

/// One server in `cluster.yaml`. Unknown fields are allowed, since go-dqlite owns the format.
#[derive(Debug, Deserialize)]
struct CachedServer {
    #[serde(rename = "Address")]
    address: String,
    /// 0 for a join address whose id go-dqlite does not know yet.
    #[serde(rename = "ID", default)]
    id: u64,
    /// Numbered as in the wire protocol.
    #[serde(rename = "Role", default)]
    role: Option<u64>,
}

/// The members in a `cluster.yaml`.
fn parse(text: &str) -> Result<Vec<Member>, String> {
    let known: Result<Option<Vec<CachedServer>>, YamlError> =
        Document::from_text(LABEL, text).and_then(|document| document.parse());
    let known = known.map_err(|error| error.to_string())?;
    let member = |known: CachedServer| {
        let role = match known.role {
            None => None,
            Some(code) => Some(
                WireRole::from_wire_code(code)
                    .ok_or_else(|| format!("{} has the unknown role {code}", known.address))?,
            ),
        };
        let mut member = raft_disk::member(known.id, &known.address, role);
        if known.id == 0 {
            // Only a join address: id and role are unknown.
            (member.raft_id, member.role) = (None, None);
        }
        Ok(member)
    };
    known.into_iter().flatten().map(member).collect()
}

/// Reads the file in a data folder. A node without one knows no members.
pub(crate) async fn read(node: &Node, folder: &Path) -> Result<Vec<Member>, String> {
    let file = folder.join(LABEL);
    match node.transport.read_file(&file, 0, YAML_LIMIT_BYTES).await {
        Ok(bytes) => {
            parse(&String::from_utf8_lossy(&bytes)).map_err(|error| format!("{LABEL}: {error}"))
        }
        Err(TransportError::Refused { source, .. })
            if source.kind() == std::io::ErrorKind::NotFound =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(match std::error::Error::source(&error) {
            Some(cause) => format!("{error}: {cause}"),
            None => error.to_string(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use harness_core::view::Role;

    use super::*;

    fn member(address: &str, raft_id: Option<u64>, role: Option<Role>) -> Member {
        Member {
            address: Some(address.to_owned()),
            raft_id,
            role,
            ..Member::default()
        }
    }

    #[test]
    fn the_file_of_go_dqlite_is_read() {
        let text = "- Address: 10.0.0.1:9001\n  ID: 3297041220608546238\n  Role: 0\n- Address: 10.0.0.2:9001\n  ID: 11215693560500176219\n  Role: 1\n- Address: 10.0.0.3:9001\n  ID: 7\n  Role: 2\n";
        let expected = [
            member(
                "10.0.0.1:9001",
                Some(3_297_041_220_608_546_238),
                Some(Role::Voter),
            ),
            member(
                "10.0.0.2:9001",
                Some(11_215_693_560_500_176_219),
                Some(Role::StandBy),
            ),
            member("10.0.0.3:9001", Some(7), Some(Role::Spare)),
        ];
        assert_eq!(parse(text).unwrap(), expected);
        // A missing role does not default to voter.
        let bare = "- Address: 10.0.0.1:9001\n  ID: 7\n";
        assert_eq!(
            parse(bare).unwrap(),
            [member("10.0.0.1:9001", Some(7), None)]
        );
        // A join address has neither id nor role.
        let join_address = "- Address: 10.0.0.1:9001\n  ID: 0\n  Role: 0\n";
        assert_eq!(
            parse(join_address).unwrap(),
            [member("10.0.0.1:9001", None, None)]
        );
        for empty in ["", "[]\n"] {
            assert!(parse(empty).unwrap().is_empty(), "{empty:?}");
        }
        for wrong in [
            "- ID: 1\n",
            "Address: a\n",
            "- Address: a\n  ID: -1\n",
            "- Address: a\n  ID: 1\n  Role: 3\n",
        ] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
