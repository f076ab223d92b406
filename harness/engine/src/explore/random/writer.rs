//! Writes what the search has drawn as a scenario. This file has the requests, and the steps that all runs share.
//!
//! `episode` arranges them around each round's faults, and `play` writes a phase for each move, or a lane.
//!
//! A function that adds something returns `None` if it names a node or a fault that the vocabulary lacks. That can
//! happen to a run that was read from the file of another exploration.

use harness_core::operation::ClusterChange;
use harness_workloads::scenario::{ScenarioFile, WrittenStep};

mod episode;
mod play;

pub use self::episode::LINGER_MS;
use super::{episode::Victim, request::Request};
use crate::{
    builds::BuildPaths,
    explore::vocabulary::{KILL, Vocabulary},
    request::OptionMap,
    steps::{step, with_any_outcome},
};

/// The scenario's variable for the leader that was found last.
const LEADER_VARIABLE: &str = "leader";
/// The name of the fault by which an operator restarts nodes.
const RESTART: &str = "restart";

/// The deadline of a request that may never be answered. It is short, since the run waits for it.
const BRIEF_DEADLINE: &str = "500ms";
/// The deadline of a transfer or a change of role on a cluster that should be able to serve it.
const ROLE_CHANGE_DEADLINE: &str = "3s";
/// The deadline of a write whose transaction stays open, with time for its commit.
const OPEN_TRANSACTION_DEADLINE: &str = "5s";
/// Time for that write to connect and to begin its transaction.
const WAIT_FOR_BEGIN: &str = "400ms";

/// The operations of the workload `set`.
const WRITE: &str = "add";
const READ: &str = "read";

struct ScenarioWriter<'a> {
    vocabulary: &'a Vocabulary,
    /// Whether the workload lets steps send single reads and writes.
    can_send: bool,
    file: ScenarioFile,
}

impl<'a> ScenarioWriter<'a> {
    fn new(vocabulary: &'a Vocabulary, options: OptionMap, can_send: bool) -> Self {
        let file = ScenarioFile {
            options,
            ..ScenarioFile::default()
        };
        Self {
            vocabulary,
            can_send,
            file,
        }
    }

    fn push(&mut self, step: WrittenStep) {
        self.file.steps.push(step);
    }

    /// Adds the steps of a request, which may end in any way, and returns its description. `deadline` applies to
    /// transfers and changes of role. Joins and removals keep the run's own deadline.
    fn add_request(&mut self, request: &Request, deadline: &str) -> Option<String> {
        let nodes = &self.vocabulary.all_nodes;
        if !request.fits(nodes.len()) || !self.can_make(request) {
            return None;
        }
        let mut add = |step| self.file.steps.push(with_any_outcome(step));
        let leader = name_of(Victim::Leader, self.vocabulary)?;
        match request {
            Request::Idle => {}
            Request::Join(node, None) => add(step!(join: nodes[*node])),
            Request::Join(node, Some(by)) => add(step!(join: nodes[*node], fail_by: by)),
            Request::Remove(node) => add(step!(remove: nodes[*node])),
            Request::Leave(node) => add(step!(remove: nodes[*node], via: "itself")),
            Request::ForceRemove(node) => add(WrittenStep {
                force: true,
                ..step!(remove: nodes[*node])
            }),
            Request::RemoveDirectly(node) => add(WrittenStep {
                direct: true,
                ..step!(remove: nodes[*node], via: leader)
            }),
            Request::Procedure(node, procedure) => add(procedure.step(nodes[*node].clone())),
            Request::Transfer(members) => {
                for member in members {
                    add(step!(transfer: nodes[*member], within: deadline));
                }
            }
            Request::Assign(members, role) => {
                for member in members {
                    add(WrittenStep {
                        role: Some(*role),
                        ..step!(assign: nodes[*member], via: leader, within: deadline)
                    });
                }
            }
            Request::Write(count) => self.send(WRITE, *count, BRIEF_DEADLINE),
            Request::OpenTransaction => {
                add(WrittenStep {
                    background: true,
                    ..step!(send: "held-add", via: leader, within: OPEN_TRANSACTION_DEADLINE)
                });
                self.push(step!(wait: WAIT_FOR_BEGIN));
            }
            Request::Vacuum => {
                add(step!(send: "vacuum", via: leader, within: ROLE_CHANGE_DEADLINE))
            }
        }
        Some(request.describe(nodes))
    }

    fn can_make(&self, request: &Request) -> bool {
        match request {
            Request::OpenTransaction | Request::Vacuum => self.vocabulary.has_sql && self.can_send,
            // Shrinking may have left out the variation that names the builds.
            Request::Procedure(_, procedure) if procedure.has(ClusterChange::Release) => {
                let releases = [BuildPaths::UPGRADE_FROM, "upgrade-to"];
                releases
                    .iter()
                    .any(|it| self.file.options.contains_key(*it))
            }
            _ => true,
        }
    }

    /// Sends the operation to the leader `count` times, if the workload lets steps send operations.
    fn send(&mut self, operation: &str, count: usize, deadline: &str) {
        if !self.can_send {
            return;
        }
        let once = WrittenStep {
            via: name_of(Victim::Leader, self.vocabulary),
            ..with_any_outcome(step!(send: operation, within: deadline))
        };
        if count == 1 {
            self.push(once);
        } else {
            self.push(WrittenStep {
                repeat: Some(count),
                steps: vec![once],
                ..WrittenStep::default()
            });
        }
    }

    /// What an operator does after write errors. It is a kill, since a clean stop may wait for a quorum that the errors
    /// have cost.
    fn restart(&mut self, target: Victim) {
        let nodes = target.restarted(&self.vocabulary.all_nodes);
        self.push(WrittenStep {
            optional: true,
            ..step!(fault: format!("{KILL}:{nodes}"), r#as: RESTART)
        });
        self.push(step!(heal: RESTART));
    }
}

/// The target as a step names it. If the system does not report its leader, the first node stands in for it.
fn name_of(target: Victim, vocabulary: &Vocabulary) -> Option<String> {
    match target {
        Victim::Leader if vocabulary.reports_leader() => Some(format!("${LEADER_VARIABLE}")),
        Victim::Leader => vocabulary.all_nodes.first().cloned(),
        // Such a text comes from a file, and must not reach the scenario.
        Victim::Given(text) if !vocabulary.given_faults.has_text(text) => None,
        _ => target.text(&vocabulary.all_nodes),
    }
}
