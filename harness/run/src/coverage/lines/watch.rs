//! Keeps probes on the changed lines, with one task for each program on each node.
//!
//! 1. A probe is on a file, so it covers every process of the node that runs the file: daemons that restart, and
//!    commands.
//! 2. A site that has reported all its hits on one node is hot, and its probe is removed on every node. Containers
//!    share the file, so a probe that stays on one node would still stop the processes of all.
//! 3. The hot sites get their probes again when the load begins, so that forming does not use up their reports.
//! 4. A new probe is armed before the old one is removed, so no other site misses a hit meanwhile.
//! 5. A probe that is lost with its node, or is refused, is armed again. A node may reboot, or get the build later.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use harness_core::{campaign::lines::SourceLine, order::OrderBy};
use harness_lab::{
    Node, TransportError,
    patience::scaled,
    probe::{Probe, ProbeOrder, Probes, Site},
    remedy::chain,
};
use harness_nemesis::line_points::LinePlan;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

/// How often the hits are looked at. A hot line costs a few microseconds for each hit, for up to two of these.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a probe was refused.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// How long a node may take to remove a probe and send its last hits.
const DISARM_LIMIT: Duration = Duration::from_secs(5);
/// The reports that the sites of one probe share, so that a large change costs no more than a small one.
const REPORTS_PER_PROBE: u64 = 4096;
const MIN_REPORTS_PER_SITE: u64 = 2;
/// Enough for each request that a walk through the API sends to one route.
const MAX_REPORTS_PER_SITE: u64 = 256;

/// The changed lines in one program or library.
struct WatchedProgram {
    path: PathBuf,
    /// Each site once, although several lines may begin at one instruction.
    sites: Vec<Site>,
    /// Each line with the indices of its sites.
    lines: Vec<(SourceLine, Vec<usize>)>,
    reports_per_site: u64,
}

impl WatchedProgram {
    fn all_of(plan: &LinePlan) -> Vec<Self> {
        let mut by_program: BTreeMap<&Path, Vec<(&SourceLine, &[Site])>> = BTreeMap::new();
        for line in &plan.lines {
            for found in &line.on_change {
                let lines = by_program.entry(&found.program).or_default();
                lines.push((&line.place, &found.sites));
            }
        }
        let programs = by_program.iter();
        Vec::from_iter(programs.map(|(path, lines)| Self::new(path, lines)))
    }

    fn new(path: &Path, given: &[(&SourceLine, &[Site])]) -> Self {
        let (mut sites, mut lines) = (Vec::new(), Vec::new());
        let mut by_offset = BTreeMap::new();
        for (place, of_line) in given {
            let indices = of_line.iter().map(|site| {
                *by_offset.entry(site.offset).or_insert_with(|| {
                    sites.push(*site);
                    sites.len() - 1
                })
            });
            lines.push(((*place).clone(), indices.collect()));
        }
        let share = REPORTS_PER_PROBE / sites.len().max(1) as u64;
        Self {
            path: path.to_owned(),
            sites,
            lines,
            reports_per_site: share.clamp(MIN_REPORTS_PER_SITE, MAX_REPORTS_PER_SITE),
        }
    }
}

/// The name of a node, and what arms probes on it.
type NamedProbes = (String, Arc<dyn Probes>);

struct NodeProbes(Node);

#[async_trait]
impl Probes for NodeProbes {
    async fn arm(&self, order: ProbeOrder) -> Result<Probe, TransportError> {
        match self.0.transport.probes() {
            Some(probes) => probes.arm(order).await,
            None => Err(TransportError::Refused {
                node: self.0.name.to_string(),
                what: format!("probe {}", order.path.display()),
                source: io::Error::other("its transport cannot arm probes (remedy: SSH)"),
            }),
        }
    }
}

/// What the tasks of one program share.
#[derive(Default)]
struct SharedState {
    hot_sites: BTreeSet<usize>,
    /// How often the hot sites were forgotten.
    restarts: u32,
    is_over: bool,
}

/// Dropping it removes the probes.
pub(crate) struct LineWatch {
    states: Vec<watch::Sender<SharedState>>,
    tasks: JoinSet<ProgramHits>,
}

