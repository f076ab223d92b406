//! Errors of bringing a lab up, inspecting it and taking it down, each with its remedy.

use std::{io, path::PathBuf, time::Duration};

use thiserror::Error;

use crate::{
    host::HostError,
    image::ImageError,
    state::StateError,
    subnet::{Subnet, SubnetError},
    transport::TransportError,
};

/// Why a lab could not be brought up, looked at or taken down.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LabError {
    /// The state folder.
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Image(#[from] ImageError),
    /// A tool of the controller.
    #[error(transparent)]
    Tool(#[from] HostError),
    /// A node could not be reached, or is not ours.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The subnet is none.
    #[error(transparent)]
    Subnet(#[from] SubnetError),
    /// The specification makes no sense.
    #[error("a lab cannot have {0}")]
    Spec(String),
    /// There is no lab.
    #[error(
        "no lab is up, or only half of one (remedy: harness lab up; if one was going down, harness lab down first)"
    )]
    NoLab,
    /// A lab is up that is not the one that was asked for.
    #[error(
        "another lab is up ({up}), asked for is {asked} (remedy: harness lab down, then this command again)"
    )]
    Different {
        /// The lab that is up.
        up: String,
        /// The lab that was asked for.
        asked: String,
    },
    /// The subnet is in use.
    #[error(
        "subnet {subnet} collides with the route to {route}{through} (remedy: write another as `subnet` in a lab.yaml, and name that by --lab)"
    )]
    Collision {
        /// The subnet that was asked for.
        subnet: Subnet,
        /// The destination of the route that exists.
        route: String,
        /// ` through DEV`, or nothing.
        through: String,
    },
    /// The bridge's name is taken.
    #[error(
        "interface {bridge} exists and is not this lab's: {owner} (remedy: if nobody uses it, {removal}; or write another `bridge` in a lab.yaml, and name that by --lab)"
    )]
    BridgeTaken {
        bridge: String,
        /// Whose it seems to be.
        owner: String,
        /// The command that removes it.
        removal: String,
    },
    /// The server of provider `lxd`.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// A name is taken on the server.
    #[error(
        "{what} {name} exists on the server and is not this lab's: {owner} (remedy: take that lab down, or write another `network` in lab.yaml)"
    )]
    Taken {
        /// Instance, profile or network.
        what: &'static str,
        name: String,
        /// Whose it seems to be.
        owner: String,
    },
    /// A container did not start.
    #[error(
        "node {node} did not start: {detail} (remedy: harness doctor says what is missing here; then harness lab down, and this command again)"
    )]
    Start {
        node: String,
        /// The last lines of LXC's log.
        detail: String,
    },
    /// A node started, and cannot be reached.
    #[error(
        "node {node} started and does not answer: {detail} (remedy: harness lab down, then this command again)"
    )]
    Silent {
        node: String,
        /// What was tried last, and what its console says.
        detail: String,
    },
    /// A container could not be ended.
    #[error(
        "container {container} does not end: {detail} (remedy: thaw its file systems, end process {pid}, then harness lab down)"
    )]
    Stuck {
        container: String,
        /// The process that is left.
        pid: u32,
        /// What was tried.
        detail: String,
    },
    /// A machine was never given to us.
    #[error(
        "{node} at {address} was not given to the harness yet (remedy, if the harness may change it: harness lab up --lab {inventory} --adopt)"
    )]
    NotAdopted {
        node: String,
        /// Where it is.
        address: String,
        /// The file that lists it, as a word of a shell.
        inventory: String,
    },
    /// A machine could not be asked whether it can be a node.
    #[error(
        "{detail} (remedy: harness doctor --lab {inventory} says of every machine what is in the way)"
    )]
    Away {
        /// Which one, and why not.
        detail: String,
        /// The file that lists it, as a word of a shell.
        inventory: String,
    },
    /// A machine belongs to another lab.
    #[error(
        "{node} belongs to lab {lab} (remedy: harness lab down where that lab is in use; if it is in use nowhere, rm /etc/harness-node on {node})"
    )]
    OtherLab {
        node: String,
        /// The lab that its marker names.
        lab: String,
    },
    /// A machine lacks something.
    #[error(
        "{node} lacks {missing} (remedy: harness doctor --lab {inventory} says of every machine what to install)"
    )]
    Lacks {
        node: String,
        /// What is missing.
        missing: String,
        /// The file that lists it, as a word of a shell.
        inventory: String,
    },
    /// A machine of a lab that is to go down did not let us remove what is ours.
    #[error(
        "{node} keeps what the harness put there: {detail} (remedy: if lab.yaml says by now how to reach it, harness lab up --lab lab.yaml, then harness lab down; to leave it as it is, harness lab down --forget)"
    )]
    Kept {
        node: String,
        /// Why it could not be asked to let go.
        detail: String,
    },
    /// What is ours could not be removed from a machine.
    #[error(
        "what harness put on {node} could not be removed: {detail} (remedy: remove table inet harness and /etc/harness-node there, then harness lab down)"
    )]
    Restore {
        node: String,
        /// What was said there.
        detail: String,
    },
    /// Two nodes of an inventory are one machine.
    #[error("{first} and {second} are the same machine (remedy: list each machine once)")]
    SameMachine {
        /// A node's name.
        first: String,
        /// Another node's name.
        second: String,
    },
    /// A task ended in a way that it should not.
    #[error("a task of the lab panicked ({0}); this is a defect of the harness")]
    Panicked(String),
}

