//! The invariants of membership. Checkers judge each under its name, and the report explains it with its
//! sentence.

use InvariantGroup::{Liveness, Operation, Quiescence, Safety};

/// When an invariant must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InvariantGroup {
    /// At all times.
    Safety,
    /// After an operation: the sources match its outcome.
    Operation,
    /// When no disturbance is in progress and the settle time has passed.
    Quiescence,
    /// Eventually, within a time limit.
    Liveness,
}

impl InvariantGroup {
    /// All, in the order in which they are shown.
    pub const ALL: [Self; 4] = [
        Self::Safety,
        Self::Operation,
        Self::Quiescence,
        Self::Liveness,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Safety => "Safety",
            Self::Operation => "Operation outcomes",
            Self::Quiescence => "Quiescence",
            Self::Liveness => "Liveness",
        }
    }

    /// When its invariants must hold.
    pub fn help(self) -> &'static str {
        match self {
            Self::Safety => "at all times",
            Self::Operation => "the sources match the outcome of each join and remove",
            Self::Quiescence => {
                "once faults are healed, no join or remove is in progress and the sources have had time to settle"
            }
            Self::Liveness => "the cluster makes progress within a time limit",
        }
    }
}

/// A named rule about membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Invariant {
    pub id: InvariantId,
    /// Also the name of its checker.
    pub name: &'static str,
    pub group: InvariantGroup,
    /// The rule in one sentence.
    pub says: &'static str,
}

impl Invariant {
    pub fn named(name: &str) -> Option<Self> {
        INVARIANTS.into_iter().find(|one| one.name == name)
    }
}

macro_rules! invariants {
    ($($id:ident, $name:literal, $group:ident, $says:literal;)*) => {
        /// Identifies an invariant, so that the compiler finds one that is not judged.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum InvariantId {
            $(#[doc = $says] $id,)*
        }

        /// All invariants, in the order of a run's results.
        pub const INVARIANTS: [Invariant; [$($name),*].len()] = [
            $(Invariant { id: InvariantId::$id, name: $name, group: $group, says: $says },)*
        ];
    };
}

invariants! {
    ThreeSourceAgreement, "three-source-agreement", Quiescence, "Database, truststore and raft of every live node hold the same members.";
    NoGhost, "no-ghost", Quiescence, "No source holds a member that was removed or never joined.";
    NoLost, "no-lost", Quiescence, "No source lacks a member that joined and was not removed.";
    NoPending, "no-pending", Quiescence, "No member is still pending.";
    OkJoinDurable, "ok-join-durable", Operation, "A member that joined is in every source.";
    FailJoinClean, "fail-join-clean", Operation, "A join that was refused leaves nothing behind.";
    InfoJoinAtomic, "info-join-atomic", Operation, "A join of unknown outcome took effect in every source or in none.";
    OkRemoveComplete, "ok-remove-complete", Operation, "A removed member is in no source.";
    FailRemoveIntact, "fail-remove-intact", Operation, "A remove that was refused changes nothing.";
    InfoRemoveAtomic, "info-remove-atomic", Operation, "A remove of unknown outcome took effect in every source or in none.";
    TokenSingleUse, "token-single-use", Operation, "A join token admits at most one member.";
    LinearizableMembership, "linearizable-membership", Operation, "Joins, removes and lists fit into one order, each at a moment between its start and its end.";
    NoResurrection, "no-resurrection", Safety, "A removed member does not come back unless it joins again.";
    QuorumSafety, "quorum-safety", Safety, "No accepted change leaves fewer running voters than a majority.";
    OneLeaderPerTerm, "one-leader-per-term", Safety, "A term of raft has at most one leader.";
    SingleChange, "single-change", Safety, "From one committed configuration to the next, one member changes.";
    ConfigPrefix, "config-prefix", Safety, "One index of raft's log holds the same configuration on every node.";
    IdUnique, "id-unique", Safety, "No two members share a raft id.";
    RoleAgreement, "role-agreement", Quiescence, "All sources give a member the same role.";
    LeaderIsVoter, "leader-is-voter", Quiescence, "The leader has a vote: one that loses it steps down.";
    VoterTarget, "voter-target", Quiescence, "The number of voters matches the system's target.";
    IdentityAgreement, "identity-agreement", Quiescence, "A member's name, address, certificate and raft id match across all sources.";
    RemovedIsOut, "removed-is-out", Quiescence, "A removed node can neither read nor write.";
    ProgressAfterHeal, "progress-after-heal", Liveness, "After healing, every live member accepts a write that reaches the cluster.";
    RestartOneRestores, "restart-one-restores", Liveness, "After two members were stopped at once, starting one of them restores service.";
    MembershipProgress, "membership-progress", Liveness, "A fresh node, and every node whose last join or remove has an unknown outcome, can be joined and removed.";
    ConvergenceTime, "convergence-time", Liveness, "After each join, remove and heal the sources agree again in time.";
    NoHang, "no-hang", Liveness, "No operation times out unless there is a fault.";
    MembersOnline, "members-online", Quiescence, "The product shows every running member as online.";
}
