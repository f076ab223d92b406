//! What a sweep or a trace is to do, validated before anything is changed.

use std::{collections::BTreeMap, path::Path, time::Duration};

use harness_capabilities::Capabilities;
use harness_config::yaml::read_text;
use harness_core::{
    length,
    sweep::{FORMAT_VERSION, RESTART, SweepFault, SweepHead, SweepOp, Victim},
};
use harness_lab::{Node, lab::Lab, provider::LabSpec};
use harness_nemesis::{fault::Fault, faults};
use harness_run::{clock, conduct::PointSetup};
use harness_workloads::{
    systems::{System, alterations, from_file},
    workload::{
        membership::{self, SINGLE_CHANGE_MEMBERS_MIN},
        set,
    },
};
use regex::Regex;

use crate::{
    campaign::absolute,
    failure::{Failure, chain},
    lab::{self, LabChoice},
    options::ChosenSystem,
};

/// Default initial cluster size for a join or a procedure.
const MEMBERS_JOIN: usize = 3;
/// Default initial cluster size for a remove: three voters and the member to remove.
const MEMBERS_REMOVE: usize = 4;
/// Maximum number of names in a `--points` file.
const POINTS_LIMIT: usize = 10_000;
const POINTS_FILE_LIMIT_BYTES: u64 = 8 * 1024 * 1024;
const OP_TIMEOUT: Duration = Duration::from_secs(45);
const FAULT_ON: Duration = Duration::from_secs(20);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The options of `harness sweep` that define it, as the user wrote them.
#[derive(Default)]
pub struct SweepChoice<'a> {
    pub op: &'a str,
    pub fail_by: Option<&'a str>,
    pub upgrade_to: Option<&'a str>,
    /// The default is the node that joins or is removed.
    pub victim: Option<&'a str>,
    /// `functions`, the default, or `files`.
    pub at: Option<&'a str>,
    /// The default is `kill` at functions, and `lose-writes` at files.
    pub fault: Option<&'a str>,
    pub members: Option<usize>,
    pub pattern: Option<&'a str>,
    /// A file that names functions.
    pub points: Option<&'a Path>,
}

impl SweepChoice<'_> {
    fn is_at_files(&self) -> Result<bool, Failure> {
        let at = self.at.unwrap_or("functions");
        Ok(one_of("at", at, &["functions", "files"], |word| word)? == "files")
    }

    /// The fault without its option `process`, and that option.
    fn fault_and_process(&self) -> (Option<String>, Option<&str>) {
        let pieces = self.fault.iter().flat_map(|given| given.split('/'));
        let others = Vec::from_iter(
            pieces
                .clone()
                .filter(|piece| !piece.starts_with("process=")),
        );
        (
            self.fault.map(|_| others.join("/")),
            pieces
                .filter_map(|piece| piece.strip_prefix("process="))
                .next_back(),
        )
    }

    /// The data workload, if the operation leaves the members as they are.
    fn workload(&self, system: &ChosenSystem) -> Result<Option<&'static str>, Failure> {
        let offered = system.descriptor.offered_workloads();
        let mut data = Vec::from_iter(offered.iter().map(|workload| workload.name));
        data.retain(|name| *name != membership::DESCRIPTOR.name);
        let problem = match (
            self.op,
            data.iter()
                .min_by_key(|name| **name != set::DESCRIPTOR.name),
        ) {
            (op, _) if op != RESTART && data.len() < offered.len() => return Ok(None),
            (RESTART | membership::FORM, Some(name)) => return Ok(Some(name)),
            (RESTART, None) => {
                "has no data workload, by which a restart is judged; sweep a join or a remove"
            }
            _ => "has fixed members; write form or restart",
        };
        Err(Failure::usage(format!(
            "only: {} {problem}",
            system.descriptor.name
        )))
    }

    fn fault(&self) -> Result<SweepFault, Failure> {
        match self.fault_and_process().0.as_deref() {
            // As `run` spells them.
            Some("lose-writes/names=lost") => Ok(SweepFault::LoseNames),
            Some("lose-writes/tear=yes") => Ok(SweepFault::TearWrites),
            Some(given) => one_of("nemesis", given, SweepFault::ALL, SweepFault::as_str),
            None if self.is_at_files()? => Ok(SweepFault::LoseWrites),
            None => Ok(SweepFault::Kill),
        }
    }

    /// Whether the system must be configured with `--data-layer`.
    pub fn needs_layer(&self) -> Result<bool, Failure> {
        Ok(self.is_at_files()? || self.fault()?.is_simulated_cut())
    }
}

/// How many clusters work at once.
#[derive(Clone, Copy)]
pub enum ClusterCount {
    /// A built-in lab whose size is not given gets the nodes for them.
    Jobs(usize),
    Parallel(usize),
}

