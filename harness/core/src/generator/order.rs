//! Sequencing combinators: consecutive, separated by barriers, or alternating.

use std::collections::VecDeque;

use super::{BoxGenerator, Context, Generator, Next, Op};
use crate::event::Event;

/// See [`sequence`].
pub struct Sequence {
    children: VecDeque<BoxGenerator>,
}

/// Runs each generator until it is done. Unlike [`phases`], does not wait for pending operations in between.
pub fn sequence(children: impl IntoIterator<Item = BoxGenerator>) -> Sequence {
    Sequence {
        children: children.into_iter().collect(),
    }
}

/// Like [`sequence`], but each generator starts only once all its threads are free.
pub fn phases(children: impl IntoIterator<Item = BoxGenerator>) -> Sequence {
    sequence(
        children
            .into_iter()
            .map(|child| Box::new(Synchronize::new(child)) as BoxGenerator),
    )
}

impl Sequence {
    /// Drops finished children. Keeps the last, whose result is the sequence's anyway.
    fn drop_done(&mut self, context: &Context<'_>) {
        while self.children.len() > 1
            && self
                .children
                .front()
                .is_some_and(|child| child.peek(context) == Next::Done)
        {
            self.children.pop_front();
        }
    }
}

impl Generator for Sequence {
    fn advance(&mut self, context: &Context<'_>) {
        loop {
            let Some(front) = self.children.front_mut() else {
                return;
            };
            front.advance(context);
            let left = self.children.len();
            self.drop_done(context);
            // A new front child still needs its `advance`.
            if self.children.len() == left {
                return;
            }
        }
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        self.children
            .iter()
            .map(|child| child.peek(context))
            .find(|next| *next != Next::Done)
            .unwrap_or(Next::Done)
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.drop_done(context);
        if let Some(front) = self.children.front_mut() {
            front.commit(context, op);
        }
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        if let Some(front) = self.children.front_mut() {
            front.update(context, thread, event);
        }
    }
}

/// See [`synchronize`](super::Combine::synchronize).
pub struct Synchronize<G> {
    inner: G,
    begun: bool,
}

impl<G> Synchronize<G> {
    pub(super) fn new(inner: G) -> Self {
        Self {
            inner,
            begun: false,
        }
    }
}

impl<G: Generator> Generator for Synchronize<G> {
    fn advance(&mut self, context: &Context<'_>) {
        self.begun |= context.all_free();
        if self.begun {
            self.inner.advance(context);
        }
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        if !self.begun && !context.all_free() {
            return Next::Pending { until_ns: None };
        }
        self.inner.peek(context)
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.begun = true;
        self.inner.commit(context, op);
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        if self.begun {
            self.inner.update(context, thread, event);
        }
    }
}

/// See [`flip_flop`].
pub struct FlipFlop {
    children: [BoxGenerator; 2],
    turn: usize,
}

/// Alternates between two generators. Done as soon as the next one in turn is done.
#[must_use]
pub fn flip_flop(first: BoxGenerator, second: BoxGenerator) -> FlipFlop {
    FlipFlop {
        children: [first, second],
        turn: 0,
    }
}

impl Generator for FlipFlop {
    fn advance(&mut self, context: &Context<'_>) {
        self.children[self.turn].advance(context);
    }

    fn peek(&self, context: &Context<'_>) -> Next {
        self.children[self.turn].peek(context)
    }

    fn commit(&mut self, context: &Context<'_>, op: &Op) {
        self.children[self.turn].commit(context, op);
        self.turn = 1 - self.turn;
    }

    fn update(&mut self, context: &Context<'_>, thread: usize, event: &Event) {
        for child in &mut self.children {
            child.update(context, thread, event);
        }
    }
}
