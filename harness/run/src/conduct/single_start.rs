//! `--only form` and `--only restart` with a data workload: all nodes are members, and one start takes the place of the load.
//!
//! ```text
//! form:              arm ──► form    ──► heal ──► form again ──► recover ──► data ──► final reads
//! restart:  data ──► arm ──► restart ──► heal ─────────────────► recover ───────────► final reads
//! ```
//!
//! A procedure of a system's file takes the place of the restart, and is repeated after the heal if it has not succeeded.
//! With `--rate`, the data is written before and during the procedure.
//!
//! The checkers are those of an ordinary run, so lost data, a second cluster and a process that no longer starts are invalid.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use async_trait::async_trait;
use harness_core::{
    generator::{Combine as _, OpSpec},
    membership::procedure,
    meta::{
        Meta,
        record::{RecordedStart, RunSettings, keys},
    },
};
use harness_lab::{Node, patience::scaled, remedy::chain};
use harness_workloads::{
    client::{Client, Completion, Invocation, PerNode},
    systems::{System, SystemError},
    workload::{
        self, Load,
        membership::{ChangeName, FORM, NamedChange, RETRY_FORM},
    },
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::timeout;

use super::{ActiveRun, ConductError, InterpreterCall};
use crate::{
    clock::RunClock,
    collect::{ChangeSpan, SIGKILL},
    recorder::Recorder,
};

/// How long the workload runs in order to write the data that the start must not lose.
pub(super) const DATA_TIME: Duration = Duration::from_secs(2);
/// A cluster that is not ready within this time is taken to be unformed, and is formed again.
const FORMED_LIMIT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SingleStart {
    Form,
    /// A restart of the node at this position in the lab.
    Restart(usize),
    /// A procedure of the system's file, on the node at this position.
    #[serde(skip)]
    Procedure(ChangeName, usize),
}

impl SingleStart {
    /// The key under which a run's record stores [`RunSettings::single_start`].
    pub const STORED_AS: &str = keys::SINGLE_START;
    /// The operation of a restart in the history. A program's own procedure may be called `restart`.
    pub const RESTART: &str = "restart-node";

    pub fn parse(text: &str, nodes: &[String]) -> Result<Self, String> {
        let change: NamedChange = text.parse()?;
        let position = match &change.node {
            None => Ok(nodes.len().saturating_sub(1)),
            Some(name) => nodes.iter().position(|node| node == name).ok_or_else(|| {
                format!("there is no node {name:?}; there are {}", nodes.join(", "))
            }),
        };
        match change.name {
            ChangeName::Form => Ok(Self::Form),
            ChangeName::Restart => position.map(Self::Restart),
            name if name.is_judged_by_data() => Ok(Self::Procedure(name, position?)),
            _ => Err(format!(
                "{text:?} does not go with a data workload; write form, restart or restart:NODE, or use --workload membership"
            )),
        }
    }

    pub fn of(meta: &Meta) -> Option<Self> {
        Some(match RunSettings::of(meta).single_start? {
            RecordedStart::Form => Self::Form,
            RecordedStart::Restart(position) => Self::Restart(position),
            RecordedStart::Procedure(position) => {
                let name = procedure::planned_names(meta).find_map(procedure::named)?;
                Self::Procedure(ChangeName::Procedure(name), position)
            }
        })
    }

    /// The position of the node that it is about. A form is about all.
    pub fn position(self) -> Option<usize> {
        match self {
            Self::Form => None,
            Self::Restart(position) | Self::Procedure(_, position) => Some(position),
        }
    }

    /// Stores the start in the record of a run. The start then takes the place of that run's load.
    pub fn store_in(self, meta: &mut Meta) {
        let recorded = match self {
            Self::Form => RecordedStart::Form,
            Self::Restart(position) => RecordedStart::Restart(position),
            Self::Procedure(_, position) => RecordedStart::Procedure(position),
        };
        RunSettings::update(meta, |settings| {
            settings.single_start = Some(recorded);
            // No client writes during the fault, so there is no service to judge.
            settings.service_bounds = None;
            settings.request_rules = None;
        });
    }

    /// The name of the start's operation in the history.
    pub fn f(self) -> &'static str {
        match self {
            Self::Form => FORM,
            Self::Restart(_) => Self::RESTART,
            Self::Procedure(name, _) => name.as_str(),
        }
    }
}

/// Performs the operations that form the cluster or restart a node.
#[derive(Clone)]
struct StartClient {
    system: Arc<dyn System>,
    nodes: Vec<Node>,
    /// The node that a restart stops and starts.
    node: Node,
    clock: RunClock,
    /// Gets the time of the restart's stop, so that the exit of the daemon is not taken for a crash.
    stop: Arc<OnceLock<ChangeSpan>>,
}

impl StartClient {
    async fn wait_until_ready(&self) -> Result<(), SystemError> {
        match self.system.save_restore() {
            Some(cluster) => cluster.ready(&self.nodes).await,
            None => Ok(()),
        }
    }

