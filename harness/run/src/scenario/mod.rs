//! Scenarios: known failures as files.
//!
//! A try is an ordinary run with the scenario's options and lanes. [`script`] validates its steps, `driver`
//! executes them during the load, and [`outcome`] decides from the run's folder whether the failure came.

mod actions;
pub(crate) mod api;
mod checks;
mod compile;
pub(crate) mod conditions;
pub(crate) mod driver;
pub(crate) mod gate;
pub mod outcome;
mod questions;
mod roles;
pub mod script;
mod settled;
mod shell;
mod step_facts;
mod wrong;

/// The released form of a scenario file. It lacks the fields of checks.
pub mod file {
    pub use crate::released::{
        ClusterCheck, Condition, Expected, FalseAlarm, FinalPhase, Pick, ScenarioFile,
        SuiteOverrides, Variant, Versions, WrittenStep,
    };
}

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use harness_config::yaml::{Document, YamlError, YamlStep};
use harness_core::meta::Meta;
use harness_lab::image::Suite;
use harness_workloads::scenario::{
    Condition, FalseAlarm, FinalPhase, ScenarioFile, Variant, WrittenStep, written,
};
pub use harness_workloads::scenario::{pattern, unknown};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{released, store::RunFolder};

/// The copy of the scenario in a run's folder.
pub const COPY: &str = "scenario.yaml";
const MAX_VARIANTS: usize = 1_000;
/// Limit on steps, conditions, lanes and constants, where each variant counts those that it inherits too.
const MAX_ITEMS: usize = 200_000;
/// The details that a step of any kind takes.
const OF_ANY_STEP: [&str; 2] = ["needs", "from"];

