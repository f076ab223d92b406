//! The lines of the fault ledger, `ledger.jsonl`, and the per-fault records built from them.
//!
//! Guarantees:
//! - the line with a fault's heal is on disk (fsync) before the fault is injected;
//! - each heal is an idempotent command that needs only its node, so the ledger suffices to heal the lab
//!   even after the controller was killed;
//! - a fault earns no coverage if it was not observed or if a node healed it by itself.
//!
//! Lines:
//!
//! ```json
//! {"format_version":1,"config":{"system":"dqlite"}}
//! {"fault":1,"time_ns":12000000000,"wall_ns":1795320000000000000,"step":"intend","kind":"partition","label":"partition leader: n2 | n1 n3 n4 n5","nodes":["n2"],"heals":[{"node":"n2","script":"…"}]}
//! {"fault":1,"time_ns":12004000000,"wall_ns":1795320000004000000,"step":"observed","evidence":[{"node":"n2","text":"7 packets dropped"}]}
//! ```

pub(crate) mod effects;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

use self::effects::{Effect, Effects};

/// The version of `ledger.jsonl`.
pub const FORMAT_VERSION: u32 = 1;

/// Prefix of the reason recorded, once per lane, when a lane injected nothing because its trigger never
/// fired. It is part of the ledger's format, as that step has no field for facts: do not reword it.
pub const NEVER_FIRED: &str = "its trigger never fired";

/// How products word the error that this kind of fault causes, in lower case. Empty if the harness counts the
/// affected calls itself.
pub fn error_messages(kind: &str) -> &'static [&'static str] {
    let effects = Effects::of(kind);
    if effects.has(Effect::FillsDisk) {
        // SQLite has one text for all its I/O errors, also for a lost leadership. 778 is a failed write.
        &[
            "enospc",
            "no space left",
            "not enough space",
            "disk is full",
            "778: disk i/o error",
        ]
    } else if effects.has(Effect::LimitsDescriptors) {
        &["emfile", "too many open files"]
    } else {
        &[]
    }
}

/// Undoes a fault on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heal {
    pub node: String,
    /// A script for `/bin/sh -c` on the node, idempotent.
    pub script: String,
}

/// Whether two nodes that a partition separates connected to each other before the load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeConnection {
    /// The node that connects.
    pub from: String,
    /// The node that it connects to.
    pub to: String,
    /// The TCP port at which it did; none if neither reached the other at any port that was tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// An observation that a fault or its heal took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub node: String,
    /// For example `process 812 gone after SIGKILL` or `7 packets dropped`.
    pub text: String,
}

/// The event that triggered a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Triggered {
    /// For example `join of n4 invoked (event 812)`, `cluster.Join entered, 1st time, pid 812 on n4`.
    pub what: String,
    /// When that happened, nanoseconds since the run started.
    pub fired_ns: u64,
    /// When the injection was due: `fired_ns` plus the requested delay.
    pub due_ns: u64,
    /// Error bound of both times, if they come from a node's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ns: Option<u64>,
}

/// Describes a fault and how to heal it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Its kind, as on the command line: `partition`, `kill`.
    pub kind: String,
    /// A description, with the nodes: `partition leader: n2 | n1 n3 n4 n5`.
    pub label: String,
    /// The target nodes.
    pub nodes: Vec<String>,
    /// Its number in `plan.json`, if it was planned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned: Option<u32>,
    /// Whether the system's process does not run on these nodes until the heal; absent in ledgers written
    /// before it was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeps_node_down: Option<bool>,
    /// The number of its colour and pattern in plots, if its kind has a fixed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hatch: Option<u8>,
    /// The node pairs that a partition separates; absent in older ledgers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Vec<NodeConnection>>,
    /// How to undo it.
    pub heals: Vec<Heal>,
    /// The nodes whose machines the controller must turn on or thaw, before any script can run there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
}

