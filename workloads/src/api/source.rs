//! Finds the notes and the description of a system.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use harness_config::yaml::{self, Document};
use harness_core::sync::Lock;
use serde_json::Value;

use super::{
    description::{self, DescribedRoute},
    model::Model,
    notes::ApiNotes,
};
use crate::systems::{SystemDescriptor, from_file};

/// A user's notes, at the top of a checkout.
pub const FILE_IN_CHECKOUT: &str = "harness-api.yaml";
/// The limit of a description in JSON. One in YAML has that of any YAML file.
const MAX_JSON_BYTES: u64 = 16 << 20;

/// The notes of the systems that are written in Rust, each with its path below `workloads/systems`.
static BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/api.rs"));

/// `None` if the system does not offer the workload.
pub fn notes_of(system: &SystemDescriptor) -> Option<ApiNotes> {
    if let Some(loaded) = from_file::of(system) {
        return loaded.definition.api().cloned();
    }
    let (path, text) = BUILT_IN
        .iter()
        .find(|(path, _)| Path::new(path).starts_with(system.name))?;
    let notes = Document::from_text(path, text).and_then(|document| document.parse());
    Some(notes.expect("a test reads the built-in notes"))
}

/// The value of the option `api` for this checkout, if it has notes or a description.
pub fn file_in_checkout(system: &SystemDescriptor, checkout: &Path) -> Option<PathBuf> {
    let names = [
        Some(FILE_IN_CHECKOUT.to_owned()),
        notes_of(system)?.description,
    ];
    names
        .into_iter()
        .flatten()
        .map(|name| checkout.join(name))
        .find(|file| file.is_file())
}

/// `given` is the value of the option `api`. A search validates hundreds of runs, so a process reads each file once.
pub fn model_of(system: &SystemDescriptor, given: Option<&str>) -> Result<Arc<Model>, String> {
    type Key = (&'static str, Option<String>);
    static READ: Mutex<BTreeMap<Key, Arc<Model>>> = Mutex::new(BTreeMap::new());
    let name = from_file::of(system).map_or(system.name, |loaded| &loaded.key);
    let (mut known, key) = (READ.locked(), (name, given.map(str::to_owned)));
    if !known.contains_key(&key) {
        known.insert(
            key.clone(),
            Arc::new(read_model(system, given.map(Path::new))?),
        );
    }
    Ok(Arc::clone(&known[&key]))
}

fn read_model(system: &SystemDescriptor, given: Option<&Path>) -> Result<Model, String> {
    let mut notes = notes_of(system)
        .ok_or_else(|| format!("{} has no workload api; leave it out", system.name))?;
    if let Some(file) = given {
        let content = read(file)?;
        if description::is_description(&content) {
            return Model::new(notes, routes(file, &content)?);
        }
        let of_user = Document::read(file).and_then(|document| document.parse());
        let of_user: ApiNotes = of_user.map_err(|error| error.to_string())?;
        let names_file = of_user.description.is_some() && of_user.served_description().is_none();
        notes = notes.overridden_by(of_user);
        let beside = notes
            .description
            .as_ref()
            .map(|name| file.with_file_name(name));
        if let Some(beside) = beside.filter(|it| names_file || it.is_file()) {
            return Model::new(notes, routes(&beside, &read(&beside)?)?);
        }
    }
    let own_files = from_file::of(system).map(|loaded| &loaded.definition.files);
    let described = match own_files
        .zip(notes.description.as_ref())
        .and_then(|(files, name)| files.get_key_value(name))
    {
        Some((name, text)) => routes(Path::new(name), &parse(name, text)?)?,
        None => Vec::new(),
    };
    Model::new(notes, described)
}

fn routes(file: &Path, content: &Value) -> Result<Vec<DescribedRoute>, String> {
    description::routes(content).map_err(|problem| format!("{}: {problem}", file.display()))
}

fn read(file: &Path) -> Result<Value, String> {
    let text = yaml::read_text(file, MAX_JSON_BYTES).map_err(|error| error.to_string())?;
    parse(&file.to_string_lossy(), &text)
}

/// Reads JSON or YAML.
pub(super) fn parse(name: &str, text: &str) -> Result<Value, String> {
    serde_json::from_str(text).or_else(|error| {
        if text.len() as u64 > yaml::LIMIT_BYTES {
            return Err(format!(
                "{name}: it is too long for YAML, and is no JSON ({error}); give it as valid JSON"
            ));
        }
        let parsed = Document::from_text(name, text).and_then(|document| document.parse());
        parsed.map_err(|error| error.to_string())
    })
}
