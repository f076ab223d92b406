//! One lane per member: its presence in each source over time, its role, joins, removes and witnesses.
//!
//! [`harness_core::membership::stripes`] computes the presence; this module reduces it to a drawable size.

use harness_core::{membership::stripes, view::Source};

use super::{roster::Id, standing::ChangeView};
use crate::text;

pub use stripes::{CombinedRole, Presence, ValueInterval};

/// Rows of brackets in a lane; later ones share the last.
pub const LEVEL_LIMIT: usize = 3;
/// Maximum number of intervals per stripe. More are merged into windows that show their worst value.
pub const STRETCH_LIMIT: usize = 2_000;
/// Limit for an interval's detail text.
const WORDS_CHARS: usize = 200;

/// One source in a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneStripe {
    pub source: Source,
    /// From the first reading to the last.
    pub stretches: Vec<ValueInterval<Presence>>,
    /// Whether intervals were merged.
    pub merged: bool,
}

impl LaneStripe {
    pub(super) fn new(stripe: stripes::Stripe) -> Self {
        let (stretches, merged) = shortened(stripe.intervals);
        Self {
            source: stripe.source,
            stretches,
            merged,
        }
    }
}

/// Limits the number of intervals and clips their texts. Also returns whether any were merged.
pub(super) fn shortened<T: PartialOrd>(
    mut stretches: Vec<ValueInterval<T>>,
) -> (Vec<ValueInterval<T>>, bool) {
    let merged = coarsen(&mut stretches, STRETCH_LIMIT);
    for stretch in &mut stretches {
        stretch.detail = stretch
            .detail
            .take()
            .map(|words| text::clip(&words, WORDS_CHARS));
    }
    (stretches, merged)
}

/// Merges intervals into at most `limit` windows, each with its worst value. Returns whether it merged any.
fn coarsen<T: PartialOrd>(stretches: &mut Vec<ValueInterval<T>>, limit: usize) -> bool {
    let (Some(first), Some(last)) = (stretches.first(), stretches.last()) else {
        return false;
    };
    if stretches.len() <= limit {
        return false;
    }
    let window_ns = (last.to_ns - first.from_ns) / limit as u64 + 1;
    let mut merged: Vec<ValueInterval<T>> = Vec::with_capacity(limit + 1);
    for stretch in stretches.drain(..) {
        match merged.last_mut() {
            Some(open) if stretch.from_ns - open.from_ns < window_ns => {
                open.to_ns = stretch.to_ns;
                if stretch.value > open.value {
                    (open.value, open.detail) = (stretch.value, stretch.detail);
                }
            }
            _ => merged.push(stretch),
        }
    }
    *stretches = merged;
    true
}

#[derive(Clone, Debug)]
pub struct MemberLane {
    pub anchor: String,
    pub member: Id,
    pub name: String,
    pub stripes: Vec<LaneStripe>,
    /// Its roles; stretches without one are left out.
    pub roles: Vec<ValueInterval<CombinedRole>>,
    /// Intervals in which the node was found stopped.
    pub stopped: Vec<(u64, u64)>,
    /// Its joins and removes, each with its row.
    pub changes: Vec<(usize, ChangeView)>,
    /// Indices in `Faults::rows` of faults on this node.
    pub faults: Vec<usize>,
    /// Numbers of the witnesses about it, from 1.
    pub witnesses: Vec<usize>,
}

impl MemberLane {
    /// Rows of brackets that it needs.
    pub fn levels(&self) -> usize {
        let levels = self.changes.iter().map(|(level, _)| level + 1);
        levels.max().unwrap_or_default()
    }
}

/// Assigns each operation the first free row. An indeterminate operation occupies its row to the end.
pub(super) fn levels(changes: Vec<ChangeView>) -> Vec<(usize, ChangeView)> {
    let mut free_ns = [0_u64; LEVEL_LIMIT];
    changes
        .into_iter()
        .map(|change| {
            let free = free_ns.iter().position(|free| *free <= change.start_ns);
            let level = free.unwrap_or(LEVEL_LIMIT - 1);
            free_ns[level] = change
                .end_ns
                .map_or(u64::MAX, |end| end.max(free_ns[level]));
            (level, change)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_stretches_cover_the_same_time_and_keep_the_worst() {
        let stretch = |from_ns, what| ValueInterval {
            from_ns,
            to_ns: from_ns + 1,
            value: what,
            detail: None,
        };
        let mut stretches: Vec<_> = (0..1_000)
            .map(|at| {
                let odd = [Presence::Everywhere, Presence::Unread(Some(true))][at as usize % 2];
                stretch(at, if at == 500 { Presence::Differ } else { odd })
            })
            .collect();
        assert!(coarsen(&mut stretches, 100));
        assert!(stretches.len() <= 100, "{}", stretches.len());
        assert!(
            stretches
                .iter()
                .any(|stretch| stretch.value == Presence::Differ)
        );
        assert_eq!(
            (stretches[0].from_ns, stretches[stretches.len() - 1].to_ns),
            (0, 1_000)
        );
        assert!(
            stretches
                .windows(2)
                .all(|pair| pair[0].to_ns == pair[1].from_ns)
        );
        assert!(!coarsen(&mut stretches, 100));
    }
}
