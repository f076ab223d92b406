//! What a sweep or a trace is to do, validated before anything is changed.

use std::{collections::BTreeMap, time::Duration};

use harness_core::sweep::SweepHead;
use harness_lab::{lab::Lab, provider::LabSpec};
use harness_run::{clock, conduct::PointSetup};
use harness_workloads::check::Check;
use harness_workloads::{
    internal::CheckNeeds, systems::alterations, workload::membership::SINGLE_CHANGE_MEMBERS_MIN,
};
use regex::Regex;

use super::{SweepChoice, SweepPlan, support};
use crate::{
    failure::{Failure, chain},
    lab::{self, LabChoice},
    options::ChosenSystem,
    run::api_writes,
};

/// The default of `--change-timeout`. It is shorter than a run's, because many points make the change hang.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(45);
/// The default of `--rate`, at which a procedure nearly always meets a write that is under way.
const RATE: u32 = 100;
/// The default of `--interval`.
const FAULT_ON: Duration = Duration::from_secs(20);
/// The default of `--sample-interval`.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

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
    /// The change, the fault, its target and the size of the cluster.
    pub head: SweepHead,
    pub points: PointSelection,
    pub lab: LabChoice,
    /// Timeout for settling.
    pub settle_limit: Duration,
    /// The deadline of the change.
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
        let head = choice.parameters(&system, &lab)?.into();
        Self::of_head(system, head, lab)
    }

    /// The sweep that a journal began.
    pub fn of_head(system: ChosenSystem, head: SweepHead, lab: LabChoice) -> Result<Self, Failure> {
        check_members(&SweepPlan::of(head.parameters(), &system)?)?;
        let points = match &head.pattern {
            _ if !head.named.is_empty() => PointSelection::Named(head.named.clone()),
            None => PointSelection::Own,
            Some(pattern) => Regex::new(pattern)
                .map(PointSelection::Matching)
                .map_err(|error| Failure::usage(format!("match: {}", chain(&error))))?,
        };
        Ok(Self {
            settle_limit: PointSetup::with_timing(system.configured.offer().timing).settle_limit,
            system,
            head,
            points,
            lab,
            op_timeout: CHANGE_TIMEOUT,
            fault_on: FAULT_ON,
            sample_interval: SAMPLE_INTERVAL,
            first: None,
            try_repairs: true,
        })
    }

    /// Sets the workload whose data judges the points, and its rate. A procedure of the product's is swept under load
    /// even without them.
    #[doc(hidden)]
    pub fn with_load(mut self, workload: Option<&str>, rate: Option<u32>) -> Result<Self, Failure> {
        let mut sweep = self.head.parameters();
        let procedures = self.system.configured.offer().search_scope.procedures;
        if workload.is_none() && rate.is_none() && !procedures.contains_key(sweep.change_name()) {
            return Ok(self);
        }
        if sweep.workload.is_none() {
            return Err(Failure::usage(format!(
                "only: a sweep of {} is judged by its members, and has no load; leave --workload and --rate out",
                sweep.change
            )));
        }
        sweep.workload = workload.map(str::to_owned).or(sweep.workload);
        sweep
            .options
            .push(("rate".to_owned(), rate.unwrap_or(RATE).to_string()));
        self.head = sweep.into();
        Ok(self)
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

    pub(super) fn plan(&self) -> Result<SweepPlan, Failure> {
        SweepPlan::of(self.head.parameters(), &self.system)
    }

    /// The lab of a sweep, and the number of its clusters.
    pub fn lab_for(&mut self, clusters: Option<ClusterCount>) -> Result<(LabSpec, usize), Failure> {
        let plan = self.plan()?;
        let needed = plan.nodes_per_cluster();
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
        let spec = lab::spec_for(&self.lab, &self.system.configured)?;
        let nodes = spec.node_names().len();
        // The steps of a check may name nodes, which only the first cluster has.
        let most = plan.swept.check().map_or(usize::MAX, |_| 1);
        let count = given.unwrap_or((nodes / needed).clamp(1, most));
        if count > most {
            return Err(Failure::usage(format!(
                "{flag}: the steps of a check run on one cluster; leave it out"
            )));
        }
        if count == 0 {
            return Err(Failure::usage(format!(
                "{flag}: 0 is too few; use at least 1, or leave it out"
            )));
        }
        if count > nodes / needed {
            return Err(Failure::usage(format!(
                "nodes: a sweep of {} with {} members, {count} at once, needs {} nodes ({needed} for each cluster), and the lab has {nodes}; \
                 use a larger lab, a smaller --{flag}, or a smaller --initial",
                plan.swept,
                plan.sweep.members,
                needed.saturating_mul(count)
            )));
        }
        support::check_change(self, &plan, &spec)?;
        support::check_fault(self, &plan, &spec)?;
        let writes = plan.swept.check().is_some_and(Check::needs_api_writes);
        if writes && !spec.traits().makes_nodes {
            return Err(Failure::usage(format!("only: {}", api_writes::NOT_ALLOWED)));
        }
        Ok((spec, count))
    }

    pub(super) fn lab_for_trace(&self) -> Result<LabSpec, Failure> {
        let plan = self.plan()?;
        let spec = lab::spec_for(&self.lab, &self.system.configured)?;
        let (needed, nodes) = (plan.nodes_per_cluster(), spec.node_names().len());
        if nodes < needed {
            return Err(Failure::usage(format!(
                "nodes: a {} with {} members needs {needed}; the lab has {nodes}",
                plan.swept, plan.sweep.members
            )));
        }
        support::check_change(self, &plan, &spec)?;
        Ok(spec)
    }
}

fn check_members(plan: &SweepPlan) -> Result<(), Failure> {
    let forms_alone = plan.forms() && !plan.has_fixed_members();
    if forms_alone && plan.sweep.members != 1 {
        return Err(Failure::usage(
            "initial: form makes a cluster of one; leave it out",
        ));
    }
    if !forms_alone && plan.sweep.members < SINGLE_CHANGE_MEMBERS_MIN {
        return Err(Failure::usage(format!(
            "initial: {} is too few; use at least {SINGLE_CHANGE_MEMBERS_MIN}",
            plan.sweep.members
        )));
    }
    Ok(())
}
