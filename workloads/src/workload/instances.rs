//! Instances, volumes, images, profiles, projects and networks, through the API of any member.
//!
//! An object has one request at a time, so each request is valid and its effect is certain. An object gets no further
//! request after one of unknown outcome: the repairs after the heal take it up. [`harness_core::holdings`] has the values.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec},
    holdings::{
        Action::{
            self, Copy, Create, Delete, DeleteSnapshot, Move, Rename, Snapshot, Start, Stop, Write,
        },
        LIST,
        ObjectKind::{self, Image, Instance, Network, Profile, Project, Volume},
        Request, later_name,
    },
    membership::refusal::Refusal,
    operation::OperationKind,
    seed::Stream,
};
use harness_lab::{Node, patience::scaled};
use rand::{Rng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;

use super::{Load, OwnClient, Workload, WorkloadDescriptor};
use crate::{client::Clients, holdings, systems::System};

pub static DESCRIPTOR: WorkloadDescriptor = WorkloadDescriptor {
    name: "instances",
    description: "creates, moves and deletes instances, volumes and networks",
    options: &[],
    operations: &[
        "create-instance",
        "start-instance",
        "stop-instance",
        "rename-instance",
        "copy-instance",
        "snapshot-instance",
        "delete-snapshot-instance",
        "move-instance",
        "delete-instance",
        "write-instance",
        "create-volume",
        "rename-volume",
        "copy-volume",
        "snapshot-volume",
        "delete-snapshot-volume",
        "move-volume",
        "delete-volume",
        "write-volume",
        "create-image",
        "delete-image",
        "create-profile",
        "rename-profile",
        "delete-profile",
        "create-project",
        "rename-project",
        "delete-project",
        "create-network",
        "delete-network",
        LIST,
    ],
    also_on: &[],
    // A request takes up to a second of processor time.
    rate: 2.0,
    configure: |_| Ok(Arc::new(Instances)),
    // Every run of a cluster with holdings has their checker.
    checkers: |_, _| Vec::new(),
};

/// How often each request is drawn, among those that some object allows. Moves do the most work on several members.
const WEIGHTS: [(ObjectKind, &[(Action, u32)]); 6] = [
    (
        Instance,
        &[
            (Create, 10),
            (Start, 8),
            (Stop, 10),
            (Rename, 8),
            (Copy, 4),
            (Snapshot, 6),
            (DeleteSnapshot, 3),
            (Move, 12),
            (Delete, 5),
            (Write, 8),
        ],
    ),
    (
        Volume,
        &[
            (Create, 4),
            (Rename, 2),
            (Copy, 2),
            (Snapshot, 2),
            (DeleteSnapshot, 2),
            (Move, 3),
            (Delete, 2),
            (Write, 2),
        ],
    ),
    (Image, &[(Create, 1), (Delete, 2)]),
    (Profile, &[(Create, 1), (Rename, 1), (Delete, 1)]),
    (Project, &[(Create, 1), (Rename, 1), (Delete, 1)]),
    (Network, &[(Create, 1), (Delete, 2)]),
];
/// The least weight of a request until it is first acknowledged, so that even a short run makes the rare ones.
const UNTRIED_WEIGHT: u32 = 12;
/// The share of the operations that list the instances.
const LIST_SHARE: f64 = 0.15;
/// Limits that keep an evacuation short.
const OBJECTS_OF_A_KIND_MAX: usize = 5;
const SNAPSHOTS_MAX: usize = 2;
/// A request may wait for an evacuation, and then take seconds itself.
const DEADLINE: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Instances;

impl Workload for Instances {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        holdings::operation_kinds()
    }

    fn least_deadline(&self) -> Duration {
        scaled(DEADLINE)
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let requests = RequestGenerator {
            stream: load.seed.stream("workload/instances"),
            count: 0,
            objects: Vec::new(),
            tried: Vec::new(),
            in_flight: BTreeMap::new(),
        };
        super::paced(requests.boxed(), load)
    }

    fn own_client(&self) -> Option<&dyn OwnClient> {
        Some(self)
    }
}

impl OwnClient for Instances {
    fn clients(&self, system: &Arc<dyn System>, nodes: &[Node]) -> Arc<dyn Clients> {
        holdings::clients(system.holdings(), nodes)
    }
}

/// An object whose state is certain.
struct KnownObject {
    kind: ObjectKind,
    identity: String,
    is_running: bool,
    snapshots: Vec<String>,
}

impl KnownObject {
    fn allows(&self, action: Action) -> bool {
        match action {
            Stop => self.is_running,
            Write => true,
            Snapshot => self.snapshots.len() < SNAPSHOTS_MAX,
            DeleteSnapshot => !self.snapshots.is_empty(),
            _ => !self.is_running,
        }
    }
}

struct RequestGenerator {
    stream: Stream,
    count: u64,
    objects: Vec<KnownObject>,
    /// The kinds of requests that have been acknowledged.
    tried: Vec<(ObjectKind, Action)>,
    /// The request for which each thread waits.
    in_flight: BTreeMap<usize, Request>,
}

impl RequestGenerator {
    fn candidates(&self, kind: ObjectKind, action: Action) -> Vec<&KnownObject> {
        let is_busy = |object: &KnownObject| {
            let mut requests = self.in_flight.values();
            requests.any(|request| request.object == object.identity)
        };
        let objects = self.objects.iter();
        Vec::from_iter(objects.filter(|it| it.kind == kind && it.allows(action) && !is_busy(it)))
    }

