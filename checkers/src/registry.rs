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
    descriptor::names::{self, RENAME, Renamed, Renaming},
    descriptor::{Alias, CheckerInfo},
    linear::descriptor::LINEARIZABLE,
    verify::{Verification, Verifier},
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
    built_in().chain(ADDED.all().iter().copied())
}

/// [`CHECKERS`], without any whose name the program has taken. It may be older than that checker.
pub(crate) fn built_in() -> impl Iterator<Item = &'static CheckerInfo> {
    let is_taken = |name| ADDED.all().iter().any(|added| added.name == name);
    CHECKERS.iter().filter(move |info| !is_taken(info.name))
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
    let refused = |detail| RegistryError::Options {
        name: name.to_owned(),
        detail,
    };
    let (options, renaming) = split_options(name, options).map_err(refused)?;
    let made = match &options {
        Value::Object(given) if !given.is_empty() && (info.options)() == names::options::<()>() => {
            Err("it has none but rename and ignore".to_owned())
        }
        Value::Object(given) if !given.is_empty() && (info.options)().is_empty() => {
            Err("it has none".to_owned())
        }
        Value::Object(_) | Value::Null => (info.make)(name, &options),
        // serde would accept a list as the fields in order.
        _ => Err(format!(
            "{options} is not an object; write them as {{\"name\":value}}"
        )),
    };
    let checker = made.map_err(refused)?;
    Ok(match renaming {
        Some(renaming) => Box::new(Renamed { renaming, checker }),
        None => checker,
    })
}

/// Separates a checker's own options from those that all built-in checkers of histories share.
fn split_options(name: &str, options: &Value) -> Result<(Value, Option<Renaming>), String> {
    let mut sharing = CHECKERS
        .iter()
        .filter(|info| (info.options)().contains(&RENAME));
    let mut own = options.clone();
    let renaming = match &mut own {
        Value::Object(given) if sharing.any(|info| info.result_names().any(|own| own == name)) => {
            Renaming::extract(given, name == LINEARIZABLE.name)?
        }
        _ => None,
    };
    Ok((own, renaming))
}

/// Verifies each witness of a result independently. `options` are those that the checker had.
pub fn verify(options: &Value, input: &CheckInput<'_>, result: &CheckResult) -> Vec<Verification> {
    let verifier = info(&result.checker).map_or(Verifier::None, |info| info.verifier);
    if let Ok((options, Some(renaming))) = split_options(&result.checker, options) {
        let history = &renaming.apply(input.history);
        return verifier.verify(&options, &CheckInput { history, ..*input }, result);
    }
    verifier.verify(options, input, result)
}
