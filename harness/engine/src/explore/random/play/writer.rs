//! Writes the moves of a play as the steps or the lanes of a scenario.
//!
//! A function that adds a move returns the move's description, which goes into the scenario's title. It returns
//! `None` if the move names a node or a fault that the vocabulary lacks.

use std::collections::BTreeMap;

use harness_workloads::scenario::{Expected, Pick, ScenarioFile, WrittenStep};
use serde_json::{Value, json};

mod special;

use super::{ALL_FILES, FaultSlot, Move, Play, PlayRequest, ends_stall};
use crate::explore::{
    random::episode::Victim,
    vocabulary::{PARTITION, STALL, Vocabulary, is_power_cut, is_write_error, storage_option},
};

/// The scenario's variable for the leader that was found last.
const LEADER_VARIABLE: &str = "leader";

/// The deadline for finding a new leader: twice the longest election timeout that a built-in system draws.
const ELECTION_DEADLINE: &str = "12s";
/// The deadline of a request that may never be answered. It is short, since the play waits for it.
const BRIEF_DEADLINE: &str = "500ms";
/// The deadline of a transfer or a change of role on a cluster that should be able to serve it.
const ROLE_CHANGE_DEADLINE: &str = "3s";

/// The wait after the leader alone was cut off. It is short, since the other nodes have elected a leader already.
const WAIT_AFTER_ELECTION: &str = "700ms..1500ms";
/// Time for a node to start an election.
const WAIT_FOR_ELECTION: &str = "1s..4s";
/// Time for a pair of nodes that is cut off to go through several rounds of an election.
const WAIT_FOR_SEVERAL_ELECTIONS: &str = "4s..12s";
/// A pair gets that time only if at most this many faults came before. That keeps a play short.
const MAX_FAULTS_BEFORE_LONG_WAIT: usize = 2;
/// The wait after a heal. It is short and varies, so that the next move can meet a node that is still catching up.
const WAIT_AFTER_HEAL: &str = "200ms..1500ms";
/// Time for the writes at the end of a play to reach all nodes.
const WAIT_FOR_REPLICATION: &str = "1s";

/// The number of writes at the start of a play, and after each of its last heals.
const FRAMING_WRITES: usize = 2;
/// The operations of the workload `set`.
const WRITE: &str = "add";
const READ: &str = "read";

/// A lane starts once the load has written something. The start varies, so that two lanes overlap in different ways.
const LANE_START: &str = "2s..5s";
/// The time between two faults of a lane, in which the cluster can recover.
const LANE_INTERVAL: &str = "4s";

/// How long a step looks for the leader.
#[derive(Clone, Copy)]
enum LeaderSearch {
    /// A majority should be left, so the step waits for its election.
    AwaitElection,
    /// There may be no leader, so the step gives up soon.
    Brief,
}

impl LeaderSearch {
    fn after_fault(elects: bool) -> Self {
        if elects {
            Self::AwaitElection
        } else {
            Self::Brief
        }
    }
}

struct InjectedFault {
    slot: FaultSlot,
    /// The name by which a later step heals the fault.
    name: String,
}

pub(super) struct ScenarioWriter<'a> {
    vocabulary: &'a Vocabulary,
    play: &'a Play,
    /// All faults so far, including those that have been healed.
    faults: Vec<InjectedFault>,
    /// The target of the write error that is in force. It is restarted after the heal.
    with_write_error: Option<Victim>,
    file: ScenarioFile,
}

impl<'a> ScenarioWriter<'a> {
    pub fn new(
        vocabulary: &'a Vocabulary,
        play: &'a Play,
        options: BTreeMap<String, Value>,
    ) -> Self {
        Self {
            vocabulary,
            play,
            faults: Vec::new(),
            with_write_error: None,
            file: ScenarioFile {
                options,
                ..ScenarioFile::default()
            },
        }
    }

    pub fn finish(self, title: String) -> ScenarioFile {
        ScenarioFile { title, ..self.file }
    }

    pub fn add_lanes(&mut self) -> Option<Vec<String>> {
        let lanes = &self.play.moves;
        lanes.iter().map(|lane| self.add_move(lane)).collect()
    }

