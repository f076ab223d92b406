//! An episode: a few changes of membership, each with its faults. It runs as the steps of a scenario.
//!
//! Nodes are positions in the lab, so that an episode can be carried to another one.

use harness_core::{
    membership::{FailBy, JOIN, REMOVE, procedure::Procedure},
    trigger::{FILE_POINT, MemberCondition},
    view::Source,
};
use harness_run::scenario::file::{Expected, WrittenStep};
use serde::{Deserialize, Serialize};

pub const MAX_ROUNDS: usize = 3;
pub const MAX_FAULTS: usize = 3;
/// How many values [`Change::family`] has.
pub const FAMILIES: usize = 4;
/// Time after a change and its faults, for what the system does late.
const LINGER_MS: u64 = 1000;
/// How long a round without a change lasts.
const IDLE_MS: u64 = 3000;
/// Members that a removal leaves, and with one more, that a procedure needs.
const FEWEST_MEMBERS: usize = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    /// The label of a [`Setting`](super::vocabulary::Setting).
    pub setting: String,
    pub rounds: Vec<Round>,
}

/// Its faults are armed before the change, and healed after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    pub change: Change,
    pub faults: Vec<Injection>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Only the data operations.
    Idle,
    Join(usize, Option<FailBy>),
    Remove(usize),
    /// The member is asked to remove itself.
    Leave(usize),
    ForceRemove(usize),
    Procedure(usize, Procedure),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Injection {
    /// As in `--nemesis`, with its options.
    pub kind: String,
    pub target: Victim,
    pub cue: Cue,
    pub duration_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Victim {
    Node(usize),
    Leader,
    Majority,
    All,
    Mute(usize),
    Deaf(usize),
}

/// When a fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cue {
    /// Before the change.
    Before,
    /// So many milliseconds after the change was invoked.
    During(u64),
    /// When the change has completed.
    After,
    /// The n-th entry of a function in this round, or a file operation, on the victim.
    Entry(String, u64),
    /// A line with these words in this node's log.
    Log(usize, String),
    /// A source shows this member in this state.
    View(Source, usize, MemberCondition),
}

/// What is certain about a node if each change without a fault succeeds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    In,
    Out,
    InDoubt,
}

impl Change {
    pub fn subject(self) -> Option<usize> {
        match self {
            Self::Idle => None,
            Self::Join(node, _)
            | Self::Remove(node)
            | Self::Leave(node)
            | Self::ForceRemove(node)
            | Self::Procedure(node, _) => Some(node),
        }
    }

    /// A family's share of a search does not depend on how many changes it has.
    pub fn family(self) -> usize {
        match self {
            Self::Join(_, None) => 0,
            Self::Join(..) => 1,
            Self::Remove(_) | Self::Leave(_) | Self::ForceRemove(_) => 2,
            Self::Procedure(..) | Self::Idle => 3,
        }
    }

    fn operation(self) -> Option<&'static str> {
        match self {
            Self::Idle => None,
            Self::Join(..) => Some(JOIN),
            Self::Procedure(_, procedure) => Some(procedure.as_str()),
            _ => Some(REMOVE),
        }
    }

    pub fn describe(self, nodes: &[String]) -> String {
        match self {
            Self::Idle => "no change".to_owned(),
            Self::Join(node, None) => format!("join {}", nodes[node]),
            Self::Join(node, Some(by)) => format!("join {} ({by})", nodes[node]),
            Self::Remove(node) => format!("remove {}", nodes[node]),
            Self::Leave(node) => format!("remove {} via itself", nodes[node]),
            Self::ForceRemove(node) => format!("remove {} by force", nodes[node]),
            Self::Procedure(node, procedure) => format!("{procedure} {}", nodes[node]),
        }
    }

    /// The change's step; none for an idle round.
    pub fn step(self, nodes: &[String]) -> Option<WrittenStep> {
        let node = Some(nodes[self.subject()?].clone());
        let mut step = WrittenStep::default();
        *match self {
            Self::Join(..) => &mut step.join,
            Self::Procedure(_, Procedure::Upgrade) => &mut step.upgrade,
            Self::Procedure(_, Procedure::Lose) => &mut step.lose,
            Self::Procedure(_, Procedure::Rebuild) => &mut step.rebuild,
            Self::Procedure(_, Procedure::Recover) => &mut step.recover,
            Self::Procedure(_, Procedure::Readdress) => &mut step.readdress,
            Self::Procedure(_, Procedure::Rename) => &mut step.rename,
            Self::Procedure(_, Procedure::RotateCertificate) => &mut step.rotate_certificate,
            _ => &mut step.remove,
        } = node;
        match self {
            Self::Join(_, by) => step.fail_by = by.map(|by| by.to_string()),
            Self::Leave(_) => step.via = Some("itself".to_owned()),
            Self::ForceRemove(_) => step.force = true,
            _ => {}
        }
        Some(step)
    }
}

