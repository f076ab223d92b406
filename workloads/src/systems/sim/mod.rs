//! SIMULATION: a system in memory, for testing the harness itself.
//!
//! It is strictly serializable unless a [`SimBug`] is chosen, which causes one kind of occasional anomaly for
//! the checkers to find. It says nothing about real products, and all its outputs are marked as simulated.
//!
//! An operation takes effect at one instant between its invocation and its completion. A few end `info`,
//! half of those without effect.

use std::{
    any::Any,
    collections::BTreeMap,
    str::FromStr,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use harness_capabilities::Capabilities;
use harness_core::{event::OpError, format::MISMATCH, operation::NO_COVER, seed::Seed, sync::Lock};
use harness_lab::Node;
use rand::Rng;
use serde_json::{Value, json};

use crate::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    systems::{System, SystemError, SystemTiming},
    workload::{Workload, append::Append, bank, register},
};

mod cluster;
mod descriptor;
mod nodes;

pub use descriptor::DESCRIPTOR;
pub use nodes::nodes;

/// A planted bug affects one in this many operations.
const BUG_ONE_IN: u32 = 25;
/// One in this many operations ends `info`.
const INFO_ONE_IN: u32 = 100;
/// The maximum delay before, and again after, an operation's effect.
const DELAY_MAX_US: u64 = 2_000;
/// How long its sources of membership may differ after a change.
const SETTLE: Duration = Duration::from_millis(1500);
pub(crate) const VOTERS: usize = 3;

/// A bug to plant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SimBug {
    /// A write is acknowledged but not applied.
    LostWrite,
    /// A read returns the previous value.
    StaleRead,
    /// An element of the set that was acknowledged goes away later.
    VanishedElement,
    /// A transfer adds to one account and forgets to take from the other.
    BrokenTotal,
    /// The first join stops after database and truststore, with an indeterminate outcome.
    HalfJoin,
    /// The first joiner is missing from raft afterwards.
    LostMember,
    /// A removed member returns after a while.
    Resurrection,
    /// A removed member stays in raft.
    GhostAfterRemove,
}

/// The names of all bugs, for help and errors.
pub const PLANTS: [&str; 8] = [
    "lost-write",
    "stale-read",
    "vanished-element",
    "broken-total",
    "half-join",
    "lost-member",
    "resurrection",
    "ghost-after-remove",
];

impl SimBug {
    /// The workloads whose checkers can detect this bug.
    #[must_use]
    pub const fn workloads(self) -> &'static [&'static str] {
        match self {
            Self::LostWrite => &["register", "set", "append", "membership"],
            Self::StaleRead => &["register", "set", "append"],
            Self::VanishedElement => &["set", "membership"],
            Self::BrokenTotal => &["bank"],
            Self::HalfJoin | Self::LostMember | Self::Resurrection | Self::GhostAfterRemove => {
                &["membership"]
            }
        }
    }
}

impl FromStr for SimBug {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "lost-write" => Ok(Self::LostWrite),
            "stale-read" => Ok(Self::StaleRead),
            "vanished-element" => Ok(Self::VanishedElement),
            "broken-total" => Ok(Self::BrokenTotal),
            "half-join" => Ok(Self::HalfJoin),
            "lost-member" => Ok(Self::LostMember),
            "resurrection" => Ok(Self::Resurrection),
            "ghost-after-remove" => Ok(Self::GhostAfterRemove),
            other => Err(format!(
                "there is no bug {other:?} to plant; there are {}",
                PLANTS.join(", ")
            )),
        }
    }
}

/// The data type that a workload operates on.
#[derive(Clone)]
enum SimDataType {
    Register,
    Set,
    Bank(bank::BankParameters),
    Append,
}

impl SimDataType {
    /// `None` for a workload that is not modelled.
    fn of(workload: &dyn Workload) -> Option<Self> {
        let any: &dyn Any = workload;
        Some(match any.downcast_ref::<bank::BankParameters>() {
            Some(bank) => Self::Bank(bank.clone()),
            None if any.is::<register::RegisterParameters>() => Self::Register,
            None if any.is::<Append>() => Self::Append,
            None if any.is::<crate::workload::set::Set>() || workload.membership().is_some() => {
                Self::Set
            }
            None => return None,
        })
    }
}

#[derive(Default)]
struct SimData {
    registers: BTreeMap<i64, (Option<i64>, Option<i64>)>,
    elements: Vec<i64>,
    accounts: BTreeMap<i64, i64>,
    lists: BTreeMap<i64, Vec<i64>>,
}

