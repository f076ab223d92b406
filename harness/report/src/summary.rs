//! `summary.md`: a comment on a pull request, in fewer than [`LINE_LIMIT`] lines.
//!
//! All text from the run is escaped, so that it cannot mention a user, break a table or load an image.

use harness_core::verdict::Verdict;

use crate::{
    model::{
        Model,
        block::{self, CheckLine},
    },
    number,
    text::{self, markdown},
};

/// Lines, at most.
pub const LINE_LIMIT: usize = 39;
/// Checkers that are named, at most.
const CHECKS: usize = 8;
/// Signatures that are named, at most.
const SIGNATURES: usize = 5;
/// Faults that are named, at most.
const FAULTS: usize = 6;

/// The summary, as GitHub's Markdown.
#[must_use]
pub fn render(model: &Model) -> String {
    let mut lines = Vec::new();
    let mark = if model.simulated {
        "SIMULATION · "
    } else {
        ""
    };
    lines.push(format!(
        "### {mark}{} {}: {}",
        model.headline.glyph,
        model.headline.word,
        markdown(&model.headline.line())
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
    for sentence in &model.sentences {
        let around = sentence.around.as_deref().unwrap_or_default();
        let known = sentence
            .explanation
            .as_ref()
            .map_or_else(String::new, |known| {
                format!(
                    " **Known behaviour.** {}",
                    markdown(&text::clip(known, 300))
                )
            });
        let entry = format!("{} {around}", sentence.text);
        lines.push(format!(
            "- {} **{}** {}{known}",
            sentence.verdict.glyph(),
            markdown(&text::clip(&sentence.lead, 200)),
            markdown(&text::clip(&entry, 500)),
        ));
    }
    lines.push(String::new());
    lines.extend(signatures(model));
    lines.extend(checkers(model));
    let counts = model.tally.counts;
    let operations = match model.history_read {
        true => format!(
            "{} ok, {} fail, {} info",
            number::count(counts.ok),
            number::count(counts.fail),
            number::count(counts.info)
        ),
        false => "not read".to_owned(),
    };
    lines.push(format!(
        "Operations: {operations}. Faults: {}.",
        model.faults.line()
    ));
    lines.extend(faults(model));
    // The commands always fit; the list of faults gives way.
    let commands = commands(model);
    lines.truncate(LINE_LIMIT.saturating_sub(commands.len() + 1));
    lines.push(String::new());
    lines.extend(commands);
    lines.join("\n") + "\n"
}

fn signatures(model: &Model) -> Vec<String> {
    let shown = model.signatures.iter().take(SIGNATURES);
    let mut named: Vec<String> = shown
        .map(|one| format!("`{}` {}", one.id, markdown(&text::clip(&one.words, 160))))
        .collect();
    if let more @ 1.. = model.signatures.len() - named.len() {
        named.push(format!("and {more} more"));
    }
    match named.as_slice() {
        [] => Vec::new(),
        named => vec![format!("Signatures: {}", named.join(" · ")), String::new()],
    }
}

/// Lists invalid and unknown checkers by name, and counts the others.
fn checkers(model: &Model) -> Vec<String> {
    let named: Vec<(Verdict, CheckLine)> = [Verdict::Invalid, Verdict::Unknown]
        .into_iter()
        .flat_map(|verdict| {
            let entry = block::lines(&model.checks, verdict).into_iter();
            entry.map(move |entry| (verdict, entry))
        })
        .collect();
    let mut lines = Vec::new();
    if !named.is_empty() {
        lines.push("| checker | verdict | found |".to_owned());
        lines.push("| --- | --- | --- |".to_owned());
        for (verdict, entry) in named.iter().take(CHECKS) {
            lines.push(format!(
                "| {} | {} {} | {} |",
                markdown(&entry.name),
                verdict.glyph(),
                verdict.as_str(),
                markdown(&text::clip(&entry.found, 160))
            ));
        }
        lines.push(String::new());
    }
    let valid = block::counted(&model.checks, Verdict::Valid);
    let idle = model.with_verdict(Verdict::NotApplicable).count();
    let left_out = named.iter().skip(CHECKS).map(|(_, entry)| entry.count);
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
    // A fence longer than any run of backticks inside cannot be closed from inside.
    let longest = model
        .commands
        .iter()
        .flat_map(|command| command.line.split(|character| character != '`'))
        .map(str::len)
        .max()
        .unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    let mut lines = vec![format!("{fence}sh")];
    lines.extend(model.commands.iter().map(|command| command.line.clone()));
    lines.push(fence);
    lines
}