type FieldPath = Vec<YamlStep<'static>>;
/// The fields that select a kind of step or condition, each with the details that it takes.
type FieldTable = [(&'static str, &'static [&'static str])];

/// A scenario file with one of its variants, or none, selected.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub document: Document,
    /// The fields that were released.
    pub file: Arc<released::ScenarioFile>,
    written: Arc<ScenarioFile>,
    variant: Option<usize>,
    /// Whether it is the file of a check, whose assertions do not yet say where they are from.
    is_check: bool,
}

impl Scenario {
    /// Validates all that does not depend on a run's options. [`script::compile`] validates the steps.
    pub fn parse(document: Document) -> Result<Self, YamlError> {
        let scenario = Self::parse_file(document, false)?;
        scenario
            .with_variants()
            .try_for_each(|one| conditions::validate(&one))?;
        Ok(scenario)
    }

    /// As [`Self::parse`], for a check.
    #[doc(hidden)]
    pub fn parse_check(document: Document) -> Result<Self, YamlError> {
        Self::parse_file(document, true)
    }

    fn parse_file(document: Document, is_check: bool) -> Result<Self, YamlError> {
        let file: ScenarioFile = document.parse()?;
        if file.title.trim().is_empty() {
            let reason = "is missing; name the failure in one line";
            return Err(document.error(&["title".into()], reason));
        }
        for suite in file.suites.keys() {
            if let Err(error) = suite.parse::<Suite>() {
                return Err(document.error(&["suites".into(), suite.as_str().into()], error));
            }
        }
        if file.variants.len() > MAX_VARIANTS {
            let reason = format!("a scenario has at most {MAX_VARIANTS} variants; split the file");
            return Err(document.error(&["variants".into()], reason));
        }
        let mut names = BTreeSet::new();
        for (index, Variant { name, .. }) in file.variants.iter().enumerate() {
            let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            let is_taken = !names.insert(name);
            if name.is_empty() || !name.chars().all(plain) || is_taken {
                let path = ["variants".into(), index.into(), "name".into()];
                let reason = "give each variant a name of its own, of letters, digits, -, _ and .";
                return Err(document.error(&path, reason));
            }
        }
        let scenario = Self {
            document,
            file: Arc::new(released::ScenarioFile::of(file.clone())),
            written: Arc::new(file),
            variant: None,
            is_check,
        };
        let mut items = 0;
        for one in scenario.with_variants() {
            items += one.item_count();
            if items > MAX_ITEMS {
                let reason = format!(
                    "all variants together have more than {MAX_ITEMS} steps, conditions, lanes and constants; split the file"
                );
                return Err(scenario.document.error(&["variants".into()], reason));
            }
        }
        Ok(scenario)
    }

    /// All fields of the file.
    #[doc(hidden)]
    pub fn written(&self) -> &ScenarioFile {
        &self.written
    }

    /// All fields of the selected variant.
    #[doc(hidden)]
    pub fn written_variant(&self) -> Option<&Variant> {
        self.written.variants.get(self.variant?)
    }

    fn item_count(&self) -> usize {
        let file = &self.written;
        self.all_steps().len() + self.conditions().len() + file.lanes.len() + file.constants.len()
    }

    /// The steps as written, with those inside `repeat`.
    fn all_steps(&self) -> Vec<&WrittenStep> {
        let mut all: Vec<_> = self.steps().0.iter().collect();
        let mut next = 0;
        while let Some(step) = all.get(next).copied() {
            all.extend(&step.steps);
            next += 1;
        }
        all
    }

    /// The scenario that a stored run tried, if any.
    pub fn of_run(folder: &RunFolder, meta: &Meta) -> Result<Option<Self>, YamlError> {
        let Some(document) = Document::read_if_there(&folder.path(COPY))? else {
            return Ok(None);
        };
        let variant = meta.settings.get("variant");
        let variant = variant.and_then(|setting| setting.value.as_str());
        Self::parse(document)?.select(variant).map(Some)
    }

    pub fn select(mut self, variant: Option<&str>) -> Result<Self, YamlError> {
        let Some(name) = variant else {
            return Ok(self);
        };
        let names = self
            .written
            .variants
            .iter()
            .map(|variant| variant.name.as_str());
        self.variant = names.clone().position(|known| known == name);
        if self.variant.is_none() {
            let reason = unknown("variant", name, names);
            return Err(self.document.error(&["variants".into()], reason));
        }
        Ok(self)
    }

    /// The scenario without a variant, then with each.
    pub fn with_variants(&self) -> impl Iterator<Item = Self> {
        let variants = (0..self.written.variants.len()).map(Some);
        std::iter::once(None).chain(variants).map(|variant| Self {
            variant,
            ..self.clone()
        })
    }

    pub fn variant(&self) -> Option<&released::Variant> {
        self.file.variants.get(self.variant?)
    }

    pub fn variant_index(&self) -> Option<usize> {
        self.variant
    }

    /// The variant's field if it has one, else the file's.
    fn field<'a, T>(
        &'a self,
        name: &'static str,
        of_variant: fn(&Variant) -> &Option<T>,
        of_file: &'a T,
    ) -> (&'a T, FieldPath) {
        match (self.variant, self.written_variant().map(of_variant)) {
            (Some(index), Some(Some(value))) => {
                (value, vec!["variants".into(), index.into(), name.into()])
            }
            _ => (of_file, vec![name.into()]),
        }
    }

    fn steps(&self) -> (&Vec<WrittenStep>, FieldPath) {
        self.field("steps", |variant| &variant.steps, &self.written.steps)
    }

    /// Whether its failure is that [no cluster forms](crate::unformed).
    pub fn looks_for_unformed(&self) -> bool {
        let mut conditions = self.reproduced().0.iter();
        conditions.any(|condition| condition.signature.as_deref() == Some(crate::unformed::ID))
    }

    fn reproduced(&self) -> (&Vec<Condition>, FieldPath) {
        self.field(
            "reproduced",
            |variant| &variant.reproduced,
            &self.written.reproduced,
        )
    }

    fn false_alarm(&self) -> (&FalseAlarm, FieldPath) {
        self.field(
            "false-alarm",
            |variant| &variant.false_alarm,
            &self.written.false_alarm,
        )
    }

    /// The phases after healing that it leaves out.
    pub fn skip(&self) -> &Vec<FinalPhase> {
        self.field("skip", |variant| &variant.skip, &self.written.skip)
            .0
    }

    pub fn has_steps(&self) -> bool {
        !self.steps().0.is_empty()
    }

    fn constants(&self, suite: &str) -> BTreeMap<&str, &str> {
        let of_suite = self.written.suites.get(suite).map(|suite| &suite.constants);
        let of_variant = self.written_variant().map(|variant| &variant.constants);
        let all = [Some(&self.written.constants), of_suite, of_variant]
            .into_iter()
            .flatten()
            .flatten();
        all.map(|(name, text)| (name.as_str(), text.as_str()))
            .collect()
    }

    pub fn options(&self, suite: &str) -> BTreeMap<String, Value> {
        let of_suite = self.written.suites.get(suite).map(|suite| &suite.options);
        let of_variant = self.written_variant().map(|variant| &variant.options);
        [Some(&self.written.options), of_suite, of_variant]
            .into_iter()
            .flatten()
            .flat_map(Clone::clone)
            .collect()
    }

    /// Everything that decides what a try on this suite does. Descriptions and conditions are left out, so that
    /// editing them keeps the stored tries.
    pub fn procedure(&self, suite: &str) -> Value {
        json!([
            self.options(suite),
            self.constants(suite),
            self.written.lanes,
            self.steps().0,
            self.skip()
        ])
    }

    /// The kind of a step or condition. Refuses details that the kind would ignore.
    fn kind_of(
        &self,
        mapping: &impl Serialize,
        kinds: &FieldTable,
        path: &[YamlStep<'_>],
    ) -> Result<&'static str, YamlError> {
        let fields = written(mapping);
        let Some((kind, details)) = kinds.iter().find(|(kind, _)| fields.contains_key(*kind))
        else {
            let names: Vec<&str> = kinds.iter().map(|(kind, _)| *kind).collect();
            let reason = format!("needs one of {}", names.join(", "));
            return Err(self.document.error(path, reason));
        };
        let mut names = fields.keys().map(String::as_str);
        let is_taken = |name: &&str| details.contains(name) || OF_ANY_STEP.contains(name);
        let Some(extra) = names.find(|name| name != kind && !is_taken(name)) else {
            return Ok(kind);
        };
        let reason = if kinds.iter().any(|(other, _)| *other == extra) {
            format!("does not go with {kind}; make it an item of its own, starting with -")
        } else if details.is_empty() {
            format!("does not go with {kind}; leave it out")
        } else {
            format!(
                "does not go with {kind}, which takes {}",
                details.join(", ")
            )
        };
        Err(self
            .document
            .error(&[path, &[extra.into()]].concat(), reason))
    }
}

fn below(path: &[YamlStep<'static>], step: impl Into<YamlStep<'static>>) -> FieldPath {
    [path, &[step.into()]].concat()
}
