//! What each source on each member says of one member, as a small table.

use crate::model::{
    membership::{
        cell::{CellKind, ColumnState, MatrixCell},
        matrix::{Matrix, STALE_NS, column_head},
    },
    witness::WitnessView,
};

/// Above this many nodes, those that say the same share a column.
const COLUMN_LIMIT: usize = 6;
const HALF_DONE: [&str; 2] = ["half-a-join", "half-a-remove"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTable {
    pub member: String,
    /// The nodes that were asked.
    pub columns: Vec<String>,
    /// A source's name, and a cell for each column: `listed`, `–`, `PENDING`.
    pub rows: Vec<(String, Vec<String>)>,
    /// The only node that differs from what is expected, if at least two others do not.
    pub(super) odd_node: Option<String>,
}

impl SourceTable {
    /// `None` unless the sources differ about the member, and the witness lasts until about then.
    pub(super) fn new(matrix: &Matrix, member: &str, witness: &WitnessView) -> Option<Self> {
        let is_current = witness.start_ns <= matrix.until_ns
            && matrix.until_ns <= witness.end_ns.saturating_add(STALE_NS);
        let row = matrix.rows.iter().find(|row| row.name == member);
        let row = row.filter(|_| is_current)?;
        // If the members agree about a change that is half done, the node itself is the one that differs.
        let is_own_matter = !row.differs() && HALF_DONE.contains(&&*witness.kind);
        let mut cells = (row.differs() || is_own_matter).then_some(row.cells.iter())?;
        let (mut nodes, mut odd, mut read) = (Vec::new(), Vec::new(), Vec::new());
        for group in &matrix.groups {
            for (column, cell) in group.columns.iter().zip(&mut cells) {
                let is_member =
                    !matches!(column.state, ColumnState::Outside | ColumnState::Doubtful);
                let is_shown = |node: &&String| is_member || (is_own_matter && *node == member);
                for node in column.nodes.iter().filter(is_shown) {
                    if !nodes.contains(node) {
                        nodes.push(node.clone());
                    }
                    if !cell.differs.is_empty() && !odd.contains(node) {
                        odd.push(node.clone());
                    }
                    read.push((&group.name, node, word(cell, column.state)));
                }
            }
        }
        let row_of = |name: &String| {
            let cell = |node: &String| {
                let found = read.iter().find(|it| (it.0, it.1) == (name, node));
                found.map_or_else(|| "not read".to_owned(), |it| it.2.clone())
            };
            (name.clone(), nodes.iter().map(cell).collect())
        };
        let rows = matrix.groups.iter().map(|group| row_of(&group.name));
        let table = Self {
            member: member.to_owned(),
            rows: merged_copies(rows.collect()),
            odd_node: odd.pop().filter(|_| odd.is_empty() && nodes.len() > 2),
            columns: nodes,
        };
        Some(table.narrowed())
    }

    /// A title that names the node, if one alone is wrong about another.
    pub(super) fn odd_one(&self) -> Option<String> {
        let node = self
            .odd_node
            .as_ref()
            .filter(|node| **node != self.member)?;
        Some(format!("{node} alone is wrong about {}.", self.member))
    }

    /// The table as lines of aligned text.
    pub fn lines(&self) -> Vec<String> {
        let head = (format!("{} on", self.member), self.columns.clone());
        let rows: Vec<Vec<&String>> = std::iter::once(&head)
            .chain(&self.rows)
            .map(|(name, cells)| std::iter::once(name).chain(cells).collect())
            .collect();
        let line = |row: &Vec<&String>| {
            let padded = row.iter().enumerate().map(|(at, cell)| {
                let widths = rows.iter().map(|row| row[at].chars().count());
                format!("{cell:<0$}", widths.max().unwrap_or_default() + 2)
            });
            padded.collect::<String>().trim_end().to_owned()
        };
        rows.iter().map(line).collect()
    }

    fn narrowed(mut self) -> Self {
        if self.columns.len() <= COLUMN_LIMIT {
            return self;
        }
        let mut alike: Vec<Vec<usize>> = Vec::new();
        for at in 0..self.columns.len() {
            let is_same = |other: usize| self.rows.iter().all(|(_, it)| it[other] == it[at]);
            match alike.iter_mut().find(|group| is_same(group[0])) {
                Some(group) => group.push(at),
                None => alike.push(vec![at]),
            }
        }
        let head = |group: &Vec<usize>| {
            let nodes = group.iter().map(|at| self.columns[*at].clone());
            column_head(&Vec::from_iter(nodes))
        };
        self.columns = alike.iter().map(head).collect();
        for (_, cells) in &mut self.rows {
            *cells = alike.iter().map(|group| cells[group[0]].clone()).collect();
        }
        self
    }
}

fn word(cell: &MatrixCell, state: ColumnState) -> String {
    let word = match (cell.kind, cell.differs.trim_start_matches("listed")) {
        (CellKind::Unread, _) => "not read".to_owned(),
        (CellKind::Stopped, _) => "stopped".to_owned(),
        (CellKind::Out, _) => "–".to_owned(),
        (CellKind::In, "") => "listed".to_owned(),
        (CellKind::In, odd) => odd.trim_start_matches(", ").replace("pending", "PENDING"),
    };
    match state {
        // A spare receives no log, so its view may be old.
        ColumnState::Spare => format!("{word} (a spare)"),
        _ => word,
    }
}

/// `raft (disk)` and `raft (socket)` become `raft` if they say the same.
fn merged_copies(rows: Vec<(String, Vec<String>)>) -> Vec<(String, Vec<String>)> {
    let source = |name: &str| name.split(" (").next().unwrap_or(name).to_owned();
    let mut merged = Vec::new();
    for copies in rows.chunk_by(|a, b| source(&a.0) == source(&b.0)) {
        match copies.iter().all(|(_, cells)| *cells == copies[0].1) {
            true => merged.push((source(&copies[0].0), copies[0].1.clone())),
            false => merged.extend_from_slice(copies),
        }
    }
    merged
}
