//! Faults that wait for logs, files, queries, views and other faults, on simulated nodes in simulated time.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::sim_phases::SimPhases;
use crate::support::{Sim, plan, planned};
use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, DataFolder, LogFiles, Query, ReadCost, SourceStore, Sources, StoreReading,
};
use harness_core::{
    fault::{FaultRecord, fold},
    meta::{Moment, Trigger},
    trigger::{FaultMoment, FaultStep},
    view::{Member, MemberState, Reading, Source},
};
use harness_lab::{Node, watch::WatchTarget};
use harness_nemesis::{
    exec::{Executor, PhaseEvent, PlanOutcome, PrepareError, Setup},
    plan::parse_trigger,
    plan::{Planned, Schedule},
};
use serde_json::{Value, json};
use tokio::{
    sync::{broadcast, watch},
    time::{Instant, sleep},
};

/// The answers of the simulated system, set by the test.
#[derive(Default)]
struct CannedAnswers {
    /// The result of any SQL query.
    sql: Option<Value>,
    /// Node, status and body of GET responses.
    get: Vec<(String, u16, String)>,
    /// The members in the database.
    members: Vec<Member>,
    /// Nodes that were asked for SQL.
    queried: Vec<usize>,
}

#[derive(Clone, Default)]
struct CannedSystem(Arc<Mutex<CannedAnswers>>);

impl CannedSystem {
    fn change(&self, change: impl FnOnce(&mut CannedAnswers)) {
        change(&mut self.0.lock().expect("no test panics in it"));
    }
}

impl LogFiles for CannedSystem {
    fn log_files(&self, node: &Node) -> Vec<PathBuf> {
        vec![format!("/var/log/{}.log", node.name).into()]
    }
}

impl DataFolder for CannedSystem {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        "/data".into()
    }
}

#[async_trait]
impl Query for CannedSystem {
    async fn sql(
        &self,
        nodes: &[Node],
        _statement: &str,
        _deadline: Duration,
    ) -> Result<Option<Value>, CapabilityError> {
        let mut answers = self.0.lock().expect("no test panics in it");
        answers.queried = nodes.iter().map(|node| node.ordinal).collect();
        Ok(answers.sql.clone())
    }

    async fn get(
        &self,
        node: &Node,
        _path: &str,
        _deadline: Duration,
    ) -> Result<(u16, Vec<u8>), CapabilityError> {
        let answers = self.0.lock().expect("no test panics in it");
        let found = answers
            .get
            .iter()
            .find(|(name, ..)| node.name.as_str() == name);
        let answer = found.map_or((500, Vec::new()), |(_, status, body)| {
            (*status, body.clone().into_bytes())
        });
        Ok(answer)
    }
}

#[async_trait]
impl Sources for CannedSystem {
    fn stores(&self) -> &[SourceStore] {
        &[SourceStore {
            source: Source::Database,
            label: None,
            cost: ReadCost::Low,
        }]
    }

    async fn read(
        &self,
        node: &Node,
        place: &SourceStore,
        _deadline: Duration,
    ) -> Vec<StoreReading> {
        let answers = self.0.lock().expect("no test panics in it");
        // Only n2 knows anything.
        let members = match node.ordinal {
            1 => answers.members.clone(),
            _ => Vec::new(),
        };
        vec![StoreReading {
            label: place.label,
            reading: Reading::Members(members),
            raft: None,
        }]
    }
}

struct Scene {
    sim: Sim,
    system: CannedSystem,
    sender: broadcast::Sender<PhaseEvent>,
    cancel: watch::Sender<bool>,
    running: tokio::task::JoinHandle<PlanOutcome>,
}

fn setup(sim: &Sim, system: &CannedSystem) -> Setup {
    let mut setup = sim.setup();
    let system = Arc::new(system.clone());
    setup.capabilities.log_files = Some(system.clone());
    setup.capabilities.data = Some(system.clone());
    setup.capabilities.query = Some(system.clone());
    setup.capabilities.sources = Some(system);
    setup
}

async fn scene(plan: &Schedule) -> Scene {
    let (sim, system) = (Sim::new(5), CannedSystem::default());
    let sender = broadcast::Sender::new(16);
    let mut setup = setup(&sim, &system);
    setup.phases = Some(Arc::new(SimPhases::new(sender.clone())));
    let executor = Executor::prepare(setup, plan).await;
    let executor = executor.unwrap_or_else(|error| panic!("refused: {error}"));
    let (cancel, cancelled) = watch::channel(false);
    let running = tokio::spawn(async move { executor.run(cancelled).await });
    // Let the lanes start their watches first.
    sleep(Duration::from_millis(5)).await;
    Scene {
        sim,
        system,
        sender,
        cancel,
        running,
    }
}

