//! Reads user-written YAML files: `harness.yaml`, `lab.yaml`, lanes, options of a system.
//!
//! ```text
//! let lab = Document::read(Path::new("lab.yaml"))?;      // bounded, decoded, valid YAML
//! let raw: RawLab = lab.parse()?;                        // lab.yaml:7:12: nodes[0].port: expected a whole number, found "x"
//! return Err(lab.error(&["nodes".into(), 0.into(), "address".into()], "nothing is reached there"));
//! ```
//!
//! Reading is bounded in time and by [`LIMIT_BYTES`] for any file. A duplicate key is an error. An error
//! names file, line, column and field, but no Rust type. For a field with several forms, write a
//! [`serde::de::Visitor`]: `#[serde(untagged)]` loses the position.

mod explain;
mod keys;
mod relax;
mod walk;

use std::{
    borrow::Cow,
    fmt,
    io::{ErrorKind, Read as _},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use harness_core::text::{self, Position};
use serde::de::DeserializeOwned;
use thiserror::Error;

/// The longest file that is read.
pub const LIMIT_BYTES: u64 = 1024 * 1024;
/// Limit on the values that are coerced in one file (see `relax`).
const RELAXED_MAX: usize = 500;
/// Each coerced value takes another pass over the text; all passes together read at most this much.
const RELAXED_BYTES: usize = 32 << 20;
/// Maximum bracket depth; equal to the parser's recursion limit.
pub const NESTING_MAX: usize = 128;

/// A valid YAML text with the name of its file. Clones share the text.
#[derive(Clone, Debug)]
pub struct Document {
    file: PathBuf,
    text: Arc<str>,
    keys: Arc<OnceLock<keys::KeyIndex>>,
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        self.file == other.file && self.text == other.text
    }
}

impl Eq for Document {}

/// An error in a YAML file, with its position.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct YamlError {
    pub file: PathBuf,
    pub position: Option<Position>,
    /// The field, such as `nodes[0].port`; empty for the whole file.
    pub field: String,
    /// The problem and its remedy.
    pub message: String,
}

impl fmt::Display for YamlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.file.display())?;
        if let Some(Position { line, column }) = self.position {
            write!(f, "{line}:{column}:")?;
        }
        if !self.field.is_empty() {
            write!(f, " {}:", self.field)?;
        }
        write!(f, " {}", self.message)
    }
}

/// One component of the path to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum YamlStep<'a> {
    /// To the value of this key.
    Field(&'a str),
    /// To this item of a list, from 0.
    Item(usize),
}

impl<'a> From<&'a str> for YamlStep<'a> {
    fn from(name: &'a str) -> Self {
        Self::Field(name)
    }
}

impl From<usize> for YamlStep<'_> {
    fn from(index: usize) -> Self {
        Self::Item(index)
    }
}

impl Document {
    /// Reads a file.
    /// Fails if it cannot be read, is too long, or is not valid YAML.
    pub fn read(file: &Path) -> Result<Self, YamlError> {
        Self::read_if_there(file)?.ok_or_else(|| missing(file))
    }

    /// Reads a file; `None` if there is none.
    pub fn read_if_there(file: &Path) -> Result<Option<Self>, YamlError> {
        match read_bytes(file, LIMIT_BYTES)? {
            Some(bytes) => Self::from_bytes(file, &bytes).map(Some),
            None => Ok(None),
        }
    }

    /// Takes the bytes of a file.
    /// Fails if they are too many, or not valid YAML.
    pub fn from_bytes(file: &Path, bytes: &[u8]) -> Result<Self, YamlError> {
        Self::from_bytes_within(file, bytes, LIMIT_BYTES)
    }

    pub(crate) fn from_bytes_within(
        file: &Path,
        bytes: &[u8],
        limit_bytes: u64,
    ) -> Result<Self, YamlError> {
        if bytes.len() as u64 > limit_bytes {
            return Err(too_long(file, limit_bytes));
        }
        let text = decode(file, &relax::readable_comments(bytes))?;
        let document = Self {
            file: file.to_owned(),
            text: relax::plain_spaces(text).into(),
            keys: Arc::default(),
        };
        if let Some(position) = text::deep_brackets(&document.text, NESTING_MAX) {
            let reason = format!("brackets are nested more than {NESTING_MAX} deep");
            return Err(YamlError {
                position: Some(position),
                ..whole(file, &reason)
            });
        }
        walk::check(&document.text).map_err(|error| document.explained(&error))?;
        Ok(document)
    }

