//! What the client makes of redirects, jobs and pages, with scripted responses.

use std::{sync::Mutex, time::Duration};

use async_trait::async_trait;
use harness_checkers::api::call::{Action, Answer, Query, Read, Request, Write};
use harness_core::sync::Lock;
use hyper::{Response, body::Bytes};
use serde_json::{Value, json};

use super::stand_in::response;
use crate::{
    api::{
        client::{Caller, Members, get},
        notes::ApiNotes,
    },
    client::Completion,
};

/// Gives its responses in their order, and then repeats the last. The call goes to `n2`, and `n1` has the address 192.0.2.1.
struct Script {
    responses: Vec<Response<Bytes>>,
    received: Mutex<Vec<String>>,
}

#[async_trait]
impl Members for Script {
    fn member_names(&self) -> Vec<String> {
        vec!["n2".to_owned()]
    }

    fn member_at(&self, host: &str) -> Option<String> {
        (host == "192.0.2.1").then(|| "n1".to_owned())
    }

    async fn send(
        &self,
        member: &str,
        request: &Request,
        _limit: Duration,
    ) -> Result<Response<Bytes>, Answer> {
        let mut received = self.received.locked();
        let turn = received.len().min(self.responses.len() - 1);
        received.push(format!("{member} {} {}", request.method, request.path));
        Ok(self.responses[turn].clone())
    }
}

/// The value of the call or the kind of its error, and the requests after the first.
async fn perform(action: Action, responses: Vec<Response<Bytes>>) -> (Value, Vec<String>) {
    let script = Script {
        responses,
        received: Mutex::default(),
    };
    let notes = ApiNotes {
        port: Some(7000),
        ..ApiNotes::default()
    };
    let caller = Caller {
        members: &script,
        notes: &notes,
    };
    let end = match caller.perform(&action).await {
        Completion::Ok(value) => value,
        Completion::Fail(error) | Completion::Info(error) => json!(error.kind),
    };
    (end, script.received.locked().split_off(1))
}

fn create() -> Action {
    Action::Write(Write {
        request: Request {
            method: "POST".to_owned(),
            ..get("/things")
        },
        via: "n2".to_owned(),
        control: None,
    })
}

fn list() -> Action {
    let query = Query {
        request: get("/things"),
        ..Query::default()
    };
    Action::Read(Read {
        queries: vec![query],
        ..Read::default()
    })
}

fn with_location(status: u16, link: &str) -> Response<Bytes> {
    response(status, &[("Location", link)], &Value::Null)
}

fn ok(content: Value) -> Response<Bytes> {
    response(200, &[], &content)
}

#[tokio::test(start_paused = true)]
async fn a_write_is_redirected_only_to_its_own_path_on_a_member() {
    for (link, expected) in [
        ("http://192.0.2.1:7000/things", Some("n1 POST /things")),
        ("//192.0.2.1/things?a=b", Some("n1 POST /things?a=b")),
        ("/things/", Some("n2 POST /things/")),
        ("http://192.0.2.9:7000/things", None),
        ("//elsewhere.invalid/things", None),
        ("http://192.0.2.1@elsewhere.invalid/things", None),
        ("http://192.0.2.1:7001/things", None),
        ("https://192.0.2.1:7000/things", None),
        ("http://192.0.2.1:7000/others", None),
        ("others", None),
    ] {
        let (end, further) = perform(create(), vec![with_location(307, link), ok(json!(1))]).await;
        assert_eq!(further, expected.as_slice(), "{link}");
        assert_eq!(end == "status-307", expected.is_none(), "{link}: {end}");
    }
}

#[tokio::test(start_paused = true)]
async fn endless_redirects_throttling_and_jobs_end() {
    let running = ok(json!({"state": "running"}));
    for (responses, expected) in [
        (vec![with_location(307, "/things")], "status-508"),
        (vec![response(429, &[], &Value::Null)], "status-429"),
        (vec![with_location(202, "/jobs/1"), running], "timeout"),
    ] {
        assert_eq!(perform(create(), responses).await.0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_is_read_until_it_says_how_it_has_ended() {
    let accepted = || with_location(202, "/jobs/1");
    for (last, job, location) in [
        (ok(json!({"status": "SUCCEEDED"})), "ended", None),
        (ok(json!({"done": true})), "ended", None),
        (with_location(303, "/things/7"), "ended", Some("/things/7")),
        (ok(json!({"state": "fertig"})), "unobserved", None),
        (response(404, &[], &Value::Null), "unobserved", None),
    ] {
        let running = ok(json!({"status": "In_Progress"}));
        let (end, further) = perform(create(), vec![accepted(), running, last]).await;
        assert_eq!(further, ["n2 GET /jobs/1"; 2]);
        assert_eq!(
            (end["job"].as_str(), end["location"].as_str()),
            (Some(job), location)
        );
    }
    for failed in [
        json!({"state": "failed"}),
        json!({"done": true, "error": {"code": 9}}),
    ] {
        assert_eq!(
            perform(create(), vec![accepted(), ok(failed)]).await.0,
            "status-500"
        );
    }
    for no_job in ["http://elsewhere.invalid/jobs/1", "/things/7"] {
        let (end, further) = perform(create(), vec![with_location(202, no_job)]).await;
        assert_eq!((&end["job"], further.len()), (&json!("unobserved"), 0));
    }
}

#[tokio::test(start_paused = true)]
async fn the_pages_of_a_list_are_joined_without_what_leads_to_them() {
    let header = [(
        "Link",
        "</things?p=0>; rel=\"prev\", <https://elsewhere.invalid/things?p=2>; rel=\"next\"",
    )];
    for (pages, path, whole) in [
        (
            [response(200, &header, &json!([1])), ok(json!([2]))],
            "/things?p=2",
            json!([1, 2]),
        ),
        (
            [
                ok(json!({"all": [1], "links": {"next": "?p=2"}})),
                ok(json!({"all": [2]})),
            ],
            "/things?p=2",
            json!({"all": [1, 2], "links": {}}),
        ),
        (
            [
                ok(json!({"all": [1], "nextPageToken": "a="})),
                ok(json!({"all": [2]})),
            ],
            "/things?pageToken=a%3D",
            json!({"all": [1, 2]}),
        ),
        // The product ignores the token, and gives the first page again.
        (
            [(); 2].map(|()| ok(json!({"all": [1], "next_cursor": "a"}))),
            "/things?cursor=a",
            json!({"all": [1]}),
        ),
    ] {
        let (reading, further) = perform(list(), pages.into()).await;
        assert_eq!(further, [format!("n2 GET {path}")]);
        assert_eq!(reading[0][0][1]["success"], whole);
    }
    let elsewhere = json!({"all": [1], "next": "/others?p=2"});
    let (reading, further) = perform(list(), vec![ok(elsewhere.clone())]).await;
    assert_eq!(
        (&reading[0][0][1]["success"], further.len()),
        (&elsewhere, 0)
    );
}
