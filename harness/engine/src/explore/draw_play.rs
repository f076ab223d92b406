//! Draws plays and lanes, without feedback.
//!
//! Half of the plays lack about half of the kinds of moves, so that the others come in longer runs (swarm testing,
//! Groce et al., ISSTA 2012), and some have nothing but cuts.
//! Most faults of a play go to the leader or to one node, so that they meet.

use std::collections::BTreeSet;

use harness_core::view::Role;
use harness_workloads::{systems::from_file, workload::set};
use rand::{
    Rng, RngCore,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::{
    episode::{Change, Victim},
    play::{Lasting, Move, Play, Request, ends_stall},
    vocabulary::{CUT, STALL, Vocabulary, WIPE, fault_of},
};

const MOVES: usize = 16;
/// Draws of a move, of which some do not fit.
const ATTEMPTS: usize = 400;
/// Their roles are left alone, and a removal needs as many members.
const FIRST_VOTERS: usize = 3;

/// Besides the play so far, it has the state that the cluster should be in. That only guides the draws.
pub struct PlayDrawing<'a> {
    vocabulary: &'a Vocabulary,
    file_classes: Vec<String>,
    rng: &'a mut dyn RngCore,
    play: Play,
    kinds: Vec<String>,
    focus: usize,
    members: Vec<usize>,
    /// The first so many members.
    voters: usize,
    next_joiner: usize,
    /// The targets of the faults in force.
    active: Vec<(Lasting, Victim)>,
}

impl<'a> PlayDrawing<'a> {
    pub fn new(
        vocabulary: &'a Vocabulary,
        file_classes: &BTreeSet<String>,
        seed: u64,
        rng: &'a mut dyn RngCore,
    ) -> Self {
        Self {
            vocabulary,
            file_classes: file_classes.iter().cloned().collect(),
            play: Play {
                seed,
                ..Play::default()
            },
            kinds: vocabulary.faults(),
            // The first node leads at the start.
            focus: [0, 0, 1, 2][rng.random_range(0..4)],
            members: Vec::new(),
            voters: 0,
            next_joiner: 0,
            active: Vec::new(),
            rng,
        }
    }

    /// The data workloads take turns, and each has joins and removals in every other of its turns.
    pub fn lanes(mut self, turn: usize) -> Play {
        let workloads = &self.vocabulary.workloads;
        let (round, at) = (turn / workloads.len().max(1), turn % workloads.len().max(1));
        let workload = workloads.get(at).copied();
        self.draw_cluster(workload, (round + at) % 2 == 1);
        // Cheap writes, so that a log grows past the default limits of its snapshots.
        self.play.rate = Some(if workload == Some(set::DESCRIPTOR.name) {
            400
        } else {
            60
        });
        for except in [&[][..], &[WIPE]] {
            let Some(kind) = self.fault_kind(except) else {
                break;
            };
            self.kinds.retain(|other| {
                *other != kind && kind != WIPE && !(needs_layer(other) && needs_layer(&kind))
            });
            let target = self.rng.random_bool(0.4).then_some(Victim::Leader);
            let target = target.filter(|target| self.vocabulary.fits(&kind, *target));
            let kind = self
                .vocabulary
                .draw_process(&kind, target.unwrap_or(Victim::All), self.rng);
            // The longest outlasts the bounds of service.
            let duration_s = [2, 2, 7, 7, 18][self.rng.random_range(0..5)];
            self.play.moves.push(Move::Lane {
                kind,
                target,
                duration_s,
            });
        }
        self.play
    }

