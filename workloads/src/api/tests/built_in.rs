//! The excuses in the notes of LXD and Incus: each is shown a difference that it must excuse, and one that it must not hide.

use harness_checkers::{
    api::{
        NAME,
        call::{Action, Answer, Call, Origin, Query, Read, Reading},
    },
    registry,
};
use harness_core::{
    history,
    meta::Meta,
    verdict::{CheckInput, Unlimited, Verdict},
};
use serde_json::{Value, json};

use crate::{
    api::{client::get, notes::ApiNotes, notes_of},
    systems,
};

fn notes(system: &str) -> ApiNotes {
    notes_of(systems::named(system).unwrap()).unwrap()
}

/// The verdict on a read of this path, to which two members give these answers.
fn verdict(notes: &ApiNotes, path: &str, answers: [Value; 2]) -> Verdict {
    let request = get(path);
    let of_route = notes.of_route(&request.route);
    let query = Query {
        request,
        local: of_route.local,
        varies: of_route.varies,
        ..Query::default()
    };
    let action = Action::Read(Read {
        queries: vec![query],
        ..Read::default()
    });
    let mut reading = Reading::default();
    reading.push(
        ["n1", "n2"]
            .map(str::to_owned)
            .into_iter()
            .zip(answers.map(Answer::Success)),
    );
    let f = action.f();
    let call = Call {
        number: 1,
        origin: Origin::default(),
        action,
    };
    let events = [(0, "invoke", json!(call)), (1, "ok", json!(reading))].map(|(index, kind, value)| {
        let event = json!({"index": index, "time_ns": index, "process": 0, "type": kind, "f": f, "value": value});
        serde_json::from_value(event).unwrap()
    });
    let (history, meta) = (history::pair(Vec::from(events)).unwrap(), Meta::default());
    let checker = registry::checker(NAME, &Value::Null).unwrap();
    checker
        .check(&CheckInput::of_history(&history, &meta), &Unlimited)
        .verdict
}

/// Two answers that differ only in the field `a/b`.
fn differing_in(field: &str) -> [Value; 2] {
    ["one", "other"].map(|text| {
        field
            .rsplit('/')
            .fold(json!(text), |inner, key| json!({key: inner}))
    })
}

#[test]
fn an_excuse_hides_only_the_fields_that_differ_by_design() {
    let (member, instance) = (
        "/1.0/cluster/members/{name}/state",
        "/1.0/instances/{name}/state",
    );
    let cases = [
        ("/1.0", "environment/server_pid", "environment/certificate"),
        (
            "/1.0",
            "environment/addresses",
            "environment/certificate_fingerprint",
        ),
        (
            "/1.0",
            "environment/kernel_features/idmapped_mounts",
            "environment/server_clustered",
        ),
        (
            "/1.0",
            "config/core.https_address",
            "config/user.mail_address",
        ),
        ("/1.0/cluster", "member_config/value", "enabled"),
        (member, "sysinfo/free_ram", "sysinfo/total_ram"),
        (
            member,
            "storage_pools/a/space/used",
            "storage_pools/a/space/total",
        ),
        ("/1.0/operations/{id}", "updated_at", "location"),
        ("/1.0/warnings/{uuid}", "last_seen_at", "type"),
        (
            instance,
            "network/eth0/counters/bytes_sent",
            "network/eth0/hwaddr",
        ),
        (
            "/1.0/instances?recursion=2",
            "state/memory/usage_peak",
            "state/status",
        ),
        ("/1.0/networks?recursion=1", "name", "config/ipv4.address"),
        ("/1.0/networks/{name}/state", "hwaddr", "state"),
    ];
    for notes in ["lxd", "incus"].map(notes) {
        for (path, excused, compared) in cases {
            let verdicts =
                [excused, compared].map(|field| verdict(&notes, path, differing_in(field)));
            assert_eq!(
                verdicts,
                [Verdict::Valid, Verdict::Invalid],
                "{path}: {excused}, {compared}"
            );
        }
    }
}

#[test]
fn a_member_may_have_a_further_interface_and_may_not_lack_a_network() {
    let interface = |name| json!({"name": name, "type": "physical", "managed": false, "status": "", "config": {}});
    let network = json!({"name": "br0", "type": "bridge", "managed": true, "status": "Created", "locations": ["n1", "n2"]});
    let first = json!([interface("eth0"), network]);
    for (second, expected) in [
        (
            json!([interface("eno1"), interface("eno2"), network]),
            Verdict::Valid,
        ),
        (json!([interface("eth0")]), Verdict::Invalid),
    ] {
        let found = verdict(
            &notes("lxd"),
            "/1.0/networks?recursion=1",
            [first.clone(), second],
        );
        assert_eq!(found, expected);
    }
}

#[test]
fn only_answers_without_a_lasting_field_are_excused_as_wholes() {
    let mut routes = notes("lxd").routes;
    routes.retain(|_, route| {
        route
            .local
            .iter()
            .chain(&route.varies)
            .any(|field| field == "*")
    });
    assert_eq!(
        routes.into_keys().collect::<Vec<_>>(),
        [
            "GET /1.0/metadata/configuration",
            "GET /1.0/metrics",
            "GET /1.0/operations",
            "GET /1.0/operations?recursion=1",
            "GET /1.0/resources",
            "GET /1.0/warnings",
            "GET /1.0/warnings?recursion=1",
        ]
    );
}
