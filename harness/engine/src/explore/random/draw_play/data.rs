//! Varies a run of lanes in a search of data: its rate, its size, its procedures, and the functions at which its faults come.

use rand::{Rng, seq::IndexedRandom as _};

use super::PlayDrawing;
use crate::explore::{
    random::{
        episode::Victim,
        load_functions::LoadFunctions,
        play::Move,
        weights::{Weights, draw_weighted},
    },
    vocabulary::{PARTITION, WIPE, fault_of, is_write_error},
};

/// Operations per second. The last is more than most clients manage, so requests queue up and the log grows quickly.
const RATE_WEIGHTS: &Weights<u32> = &[(60, 3), (200, 3), (2000, 1)];
/// Small clusters cost less, and each of their members does a larger part of the work.
const CHANCE_OF_SMALL_CLUSTER: f64 = 0.85;
/// The product's procedures rewrite its files, so most runs have them.
const CHANCE_OF_PROCEDURES: f64 = 0.7;
/// Such a fault has the whole run to itself.
const CHANCE_OF_FAULT_ON_ONE_MEMBER: f64 = 0.15;
const CHANCE_OF_FUNCTIONS: f64 = 0.6;
/// So many members each get a function of their own, since a search has far more functions than runs.
const AIMED_MEMBERS_MAX: usize = 3;
/// A crash or a delay has done its harm at once, so it is short and comes often.
const AIMED_DURATION_S: u64 = 1;
/// Long enough for the member to start, and to take part in elections.
const ON_ONE_MEMBER_DURATION_S: u64 = 7;

impl PlayDrawing<'_> {
    pub(super) fn vary_load_and_cluster(&mut self) {
        self.play.rate = Some(draw_weighted(RATE_WEIGHTS, self.rng));
        if self.chance(CHANCE_OF_SMALL_CLUSTER) {
            let mut sizes = self.vocabulary.small_clusters();
            let given = &self.vocabulary.given_faults.kinds;
            sizes.retain(|size| *size > 1 || !given.iter().any(|kind| needs_peers(kind)));
            self.play.nodes = sizes.choose_weighted(self.rng, |size| *size).ok().copied();
        }
        if self.members() == 1 {
            self.fault_kinds.retain(|kind| !needs_peers(kind));
        }
        if self.chance(CHANCE_OF_PROCEDURES) {
            let workload = self.play.workload.as_deref().unwrap_or_default();
            let procedures = self
                .vocabulary
                .offer
                .search_scope
                .procedures_beside(workload);
            self.play.procedures = procedures.into_iter().map(str::to_owned).collect();
        }
    }

    fn members(&self) -> usize {
        self.play.nodes.unwrap_or(self.vocabulary.all_nodes.len())
    }

    /// Those of the kinds that the run's variations permit.
    fn permitted(&self, kinds: &[String]) -> Vec<String> {
        let mut kinds = kinds.to_vec();
        for variation in &self.vocabulary.variations {
            if self.vocabulary.given_faults.kinds.is_empty()
                && self.play.variations.contains(&variation.label)
            {
                kinds.retain(|kind| variation.offer.search_scope.permits(kind));
            }
        }
        kinds
    }

    /// Returns whether it has added one.
    pub(super) fn add_lane_on_one_member(&mut self) -> bool {
        let kinds = self.permitted(&self.vocabulary.data.on_one_member);
        let members = self.members();
        if let Some(kind) = kinds.choose(self.rng)
            && members > 1
            && self.chance(CHANCE_OF_FAULT_ON_ONE_MEMBER)
        {
            self.play.moves.push(Move::Lane {
                kind: kind.clone(),
                target: Some(Victim::Node(self.rng.random_range(0..members))),
                duration_s: ON_ONE_MEMBER_DURATION_S,
                function: None,
            });
        }
        !self.play.moves.is_empty()
    }

    /// Returns whether it has added any.
    pub(super) fn add_lanes_at_functions(&mut self, functions: &mut LoadFunctions) -> bool {
        if !self.fault_kinds.is_empty() && !self.chance(CHANCE_OF_FUNCTIONS) {
            return false;
        }
        let mut kinds = self.permitted(&self.vocabulary.data.at_functions);
        kinds.retain(|kind| !is_write_error(kind));
        // One kind for all members, so that a failure says which kind has caused it.
        let Some(kind) = kinds.choose(self.rng) else {
            return false;
        };
        let server = self.vocabulary.offer.capabilities.process(None);
        let hosts = (0..self.members()).filter(|node| server.iter().all(|it| it.runs_on(*node)));
        for node in hosts.take(AIMED_MEMBERS_MAX) {
            if let Some(function) = functions.draw(&self.play, self.rng) {
                self.play.moves.push(Move::Lane {
                    kind: kind.clone(),
                    target: Some(Victim::Node(node)),
                    duration_s: AIMED_DURATION_S,
                    function: Some(function),
                });
            }
        }
        !self.play.moves.is_empty()
    }
}

/// Whether the fault makes no sense in a cluster of one, or must lose its data.
fn needs_peers(kind: &str) -> bool {
    let damages_files =
        fault_of(kind).is_some_and(|fault| fault.options.iter().any(|it| it.name == "rejoin"));
    let is_of_network = fault_of(kind).is_some_and(|fault| fault.needs.traffic);
    [PARTITION, WIPE, "leader-transfer"].contains(&kind) || is_of_network || damages_files
}
