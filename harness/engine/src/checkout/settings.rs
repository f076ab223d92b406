//! How a checkout is built: by a command of its own, or as a Go module in the program of the chosen system.
//!
//! Each setting comes from the first of these that has it:
//!
//! 1. the command line, the scenario, or a file that `--config` names;
//! 2. `harness.yaml` in the checkout;
//! 3. `harness.yaml` in the current folder. It may be meant for another checkout, so it is read only if the method
//!    of the build is still unknown;
//! 4. the defaults for a product in Go, if nothing else names a command.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_config::{
    options::{OptionOrigin, Values},
    yaml::Document,
};
use harness_lab::image::{Recipe, Suite, source::go_checkout};
use harness_workloads::systems;

use super::{go_product::GoProductBuild, own_program_advice, programs, refusal, system_name};
use crate::{
    failure::Failure,
    options::file::{self, CONFIG_FILE, NO_FILE},
};

const COMMAND: &str = "build-command";
const PACKAGES: &str = "build-packages";
const SUITE: &str = "suite";

pub(super) struct BuildSettings {
    /// The top of the checkout, as an absolute path.
    pub folder: PathBuf,
    pub method: BuildChoice,
    /// The Debian packages of the container that builds it.
    pub packages: Vec<String>,
    /// The suite that a `harness.yaml` asks for.
    pub suite: Option<String>,
}

pub(super) enum BuildChoice {
    /// A shell command that builds the checkout and installs it into `$DESTDIR`.
    Command(String),
    /// The checkout is this Go module, and is compiled into the system's program.
    Module(String),
}

impl BuildSettings {
    /// `None` if the options name no checkout. Also `None` for an unknown or simulated system, which the validation
    /// of the run refuses with a better message.
    pub fn read(values: &Values) -> Result<Option<Self>, Failure> {
        let Some(given) = values.text("source") else {
            return Ok(None);
        };
        let system = match systems::given(system_name(values)) {
            Ok(system) if !system.simulated => system,
            _ => return Ok(None),
        };
        let folder = existing_folder(given)?;
        let module = go_checkout::module_of(&folder);
        let module_of_system = module
            .clone()
            .filter(|module| programs::any_has_module(system.software, module));

        let mut settings = explicit_settings(values);
        add_settings_in(&folder, &mut settings)?;
        if settings.get(COMMAND).is_none() && module_of_system.is_none() {
            add_settings_in(Path::new(""), &mut settings)?;
        }
        if settings.get(COMMAND).is_none()
            && module.is_some()
            && let Some(build) = GoProductBuild::find(&folder, system, values)
        {
            settings.set_default(COMMAND, build.command);
            settings.set_default(PACKAGES, build.packages.join(","));
            settings.set_default(SUITE, build.suite.name());
        }
        let method = match (settings.text(COMMAND), module_of_system) {
            (Some(command), _) => BuildChoice::Command(command.to_owned()),
            (None, Some(module)) => BuildChoice::Module(module),
            (None, None) => return Err(unknown_method(given, module.as_deref(), values)),
        };
        let read = Self {
            folder,
            method,
            packages: packages_of(&settings),
            suite: settings.text(SUITE).map(str::to_owned),
        };
        read.validate()?;
        Ok(Some(read))
    }

    /// Refuses what the build would refuse, so that a dry run does too.
    fn validate(&self) -> Result<(), Failure> {
        Recipe::new(Suite::default(), [], self.packages.clone())
            .map_err(|error| refusal(PACKAGES, &error))?;
        if let BuildChoice::Module(_) = self.method {
            go_checkout::require_supported(&self.folder)
                .map_err(|error| refusal("source", &error))?;
        }
        Ok(())
    }
}

fn existing_folder(given: &str) -> Result<PathBuf, Failure> {
    match fs::canonicalize(given) {
        Ok(folder) if folder.is_dir() => Ok(folder),
        _ => Err(Failure::usage(format!(
            "source: {given} is not a folder; name the top of a checkout"
        ))),
    }
}

/// The settings among the options of the run, without those that came from `harness.yaml` in the current folder.
fn explicit_settings(values: &Values) -> Values {
    let is_of_current_folder = |name: &str| matches!(values.origin(name), Some(OptionOrigin::File(file, _)) if file == Path::new(CONFIG_FILE));
    let mut settings = Values::default();
    for name in [COMMAND, PACKAGES] {
        if let Some(value) = values.get(name)
            && !is_of_current_folder(name)
        {
            settings.set(name, value.clone());
        }
    }
    settings
}

/// Adds the settings that are still missing from the `harness.yaml` of this folder, if it has one.
fn add_settings_in(folder: &Path, settings: &mut Values) -> Result<(), Failure> {
    if let Some(document) = Document::read_if_there(&folder.join(CONFIG_FILE))? {
        file::merge(settings, &document)?;
    }
    Ok(())
}

fn packages_of(settings: &Values) -> Vec<String> {
    let Some(list) = settings.text(PACKAGES).filter(|list| *list != NO_FILE) else {
        return Vec::new();
    };
    list.split(|letter: char| letter == ',' || letter.is_whitespace())
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

/// The refusal of a checkout that has no build command, and is no module of the system's program.
fn unknown_method(given: &str, module: Option<&str>, values: &Values) -> Failure {
    if let Some(module) = module
        && programs::is_known_library(module)
    {
        return programs::not_part_of_system(module);
    }
    let advice = own_program_advice(values).map(|advice| format!("\nThen {advice}."));
    Failure::usage(format!(
        "source: {given} is no Go module of this system's program; say how it is built, in {}:\n\
         build-packages: [gcc, libc6-dev, make]\nbuild-command: make install DESTDIR=$DESTDIR{}",
        Path::new(given).join(CONFIG_FILE).display(),
        advice.unwrap_or_default()
    ))
}
