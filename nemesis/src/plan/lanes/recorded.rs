//! Lanes whose faults are listed instead of drawn. This is how `replay` and `shrink` execute a `plan.json`.
//!
//! ```yaml
//! - name: cut
//!   fault: partition
//!   trigger: join
//!   schedule:
//!     - {start: 7627ms, duration: 10s, target: leader, delay: 300ms, order: 5 2 3 1 4}
//! ```
//!
//! Contract: for the same nodes and time limit, the lanes of [`recorded_lanes`] give the faults of the plan
//! again, whatever the seed is.

use std::{collections::BTreeMap, time::Duration};

use harness_config::yaml::{YamlError, YamlStep};
use harness_core::{
    length,
    meta::{OperationPhase, PlannedFault, Trigger},
    order::OrderBy,
    trigger::FaultStep,
};
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};

use super::{LaneDependency, LaneReader, LaneStart, NamedLane, RawLane};
use crate::{
    plan::{
        EntryTrigger, Lane, PhaseTrigger, Planned, TriggerSpec, WatchTrigger, parse,
        schedule::{MIN_OBSERVABLE_MS, MIN_ON_MS},
    },
    targeting::Target,
};

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct RawListedFault {
    start: String,
    duration: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delay: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_delay: Option<String>,
    order: Option<String>,
}

/// One entry of a lane's `schedule`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedFault {
    start_ms: u64,
    duration_ms: u64,
    target: Target,
    /// After the lane's trigger, or the fault that it starts with.
    delay_ms: Option<u64>,
    /// After the fault that it ends with.
    end_delay_ms: Option<u64>,
    /// Indices of the nodes that the target takes first.
    order: Vec<u32>,
}

impl LaneReader<'_> {
    pub(super) fn listed(&self, raw: &RawLane, lane: &Lane) -> Result<Vec<ListedFault>, YamlError> {
        let Some(entries) = &raw.schedule else {
            return Ok(Vec::new());
        };
        let drawn = [
            ("start", matches!(raw.start, Some(super::RawStart::Time(_)))),
            ("duration", raw.duration.is_some()),
            ("interval", raw.interval.is_some()),
            ("count", raw.count.is_some()),
        ];
        if let Some((field, _)) = drawn.iter().find(|(_, is_given)| *is_given) {
            return Err(self.error(
                field,
                "the schedule already says this; leave one of them out",
            ));
        }
        if entries.is_empty() {
            return Err(self.error("schedule", "it lists no fault; leave the lane out instead"));
        }
        let mut faults: Vec<ListedFault> = Vec::new();
        for (number, entry) in entries.iter().enumerate() {
            let fault = entry.read(lane, faults.last()).map_err(|(field, reason)| {
                let (lane, entry) = (YamlStep::Item(self.at), YamlStep::Item(number));
                let path = ["lanes".into(), lane, "schedule".into(), entry, field.into()];
                self.document.error(&path, reason)
            })?;
            faults.push(fault);
        }
        Ok(faults)
    }
}

