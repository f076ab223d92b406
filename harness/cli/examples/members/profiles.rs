//! A workload for LXD and Incus that brings its own client: it creates profiles through their REST API, and lists them.
//!
//! | f | invoke | ok |
//! | --- | --- | --- |
//! | create-profile | `n` | `n` |
//! | list-profiles | `null` | `[n, …]` |

use std::{sync::Arc, time::Duration};

use harness::{
    prelude::{
        http::{HttpError, HttpRequest, Method},
        *,
    },
    serde_json::{self, Value, json},
};

pub static WORKLOAD: WorkloadDescriptor = WorkloadDescriptor {
    name: "profiles",
    description: "creates and lists profiles through the REST API",
    options: &[],
    operations: &[CREATE, LIST],
    also_on: &["lxd", "incus"],
    rate: 10.0,
    configure: |_| Ok(Arc::new(Profiles)),
    // The profiles are a set that only grows.
    checkers: |_, _| vec![("set-full", json!({ "add": CREATE, "read": LIST }))],
};

const CREATE: &str = "create-profile";
const LIST: &str = "list-profiles";
const LIST_ONE_IN: u64 = 10;
const PATH: &str = "/1.0/profiles";
/// A profile's name is this and its number.
const PREFIX: &str = "test-";
const ANSWER_LIMIT_BYTES: usize = 1 << 20;

#[derive(Debug)]
struct Profiles;

impl Workload for Profiles {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &WORKLOAD
    }

    /// With this, `service` and `raft-rules` judge the operations although they do not know their names.
    fn operation_kinds(&self) -> Vec<OperationKind> {
        vec![
            OperationKind::write(CREATE, DataChange::Add),
            OperationKind::read(LIST),
        ]
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        let all = from_fn(load.seed.stream("workload/profiles"), |_, number, _| {
            if number.is_multiple_of(LIST_ONE_IN) {
                OpSpec::new(LIST, ())
            } else {
                OpSpec::new(CREATE, number)
            }
        });
        paced(all.boxed(), load)
    }

    fn reads_of_all(&self, _keys: &[i64]) -> Vec<OpSpec> {
        vec![OpSpec::new(LIST, ())]
    }

    fn own_client(&self) -> Option<&dyn OwnClient> {
        Some(self)
    }
}

impl OwnClient for Profiles {
    fn clients(&self, system: &Arc<dyn System>, nodes: &[Node]) -> Arc<dyn Clients> {
        let system = Arc::clone(system);
        Arc::new(PerNode::new(nodes, move |node, _| {
            let address = system.api_address(&node);
            Box::new(RestClient { node, address })
        }))
    }
}

struct RestClient {
    node: Node,
    address: Option<Address>,
}

#[async_trait]
impl Client for RestClient {
    async fn invoke(&mut self, op: Invocation<'_>) -> Completion {
        let result = if op.f == CREATE {
            self.create(op.value, op.deadline).await
        } else {
            self.list(op.deadline).await
        };
        result.map_or_else(|not_ok| not_ok, Completion::Ok)
    }
}

impl RestClient {
    async fn create(&self, number: &Value, deadline: Duration) -> Result<Value, Completion> {
        let profile = json!({ "name": format!("{PREFIX}{number}") }).to_string();
        self.send(&Method::POST, &profile, deadline).await?;
        Ok(number.clone())
    }

    async fn list(&self, deadline: Duration) -> Result<Value, Completion> {
        let answer = self.send(&Method::GET, "", deadline).await?;
        let Some(paths) = answer["metadata"].as_array() else {
            return Err(Completion::info(NoAnswer::Nonsense.as_str(), answer));
        };
        let number = |path: &Value| path.as_str()?.rsplit_once(PREFIX)?.1.parse::<u64>().ok();
        Ok(paths.iter().filter_map(number).collect())
    }

    /// Only a request that was never sent has failed for certain. After any other error it may still take effect.
    async fn send(
        &self,
        method: &Method,
        body: &str,
        deadline: Duration,
    ) -> Result<Value, Completion> {
        let not_sent = |why: String| Completion::fail(NoAnswer::NotSent.as_str(), why);
        let Some(address) = &self.address else {
            return Err(not_sent("the system has no API".to_owned()));
        };
        let request = HttpRequest {
            method,
            path: PATH,
            host: "localhost",
            body: body.as_bytes(),
            answer_limit_bytes: ANSWER_LIMIT_BYTES,
            precondition: None,
        };
        match http::send(&self.node, address, request, deadline).await {
            Ok((status, answer)) if status.is_success() => serde_json::from_slice(&answer)
                .map_err(|error| Completion::info(NoAnswer::Nonsense.as_str(), error)),
            Ok((_, answer)) => Err(Completion::info("error", String::from_utf8_lossy(&answer))),
            Err(HttpError::Connect(error)) => Err(not_sent(error.to_string())),
            Err(error) => Err(Completion::info("no-answer", error)),
        }
    }
}
