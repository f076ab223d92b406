//! Changes of the leader as steps. Each has the time at which the harness first saw the new leader.

use std::ops::RangeInclusive;

use harness_core::meta::observed::Observed;

use super::{FindingInput, steps::Draft};
use crate::{number, text};

/// A finding shows at most this many changes of the leader, the last ones.
const SHOWN_LIMIT: usize = 4;
const NAME_CHARS: usize = 60;

struct LeaderChange {
    at_ns: u64,
    old: String,
    new: String,
}

impl FindingInput<'_> {
    /// Adds the changes from the first step until the end of `during`. Data can be lost long before a read shows it, so a
    /// finding about data without such a change gets the last one before it.
    pub(super) fn add_leaders(
        &self,
        drafts: &mut Vec<Draft>,
        during: &RangeInclusive<u64>,
        is_about_data: bool,
    ) {
        let Some(first_ns) = drafts.iter().filter_map(|draft| draft.at_ns).min() else {
            return;
        };
        let mut changes = self.leader_changes();
        changes.retain(|change| during.contains(&change.at_ns));
        let mut from = changes.partition_point(|change| change.at_ns < first_ns);
        if is_about_data {
            from = from.min(changes.len().saturating_sub(1));
        }
        let left_out = (changes.len() - from).saturating_sub(SHOWN_LIMIT);
        for (position, change) in changes[from + left_out..].iter().enumerate() {
            let LeaderChange { at_ns, old, new } = change;
            let mut text = format!("{new} is seen as the leader, in place of {old}.");
            if position == 0 && left_out > 0 {
                let earlier = number::counted(left_out as u64, "earlier change");
                text += &format!(" Not shown: {earlier}.");
            }
            drafts.push(Draft::new(
                Some(*at_ns),
                text,
                "time",
                "time axis".to_owned(),
            ));
        }
    }

    /// The changes come from the views if those name leaders, and otherwise from what the run asked during its load.
    /// Times without a single agreed leader are skipped.
    fn leader_changes(&self) -> Vec<LeaderChange> {
        let mut named = Vec::new();
        for interval in self.membership.iter().flat_map(|views| &views.leaders) {
            if let [leader] = &*interval.value.leaders {
                named.push((interval.from_ns, leader.clone()));
            }
        }
        if named.is_empty() {
            let asked = Observed::of_run(self.input.meta).leaders;
            named.extend(
                asked
                    .into_iter()
                    .filter_map(|(at_ns, leader)| Some((at_ns, leader?))),
            );
        }
        let pairs = named.iter().zip(named.iter().skip(1));
        let changes = pairs.filter(|((_, old), (_, new))| old != new);
        let change = |((_, old), (at_ns, new)): (&(u64, String), &(u64, String))| LeaderChange {
            at_ns: *at_ns,
            old: text::clip(old, NAME_CHARS),
            new: text::clip(new, NAME_CHARS),
        };
        changes.map(change).collect()
    }
}
