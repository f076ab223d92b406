//! Decides which requests the workload `api` sends, and what the checker compares their answers with.
//!
//! 1. A session knows nothing of faults. It states what must hold, and the checker decides what a fault excuses.
//! 2. A session may be dropped during any call, so it updates its [`Memory`] before each call.
//! 3. A session writes only to objects that it has created, unless the notes allow more.
//! 4. Without a seed, the same answers lead to the same requests, so two builds can be compared.
//!
//! | term | meaning |
//! | --- | --- |
//! | notes | the configuration that adds to the product's API description: see [`super::notes`] |
//! | object | a REST resource, such as `/things/a` |
//! | kind | a type of object, named by the form of its path: `/things/{}` |
//! | fixture | the one object of a kind that is created on first use and kept for later requests |
//! | variant | a template for the body and parameters of a route's request |
//! | try | a variant that the notes give, or else the route's minimal one. A *derived* variant is a try with one value changed |
//! | call | one operation in the history. Later calls refer to it by its number |
//! | control | an earlier write of the same request, whose outcome a write must share |
//!
//! | module | job |
//! | --- | --- |
//! | `calls` | performs one read or write |
//! | `requests` | builds a request from a variant, by inserting ids, members and new names |
//! | `objects` | identifies objects, and provides the fixtures |
//! | `writes` | sends one create, change, rename or delete, with the reads that verify it |
//! | `ids` | finds the id of a new or listed object |
//! | `reads`, `changes`, `settings`, `sequences`, `overlaps` with `neighbours` | the stages |
//! | `links` | replaces the stages if the product has no description |
//! | `audit` | verifies acknowledged writes and retries interrupted writes after the heal |
//! | `remarks` | records why a route is left out |

mod audit;
mod calls;
mod changes;
mod ids;
mod links;
mod neighbours;
mod objects;
mod overlaps;
mod reads;
mod remarks;
mod requests;
mod sequences;
mod settings;
mod writes;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_checkers::api::call::{Origin, Request};
use harness_core::seed::Seed;
use rand::seq::SliceRandom;

use self::{
    audit::UnsuccessfulWrite,
    calls::CompletedRead,
    objects::{FixtureKey, Object},
    writes::ExpectedState,
};
use super::{Performer, model::Model, selection::Selection};
use crate::systems::certificate::KeyPair;

const DEFAULT_LAG: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Preset,
    Objects,
    Reads,
    Changes,
    Settings,
    Sequences,
    Overlaps,
}

impl Stage {
    pub const ALL: [Self; 7] = [
        Self::Preset,
        Self::Objects,
        Self::Reads,
        Self::Changes,
        Self::Settings,
        Self::Sequences,
        Self::Overlaps,
    ];
    /// The stages that a load repeats for each kind.
    const PER_KIND: [Self; 4] = [Self::Reads, Self::Changes, Self::Settings, Self::Overlaps];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Preset => "preset",
            Self::Objects => "objects",
            Self::Reads => "reads",
            Self::Changes => "changes",
            Self::Settings => "settings",
            Self::Sequences => "sequences",
            Self::Overlaps => "overlaps",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    Stage(Stage),
    /// Sends one write of this route.
    Route(String),
    /// Runs the stages for all selected kinds in rounds, each in a random order, until the task is dropped.
    Rounds(Seed),
    /// Reverts the changes that an interrupted task has left in force.
    Undo,
    Audit,
}

impl Task {
    /// Parses the value of a step's `send`: the name of a stage, or a route.
    pub fn of_step(text: &str) -> Option<Self> {
        let stage = Stage::ALL.into_iter().find(|stage| stage.as_str() == text);
        stage
            .map(Self::Stage)
            .or_else(|| text.contains(" /").then(|| Self::Route(text.to_owned())))
    }
}