    fn is_possible(&self, kind: ObjectKind, action: Action) -> bool {
        let existing = self.objects.iter().filter(|it| it.kind == kind).count();
        let adds =
            |request: &&Request| request.kind == kind && matches!(request.action, Create | Copy);
        let has_room =
            existing + self.in_flight.values().filter(adds).count() < OBJECTS_OF_A_KIND_MAX;
        match action {
            Create => has_room,
            Copy if !has_room => false,
            _ => !self.candidates(kind, action).is_empty(),
        }
    }

    /// `None` if a list is next.
    fn draw(&self, rng: &mut ChaCha8Rng) -> Option<Request> {
        if rng.random_bool(LIST_SHARE) {
            return None;
        }
        let mut possible = Vec::new();
        for (kind, weights) in WEIGHTS {
            let own = weights
                .iter()
                .filter(|(action, _)| self.is_possible(kind, *action));
            possible.extend(own.map(|(action, weight)| (kind, *action, *weight)));
        }
        let weight =
            |&(kind, action, usual): &(_, _, u32)| match self.tried.contains(&(kind, action)) {
                true => usual,
                false => usual.max(UNTRIED_WEIGHT),
            };
        let (kind, action, _) = *possible.choose_weighted(rng, weight).ok()?;
        let new_name = format!("{kind}{}", self.count);
        let mut request = match action {
            Create => Request::new(action, kind, new_name),
            _ => {
                let object = *self.candidates(kind, action).choose(rng)?;
                let request = Request::new(action, kind, &*object.identity);
                match action {
                    Rename => request.naming(later_name(&object.identity, self.count)),
                    Copy => request.naming(new_name),
                    Write => {
                        Request::write(kind, &object.identity, &format!("write {}", self.count))
                    }
                    Snapshot => request.naming(format!("snapshot{}", self.count)),
                    DeleteSnapshot => request.naming(object.snapshots.choose(rng)?),
                    _ => request,
                }
            }
        };
        if request.has_target() {
            request.pick = rng.random::<u8>().into();
        }
        Some(request)
    }

    fn acknowledge(&mut self, request: &Request) {
        if !self.tried.contains(&(request.kind, request.action)) {
            self.tried.push((request.kind, request.action));
        }
        let name = request.given_name().to_owned();
        if matches!(request.action, Create | Copy) {
            return self.objects.push(KnownObject {
                kind: request.kind,
                identity: name,
                is_running: false,
                snapshots: Vec::new(),
            });
        }
        let mut objects = self.objects.iter_mut();
        let Some(object) = objects.find(|it| it.identity == request.object) else {
            return;
        };
        match request.action {
            Start | Stop => object.is_running = request.action == Start,
            Snapshot => object.snapshots.push(name),
            DeleteSnapshot => object.snapshots.retain(|other| *other != name),
            Delete => self.forget(request),
            _ => {}
        }
    }

    fn forget(&mut self, request: &Request) {
        self.objects.retain(|it| it.identity != request.object);
    }
}

impl Generator for RequestGenerator {
    fn peek(&self, context: &Context<'_>) -> Next {
        match self.draw(&mut self.stream.draw(self.count)) {
            Some(request) => OpSpec::new(request.f(), request).now(context),
            None => OpSpec::new(LIST, ()).now(context),
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        self.count += 1;
    }

    fn update(&mut self, _context: &Context<'_>, thread: usize, event: &Event) {
        if event.event_type == EventType::Invoke {
            let request = Request::deserialize(&event.value).ok();
            return self.in_flight.extend(request.map(|it| (thread, it)));
        }
        let Some(request) = self.in_flight.remove(&thread) else {
            return;
        };
        let is_gone = Refusal::of(event.error.as_ref()) == Some(Refusal::NotFound);
        match event.event_type {
            EventType::Ok => self.acknowledge(&request),
            EventType::Fail if !is_gone => {}
            _ => self.forget(&request),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use harness_core::{
        generator::simulate::{SimulatedResponse, simulate},
        seed::Seed,
    };

    use super::*;

    #[test]
    fn every_operation_is_drawn_and_no_object_has_two_requests_at_once() {
        const LATENCY_NS: u64 = 3_000_000_000;
        let load = Load {
            seed: Seed(1),
            concurrency: 4,
            names: Arc::from([]),
            rate: Some(2.0),
            time_limit: Duration::from_secs(1500),
        };
        let (mut drawn, mut busy_until_ns) = (BTreeSet::new(), BTreeMap::new());
        let mut respond = |op: &Op, _| {
            drawn.insert(op.f.to_string());
            if let Ok(request) = Request::deserialize(&op.value) {
                let earlier_ns = busy_until_ns.insert(request.object, op.time_ns + LATENCY_NS);
                assert!(earlier_ns <= Some(op.time_ns), "{op:?}");
            }
            SimulatedResponse {
                latency_ns: LATENCY_NS,
                event_type: EventType::Ok,
                value: op.value.clone(),
            }
        };
        let mut requests = Instances.load(&load);
        simulate(&mut requests, 4, 100_000, &mut respond, &mut |_, _, _| {});
        let declared = DESCRIPTOR.operations.iter().map(ToString::to_string);
        assert_eq!(drawn, declared.collect());
    }
}
