//! Options for a scenario that must repeat a run from any folder, and after the run is deleted.

use std::path::Path;

use harness_lab::provider::LabSpec;
use harness_run::files::{self, FileOwner};
use harness_workloads::{membership::digest, systems::from_file};

use super::PreparedRun;
use crate::{campaign::stored::unwritable, failure::Failure, request::OptionMap};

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
        // The current folder is searched first, so only equal files may have the same path there.
        let mut contents = serde_json::json!(copies).to_string();
        contents.extend(
            system
                .iter()
                .flat_map(|system| system.digests().into_values()),
        );
        let inputs = format!("inputs-{}", digest(&contents));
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
        for option in documents.into_keys() {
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
}

#[cfg(test)]
mod tests {
    use std::fs;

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

    #[test]
    fn a_moved_scenario_has_the_lab_and_the_system_of_its_run() {
        let top = tempfile::tempdir().unwrap();
        let [own, found, moved] = ["own", "found", "moved"].map(|name| top.path().join(name));
        let system = &system_file::create(&own, "mine", Some("etcd")).unwrap()[0];
        let lab = own.join("lab.yaml");
        fs::write(&lab, "{provider: lxc, nodes: 7, suite: forky}").unwrap();
        let run = prepare(&[("system", system), ("lab", &lab)]);
        let scenario = serde_json::json!({
            "title": "found",
            "options": run.portable_options(&found).unwrap(),
            "reproduced": [{"signature": "5ae53999"}],
        });
        fs::write(found.join("s.yaml"), scenario.to_string()).unwrap();
        fs::remove_dir_all(own).unwrap();
        fs::rename(found, &moved).unwrap();
        let again = prepare(&[("scenario", &moved.join("s.yaml"))]);
        assert_eq!(again.config.system.name, "mine");
        assert_eq!(again.node_names().len(), 7);
        assert_eq!(again.config.values.text("suite"), Some("forky"));
    }
}
