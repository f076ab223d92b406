//! The errors that prove that a membership change had no effect. No I/O.
//!
//! The messages follow `Error: ` in the output of `lxd init --preseed` and `lxc cluster`, on LXD 5.0.2 to 6.9
//! and Incus 6.0 and 7.0. Every other error is indeterminate, including:
//! - `Failed request to add member: The cluster already has a member with name: n2`: the name is checked only
//!   after the joiner's certificate is in the truststore, where it stays;
//! - `Failed to update cluster trust: Existing server certificate with different name "n2" already in trust store`:
//!   the next join of the same node, after that;
//! - `Failed to cleanup the member: …`: the member was unreachable; it is out of raft, database and
//!   truststore;
//! - `Put "http://unix.socket/1.0": EOF`: the daemon's handler panicked, after it had stored what it was
//!   given.

use harness_capabilities::ChangeError;
use harness_core::event::ANSWERED_ERROR;
use harness_core::holdings;
use harness_core::membership::refusal::{NoAnswer, Refusal};
use harness_lab::{ExitStatus, Output, TransportError};

use super::commands::error_message;
use crate::client::op_error;

/// How a text is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Match {
    Whole,
    Prefix,
    /// The message begins with the text and ends with this; a name stands between them.
    UpTo(&'static str),
}

/// An error kind, the message that identifies it, and the reason why it proves that nothing changed.
struct RefusalRule {
    kind: &'static str,
    how: Match,
    text: &'static str,
    why: &'static str,
}

const NO_MEMBER_ANSWERED: &str =
    "the joiner fetches a member's certificate before it sends a request";

const JOIN: [RefusalRule; 8] = [
    RefusalRule {
        kind: "bad-token",
        how: Match::Prefix,
        text: "Invalid cluster join token: ",
        why: "the token is decoded before any request is sent",
    },
    RefusalRule {
        kind: "bad-token",
        how: Match::Prefix,
        text: "Certificate fingerprint mismatch between join token and cluster member ",
        why: "the joiner checks the member's certificate before it sends a request",
    },
    RefusalRule {
        kind: "no-such-token",
        how: Match::Whole,
        text: "Failed to join cluster: Failed to setup cluster trust: Failed to add server cert to cluster: No matching cluster join operation found",
        why: "the member checks the token before it stores the certificate; it was used, cancelled, expired, or never issued there",
    },
    RefusalRule {
        kind: "no-such-token",
        how: Match::Prefix,
        text: "Failed to join cluster: Failed to setup cluster trust: Failed to add server cert to cluster: Failed during search for join token operation: ",
        why: "the member checks the token before it stores the certificate; it has expired, or could not be looked up",
    },
    RefusalRule {
        kind: "no-member-reached",
        how: Match::Whole,
        text: "Unable to connect to any of the cluster members specified in join token",
        why: NO_MEMBER_ANSWERED,
    },
    // LXD 6.9.
    RefusalRule {
        kind: "no-member-reached",
        how: Match::Whole,
        text: "Cannot connect to any of the cluster members specified in join token",
        why: NO_MEMBER_ANSWERED,
    },
    RefusalRule {
        kind: "already-clustered",
        how: Match::Whole,
        text: "Failed to join cluster: This server is already clustered",
        why: "the joiner checks its own state first",
    },
    RefusalRule {
        kind: "bad-name",
        how: Match::Whole,
        text: "Failed to configure cluster: ServerName is required when enabling clustering",
        why: "the joiner checks the request before it acts on it",
    },
];

const LOOKED_UP_FIRST: &str =
    "the leader looks the member up before it acts; a member that is pending is not found either";

