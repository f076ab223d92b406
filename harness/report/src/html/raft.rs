//! The nodes' raft logs side by side, around the entry that a witness of `raft-rules` is about.

use askama::Template;
use serde::Deserialize;

use crate::{
    model::check::{CheckView, RAFT_LOGS},
    number,
};

#[derive(Deserialize, Template)]
#[template(path = "raft.html")]
struct LogExcerpt {
    /// The index of the first row.
    first: u64,
    /// The first difference.
    index: u64,
    logs: Vec<LogColumn>,
}

#[derive(Deserialize)]
struct LogColumn {
    node: String,
    at_ns: u64,
    is_wrong: bool,
    entries: Vec<LogCell>,
}

#[derive(Deserialize)]
struct LogCell {
    /// Several if segments overlap.
    terms: Vec<u64>,
    digest: Option<u32>,
    in_snapshot: bool,
}

impl LogExcerpt {
    fn rows(&self) -> Vec<(u64, Vec<&LogCell>)> {
        let row = |at| Vec::from_iter(self.logs.iter().filter_map(|log| log.entries.get(at)));
        let rows = (self.first..u64::MAX).zip((0..).map(row));
        rows.take_while(|(_, cells)| !cells.is_empty()).collect()
    }
}

impl LogColumn {
    fn time(&self) -> String {
        number::instant_fine(self.at_ns)
    }
}

/// The table for a checker's witness at this position, if it has one.
pub(super) fn table(check: &CheckView, position: usize) -> Option<String> {
    let (_, data) = check.figures.iter().find(|(name, _)| name == RAFT_LOGS)?;
    let all: Vec<Option<LogExcerpt>> = serde_json::from_str(data).ok()?;
    all.get(position)?.as_ref()?.render().ok()
}
