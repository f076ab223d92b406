//! Unread appends, witness texts, and histories that cannot be judged.

use super::*;

/// Write skew, which snapshot isolation allows unless both append to one key, even if those appends are
/// unread.
#[test]
fn the_order_of_unread_appends_is_not_made_up() {
    let skew = |first: Value, second: Value| {
        together(&[
            (
                "ok",
                json!([["r", "y", null], ["append", "z", 1], ["append", "x", first]]),
            ),
            (
                "ok",
                json!([
                    ["r", "z", null],
                    ["append", "y", 1],
                    ["append", "w", second]
                ]),
            ),
        ])
    };
    let apart = skew(json!(1), json!(2));
    let one_key: Vec<Line> = apart
        .iter()
        .map(|(process, kind, value)| {
            let value = value.to_string().replace("\"w\"", "\"x\"");
            (*process, *kind, serde_json::from_str(&value).unwrap())
        })
        .collect();
    let mut read = one_key.clone();
    read.extend(alone(7, "ok", json!([["r", "x", [1, 2]]])));
    let (valid, invalid, open) = (Verdict::Valid, Verdict::Invalid, Verdict::Unknown);
    for (model, expected) in [
        ("snapshot-isolation", [valid, invalid, invalid]),
        ("parallel-snapshot-isolation", [valid, invalid, invalid]),
        ("consistent-view", [valid, invalid, invalid]),
        ("update-atomic", [valid, open, open]),
        ("causal", [valid; 3]),
        ("read-committed", [valid; 3]),
        ("serializable", [invalid; 3]),
    ] {
        let options = json!({ "model": model });
        for (lines, expected) in [&apart, &one_key, &read].into_iter().zip(expected) {
            let result = check("append", &options, lines);
            assert_eq!(result.verdict, expected, "{model}: {}", result.summary);
        }
    }
    let result = check("append", &json!({"model": "snapshot-isolation"}), &one_key);
    let witness = &result.witnesses[0];
    assert_eq!(witness.kind, "no-view-order");
    assert_eq!(
        witness.story,
        "T0 (process 0, 0.000 s) and T1 (process 1, 0.100 s) both appended to x, and neither can have been first: \
         T0 read y as empty and missed the 1 that T1 appended; T1 read z as empty and missed the 1 that T0 appended."
    );
    let result = check("append", &json!({"model": "update-atomic"}), &one_key);
    let text = "the verdict depends on which of T0 and T1 appended to x first, and neither append was read";
    assert!(
        result
            .notes
            .iter()
            .any(|note| note.kind == "left-open" && note.text == text),
        "{:?}",
        result.notes
    );
}

/// A ring of wr edges with two opposite rw edges. Their targets both append to z, and neither can be first.
#[test]
fn a_witness_of_unread_appends_names_all_that_it_rests_on() {
    for (size, found) in [
        (6, Verification::Confirmed),
        (
            30,
            Verification::NotTried("no-view-order with too many transactions or orders".to_owned()),
        ),
    ] {
        let half = size / 2;
        let txn = |at: usize| {
            let mut steps = vec![json!(["append", at, 1])];
            if at.is_multiple_of(half) {
                steps.push(json!(["append", "z", at + 1]));
            } else {
                steps.push(json!(["r", at - 1, [1]]));
            }
            if at % half == half - 1 {
                steps.push(json!(["r", (at + 1) % size, null]));
            }
            ("ok", json!(steps))
        };
        let lines = together(&(0..size).map(txn).collect::<Vec<_>>());
        let options = json!({"model": "consistent-view"});
        let result = check("append", &options, &lines);
        assert_eq!(result.verdict, Verdict::Invalid, "{}", result.summary);
        let (history, meta) = (history(&lines), Meta::default());
        let again = verify(&options, &CheckInput::of_history(&history, &meta), &result);
        let kinds = result.witnesses.iter().map(|witness| &*witness.kind);
        let at = kinds.into_iter().position(|kind| kind == "no-view-order");
        let at = at.unwrap();
        assert_eq!(result.witnesses[at].operations.len(), size);
        assert_eq!(again[at], found);
    }
}