/// The state that the tasks of one run share.
pub struct Memory {
    model: Arc<Model>,
    selection: Selection,
    may_write: bool,
    pub heartbeat: Duration,
    pub settle: Duration,
    /// The last number that was given to a call or a draft.
    counter: u64,
    /// A value is `None` while the fixture is being created, and if it could not be created.
    fixtures: BTreeMap<FixtureKey, Option<Object>>,
    expected_states: BTreeMap<Object, ExpectedState>,
    unsuccessful_writes: Vec<UnsuccessfulWrite>,
    /// The labels of the requests that have succeeded at least once, or that a step has named by their route.
    known_good_labels: BTreeSet<String>,
    /// The requests that revert changes which are still in force. The key is a path, or the name of a setting.
    undo_requests: BTreeMap<String, Request>,
    /// The kinds whose ids the product has been seen to choose, although the notes do not say so.
    kinds_with_assigned_ids: BTreeSet<String>,
    /// The routes that have accepted a write without saying when it ends.
    unobserved_routes: BTreeSet<String>,
    /// The routes for which [`Session::add_remark`] has recorded a remark.
    remarked_routes: BTreeSet<String>,
    /// Whether the stage `preset` has set at least one setting.
    has_presets: bool,
    /// The key is the number of the draft that the certificate was made for.
    certificates: BTreeMap<u64, KeyPair>,
}

impl Memory {
    pub fn new(model: Arc<Model>, selection: Selection, may_write: bool) -> Self {
        Self {
            model,
            selection,
            may_write,
            heartbeat: DEFAULT_LAG,
            settle: DEFAULT_LAG,
            counter: 0,
            fixtures: BTreeMap::new(),
            expected_states: BTreeMap::new(),
            unsuccessful_writes: Vec::new(),
            known_good_labels: BTreeSet::new(),
            undo_requests: BTreeMap::new(),
            kinds_with_assigned_ids: BTreeSet::new(),
            unobserved_routes: BTreeSet::new(),
            remarked_routes: BTreeSet::new(),
            has_presets: false,
            certificates: BTreeMap::new(),
        }
    }
}

/// One stage for one kind, or one sequence, within a round of the load.
struct RoundEntry {
    stage: Stage,
    /// A kind, or the name of a sequence.
    name: String,
    /// The kinds that are nearest to a branch's changes sort first.
    rank: Reverse<usize>,
}

/// Performs one [`Task`].
pub struct Session<'a> {
    memory: &'a mut Memory,
    model: Arc<Model>,
    performer: &'a dyn Performer,
    members: &'a (dyn Fn() -> Vec<String> + Sync),
    origin: Origin,
    /// How long a read with unexpected answers is retried, so that lagging members can catch up.
    retry_limit: Duration,
    /// The last read, unless another call has followed it.
    last_read: Option<CompletedRead>,
    /// The number of the last write that was accepted without a known end.
    last_unobserved_write: Option<u64>,
    /// The objects that the current sequence has created, the newest last. They take precedence over the fixtures.
    sequence_objects: Vec<Object>,
}

impl<'a> Session<'a> {
    pub fn new(
        memory: &'a mut Memory,
        performer: &'a dyn Performer,
        members: &'a (dyn Fn() -> Vec<String> + Sync),
    ) -> Self {
        Self {
            model: Arc::clone(&memory.model),
            retry_limit: memory.model.notes.lag.unwrap_or(DEFAULT_LAG),
            memory,
            performer,
            members,
            origin: Origin::default(),
            last_read: None,
            last_unobserved_write: None,
            sequence_objects: Vec::new(),
        }
    }

    pub async fn perform(&mut self, task: Task) {
        if self.memory.counter == 0 {
            self.record_routes().await;
        }
        match task {
            Task::Stage(stage) => self.run_stage(stage).await,
            Task::Route(name) => self.write_once(&name).await,
            Task::Rounds(seed) => self.run_rounds(seed).await,
            Task::Undo => self.undo().await,
            Task::Audit => self.audit().await,
        }
    }

