//! The head of a sweep's journal, and its conversions from and to [`SweepParameters`], which the harness works with.
//!
//! [`SweepOp`], [`SweepFault`] and [`Victim`] name only some changes, faults and targets. So a head whose `--only` or
//! `--nemesis` they cannot express keeps that flag among its arguments, and has a stand-in in the field. The keys `op`,
//! `fault` and `victim` of a file never hold a stand-in.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{FORMAT_VERSION, SweepParameters};
use crate::{
    membership::{
        FailBy,
        procedure::{self, Procedure},
    },
    named::words,
};

/// Among the [`SweepHead::system_arguments`] of a sweep whose points are file operations.
pub const AT_FILES: [&str; 2] = ["--at", "files"];
/// The change in which one member is stopped and started. [`SweepOp`] does not name it.
pub const RESTART: &str = "restart";

const ONLY_FLAG: &str = "--only";
const NEMESIS_FLAG: &str = "--nemesis";
const PROCESS_FLAG: &str = "--process";
const WORKLOAD_FLAG: &str = "--workload";

words! {
    /// The changes that a head has a word for.
    SweepOp {
        /// A node joins.
        Join = "join",
        /// A member is removed.
        Remove = "remove",
        /// A node joins in a way that fails, so that its revert runs.
        FailedJoin = "failed-join",
        /// An empty node starts and becomes a cluster of one.
        Form = "form",
        Upgrade = "upgrade",
        Lose = "lose",
        Rebuild = "rebuild",
        Recover = "recover",
        Readdress = "readdress",
        Rename = "rename",
        RotateCertificate = "rotate-certificate",
    }
}

impl SweepOp {
    pub fn procedure(self) -> Option<Procedure> {
        Procedure::from_word(self.as_str())
    }
}

words! {
    /// The targets that a head has a word for.
    Victim {
        /// The node that joins.
        Joiner = "joiner",
        /// The member that issues the join token: a follower that votes.
        Issuer = "issuer",
        /// The member that leads.
        Leader = "leader",
        /// A voter that is neither the leader nor the subject of the operation.
        Follower = "follower",
        /// The member that is removed.
        Removed = "removed",
        /// The node that forms the cluster.
        First = "first",
        /// The member that a procedure is about.
        Subject = "subject",
    }
}

words! {
    /// The faults that a head has a word for. The nemesis implements them: see [`SweepFault::as_nemesis`].
    SweepFault {
        /// SIGKILL at the instruction.
        Kill = "kill",
        /// SIGSTOP at the instruction, the node is cut off from all others, SIGCONT.
        PausePartition = "pause+partition",
        /// A simulated power cut that keeps all names.
        LoseWrites = "lose-writes",
        /// The same, and the changes of folders that were not synced are lost.
        LoseNames = "lose-writes+names",
        /// The same as `lose-writes`, and the last write to each file is torn.
        TearWrites = "lose-writes+tear",
        /// A real power cut of a virtual machine.
        PowerCut = "power-cut",
    }
}

impl SweepFault {
    /// Whether it loses what POSIX allows a power cut to lose, which can be more than a real file system does.
    pub fn is_simulated_cut(self) -> bool {
        matches!(self, Self::LoseWrites | Self::LoseNames | Self::TearWrites)
    }

    /// The same fault as `--nemesis` writes it.
    pub fn as_nemesis(self) -> &'static str {
        match self {
            Self::PausePartition => "partition",
            Self::LoseNames => "lose-writes/names=lost",
            Self::TearWrites => "lose-writes/tear=yes",
            Self::Kill | Self::LoseWrites | Self::PowerCut => self.as_str(),
        }
    }

    fn of_nemesis(fault: &str) -> Option<Self> {
        let mut all = Self::ALL.iter().copied();
        all.find(|known| known.as_nemesis() == fault)
    }

    /// The value for a fault with options: that fault, or else its kind, or else a stand-in.
    fn nearest(fault: &str) -> Self {
        let kind = fault.split('/').next().unwrap_or_default();
        let known = Self::of_nemesis(fault).or(Self::of_nemesis(kind));
        known.unwrap_or(Self::Kill)
    }
}