impl Scene {
    async fn record(self, fault: u32) -> FaultRecord {
        let outcome = self.running.await.expect("lanes end");
        assert!(outcome.problems.is_empty(), "{outcome:?}");
        let mut records = fold(&self.sim.world().lines);
        let at = records.iter().position(|record| record.id == fault);
        records.remove(at.expect("the fault is in the ledger"))
    }

    fn is_quiet(&self) -> bool {
        self.sim.steps().is_empty()
    }
}

fn waiting(id: u32, lane: u32, what: &str, trigger: &str) -> Planned {
    let trigger = parse_trigger(trigger).unwrap_or_else(|error| panic!("{error}"));
    Planned {
        trigger: trigger.with_delay(0),
        ..planned(id, lane, what, 0, 10)
    }
}

fn with(lane: u32, step: FaultMoment, delay_ms: u64) -> FaultStep {
    FaultStep {
        lane,
        name: "cut".to_owned(),
        step,
        delay_ms,
    }
}

#[tokio::test(start_paused = true)]
async fn a_log_line_selects_the_node_that_wrote_it() {
    let plan = plan(vec![waiting(1, 0, "kill:subject", "log=lost [a-z]+#2")]);
    let scene = scene(&plan).await;
    let asked = scene.sim.watches();
    assert_eq!(asked.len(), 5, "each node's log is followed");
    let (at, request) = &asked[3];
    let paths = vec!["/var/log/n4.log".to_owned()];
    let pattern = "lost [a-z]+".to_owned();
    assert_eq!((*at, request.nth), (3, 2));
    assert_eq!(request.what, WatchTarget::Log { paths, pattern });
    sleep(Duration::from_secs(3)).await;
    assert!(scene.is_quiet(), "too early");
    scene
        .sim
        .fire_watches(3, "/var/log/n4.log", "n4 lost leadership");
    let sim = scene.sim.clone();
    let record = scene.record(1).await;
    assert_eq!(record.nodes, ["n4"]);
    assert!(record.took_effect() && !record.needs_heal());
    let triggered = record
        .triggered
        .as_ref()
        .expect("it says what it waited for");
    assert_eq!(
        triggered.what,
        "\"n4 lost leadership\" in /var/log/n4.log of n4"
    );
    assert!(triggered.bound_ns.is_some() && record.late_ns().is_some());
    assert!(sim.watches().is_empty(), "nothing is watched any more");
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_is_lost_begins_again() {
    let plan = plan(vec![waiting(1, 0, "kill:n1", "file:n2=created:snapshot-*")]);
    let scene = scene(&plan).await;
    let glob = "/data/snapshot-*".to_owned();
    let event = harness_core::trigger::FileEvent::Created;
    let [(1, request)] = &scene.sim.watches()[..] else {
        panic!("only n2 is watched")
    };
    assert_eq!(request.what, WatchTarget::File { glob, event });
    scene.sim.loses_watches();
    sleep(Duration::from_secs(1)).await;
    assert!(scene.is_quiet());
    scene.sim.fire_watches(1, "/data/snapshot-1", "");
    let record = scene.record(1).await;
    assert_eq!(record.nodes, ["n1"]);
    let what = record.triggered.expect("it waited").what;
    assert_eq!(what, "/data/snapshot-1 created on n2");
}

#[tokio::test(start_paused = true)]
async fn a_query_fires_once_it_holds() {
    let plan = plan(vec![waiting(
        1,
        0,
        "kill:n3",
        "query=sql:SELECT count(*) FROM t",
    )]);
    let scene = scene(&plan).await;
    for value in [None, Some(json!(0)), Some(Value::Null), Some(json!(""))] {
        scene.system.change(|answers| answers.sql = value);
        sleep(Duration::from_secs(1)).await;
        assert!(scene.is_quiet(), "it does not hold");
    }
    scene.system.change(|answers| answers.sql = Some(json!(3)));
    sleep(Duration::from_millis(200)).await;
    scene
        .system
        .change(|answers| assert_eq!(answers.queried, [0, 1, 2, 3, 4]));
    let record = scene.record(1).await;
    let triggered = record.triggered.expect("it waited");
    assert_eq!(triggered.what, "\"SELECT count(*) FROM t\" gave 3");
    assert!(
        triggered.bound_ns.is_some(),
        "it began since the answer before"
    );
}

#[tokio::test(start_paused = true)]
async fn an_http_response_selects_the_node_that_sent_it() {
    let plan = plan(vec![waiting(
        1,
        0,
        "pause:subject",
        "query=http:/leader~n[0-9]",
    )]);
    let scene = scene(&plan).await;
    let answer = |status, body: &str| vec![("n5".to_owned(), status, body.to_owned())];
    for wrong in [answer(200, "none"), answer(503, "n1")] {
        scene.system.change(|answers| answers.get = wrong);
        sleep(Duration::from_secs(1)).await;
        assert!(scene.is_quiet());
    }
    scene
        .system
        .change(|answers| answers.get = answer(200, "it is n1 now"));
    let record = scene.record(1).await;
    assert_eq!(record.nodes, ["n5"]);
    let what = record.triggered.expect("it waited").what;
    assert_eq!(what, "/leader of n5 answered 200 \"n1\"");
}

#[tokio::test(start_paused = true)]
async fn a_view_fires_when_a_source_shows_the_member() {
    let plan = plan(vec![waiting(
        1,
        0,
        "kill:subject",
        "view=database:n4:pending",
    )]);
    let scene = scene(&plan).await;
    let member = |state| Member {
        name: Some("n4".to_owned()),
        state: Some(state),
        ..Member::default()
    };
    scene
        .system
        .change(|answers| answers.members = vec![member(MemberState::Active)]);
    sleep(Duration::from_secs(1)).await;
    assert!(scene.is_quiet(), "it is not pending");
    scene
        .system
        .change(|answers| answers.members = vec![member(MemberState::Pending)]);
    let record = scene.record(1).await;
    assert_eq!(record.nodes, ["n4"]);
    let what = record.triggered.expect("it waited").what;
    assert_eq!(what, "database of n2 shows n4 pending");
}

#[tokio::test(start_paused = true)]
async fn absence_needs_a_non_empty_list() {
    let plan = plan(vec![waiting(1, 0, "kill:n1", "view=database:n4:absent")]);
    let scene = scene(&plan).await;
    sleep(Duration::from_secs(1)).await;
    assert!(scene.is_quiet(), "an empty list proves nothing");
    let other = Member {
        address: Some("10.77.0.12:9000".to_owned()),
        ..Member::default()
    };
    scene.system.change(|answers| answers.members = vec![other]);
    assert!(scene.record(1).await.took_effect());
}

#[tokio::test(start_paused = true)]
async fn after_an_operation_it_is_watched_on_its_node_while_it_goes_on() {
    let plan = plan(vec![waiting(1, 0, "kill:subject", "join/log=x")]);
    let scene = scene(&plan).await;
    assert!(scene.sim.watches().is_empty(), "no join has started");
    let phase = |moment, subject: &str| PhaseEvent {
        index: 7,
        time_ns: 5,
        moment,
        f: "join".into(),
        subject: Some(subject.to_owned()),
    };
    scene.sender.send(phase(Moment::Invoked, "n4")).unwrap();
    sleep(Duration::from_secs(1)).await;
    let at: Vec<usize> = scene.sim.watches().iter().map(|(at, _)| *at).collect();
    assert_eq!(at, [3]);
    scene.sender.send(phase(Moment::Completed, "n4")).unwrap();
    sleep(Duration::from_secs(1)).await;
    assert!(scene.sim.watches().is_empty(), "that join is over");
    scene.sender.send(phase(Moment::Invoked, "n5")).unwrap();
    sleep(Duration::from_secs(1)).await;
    scene.sim.fire_watches(4, "a", "x");
    let record = scene.record(1).await;
    assert_eq!(record.nodes, ["n5"]);
    let what = record.triggered.expect("it waited").what;
    assert_eq!(what, "join of n5 invoked (event 7), then \"x\" in a of n5");
}

#[tokio::test(start_paused = true)]
async fn an_unfired_watch_is_recorded() {
    for trigger in [
        "log=x",
        "file=removed:x",
        "query=sql:SELECT 0",
        "query=http:/x",
        "view=database:n4:voter",
        "join/log=x",
    ] {
        let scene = scene(&plan(vec![waiting(1, 0, "kill:n1", trigger)])).await;
        sleep(Duration::from_secs(60)).await;
        scene.cancel.send_replace(true);
        let sim = scene.sim.clone();
        let record = scene.record(1).await;
        assert!(!record.took_effect(), "{trigger}");
        assert!(
            sim.reason(1).contains("never fired"),
            "{trigger}: {}",
            sim.reason(1)
        );
    }
    let step = Planned {
        trigger: Some(Trigger::Fault(with(7, FaultMoment::Observed, 0))),
        ..planned(1, 0, "kill:n1", 0, 10)
    };
    let scene = scene(&plan(vec![step])).await;
    scene.cancel.send_replace(true);
    let sim = scene.sim.clone();
    scene.record(1).await;
    assert!(sim.reason(1).contains("a fault of lane cut to be observed"));
}

#[tokio::test(start_paused = true)]
async fn unsupported_watches_are_refused() {
    let sim = Sim::new(5);
    for trigger in [
        "log=x",
        "file=created:x",
        "query=http:/x",
        "view=raft:n1:voter",
    ] {
        let plan = plan(vec![waiting(1, 0, "kill:n1", trigger)]);
        let mut setup = sim.setup();
        setup.capabilities.data = None;
        let refused = Executor::prepare(setup, &plan).await.map(drop);
        let refused = refused.expect_err(trigger);
        assert!(matches!(refused, PrepareError::Missing { .. }), "{refused}");
        assert!(refused.is_refusal());
    }
    let system = CannedSystem::default();
    let raft = plan(vec![waiting(3, 0, "kill:n1", "view=raft:n1:voter")]);
    let refused = Executor::prepare(setup(&sim, &system), &raft)
        .await
        .map(drop);
    let refused = refused.expect_err("no raft here").to_string();
    assert!(refused.contains("there are database"), "{refused}");
    sim.refuses_watches("raise fs.inotify.max_user_watches");
    let log = plan(vec![waiting(3, 0, "kill:n1", "log=x")]);
    let refused = Executor::prepare(setup(&sim, &system), &log)
        .await
        .map(drop);
    let refused = refused.expect_err("no watch here");
    assert!(refused.is_refusal() && refused.to_string().contains("cannot wait for"));
}

#[tokio::test(start_paused = true)]
async fn a_fault_begins_and_ends_with_another() {
    let cut = Planned {
        until: Some(with(1, FaultMoment::Observed, 4_000)),
        ..planned(1, 0, "partition:n1", 5, 60)
    };
    let kill = Planned {
        trigger: Some(Trigger::Fault(with(0, FaultMoment::Observed, 2_000))),
        until: Some(with(0, FaultMoment::Healed, 3_000)),
        ..planned(2, 1, "kill:subject", 0, 50)
    };
    let began = Instant::now();
    let scene = scene(&plan(vec![cut, kill])).await;
    let sim = scene.sim.clone();
    let record = scene.record(2).await;
    assert_eq!(record.nodes, ["n1"], "the other one's node");
    let what = record.triggered.expect("it waited").what;
    assert_eq!(what, "fault 1 (partition: n1 | n2 n3 n4 n5) observed");
    let steps = sim.steps();
    let at = |step: &str| steps.iter().position(|other| other == step);
    assert!(at("1 observed") < at("2 intend"), "{steps:?}");
    assert!(at("2 observed") < at("1 heal-asked"), "{steps:?}");
    assert!(at("1 healed") < at("2 heal-asked"), "{steps:?}");
    // 5 s + 2 s + 4 s + 3 s, instead of the planned 60 s.
    let took = began.elapsed();
    assert!((14..20).contains(&took.as_secs()), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn other_selects_a_member_without_a_fault() {
    let first = planned(1, 0, "stop:n3", 1, 20);
    let second = Planned {
        trigger: Some(Trigger::Fault(with(0, FaultMoment::Asked, 100))),
        order: vec![2, 4, 0, 1, 3],
        ..planned(2, 1, "stop:other", 0, 10)
    };
    let record = scene(&plan(vec![first, second])).await.record(2).await;
    assert_eq!(
        record.nodes,
        ["n5"],
        "n3 comes first, but already has a fault"
    );
    let all = planned(1, 0, "kill:all", 1, 20);
    let other = planned(2, 1, "stop:other", 2, 10);
    let scene = scene(&plan(vec![all, other])).await;
    let sim = scene.sim.clone();
    assert!(!scene.record(2).await.took_effect());
    assert!(sim.reason(2).contains("every member already"));
}
