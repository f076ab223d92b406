//! What a product promises: a consistency model, and options of checkers. It comes from the system's file and from
//! flags, and a run stores it. Two statements that disagree are an error; neither wins.

use std::collections::BTreeMap;

use harness_checkers::{registry, txn};
use harness_config::options::{OptionError, Values};
use harness_core::{
    meta::{
        Meta,
        record::{RecordedPromise, RunSettings},
    },
    suggest::nearest,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    judges,
    workload::{Checkers, WorkloadDescriptor},
};

/// Names of options, and of fields in a system's file.
pub const MODEL: &str = "model";
pub const CHECKER_OPTIONS: &str = "checker-options";
/// The model of products without transactions, and the option with which a checker demands fresh reads.
const LINEARIZABLE: &str = "linearizable";
/// The weakest models that forbid stale reads, and wrong totals of a bank.
const FRESH: &str = "strong-snapshot-isolation";
const KEEPS_TOTALS: [&str; 2] = ["consistent-view", "repeatable-read"];

/// The checkers of every workload that take options here. Those of `service` are `service-bounds`.
const GENERAL: [&str; 4] = ["availability", "crashes", "logs", "wrong-requests"];

/// By the name of the checker.
pub type CheckerOptions = BTreeMap<String, Map<String, Value>>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Promise {
    pub model: Option<String>,
    pub checker_options: CheckerOptions,
    pub fresh_reads: Option<bool>,
}

/// The one name of a checker that has several.
fn canonical(name: &str) -> &str {
    match registry::resolve(name) {
        (resolved, None) => registry::info(resolved).map_or(name, |info| info.name),
        (_, Some(_)) => name,
    }
}

impl Promise {
    pub(crate) fn of(meta: &Meta) -> Self {
        let recorded = RunSettings::of(meta).promise.unwrap_or_default();
        Self {
            model: recorded.model,
            checker_options: recorded.checker_options,
            fresh_reads: recorded.fresh_reads,
        }
    }

    fn store_in(self, meta: &mut Meta) {
        let Self {
            model,
            checker_options,
            fresh_reads,
        } = self;
        let mut recorded = RecordedPromise::default();
        recorded.model = model;
        recorded.checker_options = checker_options;
        recorded.fresh_reads = fresh_reads;
        RunSettings::update(meta, |settings| settings.promise = Some(recorded));
    }

    /// Replaces the options that `given` has, and keeps the others.
    pub(crate) fn add_options(&mut self, given: CheckerOptions) {
        for (name, options) in given {
            let own = self.checker_options.entry(canonical(&name).to_owned());
            own.or_default().extend(options);
        }
    }

    /// Lets the run's options override this promise, and stores it in `meta`. `offered` are the system's workloads.
    pub fn record(
        mut self,
        values: &Values,
        offered: &[&WorkloadDescriptor],
        meta: &mut Meta,
    ) -> Result<(), OptionError> {
        self.model = values.text(MODEL).map(str::to_owned).or(self.model);
        if let Some(text) = values.text(CHECKER_OPTIONS) {
            self.add_options(serde_json::from_str(text).map_err(|error| {
                let example = r#"'{"total-queue":{"at_least_once":true}}'"#;
                OptionError::new(
                    CHECKER_OPTIONS,
                    format!("{error}; write JSON such as {example}"),
                )
            })?);
        }
        self.check_names(offered)?;
        if !self.apply(&mut judges::checker_options(meta))? {
            if values.get(MODEL).is_some() {
                return Err(OptionError::new(
                    MODEL,
                    "no checker of this workload depends on a model; leave it out",
                ));
            }
            self.model = None;
        }
        if self.model.is_some() || !self.checker_options.is_empty() {
            self.store_in(meta);
        }
        Ok(())
    }

