//! Joins and removes formatted for the page, and the status that they give each member.

use harness_core::{
    history::{Operation, Outcome},
    membership::{
        self, ChangeKind, Purpose, changes_in,
        procedure::{Procedure, ProcedureAttempt},
        roster::Roster,
        standing::{Changes, MemberStatus},
    },
    operation::{ClusterChange, OperationKinds},
};

use super::roster::Id;
use crate::{model::ReportInput, number, text};

/// A join, a remove or a procedure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeView {
    pub member: Id,
    pub kind: ChangeKind,
    pub purpose: Purpose,
    /// `None` also for a procedure that a program added.
    pub procedure: Option<Procedure>,
    /// Its position in the history.
    pub position: usize,
    /// Its identity; its anchor is `op-<index>`.
    pub index: u64,
    /// Example: `join`, `retry-remove`.
    pub f: String,
    pub force: bool,
    pub start_ns: u64,
    /// When it ended; None if it may still take effect.
    pub end_ns: Option<u64>,
    /// When we stopped waiting, if it may still take effect.
    pub given_up_ns: Option<u64>,
    pub outcome: Outcome,
    /// Kind and message.
    pub error: Option<(String, String)>,
}

/// Joins and removes, by when they were invoked.
pub(super) fn changes(input: &ReportInput<'_>, roster: &Roster) -> Vec<ChangeView> {
    let operations = input.history.operations.iter().enumerate();
    operations
        .flat_map(|(position, operation)| {
            let changes = changes_in(operation).into_iter();
            changes.filter_map(move |(kind, purpose, name)| {
                Some(one(
                    operation,
                    position,
                    (kind, purpose, roster.named(&name)?),
                ))
            })
        })
        .collect()
}

/// Procedures, once for each node that they are about and do not remove.
pub(super) fn procedures(input: &ReportInput<'_>, roster: &Roster) -> Vec<ChangeView> {
    let (kinds, mut all) = (OperationKinds::of(input.meta), Vec::new());
    for (position, operation) in input.history.operations.iter().enumerate() {
        let Some(attempt) = ProcedureAttempt::of(operation, &kinds) else {
            continue;
        };
        // The others of a change of address only restart.
        let count = if attempt.may_change(ClusterChange::Address) {
            1
        } else {
            usize::MAX
        };
        let names = attempt.value.nodes().take(count);
        let kept = names.filter(|name| !attempt.removed().contains(name));
        all.extend(kept.filter_map(|name| {
            let about = (ChangeKind::Join, Purpose::Load, roster.named(name)?);
            Some(one(operation, position, about))
        }));
    }
    all
}

fn one(
    operation: &Operation,
    position: usize,
    (kind, purpose, member): (ChangeKind, Purpose, Id),
) -> ChangeView {
    let indeterminate = operation.outcome == Outcome::Info;
    let error = operation.error.as_ref();
    ChangeView {
        member,
        kind,
        purpose,
        procedure: Procedure::from_word(&operation.f),
        position,
        index: operation.index,
        f: text::clip(&operation.f, 24),
        force: operation.input.get("force") == Some(&serde_json::Value::Bool(true)),
        start_ns: operation.invoked_ns,
        end_ns: operation.completed_ns.filter(|_| !indeterminate),
        given_up_ns: operation.completed_ns.filter(|_| indeterminate),
        outcome: operation.outcome,
        error: error.map(|error| (text::clip(&error.kind, 40), text::clip(&error.message, 240))),
    }
}

/// A member's status according to the operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatusView {
    /// An initial or joined member that was not removed.
    Member,
    /// Holds the index of the remove.
    Removed(u64),
    /// Never joined.
    Never,
    /// An operation may or may not have taken effect: its index and name.
    Doubt(u64, String),
    /// The initial members are unknown, or ok operations overlapped.
    Unknown,
    /// It matches no node of the lab.
    Foreign,
}

