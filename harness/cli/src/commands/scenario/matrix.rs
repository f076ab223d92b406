//! `harness scenario matrix`: makes the missing tries, and prints the table.

use harness_core::exit::Exit;
use harness_engine::{
    failure::ClassifiedFailure,
    matrix::{self, ScenarioRow},
    results::signatures::command_line,
    tries::{self, ScenarioTries, TryCounts},
};
use serde_json::{Value, json};

use super::{find_all, run_tries};
use crate::{args::scenario::MatrixArgs, terminal};

pub fn matrix(args: &MatrixArgs, as_json: bool) -> Result<Exit, ClassifiedFailure> {
    let options = args.tries.options();
    let mut rows = matrix::rows(find_all(&args.scenarios)?, &options.results)?;
    let mut cells = matrix::requested_cells_of(&rows, &options, args.tries.source.as_deref())?;
    if args.repeat.is_some() && !args.tries.dry_run {
        tries::build_all(cells.iter_mut().map(|(_, cell)| cell), None)?;
    }
    let missing = matrix::missing_tries(&rows, &cells, args.repeat.unwrap_or_default() as usize);
    if args.tries.dry_run {
        print_missing(&missing, as_json);
        return Ok(Exit::Valid);
    }
    let mut trouble = None;
    if !missing.is_empty() {
        let ended;
        (ended, trouble) = run_tries(&missing, &options, terminal::eprint)?;
        trouble = trouble.or(ended
            .iter()
            .any(|one| one.ended.folder.is_none())
            .then_some(Exit::Unknown));
        matrix::read_tries(&mut rows, &options.results)?;
    }
    let columns = matrix::columns(&rows, &cells, &tries::suites(&options)?);
    if as_json {
        crate::json::print(to_json(&rows, &columns))
    } else {
        print_table(&rows, &columns)
    }
    if args.repeat.is_none() && rows.iter().all(|row| row.tries.is_empty()) {
        terminal::eprint(&format!(
            "{} has no tries of these scenarios; add --repeat 1 to run each cell once",
            options.results.display()
        ));
    }
    Ok(trouble.unwrap_or(Exit::Valid))
}

fn print_missing(missing: &[(&ScenarioTries, u64)], as_json: bool) {
    let lines: Vec<String> = missing
        .iter()
        .map(|(scenario, round)| command_line(&scenario.request(*round).arguments()))
        .collect();
    if as_json {
        crate::json::print(json!({"missing": lines}));
    } else if lines.is_empty() {
        terminal::eprint("no try is missing; raise --repeat for more");
    } else {
        lines.iter().for_each(|line| terminal::print(line));
    }
}

fn to_json(rows: &[ScenarioRow], columns: &[String]) -> Value {
    let row = |row: &ScenarioRow| {
        let cell = |column: &String| {
            (
                column.clone(),
                json!(
                    row.cell(column)
                        .map(|ended| TryCounts::of(&ended).json(&ended))
                ),
            )
        };
        json!({"scenario": row.named.name(), "cells": columns.iter().map(cell).collect::<Value>()})
    };
    json!({"columns": columns, "rows": rows.iter().map(row).collect::<Value>()})
}

/// Aligned, and valid Markdown.
fn print_table(rows: &[ScenarioRow], columns: &[String]) {
    let mut table = vec![
        [&["scenario".to_owned()], columns].concat(),
        vec!["---".to_owned(); columns.len() + 1],
    ];
    for row in rows {
        let cell = |column: &String| {
            row.cell(column).map_or_else(
                || "n/a".to_owned(),
                |ended| TryCounts::of(&ended).to_string(),
            )
        };
        table.push(
            std::iter::once(row.named.name())
                .chain(columns.iter().map(cell))
                .collect(),
        );
    }
    let width = |index: usize| {
        table
            .iter()
            .map(|line| line[index].chars().count())
            .max()
            .unwrap_or_default()
    };
    for line in &table {
        let cells: Vec<String> = line
            .iter()
            .enumerate()
            .map(|(index, text)| format!("{text:0$}", width(index)))
            .collect();
        terminal::print(&format!("| {} |", cells.join(" | ")));
    }
}