    /// Adds the first writes, a phase for each move, and a phase that heals all faults.
    pub fn add_steps(&mut self) -> Option<Vec<String>> {
        if self.play.rate.is_none() {
            self.push(WrittenStep {
                load: Some("off".into()),
                ..WrittenStep::default()
            });
        }
        self.find_leader(LeaderSearch::AwaitElection);
        self.send(WRITE, FRAMING_WRITES, ELECTION_DEADLINE);

        let mut descriptions = Vec::new();
        for next in &self.play.moves {
            let first_step = self.file.steps.len();
            // The description is for a person, so it says `leader` where a step says `$leader`.
            let description = self.add_move(next)?.replace('$', "");
            self.file.steps.insert(first_step, phase(&description));
            descriptions.push(description);
        }
        self.add_ending();
        Some(descriptions)
    }

    /// Heals the stall last, so that the stalled node meets the entries of the reunited cluster. Writes follow the
    /// heals, because a node learns of a conflict in its log only from new entries.
    fn add_ending(&mut self) {
        self.push(phase("end"));
        self.heal(FaultSlot::Fault);
        for (slot, search) in [
            (FaultSlot::Partition, LeaderSearch::Brief),
            (FaultSlot::Stall, LeaderSearch::AwaitElection),
        ] {
            self.heal(slot);
            self.find_leader(search);
            self.send(WRITE, FRAMING_WRITES, BRIEF_DEADLINE);
            self.wait(WAIT_FOR_REPLICATION);
        }
    }

    fn add_move(&mut self, next: &Move) -> Option<String> {
        match next {
            Move::Partition {
                side,
                request,
                elects,
            } => self.add_partition(side, request.as_ref(), *elects),
            Move::Fault {
                kind,
                target,
                stays,
                elects,
            } => self.add_fault(kind, *target, *stays, *elects),
            Move::Stall { class, target } => self.add_stall(class, *target),
            Move::Heal(slot) => {
                self.heal(*slot);
                self.wait(WAIT_AFTER_HEAL);
                self.find_leader(LeaderSearch::Brief);
                Some(format!("end the {}", slot.as_str()))
            }
            Move::Request(request) => {
                let description = self.add_request(request, ROLE_CHANGE_DEADLINE)?;
                let may_change_leader = !matches!(
                    request,
                    PlayRequest::Write(_) | PlayRequest::OpenTransaction | PlayRequest::Vacuum
                );
                if may_change_leader {
                    self.find_leader(LeaderSearch::Brief);
                }
                Some(description)
            }
            Move::Outlast(requests) => self.add_outlast(requests),
            Move::Lane {
                kind,
                target,
                duration_s,
            } => self.add_lane(kind, *target, *duration_s),
        }
    }

    fn add_partition(
        &mut self,
        side: &[Victim],
        request: Option<&PlayRequest>,
        elects: bool,
    ) -> Option<String> {
        let names: Option<Vec<String>> = side.iter().map(|node| self.name_of(*node)).collect();
        let names = names?.join("+");
        let wait = wait_after_partition(side, elects, self.faults.len());
        // The old partition is healed only after the new one is in force, so the cluster is never whole in between.
        let heal_of_old = self.heal_step(FaultSlot::Partition);

        self.inject(FaultSlot::Partition, PARTITION, &format!(":{names}"))?;
        let mut description = format!("cut {names}");
        if let Some(request) = request {
            description += &format!(" and {}", self.add_request(request, BRIEF_DEADLINE)?);
        }
        self.file.steps.extend(heal_of_old);

        let majority_side = elects.then(|| format!("not {names}"));
        self.find_leader_via(majority_side, LeaderSearch::after_fault(elects));
        self.wait(wait);
        self.send(READ, 1, BRIEF_DEADLINE);
        Some(description)
    }

    fn add_fault(
        &mut self,
        kind: &str,
        target: Victim,
        stays: bool,
        elects: bool,
    ) -> Option<String> {
        let name = self.name_of(target)?;
        self.heal(FaultSlot::Fault);
        if ends_stall(kind) {
            self.heal(FaultSlot::Stall);
        }
        self.inject(FaultSlot::Fault, kind, &format!(":{name}"))?;
        if is_write_error(kind) {
            self.meet_write_error(target);
        }
        let mut description = format!("{kind} {name}");
        if !stays {
            self.heal(FaultSlot::Fault);
            description += " briefly";
        }
        self.find_leader(LeaderSearch::after_fault(elects));
        Some(description)
    }

