//! Which missing elements the indeterminate dequeues explain.
//!
//! ```text
//! dequeue ├─ info ─┤            dequeue ├─ info ─┤
//!                     enqueue 7 ├─ ok ─┤            dequeue ├─ empty ─┤
//!         too early                     fits
//! ```
//!
//! A dequeue fits an element if its client was still waiting when the enqueue began, and if it began before the
//! queue was last found empty. A request can take effect after its client gave up, so an earlier dequeue leaves a
//! loss unproven. But it is too unlikely an explanation for a valid verdict.

use harness_core::{
    history::{Operation, Outcome},
    order::OrderBy,
};

use crate::words;

/// The enqueues among `missing` that are left once each fitting dequeue explains one, and each fitting drain any number.
pub(super) fn unexcused<'a>(
    missing: &[&'a Operation],
    indeterminate: &[&Operation],
    last_empty: Option<&Operation>,
) -> Vec<&'a Operation> {
    let end = |operation: &Operation| operation.completed_index.unwrap_or(u64::MAX);
    let emptied = last_empty.map_or(u64::MAX, end);
    let mut takers = indeterminate.to_vec();
    // A drain that succeeded without a list is itself the operation that found the queue empty.
    takers.retain(|taker| taker.index < emptied || taker.outcome == Outcome::Ok);
    takers.order_by_key(|taker| end(taker));
    let mut enqueues = missing.to_vec();
    enqueues.order_by_key(|enqueue| enqueue.index);
    // Giving each element the fitting dequeue that ends first leaves the most for the later elements.
    let mut takers = takers.into_iter().peekable();
    enqueues.retain(|enqueue| {
        while takers.next_if(|taker| end(taker) < enqueue.index).is_some() {}
        let is_excused = takers.peek().is_some();
        takers.next_if(|taker| &*taker.f != "drain");
        !is_excused
    });
    enqueues
}

/// Why the verdict is unknown, if `count` elements are left and `first` enqueued the earliest of them.
pub(super) fn doubt(first: &Operation, count: usize, elements: &str) -> String {
    format!(
        "{} of {elements} did not come out, such as {} (operation {}): lost, unless an indeterminate dequeue took effect after its client gave up, or after the queue was found empty",
        words::count(count),
        words::show(&first.input.read()),
        first.index
    )
}
