//! Reads all sources on all nodes of a cell, outside a run.

use std::{sync::Arc, time::Duration};

use harness_capabilities::Sources;
use harness_core::{
    sweep::{Remains, SweepNode, remains},
    view::View,
};
use harness_lab::Node;
use harness_run::sampler::READ_TIMEOUT;
use tokio::{task::JoinSet, time::sleep};

use super::{Cell, SweepError, SweepPlan, needed};

/// Pause between polls.
const PAUSE: Duration = Duration::from_millis(1000);

/// Reads every source on every node once.
pub(super) async fn views(
    nodes: &[Node],
    sources: &Arc<dyn Sources>,
) -> Result<Vec<View>, SweepError> {
    let mut reading = JoinSet::new();
    for node in nodes {
        for store in sources.stores().to_vec() {
            let (node, sources) = (node.clone(), Arc::clone(sources));
            reading.spawn(async move {
                let read = sources.read(&node, &store, READ_TIMEOUT).await;
                (node, store, read)
            });
        }
    }
    let mut found = Vec::new();
    while let Some(ended) = reading.join_next().await {
        let (node, store, read) = ended?;
        found.extend(read.into_iter().map(|read| View {
            sample: 0,
            source: store.source,
            label: read.label.map(Arc::from),
            node: Arc::from(node.name.as_str()),
            start_ns: 0,
            end_ns: 0,
            reading: read.reading,
            raft: read.raft,
        }));
    }
    Ok(found)
}

/// Summarizes how these views list the operation's subject.
pub(super) fn left(plan: &SweepPlan, cell: &Cell, views: &[View]) -> Remains {
    let addresses: Vec<String> = cell
        .nodes
        .iter()
        .map(|node| node.member_address().to_string())
        .collect();
    let nodes: Vec<SweepNode<'_>> = cell
        .nodes
        .iter()
        .zip(&addresses)
        .zip(&cell.shown)
        .map(|((node, address), shown)| SweepNode {
            name: node.name.as_str(),
            address,
            shown,
        })
        .collect();
    let subject = plan.subject(&cell.nodes);
    let members = match plan.leaves_subject_alone() {
        true => vec![subject.clone()],
        false => cell.others(plan),
    };
    let members: Vec<&str> = members.iter().map(|node| node.name.as_str()).collect();
    remains(views, &nodes, &members, subject.name.as_str())
}

/// Polls until the sources agree or `limit` has passed.
pub(super) async fn until_agreed(
    plan: &SweepPlan,
    cell: &Cell,
    limit: Duration,
) -> Result<Remains, SweepError> {
    let sources = needed("sources", &*cell.system, cell.system.capabilities().sources)?;
    let until = tokio::time::Instant::now() + limit;
    loop {
        let now = left(plan, cell, &views(&cell.nodes, &sources).await?);
        if now.agrees() || tokio::time::Instant::now() >= until {
            return Ok(now);
        }
        sleep(PAUSE).await;
    }
}
