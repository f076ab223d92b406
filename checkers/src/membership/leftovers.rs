//! The second part of `membership-progress`: can an operator recover from an interrupted join?
//!
//! ```text
//! join (info) ──▶ retry without wiping ──▶ forced removal ──▶ wipe and join
//! ```
//!
//! Wiping a node often lets it join, which hides the obstacle. These refusals are therefore findings even if
//! a later step works:
//! - removing a member in doubt fails with **not found** while the database or a truststore lists it;
//! - the retry without wiping is **refused**, although the member is not a full member in every source.
//!
//! The state of the sources comes from the last complete sample between the member's last operation that may
//! have taken effect and the refused one. Without such a sample the verdict is unknown. Refusals during a
//! fault are ignored.

use harness_core::{
    event::ANSWERED_ERROR,
    history::Outcome,
    membership::{ChangeKind, Purpose, RETRY_UNWIPED},
    view::{MemberState, Source},
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    disturbance::QuietWindow,
    judgement::{InvariantFinding, Judgement},
    presence::sources_of,
    quiet::complete,
    roster::Id,
    standing::Change,
};
use crate::words::TimeFormatter;

/// Error kind for removing a member that the system does not know.
const NOT_FOUND: &str = "not-found";
/// Kinds of `fail` that are not refusals by the system: no request was sent, or no usable answer came.
const NOT_A_REFUSAL: [&str; 9] = [
    "killed",
    "no-member",
    "nonsense",
    "not-allowed",
    "not-begun",
    "not-ready",
    "not-sent",
    "not-wiped",
    "timeout",
];

/// Whether this is a retried join of a node that was not wiped.
pub(super) fn unwiped(change: &Change<'_>) -> bool {
    &*change.operation.f == RETRY_UNWIPED
}

fn kind<'a>(change: &Change<'a>) -> &'a str {
    let error = change.operation.error.as_ref();
    error.map_or("", |error| &error.kind)
}

fn refused(change: &Change<'_>) -> bool {
    match change.operation.outcome {
        Outcome::Ok => false,
        Outcome::Fail => !NOT_A_REFUSAL.contains(&kind(change)),
        Outcome::Info => kind(change) == ANSWERED_ERROR,
    }
}

/// The last complete sample before `change` and after the member's previous operation that did not fail.
fn state_before<'a>(
    analysis: &MembershipAnalysis<'a>,
    change: &Change<'a>,
) -> Option<SettledState<'a>> {
    let end_ns = change.operation.invoked_ns;
    let done = analysis.changes.of(change.member).filter(|other| {
        other.operation.outcome != Outcome::Fail && other.operation.invoked_ns < end_ns
    });
    let start_ns = done.map(Change::end_ns).max().unwrap_or(0);
    let window = QuietWindow { start_ns, end_ns };
    analysis.by_sample.iter().rev().find_map(|sample| {
        let inside: Vec<usize> = sample
            .iter()
            .copied()
            .filter(|number| {
                let view = analysis.readings[*number].view;
                start_ns <= view.start_ns && view.end_ns <= end_ns
            })
            .collect();
        let first = inside.first()?;
        let at_ns = analysis.readings[*first].view.start_ns;
        complete(analysis, window, at_ns, &inside).ok()
    })
}

/// Readings that list a member.
fn holding(analysis: &MembershipAnalysis<'_>, state: &SettledState<'_>, member: Id) -> Vec<usize> {
    let lists = |number: &usize| analysis.readings[*number].lists(member);
    state.readings.iter().copied().filter(lists).collect()
}

/// Whether the same source on the same node was read again before the change, and no longer listed its
/// member.
fn dropped_since(analysis: &MembershipAnalysis<'_>, reading: usize, change: &Change<'_>) -> bool {
    let earlier = analysis.readings[reading].view;
    analysis.readings.iter().any(|later| {
        let view = later.view;
        (view.source, &view.label, &view.node) == (earlier.source, &earlier.label, &earlier.node)
            && earlier.end_ns <= view.start_ns
            && view.end_ns <= change.operation.invoked_ns
            && view.members().is_some()
            && !later.lists(change.member)
    })
}

/// Whether every source lists the member, and none as pending.
fn is_full(analysis: &MembershipAnalysis<'_>, state: &SettledState<'_>, member: Id) -> bool {
    state.readings.iter().all(|number| {
        let mut entries = analysis.readings[*number].entries(member).peekable();
        entries.peek().is_some() && entries.all(|entry| entry.state != Some(MemberState::Pending))
    })
}

