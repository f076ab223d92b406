//! Records the steps of a fault: first in the ledger, then in the history.

use std::{
    io,
    sync::{Arc, Mutex},
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use harness_core::{
    event::{EventType, OpError},
    fault::{LedgerLine, LedgerStep},
    length,
    sync::Lock,
};
use serde_json::{Value, json};

/// The durable log of faults.
pub trait Ledger: Send + Sync {
    /// Appends a line and blocks until it is on disk (fsync). The executor calls it on a blocking thread.
    /// Fails if the line may not be on disk. A fault whose intent is not on disk is not injected.
    fn append(&self, line: &LedgerLine) -> io::Result<()>;
}

/// The source of recorded timestamps. Timers use tokio's clock instead.
pub trait JournalClock: Send + Sync {
    /// Nanoseconds since the run started, monotonic.
    fn run_ns(&self) -> u64;

    /// Nanoseconds since 1970.
    fn wall_ns(&self) -> u64;
}

/// The controller's real clocks.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock {
    started: Instant,
}

impl SystemClock {
    /// Counts run time from this instant.
    pub fn since(started: Instant) -> Self {
        Self { started }
    }
}

impl JournalClock for SystemClock {
    fn run_ns(&self) -> u64 {
        length::ns(self.started.elapsed())
    }

    fn wall_ns(&self) -> u64 {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
        // A clock before 1970 is broken, and wall times are only informational.
        since_1970.map_or(0, length::ns)
    }
}

/// An event of the nemesis for the history. The recorder adds index, time and `Process::Nemesis`.
#[derive(Clone, Debug, PartialEq)]
pub struct NemesisEvent {
    /// Always [`EventType::Info`]: lanes overlap, so that pairs of invoke and completion would not nest.
    pub event_type: EventType,
    /// The fault's kind, such as `partition`.
    pub f: String,
    /// `{"fault":1,"step":"observed","label":"partition leader: n2 | n1 n3","nodes":["n2"]}`.
    pub value: Value,
    /// Its kind is `not-observed` or `heal-failed`.
    pub error: Option<OpError>,
}

/// Receives the events of the nemesis.
pub trait NemesisLog: Send + Sync {
    /// Records an event with the current time. Must not block.
    fn record(&self, event: NemesisEvent);
}

/// Identifies a fault in ledger lines and events.
#[derive(Clone, Debug)]
pub(crate) struct FaultHeader {
    pub(crate) id: u32,
    pub(crate) kind: &'static str,
    pub(crate) label: String,
    pub(crate) nodes: Vec<String>,
}

pub(crate) struct FaultJournal {
    ledger: Arc<dyn Ledger>,
    log: Arc<dyn NemesisLog>,
    clock: Arc<dyn JournalClock>,
    /// Keeps the timestamps in the file monotonic.
    order: Arc<Mutex<()>>,
    problems: Mutex<Vec<String>>,
}

impl FaultJournal {
    pub(crate) fn new(
        ledger: Arc<dyn Ledger>,
        log: Arc<dyn NemesisLog>,
        clock: Arc<dyn JournalClock>,
    ) -> Self {
        Self {
            ledger,
            log,
            clock,
            order: Arc::default(),
            problems: Mutex::default(),
        }
    }

    pub(crate) fn run_ns(&self) -> u64 {
        self.clock.run_ns()
    }

    pub(crate) fn clock(&self) -> Arc<dyn JournalClock> {
        Arc::clone(&self.clock)
    }

    /// Returns once the line is on disk. The write completes even if the future is dropped.
    pub(crate) async fn write(&self, head: &FaultHeader, step: LedgerStep) -> io::Result<()> {
        let event = event(head, &step);
        let (ledger, clock, order) = (
            Arc::clone(&self.ledger),
            Arc::clone(&self.clock),
            Arc::clone(&self.order),
        );
        let fault = head.id;
        let append = move || {
            let _order = order.locked();
            ledger.append(&LedgerLine {
                fault,
                time_ns: clock.run_ns(),
                wall_ns: clock.wall_ns(),
                step,
            })
        };
        let written = match tokio::task::spawn_blocking(append).await {
            Ok(written) => written,
            Err(error) => Err(io::Error::other(error)),
        };
        if let Some(event) = event {
            self.log.record(event);
        }
        written
    }

    /// Like `write`, for steps that must continue even if the ledger fails.
    pub(crate) async fn write_or_report(&self, head: &FaultHeader, step: LedgerStep) {
        if let Err(error) = self.write(head, step).await {
            tracing::error!(fault = head.id, %error, "the ledger cannot be written");
            self.problem(format!(
                "the ledger cannot be written (fault {}): {error}",
                head.id
            ));
        }
    }

    pub(crate) fn problem(&self, text: String) {
        self.problems.locked().push(text);
    }

    pub(crate) fn take_problems(&self) -> Vec<String> {
        std::mem::take(&mut *self.problems.locked())
    }
}

/// The history's view of a step. An intent is not in it: nothing has happened yet.
fn event(head: &FaultHeader, step: &LedgerStep) -> Option<NemesisEvent> {
    let (word, error) = match step {
        LedgerStep::Intend(_) => return None,
        LedgerStep::Triggered(_) => ("triggered", None),
        LedgerStep::Asked => ("asked", None),
        LedgerStep::Observed { .. } => ("observed", None),
        LedgerStep::NotObserved { reason } => ("not-observed", Some(reason)),
        LedgerStep::HealAsked => ("heal-asked", None),
        LedgerStep::Healed { .. } => ("healed", None),
        LedgerStep::HealFailed { reason, .. } => ("heal-failed", Some(reason)),
        LedgerStep::SelfHealed { .. } => ("self-healed", None),
    };
    Some(NemesisEvent {
        event_type: EventType::Info,
        f: head.kind.to_string(),
        value: json!({"fault": head.id, "step": word, "label": head.label, "nodes": head.nodes}),
        error: error.map(|reason| OpError::new(word, reason.clone())),
    })
}
