//! Values packed into 64 bits: integers inline, other values as an index into an intern table.

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
};

use harness_core::{format::Cursor, lazy::LazyValue};
use serde_json::Value;

use super::graph::node;
use crate::reply::Types;

/// A value that can be compared quickly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ValueAtom(u64);

/// Integers in `-NUMBER_LIMIT..NUMBER_LIMIT` are stored inline.
const NUMBER_LIMIT: i64 = 1 << 61;
/// Words from here on are indices into the intern table.
const OTHERS: u64 = 1 << 62;

impl ValueAtom {
    pub const NULL: Self = Self(u64::MAX);

    /// A whole number, if it is not too large.
    pub fn number(number: i64) -> Option<Self> {
        let fits = (-NUMBER_LIMIT..NUMBER_LIMIT).contains(&number);
        fits.then(|| Self(number.wrapping_add(NUMBER_LIMIT) as u64))
    }

    /// The value as an integer, if it is in `0..limit`.
    pub fn small(self, limit: usize) -> Option<usize> {
        let number = self.0.wrapping_sub(NUMBER_LIMIT as u64);
        usize::try_from(number)
            .ok()
            .filter(|number| *number < limit)
    }

    /// The raw representation.
    pub fn word(self) -> u64 {
        self.0
    }

    /// Translates the atom to another intern table. `known` maps old table indices to new atoms.
    pub fn renamed(self, known: &[Self]) -> Self {
        match self.0.checked_sub(OTHERS).map(usize::try_from) {
            Some(Ok(index)) => known.get(index).copied().unwrap_or(self),
            _ => self,
        }
    }

    /// From [`ValueAtom::word`].
    pub fn of_word(word: u64) -> Self {
        Self(word)
    }
}

/// The intern table for values that are not stored inline.
#[derive(Default)]
pub(crate) struct Atoms {
    indices: HashMap<String, u32>,
    others: Vec<Value>,
}

impl Atoms {
    /// The atom of a value: equal values have equal ones.
    pub fn intern(&mut self, value: &Value) -> ValueAtom {
        if value.is_null() {
            return ValueAtom::NULL;
        }
        if let Some(atom) = value.as_i64().and_then(ValueAtom::number) {
            return atom;
        }
        let next = node(self.others.len());
        let index = *self.indices.entry(value.to_string()).or_insert(next);
        if index == next {
            self.others.push(value.clone());
        }
        ValueAtom(OTHERS + u64::from(index))
    }

    /// Parses and interns the value at the cursor.
    pub fn read(&mut self, cursor: &mut Cursor<'_>) -> Option<ValueAtom> {
        let first = cursor.peek()?;
        if first.is_ascii_digit() || first == b'-' {
            let mut tried = cursor.clone();
            if let Some(atom) = tried.integer().and_then(ValueAtom::number) {
                *cursor = tried;
                return Some(atom);
            }
        }
        Some(self.intern(&cursor.value()?))
    }

    pub fn lazy(&mut self, value: &LazyValue) -> ValueAtom {
        let scanned = value.scan(|cursor| self.read(cursor));
        scanned.unwrap_or_else(|| self.intern(&value.read()))
    }

    /// Replaces the contents of `into` with the list's atoms. `None` if the value is not a list.
    pub fn read_list(&mut self, list: &LazyValue, into: &mut Vec<ValueAtom>) -> Option<()> {
        into.clear();
        let scanned = list.scan(|cursor| {
            cursor.eat(b'[')?;
            while cursor.next_item(into.is_empty(), b']')? {
                into.push(self.read(cursor)?);
            }
            Some(())
        });
        if scanned.is_none() {
            into.clear();
            let list = list.read();
            into.extend(list.as_array()?.iter().map(|item| self.intern(item)));
        }
        Some(())
    }

    pub fn type_of(&self, atom: ValueAtom) -> Types {
        let Some(index) = atom.0.checked_sub(OTHERS) else {
            return Types::INTEGER;
        };
        let other = usize::try_from(index)
            .ok()
            .and_then(|index| self.others.get(index));
        other.map_or(Types::NONE, Types::of)
    }

    /// The interned values, in table order.
    pub fn others(&self) -> impl Iterator<Item = &Value> {
        self.others.iter()
    }

    pub fn value(&self, atom: ValueAtom) -> Value {
        match atom {
            ValueAtom::NULL => Value::Null,
            ValueAtom(word) if word < OTHERS => {
                Value::from((word as i64).wrapping_sub(NUMBER_LIMIT))
            }
            ValueAtom(word) => {
                let index = usize::try_from(word - OTHERS).unwrap_or(usize::MAX);
                self.others.get(index).cloned().unwrap_or_default()
            }
        }
    }
}

/// Mixes a word so that its upper bits are evenly spread.
pub(crate) fn mixed(word: u64) -> u64 {
    let word = (word ^ (word >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (word ^ (word >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

/// A fast unkeyed hasher for words. Hostile input can degrade a lookup to a linear scan.
#[derive(Clone, Copy, Default)]
pub(crate) struct QuickHasher(u64);

impl Hasher for QuickHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = mixed(self.0.rotate_left(17) ^ word);
    }
}

pub(crate) type QuickMap<K, V> = HashMap<K, V, BuildHasherDefault<QuickHasher>>;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_round_trip_and_stay_distinct() {
        let values = [
            json!(null),
            json!(0),
            json!(-1),
            json!(i64::MIN),
            json!(i64::MAX),
            json!(u64::MAX),
            json!(NUMBER_LIMIT),
            json!(NUMBER_LIMIT - 1),
            json!(-NUMBER_LIMIT),
            json!(1.0),
            json!("1"),
            json!("null"),
            json!([1, 2]),
            json!(true),
        ];
        let mut atoms = Atoms::default();
        let made: Vec<ValueAtom> = values.iter().map(|value| atoms.intern(value)).collect();
        for (index, value) in values.iter().enumerate() {
            assert_eq!(atoms.value(made[index]), *value);
            assert_eq!(atoms.intern(value), made[index]);
            assert_eq!(made.iter().filter(|atom| **atom == made[index]).count(), 1);
        }
    }
}
