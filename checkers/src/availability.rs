//! Checks that every live node serves again soon after healing, and that the data can be read (see `reads`).
//!
//! The phase `recover` starts once the last fault is healed. The workload then retries a write through each
//! live node until it is `ok` (`f = "availability"`, with `node` set). A node has recovered with its first
//! `ok` that was invoked in that phase, which must complete within the timeout.
//!
//! The timeout and the live nodes come from the options, else from the run's [`RunSettings`]. Without either, the
//! timeout is [`RECOVERY_TIMEOUT_MS`], and the live nodes are those that were tried.
//!
//! The verdict is `unknown` if attempts on a node stopped before the timeout (it might have recovered a
//! moment later), if the harness could not reach the node, if it was rebooted from outside the harness, if
//! it still refuses a file that a fault damaged, or if the nodes were starved of a [processor](crate::processor).

mod reads;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    history::{Operation, Outcome},
    meta::record::{RunSettings, keys},
    operation::OperationKinds,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde::Deserialize;
use serde_json::json;

use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    processor::{ProcessorWaits, WaitedTime},
    reach, selftest,
    verify::{self, Verifier},
    words::{self, end_ns},
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "availability",
    about: "every live node serves again soon after healing",
    aliases: Vec::new,
    options: option_names::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(Availability::new(parse_options(options)?))),
    verifier: Verifier::Each(verify::nodes::availability),
    planted: || vec![selftest::runs::availability()],
};

/// The `f` of the write attempts.
pub const F: &str = "availability";
/// The key under which a run's record stores the steps that may interrupt the service without a fault.
pub const INTERVENTIONS: &str = keys::INTERVENTIONS;
/// Default of the option `recovery_timeout_ms`.
pub const RECOVERY_TIMEOUT_MS: u64 = 60_000;

/// Missing options are taken from the run's [`RunSettings`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// How soon every node must serve, milliseconds.
    pub recovery_timeout_ms: Option<u64>,
    /// The nodes that must recover.
    pub live_nodes: Option<Vec<String>>,
    /// System-specific background, added to the witness of a node that did not recover.
    pub explanation: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Availability {
    options: Options,
}

impl Availability {
    pub fn new(options: Options) -> Self {
        Self { options }
    }
}

enum NodeRecovery {
    /// Nanoseconds from healing to the first success.
    Recovered(u64),
    /// No success, although attempts continued up to the timeout.
    Never,
    /// It served, but later than the timeout.
    Late(u64),
    /// Attempts ended before the timeout, or there was none.
    CutOff,
    /// No timely success, but the node cannot be judged, for the given reason.
    Unreached(String),
}

impl Checker for Availability {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let (mut result, serving) = self.check_writes(input);
        reads::judge(input, serving.as_ref(), &mut result);
        words::finish(result)
    }
}

impl Availability {
    /// Also returns the nodes that accept writes, if the cluster can do without the others.
    fn check_writes(&self, input: &CheckInput<'_>) -> (CheckResult, Option<BTreeSet<String>>) {
        let Some(phase) = input.meta.phase("recover") else {
            let why = "the run never reached the phase recover";
            return (
                CheckResult::new(self.name(), Verdict::NotApplicable, why),
                None,
            );
        };
        let recorded = RunSettings::of(input.meta);
        let timeout_ms = self
            .options
            .recovery_timeout_ms
            .or(recorded.recovery_timeout_ms)
            .unwrap_or(RECOVERY_TIMEOUT_MS);
        let start_ns = u64::try_from(phase.start_ns).unwrap_or(0);
        let mut attempts: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        let live = self.options.live_nodes.clone().or(recorded.live_nodes);
        for node in live.iter().flatten() {
            attempts.entry(node).or_default();
        }
        for operation in &input.history.operations {
            if &*operation.f == F
                && operation.invoked_ns >= start_ns
                && let Some(node) = operation.node.as_deref()
                && (live.is_none() || attempts.contains_key(node))
            {
                attempts.entry(node).or_default().push(operation);
            }
        }
        if attempts.is_empty() {
            return (
                CheckResult::unknown(self.name(), "no node was tried after healing"),
                None,
            );
        }
        let (waits, timeout_ns) = (
            ProcessorWaits::of(input),
            timeout_ms.saturating_mul(1_000_000),
        );
        let states: BTreeMap<&str, NodeRecovery> = attempts
            .iter()
            .map(|(node, attempts)| {
                let state = state(attempts, start_ns, timeout_ns);
                let excuse = match state {
                    NodeRecovery::Recovered(_) => None,
                    _ => reach::out_of_reach(input, node, start_ns)
                        .or_else(|| starvation(&waits, node, &state, start_ns, timeout_ns)),
                };
                (*node, excuse.map_or(state, NodeRecovery::Unreached))
            })
            .collect();
        let result = self.judge(input, &attempts, &states, timeout_ms, start_ns);
        (result, serving_nodes(&states))
    }
}

