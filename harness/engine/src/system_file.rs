//! Writing a new system's file, and trying one on a lab.

use std::{
    fs,
    path::{Path, PathBuf},
};

use harness_config::{
    options::Values,
    yaml::{YamlError, YamlStep},
};
use harness_core::exit::Exit;
use harness_lab::provider::LabSpec;
use harness_run::cancel::CancelLevel;
use harness_workloads::systems::from_file::{
    self, Loaded,
    check::{Part, SystemFileChecker, nodes_needed},
    format::IMAGE,
};

use crate::{
    failure::Failure,
    image,
    lab::{self, Afterwards, LabChoice, LabRequest},
    options::ChosenSystem,
    schema,
};

fn file_of(system: &ChosenSystem) -> Result<&'static Loaded, Failure> {
    from_file::of(system.descriptor).ok_or_else(|| {
        let names = Vec::from_iter(from_file::built_in().map(|system| system.name));
        Failure::usage(format!(
            "system: {} has no file; name a YAML file, or one of {}",
            system.descriptor.name,
            names.join(", ")
        ))
    })
}

/// Writes `NAME.yaml` and the folder `NAME`, and returns the paths. Replaces nothing.
pub fn create(folder: &Path, name: &str, from: Option<&str>) -> Result<Vec<PathBuf>, Failure> {
    create_with_image(folder, name, from, None)
}

/// As [`create`]. With an image, the file names that, and a form gets what the image says about itself.
pub fn create_with_image(
    folder: &Path,
    name: &str,
    from: Option<&str>,
    image: Option<&str>,
) -> Result<Vec<PathBuf>, Failure> {
    let model = from
        .map(|from| file_of(&ChosenSystem::new(from, &Values::default())?))
        .transpose()?;
    let mut files =
        from_file::draft(name, model.map(|model| model.definition)).map_err(Failure::usage)?;
    if let (Some(image), Some((_, text))) = (image, files.first_mut()) {
        let settings = image::parse(IMAGE, image)?.settings();
        let settings = settings.map_err(|error| Failure::usage(format!("{IMAGE}: {error}")))?;
        *text = from_file::draft_for_image(text, image, &settings, model.is_none());
    }
    files.push((
        format!("{name}/system.json"),
        format!("{:#}\n", schema::system()),
    ));
    let mut files = Vec::from_iter(
        files
            .into_iter()
            .map(|(path, text)| (path, text.into_bytes())),
    );
    if let Some(Loaded { definition, .. }) = model {
        let binaries = definition.all_files().skip(definition.files.len());
        files.extend(binaries.map(|(path, bytes)| (format!("{name}/{path}"), bytes.to_vec())));
    }
    let paths = Vec::from_iter(files.iter().map(|(path, _)| folder.join(path)));
    if let Some(taken) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        return Err(Failure::usage(format!(
            "{} exists already; move it away, or choose another name",
            taken.display()
        )));
    }
    // The YAML file is the first, and is written last.
    for (path, (_, bytes)) in paths.iter().zip(&files).rev() {
        fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| fs::write(path, bytes))
            .map_err(|error| {
                Failure::usage(format!(
                    "{}: {error}; choose another name or folder",
                    path.display()
                ))
            })?;
    }
    Ok(paths)
}

/// A file that has been read, and the lab to try it on.
pub struct SystemFileCheck {
    loaded: &'static Loaded,
    system: ChosenSystem,
    inventory: Option<PathBuf>,
    pub spec: LabSpec,
}

/// The released name of [`SystemFileCheck`].
pub use self::SystemFileCheck as Check;

impl SystemFileCheck {
    pub fn new(file: &str, options: &Values, choice: LabChoice) -> Result<Self, Failure> {
        let system = ChosenSystem::new(file, options)?;
        let loaded = file_of(&system)?;
        let spec = lab::spec_for(&choice, &system.configured)?;
        let nodes = spec.node_names().len();
        let needed = nodes_needed(loaded.definition);
        loaded.definition.check_nodes(needed)?;
        if nodes < needed {
            return Err(Failure::usage(format!(
                "nodes: the check needs {needed}, and the lab has {nodes}; give --nodes {needed}, or a larger --lab"
            )));
        }
        Ok(Self {
            loaded,
            system,
            inventory: choice.lab,
            spec,
        })
    }

    /// Unknown if a part fails.
    pub fn run(&self, on_part: &mut dyn FnMut(Part)) -> Result<Exit, Failure> {
        let request = LabRequest {
            command: "system check",
            spec: &self.spec,
            inventory: self.inventory.as_deref(),
            afterwards: Afterwards::Reuse,
            on_signal: |_, _| "harness: interrupted",
        };
        lab::with_lab(&request, async |_, up, cancel| {
            let checker =
                SystemFileChecker::new(self.loaded, &self.system.configured, &up.nodes, on_part);
            tokio::select! {
                works = checker.run() => Ok(if works { Exit::Valid } else { Exit::Unknown }),
                () = cancel.reached(CancelLevel::Stop) => Ok(Exit::Interrupted),
            }
        })
    }

    /// The failure of a part, at the field that its message begins with, else at the part's own.
    pub fn error(&self, part: &Part) -> YamlError {
        let named = part
            .detail
            .split([' ', ':'])
            .next()
            .filter(|word| word.contains('['));
        let steps = named
            .unwrap_or(&part.field)
            .split(['[', ']', '.'])
            .filter(|step| !step.is_empty());
        let path = Vec::from_iter(
            steps.map(|step| step.parse().map_or(YamlStep::Field(step), YamlStep::Item)),
        );
        let detail = named
            .and_then(|field| part.detail.strip_prefix(field))
            .unwrap_or(&part.detail);
        self.loaded
            .definition
            .document
            .error(&path, detail.trim_start_matches([' ', ':']))
    }

    /// The server's output on a node.
    pub fn log(&self) -> PathBuf {
        self.loaded.process.log_file()
    }
}
