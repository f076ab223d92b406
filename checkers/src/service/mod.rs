//! `service`: the cluster serves while faults leave it a majority.
//!
//! | kind | what is measured |
//! | --- | --- |
//! | `no-write` | the longest time in which clients tried to write through one untouched, connected majority of the voters, and no write was acknowledged |
//! | `leader-changes` | how often in a minute a leader within such a majority lost its lead. The run asks once a second, so this is a lower bound |
//! | `cut-off-leader` | how long a leader without a majority went on answering its clients |
//!
//! Past its bound each is a warning, or **invalid** with the option `strict`. If a starved machine explains it,
//! `strict` gives **unknown**: the bound holds without the time in which the nodes waited for a processor, or the
//! run's own reads of raft's files were slow enough.

mod majority;
mod planted;
mod starvation;

use std::time::Duration;

use harness_core::{
    facts::WitnessFacts,
    format::MISMATCH,
    history::{Operation, Outcome},
    length, membership,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::majority::Timeline;
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    lost_writes::is_write,
    processor::{ProcessorWaits, WaitedTime},
    verify::Verifier,
    words::{self, end_ns, seconds},
};

/// Also the field of `workload_options` with the run's [`ServiceBounds`].
pub const NAME: &str = "service";
const NO_WRITE: &str = "no-write";
const LEADER_CHANGES: &str = "leader-changes";
const CUT_OFF_LEADER: &str = "cut-off-leader";

const MS: u64 = 1_000_000;
/// After this long without an operation the load is taken to be off.
const IDLE_NS: u64 = 3_000 * MS;
/// An operation counts for this long at most: its client may be waiting for a leader that has been replaced.
const WAIT_NS: u64 = 5_000 * MS;
/// A fault can cause an election this long after its heal.
const AFTERMATH_NS: u64 = 5_000 * MS;
const MINUTE_NS: u64 = 60_000 * MS;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    options: option_names::<ServiceBounds>,
    verifier: Verifier::Each(planted::verify),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "an untouched majority accepts writes and keeps its leader, and a cut-off leader stops answering",
        |_, options| Ok(Box::new(parse_options::<ServiceBounds>(options)?)),
    )
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ServiceBounds {
    pub no_write_ms: u64,
    /// In one minute, without a cause.
    pub leader_changes: usize,
    pub cut_off_leader_ms: u64,
    /// Whether passing a bound is invalid.
    pub strict: bool,
}

impl Default for ServiceBounds {
    fn default() -> Self {
        Self::for_election_timeout(Duration::from_secs(3))
    }
}

impl ServiceBounds {
    /// Allows for a split vote, for clients that wait for the old leader, and for a busy machine.
    pub fn for_election_timeout(timeout: Duration) -> Self {
        Self {
            no_write_ms: 10_000 + 3 * length::ms(timeout),
            leader_changes: 2,
            cut_off_leader_ms: 3_000 + 2 * length::ms(timeout),
            strict: false,
        }
    }

    /// Sets one bound as a user writes it.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let wrong =
            |example| format!("{value:?} is no bound for {name}; write one such as {example}");
        let time_ms = || {
            length::parse(value)
                .map(length::ms)
                .ok_or_else(|| wrong("20s"))
        };
        match name {
            NO_WRITE => self.no_write_ms = time_ms()?,
            LEADER_CHANGES => self.leader_changes = value.parse().map_err(|_| wrong("3"))?,
            CUT_OFF_LEADER => self.cut_off_leader_ms = time_ms()?,
            _ => {
                return Err(format!(
                    "there is no bound {name:?}; there are {NO_WRITE}, {LEADER_CHANGES}, {CUT_OFF_LEADER}"
                ));
            }
        }
        Ok(())
    }
}

fn length_ns(witness: &Witness) -> u64 {
    witness.end_ns.saturating_sub(witness.start_ns)
}

/// A write that the data did not allow shows as little of the service as a read.
fn needs_commit(operation: &Operation) -> bool {
    let is_declined = operation
        .error
        .as_ref()
        .is_some_and(|error| [MISMATCH, "no-cover"].contains(&&*error.kind));
    !is_declined && (is_write(operation) || &*operation.f == membership::WRITE_PROBE)
}

