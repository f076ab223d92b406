//! Writes the parts of a play that need more than one plain step: write errors with their restart, the wait for the
//! product's timeouts, and special SQL.

use harness_core::operation::ClusterChange;
use harness_workloads::scenario::WrittenStep;
use serde_json::json;

use super::{
    BRIEF_DEADLINE, FRAMING_WRITES, LeaderSearch, ROLE_CHANGE_DEADLINE, ScenarioWriter,
    WAIT_AFTER_HEAL, WRITE, any_outcome_within,
};
use crate::{
    builds::BuildPaths,
    explore::{
        random::{
            episode::{DrawnChange, Victim},
            play::PlayRequest,
        },
        vocabulary::KILL,
    },
};

/// The deadline of a write whose transaction stays open, with time for its commit.
const OPEN_TRANSACTION_DEADLINE: &str = "5s";
/// Time for that write to connect and to begin its transaction.
const WAIT_FOR_BEGIN: &str = "400ms";
/// The time from the end of a lane's write errors to the restart, and how long the restart keeps the nodes down.
const LANE_RESTART_DELAY: &str = "1s..2s";
const LANE_RESTART_DURATION: &str = "1s";

impl ScenarioWriter<'_> {
    /// Follows the injection of a write error. A play may have no load, and only a write runs into the fault.
    pub(super) fn meet_write_error(&mut self, target: Victim) {
        self.with_write_error = Some(target);
        self.send(WRITE, FRAMING_WRITES, BRIEF_DEADLINE);
    }

    /// Follows a heal. The nodes first get some writes, which show what the errors have left in their memory.
    pub(super) fn restart_after_write_error(&mut self) {
        let Some(target) = self.with_write_error.take() else {
            return;
        };
        self.wait(WAIT_AFTER_HEAL);
        self.find_leader(LeaderSearch::Brief);
        self.send(WRITE, FRAMING_WRITES, BRIEF_DEADLINE);
        let restart = target.restart_steps(&self.vocabulary.all_nodes);
        self.file.steps.extend(restart);
    }

    /// Limits the lane that was added last to one fault, and adds a lane that restarts its target afterwards.
    pub(super) fn add_restart_after_lane(&mut self, target: Victim) {
        let name = format!("errors-{}", self.file.lanes.len());
        if let Some(errors) = self.file.lanes.last_mut() {
            (errors["name"], errors["count"]) = (json!(name), json!(1));
        }
        self.file.lanes.push(json!({
            "fault": KILL,
            "target": target.restarted(&self.vocabulary.all_nodes),
            "start": {"with": name, "when": "healed", "after": LANE_RESTART_DELAY},
            "duration": LANE_RESTART_DURATION,
            "count": 1,
        }));
    }

    /// The client gives up on each request soon, but the leader goes on working at it.
    pub(super) fn add_outlast(&mut self, requests: &[PlayRequest]) -> Option<String> {
        let duration_s = self.vocabulary.long_fault_ms?.div_ceil(1000);
        let mut parts = Vec::new();
        for request in requests {
            parts.push(self.add_request(request, ROLE_CHANGE_DEADLINE)?);
        }
        self.wait(&format!("{duration_s}s"));
        self.find_leader(LeaderSearch::Brief);
        parts.push(format!("wait {duration_s} s"));
        Some(parts.join(" and "))
    }

    pub(super) fn add_open_transaction(&mut self) -> Option<String> {
        let write = self.special_send("held-add", OPEN_TRANSACTION_DEADLINE)?;
        self.push(WrittenStep {
            background: true,
            ..write
        });
        self.wait(WAIT_FOR_BEGIN);
        Some("open a transaction".to_owned())
    }

    pub(super) fn add_vacuum(&mut self) -> Option<String> {
        let vacuum = self.special_send("vacuum", ROLE_CHANGE_DEADLINE)?;
        self.push(vacuum);
        Some("vacuum".to_owned())
    }

    fn special_send(&self, send: &str, deadline: &str) -> Option<WrittenStep> {
        if !self.vocabulary.has_sql || !self.play.can_send() {
            return None;
        }
        Some(WrittenStep {
            send: Some(send.to_owned()),
            via: self.name_of(Victim::Leader),
            ..any_outcome_within(deadline)
        })
    }

    /// Whether the change is an upgrade, and shrinking has left out the variation that names its builds.
    pub(super) fn lacks_release_for(&self, change: DrawnChange) -> bool {
        let is_upgrade =
            matches!(change, DrawnChange::Procedure(_, it) if it.has(ClusterChange::Release));
        is_upgrade && !self.file.options.contains_key(BuildPaths::UPGRADE_FROM)
    }
}