    fn add_stall(&mut self, class: &str, target: Victim) -> Option<String> {
        // The class comes from a node or a stored file. Other characters could become syntax of the fault.
        if !class.bytes().all(|byte| byte.is_ascii_lowercase()) {
            return None;
        }
        let files = match class {
            ALL_FILES => "*".to_owned(),
            word => format!("*{word}*"),
        };
        let name = self.name_of(target)?;
        self.heal(FaultSlot::Stall);
        self.inject(FaultSlot::Stall, STALL, &format!("/file={files}:{name}"))?;
        Some(format!("stall {files} on {name}"))
    }

    fn add_lane(&mut self, kind: &str, target: Option<Victim>, duration_s: u64) -> Option<String> {
        self.add_options_for(kind)?;
        let victim = target.unwrap_or(Victim::All);
        let target = match target {
            Some(given @ Victim::Given(_)) => self.name_of(given)?,
            Some(target) => target.text(&self.vocabulary.all_nodes)?,
            None => "random".to_owned(),
        };
        self.file.lanes.push(json!({
            "fault": kind,
            "target": target,
            "start": LANE_START,
            "duration": format!("{duration_s}s"),
            "interval": LANE_INTERVAL,
        }));
        if is_write_error(kind) {
            self.add_restart_after_lane(victim);
        }
        Some(format!("{kind}:{target} for {duration_s} s"))
    }

    /// `deadline` applies to transfers and changes of role. Joins and removals keep the run's own deadline.
    fn add_request(&mut self, request: &PlayRequest, deadline: &str) -> Option<String> {
        let nodes = &self.vocabulary.all_nodes;
        match request {
            PlayRequest::Write(count) => {
                self.send(WRITE, *count, BRIEF_DEADLINE);
                Some(format!("write {count}"))
            }
            PlayRequest::OpenTransaction => self.add_open_transaction(),
            PlayRequest::Vacuum => self.add_vacuum(),
            PlayRequest::Transfer(members) => {
                let names = self.names_of(members)?;
                for name in &names {
                    self.push(WrittenStep {
                        transfer: Some(name.clone()),
                        ..any_outcome_within(deadline)
                    });
                }
                Some(format!("transfer to {}", names.join(", ")))
            }
            PlayRequest::Assign(members, role) => {
                let names = self.names_of(members)?;
                for name in &names {
                    self.push(WrittenStep {
                        assign: Some(name.clone()),
                        role: Some(*role),
                        via: self.name_of(Victim::Leader),
                        ..any_outcome_within(deadline)
                    });
                }
                Some(format!("make {} {}", names.join("+"), role.as_str()))
            }
            PlayRequest::Change(change) => {
                if change.subject()? >= nodes.len() || self.lacks_release_for(*change) {
                    return None;
                }
                self.push(WrittenStep {
                    expect: Some(Expected::Any),
                    ..change.step(nodes)?
                });
                Some(change.describe(nodes))
            }
            PlayRequest::RemoveDirectly(node) => {
                let name = nodes.get(*node)?;
                self.push(WrittenStep {
                    remove: Some(name.clone()),
                    direct: true,
                    via: self.name_of(Victim::Leader),
                    expect: Some(Expected::Any),
                    ..WrittenStep::default()
                });
                Some(format!("remove {name} directly"))
            }
        }
    }

    /// The target as a step names it. If the system does not report its leader, the first node stands in for it.
    fn name_of(&self, target: Victim) -> Option<String> {
        let nodes = &self.vocabulary.all_nodes;
        match target {
            Victim::Leader if self.vocabulary.reports_leader() => {
                Some(format!("${LEADER_VARIABLE}"))
            }
            Victim::Leader => nodes.first().cloned(),
            // Such a text comes from a file, and must not reach the scenario.
            Victim::Given(text) if !self.vocabulary.given_faults.has_text(text) => None,
            _ => target.text(nodes),
        }
    }

    fn names_of(&self, nodes: &[usize]) -> Option<Vec<String>> {
        let names = &self.vocabulary.all_nodes;
        nodes.iter().map(|node| names.get(*node).cloned()).collect()
    }

    fn push(&mut self, step: WrittenStep) {
        self.file.steps.push(step);
    }

    fn wait(&mut self, time: &str) {
        self.push(WrittenStep {
            wait: Some(time.into()),
            ..WrittenStep::default()
        });
    }