impl RawListedFault {
    /// An error is a field and the reason.
    fn read(
        &self,
        lane: &Lane,
        previous: Option<&ListedFault>,
    ) -> Result<ListedFault, (&'static str, String)> {
        let ms = |field, text: &str| {
            length::parse(text)
                .and_then(|time| u32::try_from(time.as_millis()).ok())
                .map(u64::from)
                .ok_or_else(|| {
                    (
                        field,
                        format!("{text:?} is not a time of a run; write 300ms, 2s or 1m30s"),
                    )
                })
        };
        let delay = |field, text: Option<&str>| text.map(|text| ms(field, text)).transpose();
        let (start_ms, duration_ms) = (ms("start", &self.start)?, ms("duration", &self.duration)?);
        if duration_ms < MIN_ON_MS {
            return Err((
                "duration",
                format!("less than {MIN_ON_MS} ms cannot be observed"),
            ));
        }
        if previous.is_some_and(|previous| start_ms < previous.start_ms + previous.duration_ms) {
            return Err((
                "start",
                "the fault before it is still on; start later, or use another lane".to_owned(),
            ));
        }
        let target = match (&self.target, &lane.target) {
            (None, target) => target.clone(),
            (Some(text), Target::Random) => parse::parse_target(lane.kind, text)
                .map_err(|error| ("target", error.to_string()))?,
            (Some(_), _) => {
                return Err((
                    "target",
                    "the lane has a target; leave one of them out".to_owned(),
                ));
            }
        };
        if target == Target::Random {
            return Err((
                "target",
                "nothing is drawn in a schedule; name a target here or in the lane".to_owned(),
            ));
        }
        let mut order = Vec::new();
        for word in self.order.iter().flat_map(|order| order.split_whitespace()) {
            match word
                .parse::<u32>()
                .ok()
                .and_then(|position| position.checked_sub(1))
            {
                Some(index) if !order.contains(&index) => order.push(index),
                _ => {
                    return Err((
                        "order",
                        format!(
                            "{word:?} does not fit; write positions of nodes from 1, each once, as in 3 1 2"
                        ),
                    ));
                }
            }
        }
        Ok(ListedFault {
            start_ms,
            duration_ms,
            target,
            delay_ms: delay("delay", self.delay.as_deref())?,
            end_delay_ms: delay("end-delay", self.end_delay.as_deref())?,
            order,
        })
    }
}

/// The listed faults of lane number `at`. An error is the reason why one does not fit the run.
pub(super) fn planned(
    at: u32,
    named: &NamedLane,
    nodes: &[&str],
    load_ms: u64,
) -> Result<Vec<Planned>, String> {
    let step = |with: &LaneDependency, delay_ms: Option<u64>| FaultStep {
        lane: with.lane,
        name: with.name.clone(),
        step: with.when,
        delay_ms: delay_ms.unwrap_or(with.after_ms.0),
    };
    let plan = |fault: &ListedFault| {
        let lane = Lane {
            target: fault.target.clone(),
            ..named.lane.clone()
        };
        parse::check_nodes(std::slice::from_ref(&lane), nodes)
            .map_err(|error| error.to_string())?;
        if fault.start_ms + fault.duration_ms.min(MIN_OBSERVABLE_MS) > load_ms {
            return Err(format!(
                "the load ends after {load_ms} ms, before the fault at {} ms can be observed; start earlier, or raise --time-limit",
                fault.start_ms
            ));
        }
        let trigger = match (&named.start, &lane.trigger) {
            (LaneStart::With(with), _) => Some(Trigger::Fault(step(with, fault.delay_ms))),
            (_, Some(trigger)) => {
                trigger.with_delay(fault.delay_ms.unwrap_or(*trigger.delays_ms().start()))
            }
            (_, None) => None,
        };
        // The lab may have more or fewer nodes than the recorded one.
        let mut order: Vec<u32> = (0..).take(nodes.len()).collect();
        order.order_by_key(|node| {
            fault
                .order
                .iter()
                .position(|listed| listed == node)
                .unwrap_or(usize::MAX)
        });
        let end_ms = fault.start_ms + fault.duration_ms;
        Ok(Planned {
            id: 0,
            lane: at,
            kind: lane.kind,
            options: lane.options,
            target: lane.target,
            is_drawn: named.lane.target == Target::Random,
            inject_ms: fault.start_ms,
            heal_ms: if trigger.is_some() {
                end_ms
            } else {
                end_ms.min(load_ms)
            },
            order,
            trigger,
            until: named.end.as_ref().map(|end| step(end, fault.end_delay_ms)),
        })
    };
    named.listed.iter().map(plan).collect()
}

/// What `plan.json` does not say about a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedLane {
    pub name: String,
    /// Whether its targets were drawn.
    pub is_drawn: bool,
}

