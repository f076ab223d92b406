//! Measures how long a daemon waits for a processor, for the checkers that judge by a bound on time.

use harness_checkers::processor::ProcessorWait;
use harness_core::frame::usage::ProcessUsage;

/// Turns successive readings of one daemon into waits.
pub(super) struct WaitMeter<'a> {
    node: &'a str,
    process: Option<&'a str>,
    /// The last reading, and its time.
    last: Option<(u64, ProcessUsage)>,
}

impl<'a> WaitMeter<'a> {
    pub fn new(node: &'a str, process: Option<&'a str>) -> Self {
        Self {
            node,
            process,
            last: None,
        }
    }

    /// The wait since the last reading. `None` for the first reading, and if the daemon does not run or the node's
    /// kernel does not count.
    pub fn add(&mut self, at_ns: u64, usage: &ProcessUsage) -> Option<ProcessorWait> {
        let (earlier_ns, earlier) = self.last.replace((at_ns, usage.clone()))?;
        if usage.queued_ns.is_empty() {
            return None;
        }
        let mut wait = ProcessorWait::default();
        wait.node = self.node.to_owned();
        wait.process = self.process.map(str::to_owned);
        (wait.start_ns, wait.end_ns) = (earlier_ns, at_ns);
        wait.waited_ns = waited_ns(&earlier, usage);
        Some(wait)
    }
}

/// Threads wait at the same time, so their sum would count that time again and again. The longest wait of one thread
/// is certain.
fn waited_ns(earlier: &ProcessUsage, later: &ProcessUsage) -> u64 {
    let queued = later.queued_ns.iter().map(|(thread, total_ns)| {
        total_ns.saturating_sub(earlier.queued_ns.get(thread).copied().unwrap_or(0))
    });
    // The daemon may have run on the processor that lost least.
    let pairs = later.stolen_ns.iter().zip(&earlier.stolen_ns);
    let stolen = pairs.map(|(total_ns, earlier_ns)| total_ns.saturating_sub(*earlier_ns));
    queued.chain(stolen.min()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(stolen_ns: [u64; 2], queued_ns: &[(u32, u64)]) -> ProcessUsage {
        let mut usage = ProcessUsage::default();
        usage.stolen_ns = stolen_ns.to_vec();
        usage.queued_ns = queued_ns.iter().copied().collect();
        usage
    }

    #[test]
    fn the_wait_is_that_of_one_thread_or_of_all_processors() {
        for (later, expected_ns) in [
            (reading([5000, 7000], &[(10, 400), (11, 1100)]), Some(300)),
            // A new thread has waited only since the last reading.
            (reading([5000, 7000], &[(10, 100), (12, 700)]), Some(700)),
            (reading([7000, 99_000], &[(10, 400)]), Some(2000)),
            // A boot resets the totals.
            (reading([0, 0], &[(10, 50)]), Some(0)),
            // The daemon has ended.
            (reading([7000, 9000], &[]), None),
        ] {
            let mut meter = WaitMeter::new("n1", None);
            let first = reading([5000, 7000], &[(10, 100), (11, 900)]);
            assert!(meter.add(0, &first).is_none());
            let waited_ns = meter.add(1, &later).map(|wait| wait.waited_ns);
            assert_eq!(waited_ns, expected_ns, "{later:?}");
        }
    }
}
