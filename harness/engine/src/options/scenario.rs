//! `--scenario`: finds the file, and merges its options below flags and variables.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, OnceLock},
};

use harness_config::{
    options::{OptionOrigin, Values},
    yaml::{Document, YamlError, YamlStep},
};
use harness_core::{sync::Lock, text::Position};
use harness_lab::inventory;
use harness_run::scenario::{Scenario, unknown};
use harness_workloads::{scenario::ScenarioFile, systems};
use serde::Deserialize;
use serde_json::Value;

use super::{conditions, declared, default_system, file::ConfigEntries};
use crate::{
    failure::{Failure, chain},
    lab::{LabChoice, spec_with},
};

/// Name and text of each file in `workloads/scenarios`.
pub const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// The default `time-limit` of a scenario with steps, whose load ends with the last one.
pub(crate) const STEPS_TIME_LIMIT: &str = "10m";
/// Options that only the command line may give.
const NOT_IN_FILES: [&str; 3] = ["scenario", "variant", "results"];

#[derive(Clone)]
pub struct NamedScenario {
    /// A built-in name or a path.
    pub source: String,
    pub scenario: Scenario,
    layers: Arc<OnceLock<Result<OptionLayers, YamlError>>>,
}

/// The options of a file, of a suite or of a variant, read with their declared types.
#[derive(Default, Deserialize)]
#[serde(default)]
struct OptionLayers {
    options: Option<ConfigEntries>,
    suites: BTreeMap<String, OptionLayers>,
    variants: Vec<OptionLayers>,
}

impl NamedScenario {
    /// Reads `NAME`, `PATH`, or either with `:VARIANT`.
    pub fn find(given: &str) -> Result<Self, Failure> {
        let (source, variant) = match given.rsplit_once(':') {
            Some((source, variant)) if !Path::new(given).exists() && !variant.contains('/') => {
                (source, Some(variant))
            }
            _ => (given, None),
        };
        let mut named = Self::read_once(source)?;
        named.scenario = named.scenario.select(variant)?;
        Ok(named)
    }

    /// Commands validate each variant as a run of its own, and must not parse the file for each.
    fn read_once(source: &str) -> Result<Self, Failure> {
        static READ: Mutex<BTreeMap<String, NamedScenario>> = Mutex::new(BTreeMap::new());
        let mut read = READ.locked();
        if let Some(named) = read.get(source) {
            return Ok(named.clone());
        }
        let named = Self::read(source)?;
        read.insert(source.to_owned(), named.clone());
        Ok(named)
    }

    fn read(source: &str) -> Result<Self, Failure> {
        let document = match BUILT_IN.iter().find(|(name, _)| *name == source) {
            Some((name, text)) => Document::from_text(&format!("{name}.yaml"), text),
            None if source.contains(['/', '.']) || Path::new(source).exists() => {
                Document::read(Path::new(source))
            }
            None => {
                return Err(Failure::usage(unknown(
                    "scenario",
                    source,
                    BUILT_IN.iter().map(|(name, _)| *name),
                )));
            }
        };
        let scenario = document.and_then(Scenario::parse)?;
        for one in scenario.with_variants() {
            conditions::check_names(&one)?;
        }
        Ok(Self {
            source: source.to_owned(),
            scenario,
            layers: Arc::default(),
        })
    }

    /// A scenario that the engine has written, and that has no file yet.
    pub(crate) fn of_written(source: &str, file: &ScenarioFile) -> Result<Self, Failure> {
        let text = serde_yaml::to_string(file).map_err(Failure::harness_of)?;
        Ok(Self {
            source: source.to_owned(),
            scenario: Scenario::parse(Document::from_text(source, &text)?)?,
            layers: Arc::default(),
        })
    }

    /// What [`Self::find`] takes.
    pub fn name(&self) -> String {
        match self.scenario.written_variant() {
            Some(variant) => format!("{}:{}", self.source, variant.name),
            None => self.source.clone(),
        }
    }

    /// Only itself if a variant is selected.
    pub fn with_variants(self) -> Vec<Self> {
        if self.scenario.written_variant().is_some() {
            return vec![self];
        }
        let named = |scenario| Self {
            scenario,
            ..self.clone()
        };
        self.scenario.with_variants().map(named).collect()
    }

    /// A file that is not in the current folder is looked for beside the scenario.
    fn with_found_paths(&self, option: &str, value: &Value) -> Value {
        let find = |path: &Path| match Path::new(&self.source).with_file_name("").join(path) {
            beside if !path.exists() && beside.exists() => beside,
            _ => path.to_owned(),
        };
        let found = value
            .as_str()
            .and_then(|text| declared::with_paths(option, text, find));
        found.map_or_else(|| value.clone(), Value::from)
    }

