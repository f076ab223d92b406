//! One cell of the final state: a member's entry in one copy of a source, and how it deviates.

use std::collections::BTreeMap;

use harness_core::{
    membership::places::{Place, Said, SaidFrom},
    view::{Member, MemberState, Source},
};

use super::roster::{Id, Roster};
use crate::{number, text};

/// Characters of a fingerprint that are shown.
const PRINT_CHARS: usize = 8;
/// Characters of an address that are shown.
const ADDRESS_CHARS: usize = 60;
/// Characters of a source's label that are shown.
const LABEL_CHARS: usize = 24;
/// Characters of a read error that are shown.
pub(super) const MESSAGE_CHARS: usize = 200;

/// The state of a column's node. Only live nodes are compared; the others are only shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// A running member.
    Live,
    /// A member that is not running.
    Stopped,
    /// Not a member.
    Outside,
    /// Its membership is indeterminate.
    Doubtful,
    /// A spare, in a raft column.
    Spare,
}

/// A displayed copy and its last reading.
pub(super) struct Last<'s, 'a> {
    pub place: &'s Place<'a>,
    pub node: Id,
    /// When it was last read.
    pub read_ns: u64,
    pub reading: &'s SaidFrom<'a>,
    pub state: NodeState,
}

pub(super) fn place_name(place: &Place<'_>) -> String {
    match place.label {
        Some(label) => format!("{} ({})", place.source, text::clip(label, LABEL_CHARS)),
        None => place.source.to_string(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The copy lists the member.
    In,
    /// It does not.
    Out,
    /// It could not be read.
    Unread,
    /// The node does not run.
    Stopped,
}

/// One member in one copy of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    pub kind: Kind,
    /// The deviation in a word or two; empty if there is none.
    pub differs: String,
    /// Tooltip: `raft of n2 at 119.20 s: voter, raft id 2`.
    pub help: String,
    /// Whether it is the first cell of a source.
    pub first: bool,
    /// Whether it is compared with the expected state.
    pub counts: bool,
    /// Whether the node is not certainly a member itself.
    pub outside: bool,
    /// Why it could not be read, in a word.
    pub why: &'static str,
}

impl Cell {
    /// Whether both cells look the same, apart from the tooltip.
    pub(super) fn says(&self, other: &Self) -> bool {
        let said = |cell: &Self| (cell.kind, cell.differs.clone(), cell.counts, cell.why);
        said(self) == said(other)
    }
}

/// The most frequent value; the smallest in a tie.
pub(super) fn most<T: Ord + Clone>(said: impl Iterator<Item = T>) -> Option<T> {
    let mut counts: BTreeMap<T, usize> = BTreeMap::new();
    for one in said {
        *counts.entry(one).or_default() += 1;
    }
    let best = counts.values().copied().max()?;
    counts
        .into_iter()
        .find(|(_, count)| *count == best)
        .map(|(one, _)| one)
}

/// The state that a row's cells are compared with.
pub(super) struct Expected {
    pub inside: bool,
    pub member: Member,
}

pub(super) fn short_print(print: &str) -> String {
    text::one_line(print).chars().take(PRINT_CHARS).collect()
}

pub(super) fn cell(
    id: Id,
    last: &Last<'_, '_>,
    roster: &Roster,
    expected: &Expected,
    first: bool,
) -> Cell {
    let counts = last.state == NodeState::Live;
    let entries: Vec<&Member> = last.reading.said.entries(id).collect();
    let (kind, why, what) = match (&last.reading.said, entries.is_empty()) {
        (Said::Stopped, _) => (Kind::Stopped, "", "the node is not running".to_owned()),
        (Said::Unread { kind, message }, _) => {
            let message = text::clip(message, MESSAGE_CHARS);
            (Kind::Unread, *kind, format!("unread, {kind}: {message}"))
        }
        (Said::Members(_), true) => (Kind::Out, "", "not listed".to_owned()),
        (Said::Members(_), false) => {
            let told: Vec<String> = entries.iter().map(|entry| tell(entry)).collect();
            (Kind::In, "", told.join("; and again "))
        }
    };
    let differs = match kind {
        _ if !counts => String::new(),
        Kind::In => odd(&entries, last.place.source, expected),
        Kind::Out if expected.inside => "absent".to_owned(),
        _ => String::new(),
    };
    Cell {
        kind,
        differs,
        help: format!(
            "{}, {} of {}: {what}, since {}",
            roster.people[id].name,
            place_name(last.place),
            roster.people[last.node].name,
            number::instant(last.reading.start_ns)
        ),
        first,
        counts,
        outside: matches!(last.state, NodeState::Outside | NodeState::Doubtful),
        why,
    }
}

/// How the entries deviate from the expected state; empty if they do not.
fn odd(entries: &[&Member], source: Source, expected: &Expected) -> String {
    let mut odd: Vec<String> = Vec::new();
    if !expected.inside {
        odd.push("listed".to_owned());
    }
    if entries.len() > 1 {
        odd.push(format!("{} times", entries.len()));
    }
    for entry in entries {
        if entry.state == Some(MemberState::Pending) {
            odd.push("pending".to_owned());
        }
        let usual = &expected.member;
        if entry.role.is_some() && entry.role != usual.role {
            odd.extend(entry.role.map(|role| role.as_str().to_owned()));
        }
        // Ids in a database are row ids, so they are not compared with raft ids.
        if entry.raft_id.is_some() && entry.raft_id != usual.raft_id && source != Source::Database {
            odd.extend(entry.raft_id.map(|id| format!("id {id}")));
        }
        if entry.fingerprint.is_some() && entry.fingerprint != usual.fingerprint {
            odd.extend(entry.fingerprint.as_deref().map(short_print));
        }
    }
    odd.dedup();
    odd.join(", ")
}

fn tell(entry: &Member) -> String {
    let mut told = Vec::new();
    match entry.state {
        Some(MemberState::Pending) => told.push("pending".to_owned()),
        Some(MemberState::Evacuated) => told.push("evacuated".to_owned()),
        Some(MemberState::Active) | None => {}
    }
    told.extend(entry.role.map(|role| role.as_str().to_owned()));
    told.extend(entry.raft_id.map(|id| format!("raft id {id}")));
    let address = entry.address.as_deref();
    told.extend(address.map(|address| text::clip(address, ADDRESS_CHARS)));
    told.extend(
        entry
            .fingerprint
            .as_deref()
            .map(|print| format!("certificate {}", short_print(print))),
    );
    if told.is_empty() {
        "listed".to_owned()
    } else {
        told.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use harness_core::view::Role;

    use super::*;

    #[test]
    fn what_most_say_is_the_first_of_equals() {
        assert_eq!(most([3, 1, 3, 1].into_iter()), Some(1));
        assert_eq!(most([3, 1, 3].into_iter()), Some(3));
        assert_eq!(most(std::iter::empty::<u8>()), None);
    }

    #[test]
    fn an_entry_is_odd_where_it_is_not_as_expected() {
        let usual = Member {
            role: Some(Role::Voter),
            raft_id: Some(2),
            fingerprint: Some("9f2c11223344".to_owned()),
            ..Member::default()
        };
        let expected = |inside| Expected {
            inside,
            member: usual.clone(),
        };
        let odd_with = |change: &dyn Fn(&mut Member)| {
            let mut entry = usual.clone();
            change(&mut entry);
            odd(&[&entry], Source::Raft, &expected(true))
        };
        assert_eq!(odd_with(&|_| {}), "");
        assert_eq!(odd_with(&|entry| entry.role = Some(Role::Spare)), "spare");
        assert_eq!(odd_with(&|entry| entry.raft_id = Some(7)), "id 7");
        assert_eq!(
            odd_with(&|entry| entry.state = Some(MemberState::Pending)),
            "pending"
        );
        assert_eq!(
            odd_with(&|entry| entry.fingerprint = Some("aa00bb11cc22".to_owned())),
            "aa00bb11"
        );
        assert_eq!(odd(&[&usual], Source::Raft, &expected(false)), "listed");
        assert_eq!(
            odd(&[&usual, &usual], Source::Raft, &expected(true)),
            "2 times"
        );
    }
}
