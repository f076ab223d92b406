//! Determines the state of all sources while the cluster is quiescent.
//!
//! ```text
//! join n4     ├────┤
//! fault 1        ├──────────┤
//! settle time               ╌╌╌╌╌╌
//! quiet window                    ├────────────── …
//! sample 7                           ▪▪ ▪          one reading of each copy
//! ```
//!
//! A **disturbance** is a join, a remove, a fault, a `shell` step, or the forming of the cluster (which ends at
//! time 0). A **quiet window** starts one settle time after the last disturbance ended, or earlier if the
//! cluster came to [`rest`], and lasts until the next. A sample in it is **complete** if every source of every
//! live member was read.
//!
//! The readings of a sample are not simultaneous. Each is therefore extended back over equal earlier readings
//! of the same copy, assuming no change in between. A complete sample is judged if all extended readings
//! overlap. Otherwise the sources are still changing, and an earlier sample of the window is tried.
//!
//! A **spare** receives no raft log, so its view of raft is legitimately stale (LXD and go-dqlite have spares
//! from the sixth member on). That view is read but not compared. [`harness_core::membership::roles`] decides
//! which nodes are spares.
//!
//! **Live** nodes are certain members, plus nodes with an indeterminate operation that every source of the
//! certain members lists. Nodes found stopped, and nodes missing from `live_nodes`, are not live.

use harness_core::{
    facts::UnknownCause,
    verdict::CheckInput,
    view::{Reading, View},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis, SettledState},
    disturbance::{self, Disturbance, DisturbanceCause, QuietWindow},
    rest,
    roster::Id,
    standing::{MemberStatus, StatusWithCause},
};
use crate::words::TimeFormatter;

/// Why a state cannot be judged.
type Unsettled = (UnknownCause, String);

/// Analyses a run, with what the sources held in each quiet window.
pub(super) fn analyse<'a>(input: &CheckInput<'a>) -> MembershipAnalysis<'a> {
    let mut analysis = MembershipAnalysis::new(input);
    analysis.windows = windows(&analysis);
    let (settled, reason) = settle(&analysis);
    analysis.settled = settled;
    if let Some((cause, why)) = reason {
        (analysis.unsettled_cause, analysis.unsettled) = (cause, Some(why));
    }
    analysis
}

/// The disturbance that ended last before the final probes.
fn last_disturbance<'b>(analysis: &'b MembershipAnalysis<'_>) -> Option<&'b Disturbance> {
    let disturbances = analysis.disturbances.iter();
    disturbances
        .filter(|disturbance| !disturbance.probe)
        .max_by_key(|disturbance| disturbance.end_ns)
}

/// Rest is looked for only after the load, where a run waits for it.
fn windows(analysis: &MembershipAnalysis<'_>) -> Vec<QuietWindow> {
    let last_end_ns = last_disturbance(analysis).map_or(0, |last| last.end_ns);
    let window = |gap: QuietWindow| {
        let settled_ns = gap.calm_ns.saturating_add(analysis.rules.settle_ns);
        let rest_ns = (gap.calm_ns >= last_end_ns).then(|| rest::since_ns(analysis, gap));
        let start_ns = settled_ns.min(rest_ns.flatten().unwrap_or(u64::MAX));
        (start_ns < gap.end_ns).then_some(QuietWindow { start_ns, ..gap })
    };
    let gaps = disturbance::gaps(&analysis.disturbances, analysis.horizon_ns);
    gaps.into_iter().filter_map(window).collect()
}

