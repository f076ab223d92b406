//! `summary.md`: a comment on a pull request, in fewer than [`LINE_LIMIT`] lines.
//!
//! All text from the run is escaped, so that it cannot mention a user, break a table or load an image.

use harness_core::verdict::Verdict;

use crate::{
    model::{
        Model, block,
        finding::FULL_LIMIT,
        sentence::Sentence,
        warning::{self, Warning},
    },
    number,
    text::{self, markdown},
};

/// Lines, at most.
pub const LINE_LIMIT: usize = 39;
/// Checkers that are named, at most.
const CHECKS: usize = 8;
/// Faults that are named, at most.
const FAULTS: usize = 6;
/// Lines of warnings, at most.
const WARNINGS: usize = 6;

/// The summary, as GitHub's Markdown.
pub fn render(model: &Model) -> String {
    let mut lines = Vec::new();
    let mark = if model.simulated {
        "SIMULATION · "
    } else {
        ""
    };
    let warnings = model.warnings();
    let warned =
        warning::counted(&warnings).map_or_else(String::new, |count| format!(", with {count}"));
    lines.push(format!(
        "### {mark}{} {}{warned}: {}",
        model.headline.glyph,
        model.headline.word,
        markdown(&model.headline_line())
    ));
    lines.push(String::new());
    for alarm in model.alarms.iter().take(3) {
        lines.push(format!(
            "> **{}** {}",
            alarm.word,
            markdown(&text::clip(&alarm.text, 300))
        ));
        lines.push(String::new());
    }
    if let Some(scenario) = &model.scenario {
        lines.push(format!("- **Scenario.** {}", markdown(&scenario.line())));
    }
    lines.extend(findings(model));
    // Warnings, forced removals and commands always fit; the list of faults gives way first.
    let (mut kept, commands) = (warning_lines(&warnings), commands(model));
    kept.extend(model.forced().map(sentence_line));
    let room = LINE_LIMIT.saturating_sub(commands.len() + 1);
    lines.truncate(room.saturating_sub(kept.len()));
    lines.extend(kept);
    let others = model.other_sentences();
    lines.extend(
        others
            .filter(|it| Some(*it) != model.forced())
            .map(sentence_line),
    );
    lines.push(String::new());
    lines.extend(checkers(model));
    let (operations, observed) = (model.outcomes(", "), model.faults.line());
    lines.push(format!("Operations: {operations}. Faults: {observed}."));
    lines.extend(faults(model));
    lines.truncate(room);
    lines.push(String::new());
    lines.extend(commands);
    lines.join("\n") + "\n"
}

fn sentence_line(sentence: &Sentence) -> String {
    let around = sentence.around.as_deref().unwrap_or_default();
    let entry = format!("{} {around}", sentence.text);
    format!(
        "- {} **{}** {}",
        sentence.verdict.glyph(),
        markdown(&text::clip(&sentence.lead, 200)),
        markdown(&text::clip(&entry, 500)),
    )
}

/// If there are many, several share a line.
fn warning_lines(warnings: &[Warning]) -> Vec<String> {
    let entry = |one: &Warning| {
        format!(
            "! **Warning {}:** {}",
            markdown(&one.kind),
            markdown(&one.text)
        )
    };
    let lines = warnings.chunks(warnings.len().div_ceil(WARNINGS).max(1));
    lines
        .map(|line| format!("- {}", Vec::from_iter(line.iter().map(entry)).join(" ")))
        .collect()
}

/// Only the first finding has its steps.
fn findings(model: &Model) -> Vec<String> {
    let mut lines = Vec::new();
    for finding in model.findings.iter().take(FULL_LIMIT) {
        let mut parts = vec![format!("✗ **{}**", markdown(&finding.title))];
        parts.extend(finding.more.as_deref().map(markdown));
        let checkers = Vec::from_iter(finding.violated.iter().map(|it| &*it.checker));
        parts.push(format!("Violated: {}.", markdown(&checkers.join(", "))));
        for one in &finding.signatures {
            let novelty = one.novelty.iter().map(|it| format!(" ({})", it.words()));
            let words = text::clip(&one.signature.words, 160) + &novelty.collect::<String>();
            parts.push(format!("`{}` {}.", one.signature.id, markdown(&words)));
        }
        let known = finding
            .explanation
            .as_ref()
            .map(|it| markdown(&text::clip(it, 300)));
        parts.extend(known.map(|known| format!("**Known behaviour.** {known}")));
        let is_first = lines.is_empty();
        lines.extend([parts.join(" "), String::new()]);
        if is_first {
            lines.extend(crate::markdown::steps(finding, false));
            lines.push(String::new());
        }
    }
    if let more @ 1.. = model.findings.len().saturating_sub(FULL_LIMIT) {
        lines.extend([
            format!("{more} more anomalies are in the report."),
            String::new(),
        ]);
    }
    lines
}

/// Lists unknown checkers by name, and counts the valid ones.
fn checkers(model: &Model) -> Vec<String> {
    let (verdict, named) = (
        Verdict::Unknown,
        block::lines(&model.checks, Verdict::Unknown),
    );
    let mut lines = Vec::new();
    if !named.is_empty() {
        lines.push("| checker | verdict | found |".to_owned());
        lines.push("| --- | --- | --- |".to_owned());
        for entry in named.iter().take(CHECKS) {
            lines.push(format!(
                "| {} | {} {} | {} |",
                markdown(&entry.name),
                verdict.glyph(),
                verdict.as_str(),
                markdown(&text::clip(&entry.found, 300))
            ));
        }
        lines.push(String::new());
    }
    let valid = block::counted(&model.checks, Verdict::Valid);
    let idle = model.with_verdict(Verdict::NotApplicable).count();
    let left_out = named.iter().skip(CHECKS).map(|entry| entry.count);
    let more = match left_out.sum::<usize>() {
        0 => String::new(),
        more => format!("; {more} more are not valid"),
    };
    lines.push(format!(
        "{} valid, {idle} not applicable{more}.",
        valid.as_deref().unwrap_or("0 checkers")
    ));
    lines
}

fn faults(model: &Model) -> Vec<String> {
    let rows = &model.faults.rows;
    let mut lines: Vec<String> = rows
        .iter()
        .take(FAULTS)
        .map(|row| {
            let at = row.observed_ns.or(row.asked_ns).or(row.planned_ns);
            let when = at.map_or_else(String::new, |ns| format!(" at {}", number::instant(ns)));
            format!(
                "- {} {}{when}: {}",
                row.state.glyph(),
                markdown(&text::clip(&row.label, 100)),
                row.state.words()
            )
        })
        .collect();
    if model.faults.total > lines.len() as u64 {
        lines.push(format!(
            "- and {} more",
            model.faults.total - lines.len() as u64
        ));
    }
    lines
}

fn commands(model: &Model) -> Vec<String> {
    let lines = Vec::from_iter(model.commands.iter().map(|command| command.line.clone()));
    let fence = crate::markdown::fence(&lines.join("\n"));
    [vec![format!("{fence}sh")], lines, vec![fence]].concat()
}
