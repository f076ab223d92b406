//! What only the harness's own crates use. It may change in any release.

use std::path::Path;

use serde::de::DeserializeOwned;

use crate::yaml::{Document, YamlError};

/// Reads a text that a program has generated, and that may be longer than a file which a user writes.
pub fn read_yaml_within<T: DeserializeOwned>(
    name: &str,
    text: &str,
    limit_bytes: u64,
) -> Result<T, YamlError> {
    Document::from_bytes_within(Path::new(name), text.as_bytes(), limit_bytes)?.parse()
}
