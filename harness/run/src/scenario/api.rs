//! The step `send` in the workload `api`. The checker judges its calls, so a stage is always `ok`. A route has the outcome of
//! its write.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use harness_checkers::api::call::WRITE;
use harness_core::{generator::OpSpec, history::Outcome, sync::Lock};
use harness_workloads::{
    api::{self, Performer, Task},
    client::{Clients, Completion},
    internal::need_writes,
    workload::{self, Workload, membership::data},
};
use tokio::sync::Notify;

use super::{
    actions::{StepAttempt, StepCluster},
    script::{Script, StepAction},
};

/// The process numbers that one step gets. Each call takes one, and a stage has a few thousand.
pub(super) const PROCESSES: u64 = 1_000_000;

impl Script {
    pub(crate) fn sends_to_api(&self) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(step.action, StepAction::Api(_)))
    }
}

/// Whether the steps would pass without testing their subject, if the workload may only read.
pub fn needs_api_writes(script: &Script) -> bool {
    let tasks = script.steps.iter().filter_map(|step| match &step.action {
        StepAction::Api(task) => Some(task.clone()),
        _ => None,
    });
    need_writes(&tasks.collect::<Vec<_>>())
}

struct StepPerformer {
    cluster: Arc<StepCluster>,
    clients: Arc<dyn Clients>,
    /// The steps end between two calls, so that the workload learns the outcome of each.
    has_stopped: Notify,
    last_write: Mutex<Option<Completion>>,
}

#[async_trait]
impl Performer for StepPerformer {
    async fn perform(&self, operation: OpSpec) -> Completion {
        if self.cluster.stop.is_raised() {
            self.has_stopped.notify_one();
            return std::future::pending().await;
        }
        let completion = self
            .cluster
            .recorded(&*self.clients, 0, &operation.f, operation.value, None)
            .await;
        if &*operation.f == WRITE {
            *self.last_write.locked() = Some(completion.clone());
        }
        completion
    }
}

pub(super) async fn send(
    cluster: Arc<StepCluster>,
    workload: Option<Arc<dyn Workload>>,
    task: Task,
) -> StepAttempt {
    let workload = workload.ok_or("the run has no workload")?;
    let of_api = api::of(&*workload).ok_or("the run has another workload")?;
    let clients = workload::clients(&cluster.system, &cluster.nodes, &data::of(&workload));
    let performer = Arc::new(StepPerformer {
        cluster,
        clients,
        has_stopped: Notify::new(),
        last_write: Mutex::default(),
    });
    let is_stage = matches!(task, Task::Stage(_));
    tokio::select! {
        () = of_api.perform(task, performer.clone()) => {}
        () = performer.has_stopped.notified() => return Err("the load ended first".to_owned()),
    }
    let last_write = performer.last_write.locked().take();
    match last_write {
        _ if is_stage => Ok((Outcome::Ok, String::new())),
        Some(Completion::Ok(_)) => Ok((Outcome::Ok, String::new())),
        Some(Completion::Fail(error)) => Ok((Outcome::Fail, error.message)),
        Some(Completion::Info(error)) => Ok((Outcome::Info, error.message)),
        None => Err("the route has no object that the harness may write to".to_owned()),
    }
}
