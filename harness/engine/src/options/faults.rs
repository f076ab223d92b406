//! The value of `--nemesis`: a comma list of faults, or `@FILE` with separately scheduled lanes.

use std::path::Path;

use harness_config::yaml::{Document, YamlError};
use harness_core::{membership, seed::Seed};
use harness_nemesis::{
    exec::PrepareError,
    fault::Fault,
    faults,
    plan::{self, FaultTiming, Lane, LaneFile, Schedule, TriggerSpec},
    targeting::{NodeAlias, Selector},
};
use harness_workloads::{
    systems::{self, SystemDescriptor},
    workload::{
        Workload,
        membership::{ChangeName, data},
    },
};
use serde_json::Value;

use super::{RunConfig, change::Participants};
use crate::failure::{Failure, chain};

pub struct RequestedFaults {
    pub lanes: Vec<Lane>,
    /// The lanes file, which also holds the schedules.
    file: Option<LaneFile>,
}

/// The reason and the remedy, if a fault needs an option that the system does not have.
pub fn lacking_option(system: &SystemDescriptor, fault: &Fault) -> Option<(String, String)> {
    let needed = fault.needs.option?;
    let has_it = |system: &SystemDescriptor| system.options.iter().any(|it| it.name == needed.name);
    if has_it(system) {
        return None;
    }
    let others = systems::SYSTEMS.all().iter().filter(|other| has_it(other));
    let others: Vec<&str> = others.map(|other| other.name).collect();
    Some((
        format!(
            "it needs --{}, which {} does not have",
            needed.name, system.name
        ),
        format!(
            "leave the fault out, or use {} with --system {}",
            needed.example,
            others.join(" or --system ")
        ),
    ))
}

impl RequestedFaults {
    /// Reads the value of `--nemesis`, and the file that it names.
    pub fn read(nemesis: &str) -> Result<Self, Failure> {
        let Some(path) = nemesis.strip_prefix('@') else {
            let lanes = plan::parse(nemesis)
                .map_err(|error| Failure::usage(format!("nemesis: {}", chain(&error))))?;
            return Ok(Self { lanes, file: None });
        };
        Self::of_document(Document::read(Path::new(path)))
    }

    /// Reads the `--nemesis` of a run. With `--only`, [`Self::name_participants`] must follow.
    pub(crate) fn of_config(config: &RunConfig) -> Result<Self, Failure> {
        if !config.has_single_change() || config.nemesis.starts_with('@') {
            return Self::read(&config.nemesis);
        }
        let lanes = plan::parse_for_change(&config.nemesis);
        let lanes = lanes.map_err(|error| Failure::usage(format!("nemesis: {}", chain(&error))))?;
        Ok(Self::of_lanes(lanes))
    }

    /// Replaces `subject`, `joiner`, `removed` and `issuer` by the nodes that have those parts in the run's only change.
    /// A file of lanes is left as it is.
    pub(crate) fn name_participants(
        &mut self,
        participants: &Participants,
        nodes: &[String],
    ) -> Result<(), Failure> {
        if self.file.is_some() {
            return Ok(());
        }
        for lane in &mut self.lanes {
            if let Some(name) = participant(lane, participants, nodes)? {
                lane.target = lane.target.with_selector(Selector::named(name));
            }
        }
        Ok(())
    }

    /// The lanes of a [`RunRequest`](crate::request::RunRequest).
    pub fn of_text(lanes: &str) -> Result<Self, Failure> {
        Self::of_document(Document::from_text("lanes.yaml", lanes))
    }

    fn of_document(document: Result<Document, YamlError>) -> Result<Self, Failure> {
        let file = document.and_then(plan::parse_lanes);
        file.map(Self::of_file)
            .map_err(|error| Failure::usage(format!("nemesis: {error}")))
    }

    fn of_file(file: LaneFile) -> Self {
        Self {
            lanes: file
                .lanes()
                .iter()
                .map(|named| named.lane.clone())
                .collect(),
            file: Some(file),
        }
    }

    pub fn of_lanes(lanes: Vec<Lane>) -> Self {
        Self { lanes, file: None }
    }

    /// The `lanes` of a scenario file.
    pub fn of_scenario(document: &Document) -> Result<Self, Failure> {
        let file = plan::lanes::parse_embedded_lanes(document.clone())?;
        Ok(Self::of_file(file))
    }

    /// The file of lanes, if one was named.
    pub fn file(&self) -> Option<&Document> {
        self.file.as_ref().map(LaneFile::document)
    }

    /// Refuses faults that conflict with the workload, or that wait for an operation it never runs.
    pub fn check_workload(&self, workload: &dyn Workload) -> Result<(), Failure> {
        self.check_operations(workload, None)
    }

    /// `single` is the only operation of the load, if it is none of the workload's.
    pub(crate) fn check_operations(
        &self,
        workload: &dyn Workload,
        single: Option<&'static str>,
    ) -> Result<(), Failure> {
        for lane in &self.lanes {
            if lane.kind.changes_membership && workload.membership().is_some() {
                let error = PrepareError::WipeAmongChanges {
                    kind: lane.kind.name,
                };
                return Err(Failure::usage(format!("nemesis: {error}")));
            }
            check_awaited_operation(lane, workload, single)?;
        }
        Ok(())
    }

