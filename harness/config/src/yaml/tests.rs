//! Tests of [`super`].

use std::collections::BTreeMap;

use serde::Deserialize;

use super::*;

#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
struct Plan {
    workload: Option<String>,
    time_limit: Option<u16>,
    trace: bool,
    hop: Option<Hop>,
    stops: Vec<Hop>,
    kind: Option<Kind>,
    environment: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct Hop {
    host: String,
    port: Option<u16>,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Bridge,
    Tunnel,
}

fn parse(text: &str) -> Result<Plan, String> {
    Document::from_text("plan.yaml", text)
        .and_then(|document| document.parse())
        .map_err(|error| error.to_string())
}

#[test]
fn a_file_is_the_same_however_it_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("plan.yaml");
    let text = "---\nworkload: bank # größer\nstops:\n- {host: a}\n- host: b\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let wanted: Plan = Document::from_text("", text).unwrap().parse().unwrap();
    assert_eq!(wanted.stops.len(), 2);
    let windows = text.replace('\n', "\r\n");
    for bytes in [
        format!("\u{feff}{text}").into_bytes(),
        windows.clone().into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        format!("{text}...\n").into_bytes(),
        utf16(&format!("\u{feff}{windows}")),
        utf16(text),
    ] {
        std::fs::write(&file, &bytes).unwrap();
        let read: Plan = Document::read(&file).unwrap().parse().unwrap();
        assert_eq!(read, wanted, "{bytes:?}");
    }
    for empty in ["", "\n", "# nothing\n", "---\n"] {
        assert_eq!(parse(empty), Ok(Plan::default()), "{empty:?}");
    }
}

#[test]
fn errors_name_place_field_and_remedy_and_no_type() {
    for (text, expected) in [
        (
            "workload: set\ntime_limit: 3",
            "plan.yaml:2:1: there is no field `time_limit`; did you mean `time-limit`?",
        ),
        (
            "hop: {hots: a}",
            "plan.yaml:1:7: hop: there is no field `hots`; did you mean `host`?",
        ),
        (
            "hop: {x: a}",
            "plan.yaml:1:7: hop: there is no field `x`; write one of host, port",
        ),
        (
            "stops:\n- host: a\n- ops@b",
            "plan.yaml:3:3: stops[1]: expected fields (`name: value`), found \"ops@b\"",
        ),
        (
            "time-limit: 5 minutes",
            "plan.yaml:1:13: time-limit: expected a whole number from 0 to 65535, found \"5 minutes\"",
        ),
        (
            "time-limit: 70000",
            "plan.yaml:1:13: time-limit: expected a whole number from 0 to 65535, found 70000",
        ),
        (
            "trace: [1]",
            "plan.yaml:1:8: trace: expected true or false, found a list",
        ),
        (
            "workload:\n  - set",
            "plan.yaml:2:3: workload: expected text, found a list",
        ),
        (
            "stops: {host: a}",
            "plan.yaml:1:8: stops: expected a list, found fields",
        ),
        (
            "stops:\n  - port: 1",
            "plan.yaml:2:5: stops[0]: field `host` is missing",
        ),
        (
            "kind: brigde",
            "plan.yaml:1:7: kind: `brigde` is not known here; did you mean `bridge`?",
        ),
        (
            "- set",
            "plan.yaml:1:1: expected fields (`name: value`), found a list",
        ),
        (
            "environment:\n  A: 1\n  B: 2\n  A: 3",
            "plan.yaml:4:3: environment: `A` appears a second time; keep one",
        ),
        (
            "trace: true\ntrace: true",
            "plan.yaml:2:1: `trace` appears a second time; keep one",
        ),
        (
            "workload: @lanes.yaml",
            "plan.yaml:1:11: a value that begins with @ needs quotes, as in \"@…\"",
        ),
        (
            "hop:\n\thost: a",
            "plan.yaml:2:1: a tab cannot indent YAML; write spaces",
        ),
        (
            "workload: a: b",
            "plan.yaml:1:12: a colon is not allowed here; put a value that has one in quotes, or align this line with the fields above",
        ),
        (
            "trace: true\ntime-limit 30\nworkload: set",
            "plan.yaml:2:1: a colon is missing; write a field as `name: value`",
        ),
        (
            "trace: true\n---\ntrace: false",
            "plan.yaml:2:1: a second document begins here (`---`); keep one of them in the file",
        ),
        (
            "hop: &a {host: b}\n<<: *a",
            "plan.yaml:2:1: merge keys (`<<`) are not read; write the fields out",
        ),
        (
            "workload: *set",
            "plan.yaml:1:11: no anchor (`&name`) before it has this name; a value that begins with * needs quotes",
        ),
    ] {
        assert_eq!(parse(text), Err(expected.to_owned()), "{text}");
    }
}

