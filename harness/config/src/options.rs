//! Options of a run, declared as data by the command line, by each system and by each workload.
//!
//! One [`OptionSpec`] gives a flag (`--time-limit`), a variable (`HARNESS_TIME_LIMIT`) and a key of
//! `harness.yaml` (`time-limit`). [`Values`] holds the effective values and their origins, for `--dry-run`,
//! `meta.json` and the repeat line.

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use harness_core::{length, meta::Setting, text::Position};
use serde_json::Value;
use thiserror::Error;

use crate::yaml::Document;

/// How an option's value is written. The text is its placeholder in `--help`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// Text that the option's owner parses.
    Text(&'static str),
    /// A comma list; in YAML also a sequence.
    List,
    /// A whole number of at least 0.
    Count(&'static str),
    Number(&'static str),
    /// True or false; the bare flag means true.
    Switch,
    Path(&'static str),
    /// A [`Type::List`] of paths, whose flag can be repeated.
    Paths(&'static str),
    /// A YAML file, read with [`Values::document`]. A run keeps a copy as `OPTION.yaml`, which its repeat
    /// line names.
    File,
}

/// The declaration of an option. Two owners may declare the same name if they give it the same type.
#[derive(Clone, Copy, Debug)]
pub struct OptionSpec {
    pub name: &'static str,
    pub value: Type,
    pub help: &'static str,
    /// As a user would write it. A default that depends on other options is set with [`Values::set_default`].
    pub default: Option<&'static str>,
}

impl OptionSpec {
    pub const fn new(name: &'static str, value: Type, help: &'static str) -> Self {
        Self {
            name,
            value,
            help,
            default: None,
        }
    }

    #[must_use]
    pub const fn default(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }

    /// The value with this option's type, from that type or from the text that follows its flag.
    pub fn typed(&self, given: &Value) -> Result<Value, OptionError> {
        let text = unquoted(given);
        let (typed, wanted) = match self.value {
            Type::Text(_) | Type::List => return Ok(text.into()),
            Type::Count(_) => (
                text.parse::<usize>().ok().map(Value::from),
                "a whole number of at least 0",
            ),
            // JSON has null for infinity and NaN, which the option's owner refuses.
            Type::Number(_) if given.is_null() => return Ok(Value::Null),
            Type::Number(_) => (text.parse::<f64>().ok().map(Value::from), "a number"),
            Type::Switch => (switch_of(&text).map(Value::from), "true or false"),
            Type::Path(_) | Type::Paths(_) | Type::File => {
                ((!text.is_empty()).then(|| text.as_str().into()), "a path")
            }
        };
        typed.ok_or_else(|| OptionError::new(self.name, format!("{text:?} is not {wanted}")))
    }

    fn default_value(&self) -> Option<Value> {
        match self.value {
            Type::Count(_) | Type::Number(_) | Type::Switch => self.default?.parse().ok(),
            _ => self.default.map(Value::from),
        }
    }
}

fn switch_of(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// The environment variable of an option.
pub fn variable(option: &str) -> String {
    format!("HARNESS_{}", option.to_ascii_uppercase().replace('-', "_"))
}

/// A value that cannot be used.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("{option}: {message}")]
pub struct OptionError {
    pub option: String,
    /// Ends with the remedy.
    pub message: String,
}

impl OptionError {
    pub fn new(option: &str, message: impl fmt::Display) -> Self {
        Self {
            option: option.to_owned(),
            message: message.to_string(),
        }
    }
}

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionOrigin {
    Flag,
    Variable,
    /// The configuration file.
    File(PathBuf, Position),
    /// Not given as an option: `default`, or the line of a system's own file that implies it.
    Implied(String),
}

/// Options by name, each with its value and origin.
#[derive(Clone, Debug, Default)]
pub struct Values {
    entries: BTreeMap<&'static str, (Value, OptionOrigin)>,
    documents: BTreeMap<&'static str, Document>,
}

impl Values {
    /// Sets a value unless there is one: add the strongest origin first.
    pub fn add(&mut self, name: &'static str, value: impl Into<Value>, origin: OptionOrigin) {
        self.entries.entry(name).or_insert((value.into(), origin));
    }

    /// Sets a value as a flag does.
    pub fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        self.entries
            .insert(name, (value.into(), OptionOrigin::Flag));
    }

    pub fn set_default(&mut self, name: &'static str, value: impl Into<Value>) {
        self.add(name, value, OptionOrigin::Implied("default".to_owned()));
    }

    pub fn set_defaults(&mut self, options: &[OptionSpec]) {
        for option in options {
            if let Some(value) = option.default_value() {
                self.set_default(option.name, value);
            }
        }
    }

    pub fn remove(&mut self, name: &str) {
        self.entries.remove(name);
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.entries.get(name).map(|(value, _)| value)
    }

    pub fn origin(&self, name: &str) -> Option<&OptionOrigin> {
        self.entries.get(name).map(|(_, origin)| origin)
    }

    pub fn origins(&self) -> impl Iterator<Item = (&'static str, &OptionOrigin)> {
        self.entries
            .iter()
            .map(|(name, (_, origin))| (*name, origin))
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    pub fn count(&self, name: &str) -> Option<usize> {
        self.get(name)?.as_u64()?.try_into().ok()
    }

    pub fn switch(&self, name: &str) -> bool {
        self.get(name) == Some(&Value::Bool(true))
    }

    /// A count that must not be 0.
    pub fn positive_count(&self, name: &str) -> Result<Option<usize>, OptionError> {
        match self.count(name) {
            Some(0) => Err(OptionError::new(name, "must be at least 1")),
            count => Ok(count),
        }
    }

    pub fn parse<T: FromStr<Err: fmt::Display>>(
        &self,
        name: &str,
    ) -> Result<Option<T>, OptionError> {
        let parsed = self.text(name).map(str::parse).transpose();
        parsed.map_err(|error| OptionError::new(name, error))
    }

    /// A duration that must not be 0.
    pub fn time(&self, name: &str) -> Result<Option<Duration>, OptionError> {
        self.text(name)
            .map(|text| positive_time(name, text))
            .transpose()
    }

    /// Reads the file of a [`Type::File`] option, and keeps its text for the run's folder.
    pub fn document(&mut self, name: &'static str) -> Result<Option<Document>, OptionError> {
        let Some(path) = self.text(name) else {
            return Ok(None);
        };
        let document =
            Document::read(Path::new(path)).map_err(|error| OptionError::new(name, error))?;
        self.documents.insert(name, document.clone());
        Ok(Some(document))
    }

    /// The files that were read, by option.
    pub fn documents(&self) -> &BTreeMap<&'static str, Document> {
        &self.documents
    }

    /// Flags that give every value which is not implied.
    pub fn arguments(&self) -> Vec<String> {
        self.entries
            .iter()
            .filter(|(_, (_, origin))| !matches!(origin, OptionOrigin::Implied(_)))
            .flat_map(|(name, (value, _))| [format!("--{name}"), unquoted(value)])
            .collect()
    }

    /// All values as `meta.json` stores them.
    pub fn settings(&self) -> BTreeMap<String, Setting> {
        let mut settings = BTreeMap::new();
        for (name, (value, origin)) in self.entries.clone() {
            let from = match origin {
                OptionOrigin::Flag => format!("--{name}"),
                OptionOrigin::Variable => variable(name),
                OptionOrigin::File(file, at) => format!("{}:{}", file.display(), at.line),
                OptionOrigin::Implied(by) => by,
            };
            settings.insert(name.to_owned(), Setting { value, from });
        }
        settings
    }
}

/// A value as it is typed after its flag.
pub fn unquoted(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses a duration: `60`, `60s`, `1.5m`, `200ms`, `2h`, `1h30`.
pub fn parse_time(option: &str, text: &str) -> Result<Duration, OptionError> {
    length::parse(text).ok_or_else(|| {
        let problem = if text.contains(':') {
            "may be hours or minutes; write it as 1h30m or 1m30s"
        } else {
            "is not a duration; write seconds such as 60, or 200ms, 90s, 10m, 1h30m"
        };
        OptionError::new(option, format!("{text:?} {problem}"))
    })
}

/// Parses a duration that must not be 0.
pub fn positive_time(option: &str, text: &str) -> Result<Duration, OptionError> {
    match parse_time(option, text)? {
        Duration::ZERO => Err(OptionError::new(option, "must be more than 0")),
        time => Ok(time),
    }
}
