//! The model of the checker: the states that each object may have, given the events so far.
//!
//! 1. An acknowledged request sets what it changes. A refused one changes nothing.
//! 2. A request of unknown outcome allows both the old and the new state, for the rest of the run.
//! 3. An object may be gone if it may have been on a member that was wiped or forced out. An image may be gone only if
//!    all its copies may be.
//!
//! Clients send one request at a time for each object, and none during an evacuation. So the order in which the
//! requests ended is the order of their effects. Only a scenario's procedures overlap: see
//! [`Expectations::apply_overlapping`].

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    holdings::{
        self, Action, FirstHoldings, LifeStage, LifeState, ObjectKind, Request, Sighting, identity,
    },
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectId {
    pub kind: ObjectKind,
    /// The object's first name, which identifies it also after a rename.
    pub name: String,
}

impl ObjectId {
    pub fn new(kind: ObjectKind, name: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
        }
    }
}

/// A request of unknown outcome.
#[derive(Clone, Copy, Debug)]
pub(super) struct InterruptedRequest<'a> {
    pub operation: &'a Operation,
    pub action: Action,
}

/// The object that a request makes or changes.
pub(super) fn changed_object(request: &Request) -> ObjectId {
    let object = match request.action {
        Action::Copy => identity(request.given_name()),
        _ => &request.object,
    };
    ObjectId::new(request.kind, object)
}

/// The member to which a restore brings an instance back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    NeverEvacuated,
    Member(String),
    Unknown,
}

/// The contents that are allowed. `None` allows any contents, and also missing contents.
pub(super) type AllowedContents = Option<BTreeSet<String>>;

fn only(contents: Option<&String>) -> AllowedContents {
    contents.map(|contents| BTreeSet::from([contents.clone()]))
}

#[derive(Clone, Debug)]
pub(super) struct ExpectedSnapshot {
    pub must_exist: bool,
    pub contents: AllowedContents,
}

/// The states that an object may have. A field that is `None` allows any value.
#[derive(Clone, Debug, Default)]
pub(super) struct ExpectedObject<'a> {
    pub exists: Option<bool>,
    pub names: BTreeSet<String>,
    pub members: Option<BTreeSet<String>>,
    pub is_running: Option<bool>,
    /// The snapshots that it may have.
    pub snapshots: BTreeMap<String, ExpectedSnapshot>,
    pub contents: AllowedContents,
    /// The cluster group in which the instance began, until a user moves it. The API cannot be trusted for this, because
    /// Incus forgets the group of an instance that it puts outside that group.
    pub group: Option<String>,
    /// Whether the object may be gone with the disk of a member.
    pub may_be_lost: bool,
    /// The members that may have lost their disk while they may have held the object.
    pub lost_with: BTreeSet<String>,
    /// The start of a `shell` step that may have changed the object. An audit that finds it unchanged clears this.
    pub shell_step_ns: Option<u64>,
    /// The last request that was acknowledged.
    pub acknowledged: Option<&'a Operation>,
    /// The first request of unknown outcome.
    pub interrupted: Option<InterruptedRequest<'a>>,
    /// The stages that the report draws for an instance.
    pub life: Vec<LifeStage>,
    origin: Origin,
    /// The members that certainly have a copy of an image.
    holders: BTreeSet<String>,
}

impl<'a> ExpectedObject<'a> {
    pub fn may_be_on(&self, member: &str) -> bool {
        self.members.as_ref().is_none_or(|all| all.contains(member))
    }

    /// The member that holds the object, if only one member is possible.
    pub fn member(&self) -> Option<&String> {
        self.members.as_ref().filter(|all| all.len() == 1)?.first()
    }

    /// Expects the object on exactly this member. `None` allows any member.
    pub fn expect_on(&mut self, member: Option<&String>) {
        self.members = member.map(|member| BTreeSet::from([member.clone()]));
    }

