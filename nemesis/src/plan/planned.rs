//! The faults of a run as typed values. `plan.json` is written from them and never executed.

use harness_core::{
    meta::{self, FunctionEntry, OperationPhase, Plan, PlannedFault, Trigger},
    order::OrderBy,
    seed::Seed,
    trigger::{FaultStep, Watch},
};
use rand::{Rng, seq::SliceRandom};

use super::{Lane, schedule::drawn_target};
use crate::{
    fault::{Fault, options::FaultOptions},
    targeting::{Selector, Target},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    pub seed: u64,
    /// In the order of their injection.
    pub faults: Vec<Planned>,
}

/// One fault of a schedule. The fields mean the same as those of [`PlannedFault`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    pub id: u32,
    pub lane: u32,
    pub kind: &'static Fault,
    pub options: FaultOptions,
    pub target: Target,
    /// Whether the target was drawn at random instead of requested.
    pub is_drawn: bool,
    pub inject_ms: u64,
    pub heal_ms: u64,
    pub order: Vec<u32>,
    pub trigger: Option<Trigger>,
    pub until: Option<FaultStep>,
}

impl Schedule {
    /// Sorts the faults of all lanes by time and numbers them.
    pub fn new(seed: Seed, mut faults: Vec<Planned>) -> Self {
        faults.order_by_key(|fault| (fault.inject_ms, fault.lane));
        for (id, fault) in (1_u32..).zip(&mut faults) {
            fault.id = id;
        }
        Self {
            seed: seed.0,
            faults,
        }
    }

    /// A single fault without options at a crash point of one node, in a lab of `nodes` nodes.
    pub fn at_function(
        kind: &'static Fault,
        node: &str,
        entry: FunctionEntry,
        on_ms: u64,
        nodes: usize,
    ) -> Self {
        let fault = Planned {
            id: 1,
            lane: 0,
            kind,
            options: FaultOptions::default(),
            target: Target::Nodes(Selector::List(vec![node.to_owned()])),
            is_drawn: false,
            inject_ms: 0,
            heal_ms: on_ms,
            order: (0..).take(nodes).collect(),
            trigger: Some(Trigger::Function(entry)),
            until: None,
        };
        Self::new(Seed(0), vec![fault])
    }

    /// The form that is stored and shown.
    pub fn to_plan(&self) -> Plan {
        let stored = |fault: &Planned| PlannedFault {
            id: fault.id,
            lane: fault.lane,
            kind: fault.kind.to_string(),
            options: fault.options.given.clone(),
            target: fault.target.to_string(),
            inject_ms: fault.inject_ms,
            heal_ms: fault.heal_ms,
            order: fault.order.clone(),
            trigger: fault.trigger.clone(),
            until: fault.until.clone(),
        };
        Plan {
            format_version: meta::FORMAT_VERSION,
            seed: self.seed,
            faults: self.faults.iter().map(stored).collect(),
        }
    }
}

impl Planned {
    /// One fault outside any schedule, in a lab of `nodes` nodes. `id` is also the number of its lane.
    pub fn on_demand(seed: Seed, id: u32, lane: &Lane, on_ms: u64, nodes: usize) -> Self {
        let stream = seed.stream(&format!("nemesis/on-demand/{id}"));
        let mut draw = stream.draw(0);
        let mut order: Vec<u32> = (0..).take(nodes).collect();
        order.shuffle(&mut draw);
        let trigger = lane.trigger.as_ref();
        Self {
            id,
            lane: id,
            kind: lane.kind,
            options: lane.options.clone(),
            target: drawn_target(&stream, lane, nodes, 0),
            is_drawn: lane.target == Target::Random,
            inject_ms: 0,
            heal_ms: on_ms,
            order,
            trigger: trigger
                .and_then(|trigger| trigger.with_delay(draw.random_range(trigger.delays_ms()))),
            until: None,
        }
    }

    /// Its trigger, if that is a watch.
    pub(crate) fn watch(&self) -> Option<&Watch> {
        match &self.trigger {
            Some(Trigger::Watch(watch)) => Some(watch),
            _ => None,
        }
    }

    /// The operation during which its probe or watch is active, if any.
    pub(crate) fn during(&self) -> Option<&OperationPhase> {
        match &self.trigger {
            Some(Trigger::Function(entry)) => entry.after.as_ref(),
            Some(Trigger::Watch(watch)) => watch.after.as_ref(),
            _ => None,
        }
    }

    /// The phase of an operation that it waits for, alone or before something else.
    pub fn phase(&self) -> Option<&OperationPhase> {
        match &self.trigger {
            Some(Trigger::Phase(phase)) => Some(phase),
            _ => self.during(),
        }
    }

    /// Its crash point, if it has one.
    pub fn entry(&self) -> Option<&FunctionEntry> {
        match &self.trigger {
            Some(Trigger::Function(entry)) => Some(entry),
            _ => None,
        }
    }
}
