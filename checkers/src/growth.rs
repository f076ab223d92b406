//! `growth`: warns if a daemon ends the run with far more memory, descriptors or data than it began with.
//!
//! Only a node's last process counts, and its last sample is from after the faults and clients have ended. Each
//! acknowledged write allows for some growth. A single step, as for a node that joins or takes the lead, may be
//! several times as large as growth that goes on throughout the load.
//!
//! A runtime such as the JVM takes most of its memory while it starts. So memory is measured from the first sample
//! after which it grows at about the pace of the rest of the run.

use harness_core::{
    history::Outcome,
    membership,
    meta::{
        observed::{Observed, Usage},
        record::Measurements,
    },
    operation::OperationKinds,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};

use crate::{
    descriptor::CheckerInfo,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    words,
};

/// Also the kind of its warnings.
pub const NAME: &str = "growth";
/// Growth is steady if the lowest value rises from each of this many parts of the load to the next.
const PARTS: usize = 4;
const STEP_FACTOR: u64 = 4;
/// A process is still starting while it grows more than this many times as fast as it does afterwards.
const START_FACTOR: u64 = 2;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    planted: || vec![planted_bugs()],
    ..CheckerInfo::new(
        NAME,
        "warns of memory, descriptors or data that a daemon keeps after joins, removals and faults",
        |_, _| Ok(Box::new(Growth)),
    )
};

struct Resource {
    unit: &'static str,
    value: fn(&Usage) -> Option<u64>,
    allowed: u64,
    /// A process that has just started, or a spare, has yet to connect to the others.
    per_peer: u64,
    /// Raft keeps some pages of each write in its log, on disk and in memory.
    per_thousand_writes: u64,
    grows_during_start: bool,
}

const RESOURCES: [Resource; 3] = [
    Resource {
        unit: "MiB of memory",
        value: |usage| Some(usage.memory_kib? >> 10),
        allowed: 32,
        per_peer: 0,
        per_thousand_writes: 32,
        grows_during_start: true,
    },
    Resource {
        unit: "descriptors",
        value: |usage| usage.descriptors,
        allowed: 20,
        per_peer: 4,
        per_thousand_writes: 0,
        grows_during_start: false,
    },
    Resource {
        unit: "MiB of data",
        value: |usage| Some(usage.data_kib? >> 10),
        allowed: 64,
        per_peer: 0,
        per_thousand_writes: 32,
        grows_during_start: false,
    },
];

/// The values of one resource of a node's last process.
struct Trend {
    first: u64,
    last: u64,
    is_steady: bool,
    sample_count: usize,
}

impl Resource {
    /// `None` unless the process was measured both during and after the load.
    fn trend(&self, samples: &[Usage], load_end_ns: u64) -> Option<Trend> {
        let process = samples
            .chunk_by(|one, next| one.pid == next.pid)
            .next_back()?;
        let (during, after) =
            process.split_at(process.partition_point(|sample| sample.at_ns < load_end_ns));
        let last = after.last().and_then(self.value)?;
        let values: Vec<u64> = during.iter().filter_map(self.value).collect();
        let floor = |part: usize| {
            let (from, until) = (
                values.len() * part / PARTS,
                values.len() * (part + 1) / PARTS,
            );
            values[from..until].iter().min()
        };
        let first = *values.first()?;
        Some(Trend {
            first: if self.grows_during_start {
                value_after_start(&values, last)
            } else {
                first
            },
            last,
            is_steady: values.len() >= PARTS
                && (1..PARTS).all(|part| floor(part - 1) < floor(part)),
            sample_count: values.len(),
        })
    }
}

/// The first of the values at which the process had ended its start, or else `last`, which follows them.
fn value_after_start(values: &[u64], last: u64) -> u64 {
    let has_started = |(at, pair): &(usize, &[u64])| {
        let later_steps = (values.len() - 1 - at) as u64;
        let (step, later_growth) = (
            pair[1].saturating_sub(pair[0]),
            last.saturating_sub(pair[1]),
        );
        step * later_steps <= START_FACTOR * later_growth
    };
    let started = values.windows(2).enumerate().find(has_started);
    started.map_or(last, |(_, pair)| pair[0])
}

