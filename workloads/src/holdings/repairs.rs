//! After the heal, audits the holdings and does what a user would do about each interrupted request.
//!
//! ```text
//! audit ──► restore the members ──► audit ──► repeat the requests ──► audit ──► use each leftover's place ──► audit ──► use all
//! ```
//!
//! A stage is planned from the audit before it, and an audit is left out if nothing was sent since the last. Every
//! request here is valid, so the checker blames the product for one that fails.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use harness_core::{
    event::{Event, EventType},
    generator::{Context, Generator, Next, Op, OpSpec},
    holdings::{
        AUDIT, Action, Audit, HoldingsSource, MemberStatus, ObjectKind, Request, Sighting, USE,
        identity,
    },
};
use serde::Deserialize;

use super::Holdings;

type Stage = fn(&Audit, &[Request]) -> Vec<Request>;

const STAGES: [Stage; 3] = [restore_members, repeat_requests, use_leftovers];

pub struct Repairs {
    /// The requests of the load whose outcome is unknown.
    unfinished: Vec<Request>,
    stages: VecDeque<Stage>,
    queue: VecDeque<Request>,
    /// The objects for which a repair has failed. They get no further request.
    given_up: BTreeSet<String>,
    /// The operation that follows the queue: [`AUDIT`], and last [`USE`].
    reading: Option<&'static str>,
    is_in_flight: bool,
}

impl Repairs {
    pub fn new(holdings: &Arc<dyn Holdings>) -> Self {
        Self {
            unfinished: holdings.unfinished(),
            stages: VecDeque::from(STAGES),
            queue: VecDeque::new(),
            given_up: BTreeSet::new(),
            reading: Some(AUDIT),
            is_in_flight: false,
        }
    }

    /// A request need not succeed while a member is missing, so an incomplete audit ends the repairs.
    fn plan(&mut self, audit: &Audit) {
        while self.queue.is_empty()
            && audit.is_complete()
            && let Some(stage) = self.stages.pop_front()
        {
            let mut requests = stage(audit, &self.unfinished);
            let version = format!("repair {}", STAGES.len() - self.stages.len());
            requests = [fresh_contents(audit, &requests, &version), requests].concat();
            requests.retain(|request| !self.given_up.contains(&request.object));
            requests.iter_mut().for_each(|it| it.is_repair = true);
            self.queue.extend(requests);
        }
        self.reading = match self.queue.is_empty() {
            true => audit.is_complete().then_some(USE),
            false => Some(AUDIT),
        };
    }
}

