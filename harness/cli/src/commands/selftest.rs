//! `harness selftest`: prints the matrix of checkers and planted bugs. A wrong verdict exits with 255.

use harness_checkers::selftest::{self, SelftestCell, SelftestLine};
use harness_core::exit::Exit;
use harness_engine::failure::Failure;
use serde_json::json;

use crate::{args::SelftestArgs, terminal};

/// Width of the columns of families and bugs, in characters.
const FAMILY_WIDTH: usize = 15;
const BUG_WIDTH: usize = 18;
/// With more checkers than this, those that correctly found nothing are only counted.
const CELLS_MAX: usize = 8;

/// Runs the self-test and prints each row as it completes.
pub fn selftest(args: &SelftestArgs) -> Result<Exit, Failure> {
    if !args.json {
        terminal::print(&format!(
            "Simulated systems, {} histories without a bug and {} with each bug. Counts are correct/total.",
            args.clean, args.bugs
        ));
    }
    let lines = selftest::run(args.clean, args.bugs, |line| {
        if !args.json {
            terminal::print(&format_row(line));
        }
    });
    let untried = selftest::untried();
    if !args.json && !untried.is_empty() {
        terminal::print(&format!("Not tried here: {}.", untried.join(", ")));
    }
    let wrong: Vec<&SelftestLine> = lines.iter().filter(|line| !line.is_right()).collect();
    if args.json {
        crate::json::print(
            json!({ "right": wrong.is_empty(), "lines": lines, "untried": untried }),
        );
    }
    if wrong.is_empty() {
        return Ok(Exit::Valid);
    }
    let first = wrong
        .iter()
        .flat_map(|line| &line.cells)
        .find_map(|cell| Some(format!("{}: {}", cell.checker, cell.first_wrong.as_ref()?)));
    Err(Failure::harness(format!(
        "selftest: {} of {} lines are wrong; {}",
        wrong.len(),
        lines.len(),
        first.unwrap_or_else(|| "no history was generated".to_owned())
    )))
}

fn format_row(line: &SelftestLine) -> String {
    let bug = line.bug.as_deref().unwrap_or("none");
    let folds = line.cells.len() > CELLS_MAX;
    let is_listed = |is_listed: &&SelftestCell| {
        !folds || is_listed.must_find || is_listed.first_wrong.is_some()
    };
    let mut cells: Vec<String> = line.cells.iter().filter(is_listed).map(cell).collect();
    let silent: Vec<&SelftestCell> = line.cells.iter().filter(|one| !is_listed(one)).collect();
    if let Some(first) = silent.first() {
        let least = silent.iter().map(|one| one.right).min().unwrap_or(0);
        cells.push(format!(
            "{} others silent {least}/{}",
            silent.len(),
            first.of
        ));
    }
    let glyph = if line.is_right() { "✓" } else { "✗" };
    format!(
        "{glyph} {:<FAMILY_WIDTH$} {bug:<BUG_WIDTH$} {}",
        line.family,
        cells.join("  ")
    )
}

fn cell(cell: &SelftestCell) -> String {
    let word = if cell.must_find { "found" } else { "silent" };
    let wrong = cell
        .first_wrong
        .as_ref()
        .map_or_else(String::new, |wrong| format!(" ({wrong})"));
    let unverified = match cell.unverified {
        0 => String::new(),
        of => format!(", {of} not verified"),
    };
    format!(
        "{} {word} {}/{}{unverified}{wrong}",
        cell.checker, cell.right, cell.of
    )
}
