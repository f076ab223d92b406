//! Random histories of lists against the two oracles.

use super::*;

/// A transaction that took effect, as the definition sees it.
struct Txn {
    process: u64,
    ended: bool,
    /// Key, and what was appended; none: a read of this list.
    steps: Vec<(u64, Option<u64>, Vec<u64>)>,
}

impl Txn {
    fn appends(&self, key: u64) -> impl Iterator<Item = u64> + '_ {
        let of_key = self.steps.iter().filter(move |step| step.0 == key);
        of_key.filter_map(|step| step.1)
    }

    /// The external part of its reads, by key. `None` if it is internally inconsistent.
    fn external(&self) -> Option<BTreeMap<u64, Vec<u64>>> {
        let mut external: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        let mut own: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for (key, append, list) in &self.steps {
            let own = own.entry(*key).or_default();
            if let Some(value) = append {
                own.push(*value);
                continue;
            }
            let before = list.strip_suffix(own.as_slice())?;
            if external.entry(*key).or_insert_with(|| before.to_vec()) != before {
                return None;
            }
        }
        Some(external)
    }
}

fn transactions(history: &History) -> Vec<Txn> {
    let mut all = Vec::new();
    let shown: BTreeSet<u64> = history
        .operations
        .iter()
        .filter(|txn| txn.outcome == Outcome::Ok)
        .flat_map(|txn| txn.output.as_array().unwrap())
        .filter(|step| step[0] == "r")
        .flat_map(|step| step[2].as_array().into_iter().flatten())
        .filter_map(Value::as_u64)
        .collect();
    for operation in &history.operations {
        let ok = operation.outcome == Outcome::Ok;
        let steps = if ok {
            &operation.output
        } else {
            &operation.input
        };
        let steps = steps
            .as_array()
            .unwrap()
            .iter()
            .filter(|step| ok || step[0] != "r");
        let list = |step: &Value| {
            let list = step[2].as_array().into_iter().flatten();
            list.filter_map(Value::as_u64).collect()
        };
        let txn = Txn {
            process: operation.process.to_string().parse().unwrap(),
            ended: ok,
            steps: steps
                .map(|step| (step[1].as_u64().unwrap(), step[2].as_u64(), list(step)))
                .collect(),
        };
        let seen = txn
            .steps
            .iter()
            .filter_map(|step| step.1)
            .any(|value| shown.contains(&value));
        if ok || operation.outcome == Outcome::Info && seen {
            all.push(txn);
        }
    }
    all
}

/// Whether there is an order of commits.
fn by_definition(txns: &[Txn], sessions: bool, causal: bool) -> bool {
    let Some(external) = txns.iter().map(Txn::external).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let mut sees: BTreeSet<(usize, usize)> = BTreeSet::new();
    for (to, reads) in external.iter().enumerate() {
        for (key, element) in reads
            .iter()
            .flat_map(|(key, list)| list.iter().map(move |item| (key, item)))
        {
            let Some(from) = txns
                .iter()
                .position(|txn| txn.appends(*key).any(|own| own == *element))
            else {
                return false;
            };
            sees.insert((from, to));
        }
        for from in 0..to {
            let earlier = txns[from].process == txns[to].process && txns[from].ended;
            if sessions && earlier {
                sees.insert((from, to));
            }
        }
    }
    for middle in (0..txns.len()).filter(|_| causal) {
        for from in 0..txns.len() {
            for to in 0..txns.len() {
                if sees.contains(&(from, middle)) && sees.contains(&(middle, to)) {
                    sees.insert((from, to));
                }
            }
        }
    }
    if (0..txns.len()).any(|txn| sees.contains(&(txn, txn))) {
        return false;
    }
    let explains = |order: &[usize]| {
        external.iter().enumerate().all(|(reader, reads)| {
            reads.iter().all(|(key, list)| {
                let appended = |visible: bool| -> Vec<u64> {
                    let seen = |from: &&usize| !visible || sees.contains(&(**from, reader));
                    order
                        .iter()
                        .filter(seen)
                        .flat_map(|from| txns[*from].appends(*key))
                        .collect()
                };
                appended(true) == *list && appended(false).starts_with(list)
            })
        })
    };
    fn orders(
        size: usize,
        sees: &BTreeSet<(usize, usize)>,
        order: &mut Vec<usize>,
        explains: &dyn Fn(&[usize]) -> bool,
    ) -> bool {
        if order.len() == size {
            return explains(order);
        }
        (0..size).any(|next| {
            let free = !order.contains(&next)
                && sees
                    .iter()
                    .all(|(from, to)| *to != next || order.contains(from));
            if !free {
                return false;
            }
            order.push(next);
            let found = orders(size, sees, order, explains);
            order.pop();
            found
        })
    }
    orders(txns.len(), &sees, &mut Vec::new(), &explains)
}

