//! Checks: scenario files that say what must hold. `harness/manual/checks.md` is the manual.
//!
//! ```text
//! folders ──► catalog ──► check ──► steps ──► question ──► asker ──► product
//!                                                └─────► answer: compared with what the step expects
//! ```
//!
//! The survey writes the steps of a check into a scenario, which the run's driver executes. A check that only asks is
//! a [`tour`], and is also a procedure, so that a search or a sweep can interrupt it.

pub mod answer;
pub mod asker;
mod catalog;
pub(crate) mod command;
pub mod growth;
pub mod interface;
pub(crate) mod needs;
pub(crate) mod options;
pub mod question;
pub mod situation;
pub mod tour;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use harness_config::yaml::{Document, YamlError, YamlStep};
use serde_json::Value;

pub use self::catalog::{Catalog, FOLDER, ListedWalk, folders_of};
use self::situation::Circumstances;
use crate::scenario::{
    FinalPhase, ScenarioFile, WrittenStep, is_name_character, written as written_fields,
};

/// The most steps of a check, after `repeat` is unrolled.
const MAX_STEPS: usize = 1_000;
/// The most steps of all variants of a file, and the most text in one step once its constants are inserted.
const MAX_STEPS_OF_FILE: usize = 5_000;
const MAX_STEP_BYTES: usize = 64 << 10;
/// The survey chooses these for each cluster.
const OPTIONS_OF_SURVEY: [&str; 4] = ["workload", "nodes", "initial", "suite"];

type FieldPath = Vec<YamlStep<'static>>;

/// Where a check comes from. A later origin replaces a check of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckOrigin {
    /// It stands for a procedure that has no file.
    Procedure,
    Common,
    Product,
    User,
}

/// A file of a folder of checks, or one of its variants.
#[derive(Clone, Debug)]
pub struct Check {
    pub name: String,
    pub title: String,
    pub origin: CheckOrigin,
    pub document: Document,
    /// The name of the variant in the file.
    pub variant: Option<String>,
    /// What its field `in` lists.
    pub circumstances: Vec<Circumstances>,
    pub needs: Vec<String>,
    pub options: BTreeMap<String, Value>,
    pub skip: Vec<FinalPhase>,
    /// With the constants inserted, and `repeat` unrolled.
    pub steps: Vec<CheckStep>,
}

#[derive(Clone, Debug)]
pub struct CheckStep {
    pub written: WrittenStep,
    /// Its place in the file.
    pub path: FieldPath,
}

impl Check {
    /// The checks of one file.
    pub fn all_in(document: &Document, origin: CheckOrigin) -> Result<Vec<Arc<Self>>, YamlError> {
        let file: ScenarioFile = document.parse()?;
        refuse_what_no_check_has(document, &file)?;
        let variants = match file.variants.len() {
            0 => vec![None],
            count => (0..count).map(Some).collect(),
        };
        let (mut checks, mut step_count) = (Vec::new(), 0);
        for variant in variants {
            let check = Self::of_variant(document, &file, variant, origin)?;
            step_count += check.steps.len();
            if step_count > MAX_STEPS_OF_FILE {
                let reason =
                    format!("have more than {MAX_STEPS_OF_FILE} steps together; split the file");
                return Err(document.error(&["variants".into()], reason));
            }
            checks.push(Arc::new(check));
        }
        Ok(checks)
    }

    fn of_variant(
        document: &Document,
        file: &ScenarioFile,
        index: Option<usize>,
        origin: CheckOrigin,
    ) -> Result<Self, YamlError> {
        let variant = index.map(|index| &file.variants[index]);
        let path_of = |field: &'static str, is_of_variant: bool| -> FieldPath {
            match index.filter(|_| is_of_variant) {
                Some(index) => vec!["variants".into(), index.into(), field.into()],
                None => vec![field.into()],
            }
        };
        let stem = document.file().file_stem().unwrap_or_default();
        let mut name = stem.to_string_lossy().into_owned();
        name.extend(variant.map(|variant| format!("-{}", variant.name)));
        if !name.chars().all(is_name_character) {
            let reason = format!(
                "{name:?} cannot be the name of a check; name the file and its variants with letters, digits, - and _"
            );
            return Err(document.error(&[], reason));
        }

        let own_list = variant.and_then(|variant| variant.r#in.as_ref());
        let mut circumstances = Vec::new();
        for (index, text) in own_list.unwrap_or(&file.r#in).iter().enumerate() {
            let path = [path_of("in", own_list.is_some()), vec![index.into()]].concat();
            let at: Circumstances = text.parse().map_err(|why| document.error(&path, why))?;
            options::validate_setting(&at.setting).map_err(|why| document.error(&path, why))?;
            circumstances.push(at);
        }

        let of_variant = variant.into_iter().flat_map(|variant| &variant.constants);
        let constants = file.constants.iter().chain(of_variant);
        let constants = constants.map(|(name, text)| (name.as_str(), text.as_str()));
        let own_steps = variant.and_then(|variant| variant.steps.as_ref());
        let path = path_of("steps", own_steps.is_some());
        let written = own_steps.unwrap_or(&file.steps);
        let steps = unrolled(document, written, &path, &constants.collect())?;
        if steps.is_empty() {
            let reason = "is missing; add a step, such as - {ask: GET /status, shows: ready}";
            return Err(document.error(&path, reason));
        }

        let mut options = file.options.clone();
        options.extend(variant.into_iter().flat_map(|it| it.options.clone()));
        validate_options(&options).map_err(|why| document.error(&["options".into()], why))?;
        let summary = variant.map(|variant| &variant.summary);
        let own_skip = variant.and_then(|variant| variant.skip.as_ref());
        Ok(Self {
            name,
            title: summary
                .filter(|it| !it.is_empty())
                .unwrap_or(&file.title)
                .clone(),
            origin,
            document: document.clone(),
            variant: variant.map(|variant| variant.name.clone()),
            circumstances,
            needs: file.needs.clone(),
            options,
            skip: own_skip.unwrap_or(&file.skip).clone(),
            steps,
        })
    }

