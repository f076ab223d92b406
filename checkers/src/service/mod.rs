//! `service`: the cluster serves while faults leave it a majority.
//!
//! | kind | what is measured |
//! | --- | --- |
//! | `no-write` | the longest time in which clients tried to write through one untouched, connected majority of the voters, and no write was acknowledged |
//! | `leader-changes` | how often in a minute a leader within such a majority lost its lead to another node. The run asks once a second, so this is a lower bound |
//! | `cut-off-leader` | how long a leader without a majority went on answering its clients |
//!
//! A figure that exceeds its bound is a warning, or **invalid** with the option `strict`. If a starved machine explains
//! the figure, `strict` gives **unknown** instead. That is so if the bound holds once the time is left out in which the
//! nodes waited for a processor, or if the run's own reads of raft's files were slow enough.

mod bounds;
mod leaders;
mod majority;
mod outage;
mod planted;
mod starvation;

use std::time::Duration;

use harness_core::{
    facts::WitnessFacts,
    history::Operation,
    length,
    operation::{Effect, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};

pub use self::bounds::ServiceBounds;
use self::majority::Majorities;
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    processor::ProcessorWaits,
    verify::{self, Verifier},
    words::{self, seconds},
};

pub const NAME: &str = "service";
pub(crate) const NO_WRITE: &str = "no-write";
const LEADER_CHANGES: &str = "leader-changes";
pub(crate) const CUT_OFF_LEADER: &str = "cut-off-leader";

/// Nanoseconds in a millisecond.
pub(crate) const MS: u64 = 1_000_000;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    options: option_names::<ServiceBounds>,
    verifier: Verifier::Each(verify::service::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "an untouched majority accepts writes and keeps its leader, and a cut-off leader stops answering",
        |_, options| Ok(Box::new(parse_options::<ServiceBounds>(options)?)),
    )
};

/// What happened while the load ran.
struct LoadPhase<'a> {
    input: CheckInput<'a>,
    kinds: OperationKinds,
    /// The reads and writes that need a leader, in the order of their starts.
    requests: Vec<&'a Operation>,
    majorities: Majorities<'a>,
    waits: ProcessorWaits,
}

impl<'a> LoadPhase<'a> {
    /// `None` if the run did not get as far as its load.
    fn of(input: &CheckInput<'a>, bounds: &ServiceBounds) -> Option<Self> {
        let phase = input.meta.phase("load")?;
        let end_ns = phase.end_ns.map_or(u64::MAX, i64::unsigned_abs);
        let kinds = OperationKinds::of(input.meta);
        let needs_leader = |operation: &&Operation| {
            matches!(
                kinds.effect(&operation.f),
                Some(Effect::Read | Effect::Write(_) | Effect::TestWrite)
            )
        };
        let operations = input.history.operations.iter();
        let during_load = operations.take_while(|operation| operation.invoked_ns < end_ns);
        let requests = Vec::from_iter(during_load.filter(needs_leader));
        Some(Self {
            input: *input,
            kinds,
            requests,
            majorities: Majorities::of(input).with_replicas(bounds.replicas),
            waits: ProcessorWaits::of(input),
        })
    }

    /// The requests that began at or after `from_ns`, and before `until_ns`.
    fn invoked_between(&self, from_ns: u64, until_ns: u64) -> &[&'a Operation] {
        let before = |ns: u64| move |request: &&Operation| request.invoked_ns < ns;
        let later = &self.requests[self.requests.partition_point(before(from_ns))..];
        &later[..later.partition_point(before(until_ns))]
    }
}