/// Transactions on lists that only grow, whose reads are of some state of each list, mostly a recent one.
///
/// With `goes_on`, a process continues after an indeterminate transaction.
fn random_lists(
    rng: &mut ChaCha8Rng,
    count: u64,
    keys: u64,
    recent: f64,
    goes_on: bool,
) -> Vec<Line> {
    let mut lists: Vec<Vec<u64>> = vec![Vec::new(); keys as usize];
    let mut plans: Vec<Plan> = Vec::new();
    let mut value = 0;
    for number in 0..count {
        let mut steps = Vec::new();
        for _ in 0..rng.random_range(1..=4) {
            let key = rng.random_range(0..keys);
            let append = rng.random_bool(0.5).then(|| {
                value += 1;
                value
            });
            steps.push((key, append));
        }
        let end = match rng.random_range(0..20) {
            0 => "fail",
            1 | 2 => "info",
            _ => "ok",
        };
        let process = rng.random_range(0..3);
        let apart = end == "info" && !goes_on;
        plans.push((if apart { 100 + number } else { process }, end, steps));
    }
    // Mostly as a store would: each list as it was when a transaction began, or some state of it.
    let mut lines = Vec::new();
    for (process, end, steps) in &plans {
        let before: Vec<usize> = lists
            .iter()
            .map(|list| match rng.random_bool(recent) {
                true => list.len(),
                false => rng.random_range(0..=list.len()),
            })
            .collect();
        let mut own: Vec<Vec<u64>> = vec![Vec::new(); keys as usize];
        let mut done = Vec::new();
        for (key, append) in steps {
            let at = *key as usize;
            if let Some(value) = append {
                own[at].push(*value);
                done.push(json!(["append", key, value]));
            } else if own[at].is_empty() {
                done.push(json!(["r", key, lists[at][..before[at]]]));
            } else {
                let list = [&lists[at][..], &own[at]].concat();
                done.push(json!(["r", key, list]));
            }
        }
        let lands = *end == "ok" || *end == "info" && rng.random_bool(0.6);
        for (list, own) in lists.iter_mut().zip(&own).filter(|_| lands) {
            list.extend(own);
        }
        lines.push((*process, *end, Value::from(done)));
    }
    lines
}

#[test]
fn small_histories_by_definition() {
    let mut seen = [[0_u32; 2]; 4];
    // Counts the cases that the cycle search alone does not decide.
    let mut by_visibility = [[0_u32; 2]; 4];
    for seed in 0..CASES {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let count = rng.random_range(2..=6);
        let keys = rng.random_range(1..=3);
        let history = history(&random_lists(&mut rng, count, keys, 0.6, seed % 2 == 0));
        let txns = transactions(&history);
        for (index, (model, sessions, causal)) in MODELS.into_iter().enumerate() {
            let result = check("append", model, &history);
            if !history
                .operations
                .iter()
                .any(|txn| txn.outcome == Outcome::Ok)
            {
                continue;
            }
            let expected = by_definition(&txns, sessions, causal);
            let verdict = if expected { VALID } else { INVALID };
            assert_eq!(
                result.verdict, verdict,
                "seed {seed}, {model}: {} {history:#?}",
                result.summary
            );
            assert_witnesses(&result, &history);
            seen[index][usize::from(expected)] += 1;
            let counts = result.figures["anomalies"].as_object().unwrap();
            let any = |begin: &str| counts.keys().any(|kind| kind.starts_with(begin));
            let decided = any("fractured") || any("causality") || expected && any("G-single");
            by_visibility[index][usize::from(expected)] += u32::from(decided);
        }
    }
    println!(
        "invalid and valid by model: {seen:?}, where cycles did not decide: {by_visibility:?}"
    );
    assert!(
        seen.iter().flatten().all(|number| *number > 500),
        "{seen:?}"
    );
    assert!(
        by_visibility.iter().flatten().all(|number| *number > 50),
        "{by_visibility:?}"
    );
}

/// A register for each element: written by its append, and read by every read of its list, null where the
/// list does not hold it.
fn as_registers(history: &History) -> History {
    let mut elements: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    let steps = |txn: &harness_core::history::Operation| txn.input.as_array().unwrap().clone();
    for step in history.operations.iter().flat_map(steps) {
        if step[0] == "append" {
            elements
                .entry(step[1].as_u64().unwrap())
                .or_default()
                .push(step[2].as_u64().unwrap());
        }
    }
    let mut written = history.clone();
    for txn in &mut written.operations {
        let rewrite = |steps: &Value| -> Value {
            let mut all = Vec::new();
            let mut own: BTreeSet<u64> = BTreeSet::new();
            for step in steps.as_array().into_iter().flatten() {
                if step[0] == "append" {
                    own.extend(step[2].as_u64());
                    all.push(json!(["w", step[2], step[2]]));
                    continue;
                }
                let of_key = elements.get(&step[1].as_u64().unwrap());
                for element in of_key.into_iter().flatten() {
                    let holds = step[2]
                        .as_array()
                        .is_some_and(|list| list.contains(&json!(element)));
                    all.push(json!(["r", element, holds.then_some(element)]));
                }
            }
            all.into()
        };
        txn.input = rewrite(&txn.input).into();
        if txn.outcome == Outcome::Ok {
            txn.output = rewrite(&txn.output).into();
        }
    }
    written
}

#[test]
fn weak_isolation_agrees_on_list_elements() {
    let mut seen = [[0_u32; 2]; 2];
    for seed in 0..400 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (count, keys) = (rng.random_range(5..80), rng.random_range(2..12));
        let recent = if seed % 2 == 0 {
            1.0 - 0.5 / count as f64
        } else {
            0.9
        };
        let history = history(&random_lists(&mut rng, count, keys, recent, false));
        // Weak isolation knows no order of appends.
        let committed = check("append", "strong-session-read-committed", &history);
        if committed.verdict != VALID {
            continue;
        }
        let registers = as_registers(&history);
        for (index, model) in ["read-atomic", "causal"].into_iter().enumerate() {
            let lists = check("append", &format!("strong-session-{model}"), &history);
            let elements = check("weak-isolation", model, &registers);
            assert_eq!(
                lists.verdict, elements.verdict,
                "seed {seed}, {model}: {} | {}",
                lists.summary, elements.summary
            );
            assert_witnesses(&lists, &history);
            seen[index][usize::from(lists.verdict == VALID)] += 1;
        }
    }
    println!("invalid and valid, read atomic and causal: {seen:?}");
    assert!(seen.iter().flatten().all(|number| *number > 30), "{seen:?}");
}