    async fn is_formed(&self) -> bool {
        if !self.do_all_processes_run().await {
            return false;
        }
        let ready = timeout(scaled(FORMED_LIMIT), self.wait_until_ready()).await;
        matches!(ready, Ok(Ok(())))
    }

    async fn do_all_processes_run(&self) -> bool {
        for (process, capabilities) in self.system.capabilities().of_each_process() {
            let Some(start) = &capabilities.start else {
                continue;
            };
            for (position, node) in self.nodes.iter().enumerate() {
                let should_run = process
                    .as_ref()
                    .is_none_or(|process| process.runs_on(position));
                if should_run && !start.is_running(node).await.unwrap_or(false) {
                    return false;
                }
            }
        }
        true
    }

    async fn restart(&self) -> Result<Completion, SystemError> {
        let (capabilities, node) = (self.system.capabilities(), &self.node);
        let (Some(stop), Some(start)) = (capabilities.stop, capabilities.start) else {
            return Ok(Completion::info(
                "not-offered",
                "the system cannot be stopped and started",
            ));
        };
        let earlier_exits = self.system.exits(node).await?.len();
        let start_ns = self.clock.now_ns();
        let stopped = stop.stop(node, None).await;
        let _ = self.stop.set(ChangeSpan {
            node: node.name.to_string(),
            start_ns,
            end_ns: self.clock.now_ns(),
            stops: true,
        });
        stopped?;
        let exits = self.system.exits(node).await?;
        let mut new_exits = exits.iter().skip(earlier_exits);
        let was_killed = new_exits.any(|exit| exit.signal == Some(SIGKILL));
        if was_killed {
            return Ok(Completion::info(
                "killed",
                "a fault ended it while it stopped, and holds it down",
            ));
        }
        start.start(node).await?;
        self.wait_until_ready()
            .await
            .map(|()| Completion::Ok(Value::Null))
    }
}

#[async_trait]
impl Client for StartClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let ended = match invocation.f {
            SingleStart::RESTART => self.restart().await,
            RETRY_FORM if self.is_formed().await => Ok(Completion::Ok(Value::Null)),
            _ => self
                .system
                .form(&self.nodes)
                .await
                .map(|()| Completion::Ok(Value::Null)),
        };
        ended.unwrap_or_else(|error| Completion::info("not-formed", chain(&error)))
    }
}

impl ActiveRun<'_> {
    pub(super) fn single_start(&self) -> Option<SingleStart> {
        SingleStart::of(&self.meta)
    }

    pub(super) fn start_call(&mut self, f: &'static str, recorder: &Recorder) -> InterpreterCall {
        let may_fail = [FORM, RETRY_FORM, SingleStart::RESTART];
        if !self.setup.plan.faults.is_empty() {
            self.record_may_fail(&may_fail);
        }
        let at = self
            .single_start()
            .and_then(SingleStart::position)
            .unwrap_or(0);
        let nodes = &self.setup.nodes;
        let client = StartClient {
            system: Arc::clone(&self.setup.system),
            nodes: nodes.clone(),
            node: nodes[at].clone(),
            clock: recorder.clock(),
            stop: Arc::clone(&self.own_stop),
        };
        InterpreterCall {
            generator: OpSpec::new(f, ()).once().boxed(),
            clients: Arc::new(PerNode::new(&nodes[at..=at], move |_, _| {
                Box::new(client.clone())
            })),
            concurrency: 1,
            deadlines: self.change_timeout().into(),
            recorder: recorder.clone(),
            cancel: self.cancel.clone(),
        }
    }

    pub(super) async fn write_data(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        workload::prepare(&self.setup.system, &self.setup.nodes, &self.setup.workload).await?;
        let load = Load {
            time_limit: scaled(DATA_TIME),
            ..self.load_parameters()
        };
        self.interpret(self.load_call(&load, recorder)).await
    }

    /// The phases that follow the heal, as the diagram at the head of this file shows them.
    pub(super) async fn finish_start(
        &mut self,
        start: SingleStart,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        if start == SingleStart::Form {
            let call = self.start_call(RETRY_FORM, recorder);
            self.interpret(call).await?;
        } else if let (Some(at), Some(system)) =
            (start.position(), self.setup.system.capabilities().start)
        {
            // The heal has started only the process that the fault hit. An error is ignored here, because the checker
            // `crashes` judges a process that does not start.
            let _ = system.start(&self.setup.nodes[at]).await;
        }
        self.finish_procedures(recorder).await?;
        self.recover(recorder).await?;
        if start == SingleStart::Form {
            match self.write_data(recorder).await {
                // `availability` judges a cluster that did not form.
                Err(ConductError::System(error)) => {
                    tracing::warn!("{}", chain(&error));
                    return Ok(());
                }
                written => written?,
            }
        }
        self.final_reads(recorder).await
    }
}