/// The result of measuring one of the three kinds.
struct Measurement {
    /// Its part of the checker's summary.
    summary: String,
    /// By their names in the result.
    figures: [(&'static str, u64); 2],
    exceeded: Option<ExceededBound>,
}

struct ExceededBound {
    witness: Witness,
    /// As a user writes it.
    bound: String,
    /// Whether the system keeps the bound once the waits for a processor are left out.
    holds_without_waits: bool,
}

/// A kind whose figure is a length of time.
struct TimeKind {
    /// Finds the longest such time, not counting the given waits for a processor.
    find_longest: fn(&LoadPhase<'_>, &ProcessorWaits) -> Option<Witness>,
    /// What went on for that time.
    description: &'static str,
    figure: &'static str,
    figure_of_bound: &'static str,
}

const OUTAGES: TimeKind = TimeKind {
    find_longest: outage::longest,
    description: "a healthy majority went without a write",
    figure: "no_write_ms",
    figure_of_bound: "no_write_bound_ms",
};

const CUT_OFF_ANSWERS: TimeKind = TimeKind {
    find_longest: leaders::latest_cut_off_answer,
    description: "a cut-off leader answered",
    figure: "cut_off_leader_ms",
    figure_of_bound: "cut_off_leader_bound_ms",
};

fn length_ns(witness: &Witness) -> u64 {
    witness.end_ns.saturating_sub(witness.start_ns)
}

/// `None` if the run has no time of this kind.
fn measure_time(load: &LoadPhase<'_>, kind: &TimeKind, bound_ms: u64) -> Option<Measurement> {
    let longest = (kind.find_longest)(load, &ProcessorWaits::default())?;
    let longest_ns = length_ns(&longest);
    let exceeded = (longest_ns / MS > bound_ms).then(|| {
        // Waits may excuse the longest time while a shorter one still exceeds the bound.
        let unexcused = (kind.find_longest)(load, &load.waits).filter(|witness| {
            starvation::counted_ns(&load.majorities, &load.waits, witness) / MS > bound_ms
        });
        ExceededBound {
            bound: length::write(Duration::from_millis(bound_ms)),
            holds_without_waits: unexcused.is_none(),
            witness: unexcused.unwrap_or(longest),
        }
    });
    Some(Measurement {
        summary: format!("{} for up to {}", kind.description, seconds(longest_ns)),
        figures: [
            (kind.figure, longest_ns / MS),
            (kind.figure_of_bound, bound_ms),
        ],
        exceeded,
    })
}

/// `None` if the run did not watch who leads.
fn measure_leader_changes(load: &LoadPhase<'_>, bound: usize) -> Option<Measurement> {
    if load.majorities.timeline.observed.leaders.is_empty() {
        return None;
    }
    let change_count = leaders::lost_leads(&load.majorities).len();
    let worst = leaders::worst_minute(&load.majorities, &ProcessorWaits::default());
    let exceeded = (worst.len() > bound).then(|| {
        let unexcused = leaders::worst_minute(&load.majorities, &load.waits);
        let holds_without_waits = unexcused.len() <= bound;
        let shown = if holds_without_waits {
            &worst
        } else {
            &unexcused
        };
        ExceededBound {
            bound: bound.to_string(),
            holds_without_waits,
            witness: leaders::witness_of_changes(shown),
        }
    });
    Some(Measurement {
        summary: words::plural(change_count, "change of leader", "changes of leader"),
        figures: [
            ("leader_change_count", change_count as u64),
            ("needless_changes_in_a_minute", worst.len() as u64),
        ],
        exceeded,
    })
}

impl Checker for ServiceBounds {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let Some(load) = LoadPhase::of(input, self) else {
            return CheckResult::new(NAME, Verdict::NotApplicable, "there is no phase load");
        };
        let measurements = [
            measure_time(&load, &OUTAGES, self.no_write_ms),
            measure_time(&load, &CUT_OFF_ANSWERS, self.cut_off_leader_ms),
            measure_leader_changes(&load, self.leader_changes),
        ];
        let measurements = Vec::from_iter(measurements.into_iter().flatten());
        if measurements.is_empty() {
            let why = "no write was tried through a healthy majority";
            return CheckResult::new(NAME, Verdict::NotApplicable, why);
        }
        let parts = measurements.iter().map(|it| it.summary.as_str());
        let summary = Vec::from_iter(parts).join("; ");
        let mut result = CheckResult::new(NAME, Verdict::Valid, summary.as_str());
        result.looked_at = load.requests.len() as u64;
        for measurement in measurements {
            for (name, value) in measurement.figures {
                result.set_figure(name, value);
            }
            if let Some(exceeded) = measurement.exceeded {
                self.report(&load, exceeded, &mut result);
            }
        }
        // A bound that could not be judged has replaced the summary, but a violation outweighs it.
        if result.verdict == Verdict::Invalid {
            result.summary = summary;
        }
        result
    }
}

impl ServiceBounds {
    /// Adds an exceeded bound to the result: as a warning, as something that could not be judged, or as a violation.
    fn report(&self, load: &LoadPhase<'_>, exceeded: ExceededBound, result: &mut CheckResult) {
        let starvation = self.sign_of_starvation(load, &exceeded);
        let mut witness = exceeded.witness;
        witness.story += &format!(" The bound is {}.", exceeded.bound);
        if let Some(waited) = starvation::waited(&load.majorities, &load.waits, &witness) {
            witness.story += &waited.sentence();
        }
        if let Some(sign) = &starvation {
            witness.story +=
                &format!(" But the machine was starved: {sign}. Repeat with fewer runs at once.");
        }
        if !self.strict {
            let warning = words::note(&witness.kind, Severity::Warning, witness.story);
            result.notes.push(warning);
        } else if starvation.is_some() {
            words::left_out(result, &witness.kind, witness.story);
        } else {
            let facts = match witness.kind.as_str() {
                NO_WRITE => outage::attribute(load, &mut witness),
                _ => WitnessFacts::default(),
            };
            result.verdict = Verdict::Invalid;
            result.add_witness(witness, facts);
        }
    }

    /// What shows that the machine, and not the system, is to blame for an exceeded bound.
    fn sign_of_starvation(&self, load: &LoadPhase<'_>, exceeded: &ExceededBound) -> Option<String> {
        if exceeded.holds_without_waits {
            let sign = "the bound holds for the time in which the nodes had a processor";
            return Some(sign.to_owned());
        }
        starvation::slow_reads(self, &load.input, &exceeded.witness)
    }
}
