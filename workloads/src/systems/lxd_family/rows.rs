//! Converts rows of LXD's databases and member list into members of a view. No I/O.
//!
//! Tables and role names vary by version. A cluster may be upgraded mid-run, so no read relies on the schema of an earlier one:
//!
//! | | up to 5.20 | from 5.21 on | from 6.7 on | from 6.8 on |
//! | --- | --- | --- | --- | --- |
//! | members' certificates, global database | `certificates` of type 2 | `identities` of type 3; `identifier` is the fingerprint | the same | the same, beside a table `certificates` without names and types |
//! | members' certificates, local database | `certificates` of type 2 | the same | the same | the same |
//! | a voter in the list | `database` | the same | `database-voter`, and the leader `database-leader` alone | the same |
//!
//! Incus 6 and 7 are as the first column.
//!
//! An unknown role or status makes the source unread; it is never mapped to a known one.

use std::fmt::Debug;

use harness_core::view::{Member, MemberState, Role, UnreadKind};
use serde_json::Value;

use super::membership::NO_ADDRESS;
use crate::systems::rest_daemon::reading::{SourceReadError, malformed_value, unread};

/// Columns and table of a query; rows come in this order of columns.
pub(super) type TableQuery = (&'static str, &'static str);

pub(super) const MEMBERS: TableQuery = ("name, address, state", "nodes");
pub(super) const SERVERS: TableQuery = ("id, address, role, name", "raft_nodes");
/// For a local database, or a global one without an `identities` table.
pub(super) const CERTIFICATES: TableQuery = ("name, fingerprint", "certificates WHERE type = 2");
pub(super) const IDENTITIES: TableQuery = ("name, identifier", "identities WHERE type = 3");

pub(super) type Rows = Result<Vec<Vec<Value>>, SourceReadError>;

/// Whether the query named a table or column that this version lacks.
pub(super) fn is_other_schema(error: &SourceReadError) -> bool {
    let mut answers = ["no such table", "no such column"].into_iter();
    error.kind == UnreadKind::Refused && answers.any(|answer| error.message.contains(answer))
}

pub(super) fn all<R>(
    rows: &[R],
    one: impl Fn(&R) -> Result<Option<Member>, SourceReadError>,
) -> Result<Vec<Member>, SourceReadError> {
    rows.iter().filter_map(|row| one(row).transpose()).collect()
}

/// Parses a row of `nodes`; `None` for the placeholder of an unclustered daemon.
pub(super) fn member(row: &[Value]) -> Result<Option<Member>, SourceReadError> {
    let (Some(name), Some(address), Some(state)) = (
        row.first().and_then(Value::as_str),
        row.get(1).and_then(Value::as_str),
        row.get(2).and_then(Value::as_u64),
    ) else {
        return Err(malformed_value("a row of nodes", &row));
    };
    if address == NO_ADDRESS {
        return Ok(None);
    }
    let state = match state {
        0 => MemberState::Active,
        1 => MemberState::Pending,
        // Incus 7 also has 3 and 4: being evacuated, and being restored.
        2..=4 => MemberState::Evacuated,
        _ => return Err(malformed_value("a row of nodes", &row)),
    };
    Ok(Some(Member {
        name: Some(name.to_owned()),
        address: Some(address.to_owned()),
        state: Some(state),
        ..Member::default()
    }))
}

/// A row of certificates.
pub(super) fn trusted(row: &[Value]) -> Result<Option<Member>, SourceReadError> {
    let (Some(name), Some(fingerprint)) = (
        row.first().and_then(Value::as_str),
        row.get(1).and_then(Value::as_str),
    ) else {
        return Err(malformed_value("a row of certificates", &row));
    };
    Ok(Some(Member {
        name: Some(name.to_owned()),
        fingerprint: Some(fingerprint.to_lowercase()),
        ..Member::default()
    }))
}

/// A row of `raft_nodes`. Rows that an old LXD wrote have no name.
pub(super) fn server(row: &[Value]) -> Result<Option<Member>, SourceReadError> {
    let role = match row.get(2).and_then(Value::as_u64) {
        Some(0) => Role::Voter,
        Some(1) => Role::StandBy,
        Some(2) => Role::Spare,
        _ => return Err(malformed_value("a row of raft_nodes", &row)),
    };
    let (Some(id), Some(address)) = (
        row.first().and_then(Value::as_u64),
        row.get(1).and_then(Value::as_str),
    ) else {
        return Err(malformed_value("a row of raft_nodes", &row));
    };
    let name = row.get(3).and_then(Value::as_str);
    Ok(Some(Member {
        name: name.filter(|name| !name.is_empty()).map(str::to_owned),
        address: Some(address.to_owned()),
        raft_id: Some(id),
        role: Some(role),
        ..Member::default()
    }))
}