/// The simulated system.
#[derive(Clone)]
pub struct Sim {
    state: Arc<Mutex<SimData>>,
    cluster: Arc<cluster::SimCluster>,
    seed: Seed,
    plant: Option<SimBug>,
}

impl Sim {
    /// An empty system.
    pub fn new(seed: Seed, plant: Option<SimBug>) -> Self {
        Self {
            state: Arc::default(),
            cluster: Arc::new(cluster::SimCluster::new(plant)),
            seed,
            plant,
        }
    }
}

#[async_trait]
impl System for Sim {
    fn name(&self) -> &'static str {
        DESCRIPTOR.name
    }

    fn simulated(&self) -> bool {
        true
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            membership: Some(self.cluster.clone()),
            sources: Some(self.cluster.clone()),
            ..Capabilities::default()
        }
    }

    fn timing(&self) -> Option<SystemTiming> {
        Some(SystemTiming {
            settle: SETTLE,
            max_voters: Some(VOTERS),
            heartbeat: SETTLE / 2,
            rest: None,
        })
    }

    async fn wipe(&self, _node: &Node) -> Result<(), SystemError> {
        Ok(())
    }

    async fn form(&self, nodes: &[Node]) -> Result<(), SystemError> {
        self.cluster.form(nodes);
        Ok(())
    }

    async fn prepare(
        &self,
        _nodes: &[Node],
        workload: &Arc<dyn Workload>,
    ) -> Result<(), SystemError> {
        let mut state = self.state.locked();
        *state = SimData::default();
        let data_type = SimDataType::of(&**workload).ok_or_else(|| SystemError::NotPrepared {
            detail: format!(
                "the simulation does not model the workload {}",
                workload.name()
            ),
        })?;
        if let SimDataType::Bank(parameters) = data_type {
            state.accounts = parameters.initial().collect();
        }
        Ok(())
    }

    fn has_fresh_reads(&self) -> bool {
        true
    }

    fn clients(&self, nodes: &[Node], workload: &Arc<dyn Workload>) -> Arc<dyn Clients> {
        Arc::new(SimClients {
            sim: self.clone(),
            nodes: nodes.iter().map(|node| node.name.as_str().into()).collect(),
            workload: SimDataType::of(&**workload),
        })
    }

    fn probes(&self, nodes: &[Node]) -> Arc<dyn Clients> {
        Arc::new(SimClients {
            sim: self.clone(),
            nodes: nodes.iter().map(|node| node.name.as_str().into()).collect(),
            workload: None,
        })
    }
}

struct SimClients {
    sim: Sim,
    nodes: Vec<Arc<str>>,
    workload: Option<SimDataType>,
}

#[async_trait]
impl Clients for SimClients {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.nodes.get(thread % self.nodes.len().max(1)).cloned()
    }

    async fn open(&self, _thread: usize, process: u64) -> Result<Box<dyn Client>, OpenError> {
        Ok(Box::new(SimClient {
            sim: self.sim.clone(),
            workload: self.workload.clone(),
            process,
            done: 0,
        }))
    }
}

struct SimClient {
    sim: Sim,
    workload: Option<SimDataType>,
    process: u64,
    done: u64,
}

#[async_trait]
impl Client for SimClient {
    async fn invoke(&mut self, invocation: Invocation<'_>) -> Completion {
        let (before, after, buggy, info, effect) = {
            let stream = self.sim.seed.stream(&format!("sim/{}", self.process));
            let mut rng = stream.draw(self.done);
            (
                rng.random_range(0..DELAY_MAX_US),
                rng.random_range(0..DELAY_MAX_US),
                rng.random_ratio(1, BUG_ONE_IN),
                rng.random_ratio(1, INFO_ONE_IN),
                rng.random_bool(0.5),
            )
        };
        self.done += 1;
        tokio::time::sleep(Duration::from_micros(before)).await;
        let completion = if info && !effect {
            None
        } else {
            let mut state = self.sim.state.locked();
            let plant = self.sim.plant.filter(|bug| match (bug, &self.workload) {
                // Reads of a set are rare, so all are stale but a client's first, which a final read is.
                (SimBug::StaleRead, Some(SimDataType::Set)) => self.done > 1,
                _ => buggy,
            });
            Some(apply(
                &mut state,
                self.workload.as_ref(),
                &invocation,
                plant,
            ))
        };
        tokio::time::sleep(Duration::from_micros(after)).await;
        match completion {
            Some(completion) if !info => completion,
            _ => Completion::Info(OpError::new("timeout", "the simulation did not answer")),
        }
    }
}

