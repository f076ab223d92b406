//! The requests of a failure of the checker `api`, and the members' answers side by side.

use serde::Deserialize;

use super::{ShownWitness, sources::SourceTable};
use crate::model::check::API_FAILURES;

#[derive(Deserialize)]
pub(super) struct ApiFailure {
    steps: Vec<(u64, String)>,
    members: Vec<String>,
    rows: Vec<(String, Vec<String>)>,
}

impl ApiFailure {
    /// `None` for the witness of another checker.
    pub fn of(witness: ShownWitness<'_>) -> Option<Self> {
        let all = witness.result.figures.get(API_FAILURES)?;
        let position = witness
            .result
            .witnesses
            .iter()
            .position(|own| own == witness.stored)?;
        Self::deserialize(&all[position]).ok()
    }

    /// The words for the operation with this index.
    pub fn step(&self, index: u64) -> Option<String> {
        let (_, text) = self.steps.iter().find(|(own, _)| *own == index)?;
        Some(crate::text::one_line(text))
    }

    pub fn into_table(self) -> SourceTable {
        SourceTable {
            member: "answer".to_owned(),
            columns: self.members,
            rows: self.rows,
            odd_node: None,
        }
    }
}
