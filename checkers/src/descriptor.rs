//! The one value that describes a checker. The registry, `--verify`, the selftest and the help are derived
//! from it.

pub(crate) mod names;
pub use names::operations_of_the_harness;

use harness_core::verdict::Checker;
use serde::{
    Deserializer,
    de::{self, DeserializeOwned, Visitor},
};
use serde_json::Value;

use crate::{selftest::family::Family, verify::Verifier};

/// A checker, or what is wrong with its options.
pub type MakeResult = Result<Box<dyn Checker>, String>;

pub struct CheckerInfo {
    /// As in `--checker` and in verdict files.
    pub name: &'static str,
    /// One-line description for the help.
    pub about: &'static str,
    pub aliases: fn() -> Vec<Alias>,
    /// The keys of `--options`.
    pub options: fn() -> Vec<&'static str>,
    /// The values of `--model`.
    pub models: fn() -> Vec<&'static str>,
    /// Takes `name` or that of an [`Alias::Variant`], and the options: an object or null.
    pub(crate) make: fn(&'static str, &Value) -> MakeResult,
    pub(crate) verifier: Verifier,
    /// Simulated histories with the bugs that it must find. Empty if the families of another checker cover
    /// it.
    pub(crate) planted: fn() -> Vec<Family>,
}

/// Another name that `--checker` accepts. No two checkers share a name or an alias.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alias {
    /// Stands for the checker's name.
    Synonym(&'static str),
    /// Stands for the checker's name with this model.
    Model(&'static str),
    /// Is passed to the checker, and its results carry this name.
    Variant(&'static str),
}

impl Alias {
    pub fn name(self) -> &'static str {
        let (Self::Synonym(name) | Self::Model(name) | Self::Variant(name)) = self;
        name
    }
}

impl CheckerInfo {
    /// A checker of another crate, without verifier or selftest. `make` takes the name and the options; set
    /// [`Self::options`] if it has any.
    pub const fn new(
        name: &'static str,
        about: &'static str,
        make: fn(&'static str, &Value) -> MakeResult,
    ) -> Self {
        Self {
            name,
            about,
            aliases: Vec::new,
            options: Vec::new,
            models: Vec::new,
            make,
            verifier: Verifier::None,
            planted: Vec::new,
        }
    }

    /// The names that its results can carry.
    pub(crate) fn result_names(&self) -> impl Iterator<Item = &'static str> {
        let aliases = (self.aliases)().into_iter();
        let variants = aliases.filter(|alias| matches!(alias, Alias::Variant(_)));
        std::iter::once(self.name).chain(variants.map(Alias::name))
    }
}

/// Null gives the defaults.
pub(crate) fn parse_options<T: DeserializeOwned + Default>(options: &Value) -> Result<T, String> {
    if options.is_null() {
        return Ok(T::default());
    }
    T::deserialize(options).map_err(|error| error.to_string())
}

pub(crate) fn unknown_model(model: &str, known: &[&str]) -> String {
    format!(
        "no model is called {model:?}; known are {}",
        known.join(", ")
    )
}

/// The fields of a struct of options, so that no second list of them has to be kept.
pub(crate) fn option_names<T: DeserializeOwned>() -> Vec<&'static str> {
    let mut names = Vec::new();
    drop(T::deserialize(FieldRecorder(&mut names)));
    names
}

/// A deserializer that records which fields a struct asks for, and then fails.
struct FieldRecorder<'a>(&'a mut Vec<&'static str>);

impl<'de> Deserializer<'de> for FieldRecorder<'_> {
    type Error = de::value::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0.extend(fields);
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("only field names are recorded"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
