//! `--skip-operations`: leaves kinds of operations out of any workload's load.

use harness_core::{
    event::{Event, EventType, Process},
    generator::{BoxGenerator, Combine, Context, Generator, Next, Op, rewrite::FILTER_SKIP_LIMIT},
};

/// Unlike `filter`, this reports a skipped operation to the generator as failed: the generator of joins and
/// removes would otherwise wait for its completion forever.
struct Skipping {
    inner: BoxGenerator,
    kinds: Vec<String>,
}

pub(super) fn without(inner: BoxGenerator, kinds: &[String]) -> BoxGenerator {
    if kinds.is_empty() {
        return inner;
    }
    Skipping {
        inner,
        kinds: kinds.to_vec(),
    }
    .boxed()
}

impl Skipping {
    fn skips(&self, op: &Op) -> bool {
        self.kinds.iter().any(|kind| **kind == *op.f)
    }
}

impl Generator for Skipping {
    fn advance(&mut self, context: &Context<'_>) {
        self.inner.advance(context);
        for _ in 0..FILTER_SKIP_LIMIT {
            let op = match self.inner.peek(context) {
                Next::Op(op) if op.time_ns <= context.time_ns && self.skips(&op) => op,
                _ => return,
            };
            self.inner.commit(context, &op);
            let mut event = Event {
                index: 0,
                time_ns: context.time_ns,
                process: Process::Client(context.processes[op.thread]),
                node: None,
                event_type: EventType::Invoke,
                f: op.f,
                value: op.value,
                error: None,
            };
            self.inner.update(context, op.thread, &event);
            event.event_type = EventType::Fail;
            self.inner.update(context, op.thread, &event);
            self.inner.advance(context);
        }
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        match self.inner.peek(context) {
            Next::Op(op) if self.skips(&op) => Next::Pending {
                until_ns: Some(op.time_ns),
            },
            next => next,
        }
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.inner.commit(context, op);
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        self.inner.update(context, thread, event);
    }
}
