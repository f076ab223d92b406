//! A model of a correct system, which generates consistent histories and views from a seed.
//!
//! Joins and removes take the steps of real ones: row pending, certificate on the leader, raft, row active,
//! certificates and caches everywhere. Samples fall between the steps, followers and caches lag for less than
//! the settle time, nodes are killed and restarted, and operations fail or are indeterminate. All of that
//! must be judged valid. Each row of [`TABLE`] then plants one bug.
//!
//! The simulation tests the checker. It is no evidence about a real system.
#![expect(
    clippy::unwrap_used,
    reason = "the model looks up only data that it generated, so a miss is a bug in the mutation table"
)]

mod emit;
mod family;
mod mutations;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    event::{Event, EventType},
    fault::FaultRecord,
    history::{History, pair},
    meta::{
        Meta, NodeMeta, Phase,
        record::{MembershipSettings, RunSettings},
    },
    order::InsertAll,
    verdict::{CheckInput, CheckResult, Unlimited},
    view::{MemberState, Source, View},
};
use rand::Rng;
use serde_json::json;

pub use family::consistent;
pub(crate) use family::family;
pub use mutations::{Mutation, TABLE, gain};
pub use world::{LOCAL_TRUST, Layout, RAFT_ONLY, REPLICATED_TRUST};
use world::{ModelCluster, ModelConfiguration, ModelOutcome, name};

/// A millisecond in nanoseconds.
const MS: u64 = 1_000_000;
/// Settle time of the model, nanoseconds.
pub const SETTLE: u64 = 1_000 * MS;
/// Recovery timeout of the model, milliseconds.
const RECOVERY_MS: u64 = 200;

/// The mix of operations in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// A random number of random operations.
    Random,
    /// Each kind of operation with each outcome once, in random order, on members of their own.
    Rich,
    /// Four members, two of which are killed at once and started one after the other.
    Double,
}

/// A finished run.
#[derive(Clone)]
pub struct ModelRun {
    pub events: Vec<Event>,
    pub views: Vec<View>,
    pub faults: Vec<FaultRecord>,
    pub meta: Meta,
    /// Start of the last quiet window.
    pub final_ns: u64,
    /// Per member, the start time of the operation that mutations refer to.
    pub began: BTreeMap<String, u64>,
}

impl ModelRun {
    pub fn history(&self) -> History {
        pair(self.events.clone()).unwrap()
    }

    /// The results of all invariants.
    pub fn judge(&self) -> Vec<CheckResult> {
        let history = self.history();
        crate::membership::judge_membership(
            &CheckInput {
                history: &history,
                faults: &self.faults,
                logs: &[],
                views: &self.views,
                meta: &self.meta,
            },
            &Unlimited,
        )
    }
}

impl ModelCluster {
    /// Samples the sources, as a real run does between two probes.
    fn sample_between_probes(&mut self) {
        self.now += MS;
        self.take_sample(false);
    }

    /// Emits an operation that has no effect, with the given outcome.
    fn emit_without_effect(&mut self, f: &str, node: usize, event_type: EventType, kind: &str) {
        let value = json!({"member": name(node), "force": true});
        let process = self.process();
        self.emit(process, EventType::Invoke, f, None, value.clone());
        self.now += 5 * MS;
        self.last_end = self.now;
        self.emit(process, event_type, f, None, value);
        if let Some(error) = self
            .events
            .last_mut()
            .and_then(|event| event.error.as_mut())
        {
            error.kind = kind.to_owned();
        }
        self.now += 10 * MS;
    }