    /// Adds the options of the variant, then those of the suite, then those of the file. The scenario's lab is left
    /// out if `configured` chooses a lab or a provider.
    fn add_options(
        &self,
        values: &mut Values,
        suite: &str,
        configured: &Values,
    ) -> Result<(), YamlError> {
        let has_lab = configured.get("lab").is_some() || configured.get("provider").is_some();
        let document = &self.scenario.document;
        let file = self.layers.get_or_init(|| document.parse());
        let file = file.as_ref().map_err(Clone::clone)?;
        let variant = self.scenario.variant_index();
        let layers: [Option<(Vec<YamlStep<'_>>, _)>; 3] = [
            variant.map(|index| (vec!["variants".into(), index.into()], &file.variants[index])),
            file.suites
                .get(suite)
                .map(|layer| (vec!["suites".into(), suite.into()], layer)),
            Some((Vec::new(), file)),
        ];
        for (path, layer) in layers.into_iter().flatten() {
            for (name, value) in layer.options.iter().flat_map(|entries| &entries.0) {
                let path = [&path[..], &["options".into(), (*name).into()]].concat();
                if NOT_IN_FILES.contains(name) {
                    return Err(document.error(
                        &path,
                        format!("is not part of a scenario; give --{name} to the command"),
                    ));
                }
                let value = self.with_found_paths(name, value);
                if *name == "lab" {
                    if has_lab {
                        continue;
                    }
                    require_built_in(&value).map_err(|problem| document.error(&path, problem))?;
                }
                let at = document
                    .position(&path)
                    .unwrap_or(Position { line: 1, column: 1 });
                values.add(
                    name,
                    value,
                    OptionOrigin::File(document.file().to_owned(), at),
                );
            }
        }
        Ok(())
    }
}

/// A scenario may be a stranger's, so it must not choose a server or machines that exist.
fn require_built_in(lab: &Value) -> Result<(), String> {
    let file = Path::new(lab.as_str().unwrap_or_default());
    let problem = match inventory::read_without_files(file, systems::catalog()) {
        Ok(spec) if spec.built_in().is_some() => return Ok(()),
        Ok(_) => "a scenario can name only a lab of provider lxc or qemu".to_owned(),
        Err(error) => chain(&error),
    };
    Err(format!("{problem}; give --lab to the command"))
}

/// The Debian suite whose options a scenario adds.
enum SuiteOfRun<'a> {
    /// An option or the file of the lab names it.
    Named(&'a str),
    DefaultOfSystem(&'static str),
    /// The nodes have no image of ours, or the system or the lab is invalid, which the run then reports.
    Unknown,
}

impl<'a> SuiteOfRun<'a> {
    /// `values` has the flags and the scenario's options, and `configured` has the flags and `harness.yaml`.
    fn of(values: &'a Values, configured: &'a Values) -> Self {
        if let Some(suite) = values.text("suite").or(configured.text("suite")) {
            return Self::Named(suite);
        }
        let system = values.text("system").or(configured.text("system"));
        let system = systems::given(system.unwrap_or(default_system())).ok();
        let software = system.and_then(|system| system.software_for(values));
        let Some(file) = configured.text("lab").or(values.text("lab")) else {
            return software.map_or(Self::Unknown, |software| {
                Self::DefaultOfSystem(software.default_suite().name())
            });
        };
        let choice = LabChoice {
            lab: Some(file.into()),
            ..LabChoice::default()
        };
        let spec = spec_with(&choice, software).or_else(|_| spec_with(&choice, None));
        let recipe = spec.as_ref().ok().and_then(|spec| spec.recipe());
        recipe.map_or(Self::Unknown, |recipe| Self::Named(recipe.suite().name()))
    }

    /// Its key under `suites` in a scenario. No key is empty.
    fn name(&self) -> &'a str {
        match *self {
            Self::Named(name) => name,
            Self::DefaultOfSystem(name) => name,
            Self::Unknown => "",
        }
    }
}

/// Adds the options of the scenario that `configured` names, if any. `configured` is `values` with `harness.yaml`,
/// which the scenario overrides.
pub fn merge(values: &mut Values, configured: &Values) -> Result<Option<NamedScenario>, Failure> {
    let variant = configured.text("variant");
    let Some(given) = configured.text("scenario") else {
        return match variant {
            Some(_) => Err(Failure::usage(
                "variant: only a scenario has variants; add --scenario NAME",
            )),
            None => Ok(None),
        };
    };
    let mut named = NamedScenario::find(given)?;
    named.scenario = named.scenario.select(variant)?;
    if let Some(variant) = named.scenario.written_variant() {
        values.set("variant", variant.name.as_str());
    }
    // The scenario's options depend on the suite, which its options for all suites may choose.
    let mut of_all_suites = values.clone();
    named.add_options(&mut of_all_suites, "", configured)?;
    let suite = SuiteOfRun::of(&of_all_suites, configured);
    named.add_options(values, suite.name(), configured)?;
    if let SuiteOfRun::DefaultOfSystem(suite) = suite {
        // Otherwise a lab that is up would decide, and the options might be those of another suite.
        values.set_default("suite", suite);
    }
    if named.scenario.has_steps() {
        values.set_default("time-limit", STEPS_TIME_LIMIT);
    }
    Ok(Some(named))
}
