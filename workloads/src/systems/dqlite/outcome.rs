//! Classifies errors of membership changes as refused or indeterminate.
//!
//! [`dqlite_wire::outcome::RULES`] classifies the wire codes; this module adds error kinds for the history.
//! Unsent and read-only requests certainly had no effect.
//!
//! | request | response | outcome | confirmed on |
//! | --- | --- | --- | --- |
//! | ADD of another id's address | `server address already in use` | refused once the joiner is dead | all suites |
//! | ADD repeated after a kill | `server ID already in use` | indeterminate: in raft, never serves | bookworm |
//! | ASSIGN of the current role | code 1, `server role is not valid` | refused | all suites |
//! | any, with no listener | connection refused | refused | all suites |
//! | REMOVE of an unknown id | code 1, `server ID is not valid` | refused | |
//! | ADD, ASSIGN, REMOVE during another change | code 5 | refused | |
//! | ADD, ASSIGN, REMOVE on a follower | code 10250 | refused | |
//! | any | timeout or broken connection | indeterminate | |
//!
//! The first two responses appear in the joiner's log, once a second, forever.

use dqlite_wire::{
    client::{ClientError, DiscoverError, LostCause, NotSentCause},
    outcome::{self, Outcome, Sent},
};
use harness_capabilities::{CapabilityError, ChangeError};
use harness_core::membership::refusal::NoAnswer;
use harness_lab::remedy;

use crate::client::op_error;

/// Marks a failed ADD in a joiner's log.
const JOIN_WARNING: &str = "join cluster: ";
/// Raft's error for an address that belongs to another id.
const ADDRESS_IN_USE: &str = "address already in use";

/// Raft's error for an id that is added twice.
const ID_IN_USE: &str = "ID already in use";

/// The change certainly had no effect.
pub fn refused(kind: &str, message: impl Into<String>) -> ChangeError {
    ChangeError::Refused(op_error(kind, message))
}

/// It may have taken effect.
pub fn indeterminate(kind: &str, message: impl Into<String>) -> ChangeError {
    ChangeError::Indeterminate(op_error(kind, message))
}

pub fn is_no_listener(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::NotSent(NotSentCause::Connect { source, .. })
            if source.kind() == std::io::ErrorKind::ConnectionRefused
    )
}

/// The error's kind in the history.
fn error_kind(error: &ClientError) -> &'static str {
    match error {
        error if is_no_listener(error) => NoAnswer::NotRunning.as_str(),
        ClientError::NotSent(_) => NoAnswer::NotSent.as_str(),
        ClientError::Rejected { code, .. } if *code == outcome::BUSY => "busy",
        ClientError::Rejected { code, .. } if *code == outcome::NOT_LEADER => "not-leader",
        ClientError::Rejected { code, .. } if *code == outcome::LEADERSHIP_LOST => {
            "leadership-lost"
        }
        ClientError::Rejected { .. } => "rejected",
        ClientError::Lost(LostCause::Timeout) => NoAnswer::Timeout.as_str(),
        ClientError::Lost(_) => NoAnswer::ConnectionLost.as_str(),
    }
}

pub fn from_wire_error(error: &ClientError, sent: Sent) -> ChangeError {
    let cause = op_error(error_kind(error), remedy::chain(error));
    match error.outcome(sent) {
        Outcome::Failed => ChangeError::Refused(cause),
        Outcome::Indeterminate => ChangeError::Indeterminate(cause),
    }
}

/// No leader was found, so nothing was sent.
pub fn from_discovery_error(error: &DiscoverError) -> ChangeError {
    refused("no-leader", error.to_string())
}

/// A command on a node failed, but anything it started may still run.
pub fn from_node_error(error: &CapabilityError) -> ChangeError {
    indeterminate("node", remedy::chain(error))
}

