//! Simulated runs of a cluster with holdings, and the bugs that the checker must find in them.

use harness_core::{
    event::OpError,
    history::Outcome,
    holdings::{
        self, AUDIT, Action, Audit, FAILED, FirstHoldings, HoldingsSource, ListedMember,
        MemberStatus, ObjectKind, REFUSED, Request, Sighting, SourceReading,
    },
    membership::REMOVE,
    meta::record::{Measurements, RunSettings},
    operation::{Effect, OperationKind},
    seed::Seed,
};
use rand::{Rng, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::NAME;
use crate::selftest::family::{Bug, ExpectedKinds, Family, Judge, SimulatedRun};

const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
const GROUP: &str = "group-1";
const REQUESTS: u64 = 12;
/// The instance that the bugs damage. It is on the first member, and random requests never touch it.
const VICTIM: &str = "kept-n1";

const BUGS: [(&str, ExpectedKinds); 16] = [
    ("instance-vanishes", &["object-lost"]),
    ("refused-create-takes-effect", &["object-unexpected"]),
    ("rename-keeps-both-names", &["listed-twice"]),
    ("member-lists-old-state", &["lists-differ"]),
    ("rename-does-nothing", &["wrong-state"]),
    ("interrupted-rename-strands-folder", &["no-storage"]),
    ("move-loses-file", &["contents-lost"]),
    ("interrupted-move-loses-snapshot", &["contents-lost"]),
    ("container-runs-twice", &["wrong-container"]),
    ("evacuation-skips-instance", &["not-evacuated"]),
    ("evacuation-ignores-group", &["misplaced"]),
    ("restore-brings-nothing-back", &["wrong-state"]),
    ("delete-keeps-folder", &["left-behind"]),
    ("delete-keeps-bridge", &["left-behind"]),
    ("leftover-blocks-move", &["blocked"]),
    ("forced-removal-takes-too-much", &["object-lost"]),
];

pub(super) fn family() -> Family {
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: BUGS
            .map(|(name, kinds)| Bug::new(name).found_by(NAME, kinds))
            .into(),
        make: Box::new(|seed, bug| {
            let mut cluster = SimulatedCluster::new(seed);
            for number in 0..REQUESTS {
                cluster.random_request(number);
            }
            let bug = bug.map_or("", |bug| BUGS[bug].0);
            cluster.plant(bug)?;
            let mut audit = cluster.audit();
            falsify(&mut audit, bug)?;
            cluster.record(AUDIT, Outcome::Ok, [Value::Null, json!(audit)]);
            if bug == "leftover-blocks-move" {
                let mut again = victim(Action::Move).on(Some("n2"));
                again.is_repair = true;
                cluster.record_request(&again, Outcome::Info);
            }
            Some(cluster.run)
        }),
    }
}

fn victim(action: Action) -> Request {
    Request::new(action, ObjectKind::Instance, VICTIM)
}

fn new_instance(name: &str, member: &str) -> Sighting {
    let mut instance = Sighting::new(ObjectKind::Instance, name, Some(member));
    instance.is_running = Some(false);
    instance.contents = Some(holdings::first_contents(name));
    instance
}

struct SimulatedCluster {
    run: SimulatedRun,
    rng: ChaCha8Rng,
    /// The first instance is [`VICTIM`].
    instances: Vec<Sighting>,
    /// Folders, rows and bridges that belong to no object.
    leftovers: Vec<Sighting>,
    /// The instances that get no further request, because a request about them had an unknown outcome.
    interrupted: Vec<String>,
    evacuated: Option<&'static str>,
}

impl SimulatedCluster {
    fn new(seed: u64) -> Self {
        let mut kept = new_instance(VICTIM, MEMBERS[0]);
        kept.snapshots.insert("first".to_owned());
        kept.group = Some(GROUP.to_owned());
        let mut run = SimulatedRun::with_phase("load", 0);
        let mut first = FirstHoldings::default();
        first.objects.push(kept.clone());
        Measurements::update(&mut run.meta, |measured| {
            measured.first_holdings = Some(first)
        });
        Self {
            run,
            rng: Seed(seed).stream("selftest holdings").draw(0),
            instances: vec![kept],
            leftovers: Vec::new(),
            interrupted: Vec::new(),
            evacuated: None,
        }
    }

    fn record(&mut self, f: &str, outcome: Outcome, values: [Value; 2]) {
        let at_ns = (self.run.history.event_count + 1) * 1_000_000;
        self.run.push(at_ns, MEMBERS[0], f, outcome, values);
    }