    /// Sends the operation to the leader `count` times, if the workload lets steps send operations.
    fn send(&mut self, operation: &str, count: usize, deadline: &str) {
        if !self.play.can_send() {
            return;
        }
        let once = WrittenStep {
            send: Some(operation.into()),
            via: self.name_of(Victim::Leader),
            ..any_outcome_within(deadline)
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

    fn find_leader(&mut self, search: LeaderSearch) {
        self.find_leader_via(None, search);
    }

    /// Stores the leader that the nodes `via` report in the scenario's variable. If the system does not report its
    /// leader, the step only leaves time for an election.
    fn find_leader_via(&mut self, via: Option<String>, search: LeaderSearch) {
        let (deadline, blind_wait) = match search {
            LeaderSearch::AwaitElection => (ELECTION_DEADLINE, WAIT_FOR_ELECTION),
            LeaderSearch::Brief => (BRIEF_DEADLINE, BRIEF_DEADLINE),
        };
        if self.vocabulary.reports_leader() {
            self.push(WrittenStep {
                pick: Some(Pick::Leader),
                r#as: Some(LEADER_VARIABLE.into()),
                via,
                ..any_outcome_within(deadline)
            });
        } else {
            self.wait(blind_wait);
        }
    }

    /// Adds the options that a fault of this kind needs. Returns `None` if the vocabulary does not offer the fault.
    fn add_options_for(&mut self, kind: &str) -> Option<()> {
        if !self.vocabulary.fits(kind, Victim::All) {
            return None;
        }
        let mut settings = self.vocabulary.settings.iter();
        let first_with_fault = settings.find(|setting| setting.has(kind))?;
        // Only an option of the storage adds faults to those of the plain setting.
        if !first_with_fault.is_plain() {
            let option = storage_option(kind)?;
            let value = first_with_fault.options.get(option)?.clone();
            self.file.options.insert(option.into(), value);
        }
        // A file that forming left unsynced would keep a node down for the rest of every play with a power cut.
        // Episodes run without this option, so they still find such files.
        if is_power_cut(kind) {
            self.file.options.insert("sync-formed".into(), true.into());
        }
        Some(())
    }

    /// `suffix` follows the kind as in `--nemesis`: further options, and the target.
    fn inject(&mut self, slot: FaultSlot, kind: &str, suffix: &str) -> Option<()> {
        self.add_options_for(kind)?;
        let name = format!("{}-{}", slot.as_str(), self.faults.len() + 1);
        self.push(WrittenStep {
            fault: Some(format!("{kind}{suffix}")),
            r#as: Some(name.clone()),
            optional: true,
            ..WrittenStep::default()
        });
        self.faults.push(InjectedFault { slot, name });
        Some(())
    }

    fn heal(&mut self, slot: FaultSlot) {
        let step = self.heal_step(slot);
        self.file.steps.extend(step);
        if slot == FaultSlot::Fault {
            self.restart_after_write_error();
        }
    }

    /// The step that heals the slot, or `None` if the slot has had no fault. The step names every fault that the
    /// slot has had, because shrinking may remove the step that healed an earlier fault.
    fn heal_step(&self, slot: FaultSlot) -> Option<WrittenStep> {
        let in_slot = self.faults.iter().filter(|fault| fault.slot == slot);
        let names: Vec<&str> = in_slot.map(|fault| fault.name.as_str()).collect();
        if names.is_empty() {
            return None;
        }
        Some(WrittenStep {
            heal: Some(names.join("+")),
            ..WrittenStep::default()
        })
    }
}

fn wait_after_partition(side: &[Victim], elects: bool, earlier_faults: usize) -> &'static str {
    let is_leader_replaced = elects && side == [Victim::Leader];
    let is_early_pair = side.len() > 1 && earlier_faults <= MAX_FAULTS_BEFORE_LONG_WAIT;
    if is_leader_replaced {
        WAIT_AFTER_ELECTION
    } else if is_early_pair {
        WAIT_FOR_SEVERAL_ELECTIONS
    } else {
        WAIT_FOR_ELECTION
    }
}

fn phase(name: &str) -> WrittenStep {
    WrittenStep {
        phase: Some(name.to_owned()),
        ..WrittenStep::default()
    }
}

/// The common fields of a step that may end in any way without stopping the scenario.
fn any_outcome_within(deadline: &str) -> WrittenStep {
    WrittenStep {
        within: Some(deadline.into()),
        expect: Some(Expected::Any),
        ..WrittenStep::default()
    }
}
