//! Lists the events of a run that concern the holdings: requests, audits, membership changes, faults and `shell` steps.

use harness_core::{
    history::{Operation, Outcome},
    holdings::{AUDIT, Audit, LIST, ProcedureResult, Request, USE},
    internal::Effect,
    membership::{self, ChangeKind, member_of, procedure::ProcedureAttempt, refusal::NoAnswer},
    operation::{ClusterChange, OperationKinds},
    order::OrderBy,
    verdict::CheckInput,
};
use serde::Deserialize;

use crate::{
    timeline::{InjectedFault, Timeline},
    words::end_ns,
};

/// Faults with these effects touch only the daemon or the network, so containers keep running.
const EFFECTS_THAT_SPARE_CONTAINERS: [Effect; 5] = [
    Effect::KillsProcess,
    Effect::FreezesProcess,
    Effect::CutsLinks,
    Effect::DegradesLinks,
    Effect::MovesLeader,
];

pub(super) struct HoldingsEvent<'a> {
    pub start_ns: u64,
    pub end_ns: u64,
    pub kind: EventKind<'a>,
}

pub(super) enum EventKind<'a> {
    Request(Request, &'a Operation),
    /// A removal of this member without force, which first moves its objects away.
    Removal(String, &'a Operation),
    /// This member has joined.
    Join(String),
    /// A scenario's shell command, which may have made any request.
    ShellStep,
    /// This member's disk may be gone.
    DiskLoss(String),
    /// The containers of this member may have ended.
    Disturbance(String),
    /// The instances in one member's API.
    Listing(Audit, &'a Operation),
    Audit(Audit, &'a Operation),
    /// The results of using each object through each member.
    Use(Audit, &'a Operation),
}

/// Returns the events of the run, ordered by the time at which they ended.
pub(super) fn events<'a>(input: &CheckInput<'a>) -> Vec<HoldingsEvent<'a>> {
    let kinds = OperationKinds::of(input.meta);
    let mut events = Vec::new();
    for operation in &input.history.operations {
        let event_kinds = of_operation(operation, &kinds, input);
        events.extend(event_kinds.into_iter().map(|kind| HoldingsEvent {
            start_ns: operation.invoked_ns,
            end_ns: end_ns(operation),
            kind,
        }));
    }
    let timeline = Timeline::of(input);
    events.extend(timeline.faults.iter().flat_map(of_fault));
    for (start_ns, end_ns) in timeline.shell_steps_ns {
        events.push(HoldingsEvent {
            start_ns,
            end_ns,
            kind: EventKind::ShellStep,
        });
    }
    events.order_by_key(|event| event.end_ns);
    events
}

fn of_operation<'a>(
    operation: &'a Operation,
    kinds: &OperationKinds,
    input: &CheckInput<'_>,
) -> Vec<EventKind<'a>> {
    let is_ok = operation.outcome == Outcome::Ok;
    if [AUDIT, LIST, USE].contains(&&*operation.f) {
        let Some(audit) = Audit::deserialize(&*operation.output)
            .ok()
            .filter(|_| is_ok)
        else {
            return Vec::new();
        };
        return vec![match &*operation.f {
            AUDIT => EventKind::Audit(audit, operation),
            USE => EventKind::Use(audit, operation),
            _ => EventKind::Listing(audit, operation),
        }];
    }
    if let Some(request) = Request::of(operation, kinds) {
        let result = ProcedureResult::deserialize(&*operation.output).unwrap_or_default();
        let mut all = vec![EventKind::Request(request, operation)];
        if let Some(listing) = result.listing {
            all.push(EventKind::Listing(listing, operation));
        }
        return all;
    }
    match membership::change(&operation.f) {
        Some((ChangeKind::Remove, _)) => return of_removal(operation).into_iter().collect(),
        Some((ChangeKind::Join, _)) if is_ok => {
            let join = member_of(operation).map(|member| EventKind::Join(member.to_owned()));
            return join.into_iter().collect();
        }
        _ => {}
    }
    let Some(attempt) = ProcedureAttempt::of(operation, kinds) else {
        return Vec::new();
    };
    // Any other procedure may restart any daemon.
    let nodes = input.meta.nodes.iter();
    let mut all: Vec<_> = nodes
        .map(|node| EventKind::Disturbance(node.name.clone()))
        .collect();
    all.extend(attempt.removed().iter().cloned().map(EventKind::DiskLoss));
    if attempt.may_change(ClusterChange::Wipe) {
        all.extend(attempt.value.nodes().cloned().map(EventKind::DiskLoss));
    }
    all
}

fn of_removal(removal: &Operation) -> Option<EventKind<'_>> {
    let member = member_of(removal)?.to_owned();
    let is_refused = removal.outcome == Outcome::Fail;
    if removal.input["force"] == true {
        return (!is_refused).then_some(EventKind::DiskLoss(member));
    }
    let kind = removal.error.as_ref().map_or("", |error| &error.kind);
    let was_never_sent = matches!(
        NoAnswer::from_word(kind),
        Some(NoAnswer::NotAllowed | NoAnswer::NoMember)
    );
    (!(is_refused && was_never_sent)).then_some(EventKind::Removal(member, removal))
}

fn of_fault<'a>(fault: &InjectedFault<'_>) -> Vec<HoldingsEvent<'a>> {
    if fault.effects.has_only(&EFFECTS_THAT_SPARE_CONTAINERS) {
        return Vec::new();
    }
    let is_loss = fault.effects.has(Effect::DeletesData) || fault.record.damaged_a_file();
    let event_kind = if is_loss {
        EventKind::DiskLoss
    } else {
        EventKind::Disturbance
    };
    let start_ns = fault.intended_ns;
    let mut events = Vec::new();
    // Requests can put objects on the node until the heal, so the event is repeated at the heal.
    for end_ns in [Some(start_ns), fault.record.healed_ns]
        .into_iter()
        .flatten()
    {
        events.extend(fault.nodes().map(|node| HoldingsEvent {
            start_ns,
            end_ns,
            kind: event_kind(node.to_owned()),
        }));
    }
    events
}