impl Victim {
    /// As a target of `--nemesis`; `None` if there is no such node.
    pub fn text(self, nodes: &[String]) -> Option<String> {
        Some(match self {
            Self::Node(node) => nodes.get(node)?.clone(),
            Self::Leader => "leader".to_owned(),
            Self::Majority => "majority".to_owned(),
            Self::All => "all".to_owned(),
            Self::Mute(node) => format!("mute:{}", nodes.get(node)?),
            Self::Deaf(node) => format!("deaf:{}", nodes.get(node)?),
        })
    }
}

pub fn step(set: &dyn Fn(&mut WrittenStep)) -> WrittenStep {
    let mut step = WrittenStep::default();
    set(&mut step);
    step
}

impl Injection {
    /// The nodes that it names.
    pub fn nodes(&self) -> impl Iterator<Item = usize> {
        let target = match self.target {
            Victim::Node(node) | Victim::Mute(node) | Victim::Deaf(node) => Some(node),
            _ => None,
        };
        let watched = match self.cue {
            Cue::Log(node, _) | Cue::View(_, node, _) => Some(node),
            _ => None,
        };
        target.into_iter().chain(watched)
    }

    /// As an item of `--nemesis`.
    fn text(&self, change: Change, nodes: &[String]) -> String {
        let target = self.target.text(nodes).unwrap_or_default();
        let trigger = match (&self.cue, change.operation()) {
            (Cue::Before, _) | (Cue::During(_) | Cue::After, None) => String::new(),
            (Cue::During(ms), Some(f)) => format!("@{f}+{ms}ms"),
            (Cue::After, Some(f)) => format!("@{f}.done"),
            (Cue::Entry(name, nth), _) => {
                // Only a trigger that names such a procedure may hit its commands.
                let during = match change {
                    Change::Procedure(_, it) if it.reconfigures() => format!("{it}/"),
                    _ => String::new(),
                };
                let keyword = if name.starts_with(FILE_POINT) {
                    ""
                } else {
                    "fn="
                };
                let nth = Some(nth)
                    .filter(|nth| **nth > 1)
                    .map(|nth| format!("#{nth}"));
                format!("@{during}{keyword}{name}{}", nth.unwrap_or_default())
            }
            (Cue::Log(node, words), _) => format!("@log:{}={words}", nodes[*node]),
            (Cue::View(source, node, state), _) => {
                format!("@view={source}:{}:{}", nodes[*node], state.as_str())
            }
        };
        format!("{}:{target}{trigger}", self.kind)
    }
}

impl Episode {
    pub fn of(setting: &str, change: Change) -> Self {
        Self {
            setting: setting.to_owned(),
            rounds: Vec::new(),
        }
        .then(change)
    }

    #[must_use]
    pub fn then(mut self, change: Change) -> Self {
        self.rounds.push(Round {
            change,
            faults: Vec::new(),
        });
        self
    }

    /// Each fault with the index of its round, in the order of the steps.
    pub fn faults(&self) -> impl Iterator<Item = (usize, &Injection)> {
        let rounds = self.rounds.iter().enumerate();
        rounds.flat_map(|(at, round)| round.faults.iter().map(move |fault| (at, fault)))
    }

    /// The episode with the faults whose index in [`Self::faults`] is accepted.
    pub fn with_faults(&self, is_kept: impl Fn(usize) -> bool) -> Self {
        let (mut episode, mut indices) = (self.clone(), 0..);
        for round in &mut episode.rounds {
            round
                .faults
                .retain(|_| indices.next().is_some_and(&is_kept));
        }
        episode
    }

