//! Restarts, reboots, wipes, leader transfers, guards and simultaneous signals, on simulated nodes in
//! simulated time.

use std::{sync::Arc, time::Duration};

use crate::support::{NodeBehaviour, Sim, SimClock, plan, planned};
use harness_core::{
    fault::{Heal, Intent, LedgerLine, LedgerStep, fold},
    frame::guard::GuardHealed,
};
use harness_nemesis::{
    exec::{
        Cause, Executor, FINAL_HEAL_LIMIT, JournalClock, Ledger, PlanOutcome, PrepareError, Setup,
        heal_ledger,
    },
    plan::{Planned, Schedule},
};
use tokio::{sync::watch, time::sleep};

async fn done(sim: &Sim, setup: Setup, faults: Vec<Planned>) -> (Arc<Executor>, PlanOutcome) {
    let plan: Schedule = plan(faults);
    let executor = Executor::prepare(setup, &plan).await;
    let executor = Arc::new(executor.unwrap_or_else(|error| panic!("refused: {error}")));
    let (_cancel, cancelled) = watch::channel(false);
    let outcome = executor.run(cancelled).await;
    assert!(outcome.problems.is_empty(), "{outcome:?}");
    assert!(!sim.world().lines.is_empty());
    (executor, outcome)
}

fn evidence_text(sim: &Sim, fault: u32) -> String {
    let records = fold(&sim.world().lines);
    let record = records.iter().find(|record| record.id == fault);
    let record = record.expect("a fault of that number");
    let texts = record.evidence.iter().map(|seen| seen.text.as_str());
    texts
        .chain(record.problems.iter().map(String::as_str))
        .collect::<Vec<_>>()
        .join("; ")
}

fn with_agents(sim: &Sim) -> Setup {
    sim.world().has_agents = true;
    sim.setup()
}

