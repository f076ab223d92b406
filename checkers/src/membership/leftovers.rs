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
//!
//! A repair of unknown outcome may have worked, with some sources still to follow. A refusal after it is judged
//! only once the settle time has passed, unless the repair was a join that changed no source.

use harness_core::{
    history::Outcome,
    membership::{
        ChangeKind, Purpose, RETRY_UNWIPED,
        refusal::{Refusal, is_refused},
    },
    view::{MemberState, Source},
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    disturbance::QuietWindow,
    judgement::{InvariantFinding, InvariantJudgement},
    presence::sources_of,
    quiet::complete,
    roster::Id,
    standing::Change,
};
use crate::words::TimeFormatter;

/// Whether this is a retried join of a node that was not wiped.
pub(super) fn unwiped(change: &Change<'_>) -> bool {
    &*change.operation.f == RETRY_UNWIPED
}

/// The member's last operation before `change` that may have taken effect.
fn previous<'b, 'a>(
    analysis: &'b MembershipAnalysis<'a>,
    change: &Change<'a>,
) -> Option<&'b Change<'a>> {
    let done = analysis.changes.of(change.member).filter(|other| {
        other.operation.outcome != Outcome::Fail
            && other.operation.invoked_ns < change.operation.invoked_ns
    });
    done.max_by_key(|other| other.end_ns())
}

/// The last complete sample in an interval.
fn last_state<'a>(
    analysis: &MembershipAnalysis<'a>,
    start_ns: u64,
    end_ns: u64,
) -> Option<SettledState<'a>> {
    let window = QuietWindow::whole(start_ns, end_ns);
    analysis.by_sample.iter().rev().find_map(|sample| {
        let inside = analysis.inside(sample, window);
        let at_ns = analysis.readings[*inside.first()?].view.start_ns;
        complete(analysis, window, at_ns, &inside).ok()
    })
}

/// The last complete sample before `change` and after the member's previous operation that did not fail.
fn state_before<'a>(
    analysis: &MembershipAnalysis<'a>,
    change: &Change<'a>,
) -> Option<SettledState<'a>> {
    let start_ns = previous(analysis, change).map_or(0, Change::end_ns);
    last_state(analysis, start_ns, change.operation.invoked_ns)
}

fn has_settled(
    analysis: &MembershipAnalysis<'_>,
    repair: &Change<'_>,
    state: &SettledState<'_>,
) -> bool {
    repair.end_ns().saturating_add(analysis.rules.settle_ns) <= state.until_ns
}

/// Whether the member was in no source after this removal and before it joined again. `None` if it was still
/// listed before the settle time had passed, or the sources were not read.
pub(super) fn is_gone_after<'a>(
    analysis: &MembershipAnalysis<'a>,
    removal: &Change<'a>,
) -> Option<bool> {
    let mut joins = analysis.changes.of(removal.member).filter(|join| {
        join.kind == ChangeKind::Join
            && join.operation.outcome != Outcome::Fail
            && join.operation.index > removal.operation.index
    });
    let end_ns = joins
        .next()
        .map_or(u64::MAX, |join| join.operation.invoked_ns);
    let state = last_state(analysis, removal.end_ns(), end_ns)?;
    let is_gone = holding(analysis, &state, removal.member).is_empty();
    (is_gone || has_settled(analysis, removal, &state)).then_some(is_gone)
}

/// The gap for a repair whose effect the sources had no time to show.
pub(super) fn too_soon(
    analysis: &MembershipAnalysis<'_>,
    repair: &Change<'_>,
) -> (&'static str, String) {
    let why = format!(
        "a repair of {} may have worked, but the sources had not settled when the next one was tried. {}",
        analysis.name(repair.member),
        analysis.describe_change(repair)
    );
    ("repair-not-settled", why)
}

/// The repair of unknown outcome that directly precedes `change`.
fn unknown_repair<'b, 'a>(
    analysis: &'b MembershipAnalysis<'a>,
    change: &Change<'a>,
) -> Option<&'b Change<'a>> {
    previous(analysis, change).filter(|repair| {
        repair.purpose != Purpose::Load && repair.operation.outcome == Outcome::Info
    })
}

/// Whether `state`, which follows the repair, may still change because of it.
fn may_still_act<'a>(
    analysis: &MembershipAnalysis<'a>,
    repair: &Change<'a>,
    state: &SettledState<'a>,
) -> bool {
    let listed_in = |state: &SettledState<'_>| {
        let mut held = holding(analysis, state, repair.member);
        held.retain(|number| analysis.readings[*number].view.source != Source::Cache);
        sources_of(analysis, &held)
    };
    let changed_nothing = repair.kind == ChangeKind::Join
        && state_before(analysis, repair)
            .is_some_and(|before| listed_in(&before) == listed_in(state));
    !(changed_nothing || has_settled(analysis, repair, state))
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
    judgement: &mut InvariantJudgement,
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
    if !contradicts(last, &state) {
        return None;
    }
    if let Some(repair) = unknown_repair(analysis, last)
        && may_still_act(analysis, repair, &state)
    {
        judgement.gaps.push(too_soon(analysis, repair));
        return None;
    }
    Some((last, state))
}

/// Judges the repair attempts on one member.
pub(super) fn judge<'a>(
    analysis: &MembershipAnalysis<'a>,
    member: Id,
    probes: &[&Change<'a>],
    judgement: &mut InvariantJudgement,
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
                change.is(ChangeKind::Remove, Outcome::Fail)
                    && Refusal::of(change.operation.error.as_deref()) == Some(Refusal::NotFound)
            };
            contradicted(analysis, probes, which, in_store, judgement)
        })
        .flatten();
    let which = |change: &Change<'_>| unwiped(change) && is_refused(change.operation);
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
    // A removal of unknown outcome may be what let a later join work, or what left the state above.
    for removal in probes
        .iter()
        .filter(|change| change.is(ChangeKind::Remove, Outcome::Info))
    {
        story.push_str(&format!(
            "A removal may have taken effect. {} ",
            analysis.describe_change(removal)
        ));
        operations.push(removal.operation);
    }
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
            .of(name)
            .on([name.to_owned()])
            .caused_by(analysis, doubt),
    );
}