#[test]
fn unambiguous_mistakes_are_accepted() {
    let wanted = parse("trace: true\ntime-limit: 60\nstops:\n- {host: a, port: 22}").unwrap();
    for text in [
        "trace: yes\ntime-limit: \"60\"\nstops:\n- {host: a, port: '22'}",
        "trace: \"True\"\ntime-limit: ' 60 '\nstops: [{port: \"22\", host: a}]",
        "trace:\u{a0}on\ntime-limit:\u{a0}\u{a0}60\nstops:\n-\u{a0}host: a\n\u{a0} port: 22",
    ] {
        assert_eq!(parse(text).as_ref(), Ok(&wanted), "{text}");
    }
    let windows =
        b"# gr\xf6\xdfer\ntrace: on # \xfcber\ntime-limit: 60\nstops: [{host: a, port: 22}]";
    let read = Document::from_bytes(Path::new("plan.yaml"), windows).unwrap();
    assert_eq!(read.parse::<Plan>().as_ref(), Ok(&wanted));
    let value = Document::from_bytes(Path::new("plan.yaml"), b"workload: '# gr\xf6\xdfer'");
    assert!(
        value
            .unwrap_err()
            .to_string()
            .starts_with("plan.yaml:1:16: the byte 0xf6")
    );
    // The next real error is reported, and string fields are not coerced.
    let error = parse("trace: \"no\"\ntime-limit: '6x'").unwrap_err();
    assert!(
        error.contains("plan.yaml:2:13: time-limit: expected a whole"),
        "{error}"
    );
    let text = parse("workload: \"60\"\nenvironment: {A: a\u{a0}b}").unwrap();
    assert_eq!(text.workload.as_deref(), Some("60"));
    assert_eq!(text.environment["A"], "a\u{a0}b");
}

