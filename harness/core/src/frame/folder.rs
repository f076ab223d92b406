//! A folder's listing in one request. Watching a folder by `stat` and single reads costs more than the system under test.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The most that [`ListedFile::head`] has.
pub const HEAD_BYTES: usize = 256;

/// A folder that does not exist has no files.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FolderListing {
    /// Where to read the files. That is beneath a data layer, whose faults are meant for the system alone.
    pub path: String,
    pub files: BTreeMap<String, ListedFile>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedFile {
    pub inode: u64,
    pub size_bytes: u64,
    /// Of the last modification and change; only to be compared.
    pub times: String,
    /// The first bytes. It may be empty even if they were asked for.
    pub head: Vec<u8>,
}

impl FolderListing {
    pub fn decode(bytes: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(bytes)
    }
}