impl Generator for Repairs {
    fn peek(&self, context: &Context<'_>) -> Next {
        match self.queue.front() {
            _ if self.is_in_flight => Next::Pending { until_ns: None },
            Some(request) => OpSpec::new(request.f(), request).now(context),
            None => match self.reading {
                Some(f) => OpSpec::new(f, ()).now(context),
                None => Next::Done,
            },
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        self.is_in_flight = true;
    }

    fn update(&mut self, _context: &Context<'_>, _thread: usize, event: &Event) {
        if event.event_type == EventType::Invoke {
            return;
        }
        self.is_in_flight = false;
        match self.queue.pop_front() {
            None if self.reading == Some(USE) => self.reading = None,
            None => self.plan(&Audit::deserialize(&event.value).unwrap_or_default()),
            Some(failed) if event.event_type != EventType::Ok => {
                self.queue.retain(|later| later.object != failed.object);
                self.given_up.insert(failed.object);
            }
            Some(_) => {}
        }
    }
}

/// Writes to each object that these requests may move. An older copy that the product takes for the object then shows.
fn fresh_contents(audit: &Audit, requests: &[Request], version: &str) -> Vec<Request> {
    let may_move = |entry: &Sighting| {
        requests.iter().any(|request| match request.action {
            Action::Evacuate | Action::Restore => entry.kind == ObjectKind::Instance,
            Action::Move => entry.is_of(request.kind, &request.object),
            _ => false,
        })
    };
    let has_contents = |entry: &Sighting| {
        let mut folders = audit.objects(HoldingsSource::Disk);
        folders.any(|folder| folder.is_at(entry) && folder.contents.is_some())
    };
    let mut writes = Vec::new();
    for entry in audit.listed().unwrap_or_default() {
        let object = identity(&entry.name);
        let is_listed_once = listed(audit, entry.kind, object).len() == 1;
        if may_move(entry) && has_contents(entry) && is_listed_once {
            writes.push(Request::write(entry.kind, object, version));
        }
    }
    writes
}

/// The product refuses a request for the state that a member is stuck in. The opposite request is the way out.
fn restore_members(audit: &Audit, unfinished: &[Request]) -> Vec<Request> {
    use Action::{Evacuate, Restore};
    let mut requests = Vec::new();
    for member in &audit.members {
        let request = |action| Request::new(action, ObjectKind::Member, &*member.name);
        let actions: &[Action] = match member.status {
            MemberStatus::Online if unfinished.contains(&request(Evacuate)) => &[Evacuate, Restore],
            MemberStatus::Evacuating => &[Restore, Evacuate, Restore],
            MemberStatus::Restoring => &[Evacuate, Restore],
            MemberStatus::Evacuated => &[Restore],
            _ => &[],
        };
        requests.extend(actions.iter().copied().map(request));
    }
    requests
}

/// The object's entries in the API.
fn listed<'a>(audit: &'a Audit, kind: ObjectKind, object: &str) -> Vec<&'a Sighting> {
    let all = audit.listed().unwrap_or_default().iter();
    Vec::from_iter(all.filter(|entry| entry.is_of(kind, object)))
}

/// Makes each unfinished request again, unless it has reached its goal. What it left half made is deleted first.
fn repeat_requests(audit: &Audit, unfinished: &[Request]) -> Vec<Request> {
    let mut requests = Vec::new();
    for request in unfinished.iter().filter(|it| it.kind != ObjectKind::Member) {
        let (kind, name) = (request.kind, request.given_name());
        let is_due = match (request.action, &listed(audit, kind, &request.object)[..]) {
            (Action::Create | Action::Copy, _) => {
                let is_made = !listed(audit, kind, identity(name)).is_empty();
                requests
                    .extend(is_made.then(|| Request::new(Action::Delete, kind, identity(name))));
                true
            }
            (Action::Snapshot, [entry]) => {
                let delete = Request::new(Action::DeleteSnapshot, kind, &*request.object);
                requests.extend(has_snapshot(audit, entry, name).then(|| delete.naming(name)));
                true
            }
            (Action::DeleteSnapshot, [entry]) => has_snapshot(audit, entry, name),
            (Action::Start, [entry]) => entry.is_running != Some(true),
            (Action::Stop, [entry]) => entry.is_running != Some(false),
            (Action::Rename, [entry]) => entry.name != name,
            (Action::Move, [entry]) => entry.member != request.member,
            (Action::Delete, [_]) => true,
            _ => false,
        };
        requests.extend(is_due.then(|| request.clone()));
    }
    requests
}

fn has_snapshot(audit: &Audit, entry: &Sighting, name: &str) -> bool {
    let mut rows = audit.objects(HoldingsSource::Database);
    rows.any(|row| row.is_at(entry) && row.snapshots.contains(name))
}

/// Shows whether a leftover blocks anything, by putting its object in its place.
fn use_leftovers(audit: &Audit, unfinished: &[Request]) -> Vec<Request> {
    let (mut requests, mut handled) = (Vec::new(), BTreeSet::new());
    for (_, leftover) in audit.leftovers() {
        let (kind, object) = (leftover.kind, identity(&leftover.name));
        if !handled.insert((kind, object)) {
            continue;
        }
        let request = |action| Request::new(action, kind, object);
        let (name, member) = (&*leftover.name, leftover.member.as_deref());
        match listed(audit, kind, object)[..] {
            // No user would ask for a name that the product has made up.
            [] if unfinished.iter().any(|it| it.object == object) => {
                requests.push(request(Action::Create).naming(name).on(member));
            }
            [entry] => {
                let steps = [
                    (entry.is_running == Some(true), request(Action::Stop)),
                    (
                        entry.member != leftover.member,
                        request(Action::Move).on(member),
                    ),
                    (entry.name != name, request(Action::Rename).naming(name)),
                ];
                requests.extend(
                    steps
                        .into_iter()
                        .filter_map(|(is_due, it)| is_due.then_some(it)),
                );
            }
            _ => {}
        }
    }
    requests
}