    /// For text that is embedded in another file or came from a node. Errors use `name` as the file name.
    /// Fails if it is too long, or not valid YAML.
    pub fn from_text(name: &str, text: &str) -> Result<Self, YamlError> {
        Self::from_bytes(Path::new(name), text.as_bytes())
    }

    pub fn file(&self) -> &Path {
        &self.file
    }

    /// The text in UTF-8, without a byte order mark.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Reads the text as a value. An empty text is a mapping without fields.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, YamlError> {
        let mut text = Cow::Borrowed(self.text());
        let mut left = (RELAXED_BYTES / text.len().max(1)).clamp(1, RELAXED_MAX);
        loop {
            let error = match serde_yaml::from_str(&text) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            left -= 1;
            match relax::relaxed(&error, &text) {
                Some(relaxed) if left > 0 => text = Cow::Owned(relaxed),
                _ => return Err(self.explained(&error)),
            }
        }
    }

    /// The position of a field's key or a list item. For a missing value, that of its nearest ancestor.
    pub fn position(&self, path: &[YamlStep<'_>]) -> Option<Position> {
        let mut ancestors = (1..=path.len()).rev().map(|length| &path[..length]);
        ancestors.find_map(|path| {
            let indexed = self.keys().position(&self.text, path);
            indexed.or_else(|| walk::find(&self.text, path))
        })
    }

    /// The line of the first key of the mapping at this path. Unlike [`Document::position`] of a list item, it
    /// does not read the text again.
    pub fn first_line(&self, path: &[YamlStep<'_>]) -> Option<usize> {
        self.keys().first_line(path)
    }

    fn keys(&self) -> &keys::KeyIndex {
        self.keys.get_or_init(|| keys::KeyIndex::new(&self.text))
    }

    /// An error about the value at this path.
    pub fn error(&self, path: &[YamlStep<'_>], message: impl fmt::Display) -> YamlError {
        YamlError {
            file: self.file.clone(),
            position: self.position(path),
            field: field_name(path),
            message: message.to_string(),
        }
    }

    fn explained(&self, error: &serde_yaml::Error) -> YamlError {
        let explained = explain::explain(error, &self.text);
        YamlError {
            file: self.file.clone(),
            position: explained.position,
            field: explained.field,
            message: explained.message,
        }
    }
}

/// A path as errors show it: `nodes[0].port`.
pub fn field_name(path: &[YamlStep<'_>]) -> String {
    let mut field = String::new();
    for step in path {
        match step {
            YamlStep::Field(name) if field.is_empty() => field.push_str(name),
            YamlStep::Field(name) => field.push_str(&format!(".{name}")),
            YamlStep::Item(index) => field.push_str(&format!("[{index}]")),
        }
    }
    field
}

/// Reads a user-written text file up to a limit, detecting its encoding.
/// Fails if it cannot be read, is too long, or is not text.
pub fn read_text(file: &Path, limit_bytes: u64) -> Result<String, YamlError> {
    let bytes = read_bytes(file, limit_bytes)?.ok_or_else(|| missing(file))?;
    decode(file, &bytes)
}

/// The bytes of a file; `None` if there is none. A device or a pipe ends at the limit.
fn read_bytes(file: &Path, limit_bytes: u64) -> Result<Option<Vec<u8>>, YamlError> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file)
        .and_then(|open| open.take(limit_bytes + 1).read_to_end(&mut bytes));
    match read {
        Ok(_) if bytes.len() as u64 > limit_bytes => Err(too_long(file, limit_bytes)),
        Ok(_) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == ErrorKind::IsADirectory => {
            Err(whole(file, "this is a folder; name a file"))
        }
        Err(error) => Err(whole(file, &format!("cannot be read: {error}"))),
    }
}

fn decode(file: &Path, bytes: &[u8]) -> Result<String, YamlError> {
    text::decode(bytes).map_err(|error| YamlError {
        position: error.position,
        ..whole(file, &error.reason)
    })
}

fn missing(file: &Path) -> YamlError {
    whole(file, "there is no such file; check the path")
}

fn too_long(file: &Path, limit_bytes: u64) -> YamlError {
    let limit = format!(
        "is longer than {} MiB; is this the right file?",
        limit_bytes >> 20
    );
    whole(file, &limit)
}

fn whole(file: &Path, message: &str) -> YamlError {
    YamlError {
        file: file.to_owned(),
        position: None,
        field: String::new(),
        message: message.to_owned(),
    }
}

#[cfg(test)]
mod tests;
