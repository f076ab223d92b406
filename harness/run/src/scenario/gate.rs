//! Lets a scenario's steps pause, resume and end the load.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use harness_core::{
    event::{Event, EventType},
    generator::{BoxGenerator, Context, Generator, Next, Op},
};

/// How soon the interpreter notices a change of the switch.
const POLL_NS: u64 = 100_000_000;

#[derive(Default)]
pub struct LoadSwitch {
    paused: AtomicBool,
    ended: AtomicBool,
    in_flight: AtomicUsize,
}

impl LoadSwitch {
    pub fn set_paused(&self, paused: bool) {
        self.paused.store(paused, SeqCst);
    }

    pub fn end(&self) {
        self.ended.store(true, SeqCst);
    }

    pub fn is_idle(&self) -> bool {
        self.in_flight.load(SeqCst) == 0
    }
}

pub struct GatedLoad {
    pub inner: BoxGenerator,
    pub switch: Arc<LoadSwitch>,
}

impl Generator for GatedLoad {
    fn advance(&mut self, context: &Context<'_>) {
        self.inner.advance(context);
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        if self.switch.ended.load(SeqCst) {
            return Next::Done;
        }
        let poll_ns = context.time_ns + POLL_NS;
        let until_ns = match self.inner.peek(context) {
            _ if self.switch.paused.load(SeqCst) => poll_ns,
            Next::Op(op) if op.time_ns <= poll_ns => return Next::Op(op),
            Next::Pending {
                until_ns: Some(until_ns),
            } => until_ns.min(poll_ns),
            _ => poll_ns,
        };
        Next::Pending {
            until_ns: Some(until_ns),
        }
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.switch.in_flight.fetch_add(1, SeqCst);
        self.inner.commit(context, op);
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        if event.event_type != EventType::Invoke {
            self.switch.in_flight.fetch_sub(1, SeqCst);
        }
        self.inner.update(context, thread, event);
    }
}
