//! Groups lost elements by the time of their adds, and gives each group a witness.
//!
//! One failover loses a stretch of adds. Elements that were lost at another time have another cause, so the first few
//! lost elements cannot stand for all: a known defect that explains them would hide the others.

use harness_core::{order::OrderBy, verdict::Witness};

use super::{SetAnalysis, story::witness};
use crate::words;

/// A longer time between two lost adds separates two losses.
const PAUSE_NS: u64 = 3_000_000_000;
/// Leaves room for witnesses of the other kinds.
const LOSS_LIMIT: usize = 6;

/// `lost` has indexes of elements. A witness is about the first element of its loss, and names the last add too.
pub(super) fn witnesses(analysis: &SetAnalysis<'_>, lost: &[usize]) -> Vec<Witness> {
    let added_ns = |at: usize| analysis.elements[at].add.map_or(0, |add| add.invoked_ns);
    // An element that another member still has is another failure than one that vanished.
    let is_elsewhere = |at: usize| analysis.elements[at].is_in_a_last_read;
    let mut in_order = lost.to_vec();
    in_order.order_by_key(|at| (is_elsewhere(*at), added_ns(*at)));
    let mut losses = Vec::from_iter(in_order.chunk_by(|one, next| {
        is_elsewhere(*one) == is_elsewhere(*next) && added_ns(*next) - added_ns(*one) <= PAUSE_NS
    }));
    losses.order_by_key(|loss| added_ns(loss[0]));
    if losses.len() > LOSS_LIMIT {
        // The first and the last stay, as they bound the time of all. Of the rest, a small loss is the likeliest to have a
        // cause of its own.
        losses.rotate_right(1);
        losses[2..].order_by_key(|loss| loss.len());
        losses.truncate(LOSS_LIMIT);
        losses.order_by_key(|loss| added_ns(loss[0]));
    }
    let of_loss = |loss: &[usize]| {
        let mut witness = witness("lost", analysis, loss[0])?;
        if let [_, .., last] = loss
            && let Some(add) = analysis.elements[*last].add
        {
            witness.story += &format!(
                " It is the first of {} lost elements that were added until {}.",
                words::count(loss.len() as u64),
                words::seconds(add.invoked_ns)
            );
            // The read that lacks the element stays the last operation.
            let before_read = witness.operations.len() - 1;
            witness.operations.insert(before_read, add.index);
        }
        Some(witness)
    };
    losses.into_iter().filter_map(of_loss).collect()
}
