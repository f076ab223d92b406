//! Long fork: two reads observe two writes in opposite orders.
//!
//! ```text
//! write x   write y          each key is written once
//! read x → written, y → not yet
//! read x → not yet, y → written     ← no order of the two writes explains both
//! ```
//!
//! Parallel snapshot isolation allows it, snapshot isolation does not. Reads are `[["r", key, value], …]`,
//! writes `[["w", key, value]]`. A key written twice, or read with two values, makes the verdict unknown.
//!
//! Reads of the same keys form a group. Without a fork, the sets of writes that they saw are totally ordered
//! by inclusion, which a sort checks. Unlike Jepsen's long-fork, this also compares overlapping groups: for
//! each pair of shared keys, it looks for one read that saw only the first and one that saw only the second.

use std::collections::{BTreeMap, HashMap};

use harness_core::{
    history::{Operation, Outcome},
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Exhausted, Severity, Verdict},
};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::{
    descriptor::CheckerInfo,
    descriptor::names::{self, UnknownNames},
    reply::{self, Types},
    selftest::{
        family::{Bug, Family},
        object::{self, BugSwitch, ObjectRequest, SimulatedObject},
    },
    verify::{self, Verifier},
    words::{self, TimeFormatter, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "long-fork",
    about: "no two reads see two writes in opposite orders",
    aliases: Vec::new,
    options: names::options::<()>,
    models: Vec::new,
    make: |_, _| Ok(Box::new(LongFork)),
    verifier: Verifier::Each(verify::classics::fork),
    planted: || vec![planted_bugs()],
};

const WITNESS_LIMIT: usize = 3;
/// Estimated memory per micro-operation.
const MICRO_BYTES: usize = 48;
/// Estimated memory per pair of keys shared between groups.
const PAIR_BYTES: usize = 128;

#[derive(Clone, Copy, Debug, Default)]
pub struct LongFork;

/// A read: which of its keys it found written, in the order of keys.
struct ReadSnapshot<'a> {
    operation: &'a Operation,
    seen: Vec<bool>,
    count: usize,
}

#[derive(Default)]
struct GroupedReads<'a> {
    groups: Groups<'a>,
    reads: usize,
    micros: usize,
    /// Operations whose value is not a list of reads and writes.
    malformed: Vec<&'a Operation>,
    unknown: UnknownNames,
    /// Why this is not a long-fork history.
    unfit: Option<String>,
}

/// Two readers; the key that the second missed, and the one that the first missed.
struct Fork<'a> {
    readers: [&'a Operation; 2],
    missed: String,
    had: String,
}

fn micro(step: &Value) -> Option<(bool, &Value, &Value)> {
    let [f, key, value] = step.as_array()?.as_slice() else {
        return None;
    };
    match f.as_str()? {
        "r" | "read" => Some((true, key, value)),
        "w" | "write" => Some((false, key, value)),
        _ => None,
    }
}

fn group_reads(operations: &[Operation]) -> GroupedReads<'_> {
    let mut grouped = GroupedReads::default();
    let mut written: HashMap<&Value, usize> = HashMap::new();
    let mut values: HashMap<&Value, &Value> = HashMap::new();
    let requested = operations
        .iter()
        .filter_map(|one| one.input.as_array())
        .flatten()
        .filter_map(micro);
    let types: Types = requested
        .filter(|(read, ..)| !read)
        .map(|(.., value)| Types::of(value))
        .collect();
    for operation in operations {
        let ok = operation.outcome == Outcome::Ok;
        let steps = if ok && !operation.output.is_null() {
            &operation.output
        } else {
            &operation.input
        };
        let all = steps.as_array().map_or(&[][..], Vec::as_slice);
        let readable = steps.is_array() || (steps.is_null() && !ok);
        let steps: Vec<_> = all.iter().filter_map(micro).collect();
        let is_own = matches!(&*operation.f, "txn" | "read" | "write");
        if !is_own && steps.is_empty() {
            grouped.unknown.add(&operation.f, operation.outcome);
            continue;
        }
        let is_misanswered = ok
            && (reply::compare(&operation.input, &operation.output).is_some()
                || !types.admit(steps.iter().map(|(.., value)| Types::of(value)).collect()));
        if operation.outcome != Outcome::Fail
            && (!readable || steps.len() != all.len() || is_misanswered)
        {
            grouped.malformed.push(operation);
            continue;
        }
        grouped.micros += steps.len();
        for (_, key, _) in steps.iter().filter(|(read, ..)| !read) {
            let times = written.entry(key).or_default();
            *times += usize::from(operation.outcome != Outcome::Fail);
            if *times > 1 {
                grouped.unfit = Some(format!(
                    "key {} is written more than once",
                    words::show(key)
                ));
            }
        }
        let mut reads: Vec<(String, bool)> = Vec::new();
        for (_, key, value) in steps.iter().filter(|(read, ..)| *read && ok) {
            if !value.is_null() && *values.entry(key).or_insert(value) != *value {
                grouped.unfit = Some(format!("key {} was read with two values", words::show(key)));
            }
            reads.push((key.to_string(), !value.is_null()));
        }
        if reads.is_empty() {
            continue;
        }
        grouped.reads += 1;
        reads.sort();
        let (keys, seen): (Vec<String>, Vec<bool>) = reads.into_iter().unzip();
        let count = seen.iter().filter(|seen| **seen).count();
        grouped.groups.entry(keys).or_default().push(ReadSnapshot {
            operation,
            seen,
            count,
        });
    }
    grouped
}

