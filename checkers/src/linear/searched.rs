//! Checks keys with compare-and-sets, appends or repeated writes directly from their rows.
//!
//! The model sees the same calls as on the general path. Non-linearizable keys are left to that path, which
//! builds their witnesses.

use harness_core::{
    compact::{Atom, CompactRow, NEVER},
    event::OpError,
    verdict::Budget,
};
use serde_json::Value;

use super::{
    KeyResult, Linearizable, SearchOutcome, decide_by_search,
    problem::{KeyProblem, ProblemBuilder},
    rows::{RowInterpreter, Verb},
    spec::{ModelCall, SequentialSpec},
    text::Text,
};

/// The result of a key that is linearizable or ran out of budget.
pub(super) struct Searched {
    pub number: usize,
    /// `None` in a history without keys.
    pub key: Option<Value>,
    pub result: KeyResult,
}

impl Linearizable {
    /// Checks the keys and omits the non-linearizable ones. `None` if a row does not fit the model.
    pub(super) fn search_rows(
        &self,
        lens: &RowInterpreter<'_>,
        keys: &[(usize, Vec<u32>)],
        budget: &dyn Budget,
    ) -> Option<Vec<Searched>> {
        let mut searched = Vec::new();
        for (number, rows) in keys {
            let result = if lens.text {
                let text = Text::new(&self.options.initial_text());
                let problem = self.problem(text, lens, rows)?;
                let decided = decide_by_search(&problem, budget);
                KeyResult::new(&problem, decided, None)
            } else {
                let mut problem = self.problem(self.options.register(), lens, rows)?;
                let decided = self.decide_register(&mut problem, budget);
                KeyResult::new(&problem, decided, None)
            };
            if !matches!(result.ending, SearchOutcome::Stuck(_)) {
                searched.push(Searched {
                    number: *number,
                    key: lens.key(*rows.first()?),
                    result,
                });
            }
        }
        Some(searched)
    }

    fn problem<S: SequentialSpec>(
        &self,
        spec: S,
        lens: &RowInterpreter<'_>,
        rows: &[u32],
    ) -> Option<KeyProblem<S>> {
        let observed = self
            .options
            .observing_failures
            .first()
            .map(|kind| OpError::new(kind.clone(), ""));
        let mut draft = ProblemBuilder::new(spec, rows.len());
        for row in rows {
            let row = &lens.compact.rows[*row as usize];
            let value = lens.shown(row);
            let reads = matches!(lens.verbs[row.f as usize], Verb::Read);
            let (argument, result) = match reads {
                true => (&Value::Null, &value),
                false => (&value, &Value::Null),
            };
            let call = ModelCall {
                f: lens.compact.names[row.f as usize],
                // Neither model has owners.
                process: 0,
                outcome: row.outcome,
                argument,
                result,
                error: observed.as_ref().filter(|_| row.has(CompactRow::OBSERVED)),
            };
            let end = (row.ret != NEVER).then_some(u64::from(row.ret));
            draft.add(&call, u64::from(row.call), end).ok()?;
        }
        Some(draft.finish())
    }
}

impl RowInterpreter<'_> {
    fn key(&self, row: u32) -> Option<Value> {
        let row = &self.compact.rows[row as usize];
        self.keyed.then(|| self.tree(row.atoms[0]))
    }

    /// The value that a row read or wrote, without its key.
    fn shown(&self, row: &CompactRow) -> Value {
        let own = &row.atoms[usize::from(self.keyed)..];
        match self.verbs[row.f as usize] {
            Verb::Cas => own[..2].iter().map(|atom| self.tree(*atom)).collect(),
            Verb::Read | Verb::Write | Verb::Append => self.tree(own[0]),
        }
    }

    fn tree(&self, atom: Atom) -> Value {
        match (atom.as_integer(), atom.as_text()) {
            (Some(number), _) => number.into(),
            (None, Some(text)) => self.compact.texts[text].into(),
            (None, None) => Value::Null,
        }
    }
}
