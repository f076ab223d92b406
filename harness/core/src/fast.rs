//! Inner loops of the checkers: a hash for tables that need no protection against crafted collisions, and vector clocks.

use std::{collections::HashMap, hash::BuildHasherDefault};

/// Raises each element of `clock` to that of `other`. Not inlined, because only this crate is compiled with vector instructions.
#[inline(never)]
pub fn merge_clock(clock: &mut [u32], other: &[u32]) {
    for (own, other) in clock.iter_mut().zip(other) {
        *own = (*own).max(*other);
    }
}

/// A multiplicative hash, incremental over 64-bit words. Equality is always compared exactly.
#[derive(Clone, Copy, Default)]
pub struct FastHasher(u64);

impl std::hash::Hasher for FastHasher {
    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 29)
    }
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word) ^ ((chunk.len() as u64) << 56));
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