/// Forks among reads of the same keys.
fn within<'a>(keys: &[String], group: &mut [ReadSnapshot<'a>], forks: &mut Vec<Fork<'a>>) {
    group.order_by_key(|snapshot| (snapshot.count, snapshot.operation.index));
    // A chain: it suffices to compare each with the next.
    for two in group.windows(2) {
        let ahead = |one: usize, other: usize| {
            (0..keys.len()).find(|at| two[one].seen[*at] && !two[other].seen[*at])
        };
        if let (Some(missed), Some(had)) = (ahead(0, 1), ahead(1, 0)) {
            forks.push(Fork {
                readers: [two[0].operation, two[1].operation],
                missed: keys[missed].clone(),
                had: keys[had].clone(),
            });
        }
    }
}

/// Reads, grouped by their keys in JSON form.
type Groups<'a> = BTreeMap<Vec<String>, Vec<ReadSnapshot<'a>>>;
/// For each pair of keys, reads that saw only the first, with their group: one per group, at most two.
type ReadsByKeyPair<'g, 'a> = HashMap<(&'g str, &'g str), Vec<(usize, &'a Operation)>>;

/// Indexes the reads of overlapping groups. Each group must be sorted.
fn index_by_key_pair<'g, 'a>(
    groups: &'g Groups<'a>,
    budget: &dyn Budget,
) -> Result<ReadsByKeyPair<'g, 'a>, Exhausted> {
    let mut having: HashMap<&str, usize> = HashMap::new();
    for keys in groups.keys() {
        let mut last = None;
        for key in keys.iter().filter(|key| last.replace(*key) != Some(*key)) {
            *having.entry(key).or_default() += 1;
        }
    }
    let mut seen = ReadsByKeyPair::new();
    for (number, (keys, group)) in groups.iter().enumerate() {
        let shared: Vec<usize> = (0..keys.len())
            .filter(|at| having[keys[*at].as_str()] > 1)
            .collect();
        if shared.len() < 2 {
            continue;
        }
        let mut before: Option<&ReadSnapshot<'_>> = None;
        for snapshot in group {
            // Equal snapshots are adjacent after sorting.
            if before.is_some_and(|before| before.seen == snapshot.seen) {
                continue;
            }
            before = Some(snapshot);
            budget.spend((seen.len() * PAIR_BYTES) as u64)?;
            for had in shared.iter().filter(|at| snapshot.seen[**at]) {
                for missed in shared.iter().filter(|at| !snapshot.seen[**at]) {
                    let pair = (keys[*had].as_str(), keys[*missed].as_str());
                    if pair.0 == pair.1 {
                        continue;
                    }
                    let readers = seen.entry(pair).or_default();
                    if readers.len() < 2 && readers.iter().all(|(of, _)| *of != number) {
                        readers.push((number, snapshot.operation));
                    }
                }
            }
        }
    }
    Ok(seen)
}

/// Finds forks between groups, on their shared keys.
fn across<'a>(
    groups: &Groups<'a>,
    forks: &mut Vec<Fork<'a>>,
    budget: &dyn Budget,
) -> Result<(), Exhausted> {
    let seen = index_by_key_pair(groups, budget)?;
    let mut by_readers: BTreeMap<[u64; 2], Fork<'_>> = BTreeMap::new();
    for ((missed, had), readers) in &seen {
        let others = seen.get(&(*had, *missed)).map_or(&[][..], Vec::as_slice);
        for (group, one) in readers {
            // `within` finds the forks inside a group.
            let other = others.iter().find(|(of, _)| of != group);
            let Some((_, other)) = other.filter(|(_, other)| one.index < other.index) else {
                continue;
            };
            let fork = Fork {
                readers: [one, other],
                missed: (*missed).to_owned(),
                had: (*had).to_owned(),
            };
            // Keep the smallest pair of keys, so that the output is deterministic.
            match by_readers.get(&[one.index, other.index]) {
                Some(known) if (&known.missed, &known.had) <= (&fork.missed, &fork.had) => {}
                _ => {
                    by_readers.insert([one.index, other.index], fork);
                }
            }
        }
    }
    forks.extend(by_readers.into_values());
    Ok(())
}

