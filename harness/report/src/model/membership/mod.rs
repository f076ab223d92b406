//! Membership over time and at the end, from views and from joins and removes.
//!
//! Rules:
//! - A failed read is shown as unread, never as absent.
//! - Only live nodes (running and certainly members) are compared.
//! - Statuses and start times come from [`harness_core::membership`], as in the checkers, so that page and
//!   witnesses give the same times.
//! - This module judges nothing. It links the checker's witnesses from the lanes of their members.

pub mod cell;
pub mod lanes;
pub mod leader;
pub mod matrix;
pub mod repairs;
pub mod roster;
pub mod standing;
pub mod statements;
pub mod words;

use std::collections::BTreeMap;

use harness_core::{
    membership::{
        observations::Observations,
        roster::Roster as Who,
        standing::Changes,
        stripes::{Stripes, stripes},
    },
    meta::{Meta, record::MembershipSettings},
    operation::OperationKinds,
    order::{InsertAll, OrderBy},
};

use super::{ReportInput, axis::Axis, check::CheckView, fault::FaultTable, witness::WitnessView};
use crate::{
    number,
    text::{self, Anchors},
};
use lanes::{LaneStripe, MemberLane, ValueInterval};
use leader::TermLeaders;
use matrix::Matrix;
use repairs::FinalRepairs;
use roster::{Id, MemberNames};
use standing::{ChangeView, StatusView};

/// Default settle time; must equal the checker's default.
pub const SETTLE_MS: u64 = 30_000;
/// Lanes, at most.
pub const LANE_LIMIT: usize = 40;

/// The membership part of a report. Only runs with views have one.
#[derive(Clone, Debug)]
pub struct MembershipView {
    pub roster: MemberNames,
    /// One lane per member, nodes of the lab first.
    pub lanes: Vec<MemberLane>,
    /// Members without a lane, because there are too many.
    pub lanes_left_out: usize,
    /// Leader and term over time.
    pub leaders: Vec<ValueInterval<TermLeaders>>,
    /// Joins and removes.
    pub changes: Vec<ChangeView>,
    /// Upgrades, recoveries and the like.
    pub procedures: Vec<ChangeView>,
    /// The final state; where the harness repaired something, the state before that.
    pub matrix: Matrix,
    /// The harness's repairs and the state after them.
    pub repairs: Option<FinalRepairs>,
    /// Number of readings.
    pub readings: u64,
    /// By id.
    standings: Vec<StatusView>,
}

