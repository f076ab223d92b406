//! Options for a scenario that must repeat a run from any folder, and after the run is deleted.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_lab::{
    inventory,
    provider::{BuiltInSpec, LabSpec},
};
use harness_run::files::{self, FileOwner};
use harness_workloads::{membership::digest, systems::from_file};

use super::PreparedRun;
use crate::{
    failure::{Failure, unwritable},
    request::OptionMap,
};

/// Starts the name of the folder of copies, which ends with their digest.
const INPUTS: &str = "inputs-";
const LAB_COPY: &str = "lab.yaml";

/// The copy of the lab that the scenarios in `folder` name, if they name one.
pub(crate) fn copied_lab(folder: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(folder).ok()?.flatten();
    let inputs = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(INPUTS));
    let mut copies = inputs.map(|entry| entry.path().join(LAB_COPY));
    copies.find(|file| file.is_file())
}

impl PreparedRun {
    /// Copies the input files into `folder`, where the scenario will be. Returns the options that name the copies,
    /// and those that describe the lab.
    pub(crate) fn portable_options(&self, folder: &Path) -> Result<OptionMap, Failure> {
        let system = from_file::of(self.config.system).filter(|loaded| !loaded.is_built_in);
        let system = system.map(|loaded| loaded.definition);
        let mut documents = self.config.values.documents().clone();
        documents.extend(system.map(|system| ("system", system.document.clone())));
        let mut copies = Vec::new();
        for (option, document) in &documents {
            copies.push((format!("{option}.yaml"), document.text()));
        }
        for (name, text) in system.iter().flat_map(|system| &system.files) {
            copies.push((format!("system/{name}"), text));
        }
        let lab = self.portable_lab().as_ref().map(inventory::write);
        copies.extend(lab.as_deref().map(|text| (LAB_COPY.to_owned(), text)));
        // The current folder is searched first, so only equal files may have the same path there.
        let mut contents = serde_json::json!(copies).to_string();
        contents.extend(
            system
                .iter()
                .flat_map(|system| system.digests().into_values()),
        );
        let inputs = format!("{INPUTS}{}", digest(&contents));
        let texts = copies
            .into_iter()
            .map(|(name, text)| (name, text.as_bytes()));
        let all = system.iter().flat_map(|system| system.all_files());
        for (name, bytes) in texts.chain(all.map(|(name, bytes)| (format!("system/{name}"), bytes)))
        {
            let (path, owner) = (folder.join(&inputs).join(name), FileOwner::from_sudo());
            if !path.exists() {
                files::make_folder(path.parent().unwrap_or(folder), owner)
                    .and_then(|()| files::write_atomic(&path, bytes, owner))
                    .map_err(unwritable(&path))?;
            }
        }
        let mut options = OptionMap::new();
        for option in documents.into_keys().chain(lab.is_some().then_some("lab")) {
            options.insert(option.into(), format!("{inputs}/{option}.yaml").into());
        }
        if let Some(lab) = &self.lab
            && let Some(recipe) = lab.recipe()
        {
            options.insert("nodes".into(), lab.node_names().len().into());
            options.insert("suite".into(), recipe.suite().name().into());
            if lab.built_in().is_some() && lab.kind() != LabSpec::default().kind() {
                options.insert("provider".into(), lab.kind().name().into());
            }
        }
        Ok(options)
    }