/// The longest time without a write, not counting `waits`. `operations` are in the order of their starts.
fn longest_outage(
    timeline: &Timeline<'_>,
    operations: &[&Operation],
    waits: &ProcessorWaits,
) -> Option<Witness> {
    let acknowledged = operations
        .iter()
        .filter(|write| write.outcome == Outcome::Ok && needs_commit(write));
    let mut ends = Vec::from_iter(acknowledged.map(|write| end_ns(write)).chain([0, u64::MAX]));
    ends.sort_unstable();
    let (mut longest, mut known_ns) = (None, 0);
    for gap in ends.windows(2) {
        if gap[1] - gap[0] <= known_ns {
            continue;
        }
        for (from_ns, until_ns, nodes) in timeline.healthy_spans(gap[0], gap[1]) {
            let [first, last] = [from_ns.saturating_sub(WAIT_NS), until_ns]
                .map(|ns| operations.partition_point(|one| one.invoked_ns < ns));
            let (mut first_write, mut busy_until_ns) = (None, 0_u64);
            for &operation in operations[first..last]
                .iter()
                .filter(|one| one.node.as_deref().is_none_or(|node| nodes.contains(&node)))
            {
                if operation.invoked_ns > busy_until_ns.saturating_add(IDLE_NS) {
                    first_write = None;
                }
                busy_until_ns = busy_until_ns.max(end_ns(operation));
                // A client that hangs in a read cannot try its next write.
                if end_ns(operation) <= from_ns
                    || !(needs_commit(operation) || operation.outcome == Outcome::Info)
                {
                    continue;
                }
                let first = *first_write.get_or_insert(operation);
                let start_ns = first.invoked_ns.max(from_ns);
                let end_ns = end_ns(operation)
                    .min(until_ns)
                    .min(operation.invoked_ns.saturating_add(WAIT_NS));
                if end_ns.saturating_sub(start_ns) > known_ns && needs_commit(operation) {
                    let story = format!(
                        "No write was acknowledged for {} from {} on, although a majority of the voters among {} was connected and untouched.",
                        seconds(end_ns - start_ns),
                        seconds(start_ns),
                        nodes.join(", ")
                    );
                    let mut shown = vec![first, operation];
                    shown.dedup_by_key(|write| write.index);
                    let title = "A healthy majority accepted no write.";
                    let outage = Witness {
                        start_ns,
                        end_ns,
                        ..words::witness(NO_WRITE, title, story, &shown, &[operation.index])
                    };
                    let counted_ns = starvation::counted_ns(timeline, waits, &outage);
                    if counted_ns > known_ns {
                        (longest, known_ns) = (Some(outage), counted_ns);
                    }
                }
            }
        }
    }
    longest
}

/// How often a leader lost its lead, and the most times in one minute that it did without a cause.
fn leader_changes(timeline: &Timeline<'_>, waits: &ProcessorWaits) -> (usize, usize, Witness) {
    let pairs = timeline.observed.leaders.windows(2);
    let all = pairs.filter_map(|pair| Some((pair[1].0, pair[0].1.as_deref()?)));
    let needless = Vec::from_iter(all.clone().filter(|(at_ns, leader)| {
        let from_ns = at_ns.saturating_sub(AFTERMATH_NS);
        let waited = waits.of_node(leader, from_ns, *at_ns);
        timeline.could_lead(leader, from_ns, *at_ns) && !waited.is_some_and(WaitedTime::is_starved)
    }));
    let minutes = (0..needless.len()).map(|first| {
        let rest = &needless[first..];
        &rest[..rest.partition_point(|(at_ns, _)| at_ns.saturating_sub(rest[0].0) < MINUTE_NS)]
    });
    let worst = minutes
        .max_by_key(|minute| minute.len())
        .unwrap_or_default();
    let story = format!(
        "In one minute, a leader with a connected and untouched majority lost its lead {}: {}.",
        words::plural(worst.len(), "time", "times"),
        words::list(
            worst
                .iter()
                .map(|(at_ns, leader)| format!("{leader} at {}", seconds(*at_ns)))
        )
    );
    let witness = Witness {
        start_ns: worst.first().map_or(0, |(at_ns, _)| *at_ns),
        end_ns: worst.last().map_or(0, |(at_ns, _)| *at_ns),
        ..words::witness(
            LEADER_CHANGES,
            "A healthy majority lost its leader again and again.",
            story,
            &[],
            &[],
        )
    };
    (all.count(), worst.len(), witness)
}

fn latest_cut_off_answer(
    timeline: &Timeline<'_>,
    operations: &[&Operation],
    waits: &ProcessorWaits,
) -> Option<Witness> {
    let answers = timeline.cut_off_leaders().filter_map(|(start_ns, until_ns, leader)| {
        let later = &operations[operations.partition_point(|one| one.invoked_ns < start_ns)..];
        let during = &later[..later.partition_point(|one| one.invoked_ns < until_ns)];
        let last = during.iter().rfind(|one| one.outcome == Outcome::Ok && one.node.as_deref() == Some(leader) && end_ns(one) < until_ns)?;
        let story = format!(
            "The leader {leader} was cut off from the majority at {}, and still answered a request ({}) {} later.",
            seconds(start_ns),
            last.f,
            seconds(last.invoked_ns - start_ns)
        );
        let witness = words::witness(CUT_OFF_LEADER, "A cut-off leader went on answering.", story, &[last], &[last.index]);
        Some(Witness { start_ns, end_ns: last.invoked_ns, ..witness })
    });
    answers.max_by_key(|answer| starvation::counted_ns(timeline, waits, answer))
}