    /// Adds a request to the history. The simulated instances do not change.
    fn record_request(&mut self, request: &Request, outcome: Outcome) {
        let kind = OperationKind::new(&request.f(), Effect::Manage);
        RunSettings::update(&mut self.run.meta, |settings| {
            settings.operation_kinds.push(kind)
        });
        self.record(&request.f(), outcome, [json!(request), json!(request)]);
        let error = match outcome {
            Outcome::Ok => return,
            Outcome::Fail => OpError::new(REFUSED, "refused"),
            Outcome::Info => OpError::new(FAILED, "already exists"),
        };
        if let Some(operation) = self.run.history.operations.last_mut() {
            operation.error = Some(error.into());
        }
    }

    /// Simulates a request as a correct product handles it. A request of unknown outcome may leave a folder behind.
    fn random_request(&mut self, number: u64) {
        let outcomes = [Outcome::Ok, Outcome::Ok, Outcome::Fail, Outcome::Info];
        let outcome = outcomes[self.rng.random_range(0..outcomes.len())];
        let takes_effect =
            outcome == Outcome::Ok || (outcome == Outcome::Info && self.rng.random());
        let member = MEMBERS[self.rng.random_range(0..MEMBERS.len())];
        let others = (1..self.instances.len()).filter(|at| {
            let object = holdings::identity(&self.instances[*at].name);
            !self.interrupted.iter().any(|name| name == object)
        });
        let others: Vec<_> = others.collect();
        let chosen = others.choose(&mut self.rng).copied();
        let request = match chosen.filter(|_| self.rng.random_ratio(2, 3)) {
            Some(at) => self.random_change(at, number, member, takes_effect),
            None => {
                let name = format!("i{number}");
                self.instances
                    .extend(takes_effect.then(|| new_instance(&name, member)));
                Request::new(Action::Create, ObjectKind::Instance, name).on(Some(member))
            }
        };
        if outcome == Outcome::Info {
            self.interrupted.push(request.object.clone());
            if !takes_effect && request.action == Action::Create {
                self.leftovers.push(new_instance(&request.object, member));
            }
        }
        self.record_request(&request, outcome);
    }

    fn random_change(
        &mut self,
        at: usize,
        number: u64,
        member: &str,
        takes_effect: bool,
    ) -> Request {
        let mut changed = self.instances[at].clone();
        let object = holdings::identity(&changed.name).to_owned();
        let request = |action| Request::new(action, ObjectKind::Instance, &*object);
        let request = match self.rng.random_range(0..4) {
            0 => {
                changed.name = holdings::later_name(&object, number);
                request(Action::Rename).naming(&*changed.name)
            }
            1 => {
                changed.member = Some(member.to_owned());
                request(Action::Move).on(Some(member))
            }
            2 => {
                changed.is_running = Some(true);
                request(Action::Start)
            }
            _ => {
                changed.snapshots.insert(format!("s{number}"));
                request(Action::Snapshot).naming(format!("s{number}"))
            }
        };
        if takes_effect {
            self.instances[at] = changed;
        }
        request
    }

    fn evacuate_first_member(&mut self, target: &str) {
        self.record_request(
            &Request::new(Action::Evacuate, ObjectKind::Member, "n1"),
            Outcome::Ok,
        );
        self.evacuated = Some("n1");
        for instance in &mut self.instances {
            if instance.member.as_deref() == Some("n1") {
                instance.member = Some(target.to_owned());
            }
        }
    }

    /// Records the requests of a bug, and applies its effect. Without a bug, a member is evacuated or forced out
    /// correctly.
    fn plant(&mut self, bug: &str) -> Option<()> {
        // Each bug belongs to at most one of these groups, and the other groups ignore it.
        self.plant_instance_bug(bug)?;
        self.plant_leftover_bug(bug);
        self.plant_member_bug(bug)
    }

    fn plant_instance_bug(&mut self, bug: &str) -> Option<()> {
        let renamed = holdings::later_name(VICTIM, 1);
        let rename = victim(Action::Rename).naming(&*renamed);
        let to_n2 = victim(Action::Move).on(Some("n2"));
        match bug {
            "instance-vanishes" => {
                self.instances.remove(0);
            }
            "refused-create-takes-effect" => {
                let create = Request::new(Action::Create, ObjectKind::Instance, "late");
                self.record_request(&create.on(Some("n2")), Outcome::Fail);
                self.instances.push(new_instance("late", "n2"));
            }
            "rename-keeps-both-names" => {
                self.record_request(&rename, Outcome::Info);
                self.instances.push(new_instance(&renamed, "n1"));
            }
            "rename-does-nothing" => self.record_request(&rename, Outcome::Ok),
            "interrupted-rename-strands-folder" => self.record_request(&rename, Outcome::Info),
            "move-loses-file" => {
                self.record_request(&to_n2, Outcome::Ok);
                let moved = self.instances.first_mut()?;
                moved.member = to_n2.member;
                moved.contents = None;
            }
            "interrupted-move-loses-snapshot" => {
                self.record_request(&to_n2, Outcome::Info);
                self.instances.first_mut()?.snapshots.clear();
            }
            _ => {}
        }
        Some(())
    }

