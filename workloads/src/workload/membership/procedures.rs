//! Generates procedures between the load's joins and removes, and finishes them after the heal.
//!
//! Contract:
//! - a procedure begins only while no change is in flight and no node is in doubt, and nothing else changes
//!   until its [`Agenda`] is empty;
//! - the procedure that was begun least often is next, so each comes early.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use harness_checkers::membership::procedures::TRIES;
use harness_core::{
    event::{Event, EventType},
    generator::{Context, Generator, Next, Op, OpSpec},
    history::Outcome,
    length,
    membership::{
        JOIN,
        procedure::{Agenda, Procedure, ProcedureValue},
    },
    seed::Stream,
};
use rand::seq::IndexedRandom;

use super::{
    AllowedChange, MembershipParameters,
    changes::{ChangeGenerator, PAUSE},
};
use crate::workload::Load;

/// Data is written for this long before the first procedure.
const FIRST_AFTER: Duration = Duration::from_secs(3);
/// Mean intervals of changes between two procedures.
const CHANGES_BETWEEN: u32 = 3;
/// After the heal, a step is given up after so many failures in a row.
const FINAL_TRIES: usize = TRIES + 1;
/// With fewer members, none can be spared.
const MEMBERS_TO_LOSE_ONE: usize = 3;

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
    begun: BTreeMap<Procedure, usize>,
    /// Members that have their other name or address.
    changed: BTreeSet<(Procedure, String)>,
    stream: Stream,
    count: u64,
    next_ns: u64,
}

impl WithProcedures {
    pub fn new(changes: ChangeGenerator, parameters: &MembershipParameters, load: &Load) -> Self {
        Self {
            changes,
            finisher: Finisher::new(Agenda::new(load.names.iter())),
            begun: parameters
                .procedures()
                .into_iter()
                .map(|it| (it, 0))
                .collect(),
            parameters: parameters.clone(),
            nodes: load.names.iter().map(ToString::to_string).collect(),
            changed: BTreeSet::new(),
            stream: load.seed.stream("workload/procedures"),
            count: 0,
            next_ns: length::ns(FIRST_AFTER),
        }
    }

    fn plan(&self, procedure: Procedure, members: &[String]) -> Option<ProcedureValue> {
        let has = |change, name: &String| self.changed.contains(&(change, name.clone()));
        let is_fit = |name: &&String| match procedure {
            Procedure::Lose | Procedure::Recover => members.len() >= MEMBERS_TO_LOSE_ONE,
            Procedure::Rebuild => {
                members.len() >= MEMBERS_TO_LOSE_ONE
                    && !has(Procedure::Rename, name)
                    && !has(Procedure::Readdress, name)
            }
            _ => !has(procedure, name),
        };
        let fit = Vec::from_iter(members.iter().filter(is_fit));
        let member = fit.choose(&mut self.stream.draw(self.count))?;
        let all_at_once = self.parameters.allows(AllowedChange::UpgradeAll);
        let among = if procedure == Procedure::Upgrade {
            &self.nodes
        } else {
            members
        };
        let mut value = of_member(procedure, member, among, all_at_once);
        if procedure == Procedure::Upgrade {
            value.to = Some(
                self.parameters
                    .upgrade_to
                    .get(self.begun[&procedure])?
                    .clone(),
            );
        }
        Some(value)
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
        turns.sort_by_key(|(_, begun)| **begun);
        let mut plans = turns
            .into_iter()
            .filter_map(|(it, _)| Some(OpSpec::new(it.as_str(), self.plan(*it, &members)?)));
        let planned = plans.next()?;
        Some(match self.changes.is_idle() {
            true => planned.now(context),
            // The rest of a batch of joins must still begin.
            false if self.changes.has_batch() => return None,
            false => Next::Pending { until_ns: None },
        })
    }
}

/// The value of a guarded procedure on one of these members.
pub(super) fn of_member(
    procedure: Procedure,
    member: &str,
    members: &[String],
    all_at_once: bool,
) -> ProcedureValue {
    let has_others = procedure.reconfigures() || (procedure == Procedure::Upgrade && all_at_once);
    ProcedureValue {
        others: members
            .iter()
            .filter(|name| has_others && *name != member)
            .cloned()
            .collect(),
        guarded: matches!(
            procedure,
            Procedure::Lose | Procedure::Rebuild | Procedure::Recover | Procedure::Readdress
        ),
        loses_others: procedure == Procedure::Recover,
        ..ProcedureValue::of(member)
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
            let begun = Procedure::from_word(&op.f).and_then(|it| self.begun.get_mut(&it));
            begun.into_iter().for_each(|begun| *begun += 1);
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
        match (Procedure::from_word(&op.f), event.event_type) {
            (Some(it @ (Procedure::Rename | Procedure::Readdress)), EventType::Ok) => {
                self.changed.insert((it, member.to_owned()));
            }
            (Some(Procedure::Recover), EventType::Ok) => {
                let dropped = op.value["others"].as_array().into_iter().flatten();
                dropped
                    .filter_map(|name| name.as_str())
                    .for_each(|name| self.changes.set_dropped(name));
            }
            _ => {}
        }
    }
}