/// A step in a fault's life cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub enum LedgerStep {
    /// It is about to be injected; its scripts undo it.
    Intend(Intent),
    /// The trigger fired.
    Triggered(Triggered),
    /// Injection was requested.
    Asked,
    /// The fault took effect.
    Observed { evidence: Vec<Evidence> },
    /// Injection failed, had no observable effect, or the effect was gone before the heal.
    NotObserved { reason: String },
    /// The heal was requested.
    HealAsked,
    /// The heal was confirmed.
    Healed { evidence: Vec<Evidence> },
    /// Undoing failed; the lab is dirty until another heal succeeds.
    HealFailed {
        reason: String,
        /// Only damage to the system's data remains. Forming a new cluster removes it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        only_data: bool,
    },
    /// A node healed the fault by itself after losing contact with the controller.
    SelfHealed { evidence: Vec<Evidence> },
}

/// One line of the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerLine {
    /// The fault's number in this run, from 1.
    pub fault: u32,
    /// Nanoseconds since the run started; 0 if written by `lab heal`.
    pub time_ns: u64,
    /// Nanoseconds since 1970 on the controller's wall clock.
    pub wall_ns: u64,
    #[serde(flatten)]
    pub step: LedgerStep,
}

/// A fault with all that happened to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its number in this run, from 1.
    pub id: u32,
    pub kind: String,
    /// Human-readable description.
    pub label: String,
    /// The target nodes.
    pub nodes: Vec<String>,
    /// Its number in the plan.
    pub planned: Option<u32>,
    /// Whether the system's process does not run on these nodes from when the fault was observed until its
    /// heal.
    #[serde(default)]
    pub keeps_node_down: bool,
    /// See [`Intent::hatch`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hatch: Option<u8>,
    /// The node pairs that a partition separates, if recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Vec<NodeConnection>>,
    /// How to undo it.
    pub heals: Vec<Heal>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub triggered: Option<Triggered>,
    /// When its heal was journalled.
    pub intended_ns: u64,
    /// When injection was requested.
    pub asked_ns: Option<u64>,
    /// When the effect was observed.
    pub observed_ns: Option<u64>,
    /// When the heal was requested.
    pub heal_asked_ns: Option<u64>,
    /// When the heal was confirmed.
    pub healed_ns: Option<u64>,
    /// Whether a node undid it by itself.
    pub self_healed: bool,
    /// The last heal attempt left only damage to the system's data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_data_left: bool,
    /// Evidence of both the fault and its heal.
    pub evidence: Vec<Evidence>,
    pub problems: Vec<String>,
}

impl FaultRecord {
    /// For a triggered fault, the time from when it was due until it was observed.
    pub fn late_ns(&self) -> Option<u64> {
        Some(
            self.observed_ns?
                .saturating_sub(self.triggered.as_ref()?.due_ns),
        )
    }

    /// Whether the fault earns coverage: it was observed and not self-healed.
    pub fn took_effect(&self) -> bool {
        self.observed_ns.is_some() && !self.self_healed
    }

    /// Whether it changed a file in a way that no crash or power cut can, so that a system may refuse the file.
    pub fn damaged_a_file(&self) -> bool {
        self.observed_ns.is_some() && Effects::of(&self.kind).has(Effect::DamagesFile)
    }

    /// Whether the fault still needs a confirmed heal. A self-heal on one node proves nothing about the
    /// others. A fault with no targets and no heals (its trigger never fired) needs none.
    pub fn needs_heal(&self) -> bool {
        let has_targets = !self.nodes.is_empty() || !self.heals.is_empty();
        has_targets && self.healed_ns.is_none()
    }

    /// Whether it must be undone before another run: a run forms a new cluster, which has none of the old
    /// one's data.
    pub fn blocks_a_run(&self) -> bool {
        self.needs_heal() && !self.only_data_left
    }
}

/// The first line of a ledger.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LedgerHeader {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// The run's configuration, as in `meta.json`, needed to rejoin a wiped node. Null in older ledgers.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub config: Value,
}

impl LedgerHeader {
    pub fn new(config: Value) -> Self {
        Self {
            format_version: FORMAT_VERSION,
            config,
        }
    }

    /// Reads a ledger's header. The configuration is null if the header is unreadable.
    pub fn of(ledger: &[u8]) -> Self {
        let first = ledger.split(|byte| *byte == b'\n').next();
        let read = first.and_then(|first| serde_json::from_slice(first).ok());
        read.unwrap_or_else(|| Self::new(Value::Null))
    }
}

