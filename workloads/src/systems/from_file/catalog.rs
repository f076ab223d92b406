//! Descriptors of systems from files: the built-in ones, those that `--system` names, and those that a run stored.

use std::{
    collections::BTreeMap,
    path::Path,
    ptr,
    sync::{Arc, LazyLock, Mutex},
    time::Duration,
};

use harness_config::{
    options::{OptionError, OptionOrigin, OptionSpec, Type, Values},
    yaml::Document,
};
use harness_core::{
    membership::{DATA_WRITE, LIST},
    suggest::nearest,
    sync::Lock,
};
use harness_lab::image::{Software, product::ProductImage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Definition, FileSystem, assignments,
    definition::{files::Binary, limits},
    format::{ClientAt, IMAGE},
    template::Variables,
    validation::is_below,
};
use crate::{
    membership::digest,
    procedures::own,
    systems::{
        Configured, SystemDescriptor,
        scripts::OTHER_PROCESS,
        storage::{self, Storage},
        supervised::Supervised,
    },
    workload,
};

/// The key of its settings in a run's `config`.
pub const STORED: &str = "system_file";
/// The key in those settings of the digests of binary files.
const BINARIES: &str = "binary_files";
/// Path and text of each file in `workloads/systems`.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/systems.rs"));
/// Each read starts a process or two.
const SAMPLE_INTERVAL_PER_NODE: Duration = Duration::from_millis(200);
const STOP_WAIT_S: u32 = 30;

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        IMAGE,
        Type::Text("IMAGE"),
        "The product's container image: a name in a registry, an archive, or an OCI folder [default: as in the system's file]",
    ),
    OptionSpec::new(
        "set",
        Type::List,
        "Change options of the system's file: a comma list of NAME=VALUE",
    ),
    OptionSpec::new(
        "settle",
        Type::Text("TIME"),
        "How long the sources may differ after a change or a fault [default: as in the system's file]",
    ),
    OptionSpec::new(
        "client-at",
        Type::Text("WHERE"),
        "Where the clients run: controller or node [default: as in the system's file]",
    ),
    storage::SIZE_OPTION,
    storage::LAYER_OPTION,
];

/// A file with its descriptor. It is read once, and lives as long as the process.
pub struct Loaded {
    pub definition: &'static Definition,
    pub descriptor: SystemDescriptor,
    /// The value of `--system` that means it in this process.
    pub key: String,
    pub is_built_in: bool,
    /// The server. Its folder is the system's.
    pub process: Supervised,
    /// One for each of the definition's.
    pub(super) processes: Vec<Supervised>,
}

static BUILT_IN: LazyLock<Vec<&'static Loaded>> = LazyLock::new(|| {
    let systems = FILES.iter().filter(|(path, _)| !path.contains('/'));
    let read = systems.map(|(path, text)| {
        let folder = path.trim_end_matches(".yaml");
        let files = FILES.iter().filter_map(|(path, text)| {
            Some((path.strip_prefix(folder)?.strip_prefix('/')?, *text))
        });
        let definition = of_texts(path, text, &files.collect(), &BTreeMap::new())
            .expect("a built-in system is valid");
        describe(definition, folder.to_owned(), true)
    });
    read.collect()
});
static OTHERS: Mutex<Vec<&'static Loaded>> = Mutex::new(Vec::new());

fn of_texts(
    name: &str,
    text: &str,
    texts: &BTreeMap<&str, &str>,
    digests: &BTreeMap<&str, &str>,
) -> Result<Definition, harness_config::yaml::YamlError> {
    Definition::with_files(Document::from_text(name, text)?, &|files, item| {
        let is_named =
            |(path, _): &(&&str, &&str)| is_below(path) && Path::new(path).starts_with(item);
        for (path, text) in texts.iter().filter(is_named) {
            files.add_text(path, (*text).to_owned())?;
        }
        for (path, sha256) in digests.iter().filter(is_named) {
            let others = OTHERS.locked();
            let mut read = others
                .iter()
                .flat_map(|loaded| loaded.definition.binaries.values());
            let bytes = read
                .find_map(|other| other.bytes.as_ref().filter(|_| other.sha256 == *sha256))
                .cloned();
            files.binaries.insert(
                (*path).to_owned(),
                Binary {
                    sha256: (*sha256).to_owned(),
                    bytes,
                },
            );
        }
        Ok(texts.iter().chain(digests).filter(is_named).count())
    })
}

pub fn built_in() -> impl Iterator<Item = &'static SystemDescriptor> {
    BUILT_IN.iter().map(|loaded| &loaded.descriptor)
}

