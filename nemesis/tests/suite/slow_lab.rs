//! The scale of timeouts is global, so its test has a process of its own.

use std::time::Duration;

use crate::support::{NodeBehaviour, Sim, plan, planned};
use harness_lab::patience;
use harness_nemesis::exec::Executor;
use tokio::{sync::watch, time::sleep};

/// Whether the fault was observed and healed, if its node takes 10 minutes to boot or 1 minute to heal.
async fn counts(fault: &str) -> bool {
    let sim = Sim::new(5);
    sim.world().has_agents = true;
    sim.world().nodes[0].boot_time = Duration::from_secs(600);
    let plan = plan(vec![planned(1, 0, fault, 1, 10)]);
    let executor = Executor::prepare(sim.setup(), &plan).await.expect("a plan");
    let (_cancel, cancelled) = watch::channel(false);
    let (outcome, ()) = tokio::join!(executor.run(cancelled), async {
        sleep(Duration::from_secs(9)).await;
        if sim.world().nodes[0].boots == 0 {
            sim.set_behaviour(0, NodeBehaviour::Unreachable);
            sleep(Duration::from_secs(60)).await;
            sim.set_behaviour(0, NodeBehaviour::Healthy);
        }
    });
    outcome.done[0].observed && outcome.done[0].healed
}

#[tokio::test(start_paused = true)]
async fn boots_and_heals_get_the_scaled_time() {
    for (scale, is_enough) in [(1, false), (5, true)] {
        patience::set_scale(scale);
        for fault in ["reboot:n1", "kill:n1", "partition:n1", "cpu:n1"] {
            assert_eq!(counts(fault).await, is_enough, "{fault}, {scale} times");
        }
    }
}
