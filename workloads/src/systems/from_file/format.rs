//! A system's file as it is written. The comments become the descriptions of its JSON Schema.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

mod whole;

pub use whole::{
    EvidenceDefinition, FurtherFields, IMAGE, PROCEDURES, ProcedureDefinition, WholeFile,
};

/// A clustered product, as commands.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SystemFile {
    /// Lower-case letters, digits and dashes. Runs and signatures have this name.
    pub name: String,
    /// A few words for --help and reports.
    #[serde(default)]
    pub description: String,
    /// Debian packages that the product, the commands and the readers need on a node.
    #[serde(default)]
    pub packages: Vec<String>,
    /// The Debian suites that have those packages. The first is the default.
    #[serde(default)]
    pub suites: Vec<String>,
    /// The server's executable, by path or through PATH. With image, the default is the program of its entry point.
    #[serde(default)]
    pub program: String,
    /// Its TCP ports. The first is the one at which members reach each other.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Files and folders in the folder that is named like this file. Commands find them in {files}.
    #[serde(default)]
    pub files: Vec<String>,
    /// Values with their defaults, which --set changes.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// Options, captured values and files that exports, issues, summaries and uploads must not show.
    #[serde(default)]
    pub secrets: Vec<String>,
    /// Values that have one item for each node.
    #[serde(default)]
    pub lists: BTreeMap<String, List>,
    /// Files that are written to {run} before each start, by name.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// Files that are written to {data} only if they are not there, for a program that rewrites them.
    #[serde(default)]
    pub config_once: BTreeMap<String, String>,
    /// Data folders at fixed paths. Each is deleted, and replaced by a link into {data}.
    #[serde(default)]
    pub data: Vec<String>,
    /// Log files besides the program's output.
    #[serde(default)]
    pub logs: Vec<String>,

    /// The command that runs the server in the foreground. With image, the default is entry-point.
    #[serde(default)]
    pub start: String,
    /// The user that runs it. The default is root, or the image's user.
    pub user: Option<String>,
    /// In place of program and start: several processes, in the order in which they start. The first is the server.
    #[serde(default)]
    pub processes: Vec<ProcessDefinition>,
    /// A command that asks the process {pid} to end. The default sends SIGTERM.
    pub stop: Option<String>,
    /// A command that removes state outside the data folders.
    pub wipe: Option<String>,
    /// A command that succeeds if the cluster accepts a write through this node.
    pub write: String,

    /// Steps that form a cluster. Each is done for all initial members before the next.
    pub form: Option<Vec<StepDefinition>>,
    /// In place of form: steps that make the first node a cluster, which the others then join.
    pub bootstrap: Option<Vec<StepDefinition>>,
    /// Steps that add the node to the cluster of {via}.
    pub join: Option<Vec<StepDefinition>>,
    /// Steps that remove the node.
    pub remove: Option<Vec<StepDefinition>>,
    /// Steps that remove a node that may be down. The default is remove.
    pub force_remove: Option<Vec<StepDefinition>>,
    /// Without join: steps that bring back a member whose data is lost. {via} accepts writes. The default only starts it.
    pub rejoin: Option<Vec<StepDefinition>>,
    /// Steps that make the node the leader, which is {via}.
    pub transfer: Option<Vec<StepDefinition>>,

    /// An upgraded member may serve nothing until all are upgraded.
    #[serde(default)]
    pub upgrade_waits: bool,
    /// A wiped node may try to join while it is still listed.
    #[serde(default)]
    pub rebuild: bool,
    /// Steps that restart the node as the only voter, after a majority was lost.
    pub recover: Option<Vec<StepDefinition>>,
    /// A command that prints the elements of the workload set which this node has, without a quorum.
    pub local_data: Option<String>,
    /// Steps that move the node to {new-address}. A start among them has that as {address}.
    pub readdress: Option<Vec<StepDefinition>>,
    /// Steps that give the node the name {new-name}. A start among them has that as {node}.
    pub rename: Option<Vec<StepDefinition>>,
    /// Steps that make {new-certificate} with {new-key} the cluster's certificate.
    pub rotate_certificate: Option<Vec<StepDefinition>>,
    /// A command that prints the cluster's certificate on this node, in PEM.
    pub certificate: Option<String>,

    /// Where membership is stored. The first must show a change soon after it was made.
    #[serde(default)]
    pub sources: Vec<ReaderDefinition>,
    /// The product's list of members, if it is never stale.
    pub list: Option<ReaderDefinition>,
    /// A command that prints the leader's name, address or id.
    pub leader: Option<String>,
    /// How long sources may differ after a change or a fault. The default is 30s.
    pub settle: Option<String>,
    /// Bounds on its service during faults. The defaults are {no-write: 19s, leader-changes: 2, cut-off-leader: 9s}.
    #[serde(default)]
    pub service_bounds: BTreeMap<String, String>,

    /// Log lines that only a broken program prints: a regular expression for each kind.
    #[serde(default)]
    pub crashes: BTreeMap<String, String>,
    /// The log line of a process that exits by design, as after its removal. A pattern for grep -E.
    pub expected_exit: Option<String>,
    /// The functions that a sweep tries, as a regular expression.
    pub crash_points: Option<String>,
    /// The program that does the operations of data workloads.
    pub client: Option<ClientProgram>,
    /// The consistency model that the product promises, such as snapshot-isolation or linearizable.
    pub model: Option<String>,
    /// Options by checker, such as {total-queue: {at_least_once: true}}.
    #[serde(default)]
    pub checker_options: crate::promise::CheckerOptions,
}

