//! Roles at quiescence: `role-agreement`, `voter-target`.
//!
//! Roles are judged in every source that has them. The number of voters is managed by go-dqlite, not raft: it
//! promotes members until there are `max_voters`. It cannot promote a node that is down, so the target is
//! judged only while all members are live, on every live node's view of raft. The target is what the product
//! is set to at that time: see [`settings`]. An evacuated member need not vote.
//!
//! go-dqlite adjusts roles periodically, up to a whole period after the last disturbance, and each node
//! copies them at its next refresh. A cache may therefore keep the old role for one settle time after raft
//! changed it, even at quiescence.

use std::collections::BTreeMap;

use harness_core::{
    membership::stripes::CombinedRole,
    view::{MemberState, Role, Source},
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, join_names, nodes_of},
    presence::describe_interval,
    procedures::settings::{self, RoleSettings},
    roster::Id,
    standing::MemberStatus,
};
use crate::words::TimeFormatter;

pub(super) fn role_agreement(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let roles_given = analysis
        .readings
        .iter()
        .flat_map(|reading| reading.members.iter().flatten())
        .any(|(_, member)| member.role.is_some());
    if !roles_given && analysis.unsettled.is_none() {
        return InvariantJudgement::not_applicable("no source gives roles");
    }
    InvariantJudgement::at_quiescence(
        analysis,
        "every source gives every member the same role",
        |settled| {
            analysis
                .roster
                .ids()
                .filter_map(|id| different_roles(analysis, settled, id))
                .collect()
        },
    )
}

fn different_roles(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    id: Id,
) -> Option<InvariantFinding> {
    let mut by_role: BTreeMap<Role, Vec<usize>> = BTreeMap::new();
    let changed_ns = role_changed_ns(analysis, settled, id);
    for number in &settled.readings {
        let view = analysis.readings[*number].view;
        let may_lag = view.source == Source::Cache
            && changed_ns.is_some_and(|changed_ns| {
                view.start_ns < changed_ns.saturating_add(analysis.rules.settle_ns)
            });
        if may_lag {
            continue;
        }
        for role in analysis.readings[*number]
            .entries(id)
            .filter_map(|member| member.role)
        {
            by_role.entry(role).or_default().push(*number);
        }
    }
    if by_role.len() < 2 {
        return None;
    }
    let name = analysis.name(id);
    let variants: Vec<String> = by_role
        .iter()
        .map(|(role, numbers)| {
            let copies: Vec<String> = numbers
                .iter()
                .map(|number| analysis.copy_name(analysis.readings[*number].copy))
                .collect();
            format!("{} in {}", role.as_str(), join_names(&copies))
        })
        .collect();
    let roles: Vec<&str> = by_role.keys().map(|role| role.as_str()).collect();
    let drawn = analysis
        .stripes(id)
        .and_then(|stripes| stripes.role_at(settled.until_ns))
        .filter(|stretch| stretch.value == CombinedRole::Differ);
    let since_ns = drawn.map_or(settled.since_ns, |stretch| stretch.from_ns);
    Some(
        InvariantFinding::new(
            "roles-differ",
            format!("{name} is {}", roles.join(" and ")),
            format!("{name} has two roles."),
            format!(
                "{name} is {}, {}.",
                variants.join(", but "),
                describe_interval(since_ns, settled.until_ns)
            ),
        )
        .between(since_ns, settled.until_ns)
        .of(name)
        .on(by_role
            .values()
            .flat_map(|numbers| nodes_of(analysis, numbers)))
        .on([name.to_owned()])
        .caused_by(analysis, settled.statuses[id].cause.as_ref()),
    )
}

/// The latest time at which raft may have changed the member to its current role. `None` if the live members
/// never reported another role, or disagree.
fn role_changed_ns(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    id: Id,
) -> Option<u64> {
    let of_raft = |number: &&usize| analysis.readings[**number].view.source == Source::Raft;
    let raft: Vec<usize> = settled.readings.iter().filter(of_raft).copied().collect();
    let role = |number: usize| {
        analysis.readings[number]
            .entries(id)
            .find_map(|one| one.role)
    };
    let now = role(*raft.first()?)?;
    if raft.iter().any(|number| role(*number) != Some(now)) {
        return None;
    }
    let copies: Vec<usize> = raft
        .iter()
        .map(|number| analysis.readings[*number].copy)
        .collect();
    // The end of each raft reading, and whether it shows the current role.
    let raft_readings: Vec<(u64, bool)> = (0..analysis.readings.len())
        .filter(|number| copies.contains(&analysis.readings[*number].copy))
        .filter_map(|number| {
            let end_ns = analysis.readings[number].view.end_ns;
            (end_ns <= settled.until_ns).then_some((end_ns, role(number)? == now))
        })
        .collect();
    let old = raft_readings.iter().filter(|(_, is_now)| !is_now);
    let last_old_ns = old.map(|(end_ns, _)| *end_ns).max()?;
    let new = raft_readings.iter().map(|(end_ns, _)| *end_ns);
    new.filter(|end_ns| *end_ns > last_old_ns).min()
}

