//! The settings in a run's record: what was decided for the run, as opposed to what it measured.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Number, Value};

use super::{
    entries::{self, part_of_record, stored_struct},
    keys,
    requests::{FailureDomains, RequestRules},
};
use crate::{meta::Meta, operation::OperationKind, view::Source};

const INITIAL_MEMBERS: &str = "initial_members";

stored_struct! {
    /// What a run of any workload is judged by.
    pub struct RunSettings {
        /// How soon after the last heal every node must serve again.
        pub recovery_timeout_ms: Option<u64> = "recovery_timeout_ms",
        /// The nodes that must run at the end. `None` if the membership changes: the history then shows them.
        pub live_nodes: Option<Vec<String>> = "live_nodes",
        /// Whether the final reads must show every acknowledged write. Older runs did not read enough for that.
        pub checks_lost_writes: bool = keys::LOST_WRITES,
        /// `None` if the service during faults is not judged.
        pub service_bounds: Option<RecordedBounds> = "service",
        /// `None` if the outcomes of requests are not judged, as in the runs of earlier releases.
        pub request_rules: Option<RequestRules> = "request_rules",
        /// `None` if neither a model nor options of checkers were stated.
        pub promise: Option<RecordedPromise> = "promise",
        /// Whether the system promises that a read shows every earlier write. `None` if it does not say.
        pub has_fresh_reads: Option<bool> = keys::FRESH_READS,
        /// The one start that takes the place of a data workload's load: `--only`.
        pub single_start: Option<RecordedStart> = keys::SINGLE_START,
        /// The kinds of operations that need not succeed even once.
        pub may_fail: Vec<String> = keys::MAY_FAIL,
        /// What its workload and its procedures say about their operations. Runs of earlier releases have none.
        pub operation_kinds: Vec<OperationKind> = "operation_kinds",
        /// Whether the clients send the SQL of a built-in workload, which no correct server finds fault with.
        pub checks_sql_errors: bool = "sql_errors",
        /// Whether a sanitizer's report has its function in its signature. The signatures of older runs keep their ids.
        pub splits_sanitizer_reports: bool = "sanitizer_frames",
        /// Whether an upgrade installs the build that the nodes already run, as in a try on the base of a comparison.
        pub upgrades_to_same_build: bool = "upgrade_to_same_build",
    }
}
part_of_record!(RunSettings);

stored_struct! {
    /// The parameters of the built-in data workloads that their checkers need.
    pub struct DataSettings {
        /// The sum of a bank's balances.
        pub total: Option<i64> = "total",
        /// The accounts of a bank.
        pub accounts: Option<Vec<Account>> = "accounts",
        /// Whether a balance may be below zero.
        pub allow_negative: Option<bool> = "allow_negative",
        /// How the reads of a register are answered.
        pub reads: Option<ReadMode> = "reads",
    }
}
part_of_record!(DataSettings);

stored_struct! {
    /// The parameters and timers of a run with joins and removes. Other runs have only the defaults.
    pub struct MembershipSettings {
        /// The members at time 0 of the history.
        pub initial_members: Option<Vec<String>> = INITIAL_MEMBERS,
        /// The node that stays outside until the end of the run joins and removes it.
        pub canary: Option<String> = "canary",
        /// The load keeps at least this many members.
        pub floor: Option<usize> = "floor",
        /// How many nodes may join at once.
        pub parallel_join: Option<usize> = "parallel_join",
        /// The names that `--changes` allowed.
        pub changes: Option<Vec<String>> = "changes",
        /// The `f` of the one change that takes the place of the load: `--only`.
        pub only: Option<String> = "only",
        /// The names of the procedures that the run was to do.
        pub procedures: Vec<String> = keys::PROCEDURES,
        /// The workload beside the changes, if `--data-workload` named one.
        pub data_workload: Option<String> = "data_workload",
        /// Whether no data workload ran, because the system has no clients.
        pub is_without_data: bool = keys::WITHOUT_DATA,
        /// Where the system stores its membership. `None` if the run samples no source.
        pub sources: Option<Vec<Source>> = "sources",
        /// How long after the last disturbance the sources may still differ.
        pub settle_ms: Option<u64> = "settle_ms",
        /// With it, the sources can be judged before the settle time is over.
        pub rest: Option<RestRule> = "rest",
        /// The voters that the system keeps if it has that many members.
        pub max_voters: Option<usize> = "max_voters",
        /// `None` if the nodes have no failure domains.
        pub failure_domains: Option<FailureDomains> = "failure_domains",
        /// Sentences for the report, about what hinders changes throughout the run, such as a slow hook.
        pub standing_obstacles: Vec<String> = "standing_obstacles",
    }
}
part_of_record!(MembershipSettings);

impl MembershipSettings {
    /// The field `initial_members`, with names that live as long as `meta`.
    pub fn initial_members_in(meta: &Meta) -> Option<Vec<&str>> {
        entries::read(&meta.workload_options, INITIAL_MEMBERS)
    }

    /// The field `procedures`, with names that live as long as `meta`.
    pub(crate) fn procedures_in(meta: &Meta) -> Vec<&str> {
        entries::read(&meta.workload_options, keys::PROCEDURES)
    }
}

/// The bounds of the checker `service`, which has the default for each that is missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RecordedBounds {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_write_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_changes: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_off_leader_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<std::num::NonZeroUsize>,
    /// Whether a run that exceeds a bound is invalid.
    pub strict: bool,
}

/// What the product promised in this run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RecordedPromise {
    /// The name of a consistency model.
    pub model: Option<String>,
    /// By the name of the checker, as the user wrote them. Each checker parses its own.
    pub checker_options: BTreeMap<String, Map<String, Value>>,
    pub fresh_reads: Option<bool>,
}

/// The start that a run with `--only` and a data workload makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordedStart {
    /// The first start of the cluster.
    Form,
    /// A restart of the node at this position.
    Restart(usize),
    /// In place of a start, the run's one planned procedure on the node at this position.
    Procedure(usize),
}

/// An account of a bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected the number or the name of an account")]
#[non_exhaustive]
pub enum Account {
    Number(Number),
    Name(String),
}

impl Account {
    /// The accounts from 0 up to, but without, `count`.
    pub fn numbered(count: u64) -> Vec<Self> {
        (0..count)
            .map(|number| Self::Number(number.into()))
            .collect()
    }
}

impl fmt::Display for Account {
    /// The account's key in a read of all balances.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// How a read of a register gets its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadMode {
    /// From the leader's own state, without a quorum. This is how users normally read.
    #[default]
    Leader,
    /// Through the log: with a write in the same transaction, so that a deposed leader cannot answer.
    Log,
}

impl FromStr for ReadMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "leader" => Ok(Self::Leader),
            "log" => Ok(Self::Log),
            other => Err(format!("{other:?} is not a read mode; use leader or log")),
        }
    }
}

/// The timers of a system that can change a state that looks right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestRule {
    /// How long after a disturbance the system may still show a silent member as online.
    pub detection_ms: u64,
    /// How long the expected state must last, so that no older list is still on its way to a member.
    pub hold_ms: u64,
    /// The number of stand-bys that the system aims at.
    pub max_standby: usize,
}
