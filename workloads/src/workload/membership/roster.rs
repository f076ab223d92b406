//! Which nodes the final phases check and probe, from the recorded joins and removes.
//!
//! Membership is decided by [`harness_core::membership::standing`], as for checkers and report.

use harness_core::{
    event::Event,
    history::{self, HistoryError, Outcome},
    membership::{
        ChangeKind, Purpose, member_of,
        procedure::Agenda,
        roster::Roster,
        standing::{Changes, MemberStatus},
    },
};

/// Names of nodes, each list sorted.
#[derive(Clone, Debug, Default)]
pub struct MembersAfterLoad {
    /// Certainly members.
    pub certain: Vec<String>,
    /// Their last change in the load, ignoring failed ones, is `info`; or a change is still in flight.
    pub in_doubt: Vec<String>,
    /// The nodes in doubt because of a join that completed as `info`.
    pub joins_in_doubt: Vec<String>,
    /// Their last change is an `ok` remove.
    pub removed: Vec<String>,
}

impl MembersAfterLoad {
    /// Fails if the events do not pair up to operations.
    pub fn of(initial: &[String], events: Vec<Event>) -> Result<Self, HistoryError> {
        let operations = history::pair(events)?.operations;
        let mut names: Vec<&str> = operations.iter().filter_map(member_of).collect();
        let agenda = Agenda::default().after(&operations);
        names.extend(initial.iter().map(String::as_str));
        names.sort_unstable();
        let roster = Roster::new([], names, &[]);
        let changes = Changes::new(&operations, Some(initial), &roster, &[]);
        let mut all = Self::default();
        for id in roster.ids() {
            let name = || roster.name(id).to_owned();
            if changes
                .of(id)
                .any(|change| change.operation.completed_index.is_none())
            {
                all.in_doubt.push(name());
                continue;
            }
            if changes.status_at(id, u64::MAX).status == MemberStatus::In
                && !agenda.lost().any(|lost| lost == roster.name(id))
            {
                all.certain.push(name());
            }
            // Changes of one member do not overlap, so the last invoked is the last completed.
            if changes
                .of(id)
                .next_back()
                .is_some_and(|last| last.is(ChangeKind::Remove, Outcome::Ok))
            {
                all.removed.push(name());
            }
            let last_of_load = changes.of(id).rfind(|change| {
                change.purpose == Purpose::Load && change.operation.outcome != Outcome::Fail
            });
            if let Some(last) = last_of_load
                && last.operation.outcome == Outcome::Info
            {
                all.in_doubt.push(name());
                if last.kind == ChangeKind::Join {
                    all.joins_in_doubt.push(name());
                }
            }
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use EventType::{Fail, Info, Ok};
    use harness_core::event::{EventType, Process};
    use serde_json::{Value, json};

    use super::*;

    /// Applies sequential operations to a cluster of n1. Each is a name, a member and its completion, if any.
    fn roster(operations: &[(&str, &str, Option<EventType>)]) -> MembersAfterLoad {
        let mut events = Vec::new();
        for (process, (f, member, end)) in operations.iter().enumerate() {
            let event = |event_type, value| Event {
                index: 2 * process as u64 + u64::from(event_type != EventType::Invoke),
                time_ns: 0,
                process: Process::Client(process as u64),
                node: None,
                event_type,
                f: (*f).into(),
                value,
                error: None,
            };
            events.push(event(EventType::Invoke, json!({ "member": member })));
            events.extend(end.map(|end| event(end, Value::Null)));
        }
        MembersAfterLoad::of(&["n1".to_owned()], events).unwrap()
    }

    #[test]
    fn nodes_are_classified_by_their_changes() {
        let none: &[&str] = &[];
        for (operations, certain, in_doubt, removed) in [
            (vec![], vec!["n1"], none, none),
            (vec![("join", "n4", Some(Ok))], vec!["n1", "n4"], none, none),
            (vec![("join", "n4", Some(Fail))], vec!["n1"], none, none),
            (
                vec![("join", "n4", Some(Info))],
                vec!["n1"],
                &["n4"][..],
                none,
            ),
            (vec![("join", "n4", None)], vec!["n1"], &["n4"], none),
            (vec![("remove", "n1", Some(Ok))], vec![], none, &["n1"]),
            (vec![("remove", "n1", Some(Fail))], vec!["n1"], none, none),
            (vec![("remove", "n1", Some(Info))], vec![], &["n1"], none),
            // It could join, so the indeterminate remove has taken effect.
            (
                vec![("remove", "n1", Some(Info)), ("join", "n1", Some(Ok))],
                vec!["n1"],
                none,
                none,
            ),
            // A half-joined node that the remove does not find.
            (
                vec![("join", "n4", Some(Info)), ("remove", "n4", Some(Fail))],
                vec!["n1"],
                &["n4"],
                none,
            ),
            // A later `ok` resolves the doubt.
            (
                vec![
                    ("join", "n4", Some(Info)),
                    ("remove", "n4", Some(Ok)),
                    ("join", "n4", Some(Ok)),
                ],
                vec!["n1", "n4"],
                none,
                none,
            ),
            (
                vec![("join", "n4", Some(Info)), ("remove", "n4", Some(Ok))],
                vec!["n1"],
                none,
                &["n4"],
            ),
            // Probes do not resolve the doubt, since it is what selects nodes for probing.
            (
                vec![("join", "n4", Some(Info)), ("retry-remove", "n4", Some(Ok))],
                vec!["n1"],
                &["n4"],
                &["n4"],
            ),
            (
                vec![
                    ("canary-join", "n5", Some(Ok)),
                    ("canary-remove", "n5", Some(Ok)),
                ],
                vec!["n1"],
                none,
                &["n5"],
            ),
            (vec![("add", "n4", Some(Ok))], vec!["n1"], none, none),
        ] {
            let roster = roster(&operations);
            assert_eq!(roster.certain, certain, "{operations:?}");
            assert_eq!(roster.in_doubt, in_doubt, "{operations:?}");
            assert_eq!(roster.removed, removed, "{operations:?}");
        }
    }

    #[test]
    fn indeterminate_joins_are_listed() {
        for (operations, joins) in [
            (vec![("join", "n4", Some(Info))], &["n4"][..]),
            // Neither failed operations nor probes resolve the doubt.
            (
                vec![
                    ("join", "n4", Some(Info)),
                    ("remove", "n4", Some(Fail)),
                    ("retry-unwiped", "n4", Some(Ok)),
                ],
                &["n4"],
            ),
            (
                vec![("join", "n4", Some(Ok)), ("remove", "n4", Some(Info))],
                &[],
            ),
            (vec![("join", "n4", None)], &[]),
            (vec![("join", "n4", Some(Ok))], &[]),
        ] {
            let roster = roster(&operations);
            assert_eq!(roster.joins_in_doubt, joins, "{operations:?}");
        }
    }
}