/// Each missed what the next one did, and all appended to one key. Two of these half a million pairs decide.
#[test]
fn a_thousand_unread_appends_are_decided_soon() {
    const SIZE: usize = 1_000;
    let txn = |at: usize| {
        let steps = json!([
            ["r", (at + 1) % SIZE, null],
            ["append", at, 1],
            ["append", "z", at]
        ]);
        ("ok", steps)
    };
    let lines = together(&(0..SIZE).map(txn).collect::<Vec<_>>());
    let started = Instant::now();
    let result = check("append", &json!({"model": "snapshot-isolation"}), &lines);
    assert_eq!(result.verdict, Verdict::Invalid, "{}", result.summary);
    let took = started.elapsed();
    assert!(took < Duration::from_secs(60), "{took:?}");
}

#[test]
fn only_stale_reads_get_the_explanation() {
    let options = json!({"explanation_for_realtime": "leaders answer reads without a quorum"});
    let stale = [
        alone(0, "ok", json!([["append", "x", 1]])),
        alone(1, "ok", json!([["r", "x", null]])),
    ]
    .concat();
    let early = [
        alone(1, "ok", json!([["r", "x", [1]]])),
        alone(0, "ok", json!([["append", "x", 1]])),
    ]
    .concat();
    let result = check("append", &options, &stale);
    let witness = &result.witnesses[0];
    assert_eq!(
        witness.explanation.as_deref(),
        Some("leaders answer reads without a quorum")
    );
    assert_eq!(witness.operations, [0, 2]);
    assert_eq!(witness.culprits, [2]);
    assert_eq!(
        witness.story,
        "T0 (process 0) had ended (0.100 s) before T2 (process 1) started (0.200 s). \
         But T2 read x as empty and missed the 1 that T0 appended. \
         So each of the two must come before the other; T2 read an old state."
    );
    assert_eq!(
        check("append", &options, &early).witnesses[0].explanation,
        None
    );
}

