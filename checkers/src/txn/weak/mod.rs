//! Weak isolation of plain reads and writes: read committed, read atomic, causal.
//!
//! Follows Biswas and Enea ("On the complexity of checking transactional consistency", OOPSLA 2019), with the
//! complexity of AWDIT (Møldrup and Pavlogiannis, PLDI 2025). A level holds if there is a *commit order* that
//! respects session order, wr edges and the rule below. Suppose T3 read x from T1, and T2 also wrote x:
//!
//! | level | T2 comes before T1 if |
//! | --- | --- |
//! | read-committed | T3 had read something of T2's when it read x |
//! | read-atomic | T3 read something of T2's, or T2 came before it in its session |
//! | causal | T2 leads to T3 by sessions and reads, over any number of steps |
//!
//! ```text
//! T2  w y=2, w x=2 ──────────┐ wr
//! T1  w x=1 ──────────┐ wr   │
//!                     ▼      ▼
//! T3              r y=2, r x=1          so T2 ▶ T1 in the commit order
//! ```
//!
//! Values are unique, so all these edges are known, and the level holds exactly if they are acyclic. In
//! addition, each read must return the transaction's own last write or, without one, the final write of a
//! committed transaction. The initial value precedes all writes.
//!
//! A process is a session. These levels differ from Adya's: reading T2's y and then an older x is read
//! committed there, but not here. `append` and `rw-register` offer the other two levels as
//! `strong-session-read-atomic` and `strong-session-causal`.

pub(super) mod adapter;
mod causal;
mod explain;
mod order;
mod reads;
mod reads_from;

use harness_core::{
    history::Outcome,
    meta::Meta,
    verdict::{
        Budget, CheckInput, CheckResult, Checker, Exhausted, HistoryBytes, Severity, Verdict,
    },
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    builder::{MemoryCost, find_writes},
    findings::WITNESSES_PER_KIND,
    initial::{Initial, InitialOption, name_assumption},
    input::{DataType, Transactions},
    is_run, take, unread_history, unusable,
};
use crate::words;
pub(super) use order::short_cycle;
use reads::TxnSessions;
use reads_from::ReadsFrom;

const COST: MemoryCost = MemoryCost {
    txn_bytes: 100,
    step_bytes: 35,
};
/// The kind of a cycle of session order and reads alone.
const CAUSALITY_CYCLE: &str = "causality-cycle";
const DEFAULT_MODEL: &str = "causal";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The level that must hold, one of [`models`]; none: `causal`.
    pub model: Option<String>,
    /// The initial value of all keys, or an object of values by key.
    #[serde(deserialize_with = "super::initial::option")]
    pub initial: Option<Value>,
}

/// A level, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WeakLevel {
    ReadCommitted,
    ReadAtomic,
    Causal,
}

impl WeakLevel {
    const ALL: [(Self, &'static str); 3] = [
        (Self::ReadCommitted, "read-committed"),
        (Self::ReadAtomic, "read-atomic"),
        (Self::Causal, "causal"),
    ];

    /// Finds a violation, or `None` if a commit order exists.
    fn search(
        self,
        sessions: &TxnSessions,
        budget: &dyn Budget,
    ) -> Result<Option<WeakViolation>, Exhausted> {
        match self {
            Self::Causal => causal::search(sessions, budget),
            level => order::search(sessions, level, budget),
        }
    }

    fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }
}

/// The names of the levels, weak before strong.
pub fn models() -> Vec<&'static str> {
    WeakLevel::ALL.iter().map(|(_, name)| *name).collect()
}

#[derive(Clone, Debug)]
pub struct WeakIsolation {
    level: WeakLevel,
    initial: Option<Value>,
}

/// Why one transaction must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WeakReason {
    /// One session did the first before the second.
    Session,
    /// The second read what the first wrote.
    Read,
    /// The level demands it.
    Commit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WeakEdge {
    pub from: u32,
    pub to: u32,
    pub reason: WeakReason,
}

/// Why no commit order exists.
#[derive(Clone, Debug, PartialEq, Eq)]
enum WeakViolation {
    /// Transactions that must each come before the next.
    Cycle(Vec<WeakEdge>),
    /// `txn` read an initial value at `step`, although the key's writer `saw` was visible to it.
    Initial { txn: u32, step: u32, saw: u32 },
}

