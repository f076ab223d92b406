//! Draws a single move of a play.
//!
//! Each `draw_` function for a move returns `None` if such a move does not fit the system or the expected state of
//! the cluster. Otherwise it updates that state, so the caller must add the move to the play.

use harness_core::view::Role;
use rand::{Rng, seq::IndexedRandom as _};

use super::{MOVES_PER_PLAY, PlayDrawing, expected::CORE_VOTERS};
use crate::explore::{
    random::{
        episode::{FIRST_LEADER, Victim},
        play::{ALL_FILES, FaultSlot, Move, ends_stall},
        request::Request,
        weights::{Weights, draw_weighted},
    },
    vocabulary::{KILL, PARTITION, STALL, WIPE, is_power_cut},
};

#[derive(Clone, Copy)]
pub enum MoveKind {
    Partition,
    Fault,
    Stall,
    Heal,
    Write,
    Transfer,
    Assign,
    Change,
    OpenTransaction,
    Vacuum,
}

/// The nodes that a partition cuts off.
#[derive(Clone, Copy)]
enum CutOff {
    Leader,
    Member,
    LeaderAndMember,
    TwoMembers,
}

/// Most partitions cut off the leader, because only that forces an election.
const CUT_OFF_WEIGHTS: &Weights<CutOff> = &[(CutOff::Leader, 3), (CutOff::Member, 1)];
/// More than three voters can lose a pair. A leader that keeps a follower still replicates, but cannot commit.
const CUT_OFF_WEIGHTS_WITH_PAIRS: &Weights<CutOff> = &[
    (CutOff::Leader, 3),
    (CutOff::Member, 1),
    (CutOff::LeaderAndMember, 4),
    (CutOff::TwoMembers, 2),
];

/// What a leader is asked for at the moment when it is cut off.
#[derive(Clone, Copy)]
enum LastRequest {
    Write,
    Reconfiguration,
    Nothing,
}

/// A request leaves an uncommitted entry in the old leader's log, which a later leader must overwrite.
const LAST_REQUEST_WEIGHTS: &Weights<LastRequest> = &[
    (LastRequest::Write, 6),
    (LastRequest::Reconfiguration, 2),
    (LastRequest::Nothing, 2),
];

/// The target of a fault or a stall, before a member is chosen.
#[derive(Clone, Copy)]
enum Aim {
    Member,
    Leader,
    Majority,
    All,
}

/// A fault that stays in force hits one node, so that the play can go on.
const FAULT_AIM_WEIGHTS: &Weights<Aim> = &[(Aim::Member, 4), (Aim::Leader, 2)];
/// A crash may hit many nodes at once. That shows lost writes, which a surviving node would otherwise supply.
const CRASH_AIM_WEIGHTS: &Weights<Aim> = &[
    (Aim::Member, 4),
    (Aim::Leader, 2),
    (Aim::Majority, 1),
    (Aim::All, 3),
];
/// A stalled majority lets nothing commit, so it is rare.
const STALL_AIM_WEIGHTS: &Weights<Aim> = &[(Aim::Majority, 1), (Aim::Leader, 4), (Aim::Member, 5)];

#[derive(Clone, Copy)]
enum ChangeRequest {
    Removal,
    /// A direct removal if the system exposes raft, or else a member that removes itself.
    UnusualRemoval,
    Join,
}

/// Joins are the most frequent change, since a play has at most one removal.
const CHANGE_WEIGHTS: &Weights<ChangeRequest> = &[
    (ChangeRequest::Removal, 1),
    (ChangeRequest::UnusualRemoval, 1),
    (ChangeRequest::Join, 4),
];
/// A removal may leave two voters, which tolerate no fault. So it comes only in the last third of a play.
const MOVES_BEFORE_REMOVAL: usize = MOVES_PER_PLAY * 2 / 3;

/// The chance that a move for one member goes to the focus, where it meets the effects of earlier moves.
const CHANCE_OF_FOCUS: f64 = 0.7;
/// Most killed nodes restart at once, which tests their recovery. The others stay down and fall behind.
const CHANCE_TO_STAY_KILLED: f64 = 0.4;
/// A stall shows a defect only if other moves happen during it, so it is usually left in force.
const CHANCE_TO_HEAL_STALL: f64 = 0.3;
/// A demoted voter mostly becomes a spare, which gets no more entries and so falls behind. A stand-by keeps up.
const CHANCE_OF_SPARE: f64 = 0.6;

/// While writes can commit, most come as a burst, which moves the log towards its next snapshot.
const CHANCE_OF_BURST: f64 = 0.6;
/// Enough writes to cause a snapshot in a variation with frequent snapshots.
const WRITES_PER_BURST: usize = 10;
const WRITES_PER_SLOW_BURST: usize = 2;

fn is_crash(kind: &str) -> bool {
    kind == KILL || is_power_cut(kind)
}

