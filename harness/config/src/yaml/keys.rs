//! The positions of all keys of a YAML text, from one pass over it.
//!
//! The parser lends a key as a slice of the text, whose address gives its offset. A key with escapes is not
//! lent and has no position here.

use std::{collections::BTreeMap, fmt};

use harness_core::text::Position;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, IgnoredAny, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};

use super::YamlStep;

#[derive(Debug, Default)]
pub struct KeyIndex {
    root: KeyTree,
    /// Offsets in bytes.
    line_starts: Vec<usize>,
}

/// The keys in one value.
#[derive(Debug, Default)]
struct KeyTree {
    /// Each with the offset of its key.
    fields: BTreeMap<String, (usize, KeyTree)>,
    items: Vec<KeyTree>,
}

impl KeyIndex {
    pub fn new(text: &str) -> Self {
        let root = TreeOf(text).deserialize(serde_yaml::Deserializer::from_str(text));
        // The line ends of YAML 1.1, as the parser counts them.
        let ends = text.match_indices(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
        let ends = ends.filter(|(at, _)| !text[*at..].starts_with("\r\n"));
        let starts = ends.map(|(at, end)| at + end.len());
        Self {
            root: root.unwrap_or_default(),
            line_starts: std::iter::once(0).chain(starts).collect(),
        }
    }

    fn tree(&self, path: &[YamlStep<'_>]) -> Option<&KeyTree> {
        path.iter().try_fold(&self.root, |tree, step| match step {
            YamlStep::Field(name) => tree.fields.get(*name).map(|(_, inner)| inner),
            YamlStep::Item(index) => tree.items.get(*index),
        })
    }

    fn line_at(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset)
    }

    /// The position of the key with which the path ends.
    pub fn position(&self, text: &str, path: &[YamlStep<'_>]) -> Option<Position> {
        let (YamlStep::Field(name), parent) = path.split_last()? else {
            return None;
        };
        let (offset, _) = self.tree(parent)?.fields.get(*name)?;
        let line = self.line_at(*offset);
        let before = text.get(self.line_starts[line - 1]..*offset)?;
        let before = before.strip_suffix(['"', '\'']).unwrap_or(before);
        let column = before.chars().count() + 1;
        Some(Position { line, column })
    }

    /// The line of the first key of the mapping at this path.
    pub fn first_line(&self, path: &[YamlStep<'_>]) -> Option<usize> {
        let offsets = self.tree(path)?.fields.values().map(|(offset, _)| *offset);
        Some(self.line_at(offsets.min()?))
    }
}

/// Reads any value of this text.
#[derive(Clone, Copy)]
struct TreeOf<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for TreeOf<'de> {
    type Value = KeyTree;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<KeyTree, D::Error> {
        from.deserialize_any(self)
    }
}

macro_rules! without_keys {
    ($($visit:ident($($kind:ty)?)),*) => { $(fn $visit<E>(self $(, _: $kind)?) -> Result<KeyTree, E> {
        Ok(KeyTree::default())
    })* };
}

impl<'de> Visitor<'de> for TreeOf<'de> {
    type Value = KeyTree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    without_keys! {
        visit_bool(bool), visit_i64(i64), visit_i128(i128), visit_u64(u64), visit_u128(u128),
        visit_f64(f64), visit_str(&str), visit_unit(), visit_none()
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<KeyTree, A::Error> {
        let mut tree = KeyTree::default();
        while let Some(item) = items.next_element_seed(self)? {
            tree.items.push(item);
        }
        Ok(tree)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<KeyTree, A::Error> {
        let mut tree = KeyTree::default();
        while let Some(key) = entries.next_key_seed(LentKey)? {
            let inner = entries.next_value_seed(self)?;
            let offset =
                key.and_then(|key| key.as_ptr().addr().checked_sub(self.0.as_ptr().addr()));
            if let Some((key, offset)) = key.zip(offset) {
                tree.fields.insert(key.to_owned(), (offset, inner));
            }
        }
        Ok(tree)
    }

    /// A value with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<KeyTree, A::Error> {
        let (IgnoredAny, value) = tagged.variant()?;
        value.newtype_variant_seed(self)
    }
}

/// Reads a key, if it is a slice of the text.
struct LentKey;

impl<'de> DeserializeSeed<'de> for LentKey {
    type Value = Option<&'de str>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for LentKey {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_borrowed_str<E>(self, key: &'de str) -> Result<Self::Value, E> {
        Ok(Some(key))
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(None)
    }
}
