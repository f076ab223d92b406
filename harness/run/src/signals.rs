//! SIGINT, SIGTERM and SIGHUP: the first stops the run gracefully, the second heals and exits immediately.

use std::io;

use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    task::JoinHandle,
};

use crate::cancel::{Cancel, CancelLevel};

/// Listens until dropped. Signals are ignored afterwards, because tokio does not restore their handlers.
#[derive(Debug)]
pub struct Signals {
    task: JoinHandle<()>,
}

impl Drop for Signals {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts listening; needs a tokio runtime. The callback receives each signal's name and the new level.
pub fn listen(
    cancel: Cancel,
    on_signal: impl Fn(&'static str, CancelLevel) + Send + 'static,
) -> io::Result<Signals> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let task = tokio::spawn(async move {
        loop {
            let name = next(&mut interrupt, &mut terminate, &mut hangup).await;
            let level = if cancel.is_raised() {
                CancelLevel::Leave
            } else {
                CancelLevel::Stop
            };
            cancel.raise(level);
            on_signal(name, level);
        }
    });
    Ok(Signals { task })
}

async fn next(interrupt: &mut Signal, terminate: &mut Signal, hangup: &mut Signal) -> &'static str {
    tokio::select! {
        _ = interrupt.recv() => "SIGINT",
        _ = terminate.recv() => "SIGTERM",
        _ = hangup.recv() => "SIGHUP",
    }
}
