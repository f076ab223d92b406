//! Generates procedures between the load's joins and removes, and finishes them after the heal.
//!
//! Contract:
//! - a procedure begins only while no change is in flight and no node is in doubt, and nothing else changes
//!   until its [`Agenda`] is empty;
//! - the procedure that was begun least often is next, so each comes early.

use std::{collections::BTreeSet, time::Duration};

use harness_checkers::membership::procedures::TRIES;
use harness_core::{
    event::{Event, EventType},
    generator::{Context, Generator, Next, Op, OpSpec},
    history::Outcome,
    length,
    membership::{
        JOIN,
        procedure::{Agenda, ProcedureValue},
    },
    order::OrderBy,
    seed::Stream,
};
use rand::seq::IndexedRandom;

use super::{
    AllowedChange, MembershipParameters, NodeAssignment,
    changes::{ChangeGenerator, PAUSE},
};
use crate::{
    procedures::{PlanningInput, ProcedureDescriptor},
    workload::Load,
};

/// Data is written for this long before the first procedure.
const FIRST_AFTER: Duration = Duration::from_secs(3);
/// Mean intervals of changes between two procedures.
const CHANGES_BETWEEN: u32 = 3;
/// After the heal, a step is given up after so many failures in a row.
const FINAL_TRIES: usize = TRIES + 1;

/// Works an agenda off, one operation at a time, with a growing pause after each failure.
pub struct Finisher {
    agenda: Agenda,
    in_flight: Option<Op>,
    failures: usize,
    not_before_ns: u64,
}

impl Finisher {
    pub fn new(agenda: Agenda) -> Self {
        Self {
            agenda,
            in_flight: None,
            failures: 0,
            not_before_ns: 0,
        }
    }

    /// `None` if nothing is left.
    fn next(&self, context: &Context<'_>) -> Option<Next> {
        if self.in_flight.is_some() {
            return Some(Next::Pending { until_ns: None });
        }
        let (f, value) = self.agenda.next()?;
        Some(match context.time_ns < self.not_before_ns {
            true => Next::Pending {
                until_ns: Some(self.not_before_ns),
            },
            false => OpSpec::new(f, value).now(context),
        })
    }

    /// Returns the operation that the event ends, if it is the one in flight.
    fn ended(&mut self, thread: usize, event: &Event) -> Option<Op> {
        let outcome = match event.event_type {
            EventType::Invoke => return None,
            EventType::Ok => Outcome::Ok,
            EventType::Fail => Outcome::Fail,
            EventType::Info => Outcome::Info,
        };
        let op = self.in_flight.take_if(|op| op.thread == thread)?;
        self.agenda
            .record(&op.f, &op.value, outcome, event.error.as_ref());
        // The removal before another try of a join is no progress.
        let is_progress = outcome == Outcome::Ok && self.agenda.lost().next().is_none();
        self.failures = if is_progress {
            0
        } else {
            self.failures + usize::from(outcome != Outcome::Ok)
        };
        let pauses = if outcome == Outcome::Ok {
            0
        } else {
            self.failures.min(TRIES)
        };
        self.not_before_ns = event
            .time_ns
            .saturating_add(length::ns(PAUSE) * pauses as u64);
        Some(op)
    }
}

impl Generator for Finisher {
    fn peek(&self, context: &Context<'_>) -> Next {
        let next = self.next(context).filter(|_| self.failures < FINAL_TRIES);
        next.unwrap_or(Next::Done)
    }

    fn commit(&mut self, _context: &Context<'_>, op: &Op) {
        self.in_flight = Some(op.clone());
    }

    fn update(&mut self, _context: &Context<'_>, thread: usize, event: &Event) {
        self.ended(thread, event);
    }
}

pub struct WithProcedures {
    changes: ChangeGenerator,
    finisher: Finisher,
    parameters: MembershipParameters,
    nodes: Vec<String>,
    /// How often each allowed procedure was begun.
    begun: Vec<(&'static ProcedureDescriptor, usize)>,
    /// The procedures that each member has had since it joined, as name and member.
    changed: BTreeSet<(String, String)>,
    stream: Stream,
    count: u64,
    next_ns: u64,
}

impl WithProcedures {
    pub fn new(changes: ChangeGenerator, parameters: &MembershipParameters, load: &Load) -> Self {
        Self {
            changes,
            finisher: Finisher::new(Agenda::new(load.names.iter())),
            begun: parameters.planned().map(|planned| (planned, 0)).collect(),
            parameters: parameters.clone(),
            nodes: load.names.iter().map(ToString::to_string).collect(),
            changed: BTreeSet::new(),
            stream: load.seed.stream("workload/procedures"),
            count: 0,
            next_ns: length::ns(FIRST_AFTER),
        }
    }

