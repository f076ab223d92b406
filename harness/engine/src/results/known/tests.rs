//! A known defect is known, and the same symptom without its cause is new.

mod defects;
mod small_run;

use super::*;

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
        ("needs: {operations: [{result: 'x?'}]}", "matches any text"),
        ("needs: {crash: '^'}", "matches any text"),
        ("needs: {within: soon}", "write 15s"),
        ("needs: {loses: {until: kill, grace: soon}}", "write 15s"),
        ("needs: {loses: {}}", "needs since or until"),
        ("needs: {loses: {since: kill, max-age: 2m}}", "need until"),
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
        ("needs: {loses: {until: kil}}", "is no fault"),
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
