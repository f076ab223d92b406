//! What is allowed on machines that the harness has not made. Nothing here connects to a machine.

use harness_workloads::{api, holdings, internal::API_WRITES};
use serde_json::Value;
use tempfile::TempDir;

use super::*;

const DESCRIPTION: &str =
    r#"{"swagger": "2.0", "paths": {"/1.0/profiles": {"get": {}, "post": {}}}}"#;

/// A request for LXD with a description of its API, on five machines over SSH.
fn on_machines(folder: &TempDir) -> RunRequest {
    let nodes: Vec<Value> = (1..=5)
        .map(|number| json!({"name": format!("n{number}"), "address": format!("192.0.2.{number}")}))
        .collect();
    let defaults = json!({"agent": true, "known_hosts": file(folder, "hosts", "")});
    let lab = json!({"provider": "ssh", "defaults": defaults, "nodes": nodes});
    on_containers(folder).with("lab", file(folder, "lab.yaml", &lab.to_string()))
}

fn on_containers(folder: &TempDir) -> RunRequest {
    let request = RunRequest {
        in_pool: true,
        ..RunRequest::default()
    };
    let description = file(folder, "api.json", DESCRIPTION);
    request.with("system", "lxd").with(api::OPTION, description)
}

fn file(folder: &TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

fn refusal(request: &RunRequest) -> Option<String> {
    PreparedRun::new(request)
        .err()
        .map(|failure| failure.message)
}

#[test]
fn a_survey_leaves_out_the_checks_whose_writes_it_would_not_send() {
    let folder = tempfile::tempdir().unwrap();
    let of_api = |request: &RunRequest| {
        let (survey, _) = survey_with(request, Exploration::default());
        let mut left_out = survey.left_out.iter();
        let reason = left_out.find(|(situation, _)| situation.check == "api-objects");
        (
            survey.of_api.len(),
            reason.map(|(_, reason)| reason.clone()),
        )
    };
    assert_eq!(of_api(&on_containers(&folder)), (3, None));
    let (count, reason) = of_api(&on_machines(&folder));
    assert_eq!(count, 1, "only api-reads is left");
    assert!(reason.unwrap().contains("has not made these machines"));
}

#[test]
fn only_the_user_allows_the_steps_of_a_scenario_to_write() {
    let folder = tempfile::tempdir().unwrap();
    let scenario = |name: &str, option: &str| {
        let text =
            format!("{{title: t, options: {{workload: api{option}}}, steps: [{{send: changes}}]}}");
        file(&folder, name, &text)
    };
    let plain = scenario("plain.yaml", "");
    let granting = scenario("granting.yaml", ", api-writes: true");
    for (scenario, said) in [(plain, "the steps write"), (granting, "cannot allow")] {
        let request = on_machines(&folder).with("scenario", &*scenario);
        let message = refusal(&request).unwrap();
        assert!(message.contains(said), "{message}");
        assert_eq!(refusal(&request.with(API_WRITES, true)), None);
        let request = on_containers(&folder).with("scenario", scenario);
        assert_eq!(refusal(&request), None);
    }
}

#[test]
fn a_run_that_only_reads_creates_no_holdings() {
    let folder = tempfile::tempdir().unwrap();
    let has_holdings = |request: RunRequest| {
        let run = PreparedRun::new(&request.with("workload", "api")).unwrap();
        run.config.offer.has_holdings
    };
    assert!(!has_holdings(on_machines(&folder)));
    assert!(has_holdings(on_machines(&folder).with(API_WRITES, true)));
    assert!(has_holdings(
        on_machines(&folder).with(holdings::OPTION.name, true)
    ));
    assert!(has_holdings(on_containers(&folder)));
}

#[test]
fn notes_on_an_api_cannot_set_an_option_of_the_user() {
    let folder = tempfile::tempdir().unwrap();
    let notes = file(&folder, "notes.yaml", "options: {client-at: controller}");
    let request = on_containers(&folder).with(api::OPTION, notes);
    let message = refusal(&request.with("workload", "api")).unwrap();
    assert!(
        message.contains("only the user may give client-at"),
        "{message}"
    );
}
