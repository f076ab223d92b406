//! Recognizes the answers that a correct server never gives to a valid statement, for the checker `sql-errors`.
//!
//! A code alone proves little, because older servers pass on raft's codes, which overlap SQLite's. So the server's
//! message decides. The messages here are SQLite's own, and those with which dqlite refuses a request.

use dqlite_wire::client::{ClientError, LostCause};
use harness_checkers::sql_errors::ImpossibleAnswer::{
    self, Corrupt, Garbled, MissingTable, Misuse, VacuumRefused,
};
use harness_core::meta::Meta;
use serde_json::{Value, json};

const MESSAGES: [(&str, ImpossibleAnswer); 13] = [
    ("disk image is malformed", Corrupt),
    ("malformed database schema", Corrupt),
    ("file is not a database", Corrupt),
    ("no such table", MissingTable),
    ("no such column", MissingTable),
    // VACUUM attaches a temporary database, and no workload attaches another.
    ("too many attached databases", VacuumRefused),
    ("API misuse", Misuse),
    ("column index out of range", Misuse),
    ("datatype mismatch", Misuse),
    ("constraint failed", Misuse),
    ("bind parameters", Misuse),
    ("empty statement", Misuse),
    ("no statement with the given id", Misuse),
];

/// SQLITE_ERROR and SQLITE_AUTH. They blame the statement, unless the message is one of [`OF_FAULTS`].
const BLAMING_CODES: [u64; 2] = [1, 23];
/// Parts of the messages that a server may give after it has lost the leadership, with any code.
const OF_FAULTS: [&str; 8] = [
    "barrier",
    "leader",
    "no transaction is active",
    // dqlite gives this answer to a valid query that is under way at that moment.
    "nonempty statement tail",
    // With a code of raft, older servers send the connection's last message.
    "not an error",
    "row available",
    "rows available",
    "is locked",
];
/// The gateway of go-dqlite's driver gives its own errors the code 1.
const OF_DRIVER: &str = "go-dqlite: ";

/// How the names of dqlite's packages begin.
const LIBRARY: &str = "libdqlite";
/// Before this release, a new leader compiles statements before it has applied its log.
const FIRST_WITH_BARRIER: [u32; 3] = [1, 12, 0];
const FIRST_WITH_VACUUM: [u32; 3] = [1, 18, 2];

pub(super) fn impossible_answer(error: &ClientError) -> Option<ImpossibleAnswer> {
    let (code, message) = match error {
        ClientError::Rejected { code, message } => (code, message),
        ClientError::Lost(LostCause::Decode(_) | LostCause::Unexpected { .. }) => {
            return Some(Garbled);
        }
        _ => return None,
    };
    let known = MESSAGES.iter().find(|(part, _)| message.contains(part));
    let is_of_fault = is_of_fault(message);
    match known {
        Some((_, Misuse)) if is_of_fault => None,
        Some((_, answer)) => Some(*answer),
        None if is_of_fault || message.starts_with(OF_DRIVER) => None,
        None => BLAMING_CODES.contains(code).then_some(Misuse),
    }
}

/// Whether a lost leadership or another client's lock can explain an error with this message.
pub(super) fn is_of_fault(message: &str) -> bool {
    OF_FAULTS.iter().any(|part| message.contains(part))
}

/// The options of the checker `sql-errors` for this run. They allow what the release of dqlite is known to do.
pub(crate) fn checker_options(meta: &Meta) -> Value {
    let packages = meta.system_versions.iter();
    let mut libraries = packages.filter(|(package, _)| package.starts_with(LIBRARY));
    let release = libraries.next().map(|(_, version)| numbers_of(version));
    json!({
        "allow_missing_table": release.is_some_and(|release| release < FIRST_WITH_BARRIER),
        "allow_refused_vacuum": release.is_none_or(|release| release < FIRST_WITH_VACUUM),
    })
}

/// `[1, 18, 7]` of `1.18.7-1`.
fn numbers_of(version: &str) -> [u32; 3] {
    let mut parts = version.split(|letter: char| !letter.is_ascii_digit());
    [(); 3].map(|()| parts.next().and_then(|part| part.parse().ok()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_faults_are_possible_whatever_their_code() {
        for (code, message, expected) in [
            (11, "database disk image is malformed", Some(Corrupt)),
            (1, "no such table: elements", Some(MissingTable)),
            (21, "bad parameter or other API misuse", Some(Misuse)),
            (1, "near \"COMMIT\": syntax error", Some(Misuse)),
            (23, "not authorized", Some(Misuse)),
            (1, "barrier error", None),
            (11, "barrier error", None),
            (7, "no more rows available", None),
            (10, "leader exec failed", None),
            (12, "no database opened", None),
            (1, "nonempty statement tail", None),
            (1, "go-dqlite: context deadline exceeded", None),
        ] {
            let message = message.to_owned();
            let error = ClientError::Rejected { code, message };
            assert_eq!(impossible_answer(&error), expected, "{error}");
        }
    }

    #[test]
    fn only_older_releases_are_allowed_their_known_answers() {
        for (package, version, missing_table, refused_vacuum) in [
            ("libdqlite0", "1.11.1-1", true, true),
            ("libdqlite0", "1.18.1-1", false, true),
            ("libdqlite0", "1.18.7-1", false, false),
            ("libcowsql0", "1.15.9-2", false, true),
        ] {
            let meta = Meta {
                system_versions: [(package.to_owned(), version.to_owned())].into(),
                ..Meta::default()
            };
            let expected = json!({"allow_missing_table": missing_table, "allow_refused_vacuum": refused_vacuum});
            assert_eq!(checker_options(&meta), expected, "{version}");
        }
    }
}
