//! Untyped traversal of a YAML text, to validate it and to find the position of a value.
//!
//! `serde_yaml` reports the position of a value only in errors. So [`find`] walks to the value and fails
//! there.

use std::{cell::Cell, collections::HashSet, fmt};

use harness_core::text::Position;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, IgnoredAny, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

use super::YamlStep;

/// Limit on values after alias expansion. A longer text may have as many as it could have without aliases.
const VALUES_MAX: usize = 1_000_000;
/// Limit on the text of all keys and values after alias expansion. A longer text may double.
const TEXT_MAX_BYTES: usize = 16 << 20;

/// Checks what holds for every YAML file here: one document, valid syntax, no key twice in one mapping.
pub fn check(text: &str) -> Result<(), serde_yaml::Error> {
    let is_numeric = |letter: char| letter.is_ascii_hexdigit() || "xo.+-".contains(letter);
    let numbers = text.split(|letter| !is_numeric(letter)).map(str::len);
    let left = Allowance {
        values: Cell::new(VALUES_MAX.max(text.len() / 2)),
        text_bytes: Cell::new(TEXT_MAX_BYTES.max(2 * text.len())),
        number_bytes: numbers.max().filter(|_| text.contains('*')).unwrap_or(0),
    };
    AnyYamlValue { left: &left }.deserialize(serde_yaml::Deserializer::from_str(text))
}

/// What aliases may still expand to.
struct Allowance {
    values: Cell<usize>,
    text_bytes: Cell<usize>,
    /// The most that a number can take. A visitor does not see its text, but a field of type string would.
    number_bytes: usize,
}

fn spend<E: serde::de::Error>(left: &Cell<usize>, amount: usize) -> Result<(), E> {
    let rest = left.get().checked_sub(amount).ok_or_else(|| {
        E::custom(format_args!(
            "aliases (`*name`) repeat more than {VALUES_MAX} values or {} MiB of text; use fewer",
            TEXT_MAX_BYTES >> 20
        ))
    })?;
    left.set(rest);
    Ok(())
}

/// Any value.
#[derive(Clone, Copy)]
struct AnyYamlValue<'a> {
    left: &'a Allowance,
}

impl<'de> DeserializeSeed<'de> for AnyYamlValue<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        spend::<D::Error>(&self.left.values, 1)?;
        from.deserialize_any(self)
    }
}

macro_rules! accept_numbers {
    ($($visit:ident: $kind:ty),*) => { $(fn $visit<E: serde::de::Error>(self, _: $kind) -> Result<(), E> {
        spend(&self.left.text_bytes, self.left.number_bytes)
    })* };
}

impl<'de> Visitor<'de> for AnyYamlValue<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    accept_numbers!(visit_i64: i64, visit_i128: i128, visit_u64: u64, visit_u128: u128, visit_f64: f64);

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        spend(&self.left.text_bytes, text.len())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let mut seen = HashSet::new();
        let mut new_key = |key: &str| {
            spend::<A::Error>(&self.left.text_bytes, key.len())
                .map_err(|error| error.to_string())?;
            if seen.insert(key.to_owned()) {
                return Ok(());
            }
            Err(format!("`{key}` appears a second time; keep one"))
        };
        while entries.next_key_seed(KeyVisitor(&mut new_key))?.is_some() {
            entries.next_value_seed(self)?;
        }
        Ok(())
    }

    /// A value with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let (tag, value) = tagged.variant::<String>()?;
        spend::<A::Error>(&self.left.text_bytes, tag.len())?;
        value.newtype_variant_seed(self)
    }
}

/// Passes a key to a function, whose error gets the key's position.
struct KeyVisitor<'a, T>(&'a mut dyn FnMut(&str) -> Result<T, String>);

impl<'de, T> DeserializeSeed<'de> for KeyVisitor<'_, T> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        from.deserialize_str(self)
    }
}

impl<T> Visitor<'_> for KeyVisitor<'_, T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name before the colon")
    }

    fn visit_str<E: serde::de::Error>(self, key: &str) -> Result<T, E> {
        (self.0)(key).map_err(E::custom)
    }
}

/// The position of the key or list item at this path.
pub fn find(text: &str, path: &[YamlStep<'_>]) -> Option<Position> {
    let found = Cell::new(false);
    let seek = Seek {
        path,
        found: &found,
    };
    let error = seek
        .deserialize(serde_yaml::Deserializer::from_str(text))
        .err()?;
    let at = error.location().filter(|_| found.get())?;
    Some(Position {
        line: at.line(),
        column: at.column(),
    })
}

/// Walks to a value and fails there.
#[derive(Clone, Copy)]
struct Seek<'a> {
    path: &'a [YamlStep<'a>],
    found: &'a Cell<bool>,
}

impl<'de> DeserializeSeed<'de> for Seek<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        if self.path.is_empty() {
            self.found.set(true);
            return from.deserialize_any(FailHere);
        }
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seek<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the way to a value")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if let Some((YamlStep::Item(index), rest)) = self.path.split_first() {
            for _ in 0..*index {
                items.next_element::<IgnoredAny>()?;
            }
            items.next_element_seed(Self { path: rest, ..self })?;
        }
        Err(A::Error::custom("it is not there"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        if let Some((YamlStep::Field(name), rest)) = self.path.split_first() {
            let mut is_wanted = |key: &str| {
                if key == *name && rest.is_empty() {
                    self.found.set(true);
                    return Err("here".to_owned());
                }
                Ok(key == *name)
            };
            while let Some(this) = entries.next_key_seed(KeyVisitor(&mut is_wanted))? {
                if this {
                    entries.next_value_seed(Self { path: rest, ..self })?;
                } else {
                    entries.next_value::<IgnoredAny>()?;
                }
            }
        }
        Err(A::Error::custom("it is not there"))
    }
}

/// Rejects every value, so that the error has the value's position.
struct FailHere;

impl Visitor<'_> for FailHere {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nothing")
    }
}
