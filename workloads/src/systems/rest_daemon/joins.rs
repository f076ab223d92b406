//! Which nodes are being joined, for reads that would disturb a joiner.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use harness_core::sync::Lock;

/// Each join of a node holds a clone of that node's value.
#[derive(Default)]
pub(in crate::systems) struct JoinsUnderWay(Mutex<BTreeMap<String, Arc<()>>>);

impl JoinsUnderWay {
    /// The join is under way until the result is dropped.
    #[must_use]
    pub fn begin(&self, node: &str) -> Arc<()> {
        Arc::clone(self.0.locked().entry(node.to_owned()).or_default())
    }

    pub fn has(&self, node: &str) -> bool {
        let all = self.0.locked();
        all.get(node).is_some_and(|it| Arc::strong_count(it) > 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_joining_until_its_last_join_has_ended() {
        let joins = JoinsUnderWay::default();
        let (first, second) = (joins.begin("n4"), joins.begin("n4"));
        drop(first);
        assert!(joins.has("n4") && !joins.has("n5"));
        drop(second);
        assert!(!joins.has("n4"));
    }
}