    /// Only these procedures, on a cluster in which every node is a member and stays one.
    pub fn on_fixed_members(names: &[&'static str], interval: Duration, load: &Load) -> Self {
        let parameters = MembershipParameters {
            changes: names.iter().copied().map(AllowedChange::Added).collect(),
            change_interval: interval,
            ..MembershipParameters::default()
        };
        let all_stay = NodeAssignment {
            initial: load.names.to_vec(),
            standing_by: Vec::new(),
            canary: "".into(),
            floor: load.names.len(),
        };
        let changes = ChangeGenerator::new(&parameters, &all_stay, load.seed);
        Self::new(changes, &parameters, load)
    }

    fn plan(
        &self,
        procedure: &ProcedureDescriptor,
        begun: usize,
        members: &[String],
    ) -> Option<OpSpec> {
        let is_fit = |name: &&String| {
            let mut had = self.changed.iter().filter(|(_, member)| member == *name);
            members.len() >= procedure.members_min
                && had.all(|(f, _)| !procedure.not_after.contains(&f.as_str()))
        };
        let fit = Vec::from_iter(members.iter().filter(is_fit));
        let member = fit.choose(&mut self.stream.draw(self.count))?;
        let turn = PlanningInput {
            member,
            members,
            nodes: &self.nodes,
            parameters: &self.parameters,
            begun,
        };
        Some(OpSpec::new(procedure.name, (procedure.plan)(&turn)?))
    }

    /// The next operation, unless it is the turn of joins and removes.
    fn decide(&self, context: &Context<'_>) -> Option<Next> {
        if let Some(next) = self.finisher.next(context) {
            return Some(next);
        }
        if context.time_ns < self.next_ns {
            return (self.count == 0).then_some(Next::Pending {
                until_ns: Some(self.next_ns),
            });
        }
        let members = self.changes.known_members()?;
        let mut turns = Vec::from_iter(&self.begun);
        turns.order_by_key(|(_, begun)| *begun);
        let mut plans = turns
            .into_iter()
            .filter_map(|(procedure, begun)| self.plan(procedure, *begun, &members));
        let planned = plans.next()?;
        Some(match self.changes.is_idle() {
            true => planned.now(context),
            // The rest of a batch of joins must still begin.
            false if self.changes.has_batch() => return None,
            false => Next::Pending { until_ns: None },
        })
    }
}

impl Generator for WithProcedures {
    fn peek(&self, context: &Context<'_>) -> Next {
        let due_ns = Some(self.next_ns).filter(|due_ns| *due_ns > context.time_ns);
        self.decide(context)
            .unwrap_or_else(|| match self.changes.peek(context) {
                Next::Pending { until_ns } => Next::Pending {
                    until_ns: until_ns.into_iter().chain(due_ns).min(),
                },
                next => next,
            })
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        if self.decide(context).is_none() {
            return self.changes.commit(context, op);
        }
        if self.finisher.agenda.next().is_none() {
            self.count += 1;
            for (procedure, begun) in &mut self.begun {
                *begun += usize::from(procedure.name == &*op.f);
            }
        }
        self.finisher.commit(context, op);
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        let member = event.value["member"].as_str().unwrap_or_default();
        if (&*event.f, event.event_type) == (JOIN, EventType::Ok) {
            self.changed.retain(|(_, name)| name != member);
        }
        let Some(op) = self.finisher.ended(thread, event) else {
            return self.changes.update(context, thread, event);
        };
        let pause = self
            .parameters
            .change_interval
            .saturating_mul(CHANGES_BETWEEN);
        self.next_ns = event.time_ns.saturating_add(length::ns(pause));
        if event.event_type == EventType::Ok {
            self.changed.insert((op.f.to_string(), member.to_owned()));
            let value: ProcedureValue = serde_json::from_value(op.value).unwrap_or_default();
            for name in value.others.iter().filter(|_| value.loses_others) {
                self.changes.set_dropped(name);
            }
        }
    }
}