/// The last probe outside faults that matches `which`, with the preceding sample, if the two contradict.
fn contradicted<'b, 'a>(
    analysis: &MembershipAnalysis<'a>,
    probes: &[&'b Change<'a>],
    which: impl Fn(&Change<'a>) -> bool,
    contradicts: impl Fn(&Change<'a>, &SettledState<'a>) -> bool,
    judgement: &mut Judgement,
) -> Option<(&'b Change<'a>, SettledState<'a>)> {
    let undisturbed = |change: &&&Change<'a>| {
        let end_ns = change.end_ns().min(analysis.horizon_ns);
        let faults = analysis.faults_during(change.operation.invoked_ns, end_ns);
        faults.is_empty()
    };
    let mut tried = probes.iter().filter(|change| which(change));
    let last = tried.rfind(undisturbed)?;
    let Some(state) = state_before(analysis, last) else {
        let name = analysis.name(last.member);
        let why = format!(
            "operation {} ({} {name}) was refused, but no complete sample shows the state of {name} before it",
            last.operation.index, last.operation.f
        );
        judgement.gaps.push(("not-seen", why));
        return None;
    };
    contradicts(last, &state).then_some((last, state))
}

/// Judges the repair attempts on one member.
pub(super) fn judge(
    analysis: &MembershipAnalysis<'_>,
    member: Id,
    probes: &[&Change<'_>],
    judgement: &mut Judgement,
) {
    let in_store = |change: &Change<'_>, state: &SettledState<'_>| {
        holding(analysis, state, member).iter().any(|number| {
            let source = analysis.readings[*number].view.source;
            matches!(source, Source::Database | Source::Truststore)
                && !dropped_since(analysis, *number, change)
        })
    };
    let kept = [Source::Database, Source::Truststore];
    let removal = kept
        .iter()
        .any(|source| analysis.rules.has(*source))
        .then(|| {
            let which = |change: &Change<'_>| {
                change.is(ChangeKind::Remove, Outcome::Fail) && kind(change) == NOT_FOUND
            };
            contradicted(analysis, probes, which, in_store, judgement)
        })
        .flatten();
    let which = |change: &Change<'_>| unwiped(change) && refused(change);
    let half = |_: &Change<'_>, state: &SettledState<'_>| !is_full(analysis, state, member);
    let retry = contradicted(analysis, probes, which, half, judgement);
    let name = analysis.name(member);
    let (mut what, mut operations, mut story) = (Vec::new(), Vec::new(), String::new());
    for (words, found) in [
        ("joined again without a wipe", &retry),
        ("removed", &removal),
    ] {
        let Some((change, state)) = found else {
            continue;
        };
        let by_force = change.operation.input.get("force") == Some(&true.into());
        what.push(if by_force {
            format!("{words} by force")
        } else {
            words.to_owned()
        });
        operations.push(change.operation);
        let clock = TimeFormatter::spanning([state.until_ns, change.end_ns()]);
        let held = holding(analysis, state, member);
        let held = match held.as_slice() {
            [] => "no source".to_owned(),
            held => sources_of(analysis, held),
        };
        story.push_str(&format!(
            "At {} {name} was in {held}. {} ",
            clock.at(state.until_ns),
            analysis.describe_change(change)
        ));
    }
    if operations.is_empty() {
        return;
    }
    let first = operations.iter().map(|operation| operation.index).min();
    let worked = probes.iter().find(|change| {
        change.is(ChangeKind::Join, Outcome::Ok)
            && !unwiped(change)
            && Some(change.operation.index) > first
    });
    story.push_str(&match worked {
        Some(change) => format!(
            "Wiping the node and joining it worked. {}",
            analysis.describe_change(change)
        ),
        None => "No later attempt to join it worked.".to_owned(),
    });
    let in_doubt = |change: &&Change<'_>| {
        change.purpose == Purpose::Load && change.operation.outcome == Outcome::Info
    };
    let doubt = analysis.changes.of(member).rfind(in_doubt);
    let refusal = match what.as_slice() {
        [one] => format!("{name} cannot be {one}"),
        both => format!("{name} can be neither {}", both.join(" nor ")),
    };
    let title = match worked {
        Some(_) => format!("{refusal}; wiping it and joining it worked."),
        None => format!("{refusal}."),
    };
    judgement.add(
        InvariantFinding::new("way-out-refused", refusal, title, story)
            .about(&operations)
            .on([name.to_owned()])
            .caused_by(analysis, doubt),
    );
}
