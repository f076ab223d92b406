//! The table of members against copies of sources, from the last reading of each copy.
//!
//! Rules:
//! - A row's expected state follows from the operations, or else from the majority of copies (listed, in a
//!   tie).
//! - Only live nodes (running and certainly members) are compared with it.
//! - A cell names its deviation, its read error, or that the node is stopped.
//! - A spare's view of raft is shown but not compared, because a spare receives no log.
//! - A node that is not certainly a member is shown only if it lists other members, and never with a tick.
//! - In a wide table, identical columns of a source are merged.

use std::collections::BTreeMap;

use harness_core::{
    history::Outcome,
    membership::{
        observations::{CopyContents, Observations},
        roster::Roster as Who,
        standing::Changes,
    },
    view::{Member, Source},
};

use super::{
    cell::{
        ColumnState, ExpectedEntry, LastReading, MESSAGE_CHARS, MatrixCell, cell, copy_name,
        most_frequent, short_fingerprint,
    },
    roster::{Id, MemberNames},
    standing::{ChangeView, StatusView},
};
use crate::{number, text};

/// A copy whose last reading is this much older than the end counts as unread.
pub const STALE_NS: u64 = 30 * number::NS_PER_S;

/// Rows, at most.
pub const ROW_LIMIT: usize = 60;
/// Identical columns are merged above this count, which is what fits into 1280 pixels.
const FOLD_FROM: usize = 36;
/// Nodes that are named at the head of a column.
const HEAD_LIMIT: usize = 3;

/// Columns, at most.
pub const COLUMN_LIMIT: usize = 144;

/// One copy, or several identical copies of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatrixColumn {
    /// The heading: the node's name, or the first few names and a count.
    pub node: String,
    /// The names of all of them.
    pub nodes: Vec<String>,
    pub state: ColumnState,
}

/// Columns of one source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnGroup {
    /// `truststore (local)`.
    pub name: String,
    pub columns: Vec<MatrixColumn>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatrixRow {
    pub name: String,
    /// Its lane's anchor, if it has one.
    pub lane: Option<String>,
    /// Its status according to the operations.
    pub standing: String,
    /// Role, raft id and fingerprint prefix according to the majority of copies.
    pub known: Vec<String>,
    /// How long before the last reading its last join or remove ended, if it may still be settling.
    pub fresh: Option<String>,
    /// By column.
    pub cells: Vec<MatrixCell>,
}

