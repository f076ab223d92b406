//! `harness bench interpreter`: the interpreter's throughput with no-op clients, including writing the
//! history.

use std::{path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use harness_core::{
    generator::{Combine, OpSpec, from_fn},
    seed::Seed,
};
use harness_lab::BoxFuture;
use harness_workloads::{
    client::{Client, Clients, Completion, Invocation, OpenError},
    systems::from_file::protocol::ProgramClient,
};
use rand::Rng;
use serde::Serialize;
use serde_json::Value;
use thiserror::Error;

use crate::{
    cancel::Cancel,
    clock::RunClock,
    interpreter::{Interpreter, InterpreterError, RunSpec},
    memory::peak_bytes,
    recorder::{RecordError, Recorder},
    stats::Stats,
};

const OP_TIMEOUT: Duration = Duration::from_secs(5);
/// Nodes that its clients pretend to work on.
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];

#[derive(Clone, Debug)]
pub struct BenchSpec {
    /// Maximum number of operations.
    pub ops: u64,
    /// Number of threads.
    pub concurrency: usize,
    /// Maximum duration.
    pub seconds: f64,
    /// A shell command that starts a client program, in place of the no-op clients.
    pub client: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct BenchFigures {
    pub ops: u64,
    /// Number of threads.
    pub concurrency: usize,
    /// From the first operation until the history is on the disk (fsync).
    pub duration_s: f64,
    pub ops_per_s: f64,
    /// Events written.
    pub events: u64,
    /// Bytes of the history.
    pub bytes: u64,
    /// Peak resident memory of this process; 0 if unavailable.
    pub vm_hwm_bytes: u64,
}

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BenchError {
    /// The history could not be written.
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Interpreter(#[from] InterpreterError),
    /// The benchmark task was aborted.
    #[error("the bench was cut short")]
    Cut,
}

struct NoOpClient;

#[async_trait]
impl Client for NoOpClient {
    async fn invoke(&mut self, _invocation: Invocation<'_>) -> Completion {
        Completion::Ok(Value::from(1))
    }
}

struct BenchClients {
    nodes: Vec<Arc<str>>,
    command: Option<String>,
}

#[async_trait]
impl Clients for BenchClients {
    fn node_of_thread(&self, thread: usize) -> Option<Arc<str>> {
        self.nodes.get(thread % self.nodes.len().max(1)).cloned()
    }

    async fn open(&self, _thread: usize, _process: u64) -> Result<Box<dyn Client>, OpenError> {
        let Some(command) = &self.command else {
            return Ok(Box::new(NoOpClient));
        };
        let client = ProgramClient::spawn(command).map_err(|error| OpenError {
            kind: "not-started".to_owned(),
            message: error.to_string(),
        })?;
        Ok(Box::new(client.greet(Value::Null, OP_TIMEOUT).await?))
    }
}

/// Runs the benchmark and writes its history to `path`, which must not exist.
/// Fails if the history cannot be written, or the concurrency is out of range.
pub fn interpreter(
    spec: BenchSpec,
    path: &Path,
) -> BoxFuture<'_, Result<BenchFigures, BenchError>> {
    Box::pin(measure_interpreter(spec, path))
}

async fn measure_interpreter(spec: BenchSpec, path: &Path) -> Result<BenchFigures, BenchError> {
    let clock = RunClock::start();
    let recorder = Recorder::create(path, clock)?;
    let (read, write): (Arc<str>, Arc<str>) = ("read".into(), "write".into());
    let generator = from_fn(Seed(1).stream("bench"), move |rng, _n, _context| {
        let key = rng.random_range(0..16_u64);
        if rng.random() {
            OpSpec {
                f: Arc::clone(&read),
                value: Value::Array(vec![key.into(), Value::Null]),
            }
        } else {
            OpSpec {
                f: Arc::clone(&write),
                value: Value::Array(vec![key.into(), rng.random_range(0..1000_u64).into()]),
            }
        }
    });
    let limit = Duration::try_from_secs_f64(spec.seconds).unwrap_or(Duration::MAX);
    let run = Interpreter::run(RunSpec {
        generator: generator.limit(spec.ops).time_limit(limit).boxed(),
        clients: Arc::new(BenchClients {
            nodes: NODES.map(Arc::from).to_vec(),
            command: spec.client,
        }),
        concurrency: spec.concurrency,
        deadlines: OP_TIMEOUT.into(),
        recorder: recorder.clone(),
        cancel: Cancel::new(),
        stats: Arc::new(Stats::default()),
    });
    // On a thread of the runtime: waking workers from outside of it costs more.
    let summary = tokio::spawn(run).await.map_err(|_| BenchError::Cut)??;
    let recorded = recorder.finish()?;
    let duration_s = clock.origin().elapsed().as_secs_f64();
    #[expect(clippy::cast_precision_loss, reason = "a count for people")]
    let ops_per_s = summary.ok as f64 / duration_s;
    Ok(BenchFigures {
        ops: summary.ok,
        concurrency: spec.concurrency,
        duration_s,
        ops_per_s,
        events: recorded.events,
        bytes: recorded.bytes,
        vm_hwm_bytes: peak_bytes(),
    })
}
