//! `harness bench checkers`: the cost of checking large histories, one table row per benchmark.
//!
//! Each row runs in its own process, so that peak memory (`VmHWM`) covers that row only. Wall and CPU time
//! include reading and checking, but not process startup. An unexpected verdict is a harness failure.

mod linear;
mod stream;
mod txn;

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use harness_core::{
    exit::Exit,
    verdict::{Verdict, VerdictFile},
};
use harness_engine::{
    failure::{Failure, chain},
    results,
};
use harness_run::{judge::Judging, memory::peak_bytes};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::terminal;

const ROW_TIMEOUT: &str = "600s";
const ROW_MEMORY_MIB: u64 = 16 * 1024;

/// One benchmark.
#[derive(Clone, Copy)]
pub struct CheckerBenchmark {
    /// Its name on the command line.
    pub name: &'static str,
    /// Description for the table.
    pub work: &'static str,
    /// Time budget.
    pub time_ms: f64,
    /// Memory budget, if any.
    pub memory_mb: Option<f64>,
    /// Takes minutes to generate, so it runs only on request.
    pub large: bool,
    pub checker: &'static str,
    pub options: fn() -> Value,
    /// Expected number of operations in the shortest witness, if known.
    pub witness: Option<usize>,
    /// Expected verdict; `None` for a mix of valid and invalid histories.
    pub verdict: Option<Verdict>,
    /// Writes the histories into an empty folder.
    pub make: fn(&Path) -> Result<(), Failure>,
}

fn rows() -> Vec<CheckerBenchmark> {
    let mut rows = linear::rows();
    rows.extend(txn::rows());
    rows.extend(stream::rows());
    rows
}

/// Measurements of one row.
#[derive(Debug, Serialize, Deserialize)]
struct BenchMeasurement {
    files: usize,
    bytes: u64,
    time_ms: f64,
    processor_ms: f64,
    memory_mb: f64,
    verdict: Verdict,
}

/// CPU time used so far by all threads of this process.
fn cpu_time_ms() -> f64 {
    let taken = clock_gettime(ClockId::ProcessCPUTime);
    taken.tv_sec as f64 * 1e3 + taken.tv_nsec as f64 / 1e6
}

/// Runs the named rows. Without names it runs all, the large ones only if `large` is set.
pub fn checkers(
    names: &[String],
    large: bool,
    folder: Option<PathBuf>,
    as_json: bool,
) -> Result<Exit, Failure> {
    let rows = rows();
    if let Some(unknown) = names
        .iter()
        .find(|name| !rows.iter().any(|row| row.name == **name))
    {
        let known: Vec<&str> = rows.iter().map(|row| row.name).collect();
        return Err(Failure::usage(format!(
            "row: there is no {unknown:?}; there are {}",
            known.join(", ")
        )));
    }
    let temporary = tempfile::tempdir()
        .map_err(|error| Failure::because("cannot create a temporary folder", &error))?;
    let folder = folder.unwrap_or_else(|| temporary.path().to_owned());
    let chosen = rows.iter().filter(|row| {
        if names.is_empty() {
            large || !row.large
        } else {
            names.iter().any(|name| name == row.name)
        }
    });
    let mut json_rows = Vec::new();
    if !as_json {
        terminal::print_lines(
            "| work | budget | measured | CPU | files |\n| --- | --- | --- | --- | --- |",
        );
    }
    for row in chosen {
        let row_folder = folder.join(row.name);
        if !row_folder.exists() {
            std::fs::create_dir_all(&row_folder).map_err(|error| {
                Failure::because("cannot create a folder for the histories", &error)
            })?;
            (row.make)(&row_folder)?;
        }
        let figures = measure_in_child(row, &row_folder)?;
        if let Some(expected) = row.verdict
            && figures.verdict != expected
        {
            return Err(Failure::harness(format!(
                "{}: expected {}, got {}",
                row.name,
                expected.as_str(),
                figures.verdict.as_str()
            )));
        }
        if as_json {
            // `baseline` is a released key.
            json_rows.push(json!({ "row": row.name, "baseline": "", "time_limit_ms": row.time_ms, "memory_limit_mb": row.memory_mb, "measured": figures }));
        } else {
            terminal::print(&line(row, &figures));
        }
        if row_folder.starts_with(temporary.path()) {
            // Free the disk space before the next row.
            drop(std::fs::remove_dir_all(&row_folder));
        }
    }
    if as_json {
        crate::json::print(Value::from(json_rows));
    }
    Ok(Exit::Valid)
}