/// The nodes that accepted a write in time. `None` if more failed than a cluster with three copies of its data bears.
fn serving_nodes(states: &BTreeMap<&str, NodeRecovery>) -> Option<BTreeSet<String>> {
    let recovered = states
        .iter()
        .filter(|(_, state)| matches!(state, NodeRecovery::Recovered(_)));
    let serving = BTreeSet::from_iter(recovered.map(|(node, _)| (*node).to_owned()));
    (states.len() - serving.len() <= reach::bearable_losses(states.len())).then_some(serving)
}

fn state(attempts: &[&Operation], start_ns: u64, timeout_ns: u64) -> NodeRecovery {
    let served = attempts
        .iter()
        .filter(|attempt| attempt.outcome == Outcome::Ok)
        .map(|attempt| end_ns(attempt).saturating_sub(start_ns))
        .min();
    match served {
        Some(after) if after <= timeout_ns => return NodeRecovery::Recovered(after),
        Some(after) => return NodeRecovery::Late(after),
        None => {}
    }
    // Only an attempt with a recorded completion at or after the timeout covers the whole interval.
    let tried_until = attempts
        .iter()
        .filter_map(|attempt| attempt.completed_ns)
        .max()
        .map_or(0, |end| end.saturating_sub(start_ns));
    if tried_until >= timeout_ns {
        NodeRecovery::Never
    } else {
        NodeRecovery::CutOff
    }
}

/// How long the nodes waited for a processor while `node` failed to recover in time.
fn waited(
    waits: &ProcessorWaits,
    node: &str,
    state: &NodeRecovery,
    start_ns: u64,
    timeout_ns: u64,
) -> Option<WaitedTime> {
    let length_ns = match state {
        NodeRecovery::Never => timeout_ns,
        NodeRecovery::Late(after_ns) => *after_ns,
        _ => return None,
    };
    waits.of_request(Some(node), start_ns, start_ns.saturating_add(length_ns))
}

/// Why the node cannot be judged, if the wait for a processor explains its failure.
fn starvation(
    waits: &ProcessorWaits,
    node: &str,
    state: &NodeRecovery,
    start_ns: u64,
    timeout_ns: u64,
) -> Option<String> {
    let waited = waited(waits, node, state, start_ns, timeout_ns)?;
    let is_explained = match state {
        NodeRecovery::Late(_) => waited.counted_ns() <= timeout_ns,
        _ => waited.is_starved(),
    };
    is_explained.then(|| {
        format!(
            "{node} accepted no write in time, but {}",
            waited.describe()
        )
    })
}

/// The first of the longest series of operations of one kind that ended the load on a node without a success.
fn first_refused<'a>(input: &CheckInput<'a>, node: &str, end_ns: u64) -> Option<&'a Operation> {
    let kinds = OperationKinds::of(input.meta);
    let mut series: BTreeMap<&str, (usize, &Operation)> = BTreeMap::new();
    let operations = input.history.operations.iter();
    for operation in operations.filter(|operation| operation.node.as_deref() == Some(node)) {
        if operation.outcome == Outcome::Ok {
            series.remove(&*operation.f);
        } else if operation.invoked_ns < end_ns && !kinds.changes_cluster(&operation.f) {
            series.entry(&operation.f).or_insert((0, operation)).0 += 1;
        }
    }
    let longest = series.into_values().max_by_key(|(count, _)| *count);
    longest.map(|(_, first)| first)
}

/// The last attempt with an error. A refusal says more than a later timeout.
fn last_answered<'a>(attempts: &[&'a Operation]) -> Option<&'a Operation> {
    let failed = attempts
        .iter()
        .copied()
        .filter(|attempt| attempt.error.is_some());
    failed.max_by_key(|attempt| attempt.outcome == Outcome::Fail)
}

fn describe_answer(attempts: &[&Operation]) -> String {
    let error = last_answered(attempts).and_then(|attempt| attempt.error.as_ref());
    error.map_or_else(String::new, |error| {
        let message = words::error_excerpt(&error.message);
        format!(
            " The last answer: {}: {message}.",
            words::cut(&error.kind, 40)
        )
    })
}

#[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
fn ms(ns: u64) -> f64 {
    ns as f64 / 1e6
}

#[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

