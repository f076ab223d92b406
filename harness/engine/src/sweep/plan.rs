//! The change, the fault and the victim of a sweep as typed values.
//!
//! The parameters have them in the words of `harness run`, and the parsers of `harness run` read them here. A new sweep and
//! a resumed one therefore pass the same checks.

use std::time::Duration;

use harness_capabilities::Capabilities;
use harness_core::{
    operation::ClusterChange,
    sweep::{SweepFault, SweepParameters},
};
use harness_lab::Node;
use harness_nemesis::{
    plan::{self, Lane},
    targeting::{NodeAlias, Selector, Target},
};
use harness_run::conduct::SingleStart;
use harness_workloads::{api, systems::System, workload::membership::ChangeName};

use super::swept::Swept;
use crate::{
    failure::{Failure, chain},
    options::ChosenSystem,
};

/// The node whose crash points are swept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum VictimChoice {
    /// The node that the change is about.
    Subject,
    Leader,
    /// A voter that is neither the leader nor the subject.
    Follower,
    /// The member that issues the join's token: the one that `--only` names, or else a follower.
    Issuer,
    /// The first node that runs the process with the points.
    First,
    /// A node of the first cell by its name. In another cell, it is the node at the same position.
    Named(String),
}

pub(super) struct SweepPlan {
    pub sweep: SweepParameters,
    pub swept: Swept,
    /// The fault with its options and its target as written. It has no trigger.
    pub fault: Lane,
    pub victim: VictimChoice,
    /// The positions in a cell of the nodes that run that process.
    hosts: Vec<usize>,
}

impl SweepPlan {
    pub fn of(sweep: SweepParameters, system: &ChosenSystem) -> Result<Self, Failure> {
        let swept = Swept::parse(&sweep.change, system)?;
        let fault = parse_fault(&sweep.nemesis())?;
        let capabilities = system.configured.offer().capabilities;
        check_process(&capabilities, sweep.process.as_deref())?;
        let process = capabilities.process(sweep.process.as_deref());
        let mut plan = Self {
            swept,
            victim: VictimChoice::Subject,
            fault,
            sweep,
            hosts: Vec::new(),
        };
        plan.victim = plan.choose_victim()?;
        let has_points = |at: &usize| process.as_ref().is_none_or(|process| process.runs_on(*at));
        let positions = 0..plan
            .nodes_per_cluster()
            .min(harness_lab::provider::MAX_NODES);
        plan.hosts = positions.filter(has_points).collect();
        Ok(plan)
    }

    pub fn unchanged(&self) -> Duration {
        Duration::from_millis(self.sweep.unchanged_ms)
    }

    pub fn nodes_per_cluster(&self) -> usize {
        let further = match self.swept.check() {
            Some(_) if self.has_fixed_members() => 0,
            // The workload `membership` needs a node that can join, and the canary.
            Some(check) => check.growth().most.max(1).unsigned_abs() + 1,
            None => usize::from(self.swept.is_join()),
        };
        self.sweep.members.saturating_add(further)
    }

    /// Whether the change begins on empty nodes.
    pub fn forms(&self) -> bool {
        self.swept.change() == Some(ChangeName::Form)
    }

    pub fn restarts(&self) -> bool {
        self.swept.change() == Some(ChangeName::Restart)
    }

    /// Whether the run writes data before the change, while a trace is watching already.
    pub fn follows_data(&self) -> bool {
        self.swept.check().is_some() || (self.has_fixed_members() && !self.forms())
    }

    pub fn has_fixed_members(&self) -> bool {
        self.sweep.workload.is_some()
    }

    /// Whether the product's commands do the work of the change, while its daemon is down.
    pub fn is_done_by_commands(&self) -> bool {
        let procedure = self.swept.procedure();
        procedure.is_some_and(|procedure| procedure.reconfigures())
    }

    /// Whether the load goes on during the change.
    pub fn is_under_load(&self) -> bool {
        self.sweep.option("rate").is_some() && self.swept.procedure().is_some()
    }