    /// A check of this one step, for a procedure that has no file.
    pub fn of_procedure(name: &str, step: WrittenStep) -> Result<Self, YamlError> {
        Ok(Self {
            name: name.to_owned(),
            title: name.to_owned(),
            origin: CheckOrigin::Procedure,
            document: Document::from_text(name, "")?,
            variant: None,
            circumstances: Vec::new(),
            needs: Vec::new(),
            options: BTreeMap::new(),
            skip: Vec::new(),
            steps: vec![CheckStep {
                written: step,
                path: Vec::new(),
            }],
        })
    }

    pub fn written_steps(&self) -> impl Iterator<Item = &WrittenStep> {
        self.steps.iter().map(|step| &step.written)
    }

    /// Whether its run needs the workload `api`.
    pub fn sends_to_api(&self) -> bool {
        self.written_steps().any(crate::api::is_sent_by)
    }

    /// `FILE:LINE` of a step. A file below the current folder is named from there.
    pub fn place_of(&self, step: &CheckStep) -> String {
        let (file, here) = (self.document.file(), std::env::current_dir());
        let below = here.ok().and_then(|here| file.strip_prefix(here).ok());
        let line = self.document.first_line(&step.path).unwrap_or(1);
        format!("{}:{line}", Path::display(below.unwrap_or(file)))
    }

    /// An error about a field of a step.
    pub fn error(&self, step: &CheckStep, field: &'static str, reason: &str) -> YamlError {
        let path = [&step.path[..], &[field.into()]].concat();
        self.document.error(&path, reason)
    }
}

fn validate_options(given: &BTreeMap<String, Value>) -> Result<(), String> {
    if let Some(option) = OPTIONS_OF_SURVEY
        .iter()
        .find(|name| given.contains_key(**name))
    {
        return Err(format!(
            "the survey chooses {option} for a check; leave it out, and write the number of members under in"
        ));
    }
    options::refuse_those_of_user(given.keys().map(String::as_str))
}

fn refuse_what_no_check_has(document: &Document, file: &ScenarioFile) -> Result<(), YamlError> {
    if file.title.trim().is_empty() {
        let reason = "is missing; say in one line what must hold";
        return Err(document.error(&["title".into()], reason));
    }
    let variants = || file.variants.iter();
    let has_conditions =
        !file.reproduced.is_empty() || variants().any(|it| it.reproduced.is_some());
    let has_alarm =
        !file.false_alarm.when.is_empty() || variants().any(|it| it.false_alarm.is_some());
    for (field, is_there) in [
        ("reproduced", has_conditions),
        ("false-alarm", has_alarm),
        ("lanes", !file.lanes.is_empty()),
        ("suites", !file.suites.is_empty()),
    ] {
        if is_there {
            let reason = "is no part of a check, which its steps and all checkers judge; leave it out, or move the file out of the folder of checks";
            return Err(document.error(&[field.into()], reason));
        }
    }
    Ok(())
}

fn unrolled(
    document: &Document,
    written: &[WrittenStep],
    path: &[YamlStep<'static>],
    constants: &BTreeMap<&str, &str>,
) -> Result<Vec<CheckStep>, YamlError> {
    let mut steps = Vec::new();
    for (index, step) in written.iter().enumerate() {
        let path = [path, &[index.into()]].concat();
        let (body, rounds) = match step.repeat {
            Some(rounds)
                if rounds == 0 || step.steps.is_empty() || written_fields(step).len() > 2 =>
            {
                let reason = "repeat takes only a count of at least 1, and a list under steps";
                return Err(document.error(&path, reason));
            }
            Some(rounds) => {
                let inner = [&path[..], &["steps".into()]].concat();
                (unrolled(document, &step.steps, &inner, constants)?, rounds)
            }
            None if step.bytes_with(constants) > MAX_STEP_BYTES => {
                let reason = format!(
                    "has more than {} KiB of text; shorten it",
                    MAX_STEP_BYTES >> 10
                );
                return Err(document.error(&path, reason));
            }
            None => {
                let (written, path) = (step.with_constants(constants), path.clone());
                (vec![CheckStep { written, path }], 1)
            }
        };
        let count = rounds.saturating_mul(body.len());
        if count.saturating_add(steps.len()) > MAX_STEPS {
            let reason = format!("a check has at most {MAX_STEPS} steps; split it");
            return Err(document.error(&path, reason));
        }
        steps.extend(body.iter().cycle().take(count).cloned());
    }
    Ok(steps)
}
