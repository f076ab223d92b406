//! What a sweep interrupts: one change, or all steps of a check. One write of the API is a check of one step.
//!
//! A tour is a procedure, and so a change. Any other check runs as a scenario, whose fault is a step before the check's.

use std::{fmt, sync::Arc};

use harness_core::{
    history::Outcome,
    sweep::{ACKNOWLEDGED, OpEnd},
    verdict::Verdict,
};
use harness_run::scenario::{
    outcome::{StepLog, StepRecord},
    script::SETTLED,
};
use harness_workloads::{
    api::{Stage, Task},
    check::{Catalog, Check},
    procedures::ProcedureDescriptor,
    scenario::{Condition, FinalPhase, ScenarioFile, WrittenStep},
    workload::membership::{ChangeName, NamedChange},
};

use crate::{
    failure::Failure,
    options::ChosenSystem,
    steps::{step, with_any_outcome},
};

/// Time for the load's first writes, which the end of the run must still find.
const WARM_UP: &str = "1s";
/// The name of the last step that prepares the cluster.
const BEGIN: &str = "before-check";
/// The name of the sweep's fault, since a check may have faults of its own.
pub(super) const POINT: &str = "crash-point";

pub(super) enum Swept {
    Change(NamedChange),
    Check(Arc<Check>),
}

impl Swept {
    /// Reads the value of `--only`.
    pub fn parse(text: &str, system: &ChosenSystem) -> Result<Self, Failure> {
        if let Some(Task::Route(_)) = Task::of_step(text) {
            return Ok(Self::Check(Arc::new(Check::of_procedure(
                text,
                step!(send: text),
            )?)));
        }
        let problem = match text.parse() {
            Ok(change) => return Ok(Self::Change(change)),
            Err(problem) => problem,
        };
        let catalog = Catalog::load(system.descriptor.name, &system.check_folders())?;
        let check = catalog.named(text).cloned();
        check
            .map(Self::Check)
            .ok_or_else(|| Failure::usage(format!("only: {problem}")))
    }

    pub fn change(&self) -> Option<ChangeName> {
        match self {
            Self::Change(change) => Some(change.name),
            Self::Check(_) => None,
        }
    }

    pub fn check(&self) -> Option<&Check> {
        match self {
            Self::Change(_) => None,
            Self::Check(check) => Some(check),
        }
    }

    pub fn sends_to_api(&self) -> bool {
        self.check().is_some_and(Check::sends_to_api)
    }

    /// The node that `--only` names.
    pub fn node(&self) -> Option<&String> {
        match self {
            Self::Change(change) => change.node.as_ref(),
            Self::Check(_) => None,
        }
    }

    pub fn is_join(&self) -> bool {
        self.change().is_some_and(ChangeName::is_join)
    }

    pub fn procedure(&self) -> Option<&'static ProcedureDescriptor> {
        self.change()?.procedure()
    }
}

/// `join`, without a node, or `check NAME`.
impl fmt::Display for Swept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change(change) => change.name.fmt(f),
            Self::Check(check) if route_of(check).is_some() => f.write_str(&check.name),
            Self::Check(check) => write!(f, "check {}", check.name),
        }
    }
}

/// The route, if the check stands for one write of the API.
pub(super) fn route_of(check: &Check) -> Option<&str> {
    matches!(Task::of_step(&check.name), Some(Task::Route(_))).then_some(&check.name)
}

/// The scenario of one point, or of a trace if there is no `fault`. The load is off during the check, so that only the
/// check reaches the point.
pub(super) fn scenario(check: &Check, fault: Option<(&str, WrittenStep)>) -> ScenarioFile {
    // No checker judges the run of a trace.
    let skip = match fault {
        Some(_) => Vec::new(),
        None => vec![
            FinalPhase::Settle,
            FinalPhase::Probes,
            FinalPhase::FinalReads,
        ],
    };
    let (mut before, mut after) = (None, None);
    match fault {
        Some((ACKNOWLEDGED, step)) => after = Some(step),
        Some((_, step)) => before = Some(step),
        None => {}
    }
    let mut steps = vec![step!(wait: WARM_UP), step!(load: "off")];
    steps.push(step!(begin: check.name));
    steps.extend(route_of(check).map(|_| step!(send: Stage::Objects.as_str())));
    steps.push(step!(wait: SETTLED, r#as: BEGIN));
    let is_interrupted = before.is_some();
    steps.extend(before);
    for step in check.written_steps().cloned() {
        // A run proves nothing if a join or a removal should succeed and none does. Here that failure is the aim.
        let may_fail = is_interrupted
            && (step.join.is_some() || step.remove.is_some() || route_of(check).is_some());
        steps.push(match may_fail {
            true => with_any_outcome(step.without_assertion()),
            false => step.without_assertion(),
        });
    }
    steps.extend(after);
    ScenarioFile {
        title: check.title.clone(),
        steps,
        skip,
        reproduced: vec![Condition {
            verdict: Some(Verdict::Invalid.as_str().to_owned()),
            ..Condition::default()
        }],
        ..ScenarioFile::default()
    }
}

/// How the steps of a check have ended, and when the first began and the last ended. `None` if none was made.
pub(super) fn end_of_steps(log: &StepLog) -> Option<(OpEnd, u64, Option<u64>)> {
    let is_begin = |step: &StepRecord| step.name.as_deref() == Some(BEGIN);
    let made = &log.steps[log.steps.iter().position(is_begin)? + 1..];
    let (first, last) = (made.first()?, made.last()?);
    let unanswered = made.iter().find(|step| step.outcome == Some(Outcome::Info));
    // After the fault, a change that is refused does not end the steps.
    let mut interrupted = made
        .iter()
        .skip_while(|step| step.name.as_deref() != Some(POINT));
    let is_change = |step: &StepRecord| {
        ["join ", "remove "]
            .iter()
            .any(|action| step.step.starts_with(action))
            || (step.step.starts_with("send ") && Task::of_step(&step.step).is_some())
    };
    let refused = interrupted.find(|step| is_change(step) && step.outcome == Some(Outcome::Fail));
    let failed = log
        .stopped
        .as_ref()
        .map(|_| last)
        .or(unanswered)
        .or(refused);
    let outcome = failed.map_or(Outcome::Ok, |step| step.outcome.unwrap_or(Outcome::Fail));
    let end = OpEnd {
        end: outcome.as_str().to_owned(),
        kind: None,
        message: failed.map(|step| format!("{}: {}", step.step, step.answer)),
    };
    Some((end, first.start_ns, Some(last.end_ns)))
}

/// The number of the sweep's fault in the ledger.
pub(super) fn planned_fault(log: &StepLog) -> Option<u32> {
    let step = log
        .steps
        .iter()
        .find(|step| step.name.as_deref() == Some(POINT))?;
    let fault = log.faults.iter().find(|fault| fault.line == step.line)?;
    fault.planned.first().copied()
}