/// Whether a value of `--system` names a file.
pub fn is_path(given: &str) -> bool {
    given.contains('/') || given.ends_with(".yaml") || given.ends_with(".yml")
}

fn find(is_it: impl Fn(&Loaded) -> bool) -> Option<&'static Loaded> {
    let others = OTHERS.locked();
    BUILT_IN
        .iter()
        .chain(others.iter())
        .copied()
        .find(|loaded| is_it(loaded))
}

fn add(definition: Definition, key: String) -> &'static Loaded {
    let loaded = describe(definition, key, false);
    OTHERS.locked().push(loaded);
    loaded
}

/// The system in this file.
pub fn load(path: &str) -> Result<&'static Loaded, OptionError> {
    let key = std::path::absolute(path)
        .map_or_else(|_| path.to_owned(), |path| path.display().to_string());
    if let Some(loaded) = find(|loaded| loaded.key == key) {
        return Ok(loaded);
    }
    let definition =
        Definition::read(Path::new(path)).map_err(|error| OptionError::new("system", error))?;
    Ok(add(definition, key))
}

/// The file behind a descriptor, if it has one.
pub fn of(system: &SystemDescriptor) -> Option<&'static Loaded> {
    find(|loaded| ptr::eq(&loaded.descriptor, system))
}

/// The product's container image, if the system has one.
pub fn image_of(system: &Configured) -> Option<ProductImage> {
    Settings::of_config(&system.stored)?.image
}

/// The file that a run, a ledger or a sweep has in its `config`. It has a binary file only if a file with the same one was loaded before.
pub fn of_config(config: &Value) -> Option<&'static Loaded> {
    let stored = &config[STORED];
    let Some(text) = stored["text"].as_str() else {
        return find(|loaded| loaded.is_built_in && stored["name"] == loaded.key);
    };
    let digests = BTreeMap::<&str, &str>::deserialize(&stored[BINARIES]).unwrap_or_default();
    let key = format!(
        "/stored/{}.yaml",
        digest(&format!(
            "{text}{}{}",
            stored["files"],
            String::from_iter(digests.values().copied())
        ))
    );
    find(|loaded| loaded.key == key).or_else(|| {
        let files = BTreeMap::deserialize(&stored["files"]).ok()?;
        Some(add(
            of_texts("system.yaml", text, &files, &digests).ok()?,
            key,
        ))
    })
}

fn describe(definition: Definition, key: String, is_built_in: bool) -> &'static Loaded {
    let definition: &'static Definition = Box::leak(Box::new(definition));
    let file = &definition.file;
    let packages: &[&str] = Vec::from_iter(file.packages.iter().map(String::as_str)).leak();
    let software = Software {
        name: &file.name,
        packages: Vec::from_iter(definition.suites.iter().map(|suite| (*suite, packages))).leak(),
        for_own_build: &[],
        program: None,
    };
    // The checker has \w and \d for ASCII only.
    let log_errors = file
        .crashes
        .iter()
        .map(|(kind, pattern)| (kind.as_str(), &*format!("(?-u){pattern}").leak()));
    let descriptor = SystemDescriptor {
        options: OPTIONS,
        settings: definition.settings_as_options(),
        software: vec![software].leak(),
        workloads: &definition.workloads,
        sample_interval_per_node: SAMPLE_INTERVAL_PER_NODE,
        restore: |config| Some(of_config(config)?.configured(Settings::of_config(config)?)),
        log_errors: Vec::from_iter(log_errors).leak(),
        ..SystemDescriptor::new(&file.name, &file.description, |values| {
            let given = values.text("system").unwrap_or_default();
            let loaded = find(|loaded| loaded.key == given).map_or_else(|| load(given), Ok)?;
            Ok(loaded.configured(loaded.settings(values)?))
        })
    };
    let (system, all) = (&file.name, definition.processes.iter().enumerate());
    let processes = Vec::from_iter(all.map(|(index, process)| Supervised {
        program: &process.program,
        base: match index {
            0 => format!("/srv/harness/{system}").leak(),
            _ => format!("/srv/harness/{system}{OTHER_PROCESS}{}", process.name).leak(),
        },
        log: match &*process.name {
            "" => format!("{system}.log").leak(),
            name => format!("{system}.{name}.log").leak(),
        },
        stop_wait_s: STOP_WAIT_S,
    }));
    Box::leak(Box::new(Loaded {
        definition,
        descriptor,
        key,
        is_built_in,
        process: processes[0],
        processes,
    }))
}

/// The options of a run, as it stores them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Settings {
    /// The file's options, with the values of `--set`.
    pub options: Variables,
    pub settle: Duration,
    pub client_at: ClientAt,
    pub storage: Storage,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ProductImage>,
}

