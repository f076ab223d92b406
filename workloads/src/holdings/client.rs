//! Turns the operations on holdings into calls of [`Holdings`].

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_capabilities::{ChangeError, NOT_OFFERED};
use harness_core::holdings::{AUDIT, FAILED, LIST, REFUSED, Request, USE};
use harness_lab::{Node, patience::scaled};
use serde_json::json;
use tokio::time::sleep;

use super::Holdings;
use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    membership::client::{failed, parsed},
};

/// The share of an operation's deadline that the system gets, so that it times out before the interpreter.
const SYSTEM_SHARE: f64 = 0.9;
/// A user tries again before giving up, and the first failure may itself remove what was in the way.
pub(crate) const REPAIR_TRIES: u32 = 3;
pub(crate) const REPAIR_PAUSE: Duration = Duration::from_secs(1);

/// Thread `t` sends through node `t % nodes.len()`. An audit reads all of these nodes.
pub fn clients(holdings: Option<Arc<dyn Holdings>>, nodes: &[Node]) -> Arc<dyn Clients> {
    let nodes = nodes.into();
    Arc::new(HoldingsClients { holdings, nodes })
}

struct HoldingsClients {
    holdings: Option<Arc<dyn Holdings>>,
    nodes: Arc<[Node]>,
}

impl HoldingsClients {
    fn node(&self, thread: usize) -> Option<&Node> {
        self.nodes.get(thread.checked_rem(self.nodes.len())?)
    }
}

#[async_trait]
impl Clients for HoldingsClients {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.node(thread).map(|node| node.name.as_str().into())
    }

    fn answer_only_as_members(&self) -> bool {
        true
    }

    async fn open(&self, thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        let (Some(holdings), Some(via)) = (&self.holdings, self.node(thread)) else {
            return Err(OpenError {
                kind: NOT_OFFERED.to_owned(),
                message: "there is no cluster with holdings".to_owned(),
            });
        };
        Ok(Box::new(HoldingsClient {
            holdings: Arc::clone(holdings),
            via: via.clone(),
            nodes: Arc::clone(&self.nodes),
        }))
    }
}

struct HoldingsClient {
    holdings: Arc<dyn Holdings>,
    via: Node,
    nodes: Arc<[Node]>,
}

impl HoldingsClient {
    async fn repair(&self, request: &Request, limit: Duration) -> Result<Request, ChangeError> {
        let mut last_failure = None;
        for _ in 0..REPAIR_TRIES {
            let tried = self
                .holdings
                .perform(&self.via, request, limit / (REPAIR_TRIES + 1));
            match tried.await {
                Err(ChangeError::Refused(error) | ChangeError::Indeterminate(error))
                    if [REFUSED, FAILED].contains(&&*error.kind) =>
                {
                    last_failure = Some(error);
                }
                // The failure before it may have had an effect.
                Err(ChangeError::Refused(_)) if last_failure.is_some() => break,
                ended => return ended,
            }
            sleep(scaled(REPAIR_PAUSE)).await;
        }
        last_failure.map_or_else(
            || Ok(request.clone()),
            |it| Err(ChangeError::Indeterminate(it)),
        )
    }
}

#[async_trait]
impl Client for HoldingsClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let limit = invocation.deadline.mul_f64(SYSTEM_SHARE);
        let ended = match invocation.f {
            AUDIT => Ok(json!(self.holdings.audit(&self.nodes).await)),
            USE => Ok(json!(self.holdings.use_all(&self.nodes, limit).await)),
            LIST => self
                .holdings
                .list(&self.via, limit)
                .await
                .map(|it| json!(it)),
            _ => match parsed::<Request>(invocation.value) {
                Err(malformed) => return malformed,
                Ok(request) if request.is_repair => self.repair(&request, limit).await,
                Ok(request) => self.holdings.perform(&self.via, &request, limit).await,
            }
            .map(|sent| json!(sent)),
        };
        ended.map_or_else(failed, Completion::Ok)
    }
}
