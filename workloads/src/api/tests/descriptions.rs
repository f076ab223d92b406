//! How descriptions and a user's notes are read, and what a dry run says of them.

use std::{fs, path::Path, sync::Arc};

use crate::{
    api::{model::Model, model_of, preview::Preview, selection::Selection, source},
    systems,
};

const SYSTEM: &str =
    "{name: shelf, program: shelf, ports: [80], start: shelf, write: shelf write, api: {port: 80}}";
const SHELF: &str = "
openapi: 3.0.3
servers: [{url: /v7}]
paths:
  /alive: {servers: [{url: ''}], get: {}}
  /ring/leave: {post: {}}
  /shelves: {post: {}}
  /shelves/{name}: {delete: {}}
  /disks/{name}: {get: {}, delete: {}, patch: {}}
  /disks/{name}/parts: {post: {}}
  /disks/{name}/parts/{part}: {delete: {}}
";

fn write_files(folder: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

/// The model of a system from a file. The first of `files` is given as `--api-file`, unless it is the system's file.
fn model_with(files: &[(&str, &str)]) -> Result<Arc<Model>, String> {
    let folder = tempfile::tempdir().unwrap();
    write_files(folder.path(), &[("shelf.yaml", SYSTEM)]);
    write_files(folder.path(), files);
    model_in(folder.path(), files[0].0)
}

fn model_in(folder: &Path, given: &str) -> Result<Arc<Model>, String> {
    let path = |name| folder.join(name).display().to_string();
    let system = systems::given(&path("shelf.yaml")).unwrap();
    model_of(
        system,
        (given != "shelf.yaml").then(|| path(given)).as_deref(),
    )
}

fn with_notes(notes: &str, description: &str) -> Result<Arc<Model>, String> {
    let notes = format!("description: api.yaml\n{notes}");
    model_with(&[("notes.yaml", &notes), ("api.yaml", description)])
}

/// Asserts that the model has these routes, each with a part of the reason if it is left out.
#[track_caller]
fn assert_routes(model: &Model, expected: &[(&str, Option<&str>)]) {
    let routes = model.all_routes.iter();
    let found: Vec<_> = routes
        .map(|route| (&*route.name, route.notes.leave_out.as_deref()))
        .collect();
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (name, reason) in expected {
        let has_reason = |own: Option<&str>| match (own, reason) {
            (Some(own), Some(part)) => own.contains(part),
            _ => own == *reason,
        };
        let is_there = found
            .iter()
            .any(|(own_name, own)| own_name == name && has_reason(*own));
        assert!(is_there, "{name}: {reason:?} is not in {found:#?}");
    }
}

#[test]
fn each_route_has_the_base_path_of_its_own_server() {
    let description = "
openapi: 3.0.3
servers: [{url: '{origin}/api/{version}', variables: {origin: {default: 'http://db:80'}, version: {default: v2}}}]
paths:
  /plain: {get: {}}
  /alive: {servers: [{url: /}], get: {}, post: {servers: [{url: 'http://db:80/admin/'}]}}
  /metrics: {servers: [{url: 'http://db:9090'}], get: {}}
  /users: {servers: [{url: '/{tenant}'}], get: {}}
";
    let (alive, admin) = (("GET /alive", None), ("POST /admin/alive", None));
    assert_routes(
        &with_notes("", description).unwrap(),
        &[
            ("GET /api/v2/plain", None),
            alive,
            admin,
            ("GET /metrics", Some("another server")),
            ("GET /{tenant}/users", Some("variable tenant")),
        ],
    );
    let notes = "parameters: {version: v3, tenant: me}\nroutes: {GET /metrics: {tries: [{}]}}";
    assert_routes(
        &with_notes(notes, description).unwrap(),
        &[
            ("GET /api/{version}/plain", None),
            alive,
            admin,
            ("GET /metrics", None),
            ("GET /{tenant}/users", None),
        ],
    );
}

#[test]
fn a_header_or_a_body_that_the_harness_cannot_make_is_the_reason_in_the_map() {
    let three = "
openapi: 3.0.3
paths:
  /a: {get: {parameters: [{in: header, name: X-Tenant, required: true}]}}
  /b: {get: {parameters: [{in: header, name: X-Trace}, {in: header, name: Accept, required: true}]}}
  /c: {post: {requestBody: {content: {application/zip: {}}}}}
  /d: {post: {requestBody: {content: {application/xml: {}, application/json: {}}}}}
";
    let (b, d) = (("GET /b", None), ("POST /d", None));
    assert_routes(
        &with_notes("", three).unwrap(),
        &[
            ("GET /a", Some("header X-Tenant")),
            b,
            ("POST /c", Some("application/zip")),
            d,
        ],
    );
    let notes = "headers: {x-tenant: me}\nroutes: {POST /c: {tries: [{body: text}]}}";
    assert_routes(
        &with_notes(notes, three).unwrap(),
        &[("GET /a", None), b, ("POST /c", None), d],
    );
    let two = "
swagger: '2.0'
consumes: [text/plain]
paths:
  /a: {get: {}, post: {parameters: [{in: body}]}, put: {consumes: [application/json], parameters: [{in: body}]}}
  /b: {post: {parameters: [{in: formData, name: file}]}}
";
    assert_routes(
        &with_notes("", two).unwrap(),
        &[
            ("GET /a", None),
            ("POST /a", Some("text/plain")),
            ("PUT /a", None),
            ("POST /b", Some("a form")),
        ],
    );
}

/// They are in the folder of the system's `files`.
const SPLIT: [(&str, &str); 3] = [
    (
        "shelf/doc/api.yaml",
        "
openapi: 3.0.3
paths:
  /shelves: {$ref: ./paths/shelves.yaml}
  /gone: {$ref: gone.yaml}
  /remote: {get: {$ref: 'https://elsewhere.invalid/get.yaml'}}
components: {schemas: {Flag: {type: boolean}}}
",
    ),
    (
        "shelf/doc/paths/shelves.yaml",
        "{get: {}, post: {requestBody: {content: {application/json: {schema: {$ref: '../schemas.json#/Shelf'}}}}}}",
    ),
    (
        "shelf/doc/schemas.json",
        r##"{"Shelf": {"$ref": "#/Real"}, "Real": {"properties": {"open": {"$ref": "api.yaml#/components/schemas/Flag"}}}}"##,
    ),
];

#[test]
fn references_to_neighbouring_files_are_followed_or_named() {
    let system = SYSTEM.replace("api: {", "files: [doc], api: {description: doc/api.yaml, ");
    let among_files = [&[("shelf.yaml", &*system)], &SPLIT[..]].concat();
    for files in [&SPLIT[..], &among_files] {
        let model = model_with(files).unwrap();
        assert_routes(
            &model,
            &[
                ("GET /shelves", None),
                ("POST /shelves", None),
                ("ANY /gone", Some("gone.yaml was not followed")),
                (
                    "GET /remote",
                    Some("only files in the description's folder"),
                ),
            ],
        );
        let create = model.named("POST /shelves").unwrap();
        let labels: Vec<_> = create
            .derived(&model.notes)
            .into_iter()
            .map(|variant| variant.label)
            .collect();
        assert_eq!(labels, ["open=true"]);
    }
}

#[test]
fn a_reference_does_not_leave_the_folder_of_the_description() {
    let folder = tempfile::tempdir().unwrap();
    let outside = folder.path().join("outside.yaml");
    let description = format!(
        "{{openapi: 3.1, paths: {{/up: {{$ref: a/../../outside.yaml}}, /root: {{$ref: '{}'}}, /link: {{$ref: link.yaml}}}}}}",
        outside.display()
    );
    let files = [
        ("shelf.yaml", SYSTEM),
        ("outside.yaml", "get: {}"),
        ("doc/api.yaml", &description),
    ];
    write_files(folder.path(), &files);
    std::os::unix::fs::symlink(outside, folder.path().join("doc/link.yaml")).unwrap();
    let why = Some("in the description's folder");
    assert_routes(
        &model_in(folder.path(), "doc/api.yaml").unwrap(),
        &[("ANY /up", why), ("ANY /root", why), ("ANY /link", why)],
    );
}

#[test]
fn a_description_in_another_format_is_not_taken_for_notes() {
    for (text, expected) in [
        (
            r#"{"swaggerVersion": "1.2", "apis": []}"#,
            "it is in Swagger 1",
        ),
        (
            r#"{"asyncapi": "3.0.0", "info": {}}"#,
            "neither openapi: 3 nor swagger: 2",
        ),
    ] {
        let refusal = model_with(&[("api.json", text)]).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn a_description_in_yaml_may_be_longer_than_other_yaml_files() {
    let length = harness_config::yaml::LIMIT_BYTES as usize;
    let long = format!("{SHELF}info: {{description: {}}}", "x".repeat(length));
    let model = model_with(&[("api.yaml", &long)]).unwrap();
    assert!(model.named("GET /alive").is_some());
}

#[test]
fn a_note_that_matches_no_route_is_refused_with_the_nearest() {
    for (notes, expected) in [
        (
            "routes:\n  POST /ring/leave: {leave-out: no}",
            "notes.yaml:3:3: routes.POST /ring/leave: ",
        ),
        (
            "routes: {POST /ring/leave: {leave-out: no}}",
            "nearest is POST /v7/ring/leave",
        ),
        (
            "routes: {POST /ring/*: {leave-out: no}}",
            "nearest is POST /v7/ring/leave",
        ),
        (
            "routes: {POST /v7/ring/laeve: {}}",
            "nearest is POST /v7/ring/leave",
        ),
        (
            "routes: {PUT /v7/ring/leave: {}}",
            "nearest is POST /v7/ring/leave",
        ),
        (
            "routes: {POST /v7/shelves: {watch: [GET /v7/alive]}}",
            "nearest is GET /alive",
        ),
        (
            "sequences: {a: [{send: POST /shelves}]}",
            "nearest is POST /v7/shelves",
        ),
    ] {
        let refusal = with_notes(notes, SHELF).unwrap_err();
        assert!(refusal.contains(expected), "{notes}: {refusal}");
    }
    let right = "routes: {'*/ring/*': {leave-out: no}, 'GET /v7/disks/{id}': {}}\nsequences: {a: [{send: POST /v7/later}]}";
    assert!(
        with_notes(right, SHELF)
            .unwrap()
            .named("POST /v7/ring/leave")
            .is_none()
    );
}

#[test]
fn a_release_may_lack_a_route_of_the_built_in_notes_also_if_a_user_replaces_its_entry() {
    let folder = tempfile::tempdir().unwrap();
    let notes = "description: api.yaml\nroutes: {'*/nbd': {leave-out: not ours}}";
    write_files(folder.path(), &[("notes.yaml", notes), ("api.yaml", SHELF)]);
    let file = folder.path().join("notes.yaml");
    let model = model_of(systems::named("lxd").unwrap(), file.to_str()).unwrap();
    assert!(model.named("GET /alive").is_some());
}

#[test]
fn the_notes_of_a_system_are_checked_against_the_description_that_it_serves() {
    let served_with = |route: &str| {
        let notes = format!("description: GET /api, routes: {{{route}: {{leave-out: no}}}}, port");
        let before = model_with(&[("shelf.yaml", &SYSTEM.replace("port:", &format!("{notes}:")))]);
        source::served_model(&before.unwrap(), SHELF)
    };
    let refusal = served_with("POST /ring/leave").unwrap_err();
    assert!(
        refusal.contains("shelf.yaml:1:") && refusal.contains("POST /v7/ring/leave"),
        "{refusal}"
    );
    assert!(served_with("POST /v7/only-on-the-branch").is_ok());
}

#[test]
fn the_preview_sorts_the_routes_by_what_they_may_harm() {
    let model = with_notes(
        "routes: {'PATCH /v7/disks/{name}': {existing: true}}",
        SHELF,
    )
    .unwrap();
    let selection = Selection::new(&model, &[], &[]);
    let preview = Preview::new(&model, &selection, true);
    assert_eq!(preview.cluster_writes, ["POST /v7/ring/leave"]);
    assert_eq!(preview.existing_writes, ["PATCH /v7/disks/{name}"]);
    assert_eq!(
        preview.own_writes,
        ["POST /v7/shelves", "DELETE /v7/shelves/{name}"]
    );
    assert_eq!(preview.reads, ["GET /alive", "GET /v7/disks/{name}"]);
    assert_eq!(
        preview.not_created,
        ["/v7/disks/{}", "/v7/disks/{}/parts/{}"]
    );
    assert_eq!(preview.not_sent.len(), 3);

    let reading = Preview::new(&model, &selection, false);
    assert!(reading.cluster_writes.is_empty() && reading.own_writes.is_empty());
    assert!(reading.not_sent["POST /v7/ring/leave"].contains("--api-writes"));
}
