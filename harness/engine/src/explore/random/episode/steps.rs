//! Writes an episode as the steps of a scenario, and as one line for a person.
//!
//! `nodes` always has the names of the lab's nodes. The episode must be one that the vocabulary offers, so that all
//! its nodes exist.

use harness_core::{
    membership::{JOIN, REMOVE},
    operation::ClusterChange,
    trigger::{FILE_POINT, LINE_POINT},
};
use harness_workloads::scenario::{Expected, WrittenStep};

use super::{ChangeFamily, Cue, DrawnChange, Episode, EpisodeFault, Round, Victim};
use crate::explore::vocabulary::{KILL, is_write_error};

/// Time for the load's first writes, before the first round.
const WARM_UP_MS: u64 = 1000;
/// Time after a change and its faults, for work that the system does late.
pub const LINGER_MS: u64 = 1000;
/// How long a round without a change lasts.
const IDLE_MS: u64 = 3000;
/// The names of steps that later steps refer to. An episode has at most one long fault.
const REQUEST_IN_LONG_FAULT: &str = "request";
const RESTART: &str = "restart";

impl Episode {
    /// The steps for a cluster that starts with `initial` members. Each round has one `phase`.
    pub fn steps(&self, initial: usize, nodes: &[String]) -> Vec<WrittenStep> {
        let mut steps = vec![wait(WARM_UP_MS)];
        for (index, round) in self.rounds.iter().enumerate() {
            // A recovery is for a cluster that has lost its quorum, so all other members are lost first.
            if let DrawnChange::Procedure(_, procedure) = round.change
                && procedure.has(ClusterChange::DropsOthers)
            {
                steps.push(WrittenStep {
                    lose: Some(self.other_members(initial, nodes).join("+")),
                    ..WrittenStep::default()
                });
            }
            let is_last = index + 1 == self.rounds.len();
            steps.extend(round.steps(nodes, is_last));
            // After a fault, the run first has to finish this member's upgrade. It then does the others too.
            if let DrawnChange::Procedure(_, procedure) = round.change
                && procedure.has(ClusterChange::Release)
                && round.faults.is_empty()
            {
                for member in self.other_members(initial, nodes) {
                    let mut upgrade = procedure.step(member);
                    upgrade.expect = Some(Expected::Any);
                    steps.extend([upgrade, wait(LINGER_MS)]);
                }
            }
        }
        steps
    }

    /// The members at the start of the last round, without that round's subject.
    fn other_members(&self, initial: usize, nodes: &[String]) -> Vec<String> {
        let mut members: Vec<usize> = (0..initial).collect();
        for round in &self.rounds {
            members.retain(|node| Some(*node) != round.change.subject());
            if let DrawnChange::Join(node, _) = round.change {
                members.push(node);
            }
        }
        members.iter().map(|node| nodes[*node].clone()).collect()
    }

    /// One line, such as `join n4 with kill:n4@fn=main.run; remove n4 by force`.
    pub fn describe(&self, nodes: &[String]) -> String {
        let mut parts = Vec::new();
        if !self.has_plain_setting() {
            parts.push(self.setting.clone());
        }
        parts.extend(self.rounds.iter().map(|round| round.describe(nodes)));
        parts.join("; ")
    }
}

impl Round {
    fn steps(&self, nodes: &[String], is_last: bool) -> Vec<WrittenStep> {
        let mut steps = vec![WrittenStep {
            phase: Some(self.change.describe(nodes)),
            ..WrittenStep::default()
        }];
        steps.extend(self.faults.iter().map(|fault| WrittenStep {
            fault: Some(fault.text(self.change, nodes)),
            duration: Some(format!("{}ms", fault.duration_ms)),
            ..WrittenStep::default()
        }));
        let has_faults = !self.faults.is_empty();
        let mut awaited = None;
        if let Some(mut change) = self.change.step(nodes) {
            // The change may wait for the end of a long fault, and the time of that fault is not to be spent twice.
            if self.faults.iter().any(EpisodeFault::is_long) {
                awaited = Some(REQUEST_IN_LONG_FAULT.to_owned());
                (change.background, change.r#as) = (true, awaited.clone());
            }
            // Later rounds rely on any other change, so the scenario stops if such a change is not `ok`.
            if is_last || has_faults || self.change.family() == ChangeFamily::FailedJoin {
                change.expect = Some(Expected::Any);
            }
            steps.push(change);
        }
        // The durations add up, because a second fault may wait for the recovery from the first.
        let faults_ms: u64 = self.faults.iter().map(|fault| fault.duration_ms).sum();
        let rest_ms = match self.change {
            DrawnChange::Idle => IDLE_MS,
            _ => LINGER_MS,
        };
        steps.push(wait(faults_ms + rest_ms));
        if has_faults {
            steps.push(WrittenStep {
                heal: Some("all".to_owned()),
                ..WrittenStep::default()
            });
        }
        steps.extend(awaited.map(|name| WrittenStep {
            r#await: Some(name),
            ..WrittenStep::default()
        }));
        for fault in self.faults.iter().filter(|it| is_write_error(&it.kind)) {
            steps.push(wait(LINGER_MS));
            steps.extend(fault.target.restart_steps(nodes));
        }
        steps
    }

    fn describe(&self, nodes: &[String]) -> String {
        let change = self.change.describe(nodes);
        if self.faults.is_empty() {
            return change;
        }
        let faults: Vec<String> = self
            .faults
            .iter()
            .map(|fault| fault.with_short_function().text(self.change, nodes))
            .collect();
        format!("{change} with {}", faults.join(" and "))
    }
}

impl DrawnChange {
    /// The name of the change's operation in the history. An idle round has no operation.
    pub fn operation(self) -> Option<&'static str> {
        match self {
            Self::Idle => None,
            Self::Join(..) => Some(JOIN),
            Self::Remove(_) | Self::Leave(_) | Self::ForceRemove(_) => Some(REMOVE),
            Self::Procedure(_, procedure) => Some(procedure.as_str()),
        }
    }

