//! Independent keys, like Jepsen's `independent`. A few threads use each key for a short time, so a long
//! history can be checked cheaply key by key.
//!
//! Values are `[key, value]`. A key belongs to one thread group and is not reused after its generator is
//! done.

use serde_json::Value;

use super::{
    BoxGenerator, Context, Generator, Next, Op, ThreadSet, choose::Soonest, threads::split,
};
use crate::event::Event;

/// Maximum number of exhausted keys that a group skips before yielding.
pub const KEY_SKIP_LIMIT: usize = 64;

/// Threads that work on one key at a time.
struct KeyGroup {
    threads: ThreadSet,
    /// None when there are no keys any more.
    current: Option<(u64, BoxGenerator)>,
}

/// See [`per_key`].
pub struct PerKey<F> {
    threads_per_key: usize,
    key_count: Option<u64>,
    next_key: u64,
    make: F,
    /// Empty until the threads are known.
    groups: Vec<KeyGroup>,
}

/// Splits the threads into groups of `threads_per_key` (the last may be smaller), each with its own key.
/// `make` builds the generator for a key, numbered from 0; when it is done, the group takes the next unused
/// key. Done after `key_count` keys, if given. Emits nothing before the first [`Generator::advance`].
pub fn per_key<F>(threads_per_key: usize, key_count: Option<u64>, make: F) -> PerKey<F>
where
    F: Fn(u64) -> BoxGenerator + Send,
{
    PerKey {
        threads_per_key: threads_per_key.max(1),
        key_count,
        next_key: 0,
        make,
        groups: Vec::new(),
    }
}

impl<F> PerKey<F>
where
    F: Fn(u64) -> BoxGenerator + Send,
{
    /// Forms the groups.
    fn settle(&mut self, context: &Context<'_>) {
        if !self.groups.is_empty() {
            return;
        }
        let count = context.threads.len().div_ceil(self.threads_per_key);
        let sizes = std::iter::repeat_n(self.threads_per_key, count);
        for threads in split(context.threads, sizes).0 {
            let current = take_key(&mut self.next_key, self.key_count, &self.make);
            self.groups.push(KeyGroup { threads, current });
        }
    }
}

fn take_key(
    next_key: &mut u64,
    key_count: Option<u64>,
    make: &dyn Fn(u64) -> BoxGenerator,
) -> Option<(u64, BoxGenerator)> {
    let key = *next_key;
    if key_count.is_some_and(|count| key >= count) {
        return None;
    }
    *next_key += 1;
    Some((key, make(key)))
}

impl<F> Generator for PerKey<F>
where
    F: Fn(u64) -> BoxGenerator + Send,
{
    fn advance(&mut self, context: &Context<'_>) {
        self.settle(context);
        for group in &mut self.groups {
            for _ in 0..KEY_SKIP_LIMIT {
                let Some((_, child)) = &mut group.current else {
                    break;
                };
                let done = context.within(&group.threads, |context| {
                    child.advance(context);
                    child.peek(context) == Next::Done
                });
                if !done {
                    break;
                }
                group.current = take_key(&mut self.next_key, self.key_count, &self.make);
            }
        }
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        // Returned when progress needs another `advance`.
        let again = Next::Pending {
            until_ns: Some(context.time_ns),
        };
        if self.groups.is_empty() && !context.threads.is_empty() {
            return again;
        }
        let mut soonest = Soonest::new();
        let from = self
            .groups
            .iter()
            .position(|group| group.threads.contains(context.turn))
            .unwrap_or(0);
        for step in 0..self.groups.len() {
            let at = (from + step) % self.groups.len();
            let group = &self.groups[at];
            let Some((key, child)) = &group.current else {
                continue;
            };
            let next = match context.within(&group.threads, |context| child.peek(context)) {
                Next::Op(mut op) => {
                    op.value = Value::Array(vec![Value::from(*key), op.value]);
                    Next::Op(op)
                }
                Next::Done if self.key_count.is_none_or(|count| self.next_key < count) => {
                    again.clone()
                }
                other => other,
            };
            soonest.take(at, next);
            if soonest.is_due(context) {
                break;
            }
        }
        soonest.finish(context).1
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.settle(context);
        for group in &mut self.groups {
            if let Some((_, child)) = &mut group.current
                && group.threads.contains(op.thread)
            {
                context.within(&group.threads, |context| child.commit(context, op));
            }
        }
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        for group in &mut self.groups {
            if let Some((_, child)) = &mut group.current
                && group.threads.contains(thread)
            {
                context.within(&group.threads, |context| {
                    child.update(context, thread, event);
                });
            }
        }
    }
}
