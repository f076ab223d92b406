mod built_in;
mod descriptions;
mod habits;
mod product;
mod responses;
mod stand_in;

use std::collections::BTreeSet;

use futures_util::FutureExt;
use harness_checkers::{api::differences, registry, verify::Verification};
use harness_core::{
    history::{self, History},
    meta::{Meta, Phase, record::Measurements},
    verdict::{CheckInput, CheckResult, Unlimited, Verdict},
};
use serde_json::Value;

use self::product::{Bug, DESCRIPTION, MEMBERS, NOTES, Product};
use super::*;

fn model(description: Option<&str>) -> Result<Model, String> {
    model_with_notes(NOTES, description)
}

fn model_with_notes(notes: &str, description: Option<&str>) -> Result<Model, String> {
    let bare = Model::new(serde_yaml::from_str(notes).unwrap(), Vec::new())?;
    match description {
        Some(text) => source::served_model(&bare, text),
        None => Ok(bare),
    }
}

struct Run {
    product: Product,
    memory: Memory,
    meta: Meta,
}

impl Run {
    fn new(bug: Bug, description: Option<&str>, may_write: bool) -> Self {
        let model = model(description).unwrap();
        let selection = Selection::new(&model, &[], &[]);
        Self {
            product: Product::new(bug),
            memory: Memory::new(Arc::new(model), selection, may_write),
            meta: Meta::default(),
        }
    }

    fn perform(&mut self, task: Task) {
        if task == Task::Audit {
            let start_ns = self.product.0.locked().events.len() as i64;
            self.meta.phases.push(Phase {
                name: "audit".to_owned(),
                start_ns,
                end_ns: None,
            });
        }
        let members = || MEMBERS.map(str::to_owned).into();
        Session::new(&mut self.memory, &self.product, &members)
            .perform(task)
            .now_or_never()
            .unwrap();
    }

    fn through_all_stages(mut self) -> Self {
        for task in Stage::ALL
            .map(Task::Stage)
            .into_iter()
            .chain([Task::Undo, Task::Audit])
        {
            self.perform(task);
        }
        self
    }

    fn whole(bug: Bug) -> Self {
        Self::new(bug, Some(DESCRIPTION), true).through_all_stages()
    }

    /// Makes the cluster one that could never certainly serve.
    fn disturb(&mut self) {
        Measurements::update(&mut self.meta, |it| it.shell_steps_ns = vec![(0, 0)]);
    }

    fn history(&self) -> History {
        history::pair(self.product.0.locked().events.clone()).unwrap()
    }

    fn result(&self, options: &Value) -> CheckResult {
        registry::checker(NAME, options).unwrap().check(
            &CheckInput::of_history(&self.history(), &self.meta),
            &Unlimited,
        )
    }

    fn anomalies(&self) -> Vec<String> {
        let (history, result) = (self.history(), self.result(&Value::Null));
        for verified in registry::verify(
            &Value::Null,
            &CheckInput::of_history(&history, &self.meta),
            &result,
        ) {
            assert_eq!(verified, Verification::Confirmed);
        }
        let kinds = result.witnesses.into_iter().map(|witness| witness.kind);
        BTreeSet::from_iter(kinds).into_iter().collect()
    }
}

#[test]
fn a_sound_product_is_valid_and_the_map_says_what_was_sent_and_excused() {
    let run = Run::whole(Bug::None);
    let result = run.result(&Value::Null);
    assert_eq!(result.verdict, Verdict::Valid, "{:#?}", result.witnesses);
    assert!(
        result.summary.starts_with("of 12 routes, 11 succeeded"),
        "{}",
        result.summary
    );
    let routes = &result.figures["api_routes"];
    assert_eq!(routes["DELETE /v1/disks/{disk}"]["reach"], "never-sent");
    assert_eq!(
        routes["GET /v1/server"]["excused"],
        json!(["name", "uptime"])
    );
    let state = run.product.0.locked();
    let limits = state
        .sent
        .iter()
        .filter_map(|it| it.variant.strip_prefix("limit="));
    assert_eq!(Vec::from_iter(limits), ["6", "4", "neither", ""]);
    assert_eq!(state.things.len(), 1, "only the lasting object stays");
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, anomaly) in [
        (Bug::Panics, "request-cut"),
        (Bug::Hangs, "request-hangs"),
        (Bug::NotReplicated, "object-missing"),
        (Bug::DropsChange, "object-old"),
        (Bug::KeepsDeleted, "object-back"),
        (Bug::OwnDefault, "answers-differ"),
        (Bug::NotForwarded, "outcomes-differ"),
        (Bug::Flickers, "answer-drifts"),
        (Bug::RevertDeletes, "refusal-changes"),
        (Bug::AppendsOnPut, "write-back-changes"),
        (Bug::RenamesTwice, "neither-order"),
        (Bug::NeverDemotes, "setting-sticks"),
    ] {
        let found = Run::whole(bug).anomalies();
        assert!(found.iter().any(|it| it == anomaly), "{bug:?}: {found:?}");
    }
}

