//! A system's file as it is written. The comments become the descriptions in its JSON Schema, and so the manual's reference.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

#[macro_use]
mod released;

pub const IMAGE: &str = "image";
pub const PROCEDURES: &str = "procedures";
pub(super) const COLD_START: &str = "cold-start";
pub(super) const DIGESTS: &str = "digests";
pub(super) const SETTINGS: &str = "settings";

system_file! {
    /// The system's name in runs and signatures: up to 32 lower-case letters, digits and dashes.
    pub name: String,
    /// A few words for `--help` and reports.
    #[serde(default)]
    pub description: String,
    /// The Debian packages that the product and the file's commands need on a node. On machines over SSH, install them
    /// yourself.
    #[serde(default)]
    pub packages: Vec<String>,
    /// The Debian releases that have those packages. The first is the default. Without this field, all have them.
    #[serde(default)]
    pub suites: Vec<String>,
    /// The server's executable, as a path or a name in `PATH`. The harness reads its version and its functions. With
    /// `image`, the default is the program of the entry point.
    #[serde(default)]
    pub program: String,
    /// The server's TCP ports. The first is the one between members, on which nothing may listen after a kill.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Files and folders to copy to `{files}`. For `NAME.yaml`, they are in the folder `NAME` beside it. Text gets Unix
    /// line ends. At most 1 MiB of text, and 64 MiB of binary files.
    #[serde(default)]
    pub files: Vec<String>,
    /// Values for the commands, with their defaults. `--set NAME=VALUE` changes one for a run; a comma that is followed
    /// by `NAME=` is doubled in a value. For a product that embeds dqlite, the option `raft-folder`, a path within
    /// `{data}`, turns the checker `raft-rules` on.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// What exports, issues, summaries and uploads must not show: names of options and of captured values, names of
    /// variables in capitals, and paths as under `files`. Names such as `password` and `token` are secret without this.
    #[serde(default)]
    pub secrets: Vec<String>,
    /// Values that have one item for each node, by their names.
    #[serde(default)]
    pub lists: BTreeMap<String, List>,
    /// Files that are written to `{run}` before each start, as a map from name to text. Values are inserted without
    /// quotes.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    /// Files that are written to `{data}` only if they are not there, for a program that rewrites its own configuration.
    #[serde(default)]
    pub config_once: BTreeMap<String, String>,
    /// Data folders at fixed paths, for a program that cannot be told to use `{data}`. The harness deletes each, and
    /// replaces it by a link into `{data}`. A path needs three parts, like `/var/lib/mydb`. With `image`, each is a
    /// volume instead, at any path.
    #[serde(default)]
    pub data: Vec<String>,
    /// Log files to collect, besides the server's own output.
    #[serde(default)]
    pub logs: Vec<String>,

    /// The command that runs the server in the foreground. It is used again after each fault. With `image`, the default
    /// is `entry-point`.
    #[serde(default)]
    pub start: String,
    /// The account that runs `start`, and owns `{data}` and `{run}`. The default is root. Other commands run as root,
    /// except with `image`: there all run as this user, the default is the image's, and `USER:GROUP` and numbers work
    /// too.
    pub user: Option<String>,
    /// In place of `program`, `start`, `stop` and `config-once`: up to 16 processes. They start in this order, and stop
    /// in the reverse order. The first is the server.
    #[serde(default)]
    pub processes: Vec<ProcessDefinition>,
    /// A command that asks the process `{pid}` to end. It has 30 s. The default sends SIGTERM, or the image's
    /// `STOPSIGNAL`.
    pub stop: Option<String>,
    /// A command that removes state outside the data folders. A cluster that is restored from a copy does not get such
    /// state back.
    pub wipe: Option<String>,
    /// A command that exits with 0 only if the cluster accepts a write through this node.
    pub write: String,

    /// Steps that form the first cluster. Each is done on all initial members before the next. The default only starts
    /// them. Forming may take 60 s, and the longest `timeout` of its steps.
    pub form: Option<Vec<StepDefinition>>,
    /// In place of `form`: steps that make the first node a cluster, which the others then join one by one.
    pub bootstrap: Option<Vec<StepDefinition>>,
    /// Steps that add the node to the cluster of `{via}`. Without `join` and `remove`, the members are fixed.
    pub join: Option<Vec<StepDefinition>>,
    /// Steps that remove the node. The harness then kills its server.
    pub remove: Option<Vec<StepDefinition>>,
    /// Steps that remove a node that may be down. The default is `remove`.
    pub force_remove: Option<Vec<StepDefinition>>,
    /// With fixed members: steps that bring a member back after a wipe. `{via}` accepts writes. The default only starts
    /// it. `explore` and `system check` wipe a node only if the file has this field.
    pub rejoin: Option<Vec<StepDefinition>>,
    /// Steps that make the node the leader. `{via}` is the current leader. The fault `leader-transfer` needs them.
    pub transfer: Option<Vec<StepDefinition>>,

    /// If true, an upgraded member may serve nothing until all members are upgraded.
    #[serde(default)]
    pub upgrade_waits: bool,
    /// If true, a wiped node may try the steps of `join` while it is still listed, which is the procedure `rebuild`.
    #[serde(default)]
    pub rebuild: bool,
    /// Steps that restart the node as the only voter, after a majority was lost. The harness then removes the others by
    /// force.
    pub recover: Option<Vec<StepDefinition>>,
    /// A command that prints the elements of the workload `set` which this node has, without a quorum. Without it, a
    /// write that is missing after `recover` makes the run unknown.
    pub local_data: Option<String>,
    /// Steps that give the member `{id}` the address `{new-address}`. From their `start` on, that is `{address}`.
    pub readdress: Option<Vec<StepDefinition>>,
    /// Steps that give the member `{id}` the name `{new-name}`. From their `start` on, that is `{node}`.
    pub rename: Option<Vec<StepDefinition>>,
    /// Steps that install `{new-certificate}` and `{new-key}`, both in PEM, as the cluster's certificate.
    pub rotate_certificate: Option<Vec<StepDefinition>>,
    /// A command that prints the cluster's certificate on this node, in PEM.
    pub certificate: Option<String>,

    /// The places where the product stores its members. The first must show a change soon after it was made.
    #[serde(default)]
    pub sources: Vec<ReaderDefinition>,
    /// The product's own list of members. Give it only if that list is never stale, because its answers are checked like
    /// reads.
    pub list: Option<ReaderDefinition>,
    /// A command that prints the leader's name, address or id. The target `leader` needs it.
    pub leader: Option<String>,
    /// How long the sources may differ after a change or a fault. A run waits this long, twice. The default is `30s`.
    pub settle: Option<String>,
    /// Bounds on the service during faults. The defaults are `{no-write: 19s, leader-changes: 2, cut-off-leader: 9s}`. If only some voters hold a copy of the data, `replicas` says how many.
    #[serde(default)]
    pub service_bounds: BTreeMap<String, String>,

    /// Log lines that only a broken program prints, as a map from a name to a regular expression.
    #[serde(default)]
    pub crashes: BTreeMap<String, String>,
    /// A pattern for `grep -E` that matches what a process logs only when it exits by design, as after its removal.
    /// Otherwise any exit code but 0 is a crash.
    pub expected_exit: Option<String>,
    /// A regular expression for the functions that a sweep tries. Without it, a sweep needs `--match` or `--at files`.
    pub crash_points: Option<String>,
    /// The program that performs the operations of data workloads. Without it, no data is written.
    pub client: Option<ClientProgram>,
    /// The consistency model that the product promises, such as `snapshot-isolation` or `linearizable`.
    pub model: Option<String>,
    /// Options by checker, such as `{total-queue: {at_least_once: true}}`. `{wrong-requests: {refuses: [join-member]}}`
    /// names the wrong requests that the product must refuse, of `join-member`, `remove-stranger`,
    /// `force-remove-stranger` and `remove-last`. Each runs the steps of its change, up to the first `start` or `stop`.
    #[serde(default)]
    pub checker_options: crate::promise::CheckerOptions,

    further:

    /// The product's container image, in place of `packages`: a name in a registry, an archive from `docker save`, or an
    /// OCI folder. The file's commands then run in its root.
    pub image: Option<String>,
    /// Up to 64 procedures that only this product has, by their names for `--changes` and `--only`. A name is written
    /// like the system's, and cannot be that of one of the harness's operations, or of its procedures other than those
    /// about instances.
    #[serde(default)]
    pub procedures: BTreeMap<String, ProcedureDefinition>,
    /// Up to 16 values of `options` that a search tries besides the defaults, each with what the product promises then.
    #[serde(default)]
    pub settings: Vec<SettingDefinition>,
    /// Whether the product promises to survive a fault, as in `{lose-writes: false, "bitflip/file=*.log": true}`. Without
    /// `--nemesis`, a search leaves out those with `false`, and also tries those with `true`, on one member and alone.
    #[serde(default)]
    pub survives: BTreeMap<String, bool>,
    /// The size of the smallest cluster that a search forms. The default is 1.
    pub fewest_members: Option<usize>,
    /// Up to 16 values on which all members must agree at the end of a run, as a map from a name to a command. An example
    /// is a checksum of the member's own data. A command that fails or prints nothing makes the run unknown.
    #[serde(default)]
    pub digests: BTreeMap<String, String>,
    /// If true, the client's answers may carry a `revision`, which must never go back.
    #[serde(default)]
    pub revisions: bool,
    /// What an operator does after all members were down, if starting them is not enough.
    pub cold_start: Option<ColdStartDefinition>,
    /// The product's interface of HTTP and JSON. With it, the system offers the workload `api`.
    pub api: Option<crate::api::notes::ApiNotes>,
}

