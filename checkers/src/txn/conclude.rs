//! Turns an analysis into a `CheckResult`.

use std::collections::BTreeMap;

use harness_core::verdict::{CheckResult, Severity, Verdict};
use serde_json::{Value, json};

use super::{Analysis, Transactional, anomaly::Anomaly, explain, initial, model};
use crate::words;

/// Kinds of anomalies that a summary names.
const KINDS_SHOWN: usize = 4;

impl Transactional {
    pub(super) fn unknown(
        &self,
        summary: String,
        notes: Vec<(&'static str, String)>,
    ) -> CheckResult {
        let mut result = CheckResult::unknown(self.name, summary);
        result.notes = notes
            .into_iter()
            .map(|(kind, text)| words::note(kind, Severity::Error, text))
            .collect();
        result
    }

    pub(super) fn conclude(
        &self,
        mut analysis: Analysis,
        figures: &mut BTreeMap<String, Value>,
    ) -> CheckResult {
        let counts: Vec<(Anomaly, u64)> = analysis.findings.counts().collect();
        let anomalies: Vec<Anomaly> = counts.iter().map(|(anomaly, _)| *anomaly).collect();
        let (not, also_not) = model::ruled_out(&anomalies);
        let verdict = if analysis.violates(self.model) {
            Verdict::Invalid
        } else if analysis.proves(self.model) {
            Verdict::Valid
        } else {
            Verdict::Unknown
        };
        let mut result = CheckResult::new(
            self.name,
            verdict,
            self.summary(&counts, &not, verdict, figures),
        );
        self.remark(
            &mut result,
            &counts,
            &not,
            analysis.undecided.or(analysis.unread),
        );
        if let Some(assumed) = &analysis.assumed {
            initial::name_assumption(&mut result, assumed);
        }
        for (name, value) in [
            ("not", json!(not)),
            ("also_not", json!(also_not)),
            (
                "anomalies",
                counts
                    .iter()
                    .map(|(anomaly, count)| (anomaly.name(), json!(count)))
                    .collect::<serde_json::Map<_, _>>()
                    .into(),
            ),
            ("edge_count", json!(analysis.edges)),
            ("component_count", json!(analysis.cycles.components)),
            ("largest_component", json!(analysis.cycles.largest)),
        ] {
            figures.insert(name.to_owned(), value);
        }
        // Each witness of an invalid result gets a signature, so an anomaly that the model allows keeps only its warning.
        let is_shown = |anomaly| verdict != Verdict::Invalid || self.model.forbids(anomaly);
        result.witnesses = analysis.findings.witnesses(is_shown);
        if let Some(explanation) = &self.explanation_for_realtime {
            let names: Vec<String> = anomalies
                .iter()
                .filter(|anomaly| explain::is_stale_read(**anomaly))
                .map(|anomaly| anomaly.name())
                .collect();
            for witness in &mut result.witnesses {
                if names.contains(&witness.kind) {
                    witness.explanation = Some(explanation.clone());
                }
            }
        }
        result
    }

    fn summary(
        &self,
        counts: &[(Anomaly, u64)],
        not: &[&str],
        verdict: Verdict,
        figures: &BTreeMap<String, Value>,
    ) -> String {
        let transactions = words::plural(
            figures
                .get("transaction_count")
                .and_then(Value::as_u64)
                .unwrap_or(0) as usize,
            "transaction",
            "transactions",
        );
        let mut kinds: Vec<String> = counts
            .iter()
            .take(KINDS_SHOWN)
            .map(|(anomaly, count)| format!("{} {}", words::count(*count), anomaly.name()))
            .collect();
        if counts.len() > KINDS_SHOWN {
            kinds.push(format!("{} other kinds", counts.len() - KINDS_SHOWN));
        }
        let kinds = kinds.join(", ");
        match verdict {
            Verdict::Valid if counts.is_empty() => {
                format!("{transactions}: no violation of {}", self.model.name())
            }
            Verdict::Valid => format!(
                "{transactions}: no violation of {}, but {kinds}: not {}",
                self.model.name(),
                not.join(", not ")
            ),
            Verdict::Unknown if counts.is_empty() => format!(
                "{transactions}: the order of values is only partly known; {} is undecided",
                self.model.name()
            ),
            Verdict::Unknown => format!(
                "{transactions}: {kinds}: not {}; {} is undecided",
                not.join(", not "),
                self.model.name()
            ),
            _ => format!("{kinds} in {transactions}: not {}", not.join(", not ")),
        }
    }

    fn remark(
        &self,
        result: &mut CheckResult,
        counts: &[(Anomaly, u64)],
        not: &[&str],
        open: Option<String>,
    ) {
        for (anomaly, count) in counts {
            let severity = if self.model.forbids(*anomaly) {
                Severity::Error
            } else {
                Severity::Warning
            };
            result.note(
                &anomaly.name(),
                severity,
                format!(
                    "{} {}: {}",
                    words::count(*count),
                    anomaly.name(),
                    anomaly.title()
                ),
            );
        }
        if !not.is_empty() {
            result.note(
                "not",
                Severity::Info,
                format!(
                    "the anomalies rule out {} and all stronger models",
                    not.join(", ")
                ),
            );
        }
        if result.verdict == Verdict::Unknown {
            result.note(
                "left-open",
                Severity::Error,
                open.unwrap_or_else(|| format!(
                    "{} forbids anomalies that are not searched for, and the stronger models that imply it do not hold",
                    self.model.name()
                )),
            );
        }
    }
}
