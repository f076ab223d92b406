//! When joins, removes and faults disturbed the cluster, and the quiet windows between them.

use harness_core::{
    fault::FaultRecord,
    membership::{Purpose, standing::Change},
};

/// The cause of a disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DisturbanceCause {
    /// A join or a remove: index of the operation.
    Change(u64),
    /// A fault: its number.
    Fault(u32),
    /// Forming the cluster.
    Forming,
}

/// The interval of a join, a remove, a fault or the forming of the cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disturbance {
    pub cause: DisturbanceCause,
    pub start_ns: u64,
    /// `u64::MAX` if no end was recorded.
    pub end_ns: u64,
    /// Whether it is a probe of the final phase, which tests that membership can still change.
    pub probe: bool,
}

/// An interval without disturbances that starts after the settle time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuietWindow {
    pub start_ns: u64,
    pub end_ns: u64,
}

/// The interval in which a fault may have been active; `None` if it was never injected.
pub(super) fn fault_interval(fault: &FaultRecord) -> Option<(u64, u64)> {
    fault.asked_ns.or(fault.observed_ns)?;
    // The time at which a node healed itself is not recorded; the heal request is an upper bound.
    let end_ns = fault.healed_ns.or(if fault.self_healed {
        fault.heal_asked_ns
    } else {
        None
    });
    Some((fault.intended_ns, end_ns.unwrap_or(u64::MAX)))
}

/// All disturbances, sorted by start time.
pub(super) fn disturbances(changes: &[Change<'_>], faults: &[FaultRecord]) -> Vec<Disturbance> {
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
    all.extend(faults.iter().filter_map(|fault| {
        let (start_ns, end_ns) = fault_interval(fault)?;
        Some(Disturbance {
            cause: DisturbanceCause::Fault(fault.id),
            start_ns,
            end_ns,
            probe: false,
        })
    }));
    all.sort_by_key(|disturbance| disturbance.start_ns);
    all
}

/// Quiet windows between disturbances, up to `horizon_ns`.
pub(super) fn windows(
    disturbances: &[Disturbance],
    settle_ns: u64,
    horizon_ns: u64,
) -> Vec<QuietWindow> {
    let mut windows = Vec::new();
    let mut quiet_from_ns = 0_u64;
    let ends = disturbances
        .iter()
        .map(|disturbance| (disturbance.start_ns, disturbance.end_ns));
    for (start_ns, end_ns) in ends.chain([(horizon_ns, u64::MAX)]) {
        if quiet_from_ns < start_ns {
            windows.push(QuietWindow {
                start_ns: quiet_from_ns,
                end_ns: start_ns,
            });
        }
        quiet_from_ns = quiet_from_ns.max(end_ns.saturating_add(settle_ns));
    }
    windows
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
    fn windows_begin_a_settle_time_after_the_last_end() {
        let window = |start_ns, end_ns| QuietWindow { start_ns, end_ns };
        let all = [disturbance(0, 0), disturbance(50, 60), disturbance(55, 90)];
        assert_eq!(windows(&all, 10, 200), [window(10, 50), window(100, 200)]);
        assert_eq!(windows(&all, 10, 95), [window(10, 50)]);
        let endless = [disturbance(0, 0), disturbance(50, u64::MAX)];
        assert_eq!(windows(&endless, 10, 200), [window(10, 50)]);
    }
}
