//! Inner loops of the checkers: a hash for tables that need no protection against crafted collisions, and vector clocks.

use std::{collections::HashMap, hash::BuildHasherDefault};

/// Raises each element of `clock` to that of `other`. Not inlined, because only this crate is compiled with vector instructions.
#[inline(never)]
pub fn merge_clock(clock: &mut [u32], other: &[u32]) {
    for (own, other) in clock.iter_mut().zip(other) {
        *own = (*own).max(*other);
    }
}

/// Where `wanted` first occurs. It is for a word whose first byte is rare, and needs no preparation as `str::find` does.
pub(crate) fn find_word(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    let first = wanted.first()?;
    let mut windows = bytes.windows(wanted.len());
    windows.position(|window| window[0] == *first && window == wanted)
}

/// A multiplicative hash, incremental over 64-bit words. Equality is always compared exactly.
#[derive(Clone, Copy, Default)]
pub struct FastHasher(u64);

impl std::hash::Hasher for FastHasher {
    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 29)
    }
    fn write(&mut self, bytes: &[u8]) {
        let with_length = |word: u64, length: usize| word ^ ((length as u64) << 56);
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.write_u64(with_length(u64::from_le_bytes(*word), word.len()));
        }
        if !rest.is_empty() {
            // Copying so few bytes would cost more than shifting them in.
            let last_first = rest.iter().rev();
            let word = last_first.fold(0, |word: u64, byte| (word << 8) | u64::from(*byte));
            self.write_u64(with_length(word, rest.len()));
        }
    }
    fn write_u8(&mut self, word: u8) {
        self.write_u64(u64::from(word));
    }
    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }
    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
}

/// Hash maps on hot paths.
pub type FastMap<K, V> = HashMap<K, V, BuildHasherDefault<FastHasher>>;
