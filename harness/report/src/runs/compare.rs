//! What differs between two runs, A and B. A finding is new if only B has its signature.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use harness_core::{meta::Meta, order::InsertAll, verdict::Verdict};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{Model, RenderError, number, signature::Signature, text};

/// Wider values of A do not widen their column in the text.
const COLUMN_CHARS: usize = 32;
const VALUE_CHARS: usize = 400;

type NamedValues = BTreeMap<String, Value>;

/// The values of one run that are compared.
#[derive(Clone, Debug, Serialize)]
pub struct ComparedRun {
    pub run: String,
    pub folder: String,
    pub verdict: Verdict,
    pub simulated: bool,
    pub interrupted: bool,
    pub headline: String,
    #[serde(skip)]
    values: RunValues,
}

#[derive(Clone, Debug, Default)]
struct RunValues {
    signatures: Vec<Signature>,
    verdicts: NamedValues,
    counts: NamedValues,
    latency_ms: NamedValues,
    /// By option name; empty for runs that did not store them.
    settings: NamedValues,
    config: NamedValues,
    versions: NamedValues,
}

/// A value in both runs; null where a run lacks it.
#[derive(Clone, Debug, Serialize)]
pub struct ValuePair {
    pub name: String,
    pub a: Value,
    pub b: Value,
}

/// Counts and latencies are complete; the other lists hold only what differs.
#[derive(Clone, Debug, Serialize)]
pub struct RunComparison {
    pub a: ComparedRun,
    pub b: ComparedRun,
    pub new: Vec<Signature>,
    pub gone: Vec<Signature>,
    /// Only in A, but their checker gave no verdict in B, or B was interrupted.
    pub undecided: Vec<Signature>,
    pub common: Vec<Signature>,
    pub verdicts: Vec<ValuePair>,
    pub configuration: Vec<ValuePair>,
    pub versions: Vec<ValuePair>,
    pub counts: Vec<ValuePair>,
    pub latency_ms: Vec<ValuePair>,
}

impl ComparedRun {
    pub fn new(model: &Model, meta: &Meta) -> Self {
        let checks = model.checks.iter();
        let mut values = RunValues {
            signatures: model.signatures.clone(),
            verdicts: checks
                .map(|check| (check.name.clone(), json!(check.verdict)))
                .collect(),
            ..RunValues::default()
        };
        values.add_measurements(model);
        values.add_setup(meta);
        Self {
            run: model.headline.id.clone(),
            folder: model.headline.folder.clone(),
            verdict: model.verdict,
            simulated: model.simulated,
            interrupted: model.headline.interrupted,
            headline: model.headline_line(),
            values,
        }
    }
}

impl RunValues {
    fn add_measurements(&mut self, model: &Model) {
        let (tally, faults) = (&model.tally, &model.faults);
        let kinds = tally
            .kinds
            .iter()
            .map(|kind| (kind.name.as_str(), kind.counts, kind.latency));
        for (name, counts, latency) in kinds.chain([("(all)", tally.counts, tally.latency)]) {
            for (outcome, count) in [
                ("ok", counts.ok),
                ("fail", counts.fail),
                ("info", counts.info),
            ] {
                self.counts
                    .insert(format!("operations {name} {outcome}"), count.into());
            }
            for (quantile, ns) in latency
                .iter()
                .flat_map(|of| [("p50", of.p50_ns), ("p99", of.p99_ns)])
            {
                let ms = ns as f64 / number::NS_PER_MS as f64;
                self.latency_ms
                    .insert(format!("{name} {quantile}"), ms.into());
            }
        }
        for (state, count) in [
            ("total", faults.total),
            ("observed", faults.observed),
            ("healed", faults.healed),
        ] {
            self.counts.insert(format!("faults {state}"), count.into());
        }
    }