struct Growth;

impl Checker for Growth {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let makes_objects = OperationKinds::of(input.meta)
            .get(crate::api::call::WRITE)
            .is_some();
        if makes_objects || Measurements::of(input.meta).first_holdings.is_some() {
            let why = "a daemon needs memory and descriptors for each instance that it holds";
            return CheckResult::new(NAME, Verdict::NotApplicable, why);
        }
        let load_end_ns = input
            .meta
            .phase("heal")
            .map_or(u64::MAX, |heal| heal.start_ns.unsigned_abs());
        let (operations, kinds) = (
            input.history.operations.iter(),
            OperationKinds::of(input.meta),
        );
        let writes = operations
            .clone()
            .filter(|one| one.outcome == Outcome::Ok && kinds.writes(one))
            .count();
        let changes = operations
            .filter(|one| membership::change(&one.f).is_some())
            .count();
        let mut result = CheckResult::new(NAME, Verdict::Valid, "");
        let (usage, mut most) = (Observed::of_run(input.meta).usage, Vec::new());
        for resource in RESOURCES {
            let (unit, mut highest) = (resource.unit, None);
            for (node, samples) in &usage {
                let Some(trend) = resource.trend(samples, load_end_ns) else {
                    continue;
                };
                let (first, last) = (trend.first, trend.last);
                let limit = resource.allowed * if trend.is_steady { 1 } else { STEP_FACTOR }
                    + resource.per_peer * (usage.len() as u64 - 1)
                    + resource.per_thousand_writes * writes as u64 / 1_000;
                let grown = last.saturating_sub(first);
                highest = highest.max(Some(grown));
                result.looked_at += trend.sample_count as u64;
                if grown > limit {
                    let text = format!(
                        "{node} grew from {first} to {last} {unit}, and kept that after {}, {} and {} were over",
                        words::plural(input.faults.len(), "fault", "faults"),
                        words::plural(changes, "join or removal", "joins and removals"),
                        words::plural(writes, "write", "writes"),
                    );
                    result.note(NAME, Severity::Warning, text);
                }
            }
            most.extend(highest.map(|grown| format!("{grown} {unit}")));
        }
        if most.is_empty() {
            return CheckResult::new(
                NAME,
                Verdict::NotApplicable,
                "no process was measured both during and after the load",
            );
        }
        result.summary = format!("the daemons grew by up to {}", most.join(", "));
        words::finish(result)
    }
}

/// All three grow during the load. The bug keeps one of them afterwards.
fn planted_bugs() -> Family {
    let make = |seed: u64, bug: Option<usize>| {
        let sample = |at_ns: u64| {
            let level = |resource: usize, step: u64| {
                let is_kept = at_ns < 10 || bug == Some(resource);
                let grown = if is_kept { at_ns * step } else { 0 };
                30 + seed % 9 + grown
            };
            let mut usage = Usage::default();
            usage.at_ns = at_ns;
            usage.pid = 7;
            usage.memory_kib = Some(level(0, 5) << 10);
            usage.descriptors = Some(level(1, 3));
            usage.data_kib = Some(level(2, 9) << 10);
            usage
        };
        let mut observed = Observed::default();
        let samples = (0..=10).map(sample).collect();
        observed.usage.insert("n1".to_owned(), samples);
        let mut run = SimulatedRun::with_phase("heal", 10);
        observed.store_in(&mut run.meta);
        Some(run)
    };
    let bugs = ["memory-leak", "descriptor-leak", "files-pile-up"];
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: bugs
            .map(|name| Bug::new(name).found_by(NAME, &[NAME]))
            .into(),
        make: Box::new(make),
    }
}
