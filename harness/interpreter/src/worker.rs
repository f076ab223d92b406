//! A worker owns one thread's current client and runs that thread's operations.
//!
//! - Each operation has one deadline, for opening the client and for the call together. A client that is a program
//!   has [`Clients::start_limit`] on top for its start.
//! - Past the deadline the call is dropped, and its client with it: `info`, kind `timeout`.
//! - A client that cannot be opened is `fail`, kind `no-client`, since nothing was sent. The worker backs
//!   off, so that a cluster outage does not flood the history.
//! - A client that panics is `info`, kind `panic`, and a failure of the harness.
//!
//! A deadline cannot interrupt a call that blocks its OS thread; the interpreter abandons such a worker.

use std::{
    any::Any,
    future::{Future, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use harness_core::event::OpError;
use harness_nemesis::exec::HoldReceiver;
use harness_workloads::client::{Client, Clients, Completion, Invocation};
use serde_json::Value;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    cancel::{Cancel, CancelLevel},
    clock::RunClock,
    deadlines::Deadlines,
};

/// Initial backoff after a client fails to open. Doubles with each consecutive failure.
pub const NO_CLIENT_BACKOFF: Duration = Duration::from_millis(50);
/// Maximum backoff.
pub const NO_CLIENT_BACKOFF_LIMIT: Duration = Duration::from_secs(1);

/// How long the nemesis may hold an operation. The operation's deadline starts afterwards.
pub const HOLD_LIMIT: Duration = Duration::from_secs(20);

pub(crate) struct Job {
    pub(crate) f: Arc<str>,
    pub(crate) value: Value,
    pub(crate) process: u64,
    /// Holds that must be released before the operation starts.
    pub(crate) held: Vec<HoldReceiver>,
}

/// The result of a job.
pub(crate) struct JobResult {
    pub(crate) thread: usize,
    pub(crate) process: u64,
    pub(crate) stamp_ns: u64,
    pub(crate) completion: Completion,
    /// A failure of the harness, such as a client panic.
    pub(crate) failure: Option<String>,
}

pub(crate) struct Worker {
    pub(crate) thread: usize,
    pub(crate) clients: Arc<dyn Clients>,
    pub(crate) deadlines: Deadlines,
    pub(crate) clock: RunClock,
    pub(crate) cancel: Cancel,
}

fn info(kind: &str, message: String) -> Completion {
    Completion::Info(OpError::new(kind, message))
}

impl Worker {
    /// Works until there are no more jobs.
    pub(crate) async fn run(
        self,
        mut jobs: mpsc::Receiver<Job>,
        finished: mpsc::UnboundedSender<JobResult>,
    ) {
        let mut client = None;
        let mut backoff = NO_CLIENT_BACKOFF;
        while let Some(mut job) = jobs.recv().await {
            wait_for(std::mem::take(&mut job.held)).await;
            let (completion, failure) = self.perform(&mut client, &mut backoff, &job).await;
            let done = JobResult {
                thread: self.thread,
                process: job.process,
                stamp_ns: self.clock.now_ns(),
                completion,
                failure,
            };
            if finished.send(done).is_err() {
                return;
            }
        }
    }

    async fn perform(
        &self,
        slot: &mut Option<Box<dyn Client>>,
        backoff: &mut Duration,
        job: &Job,
    ) -> (Completion, Option<String>) {
        let limit = self.deadlines.of(&job.f);
        let deadline = Instant::now() + limit + self.clients.start_limit(&job.f);
        if slot.is_none() {
            match self.open(job, deadline).await {
                Ok(opened) => {
                    *slot = Some(opened);
                    *backoff = NO_CLIENT_BACKOFF;
                }
                Err((message, failure)) => {
                    self.back_off(backoff, deadline).await;
                    let kind = "no-client".to_owned();
                    return (Completion::Fail(OpError::new(kind, message)), failure);
                }
            }
        }
        let Some(client) = slot else {
            return (info("no-client", String::new()), None);
        };
        let invocation = Invocation {
            f: &job.f,
            value: &job.value,
            process: job.process,
            deadline: limit.min(deadline.saturating_duration_since(Instant::now())),
        };
        let (completion, failure) =
            match caught(timeout_at(deadline, client.invoke(invocation))).await {
                Ok(Ok(completion)) => (completion, None),
                Ok(Err(_)) => {
                    let message = format!("no answer within {limit:?}");
                    (info("timeout", message), None)
                }
                Err(panic) => {
                    let failure = format!("the client panicked in `{}`: {panic}", job.f);
                    (info("panic", panic), Some(failure))
                }
            };
        if matches!(completion, Completion::Info(_)) {
            discard(slot.take());
        }
        (completion, failure)
    }

    /// Opens a client. The error has the operation's message and, after a panic, a harness failure.
    async fn open(
        &self,
        job: &Job,
        deadline: Instant,
    ) -> Result<Box<dyn Client>, (String, Option<String>)> {
        let opening = self.clients.open(self.thread, job.process);
        match caught(timeout_at(deadline, opening)).await {
            Ok(Ok(Ok(client))) => Ok(client),
            Ok(Ok(Err(error))) => Err((error.to_string(), None)),
            Ok(Err(_)) => {
                let limit = self.deadlines.of(&job.f) + self.clients.start_limit(&job.f);
                let message = format!("timeout: not open within {limit:?}");
                Err((message, None))
            }
            Err(panic) => {
                let failure = format!("opening a client panicked: {panic}");
                Err((failure.clone(), Some(failure)))
            }
        }
    }

    async fn back_off(&self, backoff: &mut Duration, deadline: Instant) {
        let until = deadline.min(Instant::now() + *backoff);
        *backoff = (*backoff * 2).min(NO_CLIENT_BACKOFF_LIMIT);
        tokio::select! {
            () = tokio::time::sleep_until(until) => {}
            () = self.cancel.reached(CancelLevel::Stop) => {}
        }
    }
}

/// Waits until all holds are released, at most [`HOLD_LIMIT`].
pub async fn wait_for(held: Vec<HoldReceiver>) {
    let released = async {
        for held in held {
            held.released().await;
        }
    };
    if timeout(HOLD_LIMIT, released).await.is_err() {
        tracing::warn!("an operation was held for {HOLD_LIMIT:?}; starting it anyway");
    }
}

/// Drops a client, ignoring a panic in its destructor.
fn discard(client: Option<Box<dyn Client>>) {
    let _ = catch_unwind(AssertUnwindSafe(move || drop(client)));
}

/// Awaits a future, turning a panic into its message.
async fn caught<F: Future>(future: F) -> Result<F::Output, String> {
    let mut future = pin!(future);
    poll_fn(|context| {
        // A future that panicked is dropped and never polled again, so nothing sees its broken state.
        match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(output)) => Poll::Ready(Ok(output)),
            Err(panic) => Poll::Ready(Err(panic_text(&*panic))),
        }
    })
    .await
}

/// Extracts a panic's message.
pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    if let Some(text) = panic.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = panic.downcast_ref::<String>() {
        text.clone()
    } else {
        "a panic without a message".to_owned()
    }
}
