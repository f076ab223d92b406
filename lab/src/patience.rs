//! Scales the timeouts of the harness's own steps to the speed of the lab.
//!
//! Contract:
//! - such a timeout is a constant for an ordinary machine, and is passed through [`scaled`] where it is used;
//! - the factor is the lab's measured slowness times the user's [`set_scale`], and is never below 1;
//! - it is global, because a process works on one lab;
//! - limits by which the system under test is judged, such as the deadline of an operation, are not scaled.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use tokio::task::JoinSet;

use crate::{host, node::Node, transport::Exec};

/// The largest scale that a user may set.
pub const SCALE_MAX: u32 = 100;
/// The largest slowness that is believed. A machine beyond it is more likely stuck than slow.
const SLOWNESS_MAX: u32 = 20;
/// The measured work. Most steps of the harness are scripts, whose time goes into starting processes.
const SAMPLE: &str = "n=0; while [ $n -lt 20 ]; do n=$((n+1)); /bin/sh -c :; done";
/// The time of [`SAMPLE`] on the slowest machine for which the constants hold.
const SAMPLE_USUAL: Duration = Duration::from_millis(75);
/// The fastest of this many samples counts, so that one hiccup does not.
const SAMPLE_ROUNDS: usize = 3;

static SCALE: AtomicU32 = AtomicU32::new(1);
static SLOWNESS: AtomicU32 = AtomicU32::new(1);

/// The time to allow for a step that takes at most `limit` on an ordinary machine.
pub fn scaled(limit: Duration) -> Duration {
    limit.saturating_mul(factor())
}

pub fn factor() -> u32 {
    scale() * slowness()
}

/// The user's part of the factor.
pub fn scale() -> u32 {
    SCALE.load(Ordering::Relaxed)
}

pub fn set_scale(scale: u32) {
    SCALE.store(scale.clamp(1, SCALE_MAX), Ordering::Relaxed);
}

/// The measured part of the factor.
pub fn slowness() -> u32 {
    SLOWNESS.load(Ordering::Relaxed)
}

/// Accounts for a measurement. The slowest machine decides.
pub(crate) fn note_slowness(slowness: u32) {
    SLOWNESS.fetch_max(slowness.min(SLOWNESS_MAX), Ordering::Relaxed);
}

/// Measures this machine, whose processors its containers share.
pub(crate) async fn measure_controller() {
    let sample = || async {
        let run = || {
            let began = Instant::now();
            let ran = host::run("sh", &["-c", SAMPLE], host::QUICK_TIMEOUT);
            ran.ok().map(|_| began.elapsed())
        };
        tokio::task::spawn_blocking(run).await.ok()?
    };
    note_slowness(measure(sample).await);
}

/// Measures all nodes at once, each by its own clock, so that the network does not count.
pub(crate) async fn measure_nodes(nodes: &[Node]) {
    let mut measuring = JoinSet::new();
    for node in nodes {
        let node = node.clone();
        measuring.spawn(measure(move || {
            let node = node.clone();
            async move {
                let output = node.transport.exec(Exec::shell(SAMPLE)).await;
                output.ok().map(|output| output.duration)
            }
        }));
    }
    while let Some(slowness) = measuring.join_next().await {
        note_slowness(slowness.unwrap_or(1));
    }
}

/// How many times slower than usual the samples are. A machine that gives none counts as ordinary: the next
/// step reports what is wrong with it.
async fn measure<F: Future<Output = Option<Duration>>>(mut sample: impl FnMut() -> F) -> u32 {
    let mut least = SLOWNESS_MAX;
    for _ in 0..SAMPLE_ROUNDS {
        let took = sample().await.unwrap_or_default();
        let times = took.as_millis() / SAMPLE_USUAL.as_millis();
        least = least.min(u32::try_from(times).unwrap_or(u32::MAX));
        if least <= 1 {
            return 1;
        }
    }
    least
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_fastest_sample_gives_the_slowness() {
        for (samples_ms, slowness) in [
            (&[Some(20)][..], 1),
            (&[Some(149)], 1),
            (&[Some(4000), Some(30)], 1),
            (&[Some(900), Some(600), Some(750)], 8),
            (&[Some(9000); 3], SLOWNESS_MAX),
            (&[Some(900), None], 1),
        ] {
            let mut left = samples_ms.iter();
            let sample = || std::future::ready(left.next().unwrap().map(Duration::from_millis));
            assert_eq!(measure(sample).await, slowness, "{samples_ms:?}");
            assert_eq!(left.len(), 0, "{samples_ms:?}");
        }
    }
}
