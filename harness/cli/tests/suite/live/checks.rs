//! A user's own checks, on dqlite.

use std::fs;

use crate::support::{Folder, expect_code, harness, read, stdout};

const WRONG: &str = "\
title: A row that one member writes is read by all
steps:
  - ask: CREATE TABLE colours (name TEXT)
  - ask: INSERT INTO colours VALUES ('red')
  - {ask: SELECT name FROM colours, via: each, equals: [[blue]]} # the planted mistake
";

fn with_check(text: &str) -> Folder {
    let folder = Folder::new();
    fs::create_dir(folder.path().join("mine")).unwrap();
    fs::write(folder.path().join("mine/colours.yaml"), text).unwrap();
    folder
}

#[track_caller]
fn printed(folder: &Folder, line: &str, code: i32) -> String {
    let mut command = harness();
    command.args(line.split(' ')).arg("--checks=mine");
    let output = command.current_dir(folder.path()).output().unwrap();
    expect_code(&output, code);
    stdout(&output)
}

#[test]
fn a_wrong_answer_fails_the_survey_with_its_line_and_both_answers() {
    // The check gets as far as its mistake only if a command that compares nothing has the values too.
    let commands = "steps:
  - {shell: 'echo $unique $name $other_name >/tmp/seen', via: each}
  - {shell: cat /tmp/seen, via: each, equals: $unique $name $other_name}
";
    let folder = with_check(&WRONG.replace("steps:\n", commands));
    let text = printed(
        &folder,
        "explore --kinds=survey --only=colours/3/all-up --no-shrink",
        1,
    );
    let runs = fs::read_dir(folder.path().join("results/runs/dqlite-membership-none"));
    let page = read(
        &runs
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path()
            .join("report.html"),
    );
    let of_survey = read(&folder.path().join("results/campaigns/latest/report.html"));
    for part in ["colours/3/all-up", "mine/colours.yaml:7", "blue", "red"] {
        assert!(text.contains(part), "{part}: {text}");
        assert!(page.contains(part) && of_survey.contains(part), "{part}");
    }
}

#[test]
fn a_recorded_answer_replaces_the_wrong_one_and_then_passes() {
    let folder = with_check(WRONG);
    let text = printed(&folder, "scenario ask colours", 1);
    assert!(text.contains(r#"actual    [["red"]]"#), "{text}");
    printed(&folder, "scenario ask colours --record", 0);
    let recorded = read(&folder.path().join("mine/colours.yaml"));
    assert!(
        recorded.contains("equals: [[red]]} # the planted mistake"),
        "{recorded}"
    );
    printed(&folder, "scenario ask colours", 0);
}

#[test]
fn a_sweep_kills_a_joiner_within_a_check_that_changes_the_members() {
    let folder = with_check(
        "\
title: A joiner has the rows that were written before it came
steps:
  - ask: CREATE TABLE colours (name TEXT)
  - {join: outsider, via: leader}
  - {ask: SELECT name FROM colours, via: each, equals: []}
",
    );
    let line = "sweep --system=dqlite --only=colours --nemesis=kill:n4 --match=Client..Add$ --interval=2s --json";
    let mut command = harness();
    command.args(line.split(' ')).arg("--checks=mine");
    let output = command.current_dir(folder.path()).output().unwrap();
    let sweep: serde_json::Value = serde_json::from_str(&stdout(&output)).unwrap();
    assert_eq!(sweep["op"], "colours");
    assert_eq!(sweep["trace"]["outcome"]["type"], "ok");
    let point = &sweep["results"][0];
    assert_eq!(point["struck"], true, "{point}");
    assert_ne!(point["verdict"], "unknown", "{point}");
}
