//! Triggers that watch the nodes: log lines, files, queries and views.
//!
//! - Agents report log lines and files. Queries and views are polled, so their time is known only
//!   to within one poll, which is recorded as the error bound.
//! - A watch on several nodes fires with the first of them.
//! - A watch that is lost with its agent or connection is started again; the gap is logged.

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use harness_capabilities::{Capabilities, Query, ReadCost, SourceStore, Sources};
use harness_core::{
    fault::Triggered,
    trigger::{MemberCondition, Predicate, Watch, WatchCondition},
    view::{LOG, Member, Reading, Source},
};
use harness_lab::remedy::chain;
use harness_lab::{
    Node, TransportError,
    patience::scaled,
    watch::{WatchRequest, WatchTarget},
};
use regex_lite::Regex;
use serde_json::Value;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    context::{LaneContext, Setup},
    wait::{FiredTrigger, OperationHold, TriggerProgress, cancelled},
};
use crate::{
    cluster::{journal::JournalClock, node::join_until},
    error::PrepareError,
    plan::Planned,
};

/// How long trying a watch on all nodes may take before the run.
const CHECK_LIMIT: Duration = Duration::from_secs(60);
/// Pause before a lost watch is restarted.
const REARM_PAUSE: Duration = Duration::from_millis(250);
/// Pause between polls.
const POLL_PAUSE: Duration = Duration::from_millis(50);
/// Timeout of one poll.
const POLL_LIMIT: Duration = Duration::from_secs(2);
/// How much of a line or an answer is recorded.
const SHOWN_CHARS: usize = 160;

pub(super) enum WatchOutcome {
    Matched(FiredTrigger),
    /// The operation completed before the watch fired.
    OperationCompleted,
    Cancelled,
}

/// An event that matched a watch.
struct WatchMatch {
    what: String,
    /// Nanoseconds since the run started.
    fired_ns: u64,
    bound_ns: Option<u64>,
    subject: Option<String>,
}

/// The request for this node's agent; `None` for watches that are polled.
fn request(capabilities: &Capabilities, watch: &Watch, node: &Node) -> Option<WatchRequest> {
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let what = match &watch.what {
        WatchCondition::Log { pattern } => {
            let paths = capabilities.log_files.as_ref()?.log_files(node);
            WatchTarget::Log {
                paths: paths.iter().map(|path| text(path)).collect(),
                pattern: pattern.clone(),
            }
        }
        WatchCondition::File { event, glob } => {
            let folder = capabilities.data.as_ref()?.files_folder(node);
            // `join` leaves an absolute glob unchanged.
            WatchTarget::File {
                glob: text(&folder.join(glob)),
                event: *event,
            }
        }
        WatchCondition::Query(_) | WatchCondition::View { .. } => return None,
    };
    let nth = watch.nth;
    Some(WatchRequest { what, nth })
}

/// Tries each watch and refuses those that do not work. Changes nothing on the nodes.
pub(super) async fn check(setup: &Setup, planned: &[Planned]) -> Result<(), PrepareError> {
    let mut tried: Vec<&Watch> = Vec::new();
    let mut jobs = Vec::new();
    for planned in planned {
        let Some(watch) = planned.watch() else {
            continue;
        };
        if tried.contains(&watch) {
            continue;
        }
        tried.push(watch);
        let id = planned.id;
        for node in &setup.nodes {
            let meant = watch.node.as_ref();
            if meant.is_some_and(|name| node.name.as_str() != name) {
                continue;
            }
            if let Some(request) = request(&setup.capabilities, watch, node) {
                let node = node.clone();
                let key = (id, watch.what.to_string(), node.name.to_string());
                jobs.push((key, async move {
                    // Dropping the watch removes it.
                    start_watch(&node, request).await.map(drop)
                }));
            }
        }
    }
    for ((id, what, node), answer) in join_until(jobs, Instant::now() + scaled(CHECK_LIMIT)).await {
        match answer {
            Some(Ok(())) => {}
            Some(Err(source)) => {
                return Err(PrepareError::Watch { id, what, source });
            }
            None => return Err(PrepareError::NoAnswer { node }),
        }
    }
    Ok(())
}

