//! Decides which requests are sent, and what their answers are to be compared with.
//!
//! 1. A session knows nothing of faults. It states what must hold, and the checker decides what a fault excuses.
//! 2. It may be dropped at any call, so its [`Memory`] is up to date before each.
//! 3. It writes only to objects that it has made, unless the notes allow more.
//! 4. Without a seed, the same answers lead to the same requests, so two builds can be compared.
//!
//! | module | job |
//! | --- | --- |
//! | `calls` | one read or write |
//! | `requests` | inserts objects, members and new names into a variant |
//! | `objects` | one create, change, rename or delete, with the reads around it |
//! | `ids` | the id of a new or listed object |
//! | `reads`, `changes`, `settings`, `sequences`, `overlaps` with `neighbours` | the stages |
//! | `links` | what is left of them without a description |
//! | `audit` | after the heal |
//! | `remarks` | what the map of the routes says about those that are left out |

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

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_checkers::api::call::{Origin, Presence, Request};
use harness_core::seed::Seed;
use rand::seq::SliceRandom;

use self::{audit::Doubt, calls::Seen, objects::Object};
use super::{Performer, model::Model, selection::Selection};
use crate::systems::certificate::KeyPair;

const USUAL_LAG: Duration = Duration::from_secs(1);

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
    const OF_ROUND: [Self; 4] = [Self::Reads, Self::Changes, Self::Settings, Self::Overlaps];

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
    /// One write of this route.
    Route(String),
    /// The stages of all kinds in a drawn order, again and again.
    Rounds(Seed),
    /// Takes back what a task that was cut short has left in force.
    Undo,
    Audit,
}

impl Task {
    /// What the value of a step's `send` stands for.
    pub fn of_step(text: &str) -> Option<Self> {
        let stage = Stage::ALL.into_iter().find(|stage| stage.as_str() == text);
        stage
            .map(Self::Stage)
            .or_else(|| text.contains(" /").then(|| Self::Route(text.to_owned())))
    }
}

/// What lasts from one task of a run to the next.
pub struct Memory {
    model: Arc<Model>,
    selection: Selection,
    may_write: bool,
    pub heartbeat: Duration,
    pub settle: Duration,
    /// The last number of a call or a name.
    counter: u64,
    /// The one object of each kind that stays, also in the scope. `None` if it could not be made.
    lasting: BTreeMap<(String, bool), Option<Object>>,
    /// What an acknowledged write has made of each object, with the number of that write.
    claims: BTreeMap<Object, (Presence, u64)>,
    doubts: Vec<Doubt>,
    /// The labels of the requests that have succeeded.
    proven: BTreeSet<String>,
    /// A request that takes back what is in force, by what it is about.
    undo: BTreeMap<String, Request>,
    /// The kinds whose ids the product has been seen to choose, although the notes do not say so.
    assigned_kinds: BTreeSet<String>,
    /// The routes that have accepted a write without saying when it ends.
    unobserved_routes: BTreeSet<String>,
    /// The routes that have got a remark since the start of the run.
    explained_routes: BTreeSet<String>,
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
            heartbeat: USUAL_LAG,
            settle: USUAL_LAG,
            counter: 0,
            lasting: BTreeMap::new(),
            claims: BTreeMap::new(),
            doubts: Vec::new(),
            proven: BTreeSet::new(),
            undo: BTreeMap::new(),
            assigned_kinds: BTreeSet::new(),
            unobserved_routes: BTreeSet::new(),
            explained_routes: BTreeSet::new(),
            has_presets: false,
            certificates: BTreeMap::new(),
        }
    }
}

pub struct Session<'a> {
    memory: &'a mut Memory,
    model: Arc<Model>,
    performer: &'a dyn Performer,
    members: &'a (dyn Fn() -> Vec<String> + Sync),
    origin: Origin,
    /// How long a read is repeated until it is as it must be.
    patience: Duration,
    /// The last read, unless a write has followed it.
    last_seen: Option<Seen>,
    /// The number of the last write that was accepted without a known end.
    last_unobserved: Option<u64>,
    /// The objects that the present sequence has made, the newest last. They stand in for the lasting ones.
    of_sequence: Vec<Object>,
}