    /// Options may be for any workload of the system, so that one set serves a whole campaign.
    pub(crate) fn check_names(&self, offered: &[&WorkloadDescriptor]) -> Result<(), OptionError> {
        let unknown = |option, problem: &str, name: &str, known: &[&str]| {
            let remedy = nearest(name, known.iter().copied()).map_or_else(
                || format!("there are {}", known.join(", ")),
                |near| format!("did you mean {near}?"),
            );
            Err(OptionError::new(
                option,
                format!("{problem} {name:?}; {remedy}"),
            ))
        };
        if let Some(model) = &self.model
            && model != LINEARIZABLE
            && !txn::implies(model, model)
        {
            return unknown(
                MODEL,
                "no model is called",
                model,
                &[txn::models(), vec![LINEARIZABLE]].concat(),
            );
        }
        for (name, options) in &self.checker_options {
            let all = offered
                .iter()
                .flat_map(|one| (one.checkers)(&Meta::default(), None));
            let mut known = Vec::from_iter(all.map(|(name, _)| canonical(name)));
            known.extend(GENERAL);
            known.sort_unstable();
            known.dedup();
            if !known.contains(&name.as_str()) {
                return unknown(
                    CHECKER_OPTIONS,
                    "this system takes no options for the checker",
                    name,
                    &known,
                );
            }
            registry::checker(name, &options.clone().into())
                .map_err(|error| OptionError::new(CHECKER_OPTIONS, error))?;
        }
        Ok(())
    }

    /// Sets the options of a run's checkers. Returns whether one of them depends on a model.
    pub(crate) fn apply(&self, checkers: &mut Checkers) -> Result<bool, OptionError> {
        let mut has_model = false;
        for (name, options) in checkers {
            let name = canonical(name);
            has_model |= self.apply_model(name, options)?;
            for (key, value) in self.checker_options.get(name).into_iter().flatten() {
                if let Some(own) = options.get(key).filter(|own| *own != value) {
                    let message = format!(
                        "{key} of {name} is {value}, but the model, the workload or the system makes it {own}; leave it out"
                    );
                    return Err(OptionError::new(CHECKER_OPTIONS, message));
                }
                options[key] = value.clone();
            }
        }
        Ok(has_model)
    }

    fn apply_model(&self, checker: &str, options: &mut Value) -> Result<bool, OptionError> {
        let model = self.model.as_deref();
        let is_fresh = model.map(|model| model == LINEARIZABLE || txn::implies(model, FRESH));
        let refuse = |problem: &str, other: &str| {
            let model = model.unwrap_or_default();
            Err(OptionError::new(
                MODEL,
                format!("{model} {problem}, or choose a model such as {other}"),
            ))
        };
        let keeps_totals = |model| {
            KEEPS_TOTALS
                .iter()
                .any(|weakest| txn::implies(model, weakest))
        };
        match checker {
            "list-append" | "rw-register" | "bank" if model == Some(LINEARIZABLE) => {
                return refuse(
                    "says nothing about transactions; do without append and bank",
                    "strict-serializable",
                );
            }
            "bank" if !model.is_none_or(keeps_totals) => {
                return refuse(
                    "allows the wrong totals that bank looks for; use the workload append",
                    "snapshot-isolation",
                );
            }
            LINEARIZABLE if is_fresh == Some(false) => {
                return refuse(
                    "allows the stale reads that register looks for; use another workload",
                    FRESH,
                );
            }
            "bank" | LINEARIZABLE => {}
            "list-append" | "rw-register" => {
                if let Some(model) = model {
                    options[MODEL] = model.into();
                }
            }
            "set-full" | "counter" => {
                let given = || {
                    self.checker_options
                        .get(checker)?
                        .get(LINEARIZABLE)?
                        .as_bool()
                };
                match (
                    is_fresh.or(self.fresh_reads).or_else(given),
                    self.fresh_reads,
                ) {
                    (Some(false), Some(true)) => {
                        return refuse(
                            "allows stale reads, but the system has fresh-reads; leave one out",
                            FRESH,
                        );
                    }
                    (Some(true), Some(false)) => {
                        return refuse(
                            "forbids stale reads, but fresh-reads is false; leave one out",
                            "serializable",
                        );
                    }
                    (Some(is_fresh), _) => options[LINEARIZABLE] = is_fresh.into(),
                    (None, _) => {}
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