impl MatrixRow {
    /// Whether some cell differs.
    pub fn differs(&self) -> bool {
        self.cells.iter().any(|cell| !cell.differs.is_empty())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matrix {
    pub groups: Vec<ColumnGroup>,
    pub rows: Vec<MatrixRow>,
    /// Copies that could not be read, and why.
    pub unread: Vec<String>,
    /// Members that are stopped.
    pub stopped: Vec<String>,
    /// Rows and columns that are not shown.
    pub left_out: (usize, usize),
    /// When the last reading ended.
    pub until: String,
    pub until_ns: u64,
}

impl Matrix {
    /// Summarises the table.
    pub fn words(&self) -> String {
        let odd_of = |fresh: bool| {
            let rows = self.rows.iter().filter(|row| row.differs());
            rows.filter(move |row| row.fresh.is_some() == fresh)
        };
        let odd: Vec<&str> = odd_of(false).map(|row| row.name.as_str()).collect();
        let mut words = if odd.is_empty() && odd_of(true).next().is_some() {
            "All sources that were read agree about every member that had time to settle."
                .to_owned()
        } else if odd.is_empty() {
            "All sources that were read agree about every member.".to_owned()
        } else {
            format!("The sources disagree about {}.", odd.join(", "))
        };
        for row in odd_of(true) {
            words.push_str(&format!(
                " They differ about {}, but its last join or remove ended only {} before the last reading.",
                row.name,
                row.fresh.as_deref().unwrap_or_default()
            ));
        }
        if !self.unread.is_empty() {
            let count = number::counted(self.unread.len() as u64, "source");
            words.push_str(&format!(" {count} could not be read at the end."));
        }
        if !self.stopped.is_empty() {
            words.push_str(&format!(" Not running: {}.", self.stopped.join(", ")));
        }
        words
    }
}

/// The table's input besides the readings.
pub(super) struct MatrixInput<'a> {
    /// Operations that started later do not count.
    pub at_ns: u64,
    pub roster: &'a MemberNames,
    pub identities: &'a Who,
    pub proven: &'a Changes<'a>,
    pub changes: &'a [ChangeView],
    pub lanes: &'a BTreeMap<Id, String>,
    /// How long sources may differ after a join or a remove.
    pub settle_ns: u64,
}

pub(super) fn matrix(observations: &Observations<'_>, context: &MatrixInput<'_>) -> Matrix {
    let MatrixInput {
        at_ns,
        roster,
        identities: who,
        proven,
        lanes,
        ..
    } = *context;
    let standings: Vec<StatusView> = who
        .ids()
        .map(|id| StatusView::of(id, who, proven, at_ns))
        .collect();
    // The last transition of each node: its time, and whether the node is certainly a member.
    let transitions: Vec<(u64, bool)> = who
        .ids()
        .map(|id| {
            let past = proven.certain_transitions(id).into_iter();
            let last = past.take_while(|(turn_ns, _)| *turn_ns <= at_ns).last();
            last.unwrap_or((0, false))
        })
        .collect();
    let counts = |node: Id| transitions[node].1;
    let listings = observations.last();
    let spares = observations.last_spares(counts);
    let last: Vec<LastReading<'_, '_>> = observations
        .copies
        .iter()
        .zip(listings)
        .zip(&observations.read_ns)
        .filter_map(|((copy, reading), read_ns)| {
            let (node, reading) = (copy.node?, reading?);
            let state = match (counts(node), &reading.contents) {
                (true, CopyContents::Stopped) => ColumnState::Stopped,
                (true, _) if copy.source == Source::Raft && spares.contains(&node) => {
                    ColumnState::Spare
                }
                (true, _) => ColumnState::Live,
                (false, _)
                    if matches!(standings[node], StatusView::Doubt(..) | StatusView::Unknown) =>
                {
                    ColumnState::Doubtful
                }
                (false, _) => ColumnState::Outside,
            };
            // Hide a node that is not certainly a member and lists only itself.
            let lists_others = reading
                .contents
                .members()
                .is_some_and(|members| members.iter().any(|entry| entry.id != node));
            let since_ns = transitions[node].0;
            let outside = lists_others && *read_ns > since_ns;
            (counts(node) || outside).then_some(LastReading {
                copy,
                node,
                read_ns: *read_ns,
                reading,
                state,
            })
        })
        .collect();
    let columns_left_out = last.len().saturating_sub(COLUMN_LIMIT);
    let last = &last[..last.len().min(COLUMN_LIMIT)];
    let shown: Vec<Id> = (0..roster.members.len())
        .filter(|id| {
            counts(*id)
                || last
                    .iter()
                    .any(|last| last.reading.contents.lists(*id) == Some(true))
                || matches!(
                    standings[*id],
                    StatusView::Removed(_) | StatusView::Doubt(..)
                )
        })
        .collect();
    let rows: Vec<MatrixRow> = shown
        .iter()
        .take(ROW_LIMIT)
        .map(|id| {
            let mut row = row(*id, last, roster, &standings[*id], lanes.get(id).cloned());
            row.fresh = fresh(*id, observations, context);
            row
        })
        .collect();
    let mut stopped: Vec<String> = last
        .iter()
        .filter(|last| last.state == ColumnState::Stopped)
        .map(|last| roster.members[last.node].name.clone())
        .collect();
    stopped.sort_unstable();
    stopped.dedup();
    let (groups, rows) = if last.len() > FOLD_FROM {
        fold(groups(last, roster), rows)
    } else {
        (groups(last, roster), rows)
    };
    Matrix {
        groups,
        unread: unread(last, roster, observations.until_ns),
        stopped,
        left_out: (shown.len() - rows.len(), columns_left_out),
        rows,
        until: number::instant(observations.until_ns),
        until_ns: observations.until_ns,
    }
}

fn groups(last: &[LastReading<'_, '_>], roster: &MemberNames) -> Vec<ColumnGroup> {
    let column = |last: &LastReading<'_, '_>| {
        let name = &roster.members[last.node].name;
        MatrixColumn {
            node: name.clone(),
            nodes: vec![name.clone()],
            state: last.state,
        }
    };
    let sources = last.chunk_by(|one, next| copy_name(one.copy) == copy_name(next.copy));
    Vec::from_iter(sources.map(|same| ColumnGroup {
        name: copy_name(same[0].copy),
        columns: same.iter().map(column).collect(),
    }))
}

/// `n1 n2 n3 +4`.
pub(in crate::model) fn column_head(nodes: &[String]) -> String {
    match nodes.len().saturating_sub(HEAD_LIMIT) {
        0 => nodes.join(" "),
        more => format!("{} +{more}", nodes[..HEAD_LIMIT].join(" ")),
    }
}

/// Merges identical columns within each source.
fn fold(groups: Vec<ColumnGroup>, rows: Vec<MatrixRow>) -> (Vec<ColumnGroup>, Vec<MatrixRow>) {
    let mut folded: Vec<MatrixRow> = rows
        .iter()
        .map(|row| MatrixRow {
            cells: Vec::new(),
            ..row.clone()
        })
        .collect();
    let mut shorter = Vec::new();
    let mut at = 0;
    for group in groups {
        let mut columns: Vec<(usize, MatrixColumn)> = Vec::new();
        for column in group.columns {
            let same = |other: usize, state: ColumnState| {
                state == column.state
                    && rows
                        .iter()
                        .all(|row| row.cells[at].looks_like(&row.cells[other]))
            };
            match columns
                .iter_mut()
                .find(|(other, held)| same(*other, held.state))
            {
                Some((_, held)) => held.nodes.extend(column.nodes),
                None => columns.push((at, column)),
            }
            at += 1;
        }
        for (number, (from, column)) in columns.iter_mut().enumerate() {
            column.node = column_head(&column.nodes);
            for (row, short) in rows.iter().zip(&mut folded) {
                let mut cell = row.cells[*from].clone();
                cell.first = number == 0;
                if column.nodes.len() > 1 {
                    cell.help
                        .push_str(&format!("; the same on {}", column.nodes[1..].join(", ")));
                }
                short.cells.push(cell);
            }
        }
        shorter.push(ColumnGroup {
            name: group.name,
            columns: columns.into_iter().map(|(_, column)| column).collect(),
        });
    }
    (shorter, folded)
}

fn unread(last: &[LastReading<'_, '_>], roster: &MemberNames, until_ns: u64) -> Vec<String> {
    last.iter()
        .filter(|last| last.state == ColumnState::Live)
        .filter_map(|last| match &last.reading.contents {
            CopyContents::Unread { kind, message } => Some(format!(
                "{} of {}, since {}: {kind}: {}",
                copy_name(last.copy),
                roster.members[last.node].name,
                number::instant(last.reading.start_ns),
                text::clip(message, MESSAGE_CHARS)
            )),
            _ if until_ns.saturating_sub(last.read_ns) > STALE_NS => Some(format!(
                "{} of {}: last read at {}",
                copy_name(last.copy),
                roster.members[last.node].name,
                number::instant(last.read_ns)
            )),
            _ => None,
        })
        .collect()
}

/// How long before the last reading the last join or remove of a member ended, if sources may still be
/// settling.
fn fresh(id: Id, observations: &Observations<'_>, context: &MatrixInput<'_>) -> Option<String> {
    let own = |change: &&ChangeView| change.member == id && change.outcome == Outcome::Ok;
    let ends = context.changes.iter().filter(own);
    let last_ns = ends
        .filter_map(|change| change.end_ns)
        .filter(|end_ns| *end_ns <= context.at_ns)
        .max()?;
    let since_ns = observations.until_ns.saturating_sub(last_ns);
    (since_ns < context.settle_ns).then(|| number::duration(since_ns))
}

fn row(
    id: Id,
    last: &[LastReading<'_, '_>],
    roster: &MemberNames,
    standing: &StatusView,
    lane: Option<String>,
) -> MatrixRow {
    let live = || last.iter().filter(|last| last.state == ColumnState::Live);
    let inside = match standing {
        StatusView::Member => true,
        StatusView::Removed(_) | StatusView::Never | StatusView::Foreign => false,
        StatusView::Doubt(..) | StatusView::Unknown => {
            let listings: Vec<bool> = live()
                .filter_map(|last| last.reading.contents.lists(id))
                .collect();
            listings.iter().filter(|listings| **listings).count() * 2 >= listings.len()
        }
    };
    let entries = || live().flat_map(|last| last.reading.contents.entries(id));
    let member = Member {
        fingerprint: most_frequent(entries().filter_map(|entry| entry.fingerprint.clone())),
        raft_id: most_frequent(entries().filter_map(|entry| entry.raft_id)),
        role: most_frequent(entries().filter_map(|entry| entry.role)),
        ..Member::default()
    };
    let expected = ExpectedEntry { inside, member };
    let mut before: Option<String> = None;
    let cells = last
        .iter()
        .map(|last| {
            let name = copy_name(last.copy);
            let first = before.as_ref() != Some(&name);
            before = Some(name);
            cell(id, last, roster, &expected, first)
        })
        .collect();
    let member = &expected.member;
    let known = [
        member.role.map(|role| role.as_str().to_owned()),
        member.raft_id.map(|id| format!("raft id {id}")),
        member.fingerprint.as_deref().map(short_fingerprint),
    ]
    .into_iter()
    .flatten()
    .collect();
    MatrixRow {
        name: roster.members[id].name.clone(),
        lane,
        standing: standing.words(),
        known,
        fresh: None,
        cells,
    }
}
