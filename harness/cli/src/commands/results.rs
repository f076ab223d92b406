//! Prints a judged run, and writes the report of a history file.

use std::path::Path;

use harness_core::{
    history::History,
    meta::{Meta, Plan},
    verdict::VerdictFile,
};
use harness_engine::failure::Failure;
use harness_report::{
    HISTORY_FILE, Model, ReportInput, html, json::RunSummary, model::warning::Warning,
    terminal as lines,
};
use harness_run::judge::Judging;

use super::convert;
use crate::terminal;

/// Output width when stdout is not a terminal: unlimited.
const PIPE_WIDTH: usize = 0;

/// Writes the HTML report for the history file `name`.
pub fn write_page(
    page: &Path,
    name: &str,
    history: &History,
    verdict: &VerdictFile,
    judging: &Judging<'_>,
) -> Result<(), Failure> {
    let meta = Meta {
        id: name.to_owned(),
        system: HISTORY_FILE.to_owned(),
        workload: judging.checker.unwrap_or_default().to_owned(),
        ..Meta::with_options(judging.options.clone())
    };
    let model = Model::new(&ReportInput {
        meta: &meta,
        plan: &Plan::default(),
        faults: &[],
        history,
        views: &[],
        verdict,
        logs: &[],
        folder: name,
        files: &[],
    });
    let text = html::render(&model).map_err(Failure::harness_of)?;
    convert::write_file(page, text.as_bytes())
}

#[derive(serde::Serialize)]
struct RunOutput {
    #[serde(flatten)]
    summary: RunSummary,
    warnings: Vec<Warning>,
    model: Option<String>,
}

pub fn print_encoded(results: &impl serde::Serialize) {
    match serde_json::to_string(results) {
        Ok(text) => terminal::print(&text),
        Err(error) => terminal::eprint(&format!(
            "harness: cannot encode the results as JSON: {error}"
        )),
    }
}

/// Prints what a run found, for people or as JSON.
pub fn print_results(model: &Model, as_json: bool) {
    if as_json {
        let (summary, warnings) = (RunSummary::new(model), model.warnings());
        return print_encoded(&RunOutput {
            summary,
            warnings,
            model: model.consistency_model(),
        });
    }
    terminal::print_coloured(&lines::render(
        model,
        lines::Style {
            colour: terminal::colour_on_stdout(),
            width: terminal::stdout_columns().unwrap_or(PIPE_WIDTH),
        },
    ));
}
