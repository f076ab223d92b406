//! The phases after healing: recovery, shutdown and collection.

use std::{collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};

use harness_core::{
    event::Event,
    fault,
    generator::{
        BoxGenerator, Combine, Context, Generator, Next, Op, OpSpec, ThreadSet, each_thread, repeat,
    },
    meta::{NodeData, Unread},
};
use harness_workloads::{client::Clients, replicas, systems::leftovers};
use tokio::task::JoinSet;

use super::{ActiveRun, ConductError, InterpreterCall};
use crate::{cancel::Cancel, collect, heartbeat::Heartbeat, recorder::Recorder};

/// Timeout of one recovery probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Mean interval between recovery probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Leaves out threads whose node is lost: their operations would only wait for it.
struct WithoutLost {
    inner: BoxGenerator,
    /// The node of each thread.
    nodes: Vec<Option<Arc<str>>>,
    heartbeat: Arc<Heartbeat>,
}

impl WithoutLost {
    fn threads(&self) -> ThreadSet {
        let mut threads = ThreadSet::default();
        for (thread, node) in self.nodes.iter().enumerate() {
            let node = node.as_deref();
            if !node.is_some_and(|node| self.heartbeat.is_lost(node)) {
                threads.insert(thread);
            }
        }
        threads
    }
}

impl Generator for WithoutLost {
    fn advance(&mut self, context: &Context<'_>) {
        context.within(&self.threads(), |context| self.inner.advance(context));
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        context.within(&self.threads(), |context| self.inner.peek(context))
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.inner.commit(context, op);
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        self.inner.update(context, thread, event);
    }
}

impl ActiveRun<'_> {
    /// Retries a write on every definite member until it succeeds.
    pub(super) async fn recover(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let limit = self.setup.recovery_timeout;
        self.begin_phase("recover", Some(limit))?;
        let members = self.certain_members(recorder)?;
        if members.is_empty() {
            tracing::warn!("no node is definitely a member; skipping the recovery probes");
            return Ok(());
        }
        let seed = self.setup.seed;
        let generator = each_thread(move |thread| {
            repeat(OpSpec::new("availability", ()))
                .stagger(PROBE_INTERVAL, seed.stream(&format!("recover/{thread}")))
                .until_ok()
                .boxed()
        })
        // Probe beyond the limit, so that the history can prove that recovery exceeded it.
        .time_limit(limit + PROBE_TIMEOUT)
        .boxed();
        let probes = self.setup.system.probes(&members);
        self.interpret(InterpreterCall {
            generator: self.without_lost(generator, &*probes, members.len()),
            clients: probes,
            concurrency: members.len(),
            deadlines: PROBE_TIMEOUT.into(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await
    }

    /// Stops each thread once its node is lost.
    pub(super) fn without_lost(
        &self,
        generator: BoxGenerator,
        clients: &dyn Clients,
        concurrency: usize,
    ) -> BoxGenerator {
        let Some(heartbeat) = self.heartbeat.clone() else {
            return generator;
        };
        let threads = 0..concurrency;
        WithoutLost {
            inner: generator,
            nodes: threads
                .map(|thread| clients.node_of_thread(thread))
                .collect(),
            heartbeat,
        }
        .boxed()
    }

    /// Digests each node's copy of the database. A single change is judged by its membership alone.
    pub(super) async fn dump_replicas(&mut self) {
        if let (Some(database), None) = (self.setup.system.replicas(), &self.setup.point) {
            let nodes = self.setup.nodes.iter();
            let names: Vec<String> = nodes.map(|node| node.name.to_string()).collect();
            let dumps = replicas::dump_all(database, &names).await;
            (self.meta.replicas, self.copies) = (dumps.replicas, dumps.copies);
        }
    }

    /// Kills the system's processes. The data is no longer needed, and a graceful stop of all nodes would
    /// have no node to hand leadership to.
    pub(super) async fn end_system(&mut self) {
        let Some(kill) = self.setup.system.capabilities().kill else {
            return;
        };
        let mut ending = JoinSet::new();
        for node in self.setup.nodes.clone() {
            let (kill, heartbeat) = (Arc::clone(&kill), self.heartbeat.clone());
            ending.spawn(async move {
                let name = node.name.as_str();
                collect::unless_lost(heartbeat.as_deref(), name, kill.kill(&node)).await
            });
        }
        while let Some(ended) = ending.join_next().await {
            // A lost node is reported during collection.
            if let Ok(Ok(Err(error))) = ended {
                tracing::warn!("{error}");
            }
        }
    }

    /// Removes what the system left outside its folder. If that fails, the next run tries again.
    pub(super) async fn remove_leftovers(&self) {
        // The heal of a fault may still need what the fault made.
        if self.meta.lab_dirty {
            return;
        }
        let mut removing = JoinSet::new();
        for node in self.setup.nodes.clone() {
            let heartbeat = self.heartbeat.clone();
            removing.spawn(async move {
                let (name, removal) = (node.name.as_str(), leftovers::end_run(&node));
                collect::unless_lost(heartbeat.as_deref(), name, removal).await
            });
        }
        while let Some(ended) = removing.join_next().await {
            if let Ok(Ok(Err(error))) = ended {
                tracing::warn!("{error}");
            }
        }
    }

    /// When forming started, by the controller's clock.
    fn began_wall_ns(&self) -> u64 {
        let before_ns = self.meta.phases.first().map_or(0, |phase| phase.start_ns);
        self.meta.started_wall_ns.saturating_add_signed(before_ns)
    }

    /// The faults in the ledger so far.
    pub(super) fn recorded_faults(&self) -> Result<Vec<fault::FaultRecord>, String> {
        if self.executor.is_none() {
            return Ok(Vec::new());
        }
        let unread = |error: &dyn Display| format!("ledger.jsonl cannot be read: {error}");
        let path = self.setup.folder.path("ledger.jsonl");
        let ledger = std::fs::read(path).map_err(|error| unread(&error))?;
        let lines = fault::decode(&ledger).map_err(|error| unread(&error))?;
        Ok(fault::fold(&lines))
    }

    pub(super) async fn collect(&mut self, ended_wall_ns: u64) {
        let faults = self.recorded_faults();
        let began_wall_ns = self.began_wall_ns();
        let collecting = collect::RunCollector {
            nodes: &self.setup.nodes,
            system: &self.setup.system,
            run: &self.setup.folder,
            heartbeat: self.heartbeat.as_ref(),
        };
        let mut changes = collect::change_spans(&self.changes);
        changes.extend(self.own_stop.get().cloned());
        let causes = collect::ExitCauses {
            faults: faults.as_deref().unwrap_or_default(),
            changes: &changes,
            began_wall_ns,
            started_wall_ns: self.meta.started_wall_ns,
            ended_wall_ns,
        };
        let mut names = BTreeMap::new();
        let problems = collecting
            .gather_named(&mut self.meta.nodes, &causes, &mut names)
            .await;
        if !names.is_empty() {
            let names = names
                .into_iter()
                .map(|(exit, name)| (exit, name.to_owned()));
            self.record_measurement(|measured| measured.exited_processes = names.collect());
        }
        if let Err(why) = faults {
            // Without the faults, an exit that one of them caused would count as a crash.
            for node in &mut self.meta.nodes {
                node.exits.clear();
                node.unread.push(Unread {
                    what: NodeData::Exits,
                    why: why.clone(),
                });
            }
        }
        for remark in problems.remarks {
            tracing::warn!("{remark}");
        }
        self.meta.harness_failures.extend(problems.harness_failures);
    }
}