impl MembershipView {
    pub(super) fn new(
        input: &ReportInput<'_>,
        axis: &Axis,
        faults: &FaultTable,
        checks: &[CheckView],
        anchors: &mut Anchors,
    ) -> Option<Self> {
        if input.views.is_empty() {
            return None;
        }
        let operations = &input.history.operations;
        let first = first_members(input.meta);
        let mut identities = Who::of_run(
            input.meta,
            first.as_deref().unwrap_or_default(),
            operations,
            input.views,
        );
        let proven = Changes::new(operations, first.as_deref(), &identities, input.views);
        let observations = Observations::new(input.views, u64::MAX, &mut identities, &proven);
        let roster = MemberNames::new(&identities);
        let changes = standing::changes(input, &identities);
        let procedures = standing::procedures(input, &identities);
        let standings: Vec<_> = identities
            .ids()
            .map(|id| StatusView::of(id, &identities, &proven, u64::MAX))
            .collect();
        let mut members: Vec<Id> = identities
            .ids()
            .filter(|id| {
                changes.iter().any(|change| change.member == *id)
                    || standings[*id] == StatusView::Member
                    || observations.readings.iter().any(|reading| {
                        // Every node knows itself.
                        observations.copies[reading.copy].node != Some(*id)
                            && reading.contents.lists(*id) == Some(true)
                    })
            })
            .collect();
        let about = witness_subjects(input, checks, &roster, &changes);
        members.order_by_key(|id| !about.iter().any(|(_, subject)| subject == id));
        let lanes_left_out = members.len().saturating_sub(LANE_LIMIT);
        members.truncate(LANE_LIMIT);
        let until_ns = observations.until_ns.min(axis.end_ns);
        let mut drawn = stripes(&observations, &identities, &proven, &members, until_ns);
        let lanes: Vec<MemberLane> = members
            .iter()
            .map(|id| {
                let Stripes { sources, roles } = drawn.remove(id).unwrap_or_default();
                let person = &roster.members[*id];
                let all = changes.iter().chain(&procedures);
                let mut own = Vec::from_iter(all.filter(|it| it.member == *id).cloned());
                own.order_by_key(|change| change.position);
                let targets_node = |index: &usize| {
                    let nodes = &faults.rows[*index].nodes;
                    nodes.contains(&person.name)
                };
                let first = proven
                    .certain_transitions(*id)
                    .first()
                    .is_some_and(|(_, first)| *first);
                let (from_ns, to_ns) = expected_running(*id, first, &standings[*id], &changes);
                let stopped = observations.stopped(*id, until_ns).into_iter();
                MemberLane {
                    anchor: anchors.claim(&format!("lane-{}", text::slug(&person.name))),
                    member: *id,
                    name: person.name.clone(),
                    stripes: sources.into_iter().map(LaneStripe::new).collect(),
                    roles: lanes::shortened(roles).0,
                    stopped: stopped
                        .map(|(from, to)| (from.max(from_ns), to.min(to_ns)))
                        .filter(|(from, to)| from < to)
                        .collect(),
                    changes: lanes::levels(own),
                    faults: (0..faults.rows.len()).filter(targets_node).collect(),
                    witnesses: about
                        .iter()
                        .filter(|(_, subject)| **subject == *id)
                        .map(|(number, _)| *number)
                        .collect(),
                }
            })
            .collect();
        let anchors_of: BTreeMap<Id, String> = lanes
            .iter()
            .map(|lane| (lane.member, lane.anchor.clone()))
            .insert_all();
        let matrix_at = |at_ns: u64, observations: &Observations<'_>| {
            matrix::matrix(
                observations,
                &matrix::MatrixInput {
                    at_ns,
                    roster: &roster,
                    identities: &identities,
                    proven: &proven,
                    changes: &changes,
                    lanes: &anchors_of,
                    settle_ns: settle_ns(input),
                },
            )
        };
        let at_end = matrix_at(u64::MAX, &observations);
        let (matrix, repairs) = match repairs::repairs_start_ns(&changes) {
            None => (at_end, None),
            Some(began_ns) => {
                let before_ns = began_ns.saturating_sub(1);
                let mut identities = identities.clone();
                let before = Observations::new(input.views, before_ns, &mut identities, &proven);
                let before = matrix_at(before_ns, &before);
                let repairs = FinalRepairs::new(&roster, &changes, &before, at_end);
                (before, Some(repairs))
            }
        };
        Some(Self {
            leaders: leader::leaders_over_time(
                &observations,
                &roster,
                operations,
                &OperationKinds::of(input.meta),
                until_ns,
            ),
            matrix,
            repairs,
            readings: input.views.len() as u64,
            lanes,
            lanes_left_out,
            changes,
            procedures,
            standings,
            roster,
        })
    }

    /// The member that a witness is about.
    pub fn subject(&self, witness: &WitnessView) -> Option<Id> {
        let is_about = |lane: &&MemberLane| lane.witnesses.contains(&witness.number);
        Some(self.lanes.iter().find(is_about)?.member)
    }

    /// The lane of a member.
    pub fn lane(&self, member: Id) -> Option<&MemberLane> {
        self.lanes.iter().find(|lane| lane.member == member)
    }

    /// The members at the end, according to the operations.
    pub fn members(&self) -> impl Iterator<Item = &str> {
        let people = self.roster.members.iter().zip(&self.standings);
        people
            .filter(|(_, standing)| **standing == StatusView::Member)
            .map(|(person, _)| person.name.as_str())
    }
}

/// The initial members, if the run recorded them.
pub(super) fn first_members(meta: &Meta) -> Option<Vec<String>> {
    MembershipSettings::of(meta).initial_members
}

/// The interval in which a node should be running: not before its first join or after its removal.
fn expected_running(
    id: Id,
    was_first: bool,
    standing: &StatusView,
    changes: &[ChangeView],
) -> (u64, u64) {
    let own = || changes.iter().filter(|change| change.member == id);
    let from_ns = match was_first {
        true => 0,
        false => own()
            .map(|change| change.start_ns)
            .min()
            .unwrap_or(u64::MAX),
    };
    let to_ns = match standing {
        StatusView::Removed(index) => own()
            .find(|change| change.index == *index)
            .and_then(|change| change.end_ns)
            .unwrap_or(u64::MAX),
        _ => u64::MAX,
    };
    (from_ns, to_ns)
}

/// The settle time that the checker used.
fn settle_ns(input: &ReportInput<'_>) -> u64 {
    MembershipSettings::of(input.meta)
        .settle_ms
        .unwrap_or(SETTLE_MS)
        .saturating_mul(number::NS_PER_MS)
}

/// Maps the number of each membership witness to its member.
fn witness_subjects(
    input: &ReportInput<'_>,
    checks: &[CheckView],
    roster: &MemberNames,
    changes: &[ChangeView],
) -> BTreeMap<usize, Id> {
    let mut subjects = BTreeMap::new();
    for check in checks.iter().filter(|check| check.invariant.is_some()) {
        let stored = check
            .result(input)
            .map(|result| result.witnesses_with_facts(input.meta));
        for (witness, (_, facts)) in check.witnesses.iter().zip(stored.unwrap_or_default()) {
            let named = facts.member.and_then(|name| roster.named_in(&name));
            let member = named.or_else(|| changed_member(witness, changes));
            subjects.extend(Some(witness.number).zip(member));
        }
    }
    subjects
}

/// The member that all joins and removes of the witness share.
fn changed_member(witness: &WitnessView, changes: &[ChangeView]) -> Option<Id> {
    let own = witness.operations.iter().filter(|shown| !shown.neighbour);
    let mut own = own.filter_map(|shown| changes.iter().find(|change| change.index == shown.index));
    let first = own.next()?.member;
    own.all(|change| change.member == first).then_some(first)
}