/// Fields mean the same as those of a file with one process.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
#[serde(rename = "Process")]
pub struct ProcessDefinition {
    /// As in kill/process=NAME.
    pub name: String,
    /// The nodes that run it, by their position in the lab: 1-3, 4- or 1,5. The default is all.
    pub nodes: Option<String>,
    pub program: String,
    pub start: String,
    pub stop: Option<String>,
    pub user: Option<String>,
    #[serde(default)]
    pub ports: Vec<u16>,
    #[serde(default)]
    pub logs: Vec<String>,
    #[serde(default)]
    pub config_once: BTreeMap<String, String>,
}

/// The released name of [`ProcessDefinition`].
pub use self::ProcessDefinition as Process;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    pub of: ListOf,
    /// Only those that run this process.
    pub process: Option<String>,
    /// An item, with {node}, {address} and {number}.
    pub each: String,
    /// Between two items. The default is a comma.
    pub separator: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ListOf {
    /// All nodes of the lab.
    Nodes,
    /// The members, with those that are forming the cluster or joining it.
    Members,
}

/// One of run, set, start and stop. Patterns are regular expressions over all that the command prints.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[serde(rename = "Step")]
pub struct StepDefinition {
    /// A shell command.
    pub run: Option<String>,
    /// Values for later steps and for start.
    pub set: BTreeMap<String, String>,
    /// Starts the server. With run, that command replaces the file's start for this once.
    pub start: bool,
    /// Stops the server; in a removal, for good.
    pub stop: bool,
    /// Starts or stops only this process. Any other step is done only for the nodes that run it.
    pub process: Option<String>,

    pub at: At,
    /// Values from the output: a pattern with one group for each.
    pub capture: BTreeMap<String, String>,
    /// Output that counts as success, whatever the exit code is.
    pub done: Option<String>,
    /// Output after which the command is repeated.
    pub retry: Option<String>,
    /// The command is repeated until its output matches.
    pub until: Option<String>,
    /// Output that proves that the command had no effect.
    pub refused: Option<String>,
    /// The command never changes whether the node is a member.
    pub harmless: bool,
    /// Limit for the step with its repetitions. The default is what is left for the operation.
    pub timeout: Option<String>,
}

/// The released name of [`StepDefinition`].
pub use self::StepDefinition as Step;

/// Where a command runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum At {
    /// On the node that it is about.
    #[default]
    Node,
    /// On the member that was asked for the change.
    Via,
    /// On the leader.
    Leader,
}

/// A command that prints members. Without json or pattern: a JSON array of objects with name, address, id and role.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[serde(rename = "Reader")]
pub struct ReaderDefinition {
    /// The kind of store. The default is raft.
    pub source: Option<SourceKind>,
    /// Distinguishes several stores of one kind.
    pub label: Option<String>,
    pub run: String,
    /// It is read on the nodes that run this process, and lists those. The default is the first.
    pub process: Option<String>,
    /// With leader, each node's reading is taken from the leader that it names.
    #[serde(default)]
    pub at: At,
    pub json: Option<JsonPaths>,
    /// Matches once for each member, with groups called name, address, id, role or fingerprint.
    pub pattern: Option<String>,
    /// The meaning of each text that is read as a role; "" stands for none.
    #[serde(default)]
    pub roles: BTreeMap<String, RoleWord>,
    /// Ids are printed in hexadecimal.
    #[serde(default)]
    pub hex_ids: bool,
    /// A pattern for output that says nothing about the members.
    pub no_answer: Option<String>,
    /// Read it in every tenth sample only.
    #[serde(default)]
    pub costly: bool,
}

/// The released name of [`ReaderDefinition`].
pub use self::ReaderDefinition as Reader;

/// Paths such as a.b.0: to the array of members, and within a member.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JsonPaths {
    pub members: String,
    pub name: Option<String>,
    pub address: Option<String>,
    pub id: Option<String>,
    pub role: Option<String>,
    pub fingerprint: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SourceKind {
    /// The configuration of the consensus protocol.
    Raft,
    /// A replicated table of members.
    Database,
    /// Certificates of members.
    Truststore,
    /// A copy that is refreshed from one of the others.
    Cache,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RoleWord {
    Voter,
    /// Receives the log, and does not vote.
    StandBy,
    /// Receives nothing.
    Spare,
    /// Not a full member yet.
    Pending,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientProgram {
    /// The command that starts it for the node {node} at {address}.
    pub run: String,
    /// The data workloads that it knows. With set, the workload membership also writes data.
    pub workloads: Vec<String>,
    #[serde(default)]
    pub at: ClientAt,
    /// Its reads return every write that was acknowledged before. A stale read of set or counter is then invalid, not a warning.
    #[serde(default, rename = "fresh-reads")]
    pub fresh_reads: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientAt {
    /// Where the harness runs, so that partitions between nodes do not cut it off.
    #[default]
    Controller,
    /// On the node of its worker.
    Node,
}
