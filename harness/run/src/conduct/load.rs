//! The `load` phase.

use std::sync::Arc;

use harness_checkers::revisions;
use harness_lab::Node;
use harness_nemesis::{
    exec::{Executor, GuardSetting, Setup},
    line_points::LinePoints,
    points::Programs,
};
use harness_workloads::{
    client::Clients,
    membership::client::END_MARGIN,
    procedures::own,
    sql::variety::SqlVariety,
    workload::{self, Load, membership::data},
};
use tokio::{sync::watch, task::JoinSet};

use super::{
    ActiveRun, ConductError, InterpreterCall, RunSetup, SingleStart, membership::MembershipRun,
};
use crate::{cancel::CancelLevel, clock::RunClock, deadlines::Deadlines, recorder::Recorder};

impl RunSetup {
    /// The clients of the data operations through these nodes: the workload's own, or else the system's.
    pub(super) fn data_clients(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        let plain = workload::clients(&self.system, nodes, &data::of(&self.workload));
        let variety = SqlVariety::of_run(&self.meta);
        let varied = variety.and_then(|variety| plain.with_sql(&variety));
        varied.unwrap_or(plain)
    }
}

impl ActiveRun<'_> {
    pub(super) async fn prepare_nemesis(
        &mut self,
        recorder: &Recorder,
        clock: RunClock,
    ) -> Result<(), ConductError> {
        let ledger = self
            .setup
            .folder
            .ledger(self.setup.active_ledger.as_deref(), &self.meta.config)?;
        let of_steps = self
            .setup
            .script
            .example_faults(self.setup.seed, self.setup.nodes.len());
        if self.setup.plan.faults.is_empty() && of_steps.is_empty() {
            return Ok(());
        }
        let functions = match &self.setup.functions {
            Some(functions) => Arc::clone(functions),
            None => Arc::new(Programs::default()),
        };
        let setup = Setup {
            nodes: self.setup.nodes.clone(),
            capabilities: self.setup.system.capabilities(),
            members: self.membership.as_ref().map(MembershipRun::members),
            ledger: Arc::new(ledger),
            log: Arc::new(recorder.clone()),
            clock: Arc::new(clock),
            phases: Some(Arc::new(recorder.clone())),
            functions: Arc::new(LinePoints::new(functions, self.lines.clone())),
            guard: Some(GuardSetting {
                run: self.meta.id.clone(),
                lease: self.setup.agent_heals_after,
            }),
        };
        let executor = Arc::new(Executor::prepare_with(setup, &self.setup.plan, of_steps).await?);
        self.live.show_faults(executor.live());
        if let Some(heartbeat) = &self.heartbeat {
            heartbeat.explain_by(executor.live());
        }
        self.executor = Some(executor);
        Ok(())
    }

    pub(super) fn load_parameters(&self) -> Load {
        let names = self.setup.nodes.iter();
        Load {
            seed: self.setup.seed,
            concurrency: self.setup.concurrency,
            names: names.map(|node| node.name.as_str().into()).collect(),
            rate: self.setup.rate,
            time_limit: self.setup.time_limit,
        }
    }

    /// The workload's clients. All phases share one membership group.
    pub(super) fn clients(&self) -> Arc<dyn Clients> {
        match &self.membership {
            Some(_) if self.load_forms() => self.form_clients(),
            Some(membership_run) => membership_run.clients(),
            None => self.setup.data_clients(&self.setup.nodes),
        }
    }

    pub(super) fn deadlines(&self) -> Deadlines {
        let least = data::of(&self.setup.workload).least_deadline();
        let usual = self.setup.op_timeout.max(least);
        match &self.membership {
            Some(membership_run) => membership_run.deadlines(usual),
            None => {
                let of_procedure = self.change_timeout() + END_MARGIN;
                Deadlines::new(usual, move |f| own::is_own(f).then_some(of_procedure))
            }
        }
    }

    pub(super) fn load_call(&self, parameters: &Load, recorder: &Recorder) -> InterpreterCall {
        let (clients, deadlines) = (self.clients(), self.deadlines());
        let mut load = self.setup.workload.load(parameters);
        let writers = self.setup.data_clients(&self.setup.nodes);
        if !(writers.keeps_receipts() || self.meta.simulated) {
            load = self.setup.workload.without_receipts(load);
        }
        InterpreterCall {
            generator: super::skip::without(load, &self.setup.skipped_operations),
            clients,
            concurrency: self.setup.concurrency,
            deadlines,
            recorder: recorder.clone(),
            cancel: self.cancel.clone(),
        }
    }

    pub(super) fn store_revisions(&mut self, clock: RunClock) -> Result<(), ConductError> {
        let answered = self.setup.system.take_revisions(clock.origin());
        if !answered.is_empty() {
            let lines = String::from_iter(
                answered
                    .iter()
                    .map(|line| format!("{}\n", serde_json::json!(line))),
            );
            self.setup.folder.write(revisions::FILE, lines.as_bytes())?;
            self.record_measurement(|measured| measured.has_revisions = true);
        }
        Ok(())
    }

    /// Runs clients and faults concurrently, starting at the same time.
    pub(super) async fn load(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        let is_timed = self.setup.script.steps.is_empty();
        self.begin_phase("load", is_timed.then_some(self.setup.time_limit))?;
        match self.single_start() {
            None | Some(SingleStart::Form) => {}
            Some(SingleStart::Procedure(..)) if self.has_given_rate() => {
                workload::prepare(&self.setup.system, &self.setup.nodes, &self.setup.workload)
                    .await?;
            }
            Some(_) => self.write_data(recorder).await?,
        }
        let (load_ended, faults_end) = watch::channel(false);
        let faults = self
            .executor
            .clone()
            .map(|executor| tokio::spawn(async move { executor.run(faults_end).await }));
        // Aborted when it is dropped.
        let mut interrupting = JoinSet::new();
        if let Some(executor) = self.executor.clone() {
            let cancel = self.cancel.clone();
            interrupting.spawn(async move {
                cancel.reached(CancelLevel::Stop).await;
                executor.interrupt();
            });
        }
        if self.setup.point.is_some() {
            self.wait_until_armed().await?;
        }
        let watching = self.watch_leader(recorder);
        let call = match self.single_start() {
            Some(SingleStart::Procedure(name, at)) => {
                self.procedure_call(name.as_str(), at, recorder)
            }
            Some(start) => self.start_call(start.f(), recorder),
            None if is_timed => {
                self.with_own_procedures(self.load_call(&self.load_parameters(), recorder))
            }
            None => self.load_call(&self.load_parameters(), recorder),
        };
        let may_fail = self.setup.script.changes_that_may_fail();
        if !may_fail.is_empty() {
            self.record_may_fail(&may_fail);
        }
        let loaded = match is_timed {
            true => self.interpret(call).await,
            false => self.load_with_steps(call, recorder).await,
        };
        if self.setup.point.is_some() && loaded.is_ok() {
            self.wait_for_late_faults().await;
        }
        if let (Err(_), Some(executor)) = (&loaded, &self.executor) {
            executor.interrupt();
        }
        // Heal active faults now, even if the load failed.
        load_ended.send_replace(true);
        if let Some(faults) = faults {
            let outcome = faults
                .await
                .map_err(|error| ConductError::Panicked(error.to_string()))?;
            self.meta.harness_failures.extend(outcome.problems);
            for skipped in outcome.skipped {
                tracing::warn!(
                    planned = skipped.planned,
                    "fault not injected: {}",
                    skipped.reason
                );
            }
        }
        drop(watching);
        loaded
    }
}