    fn add_setup(&mut self, meta: &Meta) {
        let lab = json!({"nodes": meta.nodes.len(), "suite": meta.suite, "provider": meta.provider, "faults": meta.nemesis});
        flatten("", &meta.config, &mut self.config);
        flatten("", &lab, &mut self.config);
        if !meta.settings.is_empty() {
            for (name, setting) in meta.settings.iter().filter(|(name, _)| *name != "results") {
                flatten(name, &setting.value, &mut self.settings);
            }
            flatten("", &lab, &mut self.settings);
            // An option may name a file; this holds what the file said.
            flatten(&meta.system, &meta.config[&meta.system], &mut self.settings);
        }
        let tools = json!({
            "harness": meta.harness_version,
            "harness commit": meta.git_commit,
            "image": meta.image_hash,
            "kernel": meta.nodes.first().map(|node| &node.kernel),
        });
        flatten("", &tools, &mut self.versions);
        flatten("", &json!(meta.system_versions), &mut self.versions);
    }
}

fn flatten(path: &str, value: &Value, into: &mut NamedValues) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                flatten(
                    format!("{path}.{name}").trim_start_matches('.'),
                    field,
                    into,
                );
            }
        }
        _ if value.is_null() || value == "" => {}
        _ => drop(into.insert(path.to_owned(), value.clone())),
    }
}

fn pairs<'a>(a: &'a NamedValues, b: &'a NamedValues) -> impl Iterator<Item = ValuePair> {
    let names: BTreeSet<_> = a.keys().chain(b.keys()).insert_all();
    names.into_iter().map(move |name| ValuePair {
        name: name.clone(),
        a: a.get(name).cloned().unwrap_or_default(),
        b: b.get(name).cloned().unwrap_or_default(),
    })
}

fn differences(a: &NamedValues, b: &NamedValues) -> Vec<ValuePair> {
    pairs(a, b).filter(|pair| pair.a != pair.b).collect()
}

/// One table, formatted for both text and page.
struct PairTable {
    title: &'static str,
    subject: &'static str,
    unit: PairUnit,
    rows: Vec<PairRow>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PairUnit {
    Verdict,
    Text,
    Count,
    Milliseconds,
}

struct PairRow {
    name: String,
    values: [String; 2],
    change: String,
}

impl PairUnit {
    fn is_verdict(self) -> bool {
        self == Self::Verdict
    }

    fn is_measured(self) -> bool {
        matches!(self, Self::Count | Self::Milliseconds)
    }

    fn row(self, pair: &ValuePair) -> PairRow {
        let format = |value: &Value| match (self, value.as_f64()) {
            _ if value.is_null() => "–".to_owned(),
            (Self::Count, Some(count)) => number::count(count as u64),
            (Self::Milliseconds, Some(ms)) => number::duration_ms(ms),
            _ => text::value(value, VALUE_CHARS),
        };
        let change = match (pair.a.as_f64(), pair.b.as_f64()) {
            _ if !self.is_measured() || pair.a == pair.b => String::new(),
            (Some(a), Some(b)) if a > 0.0 && b >= 10.0 * a => format!("×{:.0}", b / a),
            (Some(a), Some(b)) if a > 0.0 => format!("{:+.0}%", (b / a - 1.0) * 100.0),
            _ => String::new(),
        };
        PairRow {
            name: text::one_line(&pair.name),
            values: [&pair.a, &pair.b].map(format),
            change,
        }
    }
}

#[derive(Template)]
#[template(path = "compare.html")]
struct ComparisonPage<'a> {
    policy: String,
    css: &'static str,
    comparison: &'a RunComparison,
}

impl RunComparison {
    pub fn new(a: ComparedRun, b: ComparedRun) -> Self {
        let (before, after) = (&a.values, &b.values);
        let has = |run: &RunValues, wanted: &Signature| {
            run.signatures.iter().any(|one| one.id == wanted.id)
        };
        let (common, new) = after
            .signatures
            .iter()
            .cloned()
            .partition(|one| has(before, one));
        let only_before = before.signatures.iter().filter(|one| !has(after, one));
        let (gone, undecided) = only_before.cloned().partition(|one| {
            let verdict = after.verdicts.get(&one.checker);
            !b.interrupted && verdict.is_some_and(|verdict| verdict != Verdict::Unknown.as_str())
        });
        let counted = |pair: &ValuePair| pair.a.as_u64().max(pair.b.as_u64()) > Some(0);
        Self {
            new,
            gone,
            undecided,
            common,
            verdicts: differences(&before.verdicts, &after.verdicts),
            configuration: match before.settings.is_empty() || after.settings.is_empty() {
                true => differences(&before.config, &after.config),
                false => differences(&before.settings, &after.settings),
            },
            versions: differences(&before.versions, &after.versions),
            counts: pairs(&before.counts, &after.counts)
                .filter(counted)
                .collect(),
            latency_ms: pairs(&before.latency_ms, &after.latency_ms).collect(),
            a,
            b,
        }
    }

