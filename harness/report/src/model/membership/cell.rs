//! One cell of the final state: a member's entry in one copy of a source, and how it deviates.

use std::collections::BTreeMap;

use harness_core::{
    membership::observations::{CopyContents, ReadingRun, SourceCopy},
    view::{Member, MemberState, Source},
};

use super::roster::{Id, MemberNames};
use crate::{number, text};

/// Characters of a fingerprint that are shown.
const FINGERPRINT_CHARS: usize = 8;
/// Characters of an address that are shown.
const ADDRESS_CHARS: usize = 60;
/// Characters of a source's label that are shown.
const LABEL_CHARS: usize = 24;
/// Characters of a read error that are shown.
pub(super) const MESSAGE_CHARS: usize = 200;

/// The state of a column's node. Only live nodes are compared; the others are only shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnState {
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
pub(super) struct LastReading<'s, 'a> {
    pub copy: &'s SourceCopy<'a>,
    pub node: Id,
    /// When it was last read.
    pub read_ns: u64,
    pub reading: &'s ReadingRun<'a>,
    pub state: ColumnState,
}

pub(super) fn copy_name(copy: &SourceCopy<'_>) -> String {
    match copy.label {
        Some(label) => format!("{} ({})", copy.source, text::clip(label, LABEL_CHARS)),
        None => copy.source.to_string(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellKind {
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
pub struct MatrixCell {
    pub kind: CellKind,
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

impl MatrixCell {
    /// Whether both cells look the same, apart from the tooltip.
    pub(super) fn looks_like(&self, other: &Self) -> bool {
        let values = |cell: &Self| (cell.kind, cell.differs.clone(), cell.counts, cell.why);
        values(self) == values(other)
    }
}

/// The most frequent value; the smallest in a tie.
pub(super) fn most_frequent<T: Ord + Clone>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts: BTreeMap<T, usize> = BTreeMap::new();
    for one in values {
        *counts.entry(one).or_default() += 1;
    }
    Some(counts.into_iter().rev().max_by_key(|(_, count)| *count)?.0)
}

/// The state that a row's cells are compared with.
pub(super) struct ExpectedEntry {
    pub inside: bool,
    pub member: Member,
}

pub(super) fn short_fingerprint(print: &str) -> String {
    text::one_line(print)
        .chars()
        .take(FINGERPRINT_CHARS)
        .collect()
}

pub(super) fn cell(
    id: Id,
    last: &LastReading<'_, '_>,
    roster: &MemberNames,
    expected: &ExpectedEntry,
    first: bool,
) -> MatrixCell {
    let counts = last.state == ColumnState::Live;
    let entries: Vec<&Member> = last.reading.contents.entries(id).collect();
    let (kind, why, what) = match (&last.reading.contents, entries.is_empty()) {
        (CopyContents::Stopped, _) => (CellKind::Stopped, "", "the node is not running".to_owned()),
        (CopyContents::Unread { kind, message }, _) => {
            let message = text::clip(message, MESSAGE_CHARS);
            (
                CellKind::Unread,
                *kind,
                format!("unread, {kind}: {message}"),
            )
        }
        (CopyContents::Members(_), true) => (CellKind::Out, "", "not listed".to_owned()),
        (CopyContents::Members(_), false) => {
            let parts: Vec<String> = entries.iter().map(|entry| describe_entry(entry)).collect();
            (CellKind::In, "", parts.join("; and again "))
        }
    };
    let differs = match kind {
        _ if !counts => String::new(),
        CellKind::In => deviations(&entries, last.copy.source, expected),
        CellKind::Out if expected.inside => "absent".to_owned(),
        _ => String::new(),
    };
    MatrixCell {
        kind,
        differs,
        help: format!(
            "{}, {} of {}: {what}, since {}",
            roster.members[id].name,
            copy_name(last.copy),
            roster.members[last.node].name,
            number::instant(last.reading.start_ns)
        ),
        first,
        counts,
        outside: matches!(last.state, ColumnState::Outside | ColumnState::Doubtful),
        why,
    }
}

/// How the entries deviate from the expected state; empty if they do not.
fn deviations(entries: &[&Member], source: Source, expected: &ExpectedEntry) -> String {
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
        if entry.online == Some(false) {
            odd.push("offline".to_owned());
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
            odd.extend(entry.fingerprint.as_deref().map(short_fingerprint));
        }
    }
    odd.dedup();
    odd.join(", ")
}

fn describe_entry(entry: &Member) -> String {
    let mut parts = Vec::new();
    match entry.state {
        Some(MemberState::Pending) => parts.push("pending".to_owned()),
        Some(MemberState::Evacuated) => parts.push("evacuated".to_owned()),
        Some(MemberState::Active) | None => {}
    }
    if entry.online == Some(false) {
        parts.push("offline".to_owned());
    }
    parts.extend(entry.role.map(|role| role.as_str().to_owned()));
    parts.extend(entry.raft_id.map(|id| format!("raft id {id}")));
    let address = entry.address.as_deref();
    parts.extend(address.map(|address| text::clip(address, ADDRESS_CHARS)));
    parts.extend(
        entry
            .fingerprint
            .as_deref()
            .map(|print| format!("certificate {}", short_fingerprint(print))),
    );
    if parts.is_empty() {
        "listed".to_owned()
    } else {
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use harness_core::view::Role;

    use super::*;

    #[test]
    fn a_tie_gives_the_smallest_value() {
        assert_eq!(most_frequent([3, 1, 3, 1].into_iter()), Some(1));
        assert_eq!(most_frequent([3, 1, 3].into_iter()), Some(3));
        assert_eq!(most_frequent(std::iter::empty::<u8>()), None);
    }

    #[test]
    fn deviations_are_named() {
        let usual = Member {
            role: Some(Role::Voter),
            raft_id: Some(2),
            fingerprint: Some("9f2c11223344".to_owned()),
            ..Member::default()
        };
        let expected = |inside| ExpectedEntry {
            inside,
            member: usual.clone(),
        };
        let odd_with = |change: &dyn Fn(&mut Member)| {
            let mut entry = usual.clone();
            change(&mut entry);
            deviations(&[&entry], Source::Raft, &expected(true))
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
        assert_eq!(
            deviations(&[&usual], Source::Raft, &expected(false)),
            "listed"
        );
        assert_eq!(
            deviations(&[&usual, &usual], Source::Raft, &expected(true)),
            "2 times"
        );
    }
}
