//! Distinguishes the crashes of one kind by their messages, as their signatures do, and likewise caught exceptions.

use std::collections::BTreeMap;

use harness_core::signature::log_message;

use super::exception::{self, CAUGHT_EXCEPTION};
use crate::words;

/// Each of these is logged once. A signal or a failure to start is logged several times, in different words.
const KINDS: [&str; 4] = ["assertion", "go-runtime", "heap", "panic"];
/// Further messages of a kind share the witness of the last of these.
const MAX_PER_KIND: usize = 6;

/// For each kind, its messages in the order of their first appearance.
#[derive(Default)]
pub(super) struct Messages(BTreeMap<String, Vec<Option<String>>>);

impl Messages {
    /// Adds the message in this line of the node's log, unless it is known. `after` is the rest of that log.
    pub fn position_of(&mut self, kind: &str, line: &[u8], after: &[u8], node: &str) -> usize {
        let message = if kind == CAUGHT_EXCEPTION {
            Some(exception::identity(line, after))
        } else if KINDS.contains(&kind) {
            log_message(kind, &words::escaped(line), &[node.to_owned()])
        } else {
            return 0;
        };
        let known = self.0.entry(kind.to_owned()).or_default();
        if let Some(position) = known.iter().position(|it| *it == message) {
            return position;
        }
        if known.len() < MAX_PER_KIND {
            known.push(message);
        }
        known.len() - 1
    }
}
