//! Joins and removes of members as operations, lists between them, and a light data workload beside them.
//!
//! The last node of the lab is the **canary**: it is untouched until the final phase joins and removes it.
//! The first `initial` nodes form the cluster, and the others stand by to join. During the load:
//! - [`changes`] joins nodes, removes members, and handles failures as an operator would;
//! - [`procedures`] adds upgrades, recoveries and the like, if `--changes` names them;
//! - one thread periodically requests the product's own member list;
//! - the other threads do the operations of [`set`], or of another [`data`] workload: rows that must survive all of this.
//!
//! Once all is healed and settled, [`probes`] tries the canary, every member in doubt and every removed node.
//! [`roster`] derives the certain members and those in doubt from the recorded events.

use std::{collections::BTreeSet, fmt, str::FromStr, sync::Arc, time::Duration};

use harness_checkers::{descriptor::operations_of_the_harness, membership::INVARIANTS};
use harness_config::options::{OptionError, OptionSpec, Type, Values};
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, repeat, reserve},
    length,
    membership::{DATA_WRITE, FailBy, JOIN, LIST, REMOVE, procedure::Procedure},
    meta::record::{MembershipSettings, keys},
    operation::OperationKind,
};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::{
    Checkers, Load, Workload, WorkloadDescriptor,
    set::{self, Set},
};
use crate::{
    procedures::{self as known_procedures, ProcedureDescriptor, named},
    sql::SqlWorkload,
};

pub mod changes;
pub mod data;
mod named_change;
pub mod probes;
pub mod procedures;
pub mod roster;
mod single;

pub use named_change::{ChangeName, NamedChange};
pub use single::{FORM, RETRY_FORM, SingleChange, SingleKind};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "membership",
    description: "joins and removes of members, beside a light set workload",
    options: OPTIONS,
    operations: &[JOIN, REMOVE, LIST, DATA_WRITE, "read"],
    // Enough to detect lost writes without stressing the system.
    also_on: &[],
    rate: 10.0,
    configure,
    checkers: |meta, stale_reads| {
        let settings = MembershipSettings::of(meta);
        let name = settings.data_workload.as_deref();
        let data = super::named(name.unwrap_or(set::DESCRIPTOR.name)).ok();
        let data = data.filter(|data| data.name != DESCRIPTOR.name && !settings.is_without_data);
        let mut of_data = data.map_or_else(Vec::new, |data| (data.checkers)(meta, stale_reads));
        // Some of its models have a remove or a list, so it does not leave them out by itself.
        for (_, options) in of_data
            .iter_mut()
            .filter(|(name, _)| *name == "linearizable")
        {
            options["ignore"] = json!(operations_of_the_harness());
        }
        [invariants(), of_data].concat()
    },
};