/// How the points are chosen.
#[derive(Clone, Debug)]
pub enum PointSelection {
    /// The functions of the system's own packages that the operation enters and an idle cluster does not.
    Own,
    /// Like `Own`, but among all functions of the program that match.
    Matching(Regex),
    /// These, in this order; nothing is traced.
    Named(Vec<String>),
}

pub struct SweepRequest {
    pub system: ChosenSystem,
    /// Operation, victim, fault, members.
    pub head: SweepHead,
    pub points: PointSelection,
    pub lab: LabChoice,
    /// Timeout for settling.
    pub settle_limit: Duration,
    pub op_timeout: Duration,
    /// How long the fault is active, unless the operation completes first.
    pub fault_on: Duration,
    pub sample_interval: Duration,
    /// Try only the first n points.
    pub first: Option<usize>,
    pub try_repairs: bool,
}

impl SweepRequest {
    pub fn new(
        system: ChosenSystem,
        choice: &SweepChoice<'_>,
        lab: LabChoice,
    ) -> Result<Self, Failure> {
        let all = Vec::from_iter(
            SweepOp::ALL
                .iter()
                .map(|op| (*op, op.as_str()))
                .chain([(SweepOp::Form, RESTART)]),
        );
        let (op, _) = one_of("only", choice.op, &all, |(_, word)| word)?;
        let is_fixed = choice.workload(&system)?.is_some();
        let fail_by = match (op, choice.fail_by) {
            (SweepOp::FailedJoin, given) => Some(system.descriptor.join_failure(given)?),
            (_, None) => None,
            (op, Some(_)) => {
                return Err(Failure::usage(format!(
                    "fail-by: a {op} is expected to succeed; leave it out, or use --only failed-join"
                )));
            }
        };
        let victim = victim(op, choice, is_fixed)?;
        let fault = choice.fault()?;
        match (op, choice.upgrade_to) {
            (SweepOp::Upgrade, None) => {
                return Err(Failure::usage(
                    "only: upgrade needs a release; add --upgrade-to",
                ));
            }
            (SweepOp::Upgrade, Some(_)) | (_, None) => {}
            (_, Some(_)) => {
                return Err(Failure::usage(
                    "upgrade-to: only an upgrade has a release; leave it out, or use --only upgrade",
                ));
            }
        }
        let members = choice.members.unwrap_or(match op {
            _ if is_fixed => from_file::of(system.descriptor)
                .map(|loaded| loaded.definition)
                .filter(|file| file.check_nodes(MEMBERS_JOIN).is_err())
                .map_or(MEMBERS_JOIN, |file| file.fewest_nodes()),
            SweepOp::Form => 1,
            SweepOp::Remove => MEMBERS_REMOVE,
            _ => MEMBERS_JOIN,
        });
        let named = choice.points.map(names_in).transpose()?.unwrap_or_default();
        let unchanged = PointSetup::new(&*system.configured.on(&[])).unchanged;
        let head = SweepHead {
            format_version: FORMAT_VERSION,
            system: system.descriptor.name.to_owned(),
            system_arguments: stored_arguments(&system, choice, &lab)?,
            system_config: system.configured.stored.clone(),
            system_versions: BTreeMap::new(),
            suite: String::new(),
            op,
            fail_by,
            victim,
            fault,
            members,
            pattern: choice
                .pattern
                .filter(|_| named.is_empty())
                .map(str::to_owned),
            named,
            started_wall_ns: 0,
            unchanged_ms: length::ms(unchanged),
        };
        Self::of_head(system, head, lab)
    }

    /// The sweep that a journal began.
    pub fn of_head(system: ChosenSystem, head: SweepHead, lab: LabChoice) -> Result<Self, Failure> {
        let is_alone = head.op == SweepOp::Form && head.workload().is_none();
        if is_alone && head.members != 1 {
            return Err(Failure::usage(
                "initial: form makes a cluster of one; leave it out",
            ));
        }
        if !is_alone && head.members < SINGLE_CHANGE_MEMBERS_MIN {
            return Err(Failure::usage(format!(
                "initial: {} is too few; use at least {SINGLE_CHANGE_MEMBERS_MIN}",
                head.members
            )));
        }
        let processes = system.configured.on(&[]).capabilities().processes();
        let names = Vec::from_iter(processes.iter().map(|process| process.name()));
        if let Some(name) = head.process().filter(|name| !names.contains(name)) {
            let others = String::from_iter(names.iter().map(|name| format!(", or write {name}")));
            return Err(Failure::usage(format!(
                "nemesis: the system has no process {name:?}; leave it out{others}"
            )));
        }
        let points = match &head.pattern {
            _ if !head.named.is_empty() => PointSelection::Named(head.named.clone()),
            None => PointSelection::Own,
            Some(pattern) => Regex::new(pattern)
                .map(PointSelection::Matching)
                .map_err(|error| Failure::usage(format!("match: {}", chain(&error))))?,
        };
        Ok(Self {
            settle_limit: PointSetup::new(&*system.configured.on(&[])).settle_limit,
            system,
            head,
            points,
            lab,
            op_timeout: OP_TIMEOUT,
            fault_on: FAULT_ON,
            sample_interval: SAMPLE_INTERVAL,
            first: None,
            try_repairs: true,
        })
    }

