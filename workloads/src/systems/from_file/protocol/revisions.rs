//! Collects the revisions in the replies of all clients of a run.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use harness_checkers::revisions::AnsweredRevision;
use harness_core::{length, sync::Lock};

use super::{Reply, ReplyType};

struct Received {
    at: Instant,
    process: u64,
    revision: u64,
    wrote: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Revisions(Arc<Mutex<Vec<Received>>>);

impl Revisions {
    /// Fails with what the reply should have had.
    pub(super) fn add(&self, process: u64, reply: &Reply) -> Result<(), &'static str> {
        if reply.revision.is_null() || !matches!(reply.r#type, ReplyType::Ok) {
            return Ok(());
        }
        let revision = reply.revision.as_u64();
        self.0.locked().push(Received {
            at: Instant::now(),
            process,
            revision: revision.ok_or(r#"expected a whole number in "revision""#)?,
            wrote: reply.wrote == true,
        });
        Ok(())
    }

    pub fn take_since(&self, origin: Instant) -> Vec<AnsweredRevision> {
        let in_run = |received: Received| {
            Some(AnsweredRevision {
                process: received.process,
                at_ns: length::ns(received.at.checked_duration_since(origin)?),
                revision: received.revision,
                wrote: received.wrote,
            })
        };
        self.0.locked().drain(..).filter_map(in_run).collect()
    }
}
