//! Threads that wait for the next request when theirs is done. Starting a thread costs more than a small read does.
//!
//! A job never waits for another job: if no thread is idle, a new one is started.

use std::{
    io,
    sync::{
        Arc, Mutex,
        mpsc::{self, SendError, Sender},
    },
    thread,
};

use harness_core::sync::Lock;

/// Small, because workers keep their buffers on the heap.
const STACK_BYTES: usize = 256 * 1024;
/// A thread ends after its job if this many are idle already.
const IDLE_MAX: usize = 16;

pub type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub struct Workers {
    idle: Mutex<Vec<Sender<Job>>>,
}

/// Runs a job on a thread that ends with it, so the job may change the thread, for example its priority.
pub fn run_alone(job: Job) -> io::Result<()> {
    let builder = thread::Builder::new().stack_size(STACK_BYTES);
    builder.spawn(job).map(drop)
}

impl Workers {
    /// The job must leave its thread as it found it.
    pub fn run(self: &Arc<Self>, job: Job) -> io::Result<()> {
        let idle = self.idle.locked().pop();
        let job = match idle {
            None => job,
            Some(worker) => match worker.send(job) {
                Ok(()) => return Ok(()),
                Err(SendError(job)) => job,
            },
        };
        let workers = Arc::clone(self);
        run_alone(Box::new(move || workers.work(job)))
    }

    fn work(&self, first: Job) {
        let (sender, jobs) = mpsc::channel();
        for job in std::iter::once(first).chain(jobs) {
            job();
            let mut idle = self.idle.locked();
            if idle.len() >= IDLE_MAX {
                return;
            }
            idle.push(sender.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_thread_delays_no_job_and_an_idle_thread_gets_the_next() {
        let workers = Arc::new(Workers::default());
        let (release, released) = mpsc::channel::<()>();
        let busy = move || released.recv().unwrap_or_default();
        workers.run(Box::new(busy)).unwrap();
        let thread_of_next_job = || {
            let (sender, answer) = mpsc::channel();
            let job = move || sender.send(thread::current().id()).unwrap();
            workers.run(Box::new(job)).unwrap();
            let thread = answer.recv().unwrap();
            while workers.idle.locked().is_empty() {
                thread::yield_now();
            }
            thread
        };
        assert_eq!(thread_of_next_job(), thread_of_next_job());
        drop(release);
    }
}
