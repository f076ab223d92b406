//! How a check changes the size of its cluster.

use super::Check;
use crate::scenario::Expected;

/// How the steps of a check change the number of members.
#[derive(Clone, Copy, Default)]
pub struct Growth {
    /// How many more members there are after the check than before it.
    pub last: isize,
    /// The most nodes that it needs besides the members, also for a join that fails.
    pub most: isize,
    /// The lowest value that `last` has after any step.
    pub least: isize,
}

impl Check {
    pub fn growth(&self) -> Growth {
        let count = |nodes: &Option<String>| {
            nodes
                .iter()
                .flat_map(|it| it.split('+'))
                .count()
                .cast_signed()
        };
        let mut growth = Growth::default();
        for step in self.written_steps() {
            growth.most = growth.most.max(growth.last + count(&step.join));
            if step.expected() == Expected::Ok {
                growth.last += count(&step.join) - count(&step.remove);
                growth.least = growth.least.min(growth.last);
            }
        }
        growth
    }
}
