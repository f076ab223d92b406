//! Scenario × suite, computed from the stored tries.
//!
//! A stored try belongs to a row if it did what the row's file does now, and is judged by the file's present
//! conditions. The matrix keeps no state of its own, so an interrupted one continues when it is started again.

use std::{collections::BTreeSet, path::Path};

use harness_core::{
    meta::{
        Meta,
        record::{RecordedConfig, SettingOrigin},
    },
    order::OrderBy,
    seed::Seed,
};
use harness_lab::image::Suite;
use harness_run::scenario::Scenario;
use serde_json::Value;

use crate::{
    failure::Failure,
    observer,
    options::scenario::NamedScenario,
    request::RunRequest,
    results,
    run::suite_has_system,
    tries::{self, EndedTry, ScenarioTries, TryCounts, TryOptions},
};

/// Options that a try may get from outside its scenario, and still count.
const NEUTRAL_OPTIONS: [&str; 9] = [
    "scenario",
    "variant",
    "suite",
    "with-file",
    crate::changed_lines::OPTION,
    "lab",
    "provider",
    "results",
    "seed",
];

pub struct ScenarioRow {
    pub named: NamedScenario,
    /// The suites that have its system.
    suites: Vec<Suite>,
    pub tries: Vec<EndedTry>,
}

/// The released name of [`ScenarioRow`].
pub use self::ScenarioRow as MatrixRow;

impl ScenarioRow {
    /// `None` if the column's suite lacks the system.
    pub fn cell(&self, column: &str) -> Option<Vec<&EndedTry>> {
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

/// A row for each scenario, with its stored tries.
pub fn rows(scenarios: Vec<NamedScenario>, results: &Path) -> Result<Vec<ScenarioRow>, Failure> {
    let mut rows = Vec::new();
    for named in scenarios {
        let mut suites = Vec::new();
        for suite in Suite::ALL {
            suites.extend(suite_has_system(&named.name(), suite)?.then_some(suite));
        }
        rows.push(ScenarioRow {
            named,
            suites,
            tries: Vec::new(),
        });
    }
    read_tries(&mut rows, results)?;
    Ok(rows)
}

/// Whether a run took an option that changes the try from a flag, a variable or `harness.yaml`.
fn is_overridden(meta: &Meta, scenario: &Scenario) -> bool {
    let own = scenario.options(&meta.suite);
    let mut settings = meta
        .settings
        .iter()
        .filter(|(name, _)| !NEUTRAL_OPTIONS.contains(&name.as_str()));
    settings.any(|(name, setting)| {
        let is_named_by_scenario = |path: &str| {
            let mut files = own.values().filter_map(Value::as_str);
            files.any(|file| path.ends_with(file))
        };
        match setting.origin() {
            SettingOrigin::Flag | SettingOrigin::Variable => true,
            SettingOrigin::Default => false,
            // The scenario's own options take precedence over any other file.
            _ if own.contains_key(name) => false,
            SettingOrigin::File(path) => !is_named_by_scenario(path),
            _ => true,
        }
    })
}

pub fn read_tries(rows: &mut [ScenarioRow], results: &Path) -> Result<(), Failure> {
    rows.iter_mut().for_each(|row| row.tries.clear());
    let entries = results::store(results).list().map_err(Failure::usage_of)?;
    for entry in entries.iter().rev().filter(|entry| !entry.running) {
        let Some(meta) = &entry.meta else { continue };
        let Some(column) = RecordedConfig::of(meta).scenario.map(|tried| tried.column) else {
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
                observer::note(&format!("warning: a try is left out: {error}"));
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
pub fn requested_cells(
    rows: &[ScenarioRow],
    options: &TryOptions,
) -> Result<Vec<(usize, ScenarioTries)>, Failure> {
    requested_cells_of(rows, options, None)
}

/// As [`requested_cells`], for a checkout.
pub fn requested_cells_of(
    rows: &[ScenarioRow],
    options: &TryOptions,
    source: Option<&str>,
) -> Result<Vec<(usize, ScenarioTries)>, Failure> {
    let mut cells = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        let mut suites = tries::suites(options)?;
        // An own build or a lab is made for one suite, and a simulation has none.
        if options.suites.is_empty()
            && options.with_file.is_empty()
            && source.is_none()
            && options.lab.is_none()
            && !row.suites.is_empty()
        {
            suites = Suite::ALL.map(Some).into();
        }
        suites.retain(|suite| suite.is_none_or(|suite| row.suites.contains(&suite)));
        for suite in suites {
            cells.push((
                index,
                ScenarioTries::new(
                    &row.named,
                    suite,
                    options,
                    RunRequest::default().with_given("source", source),
                )?,
            ));
        }
    }
    Ok(cells)
}

/// Every cell's first try comes before any cell's second. Within a round, tries of one column share their labs.
pub fn missing_tries<'a>(
    rows: &[ScenarioRow],
    cells: &'a [(usize, ScenarioTries)],
    wanted: usize,
) -> Vec<(&'a ScenarioTries, u64)> {
    let mut missing = Vec::new();
    for (row, scenario) in cells {
        let stored = rows[*row].cell(&scenario.column).unwrap_or_default();
        let rounds = TryCounts::decided(&stored)..wanted;
        missing.extend(
            rounds
                .zip(stored.len() as u64..)
                .map(|(round, number)| (round, scenario, number)),
        );
    }
    missing.order_by_key(|(round, scenario, _)| (*round, &scenario.column));
    missing
        .into_iter()
        .map(|(_, scenario, number)| (scenario, number))
        .collect()
}

/// The chosen suites, then own builds and labs.
pub fn columns(
    rows: &[ScenarioRow],
    cells: &[(usize, ScenarioTries)],
    chosen: &[Option<Suite>],
) -> Vec<String> {
    let stored = rows
        .iter()
        .flat_map(|row| &row.tries)
        .map(|one| &one.column);
    let others = BTreeSet::from_iter(stored.chain(cells.iter().map(|(_, cell)| &cell.column)));
    let mut columns: Vec<String> = Suite::ALL.map(|suite| suite.to_string()).into();
    for column in others {
        if !columns.contains(column) {
            columns.push(column.clone());
        }
    }
    columns.retain(|column| chosen == [None] || chosen.contains(&suite_of(column)));
    columns
}
