//! Whether a cluster is at **rest**: every source shows the expected state, and no timer can change it.
//!
//! A run stops waiting once its cluster is at rest, and the checker starts a quiet window there. Both ask this
//! module. The settle time remains the limit: a state that is not the expected one is judged only after it.
//!
//! A sample shows the **expected** state if:
//! - every member runs, and every copy on it lists exactly the members, none as pending or offline;
//! - all copies give each member the same identity and role, and a voter leads;
//! - the roles are those that the system aims at, so its next adjustment changes nothing;
//! - nothing may still be under way. A change of unknown outcome may be, unless it took effect everywhere, and
//!   so may a `shell` step. Both get the whole settle time.
//!
//! The system's timers then only copy equal lists. [`RestRule`] covers the two exceptions.

use std::collections::{BTreeMap, BTreeSet};

pub use harness_core::meta::record::RestRule;
use harness_core::{
    membership::{ChangeKind, roles},
    order::InsertAll,
    verdict::CheckInput,
    view::{MemberState, Role, Source},
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    disturbance::{self, QuietWindow},
    identity, leader,
    procedures::settings,
    quiet::complete,
    roster::Id,
    rules::MS_NS,
    spread,
    standing::MemberStatus,
};

/// How far a cluster is from rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// The state is not the expected one, or has not lasted long enough.
    NotYet,
    /// Only a sample of all copies, the costly ones too, is missing. It must start at this time or later.
    Unconfirmed { from_ns: u64 },
    /// The expected state has lasted since this time.
    Reached { since_ns: u64 },
}

/// The rest of the cluster at the end of the input's views. These need only reach back to the start of a wait.
pub fn rest(input: &CheckInput<'_>) -> Rest {
    let analysis = MembershipAnalysis::new(input);
    let gaps = disturbance::gaps(&analysis.disturbances, analysis.horizon_ns);
    let last = gaps.last().filter(|gap| gap.end_ns == analysis.horizon_ns);
    last.map_or(Rest::NotYet, |gap| at_end_of(&analysis, *gap))
}

/// Since when the cluster was at rest, if it was at the end of this interval between two disturbances.
pub(super) fn since_ns(analysis: &MembershipAnalysis<'_>, gap: QuietWindow) -> Option<u64> {
    match at_end_of(analysis, gap) {
        Rest::Reached { since_ns } => Some(since_ns),
        Rest::NotYet | Rest::Unconfirmed { .. } => None,
    }
}

fn at_end_of(analysis: &MembershipAnalysis<'_>, gap: QuietWindow) -> Rest {
    let Some(rule) = analysis.rules.rest else {
        return Rest::NotYet;
    };
    let detected_ns = gap
        .calm_ns
        .saturating_add(rule.detection_ms.saturating_mul(MS_NS));
    let (mut rest, mut confirmed) = (Rest::NotYet, false);
    // The start of the latest complete sample, and its roles.
    let mut last: Option<(u64, BTreeMap<Id, Role>)> = None;
    for sample in analysis.by_sample.iter().rev() {
        let numbers = analysis.inside(sample, gap);
        let Some(first) = numbers.first() else {
            continue;
        };
        let start_ns = analysis.readings[*first].view.start_ns;
        let Ok(state) = complete(analysis, gap, gap.calm_ns, &numbers) else {
            continue;
        };
        let Some(roles) = expected_roles(analysis, &state, start_ns) else {
            break;
        };
        let (last_ns, last_roles) = last.get_or_insert_with(|| (start_ns, roles.clone()));
        if *last_roles != roles {
            break;
        }
        confirmed |= start_ns >= detected_ns && has_all_copies(analysis, &state, &numbers);
        if *last_ns - start_ns >= rule.hold_ms.saturating_mul(MS_NS).max(1) {
            if confirmed {
                return Rest::Reached { since_ns: start_ns };
            }
            rest = Rest::Unconfirmed {
                from_ns: detected_ns,
            };
        }
    }
    rest
}

