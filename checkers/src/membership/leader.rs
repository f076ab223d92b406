//! `leader-is-voter`: a leader whose committed role is not voter steps down.
//!
//! Clients cannot find a leader that has no vote: a dqlite node names the leader only while it is a voter
//! itself, so such a leader never reports that it leads. All sources agree, yet the cluster accepts no write.
//!
//! These correct states look the same for a moment:
//! - the leader has stepped down, and voters name it until their election timeout expires;
//! - leadership is being transferred, and some voters already name the new leader;
//! - the role change is in a log but not yet committed.
//!
//! It is therefore a violation only if it lasts for [half of the settle time](lasted) (several election
//! timeouts) without a disturbance, and no voter names a leader that votes. Only readings from voters count:
//! a spare receives neither log entries nor heartbeats, so its view is stale.

use std::collections::BTreeSet;

use harness_core::{
    order::InsertAll,
    view::{Role, Source},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis},
    disturbance::QuietWindow,
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    presence::describe_interval,
    roster::Id,
};
use crate::words;

const KNOWN: &str = "In libraft before 0.11.3, a leader that is demoted to stand-by or spare keeps leading, and clients cannot find it.";

/// The leader that a voter names, and its role in that voter's configuration (`None` if it is not listed).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct NamedLeader {
    raft_id: u64,
    role: Option<Role>,
}

/// The leader according to one voter at the end of a quiet window.
#[derive(Clone, Copy, Debug)]
struct LeaderReport {
    node: Id,
    leader: NamedLeader,
    /// Start of the sample since which the voter has named this leader.
    since_ns: u64,
    until_ns: u64,
}

/// `None` if the node is not a voter, names no leader, or reports no roles.
fn leader(analysis: &MembershipAnalysis<'_>, reading: &MatchedView<'_>) -> Option<NamedLeader> {
    let raft = reading.view.raft?;
    let raft_id = raft.leader.or(raft.follows).filter(|leader| *leader != 0)?;
    let node = analysis.node_of(reading)?;
    let members = reading.members.as_deref()?;
    let (_, own) = members.iter().find(|(id, _)| *id == node)?;
    let listed = members
        .iter()
        .find(|(_, member)| member.raft_id == Some(raft_id));
    let role = match listed {
        Some((_, member)) => Some(member.role?),
        None => None,
    };
    (own.role == Some(Role::Voter)).then_some(NamedLeader { raft_id, role })
}

/// Whether a voter names a leader that votes.
pub(super) fn names_a_voter(analysis: &MembershipAnalysis<'_>, reading: &MatchedView<'_>) -> bool {
    leader(analysis, reading).is_some_and(|leader| leader.role == Some(Role::Voter))
}

fn leader_report(
    analysis: &MembershipAnalysis<'_>,
    window: QuietWindow,
    copy: &[usize],
) -> Option<LeaderReport> {
    let mut readings = copy
        .iter()
        .rev()
        .map(|number| &analysis.readings[*number])
        .skip_while(|reading| reading.view.end_ns > window.end_ns);
    let last = readings.next()?;
    let now = leader(analysis, last)?;
    let node = analysis.node_of(last)?;
    if last.view.start_ns < window.start_ns
        || !analysis.stayed(node, window.calm_ns, last.view.end_ns)
    {
        return None;
    }
    let first = readings
        .take_while(|reading| leader(analysis, reading) == Some(now))
        .last()
        .unwrap_or(last);
    let sample = analysis
        .readings
        .iter()
        .filter(|reading| reading.view.sample == first.view.sample && !reading.view.is_history());
    Some(LeaderReport {
        node,
        leader: now,
        since_ns: sample.map(|reading| reading.view.start_ns).min()?,
        until_ns: last.view.end_ns,
    })
}

