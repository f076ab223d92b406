//! Errors of bringing a lab up, inspecting it and taking it down, each with its remedy.

use std::{io, path::PathBuf, time::Duration};

use thiserror::Error;

use crate::{
    TransportError,
    host::HostError,
    image::ImageError,
    state::StateError,
    subnet::{Subnet, SubnetError},
};

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LabError {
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
    #[error(transparent)]
    Subnet(#[from] SubnetError),
    #[error("a lab cannot have {0}")]
    Spec(String),
    #[error(
        "no lab is up, or only half of one (remedy: harness lab up; if one was going down, harness lab down first)"
    )]
    NoLab,
    /// The running lab differs from the requested one.
    #[error(
        "another lab is up ({up}), but this command needs {asked} (remedy: harness lab down, then this command again)"
    )]
    Different { up: String, asked: String },
    /// The subnet is in use.
    #[error(
        "subnet {subnet} collides with the route to {route}{through} (remedy: set another `subnet` in a lab.yaml, and pass it with --lab)"
    )]
    Collision {
        subnet: Subnet,
        /// The destination of the route that exists.
        route: String,
        /// ` through DEV`, or nothing.
        through: String,
    },
    /// The bridge's name is taken.
    #[error(
        "interface {bridge} exists and is not this lab's: {owner} (remedy: if it is unused, {removal}; or set another `bridge` in a lab.yaml, and pass it with --lab)"
    )]
    BridgeTaken {
        bridge: String,
        /// The apparent owner.
        owner: String,
        /// The command that removes it.
        removal: String,
    },
    /// The controller's firewall drops traffic on the nodes' bridge.
    #[error(
        "{from} cannot reach {to}, because traffic between nodes passes this machine's firewall: {cause} (remedy: {remedy})"
    )]
    Firewall {
        from: String,
        to: String,
        cause: String,
        /// Commands that allow the traffic of the lab's bridge alone.
        remedy: String,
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
        /// The apparent owner.
        owner: String,
    },
    /// A node did not start.
    #[error(
        "node {node} did not start: {detail} (remedy: harness doctor reports what is missing here; then harness lab down, and this command again)"
    )]
    Start {
        node: String,
        /// The last lines that LXC or QEMU wrote.
        detail: String,
    },
    /// A node started, and cannot be reached.
    #[error(
        "node {node} started and does not answer: {detail} (remedy: harness lab down, then this command again, on a slow machine with --timeout-scale 4)"
    )]
    Unresponsive {
        node: String,
        /// The last error and the console's output.
        detail: String,
    },
    /// A container could not be ended.
    #[error(
        "container {container} does not stop: {detail} (remedy: thaw its file systems, end process {pid}, then harness lab down)"
    )]
    Stuck {
        container: String,
        /// The process that is left.
        pid: u32,
        /// The attempts to stop it.
        detail: String,
    },
    #[error(
        "virtual machine {machine} does not stop (remedy: wait until process {pid} has ended, then harness lab down)"
    )]
    MachineStuck { machine: String, pid: u32 },
    #[error("the machine of {node} is off; {} may say why (remedy: harness lab up)", .log.display())]
    MachineOff { node: String, log: PathBuf },
    #[error(
        "QEMU halted the machine of {node}: {detail}; {} has more (remedy: this command again with HARNESS_ACCELERATOR=emulation)", .log.display()
    )]
    MachineHalted {
        node: String,
        detail: String,
        log: PathBuf,
    },
    #[error(
        "an earlier run's system still runs on {node}: {detail} (remedy: harness lab down, then this command again)"
    )]
    SpareInUse { node: String, detail: String },
    /// A machine has no marker and `--adopt` was not given.
    #[error(
        "{node} at {address} was not given to the harness yet; adopting it allows the harness to change it (remedy: harness lab up --lab {inventory} --adopt)"
    )]
    NotAdopted {
        node: String,
        address: String,
        /// Path of lab.yaml, shell-quoted.
        inventory: String,
    },
    /// A machine could not be reached for its checks.
    #[error(
        "{detail} (remedy: harness doctor --lab {inventory} checks every machine; a slow one needs --timeout-scale 4 or more)"
    )]
    Unreachable {
        /// The machine and the cause.
        detail: String,
        /// Path of lab.yaml, shell-quoted.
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
        "{node} lacks {missing} (remedy: harness doctor --lab {inventory} lists what to install on each machine)"
    )]
    Lacks {
        node: String,
        missing: String,
        /// Path of lab.yaml, shell-quoted.
        inventory: String,
    },
    /// A machine could not be reached for cleanup.
    #[error(
        "{node} keeps what the harness put there: {detail} (remedy: correct lab.yaml, run harness lab up --lab lab.yaml, then harness lab down; to leave it as it is, harness lab down --forget)"
    )]
    CleanupUnreachable { node: String, detail: String },
    /// Cleanup failed on a machine.
    #[error(
        "what harness put on {node} could not be removed: {detail} (remedy: remove table inet harness and /etc/harness-node there, then harness lab down)"
    )]
    Restore { node: String, detail: String },
    /// Two nodes of an inventory are one machine.
    #[error("{first} and {second} are the same machine (remedy: list each machine once)")]
    SameMachine { first: String, second: String },
    #[error("a task of the lab panicked ({0}); this is a defect of the harness")]
    Panicked(String),
}

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    #[error(
        "the server at {server} cannot be reached (remedy: start it, or name another by `remote` in lab.yaml)"
    )]
    Connect {
        server: String,
        #[source]
        source: io::Error,
    },
    /// TLS could not be set up.
    #[error("no TLS session with {server}: {detail}")]
    Tls { server: String, detail: String },
    /// Our certificate or its key cannot be used.
    #[error(
        "{} cannot be used to log in: {detail} (remedy: fields `certificate` and `key` of lab.yaml name a PEM certificate and its key)",
        .path.display()
    )]
    ClientCertificate { path: PathBuf, detail: String },
    /// The server's certificate is not the pinned one.
    #[error(
        "{server} shows a certificate with fingerprint {found}, expected {expected} (remedy: if it is the right server, correct `fingerprint` in lab.yaml)"
    )]
    Fingerprint {
        server: String,
        found: String,
        /// From lab.yaml.
        expected: String,
    },
    #[error(
        "{server} does not trust us (remedy: on the server, lxc config trust add CERTIFICATE, or incus config trust add-certificate CERTIFICATE)"
    )]
    Untrusted { server: String },
    /// The server lacks something that the lab needs.
    #[error("{server} has no {what} (remedy: {mend})")]
    Lacks {
        server: String,
        what: String,
        mend: String,
    },
    #[error("{call} was refused with status {status}: {detail}")]
    Refused {
        /// Method and path.
        call: String,
        /// The status of HTTP.
        status: u16,
        detail: String,
    },
    /// An asynchronous operation failed.
    #[error("{call} failed: {detail}")]
    Operation {
        /// Method and path.
        call: String,
        detail: String,
    },
    /// The connection broke, or the response was malformed.
    #[error("{call} got no valid response: {detail}")]
    BadResponse {
        /// Method and path.
        call: String,
        detail: String,
    },
    #[error("{call} took longer than {} s", .timeout.as_secs())]
    TimedOut {
        /// Method and path.
        call: String,
        timeout: Duration,
    },
}