/// Returns the state in each window that can be judged, and the reason if the end of the run cannot be.
fn settle<'a>(analysis: &MembershipAnalysis<'a>) -> (Vec<SettledState<'a>>, Option<Unsettled>) {
    let last = last_disturbance(analysis);
    let last_end_ns = last.map_or(0, |last| last.end_ns);
    let mut settled: Vec<SettledState<'a>> = Vec::new();
    // Report the latest reason. "No sample" is the fallback.
    let (mut reason, mut unsampled) = (None, None);
    for window in &analysis.windows {
        match settle_window(analysis, *window) {
            Ok(found) => settled.push(found),
            Err(_) if window.start_ns < last_end_ns => {}
            Err(Some(why)) => reason = Some(why),
            Err(None) => unsampled = Some(window),
        }
    }
    let reason = reason.or_else(|| {
        unsampled.map(|window| {
            let clock = TimeFormatter::spanning([window.start_ns, window.end_ns]);
            let why = format!(
                "no sample of the views was taken in the quiet window from {} to {}",
                clock.at(window.start_ns),
                clock.at(window.end_ns)
            );
            (UnknownCause::FewSamples, why)
        })
    });
    if settled
        .iter()
        .any(|settled| settled.window.start_ns >= last_end_ns)
    {
        return (settled, None);
    }
    let why = match last {
        Some(last) if last.end_ns == u64::MAX => match last.cause {
            DisturbanceCause::Fault(id) => format!("the heal of fault {id} was never observed"),
            DisturbanceCause::Change(index) | DisturbanceCause::Procedure(index) => {
                format!("operation {index} was still under way at the end")
            }
            DisturbanceCause::Restart => "a restart never ended".to_owned(),
            DisturbanceCause::Shell => "a shell step never ended".to_owned(),
            DisturbanceCause::Forming => "the cluster was never formed".to_owned(),
        },
        _ => format!(
            "the cluster was never quiet for the settle time ({} ms) after the last join, remove or fault",
            analysis.rules.settle_ns / super::rules::MS_NS
        ),
    };
    (settled, reason.or(Some((UnknownCause::NotQuiet, why))))
}

/// The state in a window, or why it cannot be judged: `Err(None)` if the window has no sample.
fn settle_window<'a>(
    analysis: &MembershipAnalysis<'a>,
    window: QuietWindow,
) -> Result<SettledState<'a>, Option<Unsettled>> {
    let mut reason = None;
    for sample in analysis.by_sample.iter().rev() {
        let numbers = analysis.inside(sample, window);
        if numbers.is_empty() {
            continue;
        }
        match complete(analysis, window, window.start_ns, &numbers) {
            Ok(settled) => return Ok(settled),
            Err(why) => {
                reason.get_or_insert(why);
            }
        }
    }
    Err(reason)
}

/// The state in a sample, if it is complete and its readings overlap. Statuses are those at `at_ns`.
pub(super) fn complete<'a>(
    analysis: &MembershipAnalysis<'a>,
    window: QuietWindow,
    at_ns: u64,
    sample: &[usize],
) -> Result<SettledState<'a>, Unsettled> {
    let standings: Vec<StatusWithCause<'a>> = analysis
        .roster
        .ids()
        .map(|id| analysis.status_at(id, at_ns))
        .collect();
    if analysis.changes.initial.is_none() {
        return Err((
            UnknownCause::Other,
            "the initial members are unknown".to_owned(),
        ));
    }
    let readings: Vec<(usize, &MatchedView<'a>)> = sample
        .iter()
        .map(|number| (*number, &analysis.readings[*number]))
        .collect();
    let runs = |id: Id| {
        let expected_live = analysis
            .rules
            .live_nodes
            .as_ref()
            .is_none_or(|live| live.iter().any(|name| name == analysis.name(id)));
        let stopped = readings
            .iter()
            .any(|(_, reading)| analysis.node_of(reading) == Some(id) && reading.stopped());
        expected_live && !stopped
    };
    let mut live: Vec<Id> = analysis
        .roster
        .ids()
        .filter(|id| standings[*id].status == MemberStatus::In && runs(*id))
        .collect();
    if live.is_empty() {
        return Err((UnknownCause::Other, "no member was live".to_owned()));
    }
    let certain: Vec<&MatchedView<'a>> = readings
        .iter()
        .filter(|(_, reading)| {
            analysis
                .node_of(reading)
                .is_some_and(|node| live.contains(&node))
        })
        .map(|(_, reading)| *reading)
        .collect();
    let joined: Vec<Id> = analysis
        .roster
        .ids()
        .filter(|id| standings[*id].status == MemberStatus::Indeterminate && runs(*id))
        .filter(|id| certain.iter().all(|reading| reading.lists(*id)))
        .collect();
    live.extend(joined);
    let mut needed = Vec::new();
    for node in &live {
        let read = all_read(analysis, &readings, *node);
        needed.extend(read.map_err(|why| (UnknownCause::SourceUnread, why))?);
    }
    analysis.drop_raft_of_spares(&mut needed);
    let spans: Vec<(u64, u64)> = needed
        .iter()
        .map(|number| span(analysis, window, *number))
        .collect();
    let since_ns = spans.iter().map(|(start, _)| *start).max().unwrap_or(0);
    let until_ns = spans.iter().map(|(_, end)| *end).min().unwrap_or(0);
    if since_ns > until_ns {
        let why = "the readings have no moment in common: the sources were still changing, or sampled too rarely";
        return Err((UnknownCause::FewSamples, why.to_owned()));
    }
    Ok(SettledState {
        window,
        readings: needed,
        since_ns,
        until_ns,
        live,
        statuses: standings,
    })
}

