//! A whole key-value store as one object: [texts](super::text) by key.
//!
//! Keys are normally checked one by one. This model searches all keys together and exists only for
//! comparison.

use std::{
    collections::HashMap,
    hash::{BuildHasher, BuildHasherDefault, Hash, Hasher},
    sync::Arc,
};

use harness_core::fast::FastHasher;
use serde_json::Value;

use super::{
    spec::{ModelCall, ModelError, Placement, SequentialSpec},
    text::{Text, TextOp},
};
use crate::words;

/// A text with its hash, so that a state of many is hashed fast. Equality is compared exactly.
#[derive(Clone, Debug)]
pub struct HashedText {
    text: Arc<str>,
    hash: u64,
}

impl HashedText {
    fn new(text: Arc<str>) -> Self {
        let hash = BuildHasherDefault::<FastHasher>::default().hash_one(&*text);
        Self { text, hash }
    }
}

impl PartialEq for HashedText {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && (Arc::ptr_eq(&self.text, &other.text) || self.text == other.text)
    }
}

impl Eq for HashedText {}

impl Hash for HashedText {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

/// A key's index and the operation on it.
pub type StoreOp = (usize, TextOp);

#[derive(Clone, Debug)]
pub struct TextStore {
    one: Text,
    keys: HashMap<Value, usize>,
    /// Keys that the history will use.
    width: usize,
}

impl TextStore {
    /// A store of that many keys at most.
    pub fn new(initial: &Value, width: usize) -> Self {
        Self {
            one: Text::new(initial),
            keys: HashMap::new(),
            width,
        }
    }
}

impl SequentialSpec for TextStore {
    type State = Vec<HashedText>;
    type Op = StoreOp;

    const REMEMBER_STEPS: bool = true;

    fn initial(&self) -> Vec<HashedText> {
        vec![HashedText::new(self.one.initial()); self.width]
    }

    fn classify(&mut self, call: &ModelCall<'_>) -> Result<Placement<StoreOp>, ModelError> {
        let [key, argument] = call.argument.as_array().map_or(&[][..], Vec::as_slice) else {
            return Err(ModelError::shape(call.f, "[key, value]", call.argument));
        };
        let result = match call.result.as_array().map(Vec::as_slice) {
            Some([other, result]) if other == key => result,
            _ => call.result,
        };
        let next = self.keys.len();
        let key = *self.keys.entry(key.clone()).or_insert(next);
        self.width = self.width.max(self.keys.len());
        let placed = self.one.classify(&ModelCall {
            argument,
            result,
            ..*call
        })?;
        Ok(match placed {
            Placement::Required(op) => Placement::Required((key, op)),
            Placement::Optional(op) => Placement::Optional((key, op)),
            Placement::Nothing => Placement::Nothing,
        })
    }

    fn step(&self, state: &Vec<HashedText>, (key, op): &StoreOp) -> Option<Vec<HashedText>> {
        let before = state.get(*key)?;
        let after = self.one.step(&before.text, op)?;
        let mut state = state.clone();
        if !self.one.is_read(op) {
            state[*key] = HashedText::new(after);
        }
        Some(state)
    }

    fn is_read(&self, (_, op): &StoreOp) -> bool {
        self.one.is_read(op)
    }

    /// A put forgets what its key held, not what the others hold.
    fn is_blind(&self, _op: &StoreOp) -> bool {
        false
    }

    fn heap_bytes(&self, state: &Vec<HashedText>) -> usize {
        state.len() * size_of::<HashedText>()
    }

    fn show(&self, state: &Vec<HashedText>) -> String {
        let shown: Vec<String> = state.iter().map(|held| self.one.show(&held.text)).collect();
        words::cut(&shown.join(", "), words::VALUE_LIMIT_CHARS)
    }
}
