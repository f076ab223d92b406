//! Isolation checkers for transactions on lists and registers.
//!
//! After Elle (Kingsbury and Alvaro, "Elle: inferring isolation anomalies from experimental observations",
//! VLDB 2020) and Adya ("Weak consistency", 1999). Reads reveal dependencies between transactions:
//!
//! ```text
//! T1 append x 1          T2 read x = [1]        T3 append x 2        T4 read x = [1 2]
//!    └── wr: T2 saw T1's ──┘  └── rw: T2 missed T3's ─┘  └── wr: T4 saw T3's ─┘
//! ```
//!
//! The edges of a cycle determine which consistency models forbid it. The stages:
//!
//! 1. `take`, `builder`, `input`: parse the history into columns. A repeated write makes the verdict unknown.
//!    So does a reply that does not match its request (`crate::reply`), unless an anomaly is found.
//! 2. `lists` or `registers`: infer version orders and dependencies. `list_anomalies` and `register_anomalies` find
//!    the non-cycle anomalies.
//! 3. `cycles`: find and classify cycles. `explain` and `stale` build their witnesses.
//! 4. `visibility` (lists) or `commits` (registers): decide read atomic and causal where cycles do not.
//! 5. `model`: derive the consistency models that the anomalies rule out.
//!
//! An `ok` transaction took effect and a failed one did not. An indeterminate one counts if a write of it was
//! read. It precedes nothing in real time, because it may take effect long after its timeout.
//!
//! On lists, the verdict is exact for the serializable models, `read-atomic` and `causal`. For
//! `snapshot-isolation` and similar models it is sound, but may be unknown if it depends on the order of
//! unread appends (`unread`). On registers, the version order is only partly known and the problem is
//! NP-complete (Papadimitriou 1979): `valid` and `invalid` are proven, and a search that hits its limit gives
//! `unknown` (`settle`).

mod analysis;
mod anomaly;
pub(crate) mod atoms;
mod builder;
mod commits;
mod conclude;
mod cycles;
pub(crate) mod descriptor;
mod explain;
mod findings;
mod graph;
mod initial;
mod input;
mod list_anomalies;
mod lists;
mod model;
mod paths;
mod register_anomalies;
mod registers;
mod scc;
mod serial;
mod settle;
mod single;
mod stale;
mod steps;
mod take;
mod unread;
mod versions;
mod visibility;
pub mod weak;

use std::collections::BTreeMap;

use harness_core::{
    history::Outcome,
    meta::Meta,
    order::InsertAll,
    verdict::{
        Budget, CheckInput, CheckResult, Checker, Exhausted, HistoryBytes, Severity, Verdict,
    },
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::lost_writes::{self, Losses};
use crate::{
    descriptor::names::{UnknownNames, is_run},
    reply::Types,
    words,
};
use analysis::{Analysis, analyze};
use atoms::ValueAtom;
use builder::{MemoryCost, find_writes};
use initial::{Initial, InitialOption};
use input::{DataType, Transactions};
use model::ConsistencyModel;

const DEFAULT_MODEL: &str = "strict-serializable";
/// The maximum number of malformed transactions or repeated writes to report.
const EXAMPLES_SHOWN: usize = 5;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The consistency model that must hold, one of [`models`]; none: `strict-serializable`.
    pub model: Option<String>,
    /// An explanation, with its source, to attach to witnesses of stale reads: cycles that need real-time
    /// edges and have an anti-dependency.
    pub explanation_for_realtime: Option<String>,
    /// Registers only: the initial value of all keys, or an object of values by key.
    #[serde(deserialize_with = "initial::option")]
    pub initial: Option<Value>,
}

/// The names of the consistency models, weak before strong.
pub fn models() -> Vec<&'static str> {
    model::names().collect()
}

/// Whether every history that satisfies `model` satisfies `weaker`. False if either is unknown.
pub fn implies(model: &str, weaker: &str) -> bool {
    let both = ConsistencyModel::named(model).zip(ConsistencyModel::named(weaker));
    both.is_some_and(|(model, weaker)| model.implies(weaker))
}

/// The name of each anomaly, with the weakest models that forbid it.
pub fn anomalies() -> Vec<(String, Vec<&'static str>)> {
    let all = anomaly::Anomaly::all().into_iter();
    all.map(|one| (one.name(), model::ruled_out(&[one]).0))
        .collect()
}

#[derive(Clone, Debug)]
pub struct Transactional {
    name: &'static str,
    shape: DataType,
    model: ConsistencyModel,
    explanation_for_realtime: Option<String>,
    initial: Option<Value>,
}

