//! Counts outcomes by kind of operation.
//!
//! A run in which no transfer ever succeeded proves nothing about transfers, however valid the rest is. So a
//! kind without a single `ok` makes this checker `unknown`, and with it the run; figures hold counts, error
//! kinds and latency quantiles for the report. A kind is exempt if its description says that a system may
//! refuse it, as for `rebuild`: other checkers judge what follows. So are the kinds in [`RunSettings::may_fail`].

use std::collections::BTreeMap;

use harness_core::{
    facts::UnknownCause,
    history::{Operation, Outcome},
    meta::record::{RunSettings, keys},
    operation::{ClusterChange, Effect, OperationKinds},
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};
use serde_json::{Value, json};

use crate::{descriptor::CheckerInfo, verify::Verifier, words};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "stats",
    about: "every kind of operation succeeded at least once",
    aliases: Vec::new,
    options: Vec::new,
    models: Vec::new,
    make: |_, _| Ok(Box::new(StatsChecker)),
    verifier: Verifier::None,
    // It judges every family of client operations.
    planted: Vec::new,
};

/// The key under which a run's record stores [`RunSettings::may_fail`].
pub const MAY_FAIL: &str = keys::MAY_FAIL;

/// Error kinds that figures keep; the rest are summed up as `other`.
const ERROR_KINDS_LIMIT: usize = 40;

#[derive(Clone, Copy, Debug, Default)]
pub struct StatsChecker;

/// The released name of [`StatsChecker`].
pub use self::StatsChecker as Stats;

#[derive(Default)]
struct CountsByOutcome {
    ok: u64,
    fail: u64,
    info: u64,
}

impl CountsByOutcome {
    fn add(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
        }
    }

    fn json(&self) -> Value {
        json!({"ok": self.ok, "fail": self.fail, "info": self.info})
    }
}

/// The value at a quantile of sorted numbers, by nearest rank.
fn quantile(sorted: &[u64], q: f64) -> u64 {
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rank within the slice"
    )]
    let rank = (sorted.len() as f64 * q).ceil() as usize;
    sorted
        .get(rank.clamp(1, sorted.len().max(1)) - 1)
        .copied()
        .unwrap_or(0)
}

fn latencies<'a>(operations: impl Iterator<Item = &'a Operation>) -> Value {
    let mut sorted: Vec<u64> = operations
        .filter(|operation| operation.outcome == Outcome::Ok)
        .filter_map(|operation| operation.completed_ns?.checked_sub(operation.invoked_ns))
        .collect();
    sorted.sort_unstable();
    #[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
    let ms = |q: f64| quantile(&sorted, q) as f64 / 1e6;
    json!({
        "p50_ms": ms(0.5), "p90_ms": ms(0.9), "p99_ms": ms(0.99), "p999_ms": ms(0.999), "max_ms": ms(1.0),
        "count": sorted.len(),
    })
}

/// `; the last read ended with: …`, or nothing if none has a message.
fn last_error(operations: &[Operation], f: &str) -> String {
    let own = operations.iter().filter(|operation| *operation.f == *f);
    let mut errors = own.filter_map(|operation| operation.error.as_ref());
    errors
        .rfind(|error| !error.message.is_empty())
        .map_or_else(String::new, |error| {
            format!(
                "; the last {f} ended with: {}",
                words::excerpt(error.message.as_bytes())
            )
        })
}