#[tokio::test(start_paused = true)]
async fn a_restart_is_another_process_and_undoes_itself() {
    let sim = Sim::new(5);
    let (_, outcome) = done(
        &sim,
        sim.setup(),
        vec![planned(1, 0, "restart:n1+n2", 1, 5)],
    )
    .await;
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    assert!(sim.when("n1 stopped") < sim.when("n1 started"));
    assert!(sim.world().nodes[0].pid.is_some_and(|pid| pid > 200));
    assert!(
        evidence_text(&sim, 1).contains("then process"),
        "{}",
        evidence_text(&sim, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_restart_is_not_observed_and_is_started_by_the_heal() {
    let sim = Sim::new(5);
    sim.set_behaviour(0, NodeBehaviour::WontStart);
    let faults = vec![planned(1, 0, "restart:n1", 1, 5)];
    let (executor, outcome) = done(&sim, sim.setup(), faults).await;
    assert!(!outcome.done[0].observed && !outcome.done[0].healed);
    sim.set_behaviour(0, NodeBehaviour::Healthy);
    assert!(executor.final_heal(FINAL_HEAL_LIMIT).await.is_clean());
    assert!(sim.world().nodes[0].pid.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_held_process_is_not_restarted_or_wiped() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "kill:n1", 1, 20),
        planned(2, 1, "pause:n2", 1, 20),
        planned(3, 2, "restart:n1", 3, 6),
        planned(4, 3, "wipe:n1", 4, 6),
        planned(5, 4, "restart:n2", 5, 6),
        planned(6, 5, "wipe:n2", 5, 6),
    ];
    let (_, outcome) = done(&sim, sim.setup(), faults).await;
    let observed: Vec<u32> = outcome
        .done
        .iter()
        .filter(|done| done.observed)
        .map(|done| done.planned)
        .collect();
    assert_eq!(observed, [1, 2]);
    assert!(outcome.done.iter().all(|done| done.healed), "{outcome:?}");
    assert!(!sim.happened("wiped") && !sim.happened("n1 stopped"));
    assert!((0..2).all(|at| sim.world().nodes[at].pid.is_some() && !sim.world().nodes[at].frozen));
}

/// The booting node has no guard, no rules and no traffic, for longer than a partition retries.
#[tokio::test(start_paused = true)]
async fn faults_that_overlap_a_boot_are_observed_and_healed() {
    for fault in [
        "partition:n2",
        "partition:n1",
        "partition:deaf:n1",
        "partition:mute:n2",
    ] {
        // Injected together with the boot, injected during it, and healed during it.
        for (from_s, to_s) in [(5, 40), (6, 40), (1, 10)] {
            let sim = Sim::new(5);
            sim.world().has_agents = true;
            sim.world().nodes[1].boot_time = Duration::from_secs(14);
            let faults = vec![
                planned(1, 0, "reboot:n2", 5, 30),
                planned(2, 1, fault, from_s, to_s),
            ];
            let (_, outcome) =
                done(&sim, sim.setup_with_guards(Duration::from_secs(30)), faults).await;
            let results: Vec<_> = outcome
                .done
                .iter()
                .map(|done| (done.observed, done.healed))
                .collect();
            assert_eq!(
                results,
                [(true, true); 2],
                "{fault} at {from_s} s: {} {}",
                evidence_text(&sim, 1),
                evidence_text(&sim, 2)
            );
        }
    }
}

/// The boot outlasts the load, and the time that the other lane has for its heal.
#[tokio::test(start_paused = true)]
async fn a_long_boot_is_followed_to_its_end() {
    let sim = Sim::new(5);
    sim.world().nodes[1].boot_time = Duration::from_secs(200);
    let plan = plan(vec![
        planned(1, 0, "pause:n2", 5, 15),
        planned(2, 1, "reboot:n2", 10, 20),
        planned(3, 1, "reboot:n3", 30, 40),
    ]);
    let setup = sim.setup_with_guards(Duration::from_secs(30));
    let executor = Executor::prepare(setup, &plan).await.expect("a plan");
    let (end_load, load_ended) = watch::channel(false);
    let (outcome, ()) = tokio::join!(executor.run(load_ended), async {
        sleep(Duration::from_secs(60)).await;
        end_load.send_replace(true);
    });
    let results = outcome.done.iter().map(|done| (done.observed, done.healed));
    assert_eq!(
        Vec::from_iter(results),
        [(true, true); 2],
        "{} {}",
        evidence_text(&sim, 1),
        evidence_text(&sim, 2)
    );
    assert!(evidence_text(&sim, 2).contains("back after 200."));
    assert_eq!(outcome.skipped[0].reason, "the load ended");
}

#[tokio::test(start_paused = true)]
async fn a_reboot_is_observed_and_keeps_partitions_active() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "partition:n1|n2+n3", 1, 30),
        planned(2, 1, "reboot:n1", 5, 15),
    ];
    let setup = with_agents(&sim);
    let executor = Executor::prepare(setup, &plan(faults))
        .await
        .expect("a plan");
    let executor = Arc::new(executor);
    let (_cancel, cancelled) = watch::channel(false);
    let running = {
        let executor = Arc::clone(&executor);
        tokio::spawn(async move { executor.run(cancelled).await })
    };
    sleep(Duration::from_secs(10)).await;
    assert_eq!(
        sim.world().nodes[0].pid,
        None,
        "the system is down until the heal"
    );
    assert_eq!(sim.drops(0), [1, 2], "a boot is no way out of a partition");
    let outcome = running.await.expect("no panic");
    assert!(
        outcome.done.iter().all(|done| done.observed && done.healed),
        "{outcome:?}"
    );
    let text = evidence_text(&sim, 2);
    assert!(
        text.contains("began at tick 0 and now at 1")
            && text.contains("the system that ran is gone"),
        "{text}"
    );
    assert!(sim.world().nodes[0].pid.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_boot_is_refused_where_no_agent_can_do_it() {
    let sim = Sim::new(5);
    let plan = plan(vec![planned(1, 0, "reboot:n1", 1, 5)]);
    let error = Executor::prepare(sim.setup(), &plan)
        .await
        .err()
        .expect("refused");
    assert!(
        matches!(error, PrepareError::NoReboot { .. }) && error.is_refusal(),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_boot_is_refused_without_the_right_to_it_and_on_our_own_machine() {
    let own = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").expect("a boot id");
    let may = "CapEff:\t000001fffcfeffff";
    let first = "pid:[4026531836]";
    for (looks, word) in [
        (
            format!("CapEff:\t000001fffc8effff\nother\n{first}\n"),
            "CAP_SYS_BOOT",
        ),
        ("nothing of the kind\n".to_owned(), "CAP_SYS_BOOT"),
        (
            format!("{may}\n{own}{first}\n"),
            "the machine that the harness runs on",
        ),
        // A container of ours that shows our own boot id is not the machine.
        (format!("{may}\n{own}pid:[4026532411]\n"), ""),
    ] {
        let sim = Sim::new(5);
        let setup = with_agents(&sim);
        sim.world().reboot_check_output = looks.clone();
        let plan = plan(vec![planned(1, 0, "reboot:n1", 1, 5)]);
        match Executor::prepare(setup, &plan).await {
            Ok(_) => assert_eq!(word, "", "{looks}"),
            Err(error) => {
                assert!(error.is_refusal(), "{error}");
                assert!(
                    !word.is_empty() && error.to_string().contains(word),
                    "{looks}: {error}"
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_node_is_closed_to_other_faults_until_it_rejoins() {
    let sim = Sim::new(5);
    let faults = vec![
        planned(1, 0, "wipe:n2", 1, 10),
        planned(2, 1, "kill:n2", 3, 5),
    ];
    let (_, outcome) = done(&sim, sim.setup(), faults).await;
    assert!(outcome.done.iter().all(|done| done.healed), "{outcome:?}");
    assert!(outcome.done[0].observed && !outcome.done[1].observed);
    assert!(
        evidence_text(&sim, 2).contains("was wiped by fault 1"),
        "{}",
        evidence_text(&sim, 2)
    );
    assert!(!sim.happened("n2 started") && !sim.happened("n2 killed"));
    assert!(sim.when("n2 removed, by force true") < sim.when("n2 stands by"));
    assert!(sim.when("n2 stands by") < sim.when("n2 joined"));
    assert!(
        evidence_text(&sim, 1).contains("rejoined through n1"),
        "{}",
        evidence_text(&sim, 1)
    );
    let heals = fold(&sim.world().lines)[0].heals.clone();
    assert_eq!(
        (heals[0].node.as_str(), heals[0].script.as_str()),
        ("n2", "wipe-it")
    );
}

#[tokio::test(start_paused = true)]
async fn wipe_and_rejoin_need_a_quorum() {
    let sim = Sim::new(5);
    sim.world().voters = Some(vec![0, 1, 2]);
    let faults = vec![
        planned(1, 0, "wipe:n1+n2", 1, 5),
        planned(2, 0, "wipe:n1+n4", 10, 20),
    ];
    let (_, outcome) = done(&sim, sim.setup(), faults).await;
    assert!(
        !outcome.done[0].observed && outcome.done[0].healed,
        "{outcome:?}"
    );
    assert!(
        evidence_text(&sim, 1).contains("2 of 3 voters"),
        "{}",
        evidence_text(&sim, 1)
    );
    assert!(
        outcome.done[1].observed && outcome.done[1].healed,
        "{}",
        evidence_text(&sim, 2)
    );

    let sim = Sim::new(3);
    let mut fault = planned(1, 0, "wipe:n1", 1, 5);
    fault.order = vec![0, 1, 2];
    let setup = sim.setup();
    let executor = Arc::new(
        Executor::prepare(setup, &plan(vec![fault]))
            .await
            .expect("a plan"),
    );
    let (_cancel, cancelled) = watch::channel(false);
    let running = {
        let executor = Arc::clone(&executor);
        tokio::spawn(async move { executor.run(cancelled).await })
    };
    sleep(Duration::from_secs(3)).await;
    (sim.world().nodes[1].pid, sim.world().nodes[2].pid) = (None, None);
    assert!(!running.await.expect("no panic").done[0].healed);
    let report = executor.final_heal(FINAL_HEAL_LIMIT).await;
    assert_eq!(
        report.failures().next().map(|trouble| trouble.cause),
        Some(Cause::System)
    );
    assert!(!report.is_clean() && !report.lab_is_dirty());
}

#[tokio::test(start_paused = true)]
async fn a_wipe_is_refused_where_a_workload_changes_the_membership() {
    let sim = Sim::new(5);
    let plan = plan(vec![planned(1, 0, "wipe:n1", 1, 5)]);
    let setup = sim.setup_with_members(&["n1", "n2", "n3"]);
    let error = Executor::prepare(setup, &plan)
        .await
        .err()
        .expect("refused");
    assert!(
        error.is_refusal() && error.to_string().contains("--workload"),
        "{error}"
    );
    let mut setup = sim.setup();
    setup.capabilities.membership = None;
    let error = Executor::prepare(setup, &plan)
        .await
        .err()
        .expect("refused");
    assert!(
        error.is_refusal() && error.to_string().contains("no membership"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn leadership_goes_to_a_voter_that_does_not_lead() {
    let sim = Sim::new(5);
    sim.world().leader = Some(0);
    sim.world().voters = Some(vec![0, 2, 3]);
    let faults = vec![
        planned(1, 0, "leader-transfer:one", 1, 5),
        planned(2, 0, "leader-transfer:n2+n3+n4", 8, 12),
        planned(3, 0, "leader-transfer:n2+n5", 15, 20),
    ];
    let (_, outcome) = done(&sim, sim.setup(), faults).await;
    let observed: Vec<bool> = outcome.done.iter().map(|done| done.observed).collect();
    assert_eq!(observed, [true, true, false]);
    assert!(outcome.done.iter().all(|done| done.healed));
    assert!(
        evidence_text(&sim, 1).contains("n1 led before"),
        "{}",
        evidence_text(&sim, 1)
    );
    assert_eq!(sim.label(2), "leader-transfer n2+n3+n4: n4");
    assert!(
        evidence_text(&sim, 3).contains("none of them is a voter"),
        "{}",
        evidence_text(&sim, 3)
    );
    assert_eq!(sim.world().leader, Some(3));
}

#[tokio::test(start_paused = true)]
async fn agents_signal_several_nodes_at_one_instant() {
    for (kind, signal, by_system) in [("kill", "Kill", "killed"), ("pause", "Stop", "paused")] {
        let sim = Sim::new(5);
        let setup = with_agents(&sim);
        let faults = vec![planned(1, 0, &format!("{kind}:n1+n2+n3"), 1, 5)];
        let (_, outcome) = done(&sim, setup, faults).await;
        assert!(
            outcome.done[0].observed && outcome.done[0].healed,
            "{}",
            evidence_text(&sim, 1)
        );
        // The system's own capability reaches the descendants, and must not come before any agent's signal.
        let nodes = ["n1", "n2", "n3"];
        let signalled = nodes.map(|node| sim.when(&format!("{node} {signal} at true")));
        let followed = nodes.map(|node| sim.when(&format!("{node} {by_system}")));
        assert!(signalled.iter().max() < followed.iter().min(), "{kind}");
        assert!(
            evidence_text(&sim, 1).contains("sent 9 µs after the instant"),
            "{}",
            evidence_text(&sim, 1)
        );
        assert!(
            (0..3).all(|at| sim.world().nodes[at].pid.is_some() && !sim.world().nodes[at].frozen)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_process_does_not_spare_the_other_nodes() {
    let sim = Sim::new(5);
    sim.world().nodes[1].pid = None;
    let setup = with_agents(&sim);
    let (_, outcome) = done(&sim, setup, vec![planned(1, 0, "kill:n1+n2+n3", 1, 5)]).await;
    assert!(
        outcome.done[0].observed && outcome.done[0].healed,
        "{}",
        evidence_text(&sim, 1)
    );
    assert!(
        evidence_text(&sim, 1).contains("no process is running"),
        "{}",
        evidence_text(&sim, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn guards_know_a_fault_before_it_is_injected_and_forget_it_when_it_is_healed() {
    let sim = Sim::new(5);
    let setup = sim.setup_with_guards(Duration::from_secs(10));
    let faults = vec![
        planned(1, 0, "partition:n1|n2", 1, 21),
        planned(2, 1, "kill:n1", 5, 11),
    ];
    let (executor, outcome) = done(&sim, setup, faults).await;
    assert!(
        outcome.done.iter().all(|done| done.observed && done.healed),
        "{outcome:?}"
    );
    assert!(sim.when("ledger 1 intend") < sim.when("n1 guarded"));
    assert!(sim.when("n1 guarded") < sim.when("n1 drops 1"));
    assert!(sim.when("n1 guarded") < sim.when("ledger 1 asked"));
    let requests = sim.world().nodes[0].guarded.clone();
    let both = requests
        .iter()
        .find(|request| request.heals.len() == 2)
        .expect("both at once");
    assert_eq!(both.run, "this-run");
    assert_eq!(both.lease_ms, 10_000);
    assert_eq!(
        both.heals.iter().map(|heal| heal.fault).collect::<Vec<_>>(),
        [1, 2]
    );
    // Twenty seconds of faults and a renewal every two.
    assert!(requests.len() > 10, "{}", requests.len());
    assert!(
        requests
            .last()
            .is_some_and(|request| request.heals.is_empty())
    );
    let elsewhere = sim.world().nodes[4].guarded.clone();
    assert!(
        elsewhere.iter().all(|request| request.heals.is_empty()),
        "nothing holds there"
    );
    drop(executor);
    let count = requests.len();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(
        sim.world().nodes[0].guarded.len(),
        count,
        "renewals have stopped"
    );
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_no_guard_could_undo_is_not_injected() {
    let sim = Sim::new(5);
    let setup = sim.setup_with_guards(Duration::from_secs(10));
    let plan = plan(vec![planned(1, 0, "kill:n1+n2", 10, 15)]);
    let executor = Arc::new(Executor::prepare(setup, &plan).await.expect("a plan"));
    let (_cancel, cancelled) = watch::channel(false);
    let running = {
        let executor = Arc::clone(&executor);
        tokio::spawn(async move { executor.run(cancelled).await })
    };
    sleep(Duration::from_secs(5)).await;
    sim.set_behaviour(1, NodeBehaviour::Unreachable);
    let outcome = running.await.expect("no panic");
    assert!(!outcome.done[0].observed);
    assert!(
        evidence_text(&sim, 1).contains("no guard could be set"),
        "{}",
        evidence_text(&sim, 1)
    );
    assert!(!sim.happened("killed") && !sim.happened("n1 Kill"));
}

fn healed(run: &str, fault: u32, wall_ns: i64) -> GuardHealed {
    GuardHealed {
        run: run.to_owned(),
        fault,
        silent_ms: 10_100,
        wall_ns,
        monotonic_ns: 5,
        problem: None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_self_heal_is_recorded_once_and_earns_no_coverage() {
    let sim = Sim::new(5);
    let setup = sim.setup_with_guards(Duration::from_secs(10));
    let executor = Executor::prepare(setup, &plan(vec![planned(1, 0, "kill:n1", 1, 21)])).await;
    let executor = Arc::new(executor.expect("a plan"));
    let (_cancel, cancelled) = watch::channel(false);
    let running = {
        let executor = Arc::clone(&executor);
        tokio::spawn(async move { executor.run(cancelled).await })
    };
    sleep(Duration::from_secs(10)).await;
    sim.world().nodes[0].healed = vec![healed("this-run", 1, 0)];
    assert!(running.await.expect("no panic").done[0].healed);
    let steps = sim.steps();
    assert_eq!(
        steps.iter().filter(|step| *step == "1 self-healed").count(),
        1,
        "{steps:?}"
    );
    let record = fold(&sim.world().lines).remove(0);
    assert!(record.self_healed && !record.took_effect() && !record.needs_heal());
    assert!(
        evidence_text(&sim, 1).contains("after 10.1 s without contact"),
        "{}",
        evidence_text(&sim, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn replay_disarms_guards_first_and_records_their_heals() {
    let sim = Sim::new(5);
    sim.world().has_agents = true;
    let setup = sim.setup_with_guards(Duration::from_secs(10));
    let executor = Executor::prepare(setup, &plan(vec![planned(1, 0, "kill:n1", 1, 60)])).await;
    let executor = Arc::new(executor.expect("a plan"));
    let (_cancel, cancelled) = watch::channel(false);
    let running = {
        let executor = Arc::clone(&executor);
        tokio::spawn(async move { executor.run(cancelled).await })
    };
    sleep(Duration::from_secs(5)).await;
    running.abort();
    drop(executor);
    // One of this run, and one that was healed before this fault was intended.
    sim.world().nodes[0].healed = vec![healed("this-run", 1, i64::MAX), healed("older", 1, -1)];
    let lines = sim.world().lines.clone();
    let ledger: Arc<dyn Ledger> = Arc::new(sim.clone());
    let clock: Arc<dyn JournalClock> = Arc::new(SimClock::default());
    let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, None).await;
    assert!(report.is_clean(), "{report:?}");
    assert!(sim.when("n1 idle") < sim.when("n1 script start-it"));
    let steps = sim.steps();
    assert_eq!(
        steps.iter().filter(|step| *step == "1 self-healed").count(),
        1,
        "{steps:?}"
    );
    assert!(
        fold(&sim.world().lines)
            .iter()
            .all(|record| !record.needs_heal() && record.self_healed)
    );
    assert!(
        sim.world().nodes[0]
            .guarded
            .last()
            .is_some_and(|request| request.purge)
    );
}

/// The controller is killed while a node is wiped. The fault is not healed until the node rejoins.
#[tokio::test(start_paused = true)]
async fn replay_rejoins_or_reports_a_wiped_node() {
    let sim = Sim::new(5);
    let faults = plan(vec![planned(1, 0, "wipe:n2", 1, 60)]);
    let executor = Arc::new(
        Executor::prepare(sim.setup(), &faults)
            .await
            .expect("a plan"),
    );
    let (_cancel, cancelled) = watch::channel(false);
    let running = tokio::spawn(async move { executor.run(cancelled).await });
    sleep(Duration::from_secs(5)).await;
    running.abort();
    let (ledger, clock): (Arc<dyn Ledger>, Arc<dyn JournalClock>) =
        (Arc::new(sim.clone()), Arc::new(SimClock::default()));

    // Without capabilities, as with an older ledger, every attempt reports the lost data.
    for _ in 0..2 {
        let lines = sim.world().lines.clone();
        let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, None).await;
        assert!(!report.is_clean() && report.only_data_left(), "{report:#?}");
        let trouble = report.failures().next().expect("what is left").to_string();
        assert_eq!(
            trouble,
            "n2: its data were removed by the fault, and it is no longer a member"
        );
        let record = fold(&sim.world().lines).remove(0);
        assert!(record.needs_heal() && !record.blocks_a_run());
    }

    let capabilities = sim.setup().capabilities;
    let lines = sim.world().lines.clone();
    for at in [0, 2, 3, 4] {
        sim.set_behaviour(at, NodeBehaviour::WontStart);
    }
    let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, Some(&capabilities)).await;
    assert!(report.only_data_left(), "{report:#?}");
    let trouble = report.failures().next().expect("what is left").to_string();
    assert!(
        trouble.contains("could not rejoin: no member answers"),
        "{trouble}"
    );

    for at in [0, 2, 3, 4] {
        sim.set_behaviour(at, NodeBehaviour::Healthy);
    }
    let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, Some(&capabilities)).await;
    assert!(report.is_clean(), "{report:#?}");
    assert!(
        evidence_text(&sim, 1).contains("rejoined through n1"),
        "{}",
        evidence_text(&sim, 1)
    );
    assert!(sim.world().nodes[1].pid.is_some() && !fold(&sim.world().lines)[0].needs_heal());
}

/// Each wipe alone is permitted. The second is refused when both have their heal scripts in the ledger.
#[tokio::test(start_paused = true)]
async fn a_wipe_that_is_refused_at_the_last_moment_is_never_asked() {
    let sim = Sim::new(5);
    sim.world().voters = Some(vec![0, 1, 2]);
    let faults = vec![
        planned(1, 0, "wipe:n1", 1, 5),
        planned(2, 1, "wipe:n2", 1, 5),
    ];
    done(&sim, sim.setup(), faults).await;
    let records = fold(&sim.world().lines);
    let (asked, refused): (Vec<_>, Vec<_>) = records.iter().partition(|it| it.asked_ns.is_some());
    assert_eq!((asked.len(), refused.len()), (1, 1), "{records:#?}");
    assert!(asked[0].took_effect());
    assert!(refused[0].problems[0].contains("2 of 3 voters"));
}

#[tokio::test(start_paused = true)]
async fn a_ledger_wipes_a_node_only_if_the_wipe_was_asked() {
    use LedgerStep::{Asked, HealAsked};
    let unseen = |reason: &str| LedgerStep::NotObserved {
        reason: reason.to_owned(),
    };
    let released_refusal =
        "2 of 3 voters would be without their data, and the others could not let them in again";
    for (steps, wipes) in [
        (vec![], false),
        (vec![unseen("refused in any words")], false),
        (vec![unseen("refused in any words"), HealAsked], false),
        (vec![Asked, unseen(released_refusal)], false),
        (vec![Asked, unseen(released_refusal), HealAsked], false),
        (vec![Asked], true),
        (vec![Asked, unseen("n1: no answer within 120 s")], true),
    ] {
        let sim = Sim::new(5);
        let intent = LedgerStep::Intend(Intent {
            kind: "wipe".to_owned(),
            nodes: vec!["n1".to_owned()],
            heals: vec![Heal {
                node: "n1".to_owned(),
                script: "wipe-it".to_owned(),
            }],
            ..Intent::default()
        });
        let line = |step| LedgerLine {
            fault: 1,
            time_ns: 0,
            wall_ns: 0,
            step,
        };
        let lines = Vec::from_iter([intent].into_iter().chain(steps.clone()).map(line));
        let (ledger, clock): (Arc<dyn Ledger>, Arc<dyn JournalClock>) =
            (Arc::new(sim.clone()), Arc::new(SimClock::default()));
        let report = heal_ledger(&lines, &sim.nodes(), &ledger, &clock, None).await;
        assert_eq!(sim.happened("wipe-it"), wipes, "{steps:?}");
        assert_eq!(report.is_clean(), !wipes, "{steps:?}: {report:#?}");
    }
}
