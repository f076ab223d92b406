//! Generators decide which operation to invoke next.
//!
//! The interpreter's event loop drives a generator under this contract:
//! - [`Generator::peek`] **has no side effects** and is deterministic, so a combinator may peek at several
//!   children and pick one;
//! - [`Generator::commit`] consumes the operation just peeked, in the same context. Outer combinators may
//!   have delayed it or rewritten its `f` and value, so a generator finds the responsible child by thread or
//!   by peeking again, never by value;
//! - [`Generator::advance`] passes the current time before each peek, and is idempotent for a given context;
//! - a generator has no clock or RNG of its own: time comes from the [`Context`], randomness from a labelled
//!   [`Stream`](crate::seed::Stream) indexed by the number of commits;
//! - an operation's thread is free and allowed, and its time is not before the context's;
//! - [`Next::Done`] is final;
//! - [`Generator::update`] receives every invocation and completion.
//!
//! Modules: [`leaf`] (sources of operations), [`amount`] (limits), [`time`] (timing), [`order`] (sequencing),
//! [`choose`] (selection), [`threads`] and [`keys`] (thread assignment), [`rewrite`] (map and filter),
//! [`simulate`] (running without a system). [`Combine`] has the combinators as methods:
//!
//! ```
//! use harness_core::{generator::{Combine, OpSpec, from_fn, phases}, seed::Seed};
//! use rand::Rng;
//! use std::time::Duration;
//!
//! let seed = Seed(7);
//! let writes = from_fn(seed.stream("workload/writes"), |rng, _n, _context| {
//!     OpSpec::new("write", rng.random_range(0..5_u64))
//! });
//! let load = writes.stagger(Duration::from_millis(1), seed.stream("workload/stagger")).time_limit(Duration::from_secs(60));
//! let all = phases([load.boxed(), OpSpec::new("read", ()).once().boxed()]);
//! # let _ = all;
//! ```
//!
//! Modelled on Jepsen's pure generators. Separating peek from commit avoids copying the tree per operation.

pub mod amount;
pub mod choose;
mod combine;
pub mod keys;
pub mod leaf;
pub mod order;
pub mod rewrite;
pub mod simulate;
pub mod threads;
pub mod time;

use std::sync::Arc;

use serde_json::Value;

use crate::event::Event;

pub use {
    choose::{any, mix},
    combine::Combine,
    keys::per_key,
    leaf::{OpSpec, from_fn, nothing, operations, repeat},
    order::{flip_flop, phases, sequence},
    threads::{each_thread, reserve},
    time::{cycle_times, sleep},
};

/// A set of threads: the interpreter's workers, by number from 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThreadSet {
    words: Vec<u64>,
}

impl ThreadSet {
    /// Threads 0 to `count` − 1.
    #[must_use]
    pub fn first(count: usize) -> Self {
        let mut set = Self::default();
        for thread in 0..count {
            set.insert(thread);
        }
        set
    }

    pub fn insert(&mut self, thread: usize) {
        let word = thread / 64;
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= 1 << (thread % 64);
    }

    pub fn remove(&mut self, thread: usize) {
        if let Some(word) = self.words.get_mut(thread / 64) {
            *word &= !(1 << (thread % 64));
        }
    }

    #[must_use]
    pub fn contains(&self, thread: usize) -> bool {
        self.words
            .get(thread / 64)
            .is_some_and(|word| word & (1 << (thread % 64)) != 0)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.words
            .iter()
            .map(|word| word.count_ones() as usize)
            .sum()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.words.iter().all(|word| *word == 0)
    }