/// Whether the state lasted for half of the settle time without a disturbance.
fn lasted(analysis: &MembershipAnalysis<'_>, window: QuietWindow, reported: &LeaderReport) -> bool {
    let from_ns = reported.since_ns.max(window.calm_ns);
    reported.until_ns.saturating_sub(from_ns) >= analysis.rules.settle_ns / 2
}

pub(super) fn leader_is_voter(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let names_one = |reading: &MatchedView<'_>| {
        reading.view.source == Source::Raft && leader(analysis, reading).is_some()
    };
    if !analysis.readings.iter().any(names_one) {
        return InvariantJudgement::not_applicable(
            "no reading of raft names a leader and gives its role",
        );
    }
    let mut judgement = InvariantJudgement::default();
    let mut too_short = None;
    for window in &analysis.windows {
        let reported: Vec<LeaderReport> = analysis
            .by_copy
            .iter()
            .filter_map(|copy| leader_report(analysis, *window, copy))
            .collect();
        let Some(first) = reported.first() else {
            continue;
        };
        too_short = None;
        judgement.looked_at += 1;
        if reported
            .iter()
            .any(|reported| reported.leader.role == Some(Role::Voter))
        {
            continue;
        }
        let agree = reported
            .iter()
            .all(|reported| reported.leader == first.leader);
        if agree
            && reported
                .iter()
                .any(|reported| lasted(analysis, *window, reported))
        {
            judgement.add(no_vote(analysis, &reported, first.leader));
        } else {
            too_short = Some(name(analysis, first.leader));
        }
    }
    if let Some(name) = too_short {
        let why = format!(
            "{name} led without a vote at the end, but the run ended too soon to show whether it steps down"
        );
        judgement.gaps.push(("too-short", why));
    }
    if judgement.looked_at == 0 {
        let why = analysis.unsettled.clone();
        let why = why.unwrap_or_else(|| "no voter named a leader while it was quiet".to_owned());
        judgement.gaps.push(("not-quiescent", why));
    }
    judgement.valid = format!(
        "the leader had a vote, in {}",
        words::plural(judgement.looked_at, "quiet window", "quiet windows")
    );
    judgement
}

fn name(analysis: &MembershipAnalysis<'_>, leader: NamedLeader) -> String {
    let mut members = analysis
        .readings
        .iter()
        .filter(|reading| reading.view.source == Source::Raft)
        .flat_map(|reading| reading.members.iter().flatten());
    let named = members.find(|(_, member)| member.raft_id == Some(leader.raft_id));
    named.map_or_else(
        || format!("raft id {}", leader.raft_id),
        |(id, _)| analysis.name(*id).to_owned(),
    )
}

fn no_vote(
    analysis: &MembershipAnalysis<'_>,
    reported: &[LeaderReport],
    leader: NamedLeader,
) -> InvariantFinding {
    let name = name(analysis, leader);
    let voters: BTreeSet<&str> = reported
        .iter()
        .map(|one| analysis.name(one.node))
        .insert_all();
    let voters: Vec<String> = voters.into_iter().map(str::to_owned).collect();
    let since_ns = reported.iter().map(|one| one.since_ns).min().unwrap_or(0);
    let until_ns = reported.iter().map(|one| one.until_ns).max().unwrap_or(0);
    let is = match leader.role {
        Some(Role::Spare) => "a spare",
        Some(Role::StandBy) => "a stand-by",
        Some(Role::Voter) => "a voter",
        None => "a non-member",
    };
    let mut finding = InvariantFinding::new(
        "leader-without-a-vote",
        format!("{name} leads and is {is}"),
        format!("{name} leads without a vote."),
        format!(
            "Raft's configuration has {name} as {is}, but {} still named it as the leader, {}. A leader that loses its vote must step down, so that a voter can take over.",
            join_names(&voters),
            describe_interval(since_ns, until_ns)
        ),
    )
    .between(since_ns, until_ns)
    .of(&name).on(voters)
    .on([name]);
    finding.explanation = Some(KNOWN.to_owned());
    finding
}