    /// Whether the change is a request about instances, which leaves the members as they are.
    pub fn is_on_holdings(&self) -> bool {
        let procedure = self.swept.procedure();
        procedure.is_some_and(|procedure| procedure.needs_holdings())
    }

    /// The functions that the system's notes name for requests of the API, if the sweep interrupts such a one.
    pub fn crash_points_of_api(&self, system: &ChosenSystem) -> Option<regex_lite::Regex> {
        let model = self
            .swept
            .sends_to_api()
            .then(|| api::model_of(system.descriptor, self.sweep.option(api::OPTION)))?;
        model.ok()?.crash_points.clone()
    }

    /// Whether the subject is the only member after the change.
    pub fn leaves_subject_alone(&self) -> bool {
        let procedure = self.swept.procedure();
        let drops_others =
            procedure.is_some_and(|procedure| procedure.has(ClusterChange::DropsOthers));
        drops_others || (self.forms() && !self.has_fixed_members())
    }

    /// The `f` of the change in the history.
    pub fn operation_kind(&self) -> String {
        match self.swept.change() {
            Some(ChangeName::Restart) => SingleStart::RESTART.to_owned(),
            Some(ChangeName::FailedJoin) => ChangeName::Join.to_string(),
            _ => self.swept.to_string(),
        }
    }

    /// The node of a cell that joins, is removed, forms the cluster, or that a procedure is about. A check is about
    /// the first node, which leads a restored cluster.
    pub fn subject<'a>(&self, nodes: &'a [Node]) -> &'a Node {
        if self.swept.check().is_some() {
            return self.first_host(nodes);
        }
        if !self.has_fixed_members() {
            return &nodes[self.nodes_per_cluster() - 1];
        }
        // No node leads before forming, so `follower` stands for the last of those that start.
        if self.forms() && self.victim != VictimChoice::Follower {
            return self.first_host(nodes);
        }
        &nodes[self.hosts.last().copied().unwrap_or(0)]
    }

    /// The first node of a cell that runs the process with the points.
    pub fn first_host<'a>(&self, nodes: &'a [Node]) -> &'a Node {
        &nodes[self.hosts.first().copied().unwrap_or(0)]
    }

    /// The system's capabilities for the process that has the points.
    pub fn watched(&self, system: &dyn System) -> Capabilities {
        let all = system.capabilities();
        all.narrowed(all.process(self.sweep.process.as_deref()).as_ref())
    }

    /// Whether the system must name its leader for the victim to be found.
    pub fn victim_needs_leader(&self) -> bool {
        match self.victim {
            VictimChoice::Leader => true,
            VictimChoice::Follower => !self.forms(),
            VictimChoice::Issuer => self.swept.node().is_none(),
            VictimChoice::Subject | VictimChoice::First | VictimChoice::Named(_) => false,
        }
    }

    /// The victims that this change has, with their words, besides `subject` and the names of nodes.
    fn victims(&self) -> Vec<(&'static str, VictimChoice)> {
        let subject = (subject_word(&self.swept), VictimChoice::Subject);
        let follower = (NodeAlias::Follower.as_str(), VictimChoice::Follower);
        if self.leaves_subject_alone() {
            return vec![subject];
        }
        if self.forms() {
            return vec![subject, follower];
        }
        let mut victims = vec![subject, ("leader", VictimChoice::Leader), follower];
        if self.swept.is_join() {
            victims.push((NodeAlias::Issuer.as_str(), VictimChoice::Issuer));
        }
        victims.push((NodeAlias::First.as_str(), VictimChoice::First));
        victims
    }

    pub fn victim_words(&self) -> Vec<&'static str> {
        self.victims().into_iter().map(|(word, _)| word).collect()
    }

    fn choose_victim(&self) -> Result<VictimChoice, Failure> {
        let (target, victims) = (&self.fault.target, self.victims());
        let written = target.selector().map(ToString::to_string);
        if target.selector() == Some(&Selector::Subject) {
            return Ok(VictimChoice::Subject);
        }
        let mut known = victims.iter();
        if let Some((_, victim)) = known.find(|(word, _)| written.as_deref() == Some(*word)) {
            return Ok(victim.clone());
        }
        // The lab is not known yet. In a sweep, an alias never means a node of that name.
        let is_alias = target.alias(&[] as &[&str]).is_some();
        let problem = match target.single_name() {
            Some(name) if !is_alias => return Ok(VictimChoice::Named(name.to_owned())),
            None if !target.needs_leader() => format!(
                "a sweep tries the crash points of one node, the same for each point, and {target} is not such a node"
            ),
            _ => format!("a {} has no {}", self.swept, written.unwrap_or_default()),
        };
        Err(Failure::usage(format!(
            "nemesis: {problem}; there are {}, or the name of a node",
            self.victim_words().join(", ")
        )))
    }
}