    /// The options that have no field in the head, by name: those of the system, its lab, its build, and `upgrade-to`.
    pub fn options(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.head.system_arguments.as_chunks().0.iter();
        pairs.map(|[flag, value]| (flag.trim_start_matches('-'), value.as_str()))
    }

    /// Completes the head of a new sweep, and returns it.
    pub(super) fn begin(&mut self, versions: BTreeMap<String, String>, up: &Lab) -> SweepHead {
        let recipe = up.record.spec.recipe();
        self.head.suite = recipe.map_or_else(String::new, |recipe| recipe.suite().to_string());
        self.head.system_versions = versions;
        self.head.started_wall_ns = clock::wall_ns();
        self.head.clone()
    }

    pub(super) async fn versions(&self, up: &Lab) -> Result<BTreeMap<String, String>, Failure> {
        // The last point of an earlier sweep may have upgraded them.
        for node in &up.nodes {
            alterations::undo(node).await.map_err(Failure::harness_of)?;
        }
        let system = self.system.configured.on(&up.nodes[..1]);
        let versions = system.versions(&up.nodes[0]).await;
        versions.map_err(Failure::usage_of)
    }

    /// The kind of its fault, and that fault's options.
    pub(super) fn fault(&self) -> (&'static Fault, &'static [&'static str]) {
        match self.head.fault {
            SweepFault::Kill => (&faults::kill::FAULT, &[]),
            SweepFault::PausePartition => (&faults::partition::FAULT, &[]),
            SweepFault::LoseWrites => (&faults::lose_writes::FAULT, &[]),
            SweepFault::LoseNames => (&faults::lose_writes::FAULT, &["names=lost"]),
            SweepFault::TearWrites => (&faults::lose_writes::FAULT, &["tear=yes"]),
            SweepFault::PowerCut => (&faults::power_cut::FAULT, &[]),
        }
    }

    /// How long all sources must stay unchanged.
    pub(super) fn unchanged(&self) -> Duration {
        Duration::from_millis(self.head.unchanged_ms)
    }

    pub(super) fn nodes_per_cluster(&self) -> usize {
        let joiners = usize::from(matches!(self.head.op, SweepOp::Join | SweepOp::FailedJoin));
        self.head.members.saturating_add(joiners)
    }

    /// The node of a cell that joins, is removed, or forms the cluster.
    pub(super) fn subject<'a>(&self, nodes: &'a [Node]) -> &'a Node {
        let mut hosts = (0..self.nodes_per_cluster())
            .filter(|at| self.head.workload().is_none() || self.has_points(*at));
        let at = if self.head.victim == Victim::First {
            hosts.next()
        } else {
            hosts.next_back()
        };
        &nodes[at.unwrap_or(0)]
    }

    /// Whether the node at this position of a cell runs the process that has the points.
    fn has_points(&self, at: usize) -> bool {
        let capabilities = self.system.configured.on(&[]).capabilities();
        capabilities
            .process(self.head.process())
            .is_none_or(|process| process.runs_on(at))
    }

    /// For the process that has the points.
    pub(super) fn watched(&self, system: &dyn System) -> Capabilities {
        let all = system.capabilities();
        all.narrowed(all.process(self.head.process()).as_ref())
    }

    /// Whether the operation begins on empty nodes.
    pub(super) fn forms(&self) -> bool {
        self.head.operation() == membership::FORM
    }

    /// The lab of a sweep, and the number of its clusters.
    pub fn lab_for(&mut self, clusters: Option<ClusterCount>) -> Result<(LabSpec, usize), Failure> {
        let needed = self.nodes_per_cluster();
        let (flag, given) = match clusters {
            Some(ClusterCount::Jobs(jobs)) => {
                if jobs > 0 && self.lab.lab.is_none() {
                    self.lab.nodes.get_or_insert(jobs.saturating_mul(needed));
                }
                ("jobs", Some(jobs))
            }
            Some(ClusterCount::Parallel(count)) => ("parallel", Some(count)),
            None => ("jobs", None),
        };
        let spec = lab::spec_with(&self.lab, self.system.configured.software)?;
        let (kind, _) = self.fault();
        kind.check_machines(spec.traits().has_machines)
            .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
        let nodes = spec.node_names().len();
        match given.unwrap_or((nodes / needed).max(1)) {
            0 => Err(Failure::usage(format!(
                "{flag}: 0 is too few; use at least 1, or leave it out"
            ))),
            count if count > nodes / needed => Err(Failure::usage(format!(
                "nodes: a sweep of {} with {} members, {count} at once, needs {} nodes ({needed} for each cluster), and the lab has {nodes}; \
                 use a larger lab, a smaller --{flag}, or a smaller --initial",
                self.head.operation(),
                self.head.members,
                needed.saturating_mul(count)
            ))),
            count => super::point::check(self, &spec).map(|()| (spec, count)),
        }
    }

    pub(super) fn lab_for_trace(&self) -> Result<LabSpec, Failure> {
        let spec = lab::spec_with(&self.lab, self.system.configured.software)?;
        let (needed, nodes) = (self.nodes_per_cluster(), spec.node_names().len());
        if nodes < needed {
            return Err(Failure::usage(format!(
                "nodes: a {} with {} members needs {needed}; the lab has {nodes}",
                self.head.operation(),
                self.head.members
            )));
        }
        super::point::check(self, &spec).map(|()| spec)
    }
}

