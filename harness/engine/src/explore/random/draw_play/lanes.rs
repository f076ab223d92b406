//! Draws a run of lanes: a data workload under load, beside one or two faults that repeat on a schedule.
//!
//! This is the classic run of Jepsen. It covers the workloads and the rates of writes that plays and episodes lack.

use harness_workloads::workload::{instances, set};

use super::{PlayDrawing, PlayStyle, data::RATE_WEIGHTS};
use crate::explore::{
    random::{
        episode::Victim,
        load_functions::LoadFunctions,
        play::{Move, Play},
        weights::{Weights, draw_weighted},
    },
    vocabulary::{WIPE, is_write_error, storage_option},
};

/// Operations per second of `set`. Its writes are cheap, so the log can grow past the default limits of snapshots.
const RATE_OF_SET: u32 = 400;
/// Operations per second of the other workloads, whose operations cost more to run and to check.
const RATE_OF_OTHER_WORKLOADS: u32 = 60;
/// Each request about an instance takes up to a second of processor time.
const RATE_OF_INSTANCES: u32 = 2;
/// A random target seldom is the leader, whose faults matter most. So this share of the lanes always hits the leader.
const CHANCE_OF_LEADER_LANE: f64 = 0.4;
/// How long each fault of a lane lasts: about an election, several elections, or longer than the bounds of service.
const DURATION_WEIGHTS_S: &Weights<u64> = &[(2, 2), (7, 2), (18, 1)];
/// Write errors end early enough for the restart that follows them.
const WRITE_ERROR_DURATION_WEIGHTS_S: &Weights<u64> = &[(2, 1), (7, 1)];

impl PlayDrawing<'_> {
    /// `turn` counts the earlier runs of lanes.
    pub fn lanes(self, turn: usize, functions: &mut LoadFunctions) -> Play {
        if !self.vocabulary.data.is_wanted {
            return self.usual_lanes(turn);
        }
        self.lanes_of_data(turn, functions)
    }

    /// The data workloads take turns, and each has joins and removals in every second of its turns, or every fourth in a
    /// search of data. A search with holdings has only their workload.
    pub(super) fn usual_lanes(mut self, turn: usize) -> Play {
        let workloads = match self.vocabulary.offer.has_holdings {
            true => &[instances::DESCRIPTOR.name][..],
            false => &self.vocabulary.workloads,
        };
        let turns_per_round = workloads.len().max(1);
        let (round, position) = (turn / turns_per_round, turn % turns_per_round);
        let workload = workloads.get(position).copied();
        let turns_per_change = if self.vocabulary.data.is_wanted { 4 } else { 2 };
        let wants_changes = (round + position) % turns_per_change == 1;
        self.draw_specials(PlayStyle::Mixed);
        // Only the workload that changes the membership does procedures.
        self.specials.upgrades &= wants_changes;
        self.draw_cluster(workload, wants_changes);
        self.play.rate = Some(match workload {
            _ if self.vocabulary.data.is_wanted => draw_weighted(RATE_WEIGHTS, self.rng),
            Some(name) if name == set::DESCRIPTOR.name => RATE_OF_SET,
            Some(name) if name == instances::DESCRIPTOR.name => RATE_OF_INSTANCES,
            _ => RATE_OF_OTHER_WORKLOADS,
        });
        self.add_themes();
        if self.vocabulary.offer.has_holdings && turn == 0 {
            // The survey makes no requests about volumes and networks. After a fault, a known defect could hide their errors.
            return self.finish();
        }

        let write_error = self.specials.write_error.clone();
        if self.vocabulary.data.is_wanted && !self.play.has_changes && write_error.is_none() {
            self.vary_cluster();
        }
        if let Some(first) = write_error.or_else(|| self.draw_fault_kind(&[])) {
            self.add_lane(&first);
            self.fault_kinds.retain(|kind| can_combine(&first, kind));
            if let Some(second) = self.draw_fault_kind(&[WIPE]) {
                self.add_lane(&second);
            }
        }
        self.finish()
    }

    fn add_lane(&mut self, kind: &str) {
        let hits_leader =
            self.chance(CHANCE_OF_LEADER_LANE) && self.vocabulary.fits(kind, Victim::Leader);
        let (target, possible_victims) = if hits_leader {
            (Some(Victim::Leader), Victim::Leader)
        } else {
            (None, Victim::All)
        };
        let target = if self.play.nodes == Some(1) {
            Some(Victim::Node(0))
        } else {
            target
        };
        let vocabulary = self.vocabulary;
        let kind = vocabulary.draw_process(kind, possible_victims, self.rng);
        let duration_s = self.draw_lane_duration_s(&kind);
        self.play.moves.push(Move::Lane {
            kind,
            target,
            duration_s,
        });
    }

    fn draw_lane_duration_s(&mut self, kind: &str) -> u64 {
        if is_write_error(kind) {
            return draw_weighted(WRITE_ERROR_DURATION_WEIGHTS_S, self.rng);
        }
        let is_long = std::mem::take(&mut self.specials.wants_long_fault);
        match self.vocabulary.long_fault_ms {
            Some(duration_ms) if is_long => duration_ms.div_ceil(1000),
            _ => draw_weighted(DURATION_WEIGHTS_S, self.rng),
        }
    }
}

/// Whether a lane of `second` may run beside a lane of `first`. A wipe is always the only fault of its run, and two
/// faults of one disk exclude each other.
fn can_combine(first: &str, second: &str) -> bool {
    let share_disk = storage_option(first).is_some() && storage_option(second).is_some();
    first != second && first != WIPE && !share_disk
}