/// Why bytes are not a ledger.
#[derive(Debug, Error)]
#[error("line {line}: not a ledger line: {detail}")]
pub struct LedgerError {
    /// From 1.
    pub line: usize,
    pub detail: String,
}

/// Reads a ledger. A torn last line is dropped: its step was never acted upon, because steps are fsynced
/// first.
pub fn decode(bytes: &[u8]) -> Result<Vec<LedgerLine>, LedgerError> {
    let mut lines = Vec::new();
    for (number, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        if number == 0 || line.trim_ascii().is_empty() {
            continue;
        }
        match serde_json::from_slice(line) {
            Ok(parsed) => lines.push(parsed),
            Err(_) if line.last() != Some(&b'\n') => {}
            Err(error) => {
                return Err(LedgerError {
                    line: number + 1,
                    detail: error.to_string(),
                });
            }
        }
    }
    Ok(lines)
}

/// Builds one record per fault.
pub fn fold(lines: &[LedgerLine]) -> Vec<FaultRecord> {
    let mut records: Vec<FaultRecord> = Vec::new();
    for line in lines {
        if let LedgerStep::Intend(intent) = &line.step {
            records.push(FaultRecord {
                id: line.fault,
                kind: intent.kind.clone(),
                label: intent.label.clone(),
                nodes: intent.nodes.clone(),
                planned: intent.planned,
                keeps_node_down: intent
                    .keeps_node_down
                    .unwrap_or_else(|| Effects::of(&intent.kind).keeps_node_down()),
                hatch: intent.hatch,
                connections: intent.connections.clone(),
                heals: intent.heals.clone(),
                intended_ns: line.time_ns,
                ..FaultRecord::default()
            });
            continue;
        }
        let Some(record) = records
            .iter_mut()
            .rev()
            .find(|record| record.id == line.fault)
        else {
            continue;
        };
        match &line.step {
            LedgerStep::Intend(_) => {}
            LedgerStep::Triggered(triggered) => record.triggered = Some(triggered.clone()),
            LedgerStep::Asked => record.asked_ns = Some(line.time_ns),
            LedgerStep::Observed { evidence } => {
                record.observed_ns = Some(line.time_ns);
                record.evidence.extend(evidence.iter().cloned());
            }
            // Overrides an earlier observation: the effect was gone before the heal.
            LedgerStep::NotObserved { reason } => {
                record.observed_ns = None;
                record.problems.push(reason.clone());
            }
            LedgerStep::HealFailed { reason, only_data } => {
                record.only_data_left = *only_data;
                record.problems.push(reason.clone());
            }
            LedgerStep::HealAsked => record.heal_asked_ns = Some(line.time_ns),
            LedgerStep::Healed { evidence } => {
                record.healed_ns = Some(line.time_ns);
                record.evidence.extend(evidence.iter().cloned());
            }
            LedgerStep::SelfHealed { evidence } => {
                record.self_healed = true;
                record.evidence.extend(evidence.iter().cloned());
            }
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(step: LedgerStep) -> LedgerLine {
        LedgerLine {
            fault: 1,
            time_ns: 5,
            wall_ns: 7,
            step,
        }
    }

    fn intended(heals: Vec<Heal>) -> LedgerLine {
        line(LedgerStep::Intend(Intent {
            kind: "kill".to_owned(),
            label: "kill n1".to_owned(),
            nodes: heals.iter().map(|heal| heal.node.clone()).collect(),
            planned: Some(1),
            heals,
            ..Intent::default()
        }))
    }

    #[test]
    fn only_faults_with_targets_need_a_heal() {
        let heal = Heal {
            node: "n1".to_owned(),
            script: "start".to_owned(),
        };
        let why = || {
            line(LedgerStep::NotObserved {
                reason: "its trigger never fired".to_owned(),
            })
        };
        let healed = line(LedgerStep::Healed {
            evidence: Vec::new(),
        });
        for (lines, open) in [
            (vec![intended(Vec::new()), why()], false),
            (vec![intended(vec![heal.clone()])], true),
            (vec![intended(vec![heal.clone()]), why()], true),
            (vec![intended(vec![heal]), why(), healed], false),
        ] {
            assert_eq!(fold(&lines)[0].needs_heal(), open, "{lines:?}");
        }
    }

    #[test]
    fn self_healed_fault_earns_no_coverage_and_still_needs_a_heal() {
        let line = |step| LedgerLine {
            fault: 1,
            time_ns: 5,
            wall_ns: 5,
            step,
        };
        let evidence = || {
            vec![Evidence {
                node: "n1".to_owned(),
                text: "healed itself".to_owned(),
            }]
        };
        let intend = LedgerStep::Intend(Intent {
            kind: "partition".to_owned(),
            label: "partition: n1 | n2".to_owned(),
            nodes: vec!["n1".to_owned()],
            heals: vec![Heal {
                node: "n1".to_owned(),
                script: "nft delete table".to_owned(),
            }],
            ..Intent::default()
        });
        let observed = LedgerStep::Observed {
            evidence: Vec::new(),
        };
        let alone = LedgerStep::SelfHealed {
            evidence: evidence(),
        };
        let healed = LedgerStep::Healed {
            evidence: Vec::new(),
        };
        let lines: Vec<LedgerLine> = [intend, observed, alone, healed].map(line).into();
        for (steps, took_effect, is_open) in [(2, true, true), (3, false, true), (4, false, false)]
        {
            let record = fold(&lines[..steps]).remove(0);
            assert_eq!(
                (record.took_effect(), record.needs_heal()),
                (took_effect, is_open),
                "{steps} steps"
            );
        }
    }

    /// Covers both the lines of release 8534c11 and current ones.
    #[test]
    fn whether_a_fault_keeps_its_node_down_is_recorded_or_follows_from_a_released_kind() {
        for (kind, recorded, expected) in [
            ("kill", "", true),
            ("stop", "", true),
            ("pause", "", true),
            ("reboot", "", true),
            ("wipe", "", true),
            ("lose-writes", "", true),
            ("restart", "", false),
            ("partition", "", false),
            ("memory", "", false),
            ("kill", r#","keeps_node_down":false"#, false),
            ("a-later-kind", r#","keeps_node_down":true"#, true),
        ] {
            let text = format!(
                "{{\"format_version\":1}}\n{{\"fault\":1,\"time_ns\":5,\"wall_ns\":7,\"step\":\"intend\",\"kind\":\"{kind}\",\"label\":\"x\",\"nodes\":[\"n1\"]{recorded},\"heals\":[]}}\n"
            );
            let lines = decode(text.as_bytes()).unwrap();
            let record = fold(&lines).remove(0);
            assert_eq!(record.keeps_node_down, expected, "{text}");
            let written = serde_json::to_string(&lines[0]).unwrap();
            assert_eq!(written, text.lines().nth(1).unwrap());
        }
    }

    #[test]
    fn damage_to_data_alone_does_not_keep_another_run_from_beginning() {
        let heal = Heal {
            node: "n1".to_owned(),
            script: "wipe".to_owned(),
        };
        let failed = |only_data| {
            line(LedgerStep::HealFailed {
                reason: "nobody let it in".to_owned(),
                only_data,
            })
        };
        let mut lines = vec![intended(vec![heal])];
        for (step, blocks) in [
            (failed(false), true),
            (failed(true), false),
            (failed(false), true),
        ] {
            lines.push(step);
            let record = fold(&lines).remove(0);
            assert_eq!((record.needs_heal(), record.blocks_a_run()), (true, blocks));
        }
        let released = r#"{"fault":1,"time_ns":5,"wall_ns":7,"step":"heal-failed","reason":"nobody let it in"}"#;
        assert_eq!(serde_json::to_string(&failed(false)).unwrap(), released);
        assert_eq!(
            serde_json::from_str::<LedgerLine>(released).unwrap(),
            failed(false)
        );
    }

    #[test]
    fn header_has_the_config_except_in_older_ledgers() {
        let config = serde_json::json!({"system": "dqlite"});
        let text = serde_json::to_string(&LedgerHeader::new(config.clone())).unwrap() + "\n{}\n";
        assert_eq!(LedgerHeader::of(text.as_bytes()).config, config);
        for older in ["{\"format_version\":1}\n", "", "nonsense\n"] {
            assert_eq!(LedgerHeader::of(older.as_bytes()).config, Value::Null);
        }
    }
}
