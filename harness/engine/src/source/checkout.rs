//! How a checkout is built: by a command of its own, or as a Go module in the program of the chosen system.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_config::{
    options::{OptionOrigin, Values},
    yaml::Document,
};
use harness_lab::image::{Recipe, Software, Suite, source::go_checkout};
use harness_workloads::systems::{self, catalog};

use super::{OPTIONS, own_program_advice, refusal, system_name};
use crate::{
    failure::Failure,
    options::file::{self, CONFIG_FILE, NO_FILE},
};

pub(super) struct Checkout {
    pub folder: PathBuf,
    /// The options that say how it is built.
    pub settings: Values,
    /// Its Go module, if that is built into the system's program.
    pub module: Option<String>,
}

fn settings_in(folder: &Path) -> Result<Values, Failure> {
    let mut values = Values::default();
    if let Some(document) = Document::read_if_there(&folder.join(CONFIG_FILE))? {
        file::merge(&mut values, &document)?;
    }
    Ok(values)
}

impl Checkout {
    pub fn of(values: &Values) -> Result<Option<Self>, Failure> {
        let system = systems::given(system_name(values)).ok();
        let system = system.filter(|system| !system.simulated);
        let (Some(system), Some(given)) = (system, values.text("source")) else {
            return Ok(None);
        };
        let folder = fs::canonicalize(given)
            .ok()
            .filter(|folder| folder.is_dir());
        let folder = folder.ok_or_else(|| {
            Failure::usage(format!(
                "source: {given} is not a folder; name the top of a checkout"
            ))
        })?;
        let mut settings = values.clone();
        // A file in the current folder may be meant for another checkout, so it comes last.
        for name in OPTIONS {
            if matches!(values.origin(name), Some(OptionOrigin::File(file, _)) if file == Path::new(CONFIG_FILE))
            {
                settings.remove(name);
            }
        }
        settings.remove("suite");
        let module = go_checkout::module_of(&folder);
        let built_in = module
            .clone()
            .filter(|module| !programs_with(module, system.software).is_empty());
        for place in [&folder, Path::new("")] {
            let own = settings_in(place)?;
            for name in ["suite", "build-packages", "build-command"] {
                own.get(name)
                    .into_iter()
                    .for_each(|value| settings.set_default(name, value.clone()));
            }
            let has_command = settings.get("build-command").is_some();
            if has_command || built_in.is_some() {
                let checkout = Self {
                    folder: folder.clone(),
                    settings,
                    module: built_in.filter(|_| !has_command),
                };
                checkout.validate()?;
                return Ok(Some(checkout));
            }
        }
        let is_library = |module: &&str| {
            let mut all = catalog().iter();
            all.any(|software| !software.majors_of_library(module).is_empty())
        };
        if let Some(module) = module.as_deref().filter(is_library) {
            return Err(not_part(module));
        }
        let advice = own_program_advice(values).map(|advice| format!("\nThen {advice}."));
        Err(Failure::usage(format!(
            "source: {given} is no Go module of this system's program; say how it is built, in {}:\n\
             build-packages: [gcc, libc6-dev, make]\nbuild-command: make install DESTDIR=$DESTDIR{}",
            Path::new(given).join(CONFIG_FILE).display(),
            advice.unwrap_or_default()
        )))
    }

    /// Refuses what its build would refuse, so that a dry run does too.
    fn validate(&self) -> Result<(), Failure> {
        let packages = self.build_packages().into_iter().map(str::to_owned);
        Recipe::new(Suite::default(), [], packages)
            .map_err(|error| refusal("build-packages", &error))?;
        if self.module.is_some() {
            go_checkout::require_supported(&self.folder)
                .map_err(|error| refusal("source", &error))?;
        }
        Ok(())
    }

    pub fn build_packages(&self) -> Vec<&str> {
        let listed = self.settings.text("build-packages");
        let listed = listed.filter(|list| *list != NO_FILE).unwrap_or_default();
        let names = listed.split(|letter: char| letter == ',' || letter.is_whitespace());
        names.filter(|name| !name.is_empty()).collect()
    }
}

/// Those of `all` whose program is built with the module, each with its suite. A major version that is newer than
/// all of theirs gets the programs of the newest.
fn programs_with(
    module: &str,
    all: impl IntoIterator<Item = &'static Software>,
) -> Vec<(&'static Software, Suite)> {
    let (mut exact, mut older) = (Vec::new(), Vec::new());
    for software in all {
        exact.extend(software.suite_with(module).map(|suite| (software, suite)));
        older.extend(software.suite_with_older(module).map(|fit| (software, fit)));
    }
    if !exact.is_empty() {
        return exact;
    }
    let newest = supported_majors(module).pop();
    older.retain(|(_, (_, major))| Some(*major) == newest);
    let older = older.into_iter();
    older
        .map(|(software, (suite, _))| (software, suite))
        .collect()
}

/// The major versions of this module that the harness has programs for, the newest last.
fn supported_majors(module: &str) -> Vec<u32> {
    let all = catalog().iter();
    let each = all.flat_map(|software| software.majors_of_library(module));
    let mut majors = Vec::from_iter(each.map(|(_, major)| major));
    majors.sort_unstable();
    majors.dedup();
    majors
}

/// Says what is supported, if the module is newer than that.
pub(super) fn newer_than_supported(module: &str) -> Option<String> {
    let is_exact = |software: &&Software| software.suite_with(module).is_some();
    if catalog().iter().any(is_exact) {
        return None;
    }
    let majors = Vec::from_iter(supported_majors(module).iter().map(|it| format!("v{it}")));
    Some(format!(
        "the harness has programs for {} of this library, and builds {module} with that of {}",
        majors.join(", "),
        majors.last()?
    ))
}

fn not_part(module: &str) -> Failure {
    let all = programs_with(module, catalog().iter().copied());
    let flags = all
        .iter()
        .map(|(software, suite)| format!("--system {} --suite {suite}", software.name));
    let remedies = flags.chain([format!("a build-command in {CONFIG_FILE}")]);
    Failure::usage(format!(
        "source: {module} is not part of this system on this suite; use {}",
        Vec::from_iter(remedies).join(", or ")
    ))
}

fn is_given(values: &Values, option: &str) -> bool {
    matches!(
        values.origin(option),
        Some(OptionOrigin::Flag | OptionOrigin::Variable)
    )
}

/// The version of the system whose program is built with the module, and its suite.
pub(super) fn software_with(
    module: &str,
    values: &Values,
) -> Result<(&'static Software, Suite), Failure> {
    let system = systems::given(system_name(values))?;
    let is_fixed = is_given(values, "system") && system_name(values) != system.name;
    let others = system.software.iter().filter(|_| !is_fixed);
    let all = programs_with(
        module,
        system.software_for(values).into_iter().chain(others),
    );
    let fitting = all.into_iter().find(|(_, suite)| {
        !is_given(values, "suite") || values.text("suite") == Some(suite.name())
    });
    fitting.ok_or_else(|| not_part(module))
}