#[test]
fn a_disturbance_excuses_a_cut_request_and_not_what_the_audit_finds() {
    for (bug, expected) in [
        (Bug::DiesCleanly, &[][..]),
        (Bug::DiesHalfWay, &["request-stuck"]),
        (Bug::NotReplicated, &["object-missing"]),
    ] {
        let mut run = Run::new(Bug::None, Some(DESCRIPTION), true);
        run.disturb();
        run.perform(Task::Stage(Stage::Objects));
        run.product.0.locked().bug = bug;
        run.perform(Task::Route("POST /v1/things".to_owned()));
        assert_eq!(run.result(&Value::Null).verdict, Verdict::Unknown);
        run.perform(Task::Audit);
        assert_eq!(run.anomalies(), expected, "{bug:?}");
    }
}

#[test]
fn a_difference_from_the_base_becomes_an_expectation_that_only_the_base_meets() {
    let base = Run::whole(Bug::None);
    assert!(differences(&Run::whole(Bug::Harmless).history(), &base.history()).is_empty());
    for (bug, expected) in [
        (
            Bug::RefusesPublic,
            "POST /v1/things (public=true) must succeed",
        ),
        (Bug::PlacesElsewhere, "POST /v1/things must show place=n2"),
        (
            Bug::RenamesLocked,
            "POST /v1/things/{thing} (locked 2) must get 400",
        ),
    ] {
        let change = Run::whole(bug);
        assert!(change.anomalies().is_empty());
        let (expectation, origin) = differences(&change.history(), &base.history()).remove(0);
        assert_eq!(expectation.to_string(), expected);

        let verdict_of_try = |bug| {
            let model = model(Some(DESCRIPTION)).unwrap();
            let mut selection = Selection::new(&model, std::slice::from_ref(&origin.routes), &[]);
            selection.request = Some(expectation.request().to_owned());
            let mut run = Run::new(bug, None, true);
            run.memory = Memory::new(Arc::new(model), selection, true);
            run.perform(Task::of_step(&origin.send).unwrap());
            assert!(
                run.history().operations.len() < 20,
                "a try sends only what it needs"
            );
            run.result(&json!({"expect": expected})).verdict
        };
        assert_eq!(
            [bug, Bug::None].map(verdict_of_try),
            [Verdict::Invalid, Verdict::Valid]
        );
    }
    assert_eq!(
        base.result(&json!({"expect": "GET /other must succeed"}))
            .verdict,
        Verdict::Unknown
    );
}

#[test]
fn a_base_that_was_cut_short_says_nothing_about_a_later_stage() {
    let run = |bug_after_objects, tasks: &[Task]| {
        let mut run = Run::new(Bug::None, Some(DESCRIPTION), true);
        run.perform(Task::Stage(Stage::Objects));
        run.product.0.locked().bug = bug_after_objects;
        tasks.iter().for_each(|task| run.perform(task.clone()));
        run.history()
    };
    let all = [Task::Stage(Stage::Changes), Task::Audit];
    let change = run(Bug::PlacesElsewhere, &all);
    assert!(!differences(&change, &run(Bug::None, &all)).is_empty());
    assert_eq!(differences(&change, &run(Bug::None, &[Task::Audit])), []);
}

#[test]
fn sequences_leave_the_cluster_as_they_have_found_it() {
    let mut run = Run::new(Bug::RenamesLocked, Some(DESCRIPTION), true);
    run.perform(Task::Stage(Stage::Objects));
    let before = run.product.0.locked().things.clone();
    run.perform(Task::Stage(Stage::Sequences));
    let state = run.product.0.locked();
    assert_eq!(state.things, before);
    let labels = state.sent.iter().map(|it| it.variant.as_str());
    assert_eq!(
        Vec::from_iter(labels.filter(|it| !it.is_empty())),
        [
            "locked 1",
            "locked 2",
            "locked 3",
            "to clean up",
            "on-lasting 1",
            "to undo"
        ]
    );
}