const REMOVE: [RefusalRule; 6] = [
    RefusalRule {
        kind: Refusal::NotFound.as_str(),
        how: Match::Whole,
        text: "Cluster member not found",
        why: LOOKED_UP_FIRST,
    },
    // Incus 7.
    RefusalRule {
        kind: Refusal::NotFound.as_str(),
        how: Match::UpTo("\": Cluster member not found"),
        text: "Failed to get member \"",
        why: LOOKED_UP_FIRST,
    },
    RefusalRule {
        kind: "not-empty",
        how: Match::Prefix,
        text: "Node still has the following ",
        why: "the leader looks for instances, images and volumes before it takes the member out of raft",
    },
    RefusalRule {
        kind: "only-member",
        how: Match::Whole,
        text: "Member is the only member in the cluster",
        why: "the leader counts the members before it takes one out of raft",
    },
    RefusalRule {
        kind: "images-not-synced",
        how: Match::Prefix,
        text: "Failed to sync images: ",
        why: "the leader copies images before it takes the member out of raft, and only logs a later failure",
    },
    RefusalRule {
        kind: "not-clustered",
        how: Match::Whole,
        text: "Server is not clustered",
        why: "the daemon that received the request is not in a cluster",
    },
];

/// Parts of a message in newer LXD, and as the tables have them. Releases reworded them one by one.
const REWORDED: [(&str, &str); 5] = [
    ("Failed joining cluster", "Failed to join cluster"),
    ("Failed configuring cluster", "Failed to configure cluster"),
    (
        "Failed setting up cluster trust",
        "Failed to setup cluster trust",
    ),
    (
        "Failed adding server cert to cluster",
        "Failed to add server cert to cluster",
    ),
    ("Failed syncing images", "Failed to sync images"),
];
/// Go puts this between an error and its cause.
const BEFORE_CAUSE: &str = ": ";

fn in_wording_of_tables(message: &str) -> String {
    let parts = message.split(BEFORE_CAUSE).map(|part| {
        let reworded = REWORDED.iter().find(|(new, _)| *new == part);
        reworded.map_or(part, |(_, old)| old)
    });
    Vec::from_iter(parts).join(BEFORE_CAUSE)
}

fn refusal<'a>(table: &'a [RefusalRule], message: &str) -> Option<&'a RefusalRule> {
    let message = in_wording_of_tables(message);
    table.iter().find(|refusal| match refusal.how {
        Match::Whole => message == refusal.text,
        Match::Prefix => message.starts_with(refusal.text),
        Match::UpTo(end) => message.starts_with(refusal.text) && message.ends_with(end),
    })
}

fn classify(table: &[RefusalRule], output: &Output) -> Result<(), ChangeError> {
    let stderr = output.stderr_text();
    let message = error_message(&stderr);
    match output.status {
        ExitStatus::Code(0) => Ok(()),
        ExitStatus::Code(_) => Err(match refusal(table, message) {
            Some(refusal) => ChangeError::Refused(op_error(
                refusal.kind,
                format!("{message} ({})", refusal.why),
            )),
            None => ChangeError::Indeterminate(op_error(ANSWERED_ERROR, message)),
        }),
        ExitStatus::TimedOut => Err(ChangeError::Indeterminate(op_error(
            NoAnswer::Timeout.as_str(),
            format!("did not finish within {} ms", output.duration.as_millis()),
        ))),
        ExitStatus::Signal(signal) => Err(ChangeError::Indeterminate(op_error(
            NoAnswer::Killed.as_str(),
            format!("the command was ended by signal {signal}"),
        ))),
    }
}

/// The kind of an evacuation that LXD rightly refuses. LXD 6.9 takes the vote of an evacuated member.
pub(super) const TOO_FEW_VOTERS: &str = "too-few-voters";
/// So many members that are not evacuated have three voters, which can spare one.
const MEMBERS_WITH_SPARE_VOTER: usize = 3;

/// Classifies the error of an evacuation. `members` counts those that are not evacuated.
///
/// LXD counts the voters before it changes anything, so that refusal is certain whatever its status.
pub(super) fn evacuation(error: ChangeError, members: usize, is_repair: bool) -> ChangeError {
    let message = &error.cause().message;
    if !message.contains("Insufficient online voters to maintain quorum") {
        return error;
    }
    let kind = if members >= MEMBERS_WITH_SPARE_VOTER {
        holdings::REFUSED
    } else if is_repair {
        NoAnswer::NotAllowed.as_str()
    } else {
        TOO_FEW_VOTERS
    };
    ChangeError::Refused(op_error(kind, error.into_cause().message))
}