pub(super) fn missing_to_watch(
    capabilities: &Capabilities,
    what: &WatchCondition,
) -> Option<&'static str> {
    let (name, there) = match what {
        WatchCondition::Log { .. } => ("logs to follow", capabilities.log_files.is_some()),
        WatchCondition::File { .. } => ("data folder to watch", capabilities.data.is_some()),
        WatchCondition::Query(_) => ("answers to queries", capabilities.query.is_some()),
        WatchCondition::View { .. } => (
            "sources of membership to read",
            capabilities.sources.is_some(),
        ),
    };
    (!there).then_some(name)
}

pub(super) fn check_view(
    capabilities: &Capabilities,
    id: u32,
    what: &WatchCondition,
) -> Result<(), PrepareError> {
    let (WatchCondition::View { source, .. }, Some(capabilities)) = (what, &capabilities.sources)
    else {
        return Ok(());
    };
    let stores = capabilities.stores();
    if stores.iter().any(|store| store.source == *source) {
        return Ok(());
    }
    let mut sources: Vec<&str> = stores.iter().map(|store| store.source.as_str()).collect();
    sources.dedup();
    Err(PrepareError::Plan {
        id,
        detail: format!(
            "the system under test keeps no membership in a {source}; there are {}",
            sources.join(", ")
        ),
    })
}

async fn start_watch(
    node: &Node,
    request: WatchRequest,
) -> Result<harness_lab::watch::NodeWatch, TransportError> {
    match node.transport.watches() {
        Some(watches) => watches.watch(request).await,
        None => Err(TransportError::Refused {
            node: node.name.to_string(),
            what: "watch (remedy: SSH)".to_owned(),
            source: std::io::ErrorKind::Unsupported.into(),
        }),
    }
}

/// Waits until the watch fires or the operation of `cue` completes.
pub(super) async fn wait_for(
    context: &LaneContext,
    watch: &Watch,
    mut progress: TriggerProgress,
    cancel: &mut watch::Receiver<bool>,
) -> WatchOutcome {
    let nodes = watched_nodes(&context.cluster.nodes, watch, progress.fired.as_ref());
    let mut watchers = start_watching(context, watch, &nodes, progress.hold.take());
    let seen = async {
        loop {
            match watchers.join_next().await {
                Some(Ok(sighting)) => return sighting,
                Some(Err(error)) => tracing::error!(%error, "a watch aborted"),
                None => return std::future::pending().await,
            }
        }
    };
    let sighting = tokio::select! {
        biased;
        () = cancelled(cancel) => return WatchOutcome::Cancelled,
        sighting = seen => sighting,
        () = progress.operation_completed() => return WatchOutcome::OperationCompleted,
    };
    WatchOutcome::Matched(FiredTrigger {
        triggered: Triggered {
            what: progress.followed_by(&sighting.what),
            fired_ns: sighting.fired_ns,
            due_ns: sighting.fired_ns,
            bound_ns: sighting.bound_ns,
        },
        subject: progress.subject().map(str::to_owned).or(sighting.subject),
        operation: None,
    })
}

/// The nodes to watch: the one that the trigger names; otherwise, for a log or file during an
/// operation, the operation's subject; otherwise all.
fn watched_nodes(nodes: &[Node], watch: &Watch, first: Option<&FiredTrigger>) -> Vec<Node> {
    let of_one_node = match &watch.what {
        WatchCondition::Log { .. } | WatchCondition::File { .. } => true,
        WatchCondition::Query(_) | WatchCondition::View { .. } => false,
    };
    let subject = first.and_then(|first| first.subject.as_ref());
    let name = watch.node.as_ref().or(subject.filter(|_| of_one_node));
    let meant = |node: &&Node| name.is_none_or(|name| node.name.as_str() == name);
    nodes.iter().filter(meant).cloned().collect()
}

