//! Measures how long a daemon waits for a processor, for the checkers that judge by a bound on time.
//!
//! Source: the kernel's "Scheduler Statistics", on `/proc/PID/schedstat`, and proc_stat(5).

use std::{collections::BTreeMap, time::Duration};

use harness_checkers::processor::ProcessorWait;
use harness_lab::{Exec, Node, patience::scaled};

use crate::clock::RunClock;

const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The unit of `/proc/stat`.
const TICK_NS: u64 = 10_000_000;

/// Prints `steal TICKS` for each processor, and `THREAD NANOSECONDS` for each thread of `$pid` and its descendants,
/// without starting a process.
const READ_COUNTERS: &str = r#"while read -r name _ _ _ _ _ _ _ steal _; do
  case $name in cpu) ;; cpu*) echo "steal $steal" ;; *) break ;; esac
done </proc/stat
threads() {
  for task in "/proc/$1/task/"*; do
    read -r _ waited _ <"$task/schedstat" && echo "${task##*/} $waited"
    children=
    read -r children <"$task/children"
    for child in $children; do threads "$child"; done
  done
}
threads "$pid" 2>/dev/null
"#;

/// The kernel's totals at one time.
#[derive(Debug, Default)]
struct KernelTotals {
    at_ns: u64,
    /// For each processor, the time that the host of a virtual machine gave to others.
    stolen_ns: Vec<u64>,
    /// By thread, its time on a run queue.
    queued_ns: BTreeMap<u32, u64>,
}

impl KernelTotals {
    fn parse(text: &str, at_ns: u64) -> Self {
        let mut counters = Self {
            at_ns,
            ..Self::default()
        };
        for (name, number) in text.lines().filter_map(|line| line.split_once(' ')) {
            match (name.parse(), number.parse::<u64>()) {
                (Ok(thread), Ok(ns)) => {
                    counters.queued_ns.insert(thread, ns);
                }
                (Err(_), Ok(ticks)) => counters.stolen_ns.push(ticks.saturating_mul(TICK_NS)),
                (_, Err(_)) => {}
            }
        }
        counters
    }

    /// Threads wait at the same time, so their sum would count that time again and again. The longest wait of one
    /// thread is certain.
    fn waited_since_ns(&self, earlier: &Self) -> u64 {
        let queued = self.queued_ns.iter().map(|(thread, total_ns)| {
            total_ns.saturating_sub(earlier.queued_ns.get(thread).copied().unwrap_or(0))
        });
        // The daemon may have run on the processor that lost least.
        let pairs = self.stolen_ns.iter().zip(&earlier.stolen_ns);
        let stolen = pairs.map(|(total_ns, earlier_ns)| total_ns.saturating_sub(*earlier_ns));
        queued.chain(stolen.min()).max().unwrap_or(0)
    }
}

/// Turns successive readings of one daemon into waits.
pub(super) struct WaitMeter<'a> {
    node: &'a Node,
    process: Option<&'a str>,
    clock: RunClock,
    last: Option<KernelTotals>,
}

impl<'a> WaitMeter<'a> {
    pub fn new(node: &'a Node, process: Option<&'a str>, clock: RunClock) -> Self {
        Self {
            node,
            process,
            clock,
            last: None,
        }
    }

    /// The wait since the last reading. `None` for the first reading, and if the daemon does not run, the node does
    /// not answer, or its kernel does not count.
    pub async fn measure(&mut self, pid: Option<u32>) -> Option<ProcessorWait> {
        let script = format!("pid={}\n{READ_COUNTERS}", pid?);
        let command = Exec::shell(script).timeout(scaled(READ_TIMEOUT));
        let output = self.node.transport.exec(command).await.ok()?;
        let counters = KernelTotals::parse(&output.stdout_text(), self.clock.now_ns());
        let earlier = self.last.replace(counters)?;
        let now = self.last.as_ref().filter(|now| !now.queued_ns.is_empty())?;
        let mut wait = ProcessorWait::default();
        wait.node = self.node.name.to_string();
        wait.process = self.process.map(str::to_owned);
        (wait.start_ns, wait.end_ns) = (earlier.at_ns, now.at_ns);
        wait.waited_ns = now.waited_since_ns(&earlier);
        Some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_that_of_one_thread_or_of_all_processors() {
        let earlier = KernelTotals::parse("steal 5\nsteal 7\n10 100\n11 900\n", 0);
        for (text, waited_ns) in [
            ("steal 5\nsteal 7\n10 400\n11 1100\n", 300),
            // A new thread has waited only since the last reading.
            ("steal 5\nsteal 7\n10 100\n12 700\n", 700),
            ("steal 7\nsteal 99\n10 400\n", 2 * TICK_NS),
            // A boot resets the totals.
            ("steal 0\nsteal 0\n10 50\n", 0),
        ] {
            let waited = KernelTotals::parse(text, 1).waited_since_ns(&earlier);
            assert_eq!(waited, waited_ns, "{text}");
        }
    }

    #[test]
    fn the_script_finds_the_threads_of_descendants() {
        let script =
            format!("sleep 30 >/dev/null 2>&1 & echo \"$!\" >&2; pid=$$\n{READ_COUNTERS}kill $!");
        let mut shell = std::process::Command::new("/bin/sh");
        let output = shell.args(["-c", &script]).output().unwrap();
        let counters = KernelTotals::parse(&String::from_utf8_lossy(&output.stdout), 0);
        let child = String::from_utf8_lossy(&output.stderr).trim().parse();
        assert!(counters.queued_ns.contains_key(&child.unwrap()));
        assert!(!counters.stolen_ns.is_empty());
    }
}
