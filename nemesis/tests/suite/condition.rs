//! Scripted faults on simulated nodes, in simulated time: order, ledger, refusals, replay.

use std::{sync::Arc, time::Duration};

use crate::support::{NodeBehaviour, Sim, SimClock, plan, planned};
use harness_core::fault::fold;
use harness_nemesis::{
    exec::{
        Executor, FINAL_HEAL_LIMIT, JournalClock, Ledger, PlanOutcome, PrepareError,
        heal_everything, heal_ledger,
    },
    plan::{ParseError, Planned, parse},
};
use tokio::{sync::watch, time::sleep};

async fn run(sim: &Sim, faults: Vec<Planned>) -> PlanOutcome {
    let executor = Executor::prepare(sim.setup(), &plan(faults)).await;
    let executor = executor.unwrap_or_else(|error| panic!("refused: {error}"));
    let (_cancel, cancelled) = watch::channel(false);
    executor.run(cancelled).await
}

async fn refusal(sim: &Sim, what: &str) -> PrepareError {
    let faults = plan(vec![planned(1, 0, what, 1, 5)]);
    let refused = Executor::prepare(sim.setup(), &faults).await;
    refused.err().expect("a refusal")
}

#[tokio::test(start_paused = true)]
async fn a_fault_is_journalled_injected_observed_and_healed() {
    let sim = Sim::new(5);
    let outcome = run(&sim, vec![planned(1, 0, "loss/share=40%:n2+n3", 1, 5)]).await;
    assert!(
        outcome.done[0].observed && outcome.done[0].healed,
        "{outcome:?}"
    );
    assert!(sim.when("ledger 1 intend") < sim.when("n2 condition 1 injected"));
    assert!(sim.when("n3 condition 1 injected") < sim.when("ledger 1 observed"));
    assert!(sim.when("ledger 1 heal-asked") < sim.when("n2 condition 1 undone"));
    assert!(sim.when("n3 condition 1 undone") < sim.when("ledger 1 healed"));
    assert_eq!(sim.label(1), "loss n2+n3, share=40%");
    let record = fold(&sim.world().lines).remove(0);
    assert!(record.took_effect() && !record.needs_heal());
    assert_eq!(record.heals.len(), 2);
    assert!(!sim.happened("n1 condition"));
}

#[tokio::test(start_paused = true)]
async fn an_unobserved_fault_is_still_healed() {
    let sim = Sim::new(5);
    sim.set_behaviour(1, NodeBehaviour::IgnoresRules);
    let outcome = run(&sim, vec![planned(1, 0, "cpu:n2", 1, 30)]).await;
    assert!(!outcome.done[0].observed && outcome.done[0].healed);
    assert!(sim.reason(1).contains("n2: not observed: it does not hold"));
    assert!(sim.world().nodes[1].notes.is_empty());
}