    /// Simulates the recovery phase and takes the final samples.
    fn finish(mut self, canary: Option<usize>, initial: usize) -> ModelRun {
        self.quiet();
        let recover_ns = self.now;
        for _ in 0..2 {
            let members: Vec<usize> = self.truth.keys().copied().collect();
            members.into_iter().for_each(|node| self.write(node));
            self.now += 2 * RECOVERY_MS * MS;
        }
        let began = std::mem::take(&mut self.began);
        if let Some(canary) = canary {
            self.join("canary-join", canary, ModelOutcome::Ok);
            self.remove("canary-remove", canary, ModelOutcome::Ok);
        }
        for node in std::mem::take(&mut self.doubtful) {
            if self.truth.contains_key(&node) {
                // Refusing the join of an existing member is correct.
                if self.rng.random_bool(0.3) {
                    self.emit_without_effect(
                        "retry-unwiped",
                        node,
                        EventType::Fail,
                        "already-clustered",
                    );
                }
                self.remove("retry-remove", node, ModelOutcome::Ok);
                self.join("retry-join", node, ModelOutcome::Ok);
            } else {
                match self.rng.random_range(0..4) {
                    0 => {
                        self.join("retry-unwiped", node, ModelOutcome::Ok);
                        self.remove("retry-remove", node, ModelOutcome::Ok);
                    }
                    1 => self.emit_without_effect(
                        "retry-unwiped",
                        node,
                        EventType::Fail,
                        "no-member",
                    ),
                    2 => self.emit_without_effect(
                        "retry-unwiped",
                        node,
                        EventType::Info,
                        "connection-lost",
                    ),
                    _ => {}
                }
                // "Not found" is correct for a node that is in no source.
                if self.rng.random_bool(0.5) {
                    self.sample_between_probes();
                    self.emit_without_effect("retry-remove", node, EventType::Fail, "not-found");
                }
                self.join("retry-join", node, ModelOutcome::Ok);
                self.remove("retry-remove", node, ModelOutcome::Ok);
            }
        }
        let removed: BTreeSet<String> = self
            .events
            .iter()
            .filter(|event| &*event.f == "remove" && event.event_type == EventType::Ok)
            .filter_map(|event| event.value["member"].as_str().map(str::to_owned))
            .filter(|member| !self.truth.keys().any(|node| name(*node) == *member))
            .insert_all();
        for member in removed {
            let process = self.process();
            self.emit(
                process,
                EventType::Invoke,
                "removed-probe",
                None,
                json!({"member": member}),
            );
            self.emit(
                process,
                EventType::Ok,
                "removed-probe",
                None,
                json!({"member": member, "in": false}),
            );
        }
        self.list();
        self.quiet();
        self.take_sample(false);
        let sources: BTreeSet<Source> = self.layout.iter().map(|(source, _)| *source).insert_all();
        let mut meta = Meta {
            system: "model".to_owned(),
            nodes: (1..=12)
                .map(|node| NodeMeta {
                    name: name(node),
                    address: format!("10.0.0.{node}"),
                    ..NodeMeta::default()
                })
                .collect(),
            phases: vec![Phase {
                name: "recover".to_owned(),
                start_ns: recover_ns as i64,
                end_ns: None,
            }],
            ..Meta::default()
        };
        RunSettings::update(&mut meta, |settings| {
            settings.recovery_timeout_ms = Some(RECOVERY_MS);
        });
        MembershipSettings::update(&mut meta, |settings| {
            settings.settle_ms = Some(SETTLE / MS);
            settings.initial_members = Some((1..=initial).map(name).collect());
            settings.sources = Some(sources.into_iter().collect());
            settings.max_voters = Some(3);
        });
        ModelRun {
            final_ns: self.last_end + SETTLE,
            events: self.events,
            views: self.views,
            faults: self.faults,
            meta,
            began,
        }
    }
}