fn line(row: &CheckerBenchmark, figures: &BenchMeasurement) -> String {
    let limit = row
        .memory_mb
        .map_or_else(String::new, |memory| format!(", {memory:.0} MB"));
    let over = figures.time_ms > row.time_ms
        || row.memory_mb.is_some_and(|limit| figures.memory_mb > limit);
    format!(
        "| {} | {:.0} ms{limit} | {:.1} ms, {:.0} MB{} | {:.0} ms | {} of {:.1} MB |",
        row.work,
        row.time_ms,
        figures.time_ms,
        figures.memory_mb,
        if over { " (over)" } else { "" },
        figures.processor_ms,
        figures.files,
        figures.bytes as f64 / 1e6
    )
}

/// Measures a row in a child process.
fn measure_in_child(
    row: &CheckerBenchmark,
    row_folder: &Path,
) -> Result<BenchMeasurement, Failure> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::because("this program cannot be found", &error))?;
    let output = Command::new(program)
        .args(["bench", "checkers", "--row", row.name, "--measure"])
        .arg(row_folder)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| Failure::because("cannot start the benchmark process", &error))?;
    serde_json::from_slice(&output.stdout).map_err(|error| {
        Failure::harness(format!(
            "{}: its process ended with {}: {}",
            row.name,
            output.status,
            chain(&error)
        ))
    })
}

/// Measures a row in this process and prints the result as JSON.
pub fn measure(names: &[String], row_folder: &Path) -> Result<Exit, Failure> {
    let rows = rows();
    let row = rows
        .iter()
        .find(|row| names.iter().any(|name| name == row.name))
        .ok_or_else(|| Failure::usage("measure: name the row by --row"))?;
    let read_error =
        |error: &std::io::Error| Failure::because("the histories cannot be read", error);
    let mut files: Vec<(PathBuf, u64)> = std::fs::read_dir(row_folder)
        .map_err(|error| read_error(&error))?
        .map(|entry| entry.and_then(|entry| Ok((entry.path(), entry.metadata()?.len()))))
        .collect::<Result<_, _>>()
        .map_err(|error| read_error(&error))?;
    files.sort();
    let limits = results::limits(ROW_TIMEOUT, ROW_MEMORY_MIB)?;
    let options = (row.options)();
    let started = Instant::now();
    let processor_before_ms = cpu_time_ms();
    let judging = Judging {
        checker: Some(row.checker),
        options,
        ..Judging::new(limits)
    };
    let judged = files
        .iter()
        .map(|(path, _)| Ok(judging.file(path, None, false)?.verdict))
        .collect::<Result<Vec<VerdictFile>, Failure>>()?;
    let time_ms = started.elapsed().as_secs_f64() * 1e3;
    let processor_ms = cpu_time_ms() - processor_before_ms;
    let witnesses = judged.iter().flat_map(|file| &file.results);
    let shortest = witnesses
        .flat_map(|result| &result.witnesses)
        .map(|witness| witness.operations.len())
        .min();
    if row.witness.is_some() && shortest != row.witness {
        return Err(Failure::harness(format!(
            "{}: the shortest witness has {:?} operations by construction, found {shortest:?}",
            row.name, row.witness
        )));
    }
    let figures = BenchMeasurement {
        files: files.len(),
        bytes: files.iter().map(|(_, bytes)| bytes).sum(),
        time_ms,
        processor_ms,
        memory_mb: peak_bytes() as f64 / 1e6,
        verdict: Verdict::merge(judged.iter().map(|file| file.verdict)),
    };
    crate::json::print(json!(figures));
    Ok(Exit::Valid)
}
