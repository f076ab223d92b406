//! Runs in which a node goes away: on the simulated system, with nodes that can be switched off.

use std::{
    collections::BTreeMap,
    future::pending,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use harness_capabilities::LogFiles;
use harness_core::{
    meta::{Meta, ProcessExit},
    seed::Seed,
    verdict::{CheckResult, Verdict, VerdictFile},
};
use harness_lab::{
    Address, ClockOffset, Daemon, Exec, ExitStatus, Node, NodeStream, Output, TransportError,
    transport::Transport,
};
use harness_nemesis::plan::Schedule;
use harness_run::{
    cancel::Cancel,
    check::{Limits, judge},
    clock,
    conduct::{RunSetup, conduct},
    heartbeat::HeartbeatTiming,
    live::LiveProgress,
    load::LoadedRun,
    store::RunStore,
};
use harness_workloads::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    judges,
    systems::{
        CoreDump, System, SystemError,
        sim::{self, Sim},
    },
    workload::{Workload, set},
};
use serde_json::{Value, json};

const PACE: HeartbeatTiming = HeartbeatTiming {
    every: Duration::from_millis(50),
    silent_after: Duration::from_millis(400),
    lost_after: Duration::from_millis(800),
};
const LOAD: Duration = Duration::from_secs(1);
/// Longer than any test may take, so waiting for a lost node fails the test.
const RECOVERY: Duration = Duration::from_secs(600);

/// A node that hangs when it is switched off, as a dead machine does.
#[derive(Default)]
struct Machine {
    is_off: AtomicBool,
    boots: AtomicU64,
}

impl Machine {
    async fn answer(&self) {
        if self.is_off.load(SeqCst) {
            pending::<()>().await;
        }
    }
}

struct Wire(String, Arc<Machine>);

impl Wire {
    fn no<T>(&self) -> Result<T, TransportError> {
        Err(TransportError::Refused {
            node: self.0.clone(),
            what: "anything else".to_owned(),
            source: io::ErrorKind::Unsupported.into(),
        })
    }
}

#[async_trait]
impl Transport for Wire {
    fn node(&self) -> &str {
        &self.0
    }

    async fn exec(&self, _exec: Exec) -> Result<Output, TransportError> {
        self.1.answer().await;
        Ok(Output {
            status: ExitStatus::Code(0),
            stdout: b"6.1\ncore\nunlimited\n".to_vec(),
            stderr: Vec::new(),
            stdout_dropped_bytes: 0,
            stderr_dropped_bytes: 0,
            duration: Duration::ZERO,
        })
    }

    async fn spawn(&self, _daemon: Daemon) -> Result<u32, TransportError> {
        self.no()
    }

    async fn read_file(
        &self,
        _path: &Path,
        _offset_bytes: u64,
        _limit_bytes: usize,
    ) -> Result<Vec<u8>, TransportError> {
        self.1.answer().await;
        Ok(format!("boot {}", self.1.boots.load(SeqCst)).into_bytes())
    }

    async fn write_file(&self, _: &Path, _: u32, _: &[u8]) -> Result<(), TransportError> {
        self.no()
    }

    async fn upload(&self, _: &Path, _: &Path, _: u32) -> Result<u64, TransportError> {
        self.no()
    }

    async fn download(&self, _: &Path, local: &Path, _: u64) -> Result<u64, TransportError> {
        self.1.answer().await;
        std::fs::write(local, "nothing happened\n").unwrap();
        Ok(1)
    }

    async fn connect(
        &self,
        _address: &Address,
        _timeout: Duration,
    ) -> Result<Box<dyn NodeStream>, TransportError> {
        self.no()
    }

    async fn clock_offset(&self) -> Result<ClockOffset, TransportError> {
        Ok(ClockOffset {
            wall_offset_ns: 0,
            monotonic_offset_ns: 0,
            bound_ns: 1,
        })
    }

    async fn close(&self) {}
}

/// The simulated system as if it ran on those machines.
#[derive(Clone)]
struct OnMachines {
    sim: Sim,
    /// This machine is switched off when process exits are collected.
    dies_when_read: Option<Arc<Machine>>,
}

