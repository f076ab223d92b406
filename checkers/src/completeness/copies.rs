//! Which members' copies of the data a run has read.
//!
//! A read through a member often goes to the leader, and then shows nothing of that member's copy.

use harness_core::{
    meta::RecordedChecker,
    verdict::{COMPLETENESS, Note, Severity},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::words;

/// The options of `completeness`. Both lists are empty if the run read no data, and in older runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Copies {
    pub replicas_read: Vec<String>,
    pub replicas_not_read: Vec<String>,
}

impl Copies {
    /// `holders` are the nodes that may have a copy.
    pub fn of(holders: impl Iterator<Item = String>, is_read: impl Fn(&str) -> bool) -> Self {
        let (replicas_read, replicas_not_read) = holders.partition(|node| is_read(node));
        Self {
            replicas_read,
            replicas_not_read,
        }
    }

    /// Stores it among the checkers of a run.
    pub fn record_in(&self, checkers: &mut [RecordedChecker]) {
        let own = checkers.iter_mut().find(|one| one.name == COMPLETENESS);
        if let Some(own) = own.filter(|_| *self != Self::default()) {
            own.options = json!(self);
        }
    }

    pub(super) fn notes(&self) -> Vec<Note> {
        let mut notes = Vec::new();
        if !self.replicas_not_read.is_empty() {
            let text = format!(
                "the replicas on {} were not read, so one that lacks data would not be noticed",
                self.replicas_not_read.join(", ")
            );
            notes.push(words::note("replicas-not-read", Severity::Warning, text));
        }
        if !self.replicas_read.is_empty() {
            let text = format!(
                "the replicas on {} were read",
                self.replicas_read.join(", ")
            );
            notes.push(words::note("replicas-read", Severity::Info, text));
        }
        notes
    }
}
