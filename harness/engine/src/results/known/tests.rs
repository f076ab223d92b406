//! A known defect is known, and the same symptom without its cause is new.

use std::{collections::BTreeMap, fmt, fs};

use harness_core::{
    facts::FaultFacts,
    history::encode_header,
    meta::Meta,
    verdict::{CheckResult, Verdict},
};
use serde_json::{Value, from_value, json};

use super::*;

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn ns(seconds: &Value) -> u64 {
    seconds.as_u64().unwrap() * 1_000_000_000
}

/// Stores a run of `neighbours.yaml`. The operations are in order, and do not overlap.
fn store(run: &Value, folder: &Path) {
    let append = |name: &str, line: &dyn fmt::Display| {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(
            &path,
            format!("{}{line}\n", fs::read_to_string(&path).unwrap_or_default()),
        )
        .unwrap();
    };
    let (system, version) = run["version"].as_str().unwrap().split_once(' ').unwrap();
    let node = |n| from_value(json!({"name": format!("n{n}"), "address": format!("10.0.0.{n}")}));
    let mut versions: BTreeMap<String, String> =
        from_value(run["packages"].clone()).unwrap_or_default();
    versions.insert(system.into(), version.into());
    let meta = Meta {
        format_version: 1,
        system: system.into(),
        system_versions: versions,
        nodes: (1..=4).flat_map(node).collect(),
        workload_options: run["options"].clone(),
        ..Meta::default()
    };
    append("meta.json", &json!(meta));
    let steps = json!({"format_version": 1, "assertion_failed": false, "faults": [], "steps": items(&run["steps"])});
    append("steps.json", &steps);
    let results = items(&run["witnesses"]).iter().map(|row| {
        let mut result = CheckResult::new(row[0].as_str().unwrap(), Verdict::Invalid, "");
        let witness = json!({"kind": row[1], "title": "", "story": "", "nodes": ["n1", "n4"],
            "start_ns": ns(&row[2]), "end_ns": ns(&row[3]), "operations": row[5]});
        result.add_witness(
            from_value(witness).unwrap(),
            from_value(row[4].clone()).unwrap(),
        );
        for (name, value) in run["figures"].as_object().into_iter().flatten() {
            result.set_figure(name, value);
        }
        result
    });
    append(
        "verdict.json",
        &json!(harness_run::check::merge(results.collect())),
    );
    append("history.jsonl", &encode_header().trim_end());
    for name in ["ledger.jsonl", "views.jsonl"] {
        append(name, &json!({"format_version": 1}));
    }
    for (process, row) in items(&run["operations"]).iter().enumerate() {
        let error = row[4]
            .as_str()
            .map(|text| json!({"kind": "error", "message": text}));
        let end = if error.is_some() { "info" } else { "ok" };
        for (at, kind, error) in [(0, "invoke", None), (1, end, error)] {
            let event = json!({"index": 2 * process + at, "time_ns": ns(&row[2 + at]), "process": process,
                "type": kind, "f": row[0], "value": row[1], "error": error});
            append("history.jsonl", &event);
        }
        let view = json!({"sample": process, "source": "raft", "node": "n1", "start_ns": 0, "end_ns": ns(&row[2]),
            "members": [{"address": "10.0.0.4:8443", "raft_id": 4}], "raft": {"leader": run["leader"]}});
        append("views.jsonl", &view);
    }
    for row in items(&run["faults"]) {
        let text = FaultFacts::text(|facts| facts.function = row[3].as_str().map(str::to_owned));
        for (step, at) in [("intend", 1), ("observed", 1), ("healed", 2)] {
            let line = json!({"fault": 1, "time_ns": ns(&row[at]), "wall_ns": 0, "step": step, "kind": row[0],
                "label": "", "nodes": ["n4"], "heals": [], "evidence": [{"node": "n4", "text": text}]});
            append("ledger.jsonl", &line);
        }
    }
    for row in items(&run["logs"]) {
        let (node, second, text): (String, u8, String) = from_value(row.clone()).unwrap();
        append(
            &format!("logs/{node}/out.log"),
            &format!("1970-01-01T00:00:{second:02}Z {text}"),
        );
    }
}

/// The words of the new signatures, as a campaign finds them after the run was pruned.
fn new_in(known: &KnownSignatures, text: &str) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    store(&serde_yaml::from_str(text).unwrap(), folder.path());
    let stored = LoadedRun::load(RunFolder::at(folder.path())).unwrap();
    let mut run = CampaignRun {
        signatures: crate::results::signatures::of_run(&stored),
        folder: Some(".".into()),
        ..CampaignRun::default()
    };
    known.observe(&mut run, folder.path());
    let copy: KnownSignatures =
        serde_yaml::from_str(&serde_yaml::to_string(known).unwrap()).unwrap();
    copy.observe(&mut run, &folder.path().join("pruned"));
    let mut fresh = LoadedRun::load(RunFolder::at(folder.path())).unwrap();
    let verdict = fresh.verdict.take().unwrap();
    let matcher = known.matcher_for(&fresh, &verdict);
    let mut new = run.signatures.clone();
    new.retain(|signature| {
        let is_new = copy.find(&run, signature).is_none();
        assert_eq!(is_new, known.find_in(&stored, signature).is_none());
        assert_eq!(is_new, matcher.find(signature).is_none());
        is_new
    });
    assert_eq!(new, known.new_signatures(&stored));
    new.into_iter().map(|signature| signature.words).collect()
}

