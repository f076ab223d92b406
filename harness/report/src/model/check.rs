//! The result of each checker, formatted for display and sorted worst first.

use harness_core::{
    facts::WitnessFacts,
    membership::invariants::Invariant,
    order::OrderBy,
    verdict::{CheckResult, Note, Severity, Verdict, WITNESS_LIMIT, Witness},
};
use serde_json::Value;

use super::{ReportInput, fault::FaultTable, warning::is_warning, witness};
use crate::{
    number,
    text::{self, Anchors},
};

/// Maximum number of figures shown per checker.
const FIGURE_LIMIT: usize = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteView {
    pub kind: String,
    pub severity: Severity,
    pub text: String,
}

impl NoteView {
    pub fn word(&self) -> &'static str {
        match self.severity {
            Severity::Info => "note",
            Severity::Warning => "warning",
            Severity::Error => "error",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct CheckView {
    pub anchor: String,
    pub name: String,
    /// Set if the checker is a membership invariant.
    pub invariant: Option<Invariant>,
    pub verdict: Verdict,
    /// One line.
    pub summary: String,
    /// Number of operations (or lines, or samples) that it examined.
    pub looked_at: String,
    /// How long it took.
    pub duration: String,
    /// The same in milliseconds; 0 if that is not known.
    pub duration_ms: f64,
    /// The memory that its own structures took.
    pub memory: String,
    /// Worst first.
    pub notes: Vec<NoteView>,
    pub witnesses: Vec<witness::WitnessView>,
    /// Figures by name.
    pub figures: Vec<(String, String)>,
}

impl CheckView {
    pub(super) fn result<'a>(&self, input: &ReportInput<'a>) -> Option<&'a CheckResult> {
        let mut results = input.verdict.results.iter();
        results.find(|result| result.checker == self.name && result.verdict == self.verdict)
    }

    /// Whether it has a details section besides its table row.
    pub fn has_body(&self) -> bool {
        self.invariant.is_none()
            || !(self.notes.is_empty() && self.witnesses.is_empty() && self.figures.is_empty())
    }

    pub fn has_warnings(&self) -> bool {
        self.notes.iter().any(|note| is_warning(self.verdict, note))
    }

    /// Why the verdict is not valid: the first explanatory error note, or else the summary.
    pub fn reason(&self) -> &str {
        self.notes
            .iter()
            .find(|note| note.severity == Severity::Error && note.kind != NOTHING_JUDGED)
            .map_or(&self.summary, |note| &note.text)
    }
}

/// This kind of note only counts operations; the summary has the reason why nothing was judged.
const NOTHING_JUDGED: &str = "nothing-judged";

pub(crate) const RAFT_LOGS: &str = "raft_logs";

/// The figures of the checker `api`: the answers of each witness, and what became of each route.
pub(crate) const API_FAILURES: &str = "api_failures";
pub(crate) const API_ROUTES: &str = "api_routes";

/// Whether the page draws this figure. It then stays JSON, and is not listed.
pub(crate) fn is_drawn(figure: &str) -> bool {
    [
        RAFT_LOGS,
        API_FAILURES,
        API_ROUTES,
        harness_core::holdings::LIVES,
    ]
    .contains(&figure)
}

/// Sort key: worst first.
pub(super) fn rank(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Invalid => 0,
        Verdict::Unknown => 1,
        Verdict::Valid => 2,
        Verdict::NotApplicable => 3,
    }
}

pub(super) fn checks(
    input: &ReportInput<'_>,
    faults: &FaultTable,
    anchors: &mut Anchors,
) -> Vec<CheckView> {
    let mut results: Vec<&CheckResult> = input.verdict.results.iter().collect();
    results.order_by_key(|result| rank(result.verdict));
    let mut number = 0;
    results
        .into_iter()
        .map(|result| {
            let name = text::clip(&result.checker, 60);
            CheckView {
                anchor: anchors.claim(&format!("checker-{}", text::slug(&name))),
                invariant: Invariant::named(&name),
                name,
                verdict: result.verdict,
                summary: text::clip(&result.summary, 300),
                looked_at: number::count(result.looked_at),
                duration: number::duration_ms(result.duration_ms),
                duration_ms: if result.duration_ms.is_finite() {
                    result.duration_ms.max(0.0)
                } else {
                    0.0
                },
                memory: result
                    .memory_bytes
                    .map_or_else(|| "–".to_owned(), number::bytes),
                notes: notes(result),
                witnesses: shown_witnesses(result, input)
                    .iter()
                    .map(|proof| {
                        number += 1;
                        witness::view(input, faults, proof, number, anchors)
                    })
                    .collect(),
                figures: figures(result),
            }
        })
        .collect()
}