/// The key under which a run's record stores [`MembershipSettings::is_without_data`].
pub const WITHOUT_DATA: &str = keys::WITHOUT_DATA;

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        data::OPTION,
        Type::Text("NAME"),
        "The workload that runs beside the joins and removes, with its options and checkers [default: set, else queue or counter]",
    ),
    OptionSpec::new(
        "initial",
        Type::Count("N"),
        "Number of initial members; other nodes stand by to join, and the last one is the canary, kept for the end [default: 3]",
    ),
    OptionSpec::new(
        "parallel-join",
        Type::Count("N"),
        "Number of joins that start together, once all have their tokens [default: 1]",
    ),
    OptionSpec::new(
        "floor",
        Type::Count("N"),
        "Minimum number of members that removes leave [default: the initial members, at most 3]",
    ),
    OptionSpec::new(
        "changes",
        Type::List,
        "Changes allowed besides plain joins and removes: a comma list of remove-leader, remove-dead (by force, \
         once refused), retry-failed, rejoin, join-while-down, force (also running members), concurrent (several at once), or none; \
         and the procedures that run --help lists, also those of the system's file, or upgrade-all (at once) \
         [default: all but force and the procedures]",
    ),
    OptionSpec::new(
        "upgrade-to",
        Type::List,
        "Upgrade the members to this suite, version or own build; with a comma list, to one after the other",
    ),
    OptionSpec::new(
        "upgrade-command",
        Type::Text("COMMAND"),
        "Upgrade with this shell command on each node, as machines over SSH need",
    ),
    OptionSpec::new(
        "fail-by",
        Type::Text("HOW"),
        "Make the first join fail, so that the system reverts it; a system offers some of name-clash, unreachable-member, refused-address, unwritable-certificate, port-taken, schema-error, pre-init-hook, pre-join-hook and post-join-hook",
    ),
    OptionSpec::new(
        "only",
        Type::Text("CHANGE"),
        "Make one change in place of the load: join, failed-join, remove, form, restart, or a procedure. join:NODE takes the token from that member, and restart:NODE restarts that member",
    ),
    OptionSpec::new(
        "change-timeout",
        Type::Text("TIME"),
        "Deadline of each join, remove and procedure [default: 60s]",
    ),
    OptionSpec::new(
        "change-interval",
        Type::Text("TIME"),
        "Mean time between the starts of two joins or removes [default: 2s]",
    ),
    OptionSpec::new(
        "sample-interval",
        Type::Text("TIME"),
        "How often the sources of membership are read; costly ones every tenth time [default: 1s, or longer, depending on the system and the number of nodes]",
    ),
];

fn configure(values: &mut Values) -> Result<Arc<dyn Workload>, OptionError> {
    let usual_changes = AllowedChange::USUAL.map(|change| change.to_string());
    values.set_default("changes", usual_changes.join(","));
    values.set_default("parallel-join", 1);
    let change_timeout = match values.switch(crate::holdings::OPTION.name) {
        true => CHANGE_TIMEOUT_WITH_HOLDINGS,
        false => CHANGE_TIMEOUT,
    };
    values.set_default("change-timeout", length::write(change_timeout));
    values.set_default("change-interval", length::write(CHANGE_INTERVAL));
    let names = values
        .text("upgrade-to")
        .or(values.text("upgrade-command").map(|_| NEW_RELEASE));
    let names = names.unwrap_or_default().split(',').map(str::trim);
    let changes = MembershipParameters {
        upgrade_to: names
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
            .collect(),
        initial: values.positive_count("initial")?,
        floor: values.positive_count("floor")?,
        parallel_join: values.positive_count("parallel-join")?.unwrap_or_default(),
        changes: AllowedChange::parse_list(values.text("changes").unwrap_or_default())
            .map_err(|error| OptionError::new("changes", error))?,
        change_timeout: values.time("change-timeout")?.unwrap_or_default(),
        change_interval: values.time("change-interval")?.unwrap_or_default(),
        // The caller has checked that the system offers it.
        fail_by: values.text("fail-by").and_then(FailBy::from_word),
        only: values.parse("only")?,
    };
    let Some(name) = values.text(data::OPTION) else {
        return Ok(Arc::new(changes));
    };
    let data = super::named(name)?;
    if changes.only.is_some() || data.name == DESCRIPTOR.name {
        return Err(OptionError::new(
            data::OPTION,
            "needs a workload with data, such as bank, and does not go with --only; leave it out",
        ));
    }
    values.set_defaults(data.options);
    let data = (data.configure)(values)?;
    Ok(Arc::new(data::WithData { changes, data }))
}

fn without_threads(load: &Load, reserved: usize) -> Load {
    Load {
        concurrency: load.concurrency.saturating_sub(reserved),
        ..load.clone()
    }
}

/// Whether a word is the name of an operation, or a value of `--changes`.
pub fn has_meaning(word: &str) -> bool {
    // A program may be older than the holdings or than a file's procedures, so it may use their words.
    if named(word).is_some_and(|known| known.needs_holdings() || known.is_own()) {
        return false;
    }
    let mut workloads = super::WORKLOADS.all().iter();
    workloads.any(|workload| {
        workload.operations.contains(&word) && !workload.shares_names_of_operations()
    }) || operations_of_the_harness().contains(&word)
        || AllowedChange::parse_list(word).is_ok()
}

