//! Running commands and jobs on nodes that may hang.
//!
//! A job that misses its deadline is not aborted. A command on its way to a node cannot be recalled,
//! so the job keeps the node's lock until the command has ended, and a later heal queues behind it.
//! Every job ends by itself, because transports and capabilities have timeouts.

use harness_core::fault::Heal;
use harness_lab::{
    Exec, Node, Output, TransportError,
    machine::MachineState,
    marker::{MARKER, read},
    patience::scaled,
    remedy::chain,
};
use tokio::time::{Instant, timeout_at};

use super::report::{HealOutcome, NodeFailure};
use crate::error::{PREPARE_LIMIT, PrepareError};

/// How much of a failed command's stderr is kept.
const DETAIL_CHARS: usize = 300;
/// The reason recorded for an injection that comes too late.
pub(crate) const CLOSED: &str = "the final heal has begun";

pub(crate) fn index_of(nodes: &[Node], name: &str) -> Option<usize> {
    nodes.iter().position(|node| node.name.as_str() == name)
}

/// Runs the jobs concurrently. Returns their results in order, with `None` for each that missed the
/// deadline.
pub(crate) async fn join_until<K, T, F>(
    jobs: impl IntoIterator<Item = (K, F)>,
    deadline: Instant,
) -> Vec<(K, Option<T>)>
where
    F: Future<Output = T> + Send + 'static,
    T: Send + 'static,
{
    let started: Vec<_> = jobs
        .into_iter()
        .map(|(key, job)| (key, tokio::spawn(job)))
        .collect();
    let mut answers = Vec::with_capacity(started.len());
    for (key, handle) in started {
        // A job that panicked has not answered either.
        let answer = timeout_at(deadline, handle).await.ok().and_then(Result::ok);
        answers.push((key, answer));
    }
    answers
}

/// Checks all nodes concurrently before the run, and returns the first refusal.
pub(crate) async fn check_each<F>(
    nodes: &[Node],
    check: impl Fn(Node) -> F,
) -> Result<(), PrepareError>
where
    F: Future<Output = Result<(), PrepareError>> + Send + 'static,
{
    let jobs: Vec<_> = nodes
        .iter()
        .map(|node| (node.name.to_string(), check(node.clone())))
        .collect();
    for (node, answer) in join_until(jobs, Instant::now() + scaled(PREPARE_LIMIT)).await {
        answer.ok_or(PrepareError::NoAnswer { node })??;
    }
    Ok(())
}

/// Heals the selected nodes concurrently. Each job returns lines of evidence.
pub(crate) async fn heal_each<F>(
    nodes: &[Node],
    selected: &[usize],
    deadline: Instant,
    heal: impl Fn(usize) -> F,
) -> HealOutcome
where
    F: Future<Output = Result<Vec<String>, NodeFailure>> + Send + 'static,
{
    let jobs: Vec<_> = selected.iter().map(|at| (*at, heal(*at))).collect();
    let mut undone = HealOutcome::default();
    for (at, answer) in join_until(jobs, deadline).await {
        let name = nodes[at].name.as_str();
        match answer.unwrap_or_else(|| Err(NodeFailure::lab(name, "no answer in time"))) {
            Ok(texts) => texts
                .into_iter()
                .for_each(|text| undone.add_evidence(name, text)),
            Err(trouble) => undone.failures.push(trouble),
        }
    }
    undone
}

/// The heal scripts of the selected nodes, as the ledger stores them.
pub(crate) fn heals<S>(
    nodes: &[Node],
    selected: &[usize],
    scripts: impl Fn(&Node) -> S,
) -> Vec<Heal>
where
    S: IntoIterator<Item = String>,
{
    let mut heals = Vec::new();
    for node in selected.iter().map(|at| &nodes[*at]) {
        heals.extend(scripts(node).into_iter().map(|script| Heal {
            node: node.name.to_string(),
            script,
        }));
    }
    heals
}

/// Runs a command that must succeed.
pub(crate) async fn run(node: &Node, exec: Exec) -> Result<Output, NodeFailure> {
    let name = node.name.as_str();
    let output = match node.transport.exec(exec).await {
        Ok(output) => output,
        Err(error) => return Err(NodeFailure::transport(name, &error)),
    };
    match output.status.success() {
        true => Ok(output),
        false => Err(failed(name, &output)),
    }
}

/// Turns the node's machine on or thaws it, waits until its agent answers, and returns the evidence.
pub(crate) async fn run_machine(node: &Node) -> Result<String, NodeFailure> {
    let name = node.name.as_str();
    let machine = node.machine.as_ref();
    let machine = machine.ok_or_else(|| NodeFailure::lab(name, "it has no machine in this lab"))?;
    let (began, before) = (Instant::now(), machine.state());
    machine
        .run()
        .await
        .map_err(|error| NodeFailure::lab(name, chain(&error)))?;
    // The first call can meet a session that is from before.
    if assert_ours(node).await.is_err() {
        node.transport.close().await;
        assert_ours(node)
            .await
            .map_err(|error| NodeFailure::transport(name, &error))?;
    }
    let did = match before {
        MachineState::Off => "booted",
        MachineState::Frozen => "continues",
        MachineState::Running => "runs",
    };
    Ok(format!(
        "its machine {did}, and answers after {:.1} s",
        began.elapsed().as_secs_f64()
    ))
}

pub(crate) fn failed(name: &str, output: &Output) -> NodeFailure {
    let stderr = output.stderr_text();
    let detail: String = stderr.trim().chars().take(DETAIL_CHARS).collect();
    let detail = detail.replace('\n', " ");
    NodeFailure::lab(
        name,
        format!("command ended with {:?}: {detail}", output.status),
    )
}

/// Fails unless the node carries a marker with its own name. The lab has checked that the marker is
/// its own; this keeps a wrong address in an inventory from leading to another machine.
pub(crate) async fn assert_ours(node: &Node) -> Result<(), TransportError> {
    let marker = match read(node.transport.as_ref()).await? {
        Some(marker) if marker.node == node.name.as_str() => return Ok(()),
        Some(marker) => format!("{MARKER} of its own (its marker names {})", marker.node),
        None => MARKER.to_owned(),
    };
    Err(TransportError::NotOurs {
        node: node.name.to_string(),
        marker,
    })
}