/// The parameters of a sweep.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct SweepHead {
    /// [`FORMAT_VERSION`].
    pub format_version: u32,
    /// The system under test.
    pub system: String,
    /// The flags that chose the system, its version, its options, the lab and the kind of points; empty in older files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub system_arguments: Vec<String>,
    /// The system's options as it stores them, for `--resume`; null in older files.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub system_config: serde_json::Value,
    /// Its versions, by package.
    #[serde(default)]
    pub system_versions: BTreeMap<String, String>,
    /// Suite of the nodes' image; empty if they have none of ours.
    #[serde(default)]
    pub suite: String,
    /// May be a stand-in: see [`SweepHead::change`].
    pub op: SweepOp,
    /// How the join is made to fail; `None` for other operations. Absent in older files, which used
    /// [`FailBy::NameClash`]: see [`SweepHead::fails_by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail_by: Option<FailBy>,
    /// May be a stand-in: see [`SweepHead::target`].
    pub victim: Victim,
    /// May be a stand-in: see [`SweepHead::nemesis`].
    pub fault: SweepFault,
    /// Initial cluster size.
    pub members: usize,
    /// The filter on function names, if given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// The points, if they were named by hand.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<String>,
    /// Nanoseconds since 1970 when it started.
    #[serde(default)]
    pub started_wall_ns: u64,
    /// How long all sources must stay unchanged to count as settled.
    #[serde(default)]
    pub unchanged_ms: u64,
}

impl Serialize for SweepHead {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_own_nemesis = self.argument(NEMESIS_FLAG).is_some();
        if self.argument(ONLY_FLAG).is_none() && !has_own_nemesis {
            return Self::serialize(self, serializer);
        }
        let mut head = Self::serialize(self, serde_json::value::Serializer)
            .map_err(serde::ser::Error::custom)?;
        head["op"] = self.change_name().into();
        if has_own_nemesis {
            head["fault"] = self.fault_with_options().into();
            head["victim"] = self.target().into();
        }
        head.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for SweepHead {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut head = serde_json::Value::deserialize(deserializer)?;
        let has_flag = |flag: &str| {
            let arguments = head["system_arguments"].as_array();
            arguments.is_some_and(|arguments| arguments.iter().any(|word| word == flag))
        };
        let (has_own_change, has_own_nemesis) = (has_flag(ONLY_FLAG), has_flag(NEMESIS_FLAG));
        let [op, fault, victim] =
            ["op", "fault", "victim"].map(|key| head[key].as_str().unwrap_or_default().to_owned());
        if has_own_change || op == RESTART {
            head["op"] = nearest_op(&op).as_str().into();
        }
        if has_own_nemesis {
            head["fault"] = SweepFault::nearest(&fault).as_str().into();
            head["victim"] = nearest_victim(&victim).as_str().into();
        }
        Self::deserialize(head).map_err(serde::de::Error::custom)
    }
}

fn without_node(change: &str) -> &str {
    change.split_once(':').map_or(change, |(name, _)| name)
}

fn nearest_op(name: &str) -> SweepOp {
    SweepOp::from_word(name).unwrap_or(SweepOp::Form)
}

fn nearest_victim(target: &str) -> Victim {
    Victim::from_word(target).unwrap_or(Victim::Subject)
}

impl From<SweepParameters> for SweepHead {
    fn from(sweep: SweepParameters) -> Self {
        let mut head = Self {
            format_version: FORMAT_VERSION,
            system_arguments: sweep.arguments(),
            op: nearest_op(sweep.change_name()),
            victim: nearest_victim(&sweep.target),
            fault: SweepFault::nearest(&sweep.fault),
            system: sweep.system,
            system_config: sweep.system_config,
            system_versions: sweep.system_versions,
            suite: String::new(),
            fail_by: sweep.fail_by,
            members: sweep.members,
            pattern: sweep.pattern,
            named: sweep.named,
            started_wall_ns: 0,
            unchanged_ms: sweep.unchanged_ms,
        };
        head.set_change(&sweep.change, sweep.workload.as_deref());
        head.set_nemesis(&sweep.fault, sweep.process.as_deref(), &sweep.target);
        head
    }
}