#[test]
fn a_defect_is_known_and_its_planted_neighbours_are_new() {
    let cases: Value = serde_yaml::from_str(include_str!("neighbours.yaml")).unwrap();
    for case in items(&cases) {
        let known = match case["entry"].as_str() {
            Some(entry) => serde_yaml::from_str(&format!("known: [{entry}]")).unwrap(),
            None => KnownSignatures::built_in().clone(),
        };
        let first = case["run"].as_str().unwrap();
        let own_version = first.lines().next().unwrap();
        let others = items(&case["also"]).iter().filter_map(Value::as_str);
        for run in others
            .map(|version| first.replace(own_version, &format!("version: {version}")))
            .chain([first.to_owned()])
        {
            assert_eq!(new_in(&known, &run), [""; 0], "{run}");
            for pair in items(&case["new"]) {
                let neighbour = run.replace(
                    pair[0].as_str().unwrap(),
                    pair[1].as_str().unwrap_or("null"),
                );
                assert_ne!(new_in(&known, &neighbour), [""; 0], "{neighbour}");
            }
        }
    }
}

fn parse(fields: &str) -> Result<KnownSignatures, YamlError> {
    let text = format!("known: [{{words: SIGSEGV, {fields}}}]");
    KnownSignatures::parse(&Document::from_text("k.yaml", &text).unwrap())
}

#[test]
fn an_entry_applies_only_to_the_runs_that_all_its_fields_match() {
    let signature = Signature {
        words: "crashes: SIGSEGV".to_owned(),
        system: "lxd".to_owned(),
        ..Signature::default()
    };
    let run = CampaignRun {
        versions: "trixie, libraft0 0.15.0-1, lxd 5.21.3, microcluster v2.2.4".to_owned(),
        scenario: Some("/a:b/mine.yaml:fast".to_owned()),
        logged: ["short write".to_owned()].into(),
        ..CampaignRun::default()
    };
    for (fields, expected) in [
        ("system: lxd", true),
        ("system: incus", false),
        ("version: trixie", true),
        ("version: bookworm", false),
        ("version: lxd 5.21", true),
        ("version: lxd 5.2", false),
        ("version: lxd 0.15", false),
        ("version: microcluster@v2.2.4", true),
        ("version: [forky, libraft0 0.15.0-1]", true),
        ("version: lxd 5.3 and later", true),
        ("version: lxd 5.21.3.0 and later", true),
        ("version: lxd 5.21.4 and later", false),
        ("version: incus 1 and later", false),
        ("version: microcluster@v2 and later", true),
        ("scenario: mine", true),
        ("scenario: [other, 'mine.yaml:fast']", true),
        ("scenario: 'mine:slow'", false),
        ("scenario: min", false),
        ("log: short write", true),
        ("log: long write", false),
        ("log: short write, scenario: mine, version: forky", false),
    ] {
        let known = parse(fields).unwrap();
        assert_eq!(known.find(&run, &signature).is_some(), expected, "{fields}");
        let copy = serde_yaml::to_string(&known).unwrap();
        let copy: KnownSignatures = serde_yaml::from_str(&copy).unwrap();
        assert_eq!(copy.find(&run, &signature).is_some(), expected, "{fields}");
    }
    let plain = CampaignRun::default();
    let narrow = parse("scenario: mine").unwrap();
    assert!(narrow.find(&plain, &signature).is_none());
}

/// `logged` has the items as the last release wrote them.
#[test]
fn a_stored_campaign_keeps_its_known_runs_until_their_entry_changes() {
    const CAUSE: &str = r#"*needs 0000000a {"any-node":false,"consequence":true,"fault":["kill"],"only-in":["raft"],"operations":[{"error":null,"f":["join"],"leader":false,"of":"witness","outcome":"info","value":{},"within":null}],"options":{"rate":0.1},"stalled":{},"title":"One"}"#;
    const FILE: &str = "known:
- {id: 0000000b, title: One}
- id: 0000000a
  title: One
  version: lxd 5.0
  log: short write
  needs: {consequence: true, fault: kill, only-in: [raft], options: {rate: 0.1}, operations: [{f: join, outcome: info}]}";
    let items = [
        CAUSE,
        "*version lxd 5.0.2-5",
        "*version trixie",
        "short write",
    ];
    let run = CampaignRun {
        logged: items.map(str::to_owned).into(),
        ..CampaignRun::default()
    };
    let is_known = |file: &str, id: &str| {
        let known = KnownSignatures::parse(&Document::from_text("k.yaml", file).unwrap()).unwrap();
        let signature = Signature {
            id: id.to_owned(),
            ..Signature::default()
        };
        known.find(&run, &signature).is_some()
    };
    assert!(is_known(FILE, "0000000a"));
    assert!(!is_known(&FILE.replace("0000000a", "0000000c"), "0000000c"));
    for (old, new) in [
        ("kill", "pause"),
        ("One", "Two"),
        ("info", "fail"),
        ("0.1", "0.2"),
        ("lxd 5.0", "lxd 5.1"),
        ("short", "long"),
    ] {
        assert!(!is_known(&FILE.replace(old, new), "0000000a"), "{new}");
    }
    let mut written = CampaignRun::default();
    ObservedRun::read_from(&run).write_to(&mut written);
    assert_eq!(written.logged, run.logged);
}

