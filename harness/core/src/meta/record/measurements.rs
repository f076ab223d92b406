//! The measurements in a run's record: what happened during the run, and is in none of its other files.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    entries::{self, part_of_record, stored_struct},
    keys,
    requests::StepFacts,
};
use crate::{
    holdings::FirstHoldings,
    membership::roster::host,
    meta::{
        Meta, ProcessExit,
        observed::{Observed, exit_key},
    },
    view::Member,
};

stored_struct! {
    /// What a run found out while it ran. Times are nanoseconds of the history.
    pub struct Measurements {
        /// The members through which the final reads went. `None` if the run did not read through each member.
        pub final_readers: Option<Vec<String>> = keys::FINAL_READERS,
        /// The members that the final reads left out, because their process had ended.
        pub not_running_at_end: Vec<String> = keys::NOT_RUNNING_AT_END,
        /// Whether the run read raft's files on the nodes, into `raft.jsonl`.
        pub is_raft_observed: bool = keys::RAFT_OBSERVED,
        /// How far the run has emptied its queue. `None` if it has no queue, and for a history file.
        pub drain: Option<DrainState> = keys::QUEUE_DRAINED,
        /// Start and end of each `shell` step of a scenario, in the order of their starts.
        pub shell_steps_ns: Vec<(u64, u64)> = keys::SHELL_STEPS,
        /// Start and end of each step that may interrupt the service without a fault, such as a transfer of leadership.
        pub interventions_ns: Vec<(u64, u64)> = keys::INTERVENTIONS,
        /// What the steps of a scenario show about requests.
        pub step_facts: StepFacts = "step_facts",
        /// What the product was set to over time. `None` if nothing in the run can have changed that; empty if
        /// every reading failed.
        pub role_readings: Option<Vec<RoleReadings>> = "role_settings",
        /// The name of each exit's process, if the system names them. [`Meta::process_of`] looks one up.
        pub exited_processes: BTreeMap<String, String> = keys::EXITED_PROCESSES,
        /// Why each process failed, by [`exit_key`]: the template of its last error, or the place of its crash. It is
        /// part of a signature's id, and is stored so that the id of a run never changes.
        pub exit_causes: BTreeMap<String, String> = "exit_causes",
        /// What the cluster held before the load. `None` unless it has holdings.
        pub first_holdings: Option<FirstHoldings> = "first_holdings",
        /// The values on which the members must agree, by their names.
        pub digests: BTreeMap<String, DigestReadings> = "digests",
        /// Whether answers carried revisions, which are in `revisions.jsonl`.
        pub has_revisions: bool = "has_revisions",
    }
}
part_of_record!(Measurements);

/// What the running members said about one digest at the end of a run.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestReadings {
    /// The value of each member that answered.
    pub values: BTreeMap<String, String>,
    /// The error of each other member.
    pub errors: BTreeMap<String, String>,
    /// Whether no value has changed for the settle time.
    pub has_settled: bool,
}

impl Meta {
    /// The name of the process that exited, if the system names its processes.
    pub fn process_of(&self, exit: &ProcessExit) -> Option<&str> {
        self.workload_options[keys::EXITED_PROCESSES][exit_key(exit)].as_str()
    }
}

impl Observed {
    /// What a run observed. It is empty for older runs.
    pub fn of_run(meta: &Meta) -> Self {
        Self::of(&meta.workload_options)
    }

    /// As [`Self::of_run`], from the record as it is stored.
    pub fn of(workload_options: &Value) -> Self {
        entries::read(workload_options, keys::OBSERVED)
    }

    /// Replaces what the run's record holds of it.
    pub fn store_in(&self, meta: &mut Meta) {
        let observed = entries::to_json(self);
        entries::insert(&mut meta.workload_options, keys::OBSERVED, observed);
    }
}

/// Whether the final dequeues have emptied a queue. Only then is a missing element lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "bool", into = "bool")]
#[non_exhaustive]
pub enum DrainState {
    /// The drain has not begun, or was cut short.
    Unfinished,
    Finished,
}

impl From<bool> for DrainState {
    fn from(is_finished: bool) -> Self {
        match is_finished {
            true => Self::Finished,
            false => Self::Unfinished,
        }
    }
}

impl From<DrainState> for bool {
    fn from(state: DrainState) -> Self {
        state == DrainState::Finished
    }
}

/// The roles that the product is set to give its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleSettings {
    pub max_voters: usize,
    pub max_standby: usize,
    /// The addresses of the members that are to be neither voters nor stand-bys.
    pub spares: Vec<String>,
}

impl RoleSettings {
    pub fn new(max_voters: usize, max_standby: usize, spares: Vec<String>) -> Self {
        Self {
            max_voters,
            max_standby,
            spares,
        }
    }

    /// Whether the member is to be neither a voter nor a stand-by.
    pub fn is_spare(&self, member: &Member) -> bool {
        let own = member.address.as_deref().map(host);
        self.spares.iter().any(|spare| Some(host(spare)) == own)
    }
}

/// Equal readings of [`RoleSettings`] in a row, with the starts of the first and the last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleReadings {
    pub from_ns: u64,
    pub until_ns: u64,
    pub settings: RoleSettings,
}

impl RoleReadings {
    /// A single reading, which began at `at_ns`.
    pub fn new(at_ns: u64, settings: RoleSettings) -> Self {
        Self {
            from_ns: at_ns,
            until_ns: at_ns,
            settings,
        }
    }
}