    /// The lab that the scenario names, if options cannot describe it. A scenario names no server and no existing
    /// machines, so of a server's lab only the image is kept.
    fn portable_lab(&self) -> Option<LabSpec> {
        let lab = self.lab.as_ref()?;
        if lab.built_in().is_some() {
            return self.needs_lab_file().then(|| lab.clone());
        }
        let image = lab.recipe().filter(|_| self.has_further_packages())?;
        Some(LabSpec::Lxc(BuiltInSpec {
            nodes: lab.node_names().len(),
            image: image.clone(),
            ..BuiltInSpec::default()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{request::RunRequest, system_file};

    fn prepare(files: &[(&str, &Path)]) -> PreparedRun {
        let mut request = RunRequest {
            in_pool: true,
            ..RunRequest::default()
        };
        for (option, file) in files {
            request = request.with(option, file.to_string_lossy());
        }
        PreparedRun::new(&request).unwrap()
    }

    /// Writes the scenario of a run on this lab, deletes the run's files, and moves the scenario's folder.
    fn moved_scenario(top: &Path, lab_text: &str) -> (PreparedRun, PathBuf) {
        let [own, found, moved] = ["own", "found", "moved"].map(|name| top.join(name));
        let system = &system_file::create(&own, "mine", Some("etcd")).unwrap()[0];
        let lab = own.join("lab.yaml");
        fs::write(&lab, lab_text).unwrap();
        let run = prepare(&[("system", system), ("lab", &lab)]);
        let scenario = serde_json::json!({
            "title": "found",
            "options": run.portable_options(&found).unwrap(),
            "reproduced": [{"signature": "5ae53999"}],
        });
        fs::write(found.join("s.yaml"), scenario.to_string()).unwrap();
        fs::remove_dir_all(own).unwrap();
        fs::rename(found, &moved).unwrap();
        (run, moved.join("s.yaml"))
    }

    #[test]
    fn a_moved_scenario_has_the_lab_and_the_system_of_its_run() {
        for lab in [
            "{provider: lxc, nodes: 7, suite: forky, packages: [curl], subnet: 10.93.0.0/24}",
            "{provider: qemu, nodes: 3, with: [dqlite, nats], memory: 2GiB, cpus: 2}",
        ] {
            let top = tempfile::tempdir().unwrap();
            let (run, scenario) = moved_scenario(top.path(), lab);
            let again = prepare(&[("scenario", &scenario)]);
            assert_eq!(again.config.system.name, "mine");
            assert_eq!(again.lab, run.lab);
        }
    }

    #[test]
    fn a_scenario_from_a_server_has_its_image_in_containers() {
        let top = tempfile::tempdir().unwrap();
        let lab = "{provider: lxd, remote: socket, nodes: 4, suite: forky, packages: [curl]}";
        let (run, scenario) = moved_scenario(top.path(), lab);
        let again = prepare(&[("scenario", &scenario)]).lab.unwrap();
        assert!(matches!(again, LabSpec::Lxc(BuiltInSpec { nodes: 4, .. })));
        assert_eq!(again.recipe(), run.lab.unwrap().recipe());
    }

    #[test]
    fn a_lab_or_a_provider_of_the_command_replaces_the_lab_of_the_scenario() {
        let top = tempfile::tempdir().unwrap();
        let (_, scenario) = moved_scenario(top.path(), "{provider: lxc, bridge: other0}");
        let given = top.path().join("given.yaml");
        fs::write(&given, "provider: lxc").unwrap();
        for option in [("lab", &*given), ("provider", Path::new("qemu"))] {
            let lab = prepare(&[("scenario", &scenario), option]).lab.unwrap();
            assert_eq!(lab.network(), LabSpec::default().network());
        }
    }

    #[test]
    fn a_scenario_cannot_name_a_server_or_existing_machines() {
        let top = tempfile::tempdir().unwrap();
        let scenario = top.path().join("s.yaml");
        let text = "{title: t, options: {lab: l.yaml}, reproduced: [{checker: crashes}]}";
        fs::write(&scenario, text).unwrap();
        let request = RunRequest::default().with("scenario", scenario.to_string_lossy());
        for lab in [
            "{provider: lxd, remote: socket}",
            "{provider: ssh, nodes: [{name: n1, address: 192.0.2.1, agent: true, known_hosts: k}]}",
        ] {
            fs::write(top.path().join("l.yaml"), lab).unwrap();
            let refusal = PreparedRun::new(&request).err().unwrap().message;
            assert!(refusal.contains("give --lab to the command"), "{refusal}");
        }
    }
}
