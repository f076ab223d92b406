//! Triggers of planned faults: an operation, a function entry, a condition watched on the nodes, or
//! another fault. Examples from `plan.json`:
//!
//! ```json
//! {"on":"watch","log":{"pattern":"became leader"},"nth":1,"node":"n2"}
//! {"on":"watch","file":{"event":"created","glob":"snapshot-*"},"nth":1,"after":{"f":"join","moment":"invoked","delay_ms":0}}
//! {"on":"watch","query":{"sql":"SELECT count(*) > 10 FROM elements"},"nth":1}
//! {"on":"watch","view":{"source":"database","member":"n4","state":"pending"},"nth":1}
//! {"on":"fault","lane":0,"name":"cut","step":"observed","delay_ms":2000}
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

pub use crate::frame::watch::FileEvent;
use crate::{
    campaign::lines::SourceLine,
    view::{Member, MemberState, Role, Source},
};

/// The event that a fault waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "on", rename_all = "kebab-case")]
pub enum Trigger {
    /// An operation is invoked or completes.
    Phase(OperationPhase),
    /// The system enters a function on the target node.
    Function(FunctionEntry),
    /// A watched condition occurs.
    Watch(Watch),
    /// A step of a fault of another lane.
    Fault(FaultStep),
}

/// A phase of an operation, and a delay.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OperationPhase {
    /// The operation's kind, such as `join`.
    pub f: String,
    pub moment: Moment,
    /// Delay after the phase.
    pub delay_ms: u64,
}

/// Begins the name of a crash point that is a file operation, such as `io=rename:cluster.yaml`.
pub const FILE_POINT: &str = "io=";
/// Begins the name of a crash point that is a line of the source, such as `line=src/raft.c:120`.
pub const LINE_POINT: &str = "line=";
/// The kinds of file operations.
pub const FILE_OPERATIONS: [&str; 5] = ["create", "write", "sync", "rename", "remove"];

/// A crash point: an entry of a function, unless the name begins with [`FILE_POINT`] or [`LINE_POINT`].
/// `{"on":"function","name":"main.run","nth":1,"after":{"f":"join","moment":"invoked","delay_ms":0}}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionEntry {
    /// The symbol name, with `@0xADDRESS` if it is ambiguous.
    pub name: String,
    /// Which entry on that node, from 1, counted from when the function is watched.
    pub nth: u64,
    /// When to arm the probe; by default at the fault's planned time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<OperationPhase>,
}

impl FunctionEntry {
    /// `KIND:GLOB`, if it is a file operation.
    pub fn file_operation(&self) -> Option<&str> {
        self.name.strip_prefix(FILE_POINT)
    }

    /// The line of the source, if it is one.
    pub fn source_line(&self) -> Option<SourceLine> {
        SourceLine::of_trigger(&self.name)
    }

    /// The name without the path of its package: `cluster.Join`.
    pub fn short_name(&self) -> &str {
        crate::sweep::short_name(&self.name)
    }
}

impl fmt::Display for OperationPhase {
    /// For example `a join that is invoked, then 300 ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = match self.moment {
            Moment::Invoked => "is invoked",
            Moment::Completed => "completes",
        };
        write!(f, "a {} that {moment}", self.f)?;
        match self.delay_ms {
            0 => Ok(()),
            delay_ms => write!(f, ", then {delay_ms} ms"),
        }
    }
}

impl fmt::Display for Trigger {
    /// Completes the phrase `waits for`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Phase(phase) => phase.fmt(f),
            Self::Function(entry) => {
                if let Some(after) = &entry.after {
                    write!(f, "{after}, then ")?;
                }
                if let Some(line) = entry.source_line() {
                    return write!(f, "execution {} of {line}", entry.nth);
                }
                match entry.file_operation() {
                    Some(operation) => write!(f, "file operation {} of {operation}", entry.nth),
                    None => write!(f, "entry {} of {}", entry.nth, entry.name),
                }
            }
            Self::Watch(watch) => watch.fmt(f),
            Self::Fault(step) => step.fmt(f),
        }
    }
}

/// A phase of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// Its invocation was recorded.
    Invoked,
    /// Its completion was recorded, with any outcome.
    Completed,
}

/// A condition to watch for on the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Watch {
    #[serde(flatten)]
    pub what: WatchCondition,
    /// `None` watches every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The occurrence that fires, from 1, counted per node since the watch started.
    pub nth: u64,
    /// Starts the watch at this phase, on the operation's subject if any; by default at the fault's planned
    /// time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<OperationPhase>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WatchCondition {
    /// A line of the system's logs.
    Log {
        /// A regular expression that matches somewhere in the line.
        pattern: String,
    },
    File {
        event: FileEvent,
        /// Absolute, or relative to the system's data directory. `*` and `?` match within a name, `**` across
        /// names.
        glob: String,
    },
    /// A predicate over the system's answers.
    Query(Predicate),
    /// A source of membership shows a member in a state.
    View {
        source: Source,
        /// The member: a node's name.
        member: String,
        state: MemberCondition,
    },
}

/// A query that is polled until it holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Predicate {
    /// The first column of the first row is neither NULL nor 0 nor empty.
    Sql(String),
    /// A GET is answered with a status of 200 to 299.
    Http {
        /// The path, with its query.
        path: String,
        /// A regular expression that matches somewhere in the answer; none: any answer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pattern: Option<String>,
    },
}

