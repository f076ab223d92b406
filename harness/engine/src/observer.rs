//! Where messages and progress go. A process has one observer; without one, messages go to standard error.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use harness_core::text::escape_controls;
use harness_lab::provider::LabProgress;
use harness_run::live::LiveProgress;
use tokio::task::JoinHandle;

/// Texts may come from files and nodes, so an observer must escape their control characters.
pub trait Observer: Send + Sync {
    /// A message that stays.
    fn note(&self, text: &str) {
        for line in text.lines() {
            eprintln!("{}", escape_controls(line));
        }
    }

    /// What is going on now. It replaces the previous status.
    fn status(&self, _text: &str) {}

    fn lab_step(&self, _step: &LabProgress) {}

    /// May start a task that shows a run's progress. The task is aborted when the run has ended.
    fn watch_run(&self, _live: Arc<LiveProgress>, _time_limit: Duration) -> Option<JoinHandle<()>> {
        None
    }

    /// There is no status any more.
    fn clear(&self) {}
}

struct NotesOnly;

impl Observer for NotesOnly {}

static OBSERVER: OnceLock<Box<dyn Observer>> = OnceLock::new();

/// Has no effect after the first message.
pub fn set(observer: impl Observer + 'static) {
    OBSERVER.get_or_init(|| Box::new(observer));
}

pub(crate) fn get() -> &'static dyn Observer {
    &**OBSERVER.get_or_init(|| Box::new(NotesOnly))
}

pub fn note(text: &str) {
    get().note(text);
}

pub fn status(text: &str) {
    get().status(text);
}

pub fn clear() {
    get().clear();
}
