//! `harness.yaml`: reading it, merging it below flags and variables, and naming the origin of a bad value.
//!
//! Values may be `60` as well as `60s`, and a YAML list where flags take commas. Custom visitors are used
//! instead of untagged enums, so that errors keep the position of the value.

use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

use harness_config::{
    options::{OptionOrigin, OptionSpec, Type, Values, variable},
    yaml::{Document, YamlError},
};
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;

use super::declared;
use crate::failure::Failure;

/// The configuration file that is read if no other is named.
pub const CONFIG_FILE: &str = "harness.yaml";
/// The `--config` that keeps [`CONFIG_FILE`] from being read.
pub const NO_FILE: &str = "none";

/// The configuration file of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigFile {
    #[default]
    None,
    /// [`CONFIG_FILE`], if it exists.
    IfThere,
    Named(PathBuf),
}

impl ConfigFile {
    pub(crate) fn read(&self) -> Result<Option<Document>, YamlError> {
        match self {
            Self::None => Ok(None),
            Self::IfThere => Document::read_if_there(Path::new(CONFIG_FILE)),
            Self::Named(path) => Document::read(path).map(Some),
        }
    }
}

/// Adds the file's values where flags and variables gave none.
pub fn merge(values: &mut Values, file: &Document) -> Result<(), YamlError> {
    let ConfigEntries(entries) = file.parse()?;
    for (name, value) in entries {
        let at = file
            .position(&[name.into()])
            .unwrap_or(harness_core::text::Position { line: 1, column: 1 });
        values.add(name, value, OptionOrigin::File(file.file().to_owned(), at));
    }
    Ok(())
}

/// The file and the variables that applied: `harness.yaml (workload, time-limit), HARNESS_NODES`.
pub fn applied(values: &Values) -> Option<String> {
    let mut keys = Vec::new();
    let mut parts = Vec::new();
    for (name, origin) in values.origins() {
        match origin {
            OptionOrigin::File(file, at) => keys.push((file, at.line, name)),
            OptionOrigin::Variable => parts.push(variable(name)),
            OptionOrigin::Flag | OptionOrigin::Implied(_) => {}
        }
    }
    keys.sort_unstable();
    for keys in keys.chunk_by(|a, b| a.0 == b.0) {
        let file = keys[0].0;
        let names: Vec<&str> = keys.iter().map(|(_, _, name)| *name).collect();
        parts.insert(0, format!("{} ({})", file.display(), names.join(", ")));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Prefixes a message that starts with an option's name with the variable or file position that set it.
pub fn with_origin(values: &Values, mut failure: Failure) -> Failure {
    let name = failure.option().map_or("", |(option, _)| option);
    let origin = match values.origin(name) {
        Some(OptionOrigin::File(file, at)) => {
            format!("{}:{}:{}", file.display(), at.line, at.column)
        }
        Some(OptionOrigin::Variable) => variable(name),
        _ => return failure,
    };
    failure.message = format!("{origin}: {}", failure.message);
    failure
}

/// The keys of the file that have a value.
pub(super) struct ConfigEntries(pub Vec<(&'static str, Value)>);

impl<'de> Deserialize<'de> for ConfigEntries {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for ConfigEntries {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(option) = map.next_key_seed(OptionKey)? {
            let value = map.next_value_seed(TypedOptionValue(option.value))?;
            self.0.extend(value.map(|value| (option.name, value)));
        }
        Ok(self)
    }
}

/// Reads the name of a declared option.
struct OptionKey;

impl<'de> DeserializeSeed<'de> for OptionKey {
    type Value = &'static OptionSpec;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_identifier(self)
    }
}

impl Visitor<'_> for OptionKey {
    type Value = &'static OptionSpec;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of an option")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        declared::all()
            .find(|option| option.name == name)
            .ok_or_else(|| {
                let names: BTreeSet<_> = declared::all().map(|option| option.name).collect();
                // serde takes static names only.
                E::unknown_field(name, Vec::from_iter(names).leak())
            })
    }
}

/// Reads a value of that type; none for an empty one.
struct TypedOptionValue(Type);

impl<'de> DeserializeSeed<'de> for TypedOptionValue {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        Ok(match self.0 {
            Type::Text(_) => from.deserialize_any(ScalarAsText)?.map(Value::from),
            Type::List | Type::Paths(_) => from.deserialize_any(CommaListVisitor)?.map(Value::from),
            Type::Count(_) => Option::<usize>::deserialize(from)?.map(Value::from),
            Type::Number(_) => Option::<f64>::deserialize(from)?.map(Value::from),
            Type::Switch => Option::<bool>::deserialize(from)?.map(Value::from),
            Type::Path(_) | Type::File => Option::<String>::deserialize(from)?.map(Value::from),
        })
    }
}

/// Reads text or a number as text.
struct ScalarAsText;

impl Visitor<'_> for ScalarAsText {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text or a number")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<String>, E> {
        Ok(Some(text.to_owned()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_unit<E: Error>(self) -> Result<Option<String>, E> {
        Ok(None)
    }
}

/// Reads a comma list or a sequence as a comma list; an empty sequence is `none`.
struct CommaListVisitor;

impl<'de> Visitor<'de> for CommaListVisitor {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list such as partition,kill:leader")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<String>, E> {
        Ok(Some(text.to_owned()))
    }

    fn visit_unit<E: Error>(self) -> Result<Option<String>, E> {
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Option<String>, A::Error> {
        let mut words = Vec::new();
        while let Some(CommaListItem(word)) = items.next_element()? {
            words.push(word);
        }
        Ok(Some(if words.is_empty() {
            "none".to_owned()
        } else {
            words.join(",")
        }))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Option<String>, A::Error> {
        Err(no_space(fields))
    }
}

/// An item of a list.
struct CommaListItem(String);

impl<'de> serde::Deserialize<'de> for CommaListItem {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Item;
        impl<'de> Visitor<'de> for Item {
            type Value = CommaListItem;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a word such as kill:leader")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<CommaListItem, E> {
                Ok(CommaListItem(text.to_owned()))
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<CommaListItem, A::Error> {
                Err(no_space(fields))
            }
        }
        from.deserialize_any(Item)
    }
}

/// `kill: leader` is a mapping in YAML, and was meant as `kill:leader`.
fn no_space<'de, A: MapAccess<'de>>(mut fields: A) -> A::Error {
    match fields.next_entry::<String, String>() {
        Ok(Some((name, value))) => A::Error::custom(format_args!(
            "write {name}:{value}, without a space after the colon"
        )),
        Ok(None) => A::Error::custom("{} is empty; write none"),
        Err(error) => error,
    }
}
