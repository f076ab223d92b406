//! What the clients of one run share about their requests on holdings.

use std::sync::{Mutex, OnceLock};

use harness_capabilities::ChangeError;
use harness_core::{holdings::Request, membership::refusal::NoAnswer, sync::Lock};
use tokio::{
    sync::{RwLock, RwLockReadGuard, RwLockWriteGuard},
    time::{Instant, timeout_at},
};

use crate::client::op_error;

/// An operator lets other work end before an evacuation, which moves everything on a member, and before a change of a
/// network, which needs the same members from its first step to its last.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    Shared,
    Alone,
}

/// Lasts until it is dropped.
pub(crate) struct Turn<'a> {
    _shared: Option<RwLockReadGuard<'a, ()>>,
    _alone: Option<RwLockWriteGuard<'a, ()>>,
}

#[derive(Default)]
pub(crate) struct RequestsUnderWay {
    turns: RwLock<()>,
    unfinished: Mutex<Vec<Request>>,
    /// Why this lab cannot run containers, if that is so.
    pub cannot_run: OnceLock<String>,
}

impl RequestsUnderWay {
    pub async fn turn(&self, access: Access, until: Instant) -> Result<Turn<'_>, ChangeError> {
        let turn = async {
            let (_shared, _alone) = match access {
                Access::Shared => (Some(self.turns.read().await), None),
                Access::Alone => (None, Some(self.turns.write().await)),
            };
            Turn { _shared, _alone }
        };
        timeout_at(until, turn).await.map_err(|_| {
            let why = "it was not sent, because an earlier request that it must not overlap had not ended";
            ChangeError::Refused(op_error(NoAnswer::NotAllowed.as_str(), why))
        })
    }

    /// Awaits the sending of a request. The request stays unfinished if its outcome is unknown, or if this future is
    /// dropped.
    pub async fn track(
        &self,
        request: &Request,
        sending: impl Future<Output = Result<(), ChangeError>>,
    ) -> Result<(), ChangeError> {
        self.unfinished.locked().push(request.clone());
        let ended = sending.await;
        if !matches!(ended, Err(ChangeError::Indeterminate(_))) {
            let mut unfinished = self.unfinished.locked();
            if let Some(own) = unfinished.iter().rposition(|other| other == request) {
                unfinished.remove(own);
            }
        }
        ended
    }

    pub fn unfinished(&self) -> Vec<Request> {
        self.unfinished.locked().clone()
    }
}