impl Availability {
    fn judge(
        &self,
        input: &CheckInput<'_>,
        attempts: &BTreeMap<&str, Vec<&Operation>>,
        states: &BTreeMap<&str, NodeRecovery>,
        timeout_ms: u64,
        start_ns: u64,
    ) -> CheckResult {
        let names = |wanted: fn(&NodeRecovery) -> bool| -> Vec<&str> {
            states
                .iter()
                .filter(|(_, state)| wanted(state))
                .map(|(node, _)| *node)
                .collect()
        };
        let failed = names(|state| matches!(state, NodeRecovery::Never | NodeRecovery::Late(_)));
        let cut = names(|state| matches!(state, NodeRecovery::CutOff));
        let recovered: Vec<u64> = states
            .values()
            .filter_map(|state| match state {
                NodeRecovery::Recovered(after) | NodeRecovery::Late(after) => Some(*after),
                NodeRecovery::Never | NodeRecovery::CutOff | NodeRecovery::Unreached(_) => None,
            })
            .collect();
        let unreached = states.values().find_map(|state| match state {
            NodeRecovery::Unreached(why) => Some(why),
            _ => None,
        });
        let limit = seconds(timeout_ms.saturating_mul(1_000_000));
        let faults = input.faults.iter().filter(|fault| fault.asked_ns.is_some());
        let (after, event) = match faults.clone().next() {
            Some(_) => ("healing", "the last fault was healed"),
            None => ("the load", "the load ended"),
        };
        let is_everywhere = states.len() > 1
            && states
                .values()
                .all(|state| matches!(state, NodeRecovery::Never));
        let (verdict, summary) = if !failed.is_empty() {
            (
                Verdict::Invalid,
                format!(
                    "{} did not accept a write within {limit} s after {after}",
                    failed.join(", ")
                ),
            )
        } else if let Some(why) = unreached {
            (
                Verdict::Unknown,
                format!("{why}, so it is unknown whether it accepts writes"),
            )
        } else if !cut.is_empty() {
            (
                Verdict::Unknown,
                format!(
                    "{} had not accepted a write when attempts ended, before {limit} s were over",
                    cut.join(", ")
                ),
            )
        } else {
            let slowest = recovered.iter().max().copied().unwrap_or(0);
            (
                Verdict::Valid,
                format!(
                    "{} accepted a write within {:.2} s after {after}",
                    words::plural(states.len(), "live node", "live nodes"),
                    seconds(slowest)
                ),
            )
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        let (waits, timeout_ns) = (
            ProcessorWaits::of(input),
            timeout_ms.saturating_mul(1_000_000),
        );
        for (node, state) in states {
            let attempts = &attempts[node];
            let text = match state {
                NodeRecovery::Recovered(_) => continue,
                NodeRecovery::Never => format!("no write in the {limit} s"),
                NodeRecovery::Late(after) => format!("a write only {:.2} s", seconds(*after)),
                NodeRecovery::CutOff => {
                    result.note(
                        "cut-off",
                        Severity::Error,
                        format!(
                            "{node}: {} and none succeeded, but they stopped before the timeout.{}",
                            words::plural(attempts.len(), "attempt", "attempts"),
                            describe_answer(attempts)
                        ),
                    );
                    continue;
                }
                NodeRecovery::Unreached(why) => {
                    let text = format!("{why}, so it is unknown whether it accepts writes");
                    let note = words::note("no-answer", Severity::Error, text);
                    result.notes.push(note);
                    continue;
                }
            };
            let refused = first_refused(input, node, start_ns);
            let since = refused.map_or_else(String::new, |first| {
                let error = first
                    .error
                    .as_ref()
                    .filter(|error| !error.message.is_empty());
                let answer =
                    error.map(|error| format!(": {}", words::excerpt(error.message.as_bytes())));
                let (f, at) = (&first.f, seconds(first.invoked_ns));
                format!(
                    " No {f} has succeeded there since {at:.2} s{}.",
                    answer.unwrap_or_default()
                )
            });
            let mut story = format!(
                "{node} accepted {text} after {event} at {:.2} s, in {}.{since}{}",
                seconds(start_ns),
                words::plural(attempts.len(), "attempt", "attempts"),
                describe_answer(attempts)
            );
            story.extend(
                waited(&waits, node, state, start_ns, timeout_ns).map(WaitedTime::sentence),
            );
            let was_target = faults
                .clone()
                .any(|fault| fault.nodes.iter().any(|name| name == node));
            let title = match state {
                NodeRecovery::Late(_) => format!("{node} accepts writes too late."),
                _ if is_everywhere => "No member accepts writes.".to_owned(),
                _ if was_target => format!("{node} did not come back."),
                _ => format!("{node} accepts no write."),
            };
            result.note("not-recovered", Severity::Error, story.clone());
            let shown = [
                refused,
                attempts.first().copied(),
                last_answered(attempts),
                attempts.last().copied(),
            ];
            let mut shown = Vec::from_iter(shown.into_iter().flatten());
            shown.dedup_by_key(|operation| operation.index);
            let culprits: Vec<u64> = attempts.last().map(|last| last.index).into_iter().collect();
            let mut witness = words::witness("not-recovered", &title, story, &shown, &culprits);
            witness.nodes = vec![(*node).to_owned()];
            witness.explanation.clone_from(&self.options.explanation);
            result.witnesses.push(witness);
        }
        result.looked_at = attempts
            .values()
            .map(|attempts| attempts.len() as u64)
            .sum();
        let by_node: serde_json::Map<_, _> = states
            .iter()
            .map(|(node, state)| {
                let value = match state {
                    NodeRecovery::Recovered(after) | NodeRecovery::Late(after) => json!(ms(*after)),
                    NodeRecovery::Never | NodeRecovery::CutOff | NodeRecovery::Unreached(_) => {
                        json!(null)
                    }
                };
                ((*node).to_owned(), value)
            })
            .collect();
        result.set_figure("recovery_ms_by_node", by_node);
        result.set_figure(
            "recovery_max_ms",
            recovered.iter().max().map(|after| ms(*after)),
        );
        result.set_figure("recovery_timeout_ms", timeout_ms);
        result
    }
}
