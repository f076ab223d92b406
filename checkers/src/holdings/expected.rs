//! What the requests so far say about each object.
//!
//! 1. An acknowledged request sets what it changes. A refused one changes nothing.
//! 2. A request of unknown outcome allows both the old and the new state, for the rest of the run.
//! 3. What may have been on a member that was wiped or forced out may be gone.
//!
//! Clients send one request at a time for each object, and none during an evacuation. So the order in which the
//! requests ended is the order of their effects.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    holdings::{
        self, Action, FirstHoldings, LifeStage, LifeState, ObjectKind, Request, Sighting, identity,
    },
};

pub(super) type ObjectId = (ObjectKind, String);

/// The member to which a restore brings an instance back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    NeverEvacuated,
    Member(String),
    Unknown,
}

/// The states that an object may have. A field that is `None` allows any value.
#[derive(Clone, Debug, Default)]
pub(super) struct ExpectedObject<'a> {
    pub exists: Option<bool>,
    pub names: BTreeSet<String>,
    pub members: Option<BTreeSet<String>>,
    pub is_running: Option<bool>,
    /// The snapshots that it may have, and whether it must have each.
    pub snapshots: BTreeMap<String, bool>,
    pub contents: Option<String>,
    /// The cluster group in which it began, until a user moves it. Its entry cannot be trusted for this: Incus forgets
    /// the group of an instance that it puts outside.
    pub group: Option<String>,
    pub may_be_lost: bool,
    /// The last request that was acknowledged.
    pub acknowledged: Option<&'a Operation>,
    /// The first request of unknown outcome, with its action.
    pub interrupted: Option<(&'a Operation, Action)>,
    pub life: Vec<LifeStage>,
    origin: Origin,
}

impl<'a> ExpectedObject<'a> {
    pub fn may_be_on(&self, member: &str) -> bool {
        self.members.as_ref().is_none_or(|all| all.contains(member))
    }

    /// The member on which it certainly is.
    pub fn member(&self) -> Option<&String> {
        self.members.as_ref().filter(|all| all.len() == 1)?.first()
    }

    /// `None` means any member.
    pub fn put_on(&mut self, member: Option<&String>) {
        self.members = member.map(|member| BTreeSet::from([member.clone()]));
    }

    fn may_also_be_on(&mut self, member: Option<&String>) {
        match (&mut self.members, member) {
            (Some(all), Some(member)) => drop(all.insert(member.clone())),
            _ => self.members = None,
        }
    }

    /// Adds a stage to its life, unless nothing that the report draws has changed.
    pub fn record_stage(&mut self, at_ns: u64, cause: Option<&Operation>) {
        let state = match (self.exists, self.is_running) {
            (Some(false), _) => LifeState::Gone,
            _ if self.may_be_lost => LifeState::InDoubt,
            (Some(true), Some(true)) => LifeState::Running,
            (Some(true), Some(false)) if self.names.len() == 1 => LifeState::Stopped,
            _ => LifeState::InDoubt,
        };
        let is_unplaced = self.interrupted.is_some() && self.member().is_none();
        let state = match state {
            LifeState::Running | LifeState::Stopped if is_unplaced => LifeState::InDoubt,
            state => state,
        };
        let mut stage = LifeStage::new(at_ns, self.member().cloned(), state);
        stage.cause = cause.map(|operation| operation.f.to_string());
        let last = self.life.last();
        if last.is_none_or(|last| (&last.member, last.state) != (&stage.member, stage.state)) {
            self.life.push(stage);
        }
    }

    fn acknowledge(&mut self, request: &Request) {
        let name = request.given_name().to_owned();
        (self.exists, self.may_be_lost) = (Some(request.action != Action::Delete), false);
        match request.action {
            Action::Start | Action::Stop => self.is_running = Some(request.action == Action::Start),
            Action::Rename => self.names = BTreeSet::from([name]),
            Action::Snapshot => drop(self.snapshots.insert(name, true)),
            Action::DeleteSnapshot => drop(self.snapshots.remove(&name)),
            Action::Move => {
                self.put_on(request.member.as_ref());
                self.group = None;
            }
            _ => {}
        }
    }

