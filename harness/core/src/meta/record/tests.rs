use serde_json::json;

use super::{entries::Entries as _, *};
use crate::meta::{ProcessExit, Setting};

/// A record with every key that the harness writes, as the releases write them.
fn full_record() -> Value {
    let text = r#"{
        "recovery_timeout_ms": 60000,
        "live_nodes": ["n1", "n2"],
        "lost_writes": true,
        "service": {"no_write_ms": 19000, "leader_changes": 2, "cut_off_leader_ms": 9000, "strict": false},
        "request_rules": {"bound_ms": 25000, "recovery_ms": 16000, "with_member_down": ["join"], "removes_down_member": true,
            "refusals": [{"requests": ["remove"], "error_kind": "leads", "message": "busy"}], "data_errors": ["rejected"]},
        "promise": {"model": "serializable", "checker_options": {"total-queue": {"at_least_once": true}}, "fresh_reads": null},
        "fresh_reads": true,
        "single_start": {"restart": 2},
        "may_fail": ["join"],
        "sql_errors": true,
        "sanitizer_frames": true,
        "upgrade_to_same_build": true,
        "operation_kinds": [{"f": "relabel", "effect": {"procedure": ["name"]}}],
        "total": 80,
        "accounts": [0, "savings"],
        "allow_negative": false,
        "reads": "log",
        "initial_members": ["n1"],
        "canary": "n5",
        "floor": 3,
        "parallel_join": 1,
        "changes": [],
        "only": "form",
        "procedures": ["recover"],
        "data_workload": "bank",
        "without_data": true,
        "sources": ["raft", "cache"],
        "settle_ms": 22000,
        "rest": {"detection_ms": 0, "hold_ms": 2000, "max_standby": 3},
        "max_voters": 3,
        "failure_domains": {"by_node": {"n1": 1}, "rebalances": true},
        "standing_obstacles": ["A hook waits."],
        "final_readers": [],
        "first_holdings": {"objects": [{"kind": "instance", "name": "kept-n1", "member": "n1"}], "cannot_run": null},
        "not_running_at_end": ["n2"],
        "raft_observed": true,
        "queue_drained": false,
        "shell_steps_ns": [[1, 2]],
        "exit_causes": {"n1 1": "Error: full"},
        "digests": {"sum": {"values": {"n1": "7"}, "errors": {"n2": "busy"}, "has_settled": true}},
        "has_revisions": true,
        "interventions_ns": [[3, 4]],
        "step_facts": {"role_requests": [{"member": "n2", "role": "voter", "start_ns": 3, "end_ns": 4, "end": {"refused": "busy"}}],
            "expected_failures_ns": [[3, 4]], "settled_ns": [[5, 6]]},
        "role_settings": [{"from_ns": 1, "until_ns": 2, "settings": {"max_voters": 3, "max_standby": 2, "spares": []}}],
        "exited_processes": {"60@17": "server"},
        "observed": {"leaders": [[5, "n1"], [6, null]], "voters": [], "restarts": [[7, "n2"]], "usage": {}}
    }"#;
    serde_json::from_str(text).unwrap()
}

/// The record that results from reading every typed part and writing it into an empty `Meta`.
fn copied_by_parts(from: &Meta) -> Value {
    let mut copy = Meta::default();
    RunSettings::update(&mut copy, |part| *part = RunSettings::of(from));
    DataSettings::update(&mut copy, |part| *part = DataSettings::of(from));
    MembershipSettings::update(&mut copy, |part| *part = MembershipSettings::of(from));
    Measurements::update(&mut copy, |part| *part = Measurements::of(from));
    let observed = Observed::of_run(from);
    if !observed.leaders.is_empty() {
        observed.store_in(&mut copy);
    }
    copy.into_options()
}

fn keys_of(malformed: &[MalformedKey]) -> Vec<&str> {
    malformed.iter().filter_map(|one| one.key).collect()
}

#[test]
fn every_key_is_read_and_written_as_released() {
    let meta = Meta::with_options(full_record());
    assert_eq!(copied_by_parts(&meta), full_record());
    assert_eq!(malformed_keys(&meta, WorkloadOrigin::BuiltIn), []);
    assert_eq!(Measurements::of(&meta).drain, Some(DrainState::Unfinished));
    let start = RunSettings::of(&meta).single_start;
    assert_eq!(start, Some(RecordedStart::Restart(2)));
    let accounts = DataSettings::of(&meta).accounts.unwrap();
    let names = Vec::from_iter(accounts.iter().map(ToString::to_string));
    assert_eq!(names, ["0", "savings"]);
    let exit: ProcessExit =
        serde_json::from_value(json!({"pid": 60, "wall_ns": 17, "expected": true})).unwrap();
    assert_eq!(meta.process_of(&exit), Some("server"));
}

#[test]
fn no_key_belongs_to_two_fields_and_the_sample_has_them_all() {
    let parts = [
        RunSettings::default().entries(),
        DataSettings::default().entries(),
        MembershipSettings::default().entries(),
        Measurements::default().entries(),
    ];
    let mut declared = Vec::from_iter(parts.iter().flatten().map(|(key, _)| *key));
    declared.push(keys::OBSERVED);
    declared.sort_unstable();
    let sample = full_record();
    assert_eq!(declared, Vec::from_iter(sample.as_object().unwrap().keys()));
}

