//! Which members the sources list at quiescence: `no-ghost`, `no-lost`, `no-pending`.
//!
//! A **ghost** is listed on a live member although it was removed, never joined, or is foreign. A **lost**
//! member joined, was not removed, and is missing from a source. A member whose join or remove is
//! indeterminate is neither. Caches count too, because they had the settle time to catch up.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::view::{MemberState, Source};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, join_names, nodes_of},
    roster::Id,
    shell::{self, ShellEffect},
    since::since,
    standing::MemberStatus,
};
use crate::words::TimeFormatter;

pub(super) fn no_ghost(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let judgement =
        InvariantJudgement::at_quiescence(analysis, "no source lists a non-member", |settled| {
            let ghosts = analysis.roster.ids().filter(|id| {
                settled.statuses[*id].status == MemberStatus::Out || analysis.roster.is_foreign(*id)
            });
            ghosts
                .filter_map(|id| ghost_or_lost(analysis, settled, id, true))
                .collect()
        });
    shell::add_gaps(analysis, judgement, |change| {
        change.effect == ShellEffect::Joined
    })
}

pub(super) fn no_lost(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let judgement = InvariantJudgement::at_quiescence(
        analysis,
        "every member is listed everywhere",
        |settled| {
            analysis
                .roster
                .ids()
                .filter(|id| settled.statuses[*id].status == MemberStatus::In)
                .filter_map(|id| ghost_or_lost(analysis, settled, id, false))
                .collect()
        },
    );
    shell::add_gaps(analysis, judgement, |change| {
        change.effect == ShellEffect::Removed
    })
}

/// Indices of the readings that list the member if `list` is true, else of those that do not.
pub(super) fn readings_that(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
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
pub(super) fn describe_copies<'b>(
    analysis: &MembershipAnalysis<'_>,
    readings: impl IntoIterator<Item = &'b usize>,
) -> String {
    let mut nodes: BTreeMap<(Source, Option<&str>), BTreeSet<Id>> = BTreeMap::new();
    for number in readings {
        let copy = &analysis.copies[analysis.readings[*number].copy];
        let of_kind = nodes.entry((copy.source, copy.label.as_deref()));
        of_kind.or_default().extend(copy.node);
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
    let copies = groups
        .iter()
        .map(|(sources, names)| format!("{} on {}", join_names(sources), join_names(names)));
    copies.collect::<Vec<_>>().join("; ")
}

/// `since 27.06 s (last read at 63.17 s)`.
pub(super) fn describe_interval(since_ns: u64, until_ns: u64) -> String {
    let clock = TimeFormatter::spanning([since_ns, until_ns]);
    format!(
        "since {} (last read at {})",
        clock.at(since_ns),
        clock.at(until_ns)
    )
}

/// Sources of readings, each once: `database+raft`.
pub(super) fn sources_of(analysis: &MembershipAnalysis<'_>, readings: &[usize]) -> String {
    let found = Source::ALL.into_iter().filter(|source| {
        readings
            .iter()
            .any(|number| analysis.readings[*number].view.source == *source)
    });
    found.map(Source::as_str).collect::<Vec<_>>().join("+")
}

fn ghost_or_lost(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    id: Id,
    ghost: bool,
) -> Option<InvariantFinding> {
    let wrong = readings_that(analysis, settled, id, ghost);
    if wrong.is_empty() {
        return None;
    }
    let name = analysis.name(id);
    let since_ns = since(analysis, settled, id);
    let copies = format!(
        "{}, {}",
        describe_copies(analysis, &wrong),
        describe_interval(since_ns, settled.until_ns)
    );
    let sources = sources_of(analysis, &wrong);
    let cause = settled.statuses[id].cause;
    let finding = if ghost {
        let why = if analysis.roster.is_foreign(id) {
            "matches no node of the lab"
        } else if cause.is_some() {
            "is not a member"
        } else {
            "never joined"
        };
        InvariantFinding::new(
            "ghost",
            format!("{name} still in {sources}"),
            format!("{name} is listed but is not a member."),
            format!("{name} {why}, but is in {copies}."),
        )
    } else {
        InvariantFinding::new(
            "lost",
            format!("{name} missing from {sources}"),
            format!("{name} is a member but is not listed everywhere."),
            format!("{name} is a member, but is missing from {copies}."),
        )
    };
    Some(
        finding
            .between(since_ns, settled.until_ns)
            .on(nodes_of(analysis, &wrong))
            .listing(analysis, id, &wrong)
            .caused_by(analysis, cause.as_ref()),
    )
}

pub(super) fn no_pending(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    if !analysis.rules.has(Source::Database) {
        return InvariantJudgement::not_applicable(
            "this system has no member database, so no member can be pending",
        );
    }
    InvariantJudgement::at_quiescence(analysis, "no member is pending", |settled| {
        analysis
            .roster
            .ids()
            .filter_map(|id| pending(analysis, settled, id))
            .collect()
    })
}

fn pending(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    id: Id,
) -> Option<InvariantFinding> {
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
    let copies = describe_copies(analysis, &wrong);
    let lasting = describe_interval(since_ns, settled.until_ns);
    let cause = settled.statuses[id].cause;
    Some(
        InvariantFinding::new(
            "pending",
            format!("{name} pending in {}", sources_of(analysis, &wrong)),
            format!("{name} is stuck in the pending state."),
            format!(
                "{name} is listed as pending in {copies}, {lasting}, although no join is in progress."
            ),
        )
        .between(since_ns, settled.until_ns)
        .on(nodes_of(analysis, &wrong))
        .listing(analysis, id, &wrong)
        .caused_by(analysis, cause.as_ref()),
    )
}