/// A consistent run. In the rich profile: n1 to n4 stay members; n5 has an indeterminate remove without
/// effect; n6 a refused remove; n7 is removed; n8 joins while a voter is down; n9 has a refused join; n10 an
/// indeterminate join without effect; n11 is the canary.
pub fn run(seed: u64, layout: Layout, profile: Profile) -> ModelRun {
    match profile {
        Profile::Rich => {
            let mut world = ModelCluster::new(seed, layout, 7);
            world.quiet();
            let mut steps: Vec<usize> = (0..8).collect();
            for at in (1..steps.len()).rev() {
                let other = world.rng.random_range(0..=at);
                steps.swap(at, other);
            }
            for step in steps {
                match step {
                    0 => world.remove("remove", 5, ModelOutcome::Info(false)),
                    1 => world.remove("remove", 6, ModelOutcome::Fail),
                    2 => world.remove("remove", 7, ModelOutcome::Ok),
                    3 => world.kill_during_join(8),
                    4 => world.join("join", 9, ModelOutcome::Fail),
                    5 => world.join("join", 10, ModelOutcome::Info(false)),
                    _ => world.list(),
                }
            }
            world.finish(Some(11), 7)
        }
        Profile::Double => {
            let mut world = ModelCluster::new(seed, layout, 4);
            world.quiet();
            world.kill_two();
            world.join("join", 5, ModelOutcome::Ok);
            world.finish(Some(11), 4)
        }
        Profile::Random => random(seed, layout),
    }
}

fn random(seed: u64, layout: Layout) -> ModelRun {
    let initial = 3 + (seed % 3) as usize;
    let mut world = ModelCluster::new(seed, layout, initial);
    let mut fresh: Vec<usize> = (initial + 1..=10).collect();
    if world.rng.random_bool(0.3) {
        world.quiet();
    }
    for _ in 0..world.rng.random_range(1..6) {
        let end = match world.rng.random_range(0..6) {
            0 => ModelOutcome::Fail,
            1 => ModelOutcome::Info(world.rng.random_bool(0.5)),
            _ => ModelOutcome::Ok,
        };
        let sure: Vec<usize> = world
            .truth
            .keys()
            .copied()
            .filter(|node| !world.doubtful.contains(node))
            .collect();
        match world.rng.random_range(0..8) {
            0..3 if !fresh.is_empty() => {
                let node = fresh.remove(0);
                world.join("join", node, end);
                if end == ModelOutcome::Fail {
                    fresh.push(node);
                }
            }
            3 | 4 if sure.len() > 3 => {
                let node = sure[world.rng.random_range(0..sure.len())];
                world.remove("remove", node, end);
                if end == ModelOutcome::Ok {
                    fresh.push(node);
                }
            }
            5 if !fresh.is_empty() => {
                let node = fresh.remove(0);
                world.kill_during_join(node);
            }
            6 if (3..=4).contains(&world.truth.len())
                && [1, 2, 3].iter().all(|node| sure.contains(node)) =>
            {
                world.kill_two()
            }
            _ => world.list(),
        }
    }
    world.finish(Some(11), initial)
}

/// LXD: n4's daemon is killed between the leader's Accept and its own raft add. Its row stays pending, its
/// certificate stays in the global truststore and in the leader's local one; raft and `cluster list` do not
/// know it; joining and removing it again are refused.
pub fn killed_joiner(seed: u64) -> ModelRun {
    let mut world = ModelCluster::new(seed, REPLICATED_TRUST, 3);
    world.quiet();
    let fault = world.inject_kill(4);
    world.now -= 3 * MS;
    world.join("join", 4, ModelOutcome::Info(false));
    world.faults[fault].kind = "kill@function".to_owned();
    world.faults[fault].label = "kill n4 at cluster.Join".to_owned();
    world.heal(fault, 4);
    let mut run = world.finish(Some(11), 3);
    mutations::erase(&mut run, 4);
    mutations::change_outcome(&mut run, EventType::Fail, "refused", |event| {
        event.f.starts_with("retry-") && event.value["member"] == "n4"
    });
    let from = run.began["n4"];
    mutations::gain(&mut run, 4, from, MemberState::Pending, |view| {
        let trusted = view.label.as_deref() == Some("global") || &*view.node == "n1";
        view.source == Source::Database || view.source == Source::Truststore && trusted
    });
    run
}