    async fn run_rounds(&mut self, seed: Seed) {
        for round in 0.. {
            // Each round tries again to create the fixtures that are missing.
            self.memory.fixtures.retain(|_, object| object.is_some());
            self.run_stage_on_each(Stage::Objects, self.selected_kinds())
                .await;
            let mut entries = self.round_entries();
            entries.shuffle(&mut seed.stream("workload/api").draw(round));
            entries.sort_by_key(|entry| entry.rank);
            for entry in entries {
                self.run_stage_on(entry.stage, &entry.name).await;
            }
            // A round in which no request could be made must not keep the generator from returning.
            self.pause(DEFAULT_LAG).await;
        }
    }

    fn round_entries(&self) -> Vec<RoundEntry> {
        let selection = &self.memory.selection;
        let of_kinds = selection.kinds.iter().flat_map(|(kind, rank)| {
            Stage::PER_KIND.map(|stage| RoundEntry {
                stage,
                name: kind.clone(),
                rank: *rank,
            })
        });
        let of_sequences = selection.sequences.iter().map(|name| RoundEntry {
            stage: Stage::Sequences,
            name: name.clone(),
            rank: Reverse(0),
        });
        of_kinds.chain(of_sequences).collect()
    }

    fn selected_kinds(&self) -> Vec<String> {
        let ranked = self.memory.selection.kinds.iter();
        ranked.map(|(kind, _)| kind.clone()).collect()
    }

    async fn run_stage(&mut self, stage: Stage) {
        let names = match stage {
            // These stages ignore the selection. A run of some kinds needs the same cluster state as a run of all kinds,
            // or the two runs could not be compared.
            Stage::Preset | Stage::Objects => self.model.kinds(&[]),
            Stage::Sequences => self.memory.selection.sequences.clone(),
            _ => self.selected_kinds(),
        };
        self.run_stage_on_each(stage, names).await;
    }

    /// `names` are kinds, or the names of sequences.
    async fn run_stage_on_each(&mut self, stage: Stage, names: Vec<String>) {
        if self.model.all_routes.is_empty() {
            self.origin.send = stage.as_str().to_owned();
            return self.follow_links().await;
        }
        for name in names {
            self.run_stage_on(stage, &name).await;
        }
    }

    /// For the stage `sequences`, `kind` is the name of a sequence.
    async fn run_stage_on(&mut self, stage: Stage, kind: &str) {
        self.set_origin(stage.as_str(), kind);
        match stage {
            Stage::Reads => self.read_kind(kind).await,
            _ if !self.memory.may_write => {}
            Stage::Preset => self.apply_presets(kind).await,
            Stage::Objects => drop(self.fixture(kind, false).await),
            Stage::Changes => self.change_kind(kind).await,
            Stage::Settings => self.vary_settings(kind).await,
            Stage::Sequences => self.run_sequence(kind).await,
            Stage::Overlaps => self.overlap_kind(kind).await,
        }
        if self.model.is_fleeting(kind)
            && let Some(Some(object)) = self.memory.fixtures.remove(&FixtureKey {
                kind: kind.to_owned(),
                is_scoped: false,
            })
        {
            self.clean_up(object).await;
        }
    }

    /// Sets the step and the route filter with which another run can repeat the calls that follow.
    fn set_origin(&mut self, send: &str, kind: &str) {
        let route = self.model.routes().find(|route| route.kind == kind);
        self.origin = Origin {
            send: send.to_owned(),
            routes: route.map_or(kind, |route| &route.name).to_owned(),
        };
    }

    fn next_number(&mut self) -> u64 {
        self.memory.counter += 1;
        self.memory.counter
    }

    /// Returns the member at this index, which wraps around. The first member has usually formed the cluster and leads it,
    /// and the last member has joined last.
    fn member(&self, index: usize) -> String {
        let members = (self.members)();
        index
            .checked_rem(members.len())
            .map(|index| members[index].clone())
            .unwrap_or_default()
    }
}
