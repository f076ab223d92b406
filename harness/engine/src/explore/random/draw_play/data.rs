//! Draws the runs of lanes in a search of data. They take turns at five aims, and vary the rate, the size and the procedures.

use std::collections::BTreeSet;

use harness_core::internal::Effect;
use harness_workloads::workload::stream;
use rand::{Rng, seq::IndexedRandom as _};

use super::PlayDrawing;
use crate::explore::{
    random::{
        episode::Victim,
        load_functions::{LoadFunctions, Work},
        play::{HIGHEST_RATE, Move, Play},
        weights::Weights,
    },
    vocabulary::{KILL, PARTITION, acts_on_thread, effects_of, is_power_cut},
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Aim {
    /// Many short faults, each at another function that the load enters.
    Functions(Work),
    /// All members crash at once, again and again. Then no peer can make up for what a member's own recovery loses.
    /// Kills and power cuts each have a turn, since what a power cut loses would hide what a mere kill does.
    Recovery { cuts_power: bool },
    /// One member is cut off under the highest load, until it needs a snapshot to catch up.
    Lag,
    /// A further fault that the product promises to survive on one member.
    Promise,
    /// Faults on a schedule, as in any search. Such a run also replaces one whose aim does not fit the product.
    Usual,
}

/// Their number is a prime, so that the usual runs reach each workload.
const TURNS: [Aim; 11] = [
    Aim::Functions(Work::Requests),
    Aim::Usual,
    Aim::Recovery { cuts_power: false },
    Aim::Lag,
    Aim::Functions(Work::Requests),
    Aim::Promise,
    Aim::Functions(Work::Procedures),
    Aim::Functions(Work::Requests),
    Aim::Recovery { cuts_power: true },
    Aim::Promise,
    Aim::Functions(Work::Upkeep),
];

/// At so many operations a second, a member nearly always has writes that it has not yet flushed.
const BUSY_RATE: u32 = 80;
pub(super) const RATE_WEIGHTS: &Weights<u32> = &[(BUSY_RATE, 3), (200, 1)];
/// Small clusters cost less, and each of their members does a larger part of the work.
const CHANCE_OF_SMALL_CLUSTER: f64 = 0.85;
/// The product's procedures rewrite its files, so most runs have them.
const CHANCE_OF_PROCEDURES: f64 = 0.7;
/// A variation may weaken what the product promises, so the other runs at functions keep the variations that were drawn.
const CHANCE_OF_ALL_VARIATIONS: f64 = 0.7;
/// The other runs at functions have several members, since only a peer shows that one has applied its log wrongly.
const CHANCE_OF_DRAWN_SIZE: f64 = 0.4;
const FUNCTIONS_PER_RUN: usize = 20;
/// A fault on a timer sometimes meets a function by itself, but it never holds one thread back.
const CHANCE_OF_DELAY: f64 = 0.75;
const CHANCE_OF_CRASH_IN_DELAY: f64 = 0.65;
const CRASH_OF_ALL_DURATION_S: u64 = 1;
const LAG_DURATION_S: u64 = 50;
/// Long enough for the member to start, and to take part in elections.
const PROMISE_DURATION_S: u64 = 7;

impl PlayDrawing<'_> {
    pub(super) fn lanes_of_data(mut self, turn: usize, functions: &mut LoadFunctions) -> Play {
        let aim = match TURNS[turn % TURNS.len()] {
            aim @ Aim::Functions(_) => aim,
            _ if self.fault_kinds.is_empty() => Aim::Functions(Work::Requests),
            aim => aim,
        };
        let undrawn = (self.play.clone(), self.fault_kinds.clone());
        let workload = self.draw_busy_cluster(turn);
        self.play.trims = match aim {
            // The functions of a trim must run both when they are learnt and when a fault waits for them.
            Aim::Functions(_) => Some(true),
            // A trim would discard the entries that the one member lacks.
            Aim::Lag | Aim::Promise => Some(false),
            Aim::Recovery { .. } | Aim::Usual => None,
        };
        match aim {
            Aim::Functions(work) if !self.vocabulary.data.at_functions.is_empty() => {
                // The run to learn from may have failed, so each round of turns begins with another until one has served.
                let learns = functions.begin_to_learn(workload, turn.is_multiple_of(TURNS.len()));
                if learns || self.chance(CHANCE_OF_ALL_VARIATIONS) {
                    self.add_all_variations();
                }
                if learns {
                    self.add_procedures();
                    return self.finish();
                }
                if self.chance(CHANCE_OF_DRAWN_SIZE) {
                    self.draw_small_cluster();
                }
                self.add_faults_at_functions(workload, work, functions);
            }
            Aim::Recovery { cuts_power } => {
                // A search may have only one round of turns, and variations often change what is synced.
                if cuts_power && turn < TURNS.len() {
                    self.add_variations_for_crashes();
                }
                self.add_crashes_of_all(cuts_power);
            }
            Aim::Lag if self.offers(PARTITION) => {
                self.add_all_variations();
                self.play.rate = Some(HIGHEST_RATE);
                for kind in self.permitted(&[PARTITION.to_owned()]) {
                    self.add_lane_on_one_member(&kind, LAG_DURATION_S);
                }
            }
            Aim::Promise => {
                if let Some(kind) = self
                    .permitted(&self.vocabulary.data.on_one_member)
                    .choose(self.rng)
                {
                    self.add_lane_on_one_member(kind, PROMISE_DURATION_S);
                }
            }
            _ => {}
        }
        if self.play.moves.is_empty() {
            (self.play, self.fault_kinds) = undrawn;
            return self.usual_lanes(turn);
        }
        self.finish()
    }

    /// Draws a small cluster of several members under a steady load, and returns its workload.
    pub(super) fn draw_busy_cluster(&mut self, turn: usize) -> &'static str {
        // A stream shows the place of each write in each member's copy, so it notices the most.
        let workloads = &self.vocabulary.workloads;
        let workload = match workloads.contains(&stream::DESCRIPTOR.name) {
            true => stream::DESCRIPTOR.name,
            false => workloads[turn % workloads.len()],
        };
        self.draw_cluster(Some(workload), false);
        self.play.nodes = self
            .vocabulary
            .small_clusters()
            .pop()
            .filter(|size| *size > 1);
        self.play.rate = Some(BUSY_RATE);
        workload
    }

    pub(super) fn vary_cluster(&mut self) {
        if self.chance(CHANCE_OF_SMALL_CLUSTER) {
            self.draw_small_cluster();
        }
        if self.chance(CHANCE_OF_PROCEDURES) {
            self.add_procedures();
        }
    }

    fn draw_small_cluster(&mut self) {
        let mut sizes = self.vocabulary.small_clusters();
        let given = &self.vocabulary.given_faults.kinds;
        sizes.retain(|size| *size > 1 || !given.iter().any(|kind| needs_peers(kind)));
        self.play.nodes = sizes.choose(self.rng).copied();
        if self.members() == 1 {
            self.fault_kinds.retain(|kind| !needs_peers(kind));
        }
    }

    fn add_procedures(&mut self) {
        let workload = self.play.workload.as_deref().unwrap_or_default();
        let procedures = self
            .vocabulary
            .offer
            .search_scope
            .procedures_beside(workload);
        self.play.procedures = procedures.into_iter().map(str::to_owned).collect();
    }

    /// Each variation may make the product enter further functions, such as those of snapshots. Of those that set the same option, the first counts.
    fn add_all_variations(&mut self) {
        let mut varied = BTreeSet::new();
        let fitting = self.vocabulary.variations.iter();
        let fitting = fitting.filter(|it| it.options.keys().all(|name| varied.insert(name)));
        self.play.variations = fitting.map(|it| it.label.clone()).collect();
    }

    /// All variations, or none if the product need not survive a kill with them.
    pub(super) fn add_variations_for_crashes(&mut self) {
        self.add_all_variations();
        if self.permitted(&[KILL.to_owned()]).is_empty() {
            self.play.variations.clear();
        }
        self.fault_kinds = self.permitted(&self.vocabulary.faults_of_plays());
    }

    pub(super) fn members(&self) -> usize {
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

    fn add_crashes_of_all(&mut self, cuts_power: bool) {
        self.fault_kinds.retain(|kind| {
            if cuts_power {
                is_power_cut(kind)
            } else {
                kind == KILL
            }
        });
        if let Some(kind) = self.draw_fault_kind(&[]) {
            self.play.moves.push(Move::Lane {
                kind,
                target: Some(Victim::All),
                duration_s: CRASH_OF_ALL_DURATION_S,
            });
        }
    }

    fn add_lane_on_one_member(&mut self, kind: &str, duration_s: u64) {
        let members = self.members();
        if members > 1 {
            self.play.moves.push(Move::Lane {
                kind: kind.to_owned(),
                target: Some(Victim::Node(self.rng.random_range(0..members))),
                duration_s,
            });
        }
    }

    fn add_faults_at_functions(
        &mut self,
        workload: &str,
        work: Work,
        functions: &mut LoadFunctions,
    ) {
        let kinds = self.permitted(&self.vocabulary.data.at_functions);
        let delay = kinds.iter().find(|kind| acts_on_thread(kind));
        // A run has one kind of crash, so that a failure says which kind has caused it.
        self.fault_kinds.retain(|kind| kinds.contains(kind));
        let crash = self.draw_fault_kind(&[]);
        // The crash in a delay has the target of that delay, which must not overrule the user's.
        let may_combine = self.vocabulary.given_faults.with_target.is_empty();
        let server = self.vocabulary.offer.capabilities.process(None);
        let hosts = (0..self.members()).filter(|node| server.iter().all(|it| it.runs_on(*node)));
        for node in hosts.cycle().take(FUNCTIONS_PER_RUN) {
            let (kind, crash) = match (delay, &crash) {
                (Some(delay), _) if crash.is_none() || self.chance(CHANCE_OF_DELAY) => (
                    delay,
                    crash
                        .clone()
                        .filter(|_| may_combine && self.chance(CHANCE_OF_CRASH_IN_DELAY)),
                ),
                (_, Some(crash)) => (crash, None),
                _ => return,
            };
            let Some((function, occasion)) = functions.draw(workload, work, self.rng) else {
                return;
            };
            self.play.moves.push(Move::AtFunction {
                kind: kind.clone(),
                target: Victim::Node(node),
                function,
                crash,
                procedure: occasion.procedure(),
            });
        }
    }
}

/// Whether the fault makes no sense in a cluster of one, or must lose its data.
fn needs_peers(kind: &str) -> bool {
    effects_of(kind).has_any(&[
        Effect::CutsLinks,
        Effect::DegradesLinks,
        Effect::MovesLeader,
        Effect::DeletesData,
        Effect::DamagesFile,
    ])
}
