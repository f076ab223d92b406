//! `--only form`: the load is the first start of an empty node, which makes it a cluster of one.
//!
//! After the heal, forming is repeated without a wipe unless the node is a cluster. From then on the node counts as a
//! member, and its sources are read.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_core::generator::{Combine as _, OpSpec};
use harness_lab::{Node, remedy::chain};
use harness_workloads::{
    client::{Client, Clients, Completion, Invocation, PerNode},
    systems::System,
    workload::membership::{RETRY_FORM, SingleKind},
};
use serde_json::Value;

use super::{ActiveRun, ConductError, InterpreterCall, SingleStart};
use crate::{cancel::Cancel, recorder::Recorder};

const LIST_LIMIT: Duration = Duration::from_secs(3);

struct FormClient {
    system: Arc<dyn System>,
    node: Node,
}

impl FormClient {
    async fn is_cluster(&self) -> bool {
        let Some(membership) = self.system.capabilities().membership else {
            return false;
        };
        let listed = membership.list(&self.node, LIST_LIMIT).await;
        listed.is_ok_and(|members| members.contains(&self.node.name.to_string()))
    }
}

#[async_trait]
impl Client for FormClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let is_retry = invocation.f == RETRY_FORM;
        if is_retry && self.is_cluster().await {
            return Completion::Ok(Value::Null);
        }
        match self.system.form(std::slice::from_ref(&self.node)).await {
            // A node that was still starting refuses to form the cluster that it has.
            Err(error) if !(is_retry && self.is_cluster().await) => {
                Completion::info("not-formed", chain(&error))
            }
            _ => Completion::Ok(Value::Null),
        }
    }
}

impl ActiveRun<'_> {
    pub(super) fn load_forms(&self) -> bool {
        let only = self
            .setup
            .workload
            .membership()
            .and_then(|it| it.only.as_ref());
        only.is_some_and(|only| only.kind == SingleKind::Form)
            || self.single_start() == Some(SingleStart::Form)
    }

    pub(super) fn form_clients(&self) -> Arc<dyn Clients> {
        let system = Arc::clone(&self.setup.system);
        Arc::new(PerNode::new(&self.setup.nodes[..1], move |node, _| {
            let system = Arc::clone(&system);
            Box::new(FormClient { system, node })
        }))
    }

    pub(super) async fn finish_forming(&mut self, recorder: &Recorder) -> Result<(), ConductError> {
        self.interpret(InterpreterCall {
            generator: OpSpec::new(RETRY_FORM, ()).once().boxed(),
            clients: self.form_clients(),
            concurrency: 1,
            deadlines: self.deadlines(),
            recorder: recorder.clone(),
            cancel: Cancel::new(),
        })
        .await?;
        self.start_sampler(recorder.clock())
    }
}
