//! Choosing the system of a command, and refusing options that belong to another.

use std::path::PathBuf;

use harness_config::options::{OptionError, OptionOrigin, OptionSpec, Values};
use harness_core::suggest::nearest;
use harness_workloads::{
    check,
    systems::{self, Configured, SystemDescriptor, from_file},
    workload,
};
use serde_json::Value;

use super::{
    declared::{self, OwnedOption},
    file,
};
use crate::{builds::BuildPaths, failure::Failure, paths::absolute};

/// The system of a command other than `run`.
#[derive(Clone)]
pub struct ChosenSystem {
    pub descriptor: &'static SystemDescriptor,
    pub configured: Configured,
    /// The flags that reproduce this choice, including `--system`.
    pub arguments: Vec<String>,
}

impl ChosenSystem {
    /// Configures the named system. Variables of other systems are ignored: they are set for other commands.
    pub fn new(name: &str, given: &Values) -> Result<Self, Failure> {
        let descriptor = find_system(name)?;
        register_checks(descriptor, given)?;
        let mut values = given.clone();
        values.set(
            "system",
            from_file::of(descriptor).map_or(name, |loaded| &loaded.key),
        );
        for (option, origin) in given.origins() {
            if *origin == OptionOrigin::Variable && !declares(descriptor.options, option) {
                values.remove(option);
            }
        }
        let arguments = values.arguments();
        let configured = configure(descriptor, &mut values)
            .map_err(|error| file::with_origin(&values, error.into()))?;
        Ok(Self {
            descriptor,
            configured,
            arguments,
        })
    }

    /// The value of `--system` that means it, without a version.
    pub fn key(&self) -> &'static str {
        from_file::of(self.descriptor).map_or(self.descriptor.name, |loaded| &loaded.key)
    }

    /// The folders of the user's checks.
    pub(crate) fn check_folders(&self) -> Vec<PathBuf> {
        let mut pairs = self.arguments.as_chunks().0.iter();
        let given = pairs.find(|[flag, _]| flag.trim_start_matches('-') == declared::CHECKS);
        check_folders(self.descriptor, given.map(|[_, folders]| folders.as_str()))
    }

    /// Whether its clusters can be saved and restored, as `sweep` and `trace --only` need.
    fn can_restore(&self) -> bool {
        self.configured.offer().can_restore
    }

    /// Refuses a system whose clusters cannot be restored; `command` is what needs that.
    pub fn restorable(self, command: &str) -> Result<Self, Failure> {
        if self.can_restore() {
            return Ok(self);
        }
        let others: Vec<&str> = restorable_systems().collect();
        Err(Failure::usage(format!(
            "system: a cluster of {} cannot be saved and restored, which {command} needs; use --system {}",
            self.descriptor.name,
            others.join(" or --system ")
        )))
    }
}

/// Makes the user's tours known as procedures, which options may name. Returns the folders of the user's checks.
pub(super) fn register_checks(
    system: &SystemDescriptor,
    values: &Values,
) -> Result<Vec<PathBuf>, Failure> {
    let folders = check_folders(system, values.text(declared::CHECKS));
    check::tour::register(system, &folders)?;
    Ok(folders)
}

pub(crate) fn check_folders(system: &SystemDescriptor, given: Option<&str>) -> Vec<PathBuf> {
    let given = BuildPaths::parse(given.unwrap_or_default());
    check::folders_of(system, given.map(absolute).into())
}

fn restorable_systems() -> impl Iterator<Item = &'static str> {
    let names = systems::SYSTEMS.all().iter().map(|system| system.name);
    names.filter(|name| {
        ChosenSystem::new(name, &Values::default()).is_ok_and(|system| system.can_restore())
    })
}

pub(super) fn find_system(name: &str) -> Result<&'static SystemDescriptor, OptionError> {
    let names = systems::SYSTEMS
        .all()
        .iter()
        .flat_map(|system| system.names());
    let near = nearest(name, names).filter(|_| !from_file::is_path(name));
    systems::given(name).map_err(|error| with_suggestion(error, near))
}

pub(super) fn find_workload(
    name: &str,
) -> Result<&'static workload::WorkloadDescriptor, OptionError> {
    let names = workload::WORKLOADS
        .all()
        .iter()
        .map(|workload| workload.name);
    workload::named(name).map_err(|error| with_suggestion(error, nearest(name, names)))
}

fn with_suggestion(mut error: OptionError, suggestion: Option<&str>) -> OptionError {
    if let Some(name) = suggestion {
        error.message += &format!("; did you mean {name}?");
    }
    error
}

pub fn default_system() -> &'static str {
    systems::SYSTEMS.all()[0].name
}

/// The default of `sweep` and `trace --only`.
pub fn default_restorable_system() -> &'static str {
    systems::DEFAULT_OF_SWEEPS.name
}

/// Reads a system's options, and refuses those of other systems.
pub(super) fn configure(
    system: &SystemDescriptor,
    values: &mut Values,
) -> Result<Configured, OptionError> {
    // Another system's switch is accepted if it is off.
    let enabled = declared::of_systems()
        .filter(|(_, option)| values.get(option.name) != Some(&Value::Bool(false)));
    refuse_foreign(values, "system", system.name, system.options, enabled)?;
    system.with_options(values)
}

/// Refuses a value for any of `all` that is not among the `own` options of the chosen system or workload.
pub(super) fn refuse_foreign(
    values: &Values,
    flag: &str,
    chosen: &str,
    own: &[OptionSpec],
    mut all: impl Iterator<Item = OwnedOption>,
) -> Result<(), OptionError> {
    match all.find(|(_, option)| values.get(option.name).is_some() && !declares(own, option.name)) {
        Some((owner, option)) => Err(OptionError::new(
            option.name,
            format!(
                "the {flag} {chosen} has no such option; leave it out, or use --{flag} {owner}"
            ),
        )),
        None => Ok(()),
    }
}

fn declares(options: &[OptionSpec], name: &str) -> bool {
    options.iter().any(|option| option.name == name)
}