    fn plant_member_bug(&mut self, bug: &str) -> Option<()> {
        match bug {
            "evacuation-skips-instance" => {
                self.evacuate_first_member("n2");
                self.instances.first_mut()?.member = Some("n1".to_owned());
            }
            "evacuation-ignores-group" => {
                self.evacuate_first_member("n3");
                self.instances.first_mut()?.group = None;
            }
            "restore-brings-nothing-back" => {
                self.evacuate_first_member("n2");
                self.record_request(
                    &Request::new(Action::Restore, ObjectKind::Member, "n1"),
                    Outcome::Ok,
                );
                self.evacuated = None;
            }
            "forced-removal-takes-too-much" => {
                self.force_out("n3");
                self.instances.remove(0);
            }
            "" if self.rng.random() => self.evacuate_first_member("n2"),
            "" => self.force_out("n3"),
            _ => {}
        }
        Some(())
    }

    fn plant_leftover_bug(&mut self, bug: &str) {
        match bug {
            "delete-keeps-folder" => {
                self.record_request(&victim(Action::Delete), Outcome::Ok);
                self.leftovers.push(self.instances.remove(0));
            }
            "delete-keeps-bridge" => {
                for action in [Action::Create, Action::Delete] {
                    self.record_request(
                        &Request::new(action, ObjectKind::Network, "lan"),
                        Outcome::Ok,
                    );
                }
                self.leftovers
                    .push(Sighting::new(ObjectKind::Network, "lan", Some("n2")));
            }
            "leftover-blocks-move" => {
                self.record_request(&victim(Action::Move).on(Some("n2")), Outcome::Info);
                self.leftovers.push(new_instance(VICTIM, "n2"));
            }
            _ => {}
        }
    }

    fn force_out(&mut self, member: &str) {
        let value = json!({ "member": member, "force": true });
        self.record(REMOVE, Outcome::Ok, [value.clone(), value]);
        self.instances
            .retain(|instance| instance.member.as_deref() != Some(member));
    }

    fn audit(&self) -> Audit {
        let stored = [&self.instances[..], &self.leftovers].concat();
        let read = |source, node, objects| SourceReading::new(source, node, Ok(objects));
        let mut readings = vec![
            read(HoldingsSource::Database, "n1", self.instances.clone()),
            read(HoldingsSource::StorageRows, "n1", stored.clone()),
        ];
        let mut members = Vec::new();
        for node in MEMBERS {
            let mut own = stored.clone();
            own.retain(|object| object.member.as_deref() == Some(node));
            readings.push(read(HoldingsSource::Api, node, self.instances.clone()));
            readings.push(read(HoldingsSource::Disk, node, own.clone()));
            own.retain(|object| object.is_running == Some(true));
            readings.push(read(HoldingsSource::Processes, node, own));
            let status = if self.evacuated == Some(node) {
                MemberStatus::Evacuated
            } else {
                MemberStatus::Online
            };
            let groups = if node == "n3" {
                Vec::new()
            } else {
                vec![GROUP.to_owned()]
            };
            members.push(ListedMember::new(node, status, groups));
        }
        Audit::new(members, readings)
    }
}

/// Plants the bugs in which one source differs from the others.
fn falsify(audit: &mut Audit, bug: &str) -> Option<()> {
    let (source, node) = match bug {
        "member-lists-old-state" => (HoldingsSource::Api, "n3"),
        "interrupted-rename-strands-folder" => (HoldingsSource::Disk, "n1"),
        "container-runs-twice" => (HoldingsSource::Processes, "n2"),
        _ => return Some(()),
    };
    let mut readings = audit.readings.iter_mut();
    let objects = &mut readings
        .find(|reading| reading.source == source && reading.node == node)?
        .objects;
    match source {
        HoldingsSource::Processes => objects.push(new_instance(VICTIM, node)),
        _ => objects.first_mut()?.name = holdings::later_name(VICTIM, 1),
    }
    Some(())
}
