//! Finds the version of a system whose program can be built with a checkout of a Go library.
//!
//! The harness has a small program of its own for each major version of such a library, and each of these programs
//! builds on one suite. A major version that is newer than all of them is tried with the program of the newest.

use harness_config::options::{OptionOrigin, Values};
use harness_lab::image::{Software, Suite};
use harness_workloads::systems::{self, catalog};

use super::system_name;
use crate::{failure::Failure, options::file::CONFIG_FILE};

/// A version of a system whose program can be built with a module, and the suite on which it is built.
pub(super) struct ModuleProgram {
    pub software: &'static Software,
    pub suite: Suite,
}

/// Chooses the program for this module. A version or a suite from a flag or a variable is binding. One from a file
/// is not, because the file may have been written for another version of the module.
pub(super) fn choose(module: &str, values: &Values) -> Result<ModuleProgram, Failure> {
    let system = systems::given(system_name(values))?;
    let mut versions = Vec::from_iter(system.software_for(values));
    let is_version_fixed = is_binding(values, "system") && system_name(values) != system.name;
    if !is_version_fixed {
        versions.extend(system.software);
    }
    let has_allowed_suite = |program: &ModuleProgram| {
        !is_binding(values, "suite") || values.text("suite") == Some(program.suite.name())
    };
    programs_with(module, versions)
        .into_iter()
        .find(has_allowed_suite)
        .ok_or_else(|| not_part_of_system(module))
}

fn is_binding(values: &Values, option: &str) -> bool {
    matches!(
        values.origin(option),
        Some(OptionOrigin::Flag | OptionOrigin::Variable)
    )
}

/// Whether the program of one of these versions can be built with the module.
pub(super) fn any_has_module(versions: &'static [Software], module: &str) -> bool {
    !programs_with(module, versions).is_empty()
}

/// Whether the program of any system is built with this library, in whichever major version.
pub(super) fn is_known_library(module: &str) -> bool {
    !supported_majors(module).is_empty()
}

/// The programs of `versions` that are built with the module, or else those for the newest older major version.
fn programs_with(
    module: &str,
    versions: impl IntoIterator<Item = &'static Software>,
) -> Vec<ModuleProgram> {
    let newest_major = supported_majors(module).pop();
    let (mut exact, mut older) = (Vec::new(), Vec::new());
    for software in versions {
        if let Some(suite) = software.suite_with(module) {
            exact.push(ModuleProgram { software, suite });
        }
        if let Some((suite, major)) = software.suite_with_older(module)
            && Some(major) == newest_major
        {
            older.push(ModuleProgram { software, suite });
        }
    }
    if exact.is_empty() { older } else { exact }
}

/// The major versions of this module that the harness has programs for, the newest last.
fn supported_majors(module: &str) -> Vec<u32> {
    let mut majors: Vec<u32> = catalog()
        .iter()
        .flat_map(|software| software.majors_of_library(module))
        .map(|(_, major)| major)
        .collect();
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
    let majors = Vec::from_iter(
        supported_majors(module)
            .iter()
            .map(|major| format!("v{major}")),
    );
    Some(format!(
        "the harness has programs for {} of this library, and builds {module} with that of {}",
        majors.join(", "),
        majors.last()?
    ))
}

/// The refusal of a module that only another system, version or suite has. It lists those.
pub(super) fn not_part_of_system(module: &str) -> Failure {
    let mut remedies: Vec<String> = programs_with(module, catalog().iter().copied())
        .iter()
        .map(|program| {
            format!(
                "--system {} --suite {}",
                program.software.name, program.suite
            )
        })
        .collect();
    remedies.push(format!("a build-command in {CONFIG_FILE}"));
    Failure::usage(format!(
        "source: {module} is not part of this system on this suite; use {}",
        remedies.join(", or ")
    ))
}

/// Advice for a system that runs Debian's program, although the harness has one of its own on the same library.
pub(crate) fn own_program_advice(values: &Values) -> Option<String> {
    let system = systems::given(system_name(values)).ok()?;
    if system.software_for(values)?.program.is_some() {
        return None;
    }
    let own = system
        .software
        .iter()
        .find(|version| version.program.is_some())?;
    Some(format!(
        "test a checkout of the library {} with --system {}, whose program has more settings than Debian's",
        system.name, own.name
    ))
}
