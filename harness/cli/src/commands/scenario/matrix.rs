//! `harness scenario matrix`: scenario × suite, computed from the stored tries.
//!
//! A stored try belongs to a row if it did what the row's file does now, and is judged by the file's present
//! conditions. The matrix keeps no state of its own, so an interrupted one continues when it is started again.

use std::path::Path;

use harness_core::{exit::Exit, meta::Meta, seed::Seed};
use harness_lab::image::Suite;
use harness_run::scenario::Scenario;
use serde_json::{Value, json};

use super::{
    find_all,
    tries::{self, EndedTry, TryCommand, TryCounts},
};
use crate::{
    args::scenario::MatrixArgs,
    commands::{results, run::suite_has_system},
    failure::{Failure, chain},
    options::scenario::NamedScenario,
    signatures::command_line,
    terminal,
};

/// Options that a try may get from outside its scenario, and still count.
const NEUTRAL_OPTIONS: [&str; 7] = [
    "scenario",
    "variant",
    "suite",
    "with-file",
    "lab",
    "results",
    "seed",
];

struct MatrixRow {
    named: NamedScenario,
    /// The suites that have its system.
    suites: Vec<Suite>,
    tries: Vec<EndedTry>,
}

impl MatrixRow {
    /// `None` if the column's suite lacks the system.
    fn cell(&self, column: &str) -> Option<Vec<&EndedTry>> {
        let applies = suite_of(column).is_none_or(|suite| self.suites.contains(&suite));
        applies.then(|| {
            self.tries
                .iter()
                .filter(|one| one.column == column)
                .collect()
        })
    }
}

fn suite_of(column: &str) -> Option<Suite> {
    column.split('+').next()?.parse().ok()
}

pub fn matrix(args: &MatrixArgs, as_json: bool) -> Result<Exit, Failure> {
    let mut rows = Vec::new();
    for named in find_all(&args.scenarios)? {
        let mut suites = Vec::new();
        for suite in Suite::ALL {
            suites.extend(suite_has_system(&named.name(), suite)?.then_some(suite));
        }
        rows.push(MatrixRow {
            named,
            suites,
            tries: Vec::new(),
        });
    }
    read_tries(&mut rows, &args.tries.results)?;
    let cells = requested_cells(&rows, args)?;
    let missing = missing_tries(&rows, &cells, args.repeat.unwrap_or_default() as usize);
    if args.tries.dry_run {
        print_missing(&missing, as_json);
        return Ok(Exit::Valid);
    }
    let mut trouble = None;
    if !missing.is_empty() {
        let ended;
        (ended, trouble) = tries::run_all(&missing, &args.tries, terminal::eprint)?;
        trouble = trouble.or(ended
            .iter()
            .any(|one| one.folder.is_none())
            .then_some(Exit::Unknown));
        read_tries(&mut rows, &args.tries.results)?;
    }
    let columns = columns(&rows, &cells, &tries::suites(&args.tries)?);
    match as_json {
        true => crate::json::print(to_json(&rows, &columns)),
        false => print_table(&rows, &columns),
    }
    if args.repeat.is_none() && rows.iter().all(|row| row.tries.is_empty()) {
        terminal::eprint(&format!(
            "{} has no tries of these scenarios; add --repeat 1 to run each cell once",
            args.tries.results.display()
        ));
    }
    Ok(trouble.unwrap_or(Exit::Valid))
}

/// Whether a run took an option that changes the try from a flag, a variable or `harness.yaml`.
fn is_overridden(meta: &Meta, scenario: &Scenario) -> bool {
    let own = scenario.options(&meta.suite);
    let mut settings = meta
        .settings
        .iter()
        .filter(|(name, _)| !NEUTRAL_OPTIONS.contains(&name.as_str()));
    settings.any(|(name, setting)| match own.contains_key(name) {
        true => setting.from.starts_with("--") || setting.from.starts_with("HARNESS_"),
        // A system's own file of options implies further ones.
        false => {
            setting.from != "default"
                && !own
                    .values()
                    .filter_map(Value::as_str)
                    .any(|file| setting.from.starts_with(&format!("{file}:")))
        }
    })
}