/// A member as LXD's list shows it.
pub(super) fn listed(entry: &Value) -> Result<Option<Member>, SourceReadError> {
    // LXD 4 gives null for a member without a role.
    let roles = match &entry["roles"] {
        Value::Null => Some(&[][..]),
        roles => roles.as_array().map(Vec::as_slice),
    };
    let (Some(name), Some(url), Some(status), Some(roles)) = (
        entry["server_name"].as_str(),
        entry["url"].as_str(),
        entry["status"].as_str(),
        roles,
    ) else {
        return Err(malformed_value("a member of the list", entry));
    };
    let unknown = |what: &str, word: &dyn Debug| {
        let message = format!("the list gives {name} the unknown {what} {word:?}");
        unread(UnreadKind::Error, message)
    };
    let (state, online) = match status {
        "Evacuated" | "Evacuating" | "Restoring" => (MemberState::Evacuated, None),
        "Online" => (MemberState::Active, Some(true)),
        "Offline" => (MemberState::Active, Some(false)),
        // It waits for the others to be upgraded.
        "Blocked" => (MemberState::Active, None),
        other => return Err(unknown("status", &other)),
    };
    let role = raft_role(roles).map_err(|word| unknown("role", &word))?;
    Ok(Some(Member {
        name: Some(name.to_owned()),
        address: Some(url.strip_prefix("https://").unwrap_or(url).to_owned()),
        role,
        state: Some(state),
        online,
        ..Member::default()
    }))
}