/// Why a server did not do what was asked.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    /// Nobody answers.
    #[error(
        "the server at {server} cannot be reached (remedy: start it, or name another by `remote` in lab.yaml)"
    )]
    Connect {
        /// Where it should be.
        server: String,
        /// The kernel's answer.
        #[source]
        source: io::Error,
    },
    /// TLS could not be set up.
    #[error("no TLS session with {server}: {detail}")]
    Tls {
        server: String,
        /// What OpenSSL said.
        detail: String,
    },
    /// Our certificate or its key cannot be used.
    #[error(
        "{} cannot be used to log in: {detail} (remedy: fields `certificate` and `key` of lab.yaml name a PEM certificate and its key)",
        .path.display()
    )]
    ClientCertificate {
        /// Which file.
        path: PathBuf,
        /// What OpenSSL said.
        detail: String,
    },
    /// The server is another one.
    #[error(
        "{server} shows a certificate with fingerprint {found}, expected is {expected} (remedy: if that is the server that is meant, correct `fingerprint` in lab.yaml)"
    )]
    Fingerprint {
        server: String,
        /// What it showed.
        found: String,
        /// What lab.yaml says.
        expected: String,
    },
    /// The server does not know us.
    #[error("{server} does not trust us (remedy: on the server, lxc config trust add CERTIFICATE)")]
    Untrusted { server: String },
    /// The server lacks something that the lab needs.
    #[error("{server} has no {what} (remedy: {mend})")]
    Lacks {
        server: String,
        /// What it lacks.
        what: String,
        /// What to do.
        mend: String,
    },
    /// The server said no.
    #[error("{call} was refused with status {status}: {detail}")]
    Refused {
        /// Method and path.
        call: String,
        /// The status of HTTP.
        status: u16,
        /// The server's words.
        detail: String,
    },
    /// It began and did not succeed.
    #[error("{call} failed: {detail}")]
    Operation {
        /// Method and path.
        call: String,
        /// The server's words.
        detail: String,
    },
    /// The connection broke, or what came is not what the API promises.
    #[error("{call} was not answered as it should: {detail}")]
    Answer {
        /// Method and path.
        call: String,
        /// What went wrong.
        detail: String,
    },
    /// It took too long.
    #[error("{call} took longer than {} s", .timeout.as_secs())]
    TimedOut {
        /// Method and path.
        call: String,
        /// The time that it had.
        timeout: Duration,
    },
}
