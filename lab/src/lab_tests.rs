//! Tests of reusing or replacing a recorded lab, including records of an earlier release.

use std::path::Path;

use super::*;
use crate::{inventory, provider::BuiltInSpec};

fn containers(nodes: usize) -> LabSpec {
    LabSpec::Lxc(BuiltInSpec {
        nodes,
        ..BuiltInSpec::default()
    })
}

/// Two machines, whose first is at that address and reached with that key.
fn machines(address: &str, key: &str) -> LabSpec {
    let text = format!(
        "provider: ssh\ndefaults: {{user: ops, key: {key}, known_hosts: k}}\nnodes:\n- {{name: n1, address: {address}}}\n- {{name: n2, address: 192.0.2.2}}\n"
    );
    inventory::parse(Path::new("/l/lab.yaml"), &text).unwrap()
}

fn instances(certificate: &str) -> LabSpec {
    let text = format!(
        "provider: lxd\nremote: https://h\ncertificate: {certificate}\nkey: k\nfingerprint: '{}'",
        "0".repeat(64)
    );
    inventory::parse(Path::new("/l/lab.yaml"), &text).unwrap()
}

fn provider_of(spec: &LabSpec) -> Box<dyn Provider> {
    let folder = tempfile::tempdir().unwrap();
    let state = StateFolder::at(folder.path()).unwrap();
    provider(&state, spec, &UpOptions::default())
}

fn record(spec: &LabSpec, phase: LabPhase, on_demand: bool) -> LabRecord {
    LabRecord {
        phase,
        on_demand,
        ..plan(spec, &*provider_of(spec)).unwrap()
    }
}

#[test]
fn only_on_demand_or_incomplete_labs_are_replaced() {
    use LabPhase::{ComingUp, GoingDown, Up};
    use UpAction::{Refuse, Replace, Reuse};
    let (key, other_key, moved) = (
        machines("192.0.2.1", "id"),
        machines("192.0.2.1", "other"),
        machines("192.0.2.9", "id"),
    );
    for (up, phase, on_demand, wanted, next_is) in [
        (containers(5), Up, true, containers(5), Reuse),
        (containers(5), Up, true, containers(6), Replace),
        (containers(5), Up, false, containers(6), Refuse),
        (containers(5), Up, true, key.clone(), Replace),
        (containers(5), ComingUp, false, containers(5), Reuse),
        (containers(5), ComingUp, false, containers(6), Replace),
        (containers(5), GoingDown, false, containers(5), Replace),
        // A changed key is the same lab. A changed address replaces only a lab that never came up.
        (key.clone(), Up, false, other_key.clone(), Reuse),
        (key.clone(), ComingUp, false, other_key.clone(), Reuse),
        (key.clone(), GoingDown, false, other_key, Reuse),
        (key.clone(), ComingUp, false, moved.clone(), Replace),
        (key.clone(), Up, false, moved.clone(), Refuse),
        // `on_demand` does not make a lab of machines replaceable.
        (key.clone(), Up, true, moved, Refuse),
        (key, Up, false, containers(5), Refuse),
        (instances("a"), Up, false, instances("b"), Reuse),
        (instances("a"), Up, false, containers(5), Refuse),
    ] {
        let recorded = record(&up, phase, on_demand);
        let options = UpOptions::default();
        let case = format!(
            "{phase:?} {on_demand} {} -> {}",
            up.summary(),
            wanted.summary()
        );
        assert_eq!(next(&recorded, &wanted, &options), next_is, "{case}");
        let recreate = UpOptions {
            recreate: true,
            ..options
        };
        let then = if next_is == Refuse { Replace } else { next_is };
        assert_eq!(
            next(&recorded, &wanted, &recreate),
            then,
            "{case}, --recreate"
        );
    }
}

#[test]
fn corrected_access_applies_to_the_same_lab() {
    let recorded = record(&machines("192.0.2.1", "id"), LabPhase::GoingDown, false);
    let wanted = machines("192.0.2.1", "other");
    let now = with_access_of(recorded.clone(), &wanted, &*provider_of(&wanted));
    assert_eq!(now.id, recorded.id);
    assert_eq!(now.phase, LabPhase::ComingUp);
    assert_eq!(now.spec, wanted);
    let LabSpec::Ssh(spec) = &wanted else {
        panic!("machines")
    };
    assert_eq!(now.nodes, spec.nodes);
}