fn lists(load: &Load) -> BoxGenerator {
    repeat(OpSpec::new(LIST, ()))
        .stagger(LIST_INTERVAL, load.seed.stream("workload/list"))
        .boxed()
}

fn invariants() -> Checkers {
    INVARIANTS
        .iter()
        .map(|invariant| (invariant.name, Value::Null))
        .collect()
}

/// The name of the release that `--upgrade-command` installs, unless it is given.
const NEW_RELEASE: &str = "new";
/// The default number of initial members, if the lab has enough nodes.
pub const INITIAL: usize = 3;
/// The default timeout of a join or remove.
pub const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// A plain removal then includes an evacuation, which takes some seconds for each instance.
const CHANGE_TIMEOUT_WITH_HOLDINGS: Duration = Duration::from_secs(180);
/// The default mean interval between changes.
pub const CHANGE_INTERVAL: Duration = Duration::from_secs(2);
/// The mean interval between `list` operations.
const LIST_INTERVAL: Duration = Duration::from_secs(2);
/// Threads besides those that join: one that removes, one that lists, one for data.
const THREADS_BESIDE_JOINS: usize = 3;
/// One member may be the subject of a change, and another receives the request.
pub const SINGLE_CHANGE_MEMBERS_MIN: usize = 2;

/// A change that the load may make besides joining new nodes and removing running members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AllowedChange {
    /// Remove the leader.
    RemoveLeader,
    /// Force the removal of a member whose ordinary remove was refused, as happens for a dead one.
    RemoveDead,
    /// Force the removal of nodes in doubt, and retry failed joins.
    RetryFailed,
    /// Join a node again that was removed.
    Rejoin,
    /// Join while a member does not run.
    JoinWhileDown,
    /// Occasionally force the removal of a running member.
    Force,
    /// Start a change while a change of another member is in flight.
    Concurrent,
    /// Upgrade all nodes at once.
    UpgradeAll,
    Procedure(Procedure),
    /// A procedure that the released [`Procedure`] does not name.
    Added(&'static str),
}

impl AllowedChange {
    /// All, by the names in `--changes`.
    pub fn all() -> impl Iterator<Item = (Self, &'static str)> {
        let procedures = known_procedures::all().map(|known| {
            let released = Procedure::from_word(known.name).map(Self::Procedure);
            (released.unwrap_or(Self::Added(known.name)), known.name)
        });
        Self::PLAIN
            .into_iter()
            .chain(procedures)
            .chain([(Self::UpgradeAll, "upgrade-all")])
    }

    /// Those that are no procedures.
    pub const PLAIN: [(Self, &'static str); 7] = [
        (Self::RemoveLeader, "remove-leader"),
        (Self::RemoveDead, "remove-dead"),
        (Self::RetryFailed, "retry-failed"),
        (Self::Rejoin, "rejoin"),
        (Self::JoinWhileDown, "join-while-down"),
        (Self::Force, "force"),
        (Self::Concurrent, "concurrent"),
    ];

    /// The default: an operator's routine changes. It excludes `force`, which products intend only for dead
    /// members.
    pub const USUAL: [Self; 6] = [
        Self::RemoveLeader,
        Self::RemoveDead,
        Self::RetryFailed,
        Self::Rejoin,
        Self::JoinWhileDown,
        Self::Concurrent,
    ];

    /// A comma list of names; `none` for nothing.
    /// Fails if a name is unknown, or `none` is part of a list.
    pub fn parse_list(text: &str) -> Result<BTreeSet<Self>, String> {
        if text.trim() == "none" {
            return Ok(BTreeSet::new());
        }
        let words = || text.split(',').map(str::trim);
        if words().any(|word| word == "none") {
            return Err(format!(
                "none stands alone, not in a list such as {text:?}; leave it out there"
            ));
        }
        words().map(str::parse).collect()
    }
}

impl fmt::Display for AllowedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = Self::all().find(|(change, _)| change == self);
        f.write_str(named.map_or("", |(_, name)| name))
    }
}

