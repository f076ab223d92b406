//! Which members the sources list at quiescence: `no-ghost`, `no-lost`, `no-pending`.
//!
//! A **ghost** is listed on a live member although it was removed, never joined, or is foreign. A **lost**
//! member joined, was not removed, and is missing from a source. A member whose join or remove is
//! indeterminate is neither. Caches count too, because they had the settle time to catch up.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::view::{MemberState, Source};

use super::{
    analysis::{Analysis, Settled},
    judgement::{Finding, Judgement, listed, nodes_of},
    roster::Id,
    since::since,
    standing::Status,
};
use crate::words::Clock;

pub(super) fn no_ghost(analysis: &Analysis<'_>) -> Judgement {
    Judgement::at_quiescence(analysis, "no source lists a non-member", |settled| {
        let ghosts = analysis.roster.ids().filter(|id| {
            settled.standings[*id].status == Status::Out || analysis.roster.is_foreign(*id)
        });
        ghosts
            .filter_map(|id| misplaced(analysis, settled, id, true))
            .collect()
    })
}

pub(super) fn no_lost(analysis: &Analysis<'_>) -> Judgement {
    Judgement::at_quiescence(analysis, "every member is listed everywhere", |settled| {
        analysis
            .roster
            .ids()
            .filter(|id| settled.standings[*id].status == Status::In)
            .filter_map(|id| misplaced(analysis, settled, id, false))
            .collect()
    })
}

/// Indices of the readings that list the member if `list` is true, else of those that do not.
pub(super) fn readings_that(
    analysis: &Analysis<'_>,
    settled: &Settled<'_>,
    id: Id,
    list: bool,
) -> Vec<usize> {
    settled
        .readings
        .iter()
        .copied()
        .filter(|number| analysis.readings[*number].lists(id) == list)
        .collect()
}

/// Names sources, grouped by their nodes: `database and truststore on n1 and n2; raft (disk) on n2`.
pub(super) fn places_of<'b>(
    analysis: &Analysis<'_>,
    readings: impl IntoIterator<Item = &'b usize>,
) -> String {
    let mut nodes: BTreeMap<(Source, Option<&str>), BTreeSet<Id>> = BTreeMap::new();
    for number in readings {
        let place = &analysis.places[analysis.readings[*number].place];
        let of_kind = nodes.entry((place.source, place.label.as_deref()));
        of_kind.or_default().extend(place.node);
    }
    let mut groups: Vec<(Vec<String>, Vec<String>)> = Vec::new();
    for ((source, label), nodes) in nodes {
        let label = label.map_or_else(String::new, |label| format!(" ({label})"));
        let names: Vec<String> = nodes
            .into_iter()
            .map(|id| analysis.name(id).to_owned())
            .collect();
        let source = format!("{source}{label}");
        match groups.iter_mut().find(|(_, known)| *known == names) {
            Some((sources, _)) => sources.push(source),
            None => groups.push((vec![source], names)),
        }
    }
    let places = groups
        .iter()
        .map(|(sources, names)| format!("{} on {}", listed(sources), listed(names)));
    places.collect::<Vec<_>>().join("; ")
}

/// `since 27.06 s (last read at 63.17 s)`.
pub(super) fn lasting(since_ns: u64, until_ns: u64) -> String {
    let clock = Clock::spanning([since_ns, until_ns]);
    format!(
        "since {} (last read at {})",
        clock.at(since_ns),
        clock.at(until_ns)
    )
}

/// Sources of readings, each once: `database+raft`.
pub(super) fn sources_of(analysis: &Analysis<'_>, readings: &[usize]) -> String {
    let found = Source::ALL.into_iter().filter(|source| {
        readings
            .iter()
            .any(|number| analysis.readings[*number].view.source == *source)
    });
    found.map(Source::as_str).collect::<Vec<_>>().join("+")
}

fn misplaced(
    analysis: &Analysis<'_>,
    settled: &Settled<'_>,
    id: Id,
    ghost: bool,
) -> Option<Finding> {
    let wrong = readings_that(analysis, settled, id, ghost);
    if wrong.is_empty() {
        return None;
    }
    let name = analysis.name(id);
    let since_ns = since(analysis, settled, id);
    let places = format!(
        "{}, {}",
        places_of(analysis, &wrong),
        lasting(since_ns, settled.until_ns)
    );
    let sources = sources_of(analysis, &wrong);
    let cause = settled.standings[id].cause;
    let finding = if ghost {
        let why = if analysis.roster.is_foreign(id) {
            "matches no node of the lab"
        } else if cause.is_some() {
            "is not a member"
        } else {
            "never joined"
        };
        Finding::new(
            "ghost",
            format!("{name} still in {sources}"),
            format!("{name} is listed but is not a member."),
            format!("{name} {why}, but is in {places}."),
        )
    } else {
        Finding::new(
            "lost",
            format!("{name} missing from {sources}"),
            format!("{name} is a member but is not listed everywhere."),
            format!("{name} is a member, but is missing from {places}."),
        )
    };
    Some(
        finding
            .between(since_ns, settled.until_ns)
            .on(nodes_of(analysis, &wrong))
            .on([name.to_owned()])
            .led_by(analysis, cause.as_ref()),
    )
}

pub(super) fn no_pending(analysis: &Analysis<'_>) -> Judgement {
    if !analysis.rules.has(Source::Database) {
        return Judgement::not_applicable(
            "this system has no member database, so no member can be pending",
        );
    }
    Judgement::at_quiescence(analysis, "no member is pending", |settled| {
        analysis
            .roster
            .ids()
            .filter_map(|id| pending(analysis, settled, id))
            .collect()
    })
}

fn pending(analysis: &Analysis<'_>, settled: &Settled<'_>, id: Id) -> Option<Finding> {
    let is_pending = |number: &usize| {
        analysis.readings[*number]
            .entries(id)
            .any(|member| member.state == Some(MemberState::Pending))
    };
    let wrong: Vec<usize> = settled
        .readings
        .iter()
        .copied()
        .filter(is_pending)
        .collect();
    if wrong.is_empty() {
        return None;
    }
    let name = analysis.name(id);
    let since_ns = since(analysis, settled, id);
    let places = places_of(analysis, &wrong);
    let lasting = lasting(since_ns, settled.until_ns);
    let cause = settled.standings[id].cause;
    Some(
        Finding::new(
            "pending",
            format!("{name} pending in {}", sources_of(analysis, &wrong)),
            format!("{name} is stuck in the pending state."),
            format!(
                "{name} is listed as pending in {places}, {lasting}, although no join is in progress."
            ),
        )
        .between(since_ns, settled.until_ns)
        .on(nodes_of(analysis, &wrong))
        .on([name.to_owned()])
        .led_by(analysis, cause.as_ref()),
    )
}