/// For example, a time service has corrected the clock. Limits that end with the process are not
/// rechecked.
#[tokio::test(start_paused = true)]
async fn a_lapsed_fault_earns_no_coverage() {
    for (what, held) in [("clock:n2", false), ("loss:n2", false), ("cpu:n2", true)] {
        let sim = Sim::new(5);
        let faults = plan(vec![planned(1, 0, what, 1, 30)]);
        let executor = Executor::prepare(sim.setup(), &faults)
            .await
            .expect("a plan");
        let (_cancel, cancelled) = watch::channel(false);
        let undone = async {
            sleep(Duration::from_secs(20)).await;
            sim.set_behaviour(1, NodeBehaviour::UndoesFaults);
        };
        let (outcome, ()) = tokio::join!(executor.run(cancelled), undone);
        assert_eq!(
            (outcome.done[0].observed, outcome.done[0].healed),
            (held, true),
            "{what}"
        );
        let record = fold(&sim.world().lines).remove(0);
        assert_eq!(
            (record.took_effect(), record.needs_heal()),
            (held, false),
            "{what}"
        );
        if !held {
            assert_eq!(
                sim.reason(1),
                "it was no longer in effect before the heal: n2: it is as it was"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unsupported_fault_is_refused_with_a_remedy() {
    let sim = Sim::new(5);
    sim.set_behaviour(2, NodeBehaviour::LacksSupport);
    let refused = refusal(&sim, "slow:one").await;
    assert!(refused.is_refusal());
    assert_eq!(
        refused.to_string(),
        "slow is not supported on n3: it is not in this kernel; take another"
    );
    // Nodes outside the target need not support the fault.
    run(&sim, vec![planned(1, 0, "slow:n1+n2", 1, 5)]).await;
    let mut setup = sim.setup();
    setup.capabilities.data = None;
    let faults = plan(vec![planned(1, 0, "disk-full:n1", 1, 5)]);
    let refused = Executor::prepare(setup, &faults)
        .await
        .err()
        .expect("a refusal");
    assert!(
        matches!(&refused, PrepareError::Missing { missing, .. } if missing == &["data folder"])
    );
    let refused = parse("loss/share=0%:n1").unwrap_err();
    assert!(matches!(refused, ParseError::Option(_)), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn exclusive_faults_do_not_overlap() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "rate:n1", 1, 20),
        planned(2, 1, "slow:n1", 2, 5),
        planned(3, 2, "loss:n1", 2, 5),
        planned(4, 1, "slow:n1", 25, 30),
    ];
    let outcome = run(&sim, faults).await;
    let observed: Vec<bool> = outcome.done.iter().map(|done| done.observed).collect();
    assert_eq!(observed, [true, false, true, true], "{:?}", sim.steps());
    assert!(outcome.done.iter().all(|done| done.healed));
    assert!(sim.reason(2).contains("fault 1 has it already"));
    assert!(!sim.happened("condition 2"), "neither injected nor healed");
}

/// Files are damaged and restored while no process has them open.
#[tokio::test(start_paused = true)]
async fn a_file_is_damaged_between_a_kill_and_a_start() {
    let sim = Sim::new(5);
    let outcome = run(&sim, vec![planned(1, 0, "bitflip/rejoin=no:n1", 1, 5)]).await;
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    let trace = sim.world().trace.clone();
    let of_n1: Vec<&str> = trace
        .iter()
        .filter_map(|entry| entry.strip_prefix("n1 "))
        .collect();
    assert_eq!(
        of_n1,
        [
            "killed",
            "condition 1 injected",
            "started",
            "killed",
            "condition 1 undone",
            "started"
        ]
    );
    let sim = Sim::new(5);
    run(&sim, vec![planned(1, 0, "bitflip/kill=no:n1", 1, 5)]).await;
    assert!(!sim.happened("killed"));
}

/// An older copy of the file lacks the writes that the node has acknowledged since.
#[tokio::test(start_paused = true)]
async fn a_node_with_damaged_data_rejoins_if_possible() {
    let of_n1 = |sim: &Sim| -> Vec<String> {
        let trace = &sim.world().trace;
        let of_n1 = trace.iter().filter_map(|entry| entry.strip_prefix("n1 "));
        of_n1.map(str::to_owned).collect()
    };
    let sim = Sim::new(5);
    let outcome = run(&sim, vec![planned(1, 0, "truncate:n1", 1, 5)]).await;
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    assert!(sim.happened("n1 wiped"), "{:?}", of_n1(&sim));
    assert!(sim.when("n1 wiped") < sim.when("n1 joined"));
    // No quorum would be left to rejoin them, so the files are restored instead.
    let sim = Sim::new(5);
    let outcome = run(&sim, vec![planned(1, 0, "truncate:all", 1, 5)]).await;
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    assert!(!sim.happened("wiped"));
    let healed = format!("{:?}", sim.world().lines);
    assert!(healed.contains("of 5 voters would be without"), "{healed}");
}

#[tokio::test(start_paused = true)]
async fn another_fault_that_holds_the_process_down_keeps_it() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "kill:n1", 1, 20),
        planned(2, 1, "remove:n1", 2, 5),
    ];
    run(&sim, faults).await;
    let starts = sim
        .world()
        .trace
        .iter()
        .filter(|e| *e == "n1 started")
        .count();
    assert_eq!(
        starts,
        1,
        "by the heal of the kill: {:#?}",
        sim.world().trace
    );
    assert!(sim.when("n1 started") > sim.when("ledger 1 heal-asked"));
}