impl LineWatch {
    /// Returns when every node has armed its probes or has refused them.
    pub async fn arm(plan: &LinePlan, nodes: &[Node]) -> Self {
        let named = nodes.iter().map(|node| {
            let probes: Arc<dyn Probes> = Arc::new(NodeProbes(node.clone()));
            (node.name.to_string(), probes)
        });
        let named = Vec::from_iter(named);
        Self::arm_with(plan, &named).await
    }

    async fn arm_with(plan: &LinePlan, nodes: &[NamedProbes]) -> Self {
        let (mut states, mut arming) = (Vec::new(), JoinSet::new());
        for program in WatchedProgram::all_of(plan) {
            let (program, state) = (Arc::new(program), watch::Sender::default());
            for node in nodes {
                let mut watcher = Watcher::new(node, &program, &state);
                arming.spawn(async move {
                    watcher.update().await;
                    watcher
                });
            }
            states.push(state);
        }
        let mut tasks = JoinSet::new();
        for watcher in arming.join_all().await {
            tasks.spawn(watcher.run());
        }
        Self { states, tasks }
    }

    /// Watches the hot sites again.
    pub fn restart(&self) {
        for state in &self.states {
            state.send_modify(|state| {
                state.restarts += u32::from(!state.hot_sites.is_empty());
                state.hot_sites.clear();
            });
        }
    }

    /// Removes the probes, and returns their hits in the order of the nodes' names.
    pub async fn finish(self) -> Vec<ProgramHits> {
        for state in &self.states {
            state.send_modify(|state| state.is_over = true);
        }
        let mut all = self.tasks.join_all().await;
        all.order_by(|a, b| (&a.node, a.program()).cmp(&(&b.node, b.program())));
        all
    }
}

/// What the probes of one program have seen on one node.
pub(crate) struct ProgramHits {
    pub node: String,
    program: Arc<WatchedProgram>,
    /// The times of the hits on the node's wall clock, for each site that has had a probe.
    wall_ns: BTreeMap<usize, Vec<i64>>,
    hot_sites: BTreeSet<usize>,
    /// Why the last attempt to arm the probes failed.
    refusal: Option<String>,
}

pub(crate) struct LineHits<'a> {
    pub place: &'a SourceLine,
    pub wall_ns: &'a [i64],
    pub is_hot: bool,
}

impl ProgramHits {
    pub fn program(&self) -> &Path {
        &self.program.path
    }

    /// Why the program was never watched on this node.
    pub fn problem(&self) -> Option<String> {
        self.refusal.clone().filter(|_| self.wall_ns.is_empty())
    }

    /// One execution of a line can pass several of its sites, so the times are those of its most frequent site.
    pub fn of_watched_lines(&self) -> impl Iterator<Item = LineHits<'_>> {
        self.program.lines.iter().filter_map(|(place, sites)| {
            let watched = sites.iter().filter_map(|site| self.wall_ns.get(site));
            Some(LineHits {
                place,
                wall_ns: watched.max_by_key(|times| times.len())?,
                is_hot: sites.iter().any(|site| self.hot_sites.contains(site)),
            })
        })
    }
}

struct ArmedSites {
    probe: Probe,
    /// For each site of the probe, its index among the sites of the program.
    sites: Vec<usize>,
    /// The shared count of restarts when it was armed.
    restarts: u32,
}

struct Watcher {
    probes: Arc<dyn Probes>,
    state: watch::Sender<SharedState>,
    armed: Option<ArmedSites>,
    hits: ProgramHits,
}

impl Watcher {
    fn new(
        (node, probes): &NamedProbes,
        program: &Arc<WatchedProgram>,
        state: &watch::Sender<SharedState>,
    ) -> Self {
        Self {
            probes: Arc::clone(probes),
            state: state.clone(),
            armed: None,
            hits: ProgramHits {
                node: node.clone(),
                program: Arc::clone(program),
                wall_ns: BTreeMap::new(),
                hot_sites: BTreeSet::new(),
                refusal: None,
            },
        }
    }

