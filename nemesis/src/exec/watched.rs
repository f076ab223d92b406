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

use harness_core::{
    fault::Triggered,
    trigger::{Predicate, Shown, Watch, Watched},
    view::{LOG, Member, Reading, Source},
};
use harness_lab::{
    Node, TransportError,
    capability::{Capabilities, Cost, Place, Query, Sources},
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
    context::{Context, Setup},
    wait::{Cue, Fired, Hold, cancelled},
};
use crate::{
    cluster::{journal::Clock, node::each, report::with_sources},
    error::PrepareError,
    plan::Planned,
};

/// How long trying a watch on all nodes may take before the run.
const CHECK_LIMIT: Duration = Duration::from_secs(60);
/// Pause before a lost watch is restarted.
const REARM_PAUSE: Duration = Duration::from_millis(250);
/// Pause between polls.
const ASK_PAUSE: Duration = Duration::from_millis(50);
/// Timeout of one poll.
const ASK_LIMIT: Duration = Duration::from_secs(2);
/// How much of a line or an answer is recorded.
const SHOWN_CHARS: usize = 160;

pub(super) enum WatchOutcome {
    Seen(Fired),
    /// The operation completed before the watch fired.
    Over,
    Cancelled,
}

/// An event that matched a watch.
struct Sighting {
    what: String,
    /// Nanoseconds since the run started.
    fired_ns: u64,
    bound_ns: Option<u64>,
    subject: Option<String>,
}

/// The request for this node's agent; `None` for watches that are polled.
fn request(can: &Capabilities, watch: &Watch, node: &Node) -> Option<WatchRequest> {
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let what = match &watch.what {
        Watched::Log { pattern } => {
            let paths = can.log_files.as_ref()?.log_files(node);
            WatchTarget::Log {
                paths: paths.iter().map(|path| text(path)).collect(),
                pattern: pattern.clone(),
            }
        }
        Watched::File { event, glob } => {
            let folder = can.data.as_ref()?.files_folder(node);
            // `join` leaves an absolute glob unchanged.
            WatchTarget::File {
                glob: text(&folder.join(glob)),
                event: *event,
            }
        }
        Watched::Query(_) | Watched::View { .. } => return None,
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
        if let Some(missing) = missing_to_watch(&setup.can, &watch.what) {
            let missing = vec![missing];
            return Err(PrepareError::Missing {
                kind: planned.kind.name,
                missing,
            });
        }
        if tried.contains(&watch) {
            continue;
        }
        tried.push(watch);
        let id = planned.id;
        check_view(setup, id, &watch.what)?;
        for node in &setup.nodes {
            let meant = watch.node.as_ref();
            if meant.is_some_and(|name| node.name.as_str() != name) {
                continue;
            }
            if let Some(request) = request(&setup.can, watch, node) {
                let node = node.clone();
                let key = (id, watch.what.to_string(), node.name.to_string());
                jobs.push((key, async move {
                    // Dropping the watch removes it.
                    begin(&node, request).await.map(drop)
                }));
            }
        }
    }
    for ((id, what, node), answer) in each(jobs, Instant::now() + CHECK_LIMIT).await {
        match answer {
            Some(Ok(())) => {}
            Some(Err(source)) => {
                return Err(PrepareError::Watch { id, what, source });
            }
            None => return Err(PrepareError::Silent { node }),
        }
    }
    Ok(())
}

fn missing_to_watch(can: &Capabilities, what: &Watched) -> Option<&'static str> {
    let (name, there) = match what {
        Watched::Log { .. } => ("logs to follow", can.log_files.is_some()),
        Watched::File { .. } => ("data folder to watch", can.data.is_some()),
        Watched::Query(_) => ("answers to queries", can.query.is_some()),
        Watched::View { .. } => ("sources of membership to read", can.sources.is_some()),
    };
    (!there).then_some(name)
}