    /// Whether an operator may do this to `nodes` nodes of which the first `initial` are members. A failure after
    /// anything else would not be the system's:
    /// - a node is wiped to join only if it is certainly out;
    /// - force is used only after a change that failed or had a fault;
    /// - a procedure needs a cluster without doubt, and ends the episode, so that the run finishes it.
    pub fn is_permitted(&self, initial: usize, nodes: usize) -> bool {
        let mut standings = vec![Standing::In; initial.min(nodes)];
        standings.resize(nodes, Standing::Out);
        for (round, number) in self.rounds.iter().zip(1..) {
            let Some(node) = round.change.subject() else {
                continue;
            };
            let Some(&before) = standings.get(node) else {
                return false;
            };
            let members = standings.iter().filter(|it| **it == Standing::In).count();
            let has_one_to_spare = before == Standing::In && members > FEWEST_MEMBERS;
            let is_repair = before == Standing::InDoubt && members > 0;
            let (is_permitted, after) = match round.change {
                Change::Join(_, None) => (before == Standing::Out, Standing::In),
                Change::Join(..) => (before == Standing::Out, Standing::InDoubt),
                Change::Remove(_) => (has_one_to_spare || is_repair, Standing::Out),
                Change::ForceRemove(_) => (is_repair, Standing::Out),
                Change::Leave(_) => (has_one_to_spare, Standing::Out),
                _ => {
                    let is_calm = !standings.contains(&Standing::InDoubt);
                    let is_last = number == self.rounds.len();
                    (has_one_to_spare && is_calm && is_last, Standing::In)
                }
            };
            if !is_permitted {
                return false;
            }
            standings[node] = match round.faults.is_empty() {
                true => after,
                false => Standing::InDoubt,
            };
        }
        (1..=MAX_ROUNDS).contains(&self.rounds.len()) && self.faults().count() <= MAX_FAULTS
    }

    /// The members before the last round, other than its subject.
    fn others(&self, initial: usize, nodes: &[String]) -> String {
        let mut members = Vec::from_iter(0..initial);
        for round in &self.rounds {
            members.retain(|node| Some(*node) != round.change.subject());
            if let Change::Join(node, _) = round.change {
                members.push(node);
            }
        }
        Vec::from_iter(members.into_iter().map(|node| nodes[node].as_str())).join("+")
    }

    /// Each round starts with a `phase`. A change that later rounds rely on stops the steps unless it is `ok`.
    pub fn steps(&self, initial: usize, nodes: &[String]) -> Vec<WrittenStep> {
        let wait = |ms: u64| step(&|it| it.wait = Some(format!("{ms}ms")));
        // Gives the load time for its first writes.
        let mut steps = vec![wait(LINGER_MS)];
        for (round, number) in self.rounds.iter().zip(1..) {
            let change = round.change;
            if let Change::Procedure(_, Procedure::Recover) = change {
                steps.push(step(&|it| it.lose = Some(self.others(initial, nodes))));
            }
            steps.push(step(&|it| it.phase = Some(change.describe(nodes))));
            for fault in &round.faults {
                steps.push(step(&|it| {
                    it.fault = Some(fault.text(change, nodes));
                    it.duration = Some(format!("{}ms", fault.duration_ms));
                }));
            }
            let may_fail = number == self.rounds.len()
                || !round.faults.is_empty()
                || matches!(change, Change::Join(_, Some(_)));
            steps.extend(change.step(nodes).map(|step| WrittenStep {
                expect: may_fail.then_some(Expected::Any),
                ..step
            }));
            // A second fault may wait for the recovery from the first.
            let faults_ms: u64 = round.faults.iter().map(|fault| fault.duration_ms).sum();
            let own_ms = change.subject().map_or(IDLE_MS, |_| LINGER_MS);
            steps.push(wait(own_ms + faults_ms));
            if !round.faults.is_empty() {
                steps.push(step(&|it| it.heal = Some("all".to_owned())));
            }
        }
        steps
    }

    /// One line: `join n4 with kill:n4@fn=main.run; remove n4 by force`.
    pub fn describe(&self, nodes: &[String]) -> String {
        let rounds = self.rounds.iter().map(|round| {
            let faults = round.faults.iter().map(|fault| {
                let mut fault = fault.clone();
                if let Cue::Entry(name, _) = &mut fault.cue
                    && !name.starts_with(FILE_POINT)
                {
                    *name = harness_report::text::function(name);
                }
                fault.text(round.change, nodes)
            });
            match Vec::from_iter(faults).join(" and ") {
                faults if faults.is_empty() => round.change.describe(nodes),
                faults => format!("{} with {faults}", round.change.describe(nodes)),
            }
        });
        let setting = Some(self.setting.clone()).filter(|label| !label.is_empty());
        Vec::from_iter(setting.into_iter().chain(rounds)).join("; ")
    }
}