/// Cycles also pass through fresh reads, but the culprit must be the stale one.
#[test]
fn the_stale_reader_is_named() {
    let write = |process, value: i64| alone(process, "ok", json!([["w", "x", value]]));
    let read = |process, value: i64| alone(process, "ok", json!([["r", "x", value]]));
    let table: [(&str, Vec<Line>, u64, &[u64]); 5] = [
        (
            "a fresh read before the old one",
            [write(0, 1), write(1, 2), read(2, 2), read(3, 1)].concat(),
            6,
            &[0, 2, 6],
        ),
        (
            "fresh reads on either side",
            [write(0, 1), write(1, 2), read(2, 2), read(3, 1), read(2, 2)].concat(),
            6,
            &[0, 2, 6],
        ),
        (
            "many fresh reads",
            [
                write(0, 1),
                read(4, 1),
                write(1, 2),
                read(2, 2),
                read(3, 2),
                read(4, 1),
            ]
            .concat(),
            10,
            &[0, 4, 10],
        ),
        (
            "two writes at once, and back again",
            [
                vec![
                    (0, "invoke", json!([["w", "x", 1]])),
                    (1, "invoke", json!([["w", "x", 2]])),
                    (0, "ok", json!([["w", "x", 1]])),
                    (1, "ok", json!([["w", "x", 2]])),
                ],
                read(2, 1).to_vec(),
                read(3, 2).to_vec(),
                read(4, 1).to_vec(),
            ]
            .concat(),
            6,
            &[0, 1, 4, 6],
        ),
        (
            "a process that went back",
            [write(0, 1), write(1, 2), read(2, 1), read(2, 2), read(2, 1)].concat(),
            8,
            &[],
        ),
    ];
    for (what, lines, culprit, operations) in table {
        let result = check("rw-register", &Value::Null, &lines);
        assert_eq!(result.verdict, Verdict::Invalid, "{what}");
        for witness in &result.witnesses {
            println!("{what}: {} {}", witness.kind, witness.story);
        }
        let witness = &result.witnesses[0];
        assert_eq!(witness.culprits, [culprit], "{what}: {}", witness.story);
        let text = format!("T{culprit} read an old value.");
        assert!(witness.story.ends_with(&text), "{what}: {}", witness.story);
        let named = format!("T{culprit} (process ");
        assert!(witness.story.contains(&named), "{what}: {}", witness.story);
        let mut shown = witness.operations.clone();
        shown.sort_unstable();
        if !operations.is_empty() {
            assert_eq!(shown, operations, "{what}: {}", witness.story);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    /// A single stale read is the culprit, wherever the fresh reads are.
    #[test]
    fn the_one_old_read_is_to_blame(
        steps in prop::collection::vec((any::<bool>(), 0..4_u64), 4..24),
        which in any::<prop::sample::Index>(),
        older in any::<prop::sample::Index>(),
    ) {
        let mut latest = 0;
        let mut values: Vec<i64> = Vec::new();
        let mut reads = Vec::new();
        for (position, (writes, _)) in steps.iter().enumerate() {
            latest += i64::from(*writes);
            values.push(latest);
            if !writes && latest >= 2 {
                reads.push(position);
            }
        }
        prop_assume!(!reads.is_empty());
        let old = reads[which.index(reads.len())];
        values[old] = 1 + older.index(values[old] as usize - 1) as i64;
        let lines: Vec<Line> = steps
            .iter()
            .zip(&values)
            .flat_map(|((writes, process), value)| {
                let step = match (*writes, *value) {
                    (true, value) => json!(["w", "x", value]),
                    (false, 0) => json!(["r", "x", null]),
                    (false, value) => json!(["r", "x", value]),
                };
                alone(*process, "ok", json!([step]))
            })
            .collect();
        let result = check("rw-register", &Value::Null, &lines);
        prop_assert_eq!(result.verdict, Verdict::Invalid);
        let culprit = 2 * old as u64;
        for witness in &result.witnesses {
            prop_assert_eq!(&witness.culprits, &[culprit], "{}", witness.story);
            prop_assert!(witness.story.ends_with(" read an old value."), "{}", witness.story);
        }
    }
}

#[test]
fn uncheckable_histories_are_unknown() {
    let table: [(&str, Vec<Line>); 4] = [
        (
            "no transaction succeeded",
            alone(0, "info", json!([["append", "x", 1]])).to_vec(),
        ),
        (
            "more than once",
            together(&[
                ("ok", json!([["append", "x", 1]])),
                ("ok", json!([["append", "x", 1]])),
            ]),
        ),
        (
            "cannot be parsed",
            alone(0, "ok", json!([["w", "x", 1]])).to_vec(),
        ),
        ("no transaction succeeded", Vec::new()),
    ];
    for (text, lines) in table {
        let result = check("append", &Value::Null, &lines);
        assert_eq!(result.verdict, Verdict::Unknown, "{}", result.summary);
        assert!(result.summary.contains(text), "{}", result.summary);
    }
    struct Spent;
    impl Budget for Spent {
        fn spend(&self, _memory_bytes: u64) -> Result<(), Exhausted> {
            Err(Exhausted::Time)
        }
    }
    let lines = alone(0, "ok", json!([["append", "x", 1]]));
    let (history, meta) = (history(&lines), Meta::default());
    let input = CheckInput::of_history(&history, &meta);
    let result = registry::checker("append", &Value::Null)
        .unwrap()
        .check(&input, &Spent);
    assert_eq!(result.verdict, Verdict::Unknown, "{}", result.summary);
}

/// Ten thousand transactions on separate keys form one real-time component, because the last misses the
/// first one's write.
#[test]
fn a_giant_realtime_component_is_decided_with_a_short_witness() {
    let mut lines: Vec<Line> = alone(0, "ok", json!([["append", "x", 1]])).to_vec();
    for number in 1..10_000_u64 {
        lines.extend(alone(number % 7, "ok", json!([["append", number, 1]])));
    }
    lines.extend(alone(8, "ok", json!([["r", "x", null]])));
    let history = history(&lines);
    let started = Instant::now();
    for (model, verdict) in [
        ("serializable", Verdict::Valid),
        ("strong-snapshot-isolation", Verdict::Invalid),
    ] {
        let checker = registry::checker("append", &json!({ "model": model })).unwrap();
        let result = judge(&*checker, &history, &Meta::default());
        assert_eq!(result.verdict, verdict, "{}", result.summary);
        if verdict == Verdict::Invalid {
            assert_eq!(result.figures["largest_component"], json!(10_001));
            assert_eq!(
                result.witnesses[0].operations.len(),
                2,
                "{}",
                result.witnesses[0].story
            );
        }
    }
    println!(
        "both verdicts on 10,001 transactions in {:?}",
        started.elapsed()
    );
}
