//! What the clients of one run share about their requests on holdings.

use std::sync::{Arc, Mutex, OnceLock, Weak};

use harness_capabilities::ChangeError;
use harness_core::{holdings::Request, membership::refusal::NoAnswer, sync::Lock};
use tokio::{
    sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock},
    time::{Instant, timeout_at},
};

use crate::client::op_error;

/// What a request may overlap.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Access {
    /// Others of its kind, and [`Self::Procedure`].
    Shared,
    /// Nothing. An operator lets other work end before a removal, which moves everything on a member, and before a change
    /// of a network, which needs the same members from its first step to its last.
    Alone,
    /// Everything but [`Self::Alone`].
    Procedure,
    /// Only other procedures. It is for those that evacuate or restore a member.
    Evacuation,
}

/// Lasts until it is dropped.
#[derive(Default)]
pub(crate) struct Turn {
    guards: Vec<Arc<dyn Send + Sync>>,
}

impl Turn {
    fn hold(&mut self, guard: Arc<impl Send + Sync + 'static>) {
        self.guards.push(guard);
    }
}

/// The guard of a lock that several requests hold together, so that none of them waits for another.
struct JointGuard<G>(tokio::sync::Mutex<Weak<G>>);

impl<G> Default for JointGuard<G> {
    fn default() -> Self {
        Self(tokio::sync::Mutex::new(Weak::new()))
    }
}

impl<G> JointGuard<G> {
    /// Awaits `acquire` only if no request holds the guard.
    async fn join(&self, acquire: impl Future<Output = G>) -> Arc<G> {
        let mut held = self.0.lock().await;
        if let Some(guard) = held.upgrade() {
            return guard;
        }
        let guard = Arc::new(acquire.await);
        *held = Arc::downgrade(&guard);
        guard
    }
}

#[derive(Default)]
pub(crate) struct RequestsUnderWay {
    /// [`Access::Alone`] writes, and all others read.
    all: Arc<RwLock<()>>,
    /// [`Access::Evacuation`] writes, and [`Access::Shared`] reads. It is taken after `all`.
    load: Arc<RwLock<()>>,
    of_procedures: JointGuard<OwnedRwLockReadGuard<()>>,
    of_evacuations: JointGuard<OwnedRwLockWriteGuard<()>>,
    unfinished: Mutex<Vec<Request>>,
    /// Why this lab cannot run containers, if that is so.
    pub cannot_run: OnceLock<String>,
}

impl RequestsUnderWay {
    async fn wait_for_turn(&self, access: Access) -> Turn {
        let (all, load) = (Arc::clone(&self.all), Arc::clone(&self.load));
        let mut turn = Turn::default();
        match access {
            Access::Shared => {
                turn.hold(Arc::new(all.read_owned().await));
                turn.hold(Arc::new(load.read_owned().await));
            }
            Access::Alone => turn.hold(Arc::new(all.write_owned().await)),
            Access::Procedure => turn.hold(self.of_procedures.join(all.read_owned()).await),
            Access::Evacuation => {
                turn.hold(self.of_procedures.join(all.read_owned()).await);
                turn.hold(self.of_evacuations.join(load.write_owned()).await);
            }
        }
        turn
    }

    pub async fn turn(&self, access: Access, until: Instant) -> Result<Turn, ChangeError> {
        let turn = self.wait_for_turn(access);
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{
        Access::{Alone, Evacuation, Procedure, Shared},
        *,
    };

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    #[tokio::test(start_paused = true)]
    async fn procedures_overlap_each_other_and_the_load_waits_for_an_evacuation() {
        for (first, second, do_overlap) in [
            (Evacuation, Evacuation, true),
            (Evacuation, Procedure, true),
            (Procedure, Shared, true),
            (Shared, Shared, true),
            (Evacuation, Shared, false),
            (Alone, Procedure, false),
            (Alone, Evacuation, false),
            (Alone, Shared, false),
            (Alone, Alone, false),
        ] {
            for (first, second) in [(first, second), (second, first)] {
                let requests = RequestsUnderWay::default();
                let held = requests.turn(first, soon()).await.unwrap();
                let has_turn = requests.turn(second, soon()).await.is_ok();
                assert_eq!(has_turn, do_overlap, "{first:?}, then {second:?}");
                drop(held);
                assert!(requests.turn(second, soon()).await.is_ok());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_load_waits_until_the_last_of_two_evacuations_has_ended() {
        let requests = RequestsUnderWay::default();
        let first = requests.turn(Evacuation, soon()).await.unwrap();
        let _second = requests.turn(Evacuation, soon()).await.unwrap();
        drop(first);
        assert!(requests.turn(Shared, soon()).await.is_err());
    }
}