/// The word by which a sweep's results name the node that the change is about.
pub(super) fn subject_word(swept: &Swept) -> &'static str {
    match swept.change() {
        Some(ChangeName::Join | ChangeName::FailedJoin) => NodeAlias::Joiner.as_str(),
        Some(ChangeName::Remove) => NodeAlias::Removed.as_str(),
        Some(ChangeName::Form) => NodeAlias::First.as_str(),
        _ => "subject",
    }
}

/// Reads the one fault of a sweep. Without a target, it goes to the subject.
pub(super) fn parse_fault(text: &str) -> Result<Lane, Failure> {
    let refusal = |problem: &str| Failure::usage(format!("nemesis: {problem}"));
    if text.starts_with('@') {
        return Err(refusal(
            "a sweep has one fault and no schedule, so it reads no file of lanes; name the fault, as in kill:leader",
        ));
    }
    let lanes = plan::parse_for_change(&in_words_of_run(text));
    let lanes = lanes.map_err(|error| refusal(&chain(&error)))?;
    let mut lane = match <[Lane; 1]>::try_from(lanes) {
        Ok([lane]) => lane,
        Err(lanes) if lanes.is_empty() => {
            return Err(refusal(
                "a sweep needs a fault; name one, or use harness trace to see the change without faults",
            ));
        }
        Err(_) => {
            return Err(refusal(
                "a sweep injects one fault at each point; make a sweep for each fault",
            ));
        }
    };
    if lane.trigger.take().is_some() {
        return Err(refusal(&format!(
            "the crash points are a sweep's triggers; write {lane}, and choose the points with --at and --match"
        )));
    }
    if lane.target == Target::Random {
        lane.target = Target::Nodes(Selector::Subject);
    }
    // Only the kind is checked here, because a refusal of the target names the victims of the change.
    let on_subject = Lane {
        target: Target::Nodes(Selector::Subject),
        ..lane.clone()
    };
    plan::check_crash_point(&on_subject).map_err(|error| refusal(&chain(&error)))?;
    Ok(lane)
}

/// Replaces a name that only sweeps once had, such as `pause+partition`, by the fault of the nemesis.
fn in_words_of_run(text: &str) -> String {
    let (name, rest) = text.split_at(text.find(['/', ':']).unwrap_or(text.len()));
    match SweepFault::from_word(name) {
        Some(released) => format!("{}{rest}", released.as_nemesis()),
        None => text.to_owned(),
    }
}

fn check_process(capabilities: &Capabilities, process: Option<&str>) -> Result<(), Failure> {
    let processes = capabilities.processes();
    let names = Vec::from_iter(processes.iter().map(|process| process.name()));
    let Some(unknown) = process.filter(|name| !names.contains(name)) else {
        return Ok(());
    };
    let others = String::from_iter(names.iter().map(|name| format!(", or write {name}")));
    Err(Failure::usage(format!(
        "nemesis: the system has no process {unknown:?}; leave it out{others}"
    )))
}
