//! Tests of [`super`].

use harness_config::yaml::Document;
use harness_workloads::systems::lxd;

use super::*;

fn config(mut flags: Values, fields: &str) -> Result<RunConfig, String> {
    let document = Document::from_text("harness.yaml", &format!("{{{fields}}}")).unwrap();
    file::merge(&mut flags, &document).map_err(|error| error.to_string())?;
    RunConfig::new(flags).map_err(|failure| failure.message)
}

fn refusal(fields: &str) -> String {
    config(Values::default(), fields).err().expect(fields)
}

#[test]
fn flags_win_over_the_file() {
    let mut flags = Values::default();
    flags.set("workload", "bank");
    let config = config(flags, "workload: set, time-limit: 30, nodes: 3").unwrap();
    assert_eq!(config.workload.name(), "bank");
    assert_eq!(config.time_limit, Duration::from_secs(30));
    assert_eq!(config.nodes, Some(3));
}

#[test]
fn invalid_values_are_rejected_with_their_field() {
    // The first field is the invalid one.
    for fields in [
        "time-limit: soon",
        "time-limit: 0",
        "time-limit: -3",
        "workload: banc",
        "system: no-such",
        "nodes: 0",
        "concurrency: n2",
        "seed: x",
        "rate: -1",
        "rate: .inf",
        "interval: 1/",
        "service-bounds: no-write=soon",
        "service-bounds: elections=3",
        "plant: stale-read",
        "reads: log",
        "allow-negative: true",
        "check-memory: 0",
        "seed: -1",
        "suite: trixie, system: sim",
        "lab: lab.yaml, system: sim",
        "changes: forec",
        "floor: 0",
        "initial: 0",
        "parallel-join: 0",
        "change-timeout: 0",
        "agent-heals-after: 4s",
        "sample-interval: 1ms",
        "max-voters: 3",
        "max-voters: 4, system: lxd",
        "offline-threshold: 10s, system: lxd",
        "max-standby: 6, system: lxd",
        "data-layer: true, system: sim",
        "data-layer: true, data-size: 64MiB",
        "data-size: 64MB",
        "initial: 3, workload: set",
    ] {
        let message = refusal(fields);
        assert_eq!(
            message.split(':').next(),
            fields.split(':').next(),
            "{message}"
        );
    }
    assert!(refusal("changes: [none, rejoin]").starts_with("changes: none stands alone"));
}

#[test]
fn a_switch_of_another_system_may_be_off() {
    assert!(config(Values::default(), "system: lxd, trace: false").is_ok());
}

#[test]
fn options_of_one_name_have_one_type_and_defaults_fit_it() {
    for option in declared::all() {
        let mut namesakes = declared::all().filter(|other| other.name == option.name);
        assert!(
            namesakes.all(|other| other.value == option.value),
            "{option:?}"
        );
        let mut values = Values::default();
        values.set_defaults(&[*option]);
        assert_eq!(
            values.get(option.name).is_some(),
            option.default.is_some(),
            "{option:?}"
        );
    }
}

#[test]
fn times_are_read_with_their_units() {
    for (text, ms) in [
        ("60", 60_000),
        ("1.5m", 90_000),
        ("200ms", 200),
        ("2h", 7_200_000),
    ] {
        assert_eq!(parse_time("f", text).unwrap().as_millis(), ms);
    }
}

#[test]
fn unknown_fields_of_the_file_are_named() {
    let error = refusal("wrokload: set");
    assert!(error.contains("wrokload"), "{error}");
}

/// The help of `--lxd-options` refers to that list.
#[test]
fn the_manual_lists_every_field_of_lxds_options() {
    let manual = include_str!("../../../manual/products/lxd.md");
    let fields = lxd::LxdOptions::default().stored();
    for field in fields.as_object().unwrap().keys() {
        assert!(manual.contains(&format!("`{field}`")), "{field}");
    }
}

#[test]
fn the_remedy_for_too_few_nodes_follows_the_option_and_not_the_wording() {
    let config = config(Values::default(), "workload: set").unwrap();
    let remedied = |option, message| {
        let error = OptionError::new(option, message);
        config.with_remedy(error, None).message
    };
    assert_eq!(
        remedied("nodes", "in any words"),
        "in any words; add more with --nodes, or choose another --workload"
    );
    assert_eq!(remedied("floor", "nodes: too few"), "nodes: too few");
}
