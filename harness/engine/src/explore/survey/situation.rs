//! A situation of the survey: one request, to a cluster of one size in one state.
//!
//! These types are stored in `search.json`, and people store the names of situations. So both stay as they are.

use harness_core::membership::FailBy;
use serde::{Deserialize, Serialize};

use crate::explore::procedure::NamedProcedure;

/// With fewer members, a product may have a single voter, and may refuse to give up a member.
pub const FEWEST_TOLERANT_MEMBERS: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurveySituation {
    pub request: OperatorRequest,
    /// The number of members before the request.
    pub members: usize,
    pub state: ClusterState,
    pub setting: SurveySetting,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorRequest {
    /// Clients write and read through the leader and through a follower.
    Serve,
    Join(Asked),
    /// A join that is made to fail. The product must revert it, so that the node can join later.
    FailedJoin(FailBy),
    Remove(Removed, Asked),
    ForceRemove(Removed, Asked),
    /// The leadership goes to a follower.
    Transfer,
    /// The member that was stopped is expected to have left its role to another member.
    HandOver,
    /// A member that runs is stopped gracefully.
    Stop,
    Procedure(NamedProcedure),
    /// The wrong request of this name, which the product must refuse.
    Wrong(String, Asked),
    Vacuum,
    /// The tour of SQL that a step sends under this name.
    Tour(String),
    /// The leader hands over its role while a client's transaction is open.
    TransferInTransaction,
    /// The same, and the role comes back after another client has written.
    TransferAndBackInTransaction,
    /// The leader is killed while a client's transaction is open.
    KillInTransaction,
    /// The same with a graceful stop.
    StopInTransaction,
    /// A client writes while this member's disk is full. The disk then has space again.
    WriteOnFullDisk(Asked),
    /// The leadership is offered to a follower whose disk is full. That follower is then restarted with space.
    TransferToFullDisk,
    /// The leadership is handed on several times in a row.
    TransferAround,
    /// The leader is cut off until it has lost its lead.
    CutOffLeader,
    /// As [`Self::Procedure`], which is about a follower.
    ProcedureOnLeader(NamedProcedure),
    /// Looks for descriptors that the leader's daemon would leave to a program which it starts.
    StartChild,
    /// A node joins while raft takes no other change, because a member that is down is being made a voter.
    JoinDuringPromotion,
    /// A follower whose disk has been full for a while is killed. It is then started with space.
    KillOnFullDisk,
}

/// The member that gets the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Asked {
    Leader,
    Follower,
    /// The member that is to be removed.
    Itself,
}

/// The member that is to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Removed {
    Leader,
    Follower,
    NonVoter,
    /// The member that is down.
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterState {
    AllUp,
    /// A follower was killed, and stays down during the request.
    FollowerDown,
    /// The leader was killed, and stays down during the request.
    LeaderDown,
    /// A follower was stopped gracefully, and stays down during the request.
    FollowerStopped,
    /// The leader was stopped gracefully, and stays down during the request.
    LeaderStopped,
    /// The first member without a vote was stopped gracefully, and stays down during the request.
    StandByStopped,
    /// The leader and a follower were killed, and stay down during the request.
    QuorumLost,
    /// All members were killed, and started at once.
    Killed,
    /// All members were stopped, and started at once.
    Stopped,
    /// All members were killed, and started one after the other, the old leader first.
    KilledInTurn,
    /// All members were stopped, and started one after the other, the old leader last.
    StoppedInTurn,
    /// The database has several MiB.
    Large,
}

/// How the system is configured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SurveySetting {
    Plain,
    /// The label of one of the system's own [`Variation`](crate::explore::vocabulary::Variation)s.
    Own(String),
    /// The clients use every form of SQL that the harness has.
    Sql,
    /// The data folders have the layer that can fail their writes.
    DataLayer,
    /// The clients write so often that every step meets requests in flight.
    DenseLoad,
}

