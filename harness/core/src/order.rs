//! Sorting that is compiled once.
//!
//! The standard library compiles its sort anew for each closure, and for each iterator that is collected into a
//! `BTreeMap`. These methods give the same results and share one copy, at the price of an indirect call for each
//! comparison. Use them, except on a path that a benchmark measures.

use std::cmp::Ordering;

/// Stable sorts, like `sort_by` and `sort_by_key`.
pub trait OrderBy<T> {
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|a, b| key(a).cmp(&key(b)));
    }
}

impl<T> OrderBy<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_positions(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

#[inline(never)]
fn sorted_positions(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..len).collect();
    positions.sort_by(|a, b| compare(*a, *b));
    positions
}

/// Brings the element at `sources[i]` to `i`, one cycle after the other.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut at = start;
        while sources[at] != start {
            swap(at, sources[at]);
            at = std::mem::replace(&mut sources[at], at);
        }
        sources[at] = at;
    }
}

pub trait InsertAll: Iterator + Sized {
    /// Like `collect`, but without the sort that it compiles for a `BTreeMap` or `BTreeSet`.
    fn insert_all<C: Default + Extend<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> InsertAll for I {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn results_equal_those_of_the_standard_library(pairs in prop::collection::vec((0..8u8, any::<u16>()), 0..60)) {
            let (mut ours, mut theirs) = (pairs.clone(), pairs.clone());
            ours.order_by_key(|pair| pair.0);
            theirs.sort_by_key(|pair| pair.0);
            prop_assert_eq!(ours, theirs);
            prop_assert_eq!(pairs.iter().copied().insert_all::<BTreeMap<_, _>>(), BTreeMap::from_iter(pairs));
        }
    }
}
