//! A play: ordered moves whose faults stay until a later move ends them. A run of plain lanes is a play without steps.
//!
//! Each move is a phase of a scenario. No step expects an outcome, so any subset of the moves is a play too.

use harness_core::view::Role;
use harness_run::scenario::file::{Expected, Pick, ScenarioFile, WrittenStep};
use harness_workloads::workload::{
    membership::{self, data},
    set,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    episode::{Change, Victim, step},
    vocabulary::{CUT, STALL, Vocabulary, fault_of, split_process},
};

const LEADER: &str = "$leader";
/// Two of the longest election timeouts that the built-in systems draw.
const ELECTION: &str = "12s";
/// The deadline of a request that may never be answered.
const BRIEF: &str = "500ms";
const ROLE_CHANGE: &str = "3s";
const LANES_TIME: &str = "24s";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Play {
    pub seed: u64,
    /// Labels of [`Variation`](super::vocabulary::Variation)s.
    pub variations: Vec<String>,
    /// `None` if the system has no clients.
    pub workload: Option<String>,
    /// Whether members join and leave. Otherwise all nodes are members.
    pub has_changes: bool,
    /// `None` if the load is off.
    pub rate: Option<u32>,
    pub moves: Vec<Move>,
}

/// `elects` says that the nodes without a fault should have a majority afterwards, so their leader is worth waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Move {
    /// Replaces the previous cut. `request` goes to the leader before it can notice.
    Cut {
        side: Vec<Victim>,
        request: Option<Request>,
        elects: bool,
    },
    /// Replaces the previous one. It is healed at once unless it `stays`.
    Fault {
        kind: String,
        target: Victim,
        stays: bool,
        elects: bool,
    },
    /// Of the files with this word in their names. Replaces the previous one.
    Stall {
        class: String,
        target: Victim,
    },
    Heal(Lasting),
    Request(Request),
    Lane {
        kind: String,
        target: Option<Victim>,
        duration_s: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    Write(usize),
    /// To each in turn.
    Transfer(Vec<usize>),
    Assign(Vec<usize>, Role),
    Change(Change),
    RemoveDirectly(usize),
}

/// At most one fault of each of these is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lasting {
    Cut,
    Fault,
    Stall,
}

impl Lasting {
    fn as_str(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::Fault => "fault",
            Self::Stall => "stall",
        }
    }
}

impl Play {
    /// Whether steps can write. Other workloads have only their load.
    pub fn can_send(&self) -> bool {
        self.workload.as_deref() == Some(set::DESCRIPTOR.name)
    }

    pub fn has_lanes(&self) -> bool {
        matches!(self.moves.first(), Some(Move::Lane { .. }))
    }

    /// Without conditions. `None` if it has what the vocabulary lacks, as one from another's file may.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        let mut writer = Writer {
            vocabulary,
            can_write: self.can_send(),
            faults: Vec::new(),
            file: ScenarioFile::default(),
        };
        let options = &mut writer.file.options;
        options.clone_from(&vocabulary.settings.first()?.options);
        for label in &self.variations {
            let own = vocabulary
                .variations
                .iter()
                .find(|own| own.label == *label)?;
            options.extend(own.options.clone());
        }
        options.insert("seed".into(), self.seed.to_string().into());
        options.insert(
            "concurrency".into(),
            (vocabulary.all_nodes.len() + 1).into(),
        );
        options.extend(self.rate.map(|rate| ("rate".into(), rate.into())));
        if let Some(name) = &self.workload {
            let name = *vocabulary.workloads.iter().find(|own| *own == name)?;
            if self.has_changes {
                options.insert(data::OPTION.into(), name.into());
            } else {
                options.retain(|name, _| {
                    membership::DESCRIPTOR
                        .options
                        .iter()
                        .all(|own| own.name != name)
                });
                options.insert("workload".into(), name.into());
            }
        }
        let mut parts = self.variations.clone();
        if self.has_lanes() {
            options.insert("time-limit".into(), LANES_TIME.into());
            parts.extend(self.workload.clone());
            parts.extend(self.has_changes.then(|| "joins and removals".to_owned()));
            for lane in &self.moves {
                parts.push(writer.add_move(lane)?);
            }
            writer.file.title = format!("lanes: {}", parts.join("; "));
        } else {
            parts.push(
                self.rate
                    .map_or("no load".to_owned(), |rate| format!("rate {rate}")),
            );
            parts.extend(writer.add_steps(self)?);
            writer.file.title = format!("play: {}", parts.join("; "));
        }
        Some(writer.file)
    }
}