#[cfg(test)]
mod tests {
    use harness_core::holdings::{ListedMember, SourceReading};

    use super::*;

    /// Instances as name and member, in the API and on the disks.
    fn audit(listed: &[(&str, &str)], on_disks: &[(&str, &str)]) -> Audit {
        let read = |source, instances: &[(&str, &str)]| {
            let sighting = |(name, member): &(&str, &str)| {
                Sighting::new(ObjectKind::Instance, *name, Some(member))
            };
            SourceReading::new(source, "n1", Ok(instances.iter().map(sighting).collect()))
        };
        let readings = vec![
            read(HoldingsSource::Api, listed),
            read(HoldingsSource::Disk, on_disks),
        ];
        Audit::new(Vec::new(), readings)
    }

    fn words(requests: Vec<Request>) -> String {
        let word = |it: &Request| format!("{} {} {:?}", it.action, it.given_name(), it.member);
        Vec::from_iter(requests.iter().map(word)).join(", ")
    }

    fn of_i1(action: Action) -> Request {
        Request::new(action, ObjectKind::Instance, "i1")
    }

    #[test]
    fn a_request_is_repeated_unless_it_has_reached_its_goal() {
        let on_n1 = audit(&[("i1", "n1")], &[]);
        for (request, expected) in [
            (of_i1(Action::Create), "delete i1 None, create i1 None"),
            (of_i1(Action::Move).on(Some("n2")), "move i1 Some(\"n2\")"),
            (of_i1(Action::Move).on(Some("n1")), ""),
            (
                of_i1(Action::Rename).naming("i1-as-1"),
                "rename i1-as-1 None",
            ),
            (of_i1(Action::Delete), "delete i1 None"),
        ] {
            assert_eq!(words(repeat_requests(&on_n1, &[request])), expected);
        }
    }

    #[test]
    fn an_object_is_put_in_the_place_of_its_leftover() {
        let moved = audit(
            &[("i1", "n2")],
            &[("i1", "n1"), ("i1", "n2"), ("move-of-7", "n2")],
        );
        assert_eq!(words(use_leftovers(&moved, &[])), "move i1 Some(\"n1\")");
        let deleted = audit(&[], &[("i1-as-1", "n1")]);
        let again = use_leftovers(&deleted, &[of_i1(Action::Delete)]);
        assert_eq!(words(again), "create i1-as-1 Some(\"n1\")");
    }

    #[test]
    fn an_object_gets_new_contents_before_it_is_moved_unless_it_has_none() {
        let instances = [("i1", "n1"), ("i2", "n1"), ("i3", "n1")];
        let mut audit = audit(&instances, &instances);
        for folder in &mut audit.readings[1].objects[..2] {
            folder.contents = Some("old".to_owned());
        }
        let restore = Request::new(Action::Restore, ObjectKind::Member, "n2");
        for (request, expected) in [
            (of_i1(Action::Move), "write i1 None"),
            (restore, "write i1 None, write i2 None"),
            (of_i1(Action::Rename), ""),
        ] {
            assert_eq!(words(fresh_contents(&audit, &[request], "new")), expected);
        }
    }

    #[test]
    fn a_member_that_is_stuck_gets_the_opposite_request_first() {
        let member = ListedMember::new("n1", MemberStatus::Evacuating, Vec::new());
        let requests = restore_members(&Audit::new(vec![member], Vec::new()), &[]);
        assert_eq!(
            words(requests),
            "restore n1 None, evacuate n1 None, restore n1 None"
        );
    }
}