    fn also_allow_on(&mut self, member: Option<&String>) {
        match (&mut self.members, member) {
            (Some(members), Some(member)) => {
                members.insert(member.clone());
            }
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

    /// The name of each snapshot that it must have, with its contents.
    pub fn required_snapshots(&self) -> impl Iterator<Item = (&String, &AllowedContents)> {
        let required = self
            .snapshots
            .iter()
            .filter(|(_, snapshot)| snapshot.must_exist);
        required.map(|(name, snapshot)| (name, &snapshot.contents))
    }

    fn add_snapshot(&mut self, name: String, must_exist: bool) {
        let snapshot = ExpectedSnapshot {
            must_exist,
            contents: self.contents.clone(),
        };
        self.snapshots.insert(name, snapshot);
    }

    /// Applies a write of the contents. A write bypasses the product, so it shows nothing else about the object.
    ///
    /// After an interrupted request the old contents stay allowed: a move may still run in the product, and may have
    /// copied the files before the write. A repair is exempt, because the audit before it has waited for such moves.
    fn write(&mut self, request: &Request, outcome: Outcome) {
        let Some(allowed) = self.contents.as_mut().filter(|_| outcome != Outcome::Fail) else {
            return;
        };
        if outcome == Outcome::Ok && (self.interrupted.is_none() || request.is_repair) {
            allowed.clear();
        }
        allowed.extend(request.contents.clone());
    }

    /// Allows any member, now and after a restore.
    fn allow_any_member(&mut self) {
        self.members = None;
        self.origin = Origin::Unknown;
    }

    /// Keeps the first request of unknown outcome.
    fn record_interruption(&mut self, operation: &'a Operation, action: Action) {
        self.interrupted
            .get_or_insert(InterruptedRequest { operation, action });
    }

    fn apply_acknowledged(&mut self, request: &Request) {
        let name = request.given_name().to_owned();
        self.exists = Some(request.action != Action::Delete);
        self.may_be_lost = false;
        match request.action {
            Action::Start | Action::Stop => self.is_running = Some(request.action == Action::Start),
            Action::Rename => self.names = BTreeSet::from([name]),
            Action::Snapshot => self.add_snapshot(name, true),
            Action::DeleteSnapshot => {
                self.snapshots.remove(&name);
            }
            Action::Move => {
                self.expect_on(request.member.as_ref());
                self.group = None;
            }
            _ => {}
        }
    }

    /// Allows the state after the request in addition to the state before it.
    fn apply_interrupted(&mut self, request: &Request) {
        let name = request.given_name().to_owned();
        match request.action {
            Action::Start | Action::Stop => self.is_running = None,
            Action::Rename => {
                self.names.insert(name);
            }
            Action::Snapshot | Action::DeleteSnapshot => self.add_snapshot(name, false),
            Action::Move => {
                self.also_allow_on(request.member.as_ref());
                self.group = None;
            }
            // The user wanted it gone, so it may be listed without its contents.
            Action::Delete => {
                self.exists = None;
                self.contents = None;
                for snapshot in self.snapshots.values_mut() {
                    snapshot.must_exist = false;
                }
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
    /// The members whose last evacuation or restore was acknowledged, but overlapped another procedure.
    pub overlapped: BTreeSet<String>,
    /// For each member, its first evacuation or restore of unknown outcome.
    pub interrupted: BTreeMap<String, InterruptedRequest<'a>>,
}

impl<'a> Expectations<'a> {
    pub fn new(first: &FirstHoldings) -> Self {
        let expected = |object: &Sighting| {
            let snapshot = |name: &String| {
                let snapshot = ExpectedSnapshot {
                    must_exist: true,
                    contents: only(object.snapshot_contents.get(name)),
                };
                (name.clone(), snapshot)
            };
            let mut expected = ExpectedObject {
                exists: Some(true),
                names: BTreeSet::from([object.name.clone()]),
                is_running: object.is_running,
                snapshots: object.snapshots.iter().map(snapshot).collect(),
                contents: only(object.contents.as_ref()),
                holders: object.holders.clone(),
                group: object.group.clone(),
                ..ExpectedObject::default()
            };
            expected.expect_on(object.member.as_ref());
            expected.record_stage(0, None);
            (ObjectId::new(object.kind, &object.name), expected)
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
            .get_mut(&ObjectId::new(request.kind, &request.object))
        else {
            return;
        };
        match operation.outcome {
            outcome if request.action == Action::Write => return object.write(request, outcome),
            Outcome::Fail => return,
            Outcome::Ok => {
                object.apply_acknowledged(request);
                object.acknowledged = Some(operation);
            }
            Outcome::Info => {
                object.apply_interrupted(request);
                object.record_interruption(operation, request.action);
            }
        }
        // The product may or may not keep the origin of an instance that its user has moved.
        if request.action == Action::Move && object.origin != Origin::NeverEvacuated {
            object.origin = Origin::Unknown;
        }
    }

    /// Applies an acknowledged procedure that overlapped another. The product may have done them in any order, and
    /// instance by instance. So the instances may be on any member, but they must still exist with their contents.
    pub fn apply_overlapping(&mut self, request: &Request, operation: &'a Operation) {
        if request.kind == ObjectKind::Member {
            let member = &request.object;
            self.evacuated.remove(member);
            self.overlapped.insert(member.clone());
            for instance in self.of_kind(ObjectKind::Instance) {
                if instance.may_be_on(member) || instance.origin != Origin::NeverEvacuated {
                    instance.allow_any_member();
                    instance.acknowledged = Some(operation);
                }
            }
            return;
        }
        let id = changed_object(request);
        let was_deleted = self
            .objects
            .get(&id)
            .is_some_and(|object| object.exists == Some(false));
        if was_deleted && !matches!(request.action, Action::Create | Action::Copy) {
            return;
        }
        self.apply(request, operation);
        if let Some(object) = self.objects.get_mut(&id).filter(|_| request.has_target()) {
            object.allow_any_member();
        }
    }

    fn add_object(&mut self, request: &Request, operation: &'a Operation) {
        let source = self
            .objects
            .get(&ObjectId::new(request.kind, &request.object));
        let contents = match request.action {
            Action::Copy => source.and_then(|source| source.contents.clone()),
            _ => only(Some(&holdings::first_contents(&request.object))),
        };
        let has_contents = !matches!(request.kind, ObjectKind::Image | ObjectKind::Network);
        let name = request.given_name();
        let id = ObjectId::new(request.kind, identity(name));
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
                    contents: contents.filter(|_| has_contents),
                    holders: request.holders.clone(),
                    acknowledged: Some(operation),
                    interrupted: object.interrupted,
                    life: std::mem::take(&mut object.life),
                    ..ExpectedObject::default()
                };
                object.expect_on(request.member.as_ref());
            }
            Outcome::Info => {
                object.exists = None;
                object.contents = None;
                object.names.insert(name.to_owned());
                object.also_allow_on(request.member.as_ref());
                object.record_interruption(operation, request.action);
            }
        }
    }

    fn apply_to_member(&mut self, request: &Request, operation: &'a Operation) {
        let member = &request.object;
        if operation.outcome != Outcome::Fail {
            self.overlapped.remove(member);
        }
        match (operation.outcome, request.action) {
            (Outcome::Fail, _) => {}
            (Outcome::Info, action) => self.interrupt(member, action, operation),
            (Outcome::Ok, Action::Evacuate) => self.evacuate(member, operation),
            (Outcome::Ok, _) => {
                // Before a restore, the client evacuates the member unless it is evacuated already.
                self.evacuate(member, operation);
                self.restore(member, operation);
            }
        }
    }

    /// The objects of this kind that may exist.
    fn of_kind(&mut self, kind: ObjectKind) -> impl Iterator<Item = &mut ExpectedObject<'a>> {
        let all = self.objects.iter_mut();
        all.filter(move |(id, object)| id.kind == kind && object.exists != Some(false))
            .map(|(_, object)| object)
    }

    fn evacuate(&mut self, member: &str, operation: &'a Operation) {
        let was_evacuated = self
            .evacuated
            .insert(member.to_owned(), operation)
            .is_some();
        if was_evacuated {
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
                    instance.expect_on(Some(member));
                    instance.origin = Origin::NeverEvacuated;
                    instance.acknowledged = Some(operation);
                }
                Origin::Unknown => instance.also_allow_on(Some(member)),
                _ => {}
            }
        }
    }

