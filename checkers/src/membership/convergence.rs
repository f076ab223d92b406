//! `convergence-time`: how long after each operation and each heal the sources agreed again, and stayed so.
//!
//! The clock starts when a disturbance ends and no other is in progress. It stops at the end of the first
//! complete sample that agrees and is followed only by agreeing samples until the next disturbance. A sample
//! agrees if every source on every live member lists the same members, none of them pending.
//!
//! If the next disturbance comes too soon, nothing is measured. The only violation is a last sample that
//! still disagrees after the settle time.

use harness_core::view::MemberState;
use serde_json::json;

use super::{
    analysis::{MembershipAnalysis, SettledState},
    disturbance::{DisturbanceCause, QuietWindow},
    judgement::{InvariantFinding, InvariantJudgement},
    quiet,
};
use crate::words::{self, TimeFormatter};

/// Whether the sources converged after a disturbance.
enum ConvergenceOutcome {
    /// Sources agreed after so many nanoseconds.
    Converged(u64),
    /// They still disagreed after the settle time.
    Never { until_ns: u64 },
    /// The next disturbance came too soon, or there is no complete sample.
    NotMeasured,
}

pub(super) fn convergence_time(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let disturbances = || {
        let all = analysis.disturbances.iter();
        all.filter(|disturbance| disturbance.cause != DisturbanceCause::Forming)
    };
    if disturbances().next().is_none() {
        return InvariantJudgement::not_applicable("the run had no join, remove or fault");
    }
    let samples = complete_samples(analysis);
    let mut judgement = InvariantJudgement::default();
    let (mut operations_ns, mut heals_ns, mut unmeasured) = (Vec::new(), Vec::new(), 0_usize);
    for disturbance in disturbances() {
        match outcome_after(analysis, disturbance.end_ns, &samples) {
            ConvergenceOutcome::NotMeasured => unmeasured += 1,
            ConvergenceOutcome::Converged(after_ns) => match disturbance.cause {
                DisturbanceCause::Fault(_) => heals_ns.push(after_ns),
                _ => operations_ns.push(after_ns),
            },
            ConvergenceOutcome::Never { until_ns } => {
                let from_ns = disturbance.end_ns;
                let finding = never_converged(analysis, disturbance.cause, from_ns, until_ns);
                judgement.add_timeout(finding, analysis.waits.of_request(None, from_ns, until_ns));
            }
        }
    }
    let measured = operations_ns.len() + heals_ns.len();
    let slowest_ns = operations_ns.iter().chain(&heals_ns).max().copied();
    for (what, times_ns) in [("operation", &mut operations_ns), ("heal", &mut heals_ns)] {
        times_ns.sort_unstable();
        let count = format!("after_{what}_count");
        judgement.figures.insert(count, json!(times_ns.len()));
        for (name, percent) in [("p50", 50), ("p99", 99), ("max", 100)] {
            let value = quantile(times_ns, percent).map(ms);
            judgement
                .figures
                .insert(format!("after_{what}_{name}_ms"), json!(value));
        }
    }
    judgement
        .figures
        .insert("open_count".to_owned(), json!(unmeasured));
    judgement.looked_at = measured + judgement.findings.len();
    if measured == 0 {
        let why = "no join, remove or heal was followed by samples that show when sources agreed";
        judgement.gaps.push(("not-measured", why.to_owned()));
    }
    if let Some(why) = &analysis.unsettled {
        judgement.gaps.push(("not-quiescent", why.clone()));
    }
    judgement.valid = format!(
        "sources agreed within {:.0} ms after each of {}",
        slowest_ns.map_or(0.0, ms),
        words::plural(measured, "join, remove or heal", "joins, removes and heals")
    );
    judgement
}

#[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
fn ms(ns: u64) -> f64 {
    ns as f64 / 1e6
}

/// Nearest-rank percentile.
fn quantile(sorted: &[u64], percent: usize) -> Option<u64> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.max(1) - 1).copied()
}

