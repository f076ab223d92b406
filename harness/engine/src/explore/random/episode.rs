//! An episode: a few changes of membership, each with its faults.
//!
//! `permitted` decides which episodes an operator could cause, and `text` names its faults as `--nemesis` does.
//!
//! These types are stored in `search.json`, so their fields and variants keep their names. A node is named by its
//! position in the lab, so that an episode can be carried to another lab.

use harness_core::{trigger::MemberCondition, view::Source};
use serde::{Deserialize, Serialize};

use super::request::Request;
use crate::explore::vocabulary::{DURATIONS_MS, given::TargetText};

mod permitted;
mod text;

/// Three rounds are enough for a failed change, its repair and a second attempt.
pub const MAX_ROUNDS: usize = 3;
/// Three faults are enough to interrupt a change, its revert, and the recovery from that.
pub const MAX_FAULTS: usize = 3;
/// The node that leads a new cluster.
pub const FIRST_LEADER: usize = 0;
/// The label of the setting that varies no option. A label lists the varied options, so this label is empty.
pub const PLAIN_SETTING: &str = "";

/// The default is an episode of the plain setting without rounds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// The label of an [`EpisodeSetting`](crate::explore::vocabulary::EpisodeSetting).
    pub setting: String,
    pub rounds: Vec<Round>,
}

/// One change with its faults. The faults are armed before the change, and healed after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    pub change: Request,
    pub faults: Vec<EpisodeFault>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpisodeFault {
    /// The kind with its options, as `--nemesis` takes it.
    pub kind: String,
    pub target: Victim,
    pub cue: Cue,
    pub duration_ms: u64,
}

/// The target of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Victim {
    Node(usize),
    Leader,
    Majority,
    All,
    /// A one-way partition in which the node cannot send.
    Mute(usize),
    /// A one-way partition in which the node cannot receive.
    Deaf(usize),
    /// Another target that `--nemesis` names.
    Given(TargetText),
}

/// When a fault is injected. It becomes the fault's trigger.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cue {
    /// Before the change.
    Before,
    /// This many milliseconds after the change was invoked.
    During(u64),
    /// When the change has completed.
    After,
    /// When the victim reaches this function, line or file operation for the n-th time in the round.
    Entry(String, u64),
    /// When this node logs a line with these words.
    Log(usize, String),
    /// When the source shows this member in this state.
    View(Source, usize, MemberCondition),
}

impl EpisodeFault {
    /// Whether it is meant to outlast the product's own timeouts.
    pub fn is_long(&self) -> bool {
        !DURATIONS_MS.contains(&self.duration_ms)
    }

    /// The nodes that the target and the cue name.
    pub fn nodes(&self) -> impl Iterator<Item = usize> {
        let target = match self.target {
            Victim::Node(node) | Victim::Mute(node) | Victim::Deaf(node) => Some(node),
            _ => None,
        };
        let watched = match self.cue {
            Cue::Log(node, _) | Cue::View(_, node, _) => Some(node),
            _ => None,
        };
        target.into_iter().chain(watched)
    }
}

impl Episode {
    /// An episode of one change without faults, in the setting with this label.
    pub fn of(setting: &str, change: Request) -> Self {
        let empty = Self {
            setting: setting.to_owned(),
            rounds: Vec::new(),
        };
        empty.then(change)
    }

    /// An episode of one change without faults, in the plain setting.
    pub fn plain(change: Request) -> Self {
        Self::of(PLAIN_SETTING, change)
    }

    /// Appends a round without faults.
    #[must_use]
    pub fn then(mut self, change: Request) -> Self {
        self.rounds.push(Round {
            change,
            faults: Vec::new(),
        });
        self
    }

    pub fn has_plain_setting(&self) -> bool {
        self.setting == PLAIN_SETTING
    }

    /// Each fault with the index of its round, in the order of the steps.
    pub fn faults(&self) -> impl Iterator<Item = (usize, &EpisodeFault)> {
        let rounds = self.rounds.iter().enumerate();
        rounds.flat_map(|(index, round)| round.faults.iter().map(move |fault| (index, fault)))
    }

    /// A copy with only some of the faults. `is_kept` gets the position of a fault in [`Self::faults`].
    pub fn with_faults(&self, is_kept: impl Fn(usize) -> bool) -> Self {
        let mut episode = self.clone();
        let mut position = 0;
        for round in &mut episode.rounds {
            round.faults.retain(|_| {
                let keeps = is_kept(position);
                position += 1;
                keeps
            });
        }
        episode
    }
}