fn has_all_copies(
    analysis: &MembershipAnalysis<'_>,
    state: &SettledState<'_>,
    sample: &[usize],
) -> bool {
    let read: BTreeSet<usize> = sample
        .iter()
        .map(|number| analysis.readings[*number].copy)
        .insert_all();
    let mut copies = analysis.copies.iter().enumerate();
    copies.all(|(number, copy)| {
        let is_current = !analysis.by_copy[number].is_empty();
        let is_live = copy.node.is_some_and(|node| state.live.contains(&node));
        !(is_current && is_live) || read.contains(&number)
    })
}

/// The role of each member, if the sample that started at `at_ns` shows the expected state.
fn expected_roles(
    analysis: &MembershipAnalysis<'_>,
    state: &SettledState<'_>,
    at_ns: u64,
) -> Option<BTreeMap<Id, Role>> {
    let readings = || {
        let numbers = state.readings.iter();
        numbers.map(|number| &analysis.readings[*number])
    };
    let mut members = state.live.clone();
    members.sort_unstable();
    if may_be_under_way(analysis, state, at_ns) || readings().any(|one| one.ids() != members) {
        return None;
    }
    let mut roles = BTreeMap::new();
    for (id, entry) in readings().flat_map(|reading| reading.members.iter().flatten()) {
        let role_differs = entry
            .role
            .is_some_and(|role| *roles.entry(*id).or_insert(role) != role);
        if role_differs || entry.state == Some(MemberState::Pending) || entry.online == Some(false)
        {
            return None;
        }
    }
    let count = |wanted: Role| roles.values().filter(|role| **role == wanted).count();
    let (voters, stand_bys) = (count(Role::Voter), count(Role::StandBy));
    let is_adjusted = analysis.rules.max_voters.is_none() || {
        let settings = settings::at(analysis.input.meta, at_ns)?;
        let entries = readings().flat_map(|reading| reading.members.iter().flatten());
        let spares = entries.filter(|(_, entry)| settings.is_spare(entry));
        let spares = BTreeSet::from_iter(spares.map(|(id, _)| *id));
        let is_wanted_with = |spares: &BTreeSet<Id>| {
            let others = members.len() - spares.len();
            let max_voters = settings.max_voters.min(others);
            let max_standby = settings.max_standby.min(others - max_voters);
            let wanted = roles::wanted(members.len(), max_voters, max_standby);
            wanted.map_or(voters == 1, |wanted| wanted == (voters, stand_bys))
                && spares.iter().all(|id| roles.get(id) == Some(&Role::Spare))
        };
        let mut with_evacuated = spares.clone();
        with_evacuated.extend(super::roles::evacuated(analysis, state));
        is_wanted_with(&spares) || is_wanted_with(&with_evacuated)
    };
    let is_led = !analysis.rules.has(Source::Raft)
        || readings().any(|reading| leader::names_a_voter(analysis, reading));
    let is_final = is_adjusted && spread::is_final(analysis, state);
    (is_final && is_led && identity::mismatches(analysis, state).is_empty()).then_some(roles)
}

/// Whether a member does not run, or something that the harness started may still change the sources.
fn may_be_under_way(
    analysis: &MembershipAnalysis<'_>,
    state: &SettledState<'_>,
    at_ns: u64,
) -> bool {
    let is_recent = |end_ns: u64| at_ns < end_ns.saturating_add(analysis.rules.settle_ns);
    let mut statuses = state.statuses.iter().enumerate();
    let by_member = statuses.any(|(id, status)| match status.status {
        MemberStatus::In => !state.live.contains(&id),
        MemberStatus::Out => false,
        MemberStatus::Indeterminate => status.cause.is_some_and(|change| {
            let took_effect = state.live.contains(&id) == (change.kind == ChangeKind::Join);
            !took_effect && is_recent(change.end_ns())
        }),
    });
    by_member
        || analysis
            .shell_steps
            .iter()
            .any(|(_, end_ns)| is_recent(*end_ns))
}