impl FromStr for AllowedChange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::all().find(|(_, name)| *name == text);
        found.map(|(change, _)| change).ok_or_else(|| {
            let names: Vec<&str> = Self::all().map(|(_, name)| name).collect();
            if text.parse::<NamedChange>().is_ok() {
                return format!(
                    "{text} is one change, and this list says what the load may do besides plain joins and removes; write --only {text}, or some of {}",
                    names.join(", ")
                );
            }
            format!(
                "there is no change {text:?}; there are {}, or none",
                names.join(", ")
            )
        })
    }
}

impl Serialize for AllowedChange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MembershipParameters {
    /// The number of initial members. Defaults to [`INITIAL`], or fewer in a small lab.
    pub initial: Option<usize>,
    /// The minimum number of members. Defaults to the initial number, at most [`INITIAL`].
    pub floor: Option<usize>,
    /// The number of joins that start together.
    pub parallel_join: usize,
    pub changes: BTreeSet<AllowedChange>,
    /// How long a join or a remove may take.
    #[serde(rename = "change_timeout_ms", serialize_with = "as_ms")]
    pub change_timeout: Duration,
    /// The mean interval between changes.
    #[serde(rename = "change_interval_ms", serialize_with = "as_ms")]
    pub change_interval: Duration,
    /// How to make the load's first join fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fail_by: Option<FailBy>,
    /// The names of the releases to upgrade to, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upgrade_to: Vec<String>,
    /// Replaces the whole load. No node is then reserved as the canary.
    #[serde(skip)]
    pub only: Option<SingleChange>,
}

fn as_ms<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(length::ms(*time))
}

impl Default for MembershipParameters {
    fn default() -> Self {
        Self {
            initial: None,
            floor: None,
            parallel_join: 1,
            changes: AllowedChange::USUAL.into_iter().collect(),
            change_timeout: CHANGE_TIMEOUT,
            change_interval: CHANGE_INTERVAL,
            fail_by: None,
            upgrade_to: Vec::new(),
            only: None,
        }
    }
}

/// The nodes' initial assignment: members, nodes that stand by, and the canary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAssignment {
    pub initial: Vec<Arc<str>>,
    /// Nodes that stand by, without the canary.
    pub standing_by: Vec<Arc<str>>,
    pub canary: Arc<str>,
    /// The minimum number of members.
    pub floor: usize,
}

impl MembershipParameters {
    /// As [`Self::assignment_of`], with the error as its message.
    pub fn assign_nodes(&self, nodes: &[Arc<str>]) -> Result<NodeAssignment, String> {
        self.assignment_of(nodes).map_err(|error| error.to_string())
    }