/// Finds the worst time of one kind.
type Measure = fn(&Timeline<'_>, &[&Operation], &ProcessorWaits) -> Option<Witness>;

struct ExceededBound {
    witness: Witness,
    /// As a user writes it.
    bound: String,
    /// Whether the system keeps the bound once the waits for a processor are left out.
    holds_without_waits: bool,
}

impl Checker for ServiceBounds {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let Some(load) = input.meta.phase("load") else {
            return CheckResult::new(NAME, Verdict::NotApplicable, "there is no phase load");
        };
        let load_end_ns = load.end_ns.map_or(u64::MAX, i64::unsigned_abs);
        let of_load = input
            .history
            .operations
            .iter()
            .take_while(|one| one.invoked_ns < load_end_ns);
        let operations = Vec::from_iter(of_load.filter(|one| {
            matches!(&*one.f, "read" | "txn" | membership::WRITE_PROBE) || is_write(one)
        }));
        let timeline = Timeline::of(input);
        let (waits, no_waits) = (ProcessorWaits::of(input), ProcessorWaits::default());
        let mut result = CheckResult::new(NAME, Verdict::Valid, "");
        result.looked_at = operations.len() as u64;
        let (mut parts, mut exceeded) = (Vec::new(), Vec::new());
        for (measure, bound_ms, figure, words) in [
            (
                longest_outage as Measure,
                self.no_write_ms,
                "no_write",
                "a healthy majority went without a write",
            ),
            (
                latest_cut_off_answer,
                self.cut_off_leader_ms,
                "cut_off_leader",
                "a cut-off leader answered",
            ),
        ] {
            let Some(worst) = measure(&timeline, &operations, &no_waits) else {
                continue;
            };
            parts.push(format!("{words} for up to {}", seconds(length_ns(&worst))));
            result
                .figures
                .insert(format!("{figure}_ms"), json!(length_ns(&worst) / MS));
            result
                .figures
                .insert(format!("{figure}_bound_ms"), json!(bound_ms));
            if length_ns(&worst) / MS > bound_ms {
                // A shorter time may exceed the bound although the longest is excused.
                let unexcused = measure(&timeline, &operations, &waits).filter(|witness| {
                    starvation::counted_ns(&timeline, &waits, witness) / MS > bound_ms
                });
                exceeded.push(ExceededBound {
                    bound: length::write(Duration::from_millis(bound_ms)),
                    holds_without_waits: unexcused.is_none(),
                    witness: unexcused.unwrap_or(worst),
                });
            }
        }
        if !timeline.observed.leaders.is_empty() {
            let (all, needless, witness) = leader_changes(&timeline, &no_waits);
            parts.push(words::plural(all, "change of leader", "changes of leader"));
            result
                .figures
                .insert("leader_change_count".to_owned(), json!(all));
            result
                .figures
                .insert("needless_changes_in_a_minute".to_owned(), json!(needless));
            if needless > self.leader_changes {
                let (_, unexcused, of_unexcused) = leader_changes(&timeline, &waits);
                let holds_without_waits = unexcused <= self.leader_changes;
                exceeded.push(ExceededBound {
                    bound: self.leader_changes.to_string(),
                    holds_without_waits,
                    witness: if holds_without_waits {
                        witness
                    } else {
                        of_unexcused
                    },
                });
            }
        }
        if parts.is_empty() {
            return CheckResult::new(
                NAME,
                Verdict::NotApplicable,
                "no write was tried through a healthy majority",
            );
        }
        result.summary = parts.join("; ");
        for ExceededBound {
            mut witness,
            bound,
            holds_without_waits,
        } in exceeded
        {
            witness.story += &format!(" The bound is {bound}.");
            let waited = starvation::waited(&timeline, &waits, &witness);
            witness.story.extend(waited.map(WaitedTime::sentence));
            let starved = match holds_without_waits {
                true => Some(
                    "the bound holds for the time in which the nodes had a processor".to_owned(),
                ),
                false => starvation::slow_reads(self, input, &witness),
            };
            let is_starved = starved.is_some();
            witness.story.extend(starved.map(|sign| {
                format!(" But the machine was starved: {sign}. Repeat with fewer runs at once.")
            }));
            if self.strict && is_starved {
                words::left_out(&mut result, &witness.kind, witness.story);
            } else if self.strict {
                (result.verdict, result.summary) = (Verdict::Invalid, parts.join("; "));
                let mut facts = WitnessFacts::default();
                let middle_ns = witness.start_ns.midpoint(witness.end_ns);
                let healthy = timeline.healthy(witness.start_ns, witness.end_ns);
                if witness.kind == NO_WRITE
                    && crate::raft::has_unaware_voter(input, &healthy, middle_ns)
                {
                    facts.detail = Some("no write while a voter lacks its promotion".to_owned());
                } else if witness.kind == NO_WRITE
                    && let Some(leader) = timeline.leader(witness.start_ns)
                {
                    // A leader that was killed and one whose disk stalls are different defects.
                    let fault = input.faults.iter().find(|fault| {
                        let active =
                            fault.asked_ns.unwrap_or(u64::MAX)..fault.healed_ns.unwrap_or(u64::MAX);
                        active.contains(&middle_ns) && fault.nodes.iter().any(|node| node == leader)
                    });
                    facts.detail =
                        fault.map(|fault| format!("no write during {} of the leader", fault.kind));
                    witness.nodes = vec![leader.to_owned()];
                }
                result.add_witness(witness, facts);
            } else {
                result
                    .notes
                    .push(words::note(&witness.kind, Severity::Warning, witness.story));
            }
        }
        result
    }
}
