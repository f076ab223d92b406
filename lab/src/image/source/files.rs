//! Read access to the files of a snapshot, and to the list of programs that a build has installed.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{CheckoutSnapshot, MANIFEST, SourceError, copy::CheckoutCopy};
use crate::state::StateError;

/// The files of a snapshot, exactly as its build gets them. They stay on the disk as long as this value.
pub struct SnapshotFolder(Arc<CheckoutCopy>);

impl SnapshotFolder {
    /// The files of a base are written into `scratch` now.
    pub fn of(snapshot: &CheckoutSnapshot, scratch: &Path) -> Result<Self, SourceError> {
        snapshot.files(scratch).map(Self)
    }

    /// The folder at which the names of the files begin.
    pub fn top(&self) -> &Path {
        &self.0.top
    }

    /// The names of the files, each with a text that is equal for files of equal mode and content.
    pub fn digests(&self) -> &BTreeMap<PathBuf, String> {
        &self.0.digests
    }
}

/// The paths that the ELF files of a build have on the nodes.
pub fn binaries_of(build: &Path) -> Result<Vec<String>, SourceError> {
    let path = build.join(MANIFEST);
    let manifest = fs::read_to_string(&path).map_err(StateError::io("cannot read", &path))?;
    let binaries = manifest.lines().filter_map(|line| {
        let (_sha256, path) = line.strip_prefix("binary ")?.split_once(' ')?;
        Some(path.to_owned())
    });
    Ok(binaries.collect())
}