/// All processes are killed before any node loses writes, and stay down until the heal.
#[tokio::test(start_paused = true)]
async fn lose_writes_kills_all_first_and_keeps_them_down() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "lose-writes:n1+n2", 1, 10),
        planned(2, 1, "io-error:n2", 3, 5),
    ];
    let outcome = run(&sim, faults).await;
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    for node in ["n1", "n2"] {
        for killed in ["n1", "n2"] {
            let injected = format!("{node} condition 1 injected");
            assert!(sim.when(&format!("{killed} killed")) < sim.when(&injected));
        }
        assert!(sim.when("ledger 1 heal-asked") < sim.when(&format!("{node} started")));
    }
    assert!(sim.reason(2).contains("fault 1 has it already"));
    let record = fold(&sim.world().lines).remove(0);
    // A heal script and a start script for each node.
    assert_eq!(record.heals.len(), 4);
}

/// A run that was killed in the middle is healed from its ledger, or from what it left on the nodes.
#[tokio::test(start_paused = true)]
async fn a_killed_run_is_healed_from_its_ledger_or_from_the_nodes() {
    let killed = async || {
        let sim = Sim::new(5);
        let faults = vec![
            planned(1, 0, "loss:n1", 1, 99),
            planned(2, 1, "memory:n2", 1, 99),
        ];
        let executor = Executor::prepare(sim.setup(), &plan(faults)).await;
        let executor = executor.unwrap_or_else(|error| panic!("refused: {error}"));
        let (_cancel, cancelled) = watch::channel(false);
        let running = tokio::spawn(async move { executor.run(cancelled).await });
        sleep(Duration::from_secs(10)).await;
        running.abort();
        let notes = |at: usize| sim.world().nodes[at].notes.len();
        assert_eq!((notes(0), notes(1)), (1, 1));
        sim
    };
    let sim = killed().await;
    let lines = sim.world().lines.clone();
    let ledger: Arc<dyn Ledger> = Arc::new(sim.clone());
    let clock: Arc<dyn JournalClock> = Arc::new(SimClock::default());
    let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, None).await;
    assert!(report.is_clean(), "{report:?}");
    assert!(sim.world().nodes.iter().all(|node| node.notes.is_empty()));
    // The process may have been OOM-killed.
    assert!(sim.when("n2 condition 2 undone") < sim.when("n2 script start-it"));

    let sim = killed().await;
    let refused = refusal(&sim, "loss:n3").await;
    assert!(
        matches!(refused, PrepareError::FaultsLeft { .. }),
        "{refused}"
    );
    assert!(heal_everything(&sim.nodes(), &[]).await.is_clean());
    assert!(sim.world().nodes.iter().all(|node| node.notes.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn the_final_heal_undoes_what_was_given_up_and_nothing_is_injected_after() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "fds:n1", 1, 50),
        planned(2, 1, "cpu:n2", 20, 50),
    ];
    let executor = Executor::prepare(sim.setup(), &plan(faults)).await;
    let executor = Arc::new(executor.unwrap_or_else(|error| panic!("refused: {error}")));
    let (_cancel, cancelled) = watch::channel(false);
    let runs = Arc::clone(&executor);
    let running = tokio::spawn(async move { runs.run(cancelled).await });
    sleep(Duration::from_secs(10)).await;
    assert!(executor.final_heal(FINAL_HEAL_LIMIT).await.is_clean());
    assert!(sim.happened("n1 condition 1 undone"));
    sleep(Duration::from_secs(30)).await;
    running.abort();
    assert!(!sim.happened("n2 condition 2 injected"));
}