fn start_watching(
    context: &LaneContext,
    watch: &Watch,
    nodes: &[Node],
    hold: Option<OperationHold>,
) -> JoinSet<WatchMatch> {
    let mut watchers = JoinSet::new();
    let hold = hold.map(Arc::new);
    match &watch.what {
        WatchCondition::Log { .. } | WatchCondition::File { .. } => {
            for node in nodes {
                if let Some(request) = request(&context.cluster.capabilities, watch, node) {
                    let clock = context.journal.clock();
                    watchers.spawn(follow(node.clone(), request, clock, hold.clone()));
                }
            }
        }
        WatchCondition::Query(Predicate::Sql(statement)) => {
            if let Some(capabilities) = &context.cluster.capabilities.query {
                let poll = SqlPoll {
                    capabilities: Arc::clone(capabilities),
                    nodes: nodes.to_vec(),
                    statement: statement.clone(),
                };
                watchers.spawn(poll_until(poll, context.journal.clock()));
            }
        }
        WatchCondition::Query(Predicate::Http { path, pattern }) => {
            for node in nodes {
                if let Some(capabilities) = &context.cluster.capabilities.query {
                    let poll = HttpPoll {
                        capabilities: Arc::clone(capabilities),
                        node: node.clone(),
                        path: path.clone(),
                        // The parser has validated the pattern.
                        pattern: pattern.as_ref().and_then(|text| Regex::new(text).ok()),
                    };
                    watchers.spawn(poll_until(poll, context.journal.clock()));
                }
            }
        }
        WatchCondition::View {
            source,
            member,
            state,
        } => {
            let member = context
                .cluster
                .nodes
                .iter()
                .find(|node| node.name.as_str() == member);
            if let (Some(capabilities), Some(member)) =
                (&context.cluster.capabilities.sources, member)
            {
                for store in cheap_locations(capabilities.stores(), *source) {
                    for node in nodes {
                        let poll = ViewPoll {
                            capabilities: Arc::clone(capabilities),
                            node: node.clone(),
                            store,
                            member: member.clone(),
                            state: *state,
                        };
                        watchers.spawn(poll_until(poll, context.journal.clock()));
                    }
                }
            }
        }
    }
    watchers
}

/// The locations to read a source from; costly ones only if there are no others.
pub fn cheap_locations(stores: &[SourceStore], source: Source) -> Vec<SourceStore> {
    let of_source = stores.iter().filter(|store| store.source == source);
    let (cheap, costly): (Vec<SourceStore>, Vec<SourceStore>) = of_source
        .copied()
        .partition(|store| store.cost == ReadCost::Low);
    if cheap.is_empty() { costly } else { cheap }
}

fn clip(text: &str) -> String {
    text.chars().take(SHOWN_CHARS).collect()
}

/// Watches a log or file through the node's agent.
async fn follow(
    node: Node,
    request: WatchRequest,
    clock: Arc<dyn JournalClock>,
    mut hold: Option<Arc<OperationHold>>,
) -> WatchMatch {
    let hit = loop {
        let started = start_watch(&node, request.clone()).await;
        drop(hold.take());
        let lost = match started {
            Ok(watching) => match watching.wait_hit().await {
                Ok(hit) => break hit,
                Err(lost) => lost.to_string(),
            },
            Err(error) => chain(&error),
        };
        tracing::warn!(node = %node.name, lost, "restarting a lost watch; events in between are missed");
        sleep(REARM_PAUSE).await;
    };
    let what = match &request.what {
        WatchTarget::Log { .. } => {
            format!("{:?} in {} of {}", clip(&hit.text), hit.path, node.name)
        }
        WatchTarget::File { event, .. } => {
            format!("{} {} on {}", hit.path, event.as_str(), node.name)
        }
    };
    let (fired_ns, bound_ns) = to_run_time(&node, hit.wall_ns, &*clock).await;
    WatchMatch {
        what,
        fired_ns,
        bound_ns,
        subject: Some(node.name.to_string()),
    }
}

/// Converts a node's wall time to run time. Also returns the error bound.
pub(super) async fn to_run_time(
    node: &Node,
    node_wall_ns: i64,
    clock: &dyn JournalClock,
) -> (u64, Option<u64>) {
    let offset = node.transport.clock_offset().await;
    let (run_ns, wall_ns) = (clock.run_ns(), clock.wall_ns());
    match offset {
        Ok(offset) => {
            let ours = node_wall_ns.saturating_sub(offset.wall_offset_ns);
            let ours = u64::try_from(ours).unwrap_or(0);
            let age_ns = wall_ns.saturating_sub(ours);
            (run_ns.saturating_sub(age_ns), Some(offset.bound_ns))
        }
        // Without an offset, the current time is only an upper bound.
        Err(_) => (run_ns, None),
    }
}

/// A condition that is polled.
#[async_trait::async_trait]
trait Poll: Send + Sync {
    /// Describes the observation if the condition holds.
    async fn check(&self) -> Option<String>;

