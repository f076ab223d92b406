//! Draws plays and runs of lanes. These draws use no feedback from earlier runs, except files and functions to aim at.
//!
//! 1. Most faults of a play go to the leader or to one chosen node, the focus, so that the faults meet.
//! 2. Half of the plays leave out about half of the kinds of moves, so that the remaining kinds come in longer
//!    sequences (swarm testing: Groce et al., ISSTA 2012). Some plays consist of partitions only.
//! 3. The drawing tracks the state that the cluster should be in, and avoids moves that would do nothing there.
//!
//! This file draws the outline of a play, `moves` draws a single move, and `lanes` draws a run of lanes, which `data`
//! varies. `special` draws what only some plays have, such as write errors or an upgrade, and `durability` draws those with a fixed outline.
//! To add a kind of move, give it a variant of `MoveKind`, a weight here, and a function in `moves`.
//!
//! The order of the draws decides which play a seed gives, so a condition that draws must keep its place.

use std::collections::BTreeSet;

use harness_workloads::workload::set;
use rand::{
    Rng, RngCore,
    seq::{IndexedRandom as _, SliceRandom as _},
};

mod data;
mod durability;
mod expected;
mod lanes;
mod moves;
mod special;

use self::{
    expected::{CORE_VOTERS, ExpectedCluster},
    moves::MoveKind,
    special::Specials,
};
use super::{
    play::{Move, Play},
    weights::{Weights, draw_weighted},
};
use crate::explore::{
    random::request::Request,
    vocabulary::{KILL, PARTITION, Vocabulary, is_power_cut, is_write_error},
};

/// The length of a play: enough for several changes of leader, and short enough to replay and shrink.
const MOVES_PER_PLAY: usize = 16;
/// A drawn move may not fit the state of the cluster. After this many draws, the play stays as short as it is.
const MAX_DRAWS_PER_PLAY: usize = 400;

/// Which node is the focus. The first node is preferred, because it leads a new cluster.
const FOCUS_WEIGHTS: &Weights<usize> = &[(0, 2), (1, 1), (2, 1)];
/// The chance of each of the system's variations. At one half, all their combinations are equally likely.
const CHANCE_OF_VARIATION: f64 = 0.5;

/// Some defects of elections need many partitions in a row, which a mixed play hardly ever has.
const CHANCE_OF_ONLY_PARTITIONS: f64 = 0.2;
/// Few plays have joins and removals, because those are slow and episodes concentrate on them.
const CHANCE_OF_CHANGES: f64 = 0.15;
/// Most plays have no background load, so that their moves alone decide what each node's log holds.
const CHANCE_OF_LOAD: f64 = 0.3;
/// Operations per second of that load. It is mostly light, since several labs share the machine.
const RATE_WEIGHTS: &Weights<u32> = &[(10, 2), (100, 1)];

/// The kinds of moves that a play may leave out. Faults and writes are the most frequent: a defect needs both.
const OPTIONAL_MOVE_WEIGHTS: &Weights<MoveKind> = &[
    (MoveKind::Write, 3),
    (MoveKind::Fault, 4),
    (MoveKind::Stall, 1),
    (MoveKind::Heal, 2),
    (MoveKind::Transfer, 1),
    (MoveKind::Assign, 2),
];
/// A change fits only the few plays that have joins and removals, and there it should be a main move.
const CHANGE_WEIGHT: u32 = 6;
/// Partitions drive a play, since they replace the leader and leave logs that differ.
const PARTITION_WEIGHT: u32 = 6;
/// The chance that a play leaves out some optional kinds of moves, and the chance that it then keeps a given kind.
const CHANCE_OF_FEWER_KINDS: f64 = 0.5;
const CHANCE_TO_KEEP_KIND: f64 = 0.5;
/// Little happens without a quorum, so the next move then often heals a fault.
const CHANCE_TO_HEAL_WITHOUT_QUORUM: f64 = 0.5;

/// Most plays first make each voter the leader once, so that all voters have connected to each other. Otherwise a
/// node's first connection may have to wait behind connections that a partition blocks.
const CHANCE_OF_OPENING_TRANSFERS: f64 = 0.8;
/// A stall shows a defect only if other moves happen during it, so most plays begin with one.
const CHANCE_OF_OPENING_STALL: f64 = 0.7;
/// A play of partitions only would never end that stall, so it gets one less often.
const CHANCE_OF_OPENING_STALL_AMONG_PARTITIONS: f64 = 0.3;
/// Clusters of three voters and clusters in which all members vote are tried equally often.
const CHANCE_OF_OPENING_PROMOTION: f64 = 0.5;

