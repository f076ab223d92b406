//! Maps the fields of a struct to the keys of a JSON object that other structs share, by the laws of [`super`].
//!
//! serde's derive would not do: one malformed value fails the whole struct, and writing drops the unknown keys.

use std::fmt;

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

/// serde quotes the bad value, which can be of any length.
const PROBLEM_CHARS: usize = 200;

/// A key of the record whose value does not have the type of its field.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MalformedKey {
    /// `None` if the record itself is not an object.
    pub key: Option<&'static str>,
    pub problem: String,
}

impl MalformedKey {
    pub(super) fn of_whole_record() -> Self {
        Self {
            key: None,
            problem: "expected an object".to_owned(),
        }
    }
}

impl fmt::Display for MalformedKey {
    /// Names the place in `meta.json`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("workload_options")?;
        if let Some(key) = self.key {
            write!(f, ".{key}")?;
        }
        write!(f, " ({})", self.problem)
    }
}

/// A struct each of whose fields is stored under one key. `stored_struct!` implements it.
pub(super) trait Entries: Default {
    fn read_from(object: &Value) -> Self;

    fn malformed_in(object: &Value) -> Vec<MalformedKey>;

    /// The key and the value of every field, always in the same order.
    fn entries(&self) -> Vec<(&'static str, Value)>;

    /// Reads the struct, lets `change` alter it, and writes the fields that differ afterwards.
    fn update_in(object: &mut Value, change: impl FnOnce(&mut Self)) {
        let mut fields = Self::read_from(object);
        let before = fields.entries();
        change(&mut fields);
        write_changes(
            object,
            &before,
            fields.entries(),
            &Self::default().entries(),
        );
    }
}

fn write_changes(
    object: &mut Value,
    before: &[(&str, Value)],
    after: Vec<(&str, Value)>,
    defaults: &[(&str, Value)],
) {
    for (position, (key, value)) in after.into_iter().enumerate() {
        if value == before[position].1 {
            continue;
        }
        if value == defaults[position].1 {
            remove(object, key);
        } else {
            insert(object, key, value);
        }
    }
}

/// The value under `key`, or the default if it is absent or malformed.
pub(super) fn read<'a, T: Deserialize<'a> + Default>(object: &'a Value, key: &str) -> T {
    match &object[key] {
        Value::Null => T::default(),
        value => T::deserialize(value).unwrap_or_default(),
    }
}

pub(super) fn malformed<T: DeserializeOwned>(
    object: &Value,
    key: &'static str,
) -> Option<MalformedKey> {
    let value = &object[key];
    if value.is_null() {
        return None;
    }
    let error = T::deserialize(value).err()?;
    Some(MalformedKey {
        key: Some(key),
        problem: error.to_string().chars().take(PROBLEM_CHARS).collect(),
    })
}

pub(super) fn to_json(field: &impl Serialize) -> Value {
    serde_json::json!(field)
}

pub(super) fn insert(object: &mut Value, key: &str, value: Value) {
    if !object.is_object() {
        *object = Value::Object(Map::new());
    }
    object[key] = value;
}

pub(super) fn remove(object: &mut Value, key: &str) {
    if let Some(object) = object.as_object_mut() {
        object.remove(key);
    }
}

/// Declares a struct whose fields are written `pub name: Type = "key",`, and implements [`Entries`] for it.
macro_rules! stored_struct {
    (
        $(#[$about:meta])*
        pub struct $name:ident {
            $($(#[$field_about:meta])* pub $field:ident: $type:ty = $key:expr,)*
        }
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, PartialEq)]
        #[non_exhaustive]
        pub struct $name {
            $($(#[$field_about])* pub $field: $type,)*
        }

        impl entries::Entries for $name {
            fn read_from(object: &serde_json::Value) -> Self {
                Self { $($field: entries::read(object, $key),)* }
            }

            fn malformed_in(object: &serde_json::Value) -> Vec<entries::MalformedKey> {
                let each = [$(entries::malformed::<$type>(object, $key),)*];
                each.into_iter().flatten().collect()
            }

            fn entries(&self) -> Vec<(&'static str, serde_json::Value)> {
                vec![$(($key, entries::to_json(&self.$field)),)*]
            }
        }
    };
}

/// Gives a `stored_struct!` the public methods of a part of the record.
macro_rules! part_of_record {
    ($name:ident) => {
        impl $name {
            /// Reads this part of a run's record.
            pub fn of(meta: &crate::meta::Meta) -> Self {
                entries::Entries::read_from(&meta.workload_options)
            }

            /// The keys of this part that [`Self::of`] had to ignore.
            pub fn malformed(meta: &crate::meta::Meta) -> Vec<entries::MalformedKey> {
                <Self as entries::Entries>::malformed_in(&meta.workload_options)
            }

            /// Changes this part of a run's record. Everything that `change` leaves alone stays as it is stored.
            pub fn update(meta: &mut crate::meta::Meta, change: impl FnOnce(&mut Self)) {
                <Self as entries::Entries>::update_in(&mut meta.workload_options, change);
            }

            /// A record with only the fields that `fill` sets, in the form that `Workload::options` returns.
            pub fn options_with(fill: impl FnOnce(&mut Self)) -> serde_json::Value {
                let mut options = serde_json::Value::Object(serde_json::Map::new());
                <Self as entries::Entries>::update_in(&mut options, fill);
                options
            }
        }
    };
}

pub(super) use {part_of_record, stored_struct};