/// A listed member's raft role; `None` if it is marked only as leader. The error is an unknown role name.
fn raft_role(roles: &[Value]) -> Result<Option<Role>, &Value> {
    let (mut leads, mut given) = (false, None);
    for word in roles {
        match word.as_str() {
            Some("database" | "database-voter") => given = Some(Role::Voter),
            Some("database-standby") => given = Some(Role::StandBy),
            Some("database-leader") => leads = true,
            // Roles that users assign, which do not say what raft has.
            Some("event-hub" | "ovn-chassis" | "control-plane" | "database-client") => {}
            _ => return Err(word),
        }
    }
    Ok(given.or((!leads).then_some(Role::Spare)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    /// The schema and responses of one LXD version.
    struct VersionFixture {
        name: &'static str,
        /// Tables of the global database that hold certificates, with their columns.
        schema: &'static [(&'static str, &'static [&'static str])],
        /// Rows of the table with members' certificates: type, name, fingerprint.
        rows: &'static [(u64, &'static str, &'static str)],
        /// `GET /1.0/cluster/members?recursion=1`: three voters, of which n1 leads, a stand-by and a spare.
        roles: [&'static [&'static str]; 5],
    }

    const CERTIFICATES_5_0: &[&str] = &[
        "id",
        "fingerprint",
        "type",
        "name",
        "certificate",
        "restricted",
    ];
    const IDENTITIES_5_21: &[&str] = &[
        "id",
        "auth_method",
        "type",
        "identifier",
        "name",
        "metadata",
        "first_seen_date",
        "last_seen_date",
        "updated_date",
    ];
    const CERTIFICATES_6_8: &[&str] = &["id", "fingerprint", "certificate", "creation_date"];
    const ROLES_5: [&[&str]; 5] = [
        &["database-leader", "database"],
        &["event-hub", "database"],
        &["database"],
        &["database-standby"],
        &[],
    ];
    const ROLES_6_7: [&[&str]; 5] = [
        &["database-leader"],
        &["database-voter"],
        &["ovn-chassis", "database-voter"],
        &["database-standby"],
        &[],
    ];
    const VERSIONS: [VersionFixture; 4] = [
        VersionFixture {
            name: "5.0.2",
            schema: &[("certificates", CERTIFICATES_5_0)],
            rows: &[(2, "n1", "AB01"), (1, "a client", "cc"), (2, "n2", "ab02")],
            roles: ROLES_5,
        },
        VersionFixture {
            name: "5.21",
            schema: &[("identities", IDENTITIES_5_21)],
            rows: &[(3, "n1", "ab01"), (1, "a client", "cc"), (3, "n2", "ab02")],
            roles: ROLES_5,
        },
        VersionFixture {
            name: "6.7",
            schema: &[("identities", IDENTITIES_5_21)],
            rows: &[(3, "n1", "ab01"), (2, "a client", "cc"), (3, "n2", "ab02")],
            roles: ROLES_6_7,
        },
        VersionFixture {
            name: "6.9",
            schema: &[
                ("certificates", CERTIFICATES_6_8),
                ("identities", IDENTITIES_5_21),
            ],
            rows: &[(3, "n1", "ab01"), (2, "a client", "cc"), (3, "n2", "ab02")],
            roles: ROLES_6_7,
        },
    ];

    impl VersionFixture {
        /// The answer of its global database, or sqlite's refusal.
        fn answer(&self, (columns, table): TableQuery) -> Rows {
            let refused = |message: String| Err(unread(UnreadKind::Refused, message));
            let (table, condition) = table.split_once(" WHERE ").unwrap();
            let Some((_, has)) = self.schema.iter().find(|(name, _)| *name == table) else {
                return refused(format!("no such table: {table}"));
            };
            let (filter, wanted) = condition.split_once(" = ").unwrap();
            let columns: Vec<&str> = columns.split(", ").collect();
            if let Some(lacks) = columns
                .iter()
                .chain([&filter])
                .find(|one| !has.contains(one))
            {
                return refused(format!("no such column: {lacks}"));
            }
            let wanted: u64 = wanted.parse().unwrap();
            let of_type = self.rows.iter().filter(|(of, ..)| *of == wanted);
            let cell = |column: &str, name: &str, print: &str| match column {
                "name" => json!(name),
                "fingerprint" | "identifier" => json!(print),
                other => panic!("nothing asks for {other}"),
            };
            Ok(of_type
                .map(|(_, name, print)| {
                    let cells = columns.iter().map(|column| cell(column, name, print));
                    cells.collect()
                })
                .collect())
        }
    }

    #[test]
    fn members_certificates_are_found_in_the_tables_of_each_version() {
        for version in VERSIONS {
            let rows = match version.answer(CERTIFICATES) {
                Err(error) if is_other_schema(&error) => version.answer(IDENTITIES),
                rows => rows,
            };
            let rows = rows.unwrap_or_else(|error| panic!("{}: {}", version.name, error.message));
            let found: BTreeSet<(Option<String>, Option<String>)> = all(&rows, |row| trusted(row))
                .unwrap()
                .into_iter()
                .map(|member| (member.name, member.fingerprint))
                .collect();
            let expected = [("n1", "ab01"), ("n2", "ab02")]
                .map(|(name, print)| (Some(name.to_owned()), Some(print.to_owned())));
            assert_eq!(found, BTreeSet::from(expected), "{}", version.name);
        }
    }

    fn entry(roles: &Value, status: &str) -> Value {
        json!({"server_name": "n1", "url": "https://10.0.3.11:8443", "roles": roles, "status": status})
    }

    #[test]
    fn the_list_gives_the_roles_of_each_version() {
        for version in VERSIONS {
            let roles = version.roles.map(|roles| {
                let got = listed(&entry(&json!(roles), "Online")).unwrap().unwrap();
                assert_eq!(got.address.as_deref(), Some("10.0.3.11:8443"));
                got.role
            });
            // From 6.7 on the list omits the leader's raft role.
            let leader = Some(Role::Voter).filter(|_| version.name < "6.7");
            let expected = [
                leader,
                Some(Role::Voter),
                Some(Role::Voter),
                Some(Role::StandBy),
                Some(Role::Spare),
            ];
            assert_eq!(roles, expected, "{}", version.name);
        }
        let none = listed(&entry(&json!(null), "Online")).unwrap().unwrap();
        assert_eq!(none.role, Some(Role::Spare), "as LXD 4 gives no roles");
        let leads = json!(["database-leader", "database-standby"]);
        let got = listed(&entry(&leads, "Online")).unwrap().unwrap();
        assert_eq!(got.role, Some(Role::StandBy), "a leader without a vote");
    }

    #[test]
    fn unknown_role_or_status_makes_the_list_unread() {
        for (status, state) in [
            ("Online", MemberState::Active),
            ("Offline", MemberState::Active),
            ("Blocked", MemberState::Active),
            ("Evacuated", MemberState::Evacuated),
            ("Evacuating", MemberState::Evacuated),
        ] {
            let got = listed(&entry(&json!([]), status)).unwrap().unwrap();
            assert_eq!(got.state, Some(state));
            let online = status.ends_with("line").then_some(status == "Online");
            assert_eq!(got.online, online);
        }
        for (entry, word) in [
            (
                entry(&json!(["database", "database-witness"]), "Online"),
                "database-witness",
            ),
            (entry(&json!([""]), "Online"), "role"),
            (entry(&json!([]), "Healing"), "Healing"),
            (entry(&json!("database"), "Online"), "is malformed"),
            (json!({"url": "https://a"}), "is malformed"),
        ] {
            let error = listed(&entry).unwrap_err();
            assert_eq!(error.kind, UnreadKind::Error);
            assert!(error.message.contains(word), "{}", error.message);
        }
    }

    fn row(value: Value) -> Vec<Value> {
        value.as_array().cloned().unwrap_or_default()
    }

    #[test]
    fn rows_become_members_or_are_refused() {
        let got = member(&row(json!(["n4", "10.0.3.14:8443", 1])));
        let got = got.unwrap().unwrap();
        assert_eq!(got.name.as_deref(), Some("n4"));
        assert_eq!(got.state, Some(MemberState::Pending));
        assert!(matches!(
            member(&row(json!(["none", "0.0.0.0", 0]))),
            Ok(None)
        ));
        let got = server(&row(json!([3, "10.0.3.13:8443", 1, ""])));
        let got = got.unwrap().unwrap();
        assert_eq!(
            (got.raft_id, got.role, got.name),
            (Some(3), Some(Role::StandBy), None)
        );
        for bad in [
            json!([]),
            json!(["n1"]),
            json!([1, 2, 3, 4]),
            json!(["n", "a", 9]),
        ] {
            let bad = row(bad);
            assert!(member(&bad).is_err() && server(&bad).is_err(), "{bad:?}");
        }
        assert!(trusted(&row(json!([null, "ab"]))).is_err());
    }
}
