//! A field of the file that takes one text, or a list of which one must match.

use std::fmt;

use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, SeqAccess, Visitor},
};

#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
#[schemars(inline)]
pub(super) struct Alternatives(#[schemars(with = "serde_json::Value")] Vec<String>);

/// The texts of a field, without the spaces around them.
pub(super) fn items(field: &Option<Alternatives>) -> impl Iterator<Item = &str> {
    let texts = field.iter().flat_map(|Alternatives(all)| all);
    texts.map(|text| text.trim())
}

/// Whether one of the field's texts matches. A field that is left out accepts everything.
pub(super) fn accepts(field: &Option<Alternatives>, matches: impl Fn(&str) -> bool) -> bool {
    field.is_none() || items(field).any(matches)
}

impl<'de> Deserialize<'de> for Alternatives {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(AlternativesVisitor)
    }
}

struct AlternativesVisitor;

impl<'de> Visitor<'de> for AlternativesVisitor {
    type Value = Alternatives;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name, or a list of names")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Alternatives, E> {
        Ok(Alternatives(vec![text.to_owned()]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Alternatives, A::Error> {
        let mut all = Vec::new();
        while let Some(text) = items.next_element()? {
            all.push(text);
        }
        if all.is_empty() {
            Err(de::Error::custom("is empty; list a name, or leave it out"))
        } else {
            Ok(Alternatives(all))
        }
    }
}