    /// Refuses faults that need an option which the run lacks.
    pub fn check_options(&self, config: &RunConfig) -> Result<(), Failure> {
        let layer = faults::LAYER_OPTION;
        for lane in &self.lanes {
            let waits_for_file = matches!(&lane.trigger, Some(TriggerSpec::Entry(entry)) if entry.is_file_operation());
            if waits_for_file && !is_set(config, layer.name) {
                return Err(Failure::usage(format!(
                    "nemesis: {lane}: only a layer over the data folder sees file operations; give the run {}",
                    layer.example
                )));
            }
            check_needed_option(lane.kind, config)?;
        }
        Ok(())
    }

    /// Draws the plan of one run.
    pub fn plan(
        &self,
        seed: Seed,
        names: &[&str],
        timing: FaultTiming,
    ) -> Result<Schedule, Failure> {
        if self.lanes.is_empty() {
            return Ok(Schedule::new(seed, Vec::new()));
        }
        match &self.file {
            Some(file) => plan::schedule_lanes(seed, file, names, timing.load_ms)
                .map_err(|error| Failure::usage(format!("nemesis: {error}"))),
            None => plan::schedule(seed, &self.lanes, names, timing)
                .map_err(|error| Failure::usage(format!("nemesis: {}", chain(&error)))),
        }
    }

    /// The distinct fault names in order of first use, or `none`.
    pub fn kinds(&self) -> Vec<String> {
        let mut kinds: Vec<String> = Vec::new();
        for lane in &self.lanes {
            let kind = lane.kind.name.to_owned();
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        if kinds.is_empty() {
            kinds.push("none".to_owned());
        }
        kinds
    }

    /// The name that the lanes file gives to a lane.
    pub fn name(&self, lane: u32) -> Option<&str> {
        let file = self.file.as_ref()?;
        Some(file.lanes().get(lane as usize)?.name.as_str())
    }
}

/// The node that the lane's target stands for in a run's only change. `None` if the nemesis resolves the target.
fn participant<'a>(
    lane: &Lane,
    participants: &'a Participants,
    nodes: &[String],
) -> Result<Option<&'a str>, Failure> {
    let Participants {
        change,
        subject,
        issuer,
    } = participants;
    if lane.target.selector() == Some(&Selector::Subject) {
        let is_from_trigger = lane.trigger.as_ref().is_some_and(TriggerSpec::has_subject);
        return Ok((!is_from_trigger).then_some(subject.as_str()));
    }
    match lane.target.alias(nodes) {
        Some(NodeAlias::Joiner) if change.is_join() => Ok(Some(subject.as_str())),
        Some(NodeAlias::Removed) if *change == ChangeName::Remove => Ok(Some(subject.as_str())),
        Some(NodeAlias::Issuer) if change.is_join() => Ok(issuer.as_deref()),
        Some(alias) if alias.operation().is_some() => Err(Failure::usage(format!(
            "nemesis: a {change} has no {alias}; write subject for the node that it is about"
        ))),
        _ => Ok(None),
    }
}

/// Refuses a trigger that waits for an operation which the run never makes, or which has no subject to target.
fn check_awaited_operation(
    lane: &Lane,
    workload: &dyn Workload,
    single: Option<&'static str>,
) -> Result<(), Failure> {
    let Some(phase) = lane.trigger.as_ref().and_then(TriggerSpec::phase) else {
        return Ok(());
    };
    let f = phase.f.as_str();
    let operations = single.map_or_else(|| data::operations(workload), |f| vec![f]);
    // The check of procedures refuses one that the run does not plan.
    let is_procedure = match workload.membership() {
        Some(_) => membership::procedure::named(f).is_some(),
        None => harness_workloads::procedures::own::is_own(f),
    };
    let only = workload.membership().and_then(|it| it.only.as_ref());
    let is_only_change = only.is_some_and(|only| only.f() == f);
    if !(operations.contains(&f) || is_procedure || is_only_change) {
        return Err(Failure::usage(format!(
            "nemesis: {lane}: the workload {} has no operation {f:?} that a fault could wait for; it has {}",
            workload.name(),
            operations.join(", ")
        )));
    }
    // The subject of a watch is the node on which it fired, whatever the operation is.
    let is_watch = matches!(lane.trigger, Some(TriggerSpec::Watch(_)));
    let targets_subject = lane.target.selector() == Some(&Selector::Subject);
    if targets_subject && !is_watch && !membership::is_change_or_procedure(f) {
        return Err(Failure::usage(format!(
            "nemesis: {lane}: the operation {f:?} does not act on a node, so it has no subject; name nodes, as in {}:one@{f}",
            lane.kind
        )));
    }
    Ok(())
}

fn is_set(config: &RunConfig, option: &str) -> bool {
    !matches!(config.values.get(option), None | Some(Value::Bool(false)))
}

fn check_needed_option(kind: &Fault, config: &RunConfig) -> Result<(), Failure> {
    let Some(needed) = kind.needs.option else {
        return Ok(());
    };
    if is_set(config, needed.name) {
        return Ok(());
    }
    // Each option that a fault can need provides the data folder, so a run can have only one of them.
    let all = faults::FAULTS.all().iter();
    let mut options = all.filter_map(|other| other.needs.option);
    let conflicting = options.find(|other| is_set(config, other.name));
    let (reason, remedy) = match (lacking_option(config.system, kind), conflicting) {
        (Some(lack), _) => lack,
        (None, Some(other)) => (
            format!(
                "it needs --{}, which excludes --{}",
                needed.name, other.name
            ),
            format!("test it in a separate run, with only {}", needed.example),
        ),
        (None, None) => (
            format!("it needs --{}", needed.name),
            format!("give the run {}", needed.example),
        ),
    };
    Err(Failure::usage(format!(
        "nemesis: {kind} is not supported here: {reason}; {remedy}"
    )))
}