/// Its promises replace those of the file in every run whose options have these values, also by `--set`.
#[doc(hidden)]
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "Setting", rename_all = "kebab-case")]
#[non_exhaustive]
pub struct SettingDefinition {
    /// The value of each option that it changes.
    pub set: BTreeMap<String, String>,
    /// The consistency model that the product promises with these values.
    pub model: Option<String>,
    /// Further options by checker.
    #[serde(default)]
    pub checker_options: crate::promise::CheckerOptions,
    /// The faults that a search leaves out with these values, as in `{lose-writes: false}`.
    #[serde(default)]
    pub survives: BTreeMap<String, bool>,
}

/// No member is started until the faults of all are healed. Then the most advanced member takes the steps, and the others
/// start as usual.
#[doc(hidden)]
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "ColdStart")]
#[schemars(title = "Cold start")]
#[non_exhaustive]
pub struct ColdStartDefinition {
    /// A command that prints how far the data of a stopped member goes, as a whole number.
    pub position: String,
    /// The steps that start the member with the highest position.
    pub steps: Vec<StepDefinition>,
}

/// An action on one member, after which the members and the data are as before. It may be repeated after a failure.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "Procedure")]
#[non_exhaustive]
pub struct ProcedureDefinition {
    /// A few words for `--help`.
    #[serde(default)]
    pub description: String,
    /// The steps, on one member. `{via}` is another member.
    pub steps: Vec<StepDefinition>,
    /// How the product shows that the steps took effect.
    pub evidence: EvidenceDefinition,
    /// The workloads whose data it would change. A search does not run it beside those.
    #[serde(default, rename = "not-with")]
    pub not_with: Vec<String>,
}

