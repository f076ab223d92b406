//! The steps of a finding as GitHub's Markdown, for `summary.md` and for a bug report.

use crate::{
    model::finding::{Finding, sources::SourceTable},
    text::{markdown, one_line},
};

/// A list of the steps, which a table interrupts. `in_full` adds the system's commands and whole messages.
pub(crate) fn steps(finding: &Finding, in_full: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for step in &finding.steps {
        lines.push(match step.at.as_str() {
            "" => format!("- {}", markdown(&step.text)),
            at => format!("- {at}: {}", markdown(&step.text)),
        });
        let action = step.action.iter().filter(|_| in_full);
        for (place, command) in action.flat_map(|action| &action.by_hand) {
            lines.extend(command_item(place, command));
        }
        let whole = step.whole.as_ref().filter(|_| in_full);
        lines.extend(whole.map(|whole| format!("  - In full: {}", markdown(whole))));
        lines.extend(step.table.iter().flat_map(table));
    }
    if lines.last().is_some_and(String::is_empty) {
        lines.pop();
    }
    lines
}

/// A fence longer than any run of backticks inside cannot be closed from inside.
pub(crate) fn fence(inside: &str) -> String {
    let longest = inside.split(|letter| letter != '`').map(str::len).max();
    "`".repeat(longest.unwrap_or_default().max(2) + 1)
}

/// A command that can be copied from the rendered page as it is.
fn command_item(place: &str, command: &str) -> Vec<String> {
    let head = format!("  - On {}:", markdown(place));
    if !command.contains(['\n', '\t', '`']) {
        return vec![format!("{head} `{}`", one_line(command))];
    }
    let fence = fence(command);
    let block = format!("{fence}sh\n{command}\n{fence}");
    let indented = block.lines().map(|line| {
        let between_tabs = Vec::from_iter(line.split('\t').map(one_line));
        format!("    {}", between_tabs.join("\t"))
    });
    [head].into_iter().chain(indented).collect()
}

fn table(table: &SourceTable) -> Vec<String> {
    let line = |name: &str, cells: &[String]| {
        let cells: Vec<String> = cells.iter().map(|cell| markdown(cell)).collect();
        format!("| {} | {} |", markdown(name), cells.join(" | "))
    };
    let mut lines = vec![
        String::new(),
        line(&format!("{} on", table.member), &table.columns),
        "| --- ".repeat(table.columns.len() + 1) + "|",
    ];
    lines.extend(table.rows.iter().map(|(name, cells)| line(name, cells)));
    lines.push(String::new());
    lines
}