impl Checker for StatsChecker {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let operations = &input.history.operations;
        let mut total = CountsByOutcome::default();
        let mut by_f: BTreeMap<&str, CountsByOutcome> = BTreeMap::new();
        let mut errors: BTreeMap<(&str, &str, &str), u64> = BTreeMap::new();
        for operation in operations {
            total.add(operation.outcome);
            by_f.entry(&operation.f).or_default().add(operation.outcome);
            if operation.outcome != Outcome::Ok {
                let kind = operation
                    .error
                    .as_ref()
                    .map_or("unspecified", |error| &error.kind);
                *errors
                    .entry((&operation.f, operation.outcome.as_str(), kind))
                    .or_default() += 1;
            }
        }
        let may_fail = RunSettings::of(input.meta).may_fail;
        let described = OperationKinds::of(input.meta);
        // Requests about holdings are of many kinds, each of them rare. The checker `holdings` asks for a success.
        let is_on_holdings = |f: &str| {
            described.effect(f) == Some(&Effect::Manage)
                || described.changes(f, ClusterChange::Holdings)
        };
        let is_exempt = |f: &str| {
            described.may_be_refused(f) || is_on_holdings(f) || may_fail.iter().any(|own| own == f)
        };
        let never: Vec<&str> = by_f
            .iter()
            .filter(|(f, counts)| counts.ok == 0 && !is_exempt(f))
            .map(|(f, _)| *f)
            .collect();
        let verdict = if never.is_empty() && !operations.is_empty() {
            Verdict::Valid
        } else {
            Verdict::Unknown
        };
        let summary = if operations.is_empty() {
            "no operation was done".to_owned()
        } else if never.is_empty() {
            format!(
                "{} ok, {} fail, {} info of {}",
                words::count(total.ok),
                words::count(total.fail),
                words::count(total.info),
                words::plural(by_f.len(), "kind", "kinds")
            )
        } else {
            format!(
                "no {} ever succeeded{}",
                never.join(", no "),
                last_error(operations, never[0])
            )
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = operations.len() as u64;
        if operations.is_empty() {
            words::nothing_judged(&mut result, input.history);
        }
        let is_garbled = |operation: &Operation| {
            never.contains(&&*operation.f)
                && operation.error.iter().any(|error| error.kind == "garbage")
        };
        let cause = if operations.iter().any(is_garbled) {
            UnknownCause::ClientReply
        } else {
            UnknownCause::NeverOk
        };
        for f in never {
            let counts = &by_f[f];
            result.note(
                "never-ok",
                Severity::Error,
                format!(
                    "no {f} succeeded: {} failed, {} indeterminate{}",
                    counts.fail,
                    counts.info,
                    last_error(operations, f)
                ),
            );
        }
        let mut table: Vec<_> = errors.into_iter().collect();
        table.order_by(|a, b| b.1.cmp(&a.1).then(a.0.cmp(&b.0)));
        let rest: u64 = table
            .iter()
            .skip(ERROR_KINDS_LIMIT)
            .map(|(_, number)| number)
            .sum();
        let mut rows: Vec<Value> = table
            .iter()
            .take(ERROR_KINDS_LIMIT)
            .map(|((f, outcome, kind), number)| json!({"f": f, "outcome": outcome, "kind": kind, "count": number}))
            .collect();
        if rest > 0 {
            rows.push(json!({"f": "any", "outcome": "any", "kind": "other", "count": rest}));
        }
        let kinds: Value = by_f
            .iter()
            .map(|(f, counts)| ((*f).to_owned(), counts.json()))
            .collect::<serde_json::Map<_, _>>()
            .into();
        let latency_by_f: Value = by_f
            .keys()
            .map(|f| {
                (
                    (*f).to_owned(),
                    latencies(operations.iter().filter(|operation| *operation.f == **f)),
                )
            })
            .collect::<serde_json::Map<_, _>>()
            .into();
        result.set_figure("total", total.json());
        result.set_figure("by_f", kinds);
        result.set_figure("errors", rows);
        result.set_figure("latency", latencies(operations.iter()));
        result.set_figure("latency_by_f", latency_by_f);
        result.set_cause(cause);
        words::finish(result)
    }
}

#[cfg(test)]
mod tests {
    use super::quantile;

    #[test]
    fn quantiles_by_nearest_rank() {
        let sorted = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
        for (q, expected) in [(0.5, 5), (0.9, 9), (0.99, 10), (1.0, 10), (0.0, 1)] {
            assert_eq!(quantile(&sorted, q), expected, "{q}");
        }
        assert_eq!(quantile(&[], 0.5), 0);
    }
}