    pub fn play(mut self) -> Play {
        let workload =
            Some(set::DESCRIPTOR.name).filter(|name| self.vocabulary.workloads.contains(name));
        let workload = workload.or_else(|| self.vocabulary.workloads.choose(self.rng).copied());
        let only_cuts = self.offers(CUT) && self.rng.random_bool(0.2);
        let has_changes = !only_cuts && self.rng.random_bool(0.15);
        self.draw_cluster(workload, has_changes);
        // The lists of members are part of the load.
        if self.play.has_changes || !self.play.can_send() || !only_cuts && self.rng.random_bool(0.3)
        {
            self.play.rate = [10, 10, 100].choose(self.rng).copied();
        }
        type Draw<T> = fn(&mut T) -> Option<Move>;
        let mut draws: Vec<(Draw<Self>, u32)> = vec![
            (Self::write, 3),
            (Self::fault, 4),
            (Self::stall, 1),
            (Self::heal, 2),
            (Self::transfer, 1),
            (Self::assign, 2),
        ];
        if only_cuts {
            draws.clear();
        } else if self.rng.random_bool(0.5) {
            draws.retain(|_| self.rng.random_bool(0.5));
        }
        draws.push((Self::change, 6));
        draws.push((
            if self.offers(CUT) {
                Self::cut
            } else {
                Self::fault
            },
            6,
        ));
        self.open(only_cuts);
        for _ in 0..ATTEMPTS {
            if self.play.moves.len() == MOVES {
                break;
            }
            let drawn = if !self.has_quorum() && self.rng.random_bool(0.5) {
                self.heal()
            } else {
                let chosen = draws.choose_weighted(self.rng, |(_, weight)| *weight);
                chosen.ok().and_then(|(draw, _)| draw(&mut self))
            };
            self.play.moves.extend(drawn);
        }
        self.play
    }

    /// What only sets the scene is of most use at the start.
    fn open(&mut self, only_cuts: bool) {
        // Each has then connected to the others. A first connection may wait behind those that a cut blocks.
        if self.vocabulary.capabilities.transfer.is_some() && self.rng.random_bool(0.8) {
            let voters = (0..self.voters.min(self.members.len())).rev();
            self.play
                .moves
                .push(Move::Request(Request::Transfer(voters.collect())));
        }
        let stall = (self.rng.random_bool(if only_cuts { 0.3 } else { 0.7 })
            && !self.play.has_changes)
            .then(|| self.stall());
        let grow = (!only_cuts && self.voters == FIRST_VOTERS && self.rng.random_bool(0.5))
            .then(|| self.assign());
        self.play
            .moves
            .extend([stall, grow].into_iter().flatten().flatten());
        if self.play.can_send() && self.has_quorum() {
            self.play
                .moves
                .push(Move::Request(Request::Write(self.many_writes())));
        }
    }

    fn draw_cluster(&mut self, workload: Option<&str>, has_changes: bool) {
        let vocabulary = self.vocabulary;
        self.play.workload = workload.map(str::to_owned);
        self.play.has_changes = vocabulary.has_changes && (has_changes || workload.is_none());
        self.next_joiner = if self.play.has_changes {
            vocabulary.settings[0].initial
        } else {
            vocabulary.all_nodes.len()
        };
        self.members = (0..self.next_joiner).collect();
        self.voters = vocabulary.voters;
        let (mut variations, mut taken) = (Vec::from_iter(&vocabulary.variations), BTreeSet::new());
        variations.shuffle(self.rng);
        for variation in variations {
            if self.rng.random_bool(0.5)
                && (variation.allows_changes || !self.play.has_changes)
                && variation.options.keys().all(|name| taken.insert(name))
            {
                self.play.variations.push(variation.label.clone());
                self.voters = self.voters.max(variation.voters);
            }
        }
    }

    fn offers(&self, kind: &str) -> bool {
        self.kinds.iter().any(|own| own == kind)
    }

    fn exposes_raft(&self) -> bool {
        let membership = self.vocabulary.capabilities.membership.as_ref();
        membership.is_some_and(|membership| membership.exposes_raft())
    }

