//! Derives each member's status from the joins and removes of a history.
//!
//! While no operation on a member is in progress:
//! - Its **last ok** operation decides. An ok join that overlaps an ok remove leaves the status
//!   indeterminate.
//! - A `fail` changes nothing.
//! - An `info` that would change the status makes it indeterminate, unless an ok operation started after the
//!   `info` was recorded. A join succeeds only for a non-member and a remove only for a member, so the ok
//!   operation supersedes it. Example: join `info`, join `ok`, remove `ok` means removed.

use crate::{
    history::{Operation, Outcome},
    view::{Source, View},
};

use super::{
    ChangeKind, Purpose, changes_in,
    roster::{Id, Roster},
};

/// A join or a remove.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    pub operation: &'a Operation,
    pub kind: ChangeKind,
    pub purpose: Purpose,
    pub member: Id,
}

impl Change<'_> {
    /// When it completed or was abandoned; `u64::MAX` if neither was recorded.
    pub fn end_ns(&self) -> u64 {
        self.operation.completed_ns.unwrap_or(u64::MAX)
    }

    /// Index of its completion; without one it ends after all others.
    fn end_index(&self) -> u64 {
        self.operation.completed_index.unwrap_or(u64::MAX)
    }

    pub fn is(&self, kind: ChangeKind, outcome: Outcome) -> bool {
        self.kind == kind && self.operation.outcome == outcome
    }

    /// Whether it completed before `other` was invoked.
    fn is_before(&self, other: &Self) -> bool {
        self.end_index() < other.operation.index
    }
}

/// Whether a node is a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberStatus {
    In,
    Out,
    /// The operations alone do not decide it.
    Indeterminate,
}

/// A member's status, and what led to it.
#[derive(Clone, Copy, Debug)]
pub struct StatusWithCause<'a> {
    pub status: MemberStatus,
    /// The last operation, if it overlaps no other. For an indeterminate status, the latest undecided one.
    pub cause: Option<Change<'a>>,
    /// The last operation that was ok.
    pub last_ok: Option<Change<'a>>,
}

/// All joins and removes, and the initial members.
#[derive(Clone, Debug)]
pub struct Changes<'a> {
    /// In invocation order.
    pub all: Vec<Change<'a>>,
    /// Whether each id was a member at time 0; `None` if unknown.
    pub initial: Option<Vec<bool>>,
}

impl<'a> Changes<'a> {
    /// `first_members` are the members at time 0. If `None`, they come from the views before the first
    /// change.
    pub fn new(
        operations: &'a [Operation],
        first_members: Option<&[String]>,
        roster: &Roster,
        views: &[View],
    ) -> Self {
        let all: Vec<Change<'a>> = operations
            .iter()
            .flat_map(|operation| {
                let changes = changes_in(operation).into_iter();
                changes.filter_map(move |(kind, purpose, name)| {
                    Some(Change {
                        operation,
                        kind,
                        purpose,
                        member: roster.named(&name)?,
                    })
                })
            })
            .collect();
        let first = match first_members {
            Some(names) => Some(
                names
                    .iter()
                    .filter_map(|name| roster.named(name))
                    .collect::<Vec<Id>>(),
            ),
            None => {
                let changed_ns = all
                    .iter()
                    .map(|change| change.operation.invoked_ns)
                    .min()
                    .unwrap_or(u64::MAX);
                first_seen(roster, views, changed_ns)
            }
        };
        let initial = first.map(|ids| {
            let mut initial = vec![false; roster.ids().end];
            ids.into_iter().for_each(|id| initial[id] = true);
            initial
        });
        Self { all, initial }
    }