fn one_of<T: Copy>(
    field: &str,
    given: &str,
    all: &[T],
    word: fn(T) -> &'static str,
) -> Result<T, Failure> {
    let found = all.iter().copied().find(|one| word(*one) == given);
    found.ok_or_else(|| {
        let words: Vec<&str> = all.iter().copied().map(word).collect();
        Failure::usage(format!(
            "{field}: unknown value {given:?}; there are {}",
            words.join(", ")
        ))
    })
}

fn victim(op: SweepOp, choice: &SweepChoice<'_>, is_fixed: bool) -> Result<Victim, Failure> {
    let own = match op {
        _ if choice.op == RESTART => Victim::Subject,
        SweepOp::Form => Victim::First,
        SweepOp::Remove => Victim::Removed,
        SweepOp::Join | SweepOp::FailedJoin => Victim::Joiner,
        _ => Victim::Subject,
    };
    let victim = match choice.victim {
        None | Some("subject") => own,
        Some(given) => one_of("nemesis", given, Victim::ALL, Victim::as_str)?,
    };
    let offered: &[Victim] = match op {
        _ if choice.op == RESTART => &[own, Victim::Leader, Victim::Follower],
        _ if is_fixed => &[own, Victim::Follower],
        SweepOp::Form | SweepOp::Recover => &[own],
        SweepOp::Join | SweepOp::FailedJoin => {
            &[own, Victim::Leader, Victim::Follower, Victim::Issuer]
        }
        _ => &[own, Victim::Leader, Victim::Follower],
    };
    if !offered.contains(&victim) {
        let names: Vec<&str> = offered.iter().map(|victim| victim.as_str()).collect();
        return Err(Failure::usage(format!(
            "nemesis: a {} has no {victim}; there are {}",
            choice.op,
            names.join(", ")
        )));
    }
    Ok(victim)
}

/// The released form of [`SweepRequest::options`]. Crash points are specific to a build, so their commands repeat what chose it.
fn stored_arguments(
    system: &ChosenSystem,
    choice: &SweepChoice<'_>,
    lab: &LabChoice,
) -> Result<Vec<String>, Failure> {
    let mut arguments = system.arguments.clone();
    let mut add = |name: &str, value: Option<&str>| {
        if let Some(value) = value {
            arguments.extend([format!("--{name}"), value.to_owned()]);
        }
    };
    if let Some(file) = &lab.lab {
        add("lab", Some(&absolute(file).to_string_lossy()));
    }
    add("provider", lab.provider.as_deref());
    add("suite", lab.suite.as_deref());
    for path in &lab.with_file {
        add("with-file", Some(&absolute(path).to_string_lossy()));
    }
    add("at", choice.is_at_files()?.then_some("files"));
    add("upgrade-to", choice.upgrade_to);
    add("only", (choice.op == RESTART).then_some(RESTART));
    add("workload", choice.workload(system)?);
    add("process", choice.fault_and_process().1);
    Ok(arguments)
}

fn names_in(file: &Path) -> Result<Vec<String>, Failure> {
    let file_error = |what: String| Failure::usage(format!("points: {}: {what}", file.display()));
    let text = read_text(file, POINTS_FILE_LIMIT_BYTES)
        .map_err(|error| Failure::usage(format!("points: {error}")))?;
    let lines = text.lines().map(str::trim);
    let names: Vec<String> = lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(ToOwned::to_owned)
        .collect();
    match names.len() {
        0 => Err(file_error("the file lists no functions".to_owned())),
        count if count > POINTS_LIMIT => Err(file_error(format!(
            "{count} names exceed the limit of {POINTS_LIMIT}"
        ))),
        _ => Ok(names),
    }
}
