//! The extra steps of a run of the workload `api`, after the heal.

use harness_core::holdings::PHASE;
use harness_workloads::api::{self, Task};

use super::{ActiveRun, ConductError, InterpreterCall};
use crate::{cancel::Cancel, recorder::Recorder};

impl ActiveRun<'_> {
    /// Does nothing with another workload.
    pub(super) async fn perform_on_api(
        &mut self,
        task: Task,
        recorder: &Recorder,
    ) -> Result<(), ConductError> {
        let Some(workload) = api::of(&*self.setup.workload) else {
            return Ok(());
        };
        let generator = workload.generator(task.clone());
        if task == Task::Audit {
            self.begin_phase(PHASE, None)?;
        }
        self.interpret(InterpreterCall {
            generator,
            clients: self.setup.data_clients(&self.setup.nodes),
            concurrency: 1,
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await
    }
}
