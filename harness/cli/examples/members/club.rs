//! A system whose members join and leave. It lives in this process, where a real one would run commands on the nodes.
//!
//! It stores its members in two sources, a table and a cache of that table. Its data is one set of numbers.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use harness::{
    prelude::*,
    serde_json::{Value, json},
};

pub static SYSTEM: SystemDescriptor = SystemDescriptor {
    simulated: true,
    options: &[OptionSpec::new(
        "stale-cache",
        Type::Switch,
        "The bug: the cache keeps a member's old name",
    )],
    workloads: &[&membership::DESCRIPTOR, &set::DESCRIPTOR],
    ..SystemDescriptor::new("club", "a SIMULATION of members in memory", |values| {
        let has_stale_cache = values.switch("stale-cache");
        Ok(Configured::new(move |_| Club { has_stale_cache }))
    })
};

/// How long the two sources may differ after a change.
const SETTLE: Duration = Duration::from_millis(500);

const STORES: [SourceStore; 2] = [store(Source::Database), store(Source::Cache)];

const fn store(source: Source) -> SourceStore {
    SourceStore {
        source,
        label: None,
        cost: ReadCost::Low,
    }
}

/// What a real system would keep on its nodes.
struct State {
    /// Each member's entry, by the name of its node.
    table: BTreeMap<String, Member>,
    elements: Vec<Value>,
}

fn state() -> MutexGuard<'static, State> {
    static STATE: Mutex<State> = Mutex::new(State {
        table: BTreeMap::new(),
        elements: Vec::new(),
    });
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_member(node: &Node) -> bool {
    state().table.contains_key(node.name.as_str())
}

/// Adds the node to the table, or replaces its entry, under the name that it goes by now.
pub fn enter(node: &Node) {
    let entry = Member {
        name: Some(node.member_name()),
        address: Some(node.address.to_string()),
        state: Some(MemberState::Active),
        ..Member::default()
    };
    state().table.insert(node.name.to_string(), entry);
}

#[derive(Clone, Copy)]
struct Club {
    has_stale_cache: bool,
}

#[async_trait]
impl System for Club {
    fn name(&self) -> &'static str {
        SYSTEM.name
    }

    fn simulated(&self) -> bool {
        true
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            membership: Some(Arc::new(*self)),
            sources: Some(Arc::new(*self)),
            ..Capabilities::default()
        }
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(SystemTiming {
            settle: SETTLE,
            max_voters: None,
            heartbeat: SETTLE / 2,
            rest: None,
        })
    }

    async fn wipe(&self, node: &Node) -> Result<(), SystemError> {
        node.identity.reset();
        state().table.remove(node.name.as_str());
        Ok(())
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        state().elements.clear();
        nodes.iter().for_each(enter);
        Ok(())
    }

    fn clients(&self, nodes: &[Node], _workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        self.probes(nodes)
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        Arc::new(PerNode::new(nodes, |node, _| Box::new(ClientOn(node))))
    }
}

#[async_trait]
impl Membership for Club {
    async fn stand_by(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        // A node joins under its own name, whatever it was called as a member.
        node.identity.reset();
        Ok(ProcessEvidence {
            pid: None,
            detail: "ready to join".to_owned(),
        })
    }

    async fn invite(&self, _: &Node, _: &Node, _: Duration) -> Result<Invitation, ChangeError> {
        Ok(Invitation { token: None })
    }

    async fn join(
        &self,
        _via: &Node,
        member: &Node,
        _invitation: &Invitation,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        enter(member);
        Ok(())
    }

    async fn remove(
        &self,
        _via: &Node,
        member: &Node,
        _force: bool,
        _deadline: Duration,
    ) -> Result<(), ChangeError> {
        if state().table.remove(member.name.as_str()).is_none() {
            let error = OpError::new(Refusal::NotFound.as_str(), "there is no such member");
            return Err(ChangeError::Refused(error));
        }
        Ok(())
    }

    async fn list(&self, _via: &Node, _deadline: Duration) -> Result<Vec<String>, ChangeError> {
        Ok(state().table.keys().cloned().collect())
    }

    async fn can_access_data(&self, node: &Node, _deadline: Duration) -> Result<bool, ChangeError> {
        Ok(is_member(node))
    }
}

#[async_trait]
impl Sources for Club {
    fn stores(&self) -> &[SourceStore] {
        &STORES
    }

    async fn read(&self, node: &Node, store: &SourceStore, _: Duration) -> Vec<StoreReading> {
        let mut entries = state().table.clone();
        if self.has_stale_cache && store.source == Source::Cache {
            for (first_name, entry) in &mut entries {
                entry.name = Some(first_name.clone());
            }
        }
        let reading = if entries.contains_key(node.name.as_str()) {
            Reading::Members(entries.into_values().collect())
        } else {
            Reading::Unread {
                kind: UnreadKind::Stopped,
                message: "it is no member, so nothing runs on it".to_owned(),
            }
        };
        vec![StoreReading::new(store.label, reading)]
    }
}

struct ClientOn(Node);

#[async_trait]
impl Client for ClientOn {
    async fn invoke(&mut self, op: Invocation<'_>) -> Completion {
        if !is_member(&self.0) {
            return Completion::fail(NoAnswer::NotRunning.as_str(), "it is no member");
        }
        match op.f {
            WRITE_PROBE => Completion::Ok(Value::Null),
            "add" => {
                state().elements.push(op.value.clone());
                Completion::Ok(op.value.clone())
            }
            _ => Completion::Ok(json!(state().elements)),
        }
    }
}
