//! Tables of answers for the oracle. Whole runs are in the tests of the workload.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    call::{Answer, Likeness, Presence, Query, Read, Reading},
    oracle::Comparison,
};

fn reading(answers: &[Answer]) -> Reading {
    let mut reading = Reading::default();
    let members = (1..).map(|number| format!("n{number}"));
    reading.push(members.zip(answers.iter().cloned()));
    reading
}

/// The fields of the breach, or nothing.
fn breach(read: &Read, answers: &[Answer], earlier: Option<&Reading>) -> Vec<String> {
    let comparison = Comparison {
        read,
        reading: &reading(answers),
        earlier: earlier.into_iter().collect(),
        moving: &BTreeSet::new(),
        is_calm: true,
    };
    let found = comparison.breach().into_iter();
    found.flat_map(|breach| breach.fields).collect()
}

fn read_of(query: Query) -> Read {
    Read {
        queries: vec![query],
        ..Read::default()
    }
}

#[test]
fn the_items_of_a_list_are_compared_as_wholes_without_their_excused_fields() {
    let item = |name: &str, role: &str, seen: &str| json!({"name": name, "role": role, "seen": seen, "zone": "a"});
    let first = json!([item("a", "leader", "x"), item("b", "voter", "y")]);
    let read = read_of(Query {
        local: vec!["*seen".to_owned()],
        ..Query::default()
    });
    let disks = |one: &str, other: &str| json!({"hosts": [{"id": 1, "disks": [{"id": one}]}, {"id": 2, "disks": [{"id": other}]}]});
    let cases: [(Value, Value, &[&str]); 6] = [
        (
            first.clone(),
            json!([item("b", "voter", "y"), item("a", "leader", "x")]),
            &[],
        ),
        (
            first.clone(),
            json!([item("a", "leader", "y"), item("b", "voter", "x")]),
            &[],
        ),
        (
            first,
            json!([item("a", "voter", "z"), item("b", "leader", "z")]),
            &["name", "role"],
        ),
        (
            disks("p", "q"),
            disks("q", "p"),
            &["hosts/disks/id", "hosts/id"],
        ),
        (
            json!([["a", "leader"], ["b", "voter"]]),
            json!([["b", "leader"], ["a", "voter"]]),
            &["(content)"],
        ),
        (
            json!([{"name": "a", "tags": []}, {}]),
            json!([{"name": "a", "note": ""}]),
            &[],
        ),
    ];
    for (one, other, expected) in cases {
        let answers = [one, other].map(Answer::Success);
        assert_eq!(breach(&read, &answers, None), expected, "{answers:?}");
    }
}

#[test]
fn only_a_tick_is_excused_between_two_reads_of_one_member() {
    use Likeness::{Refused, Repeated, WrittenBack};
    let noon = "2027-01-31T12:00:00Z";
    for (likeness, old, new, is_excused) in [
        (Repeated, noon, "2027-01-31T12:00:05Z", true),
        (Refused, noon, "2027-01-31T12:00:05.25Z", true),
        (Refused, "2027-01-31 23:59:58", "2027-02-01 00:00:03", true),
        (
            WrittenBack,
            "Sun, 31 Jan 2027 12:00:00 GMT",
            "Sun, 31 Jan 2027 12:00:05 GMT",
            true,
        ),
        (Repeated, "41", "42", true),
        (Refused, "41", "42", false),
        (WrittenBack, "41", "42", false),
        (Repeated, noon, "2027-01-31T11:59:55Z", false),
        (WrittenBack, "0001-01-01T00:00:00Z", noon, false),
        (Repeated, noon, "", false),
        (Repeated, "10.0.0.1", "10.0.0.2", false),
    ] {
        let read = Read {
            like: Some((likeness, vec![1])),
            ..read_of(Query::default())
        };
        let [before, after] = [old, new].map(|value| [Answer::Success(json!({"field": value}))]);
        let fields = breach(&read, &after, Some(&reading(&before)));
        assert_eq!(fields.is_empty(), is_excused, "{likeness:?} {old} {new}");
    }
}

#[test]
fn an_answer_that_says_to_ask_later_or_elsewhere_is_not_a_missing_object() {
    let read = read_of(Query {
        presence: Some(Presence::Exists(Value::Null)),
        ..Query::default()
    });
    for (status, is_missing) in [(429, false), (307, false), (404, true), (500, true)] {
        let message = String::new();
        let answers = [
            Answer::Success(json!({})),
            Answer::Refusal { status, message },
        ];
        assert_eq!(!breach(&read, &answers, None).is_empty(), is_missing);
    }
}