    fn allow(&mut self, request: &Request) {
        let name = request.given_name().to_owned();
        match request.action {
            Action::Start | Action::Stop => self.is_running = None,
            Action::Rename => drop(self.names.insert(name)),
            Action::Snapshot | Action::DeleteSnapshot => drop(self.snapshots.insert(name, false)),
            Action::Move => {
                self.may_also_be_on(request.member.as_ref());
                self.group = None;
            }
            // The user wanted it gone, so it may be listed without its contents.
            Action::Delete => {
                (self.exists, self.contents) = (None, None);
                self.snapshots.values_mut().for_each(|must| *must = false);
            }
            _ => {}
        }
    }
}

#[derive(Default)]
pub(super) struct Expectations<'a> {
    pub objects: BTreeMap<ObjectId, ExpectedObject<'a>>,
    /// The members that are certainly evacuated, with the request.
    pub evacuated: BTreeMap<String, &'a Operation>,
    /// For each member, its first evacuation or restore of unknown outcome.
    pub interrupted: BTreeMap<String, (&'a Operation, Action)>,
}

impl<'a> Expectations<'a> {
    pub fn new(first: &FirstHoldings) -> Self {
        let expected = |object: &Sighting| {
            let mut expected = ExpectedObject {
                exists: Some(true),
                names: BTreeSet::from([object.name.clone()]),
                is_running: object.is_running,
                snapshots: BTreeMap::from_iter(
                    object.snapshots.iter().map(|it| (it.clone(), true)),
                ),
                contents: object.contents.clone(),
                group: object.group.clone(),
                ..ExpectedObject::default()
            };
            expected.put_on(object.member.as_ref());
            expected.record_stage(0, None);
            ((object.kind, object.name.clone()), expected)
        };
        Self {
            objects: first.objects.iter().map(expected).collect(),
            ..Self::default()
        }
    }

    pub fn apply(&mut self, request: &Request, operation: &'a Operation) {
        if request.kind == ObjectKind::Member {
            return self.apply_to_member(request, operation);
        }
        if matches!(request.action, Action::Create | Action::Copy) {
            return self.add_object(request, operation);
        }
        let Some(object) = self
            .objects
            .get_mut(&(request.kind, request.object.clone()))
        else {
            return;
        };
        match operation.outcome {
            Outcome::Fail => return,
            Outcome::Ok => {
                object.acknowledge(request);
                object.acknowledged = Some(operation);
            }
            Outcome::Info => {
                object.allow(request);
                object
                    .interrupted
                    .get_or_insert((operation, request.action));
            }
        }
        // The product may or may not keep the origin of an instance that its user has moved.
        if request.action == Action::Move && object.origin != Origin::NeverEvacuated {
            object.origin = Origin::Unknown;
        }
    }

    fn add_object(&mut self, request: &Request, operation: &'a Operation) {
        let source = self.objects.get(&(request.kind, request.object.clone()));
        let contents = match request.action {
            Action::Copy => source.and_then(|source| source.contents.clone()),
            _ => Some(holdings::first_contents(&request.object)),
        };
        let name = request.given_name();
        let id = (request.kind, identity(name).to_owned());
        let object = self.objects.entry(id).or_insert_with(|| ExpectedObject {
            exists: Some(false),
            members: Some(BTreeSet::new()),
            ..ExpectedObject::default()
        });
        match operation.outcome {
            Outcome::Fail => {}
            Outcome::Ok => {
                *object = ExpectedObject {
                    exists: Some(true),
                    names: BTreeSet::from([name.to_owned()]),
                    is_running: Some(false),
                    contents: contents.filter(|_| request.kind.is_on_one_member()),
                    acknowledged: Some(operation),
                    interrupted: object.interrupted,
                    life: std::mem::take(&mut object.life),
                    ..ExpectedObject::default()
                };
                object.put_on(request.member.as_ref());
            }
            Outcome::Info => {
                (object.exists, object.contents) = (None, None);
                object.names.insert(name.to_owned());
                object.may_also_be_on(request.member.as_ref());
                object
                    .interrupted
                    .get_or_insert((operation, request.action));
            }
        }
    }