/// The error shows a difference even if both summaries are equal.
#[test]
fn error_shows_the_difference() {
    let message = different(&containers(5), &containers(6)).to_string();
    assert!(
        message.contains("5 containers") && message.contains("6 containers"),
        "{message}"
    );
    let message = different(&machines("192.0.2.1", "id"), &machines("192.0.2.9", "id")).to_string();
    assert!(
        message.contains("n1 at 192.0.2.1") && message.contains("n1 at 192.0.2.9"),
        "{message}"
    );
    let message = different(&instances("a"), &instances("b")).to_string();
    assert!(message.contains("one with other settings"), "{message}");
}

/// `lab.json` as the release of commit 8534c11 wrote it after `lab up --adopt` had failed on a wrong port.
const OF_8534C11: &str = r#"{
  "format_version": 1,
  "id": "ae7e30f54ab788dc",
  "phase": "PHASE",
  "created_unix_ms": 1797567581448,
  "spec": { "provider": "ssh", "nodes": [NODE] },
  "image": null,
  "nodes": [NODE]
}
"#;
const NODE_OF_8534C11: &str = r#"{
  "name": "n1", "ordinal": 0, "address": "192.0.2.1",
  "access": {
    "host": "127.0.0.1", "port": 1, "user": "ops", "credential": { "key": "/l/id" },
    "known_by": { "known-hosts": "/l/known_hosts" }, "sudo": true, "jump": null
  }
}"#;

fn state_of_8534c11(phase: &str) -> (tempfile::TempDir, StateFolder) {
    let folder = tempfile::tempdir().unwrap();
    let state = StateFolder::at(folder.path()).unwrap();
    let text = OF_8534C11
        .replace("NODE", NODE_OF_8534C11)
        .replace("PHASE", phase);
    std::fs::write(folder.path().join("lab.json"), text).unwrap();
    (folder, state)
}

/// A record left by a wrong `lab.yaml`, even from an earlier release, must not block the user.
#[tokio::test]
async fn a_lab_of_machines_that_never_came_up_is_forgotten() {
    let (_folder, state) = state_of_8534c11("coming-up");
    let record = state.read_lab().unwrap().unwrap();
    assert!(!record.on_demand);
    assert_eq!(
        next(&record, &containers(5), &UpOptions::default()),
        UpAction::Replace
    );
    let lock = state.lock("test").unwrap();
    let gone = take_down(&state, &lock, false).await.unwrap();
    assert_eq!(gone.left.len(), 1, "{gone:?}");
    assert!(gone.left[0].contains("127.0.0.1:1"), "{gone:?}");
    assert_eq!(state.read_lab().unwrap(), None);
}

#[tokio::test]
async fn machines_that_were_ours_are_forgotten_only_if_asked() {
    let (_folder, state) = state_of_8534c11("going-down");
    let lock = state.lock("test").unwrap();
    let message = take_down(&state, &lock, false)
        .await
        .unwrap_err()
        .to_string();
    assert!(message.contains("harness lab down --forget"), "{message}");
    assert!(state.read_lab().unwrap().is_some());
    take_down(&state, &lock, true).await.unwrap();
    assert_eq!(state.read_lab().unwrap(), None);
}

/// The remedy must name `lab down`: with a fault left, `lab up` refuses and there is no lab to heal.
#[test]
fn interrupted_down_suggests_lab_down() {
    let (_folder, state) = state_of_8534c11("going-down");
    let message = Lab::load(&state).unwrap_err().to_string();
    assert!(message.contains("harness lab down first"), "{message}");
}

#[tokio::test]
async fn a_damaged_record_is_put_aside() {
    let (folder, state) = state_of_8534c11("no phase");
    assert!(matches!(state.read_lab(), Err(StateError::Damaged { .. })));
    let lock = state.lock("test").unwrap();
    let gone = take_down(&state, &lock, false).await.unwrap();
    assert!(gone.left[0].contains("lab.json.damaged"), "{gone:?}");
    assert!(folder.path().join("lab.json.damaged").exists());
    assert_eq!(state.read_lab().unwrap(), None);
}