/// The value of `lanes:` for these faults of a plan. A fault that ended with a lane which is left out lasts
/// its whole duration; one that started with such a lane is refused when the value is read.
pub fn recorded_lanes(faults: &[PlannedFault], lanes: &BTreeMap<u32, RecordedLane>) -> Vec<Value> {
    let with = |step: &FaultStep| {
        let name = lanes.get(&step.lane).map_or(&step.name, |lane| &lane.name);
        let fields = [("with", name.as_str()), ("when", step.step.as_str())];
        Value::Mapping(
            fields
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        )
    };
    let mut written = Vec::new();
    for (number, lane) in lanes {
        let own: Vec<&PlannedFault> = faults
            .iter()
            .filter(|fault| fault.lane == *number)
            .collect();
        let Some(first) = own.first() else { continue };
        let is_drawn = lane.is_drawn || own.iter().any(|fault| fault.target != first.target);
        let mut fields = Mapping::new();
        let mut set = |key: &str, value: Value| drop(fields.insert(key.into(), value));
        set("name", lane.name.as_str().into());
        set("fault", first.kind_with_options().into());
        if !is_drawn {
            set("target", first.target.as_str().into());
        }
        if let Some(trigger) = first.trigger.as_ref().and_then(without_delay) {
            set("trigger", trigger.to_string().into());
        }
        if let Some(Trigger::Fault(step)) = &first.trigger {
            set("start", with(step));
        }
        if let Some(step) = &first.until
            && faults.iter().any(|fault| fault.lane == step.lane)
        {
            set("end", with(step));
        }
        let entries: Vec<_> = own.iter().map(|fault| entry(fault, is_drawn)).collect();
        set(
            "schedule",
            serde_yaml::to_value(entries).unwrap_or_default(),
        );
        written.push(Value::Mapping(fields));
    }
    written
}

/// A planned fault in the syntax of `--nemesis`, without its times.
pub fn fault_text(fault: &PlannedFault) -> String {
    let trigger = fault.trigger.as_ref().and_then(without_delay);
    let trigger = trigger.map_or_else(String::new, |trigger| format!("@{trigger}"));
    format!("{}:{}{trigger}", fault.kind_with_options(), fault.target)
}

fn entry(fault: &PlannedFault, is_drawn: bool) -> RawListedFault {
    let time = |ms| length::write(Duration::from_millis(ms));
    let delay_ms = match &fault.trigger {
        Some(Trigger::Fault(step)) => Some(step.delay_ms),
        _ => awaited_phase(fault).map(|phase| phase.delay_ms),
    };
    let end_delay_ms = fault.until.as_ref().map(|step| step.delay_ms);
    let positions: Vec<String> = fault
        .order
        .iter()
        .map(|index| index.saturating_add(1).to_string())
        .collect();
    RawListedFault {
        start: time(fault.inject_ms),
        duration: time(fault.heal_ms.saturating_sub(fault.inject_ms)),
        target: is_drawn.then(|| fault.target.clone()),
        delay: delay_ms.filter(|ms| *ms > 0).map(time),
        end_delay: end_delay_ms.filter(|ms| *ms > 0).map(time),
        order: Some(positions.join(" ")),
    }
}

/// The phase of an operation that a fault waits for, alone or before something else.
pub fn awaited_phase(fault: &PlannedFault) -> Option<&OperationPhase> {
    match fault.trigger.as_ref()? {
        Trigger::Phase(phase) => Some(phase),
        Trigger::Function(entry) => entry.after.as_ref(),
        Trigger::Watch(watch) => watch.after.as_ref(),
        Trigger::Fault(_) => None,
    }
}

/// `None` for another lane's fault, which a lane names in `start`.
fn without_delay(trigger: &Trigger) -> Option<TriggerSpec> {
    let phase = |phase: &OperationPhase| PhaseTrigger {
        f: phase.f.clone(),
        moment: phase.moment,
        from_ms: 0,
        to_ms: 0,
    };
    Some(match trigger {
        Trigger::Phase(awaited) => TriggerSpec::Phase(phase(awaited)),
        Trigger::Function(entry) => TriggerSpec::Entry(EntryTrigger {
            name: entry.name.clone(),
            nth: entry.nth,
            after: entry.after.as_ref().map(phase),
        }),
        Trigger::Watch(watch) => TriggerSpec::Watch(WatchTrigger {
            what: watch.what.clone(),
            node: watch.node.clone(),
            nth: watch.nth,
            after: watch.after.as_ref().map(phase),
        }),
        Trigger::Fault(_) => return None,
    })
}
