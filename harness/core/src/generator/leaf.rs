//! Leaf generators: a random function, a list, or one repeated operation.
//!
//! The n-th operation of [`from_fn`] depends only on the stream, n and the context, so a seed reproduces it
//! regardless of other draws.

use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::{Context, Generator, Next, Op};
use crate::seed::Stream;

/// An operation without time and thread.
#[derive(Clone, Debug, PartialEq)]
pub struct OpSpec {
    pub f: Arc<str>,
    /// Its arguments.
    pub value: Value,
}

impl OpSpec {
    /// An operation of that kind with these arguments; `()` is `null`. A value that JSON cannot hold becomes
    /// `null`.
    pub fn new(f: impl Into<Arc<str>>, value: impl serde::Serialize) -> Self {
        Self {
            f: f.into(),
            value: serde_json::to_value(value).unwrap_or(Value::Null),
        }
    }

    /// Schedules the operation now on a free thread; pending if there is none.
    #[must_use]
    pub fn now(self, context: &Context<'_>) -> Next {
        match context.free_thread() {
            None => Next::Pending { until_ns: None },
            Some(thread) => Next::Op(Op {
                time_ns: context.time_ns,
                thread,
                f: self.f,
                value: self.value,
            }),
        }
    }

    /// This operation, once.
    #[must_use]
    pub fn once(self) -> Operations {
        operations([self])
    }
}

/// See [`from_fn`].
pub struct FromFn<F> {
    stream: Stream,
    count: u64,
    make: F,
}

/// An endless generator. `make` receives the RNG of the n-th draw, n (from 0) and the context.
///
/// `make` must be pure: it runs on every peek, including those that are never committed.
pub fn from_fn<F>(stream: Stream, make: F) -> FromFn<F>
where
    F: Fn(&mut ChaCha8Rng, u64, &Context<'_>) -> OpSpec + Send,
{
    FromFn {
        stream,
        count: 0,
        make,
    }
}

impl<F> Generator for FromFn<F>
where
    F: Fn(&mut ChaCha8Rng, u64, &Context<'_>) -> OpSpec + Send,
{
    fn peek(&self, context: &Context<'_>) -> Next {
        // Checking for a free thread is cheaper than building the operation.
        if context.free_thread().is_none() {
            return Next::Pending { until_ns: None };
        }
        (self.make)(&mut self.stream.draw(self.count), self.count, context).now(context)
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        self.count += 1;
    }
}

/// See [`operations`].
pub struct Operations {
    specs: Vec<OpSpec>,
    at: usize,
}

/// These operations in this order, each once.
pub fn operations(specs: impl IntoIterator<Item = OpSpec>) -> Operations {
    Operations {
        specs: specs.into_iter().collect(),
        at: 0,
    }
}

/// No operation at all.
#[must_use]
pub fn nothing() -> Operations {
    operations([])
}

impl Generator for Operations {
    fn peek(&self, context: &Context<'_>) -> Next {
        match self.specs.get(self.at) {
            None => Next::Done,
            Some(spec) => spec.clone().now(context),
        }
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {
        self.at += 1;
    }
}

/// See [`repeat`].
pub struct Repeat {
    spec: OpSpec,
}

/// Repeats one operation forever.
#[must_use]
pub fn repeat(spec: OpSpec) -> Repeat {
    Repeat { spec }
}

impl Generator for Repeat {
    fn peek(&self, context: &Context<'_>) -> Next {
        self.spec.clone().now(context)
    }

    fn commit(&mut self, _context: &Context<'_>, _op: &Op) {}
}