/// Whether a retry is safe and useful: the request had no effect, and the cause is transient.
pub fn is_retryable(error: &ChangeError) -> bool {
    match error {
        ChangeError::Refused(cause) => {
            matches!(
                cause.kind.as_str(),
                "busy" | "not-leader" | "not-sent" | "no-leader"
            )
        }
        ChangeError::Indeterminate(_) => false,
    }
}

/// Searches a joiner's log for an ADD that will be refused until the cluster changes.
pub fn permanent_refusal(log: &str) -> Option<ChangeError> {
    log.lines()
        .rev()
        .filter(|line| line.contains(JOIN_WARNING))
        .find_map(|line| {
            if line.contains(ADDRESS_IN_USE) {
                Some(refused("address-in-use", line))
            } else if line.contains(ID_IN_USE) {
                Some(indeterminate("already-added", line))
            } else {
                None
            }
        })
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn rejected(code: u64, message: &str) -> ClientError {
        ClientError::Rejected {
            code,
            message: message.to_owned(),
        }
    }

    #[test]
    fn refusal_requires_proof_of_no_effect() {
        let not_sent = || ClientError::NotSent(NotSentCause::ConnectTimeout);
        let no_listener = || {
            ClientError::NotSent(NotSentCause::Connect {
                address: "10.0.0.1:9001".to_owned(),
                source: io::ErrorKind::ConnectionRefused.into(),
            })
        };
        let table = [
            (
                rejected(1, "server ID is not valid"),
                "rejected",
                true,
                false,
            ),
            (
                rejected(1, "server address already in use"),
                "rejected",
                true,
                false,
            ),
            (rejected(1, "something new"), "rejected", false, false),
            (
                rejected(
                    outcome::BUSY,
                    "a configuration change is already in progress",
                ),
                "busy",
                true,
                true,
            ),
            (
                rejected(outcome::NOT_LEADER, "not leader"),
                "not-leader",
                true,
                true,
            ),
            (
                rejected(outcome::LEADERSHIP_LOST, "leadership lost"),
                "leadership-lost",
                false,
                false,
            ),
            (not_sent(), "not-sent", true, true),
            (no_listener(), "not-running", true, false),
            (
                ClientError::Lost(LostCause::Timeout),
                "timeout",
                false,
                false,
            ),
            (
                ClientError::Lost(LostCause::Closed),
                "connection-lost",
                false,
                false,
            ),
            (
                ClientError::Lost(LostCause::Io(io::Error::other("reset"))),
                "connection-lost",
                false,
                false,
            ),
        ];
        for (error, kind, is_refused, passes) in table {
            let change = from_wire_error(&error, Sent::Membership);
            assert_eq!(
                matches!(change, ChangeError::Refused(_)),
                is_refused,
                "{error:?}"
            );
            assert_eq!(is_retryable(&change), passes, "{error:?}");
            assert_eq!(change.cause().kind, kind, "{error:?}");
        }
        // A read-only request is never indeterminate.
        let asked = from_wire_error(&ClientError::Lost(LostCause::Timeout), Sent::ReadOnly);
        assert!(matches!(asked, ChangeError::Refused(_)));
    }

    #[test]
    fn permanent_join_errors_differ_from_transient_ones() {
        let line = "2026/11/22 07:36:24 10.0.0.5:8001: WARN: join cluster: server address already in use (1)";
        let log = format!("DEBUG: attempt 1: server 10.0.0.1:9001: connected\n{line}\n");
        assert_eq!(
            permanent_refusal(&log),
            Some(refused("address-in-use", line))
        );
        let line = "WARN: join cluster: server ID already in use (1)";
        assert_eq!(
            permanent_refusal(line),
            Some(indeterminate("already-added", line))
        );
        for log in [
            "",
            "WARN: join cluster: a configuration change is already in progress (5)",
            "WARN: attempt 5: server 10.0.0.4:9001: no known leader",
            "Error: listen tcp 10.0.0.5:8001: bind: address already in use",
        ] {
            assert_eq!(permanent_refusal(log), None, "{log:?}");
        }
    }
}