impl DataType {
    fn cost(self) -> MemoryCost {
        let (txn_bytes, step_bytes) = match self {
            Self::Lists => (100, 70),
            Self::Registers => (190, 155),
        };
        MemoryCost {
            txn_bytes,
            step_bytes,
        }
    }
}

impl Checker for Transactional {
    fn name(&self) -> &str {
        self.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let txns = take::history(input.history, self.shape);
        let mut result = self.judge(txns, Some(input.meta), 0, budget);
        if lost_writes::is_called_for(input.meta) && !result.witnesses.is_empty() {
            let losses = Losses::of(input);
            for witness in &mut result.witnesses {
                // The system's stale reads do not explain a lost write.
                if losses.concern_any_of(&witness.operations) {
                    witness.explanation = None;
                }
            }
        }
        result
    }

    fn check_bytes(
        &self,
        source: &HistoryBytes<'_>,
        budget: &dyn Budget,
    ) -> Option<(CheckResult, Vec<String>)> {
        let meta = source.run.map(|(meta, _)| meta);
        let taken = take::source(source, self.shape, self.shape.cost(), budget)?;
        Some(match taken {
            Ok((txns, remarks)) => (self.judge(txns, meta, source.threads, budget), remarks),
            Err(limit) => (unread_history(self.name, limit), Vec::new()),
        })
        .filter(|(result, _)| !needs_final_data(source, result))
    }
}

/// Whether a result from the history's bytes is not final: the final data, which needs the loaded history, may show
/// that a witness comes from a lost write, and so refute its explanation.
fn needs_final_data(source: &HistoryBytes<'_>, result: &CheckResult) -> bool {
    let has_final_data = source
        .run
        .is_some_and(|(meta, _)| lost_writes::is_called_for(meta));
    let mut witnesses = result.witnesses.iter();
    has_final_data && witnesses.any(|witness| witness.explanation.is_some())
}

impl Transactional {
    fn judge(
        &self,
        mut txns: Transactions,
        meta: Option<&Meta>,
        threads: usize,
        budget: &dyn Budget,
    ) -> CheckResult {
        find_writes(&mut txns);
        let initial = match self.shape {
            DataType::Lists => Initial::default(),
            DataType::Registers => Initial::new(
                &InitialOption::new(self.initial.as_ref(), meta.is_some_and(is_run)),
                &mut txns,
            ),
        };
        let mut figures = counts(&txns);
        let looked_at = txns.len() as u64;
        let left_out = LeftOut::of(&txns);
        let mut result = match unusable(&txns, &initial) {
            Some((kind, notes)) => self.unknown(kind, notes),
            None => match analyze(txns, initial, self.model, threads, budget) {
                Ok(analysis) => self.conclude(analysis, &mut figures),
                Err(exhausted) => CheckResult::unknown(
                    self.name,
                    format!("{exhausted} before the search for cycles finished"),
                ),
            },
        };
        figures.insert("model".to_owned(), self.model.name().into());
        result.figures = figures;
        result.looked_at = looked_at;
        left_out.qualify(result, meta)
    }
}

/// The replies that do not match their requests, and the operations that are no transactions.
struct LeftOut {
    unknown: UnknownNames,
    count: usize,
    examples: Vec<String>,
}

impl LeftOut {
    fn of(txns: &Transactions) -> Self {
        let describe = |(txn, detail): &(u32, String)| {
            format!("operation {}: {detail}", txns.index[*txn as usize])
        };
        let examples = txns.mismatched.iter().take(EXAMPLES_SHOWN);
        Self {
            unknown: txns.unknown.clone(),
            count: txns.mismatched.len(),
            examples: examples.map(describe).collect(),
        }
    }

    fn qualify(self, mut result: CheckResult, meta: Option<&Meta>) -> CheckResult {
        self.note_replies(&mut result);
        self.unknown
            .qualify(words::finish(result), meta, "lists of micro-operations")
    }

    /// Notes the replies, and makes a result without a violation unknown.
    fn note_replies(&self, result: &mut CheckResult) {
        let Some(first) = self.examples.first() else {
            return;
        };
        let found = format!(
            "{} only partly known: {first}",
            words::plural(self.count, "transaction is", "transactions are")
        );
        match result.verdict {
            Verdict::Invalid => {}
            Verdict::Unknown => result.summary = format!("{found}; {}", result.summary),
            _ => (result.verdict, result.summary) = (Verdict::Unknown, found),
        }
        let note = |text| words::note("reply-differs", Severity::Error, text);
        result.notes.extend(self.examples.iter().cloned().map(note));
    }
}