impl<'a> Session<'a> {
    pub fn new(
        memory: &'a mut Memory,
        performer: &'a dyn Performer,
        members: &'a (dyn Fn() -> Vec<String> + Sync),
    ) -> Self {
        Self {
            model: Arc::clone(&memory.model),
            patience: memory.model.notes.lag.unwrap_or(USUAL_LAG),
            memory,
            performer,
            members,
            origin: Origin::default(),
            last_seen: None,
            last_unobserved: None,
            of_sequence: Vec::new(),
        }
    }

    pub async fn perform(&mut self, task: Task) {
        if self.memory.counter == 0 {
            self.describe().await;
        }
        match task {
            Task::Stage(stage) => self.stage_of_all(stage).await,
            Task::Route(name) => self.write_once(&name).await,
            Task::Rounds(seed) => self.rounds(seed).await,
            Task::Undo => self.undo().await,
            Task::Audit => self.audit().await,
        }
    }

    async fn rounds(&mut self, seed: Seed) {
        for round in 0.. {
            self.memory.lasting.retain(|_, object| object.is_some());
            self.stage_of(Stage::Objects, self.selected_kinds()).await;
            let kinds = self.memory.selection.kinds.iter();
            let mut parts = Vec::from_iter(
                kinds.flat_map(|kind| Stage::OF_ROUND.map(|stage| (kind.clone(), stage))),
            );
            let sequences = self.memory.selection.sequences.iter();
            parts.extend(sequences.map(|name| ((name.clone(), Reverse(0)), Stage::Sequences)));
            parts.shuffle(&mut seed.stream("workload/api").draw(round));
            parts.sort_by_key(|((_, rank), _)| *rank);
            for ((kind, _), stage) in parts {
                self.stage(stage, &kind).await;
            }
            // A round in which no request could be made must not keep the generator from returning.
            self.pause(USUAL_LAG).await;
        }
    }

    fn selected_kinds(&self) -> Vec<String> {
        let ranked = self.memory.selection.kinds.iter();
        ranked.map(|(kind, _)| kind.clone()).collect()
    }

    async fn stage_of_all(&mut self, stage: Stage) {
        let parts = match stage {
            // A run of some kinds must meet the same cluster as a run of all, or the two could not be compared.
            Stage::Preset | Stage::Objects => self.model.kinds(&[]),
            Stage::Sequences => self.memory.selection.sequences.clone(),
            _ => self.selected_kinds(),
        };
        self.stage_of(stage, parts).await;
    }

    /// The parts are kinds, or the names of sequences.
    async fn stage_of(&mut self, stage: Stage, parts: Vec<String>) {
        if self.model.all_routes.is_empty() {
            self.origin.send = stage.as_str().to_owned();
            return self.follow_links().await;
        }
        for part in parts {
            self.stage(stage, &part).await;
        }
    }

    async fn stage(&mut self, stage: Stage, kind: &str) {
        self.set_origin(stage.as_str(), kind);
        match stage {
            Stage::Reads => self.read_kind(kind).await,
            _ if !self.memory.may_write => {}
            Stage::Preset => self.preset(kind).await,
            Stage::Objects => drop(self.lasting(kind, false).await),
            Stage::Changes => self.change_kind(kind).await,
            Stage::Settings => self.vary_settings(kind).await,
            Stage::Sequences => self.sequence(kind).await,
            Stage::Overlaps => self.overlap_kind(kind).await,
        }
        if self.model.is_fleeting(kind)
            && let Some(Some(object)) = self.memory.lasting.remove(&(kind.to_owned(), false))
        {
            self.discard(object).await;
        }
    }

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

    /// The member whose turn it is. The first has usually formed the cluster and leads it, and the last has joined last.
    fn member(&self, turn: usize) -> String {
        let members = (self.members)();
        turn.checked_rem(members.len())
            .map(|at| members[at].clone())
            .unwrap_or_default()
    }
}
