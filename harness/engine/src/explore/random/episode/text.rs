//! An episode as one line for a person, and its faults as `--nemesis` takes them.
//!
//! `nodes` always has the names of the lab's nodes. The episode must be one that the vocabulary offers, so that all
//! its nodes exist.

use harness_core::trigger::{FILE_POINT, LINE_POINT};

use super::{Cue, Episode, EpisodeFault, Request, Round, Victim};

impl Episode {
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
    fn describe(&self, nodes: &[String]) -> String {
        let change = self.change.describe(nodes);
        if self.faults.is_empty() {
            return change;
        }
        let faults: Vec<String> = self
            .faults
            .iter()
            .map(|fault| fault.with_short_function().text(&self.change, nodes))
            .collect();
        format!("{change} with {}", faults.join(" and "))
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
    pub fn text(&self, change: &Request, nodes: &[String]) -> String {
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
    pub fn trigger(&self, change: &Request, nodes: &[String]) -> Option<String> {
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
fn entry_trigger(name: &str, nth: u64, change: &Request) -> String {
    let mut trigger = String::new();
    // A fault may hit the commands of a procedure that reconfigures a node only if its trigger names that procedure.
    if let Some(procedure) = change.procedure()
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