/// The parser would take hours for some of them.
#[test]
fn size_depth_and_alias_limits_fail_fast() {
    let levels = 100_000;
    let aliased = |value: &str| format!("a: &a {value}\nb: [{}]", "*a,".repeat(20_000));
    let bomb: String = ('b'..='j')
        .zip('a'..)
        .map(|(name, before)| {
            format!(
                "{name}: &{name} [{}]\n",
                vec![format!("*{before}"); 9].join(", ")
            )
        })
        .collect();
    for (text, expected) in [
        ("[".repeat(levels), "plan.yaml:1:129: brackets are nested"),
        ("{a: ".repeat(levels), "brackets are nested"),
        ("- ".repeat(levels), "values are nested too deeply"),
        ("? ".repeat(levels), "plan.yaml:1:"),
        (format!("a: &a [x]\n{bomb}"), "aliases (`*name`) repeat"),
        (
            format!(
                "a: &a [{}]\nb: [{}]",
                "1,".repeat(1_000),
                "*a,".repeat(20_000)
            ),
            "aliases (`*name`) repeat",
        ),
        (aliased(&"long ".repeat(8_000)), "16 MiB of text"),
        (aliased(&format!("0.{}", "1".repeat(40_000))), "16 MiB"),
        (aliased(&format!("{{{}: x}}", "k".repeat(1_000))), "16 MiB"),
        ("#".repeat(1 << 20) + "\n", "is longer than 1 MiB"),
    ] {
        let error = parse(&text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let error = Document::read(Path::new("/dev/zero")).unwrap_err();
    assert!(error.to_string().contains("longer than 1 MiB"), "{error}");
}

#[test]
fn a_file_that_cannot_be_read_says_why() {
    let folder = tempfile::tempdir().unwrap();
    let error = Document::read(folder.path()).unwrap_err();
    assert!(
        error.to_string().ends_with("this is a folder; name a file"),
        "{error}"
    );
    let gone = folder.path().join("gone.yaml");
    assert_eq!(Document::read_if_there(&gone), Ok(None));
    let error = Document::read(&gone).unwrap_err();
    assert!(error.to_string().contains("no such file"), "{error}");
}

#[test]
fn a_path_leads_to_its_line_in_every_style() {
    let text = "# lanes\nlanes:\n  - name: a\n    start: {with: b,\n      after: 10s}\n  - {name: b}\n\"x y\":\n- 1\n-\n  - 2\n  - [3, 4]\n";
    let document = Document::from_text("lanes.yaml", text).unwrap();
    for (path, line, column) in [
        (&["lanes".into()][..], 2, 1),
        (&["lanes".into(), 0.into()], 3, 5),
        (&["lanes".into(), 0.into(), "start".into()], 4, 5),
        (
            &["lanes".into(), 0.into(), "start".into(), "after".into()],
            5,
            7,
        ),
        (&["lanes".into(), 1.into(), "name".into()], 6, 6),
        // A missing value resolves to its parent.
        (&["lanes".into(), 1.into(), "start".into()], 6, 5),
        (&["x y".into(), 1.into(), 1.into(), 1.into()], 11, 9),
    ] {
        assert_eq!(
            document.position(path),
            Some(Position { line, column }),
            "{path:?}"
        );
    }
    assert_eq!(document.position(&["gone".into()]), None);
    let error = document.error(&["lanes".into(), 0.into(), "name".into()], "is taken");
    assert_eq!(error.to_string(), "lanes.yaml:3:5: lanes[0].name: is taken");
}

#[test]
fn the_index_of_keys_agrees_with_the_parser() {
    let text = "é: {ü: 1, 'b': 2}\r\nc: &c\r\n  - !tag x\r  - {d: ~,\n     \"e\": 1.5}\nf: *c\n";
    let index = keys::KeyIndex::new(text);
    for path in [
        &["é".into(), "ü".into()][..],
        &["é".into(), "b".into()],
        &["c".into(), 1.into(), "d".into()],
        &["c".into(), 1.into(), "e".into()],
        &["f".into(), 1.into(), "e".into()],
    ] {
        let expected = walk::find(text, path).unwrap();
        assert_eq!(index.position(text, path), Some(expected), "{path:?}");
    }
    assert_eq!(index.first_line(&["c".into(), 1.into()]), Some(4));
}

#[test]
fn a_command_that_yaml_misreads_is_to_be_put_in_quotes() {
    for (around, value) in [
        ("workload: %", "{files}/server --data {data}"),
        ("workload: %", "{program} --flag"),
        ("workload: %", "{address}:7000"),
        ("workload: %", "{node}"),
        ("workload: %", "[ -e x ] && run"),
        ("workload: %", "\"$HOME\"/server"),
        ("hop: {host: %}", "{files}/server"),
        ("hop: {host: %}", "add {node}"),
        ("stops:\n  - host: %", "{run}/log"),
    ] {
        let error = parse(&around.replace('%', value)).unwrap_err();
        assert!(error.ends_with("it in quotes"), "{value}: {error}");
        parse(&around.replace('%', &format!("'{value}'"))).unwrap();
    }
    for other in [
        "stops: [{host: a} {host: b}]",
        "hop: {host: a}}",
        "workload: {a: b}",
    ] {
        assert!(!parse(other).unwrap_err().contains("quotes"), "{other}");
    }
}
