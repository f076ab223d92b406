//! The records of the runs that the releases stored, read into typed parts and written back.

use std::{collections::BTreeSet, fs, io::Read as _, path::Path};

use harness_core::meta::{
    Meta,
    observed::Observed,
    record::{
        self, DataSettings, Measurements, MembershipSettings, RecordedConfig, RunSettings,
        WorkloadOrigin,
    },
};
use serde_json::Value;

use super::{
    frozen::{RELEASES, folder},
    stored::files,
};

/// The place and the content of each `meta.json` of a release, in its folder `runs` or in its archives.
fn stored_runs(release: &str) -> Vec<(String, Meta)> {
    let top = folder().join(release);
    let mut texts = Vec::new();
    if top.join("runs").is_dir() {
        let mut paths = Vec::new();
        files(&top.join("runs"), "meta.json", &mut paths);
        for path in paths {
            let text = fs::read_to_string(&path).expect("a file");
            texts.push((path.display().to_string(), text));
        }
    }
    for entry in fs::read_dir(&top).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.to_string_lossy().ends_with(".tar.gz") {
            texts.extend(archived_runs(&path));
        }
    }
    assert!(texts.len() >= 8, "{release} has {} runs", texts.len());
    let parse = |(place, text): (String, String)| {
        let meta = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{place}: {error}"));
        (place, meta)
    };
    texts.into_iter().map(parse).collect()
}

/// The place and the text of each `meta.json` in an archive.
fn archived_runs(path: &Path) -> Vec<(String, String)> {
    let file = fs::File::open(path).expect("an archive");
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let mut found = Vec::new();
    for entry in archive.entries().expect("entries") {
        let mut entry = entry.expect("an entry");
        let name = entry.path().expect("a path").into_owned();
        if name.ends_with("meta.json") {
            let mut text = String::new();
            entry.read_to_string(&mut text).expect("a text");
            found.push((format!("{}: {}", path.display(), name.display()), text));
        }
    }
    found
}

/// The copy begins empty, so a key that no field holds would be missing in it.
#[test]
fn the_record_of_each_released_run_is_read_and_would_be_written_as_released() {
    let mut keys = BTreeSet::new();
    for (place, meta) in RELEASES.into_iter().flat_map(stored_runs) {
        let malformed = record::malformed_keys(&meta, WorkloadOrigin::BuiltIn);
        assert_eq!(malformed, [], "{place}");
        let mut copy = Meta::default();
        RunSettings::update(&mut copy, |part| *part = RunSettings::of(&meta));
        DataSettings::update(&mut copy, |part| *part = DataSettings::of(&meta));
        MembershipSettings::update(&mut copy, |part| *part = MembershipSettings::of(&meta));
        Measurements::update(&mut copy, |part| *part = Measurements::of(&meta));
        if meta.workload_options.get("observed").is_some() {
            Observed::of_run(&meta).store_in(&mut copy);
        }
        assert_eq!(copy.workload_options, meta.workload_options, "{place}");
        let stored = meta.workload_options.as_object().expect("an object");
        keys.extend(stored.keys().cloned());
    }
    // The unit tests of the record have the keys that none of these runs needed.
    assert!(keys.len() >= 25, "{keys:?}");
}

#[test]
fn the_configuration_of_each_released_run_is_read_and_would_be_written_as_released() {
    for (place, meta) in RELEASES.into_iter().flat_map(stored_runs) {
        let Value::Object(written) = RecordedConfig::of(&meta).to_json() else {
            panic!("{place}: no object");
        };
        for (key, value) in &written {
            assert_eq!(*value, meta.config[key], "{place}: {key}");
        }
        let has_scenario = meta.config.get("scenario").is_some();
        assert_eq!(written.contains_key("scenario"), has_scenario, "{place}");
    }
}