/// Beyond the usual number, the last witnesses are left out if they only repeat the failure of an earlier one.
fn shown_witnesses<'a>(
    result: &'a CheckResult,
    input: &ReportInput<'_>,
) -> Vec<(&'a Witness, WitnessFacts)> {
    let mut all = result.witnesses_with_facts(input.meta);
    while all.len() > WITNESS_LIMIT
        && let Some(((last, last_facts), earlier)) = all.split_last()
        && earlier
            .iter()
            .any(|(witness, facts)| witness.kind == last.kind && facts == last_facts)
    {
        all.pop();
    }
    all
}

pub(super) fn notes(result: &CheckResult) -> Vec<NoteView> {
    // Skip notes that only repeat a witness.
    let is_new = |note: &&Note| {
        let mut witnesses = result.witnesses.iter();
        !witnesses.any(|witness| note.text == format!("{} {}", witness.title, witness.story))
    };
    let mut notes: Vec<_> = result
        .notes
        .iter()
        .filter(is_new)
        .map(|note| NoteView {
            kind: text::clip(&note.kind, 40),
            severity: note.severity,
            text: text::clip(&note.text, 500),
        })
        .collect();
    notes.order_by_key(|note| std::cmp::Reverse(note.severity));
    notes
}

fn figures(result: &CheckResult) -> Vec<(String, String)> {
    result
        .measured_figures()
        .filter(|(_, value)| !value.is_null())
        // The tables of operations show these.
        .filter(|_| result.checker != "stats")
        .take(FIGURE_LIMIT)
        .map(|(name, value)| {
            if is_drawn(name) {
                return (name.clone(), value.to_string());
            }
            let (words, shown) = figure(name, value);
            (
                text::clip(&words, 60),
                text::clip(&shown, text::VALUE_CHARS),
            )
        })
        .collect()
}

/// Moves the unit from a figure's name to its value: `recovery_max_ms` becomes `recovery max`.
fn figure(name: &str, value: &Value) -> (String, String) {
    let words = |name: &str| name.replace('_', " ");
    match (name.rsplit_once('_'), value.as_u64(), value.as_f64()) {
        (Some((rest, "ms")), _, Some(ms)) => (words(rest), number::duration_ms(ms)),
        (Some((rest, "ns")), Some(ns), _) => (words(rest), number::duration(ns)),
        (Some((rest, "s")), _, Some(seconds)) => (words(rest), number::duration_ms(seconds * 1e3)),
        (Some((rest, "bytes")), Some(bytes), _) => (words(rest), number::bytes(bytes)),
        (Some((rest, "count")), Some(count), _) => (words(rest), number::count(count)),
        (_, Some(count), _) => (words(name), number::count(count)),
        (_, None, Some(fraction)) => (words(name), number::three_digits(fraction)),
        (_, None, None) => (words(name), format_value(value)),
    }
}

/// Formats a value; an object of counts becomes `G1a 2, G-single 1`.
fn format_value(value: &Value) -> String {
    let one = |value: &Value| match (value.as_u64(), value.as_f64()) {
        (Some(whole), _) => number::count(whole),
        (None, Some(fraction)) => number::three_digits(fraction),
        (None, None) if value.is_object() => format!("({})", format_value(value)),
        (None, None) => text::value(value, text::VALUE_CHARS),
    };
    let part = |(name, value): (&String, &Value)| format!("{name} {}", one(value));
    match value {
        Value::Object(parts) if !parts.is_empty() => {
            let parts: Vec<String> = parts.iter().map(part).collect();
            parts.join(", ")
        }
        Value::Object(_) => "none".to_owned(),
        Value::Array(parts) if parts.is_empty() => "none".to_owned(),
        other => text::value(other, text::VALUE_CHARS),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn figures_take_their_unit_along() {
        for (name, value, words, shown) in [
            ("recovery_max_ms", json!(1520.0), "recovery max", "1.52 s"),
            ("stable_count", json!(8412), "stable", "8,412"),
            ("memory_bytes", json!(4_200_000), "memory", "4.20 MB"),
            ("settle_s", json!(2.5), "settle", "2.50 s"),
            ("keys", json!(12), "keys", "12"),
            ("share", json!(0.5), "share", "0.50"),
            ("leader", json!("n1"), "leader", "n1"),
            ("by_node", json!({"n1": 2}), "by node", "n1 2"),
            (
                "anomalies",
                json!({"G-single": 1200, "G1a": 1}),
                "anomalies",
                "G-single 1,200, G1a 1",
            ),
            ("anomalies", json!({}), "anomalies", "none"),
            ("also_not", json!([]), "also not", "none"),
        ] {
            assert_eq!(
                figure(name, &value),
                (words.to_owned(), shown.to_owned()),
                "{name}"
            );
        }
    }
}