/// Weights of the kinds of faults. Partitions and crashes take little time and force a recovery, so they come most.
const PARTITION_OR_KILL_WEIGHT: u32 = 6;
const POWER_CUT_WEIGHT: u32 = 4;
/// Few plays have write errors, and in those they are a main fault.
const WRITE_ERROR_WEIGHT: u32 = 8;
const OTHER_FAULT_WEIGHT: u32 = 1;

/// Which kinds of moves a play draws from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PlayStyle {
    Mixed,
    OnlyPartitions,
}

/// The state of drawing one play or one run of lanes.
pub struct PlayDrawing<'a> {
    vocabulary: &'a Vocabulary,
    /// Words in the names of the files that the system wrote in earlier runs.
    file_classes: Vec<String>,
    rng: &'a mut dyn RngCore,
    /// What has been drawn so far.
    play: Play,
    /// The kinds of faults that may still be drawn.
    fault_kinds: Vec<String>,
    /// The node that gets most of the faults that do not go to the leader.
    focus: usize,
    cluster: ExpectedCluster,
    specials: Specials,
}

impl<'a> PlayDrawing<'a> {
    /// `seed` is the seed of the run. The play itself is drawn from `rng`.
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
            fault_kinds: vocabulary.faults_of_plays(),
            focus: draw_weighted(FOCUS_WEIGHTS, rng),
            cluster: ExpectedCluster::default(),
            specials: Specials::default(),
            rng,
        }
    }

    /// `turn` counts the earlier plays.
    pub fn play(mut self, turn: usize) -> Play {
        if self.try_play_of_durability(turn) {
            return self.finish();
        }
        let workload = self.draw_workload();
        let style = if self.offers(PARTITION) && self.chance(CHANCE_OF_ONLY_PARTITIONS) {
            PlayStyle::OnlyPartitions
        } else {
            PlayStyle::Mixed
        };
        let wants_changes = style == PlayStyle::Mixed && self.chance(CHANCE_OF_CHANGES);
        self.draw_specials(style);
        self.draw_cluster(workload, wants_changes || self.specials.upgrades);
        self.play.rate = self.draw_rate(style);
        self.add_themes();
        let mut move_weights = self.draw_move_weights(style);
        move_weights.extend(self.weights_of_special_moves());

        self.add_opening(style);
        self.add_special_opening();
        for _ in 0..MAX_DRAWS_PER_PLAY {
            if self.play.moves.len() >= MOVES_PER_PLAY {
                break;
            }
            if let Some(kind) = self.draw_move_kind(&move_weights) {
                self.add_move_if_it_fits(kind);
            }
        }
        self.finish()
    }

    /// The drawn play, with the targets that `--nemesis` names.
    fn finish(mut self) -> Play {
        self.play.rate = self.vocabulary.given_load.rate.or(self.play.rate);
        let given = &self.vocabulary.given_faults;
        given.aim_play(&mut self.play, self.rng);
        self.play
    }

    /// Prefers `set`, the only workload whose single writes a step can send.
    fn draw_workload(&mut self) -> Option<&'static str> {
        let offered = &self.vocabulary.workloads;
        if offered.contains(&set::DESCRIPTOR.name) {
            return Some(set::DESCRIPTOR.name);
        }
        offered.choose(self.rng).copied()
    }

    /// Sets the workload and the first members, and draws the variations.
    fn draw_cluster(&mut self, workload: Option<&str>, wants_changes: bool) {
        let vocabulary = self.vocabulary;
        self.play.workload = workload.map(str::to_owned);
        // Without a data workload, changes of membership are the only operations that a run can have.
        self.play.has_changes = vocabulary.has_changes && (wants_changes || workload.is_none());
        let members = if self.play.has_changes {
            vocabulary.initial_members()
        } else {
            vocabulary.all_nodes.len()
        };

        let mut max_voters = vocabulary.offer.max_voters();
        let mut variations: Vec<_> = vocabulary.variations.iter().collect();
        variations.shuffle(self.rng);
        let mut varied_options = BTreeSet::new();
        for variation in variations {
            let fits_play = variation.allows_changes || !self.play.has_changes;
            if !self.chance(CHANCE_OF_VARIATION) || !fits_play {
                continue;
            }
            // Two variations of one play must not set the same option.
            let mut options = variation.options.keys();
            if options.all(|name| varied_options.insert(name)) {
                self.play.variations.push(variation.label.clone());
                if vocabulary.given_faults.kinds.is_empty() {
                    self.fault_kinds
                        .retain(|kind| variation.offer.search_scope.permits(kind));
                }
                max_voters = max_voters.max(variation.offer.max_voters());
            }
        }
        self.cluster = ExpectedCluster::new(members, max_voters);
    }

    /// The rate of the background load, or `None` for no load.
    fn draw_rate(&mut self, style: PlayStyle) -> Option<u32> {
        // The load lists the members, which the checkers of changes need. It also writes where steps cannot.
        let needs_load = self.play.has_changes || !self.play.can_send();
        let has_load = needs_load || (style == PlayStyle::Mixed && self.chance(CHANCE_OF_LOAD));
        has_load.then(|| draw_weighted(RATE_WEIGHTS, self.rng))
    }

    /// The kinds of moves that this play uses, with their weights.
    fn draw_move_weights(&mut self, style: PlayStyle) -> Vec<(MoveKind, u32)> {
        let mut weights = Vec::new();
        if style == PlayStyle::Mixed {
            weights.extend_from_slice(OPTIONAL_MOVE_WEIGHTS);
            if self.chance(CHANCE_OF_FEWER_KINDS) {
                weights.retain(|_| self.chance(CHANCE_TO_KEEP_KIND));
            }
        }
        // Where partitions are not offered, other faults take their place.
        let main_fault = if self.offers(PARTITION) {
            MoveKind::Partition
        } else {
            MoveKind::Fault
        };
        weights.push((MoveKind::Change, CHANGE_WEIGHT));
        weights.push((main_fault, PARTITION_WEIGHT));
        weights
    }

    fn draw_move_kind(&mut self, weights: &Weights<MoveKind>) -> Option<MoveKind> {
        if !self.cluster.has_quorum() && self.chance(CHANCE_TO_HEAL_WITHOUT_QUORUM) {
            return Some(MoveKind::Heal);
        }
        let chosen = weights.choose_weighted(self.rng, |(_, weight)| *weight);
        chosen.ok().map(|(kind, _)| *kind)
    }

    /// Adds the moves that only prepare the cluster for later moves. They are of most use at the start.
    fn add_opening(&mut self, style: PlayStyle) {
        if self.can_transfer() && self.chance(CHANCE_OF_OPENING_TRANSFERS) {
            // The first node comes last, so that it leads again afterwards.
            let voters = self.cluster.voters().iter().rev().copied().collect();
            self.add_request(Request::Transfer(voters));
        }
        let chance_of_stall = match style {
            PlayStyle::Mixed => CHANCE_OF_OPENING_STALL,
            PlayStyle::OnlyPartitions => CHANCE_OF_OPENING_STALL_AMONG_PARTITIONS,
        };
        // No change is drawn during a stall, so a play with changes does not begin with one.
        if self.chance(chance_of_stall) && !self.play.has_changes {
            self.add_move_if_it_fits(MoveKind::Stall);
        }
        let may_promote = style == PlayStyle::Mixed && self.cluster.max_voters == CORE_VOTERS;
        if may_promote && self.chance(CHANCE_OF_OPENING_PROMOTION) {
            self.add_move_if_it_fits(MoveKind::Assign);
        }
        if self.play.can_send() && self.cluster.has_quorum() {
            self.add_request(Request::Write(self.burst_of_writes()));
        }
    }

    fn add_move_if_it_fits(&mut self, kind: MoveKind) {
        if let Some(drawn) = self.draw_move(kind) {
            self.play.moves.push(drawn);
            self.add_what_follows();
        }
    }

    fn add_request(&mut self, request: Request) {
        self.play.moves.push(Move::Request(request));
    }

    /// Returns `None` if all remaining kinds are `excluded`.
    fn draw_fault_kind(&mut self, excluded: &[&str]) -> Option<String> {
        let weight = |kind: &String| match kind.as_str() {
            kind if excluded.contains(&kind) => 0,
            PARTITION | KILL => PARTITION_OR_KILL_WEIGHT,
            kind if is_power_cut(kind) => POWER_CUT_WEIGHT,
            kind if is_write_error(kind) => WRITE_ERROR_WEIGHT,
            _ => OTHER_FAULT_WEIGHT,
        };
        let chosen = self.fault_kinds.choose_weighted(self.rng, weight);
        chosen.ok().cloned()
    }

    /// Draws whether something with this probability happens.
    fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    fn offers(&self, fault_kind: &str) -> bool {
        self.fault_kinds.iter().any(|kind| kind == fault_kind)
    }

    fn can_transfer(&self) -> bool {
        self.vocabulary.offer.capabilities.transfer.is_some()
    }
}
