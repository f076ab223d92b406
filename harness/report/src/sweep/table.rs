//! The table of a sweep on a terminal or in a pipe.

use std::fmt::Write as _;

use harness_core::{sweep::Sweep, text::counted};

use super::{left, numbers, repaired_by, title};

/// Columns before the last one are never wider than this.
const COLUMN_LIMIT: usize = 60;

/// One line per range of consecutive points with the same outcome, and then what they violated.
pub fn table(sweep: &Sweep) -> String {
    let mut out = format!("{}\n", title(&sweep.head));
    let trace = &sweep.trace;
    let found = if sweep.head.parameters().is_at_files {
        "at file operations and the acknowledgement".to_owned()
    } else {
        format!(
            "of {} entered ({} of them by an idle cluster too), {} watched",
            counted(trace.entered as u64, "function"),
            trace.idle,
            trace.watched
        )
    };
    // Writing to a string cannot fail.
    let _ = writeln!(
        out,
        "{} {found}; {} tried, {}",
        counted(trace.points.len() as u64, "point"),
        sweep.results.len(),
        counted(super::distinct(sweep).len() as u64, "distinct outcome")
    );
    if sweep.head.parameters().is_simulated_cut() {
        let _ = writeln!(out, "{}", super::SIMULATED_CUT);
    }
    let chance: Vec<String> = trace
        .points
        .iter()
        .filter(|point| point.traced.is_some_and(|traced| !traced.always()))
        .map(|point| point.number.to_string())
        .collect();
    if !chance.is_empty() {
        let _ = writeln!(
            out,
            "points reached in only some traces, which depend on timing: {}",
            chance.join(", ")
        );
    }
    if let Some(took) = super::restore_times(sweep) {
        let _ = writeln!(out, "restoring the fresh cluster took {took} per point");
    }
    let rows: Vec<[String; 6]> = std::iter::once(
        ["points", "from", "to", "operation", "left", "repaired by"].map(str::to_owned),
    )
    .chain(sweep.ranges.iter().map(|range| {
        let own = match range.came.own.is_empty() || !range.came.struck {
            true => String::new(),
            false => format!("; own view: {}", range.came.own),
        };
        [
            numbers(range),
            crate::text::function(&range.from),
            match range.first == range.last {
                true => String::new(),
                false => crate::text::function(&range.to),
            },
            range.came.outcome.clone(),
            format!("{}{own}", left(&range.came)),
            repaired_by(sweep, &range.came).to_owned(),
        ]
    }))
    .collect();
    let widths: Vec<usize> = (0..5)
        .map(|column| {
            let longest = rows.iter().map(|row| row[column].chars().count()).max();
            longest.unwrap_or(0).min(COLUMN_LIMIT)
        })
        .collect();
    for row in &rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(widths.iter().chain([&0])) {
            let _ = write!(line, "{cell:<width$}  ");
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }
    // A row shows only one member's entries, which can be correct in an invalid run.
    let invalid = sweep.ranges.iter().filter(|it| !it.invalid.is_empty());
    for ranges in Vec::from_iter(invalid).chunk_by(|one, next| one.invalid == next.invalid) {
        let points = Vec::from_iter(ranges.iter().map(|range| numbers(range))).join(", ");
        let violated = ranges[0].invalid.join(", ");
        let _ = writeln!(out, "violated at {points}: {violated}");
    }
    out
}
