//! Finds the checks of a system: the common ones, its own, and the user's.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use harness_config::yaml::{Document, YamlError};
use serde::Deserialize;

use super::{Check, CheckOrigin, options, situation::Circumstances};
use crate::systems::{SystemDescriptor, from_file};

/// The name of a user's folder of checks, in a checkout or beside a system's file.
pub const FOLDER: &str = "harness-checks";
/// The file of a folder that says which situations share a cluster. It is no check.
const WALKS: &str = "walks";
/// The most files in a user's folder.
const MAX_FILES: usize = 1_000;

/// Each built-in file with its path below `workloads`.
static BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/checks.rs"));

#[derive(Clone, Debug, Default)]
pub struct Catalog {
    pub checks: Vec<Arc<Check>>,
    pub walks: Vec<ListedWalk>,
}

/// An item of `walks.yaml`: situations that share a cluster, in their order.
#[derive(Clone, Debug)]
pub struct ListedWalk {
    name: String,
    /// The setting of the cluster that all its situations share.
    pub setting: String,
    /// Whether it may take minutes, as after a failure that damages a member.
    pub is_slow: bool,
    /// The name of a check with its circumstances. Without those, the name ends with `*`, and stands for each situation
    /// of each such check that no walk names.
    pub entries: Vec<(String, Option<Circumstances>)>,
    pub origin: CheckOrigin,
    pub document: Document,
    /// Its position in the file.
    pub index: usize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenWalk {
    name: String,
    #[serde(default)]
    setting: String,
    #[serde(default)]
    slow: bool,
    situations: Vec<String>,
}

/// The user's folders of checks: that beside the system's file, if it has one, and then those that are given.
pub fn folders_of(system: &SystemDescriptor, given: Vec<PathBuf>) -> Vec<PathBuf> {
    let own_file = from_file::of(system).filter(|loaded| !loaded.is_built_in);
    let beside = own_file.map(|loaded| loaded.definition.document.file().with_file_name(FOLDER));
    let beside = beside.filter(|folder| folder.is_dir() && !given.contains(folder));
    beside.into_iter().chain(given).collect()
}

impl Catalog {
    /// All checks of the system with this name. Those of a later folder replace those of the same name.
    pub fn load(system: &str, folders: &[PathBuf]) -> Result<Self, YamlError> {
        let mut catalog = Self::default();
        catalog.add(built_in("checks/")?, CheckOrigin::Common)?;
        catalog.add_own(system, folders)?;
        Ok(catalog)
    }

    /// As [`Self::load`], without the common checks.
    pub fn load_own(system: &str, folders: &[PathBuf]) -> Result<Self, YamlError> {
        let mut catalog = Self::default();
        catalog.add_own(system, folders)?;
        Ok(catalog)
    }

    fn add_own(&mut self, system: &str, folders: &[PathBuf]) -> Result<(), YamlError> {
        let of_product = built_in(&format!("systems/{system}/checks/"))?;
        self.add(of_product, CheckOrigin::Product)?;
        for folder in folders {
            self.add(read_folder(folder)?, CheckOrigin::User)?;
        }
        Ok(())
    }

    pub fn named(&self, name: &str) -> Option<&Arc<Check>> {
        self.checks.iter().find(|check| check.name == name)
    }

    /// Adds the files of one folder.
    fn add(&mut self, documents: Vec<Document>, origin: CheckOrigin) -> Result<(), YamlError> {
        let mut of_folder: Vec<Arc<Check>> = Vec::new();
        for document in &documents {
            if document
                .file()
                .file_stem()
                .is_some_and(|stem| stem == WALKS)
            {
                for walk in ListedWalk::all_in(document, origin)? {
                    let same = self.walks.iter().position(|old| old.name == walk.name);
                    replace_or_push(&mut self.walks, same, walk);
                }
                continue;
            }
            for check in Check::all_in(document, origin)? {
                if let Some(twin) = of_folder.iter().find(|other| other.name == check.name) {
                    let (name, other) = (&check.name, twin.document.file().display());
                    let reason = format!("{other} has a check called {name} too; rename one");
                    return Err(document.error(&[], reason));
                }
                of_folder.push(check);
            }
        }
        for check in of_folder {
            let same = self.checks.iter().position(|old| old.name == check.name);
            replace_or_push(&mut self.checks, same, check);
        }
        Ok(())
    }
}

fn replace_or_push<T>(list: &mut Vec<T>, position: Option<usize>, item: T) {
    match position {
        Some(position) => list[position] = item,
        None => list.push(item),
    }
}

impl ListedWalk {
    fn all_in(document: &Document, origin: CheckOrigin) -> Result<Vec<Self>, YamlError> {
        let written: Vec<WrittenWalk> = document.parse()?;
        let mut walks = Vec::new();
        for (index, walk) in written.into_iter().enumerate() {
            options::validate_setting(&walk.setting)
                .map_err(|why| document.error(&[index.into(), "setting".into()], why))?;
            let mut entries = Vec::new();
            for (position, text) in walk.situations.iter().enumerate() {
                let path = [index.into(), "situations".into(), position.into()];
                entries.push(parse_entry(text).map_err(|why| document.error(&path, why))?);
            }
            walks.push(Self {
                name: walk.name,
                setting: walk.setting,
                is_slow: walk.slow,
                entries,
                origin,
                document: document.clone(),
                index,
            });
        }
        Ok(walks)
    }
}

fn parse_entry(text: &str) -> Result<(String, Option<Circumstances>), String> {
    let Some((check, rest)) = text.split_once('/') else {
        return match text.ends_with('*') {
            true => Ok((text.to_owned(), None)),
            false => Err(format!("write CHECK/MEMBERS/STATE, as in {text}/3/all-up")),
        };
    };
    let circumstances: Circumstances = rest.parse()?;
    if !circumstances.setting.is_empty() {
        return Err("a cluster has one setting; write it as the setting of the walk".to_owned());
    }
    Ok((check.to_owned(), Some(circumstances)))
}

fn built_in(folder: &str) -> Result<Vec<Document>, YamlError> {
    BUILT_IN
        .iter()
        .filter(|(path, _)| path.starts_with(folder))
        .map(|(path, text)| Document::from_text(&format!("workloads/{path}"), text))
        .collect()
}

/// The YAML files of a folder and of those below it, in the order of their names. Hidden ones are passed over, since
/// editors leave such files.
fn read_folder(folder: &Path) -> Result<Vec<Document>, YamlError> {
    let error = |file: &Path, message: String| YamlError {
        file: file.to_owned(),
        position: None,
        field: String::new(),
        message,
    };
    let (mut files, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(next) = folders.pop() {
        let entries = fs::read_dir(&next).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|cause| {
            error(
                &next,
                format!("cannot be read as a folder of checks: {cause}"),
            )
        })?;
        for entry in entries {
            let path = entry.path();
            let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
            if entry.file_name().to_string_lossy().starts_with('.') {
                continue;
            } else if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(path);
            } else if extension == "yaml" || extension == "yml" {
                files.push(path);
            }
        }
        if files.len() + folders.len() > MAX_FILES {
            let message = format!("has more than {MAX_FILES} files; is this the folder of checks?");
            return Err(error(folder, message));
        }
    }
    files.sort();
    files.iter().map(|file| Document::read(file)).collect()
}