    /// Divides the nodes into members, nodes that stand by, and the canary.
    /// Fails if an option does not fit the number of nodes. If there are too few, the error is about `nodes`.
    pub fn assignment_of(&self, nodes: &[Arc<str>]) -> Result<NodeAssignment, OptionError> {
        let count = nodes.len();
        let [others @ .., canary] = nodes else {
            return Err(OptionError::new("nodes", "there are none"));
        };
        if let Some(only) = &self.only {
            let forms = only.kind == SingleKind::Form;
            let initial = self
                .initial
                .unwrap_or(if forms { 1 } else { count - only.joiners() });
            if forms && initial != 1 {
                return Err(OptionError::new(
                    "initial",
                    "form makes a cluster of one; leave it out",
                ));
            }
            if !forms && initial < SINGLE_CHANGE_MEMBERS_MIN {
                return Err(OptionError::new(
                    "initial",
                    format!(
                        "a single change needs at least {SINGLE_CHANGE_MEMBERS_MIN} members, and there are {initial}"
                    ),
                ));
            }
            let needed = initial.saturating_add(only.joiners());
            if needed > count {
                return Err(OptionError::new(
                    "nodes",
                    format!("{needed} are needed, and there are {count}"),
                ));
            }
            let (initial, standing_by) = nodes.split_at(initial);
            let is_member = |name: &&String| initial.iter().any(|member| **member == ***name);
            if let Some(issuer) = only.issuer.as_ref().filter(|name| !is_member(name)) {
                return Err(OptionError::new(
                    "only",
                    format!(
                        "{issuer:?} is no initial member; there are {}",
                        initial.join(", ")
                    ),
                ));
            }
            return Ok(NodeAssignment {
                initial: initial.to_vec(),
                standing_by: standing_by.to_vec(),
                canary: Arc::clone(canary),
                floor: 1,
            });
        }
        if others.len() < 2 {
            return Err(OptionError::new(
                "nodes",
                format!(
                    "the membership workload needs at least 3 (a member, a joiner, the canary), and there are {count}"
                ),
            ));
        }
        let initial = self.initial.unwrap_or(INITIAL.min(others.len() - 1));
        if !(1..=others.len()).contains(&initial) {
            return Err(OptionError::new(
                "initial",
                format!(
                    "{initial} of {count} nodes cannot be initial members; it must be 1 to {} (the last node is the canary)",
                    others.len()
                ),
            ));
        }
        let floor = self.floor.unwrap_or(initial.min(INITIAL));
        if !(1..=others.len()).contains(&floor) {
            return Err(OptionError::new(
                "floor",
                format!(
                    "{floor} members of {count} nodes cannot be kept; it must be 1 to {}",
                    others.len()
                ),
            ));
        }
        // A run with nothing to join or remove is valid: it injects faults into a fixed membership.
        let most = (others.len() - floor.min(initial)).max(1);
        if !(1..=most).contains(&self.parallel_join) {
            return Err(OptionError::new(
                "parallel-join",
                format!(
                    "{} nodes can never be out at once; with {count} nodes and a floor of {floor} it must be 1 to {most}",
                    self.parallel_join
                ),
            ));
        }
        let (initial, standing_by) = others.split_at(initial);
        Ok(NodeAssignment {
            initial: initial.to_vec(),
            standing_by: standing_by.to_vec(),
            canary: Arc::clone(canary),
            floor,
        })
    }

    /// Lists and data operations, for a scenario whose steps make the joins and removes.
    pub fn load_without_changes(&self, load: &Load) -> BoxGenerator {
        self.lists_beside(&Set, load)
    }

    /// The same with another data workload.
    pub fn lists_beside(&self, data: &dyn Workload, load: &Load) -> BoxGenerator {
        reserve([(1, lists(load))], data.load(&without_threads(load, 1)))
            .time_limit(load.time_limit)
            .boxed()
    }

    fn changes_beside(&self, data: &dyn Workload, load: &Load) -> BoxGenerator {
        let data = data.load(&without_threads(load, self.clients_needed() - 1));
        let Ok(assignment) = self.assign_nodes(&load.names) else {
            // The run's setup has already rejected these parameters.
            return data;
        };
        if let Some(only) = &self.only {
            let operation = only.operation(&load.names, assignment.initial.len(), self);
            return operation.once().boxed();
        }
        let changes = changes::ChangeGenerator::new(self, &assignment, load.seed);
        let changes = match self.planned().next() {
            None => changes.boxed(),
            Some(_) => procedures::WithProcedures::new(changes, self, load).boxed(),
        };
        reserve([(self.parallel_join + 1, changes), (1, lists(load))], data)
            .time_limit(load.time_limit)
            .boxed()
    }

    /// The fewest clients that this needs.
    pub fn clients_needed(&self) -> usize {
        match self.only {
            Some(_) => 1,
            None => self.parallel_join + THREADS_BESIDE_JOINS,
        }
    }

