//! Measures the CPU time that reading the sources costs the nodes, beyond their idle use.
//!
//! Other work on the machine lengthens that time, so only the full tier measures it, with nothing beside it.

use std::time::{Duration, Instant};

use harness_capabilities::{ReadCost, Sources};
use harness_lab::{Exec, Node};
use harness_workloads::systems::sampling::{CORE_SHARE_LIMIT, COSTLY_ONE_IN, IDLE_USE_LIMIT};

/// Rounds of reading in one measurement.
const ROUNDS: u32 = 20;
/// The lowest measurement counts, because other activity can only add time.
const MEASUREMENTS: usize = 2;
/// Duration of the idle measurement: one LXD heartbeat.
const IDLE: Duration = Duration::from_secs(10);
/// How long one reading may take.
const READ: Duration = Duration::from_secs(10);
/// Clock ticks in a second of `/proc`, on every architecture that we know.
const TICKS_PER_S: f64 = 100.0;

/// Returns the CPU seconds that the nodes' processes and their exited children have used.
async fn used_s(nodes: &[&Node]) -> f64 {
    let script = "cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'";
    let mut ticks = 0.0;
    for node in nodes {
        let output = node.transport.exec(Exec::shell(script)).await.unwrap();
        assert!(output.status.success(), "{output:?}");
        ticks += output.stdout_text().trim().parse::<f64>().unwrap();
    }
    ticks / TICKS_PER_S
}

/// Returns the CPU seconds of one round, with or without the costly sources.
async fn round_s(sources: &dyn Sources, nodes: &[&Node], costly: bool, idle: f64) -> f64 {
    let (before, started) = (used_s(nodes).await, Instant::now());
    for _ in 0..ROUNDS {
        for node in nodes {
            for location in sources.stores() {
                if costly || location.cost == ReadCost::Low {
                    sources.read(node, location, READ).await;
                }
            }
        }
    }
    let took_s = started.elapsed().as_secs_f64();
    let used_s = used_s(nodes).await - before;
    ((used_s - idle * took_s) / f64::from(ROUNDS)).max(0.0)
}

/// Asserts that sampling at `interval` stays within the CPU limit.
pub async fn assert_within_limit(
    system: &str,
    sources: &dyn Sources,
    nodes: &[&Node],
    interval: Duration,
) {
    let before = used_s(nodes).await;
    let started = Instant::now();
    tokio::time::sleep(IDLE).await;
    let idle = (used_s(nodes).await - before) / started.elapsed().as_secs_f64();
    let mut least = f64::INFINITY;
    for _ in 0..MEASUREMENTS {
        let cheap = round_s(sources, nodes, false, idle).await;
        let full = round_s(sources, nodes, true, idle).await;
        let one_in = COSTLY_ONE_IN as f64;
        let usual = ((one_in - 1.0) * cheap + full) / one_in;
        let share = usual / interval.as_secs_f64();
        eprintln!(
            "{system}: a round on {} nodes takes {:.1} ms of CPU, {:.1} ms with the costly sources; every {interval:?} that is {:.2} % of a core (idle {:.1} %)",
            nodes.len(),
            cheap * 1000.0,
            full * 1000.0,
            share * 100.0,
            idle * 100.0
        );
        least = least.min(share);
    }
    assert!(
        least < CORE_SHARE_LIMIT.max(IDLE_USE_LIMIT * idle),
        "{system}: reading takes {:.2} % of a core every {interval:?}",
        least * 100.0
    );
}
