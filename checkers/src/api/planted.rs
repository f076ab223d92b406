//! Simulated calls for the selftest. Each round writes an object, and reads it through each member.

use harness_core::{history, meta::Meta, seed::Seed};
use rand::Rng;
use serde_json::json;

use super::{
    NAME,
    call::{
        Acknowledgement, Action, Answer, Call, Origin, Presence, Query, Read, Reading, Request,
        Write,
    },
    oracle::Anomaly,
};
use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

const ROUNDS: u64 = 6;
const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
const STALE_CACHE: usize = 0;
const OWN_DEFAULT: usize = 1;

pub(super) fn family() -> Family {
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: vec![
            Bug::new("stale-cache").found_by(NAME, const { &[Anomaly::Old.words().0] }),
            Bug::new("own-default").found_by(NAME, const { &[Anomaly::AnswersDiffer.words().0] }),
        ],
        make: Box::new(simulate),
    }
}

fn request(method: &str) -> Request {
    Request {
        route: format!("{method} /thing"),
        method: method.to_owned(),
        path: "/thing".to_owned(),
        ..Request::default()
    }
}

fn simulate(seed: u64, bug: Option<usize>) -> Option<SimulatedRun> {
    let mut rng = Seed(seed).stream("selftest api").draw(0);
    let place_of_bug = (
        rng.random_range(1..ROUNDS),
        MEMBERS[rng.random_range(0..MEMBERS.len())],
    );
    let mut calls = Vec::new();
    for round in 0..ROUNDS {
        let write = Write {
            request: request("PUT"),
            via: MEMBERS[0].to_owned(),
            control: None,
        };
        let query = Query {
            request: request("GET"),
            local: vec!["server".to_owned()],
            presence: Some(Presence::Exists(json!({"round": round}))),
            ..Query::default()
        };
        let read = Read {
            queries: vec![query],
            cause: Some(2 * round),
            ..Read::default()
        };
        let mut reading = Reading::default();
        reading.push(MEMBERS.map(|member| {
            let bug = bug.filter(|_| (round, member) == place_of_bug);
            let shown = round - u64::from(bug == Some(STALE_CACHE));
            let content =
                json!({"server": member, "round": shown, "public": bug == Some(OWN_DEFAULT)});
            (member.to_owned(), Answer::Success(content))
        }));
        calls.push((Action::Write(write), json!(Acknowledgement::default())));
        calls.push((Action::Read(read), json!(reading)));
    }
    let mut events = Vec::new();
    for (number, (action, result)) in (0..).zip(calls) {
        let (f, origin) = (action.f(), Origin::default());
        for (event_type, value) in [
            (
                "invoke",
                json!(Call {
                    number,
                    origin,
                    action
                }),
            ),
            ("ok", result),
        ] {
            let index = events.len();
            let event = json!({"index": index, "time_ns": index, "process": 0, "type": event_type, "f": f, "value": value});
            events.push(serde_json::from_value(event).ok()?);
        }
    }
    Some(SimulatedRun::of_history(
        history::pair(events).ok()?,
        Meta::default(),
    ))
}