    /// The procedures that its own load does.
    pub fn planned(&self) -> impl Iterator<Item = &'static ProcedureDescriptor> {
        let upgrades = !self.upgrade_to.is_empty() || self.allows(AllowedChange::UpgradeAll);
        let is_done = move |(change, name): &(AllowedChange, &str)| match &self.only {
            Some(only) => only.f() == *name,
            None => self.allows(*change) || (upgrades && *name == Procedure::Upgrade.as_str()),
        };
        AllowedChange::all()
            .filter(is_done)
            .filter_map(|(_, name)| named(name))
    }

    /// Those of them that [`Procedure`] names.
    pub fn procedures(&self) -> BTreeSet<Procedure> {
        let names = self.planned().map(|planned| planned.name);
        names.filter_map(Procedure::from_word).collect()
    }

    pub fn allows(&self, change: AllowedChange) -> bool {
        self.changes.contains(&change)
    }
}

impl Workload for MembershipParameters {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn parameters(&self) -> Value {
        json!(self)
    }

    fn options(&self) -> Value {
        MembershipSettings::options_with(|settings| {
            settings.parallel_join = Some(self.parallel_join);
            settings.changes = Some(self.changes.iter().map(ToString::to_string).collect());
            settings.only = self.only.as_ref().map(|only| only.f().to_owned());
            let planned = self.planned().map(|planned| planned.name.to_owned());
            settings.procedures = planned.collect();
        })
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        Set.operation_kinds()
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        self.changes_beside(&Set, load)
    }

    fn reads_of_all(&self, keys: &[i64]) -> Vec<OpSpec> {
        Set.reads_of_all(keys)
    }

    fn membership(&self) -> Option<&Self> {
        Some(self)
    }

    fn sql(&self) -> Option<&dyn SqlWorkload> {
        Some(&Set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(count: usize) -> Vec<Arc<str>> {
        (1..=count).map(|n| Arc::from(format!("n{n}"))).collect()
    }

    #[test]
    fn nodes_are_assigned_by_lab_size() {
        for (nodes, given, floor, initial, standing_by, kept) in [
            (5, None, None, 3, 1, 3),
            (7, Some(3), None, 3, 3, 3),
            (12, Some(5), None, 5, 6, 3),
            (3, None, None, 1, 1, 1),
            (5, Some(4), None, 4, 0, 3),
            (4, None, Some(1), 2, 1, 1),
            // No node can join or be removed.
            (5, Some(4), Some(4), 4, 0, 4),
        ] {
            let parameters = MembershipParameters {
                initial: given,
                floor,
                ..MembershipParameters::default()
            };
            let assignment = parameters.assign_nodes(&names(nodes)).unwrap();
            assert_eq!(assignment.initial.len(), initial, "{nodes} nodes");
            assert_eq!(assignment.standing_by.len(), standing_by, "{nodes} nodes");
            assert_eq!(&*assignment.canary, format!("n{nodes}"));
            assert_eq!(assignment.floor, kept, "{nodes} nodes");
        }
    }

    #[test]
    fn assignment_errors_name_the_option() {
        for (nodes, initial, floor, parallel_join, option) in [
            (2, None, None, 1, "nodes"),
            (5, Some(5), None, 1, "initial"),
            (5, Some(0), None, 1, "initial"),
            (5, None, Some(0), 1, "floor"),
            (5, None, Some(5), 1, "floor"),
            (5, None, None, 2, "parallel-join"),
            (5, None, None, 0, "parallel-join"),
        ] {
            let parameters = MembershipParameters {
                initial,
                floor,
                parallel_join,
                ..MembershipParameters::default()
            };
            let message = parameters.assign_nodes(&names(nodes)).unwrap_err();
            assert!(message.starts_with(option), "{message}");
        }
    }

    #[test]
    fn changes_are_read_by_name() {
        assert_eq!(AllowedChange::parse_list("none").unwrap(), BTreeSet::new());
        let two = AllowedChange::parse_list("force, rejoin").unwrap();
        assert_eq!(
            two,
            BTreeSet::from([AllowedChange::Rejoin, AllowedChange::Force])
        );
        assert!(
            AllowedChange::parse_list("forec")
                .unwrap_err()
                .contains("forec")
        );
        for (change, name) in AllowedChange::all() {
            assert_eq!(change.to_string(), name);
            assert_eq!(name.parse(), Ok(change));
        }
    }
}