    /// The node that it is about.
    fn subject(&self) -> Option<String>;
}

async fn poll_until(condition: impl Poll + 'static, clock: Arc<dyn JournalClock>) -> WatchMatch {
    let mut before_ns = None;
    loop {
        let polled_ns = clock.run_ns();
        if let Some(what) = condition.check().await {
            let fired_ns = clock.run_ns();
            return WatchMatch {
                what,
                fired_ns,
                bound_ns: before_ns.map(|before_ns| fired_ns.saturating_sub(before_ns)),
                subject: condition.subject(),
            };
        }
        before_ns = Some(polled_ns);
        sleep(POLL_PAUSE).await;
    }
}

struct SqlPoll {
    capabilities: Arc<dyn Query>,
    nodes: Vec<Node>,
    statement: String,
}

#[async_trait::async_trait]
impl Poll for SqlPoll {
    async fn check(&self) -> Option<String> {
        let answer = self
            .capabilities
            .sql(&self.nodes, &self.statement, POLL_LIMIT)
            .await;
        let value = answer.ok()??;
        let holds = match &value {
            Value::Null => false,
            Value::Bool(truth) => *truth,
            Value::Number(number) => number.as_f64() != Some(0.0),
            Value::String(text) => !text.is_empty() && text != "0",
            Value::Array(_) | Value::Object(_) => true,
        };
        holds.then(|| {
            format!(
                "{:?} gave {}",
                clip(&self.statement),
                clip(&value.to_string())
            )
        })
    }

    fn subject(&self) -> Option<String> {
        match self.nodes.as_slice() {
            [node] => Some(node.name.to_string()),
            _ => None,
        }
    }
}

struct HttpPoll {
    capabilities: Arc<dyn Query>,
    node: Node,
    path: String,
    pattern: Option<Regex>,
}

#[async_trait::async_trait]
impl Poll for HttpPoll {
    async fn check(&self) -> Option<String> {
        let answer = self
            .capabilities
            .get(&self.node, &self.path, POLL_LIMIT)
            .await;
        let (status, body) = answer.ok()?;
        let body = String::from_utf8_lossy(&body);
        let found = match &self.pattern {
            None => "",
            Some(pattern) => pattern.find(&body)?.as_str(),
        };
        (200..300).contains(&status).then(|| {
            format!(
                "{} of {} answered {status} {:?}",
                self.path,
                self.node.name,
                clip(found)
            )
        })
    }

    fn subject(&self) -> Option<String> {
        Some(self.node.name.to_string())
    }
}

struct ViewPoll {
    capabilities: Arc<dyn Sources>,
    node: Node,
    store: SourceStore,
    member: Node,
    state: MemberCondition,
}

#[async_trait::async_trait]
impl Poll for ViewPoll {
    async fn check(&self) -> Option<String> {
        let reading = self.capabilities.read(&self.node, &self.store, POLL_LIMIT);
        // The read may ignore its deadline.
        let readings = tokio::time::timeout(POLL_LIMIT, reading).await.ok()?;
        let current = readings.iter().filter(|reading| reading.label != Some(LOG));
        for reading in current {
            let Reading::Members(members) = &reading.reading else {
                continue;
            };
            let found = members
                .iter()
                .find(|listed| is_same_node(listed, &self.member));
            // A node outside the cluster has an empty list, which says nothing about the member.
            if self.state.is(found) && !members.is_empty() {
                let label = reading
                    .label
                    .map_or_else(String::new, |label| format!(" ({label})"));
                return Some(format!(
                    "{}{label} of {} shows {} {}",
                    self.store.source,
                    self.node.name,
                    self.member.name,
                    self.state.as_str()
                ));
            }
        }
        None
    }

    fn subject(&self) -> Option<String> {
        Some(self.member.name.to_string())
    }
}

/// Whether an entry of a list means a node, by name or by address.
pub fn is_same_node(listed: &Member, node: &Node) -> bool {
    let address = |text: &String| {
        let socket = text.parse::<SocketAddr>().map(|socket| socket.ip());
        socket.or_else(|_| text.parse::<IpAddr>()).ok()
    };
    let named = listed.name.as_deref() == Some(node.name.as_str());
    named || listed.address.as_ref().and_then(address) == Some(node.address)
}
