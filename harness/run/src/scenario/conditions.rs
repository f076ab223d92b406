//! Lists a scenario's conditions, and validates their form. [`super::outcome`] evaluates them.

use std::collections::BTreeSet;

use harness_config::yaml::{YamlError, YamlStep};
use harness_core::membership::invariants::INVARIANTS;
use harness_workloads::scenario::{Condition, checker_names};

use super::{FieldPath, FieldTable, Scenario, below, pattern, unknown};

const KINDS: &FieldTable = &[
    ("invariant", &["witness", "matches"]),
    ("checker", &["witness", "matches"]),
    ("signature", &[]),
    ("verdict", &[]),
    ("log", &[]),
    ("step", &["outcome", "matches"]),
    ("all", &[]),
    ("any", &[]),
    ("not", &[]),
];

impl Scenario {
    /// The conditions of `reproduced` and `false-alarm` with all inner ones, in the file's order.
    pub fn conditions(&self) -> Vec<(&Condition, Vec<YamlStep<'static>>)> {
        let mut all = Vec::new();
        let (reproduced, path) = self.reproduced();
        add_list(&mut all, reproduced, &path);
        let (alarm, path) = self.false_alarm();
        add_list(&mut all, &alarm.when, &below(&path, "when"));
        all
    }

    /// Refuses a scenario that no try can reproduce. `obstacle` says why a checker cannot be invalid in this run.
    pub fn require_reproducible(
        &self,
        obstacle: &dyn Fn(&str) -> Option<String>,
    ) -> Result<(), YamlError> {
        let (reproduced, path) = self.reproduced();
        match obstacle_to_any(reproduced, obstacle).filter(|_| !self.has_assertion()) {
            Some(reason) => Err(self
                .document
                .error(&path, format!("can never hold: {reason}"))),
            None => Ok(()),
        }
    }

    fn has_assertion(&self) -> bool {
        self.all_steps().iter().any(|step| step.is_assertion())
    }
}

fn add_list<'a>(
    all: &mut Vec<(&'a Condition, FieldPath)>,
    conditions: &'a [Condition],
    path: &[YamlStep<'static>],
) {
    for (index, condition) in conditions.iter().enumerate() {
        add(all, condition, &below(path, index));
    }
}

fn add<'a>(
    all: &mut Vec<(&'a Condition, FieldPath)>,
    condition: &'a Condition,
    path: &[YamlStep<'static>],
) {
    all.push((condition, path.to_vec()));
    add_list(all, &condition.all, &below(path, "all"));
    add_list(all, &condition.any, &below(path, "any"));
    if let Some(inner) = &condition.not {
        add(all, inner, &below(path, "not"));
    }
}

/// Why none of the conditions can hold.
fn obstacle_to_any(
    conditions: &[Condition],
    obstacle: &dyn Fn(&str) -> Option<String>,
) -> Option<String> {
    let each = conditions.iter().map(|one| obstacle_to(one, obstacle));
    each.collect::<Option<Vec<_>>>()?.into_iter().next()
}

fn obstacle_to(condition: &Condition, obstacle: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    if let Some(name) = condition.invariant.as_ref().or(condition.checker.as_ref()) {
        return obstacle(name);
    }
    let mut needed = condition.all.iter();
    needed
        .find_map(|one| obstacle_to(one, obstacle))
        .or_else(|| obstacle_to_any(&condition.any, obstacle))
}

/// Refuses a scenario that does not say what its failure is. A single run has its verdict, and can do without that.
pub fn require_failure(scenario: &Scenario) -> Result<(), YamlError> {
    let (reproduced, path) = scenario.reproduced();
    if reproduced.is_empty() && !scenario.has_assertion() {
        let reason = "is missing; list what counts as the failure, such as - invariant: no-ghost";
        return Err(scenario.document.error(&path, reason));
    }
    Ok(())
}

pub(super) fn validate(scenario: &Scenario) -> Result<(), YamlError> {
    let steps = scenario.all_steps().into_iter();
    let steps: BTreeSet<&str> = steps.filter_map(|step| step.r#as.as_deref()).collect();
    let invariants = BTreeSet::from(INVARIANTS.map(|invariant| invariant.name));
    let checkers = checker_names();
    let verdicts = BTreeSet::from(["valid", "invalid", "unknown"]);
    for (condition, path) in scenario.conditions() {
        let kind = scenario.kind_of(condition, KINDS, &path)?;
        let error = |field, reason: String| scenario.document.error(&below(&path, field), reason);
        for (name, known) in [
            (&condition.invariant, &invariants),
            (&condition.checker, &checkers),
            (&condition.step, &steps),
            (&condition.verdict, &verdicts),
        ] {
            if let Some(name) = name.as_deref().filter(|name| !known.contains(name)) {
                return Err(error(kind, unknown(kind, name, known.iter().copied())));
            }
        }
        for (field, text) in [("log", &condition.log), ("matches", &condition.matches)] {
            text.as_deref()
                .map(pattern)
                .transpose()
                .map_err(|reason| error(field, reason))?;
        }
    }
    Ok(())
}