    fn has_quorum(&self) -> bool {
        let voters = &self.members[..self.voters.min(self.members.len())];
        let mut lost = BTreeSet::new();
        for (at, (lasting, target)) in self.active.iter().enumerate() {
            match target {
                Victim::All | Victim::Majority => return false,
                _ if *lasting == Lasting::Stall => {}
                Victim::Node(node) => lost.extend(voters.iter().position(|voter| voter == node)),
                // Each time another node leads.
                _ => lost.extend([voters.len() + at]),
            }
        }
        lost.len() * 2 < voters.len()
    }

    fn replace(&mut self, lasting: Lasting, targets: &[Victim]) {
        self.active.retain(|(own, _)| *own != lasting);
        self.active
            .extend(targets.iter().map(|target| (lasting, *target)));
    }

    fn any_member(&mut self) -> usize {
        self.members.choose(self.rng).copied().unwrap_or_default()
    }

    fn member(&mut self) -> usize {
        if self.members.contains(&self.focus) && self.rng.random_bool(0.7) {
            self.focus
        } else {
            self.any_member()
        }
    }

    /// Crashes and cuts are quick and go deep, so they come more often.
    fn fault_kind(&mut self, except: &[&str]) -> Option<String> {
        let weight = |kind: &String| match kind.as_str() {
            kind if except.contains(&kind) => 0u32,
            CUT | "kill" => 6,
            "lose-writes" | "power-cut" => 4,
            _ => 1,
        };
        self.kinds.choose_weighted(self.rng, weight).ok().cloned()
    }

    fn cut(&mut self) -> Option<Move> {
        let (one, other) = (Victim::Node(self.member()), Victim::Node(self.any_member()));
        let has_pairs = self.voters.min(self.members.len()) > FIRST_VOTERS;
        let mut side = match self.rng.random_range(0..if has_pairs { 10 } else { 4 }) {
            0..3 => vec![Victim::Leader],
            3 => vec![one],
            4..8 => vec![Victim::Leader, one],
            _ => vec![one, other],
        };
        side.dedup_by_key(|node| match node {
            Victim::Leader if self.vocabulary.capabilities.leader.is_none() => Victim::Node(0),
            _ => *node,
        });
        if side[0] != Victim::Leader
            && side
                .iter()
                .all(|node| self.active.contains(&(Lasting::Cut, *node)))
        {
            return None;
        }
        let request = match self.rng.random_range(0..10) {
            _ if side[0] != Victim::Leader => None,
            0..6 => self.play.can_send().then_some(Request::Write(1)),
            6..8 if self.exposes_raft() && self.play.has_changes => {
                self.leaver().map(Request::RemoveDirectly)
            }
            6..8 if self.exposes_raft() => Some(Request::Assign(
                vec![*self.members.last()?],
                self.lower_role(),
            )),
            _ => None,
        };
        self.replace(Lasting::Cut, &side);
        Some(Move::Cut {
            side,
            request,
            elects: self.has_quorum(),
        })
    }

    fn fault(&mut self) -> Option<Move> {
        let kind = self.fault_kind(&[CUT, STALL, WIPE])?;
        let is_crash =
            kind == "kill" || harness_workloads::judges::CUTS.contains(&fault_of(&kind)?.name);
        let target = match self.rng.random_range(0..if is_crash { 10 } else { 6 }) {
            0..4 => Victim::Node(self.member()),
            4..6 => Victim::Leader,
            6 => Victim::Majority,
            _ => Victim::All,
        };
        let stays =
            !is_crash || (kind == "kill" && target != Victim::All && self.rng.random_bool(0.4));
        self.replace(Lasting::Fault, stays.then_some(target).as_slice());
        if ends_stall(&kind) {
            self.replace(Lasting::Stall, &[]);
        }
        Some(Move::Fault {
            kind: self.vocabulary.draw_process(&kind, target, self.rng),
            target,
            stays,
            elects: self.has_quorum(),
        })
    }

