//! `members-online`: in quiescence the product's own list shows every running member as online.
//!
//! LXD shows healthy members as offline for a few seconds when a round of heartbeats ends late. A member must
//! therefore be offline in every reading of one copy for half the settle time, up to the end of a quiet window.
//! A run that sees an offline member reads the list that long.

use super::{
    analysis::{MatchedView, MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, nodes_of},
    presence::{describe_copies, describe_interval},
    roster::Id,
};

/// Successive readings of one copy that must show a member as offline.
const OFFLINE_READINGS: usize = 4;

fn has_status(reading: &MatchedView<'_>) -> bool {
    let mut members = reading.members.iter().flatten();
    members.any(|(_, member)| member.online.is_some())
}

pub(super) fn members_online(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    if !analysis.readings.iter().any(has_status) {
        return InvariantJudgement::not_applicable("no source says whether a member is online");
    }
    let mut judgement = InvariantJudgement::at_quiescence(
        analysis,
        "every running member is shown as online",
        |settled| {
            let live = settled.live.iter();
            live.filter_map(|id| offline(analysis, settled, *id))
                .collect()
        },
    );
    let is_read = |settled: &SettledState<'_>| {
        let mut copies = analysis.by_copy.iter();
        copies.any(|copy| latest(analysis, settled, copy).any(|(_, reading)| has_status(reading)))
    };
    if analysis.unsettled.is_none() && !analysis.settled.iter().any(is_read) {
        let why = "the product's list of members was not read during quiescence";
        judgement.gaps.push(("not-read", why.to_owned()));
    }
    judgement
}

/// The readings of a copy on a live member in the quiet window, the latest first.
fn latest<'b, 'a>(
    analysis: &'b MembershipAnalysis<'a>,
    settled: &'b SettledState<'a>,
    copy: &'b [usize],
) -> impl Iterator<Item = (usize, &'b MatchedView<'a>)> {
    let readings = copy.iter().rev();
    readings
        .map(|number| (*number, &analysis.readings[*number]))
        .skip_while(|(_, reading)| reading.view.end_ns > settled.window.end_ns)
        .take_while(|(_, reading)| {
            let node = analysis.node_of(reading);
            reading.view.start_ns >= settled.window.start_ns
                && node.is_some_and(|node| settled.live.contains(&node))
        })
}

fn offline<'a>(
    analysis: &MembershipAnalysis<'a>,
    settled: &SettledState<'a>,
    id: Id,
) -> Option<InvariantFinding> {
    let is_offline =
        |reading: &MatchedView<'_>| reading.entries(id).any(|one| one.online == Some(false));
    let (mut wrong, mut since_ns, mut until_ns) = (Vec::new(), u64::MAX, 0);
    for copy in &analysis.by_copy {
        let Some((number, last)) = latest(analysis, settled, copy).next() else {
            continue;
        };
        let earlier = copy[..copy.partition_point(|other| *other <= number)].iter();
        let starts_ns: Vec<u64> = earlier
            .rev()
            .map(|number| &analysis.readings[*number])
            .take_while(|reading| is_offline(reading))
            .map(|reading| reading.view.start_ns)
            .collect();
        // Before that, a fault or a join may have been the reason.
        let calm = starts_ns.partition_point(|start_ns| *start_ns >= settled.window.calm_ns);
        if calm >= OFFLINE_READINGS
            && last.view.start_ns - starts_ns[calm - 1] >= analysis.rules.settle_ns / 2
        {
            since_ns = since_ns.min(*starts_ns.last()?);
            until_ns = until_ns.max(last.view.end_ns);
            wrong.push(number);
        }
    }
    if wrong.is_empty() {
        return None;
    }
    let name = analysis.name(id);
    Some(
        InvariantFinding::new(
            "shown-offline",
            format!("{name} shown as offline"),
            format!("{name} runs, but is shown as offline."),
            format!(
                "{name} is offline in {}, {}, although it runs and no fault is active.",
                describe_copies(analysis, &wrong),
                describe_interval(since_ns, until_ns)
            ),
        )
        .between(since_ns, until_ns)
        .on(nodes_of(analysis, &wrong))
        .of(name)
        .on([name.to_owned()]),
    )
}
