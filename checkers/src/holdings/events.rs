//! Lists what in a run concerns the holdings: requests, readings, changes of the members, faults and `shell` steps.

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

/// These touch only the daemon or the network, so that a container runs on.
const SPARING_EFFECTS: [Effect; 5] = [
    Effect::KillsProcess,
    Effect::FreezesProcess,
    Effect::CutsLinks,
    Effect::DegradesLinks,
    Effect::MovesLeader,
];

pub(super) struct HoldingsEvent<'a> {
    pub start_ns: u64,
    pub end_ns: u64,
    pub what: Happening<'a>,
}

pub(super) enum Happening<'a> {
    Request(Request, &'a Operation),
    /// A plain removal of this member.
    Removal(String, &'a Operation),
    /// This member has joined.
    Join(String),
    /// A scenario's command, which may have made any request.
    Shell,
    /// This member's disk may be gone.
    Loss(String),
    /// The containers of this member may have ended.
    Disturbance(String),
    /// The instances in one member's API.
    Listing(Audit, &'a Operation),
    Audit(Audit, &'a Operation),
    /// What the use of each object through each member has shown.
    Use(Audit, &'a Operation),
}

/// In the order of their ends.
pub(super) fn events<'a>(input: &CheckInput<'a>) -> Vec<HoldingsEvent<'a>> {
    let kinds = OperationKinds::of(input.meta);
    let mut events = Vec::new();
    for operation in &input.history.operations {
        let happenings = of_operation(operation, &kinds, input).into_iter();
        events.extend(happenings.map(|what| HoldingsEvent {
            start_ns: operation.invoked_ns,
            end_ns: end_ns(operation),
            what,
        }));
    }
    let timeline = Timeline::of(input);
    events.extend(timeline.faults.iter().flat_map(of_fault));
    for (start_ns, end_ns) in timeline.shell_steps_ns {
        events.push(HoldingsEvent {
            start_ns,
            end_ns,
            what: Happening::Shell,
        });
    }
    events.order_by_key(|event| event.end_ns);
    events
}

fn of_operation<'a>(
    operation: &'a Operation,
    kinds: &OperationKinds,
    input: &CheckInput<'_>,
) -> Vec<Happening<'a>> {
    let is_ok = operation.outcome == Outcome::Ok;
    if [AUDIT, LIST, USE].contains(&&*operation.f) {
        let audit = Audit::deserialize(&*operation.output)
            .ok()
            .filter(|_| is_ok);
        return Vec::from_iter(audit.map(|audit| match &*operation.f {
            AUDIT => Happening::Audit(audit, operation),
            USE => Happening::Use(audit, operation),
            _ => Happening::Listing(audit, operation),
        }));
    }
    if let Some(request) = Request::of(operation, kinds) {
        let result = ProcedureResult::deserialize(&*operation.output).unwrap_or_default();
        let mut all = vec![Happening::Request(request, operation)];
        all.extend(result.listing.map(|it| Happening::Listing(it, operation)));
        return all;
    }
    match membership::change(&operation.f) {
        Some((ChangeKind::Remove, _)) => return Vec::from_iter(of_removal(operation)),
        Some((ChangeKind::Join, _)) if is_ok => {
            return Vec::from_iter(member_of(operation).map(|it| Happening::Join(it.to_owned())));
        }
        _ => {}
    }
    let Some(attempt) = ProcedureAttempt::of(operation, kinds) else {
        return Vec::new();
    };
    // Any other procedure may restart any daemon.
    let nodes = input.meta.nodes.iter();
    let mut all = Vec::from_iter(nodes.map(|node| Happening::Disturbance(node.name.clone())));
    all.extend(attempt.removed().iter().cloned().map(Happening::Loss));
    if attempt.may_change(ClusterChange::Wipe) {
        all.extend(attempt.value.nodes().cloned().map(Happening::Loss));
    }
    all
}

fn of_removal(removal: &Operation) -> Option<Happening<'_>> {
    let member = member_of(removal)?.to_owned();
    let is_refused = removal.outcome == Outcome::Fail;
    if removal.input["force"] == true {
        return (!is_refused).then_some(Happening::Loss(member));
    }
    let kind = removal.error.as_ref().map_or("", |error| &error.kind);
    let was_never_sent = matches!(
        NoAnswer::from_word(kind),
        Some(NoAnswer::NotAllowed | NoAnswer::NoMember)
    );
    (!(is_refused && was_never_sent)).then_some(Happening::Removal(member, removal))
}

fn of_fault<'a>(fault: &InjectedFault<'_>) -> Vec<HoldingsEvent<'a>> {
    if fault.effects.has_only(&SPARING_EFFECTS) {
        return Vec::new();
    }
    let is_loss = fault.effects.has(Effect::DeletesData) || fault.record.damaged_a_file();
    let happening = if is_loss {
        Happening::Loss
    } else {
        Happening::Disturbance
    };
    let start_ns = fault.intended_ns;
    let mut events = Vec::new();
    // Objects can come to the node until the heal.
    for end_ns in [Some(start_ns), fault.record.healed_ns]
        .into_iter()
        .flatten()
    {
        events.extend(fault.nodes().map(|node| HoldingsEvent {
            start_ns,
            end_ns,
            what: happening(node.to_owned()),
        }));
    }
    events
}
