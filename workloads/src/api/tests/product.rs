//! A cluster of three with one kind of object and one setting, in which a bug can be planted.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use async_trait::async_trait;
use harness_checkers::api::call::{Action, Answer, Call, Reading, Request};
use harness_core::{event::Event, generator::OpSpec, sync::Lock};
use serde_json::{Value, json};

use crate::{
    api::{Performer, client::completion, variant::merge},
    client::Completion,
};

pub const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

pub const DESCRIPTION: &str = r##"
openapi: 3.0.0
servers: [{url: "https://elsewhere.invalid/v1"}]
paths:
  /server: {get: {}, patch: {}}
  /settings: {get: {}}
  /disks: {get: {}}
  /disks/{disk}: {get: {}, delete: {}}
  /things:
    get: {responses: {200: {}}}
    post: &with-thing {requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Thing"}}}}}
  /things/{thing}: {get: {}, put: *with-thing, post: *with-thing, delete: {}}
components:
  schemas:
    Thing:
      required: [name, mirror]
      properties:
        name: {type: string, example: /dev/sdb}
        description: {type: string}
        public: {type: boolean}
        mirror: {type: string, format: uri, default: "https://elsewhere.invalid"}
        source: {type: string, enum: [elsewhere.invalid, /dev/sdb]}
        owner: {$ref: "https://elsewhere.invalid/owner.json"}
        parent: {$ref: "#/components/schemas/Thing"}
"##;

pub const NOTES: &str = r#"
links: [/v1/things]
settings: {list: /v1/settings, default: default, field: config}
routes:
  GET /v1/server: {local: [name]}
  PATCH /v1/server: {settings: server, presets: {spares: ["0", "2"]}}
sequences:
  locked:
    - {send: POST /v1/things, body: {locked: true}}
    - {send: "POST /v1/things/{thing}"}
    - {send: "PUT /v1/things/{thing}", body: {locked: false}}
  on-lasting:
    - {send: "PUT /v1/things/{thing}", body: {description: for a while}}
  on-foreign:
    - {send: "DELETE /v1/disks/{disk}"}
  of-another-product:
    - {send: POST /v1/others}
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bug {
    None,
    /// It differs from the base in a way that no member contradicts.
    RefusesPublic,
    /// It differs from the base in the value of a field.
    PlacesElsewhere,
    /// It differs from the base only for an object with a field that no description has.
    RenamesLocked,
    /// It differs from the base in a sentence, an id and a new field.
    Harmless,
    Panics,
    Hangs,
    NotReplicated,
    DropsChange,
    KeepsDeleted,
    OwnDefault,
    NotForwarded,
    Flickers,
    RevertDeletes,
    AppendsOnPut,
    RenamesTwice,
    NeverDemotes,
    /// The next create is cut off, and leaves nothing.
    DiesCleanly,
    /// The next create is cut off, and its name stays reserved.
    DiesHalfWay,
}

pub struct State {
    pub bug: Bug,
    pub things: BTreeMap<String, Value>,
    pub events: Vec<Event>,
    pub sent: Vec<Request>,
    server: Value,
    reserved: Option<String>,
}

pub struct Product(pub Mutex<State>);

impl Product {
    pub fn new(bug: Bug) -> Self {
        let server = json!({"config": {}});
        Self(Mutex::new(State {
            bug,
            things: BTreeMap::new(),
            events: Vec::new(),
            sent: Vec::new(),
            server,
            reserved: None,
        }))
    }
}

fn refusal(status: u16) -> Answer {
    Answer::Refusal {
        status,
        message: "no".to_owned(),
    }
}

impl State {
    fn answer(&mut self, member: &str, request: &Request) -> Answer {
        self.sent.push(request.clone());
        let body = request.body.clone().unwrap_or(json!({}));
        Answer::Success(match (&*request.method, &request.path["/v1/".len()..]) {
            ("GET", "settings") => {
                json!({"server": [{"limit": {"type": "integer", "default": "5"}}]})
            }
            ("GET", "disks") => json!(["/v1/disks/first"]),
            ("GET", "disks/first") => json!({"size": 1}),
            ("GET", "things") => self
                .things
                .keys()
                .map(|name| format!("/v1/things/{name}"))
                .collect(),
            ("GET", "server") => {
                let (mut server, ticks) = (self.server.clone(), self.events.len());
                merge(&mut server, &json!({"name": member, "uptime": ticks}));
                if self.bug == Bug::Flickers {
                    server["status"] = json!(format!("state {ticks}"));
                }
                server
            }
            ("PATCH", "server") => {
                merge(&mut self.server, &body);
                let wanted = self.server["config"]["spares"] == "2";
                self.server["has_spares"] = json!(
                    wanted || (self.bug == Bug::NeverDemotes && self.server["has_spares"] == true)
                );
                Value::Null
            }
            ("POST", "things") => return self.create(body),
            (method, path) => {
                return self.on_thing(member, method, path.trim_start_matches("things/"), body);
            }
        })
    }

    fn create(&mut self, mut body: Value) -> Answer {
        let name = body["name"].as_str().unwrap().to_owned();
        if [Bug::DiesCleanly, Bug::DiesHalfWay].contains(&self.bug) {
            self.reserved = (self.bug == Bug::DiesHalfWay).then_some(name);
            self.bug = Bug::None;
            return Answer::Cut("killed".to_owned());
        }
        if self.things.contains_key(&name) || self.reserved.as_ref() == Some(&name) {
            self.things
                .retain(|own, _| *own != name || self.bug != Bug::RevertDeletes);
            return refusal(409);
        }
        if self.bug == Bug::RefusesPublic && body["public"] == true {
            return refusal(500);
        }
        let added = match self.bug {
            Bug::PlacesElsewhere => json!({"place": "n1", "note": "is made", "serial": "a17"}),
            Bug::Harmless => {
                json!({"place": "n2", "note": "was made", "serial": "b52", "new": true})
            }
            _ => json!({"place": "n2", "note": "is made", "serial": "a17"}),
        };
        merge(&mut body, &added);
        self.things.insert(name, body);
        Answer::Success(Value::Null)
    }

    fn on_thing(&mut self, member: &str, method: &str, name: &str, body: Value) -> Answer {
        let Some(mut thing) = self.things.get(name).cloned() else {
            return refusal(404);
        };
        match (method, self.bug, member) {
            ("GET", Bug::NotReplicated, "n3") => return refusal(404),
            ("GET", Bug::OwnDefault, "n3") => thing["quota"] = json!(10),
            ("PUT", Bug::Panics, "n3") => return Answer::Cut("closed".to_owned()),
            ("PUT", Bug::Hangs, "n3") => return Answer::Hang("late".to_owned()),
            ("PUT", Bug::NotForwarded, "n3") => return refusal(500),
            ("GET", ..) | ("PUT", Bug::DropsChange, _) | ("DELETE", Bug::KeepsDeleted, _) => {}
            ("PUT", ..) => {
                merge(&mut thing, &body);
                if self.bug == Bug::AppendsOnPut {
                    thing["tags"] = json!([thing["tags"], "usual"]);
                }
                self.things.insert(name.to_owned(), thing.clone());
            }
            ("POST", bug, _) if thing["locked"] == true && bug != Bug::RenamesLocked => {
                return refusal(400);
            }
            ("POST", ..) => {
                self.things.remove(name);
                self.things
                    .insert(body["name"].as_str().unwrap().to_owned(), thing.clone());
            }
            _ => drop(self.things.remove(name)),
        }
        Answer::Success(thing)
    }

    fn act(&mut self, action: &Action) -> Completion {
        Completion::Ok(match action {
            Action::Describe(_) => Value::Null,
            Action::Write(write) => {
                return completion(
                    self.answer(&write.via, &write.request).into(),
                    Duration::ZERO,
                );
            }
            Action::Read(read) => {
                let mut reading = Reading::default();
                for query in &read.queries {
                    reading
                        .push(MEMBERS.map(|member| {
                            (member.to_owned(), self.answer(member, &query.request))
                        }));
                }
                json!(reading)
            }
            Action::Overlap { writes, .. } => {
                let before = self.things.clone();
                let second = self.answer(&writes[1].via, &writes[1].request);
                if self.bug == Bug::RenamesTwice {
                    self.things.extend(before);
                }
                json!([self.answer(&writes[0].via, &writes[0].request), second])
            }
        })
    }
}

#[async_trait]
impl Performer for Product {
    async fn perform(&self, operation: OpSpec) -> Completion {
        let (mut state, call) = (
            self.0.locked(),
            serde_json::from_value::<Call>(operation.value.clone()).unwrap(),
        );
        let completion = state.act(&call.action);
        record(&mut state.events, &operation, &completion);
        completion
    }
}

/// Adds the invocation and the end of an operation. The time of an event is its index.
pub fn record(events: &mut Vec<Event>, operation: &OpSpec, completion: &Completion) {
    let process = events.len();
    let end = match completion {
        Completion::Ok(value) => json!({"type": "ok", "value": value}),
        Completion::Fail(error) => json!({"type": "fail", "value": null, "error": error}),
        Completion::Info(error) => json!({"type": "info", "value": null, "error": error}),
    };
    for mut event in [json!({"type": "invoke", "value": operation.value}), end] {
        let index = events.len();
        merge(
            &mut event,
            &json!({"index": index, "time_ns": index, "process": process, "f": &*operation.f}),
        );
        events.push(serde_json::from_value(event).unwrap());
    }
}