    async fn run(mut self) -> ProgramHits {
        let (mut changes, mut end) = (self.state.subscribe(), self.state.subscribe());
        let watching = async {
            loop {
                let is_refused = self.hits.refusal.is_some();
                let pause = if is_refused {
                    RETRY_INTERVAL
                } else {
                    POLL_INTERVAL
                };
                tokio::select! {
                    () = sleep(pause) => {}
                    _ = changes.changed() => {}
                }
                self.update().await;
            }
        };
        let is_over = async { drop(end.wait_for(|state| state.is_over).await) };
        tokio::select! {
            biased;
            () = is_over => {}
            () = watching => {}
        }
        if let Some(armed) = &self.armed {
            // If the node does not answer, the hits that it has reported still count.
            let _ = timeout(scaled(DISARM_LIMIT), armed.probe.disarm()).await;
        }
        self.replace_probe(None);
        self.hits
    }

    /// Replaces the probe, unless it has exactly the sites that are to be watched now.
    async fn update(&mut self) {
        let is_lost = self.publish_hot_sites();
        let (sites, restarts) = {
            let state = self.state.borrow();
            let all = 0..self.hits.program.sites.len();
            let wanted = all.filter(|site| !state.hot_sites.contains(site));
            (Vec::from_iter(wanted), state.restarts)
        };
        let is_current = |armed: &ArmedSites| armed.sites == sites && armed.restarts == restarts;
        if self.armed.as_ref().is_some_and(is_current) && !is_lost {
            return;
        }
        if sites.is_empty() {
            return self.replace_probe(None);
        }
        let probe = match self.arm(&sites).await {
            Ok(probe) => probe,
            Err(refusal) => {
                self.hits.refusal = Some(refusal);
                return;
            }
        };
        self.hits.refusal = None;
        if let Some(old) = &self.armed {
            let _ = timeout(scaled(DISARM_LIMIT), old.probe.disarm()).await;
        }
        self.replace_probe(Some(ArmedSites {
            probe,
            sites,
            restarts,
        }));
    }

    /// Adds the sites that have used up their reports to the shared ones. Returns whether the probe is lost.
    fn publish_hot_sites(&self) -> bool {
        let Some(armed) = &self.armed else {
            return false;
        };
        let progress = armed.probe.progress();
        let limit = self.hits.program.reports_per_site;
        let last_reports = progress.hits.iter().filter(|hit| hit.hit >= limit);
        let hot = last_reports.filter_map(|hit| armed.sites.get(hit.site as usize));
        // The other tasks find them at their next poll. Waking them would arm a probe for each site that turns hot.
        self.state.send_if_modified(|state| {
            if state.restarts == armed.restarts {
                state.hot_sites.extend(hot);
            }
            false
        });
        progress.end.is_some()
    }

    async fn arm(&self, sites: &[usize]) -> Result<Probe, String> {
        let program = &self.hits.program;
        let order = ProbeOrder {
            path: program.path.clone(),
            sites: sites.iter().map(|site| program.sites[*site]).collect(),
            report_hits: program.reports_per_site,
            fire: None,
            keep: None,
        };
        self.probes.arm(order).await.map_err(|error| chain(&error))
    }

    /// Keeps the hits of the present probe, and drops it.
    fn replace_probe(&mut self, next: Option<ArmedSites>) {
        // Later hits were seen by both probes.
        let overlap_ns = next.as_ref().map(|next| next.probe.armed().monotonic_ns);
        let Some(old) = std::mem::replace(&mut self.armed, next) else {
            return;
        };
        let unprobed = &old.probe.armed().unprobed;
        for (number, site) in (0..).zip(&old.sites) {
            if !unprobed.contains(&number) {
                self.hits.wall_ns.entry(*site).or_default();
            }
        }
        let progress = old.probe.progress();
        // The clock of a node that lost its probe may have started again.
        let overlap_ns = overlap_ns.filter(|_| matches!(progress.end, Some(Ok(_))));
        for hit in progress.hits {
            if let Some(site) = old.sites.get(hit.site as usize)
                && overlap_ns.is_none_or(|overlap_ns| hit.monotonic_ns < overlap_ns)
            {
                let times = self.hits.wall_ns.entry(*site).or_default();
                times.push(hit.wall_ns);
            }
        }
        let hot_sites = &self.state.borrow().hot_sites;
        self.hits.hot_sites.clone_from(hot_sites);
    }
}

#[cfg(test)]
mod tests;
