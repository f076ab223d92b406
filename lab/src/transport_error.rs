//! Why a call to a node failed.

use std::time::Duration;

use thiserror::Error;

/// A failure of the transport. It is not evidence about the system under test.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransportError {
    /// No session could be opened.
    #[error("{node} cannot be reached at {address}")]
    Unreachable {
        node: String,
        address: String,
        #[source]
        source: std::io::Error,
    },
    /// The node's host key is not the one that was expected.
    #[error("{node} shows a host key that is not the known one ({detail})")]
    HostKey {
        node: String,
        /// Expected and shown fingerprints, and the remedy.
        detail: String,
    },
    /// We have no key that can be used, or the node refused it.
    #[error("{user} cannot log in on {node}: {detail}")]
    Authentication {
        node: String,
        /// The user that was tried.
        user: String,
        /// The attempt and the remedy.
        detail: String,
    },
    /// The connection broke during a request, which may or may not have taken effect.
    #[error("the connection to {node} was lost ({detail})")]
    Lost { node: String, detail: String },
    /// A system call on the node failed, for example with `ENOENT` or `ECONNREFUSED`.
    #[error("{node}: {what}")]
    Refused {
        node: String,
        /// The request, such as `read /etc/marker`.
        what: String,
        #[source]
        source: std::io::Error,
    },
    /// A file on the controller could not be read or written.
    #[error("{what}")]
    Local {
        /// Such as `write /tmp/n1.log`.
        what: String,
        #[source]
        source: std::io::Error,
    },
    /// No answer within the timeout.
    #[error("{node} did not answer within {} ms", .timeout.as_millis())]
    TimedOut { node: String, timeout: Duration },
    /// The agent violated the protocol.
    #[error("{node}'s agent broke the protocol ({detail})")]
    Protocol { node: String, detail: String },
    /// The node lacks our marker file.
    #[error(
        "{node} has no marker file {marker}, so it is not ours to touch (remedy: harness lab down, then harness lab up; for machines of a lab.yaml, harness lab up --lab lab.yaml --adopt)"
    )]
    NotOurs {
        node: String,
        /// The path that was looked for.
        marker: String,
    },
}