impl SweepParameters {
    /// The fault in the name of a sweep's folder, which keeps the released words.
    pub fn fault_in_folder_name(&self) -> &str {
        SweepFault::of_nemesis(&self.fault).map_or(self.fault_kind(), |fault| fault.as_str())
    }
}

impl SweepHead {
    #[doc(hidden)]
    pub fn parameters(&self) -> SweepParameters {
        let options = self
            .other_arguments()
            .filter(|pair| **pair != AT_FILES)
            .map(|[flag, value]| (flag.trim_start_matches('-').to_owned(), value.clone()));
        SweepParameters {
            system: self.system.clone(),
            options: options.collect(),
            system_config: self.system_config.clone(),
            system_versions: self.system_versions.clone(),
            change: self.change().to_owned(),
            fail_by: self.fails_by(),
            workload: self.workload().map(str::to_owned),
            fault: self.fault_with_options().to_owned(),
            process: self.process().map(str::to_owned),
            target: self.target().to_owned(),
            is_at_files: self.is_at_files(),
            members: self.members,
            pattern: self.pattern.clone(),
            named: self.named.clone(),
            unchanged_ms: self.unchanged_ms,
        }
    }

    fn argument(&self, flag: &str) -> Option<&str> {
        let mut pairs = self.system_arguments.as_chunks().0.iter();
        pairs.find_map(|[own, value]| (own == flag).then_some(value.as_str()))
    }

    fn set_argument(&mut self, flag: &str, value: Option<&str>) {
        let pairs = self.system_arguments.as_chunks::<2>().0.iter();
        let others = pairs.filter(|[own, _]| own != flag);
        self.system_arguments = others.flatten().cloned().collect();
        if let Some(value) = value {
            self.system_arguments
                .extend([flag.to_owned(), value.to_owned()]);
        }
    }

    /// Sets the value of `--only`, and the data workload by which a cluster with fixed members is judged.
    pub fn set_change(&mut self, change: &str, workload: Option<&str>) {
        let is_released = SweepOp::from_word(change).is_some();
        self.set_argument(ONLY_FLAG, (!is_released).then_some(change));
        self.set_argument(WORKLOAD_FLAG, workload);
        self.op = nearest_op(without_node(change));
    }

    /// Sets the value of `--nemesis`. `fault` has its options, except `process`.
    pub fn set_nemesis(&mut self, fault: &str, process: Option<&str>, target: &str) {
        let is_released =
            SweepFault::of_nemesis(fault).is_some() && Victim::from_word(target).is_some();
        let whole = format!("{fault}:{target}");
        self.set_argument(PROCESS_FLAG, process);
        self.set_argument(NEMESIS_FLAG, (!is_released).then_some(&whole));
        self.fault = SweepFault::nearest(fault);
        self.victim = nearest_victim(target);
    }

    /// The value of `--only`, such as `remove` or `join:n2`.
    pub fn change(&self) -> &str {
        self.argument(ONLY_FLAG).unwrap_or(self.op.as_str())
    }

    /// The value of `--only` without its node.
    pub fn change_name(&self) -> &str {
        without_node(self.change())
    }

