//! Faults at crash points, on simulated nodes with a simulated probe, in simulated time.

use std::{sync::Arc, time::Duration};

use crate::sim_phases::SimPhases;
use crate::support::{NodeBehaviour, RUN, Sim, plan, planned};
use harness_core::{
    fault::{FaultRecord, Heal, fold},
    meta::{FunctionEntry, Moment, OperationPhase, Trigger},
};
use harness_nemesis::{
    exec::{Executor, FINAL_HEAL_LIMIT, PhaseEvent, PlanOutcome, PrepareError, Stage},
    plan::Planned,
};
use tokio::{
    sync::{broadcast, watch},
    time::{sleep, timeout},
};

/// A running executor whose phases the test supplies.
struct Scene {
    sim: Sim,
    sender: broadcast::Sender<PhaseEvent>,
    phases: Arc<SimPhases>,
    cancel: watch::Sender<bool>,
    executor: Arc<Executor>,
    running: tokio::task::JoinHandle<PlanOutcome>,
}

/// A fault that lasts ten seconds from its injection. It first waits for the operation `after`.
fn waiting(id: u32, what: &str, nth: u64, after: Option<&str>) -> Planned {
    Planned {
        trigger: Some(Trigger::Function(FunctionEntry {
            name: RUN.to_owned(),
            nth,
            after: after.map(|f| OperationPhase {
                f: f.to_owned(),
                moment: Moment::Invoked,
                delay_ms: 0,
            }),
        })),
        ..planned(id, 0, what, 0, 10)
    }
}

async fn a_moment() {
    sleep(Duration::from_millis(20)).await;
}

async fn scene_on(sim: Sim, faults: Vec<Planned>) -> Scene {
    let sender = broadcast::Sender::new(16);
    let mut setup = sim.setup();
    let phases = Arc::new(SimPhases::new(sender.clone()));
    setup.phases = Some(Arc::clone(&phases) as _);
    let executor = Executor::prepare(setup, &plan(faults)).await;
    let executor = Arc::new(executor.unwrap_or_else(|error| panic!("refused: {error}")));
    sim.world().trace.clear();
    let (cancel, cancelled) = watch::channel(false);
    let runs = Arc::clone(&executor);
    let running = tokio::spawn(async move { runs.run(cancelled).await });
    a_moment().await;
    Scene {
        sim,
        sender,
        phases,
        cancel,
        executor,
        running,
    }
}

async fn scene(faults: Vec<Planned>) -> Scene {
    scene_on(Sim::new(5), faults).await
}

impl Scene {
    async fn send_phase(&self, moment: Moment, subject: &str) {
        let event = PhaseEvent {
            index: 812,
            time_ns: 5,
            moment,
            f: "join".into(),
            subject: Some(subject.to_owned()),
        };
        self.sender.send(event).expect("the lane listens");
        a_moment().await;
    }

    fn record(&self, fault: usize) -> FaultRecord {
        fold(&self.sim.world().lines).remove(fault)
    }

    fn pid(&self, at: usize) -> Option<u32> {
        self.sim.world().nodes[at].pid
    }
}

fn evidence(record: &FaultRecord, text: &str) -> bool {
    record.evidence.iter().any(|seen| seen.text.contains(text))
}