impl SurveySituation {
    /// Such as `remove-leader-via-follower/3/all-up`. A setting other than the plain one is a fourth part.
    pub fn name(&self) -> String {
        let setting = match &self.setting {
            SurveySetting::Plain => String::new(),
            SurveySetting::Own(label) => format!("/{}", label.replace(", ", "+").replace(' ', "=")),
            SurveySetting::Sql => "/sql=all".to_owned(),
            SurveySetting::DataLayer => "/data-layer".to_owned(),
            SurveySetting::DenseLoad => "/dense-load".to_owned(),
        };
        let (request, state) = (self.request.name(), self.state.as_str());
        format!("{request}/{}/{state}{setting}", self.members)
    }

    /// Whether a sound product may just as well refuse the request. Only the base can then show that its success is new.
    pub fn may_be_refused(&self) -> bool {
        match &self.request {
            OperatorRequest::Join(_) | OperatorRequest::Transfer => self.state.has_dead_member(),
            OperatorRequest::Remove(..) => {
                self.state.has_dead_member() || self.members < FEWEST_TOLERANT_MEMBERS
            }
            OperatorRequest::ForceRemove(removed, _) => *removed != Removed::Dead,
            OperatorRequest::Procedure(procedure) => procedure.may_be_refused(),
            _ => false,
        }
    }
}

impl OperatorRequest {
    /// Whether a cluster of fixed members can take it.
    pub fn keeps_members(&self) -> bool {
        match self {
            Self::Procedure(procedure) => procedure.is_own(),
            other => matches!(other, Self::Serve | Self::Transfer | Self::HandOver),
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Serve => "serve".to_owned(),
            Self::Join(asked) => format!("join-via-{}", asked.as_str()),
            Self::FailedJoin(fail_by) => format!("failed-join-by-{fail_by}"),
            Self::Remove(removed, asked) => {
                format!("remove-{}-via-{}", removed.as_str(), asked.as_str())
            }
            Self::ForceRemove(removed, asked) => {
                format!("force-remove-{}-via-{}", removed.as_str(), asked.as_str())
            }
            Self::Transfer => "transfer".to_owned(),
            Self::HandOver => "hand-over".to_owned(),
            Self::Stop => "stop".to_owned(),
            Self::Procedure(procedure) => procedure.to_string(),
            Self::Wrong(name, asked) => format!("wrong-{name}-via-{}", asked.as_str()),
            Self::Vacuum => "vacuum".to_owned(),
            Self::Tour(name) => name.clone(),
            Self::TransferInTransaction => "transfer-in-transaction".to_owned(),
            Self::TransferAndBackInTransaction => "transfer-and-back-in-transaction".to_owned(),
            Self::KillInTransaction => "kill-leader-in-transaction".to_owned(),
            Self::StopInTransaction => "stop-leader-in-transaction".to_owned(),
            Self::TransferAround => "transfer-around".to_owned(),
            Self::CutOffLeader => "cut-off-leader".to_owned(),
            Self::ProcedureOnLeader(procedure) => format!("{procedure}-leader"),
            Self::JoinDuringPromotion => "join-during-promotion".to_owned(),
            Self::KillOnFullDisk => "kill-on-full-disk".to_owned(),
            Self::StartChild => "start-child".to_owned(),
            Self::TransferToFullDisk => "transfer-to-full-disk".to_owned(),
            Self::WriteOnFullDisk(asked) => format!("write-on-full-disk-of-{}", asked.as_str()),
        }
    }
}

impl Asked {
    fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Itself => "itself",
        }
    }
}

impl Removed {
    fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::NonVoter => "non-voter",
            Self::Dead => "dead",
        }
    }
}

impl ClusterState {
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
        match self {
            Self::AllUp => "all-up",
            Self::FollowerDown => "follower-down",
            Self::LeaderDown => "leader-down",
            Self::FollowerStopped => "follower-stopped",
            Self::LeaderStopped => "leader-stopped",
            Self::StandByStopped => "stand-by-stopped",
            Self::QuorumLost => "quorum-lost",
            Self::Killed => "all-killed",
            Self::Stopped => "all-stopped",
            Self::KilledInTurn => "all-killed-in-turn",
            Self::StoppedInTurn => "all-stopped-in-turn",
            Self::Large => "large-database",
        }
    }
}