pub(super) fn voter_target(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    if analysis.rules.max_voters.is_none() {
        return InvariantJudgement::not_applicable(
            "the target number of voters is not configured (max_voters in meta.json)",
        );
    }
    if !analysis.rules.has(Source::Raft) {
        return InvariantJudgement::not_applicable("this system has no raft");
    }
    let mut down: Vec<String> = Vec::new();
    let (mut judged, mut is_unread) = (0, false);
    let mut judgement = InvariantJudgement::at_quiescence(
        analysis,
        "the number of voters matches the target",
        |settled| {
            let missing: Vec<&str> = analysis
                .roster
                .ids()
                .filter(|id| {
                    settled.statuses[*id].status == MemberStatus::In && !settled.live.contains(id)
                })
                .map(|id| analysis.name(id))
                .collect();
            if !missing.is_empty() {
                down.extend(missing.into_iter().map(str::to_owned));
                return Vec::new();
            }
            let Some(settings) = settings::at(analysis.input.meta, settled.until_ns) else {
                is_unread = true;
                return Vec::new();
            };
            judged += 1;
            wrong_count(analysis, settled, &settings)
        },
    );
    if is_unread {
        let why = "the product's settings could not be read after a shell step, which may have changed them";
        judgement.gaps.push(("not-read", why.to_owned()));
    }
    if judged == 0 && judgement.gaps.is_empty() {
        down.sort_unstable();
        down.dedup();
        return InvariantJudgement::not_applicable(format!(
            "{} did not run, and a stopped node cannot be promoted",
            join_names(&down)
        ));
    }
    judgement.looked_at = judged;
    judgement
}

/// The members that a source lists as evacuated. A product may take their roles, and give them to other members.
pub(super) fn evacuated(analysis: &MembershipAnalysis<'_>, state: &SettledState<'_>) -> Vec<Id> {
    let readings = state
        .readings
        .iter()
        .map(|number| &analysis.readings[*number]);
    readings
        .flat_map(|reading| reading.members.iter().flatten())
        .filter(|(_, member)| member.state == Some(MemberState::Evacuated))
        .map(|(id, _)| *id)
        .collect()
}

fn wrong_count(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    settings: &RoleSettings,
) -> Vec<InvariantFinding> {
    let evacuated = evacuated(analysis, settled);
    let mut findings = Vec::new();
    for number in &settled.readings {
        let reading = &analysis.readings[*number];
        let members = reading.members.as_deref().unwrap_or_default();
        if reading.view.source != Source::Raft
            || members.iter().all(|(_, member)| member.role.is_none())
        {
            continue;
        }
        let voters: Vec<String> = members
            .iter()
            .filter(|(_, member)| member.role == Some(Role::Voter))
            .map(|(id, _)| analysis.name(*id).to_owned())
            .collect();
        let spares = Vec::from_iter(
            members
                .iter()
                .filter(|(_, member)| settings.is_spare(member)),
        );
        if let Some((id, _)) = spares
            .iter()
            .find(|(_, member)| member.role == Some(Role::Voter))
        {
            let name = analysis.name(*id);
            let finding = InvariantFinding::new(
                "voter-count",
                format!("{name} votes against its settings"),
                format!("{name} is still a voter."),
                format!(
                    "{name} is set to be a spare, but is a voter in {}, {}.",
                    reading.view.describe_source(),
                    describe_interval(settled.since_ns, settled.until_ns)
                ),
            );
            findings.push(
                finding
                    .of(name)
                    .between(settled.since_ns, settled.until_ns)
                    .on([name.to_owned()]),
            );
            continue;
        }
        let mut target = settings.max_voters;
        let fewest = if members.len() >= target {
            target = target.min(members.len() - spares.len());
            let eligible = members
                .iter()
                .filter(|(id, member)| !settings.is_spare(member) && !evacuated.contains(id));
            target.min(eligible.count())
        } else {
            1
        };
        let wanted = match fewest == target {
            true => target.to_string(),
            false => format!("{fewest} to {target}"),
        };
        if (fewest..=target).contains(&voters.len()) {
            continue;
        }
        let clock = TimeFormatter::spanning([settled.since_ns, settled.until_ns]);
        findings.push(
            InvariantFinding::new(
                "voter-count",
                format!("{} voters of {} members instead of {wanted}", voters.len(), members.len()),
                "The number of voters is wrong.".to_owned(),
                format!(
                    "{} has {} members and the voters {}, from {} to {}; {} members should have {wanted} voters.",
                    reading.view.describe_source(),
                    members.len(),
                    join_names(&voters),
                    clock.at(settled.since_ns),
                    clock.at(settled.until_ns),
                    members.len(),
                ),
            )
            .between(settled.since_ns, settled.until_ns)
            .on(nodes_of(analysis, &[*number])),
        );
    }
    findings
}