impl LogFiles for OnMachines {
    fn log_files(&self, _node: &Node) -> Vec<PathBuf> {
        vec!["/log".into()]
    }
}

#[async_trait]
impl System for OnMachines {
    fn name(&self) -> &'static str {
        "sim"
    }

    fn capabilities(&self) -> harness_capabilities::Capabilities {
        harness_capabilities::Capabilities {
            log_files: Some(Arc::new(self.clone())),
            ..harness_capabilities::Capabilities::default()
        }
    }

    async fn versions(&self, _node: &Node) -> Result<BTreeMap<String, String>, SystemError> {
        Ok(BTreeMap::new())
    }

    async fn wipe(&self, _node: &Node) -> Result<(), SystemError> {
        Ok(())
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        self.sim.form(nodes).await
    }

    async fn prepare(
        &self,
        nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        self.sim.prepare(nodes, workload).await
    }

    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        self.sim.clients(nodes, workload)
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        Arc::new(Probes(nodes.to_vec()))
    }

    async fn exits(&self, node: &Node) -> Result<Vec<ProcessExit>, SystemError> {
        if let Some(machine) = &self.dies_when_read {
            machine.is_off.store(true, SeqCst);
        }
        let asked = node.transport.exec(Exec::new(["exits"])).await;
        asked.map_err(|error| {
            SystemError::from(harness_capabilities::CapabilityError::from(error))
        })?;
        Ok(vec![ProcessExit {
            pid: 7,
            code: None,
            signal: Some(9),
            core: false,
            wall_ns: clock::wall_ns(),
            expected: false,
        }])
    }

    async fn core_dumps(&self, _node: &Node) -> Result<Vec<CoreDump>, SystemError> {
        Ok(Vec::new())
    }
}

struct Probes(Vec<Node>);

#[async_trait]
impl Clients for Probes {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        Some(self.0[thread].name.as_str().into())
    }

    async fn open(&self, thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(Probe(self.0[thread].clone())))
    }
}

struct Probe(Node);

#[async_trait]
impl Client for Probe {
    async fn invoke(&mut self, _invocation: Invocation<'_>) -> Completion {
        let _ = self.0.transport.exec(Exec::new(["write"])).await;
        Completion::Ok(Value::Null)
    }
}

/// Three nodes; the tests disturb the second.
struct Bench {
    folder: tempfile::TempDir,
    nodes: Vec<Node>,
    second: Arc<Machine>,
}

impl Bench {
    fn new() -> Self {
        let machines: Vec<Arc<Machine>> = (0..3).map(|_| Arc::default()).collect();
        let nodes = sim::nodes(3).into_iter().zip(&machines);
        let nodes = nodes.map(|(node, machine)| Node {
            machine: None,
            identity: std::sync::Arc::default(),
            transport: Arc::new(Wire(node.name.to_string(), Arc::clone(machine))),
            ..node
        });
        Self {
            folder: tempfile::tempdir().unwrap(),
            nodes: nodes.collect(),
            second: Arc::clone(&machines[1]),
        }
    }