    /// Applies an evacuation or a restore of unknown outcome, which may have moved or stopped some of the instances.
    fn interrupt(&mut self, member: &str, action: Action, operation: &'a Operation) {
        self.evacuated.remove(member);
        let first = self.interrupted.entry(member.to_owned());
        first.or_insert(InterruptedRequest { operation, action });
        for instance in self.of_kind(ObjectKind::Instance) {
            let may_return = action == Action::Restore && instance.origin != Origin::NeverEvacuated;
            if instance.may_be_on(member) || may_return {
                instance.allow_any_member();
                instance.is_running = None;
                instance.record_interruption(operation, action);
            }
        }
    }

    /// A plain removal evacuates the member, and moves its volumes away. A failed removal may have done a part of that.
    pub fn apply_removal(&mut self, member: &String, operation: &'a Operation) {
        let is_ok = operation.outcome == Outcome::Ok;
        if is_ok {
            self.evacuate(member, operation);
        } else {
            self.interrupt(member, Action::Evacuate, operation);
        }
        self.evacuated.remove(member);
        // The product first copies its images to other members, and the history does not say to which.
        for image in self.of_kind(ObjectKind::Image) {
            image.holders.remove(member);
        }
        for volume in self.of_kind(ObjectKind::Volume) {
            if !volume.may_be_on(member) {
                continue;
            }
            volume.members = None;
            if !is_ok {
                volume.record_interruption(operation, Action::Move);
            }
        }
    }

    /// Allows the loss of the objects that may have been only on this member's disk.
    pub fn apply_disk_loss(&mut self, member: &str) {
        self.evacuated.remove(member);
        for kind in [ObjectKind::Instance, ObjectKind::Volume] {
            for object in self.of_kind(kind).filter(|object| object.may_be_on(member)) {
                object.may_be_lost = true;
                object.lost_with.insert(member.to_owned());
            }
        }
        for image in self.of_kind(ObjectKind::Image) {
            image.holders.remove(member);
            image.may_be_lost |= image.holders.is_empty();
            image.lost_with.insert(member.to_owned());
        }
    }

    /// A member that has joined has no rows from before its loss, so it must have each image that the database puts on it.
    pub fn apply_join(&mut self, member: &str) {
        for image in self.of_kind(ObjectKind::Image) {
            image.lost_with.remove(member);
        }
    }

    /// A command that began at this time may have made requests about any object.
    pub fn apply_shell_step(&mut self, start_ns: u64) {
        for object in self.objects.values_mut() {
            object.shell_step_ns.get_or_insert(start_ns);
        }
    }

    /// The member's containers may have ended in a way after which the product does not start them again.
    pub fn apply_disturbance(&mut self, member: &str) {
        for instance in self.of_kind(ObjectKind::Instance) {
            if instance.may_be_on(member) && instance.is_running == Some(true) {
                instance.is_running = None;
            }
        }
    }
}