    /// Joins and removes of one member.
    pub fn of(&self, member: Id) -> impl DoubleEndedIterator<Item = &Change<'a>> {
        self.all
            .iter()
            .filter(move |change| change.member == member)
    }

    fn was_first(&self, member: Id) -> Option<bool> {
        let initial = self.initial.as_ref()?;
        Some(initial.get(member).copied().unwrap_or(false))
    }

    /// The member's status at `at_ns`. Operations invoked later are ignored.
    pub fn status_at(&self, member: Id, at_ns: u64) -> StatusWithCause<'a> {
        let past: Vec<&Change<'a>> = self
            .of(member)
            .filter(|change| change.operation.invoked_ns <= at_ns)
            .collect();
        let oks: Vec<&Change<'a>> = past
            .iter()
            .copied()
            .filter(|change| change.operation.outcome == Outcome::Ok && change.end_ns() <= at_ns)
            .collect();
        let mut lasts = oks
            .iter()
            .filter(|one| !oks.iter().any(|other| one.is_before(other)));
        let base = match lasts.next() {
            None => match self.was_first(member) {
                Some(true) => MemberStatus::In,
                Some(false) => MemberStatus::Out,
                None => MemberStatus::Indeterminate,
            },
            Some(first) if lasts.all(|other| other.kind == first.kind) => match first.kind {
                ChangeKind::Join => MemberStatus::In,
                ChangeKind::Remove => MemberStatus::Out,
            },
            Some(_) => MemberStatus::Indeterminate,
        };
        let last_ok = oks
            .iter()
            .max_by_key(|change| change.end_index())
            .map(|change| **change);
        let doubt = past.iter().rev().find(|change| {
            let undecided = change.operation.outcome == Outcome::Info || change.end_ns() > at_ns;
            let agrees = match change.kind {
                ChangeKind::Join => base == MemberStatus::In,
                ChangeKind::Remove => base == MemberStatus::Out,
            };
            undecided
                && change.operation.outcome != Outcome::Fail
                && !agrees
                && !oks.iter().any(|ok| change.is_before(ok))
        });
        if let Some(doubt) = doubt {
            return StatusWithCause {
                status: MemberStatus::Indeterminate,
                cause: Some(**doubt),
                last_ok,
            };
        }
        let last = past.iter().max_by_key(|change| change.end_index());
        let alone = last.filter(|last| {
            past.iter()
                .all(|other| other.operation.index == last.operation.index || other.is_before(last))
        });
        StatusWithCause {
            status: base,
            cause: alone.map(|change| **change),
            last_ok,
        }
    }

    /// Whether a node was certainly a member throughout.
    pub fn stayed(&self, node: Id, from_ns: u64, until_ns: u64) -> bool {
        self.status_at(node, from_ns).status == MemberStatus::In
            && self
                .of(node)
                .all(|change| change.operation.invoked_ns > until_ns || change.end_ns() <= from_ns)
    }

    /// The transitions `(time, is certainly a member)` of a node, starting at time 0.
    ///
    /// A node is certainly a member from the end of its ok join until the start of a remove that is not
    /// refused. Its own views during a join, or after a join that ended `info`, do not count.
    pub fn certain_transitions(&self, member: Id) -> Vec<(u64, bool)> {
        let Some(first) = self.was_first(member) else {
            return vec![(0, true)];
        };
        let mut moments: Vec<(u64, bool)> = self
            .of(member)
            .filter_map(|change| match (change.kind, change.operation.outcome) {
                (ChangeKind::Join, Outcome::Ok) => Some((change.operation.completed_ns?, true)),
                (ChangeKind::Remove, Outcome::Ok | Outcome::Info) => {
                    Some((change.operation.invoked_ns, false))
                }
                _ => None,
            })
            .collect();
        moments.sort_unstable();
        let mut transitions = vec![(0, first)];
        for (at_ns, is_member) in moments {
            if transitions
                .last()
                .is_none_or(|(_, last)| *last != is_member)
            {
                transitions.push((at_ns, is_member));
            }
        }
        transitions
    }
}

