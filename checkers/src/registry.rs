//! Finds a checker or its verifier by name, among [`CHECKERS`] and those that the program added.
//!
//! Options are JSON objects, as `--options` gives them. An unknown option is an error.

use harness_core::{
    registered::Registered,
    verdict::{CheckInput, CheckResult, Checker},
};
use serde_json::Value;
use thiserror::Error;

use crate::{
    CHECKERS,
    descriptor::{Alias, CheckerInfo},
    verify::{Finding, Verifier},
};

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RegistryError {
    #[error("no checker is called {name:?}; known are {}", names().join(", "))]
    Unknown { name: String },
    #[error("options of checker {name}: {detail}")]
    Options { name: String, detail: String },
}

/// The checkers that the program added.
pub static ADDED: Registered<CheckerInfo> = Registered::new(Vec::new);

/// The built-in checkers, then the added ones.
pub fn all() -> impl Iterator<Item = &'static CheckerInfo> {
    CHECKERS.iter().chain(ADDED.all().iter().copied())
}

/// The names of all checkers, sorted, without aliases.
pub fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = all().map(|info| info.name).collect();
    names.sort_unstable();
    names
}

/// The descriptor of the checker whose results carry this name.
pub fn info(name: &str) -> Option<&'static CheckerInfo> {
    find(name).map(|(info, _)| info)
}

fn find(name: &str) -> Option<(&'static CheckerInfo, &'static str)> {
    all().find_map(|info| Some((info, info.result_names().find(|own| *own == name)?)))
}

/// Turns a name that a user typed into one that [`checker`] takes, and the model if the name implies one.
pub fn resolve(name: &str) -> (&str, Option<&str>) {
    let resolved = all().find_map(|info| {
        let mut aliases = (info.aliases)().into_iter();
        match aliases.find(|alias| alias.name() == name)? {
            Alias::Synonym(_) => Some((info.name, None)),
            Alias::Model(model) => Some((info.name, Some(model))),
            Alias::Variant(_) => None,
        }
    });
    resolved.unwrap_or((name, None))
}

/// Makes the checker of that name. `options` is a JSON object, or null for the defaults.
pub fn checker(name: &str, options: &Value) -> Result<Box<dyn Checker>, RegistryError> {
    let (info, name) = find(name).ok_or_else(|| RegistryError::Unknown {
        name: name.to_owned(),
    })?;
    let made = match options {
        Value::Object(given) if !given.is_empty() && (info.options)().is_empty() => {
            Err("it has none".to_owned())
        }
        Value::Object(_) | Value::Null => (info.make)(name, options),
        // serde would accept a list as the fields in order.
        _ => Err(format!(
            "{options} is not an object; write them as {{\"name\":value}}"
        )),
    };
    made.map_err(|detail| RegistryError::Options {
        name: name.to_owned(),
        detail,
    })
}

/// Verifies each witness of a result independently. `options` are those that the checker had.
pub fn verify(options: &Value, input: &CheckInput<'_>, result: &CheckResult) -> Vec<Finding> {
    let verifier = info(&result.checker).map_or(Verifier::None, |info| info.verifier);
    verifier.verify(options, input, result)
}