impl WeakIsolation {
    /// None if there is no such level.
    pub fn new(options: &Options) -> Option<Self> {
        let name = options.model.as_deref().unwrap_or(DEFAULT_MODEL);
        let (level, _) = WeakLevel::ALL.iter().find(|(_, known)| *known == name)?;
        Some(Self {
            level: *level,
            initial: options.initial.clone(),
        })
    }

    fn judge(
        &self,
        mut txns: Transactions,
        meta: Option<&Meta>,
        threads: usize,
        budget: &dyn Budget,
    ) -> CheckResult {
        let looked_at = txns.len() as u64;
        let mut figures = super::counts(&txns);
        figures.insert("model".to_owned(), self.level.name().into());
        let saw = ReadsFrom::direct(&txns, threads);
        if saw.is_none() {
            find_writes(&mut txns);
        }
        let initial = Initial::new(
            &InitialOption::new(self.initial.as_ref(), meta.is_some_and(is_run)),
            &mut txns,
        );
        let left_out = super::LeftOut::of(&txns);
        let mut result = match unusable(&txns, &initial) {
            Some((summary, notes)) => {
                let mut result = CheckResult::unknown(self.name(), summary);
                for (kind, text) in notes {
                    result.note(kind, Severity::Error, text);
                }
                result
            }
            None => match self.analyze(
                TxnSessions::new(txns, saw, initial, threads),
                &mut figures,
                budget,
            ) {
                Ok(result) => result,
                Err(exhausted) => CheckResult::unknown(
                    self.name(),
                    format!("{exhausted} before all transactions were put in order"),
                ),
            },
        };
        result.figures = figures;
        result.looked_at = looked_at;
        left_out.qualify(result, meta)
    }

    fn analyze(
        &self,
        sessions: TxnSessions,
        figures: &mut std::collections::BTreeMap<String, Value>,
        budget: &dyn Budget,
    ) -> Result<CheckResult, Exhausted> {
        let (counts, mut witnesses) = sessions.anomalies(WITNESSES_PER_KIND);
        let broken = self.level.search(&sessions, budget)?;
        let mut kinds: Vec<String> = counts
            .iter()
            .map(|(kind, count)| format!("{} {kind}", words::count(*count)))
            .collect();
        let mut seen: Value = counts.iter().map(|(kind, count)| (*kind, *count)).collect();
        if let Some(broken) = &broken {
            let kind = broken.kind();
            kinds.push(format!("a {kind}"));
            seen[kind] = json!(1);
            witnesses.insert(0, explain::witness(&sessions, broken, self.level));
        }
        figures.insert("anomalies".to_owned(), seen);
        figures.insert("session_count".to_owned(), json!(sessions.count()));
        let transactions = words::plural(sessions.txns.len(), "transaction", "transactions");
        let name = self.level.name();
        let (verdict, summary) = if kinds.is_empty() {
            (Verdict::Valid, format!("{transactions}: {name}"))
        } else {
            let found = kinds.join(", ");
            (
                Verdict::Invalid,
                format!("{found} in {transactions}: not {name}"),
            )
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.notes = witnesses
            .iter()
            .map(|witness| words::note(&witness.kind, Severity::Error, witness.title.clone()))
            .collect();
        result.notes.dedup();
        result.witnesses = witnesses;
        if let Some(assumed) = sessions.initial.assumption(&sessions.txns) {
            name_assumption(&mut result, &assumed);
        }
        Ok(result)
    }
}

impl Checker for WeakIsolation {
    fn name(&self) -> &str {
        "weak-isolation"
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let txns = take::history(input.history, DataType::Registers);
        self.judge(txns, Some(input.meta), 0, budget)
    }

    fn check_bytes(
        &self,
        source: &HistoryBytes<'_>,
        budget: &dyn Budget,
    ) -> Option<(CheckResult, Vec<String>)> {
        let meta = source.run.map(|(meta, _)| meta);
        Some(
            match take::source(source, DataType::Registers, COST, budget)? {
                Ok((txns, remarks)) => (self.judge(txns, meta, source.threads, budget), remarks),
                Err(limit) => (unread_history(self.name(), limit), Vec::new()),
            },
        )
    }
}

impl WeakViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Initial { .. } => "initial-value-too-late",
            Self::Cycle(edges) if edges.iter().all(|edge| edge.reason != WeakReason::Commit) => {
                CAUSALITY_CYCLE
            }
            Self::Cycle(_) => "commit-order-cycle",
        }
    }
}

/// Whether this outcome alone proves that the transaction took effect.
fn took_effect_unseen(outcome: Outcome) -> bool {
    outcome == Outcome::Ok
}