/// A command that is repeated on the member for up to 10 s, until it shows the effect.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename = "Evidence")]
#[non_exhaustive]
pub struct EvidenceDefinition {
    /// The command, with the values that the steps have captured. It must exit with 0, whether or not it finds the
    /// effect.
    pub run: String,
    /// A pattern that its output matches only if the effect is there.
    pub shows: String,
}

impl FurtherFields {
    /// The steps of each procedure and of the cold start, as [`SystemFile::operations`] has the others.
    pub(crate) fn operations(&self) -> impl Iterator<Item = (&'static str, &[StepDefinition])> {
        let all = self.procedures.values();
        let cold_start = self.cold_start.iter().map(|it| (COLD_START, &it.steps[..]));
        all.map(|procedure| (PROCEDURES, &procedure.steps[..]))
            .chain(cold_start)
    }
}

/// One of several processes on a node. They share `{data}` and `{run}`.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
#[serde(rename = "Process")]
pub struct ProcessDefinition {
    /// Its name, as in `kill/process=NAME`.
    pub name: String,
    /// The nodes that run it, by their positions in the lab: `1-3`, `4-` or `1,5`. The default is all. In a file with
    /// `join`, every node must run the server.
    pub nodes: Option<String>,
    /// Its executable. If an earlier process has the same, this one runs a copy, which needs mount namespaces on the
    /// node.
    pub program: String,
    /// The command that runs it in the foreground.
    pub start: String,
    /// A command that asks the process `{pid}` to end.
    pub stop: Option<String>,
    /// The account that runs it.
    pub user: Option<String>,
    /// Its TCP ports.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Its log files, besides its output.
    #[serde(default)]
    pub logs: Vec<String>,
    /// Files that are written to `{data}` only if they are not there.
    #[serde(default)]
    pub config_once: BTreeMap<String, String>,
}

/// The released name of [`ProcessDefinition`].
pub use self::ProcessDefinition as Process;

/// A value with one item for each node, such as `10.83.0.11:7000,10.83.0.12:7000`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The nodes that it has an item for.
    pub of: ListOf,
    /// Lists only the nodes that run this process.
    pub process: Option<String>,
    /// The text of an item, with `{node}`, `{address}` and `{number}`.
    pub each: String,
    /// The text between two items. The default is a comma.
    pub separator: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Nodes of a list")]
pub enum ListOf {
    /// All nodes of the lab.
    Nodes,
    /// The members, with those that are forming the cluster or joining it. Only steps and `start` can use such a list.
    Members,
}

