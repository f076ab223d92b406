//! The `files` of a system. Text is kept with Unix line ends, and anything else byte for byte.

use std::{collections::BTreeMap, fs, path::Path};

use harness_config::yaml::LIMIT_BYTES;
use harness_core::text;
use sha2::{Digest, Sha256};

use super::limits::MAX_ITEMS;

const BINARY_BYTES: u64 = 64 << 20;
/// What tools leave in a folder.
const LITTER: [&str; 4] = [".git", ".DS_Store", "__pycache__", ".mypy_cache"];

#[derive(Debug)]
pub struct Binary {
    pub sha256: String,
    /// A run's `config` has only the digest.
    pub bytes: Option<Vec<u8>>,
}

/// By their paths in the system's folder.
#[derive(Default)]
pub struct Files {
    pub texts: BTreeMap<String, String>,
    pub binaries: BTreeMap<String, Binary>,
    /// Also bounds a loop of links.
    visited: usize,
}

fn too_large(what: &str, limit_bytes: u64) -> String {
    format!(
        "the {what} have more than {} MiB together; install large ones with --with-file",
        limit_bytes >> 20
    )
}

impl Files {
    pub fn add_text(&mut self, name: &str, text: String) -> Result<(), String> {
        self.texts.insert(name.to_owned(), text);
        if self
            .texts
            .values()
            .map(|text| text.len() as u64)
            .sum::<u64>()
            > LIMIT_BYTES
        {
            return Err(too_large("text files", LIMIT_BYTES));
        }
        Ok(())
    }

    /// Adds a file, or all that is in a folder. Returns how many files that is.
    pub fn read(&mut self, folder: &Path, name: &str) -> Result<usize, String> {
        let path = folder.join(name);
        let unreadable = |error: std::io::Error| match error.kind() {
            std::io::ErrorKind::NotFound => {
                format!("{}: there is no such file; check the path", path.display())
            }
            _ => format!("{}: cannot be read: {error}", path.display()),
        };
        self.visited += 1;
        if self.visited > MAX_ITEMS {
            return Err(format!(
                "there are more than {MAX_ITEMS} files and folders; install them with --with-file"
            ));
        }
        let found = path.metadata().map_err(unreadable)?;
        if found.is_dir() {
            let mut count = 0;
            for entry in fs::read_dir(&path).map_err(unreadable)? {
                let inner = entry.map_err(unreadable)?.file_name().into_string();
                let inner = inner.map_err(|odd| {
                    format!(
                        "{} has the name {odd:?}, which is not UTF-8; rename that",
                        path.display()
                    )
                })?;
                if !LITTER.contains(&&*inner) {
                    count +=
                        self.read(folder, &format!("{}/{inner}", name.trim_end_matches('/')))?;
                }
            }
            return Ok(count);
        }
        // Opening a pipe would wait for a writer.
        if !found.is_file() {
            return Err(format!(
                "{} is not a regular file; name a file or a folder",
                path.display()
            ));
        }
        let held = self.binaries.values().flat_map(|binary| &binary.bytes);
        if held.map(|bytes| bytes.len() as u64).sum::<u64>() + found.len() > BINARY_BYTES {
            return Err(too_large("files", BINARY_BYTES));
        }
        let bytes = fs::read(&path).map_err(unreadable)?;
        // Many short binary files would pass as UTF-16.
        let is_text = |text: &String| {
            bytes.ends_with(text.as_bytes()) || text.is_ascii() || text.contains('\n')
        };
        match text::decode(&bytes).ok().filter(is_text) {
            Some(text) => self.add_text(name, text.replace("\r\n", "\n"))?,
            None => {
                let sha256 = format!("{:x}", Sha256::digest(&bytes));
                self.binaries.insert(
                    name.to_owned(),
                    Binary {
                        sha256,
                        bytes: Some(bytes),
                    },
                );
            }
        }
        Ok(1)
    }
}
