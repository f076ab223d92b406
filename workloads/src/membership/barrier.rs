//! A barrier for parallel joins: each join of a batch waits until all others have a token or have failed.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use harness_core::sync::Lock;
use tokio::sync::watch;

/// How long a join waits for the others of its batch.
pub const WAIT_LIMIT: Duration = Duration::from_secs(15);
/// Batches retained; older ones have already started.
const BATCHES_KEPT: usize = 8;

/// All batches of a run.
#[derive(Debug, Default)]
pub struct JoinBarriers {
    batches: Mutex<BTreeMap<u64, Arc<watch::Sender<usize>>>>,
}

/// One join of a batch. It arrives when it waits or is dropped, so a failed join does not block the others.
#[derive(Debug)]
pub struct BarrierParticipant {
    arrived: Arc<watch::Sender<usize>>,
    size: usize,
    counted: bool,
}

impl JoinBarriers {
    /// One of `size` joins of that batch.
    pub fn participant(&self, batch: u64, size: usize) -> BarrierParticipant {
        let mut batches = self.batches.locked();
        let arrived = Arc::clone(
            batches
                .entry(batch)
                .or_insert_with(|| Arc::new(watch::Sender::new(0))),
        );
        while batches.len() > BATCHES_KEPT {
            batches.pop_first();
        }
        BarrierParticipant {
            arrived,
            size,
            counted: false,
        }
    }
}

impl BarrierParticipant {
    fn arrive(&mut self) {
        if !std::mem::replace(&mut self.counted, true) {
            self.arrived.send_modify(|arrived| *arrived += 1);
        }
    }

    /// Waits until the whole batch has arrived, for at most [`WAIT_LIMIT`].
    pub async fn wait(mut self) {
        self.arrive();
        let mut arrived = self.arrived.subscribe();
        let all = arrived.wait_for(|count| *count >= self.size);
        // The join starts even after a timeout. The channel cannot close, as `self` holds the sender.
        let _ = tokio::time::timeout(WAIT_LIMIT, all).await;
    }
}

impl Drop for BarrierParticipant {
    fn drop(&mut self) {
        self.arrive();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn joins_wait_for_their_whole_batch() {
        let together = JoinBarriers::default();
        let started = Arc::new(AtomicUsize::new(0));
        let waiting = |party: BarrierParticipant| {
            let started = Arc::clone(&started);
            tokio::spawn(async move {
                party.wait().await;
                started.fetch_add(1, Ordering::SeqCst);
            })
        };
        let first = waiting(together.participant(1, 3));
        let second = waiting(together.participant(1, 3));
        // Batches are independent.
        waiting(together.participant(2, 1)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(started.load(Ordering::SeqCst), 1);
        // One whose invitation failed does not hold up the others.
        drop(together.participant(1, 3));
        first.await.unwrap();
        second.await.unwrap();
        assert_eq!(started.load(Ordering::SeqCst), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_a_missing_join_times_out() {
        let began = tokio::time::Instant::now();
        JoinBarriers::default().participant(1, 2).wait().await;
        assert_eq!(began.elapsed(), WAIT_LIMIT);
    }
}