impl Settings {
    pub fn of_config(config: &Value) -> Option<Self> {
        Self::deserialize(&config[STORED]).ok()
    }
}

impl Loaded {
    fn settings(&self, values: &mut Values) -> Result<Settings, OptionError> {
        let (definition, file) = (self.definition, &self.definition.file);
        let mut options = file.options.clone();
        for item in assignments(values.text("set").unwrap_or_default()) {
            let (name, value) = item.trim().split_once('=').ok_or_else(|| {
                OptionError::new("set", format!("{item:?} has no value; write NAME=VALUE"))
            })?;
            if options
                .insert(name.to_owned(), value.replace(",,", ","))
                .is_none()
            {
                let names = Vec::from_iter(file.options.keys().map(String::as_str));
                let remedy = match nearest(name, names.iter().copied()) {
                    Some(near) => format!("did you mean {near}?"),
                    None if names.is_empty() => "declare it under options in the file".to_owned(),
                    None => format!(
                        "there are {}; if it is part of a value, double the comma before it",
                        names.join(", ")
                    ),
                };
                return Err(OptionError::new(
                    "set",
                    format!("{} has no option {name:?}; {remedy}", file.name),
                ));
            }
        }
        limits::check_text(&definition.document, file, &definition.further, &options)
            .map_err(|error| OptionError::new("set", error))?;
        let client_at = match values.text("client-at") {
            None => file
                .client
                .as_ref()
                .map(|client| client.at)
                .unwrap_or_default(),
            Some(given) => serde_json::from_value(given.into()).map_err(|_| {
                OptionError::new(
                    "client-at",
                    format!("{given:?} is no place; write controller or node"),
                )
            })?,
        };
        if values.text("workload") == Some(workload::membership::DESCRIPTOR.name) {
            self.skip_lacking_operations(values);
        }
        Ok(Settings {
            options,
            settle: values.time("settle")?.unwrap_or(definition.settle),
            client_at,
            storage: Storage::from_values(values)?,
            image: self.image(values)?,
        })
    }

    /// That of the option, or else the file's. A relative path in the file begins at the file's folder.
    pub fn image(&self, values: &Values) -> Result<Option<ProductImage>, OptionError> {
        let definition = self.definition;
        let beside_file = |path: &Path| definition.document.file().with_file_name("").join(path);
        let parsed = match (values.text(IMAGE), &definition.further.image) {
            (Some(given), _) => ProductImage::parse(given, Path::to_owned),
            (None, Some(written)) => ProductImage::parse(written, beside_file),
            (None, None) => return Ok(None),
        };
        parsed
            .map(Some)
            .map_err(|error| OptionError::new(IMAGE, error))
    }

    /// Makes the file's own procedures known to this process.
    pub(crate) fn register_procedures(&self) {
        for (name, procedure) in &self.definition.further.procedures {
            let own = own::OwnProcedure {
                name,
                summary: &procedure.description,
                is_for_survey: false,
            };
            own.register();
        }
    }

    /// A source may lag, so without `list` no list goes into the history.
    fn skip_lacking_operations(&self, values: &mut Values) {
        const OPTION: &str = "skip-operations";
        let mut lacking = Vec::from_iter(self.definition.file.list.is_none().then_some(LIST));
        if !self
            .definition
            .has_client_for(workload::set::DESCRIPTOR.name)
            && values.get(workload::membership::data::OPTION).is_none()
        {
            lacking.extend([DATA_WRITE, "read"]);
        }
        let given = values.text(OPTION).unwrap_or_default().to_owned();
        let given = Vec::from_iter(given.split_terminator(',').map(str::trim));
        lacking.retain(|kind| !given.contains(kind));
        if !lacking.is_empty() {
            let implied = || OptionOrigin::Implied("the system's file".to_owned());
            let origin = values.origin(OPTION).cloned().unwrap_or_else(implied);
            values.remove(OPTION);
            values.add(OPTION, [given, lacking].concat().join(","), origin);
        }
    }

    fn configured(&'static self, settings: Settings) -> Configured {
        let mut stored = json!(settings);
        stored["name"] = json!(self.definition.file.name);
        if !self.is_built_in {
            stored["text"] = json!(self.definition.document.text());
            stored["files"] = json!(self.definition.files);
        }
        if !self.definition.binaries.is_empty() {
            stored[BINARIES] = json!(self.definition.digests());
        }
        Configured {
            software: self.descriptor.software.first(),
            stored: json!({ STORED: stored }),
            make: Arc::new(move |nodes, _| {
                Arc::new(FileSystem::new(self, settings.clone(), nodes))
            }),
        }
    }
}