#[tokio::test(start_paused = true)]
async fn the_nth_entry_fires_and_the_heal_is_on_disk_before_arming() {
    let scene = scene(vec![waiting(1, "kill:n4", 2, None)]).await;
    assert_eq!(scene.executor.live().snapshot()[0].stage, Stage::Armed);
    scene.sim.run_function(2, 102);
    scene.sim.run_function(3, 103);
    a_moment().await;
    assert_eq!(scene.pid(3), Some(103), "the first entry is not meant");
    assert_eq!(scene.sim.steps(), ["1 intend"]);
    scene.sim.run_function(3, 103);
    a_moment().await;
    assert_eq!((scene.pid(3), scene.pid(2)), (None, Some(102)));
    let outcome = scene.running.await.unwrap();
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    assert_eq!(
        scene.sim.steps(),
        [
            "1 intend",
            "1 triggered",
            "1 asked",
            "1 observed",
            "1 heal-asked",
            "1 healed"
        ]
    );
    assert!(scene.sim.when("ledger 1 intend") < scene.sim.when("n4 armed Some(Kill)"));
    let record = fold(&scene.sim.world().lines).remove(0);
    assert_eq!(record.label, "kill n4 at main.run");
    assert_eq!(
        record.heals,
        [Heal {
            node: "n4".into(),
            script: "start-it".into()
        }]
    );
    let triggered = record.triggered.clone().unwrap();
    assert_eq!(triggered.what, "main.run entered, 2nd time, pid 103 on n4");
    assert_eq!(
        (triggered.due_ns, triggered.bound_ns),
        (triggered.fired_ns, Some(42))
    );
    assert!(record.late_ns().is_some());
    assert!(evidence(
        &record,
        "process 103 gone after SIGKILL at entry 2 of example.com/sim/main.run"
    ));
    assert!(scene.sim.happened("n4 disarmed") && scene.sim.world().nodes[3].pid.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_pause_freezes_at_the_entry_and_goes_on_when_healed() {
    let scene = scene(vec![waiting(1, "pause:n1", 1, None)]).await;
    scene.sim.run_function(0, 100);
    a_moment().await;
    assert!(scene.sim.world().nodes[0].frozen);
    let outcome = scene.running.await.unwrap();
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    assert!(!scene.sim.world().nodes[0].frozen);
    let record = fold(&scene.sim.world().lines).remove(0);
    assert_eq!(record.heals[0].script, "resume-it");
    assert!(evidence(
        &record,
        "process 100 in state T after SIGSTOP at entry 1"
    ));
}

/// The process resumes once the network is cut.
#[tokio::test(start_paused = true)]
async fn a_partition_is_cut_while_the_process_is_frozen() {
    let scene = scene(vec![waiting(1, "partition:n4", 1, None)]).await;
    scene.sim.run_function(3, 103);
    sleep(Duration::from_secs(5)).await;
    assert_eq!(scene.sim.drops(3), [0, 1, 2, 4]);
    assert!(!scene.sim.world().nodes[3].frozen, "it goes on");
    assert!(scene.sim.when("n4 entered") < scene.sim.when("n4 drops 4"));
    assert!(scene.sim.when("n4 drops 4") < scene.sim.when("n4 resumed"));
    let outcome = scene.running.await.unwrap();
    assert!(
        outcome.done[0].observed && outcome.done[0].healed,
        "{outcome:?}"
    );
    let record = fold(&scene.sim.world().lines).remove(0);
    assert_eq!(record.heals.len(), 6);
    assert_eq!(
        record.heals[5],
        Heal {
            node: "n4".into(),
            script: "resume-it".into()
        }
    );
    assert!((0..5).all(|at| scene.sim.drops(at).is_empty()));
}

#[tokio::test(start_paused = true)]
async fn it_is_watched_on_the_subject_while_the_operation_lasts_and_then_on_the_next() {
    let scene = scene(vec![waiting(1, "kill:subject", 1, Some("join"))]).await;
    assert!(!scene.sim.happened("armed"));
    scene.send_phase(Moment::Invoked, "n4").await;
    assert!(scene.sim.happened("n4 armed"));
    // The completion of another node's join does not disarm the probe.
    scene.send_phase(Moment::Completed, "n5").await;
    assert!(!scene.sim.happened("n4 disarmed"));
    scene.send_phase(Moment::Completed, "n4").await;
    assert_eq!(
        scene.sim.steps(),
        ["1 intend", "1 not-observed", "1 heal-asked", "1 healed"]
    );
    let reason = scene.sim.reason(1);
    assert_eq!(
        reason,
        format!("armed on n4 at {RUN}, never entered until the operation was over")
    );
    assert!(
        !scene.sim.happened("n4 started"),
        "nothing was to be undone"
    );
    scene.send_phase(Moment::Invoked, "n5").await;
    scene.sim.run_function(3, 103);
    scene.sim.run_function(4, 104);
    scene.send_phase(Moment::Completed, "n5").await;
    assert_eq!((scene.pid(3), scene.pid(4)), (Some(103), None));
    let record = scene.record(1);
    assert_eq!(
        (record.id, record.planned, record.nodes.as_slice()),
        (2, Some(1), &["n5".to_owned()][..])
    );
    let (mut old, mut reworded) = (record.clone(), record.clone());
    old.evidence.retain(|seen| seen.is_sentence());
    reworded.triggered = None;
    assert_eq!(reworded.facts().operation, Some(812));
    assert_eq!(old.facts(), reworded.facts());
    let what = record.triggered.unwrap().what;
    assert_eq!(
        what,
        "join of n5 invoked (event 812), then main.run entered, 1st time, pid 104 on n5"
    );
    let outcome = scene.running.await.unwrap();
    let observed: Vec<bool> = outcome.done.iter().map(|done| done.observed).collect();
    assert_eq!(observed, [false, true]);
}

/// Otherwise a fast joiner would pass the function before the probe is armed.
#[tokio::test(start_paused = true)]
async fn the_operation_begins_when_the_function_is_watched_or_cannot_be() {
    let planned = waiting(1, "kill:subject", 1, Some("join"));
    for member in ["n4", "nobody"] {
        let scene = scene(vec![planned.clone()]).await;
        let mut released = Box::pin(scene.phases.held.lock().unwrap().remove(0).released());
        let early = timeout(Duration::from_secs(1), &mut released).await;
        assert!(early.is_err(), "no phase was sent yet");
        scene.send_phase(Moment::Invoked, member).await;
        released.await;
        assert_eq!(scene.sim.happened("n4 armed"), member == "n4");
        scene.cancel.send_replace(true);
        scene.running.await.unwrap();
    }
}

/// The kill ends the operation, and its completion may be reported before the hit.
#[tokio::test(start_paused = true)]
async fn a_hit_reported_after_the_completion_counts() {
    let scene = scene(vec![waiting(1, "kill:subject", 1, Some("join"))]).await;
    scene.send_phase(Moment::Invoked, "n4").await;
    // No pause in between, so both events are pending when the lane is polled.
    scene
        .sender
        .send(PhaseEvent {
            index: 813,
            time_ns: 6,
            moment: Moment::Completed,
            f: "join".into(),
            subject: Some("n4".to_owned()),
        })
        .unwrap();
    scene.sim.run_function(3, 103);
    let outcome = scene.running.await.unwrap();
    assert!(outcome.done[0].observed && outcome.done[0].healed);
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_never_fires_is_removed_and_not_observed() {
    let scene = scene(vec![
        waiting(1, "kill:n4", 3, None),
        waiting(2, "kill:n4", 3, None),
    ])
    .await;
    scene.sim.run_function(3, 103);
    sleep(Duration::from_secs(60)).await;
    scene.cancel.send_replace(true);
    let outcome = scene.running.await.unwrap();
    assert_eq!((outcome.done.len(), outcome.skipped.len()), (1, 1));
    assert!(!outcome.done[0].observed && outcome.done[0].healed);
    let reason = scene.sim.reason(1);
    assert!(
        reason.contains("entered 1 times of the 3") && reason.contains("load ended"),
        "{reason}"
    );
    // The ledger records that this lane never fired.
    let never = fold(&scene.sim.world().lines);
    assert!(never.iter().any(FaultRecord::never_fired), "{never:?}");
    assert!(scene.sim.world().armed.is_empty());
    assert!(!scene.sim.happened("started"));
    scene.sim.run_function(3, 103);
    assert!(scene.sim.world().nodes[3].pid.is_some());
}

/// A second Ctrl-C drops the run while a probe is armed, with or without a hit.
#[tokio::test(start_paused = true)]
async fn the_final_heal_disarms_probes_and_starts_killed_processes() {
    for fired in [false, true] {
        let scene = scene(vec![waiting(1, "kill:n4", 1, None)]).await;
        scene.running.abort();
        if fired {
            scene.sim.run_function(3, 103);
        }
        let report = scene.executor.final_heal(FINAL_HEAL_LIMIT).await;
        assert!(report.is_clean(), "{report:?}");
        assert!(scene.sim.world().armed.is_empty());
        assert_eq!(scene.sim.happened("n4 started"), fired);
        scene.sim.run_function(3, 103);
        assert!(scene.pid(3).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_hit_in_another_process_does_not_count() {
    let scene = scene(vec![waiting(1, "kill:n4", 1, None)]).await;
    scene.sim.run_function(3, 999);
    let outcome = scene.running.await.unwrap();
    assert!(!outcome.done[0].observed && outcome.done[0].healed);
    let reason = scene.sim.reason(1);
    assert!(
        reason.contains("process 999 entered it, and the system's is 103"),
        "{reason}"
    );
    assert_eq!(scene.sim.world().nodes[3].pid, Some(103));
}

#[tokio::test(start_paused = true)]
async fn a_node_lost_at_the_hit_is_reported() {
    let scene = scene(vec![waiting(1, "kill:n4", 1, None)]).await;
    scene.sim.set_behaviour(3, NodeBehaviour::Unreachable);
    scene.sim.run_function(3, 103);
    let outcome = scene.running.await.unwrap();
    assert!(!outcome.done[0].observed && !outcome.done[0].healed);
    assert!(scene.sim.reason(1).contains("cannot be reached"));
    scene.sim.set_behaviour(3, NodeBehaviour::Healthy);
    assert!(scene.executor.final_heal(FINAL_HEAL_LIMIT).await.is_clean());
    assert!(scene.sim.world().nodes[3].pid.is_some());
}

/// The count restarts with the new agent, and the evidence reports the gap.
#[tokio::test(start_paused = true)]
async fn a_watch_that_is_lost_with_the_agent_is_armed_again() {
    let scene = scene(vec![waiting(1, "kill:n4", 2, None)]).await;
    scene.sim.run_function(3, 103);
    scene.sim.lose_agent(3);
    a_moment().await;
    assert_eq!(scene.sim.steps(), ["1 intend"], "it goes on");
    scene.sim.run_function(3, 103);
    a_moment().await;
    assert_eq!(scene.pid(3), Some(103), "the entry before does not count");
    scene.sim.run_function(3, 103);
    a_moment().await;
    assert_eq!(scene.pid(3), None);
    let outcome = scene.running.await.unwrap();
    assert!(outcome.done[0].observed && outcome.done[0].healed);
    let record = fold(&scene.sim.world().lines).remove(0);
    assert!(evidence(&record, "gone after SIGKILL at entry 2 of"));
    assert!(evidence(&record, "entries until then do not count"));
}

/// The signal may have been sent before the agent was lost, and must not be sent twice.
#[tokio::test(start_paused = true)]
async fn a_probe_that_may_have_fired_is_not_armed_again() {
    let scene = scene(vec![waiting(1, "kill:n4", 1, None)]).await;
    scene.sim.world().nodes[3].pid = None;
    scene.sim.lose_agent(3);
    let outcome = scene.running.await.unwrap();
    assert!(!outcome.done[0].observed && outcome.done[0].healed);
    let reason = scene.sim.reason(1);
    assert!(
        reason.contains("was lost") && reason.contains("may have been signalled"),
        "{reason}"
    );
    assert!(scene.sim.world().armed.is_empty());
    let pid = scene.sim.world().nodes[3].pid;
    assert!(pid.is_some(), "it was healed as if it had fired");
}

#[tokio::test]
async fn unusable_crash_points_are_refused_before_the_run() {
    let mut unknown = waiting(7, "kill:n4", 1, None);
    let Some(Trigger::Function(entry)) = &mut unknown.trigger else {
        panic!("a function")
    };
    entry.name = "main.rum".to_owned();
    let refused = Executor::prepare(Sim::new(5).setup(), &plan(vec![unknown])).await;
    let error = refused.err().unwrap();
    assert!(error.is_refusal() && matches!(error, PrepareError::Function { id: 7, .. }));
    let source = std::error::Error::source(&error).unwrap().to_string();
    assert!(source.contains(RUN), "{source}");

    let mut setup = Sim::new(5).setup();
    setup.capabilities.program = None;
    let faults = plan(vec![waiting(1, "kill:n4", 1, None)]);
    let error = Executor::prepare(setup, &faults).await.err().unwrap();
    assert!(
        error.is_refusal() && error.to_string().contains("functions to watch"),
        "{error}"
    );

    // The check arms only the target node, and disarms it again.
    let sim = Sim::new(5);
    Executor::prepare(sim.setup(), &faults).await.unwrap();
    assert_eq!(sim.world().trace, ["n4 armed None", "n4 disarmed"]);
}
