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
    description::{self, DescribedRoute, DescriptionFiles, MAX_BYTES},
    mentions::{self, DescriptionOrigin, Mention},
    model::Model,
    notes::ApiNotes,
};
use crate::systems::{SystemDescriptor, from_file};

/// A user's notes, at the top of a checkout.
pub const FILE_IN_CHECKOUT: &str = "harness-api.yaml";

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
    let definition = from_file::of(system).map(|loaded| &loaded.definition);
    let mut mentioned = definition.map_or_else(Vec::new, |definition| {
        mentions::in_notes(&notes, &definition.document, &["api".into()])
    });
    let mut described = None;
    if let Some(file) = given {
        let content = read(file)?;
        if description::is_description(&content) {
            described = Some(routes_in_file(file, content, &notes)?);
        } else {
            let document = Document::read(file).map_err(|error| error.to_string())?;
            let of_user: ApiNotes = document.parse().map_err(|error| error.to_string())?;
            let mut added = mentions::in_notes(&of_user, &document, &[]);
            // An entry that replaces a built-in entry serves the same releases.
            added.retain(|mention| !notes.routes.contains_key(&mention.pattern));
            mentioned.extend(added);
            let names_file =
                of_user.description.is_some() && of_user.served_description().is_none();
            notes = notes.overridden_by(of_user);
            let beside = notes
                .description
                .as_ref()
                .map(|name| file.with_file_name(name));
            if let Some(beside) = beside.filter(|beside| names_file || beside.is_file()) {
                described = Some(routes_in_file(&beside, read(&beside)?, &notes)?);
            }
        }
    }
    let described = match (described, definition) {
        (Some(described), _) => described,
        (None, Some(definition)) => routes_in_system(&definition.files, &notes)?,
        (None, None) => Vec::new(),
    };
    checked_model(notes, described, mentioned, DescriptionOrigin::File)
}

/// The model with the description that the product has answered with.
pub(super) fn served_model(before: &Model, answer: &str) -> Result<Model, String> {
    let files = DescriptionFiles::served(description::parse("its answer", answer)?);
    let described = description::routes(&files, &before.notes)?;
    let (notes, mentioned) = (before.notes.clone(), before.mentions.clone());
    checked_model(notes, described, mentioned, DescriptionOrigin::Product)
}

fn checked_model(
    notes: ApiNotes,
    described: Vec<DescribedRoute>,
    mentioned: Vec<Mention>,
    origin: DescriptionOrigin,
) -> Result<Model, String> {
    let mut model = Model::new(notes, described)?;
    model.mentions = mentioned;
    mentions::check(&model, origin)?;
    Ok(model)
}

fn routes_in_file(
    file: &Path,
    content: Value,
    notes: &ApiNotes,
) -> Result<Vec<DescribedRoute>, String> {
    let folder = file.with_file_name(".").canonicalize();
    let folder = folder.map_err(|error| format!("{}: {error}; check the path", file.display()))?;
    let read_neighbour = |name: &str| {
        let real = folder
            .join(name)
            .canonicalize()
            .map_err(|error| error.to_string())?;
        // A link may lead anywhere, and opening a pipe would wait for a writer.
        if !real.starts_with(&folder) || !real.is_file() {
            return Err("it is no regular file in the description's folder".to_owned());
        }
        yaml::read_text(&real, MAX_BYTES).map_err(|error| error.message)
    };
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let files = DescriptionFiles::read(&name, content, &read_neighbour);
    description::routes(&files, notes).map_err(|problem| format!("{}: {problem}", file.display()))
}

/// The routes of the description among the `files` of a system; none if it is not among them.
fn routes_in_system(
    texts: &BTreeMap<String, String>,
    notes: &ApiNotes,
) -> Result<Vec<DescribedRoute>, String> {
    let Some((name, text)) = notes
        .description
        .as_ref()
        .and_then(|name| texts.get_key_value(name))
    else {
        return Ok(Vec::new());
    };
    let read_neighbour = |name: &str| {
        let text = texts.get(name).cloned();
        text.ok_or_else(|| "it is not among the system's files".to_owned())
    };
    let files = DescriptionFiles::read(name, description::parse(name, text)?, &read_neighbour);
    description::routes(&files, notes).map_err(|problem| format!("{name}: {problem}"))
}

fn read(file: &Path) -> Result<Value, String> {
    let text = yaml::read_text(file, MAX_BYTES).map_err(|error| error.to_string())?;
    description::parse(&file.to_string_lossy(), &text)
}