    /// In ascending order.
    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        self.words.iter().enumerate().flat_map(|(at, word)| {
            let mut rest = *word;
            std::iter::from_fn(move || {
                (rest != 0).then(|| {
                    let bit = rest.trailing_zeros() as usize;
                    rest &= rest - 1;
                    at * 64 + bit
                })
            })
        })
    }

    /// Whether every thread of it is in the other.
    #[must_use]
    pub fn is_subset(&self, other: &Self) -> bool {
        self.words
            .iter()
            .enumerate()
            .all(|(at, word)| word & !other.words.get(at).copied().unwrap_or(0) == 0)
    }

    /// The threads that are in both.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let words = self.words.iter().zip(&other.words);
        Self {
            words: words.map(|(mine, theirs)| mine & theirs).collect(),
        }
    }

    /// The first thread in both sets, searching from `from` and wrapping around.
    #[must_use]
    pub fn first_common(&self, other: &Self, from: usize) -> Option<usize> {
        let words = self.words.len().min(other.words.len());
        let at = |word: usize, mask: u64| {
            let common = self.words[word] & other.words[word] & mask;
            (common != 0).then(|| word * 64 + common.trailing_zeros() as usize)
        };
        let start = from / 64;
        if start < words
            && let Some(found) = at(start, u64::MAX << (from % 64))
        {
            return Some(found);
        }
        (start + 1..words)
            .chain(0..words.min(start + 1))
            .find_map(|word| at(word, u64::MAX))
    }
}

/// The interpreter state visible to a generator.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// Nanoseconds since the run started.
    pub time_ns: u64,
    /// Threads without a pending operation.
    pub free: &'a ThreadSet,
    /// Threads that this generator may use; combinators narrow it.
    pub threads: &'a ThreadSet,
    /// Where the round-robin search for a free thread starts.
    pub turn: usize,
    /// The current process of each thread.
    pub processes: &'a [u64],
}

impl Context<'_> {
    /// A thread that is free and allowed.
    #[must_use]
    pub fn free_thread(&self) -> Option<usize> {
        self.free.first_common(self.threads, self.turn)
    }

    /// Whether every allowed thread is free.
    #[must_use]
    pub fn all_free(&self) -> bool {
        self.threads.is_subset(self.free)
    }

    /// Runs `call` with the allowed threads narrowed to `set`.
    pub fn within<R>(&self, set: &ThreadSet, call: impl FnOnce(&Context<'_>) -> R) -> R {
        if set.is_subset(self.threads) {
            return call(&Context {
                threads: set,
                ..*self
            });
        }
        let both = set.intersection(self.threads);
        call(&Context {
            threads: &both,
            ..*self
        })
    }
}

/// An operation to be invoked.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    /// Not before this time, nanoseconds since the run started.
    pub time_ns: u64,
    pub thread: usize,
    pub f: Arc<str>,
    /// Its arguments.
    pub value: Value,
}

/// The result of a peek.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// If the operation is not due yet, the interpreter waits for its time or an event, then peeks again.
    Op(Op),
    /// Peek again after the next event, or at `until_ns` at the latest.
    Pending {
        /// Nanoseconds since the run started; none if only an event can change the answer.
        until_ns: Option<u64>,
    },
    /// The generator is exhausted.
    Done,
}

/// A source of operations. The module documentation has the contract.
pub trait Generator: Send {
    /// Called right before [`Self::peek`] with the same context. `sleep` and `time_limit` record their start
    /// time here, and sequences move on. A combinator forwards it to the children that it would peek at.
    fn advance(&mut self, _context: &Context<'_>) {}

    /// Returns the next operation without consuming it.
    fn peek(&self, context: &Context<'_>) -> Next;

    /// Consumes the operation that [`Self::peek`] returned in this context.
    fn commit(&mut self, context: &Context<'_>, op: &Op);

    /// An operation was invoked or completed on a thread. Most generators do not care.
    fn update(&mut self, _context: &Context<'_>, _thread: usize, _event: &Event) {}
}

pub type BoxGenerator = Box<dyn Generator>;

impl Generator for BoxGenerator {
    fn peek(&self, context: &Context<'_>) -> Next {
        (**self).peek(context)
    }
    fn advance(&mut self, context: &Context<'_>) {
        (**self).advance(context);
    }
    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        (**self).commit(context, op);
    }
    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        (**self).update(context, thread, event);
    }
}