impl PlayDrawing<'_> {
    pub(super) fn draw_move(&mut self, kind: MoveKind) -> Option<Move> {
        match kind {
            MoveKind::Partition => self.draw_partition(),
            MoveKind::Fault => self.draw_fault(),
            MoveKind::Stall => self.draw_stall(),
            MoveKind::Heal => self.draw_heal(),
            MoveKind::Write => self.draw_write().map(Move::Request),
            MoveKind::Transfer => self.draw_transfer().map(Move::Request),
            MoveKind::Assign => self.draw_assignment().map(Move::Request),
            MoveKind::Change if self.specials.upgrades => self.draw_upgrade().map(Move::Request),
            MoveKind::Change => self.draw_change().map(Move::Request),
            MoveKind::OpenTransaction => self.draw_sql(Request::OpenTransaction),
            MoveKind::Vacuum => self.draw_sql(Request::Vacuum),
        }
    }

    fn draw_partition(&mut self) -> Option<Move> {
        let side = self.draw_side();
        let has_leader = side.contains(&Victim::Leader);
        let is_in_force = !has_leader && side.iter().all(|node| self.cluster.is_cut_off(*node));
        if is_in_force {
            return None;
        }
        let request = match draw_weighted(LAST_REQUEST_WEIGHTS, self.rng) {
            LastRequest::Write if has_leader && self.play.can_send() => Some(Request::Write(1)),
            LastRequest::Reconfiguration if has_leader && self.vocabulary.exposes_raft() => {
                self.draw_reconfiguration()
            }
            _ => None,
        };
        self.cluster.inject(FaultSlot::Partition, &side);
        Some(Move::Partition {
            side,
            request,
            elects: self.cluster.has_quorum(),
        })
    }

    fn draw_side(&mut self) -> Vec<Victim> {
        let member = Victim::Node(self.draw_member_or_focus());
        let other = Victim::Node(self.draw_member());
        let weights = if self.cluster.voters().len() > CORE_VOTERS {
            CUT_OFF_WEIGHTS_WITH_PAIRS
        } else {
            CUT_OFF_WEIGHTS
        };
        // The first node stands in for a leader that the system does not report. A side must not name it twice.
        let stands_in_for_leader =
            !self.vocabulary.reports_leader() && member == Victim::Node(FIRST_LEADER);
        match draw_weighted(weights, self.rng) {
            CutOff::Leader => vec![Victim::Leader],
            CutOff::Member => vec![member],
            CutOff::LeaderAndMember if stands_in_for_leader => vec![Victim::Leader],
            CutOff::LeaderAndMember => vec![Victim::Leader, member],
            CutOff::TwoMembers if member == other => vec![member],
            CutOff::TwoMembers => vec![member, other],
        }
    }

    /// A change of raft's configuration for a leader that is cut off: a removal, or a demotion if members are fixed.
    fn draw_reconfiguration(&mut self) -> Option<Request> {
        if self.play.has_changes {
            return self.draw_leaver().map(Request::RemoveDirectly);
        }
        let last_member = *self.cluster.members.last()?;
        let role = self.draw_lower_role();
        Some(Request::Assign(vec![last_member], role))
    }

    fn draw_fault(&mut self) -> Option<Move> {
        // Partitions and stalls are moves of their own, and a wipe must be the only fault of its run.
        let kind = self.draw_fault_kind(&[PARTITION, STALL, WIPE])?;
        let target = self.draw_target(if is_crash(&kind) {
            CRASH_AIM_WEIGHTS
        } else {
            FAULT_AIM_WEIGHTS
        });
        Some(self.fault_move(&kind, target))
    }

    /// Draws whether the fault stays, and which process it hits.
    pub(super) fn fault_move(&mut self, kind: &str, target: Victim) -> Move {
        let stays = if kind == KILL {
            target != Victim::All && self.chance(CHANCE_TO_STAY_KILLED)
        } else {
            !is_crash(kind)
        };
        if stays {
            self.cluster.inject(FaultSlot::Fault, &[target]);
        } else {
            self.cluster.heal(FaultSlot::Fault);
        }
        if ends_stall(kind) {
            self.cluster.heal(FaultSlot::Stall);
        }
        Move::Fault {
            kind: self.vocabulary.draw_process(kind, target, self.rng),
            target,
            stays,
            elects: self.cluster.has_quorum(),
        }
    }

    fn draw_stall(&mut self) -> Option<Move> {
        if !self.offers(STALL) {
            return None;
        }
        let class = match self.file_classes.choose(self.rng) {
            Some(class) => class.clone(),
            None => ALL_FILES.to_owned(),
        };
        let target = self.draw_target(STALL_AIM_WEIGHTS);
        self.cluster.inject(FaultSlot::Stall, &[target]);
        Some(Move::Stall { class, target })
    }

    fn draw_heal(&mut self) -> Option<Move> {
        let (slot, _) = *self.cluster.faults.choose(self.rng)?;
        let may_stay = slot == FaultSlot::Stall && self.cluster.has_quorum();
        if may_stay && !self.chance(CHANCE_TO_HEAL_STALL) {
            return None;
        }
        self.cluster.heal(slot);
        Some(Move::Heal(slot))
    }

    fn draw_write(&mut self) -> Option<Request> {
        if !self.play.can_send() {
            return None;
        }
        // Without a quorum, each write would wait for its deadline.
        let is_burst = self.cluster.has_quorum() && self.chance(CHANCE_OF_BURST);
        let count = if is_burst { self.burst_of_writes() } else { 1 };
        Some(Request::Write(count))
    }

    fn draw_transfer(&mut self) -> Option<Request> {
        if !self.can_transfer() || !self.cluster.has_quorum() {
            return None;
        }
        Some(Request::Transfer(vec![self.draw_member_or_focus()]))
    }

    /// Makes all members voters, or goes back to three voters. A play with changes has no such move, because the
    /// invariants of membership would blame the system for the roles that the play has assigned.
    fn draw_assignment(&mut self) -> Option<Request> {
        if !self.vocabulary.exposes_raft() || self.play.has_changes || !self.cluster.has_quorum() {
            return None;
        }
        let role = if self.cluster.max_voters > CORE_VOTERS {
            self.cluster.max_voters = CORE_VOTERS;
            self.draw_lower_role()
        } else {
            self.cluster.max_voters = self.cluster.members.len();
            Role::Voter
        };
        let further_members = self.cluster.members[CORE_VOTERS..].to_vec();
        Some(Request::Assign(further_members, role))
    }

    fn draw_change(&mut self) -> Option<Request> {
        // A change could wait for a stalled leader until its deadline, and hold up the play. Episodes try that case.
        if !self.play.has_changes || !self.cluster.has_quorum() || self.cluster.is_stalled() {
            return None;
        }
        let change = match draw_weighted(CHANGE_WEIGHTS, self.rng) {
            ChangeRequest::Removal => Request::Remove(self.draw_leaver()?),
            ChangeRequest::UnusualRemoval if self.vocabulary.exposes_raft() => {
                return self.draw_leaver().map(Request::RemoveDirectly);
            }
            ChangeRequest::UnusualRemoval if self.vocabulary.offer.can_leave() => {
                Request::Leave(self.draw_leaver()?)
            }
            ChangeRequest::UnusualRemoval | ChangeRequest::Join => {
                Request::Join(self.add_joiner()?, None)
            }
        };
        Some(change)
    }

    /// Adds the next unused node to the expected members. No node joins twice: a join wipes the node, which is
    /// allowed only if the node is certainly not a member.
    fn add_joiner(&mut self) -> Option<usize> {
        let joiner = self.cluster.next_joiner;
        if joiner >= self.vocabulary.nodes.len() {
            return None;
        }
        self.cluster.next_joiner += 1;
        self.cluster.members.push(joiner);
        Some(joiner)
    }

    /// Takes one of the first three members out of the expected members, at most once in a play. A later member is
    /// never chosen, because its join may have failed.
    fn draw_leaver(&mut self) -> Option<usize> {
        let has_member_to_spare =
            self.vocabulary.initial_members() == CORE_VOTERS && self.cluster.has_all_core_voters();
        if !has_member_to_spare || self.play.moves.len() < MOVES_BEFORE_REMOVAL {
            return None;
        }
        let position = self.rng.random_range(0..CORE_VOTERS);
        Some(self.cluster.members.remove(position))
    }

    fn draw_target(&mut self, weights: &Weights<Aim>) -> Victim {
        match draw_weighted(weights, self.rng) {
            Aim::Member => Victim::Node(self.draw_member_or_focus()),
            Aim::Leader => Victim::Leader,
            Aim::Majority => Victim::Majority,
            Aim::All => Victim::All,
        }
    }

    pub(super) fn draw_member_or_focus(&mut self) -> usize {
        if self.cluster.members.contains(&self.focus) && self.chance(CHANCE_OF_FOCUS) {
            self.focus
        } else {
            self.draw_member()
        }
    }

    fn draw_member(&mut self) -> usize {
        let member = self.cluster.members.choose(self.rng);
        member.copied().unwrap_or(FIRST_LEADER)
    }

    fn draw_lower_role(&mut self) -> Role {
        if self.chance(CHANCE_OF_SPARE) {
            Role::Spare
        } else {
            Role::StandBy
        }
    }

    pub(super) fn burst_of_writes(&self) -> usize {
        match self.vocabulary.offer.has_slow_writes {
            true => WRITES_PER_SLOW_BURST,
            false => WRITES_PER_BURST,
        }
    }
}