/// How a source shows a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberCondition {
    /// Listed in any state.
    There,
    /// The source was read and does not list it.
    Absent,
    /// Its join has not ended.
    Pending,
    /// It is a full member.
    Active,
    /// Its workloads were moved to other members.
    Evacuated,
    /// It counts for quorum.
    Voter,
    /// It receives the log and does not vote.
    StandBy,
    /// It receives nothing.
    Spare,
}

impl MemberCondition {
    /// All variants with their names.
    pub const ALL: [(Self, &'static str); 8] = [
        (Self::There, "there"),
        (Self::Absent, "absent"),
        (Self::Pending, "pending"),
        (Self::Active, "active"),
        (Self::Evacuated, "evacuated"),
        (Self::Voter, "voter"),
        (Self::StandBy, "stand-by"),
        (Self::Spare, "spare"),
    ];

    pub fn as_str(self) -> &'static str {
        word(&Self::ALL, self)
    }

    /// Whether a member is in this state. `found` is its entry, if the source has one.
    pub fn is(self, found: Option<&Member>) -> bool {
        let Some(member) = found else {
            return self == Self::Absent;
        };
        match self {
            Self::There => true,
            Self::Absent => false,
            Self::Pending => member.state == Some(MemberState::Pending),
            Self::Active => member.state == Some(MemberState::Active),
            Self::Evacuated => member.state == Some(MemberState::Evacuated),
            Self::Voter => member.role == Some(Role::Voter),
            Self::StandBy => member.role == Some(Role::StandBy),
            Self::Spare => member.role == Some(Role::Spare),
        }
    }
}

/// A step of a fault in another lane, plus a delay.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FaultStep {
    /// The other lane.
    pub lane: u32,
    /// The lane's name, for messages.
    pub name: String,
    pub step: FaultMoment,
    pub delay_ms: u64,
}

/// A step in the life of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultMoment {
    /// Injection is requested.
    Asked,
    /// The fault took effect.
    Observed,
    /// The heal is confirmed.
    Healed,
}

impl FaultMoment {
    /// All variants with their names.
    pub const ALL: [(Self, &'static str); 3] = [
        (Self::Asked, "asked"),
        (Self::Observed, "observed"),
        (Self::Healed, "healed"),
    ];

    pub fn as_str(self) -> &'static str {
        word(&Self::ALL, self)
    }
}

fn word<T: Copy + PartialEq>(all: &[(T, &'static str)], one: T) -> &'static str {
    let found = all.iter().find(|(other, _)| *other == one);
    found.map_or("", |(_, word)| word)
}

impl fmt::Display for WatchCondition {
    /// For example `a line of the log that matches "x"`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log { pattern } => write!(f, "a line of the log that matches {pattern:?}"),
            Self::File { event, glob } => write!(f, "{glob} to be {}", event.as_str()),
            Self::Query(Predicate::Sql(statement)) => write!(f, "{statement:?} to hold"),
            Self::Query(Predicate::Http { path, pattern }) => {
                write!(f, "GET {path} to be answered")?;
                match pattern {
                    Some(pattern) => write!(f, " with what matches {pattern:?}"),
                    None => Ok(()),
                }
            }
            Self::View {
                source,
                member,
                state,
            } => write!(f, "the {source} to show {member} {}", state.as_str()),
        }
    }
}

impl fmt::Display for Watch {
    /// Completes the phrase `waits for`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(after) = &self.after {
            write!(f, "{after}, then ")?;
        }
        write!(f, "{}", self.what)?;
        if self.nth > 1 {
            write!(f, ", time {}", self.nth)?;
        }
        match &self.node {
            Some(node) => write!(f, " on {node}"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for FaultStep {
    /// Completes the phrase `waits for`: `a fault of lane cut to be observed, then 2000 ms`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = self.step.as_str();
        write!(f, "a fault of lane {} to be {step}", self.name)?;
        match self.delay_ms {
            0 => Ok(()),
            delay_ms => write!(f, ", then {delay_ms} ms"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::Trigger;

    #[test]
    fn documented_examples_round_trip() {
        for line in [
            r#"{"on":"watch","log":{"pattern":"became leader"},"node":"n2","nth":1}"#,
            r#"{"on":"watch","file":{"event":"created","glob":"snapshot-*"},"nth":1,"after":{"f":"join","moment":"invoked","delay_ms":0}}"#,
            r#"{"on":"watch","query":{"sql":"SELECT count(*) > 10 FROM elements"},"nth":1}"#,
            r#"{"on":"watch","query":{"http":{"path":"/1.0"}},"nth":1}"#,
            r#"{"on":"watch","view":{"source":"database","member":"n4","state":"pending"},"nth":1}"#,
            r#"{"on":"fault","lane":0,"name":"cut","step":"observed","delay_ms":2000}"#,
        ] {
            let trigger: Trigger = serde_json::from_str(line).unwrap();
            assert_eq!(serde_json::to_string(&trigger).unwrap(), line);
        }
    }

    #[test]
    fn a_member_is_shown_in_a_state() {
        let member = Member {
            state: Some(MemberState::Pending),
            role: Some(Role::Spare),
            ..Member::default()
        };
        let shown: Vec<&str> = MemberCondition::ALL
            .iter()
            .filter(|(state, _)| state.is(Some(&member)))
            .map(|(_, word)| *word)
            .collect();
        assert_eq!(shown, ["there", "pending", "spare"]);
        let absent: Vec<&str> = MemberCondition::ALL
            .iter()
            .filter(|(state, _)| state.is(None))
            .map(|(_, word)| *word)
            .collect();
        assert_eq!(absent, ["absent"]);
    }
}