/// The members that database or raft listed first, before anything changed.
fn first_seen(roster: &Roster, views: &[View], changed_ns: u64) -> Option<Vec<Id>> {
    let first = views
        .iter()
        .filter(|view| view.end_ns < changed_ns && !view.is_history())
        .filter(|view| matches!(view.source, Source::Database | Source::Raft))
        .filter(|view| view.members().is_some_and(|members| !members.is_empty()))
        .min_by_key(|view| (view.start_ns, view.end_ns))?;
    let members = first.members()?.iter();
    Some(members.filter_map(|member| roster.known(member)).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        event::{Event, EventType, Process},
        history::{History, pair},
    };

    use EventType::{Fail, Info, Invoke, Ok};

    /// Events of process 0, 1, … on n1: `(process, type, f)`, one per nanosecond.
    fn history(events: &[(u64, EventType, &str)]) -> History {
        let event = |(at, (process, event_type, f)): (usize, &(u64, EventType, &str))| Event {
            index: at as u64,
            time_ns: at as u64,
            process: Process::Client(*process),
            node: None,
            event_type: *event_type,
            f: (*f).into(),
            value: json!({"member": "n1"}),
            error: None,
        };
        pair(events.iter().enumerate().map(event)).unwrap()
    }

    /// Operations one after the other.
    fn in_a_row(operations: &[(&'static str, EventType)]) -> Vec<(u64, EventType, &'static str)> {
        let events = operations
            .iter()
            .zip(0..)
            .flat_map(|((f, end), process)| [(process, Invoke, *f), (process, *end, *f)]);
        events.collect()
    }

    fn with<T>(
        first: bool,
        events: &[(u64, EventType, &str)],
        inspect: impl FnOnce(&Changes<'_>) -> T,
    ) -> T {
        let history = history(events);
        let roster = Roster::new([("n1", "")], [], &[]);
        let first: &[String] = if first { &["n1".to_owned()] } else { &[] };
        inspect(&Changes::new(
            &history.operations,
            Some(first),
            &roster,
            &[],
        ))
    }

    #[test]
    fn status_follows_from_operations() {
        let (join, remove) = ("join", "remove");
        for (first, operations, status) in [
            (false, vec![], MemberStatus::Out),
            (true, vec![], MemberStatus::In),
            (false, vec![(join, Ok)], MemberStatus::In),
            (false, vec![(join, Fail)], MemberStatus::Out),
            (false, vec![(join, Info)], MemberStatus::Indeterminate),
            (true, vec![(remove, Info)], MemberStatus::Indeterminate),
            // A later ok operation supersedes an indeterminate one.
            (false, vec![(join, Info), (join, Ok)], MemberStatus::In),
            (false, vec![(join, Info), (remove, Ok)], MemberStatus::Out),
            (
                false,
                vec![(join, Info), (join, Ok), (remove, Ok)],
                MemberStatus::Out,
            ),
            (true, vec![(remove, Info), (join, Ok)], MemberStatus::In),
            // A refused operation does not.
            (
                false,
                vec![(join, Info), (remove, Fail)],
                MemberStatus::Indeterminate,
            ),
            (
                false,
                vec![(join, Ok), (remove, Info)],
                MemberStatus::Indeterminate,
            ),
            (
                false,
                vec![(join, Info), (remove, Ok), (join, Info)],
                MemberStatus::Indeterminate,
            ),
        ] {
            let events = in_a_row(&operations);
            let found = with(first, &events, |changes| changes.status_at(0, 100).status);
            assert_eq!(found, status, "{first} {operations:?}");
        }
        // A join and a remove overlap.
        let both = [
            (0, Invoke, join),
            (1, Invoke, remove),
            (0, Ok, join),
            (1, Ok, remove),
        ];
        let found = with(false, &both, |changes| changes.status_at(0, 100).status);
        assert_eq!(found, MemberStatus::Indeterminate);
        // The join was abandoned after the remove started, so it may still take effect.
        let late = [
            (0, Invoke, join),
            (1, Invoke, remove),
            (0, Info, join),
            (1, Ok, remove),
        ];
        let found = with(false, &late, |changes| changes.status_at(0, 100).status);
        assert_eq!(found, MemberStatus::Indeterminate);
    }

    #[test]
    fn a_node_counts_while_it_is_certainly_a_member() {
        let (join, remove) = ("join", "remove");
        for (operations, transitions) in [
            (vec![], vec![(0, false)]),
            (vec![(join, Ok)], vec![(0, false), (1, true)]),
            (vec![(join, Info)], vec![(0, false)]),
            (
                vec![(join, Ok), (remove, Fail)],
                vec![(0, false), (1, true)],
            ),
            (
                vec![(join, Ok), (remove, Info)],
                vec![(0, false), (1, true), (2, false)],
            ),
        ] {
            let events = in_a_row(&operations);
            let found = with(false, &events, |changes| changes.certain_transitions(0));
            assert_eq!(found, transitions, "{operations:?}");
        }
        let history = history(&[]);
        let roster = Roster::new([("n1", "")], [], &[]);
        let unknown = Changes::new(&history.operations, None, &roster, &[]);
        assert_eq!(unknown.certain_transitions(0), [(0, true)]);
    }
}
