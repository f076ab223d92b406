//! The command that repeats a run, and the copies of input files that it names.
//!
//! The command yields the same plan on a machine without a lab, a `harness.yaml` or `HARNESS_*` variables.
//! It lists every non-default value, the size and suite of a built-in lab, and these files of the run:
//!
//! | file | copy of |
//! | --- | --- |
//! | `lanes.yaml` | the file of `--nemesis @FILE` |
//! | `scenario.yaml` | the scenario |
//! | `system.yaml`, `system/` | the system's file and its files, unless built-in |
//! | `OPTION.yaml` | the file of a system's `--OPTION FILE` |
//! | `lab.yaml` | the lab, unless options describe it; keys and certificates get absolute paths and are not copied |

use std::path::Path;

use harness_config::options::Values;
use harness_core::seed::Seed;
use harness_lab::{
    image::Recipe,
    inventory,
    provider::{LabSpec, QemuSpec},
};
use harness_nemesis::line_points::ComparedSide;
use harness_run::store::{RunFolder, StoreError};
use harness_workloads::{
    api,
    systems::from_file::{self, Definition},
};

use super::PreparedRun;
use crate::{
    builds::BuildPaths, changed_lines, options::file::NO_FILE, paths::for_any_folder,
    results::origin,
};

/// The copy of a file that an option names.
struct CopiedInput {
    option: &'static str,
    /// Precedes the path in the option's value.
    prefix: &'static str,
    file: String,
    text: String,
}

impl PreparedRun {
    fn own_system(&self) -> Option<&'static Definition> {
        let loaded = from_file::of(self.config.system)?;
        (!loaded.is_built_in).then_some(loaded.definition)
    }

    /// Whether the image has packages that the system does not ask for.
    pub(super) fn has_further_packages(&self) -> bool {
        let Some(recipe) = self.lab.as_ref().and_then(LabSpec::recipe) else {
            return false;
        };
        let software = self.config.configured.software;
        let of_system = software.and_then(|software| software.packages_in(recipe.suite()));
        let of_system = of_system.unwrap_or_default();
        let mut extra = recipe.extra_packages().iter();
        extra.any(|package| !of_system.contains(&package.as_str()))
    }

    /// Whether `nodes`, `suite` and `provider` would give another lab. A run without `lab` may have used one that was
    /// brought up from a file.
    pub(super) fn needs_lab_file(&self) -> bool {
        let is_unusual = match &self.lab {
            None | Some(LabSpec::Lxc(_)) => false,
            Some(LabSpec::Qemu(machines)) => *machines != QemuSpec::new(machines.lab.clone()),
            Some(LabSpec::Lxd(_) | LabSpec::Ssh(_)) => true,
        };
        is_unusual || self.config.lab.is_some() || self.has_further_packages()
    }

    fn inputs(&self) -> Vec<CopiedInput> {
        let input = |option, prefix, stem: &str, text: &str| CopiedInput {
            option,
            prefix,
            file: format!("{stem}.yaml"),
            text: text.to_owned(),
        };
        let mut inputs = Vec::new();
        if let Some(named) = &self.scenario {
            inputs.push(input(
                "scenario",
                "",
                "scenario",
                named.scenario.document.text(),
            ));
        }
        if let Some(lanes) = self.faults.file()
            && self.config.nemesis.starts_with('@')
        {
            inputs.push(input("nemesis", "@", "lanes", lanes.text()));
        }
        for (option, document) in self.config.values.documents() {
            inputs.push(input(option, "", option, document.text()));
        }
        if let Some(definition) = self.own_system() {
            inputs.push(input("system", "", "system", definition.document.text()));
        }
        if let Some(spec) = &self.lab
            && self.needs_lab_file()
        {
            inputs.push(input("lab", "", "lab", &inventory::write(spec)));
        }
        inputs
    }

    pub(super) fn store_inputs(&self, folder: &RunFolder) -> Result<(), StoreError> {
        for input in self.inputs() {
            folder.write(&input.file, input.text.as_bytes())?;
        }
        for (name, bytes) in self
            .own_system()
            .into_iter()
            .flat_map(Definition::all_files)
        {
            let name = format!("system/{name}");
            // If this fails, so does the write.
            let _ = folder.path(&name).parent().map(std::fs::create_dir_all);
            folder.write(&name, bytes)?;
        }
        origin::mark(folder.folder());
        Ok(())
    }

    pub(super) fn repeat_arguments(&self, folder: &RunFolder, seed: Seed) -> Vec<String> {
        let mut values = self.config.values.clone();
        for input in self.inputs() {
            let path = for_any_folder(folder.folder()).join(&input.file);
            values.set(input.option, format!("{}{}", input.prefix, path.display()));
        }
        // A description may have megabytes, so the run keeps no copy of it.
        if let Some(file) = values.text(api::OPTION) {
            let file = for_any_folder(Path::new(file));
            values.set(api::OPTION, file.display().to_string());
        }
        // On the change, the file only serves to watch lines, and the command should work without it.
        let side = self.lines.as_ref().map(|lines| lines.side);
        if side != Some(ComparedSide::Base) {
            values.remove(changed_lines::OPTION);
        }
        // The steps of a scenario name a release as it was written.
        if self.scenario.is_none()
            && values.get(BuildPaths::UPGRADE_FROM).is_none()
            && let Some(releases) = self.releases_with_absolute_paths()
        {
            values.set("upgrade-to", releases.join(","));
        }
        arguments(values, self.lab.as_ref(), seed, self.had_file)
    }

    /// The items of `upgrade-to`, if there are any. An image has its digest.
    fn releases_with_absolute_paths(&self) -> Option<Vec<String>> {
        let mut releases = Vec::new();
        for (name, image) in self.upgrade_images().ok()? {
            let build = image.as_ref().and_then(|image| image.own_builds().first());
            let product = image.as_ref().and_then(Recipe::product);
            releases.push(match (build, product) {
                (Some(build), _) => build.path.display().to_string(),
                (None, Some(product)) => product.pinned().ok()?.to_string(),
                (None, None) => name.clone(),
            });
        }
        (!releases.is_empty()).then_some(releases)
    }
}