fn check_view(setup: &Setup, id: u32, what: &Watched) -> Result<(), PrepareError> {
    let (Watched::View { source, .. }, Some(can)) = (what, &setup.can.sources) else {
        return Ok(());
    };
    let places = can.places();
    if places.iter().any(|place| place.source == *source) {
        return Ok(());
    }
    let mut sources: Vec<&str> = places.iter().map(|place| place.source.as_str()).collect();
    sources.dedup();
    Err(PrepareError::Plan {
        id,
        detail: format!(
            "the system under test keeps no membership in a {source}; there are {}",
            sources.join(", ")
        ),
    })
}

async fn begin(
    node: &Node,
    request: WatchRequest,
) -> Result<harness_lab::watch::Watching, TransportError> {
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
    context: &Context,
    watch: &Watch,
    mut cue: Cue,
    cancel: &mut watch::Receiver<bool>,
) -> WatchOutcome {
    let nodes = watched_nodes(&context.cluster.nodes, watch, cue.fired.as_ref());
    let mut looking = start_watching(context, watch, &nodes, cue.hold.take());
    let seen = async {
        loop {
            match looking.join_next().await {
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
        () = cue.operation_completed() => return WatchOutcome::Over,
    };
    WatchOutcome::Seen(Fired {
        triggered: Triggered {
            what: cue.followed_by(&sighting.what),
            fired_ns: sighting.fired_ns,
            due_ns: sighting.fired_ns,
            bound_ns: sighting.bound_ns,
        },
        subject: cue.subject().map(str::to_owned).or(sighting.subject),
    })
}

/// The nodes to watch: the one that the trigger names; otherwise, for a log or file during an
/// operation, the operation's subject; otherwise all.
fn watched_nodes(nodes: &[Node], watch: &Watch, first: Option<&Fired>) -> Vec<Node> {
    let of_one_node = match &watch.what {
        Watched::Log { .. } | Watched::File { .. } => true,
        Watched::Query(_) | Watched::View { .. } => false,
    };
    let subject = first.and_then(|first| first.subject.as_ref());
    let name = watch.node.as_ref().or(subject.filter(|_| of_one_node));
    let meant = |node: &&Node| name.is_none_or(|name| node.name.as_str() == name);
    nodes.iter().filter(meant).cloned().collect()
}

fn start_watching(
    context: &Context,
    watch: &Watch,
    nodes: &[Node],
    hold: Option<Hold>,
) -> JoinSet<Sighting> {
    let mut looking = JoinSet::new();
    let hold = hold.map(Arc::new);
    match &watch.what {
        Watched::Log { .. } | Watched::File { .. } => {
            for node in nodes {
                if let Some(request) = request(&context.cluster.can, watch, node) {
                    let clock = context.journal.clock();
                    looking.spawn(follow(node.clone(), request, clock, hold.clone()));
                }
            }
        }
        Watched::Query(Predicate::Sql(statement)) => {
            if let Some(can) = &context.cluster.can.query {
                let ask = Statement {
                    can: Arc::clone(can),
                    nodes: nodes.to_vec(),
                    statement: statement.clone(),
                };
                looking.spawn(ask_until(ask, context.journal.clock()));
            }
        }
        Watched::Query(Predicate::Http { path, pattern }) => {
            for node in nodes {
                if let Some(can) = &context.cluster.can.query {
                    let ask = Get {
                        can: Arc::clone(can),
                        node: node.clone(),
                        path: path.clone(),
                        // The parser has validated the pattern.
                        pattern: pattern.as_ref().and_then(|text| Regex::new(text).ok()),
                    };
                    looking.spawn(ask_until(ask, context.journal.clock()));
                }
            }
        }
        Watched::View {
            source,
            member,
            state,
        } => {
            let member = context
                .cluster
                .nodes
                .iter()
                .find(|node| node.name.as_str() == member);
            if let (Some(can), Some(member)) = (&context.cluster.can.sources, member) {
                for place in cheap_places(can.places(), *source) {
                    for node in nodes {
                        let ask = Look {
                            can: Arc::clone(can),
                            node: node.clone(),
                            place,
                            member: member.clone(),
                            state: *state,
                        };
                        looking.spawn(ask_until(ask, context.journal.clock()));
                    }
                }
            }
        }
    }
    looking
}

/// The locations to read a source from; costly ones only if there are no others.
fn cheap_places(places: &[Place], source: Source) -> Vec<Place> {
    let of_source = places.iter().filter(|place| place.source == source);
    let (cheap, costly): (Vec<Place>, Vec<Place>) = of_source
        .copied()
        .partition(|place| place.cost == Cost::Low);
    if cheap.is_empty() { costly } else { cheap }
}

fn clip(text: &str) -> String {
    text.chars().take(SHOWN_CHARS).collect()
}

/// Watches a log or file through the node's agent.
async fn follow(
    node: Node,
    request: WatchRequest,
    clock: Arc<dyn Clock>,
    mut hold: Option<Arc<Hold>>,
) -> Sighting {
    let hit = loop {
        let begun = begin(&node, request.clone()).await;
        drop(hold.take());
        let lost = match begun {
            Ok(watching) => match watching.seen().await {
                Ok(hit) => break hit,
                Err(lost) => lost.to_string(),
            },
            Err(error) => with_sources(&error),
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
    let (fired_ns, bound_ns) = on_our_clock(&node, hit.wall_ns, &*clock).await;
    Sighting {
        what,
        fired_ns,
        bound_ns,
        subject: Some(node.name.to_string()),
    }
}

/// Converts a node's wall time to run time. Also returns the error bound.
pub(super) async fn on_our_clock(
    node: &Node,
    node_wall_ns: i64,
    clock: &dyn Clock,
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
    async fn ask(&self) -> Option<String>;

    /// The node that it is about.
    fn subject(&self) -> Option<String>;
}

async fn ask_until(asked: impl Poll + 'static, clock: Arc<dyn Clock>) -> Sighting {
    let mut before_ns = None;
    loop {
        let asked_ns = clock.run_ns();
        if let Some(what) = asked.ask().await {
            let fired_ns = clock.run_ns();
            return Sighting {
                what,
                fired_ns,
                bound_ns: before_ns.map(|before_ns| fired_ns.saturating_sub(before_ns)),
                subject: asked.subject(),
            };
        }
        before_ns = Some(asked_ns);
        sleep(ASK_PAUSE).await;
    }
}

struct Statement {
    can: Arc<dyn Query>,
    nodes: Vec<Node>,
    statement: String,
}

#[async_trait::async_trait]
impl Poll for Statement {
    async fn ask(&self) -> Option<String> {
        let answer = self.can.sql(&self.nodes, &self.statement, ASK_LIMIT).await;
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

struct Get {
    can: Arc<dyn Query>,
    node: Node,
    path: String,
    pattern: Option<Regex>,
}

#[async_trait::async_trait]
impl Poll for Get {
    async fn ask(&self) -> Option<String> {
        let answer = self.can.get(&self.node, &self.path, ASK_LIMIT).await;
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

struct Look {
    can: Arc<dyn Sources>,
    node: Node,
    place: Place,
    member: Node,
    state: Shown,
}

#[async_trait::async_trait]
impl Poll for Look {
    async fn ask(&self) -> Option<String> {
        let reading = self.can.read(&self.node, &self.place, ASK_LIMIT);
        // The read may ignore its deadline.
        let readings = tokio::time::timeout(ASK_LIMIT, reading).await.ok()?;
        let of_now = readings.iter().filter(|reading| reading.label != Some(LOG));
        for reading in of_now {
            let Reading::Members(members) = &reading.reading else {
                continue;
            };
            let found = members.iter().find(|listed| is(listed, &self.member));
            // A node outside the cluster has an empty list, which says nothing about the member.
            if self.state.is(found) && !members.is_empty() {
                let label = reading
                    .label
                    .map_or_else(String::new, |label| format!(" ({label})"));
                return Some(format!(
                    "{}{label} of {} shows {} {}",
                    self.place.source,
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
fn is(listed: &Member, node: &Node) -> bool {
    let address = |text: &String| {
        let socket = text.parse::<SocketAddr>().map(|socket| socket.ip());
        socket.or_else(|_| text.parse::<IpAddr>()).ok()
    };
    let named = listed.name.as_deref() == Some(node.name.as_str());
    named || listed.address.as_ref().and_then(address) == Some(node.address)
}