/// The readings of each source on a node, or which one is missing.
fn all_read(
    analysis: &MembershipAnalysis<'_>,
    readings: &[(usize, &MatchedView<'_>)],
    node: Id,
) -> Result<Vec<usize>, String> {
    let mut found = Vec::new();
    for source in &analysis.rules.sources {
        let before = found.len();
        for (number, reading) in readings {
            if analysis.node_of(reading) != Some(node) || reading.view.source != *source {
                continue;
            }
            if let Some(why) = describe_failure(reading.view) {
                return Err(why);
            }
            found.push(*number);
        }
        if found.len() == before {
            let at = readings
                .first()
                .map_or(0, |(_, reading)| reading.view.start_ns);
            // The end of a window cuts its last sample short, which must not hide why earlier ones failed.
            if let Some(why) = failed_read(analysis, at) {
                return Err(why);
            }
            let clock = TimeFormatter::spanning([0, at]);
            return Err(format!(
                "{source} of {} was not read in the sample at {}",
                analysis.name(node),
                clock.at(at)
            ));
        }
    }
    Ok(found)
}

fn describe_failure(view: &View) -> Option<String> {
    let Reading::Unread { kind, message } = &view.reading else {
        return None;
    };
    let (source, message) = (
        view.describe_source(),
        crate::words::excerpt(message.as_bytes()),
    );
    Some(format!(
        "{source} could not be read: {}: {message}",
        kind.as_str()
    ))
}

/// The error of a running member's copy whose last reading up to that time failed.
pub(super) fn failed_read(analysis: &MembershipAnalysis<'_>, at_ns: u64) -> Option<String> {
    analysis.by_copy.iter().find_map(|copy| {
        let count =
            copy.partition_point(|number| analysis.readings[*number].view.start_ns <= at_ns);
        let last = &analysis.readings[*copy[..count].last()?];
        let why = describe_failure(last.view).filter(|_| !last.stopped())?;
        analysis
            .stayed(analysis.node_of(last)?, last.view.start_ns, at_ns)
            .then_some(why)
    })
}

/// The reading's interval, extended back over equal readings of the same copy in the window.
fn span(analysis: &MembershipAnalysis<'_>, window: QuietWindow, number: usize) -> (u64, u64) {
    let reading = &analysis.readings[number];
    let mut start_ns = reading.view.start_ns;
    let copy = &analysis.by_copy[reading.copy];
    let at = copy.partition_point(|other| *other < number);
    for before in copy[..at].iter().rev() {
        let before = &analysis.readings[*before];
        if before.view.start_ns < window.start_ns || before.members != reading.members {
            break;
        }
        start_ns = before.view.start_ns;
    }
    (start_ns, reading.view.end_ns)
}
