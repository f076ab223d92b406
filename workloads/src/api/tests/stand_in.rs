//! A correct REST product behind the real client. It can have the habits of ordinary APIs, and a planted defect.
//!
//! Its three members share one store, and it runs on tokio's paused clock.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use async_trait::async_trait;
use harness_checkers::api::call::{Answer, Request};
use harness_core::sync::Lock;
use hyper::{Response, body::Bytes};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::product::MEMBERS;
use crate::api::client::Members;

const WRITE_TIME: Duration = Duration::from_millis(20);
const JOB_TIME: Duration = Duration::from_secs(2);
const SLOW_TIME: Duration = Duration::from_millis(210);
const HEARTBEAT_S: u64 = 5;
const PAGE_ITEMS: usize = 2;

/// A `POST` with a name creates a thing, the server chooses the id of a pet, and only a `PUT` can create a bucket.
pub const DESCRIPTION: &str = r#"
openapi: 3.0.3
paths:
  /status: {get: {}}
  /members: {get: {}}
  /jobs/{id}: {get: {}}
  /things:
    get: {parameters: [{name: after, in: query, schema: {type: string}}]}
    post: &named {requestBody: {content: {application/json: {schema: {properties: {name: {type: string}, description: {type: string}}}}}}}
  /things/{name}:
    get: {}
    put: &described {requestBody: {content: {application/json: {schema: {properties: {description: {type: string}}}}}}}
    delete: {}
  /pets: {get: {}, post: *named}
  /pets/{petId}: {get: {}, put: *described, post: *named, delete: {}}
  /buckets: {get: {}}
  /buckets/{name}: {get: {}, put: *described, delete: {}}
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Habit {
    /// The answer to a create has no content, and a list has only ids.
    IdOnlyInLocation,
    /// The answer to a create has no `Location`.
    IdOnlyInContent,
    /// The followers answer 307 with the leader's address.
    Redirect,
    /// The followers answer 307 with an address that is no member's.
    RedirectElsewhere,
    /// A create or a delete answers 202 with a job, which has an id of its own.
    Accepted,
    /// A delete answers 202, and nothing says when it ends.
    AcceptedWithoutJob,
    /// The list of members has the time of the last heartbeat.
    Heartbeat,
    /// Each member has its own time for that.
    OwnHeartbeat,
    /// A list comes in pages, and each member has its own links to them.
    Paged,
    /// A `PUT` creates a missing thing or bucket.
    PutCreates,
    /// Each object has a secret that changes with its description.
    Secret,
    Slow,
    /// Each seventh request gets a 429.
    Throttled,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Plant {
    /// In the list of members, each member says that it leads.
    LeaderInList,
    LeaderInField,
    /// The last member keeps its first answer about each object.
    StaleRead,
    /// A write stores the other objects of its kind as they were when it began.
    LosesNeighbour,
    /// The last member lacks the thing `old-c`, which is on the second page.
    ShortList,
    /// The answer to the create of a pet has this id, and no list has the pet.
    AnswersId(&'static str),
}

type Objects = BTreeMap<String, Value>;

/// A write that has begun.
struct Change {
    kind: String,
    id: String,
    /// `None` for a delete.
    value: Option<Value>,
    must_exist: bool,
    objects_at_start: Objects,
}

#[derive(Default)]
pub struct Store {
    /// By kind and id.
    pub objects: BTreeMap<String, Objects>,
    /// Each request that has reached a member.
    pub received: Vec<Request>,
    counter: u64,
    /// The running jobs, each with its end and its id.
    jobs: Vec<(Instant, String, Change)>,
    first_answers: BTreeMap<String, Value>,
}

pub struct StandIn {
    habits: Vec<Habit>,
    plant: Option<Plant>,
    began: Instant,
    pub store: Mutex<Store>,
}

pub fn response(status: u16, headers: &[(&str, &str)], content: &Value) -> Response<Bytes> {
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(*name, *value);
    }
    response.body(content.to_string().into()).unwrap()
}

fn plain(status: u16, content: &Value) -> Response<Bytes> {
    response(status, &[], content)
}

impl Store {
    fn of_kind(&mut self, kind: &str) -> &mut Objects {
        self.objects.entry(kind.to_owned()).or_default()
    }

    fn next_id(&mut self) -> String {
        self.counter += 1;
        self.counter.to_string()
    }
}

impl StandIn {
    pub fn new(habits: &[Habit], plant: Option<Plant>) -> Self {
        let mut store = Store::default();
        for name in ["old-a", "old-b", "old-c"] {
            let things = store.of_kind("things");
            things.insert(name.to_owned(), json!({"name": name}));
        }
        Self {
            habits: habits.to_vec(),
            plant,
            began: Instant::now(),
            store: Mutex::new(store),
        }
    }

    fn has(&self, habit: Habit) -> bool {
        self.habits.contains(&habit)
    }

    /// A member with the defect believes that it knows the answer, so it does not redirect.
    fn has_defect(&self, member: &str, path: &str) -> bool {
        let is_last = member == MEMBERS[2];
        match self.plant {
            Some(Plant::LeaderInList) => path == "/members",
            Some(Plant::LeaderInField) => path == "/status",
            Some(Plant::StaleRead) => {
                is_last && path.matches('/').count() == 2 && !path.starts_with("/jobs")
            }
            Some(Plant::ShortList) => is_last && path.split('?').next() == Some("/things"),
            _ => false,
        }
    }

    fn read(&self, member: &str, path: &str) -> Response<Bytes> {
        let has_defect = self.has_defect(member, path);
        let leader = if has_defect { member } else { MEMBERS[0] };
        let (bare, after) = path.split_once("?after=").unwrap_or((path, ""));
        match bare[1..].split_once('/') {
            None if bare == "/status" => plain(200, &json!({"leader": leader})),
            None if bare == "/members" => plain(200, &self.member_list(member, leader)),
            None => plain(200, &self.page(member, &bare[1..], after, has_defect)),
            Some((kind, id)) => {
                let mut store = self.store.locked();
                let Some(mut object) = store.of_kind(kind).get(id).cloned() else {
                    return plain(404, &Value::Null);
                };
                if has_defect {
                    let first = store.first_answers.entry(path.to_owned());
                    object = first.or_insert(object).clone();
                }
                plain(200, &object)
            }
        }
    }

    fn member_list(&self, asked: &str, leader: &str) -> Value {
        let mut beat_s = self.began.elapsed().as_secs() / HEARTBEAT_S * HEARTBEAT_S;
        if self.has(Habit::OwnHeartbeat) {
            beat_s += asked[1..].parse::<u64>().unwrap();
        }
        let (hours, minutes, seconds) = (beat_s / 3600, beat_s / 60 % 60, beat_s % 60);
        let has_heartbeat = self.has(Habit::Heartbeat) || self.has(Habit::OwnHeartbeat);
        let time =
            has_heartbeat.then(|| format!("2027-01-01T{hours:02}:{minutes:02}:{seconds:02}Z"));
        let role = |name| if name == leader { "leader" } else { "voter" };
        json!(MEMBERS.map(|name| json!({"name": name, "role": role(name), "lastHeartbeat": time})))
    }

    fn page(&self, member: &str, kind: &str, after: &str, has_defect: bool) -> Value {
        let after = after.split('&').next().unwrap();
        let mut objects = self.store.locked().of_kind(kind).clone();
        objects.retain(|id, _| id.as_str() > after && !(has_defect && id == "old-c"));
        let mut next = None;
        while self.has(Habit::Paged) && objects.len() > PAGE_ITEMS {
            objects.pop_last();
            let last = objects.keys().last().unwrap();
            next = Some(format!("/{kind}?after={last}&asked={member}"));
        }
        if self.has(Habit::IdOnlyInLocation) {
            return json!({"items": objects.keys().collect::<Vec<_>>(), "next": next});
        }
        json!({"items": objects.values().collect::<Vec<_>>(), "next": next})
    }

    /// The error is the status of a refusal.
    fn begin(&self, request: &Request) -> Result<Change, u16> {
        let mut store = self.store.locked();
        let body = request.body.clone().unwrap_or_default();
        let (kind, id, must_exist) = match request.path[1..].split_once('/') {
            None if request.path == "/pets" => ("pets", store.next_id(), false),
            None => ("things", body["name"].as_str().unwrap().to_owned(), false),
            Some((kind, id)) => {
                let may_create =
                    request.method == "PUT" && kind != "pets" && self.has(Habit::PutCreates);
                let must_exist = !may_create || store.of_kind(kind).contains_key(id);
                (kind, id.to_owned(), must_exist)
            }
        };
        if store.of_kind(kind).contains_key(&id) != must_exist {
            return Err(if must_exist { 404 } else { 409 });
        }
        let mut value = json!({"name": id, "description": body["description"]});
        if kind == "pets" {
            value["id"] = json!(id.parse::<u64>().unwrap());
            let old = store.of_kind(kind).get(&id).cloned().unwrap_or_default();
            value["name"] = body.get("name").unwrap_or(&old["name"]).clone();
        }
        if self.has(Habit::Secret) {
            value["password"] = json!(value.to_string().len());
        }
        Ok(Change {
            kind: kind.to_owned(),
            id,
            value: (request.method != "DELETE").then_some(value),
            must_exist,
            objects_at_start: store.of_kind(kind).clone(),
        })
    }

    /// Returns whether the change was still possible.
    fn commit(&self, store: &mut Store, change: Change) -> bool {
        let objects = store.of_kind(&change.kind);
        if objects.contains_key(&change.id) != change.must_exist {
            return false;
        }
        if self.plant == Some(Plant::LosesNeighbour) {
            *objects = change.objects_at_start;
        }
        match change.value {
            Some(value) => objects.insert(change.id, value),
            None => objects.remove(&change.id),
        };
        true
    }

    fn end_due_jobs(&self, store: &mut Store) {
        while store
            .jobs
            .first()
            .is_some_and(|(end, ..)| *end <= Instant::now())
        {
            let (_, id, change) = store.jobs.remove(0);
            let state = if self.commit(store, change) {
                "done"
            } else {
                "failed"
            };
            store.of_kind("jobs").insert(id, json!({"state": state}));
        }
    }

    fn start_job(&self, change: Change) -> Response<Bytes> {
        let mut store = self.store.locked();
        let id = store.next_id();
        store
            .jobs
            .push((Instant::now() + JOB_TIME, id.clone(), change));
        if !self.has(Habit::Accepted) {
            return plain(202, &Value::Null);
        }
        let job = json!({"id": id, "state": "running"});
        store.of_kind("jobs").insert(id.clone(), job.clone());
        response(202, &[("Location", &format!("/jobs/{id}"))], &job)
    }

    async fn write(&self, request: &Request) -> Response<Bytes> {
        if let (Some(Plant::AnswersId(id)), "/pets") = (self.plant, request.path.as_str()) {
            let location = format!("/pets/{id}");
            return response(201, &[("Location", &location)], &json!({"id": id}));
        }
        let change = match self.begin(request) {
            Ok(change) => change,
            Err(status) => return plain(status, &Value::Null),
        };
        let (is_create, is_delete) = (!change.must_exist, change.value.is_none());
        if (self.has(Habit::Accepted) && (is_create || is_delete))
            || (self.has(Habit::AcceptedWithoutJob) && is_delete)
        {
            return self.start_job(change);
        }
        let location = format!("/{}/{}", change.kind, change.id);
        let content = change.value.clone().unwrap_or_default();
        sleep(WRITE_TIME).await;
        if !self.commit(&mut self.store.locked(), change) {
            plain(409, &Value::Null)
        } else if !is_create || self.has(Habit::IdOnlyInContent) {
            plain(200, &content)
        } else if self.has(Habit::IdOnlyInLocation) {
            response(201, &[("Location", &location)], &Value::Null)
        } else {
            response(201, &[("Location", &location)], &content)
        }
    }
}

#[async_trait]
impl Members for StandIn {
    fn member_names(&self) -> Vec<String> {
        MEMBERS.map(str::to_owned).into()
    }

    fn member_at(&self, host: &str) -> Option<String> {
        MEMBERS.contains(&host).then(|| host.to_owned())
    }

    async fn send(
        &self,
        member: &str,
        request: &Request,
        _limit: Duration,
    ) -> Result<Response<Bytes>, Answer> {
        if self.has(Habit::Slow) {
            sleep(SLOW_TIME).await;
        }
        let count = {
            let mut store = self.store.locked();
            self.end_due_jobs(&mut store);
            store.received.push(request.clone());
            store.received.len()
        };
        let is_read = request.method == "GET";
        let answers_itself =
            member == MEMBERS[0] || (is_read && self.has_defect(member, &request.path));
        Ok(if self.has(Habit::Throttled) && count % 7 == 0 {
            response(429, &[("Retry-After", "1")], &Value::Null)
        } else if self.has(Habit::Redirect) && !answers_itself {
            let location = format!("http://{}{}", MEMBERS[0], request.path);
            response(307, &[("Location", &location)], &Value::Null)
        } else if self.has(Habit::RedirectElsewhere) && !answers_itself {
            let location = format!("http://elsewhere.invalid{}", request.path);
            response(307, &[("Location", &location)], &Value::Null)
        } else if is_read {
            self.read(member, &request.path)
        } else {
            self.write(request).await
        })
    }
}