/// Classifies the result of `lxd init --preseed`.
pub fn join(output: &Output) -> Result<(), ChangeError> {
    classify(&JOIN, output)
}

/// Classifies the result of `lxc cluster remove`.
pub fn remove(output: &Output) -> Result<(), ChangeError> {
    classify(&REMOVE, output)
}

/// Classifies the result of a command that does not change membership: any reported error is a refusal.
pub fn without_membership_change(output: &Output) -> Result<(), ChangeError> {
    match classify(&[], output) {
        Err(ChangeError::Indeterminate(error)) if error.kind == ANSWERED_ERROR => {
            Err(ChangeError::Refused(error))
        }
        other => other,
    }
}

/// Classifies a transport error that prevented or interrupted a command.
pub fn not_run(error: &TransportError) -> ChangeError {
    let message = match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    };
    match error {
        // Without a session the command never started.
        TransportError::Unreachable { .. } => {
            ChangeError::Refused(op_error(NoAnswer::NotSent.as_str(), message))
        }
        TransportError::TimedOut { .. } => {
            ChangeError::Indeterminate(op_error(NoAnswer::Timeout.as_str(), message))
        }
        _ => ChangeError::Indeterminate(op_error(NoAnswer::ConnectionLost.as_str(), message)),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn ended(status: ExitStatus, stderr: &str) -> Output {
        Output {
            status,
            stdout: Vec::new(),
            stderr: stderr.as_bytes().to_vec(),
            stdout_dropped_bytes: 0,
            stderr_dropped_bytes: 0,
            duration: Duration::from_millis(7),
        }
    }

    #[test]
    fn the_table_has_a_reason_for_each_row_and_no_row_twice() {
        let rows: Vec<&RefusalRule> = JOIN.iter().chain(&REMOVE).collect();
        for (index, row) in rows.iter().enumerate() {
            assert!(!row.why.is_empty() && !row.text.is_empty(), "{}", row.kind);
            assert!(rows[..index].iter().all(|other| other.text != row.text));
        }
    }

    /// `None` is success, `Some((word, refused))` an error.
    type Expected = Option<(&'static str, bool)>;

    #[test]
    fn real_daemon_errors_are_classified() {
        let code = ExitStatus::Code(1);
        let hint = "If this is your first time running LXD on this machine, you should also run: lxd init\n\n";
        type Judge = fn(&Output) -> Result<(), ChangeError>;
        let cases: &[(Judge, ExitStatus, String, Expected)] = &[
            (join, ExitStatus::Code(0), String::new(), None),
            (join, code, "Error: Failed to join cluster: This server is already clustered\n".into(), Some(("already-clustered", true))),
            (join, code, "Error: Invalid cluster join token: invalid character 'i' looking for beginning of value\n".into(), Some(("bad-token", true))),
            (join, code, "Error: Failed to join cluster: Failed to setup cluster trust: Failed to add server cert to cluster: No matching cluster join operation found\n".into(), Some(("no-such-token", true))),
            (join, code, "Error: Certificate fingerprint mismatch between join token and cluster member \"10.88.0.11:8443\"\n".into(), Some(("bad-token", true))),
            (join, code, "Error: Failed to configure cluster: ServerName is required when enabling clustering\n".into(), Some(("bad-name", true))),
            (join, code, "Error: Failed joining cluster: This server is already clustered\n".into(), Some(("already-clustered", true))),
            (join, code, "Error: Failed joining cluster: Failed setting up cluster trust: Failed adding server cert to cluster: No matching cluster join operation found\n".into(), Some(("no-such-token", true))),
            // LXD 5.21.7 has reworded only the middle.
            (join, code, "Error: Failed to join cluster: Failed setting up cluster trust: Failed to add server cert to cluster: No matching cluster join operation found\n".into(), Some(("no-such-token", true))),
            (join, code, "Error: Failed to join cluster: Failed setting up cluster trust: Failed to add server cert to cluster: Failed during search for join token operation: Token has expired\n".into(), Some(("no-such-token", true))),
            (join, code, "Error: Unable to connect to any of the cluster members specified in join token\n".into(), Some(("no-member-reached", true))),
            (join, code, "Error: Cannot connect to any of the cluster members specified in join token\n".into(), Some(("no-member-reached", true))),
            // The member may have stored the certificate before the connection broke.
            (join, code, "Error: Failed to join cluster: Failed setting up cluster trust: Failed to add server cert to cluster: Post \"https://10.88.0.11:8443/1.0/certificates\": EOF\n".into(), Some(("answered-error", false))),
            // The joiner's certificate stays in the truststore.
            (join, code, "Error: Failed to join cluster: Failed request to add member: The cluster already has a member with name: n2\n".into(), Some(("answered-error", false))),
            (join, code, "Error: Failed to join cluster: Failed to update cluster trust: Existing server certificate with different name \"n2\" already in trust store\n".into(), Some(("answered-error", false))),
            (join, code, "Error: Put \"http://unix.socket/1.0\": EOF\n".into(), Some(("answered-error", false))),
            // A refusal of another operation proves nothing here.
            (join, code, "Error: Cluster member not found\n".into(), Some(("answered-error", false))),
            (join, ExitStatus::TimedOut, String::new(), Some(("timeout", false))),
            (join, ExitStatus::Signal(9), "Error: Invalid cluster join token: x".into(), Some(("killed", false))),
            (remove, ExitStatus::Code(0), String::new(), None),
            (remove, code, format!("{hint}Error: Cluster member not found\n"), Some(("not-found", true))),
            (remove, code, "Error: Node still has the following custom volumes: keep\n".into(), Some(("not-empty", true))),
            (remove, code, "Error: Node still has the following containers: a, b\n".into(), Some(("not-empty", true))),
            (remove, code, "Error: Member is the only member in the cluster\n".into(), Some(("only-member", true))),
            (remove, code, "Error: Failed syncing images: context canceled\n".into(), Some(("images-not-synced", true))),
            // The member is out of raft by then.
            (remove, code, "Error: Failed to remove member from database: Node still has the following images: 1f\n".into(), Some(("answered-error", false))),
            (remove, code, "Error: Server is not clustered\n".into(), Some(("not-clustered", true))),
            (remove, code, "Error: Failed to cleanup the member: Put \"https://10.88.0.14:8443/1.0/cluster\": Unable to connect to: 10.88.0.14:8443 ([dial tcp 10.88.0.14:8443: connect: connection refused])\n".into(), Some(("answered-error", false))),
            (remove, code, "Error: Failed to get member \"n4\": Cluster member not found\n".into(), Some(("not-found", true))),
            (remove, code, "Error: Failed to get member \"n4\": database is locked\n".into(), Some(("answered-error", false))),
            (remove, code, "Error: Failed to remove member from database: Failed to get member \"n4\": Cluster member not found\n".into(), Some(("answered-error", false))),
            // The same message with a prefix is a different error.
            (remove, code, "Error: Failed to remove member from database: Cluster member not found\n".into(), Some(("answered-error", false))),
            (without_membership_change, code, "Error: This server is not clustered\n".into(), Some(("answered-error", true))),
            (without_membership_change, ExitStatus::TimedOut, String::new(), Some(("timeout", false))),
        ];
        for (judge, status, stderr, expected) in cases {
            let got = match judge(&ended(*status, stderr)) {
                Ok(()) => None,
                Err(ChangeError::Refused(error)) => Some((error.kind, true)),
                Err(ChangeError::Indeterminate(error)) => Some((error.kind, false)),
            };
            let got = got
                .as_ref()
                .map(|(word, refused)| (word.as_str(), *refused));
            assert_eq!(got, *expected, "{status:?} {stderr}");
        }
    }

    #[test]
    fn an_evacuation_may_be_refused_for_its_voters_only_if_they_are_few() {
        let kind = |message: &str, members| {
            let error = ChangeError::Indeterminate(op_error(ANSWERED_ERROR, message));
            evacuation(error, members, false).into_cause().kind
        };
        let too_few = "Insufficient online voters to maintain quorum";
        assert_eq!(kind(too_few, 2), TOO_FEW_VOTERS);
        assert_eq!(kind(too_few, 3), holdings::REFUSED);
        assert_eq!(kind("Failed migrating instance", 2), ANSWERED_ERROR);
    }
}