impl StatusView {
    pub(super) fn of(id: Id, roster: &Roster, changes: &Changes<'_>, at_ns: u64) -> Self {
        if roster.is_foreign(id) {
            return Self::Foreign;
        }
        let standing = changes.status_at(id, at_ns);
        match (standing.status, standing.last_ok, standing.cause) {
            (MemberStatus::In, ..) => Self::Member,
            (MemberStatus::Out, Some(last), _) => Self::Removed(last.operation.index),
            (MemberStatus::Out, None, _) => Self::Never,
            (MemberStatus::Indeterminate, _, Some(doubt))
                if doubt.operation.outcome != Outcome::Ok =>
            {
                let name = text::clip(&doubt.operation.f, 24);
                Self::Doubt(doubt.operation.index, name)
            }
            (MemberStatus::Indeterminate, ..) => Self::Unknown,
        }
    }

    pub fn words(&self) -> String {
        match self {
            Self::Member => "member".to_owned(),
            Self::Removed(index) => format!("removed by operation {index}"),
            Self::Never => "never joined".to_owned(),
            Self::Doubt(index, f) => {
                format!("in doubt: operation {index} ({f}) has an unknown outcome")
            }
            Self::Unknown => "not known".to_owned(),
            Self::Foreign => "matches no node of the lab".to_owned(),
        }
    }
}

impl ChangeView {
    /// If it is a procedure, `kind` only says whether the member is removed by it.
    pub(crate) fn is_procedure(&self) -> bool {
        membership::change(&self.f).is_none()
    }

    /// `join, info, 41.00 s to 71.00 s`.
    pub fn words(&self) -> String {
        let force = if self.force { " by force" } else { "" };
        let until = match (self.end_ns, self.given_up_ns) {
            (Some(end), _) => format!("to {}", number::instant(end)),
            (None, Some(end)) => format!("until abandoned at {}", number::instant(end)),
            (None, None) => "never answered".to_owned(),
        };
        format!(
            "{}{force}, {}, {} {until}",
            self.f,
            self.outcome.as_str(),
            number::instant(self.start_ns)
        )
    }
}

#[cfg(test)]
mod tests {
    use harness_core::{
        event::{Event, EventType, Process},
        history::pair,
    };
    use serde_json::json;

    use super::*;

    /// The displayed status of n4 after these sequential operations.
    fn words(operations: &[(&str, EventType)]) -> String {
        let events = operations.iter().zip(0..).flat_map(|((f, end), process)| {
            [EventType::Invoke, *end].map(|event_type| (process, *f, event_type))
        });
        let event = |(at, (process, f, event_type)): (u64, (u64, &str, EventType))| Event {
            index: at,
            time_ns: at,
            process: Process::Client(process),
            node: None,
            event_type,
            f: f.into(),
            value: json!({"member": "n4"}),
            error: None,
        };
        let history = pair((0..).zip(events).map(event)).unwrap();
        let roster = Roster::new([("n4", "")], [], &[]);
        let changes = Changes::new(&history.operations, Some(&[]), &roster, &[]);
        StatusView::of(0, &roster, &changes, u64::MAX).words()
    }

    #[test]
    fn the_last_ok_operation_decides_unless_an_info_came_later() {
        use EventType::{Info, Ok};
        for (operations, expected) in [
            (vec![], "never joined"),
            (vec![("join", Ok)], "member"),
            (vec![("join", Ok), ("remove", Ok)], "removed by operation 2"),
            (
                vec![("join", Info)],
                "in doubt: operation 0 (join) has an unknown outcome",
            ),
            (vec![("join", Info), ("join", Ok)], "member"),
            (
                vec![("join", Info), ("join", Ok), ("remove", Ok)],
                "removed by operation 4",
            ),
            (
                vec![("join", Ok), ("remove", Info)],
                "in doubt: operation 2 (remove) has an unknown outcome",
            ),
        ] {
            assert_eq!(words(&operations), expected, "{operations:?}");
        }
    }
}
