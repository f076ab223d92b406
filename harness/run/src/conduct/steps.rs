//! The load of a scenario with steps: the workload's data operations, for as long as the steps take.

mod settings;

use std::sync::Arc;

use harness_core::{
    generator::{Combine, nothing},
    length,
};
use harness_workloads::{sql::variety::SqlVariety, workload::membership::data};
use tokio::time::{Instant, timeout};

use super::{ActiveRun, ConductError, InterpreterCall, membership::MembershipRun};
use crate::{
    cancel::{Cancel, CancelLevel},
    recorder::Recorder,
    scenario::{
        driver::{StepCluster, StepDriver},
        gate::{GatedLoad, LoadSwitch},
    },
};

impl ActiveRun<'_> {
    pub(super) async fn load_with_steps(
        &mut self,
        mut call: InterpreterCall,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        let script = self.setup.script.with_sql(SqlVariety::of_run(&self.meta));
        let (switch, stop) = (Arc::new(LoadSwitch::default()), Cancel::new());
        switch.set_paused(script.starts_idle());
        let inner = match self.setup.workload.membership() {
            // Its calls come one at a time, so the steps replace its load.
            _ if script.sends_to_api() => nothing().boxed(),
            Some(parameters) => super::skip::without(
                parameters.lists_beside(&*data::of(&self.setup.workload), &self.load_parameters()),
                &self.setup.skipped_operations,
            ),
            None => call.generator,
        };
        call.generator = GatedLoad {
            inner,
            switch: Arc::clone(&switch),
        }
        .boxed();
        let cluster = StepCluster {
            nodes: self.setup.nodes.clone(),
            system: Arc::clone(&self.setup.system),
            clients: self.operator_clients(),
            members: self.membership.as_ref().map(MembershipRun::members),
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            // Claimed first, because the interpreter uses any number above its own.
            next_process: recorder.claim_processes(script.processes(), 1).into(),
            stop: stop.clone(),
        };
        let driver = StepDriver::new(cluster, self.executor.clone(), switch, self.setup.seed)
            .with_workload(Arc::clone(&self.setup.workload))
            .notifying(Arc::clone(&self.has_settled));
        let (began, limit) = (Instant::now(), self.setup.time_limit);
        let mut reader = self.settings_reader();
        let steps = settings::read_during(reader.as_mut(), recorder, driver.run(&script));
        let load = async {
            let loaded = self.interpret(call).await;
            stop.raise(CancelLevel::Stop);
            loaded
        };
        let deadline = async {
            let is_late = timeout(limit, stop.reached(CancelLevel::Stop))
                .await
                .is_err();
            stop.raise(CancelLevel::Stop);
            is_late
        };
        let (mut log, loaded, is_late) = tokio::join!(steps, load, deadline);
        self.record_settings(reader);
        if let (Some(why), true) = (&mut log.stopped, is_late) {
            *why += &format!("; raise time-limit, which is {}", length::write(limit));
        }
        if !self.cancel.is_raised() {
            // Reports show this as the length of the load. The limit stays in the settings.
            self.meta.time_limit_s = began.elapsed().as_secs_f64().ceil();
        }
        self.record_measurement(|measured| {
            measured.shell_steps_ns = script.shell_steps_ns(&log);
            measured.step_facts = log.facts.clone();
            let steps = log.interventions.iter();
            measured.interventions_ns = steps.map(|step| (step.start_ns, step.end_ns)).collect();
        });
        log.write(&self.setup.folder)?;
        loaded
    }
}