    pub fn describe(self, nodes: &[String]) -> String {
        match self {
            Self::Idle => "load only".to_owned(),
            Self::Join(node, None) => format!("join {}", nodes[node]),
            Self::Join(node, Some(by)) => format!("join {} ({by})", nodes[node]),
            Self::Remove(node) => format!("remove {}", nodes[node]),
            Self::Leave(node) => format!("remove {} via itself", nodes[node]),
            Self::ForceRemove(node) => format!("remove {} by force", nodes[node]),
            Self::Procedure(node, procedure) => format!("{procedure} {}", nodes[node]),
        }
    }

    /// The step that requests the change. An idle round has no such step.
    pub fn step(self, nodes: &[String]) -> Option<WrittenStep> {
        let node = Some(nodes[self.subject()?].clone());
        let mut step = WrittenStep::default();
        match self {
            Self::Idle => return None,
            Self::Join(_, fail_by) => {
                step.join = node;
                step.fail_by = fail_by.map(|fail_by| fail_by.to_string());
            }
            Self::Remove(_) => step.remove = node,
            Self::Leave(_) => {
                step.remove = node;
                step.via = Some("itself".to_owned());
            }
            Self::ForceRemove(_) => {
                step.remove = node;
                step.force = true;
            }
            Self::Procedure(_, procedure) => step = procedure.step(node?),
        }
        Some(step)
    }
}

impl Victim {
    /// The nodes that an operator restarts after a write error of this target. A role such as `leader` may have moved
    /// to another node by then, so all are restarted.
    pub fn restarted(self, nodes: &[String]) -> String {
        match self {
            Self::Node(node) if node < nodes.len() => nodes[node].clone(),
            _ => "all".to_owned(),
        }
    }

    /// The steps of that restart. It is a kill, since a clean stop may wait for a quorum that the errors have cost.
    pub fn restart_steps(self, nodes: &[String]) -> [WrittenStep; 2] {
        let kill = WrittenStep {
            fault: Some(format!("{KILL}:{}", self.restarted(nodes))),
            r#as: Some(RESTART.to_owned()),
            optional: true,
            ..WrittenStep::default()
        };
        let start = WrittenStep {
            heal: Some(RESTART.to_owned()),
            ..WrittenStep::default()
        };
        [kill, start]
    }

    /// The target as `--nemesis` takes it. `None` if the lab has no such node.
    pub fn text(self, nodes: &[String]) -> Option<String> {
        Some(match self {
            Self::Node(node) => nodes.get(node)?.clone(),
            Self::Leader => "leader".to_owned(),
            Self::Majority => "majority".to_owned(),
            Self::All => "all".to_owned(),
            Self::Given(text) => text.as_str().to_owned(),
            Self::Mute(node) => format!("mute:{}", nodes.get(node)?),
            Self::Deaf(node) => format!("deaf:{}", nodes.get(node)?),
        })
    }
}

impl EpisodeFault {
    /// The fault as an item of `--nemesis`, in a round with this change.
    pub fn text(&self, change: DrawnChange, nodes: &[String]) -> String {
        let target = self.target.text(nodes).unwrap_or_default();
        match self.cue.trigger(change, nodes) {
            Some(trigger) => format!("{}:{target}@{trigger}", self.kind),
            None => format!("{}:{target}", self.kind),
        }
    }

    /// A copy for a description, in which the cue's function has the short name that reports use.
    fn with_short_function(&self) -> Self {
        let mut fault = self.clone();
        if let Cue::Entry(name, _) = &mut fault.cue
            && is_function(name)
        {
            *name = harness_report::text::function(name);
        }
        fault
    }
}

impl Cue {
    /// The trigger as `--nemesis` takes it after `@`. `None` if the fault is injected at once.
    pub fn trigger(&self, change: DrawnChange, nodes: &[String]) -> Option<String> {
        Some(match self {
            Self::Before => return None,
            Self::During(delay_ms) => format!("{}+{delay_ms}ms", change.operation()?),
            Self::After => format!("{}.done", change.operation()?),
            Self::Entry(name, nth) => entry_trigger(name, *nth, change),
            Self::Log(node, words) => format!("log:{}={words}", nodes[*node]),
            Self::View(source, node, state) => {
                format!("view={source}:{}:{}", nodes[*node], state.as_str())
            }
        })
    }
}

fn is_function(name: &str) -> bool {
    !name.starts_with(FILE_POINT) && !name.starts_with(LINE_POINT)
}

/// The trigger for the n-th time that a function, a line or a file operation is reached.
fn entry_trigger(name: &str, nth: u64, change: DrawnChange) -> String {
    let mut trigger = String::new();
    // A fault may hit the commands of a procedure that reconfigures a node only if its trigger names that procedure.
    if let DrawnChange::Procedure(_, procedure) = change
        && procedure.reconfigures()
    {
        trigger += &format!("{procedure}/");
    }
    // The name of a file operation or a line begins with its own keyword.
    if is_function(name) {
        trigger += "fn=";
    }
    trigger += name;
    if nth > 1 {
        trigger += &format!("#{nth}");
    }
    trigger
}

pub fn wait(duration_ms: u64) -> WrittenStep {
    WrittenStep {
        wait: Some(format!("{duration_ms}ms")),
        ..WrittenStep::default()
    }
}