    fn apply_to_member(&mut self, request: &Request, operation: &'a Operation) {
        let member = &request.object;
        match (operation.outcome, request.action) {
            (Outcome::Fail, _) => {}
            (Outcome::Info, action) => self.interrupt(member, action, operation),
            (Outcome::Ok, Action::Evacuate) => self.evacuate(member, operation),
            (Outcome::Ok, _) => {
                // The client evacuates a member that is to be restored, if nothing has done so before.
                self.evacuate(member, operation);
                self.restore(member, operation);
            }
        }
    }

    fn of_kind(&mut self, kind: ObjectKind) -> impl Iterator<Item = &mut ExpectedObject<'a>> {
        let all = self.objects.iter_mut();
        all.filter(move |((own, _), object)| *own == kind && object.exists != Some(false))
            .map(|(_, object)| object)
    }

    fn evacuate(&mut self, member: &str, operation: &'a Operation) {
        if self
            .evacuated
            .insert(member.to_owned(), operation)
            .is_some()
        {
            return;
        }
        for instance in self.of_kind(ObjectKind::Instance) {
            if !instance.may_be_on(member) {
                continue;
            }
            // The product keeps the origin of an instance's first evacuation.
            instance.origin = match (&instance.origin, instance.member()) {
                (Origin::NeverEvacuated, Some(_)) => Origin::Member(member.to_owned()),
                _ => Origin::Unknown,
            };
            instance.members = None;
            instance.acknowledged = Some(operation);
        }
    }

    fn restore(&mut self, member: &String, operation: &'a Operation) {
        self.evacuated.remove(member);
        for instance in self.of_kind(ObjectKind::Instance) {
            match &instance.origin {
                Origin::Member(origin) if origin == member => {
                    instance.put_on(Some(member));
                    instance.origin = Origin::NeverEvacuated;
                    instance.acknowledged = Some(operation);
                }
                Origin::Unknown => instance.may_also_be_on(Some(member)),
                _ => {}
            }
        }
    }

    fn interrupt(&mut self, member: &str, action: Action, operation: &'a Operation) {
        self.evacuated.remove(member);
        let first = self.interrupted.entry(member.to_owned());
        first.or_insert((operation, action));
        for instance in self.of_kind(ObjectKind::Instance) {
            let may_return = action == Action::Restore && instance.origin != Origin::NeverEvacuated;
            if instance.may_be_on(member) || may_return {
                (instance.members, instance.is_running) = (None, None);
                instance.origin = Origin::Unknown;
                instance.interrupted.get_or_insert((operation, action));
            }
        }
    }

    /// A plain removal evacuates the member, and moves its volumes away. One that failed may have done a part of that.
    pub fn empty(&mut self, member: &String, operation: &'a Operation) {
        let is_ok = operation.outcome == Outcome::Ok;
        match is_ok {
            true => self.evacuate(member, operation),
            false => self.interrupt(member, Action::Evacuate, operation),
        }
        self.evacuated.remove(member);
        for volume in self.of_kind(ObjectKind::Volume) {
            if !volume.may_be_on(member) {
                continue;
            }
            volume.members = None;
            if !is_ok {
                volume.interrupted.get_or_insert((operation, Action::Move));
            }
        }
    }

    /// The member's disk may be gone. An image has copies on several members, but the history does not say on which.
    pub fn lose(&mut self, member: &str) {
        self.evacuated.remove(member);
        for kind in [ObjectKind::Instance, ObjectKind::Volume, ObjectKind::Image] {
            for object in self.of_kind(kind) {
                object.may_be_lost |= object.may_be_on(member);
            }
        }
    }

    /// The member's containers may have ended in a way after which the product does not start them again.
    pub fn disturb(&mut self, member: &str) {
        for instance in self.of_kind(ObjectKind::Instance) {
            if instance.may_be_on(member) && instance.is_running == Some(true) {
                instance.is_running = None;
            }
        }
    }
}