#[test]
fn a_mistake_in_a_sequence_is_refused_with_its_name() {
    for (sequences, expected) in [
        ("{'a,b': []}", "\"a,b\" is no name"),
        ("{a: [{send: things}]}", "a: \"things\" is no route"),
        (
            "{a: [{send: POST /things, as: copy}]}",
            "a: POST /things has no try \"copy\"",
        ),
    ] {
        let notes = serde_yaml::from_str(&format!("sequences: {sequences}")).unwrap();
        let refusal = Model::new(notes, Vec::new()).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn no_request_names_a_host_or_a_disk_of_the_description() {
    let sent = json!(Run::whole(Bug::None).product.0.locked().sent).to_string();
    for foreign in ["elsewhere", "sdb", "mirror"] {
        assert!(!sent.contains(foreign), "{foreign}");
    }
}

#[test]
fn without_leave_to_write_it_only_reads() {
    for description in [Some(DESCRIPTION), None] {
        let mut run = Run::new(Bug::OwnDefault, description, false);
        run.product
            .0
            .locked()
            .things
            .insert("old".to_owned(), json!({}));
        run.perform(Task::Route("POST /v1/things".to_owned()));
        let run = run.through_all_stages();
        assert_eq!(run.anomalies(), ["answers-differ"]);
        assert!(
            run.product
                .0
                .locked()
                .sent
                .iter()
                .all(|it| it.method == "GET")
        );
    }
}

#[test]
fn without_a_description_a_linked_object_is_written_back_only_if_the_notes_allow_it() {
    let run_with = |existing: bool| {
        let notes = json!({"links": ["/v1/things"], "routes": {"PUT *": {"existing": existing}}});
        let model = Model::new(serde_json::from_value(notes).unwrap(), Vec::new()).unwrap();
        let selection = Selection::new(&model, &[], &[]);
        let mut run = Run::new(Bug::Panics, None, true);
        run.memory = Memory::new(Arc::new(model), selection, true);
        // The link of the second is `/v1/things/`.
        for name in ["old", ""] {
            let things = &mut run.product.0.locked().things;
            things.insert(name.to_owned(), json!({}));
        }
        run.through_all_stages()
    };
    let written_paths = |run: &Run| -> BTreeSet<String> {
        let state = run.product.0.locked();
        let writes = state.sent.iter().filter(|sent| sent.method != "GET");
        writes.map(|sent| sent.path.clone()).collect()
    };

    let allowed = run_with(true);
    assert_eq!(allowed.anomalies(), ["request-cut"]);
    assert_eq!(
        written_paths(&allowed),
        ["/v1/things/old".to_owned()].into()
    );

    let forbidden = run_with(false);
    assert_eq!(written_paths(&forbidden), BTreeSet::new());
    let route = &forbidden.result(&Value::Null).figures["api_routes"]["PUT /v1/things/{name}"];
    assert!(
        route["why"].as_str().unwrap().contains("existing"),
        "{route}"
    );
}

#[test]
fn the_kinds_that_are_named_like_a_changed_file_come_first() {
    let model = model(Some(DESCRIPTION)).unwrap();
    let ranked = Selection::new(&model, &[], &["src/thing_put.go".to_owned()]).kinds;
    assert_eq!(ranked[0].0, "/v1/things/{}");
}

#[test]
fn a_description_that_is_broken_cyclic_or_huge_is_refused() {
    let reference = |name: usize| json!({"$ref": format!("#/definitions/{name}")});
    let with_schemas = |schemas: Vec<Value>| {
        let post = json!({"parameters": [{"in": "body", "schema": reference(0)}]});
        json!({"swagger": "2.0", "paths": {"/a": {"post": post}}, "definitions": schemas})
            .to_string()
    };
    let doubling = (1..30).map(|next| json!({"allOf": [reference(next), reference(next)]}));
    let many =
        serde_json::Map::from_iter((0..6000).map(|it| (format!("/{it}"), json!({"get": {}}))));
    for (text, expected) in [
        ("paths: [".to_owned(), "its answer:"),
        ("paths: {}".to_owned(), "neither openapi: 3 nor swagger: 2"),
        ("openapi: 3.1".to_owned(), "has no request"),
        (
            "{openapi: 3.1, paths: {//elsewhere.invalid/a: {get: {}}}}".to_owned(),
            "is no path",
        ),
        (
            with_schemas(vec![reference(1), reference(0)]),
            "/a: the reference",
        ),
        (
            with_schemas(vec![json!({"allOf": [reference(0)]})]),
            "combined from itself",
        ),
        (with_schemas(doubling.collect()), "more than 500000 schemas"),
        (
            json!({"openapi": "3.0.0", "paths": many}).to_string(),
            "more than 5000 requests",
        ),
    ] {
        let refusal = model(Some(&text)).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn a_users_notes_add_to_the_built_in_ones_and_may_be_saved_on_windows() {
    let folder = tempfile::tempdir().unwrap();
    let notes = "description: own.yaml\nroutes:\n  '*/disks*': {leave-out: not ours}\n";
    for (name, text) in [("own.yaml", DESCRIPTION), (FILE_IN_CHECKOUT, notes)] {
        std::fs::write(
            folder.path().join(name),
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
        )
        .unwrap();
    }
    for name in ["lxd", "incus"] {
        let system = systems::named(name).unwrap();
        let file = file_in_checkout(system, folder.path()).unwrap();
        let model = model_of(system, file.to_str()).unwrap();
        assert_eq!(model.routes().count(), 9);
        assert_eq!(model.notes.member_parameter.as_deref(), Some("target"));
    }
}
