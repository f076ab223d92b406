//! The one description of a run. Flags, scenarios, campaigns and stored runs are all turned into it.

use std::collections::{BTreeMap, BTreeSet};

use harness_config::options::{OptionError, OptionOrigin, Values, unquoted};
use harness_core::{campaign::comparison::Base, suggest::nearest};
use harness_workloads::systems::from_file::format::IMAGE;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    builds::BuildPaths,
    changed_lines,
    failure::Failure,
    lab::Afterwards,
    options::{
        declared,
        file::{self, ConfigFile, NO_FILE},
        scenario::{self, NamedScenario},
    },
};

/// Options of `harness run` by name, as in `harness.yaml`. A number or a switch may also be given as text.
pub type OptionMap = BTreeMap<String, Value>;

/// The value of `nemesis` in a run whose request has the lanes themselves.
pub(crate) const INLINE_LANES: &str = "@lanes.yaml";

/// The option that names a checkout, and those that say how it is built.
pub(crate) const CHECKOUT_OPTIONS: [&str; 3] = ["source", "build-packages", "build-command"];

/// What a run is to do. The default is `harness run --config none`; the environment has no part in it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunRequest {
    pub options: OptionMap,
    /// The options whose values came from `HARNESS_*` variables. Errors and `meta.json` name that origin.
    pub from_variables: BTreeSet<String>,
    /// Its values apply where the options and the scenario give none.
    pub config: ConfigFile,
    /// The text of a lanes file, in place of the option `nemesis`.
    pub lanes: Option<String>,
    pub afterwards: Afterwards,
    /// A run in a pool does not depend on a lab that happens to be up.
    pub in_pool: bool,
}

/// The options of a request, its scenario and its configuration file, in this order of precedence.
pub(crate) struct MergedOptions {
    pub values: Values,
    pub scenario: Option<NamedScenario>,
    pub had_file: bool,
    /// Whether the scenario or the configuration file names a checkout, also if the request names another.
    pub has_checkout_in_file: bool,
}

impl From<OptionMap> for RunRequest {
    fn from(options: OptionMap) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }
}

impl RunRequest {
    /// Sets an option of `harness run`, named without its dashes.
    #[must_use]
    pub fn with(mut self, option: &str, value: impl Into<Value>) -> Self {
        self.options.insert(option.to_owned(), value.into());
        self
    }

    /// As [`Self::with`], if there is a value.
    #[must_use]
    pub fn with_given(self, option: &str, value: Option<impl Into<Value>>) -> Self {
        match value {
            Some(value) => self.with(option, value),
            None => self,
        }
    }

    /// Installs these builds in place of any others that the request names. An empty list changes nothing.
    #[must_use]
    pub fn with_builds(self, builds: &BuildPaths) -> Self {
        let value = (!builds.is_empty()).then(|| builds.to_string());
        self.with_given(BuildPaths::OPTION, value)
    }

    /// The same run on the base of a comparison, in place of the change.
    #[must_use]
    pub fn on_base(self, base: &Base) -> Self {
        self.with_builds(&BuildPaths::of_base(base))
            .with_given(IMAGE, base.image.clone())
            .watching_lines(base)
    }

    /// A run on the change then records which changed lines it reaches. A run on the base moves each trigger at a
    /// line to the corresponding line there.
    #[must_use]
    pub fn watching_lines(self, base: &Base) -> Self {
        let file = base.lines_file.as_ref().map(|file| file.to_string_lossy());
        self.with_given(changed_lines::OPTION, file)
    }

    /// The options with their declared types.
    pub fn values(&self) -> Result<Values, OptionError> {
        let mut values = Values::default();
        if self.lanes.is_some() {
            values.set("nemesis", INLINE_LANES);
        }
        for (name, given) in &self.options {
            let option = declared::all().find(|option| option.name == name);
            let option = option.ok_or_else(|| OptionError::new(name, unknown_option(name, [])))?;
            let origin = if self.from_variables.contains(name) {
                OptionOrigin::Variable
            } else {
                OptionOrigin::Flag
            };
            values.add(option.name, option.typed(given)?, origin);
        }
        Ok(values)
    }

    pub(crate) fn merged(&self) -> Result<MergedOptions, Failure> {
        let document = self.config.read()?;
        let with_file = |mut values: Values| match &document {
            Some(document) => file::merge(&mut values, document).map(|()| values),
            None => Ok(values),
        };
        let given = self.values()?;
        // The request's checkout is left out at first, so that it does not hide one in a file.
        let mut values = given.clone();
        values.remove("source");
        let configured = with_file(values.clone())?;
        let scenario = scenario::merge(&mut values, &configured)?;
        let mut values = with_file(values)?;
        let has_checkout_in_file = names_checkout(&values);
        if let Some((folder, origin)) = given.get("source").zip(given.origin("source")) {
            values.remove("source");
            values.add("source", folder.clone(), origin.clone());
        }
        if !names_checkout(&values) {
            CHECKOUT_OPTIONS.iter().for_each(|name| values.remove(name));
        }
        Ok(MergedOptions {
            values,
            scenario,
            had_file: document.is_some(),
            has_checkout_in_file,
        })
    }

    /// The arguments of the command that gives these options and reads no file.
    pub fn arguments(&self) -> Vec<String> {
        let options = self.options.iter();
        let flags = options.flat_map(|(name, value)| [format!("--{name}"), unquoted(value)]);
        ["run", "--config", NO_FILE]
            .map(str::to_owned)
            .into_iter()
            .chain(flags)
            .collect()
    }
}

/// `--source none` turns off the checkout of a file.
fn names_checkout(values: &Values) -> bool {
    values
        .text("source")
        .is_some_and(|folder| folder != NO_FILE)
}

/// The remedy for a name that is neither an option nor one of `other_names`.
pub(crate) fn unknown_option<const N: usize>(name: &str, other_names: [&'static str; N]) -> String {
    let names = declared::all().map(|option| option.name);
    match nearest(name, names.chain(other_names)) {
        Some(near) => format!("is no option of a run; did you mean {near}?"),
        None => "is no option of a run; harness run --help lists them".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn typed(option: &str, given: Value) -> Result<Value, String> {
        let values = RunRequest::default().with(option, given).values();
        let values = values.map_err(|error| error.to_string())?;
        Ok(values.get(option).unwrap().clone())
    }

    #[test]
    fn values_get_their_declared_types_however_they_are_given() {
        for (option, given, expected) in [
            ("nodes", json!("3"), json!(3)),
            ("nodes", json!(3), json!(3)),
            ("rate", json!(10), json!(10.0)),
            ("time-limit", json!(60), json!("60")),
            ("trace", json!("No"), json!(false)),
            ("trace", json!(true), json!(true)),
        ] {
            assert_eq!(typed(option, given), Ok(expected), "{option}");
        }
    }

    #[test]
    fn a_bad_name_or_value_is_refused_with_the_option() {
        for (option, given, expected) in [
            ("nodes", json!(-1), "nodes: \"-1\" is not a whole number"),
            ("nodes", json!([3]), "nodes: \"[3]\" is not a whole number"),
            (
                "trace",
                json!("maybe"),
                "trace: \"maybe\" is not true or false",
            ),
            ("lab", json!(""), "lab: \"\" is not a path"),
            ("nemsis", json!("kill"), "did you mean nemesis?"),
        ] {
            let refusal = typed(option, given).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
