//! When joins, removes, procedures, faults and `shell` steps disturbed the cluster, and the quiet windows between them.

use harness_core::{
    membership::{
        Purpose, change,
        procedure::{Agenda, ProcedureAttempt},
        standing::Change,
    },
    operation::OperationKinds,
    order::OrderBy,
    verdict::CheckInput,
};

use crate::timeline::{FOREVER, InjectedFault, Timeline};

/// The cause of a disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DisturbanceCause {
    /// A join or a remove: index of the operation.
    Change(u64),
    /// A procedure with all that finished it: index of its first operation.
    Procedure(u64),
    /// A fault: its number.
    Fault(u32),
    /// A scenario's `shell` step.
    Shell,
    /// The start of a daemon that had exited by itself.
    Restart,
    /// Forming the cluster.
    Forming,
}

/// The interval of a join, a remove, a fault, a `shell` step or the forming of the cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disturbance {
    pub cause: DisturbanceCause,
    pub start_ns: u64,
    /// `u64::MAX` if no end was recorded.
    pub end_ns: u64,
    /// Whether it is a probe of the final phase, which tests that membership can still change.
    pub probe: bool,
}

/// An interval without disturbances, and the part of it in which the sources must agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuietWindow {
    /// End of the last disturbance before it.
    pub calm_ns: u64,
    pub start_ns: u64,
    pub end_ns: u64,
}

impl QuietWindow {
    /// A window that starts as soon as the last disturbance has ended.
    pub fn whole(calm_ns: u64, end_ns: u64) -> Self {
        Self {
            calm_ns,
            start_ns: calm_ns,
            end_ns,
        }
    }
}

/// The interval in which a fault may have been active.
pub(super) fn fault_interval(fault: &InjectedFault<'_>) -> (u64, u64) {
    let record = fault.record;
    // The time at which a node healed itself is not recorded; the heal request is an upper bound.
    let self_healed_ns = record.heal_asked_ns.filter(|_| record.self_healed);
    let end_ns = record.healed_ns.or(self_healed_ns).unwrap_or(FOREVER);
    (fault.intended_ns, end_ns)
}

/// Each procedure lasts until the last operation that was done to finish it.
fn of_procedures(input: &CheckInput<'_>) -> Vec<Disturbance> {
    let (kinds, mut agenda) = (OperationKinds::of(input.meta), Agenda::of_run(input.meta));
    let mut all: Vec<Disturbance> = Vec::new();
    for operation in &input.history.operations {
        let is_procedure = ProcedureAttempt::of(operation, &kinds).is_some();
        if !is_procedure && !matches!(change(&operation.f), Some((_, Purpose::Load))) {
            continue;
        }
        let end_ns = operation.completed_ns.unwrap_or(u64::MAX);
        match all.last_mut().filter(|_| agenda.next_step().is_some()) {
            Some(open) => open.end_ns = open.end_ns.max(end_ns),
            None => all.extend(is_procedure.then_some(Disturbance {
                cause: DisturbanceCause::Procedure(operation.index),
                start_ns: operation.invoked_ns,
                end_ns,
                probe: false,
            })),
        }
        agenda.add(operation);
    }
    all
}

/// All disturbances, sorted by start time.
pub(super) fn disturbances(
    input: &CheckInput<'_>,
    changes: &[Change<'_>],
    timeline: &Timeline<'_>,
) -> Vec<Disturbance> {
    let mut all = vec![Disturbance {
        cause: DisturbanceCause::Forming,
        start_ns: 0,
        end_ns: 0,
        probe: false,
    }];
    all.extend(changes.iter().map(|change| Disturbance {
        cause: DisturbanceCause::Change(change.operation.index),
        start_ns: change.operation.invoked_ns,
        end_ns: change.end_ns(),
        probe: change.purpose != Purpose::Load,
    }));
    all.extend(of_procedures(input));
    all.extend(
        timeline
            .observed
            .restarts
            .iter()
            .map(|(at_ns, _)| Disturbance {
                cause: DisturbanceCause::Restart,
                start_ns: *at_ns,
                end_ns: *at_ns,
                probe: false,
            }),
    );
    all.extend(timeline.faults.iter().map(|fault| {
        let (start_ns, end_ns) = fault_interval(fault);
        Disturbance {
            cause: DisturbanceCause::Fault(fault.record.id),
            start_ns,
            end_ns,
            probe: false,
        }
    }));
    all.extend(
        timeline
            .shell_steps_ns
            .iter()
            .map(|(start_ns, end_ns)| Disturbance {
                cause: DisturbanceCause::Shell,
                start_ns: *start_ns,
                end_ns: *end_ns,
                probe: false,
            }),
    );
    all.order_by_key(|disturbance| disturbance.start_ns);
    all
}

/// The whole intervals between disturbances, up to `horizon_ns`.
pub(super) fn gaps(disturbances: &[Disturbance], horizon_ns: u64) -> Vec<QuietWindow> {
    let mut gaps = Vec::new();
    let mut calm_ns = 0_u64;
    let ends = disturbances
        .iter()
        .map(|disturbance| (disturbance.start_ns, disturbance.end_ns));
    for (start_ns, end_ns) in ends.chain([(horizon_ns, u64::MAX)]) {
        if calm_ns < start_ns {
            gaps.push(QuietWindow::whole(calm_ns, start_ns));
        }
        calm_ns = calm_ns.max(end_ns);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disturbance(start_ns: u64, end_ns: u64) -> Disturbance {
        Disturbance {
            cause: DisturbanceCause::Change(0),
            start_ns,
            end_ns,
            probe: false,
        }
    }

    #[test]
    fn gaps_begin_at_the_last_end() {
        let gap = QuietWindow::whole;
        let all = [disturbance(0, 0), disturbance(50, 60), disturbance(55, 90)];
        assert_eq!(gaps(&all, 200), [gap(0, 50), gap(90, 200)]);
        assert_eq!(gaps(&all, 90), [gap(0, 50)]);
        let endless = [disturbance(0, 0), disturbance(50, u64::MAX)];
        assert_eq!(gaps(&endless, 200), [gap(0, 50)]);
    }
}
