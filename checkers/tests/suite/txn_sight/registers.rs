//! Read atomic and causal on registers.

use super::*;

/// Register transactions that usually read the latest value, and sometimes any other. Keys start as null.
fn on_registers(rng: &mut ChaCha8Rng, count: u64, keys: u64, alone: bool) -> Vec<Line> {
    let mut value = 0;
    let plans: Vec<Vec<(u64, Option<u64>)>> = (0..count)
        .map(|_| {
            let steps = 0..rng.random_range(1..=4);
            let plan = steps.map(|_| {
                value += 1;
                (
                    rng.random_range(0..keys),
                    rng.random_bool(0.5).then_some(value),
                )
            });
            plan.collect()
        })
        .collect();
    let mut written: Vec<Vec<Option<u64>>> = vec![vec![None]; keys as usize];
    for (key, write) in plans.iter().flatten() {
        written[*key as usize].extend(write.map(Some));
    }
    let mut now = vec![0; keys as usize];
    let mut lines = Vec::new();
    for (number, plan) in (0..).zip(&plans) {
        let mut own: BTreeMap<u64, Option<u64>> = BTreeMap::new();
        let mut output = Vec::new();
        for (key, write) in plan {
            let (values, at) = (&written[*key as usize], &mut now[*key as usize]);
            if let Some(value) = write {
                *at += 1;
                own.insert(*key, Some(*value));
                output.push(json!(["w", key, value]));
                continue;
            }
            let shown = match rng.random_bool(0.8) {
                true => values[*at],
                false => values[rng.random_range(0..values.len())],
            };
            let shown = *own.entry(*key).or_insert(shown);
            output.push(json!(["r", key, shown]));
        }
        let end = match rng.random_range(0..20) {
            0 => "fail",
            1 => "info",
            _ => "ok",
        };
        let process = match alone || end == "info" {
            true => 100 + number,
            false => rng.random_range(0..3),
        };
        lines.push((process, end, Value::from(output)));
    }
    lines
}

/// Without sessions each transaction is a session of its own.
#[test]
fn weak_isolation_agrees_on_registers() {
    let mut seen = [[0_u32; 2]; 4];
    let mut kinds: BTreeSet<String> = BTreeSet::new();
    for seed in 0..6_000 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let alone = seed % 2 == 0;
        let count = rng.random_range(2..if seed % 10 == 0 { 40 } else { 8 });
        let keys = rng.random_range(1..=count.min(6));
        let history = history(&on_registers(&mut rng, count, keys, alone));
        let ended = |txn: &harness_core::history::Operation| txn.outcome == Outcome::Ok;
        if !history.operations.iter().any(ended) {
            continue;
        }
        for (index, model) in ["read-atomic", "causal"].into_iter().enumerate() {
            let expected = check("weak-isolation", model, &history);
            let name = match alone {
                true => model.to_owned(),
                false => format!("strong-session-{model}"),
            };
            let result = check("rw-register", &name, &history);
            assert_eq!(
                result.verdict, expected.verdict,
                "seed {seed}, {name}: {} | {} {history:#?}",
                result.summary, expected.summary
            );
            assert_witnesses(&result, &history);
            let ours = |witness: &&Witness| {
                witness.kind.starts_with("fractured") || witness.kind.starts_with("causality")
            };
            let ours = result.witnesses.iter().filter(ours);
            kinds.extend(ours.map(|witness| format!("{} {}", witness.kind, witness.edges.len())));
            let row = 2 * usize::from(alone) + index;
            seen[row][usize::from(result.verdict == VALID)] += 1;
        }
    }
    println!("invalid and valid: {seen:?}; {kinds:?}");
    assert!(
        seen.iter().flatten().all(|number| *number > 200),
        "{seen:?}"
    );
    for kind in ["fractured-read", "causality-violation"] {
        for order in ["", "-process"] {
            let longer = format!("{kind}{order} ");
            assert!(
                kinds.iter().any(|kind| kind.starts_with(&longer)),
                "{longer}"
            );
        }
    }
}

/// Above 4,096 transactions another algorithm looks for the commit order. Unrelated writes must not change a
/// verdict.
#[test]
fn large_register_histories_get_the_verdict_of_their_small_part() {
    let padding = (1_000..5_100).map(|key| (50, "ok", json!([["w", key, 1]])));
    let padding: Vec<Line> = padding.collect();
    // By model and verdict: whether such a history was compared.
    let mut compared = [[false; 2]; MODELS.len()];
    for seed in 0..6_000 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let lines = on_registers(&mut rng, 7, 3, false);
        let small = history(&lines);
        for ((model, ..), compared) in MODELS.into_iter().zip(&mut compared) {
            let expected = check("rw-register", model, &small);
            let valid = expected.verdict == VALID;
            if compared[usize::from(valid)] || !needs_commit_order(model, &expected, &small) {
                continue;
            }
            compared[usize::from(valid)] = true;
            let large = history(&[&lines[..], &padding[..]].concat());
            let result = check("rw-register", model, &large);
            let verdict = match (model, valid) {
                ("causal", false) => Verdict::Unknown,
                _ => expected.verdict,
            };
            assert_eq!(
                result.verdict, verdict,
                "seed {seed}, {model}: {}",
                result.summary
            );
        }
        if compared.as_flattened().iter().all(|done| *done) {
            return;
        }
    }
    panic!("some cases were never generated: {compared:?}");
}

/// Whether neither a cycle nor a serial order decides the history.
fn needs_commit_order(model: &str, result: &CheckResult, history: &History) -> bool {
    let holds = |model| check("rw-register", model, history).verdict == VALID;
    if result.verdict == VALID {
        return !holds("snapshot-isolation")
            && (model != "causal" || holds("strong-session-causal"));
    }
    let kind = result.witnesses.first().map_or("", |witness| &witness.kind);
    kind.starts_with("fractured-read") || kind.starts_with("causality-violation")
}