impl Checker for LongFork {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let mut grouped = group_reads(&input.history.operations);
        if let Err(limit) = budget.spend((grouped.micros * MICRO_BYTES) as u64) {
            return CheckResult::unknown(self.name(), format!("{limit} while collecting reads"));
        }
        if let Some(unfit) = grouped.unfit {
            return CheckResult::unknown(self.name(), unfit);
        }
        let mut forks = Vec::new();
        let mut compared = 0;
        for (keys, group) in &mut grouped.groups {
            if keys.len() > 1 {
                compared += group.len();
                within(keys, group, &mut forks);
            }
        }
        if let Err(limit) = across(&grouped.groups, &mut forks, budget) {
            return CheckResult::unknown(
                self.name(),
                format!("{limit} while comparing reads of different keys"),
            );
        }
        let shown = words::plural(compared, "read", "reads");
        let (verdict, summary) = if !forks.is_empty() {
            (
                Verdict::Invalid,
                format!("{} in {shown}", words::plural(forks.len(), "fork", "forks")),
            )
        } else if compared == 0 {
            (
                Verdict::Unknown,
                "no read of several keys succeeded".to_owned(),
            )
        } else {
            (
                Verdict::Valid,
                format!("{shown} consistent with one order of the writes"),
            )
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = grouped.reads as u64;
        if let Some(first) = grouped.malformed.first() {
            let expected = "the requested list of reads and writes of keys";
            words::unreadable(&mut result, grouped.malformed.len(), first, expected);
        } else if verdict == Verdict::Unknown {
            words::nothing_judged(&mut result, input.history);
        }
        for Fork {
            readers: [one, other],
            missed,
            had,
        } in &forks
        {
            let clock = TimeFormatter::spanning([end_ns(one), end_ns(other)]);
            let story = format!(
                "Process {} read by {} that key {missed} was written and key {had} not; process {} read by {} that key {had} was written and key {missed} not. So neither write was first.",
                words::process(one),
                clock.at(end_ns(one)),
                words::process(other),
                clock.at(end_ns(other))
            );
            result.note("long-fork", Severity::Error, story.clone());
            if result.witnesses.len() < WITNESS_LIMIT {
                result.witnesses.push(words::witness(
                    "long-fork",
                    "Two readers saw two writes in opposite orders.",
                    story,
                    &[one, other],
                    &[one.index, other.index],
                ));
            }
        }
        result.set_figure("read_count", grouped.reads);
        result.set_figure("fork_count", forks.len());
        grouped.unknown.qualify(
            words::finish(result),
            Some(input.meta),
            "lists of micro-operations",
        )
    }
}

fn planted_bugs() -> Family {
    let bugs = vec![Bug::new("fork").found_by(CHECKER.name, &["long-fork"])];
    object::family::<SimulatedKeys>(CHECKER.name, bugs)
}

/// Keys that are read together. Bug 0: a read sees a newer write but not an older one.
#[derive(Default)]
struct SimulatedKeys {
    /// Keys written, in order.
    written: Vec<u64>,
    next: u64,
}

/// Keys of a group.
const GROUP: u64 = 2;

impl SimulatedKeys {
    fn read(&self, first: u64, hidden: Option<u64>) -> Value {
        let steps: Vec<Value> = (first..first + GROUP)
            .map(|key| {
                let there = self.written.contains(&key) && hidden != Some(key);
                json!(["r", key, there.then_some(1)])
            })
            .collect();
        steps.into()
    }
}

impl SimulatedObject for SimulatedKeys {
    fn next_request(&mut self, rng: &mut ChaCha8Rng, _process: usize) -> Option<ObjectRequest> {
        if rng.random_range(0..3) == 0 {
            self.next += 1;
            return Some(ObjectRequest::unreliable(
                "write",
                json!([["w", self.next - 1, 1]]),
            ));
        }
        let group = self.next.saturating_sub(1) / GROUP * GROUP;
        Some(ObjectRequest::reliable(
            "read",
            json!([["r", group, null], ["r", group + 1, null]]),
        ))
    }

    fn apply(
        &mut self,
        _rng: &mut ChaCha8Rng,
        _process: usize,
        request: &ObjectRequest,
        _bug: &mut BugSwitch,
    ) -> Result<Value, &'static str> {
        if request.f == "write" {
            self.written.extend(request.input[0][1].as_u64());
            return Ok(request.input.clone());
        }
        Ok(self.read(request.input[0][1].as_u64().unwrap_or(0), None))
    }

    /// Alternately writes and reads a fresh group. The bug shows in the second read.
    fn final_request(&mut self, number: usize, bug: &mut BugSwitch) -> Option<ObjectRequest> {
        let group = self.next.div_ceil(GROUP) * GROUP + GROUP;
        let read = json!([["r", group, null], ["r", group + 1, null]]);
        match number {
            0 => Some(ObjectRequest::unreliable("write", json!([["w", group, 1]]))),
            1 | 3 => Some(ObjectRequest::reliable("read", read)),
            2 => {
                if bug.fires(0) {
                    // From now on reads miss the first key.
                    self.written.retain(|key| *key != group);
                }
                Some(ObjectRequest::unreliable(
                    "write",
                    json!([["w", group + 1, 1]]),
                ))
            }
            _ => None,
        }
    }
}