    /// Like [`Self::change_name`], but an added procedure that this program lacks gives the stand-in.
    pub fn operation(&self) -> &'static str {
        match self.change_name() {
            RESTART => RESTART,
            name => procedure::named(name).unwrap_or(self.op.as_str()),
        }
    }

    /// The data workload, if the members are fixed and the points are judged by their data.
    pub fn workload(&self) -> Option<&str> {
        self.argument(WORKLOAD_FLAG)
    }

    /// The named process that has the points; `None` for the first or only one.
    pub fn process(&self) -> Option<&str> {
        self.argument(PROCESS_FLAG)
    }

    /// The fault and the target, if the released fields cannot express them.
    fn own_nemesis(&self) -> Option<(&str, &str)> {
        self.argument(NEMESIS_FLAG)?.split_once(':')
    }

    /// The value of `--nemesis`, without the option `process` and the target.
    pub fn fault_with_options(&self) -> &str {
        let own = self.own_nemesis().map(|(fault, _)| fault);
        own.unwrap_or(self.fault.as_nemesis())
    }

    /// The value of `--nemesis`, without the target.
    pub fn nemesis(&self) -> String {
        self.parameters().fault_with_process()
    }

    /// The target of `--nemesis`, such as `leader` or `mute:n2`.
    pub fn target(&self) -> &str {
        let own = self.own_nemesis().map(|(_, target)| target);
        own.unwrap_or(self.victim.as_str())
    }

    /// The flags that have no accessor here, with their values: those of the system, its lab and its build, `--at`
    /// and `--upgrade-to`.
    pub fn other_arguments(&self) -> impl Iterator<Item = &[String; 2]> {
        let own = [ONLY_FLAG, NEMESIS_FLAG, PROCESS_FLAG, WORKLOAD_FLAG];
        let pairs = self.system_arguments.as_chunks().0.iter();
        pairs.filter(move |[flag, _]| !own.contains(&flag.as_str()))
    }

    /// Whether its points are file operations.
    pub fn is_at_files(&self) -> bool {
        self.system_arguments.chunks(2).any(|pair| pair == AT_FILES)
    }

    /// How the join is made to fail; `None` for other operations.
    pub fn fails_by(&self) -> Option<FailBy> {
        (self.op == SweepOp::FailedJoin).then(|| self.fail_by.unwrap_or(FailBy::NameClash))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plain_head() -> SweepHead {
        let head = json!({
            "format_version": 1, "system": "lxd", "op": "join", "victim": "joiner", "fault": "kill", "members": 3,
        });
        serde_json::from_value(head).expect("a head")
    }

    #[test]
    fn a_file_has_the_true_words_and_reads_back() {
        for (change, fault, target, keys) in [
            ("join", "kill", "leader", ["join", "kill", "leader"]),
            (
                "remove",
                "partition",
                "removed",
                ["remove", "pause+partition", "removed"],
            ),
            ("restart", "pause", "n2", ["restart", "pause", "n2"]),
            (
                "join:n2",
                "partition",
                "mute:issuer",
                ["join", "partition", "mute:issuer"],
            ),
            (
                "compact",
                "io-error/ops=sync",
                "subject",
                ["compact", "io-error/ops=sync", "subject"],
            ),
        ] {
            let mut head = plain_head();
            head.set_change(change, None);
            head.set_nemesis(fault, Some("proxy"), target);
            let stored = json!(head);
            assert_eq!(["op", "fault", "victim"].map(|key| &stored[key]), keys);
            let read: SweepHead = serde_json::from_value(stored).expect("a head");
            assert_eq!(read, head);
            assert_eq!(SweepHead::from(read.parameters()), head);
            assert_eq!(
                (read.change(), read.nemesis(), read.target()),
                (change, format!("{fault}/process=proxy"), target)
            );
            assert_eq!(read.other_arguments().count(), 0);
        }
    }

    #[test]
    fn a_cut_with_any_options_is_a_simulated_one() {
        let mut head = plain_head();
        head.set_nemesis("lose-writes/names=lost/tear=yes", None, "joiner");
        assert!(head.fault.is_simulated_cut());
        head.set_nemesis("pause", None, "joiner");
        assert!(!head.fault.is_simulated_cut());
    }

    #[test]
    fn a_failed_join_of_a_file_without_a_reason_is_a_name_clash() {
        let head = |op: &str, more: &str| -> SweepHead {
            let text = format!(
                r#"{{"format_version":1,"system":"lxd","op":"{op}","victim":"joiner","fault":"kill","members":3{more}}}"#
            );
            serde_json::from_str(&text).expect("a head")
        };
        assert_eq!(head("failed-join", "").fails_by(), Some(FailBy::NameClash));
        assert_eq!(head("join", "").fails_by(), None);
        for by in FailBy::ALL {
            let more = format!(r#","fail_by":"{by}""#);
            let head = head("failed-join", &more);
            assert_eq!(head.fails_by(), Some(*by));
            let text = serde_json::to_string(&head).expect("JSON");
            assert!(text.contains(&format!(r#""fail_by":"{by}""#)), "{text}");
        }
    }
}