struct Writer<'a> {
    vocabulary: &'a Vocabulary,
    can_write: bool,
    /// With the names of their steps.
    faults: Vec<(Lasting, String)>,
    file: ScenarioFile,
}

impl Writer<'_> {
    /// Returns the words of each move.
    fn add_steps(&mut self, play: &Play) -> Option<Vec<String>> {
        if play.rate.is_none() {
            self.push(&|step| step.load = Some("off".into()));
        }
        self.find_leader(None, true);
        self.send("add", 2, ELECTION);
        let mut parts = Vec::new();
        for one in &play.moves {
            let start = self.file.steps.len();
            let words = self.add_move(one)?.replace('$', "");
            self.file
                .steps
                .insert(start, step(&|step| step.phase = Some(words.clone())));
            parts.push(words);
        }
        // The other faults outlast the cut, and a node learns of a conflict only from new entries.
        self.push(&|step| step.phase = Some("end".into()));
        for lasting in [Lasting::Fault, Lasting::Cut, Lasting::Stall] {
            self.heal(lasting, self.faults.len());
            if lasting != Lasting::Fault {
                self.find_leader(None, lasting == Lasting::Stall);
                self.send("add", 2, BRIEF);
                self.wait("1s");
            }
        }
        Some(parts)
    }

    fn add_move(&mut self, one: &Move) -> Option<String> {
        let earlier = self.faults.len();
        Some(match one {
            Move::Cut {
                side,
                request,
                elects,
            } => {
                let names: Option<Vec<_>> = side.iter().map(|node| self.name(*node)).collect();
                let names = names?.join("+");
                let mut words = format!("cut {names}");
                self.inject(Lasting::Cut, CUT, &format!(":{names}"))?;
                if let Some(request) = request {
                    words += &format!(" and {}", self.request(request, BRIEF)?);
                }
                self.heal(Lasting::Cut, earlier);
                self.find_leader(elects.then(|| format!("not {names}")), *elects);
                // A follower that is cut off needs time to try an election.
                self.wait(if *elects && *side == [Victim::Leader] {
                    "700ms..1500ms"
                } else if side.len() > 1 && earlier <= 2 {
                    // A pair may need several rounds. Only early cuts get them, which keeps a play short.
                    "4s..12s"
                } else {
                    "1s..4s"
                });
                self.send("read", 1, BRIEF);
                words
            }
            Move::Fault {
                kind,
                target,
                stays,
                elects,
            } => {
                let name = self.name(*target)?;
                self.heal(Lasting::Fault, earlier);
                if ends_stall(kind) {
                    self.heal(Lasting::Stall, earlier);
                }
                self.inject(Lasting::Fault, kind, &format!(":{name}"))?;
                if !stays {
                    self.heal(Lasting::Fault, earlier + 1);
                }
                self.find_leader(None, *elects);
                format!("{kind} {name}{}", if *stays { "" } else { " briefly" })
            }
            Move::Stall { class, target } => {
                class
                    .bytes()
                    .all(|byte| byte.is_ascii_lowercase())
                    .then_some(())?;
                let (files, name) = (format!("*{class}*").replace("**", "*"), self.name(*target)?);
                self.heal(Lasting::Stall, earlier);
                self.inject(Lasting::Stall, STALL, &format!("/file={files}:{name}"))?;
                format!("stall {files} on {name}")
            }
            Move::Heal(lasting) => {
                self.heal(*lasting, earlier);
                self.wait("200ms..1500ms");
                self.find_leader(None, false);
                format!("end the {}", lasting.as_str())
            }
            Move::Request(request) => {
                let words = self.request(request, ROLE_CHANGE)?;
                if !matches!(request, Request::Write(_)) {
                    self.find_leader(None, false);
                }
                words
            }
            Move::Lane {
                kind,
                target,
                duration_s,
            } => {
                self.require(kind)?;
                let target = target.map_or(Some("random".to_owned()), |target| {
                    target.text(&self.vocabulary.all_nodes)
                })?;
                self.file.lanes.push(json!({"fault": kind, "target": target, "start": "2s..5s", "duration": format!("{duration_s}s"), "interval": "4s"}));
                format!("{kind}:{target} for {duration_s} s")
            }
        })
    }

    fn request(&mut self, request: &Request, within: &str) -> Option<String> {
        let nodes = &self.vocabulary.all_nodes;
        let (via, expect) = (self.name(Victim::Leader), Some(Expected::Any));
        let timed = WrittenStep {
            expect,
            within: Some(within.into()),
            ..WrittenStep::default()
        };
        let names = |members: &[usize]| {
            Option::<Vec<_>>::from_iter(members.iter().map(|node| nodes.get(*node).cloned()))
        };
        let steps = &mut self.file.steps;
        Some(match request {
            Request::Write(count) => {
                self.send("add", *count, BRIEF);
                format!("write {count}")
            }
            Request::Transfer(members) => {
                let names = names(members)?;
                steps.extend(names.iter().map(|name| WrittenStep {
                    transfer: Some(name.clone()),
                    ..timed.clone()
                }));
                format!("transfer to {}", names.join(", "))
            }
            Request::Assign(members, role) => {
                let names = names(members)?;
                steps.extend(names.iter().map(|name| WrittenStep {
                    assign: Some(name.clone()),
                    role: Some(*role),
                    via: via.clone(),
                    ..timed.clone()
                }));
                format!("make {} {}", names.join("+"), role.as_str())
            }
            Request::Change(change) => {
                nodes.get(change.subject()?)?;
                steps.push(WrittenStep {
                    expect,
                    ..change.step(nodes)?
                });
                change.describe(nodes)
            }
            Request::RemoveDirectly(node) => {
                steps.push(WrittenStep {
                    remove: Some(nodes.get(*node)?.clone()),
                    direct: true,
                    via,
                    within: None,
                    ..timed
                });
                format!("remove {} directly", nodes[*node])
            }
        })
    }

    /// The first node stands in for a leader that the system does not name.
    fn name(&self, target: Victim) -> Option<String> {
        let nodes = &self.vocabulary.all_nodes;
        match target {
            Victim::Leader if self.vocabulary.capabilities.leader.is_some() => {
                Some(LEADER.to_owned())
            }
            Victim::Leader => nodes.first().cloned(),
            _ => target.text(nodes),
        }
    }

    fn push(&mut self, set: &dyn Fn(&mut WrittenStep)) {
        self.file.steps.push(step(set));
    }

    fn wait(&mut self, time: &str) {
        self.push(&|step| step.wait = Some(time.into()));
    }

    fn send(&mut self, f: &str, count: usize, within: &str) {
        let one = WrittenStep {
            send: Some(f.into()),
            via: self.name(Victim::Leader),
            within: Some(within.into()),
            expect: Some(Expected::Any),
            ..WrittenStep::default()
        };
        match count {
            _ if !self.can_write => {}
            1 => self.file.steps.push(one),
            _ => self.push(&|step| (step.repeat, step.steps) = (Some(count), vec![one.clone()])),
        }
    }

    fn find_leader(&mut self, via: Option<String>, waits: bool) {
        if self.vocabulary.capabilities.leader.is_none() {
            return self.wait(if waits { "1s..4s" } else { BRIEF });
        }
        self.file.steps.push(WrittenStep {
            pick: Some(Pick::Leader),
            r#as: Some(LEADER[1..].into()),
            via,
            within: Some(if waits { ELECTION } else { BRIEF }.into()),
            expect: Some(Expected::Any),
            ..WrittenStep::default()
        });
    }

    /// Adds the options that the fault needs.
    fn require(&mut self, kind: &str) -> Option<()> {
        let mut settings = self.vocabulary.settings.iter();
        let setting = settings
            .find(|setting| setting.has(kind) && self.vocabulary.fits(kind, Victim::All))?;
        if !setting.label.is_empty() {
            self.file.options.insert("data-layer".into(), true.into());
        }
        // Episodes find what forming leaves unsynced. Here it would keep a node down for the rest of each play.
        if fault_of(kind).is_some_and(|fault| harness_workloads::judges::CUTS.contains(&fault.name))
        {
            self.file.options.insert("sync-formed".into(), true.into());
        }
        Some(())
    }

    fn inject(&mut self, lasting: Lasting, kind: &str, rest: &str) -> Option<()> {
        let name = format!("{}-{}", lasting.as_str(), self.faults.len() + 1);
        self.push(&|step| {
            step.fault = Some(format!("{kind}{rest}"));
            step.r#as = Some(name.clone());
            step.optional = true;
        });
        self.faults.push((lasting, name));
        self.require(kind)
    }

    /// Names all such faults among the first `count`, since shrinking may remove the step that has healed one.
    fn heal(&mut self, lasting: Lasting, count: usize) {
        let own = self.faults[..count]
            .iter()
            .filter(|(own, _)| *own == lasting);
        let names = Vec::from_iter(own.map(|(_, name)| name.as_str())).join("+");
        if !names.is_empty() {
            self.push(&|step| step.heal = Some(names.clone()));
        }
    }
}

/// A stop would wait for the stalled writes, and two faults of one disk exclude each other.
pub fn ends_stall(kind: &str) -> bool {
    !["kill", "pause"].contains(&split_process(kind).0)
}
