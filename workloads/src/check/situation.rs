//! A situation: one check, on a cluster of one size, in one state and one setting.
//!
//! People store the names of situations, so the words here stay as they are.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::scenario::unknown;

/// The size of cluster on which a check is tried if it names none. It is the smallest that tolerates a fault.
pub const USUAL_MEMBERS: usize = 3;
const MAX_MEMBERS: usize = 99;

/// What a check is tried in. Its text is `3/all-up`, or `3/all-up/voters=5`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Circumstances {
    /// The number of members before the check.
    pub members: usize,
    pub state: ClusterState,
    /// Options as `NAME=VALUE`, joined by `+`, or a word for several. Empty for the plain setting.
    pub setting: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterState {
    AllUp,
    FollowerDown,
    LeaderDown,
    FollowerStopped,
    LeaderStopped,
    StandByStopped,
    QuorumLost,
    Killed,
    Stopped,
    KilledInTurn,
    StoppedInTurn,
    Large,
}

impl ClusterState {
    /// Each state with its word, and its description for the manual.
    pub const ALL: [(Self, &str, &str); 12] = [
        (Self::AllUp, "all-up", "All members run."),
        (
            Self::FollowerDown,
            "follower-down",
            "A follower was killed, and stays down during the check.",
        ),
        (
            Self::LeaderDown,
            "leader-down",
            "The leader was killed, and stays down.",
        ),
        (
            Self::FollowerStopped,
            "follower-stopped",
            "A follower was stopped gracefully, and stays down.",
        ),
        (
            Self::LeaderStopped,
            "leader-stopped",
            "The leader was stopped gracefully, and stays down.",
        ),
        (
            Self::StandByStopped,
            "stand-by-stopped",
            "The first member without a vote was stopped gracefully, and stays down.",
        ),
        (
            Self::QuorumLost,
            "quorum-lost",
            "The leader and a follower were killed, and stay down.",
        ),
        (
            Self::Killed,
            "all-killed",
            "All members were killed, and started at once.",
        ),
        (
            Self::Stopped,
            "all-stopped",
            "All members were stopped, and started at once.",
        ),
        (
            Self::KilledInTurn,
            "all-killed-in-turn",
            "All were killed, and started one after the other, the old leader first.",
        ),
        (
            Self::StoppedInTurn,
            "all-stopped-in-turn",
            "All were stopped, and started one after the other, the old leader last.",
        ),
        (
            Self::Large,
            "large-database",
            "The database has several MiB.",
        ),
    ];

    pub fn has_dead_member(self) -> bool {
        matches!(
            self,
            Self::FollowerDown
                | Self::LeaderDown
                | Self::FollowerStopped
                | Self::LeaderStopped
                | Self::StandByStopped
                | Self::QuorumLost
        )
    }

    fn as_str(self) -> &'static str {
        let own = Self::ALL.iter().find(|(state, ..)| *state == self);
        own.map_or("", |(_, word, _)| word)
    }
}

impl Circumstances {
    /// The options that the setting lists. One without a value is a switch.
    pub fn options_of(setting: &str) -> impl Iterator<Item = (&str, &str)> {
        let options = setting.split_terminator('+');
        options.map(|option| option.split_once('=').unwrap_or((option, "true")))
    }
}

impl Default for Circumstances {
    fn default() -> Self {
        Self {
            members: USUAL_MEMBERS,
            state: ClusterState::AllUp,
            setting: String::new(),
        }
    }
}

impl FromStr for Circumstances {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.splitn(3, '/').map(str::trim);
        let members = parts.next().and_then(|count| count.parse().ok());
        let (Some(members @ 1..=MAX_MEMBERS), Some(word)) = (members, parts.next()) else {
            return Err(format!(
                "{text:?} is not MEMBERS/STATE; write it as in 3/all-up, or 5/leader-down"
            ));
        };
        let states = ClusterState::ALL;
        let Some((state, ..)) = states.into_iter().find(|(_, own, _)| *own == word) else {
            return Err(unknown("state", word, states.map(|(_, word, _)| word)));
        };
        Ok(Self {
            members,
            state,
            setting: parts.next().unwrap_or_default().to_owned(),
        })
    }
}

impl fmt::Display for Circumstances {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.members, self.state.as_str())?;
        match self.setting.as_str() {
            "" => Ok(()),
            setting => write!(out, "/{setting}"),
        }
    }
}