fn read_tries(rows: &mut [MatrixRow], results: &Path) -> Result<(), Failure> {
    rows.iter_mut().for_each(|row| row.tries.clear());
    let entries = results::store(results)
        .list()
        .map_err(|error| Failure::usage(chain(&error)))?;
    for entry in entries.iter().rev().filter(|entry| !entry.running) {
        let Some(meta) = &entry.meta else { continue };
        let Some(column) = meta.config["scenario"]["column"].as_str() else {
            continue;
        };
        // The run was interrupted or killed, and did not fail by itself.
        if meta.interrupted || (entry.verdict.is_none() && meta.harness_failures.is_empty()) {
            continue;
        }
        let done = match Scenario::of_run(&entry.folder, meta) {
            Ok(Some(stored)) if !is_overridden(meta, &stored) => stored.procedure(&meta.suite),
            Ok(_) => continue,
            Err(error) => {
                terminal::eprint(&format!("warning: a try is left out: {error}"));
                continue;
            }
        };
        for row in rows
            .iter_mut()
            .filter(|row| row.named.scenario.procedure(&meta.suite) == done)
        {
            row.tries.push(EndedTry {
                column: column.to_owned(),
                seed: Seed(meta.seed).to_string(),
                folder: Some(results::display_path(entry.folder.folder())),
                end: tries::judge(entry.folder.folder(), Some(&row.named.scenario)),
            });
        }
    }
    Ok(())
}

/// The cells that `--repeat` fills, each with the index of its row.
fn requested_cells(
    rows: &[MatrixRow],
    args: &MatrixArgs,
) -> Result<Vec<(usize, TryCommand)>, Failure> {
    let args = &args.tries;
    let mut cells = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        let mut suites = tries::suites(args)?;
        // An own build or a lab is made for one suite, and a simulation has none.
        if args.suite.is_empty()
            && args.with_file.is_empty()
            && args.lab.is_none()
            && !row.suites.is_empty()
        {
            suites = Suite::ALL.map(Some).into();
        }
        suites.retain(|suite| suite.is_none_or(|suite| row.suites.contains(&suite)));
        for suite in suites {
            cells.push((index, TryCommand::new(&row.named, suite, args, None, &[])?));
        }
    }
    Ok(cells)
}

/// Every cell's first try comes before any cell's second. Within a round, tries of one column share their labs.
fn missing_tries<'a>(
    rows: &[MatrixRow],
    cells: &'a [(usize, TryCommand)],
    wanted: usize,
) -> Vec<(&'a TryCommand, u64)> {
    let mut missing = Vec::new();
    for (row, command) in cells {
        let stored = rows[*row].cell(&command.planned.column).unwrap_or_default();
        let rounds = TryCounts::of(&stored).rate.tries..wanted;
        missing.extend(
            rounds
                .zip(stored.len() as u64..)
                .map(|(round, number)| (round, command, number)),
        );
    }
    missing.sort_by_key(|(round, command, _)| (*round, &command.planned.column));
    missing
        .into_iter()
        .map(|(_, command, number)| (command, number))
        .collect()
}

fn print_missing(missing: &[(&TryCommand, u64)], as_json: bool) {
    let lines: Vec<String> = missing
        .iter()
        .map(|(command, round)| command_line(&command.arguments(*round)))
        .collect();
    if as_json {
        crate::json::print(json!({"missing": lines}));
    } else if lines.is_empty() {
        terminal::eprint("no try is missing; raise --repeat for more");
    } else {
        lines.iter().for_each(|line| terminal::print(line));
    }
}

/// The chosen suites, then own builds and labs.
fn columns(
    rows: &[MatrixRow],
    cells: &[(usize, TryCommand)],
    chosen: &[Option<Suite>],
) -> Vec<String> {
    let stored = rows
        .iter()
        .flat_map(|row| &row.tries)
        .map(|one| &one.column);
    let mut others: Vec<&String> = stored
        .chain(cells.iter().map(|(_, command)| &command.planned.column))
        .collect();
    others.sort();
    let mut columns: Vec<String> = Suite::ALL.map(|suite| suite.to_string()).into();
    for column in others {
        if !columns.contains(column) {
            columns.push(column.clone());
        }
    }
    columns.retain(|column| chosen == [None] || chosen.contains(&suite_of(column)));
    columns
}

fn to_json(rows: &[MatrixRow], columns: &[String]) -> Value {
    let row = |row: &MatrixRow| {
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
fn print_table(rows: &[MatrixRow], columns: &[String]) {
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