    fn sides(&self) -> [(&'static str, &ComparedRun); 2] {
        [("A", &self.a), ("B", &self.b)]
    }

    fn conclusion(&self) -> String {
        let [before, after] = [&self.a, &self.b].map(|run| {
            let mark = if run.interrupted {
                " (interrupted)"
            } else {
                ""
            };
            format!("{}{mark}", run.verdict.as_str())
        });
        let verdicts = match before == after {
            true => format!("both {after}"),
            false => format!("{before} → {after}"),
        };
        let undecided = match self.undecided.len() {
            0 => String::new(),
            count => format!(", {count} undecided in B"),
        };
        match (self.new.len(), self.gone.len(), self.common.len()) {
            (0, 0, 0) if undecided.is_empty() => verdicts,
            (0, 0, _) if undecided.is_empty() => format!("{verdicts}, with the same anomalies"),
            (new, gone, common) => format!(
                "{verdicts}: {}, {gone} gone, {common} in both{undecided}",
                number::counted(new as u64, "new anomaly")
            ),
        }
    }

    /// Each signature with its label and the class that colours it.
    fn findings(&self) -> Vec<(&'static str, &'static str, &Signature)> {
        [
            ("new", "invalid", &self.new),
            ("gone", "valid", &self.gone),
            ("undecided", "unknown", &self.undecided),
            ("in both", "not-applicable", &self.common),
        ]
        .into_iter()
        .flat_map(|(label, class, all)| all.iter().map(move |one| (label, class, one)))
        .collect()
    }

    fn tables(&self) -> [PairTable; 5] {
        [
            (
                "Verdicts that changed",
                "Checker",
                PairUnit::Verdict,
                &self.verdicts,
            ),
            (
                "Configuration that differs",
                "Option",
                PairUnit::Text,
                &self.configuration,
            ),
            (
                "Versions that differ",
                "Software",
                PairUnit::Text,
                &self.versions,
            ),
            ("Counts", "Counted", PairUnit::Count, &self.counts),
            (
                "Latency of ok operations",
                "Operation",
                PairUnit::Milliseconds,
                &self.latency_ms,
            ),
        ]
        .map(|(title, subject, unit, pairs)| PairTable {
            title,
            subject,
            unit,
            rows: pairs.iter().map(|pair| unit.row(pair)).collect(),
        })
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (letter, run) in self.sides() {
            let mark = if run.simulated { "SIMULATION  " } else { "" };
            lines.push(format!("{letter}  {}  {mark}{}", run.run, run.headline));
        }
        lines.extend([String::new(), self.conclusion()]);
        for (label, _, signature) in self.findings() {
            lines.push(format!(
                "  {label:<9}  {}  {}",
                signature.id, signature.words
            ));
        }
        for table in self.tables() {
            let none = if table.rows.is_empty() { ": none" } else { "" };
            lines.extend([String::new(), format!("{}{none}", table.title)]);
            let width = |cell: fn(&PairRow) -> &String| {
                let widths = table.rows.iter().map(|row| cell(row).chars().count());
                widths
                    .filter(|width| *width <= COLUMN_CHARS)
                    .max()
                    .unwrap_or(0)
            };
            let (names, left, right) = (
                width(|row| &row.name),
                width(|row| &row.values[0]),
                width(|row| &row.values[1]),
            );
            for PairRow {
                name,
                values: [a, b],
                change,
            } in &table.rows
            {
                let line = format!("  {name:<names$}  {a:<left$} → {b:<right$}  {change}");
                lines.push(line.trim_end().to_owned());
            }
        }
        lines
    }

    /// One file, without scripts.
    pub fn page(&self) -> Result<String, RenderError> {
        let page = ComparisonPage {
            policy: super::policy(None),
            css: super::CSS,
            comparison: self,
        };
        Ok(page.render()?)
    }
}