/// One of `run`, `set`, `start` and `stop`. A pattern is a regular expression over all that the command prints, in which
/// `^` and `$` match at each line. A join or removal is `ok` if all steps succeed, and the member `{via}` shows the
/// change before and after a `write`. It is `fail` if each command that ran was `harmless` or `refused`, and otherwise
/// `info`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[serde(rename = "Step")]
pub struct StepDefinition {
    /// Runs this shell command.
    pub run: Option<String>,
    /// Defines values for later steps, and for later commands about a node that was started with them. `client.run` does
    /// not get them.
    pub set: BTreeMap<String, String>,
    /// Starts the server. With `run`, that command replaces the file's `start` for this once.
    pub start: bool,
    /// Stops the server. Only removals and procedures may do that, and a procedure must start it again.
    pub stop: bool,
    /// Starts or stops only this process. Any other step is done only for the nodes that run it.
    pub process: Option<String>,

    /// Where the command runs. The default is `node`.
    pub at: At,
    /// Values to take from the output, as a map from a name to a pattern with one group.
    pub capture: BTreeMap<String, String>,
    /// Output that counts as success, whatever the exit code is, such as "already a member".
    pub done: Option<String>,
    /// The command is repeated while its output matches.
    pub retry: Option<String>,
    /// The command is repeated until its output matches.
    pub until: Option<String>,
    /// Output which proves that the failed command had no effect.
    pub refused: Option<String>,
    /// If true, the command never changes who is a member, so its failure leaves no doubt. An example is a request for a
    /// token.
    pub harmless: bool,
    /// The limit for the step with its repetitions. The default is the operation's deadline.
    pub timeout: Option<String>,
}

/// The released name of [`StepDefinition`].
pub use self::StepDefinition as Step;

/// Where a command runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Place of a command")]
pub enum At {
    /// On the node that the command is about.
    #[default]
    Node,
    /// On the member that was asked for the change.
    Via,
    /// On the leader.
    Leader,
}

/// A command that prints up to 1,000 members. Without `json` or `pattern`, the output is a JSON array of objects with the
/// keys `name`, `address`, `id`, `role` or `fingerprint`. Each member needs a name or an address, or an id that another
/// reading has shown beside one.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[serde(rename = "Reader")]
pub struct ReaderDefinition {
    /// The kind of place. The default is `raft`.
    pub source: Option<SourceKind>,
    /// A word that distinguishes several sources of one kind.
    pub label: Option<String>,
    /// The command. If it fails, or its output cannot be parsed, the source counts as not read, and never as empty. Let
    /// it fail while a starting server still replays its log.
    pub run: String,
    /// The command runs on the nodes that run this process, and those are the members. The default is the server.
    pub process: Option<String>,
    /// With `leader`, the command for each node runs on the leader that this node names.
    #[serde(default)]
    pub at: At,
    /// For output in JSON: where the members are.
    pub json: Option<JsonPaths>,
    /// For other output: a regular expression that matches once for each member, with groups named `name`, `address`,
    /// `id`, `role` or `fingerprint`.
    pub pattern: Option<String>,
    /// The meaning of each of the product's words for a role. `{"": voter}` makes every member a voter. Without this, the
    /// invariants about roles do not apply.
    #[serde(default)]
    pub roles: BTreeMap<String, RoleWord>,
    /// If true, the ids in the output are hexadecimal.
    #[serde(default)]
    pub hex_ids: bool,
    /// A pattern for output that says nothing about the members, such as "no leader".
    pub no_answer: Option<String>,
    /// If true, the command runs only at every tenth reading of the sources.
    #[serde(default)]
    pub costly: bool,
}

/// The released name of [`ReaderDefinition`].
pub use self::ReaderDefinition as Reader;

/// A path has the form `a.b.0`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(title = "Paths into JSON")]
pub struct JsonPaths {
    /// The path to the array of members.
    pub members: String,
    /// The path to the name, within one member.
    pub name: Option<String>,
    /// The path to its address.
    pub address: Option<String>,
    /// The path to its id.
    pub id: Option<String>,
    /// The path to its role.
    pub role: Option<String>,
    /// The path to the fingerprint of its certificate.
    pub fingerprint: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Kind of source")]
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
#[schemars(title = "Role")]
pub enum RoleWord {
    /// Receives the log, and votes.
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
#[schemars(title = "Client")]
pub struct ClientProgram {
    /// The command that starts a client for the node `{node}` at `{address}`.
    pub run: String,
    /// The data workloads that it can perform. The workload `membership` uses one of them for its data.
    pub workloads: Vec<String>,
    /// Where it runs. The default is `controller`.
    #[serde(default)]
    pub at: ClientAt,
    /// If true, a read returns every write that was acknowledged before. A stale read of `set` or `counter` is then
    /// invalid, and not a warning.
    #[serde(default, rename = "fresh-reads")]
    pub fresh_reads: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(title = "Place of a client")]
pub enum ClientAt {
    /// On the machine of the harness, as the user who called `sudo`, so that partitions between nodes do not cut it off.
    /// `-v` shows its standard error.
    #[default]
    Controller,
    /// On the node that it talks to, so its interpreter must be among `packages`. Its standard error goes to
    /// `/srv/harness/NAME/client.log`.
    Node,
}