fn counts(txns: &Transactions) -> BTreeMap<String, Value> {
    let of = |outcome| {
        txns.outcome
            .iter()
            .filter(|known| **known == outcome)
            .count()
    };
    let write_count = txns.write_count();
    [
        ("transaction_count", txns.len()),
        ("ok_count", of(Outcome::Ok)),
        ("fail_count", of(Outcome::Fail)),
        ("info_count", of(Outcome::Info)),
        ("read_count", txns.step_count() - write_count),
        ("write_count", write_count),
        ("key_count", txns.keys.len()),
    ]
    .into_iter()
    .map(|(name, number)| (name.to_owned(), json!(number)))
    .insert_all()
}

/// The result if the budget runs out during parsing.
fn unread_history(name: &str, limit: Exhausted) -> CheckResult {
    let summary = format!("{limit} while reading transactions");
    CheckResult::unknown(name, summary)
}

/// Describes the first read of a value whose type neither a write nor an initial value has.
fn mistyped_read(txns: &Transactions, initial: &Initial) -> Option<String> {
    // Otherwise all values are integers.
    txns.atoms.others().next()?;
    let type_of = |atom: &ValueAtom| txns.atoms.type_of(*atom);
    let writes = txns.steps().filter(|(_, step)| step.write);
    let written: Types = writes.map(|(_, step)| type_of(&step.atom())).collect();
    let fits = |atom: &ValueAtom| written.admit(type_of(atom));
    let fitting: Vec<usize> = txns
        .chains
        .iter()
        .map(|chain| chain.iter().take_while(|atom| fits(atom)).count())
        .collect();
    let (position, _) = txns.steps().find(|(_, step)| match txns.shape {
        _ if step.write => false,
        DataType::Lists => step
            .chain()
            .is_some_and(|chain| fitting[chain] < step.length()),
        // Registers of any type may start from 0.
        DataType::Registers => {
            !fits(&step.atom())
                && step.atom() != initial.of(step.key)
                && Some(step.atom()) != ValueAtom::number(0)
        }
    })?;
    let (txn, _) = txns.each().find(|(_, steps)| steps.contains(&position))?;
    Some(format!(
        "operation {} read {}, which has the wrong type: expected {written}",
        txns.index[txn as usize],
        words::show(&txns.value(position))
    ))
}

/// A summary and notes if the history cannot be checked.
fn unusable(
    txns: &Transactions,
    initial: &Initial,
) -> Option<(String, Vec<(&'static str, String)>)> {
    if let Some((_, first)) = txns.malformed.first() {
        let notes = txns.malformed.iter().take(EXAMPLES_SHOWN);
        return Some((
            format!(
                "{} cannot be parsed: {first}",
                words::plural(txns.malformed.len(), "transaction", "transactions")
            ),
            notes
                .map(|(txn, detail)| {
                    let index = txns.index[*txn as usize];
                    ("odd-transaction", format!("operation {index}: {detail}"))
                })
                .collect(),
        ));
    }
    if let Some(text) = mistyped_read(txns, initial) {
        return Some((text.clone(), vec![("unreadable", text)]));
    }
    let repeated = txns.repeated();
    if let Some((first, _)) = repeated.first() {
        let shown = |write: &input::TxnWrite| {
            format!(
                "{} to {}",
                findings::shown(&txns.atoms.value(write.element)),
                findings::key(&txns.key(write.key))
            )
        };
        let notes = repeated.iter().take(EXAMPLES_SHOWN).map(|(a, b)| {
            let index = |write: &input::TxnWrite| txns.index[write.txn as usize];
            let text = format!(
                "operations {} and {} both wrote {}",
                index(a),
                index(b),
                shown(a)
            );
            ("written-twice", text)
        });
        return Some((
            format!(
                "{} written more than once (for example {}), so reads are ambiguous",
                words::plural(repeated.len(), "value was", "values were"),
                shown(first)
            ),
            notes.collect(),
        ));
    }
    if let Some(again) = initial.written_again(txns) {
        return Some((again.clone(), vec![("written-twice", again)]));
    }
    let succeeded = txns
        .each()
        .filter(|(txn, _)| txns.outcome(*txn) == Outcome::Ok);
    if succeeded.into_iter().any(|(_, steps)| !steps.is_empty()) {
        return None;
    }
    let why = match txns.outcome.contains(&Outcome::Ok) {
        true => "no transaction that succeeded read or wrote anything",
        false => "no transaction succeeded",
    };
    let explanation = match txns.len() {
        0 => "no client operation is a transaction".to_owned(),
        _ => words::describe_outcomes(txns.outcome.iter().copied(), 0),
    };
    Some((why.to_owned(), vec![(words::NOTHING_JUDGED, explanation)]))
}