fn arguments(
    mut values: Values,
    spec: Option<&LabSpec>,
    seed: Seed,
    had_file: bool,
) -> Vec<String> {
    values.remove("results");
    values.set("seed", seed.to_string());
    // These two are given even if they are the defaults.
    for name in ["nemesis", "workload"] {
        values.set(name, values.get(name).cloned());
    }
    if let (None, Some(spec)) = (values.get("lab"), spec)
        && let Some(built_in) = spec.built_in()
    {
        values.set("nodes", built_in.nodes);
        values.set("suite", built_in.image.suite().name());
        if spec.kind() != LabSpec::default().kind() {
            values.set("provider", spec.kind().name());
        }
    }
    if let Some(recipe) = spec.and_then(LabSpec::recipe)
        && !recipe.own_builds().is_empty()
    {
        let paths = recipe.own_builds().iter().map(|build| build.path.clone());
        let of_nodes = BuildPaths::from_iter(paths).to_string();
        if values.get(BuildPaths::UPGRADE_FROM).is_some() {
            values.set(BuildPaths::UPGRADE_FROM, of_nodes);
            let tested = BuildPaths::beside_checkout(&values).map(crate::paths::absolute);
            if !tested.is_empty() {
                values.set(BuildPaths::OPTION, tested.to_string());
            }
        } else {
            values.set(BuildPaths::OPTION, of_nodes);
        }
    }
    let mut arguments = vec!["run".to_owned()];
    if had_file {
        // The file's values are in the line, and it may have changed since.
        arguments.extend(["--config".to_owned(), NO_FILE.to_owned()]);
    }
    arguments.extend(values.arguments());
    arguments
}

#[cfg(test)]
mod tests {
    use harness_lab::{
        image::{Recipe, Suite},
        provider::{BuiltInSpec, SshSpec},
    };

    use super::*;
    use crate::{request::RunRequest, results};

    fn line(chosen: &Values, spec: Option<&LabSpec>) -> String {
        let config = crate::options::RunConfig::new(chosen.clone()).unwrap();
        arguments(config.values, spec, Seed(7), false).join(" ")
    }

    fn trixie() -> LabSpec {
        let systems = ["dqlite", "lxd"].map(str::to_owned);
        LabSpec::Lxc(BuiltInSpec {
            nodes: 7,
            image: Recipe::new(Suite::Trixie, systems, []).unwrap(),
            ..BuiltInSpec::default()
        })
    }

    #[test]
    fn a_built_in_lab_is_repeated_by_nodes_and_suite() {
        let line = line(&Values::default(), Some(&trixie()));
        for part in [
            "--seed 0x7",
            "--nodes 7",
            "--suite trixie",
            "--workload membership",
            "--nemesis none",
        ] {
            assert!(line.contains(part), "{part} in {line}");
        }
        assert!(!line.contains("--lab"), "{line}");
    }

    #[test]
    fn a_lab_file_is_repeated_by_path() {
        let mut chosen = Values::default();
        chosen.set("lab", "lab.yaml");
        let line = line(&chosen, Some(&trixie()));
        assert!(line.contains("--lab lab.yaml"), "{line}");
        assert!(
            !line.contains("--nodes") && !line.contains("--suite"),
            "{line}"
        );
    }

    #[test]
    fn machines_that_exist_and_simulations_have_no_suite() {
        let machines = LabSpec::Ssh(SshSpec { nodes: Vec::new() });
        for spec in [Some(&machines), None] {
            let line = line(&Values::default(), spec);
            assert!(
                !line.contains("--nodes") && !line.contains("--suite"),
                "{line}"
            );
        }
    }

    #[test]
    fn the_line_of_a_run_with_own_builds_gives_its_lab_in_any_folder() {
        let top = tempfile::tempdir().unwrap();
        let path = |name: &str| top.path().join(name).display().to_string();
        for build in ["old/usr", "new/usr"] {
            std::fs::create_dir_all(path(build)).unwrap();
        }
        std::fs::write(path("mine.yaml"), "{provider: lxc, packages: [curl]}").unwrap();
        let up_to_root = "../".repeat(std::env::current_dir().unwrap().iter().count());
        let request = RunRequest::default()
            .with("lab", path("mine.yaml"))
            .with("with-file", path("old"))
            .with("upgrade-to", up_to_root + &path("new"));
        let first = PreparedRun::new(&request).unwrap();
        // The second run finds the lab up, and does not name its file.
        let mut without_file = request.clone();
        without_file.options.remove("lab");
        let second = PreparedRun::on_lab(&without_file, None, first.lab.clone().unwrap()).unwrap();
        std::fs::remove_file(path("mine.yaml")).unwrap();
        for run in [first, second] {
            let folder = results::store(top.path()).create("run", 1).unwrap();
            run.store_inputs(&folder).unwrap();
            let mut again = RunRequest::default();
            for [flag, value] in run.repeat_arguments(&folder, Seed(7))[1..].as_chunks().0 {
                again = again.with(&flag[2..], value.as_str());
            }
            assert_eq!(again.options["upgrade-to"], path("new"));
            assert_eq!(PreparedRun::new(&again).unwrap().lab, run.lab);
        }
    }
}