#[test]
fn a_match_on_a_later_release_than_the_last_that_showed_the_defect_gets_a_warning() {
    let text = "
last-seen: [lxd 5.0.2, libraft0 0.18]
known: [{words: SIGSEGV, title: One}, {words: SIGABRT, title: Two, last-seen: lxd 6.9}]";
    let known = KnownSignatures::parse(&Document::from_text("k.yaml", text).unwrap()).unwrap();
    for (words, versions, expected) in [
        ("SIGSEGV", "trixie, lxd 5.0.2+git20231211-5", None),
        ("SIGSEGV", "lxd 4.0, incus 9", None),
        (
            "SIGSEGV",
            "libraft0 0.18.0-1, lxd 5.21.3",
            Some("last seen on lxd 5.0.2, but this is lxd 5.21.3"),
        ),
        ("SIGABRT", "lxd 5.21.3", None),
        ("SIGABRT", "lxd 6.10", Some("last seen on lxd 6.9")),
        (
            "SIGABRT",
            "lxd 5.0.2, source 0123abc",
            Some("but this is the build of a checkout"),
        ),
        (
            "SIGABRT",
            "libraft0 0.18.0-1, lxd 6.9, source 0123abc",
            Some("last seen on lxd 6.9"),
        ),
        ("SIGBUS", "lxd 7.0", None),
    ] {
        let mut run = CampaignRun {
            versions: versions.to_owned(),
            signatures: vec![Signature {
                words: words.to_owned(),
                ..Signature::default()
            }],
            ..CampaignRun::default()
        };
        // A campaign observes its runs again whenever it writes its reports.
        known.observe(&mut run, Path::new(""));
        known.observe(&mut run, Path::new(""));
        let texts = Vec::from_iter(run.warnings.iter().map(|warning| &warning.text));
        assert_eq!(texts.len(), expected.iter().len(), "{versions}: {texts:?}");
        assert!(
            expected.is_none_or(|expected| texts[0].contains(expected)),
            "{texts:?}"
        );
    }
}

#[test]
fn fields_that_cannot_work_are_errors_and_unknown_names_are_warnings() {
    for (fields, expected) in [
        ("version: 5.20", "known[0].version: expected"),
        ("version: v2.2.4", "known[0].version: write a suite"),
        ("version: 'lxd 5, lxd 6'", "known[0].version: write a suite"),
        ("scenario: []", "is empty"),
        ("version: trixie and later", "write a suite"),
        ("last-seen: trixie", "known[0].last-seen: write a package"),
        ("last-seen: lxd 5 and later", "write a package"),
        ("ids: {12ab: short}", "8 hexadecimal"),
        ("needs: {log: '{node}'}", "not a regular"),
        ("needs: {operations: [{error: '.*'}]}", "matches any text"),
        ("needs: {within: soon}", "write 15s"),
        (
            "needs: {consequence: true}, title: t",
            "title of its defect",
        ),
        ("log: '('", "known[0].log: \"(\" is not a regular"),
        ("log: 'x*'", "matches any log"),
    ] {
        let error = parse(fields).unwrap_err().to_string();
        assert!(error.contains(expected), "{fields}: {error}");
    }
    for (fields, expected) in [
        ("needs: {fault: kil}", "is no fault"),
        ("system: lxdd", "did you mean \"lxd\""),
        (
            "system: microcluster@v2.2.4",
            "version: microcluster v2.2.4",
        ),
        ("scenario: lxd-join-gost", "did you mean \"lxd-join-ghost\""),
    ] {
        let warnings = parse(fields).unwrap().warnings.concat();
        assert!(warnings.starts_with("k.yaml:1:26: known[0]."), "{warnings}");
        assert!(warnings.contains(expected), "{warnings}");
    }
    let fine = parse("system: lxd, scenario: [lxd-join-ghost, mine]");
    assert!(fine.unwrap().warnings.is_empty());
}

#[test]
fn the_shipped_file_has_no_mistakes() {
    let text = BUILT_IN_FILE;
    let known = KnownSignatures::parse(&Document::from_text("known.yaml", text).unwrap());
    assert_eq!(known.unwrap().warnings, [""; 0]);
}