#[test]
fn a_malformed_key_is_named_and_loses_no_other() {
    let full = full_record();
    for key in full.as_object().unwrap().keys() {
        let mut damaged = full.clone();
        // No field takes a fraction.
        damaged[key] = json!(-0.5);
        let meta = Meta::with_options(damaged);
        let malformed = malformed_keys(&meta, WorkloadOrigin::BuiltIn);
        assert_eq!(keys_of(&malformed), [key]);
        let mut others = full.clone();
        entries::remove(&mut others, key);
        assert_eq!(copied_by_parts(&meta), others, "{key}");
    }
}

#[test]
fn a_malformed_key_is_described_by_its_place_in_few_words() {
    let describe = |record| {
        let found = malformed_keys(&Meta::with_options(record), WorkloadOrigin::BuiltIn);
        Vec::from_iter(found.iter().map(ToString::to_string))
    };
    assert_eq!(
        describe(json!({"settle_ms": "22s"})),
        [r#"workload_options.settle_ms (invalid type: string "22s", expected u64)"#]
    );
    assert_eq!(
        describe(json!([1])),
        ["workload_options (expected an object)"]
    );
    assert!(describe(json!({"total": "9".repeat(10_000)}))[0].len() < 300);
    assert!(describe(json!({"settle_ms": null})).is_empty());
    assert!(describe(Value::Null).is_empty());
}

#[test]
fn an_added_workload_may_give_the_keys_of_built_in_workloads_its_own_meaning() {
    let meta = Meta::with_options(json!({"reads": 10, "floor": 0.5, "live_nodes": 3}));
    let malformed = |origin| malformed_keys(&meta, origin);
    assert_eq!(keys_of(&malformed(WorkloadOrigin::Added)), ["live_nodes"]);
    assert_eq!(
        keys_of(&malformed(WorkloadOrigin::BuiltIn)),
        ["live_nodes", "reads", "floor"]
    );
}

#[test]
fn an_update_keeps_all_that_it_does_not_change() {
    let mut expected = json!({
        "of_a_program": {"tickets": [1, 2]},
        "floor": "malformed",
        "canary": null,
        "without_data": false,
        "rest": {"detection_ms": 0, "hold_ms": 1, "max_standby": 2, "of_a_later_version": 3},
        "procedures": ["lose"],
    });
    let mut meta = Meta::with_options(expected.clone());
    MembershipSettings::update(&mut meta, |settings| {
        settings.settle_ms = Some(5);
        settings.procedures.clear();
    });
    expected["settle_ms"] = json!(5);
    entries::remove(&mut expected, "procedures");
    assert_eq!(meta.into_options(), expected);
}

#[test]
fn the_text_of_a_record_is_read_back_and_shown_without_samples() {
    let text = to_text(&Meta::with_options(full_record()));
    assert_eq!(from_text(&text).into_options(), full_record());
    let shown = without_samples(from_text(&text));
    assert_eq!((shown.get("observed"), &shown["total"]), (None, &json!(80)));
    assert_eq!(to_text(&Meta::default()), "");
}

#[test]
fn a_setting_comes_before_the_record_s_key_of_that_name() {
    let mut meta = Meta::with_options(json!({"reads": "leader"}));
    assert_eq!(meta.option_value("reads"), "leader");
    assert!(meta.option_value("rate").is_null());
    let (value, from) = (json!("log"), "--reads".to_owned());
    meta.settings
        .insert("reads".to_owned(), Setting { value, from });
    assert_eq!(meta.option_value("reads"), "log");
}

#[test]
fn the_origin_of_a_setting_is_parsed() {
    for (from, origin) in [
        ("default", SettingOrigin::Default),
        ("--rate", SettingOrigin::Flag),
        ("HARNESS_RATE", SettingOrigin::Variable),
        (
            "a:b/harness.yaml:3",
            SettingOrigin::File("a:b/harness.yaml"),
        ),
        ("--odd.yaml:12", SettingOrigin::File("--odd.yaml")),
        ("drawn", SettingOrigin::Implied),
    ] {
        let (value, from) = (Value::Null, from.to_owned());
        assert_eq!(Setting { value, from }.origin(), origin);
    }
}

#[test]
fn a_configuration_has_its_scenario_only_if_there_is_one() {
    let mut config = RecordedConfig {
        workload: RecordedWorkload::new("bank", json!({"accounts": 8, "name": "other"})),
        ..RecordedConfig::default()
    };
    let stored = config.to_json();
    assert_eq!(stored["workload"], json!({"name": "bank", "accounts": 8}));
    assert_eq!(stored.get("rate"), Some(&Value::Null));
    assert_eq!(stored.get("scenario"), None);
    let [name, title, column] = ["a.yaml", "A title", "bookworm"].map(str::to_owned);
    config.scenario = Some(RecordedScenario::new(name, title, column));
    assert_eq!(RecordedConfig::from_json(&config.to_json()), config);
}