/// `(start, end, agrees)` of each complete sample outside disturbances, sorted by start.
fn complete_samples(analysis: &MembershipAnalysis<'_>) -> Vec<(u64, u64, bool)> {
    let mut samples: Vec<(u64, u64, bool)> = analysis
        .by_sample
        .iter()
        .filter_map(|numbers| {
            let views = || numbers.iter().map(|number| analysis.readings[*number].view);
            let start_ns = views().map(|view| view.start_ns).min()?;
            let end_ns = views().map(|view| view.end_ns).max()?;
            let disturbed = analysis
                .disturbances
                .iter()
                .any(|one| one.start_ns <= end_ns && one.end_ns > start_ns);
            if disturbed {
                return None;
            }
            // The window starts when the last disturbance ended, so that readings can be extended back over
            // equal earlier ones. On their own, the readings of one sample are too short to overlap.
            let quiet_ns = analysis
                .disturbances
                .iter()
                .map(|one| one.end_ns)
                .filter(|end| *end <= start_ns)
                .max();
            let window = QuietWindow::whole(quiet_ns.unwrap_or(start_ns), end_ns);
            let settled = quiet::complete(analysis, window, window.start_ns, numbers).ok()?;
            Some((start_ns, end_ns, agrees(analysis, &settled)))
        })
        .collect();
    samples.sort_unstable();
    samples
}

fn agrees(analysis: &MembershipAnalysis<'_>, settled: &SettledState<'_>) -> bool {
    let pending = settled
        .readings
        .iter()
        .flat_map(|number| analysis.readings[*number].members.iter().flatten())
        .any(|(_, member)| member.state == Some(MemberState::Pending));
    let mut listed = settled
        .readings
        .iter()
        .map(|number| analysis.readings[*number].ids());
    let Some(first) = listed.next() else {
        return false;
    };
    !pending && listed.all(|other| other == first)
}

fn outcome_after(
    analysis: &MembershipAnalysis<'_>,
    end_ns: u64,
    samples: &[(u64, u64, bool)],
) -> ConvergenceOutcome {
    let others = || analysis.disturbances.iter();
    if others().any(|other| other.start_ns <= end_ns && other.end_ns > end_ns) {
        return ConvergenceOutcome::NotMeasured;
    }
    let next_ns = others()
        .map(|other| other.start_ns)
        .filter(|start| *start > end_ns)
        .min()
        .unwrap_or(u64::MAX);
    let from = samples.partition_point(|(start, ..)| *start < end_ns);
    let between: Vec<&(u64, u64, bool)> = samples[from..]
        .iter()
        .take_while(|(_, end, _)| *end <= next_ns)
        .collect();
    let Some((last_start, last_end, last_agrees)) = between.last() else {
        return ConvergenceOutcome::NotMeasured;
    };
    if !last_agrees {
        let waited_ns = last_start.saturating_sub(end_ns);
        if waited_ns >= analysis.rules.settle_ns {
            return ConvergenceOutcome::Never {
                until_ns: *last_end,
            };
        }
        return ConvergenceOutcome::NotMeasured;
    }
    let first = between
        .iter()
        .rposition(|(.., agrees)| !agrees)
        .map_or(0, |last| last + 1);
    ConvergenceOutcome::Converged(between[first].1.saturating_sub(end_ns))
}

fn never_converged(
    analysis: &MembershipAnalysis<'_>,
    doing: DisturbanceCause,
    end_ns: u64,
    until_ns: u64,
) -> InvariantFinding {
    let clock = TimeFormatter::spanning([end_ns, until_ns]);
    let (what, operation) = match doing {
        DisturbanceCause::Change(index) => {
            let change = analysis
                .changes
                .all
                .iter()
                .find(|change| change.operation.index == index);
            let what = change.map_or_else(String::new, |change| {
                format!(
                    "operation {index} ({} {}) ended",
                    change.operation.f,
                    analysis.name(change.member)
                )
            });
            (what, Some(index))
        }
        DisturbanceCause::Procedure(index) => (
            format!("the procedure that operation {index} began ended"),
            Some(index),
        ),
        DisturbanceCause::Fault(id) => (format!("fault {id} was healed"), None),
        DisturbanceCause::Restart => ("a daemon was started again".to_owned(), None),
        DisturbanceCause::Shell => ("a shell step ended".to_owned(), None),
        DisturbanceCause::Forming => ("the cluster was formed".to_owned(), None),
    };
    let mut finding = InvariantFinding::new(
        "never-converged",
        format!("no agreement after {what}"),
        "The sources did not agree again by themselves.".to_owned(),
        format!(
            "{:.1} s after {what} (at {}), the sources still disagreed about the members.",
            ms(until_ns.saturating_sub(end_ns)) / 1e3,
            clock.at(end_ns)
        ),
    )
    .between(end_ns, until_ns);
    finding.operations.extend(operation);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_values_that_were_measured() {
        let times: Vec<u64> = (1..=200).collect();
        assert_eq!(quantile(&times, 50), Some(100));
        assert_eq!(quantile(&times, 99), Some(198));
        assert_eq!(quantile(&times, 100), Some(200));
        assert_eq!(quantile(&[7], 50), Some(7));
        assert_eq!(quantile(&[], 50), None);
    }
}