fn fail(kind: &str, message: &str) -> Completion {
    Completion::Fail(OpError::new(kind, message))
}

fn apply(
    state: &mut SimData,
    workload: Option<&SimDataType>,
    invocation: &Invocation<'_>,
    plant: Option<SimBug>,
) -> Completion {
    let value = invocation.value;
    match (workload, invocation.f) {
        (None, _) => Completion::Ok(json!("sim")),
        (Some(SimDataType::Register), f) => register(state, f, value, plant),
        (Some(SimDataType::Set), "add") => {
            if let Some(element) = value.as_i64()
                && plant != Some(SimBug::LostWrite)
            {
                state.elements.push(element);
            }
            if plant == Some(SimBug::VanishedElement) && state.elements.len() > 1 {
                state.elements.remove(0);
            }
            Completion::Ok(value.clone())
        }
        (Some(SimDataType::Set), _) => {
            let stale = usize::from(plant == Some(SimBug::StaleRead));
            let seen = state.elements.len() / (1 + stale);
            Completion::Ok(json!(state.elements[..seen]))
        }
        (Some(SimDataType::Bank(parameters)), f) => {
            bank(state, f, value, parameters.allow_negative, plant)
        }
        (Some(SimDataType::Append), _) => append(state, value, plant),
    }
}

/// Sets a register and remembers its previous value.
fn replace(
    now: &mut Option<i64>,
    before: &mut Option<i64>,
    new: Option<i64>,
    plant: Option<SimBug>,
) {
    if plant != Some(SimBug::LostWrite) {
        *before = std::mem::replace(now, new);
    }
}

fn register(state: &mut SimData, f: &str, value: &Value, plant: Option<SimBug>) -> Completion {
    let (now, before) = state
        .registers
        .entry(value[0].as_i64().unwrap_or_default())
        .or_default();
    match f {
        "read" if plant == Some(SimBug::StaleRead) => Completion::Ok(json!([value[0], before])),
        "read" => Completion::Ok(json!([value[0], now])),
        "write" => {
            replace(now, before, value[1].as_i64(), plant);
            Completion::Ok(value.clone())
        }
        "cas" if *now == value[1][0].as_i64() => {
            replace(now, before, value[1][1].as_i64(), plant);
            Completion::Ok(value.clone())
        }
        _ => fail(MISMATCH, "the value does not match"),
    }
}

fn bank(
    state: &mut SimData,
    f: &str,
    value: &Value,
    allow_negative: bool,
    plant: Option<SimBug>,
) -> Completion {
    let number = |name: &str| value[name].as_i64().unwrap_or_default();
    if f == "read" {
        let balances: serde_json::Map<String, Value> = state
            .accounts
            .iter()
            .map(|(account, balance)| (account.to_string(), json!(balance)))
            .collect();
        return Completion::Ok(Value::Object(balances));
    }
    let cover = state.accounts.get(&number("from")).copied().unwrap_or(0);
    if cover < number("amount") && !allow_negative {
        return fail(NO_COVER, "the account has insufficient funds");
    }
    if plant == Some(SimBug::LostWrite) {
        return Completion::Ok(value.clone());
    }
    if plant != Some(SimBug::BrokenTotal) {
        *state.accounts.entry(number("from")).or_default() -= number("amount");
    }
    *state.accounts.entry(number("to")).or_default() += number("amount");
    Completion::Ok(value.clone())
}

fn append(state: &mut SimData, value: &Value, plant: Option<SimBug>) -> Completion {
    let steps = value.as_array().cloned().unwrap_or_default();
    let done: Vec<Value> = steps
        .into_iter()
        .map(|step| {
            let list = state
                .lists
                .entry(step[1].as_i64().unwrap_or_default())
                .or_default();
            match (step[0].as_str(), plant) {
                (Some("append"), Some(SimBug::LostWrite)) => step,
                (Some("append"), _) => {
                    list.extend(step[2].as_i64());
                    step
                }
                (_, Some(SimBug::StaleRead)) => {
                    let seen = list.len().saturating_sub(1);
                    json!(["r", step[1], list[..seen]])
                }
                _ => json!(["r", step[1], list]),
            }
        })
        .collect();
    Completion::Ok(Value::Array(done))
}