    fn stall(&mut self) -> Option<Move> {
        self.offers(STALL).then_some(())?;
        let class = self
            .file_classes
            .choose(self.rng)
            .cloned()
            .unwrap_or_default();
        let target = match self.rng.random_range(0..10) {
            0 => Victim::Majority,
            1..5 => Victim::Leader,
            _ => Victim::Node(self.member()),
        };
        self.replace(Lasting::Stall, &[target]);
        Some(Move::Stall { class, target })
    }

    fn heal(&mut self) -> Option<Move> {
        let (lasting, _) = *self.active.choose(self.rng)?;
        // A stall pays by what happens while it lasts.
        (lasting != Lasting::Stall || !self.has_quorum() || self.rng.random_bool(0.3))
            .then_some(())?;
        self.replace(lasting, &[]);
        Some(Move::Heal(lasting))
    }

    /// Enough for a frequent snapshot, unless each write has to start a client program.
    fn many_writes(&self) -> usize {
        from_file::of(self.vocabulary.plain_run.config.system).map_or(10, |_| 2)
    }

    fn write(&mut self) -> Option<Move> {
        self.play.can_send().then_some(())?;
        let is_many = self.has_quorum() && self.rng.random_bool(0.6);
        Some(Move::Request(Request::Write(if is_many {
            self.many_writes()
        } else {
            1
        })))
    }

    fn transfer(&mut self) -> Option<Move> {
        self.vocabulary.capabilities.transfer.as_ref()?;
        self.has_quorum()
            .then(|| Move::Request(Request::Transfer(vec![self.member()])))
    }

    fn lower_role(&mut self) -> Role {
        if self.rng.random_bool(0.6) {
            Role::Spare
        } else {
            Role::StandBy
        }
    }

    /// Goes from three voters to all, or back. The invariants of membership would blame the system for such roles.
    fn assign(&mut self) -> Option<Move> {
        (self.exposes_raft() && !self.play.has_changes && self.has_quorum()).then_some(())?;
        let role;
        (role, self.voters) = if self.voters > FIRST_VOTERS {
            (self.lower_role(), FIRST_VOTERS)
        } else {
            (Role::Voter, self.members.len())
        };
        Some(Move::Request(Request::Assign(
            self.members[FIRST_VOTERS..].to_vec(),
            role,
        )))
    }

    /// One of the first members, since a join may have failed. At most one of them leaves, and late: two voters
    /// stand no fault.
    fn leaver(&mut self) -> Option<usize> {
        let is_whole = self.vocabulary.settings[0].initial == FIRST_VOTERS
            && self.members.starts_with(&[0, 1, 2]);
        (is_whole && self.play.moves.len() >= MOVES * 2 / 3)
            .then(|| self.members.remove(self.rng.random_range(0..FIRST_VOTERS)))
    }

    /// No node joins twice, since only one that is certainly out may be wiped.
    fn change(&mut self) -> Option<Move> {
        // A change could wait for a stalled leader until its deadline, and the play with it. Episodes try that.
        let is_stalled = self
            .active
            .iter()
            .any(|(lasting, _)| *lasting == Lasting::Stall);
        (self.play.has_changes && self.has_quorum() && !is_stalled).then_some(())?;
        let joiner = self.next_joiner;
        Some(Move::Request(match self.rng.random_range(0..6) {
            0 => Request::Change(Change::Remove(self.leaver()?)),
            1 if self.exposes_raft() => Request::RemoveDirectly(self.leaver()?),
            1 if self.vocabulary.can_leave() => Request::Change(Change::Leave(self.leaver()?)),
            _ => {
                self.vocabulary.nodes.get(joiner)?;
                self.next_joiner += 1;
                self.members.push(joiner);
                Request::Change(Change::Join(joiner, None))
            }
        }))
    }
}

fn needs_layer(kind: &str) -> bool {
    fault_of(kind).is_some_and(|fault| fault.needs.option.is_some())
}