    /// Executes a run and checks it from its folder.
    async fn run(&self, dies_when_read: bool, live: &LiveProgress) -> VerdictFile {
        let folder = RunStore::new(self.folder.path(), None)
            .create("machines", clock::wall_ns())
            .unwrap();
        let names: Vec<&str> = self.nodes.iter().map(|node| node.name.as_str()).collect();
        let workload = set::workload();
        let mut options = workload.options();
        options["live_nodes"] = json!(names);
        options["recovery_timeout_ms"] = json!(500);
        let dies_when_read = dies_when_read.then(|| Arc::clone(&self.second));
        let setting = RunSetup {
            releases: Vec::new(),
            script: Default::default(),
            skipped_operations: Vec::new(),
            saved_cluster: None,
            records_coverage: false,
            system: Arc::new(OnMachines {
                sim: Sim::new(Seed(1), None),
                dies_when_read,
            }),
            nodes: self.nodes.clone(),
            meta: Meta {
                workload: workload.name().to_owned(),
                workload_options: options,
                time_limit_s: LOAD.as_secs_f64(),
                nemesis: vec!["none".to_owned()],
                ..Meta::default()
            },
            workload,
            plan: Schedule::default(),
            seed: Seed(1),
            concurrency: 3,
            rate: Some(100.0),
            time_limit: LOAD,
            op_timeout: Duration::from_secs(1),
            recovery_timeout: RECOVERY,
            sample_interval: Duration::from_secs(1),
            agent_heals_after: Duration::from_secs(30),
            heartbeat: PACE,
            leave_running: false,
            folder: folder.clone(),
            active_ledger: None,
            point: None,
            functions: None,
        };
        conduct(setting, live, &Cancel::new()).await.unwrap();
        let run = LoadedRun::load(folder).unwrap();
        let logs = run.log_texts();
        let limits = Limits {
            time: Duration::from_secs(60),
            memory_bytes: 1 << 30,
            memory_set_by: "--memory",
        };
        judge(
            &judges::checkers(&run.meta).unwrap(),
            &run.input(&logs),
            limits,
        )
    }
}

#[track_caller]
fn result<'a>(file: &'a VerdictFile, name: &str) -> &'a CheckResult {
    let mut results = file.results.iter();
    results.find(|result| result.checker == name).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_stay_are_read_and_the_run_is_valid() {
    let file = Bench::new().run(false, &LiveProgress::default()).await;
    assert_eq!(file.verdict, Verdict::Valid, "{file:?}");
    assert_eq!(
        result(&file, "completeness").summary,
        "the run went to its end, and 3 nodes were read"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_dies_in_the_load_is_shown_named_and_not_waited_for() {
    let bench = Bench::new();
    let live = Arc::new(LiveProgress::default());
    let (second, shown) = (Arc::clone(&bench.second), Arc::clone(&live));
    let watching = tokio::spawn(async move {
        while shown.snapshot().phase != "load" {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(shown.snapshot().silent.is_empty());
        second.is_off.store(true, SeqCst);
        while shown.snapshot().silent.is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        shown.snapshot()
    });
    let began = Instant::now();
    let file = bench.run(false, &live).await;
    assert!(began.elapsed() < RECOVERY / 2, "it was waited for");
    let moment = watching.await.unwrap();
    assert_eq!(moment.silent[0].0, "sim2", "{moment:?}");
    assert_eq!(file.verdict, Verdict::Unknown, "{file:?}");
    let summary = &result(&file, "completeness").summary;
    assert!(
        summary.starts_with("sim2 has not answered since "),
        "{summary}"
    );
    for name in ["availability", "crashes", "logs"] {
        let found = result(&file, name);
        assert_eq!(found.verdict, Verdict::Unknown, "{found:?}");
        assert!(found.summary.contains("sim2"), "{found:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_dies_while_it_is_read_makes_the_run_unknown() {
    let file = Bench::new().run(true, &LiveProgress::default()).await;
    assert_eq!(file.verdict, Verdict::Unknown, "{file:?}");
    let summary = &result(&file, "completeness").summary;
    assert!(
        summary.starts_with("sim2 has not answered since "),
        "{summary}"
    );
    assert_eq!(result(&file, "availability").verdict, Verdict::Valid);
}

#[tokio::test(flavor = "multi_thread")]
async fn unexpected_reboot_makes_the_run_unknown() {
    let bench = Bench::new();
    let live = Arc::new(LiveProgress::default());
    let (second, shown) = (Arc::clone(&bench.second), Arc::clone(&live));
    let restarting = tokio::spawn(async move {
        while shown.snapshot().operations.total.ok < 30 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        second.boots.store(1, SeqCst);
    });
    let file = bench.run(false, &live).await;
    restarting.await.unwrap();
    assert_eq!(file.verdict, Verdict::Unknown, "{file:?}");
    let summary = &result(&file, "completeness").summary;
    assert!(summary.contains("sim2 was restarted"), "{summary}");
}
